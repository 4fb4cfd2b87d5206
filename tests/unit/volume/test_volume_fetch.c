/* An owner whose database is ten times its cache, in virtual time: owner.c and fetch.c together. */

#include "tests/unit/volume/volume_world.h"

#include <stdio.h>

#include "meta/level.h"
#include "volume/bucket/bucket.h"

enum {
    DEPTH = 64,
    ENTRIES = 48 * DEPTH,
    CACHE_BYTES = 160 << 10,
    TRIP_NS = 270000, /* the mean of world_moment() */
};

struct asker {
    struct question q;
    uint32_t number;
};

static struct asker askers[DEPTH], other;

/* ---- Entries: objects, or symbolic links, whose bytes begin with their number ---- */

enum deed { MAKE, READ };

static void start(struct world *w, struct asker *a, enum deed deed, uint32_t number)
{
    char name[32], bytes[300];

    snprintf(name, sizeof(name), "%016llx", (unsigned long long)mix64(number));
    snprintf(bytes, sizeof(bytes), "%-299u", number);
    a->number = number;
    if (w->kind == MAP_VOLUME_FILES) {
        struct fs_request r = {
            .op = deed == MAKE ? FS_SYMLINK : FS_LOOKUP, .file = FS_ROOT, .name = text_slice(name)};
        r.text = deed == MAKE ? (struct slice){bytes, 250 + number % 50} : r.text;
        question_start(w, &a->q, &r, deed == MAKE);
        return;
    }
    struct bucket_request r = {.op = deed == MAKE ? BUCKET_PUT : BUCKET_GET,
                               .bucket = text_slice("b"),
                               .key = text_slice(name)};
    r.bytes = deed == MAKE ? text_slice(bytes) : r.bytes;
    r.object.size = r.bytes.len;
    question_send(w, &a->q, bucket_request_encode(&r, a->q.request, sizeof(a->q.request)),
                  deed == MAKE);
}

/* Returns the status, and verifies what was read. */
static int finish(struct world *w, struct asker *a)
{
    struct bucket_reply reply;
    struct bucket_segment s;

    question_wait(w, &a->q);
    assert_int_equal(a->q.call.result, 0);
    if (w->kind == MAP_VOLUME_FILES) {
        assert_true(a->q.reply.status != 0 || a->q.reply.attr.size == 250 + a->number % 50);
        return a->q.reply.status;
    }
    assert_int_equal(bucket_reply_decode((struct slice){a->q.answer, a->q.call.reply_len}, &reply),
                     0);
    if (reply.status == 0 && !a->q.call.changes) {
        assert_true(bucket_segment_next(reply.segments, &(size_t){0}, &s));
        assert_int_equal(strtoul(s.bytes.base, NULL, 10), a->number);
    }
    return reply.status;
}

/* DEPTH at a time. Returns the round trips that this took. */
static uint64_t run(struct world *w, enum deed deed, uint32_t first, uint32_t count, uint32_t step)
{
    const uint64_t begun_ns = sim_now(w->sim);

    for (uint32_t i = 0; i < count + DEPTH; i++) {
        if (i >= DEPTH)
            assert_int_equal(finish(w, &askers[i % DEPTH]), 0);
        if (i < count)
            start(w, &askers[i % DEPTH], deed, first + i * step % ENTRIES);
    }
    return (sim_now(w->sim) - begun_ns) / TRIP_NS;
}

static void tell_all(struct world *w)
{
    for (uint32_t i = 0; i < PARTIES; i++)
        world_tell(w, i);
}

/* The cluster never hears of damage. */
static void ignore_command(struct meta_access *a, struct meta_call *c)
{
    (void)a;
    (void)c;
}

static int world_setup(void **state, enum map_volume_kind kind)
{
    const struct bucket_request make = {.op = BUCKET_MAKE, .bucket = text_slice("b")};
    struct question *q = &other.q;

    world_cache_bytes = CACHE_BYTES;
    struct world *w = *state = world_create_of(kind, 1);
    w->level = META_LEVEL_LAST;
    w->parties[1].meta.submit = w->parties[2].meta.submit = ignore_command;
    tell_all(w);
    if (kind == MAP_VOLUME_BUCKETS) {
        question_send(w, q, bucket_request_encode(&make, q->request, sizeof(q->request)), true);
        question_wait(w, q);
    }
    run(w, MAKE, 0, ENTRIES, 1);
    return 0;
}

static int with_files(void **state)
{
    return world_setup(state, MAP_VOLUME_FILES);
}

static int with_buckets(void **state)
{
    return world_setup(state, MAP_VOLUME_BUCKETS);
}

static int world_teardown(void **state)
{
    world_free(*state);
    return 0;
}

static uint64_t misses_total(struct world *w)
{
    struct list rows;
    uint64_t total = 0;

    list_init(&rows);
    owners_metrics(w->parties[w->owner].owners, &rows);
    list_for_each (pos, &rows) {
        const struct metric_row *row = container_of(pos, struct metric_row, link);
        total += row->table == &strain_metrics ? row->figures[1] : 0;
    }
    metric_rows_free(&rows);
    return total;
}

/* ---- Tests ---- */

static void missing_pages_are_fetched_together(void **state)
{
    enum { COUNT = 10 * DEPTH };
    struct world *w = *state;

    world_pass(w, 1500); /* it has measured its database */
    const uint64_t misses = misses_total(w);
    w->reads = 0;
    const uint64_t trips = run(w, READ, 0, COUNT, 1237);
    print_message("%u requests: %llu reads in %llu round trips\n", COUNT,
                  (unsigned long long)w->reads, (unsigned long long)trips);
    assert_in_range(w->reads, COUNT, 4 * COUNT);
    assert_in_range(trips, 1, COUNT / 5);
    assert_in_range(misses_total(w) - misses, COUNT, 4 * COUNT);
}

/* Entry 0 is cached, and from now on pages do not come. Most askers wait for one. */
static void park_many(struct world *w)
{
    uint32_t waiting = 0;

    world_pass(w, 1500); /* cleaning has what it needs in the cache */
    start(w, &other, READ, 0);
    assert_int_equal(finish(w, &other), 0);
    w->pages_result = -EINPROGRESS;
    for (uint32_t i = 0; i < DEPTH; i++)
        start(w, &askers[i], READ, 1 + i * 37);
    world_pass(w, 10);
    for (uint32_t i = 0; i < DEPTH; i++)
        waiting += !askers[i].q.is_done;
    assert_in_range(waiting, DEPTH / 2, DEPTH);
}

static void finish_all(struct world *w, int status)
{
    for (uint32_t i = 0; i < DEPTH; i++)
        assert_int_equal(finish(w, &askers[i]), status);
}

static void a_cached_request_waits_for_no_page_of_another(void **state)
{
    struct world *w = *state;

    park_many(w);
    const uint64_t begun_ns = sim_now(w->sim);
    start(w, &other, READ, 0);
    assert_int_equal(finish(w, &other), 0);
    assert_in_range(sim_now(w->sim) - begun_ns, 0, 2 * TRIP_NS);
    w->pages_result = 0;
    finish_all(w, 0);
}

/* Whether a CLOSE only reads depends on a row, whose page may be missing too. */
static void a_close_is_parked_like_any_request(void **state)
{
    const struct fs_request close = {.op = FS_CLOSE, .file = FS_ROOT, .lock.client = 1};
    struct world *w = *state;
    static struct question closing;

    if (w->kind != MAP_VOLUME_FILES)
        return;
    run(w, READ, 0, 4 * DEPTH, 1237);
    park_many(w);
    question_start(w, &closing, &close, false);
    world_pass(w, 10);
    assert_false(closing.is_done);
    start(w, &other, READ, 0);
    assert_int_equal(finish(w, &other), 0);
    w->pages_result = 0;
    finish_all(w, 0);
    question_wait(w, &closing);
    assert_int_equal(closing.reply.status, 0);
}

static void requests_for_one_page_share_its_read(void **state)
{
    struct world *w = *state;

    run(w, READ, 0, 2 * DEPTH, 1237);
    w->reads = 0;
    run(w, READ, 1000, DEPTH, 0);
    assert_in_range(w->reads, 1, 12);
}

static void reads_are_right_among_changes_and_checkpoints(void **state)
{
    struct world *w = *state;

    for (uint32_t i = 0; i < 11 * DEPTH; i++) {
        if (i >= DEPTH)
            assert_int_equal(finish(w, &askers[i % DEPTH]), 0);
        if (i < 10 * DEPTH)
            start(w, &askers[i % DEPTH], i % 2 ? MAKE : READ, i % 2 ? ENTRIES + i / 2 : i * 3);
    }
    run(w, READ, ENTRIES, 5 * DEPTH, 1);
}

static void a_lost_page_fails_only_requests_and_not_the_volume(void **state)
{
    struct world *w = *state;
    const uint32_t epoch = w->epoch;
    uint32_t refused = 0;

    park_many(w);
    w->pages_result = -ENODATA;
    for (uint32_t i = 0; i < DEPTH; i++) {
        const int status = finish(w, &askers[i]);
        assert_true(status == 0 || status == -EIO);
        refused += status != 0;
    }
    assert_in_range(refused, DEPTH / 2, DEPTH);
    w->pages_result = 0;
    run(w, READ, 1, DEPTH, 37);
    assert_int_equal(w->epoch, epoch);
}

/* The world fails the test if the image is closed under a read. */
static void parked_requests_follow_the_volume_to_its_next_owner(void **state)
{
    struct world *w = *state;

    park_many(w);
    w->owner = 2;
    world_tell(w, 1);
    world_pass(w, 10);
    assert_true(list_empty(&w->parcels) && list_empty(&w->parties[1].ops));
    w->pages_result = 0;
    tell_all(w);
    finish_all(w, 0);
}

/* The gateway asks again every five seconds. */
static void a_request_is_not_parked_for_ever(void **state)
{
    struct world *w = *state;
    uint32_t held = 0;

    park_many(w);
    world_pass(w, 32000);
    list_for_each (pos, &w->parcels)
        held++;
    assert_in_range(held, DEPTH / 2, 3 * DEPTH);
    node_kill(w, 2);
    w->owner = 1;
    w->pages_result = 0;
    tell_all(w);
    finish_all(w, 0);
}

/* ---- WRITEs ---- */

static struct question writers[3];

/* Writer N makes WRITE number N, of the file's first bytes. Its report follows the answer to its question. */
static void write_start(struct world *w, uint32_t n, enum fs_op op, uint64_t file)
{
    struct question *q = &writers[n];
    struct fs_request r = {.op = op, .file = file, .len = 4, .cookie = n, .plus = true};

    if (op == FS_WRITTEN) {
        r.cuts = q->reply.cuts;
        r.count = (uint32_t)q->call.owner_epoch;
        r.text = text_slice("data");
    }
    question_prepare(w, q, fs_request_encode(&r, q->request, sizeof(q->request)), false);
    q->call.repeats = op == FS_WRITTEN;
    q->call.write = n;
    volume_call_start(w->volumes, &q->call);
}

static void write_finish(struct world *w, uint32_t n)
{
    question_wait(w, &writers[n]);
    assert_true(writers[n].call.result == 0 && writers[n].reply.status == 0);
}

/* Only entry 0 is sure to be cached, and from now on pages do not come. */
static void age_and_hang(struct world *w, uint32_t first)
{
    run(w, MAKE, first, 10 * DEPTH, 1);
    run(w, READ, 0, 4 * DEPTH, 1237);
    start(w, &other, READ, 0);
    assert_int_equal(finish(w, &other), 0);
    w->pages_result = -EINPROGRESS;
}

static void assert_only_they_wait(struct world *w, uint32_t n)
{
    world_pass(w, 10);
    start(w, &other, READ, 0);
    world_pass(w, 2);
    assert_true(other.q.is_done && !writers[n].is_done);
    w->pages_result = 0;
}

static void writes_wait_for_their_pages_alone_and_then_take_turns(void **state)
{
    struct world *w = *state;
    const struct fs_request create = {.op = FS_CREATE, .file = FS_ROOT, .name = text_slice("f")};

    question_start(w, &other.q, &create, true);
    question_wait(w, &other.q);
    const uint64_t file = other.q.reply.attr.file;
    age_and_hang(w, 2 * ENTRIES);
    write_start(w, 1, FS_WRITE_CHECK, file);
    write_start(w, 2, FS_WRITE_CHECK, file);
    assert_only_they_wait(w, 1);
    world_pass(w, 100);
    assert_true(writers[1].is_done && !writers[2].is_done);
    write_start(w, 1, FS_WRITTEN, file);
    write_finish(w, 1);
    write_finish(w, 2);

    age_and_hang(w, 3 * ENTRIES);
    write_start(w, 2, FS_WRITTEN, file);
    assert_only_they_wait(w, 2);
    write_finish(w, 2);
    assert_int_equal(writers[2].reply.attr.size, 4);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(missing_pages_are_fetched_together),
        cmocka_unit_test(a_cached_request_waits_for_no_page_of_another),
        cmocka_unit_test(a_close_is_parked_like_any_request),
        cmocka_unit_test(requests_for_one_page_share_its_read),
        cmocka_unit_test(reads_are_right_among_changes_and_checkpoints),
        cmocka_unit_test(a_lost_page_fails_only_requests_and_not_the_volume),
        cmocka_unit_test(parked_requests_follow_the_volume_to_its_next_owner),
        cmocka_unit_test(a_request_is_not_parked_for_ever),
    };
    const struct CMUnitTest write_tests[] = {
        cmocka_unit_test(writes_wait_for_their_pages_alone_and_then_take_turns),
    };

    return cmocka_run_group_tests_name("buckets", tests, with_buckets, world_teardown) +
           cmocka_run_group_tests_name("files", tests, with_files, world_teardown) +
           cmocka_run_group_tests_name("writes", write_tests, with_files, world_teardown);
}
