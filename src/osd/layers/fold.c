#include "osd/layers/layers.h"

#include <errno.h>
#include <stdlib.h>

#include "base/pool.h"
#include "osd/ec/ec.h"
#include "osd/scrub/scrub.h"

/*
 * Merges a snapshot layer into the layer below, which the code calls *folding*
 * (meta/apply/apply_layer.c). The primary of each PG moves the data down object by object, with
 * other writes to the object locked out:
 *
 *   WAITING --> READING --> WRITING, one run of blocks after the other --> DELETING
 *
 * These are ordinary writes, on all members. Until the upper object is deleted, it hides what was
 * already copied to the lower one. So a merge may stop at any point, and the PG's next primary
 * continues it. Meanwhile clients write to the layer that still has the object (osd_head_id()).
 *
 * Zeros that only hid lower data (layers.c) become holes where nothing is below them any more.
 *
 * A PG has finished a layer when a walk through the PG finds no object left to move. No new object
 * is created in that layer, since every primary knows of the merge. When all PGs have finished, the
 * cluster state removes the layer (client/fold.c).
 */

enum {
    FOLDS_AT_ONCE = 4,
    SCAN_MAX = 256, /* objects looked at in one turn */
    FOLD_REST_MS = 1000,
    FOLD_LOOK_MS = 20, /* the state will soon say that the layer is gone */
};

enum fold_state { FOLD_FREE, FOLD_WAITING, FOLD_READING, FOLD_WRITING, FOLD_DELETING };

struct osd_fold {
    struct osd *osd;
    struct osd_pg *pg;
    struct task task;
    enum fold_state state;
    struct store_id from, to;
    struct osd_use use;
    struct store_read read;
    bool is_read, refused, writing;
    bool may_grow;      /* there was room when it began: its end gives back what it takes */
    int result;         /* of the write that has ended */
    uint32_t next, end; /* blocks */
    uint64_t advanced_ns;
    uint64_t present[STORE_BLOCKS_MAX / 64];
    uint8_t *data; /* all blocks up to `end` */
    uint32_t crcs[STORE_BLOCKS_MAX];
};

struct osd_folder {
    uint32_t layer;    /* that is brought down; 0: none */
    struct osd_pg *pg; /* where it looks; NULL: in none yet */
    struct store_cursor cursor;
    uint32_t reign; /* of the PG when the walk began */
    bool found;     /* something, in this walk through the PG */
    bool left;      /* … in a PG, since the layer's turn began */
    bool moved;     /* something was brought down since then */
    bool yielded;   /* it has left a PG to a flatten since then */
    struct layer_turns turns;
    uint64_t next_ns;
    uint64_t revision; /* of the map that was last looked through for one */
    struct osd_fold folds[FOLDS_AT_ONCE];
};

/* ---- One object ---- */

static void fold_end(struct osd_fold *f)
{
    if (f->use.object != NULL)
        osd_use_end(&f->use);
    if (f->data != NULL)
        pool_put(&f->osd->merges_pool, f->data);
    f->data = NULL;
    /* The next one at once; but what cannot be done now waits for a tick. */
    if (f->state == FOLD_DELETING && f->result == 0) {
        f->osd->folder->moved = true;
        osd_layer_note_step(f->osd, &f->osd->folder->turns, store_layer_number(f->from.image));
        osd_layer_note_result(f->osd, store_layer_number(f->from.image), 0);
        loop_wake(f->osd->loop, &f->osd->task);
    }
    f->state = FOLD_FREE;
}

/* `result` is 0 if the merge was merely interrupted. */
static void fold_fail(struct osd_fold *f, int result)
{
    if (result != 0)
        osd_layer_note_result(f->osd, store_layer_number(f->from.image), result);
    fold_end(f);
}

static void fold_on_begin(struct osd_use *u)
{
    struct osd_fold *f = container_of(u, struct osd_fold, use);

    loop_wake(f->osd->loop, &f->task);
}

static void fold_on_refuse(struct osd_use *u, int status)
{
    struct osd_fold *f = container_of(u, struct osd_fold, use);

    (void)status;
    f->refused = true;
    loop_wake(f->osd->loop, &f->task);
}

static void fold_on_read(struct store_read *r)
{
    struct osd_fold *f = container_of(r, struct osd_fold, read);

    f->is_read = true;
    loop_wake(f->osd->loop, &f->task);
}

/* Nobody else writes to the object from now on. */
static void fold_read(struct osd_fold *f)
{
    struct store_object object;

    if (!osd_look(f->osd, &f->from, &object) || object.deleted || object.waits) {
        fold_end(f); /* there is nothing, or another walk will find it */
        return;
    }
    if (osd_pg_is_read_only(f->pg)) {
        fold_fail(f, -ENOSPC);
        return;
    }
    f->may_grow = osd_pg_has_space(f->pg, OSD_TIER_TRANSIENT);
    memcpy(f->present, object.present, sizeof(f->present));
    f->next = 0;
    f->end = 0;
    for (uint32_t b = 0; b < STORE_BLOCKS_MAX; b++)
        f->end = osd_has_block(f->present, b) ? b + 1 : f->end;
    f->state = FOLD_READING;
    f->is_read = false;
    if (f->end == 0) {
        f->read.result = 0;
        f->is_read = true;
        loop_wake(f->osd->loop, &f->task);
        return;
    }
    f->read = (struct store_read){.id = f->from,
                                  .len = f->end * STORE_BLOCK,
                                  .buf = f->data,
                                  .crcs = f->crcs,
                                  .done = fold_on_read};
    if (!osd_read_blocks(f->pg, &f->read))
        fold_end(f);
}

/* ---- What becomes of a block ---- */

enum block_fate { BLOCK_SKIPPED, BLOCK_ZEROED, BLOCK_COVERED, BLOCK_WRITTEN };

static bool layer_has(const struct osd_fold *f, uint64_t image, uint32_t block)
{
    struct store_object object;

    return osd_look(f->osd, &(struct store_id){image, f->to.object}, &object) &&
           osd_has_block(object.present, block);
}

static enum block_fate block_fate(const struct osd_fold *f, uint32_t block)
{
    static const uint8_t zeros[STORE_BLOCK];
    uint64_t image = f->to.image;

    if (!osd_has_block(f->present, block))
        return BLOCK_SKIPPED;
    if (f->crcs[block] != crc32c_block(f->to.image, f->to.object, block, zeros, STORE_BLOCK) ||
        memcmp(f->data + (size_t)block * STORE_BLOCK, zeros, STORE_BLOCK) != 0)
        return BLOCK_WRITTEN;
    while ((image = osd_layer_below(f->osd, image)) != 0) {
        if (layer_has(f, image, block) && RULE(fold_hides))
            return BLOCK_COVERED;
    }
    return layer_has(f, f->to.image, block) ? BLOCK_ZEROED : BLOCK_SKIPPED;
}

static void fold_on_wrote(void *arg, int status)
{
    struct osd_fold *f = arg;

    f->writing = false;
    f->result = status;
    f->advanced_ns = loop_now(f->osd->loop);
    loop_wake(f->osd->loop, &f->task);
}

static void fold_write(struct osd_fold *f, const struct store_id *id, uint32_t first, uint32_t end,
                       enum block_fate fate)
{
    uint8_t *data = f->data + (size_t)first * STORE_BLOCK;

    f->writing =
        osd_write_own(f->pg, &(struct osd_own_write){.id = *id,
                                                     .offset = first * STORE_BLOCK,
                                                     .len = (end - first) * STORE_BLOCK,
                                                     .data = fate == BLOCK_WRITTEN ? data : NULL,
                                                     .crcs = f->crcs + first,
                                                     .covers = fate == BLOCK_COVERED,
                                                     .has_space = f->may_grow,
                                                     .done = fold_on_wrote,
                                                     .arg = f});
    if (!f->writing) /* too much is under way: another walk will find it */
        fold_end(f);
}

static void fold_write_next(struct osd_fold *f)
{
    enum block_fate fate = BLOCK_SKIPPED;
    uint32_t first, end;

    f->state = FOLD_WRITING;
    while (f->next < f->end && (fate = block_fate(f, f->next)) == BLOCK_SKIPPED)
        f->next++;
    first = f->next;
    for (end = first; end < f->end && block_fate(f, end) == fate; end++)
        ;
    f->next = end;
    if (first < end) {
        fold_write(f, &f->to, first, end, fate);
        return;
    }
    MARK(layer_is_folded_at_an_object);
    f->state = FOLD_DELETING;
    fold_write(f, &f->from, 0, f->end > 0 ? f->end : 1, BLOCK_ZEROED);
}

static void fold_step(struct task *task)
{
    struct osd_fold *f = container_of(task, struct osd_fold, task);
    bool is_over = f->refused || !osd_pg_acting(f->pg);

    switch (f->state) {
    case FOLD_FREE:
        return;
    case FOLD_WAITING:
        if (is_over)
            fold_end(f);
        else if (f->use.begun)
            fold_read(f);
        return;
    case FOLD_READING:
        if (!f->is_read)
            return;
        if (osd_is_unreadable(f->read.result) && !is_over)
            osd_repair_start(f->pg, &f->from);
        if (f->read.result != 0 || is_over)
            fold_fail(f, f->read.result);
        else
            fold_write_next(f);
        return;
    case FOLD_WRITING:
        if (f->writing)
            return;
        if (f->result != 0 || is_over)
            fold_fail(f, f->result);
        else
            fold_write_next(f);
        return;
    case FOLD_DELETING:
        if (!f->writing)
            fold_end(f);
        return;
    }
}

/* False: no more can be done at once. */
static bool fold_start(struct osd *o, struct osd_pg *pg, const struct store_id *from)
{
    struct osd_fold *f = NULL;

    for (uint32_t i = 0; i < FOLDS_AT_ONCE && f == NULL; i++) {
        if (o->folder->folds[i].state == FOLD_FREE)
            f = &o->folder->folds[i];
    }
    uint8_t *data = f != NULL ? pool_get(&o->merges_pool) : NULL;
    if (data == NULL)
        return false;
    *f = (struct osd_fold){.osd = o,
                           .pg = pg,
                           .state = FOLD_WAITING,
                           .from = *from,
                           .to = {osd_layer_below(o, from->image), from->object},
                           .advanced_ns = loop_now(o->loop),
                           .data = data};
    task_init(&f->task, fold_step);
    f->use = (struct osd_use){.kind = OSD_USE_COPY,
                              .len = STORE_OBJECT_MAX,
                              .begin = fold_on_begin,
                              .refuse = fold_on_refuse};
    if (osd_use_start(pg, from, &f->use) != 0)
        fold_end(f);
    return true;
}

void osd_folds_refuse(struct osd_pg *pg, void (*refuse)(struct osd_object *object, int status),
                      int status)
{
    for (uint32_t i = 0; i < FOLDS_AT_ONCE; i++) {
        struct osd_fold *f = &pg->osd->folder->folds[i];
        if (f->state == FOLD_FREE || f->pg != pg)
            continue;
        if (RULE(end_of_folds))
            f->refused = true; /* what it has read may be old when we lead again */
        if (f->use.object != NULL && !f->use.begun)
            refuse(f->use.object, status);
    }
}

/* ---- All of them ---- */

static bool is_busy_in(const struct osd_folder *fr, const struct osd_pg *pg)
{
    for (uint32_t i = 0; i < FOLDS_AT_ONCE; i++) {
        if (fr->folds[i].state != FOLD_FREE && (pg == NULL || fr->folds[i].pg == pg))
            return true;
    }
    return false;
}

/* The first one that folds, behind this one; then from the beginning. 0: there is none. */
static uint32_t next_layer(const struct map *map, uint32_t behind)
{
    uint32_t first = 0;

    for (uint32_t i = 0; i < map->layers_count; i++) {
        if (!map->layers[i].folds)
            continue;
        if (map->layers[i].id > behind)
            return map->layers[i].id;
        first = first == 0 ? map->layers[i].id : first;
    }
    return first;
}

static void pg_note_folded(struct osd_pg *pg, uint32_t layer)
{
    layer_set_add(&pg->folded, pg->osd->map, layer);
    osd_layer_note_step(pg->osd, &pg->osd->folder->turns, layer);
}

/* Our store does not tell of these: a PREPARE that waits for room is not listed yet, and a deletion may be undone. */
static bool is_written_to(const struct osd_pg *pg, uint32_t layer)
{
    list_for_each (pos, &pg->writes) {
        if (store_layer_number(container_of(pos, struct osd_write, link)->id.image) == layer)
            return RULE(fold_waits_for_writes);
    }
    return false;
}

/* The next PG that we lead and that has not done with the layer. None is gone through if it is of another
 * pool, or if the disk has nothing of the layer. */
static void folder_next_pg(struct osd *o)
{
    struct osd_folder *fr = o->folder;
    const uint64_t layer = store_layer(map_layer(o->map, fr->layer)->root, fr->layer);
    const bool is_there = store_has_image(o->store, layer);
    struct map_image place;
    const bool has_place = map_layer_place(o->map, layer, &place);
    struct list *next = fr->pg == NULL ? o->pgs_list.next : fr->pg->link.next;

    fr->pg = NULL;
    for (; next != &o->pgs_list && fr->pg == NULL; next = next->next) {
        struct osd_pg *pg = container_of(next, struct osd_pg, link);
        if (!osd_pg_acting(pg) || (has_place && pg->id >> 32 != place.pool) ||
            osd_pg_has_folded(pg, fr->layer))
            continue;
        if (osd_flattens_are_in(pg))
            fr->left = fr->yielded = true;
        else if (!osd_layer_check_listing(pg, fr->layer))
            fr->left = true;
        else if (is_there || is_busy_in(fr, pg) || is_written_to(pg, fr->layer))
            fr->pg = pg;
        else
            pg_note_folded(pg, fr->layer);
    }
    if (fr->pg == NULL)
        return;
    fr->found = is_written_to(fr->pg, fr->layer); /* it may come to lie behind the cursor */
    fr->reign = fr->pg->view.activated;
    fr->cursor = (struct store_cursor){.pg = fr->pg->id, .image = layer, .wake = &o->task};
}

/* Whatever is under way in the PG may fail: then the layer is still there. */
static void folder_end_walk(struct osd *o)
{
    struct osd_folder *fr = o->folder;
    const bool is_empty =
        !fr->found && !is_busy_in(fr, fr->pg) && !is_written_to(fr->pg, fr->layer);

    if (osd_pg_is_in_reign(fr->pg, fr->reign) && (is_empty || MUTANT(fold_ends_early)))
        pg_note_folded(fr->pg, fr->layer);
    else
        fr->left = true;
    folder_next_pg(o);
}

/* What cannot be brought down, as no copy gives it back, keeps its layer. The others have their turn,
 * and who gets nowhere rests. */
static void folder_end_turn(struct osd *o, uint64_t now)
{
    struct osd_folder *fr = o->folder;

    if (!fr->yielded)
        osd_layer_note_turn(o, &fr->turns, fr->layer, !fr->left);
    if (!fr->moved) {
        fr->layer = next_layer(o->map, fr->layer);
        fr->next_ns = now + (fr->left ? FOLD_REST_MS : FOLD_LOOK_MS) * NS_PER_MS;
    }
    fr->moved = fr->left = fr->yielded = false;
}

/* Deep in the reserve they go one by one: many half-merged objects could leave no space to finish any. */
static bool has_free_fold(const struct osd_folder *fr)
{
    if (is_busy_in(fr, NULL) && !osd_pg_has_space(fr->pg, OSD_TIER_REPAIR))
        return false;
    for (uint32_t i = 0; i < FOLDS_AT_ONCE; i++) {
        if (fr->folds[i].state == FOLD_FREE)
            return true;
    }
    return false;
}

static void folder_check_hangs(struct osd *o)
{
    for (uint32_t i = 0; i < FOLDS_AT_ONCE; i++) {
        const struct osd_fold *f = &o->folder->folds[i];
        if (f->state != FOLD_FREE)
            osd_layer_check_hang(o, store_layer_number(f->from.image), f->advanced_ns);
    }
}

void osd_folds_step(struct osd *o)
{
    struct osd_folder *fr = o->folder;
    struct store_object object;

    if (o->map == NULL || !o->registered || o->map->layers_count == 0)
        return;
    if (fr->layer == 0 && fr->revision == o->map->revision)
        return;
    const struct map_layer *l = map_layer(o->map, fr->layer);
    const bool is_paused = map_config(o->map, SETTING_PAUSE_MERGE) != 0;
    if (l == NULL || !l->folds || is_paused) {
        fr->revision = o->map->revision;
        fr->layer = is_paused ? 0 : next_layer(o->map, 0);
        fr->pg = NULL;
        fr->next_ns = 0;
        l = map_layer(o->map, fr->layer);
    }
    uint64_t now = loop_now(o->loop);
    if (l != NULL)
        osd_tick_by(o, fr->next_ns);
    if (l == NULL || now < fr->next_ns)
        return;
    folder_check_hangs(o);
    if (fr->pg == NULL)
        folder_next_pg(o);
    else if (!osd_pg_is_in_reign(fr->pg, fr->reign)) /* it may have been split */
        folder_end_walk(o);
    for (uint32_t i = 0; fr->pg != NULL && i < SCAN_MAX && has_free_fold(fr); i++) {
        if (!osd_layer_check_listing(fr->pg, fr->layer))
            fr->found = true;
        if (store_list(o->store, fr->pg->id, 0, &fr->cursor, &object, 1) == 0) {
            if (fr->cursor.ended)
                folder_end_walk(o);
            break; /* enough was looked at in this turn */
        }
        if (object.deleted || object.version == 0)
            continue;
        fr->found = true;
        if (!fold_start(o, fr->pg, &object.id))
            return;
    }
    if (fr->pg == NULL)
        folder_end_turn(o, now);
    else if (has_free_fold(fr) && !fr->cursor.is_waiting)
        osd_walk_on(o);
}

bool osd_pg_has_folded(const struct osd_pg *pg, uint32_t layer)
{
    return layer_set_has(&pg->folded, layer) && osd_pg_acting(pg);
}

bool osd_folds_are_in(const struct osd_pg *pg)
{
    const struct osd_folder *fr = pg->osd->folder;

    return fr->pg == pg || is_busy_in(fr, pg);
}

bool osd_folds_are_quiet(const struct osd *o)
{
    return !is_busy_in(o->folder, NULL);
}

void osd_folds_open(struct osd *o)
{
    o->folder = mem_zalloc(sizeof(*o->folder));
}

void osd_folds_close(struct osd *o)
{
    free(o->folder);
}
