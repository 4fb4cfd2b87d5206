/*
 * Finds and names the images that damage in a layer affects. The *readers* of a layer are the images
 * whose head, or one of whose snapshots, is that layer or lies above it. The root image, after which
 * the store names a layer, need not be one of them.
 *
 * Pure. Threading: any.
 */

#ifndef META_MAP_READERS_H
#define META_MAP_READERS_H

#include "meta/map/map.h"

struct readers {
    const struct map_image **images; /* in the map's order, each once */
    uint32_t count;
    const struct map_snapshot **snapshots; /* those of theirs that read such a layer */
    uint32_t snapshots_count;
};

/*
 * The readers of any of these layers, which are given as the store names them (base/layer.h). A layer that
 * the map lacks has none. An image in the trash counts, but a hidden parent only for the snapshots that it keeps.
 * Takes one pass over the map's layers, snapshots and images. The result points into the map.
 */
struct readers readers_find(const struct map *m, const uint64_t *layers, uint32_t layers_count);
void readers_free(struct readers *r);

enum { READERS_NAME_MAX = sizeof("deleted:") + META_NAME_MAX };

/* An image's name in a report of damage: IMAGE, volume:NAME or deleted:NAME. NULL has an empty name. */
void readers_name(const struct map *m, const struct map_image *image, char dst[READERS_NAME_MAX]);

#endif /* META_MAP_READERS_H */
