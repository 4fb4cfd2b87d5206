/*
 * Merges one object into the layer below. Other writes to the object are locked out. Replicas *adopt*
 * its slots where they can (adopt.c), and otherwise it is copied:
 *
 *   WAITING --> READING --> WRITING, one run of rows after the other --> DELETING --> ENDING
 *      |           |                                                        ^
 *      +-----------+------> ADOPTING ---------------------------------------+
 *
 * Each state may also lead to ENDING. A *row* is a block of a replica, or a stripe of one block on
 * each shard. A layer has all of a row or nothing of it (E15), so the write reads nothing.
 *
 * These are ordinary writes, on all members. Until the upper object is deleted, it hides what was
 * already copied to the lower one. So a merge may stop at any point, and the PG's next primary
 * continues it. Meanwhile clients write to the layer that still has the object (osd_head_id()).
 *
 * Zeros that only hid lower data (layers.c) become holes where nothing is below them any more. So do
 * zeros that were written as data. An adoption is preceded by a read only if a checksum suggests those.
 */

#include "osd/layers/fold.h"

#include <errno.h>
#include <string.h>

#include "base/mark.h"
#include "base/mutant.h"
#include "base/state.h"
#include "osd/blocks.h"
#include "osd/ec/code.h"
#include "osd/ec/ec.h"
#include "osd/internal.h"
#include "osd/layers/layers.h"
#include "osd/min_size.h"
#include "osd/object.h"
#include "osd/pg.h"
#include "osd/recovery/recovery.h"
#include "osd/scrub/repair.h"
#include "osd/space.h"
#include "osd/write.h"

enum {
    /* The window may overshoot by an object, objects grow after they are listed, and memory fragments. */
    MEMORY_BYTES = 2 * FOLD_WINDOW_BYTES_MAX,
};

static const uint32_t fold_moves[] = {
    [FOLD_WAITING] = TO(FOLD_READING) | TO(FOLD_ADOPTING) | TO(FOLD_DELETING) | TO(FOLD_ENDING),
    [FOLD_READING] = TO(FOLD_ADOPTING) | TO(FOLD_WRITING) | TO(FOLD_DELETING) | TO(FOLD_ENDING),
    [FOLD_ADOPTING] = TO(FOLD_DELETING) | TO(FOLD_ENDING),
    [FOLD_WRITING] = TO(FOLD_WRITING) | TO(FOLD_DELETING) | TO(FOLD_ENDING),
    [FOLD_DELETING] = TO(FOLD_ENDING),
    [FOLD_ENDING] = 0,
};

static void fold_move(struct fold_object *f, enum fold_state next)
{
    check(state_may_move(fold_moves, f->state, next));
    f->state = next;
    f->advanced_ns = loop_now(f->pg->osd->loop);
}

static void fold_end(struct fold_object *f, int result)
{
    if (f->use.object != NULL)
        osd_use_end(&f->use);
    if (f->data != NULL)
        arena_put(f->memory, f->data, f->data_end - f->data_first);
    f->data = NULL;
    f->result = result;
    f->is_waiting = false;
    fold_move(f, FOLD_ENDING);
    loop_wake(f->pg->osd->loop, &f->task);
}

/* ---- Rows ---- */

struct block_range {
    uint32_t first, end;
};

/* The first and last blocks of the rows. With erasure coding, other rows have blocks in between. */
static struct block_range blocks_of_rows(const struct code *code, uint32_t first, uint32_t end)
{
    if (code->k == 0)
        return (struct block_range){first, end};
    const uint32_t last = code_block_at(code, code->k - 1, end - 1);
    return (struct block_range){code_block_at(code, 0, first),
                                last < code->blocks ? last + 1 : code->blocks};
}

/* From the first row that is present to the last. */
static struct code_rows rows_of_object(const struct code *code, const uint64_t *present)
{
    struct code_rows rows = {0, 0};

    for (uint32_t word = 0; word < STORE_BLOCKS_MAX / 64; word++) {
        for (uint64_t bits = present[word]; bits != 0; bits &= bits - 1) {
            const uint32_t row = word * 64 + (uint32_t)__builtin_ctzll(bits);
            if (code->k == 0 || code_block_at(code, 0, row) < code->blocks)
                code_rows_add(&rows, (struct code_rows){row, 1});
        }
    }
    return rows;
}

uint32_t fold_object_bytes(const struct osd_pg *pg, const struct store_object *object)
{
    const struct code_rows rows = rows_of_object(&pg->code, object->present);

    if (rows.count == 0)
        return STORE_BLOCK;
    const struct block_range blocks =
        blocks_of_rows(&pg->code, rows.first, rows.first + rows.count);
    return (blocks.end - blocks.first) * STORE_BLOCK;
}

static uint8_t *block_data(const struct fold_object *f, uint32_t block)
{
    return f->data + (size_t)(block - f->data_first) * STORE_BLOCK;
}

static bool row_is_zero(const struct fold_object *f, uint32_t row)
{
    static const uint8_t zeros[STORE_BLOCK];
    const struct block_range blocks = blocks_of_rows(&f->pg->code, row, row + 1);

    for (uint32_t block = blocks.first; block < blocks.end; block += CODE_CHUNK) {
        if (memcmp(block_data(f, block), zeros, STORE_BLOCK) != 0)
            return false;
    }
    return true;
}

static bool layer_has(const struct fold_object *f, uint64_t image, uint32_t row)
{
    struct store_object object;

    return store_lookup(f->pg->osd->store, &(struct store_id){image, f->to.object}, &object) &&
           osd_has_block(object.present, row);
}

enum row_fate { ROW_SKIPPED, ROW_ZEROED, ROW_COVERED, ROW_WRITTEN };

/* Whether zeros in this row would still hide something after the merge. */
static bool row_has_data_below(const struct fold_object *f, uint32_t row)
{
    for (uint64_t image = f->to.image; (image = osd_layer_below(f->pg->osd, image)) != 0;) {
        if (layer_has(f, image, row) && RULE(fold_hides))
            return true;
    }
    return osd_damage_is_below(f->pg->osd, &f->to);
}

static enum row_fate row_fate(const struct fold_object *f, uint32_t row)
{
    if (!osd_has_block(f->present, row))
        return ROW_SKIPPED;
    if (!row_is_zero(f, row))
        return ROW_WRITTEN;
    if (row_has_data_below(f, row))
        return ROW_COVERED;
    return layer_has(f, f->to.image, row) ? ROW_ZEROED : ROW_SKIPPED;
}

/* Of a replica: the zeros that hide nothing any more. Returns false if only reading can tell. */
static bool find_holes(const struct fold_object *f, uint64_t holes[STORE_BLOCKS_MAX / 64])
{
    struct store *store = f->pg->osd->store;
    uint64_t zeros[STORE_BLOCKS_MAX / 64];
    uint32_t crc;

    store_zeros(store, &f->from, zeros);
    for (uint32_t b = f->next; b < f->end; b++) {
        if (!store_block_crc(store, &f->from, b, &crc) || osd_takes_slot(&f->from, false, b, crc) ||
            row_has_data_below(f, b))
            continue;
        if (!osd_has_block(zeros, b) && f->data == NULL)
            return false;
        if (osd_has_block(zeros, b) || row_is_zero(f, b))
            holes[b / 64] |= (uint64_t)1 << b % 64;
    }
    return true;
}

/* ---- Completions ---- */

static void fold_on_begin(struct osd_use *u)
{
    struct fold_object *f = container_of(u, struct fold_object, use);

    loop_wake(f->pg->osd->loop, &f->task);
}

static void fold_on_refuse(struct osd_use *u, int status)
{
    struct fold_object *f = container_of(u, struct fold_object, use);

    (void)status;
    f->is_refused = true;
    loop_wake(f->pg->osd->loop, &f->task);
}

static void fold_on_io(void *arg, int status)
{
    struct fold_object *f = arg;
    const uint64_t took_ns = loop_now(f->pg->osd->loop) - f->advanced_ns;

    if (took_ns > f->slowest_ns)
        f->slowest_ns = took_ns;
    f->is_waiting = false;
    f->result = status;
    loop_wake(f->pg->osd->loop, &f->task);
}

static void fold_on_read(struct store_read *r)
{
    fold_on_io(container_of(r, struct fold_object, read), r->result);
}

/* ---- Steps ---- */

static void fold_write(struct fold_object *f, enum fold_state state, struct osd_own_write *write)
{
    if ((osd_layer_jobs_wait(f->pg) && RULE(merge_stops_for_absent)) ||
        (state == FOLD_DELETING && !osd_recovery_allows_deletion(f->pg, &f->from))) {
        fold_end(f, -EBUSY);
        return;
    }
    write->has_space = f->may_grow;
    write->done = fold_on_io;
    write->arg = f;
    fold_move(f, state);
    f->is_waiting = true;
    if (!osd_write_own(f->pg, write))
        fold_end(f, -EBUSY);
}

static void fold_delete(struct fold_object *f)
{
    const uint32_t blocks = f->data_end > f->data_first ? f->data_end - f->data_first : 1;

    MARK(layer_is_folded_at_an_object);
    fold_write(f, FOLD_DELETING,
               &(struct osd_own_write){.id = f->from,
                                       .offset = f->data_first * STORE_BLOCK,
                                       .len = blocks * STORE_BLOCK});
}

/* Returns false if it has started nothing. */
static bool fold_adopt(struct fold_object *f)
{
    f->adoption = (struct osd_adoption){.source.from = f->from.image};
    if (!osd_pg_adopts(f->pg) || !find_holes(f, f->adoption.source.holes) ||
        !osd_adoption_plan(f->pg, &f->to, &f->adoption))
        return false;
    MARK_IF(f->data != NULL, adoption_follows_a_read);
    f->next = f->end;
    fold_write(f, FOLD_ADOPTING,
               &(struct osd_own_write){
                   .id = f->to, .len = f->data_end * STORE_BLOCK, .adoption = &f->adoption});
    return true;
}

/* Writes the next run of rows that have the same fate. After the last, it deletes the upper object. */
static void fold_write_next(struct fold_object *f)
{
    enum row_fate fate = ROW_SKIPPED;

    while (f->next < f->end && (fate = row_fate(f, f->next)) == ROW_SKIPPED)
        f->next++;
    if (f->next == f->end) {
        fold_delete(f);
        return;
    }
    const uint32_t first = f->next++;
    while (f->next < f->end && row_fate(f, f->next) == fate)
        f->next++;
    MARK_IF(fate == ROW_ZEROED && f->pg->code.k != 0, fold_makes_holes_of_rows);
    const struct block_range blocks = blocks_of_rows(&f->pg->code, first, f->next);
    fold_write(
        f, FOLD_WRITING,
        &(struct osd_own_write){.id = f->to,
                                .offset = blocks.first * STORE_BLOCK,
                                .len = (blocks.end - blocks.first) * STORE_BLOCK,
                                .rows = {first, f->pg->code.k != 0 ? f->next - first : 0},
                                .data = fate == ROW_WRITTEN ? block_data(f, blocks.first) : NULL,
                                .crcs = f->crcs + blocks.first,
                                .covers = fate == ROW_COVERED});
}

static void fold_read(struct fold_object *f, struct code_rows rows)
{
    if (f->memory->pages == 0)
        arena_init(f->memory, arena_pages(MEMORY_BYTES));
    f->data = arena_get(f->memory, f->data_end - f->data_first);
    if (f->data == NULL) {
        fold_end(f, -EBUSY);
        return;
    }
    store_read_clear(&f->read);
    f->read.id = f->from;
    f->read.offset = f->data_first * STORE_BLOCK;
    f->read.len = (f->data_end - f->data_first) * STORE_BLOCK;
    f->read.buf = f->data;
    f->read.crcs = f->crcs + f->data_first;
    f->read.done = fold_on_read;
    fold_move(f, FOLD_READING);
    f->is_waiting = true;
    if (f->pg->code.k == 0)
        store_read_start(f->pg->osd->store, &f->read);
    else if (!osd_stripe_read_rows(f->pg, &f->read, rows))
        fold_end(f, -EBUSY);
}

/* Nobody else writes to the object from now on. */
static void fold_begin(struct fold_object *f)
{
    struct store_object object;

    if (!store_lookup(f->pg->osd->store, &f->from, &object) || object.deleted) {
        fold_end(f, -ENOENT);
        return;
    }
    if (object.waits || osd_pg_is_read_only(f->pg)) {
        fold_end(f, object.waits ? -EBUSY : -ENOSPC);
        return;
    }
    const struct code_rows rows = rows_of_object(&f->pg->code, object.present);
    f->may_grow = osd_pg_has_space(f->pg, OSD_TIER_TRANSIENT);
    memcpy(f->present, object.present, sizeof(f->present));
    if (rows.count == 0) {
        fold_delete(f);
        return;
    }
    f->next = rows.first;
    f->end = rows.first + rows.count;
    const struct block_range blocks = blocks_of_rows(&f->pg->code, f->next, f->end);
    f->data_first = blocks.first;
    f->data_end = blocks.end;
    if (!fold_adopt(f))
        fold_read(f, rows);
}

static void fold_check(const struct fold_object *f)
{
    switch (f->state) {
    case FOLD_WAITING:
        check(f->data == NULL && !f->is_waiting && (f->use.object != NULL || f->is_refused));
        break;
    case FOLD_READING:
    case FOLD_WRITING:
        check(f->use.object != NULL && f->use.begun && f->data != NULL && f->next <= f->end);
        break;
    case FOLD_ADOPTING:
    case FOLD_DELETING: /* no row is left to copy */
        check(f->use.object != NULL && f->use.begun && f->next == f->end);
        break;
    case FOLD_ENDING:
        check(f->use.object == NULL && f->data == NULL && !f->is_waiting);
        break;
    }
}

static void fold_step(struct task *task)
{
    struct fold_object *f = container_of(task, struct fold_object, task);
    const bool is_over = f->is_refused || !osd_pg_acting(f->pg);

    fold_check(f);
    if (f->is_waiting)
        return;
    switch (f->state) {
    case FOLD_WAITING:
        if (is_over)
            fold_end(f, -EAGAIN);
        else if (f->use.begun)
            fold_begin(f);
        return;
    case FOLD_ADOPTING:
        MARK_IF(f->result == 0, layers_share_their_slots);
        MARK_IF(is_over, reign_ends_during_an_adoption);
        if (is_over || (f->result != 0 && RULE(deletion_needs_adoption)))
            fold_end(f, f->result != 0 ? f->result : -EAGAIN);
        else
            fold_delete(f);
        return;
    case FOLD_READING:
    case FOLD_WRITING:
        if (f->state == FOLD_READING && osd_is_unreadable(f->result) && !is_over)
            osd_repair_start(f->pg, &f->from);
        if (f->result != 0 || is_over)
            fold_end(f, f->result != 0 ? f->result : -EAGAIN);
        else if (f->state != FOLD_READING || !fold_adopt(f))
            fold_write_next(f);
        return;
    case FOLD_DELETING:
        fold_end(f, f->result);
        return;
    case FOLD_ENDING:
        task_cancel(&f->task);
        f->done(f);
        return;
    }
}

void fold_object_start(struct fold_object *f)
{
    struct osd *o = f->pg->osd;

    f->to = (struct store_id){osd_layer_below(o, f->from.image), f->from.object};
    f->advanced_ns = loop_now(o->loop);
    task_init(&f->task, fold_step);
    f->use = (struct osd_use){.kind = OSD_USE_COPY,
                              .len = STORE_OBJECT_MAX,
                              .begin = fold_on_begin,
                              .refuse = fold_on_refuse};
    if (osd_use_start(f->pg, &f->from, &f->use) != 0)
        fold_end(f, -EBUSY);
}

void fold_object_refuse(struct fold_object *f,
                        void (*refuse)(struct osd_object *object, int status), int status)
{
    MARK(reign_ends_during_a_fold);
    if (RULE(end_of_folds))
        f->is_refused = true; /* its data may be outdated when this OSD leads again */
    if (f->use.object != NULL && !f->use.begun)
        refuse(f->use.object, status);
}
