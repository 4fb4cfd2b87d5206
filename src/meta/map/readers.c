#include "meta/map/readers.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/layer.h"
#include "base/pool.h"

/* The layers that are among the given ones, or lie above one. */
struct affected {
    const struct map *map;
    bool *layers;       /* by index in the map's layers */
    bool *first_layers; /* by the index of their root in the map's images */
};

/* NULL: the map lacks the layer. */
static bool *affected_flag(const struct affected *a, uint64_t root, uint32_t number)
{
    if (number == 0) {
        const struct map_image *image = map_image(a->map, root);
        return image != NULL ? &a->first_layers[image - a->map->images] : NULL;
    }
    const struct map_layer *l = number != MAP_NO_LAYER ? map_layer(a->map, number) : NULL;
    return l != NULL ? &a->layers[l - a->map->layers] : NULL;
}

static bool is_affected(const struct affected *a, uint64_t root, uint32_t number)
{
    const bool *flag = affected_flag(a, root, number);

    return flag != NULL && *flag;
}

static struct affected affected_find(const struct map *m, const uint64_t *layers, uint32_t count)
{
    const struct affected a = {.map = m,
                               .layers = mem_zalloc(m->layers_count + (size_t)1),
                               .first_layers = mem_zalloc(m->images_count + (size_t)1)};

    for (uint32_t i = 0; i < count; i++) {
        bool *flag = affected_flag(&a, store_layer_root(layers[i]), store_layer_number(layers[i]));
        if (flag != NULL)
            *flag = true;
    }
    /* A layer's ID is higher than its parent's, so the parent has been decided. */
    for (uint32_t i = 0; i < m->layers_count; i++)
        a.layers[i] = a.layers[i] || is_affected(&a, m->layers[i].root, m->layers[i].parent);
    return a;
}

struct readers readers_find(const struct map *m, const uint64_t *layers, uint32_t layers_count)
{
    const struct affected a = affected_find(m, layers, layers_count);
    struct readers r = {.images =
                            mem_zalloc((m->images_count + (size_t)1) * sizeof(struct map_image *))};

    r.snapshots = mem_zalloc((m->snapshots_count + (size_t)1) * sizeof(struct map_snapshot *));
    for (const struct map_snapshot *t = m->snapshots; t < m->snapshots + m->snapshots_count; t++) {
        const struct map_image *image = map_image(m, t->image);
        if (image != NULL && is_affected(&a, t->root, t->layer)) {
            r.images[image - m->images] = image;
            r.snapshots[r.snapshots_count++] = t;
        }
    }
    for (uint32_t i = 0; i < m->images_count; i++) {
        const struct map_image *image = &m->images[i];
        if (r.images[i] != NULL ||
            (is_affected(&a, image->root, image->head) && map_hidden(m, image->id) == NULL))
            r.images[r.count++] = image;
    }
    free(a.layers);
    free(a.first_layers);
    return r;
}

void readers_free(struct readers *r)
{
    free(r->images);
    free(r->snapshots);
    *r = (struct readers){.count = 0};
}

void readers_name(const struct map *m, const struct map_image *image, char dst[READERS_NAME_MAX])
{
    const struct map_trashed *deleted = image != NULL ? map_trashed(m, image->id) : NULL;

    static_assert((int)READERS_NAME_MAX >= (int)MAP_SUBJECT_MAX, "any subject fits");
    if (deleted != NULL)
        snprintf(dst, READERS_NAME_MAX, "deleted:%s", deleted->name);
    else
        map_subject(m, image, dst);
}
