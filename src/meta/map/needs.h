/*
 * Finds out which image needs each layer. An image needs a layer if it writes to it or to a layer
 * above, or has a snapshot there. This tells how much space the trash takes, and how much purging
 * an image would free.
 *
 * Pure; the caller owns the memory. needs_look() takes time in proportion to the number of layers
 * and snapshots, and none if the map is the same as in its last call.
 */

#ifndef META_MAP_NEEDS_H
#define META_MAP_NEEDS_H

#include "meta/map/map.h"

/* In place of the number of an image: one that is not in the trash needs the layer. */
#define NEEDS_LIVE UINT64_MAX

struct needs {
    uint64_t revision;          /* of the map; 0: of none */
    uint64_t *layers;           /* what needs each, at its place in the map */
    uint64_t *roots, *of_roots; /* images with layers, ascending, and what needs the first ones */
    uint32_t roots_count;
};

void needs_look(struct needs *n, const struct map *m);
void needs_free(struct needs *n);

/* By the map of the last look; the layer as the store names it. 0: nothing needs it. Of several images
 * in the trash it is the youngest: a clone has to go before its original can. */
uint64_t needs_of(const struct needs *n, const struct map *m, uint64_t layer);

#endif /* META_MAP_NEEDS_H */
