/*
 * Capacity and free space, as the admin API reports them. All figures are computed from one table
 * (volume/room.h), which the OSDs, `df` and S3 use too. An unknown figure is null. Pure.
 */

#ifndef ADMIN_API_ROOM_H
#define ADMIN_API_ROOM_H

#include "admin/health/status.h"
#include "volume/room.h"

/* How full the disks of other nodes are, too: adds to uses[], which has a place for each OSD. */
void admin_room_uses(const struct room_table *t, const struct map *m, struct status_use *uses,
                     uint32_t *count);

/* Add keys to the object of an OSD or a pool. `used_here` is what an OSD of this node has said just
 * now, which is newer than the table; NULL for others. */
void admin_room_of_osd(json_t *object, const struct room_table *t, uint32_t osd,
                       const uint64_t *used_here);
void admin_room_of_pool(json_t *object, const struct room_table *t, const struct map *m,
                        uint32_t pool);

/* An array: a name and these keys for each. */
json_t *admin_room_of_pools(const struct room_table *t, const struct map *m);

/* What all disks that are up have, and how much of it is used; every copy counts. */
json_t *admin_room_of_disks(const struct room_table *t, const struct map *m);

/* A sentence if an image can never be written in full, otherwise null. */
json_t *admin_room_warning(const struct room_table *t, const struct map *m,
                           const struct map_image *image);

#endif /* ADMIN_API_ROOM_H */
