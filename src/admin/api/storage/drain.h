/*
 * Checks whether the data of disks that are to be drained has somewhere to go. Replicas stay where
 * they are if too few failure domains have a disk that the pool may use, or if the other disks lack
 * space. Pure.
 */

#ifndef ADMIN_API_DRAIN_H
#define ADMIN_API_DRAIN_H

#include "meta/map/map.h"
#include "volume/room.h"

struct drain_block {
    char why[256], action[256];
    bool lacks_room; /* then as much moves as fits */
};

/* Is it out, or does its node leave? */
bool drain_is_wanted(const struct map *m, const struct map_osd *o);

/* Is there a pool that still needs the disks of `leaving` (a flag for each of the map's) and finds no other place?
 * It says one of them. `room` may be NULL. */
bool drain_is_blocked(const struct map *m, const struct room_table *room, const bool *leaving,
                      struct drain_block *out);

#endif /* ADMIN_API_DRAIN_H */
