#include "client/internal.h"

#include <errno.h>
#include <stdio.h>

#include "base/mutant.h"
#include "meta/level.h"
#include "meta/map/map_absent.h"

/*
 * Completes merges and flattens of snapshot layers: asks the primaries whether they have finished,
 * and then tells the cluster state.
 *
 * A layer that is being merged (`folds`, osd/layers/fold.c) is removed from the state when no PG
 * has an object of it left. A layer that is being flattened (osd/layers/flatten.c) is detached from
 * its parent when every PG has copied the inherited data. The node with the primary of the pool's
 * first PG does the asking. It is harmless if two nodes do.
 *
 * From feature level 5, this file handles only flattens, and fold_batch.c has the merges.
 */

enum { FOLD_ASK_S = 3, FOLD_ASK_EACH_MS = 100, FOLD_AGAIN_MS = 200 };

bool client_folds_wait(const struct client *c, uint32_t pool)
{
    return map_pool_awaited(c->map, pool) != 0 && RULE(commit_waits_for_absent);
}

static bool fold_is_ours(const struct client *c, const struct map_layer *l)
{
    const struct map_image *image = map_image_of_root(c->map, l->root);
    const struct map_pg *pg = image != NULL ? map_pg(c->map, (uint64_t)image->pool << 32) : NULL;
    const struct map_osd *osd = pg != NULL ? map_osd(c->map, pg->primary) : NULL;

    return osd != NULL && osd->node == c->config.node;
}

static void fold_wait(struct client *c)
{
    c->fold.is_busy = false;
    loop_timer_start(c->loop, &c->fold.timer, loop_now(c->loop) + FOLD_AGAIN_MS * NS_PER_MS);
}

static void fold_on_noted(struct meta_call *call)
{
    fold_wait(container_of(call, struct client, fold.call));
}

static void fold_submit(struct client *c, const struct meta_command *command,
                        void (*done)(struct meta_call *call))
{
    c->fold.call = (struct meta_call){
        .loop = c->loop,
        .command = *command,
        .deadline_ns = loop_now(c->loop) + FOLD_ASK_S * NS_PER_S,
        .done = done,
    };
    c->config.meta->submit(c->config.meta, &c->fold.call);
}

/* Whoever cut a clone loose says so: operators wait for that. */
static void fold_on_told(struct meta_call *call)
{
    struct client *c = container_of(call, struct client, fold.call);

    if (call->result.code != 0 || call->result.id == 0 || !c->fold.fence.flattens) {
        fold_wait(c);
        return;
    }
    fold_submit(
        c,
        &(struct meta_command){
            .kind = META_EVENT_ADD, .name = META_EVENT_EVERYDAY, .value = c->fold.event, .by = ""},
        fold_on_noted);
}

static void fold_on_asked(struct client_fence *f)
{
    struct client *c = container_of(f, struct client, fold.fence);

    if (f->result != 0 || client_folds_wait(c, c->fold.pool)) {
        fold_wait(c); /* another one may be further */
        return;
    }
    if (c->fold.fence.flattens && c->map->level >= META_LEVEL_ABSENT) {
        c->fold.step =
            (struct meta_merge_step){.upper = c->fold.layer, .finding = META_MERGE_FLATTENED};
        fold_submit(c,
                    &(struct meta_command){
                        .kind = META_LAYERS_ADVANCE,
                        .layers_advance = {&c->fold.step, 1, c->fold.pool, c->fold.departures}},
                    fold_on_told);
        return;
    }
    fold_submit(c,
                &(struct meta_command){.kind = c->fold.fence.flattens ? META_LAYER_FLATTENED
                                                                      : META_LAYER_FOLDED,
                                       .layer = c->fold.layer},
                fold_on_told);
}

static void fold_word_event(struct client *c, uint64_t image)
{
    const struct map_image *i = map_image(c->map, image);
    const struct map_volume *v = i != NULL && i->volume != 0 ? map_volume(c->map, i->volume) : NULL;

    snprintf(c->fold.event, sizeof(c->fold.event), "%s %.100s is flattened: it needs no other",
             v != NULL ? "volume" : "image",
             v != NULL   ? v->name
             : i != NULL ? i->name
                         : "");
}

/*
 * Ours in turn, as the OSDs bring them down: those of other nodes hold up none of them. Up to release
 * 0.3, OSDs remember only the last 64 layers that they have finished. So the more there are, the longer
 * it takes until each of those OSDs has come by the one that we ask about.
 */
void client_folds_see_map(struct client *c)
{
    const struct map *map = c->map;
    const struct map_layer *l = NULL;
    uint64_t count = 0;

    if (c->fold.is_busy || c->config.node == 0 || map == NULL)
        return;
    const bool flattens = map_config(map, SETTING_PAUSE_FLATTEN) == 0;
    const bool merges = map_config(map, SETTING_PAUSE_MERGE) == 0 && map->level < META_LEVEL_MERGES;
    for (uint32_t i = 0; i < map->layers_count; i++) { /* the next one, or the first */
        const struct map_layer *other = &map->layers[i];
        bool is_next = l == NULL || (l->id <= c->fold.layer && other->id > c->fold.layer);
        const bool goes_on = other->flattens != 0 ? flattens : other->folds && merges;
        count += goes_on && map->level < META_LEVEL_JOBS;
        if (goes_on && is_next && fold_is_ours(c, other) && !client_folds_wait(c, other->pool))
            l = other;
    }
    if (l == NULL)
        return;
    c->fold.is_busy = true;
    c->fold.layer = l->id;
    c->fold.pool = l->pool;
    const struct map_pool *pool = map_pool(map, l->pool);
    c->fold.departures = pool != NULL ? pool->departures : 0;
    if (l->flattens != 0)
        fold_word_event(c, l->flattens);
    c->fold.fence = (struct client_fence){
        .image = map_image_of_root(map, l->root)->id,
        .attempt = l->id,
        .folds = true,
        .flattens = l->flattens != 0,
        .deadline_ns =
            loop_now(c->loop) + FOLD_ASK_S * NS_PER_S + count * FOLD_ASK_EACH_MS * NS_PER_MS,
        .done = fold_on_asked,
    };
    client_fence_start(c, &c->fold.fence);
}

static void fold_on_timer(struct loop_timer *t)
{
    client_folds_see_map(container_of(t, struct client, fold.timer));
}

void client_folds_open(struct client *c)
{
    loop_timer_init(&c->fold.timer, fold_on_timer);
}
