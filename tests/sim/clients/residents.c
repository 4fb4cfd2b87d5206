#include "tests/sim/clients/residents.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/pool.h"
#include "client/internal.h"
#include "tests/sim/checks/checks.h"

enum {
    BLOCK = 4096,
    OBJECT = 128 << 10,
    OBJECTS = 4,
    REGS = 2 * OBJECTS,
    /* One lane reads each object, so that it does not wait for the others. The last one writes, and reads that back. */
    LANES = OBJECTS + 1,
    WRITER_PAUSE_MS = 40, /* between two operations of a lane, at most */
    READER_PAUSE_MS = 300,
    LIMIT_S = 300,
};

#define IMAGE_NAME "near"

struct lane {
    struct resident *resident;
    struct loop_timer timer;
    struct client_op op;
    bool is_busy;
    uint32_t reg;
    uint32_t epoch_least; /* READ: that was not fenced when it began */
    uint64_t value, call_ns;
    uint8_t buf[BLOCK];
};

enum resident_state { CLOSED, READING, ASKING, WRITING, CLOSING };

struct resident {
    struct residents *all;
    uint32_t node;
    enum resident_state state;
    bool wants_pen;
    struct client_handle *handle;
    struct client_pen_take take;
    struct lane lanes[LANES];
};

struct residents {
    struct run *run;
    struct prng prng;
    struct resident of[CLUSTER_FOUNDERS];
    struct history regs[REGS];
    uint64_t value_last;
    bool is_stopping;

    /* One thing at a time is done to the image. */
    bool is_busy;
    uint32_t node; /* by which */
    uint64_t next_ns;
    uint32_t epoch_least;
    char snapshot_name[16];
    struct client_fence fence;
    struct client_snapshot snapshot;
    struct meta_call call;
};

static struct cluster_node *node_of(const struct resident *s)
{
    return &s->all->run->cluster.nodes[s->node];
}

/* ---- Reads and writes ---- */

static void lane_plan(struct lane *l)
{
    const struct resident *s = l->resident;
    struct loop *loop = node_of(s)->client_loop;
    const uint64_t ms = s->state == WRITING ? WRITER_PAUSE_MS : READER_PAUSE_MS;
    const uint64_t ns = prng_chance(&s->all->prng, 1, 3) ? NS_PER_MS / 2 : ms * NS_PER_MS;

    loop_timer_start(loop, &l->timer, loop_now(loop) + prng_below(&s->all->prng, ns));
}

static void lane_record(const struct lane *l, bool is_answered)
{
    struct residents *all = l->resident->all;
    const struct history_op op = {
        .write = l->op.kind != CLIENT_READ,
        .worker = l->resident->node,
        .value = l->value,
        .call_ns = l->call_ns,
        .answer_ns = is_answered ? sim_now(all->run->sim) : HISTORY_NEVER,
    };

    if (op.write || is_answered)
        history_add(&all->regs[l->reg], &op);
}

static void lane_see_read(struct lane *l)
{
    struct run *r = l->resident->all->run;

    if (!history_parse(l->buf, BLOCK, &l->value))
        run_fail(r, "block %u of the image that is read near is a mixture", l->reg);
    if (l->op.handle->read_epoch < l->epoch_least)
        run_fail(r, "a read of epoch %u was answered after a fence had ended that",
                 l->op.handle->read_epoch);
}

static void lane_on_done(struct client_op *op)
{
    struct lane *l = container_of(op, struct lane, op);
    struct resident *s = l->resident;
    const bool is_refused = op->result == -EKEYREVOKED || op->result == -EREMCHG;

    l->is_busy = false;
    if (op->result == 0 && op->kind == CLIENT_READ)
        lane_see_read(l);
    if (!is_refused)
        lane_record(l, op->result == 0);
    if (op->result != 0 && !is_refused)
        checks_see_error(s->all->run, op->result, op, "the image that is read near");
    if (op->result != 0 && s->state != ASKING)
        s->state = CLOSING;
    sim_trace_note(s->all->run->sim, l->value ^ (uint64_t)op->result);
    lane_plan(l);
}

static void lane_begin(struct lane *l)
{
    struct resident *s = l->resident;
    struct residents *all = s->all;
    const uint32_t number = (uint32_t)(l - s->lanes);
    const bool writes = number == OBJECTS && l->op.kind == CLIENT_READ;
    const bool zeroes = writes && prng_chance(&all->prng, 1, 8);

    l->is_busy = true;
    if (writes)
        l->reg = (uint32_t)prng_below(&all->prng, REGS);
    else if (number < OBJECTS)
        l->reg = 2 * number + (uint32_t)prng_below(&all->prng, 2);
    l->value = writes && !zeroes ? ++all->value_last : 0;
    l->call_ns = sim_now(all->run->sim);
    l->epoch_least = all->epoch_least;
    for (uint32_t at = 0; writes && at < BLOCK; at += 8)
        put_u64(l->buf + at, l->value);
    l->op = (struct client_op){.kind = zeroes   ? CLIENT_ZERO
                                       : writes ? CLIENT_WRITE
                                                : CLIENT_READ,
                               .handle = s->handle,
                               .offset =
                                   (uint64_t)(l->reg / 2) * OBJECT + (uint64_t)(l->reg % 2) * BLOCK,
                               .len = BLOCK,
                               .buf = l->buf,
                               .done = lane_on_done};
    client_op_start(node_of(s)->client, &l->op);
}

/* ---- Coming and going ---- */

static bool resident_is_busy(const struct resident *s)
{
    for (uint32_t i = 0; i < LANES; i++) {
        if (s->lanes[i].is_busy)
            return true;
    }
    return s->state == ASKING;
}

static void resident_on_pen(struct client_pen_take *t)
{
    struct resident *s = container_of(t, struct resident, take);

    s->state = t->result == 0 ? WRITING : CLOSING;
}

static void resident_step(struct resident *s)
{
    struct client *client = node_of(s)->client;

    if (s->state == CLOSING && !resident_is_busy(s)) {
        client_handle_close(s->handle);
        s->state = CLOSED;
    }
    if (s->state != CLOSED || client_image_open(client, IMAGE_NAME, &s->handle) != 0)
        return;
    s->state = s->wants_pen ? ASKING : READING;
    s->wants_pen = false;
    s->take =
        (struct client_pen_take){.handle = s->handle, .has_come = true, .done = resident_on_pen};
    if (s->state == ASKING)
        client_pen_take(client, &s->take);
}

static void lane_on_timer(struct loop_timer *timer)
{
    struct lane *l = container_of(timer, struct lane, timer);
    struct resident *s = l->resident;

    if (s->all->is_stopping)
        return;
    resident_step(s);
    if (s->state == WRITING || (s->state == READING && l != &s->lanes[OBJECTS]))
        lane_begin(l);
    else
        lane_plan(l);
}

/* ---- What is done to the image ---- */

static void on_fenced(struct client_fence *f)
{
    struct residents *all = container_of(f, struct residents, fence);
    bool is_whole = f->result == 0;

    all->is_busy = false;
    for (uint32_t i = 0; is_whole && i < f->pgs_count; i++)
        is_whole = !f->pgs[i].inactive;
    if (is_whole)
        all->epoch_least = f->epoch_next;
    all->next_ns = 0; /* somebody is to write again */
}

static void on_snapshot(struct client_snapshot *taking)
{
    container_of(taking, struct residents, snapshot)->is_busy = false;
}

static void on_deleted(struct meta_call *call)
{
    container_of(call, struct residents, call)->is_busy = false;
}

static void image_fence(struct residents *all, struct cluster_node *n,
                        const struct map_image *image)
{
    all->fence = (struct client_fence){.image = image->id,
                                       .epoch = image->epoch,
                                       .deadline_ns = loop_now(n->client_loop) + LIMIT_S * NS_PER_S,
                                       .done = on_fenced};
    client_fence_start(n->client, &all->fence);
}

/* There are two names. The one that is chosen is taken, or deleted. */
static void image_snap(struct residents *all, struct cluster_node *n, const struct map_image *image)
{
    snprintf(all->snapshot_name, sizeof(all->snapshot_name), "s%u",
             (unsigned)prng_below(&all->prng, 2));
    const struct map_snapshot *t =
        map_snapshot_by_name(client_map(n->client), image->id, all->snapshot_name);

    if (t == NULL) {
        all->snapshot =
            (struct client_snapshot){.name = all->snapshot_name,
                                     .images = IMAGE_NAME,
                                     .deadline_ns = loop_now(n->client_loop) + 5 * NS_PER_S,
                                     .done = on_snapshot};
        client_snapshot_start(n->client, &all->snapshot);
        return;
    }
    all->call = (struct meta_call){
        .loop = n->control_loop,
        .command = {.kind = META_SNAPSHOT_DELETE, .snapshot_delete = {.snapshot = t->id}},
        .deadline_ns = loop_now(n->control_loop) + 5 * NS_PER_S,
        .done = on_deleted};
    meta_access(n->meta)->submit(meta_access(n->meta), &all->call);
}

void residents_step(struct residents *all)
{
    if (all == NULL || all->is_stopping || sim_now(all->run->sim) < all->next_ns)
        return;
    struct resident *s = &all->of[prng_below(&all->prng, CLUSTER_FOUNDERS)];
    struct cluster_node *n = node_of(s);
    const struct map *map = n->running && !n->stopped ? client_map(n->client) : NULL;
    const struct map_image *image = map != NULL ? map_image_by_name(map, IMAGE_NAME) : NULL;
    const uint64_t what = prng_below(&all->prng, 8);

    if (image == NULL)
        return;
    all->next_ns = sim_now(all->run->sim) + prng_below(&all->prng, 3000) * NS_PER_MS;
    if (what < 4 || image->pen == 0) {
        s->wants_pen = true;
        if (s->state == READING || s->state == WRITING)
            s->state = CLOSING;
    } else if (!all->is_busy) {
        all->is_busy = true;
        all->node = s->node;
        if (what == 4)
            image_fence(all, n, image);
        else
            image_snap(all, n, image);
    }
}

/* ---- All of them ---- */

struct residents *residents_create(struct run *r)
{
    struct residents *all = mem_zalloc(sizeof(*all));

    all->run = r;
    prng_init(&all->prng, mix64(r->result->seed ^ 0x6e656172ull));
    for (uint32_t i = 0; i < REGS; i++)
        history_init(&all->regs[i]);
    for (uint32_t i = 0; i < CLUSTER_FOUNDERS; i++)
        all->of[i] = (struct resident){.all = all, .node = i};
    return all;
}

void residents_free(struct residents *all)
{
    for (uint32_t i = 0; all != NULL && i < REGS; i++)
        history_deinit(&all->regs[i]);
    free(all);
}

bool residents_setup(struct residents *all)
{
    struct meta_result result;

    if (all == NULL)
        return true;
    const struct meta_command create = {
        .kind = META_IMAGE_CREATE,
        .image_create = {.name = IMAGE_NAME, .size = 1 << 20, .pool = all->run->pool}};
    return cluster_command(&all->run->cluster, 0, &create, &result);
}

void residents_start(struct residents *all, uint32_t node)
{
    for (uint32_t i = 0; all != NULL && node < CLUSTER_FOUNDERS && i < LANES; i++) {
        struct lane *l = &all->of[node].lanes[i];
        l->resident = &all->of[node];
        loop_timer_init(&l->timer, lane_on_timer);
        lane_plan(l);
    }
}

void residents_lost(struct residents *all, uint32_t node)
{
    if (all == NULL || node >= CLUSTER_FOUNDERS)
        return;
    for (uint32_t i = 0; i < LANES; i++) {
        struct lane *l = &all->of[node].lanes[i];
        if (l->is_busy)
            lane_record(l, false);
        l->is_busy = false;
    }
    all->of[node].state = CLOSED; /* its handle goes with its client */
    all->is_busy = all->is_busy && all->node != node;
}

void residents_stop(struct residents *all)
{
    if (all != NULL)
        all->is_stopping = true;
}

bool residents_idle(const struct residents *all)
{
    for (uint32_t i = 0; all != NULL && i < CLUSTER_FOUNDERS; i++) {
        if (resident_is_busy(&all->of[i]))
            return false;
    }
    return all == NULL || !all->is_busy;
}

void residents_check(struct residents *all)
{
    uint64_t a, b;

    for (uint32_t i = 0; all != NULL && i < REGS; i++) {
        const char *why = history_check(&all->regs[i], &a, &b);
        if (why != NULL)
            run_fail(all->run, "block %u of the image that is read near: %s (%llu, %llu)", i, why,
                     (unsigned long long)a, (unsigned long long)b);
    }
}
