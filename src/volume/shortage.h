/*
 * Ends the wait of merges and flattens for an absent disk (meta/map/map_absent.h) when their pool
 * runs out of space: deleted snapshots keep their space until they are merged. The node with the
 * primary of the pool's first PG records that in the pool, and logs an event.
 *
 * Threading: the loop of the volumes.
 */

#ifndef VOLUME_SHORTAGE_H
#define VOLUME_SHORTAGE_H

#include "meta/meta.h"
#include "volume/room.h"

struct shortage {
    const struct room *room;
    struct meta_access *meta;
    uint32_t node;

    /* Private. */
    struct meta_call call;
    bool is_busy;
    char event[META_NAME_MAX];
};

/* What the pool's `needs_space` should be. Pure. */
bool shortage_is_due(const struct room_table *t, const struct map *map,
                     const struct map_pool *pool);

void shortage_look(struct shortage *s); /* again and again */

#endif /* VOLUME_SHORTAGE_H */
