#include "tests/sim/clients/guest.h"

#include <errno.h>
#include <stdlib.h>

#include "base/pool.h"
#include "base/text.h"
#include "client/internal.h"
#include "tests/sim/checks/checks.h"
#include "tests/sim/cluster/host_memory.h"

enum { BLOCK = 4096, BLOCKS = 8, RANGE_MAX = 3, LANES = 4, FIRST = (128 << 10) - 4 * BLOCK };
enum { GUEST_NODE = 0, RIVAL_NODE = 1 };

#define IMAGE_NAME "cached"

/* Values only rise, so what may be read is told by the least one. */
struct block {
    uint64_t least;   /* for the guest */
    uint64_t flushed; /* for everybody */
    uint64_t rivals;  /* for the guest, when it opens the image again */
    uint64_t oldest;  /* of the writes that have been under way together: any of them may be last */
    uint32_t writes, reads;
};

struct lane {
    struct side *side;
    struct client_op op;
    bool is_busy;
    uint32_t first, count;
    uint64_t value;
    uint64_t floor[BLOCKS]; /* when it began. FLUSH: `least`; READ: `flushed` */
    uint32_t comings;       /* FLUSH: of the rival, that were over before it; 0: one was not */
    uint8_t buf[RANGE_MAX * BLOCK];
};

enum side_state { CLOSED, SETTLING, ASKING, OPEN, CLOSING };

/* The guest, or its rival. */
struct side {
    struct guest *guest;
    enum side_state state;
    bool writes; /* else it only reads, and takes no pen */
    struct client_handle *handle;
    struct client_pen_take take;
    struct lane lanes[LANES];
};

struct guest {
    struct run *run;
    struct prng prng;
    struct host_memory memory;
    struct side own, rival;
    struct block blocks[BLOCKS];
    uint64_t value_last;
    struct loop_timer timer;
    bool has_timer;

    uint32_t comings; /* 1 + how often the rival has asked for the pen */
    uint32_t comings_before_open;
    bool may_lose, has_seen_loss, is_flushing;

    bool is_stopping, has_flushed;
    uint32_t read_next;
    struct meta_call call;
    bool is_calling;
};

/* ---- What comes back ---- */

static bool is_own(const struct side *s)
{
    return s == &s->guest->own;
}

static uint64_t most(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

static void guest_forget_unflushed(struct guest *g)
{
    for (uint32_t i = 0; i < BLOCKS; i++)
        g->blocks[i].least = g->blocks[i].flushed;
    g->has_seen_loss = g->has_flushed = false;
}

static void see_write(const struct lane *l, struct block *b)
{
    if (!is_own(l->side)) {
        b->rivals = most(b->rivals, l->value);
        return;
    }
    b->least = most(b->least, b->oldest);
    if (!l->op.may_cache)
        b->flushed = most(b->flushed, b->oldest);
}

static void see_read(struct guest *g, const struct lane *l, uint32_t i)
{
    const uint8_t *data = l->buf + (size_t)(i - l->first) * BLOCK;
    const uint64_t value = get_u64(data);
    struct block *b = &g->blocks[i];

    if (get_u64(data + BLOCK - 8) != value || value < l->floor[i])
        run_fail(g->run, "block %u of the cached image reads %llu, and %llu was durable", i,
                 (unsigned long long)value, (unsigned long long)l->floor[i]);
    if (!is_own(l->side))
        return;
    if (value < b->least && !g->may_lose)
        run_fail(g->run, "block %u of the cached image reads %llu after %llu, and nobody else came",
                 i, (unsigned long long)value, (unsigned long long)b->least);
    g->has_seen_loss = g->has_seen_loss || value < b->least;
    if (!g->may_lose) /* else it may be the rival's, and older than a write of ours that is to come */
        b->least = value;
}

static void see_flush(struct guest *g, const struct lane *l)
{
    if (l->op.result == -EIO) {
        if (!g->may_lose)
            run_fail(g->run, "a flush of the cached image has failed, and nobody else came");
        guest_forget_unflushed(g);
        return;
    }
    if (l->op.result != 0)
        return;
    if (l->value != 0)
        run_fail(g->run, "writes to the cached image were lost, and a flush has succeeded");
    for (uint32_t i = 0; i < BLOCKS; i++)
        g->blocks[i].flushed = most(g->blocks[i].flushed, l->floor[i]);
    g->may_lose = g->may_lose && l->comings != g->comings;
    g->has_flushed = g->is_stopping;
}

static void lane_leave(struct lane *l)
{
    struct guest *g = l->side->guest;

    for (uint32_t i = l->first; i < l->first + l->count && is_own(l->side); i++)
        *(l->op.kind == CLIENT_READ ? &g->blocks[i].reads : &g->blocks[i].writes) -= 1;
    g->is_flushing = g->is_flushing && l->op.kind != CLIENT_FLUSH;
    l->is_busy = false;
}

static void lane_begin(struct lane *l);

static void lane_on_done(struct client_op *op)
{
    struct lane *l = container_of(op, struct lane, op);
    struct side *s = l->side;
    struct guest *g = s->guest;

    sim_trace_note(g->run->sim, l->value ^ (uint64_t)op->result);
    for (uint32_t i = l->first; i < l->first + l->count && op->result == 0; i++) {
        if (op->kind == CLIENT_READ)
            see_read(g, l, i);
        else
            see_write(l, &g->blocks[i]);
    }
    if (op->kind == CLIENT_FLUSH)
        see_flush(g, l);
    if (op->result != 0 && op->result != -EREMCHG && op->result != -EIO)
        checks_see_error(g->run, op->result, op, "the cached image");
    if (op->result == 0 && op->kind == CLIENT_READ && g->has_flushed && l->first == g->read_next)
        g->read_next += is_own(s);
    lane_leave(l);
    if (op->result == -EREMCHG || op->result == -EPERM || !is_own(s))
        s->state = CLOSING;
    if (s->state == OPEN && !g->is_stopping && prng_chance(&g->prng, 2, 3))
        lane_begin(l);
}

/* ---- What is done ---- */

static void lane_start(struct lane *l, enum client_op_kind kind, uint32_t first, uint32_t count)
{
    struct side *s = l->side;
    struct guest *g = s->guest;

    for (uint32_t i = first; i < first + count && is_own(s); i++) {
        if ((kind == CLIENT_READ ? g->blocks[i].writes : 0) + g->blocks[i].reads > 0)
            return;
    }
    l->is_busy = true;
    l->first = first;
    l->count = count;
    l->value = kind == CLIENT_WRITE ? ++g->value_last : kind == CLIENT_FLUSH && g->has_seen_loss;
    l->comings = g->comings_before_open;
    for (uint32_t i = 0; i < BLOCKS; i++)
        l->floor[i] = kind == CLIENT_FLUSH ? g->blocks[i].least : g->blocks[i].flushed;
    for (uint32_t i = first; i < first + count && is_own(s); i++) {
        struct block *b = &g->blocks[i];
        if (kind == CLIENT_WRITE && b->writes == 0)
            b->oldest = l->value;
        *(kind == CLIENT_READ ? &b->reads : &b->writes) += 1;
    }
    for (uint32_t at = 0; kind == CLIENT_WRITE && at < count * BLOCK; at += 8)
        put_u64(l->buf + at, l->value);
    g->is_flushing = g->is_flushing || kind == CLIENT_FLUSH;
    l->op = (struct client_op){.kind = kind,
                               .handle = s->handle,
                               .offset = FIRST + (uint64_t)first * BLOCK,
                               .len = (uint64_t)count * BLOCK,
                               .buf = l->buf,
                               .may_cache = is_own(s) &&
                                            (kind != CLIENT_WRITE || prng_chance(&g->prng, 7, 8)),
                               .done = lane_on_done};
    client_op_start(s->handle->client, &l->op);
}

static void lane_begin(struct lane *l)
{
    struct guest *g = l->side->guest;
    const uint32_t count = 1 + (uint32_t)prng_below(&g->prng, RANGE_MAX);
    const uint32_t first = (uint32_t)prng_below(&g->prng, BLOCKS - count + 1);
    const uint64_t what = prng_below(&g->prng, 16);

    if (!is_own(l->side))
        lane_start(l, l->side->writes ? CLIENT_WRITE : CLIENT_READ, first, count);
    else if (what == 0 && !g->is_flushing)
        lane_start(l, CLIENT_FLUSH, 0, 0);
    else
        lane_start(l, what < 6 ? CLIENT_READ : CLIENT_WRITE, first, count);
}

static bool side_is_busy(const struct side *s)
{
    for (uint32_t i = 0; i < LANES; i++) {
        if (s->lanes[i].is_busy)
            return true;
    }
    return false;
}

static void guest_on_timer(struct loop_timer *timer)
{
    struct guest *g = container_of(timer, struct guest, timer);

    for (uint32_t i = 0; i < LANES && g->own.state == OPEN && !g->is_stopping; i++) {
        if (!g->own.lanes[i].is_busy && prng_chance(&g->prng, 1, 3))
            lane_begin(&g->own.lanes[i]);
    }
}

/* Faults begin between two steps: so its writes begin just before the next one. */
static void guest_work(struct guest *g, struct loop *loop)
{
    if (!g->has_timer)
        loop_timer_init(&g->timer, guest_on_timer);
    g->has_timer = true;
    if (!g->is_stopping && !loop_timer_is_running(&g->timer))
        loop_timer_start(loop, &g->timer,
                         loop_now(loop) + (19000 + prng_below(&g->prng, 900)) * 1000);
    if (!g->is_stopping || side_is_busy(&g->own) || g->rival.state != CLOSED)
        return;
    if (!g->has_flushed)
        lane_start(&g->own.lanes[0], CLIENT_FLUSH, 0, 0);
    else if (g->read_next < BLOCKS)
        lane_start(&g->own.lanes[0], CLIENT_READ, g->read_next, 1);
}

/* ---- Coming and going ---- */

static void side_on_pen(struct client_pen_take *t)
{
    struct side *s = container_of(t, struct side, take);

    s->state = t->result == 0 ? OPEN : CLOSING;
}

static void side_ask(struct side *s)
{
    struct guest *g = s->guest;

    if (is_own(s)) {
        const bool is_alone = g->rival.state == CLOSED || !g->rival.writes;
        g->comings_before_open = is_alone ? g->comings : 0;
        for (uint32_t i = 0; i < BLOCKS; i++)
            g->blocks[i].flushed = most(g->blocks[i].flushed, g->blocks[i].rivals);
    } else {
        g->comings++;
        g->may_lose = true;
    }
    s->state = ASKING;
    s->take = (struct client_pen_take){.handle = s->handle, .has_come = true, .done = side_on_pen};
    client_pen_take(s->handle->client, &s->take);
}

static void side_step(struct side *s, struct client *client)
{
    if (s->state == CLOSED && client_image_open(client, IMAGE_NAME, &s->handle) == 0)
        s->state = SETTLING;
    if (s->state == SETTLING && client_cache_settle(s->handle, NULL)) {
        s->state = OPEN;
        if (s->writes)
            side_ask(s);
    }
    if (s->state == CLOSING && !side_is_busy(s) && client_cache_settle(s->handle, NULL)) {
        client_handle_close(s->handle);
        s->state = CLOSED;
    }
}

static void rival_step(struct guest *g, struct client *client)
{
    struct side *s = &g->rival;

    if (s->state == CLOSED) {
        if (g->is_stopping || !prng_chance(&g->prng, 1, 10))
            return;
        const bool is_away = !g->run->cluster.nodes[GUEST_NODE].running;
        s->writes = prng_chance(&g->prng, 1, is_away ? 20 : 100);
    }
    side_step(s, client);
    if (s->state == OPEN && !side_is_busy(s))
        lane_begin(&s->lanes[0]);
}

static void on_call(struct meta_call *call)
{
    container_of(call, struct guest, call)->is_calling = false;
}

/* True: it is there, and has write-back. */
static bool guest_make_image(struct guest *g, struct cluster_node *n)
{
    const struct map *map = client_map(n->client);
    const struct map_image *image = map != NULL ? map_image_by_name(map, IMAGE_NAME) : NULL;
    const struct meta_command create = {
        .kind = META_IMAGE_CREATE,
        .image_create = {.name = IMAGE_NAME, .size = 1 << 20, .pool = g->run->pool}};
    const struct meta_command set = {.kind = META_IMAGE_SET,
                                     .image_set = {.name = IMAGE_NAME,
                                                   .set = META_IMAGE_WRITES_BACK,
                                                   .labels = META_TEXT_KEPT,
                                                   .description = META_TEXT_KEPT}};

    if (image != NULL && map_note(map, image->id) != NULL)
        return true;
    if (g->is_calling || map == NULL)
        return false;
    g->is_calling = true;
    g->call = (struct meta_call){.loop = n->control_loop,
                                 .command = image == NULL ? create : set,
                                 .deadline_ns = loop_now(n->control_loop) + 5 * NS_PER_S,
                                 .done = on_call};
    meta_access(n->meta)->submit(meta_access(n->meta), &g->call);
    return false;
}

void guest_step(struct guest *g)
{
    if (g == NULL)
        return;
    struct cluster_node *n = &g->run->cluster.nodes[GUEST_NODE];
    struct cluster_node *other = &g->run->cluster.nodes[RIVAL_NODE];

    if (other->running && !other->stopped)
        rival_step(g, other->client);
    if (!n->running || n->stopped || (g->own.state == CLOSED && !guest_make_image(g, n)))
        return;
    client_cache_use(n->client, &g->memory.keeper);
    side_step(&g->own, n->client);
    if (g->own.state == OPEN)
        guest_work(g, n->client_loop);
}

void guest_lost(struct guest *g, uint32_t node, bool power)
{
    if (g == NULL || (node != GUEST_NODE && node != RIVAL_NODE))
        return;
    struct side *s = node == GUEST_NODE ? &g->own : &g->rival;

    for (uint32_t i = 0; i < LANES; i++) {
        if (s->lanes[i].is_busy)
            lane_leave(&s->lanes[i]);
    }
    s->state = CLOSED; /* its handle goes with its client */
    if (node != GUEST_NODE)
        return;
    g->has_timer = g->is_calling = false;
    if (power) {
        host_memory_lose(&g->memory);
        guest_forget_unflushed(g);
    }
}

struct guest *guest_create(struct run *r)
{
    struct guest *g = mem_zalloc(sizeof(*g));

    g->run = r;
    host_memory_init(&g->memory);
    g->own = (struct side){.guest = g, .writes = true};
    g->rival = (struct side){.guest = g};
    g->comings = 1;
    prng_init(&g->prng, mix64(r->result->seed ^ 0x6775657374ull));
    for (uint32_t i = 0; i < LANES; i++) {
        g->own.lanes[i].side = &g->own;
        g->rival.lanes[i].side = &g->rival;
    }
    return g;
}

void guest_free(struct guest *g)
{
    if (g != NULL)
        host_memory_lose(&g->memory);
    free(g);
}

void guest_stop(struct guest *g)
{
    if (g != NULL)
        g->is_stopping = true;
}

bool guest_idle(const struct guest *g)
{
    return g == NULL || (g->read_next == BLOCKS && !side_is_busy(&g->own));
}
