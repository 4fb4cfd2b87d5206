#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "store/internal.h"

/*
 * Blocks on their way to the ring, and what their durability allows: answers (S4), reuse of slots
 * (S1), and reuse of space in the ring (S6).
 *
 * Blocks travel in batches. A flush covers a batch if the batch, and the data of all its records,
 * was written before the flush began (S10). Batches become durable in order. So if a batch is
 * durable, its data, its blocks and every earlier block are durable, too.
 */

void ring_init(struct store *s)
{
    list_init(&s->records);
    list_init(&s->undurable);
    list_init(&s->batches);
    pool_init(&s->records_pool, STORE_RECORDS_MAX, sizeof(struct record), 64);
    s->scratch = mem_alloc_aligned(RECORD_BYTES_MAX, 64);
    s->batches_memory =
        mem_alloc_aligned((size_t)STORE_BATCHES * STORE_BATCH_BLOCKS * STORE_BLOCK, STORE_BLOCK);
    loop_buffers_register(s->loop, s->batches_memory,
                          (size_t)STORE_BATCHES * STORE_BATCH_BLOCKS * STORE_BLOCK);
    for (uint32_t i = 0; i < STORE_BATCHES; i++) {
        struct batch *b = &s->batches_all[i];
        b->store = s;
        b->state = BATCH_FREE;
        list_init(&b->link);
        b->buf = s->batches_memory + (size_t)i * STORE_BATCH_BLOCKS * STORE_BLOCK;
    }
}

void ring_deinit(struct store *s)
{
    loop_buffers_unregister(s->loop, s->batches_memory);
    free(s->batches_memory);
    free(s->scratch);
    pool_deinit(&s->records_pool);
}

uint64_t ring_used(const struct store *s)
{
    uint64_t tail = MUTANT(store_ring_reuse) ? s->tail : s->tail_durable;

    return s->head + 1 - tail;
}

/* ---- The reserve for checkpoints (T11) ---- */

enum {
    /* The queue never waits for space, so this is kept for batches that end early, and for parity. */
    RING_QUEUE_MARGIN = 6,
    RING_TAKE_BLOCKS = 2, /* the longest TAKE */
};

/* Free blocks beyond the copies of the running or next checkpoint, and those of the one after it. */
static inline int64_t ring_spare(const struct store *s, uint64_t ring_blocks, uint64_t bytes)
{
    const struct checkpoint *c = &s->checkpoint;
    const uint64_t next = clean_reserve(s->ring_bytes + bytes);
    const uint64_t first = MUTANT(store_paged_no_copy_reserve) ? clean_reserve(0)
                           : c->cut != 0                       ? clean_reserve(c->uncopied_bytes)
                                                               : next;
    const uint64_t from_tail = ring_used(s) + RING_QUEUE_MARGIN;
    const uint64_t from_cut = (c->cut != 0 ? s->head + 1 - c->cut : 0) + next;

    return (int64_t)(ring_blocks - first - (from_tail > from_cut ? from_tail : from_cut));
}

/* A record that adds nothing may exceed the limit on ring_bytes by a TAKE. So PURGE, COMMIT and ROLLBACK always get through. */
bool ring_admits(const struct store *s, uint64_t queued, uint64_t bytes, uint64_t taken)
{
    return clean_reserve(s->ring_bytes + bytes) <=
               ring_half(s->ring_limit) + (bytes == 0 ? RING_TAKE_BLOCKS : 0) &&
           ring_spare(s, s->ring_limit, bytes + taken) >=
               (int64_t)clean_blocks(s->queued_bytes + queued);
}

int64_t ring_slack(const struct store *s)
{
    const int64_t spare = ring_spare(s, s->ring_limit, 0);
    const int64_t below_half =
        2 * (int64_t)(ring_half(s->ring_limit) - clean_reserve(s->ring_bytes));

    return spare < below_half ? spare : below_half;
}

bool ring_fits(const struct store *s, uint64_t ring_blocks)
{
    return clean_reserve(s->ring_bytes + s->promised_bytes) <= ring_half(ring_blocks) &&
           ring_spare(s, ring_blocks, 0) >= (int64_t)clean_blocks(s->queued_bytes);
}

/* ---- Mark and tail ---- */

uint64_t ring_mark(const struct store *s)
{
    if (MUTANT(store_mark_max)) {
        for (const struct list *l = s->records.prev; l != &s->records; l = l->prev) {
            const struct record *r = container_of(l, struct record, in_flight);
            if (r->undurable == 0)
                return r->seq;
        }
    }
    if (list_empty(&s->undurable))
        return s->seq_last;
    return container_of(s->undurable.next, struct record, in_undurable)->seq - 1;
}

/*
 * The tail may pass neither a record in flight nor the newest acked full record of an object. A
 * later one that is in flight may be dropped, together with all later records of the object.
 */
uint64_t ring_needed_from(const struct store *s, uint64_t first_new)
{
    const struct object *oldest = object_at(s, s->age_first);
    const struct heap_node *held = heap_min(&s->held);
    uint64_t tail = first_new;

    if (MUTANT(store_tail_early)) {
        if (oldest != NULL)
            tail = object_full(s, oldest);
        return tail < first_new ? tail : first_new;
    }
    if (!list_empty(&s->records)) {
        const struct record *r = container_of(s->records.next, struct record, in_flight);
        if (r->first_block < tail)
            tail = r->first_block;
    }
    if (oldest != NULL)
        tail = least_of(tail, object_full(s, oldest));
    if (held != NULL && held->key < tail)
        tail = held->key;
    const struct note *note = notes_oldest(s, tail);
    return note != NULL ? note->first_block : tail;
}

uint64_t ring_tail(const struct store *s, uint64_t first_new)
{
    const struct checkpoint *c = &s->checkpoint;

    if (c->cut != 0 && !MUTANT(store_paged_tail_moves))
        return s->tail;
    return ring_needed_from(s, c->held != 0 ? c->held : first_new);
}

/* One write less whose data is not durable. */
void record_write_durable(struct record *r)
{
    r->undurable--;
    if (r->undurable == 0)
        list_remove(&r->in_undurable);
}

/* ---- To the device ---- */

static void batch_written(struct batch *b, const struct loop_op *op)
{
    if (op->result < 0)
        store_fail(b->store, (int)op->result, "write of the log");
    b->ops_left--;
    device_answered(b->store, DEVICE_WRITES);
    if (b->ops_left == 0)
        b->state = BATCH_WRITTEN;
    store_wake(b->store);
}

static void batch_on_first(struct loop_op *op)
{
    batch_written(container_of(op, struct batch, ops[0]), op);
}

static void batch_on_second(struct loop_op *op)
{
    batch_written(container_of(op, struct batch, ops[1]), op);
}

static void batch_write(struct batch *b, struct loop_op *op, uint32_t from, uint32_t count,
                        uint64_t slot)
{
    const struct iovec iov = {b->buf + (size_t)from * STORE_BLOCK, (size_t)count * STORE_BLOCK};

    device_write(b->store, op, &iov, 1, slot, b->fua);
}

/* In two writes where the ring's end lies between. */
void ring_submit(struct store *s, struct batch *b)
{
    const uint64_t adjacent = ring_contiguous(&s->super, b->first);
    const uint32_t count =
        b->count < adjacent || MUTANT(store_wrong_wrap) ? b->count : (uint32_t)adjacent;

    check(b->state == BATCH_FREE && b->count > 0 && b->first + b->count - 1 == s->head);
    b->state = BATCH_WRITING;
    b->ops_left = count < b->count ? 2 : 1;
    list_push(&s->batches, &b->link);
    device_asked(s, DEVICE_WRITES, b->ops_left);
    s->counters.log_transfers_total += b->ops_left;
    loop_op_init(&b->ops[0], batch_on_first);
    loop_op_init(&b->ops[1], batch_on_second);
    b->fua = s->sync == SYNC_FUA && s->writes_count <= STORE_FUA_WRITES;
    batch_write(b, &b->ops[0], 0, count, ring_slot(&s->super, b->first));
    if (count < b->count)
        batch_write(b, &b->ops[1], count, b->count - count, ring_slot(&s->super, b->first + count));
}

/* How many batches from the first on a flush would make durable, and their last block. */
static uint64_t ring_flushable(const struct store *s)
{
    struct list *at = s->records.next;
    uint64_t last = 0;

    list_for_each (l, &s->batches) {
        const struct batch *b = container_of(l, struct batch, link);
        if (b->state != BATCH_WRITTEN)
            break;
        for (; at != &s->records; at = at->next) {
            const struct record *r = container_of(at, struct record, in_flight);
            if (r->last_block >= b->first + b->count)
                break;
            if (r->unwritten > 0 && !MUTANT(store_ack_out_of_turn))
                return last;
        }
        last = b->first + b->count - 1;
    }
    return last;
}

static void ring_on_flushed(struct loop_op *op)
{
    struct store *s = container_of(op, struct store, flush_op);

    device_answered(s, DEVICE_WRITES);
    if (op->result < 0) /* for want of room, too: what it was to save may be lost */
        store_fail(s, -EIO, "flush");
    else
        s->flush_done = true;
    s->flush_running = false;
    store_wake(s);
}

/* Is all up to this block durable without a flush? */
static bool ring_is_durable(const struct store *s, uint64_t last)
{
    if (s->sync != SYNC_FUA)
        return s->sync == SYNC_NONE || MUTANT(store_no_flush);
    list_for_each (l, &s->batches) {
        const struct batch *b = container_of(l, struct batch, link);
        if (b->first > last)
            break;
        if (!b->fua)
            return false;
    }
    return list_empty(&s->undurable) ||
           container_of(s->undurable.next, struct record, in_undurable)->first_block > last;
}

void ring_flush(struct store *s)
{
    const uint64_t last = s->flush_running || s->flush_done ? 0 : ring_flushable(s);

    if (last == 0 || ring_is_durable(s, last))
        return;
    s->flush_head = last;
    while (!list_empty(&s->written))
        list_push(&s->flushing, list_pop(&s->written));
    s->flush_running = true;
    s->counters.flushes_total++;
    device_asked(s, DEVICE_WRITES, 1);
    loop_op_init(&s->flush_op, ring_on_flushed);
    loop_flush(s->loop, &s->flush_op, s->file);
}

/* ---- What has become durable ---- */

static void ring_take_data(struct list *writes)
{
    while (!list_empty(writes)) {
        struct store_write *w = container_of(list_pop(writes), struct store_write, flush_link);
        struct record *r = w->record;
        w->data_durable = true;
        if (r != NULL)
            record_write_durable(r);
    }
}

static void ring_take_batches(struct store *s, uint64_t last)
{
    while (!list_empty(&s->batches)) {
        struct batch *b = container_of(s->batches.next, struct batch, link);
        if (b->first + b->count - 1 > last)
            break;
        check(b->state == BATCH_WRITTEN && b->first == s->head_durable + 1);
        s->head_durable = b->first + b->count - 1;
        s->mark_durable = b->mark;
        s->tail_durable = b->tail;
        s->durable_said = b->durable;
        b->state = BATCH_FREE;
        list_remove(&b->link);
    }
    notes_acknowledge(s);
}

/* First what a flush has covered, and then what needs none. */
void ring_take_durable(struct store *s)
{
    if (s->flush_done) {
        s->flush_done = false;
        if (MUTANT(store_flush_race)) {
            s->flush_head = ring_flushable(s);
            ring_take_data(&s->written);
        }
        ring_take_data(&s->flushing);
        ring_take_batches(s, s->flush_head);
    }
    const uint64_t last = s->flush_running ? 0 : ring_flushable(s);
    if (last == 0 || !ring_is_durable(s, last))
        return;
    if (s->sync == SYNC_NONE)
        ring_take_data(&s->written);
    ring_take_batches(s, last);
}

/* The tail stays behind this one now (S6); what came before it is found no more. */
static void record_ack_full(struct store *s, const struct record *r, const struct object *o,
                            struct work *x)
{
    bool newest = r->full && r->first_block == object_full(s, o);

    heap_remove(&s->held, &x->held);
    if (r->full && !newest)
        heap_insert(&s->held, &x->held, r->first_block);
    if (newest || (r->purge && object_full(s, o) == 0)) { /* nor after a purge, if others wait */
        x->ring_blocks = x->next_blocks;
        x->ring_dedups = x->next_dedups;
        object_account_ring(s, x);
    }
}

static void record_ack(struct store *s, struct record *r)
{
    struct object *o = r->object;
    struct work *x = object_work(s, o);

    while (!list_empty(&r->writes)) {
        struct list *l = list_pop(&r->writes);
        struct store_write *w = container_of(l, struct store_write, object_link);
        list_remove(&w->link);
        s->writes_count--;
        s->writing_blocks -= w->data_blocks;
        write_finish(s, w, 0);
    }
    if (r->full || r->purge)
        record_ack_full(s, r, o, x);
    list_remove(&r->in_flight);
    list_remove(&r->in_object);
    pool_put(&s->records_pool, r);
    object_rest(s, o);
}

void ring_ack(struct store *s)
{
    bool early = MUTANT(store_ack_early);
    bool out_of_turn = early || MUTANT(store_ack_out_of_turn);

    for (struct list *l = s->records.next, *next; l != &s->records; l = next) {
        struct record *r = container_of(l, struct record, in_flight);
        next = l->next;
        if (r->last_block > s->head_durable && !early)
            return;
        check(r->undurable == 0 || out_of_turn);
        if (r->undurable == 0)
            record_ack(s, r);
    }
}

/* Slots that these records freed return. */
static uint64_t ring_reusable(const struct store *s)
{
    if (MUTANT(store_reuse_composed))
        return s->seq_last;
    if (MUTANT(store_reuse_unsaid))
        return ring_mark(s);
    if (MUTANT(store_reuse_acked))
        return list_empty(&s->records)
                   ? s->seq_last
                   : container_of(s->records.next, struct record, in_flight)->seq - 1;
    return s->mark_durable;
}

void ring_release_slots(struct store *s)
{
    uint64_t oldest_read = UINT64_MAX;
    struct freed *f;

    if (!list_empty(&s->reads) && !MUTANT(store_reuse_read))
        oldest_read = container_of(s->reads.next, struct store_read, link)->number;
    while ((f = freed_first(&s->freed)) != NULL && f->seq <= ring_reusable(s) &&
           f->read_number < oldest_read) {
        const uint64_t first = slot_run_first(f->slots);
        if (!MUTANT(store_slots_leak))
            slots_release(&s->slots, first, first + slot_run_count(f->slots));
        freed_pop(&s->freed);
    }
}

/* ---- When a group gets its parity run (S18) ---- */

enum {
    /* A group may end before it is full, but on average only once in this time. So a trickle of writes costs little parity. */
    RUN_PERIOD_NS = 1000 * 1000 * 1000,
    RUN_CREDIT = 8,
    RUN_DEFERRED_BLOCKS = 4 * RING_RECORD_BLOCKS, /* a record, and what it adds to both reserves */
};

/* When the next early run may be written. */
static uint64_t ring_run_credit_ns(const struct store *s)
{
    return s->run_paid_ns - least_of(s->run_paid_ns, (uint64_t)(RUN_CREDIT - 1) * RUN_PERIOD_NS);
}

/* A run is optional. It takes nothing from T11's reserve, from the queue, or from what waits for space. */
static bool ring_has_space_for_run(const struct store *s, uint32_t blocks)
{
    const bool is_awaited = !list_empty(&s->deferred) || s->notes_blocked;
    const uint64_t needed = blocks + PARITY_RUN + clean_blocks(s->queued_bytes) +
                            (is_awaited ? RUN_DEFERRED_BLOCKS : 0u);

    if (MUTANT(store_paged_run_takes_reserve))
        return ring_used(s) + blocks + PARITY_RUN <= s->ring_limit;
    return ring_spare(s, s->ring_limit, 0) >= (int64_t)needed;
}

/* A durable block vouches for all records and the checkpoint, and has raised the mark past them. */
static bool ring_has_said_all(const struct store *s)
{
    return s->durable_said >= s->head_records && s->mark_durable >= s->seq_last &&
           s->durable_said >= s->checkpoint.published;
}

/* Only the run is missing, and an empty block could bring it. */
static bool ring_awaits_run(const struct store *s)
{
    return s->parity.count > 0 && ring_has_space_for_run(s, 1);
}

static bool ring_has_run_credit(const struct store *s)
{
    return loop_turn_ns(s->loop) >= ring_run_credit_ns(s) || MUTANT(store_paged_runs_are_free);
}

bool ring_run_is_due(const struct store *s)
{
    return s->parity.count >= parity_group_size(s->ring_limit) ||
           loop_turn_ns(s->loop) >= s->run_due_ns;
}

/* Nothing vouches for the empty block that carries a run. So it must have no news, which would be lost with it. */
bool ring_takes_run(struct store *s, uint32_t blocks, bool has_records)
{
    const bool is_full = s->parity.count >= parity_group_size(s->ring_limit);
    const uint64_t now = loop_turn_ns(s->loop);

    if (blocks + PARITY_RUN > STORE_BATCH_BLOCKS || !ring_has_space_for_run(s, blocks) ||
        (!has_records && !ring_has_said_all(s) && !MUTANT(store_paged_run_with_news)))
        return false;
    if (is_full)
        return true;
    if (!ring_has_run_credit(s))
        return false;
    s->run_paid_ns = (s->run_paid_ns > now ? s->run_paid_ns : now) + RUN_PERIOD_NS;
    return true;
}

void ring_begin_group(struct store *s)
{
    s->run_due_ns = loop_turn_ns(s->loop) + RUN_PERIOD_NS;
}

/* ---- Empty blocks (S11) ---- */

/* What a block composed now could say that no durable one says. */
static bool ring_has_news(struct store *s)
{
    /* Passing the last block alone would gain nothing. */
    return (s->freed.count > 0 && ring_mark(s) > s->mark_durable) ||
           ring_tail(s, s->head) > s->tail_durable;
}

static bool ring_has_space_for_empty(const struct store *s)
{
    return ring_tail(s, s->head + 1) != s->tail_durable || ring_spare(s, s->ring_limit, 0) > 0;
}

/* Some record is not vouched for. */
static bool ring_is_exposed(const struct store *s)
{
    return s->durable_said < s->head_records || s->mark_durable < s->seq_last;
}

static bool ring_has_reason_for_empty(struct store *s)
{
    if (s->scrub_want > s->head)
        return true;
    if ((!list_empty(&s->deferred) || s->queue_blocked || s->cleaning) && ring_has_news(s))
        return !MUTANT(store_no_empty);
    return s->idle_due && !MUTANT(store_no_idle) &&
           (ring_is_exposed(s) || (ring_awaits_run(s) && ring_has_run_credit(s)) ||
            ring_has_news(s));
}

/*
 * True at once if somebody waits for slots or for space in the ring. Otherwise after a quiet while:
 * then the empty block also says that the last records are durable (S2, S12), so that later damage
 * to them is noticed. Beyond the space for ordinary blocks, only if it frees space,
 * publishes a checkpoint (T6), or vouches for that (T7).
 */
bool ring_wants_empty(struct store *s)
{
    return list_empty(&s->batches) &&
           (s->durable_said < s->checkpoint.published ||
            (ring_has_reason_for_empty(s) && ring_has_space_for_empty(s)));
}

bool store_seal_log(struct store *s)
{
    if (s->failed != 0)
        return true;
    s->run_paid_ns = 0;
    s->idle_due = list_empty(&s->batches);
    store_wake(s);
    return list_empty(&s->batches) && !ring_awaits_run(s) &&
           !(ring_is_exposed(s) && ring_has_space_for_empty(s));
}

void ring_watch_idle(struct store *s)
{
    bool quiet = list_empty(&s->batches) && list_empty(&s->queue);

    if (!quiet || !(ring_is_exposed(s) || ring_awaits_run(s)))
        loop_timer_stop(s->loop, &s->idle_timer);
    else if (!loop_timer_is_running(&s->idle_timer))
        loop_timer_start(s->loop, &s->idle_timer, loop_now(s->loop) + STORE_IDLE_NS);
}
