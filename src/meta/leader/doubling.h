/*
 * Decides when a pool doubles its number of PGs, by pure functions of the map. The leader submits
 * the splits one after the other (duties.c), and meta/apply/apply_split.c carries them out.
 */

#ifndef META_LEADER_DOUBLING_H
#define META_LEADER_DOUBLING_H

#include "meta/map/map.h"

/* A doubling has begun, and its next PG can be split: the one before serves again. NULL: none. */
const struct map_pool *doubling_next(const struct map *map);

/*
 * The pool that should begin one; NULL: none, or one is under way. It has fewer than 16 copies of PGs for each OSD, or so
 * few that one stands for more than 256 GiB of disk. A doubling makes that 32 copies or 128 GiB at
 * most, and nothing is ever merged again, so it does not go back and forth. Not below 64 PGs, for
 * somebody chose that; nor beyond the setting pool.groups_max, 256 copies for each of its OSDs, or
 * META_PGS_MAX in all pools.
 */
const struct map_pool *doubling_wanted(const struct map *map);

/* How many PGs the pool has, or had before the doubling that is under way: what placement goes by,
 * so that it is made anew once and not with each split. */
uint32_t doubling_settled(const struct map_pool *p);

#endif /* META_LEADER_DOUBLING_H */
