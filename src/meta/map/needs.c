#include "meta/map/needs.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/layer.h"
#include "base/pool.h"

static int compare_ids(const void *a, const void *b)
{
    const uint64_t *x = a, *y = b;

    return *x < *y ? -1 : *x > *y;
}

static void collect_roots(struct needs *n, const struct map *m)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < m->layers_count; i++)
        n->roots[i] = m->layers[i].root;
    qsort(n->roots, m->layers_count, sizeof(*n->roots), compare_ids);
    for (uint32_t i = 0; i < m->layers_count; i++) {
        if (count == 0 || n->roots[count - 1] != n->roots[i])
            n->roots[count++] = n->roots[i];
    }
    n->roots_count = count;
}

/* Where it is noted what needs the layer; NULL: the map does not have it. */
static uint64_t *place_of(const struct needs *n, const struct map *m, uint64_t root,
                          uint32_t number)
{
    const struct map_layer *l = number != 0 ? map_layer(m, number) : NULL;
    const uint64_t *at =
        number == 0 ? bsearch(&root, n->roots, n->roots_count, sizeof(root), compare_ids) : NULL;

    if (l != NULL)
        return &n->layers[l - m->layers];
    return at != NULL ? &n->of_roots[at - n->roots] : NULL;
}

static uint64_t name_of(const struct map *m, uint64_t image)
{
    return map_trashed(m, image) != NULL && map_hidden(m, image) == NULL ? image : NEEDS_LIVE;
}

/* The layer, and all below it. Where nothing changes, it was noted before, and so below. */
static void note(struct needs *n, const struct map *m, uint64_t root, uint32_t number,
                 uint64_t image)
{
    const uint64_t who = name_of(m, image);
    uint64_t *at = place_of(n, m, root, number);

    while (at != NULL && *at < who) {
        *at = who;
        const struct map_layer *l = number != 0 ? map_layer(m, number) : NULL;
        number = l != NULL ? l->parent : MAP_NO_LAYER;
        at = number != MAP_NO_LAYER ? place_of(n, m, root, number) : NULL;
    }
}

void needs_look(struct needs *n, const struct map *m)
{
    const size_t size = ((size_t)m->layers_count + 1) * sizeof(uint64_t);

    if (n->revision == m->revision && n->layers != NULL)
        return;
    needs_free(n);
    n->revision = m->revision;
    n->layers = mem_zalloc(size);
    n->roots = mem_zalloc(size);
    n->of_roots = mem_zalloc(size);
    collect_roots(n, m);
    for (uint32_t i = 0; i < m->layers_count; i++) {
        if (m->layers[i].image != 0)
            note(n, m, m->layers[i].root, m->layers[i].id, m->layers[i].image);
    }
    for (uint32_t i = 0; i < m->snapshots_count; i++)
        note(n, m, m->snapshots[i].root, m->snapshots[i].layer, m->snapshots[i].image);
    for (uint32_t i = 0; i < n->roots_count; i++) {
        const struct map_image *image = map_image(m, n->roots[i]);
        if (image != NULL && image->head == 0)
            note(n, m, image->id, 0, image->id);
    }
}

void needs_free(struct needs *n)
{
    free(n->layers);
    free(n->roots);
    free(n->of_roots);
    *n = (struct needs){0};
}

uint64_t needs_of(const struct needs *n, const struct map *m, uint64_t layer)
{
    const uint64_t root = store_layer_root(layer);
    const uint32_t number = store_layer_number(layer);
    const uint64_t *at = place_of(n, m, root, number);

    check(n->revision == m->revision);
    if (at != NULL)
        return *at;
    return number == 0 && map_image(m, root) != NULL ? name_of(m, root) : 0;
}
