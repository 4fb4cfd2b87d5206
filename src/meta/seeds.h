/*
 * Seeds are addresses at which the operator says that nodes listen. A node that knows no leader asks them in turn with the
 * nodes that it remembers. Each request tells the receiver the sender's address, so one seed in common is enough for nodes
 * to find each other after all of them have moved.
 */

#ifndef META_SEEDS_H
#define META_SEEDS_H

#include "io/loop.h"

enum { META_SEEDS_MAX = 32 };

struct meta;

struct meta_seeds {
    uint32_t count;
    struct loop_addr addrs[META_SEEDS_MAX];
};

/* Replaces them all. On the control loop. */
void meta_set_seeds(struct meta *m, const struct meta_seeds *seeds);

#endif /* META_SEEDS_H */
