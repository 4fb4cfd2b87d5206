/* Rules for full disks that the state, the OSDs and the health checks share. Pure. */

#ifndef META_SPACE_H
#define META_SPACE_H

#include "meta/map/map.h"

/* The trash is purged when less than a fifth of a pool's capacity is free. */
enum { SPACE_TRASH_PART = 5 };

/* The snapshots of backups are dropped below a tenth; those that are being read, below a fiftieth. */
enum { SPACE_BACKUP_PART = 10, SPACE_BACKUP_READ_PART = 50 };

/* Merges and flattens stop waiting for an absent disk below a tenth. */
enum { SPACE_MERGE_PART = 10 };

/* Of the `capacity` that an OSD has for clients, what moves and rebuilds must leave free so that no trash is purged. */
uint64_t space_kept_from_moves(const struct map *m, const struct map_osd *osd, uint64_t capacity);

/* Is any disk's share lowered because it is nearly full (meta/leader/withhold.h)? */
bool space_is_withheld(const struct map *m);

/* It is down and not expected back. Only such members may be left behind by a PG that goes below
 * min_size, since the PG then depends on the few that remain. */
static inline bool space_osd_is_written_off(const struct map_osd *osd)
{
    return !osd->up && (osd->given_up || osd->failed || osd->held_back == MAP_OSD_OUT);
}

#endif /* META_SPACE_H */
