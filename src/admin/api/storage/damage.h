/*
 * Names what the loss of some disks would make unreadable, although no client has written to it: the
 * results of merges and flattens that their heirs lack (meta/map/map_absent.h). It also names the
 * images with missed objects that only those disks could restore (meta/missed.h).
 *
 * Pure.
 */

#ifndef ADMIN_API_DAMAGE_H
#define ADMIN_API_DAMAGE_H

#include "meta/map/map.h"
#include "meta/problem.h"

/* Arrays of the names of images, volumes and their snapshots. The caller owns both. */
struct damage_lists {
    json_t *certain;
    json_t
        *possible; /* the others of a pool whose records of missed objects cannot hold all names */
};

/* `is_lost` is indexed like m->osds. */
struct damage_lists admin_list_damage(const struct map *m, const bool *is_lost);

/* The images that read the pool's missed objects. */
struct damage_lists admin_list_missed(const struct map *m, uint32_t pool);

/* Adds the names of what it would damage to the refusal to remove a lost OSD. */
void admin_advise_on_damage(const struct map *m, uint32_t osd, struct problem *p);

#endif /* ADMIN_API_DAMAGE_H */
