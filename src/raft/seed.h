/* Bootstraps a Raft group of one voter from a given state, instead of an empty one. */

#ifndef RAFT_SEED_H
#define RAFT_SEED_H

#include "base/bytes.h"
#include "io/loop.h"

/*
 * As raft_core_bootstrap(), with `state` as the snapshot of `index`, which must be above 1. No log reaches
 * back before it, so members that join get the snapshot. It runs the loop, which is of no use afterwards.
 * After an error or a crash, the directory must not be used.
 */
int raft_seed(struct loop *loop, const char *dir, uint32_t id, uint64_t index, struct slice state);

#endif /* RAFT_SEED_H */
