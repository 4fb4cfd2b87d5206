/* A file system in memory. Every request and reply goes through its bytes, and a refusal must not
 * have touched a row. */

#ifndef VOLUME_FS_WORLD_H
#define VOLUME_FS_WORLD_H

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>
#include <sqlite3.h>

#include "meta/level.h"
#include "volume/fs/fs.h"

struct world {
    sqlite3 *db;
    struct fs *fs;
    int64_t now;
    struct fs_reply r; /* the last */
    uint8_t memory[FS_REPLY_MAX], bytes[FS_REPLY_MAX];
};

/* When all that there is is old. */
static const struct ages much_later = {.now_ns = INT64_MAX};

/* The first garbage, if it may be freed; else 0. */
static inline int first_garbage(struct world *w, struct ages ages, uint64_t *file, uint64_t *size)
{
    struct dead_extent extent;
    const int rc = fs_garbage_from(w->fs, ages, 1, &extent);

    *file = extent.is_held ? 0 : extent.file;
    *size = extent.end;
    return rc;
}

static void sql(struct world *w, const char *text)
{
    assert_int_equal(sqlite3_exec(w->db, text, NULL, NULL, NULL), SQLITE_OK);
}

/* With a database of that level (volume/schema.h). */
static struct world *world_open_at(uint32_t level)
{
    struct world *w = calloc(1, sizeof(*w));

    assert_non_null(w);
    w->now = 1000000;
    assert_int_equal(sqlite3_open(":memory:", &w->db), SQLITE_OK);
    sql(w, "BEGIN");
    assert_int_equal(fs_format(w->db, w->now, 0777), 0);
    sql(w, "COMMIT");
    assert_int_equal(fs_open(w->db, &w->fs), 0);
    assert_int_equal(fs_upgrade(w->fs, level), 0);
    sql(w, "BEGIN");
    return w;
}

static inline struct world *world_open(void)
{
    return world_open_at(META_LEVEL_LAST);
}

static void assert_whole(struct world *w)
{
    struct fs_faults faults;

    assert_int_equal(fs_check(w->fs, &faults), 0);
    if (faults.count != 0)
        fail_msg("file %llu: %s", (unsigned long long)faults.first[0].file, faults.first[0].what);
}

static void world_free(struct world *w)
{
    fs_close(w->fs);
    assert_int_equal(sqlite3_close(w->db), SQLITE_OK);
    free(w);
}

static void world_close(struct world *w)
{
    assert_whole(w);
    sql(w, "COMMIT");
    world_free(w);
}

static int ask(struct world *w, const struct fs_request *req)
{
    uint8_t request[FS_REQUEST_MAX];
    struct fs_request got;
    struct fs_reply reply;
    size_t len = fs_request_encode(req, request, sizeof(request));

    assert_int_equal(fs_request_decode((struct slice){request, len}, &got), 0);
    got.now_ns = got.stamp_ns = w->now;
    sqlite3_int64 changes = sqlite3_total_changes64(w->db);
    assert_int_equal(fs_execute(w->fs, &got, &reply, w->memory), 0);
    if (reply.status != 0 && reply.trim_file == 0) /* F1, F11 */
        assert_int_equal(sqlite3_total_changes64(w->db), changes);
    len = fs_reply_encode(&reply, w->bytes, sizeof(w->bytes));
    assert_int_not_equal(len, 0);
    assert_int_equal(fs_reply_decode((struct slice){w->bytes, len}, &w->r), 0);
    return w->r.status;
}

#endif /* VOLUME_FS_WORLD_H */
