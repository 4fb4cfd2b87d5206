#include "osd/layers/layers.h"

#include <errno.h>
#include <stdlib.h>

#include "base/mark.h"
#include "base/mutant.h"
#include "base/pool.h"
#include "net/wire_osd.h"
#include "osd/admit.h"
#include "osd/blocks.h"
#include "osd/ec/ec.h"
#include "osd/internal.h"
#include "osd/layers/layer_set.h"
#include "osd/layers/scan.h"
#include "osd/object.h"
#include "osd/pg.h"
#include "osd/scrub/repair.h"
#include "osd/space.h"
#include "osd/write.h"

/*
 * Flattens a clone's layer (meta/apply/apply_flatten.c): copies into it the data that it inherits
 * from the layers below, so that the clone no longer needs them. The primary of each PG does that
 * object by object, with other writes to the object locked out:
 *
 *   WAITING --> READING --> WRITING, one run of blocks after the other
 *
 * These are ordinary writes, on all members. An object reads the same before and after. So the work
 * may stop at any point, and the PG's next primary continues with what is missing. Zeros are not
 * copied: without layers below, a hole reads the same.
 *
 * A PG has finished the layer when one walk through the PG, within one activation of its primary,
 * has visited all objects of the layers below, and none has failed. An object that is in use is
 * locked and examined too: a write in flight may be in our index, and on no other member yet. While
 * the walk is in a PG, no layer is merged there (fold.c), since a merge moves objects from layers
 * that the walk has yet to visit into those that it has passed.
 *
 * A PG that has finished stays so, since nothing removes a block that hides one below. When all PGs
 * have finished, the cluster state detaches the layer from its parent (client/flatten.c).
 */

enum {
    OPS_MAX = 4,    /* objects at once */
    SCAN_MAX = 256, /* objects looked at in one turn */
    REST_MS = 1000, /* before what was in the way is tried again */
    LOOK_MS = 20,   /* the state will soon say that the layer is cut off */
};

enum flatten_state { FLATTEN_FREE, FLATTEN_WAITING, FLATTEN_READING, FLATTEN_WRITING };

struct flatten_op {
    struct osd *osd;
    struct osd_pg *pg;
    struct task task;
    enum flatten_state state;
    struct store_id to;
    struct osd_use use;
    struct store_read read;
    bool is_read, refused, writing;
    int result;                              /* of the write that has ended */
    uint32_t first, next, end;               /* blocks */
    uint64_t missing[STORE_BLOCKS_MAX / 64]; /* those that it lacks */
    uint8_t *data;                           /* from `first` to `end` */
    uint64_t advanced_ns;
    uint32_t crcs[STORE_BLOCKS_MAX];
};

struct osd_flattener {
    uint64_t revision; /* of the map in which the layer was looked for */
    uint32_t layer;    /* 0: none is to be flattened */
    struct osd_pg *pg; /* that it goes through; NULL: none */
    uint32_t reign;    /* … since this activation of it */
    struct store_cursor cursor;
    bool failed;  /* something was in the way, in this walk through the PG */
    bool left;    /* … in some PG, since it began with the layer */
    bool retries; /* a walk has failed since this flatten began */
    bool yielded; /* in this round, it has left a PG to a merge or waited for an absent disk */
    struct layer_turns turns;
    uint64_t next_ns;
    struct flatten_op ops[OPS_MAX];
};

static bool must_wait(const struct osd_pg *pg)
{
    return osd_layer_jobs_wait(pg) && RULE(flatten_waits_for_absent);
}

/* ---- What is missing ---- */

/* Blocks that show through from below. False: writes of it wait for room or are held, and nobody can tell. */
static bool find_missing(struct osd *o, const struct store_id *to, uint64_t *missing)
{
    struct store_object own, below;
    bool is_there = osd_look(o, to, &own);

    memset(missing, 0, STORE_BLOCKS_MAX / 8);
    if ((is_there && own.waits) || osd_held_blocks(o, to))
        return false;
    for (struct store_id id = *to; (id.image = osd_layer_below(o, id.image)) != 0;) {
        if (!osd_look(o, &id, &below))
            continue;
        if (below.waits)
            return false;
        for (uint32_t i = 0; i < COUNT_OF(below.present); i++)
            missing[i] |= below.present[i] & ~(is_there ? own.present[i] : 0);
    }
    return true;
}

/* ---- One object ---- */

static void op_end(struct flatten_op *f, bool is_done)
{
    struct osd_flattener *fr = f->osd->flattener;

    if (f->use.object != NULL)
        osd_use_end(&f->use);
    if (f->data != NULL)
        pool_put(&f->osd->merges_pool, f->data);
    f->data = NULL;
    f->state = FLATTEN_FREE;
    if (is_done) /* the next one at once; but what cannot be done now waits for a tick */
        loop_wake(f->osd->loop, &f->osd->task);
    else if (fr->pg == f->pg)
        fr->failed = true;
}

static void op_on_begin(struct osd_use *u)
{
    struct flatten_op *f = container_of(u, struct flatten_op, use);

    loop_wake(f->osd->loop, &f->task);
}

static void op_on_refuse(struct osd_use *u, int status)
{
    struct flatten_op *f = container_of(u, struct flatten_op, use);

    (void)status;
    f->refused = true;
    loop_wake(f->osd->loop, &f->task);
}

static void op_on_read(struct store_read *r)
{
    struct flatten_op *f = container_of(r, struct flatten_op, read);

    f->is_read = true;
    loop_wake(f->osd->loop, &f->task);
}

/* Nobody else writes to the object from now on. */
static void op_read(struct flatten_op *f)
{
    if (!find_missing(f->osd, &f->to, f->missing)) {
        op_end(f, false);
        return;
    }
    f->first = f->end = 0;
    for (uint32_t b = 0; b < STORE_BLOCKS_MAX; b++) {
        if (!osd_has_block(f->missing, b))
            continue;
        f->first = f->end == 0 ? b : f->first;
        f->end = b + 1;
    }
    if (f->end == 0 || !osd_pg_has_space(f->pg, OSD_TIER_CLIENT)) {
        if (f->end != 0)
            osd_layer_note_result(f->osd, store_layer_number(f->to.image), -ENOSPC);
        op_end(f, f->end == 0);
        return;
    }
    f->next = f->first;
    f->state = FLATTEN_READING;
    f->is_read = false;
    f->read = (struct store_read){.id = {osd_layer_below(f->osd, f->to.image), f->to.object},
                                  .offset = f->first * STORE_BLOCK,
                                  .len = (f->end - f->first) * STORE_BLOCK,
                                  .buf = f->data,
                                  .crcs = f->crcs + f->first,
                                  .below = osd_layer_below,
                                  .below_arg = f->osd,
                                  .done = op_on_read};
    if (!osd_read_blocks(f->pg, &f->read))
        op_end(f, false);
}

static uint8_t *op_block(const struct flatten_op *f, uint32_t block)
{
    return f->data + (size_t)(block - f->first) * STORE_BLOCK;
}

static bool block_is_copied(const struct flatten_op *f, uint32_t block)
{
    static const uint8_t zeros[STORE_BLOCK];

    return osd_has_block(f->missing, block) && memcmp(op_block(f, block), zeros, STORE_BLOCK) != 0;
}

static void op_note_step(const struct flatten_op *f)
{
    osd_layer_note_step(f->osd, &f->osd->flattener->turns, store_layer_number(f->to.image));
}

static void op_on_wrote(void *arg, int status)
{
    struct flatten_op *f = arg;

    f->writing = false;
    f->result = status;
    f->advanced_ns = loop_now(f->osd->loop);
    if (status == 0)
        op_note_step(f);
    osd_layer_note_result(f->osd, store_layer_number(f->to.image), status);
    loop_wake(f->osd->loop, &f->task);
}

static void op_write_next(struct flatten_op *f)
{
    uint32_t first, end;

    /* A write to shards has brought whole rows (E15), and their blocks lie far apart. */
    if (f->state == FLATTEN_WRITING && f->pg->code.k != 0 &&
        !find_missing(f->osd, &f->to, f->missing)) {
        op_end(f, false);
        return;
    }
    f->state = FLATTEN_WRITING;
    for (first = f->next; first < f->end && !block_is_copied(f, first);)
        first++;
    for (end = first; end < f->end && block_is_copied(f, end);)
        end++;
    f->next = end;
    if (first == end) {
        MARK(layer_is_flattened_at_an_object);
        if (!f->osd->flattener->retries) /* zeros are only read */
            op_note_step(f);
        op_end(f, true);
        return;
    }
    if (must_wait(f->pg)) {
        op_end(f, false);
        return;
    }
    f->writing = osd_write_own(f->pg, &(struct osd_own_write){.id = f->to,
                                                              .offset = first * STORE_BLOCK,
                                                              .len = (end - first) * STORE_BLOCK,
                                                              .data = op_block(f, first),
                                                              .crcs = f->crcs + first,
                                                              .has_space = true,
                                                              .done = op_on_wrote,
                                                              .arg = f});
    if (!f->writing) /* too much is under way */
        op_end(f, false);
}

static void op_step_read(struct flatten_op *f, bool is_over)
{
    const int result = f->read.result == -ENOENT ? 0 : f->read.result;

    if (result != 0)
        osd_layer_note_result(f->osd, store_layer_number(f->to.image), result);
    if (osd_is_unreadable(result) && !is_over)
        osd_repair_start(f->pg, &(struct store_id){f->read.bad_image, f->to.object});
    if (result != 0 || is_over)
        op_end(f, false);
    else
        op_write_next(f);
}

static void op_step(struct task *task)
{
    struct flatten_op *f = container_of(task, struct flatten_op, task);
    bool is_over = f->refused || !osd_pg_acting(f->pg);

    switch (f->state) {
    case FLATTEN_FREE:
        return;
    case FLATTEN_WAITING:
        if (is_over)
            op_end(f, false);
        else if (f->use.begun)
            op_read(f);
        return;
    case FLATTEN_READING:
        if (f->is_read)
            op_step_read(f, is_over);
        return;
    case FLATTEN_WRITING:
        if (f->writing)
            return;
        if (f->result != 0 || is_over)
            op_end(f, false);
        else
            op_write_next(f);
        return;
    }
}

static struct flatten_op *free_op(struct osd *o)
{
    struct osd_flattener *fr = o->flattener;
    struct flatten_op *f = NULL;

    for (uint32_t i = 0; i < OPS_MAX; i++) {
        if (fr->ops[i].state == FLATTEN_FREE)
            f = &fr->ops[i];
    }
    return f;
}

/* False: no more can be done at once. */
static bool op_start(struct osd *o, struct osd_pg *pg, const struct store_id *to)
{
    struct flatten_op *f = free_op(o);
    uint8_t *data = f != NULL ? pool_get(&o->merges_pool) : NULL;

    if (data == NULL)
        return false;
    *f = (struct flatten_op){.osd = o, .pg = pg, .state = FLATTEN_WAITING, .to = *to, .data = data};
    f->advanced_ns = loop_now(o->loop);
    task_init(&f->task, op_step);
    f->use = (struct osd_use){.kind = OSD_USE_COPY,
                              .len = STORE_OBJECT_MAX,
                              .begin = op_on_begin,
                              .refuse = op_on_refuse};
    if (osd_use_start(pg, to, &f->use) != 0)
        op_end(f, false);
    return true;
}

static bool is_busy_in(const struct osd_flattener *fr, const struct osd_pg *pg)
{
    for (uint32_t i = 0; i < OPS_MAX; i++) {
        if (fr->ops[i].state != FLATTEN_FREE && (pg == NULL || fr->ops[i].pg == pg))
            return true;
    }
    return false;
}

void osd_flattens_refuse(struct osd_pg *pg, void (*refuse)(struct osd_object *object, int status),
                         int status)
{
    for (uint32_t i = 0; i < OPS_MAX; i++) {
        struct flatten_op *f = &pg->osd->flattener->ops[i];
        if (f->state == FLATTEN_FREE || f->pg != pg)
            continue;
        f->refused = true;
        if (f->use.object != NULL && !f->use.begun)
            refuse(f->use.object, status);
    }
}

/* ---- All of them ---- */

/* The next one behind this, or the first; 0: there is none. */
static uint32_t next_layer(const struct osd *o, uint32_t behind)
{
    const struct map *map = o->map;
    uint32_t first = 0;

    for (uint32_t i = 0; i < map->layers_count && !o->flatten_is_paused; i++) {
        if (map->layers[i].flattens == 0)
            continue;
        if (map->layers[i].id > behind)
            return map->layers[i].id;
        first = first == 0 ? map->layers[i].id : first;
    }
    return first;
}

/* Begins to list the next lower layer that has objects here. The cursor's image is 0 after the last. */
static void flattener_list_below(struct osd *o, uint64_t layer)
{
    struct osd_flattener *fr = o->flattener;
    const uint64_t top = store_layer(map_layer(o->map, fr->layer)->root, fr->layer);

    layer = layer_range_below(o, (struct layer_range){.tops = {osd_layer_below(o, top)}}, layer);
    while (layer != 0 && !store_has_image(o->store, layer))
        layer = osd_layer_below(o, layer);
    fr->cursor = (struct store_cursor){.pg = fr->pg->id, .image = layer, .wake = &o->task};
}

/* The next PG of the pool that we lead and that has not done with the layer. */
static void flattener_next_pg(struct osd *o, uint32_t pool)
{
    struct osd_flattener *fr = o->flattener;
    struct list *next = fr->pg == NULL ? o->pgs_list.next : fr->pg->link.next;

    fr->pg = NULL;
    for (; next != &o->pgs_list && fr->pg == NULL; next = next->next) {
        struct osd_pg *pg = container_of(next, struct osd_pg, link);
        if (pg->id >> 32 != pool || !osd_pg_acting(pg) || osd_pg_has_flattened(pg, fr->layer))
            continue;
        if (osd_folds_are_in(pg) || must_wait(pg))
            fr->left = fr->yielded = true;
        else if (is_busy_in(fr, pg) || !osd_layer_check_listing(pg, fr->layer))
            fr->left = true;
        else
            fr->pg = pg;
    }
    fr->failed = false;
    if (fr->pg == NULL)
        return;
    fr->reign = fr->pg->view.activated;
    flattener_list_below(o, UINT64_MAX);
}

static void flattener_end_walk(struct osd *o, uint32_t pool)
{
    struct osd_flattener *fr = o->flattener;
    struct osd_pg *pg = fr->pg;

    if (!fr->failed && osd_pg_is_in_reign(fr->pg, fr->reign)) {
        layer_set_add(&pg->flattened, o->map, fr->layer);
        osd_layer_note_step(o, &fr->turns, fr->layer);
    } else {
        fr->left = fr->retries = true;
    }
    flattener_next_pg(o, pool);
}

static void flattener_end_round(struct osd *o)
{
    struct osd_flattener *fr = o->flattener;

    if (!fr->yielded)
        osd_layer_note_turn(o, &fr->turns, fr->layer, !fr->left);
    fr->layer = next_layer(o, fr->layer);
    fr->next_ns = loop_now(o->loop) + (fr->left ? REST_MS : LOOK_MS) * NS_PER_MS;
    fr->left = fr->yielded = false;
}

/* Is it the newest that shows through? Then one look at it is enough. */
static bool shows_through(struct osd *o, uint64_t layer, const struct store_object *object)
{
    struct store_object other;

    for (struct store_id id = {layer, object->id.object};
         (id.image = osd_layer_below(o, id.image)) != 0;) {
        if (id.image == object->id.image)
            return true;
        if (osd_look(o, &id, &other) && !other.deleted)
            return false;
    }
    return false;
}

/* False: it has to wait, and comes again. */
static bool flattener_look(struct osd *o, uint64_t layer, const struct store_object *object)
{
    const struct store_id to = {layer, object->id.object};
    uint64_t missing[STORE_BLOCKS_MAX / 64];

    if (object->deleted || MUTANT(flatten_ends_early))
        return true;
    if (store_peek(o->store, &to) != 0) /* its use will load the other layers */
        return op_start(o, o->flattener->pg, &to);
    if (!shows_through(o, layer, object))
        return true;
    bool is_settled = osd_object_find(o, &to) == NULL || !RULE(flatten_waits_for_writes);
    if (is_settled && find_missing(o, &to, missing) && osd_count_blocks(missing) == 0)
        return true;
    return op_start(o, o->flattener->pg, &to);
}

static void flattener_walk(struct osd *o, const struct map_layer *l)
{
    struct osd_flattener *fr = o->flattener;
    struct store_object object;

    if (!osd_layer_check_listing(fr->pg, fr->layer))
        fr->failed = true;
    if (must_wait(fr->pg)) {
        fr->failed = fr->yielded = true;
        fr->cursor = (struct store_cursor){.image = 0};
    }
    for (uint32_t i = 0; i < SCAN_MAX && fr->cursor.image != 0; i++) {
        const struct store_cursor before = fr->cursor;
        const uint32_t listed = store_list(o->store, fr->pg->id, 0, &fr->cursor, &object, 1);
        if (listed > 0 && !flattener_look(o, store_layer(l->root, l->id), &object)) {
            fr->cursor = before;
            return;
        }
        if (fr->cursor.ended)
            flattener_list_below(o, fr->cursor.image);
        else if (listed == 0)
            break; /* enough was looked at in this turn */
    }
    if (fr->cursor.is_waiting)
        return;
    if (fr->cursor.image != 0)
        osd_walk_on(o);
    else if (!is_busy_in(fr, fr->pg))
        flattener_end_walk(o, l->pool);
}

/* Most maps have no such layer, and are looked through once. */
static const struct map_layer *flattener_layer(struct osd *o)
{
    struct osd_flattener *fr = o->flattener;

    if (fr->revision != o->map->revision) {
        const struct map_layer *l = map_layer(o->map, fr->layer);
        fr->revision = o->map->revision;
        if (l == NULL || l->flattens == 0 || o->flatten_is_paused) {
            fr->layer = next_layer(o, 0);
            fr->pg = NULL;
            fr->next_ns = 0;
            fr->left = fr->retries = fr->yielded = false;
        }
    }
    return fr->layer != 0 ? map_layer(o->map, fr->layer) : NULL;
}

void osd_flattens_step(struct osd *o)
{
    if (o->map == NULL || o->map->layers_count == 0)
        return;
    const struct map_layer *l = flattener_layer(o);
    if (l == NULL)
        return;
    osd_tick_by(o, o->flattener->next_ns);
    struct osd_flattener *fr = o->flattener;
    if (loop_now(o->loop) < fr->next_ns)
        return;
    for (const struct flatten_op *f = fr->ops; f < fr->ops + OPS_MAX; f++) {
        if (f->state != FLATTEN_FREE)
            osd_layer_check_hang(o, store_layer_number(f->to.image), f->advanced_ns);
    }
    if (fr->pg == NULL)
        flattener_next_pg(o, l->pool);
    else if (!osd_pg_is_in_reign(fr->pg, fr->reign)) /* it may have been split */
        flattener_end_walk(o, l->pool);
    if (fr->pg != NULL)
        flattener_walk(o, l);
    if (fr->pg == NULL)
        flattener_end_round(o);
}

/* ---- What others ask ---- */

bool osd_pg_has_flattened(const struct osd_pg *pg, uint32_t layer)
{
    return layer_set_has(&pg->flattened, layer) && osd_pg_acting(pg);
}

bool osd_flattens_are_in(const struct osd_pg *pg)
{
    const struct osd_flattener *fr = pg->osd->flattener;

    return fr->pg == pg || is_busy_in(fr, pg);
}

bool osd_flattens_are_quiet(const struct osd *o)
{
    return !is_busy_in(o->flattener, NULL);
}

void osd_flattens_tell(const struct osd *o, struct wire_osd_room *room)
{
    const uint32_t layer = o->map->layers_count > 0 ? o->flattener->layer : 0;

    room->flattens = layer;
    list_for_each (pos, &o->ours)
        room->flattened_pgs +=
            layer != 0 && osd_pg_has_flattened(container_of(pos, struct osd_pg, ours_link), layer);
}

void osd_flattens_open(struct osd *o)
{
    o->flattener = mem_zalloc(sizeof(*o->flattener));
}

void osd_flattens_close(struct osd *o)
{
    free(o->flattener);
}
