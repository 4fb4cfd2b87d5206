/*
 * Completes flattens. The primaries copy what a layer inherits (osd/layers/flatten.c). This file asks
 * them until every PG has finished, and then has the cluster state detach the layer from its parent.
 *
 * The node with the primary of the pool's first PG does the asking. It is harmless if two nodes do.
 * A node asks about one layer at a time, and takes its layers in turn.
 */

#include "client/internal.h"

#include <stdio.h>

#include "meta/level.h"

enum { ASK_S = 3, PAUSE_MS = 200 };

static void flatten_pause(struct client *c)
{
    c->flatten.is_busy = false;
    loop_timer_start(c->loop, &c->flatten.timer, loop_now(c->loop) + PAUSE_MS * NS_PER_MS);
}

static void flatten_submit(struct client *c, struct meta_command command,
                           void (*done)(struct meta_call *call))
{
    c->flatten.call = (struct meta_call){
        .loop = c->loop,
        .command = command,
        .deadline_ns = loop_now(c->loop) + ASK_S * NS_PER_S,
        .done = done,
    };
    c->config.meta->submit(c->config.meta, &c->flatten.call);
}

static void flatten_on_event(struct meta_call *call)
{
    flatten_pause(container_of(call, struct client, flatten.call));
}

/* Only the node whose command detached the layer adds the event. */
static void flatten_on_committed(struct meta_call *call)
{
    struct client *c = container_of(call, struct client, flatten.call);
    const struct meta_command event = {
        .kind = META_EVENT_ADD,
        .event_add = {.name = META_EVENT_EVERYDAY, .text = c->flatten.event, .by = ""}};

    if (call->result.code == 0 && call->result.id != 0)
        flatten_submit(c, event, flatten_on_event);
    else
        flatten_pause(c);
}

static struct meta_command flatten_command(const struct client *c)
{
    const struct client_flatten *f = &c->flatten;

    if (c->map->level < META_LEVEL_ABSENT)
        return (struct meta_command){.kind = META_LAYER_FLATTENED,
                                     .layer_flattened = {.layer = f->step.upper}};
    return (struct meta_command){.kind = META_LAYERS_ADVANCE,
                                 .layers_advance = {&f->step, 1, f->pool, f->departures}};
}

static void flatten_on_fence(struct client_fence *f)
{
    struct client *c = container_of(f, struct client, flatten.fence);

    if (f->result == 0 && !client_layers_wait(c, c->flatten.pool))
        flatten_submit(c, flatten_command(c), flatten_on_committed);
    else
        flatten_pause(c);
}

static void flatten_format_event(struct client *c, uint64_t image)
{
    const struct map_image *i = map_image(c->map, image);
    const struct map_volume *v = i != NULL && i->volume != 0 ? map_volume(c->map, i->volume) : NULL;

    snprintf(c->flatten.event, sizeof(c->flatten.event),
             "%s %.100s is flattened: it needs no other", v != NULL ? "volume" : "image",
             v != NULL   ? v->name
             : i != NULL ? i->name
                         : "");
}

static bool flatten_is_ours(const struct client *c, const struct map_layer *l)
{
    const struct map_image *image = map_image_of_root(c->map, l->root);
    const struct map_pg *pg = image != NULL ? map_pg(c->map, (uint64_t)image->pool << 32) : NULL;
    const struct map_osd *osd = pg != NULL ? map_osd(c->map, pg->primary) : NULL;

    return osd != NULL && osd->node == c->config.node;
}

/* Our next layer after the one that we asked about last, or else our first. NULL: we have none. */
static const struct map_layer *flatten_choose(const struct client *c)
{
    const struct map_layer *first = NULL;

    for (uint32_t i = 0; i < c->map->layers_count; i++) {
        const struct map_layer *l = &c->map->layers[i];
        if (l->flattens == 0 || !flatten_is_ours(c, l) || client_layers_wait(c, l->pool))
            continue;
        if (l->id > c->flatten.step.upper)
            return l;
        if (first == NULL)
            first = l;
    }
    return first;
}

void client_flattens_see_map(struct client *c)
{
    struct client_flatten *f = &c->flatten;

    if (f->is_busy || c->config.node == 0 || c->map == NULL ||
        map_config(c->map, SETTING_PAUSE_FLATTEN) != 0)
        return;
    const struct map_layer *l = flatten_choose(c);
    if (l == NULL)
        return;
    const struct map_pool *pool = map_pool(c->map, l->pool);
    f->is_busy = true;
    f->step = (struct meta_merge_step){.upper = l->id, .finding = META_MERGE_FLATTENED};
    f->pool = l->pool;
    f->departures = pool != NULL ? pool->departures : 0;
    flatten_format_event(c, l->flattens);
    f->fence = (struct client_fence){
        .image = map_image_of_root(c->map, l->root)->id,
        .attempt = l->id,
        .flattens = true,
        .deadline_ns = loop_now(c->loop) + ASK_S * NS_PER_S,
        .done = flatten_on_fence,
    };
    client_fence_start(c, &f->fence);
}

static void flatten_on_timer(struct loop_timer *t)
{
    client_flattens_see_map(container_of(t, struct client, flatten.timer));
}

void client_flattens_open(struct client *c)
{
    loop_timer_init(&c->flatten.timer, flatten_on_timer);
}
