/*
 * What the owner of a volume does with requests, over a disk that fails at any moment: whoever asks
 * until there is an answer has each request done once, and each answer is kept.
 *
 * SEEDS=n: so many.
 */

#include "tests/unit/volume/volume_lossy.h"

#include <stdio.h>

#include <sqlite3.h>

#include "meta/level.h"
#include "volume/schema.h"
#include "volume/bucket/bucket.h"
#include "volume/db.h"
#include "volume/fs/fs.h"

enum { FOLDERS = 60, BATCH = 4 };

#define SECOND 1000000000ll
#define NOW    (1700000000 * SECOND)

/* So long after the beginning, with a wall clock that is ahead. */
static struct db_time at(int64_t seconds, int64_t ahead_s)
{
    return (struct db_time){NOW + (seconds + ahead_s) * SECOND,
                            (uint64_t)((77 + seconds) * SECOND)};
}

enum { OBJECT = 256 << 10, ROWS = 48 << 10 }; /* as with three shards of data */

struct world {
    struct prng p;
    struct lossy disk;
    struct volume_disk volume;
    enum map_volume_kind kind;
    struct db *db;
    uint64_t id;
    uint32_t crashes, zeroed, batches;
    uint64_t zeroed_end;
    int zero_result;
    struct zero_batch ended;
};

/* As if there were something in every object. */
static int world_zero(void *arg, uint64_t file, uint64_t offset, uint64_t *len)
{
    enum { PIECE = 32 << 20 };
    struct lossy *d = arg;
    struct world *w = container_of(d, struct world, disk);

    assert_true(file > (w->kind == MAP_VOLUME_FILES ? FS_ROOT : 0) && *len > 0);
    assert_int_equal((offset + *len) % VFS_BLOCK, 0); /* a part of a block would be kept */
    if (*len > PIECE - offset % PIECE)
        *len = PIECE - offset % PIECE;
    w->zeroed += w->zero_result == 0;
    w->zeroed_end = offset + *len;
    return w->zero_result;
}

static int world_zero_start(void *arg, struct zero_batch *batch)
{
    struct world *w = container_of((struct lossy *)arg, struct world, disk);

    w->batches++;
    for (struct zero_range *z = batch->ranges; z < batch->ranges + batch->count; z++) {
        z->result = world_zero(arg, z->file, z->offset, &z->len);
        assert_true(w->ended.count < ZERO_BATCH_MAX);
        w->ended.ranges[w->ended.count++] = *z;
    }
    return 0;
}

static int world_zero_collect(void *arg, uint64_t awaited, struct zero_batch *out)
{
    struct world *w = container_of((struct lossy *)arg, struct world, disk);

    (void)awaited;
    *out = w->ended;
    w->ended.count = 0;
    return 0;
}

/* As an owner does, until there is nothing to do. */
static void world_clean(struct world *w, struct db_time now)
{
    for (bool has_more = true; has_more || w->ended.count > 0;)
        assert_int_equal(db_clean(w->db, now, &has_more), 0);
}

static void world_init(struct world *w, enum map_volume_kind kind, uint64_t seed)
{
    memset(w, 0, sizeof(*w));
    w->kind = kind;
    prng_init(&w->p, seed);
    hash_init(&w->disk.blocks, 0);
    w->disk.p = &w->p;
    w->disk.calls_left = UINT64_MAX;
    w->volume = (struct volume_disk){.read = lossy_read,
                                     .write = lossy_write,
                                     .zero_start = world_zero_start,
                                     .zero_collect = world_zero_collect,
                                     .arg = &w->disk,
                                     .object_size = OBJECT,
                                     .unit = ROWS};
}

static void world_deinit(struct world *w)
{
    if (w->db != NULL)
        db_close(w->db);
    lossy_free(&w->disk);
}

/* The next owner, after any number of failures. */
static void world_open(struct world *w, bool may_fail)
{
    while (w->db == NULL) {
        w->disk.failed = false;
        w->disk.calls_left = may_fail ? prng_below(&w->p, 25) : UINT64_MAX;
        w->crashes += db_open(&w->volume, w->kind, at(0, 0), &w->db) < 0;
    }
}

static struct slice request_make(uint8_t *buf, enum fs_op op, uint64_t file, const char *name)
{
    struct fs_request req = {.op = op,
                             .file = file,
                             .name = {name, strlen(name)},
                             .set_mask = FS_SET_MODE,
                             .set = {.mode = 0755}};

    size_t len = fs_request_encode(&req, buf, FS_REQUEST_MAX);
    assert_true(len > 0);
    return (struct slice){buf, len};
}

static struct fs_reply reply_take(struct db_request *r)
{
    struct fs_reply reply;

    assert_int_equal(r->status, 0);
    assert_int_equal(fs_reply_decode((struct slice){r->reply, r->reply_len}, &reply), 0);
    if (r->reply != r->room)
        free(r->reply);
    return reply;
}

/* Until it is answered, over as many owners as it takes. */
static void world_execute(struct world *w, struct db_request *r, uint32_t count)
{
    struct db_request *batch[BATCH];

    for (uint32_t i = 0; i < count; i++)
        batch[i] = &r[i];
    for (;;) {
        world_open(w, true);
        uint32_t done = count;
        if (db_execute(w->db, batch, &done, at(0, 0)) == 0) {
            assert_int_equal(done, count);
            return;
        }
        assert_true(w->disk.failed);
        w->crashes++;
        db_close(w->db);
        w->db = NULL;
    }
}

static void each_request_is_done_once_whatever_fails(void **state)
{
    static uint8_t bytes[BATCH][FS_REQUEST_MAX];
    static struct db_request r[BATCH];
    const uint64_t seeds = number_from("SEEDS", 40);
    uint32_t crashes = 0;

    (void)state;
    for (uint64_t seed = 1; seed <= seeds; seed++) {
        struct world w;
        world_init(&w, MAP_VOLUME_FILES, seed);
        for (uint32_t made = 0; made < FOLDERS; made += BATCH) {
            uint64_t floor = w.id + 1;
            for (uint32_t i = 0; i < BATCH; i++) {
                char name[16];
                snprintf(name, sizeof(name), "folder%u", made + i);
                r[i] = (struct db_request){
                    .client = seed, .id = ++w.id, .floor = floor, .changes = true};
                r[i].request = request_make(bytes[i], FS_MKDIR, FS_ROOT, name);
            }
            world_execute(&w, r, BATCH);
            for (uint32_t i = 0; i < BATCH; i++) /* a second time, it would be there already */
                assert_int_equal(reply_take(&r[i]).status, 0);
        }
        r[0] = (struct db_request){.request = request_make(bytes[0], FS_GETATTR, FS_ROOT, "")};
        world_execute(&w, r, 1);
        assert_int_equal(reply_take(&r[0]).attr.links, 2 + FOLDERS);
        crashes += w.crashes;
        world_deinit(&w);
    }
    print_message("%llu seeds, %u crashes\n", (unsigned long long)seeds, crashes);
    assert_true(crashes > seeds);
}

static int execute_one(struct world *w, struct db_request *r)
{
    uint32_t count = 1;

    assert_int_equal(db_execute(w->db, &r, &count, at(0, 0)), 0);
    return r->status;
}

static void what_its_client_has_done_with_is_refused(void **state)
{
    static uint8_t bytes[2][FS_REQUEST_MAX];
    struct world w;

    (void)state;
    world_init(&w, MAP_VOLUME_FILES, 1);
    world_open(&w, false);
    struct db_request late = {.client = 7, .id = 5, .floor = 5, .changes = true};
    late.request = request_make(bytes[0], FS_MKDIR, FS_ROOT, "late");
    struct db_request next = {.client = 7, .id = 100, .floor = 100, .changes = true};
    next.request = request_make(bytes[1], FS_MKDIR, FS_ROOT, "next");
    assert_int_equal(execute_one(&w, &next), 0);
    assert_int_equal(reply_take(&next).status, 0);
    assert_int_equal(execute_one(&w, &late), -ECANCELED);
    struct db_request other = late;
    other.client = 8;
    assert_int_equal(execute_one(&w, &other), 0);
    assert_int_equal(reply_take(&other).status, 0);
    world_deinit(&w);
}

/* It is the one that may still be asked for. */
static void the_reply_at_the_floor_is_kept(void **state)
{
    static uint8_t bytes[2][FS_REQUEST_MAX];
    struct world w;

    (void)state;
    world_init(&w, MAP_VOLUME_FILES, 1);
    world_open(&w, false);
    struct db_request open = {.client = 7, .id = 100, .floor = 1, .changes = true},
                      next = {.client = 7, .id = 101, .floor = 100, .changes = true};
    open.request = request_make(bytes[0], FS_MKDIR, FS_ROOT, "open");
    next.request = request_make(bytes[1], FS_MKDIR, FS_ROOT, "next");
    assert_int_equal(execute_one(&w, &open), 0);
    assert_int_equal(reply_take(&open).status, 0);
    assert_int_equal(execute_one(&w, &next), 0);
    assert_int_equal(reply_take(&next).status, 0);
    assert_int_equal(execute_one(&w, &open), 0);
    assert_int_equal(reply_take(&open).status, 0); /* done anew, it would be there already */
    world_deinit(&w);
}

/* Reports of written bytes: no reply is kept, and a late copy still does nothing. */
static void what_may_be_repeated_is_done_until_its_client_has_done_with_it(void **state)
{
    static uint8_t bytes[FS_REQUEST_MAX];
    const int status[] = {0, -EEXIST};
    struct world w;

    (void)state;
    world_init(&w, MAP_VOLUME_FILES, 1);
    world_open(&w, false);
    struct db_request r = {.client = 7, .id = 5, .floor = 5};
    r.request = request_make(bytes, FS_MKDIR, FS_ROOT, "folder"); /* which tells the difference */
    for (int i = 0; i < 2; i++) {
        assert_int_equal(execute_one(&w, &r), 0);
        assert_int_equal(reply_take(&r).status, status[i]);
    }
    struct db_request next = r;
    next.id = next.floor = 100;
    assert_int_equal(execute_one(&w, &next), 0);
    reply_take(&next);
    assert_int_equal(execute_one(&w, &r), -ECANCELED);
    world_deinit(&w);
}

/* NFS clients number their requests as they like. */
static void replies_without_order_are_kept_for_a_while(void **state)
{
    static uint8_t bytes[FS_REQUEST_MAX];
    struct world w;
    bool has_more;

    (void)state;
    world_init(&w, MAP_VOLUME_FILES, 1);
    world_open(&w, false);
    const int status[] = {0, 0, -EEXIST}; /* the last is done anew */
    for (int i = 0; i < 3; i++) {
        struct db_request r = {.client = 7, .id = 3, .changes = true};
        r.request = request_make(bytes, FS_MKDIR, FS_ROOT, "folder");
        assert_int_equal(execute_one(&w, &r), 0);
        assert_int_equal(reply_take(&r).status, status[i]);
        assert_int_equal(db_clean(w.db, at(i * 601, 0), &has_more), 0);
    }
    world_deinit(&w);
}

/* The volume's database, past its owner. */
static void world_sql(struct world *w, const char *sql)
{
    struct vfs *vfs;

    if (w->db != NULL)
        db_close(w->db);
    w->db = NULL;
    w->disk.calls_left = UINT64_MAX;
    assert_int_equal(vfs_open(&w->volume, &vfs), 0);
    assert_int_equal(sqlite3_exec(vfs_db(vfs), sql, NULL, NULL, NULL), SQLITE_OK);
    vfs_close(vfs);
}

static void replies_are_kept_as_far_as_there_is_room(void **state)
{
    const struct {
        uint64_t room;
        const char *expected;
    } steps[] = {{UINT64_C(10) << 40, "INSERT INTO none SELECT count(*) - 300000 FROM done"},
                 {UINT64_C(6400000) << 10, "INSERT INTO none SELECT count(*) - 200001 FROM done"},
                 {0, "INSERT INTO none SELECT count(*) - 100001 FROM done"}};
    struct world w;

    (void)state;
    world_init(&w, MAP_VOLUME_FILES, 1);
    world_open(&w, false);
    world_sql(&w, "CREATE TABLE none (id CHECK (id = 0));"
                  "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 300000)"
                  " INSERT INTO done SELECT i, 7, i, 0, x'00' FROM n");
    for (size_t i = 0; i < COUNT_OF(steps); i++) {
        bool has_more = true;
        world_open(&w, false);
        db_set_room(w.db,
                    &(struct room_of_pool){
                        .total = steps[i].room, .left = UINT64_MAX, .small_left = UINT64_MAX},
                    false);
        while (has_more)
            assert_int_equal(db_clean(w.db, at(1, 0), &has_more), 0);
        world_sql(&w, steps[i].expected);
    }
    world_deinit(&w);
}

/* Replies are asked for when an owner has died: his successor must not take them for old ones. */
static void a_clock_that_is_ahead_forgets_no_replies(void **state)
{
    static uint8_t bytes[FS_REQUEST_MAX];
    struct world w;
    bool has_more;

    (void)state;
    world_init(&w, MAP_VOLUME_FILES, 1);
    world_open(&w, false);
    for (int i = 0; i < 2; i++) {
        struct db_request r = {.client = 7, .id = 3, .changes = true};
        r.request = request_make(bytes, FS_MKDIR, FS_ROOT, "folder");
        assert_int_equal(execute_one(&w, &r), 0);
        assert_int_equal(reply_take(&r).status, 0);
        db_close(w.db);
        assert_int_equal(db_open(&w.volume, w.kind, at(0, 86400), &w.db), 0);
        assert_int_equal(db_clean(w.db, at(1, 86400), &has_more), 0);
    }
    world_deinit(&w);
}

/* The next owner's fence makes the disk refuse: an answer from the cache would be stale. */
static void nothing_is_answered_once_the_disk_refuses(void **state)
{
    static uint8_t bytes[FS_REQUEST_MAX];
    struct world w;

    (void)state;
    world_init(&w, MAP_VOLUME_FILES, 1);
    world_open(&w, false);
    struct db_request r = {.request = request_make(bytes, FS_GETATTR, FS_ROOT, "")};
    struct db_request *batch = &r;
    assert_int_equal(execute_one(&w, &r), 0);
    reply_take(&r);
    w.disk.calls_left = 0;
    uint32_t count = 1;
    int result = db_execute(w.db, &batch, &count, at(0, 0));
    assert_true(w.disk.failed);
    assert_int_equal(result, w.disk.error);
    assert_null(r.reply);
    world_deinit(&w);
}

/* Here because it meets a row that makes no sense. */
static void one_request_that_cannot_be_done_is_refused_alone(void **state)
{
    static uint8_t bytes[3][FS_REQUEST_MAX];
    static struct db_request r[3];
    const char *names[] = {"one", "broken", "two"};
    const int status[] = {0, -EIO, 0};
    struct db_request *batch[3];
    struct world w;

    (void)state;
    world_init(&w, MAP_VOLUME_FILES, 1);
    world_open(&w, false);
    world_sql(&w, "INSERT INTO entry VALUES (1, CAST('broken' AS BLOB), 99, 9)");
    world_open(&w, false);
    for (int again = 0; again < 2; again++) {
        for (uint32_t i = 0; i < 3; i++) {
            r[i] = (struct db_request){.client = 7, .id = i, .changes = true};
            r[i].request = request_make(bytes[i], FS_MKDIR, FS_ROOT, names[i]);
            batch[i] = &r[i];
        }
        for (uint32_t i = 0, count; i < 3; i += count) {
            count = 3 - i;
            assert_int_equal(db_execute(w.db, batch + i, &count, at(0, 0)), 0);
        }
        for (uint32_t i = 0; i < 3; i++)
            assert_int_equal(reply_take(&r[i]).status, status[i]);
        world_sql(&w, "DELETE FROM entry WHERE name = CAST('broken' AS BLOB)");
        world_open(&w, false);
    }
    world_deinit(&w);
}

static void bytes_of_a_removed_file_are_freed_after_a_while(void **state)
{
    static uint8_t bytes[FS_REQUEST_MAX];
    struct world w;
    bool has_more;

    (void)state;
    world_init(&w, MAP_VOLUME_FILES, 1);
    world_open(&w, false);
    struct db_request r = {.client = 1, .id = 1, .floor = 1, .changes = true};
    r.request = request_make(bytes, FS_CREATE, FS_ROOT, "file");
    assert_int_equal(execute_one(&w, &r), 0);
    struct fs_request written = {
        .op = FS_WRITTEN, .file = reply_take(&r).attr.file, .len = (70 << 20) - 100000};
    r = (struct db_request){.client = 1, .id = 2, .floor = 1, .changes = true};
    r.request = (struct slice){bytes, fs_request_encode(&written, bytes, sizeof(bytes))};
    assert_int_equal(execute_one(&w, &r), 0);
    assert_int_equal(reply_take(&r).status, 0);
    r = (struct db_request){.client = 1, .id = 3, .floor = 1, .changes = true};
    r.request = request_make(bytes, FS_REMOVE, FS_ROOT, "file");
    assert_int_equal(execute_one(&w, &r), 0);
    assert_int_equal(reply_take(&r).status, 0);

    assert_int_equal(db_clean(w.db, at(1, 0), &has_more), 0);
    assert_int_equal(w.zeroed, 0);
    for (int i = 0; i < 5; i++)
        assert_int_equal(db_clean(w.db, at(600, 0), &has_more), 0);
    assert_false(has_more);
    assert_int_equal(w.zeroed, 3); /* in pieces, between which others are served */
    assert_int_equal(w.zeroed_end, (70 << 20) - OBJECT + 4 * ROWS);
    world_deinit(&w);
}

static struct db_request change_size(uint8_t *buf, uint64_t id, uint64_t file, uint64_t size)
{
    struct fs_request req = {
        .op = FS_SETATTR, .file = file, .set_mask = FS_SET_SIZE, .set = {.size = size}};
    size_t len = fs_request_encode(&req, buf, FS_REQUEST_MAX);

    return (struct db_request){
        .client = 1, .id = id, .floor = 1, .changes = true, .request = {buf, len}};
}

/* Status -EBUSY: there is no reply yet. */
static struct fs_reply ask_files(struct world *w, struct fs_request req)
{
    static uint8_t bytes[FS_REQUEST_MAX];
    struct db_request r = {.request = {bytes, fs_request_encode(&req, bytes, sizeof(bytes))}};

    return execute_one(w, &r) == -EAGAIN ? (struct fs_reply){.status = -EBUSY} : reply_take(&r);
}

static uint64_t create_file(struct world *w, const char *name, uint64_t size)
{
    const struct fs_reply reply = ask_files(w, (struct fs_request){.op = FS_CREATE,
                                                                   .file = FS_ROOT,
                                                                   .name = {name, strlen(name)},
                                                                   .set_mask = FS_SET_SIZE,
                                                                   .set = {.size = size}});

    assert_int_equal(reply.status, 0);
    return reply.attr.file;
}

static void a_long_cut_holds_up_only_its_tail(void **state)
{
    static uint8_t bytes[FS_REQUEST_MAX];
    const struct fs_request grow = {.op = FS_CREATE,
                                    .file = FS_ROOT,
                                    .name = {"file", 4},
                                    .set_mask = FS_SET_SIZE,
                                    .set = {.size = 1 << 30}};
    struct world w;

    (void)state;
    world_init(&w, MAP_VOLUME_FILES, 1);
    world_open(&w, false);
    const uint64_t file = create_file(&w, "file", 1 << 30);
    struct fs_request write = {.op = FS_WRITE_CHECK, .file = file, .len = 5000},
                      read = {.op = FS_READ_CHECK, .file = file};
    struct db_request r = change_size(bytes, 1, file, 5000);
    assert_int_equal(execute_one(&w, &r), 0);
    assert_int_equal(reply_take(&r).attr.size, 5000);
    assert_int_equal(ask_files(&w, write).status, 0);
    assert_int_equal(ask_files(&w, read).attr.size, 5000);
    assert_int_equal(w.zeroed, 0);
    write.offset = 5000; /* an append needs only the first piece */
    assert_int_equal(ask_files(&w, write).status, 0);
    assert_int_equal(w.zeroed, 1);
    write.offset = 900 << 20;
    assert_int_equal(ask_files(&w, write).status, -EBUSY);

    r.id++;
    r.request.len = fs_request_encode(&grow, bytes, sizeof(bytes));
    assert_int_equal(execute_one(&w, &r), -EAGAIN);
    db_close(w.db); /* the next owner goes on with it */
    w.db = NULL;
    world_open(&w, false);
    assert_int_equal(ask_files(&w, read).status, -EBUSY);
    assert_int_equal(execute_one(&w, &r), -EAGAIN);
    world_clean(&w, at(0, 0));
    assert_int_equal(w.zeroed, 32);
    assert_int_equal(execute_one(&w, &r), 0);
    assert_int_equal(reply_take(&r).attr.size, 1 << 30);
    world_deinit(&w);
}

/* Else nobody could make room. */
static void only_the_files_that_were_cut_wait(int zero_result, int growth_status)
{
    struct world w;

    world_init(&w, MAP_VOLUME_FILES, 1);
    world_open(&w, false);
    struct fs_request write = {
        .op = FS_WRITE_CHECK, .file = create_file(&w, "file", 9000), .len = 10};
    w.zero_result = zero_result;
    assert_int_equal(create_file(&w, "file", 10), write.file);
    assert_int_equal(ask_files(&w, write).status, 0);
    write.len++;
    assert_int_equal(ask_files(&w, write).status, growth_status);
    create_file(&w, "other", 9000);
    create_file(&w, "other", 0);
    world_clean(&w, at(0, 0));
    w.zero_result = 0;
    assert_int_equal(ask_files(&w, write).status, 0);
    assert_int_equal(w.zeroed_end, ROWS);
    world_deinit(&w);
}

static void without_room_for_zeros_only_the_files_that_were_cut_wait(void **state)
{
    (void)state;
    only_the_files_that_were_cut_wait(-ENOSPC, -ENOSPC);
}

static void a_file_that_is_cut_in_a_lost_block_does_not_stop_its_volume(void **state)
{
    (void)state;
    only_the_files_that_were_cut_wait(-ENODATA, -EIO);
}

static void a_file_that_is_cut_where_nobody_serves_does_not_stop_its_volume(void **state)
{
    (void)state;
    only_the_files_that_were_cut_wait(-EAGAIN, -EBUSY);
}

/* ---- Lost blocks ---- */

enum { WAL_BEGIN = (1 << 20) / VFS_BLOCK, PAGES_BEGIN = WAL_BEGIN + (1 << 30) / VFS_BLOCK };

static int on_folder(struct world *w, enum fs_op op, uint32_t number)
{
    static uint8_t bytes[FS_REQUEST_MAX];
    char name[128];

    snprintf(name, sizeof(name), "%0100u", number);
    w->id++;
    struct db_request r = {.client = 1, .id = w->id, .floor = w->id, .changes = op == FS_MKDIR};
    r.request = request_make(bytes, op, FS_ROOT, name);
    assert_int_equal(execute_one(w, &r), 0);
    return reply_take(&r).status;
}

/* The next owner finds it so. */
static int open_without(struct world *w, uint64_t block)
{
    if (w->db != NULL)
        db_close(w->db);
    w->db = NULL;
    w->disk.lost = block;
    return db_open(&w->volume, w->kind, at(0, 0), &w->db);
}

static int never_yield(void *arg)
{
    (void)arg;
    return 0;
}

static void a_lost_page_fails_only_who_needs_it(void **state)
{
    enum { NAMES = 500 };
    uint32_t pages_of_a_few = 0;
    struct world w;

    (void)state;
    world_init(&w, MAP_VOLUME_FILES, 1);
    world_open(&w, false);
    for (uint32_t i = 0; i < NAMES; i++)
        assert_int_equal(on_folder(&w, FS_MKDIR, i), 0);
    world_sql(&w, "PRAGMA wal_checkpoint(TRUNCATE); UPDATE caller SET seen = seen + 1");
    for (uint64_t page = 24; page < 40; page++) {
        uint32_t refused = 0;
        assert_int_equal(open_without(&w, PAGES_BEGIN + page), 0);
        for (uint32_t i = 0; i < NAMES; i += 10) {
            const int status = on_folder(&w, FS_LOOKUP, i);
            assert_true(status == 0 || status == -EIO);
            refused += status != 0;
        }
        pages_of_a_few += refused > 0 && refused < 15;
        assert_int_equal(db_take_damage(w.db), refused > 0);
        assert_int_equal(db_read_all(w.db, never_yield, NULL), -ENODATA);
    }
    assert_int_equal(open_without(&w, 0), 0);
    assert_int_equal(db_read_all(w.db, never_yield, NULL), 0);
    lossy_at(&w.disk, PAGES_BEGIN + 30)[0] = 0xff;
    assert_int_equal(open_without(&w, 0), 0);
    assert_int_equal(db_read_all(w.db, never_yield, NULL), -EIO);
    assert_true(pages_of_a_few >= 4);
    world_deinit(&w);
}

static int drop_modules(sqlite3 *sqlite, char **error, const struct sqlite3_api_routines *api)
{
    (void)error;
    (void)api;
    return sqlite3_drop_modules(sqlite, NULL);
}

static void a_lack_of_dbstat_or_memory_is_no_damage(void **state)
{
    static uint8_t bytes[FS_REPLY_MAX];
    const struct fs_reply refusal = {.status = -ENOMEM};
    struct world w;

    (void)state;
    world_init(&w, MAP_VOLUME_FILES, 1);
    sqlite3_auto_extension((void (*)(void))drop_modules);
    world_open(&w, false);
    sqlite3_cancel_auto_extension((void (*)(void))drop_modules);
    assert_int_equal(db_read_all(w.db, never_yield, NULL), 0);

    assert_int_equal(open_without(&w, 0), 0);
    sqlite3_hard_heap_limit64(1);
    const int result = db_read_all(w.db, never_yield, NULL);
    sqlite3_hard_heap_limit64(0);
    sqlite3_soft_heap_limit64(0);
    assert_int_equal(result, -ENOMEM);
    assert_false(db_take_damage(w.db));

    const struct slice reply = {bytes, fs_reply_encode(&refusal, bytes, sizeof(bytes))};
    assert_int_equal(db_check_result(MAP_VOLUME_FILES, reply), -ENOMEM);
    world_deinit(&w);
}

/* Those with kept replies too: a refusal cannot be kept there, and they cannot be cleaned. */
static void no_lost_page_ends_the_volume_or_all_freeing(void **state)
{
    static uint8_t bytes[FS_REQUEST_MAX];
    uint32_t frees_beside_refusals = 0;

    (void)state;
    for (uint64_t page = 1; page < 16; page++) {
        struct world w;
        bool has_more;
        world_init(&w, MAP_VOLUME_FILES, 1);
        world_open(&w, false);
        struct db_request r = {.client = 1, .id = 1, .floor = 1, .changes = true};
        r.request = request_make(bytes, FS_CREATE, FS_ROOT, "file");
        assert_int_equal(execute_one(&w, &r), 0);
        const struct fs_request written = {
            .op = FS_WRITTEN, .file = reply_take(&r).attr.file, .len = 1};
        r = (struct db_request){.client = 1, .id = 2, .floor = 1, .changes = true};
        r.request = (struct slice){bytes, fs_request_encode(&written, bytes, FS_REQUEST_MAX)};
        assert_int_equal(execute_one(&w, &r), 0);
        reply_take(&r);
        r = (struct db_request){.client = 1, .id = 3, .floor = 1, .changes = true};
        r.request = request_make(bytes, FS_REMOVE, FS_ROOT, "file");
        assert_int_equal(execute_one(&w, &r), 0);
        reply_take(&r);
        w.id = 3;
        world_sql(&w, "PRAGMA wal_checkpoint(TRUNCATE); PRAGMA application_id = 1");
        if (open_without(&w, PAGES_BEGIN + page) == 0) {
            const int status = on_folder(&w, FS_MKDIR, 0);
            assert_int_equal(db_clean(w.db, at(4000, 0), &has_more), 0);
            frees_beside_refusals += status == -EIO && w.zeroed > 0;
        }
        world_deinit(&w);
    }
    assert_true(frees_beside_refusals >= 3);
}

/* Where it is needed, nobody may go on as if the log ended there. */
static void a_lost_block_of_the_log_counts_only_before_its_end(void **state)
{
    struct world w;
    uint32_t made = 0;

    (void)state;
    world_init(&w, MAP_VOLUME_FILES, 1);
    world_open(&w, false);
    assert_int_equal(open_without(&w, WAL_BEGIN + 3), -ENODATA);
    assert_int_equal(open_without(&w, WAL_BEGIN + 200), 0);
    while (w.disk.lost != 0 && made < 200)
        assert_int_equal(on_folder(&w, FS_MKDIR, made++), 0);
    assert_int_equal(w.disk.lost, 0);
    assert_int_equal(open_without(&w, 0), 0);
    for (uint32_t i = 0; i < made; i++)
        assert_int_equal(on_folder(&w, FS_LOOKUP, i), 0);
    world_deinit(&w);
}

static void a_database_follows_the_level_of_its_cluster(void **state)
{
    const uint32_t cluster[] = {5, 6, 5, 99}, stored[] = {5, 6, 6, META_LEVEL_LAST};
    char sql[128];
    struct world w;

    (void)state;
    world_init(&w, MAP_VOLUME_FILES, 1);
    world_open(&w, false);
    world_sql(&w, "DROP TABLE inline; CREATE TABLE must (holds CHECK (holds))");
    for (uint32_t i = 0; i < COUNT_OF(cluster); i++) {
        assert_int_equal(open_without(&w, 0), 0);
        assert_int_equal(db_upgrade(w.db, cluster[i]), 0);
        assert_int_equal(on_folder(&w, FS_MKDIR, i), 0);
        snprintf(sql, sizeof(sql),
                 "INSERT INTO must SELECT user_version = %u FROM pragma_user_version", stored[i]);
        world_sql(&w, sql);
    }
    world_sql(&w, "SELECT * FROM inline; PRAGMA user_version = 99");
    assert_int_equal(open_without(&w, 0), -EPROTONOSUPPORT);
    world_deinit(&w);
}

/* ---- buckets ---- */

static struct bucket_request about_key(enum bucket_op op, const char *key)
{
    return (struct bucket_request){.op = op, .bucket = {"b", 1}, .key = {key, strlen(key)}};
}

/* One after the other, until it is answered; 0 or a refusal. */
static struct bucket_reply ask_buckets(struct world *w, const struct bucket_request *req)
{
    static uint8_t request[BUCKET_REQUEST_MAX], answer[BUCKET_REPLY_MAX];
    struct db_request r = {.client = 1, .id = ++w->id, .floor = w->id, .changes = true};
    struct bucket_reply reply;

    r.request = (struct slice){request, bucket_request_encode(req, request, sizeof(request))};
    world_execute(w, &r, 1);
    assert_int_equal(r.status, 0);
    memcpy(answer, r.reply, r.reply_len);
    if (r.reply != r.room)
        free(r.reply);
    assert_int_equal(bucket_reply_decode((struct slice){answer, r.reply_len}, &reply), 0);
    return reply;
}

static uint64_t begin_content(struct world *w)
{
    struct bucket_request begin = about_key(BUCKET_BEGIN, "key");
    struct bucket_reply reply = ask_buckets(w, &begin);

    assert_int_equal(reply.status, 0);
    return reply.number;
}

static struct bucket_request put_content(struct world *w, const char *key, uint64_t len)
{
    struct bucket_request put = about_key(BUCKET_PUT, key);

    put.object.size = len;
    put.contents_count = 1;
    put.room[0] = (struct bucket_content){begin_content(w), len};
    return put;
}

/* The next owner would find it so. */
static void assert_buckets_are_whole(struct world *w)
{
    struct bucket_faults faults;
    struct buckets *b;
    struct vfs *vfs;

    db_close(w->db);
    w->db = NULL;
    w->disk.failed = false;
    w->disk.calls_left = UINT64_MAX;
    assert_int_equal(vfs_open(&w->volume, &vfs), 0);
    assert_int_equal(buckets_open(vfs_db(vfs), &b), 0);
    assert_int_equal(buckets_check(b, &faults), 0);
    assert_int_equal(faults.count, 0);
    buckets_close(b);
    vfs_close(vfs);
}

static void each_request_to_buckets_is_done_once_whatever_fails(void **state)
{
    const struct bucket_request make = about_key(BUCKET_MAKE, ""),
                                head = about_key(BUCKET_HEAD, "");
    const uint64_t seeds = number_from("SEEDS", 40);
    uint32_t crashes = 0;

    (void)state;
    for (uint64_t seed = 1; seed <= seeds; seed++) {
        struct world w;
        world_init(&w, MAP_VOLUME_BUCKETS, seed);
        assert_int_equal(ask_buckets(&w, &make).status, 0);
        for (uint64_t i = 1; i <= 20; i++) {
            char key[16];
            snprintf(key, sizeof(key), "key%llu", (unsigned long long)i);
            struct bucket_request put = put_content(&w, key, i);
            put.contents = put.room;
            put.if_absent = true;
            /* A second time, it would be there already, and the content given. */
            assert_int_equal(ask_buckets(&w, &put).status, 0);
            if (i % 2 == 0) {
                struct bucket_request remove = about_key(BUCKET_REMOVE, key);
                assert_int_equal(ask_buckets(&w, &remove).object.size, i);
            }
        }
        assert_int_equal(ask_buckets(&w, &head).object.size, 100); /* 1 + 3 + … + 19 */
        assert_buckets_are_whole(&w);
        crashes += w.crashes;
        world_deinit(&w);
    }
    print_message("%llu seeds, %u crashes\n", (unsigned long long)seeds, crashes);
    assert_true(crashes > seeds);
}

static void bytes_of_a_removed_object_are_freed_after_a_while(void **state)
{
    const struct bucket_request make = about_key(BUCKET_MAKE, ""),
                                remove = about_key(BUCKET_REMOVE, "key");
    struct world w;
    bool has_more;

    (void)state;
    world_init(&w, MAP_VOLUME_BUCKETS, 1);
    assert_int_equal(ask_buckets(&w, &make).status, 0);
    struct bucket_request put = put_content(&w, "key", 70 << 20);
    put.contents = put.room;
    assert_int_equal(ask_buckets(&w, &put).status, 0);
    assert_int_equal(ask_buckets(&w, &remove).status, 0);
    if (w.db != NULL)
        db_close(w.db);
    w.db = NULL;
    world_open(&w, false);
    assert_int_equal(db_clean(w.db, at(0, 0), &has_more), 0); /* its rows */
    assert_false(has_more);
    assert_int_equal(db_clean(w.db, at(BUCKET_GARBAGE_S, 0), &has_more), 0);
    assert_int_equal(w.zeroed, 0);
    for (int i = 0; i < 5; i++)
        assert_int_equal(db_clean(w.db, at(BUCKET_GARBAGE_S + 1, 0), &has_more), 0);
    assert_false(has_more);
    assert_int_equal(w.zeroed, 3);
    world_deinit(&w);
}

static void a_volume_reports_that_a_lost_page_stops_its_lifecycle_passes(void **state)
{
    const struct bucket_request make = about_key(BUCKET_MAKE, "");
    uint32_t reports = 0;
    struct world w;
    bool has_more;

    (void)state;
    world_init(&w, MAP_VOLUME_BUCKETS, 1);
    assert_int_equal(ask_buckets(&w, &make).status, 0);
    world_sql(&w, "PRAGMA wal_checkpoint(TRUNCATE); PRAGMA application_id = 1");
    for (uint64_t page = 1; page < 40; page++) {
        if (open_without(&w, PAGES_BEGIN + page) != 0)
            continue;
        db_set_agreed_time(w.db, 1000, 86400, 0);
        assert_int_equal(db_clean(w.db, at(1, 0), &has_more), 0);
        reports += db_lifecycle_fails(w.db);
        w.disk.lost = 0;
        assert_int_equal(db_clean(w.db, at(2, 0), &has_more), 0);
        assert_false(db_lifecycle_fails(w.db));
    }
    assert_true(reports > 0);
    world_deinit(&w);
}

/* Else a steady load would fill the disks with what it has replaced. */
static void garbage_is_freed_as_fast_as_requests_make_it(void **state)
{
    enum { OBJECTS = 50 };
    const struct bucket_request make = about_key(BUCKET_MAKE, "");
    struct world w;
    bool has_more;

    (void)state;
    world_init(&w, MAP_VOLUME_BUCKETS, 1);
    assert_int_equal(ask_buckets(&w, &make).status, 0);
    for (int i = 0; i <= OBJECTS; i++) {
        struct bucket_request put = put_content(&w, "key", 2 * OBJECT);
        put.contents = put.room;
        assert_int_equal(ask_buckets(&w, &put).status, 0);
    }
    w.disk.calls_left = UINT64_MAX;
    assert_int_equal(db_clean(w.db, at(0, 0), &has_more), 0); /* their rows */
    assert_int_equal(db_clean(w.db, at(BUCKET_GARBAGE_S + 1, 0), &has_more), 0);
    assert_int_equal(w.zeroed, OBJECTS);
    world_deinit(&w);
}

/* A copy of an object of 10,000 small pieces writes 40 MB: several would not fit into the WAL. */
static void requests_that_change_very_much_do_not_go_together(void **state)
{
    enum { LONG = 3 };
    static uint8_t bytes[LONG + 1][BUCKET_REQUEST_MAX];
    static struct db_request r[LONG + 1];
    struct db_request *batch[LONG + 1];
    const struct bucket_request make = about_key(BUCKET_MAKE, ""),
                                head = about_key(BUCKET_HEAD, ""),
                                upload = about_key(BUCKET_UPLOAD, "copy");
    struct bucket_request put = about_key(BUCKET_PUT, "key"), get = about_key(BUCKET_GET, "key"),
                          copy = about_key(BUCKET_PART_COPY, "copy");
    struct world w;

    (void)state;
    world_init(&w, MAP_VOLUME_BUCKETS, 1);
    assert_int_equal(ask_buckets(&w, &make).status, 0);
    put.bytes = (struct slice){"x", put.object.size = 1};
    assert_int_equal(ask_buckets(&w, &put).status, 0);
    copy.upload = ask_buckets(&w, &upload).upload;
    copy.source_bucket = get.bucket;
    copy.source_key = get.key;
    copy.source_id = ask_buckets(&w, &get).object.id;
    copy.source_len = 1 + 9999 * 2000;
    world_sql(&w, "WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n LIMIT 9999)"
                  " INSERT INTO segment SELECT body, 1 + i * 2000, 2000, 0, 0, zeroblob(2000)"
                  " FROM n, object; UPDATE object SET size = 1 + 9999 * 2000;"
                  " UPDATE bucket SET bytes = 1 + 9999 * 2000");
    world_open(&w, false);
    for (uint32_t i = 0; i <= LONG; i++) {
        copy.part = i + 1;
        r[i] = (struct db_request){.client = 1, .id = w.id + i + 1, .floor = w.id, .changes = true};
        r[i].request = (struct slice){
            bytes[i], bucket_request_encode(i < LONG ? &copy : &head, bytes[i], sizeof(bytes[i]))};
        batch[i] = &r[i];
    }
    for (uint32_t i = 0, count = 0; i <= LONG; i += count) {
        count = LONG + 1 - i;
        assert_int_equal(db_execute(w.db, batch + i, &count, at(0, 0)), 0);
        assert_int_equal(count, 1);
    }
    assert_buckets_are_whole(&w);
    world_deinit(&w);
}

/* Who is reading them would get zeros. */
static void a_clock_that_is_ahead_frees_no_bytes(void **state)
{
    const struct bucket_request make = about_key(BUCKET_MAKE, ""),
                                remove = about_key(BUCKET_REMOVE, "key");
    struct world w;
    bool has_more;

    (void)state;
    world_init(&w, MAP_VOLUME_BUCKETS, 1);
    assert_int_equal(ask_buckets(&w, &make).status, 0);
    struct bucket_request put = put_content(&w, "key", 5000);
    put.contents = put.room;
    assert_int_equal(ask_buckets(&w, &put).status, 0);
    assert_int_equal(ask_buckets(&w, &remove).status, 0);
    world_open(&w, false);
    w.disk.calls_left = UINT64_MAX;
    assert_int_equal(db_clean(w.db, at(0, 0), &has_more), 0); /* its rows */
    db_close(w.db);
    assert_int_equal(db_open(&w.volume, w.kind, at(0, 3600), &w.db), 0);
    assert_int_equal(db_clean(w.db, at(BUCKET_GARBAGE_S - 1, 3600), &has_more), 0);
    assert_int_equal(w.zeroed, 0);
    assert_int_equal(db_clean(w.db, at(BUCKET_GARBAGE_S + 1, 3600), &has_more), 0);
    assert_int_equal(w.zeroed, 1);
    world_deinit(&w);
}

/* A schema step would need a commit to open a volume of release 0.3. */
static void buckets_get_no_new_column_below_level_4(void **state)
{
    struct world w;

    (void)state;
    world_init(&w, MAP_VOLUME_BUCKETS, 1);
    world_open(&w, false);
    assert_int_equal(db_upgrade(w.db, SCHEMA_LEVEL_PINS - 1), 0);
    world_sql(&w, "REPLACE INTO total VALUES (1, 0, 0)");
    world_open(&w, false);
    assert_int_equal(db_upgrade(w.db, SCHEMA_LEVEL_PINS), 0);
    world_sql(&w, "SELECT pins_since FROM total");
    world_deinit(&w);
}

static void file_systems_get_no_new_table_below_level_5(void **state)
{
    struct world w;

    (void)state;
    world_init(&w, MAP_VOLUME_FILES, 1);
    world_open(&w, false);
    assert_int_equal(db_upgrade(w.db, SCHEMA_LEVEL_OPENS - 1), 0);
    world_sql(&w, "CREATE TABLE lock_statd (taken); DROP TABLE lock_statd");
    world_open(&w, false);
    assert_int_equal(db_upgrade(w.db, SCHEMA_LEVEL_OPENS), 0);
    world_sql(&w, "SELECT boot FROM lock_statd");
    world_deinit(&w);
}

/* A volume without room is given up and opened again and again. */
static void garbage_gets_old_while_one_owner_opens_the_volume_anew(void **state)
{
    const struct bucket_request make = about_key(BUCKET_MAKE, ""),
                                remove = about_key(BUCKET_REMOVE, "key");
    struct world w;
    bool has_more;

    (void)state;
    world_init(&w, MAP_VOLUME_BUCKETS, 1);
    assert_int_equal(ask_buckets(&w, &make).status, 0);
    for (int i = 0; i < 5; i++) {
        struct bucket_request put = put_content(&w, "key", 5000);
        put.contents = put.room;
        assert_int_equal(ask_buckets(&w, &put).status, 0);
        assert_int_equal(ask_buckets(&w, &remove).status, 0);
    }
    world_open(&w, false);
    w.disk.calls_left = UINT64_MAX;
    for (int i = 0; i < 5; i++)
        assert_int_equal(db_clean(w.db, at(0, 0), &has_more), 0); /* their rows */
    struct db_tenure *tenure = db_suspend(w.db);
    assert_int_equal(db_open(&w.volume, w.kind, at(BUCKET_GARBAGE_S, 0), &w.db), 0);
    db_resume(w.db, tenure);
    assert_int_equal(db_make_room(w.db, at(BUCKET_GARBAGE_S + 1, 0)), 0);
    assert_int_equal(w.zeroed, 5); /* all at once */
    world_deinit(&w);
}

/* By NTP, or because somebody sets it: nothing has become older by that. */
static void a_clock_that_is_set_forward_makes_nothing_old(void **state)
{
    const struct bucket_request make = about_key(BUCKET_MAKE, ""),
                                remove = about_key(BUCKET_REMOVE, "key");
    struct world w;
    bool has_more;

    (void)state;
    world_init(&w, MAP_VOLUME_BUCKETS, 1);
    assert_int_equal(ask_buckets(&w, &make).status, 0);
    struct bucket_request put = put_content(&w, "key", 5000);
    put.contents = put.room;
    assert_int_equal(ask_buckets(&w, &put).status, 0);
    assert_int_equal(ask_buckets(&w, &remove).status, 0); /* somebody may still read it */
    struct bucket_request late = put_content(&w, "late", 5000);
    late.contents = late.room;
    world_open(&w, false);
    w.disk.calls_left = UINT64_MAX;
    for (int64_t s = 0; s < BUCKET_GARBAGE_S; s += 60)
        assert_int_equal(db_clean(w.db, at(s, s * 86400), &has_more), 0);
    assert_int_equal(w.zeroed, 0);
    assert_int_equal(ask_buckets(&w, &late).status, 0); /* it was still being uploaded */
    world_deinit(&w);
}

static void a_clock_that_is_set_forward_forgets_no_replies(void **state)
{
    static uint8_t bytes[FS_REQUEST_MAX];
    struct world w;
    bool has_more;

    (void)state;
    world_init(&w, MAP_VOLUME_FILES, 1);
    world_open(&w, false);
    for (int i = 0; i < 2; i++) {
        struct db_request r = {.client = 7, .id = 3, .changes = true};
        r.request = request_make(bytes, FS_MKDIR, FS_ROOT, "folder");
        assert_int_equal(execute_one(&w, &r), 0);
        assert_int_equal(reply_take(&r).status, 0);
        assert_int_equal(db_clean(w.db, at(1, 900), &has_more), 0);
    }
    world_deinit(&w);
}

/* Else nothing would be freed until the others' clocks are where it was. */
static void what_an_owner_with_a_clock_ahead_removed_is_freed(void **state)
{
    static uint8_t bytes[FS_REQUEST_MAX];
    struct world w;
    bool has_more;

    (void)state;
    world_init(&w, MAP_VOLUME_FILES, 1);
    assert_int_equal(db_open(&w.volume, w.kind, at(0, 400 * 86400), &w.db), 0);
    struct db_request r = {.client = 1, .id = 1, .floor = 1, .changes = true};
    r.request = request_make(bytes, FS_CREATE, FS_ROOT, "file");
    assert_int_equal(execute_one(&w, &r), 0);
    r = change_size(bytes, 2, reply_take(&r).attr.file, 9000);
    assert_int_equal(execute_one(&w, &r), 0);
    reply_take(&r);
    r = (struct db_request){.client = 1, .id = 3, .floor = 1, .changes = true};
    r.request = request_make(bytes, FS_REMOVE, FS_ROOT, "file");
    assert_int_equal(execute_one(&w, &r), 0);
    assert_int_equal(reply_take(&r).status, 0);
    db_close(w.db);
    assert_int_equal(db_open(&w.volume, w.kind, at(0, 0), &w.db), 0);
    assert_int_equal(db_clean(w.db, at(FS_GARBAGE_S - 1, 0), &has_more), 0);
    assert_int_equal(w.zeroed, 0);
    assert_int_equal(db_clean(w.db, at(FS_GARBAGE_S + 1, 0), &has_more), 0);
    assert_int_equal(w.zeroed, 1);
    world_deinit(&w);
}

static void a_write_that_the_next_owner_has_zeroed_is_done_again(void **state)
{
    struct world w;

    (void)state;
    world_init(&w, MAP_VOLUME_FILES, 1);
    world_open(&w, false);
    struct fs_request write = {
        .op = FS_WRITE_CHECK, .file = create_file(&w, "file", 0), .offset = 10, .len = 10};
    write.cuts = ask_files(&w, write).cuts;
    write.op = FS_WRITTEN;
    assert_int_equal(w.zeroed, 0); /* a new file is clean */
    db_see_new_epoch(w.db);
    assert_int_equal(ask_files(&w, write).status, -EAGAIN); /* its hole is not */
    assert_int_equal(create_file(&w, "file", 100), write.file);
    assert_int_equal(w.zeroed, 1);
    db_close(w.db);
    w.db = NULL;
    world_open(&w, false);
    assert_int_equal(ask_files(&w, write).status, -EAGAIN);
    world_deinit(&w);
}

static void an_old_file_grows_only_over_zeros(void **state)
{
    struct world w;

    (void)state;
    world_init(&w, MAP_VOLUME_FILES, 1);
    world_open(&w, false);
    struct fs_request write = {
        .op = FS_WRITE_CHECK, .file = create_file(&w, "file", 4096), .len = 4096};
    db_see_new_epoch(w.db);
    w.zero_result = -EAGAIN;
    assert_int_equal(ask_files(&w, write).status, 0); /* it does not grow */
    write.offset = 4096;
    assert_int_equal(ask_files(&w, write).status, -EBUSY);
    w.zero_result = -ENOSPC;
    assert_int_equal(ask_files(&w, write).status, -ENOSPC);
    w.zero_result = -ENODATA;
    assert_int_equal(ask_files(&w, write).status, -EIO);
    w.zero_result = 0;
    for (; write.offset < 4 << 20; write.offset += write.len) {
        assert_int_equal(ask_files(&w, write).status, 0);
        assert_true(w.zeroed_end >= write.offset + write.len);
    }
    assert_in_range(w.zeroed, 1, 10);
    write.offset = 200 << 20;
    assert_int_equal(ask_files(&w, write).status, -EBUSY); /* others are served in between */
    assert_int_equal(ask_files(&w, write).status, 0);
    assert_true(w.zeroed_end >= write.offset + write.len);
    world_deinit(&w);
}

static void removed_files_without_open_writes_are_freed_at_once(void **state)
{
    const struct fs_request statfs = {.op = FS_STATFS, .file = FS_ROOT, .plus = true};
    const struct fs_request remove = {.op = FS_REMOVE, .file = FS_ROOT, .name = {"file", 4}};
    struct world w;
    bool has_more;

    (void)state;
    world_init(&w, MAP_VOLUME_FILES, 1);
    world_open(&w, false);
    const uint64_t written = create_file(&w, "file", 1 << 20);
    assert_int_equal(ask_files(&w, remove).status, 0);
    create_file(&w, "file", 70 << 20);
    assert_int_equal(ask_files(&w, remove).status, 0);
    assert_int_equal(ask_files(&w, statfs).bytes_freeing, 71 << 20);
    db_set_written(w.db, &written, 1);
    for (int i = 0; i < 2; i++) /* the second sees the first piece end */
        assert_int_equal(db_clean(w.db, at(0, 0), &has_more), 0);
    assert_int_equal(ask_files(&w, statfs).bytes_freeing, 39 << 20);
    world_clean(&w, at(0, 0));
    assert_int_equal(ask_files(&w, statfs).bytes_freeing, 1 << 20);
    db_set_written(w.db, &written, 0);
    world_clean(&w, at(0, 0));
    assert_int_equal(ask_files(&w, statfs).bytes_freeing, 0);

    /* The disks have not reported the space yet: clients are told to wait for it. */
    db_set_room(w.db, &(struct room_of_pool){0}, true);
    const struct fs_reply full =
        ask_files(&w, (struct fs_request){.op = FS_MKDIR, .file = FS_ROOT, .name = {"new", 3}});
    assert_true(full.status == -ENOSPC && full.bytes_free > 0);
    world_deinit(&w);
}

static void small_files_are_freed_together_and_not_forgotten_before(void **state)
{
    enum { FILES = 100 };
    const uint64_t none = 0;
    struct world w;
    bool has_more;

    (void)state;
    world_init(&w, MAP_VOLUME_FILES, 1);
    world_open(&w, false);
    for (int i = 0; i < FILES; i++) {
        create_file(&w, "f", 10000);
        ask_files(&w, (struct fs_request){.op = FS_REMOVE, .file = FS_ROOT, .name = {"f", 1}});
    }
    db_set_written(w.db, &none, 0);
    w.zero_result = -EAGAIN;
    world_clean(&w, at(0, 0));
    w.zero_result = 0;
    w.batches = 0;
    assert_int_equal(db_clean(w.db, at(1, 0), &has_more), 0);
    assert_int_equal(w.zeroed, FILES);
    assert_int_equal(w.batches, 1);
    world_deinit(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(small_files_are_freed_together_and_not_forgotten_before),
        cmocka_unit_test(each_request_is_done_once_whatever_fails),
        cmocka_unit_test(what_its_client_has_done_with_is_refused),
        cmocka_unit_test(the_reply_at_the_floor_is_kept),
        cmocka_unit_test(what_may_be_repeated_is_done_until_its_client_has_done_with_it),
        cmocka_unit_test(replies_without_order_are_kept_for_a_while),
        cmocka_unit_test(replies_are_kept_as_far_as_there_is_room),
        cmocka_unit_test(a_clock_that_is_ahead_forgets_no_replies),
        cmocka_unit_test(nothing_is_answered_once_the_disk_refuses),
        cmocka_unit_test(one_request_that_cannot_be_done_is_refused_alone),
        cmocka_unit_test(a_long_cut_holds_up_only_its_tail),
        cmocka_unit_test(a_write_that_the_next_owner_has_zeroed_is_done_again),
        cmocka_unit_test(an_old_file_grows_only_over_zeros),
        cmocka_unit_test(removed_files_without_open_writes_are_freed_at_once),
        cmocka_unit_test(bytes_of_a_removed_file_are_freed_after_a_while),
        cmocka_unit_test(without_room_for_zeros_only_the_files_that_were_cut_wait),
        cmocka_unit_test(a_file_that_is_cut_in_a_lost_block_does_not_stop_its_volume),
        cmocka_unit_test(a_file_that_is_cut_where_nobody_serves_does_not_stop_its_volume),
        cmocka_unit_test(a_database_follows_the_level_of_its_cluster),
        cmocka_unit_test(a_lost_page_fails_only_who_needs_it),
        cmocka_unit_test(a_lack_of_dbstat_or_memory_is_no_damage),
        cmocka_unit_test(no_lost_page_ends_the_volume_or_all_freeing),
        cmocka_unit_test(a_lost_block_of_the_log_counts_only_before_its_end),
        cmocka_unit_test(each_request_to_buckets_is_done_once_whatever_fails),
        cmocka_unit_test(bytes_of_a_removed_object_are_freed_after_a_while),
        cmocka_unit_test(a_volume_reports_that_a_lost_page_stops_its_lifecycle_passes),
        cmocka_unit_test(garbage_is_freed_as_fast_as_requests_make_it),
        cmocka_unit_test(requests_that_change_very_much_do_not_go_together),
        cmocka_unit_test(a_clock_that_is_ahead_frees_no_bytes),
        cmocka_unit_test(a_clock_that_is_set_forward_makes_nothing_old),
        cmocka_unit_test(garbage_gets_old_while_one_owner_opens_the_volume_anew),
        cmocka_unit_test(buckets_get_no_new_column_below_level_4),
        cmocka_unit_test(file_systems_get_no_new_table_below_level_5),
        cmocka_unit_test(a_clock_that_is_set_forward_forgets_no_replies),
        cmocka_unit_test(what_an_owner_with_a_clock_ahead_removed_is_freed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
