/*
 * Chooses a temporary target for a PG that is being drained from a disk.
 *
 * Placement does not react to short outages, so it may send that PG to a disk that is down. Another
 * disk in the drained one's failure domain, usually its replacement, then stands in as the target
 * until the drained disk has left the PG. These are pure functions of the map.
 */

#ifndef META_LEADER_STAND_IN_H
#define META_LEADER_STAND_IN_H

#include "meta/command.h"
#include "meta/map/map.h"

bool stand_in_may_be_needed(const struct map *map);
/* Changes at most one of the targets that placement chose for `g`. */
void stand_in_apply(const struct map *map, const struct map_pg *g, struct meta_pg_target *t);

#endif /* META_LEADER_STAND_IN_H */
