/* Clones that are cut loose from the images that they began with (meta/apply_flatten.c). In paths a
 * volume is volume:NAME, as where snapshots are taken. */

#include <stdio.h>
#include <string.h>

#include "admin/internal.h"
#include "admin/json.h"
#include "base/layer.h"

/* ---- Beginning, and giving up ---- */

static void flatten_command(struct admin_op *op, bool gives_up)
{
    const struct map_image *i = admin_image_of_subject(op->admin->map, op->name);

    if (i == NULL) {
        admin_answer_not_found(op, "image");
        return;
    }
    op->u.call.command.kind = META_IMAGE_FLATTEN;
    op->u.call.command.image = i->id;
    op->u.call.command.lost = gives_up;
    admin_submit(op);
}

void admin_image_flatten(struct admin_op *op)
{
    flatten_command(op, false);
}

void admin_image_flatten_end(struct admin_op *op)
{
    flatten_command(op, true);
}

void admin_image_flattens(struct admin_op *op)
{
    admin_answer(op, 200,
                 json_pack("{s:s, s:b}", "name", op->name, "flattening", !op->u.call.command.lost));
}

/* ---- What an image shares ---- */

enum { LAYERS_SOME = 64 };

/* Numbers of the layers from `*at` down; each is higher than those below. */
static uint32_t next_layers(const struct map *m, uint64_t *at, uint32_t numbers[LAYERS_SOME])
{
    uint32_t count = 0;

    for (; *at != 0 && count < LAYERS_SOME; *at = map_layer_below(m, *at))
        numbers[count++] = store_layer_number(*at);
    return count;
}

/* The snapshot of another image that was taken of the first of these layers that has one. There may be thousands of
 * snapshots, and as many images are asked for at once. */
static const struct map_snapshot *find_snapshot(const struct map *m, const struct map_image *i,
                                                const uint32_t *numbers, uint32_t count)
{
    const struct map_snapshot *best = NULL;

    for (uint32_t n = 0; n < m->snapshots_count; n++) {
        const struct map_snapshot *t = &m->snapshots[n];
        uint32_t k = 0;
        if (t->root != i->root || t->image == i->id)
            continue;
        while (k < count && numbers[k] > t->layer)
            k++;
        if (k == count || numbers[k] != t->layer)
            continue;
        best = t;
        count = k + 1;
    }
    return best;
}

/* The newest snapshot of another image that it lies on; or, if that was deleted, the image. */
json_t *admin_json_clone_of(const struct map *m, const struct map_image *i)
{
    const struct map_snapshot *best = NULL;
    uint64_t at = store_layer(i->root, i->head);
    uint32_t numbers[LAYERS_SOME], count = 0;

    if (i->root == i->id)
        return json_null();
    while (best == NULL && at != 0) {
        count = next_layers(m, &at, numbers);
        best = find_snapshot(m, i, numbers, count);
    }
    const bool lies_on_root = count > 0 && numbers[count - 1] == 0;
    const struct map_image *of = map_image(m, best != NULL ? best->image : i->root);
    if (of == NULL || (best == NULL && !lies_on_root))
        return json_null();
    const struct map_trashed *t = map_trashed(m, of->id);
    const struct map_volume *v = of->volume != 0 ? map_volume(m, of->volume) : NULL;
    const char *name = t != NULL ? t->name : v != NULL ? v->name : of->name;
    return best != NULL ? json_sprintf("%s@%s", name, best->name) : json_string(name);
}

/* ---- How far it is ---- */

/* PGs in which the layer has everything, as their disks say. */
static uint64_t count_done(const struct map *m, const struct room_table *room, uint32_t layer)
{
    uint64_t done = 0;

    for (uint32_t i = 0; i < m->osds_count; i++) {
        const struct wire_osd_room *o = room_of_osd(room, m->osds[i].id);
        done += o != NULL && o->flattens == layer ? o->flattened_pgs : 0;
    }
    return done;
}

bool admin_flatten_job(const struct map *m, const struct room_table *room,
                       const struct map_layer *l, uint64_t now_ms, struct flatten_job *job)
{
    const struct map_image *i = map_image(m, l->flattens);
    const struct map_pool *pool = map_pool(m, l->pool);
    struct room_of_pool left;

    if (i == NULL || pool == NULL)
        return false;
    map_subject(m, i, job->name);
    const uint64_t done = count_done(m, room, l->id), all = pool->pg_count;
    const uint64_t took_ms = now_ms > l->flattens_ms ? now_ms - l->flattens_ms : 0;
    job->percent = done < all ? (int)(done * 100 / all) : 99; /* the state has yet to hear of it */
    job->eta_s = UINT64_MAX;
    if (done > 0 && done <= all)
        job->eta_s = took_ms * (all - done) / done / 1000 + 1;
    job->is_full = room_of_pool(room, m, pool->id, &left) && left.left == 0;
    return true;
}
