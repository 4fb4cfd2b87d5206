/*
 * Commands that flatten a clone, which makes it independent of the image that it was cloned from.
 *
 * OSDs copy the inherited data into the clone's lowest own layer (osd/layers/flatten.c), while
 * clients write to the clone. Then that layer is detached from its parent. The clone's layers keep
 * the ID of their *root*, the original image, which need not exist any more. So blocks keep their
 * checksums, and objects their PGs.
 */

#include <errno.h>
#include <stdlib.h>

#include "base/mutant.h"
#include "meta/apply/apply_absent.h"
#include "meta/state/state_internal.h"

/* The newest layer that both lie on. The number of a layer is higher than those of all below. */
static uint32_t newest_common(struct meta_state *s, uint32_t a, uint32_t b)
{
    struct map_layer l;

    while (a != b) {
        uint32_t *higher = a > b ? &a : &b;
        if (!state_layer_get(s, *higher, &l) || l.parent == MAP_NO_LAYER)
            return 0;
        *higher = l.parent;
    }
    return a;
}

/* Nothing but the layer on top of it needs this one: it is about to become one with that. */
static bool is_for_one(struct meta_state *s, uint64_t root, uint32_t number)
{
    uint32_t count;

    free(state_layers_on(s, root, number, &count));
    return count == 1 && !apply_layer_is_named(s, root, number);
}

/* The lowest layer that nobody needs but this image and those that began as its clones. */
static bool lowest_own(struct meta_state *s, const struct map_image *i, struct map_layer *l)
{
    uint32_t count, number = i->head;
    uint64_t *ids = state_snapshots_list_all(s, i->id, &count);
    struct map_snapshot t;

    for (uint32_t n = 0; n < count; n++) {
        if (state_snapshot_get(s, (uint32_t)ids[n], &t))
            number = newest_common(s, number, t.layer);
    }
    free(ids);
    bool is_found = number != 0 && state_layer_get(s, number, l);
    while (is_found && l->parent != 0 && l->parent != MAP_NO_LAYER &&
           is_for_one(s, i->root, l->parent))
        is_found = state_layer_get(s, l->parent, l);
    return is_found;
}

static bool layer_of_job(struct meta_state *s, const struct map_image *i, struct map_layer *l)
{
    uint32_t count;
    uint64_t *ids = state_layers_of(s, i->root, &count);
    bool is_found = false;

    for (uint32_t n = 0; n < count && !is_found; n++)
        is_found = state_layer_get(s, (uint32_t)ids[n], l) && l->flattens == i->id;
    free(ids);
    return is_found;
}

/* What it has got stays, and the layer below may have waited for this. */
void apply_flatten_end(struct meta_state *s, const struct map_image *i)
{
    struct map_layer l;

    if (i->head == 0 || !layer_of_job(s, i, &l))
        return;
    l.flattens = l.flattens_ms = 0;
    state_layer_put(s, &l);
    if (l.parent != MAP_NO_LAYER)
        apply_layers_tidy(s, l.root, l.parent);
}

static void flatten_begin(struct meta_state *s, const struct meta_command *c,
                          const struct map_image *i, struct meta_result *r)
{
    struct map_layer l = {0};
    struct map_volume v;

    if (i->root == i->id)
        meta_refuse(r, -EINVAL, REASON_NOT_A_CLONE, "%.64s is not a clone: it needs no other image",
                    apply_image_title(s, i, &v));
    else if (!lowest_own(s, i, &l) || l.parent == MAP_NO_LAYER)
        meta_refuse(r, -EINVAL, REASON_NOT_A_CLONE, "%.64s needs no other image any more",
                    apply_image_title(s, i, &v));
    else if (apply_layer_lies_on_damage(s, &l) && RULE(damaged_layer_stays))
        meta_refuse(r, -EINVAL, REASON_NOT_APPLICABLE,
                    "%.64s shares data that was damaged when a disk was lost",
                    apply_image_title(s, i, &v));
    if (r->code != 0)
        return;
    l.flattens = i->id;
    l.flattens_ms = c->time_ms != 0 ? c->time_ms : 1;
    state_layer_put(s, &l);
    r->id = l.id;
}

void apply_image_flatten(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_image_flatten *a = &c->image_flatten;
    struct map_image i;
    struct map_volume v;
    struct map_layer l = {0};

    if (!state_image_get(s, a->image, &i)) {
        meta_refuse(r, -ENOENT, REASON_IMAGE_MISSING, "there is no image with number %llu",
                    (unsigned long long)a->image);
        return;
    }
    bool is_under_way = layer_of_job(s, &i, &l);
    if (a->cancel && !is_under_way)
        meta_refuse(r, -ENOENT, REASON_JOB_MISSING, "%.64s is not being flattened",
                    apply_image_title(s, &i, &v));
    else if (a->cancel)
        apply_flatten_end(s, &i);
    else if (!is_under_way)
        flatten_begin(s, c, &i, r);
    if (r->code == 0 && is_under_way)
        r->id = l.id;
}

/* All that showed through from below is in it. */
bool apply_flatten_commit(struct meta_state *s, uint32_t number)
{
    struct map_layer l;

    if (!state_layer_get(s, number, &l) || l.flattens == 0)
        return false;
    const uint32_t below = l.parent;
    l.parent = MAP_NO_LAYER;
    l.flattens = l.flattens_ms = 0;
    state_layer_put(s, &l);
    apply_layer_filled(s, l.root, l.id);
    apply_layers_tidy(s, l.root, below);
    apply_hidden_collect(s, l.root);
    return true;
}

void apply_layer_flattened(struct meta_state *s, const struct meta_command *c,
                           struct meta_result *r)
{
    const struct meta_layer_flattened *a = &c->layer_flattened;

    if (a->layer <= UINT32_MAX && apply_flatten_commit(s, (uint32_t)a->layer))
        r->id = a->layer;
    else
        meta_refuse(r, -ESTALE, REASON_OUTDATED, "layer %llu is not being flattened",
                    (unsigned long long)a->layer);
}
