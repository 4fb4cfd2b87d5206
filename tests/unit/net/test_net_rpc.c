/*
 * Calls between nodes in the simulator: every way a call can end, and that it does so once.
 *
 * A node of the test is a host with two loops: the acceptor on the first, the net of its endpoint
 * NET_OSD/number on the second, so that every connection is moved. Calls live on the heap and are
 * freed in done(), with their buffers: whoever touches one later is caught by the sanitizer.
 */

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/check.h"
#include "base/crc32c.h"
#include "base/prng.h"
#include "io/loop_last.h"
#include "io/sim/sim.h"
#include "io/sim/verbs.h"
#include "net/internal.h"
#include "tests/unit/net/one_host.h"

enum {
    NODES_MAX = 4,
    HELD_MAX = 8192,
    KIND_ECHO = 1, /* body and data come back */
    KIND_HOLD = 2, /* answered by release() */
    KIND_DATA = 3, /* epoch bytes of data come back */
    KIND_BODY = 4, /* epoch bytes of body come back */
    KIND_FAIL = 5, /* -EAGAIN */
};

#define MS NS_PER_MS
#define S  NS_PER_S

struct world;

struct node {
    struct world *w;
    uint32_t number;
    struct sim_host *host;
    struct verbs *rdma; /* of its process; NULL: none */
    struct loop *control, *loop;
    struct net *net;
    struct net *control_net; /* NULL: none */
    struct net_acceptor *acceptor;
    struct loop_addr addr;
    bool known;    /* resolve() finds it */
    bool unserved; /* its acceptor routes nowhere */

    struct rpc_request *held[HELD_MAX];
    uint32_t held_count, handling_most;
    uint32_t handled, replied;
    uint32_t up, lost;
    uint32_t older; /* programs that its acceptor has reported */
    int lost_why;
    uint32_t lost_incarnation;
};

struct world {
    struct sim *sim;
    struct sim_fabric *fabric;
    struct node nodes[NODES_MAX];
    struct net_identity identity;
    struct net_config config; /* limits for nodes made from now on */
    uint32_t calls_open;
    uint32_t ended[200]; /* by -status */
    uint64_t late_max;   /* done() after the deadline, ns */
};

/* A call on the heap. Fields after `rpc` are what the test looks at through a copy in `*out`. */
struct outcome {
    int status;
    bool answered;
    uint32_t count;
    uint64_t at_ns;
    uint8_t body[NET_BODY_MAX];
    uint32_t body_len;
    uint8_t data[NET_DATA_MAX];
    uint32_t data_len;
    uint64_t revision;
    uint32_t incarnation;
};

struct spec {
    uint32_t to;
    uint16_t kind;
    uint32_t body_len, data_len, pieces;
    uint32_t epoch; /* what KIND_DATA and KIND_BODY take for a length */
    uint32_t body_room, data_room;
    uint32_t to_incarnation;
    uint64_t timeout_ns; /* 0: 10 s */
    bool oneway;
    bool to_control;
};

struct tcall {
    struct rpc_call rpc;
    struct spec spec;
    struct world *w;
    struct node *from;
    struct outcome *out; /* NULL: only counted */
    struct iovec pieces[NET_IOVS_MAX];
    uint8_t *body, *data;
};

/* ---- The world ---- */

enum { FILL_SENT_BODY = 1, FILL_SENT_DATA = 2, FILL_DAMAGE = 3, FILL_BODY = 7, FILL_DATA = 8 };

/* The bytes of each seed are made once: they are compared and copied by the gigabyte. */
static const uint8_t *pattern(uint32_t seed)
{
    static uint8_t patterns[FILL_DATA + 1][NET_DATA_MAX];
    static bool made[FILL_DATA + 1];

    assert_true(seed < COUNT_OF(made));
    for (size_t i = 0; !made[seed] && i < NET_DATA_MAX; i++)
        patterns[seed][i] = (uint8_t)(i * 131 + i / 251 + seed);
    made[seed] = true;
    return patterns[seed];
}

static void fill(uint8_t *p, size_t len, uint32_t seed)
{
    assert_true(len <= NET_DATA_MAX);
    memcpy(p, pattern(seed), len);
}

static bool is_filled(const uint8_t *p, size_t len, uint32_t seed)
{
    return len == 0 || (len <= NET_DATA_MAX && memcmp(p, pattern(seed), len) == 0);
}

static int on_resolve(void *arg, net_endpoint e, struct loop_addr *out)
{
    struct node *node = arg;

    for (int i = 0; i < NODES_MAX; i++) {
        struct node *other = &node->w->nodes[i];
        if (other->host != NULL && other->known && net_endpoint_id(e) == other->number) {
            *out = other->addr;
            return 0;
        }
    }
    return -ENOENT;
}

static void on_replied(struct rpc_request *req, void *arg)
{
    struct node *node = arg;

    (void)req;
    node->replied++;
}

static void reply_with(struct rpc_request *req, uint32_t body_len, uint32_t data_len)
{
    static uint8_t body[NET_BODY_MAX];

    fill(body, body_len, FILL_BODY);
    req->reply_body = (struct slice){body, body_len};
    if (data_len > 0) {
        uint8_t *data = rpc_reply_buffer(req, data_len);
        if (data == NULL) {
            rpc_reply_status(req, -EBUSY);
            return;
        }
        assert_int_equal((uintptr_t)data % 4096, 0);
        fill(data, data_len, FILL_DATA);
        req->reply_data = data;
        req->reply_data_len = data_len;
    }
    rpc_reply(req);
}

static void echo(struct rpc_request *req)
{
    req->reply_revision = req->revision + 1;
    req->reply_body = req->body;
    if (req->data_len > 0) {
        req->reply_data = rpc_reply_buffer(req, req->data_len);
        assert_non_null(req->reply_data);
        memcpy((void *)(uintptr_t)req->reply_data, req->data, req->data_len);
        req->reply_data_len = req->data_len;
    }
    rpc_reply(req);
}

static void on_request(void *arg, struct rpc_request *req)
{
    struct node *node = arg;

    node->handled++;
    req->replied = on_replied;
    req->replied_arg = node;
    assert_true(req->data_len == 0 || (uintptr_t)req->data % 4096 == 0);
    if (req->kind == KIND_HOLD) {
        assert_true(node->held_count < HELD_MAX);
        node->held[node->held_count++] = req;
        if (node->held_count > node->handling_most)
            node->handling_most = node->held_count;
    } else if (req->kind == KIND_DATA) {
        reply_with(req, 0, req->epoch);
    } else if (req->kind == KIND_BODY) {
        reply_with(req, req->epoch, 0);
    } else if (req->kind == KIND_FAIL) {
        rpc_reply_status(req, -EAGAIN);
    } else {
        echo(req);
    }
}

/* Answer the oldest request held. */
static void release(struct node *node)
{
    struct rpc_request *req = node->held[0];

    assert_true(node->held_count > 0);
    node->held_count--;
    memmove(node->held, node->held + 1, node->held_count * sizeof(node->held[0]));
    rpc_reply(req);
}

static void release_all(struct node *node)
{
    while (node->held_count > 0)
        release(node);
}

static void on_up(void *arg, net_endpoint peer, uint32_t incarnation)
{
    struct node *node = arg;

    (void)peer, (void)incarnation;
    node->up++;
}

static void on_lost(void *arg, net_endpoint peer, uint32_t incarnation, int why)
{
    struct node *node = arg;

    (void)peer;
    node->lost++;
    node->lost_why = why;
    node->lost_incarnation = incarnation;
}

static struct net *on_route(void *arg, net_endpoint target)
{
    struct node *node = arg;

    if (target == net_endpoint_make(NET_CONTROL, node->number))
        return node->control_net;
    return !node->unserved && target == net_endpoint_make(NET_OSD, node->number) ? node->net : NULL;
}

/* Of the second group of tests, which run over TLS. */
static struct net_tls *tls_of_tests;
static bool rdma_of_tests; /* of the third */

static void world_init(struct world *w, uint64_t seed)
{
    struct sim_config config = {.seed = seed};

    memset(w, 0, sizeof(*w));
    w->sim = sim_create(&config);
    w->fabric = sim_fabric_create(w->sim);
    sim_use_descriptors(w->sim, &one_host);
    memset(w->identity.cluster, 0xc1, 16);
    memset(w->identity.secret, 0x5e, 32);
    w->identity.tls = tls_of_tests;
}

static void on_older(void *arg, const struct net_older *older)
{
    struct node *node = arg;

    assert_true(older->version < NET_VERSION_OLDEST);
    node->older++;
}

static void node_listen(struct node *node)
{
    struct net_acceptor_config config = {
        .loop = node->control,
        .identity = node->w->identity,
        .listen = node->addr,
        .route = on_route,
        .older = on_older,
        .arg = node,
    };

    config.identity.node = node->number;
    config.identity.rdma = node->rdma;
    assert_int_equal(net_acceptor_create(&config, &node->addr, &node->acceptor), 0);
    node->known = true;
}

/* kind NET_CLIENT: no acceptor. */
static void node_start(struct node *node, enum net_kind kind, uint32_t incarnation)
{
    struct net_config config = node->w->config;

    node->control = sim_loop_create(node->host);
    node->loop = sim_loop_create(node->host);
    config.loop = node->loop;
    config.identity = node->w->identity;
    config.identity.node = node->number;
    node->rdma = rdma_of_tests ? sim_verbs_create(node->w->fabric, node->host) : NULL;
    config.identity.rdma = node->rdma;
    if (kind == NET_OSD)
        config.identity.advertise = node->addr;
    if (config.self == 0)
        config.self = net_endpoint_make(kind, node->number);
    config.incarnation = incarnation;
    config.resolve = on_resolve;
    config.handle = on_request;
    config.peer_up = on_up;
    config.peer_lost = on_lost;
    config.arg = node;
    assert_int_equal(net_create(&config, &node->net), 0);
    if (kind == NET_OSD)
        node_listen(node);
}

static struct node *node_create(struct world *w, uint32_t number, enum net_kind kind)
{
    struct node *node = &w->nodes[number - 1];

    node->w = w;
    node->number = number;
    node->host = sim_host_create(w->sim, number);
    sim_host_addr(node->host, 7400, &node->addr);
    node_start(node, kind, 1);
    return node;
}

/* Its loops are dead or about to be: free what ran there. */
static void node_free(struct node *node)
{
    loop_halt(node->control);
    loop_halt(node->loop);
    if (node->acceptor != NULL)
        net_acceptor_destroy(node->acceptor);
    net_destroy(node->net);
    if (node->control_net != NULL)
        net_destroy(node->control_net);
    node->control_net = NULL;
    if (node->rdma != NULL)
        verbs_close(node->rdma);
    loop_destroy(node->control);
    loop_destroy(node->loop);
    node->acceptor = NULL;
    node->net = NULL;
    node->held_count = 0;
}

static void world_deinit(struct world *w)
{
    for (int i = 0; i < NODES_MAX; i++) {
        if (w->nodes[i].net != NULL)
            loop_halt(w->nodes[i].loop);
        if (w->nodes[i].net != NULL)
            loop_halt(w->nodes[i].control);
    }
    for (int i = 0; i < NODES_MAX; i++) {
        if (w->nodes[i].net != NULL)
            node_free(&w->nodes[i]);
    }
    sim_fabric_destroy(w->fabric);
    sim_destroy(w->sim);
}

static void world_run(struct world *w, uint64_t ns)
{
    sim_run_until(w->sim, sim_now(w->sim) + ns);
}

static bool is_quiet(void *arg)
{
    return ((struct world *)arg)->calls_open == 0;
}

/* Until every call has ended. */
static void world_finish(struct world *w, uint64_t limit_ns)
{
    sim_run_until_true(w->sim, is_quiet, w, sim_now(w->sim) + limit_ns);
    assert_int_equal(w->calls_open, 0);
}

/* ---- Calls ---- */

/* A good answer is the one to this call, whole. */
static void tcall_check_answer(const struct tcall *t)
{
    const struct rpc_call *c = &t->rpc;
    const uint8_t *body = c->reply_body.base;
    uint64_t body_len = c->kind == KIND_BODY ? c->epoch : 0;
    uint64_t data_len = c->kind == KIND_DATA ? c->epoch : 0;

    if (!c->answered || c->status != 0)
        return;
    if (c->kind == KIND_ECHO) {
        assert_int_equal(c->reply_body.len, t->spec.body_len);
        assert_int_equal(c->reply_data_len, t->spec.data_len);
        assert_true(is_filled(body, c->reply_body.len, FILL_SENT_BODY));
        assert_true(is_filled(c->data_buf, c->reply_data_len, FILL_SENT_DATA));
    } else {
        assert_int_equal(c->reply_body.len, body_len);
        assert_int_equal(c->reply_data_len, data_len);
        assert_true(is_filled(body, c->reply_body.len, FILL_BODY));
        assert_true(is_filled(c->data_buf, c->reply_data_len, FILL_DATA));
    }
}

static void tcall_free(struct tcall *t)
{
    free(t->rpc.body_buf);
    free(t->rpc.data_buf);
    free(t->body);
    free(t->data);
    free(t);
}

static void tcall_done(struct rpc_call *c)
{
    struct tcall *t = container_of(c, struct tcall, rpc);
    uint64_t now = loop_now(t->from->loop);

    tcall_check_answer(t);
    assert_true(t->w->calls_open > 0);
    t->w->calls_open--;
    t->w->ended[-c->status]++;
    if (now > c->deadline_ns && now - c->deadline_ns > t->w->late_max)
        t->w->late_max = now - c->deadline_ns;
    if (t->out != NULL) {
        struct outcome *o = t->out;
        o->status = c->status;
        o->answered = c->answered;
        o->count++;
        o->at_ns = now;
        o->body_len = (uint32_t)c->reply_body.len;
        if (o->body_len > 0)
            memcpy(o->body, c->reply_body.base, o->body_len);
        o->data_len = c->reply_data_len;
        if (o->data_len > 0)
            memcpy(o->data, c->data_buf, o->data_len);
        o->revision = c->reply_revision;
        o->incarnation = c->reply_incarnation;
    }
    tcall_free(t);
}

static struct tcall *call_start_spec(struct node *from, const struct spec *spec,
                                     struct outcome *out)
{
    struct tcall *t = calloc(1, sizeof(*t));
    uint32_t pieces = spec->pieces > 0 ? spec->pieces : 1;

    t->w = from->w;
    t->spec = *spec;
    t->from = from;
    t->out = out;
    t->body = malloc(spec->body_len + 1);
    fill(t->body, spec->body_len, FILL_SENT_BODY);
    t->data = mem_alloc_aligned(spec->data_len + 1, 4096);
    fill(t->data, spec->data_len, FILL_SENT_DATA);
    for (uint32_t i = 0, at = 0; i < pieces; i++) {
        uint32_t len = i == pieces - 1 ? spec->data_len - at : spec->data_len / pieces;
        t->pieces[i] = (struct iovec){t->data + at, len};
        at += len;
    }
    t->rpc = (struct rpc_call){
        .to = net_endpoint_make(spec->to_control ? NET_CONTROL : NET_OSD, spec->to),
        .kind = spec->kind,
        .pg = 5,
        .epoch = spec->epoch,
        .to_incarnation = spec->to_incarnation,
        .revision = 41,
        .body = {t->body, spec->body_len},
        .data = t->pieces,
        .data_count = spec->data_len > 0 ? (int)pieces : 0,
        .deadline_ns = loop_now(from->loop) + (spec->timeout_ns > 0 ? spec->timeout_ns : 10 * S),
        .body_buf = spec->body_room > 0 ? malloc(spec->body_room) : NULL,
        .body_buf_size = spec->body_room,
        .data_buf = spec->data_room > 0 ? mem_alloc_aligned(spec->data_room, 4096) : NULL,
        .data_buf_size = spec->data_room,
        .done = tcall_done,
    };
    from->w->calls_open++;
    if (out != NULL)
        out->count = 0;
    if (spec->oneway)
        rpc_send_start(from->net, &t->rpc);
    else
        rpc_call_start(from->net, &t->rpc);
    return t;
}

static struct outcome outcome;

/* One call, to its end. */
static const struct outcome *call(struct node *from, struct spec spec)
{
    call_start_spec(from, &spec, &outcome);
    assert_int_equal(outcome.count, 0);
    world_finish(from->w, 60 * S);
    assert_int_equal(outcome.count, 1);
    return &outcome;
}

static struct node *two_nodes(struct world *w, uint64_t seed)
{
    world_init(w, seed);
    node_create(w, 1, NET_OSD);
    node_create(w, 2, NET_OSD);
    return &w->nodes[0];
}

/* ---- Tests ---- */

static struct world world;

static void a_call_is_answered(void **state)
{
    struct world *w = &world;
    struct node *a = two_nodes(w, 1);

    (void)state;
    const struct outcome *o = call(a, (struct spec){
                                          .to = 2,
                                          .kind = KIND_ECHO,
                                          .body_len = 100,
                                          .data_len = 4096,
                                          .data_room = 4096,
                                      });
    assert_int_equal(o->status, 0);
    assert_true(o->answered);
    assert_int_equal(o->body_len, 100);
    assert_true(is_filled(o->body, 100, FILL_SENT_BODY));
    assert_int_equal(o->data_len, 4096);
    assert_true(is_filled(o->data, 4096, FILL_SENT_DATA));
    assert_int_equal(o->revision, 42);
    assert_int_equal(o->incarnation, 1);
    assert_int_equal(a->up, 1);
    assert_int_equal(w->nodes[1].handled, 1);
    world_run(w, 1 * S);
    assert_int_equal(w->nodes[1].replied, 1);
    world_deinit(w);
}

static void an_answers_status_is_the_calls_status(void **state)
{
    struct world *w = &world;
    struct node *a = two_nodes(w, 2);

    (void)state;
    const struct outcome *o = call(a, (struct spec){.to = 2, .kind = KIND_FAIL});
    assert_int_equal(o->status, -EAGAIN);
    assert_true(o->answered);
    world_deinit(w);
}

/* All sizes around the edges of buffers, in one piece and in many. */
static void bodies_and_data_of_every_size_arrive_whole(void **state)
{
    static const uint32_t bodies[] = {0, 1, 512, 1536, 1537, 4096, 70000, NET_BODY_MAX};
    static const uint32_t data[] = {0, 1, 4095, 4096, 65536, 131072, 131073, NET_DATA_MAX};
    struct world *w = &world;
    struct node *a = two_nodes(w, 3);

    (void)state;
    for (size_t i = 0; i < COUNT_OF(bodies); i++) {
        for (size_t k = 0; k < COUNT_OF(data); k++) {
            const struct outcome *o = call(a, (struct spec){
                                                  .to = 2,
                                                  .kind = KIND_ECHO,
                                                  .body_len = bodies[i],
                                                  .data_len = data[k],
                                                  .pieces = k % 2 == 0 ? 1 : NET_IOVS_MAX,
                                                  .body_room = bodies[i] > 512 ? NET_BODY_MAX : 0,
                                                  .data_room = NET_DATA_MAX,
                                              });
            assert_int_equal(o->status, 0);
            assert_int_equal(o->body_len, bodies[i]);
            assert_true(is_filled(o->body, bodies[i], FILL_SENT_BODY));
            assert_int_equal(o->data_len, data[k]);
            assert_true(is_filled(o->data, data[k], FILL_SENT_DATA));
        }
    }
    world_deinit(w);
}

static void many_calls_at_once_are_all_answered(void **state)
{
    struct world *w = &world;
    struct node *a = two_nodes(w, 4);

    (void)state;
    for (uint32_t i = 0; i < 3000; i++)
        call_start_spec(a,
                        &(struct spec){.to = 2,
                                       .kind = KIND_ECHO,
                                       .body_len = i % 500,
                                       .data_len = i % 7 == 0 ? 8192 : 0,
                                       .data_room = 8192,
                                       .timeout_ns = 60 * S},
                        NULL);
    world_finish(w, 60 * S);
    assert_int_equal(w->ended[0], 3000);
    world_deinit(w);
}

static void a_call_ends_at_its_deadline_and_the_answer_is_dropped(void **state)
{
    struct world *w = &world;
    struct node *a = two_nodes(w, 5);

    (void)state;
    assert_int_equal(call(a, (struct spec){.to = 2, .kind = KIND_ECHO})->status, 0);
    uint64_t start = loop_now(a->loop);
    const struct outcome *o =
        call(a, (struct spec){.to = 2, .kind = KIND_HOLD, .timeout_ns = 300 * MS});
    assert_int_equal(o->status, -ETIMEDOUT);
    assert_false(o->answered);
    assert_in_range(o->at_ns - start, 300 * MS, 301 * MS);

    release_all(&w->nodes[1]);
    world_run(w, 1 * S);
    assert_int_equal(call(a, (struct spec){.to = 2, .kind = KIND_ECHO})->status, 0);
    assert_int_equal(a->up, 1); /* the connection lived on */
    world_deinit(w);
}

static void a_cancelled_call_ends_once_whatever_state_it_is_in(void **state)
{
    struct world *w = &world;

    (void)state;
    for (uint64_t after = 0; after < 3 * MS; after += 50000) {
        struct node *a = two_nodes(w, 6);
        struct spec spec = {
            .to = 2, .kind = KIND_ECHO, .body_len = 512, .data_len = 100000, .data_room = 100000};
        struct tcall *t = call_start_spec(a, &spec, &outcome);
        world_run(w, after);
        if (outcome.count == 0) {
            rpc_call_cancel(a->net, &t->rpc);
            if (outcome.count == 0)
                rpc_call_cancel(a->net, &t->rpc); /* harmless */
            assert_int_equal(outcome.count, 0);   /* never before cancel returned */
            world_finish(w, 5 * S);
            assert_int_equal(outcome.status, -ECANCELED);
        }
        assert_int_equal(outcome.count, 1);
        assert_int_equal(call(a, spec)->status, 0);
        world_deinit(w);
    }
}

/* Stands for a store that submits its writes. */
struct last_task {
    struct task task;
    const struct rpc_call *call;
    bool saw_it_sent;
};

static void last_task_step(struct task *task)
{
    struct last_task *t = container_of(task, struct last_task, task);

    t->saw_it_sent = t->call->state == CALL_SENT;
}

static void a_call_leaves_before_the_other_work_at_the_end_of_a_turn(void **state)
{
    struct world *w = &world;
    struct node *a = two_nodes(w, 6);
    const struct spec spec = {.to = 2, .kind = KIND_ECHO};
    struct last_task last = {0};

    (void)state;
    assert_int_equal(call(a, spec)->status, 0);
    task_init(&last.task, last_task_step);
    loop_wake_last(a->loop, &last.task);
    last.call = &call_start_spec(a, &spec, &outcome)->rpc;
    world_finish(w, S);
    assert_true(last.saw_it_sent);
    world_deinit(w);
}

static void a_call_to_an_unknown_address_waits_for_a_kick(void **state)
{
    struct world *w = &world;
    struct node *a = two_nodes(w, 7);

    (void)state;
    w->nodes[1].known = false;
    struct spec spec = {.to = 2, .kind = KIND_ECHO};
    call_start_spec(a, &spec, &outcome);
    world_run(w, 2 * S);
    assert_int_equal(outcome.count, 0);
    w->nodes[1].known = true;
    net_kick(a->net);
    world_run(w, 100 * MS);
    assert_int_equal(outcome.count, 1);
    assert_int_equal(outcome.status, 0);

    spec = (struct spec){.to = 3, .kind = KIND_ECHO, .timeout_ns = 500 * MS};
    assert_int_equal(call(a, spec)->status, -ETIMEDOUT);
    world_deinit(w);
}

static void an_address_may_be_forgotten_while_its_peer_is_left_alone(void **state)
{
    struct world *w = &world;
    struct node *a = two_nodes(w, 7);
    const struct spec spec = {.to = 2, .kind = KIND_ECHO, .timeout_ns = 2 * S};

    (void)state;
    net_acceptor_close_listener(w->nodes[1].acceptor);
    for (int i = 0; i < 8; i++) /* the pause grows */
        assert_int_equal(call(a, spec)->status, -ECONNREFUSED);
    w->nodes[1].known = false;
    net_want(a->net, net_endpoint_make(NET_OSD, 2), true);
    net_kick(a->net);
    world_run(w, 1 * MS);
    assert_int_equal(call(a, spec)->status, -ETIMEDOUT);
    world_deinit(w);
}

static void nobody_listening_is_refused_not_lost(void **state)
{
    struct world *w = &world;
    struct node *a = two_nodes(w, 8);

    (void)state;
    net_acceptor_close_listener(w->nodes[1].acceptor);
    world_run(w, 10 * MS);
    const struct outcome *o = call(a, (struct spec){.to = 2, .kind = KIND_ECHO});
    assert_int_equal(o->status, -ECONNREFUSED);
    assert_int_equal(a->lost_why, -ECONNREFUSED);
    assert_int_equal(a->lost_incarnation, 0);
    world_deinit(w);
}

/* Else a life that has begun meanwhile would be taken for dead, and its leases not waited for. */
static void a_refusal_from_before_a_newer_map_proves_nothing(void **state)
{
    struct world *w = &world;
    struct node *a = two_nodes(w, 8);

    (void)state;
    net_acceptor_close_listener(w->nodes[1].acceptor);
    world_run(w, 10 * MS);
    call_start_spec(a, &(struct spec){.to = 2, .kind = KIND_ECHO}, &outcome);
    while (a->lost == 0) {
        net_kick(a->net);
        world_run(w, MS / 100);
    }
    assert_int_equal(a->lost_why, -EPIPE);
    assert_int_equal(call(a, (struct spec){.to = 2, .kind = KIND_ECHO})->status, -ECONNREFUSED);
    assert_int_equal(a->lost_why, -ECONNREFUSED);
    world_deinit(w);
}

static void a_crashed_peer_is_lost_at_once_and_refused_after(void **state)
{
    struct world *w = &world;
    struct node *a = two_nodes(w, 9), *b = &w->nodes[1];

    (void)state;
    net_want(a->net, net_endpoint_make(NET_OSD, 2), true);
    struct spec spec = {.to = 2, .kind = KIND_HOLD};
    call_start_spec(a, &spec, &outcome);
    world_run(w, 2 * S); /* it has lived: the first attempt to get it back is made at once */
    sim_host_crash(b->host, false);
    node_free(b);
    world_run(w, 50 * MS);
    assert_int_equal(outcome.count, 1);
    assert_int_equal(outcome.status, -EPIPE);
    assert_true(a->lost >= 2);
    assert_int_equal(a->lost_why, -ECONNREFUSED);
    assert_int_equal(a->lost_incarnation, 1);

    /* Back-off: from 10 ms to 1 s. */
    world_run(w, 2 * S);
    uint32_t before = a->lost;
    world_run(w, 20 * S);
    assert_in_range(a->lost - before, 18, 42);

    node_start(b, NET_OSD, 2);
    net_kick(a->net);
    world_run(w, 50 * MS);
    assert_int_equal(a->up, 2);
    const struct outcome *o = call(a, (struct spec){.to = 2, .kind = KIND_ECHO});
    assert_int_equal(o->status, 0);
    assert_int_equal(o->incarnation, 2);
    world_deinit(w);
}

static void a_silent_partition_ends_calls_within_four_seconds(void **state)
{
    struct world *w = &world;

    (void)state;
    for (int direction = 1; direction <= 3; direction++) {
        struct node *a = two_nodes(w, 10 + (uint64_t)direction);
        struct spec spec = {.to = 2, .kind = KIND_HOLD, .timeout_ns = 100 * S};
        call_start_spec(a, &spec, &outcome);
        world_run(w, 5500 * MS);
        assert_int_equal(outcome.count, 0); /* silence of the handler is no silence */
        if (direction & 1)
            sim_net_cut(w->sim, 1, 2, true);
        if (direction & 2)
            sim_net_cut(w->sim, 2, 1, true);
        world_run(w, 4200 * MS);
        assert_int_equal(outcome.count, 1);
        assert_int_equal(outcome.status, -EPIPE);
        assert_true(a->lost >= 1);
        sim_net_heal_all(w->sim);
        world_run(w, 10 * S);
        assert_int_equal(call(a, (struct spec){.to = 2, .kind = KIND_ECHO})->status, 0);
        world_deinit(w);
    }
}

static void a_paused_process_does_not_take_its_own_pause_for_silence(void **state)
{
    struct world *w = &world;
    struct node *a = two_nodes(w, 14);

    (void)state;
    net_want(a->net, net_endpoint_make(NET_OSD, 2), true);
    world_run(w, 3 * S);
    assert_int_equal(a->up, 1);
    sim_host_pause(a->host, 2500 * MS); /* not long enough for the other one */
    world_run(w, 10 * S);
    assert_int_equal(a->lost, 0);
    world_deinit(w);
}

static void a_pause_does_not_count_as_having_heard_somebody(void **state)
{
    const net_endpoint other = net_endpoint_make(NET_OSD, 2);
    struct world *w = &world;
    struct node *a = two_nodes(w, 14);

    (void)state;
    net_want(a->net, other, true);
    world_run(w, 5 * S);
    assert_in_range(net_silent_ns(a->net, other), 0, 2 * S);
    sim_net_cut(w->sim, 2, 1, true);
    sim_net_cut(w->sim, 1, 2, true);
    sim_host_pause(a->host, 2500 * MS);
    world_run(w, 4 * S);
    assert_true(net_silent_ns(a->net, other) >=
                3 * S); /* over TCP, the connection is still there */
    world_deinit(w);
}

static void calls_started_in_a_partition_end_by_their_deadline(void **state)
{
    struct world *w = &world;
    struct node *a = two_nodes(w, 15);

    (void)state;
    sim_net_cut(w->sim, 1, 2, true);
    sim_net_cut(w->sim, 2, 1, true);
    const struct outcome *o =
        call(a, (struct spec){.to = 2, .kind = KIND_ECHO, .timeout_ns = 700 * MS});
    assert_int_equal(o->status, -ETIMEDOUT);
    o = call(a, (struct spec){.to = 2, .kind = KIND_ECHO, .timeout_ns = 100 * S});
    assert_int_equal(o->status, -EPIPE); /* the connect gave up first */
    world_deinit(w);
}

static void a_message_without_answer_is_done_when_sent(void **state)
{
    struct world *w = &world;
    struct node *a = two_nodes(w, 16);

    (void)state;
    const struct outcome *o =
        call(a, (struct spec){.to = 2, .kind = KIND_HOLD, .body_len = 9, .oneway = true});
    assert_int_equal(o->status, 0);
    assert_false(o->answered);
    world_run(w, 1 * S);
    assert_int_equal(w->nodes[1].held_count, 1);
    assert_true(w->nodes[1].held[0]->oneway);
    release_all(&w->nodes[1]);
    world_run(w, 1 * S);
    assert_int_equal(w->nodes[1].replied, 1);
    world_deinit(w);
}

static void another_incarnation_is_told_so_without_being_handled(void **state)
{
    struct world *w = &world;
    struct node *a = two_nodes(w, 17);

    (void)state;
    const struct outcome *o = call(a, (struct spec){.to = 2,
                                                    .kind = KIND_ECHO,
                                                    .data_len = 50000,
                                                    .data_room = 50000,
                                                    .to_incarnation = 9});
    assert_int_equal(o->status, -ESTALE);
    assert_true(o->answered);
    assert_int_equal(o->incarnation, 1);
    assert_int_equal(w->nodes[1].handled, 0);

    net_set_incarnation(w->nodes[1].net, 9);
    o = call(a, (struct spec){.to = 2, .kind = KIND_ECHO, .to_incarnation = 9});
    assert_int_equal(o->status, 0);
    assert_int_equal(o->incarnation, 9);
    world_deinit(w);
}

static void an_answer_that_does_not_fit_hurts_only_its_call(void **state)
{
    struct world *w = &world;
    struct node *a = two_nodes(w, 18);

    (void)state;
    assert_int_equal(
        call(a, (struct spec){.to = 2, .kind = KIND_DATA, .epoch = 100001, .data_room = 100000})
            ->status,
        -EPROTO);
    assert_int_equal(call(a, (struct spec){.to = 2, .kind = KIND_BODY, .epoch = 513})->status,
                     -EPROTO);
    assert_int_equal(call(a, (struct spec){.to = 2, .kind = KIND_BODY, .epoch = 512})->status, 0);
    assert_int_equal(a->up, 1);
    world_deinit(w);
}

static void another_secret_or_cluster_gets_nobody_in(void **state)
{
    struct world *w = &world;

    (void)state;
    for (int what = 0; what < 2; what++) {
        world_init(w, 19);
        node_create(w, 2, NET_OSD);
        uint8_t *byte = what == 0 ? w->identity.secret : w->identity.cluster;
        byte[15] ^= 1;
        struct node *a = node_create(w, 1, NET_CLIENT);
        assert_int_equal(call(a, (struct spec){.to = 2, .kind = KIND_ECHO})->status, -EACCES);
        assert_int_equal(w->nodes[1].handled, 0);
        assert_int_equal(a->lost_why, -EACCES);
        byte[15] ^= 1;
        struct node *b = node_create(w, 3, NET_CLIENT);
        assert_int_equal(call(b, (struct spec){.to = 2, .kind = KIND_ECHO})->status, 0);
        world_deinit(w);
    }
}

static void a_program_older_than_the_previous_release_is_refused_in_both_roles(void **state)
{
    struct world *w = &world;

    (void)state;
    for (uint16_t version = 1; version <= NET_VERSION_OLDEST; version++) {
        const int status = version < NET_VERSION_OLDEST ? -EPROTONOSUPPORT : 0;
        world_init(w, 19);
        struct node *current = node_create(w, 1, NET_OSD);
        w->identity.version = version;
        struct node *old = node_create(w, 2, NET_OSD);
        assert_int_equal(call(old, (struct spec){.to = 1, .kind = KIND_ECHO})->status, status);
        assert_int_equal(call(current, (struct spec){.to = 2, .kind = KIND_ECHO})->status, status);
        assert_int_equal(current->handled + old->handled, status == 0 ? 2 : 0);
        assert_int_equal(current->lost_why, status);
        assert_int_equal(old->lost_why, status);
        world_deinit(w);
    }
}

/* A report can stop a node, and a joiner may have nothing but an expired token. */
static void only_members_are_reported_as_older_programs(void **state)
{
    const struct {
        net_endpoint self;
        bool knows_secret, is_reported;
    } callers[] = {{net_endpoint_make(NET_CLIENT, 2), true, true},
                   {net_endpoint_make(NET_CLIENT, 2), false, false},
                   {net_endpoint_make(NET_JOINER, 0), true, false}};
    struct world *w = &world;

    (void)state;
    for (size_t i = 0; i < COUNT_OF(callers); i++) {
        world_init(w, 19);
        struct node *current = node_create(w, 1, NET_OSD);
        w->identity.version = NET_VERSION_OLDEST - 1;
        w->identity.secret[0] ^= !callers[i].knows_secret;
        w->config.self = callers[i].self;
        struct node *old = node_create(w, 2, NET_CLIENT);
        assert_int_equal(call(old, (struct spec){.to = 1, .kind = KIND_ECHO})->status,
                         callers[i].knows_secret ? -EPROTONOSUPPORT : -EACCES);
        assert_int_equal(current->older > 0, callers[i].is_reported);
        world_deinit(w);
    }
}

static void old_programs_that_take_turns_do_not_fill_the_log(void **state)
{
    struct refusal last = {0};
    uint32_t lines = 0;

    (void)state;
    for (uint64_t second = 1; second <= 120; second++) {
        const struct hello h = {.verdict = HELLO_BAD_VERSION,
                                .from = net_endpoint_make(NET_CLIENT, second % 3),
                                .target = net_endpoint_make(NET_OSD, second % 2)};
        lines += refusal_is_news(&last, &h, second * S);
    }
    assert_int_equal(lines, 2);
}

static void an_endpoint_that_is_not_served_there_is_lost_until_it_is(void **state)
{
    struct world *w = &world;
    struct node *a = two_nodes(w, 20);

    (void)state;
    w->nodes[1].unserved = true;
    assert_int_equal(call(a, (struct spec){.to = 2, .kind = KIND_ECHO})->status, -EPIPE);
    w->nodes[1].unserved = false;
    assert_int_equal(call(a, (struct spec){.to = 2, .kind = KIND_ECHO})->status, 0);
    world_deinit(w);
}

static void too_many_calls_to_one_peer_are_refused(void **state)
{
    struct world *w = &world;
    struct node *a = two_nodes(w, 21);

    (void)state;
    for (uint32_t i = 0; i < NET_CALLS_MAX + 10; i++)
        call_start_spec(a, &(struct spec){.to = 3, .kind = KIND_ECHO, .timeout_ns = 100 * MS},
                        NULL);
    world_finish(w, 5 * S);
    assert_int_equal(w->ended[EBUSY], 10);
    assert_int_equal(w->ended[ETIMEDOUT], NET_CALLS_MAX);
    world_deinit(w);
}

/* ---- Limits ---- */

static void requests_beyond_the_limit_wait_in_the_socket(void **state)
{
    struct world *w = &world;

    (void)state;
    world_init(w, 22);
    w->config.requests_max = 16; /* 8 for nodes, 4 for one connection */
    struct node *b = node_create(w, 2, NET_OSD);
    struct node *a = node_create(w, 1, NET_OSD), *c = node_create(w, 3, NET_OSD);
    for (uint32_t i = 0; i < 200; i++) {
        struct spec spec = {.to = 2, .kind = KIND_HOLD, .data_len = 4096, .timeout_ns = 100 * S};
        call_start_spec(i % 2 == 0 ? a : c, &spec, NULL);
    }
    world_run(w, 10 * S); /* longer than the silence that would lose a connection */
    assert_int_equal(b->handling_most, 8);
    assert_int_equal(w->calls_open, 200);
    while (w->calls_open > 0) {
        release(b);
        world_run(w, 10 * MS);
        assert_true(b->held_count <= 8);
    }
    assert_int_equal(w->ended[0], 200);
    assert_int_equal(a->lost + c->lost, 0);
    world_deinit(w);
}

static void clients_that_fill_everything_do_not_stop_nodes(void **state)
{
    struct world *w = &world;

    (void)state;
    world_init(w, 23);
    w->config.requests_max = 16;
    w->config.data_buffers = 32;
    struct node *b = node_create(w, 2, NET_OSD);
    struct node *client = node_create(w, 1, NET_CLIENT), *node = node_create(w, 3, NET_OSD);
    for (uint32_t i = 0; i < 100; i++)
        call_start_spec(
            client,
            &(struct spec){.to = 2, .kind = KIND_HOLD, .data_len = 1 << 20, .timeout_ns = 300 * S},
            NULL);
    world_run(w, 5 * S);
    assert_true(b->held_count > 0 && b->held_count < 8);
    struct spec spec = {.to = 2, .kind = KIND_ECHO, .data_len = 100000, .data_room = 100000};
    for (int i = 0; i < 50; i++) {
        call_start_spec(node, &spec, &outcome);
        world_run(w, 200 * MS);
        assert_int_equal(outcome.count, 1);
        assert_int_equal(outcome.status, 0);
    }
    while (w->calls_open > 0) {
        release(b);
        world_run(w, 100 * MS);
    }
    assert_int_equal(w->ended[0], 150);
    assert_int_equal(client->lost, 0);
    world_deinit(w);
}

static void who_holds_many_answers_leaves_memory_to_others(void **state)
{
    struct world *w = &world;
    uint32_t given = 0;

    (void)state;
    world_init(w, 24);
    struct node *b = node_create(w, 2, NET_OSD);
    struct node *deep = node_create(w, 1, NET_CLIENT), *other = node_create(w, 3, NET_CLIENT);
    const struct spec spec = {.to = 2, .kind = KIND_HOLD, .timeout_ns = 300 * S};
    for (uint32_t i = 0; i < 10; i++)
        call_start_spec(deep, &spec, NULL);
    world_run(w, 1 * S);
    for (uint32_t i = 0; i < 10; i++)
        given += rpc_reply_buffer(b->held[i], 1 << 20) != NULL;
    assert_int_equal(given, 6);
    call_start_spec(other, &spec, NULL);
    world_run(w, 1 * S);
    assert_non_null(rpc_reply_buffer(b->held[10], 1 << 20));
    release_all(b);
    world_finish(w, 1 * S);
    world_deinit(w);
}

static void one_client_waiting_for_memory_does_not_stop_anothers_small_requests(void **state)
{
    struct world *w = &world;

    (void)state;
    world_init(w, 24);
    w->config.data_buffers = 32;
    struct node *b = node_create(w, 2, NET_OSD);
    struct node *big = node_create(w, 1, NET_CLIENT), *small = node_create(w, 3, NET_CLIENT);
    for (uint32_t i = 0; i < 20; i++)
        call_start_spec(
            big,
            &(struct spec){.to = 2, .kind = KIND_HOLD, .data_len = 1 << 20, .timeout_ns = 300 * S},
            NULL);
    world_run(w, 2 * S);
    uint32_t held = b->held_count;
    assert_int_equal(held, 1); /* 1.5 MiB for this class */
    call_start_spec(small, &(struct spec){.to = 2, .kind = KIND_ECHO, .timeout_ns = 300 * S},
                    &outcome);
    world_run(w, 1 * S);
    assert_int_equal(outcome.count, 1);
    while (w->calls_open > 0) {
        release(b);
        world_run(w, 100 * MS);
    }
    assert_int_equal(outcome.count, 1);
    assert_int_equal(w->ended[0], 21);
    world_deinit(w);
}

static uint32_t held_large(const struct node *node)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < node->held_count; i++)
        count += node->held[i]->data_len > 0;
    return count;
}

/* Answer the oldest held request that has data, or has none. */
static void release_of(struct node *node, bool large)
{
    uint32_t i = 0;

    while (i < node->held_count && (node->held[i]->data_len > 0) != large)
        i++;
    assert_true(i < node->held_count);
    struct rpc_request *req = node->held[i];
    memmove(node->held + 1, node->held, i * sizeof(node->held[0]));
    node->held[0] = req;
    release(node);
}

/* The small ones always have more to send: they pass the large one, but not for ever. */
static void small_requests_leave_the_last_place_to_a_large_one(void **state)
{
    struct world *w = &world;
    struct spec large = {
        .to = 2, .kind = KIND_HOLD, .data_len = NET_DATA_MAX, .timeout_ns = 300 * S};
    struct spec small = {.to = 2, .kind = KIND_HOLD, .timeout_ns = 300 * S};

    (void)state;
    world_init(w, 26);
    w->config.requests_max = 8; /* four for clients, two of them for one connection */
    w->config.data_buffers = 32;
    struct node *b = node_create(w, 2, NET_OSD);
    struct node *big = node_create(w, 1, NET_CLIENT);
    struct node *others[] = {node_create(w, 3, NET_CLIENT), node_create(w, 4, NET_CLIENT)};
    call_start_spec(big, &large, NULL);
    call_start_spec(big, &large, NULL);
    world_run(w, 1 * S);
    assert_int_equal(b->held_count, 1);

    for (int i = 0; i < 40; i++)
        call_start_spec(others[i % 2], &small, NULL);
    world_run(w, 1 * S);
    for (int i = 0; i < 10; i++) {
        assert_int_equal(held_large(b), 1);
        assert_int_equal(b->held_count, 3);
        release_of(b, false);
        world_run(w, 10 * MS);
    }
    release_of(b, true);
    world_run(w, 1 * S);
    assert_int_equal(held_large(b), 1);
    assert_int_equal(b->held_count, 4);

    while (w->calls_open > 0) {
        release(b);
        world_run(w, 100 * MS);
    }
    assert_int_equal(w->ended[0], 42);
    world_deinit(w);
}

static void a_client_that_does_not_read_its_answers_is_cut_off(void **state)
{
    struct world *w = &world;

    (void)state;
    world_init(w, 25);
    struct node *b = node_create(w, 2, NET_OSD);
    struct node *client = node_create(w, 1, NET_CLIENT);
    for (uint32_t i = 0; i < 6; i++)
        call_start_spec(
            client,
            &(struct spec){.to = 2, .kind = KIND_DATA, .epoch = 1 << 20, .data_room = 1 << 20},
            NULL);
    world_run(w, 1 * MS);
    sim_host_pause(client->host, 20 * S);
    world_run(w, 8 * S);
    assert_int_equal(b->replied, b->handled);
    world_finish(w, 60 * S);
    world_deinit(w);
}

/* ---- Strangers ---- */

struct stranger {
    struct loop *loop;
    struct loop_op op, recv;
    struct shake shake;
    struct task task;
    bool connected, welcomed, sent, closed;
    uint8_t bytes[70000];
    struct iovec iov;
    char room[256];
};

static void stranger_on_sent(struct loop_op *op)
{
    struct stranger *s = container_of(op, struct stranger, op);

    s->sent = true;
}

static void stranger_on_received(struct loop_op *op)
{
    struct stranger *s = container_of(op, struct stranger, recv);

    if (op->result <= 0)
        s->closed = true;
    else
        stage_recv(&s->shake.stage, &s->recv, s->room, sizeof(s->room));
}

static void stranger_on_shaken(struct task *task)
{
    struct stranger *s = container_of(task, struct stranger, task);

    if (!s->shake.busy && shake_step(&s->shake))
        s->welcomed = s->shake.hello.state == HELLO_WELCOMED;
}

static void stranger_on_connected(struct loop_op *op)
{
    struct stranger *s = container_of(op, struct stranger, op);

    assert_int_equal(op->result, 0);
    shake_init(&s->shake, s->loop, op->conn, NULL, &s->task);
    s->connected = true;
}

static bool stranger_is_connected(void *arg)
{
    return ((struct stranger *)arg)->connected;
}

static bool stranger_is_welcomed(void *arg)
{
    return ((struct stranger *)arg)->welcomed;
}

static bool stranger_is_closed(void *arg)
{
    return ((struct stranger *)arg)->closed;
}

static void stranger_connect(struct stranger *s, struct node *from, struct node *to, bool shake)
{
    struct sim *sim = from->w->sim;

    *s = (struct stranger){.loop = from->control};
    task_init(&s->task, stranger_on_shaken);
    loop_op_init(&s->op, stranger_on_connected);
    loop_op_init(&s->recv, stranger_on_received);
    loop_connect(s->loop, &s->op, &to->addr);
    assert_true(sim_run_until_true(sim, stranger_is_connected, s, sim_now(sim) + 5 * S));
    if (!shake)
        return;
    struct hello_config h = {
        .identity = from->w->identity,
        .self = net_endpoint_make(NET_CLIENT, 99),
        .target = net_endpoint_make(NET_OSD, to->number),
        .version_min = NET_VERSION,
        .version_max = NET_VERSION,
    };
    hello_client_init(&s->shake.hello, &h);
    loop_wake(s->loop, &s->task);
    assert_true(sim_run_until_true(sim, stranger_is_welcomed, s, sim_now(sim) + 5 * S));
}

static void stranger_say(struct stranger *s, uint32_t len)
{
    loop_op_init(&s->op, stranger_on_sent);
    s->iov = (struct iovec){s->bytes, len};
    stage_send(&s->shake.stage, &s->op, &s->iov, 1);
    stage_recv(&s->shake.stage, &s->recv, s->room, sizeof(s->room));
}

enum stranger_words {
    SAY_GARBAGE_FIRST,
    SAY_GARBAGE,
    SAY_OVERSIZED,
    SAY_DAMAGED_BODY,
    SAY_REPLY,
    SAY_HALF_A_FRAME,
    SAY_NOTHING_FIRST,
    SAY_COUNT,
};

static uint32_t stranger_words(struct stranger *s, enum stranger_words what)
{
    struct frame f = {.type = FRAME_REQUEST, .kind = KIND_ECHO, .id = 1};

    fill(s->bytes, sizeof(s->bytes), FILL_DAMAGE);
    switch (what) {
    case SAY_GARBAGE_FIRST:
    case SAY_GARBAGE:
        return 5000;
    case SAY_OVERSIZED:
        frame_encode(&f, s->bytes);
        put_u32(s->bytes + 56, NET_DATA_MAX + 1);
        put_u32(s->bytes + 76, crc32c(0, s->bytes, 76));
        return 5000;
    case SAY_DAMAGED_BODY:
        f.body_len = 100;
        f.body_crc = 1;
        frame_encode(&f, s->bytes);
        return FRAME_HEADER + 100;
    case SAY_REPLY:
        f.type = FRAME_REPLY;
        frame_encode(&f, s->bytes);
        return FRAME_HEADER;
    case SAY_HALF_A_FRAME:
        f.data_len = 100000;
        frame_encode(&f, s->bytes);
        return 70000;
    case SAY_NOTHING_FIRST:
    case SAY_COUNT:
        break;
    }
    return 0;
}

static void strangers_and_damage_cost_only_their_own_connection(void **state)
{
    static struct stranger s;
    struct world *w = &world;
    struct node *a = two_nodes(w, 26);
    struct node *from = node_create(w, 3, NET_CLIENT);

    (void)state;
    net_want(a->net, net_endpoint_make(NET_OSD, 2), true);
    for (int what = 0; what < SAY_COUNT; what++) {
        stranger_connect(&s, from, &w->nodes[1],
                         what != SAY_GARBAGE_FIRST && what != SAY_NOTHING_FIRST);
        uint32_t len = stranger_words(&s, (enum stranger_words)what);
        if (len > 0)
            stranger_say(&s, len);
        else
            stage_recv(&s.shake.stage, &s.recv, s.room, sizeof(s.room));
        assert_true(sim_run_until_true(w->sim, stranger_is_closed, &s, sim_now(w->sim) + 10 * S));
        stage_close(&s.shake.stage);
        assert_int_equal(call(a, (struct spec){.to = 2, .kind = KIND_ECHO})->status, 0);
    }
    world_run(w, 1 * S);
    assert_int_equal(a->up, 1);
    assert_int_equal(a->lost, 0);
    assert_int_equal(w->nodes[1].net->intakes[INTAKE_CLIENTS].requests.used, 0);
    assert_int_equal(w->nodes[1].net->intakes[INTAKE_CLIENTS].arena.used, 0);
    world_deinit(w);
}

/* A byte a second is no silence, but it would hold the frame's memory for a day. */
static void a_frame_that_trickles_in_is_given_up_after_ten_seconds(void **state)
{
    static struct stranger s;
    struct world *w = &world;

    (void)state;
    two_nodes(w, 27);
    struct node *b = &w->nodes[1], *from = node_create(w, 3, NET_CLIENT);
    stranger_connect(&s, from, b, true);
    stranger_words(&s, SAY_HALF_A_FRAME);
    stranger_say(&s, FRAME_HEADER);
    uint64_t start = sim_now(w->sim);
    world_run(w, 1 * S);
    assert_int_equal(b->net->intakes[INTAKE_CLIENTS].requests.used, 1);
    while (!s.closed && sim_now(w->sim) - start < 60 * S) {
        s.iov = (struct iovec){s.bytes, 1};
        stage_send(&s.shake.stage, &s.op, &s.iov, 1);
        world_run(w, 1 * S);
    }
    assert_in_range(sim_now(w->sim) - start, 10 * S, 12 * S);
    assert_int_equal(b->net->intakes[INTAKE_CLIENTS].requests.used, 0);
    assert_int_equal(b->net->intakes[INTAKE_CLIENTS].arena.used, 0);
    stage_close(&s.shake.stage);
    world_deinit(w);
}

/* ---- In-process ---- */

/* One process with two nets: node 1's own, and a client's on the control loop. */
static struct node *linked_as(struct world *w, uint64_t seed, enum net_kind kind)
{
    world_init(w, seed);
    struct node *b = node_create(w, 2, NET_OSD);
    struct node *a = &w->nodes[0];
    struct net_config config = w->config;

    a->w = w;
    a->number = 1;
    a->host = b->host;
    a->control = sim_loop_create(a->host);
    a->loop = sim_loop_create(a->host);
    config.loop = a->loop;
    config.identity = w->identity;
    config.self = net_endpoint_make(kind, 1);
    config.resolve = on_resolve;
    config.handle = on_request;
    config.arg = a;
    assert_int_equal(net_create(&config, &a->net), 0);
    net_link(a->net, net_endpoint_make(NET_OSD, 2), b->net);
    return a;
}

static struct node *linked(struct world *w, uint64_t seed)
{
    return linked_as(w, seed, NET_CLIENT);
}

static void in_process_calls_are_answered_without_a_connection(void **state)
{
    struct world *w = &world;
    struct node *a = linked(w, 30), *b = &w->nodes[1];

    (void)state;
    struct spec spec = {.to = 2, .kind = KIND_HOLD, .body_len = 10, .data_len = 8192};
    call_start_spec(a, &spec, &outcome);
    world_run(w, 10 * MS);
    assert_int_equal(b->held_count, 1);
    assert_int_equal(b->held[0]->from, net_endpoint_make(NET_CLIENT, 1));
    release_all(b);
    world_finish(w, 1 * S);
    assert_int_equal(outcome.status, 0);
    assert_int_equal(b->replied, 1);

    const struct outcome *o = call(a, (struct spec){.to = 2,
                                                    .kind = KIND_ECHO,
                                                    .body_len = 300,
                                                    .data_len = 5000,
                                                    .pieces = 7,
                                                    .data_room = 8192});
    assert_int_equal(o->status, 0);
    assert_int_equal(o->revision, 42);
    assert_int_equal(o->incarnation, 1);
    assert_true(is_filled(o->body, 300, FILL_SENT_BODY));
    assert_true(is_filled(o->data, 5000, FILL_SENT_DATA));
    assert_int_equal(call(a, (struct spec){.to = 2, .kind = KIND_FAIL})->status, -EAGAIN);
    assert_int_equal(call(a, (struct spec){.to = 2, .kind = KIND_BODY, .epoch = 513})->status,
                     -EPROTO);
    assert_int_equal(
        call(a, (struct spec){.to = 2, .kind = KIND_ECHO, .to_incarnation = 5})->status, -ESTALE);
    assert_int_equal(call(a, (struct spec){.to = 2, .kind = KIND_ECHO, .oneway = true})->status, 0);
    assert_int_equal(a->up, 0); /* no connection was made */
    world_deinit(w);
}

/* A node's own OSD is linked when it has opened its store; others may have called it before. */
static void calls_that_waited_for_an_address_are_handed_over_when_it_is_linked(void **state)
{
    struct world *w = &world;
    struct node *a = linked(w, 34), *b = &w->nodes[1];
    net_endpoint to = net_endpoint_make(NET_OSD, 2);

    (void)state;
    net_unlink(a->net, to);
    b->known = false;
    struct spec spec = {
        .to = 2, .kind = KIND_ECHO, .body_len = 10, .data_len = 100, .data_room = 100};
    call_start_spec(a, &spec, &outcome);
    world_run(w, 1 * S);
    assert_int_equal(outcome.count, 0);
    net_link(a->net, to, b->net);
    world_finish(w, 1 * S);
    assert_int_equal(outcome.count, 1);
    assert_int_equal(outcome.status, 0);
    assert_int_equal(a->net->conns_incoming + b->net->conns_incoming, 0);

    net_unlink(a->net, to);
    b->known = true;
    net_kick(a->net);
    assert_int_equal(call(a, spec)->status, 0);
    assert_int_equal(b->net->conns_incoming, 1);
    world_deinit(w);
}

static void a_wanted_peer_is_connected_to_once_it_is_not_linked_any_more(void **state)
{
    struct world *w = &world;
    struct node *a = linked(w, 35), *b = &w->nodes[1];
    net_endpoint to = net_endpoint_make(NET_OSD, 2);

    (void)state;
    net_want(a->net, to, true);
    world_run(w, 1 * S);
    assert_int_equal(b->net->conns_incoming, 0);
    net_unlink(a->net, to);
    world_run(w, 1 * S);
    assert_int_equal(b->net->conns_incoming, 1);
    world_deinit(w);
}

/* The disk of an OSD was moved to another node, and its old node was started with it still named.
 */
static void an_endpoint_whose_net_has_withdrawn_is_called_by_its_address(void **state)
{
    struct world *w = &world;
    struct node *a = linked(w, 36), *b = &w->nodes[1];
    const struct spec spec = {.to = 2, .kind = KIND_ECHO};

    (void)state;
    assert_int_equal(call(a, spec)->status, 0);
    assert_int_equal(b->net->conns_incoming, 0);
    net_withdraw(b->net);
    assert_int_equal(call(a, spec)->status, 0);
    assert_int_equal(b->net->conns_incoming, 1);
    world_deinit(w);
}

static void a_renamed_net_gets_no_calls_for_its_old_endpoint(void **state)
{
    struct world *w = &world;
    struct node *a = linked(w, 36), *b = &w->nodes[1];
    const struct spec old = {.to = 2, .kind = KIND_ECHO, .timeout_ns = 500 * MS};
    const net_endpoint renamed = net_endpoint_make(NET_OSD, 3);

    (void)state;
    net_withdraw(b->net);
    assert_int_equal(call(a, old)->status, 0);
    assert_int_equal(b->net->conns_incoming, 1);
    net_rename(b->net, renamed);
    net_serve_again(b->net);
    world_run(w, 10 * MS);
    assert_int_equal(b->net->conns_incoming, 0);
    assert_false(
        call(a, old)->answered); /* by the link, or by the acceptor, which still routes it */
    net_link(a->net, renamed, b->net);
    assert_int_equal(call(a, (struct spec){.to = 3, .kind = KIND_ECHO})->status, 0);
    world_deinit(w);
}

static void a_call_whose_memory_is_used_in_place_waits_for_its_handler(void **state)
{
    struct world *w = &world;
    struct node *a = linked(w, 31), *b = &w->nodes[1];

    (void)state;
    net_link(a->net, net_endpoint_make(NET_CONTROL, 2), b->net);
    struct spec spec = {
        .to = 2, .to_control = true, .kind = KIND_HOLD, .data_len = 4096, .timeout_ns = 100 * MS};
    const void *data = call_start_spec(a, &spec, &outcome)->data;
    world_run(w, 5 * S);
    assert_ptr_equal(b->held[0]->data, data);
    assert_int_equal(outcome.count, 0);
    release_all(b);
    world_run(w, 10 * MS);
    assert_int_equal(outcome.count, 1);
    assert_int_equal(outcome.status, -ETIMEDOUT);
    assert_false(outcome.answered);

    struct tcall *t = call_start_spec(a, &spec, &outcome);
    world_run(w, 10 * MS);
    rpc_call_cancel(a->net, &t->rpc);
    world_run(w, 10 * MS);
    assert_int_equal(outcome.count, 0);
    release_all(b);
    world_run(w, 10 * MS);
    assert_int_equal(outcome.status, -ECANCELED);
    world_deinit(w);
}

static void calls_to_a_local_osd_end_while_its_thread_is_blocked(void **state)
{
    struct world *w = &world;
    struct node *a = linked(w, 37), *b = &w->nodes[1];
    struct spec spec = {.to = 2, .kind = KIND_HOLD, .data_len = 4096, .timeout_ns = 100 * MS};

    (void)state;
    struct tcall *admitted = call_start_spec(a, &spec, &outcome);
    world_run(w, 10 * MS);
    sim_loop_hold(b->loop, 10 * S);
    rpc_call_cancel(a->net, &admitted->rpc);
    world_run(w, 1 * MS);
    assert_true(outcome.count == 1 && outcome.status == -ECANCELED);

    for (int i = 1; i < NET_CALLS_MAX; i++)
        call_start_spec(a, &spec, NULL);
    world_run(w, 110 * MS);
    assert_int_equal(w->ended[ETIMEDOUT], NET_CALLS_MAX - 1);
    assert_int_equal(call(a, spec)->status, -EBUSY);

    world_run(w, 11 * S);
    assert_int_equal(b->held_count, 1);
    assert_true(is_filled(b->held[0]->data, 4096, FILL_SENT_DATA));
    release_all(b);
    assert_int_equal(call(a, (struct spec){.to = 2, .kind = KIND_ECHO})->status, 0);
    world_deinit(w);
}

static void an_osd_whose_disk_hangs_keeps_no_call_of_its_neighbours(void **state)
{
    static const enum net_kind kinds[] = {NET_OSD, NET_VOLUMES, NET_CLIENT};
    struct world *w = &world;

    (void)state;
    for (uint32_t i = 0; i < 6; i++) {
        struct node *a = linked_as(w, 34, kinds[i % 3]), *b = &w->nodes[1];
        struct spec spec = {.to = 2,
                            .kind = KIND_ECHO,
                            .body_len = i < 3 ? 10 : 5000,
                            .data_len = 8192,
                            .body_room = 5000,
                            .data_room = 8192};
        assert_int_equal(call(a, spec)->status, 0);

        spec.kind = KIND_HOLD;
        spec.timeout_ns = 250 * MS;
        const struct tcall *t = call_start_spec(a, &spec, &outcome);
        world_run(w, 200 * MS);
        const struct rpc_request *req = b->held[0];
        assert_ptr_not_equal(req->data, t->data);
        assert_ptr_not_equal(req->body.base, t->body);
        assert_memory_equal(req->data, t->data, spec.data_len);
        assert_memory_equal(req->body.base, t->body, spec.body_len);
        assert_ptr_not_equal(rpc_reply_buffer(b->held[0], 4096), t->rpc.data_buf);
        assert_int_equal(outcome.count, 0);
        world_run(w, 200 * MS);
        assert_int_equal(outcome.count, 1);
        assert_int_equal(outcome.status, -ETIMEDOUT);
        release_all(b);
        world_finish(w, 1 * S);
        world_deinit(w);
    }
}

static void an_in_process_write_that_waits_for_pages_stops_no_read(void **state)
{
    struct world *w = &world;
    struct node *a = linked_as(w, 35, NET_VOLUMES), *b = &w->nodes[1];
    const struct spec large = {
        .to = 2, .kind = KIND_HOLD, .data_len = NET_DATA_MAX, .timeout_ns = 1000 * S};

    (void)state;
    for (int i = 0; i < 20; i++)
        call_start_spec(a, &large, NULL);
    world_run(w, 1 * S);
    assert_in_range(b->held_count, 1, 19);

    struct node client = *a;
    struct net_config config = a->net->config;
    config.self = net_endpoint_make(NET_CLIENT, 1);
    assert_int_equal(net_create(&config, &client.net), 0);
    net_link(client.net, net_endpoint_make(NET_OSD, 2), b->net);
    call_start_spec(&client, &(struct spec){.to = 2, .kind = KIND_FAIL}, &outcome);
    world_run(w, 10 * MS);
    assert_true(outcome.count == 1 && outcome.answered);
    while (w->calls_open > 0) {
        release_all(b);
        world_run(w, 10 * MS);
    }
    world_deinit(w);
    net_destroy(client.net);
}

static void in_process_calls_and_connections_share_the_limits_fairly(void **state)
{
    struct world *w = &world;

    (void)state;
    memset(w, 0, sizeof(*w));
    world_init(w, 32);
    w->config.requests_max = 8;
    struct net_config limits = w->config;
    world_deinit(w);
    struct node *a = linked(w, 32);
    world_deinit(w);

    world_init(w, 32);
    w->config = limits;
    struct node *b = node_create(w, 2, NET_OSD);
    struct node *remote = node_create(w, 3, NET_CLIENT);
    a->w = w;
    a->number = 1;
    a->host = b->host;
    a->control = sim_loop_create(a->host);
    a->loop = sim_loop_create(a->host);
    struct net_config config = {
        .loop = a->loop,
        .identity = w->identity,
        .self = net_endpoint_make(NET_CLIENT, 1),
        .resolve = on_resolve,
        .handle = on_request,
        .arg = a,
    };
    assert_int_equal(net_create(&config, &a->net), 0);
    net_link(a->net, net_endpoint_make(NET_OSD, 2), b->net);

    struct spec spec = {.to = 2, .kind = KIND_HOLD, .timeout_ns = 1000 * S};
    for (int i = 0; i < 40; i++) {
        call_start_spec(a, &spec, NULL);
        call_start_spec(remote, &spec, NULL);
    }
    world_run(w, 1 * S);
    assert_int_equal(b->held_count, 4);
    uint32_t from_remote = 0;
    for (int i = 0; i < 40; i++) {
        if (net_endpoint_id(b->held[0]->from) == 3)
            from_remote++;
        release(b);
        world_run(w, 10 * MS);
    }
    assert_in_range(from_remote, 15, 25);
    while (w->calls_open > 0) {
        release(b);
        world_run(w, 10 * MS);
    }
    assert_int_equal(w->ended[0], 80);
    world_deinit(w);
}

static void an_in_process_call_that_was_never_admitted_ends_by_its_deadline(void **state)
{
    struct world *w = &world;
    struct node *a = linked(w, 33), *b = &w->nodes[1];
    struct spec spec = {.to = 2, .kind = KIND_HOLD, .timeout_ns = 1000 * S};

    (void)state;
    for (int i = 0; i < 512; i++) /* all there are for clients */
        call_start_spec(a, &spec, NULL);
    world_run(w, 1 * S);
    assert_int_equal(b->held_count, 512);
    uint32_t handled = b->handled;
    call_start_spec(a, &spec, NULL); /* it stands in front, and has time */
    spec.timeout_ns = 100 * MS;
    call_start_spec(a, &spec, &outcome);
    world_run(w, 1 * S);
    assert_int_equal(outcome.count, 1);
    assert_int_equal(outcome.status, -ETIMEDOUT);
    release(b);
    world_run(w, 10 * MS);
    assert_int_equal(b->handled, handled + 1);
    release_all(b);
    world_finish(w, 1 * S);
    world_deinit(w);
}

/* ---- Connections ---- */

static void an_unwanted_connection_without_calls_is_closed_after_a_minute(void **state)
{
    struct world *w = &world;
    struct node *a = two_nodes(w, 40);

    (void)state;
    assert_int_equal(call(a, (struct spec){.to = 2, .kind = KIND_ECHO})->status, 0);
    world_run(w, 50 * S);
    assert_int_equal(w->nodes[1].net->conns_incoming, 1);
    world_run(w, 15 * S);
    assert_int_equal(w->nodes[1].net->conns_incoming, 0);
    assert_int_equal(a->lost, 0);
    assert_int_equal(call(a, (struct spec){.to = 2, .kind = KIND_ECHO})->status, 0);
    net_want(a->net, net_endpoint_make(NET_OSD, 2), true);
    world_run(w, 200 * S);
    assert_int_equal(w->nodes[1].net->conns_incoming, 1);
    world_deinit(w);
}

static void requests_of_a_lost_connection_get_their_replied_too(void **state)
{
    struct world *w = &world;
    struct node *a = two_nodes(w, 41), *b = &w->nodes[1];
    struct tcall *calls[20];

    (void)state;
    for (size_t i = 0; i < COUNT_OF(calls); i++)
        calls[i] =
            call_start_spec(a, &(struct spec){.to = 2, .kind = KIND_HOLD, .data_len = 5000}, NULL);
    world_run(w, 1 * S);
    assert_int_equal(b->held_count, 20);
    for (int i = 0; i < 5; i++)
        release(b); /* these answers may be under way when it happens */
    sim_host_crash(a->host, true);
    node_free(a);
    for (size_t i = 0; i < COUNT_OF(calls); i++)
        tcall_free(calls[i]); /* a dead loop tells nobody */
    w->calls_open = 0;
    world_run(w, 5 * S);
    release_all(b);
    world_run(w, 1 * S);
    assert_int_equal(b->replied, 20);
    assert_int_equal(b->net->conns_incoming, 0);
    for (int i = 0; i < INTAKE_COUNT; i++) {
        assert_int_equal(b->net->intakes[i].requests.used, 0);
        assert_int_equal(b->net->intakes[i].arena.used, 0);
    }
    world_deinit(w);
}

/* Its port anew, with four slots. */
static struct net_acceptor *few_slots(struct node *node)
{
    struct net_acceptor *old = node->acceptor;
    struct net_acceptor_config config = {
        .loop = node->control,
        .identity = node->w->identity,
        .handshakes_max = 4,
        .route = on_route,
        .arg = node,
    };

    net_acceptor_close_listener(old);
    sim_host_addr(node->host, 7401, &config.listen);
    assert_int_equal(net_acceptor_create(&config, &node->addr, &node->acceptor), 0);
    return old;
}

static void handshakes_that_stall_free_their_slots(void **state)
{
    static struct stranger strangers[4];
    struct world *w = &world;

    (void)state;
    world_init(w, 42);
    struct node *b = node_create(w, 2, NET_OSD);
    struct node *from = node_create(w, 3, NET_CLIENT);
    struct net_acceptor *old = few_slots(b);
    for (size_t i = 0; i < COUNT_OF(strangers); i++)
        stranger_connect(&strangers[i], from, b, false);
    assert_int_equal(call(from, (struct spec){.to = 2, .kind = KIND_ECHO})->status, -EPIPE);
    world_run(w, 5 * S);
    assert_int_equal(call(from, (struct spec){.to = 2, .kind = KIND_ECHO})->status, 0);
    loop_halt(b->control);
    loop_halt(b->loop);
    net_acceptor_destroy(old);
    world_deinit(w);
}

static void a_loop_that_hangs_does_not_take_the_ports_slots_from_others(void **state)
{
    struct world *w = &world;

    (void)state;
    world_init(w, 43);
    struct node *b = node_create(w, 2, NET_OSD);
    struct node *from = node_create(w, 3, NET_CLIENT);
    struct net_acceptor *old = few_slots(b);
    struct net_config config = {
        .loop = b->control,
        .identity = w->identity,
        .self = net_endpoint_make(NET_CONTROL, 2),
        .handle = on_request,
        .arg = b,
    };
    assert_int_equal(net_create(&config, &b->control_net), 0);
    loop_stop(b->loop);
    for (int i = 0; i < 8; i++) /* each leaves a connection that nobody takes */
        assert_true(call(from, (struct spec){.to = 2, .kind = KIND_ECHO})->status == -EPIPE);
    struct spec spec = {.to = 2, .kind = KIND_ECHO, .to_control = true};
    assert_int_equal(call(from, spec)->status, 0);
    loop_halt(b->control);
    loop_halt(b->loop);
    net_acceptor_destroy(old);
    world_deinit(w);
}

static void many_that_come_at_once_wait_for_a_loop_that_is_busy(void **state)
{
    struct outcome outcomes[2];
    struct world *w = &world;

    (void)state;
    world_init(w, 44);
    struct node *b = node_create(w, 2, NET_OSD);
    struct net_acceptor *old = few_slots(b);
    sim_loop_hold(b->loop, 50 * NS_PER_MS);
    for (uint32_t i = 0; i < COUNT_OF(outcomes); i++)
        call_start_spec(node_create(w, 3 + i, NET_CLIENT),
                        &(struct spec){.to = 2, .kind = KIND_ECHO}, &outcomes[i]);
    world_finish(w, S);
    for (uint32_t i = 0; i < COUNT_OF(outcomes); i++)
        assert_int_equal(outcomes[i].status, 0);
    loop_halt(b->control);
    loop_halt(b->loop);
    net_acceptor_destroy(old);
    world_deinit(w);
}

static void an_osd_whose_handshake_was_too_late_gets_more_time(void **state)
{
    struct world *w = &world;

    (void)state;
    struct node *from = two_nodes(w, 45);
    sim_loop_hold(w->nodes[1].control, 5500 * NS_PER_MS);
    assert_int_equal(call(from, (struct spec){.to = 2, .kind = KIND_ECHO})->status, -EPIPE);
    assert_int_equal(call(from, (struct spec){.to = 2, .kind = KIND_ECHO})->status, 0);
    world_deinit(w);
}

/* ---- Everything at once ---- */

/* Room for the answer to the byte, so that one byte too many is seen; now and then too little. */
static void chaos_make_room(struct prng *p, struct spec *spec)
{
    bool is_echo = spec->kind == KIND_ECHO;

    spec->body_room = spec->kind == KIND_BODY ? spec->epoch : is_echo ? spec->body_len : 0;
    spec->data_room = spec->kind == KIND_DATA ? spec->epoch : is_echo ? spec->data_len : 0;
    if (prng_chance(p, 1, 20)) {
        spec->body_room /= 2;
        spec->data_room /= 2;
    }
}

static void chaos_step(struct world *w, struct prng *p)
{
    uint32_t from = 1 + (uint32_t)prng_below(p, 3);
    struct node *node = &w->nodes[from - 1];

    switch (prng_below(p, 40)) {
    case 0:
        sim_net_cut(w->sim, from, 1 + (uint32_t)prng_below(p, 3), true);
        return;
    case 1:
    case 2:
        sim_net_heal_all(w->sim);
        return;
    case 3:
        sim_host_pause(node->host, prng_below(p, 5 * S));
        return;
    case 4:
        net_kick(node->net);
        return;
    case 5:
        net_want(node->net, net_endpoint_make(NET_OSD, 1 + prng_below(p, 3)), prng_chance(p, 1, 2));
        return;
    case 6:
    case 7:
        release_all(node);
        return;
    case 8:
        w->nodes[prng_below(p, 3)].unserved = prng_chance(p, 1, 4);
        return;
    default:
        break;
    }
    struct spec spec = {
        .to = 1 + (uint32_t)prng_below(p, 3),
        .kind = (uint16_t)(1 + prng_below(p, 5)),
        .body_len = (uint32_t)prng_below(p, prng_chance(p, 1, 10) ? NET_BODY_MAX : 512),
        .data_len = (uint32_t)prng_below(p, prng_chance(p, 1, 5) ? 300000 : 9000),
        .pieces = 1 + (uint32_t)prng_below(p, 5),
        .epoch = (uint32_t)(1 + prng_below(p, prng_chance(p, 1, 5) ? 300000 : 9000)),
        .to_incarnation = (uint32_t)prng_below(p, 3),
        .timeout_ns = 1 * MS + prng_below(p, prng_chance(p, 1, 2) ? 20 * MS : 8 * S),
        .oneway = prng_chance(p, 1, 10),
    };
    chaos_make_room(p, &spec);
    struct tcall *t = call_start_spec(node, &spec, NULL);
    if (prng_chance(p, 1, 20))
        rpc_call_cancel(node->net, &t->rpc);
}

static uint64_t chaos(uint64_t seed)
{
    struct world *w = &world;
    struct prng *p;

    world_init(w, seed);
    w->config.requests_max = 16;
    w->config.data_buffers = 16;
    p = sim_prng(w->sim);
    for (uint32_t i = 1; i <= 3; i++)
        node_create(w, i, NET_OSD);
    sim_net_set_slow(w->sim, 1, 10, 50 * MS);
    for (int i = 0; i < 3; i++)
        net_link(w->nodes[i].net, net_endpoint_make(NET_OSD, (uint64_t)i + 1), w->nodes[i].net);
    for (int i = 0; i < 1500; i++) {
        chaos_step(w, p);
        world_run(w, prng_below(p, prng_chance(p, 1, 20) ? 300 * MS : 3 * MS));
    }
    sim_net_heal_all(w->sim);
    sim_net_set_slow(w->sim, 0, 1, 0);
    for (int i = 0; i < 300 && w->calls_open > 0; i++) {
        for (int k = 0; k < 3; k++) {
            w->nodes[k].unserved = false;
            release_all(&w->nodes[k]);
        }
        world_run(w, 100 * MS);
    }
    if (w->calls_open > 0)
        fprintf(stderr, "seed %lu: %u calls never ended\n", (unsigned long)seed, w->calls_open);
    assert_int_equal(w->calls_open, 0);
    world_run(w, 10 * S);
    for (int i = 0; i < 3; i++) {
        struct node *node = &w->nodes[i];
        release_all(node);
        world_run(w, 1 * S);
        assert_int_equal(node->replied, node->handled);
        assert_int_equal(node->net->replies.used, 0);
        assert_int_equal(node->net->calls_by_id.count, 0);
        for (int k = 0; k < INTAKE_COUNT; k++) {
            assert_int_equal(node->net->intakes[k].requests.used, 0);
            assert_int_equal(node->net->intakes[k].arena.used, 0);
        }
    }
    uint64_t hash = sim_trace_hash(w->sim);
    world_deinit(w);
    return hash;
}

static void every_call_ends_exactly_once_whatever_the_network_does(void **state)
{
    const char *seeds = getenv("SKERRY_SEEDS");
    uint64_t count = seeds != NULL ? strtoull(seeds, NULL, 10) : 30;

    (void)state;
    for (uint64_t seed = 1000; seed < 1000 + count; seed++)
        chaos(seed);
}

static void a_seed_gives_the_same_run_twice(void **state)
{
    (void)state;
    assert_int_equal(chaos(77), chaos(77));
}

static int use_tls(void **state)
{
    const uint8_t cluster[16] = {1}, secret[32] = {2};

    (void)state;
    if (net_tls_create(cluster, secret, true, &tls_of_tests) < 0)
        return -1;
    net_tls_demand(tls_of_tests);
    return 0;
}

static int use_no_tls(void **state)
{
    (void)state;
    net_tls_destroy(tls_of_tests);
    tls_of_tests = NULL;
    return 0;
}

static int toggle_one_host(void **state)
{
    (void)state;
    is_one_host = !is_one_host;
    return 0;
}

static int use_rdma(void **state)
{
    (void)state;
    rdma_of_tests = true;
    return 0;
}

static void a_call_that_waits_for_a_connection_goes_to_who_serves_again(void **state)
{
    struct world *w = &world;
    struct node *a = linked(w, 36), *b = &w->nodes[1];
    const struct spec spec = {.to = 2, .kind = KIND_ECHO};

    (void)state;
    net_withdraw(b->net);
    net_acceptor_close_listener(b->acceptor);
    world_run(w, 10 * MS);
    assert_int_equal(call(a, spec)->status, -ECONNREFUSED);
    call_start_spec(a, &spec, &outcome);
    world_run(w, 1000);
    net_serve_again(b->net);
    world_run(w, 500 * MS);
    assert_int_equal(outcome.count, 1);
    assert_int_equal(outcome.status, 0);
    world_deinit(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_call_is_answered),
        cmocka_unit_test(an_answers_status_is_the_calls_status),
        cmocka_unit_test(bodies_and_data_of_every_size_arrive_whole),
        cmocka_unit_test(many_calls_at_once_are_all_answered),
        cmocka_unit_test(a_call_ends_at_its_deadline_and_the_answer_is_dropped),
        cmocka_unit_test(a_cancelled_call_ends_once_whatever_state_it_is_in),
        cmocka_unit_test(a_call_leaves_before_the_other_work_at_the_end_of_a_turn),
        cmocka_unit_test(a_call_to_an_unknown_address_waits_for_a_kick),
        cmocka_unit_test(an_address_may_be_forgotten_while_its_peer_is_left_alone),
        cmocka_unit_test(nobody_listening_is_refused_not_lost),
        cmocka_unit_test(a_crashed_peer_is_lost_at_once_and_refused_after),
        cmocka_unit_test(a_silent_partition_ends_calls_within_four_seconds),
        cmocka_unit_test(a_paused_process_does_not_take_its_own_pause_for_silence),
        cmocka_unit_test(a_pause_does_not_count_as_having_heard_somebody),
        cmocka_unit_test(calls_started_in_a_partition_end_by_their_deadline),
        cmocka_unit_test(a_message_without_answer_is_done_when_sent),
        cmocka_unit_test(another_incarnation_is_told_so_without_being_handled),
        cmocka_unit_test(an_answer_that_does_not_fit_hurts_only_its_call),
        cmocka_unit_test(another_secret_or_cluster_gets_nobody_in),
        cmocka_unit_test(only_members_are_reported_as_older_programs),
        cmocka_unit_test(old_programs_that_take_turns_do_not_fill_the_log),
        cmocka_unit_test(a_program_older_than_the_previous_release_is_refused_in_both_roles),
        cmocka_unit_test(an_endpoint_that_is_not_served_there_is_lost_until_it_is),
        cmocka_unit_test(too_many_calls_to_one_peer_are_refused),
        cmocka_unit_test(requests_beyond_the_limit_wait_in_the_socket),
        cmocka_unit_test(clients_that_fill_everything_do_not_stop_nodes),
        cmocka_unit_test(one_client_waiting_for_memory_does_not_stop_anothers_small_requests),
        cmocka_unit_test(small_requests_leave_the_last_place_to_a_large_one),
        cmocka_unit_test(a_client_that_does_not_read_its_answers_is_cut_off),
        cmocka_unit_test(strangers_and_damage_cost_only_their_own_connection),
        cmocka_unit_test(a_frame_that_trickles_in_is_given_up_after_ten_seconds),
        cmocka_unit_test(in_process_calls_are_answered_without_a_connection),
        cmocka_unit_test(calls_that_waited_for_an_address_are_handed_over_when_it_is_linked),
        cmocka_unit_test(a_wanted_peer_is_connected_to_once_it_is_not_linked_any_more),
        cmocka_unit_test(an_endpoint_whose_net_has_withdrawn_is_called_by_its_address),
        cmocka_unit_test(a_renamed_net_gets_no_calls_for_its_old_endpoint),
        cmocka_unit_test(a_call_whose_memory_is_used_in_place_waits_for_its_handler),
        cmocka_unit_test(calls_to_a_local_osd_end_while_its_thread_is_blocked),
        cmocka_unit_test(an_osd_whose_disk_hangs_keeps_no_call_of_its_neighbours),
        cmocka_unit_test(an_in_process_write_that_waits_for_pages_stops_no_read),
        cmocka_unit_test(in_process_calls_and_connections_share_the_limits_fairly),
        cmocka_unit_test(an_in_process_call_that_was_never_admitted_ends_by_its_deadline),
        cmocka_unit_test(an_unwanted_connection_without_calls_is_closed_after_a_minute),
        cmocka_unit_test(requests_of_a_lost_connection_get_their_replied_too),
        cmocka_unit_test(handshakes_that_stall_free_their_slots),
        cmocka_unit_test(a_loop_that_hangs_does_not_take_the_ports_slots_from_others),
        cmocka_unit_test(many_that_come_at_once_wait_for_a_loop_that_is_busy),
        cmocka_unit_test(an_osd_whose_handshake_was_too_late_gets_more_time),
        cmocka_unit_test(every_call_ends_exactly_once_whatever_the_network_does),
        cmocka_unit_test(a_seed_gives_the_same_run_twice),
        cmocka_unit_test(a_call_that_waits_for_a_connection_goes_to_who_serves_again),
    };

    /* What does not send bytes of its own. */
    const struct CMUnitTest tests_tls[] = {
        cmocka_unit_test(a_call_is_answered),
        cmocka_unit_test(an_answers_status_is_the_calls_status),
        cmocka_unit_test(bodies_and_data_of_every_size_arrive_whole),
        cmocka_unit_test(many_calls_at_once_are_all_answered),
        cmocka_unit_test(a_call_ends_at_its_deadline_and_the_answer_is_dropped),
        cmocka_unit_test(a_cancelled_call_ends_once_whatever_state_it_is_in),
        cmocka_unit_test(a_call_to_an_unknown_address_waits_for_a_kick),
        cmocka_unit_test(an_address_may_be_forgotten_while_its_peer_is_left_alone),
        cmocka_unit_test(nobody_listening_is_refused_not_lost),
        cmocka_unit_test(a_refusal_from_before_a_newer_map_proves_nothing),
        cmocka_unit_test(a_crashed_peer_is_lost_at_once_and_refused_after),
        cmocka_unit_test(a_silent_partition_ends_calls_within_four_seconds),
        cmocka_unit_test(a_paused_process_does_not_take_its_own_pause_for_silence),
        cmocka_unit_test(a_pause_does_not_count_as_having_heard_somebody),
        cmocka_unit_test(calls_started_in_a_partition_end_by_their_deadline),
        cmocka_unit_test(a_message_without_answer_is_done_when_sent),
        cmocka_unit_test(another_incarnation_is_told_so_without_being_handled),
        cmocka_unit_test(an_answer_that_does_not_fit_hurts_only_its_call),
        cmocka_unit_test(an_endpoint_that_is_not_served_there_is_lost_until_it_is),
        cmocka_unit_test(too_many_calls_to_one_peer_are_refused),
        cmocka_unit_test(requests_beyond_the_limit_wait_in_the_socket),
        cmocka_unit_test(clients_that_fill_everything_do_not_stop_nodes),
        cmocka_unit_test(one_client_waiting_for_memory_does_not_stop_anothers_small_requests),
        cmocka_unit_test(who_holds_many_answers_leaves_memory_to_others),
        cmocka_unit_test(small_requests_leave_the_last_place_to_a_large_one),
        cmocka_unit_test(a_client_that_does_not_read_its_answers_is_cut_off),
        cmocka_unit_test(an_endpoint_whose_net_has_withdrawn_is_called_by_its_address),
        cmocka_unit_test(requests_of_a_lost_connection_get_their_replied_too),
        cmocka_unit_test(a_loop_that_hangs_does_not_take_the_ports_slots_from_others),
        cmocka_unit_test(many_that_come_at_once_wait_for_a_loop_that_is_busy),
        cmocka_unit_test(an_osd_whose_handshake_was_too_late_gets_more_time),
        cmocka_unit_test(every_call_ends_exactly_once_whatever_the_network_does),
    };

    /* What needs no partition. */
    const struct CMUnitTest tests_shared[] = {
        cmocka_unit_test(bodies_and_data_of_every_size_arrive_whole),
        cmocka_unit_test(many_calls_at_once_are_all_answered),
        cmocka_unit_test(a_call_ends_at_its_deadline_and_the_answer_is_dropped),
        cmocka_unit_test(a_cancelled_call_ends_once_whatever_state_it_is_in),
        cmocka_unit_test(a_crashed_peer_is_lost_at_once_and_refused_after),
        cmocka_unit_test(a_paused_process_does_not_take_its_own_pause_for_silence),
        cmocka_unit_test(a_message_without_answer_is_done_when_sent),
        cmocka_unit_test(clients_that_fill_everything_do_not_stop_nodes),
        cmocka_unit_test(a_client_that_does_not_read_its_answers_is_cut_off),
        cmocka_unit_test(requests_of_a_lost_connection_get_their_replied_too),
        cmocka_unit_test(every_call_ends_exactly_once_whatever_the_network_does),
    };

    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    failed += cmocka_run_group_tests_name("through shared memory", tests_shared, toggle_one_host,
                                          toggle_one_host);
    failed += cmocka_run_group_tests_name("over TLS", tests_tls, use_tls, use_no_tls);
    return failed + cmocka_run_group_tests_name("over RDMA", tests_tls, use_rdma, NULL);
}
