#include "store/paged/sweep.h"

#include <errno.h>
#include <stdlib.h>

#include "store/paged/space_internal.h"

/*
 *     NO_ROW --> READING_ROW --> NO_PAGES --> READING_PAGES --> HAS_PAGES
 *       ^                         |    ^                           |
 *       +----the row's end--------+    +-----all are returned------+
 *
 * A publication frees slots for other uses. So it discards the row and the transfer, and the sweep
 * reads both again from its position.
 */

enum {
    BLOCKS_MIN = 2, /* of a transfer */
    BLOCKS_MAX = 256,
    BUDGET_PARTS = 32, /* its buffer takes one of them at most */
    READ_ATTEMPTS = 2,
    CONTINUES = 2, /* a result besides those of sweep_next() */
};

enum sweep_state {
    SWEEP_NO_ROW,
    SWEEP_READING_ROW,
    SWEEP_NO_PAGES,
    SWEEP_READING_PAGES,
    SWEEP_HAS_PAGES,
};

struct sweep {
    struct store *s;
    struct sweep_config config;
    enum sweep_state state;
    bool is_reading;
    uint64_t next;       /* all slots before it are passed */
    uint64_t generation; /* of the tree, when the row's read began */
    uint32_t failures;   /* of reads of the row, or the page, at `next` */

    struct row_id row_id;
    uint64_t row_slot; /* from which it is read */
    struct row row;

    uint64_t first, end;  /* the slots of the transfer */
    uint64_t careful_end; /* a transfer up to here has failed, so its pages are read one by one */
    struct loop_op op;
    uint8_t *buf;
    uint64_t buf_blocks;
};

static void sweep_on_read(struct loop_op *op)
{
    struct sweep *w = container_of(op, struct sweep, op);

    w->is_reading = false;
    loop_wake(w->s->loop, w->config.wake);
}

/* Returns -EAGAIN, or CONTINUES if the read has ended. */
static int sweep_read(struct sweep *w, enum sweep_state state, uint64_t slot, uint64_t count)
{
    w->state = state;
    w->s->counters.page_reads_total += count;
    if (w->s->loop == NULL) {
        w->op.result = pages_read_now(w->s, w->buf, slot) == 0 ? STORE_BLOCK : -EIO;
        return CONTINUES;
    }
    w->is_reading = true;
    loop_op_init(&w->op, sweep_on_read);
    pages_read(w->s, &w->op, w->buf, slot, (uint32_t)count);
    return -EAGAIN;
}

static void sweep_move_to(struct sweep *w, uint64_t slot)
{
    if (slot > w->next)
        w->failures = 0;
    w->next = slot > w->next ? slot : w->next;
}

/* ---- Rows ---- */

static uint64_t row_first(const struct sweep *w)
{
    return space_row_number(w->s->space, w->row_id) * ROW_SLOTS;
}

static void sweep_leave_row(struct sweep *w)
{
    sweep_move_to(w, row_first(w) + ROW_SLOTS);
    w->state = SWEEP_NO_ROW;
}

static bool sweep_take_given_row(struct sweep *w)
{
    const struct delta *slots = &w->config.slots[w->row_id.table - TABLE_DISK_PAGES];

    if (!delta_has(slots, w->row_id.number))
        return false;
    delta_read(slots, w->row_id.number, &w->row);
    sweep_move_to(w, row_first(w));
    w->state = SWEEP_NO_PAGES;
    return true;
}

static int sweep_read_row(struct sweep *w)
{
    struct space *sp = w->s->space;
    const struct row_table *t = space_page_table_of(sp, w->next);

    w->row_id = (struct row_id){(uint32_t)(t - sp->tables),
                                (uint32_t)((w->next - t->device->first) / ROW_SLOTS)};
    w->generation = tree_generation(w->s->trees[TREE_OBJECTS]);
    for (; space_find_row(sp, &w->row_id); w->row_id.number++) {
        const struct row_ref *ref = space_ref(sp, w->row_id);
        if (w->config.slots != NULL && sweep_take_given_row(w))
            return CONTINUES;
        if (w->config.slots != NULL || (ref->slot == 0 && !ref->is_invalid))
            continue;
        sweep_move_to(w, row_first(w));
        if (ref->is_invalid || w->failures == READ_ATTEMPTS) {
            sweep_leave_row(w);
            return -ENODATA;
        }
        w->row_slot = ref->slot;
        return sweep_read(w, SWEEP_READING_ROW, ref->slot, 1);
    }
    return 0;
}

static void sweep_take_row(struct sweep *w)
{
    const struct space *sp = w->s->space;
    struct row retired;

    if (w->op.result != STORE_BLOCK || !space_open_row(sp, w->row_id, w->buf, &w->row)) {
        w->failures += space_ref(sp, w->row_id)->slot == w->row_slot; /* else it was rewritten */
        w->state = SWEEP_NO_ROW;
        return;
    }
    w->failures = 0;
    w->state = SWEEP_NO_PAGES;
    if (!w->config.skips_retired || MUTANT(store_sweep_counts_retired))
        return;
    delta_read(&sp->tables[w->row_id.table].device->retired, w->row_id.number, &retired);
    for (uint32_t i = 0; i < ROW_WORDS; i++)
        w->row.words[i] &= ~retired.words[i];
}

/* The first slot of a page from `slot` on, or `end`, which is at most the row's end. */
static uint64_t row_next_page(const struct sweep *w, uint64_t slot, uint64_t end)
{
    for (; slot < end; slot = (slot | 63) + 1) {
        const uint64_t word = w->row.words[slot % ROW_SLOTS / 64] >> slot % 64;
        if (word != 0)
            return least_of(slot + (uint64_t)__builtin_ctzll(word), end);
    }
    return end;
}

/* ---- Pages ---- */

static bool is_in_logdev_ring(const struct store *s, uint64_t slot)
{
    return s->logdev != NULL && logdev_find(s->logdev, slot) != NULL;
}

/* Returns false at the row's end. A page that the log device has yet to write back is read alone. */
static bool sweep_plan_transfer(struct sweep *w)
{
    const uint64_t row_end = row_first(w) + ROW_SLOTS;

    sweep_move_to(w, row_next_page(w, w->next, row_end));
    if (w->next == row_end)
        return false;
    w->first = w->next;
    w->end = w->first + 1;
    if (w->first < w->careful_end || w->s->loop == NULL || is_in_logdev_ring(w->s, w->first))
        return true;
    const uint64_t limit = least_of(w->first + w->buf_blocks, row_end);
    for (uint64_t slot;
         (slot = row_next_page(w, w->end, limit)) < limit && !is_in_logdev_ring(w->s, slot);)
        w->end = slot + 1;
    return true;
}

/* Returns 1, -EBADMSG, or CONTINUES if something has to be read. */
static int sweep_take_page(struct sweep *w, struct swept_page *out)
{
    struct store *s = w->s;
    const struct tree_format format = entry_tree_format(s->super.nonce, &s->super.blocks);
    const bool has_come = w->op.result == (int64_t)((w->end - w->first) * STORE_BLOCK);

    sweep_move_to(w, row_next_page(w, w->next, w->end));
    out->slot = w->next;
    if (w->next < w->end && has_come &&
        tree_page_open(&out->page, &format, w->buf + (w->next - w->first) * STORE_BLOCK) == 0) {
        sweep_move_to(w, w->next + 1);
        return 1;
    }
    w->state = SWEEP_NO_PAGES;
    if (w->next == w->end)
        return CONTINUES;
    if (w->end - w->first > 1) {
        w->careful_end = has_come ? w->next + 1 : w->end;
        return CONTINUES;
    }
    if (++w->failures < READ_ATTEMPTS)
        return CONTINUES;
    sweep_move_to(w, w->end);
    return -EBADMSG;
}

/* ---- The machine ---- */

int sweep_next(struct sweep *w, struct swept_page *out)
{
    int result = CONTINUES;

    if (w->is_reading)
        return -EAGAIN;
    if (w->s->failed != 0)
        return -EIO;
    if (w->generation != tree_generation(w->s->trees[TREE_OBJECTS]))
        w->state = SWEEP_NO_ROW;
    while (result == CONTINUES) {
        switch (w->state) {
        case SWEEP_NO_ROW:
            result = sweep_read_row(w);
            break;
        case SWEEP_READING_ROW:
            sweep_take_row(w);
            break;
        case SWEEP_NO_PAGES:
            if (sweep_plan_transfer(w))
                result = sweep_read(w, SWEEP_READING_PAGES, w->first, w->end - w->first);
            else
                sweep_leave_row(w);
            break;
        case SWEEP_READING_PAGES:
        case SWEEP_HAS_PAGES:
            w->state = SWEEP_HAS_PAGES;
            result = sweep_take_page(w, out);
            break;
        }
    }
    return result;
}

bool sweep_retire(struct sweep *w, uint64_t slot)
{
    check(w->config.skips_retired);
    if (w->state >= SWEEP_NO_PAGES && slot - row_first(w) < ROW_SLOTS &&
        !MUTANT(store_sweep_counts_retired))
        w->row.words[slot % ROW_SLOTS / 64] &= ~((uint64_t)1 << slot % 64);
    return slot >= w->next;
}

bool sweep_is_reading(const struct sweep *w)
{
    return w->is_reading;
}

bool sweep_pays(const struct store *s)
{
    const struct space_device *devices = s->space->devices;

    return s->slots.has_arm && devices[DEVICE_DISK].pages > devices[DEVICE_LOGDEV].pages;
}

struct sweep *sweep_new(struct store *s, struct sweep_config config)
{
    struct sweep *w = mem_zalloc(sizeof(*w));

    w->s = s;
    w->config = config;
    w->buf_blocks =
        s->config.memory == 0
            ? BLOCKS_MAX
            : least_of(BLOCKS_MIN + s->config.memory / BUDGET_PARTS / STORE_BLOCK, BLOCKS_MAX);
    w->buf = mem_alloc_aligned(w->buf_blocks * STORE_BLOCK, STORE_BLOCK);
    s->space->sweep_bytes += sizeof(*w) + w->buf_blocks * STORE_BLOCK;
    return w;
}

void sweep_free(struct sweep *w)
{
    if (w == NULL)
        return;
    w->s->space->sweep_bytes -= sizeof(*w) + w->buf_blocks * STORE_BLOCK;
    free(w->buf);
    free(w);
}
