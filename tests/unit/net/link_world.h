/*
 * Simulated nodes whose OSDs share loops, a client, and a peer that says whatever a test wants.
 * Node N has the OSDs N0 to N3.
 */

#ifndef TESTS_UNIT_NET_LINK_WORLD_H
#define TESTS_UNIT_NET_LINK_WORLD_H

#include <errno.h>
#include <stdlib.h>

#include "base/check.h"
#include "io/sim/sim.h"
#include "net/internal.h"

enum {
    NODES = 3,
    OSDS = 4, /* of a node */
    LOOPS = 2,
    IDS = 10 * (NODES + 1),
    CLIENT = 1, /* its place among the ids */
    PORT = 7400,
    HELD_MAX = 64,
    RAW_BYTES = 400 << 10,
};

#define MS NS_PER_MS
#define S  NS_PER_S

struct end {
    struct net *net;
    bool hangs; /* it keeps its requests */
    struct rpc_request *held[HELD_MAX];
    uint32_t held_count, handled;
    uint32_t epoch_last, overtaken; /* requests that came after a later one */
    uint32_t lost, refusals, lost_incarnation;
    int lost_why;
};

struct node {
    struct sim_host *host;
    struct loop *control, *loops[LOOPS];
    struct net_acceptor *acceptor, *closed_acceptor;
    struct net_identity identity;
    struct end ends[OSDS];
    uint32_t handshakes, handshakes_max;
};

static struct world {
    struct sim *sim;
    struct node nodes[NODES + 1]; /* the first has the client */
    uint32_t homes[IDS];          /* the map: each OSD's node */
    struct list calls;
    uint32_t started, answered, failed;
    uint8_t sent[NET_DATA_MAX];
} w;

struct test_call {
    struct rpc_call rpc;
    struct iovec iov;
    struct list link;
    int *status;
};

static inline net_endpoint osd(uint32_t id)
{
    return net_endpoint_make(NET_OSD, id);
}

static inline struct end *end_of(uint32_t id)
{
    return &w.nodes[id / 10].ends[id % 10];
}

static inline void pass(uint64_t ns)
{
    sim_run_until(w.sim, sim_now(w.sim) + ns);
}

static inline uint32_t on_node_of(void *arg, net_endpoint e)
{
    (void)arg;
    return net_endpoint_id(e) < IDS ? w.homes[net_endpoint_id(e)] : 0;
}

static inline int on_resolve(void *arg, net_endpoint e, struct loop_addr *out)
{
    sim_host_addr(w.nodes[on_node_of(arg, e)].host, PORT, out);
    return 0;
}

static inline struct net *on_route(void *arg, net_endpoint target)
{
    struct node *n = arg;

    n->handshakes++;
    for (struct end *e = n->ends; e < n->ends + OSDS; e++) {
        if (e->net != NULL && e->net->config.self == target)
            return e->net;
    }
    return NULL;
}

static inline void on_request(void *arg, struct rpc_request *req)
{
    struct end *e = arg;

    check(req->pg == 0 || req->pg == e->net->config.self);
    check(req->data_len == 0 || memcmp(req->data, w.sent, req->data_len) == 0);
    e->handled++;
    e->overtaken += req->epoch < e->epoch_last;
    e->epoch_last = req->epoch;
    req->reply_revision = req->from;
    if (e->hangs) {
        check(e->held_count < HELD_MAX);
        e->held[e->held_count++] = req;
    } else {
        rpc_reply(req);
    }
}

static inline void recover(struct end *e)
{
    e->hangs = false;
    while (e->held_count > 0)
        rpc_reply(e->held[--e->held_count]);
}

static inline void on_lost(void *arg, net_endpoint peer, uint32_t incarnation, int why)
{
    struct end *e = arg;

    (void)peer;
    e->lost++;
    e->refusals += why == -ECONNREFUSED;
    e->lost_why = why;
    e->lost_incarnation = incarnation;
}

/* Each class has 16 requests and 1.5 MiB, and a channel 8 requests. */
static inline void end_start(uint32_t id, struct loop *loop, struct net *sibling)
{
    const struct net_config config = {
        .loop = loop,
        .identity = w.nodes[id / 10].identity,
        .self = id == CLIENT ? net_endpoint_make(NET_CLIENT, 1) : osd(id),
        .incarnation = id,
        .requests_max = 32,
        .data_buffers = 16,
        .sibling = sibling,
        .resolve = on_resolve,
        .node_of = on_node_of,
        .handle = on_request,
        .peer_lost = on_lost,
        .arg = end_of(id),
    };

    check(net_create(&config, &end_of(id)->net) == 0);
    w.homes[id] = id / 10;
}

static inline void node_listen(struct node *n)
{
    struct net_acceptor_config config = {.loop = n->control,
                                         .identity = n->identity,
                                         .handshakes_max = n->handshakes_max,
                                         .route = on_route,
                                         .arg = n};
    struct loop_addr bound;

    sim_host_addr(n->host, PORT, &config.listen);
    n->closed_acceptor = n->acceptor;
    check(net_acceptor_create(&config, &bound, &n->acceptor) == 0);
}

struct layout {
    uint64_t seed;
    uint32_t loops;      /* of each node; 0: one */
    uint32_t osds;       /* of each node; 0: all */
    uint64_t delay_ns;   /* of the network; 0: it varies */
    uint32_t older_node; /* runs the previous release */
    uint32_t slots;      /* of each acceptor; 0: its default */
};

static inline void node_start(uint32_t number, const struct layout *l)
{
    struct node *n = &w.nodes[number];
    const uint32_t loops = l->loops != 0 ? l->loops : 1;

    n->host = sim_host_create(w.sim, number + 1);
    n->control = sim_loop_create(n->host);
    for (uint32_t i = 0; i < LOOPS; i++)
        n->loops[i] = sim_loop_create(n->host);
    n->identity = (struct net_identity){.cluster = {1}, .secret = {2}, .node = number};
    if (number == 0) {
        end_start(CLIENT, n->loops[0], NULL);
        return;
    }
    n->identity.version = number == l->older_node ? NET_VERSION_OLDEST : 0;
    n->handshakes_max = l->slots;
    sim_host_addr(n->host, PORT, &n->identity.advertise);
    for (uint32_t i = 0; i < (l->osds != 0 ? l->osds : OSDS); i++)
        end_start(10 * number + i, n->loops[i % loops], i < loops ? NULL : n->ends[i % loops].net);
    node_listen(n);
}

static inline void world_open(struct layout l)
{
    const struct sim_config config = {
        .seed = l.seed, .net_ns_min = l.delay_ns, .net_ns_max = l.delay_ns};

    memset(&w, 0, offsetof(struct world, sent));
    for (size_t i = 0; w.sent[1] == 0 && i < NET_DATA_MAX; i++)
        w.sent[NET_DATA_MAX - 1 - i] = (uint8_t)(i % 251 + 1);
    w.sim = sim_create(&config);
    list_init(&w.calls);
    for (uint32_t number = 0; number <= NODES; number++)
        node_start(number, &l);
}

static inline void node_free(struct node *n)
{
    loop_halt(n->control);
    for (uint32_t i = 0; i < LOOPS; i++)
        loop_halt(n->loops[i]);
    if (n->acceptor != NULL)
        net_acceptor_destroy(n->acceptor);
    if (n->closed_acceptor != NULL)
        net_acceptor_destroy(n->closed_acceptor);
    for (struct end *e = n->ends; e < n->ends + OSDS; e++) {
        if (e->net != NULL)
            net_destroy(e->net);
    }
    loop_destroy(n->control);
    for (uint32_t i = 0; i < LOOPS; i++)
        loop_destroy(n->loops[i]);
}

static inline void world_close(void)
{
    for (struct node *n = w.nodes; n <= w.nodes + NODES; n++)
        node_free(n);
    for (struct list *link; (link = list_pop(&w.calls)) != NULL;)
        free(container_of(link, struct test_call, link));
    sim_destroy(w.sim);
}

/* ---- Calls ---- */

static inline void on_done(struct rpc_call *c)
{
    struct test_call *t = container_of(c, struct test_call, rpc);

    check(c->status != 0 || c->reply_revision == c->net->config.self);
    w.answered += c->status == 0;
    w.failed += c->status != 0;
    if (t->status != NULL)
        *t->status = c->status;
    list_remove(&t->link);
    free(t);
}

static inline struct test_call *start(uint32_t from, uint32_t to, uint32_t len)
{
    struct test_call *t = mem_zalloc(sizeof(*t));
    struct net *n = end_of(from)->net;

    t->iov = (struct iovec){w.sent, len};
    t->rpc = (struct rpc_call){.to = osd(to),
                               .pg = osd(to),
                               .epoch = ++w.started,
                               .data = &t->iov,
                               .data_count = 1,
                               .deadline_ns = loop_now(net_loop(n)) + 600 * S,
                               .done = on_done};
    list_init(&t->link);
    list_push(&w.calls, &t->link);
    rpc_call_start(n, &t->rpc);
    return t;
}

static inline bool has_ended(void *status)
{
    return *(int *)status <= 0;
}

/* Returns its status, or 1 if it has not ended within a second. */
static inline int call(uint32_t from, uint32_t to, uint32_t len)
{
    struct test_call *t = start(from, to, len);
    int status = 1;

    t->status = &status;
    if (!sim_run_until_true(w.sim, has_ended, &status, sim_now(w.sim) + S))
        t->status = NULL;
    return status;
}

static inline void start_all(uint32_t from_node, uint32_t to_node)
{
    for (uint32_t i = 0; i < OSDS * OSDS; i++)
        start(10 * from_node + i / OSDS, 10 * to_node + i % OSDS, 4096);
}

static inline uint32_t conns_of(uint32_t node)
{
    uint32_t count = 0;

    for (struct end *e = w.nodes[node].ends; e < w.nodes[node].ends + OSDS; e++) {
        struct net_figures figures = {0};
        if (e->net != NULL)
            net_figures(e->net, &figures);
        count += figures.tcp;
    }
    return count;
}

static inline struct conn *first_conn(uint32_t id)
{
    const struct list *conns = &end_of(id)->net->hub->conns;

    return list_empty(conns) ? NULL : container_of(conns->next, struct conn, link);
}

/* ---- A peer with a link, and no manners ---- */

static struct raw {
    struct loop_op op, recv;
    struct shake shake;
    struct task task;
    struct iovec iov;
    bool is_closed, has_stopped_reading;
    uint32_t len;
    uint8_t bytes[RAW_BYTES], room[4096];
} raw;

static inline void raw_on_received(struct loop_op *op)
{
    raw.is_closed = op->result <= 0;
    if (!raw.is_closed && !raw.has_stopped_reading)
        stage_recv(&raw.shake.stage, &raw.recv, raw.room, sizeof(raw.room));
}

static inline void raw_step(struct task *task)
{
    (void)task;
    if (!raw.shake.busy && shake_step(&raw.shake))
        stage_recv(&raw.shake.stage, &raw.recv, raw.room, sizeof(raw.room));
}

static inline void raw_on_done(struct loop_op *op)
{
    (void)op;
}

/* It connects from the client's host, whatever it claims. */
static inline void raw_open(net_endpoint self, const struct net_identity *identity, uint32_t to)
{
    struct loop *loop = w.nodes[0].control;
    const struct hello_config hello = {.identity = *identity,
                                       .self = self,
                                       .target = osd(to),
                                       .version_min = NET_VERSION,
                                       .version_max = NET_VERSION,
                                       .features = HELLO_LINK};

    memset(&raw, 0, offsetof(struct raw, bytes));
    task_init(&raw.task, raw_step);
    loop_op_init(&raw.op, raw_on_done);
    loop_op_init(&raw.recv, raw_on_received);
    loop_connect(loop, &raw.op, &w.nodes[to / 10].identity.advertise);
    pass(10 * MS);
    check(raw.op.result == 0);
    shake_init(&raw.shake, loop, raw.op.conn, NULL, &raw.task);
    hello_client_init(&raw.shake.hello, &hello);
    loop_wake(loop, &raw.task);
    pass(20 * MS);
    check(raw.shake.hello.state == HELLO_WELCOMED);
}

/* `body` has a valid checksum in `f`, if there is one. */
static inline void raw_add(struct frame f, const void *body)
{
    check(raw.len + FRAME_HEADER + f.body_len + f.data_len <= RAW_BYTES);
    frame_encode(&f, raw.bytes + raw.len);
    raw.len += FRAME_HEADER;
    if (body != NULL)
        memcpy(raw.bytes + raw.len, body, f.body_len);
    memcpy(raw.bytes + raw.len + f.body_len, w.sent, f.data_len);
    raw.len += f.body_len + f.data_len;
}

static inline void raw_send(void)
{
    raw.iov = (struct iovec){raw.bytes, raw.len};
    raw.len = 0;
    stage_send(&raw.shake.stage, &raw.op, &raw.iov, 1);
    pass(100 * MS);
}

#endif /* TESTS_UNIT_NET_LINK_WORLD_H */
