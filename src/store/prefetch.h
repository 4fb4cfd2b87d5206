/*
 * A small write spends much of its time on cache misses, each of which leads to the next: bucket, object, map. A caller that
 * has several writes at hand names them first, and the misses of all of them then overlap.
 */

#ifndef STORE_PREFETCH_H
#define STORE_PREFETCH_H

#include "store/store.h"

struct store_hint {
    struct store_id id;
    uint64_t pg, client; /* whose dedup records the write may drop */
};

/* Only warms the CPU's caches. The hints may name anything. */
void store_prefetch(struct store *s, const struct store_hint *hints, uint32_t count);

#endif /* STORE_PREFETCH_H */
