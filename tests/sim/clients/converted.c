#include "tests/sim/clients/converted.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/mark.h"
#include "base/pool.h"
#include "tests/sim/checks/checks.h"

enum {
    BLOCK = 4096,
    SECTOR = 512,
    SIZE = 9 << 20,
    REGS = 7,
    POINTS = 12,   /* snapshots in a seed */
    HEAD = POINTS, /* in place of one: the image itself */
    REST_MS = 100,
    CALL_S = 10,
};

/* Zeros whose fate is not known would explain a block that was not copied. So most registers get none. */
static const struct {
    uint32_t offset, len;
    bool is_zeroed;
} places[REGS] = {
    {0, SECTOR, false},           {SECTOR, SECTOR, true},    {BLOCK, BLOCK, false},
    {4 * BLOCK, BLOCK, false},    {256 << 10, BLOCK, false}, {1 << 20, BLOCK, true},
    {SIZE - BLOCK, BLOCK, false},
};

/* A snapshot. */
struct point {
    char name[8];
    uint64_t call_ns, answer_ns; /* 0: it is not known to be there */
    bool is_doomed;              /* somebody has asked to delete it */
    bool is_read[REGS];
    uint64_t values[REGS];
};

enum user_state { USER_RESTS, USER_WORKS, USER_TAKES, USER_DELETES };

struct user {
    struct converted *all;
    uint32_t node;
    enum user_state state;
    bool audits;
    uint32_t point, reg;
    uint64_t value, call_ns, next_ns;
    struct client_handle *image, *snapshot;
    struct client_op op;
    struct client_snapshot taking;
    struct meta_call deleting;
    uint8_t *buf;
};

struct converted {
    struct run *run;
    struct prng prng;
    struct user users[CLUSTER_FOUNDERS];
    struct history regs[REGS];
    struct point points[POINTS];
    uint32_t points_count;
    uint64_t value_last;
    bool is_set_up, stopping;
    uint32_t audited; /* behind converted_stop(): registers of all snapshots, then of the image */
};

static struct cluster_node *node_of(const struct user *u)
{
    return &u->all->run->cluster.nodes[u->node];
}

static void user_rest(struct user *u)
{
    u->state = USER_RESTS;
    u->next_ns = sim_now(u->all->run->sim) + prng_below(&u->all->prng, REST_MS) * NS_PER_MS;
}

/* ---- Reads and writes ---- */

static void user_record(struct user *u, bool is_answered)
{
    const bool write = u->op.kind != CLIENT_READ;

    if (write || is_answered)
        history_add(&u->all->regs[u->reg],
                    &(struct history_op){
                        .write = write,
                        .worker = u->node,
                        .value = u->value,
                        .call_ns = u->call_ns,
                        .answer_ns = is_answered ? sim_now(u->all->run->sim) : HISTORY_NEVER,
                    });
}

static void point_record(struct user *u)
{
    struct point *t = &u->all->points[u->point];

    if (!t->is_read[u->reg])
        history_add(&u->all->regs[u->reg], &(struct history_op){.worker = CLUSTER_FOUNDERS,
                                                                .value = u->value,
                                                                .call_ns = t->call_ns,
                                                                .answer_ns = t->answer_ns});
    else if (t->values[u->reg] != u->value)
        run_fail(u->all->run, "register %u of snapshot %s was %llu, and is %llu after a conversion",
                 u->reg, t->name, (unsigned long long)t->values[u->reg],
                 (unsigned long long)u->value);
    t->is_read[u->reg] = true;
    t->values[u->reg] = u->value;
}

static void user_on_done(struct client_op *op)
{
    struct user *u = container_of(op, struct user, op);
    const bool is_refused =
        op->result == -EKEYREVOKED || op->result == -EROFS || op->result == -EREMCHG;
    const bool has_moved = is_refused || op->result == -ENOENT;

    if (op->result == 0 && op->kind == CLIENT_READ &&
        !history_parse(u->buf, places[u->reg].len, &u->value))
        run_fail(u->all->run, "register %u of the converted image is a mixture", u->reg);
    if (u->point == HEAD && !is_refused) /* else it was not done, and nobody may ever read it */
        user_record(u, op->result == 0);
    else if (op->result == 0)
        point_record(u);
    if (op->result != 0 && !has_moved)
        checks_see_error(u->all->run, op->result, op, "the converted image");
    MARK_IF(has_moved && u->point == HEAD, user_of_a_converted_image_is_refused);
    struct client_handle **handle = u->point == HEAD ? &u->image : &u->snapshot;
    if (has_moved || u->point != HEAD) {
        client_handle_close(*handle);
        *handle = NULL;
    }
    u->all->audited += u->audits && op->result == 0;
    user_rest(u);
}

static struct client_handle *user_open(struct user *u)
{
    struct client_handle **handle = u->point == HEAD ? &u->image : &u->snapshot;
    char name[32] = CONVERTED_IMAGE;

    if (u->point != HEAD)
        snprintf(name, sizeof(name), CONVERTED_IMAGE "@%s", u->all->points[u->point].name);
    if (*handle == NULL && client_image_open(node_of(u)->client, name, handle) != 0)
        *handle = NULL;
    return *handle;
}

static void user_work(struct user *u, enum client_op_kind kind, uint32_t point, uint32_t reg)
{
    u->point = point;
    u->reg = reg;
    u->op = (struct client_op){.kind = kind,
                               .handle = user_open(u),
                               .offset = places[reg].offset,
                               .len = places[reg].len,
                               .buf = u->buf,
                               .done = user_on_done};
    if (u->op.handle == NULL)
        return;
    u->value = kind == CLIENT_WRITE ? ++u->all->value_last : 0;
    for (uint32_t i = 0; i < places[reg].len; i += 8)
        put_u64(u->buf + i, u->value);
    u->state = USER_WORKS;
    u->call_ns = sim_now(u->all->run->sim);
    client_op_start(node_of(u)->client, &u->op);
}

/* ---- Snapshots ---- */

static void user_on_taken(struct client_snapshot *taking)
{
    struct user *u = container_of(taking, struct user, taking);

    if (taking->result == 0)
        u->all->points[u->point].answer_ns = sim_now(u->all->run->sim);
    user_rest(u);
}

static void user_take(struct user *u)
{
    struct converted *c = u->all;
    struct point *t = &c->points[c->points_count];

    u->point = c->points_count++;
    snprintf(t->name, sizeof(t->name), "m%u", (uint8_t)u->point);
    t->call_ns = sim_now(c->run->sim);
    u->taking = (struct client_snapshot){
        .name = t->name,
        .images = CONVERTED_IMAGE,
        .deadline_ns = loop_now(node_of(u)->client_loop) + CALL_S * NS_PER_S,
        .done = user_on_taken,
    };
    u->state = USER_TAKES;
    client_snapshot_start(node_of(u)->client, &u->taking);
}

static void user_on_deleted(struct meta_call *call)
{
    user_rest(container_of(call, struct user, deleting));
}

static void user_delete(struct user *u, struct point *t)
{
    struct cluster_node *n = node_of(u);
    const struct map *map = client_map(n->client);
    const struct map_image *image = map != NULL ? map_image_by_name(map, CONVERTED_IMAGE) : NULL;
    const struct map_snapshot *row =
        image != NULL ? map_snapshot_by_name(map, image->id, t->name) : NULL;

    if (row == NULL)
        return;
    t->is_doomed = true;
    u->deleting = (struct meta_call){
        .loop = n->control_loop,
        .command = {.kind = META_SNAPSHOT_DELETE, .snapshot_delete = {.snapshot = row->id}},
        .deadline_ns = loop_now(n->control_loop) + CALL_S * NS_PER_S,
        .done = user_on_deleted,
    };
    u->state = USER_DELETES;
    meta_access(n->meta)->submit(meta_access(n->meta), &u->deleting);
}

/* ---- What to do next ---- */

static bool point_is_there(const struct point *t)
{
    return t->answer_ns != 0 && !t->is_doomed;
}

static void user_choose(struct user *u)
{
    struct converted *c = u->all;
    const uint32_t what = (uint32_t)prng_below(&c->prng, 200);
    const uint32_t reg = (uint32_t)prng_below(&c->prng, REGS);
    const uint32_t point = (uint32_t)prng_below(&c->prng, POINTS);

    if (what == 0 && c->points_count < POINTS)
        user_take(u);
    else if (what == 1 && point_is_there(&c->points[point]))
        user_delete(u, &c->points[point]);
    else if (what < 40 && point_is_there(&c->points[point]))
        user_work(u, CLIENT_READ, point, reg);
    else
        user_work(u,
                  what < 110                            ? CLIENT_READ
                  : what < 140 && places[reg].is_zeroed ? CLIENT_ZERO
                                                        : CLIENT_WRITE,
                  HEAD, reg);
}

static void user_audit(struct user *u)
{
    struct converted *c = u->all;

    while (c->audited / REGS < HEAD && !point_is_there(&c->points[c->audited / REGS]))
        c->audited += REGS;
    if (c->audited / REGS <= HEAD)
        user_work(u, CLIENT_READ, c->audited / REGS, c->audited % REGS);
    u->audits = u->state == USER_WORKS;
}

void converted_step(struct converted *c)
{
    for (uint32_t i = 0; c != NULL && c->is_set_up && i < CLUSTER_FOUNDERS; i++) {
        struct user *u = &c->users[i];
        if (u->state != USER_RESTS || !node_of(u)->running || node_of(u)->stopped)
            continue;
        if (c->stopping && i == 0 && converts_idle(c->run->converts))
            user_audit(u);
        else if (!c->stopping && sim_now(c->run->sim) >= u->next_ns)
            user_choose(u);
    }
}

void converted_lost(struct converted *c, uint32_t node)
{
    if (c == NULL || node >= CLUSTER_FOUNDERS)
        return;
    struct user *u = &c->users[node];
    if (u->state == USER_WORKS && u->point == HEAD)
        user_record(u, false);
    u->image = u->snapshot = NULL; /* they go with its client */
    u->state = USER_RESTS;
}

void converted_stop(struct converted *c)
{
    if (c != NULL)
        c->stopping = true;
}

bool converted_idle(const struct converted *c)
{
    for (uint32_t i = 0; c != NULL && i < CLUSTER_FOUNDERS; i++) {
        if (c->users[i].state != USER_RESTS)
            return false;
    }
    return c == NULL || c->audited / REGS > HEAD;
}

void converted_check(struct converted *c)
{
    uint64_t a, b;

    for (uint32_t reg = 0; c != NULL && reg < REGS; reg++) {
        const char *why = history_check(&c->regs[reg], &a, &b);
        if (why != NULL)
            run_fail(c->run, "register %u of the converted image: %s (%llu, %llu)", reg, why,
                     (unsigned long long)a, (unsigned long long)b);
    }
}

/* ---- All of them ---- */

struct converted *converted_create(struct run *r)
{
    struct converted *c = mem_zalloc(sizeof(*c));

    c->run = r;
    prng_init(&c->prng, mix64(r->result->seed ^ 0x6d6f766564ull));
    for (uint32_t i = 0; i < CLUSTER_FOUNDERS; i++)
        c->users[i] = (struct user){.all = c, .node = i, .buf = mem_alloc_aligned(BLOCK, BLOCK)};
    for (uint32_t reg = 0; reg < REGS; reg++)
        history_init(&c->regs[reg]);
    return c;
}

/* The image in use stands between two idle ones, so that conversions move it in a batch. */
bool converted_setup(struct converted *c, uint32_t pool)
{
    static const char *const names[] = {"idle-before", CONVERTED_IMAGE, "idle-after"};
    struct meta_result result;

    if (c == NULL)
        return true;
    for (size_t i = 0; i < COUNT_OF(names); i++) {
        const struct meta_command image = {
            .kind = META_IMAGE_CREATE,
            .image_create = {.name = names[i], .size = SIZE, .pool = pool}};
        if (!cluster_command(&c->run->cluster, 0, &image, &result))
            return false;
    }
    c->is_set_up = true;
    return true;
}

void converted_free(struct converted *c)
{
    if (c == NULL)
        return;
    for (uint32_t i = 0; i < CLUSTER_FOUNDERS; i++)
        free(c->users[i].buf);
    for (uint32_t reg = 0; reg < REGS; reg++)
        history_deinit(&c->regs[reg]);
    free(c);
}
