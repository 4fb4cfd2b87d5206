#include "volume/shortage.h"

#include <stdio.h>

#include "base/log.h"
#include "meta/map/map_absent.h"
#include "meta/obstacles.h"
#include "meta/space.h"

enum { SHORTAGE_SUBMIT_S = 5 };

static bool has_layer_jobs(const struct map *map, uint32_t pool)
{
    for (uint32_t i = 0; i < map->layers_count; i++) {
        if (map->layers[i].pool == pool && layer_has_job(&map->layers[i]))
            return true;
    }
    return false;
}

/* Nobody knows how much of an index the images that are being purged take, so they go first. */
static bool is_nearly_full(const struct room_of_pool *room)
{
    return room->left + room->freeing < room->total / SPACE_MERGE_PART ||
           (room->freeing == 0 && room->small_left < room->small_total / SPACE_MERGE_PART);
}

/* It lasts until no job is left, since a merge that stopped halfway would free only a part. */
bool shortage_is_due(const struct room_table *t, const struct map *map, const struct map_pool *pool)
{
    struct room_of_pool room;

    if (!has_layer_jobs(map, pool->id) || map_pool_fallback(map, pool->id) == 0)
        return false;
    return pool->needs_space || (room_of_pool(t, map, pool->id, &room) && is_nearly_full(&room));
}

static void shortage_submit(struct shortage *s, struct meta_command command,
                            void (*done)(struct meta_call *call))
{
    s->is_busy = true;
    s->call = (struct meta_call){
        .loop = s->room->loop,
        .command = command,
        .deadline_ns = loop_now(s->room->loop) + SHORTAGE_SUBMIT_S * NS_PER_S,
        .done = done,
    };
    s->meta->submit(s->meta, &s->call);
}

static void shortage_on_logged(struct meta_call *call)
{
    container_of(call, struct shortage, call)->is_busy = false;
}

static void shortage_on_recorded(struct meta_call *call)
{
    struct shortage *s = container_of(call, struct shortage, call);

    s->is_busy = false;
    if (call->result.code != 0 || call->result.id == 0 || !call->command.pool_shortage.needs_space)
        return;
    log_warn("volume", "%s", s->event);
    shortage_submit(s,
                    (struct meta_command){
                        .kind = META_EVENT_ADD,
                        .event_add = {.name = META_EVENT_EVERYDAY, .text = s->event, .by = ""}},
                    shortage_on_logged);
}

void shortage_look(struct shortage *s)
{
    const struct map *map = s->room->map;

    for (uint32_t i = 0; i < map->pools_count && !s->is_busy; i++) {
        const struct map_pool *pool = &map->pools[i];
        if (!map_pool_is_led_by(map, pool->id, s->node) ||
            shortage_is_due(&s->room->table, map, pool) == pool->needs_space)
            continue;
        snprintf(s->event, sizeof(s->event),
                 "merges and flattens go on without osd.%u: pool %.60s needs space",
                 map_pool_fallback(map, pool->id), pool->name);
        shortage_submit(s,
                        (struct meta_command){.kind = META_POOL_SHORTAGE,
                                              .pool_shortage = {pool->id, !pool->needs_space}},
                        shortage_on_recorded);
    }
}
