/*
 * A volume's database over a disk that fails or loses its power at a random moment: of the writes
 * of the call that was under way, each 4 KiB block is then as before, new, or a mix of sectors.
 *
 * SEEDS=n: so many; SEED=n: this one.
 */

#include "tests/unit/volume/volume_lossy.h"

#include <stdio.h>

#include <sqlite3.h>

enum { KEYS = 48, LIVES = 3, TRANSACTIONS = 20 };

static uint64_t seed;

/* ---- What is in the database ---- */

struct content {
    int64_t values[KEYS]; /* 0: no such row */
};

static int content_on_row(void *arg, int columns, char **values, char **names)
{
    struct content *c = arg;

    (void)columns;
    (void)names;
    c->values[atoll(values[0])] = atoll(values[1]);
    return 0;
}

static void content_read(struct sqlite3 *db, struct content *out)
{
    memset(out, 0, sizeof(*out));
    assert_int_equal(sqlite3_exec(db, "SELECT k, v FROM t WHERE length(pad) = v % 9000",
                                  content_on_row, out, NULL),
                     SQLITE_OK);
}

static int integrity_on_row(void *arg, int columns, char **values, char **names)
{
    (void)columns;
    (void)names;
    *(bool *)arg = strcmp(values[0], "ok") == 0;
    return 0;
}

static void integrity_check(struct sqlite3 *db)
{
    bool ok = false;

    assert_int_equal(sqlite3_exec(db, "PRAGMA integrity_check", integrity_on_row, &ok, NULL),
                     SQLITE_OK);
    assert_true(ok);
}

struct run {
    struct prng p;
    struct lossy disk;
    struct content durable; /* by the last COMMIT that succeeded */
    struct content open;    /* by the one after it */
    uint64_t commits, rollbacks, crashes, found_open;
};

static bool run_sql(struct sqlite3 *db, const char *sql)
{
    return sqlite3_exec(db, sql, NULL, NULL, NULL) == SQLITE_OK;
}

/* Some rows change; sometimes a part of it is taken back. */
static bool run_change(struct run *r, struct sqlite3 *db)
{
    char sql[256];
    uint64_t count = 1 + prng_below(&r->p, prng_chance(&r->p, 1, 10) ? 200 : 5);

    for (uint64_t i = 0; i < count; i++) {
        uint64_t key = prng_below(&r->p, KEYS);
        int64_t value = prng_chance(&r->p, 1, 4) ? 0 : (int64_t)(1 + prng_below(&r->p, 1 << 30));
        bool back = prng_chance(&r->p, 1, 8);
        if (value == 0)
            snprintf(sql, sizeof(sql), "SAVEPOINT s; DELETE FROM t WHERE k = %d; %s RELEASE s",
                     (int)key, back ? "ROLLBACK TO s;" : "");
        else
            snprintf(sql, sizeof(sql),
                     "SAVEPOINT s; REPLACE INTO t VALUES (%d, %lld, zeroblob(%lld)); %s RELEASE s",
                     (int)key, (long long)value, (long long)value % 9000,
                     back ? "ROLLBACK TO s;" : "");
        if (!run_sql(db, sql))
            return false;
        if (!back)
            r->open.values[key] = value;
    }
    return true;
}

static bool run_transaction(struct run *r, struct vfs *v)
{
    struct sqlite3 *db = vfs_db(v);

    r->open = r->durable;
    if (prng_chance(&r->p, 1, 30) && !run_sql(db, "VACUUM")) /* the file becomes shorter */
        return false;
    if (!run_sql(db, "BEGIN") || !run_change(r, db)) {
        r->open = r->durable; /* it was never to be committed */
        return false;
    }
    if (prng_chance(&r->p, 1, 8)) {
        bool ok = run_sql(db, "ROLLBACK");
        r->open = r->durable;
        vfs_forget(v);
        r->rollbacks++;
        return ok;
    }
    if (!run_sql(db, "COMMIT"))
        return false;
    r->durable = r->open;
    r->commits++;
    return true;
}

/* What was promised is there, and nothing is there in part. */
static void run_look(struct run *r, struct sqlite3 *db)
{
    struct content found;

    integrity_check(db);
    content_read(db, &found);
    if (memcmp(&found, &r->durable, sizeof(found)) != 0) {
        assert_memory_equal(&found, &r->open, sizeof(found));
        r->found_open++;
    }
    r->durable = r->open = found;
}

static void run_life(struct run *r, uint64_t calls)
{
    const struct volume_disk disk = {.read = lossy_read, .write = lossy_write, .arg = &r->disk};
    struct vfs *v;
    char sql[128];

    r->disk.calls_left = calls;
    r->disk.failed = false;
    int result = vfs_open(&disk, &v);
    if (result < 0) {
        assert_true(r->disk.failed);
        assert_int_equal(result, r->disk.error);
        return;
    }
    struct sqlite3 *db = vfs_db(v);
    if (seed % 2 == 0 && prng_chance(&r->p, 1, 2))
        vfs_pack_wal(v);
    /* With a small cache, much is written before the COMMIT; with a limit, the WAL gets shorter. */
    snprintf(sql, sizeof(sql),
             "PRAGMA wal_autocheckpoint=%d; PRAGMA cache_size=%d; PRAGMA journal_size_limit=%d",
             1 << prng_below(&r->p, 8), prng_chance(&r->p, 1, 2) ? 10 : 1000,
             prng_chance(&r->p, 1, 2) ? 50000 : -1);
    assert_true(run_sql(db, sql));
    bool ok = run_sql(db, "CREATE TABLE IF NOT EXISTS t (k INTEGER PRIMARY KEY, v, pad)");
    if (ok && !r->disk.failed && calls == UINT64_MAX)
        run_look(r, db);
    for (int i = 0; ok && i < TRANSACTIONS; i++)
        ok = run_transaction(r, v);
    if (!ok) { /* it ended with the disk's error, and for good */
        assert_true(r->disk.failed);
        r->crashes++;
    }
    assert_int_equal(vfs_error(v), r->disk.failed ? r->disk.error : 0);
    if (r->disk.failed)
        assert_false(run_sql(db, "BEGIN; REPLACE INTO t VALUES (0, 1, ''); COMMIT"));
    vfs_close(v);
}

static void run_seed(struct run *sum)
{
    struct run *r = mem_zalloc(sizeof(*r));

    prng_init(&r->p, seed);
    r->disk.p = &r->p;
    hash_init(&r->disk.blocks, 0);
    for (int i = 0; i < LIVES; i++) {
        run_life(r, prng_below(&r->p, prng_chance(&r->p, 1, 3) ? 12 : 120));
        run_life(r, UINT64_MAX);
    }
    sum->commits += r->commits;
    sum->rollbacks += r->rollbacks;
    sum->crashes += r->crashes;
    sum->found_open += r->found_open;
    sum->disk.blocks_torn += r->disk.blocks_torn;
    lossy_free(&r->disk);
    free(r);
}

static void no_synced_transaction_is_lost_and_none_is_there_in_part(void **state)
{
    (void)state;
    static struct run sum;
    uint64_t first = number_from("SEED", 1);
    uint64_t count = getenv("SEED") != NULL ? 1 : number_from("SEEDS", 100);

    for (seed = first; seed < first + count; seed++)
        run_seed(&sum);
    print_message("%llu commits, %llu rollbacks, %llu crashes, %llu found done that had not been "
                  "told, %llu torn "
                  "blocks\n",
                  (unsigned long long)sum.commits, (unsigned long long)sum.rollbacks,
                  (unsigned long long)sum.crashes, (unsigned long long)sum.found_open,
                  (unsigned long long)sum.disk.blocks_torn);
    assert_true(sum.crashes > count);
}

static int64_t number_of(struct sqlite3 *db, const char *sql)
{
    sqlite3_stmt *st;

    assert_int_equal(sqlite3_prepare_v2(db, sql, -1, &st, NULL), SQLITE_OK);
    assert_int_equal(sqlite3_step(st), SQLITE_ROW);
    const int64_t number = sqlite3_column_int64(st, 0);
    sqlite3_finalize(st);
    return number;
}

/* The old WAL begins with a commit that lies in the sector of its header. */
static void a_torn_restart_of_the_wal_undoes_nothing(void **state)
{
    (void)state;
    for (uint64_t i = 1; i <= 100; i++) {
        struct prng p;
        struct lossy disk = {.calls_left = UINT64_MAX, .p = &p};
        const struct volume_disk volume = {.read = lossy_read, .write = lossy_write, .arg = &disk};
        struct vfs *v;
        prng_init(&p, i);
        hash_init(&disk.blocks, 0);
        assert_int_equal(vfs_open(&volume, &v), 0);
        vfs_pack_wal(v);
        assert_true(run_sql(vfs_db(v), "CREATE TABLE t (v); INSERT INTO t VALUES (0)"));
        vfs_checkpoint(v);
        for (int k = 0; k < 20; k++)
            assert_true(run_sql(vfs_db(v), "UPDATE t SET v = v + 1"));
        vfs_checkpoint(v);
        disk.calls_left = 0;
        assert_false(run_sql(vfs_db(v), "UPDATE t SET v = 0"));
        vfs_close(v);
        disk.failed = false;
        disk.calls_left = UINT64_MAX;
        assert_int_equal(vfs_open(&volume, &v), 0);
        assert_int_equal(number_of(vfs_db(v), "SELECT v FROM t"), 20);
        vfs_close(v);
        lossy_free(&disk);
    }
}

static bool disk_has(const struct lossy *d, const char *text)
{
    for (uint64_t i = 0; i <= d->blocks.mask; i++) {
        for (struct hash_link *l = d->blocks.buckets[i]; l != NULL; l = l->next) {
            const struct lossy_block *b = container_of(l, struct lossy_block, by_number);
            if (memmem(b->data, VFS_BLOCK, text, strlen(text)) != NULL)
                return true;
        }
    }
    return false;
}

/* The power fails in the erasure's call `calls`, if it has that many. Returns whether it had fewer. */
static bool erase_old_pages(uint64_t calls)
{
    struct prng p;
    struct lossy disk = {.calls_left = UINT64_MAX, .p = &p};
    const struct volume_disk volume = {.read = lossy_read, .write = lossy_write, .arg = &disk};
    struct vfs *v;

    prng_init(&p, seed);
    hash_init(&disk.blocks, 0);
    assert_int_equal(vfs_open(&volume, &v), 0);
    vfs_pack_wal(v);
    assert_true(run_sql(vfs_db(v), "CREATE TABLE t (v); INSERT INTO t VALUES ('former 1')"));
    vfs_checkpoint(v);
    for (int i = 0; i < 99; i++)
        assert_true(run_sql(vfs_db(v), "INSERT INTO t VALUES ('former 2')"));
    assert_true(run_sql(vfs_db(v), "UPDATE t SET v = 'latter 3'"));
    assert_true(disk_has(&disk, "former 1") && disk_has(&disk, "former 2"));
    disk.calls_left = calls;
    const int result = vfs_erase_old_pages(v);
    const bool has_ended = !disk.failed;
    assert_true(has_ended == (result == SQLITE_OK));
    disk.failed = false;
    disk.calls_left = UINT64_MAX;
    for (int i = 0; has_ended && i < 99; i++) { /* the WAL grows over its old blocks */
        assert_false(disk_has(&disk, "former"));
        assert_true(run_sql(vfs_db(v), "INSERT INTO t VALUES ('latter 3')"));
    }
    vfs_close(v);
    assert_int_equal(vfs_open(&volume, &v), 0);
    assert_int_equal(number_of(vfs_db(v), "SELECT count(*) FROM t WHERE v = 'latter 3'"),
                     has_ended ? 199 : 100);
    assert_int_equal(vfs_erase_old_pages(v), SQLITE_OK);
    assert_false(disk_has(&disk, "former"));
    vfs_close(v);
    lossy_free(&disk);
    return has_ended;
}

static void old_pages_are_erased_and_a_crash_meanwhile_loses_nothing(void **state)
{
    (void)state;
    for (seed = 1; seed <= 10; seed++) {
        uint64_t calls = 0;
        while (!erase_old_pages(calls))
            calls++;
        assert_true(calls >= 4);
    }
}

/* It is refused, the next one is not, and nothing of it is written then. */
static void a_transaction_has_a_limit_of_bytes(void **state)
{
    const char *fill =
        "BEGIN; WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 300)"
        " INSERT INTO t SELECT zeroblob(1000000) FROM n";
    struct prng p;
    struct lossy disk = {.calls_left = UINT64_MAX, .p = &p};
    const struct volume_disk volume = {.read = lossy_read, .write = lossy_write, .arg = &disk};
    struct vfs *v;

    (void)state;
    prng_init(&p, 1);
    hash_init(&disk.blocks, 0);
    assert_int_equal(vfs_open(&volume, &v), 0);
    assert_true(run_sql(vfs_db(v), "CREATE TABLE t (bytes)"));
    assert_int_equal(sqlite3_exec(vfs_db(v), fill, NULL, NULL, NULL), SQLITE_FULL);
    assert_int_equal(vfs_error(v), 0);
    vfs_forget(v);
    uint64_t writes = vfs_writes(v);
    assert_true(run_sql(vfs_db(v), "INSERT INTO t VALUES (1)"));
    assert_int_equal(vfs_writes(v), writes + 1);
    assert_true(run_sql(vfs_db(v), "UPDATE t SET bytes = 1")); /* the same bytes */
    assert_int_equal(vfs_writes(v), writes + 1);
    assert_in_range(disk.blocks.count, 1, 100);
    vfs_close(v);
    lossy_free(&disk);
}

enum { ROWS = 2000 }; /* of more than a page each */

static struct vfs *open_filled(struct lossy *disk, struct prng *p)
{
    const struct volume_disk volume = {.read = lossy_read, .write = lossy_write, .arg = disk};
    struct vfs *v;

    prng_init(p, 1);
    *disk = (struct lossy){.calls_left = UINT64_MAX, .p = p};
    hash_init(&disk->blocks, 0);
    assert_int_equal(vfs_open(&volume, &v), 0);
    assert_true(run_sql(vfs_db(v),
                        "CREATE TABLE t (k INTEGER PRIMARY KEY, v, pad);"
                        "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 2000)"
                        " INSERT INTO t SELECT i, 1000, randomblob(4096) FROM n;"
                        "PRAGMA wal_checkpoint(TRUNCATE); PRAGMA shrink_memory"));
    disk->reads = disk->blocks_read = disk->blocks_written = disk->blocks_freed = 0;
    return v;
}

static void a_packed_commit_of_seven_pages_takes_about_one_block(void **state)
{
    struct lossy disk;
    struct prng p;
    struct vfs *v = open_filled(&disk, &p);

    (void)state;
    vfs_pack_wal(v);
    for (int i = 0; i < 100; i++)
        assert_true(run_sql(vfs_db(v),
                            "UPDATE t SET v = v + 1 WHERE k IN (1, 50, 100, 150, 200, 250, 300)"));
    assert_in_range(disk.blocks_written, 100, 130);
    vfs_close(v);
    lossy_free(&disk);
}

static void a_page_that_was_emptied_takes_little_of_the_packed_wal(void **state)
{
    struct lossy disk;
    struct prng p;
    struct vfs *v = open_filled(&disk, &p);

    (void)state;
    vfs_pack_wal(v);
    assert_true(run_sql(vfs_db(v), "UPDATE t SET pad = printf('%.3900c', 'x') WHERE k < 100"));
    assert_in_range(disk.blocks_written, 90, 120);
    disk.blocks_written = 0;
    assert_true(run_sql(vfs_db(v), "DELETE FROM t WHERE k < 100"));
    assert_in_range(disk.blocks_written, 1, 10);
    vfs_close(v);
    lossy_free(&disk);
}

static void scans_are_read_ahead_and_look_ups_are_not(void **state)
{
    const char *scan = "SELECT max(substr(pad, 4000)) FROM t";
    struct lossy disk;
    struct prng p;
    struct vfs *v = open_filled(&disk, &p);
    char sql[64];

    (void)state;
    for (int i = 0; i < 200; i++) {
        snprintf(sql, sizeof(sql), "SELECT pad FROM t WHERE k = %d", (int)prng_below(&p, ROWS));
        assert_true(run_sql(vfs_db(v), sql));
    }
    assert_in_range(disk.blocks_read, 200, 400);
    vfs_set_attempt(v, &(struct vfs_attempt){0});
    assert_false(run_sql(vfs_db(v), scan));
    assert_true(run_sql(vfs_db(v), sql)); /* a miss empties no cache */
    vfs_set_attempt(v, NULL);
    vfs_set_cache(v, 16 << 20);
    disk.reads = 0;
    assert_true(run_sql(vfs_db(v), scan));
    assert_in_range(disk.reads, 1, ROWS / 10);
    disk.reads = 0;
    assert_true(run_sql(vfs_db(v), scan));
    assert_int_equal(disk.reads, 0);
    vfs_close(v);
    lossy_free(&disk);
}

static void free_pages_go_back_to_the_pool(void **state)
{
    struct lossy disk;
    struct prng p;
    struct vfs *v = open_filled(&disk, &p);

    (void)state;
    assert_true(run_sql(vfs_db(v), "DELETE FROM t WHERE k > 1"));
    assert_in_range(disk.blocks_freed, ROWS, 2 * ROWS);
    vfs_close(v);
    lossy_free(&disk);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_packed_commit_of_seven_pages_takes_about_one_block),
        cmocka_unit_test(a_page_that_was_emptied_takes_little_of_the_packed_wal),
        cmocka_unit_test(scans_are_read_ahead_and_look_ups_are_not),
        cmocka_unit_test(free_pages_go_back_to_the_pool),
        cmocka_unit_test(a_torn_restart_of_the_wal_undoes_nothing),
        cmocka_unit_test(old_pages_are_erased_and_a_crash_meanwhile_loses_nothing),
        cmocka_unit_test(a_transaction_has_a_limit_of_bytes),
        cmocka_unit_test(no_synced_transaction_is_lost_and_none_is_there_in_part),
    };
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    if (failed != 0)
        fprintf(stderr, "seed %llu\n", (unsigned long long)seed);
    return failed;
}
