/*
 * Runs the planner (placement.h) for a pool of the map. The leader makes targets of the result, and
 * the admin API says from it how much a change will move. These are pure functions of the map.
 */

#ifndef META_LEADER_PLAN_H
#define META_LEADER_PLAN_H

#include "meta/leader/placement.h"

/*
 * The map's OSDs for this pool, before anything is withheld (withhold.h). `is_usable` is by their
 * place in the map; NULL: all that have neither failed nor been given up. free() the result.
 */
struct placement_osd *plan_osds(const struct map *map, const struct map_pool *pool,
                                const bool *is_usable);

struct placement_rule plan_rule(const struct map *map, const struct map_pool *pool);

/* The pool's PGs in the map, by number. `*count` is 0 if it has none. */
const struct map_pg *plan_rows(const struct map *map, const struct map_pool *pool, uint32_t *count);

/* Where each of those should be. `pool` may be a changed copy of the map's. free() the result. */
struct placement_pg *plan_targets(const struct map *map, const struct map_pool *pool,
                                  const bool *is_usable);

/* How many replicas or shards that plan would copy to another disk, with those that are moving already. */
uint32_t plan_count_moves(const struct map *map, const struct map_pool *pool);

/* Changes whenever plan_targets() might decide otherwise for some pool, apart from its PGs' rows. */
uint64_t plan_signature(const struct map *map, const bool *is_usable);

#endif /* META_LEADER_PLAN_H */
