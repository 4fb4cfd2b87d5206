/* What requests do to buckets, worked out by hand. */

#include "base/check.h"
#include "tests/unit/volume/volume_bucket_world.h"
#include "volume/ticket.h"

static struct slice text(const char *s)
{
    return (struct slice){s, strlen(s)};
}

static void assert_text(struct slice a, const char *b)
{
    assert_int_equal(a.len, strlen(b));
    assert_memory_equal(a.base, b, a.len);
}

static struct bucket_request about(enum bucket_op op, const char *key)
{
    return (struct bucket_request){
        .op = op, .user = text("ann"), .bucket = text("b"), .key = text(key)};
}

static int simple(struct world *w, enum bucket_op op, const char *key)
{
    struct bucket_request req = about(op, key);
    return ask(w, &req);
}

static struct world *world_with_bucket(void)
{
    struct world *w = world_open();

    assert_int_equal(simple(w, BUCKET_MAKE, ""), 0);
    return w;
}

static struct bucket_request put_of(const char *key, const char *bytes)
{
    struct bucket_request req = about(BUCKET_PUT, key);

    req.bytes = text(bytes);
    req.object = (struct bucket_object){
        .size = strlen(bytes), .etag = {{(uint8_t)bytes[0]}, 0}, .headers = text("type")};
    return req;
}

static int put(struct world *w, const char *key, const char *bytes)
{
    struct bucket_request req = put_of(key, bytes);
    return ask(w, &req);
}

static uint64_t begin(struct world *w)
{
    assert_int_equal(simple(w, BUCKET_BEGIN, "key"), 0);
    return w->r.number;
}

/* `op` with these contents, their lengths in MiB. */
static int put_contents(struct world *w, struct bucket_request *req, const uint64_t *numbers,
                        const uint64_t *mib, uint32_t count)
{
    req->contents = req->room;
    req->contents_count = count;
    for (uint32_t i = 0; i < count; i++) {
        req->room[i] = (struct bucket_content){numbers[i], mib[i] << 20};
        req->object.size += mib[i] << 20;
    }
    return ask(w, req);
}

static uint64_t put_content(struct world *w, const char *key, uint64_t mib)
{
    struct bucket_request req = about(BUCKET_PUT, key);
    uint64_t number = begin(w);

    assert_int_equal(put_contents(w, &req, &number, &mib, 1), 0);
    return number;
}

static void clean(struct world *w)
{
    bool has_more = true;

    for (int i = 0; has_more; i++) {
        assert_in_range(i, 0, 1000);
        assert_int_equal(buckets_clean(w->b, (struct ages){.now_ns = w->now}, &has_more), 0);
        assert_whole(w);
    }
}

/* The next garbage, which is done with then. */
static uint64_t garbage(struct world *w, uint64_t *len)
{
    uint64_t number;

    assert_int_equal(first_garbage(w, much_later, &number, len), 0);
    if (number != 0)
        assert_int_equal(buckets_garbage_done(w->b, number), 0);
    return number;
}

static struct bucket_segment segment(struct world *w, size_t *at)
{
    struct bucket_segment s;

    assert_true(bucket_segment_next(w->r.segments, at, &s));
    return s;
}

static void assert_bytes(struct world *w, const char *key, const char *bytes)
{
    size_t at = 0;

    assert_int_equal(simple(w, BUCKET_GET, key), 0);
    assert_int_equal(w->r.object.size, strlen(bytes));
    assert_text(segment(w, &at).bytes, bytes);
    assert_int_equal(at, w->r.segments.len);
}

/* "name name/ …": what a list has, and a + if there is more. */
static void assert_list(struct world *w, const struct bucket_request *req, const char *expected)
{
    struct bucket_entry e;
    char got[1024] = "";
    size_t at = 0;

    assert_int_equal(ask(w, req), 0);
    while (bucket_entry_next(w->r.entries, &at, &e)) {
        size_t len = strlen(got);
        snprintf(got + len, sizeof(got) - len, "%s%.*s%s", len > 0 ? " " : "", (int)e.name.len,
                 (const char *)e.name.base, e.is_prefix ? "*" : "");
    }
    assert_int_equal(at, w->r.entries.len);
    if (w->r.more)
        strcat(got, " +");
    assert_string_equal(got, expected);
}

/* ---- buckets ---- */

static void a_bucket_is_made_once_and_dropped_empty(void **state)
{
    struct world *w = world_with_bucket();
    struct bucket_request other = about(BUCKET_MAKE, "");

    (void)state;
    assert_int_equal(simple(w, BUCKET_MAKE, ""), -EEXIST);
    assert_true(w->r.mine);
    other.user = text("bob");
    assert_int_equal(ask(w, &other), -EEXIST);
    assert_false(w->r.mine);
    assert_int_equal(put(w, "key", "four"), 0);
    assert_int_equal(simple(w, BUCKET_HEAD, ""), 0);
    assert_text(w->r.user, "ann");
    assert_int_equal(w->r.object.size, 4);
    assert_int_equal(w->r.object.modified_ns, w->now);
    assert_int_equal(simple(w, BUCKET_DROP, ""), -ENOTEMPTY);
    assert_int_equal(simple(w, BUCKET_REMOVE, "key"), 0);
    assert_int_equal(simple(w, BUCKET_DROP, ""), 0);
    assert_int_equal(simple(w, BUCKET_HEAD, ""), -ENXIO);
    assert_int_equal(put(w, "key", "four"), -ENXIO);
    other.bucket = text("");
    assert_int_equal(ask(w, &other), -EINVAL);
    world_close(w);
}

static void a_user_has_his_own_buckets_only(void **state)
{
    static const enum bucket_op ops[] = {BUCKET_HEAD,   BUCKET_DROP, BUCKET_BEGIN,  BUCKET_GET,
                                         BUCKET_REMOVE, BUCKET_LIST, BUCKET_UPLOAD, BUCKET_UPLOADS};
    struct world *w = world_with_bucket();
    struct bucket_request req = about(BUCKET_MAKE, "");

    (void)state;
    assert_int_equal(put(w, "key", "ann's"), 0);
    uint64_t id = w->r.object.id;
    for (size_t i = 0; i < COUNT_OF(ops); i++) {
        req = about(ops[i], "key");
        req.user = text("bob");
        assert_int_equal(ask(w, &req), -EACCES);
    }
    req = about(BUCKET_MAKE, "");
    req.user = text("bob");
    req.bucket = text("c");
    assert_int_equal(ask(w, &req), 0);
    req = (struct bucket_request){.op = BUCKET_ALL, .user = text("bob")};
    assert_list(w, &req, "c");

    req = about(BUCKET_COPY, "copy");
    req.user = text("bob");
    req.bucket = text("c");
    req.source_bucket = text("b");
    req.source_key = text("key");
    req.source_id = id;
    assert_int_equal(ask(w, &req), -ESTALE); /* looked for again, it is refused */
    req = about(BUCKET_GET, "key");
    req.user = text("");
    assert_int_equal(ask(w, &req), 0);
    world_close(w);
}

static void buckets_are_listed_by_name(void **state)
{
    struct world *w = world_open();
    struct bucket_request req = about(BUCKET_MAKE, "");

    (void)state;
    for (const char *name = "cab"; *name != 0; name++) {
        req.bucket = (struct slice){name, 1};
        assert_int_equal(ask(w, &req), 0);
    }
    req = (struct bucket_request){.op = BUCKET_ALL};
    assert_list(w, &req, "a b c");
    req.after = text("a");
    req.count = 1;
    assert_list(w, &req, "b +");
    world_close(w);
}

static void a_list_of_buckets_tells_how_much_is_in_them(void **state)
{
    struct world *w = world_with_bucket();
    struct bucket_request all = {.op = BUCKET_ALL};
    struct bucket_entry e;
    size_t at = 0;

    (void)state;
    assert_int_equal(put(w, "a", "123"), 0);
    assert_int_equal(put(w, "b", "45"), 0);
    assert_int_equal(ask(w, &all), 0);
    assert_true(bucket_entry_next(w->r.entries, &at, &e));
    assert_int_equal(e.objects, 2);
    assert_int_equal(e.object.size, 5);
    assert_text(e.user, "ann");
    world_close(w);
}

/* ---- objects ---- */

static void an_object_is_what_was_put_last(void **state)
{
    struct world *w = world_with_bucket();
    struct bucket_request get = about(BUCKET_GET, "key");

    (void)state;
    assert_int_equal(simple(w, BUCKET_GET, "key"), -ENOENT);
    assert_int_equal(put(w, "", "no name"), -EINVAL);
    assert_int_equal(put(w, "key", "first"), 0);
    get.id = w->r.object.id;
    assert_int_equal(ask(w, &get), 0);
    assert_text(w->r.object.headers, "type");
    assert_text(w->r.user, "ann");
    assert_int_equal(w->r.object.etag.md5[0], 'f');
    w->now += SECOND;
    assert_int_equal(put(w, "key", "second"), 0);
    assert_true(w->r.object.id > get.id);
    assert_int_equal(w->r.object.modified_ns, w->now);
    assert_int_equal(ask(w, &get), -ENOENT); /* it is another one */
    assert_bytes(w, "key", "second");
    assert_int_equal(simple(w, BUCKET_REMOVE, "key"), 0);
    assert_int_equal(w->r.object.size, 6);
    assert_int_equal(simple(w, BUCKET_REMOVE, "key"), 0);
    assert_int_equal(w->r.object.id, 0);
    assert_int_equal(put(w, "key", ""), 0);
    assert_int_equal(simple(w, BUCKET_GET, "key"), 0);
    assert_int_equal(w->r.segments.len, 0);
    clean(w);
    world_close(w);
}

static void a_range_is_read_from_its_first_segment_on(void **state)
{
    struct world *w = world_with_bucket();
    struct bucket_request req = about(BUCKET_PUT, "key"), get = about(BUCKET_GET, "key");
    const uint64_t numbers[] = {begin(w), begin(w), begin(w)}, mib[] = {5, 1, 2};
    size_t at = 0;

    (void)state;
    assert_int_equal(put_contents(w, &req, numbers, mib, 3), 0);
    get.from = (6 << 20) - 1;
    assert_int_equal(ask(w, &get), 0);
    struct bucket_segment s = segment(w, &at);
    assert_int_equal(s.number, numbers[1]);
    assert_int_equal(s.at, 5 << 20);
    assert_int_equal(s.len, 1 << 20);
    assert_int_equal(segment(w, &at).number, numbers[2]);
    assert_int_equal(at, w->r.segments.len);
    assert_false(w->r.more);
    get.count = 1;
    assert_int_equal(ask(w, &get), 0);
    assert_true(w->r.more);
    get.from = 8 << 20;
    assert_int_equal(ask(w, &get), 0);
    assert_int_equal(w->r.segments.len, 0);
    assert_false(w->r.more);
    world_close(w);
}

static void a_content_is_given_once(void **state)
{
    struct world *w = world_with_bucket();
    struct bucket_request req = about(BUCKET_PUT, "key");
    const uint64_t one = put_content(w, "key", 1), two = begin(w), mib[] = {1, 1};

    (void)state;
    assert_int_equal(put_contents(w, &req, &one, mib, 1), -EBADF);
    req.object.size = 0;
    assert_int_equal(put_contents(w, &req, (uint64_t[]){two, two}, mib, 2), -EBADF);
    req.object.size = 0;
    assert_int_equal(put_contents(w, &req, (uint64_t[]){two + 1}, mib, 1), -EBADF);
    req.object.size = 1;
    assert_int_equal(put_contents(w, &req, &two, mib, 1), -EINVAL); /* of another length */
    req.object.size = 0;
    assert_int_equal(put_contents(w, &req, &two, mib, 1), 0);
    world_close(w);
}

static void numbers_that_never_come_back_are_garbage(void **state)
{
    struct world *w = world_with_bucket();
    struct bucket_request req = about(BUCKET_BEGIN, "key"), forget = {.op = BUCKET_FORGET};
    const uint64_t used = put_content(w, "key", 1), mib = 1;
    uint64_t len;

    (void)state;
    req.object.size = BUCKET_LEASED_MAX + 77;
    assert_int_equal(ask(w, &req), 0);
    const uint64_t lost = w->r.number, given_up = begin(w);
    assert_int_equal(put_contents(w, &forget, (uint64_t[]){used, given_up}, (uint64_t[]){1, 1}, 2),
                     0);
    assert_int_equal(garbage(w, &len), given_up);
    assert_int_equal(len, BUCKET_CONTENT_MAX);
    w->now += BUCKET_BEGUN_S * SECOND;
    clean(w);
    assert_int_equal(garbage(w, &len), 0);
    w->now += SECOND;
    clean(w);
    req = about(BUCKET_PUT, "late");
    assert_int_equal(put_contents(w, &req, &lost, &mib, 1), -EBADF);
    assert_int_equal(garbage(w, &len), lost);
    assert_int_equal(len, BUCKET_LEASED_MAX + 77);
    assert_int_equal(garbage(w, &len), 0);
    world_close(w);
}

static void conditions_are_judged_on_what_is_there(void **state)
{
    struct world *w = world_with_bucket();
    struct bucket_request absent = put_of("key", "a"), match = put_of("key", "b"),
                          any = put_of("key", "c");

    (void)state;
    absent.if_absent = match.if_match = any.if_match_any = true;
    match.match.md5[0] = 'a';
    assert_int_equal(ask(w, &match), -ENOENT);
    assert_int_equal(ask(w, &any), -ENOENT);
    assert_int_equal(ask(w, &absent), 0);
    assert_int_equal(ask(w, &absent), -ECANCELED);
    assert_int_equal(ask(w, &match), 0);
    assert_int_equal(ask(w, &match), -ECANCELED); /* it is "b" now */
    assert_int_equal(ask(w, &any), 0);
    match.op = BUCKET_REMOVE;
    assert_int_equal(ask(w, &match), -ECANCELED);
    match.match.md5[0] = 'c';
    assert_int_equal(ask(w, &match), 0);
    world_close(w);
}

static void a_copy_shares_the_bytes_of_its_source(void **state)
{
    struct world *w = world_with_bucket();
    struct bucket_request copy = about(BUCKET_COPY, "copy");
    const uint64_t number = put_content(w, "key", 1);
    uint64_t len;
    size_t at = 0;

    (void)state;
    copy.source_bucket = text("b");
    copy.source_key = text("key");
    assert_int_equal(ask(w, &copy), -ESTALE);
    assert_int_equal(simple(w, BUCKET_GET, "key"), 0);
    copy.source_id = w->r.object.id;
    assert_int_equal(ask(w, &copy), 0);
    copy.key = text("key"); /* onto itself, with other headers */
    copy.set_headers = true;
    copy.object.headers = text("new");
    assert_int_equal(ask(w, &copy), 0);
    assert_int_equal(simple(w, BUCKET_GET, "key"), 0);
    assert_text(w->r.object.headers, "new");
    assert_int_equal(simple(w, BUCKET_REMOVE, "key"), 0);
    clean(w);
    assert_int_equal(garbage(w, &len), 0);
    assert_int_equal(simple(w, BUCKET_GET, "copy"), 0);
    assert_int_equal(segment(w, &at).number, number);
    assert_int_equal(simple(w, BUCKET_REMOVE, "copy"), 0);
    clean(w);
    assert_int_equal(garbage(w, &len), number);
    assert_int_equal(len, 1 << 20);
    world_close(w);
}

/* ---- lists ---- */

static void names_with_a_delimiter_are_listed_as_one(void **state)
{
    struct world *w = world_with_bucket();
    struct bucket_request req = about(BUCKET_LIST, "");
    const char *const keys[] = {"sample.jpg",
                                "photos/2006/January/1",
                                "photos/2006/February/2",
                                "photos/2006/February/3",
                                "photos/a",
                                "photos0"};

    (void)state;
    for (size_t i = 0; i < sizeof(keys) / sizeof(keys[0]); i++)
        assert_int_equal(put(w, keys[i], "x"), 0);
    req.delimiter = text("/");
    assert_list(w, &req, "photos/* photos0 sample.jpg");
    req.after = text("photos/");
    assert_list(w, &req, "photos0 sample.jpg");
    req.after = text("photos/2006/zzz"); /* "photos/" is lower than that */
    assert_list(w, &req, "photos0 sample.jpg");
    req.after = text("photos");
    req.count = 1;
    assert_list(w, &req, "photos/* +");
    req.after = text("photos0");
    assert_list(w, &req, "sample.jpg");
    req.prefix = text("photos/2006/");
    req.after = text("");
    req.count = 0;
    assert_list(w, &req, "photos/2006/February/* photos/2006/January/*");
    req.after = text("photos/2006/February/2");
    assert_list(w, &req, "photos/2006/January/*");
    req.delimiter = text("");
    assert_list(w, &req, "photos/2006/February/3 photos/2006/January/1");
    req.prefix = text("q");
    assert_list(w, &req, "");
    req.prefix = text("p");
    req.after = text("q");
    assert_list(w, &req, "");
    world_close(w);
}

static void a_list_ends_behind_the_highest_common_prefix(void **state)
{
    struct world *w = world_with_bucket();
    struct bucket_request req = about(BUCKET_LIST, "");

    (void)state;
    assert_int_equal(put(w,
                         "\xff\xff"
                         "a",
                         "x"),
                     0);
    assert_int_equal(put(w, "a", "x"), 0);
    req.delimiter = text("\xff");
    assert_list(w, &req, "a \xff*");
    req.prefix = text("\xff");
    assert_list(w, &req, "\xff\xff*");
    world_close(w);
}

static int count_steps(void *arg)
{
    ++*(int *)arg;
    return 0;
}

static void a_common_prefix_costs_the_same_however_many_names_it_has(void **state)
{
    struct world *w = world_with_bucket();
    struct bucket_request req = about(BUCKET_LIST, "");
    char key[32];
    int steps = 0;

    (void)state;
    for (int i = 0; i < 20000; i++) {
        snprintf(key, sizeof(key), "%d/%d", i % 3, i);
        assert_int_equal(put(w, key, "x"), 0);
    }
    req.delimiter = text("/");
    sqlite3_progress_handler(w->db, 100, count_steps, &steps);
    assert_list(w, &req, "0/* 1/* 2/*");
    assert_in_range(steps, 0, 10);
    sqlite3_progress_handler(w->db, 0, NULL, NULL);
    world_close(w);
}

static void a_list_of_many_goes_on_where_the_last_one_ended(void **state)
{
    struct world *w = world_with_bucket();
    struct bucket_request req = about(BUCKET_LIST, "");
    char key[512], after[512] = "";
    int seen = 0, lists = 0;

    (void)state;
    for (int i = 0; i < 1000; i++) {
        snprintf(key, sizeof(key), "%0500d", i);
        assert_int_equal(put(w, key, "x"), 0);
    }
    do {
        struct bucket_entry e;
        size_t at = 0;
        req.after = text(after);
        assert_int_equal(ask(w, &req), 0);
        while (bucket_entry_next(w->r.entries, &at, &e)) {
            snprintf(after, sizeof(after), "%.*s", (int)e.name.len, (const char *)e.name.base);
            assert_int_equal(atoi(after), seen++);
        }
        lists++;
    } while (w->r.more);
    assert_int_equal(seen, 1000);
    assert_int_equal(lists, 3); /* of 256 KiB */
    world_close(w);
}

/* ---- uploads ---- */

static uint64_t upload(struct world *w, const char *key)
{
    struct bucket_request req = about(BUCKET_UPLOAD, key);

    req.object.headers = text("of the upload");
    assert_int_equal(ask(w, &req), 0);
    return w->r.upload;
}

static struct bucket_request of_upload(enum bucket_op op, uint64_t number, uint32_t part)
{
    struct bucket_request req = about(op, "key");

    req.upload = number;
    req.part = part;
    return req;
}

/* Its number in the reply's object.id. */
static uint64_t part_put(struct world *w, uint64_t number, uint32_t part, const char *bytes)
{
    struct bucket_request req = of_upload(BUCKET_PART_PUT, number, part);

    req.bytes = text(bytes);
    req.object = (struct bucket_object){.size = strlen(bytes), .headers = text("of the part")};
    assert_int_equal(ask(w, &req), 0);
    return w->r.object.id;
}

static void the_chosen_parts_are_the_object(void **state)
{
    struct world *w = world_with_bucket();
    const uint64_t number = upload(w, "key"), content = begin(w), mib = 5;
    struct bucket_request complete = of_upload(BUCKET_COMPLETE, number, 0),
                          part = of_upload(BUCKET_PART_PUT, number, 1),
                          parts = of_upload(BUCKET_PARTS, number, 0);
    struct bucket_entry e;
    size_t at = 0;

    (void)state;
    assert_int_equal(put_contents(w, &part, &content, &mib, 1), 0);
    part_put(w, number, 3, "not chosen");
    part_put(w, number, 10000, "old");
    const uint64_t last = part_put(w, number, 10000, "last");

    assert_int_equal(ask(w, &parts), 0);
    assert_text(w->r.object.headers, "of the upload");
    assert_true(bucket_entry_next(w->r.entries, &at, &e));
    assert_int_equal(e.part, 1);
    assert_int_equal(e.object.size, 5 << 20);
    assert_true(bucket_entry_next(w->r.entries, &at, &e));
    assert_true(bucket_entry_next(w->r.entries, &at, &e));
    assert_int_equal(e.part, 10000);
    assert_int_equal(e.object.id, last);
    assert_text(e.object.headers, "of the part");
    assert_false(bucket_entry_next(w->r.entries, &at, &e));

    complete.object = (struct bucket_object){.etag = {{7}, 2}, .headers = text("of the object")};
    complete.chosen[0] = 1 << 1;
    complete.chosen[10000 / 8] = 1 << 10000 % 8;
    complete.id = last - 1;
    assert_int_equal(ask(w, &complete), -EBADMSG); /* a part is another by now */
    complete.id = last;
    complete.chosen[0] = 1 << 1 | 1 << 2;
    assert_int_equal(ask(w, &complete), -EBADMSG); /* one is not there */
    complete.chosen[0] = 1 << 1;
    assert_int_equal(ask(w, &complete), 0);
    assert_int_equal(w->r.object.etag.parts, 2);
    assert_int_equal(ask(w, &complete), -ESRCH);

    clean(w);
    assert_int_equal(simple(w, BUCKET_GET, "key"), 0);
    assert_text(w->r.object.headers, "of the object");
    assert_int_equal(w->r.object.size, (5 << 20) + 4);
    at = 0;
    assert_int_equal(segment(w, &at).number, content);
    struct bucket_segment s = segment(w, &at);
    assert_int_equal(s.at, 5 << 20);
    assert_text(s.bytes, "last");
    world_close(w);
}

static void a_part_is_copied_from_a_range(void **state)
{
    struct world *w = world_with_bucket();
    const uint64_t number = upload(w, "source"), content = begin(w), mib = 5;
    struct bucket_request part = of_upload(BUCKET_PART_PUT, number, 1),
                          complete = of_upload(BUCKET_COMPLETE, number, 0);
    size_t at = 0;

    (void)state;
    part.key = complete.key = text("source"); /* 5 MiB, and 9 bytes */
    assert_int_equal(put_contents(w, &part, &content, &mib, 1), 0);
    struct bucket_request small = put_of("source", "123456789");
    small.op = BUCKET_PART_PUT;
    small.upload = number;
    small.part = 2;
    assert_int_equal(ask(w, &small), 0);
    complete.id = w->r.object.id;
    complete.chosen[0] = 6;
    assert_int_equal(ask(w, &complete), 0);

    struct bucket_request copy = of_upload(BUCKET_PART_COPY, upload(w, "key"), 1);
    copy.source_bucket = text("b");
    copy.source_key = text("source");
    assert_int_equal(simple(w, BUCKET_GET, "source"), 0);
    copy.source_id = w->r.object.id;
    copy.source_from = (5 << 20) - 100;
    copy.source_len = 110;
    assert_int_equal(ask(w, &copy), -EINVAL); /* it has a byte less */
    copy.source_len = 103;
    assert_int_equal(ask(w, &copy), 0);
    assert_int_equal(w->r.object.size, 103);
    complete = of_upload(BUCKET_COMPLETE, copy.upload, 0);
    complete.id = w->r.object.id;
    complete.chosen[0] = 2;
    assert_int_equal(ask(w, &complete), 0);
    assert_int_equal(simple(w, BUCKET_REMOVE, "source"), 0);
    clean(w);

    assert_int_equal(simple(w, BUCKET_GET, "key"), 0);
    struct bucket_segment s = segment(w, &at);
    assert_int_equal(s.number, content);
    assert_int_equal(s.offset, (5 << 20) - 100);
    assert_int_equal(s.len, 100);
    assert_text(segment(w, &at).bytes, "123");
    world_close(w);
}

static void uploads_are_listed_by_key_and_number(void **state)
{
    struct world *w = world_with_bucket();
    struct bucket_request req = about(BUCKET_UPLOADS, "");

    (void)state;
    upload(w, "b");
    const uint64_t first = upload(w, "a");
    upload(w, "a");
    upload(w, "c/1");
    upload(w, "c/2");
    assert_list(w, &req, "a a b c/1 c/2");
    req.delimiter = text("/");
    assert_list(w, &req, "a a b c/*");
    req.after = text("a");
    assert_list(w, &req, "b c/*");
    req.after_upload = first;
    assert_list(w, &req, "a b c/*");
    world_close(w);
}

static void what_a_dropped_bucket_had_goes_in_pieces(void **state)
{
    struct world *w = world_with_bucket();
    const uint64_t content = begin(w), mib = 1;
    uint64_t number = 0, len;
    bool has_more;

    (void)state;
    for (int i = 0; i < 1500; i++) {
        number = upload(w, "key");
        part_put(w, number, 1, "x");
    }
    struct bucket_request part = of_upload(BUCKET_PART_PUT, number, 2),
                          abort = of_upload(BUCKET_ABORT, number - 2, 0);
    assert_int_equal(put_contents(w, &part, &content, &mib, 1), 0);
    assert_int_equal(ask(w, &abort), 0);
    assert_int_equal(ask(w, &abort), -ESRCH);
    assert_int_equal(simple(w, BUCKET_DROP, ""), 0);
    assert_int_equal(simple(w, BUCKET_MAKE, ""), 0); /* another one of this name */
    part.part = 3;
    part.contents_count = 0;
    part.object.size = 0;
    assert_int_equal(ask(w, &part), -ESRCH);
    assert_int_equal(buckets_clean(w->b, (struct ages){.now_ns = w->now}, &has_more), 0);
    assert_true(has_more);
    clean(w);
    assert_int_equal(garbage(w, &len), content);
    sql(w, "CREATE TABLE none (id CHECK (id = 0));"
           "INSERT INTO none SELECT (SELECT count(*) FROM upload) + (SELECT count(*) FROM part) +"
           " (SELECT count(*) FROM body) + (SELECT count(*) FROM segment) +"
           " (SELECT count(*) FROM loose) + (SELECT count(*) FROM content)");
    world_close(w);
}

static void an_object_has_a_limit_of_segments(void **state)
{
    struct world *w = world_with_bucket();
    uint64_t number = upload(w, "key"), last = 0;
    struct bucket_request complete = of_upload(BUCKET_COMPLETE, number, 0), copy;

    (void)state;
    for (uint32_t part = 1; part <= BUCKET_PARTS_MAX; part++)
        last = part_put(w, number, part, "x");
    memset(complete.chosen, 0xff, sizeof(complete.chosen));
    complete.chosen[0] = 0xfe;
    complete.chosen[BUCKET_PARTS_MAX / 8] = 1;
    complete.id = last;
    assert_int_equal(ask(w, &complete), 0);
    assert_int_equal(w->r.object.size, BUCKET_PARTS_MAX);

    copy = of_upload(BUCKET_PART_COPY, upload(w, "key"), 0);
    copy.source_bucket = text("b");
    copy.source_key = text("key");
    copy.source_len = BUCKET_PARTS_MAX;
    assert_int_equal(simple(w, BUCKET_GET, "key"), 0);
    copy.source_id = w->r.object.id;
    for (copy.part = 1; copy.part <= 4; copy.part++)
        assert_int_equal(ask(w, &copy), 0);
    complete = of_upload(BUCKET_COMPLETE, copy.upload, 0);
    complete.id = w->r.object.id;
    complete.chosen[0] = 0x1e;
    assert_int_equal(ask(w, &complete), -EFBIG);
    complete.chosen[0] = 0x1c;
    assert_int_equal(ask(w, &complete), 0);
    clean(w);
    world_close(w);
}

static void on_full_disks_objects_can_only_go(void **state)
{
    struct world *w = world_with_bucket();

    (void)state;
    assert_int_equal(put(w, "key", "bytes"), 0);
    buckets_set_room(w->b, 0, true);
    assert_int_equal(put(w, "key", "bytes"), -ENOSPC);
    assert_int_equal(simple(w, BUCKET_BEGIN, "key"), -ENOSPC);
    assert_int_equal(simple(w, BUCKET_REMOVE, "key"), 0);
    buckets_set_room(w->b, UINT64_MAX, false);
    assert_int_equal(put(w, "key", "bytes"), 0);
    world_close(w);
}

static void bytes_that_do_not_fit_are_refused_before_they_come(void **state)
{
    struct world *w = world_with_bucket();
    struct bucket_request begin = about(BUCKET_BEGIN, "key");

    (void)state;
    buckets_set_room(w->b, 10000, false);
    begin.object.size = 10001;
    assert_int_equal(ask(w, &begin), -ENOSPC);
    begin.object.size = 10000;
    assert_int_equal(ask(w, &begin), 0);
    begin.object.size = 0; /* it is not said how many */
    assert_int_equal(ask(w, &begin), 0);
    world_close(w);
}

static void there_are_so_many_buckets_and_no_more(void **state)
{
    struct world *w = world_open();
    struct bucket_request one_more = about(BUCKET_MAKE, "");
    char rows[256];

    (void)state;
    snprintf(rows, sizeof(rows),
             "WITH RECURSIVE n(i) AS (SELECT 2 UNION ALL SELECT i + 1 FROM n WHERE i < %d)"
             " INSERT INTO bucket SELECT i, CAST('bucket' || i AS BLOB), 0, 0, 0, x'61' FROM n",
             BUCKET_BUCKETS_MAX);
    sql(w, rows);
    assert_int_equal(simple(w, BUCKET_MAKE, ""), 0);
    one_more.bucket = text("one-more");
    assert_int_equal(ask(w, &one_more), -EDQUOT);
    sql(w, "DELETE FROM bucket WHERE number > 1");
    assert_int_equal(ask(w, &one_more), 0);
    world_close(w);
}

/* A part that is copied from a range gets an inline row of its own. */
static void complete_from(struct world *w, const char *key, const char *source)
{
    struct bucket_request copy = about(BUCKET_PART_COPY, key), end = about(BUCKET_COMPLETE, key);

    assert_int_equal(simple(w, BUCKET_GET, source), 0);
    copy.source_bucket = text("b");
    copy.source_key = text(source);
    copy.source_id = w->r.object.id;
    copy.source_from = 1;
    copy.source_len = w->r.object.size - 1;
    copy.part = 1;
    copy.upload = end.upload = upload(w, key);
    assert_int_equal(ask(w, &copy), 0);
    end.id = w->r.object.id;
    end.chosen[0] = 1 << 1;
    assert_int_equal(ask(w, &end), 0);
}

static void small_objects_of_earlier_levels_lie_beside_those_of_level_5(void **state)
{
    static const char *const keys[] = {"old", "level 4", "level 5", "later"};
    struct world *w = world_with_bucket();
    char key[16];

    (void)state;
    for (size_t i = 0; i < COUNT_OF(keys); i++) {
        struct bucket_request req = put_of(keys[i], keys[i]);
        req.ticket = ticket_of_epoch(2) + i;
        assert_int_equal(ask(w, &req), 0);
        snprintf(key, sizeof(key), "%zu", i);
        complete_from(w, key, keys[i]);
        if (i == 0)
            world_age_small_objects(w);
        if (i == 1) /* up to release 0.4, all rows of `inline` had low numbers */
            sql(w, "UPDATE inline SET number = number % 1000 + 1000;"
                   "UPDATE segment SET offset = offset % 1000 + 1000 WHERE content = 0 AND offset "
                   "<> 0");
    }
    clean(w);
    for (size_t i = 0; i < COUNT_OF(keys); i++) {
        snprintf(key, sizeof(key), "%zu", i);
        assert_bytes(w, keys[i], keys[i]);
        assert_bytes(w, key, keys[i] + 1);
    }
    sql(w, "SAVEPOINT unread; DELETE FROM segment");
    for (size_t i = 0; i < COUNT_OF(keys); i++) {
        assert_int_equal(simple(w, BUCKET_GET, keys[i]), 0);
        assert_int_equal(w->r.segments.len > 0, i >= 2);
    }
    sql(w, "ROLLBACK TO unread");
    assert_int_equal(simple(w, BUCKET_REMOVE, "level 5"), 0);
    clean(w);
    world_close(w);
}

/* ---- check ---- */

/* A bucket with an object of two segments, a copy of it, and an upload with a part. */
static struct world *world_with_all(void)
{
    struct world *w = world_with_bucket();
    struct bucket_request put_two = about(BUCKET_PUT, "key"), copy = about(BUCKET_COPY, "copy");
    const uint64_t numbers[] = {begin(w), begin(w)}, mib[] = {1, 1};

    assert_int_equal(put_contents(w, &put_two, numbers, mib, 2), 0);
    copy.source_bucket = text("b");
    copy.source_key = text("key");
    copy.source_id = w->r.object.id;
    assert_int_equal(ask(w, &copy), 0);
    part_put(w, upload(w, "key"), 1, "part");
    begin(w);
    return w;
}

static void check_finds_what_is_wrong(void **state)
{
    static const struct {
        const char *harm, *found;
    } all[] = {
        {"UPDATE bucket SET objects = 3", "a bucket with wrong totals"},
        {"UPDATE bucket SET bytes = 1", "a bucket with wrong totals"},
        {"UPDATE object SET bucket = 99", "an object in no bucket"},
        {"UPDATE upload SET bucket = 99", "an upload in no bucket"},
        {"INSERT INTO setting VALUES (99, 1, 0, x'')", "a setting of no bucket"},
        {"UPDATE part SET upload = 99", "a part of no upload"},
        {"INSERT INTO segment VALUES (99, 0, 1, 0, 0, 'x')", "a segment of no body"},
        {"INSERT INTO loose SELECT number, 3 FROM body LIMIT 1", "something loose that is in use"},
        {"UPDATE object SET size = size + 1", "an object whose size is not that of its body"},
        {"UPDATE part SET segments = 2",
         "a part whose size, or count of segments, is not that of its body"},
        {"UPDATE segment SET at = at + 1 WHERE at > 0", "a body with a gap"},
        {"UPDATE inline SET data = 'longer'", "a segment without bytes"},
        {"UPDATE segment SET offset = 1", "a segment that its content does not have"},
        {"INSERT INTO garbage SELECT 1, number, len, 0 FROM content LIMIT 1",
         "a content in two states"},
        {"UPDATE total SET number_last = 1", "a number that was never given"},
        {"UPDATE total SET content_last = 1", "a number that was never given"},
        {"UPDATE body SET refs = 3", "a body with a wrong count of references"},
        {"UPDATE object SET id = 1000", "a number that was never given"},
        {"INSERT INTO body VALUES (0, 0)", "a body with a wrong count of references"},
        {"INSERT INTO content VALUES (0, 1, 0)", "a content with a wrong count of references"},
        {"INSERT INTO inline VALUES (9, 'x')", "inline bytes of no segment"},
        {"UPDATE object SET size = size + iif(key = CAST('key' AS BLOB), 1, -1)",
         "an object whose size is not that of its body"},
        {"UPDATE segment SET at = at - 1 WHERE at > 0", "a body with a gap"},
        {"DELETE FROM segment WHERE at > 0", "an object whose size is not that of its body"},
        {"DELETE FROM body", "a segment of no body"},
        {"INSERT INTO version SELECT bucket, key, 0, 0, 1, 0, md5, 0, 0, 0, 0, 1, 1, user, NULL, "
         "x''"
         " FROM object",
         "a version whose size is not that of its body"},
        {"UPDATE content SET refs = 2", "a content with a wrong count of references"},
    };
    struct world *w = world_with_all();

    (void)state;
    sql(w, "SAVEPOINT harm");
    for (size_t i = 0; i < sizeof(all) / sizeof(all[0]); i++) {
        struct bucket_entry e;
        size_t at = 0;
        bool found = false;
        sql(w, all[i].harm);
        assert_int_equal(simple(w, BUCKET_CHECK, ""), 0);
        while (bucket_entry_next(w->r.entries, &at, &e))
            found = found || strncmp(e.name.base, all[i].found, strlen(all[i].found)) == 0;
        if (!found)
            fail_msg("not found: %s", all[i].harm);
        sql(w, "ROLLBACK TO harm");
    }
    assert_int_equal(simple(w, BUCKET_CHECK, ""), 0);
    assert_int_equal(w->r.entries.len, 0);
    assert_int_equal(w->r.number, 2);
    assert_int_equal(w->r.object.size, 4 << 20);
    world_close(w);
}

static void buckets_of_another_version_are_refused(void **state)
{
    struct world *w = world_open();
    struct buckets *b;
    (void)state;

    sql(w, "PRAGMA user_version = 2");
    assert_int_equal(buckets_open(w->db, &b), -EPROTONOSUPPORT);
    world_close(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(buckets_of_another_version_are_refused),
        cmocka_unit_test(a_bucket_is_made_once_and_dropped_empty),
        cmocka_unit_test(a_user_has_his_own_buckets_only),
        cmocka_unit_test(buckets_are_listed_by_name),
        cmocka_unit_test(a_list_of_buckets_tells_how_much_is_in_them),
        cmocka_unit_test(an_object_is_what_was_put_last),
        cmocka_unit_test(a_range_is_read_from_its_first_segment_on),
        cmocka_unit_test(a_content_is_given_once),
        cmocka_unit_test(numbers_that_never_come_back_are_garbage),
        cmocka_unit_test(conditions_are_judged_on_what_is_there),
        cmocka_unit_test(a_copy_shares_the_bytes_of_its_source),
        cmocka_unit_test(names_with_a_delimiter_are_listed_as_one),
        cmocka_unit_test(a_list_ends_behind_the_highest_common_prefix),
        cmocka_unit_test(a_common_prefix_costs_the_same_however_many_names_it_has),
        cmocka_unit_test(a_list_of_many_goes_on_where_the_last_one_ended),
        cmocka_unit_test(the_chosen_parts_are_the_object),
        cmocka_unit_test(a_part_is_copied_from_a_range),
        cmocka_unit_test(uploads_are_listed_by_key_and_number),
        cmocka_unit_test(what_a_dropped_bucket_had_goes_in_pieces),
        cmocka_unit_test(an_object_has_a_limit_of_segments),
        cmocka_unit_test(on_full_disks_objects_can_only_go),
        cmocka_unit_test(bytes_that_do_not_fit_are_refused_before_they_come),
        cmocka_unit_test(there_are_so_many_buckets_and_no_more),
        cmocka_unit_test(small_objects_of_earlier_levels_lie_beside_those_of_level_5),
        cmocka_unit_test(check_finds_what_is_wrong),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
