/*
 * Enforces a bucket's quotas on bytes and objects. The parts of unfinished uploads count as bytes.
 * Their sum is kept in the table `unfinished`, but only once the bucket has a quota, since releases
 * without quotas would not update it.
 */

#include "volume/bucket/internal.h"

#include <errno.h>

static bool exceeds(struct slice quota, uint64_t used, uint64_t freed, uint64_t added)
{
    return quota.len == sizeof(uint64_t) && added > freed &&
           used - freed + added > get_u64(quota.base);
}

int bucket_quota_check_bytes(struct bucket_call *c, uint64_t freed, uint64_t added)
{
    const struct slice quota = c->bucket.settings[BUCKET_QUOTA_BYTES];
    bool found = false;

    if (quota.len == 0)
        return 0;
    sqlite3_stmt *st =
        bucket_query(c->b, BUCKET_UNFINISHED_GET, 1, (int64_t[]){(int64_t)c->bucket.number});
    const int rc = query_row(st, &found);
    const uint64_t used = c->bucket.bytes + (found ? query_column(st, 0) : 0);
    sqlite3_reset(st);
    return rc == 0 && exceeds(quota, used, freed, added) ? -EOVERFLOW : rc;
}

int bucket_quota_check(struct bucket_call *c, const struct bucket_object_row *there, uint64_t size)
{
    const struct bucket_row *b = &c->bucket;
    const bool replaces = there->body != 0 && !there->is_versioned && !bucket_keeps_versions(b);

    if (exceeds(b->settings[BUCKET_QUOTA_OBJECTS], b->objects, replaces, 1))
        return -EOVERFLOW;
    if (c->req->op == BUCKET_COMPLETE)
        return 0; /* its parts count already */
    return bucket_quota_check_bytes(c, replaces ? there->object.size : 0, size);
}

int bucket_quota_precheck(struct bucket_call *c, uint64_t size)
{
    struct bucket_object_row there = {0};
    int rc = bucket_quota_check(c, &there, size);

    if (rc != -EOVERFLOW)
        return rc;
    rc = bucket_version_get(c, &c->bucket, c->req->key, 0, &there);
    return rc != 0 ? rc : bucket_quota_check(c, &there, size);
}
