/* A set of layers. The functions are in progress.c. */

#ifndef OSD_LAYERS_LAYER_SET_H
#define OSD_LAYERS_LAYER_SET_H

#include "meta/map/map.h"

struct layer_set {
    uint32_t *ids; /* ascending */
    uint32_t count, capacity;
};

bool layer_set_has(const struct layer_set *set, uint32_t layer);
/* A layer stays in the set for at least as long as its merge or flatten is pending. */
void layer_set_add(struct layer_set *set, const struct map *m, uint32_t layer);

#endif /* OSD_LAYERS_LAYER_SET_H */
