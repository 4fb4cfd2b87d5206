#include "volume/trash.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/layer.h"
#include "base/log.h"
#include "base/pool.h"
#include "meta/space.h"
#include "volume/bucket/bucket.h"

enum {
    TRASH_LOOK_MS = 1000,
    TRASH_SETTLE_MS = 3000, /* until the disks say how much was given back */
    TRASH_AGAIN_S = 30,
    TRASH_SUBMIT_S = 5,
};

/* ---- Which one, and when ---- */

bool trash_is_wanted(const struct room_table *t, const struct map *map, uint32_t pool)
{
    struct room_of_pool room;

    return map_trash_oldest(map, pool) != NULL && room_of_pool(t, map, pool, &room) &&
           room.left + room.freeing + room.relieved < room.total / SPACE_TRASH_PART;
}

bool trash_want_lasts(struct trash_want *w, uint32_t pool, bool is_wanted, uint64_t now_ns)
{
    if (!is_wanted || w->pool != pool || w->since_ns == 0)
        *w = (struct trash_want){.pool = pool, .since_ns = is_wanted ? now_ns : 0};
    return is_wanted && now_ns - w->since_ns >= TRASH_WANT_MS * NS_PER_MS;
}

bool trash_want_outlasts_garbage(const struct trash_want *w, uint64_t now_ns)
{
    return w->since_ns != 0 &&
           now_ns - w->since_ns >= BUCKET_GARBAGE_S * NS_PER_S + TRASH_WANT_MS * NS_PER_MS;
}

const struct map_trashed *trash_gives_way(const struct map *map, const uint64_t *images,
                                          const uint64_t *blocks, uint32_t count)
{
    const struct map_trashed *best = NULL;

    for (uint32_t i = 0; i < count; i++) {
        const struct map_trashed *t = blocks[i] > 0 ? map_trashed(map, images[i]) : NULL;
        if (t == NULL || (best != NULL && t->deleted_ms >= best->deleted_ms))
            continue;
        const struct map_image *clone = map_clone_of(map, t->id); /* has to go first */
        t = clone != NULL ? map_trashed(map, clone->id) : t;
        best = t != NULL && !t->is_hidden ? t : best;
    }
    return best;
}

/* ---- Purging it ---- */

static void trash_forget(struct trash *t)
{
    free(t->layers);
    free(t->images);
    free(t->blocks);
    t->layers = t->images = t->blocks = NULL;
}

static void trash_end(struct trash *t)
{
    t->state = TRASH_IDLE;
}

static void trash_end_in_vain(struct trash *t)
{
    t->wants[t->turn - 1].again_ns = loop_now(t->room->loop) + TRASH_AGAIN_S * NS_PER_S;
    trash_end(t);
}

static void trash_submit(struct trash *t, struct meta_command command,
                         void (*done)(struct meta_call *call))
{
    t->call = (struct meta_call){
        .loop = t->room->loop,
        .command = command,
        .deadline_ns = loop_now(t->room->loop) + TRASH_SUBMIT_S * NS_PER_S,
        .done = done,
    };
    t->meta->submit(t->meta, &t->call);
}

static void trash_on_told(struct meta_call *call)
{
    trash_end(container_of(call, struct trash, call));
}

static void trash_on_purged(struct meta_call *call)
{
    struct trash *t = container_of(call, struct trash, call);

    if (call->result.code != 0) {
        trash_end(t);
        return;
    }
    log_info("volume", "%s", t->event);
    trash_submit(t,
                 (struct meta_command){
                     .kind = META_EVENT_ADD,
                     .event_add = {.name = META_EVENT_EVERYDAY, .text = t->event, .by = ""}},
                 trash_on_told);
}

static void trash_on_usage(struct client_usage *usage)
{
    struct trash *t = container_of(usage, struct trash, usage);
    const struct map *map = t->room->map;
    const struct map_trashed *image =
        usage->result == 0 ? trash_gives_way(map, t->images, t->blocks, usage->count) : NULL;
    const struct map_image *row = image != NULL ? map_image(map, image->id) : NULL;
    const struct map_pool *pool = row != NULL ? map_pool(map, row->pool) : NULL;

    trash_forget(t);
    if (pool == NULL) {
        trash_end_in_vain(t);
        return;
    }
    snprintf(t->event, sizeof(t->event),
             "purged image %.50s from the trash: pool %.30s needs space", image->name, pool->name);
    t->image = image->id;
    t->state = TRASH_SURVEYING;
    garbage_survey_start(&t->garbage, map);
}

static void trash_add_layer(struct trash *t, uint32_t pool, uint64_t layer)
{
    const struct map *map = t->room->map;
    const uint64_t needs = needs_of(&t->needs, map, layer);
    const struct map_image *image =
        needs != 0 && map_trashed(map, needs) != NULL ? map_image(map, needs) : NULL;

    if (image == NULL || image->pool != pool)
        return;
    t->images[t->layers_count] = image->id;
    t->layers[t->layers_count++] = layer;
}

/* Which images hold on to data that only the trash needs? */
static void trash_ask(struct trash *t, uint32_t pool)
{
    const struct map *map = t->room->map;
    const size_t most = (size_t)map->trash_count + map->layers_count;

    t->state = TRASH_CHOOSING;
    t->pool = pool;
    t->layers = mem_zalloc(most * sizeof(*t->layers));
    t->images = mem_zalloc(most * sizeof(*t->images));
    t->blocks = mem_zalloc(most * sizeof(*t->blocks));
    t->layers_count = 0;
    needs_look(&t->needs, map);
    for (uint32_t i = 0; i < map->trash_count; i++)
        trash_add_layer(t, pool, store_layer(map->trash[i].id, 0));
    for (uint32_t i = 0; i < map->layers_count; i++)
        trash_add_layer(t, pool, store_layer(map->layers[i].root, map->layers[i].id));
    t->usage =
        (struct client_usage){.layers = t->layers,
                              .blocks = t->blocks,
                              .count = t->layers_count,
                              .deadline_ns = loop_now(t->room->loop) + TRASH_SUBMIT_S * NS_PER_S,
                              .done = trash_on_usage};
    client_usage_start(t->client, &t->usage);
}

static void trash_purge(struct trash *t)
{
    t->state = TRASH_PURGING;
    trash_submit(
        t, (struct meta_command){.kind = META_IMAGE_PURGE, .image_purge = {.image = t->image}},
        trash_on_purged);
}

static bool trash_is_wanted_without_garbage(const struct trash *t, uint64_t now)
{
    const bool may_have_garbage =
        t->garbage.has_gaps || garbage_survey_has_found(&t->garbage, t->pool);
    struct room_table later;

    if (may_have_garbage && !trash_want_outlasts_garbage(&t->wants[t->turn - 1], now))
        return false;
    room_table_copy(&later, &t->room->table);
    garbage_survey_apply(&t->garbage, t->room->map, &later);
    const bool is_wanted = trash_is_wanted(&later, t->room->map, t->pool);
    room_table_free(&later);
    return is_wanted;
}

static void trash_step(struct trash *t, uint64_t now)
{
    if (t->state == TRASH_SURVEYING && garbage_survey_is_done(&t->garbage)) {
        t->state = TRASH_SETTLING;
        t->settled_ns = now + TRASH_SETTLE_MS * NS_PER_MS;
    } else if (t->state == TRASH_SETTLING && now >= t->settled_ns) {
        if (trash_is_wanted_without_garbage(t, now))
            trash_purge(t);
        else
            trash_end_in_vain(t);
    }
}

static void trash_on_timer(struct loop_timer *timer)
{
    struct trash *t = container_of(timer, struct trash, timer);
    const struct map *map = t->room->map;
    const uint64_t now = loop_now(t->room->loop);

    loop_timer_start(t->room->loop, &t->timer,
                     loop_period_end(t->room->loop, TRASH_LOOK_MS * NS_PER_MS));
    if (map == NULL)
        return;
    const uint32_t count = map->pools_count < META_POOLS_MAX ? map->pools_count : META_POOLS_MAX;
    for (uint32_t first = t->turn, n = 0; n < count; n++) {
        const uint32_t i = (first + n) % count, pool = map->pools[i].id;
        bool is_wanted = map->trash_count > 0 && map_pool_is_led_by(map, pool, t->node) &&
                         trash_is_wanted(&t->room->table, map, pool);
        if (trash_want_lasts(&t->wants[i], pool, is_wanted, now) && t->state == TRASH_IDLE &&
            now >= t->wants[i].again_ns) {
            t->turn = i + 1;
            trash_ask(t, pool);
        }
    }
    trash_step(t, now);
    yield_look(&t->yield);
    shortage_look(&t->shortage);
    adoption_look(&t->adoption, map);
}

void trash_open(struct trash *t, const struct room *room, struct client *client,
                struct meta_access *meta, uint32_t node)
{
    t->room = room;
    t->client = client;
    t->meta = meta;
    t->node = node;
    t->yield = (struct yield){.room = room, .meta = meta, .node = node};
    t->shortage = (struct shortage){.room = room, .meta = meta, .node = node};
    t->garbage.config = (struct volumes_config){
        .loop = room->loop, .net = room->net, .client = client, .meta = meta};
    t->adoption = (struct adoption){.config = t->garbage.config, .node = node};
    loop_timer_init(&t->timer, trash_on_timer);
    loop_timer_start(room->loop, &t->timer, loop_now(room->loop) + TRASH_LOOK_MS * NS_PER_MS);
}

void trash_close(struct trash *t)
{
    trash_forget(t);
    garbage_survey_close(&t->garbage);
    adoption_close(&t->adoption);
    needs_free(&t->needs);
}
