#include <stdlib.h>

#include "base/crc32c.h"
#include "base/log.h"
#include "base/prng.h"
#include "store/defrag/defrag_clear.h"
#include "store/defrag/defrag_plan.h"
#include "store/defrag/defrag_queue.h"
#include "store/index/walk.h"

/*
 * Background defragmentation of a store.
 *
 * Nothing is overwritten in place, so small writes scatter objects and free space. This task moves
 * objects into contiguous slots (blocks of the disk), one object at a time, in the time that other
 * I/O leaves. defrag_plan.h chooses the objects and their new slots. On an HDD, the task walks the
 * whole index to find them:
 *
 *     RESTING --> PLANNING --> LOOKING --> READING --> WRITING --> VERIFYING
 *        ^          |  ^        |   ^                                  |
 *        +-no gain--+  +--end---+   +---------it is logged-------------+
 *
 * Flash wears out, so there the task moves only objects that clients' reads have queued, and only
 * within a daily allowance of written bytes:
 *
 *     RESTING --a read--> LOOKING --> PINNING --> READING, and on as above
 *        ^                  |
 *        +--nothing queued, or no allowance
 *
 * If a queued object finds no long runs, the queue waits while one pass like an HDD's clears some
 * groups (defrag_clear.h). If that is not possible, the task *stalls*: it rests, no read wakes it,
 * and it tries the queue again each minute. Scrub and the recovery of replicas queue nothing, but an
 * EC rebuild queues the shards that it reads.
 *
 * The index points to the new slots only after their data was read back, and only if the object has
 * not changed since it was read (rule S13 in ../README.md). So no read waits for a move, and a
 * write cancels the move. A completed move is logged as a full record of the same version, under
 * the rules for any write (S1 to S4).
 */

enum {
    DEFRAG_REST_S = 3600, /* at least, and so many times what looking through the index takes: */
    DEFRAG_REST_LOOKS = 16,
    DEFRAG_HELD_MS = 1000,
    DEFRAG_BAD_MAX = 16,     /* objects with bad blocks: then it ends until the next start */
    DEFRAG_SETTLE_MS = 1000, /* after a pass, for its last slots to return */
    DEFRAG_LOOK = 512,       /* objects that one step looks at */
    DEFRAG_LOOK_MS = 5,
    DEFRAG_WALK_MS =
        100,         /* of reading the index between pauses, in which its pages may be evicted */
    DEFRAG_RUNS = 4, /* that are read at once: others wait for no more seeks */
    DEFRAG_RUNS_FLASH = 32,
    DEFRAG_NEAR = 16, /* slots */
    DEFRAG_BUSY_MS = 20,
    DEFRAG_DRAIN_MS = 2,    /* between polls of the log device */
    DEFRAG_ALONE_MS = 1000, /* without others: then it does not keep to its share */
    DEFRAG_FREE_PARTS = 16, /* one part of the disk must be free */
    DEFRAG_MISSES_MAX = 16, /* each doubles a pause of 1 ms */
    DEFRAG_STALL_S = 60,
    DEFRAG_RETURN_MS = 100, /* after a pass on flash, for its last slots to return */
    /* Blocks written for each slot of a window: at worst, a move for its block and one that fills it. */
    DEFRAG_CLEAR_COST = 4,
    DEFRAG_DAY_S = 24 * 3600,
    /* A smaller disk is only a part of a drive, and gets the allowance of this size. */
    DEFRAG_SIZE_MIN_GIB = 64,
};

enum defrag_state {
    DEFRAG_RESTING,
    DEFRAG_PLANNING,
    DEFRAG_LOOKING,
    DEFRAG_PINNING,
    DEFRAG_READING,
    DEFRAG_WRITING,
    DEFRAG_VERIFYING,
};

enum defrag_move {
    MOVE_WALKED,  /* a whole object that a pass on an HDD has met */
    MOVE_QUEUED,  /* a whole object that a client has read */
    MOVE_EVICTED, /* those blocks of an object that lie in the window */
};

struct defrag_run {
    struct defrag *d;
    struct loop_op op;
    size_t len; /* of a read */
};

struct defrag {
    struct store *s;
    struct task task;
    struct loop_timer timer;
    enum defrag_state state;
    bool is_held;     /* by may_defrag(), at the last step */
    uint32_t awaited; /* reads and writes of ours, or the walk */

    uint64_t asked_ns, took_ns; /* when these began; what they took since the last pause */
    uint64_t others, others_ns; /* operations so far, and when that last changed */

    struct defrag_plan plan;
    uint32_t passes;      /* since the last rest */
    uint64_t writes_then; /* of others, when that ended */
    uint64_t bytes_told;  /* to the log */
    struct object_walk walk;
    uint64_t walk_ns; /* for which this pass has waited for pages of the index */

    struct defrag_queue queue;
    struct defrag_clear clear;
    bool is_clearing, is_stalled;
    bool lacks_space;             /* since the last queued object was moved */
    uint64_t starved_ns;          /* when the queue first waited for the allowance; 0: it has not */
    uint64_t clear_ns;            /* no pass begins earlier */
    uint64_t worn_bytes, worn_ns; /* how much of the allowance was missing, and when */
    uint64_t prepaid_blocks; /* of the log and the index: charged for moves, and not written yet */
    uint64_t metadata_seen, writes_seen; /* at the last step: such blocks, and writes of others */

    struct store_id bad[DEFRAG_BAD_MAX]; /* a drive may take seconds for each try */
    uint32_t bad_count;
    uint32_t misses; /* queued objects in a row that a busy store has refused */

    /* The object at work. */
    struct store_id id;
    uint64_t version;
    struct layout from;
    struct layout to; /* slot 0: the block stays. Until new slots are taken, it has the old ones */
    uint32_t block;   /* all before it are read */
    uint32_t taken;   /* slots of `to`, while the index does not have them */
    bool is_unreadable; /* part of `to` could not be read back */
    enum defrag_move move;
    uint8_t *buf;
    struct store_read read;
    struct defrag_run runs[STORE_BLOCKS_MAX];
    struct store_write write;
};

/* Tests have objects moved without any gain, on any disk, and hardly pause. */
static bool defrag_is_forced(const struct store *s)
{
    return s->config.defrags_all || s->config.defrags_reads;
}

static bool defrag_walks(const struct store *s)
{
    return defrag_is_forced(s) ? s->config.defrags_all : s->slots.has_arm;
}

/* A sparse file would grow, and its slots say nothing of where the data lies. */
static bool defrag_suits(const struct store *s)
{
    return s->defrag_percent != 0 &&
           (defrag_is_forced(s) ||
            (!s->slots.is_sparse && (s->slots.has_arm || s->defrag_wear_percent != 0)));
}

static bool defrag_has_space(const struct store *s)
{
    return defrag_is_forced(s) || s->slots.free > s->slots.count / DEFRAG_FREE_PARTS;
}

/* Flash that lacks space keeps its queue, and so knows that it is blocked. */
static bool defrag_may_go_on(const struct store *s)
{
    return defrag_suits(s) && (s->defrag == NULL || s->defrag->bad_count < DEFRAG_BAD_MAX) &&
           (defrag_has_space(s) || !defrag_walks(s));
}

/* ---- Wear ---- */

static uint64_t defrag_daily_bytes(const struct store *s)
{
    const uint64_t size = s->super.blocks * STORE_BLOCK;
    const uint64_t least = (uint64_t)DEFRAG_SIZE_MIN_GIB << 30;

    return (size > least ? size : least) / 100 * s->defrag_wear_percent;
}

/* The allowance refills evenly, up to that of one day. It is not stored, so a restart refills it. */
static uint64_t defrag_worn_bytes(const struct store *s)
{
    const struct defrag *d = s->defrag;

    if (d == NULL)
        return 0;
    const double days = (double)(loop_now(s->loop) - d->worn_ns) / NS_PER_S / DEFRAG_DAY_S;
    const double refill = days * (double)defrag_daily_bytes(s);
    return refill < (double)d->worn_bytes ? d->worn_bytes - (uint64_t)refill : 0;
}

static uint64_t defrag_allowance(const struct store *s)
{
    const uint64_t daily = defrag_daily_bytes(s);

    return daily - least_of(defrag_worn_bytes(s), daily);
}

static void defrag_wear(struct defrag *d, uint64_t bytes)
{
    d->worn_bytes = defrag_worn_bytes(d->s) + bytes;
    d->worn_ns = loop_now(d->s->loop);
}

/* Besides its data, a move pays in advance for a block of the log and a leaf of the index. */
enum { MOVE_OVERHEAD = 2 };

/* While nobody else writes, parity and the other pages of checkpoints are due to moves too. */
static void defrag_charge_metadata(struct defrag *d)
{
    const struct store *s = d->s;
    const uint64_t metadata =
        s->head + s->counters.page_writes_total +
        (s->tree_cache != NULL ? tree_cache_status(s->tree_cache)->writes_total : 0);
    const uint64_t written = metadata - d->metadata_seen;
    const uint64_t prepaid = least_of(written, d->prepaid_blocks);

    if (s->counters.writes_total == d->writes_seen)
        defrag_wear(d, (written - prepaid) * STORE_BLOCK);
    d->prepaid_blocks -= prepaid;
    d->metadata_seen = metadata;
    d->writes_seen = s->counters.writes_total;
}

static bool defrag_can_afford_move(const struct store *s)
{
    return defrag_is_forced(s) ||
           defrag_allowance(s) > (uint64_t)(STORE_BLOCKS_MAX + MOVE_OVERHEAD) * STORE_BLOCK;
}

/* The second half of the allowance is kept for the objects that gain most. */
static bool defrag_is_worth_wear(const struct store *s, const struct object *o, uint32_t first,
                                 uint32_t count)
{
    return defrag_plan_is_scattered(o, first, count,
                                    defrag_allowance(s) < defrag_daily_bytes(s) / 2);
}

/* ---- Pace ---- */

static void defrag_sleep(struct defrag *d, enum defrag_state next, uint64_t ns)
{
    struct store *s = d->s;

    d->state = next;
    loop_timer_start(s->loop, &d->timer,
                     loop_now(s->loop) + (defrag_is_forced(s) ? least_of(ns, 2 * NS_PER_MS) : ns));
}

static uint64_t defrag_rest_ns(const struct defrag *d)
{
    const uint64_t look_ms =
        d->s->objects_count / DEFRAG_LOOK * DEFRAG_LOOK_MS + d->walk_ns / NS_PER_MS;
    const uint64_t rest_s = look_ms * DEFRAG_REST_LOOKS / 1000;

    return (rest_s > DEFRAG_REST_S ? rest_s : DEFRAG_REST_S) * NS_PER_S;
}

static void defrag_rest(struct defrag *d)
{
    const uint64_t moved = d->s->counters.defrag_bytes_total - d->bytes_told;

    if (moved > 0 && defrag_walks(d->s) && !defrag_is_forced(d->s))
        log_info("store", "has defragmented data osd=%u bytes=%llu", d->s->super.osd,
                 (unsigned long long)moved);
    d->bytes_told += moved;
    object_walk_unpin(&d->walk);
    d->is_clearing = false;
    defrag_sleep(d, DEFRAG_RESTING, d->is_stalled ? DEFRAG_STALL_S * NS_PER_S : defrag_rest_ns(d));
}

static void defrag_forget_obstacles(struct defrag *d)
{
    d->is_stalled = d->lacks_space = false;
    d->starved_ns = 0;
}

static void defrag_stall_for_space(struct defrag *d)
{
    d->is_stalled = d->lacks_space = true;
    defrag_rest(d);
}

static void defrag_stall_for_allowance(struct defrag *d)
{
    if (d->starved_ns == 0)
        d->starved_ns = loop_now(d->s->loop);
    d->is_stalled = true;
    defrag_rest(d);
}

/* What is left is done after the rest, also if nobody writes. */
static void defrag_break_off(struct defrag *d)
{
    d->writes_then = UINT64_MAX;
    defrag_queue_drop_all(&d->queue);
    defrag_forget_obstacles(d);
    defrag_rest(d);
}

/* A queued object could not be moved for now, and goes to the back. */
static void defrag_miss(struct defrag *d)
{
    defrag_queue_add(&d->queue, &d->id);
    d->misses += d->misses < DEFRAG_MISSES_MAX;
    defrag_sleep(d, DEFRAG_LOOKING, NS_PER_MS << d->misses);
}

static void defrag_await(struct defrag *d)
{
    if (d->awaited++ == 0)
        d->asked_ns = loop_now(d->s->loop);
}

static void defrag_came(struct defrag *d)
{
    if (--d->awaited > 0)
        return;
    d->took_ns += loop_now(d->s->loop) - d->asked_ns;
    loop_wake(d->s->loop, &d->task);
}

/* Before the disk is asked for more. */
static uint64_t defrag_take_pause_ns(struct defrag *d)
{
    const struct store *s = d->s;
    const uint64_t others = s->counters.writes_total + s->counters.reads_total - s->own_reads;
    const uint64_t now = loop_now(s->loop), took_ns = least_of(d->took_ns, NS_PER_S);

    if (others != d->others)
        d->others_ns = now;
    d->others = others;
    d->took_ns = 0;
    if (took_ns > 0 && s->defrag_percent < 100 && now - d->others_ns < DEFRAG_ALONE_MS * NS_PER_MS)
        return took_ns * (100 - s->defrag_percent) / s->defrag_percent;
    const bool is_busy = s->for_any.ops > 0 || s->budget.is_throttled ||
                         (s->logdev != NULL && !logdev_is_quiet(s->logdev));
    return (is_busy && !defrag_is_forced(s)) || !list_empty(&s->deferred)
               ? DEFRAG_BUSY_MS * NS_PER_MS
               : 0;
}

/* ---- Clearing ---- */

/* Each pass walks the whole index, so it waits for an allowance that is worth it. */
static void defrag_begin_clearing(struct defrag *d, uint32_t object_slots)
{
    const struct store *s = d->s;
    const uint64_t group_bytes = (uint64_t)DEFRAG_CLEAR_COST * SLOTS_GROUP * STORE_BLOCK;
    const bool may_gain =
        loop_now(s->loop) >= d->clear_ns && d->writes_then != s->counters.writes_total;
    const uint32_t width =
        may_gain ? defrag_clear_width(&s->slots, d->queue.objects * object_slots) : 0;
    const uint64_t allowance = defrag_allowance(s);

    if (width == 0) {
        defrag_stall_for_space(d);
    } else if (allowance < least_of(width * group_bytes, defrag_daily_bytes(s) / 2)) {
        defrag_stall_for_allowance(d);
    } else {
        defrag_clear_begin(&d->clear, &s->slots,
                           (uint32_t)least_of(width, allowance / group_bytes));
        d->is_clearing = true;
        d->walk_ns = 0;
        object_walk_rewind(&d->walk);
        defrag_sleep(d, DEFRAG_LOOKING, 0);
    }
}

static void defrag_end_pass(struct defrag *d)
{
    object_walk_unpin(&d->walk);
    defrag_sleep(d, DEFRAG_PLANNING,
                 (d->is_clearing ? DEFRAG_RETURN_MS : DEFRAG_SETTLE_MS) * NS_PER_MS);
}

/* After a pass without gain, the next one waits for a rest and for a write. */
static void defrag_judge_clearing(struct defrag *d)
{
    if (!defrag_clear_has_gained(&d->clear, &d->s->slots)) {
        d->clear_ns = loop_now(d->s->loop) + defrag_rest_ns(d);
        d->writes_then = d->s->counters.writes_total;
    }
    d->is_clearing = false;
    defrag_sleep(d, DEFRAG_LOOKING, 0);
}

/* ---- One object ---- */

/* NULL: it has changed, or is about to. */
static const struct object *defrag_find_unchanged(const struct defrag *d)
{
    const struct object *o = object_walk_pinned(&d->walk);
    struct layout now;

    if (o == NULL || !object_is_at_rest(d->s, o))
        return NULL;
    if (MUTANT(store_move_changed))
        return o;
    object_read(o, &now);
    bool is_same = o->version == d->version && now.count == d->from.count;
    for (uint32_t b = 0; b < now.count && is_same; b++)
        is_same = now.slots[b] == d->from.slots[b] &&
                  (now.slots[b] == 0 ||
                   (now.crcs[b] == d->from.crcs[b] && now.crcs2[b] == d->from.crcs2[b]));
    return is_same ? o : NULL;
}

static void defrag_on_logged(struct store_write *w)
{
    defrag_came(container_of(w, struct defrag, write));
}

static bool defrag_copy_is_intact(const struct defrag *d)
{
    for (uint32_t b = 0; b < d->to.count; b++) {
        const uint8_t *block = d->buf + (size_t)b * STORE_BLOCK;
        if (slot_is_real(d->to.slots[b]) &&
            (crc32c_block(d->id.image, d->id.object, b, block, STORE_BLOCK) != d->to.crcs[b] ||
             !block_crc2_matches(block, d->to.crcs2[b])))
            return false;
    }
    return !d->is_unreadable;
}

static void defrag_note_bad_copy(struct defrag *d)
{
    log_warn("store",
             "defragmentation cannot read back what it wrote: the object stays in place osd=%u",
             d->s->super.osd);
    d->s->counters.crc_errors_total++;
    d->bad[d->bad_count++] = d->id;
}

static void defrag_log(struct defrag *d)
{
    struct store *s = d->s;
    const struct object *o = defrag_find_unchanged(d);
    const bool is_intact = defrag_copy_is_intact(d);

    if (!is_intact)
        defrag_note_bad_copy(d);
    d->write.done = defrag_on_logged;
    if (o != NULL && is_intact && !d->is_held && write_relocate(s, &d->write, o, &d->to)) {
        s->counters.defrag_bytes_total += (uint64_t)d->taken * STORE_BLOCK;
        d->misses = 0;
        d->lacks_space = d->lacks_space && d->move != MOVE_QUEUED;
        d->state = DEFRAG_LOOKING;
        defrag_await(d);
    } else {
        for (uint32_t b = 0; b < d->to.count; b++) {
            if (slot_is_real(d->to.slots[b]))
                slots_mark(&s->slots, d->to.slots[b], false);
        }
        if (d->move == MOVE_QUEUED && o != NULL && is_intact)
            defrag_miss(d);
        else
            defrag_sleep(d, DEFRAG_LOOKING, 0);
    }
    d->taken = 0;
    store_wake(s);
}

static void defrag_each_run(struct defrag *d,
                            void (*start)(struct defrag *d, uint32_t first, uint32_t count))
{
    for (uint32_t b = 0, count; b < d->to.count; b += count) {
        count = d->to.slots[b] == 0 ? 1 : layout_run(&d->to, b);
        if (slot_is_real(d->to.slots[b]))
            start(d, b, count);
    }
}

static void defrag_on_read_back(struct loop_op *op)
{
    const struct defrag_run *run = container_of(op, struct defrag_run, op);

    device_answered(run->d->s, DEVICE_READS);
    run->d->is_unreadable |= op->result != (int64_t)run->len;
    defrag_came(run->d);
}

static void defrag_read_back_run(struct defrag *d, uint32_t first, uint32_t count)
{
    struct defrag_run *run = &d->runs[first];
    struct store *s = d->s;

    run->len = (size_t)count * STORE_BLOCK;
    defrag_await(d);
    device_asked(s, DEVICE_READS, 1);
    loop_op_init(&run->op, defrag_on_read_back);
    loop_read(s->loop, &run->op, s->file, d->buf + (size_t)first * STORE_BLOCK, run->len,
              d->to.slots[first] * STORE_BLOCK);
}

static bool defrag_copy_is_on_disk(const struct defrag *d)
{
    for (uint32_t b = 0; d->s->logdev != NULL && b < d->to.count; b++) {
        if (slot_is_real(d->to.slots[b]) && logdev_find(d->s->logdev, d->to.slots[b]) != NULL)
            return false;
    }
    return true;
}

/* A disk may acknowledge a write and drop it, and the old slots may hold the only replica. This
 * check is not a proof, since the drive's cache may serve the read. */
static void defrag_read_back(struct defrag *d)
{
    if (!defrag_copy_is_on_disk(d)) {
        logdev_drain(d->s->logdev);
        d->took_ns += DEFRAG_DRAIN_MS * NS_PER_MS;
        defrag_sleep(d, DEFRAG_WRITING, DEFRAG_DRAIN_MS * NS_PER_MS);
        return;
    }
    d->state = DEFRAG_VERIFYING;
    d->is_unreadable = false;
    defrag_each_run(d, defrag_read_back_run);
}

static void defrag_on_written(struct loop_op *op)
{
    struct defrag *d = container_of(op, struct defrag_run, op)->d;

    device_answered(d->s, DEVICE_WRITES);
    if (op->result < 0)
        store_fail(d->s, (int)op->result, "write of data");
    defrag_came(d);
}

static void defrag_write_run(struct defrag *d, uint32_t first, uint32_t count)
{
    const struct iovec iov = {d->buf + (size_t)first * STORE_BLOCK, (size_t)count * STORE_BLOCK};
    struct defrag_run *run = &d->runs[first];
    struct store *s = d->s;

    run->d = d;
    d->taken += count;
    defrag_await(d);
    device_asked(s, DEVICE_WRITES, 1);
    loop_op_init(&run->op, defrag_on_written);
    device_write(s, &run->op, &iov, 1, d->to.slots[first], false);
}

static bool defrag_place(struct defrag *d)
{
    struct slots *sl = &d->s->slots;

    switch (d->move) {
    case MOVE_WALKED:
        return defrag_plan_place(&d->plan, sl, &d->to);
    case MOVE_QUEUED:
        return defrag_clear_rejoin(&d->clear, sl, &d->to) || defrag_plan_rejoin(sl, &d->to) ||
               (defrag_is_forced(d->s) && defrag_plan_place(&d->plan, sl, &d->to));
    case MOVE_EVICTED:
        return defrag_clear_evict(&d->clear, sl, &d->to);
    }
    never("not a kind of move");
}

static void defrag_write(struct defrag *d)
{
    if (defrag_place(d)) {
        d->state = DEFRAG_WRITING;
        defrag_each_run(d, defrag_write_run);
        if (d->move != MOVE_WALKED) { /* also if the move becomes void */
            defrag_wear(d, (uint64_t)(d->taken + MOVE_OVERHEAD) * STORE_BLOCK);
            d->prepaid_blocks += MOVE_OVERHEAD;
        }
    } else if (d->move == MOVE_WALKED || defrag_is_forced(d->s)) {
        defrag_break_off(d);
    } else if (d->move == MOVE_QUEUED) {
        defrag_queue_add(&d->queue, &d->id);
        defrag_begin_clearing(d, defrag_layout_slots(&d->to));
    } else {
        defrag_end_pass(d);
    }
}

static void defrag_on_read(struct store_read *r)
{
    defrag_came(container_of(r, struct defrag, read));
}

/* The first block from `b` on that moves, or their end. */
static uint32_t defrag_next_moving(const struct defrag *d, uint32_t b)
{
    while (b < d->to.count && d->to.slots[b] == 0)
        b++;
    return b;
}

/* A read ends before a block that stays. Runs that lie close behind each other take no seek, and count as one. */
static uint32_t defrag_read_end(const struct defrag *d, uint32_t first)
{
    const struct layout *l = &d->from;
    const uint32_t runs_max = d->move == MOVE_WALKED ? DEFRAG_RUNS : DEFRAG_RUNS_FLASH;
    uint64_t last = 0;
    uint32_t runs = 0;

    for (uint32_t b = first; b < l->count; b++) {
        if (!slot_is_real(l->slots[b]))
            continue;
        if (d->to.slots[b] == 0 ||
            ((last == 0 || l->slots[b] - last > DEFRAG_NEAR) && ++runs > runs_max))
            return b;
        last = l->slots[b];
    }
    return l->count;
}

static void defrag_read(struct defrag *d)
{
    const uint32_t first = d->block, end = defrag_read_end(d, first);

    d->block = defrag_next_moving(d, end);
    d->read = (struct store_read){.id = d->id,
                                  .offset = first * STORE_BLOCK,
                                  .len = (end - first) * STORE_BLOCK,
                                  .buf = d->buf + (size_t)first * STORE_BLOCK,
                                  .done = defrag_on_read};
    d->s->own_reads++;
    defrag_await(d);
    store_read_start(d->s, &d->read);
}

/* An object with a bad block stays where it is, and is mended as if scrub had found it. */
static void defrag_note_bad(struct defrag *d, const struct object *o)
{
    d->bad[d->bad_count++] = d->id;
    scrub_tell_bad(d->s, &d->id, object_pg(d->s, o), d->read.bad_block, d->read.result);
}

static void defrag_step_reading(struct defrag *d)
{
    const struct object *o = defrag_find_unchanged(d);

    if (o == NULL || d->read.result != 0) {
        defrag_sleep(d, DEFRAG_LOOKING, 0);
        if (o != NULL)
            defrag_note_bad(d, o);
        return;
    }
    const uint64_t pause_ns = defrag_take_pause_ns(d);
    if (pause_ns > 0)
        defrag_sleep(d, DEFRAG_READING, pause_ns);
    else if (d->block < d->from.count)
        defrag_read(d);
    else
        defrag_write(d);
}

/* ---- Which one ---- */

static void defrag_on_walked(struct object_walk *w)
{
    struct defrag *d = container_of(w, struct defrag, walk);

    d->walk_ns += loop_now(d->s->loop) - d->asked_ns;
    defrag_came(d);
}

/* Reads of the index count towards its share of the disk's time. */
static void defrag_follow_walk(struct defrag *d, enum defrag_state next, uint64_t pause_ns)
{
    d->state = next;
    if (d->walk.is_waiting)
        defrag_await(d);
    else
        defrag_sleep(d, next, pause_ns);
}

/* In tests, every other move of a pass takes only some blocks. */
static void defrag_select_at_random(const struct defrag *d, uint64_t blocks[STORE_BLOCKS_MAX / 64])
{
    const uint64_t bits = mix64(loop_now(d->s->loop));

    for (uint32_t i = 0; d->move == MOVE_WALKED && bits % 2 == 0 && i < STORE_BLOCKS_MAX / 64; i++)
        blocks[i] = mix64(bits + i);
}

/* False: the object is not worth a move. Otherwise `blocks` has a bit for each block that may move. */
static bool defrag_select(const struct defrag *d, const struct object *o,
                          uint64_t blocks[STORE_BLOCKS_MAX / 64])
{
    const struct store *s = d->s;

    for (uint32_t i = 0; i < d->bad_count; i++) {
        if (d->bad[i].image == o->id.image && d->bad[i].object == o->id.object)
            return false;
    }
    if (!object_is_at_rest(s, o))
        return false;
    if (d->move == MOVE_EVICTED)
        return defrag_clear_select(&d->clear, o, blocks);
    bitmap_set(blocks, 0, STORE_BLOCKS_MAX);
    if (defrag_is_forced(s)) {
        defrag_select_at_random(d, blocks);
        return true;
    }
    return d->move == MOVE_QUEUED ? defrag_is_worth_wear(s, o, 0, STORE_BLOCKS_MAX)
                                  : defrag_plan_wants(&d->plan, &s->slots, o);
}

/* Makes it the object at work. False: none of its blocks is to move. */
static bool defrag_choose(struct defrag *d, const struct object *o)
{
    uint64_t blocks[STORE_BLOCKS_MAX / 64] = {0};

    if (o == NULL || !defrag_select(d, o, blocks))
        return false;
    d->id = o->id;
    d->version = o->version;
    object_read(o, &d->from);
    d->to = d->from;
    for (uint32_t b = 0; b < d->to.count; b++) {
        if (!slot_is_real(d->to.slots[b]) || !bitmap_has(blocks, b))
            d->to.slots[b] = 0;
    }
    d->block = defrag_next_moving(d, 0);
    d->read.result = 0;
    return d->block < d->to.count;
}

/* ---- The queue ---- */

static void defrag_pop(struct defrag *d)
{
    d->is_stalled = false;
    if (d->queue.objects > 0 && !defrag_has_space(d->s)) {
        defrag_stall_for_space(d);
    } else if (d->queue.objects > 0 && !defrag_can_afford_move(d->s)) {
        defrag_stall_for_allowance(d);
    } else if (defrag_queue_pop(&d->queue, &d->id)) {
        d->move = MOVE_QUEUED;
        object_walk_pin_other(&d->walk, &d->id);
        defrag_follow_walk(d, DEFRAG_PINNING, 0);
    } else {
        defrag_forget_obstacles(d);
        defrag_rest(d);
    }
}

static void defrag_step_pinning(struct defrag *d)
{
    if (!defrag_choose(d, object_walk_pinned(&d->walk))) {
        defrag_sleep(d, DEFRAG_LOOKING, defrag_take_pause_ns(d));
        return;
    }
    d->state = DEFRAG_READING;
    defrag_step_reading(d);
}

/* ---- Passes ---- */

static void defrag_look(struct defrag *d)
{
    const uint64_t pause_ns =
        d->took_ns >= DEFRAG_WALK_MS * NS_PER_MS ? defrag_take_pause_ns(d) : 0;

    if (pause_ns > 0) {
        defrag_sleep(d, DEFRAG_LOOKING, pause_ns);
        return;
    }
    if (d->is_clearing && (!defrag_can_afford_move(d->s) || !defrag_has_space(d->s))) {
        defrag_end_pass(d);
        return;
    }
    d->move = d->is_clearing ? MOVE_EVICTED : MOVE_WALKED;
    for (uint32_t looks = 0; looks < DEFRAG_LOOK && !d->walk.is_waiting; looks++) {
        if (d->walk.has_ended) {
            defrag_end_pass(d);
            return;
        }
        if (!defrag_choose(d, object_walk_next(&d->walk)))
            continue;
        object_walk_pin(&d->walk);
        defrag_follow_walk(d, DEFRAG_READING, 0);
        return;
    }
    defrag_follow_walk(d, DEFRAG_LOOKING, DEFRAG_LOOK_MS * NS_PER_MS);
}

/* The first pass may use up empty groups for what it joins. Each later one must add some, so they come to an end. */
static void defrag_begin_pass(struct defrag *d)
{
    const uint64_t empty_before = d->plan.empty_groups;

    defrag_plan_pass(&d->plan, &d->s->slots);
    const bool has_window = d->plan.window < d->plan.window_end;
    if ((d->passes > 0 && !has_window) || (d->passes > 1 && d->plan.empty_groups <= empty_before)) {
        defrag_rest(d);
        return;
    }
    d->passes++;
    d->walk_ns = 0;
    object_walk_rewind(&d->walk);
    defrag_look(d);
}

static void defrag_end_rest(struct defrag *d)
{
    defrag_queue_drop_all(&d->queue); /* its class may have changed */
    defrag_forget_obstacles(d);
    if (d->writes_then == d->s->counters.writes_total) {
        defrag_rest(d);
        return;
    }
    d->writes_then = d->s->counters.writes_total;
    d->passes = 0;
    defrag_begin_pass(d);
}

static void defrag_step(struct task *task)
{
    struct defrag *d = container_of(task, struct defrag, task);
    const bool has_copy = d->state == DEFRAG_WRITING || d->state == DEFRAG_VERIFYING;

    check(d->awaited == 0 && (d->taken > 0) == has_copy);
    if (d->s->failed != 0)
        return;
    defrag_charge_metadata(d);
    d->is_held = d->s->config.may_defrag != NULL && !d->s->config.may_defrag(d->s->config.arg);
    if (!has_copy && !defrag_may_go_on(d->s)) {
        defrag_break_off(d);
        return;
    }
    if (!has_copy && (d->is_held || !claim_allows_writes(d->s))) {
        defrag_sleep(d, d->state, DEFRAG_HELD_MS * NS_PER_MS);
        return;
    }
    if (d->is_clearing && d->state <= DEFRAG_LOOKING && defrag_walks(d->s)) {
        defrag_break_off(d); /* its class has changed */
        return;
    }
    if (d->state <= DEFRAG_LOOKING && !defrag_walks(d->s) && !d->is_clearing) {
        defrag_pop(d);
        return;
    }
    switch (d->state) {
    case DEFRAG_RESTING:
        defrag_end_rest(d);
        return;
    case DEFRAG_PLANNING:
        if (d->is_clearing)
            defrag_judge_clearing(d);
        else
            defrag_begin_pass(d);
        return;
    case DEFRAG_LOOKING:
        defrag_look(d);
        return;
    case DEFRAG_PINNING:
        defrag_step_pinning(d);
        return;
    case DEFRAG_READING:
        defrag_step_reading(d);
        return;
    case DEFRAG_WRITING:
        defrag_read_back(d);
        return;
    case DEFRAG_VERIFYING:
        defrag_log(d);
        return;
    }
}

static void defrag_on_timer(struct loop_timer *t)
{
    struct defrag *d = container_of(t, struct defrag, timer);

    loop_wake(d->s->loop, &d->task);
}

/* ---- Begin and end ---- */

static struct defrag *defrag_new(struct store *s)
{
    struct defrag *d = mem_zalloc(sizeof(*d));

    d->s = s;
    d->buf = mem_alloc_aligned(STORE_OBJECT_MAX, STORE_BLOCK);
    task_init(&d->task, defrag_step);
    object_walk_init(&d->walk, s, defrag_on_walked);
    loop_timer_init(&d->timer, defrag_on_timer);
    d->writes_then = d->writes_seen = UINT64_MAX;
    defrag_sleep(d, DEFRAG_RESTING, DEFRAG_REST_S * NS_PER_S);
    return d;
}

void store_defrag_set(struct store *s, uint32_t percent)
{
    const bool is_change = s->has_defrag_percent && s->defrag_percent != percent;

    check(percent <= 100);
    s->has_defrag_percent = true;
    s->defrag_percent = percent;
    if (!defrag_suits(s))
        return;
    if (s->defrag == NULL && defrag_walks(s))
        s->defrag = defrag_new(s);
    if (s->defrag == NULL || !is_change)
        return;
    s->defrag->writes_then = UINT64_MAX;
    s->defrag->clear_ns = 0;
    if (loop_timer_is_running(&s->defrag->timer))
        defrag_sleep(s->defrag, s->defrag->state, 0);
}

/* If its timer has run out, the step is about to come anyway. */
static void defrag_wake_for_queue(struct defrag *d)
{
    if (d->state == DEFRAG_RESTING && d->queue.objects > 0 && loop_timer_is_running(&d->timer))
        defrag_sleep(d, DEFRAG_LOOKING, 0);
}

void store_defrag_set_wear(struct store *s, uint32_t percent)
{
    check(percent <= 1000);
    if (percent == s->defrag_wear_percent)
        return;
    if (s->defrag != NULL)
        defrag_wear(s->defrag, 0); /* the time so far refills at the old rate */
    s->defrag_wear_percent = percent;
    if (s->defrag != NULL && !defrag_walks(s))
        defrag_wake_for_queue(s->defrag);
}

static bool defrag_heeds_read(const struct store *s, const struct object *o, uint32_t first,
                              uint32_t count)
{
    if (defrag_is_forced(s))
        return !defrag_walks(s) && defrag_may_go_on(s);
    return o->runs >= DEFRAG_READ_BLOCKS && !defrag_walks(s) && defrag_may_go_on(s) &&
           defrag_is_worth_wear(s, o, first, count);
}

void defrag_note_read(struct store *s, const struct object *o, uint32_t first, uint32_t count)
{
    if (!defrag_heeds_read(s, o, first, count))
        return;
    if (s->defrag == NULL)
        s->defrag = defrag_new(s);
    defrag_queue_add(&s->defrag->queue, &o->id);
    if (!s->defrag->is_stalled)
        defrag_wake_for_queue(s->defrag);
}

void defrag_free(struct store *s)
{
    struct defrag *d = s->defrag;

    if (d == NULL)
        return;
    s->defrag = NULL;
    loop_timer_stop(s->loop, &d->timer);
    task_cancel(&d->task);
    object_walk_deinit(&d->walk);
    free(d->buf);
    free(d);
}

const struct layout *defrag_held(const struct store *s)
{
    return s->defrag != NULL && s->defrag->taken > 0 ? &s->defrag->to : NULL;
}

static enum store_defrag_obstacle defrag_obstacle(const struct defrag *d)
{
    if (!defrag_suits(d->s) || defrag_walks(d->s))
        return STORE_DEFRAG_UNHINDERED;
    if (d->starved_ns != 0 && loop_now(d->s->loop) - d->starved_ns >= DEFRAG_DAY_S * NS_PER_S)
        return STORE_DEFRAG_NO_ALLOWANCE;
    return d->lacks_space ? STORE_DEFRAG_NO_SPACE : STORE_DEFRAG_UNHINDERED;
}

void defrag_status(const struct store *s, struct store_status *out)
{
    const struct defrag *d = s->defrag;

    out->defrag_allowance_bytes = defrag_suits(s) && !defrag_walks(s) ? defrag_allowance(s) : 0;
    if (d == NULL)
        return;
    out->defrag_queued = d->queue.objects;
    out->defrag_dropped_total = d->queue.dropped_total;
    out->defrag_obstacle = defrag_obstacle(d);
    out->is_defragmenting = d->state != DEFRAG_RESTING && s->failed == 0 && !d->is_held;
    out->is_moving = (d->awaited > 0 && !d->walk.is_waiting) || (d->taken > 0 && s->failed == 0);
    out->used_bytes -= (uint64_t)d->taken * STORE_BLOCK;
}
