/*
 * Thousands of random requests against a model that knows of each byte of each object where it came
 * from: the content it was written under and its place there, or the byte itself. Every reply is
 * compared, lists with a plain walk over all names. In between, what is left over is cleaned, the
 * database is checked as a whole, and requests are rolled back. At the end everything is dropped,
 * and every content must have become garbage, once.
 *
 *     test_volume_bucket_random [SEED]
 */

#include "tests/unit/volume/volume_bucket_world.h"

#include "base/check.h"
#include "base/prng.h"

enum {
    STEPS = 20000,
    MODELLED_LAST = BUCKET_ACCESS, /* tests/process/s3/s3_history.py models versions */
    BUCKETS = 2,
    OBJECTS_MAX = 400,
    UPLOADS_MAX = 6,
    PARTS = 4,
    BYTES_MAX = 60, /* of an object or part */
    CONTENTS_MAX = 2 * STEPS,
};

struct body {
    uint64_t id;
    uint32_t len;
    uint32_t bytes[BYTES_MAX]; /* content << 8 | offset, or the byte */
};

struct object { /* or upload */
    bool live;
    uint32_t bucket;
    char key[8];
    uint64_t upload;
    struct body body, parts[PARTS + 1]; /* id 0: no such part */
    struct bucket_etag etag;
    char headers[4];
    uint8_t access;
};

enum content_state { NEVER, BEGUN, GIVEN, GARBAGE };

struct model {
    bool buckets[BUCKETS];
    uint8_t access[BUCKETS];
    char settings[BUCKETS][4];
    struct object objects[OBJECTS_MAX], uploads[UPLOADS_MAX];
    enum content_state contents[CONTENTS_MAX];
    uint64_t content_last;
    uint32_t done[MODELLED_LAST + 1]; /* requests that were not refused */
};

/* ---- looking ---- */

static struct object *object_of(struct model *m, uint32_t bucket, const char *key)
{
    for (int i = 0; i < OBJECTS_MAX; i++) {
        struct object *o = &m->objects[i];
        if (o->live && o->bucket == bucket && strcmp(o->key, key) == 0)
            return o;
    }
    return NULL;
}

static struct object *upload_of(struct model *m, uint32_t bucket, const char *key, uint64_t upload)
{
    for (int i = 0; i < UPLOADS_MAX; i++) {
        struct object *u = &m->uploads[i];
        if (u->live && u->bucket == bucket && strcmp(u->key, key) == 0 && u->upload == upload)
            return u;
    }
    return NULL;
}

static struct object *free_place(struct object *all, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        if (!all[i].live)
            return &all[i];
    }
    return NULL;
}

/* ---- a step ---- */

struct step {
    struct model *m;
    struct prng *p;
    struct bucket_request r;
    uint32_t bucket, source_bucket;
    char key[8], source_key[8], prefix[8], after[8], headers[4], bytes[16];
};

static void some_key(struct prng *p, char *key, uint64_t shortest)
{
    uint64_t len = shortest + prng_below(p, 4);

    memset(key, 0, 8);
    for (uint64_t i = 0; i < len; i++)
        key[i] = "ab/"[prng_below(p, 3)];
}

static struct slice text(const char *s)
{
    return (struct slice){s, strlen(s)};
}

static struct object *some_object(struct step *s, struct object *all, uint32_t count)
{
    struct object *o = &all[prng_below(s->p, count)];
    return o->live ? o : NULL;
}

static void some_content(struct step *s)
{
    struct bucket_request *r = &s->r;

    r->contents = r->room;
    if (prng_chance(s->p, 1, 2)) {
        r->bytes = (struct slice){s->bytes, prng_below(s->p, 9)};
        r->object.size = r->bytes.len;
        return;
    }
    r->contents_count = 1 + (uint32_t)prng_below(s->p, 3);
    for (uint32_t i = 0; i < r->contents_count; i++) {
        uint64_t back = prng_below(s->p, 6);
        r->room[i].number = s->m->content_last > back ? s->m->content_last - back : 1;
        r->room[i].len = 1 + prng_below(s->p, 5);
        r->object.size += r->room[i].len;
    }
}

static void some_upload(struct step *s)
{
    const struct object *u = some_object(s, s->m->uploads, UPLOADS_MAX);

    if (u == NULL)
        return;
    s->bucket = u->bucket;
    memcpy(s->key, u->key, sizeof(s->key));
    s->r.upload = u->upload - prng_chance(s->p, 1, 30);
    for (uint32_t part = 1; part <= PARTS; part++) {
        if (u->parts[part].id == 0 || prng_chance(s->p, 1, 4))
            continue;
        s->r.chosen[0] |= (uint8_t)(1 << part);
        s->r.id = u->parts[part].id > s->r.id ? u->parts[part].id : s->r.id;
    }
    s->r.id -= prng_chance(s->p, 1, 10);
}

static void some_source(struct step *s)
{
    const struct object *o = some_object(s, s->m->objects, OBJECTS_MAX);

    for (int i = 0; i < 50 && o == NULL; i++)
        o = some_object(s, s->m->objects, OBJECTS_MAX);
    if (o == NULL)
        return;
    s->source_bucket = o->bucket;
    memcpy(s->source_key, o->key, sizeof(s->key));
    s->r.source_id = o->body.id + prng_chance(s->p, 1, 20);
    s->r.source_from = prng_below(s->p, o->body.len + 1);
    s->r.source_len = prng_below(s->p, o->body.len - s->r.source_from + 1);
    s->r.source_len += prng_chance(s->p, 1, 20);
}

/* To make something public, to change that, or to ask for it without a key. */
static void some_access(struct step *s)
{
    struct bucket_request *r = &s->r;
    bool is_read = r->op == BUCKET_GET || r->op == BUCKET_HEAD || r->op == BUCKET_LIST;

    r->access = prng_chance(s->p, 1, 2) ? BUCKET_PUBLIC_READ : 0;
    r->user = text(is_read && prng_chance(s->p, 1, 2) ? BUCKET_STRANGER : "");
    r->reads_public = r->user.len > 0;
    if (r->op != BUCKET_ACCESS)
        return;
    r->access_mask = BUCKET_PUBLIC_READ;
    if (prng_chance(s->p, 3, 4))
        return;
    r->key = text("");
    r->access_mask = BUCKET_ACCESS_ALL;
    r->access |= prng_chance(s->p, 1, 4) ? BUCKET_IGNORES_PUBLIC : 0;
    if (!r->access)
        r->access |= prng_chance(s->p, 1, 4) ? BUCKET_BLOCKS_PUBLIC : 0;
}

static void some_request(struct step *s)
{
    struct bucket_request *r = &s->r;
    static const char *const names[BUCKETS] = {"b0", "b1"};

    *r = (struct bucket_request){.op = (enum bucket_op)(1 + prng_below(s->p, MODELLED_LAST))};
    if (r->op == BUCKET_DROP && prng_chance(s->p, 9, 10))
        r->op = BUCKET_REMOVE;
    s->bucket = (uint32_t)prng_below(s->p, BUCKETS);
    some_key(s->p, s->key, 1);
    some_key(s->p, s->prefix, 0);
    some_key(s->p, s->after, 0);
    s->prefix[prng_below(s->p, 3)] = 0;
    snprintf(s->headers, sizeof(s->headers), "%u", (unsigned)prng_below(s->p, 100));
    for (size_t i = 0; i < sizeof(s->bytes); i++)
        s->bytes[i] = (char)('a' + prng_below(s->p, 26));
    if (r->op >= BUCKET_PART_PUT && r->op <= BUCKET_ABORT)
        some_upload(s);
    some_source(s);
    if (r->op == BUCKET_PUT || r->op == BUCKET_PART_PUT)
        some_content(s);
    r->bucket = text(names[s->bucket]);
    r->key = text(s->key);
    r->source_bucket = text(names[s->source_bucket]);
    r->source_key = text(s->source_key);
    r->object.headers = text(s->headers);
    r->object.etag.md5[0] = r->match.md5[0] = (uint8_t)prng_below(s->p, 3);
    r->if_absent = prng_chance(s->p, 1, 8);
    r->if_match = prng_chance(s->p, 1, 8);
    r->if_match_any = prng_chance(s->p, 1, 8);
    r->set_headers = prng_chance(s->p, 1, 2);
    r->part = 1 + (uint32_t)prng_below(s->p, PARTS);
    r->prefix = text(s->prefix);
    r->after = text(s->after);
    r->delimiter = text(prng_chance(s->p, 1, 3) ? "" : prng_chance(s->p, 1, 5) ? "ab" : "/");
    r->count = (uint32_t)prng_below(s->p, 6);
    r->setting = BUCKET_CORS;
    some_access(s);
}

/* ---- what has to come out ---- */

static int expect_content(struct step *s, struct body *out)
{
    const struct bucket_request *r = &s->r;

    *out = (struct body){.len = (uint32_t)r->bytes.len};
    for (uint32_t i = 0; i < out->len; i++)
        out->bytes[i] = (uint8_t)s->bytes[i];
    for (uint32_t i = 0; i < r->contents_count; i++) {
        const struct bucket_content *c = &r->contents[i];
        if (s->m->contents[c->number] != BEGUN)
            return -EBADF;
        for (uint32_t j = 0; j < i; j++) {
            if (r->contents[j].number == c->number)
                return -EBADF;
        }
        for (uint32_t j = 0; j < c->len; j++)
            out->bytes[out->len++] = (uint32_t)c->number << 8 | j;
    }
    return 0;
}

static void give_contents(struct step *s)
{
    for (uint32_t i = 0; i < s->r.contents_count; i++)
        s->m->contents[s->r.contents[i].number] = GIVEN;
}

static int expect_source(struct step *s, struct object **out)
{
    struct object *o = object_of(s->m, s->source_bucket, s->source_key);

    *out = o;
    return s->m->buckets[s->source_bucket] && o != NULL && o->body.id == s->r.source_id ? 0
                                                                                        : -ESTALE;
}

static int expect_condition(struct step *s, const struct object *there)
{
    if (s->r.if_absent && there != NULL)
        return -ECANCELED;
    if ((s->r.if_match || s->r.if_match_any) && there == NULL)
        return -ENOENT;
    return s->r.if_match && there->etag.md5[0] != s->r.match.md5[0] ? -ECANCELED : 0;
}

/* The object takes its place, if it may. */
static int expect_put(struct step *s, const struct body *body, const struct bucket_etag *etag,
                      const char *headers, uint8_t access, const struct bucket_reply *got)
{
    struct object *there = object_of(s->m, s->bucket, s->key);
    int rc = expect_condition(s, there);

    if (rc != 0)
        return rc;
    if (there == NULL)
        there = free_place(s->m->objects, OBJECTS_MAX);
    check(there != NULL);
    *there = (struct object){
        .live = true, .bucket = s->bucket, .body = *body, .etag = *etag, .access = access};
    there->body.id = got->object.id;
    memcpy(there->key, s->key, sizeof(s->key));
    memcpy(there->headers, headers, sizeof(there->headers));
    give_contents(s);
    assert_int_equal(got->object.size, body->len);
    return 0;
}

static int expect_part(struct step *s, struct object *u, const struct bucket_reply *got)
{
    struct body body = {.len = (uint32_t)s->r.source_len};
    struct object *source = NULL;
    int rc = s->r.op == BUCKET_PART_PUT ? expect_content(s, &body) : expect_source(s, &source);

    if (rc != 0)
        return rc;
    if (source != NULL) {
        if (s->r.source_from + s->r.source_len > source->body.len)
            return -EINVAL;
        memcpy(body.bytes, source->body.bytes + s->r.source_from, body.len * sizeof(*body.bytes));
    }
    give_contents(s);
    u->parts[s->r.part] = body;
    u->parts[s->r.part].id = got->object.id;
    return 0;
}

static int expect_complete(struct step *s, struct object *u, const struct bucket_reply *got)
{
    struct body body = {0};
    uint64_t id = 0;

    for (uint32_t part = 1; part <= PARTS; part++) {
        const struct body *b = &u->parts[part];
        if (!(s->r.chosen[0] >> part & 1))
            continue;
        id = b->id > id ? b->id : id;
        if (body.len + b->len > BYTES_MAX) { /* the model has no room: not asked */
            check(got == NULL);
            return 1;
        }
        memcpy(body.bytes + body.len, b->bytes, b->len * sizeof(*b->bytes));
        body.len += b->len;
    }
    if (got == NULL)
        return 0;
    if (s->r.chosen[0] == 0 || id != s->r.id)
        return -EBADMSG;
    int rc = expect_put(s, &body, &s->r.object.etag, s->headers, u->access, got);
    if (rc == 0)
        u->live = false;
    return rc;
}

static int expect_upload(struct step *s, const struct bucket_reply *got)
{
    struct object *u = upload_of(s->m, s->bucket, s->key, s->r.upload);

    if (u == NULL)
        return -ESRCH;
    if (s->r.op == BUCKET_COMPLETE)
        return expect_complete(s, u, got);
    if (s->r.op == BUCKET_ABORT)
        u->live = false;
    return s->r.op == BUCKET_ABORT || s->r.op == BUCKET_PARTS ? 0 : expect_part(s, u, got);
}

static void compare_object(const struct object *o, const struct bucket_reply *got)
{
    struct bucket_segment seg;
    size_t at = 0;
    uint32_t len = 0;

    assert_int_equal(got->object.id, o->body.id);
    assert_int_equal(got->object.size, o->body.len);
    assert_int_equal(got->object.etag.md5[0], o->etag.md5[0]);
    assert_int_equal(got->object.headers.len, strlen(o->headers));
    assert_memory_equal(got->object.headers.base, o->headers, strlen(o->headers));
    while (bucket_segment_next(got->segments, &at, &seg)) {
        assert_int_equal(seg.at, len);
        for (uint32_t i = 0; i < seg.len; i++, len++) {
            uint32_t byte = seg.number != 0 ? (uint32_t)(seg.number << 8 | (seg.offset + i))
                                            : ((const uint8_t *)seg.bytes.base)[i];
            assert_int_equal(byte, o->body.bytes[len]);
        }
    }
    assert_int_equal(len, o->body.len);
}

static int expect_drop(struct step *s)
{
    for (int i = 0; i < OBJECTS_MAX; i++) {
        if (s->m->objects[i].live && s->m->objects[i].bucket == s->bucket)
            return -ENOTEMPTY;
    }
    for (int i = 0; i < UPLOADS_MAX; i++)
        s->m->uploads[i].live = s->m->uploads[i].live && s->m->uploads[i].bucket != s->bucket;
    s->m->buckets[s->bucket] = false;
    return 0;
}

static int expect_begun(struct step *s, const struct bucket_reply *got)
{
    assert_int_equal(got->number, ++s->m->content_last);
    s->m->contents[got->number] = BEGUN;
    return 0;
}

static int expect_begun_upload(struct step *s, const struct bucket_reply *got)
{
    struct object *u = free_place(s->m->uploads, UPLOADS_MAX);
    const int rc = expect_condition(s, object_of(s->m, s->bucket, s->key));

    check(u != NULL);
    if (rc != 0)
        return rc;
    *u = (struct object){
        .live = true, .bucket = s->bucket, .upload = got->upload, .access = s->r.access};
    memcpy(u->key, s->key, sizeof(s->key));
    return 0;
}

static int expect_object(struct step *s, const struct bucket_reply *got)
{
    struct object *o = object_of(s->m, s->bucket, s->key), *source;
    struct body body;
    int rc;

    if (s->r.op == BUCKET_PUT) {
        rc = expect_content(s, &body);
        if (rc == 0 && s->r.source_id != 0 && s->source_bucket == s->bucket &&
            strcmp(s->source_key, s->key) == 0)
            rc = expect_source(s, &source);
        return rc != 0 ? rc : expect_put(s, &body, &s->r.object.etag, s->headers, s->r.access, got);
    }
    if (s->r.op == BUCKET_COPY) {
        rc = expect_source(s, &source);
        if (rc != 0)
            return rc;
        const struct object from = *source;
        return expect_put(s, &from.body, &from.etag, s->r.set_headers ? s->headers : from.headers,
                          s->r.access, got);
    }
    if (s->r.op == BUCKET_ACCESS) {
        if (o != NULL)
            o->access = s->r.access;
        return o != NULL ? 0 : -ENOENT;
    }
    if (s->r.op == BUCKET_GET) {
        if (o == NULL)
            return -ENOENT;
        assert_int_equal(got->access, o->access);
        if (s->r.count == 0)
            compare_object(o, got);
        return 0;
    }
    rc = expect_condition(s, o);
    if (rc == 0 && o != NULL)
        o->live = false;
    return rc;
}

/* ---- lists ---- */

/* The lowest entry that is higher than `last`. */
static bool next_entry(struct step *s, const char *last, char *out)
{
    bool found = false;

    for (int i = 0; i < OBJECTS_MAX; i++) {
        const struct object *o = &s->m->objects[i];
        char name[8];
        if (!o->live || o->bucket != s->bucket || strncmp(o->key, s->prefix, s->r.prefix.len) != 0)
            continue;
        memcpy(name, o->key, sizeof(name));
        char *end =
            s->r.delimiter.len > 0 ? strstr(name + s->r.prefix.len, s->r.delimiter.base) : NULL;
        if (end != NULL)
            end[s->r.delimiter.len] = 0;
        if (strcmp(name, last) > 0 && (!found || strcmp(name, out) < 0)) {
            memcpy(out, name, sizeof(name));
            found = true;
        }
    }
    return found;
}

static int expect_list(struct step *s, const struct bucket_reply *got)
{
    char last[8], name[8];
    struct bucket_entry e;
    size_t at = 0;
    uint32_t count = 0;

    memcpy(last, s->after, sizeof(last));
    for (; bucket_entry_next(got->entries, &at, &e); count++) {
        assert_true(next_entry(s, last, name));
        assert_int_equal(e.name.len, strlen(name));
        assert_memory_equal(e.name.base, name, e.name.len);
        const struct object *o = object_of(s->m, s->bucket, name);
        if (!e.is_prefix)
            assert_int_equal(e.object.id, o->body.id);
        memcpy(last, name, sizeof(last));
    }
    assert_int_equal(got->more, next_entry(s, last, name));
    assert_true(s->r.count == 0 ? !got->more : count == s->r.count || !got->more);
    return 0;
}

static int expect_totals(struct step *s, const struct bucket_reply *got)
{
    uint64_t objects = 0, bytes = 0;

    for (int i = 0; i < OBJECTS_MAX; i++) {
        objects += s->m->objects[i].live;
        bytes += s->m->objects[i].live ? s->m->objects[i].body.len : 0;
    }
    assert_int_equal(got->number, objects);
    assert_int_equal(got->object.size, bytes);
    assert_int_equal(got->entries.len, 0);
    return 0;
}

static int expect_setting(struct step *s, const struct bucket_reply *got)
{
    char *there = s->m->settings[s->bucket];

    if (s->r.op == BUCKET_SETTING_SET) {
        memcpy(there, s->headers, sizeof(s->headers));
        return 0;
    }
    assert_int_equal(got->object.headers.len, strlen(there));
    assert_memory_equal(got->object.headers.base, there, strlen(there));
    return 0;
}

static bool expect_access(struct step *s)
{
    const struct object *o = object_of(s->m, s->bucket, s->key);
    const uint8_t of_bucket = s->m->access[s->bucket];
    const enum bucket_op op = s->r.op;

    if (s->r.user.len > 0)
        return !(of_bucket & BUCKET_IGNORES_PUBLIC) &&
               ((op == BUCKET_GET && o != NULL ? o->access : of_bucket) & BUCKET_PUBLIC_READ);
    if (op == BUCKET_ACCESS && s->r.key.len > 0 && o == NULL)
        return true; /* and then it is not found */
    return !(of_bucket & BUCKET_BLOCKS_PUBLIC) || !(s->r.access & BUCKET_PUBLIC_READ) ||
           (op != BUCKET_BEGIN && op != BUCKET_PUT && op != BUCKET_COPY && op != BUCKET_UPLOAD &&
            op != BUCKET_ACCESS);
}

static int expect(struct step *s, const struct bucket_reply *got)
{
    if (s->r.op == BUCKET_MAKE) {
        if (s->m->buckets[s->bucket])
            return -EEXIST;
        s->m->buckets[s->bucket] = true;
        s->m->access[s->bucket] = s->r.access;
        s->m->settings[s->bucket][0] = '\0';
        return 0;
    }
    if (s->r.op == BUCKET_ALL || s->r.op == BUCKET_FORGET)
        return 0;
    if (s->r.op == BUCKET_TOTALS || s->r.op == BUCKET_CHECK)
        return expect_totals(s, got);
    if (!s->m->buckets[s->bucket])
        return -ENXIO;
    if (!expect_access(s))
        return -EACCES;
    if (s->r.op == BUCKET_ACCESS && s->r.key.len == 0) {
        s->m->access[s->bucket] = s->r.access;
        return 0;
    }
    if (s->r.op == BUCKET_SETTING_SET || s->r.op == BUCKET_SETTING_GET)
        return expect_setting(s, got);
    if (s->r.op == BUCKET_DROP)
        return expect_drop(s);
    if (s->r.op == BUCKET_BEGIN)
        return expect_begun(s, got);
    if (s->r.op == BUCKET_UPLOAD)
        return expect_begun_upload(s, got);
    if (s->r.op == BUCKET_LIST)
        return expect_list(s, got);
    if (s->r.op >= BUCKET_PART_PUT && s->r.op <= BUCKET_ABORT)
        return expect_upload(s, got);
    return s->r.op == BUCKET_HEAD || s->r.op == BUCKET_UPLOADS ? 0 : expect_object(s, got);
}

/* ---- playing ---- */

/* Does the model have room for what it would do? */
static bool has_room(struct step *s)
{
    struct object *u = upload_of(s->m, s->bucket, s->key, s->r.upload);

    if (s->r.op == BUCKET_COMPLETE && u != NULL)
        return expect_complete(s, u, NULL) == 0;
    return s->r.op != BUCKET_UPLOAD || free_place(s->m->uploads, UPLOADS_MAX) != NULL;
}

static void clean(struct world *w, struct model *m)
{
    uint64_t number, len;
    bool has_more;

    assert_int_equal(buckets_clean(w->b, (struct ages){.now_ns = w->now}, &has_more), 0);
    assert_int_equal(first_garbage(w, much_later, &number, &len), 0);
    while (number != 0) {
        assert_int_equal(m->contents[number], GIVEN);
        m->contents[number] = GARBAGE;
        assert_int_equal(buckets_garbage_done(w->b, number), 0);
        assert_int_equal(first_garbage(w, much_later, &number, &len), 0);
    }
    for (int i = 0; i < OBJECTS_MAX; i++) {
        const struct body *b = &m->objects[i].body;
        for (uint32_t j = 0; j < b->len && m->objects[i].live; j++)
            assert_true(b->bytes[j] < 256 || m->contents[b->bytes[j] >> 8] == GIVEN);
    }
}

static void one_step(struct world *w, struct step *s)
{
    some_request(s);
    if (!has_room(s))
        return;
    w->now++;
    int got = ask(w, &s->r), want = expect(s, &w->r);
    if (got != want)
        fail_msg("op %d: %d instead of %d", s->r.op, got, want);
    s->m->done[s->r.op] += got == 0;
}

/* Requests that never happened. */
static void roll_back(struct world *w, struct step *s)
{
    sql(w, "COMMIT; BEGIN");
    for (int i = 0; i < 5; i++) {
        some_request(s);
        ask(w, &s->r);
    }
    sql(w, "ROLLBACK; BEGIN");
}

/* With its uploads, after its objects. */
static void drop_bucket(struct world *w, struct step *s, uint32_t bucket)
{
    static const char *const names[BUCKETS] = {"b0", "b1"};
    struct bucket_request r = {.op = BUCKET_REMOVE, .bucket = text(names[bucket])};

    for (int i = 0; i < OBJECTS_MAX; i++) {
        struct object *o = &s->m->objects[i];
        if (!o->live || o->bucket != bucket)
            continue;
        r.key = text(o->key);
        assert_int_equal(ask(w, &r), 0);
        o->live = false;
    }
    r.op = BUCKET_DROP;
    assert_int_equal(ask(w, &r), s->m->buckets[bucket] ? 0 : -ENXIO);
    s->bucket = bucket;
    assert_int_equal(expect_drop(s), 0);
}

static void nothing_is_left(struct world *w, struct step *s)
{
    for (uint32_t bucket = 0; bucket < BUCKETS; bucket++)
        drop_bucket(w, s, bucket);
    for (int i = 0; i < 20; i++)
        clean(w, s->m);
    for (uint64_t i = 1; i <= s->m->content_last; i++)
        assert_true(s->m->contents[i] == BEGUN || s->m->contents[i] == GARBAGE);
}

static uint64_t seed = 1;

static void buckets_are_what_the_model_says(void **state)
{
    struct model *m = calloc(1, sizeof(*m));
    struct world *w = world_open();
    struct prng p;
    struct step *s = calloc(1, sizeof(*s));

    (void)state;
    prng_init(&p, seed);
    s->m = m;
    s->p = &p;
    for (int i = 0; i < STEPS; i++) {
        if (i == STEPS / 2) /* from here on, old and new rows are mixed */
            world_age_small_objects(w);
        if (i == 3 * STEPS / 4) /* numbers as an owner gives them (B14) */
            sql(w, "UPDATE total SET number_last = 2 << 39");
        one_step(w, s);
        if (prng_chance(&p, 1, 100))
            clean(w, m);
        if (prng_chance(&p, 1, 100))
            roll_back(w, s);
        if (prng_chance(&p, 1, 2000))
            drop_bucket(w, s, (uint32_t)prng_below(&p, BUCKETS));
        if (i % 200 == 0)
            assert_whole(w);
    }
    for (int op = BUCKET_ALL; op <= MODELLED_LAST; op++)
        assert_in_range(m->done[op], 50, STEPS);
    nothing_is_left(w, s);
    world_close(w);
    free(s);
    free(m);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(buckets_are_what_the_model_says)};

    if (argc > 1)
        seed = strtoull(argv[1], NULL, 0);
    printf("seed %llu\n", (unsigned long long)seed);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
