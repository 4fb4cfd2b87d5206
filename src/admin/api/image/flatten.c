/*
 * Routes that start and cancel the flattening of a clone, which makes it independent of its source
 * (meta/apply/apply_flatten.c). In their paths a volume is volume:NAME, as in the snapshot routes.
 *
 * This file also finds the snapshot or image that the API shows as a clone's source.
 */

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "admin/internal.h"
#include "admin/json.h"
#include "base/layer.h"
#include "base/pool.h"

/* ---- Beginning, and giving up ---- */

static void flatten_command(struct admin_op *op, bool gives_up)
{
    const struct map_image *i = admin_image_of_subject(op->admin->map, op->name);

    if (i == NULL) {
        admin_answer_not_found(op, "image");
        return;
    }
    op->u.call.command = (struct meta_command){
        .kind = META_IMAGE_FLATTEN, .image_flatten = {.image = i->id, .cancel = gives_up}};
    admin_submit(op);
}

static void admin_image_flatten(struct admin_op *op)
{
    flatten_command(op, false);
}

static void admin_image_flatten_end(struct admin_op *op)
{
    flatten_command(op, true);
}

static void admin_image_flattens(struct admin_op *op)
{
    admin_answer(op, 200,
                 json_pack("{s:s, s:b}", "name", op->name, "flattening",
                           !op->u.call.command.image_flatten.cancel));
}

/* ---- What an image shares ---- */

static uint64_t layer_of(const struct map_snapshot *t)
{
    return store_layer(t->root, t->layer);
}

static int by_layer_then_age(const void *a, const void *b)
{
    const struct map_snapshot *x = *(const struct map_snapshot *const *)a;
    const struct map_snapshot *y = *(const struct map_snapshot *const *)b;

    if (layer_of(x) != layer_of(y))
        return layer_of(x) < layer_of(y) ? -1 : 1;
    return (x->id > y->id) - (x->id < y->id);
}

static void sort_snapshots(struct admin_origins *o)
{
    const size_t item_size = sizeof(const struct map_snapshot *);

    o->snapshots = mem_zalloc((o->map->snapshots_count + (size_t)1) * item_size);
    for (uint32_t n = 0; n < o->map->snapshots_count; n++)
        o->snapshots[n] = &o->map->snapshots[n];
    qsort(o->snapshots, o->map->snapshots_count, item_size, by_layer_then_age);
}

void admin_origins_deinit(struct admin_origins *o)
{
    free(o->snapshots);
}

/* The newest snapshot that was taken of this layer, and not of this image. */
static const struct map_snapshot *find_snapshot(struct admin_origins *o, uint64_t layer,
                                                uint64_t image)
{
    uint32_t low = 0, high = o->map->snapshots_count;

    if (o->snapshots == NULL)
        sort_snapshots(o);
    while (low < high) {
        const uint32_t mid = low + (high - low) / 2;
        if (layer_of(o->snapshots[mid]) <= layer)
            low = mid + 1;
        else
            high = mid;
    }
    for (; low > 0 && layer_of(o->snapshots[low - 1]) == layer; low--)
        if (o->snapshots[low - 1]->image != image &&
            !map_snapshot_is_internal(o->snapshots[low - 1]))
            return o->snapshots[low - 1];
    return NULL;
}

/* The newest snapshot of another image that it lies on; or, if that was deleted, the image. */
json_t *admin_json_clone_of(struct admin_origins *o, const struct map_image *i)
{
    const struct map *m = o->map;
    const struct map_snapshot *best = NULL;
    const struct map_snapshot *source = map_snapshot(m, i->source_snapshot); /* saves the search */
    bool lies_on_root = false;

    if (i->root == i->id)
        return json_null();
    for (uint64_t at = store_layer(i->root, i->head); best == NULL && at != 0;
         at = map_layer_below(m, at)) {
        best = source == NULL           ? find_snapshot(o, at, i->id)
               : layer_of(source) == at ? source
                                        : NULL;
        lies_on_root = store_layer_number(at) == 0;
    }
    const struct map_image *of = map_image(m, best != NULL ? best->image : i->root);
    if (of == NULL || (best == NULL && !lies_on_root))
        return json_null();
    const char *name = map_image_title(m, of);
    return best != NULL ? json_sprintf("%s@%s", name, best->name) : json_string(name);
}

/* ---- Routes ---- */

const struct route flatten_routes[] = {
    {ROUTE(POST, "images/{name}/flatten", ROLE_OPERATOR, SCOPE_IMAGE, "began to flatten image"),
     .event_flags = EVENT_EVERYDAY, .id = "flattenClone", .summary = "Flatten a clone",
     .returns = "Flattening", .start = admin_image_flatten, .finish = admin_image_flattens},

    {ROUTE(DELETE, "images/{name}/flatten", ROLE_OPERATOR, SCOPE_IMAGE, "gave up flattening image"),
     .event_flags = EVENT_EVERYDAY, .id = "cancelFlattening", .summary = "Cancel flattening",
     .returns = "Flattening", .start = admin_image_flatten_end, .finish = admin_image_flattens},
    {0},
};
