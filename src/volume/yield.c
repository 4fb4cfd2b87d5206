#include "volume/yield.h"

#include <stdio.h>
#include <string.h>

#include "base/log.h"
#include "meta/map/map_backup.h"
#include "meta/map/map_session.h"
#include "meta/read_snapshot.h"
#include "meta/space.h"

enum { YIELD_SUBMIT_S = 5 };

enum shortage {
    SHORTAGE_MILD,  /* a target that has a running job keeps all its snapshots */
    SHORTAGE_QUOTA, /* a run keeps those of the group that it is reading */
    SHORTAGE_DISKS, /* all snapshots go */
};

static enum shortage shortage_of(const struct room_of_pool *room)
{
    const uint64_t reserve = room->total / SPACE_BACKUP_READ_PART;

    if (room->disks_left < reserve)
        return SHORTAGE_DISKS;
    return room->left + room->freeing < reserve ? SHORTAGE_QUOTA : SHORTAGE_MILD;
}

/*
 * In a pool with a quota, a run snapshots each group only in its turn (backup/cluster/run.c). So it
 * is reading the images of its newest snapshots, which were taken at one moment, and needs their
 * older ones as bases.
 */
static bool run_reads_image(const struct map *map, uint32_t target, uint64_t image)
{
    const struct map_backup_target *t = map_backup_target(map, target);
    const struct map_snapshot *newest = NULL;
    char name[META_NAME_MAX];

    if (t == NULL)
        return false;
    map_backup_snapshot_name(target, t->run_last, name);
    for (uint32_t i = map->snapshots_count; i-- > 0;) {
        const struct map_snapshot *s = &map->snapshots[i];
        if (strcmp(s->name, name) != 0)
            continue;
        newest = newest != NULL ? newest : s;
        if (s->made_ms != newest->made_ms)
            return false;
        if (s->image == image)
            return true;
    }
    return false;
}

static bool is_spared(const struct map *map, const struct map_snapshot *s, uint32_t target,
                      enum shortage shortage)
{
    return shortage != SHORTAGE_DISKS && map_backup_snapshot_is_read(map, s) &&
           (shortage == SHORTAGE_MILD || run_reads_image(map, target, s->image));
}

/* A read snapshot takes up more space only while somebody writes to its image. */
static bool is_growing_read_snapshot(const struct map *map, const struct map_snapshot *s)
{
    return read_snapshot_client(s->name) != 0 &&
           map_session_preventing(map, map_image(map, s->image), SESSION_THREAT_OVERWRITE) != NULL;
}

const struct map_snapshot *yield_next(const struct room_table *t, const struct map *map,
                                      uint32_t pool, uint32_t after)
{
    struct room_of_pool room;
    uint32_t target, run;

    if (!room_of_pool(t, map, pool, &room) ||
        room.left + room.freeing + room.relieved >= room.total / SPACE_BACKUP_PART)
        return NULL;
    const enum shortage shortage = shortage_of(&room);
    for (uint32_t i = 0; i < map->snapshots_count; i++) {
        const struct map_snapshot *s = &map->snapshots[i];
        if (s->id <= after || !map_snapshot_is_internal(s) ||
            map_image(map, s->image)->pool != pool)
            continue;
        if (map_backup_snapshot_parse(s->name, &target, &run)
                ? !is_spared(map, s, target, shortage)
                : shortage == SHORTAGE_DISKS && is_growing_read_snapshot(map, s))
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
    yield_submit(
        y,
        (struct meta_command){.kind = META_SNAPSHOT_DELETE, .snapshot_delete = {.snapshot = s->id}},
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
        yield_submit(y,
                     (struct meta_command){
                         .kind = META_EVENT_ADD,
                         .event_add = {.name = META_EVENT_EVERYDAY, .text = y->event, .by = ""}},
                     yield_on_told);
    }
}

void yield_look(struct yield *y)
{
    const struct map *map = y->room->map;

    for (uint32_t i = 0; map->snapshots_count > 0 && i < map->pools_count && y->pool == 0; i++) {
        const struct map_pool *pool = &map->pools[i];
        const struct map_snapshot *first = map_pool_is_led_by(map, pool->id, y->node)
                                               ? yield_next(&y->room->table, map, pool->id, 0)
                                               : NULL;
        if (first == NULL)
            continue;
        snprintf(y->event, sizeof(y->event), "dropped the snapshots of %s: pool %.60s needs space",
                 read_snapshot_client(first->name) != 0 ? "exports and copies" : "backups",
                 pool->name);
        y->pool = pool->id;
        yield_drop(y, first);
    }
}
