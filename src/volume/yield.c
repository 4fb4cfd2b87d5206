#include "volume/yield.h"

#include <stdio.h>

#include "base/log.h"
#include "meta/map/map_backup.h"
#include "meta/space.h"

enum { YIELD_SUBMIT_S = 5 };

const struct map_snapshot *yield_next(const struct room_table *t, const struct map *map,
                                      uint32_t pool, uint32_t after)
{
    struct room_of_pool room;
    uint32_t target, run;

    if (!room_of_pool(t, map, pool, &room) ||
        room.left + room.freeing + room.relieved >= room.total / SPACE_BACKUP_PART)
        return NULL;
    const bool is_urgent = room.left + room.freeing < room.total / SPACE_BACKUP_READ_PART;
    for (uint32_t i = 0; i < map->snapshots_count; i++) {
        const struct map_snapshot *s = &map->snapshots[i];
        if (s->id > after && map_backup_snapshot_parse(s->name, &target, &run) &&
            map_image(map, s->image)->pool == pool &&
            (is_urgent || !map_backup_snapshot_is_read(map, s)))
            return s;
    }
    return NULL;
}

static void yield_submit(struct yield *y, struct meta_command command,
                         void (*done)(struct meta_call *call))
{
    y->call = (struct meta_call){
        .loop = y->room->loop,
        .command = command,
        .deadline_ns = loop_now(y->room->loop) + YIELD_SUBMIT_S * NS_PER_S,
        .done = done,
    };
    y->meta->submit(y->meta, &y->call);
}

static void yield_on_told(struct meta_call *call)
{
    container_of(call, struct yield, call)->pool = 0;
}

static void yield_on_dropped(struct meta_call *call);

static void yield_drop(struct yield *y, const struct map_snapshot *s)
{
    y->last = s->id;
    yield_submit(y, (struct meta_command){.kind = META_SNAPSHOT_DELETE, .image = s->id},
                 yield_on_dropped);
}

static void yield_on_dropped(struct meta_call *call)
{
    struct yield *y = container_of(call, struct yield, call);
    const struct map_snapshot *next = yield_next(&y->room->table, y->room->map, y->pool, y->last);

    if (call->result.code != 0) {
        y->pool = 0;
    } else if (next != NULL) {
        yield_drop(y, next);
    } else {
        log_info("volume", "%s", y->event);
        yield_submit(
            y,
            (struct meta_command){
                .kind = META_EVENT_ADD, .name = META_EVENT_EVERYDAY, .value = y->event, .by = ""},
            yield_on_told);
    }
}

void yield_look(struct yield *y)
{
    const struct map *map = y->room->map;

    for (uint32_t i = 0; map->backup_targets_count > 0 && i < map->pools_count && y->pool == 0;
         i++) {
        const struct map_pool *pool = &map->pools[i];
        const struct map_snapshot *first = map_pool_is_led_by(map, pool->id, y->node)
                                               ? yield_next(&y->room->table, map, pool->id, 0)
                                               : NULL;
        if (first == NULL)
            continue;
        snprintf(y->event, sizeof(y->event),
                 "dropped the snapshots of backups: pool %.60s needs space", pool->name);
        y->pool = pool->id;
        yield_drop(y, first);
    }
}
