/* How a node divides the memory for its volumes' database pages. Half of it is shared by all volumes
 * that it owns, and the other half by those in use, so many idle volumes do not starve a busy one.
 *
 * Threading: the budget is used from all loops, a share from its volume's. */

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

#endif /* VOLUME_CACHE_H */
