/*
 * Computes the sums of lanes (index/lane_sum.h) on a disk whose catalog lacks them, as that of an
 * earlier release does. It takes one sweep (sweep.h) in the background, and stores nothing until
 * that has ended. So it needs no space, and a crash only restarts it. See rule T18 in
 * src/store/paged/README.md.
 */

#ifndef STORE_PAGED_LANE_COUNT_H
#define STORE_PAGED_LANE_COUNT_H

#include "store/tree/tree.h"

struct store;

/* Once, when the store has opened. Does nothing unless it is uncounted. */
void lane_count_start(struct store *s);
void lane_count_free(struct store *s);

/* A checkpoint has ended, and the next one has not begun. */
void lane_count_checkpoint_ended(struct store *s);
/* The running checkpoint drops this page of the object tree. `page` is NULL if it is bad. */
void lane_count_retire(struct store *s, const struct tree_address *address,
                       const struct tree_page *page);

#endif /* STORE_PAGED_LANE_COUNT_H */
