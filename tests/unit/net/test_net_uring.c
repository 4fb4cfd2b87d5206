/*
 * Calls over real sockets and threads: an acceptor on one loop, the net it hands connections to on
 * a second, the caller on a third. With SKERRY_RDMA=DEVICE, also over that device.
 * tests/process/security/kernel_tls.sh runs this where the kernel has TLS.
 */

#include <errno.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/check.h"
#include "base/pool.h"
#include "io/verbs.h"
#include "net/internal.h"
#include "net/relay.h"
#include "net/tls.h"

enum {
    DEPTH = 32,
    CALLS = 4000,
    CALLS_RDMA = 400 /* the device may be emulated */,
    DATA_MAX = 200000
};

struct world;

struct tcall {
    struct rpc_call rpc;
    struct world *w;
    uint8_t body[64];
    uint8_t *data, *answer; /* in w->memory */
    struct iovec iov;
};

struct world {
    struct loop *control, *server, *client;
    pthread_t threads[3];
    struct net_acceptor *acceptor;
    struct net *server_net, *client_net;
    struct net_identity identity;
    struct loop_addr addr;
    struct loop_msg begin;
    struct tcall calls[DEPTH];
    uint8_t *memory;
    struct net_figures client_figures, server_figures;
    bool in_process;
    bool hopeless;
    bool lends;       /* and recalls one call in seven */
    uint32_t stop_at; /* the client stops after so many calls, with others in flight; 0: never */
    bool awaits_loss; /* calls go on until the connection is lost, and for a while after that */
    uint32_t calls_max, started, ended, ok;
    int last_status;
};

static int on_resolve(void *arg, net_endpoint e, struct loop_addr *out)
{
    struct world *w = arg;

    (void)e;
    *out = w->addr;
    return 0;
}

static void on_request(void *arg, struct rpc_request *req)
{
    (void)arg;
    req->reply_body = req->body;
    if (req->data_len > 0) {
        void *data = rpc_reply_buffer(req, req->data_len);
        check(data != NULL);
        memcpy(data, req->data, req->data_len);
        req->reply_data = data;
        req->reply_data_len = req->data_len;
    }
    rpc_reply(req);
}

static struct net *on_route(void *arg, net_endpoint target)
{
    struct world *w = arg;

    return target == net_endpoint_make(NET_OSD, 1) ? w->server_net : NULL;
}

static void tcall_check(const struct tcall *t);

static void tcall_verify(struct rpc_call *c)
{
    tcall_check(container_of(c, struct tcall, rpc));
}

static void tcall_start(struct tcall *t)
{
    static const struct relay_work work = {.verify = tcall_verify};
    struct world *w = t->w;
    uint32_t n = w->started++;
    uint32_t len = n % 50 == 0 ? DATA_MAX - n : n % 3 == 0 ? 4096 : 0;

    for (uint32_t i = 0; i < len; i += 64)
        t->data[i] = (uint8_t)(n + i / 64);
    memset(t->body, (int)(n & 0xff), sizeof(t->body));
    t->iov = (struct iovec){t->data, len};
    t->rpc.to = net_endpoint_make(NET_OSD, 1);
    t->rpc.kind = 1;
    t->rpc.body = (struct slice){t->body, sizeof(t->body)};
    t->rpc.data = &t->iov;
    t->rpc.data_count = len > 0 ? 1 : 0;
    t->rpc.data_buf = t->answer;
    t->rpc.data_buf_size = DATA_MAX;
    t->rpc.deadline_ns = loop_now(w->client) + 30 * NS_PER_S;
    if (!relay_offer(w->client_net, &t->rpc, &work))
        rpc_call_start(w->client_net, &t->rpc);
    if (w->lends && n % 7 == 0)
        rpc_call_cancel(w->client_net, &w->calls[n % DEPTH].rpc);
}

static void tcall_check(const struct tcall *t)
{
    const struct rpc_call *c = &t->rpc;
    size_t len = t->rpc.data_count > 0 ? t->iov.iov_len : 0;

    check(c->reply_body.len == sizeof(t->body));
    check(memcmp(c->reply_body.base, t->body, sizeof(t->body)) == 0);
    check(c->reply_data_len == len);
    check(len == 0 || memcmp(t->answer, t->data, len) == 0);
}

static void tcall_done(struct rpc_call *c)
{
    struct tcall *t = container_of(c, struct tcall, rpc);
    struct world *w = t->w;

    w->ended++;
    w->last_status = c->status;
    if (c->status == 0) {
        w->ok++;
        tcall_check(t);
    }
    if (w->awaits_loss && w->ok == w->ended)
        w->calls_max = w->started + 4 * DEPTH;
    check(!w->lends || c->status == 0 || c->status == -ECANCELED);
    if (w->ended == w->stop_at)
        loop_stop(w->client);
    if (w->started < w->calls_max && !w->hopeless)
        tcall_start(t);
    else if (w->ended == w->started)
        loop_stop(w->client);
}

static void on_begin(struct loop_msg *msg)
{
    struct world *w = container_of(msg, struct world, begin);

    if (w->in_process)
        net_link(w->client_net, net_endpoint_make(NET_OSD, 1), w->server_net);
    for (uint32_t i = 0; i < (w->hopeless ? 1 : DEPTH); i++)
        tcall_start(&w->calls[i]);
}

static void *run(void *arg)
{
    loop_run(arg);
    return NULL;
}

static void world_init_with(struct world *w, struct verbs *rdma, enum loop_kind kind,
                            struct net_tls *server, struct net_tls *client)
{
    *w = (struct world){.calls_max = rdma != NULL ? CALLS_RDMA : CALLS,
                        .identity = {.cluster = {1}, .secret = {2}, .rdma = rdma, .tls = server}};
    assert_int_equal(loop_create(&w->control, kind, 64), 0);
    assert_int_equal(loop_create(&w->server, kind, 256), 0);
    assert_int_equal(loop_create(&w->client, kind, 256), 0);
    struct net_config config = {
        .loop = w->server,
        .identity = w->identity,
        .self = net_endpoint_make(NET_OSD, 1),
        .incarnation = 3,
        .handle = on_request,
        .resolve = on_resolve,
        .arg = w,
    };
    assert_int_equal(net_create(&config, &w->server_net), 0);
    config.loop = w->client;
    config.identity.tls = client;
    config.self = net_endpoint_make(NET_CLIENT, 1);
    assert_int_equal(net_create(&config, &w->client_net), 0);
    struct net_acceptor_config acceptor = {
        .loop = w->control,
        .identity = w->identity,
        .route = on_route,
        .arg = w,
    };
    assert_true(loop_addr_parse("127.0.0.1:0", &acceptor.listen));
    assert_int_equal(net_acceptor_create(&acceptor, &w->addr, &w->acceptor), 0);
    w->memory = mem_alloc_aligned(2ul * DEPTH * DATA_MAX, 4096);
    net_add_memory(w->client_net, w->memory, 2ul * DEPTH * DATA_MAX);
    for (int i = 0; i < DEPTH; i++) {
        w->calls[i].w = w;
        w->calls[i].data = w->memory + 2ul * (size_t)i * DATA_MAX;
        w->calls[i].answer = w->calls[i].data + DATA_MAX;
        memset(w->calls[i].data, 0x77, DATA_MAX);
        w->calls[i].rpc.done = tcall_done;
    }
}

static void world_init(struct world *w, struct verbs *rdma)
{
    world_init_with(w, rdma, LOOP_AUTO, NULL, NULL);
}

/* Runs the client to its end, then everything down. */
static void world_run(struct world *w)
{
    w->begin.run = on_begin;
    loop_post(w->client, &w->begin);
    check(pthread_create(&w->threads[0], NULL, run, w->control) == 0);
    check(pthread_create(&w->threads[1], NULL, run, w->server) == 0);
    check(pthread_create(&w->threads[2], NULL, run, w->client) == 0);
    pthread_join(w->threads[2], NULL);
    loop_stop(w->control);
    loop_stop(w->server);
    pthread_join(w->threads[0], NULL);
    pthread_join(w->threads[1], NULL);
    net_figures(w->client_net, &w->client_figures);
    net_figures(w->server_net, &w->server_figures);
    loop_halt(w->control);
    loop_halt(w->server);
    loop_halt(w->client);
    net_acceptor_destroy(w->acceptor);
    net_destroy(w->server_net);
    net_destroy(w->client_net);
    loop_destroy(w->control);
    loop_destroy(w->server);
    loop_destroy(w->client);
    free(w->memory);
}

static void calls_over_tcp_are_all_answered(void **state)
{
    static struct world w;

    (void)state;
    world_init(&w, NULL);
    w.client_net->config.identity.advertise.port = 1; /* nodes share no memory */
    world_run(&w);
    assert_int_equal(w.ok, CALLS);
    assert_int_equal(w.ended, CALLS);
    assert_int_equal(w.server_figures.shared, 0);
}

/* Either side may poll, or ask for its bell at once. */
static void calls_through_shared_memory_are_all_answered(void **state)
{
    static struct world w;

    (void)state;
    for (uint32_t i = 0; i < 4; i++) {
        world_init_with(&w, NULL, i == 0 ? LOOP_UV : LOOP_AUTO, NULL, NULL);
        loop_busy_poll(w.server, i >= 2 ? LOOP_BUSY_POLL_NS : 0);
        loop_busy_poll(w.client, i % 2 == 1 ? LOOP_BUSY_POLL_NS : 0);
        world_run(&w);
        assert_int_equal(w.ok, CALLS);
        assert_true(w.server_figures.shared > (uint64_t)CALLS * sizeof(w.calls[0].body));
        assert_int_equal(w.server_figures.sent_tcp + w.server_figures.received_tcp, 0);
    }
}

static void calls_over_rdma_are_all_answered(void **state)
{
    const char *device = getenv("SKERRY_RDMA");
    static struct world w;
    struct verbs *rdma;

    (void)state;
    if (device == NULL)
        skip();
    assert_int_equal(verbs_open(device, NULL, &rdma), 0);
    world_init(&w, rdma);
    world_run(&w);
    verbs_close(rdma);
    assert_int_equal(w.ok, CALLS_RDMA);
    assert_int_equal(w.ended, CALLS_RDMA);
    assert_int_equal(w.client_figures.rdma, 1);
    assert_int_equal(w.server_figures.rdma, 1);
    assert_true(w.client_figures.placed > 0 && w.server_figures.placed > 0);
}

static void calls_between_threads_are_all_answered(void **state)
{
    static struct world w;

    (void)state;
    world_init(&w, NULL);
    w.in_process = true;
    world_run(&w);
    assert_int_equal(w.ok, CALLS);
    assert_int_equal(w.ended, CALLS);
}

static void a_closed_listener_is_refused(void **state)
{
    static struct world w;

    (void)state;
    world_init(&w, NULL);
    w.hopeless = true;
    net_acceptor_close_listener(w.acceptor);
    world_run(&w);
    assert_int_equal(w.ended, 1);
    assert_int_equal(w.last_status, -ECONNREFUSED);
}

/* ---- TLS ---- */

/* How many sessions the kernel has taken so far; -1: it has no TLS. */
static long kernel_sessions(void)
{
    FILE *f = fopen("/proc/net/tls_stat", "re");
    char line[80];
    long count = -1;

    if (f == NULL)
        return -1;
    while (fgets(line, sizeof(line), f) != NULL) {
        if (strncmp(line, "TlsTxSw", 7) == 0)
            count = strtol(line + 7, NULL, 10);
    }
    fclose(f);
    return count;
}

static uint64_t records_bytes_max = UINT64_MAX;

static struct net_tls *tls_make(uint64_t kernel_bytes_max)
{
    const struct net_identity id = {.cluster = {1}, .secret = {2}};
    struct net_tls *tls;

    assert_int_equal(net_tls_create(id.cluster, id.secret, true, &tls), 0);
    net_tls_limit_kernel(tls, kernel_bytes_max);
    net_tls_limit_records(tls, records_bytes_max);
    net_tls_demand(tls);
    return tls;
}

/* With these limits for kernel TLS. Returns how many sessions the kernel has taken. */
static long run_tls(enum loop_kind kind, uint64_t server_max, uint64_t client_max, bool awaits_loss)
{
    static struct world w;
    struct net_tls *server = tls_make(server_max), *client = tls_make(client_max);
    const long before = kernel_sessions();

    world_init_with(&w, NULL, kind, server, client);
    w.calls_max = CALLS / 20;
    w.awaits_loss = awaits_loss;
    world_run(&w);
    net_tls_destroy(server);
    net_tls_destroy(client);
    assert_int_equal(w.ok < w.ended, awaits_loss);
    assert_true(w.ok > DEPTH);
    return kernel_sessions() - before;
}

static void calls_over_tls_are_all_answered(void **state)
{
    const long offloads = kernel_sessions() >= 0;

    (void)state;
    assert_true(run_tls(LOOP_AUTO, UINT64_MAX, UINT64_MAX, false) >= 2 * offloads);
    assert_true(run_tls(LOOP_UV, UINT64_MAX, UINT64_MAX, false) >= 2 * offloads);
    assert_true(run_tls(LOOP_AUTO, UINT64_MAX, 0, false) >= offloads);
    assert_true(run_tls(LOOP_AUTO, 0, UINT64_MAX, false) >= offloads);
}

static void calls_over_tls_are_answered_if_gnutls_keeps_the_records(void **state)
{
    records_bytes_max = 0;
    calls_over_tls_are_all_answered(state);
    records_bytes_max = UINT64_MAX;
}

static void run_lending(enum loop_kind kind, uint32_t stop_at)
{
    static struct world w;
    struct net_tls *tls = tls_make(UINT64_MAX);

    world_init_with(&w, NULL, kind, tls, tls);
    relays_open(w.client_net, &(struct relay_config){.count = 1, .is_eager = true});
    w.lends = true;
    w.stop_at = stop_at;
    world_run(&w);
    net_tls_destroy(tls);
    assert_true(w.client_figures.lent > 0);
    assert_true(w.ok > w.ended / 2 && w.ok < w.ended);
    assert_int_equal(w.ended == w.started, stop_at == 0);
}

static void lent_calls_end_once_even_if_they_are_recalled(void **state)
{
    (void)state;
    run_lending(LOOP_AUTO, 0);
    run_lending(LOOP_UV, 0);
}

static void a_loop_can_be_halted_with_lent_calls_in_flight(void **state)
{
    (void)state;
    run_lending(LOOP_AUTO, CALLS * 3 / 4);
    run_lending(LOOP_UV, CALLS * 3 / 4);
}

static void kernel_tls_reconnects_when_its_key_is_used_up(void **state)
{
    (void)state;
    if (kernel_sessions() < 0)
        skip();
    assert_true(run_tls(LOOP_AUTO, 0, 1 << 20, true) >= 2);
}

static void kernel_tls_reconnects_when_the_peer_changes_its_key(void **state)
{
    (void)state;
    if (kernel_sessions() < 0)
        skip();
    records_bytes_max = 1 << 20;
    assert_true(run_tls(LOOP_AUTO, UINT64_MAX, 0, true) >= 2);
    records_bytes_max = UINT64_MAX;
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(calls_over_rdma_are_all_answered),
        cmocka_unit_test(calls_over_tcp_are_all_answered),
        cmocka_unit_test(calls_through_shared_memory_are_all_answered),
        cmocka_unit_test(calls_between_threads_are_all_answered),
        cmocka_unit_test(a_closed_listener_is_refused),
        cmocka_unit_test(calls_over_tls_are_all_answered),
        cmocka_unit_test(calls_over_tls_are_answered_if_gnutls_keeps_the_records),
        cmocka_unit_test(lent_calls_end_once_even_if_they_are_recalled),
        cmocka_unit_test(a_loop_can_be_halted_with_lent_calls_in_flight),
        cmocka_unit_test(kernel_tls_reconnects_when_its_key_is_used_up),
        cmocka_unit_test(kernel_tls_reconnects_when_the_peer_changes_its_key),
    };

    if (argc > 1)
        cmocka_set_test_filter(argv[1]);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
