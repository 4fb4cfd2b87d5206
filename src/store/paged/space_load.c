#include <errno.h>
#include <stdlib.h>

#include "base/log.h"
#include "store/index/lookup.h"
#include "store/index/share.h"
#include "store/paged/full_scan.h"
#include "store/paged/space_internal.h"

/*
 * Loads the allocation map at startup, and marks the slots in use. It reads the map's pages, the
 * space rows (row.h), in disk order, and merges adjacent ones into one transfer. The slots of a row
 * that cannot be read are *in doubt*, and count as used. space_rebuild.c does the rebuilding:
 *
 *     READING --the rows contradict the log, or leave too much in doubt--> REBUILDING
 */

enum {
    LOAD_READS = 32,
    LOAD_READ_ROWS = 16,
    DOUBTFUL_PARTS = 64, /* more than one such part of the capacity is worth a rebuild */
};

struct stored_row {
    uint64_t slot;
    struct row_id id;
};

struct load_read {
    struct loop_op op;
    struct space_load *load;
    const struct stored_row *rows;
    uint8_t *pages;
    uint32_t count; /* 0: idle */
    bool is_waiting;
};

struct space_load {
    struct space *sp;
    struct space_op *op;
    struct task task;
    struct stored_row *rows;
    uint64_t rows_count, rows_next;
    struct load_read reads[LOAD_READS];
    struct full_scan *scan; /* while space.is_rebuilt */
    bool has_conflict, has_doubt;
};

/* ---- The catalog and the ring ---- */

int space_load_row(struct store *s, const struct tree_item *item)
{
    struct space *sp = s->space;
    enum row_kind kind;
    uint64_t number;

    if (!row_key_parse(&item->key, &kind, &number))
        return 0;
    const bool is_on_logdev = number >= PAGES_LOGDEV_FIRST / ROW_SLOTS;
    struct row_table *t =
        &sp->tables[kind == ROW_DATA ? TABLE_DATA : TABLE_DISK_PAGES + is_on_logdev];
    number -= t->device->first / ROW_SLOTS;
    if (number >= t->count || (item->value.len != 0 && item->value.len != TREE_ADDRESS_BYTES))
        return -EBADMSG;
    if (item->value.len == 0) {
        t->refs[number] = (struct row_ref){.is_invalid = true, .is_doubtful = true};
        sp->wants_repair = true;
        return 1;
    }
    const struct tree_address a = tree_address_get(item->value.base);
    if (a.mirror != 0 || pages_found(s, &a) < 0)
        return -EBADMSG;
    t->refs[number] = (struct row_ref){.slot = a.slot, .crc = a.crc, .crc2 = a.crc2};
    return 1;
}

bool space_mark_layout(struct store *s, const struct store_id *id, const struct layout *l)
{
    for (uint32_t b = 0; b < l->count; b++) {
        if (slot_is_real(l->slots[b])) {
            __builtin_prefetch(&s->slots.words[l->slots[b] / 64]);
            __builtin_prefetch(&s->slots.groups[l->slots[b] / SLOTS_GROUP]);
            __builtin_prefetch(&s->sums.groups[l->slots[b] / SLOTS_GROUP]);
        }
    }
    sums_add_layout(&s->sums, id, l);
    for (uint32_t b = 0; b < l->count; b++) {
        if (!slot_is_real(l->slots[b]))
            continue;
        if (slots_is_used(&s->slots, l->slots[b]))
            return false;
        slots_mark(&s->slots, l->slots[b], true);
    }
    return true;
}

static bool mark_ring_layout(struct store *s, const struct store_id *id, const struct layout *l)
{
    if (s->space->is_rebuilt) /* see space_rebuild.c */
        delta_add_layout(&s->space->tables[TABLE_DATA].changes, -1, id, l);
    return space_mark_layout(s, id, l);
}

int space_mark_ring(struct store *s)
{
    struct layout l;

    s->slots_shared = 0; /* a rebuild marks the ring again */
    for (struct object *o = object_at(s, s->age_first); o != NULL; o = object_at(s, o->age_next)) {
        const struct work *x = object_work(s, o);
        object_read(o, &l);
        share_recover(s, o, &l);
        if (!mark_ring_layout(s, &o->id, &l))
            return -EBADMSG;
        if (x == NULL || x->prepared == NULL)
            continue;
        prepared_changes(x->prepared, &l);
        if (!mark_ring_layout(s, &o->id, &l))
            return -EBADMSG;
    }
    return 0;
}

/* ---- Marking rows ---- */

/*
 * A checkpoint may put a page into a slot that one of its entries still names, if a TAKE has overridden that entry (T5).
 * So they clash if the log with the TAKE was discarded (S20), until the next checkpoint is published.
 */
static bool space_may_have_clashes(const struct store *s)
{
    return s->super.log_first != 0 && s->checkpoint.published == s->super.log_first;
}

/*
 * A rebuild has marked the data first. The entry keeps such a slot, and fails its checksum there; the checkpoint that
 * follows moves all pages. Takes these slots out of the group's `words`, and returns their number.
 */
static uint32_t leave_clashes_to_data(struct space_device *d, uint64_t group, uint64_t *words)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < SLOTS_GROUP; i++) {
        const uint64_t slot = group * SLOTS_GROUP + i;
        if (!bitmap_has(words, i) || slot >= d->slots->count || !slots_is_used(d->slots, slot))
            continue;
        words[i / 64] &= ~((uint64_t)1 << i % 64);
        delta_add(&d->clashes, 1, slot, 0, 0);
        count++;
    }
    return count;
}

bool space_has_clashes(const struct store *s)
{
    return s->space->devices[DEVICE_DISK].clashes.count > 0;
}

/* False: it contradicts itself, or what is marked already. */
static bool mark_row(struct space *sp, const struct row_table *t, uint64_t number, struct row *row)
{
    struct space_device *d = t->device;
    const bool may_clash =
        t == &sp->tables[TABLE_DISK_PAGES] && sp->is_rebuilt && space_may_have_clashes(sp->s);

    if (!row_is_consistent(row))
        return false;
    for (size_t g = 0; g < ROW_GROUPS; g++) {
        const uint64_t group = number * ROW_GROUPS + g;
        const struct group_sum *sum = &row->sums[g];
        if (sum->slots == 0)
            continue;
        uint64_t *words = &row->words[g * SLOTS_GROUP_WORDS];
        const uint32_t count =
            sum->slots - (may_clash ? leave_clashes_to_data(d, group, words) : 0);
        if (group >= d->sums->groups_count || !slots_use_group(d->slots, group, words, count))
            return false;
        group_sum_merge(&d->sums->groups[group], 1, sum);
        if (t->kind == ROW_PAGES)
            pages_count(sp, d, count);
    }
    return true;
}

static void load_mark(struct space_load *l, struct row_id id, struct row *stored)
{
    const struct row_table *t = &l->sp->tables[id.table];

    delta_apply(&t->changes, id.number, stored);
    if (t->kind == ROW_DATA)
        delta_apply(&l->sp->taken, id.number, stored);
    l->has_conflict |= !mark_row(l->sp, t, id.number, stored);
}

/* T13: its free slots become used, once all known owners are marked. */
static void mark_doubtful(struct slots *sl, uint64_t number)
{
    const uint64_t end = least_of((number + 1) * ROW_SLOTS, sl->count);

    for (uint64_t slot = number * ROW_SLOTS; (slot = slots_next_free(sl, slot, end, 0)) < end;
         slot++)
        slots_mark(sl, slot, true);
}

static void load_mark_rest(struct space_load *l)
{
    struct space *sp = l->sp;
    struct row row;

    for (struct row_id id = {0}; space_find_row(sp, &id); id.number++) {
        const struct row_table *t = &sp->tables[id.table];
        const struct row_ref *ref = space_ref(sp, id);
        const bool has_delta = delta_has(&t->changes, id.number) ||
                               (t->kind == ROW_DATA && delta_has(&sp->taken, id.number));
        if (has_delta &&
            (sp->is_rebuilt ? t->kind == ROW_PAGES : ref->slot == 0 && !ref->is_invalid)) {
            memset(&row, 0, sizeof(row));
            load_mark(l, id, &row);
        }
        if (t->kind == ROW_PAGES && delta_has(&t->device->written, id.number)) {
            delta_read(&t->device->written, id.number, &row);
            l->has_conflict |= !mark_row(sp, t, id.number, &row);
        }
    }
    for (struct row_id id = {0}; space_find_row(sp, &id); id.number++) {
        l->has_doubt |= space_ref(sp, id)->is_doubtful;
        if (space_ref(sp, id)->is_doubtful && !MUTANT(store_paged_bad_row_is_free))
            mark_doubtful(sp->tables[id.table].device->slots, id.number);
    }
    const uint64_t named = sp->s->slots_live - sp->s->slots_shared;
    l->has_conflict |= space_data_slots(sp) < named;
    sp->doubtful = l->has_conflict ? 0 : space_data_slots(sp) - named;
    space_set_limits(sp);
}

/* ---- Reading ---- */

static void load_on_read(struct loop_op *op)
{
    struct load_read *r = container_of(op, struct load_read, op);

    r->is_waiting = false;
    loop_wake(r->load->sp->s->loop, &r->load->task);
}

static void load_read_next(struct space_load *l, struct load_read *r)
{
    const uint64_t most = least_of(LOAD_READ_ROWS, l->rows_count - l->rows_next);

    r->rows = &l->rows[l->rows_next];
    for (r->count = 1; r->count < most && r->rows[r->count].slot == r->rows[0].slot + r->count;)
        r->count++;
    l->rows_next += r->count;
    if (r->pages == NULL)
        r->pages = mem_alloc_aligned((size_t)LOAD_READ_ROWS * STORE_BLOCK, STORE_BLOCK);
    r->load = l;
    r->is_waiting = true;
    loop_op_init(&r->op, load_on_read);
    pages_read(l->sp->s, &r->op, r->pages, r->rows[0].slot, r->count);
}

/* A bad row stays in the catalog until a checkpoint fails to read it too. */
static void load_take_read(struct space_load *l, struct load_read *r)
{
    struct space *sp = l->sp;
    const bool has_come = r->op.result == (int64_t)r->count * STORE_BLOCK;
    struct row row;

    for (size_t i = 0; i < r->count; i++) {
        const struct row_id id = r->rows[i].id;
        uint8_t *page = r->pages + i * STORE_BLOCK;
        if ((has_come && space_open_row(sp, id, page, &row)) ||
            (pages_read_now(sp->s, page, r->rows[i].slot) == 0 &&
             space_open_row(sp, id, page, &row))) {
            space_ref(sp, id)->used = row_used_slots(&row);
            load_mark(l, id, &row);
        } else {
            space_ref(sp, id)->is_doubtful = true;
            sp->s->counters.bad_rows_total++;
        }
    }
    r->count = 0;
}

/* True: all stored rows are read. */
static bool load_read_rows(struct space_load *l)
{
    bool is_waiting = false;

    for (struct load_read *r = l->reads; r < l->reads + LOAD_READS; r++) {
        if (!r->is_waiting)
            load_take_read(l, r);
        if (!r->is_waiting && l->rows_next < l->rows_count)
            load_read_next(l, r);
        is_waiting |= r->is_waiting;
    }
    return !is_waiting;
}

static int stored_row_compare(const void *a, const void *b)
{
    const struct stored_row *x = a, *y = b;

    return x->slot < y->slot ? -1 : x->slot > y->slot;
}

static void load_list_rows(struct space_load *l)
{
    const struct space *sp = l->sp;
    uint64_t most = 0;

    for (uint32_t i = 0; i < TABLES; i++)
        most += sp->tables[i].count;
    l->rows = mem_zalloc(most * sizeof(*l->rows));
    for (struct row_id id = {0}; space_find_row(sp, &id); id.number++) {
        if (space_ref(sp, id)->slot != 0)
            l->rows[l->rows_count++] = (struct stored_row){space_ref(sp, id)->slot, id};
    }
    qsort(l->rows, l->rows_count, sizeof(*l->rows), stored_row_compare);
}

/* ---- The machine ---- */

/* NULL: none is needed. */
static const char *load_rebuild_reason(const struct space_load *l)
{
    const struct store *s = l->sp->s;
    const uint64_t doubtful = l->sp->doubtful;

    if (s->config.rebuilds_space ||
        s->config.moves_pages) /* pages below a lost one must not stay behind */
        return "on request";
    if (l->has_conflict)
        return "since it contradicts the log";
    if (doubtful > s->slots_capacity / DOUBTFUL_PARTS ||
        (doubtful > 0 && s->slots_live > s->slots_capacity) ||
        (l->has_doubt && space_may_have_clashes(s)))
        return "since part of it is damaged";
    return NULL;
}

static void load_finish(struct space *sp, int result)
{
    struct space_op *op = sp->load->op;

    for (struct space_device *d = sp->devices; d < sp->devices + DEVICES; d++)
        delta_clear(&d->written);
    if (result == 0 && sp->doubtful > 0)
        log_warn("store",
                 "part of the space map is damaged; a restart regains its space once scrub has "
                 "repaired it osd=%u bytes=%llu",
                 sp->s->super.osd, (unsigned long long)sp->doubtful * STORE_BLOCK);
    space_load_free(sp);
    op->result = result;
    if (op->done != NULL)
        op->done(op);
}

static void load_step_reading(struct space_load *l)
{
    struct store *s = l->sp->s;

    if (!load_read_rows(l))
        return;
    if (s->failed != 0) {
        load_finish(l->sp, s->failed);
        return;
    }
    load_mark_rest(l);
    const char *reason = load_rebuild_reason(l);
    if (reason == NULL) {
        if (s->checkpoint.cut == 0)
            space_published(s);
        load_finish(l->sp, 0);
        return;
    }
    log_info("store", "rebuilding the space map from the whole index, %s osd=%u", reason,
             s->super.osd);
    space_reset_slots(l->sp);
    space_rebuild_begin(l->sp);
    l->scan = full_scan_new(s, &l->task);
    lookup_wake(s, &l->task);
}

static void load_step_rebuilding(struct space_load *l)
{
    int result = space_rebuild_step(l->sp, l->scan);

    if (result == -EAGAIN)
        return;
    if (result == 0) {
        l->has_conflict = false;
        load_mark_rest(l);
        result = l->has_conflict ? -EBADMSG : 0;
    }
    load_finish(l->sp, result);
}

static void load_step(struct task *task)
{
    struct space_load *l = container_of(task, struct space_load, task);

    if (l->sp->is_rebuilt)
        load_step_rebuilding(l);
    else
        load_step_reading(l);
}

void space_load_start(struct store *s, struct space_op *op)
{
    struct space_load *l = mem_zalloc(sizeof(*l));

    check(s->space->load == NULL);
    s->space->load = l;
    l->sp = s->space;
    l->op = op;
    load_list_rows(l);
    task_init(&l->task, load_step);
    lookup_wake(s, &l->task);
}

int space_load_now(struct store *s, void (*bad_row)(void *arg, uint64_t slot), void *arg)
{
    _Alignas(STORE_BLOCK) uint8_t page[STORE_BLOCK];
    struct space_op op = {0};

    check(s->loop == NULL);
    space_load_start(s, &op);
    struct space_load *l = s->space->load;
    for (; l->rows_next < l->rows_count; l->rows_next++) {
        const struct stored_row *row = &l->rows[l->rows_next];
        struct load_read r = {.rows = row, .pages = page, .count = 1};
        r.op.result = pages_read_now(s, page, row->slot) == 0 ? STORE_BLOCK : -EIO;
        load_take_read(l, &r);
        if (space_ref(s->space, row->id)->is_doubtful)
            bad_row(arg, row->slot);
    }
    while (s->space->load != NULL)
        load_step(&l->task);
    return op.result;
}

bool space_needs_checkpoint(const struct store *s)
{
    return s->space->is_rebuilt;
}

void space_load_free(struct space *sp)
{
    struct space_load *l = sp->load;

    if (l == NULL)
        return;
    sp->load = NULL;
    task_cancel(&l->task);
    for (uint32_t i = 0; i < LOAD_READS; i++)
        free(l->reads[i].pages);
    full_scan_free(l->scan);
    free(l->rows);
    free(l);
}
