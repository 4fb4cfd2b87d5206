/*
 * Placement groups in doubt: the members that are up may lack an acknowledged write that a member
 * which is down may hold. Such a PG stays inactive until that member returns, or an operator accepts
 * the loss.
 *
 * Only the PG's primary can tell. It reports the doubt in a struct map_doubt, with the
 * PG's epoch and the members it waits for. A report counts only while the map agrees with both.
 *
 * Pure. Threading: any.
 */

#ifndef META_DOUBT_H
#define META_DOUBT_H

#include "meta/command.h"
#include "meta/map/map_loss.h"

/* The members that are down: a bit for each index of pg->set. */
uint32_t doubt_members_down(const struct map *m, const struct map_pg *pg);
/* Iterates over the PGs in doubt. Start with *cursor = 0; returns NULL at the end. */
const struct map_pg *doubt_next(const struct map *m, uint32_t *cursor);

/*
 * Fills in the changes that accept the loss, and returns their number. They expel the members that
 * are down, so nobody is left to wait for, and one that returns is compared in full. None of them
 * applies if the PG has become active meanwhile.
 */
uint32_t doubt_accept_loss(const struct map *m, const struct map_pg *pg,
                           struct meta_pg_change changes[META_MEMBERS_MAX]);

#endif /* META_DOUBT_H */
