/* Finds the images that share data, which a conversion or a move would separate. */

#include "meta/convert.h"

#include "base/layer.h"

static uint64_t lowest_layer(const struct map *m, const struct map_image *i)
{
    uint64_t layer = store_layer(i->root, i->head);

    while (map_layer_below(m, layer) != 0)
        layer = map_layer_below(m, layer);
    return layer;
}

const struct map_image *convert_shares_with(const struct map *m, const struct map_image *i)
{
    const uint64_t lowest = lowest_layer(m, i);

    for (const struct map_image *o = m->images; o < m->images + m->images_count; o++) {
        if (o != i && o->root == i->root && lowest_layer(m, o) == lowest)
            return o;
    }
    return NULL;
}
