/*
 * Assigns volumes to a node's event loops. A volume that the node gets goes to the loop with the
 * fewest volumes. It keeps that loop, its *place*, as long as it exists, even while another node
 * owns it. So two loops never have the same volume, not even while one is still releasing it.
 *
 * Threading: the first loop decides; the others get copies.
 */

#ifndef VOLUME_PLACES_H
#define VOLUME_PLACES_H

#include "meta/map/map.h"

enum { PLACES_LOOPS_MAX = 3, PLACES_NONE = PLACES_LOOPS_MAX };

struct places {
    struct place {
        uint32_t volume, loop;
    } * list;
    uint32_t count;
};

/* The index of its loop, or PLACES_NONE. */
uint32_t places_loop_of(const struct places *p, uint32_t volume);

/* Gives each volume of `node` a place, and forgets those that were deleted. True: one is new. */
bool places_update(struct places *p, const struct map *map, uint32_t node, uint32_t loops_count);

void places_copy(struct places *to, const struct places *from);
void places_free(struct places *p);

#endif /* VOLUME_PLACES_H */
