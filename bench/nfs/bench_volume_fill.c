/*
 * Fills the root of a new volume with the files file-0000000, file-0000001 ... for bench/nfs/nfs.sh. Each has BYTES, up to 4,096.
 * A volume of buckets must have one small object of bench_gw_s3_load, and gets COUNT more like it, for bench/s3/s3.sh.
 * Scattered keys are inserted in random order, which is slow beyond a few 100,000. Prints the database's size.
 *
 *   bench_volume_fill NODE_DIR VOLUME COUNT [BYTES]
 *
 * It inserts their rows straight into the volume's database, behind the back of its idle owner, and then
 * ends the epoch, so that the owner opens it again. That would destroy a volume that is in use.
 */

#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "host/cluster.h"
#include "volume/disk.h"

enum { STEP = 25000, POLL_MS = 20 };

/* Both use `step`, which has a count and the bytes of a file. */
static const char insert[] =
    "WITH RECURSIVE n(i) AS (SELECT file_last + 1 FROM total UNION ALL SELECT i + 1 FROM n"
    " LIMIT (SELECT count FROM step))"
    " INSERT INTO node (file, type, mode, links, uid, gid, size, atime, mtime, ctime, parent, cuts,"
    " trim_from, trim_end, major, minor, text)"
    " SELECT i, 1, 420, 1, 0, 0, len, 1 << 60, 1 << 60, 1 << 60, 0, 1, 0, 0, 0, 0, x''"
    " FROM n, step;"
    "INSERT INTO entry SELECT 1, CAST(printf('file-%07d', file - 2) AS BLOB), file, file + 1"
    " FROM node WHERE file > (SELECT file_last FROM total);"
    "INSERT INTO inline SELECT file, randomblob(size) FROM node"
    " WHERE file > (SELECT file_last FROM total) AND size > 0;"
    "UPDATE total SET files = files + count, file_last = file_last + count,"
    " cookie_last = file_last + count + 1, bytes = bytes + count * 4096 * (len > 0) FROM step;";

/* Copy I has an id and an inline row that are I above the first one's, and the key and stamp that the load gives it. */
static const char copy_object[] =
    "CREATE TEMP TABLE IF NOT EXISTS o AS"
    " SELECT *, CAST(substr(key, 1, length(key) - 16) AS TEXT) AS prefix FROM object, inline;"
    "CREATE TEMP TABLE n AS WITH RECURSIVE r(i) AS (SELECT sum(objects) FROM bucket"
    " UNION ALL SELECT i + 1 FROM r LIMIT (SELECT count FROM step)) SELECT i FROM r;"
    "INSERT INTO inline SELECT number + i, stamped(data, mix(i)) FROM o, n;"
    "INSERT INTO body SELECT id + i, 1 FROM o, n;"
    "INSERT INTO segment SELECT id + i, 0, size, 0, number + i, NULL FROM o, n;"
    "INSERT INTO object SELECT bucket,"
    " CAST(printf('%s%016x', prefix, iif(prefix = 'serial/', i, mix(i))) AS BLOB), id + i, size,"
    " modified, md5, parts, id + i, user, headers, ticket, access, attrs, versioned FROM o, n;"
    "UPDATE total SET number_last = max(number_last, (SELECT max(number) FROM body));"
    "UPDATE bucket SET objects = objects + count, bytes = bytes + count * size FROM o, step"
    " WHERE bucket.number = o.bucket;"
    "DROP TABLE n;";

static const struct filler {
    const char *is_used, *insert;
} files = {"SELECT 1 FROM total WHERE file_last > 1", insert},
  objects = {"SELECT 1 WHERE (SELECT count(*) FROM inline) <> 1", copy_object};

static struct {
    const struct filler *filler;
    const char *volume;
    long count, file_bytes;
    struct loop *loop;
    struct cluster_way way;
    struct loop_timer poll;
    struct worker_job job;
    struct cluster_disk disk;
    struct client_fence fence;
} b;

static int refuse_row(void *arg, int count, char **values, char **names)
{
    (void)arg;
    (void)count;
    (void)values;
    (void)names;
    fprintf(stderr, "the volume is not new\n");
    return 1;
}

/* As in bench_gw_s3_load. */
static void sql_mix(sqlite3_context *context, int count, sqlite3_value **values)
{
    uint64_t x = (uint64_t)sqlite3_value_int64(values[0]);

    (void)count;
    for (int i = 0; i < 3; i++)
        x = ((x ^ x >> 31) + 1) * 0x9e3779b97f4a7c15;
    sqlite3_result_int64(context, (int64_t)x);
}

static void sql_stamped(sqlite3_context *context, int count, sqlite3_value **values)
{
    uint8_t bytes[VFS_BLOCK];
    const int len = sqlite3_value_bytes(values[0]);

    check(count == 2 && len <= VFS_BLOCK);
    memcpy(bytes, sqlite3_value_blob(values[0]), (size_t)len);
    put_u64(bytes, (uint64_t)sqlite3_value_int64(values[1]));
    sqlite3_result_blob(context, bytes, len, SQLITE_TRANSIENT);
}

static void run(sqlite3 *db, const char *sql)
{
    if (sqlite3_exec(db, sql, refuse_row, NULL, NULL) == SQLITE_OK)
        return;
    fprintf(stderr, "%s\n", sqlite3_errmsg(db));
    exit(1);
}

static void job_fill(struct worker_job *job)
{
    struct vfs *vfs;
    char sql[128];

    (void)job;
    check(vfs_open(&b.disk.disk, &vfs) == 0);
    sqlite3 *db = vfs_db(vfs);
    sqlite3_create_function(db, "mix", 1, SQLITE_UTF8, NULL, sql_mix, NULL, NULL);
    sqlite3_create_function(db, "stamped", 2, SQLITE_UTF8, NULL, sql_stamped, NULL, NULL);
    run(db, b.filler->is_used);
    vfs_set_cache(vfs, 256 << 20);
    for (long left = b.count; left > 0; left -= STEP) {
        snprintf(sql, sizeof(sql),
                 "BEGIN; CREATE TEMP TABLE step AS SELECT %ld AS count, %ld AS len",
                 left < STEP ? left : STEP, b.file_bytes);
        run(db, sql);
        run(db, b.filler->insert);
        run(db, "DROP TABLE step; COMMIT");
    }
    /* So that the last files are not in the WAL, which the owner keeps in memory. */
    vfs_checkpoint(vfs);
    run(db, "PRAGMA application_id = 0");
    printf("%llu\n", (unsigned long long)(vfs_pages(vfs).end - vfs_pages(vfs).from));
    vfs_close(vfs);
}

static void on_fenced(struct client_fence *fence)
{
    exit(fence->result != 0);
}

static void on_filled(struct worker_job *job)
{
    (void)job;
    b.fence = (struct client_fence){.image = client_handle_id(b.disk.image),
                                    .epoch = client_handle_epoch(b.disk.image),
                                    .deadline_ns = loop_now(b.loop) + 30 * NS_PER_S,
                                    .done = on_fenced};
    client_fence_start(b.disk.client, &b.fence);
}

static void on_poll(struct loop_timer *timer)
{
    struct client *client = b.way.net.client;
    const struct map *map = client_map_since_start(client);
    struct client_handle *image;
    struct worker *worker;

    if (map == NULL) {
        loop_timer_start(b.loop, timer, loop_now(b.loop) + POLL_MS * NS_PER_MS);
        return;
    }
    const struct map_volume *volume = map_volume_by_name(map, b.volume);
    check(volume != NULL && client_volume_open(client, volume->id, &image) == 0);
    b.filler = volume->kind == MAP_VOLUME_BUCKETS ? &objects : &files;
    check(worker_create(b.loop, "fill", &worker) == 0);
    cluster_disk_init(&b.disk, worker, b.loop, client, image);
    b.job = (struct worker_job){.run = job_fill, .done = on_filled};
    worker_start(worker, &b.job);
}

int main(int argc, char **argv)
{
    struct problem problem;

    if (argc != 4 && argc != 5) {
        fprintf(stderr, "usage: bench_volume_fill NODE_DIR VOLUME COUNT [BYTES]\n");
        return 2;
    }
    b.volume = argv[2];
    b.count = strtol(argv[3], NULL, 10);
    b.file_bytes = argc == 5 ? strtol(argv[4], NULL, 10) : 0;
    check(loop_create(&b.loop, LOOP_AUTO, 512) == 0);
    check(cluster_open(&b.way, b.loop, argv[1], &problem) == 0);
    loop_timer_init(&b.poll, on_poll);
    on_poll(&b.poll);
    loop_run(b.loop);
    return 1;
}
