/*
 * Queries on the tree of an image's snapshot layers in the cluster map (meta/apply/apply_layer.c):
 * a layer's parent and pool, a flatten in progress, and dependent clones.
 */

#include <string.h>

#include "base/layer.h"
#include "meta/map/map.h"

uint64_t map_layer_below(const struct map *m, uint64_t layer)
{
    const uint32_t number = store_layer_number(layer);
    const struct map_layer *l = number != 0 ? map_layer(m, number) : NULL;

    return l != NULL && l->parent != MAP_NO_LAYER ? store_layer(l->root, l->parent) : 0;
}

bool map_layer_place(const struct map *m, uint64_t layer, struct map_image *out)
{
    const struct map_image *root = map_image(m, store_layer_root(layer));
    const struct map_layer *l = root == NULL ? map_layer(m, store_layer_number(layer)) : NULL;

    memset(out, 0, sizeof(*out));
    out->root = store_layer_root(layer);
    if (root != NULL) {
        out->pool = root->pool;
        out->volume = root->volume;
    } else if (l != NULL) {
        out->pool = l->pool;
        out->volume = l->is_volume;
    }
    return root != NULL || l != NULL;
}

const struct map_image *map_image_of_root(const struct map *m, uint64_t root)
{
    const struct map_image *image = map_image(m, root);

    for (uint32_t i = 0; i < m->images_count && image == NULL; i++)
        image = m->images[i].root == root ? &m->images[i] : NULL;
    return image;
}

/* It is one of those that the image lies on. */
const struct map_layer *map_image_flattens(const struct map *m, uint64_t image)
{
    const struct map_image *i = map_image(m, image);
    uint32_t number = i != NULL ? i->head : 0;

    while (number != 0 && number != MAP_NO_LAYER) {
        const struct map_layer *l = map_layer(m, number);
        if (l == NULL || l->flattens == image)
            return l;
        number = l->parent;
    }
    return NULL;
}

static bool needs_first(const struct map *m, const struct map_layer *l)
{
    while (l != NULL && l->parent != 0)
        l = l->parent != MAP_NO_LAYER ? map_layer(m, l->parent) : NULL;
    return l != NULL;
}

const struct map_image *map_clone_of(const struct map *m, uint64_t image)
{
    for (uint32_t i = 0; i < m->layers_count; i++) {
        const struct map_layer *l = &m->layers[i];
        if (l->root == image && l->image != 0 && l->image != image && needs_first(m, l))
            return map_image(m, l->image);
    }
    return NULL;
}
