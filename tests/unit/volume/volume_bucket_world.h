/* Buckets in memory. Every request and reply goes through its bytes, and a refusal must not have
 * touched a row. */

#ifndef VOLUME_BUCKET_WORLD_H
#define VOLUME_BUCKET_WORLD_H

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>
#include <sqlite3.h>

#include "meta/level.h"
#include "volume/bucket/bucket.h"

#define SECOND 1000000000ll

struct world {
    sqlite3 *db;
    struct buckets *b;
    int64_t now;
    struct bucket_reply r; /* the last */
    uint8_t memory[BUCKET_REPLY_MAX], bytes[BUCKET_REPLY_MAX];
};

/* When all that there is is old. */
static const struct ages much_later = {.now_ns = INT64_MAX};

/* The first garbage, if it may be freed; else 0. */
static inline int first_garbage(struct world *w, struct ages ages, uint64_t *file, uint64_t *size)
{
    struct dead_extent extent;
    const int rc = buckets_garbage_from(w->b, ages, 1, &extent);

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
    w->now = 1000000 * SECOND;
    assert_int_equal(sqlite3_open(":memory:", &w->db), SQLITE_OK);
    assert_int_equal(buckets_open(w->db, &w->b), -ENOENT);
    sql(w, "BEGIN");
    assert_int_equal(buckets_format(w->db), 0);
    sql(w, "COMMIT");
    assert_int_equal(buckets_open(w->db, &w->b), 0);
    assert_int_equal(buckets_upgrade(w->b, level), 0);
    sql(w, "BEGIN");
    return w;
}

static inline struct world *world_open(void)
{
    return world_open_at(META_LEVEL_LAST);
}

/* Stores the small objects as releases 0.1 and 0.2 did: in their rows of `segment`. */
static inline void world_age_small_objects(struct world *w)
{
    sql(w, "UPDATE segment SET bytes = (SELECT data FROM inline WHERE number = offset), offset = 0"
           " WHERE content = 0 AND offset <> 0; DELETE FROM inline; DELETE FROM boundary");
}

static void assert_whole(struct world *w)
{
    struct bucket_faults faults;

    assert_int_equal(buckets_check(w->b, &faults), 0);
    if (faults.count != 0)
        fail_msg("%s: %llu", faults.first[0].what, (unsigned long long)faults.first[0].number);
}

static void world_close(struct world *w)
{
    assert_whole(w);
    sql(w, "COMMIT");
    buckets_close(w->b);
    assert_int_equal(sqlite3_close(w->db), SQLITE_OK);
    free(w);
}

static int ask(struct world *w, const struct bucket_request *req)
{
    uint8_t request[BUCKET_REQUEST_MAX];
    struct bucket_request got;
    struct bucket_reply reply;
    size_t len = bucket_request_encode(req, request, sizeof(request));

    assert_int_equal(bucket_request_decode((struct slice){request, len}, &got), 0);
    got.now_ns = got.stamp_ns = w->now;
    got.ticket = req->ticket;
    got.ticket_now = req->ticket_now != 0 ? req->ticket_now : req->ticket;
    sqlite3_int64 changes = sqlite3_total_changes64(w->db);
    assert_int_equal(buckets_execute(w->b, &got, &reply, w->memory), 0);
    if (reply.status != 0)
        assert_int_equal(sqlite3_total_changes64(w->db), changes);
    len = bucket_reply_encode(&reply, w->bytes, sizeof(w->bytes));
    assert_int_not_equal(len, 0);
    assert_int_equal(bucket_reply_decode((struct slice){w->bytes, len}, &w->r), 0);
    return w->r.status;
}

#endif /* VOLUME_BUCKET_WORLD_H */
