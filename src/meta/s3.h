/*
 * The settings that the cluster state holds for S3, besides access keys.
 *
 * The master key of SSE-S3 is random, and stored encrypted like the secrets of access keys
 * (net/seal.h). The leader creates it with the first access key. Then the nodes confirm, in the
 * order of their IDs, that they have it. No object is encrypted before all have confirmed, so
 * whichever node the cluster is recovered from has the key.
 *
 * The *guard* is a date that no object's compliance retention exceeds. While that setting exists,
 * the buckets' volume cannot be rolled back or deleted. Gateways only ever raise the date, by
 * compare-and-set. The leader removes the setting once the cluster's time has passed the date. From
 * level 4 on, the date is followed by a space and the bucket that raised it last.
 */

#ifndef META_S3_H
#define META_S3_H

#include "meta/master_key.h"

#define S3_MASTER_SETTING  "s3/master-key"
#define S3_HOLDERS_SETTING "s3/master-key-holders" /* the last node that has confirmed, or "all" */
#define S3_GUARD_SETTING   "s3/retained-until"     /* ms since 1970 */

struct s3_master {
    bool is_known, is_everywhere;
    uint8_t key[32];
    const struct master_keyring *others; /* a gateway's: former and later keys; or NULL */
};

void s3_master_get(const struct map *m, const struct keys *keys, struct s3_master *out);
int64_t s3_guarded_ms(const struct map *m); /* 0: there is no guard */

/* Volumes of buckets, by id. */
struct s3_volumes {
    uint32_t count, ids[MAP_BUCKET_VOLUMES_MAX];
    uint32_t pools[MAP_BUCKET_VOLUMES_MAX]; /* set by s3_volumes_of() */
};

void s3_volumes_of(const struct map *m, uint32_t pool, struct s3_volumes *out); /* pool 0: all */
/* Where new buckets go by the setting s3.shards. None: to the catalog. */
void s3_volumes_for_new(const struct map *m, struct s3_volumes *out);
uint32_t s3_volumes_pick(const struct s3_volumes *among, const void *name,
                         size_t len); /* 0: none */
bool s3_volumes_have(const struct s3_volumes *list, uint64_t id);

#endif /* META_S3_H */
