/*
 * Volumes that are larger than their cache: how many round trips, pages and bytes their operations take.
 *
 * OBJECTS=n: so many.
 */

#include "tests/unit/volume/volume_lossy.h"

#include <sqlite3.h>
#include <stdio.h>
#include <sys/param.h>

#include "meta/level.h"
#include "volume/db.h"
#include "volume/layout.h"
#include "volume/ticket.h"

enum { BATCH = 16, OBJECT_BYTES = 200, REQUEST_BYTES = 1024 };

struct world {
    struct prng p;
    struct lossy disk;
    struct volume_disk volume;
    struct db *db;
    struct db_time now;
    uint64_t objects, id;
};

struct call {
    struct db_request db;
    uint8_t bytes[REQUEST_BYTES];
};

static void world_open(struct world *w, uint64_t cache_bytes)
{
    if (w->db != NULL)
        db_close(w->db);
    assert_int_equal(db_open(&w->volume, MAP_VOLUME_BUCKETS, w->now, &w->db), 0);
    assert_int_equal(db_upgrade(w->db, META_LEVEL_LAST), 0);
    db_set_room(w->db, &(struct room_of_pool){.total = UINT64_MAX, .left = UINT64_MAX}, false);
    db_set_cache(w->db, cache_bytes);
    w->disk.reads = w->disk.blocks_read = w->disk.writes = w->disk.blocks_written = 0;
}

static uint64_t database_bytes(const struct world *w)
{
    return db_pages(w->db).end - db_pages(w->db).from;
}

/* Keys are scattered, and rows as large as those that a gateway stores. */
static void call_init(struct world *w, struct call *c, enum bucket_op op, uint64_t number)
{
    const bool changes = op == BUCKET_PUT || op == BUCKET_MAKE || op == BUCKET_REMOVE;
    uint8_t data[OBJECT_BYTES];
    char key[64];

    snprintf(key, sizeof(key), "data/%016llx%016llx", (unsigned long long)mix64(number),
             (unsigned long long)mix64(~number));
    for (size_t at = 0; at < sizeof(data); at += 8)
        put_u64(data + at, mix64(number + at));
    struct bucket_request req = {
        .op = op, .user = text_slice("admin"), .bucket = text_slice("b"), .key = text_slice(key)};
    if (op == BUCKET_LIST) {
        req.after = req.key;
        req.count = 1000;
    }
    if (op == BUCKET_PUT) {
        req.bytes = (struct slice){data, sizeof(data)};
        req.object = (struct bucket_object){.size = sizeof(data), .headers = {data, 48}};
        memcpy(req.object.etag.md5, data, sizeof(req.object.etag.md5));
    }
    c->db = (struct db_request){
        .request = {c->bytes, bucket_request_encode(&req, c->bytes, sizeof(c->bytes))},
        .changes = changes,
        .client = 1,
        .id = ++w->id,
        .floor = changes ? MAX(w->id, 2UL * BATCH) - 2UL * BATCH + 1 : 0,
        .ticket = ticket_of_epoch(2) + w->id,
        .ticket_now = ticket_of_epoch(2) + w->id};
}

static void execute(struct world *w, struct call *calls, uint32_t count)
{
    struct db_request *batch[BATCH];
    uint32_t done = count;

    for (uint32_t i = 0; i < count; i++)
        batch[i] = &calls[i].db;
    assert_int_equal(db_execute(w->db, batch, &done, w->now), 0);
    assert_int_equal(done, count);
}

/* Its slices are not valid. */
static struct bucket_reply reply_take(struct call *c)
{
    struct bucket_reply reply;

    assert_int_equal(c->db.status, 0);
    assert_int_equal(bucket_reply_decode((struct slice){c->db.reply, c->db.reply_len}, &reply), 0);
    if (c->db.reply != c->db.room)
        free(c->db.reply);
    return reply;
}

static struct bucket_reply ask(struct world *w, enum bucket_op op, uint64_t number)
{
    struct call c;

    call_init(w, &c, op, number);
    execute(w, &c, 1);
    return reply_take(&c);
}

static void put_more(struct world *w, uint64_t count)
{
    static struct call calls[BATCH];

    for (uint64_t done = 0; done < count; done += BATCH) {
        for (uint32_t i = 0; i < BATCH; i++)
            call_init(w, &calls[i], BUCKET_PUT, w->objects++);
        execute(w, calls, BATCH);
        for (uint32_t i = 0; i < BATCH; i++)
            assert_int_equal(reply_take(&calls[i]).status, 0);
    }
}

static int world_setup(void **state)
{
    struct world *w = *state = mem_zalloc(sizeof(*w));

    prng_init(&w->p, 1);
    w->disk = (struct lossy){.p = &w->p, .calls_left = UINT64_MAX};
    hash_init(&w->disk.blocks, 0);
    w->volume = (struct volume_disk){
        .read = lossy_read, .write = lossy_write, .arg = &w->disk, .object_size = 128 << 10};
    w->now = (struct db_time){1700000000 * (int64_t)NS_PER_S, NS_PER_S};
    world_open(w, 256 << 20);
    assert_int_equal(ask(w, BUCKET_MAKE, 0).status, 0);
    put_more(w, number_from("OBJECTS", 20000));
    return 0;
}

static int world_teardown(void **state)
{
    struct world *w = *state;

    db_close(w->db);
    lossy_free(&w->disk);
    free(w);
    return 0;
}

/* A new owner, which has little in its WAL, and a tenth of the database in its cache. */
static void open_cold(struct world *w)
{
    struct vfs *v;

    db_close(w->db);
    w->db = NULL;
    assert_int_equal(vfs_open(&w->volume, &v), 0);
    assert_int_equal(sqlite3_exec(vfs_db(v), "PRAGMA wal_checkpoint; PRAGMA application_id = 0",
                                  NULL, NULL, NULL),
                     SQLITE_OK);
    const uint64_t bytes = vfs_pages(v).end - vfs_pages(v).from;
    vfs_close(v);
    world_open(w, bytes / 10);
}

/* ---- The check ---- */

static int never_yield(void *arg)
{
    (void)arg;
    return 0;
}

static void a_check_takes_one_read_for_ten_objects(void **state)
{
    struct world *w = *state;

    open_cold(w);
    assert_int_equal(db_read_all(w->db, never_yield, NULL), 0);
    const struct bucket_reply reply = ask(w, BUCKET_CHECK, 0);
    assert_true(reply.status == 0 && reply.entries.len == 0);
    assert_int_equal(reply.number, w->objects);
    print_message("%.3f reads for each object, which takes %llu bytes\n",
                  (double)w->disk.reads / (double)w->objects,
                  (unsigned long long)(database_bytes(w) / w->objects));
    assert_in_range(w->disk.reads, 1, w->objects / 10);
}

/* Only a write would follow the list of free blocks. */
static void a_check_finds_a_malformed_page_of_objects_whose_rows_are_readable(void **state)
{
    enum { INDEX_LEAF = 10, FIRST_FREE_BLOCK = 1 };
    struct world *w = *state;
    uint64_t block = LAYOUT_DB_BEGIN / VFS_BLOCK + 200;
    uint8_t saved[VFS_BLOCK], *page;

    open_cold(w);
    do {
        page = lossy_at(&w->disk, block++);
    } while (page[0] != INDEX_LEAF || memmem(page, VFS_BLOCK, "admin", 5) == NULL);
    memcpy(saved, page, VFS_BLOCK);
    memset(page + FIRST_FREE_BLOCK, 0xff, 2);
    assert_int_equal(ask(w, BUCKET_CHECK, 0).status, -EIO);
    assert_true(db_take_damage(w->db));
    memcpy(page, saved, VFS_BLOCK);
}

/* ---- Checkpoints ---- */

static double blocks_for_a_put(struct world *w, uint64_t cache_bytes)
{
    const uint64_t count = w->objects / 4 / BATCH * BATCH;

    open_cold(w);
    db_set_cache(w->db, cache_bytes);
    put_more(w, count);
    return (double)w->disk.blocks_written / (double)count;
}

static void a_large_cache_halves_what_random_puts_write(void **state)
{
    struct world *w = *state;
    const double often = blocks_for_a_put(w, 2 << 20), rarely = blocks_for_a_put(w, 200 << 20);

    print_message("%.2f blocks for each PUT, and %.2f with a small cache\n", rarely, often);
    assert_true(rarely < 0.6 * often);
}

static void clean_after(struct world *w, uint64_t seconds)
{
    bool has_more;

    w->now.steady_ns += seconds * NS_PER_S;
    assert_int_equal(db_clean(w->db, w->now, &has_more), 0);
}

/* Blocks that the next owner reads to open it. */
static uint64_t takeover_blocks(struct world *w)
{
    struct db *next;

    w->disk.blocks_read = 0;
    assert_int_equal(db_open(&w->volume, MAP_VOLUME_BUCKETS, w->now, &next), 0);
    db_close(next);
    return w->disk.blocks_read;
}

static void a_long_wal_is_emptied_after_a_minute(void **state)
{
    enum { CHUNK_BLOCKS = (1 << 20) / VFS_BLOCK };
    struct world *w = *state;

    open_cold(w);
    db_set_cache(w->db, 200 << 20);
    put_more(w, 1200);
    clean_after(w, 1);
    clean_after(w, VFS_WAL_LONG_S - 1);
    assert_true(takeover_blocks(w) > 3UL * CHUNK_BLOCKS);
    clean_after(w, 1);
    assert_true(takeover_blocks(w) < 2UL * CHUNK_BLOCKS);
    world_open(w, 200 << 20);
    const struct bucket_reply reply = ask(w, BUCKET_CHECK, 0);
    assert_true(reply.status == 0 && reply.entries.len == 0 && reply.number == w->objects);
}

static void a_change_that_does_not_fit_behind_the_wal_is_made_after_a_checkpoint(void **state)
{
    struct world *w = *state;
    struct vfs *v;
    int rc = 0;

    open_cold(w);
    assert_int_equal(vfs_open(&w->volume, &v), 0);
    sqlite3_wal_autocheckpoint(vfs_db(v), 0);
    while (rc == SQLITE_OK)
        rc = sqlite3_exec(vfs_db(v), "PRAGMA application_id = 0", NULL, NULL, NULL);
    assert_int_equal(rc, SQLITE_FULL);
    vfs_close(v);
    world_open(w, 200 << 20);
    put_more(w, BATCH);
}

/* ---- Parking, with the test in place of the loop ---- */

static void call_fetch(struct world *w, struct call *c)
{
    struct vfs_attempt *a = &c->db.attempt;
    struct vfs_fetch *f = mem_zalloc(sizeof(*f) + a->missed.len);
    uint8_t *bytes = (uint8_t *)(f + 1);

    *f = a->missed;
    f->bytes = bytes;
    for (uint32_t at = 0; at < f->len; at += VFS_BLOCK)
        memcpy(bytes + at, lossy_at(&w->disk, (f->offset + at) / VFS_BLOCK), VFS_BLOCK);
    a->fetched[a->count++] = f;
}

/* Returns how often it was parked. */
static uint32_t call_finish(struct world *w, struct call *c)
{
    for (execute(w, c, 1); db_request_is_parked(&c->db); execute(w, c, 1))
        call_fetch(w, c);
    for (uint32_t i = 0; i < c->db.attempt.count; i++)
        free(c->db.attempt.fetched[i]);
    return c->db.attempt.count;
}

static void call_park(struct world *w, struct call *c, enum bucket_op op, uint64_t number)
{
    call_init(w, c, op, number);
    c->db.may_park = true;
    execute(w, c, 1);
    assert_true(db_request_is_parked(&c->db));
    call_fetch(w, c);
}

static void a_parked_request_needs_one_proof_since_it_came(void **state)
{
    struct world *w = *state;
    struct call early, late;

    open_cold(w);
    call_park(w, &early, BUCKET_GET, 1);
    assert_int_equal(w->disk.reads, 0);
    assert_int_equal(ask(w, BUCKET_HEAD, 0).status, 0);
    call_park(w, &late, BUCKET_GET, 5000);
    w->disk.reads = 0;
    call_finish(w, &early);
    assert_int_equal(w->disk.reads, 0);
    call_finish(w, &late);
    assert_int_equal(w->disk.reads, 1);
    assert_true(reply_take(&early).status == 0 && reply_take(&late).status == 0);
    assert_false(db_take_damage(w->db));
}

static void a_get_of_a_small_object_misses_two_pages(void **state)
{
    enum { COUNT = 2000 };
    struct world *w = *state;
    uint32_t fetches = 0;
    struct call c;

    open_cold(w);
    for (uint32_t i = 0; i < 2 * COUNT; i++) {
        call_init(w, &c, BUCKET_GET, prng_below(&w->p, w->objects));
        c.db.may_park = true;
        fetches += call_finish(w, &c) * (i >= COUNT);
        assert_int_equal(reply_take(&c).object.size, OBJECT_BYTES);
    }
    print_message("%.2f fetches for each GET\n", (double)fetches / COUNT);
    assert_in_range(fetches, COUNT, 21 * COUNT / 10);
}

static void a_listing_of_scattered_keys_waits_for_no_page(void **state)
{
    struct world *w = *state;
    struct call c;

    open_cold(w);
    call_park(w, &c, BUCKET_LIST, 4);
    const uint32_t fetches = call_finish(w, &c);
    print_message("%u fetches for a listing\n", fetches);
    assert_true(reply_take(&c).more);
    assert_int_equal(w->disk.reads, 1); /* the proof */
}

static void cleaning_finds_the_pages_of_deleted_objects_cached(void **state)
{
    enum { COUNT = 40 };
    struct world *w = *state;
    struct call c;

    open_cold(w);
    for (uint32_t i = 0; i < BUCKET_PIN_S + 2; i++)
        clean_after(w, 1);
    assert_int_equal(ask(w, BUCKET_GET, 4).status, 0);
    for (uint32_t i = 0; i < COUNT; i++) {
        call_init(w, &c, BUCKET_REMOVE, 7 + 401 * i);
        c.db.may_park = true;
        call_finish(w, &c);
        assert_int_equal(reply_take(&c).status, 0);
    }
    w->disk.reads = w->disk.writes = 0;
    clean_after(w, 1);
    assert_true(w->disk.writes > 0);
    assert_in_range(w->disk.reads, 0, COUNT / 10);
}

static void a_parked_change_is_not_made_and_undoes_no_other(void **state)
{
    struct world *w = *state;
    static struct call calls[3];

    open_cold(w);
    const uint64_t id = ask(w, BUCKET_GET, 2).object.id;
    call_init(w, &calls[0], BUCKET_PUT, 2);
    call_init(w, &calls[1], BUCKET_REMOVE, 6000);
    call_init(w, &calls[2], BUCKET_PUT, 2);
    calls[1].db.may_park = true;
    execute(w, calls, 3);
    assert_true(db_request_is_parked(&calls[1].db));
    assert_true(reply_take(&calls[0]).object.id > id);
    assert_int_equal(reply_take(&calls[2]).object.id, ask(w, BUCKET_GET, 2).object.id);
    assert_int_equal(ask(w, BUCKET_GET, 6000).status, 0);
    call_finish(w, &calls[1]);
    assert_int_equal(reply_take(&calls[1]).status, 0);
    assert_int_equal(ask(w, BUCKET_GET, 6000).status, -ENOENT);
    assert_int_equal(ask(w, BUCKET_PUT, 6000).status, 0);
    assert_false(db_take_damage(w->db));
}

static void a_page_that_was_fetched_before_a_checkpoint_is_not_used(void **state)
{
    struct world *w = *state;
    struct call parked;

    open_cold(w);
    call_park(w, &parked, BUCKET_GET, 3);
    for (execute(w, &parked, 1); db_request_is_parked(&parked.db); execute(w, &parked, 1))
        call_fetch(w, &parked);
    const uint64_t before = reply_take(&parked).object.id; /* it has all its pages now */
    db_set_cache(w->db, 20 << 10);
    const uint64_t after = ask(w, BUCKET_PUT, 3).object.id;
    put_more(w, 4UL * BATCH);
    call_finish(w, &parked);
    assert_int_not_equal(before, after);
    assert_int_equal(reply_take(&parked).object.id, after);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_check_takes_one_read_for_ten_objects),
        cmocka_unit_test(a_check_finds_a_malformed_page_of_objects_whose_rows_are_readable),
        cmocka_unit_test(a_large_cache_halves_what_random_puts_write),
        cmocka_unit_test(a_long_wal_is_emptied_after_a_minute),
        cmocka_unit_test(a_change_that_does_not_fit_behind_the_wal_is_made_after_a_checkpoint),
        cmocka_unit_test(a_parked_request_needs_one_proof_since_it_came),
        cmocka_unit_test(a_get_of_a_small_object_misses_two_pages),
        cmocka_unit_test(a_listing_of_scattered_keys_waits_for_no_page),
        cmocka_unit_test(cleaning_finds_the_pages_of_deleted_objects_cached),
        cmocka_unit_test(a_parked_change_is_not_made_and_undoes_no_other),
        cmocka_unit_test(a_page_that_was_fetched_before_a_checkpoint_is_not_used),
    };
    return cmocka_run_group_tests(tests, world_setup, world_teardown);
}
