/*
 * Schedules the merges of snapshot layers (meta/apply/apply_layer.c) in the PGs that this OSD leads.
 *
 * A *pass* gives each merging layer a *turn*, oldest first. A turn *walks* through each PG that has
 * not finished the layer, and starts to merge every object that it lists (fold_object.c). It waits
 * only for the window (fold_window.c), so objects of many PGs and layers are in flight together. An
 * object that fails is met again in a later pass, and holds up no other. A long pass is cut short
 * once an older layer has advanced, since only another walk can finish that layer.
 *
 * A PG has finished a layer when one walk, within one reign, finds no object of the layer and no
 * write to it. No new object is created in that layer, since every later primary knows of the merge.
 * When all PGs have finished, the cluster state removes the layer (fold_report.c).
 */

#include "osd/layers/fold.h"

#include <errno.h>
#include <stdlib.h>

#include "base/mark.h"
#include "base/mutant.h"
#include "base/pool.h"
#include "osd/internal.h"
#include "osd/layers/layer_set.h"
#include "osd/layers/layers.h"
#include "osd/object.h"
#include "osd/pg.h"
#include "osd/space.h"
#include "osd/write.h"

enum {
    LOOKS_MAX = 256, /* layers, PGs and objects in one step */
    REST_MS = 1000,  /* after a pass that has achieved nothing */
    DRAIN_MS = 20,   /* after any other, the wait for its last objects */
    LONG_PASS_MS = 1000,
    STALL_MS = 2000, /* without a merged object, after which clients no longer wait for one */
};

struct fold_slot {
    struct list link; /* in osd_folder.busy */
    uint32_t bytes;
    uint64_t started_ns;
    struct fold_object object;
};

struct fold_walk {
    struct osd_pg *pg; /* NULL: there is no walk */
    uint32_t reign;
    bool has_found;
    struct store_cursor cursor;
};

struct fold_turn {
    uint64_t layer;    /* as the store names it; 0: there is no pass */
    struct list *last; /* the last PG that was considered, in osd.pgs_list */
    bool is_unfinished;
    bool has_yielded; /* it has left a PG to a flatten, or waits there for an absent disk */
};

struct osd_folder {
    struct fold_turn turn;
    struct fold_walk walk;
    /* Of the current or last pass: */
    uint64_t revision; /* of the map with which it began */
    uint64_t began_ns, ended_ns;
    bool has_layers;
    uint32_t advanced; /* the oldest layer that an object has left since it began; 0: none */
    bool is_counted;   /* its unfinished turns count towards being stuck */
    uint64_t counted_ns;
    uint64_t merged_ns; /* the last object; 0: none */
    bool is_behind;
    uint64_t judged_revision; /* of the map that `is_behind` is from */
    struct layer_turns turns;
    struct fold_window window;
    struct list busy;
    struct arena memory;
};

/* ---- Objects ---- */

/* `layer` 0: any. */
static bool is_busy_in(const struct osd_pg *pg, uint64_t layer)
{
    if (pg->folds_count == 0 || layer == 0)
        return pg->folds_count > 0;
    list_for_each (pos, &pg->osd->folder->busy) {
        const struct fold_object *f = &container_of(pos, struct fold_slot, link)->object;
        if (f->pg == pg && f->from.image == layer)
            return true;
    }
    return false;
}

static void slot_on_done(struct fold_object *f)
{
    struct fold_slot *slot = container_of(f, struct fold_slot, object);
    struct osd *o = f->pg->osd;
    struct osd_folder *fr = o->folder;
    const uint32_t layer = store_layer_number(f->from.image);

    fold_window_leave(&fr->window, &(struct fold_sample){.bytes = slot->bytes,
                                                         .started_ns = slot->started_ns,
                                                         .ended_ns = loop_now(o->loop),
                                                         .slowest_ns = f->slowest_ns,
                                                         .is_merged = f->result == 0,
                                                         .has_clients = osd_pg_has_clients(f->pg)});
    if (f->result == 0) {
        osd_layer_note_step(o, &fr->turns, layer);
        fold_toll_note_merged(o);
        fr->merged_ns = loop_now(o->loop);
    }
    osd_layer_note_result(o, layer, f->result);
    if (f->result == 0 || f->result == -ENOENT) {
        if (fr->advanced == 0 || layer < fr->advanced)
            fr->advanced = layer;
        loop_wake(o->loop, &o->task);
    } else {
        osd_tick_soon(o); /* the next object may well fail too */
    }
    f->pg->folds_count--;
    list_remove(&slot->link);
    free(slot);
}

static void slot_start(struct osd_pg *pg, const struct store_object *object)
{
    struct osd_folder *fr = pg->osd->folder;
    struct fold_slot *slot = mem_zalloc(sizeof(*slot));

    list_init(&slot->link);
    list_push(&fr->busy, &slot->link);
    slot->bytes = fold_object_bytes(pg, object);
    slot->started_ns = loop_now(pg->osd->loop);
    fold_window_enter(&fr->window, slot->bytes);
    pg->folds_count++;
    MARK_IF(fr->window.objects > FOLD_OBJECTS_MIN, window_of_folds_has_grown);
    slot->object.pg = pg;
    slot->object.from = object->id;
    slot->object.memory = &fr->memory;
    slot->object.done = slot_on_done;
    fold_object_start(&slot->object);
}

static void check_hangs(struct osd *o, uint64_t now)
{
    list_for_each (pos, &o->folder->busy) {
        const struct fold_slot *slot = container_of(pos, struct fold_slot, link);
        if (now < slot->started_ns + NS_PER_S) /* the rest are younger still */
            return;
        osd_layer_check_hang(o, store_layer_number(slot->object.from.image),
                             slot->object.advanced_ns);
    }
}

/* A half-merged object takes its space twice. Many of those could leave no space to finish any. */
static bool may_start(const struct osd_pg *pg)
{
    const struct fold_window *w = &pg->osd->folder->window;

    if (w->objects == 0)
        return true;
    if (!fold_window_is_open(w, osd_pg_has_clients(pg)))
        return false;
    if (w->objects < FOLD_OBJECTS_MIN)
        return osd_pg_has_space(pg, OSD_TIER_REPAIR);
    if (osd_pg_adopts(pg) &&
        !store_may_link(pg->osd->store, w->objects + 1, w->bytes / STORE_BLOCK))
        return false; /* they would have to copy */
    return osd_pg_can_lend(pg, w->bytes);
}

/* ---- A walk: one layer in one PG ---- */

bool fold_layer_is_written(const struct osd_pg *pg, uint64_t layer)
{
    list_for_each (pos, &pg->writes) {
        if (container_of(pos, struct osd_write, link)->id.image == layer)
            return true;
    }
    return false;
}

static bool walk_meets_a_write(const struct osd_pg *pg)
{
    return fold_layer_is_written(pg, pg->osd->folder->turn.layer) && RULE(fold_waits_for_writes);
}

static bool walk_must_wait(const struct osd_pg *pg)
{
    return osd_layer_jobs_wait(pg) && RULE(merge_waits_for_absent);
}

static void walk_finish(struct osd_pg *pg)
{
    struct osd_folder *fr = pg->osd->folder;
    const uint32_t layer = store_layer_number(fr->turn.layer);

    layer_set_add(&pg->folded, pg->osd->map, layer);
    osd_layer_note_step(pg->osd, &fr->turns, layer);
}

static void walk_begin(struct osd_pg *pg)
{
    struct osd *o = pg->osd;
    struct fold_turn *turn = &o->folder->turn;

    if (osd_flattens_are_in(pg) || walk_must_wait(pg)) {
        turn->is_unfinished = turn->has_yielded = true;
    } else if (!osd_layer_check_listing(pg, store_layer_number(turn->layer)) ||
               is_busy_in(pg, turn->layer)) {
        turn->is_unfinished = true;
    } else if (store_has_image(o->store, turn->layer) || walk_meets_a_write(pg)) {
        o->folder->walk = (struct fold_walk){
            .pg = pg,
            .reign = pg->view.activated,
            .has_found = walk_meets_a_write(pg), /* its object may appear behind the cursor */
            .cursor = {.pg = pg->id, .image = turn->layer, .wake = &o->task}};
    } else {
        walk_finish(pg);
    }
}

static void walk_end(struct osd_folder *fr)
{
    struct osd_pg *pg = fr->walk.pg;
    const bool is_empty = !fr->walk.has_found && !walk_meets_a_write(pg);

    if (osd_pg_is_in_reign(pg, fr->walk.reign) && (is_empty || MUTANT(fold_ends_early)))
        walk_finish(pg);
    else
        fr->turn.is_unfinished = true;
    fr->walk.pg = NULL;
}

/* Looks at one object. Returns false if the walk has to wait. */
static bool walk_step(struct osd *o)
{
    struct osd_folder *fr = o->folder;
    struct fold_walk *walk = &fr->walk;
    struct store_object object;

    if (!osd_pg_is_in_reign(walk->pg, walk->reign)) { /* the PG may have been split */
        walk_end(fr);
        return true;
    }
    if (walk_must_wait(walk->pg)) {
        walk->has_found = fr->turn.has_yielded = true;
        walk_end(fr);
        return true;
    }
    if (!may_start(walk->pg))
        return false;
    if (!osd_layer_check_listing(walk->pg, store_layer_number(fr->turn.layer)))
        walk->has_found = true;
    if (store_list(o->store, walk->pg->id, 0, &walk->cursor, &object, 1) == 0) {
        if (walk->cursor.ended)
            walk_end(fr);
        else if (!walk->cursor.is_waiting)
            osd_walk_on(o); /* the listing has done enough for this turn of the loop */
        return walk->cursor.ended;
    }
    if (!object.deleted && object.version != 0) {
        walk->has_found = true;
        slot_start(walk->pg, &object);
    }
    return true;
}

/* ---- A turn: one layer in all PGs ---- */

/* The first layer whose objects are being merged, of those with a higher number than `after`. */
static const struct map_layer *next_layer(const struct map *map, uint32_t after)
{
    uint32_t low = 0, high = map->layers_count;

    while (low < high) {
        const uint32_t middle = low + (high - low) / 2;
        if (map->layers[middle].id <= after)
            low = middle + 1;
        else
            high = middle;
    }
    while (low < map->layers_count && !map_layer_moves_down(&map->layers[low]))
        low++;
    return low < map->layers_count ? &map->layers[low] : NULL;
}

/* Begins the next layer's turn, or ends the pass. */
static void turn_begin(struct osd *o, uint32_t after)
{
    struct osd_folder *fr = o->folder;
    const struct map_layer *l = next_layer(o->map, after);

    fr->walk.pg = NULL;
    fr->turn = (struct fold_turn){.layer = l != NULL ? store_layer(l->root, l->id) : 0,
                                  .last = &o->pgs_list};
    if (l != NULL)
        fr->has_layers = true;
    else
        fr->ended_ns = loop_now(o->loop);
}

static void turn_end(struct osd *o)
{
    struct osd_folder *fr = o->folder;
    const uint32_t layer = store_layer_number(fr->turn.layer);

    if (!fr->turn.is_unfinished || (fr->is_counted && !fr->turn.has_yielded))
        osd_layer_note_turn(o, &fr->turns, layer, !fr->turn.is_unfinished);
    turn_begin(o, layer);
}

/* Begins the next walk, or ends the turn. */
static void turn_step(struct osd *o)
{
    struct osd_folder *fr = o->folder;
    const uint32_t layer = store_layer_number(fr->turn.layer);
    struct map_image place;
    const bool has_place = map_layer_place(o->map, fr->turn.layer, &place);

    while (fr->walk.pg == NULL && fr->turn.last->next != &o->pgs_list) {
        fr->turn.last = fr->turn.last->next;
        struct osd_pg *pg = container_of(fr->turn.last, struct osd_pg, link);
        if ((!has_place || pg->id >> 32 == place.pool) && osd_pg_acting(pg) &&
            !osd_pg_has_folded(pg, layer))
            walk_begin(pg);
    }
    if (fr->walk.pg == NULL)
        turn_end(o);
}

/* ---- Falling behind ---- */

static bool lies_above_a_merge(const struct map *map, const struct map_layer *l)
{
    do
        l = map_layer(map, l->parent);
    while (l != NULL && !l->folds);
    return l != NULL;
}

/* Merges are *behind* from when one image has two of them, until none is left. */
static bool merges_are_behind(const struct map *map, bool were_behind)
{
    for (uint32_t i = 0; i < map->layers_count; i++) {
        const struct map_layer *l = &map->layers[i];
        if (l->folds && (were_behind || lies_above_a_merge(map, l)))
            return true;
    }
    return false;
}

static void judge_backlog(struct osd *o)
{
    struct osd_folder *fr = o->folder;

    if (fr->judged_revision != o->map->revision)
        fr->is_behind = merges_are_behind(o->map, fr->is_behind);
    fr->judged_revision = o->map->revision;
    fr->window.rival_writes = fr->is_behind ? o->client_writes : 0;
}

/* Clients wait only for merges that this OSD is working on, and that advance. */
static void judge_toll(struct osd *o)
{
    const struct osd_folder *fr = o->folder;
    const bool has_work = fr->window.objects > 0 || fr->turn.layer != 0;

    fold_toll_step(o, fr->is_behind && has_work && fr->merged_ns != 0 &&
                          loop_now(o->loop) < fr->merged_ns + STALL_MS * NS_PER_MS);
}

/* ---- A pass: all layers ---- */

static bool pass_delays_a_layer(const struct osd_folder *fr, uint64_t now)
{
    return fr->advanced != 0 && fr->advanced < store_layer_number(fr->turn.layer) &&
           now >= fr->began_ns + LONG_PASS_MS * NS_PER_MS;
}

static bool pass_is_due(struct osd *o, uint64_t now)
{
    const struct osd_folder *fr = o->folder;

    if (fr->revision != o->map->revision)
        return true;
    if (!fr->has_layers)
        return false;
    const uint64_t rest_ms = fr->advanced == 0 ? REST_MS : fr->window.objects > 0 ? DRAIN_MS : 0;
    const uint64_t due_ns = fr->ended_ns + rest_ms * NS_PER_MS;
    if (now < due_ns)
        osd_tick_by(o, due_ns);
    return now >= due_ns;
}

static void pass_begin(struct osd *o, uint64_t now)
{
    struct osd_folder *fr = o->folder;

    if (!fr->has_layers && fr->window.objects == 0)
        fr->window = (struct fold_window){0}; /* what it has learnt may be hours old */
    fr->revision = o->map->revision;
    fr->began_ns = now;
    fr->has_layers = false;
    fr->advanced = 0;
    fr->is_counted = now >= fr->counted_ns + REST_MS * NS_PER_MS;
    if (fr->is_counted)
        fr->counted_ns = now;
    turn_begin(o, 0);
}

static void pass_step(struct osd *o)
{
    struct osd_folder *fr = o->folder;

    if (o->map->layers_count == 0 && !fr->has_layers)
        return;
    if (map_config(o->map, SETTING_PAUSE_MERGE) != 0) {
        turn_begin(o, UINT32_MAX);
        return;
    }
    const uint64_t now = loop_now(o->loop);
    check_hangs(o, now);
    if (fr->turn.layer == 0 && pass_is_due(o, now))
        pass_begin(o, now);
    const uint32_t layer = store_layer_number(fr->turn.layer);
    const struct map_layer *l = map_layer(o->map, layer);
    if (layer != 0 && (l == NULL || !l->folds))
        turn_begin(o, layer);
    for (uint32_t looks = 0; fr->turn.layer != 0 && looks < LOOKS_MAX; looks++) {
        if (fr->walk.pg == NULL && pass_delays_a_layer(fr, now))
            pass_begin(o, now);
        else if (fr->walk.pg == NULL)
            turn_step(o);
        else if (!walk_step(o))
            return;
    }
    if (fr->turn.layer != 0 || pass_is_due(o, now))
        osd_walk_on(o);
}

void osd_folds_step(struct osd *o)
{
    struct osd_folder *fr = o->folder;

    if (o->map == NULL || !o->registered)
        return;
    judge_backlog(o);
    pass_step(o);
    judge_toll(o);
    if (!fr->has_layers && fr->window.objects == 0 && fr->memory.pages != 0)
        arena_deinit(&fr->memory);
}

/* ---- What others ask ---- */

void osd_folds_refuse(struct osd_pg *pg, void (*refuse)(struct osd_object *object, int status),
                      int status)
{
    fold_toll_step(pg->osd, false); /* the OSD may be stopping, and take no further step */
    list_for_each (pos, &pg->osd->folder->busy) {
        struct fold_object *f = &container_of(pos, struct fold_slot, link)->object;
        if (f->pg == pg)
            fold_object_refuse(f, refuse, status);
    }
}

bool osd_pg_has_folded(const struct osd_pg *pg, uint32_t layer)
{
    return layer_set_has(&pg->folded, layer) && osd_pg_acting(pg);
}

bool osd_folds_are_in(const struct osd_pg *pg)
{
    return pg->osd->folder->walk.pg == pg || is_busy_in(pg, 0);
}

bool osd_folds_are_quiet(const struct osd *o)
{
    return list_empty(&o->folder->busy);
}

void osd_folds_open(struct osd *o)
{
    o->folder = mem_zalloc(sizeof(*o->folder));
    list_init(&o->folder->busy);
    list_init(&o->toll.line);
}

void osd_folds_close(struct osd *o)
{
    arena_deinit(&o->folder->memory);
    for (struct list *l; (l = list_pop(&o->folder->busy)) != NULL;)
        free(container_of(l, struct fold_slot, link));
    free(o->folder);
}
