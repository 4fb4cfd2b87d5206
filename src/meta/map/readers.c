#include "meta/map/readers.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/layer.h"
#include "base/pool.h"

/* The layers that are among the given ones, or lie above one. */
struct affected {
    const struct map *map;
    bool *flags; /* for the map's layers, and then for the first layer of each of its images */
};

/* Where the layer's flag is; SIZE_MAX: the map lacks the layer. */
static size_t flag_index(const struct map *m, uint64_t root, uint32_t number)
{
    if (number == 0) {
        const struct map_image *image = map_image(m, root);
        return image != NULL ? m->layers_count + (size_t)(image - m->images) : SIZE_MAX;
    }
    const struct map_layer *l = number != MAP_NO_LAYER ? map_layer(m, number) : NULL;
    return l != NULL ? (size_t)(l - m->layers) : SIZE_MAX;
}

static bool is_affected(const struct affected *a, uint64_t root, uint32_t number)
{
    const size_t index = flag_index(a->map, root, number);

    return index != SIZE_MAX && a->flags[index];
}

static struct affected affected_find(const struct map *m, const uint64_t *layers, uint32_t count)
{
    const struct affected a = {m, mem_zalloc((size_t)m->layers_count + m->images_count + 1)};

    for (uint32_t i = 0; i < count; i++) {
        const size_t index =
            flag_index(m, store_layer_root(layers[i]), store_layer_number(layers[i]));
        if (index != SIZE_MAX)
            a.flags[index] = true;
    }
    /* A layer's ID is higher than its parent's, so the parent has been decided. */
    for (uint32_t i = 0; i < m->layers_count; i++)
        a.flags[i] = a.flags[i] || is_affected(&a, m->layers[i].root, m->layers[i].parent);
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
    free(a.flags);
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
