/*
 * Tracks an OSD's merges and flattens of snapshot layers: which layers a PG has finished, and which
 * obstacles (meta/obstacles.h) block the others.
 */

#include "osd/layers/layers.h"

#include <errno.h>
#include <string.h>

#include "base/mark.h"
#include "base/pool.h"
#include "meta/map/map_absent.h"
#include "osd/internal.h"
#include "osd/layers/layer_set.h"
#include "osd/pg.h"
#include "osd/scrub/repair.h"

enum {
    STUCK_TURNS = 6, /* a second or more apart */
    STUCK_OBJECT_S = 10,
};

bool osd_layer_jobs_wait(const struct osd_pg *pg)
{
    const bool waits = map_pg_awaited(pg->osd->map, &pg->view) != 0;

    MARK_IF(waits, layer_job_waits_for_an_absent_disk);
    return waits;
}

/* Where the layer is, or would be. */
static uint32_t set_index(const struct layer_set *set, uint32_t layer)
{
    uint32_t low = 0, high = set->count;

    while (low < high) {
        const uint32_t mid = low + (high - low) / 2;
        if (set->ids[mid] < layer)
            low = mid + 1;
        else
            high = mid;
    }
    return low;
}

bool layer_set_has(const struct layer_set *set, uint32_t layer)
{
    const uint32_t i = set_index(set, layer);

    return i < set->count && set->ids[i] == layer;
}

static void set_make_space(struct layer_set *set, const struct map *m)
{
    uint32_t kept = 0;

    for (uint32_t i = 0; i < set->count; i++) {
        if (layer_has_job(map_layer(m, set->ids[i])))
            set->ids[kept++] = set->ids[i];
    }
    set->count = kept;
    set->capacity = 2 * kept + 16;
    set->ids = mem_realloc(set->ids, set->capacity * sizeof(*set->ids));
}

void layer_set_add(struct layer_set *set, const struct map *m, uint32_t layer)
{
    if (set->count == set->capacity)
        set_make_space(set, m);
    const uint32_t i = set_index(set, layer);
    memmove(set->ids + i + 1, set->ids + i, (set->count++ - i) * sizeof(*set->ids));
    set->ids[i] = layer;
}

static void clear_obstacles(struct osd *o, uint32_t layer)
{
    obstacles_remove(&o->counters.obstacles, (struct obstacle){layer, OBSTACLE_LAYER_NO_SPACE});
    obstacles_remove(&o->counters.obstacles, (struct obstacle){layer, OBSTACLE_LAYER_UNREADABLE});
    obstacles_remove(&o->counters.obstacles, (struct obstacle){layer, OBSTACLE_LAYER_STUCK});
}

/* Jobs like this one would find space too, but their turn may be hours away. */
static void note_space(struct osd *o, const struct map_layer *written)
{
    struct obstacles *set = &o->counters.obstacles;

    for (uint32_t i = set->count; written != NULL && i-- > 0;) {
        const struct map_layer *l = map_layer(o->map, set->items[i].subject);
        if (set->items[i].cause == OBSTACLE_LAYER_NO_SPACE && l != NULL &&
            l->pool == written->pool && l->folds == written->folds)
            obstacles_remove(set, set->items[i]);
    }
}

void osd_layer_note_result(struct osd *o, uint32_t layer, int result)
{
    struct obstacles *set = &o->counters.obstacles;

    if (result == 0) {
        clear_obstacles(o, layer);
        note_space(o, map_layer(o->map, layer));
    } else if (result == -ENOSPC) {
        obstacles_add(set, o->map, (struct obstacle){layer, OBSTACLE_LAYER_NO_SPACE});
    } else if (osd_is_unreadable(result)) {
        obstacles_add(set, o->map, (struct obstacle){layer, OBSTACLE_LAYER_UNREADABLE});
    }
}

bool osd_layer_check_listing(const struct osd_pg *pg, uint32_t layer)
{
    const struct map_layer *l = map_layer(pg->osd->map, layer);

    if (!store_unknown_in(pg->osd->store, pg->id, l != NULL ? l->root : 0))
        return true;
    osd_layer_note_result(pg->osd, layer, -EBADMSG);
    return false;
}

/* ---- Stuck jobs ---- */

static void note_stuck(struct osd *o, uint32_t layer)
{
    struct obstacles *set = &o->counters.obstacles;

    if (!obstacles_has(set, (struct obstacle){layer, OBSTACLE_LAYER_NO_SPACE}) &&
        !obstacles_has(set, (struct obstacle){layer, OBSTACLE_LAYER_UNREADABLE}))
        obstacles_add(set, o->map, (struct obstacle){layer, OBSTACLE_LAYER_STUCK});
}

/* Removes the layer, and those whose job is over. Returns the layer's count. */
static uint32_t turns_take(struct layer_turns *turns, const struct map *m, uint32_t layer)
{
    uint32_t unfinished = 0;

    for (uint32_t i = turns->count; i-- > 0;) {
        if (turns->items[i].layer == layer)
            unfinished = turns->items[i].unfinished;
        else if (layer_has_job(map_layer(m, turns->items[i].layer)))
            continue;
        turns->items[i] = turns->items[--turns->count];
    }
    return unfinished;
}

void osd_layer_note_step(struct osd *o, struct layer_turns *turns, uint32_t layer)
{
    o->counters.layer_steps++;
    turns_take(turns, o->map, layer);
    obstacles_remove(&o->counters.obstacles, (struct obstacle){layer, OBSTACLE_LAYER_STUCK});
}

void osd_layer_note_turn(struct osd *o, struct layer_turns *turns, uint32_t layer, bool is_finished)
{
    const uint32_t unfinished = turns_take(turns, o->map, layer) + 1;

    if (is_finished) {
        clear_obstacles(o, layer);
        return;
    }
    if (unfinished >= STUCK_TURNS)
        note_stuck(o, layer);
    if (turns->count < COUNT_OF(turns->items))
        turns->items[turns->count++] = (struct layer_count){layer, unfinished};
}

void osd_layer_check_hang(struct osd *o, uint32_t layer, uint64_t advanced_ns)
{
    if (loop_now(o->loop) - advanced_ns > STUCK_OBJECT_S * NS_PER_S)
        note_stuck(o, layer);
}
