#include "tests/sim/clients/fences.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/pool.h"
#include "client/internal.h"
#include "tests/sim/checks/checks.h"

enum {
    BLOCK = 4096,
    SECTOR = 512,
    OBJECT = 128 << 10,
    FENCE_SECTORS = 8, /* of one block: each write is merged with those before it */
    FENCE_BLOCKS = 4,  /* of as many objects */
    FENCE_REGS = FENCE_SECTORS + FENCE_BLOCKS,
    FENCE_WORKERS_PER_NODE = 3,
    FENCE_WORKERS = FENCE_WORKERS_PER_NODE * CLUSTER_FOUNDERS,
    FENCE_EPOCHS = 1024,
    FENCE_LIMIT_S = 300,
};

enum fence_fate { FATE_DONE, FATE_UNKNOWN, FATE_REFUSED };

struct fence_op {
    bool write;
    enum fence_fate fate;
    uint32_t epoch, worker;
    uint64_t value, call_ns, answer_ns;
};

struct fence_reg {
    uint64_t offset;
    uint32_t len;
    struct fence_op *ops;
    size_t count, capacity;
};

struct fence_worker {
    struct fences *fences;
    struct prng prng;
    uint32_t number, node, reg;
    struct loop_timer timer;
    struct client_op op;
    struct client_handle *image;
    bool busy;
    uint64_t value, call_ns;
    uint8_t *buf;
};

struct fences {
    struct run *run;
    struct prng prng;
    struct fence_reg regs[FENCE_REGS];
    struct fence_worker workers[FENCE_WORKERS];
    uint64_t image; /* its id; 0: it was not fenced yet */
    uint64_t value_last;
    bool stopping;
    uint32_t reader, read_next; /* the worker that reads everything; FENCE_WORKERS: none */

    struct client_fence fence;
    bool fencing;
    uint32_t fencer; /* index of the node */
    uint64_t next_ns;
    uint32_t epoch_asked_max; /* that somebody wanted to end */
    /* When everything older than it was known to be over; 0: not, or the PG was not active. */
    uint64_t done_ns[FENCE_EPOCHS][FENCE_REGS];
};

/* ---- Workers ---- */

static void worker_plan(struct fence_worker *w, uint64_t delay_ns)
{
    struct loop *loop = w->fences->run->cluster.nodes[w->node].client_loop;

    loop_timer_start(loop, &w->timer, loop_now(loop) + delay_ns);
}

static void worker_record(struct fence_worker *w, enum fence_fate fate)
{
    struct fence_reg *g = &w->fences->regs[w->reg];
    bool write = w->op.kind == CLIENT_WRITE;

    if (!write && fate != FATE_DONE)
        return;
    if (g->count == g->capacity) {
        g->capacity = g->capacity == 0 ? 256 : 2 * g->capacity;
        g->ops = mem_realloc(g->ops, g->capacity * sizeof(*g->ops));
    }
    g->ops[g->count++] = (struct fence_op){
        .write = write,
        .fate = fate,
        .epoch = client_handle_epoch(w->image),
        .worker = w->number,
        .value = w->value,
        .call_ns = w->call_ns,
        .answer_ns = fate == FATE_DONE ? sim_now(w->fences->run->sim) : HISTORY_NEVER,
    };
}

static void worker_take_value(struct fence_worker *w)
{
    const struct fence_reg *g = &w->fences->regs[w->reg];

    if (!history_parse(w->buf, g->len, &w->value))
        run_fail(w->fences->run, "fenced register %u holds a mixture of two writes", w->reg);
}

/* Another handle, of the newest epoch that is known here. */
static void worker_refused(struct fence_worker *w)
{
    struct fences *f = w->fences;

    if (client_handle_epoch(w->image) > f->epoch_asked_max)
        run_fail(f->run, "an operation of image epoch %u was refused, and nobody ended that",
                 client_handle_epoch(w->image));
    f->run->result->fenced_ops++;
    client_handle_close(w->image);
    w->image = NULL;
}

static void worker_on_done(struct client_op *op)
{
    struct fence_worker *w = container_of(op, struct fence_worker, op);
    struct fences *f = w->fences;
    /* A client that has waited long for the map that tells of a fence takes it for another pen. */
    bool is_refused = op->result == -EKEYREVOKED || op->result == -EREMCHG;
    enum fence_fate fate = op->result == 0 ? FATE_DONE : is_refused ? FATE_REFUSED : FATE_UNKNOWN;

    w->busy = false;
    if (fate == FATE_UNKNOWN)
        checks_see_error(f->run, op->result, op, "the fenced image");
    if (fate == FATE_DONE && op->kind == CLIENT_READ)
        worker_take_value(w);
    worker_record(w, fate);
    sim_trace_note(f->run->sim, w->value ^ (uint64_t)op->result);
    if (fate == FATE_REFUSED)
        worker_refused(w);
    if (f->reader == w->number)
        f->read_next += fate == FATE_DONE; /* else again, by a newer handle */
    if (!f->stopping || f->reader == w->number)
        worker_plan(
            w, f->stopping ? 0 : prng_below(&w->prng, (f->run->bursting ? 5 : 300) * NS_PER_MS));
}

static void worker_choose(struct fence_worker *w)
{
    struct fences *f = w->fences;
    struct prng *p = &w->prng;
    bool reads = f->reader == w->number || prng_chance(p, 1, 4);

    w->reg = f->reader == w->number ? f->read_next : (uint32_t)prng_below(p, FENCE_REGS);
    const struct fence_reg *g = &f->regs[w->reg];
    w->value = reads ? 0 : ++f->value_last;
    for (uint32_t i = 0; i < g->len && !reads; i += 8)
        put_u64(w->buf + i, w->value);
    w->op = (struct client_op){
        .kind = reads ? CLIENT_READ : CLIENT_WRITE,
        .handle = w->image,
        .offset = g->offset,
        .len = g->len,
        .buf = w->buf,
        .done = worker_on_done,
    };
}

static void worker_on_timer(struct loop_timer *t)
{
    struct fence_worker *w = container_of(t, struct fence_worker, timer);
    struct fences *f = w->fences;
    struct client *client = f->run->cluster.nodes[w->node].client;

    if (w->busy || (f->stopping && f->reader != w->number) ||
        (f->reader == w->number && f->read_next == FENCE_REGS))
        return;
    if (w->image == NULL && client_image_open(client, FENCES_IMAGE, &w->image) != 0) {
        w->image = NULL;
        worker_plan(w, 20 * NS_PER_MS);
        return;
    }
    worker_choose(w);
    w->busy = true;
    w->call_ns = sim_now(f->run->sim);
    client_op_start(client, &w->op);
}

/* ---- The image is fenced ---- */

static void fence_take(struct fences *f, const struct client_fence *fence)
{
    const struct map *map = client_map(fence->client);
    const struct map_image *image = map_image(map, fence->image);
    const struct map_pool *pool = map_pool(map, image->pool);

    if (image->epoch < fence->epoch_next) /* the next owner would be refused at once */
        run_fail(f->run, "fence %u is done, and who asked for it opens the image by epoch %u",
                 fence->epoch_next, image->epoch);
    for (uint32_t i = 0; i < FENCE_REGS && fence->epoch_next < FENCE_EPOCHS; i++) {
        uint64_t pg = map_pg_of(pool, image, f->regs[i].offset / OBJECT);
        /* If it was split off meanwhile, the fence knows only where it came from. */
        uint32_t known = (uint32_t)pg, turn = pool->pg_turn;
        while (known >= fence->pgs_count)
            check(map_pg_parent(pool, &known, &turn));
        if (!fence->pgs[known].inactive && (known == (uint32_t)pg || map_pg(map, pg)->active))
            f->done_ns[fence->epoch_next][i] = sim_now(f->run->sim);
    }
}

static void fence_on_done(struct client_fence *fence)
{
    struct fences *f = container_of(fence, struct fences, fence);
    struct run *r = f->run;

    f->fencing = false;
    run_note(r, "a fence ended, with epoch", (uint64_t)-fence->result, fence->epoch_next);
    if (fence->result == 0) {
        r->result->fences++;
        fence_take(f, fence);
    } else if (fence->result != -ESTALE) {
        run_fail(r, "a fence ended with %d", fence->result);
    }
}

void fences_step(struct fences *f)
{
    struct run *r = f->run;
    uint32_t node = (uint32_t)prng_below(&f->prng, CLUSTER_FOUNDERS);
    struct cluster_node *n = &r->cluster.nodes[node];

    if (f->fencing || f->stopping || sim_now(r->sim) < f->next_ns || !n->running || n->stopped ||
        client_map(n->client) == NULL)
        return;
    const struct map_image *image = map_image_by_name(client_map(n->client), FENCES_IMAGE);
    if (image == NULL || image->epoch + 1 >= FENCE_EPOCHS)
        return;
    f->image = image->id;
    f->fencing = true;
    f->fencer = node;
    f->next_ns = sim_now(r->sim) + (200 + prng_below(&f->prng, 4000)) * NS_PER_MS;
    if (image->epoch > f->epoch_asked_max)
        f->epoch_asked_max = image->epoch;
    run_note(r, "the image is fenced from node, epoch", node + 1, image->epoch);
    f->fence = (struct client_fence){
        .image = image->id,
        .epoch = image->epoch,
        .deadline_ns = loop_now(n->client_loop) + FENCE_LIMIT_S * NS_PER_S,
        .done = fence_on_done,
    };
    client_fence_start(n->client, &f->fence);
}

/* ---- All of them ---- */

struct fences *fences_create(struct run *r)
{
    struct fences *f = mem_zalloc(sizeof(*f));

    f->run = r;
    f->reader = FENCE_WORKERS;
    prng_init(&f->prng, mix64(r->result->seed ^ 0x66656e6365ull));
    for (uint32_t i = 0; i < FENCE_REGS; i++) {
        struct fence_reg *g = &f->regs[i];
        bool sector = i < FENCE_SECTORS;
        g->len = sector ? SECTOR : BLOCK;
        g->offset = sector ? 3 * BLOCK + (uint64_t)i * SECTOR : (uint64_t)i * OBJECT;
    }
    for (uint32_t i = 0; i < FENCE_WORKERS; i++) {
        struct fence_worker *w = &f->workers[i];
        w->fences = f;
        w->number = i;
        w->node = i / FENCE_WORKERS_PER_NODE;
        w->buf = mem_alloc_aligned(BLOCK, BLOCK);
        prng_init(&w->prng, mix64(r->result->seed ^ 0x66656e7765ull) + i);
        loop_timer_init(&w->timer, worker_on_timer);
    }
    return f;
}

void fences_free(struct fences *f)
{
    for (uint32_t i = 0; i < FENCE_REGS; i++)
        free(f->regs[i].ops);
    for (uint32_t i = 0; i < FENCE_WORKERS; i++)
        free(f->workers[i].buf);
    free(f);
}

void fences_start(struct fences *f, uint32_t node)
{
    for (uint32_t i = 0; i < FENCE_WORKERS; i++) {
        struct fence_worker *w = &f->workers[i];
        if (w->node != node)
            continue;
        w->image = NULL;
        w->busy = false;
        loop_timer_init(&w->timer, worker_on_timer);
        worker_plan(w, prng_below(&w->prng, 20 * NS_PER_MS));
    }
}

void fences_lost(struct fences *f, uint32_t node)
{
    for (uint32_t i = 0; i < FENCE_WORKERS; i++) {
        struct fence_worker *w = &f->workers[i];
        if (w->node != node)
            continue;
        if (w->busy)
            worker_record(w, FATE_UNKNOWN);
        w->image = NULL; /* it goes with its client */
        w->busy = false;
    }
    if (f->fencer == node)
        f->fencing = false; /* whether it has begun is unknown */
}

void fences_stop(struct fences *f)
{
    f->stopping = true;
}

bool fences_idle(const struct fences *f)
{
    for (uint32_t i = 0; i < FENCE_WORKERS; i++) {
        if (f->workers[i].busy)
            return false;
    }
    return !f->fencing && (f->reader == FENCE_WORKERS || f->read_next == FENCE_REGS);
}

void fences_read_all(struct fences *f, uint32_t node)
{
    check(f->stopping && node < CLUSTER_FOUNDERS);
    f->reader = node * FENCE_WORKERS_PER_NODE;
    f->read_next = 0;
    worker_plan(&f->workers[f->reader], 0);
}

/* ---- What must hold ---- */

/* By the first answer of a newer epoch about the object, whatever is older is over. */
static uint64_t object_end_of(const struct fence_reg *g, uint32_t epoch)
{
    uint64_t end = HISTORY_NEVER;

    for (size_t i = 0; i < g->count; i++) {
        if (g->ops[i].epoch > epoch && g->ops[i].fate == FATE_DONE && g->ops[i].answer_ns < end)
            end = g->ops[i].answer_ns;
    }
    return end;
}

/* By when everything of this epoch was over; HISTORY_NEVER: nobody knows. */
static uint64_t fences_end_of(const struct fences *f, uint32_t reg, uint32_t epoch)
{
    uint64_t end = HISTORY_NEVER;
    bool sector = reg < FENCE_SECTORS;

    for (uint32_t e = epoch + 1; e < FENCE_EPOCHS; e++) {
        if (f->done_ns[e][reg] != 0 && f->done_ns[e][reg] < end)
            end = f->done_ns[e][reg];
    }
    for (uint32_t i = sector ? 0 : reg; i < (sector ? FENCE_SECTORS : reg + 1); i++) {
        uint64_t answered = object_end_of(&f->regs[i], epoch);
        end = answered < end ? answered : end;
    }
    return end;
}

void fences_see_write(struct fences *f, uint64_t image, uint64_t object, uint32_t epoch)
{
    for (uint32_t i = 0; i < FENCE_REGS && image == f->image; i++) {
        if (f->regs[i].offset / OBJECT != object)
            continue;
        for (uint32_t e = epoch + 1; e <= f->epoch_asked_max + 1 && e < FENCE_EPOCHS; e++) {
            if (f->done_ns[e][i] != 0)
                run_fail(f->run, "a write of image epoch %u was carried through after fence %u",
                         epoch, e);
        }
        return;
    }
}

static bool reg_has_read(const struct fence_reg *g, uint64_t value)
{
    for (size_t i = 0; i < g->count; i++) {
        if (!g->ops[i].write && g->ops[i].value == value)
            return true;
    }
    return false;
}

/* What of it a linearizable history must explain. */
static void reg_add_op(struct fences *f, const struct fence_reg *g, const uint64_t *ends,
                       const struct fence_op *op, struct history *h)
{
    uint64_t end = ends[op->epoch];
    bool executed = op->fate == FATE_DONE || (op->write && reg_has_read(g, op->value));
    struct history_op out = {
        .write = op->write,
        .worker = op->worker,
        .value = op->value,
        .call_ns = op->call_ns,
        .answer_ns = op->answer_ns,
    };

    if (op->fate == FATE_REFUSED) {
        if (executed)
            run_fail(f->run, "a write that was refused as fenced was executed (%llu)",
                     (unsigned long long)op->value);
        return;
    }
    if (executed && op->call_ns > end) {
        run_fail(
            f->run,
            "worker %u: a %s of image epoch %u, %llu us after that was over, was executed (%llu)",
            op->worker, op->write ? "write" : "read", op->epoch,
            (unsigned long long)(op->call_ns - end) / 1000, (unsigned long long)op->value);
        return;
    }
    if (op->write && executed && out.answer_ns > end)
        out.answer_ns = end;
    history_add(h, &out);
}

void fences_check(struct fences *f)
{
    uint64_t a, b;

    for (uint32_t i = 0; i < FENCE_REGS; i++) {
        const struct fence_reg *g = &f->regs[i];
        uint64_t ends[FENCE_EPOCHS];
        struct history h;
        history_init(&h);
        for (uint32_t e = 0; e < FENCE_EPOCHS; e++)
            ends[e] = e <= f->epoch_asked_max + 1 ? fences_end_of(f, i, e) : HISTORY_NEVER;
        for (size_t k = 0; k < g->count; k++)
            reg_add_op(f, g, ends, &g->ops[k], &h);
        const char *why = history_check(&h, &a, &b);
        if (why != NULL)
            run_fail(f->run, "fenced register %u: %s (%llu, %llu)", i, why, (unsigned long long)a,
                     (unsigned long long)b);
        history_deinit(&h);
    }
}
