/*
 * The clients: four workers on each node, one operation at a time each. They come in bursts, so
 * that many are in flight for the same few blocks at once, with a trickle in between, so that
 * somebody always asks.
 */

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/pool.h"
#include "tests/sim/checks/checks.h"

enum {
    BLOCK = 4096,
    SECTOR = 512,
    OBJECT = 128 << 10,
    SPREAD_FIRST = 8, /* objects: nobody uses those between them */
    SPREAD_GAP = 12,
};

static void worker_plan(struct worker *w, uint64_t delay_ns)
{
    struct loop *loop = w->run->cluster.nodes[w->node].client_loop;

    loop_timer_start(loop, &w->timer, loop_now(loop) + delay_ns);
}

/*
 * One on each node only reads, and often: somebody is to notice when two serve at once. Most of
 * what it reads its own node does not write, for a primary that is cut off does not answer reads of
 * what is being written.
 */
static bool worker_is_reader(const struct worker *w)
{
    return w->number % WORKERS_PER_NODE == 0;
}

static uint64_t worker_pause_ns(struct worker *w)
{
    struct run *r = w->run;
    struct prng *p = &w->prng;

    if (r->bursting)
        return prng_below(p, 2 * NS_PER_MS);
    if (worker_is_reader(w))
        return (5 + prng_below(p, 100)) * NS_PER_MS;
    return (10 + prng_below(p, 500)) * NS_PER_MS;
}

static void fill(uint8_t *p, uint32_t len, uint64_t value)
{
    for (uint32_t i = 0; i < len; i += 8)
        put_u64(p + i, value);
}

static bool worker_writes(const struct worker *w)
{
    return w->op.kind != CLIENT_READ;
}

static void worker_record_one(struct worker *w, uint32_t i, bool known)
{
    struct history_op op = {
        .write = worker_writes(w),
        .worker = w->number,
        .value = w->values[i],
        .call_ns = w->call_ns,
        .answer_ns = known ? sim_now(w->run->sim) : HISTORY_NEVER,
    };

    if (op.write || known)
        history_add(&w->run->regs[w->first + i].history, &op);
}

/* A trim may have zeroed it before the zeros that followed: that is one more write of them. */
static void worker_record(struct worker *w, bool known)
{
    for (uint32_t k = 0; k < w->span * (w->has_trimmed ? 2 : 1); k++) {
        if (w->pieces_left == 0 || w->pieces[k].worker != NULL)
            worker_record_one(w, k % w->span, known);
    }
}

static void worker_take_values(struct worker *w)
{
    struct run *r = w->run;

    for (uint32_t i = 0; i < w->span; i++) {
        struct reg *g = &r->regs[w->first + i];
        if (!history_parse(w->buf + (size_t)i * g->len, g->len, &w->values[i]))
            run_fail(r, "register %u holds a mixture of two writes", w->first + i);
    }
}

static void worker_go_on(struct worker *w)
{
    struct run *r = w->run;

    if (r->auditor == w->node && w->number % WORKERS_PER_NODE == 0)
        worker_plan(w, 0);
    else if (!r->stopping)
        worker_plan(w, worker_pause_ns(w));
}

static void worker_count(const struct worker *w, const struct client_op *op)
{
    struct run *r = w->run;

    if (op->result == 0) {
        r->result->ops++;
        r->result->contended += w->first < CONTENDED && r->auditor == CLUSTER_FOUNDERS;
    } else {
        r->result->errors++;
        checks_see_error(r, op->result, op, "a worker");
        run_note(r, "an operation ended with an error of register", w->first,
                 (uint64_t)-op->result);
    }
    if (sim_now(r->sim) - w->call_ns > 300 * NS_PER_MS)
        run_note(r, "an operation took so many ms, of register",
                 (sim_now(r->sim) - w->call_ns) / NS_PER_MS, w->first);
    sim_trace_note(r->sim, w->values[0] ^ (uint64_t)op->result);
}

static void worker_on_done(struct client_op *op)
{
    struct worker *w = container_of(op, struct worker, op);
    struct run *r = w->run;
    bool known = op->result == 0;

    if (known && op->is_trim) {
        op->is_trim = false;
        client_op_start(r->cluster.nodes[w->node].client, op);
        return;
    }
    w->busy = false;
    w->answered_call_ns = w->call_ns;
    if (known && op->kind == CLIENT_READ)
        worker_take_values(w);
    worker_record(w, known);
    worker_count(w, op);
    worker_go_on(w);
}

/* ---- Streams: each block is a write of its own, and the client may join them (C18) ---- */

static void piece_on_done(struct client_op *op)
{
    struct worker_piece *piece = container_of(op, struct worker_piece, op);
    struct worker *w = piece->worker;

    piece->worker = NULL;
    worker_record_one(w, (uint32_t)(piece - w->pieces), op->result == 0);
    worker_count(w, op);
    if (--w->pieces_left > 0)
        return;
    w->busy = false;
    w->answered_call_ns = w->call_ns;
    worker_go_on(w);
}

static void worker_start_pieces(struct worker *w, struct client *client)
{
    for (uint32_t i = 0; i < w->span; i++) {
        struct worker_piece *piece = &w->pieces[i];
        *piece = (struct worker_piece){w, w->op};
        piece->op.offset += (uint64_t)i * BLOCK;
        piece->op.len = BLOCK;
        piece->op.buf = w->buf + (size_t)i * BLOCK;
        piece->op.done = piece_on_done;
        client_op_start(client, &piece->op);
    }
}

/* ---- What to do next ---- */

static void choose_stream(struct worker *w, struct prng *p)
{
    w->span = w->pieces_left = STREAM_MAX - (uint32_t)prng_below(p, STREAM_MAX / 2);
    w->first = (uint32_t)prng_below(p, HOT - w->span + 1);
    w->op.kind = CLIENT_WRITE;
}

static void choose_contended(struct worker *w, struct prng *p)
{
    uint32_t left;

    if (prng_chance(p, 1, 2)) /* everybody wants the same few */
        w->first = (uint32_t)prng_below(p, 3);
    else
        w->first = (uint32_t)prng_below(p, CONTENDED - WATCHED);
    left = w->first < HOT            ? HOT - w->first
           : w->first < HOT + SPREAD ? 1
                                     : CONTENDED - WATCHED - w->first;
    w->span = prng_chance(p, 1, 2) ? 1 : 1 + (uint32_t)prng_below(p, SPAN_MAX);
    if (w->span > left)
        w->span = left;
    w->op.kind = worker_is_reader(w) || prng_chance(p, 1, 2) ? CLIENT_READ : CLIENT_WRITE;
}

/* Zeros of any range around some registers: parts of blocks, whole objects, several at once. */
static void choose_zeros(struct worker *w, struct prng *p)
{
    const struct reg *regs = w->run->regs;
    uint32_t group_end;

    choose_contended(w, p);
    group_end = w->first < HOT ? HOT : w->first < HOT + SPREAD ? w->first + 1 : CONTENDED - WATCHED;
    w->span = 1 + (uint32_t)prng_below(p, group_end - w->first);
    const struct reg *first = &regs[w->first], *last = &regs[w->first + w->span - 1];
    uint64_t low = w->first > 0 ? first[-1].offset + first[-1].len : 0;
    uint64_t high = last[1].offset;
    if (low + OBJECT < first->offset)
        low = first->offset - OBJECT;
    if (high > last->offset + last->len + OBJECT)
        high = last->offset + last->len + OBJECT;
    bool far = prng_chance(p, 1, 2);
    uint64_t begin = far ? low : low + prng_below(p, first->offset - low + 1);
    uint64_t end = far ? high : high - prng_below(p, high - (last->offset + last->len) + 1);
    w->op.kind = CLIENT_ZERO;
    w->op.offset = begin;
    w->op.len = end - begin;
    w->op.is_trim = w->has_trimmed = prng_chance(p, 1, 2);
}

/* Some sectors, so that one block is trimmed by many. */
static void choose_trims(struct worker *w, struct prng *p)
{
    const uint32_t sectors = HOT + SPREAD;

    w->span = 1 + (uint32_t)prng_below(p, SPAN_MAX);
    w->first = sectors + (uint32_t)prng_below(p, SECTORS - w->span + 1);
    w->op.kind = CLIENT_ZERO;
    w->op.is_trim = w->has_trimmed = true;
}

/* Zeros of so many objects that OSDs are asked first which of them hold something. */
static void choose_wide_zeros(struct worker *w, struct prng *p)
{
    const struct reg *first = &w->run->regs[HOT], *last = &w->run->regs[HOT + SPREAD - 1];

    w->first = HOT;
    w->span = SPREAD;
    w->op.kind = CLIENT_ZERO;
    w->op.offset = first->offset - prng_below(p, 2 * OBJECT);
    w->op.len = last->offset + last->len + prng_below(p, 2 * OBJECT) - w->op.offset;
}

/* A reader's own, or a writer's from another node. */
static void choose_watched(struct worker *w, struct prng *p)
{
    uint32_t node = w->node;

    if (!worker_is_reader(w))
        node = (node + 1 + (uint32_t)prng_below(p, CLUSTER_FOUNDERS - 1)) % CLUSTER_FOUNDERS;
    w->first = CONTENDED - WATCHED + node * WATCHED_PER_NODE;
    w->first += (uint32_t)prng_below(p, WATCHED_PER_NODE);
    w->span = 1;
    w->op.kind = worker_is_reader(w) ? CLIENT_READ : CLIENT_WRITE;
}

/* Its own block: what it was told last is what it must find. */
static void choose_private(struct worker *w, struct prng *p)
{
    static const enum client_op_kind kinds[] = {CLIENT_WRITE, CLIENT_READ, CLIENT_ZERO};

    w->first = CONTENDED + w->number;
    w->span = 1;
    w->op.kind = kinds[prng_below(p, 3)];
}

static void worker_choose(struct worker *w)
{
    struct run *r = w->run;
    struct prng *p = &w->prng;

    memset(&w->op, 0, sizeof(w->op));
    w->has_trimmed = false;
    w->pieces_left = 0;
    if (r->auditor == w->node) {
        w->first = r->audit_next++;
        w->span = 1;
        w->op.kind = CLIENT_READ;
    } else if (prng_chance(p, worker_is_reader(w) ? 63 : 8, 64)) {
        choose_watched(w, p);
    } else if (!worker_is_reader(w) && prng_chance(p, 1, 6)) {
        choose_private(w, p);
    } else if (!worker_is_reader(w) && prng_chance(p, 1, 16)) {
        choose_zeros(w, p);
    } else if (!worker_is_reader(w) && prng_chance(p, 1, run_knob(r, KNOB_WIDE_DEN, 32))) {
        choose_wide_zeros(w, p);
    } else if (!worker_is_reader(w) && prng_chance(p, 1, 16)) {
        choose_trims(w, p);
    } else if (!worker_is_reader(w) && r->coded.k != 0 &&
               run_knob(r, KNOB_STREAMS, r->result->seed % 3 == 0) != 0 && prng_chance(p, 1, 6)) {
        choose_stream(w, p);
    } else {
        choose_contended(w, p);
    }
    for (uint32_t i = 0; i < w->span; i++) {
        struct reg *g = &r->regs[w->first + i];
        w->values[i] = w->op.kind == CLIENT_WRITE ? ++r->value_last : 0;
        if (w->op.kind == CLIENT_WRITE)
            fill(w->buf + (size_t)i * g->len, g->len, w->values[i]);
    }
    w->op.handle = w->image;
    if (w->op.len == 0) {
        w->op.offset = r->regs[w->first].offset;
        w->op.len = (uint64_t)r->regs[w->first].len * w->span;
    }
    w->op.buf = w->buf;
    w->op.done = worker_on_done;
}

static void worker_on_timer(struct loop_timer *t)
{
    struct worker *w = container_of(t, struct worker, timer);
    struct run *r = w->run;
    struct cluster_node *n = &r->cluster.nodes[w->node];

    if (w->busy)
        return; /* it was sent off by the audit meanwhile */
    if (r->stopping && (r->auditor != w->node || r->audit_next == REGISTERS))
        return;
    if (w->image == NULL && client_image_open(n->client, "sim", &w->image) != 0) {
        w->image = NULL;
        worker_plan(w, 20 * NS_PER_MS);
        return;
    }
    worker_choose(w);
    w->busy = true;
    w->call_ns = sim_now(r->sim);
    if (w->pieces_left > 0)
        worker_start_pieces(w, n->client);
    else
        client_op_start(n->client, &w->op);
}

/* ---- All of them ---- */

static void reg_place(struct reg *g, uint32_t i)
{
    g->len = BLOCK;
    if (i < HOT) {
        g->offset = OBJECT - 8 * BLOCK + (uint64_t)i * BLOCK;
    } else if (i < HOT + SPREAD) {
        g->offset = (uint64_t)(SPREAD_FIRST + (i - HOT) * SPREAD_GAP) * OBJECT;
    } else if (i >= CONTENDED - WATCHED && i < CONTENDED) {
        g->offset = (uint64_t)(80 + i) * OBJECT;
    } else if (i < CONTENDED) {
        g->len = SECTOR;
        g->offset = 50ull * OBJECT + 2 * BLOCK - 8 * SECTOR + (uint64_t)(i - HOT - SPREAD) * SECTOR;
    } else { /* four workers to an object */
        g->offset = (60ull + (i - CONTENDED) / 4) * OBJECT + (uint64_t)(i - CONTENDED) * BLOCK;
    }
    history_init(&g->history);
}

void workers_init(struct run *r)
{
    for (uint32_t i = 0; i < REGISTERS; i++)
        reg_place(&r->regs[i], i);
    for (uint32_t i = 0; i < WORKERS; i++) {
        struct worker *w = &r->workers[i];
        w->run = r;
        w->number = i;
        prng_init(&w->prng, mix64(r->result->seed ^ 0x776f726bull) + i);
        w->node = i / WORKERS_PER_NODE;
        w->buf = mem_alloc_aligned(STREAM_MAX * BLOCK, BLOCK);
        loop_timer_init(&w->timer, worker_on_timer);
    }
    r->auditor = CLUSTER_FOUNDERS;
}

void workers_deinit(struct run *r)
{
    for (uint32_t i = 0; i < REGISTERS; i++)
        history_deinit(&r->regs[i].history);
    for (uint32_t i = 0; i < WORKERS; i++)
        free(r->workers[i].buf);
}

void workers_start(struct run *r, uint32_t node)
{
    for (uint32_t i = 0; i < WORKERS; i++) {
        struct worker *w = &r->workers[i];
        if (w->node != node)
            continue;
        w->image = NULL;
        w->busy = false;
        loop_timer_init(&w->timer, worker_on_timer);
        worker_plan(w, prng_below(&w->prng, 20 * NS_PER_MS));
    }
    fences_start(r->fences, node);
    rollbacks_start(r->rollbacks, node);
    residents_start(r->residents, node);
}

void workers_lost(struct run *r, uint32_t node)
{
    for (uint32_t i = 0; i < WORKERS; i++) {
        struct worker *w = &r->workers[i];
        if (w->node != node)
            continue;
        if (w->busy) {
            worker_record(w, false);
            r->result->unknown++;
            run_note(r, "the fate of an operation is unknown, of worker, register", i, w->first);
        }
        w->image = NULL; /* it goes with its client */
        w->busy = false;
    }
    fences_lost(r->fences, node);
    images_lost(r->images, node);
    scatter_lost(r->scatter, node);
    snaps_lost(r->snaps, node);
    rollbacks_lost(r->rollbacks, node);
    residents_lost(r->residents, node);
    files_lost(r->files, node);
    families_lost(r->families, node);
    resizes_lost(r->resizes, node);
    small_lost(r->small, node);
    attachments_lost(r->attachments, node);
    sparse_lost(r->sparse, node);
    converted_lost(r->converted, node);
}

void workers_stop(struct run *r)
{
    workers_burst(r, false);
    r->stopping = true;
    fences_stop(r->fences);
    movers_stop(r->movers);
    images_stop(r->images);
    snaps_stop(r->snaps);
    rollbacks_stop(r->rollbacks);
    guest_stop(r->guest);
    residents_stop(r->residents);
    files_stop(r->files);
    families_stop(r->families);
    resizes_stop(r->resizes);
    small_stop(r->small);
    attachments_stop(r->attachments);
    multipath_stop(r->multipath);
    rivals_stop(r->rivals);
    sparse_stop(r->sparse);
    converts_stop(r->converts);
    converted_stop(r->converted);
    copiers_stop(r->copiers);
    machines_stop(r->machines);
}

bool workers_idle(const struct run *r)
{
    if (r->auditor != CLUSTER_FOUNDERS && r->audit_next < REGISTERS)
        return false;
    for (uint32_t i = 0; i < WORKERS; i++) {
        if (r->workers[i].busy)
            return false;
    }
    return fences_idle(r->fences) && movers_idle(r->movers) && images_idle(r->images) &&
           scatter_idle(r->scatter) && snaps_idle(r->snaps) && rollbacks_idle(r->rollbacks) &&
           files_idle(r->files) && families_idle(r->families) && small_idle(r->small) &&
           resizes_idle(r->resizes) && sparse_idle(r->sparse) && sessions_idle(r->sessions) &&
           guest_idle(r->guest) && residents_idle(r->residents) && converts_idle(r->converts) &&
           converted_idle(r->converted) && copiers_idle(r->copiers) && machines_idle(r->machines) &&
           attachments_idle(r->attachments) && multipath_idle(r->multipath) &&
           rivals_idle(r->rivals);
}

void workers_burst(struct run *r, bool on)
{
    if (r->bursting == on)
        return;
    r->bursting = on;
    for (uint32_t i = 0; on && i < WORKERS; i++) {
        struct worker *w = &r->workers[i];
        if (r->cluster.nodes[w->node].running && !r->cluster.nodes[w->node].stopped && !w->busy)
            worker_plan(w, worker_pause_ns(w));
    }
}

void workers_audit(struct run *r, uint32_t node)
{
    struct worker *w = &r->workers[node * WORKERS_PER_NODE];

    check(r->stopping && !w->busy);
    r->auditor = node;
    r->audit_next = 0;
    worker_plan(w, 0);
}
