#include "tests/sim/clients/scatter.h"

#include <stdlib.h>

#include "base/pool.h"
#include "tests/sim/checks/checks.h"

#define IMAGE_NAME "scattered"

enum {
    OBJECTS = 512,
    BLOCK = 4096,
    DEPTH = 4, /* of each client, so that one PG does not hold it up */
    STEPS_PER_OP = 8,
};

struct scatter_op {
    struct scatter *scatter;
    struct client_op op;
    struct history_op event;
    bool is_busy;
    uint8_t block[BLOCK];
};

struct scatter {
    struct run *run;
    struct prng prng;
    uint64_t last_value, unread;
    struct client_handle *handles[CLUSTER_FOUNDERS];
    struct scatter_op ops[CLUSTER_FOUNDERS][DEPTH];
    struct history histories[OBJECTS];
};

static void op_end(struct scatter_op *o, bool is_known)
{
    struct scatter *s = o->scatter;
    const uint64_t object = o->op.offset / CLUSTER_OBJECT;

    o->is_busy = false;
    o->event.answer_ns = is_known ? sim_now(s->run->sim) : HISTORY_NEVER;
    if (is_known && !o->event.write && !history_parse(o->block, BLOCK, &o->event.value))
        run_fail(s->run, "scattered object %u holds a mixture of two writes", (unsigned)object);
    if (is_known || o->event.write)
        history_add(&s->histories[object], &o->event);
}

static void op_on_done(struct client_op *op)
{
    struct scatter_op *o = container_of(op, struct scatter_op, op);

    if (op->result != 0)
        checks_see_error(o->scatter->run, op->result, op, "a scattered object");
    op_end(o, op->result == 0);
}

static void op_start(struct scatter *s, uint32_t node, struct scatter_op *o)
{
    static const enum client_op_kind kinds[] = {CLIENT_READ,  CLIENT_READ,  CLIENT_WRITE,
                                                CLIENT_WRITE, CLIENT_WRITE, CLIENT_ZERO};
    const enum client_op_kind kind =
        s->unread > 0 ? CLIENT_READ : kinds[prng_below(&s->prng, COUNT_OF(kinds))];
    const uint64_t object = s->unread > 0 ? --s->unread : prng_below(&s->prng, OBJECTS);

    o->scatter = s;
    o->is_busy = true;
    o->event = (struct history_op){.write = kind != CLIENT_READ,
                                   .worker = node,
                                   .value = kind == CLIENT_WRITE ? ++s->last_value : 0,
                                   .call_ns = sim_now(s->run->sim)};
    o->op = (struct client_op){.kind = kind,
                               .handle = s->handles[node],
                               .offset = object * CLUSTER_OBJECT,
                               .len = BLOCK,
                               .buf = o->block,
                               .done = op_on_done};
    for (uint32_t at = 0; at < BLOCK; at += 8)
        put_u64(o->block + at, o->event.value);
    client_op_start(s->run->cluster.nodes[node].client, &o->op);
}

void scatter_step(struct scatter *s)
{
    for (uint32_t node = 0; s != NULL && node < CLUSTER_FOUNDERS; node++) {
        const struct cluster_node *n = &s->run->cluster.nodes[node];
        if (!n->running || n->stopped ||
            (s->handles[node] == NULL &&
             client_image_open(n->client, IMAGE_NAME, &s->handles[node]) != 0))
            continue;
        for (struct scatter_op *o = s->ops[node]; o < s->ops[node] + DEPTH; o++) {
            if (!o->is_busy &&
                (s->unread > 0 || (!s->run->stopping && prng_chance(&s->prng, 1, STEPS_PER_OP))))
                op_start(s, node, o);
        }
    }
}

void scatter_lost(struct scatter *s, uint32_t node)
{
    if (s == NULL || node >= CLUSTER_FOUNDERS)
        return;
    s->handles[node] = NULL;
    for (struct scatter_op *o = s->ops[node]; o < s->ops[node] + DEPTH; o++) {
        if (o->is_busy)
            op_end(o, false);
    }
}

void scatter_read_all(struct scatter *s)
{
    if (s != NULL)
        s->unread = OBJECTS;
}

bool scatter_idle(const struct scatter *s)
{
    for (uint32_t i = 0; s != NULL && i < CLUSTER_FOUNDERS * DEPTH; i++) {
        if (s->unread > 0 || s->ops[i / DEPTH][i % DEPTH].is_busy)
            return false;
    }
    return true;
}

void scatter_check(struct scatter *s)
{
    uint64_t a, b;

    for (uint32_t i = 0; s != NULL && i < OBJECTS; i++) {
        const char *why = history_check(&s->histories[i], &a, &b);
        if (why != NULL)
            run_fail(s->run, "scattered object %u: %s (%llu, %llu)", i, why, (unsigned long long)a,
                     (unsigned long long)b);
    }
}

struct scatter *scatter_create(struct run *r)
{
    struct scatter *s = mem_zalloc(sizeof(*s));

    s->run = r;
    prng_init(&s->prng, mix64(r->result->seed ^ 0x73636174746572ull));
    for (uint32_t i = 0; i < OBJECTS; i++)
        history_init(&s->histories[i]);
    return s;
}

bool scatter_setup(struct scatter *s)
{
    struct meta_result result;

    if (s == NULL)
        return true;
    const struct meta_command create = {.kind = META_IMAGE_CREATE,
                                        .image_create = {.name = IMAGE_NAME,
                                                         .size = (uint64_t)OBJECTS * CLUSTER_OBJECT,
                                                         .pool = s->run->pool}};
    return cluster_command(&s->run->cluster, 0, &create, &result);
}

void scatter_free(struct scatter *s)
{
    for (uint32_t i = 0; s != NULL && i < OBJECTS; i++)
        history_deinit(&s->histories[i]);
    free(s);
}
