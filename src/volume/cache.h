/*
 * Divides a node's database page cache among the volumes that it serves. Half of the memory is
 * shared by all these volumes, and the other half by those in use, so many idle volumes do not
 * starve a busy one.
 *
 * Threading: all loops use the budget, but only a volume's own loop uses its share.
 */

#ifndef VOLUME_CACHE_H
#define VOLUME_CACHE_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

enum { CACHE_BYTES_MIN = 2 << 20, CACHE_BUSY_S = 60 };

struct cache_budget {
    atomic_uint volumes, busy;
};

struct cache_share {
    struct cache_budget *budget;
    uint64_t used_ns; /* by the last request; 0: never */
    bool is_busy;
};

void cache_share_init(struct cache_share *s, struct cache_budget *budget);
void cache_share_deinit(struct cache_share *s);

/* The volume's part of `total` bytes, as of now. */
uint64_t cache_share_update(struct cache_share *s, uint64_t total, uint64_t now_ns);

/* The total of which this volume would get `bytes`, while it is in use. */
uint64_t cache_total_for(const struct cache_share *s, uint64_t bytes);

#endif /* VOLUME_CACHE_H */
