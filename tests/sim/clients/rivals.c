#include "tests/sim/clients/rivals.h"

#include <errno.h>
#include <stdlib.h>

#include "base/mark.h"
#include "base/pool.h"
#include "client/net.h"
#include "client/session.h"
#include "tests/sim/checks/checks.h"

#define IMAGE "contested"

enum { RIVALS = 2, FIRST_HOST = 240, BLOCK = 4096, FAULT_MS_MAX = 7000, CALM_MS_MAX = 3000 };

/* What a program does next. */
enum stage { SET_TIMEOUT, CREATE, OPEN, ADMIT, READ, WRITE, CLOSE, EXIT };

struct rival {
    struct rivals *all;
    struct sim_host *host;
    uint8_t *buf;
    uint64_t fault_ns;
    uint32_t index;
    bool is_cut, is_finished;

    struct loop *loop; /* NULL: there is no process */
    struct client_net net;
    struct task task;
    struct loop_timer rest;
    struct meta_call call;
    struct client_session session;
    struct client_op op;
    uint64_t at_least; /* what the read in flight has to find */
    enum stage stage;
    uint32_t life; /* each process counts as another host */
    bool is_busy, has_failed;
};

struct rivals {
    struct run *run;
    struct prng prng;
    uint64_t sent, acknowledged; /* the values of writes count up */
    uint32_t acknowledged_epoch, lives;
    bool is_stopping;
    struct rival rivals[RIVALS];
};

/* ---- A program, on its own loop ---- */

static void on_rested(struct loop_timer *timer)
{
    struct rival *v = container_of(timer, struct rival, rest);

    v->is_busy = false;
    loop_wake(v->loop, &v->task);
}

static void go_on(struct rival *v, enum stage stage, uint64_t rest_ms_max)
{
    v->stage = stage;
    v->is_busy = true;
    loop_timer_start(v->loop, &v->rest,
                     loop_now(v->loop) + 1 + prng_below(&v->all->prng, rest_ms_max * NS_PER_MS));
}

static void on_answer(struct meta_call *call)
{
    struct rival *v = container_of(call, struct rival, call);

    go_on(v, v->stage + (call->result.code == 0 || call->result.code == -EEXIST), 100);
}

static void prepare(struct rival *v)
{
    struct meta_access *meta = meta_remote_access(v->net.remote);
    const struct map *map = client_map(v->net.client);
    const struct meta_command commands[] = {
        [SET_TIMEOUT] = {.kind = META_SETTING_SET,
                         .setting_set = {.name = "config.session.timeout", .value = "2s"}},
        [CREATE] = {.kind = META_IMAGE_CREATE,
                    .image_create = {.name = IMAGE,
                                     .size = CLUSTER_OBJECT,
                                     .pool = v->all->run->pool,
                                     .flags = META_IMAGE_ONE_HOST}},
    };

    if (map == NULL) {
        go_on(v, v->stage, 100);
        return;
    }
    v->is_busy = true;
    v->call = (struct meta_call){.loop = v->loop, .command = commands[v->stage], .done = on_answer};
    meta->submit(meta, &v->call);
}

static void open_image(struct rival *v)
{
    struct session_config config = {.name = IMAGE,
                                    .watcher = &v->task,
                                    .peer = {.ip = {0xfd}, .port = 1},
                                    .via = SESSION_VIA_VHOST,
                                    .mode = SESSION_WRITABLE};

    put_u32(config.peer.ip + 4, v->life);
    v->stage = ADMIT;
    client_session_open(&v->session, v->net.client, &config);
}

static void admit(struct rival *v)
{
    const struct rival *other = &v->all->rivals[1 - v->index];

    MARK_IF(v->session.result == -EACCES, replaced_program_is_refused);
    if (v->session.result != 0) {
        go_on(v, v->session.result == -EACCES ? EXIT : OPEN, v->all->is_stopping ? 200 : 4000);
        return;
    }
    if (v->has_failed)
        run_fail(v->all->run, "a program that was cut off has the image again");
    if (other->loop != NULL && other->session.state == SESSION_OPEN &&
        client_handle_epoch(other->session.handle) == client_handle_epoch(v->session.handle))
        run_fail(v->all->run, "two hosts have the image in one epoch");
    v->session.exit = SESSION_EXIT_ORDERLY; /* so that no lockout hides a fault in C23 */
    v->stage = READ;
    client_session_take_lease(&v->session, SESSION_TAKE_ARRIVED);
}

static void on_op(struct client_op *op)
{
    struct rival *v = container_of(op, struct rival, op);
    struct rivals *s = v->all;

    v->has_failed = op->result == -EREMCHG || op->result == -EPERM;
    if (op->result != 0 && !v->has_failed)
        checks_see_error(s->run, op->result, op, "a rival");
    if (op->result == 0 && op->kind == CLIENT_READ && get_u64(v->buf) < v->at_least)
        run_fail(s->run, "a successor misses an acknowledged write");
    if (op->result == 0 && op->kind == CLIENT_WRITE && get_u64(v->buf) > s->acknowledged) {
        s->acknowledged = get_u64(v->buf);
        s->acknowledged_epoch = client_handle_epoch(op->handle);
    }
    go_on(v, v->has_failed || s->is_stopping || prng_chance(&s->prng, 1, 40) ? CLOSE : WRITE, 200);
}

static void start_op(struct rival *v)
{
    struct rivals *s = v->all;

    if (v->session.lease == SESSION_LEASE_REFUSED) {
        v->has_failed = true;
        go_on(v, CLOSE, 1);
        return;
    }
    v->is_busy = true;
    v->at_least =
        client_handle_epoch(v->session.handle) >= s->acknowledged_epoch ? s->acknowledged : 0;
    put_u64(v->buf, ++s->sent);
    v->op = (struct client_op){.kind = v->stage == READ ? CLIENT_READ : CLIENT_WRITE,
                               .handle = v->session.handle,
                               .len = BLOCK,
                               .buf = v->buf,
                               .done = on_op};
    client_op_start(v->net.client, &v->op);
}

static void program_step(struct task *task)
{
    struct rival *v = container_of(task, struct rival, task);

    if (v->is_busy || client_session_is_opening(&v->session) ||
        v->session.lease == SESSION_LEASE_ASKED)
        return;
    if (v->stage < OPEN) {
        prepare(v);
    } else if (v->stage == OPEN) {
        open_image(v);
    } else if (v->stage == ADMIT) {
        admit(v);
    } else if (v->stage < CLOSE) {
        start_op(v);
    } else if (v->stage == CLOSE && client_session_close(&v->session)) {
        v->is_finished = v->all->is_stopping && !v->has_failed;
        go_on(v, v->is_finished ? EXIT : OPEN, 500);
    }
}

/* ---- Processes and their faults ---- */

static void process_start(struct rival *v)
{
    v->loop = sim_loop_create(v->host);
    cluster_open_client(&v->all->run->cluster, v->loop, 0, &v->net);
    v->life = ++v->all->lives;
    v->session = (struct client_session){0};
    v->has_failed = false;
    task_init(&v->task, program_step);
    loop_timer_init(&v->rest, on_rested);
    go_on(v, SET_TIMEOUT, 100);
}

static void process_kill(struct rival *v)
{
    if (v->loop == NULL)
        return;
    loop_halt(v->loop);
    client_net_close(&v->net);
    loop_destroy(v->loop);
    v->loop = NULL;
}

static void cut(struct rival *v, bool is_cut)
{
    for (uint32_t i = 0; i < CLUSTER_NODES; i++)
        sim_net_cut(v->all->run->sim, FIRST_HOST + v->index, i + 1, is_cut);
    v->is_cut = is_cut;
}

static void upset(struct rival *v)
{
    struct rivals *s = v->all;
    const uint64_t what = prng_below(&s->prng, 5);
    const uint64_t lasts_ns = prng_below(&s->prng, FAULT_MS_MAX * NS_PER_MS);

    run_note(s->run, "a rival is upset", v->index, what);
    v->fault_ns = sim_now(s->run->sim) + prng_below(&s->prng, CALM_MS_MAX * NS_PER_MS);
    if (v->is_cut) {
        cut(v, false);
        return;
    }
    if (v->session.state == SESSION_CLOSED)
        return;
    v->fault_ns += lasts_ns;
    if (what == 0)
        process_kill(v);
    else if (what == 1)
        cut(v, true);
    else
        sim_loop_hold(v->loop, lasts_ns);
}

void rivals_step(struct rivals *s)
{
    for (uint32_t i = 0; s != NULL && i < RIVALS; i++) {
        struct rival *v = &s->rivals[i];
        if (v->stage == EXIT)
            process_kill(v);
        if (v->loop == NULL && !v->is_finished)
            process_start(v);
        if (s->is_stopping ? v->is_cut : sim_now(s->run->sim) >= v->fault_ns)
            upset(v);
    }
}

void rivals_stop(struct rivals *s)
{
    if (s != NULL)
        s->is_stopping = true;
}

/* Each has had the image once more. */
bool rivals_idle(const struct rivals *s)
{
    return s == NULL || (s->rivals[0].is_finished && s->rivals[1].is_finished);
}

struct rivals *rivals_create(struct run *r)
{
    struct rivals *s = mem_zalloc(sizeof(*s));

    s->run = r;
    prng_init(&s->prng, mix64(r->result->seed ^ 0x726976616c73ull));
    for (uint32_t i = 0; i < RIVALS; i++) {
        s->rivals[i] = (struct rival){.all = s,
                                      .index = i,
                                      .host = sim_host_create(r->sim, FIRST_HOST + i),
                                      .buf = mem_alloc_aligned(BLOCK, BLOCK)};
        memset(s->rivals[i].buf, 0, BLOCK);
    }
    return s;
}

void rivals_free(struct rivals *s)
{
    for (uint32_t i = 0; s != NULL && i < RIVALS; i++) {
        process_kill(&s->rivals[i]);
        free(s->rivals[i].buf);
    }
    free(s);
}
