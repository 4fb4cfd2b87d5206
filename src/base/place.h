/*
 * Maps an object to its placement group (PG). The object's *place* is a number computed from its
 * image and its object number, and the PG follows from the place modulo the pool's *turn*: the
 * number of PGs that the pool has once its current doubling is complete. The cluster map uses this
 * mapping, and so does the store, whose index keys are derived from the place.
 */

#ifndef BASE_PLACE_H
#define BASE_PLACE_H

#include "base/prng.h"

enum { PLACE_FILE_SHIFT = 28 }; /* in a volume, an object's higher bits are its file's number */

/* Runs of objects take consecutive places. Most files have few objects, so their numbers spread them. */
static inline uint64_t place_of(uint64_t root, bool is_volume, uint32_t run_shift, uint64_t object)
{
    uint64_t place = mix64(root) + (object >> run_shift);

    if (is_volume)
        place += (object >> PLACE_FILE_SHIFT) * 0x9e3779b97f4a7c15;
    return place;
}

/* When the turn doubles, a place stays in its PG or goes to the one that is split off from it. The
 * last PGs of a turn may not exist yet. */
static inline uint64_t place_pg(uint64_t place, uint32_t pool, uint32_t turn, uint32_t pg_count)
{
    uint64_t number = place % turn;

    if (number >= pg_count)
        number -= turn / 2;
    return (uint64_t)pool << 32 | number;
}

#endif /* BASE_PLACE_H */
