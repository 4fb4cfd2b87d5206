/* The arguments of the commands about pools. */

#ifndef META_ARGS_POOL_H
#define META_ARGS_POOL_H

#include "meta/args/common.h"

/*
 * Creates a pool, or changes one. See struct map_pool; the result's id is the pool's. What is not
 * to change is META_KEPT, META_QUOTA_KEPT or META_TEXT_KEPT, but 0 for `replicas`, `min_size` and
 * `pg_count`.
 */
struct meta_pool_define {
    uint32_t pool;                     /* 0: a new one */
    uint32_t object_size, data_shards; /* only of a new pool, like `name` */
    uint32_t replicas, min_size, pg_count, domain;
    uint64_t quota;
    const char *name, *class, *tags;
    const char *lead;
    uint32_t per_domain;
    uint32_t teams; /* naming them, even as they are, regroups the pool */
};

/* The leader has written the targets for these teams. Skipped if others were asked for since. */
struct meta_pool_regrouped {
    uint32_t pool, teams;
};

/* Raises min_size to the one that was asked for. -EAGAIN until all PGs have so many replicas. */
struct meta_pool_settle {
    uint32_t pool;
};

/* Splits the next PG in two (R14). -EAGAIN while that PG does not serve with all its replicas. */
struct meta_pool_split {
    uint32_t pool;
    uint32_t pg_count; /* -ESTALE unless the pool has so many */
};

/* Sets a pool's `needs_space`. The result's id is 1 if that has changed it. */
struct meta_pool_shortage {
    uint32_t pool;
    bool needs_space;
};

/* Deletes a pool that has no images. */
struct meta_pool_delete {
    const char *name;
};

#endif /* META_ARGS_POOL_H */
