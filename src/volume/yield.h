/*
 * Deletes the snapshots that backups keep when their pool runs out of space (meta/space.h). These
 * snapshots retain overwritten data for as long as a backup target is unreachable, and without them
 * the next backup only has to read more. The node with the primary of the pool's first PG deletes
 * them, and logs an event.
 *
 * Without the snapshot that it is reading, a backup fails for the whole group, which may span pools.
 * So only full disks take that snapshot, and a quota never does. The same holds for the read
 * snapshot of an export or a copy (meta/read_snapshot.h): that command fails, so that guests do not.
 *
 * Threading: the loop of the volumes.
 */

#ifndef VOLUME_YIELD_H
#define VOLUME_YIELD_H

#include "meta/meta.h"
#include "volume/room.h"

struct yield {
    const struct room *room;
    struct meta_access *meta;
    uint32_t node;

    /* Private. */
    struct meta_call call;
    uint32_t pool; /* whose snapshots are being dropped; 0: none */
    uint32_t last; /* the snapshot that was dropped last, which the map may still show */
    char event[META_NAME_MAX];
};

/* The first snapshot above `after` that has to go; or NULL. Pure. */
const struct map_snapshot *yield_next(const struct room_table *t, const struct map *map,
                                      uint32_t pool, uint32_t after);

void yield_look(struct yield *y); /* again and again */

#endif /* VOLUME_YIELD_H */
