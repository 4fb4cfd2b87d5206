/* What goes over RDMA, and when it does not: a server and a client in the simulator. How calls end over it is tested by
 * test_net_rpc.c. */

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/log.h"
#include "base/pool.h"
#include "base/prng.h"
#include "io/sim/sim.h"
#include "io/sim/verbs.h"
#include "net/host_key.h"
#include "net/hosts.h"
#include "net/internal.h"
#include "net/rdma_pipe.h"

enum {
    BLOCK = 128 << 10,
    KIND_WRITE = 1,
    KIND_READ = 2,
    KIND_READ_PAGE = 3,
    KIND_SLOW = 4,
    SLOW_MS = 2300
};

struct side {
    struct sim_host *host;
    struct loop *loop;
    struct verbs *device;
    struct net *net;
    struct net_identity identity;
};

struct world {
    struct sim *sim;
    struct sim_fabric *fabric;
    struct side server, client;
    struct net_acceptor *acceptor;
    struct loop_addr addr;
    struct rpc_call call;
    struct iovec data;
    uint8_t *block; /* the client's, known to its net */
    struct loop_timer timer;
    struct rpc_request *slow; /* answered by the timer */
    bool is_done;
};

static int on_resolve(void *arg, net_endpoint peer, struct loop_addr *out)
{
    (void)peer;
    *out = ((struct world *)arg)->addr;
    return 0;
}

static void answer_slow(struct loop_timer *t)
{
    rpc_reply_status(container_of(t, struct world, timer)->slow, 0);
}

static void on_request(void *arg, struct rpc_request *req)
{
    struct world *w = arg;

    if (req->kind == KIND_SLOW) {
        w->slow = req;
        loop_timer_init(&w->timer, answer_slow);
        loop_timer_start(w->server.loop, &w->timer, loop_now(w->server.loop) + SLOW_MS * NS_PER_MS);
        return;
    }
    if (req->kind == KIND_READ) {
        uint8_t *data = rpc_reply_buffer(req, BLOCK);
        assert_non_null(data);
        memset(data, 0x77, BLOCK);
        req->reply_data = data;
        req->reply_data_len = BLOCK;
    } else if (req->kind == KIND_READ_PAGE) {
        req->reply_data = memset(rpc_reply_buffer(req, 4096), 0, 4096);
        req->reply_data_len = 4096;
    } else if (req->data_len > 0) {
        assert_int_equal(req->data_len, BLOCK);
        assert_int_equal(((uint8_t *)req->data)[BLOCK - 1], 0x55);
    }
    rpc_reply_status(req, 0);
}

static struct net *on_route(void *arg, net_endpoint target)
{
    (void)target;
    return ((struct world *)arg)->server.net;
}

static void side_open(struct world *w, struct side *s, uint32_t number, bool has_device,
                      struct net_tls *tls)
{
    struct net_config config = {.self = net_endpoint_make(NET_OSD, number),
                                .resolve = on_resolve,
                                .handle = on_request,
                                .arg = w};

    s->host = sim_host_create(w->sim, number);
    s->loop = sim_loop_create(s->host);
    s->device = sim_verbs_create(w->fabric, s->host);
    s->identity.node = number;
    s->identity.tls = tls;
    s->identity.rdma = has_device ? s->device : NULL;
    config.loop = s->loop;
    config.identity = s->identity;
    assert_int_equal(net_create(&config, &s->net), 0);
}

static struct world *world_open_with(bool server_can, bool client_can, struct net_tls *server_tls,
                                     struct net_tls *client_tls)
{
    static struct world world;
    struct world *w = &world;

    *w = (struct world){.sim = sim_create(&(struct sim_config){.seed = 1})};
    w->fabric = sim_fabric_create(w->sim);
    side_open(w, &w->server, 1, server_can, server_tls);
    side_open(w, &w->client, 2, client_can, client_tls);
    struct net_acceptor_config acceptor = {
        .loop = w->server.loop, .identity = w->server.identity, .route = on_route, .arg = w};
    sim_host_addr(w->server.host, 7400, &acceptor.listen);
    assert_int_equal(net_acceptor_create(&acceptor, &w->addr, &w->acceptor), 0);
    w->block = mem_alloc_aligned(BLOCK, 4096);
    net_add_memory(w->client.net, w->block, BLOCK);
    return w;
}

static struct world *world_open(bool server_can, bool client_can)
{
    return world_open_with(server_can, client_can, NULL, NULL);
}

static void world_close(struct world *w)
{
    struct side *sides[] = {&w->client, &w->server};

    loop_halt(w->client.loop);
    loop_halt(w->server.loop);
    net_acceptor_destroy(w->acceptor);
    for (int i = 0; i < 2; i++) {
        net_destroy(sides[i]->net);
        verbs_close(sides[i]->device);
        loop_destroy(sides[i]->loop);
    }
    free(w->block);
    sim_fabric_destroy(w->fabric);
    sim_destroy(w->sim);
}

static void on_done(struct rpc_call *c)
{
    container_of(c, struct world, call)->is_done = true;
}

static bool is_done(void *arg)
{
    return ((struct world *)arg)->is_done;
}

/* A write of a block, a read of one, or neither. */
static int call(struct world *w, uint16_t kind)
{
    w->is_done = false;
    w->data = (struct iovec){w->block, BLOCK};
    w->call = (struct rpc_call){.to = net_endpoint_make(NET_OSD, 1),
                                .kind = kind,
                                .deadline_ns = loop_now(w->client.loop) + 10 * NS_PER_S,
                                .done = on_done};
    if (kind == KIND_WRITE) {
        memset(w->block, 0x55, BLOCK);
        w->call.data = &w->data;
        w->call.data_count = 1;
    } else if (kind == KIND_READ || kind == KIND_READ_PAGE) {
        memset(w->block, 0, BLOCK);
        w->call.data_buf = w->block;
        w->call.data_buf_size = BLOCK;
    }
    rpc_call_start(w->client.net, &w->call);
    assert_true(sim_run_until_true(w->sim, is_done, w, sim_now(w->sim) + 11 * NS_PER_S));
    if (kind == KIND_READ && w->call.status == 0)
        assert_int_equal(w->block[BLOCK - 1], 0x77);
    return w->call.status;
}

/* The only connection there is. */
static bool is_rdma(const struct net *n)
{
    assert_false(list_empty(&n->hub->conns));
    return stage_is_rdma(&container_of(n->hub->conns.next, struct conn, link)->stage);
}

static void assert_transport(struct world *w, bool rdma)
{
    assert_int_equal(call(w, 0), 0);
    assert_int_equal(is_rdma(w->client.net), rdma);
    assert_int_equal(is_rdma(w->server.net), rdma);
    assert_int_equal(call(w, KIND_WRITE), 0);
    assert_int_equal(call(w, KIND_READ), 0);
}

static void it_is_used_if_both_sides_can(void **state)
{
    (void)state;
    for (int i = 0; i < 4; i++) {
        struct world *w = world_open(i & 1, i & 2);
        assert_transport(w, i == 3);
        world_close(w);
    }
}

enum tls_mode { TLS_OFF, TLS_ON, TLS_ALWAYS, TLS_MODES };

/* With a host key, as on every node, so that nodes whose modes differ can connect. */
static struct net_tls *tls_open(enum tls_mode mode, uint32_t node)
{
    static const uint8_t zeros[32];
    const uint8_t seeds[2][32] = {{1}, {2}};
    struct host_list nodes = {.is_enforced = true};
    struct net_tls *tls;

    assert_int_equal(net_tls_create(zeros, zeros, mode == TLS_ALWAYS, &tls), 0);
    if (mode == TLS_OFF)
        net_tls_turn_off(tls);
    net_tls_demand(tls);
    for (uint32_t i = 0; i < COUNT_OF(seeds); i++) {
        uint8_t key[32];
        host_key_fingerprint(seeds[i], key);
        host_list_add(&nodes, i + 1, key);
    }
    net_hosts_set(net_tls_hosts(tls), &nodes);
    host_list_free(&nodes);
    assert_int_equal(net_tls_set_host_key(tls, seeds[node - 1]), 0);
    return tls;
}

/* A side with TLS off announces RDMA on an encrypted connection, as release 0.5 does in any mode. */
static void it_is_used_only_if_both_sides_have_tls_off(void **state)
{
    (void)state;
    for (enum tls_mode server = TLS_OFF; server < TLS_MODES; server++) {
        for (enum tls_mode client = TLS_OFF; client < TLS_MODES; client++) {
            struct net_tls *server_tls = tls_open(server, 1), *client_tls = tls_open(client, 2);
            struct world *w = world_open_with(true, true, server_tls, client_tls);
            const bool is_plain = server == TLS_OFF && client == TLS_OFF;

            assert_transport(w, is_plain);
            const struct conn *c = container_of(w->client.net->hub->conns.next, struct conn, link);
            assert_int_equal(stage_is_encrypted(&c->stage), !is_plain);
            world_close(w);
            net_tls_destroy(server_tls);
            net_tls_destroy(client_tls);
        }
    }
}

static void a_block_is_written_and_read_without_a_copy(void **state)
{
    struct world *w = world_open(true, true);
    const struct rdma_figures *client = &w->client.net->hub->rdma.figures;
    const struct rdma_figures *server = &w->server.net->hub->rdma.figures;
    const uint64_t proofs = UINT64_C(2) * RDMA_MESSAGE_BYTES;

    (void)state;
    for (int i = 0; i < 10; i++)
        assert_int_equal(call(w, KIND_WRITE), 0);
    assert_int_equal(server->fetched, 10 * BLOCK);
    for (int i = 0; i < 10; i++)
        assert_int_equal(call(w, KIND_READ), 0);
    assert_int_equal(client->fetched, 10 * BLOCK);
    assert_int_equal(client->fetched_spare + server->fetched_spare, 0);
    assert_true(client->sent + server->sent - proofs < UINT64_C(20) * 512); /* headers alone */
    world_close(w);
}

static void a_process_that_may_lock_no_memory_uses_tcp(void **state)
{
    struct world *w = world_open(true, true);

    (void)state;
    sim_verbs_limit(w->client.device, 64 << 10);
    assert_transport(w, false);
    world_close(w);

    w = world_open(true, true);
    sim_verbs_limit(w->server.device, 64 << 10);
    assert_transport(w, false);
    world_close(w);
}

static void what_may_not_be_locked_is_copied(void **state)
{
    struct world *w = world_open(true, true);

    (void)state;
    sim_verbs_limit(w->client.device, 400 << 10);
    sim_verbs_limit(w->server.device, 400 << 10);
    assert_transport(w, true);
    assert_int_equal(w->client.net->hub->rdma.figures.offered, 0);
    world_close(w);
}

static void lose_connection(struct world *w)
{
    conn_lose(container_of(w->client.net->hub->conns.next, struct conn, link), -EPIPE, "test");
    sim_run_until(w->sim, sim_now(w->sim) + NS_PER_S);
}

static void a_device_that_fails_is_replaced_by_tcp(void **state)
{
    struct world *w = world_open(true, true);

    (void)state;
    assert_transport(w, true);
    sim_verbs_fail(w->server.device);
    sim_run_until(w->sim, sim_now(w->sim) + NS_PER_S);
    assert_transport(w, false);
    world_close(w);
}

/* The device is there, and nothing comes through. */
static void a_path_that_does_not_work_is_left_for_a_minute(void **state)
{
    struct world *w = world_open(true, true);
    const uint64_t *until = attempts_rdma_pause(w->client.net->hub, &w->addr);

    (void)state;
    sim_fabric_cut(w->fabric, true);
    assert_transport(w, false);
    assert_true(*until > loop_now(w->client.loop) + 50 * NS_PER_S);
    sim_fabric_cut(w->fabric, false);
    lose_connection(w);
    assert_transport(w, false);
    sim_run_until(w->sim,
                  sim_now(w->sim) + 62 * NS_PER_S); /* nobody needs the connection: it ends */
    assert_transport(w, true);
    world_close(w);
}

static void a_slow_connect_is_awaited(void **state)
{
    struct world *w = world_open(true, true);

    (void)state;
    sim_verbs_delay_connects(w->server.device, RDMA_TRY_NS * 9 / 10);
    sim_verbs_delay_connects(w->client.device, RDMA_TRY_NS * 9 / 10);
    assert_transport(w, true);
    world_close(w);
}

static void a_connect_that_hangs_on_either_side_is_given_up_for_tcp(void **state)
{
    (void)state;
    for (int side = 0; side < 2; side++) {
        struct world *w = world_open(true, true);
        const uint64_t began_ns = sim_now(w->sim);
        sim_verbs_delay_connects(side == 0 ? w->server.device : w->client.device, 60 * NS_PER_S);
        assert_transport(w, false);
        assert_true(sim_now(w->sim) - began_ns < 2 * RDMA_TRY_NS);
        world_close(w);
    }
}

/* When the head of a request has come, and its data are still to be fetched. */
static void end_server_connection(struct loop_timer *t)
{
    struct world *w = container_of(t, struct world, timer);

    if (w->server.net->hub->rdma.figures.received == 0)
        loop_timer_start(w->server.loop, t, loop_now(w->server.loop) + 100);
    else
        conn_lose(container_of(w->server.net->hub->conns.next, struct conn, link), -EPIPE, "test");
}

/* As with too small an MTU: only the server, which fetches, sees its pair fail. */
static void a_path_over_which_nothing_is_fetched_is_left_too(void **state)
{
    struct world *w = world_open(true, true);

    (void)state;
    assert_transport(w, true);
    w->server.net->hub->rdma.figures.received = 0;
    loop_timer_init(&w->timer, end_server_connection);
    loop_timer_start(w->server.loop, &w->timer, loop_now(w->server.loop));
    assert_int_not_equal(call(w, KIND_WRITE), 0);
    sim_run_until(w->sim, sim_now(w->sim) + NS_PER_S);
    assert_transport(w, false);
    world_close(w);
}

/* The client has nothing under way, and sees only that the server hangs up. */
static void a_path_that_loses_answers_of_a_page_is_left_too(void **state)
{
    struct world *w = world_open(true, true);

    (void)state;
    assert_transport(w, true);
    sim_fabric_narrow(w->fabric, 1024);
    assert_int_not_equal(call(w, KIND_READ_PAGE), 0);
    sim_run_until(w->sim, sim_now(w->sim) + NS_PER_S);
    assert_transport(w, false);
    world_close(w);
}

static void a_path_that_drops_large_packets_fails_no_call(void **state)
{
    struct world *w = world_open(true, true);

    (void)state;
    sim_fabric_narrow(w->fabric, 4096);
    assert_transport(w, false);
    world_close(w);
}

/* Calls follow each other without a gap, and none may fail or wait for a trial. */
static void keep_busy(struct world *w, uint32_t seconds)
{
    const uint64_t end = sim_now(w->sim) + seconds * NS_PER_S;

    while (sim_now(w->sim) < end) {
        const uint64_t begin = sim_now(w->sim);
        assert_int_equal(call(w, KIND_SLOW), 0);
        assert_true(sim_now(w->sim) - begin < (SLOW_MS + 100) * NS_PER_MS);
    }
}

static void a_busy_connection_returns_to_rdma_after_an_outage(void **state)
{
    (void)state;
    for (int where = 0; where < 3; where++) {
        struct world *w = world_open(true, true);
        assert_transport(w, true);
        sim_verbs_set_link(w->client.device, where != 0);
        sim_verbs_set_link(w->server.device, where != 1);
        sim_fabric_cut(w->fabric, where == 2);
        sim_run_until(w->sim, sim_now(w->sim) + 5 * NS_PER_S);
        assert_transport(w, false);
        keep_busy(w, 100); /* a trial fails */
        assert_transport(w, false);
        sim_verbs_set_link(w->client.device, true);
        sim_verbs_set_link(w->server.device, true);
        sim_fabric_cut(w->fabric, false);
        keep_busy(w, 40);
        assert_transport(w, true);
        assert_int_equal(w->server.net->conns_incoming, 1);
        world_close(w);
    }
}

static bool has_trial(void *peer)
{
    return ((struct peer *)peer)->trial != NULL;
}

static bool has_second(void *peer)
{
    return ((struct peer *)peer)->second != NULL;
}

static void a_connection_may_be_lost_during_a_trial(void **state)
{
    (void)state;
    for (int moment = 0; moment < 3; moment++) {
        struct world *w = world_open(true, true);
        struct peer *p = peer_get(w->client.net, net_endpoint_make(NET_OSD, 1));
        net_want(w->client.net, p->endpoint, true);
        sim_fabric_cut(w->fabric, true);
        assert_transport(w, false);
        sim_fabric_cut(w->fabric, false);
        assert_true(sim_run_until_true(w->sim, moment == 0 ? has_trial : has_second, p,
                                       sim_now(w->sim) + 2 * RDMA_AVOID_NS));
        conn_lose((moment == 2 ? p->second : p->channel)->conn, -EPIPE, "test");
        sim_run_until(w->sim, sim_now(w->sim) + 2 * RDMA_AVOID_NS);
        assert_transport(w, true);
        assert_int_equal(w->server.net->conns_incoming, 1);
        world_close(w);
    }
}

static uint32_t statuses_logged;

static void count_status(struct log_sink *sink, const char *line, uint32_t len)
{
    static const char status[] = "transport retry counter exceeded";

    (void)sink;
    statuses_logged += memmem(line, len, status, strlen(status)) != NULL;
}

static uint64_t no_clock(struct log_sink *sink)
{
    (void)sink;
    return 0;
}

static void the_status_of_a_failed_completion_is_logged(void **state)
{
    static struct log_sink sink = {count_status, no_clock};
    struct world *w = world_open(true, true);

    (void)state;
    log_set(&sink, LOG_WARN, "test");
    assert_transport(w, true);
    sim_fabric_cut(w->fabric, true);
    assert_int_equal(call(w, 0), -EPIPE);
    assert_true(statuses_logged > 0);
    world_close(w);
}

/* ---- Two pipes by themselves ---- */

struct end {
    struct rdma_pipe pipe;
    struct rdma_memory memory;
    struct rdma_figures figures;
    struct task task;
    struct loop_op op;
    uint32_t ended;
};

static void end_step(struct task *task)
{
    assert_true(rdma_pipe_step(&container_of(task, struct end, task)->pipe));
}

static void end_on_op(struct loop_op *op)
{
    container_of(op, struct end, op)->ended++;
}

static void end_open(struct end *e, const struct side *s)
{
    rdma_memory_init(&e->memory, s->loop, s->device);
    task_init(&e->task, end_step);
    loop_op_init(&e->op, end_on_op);
    assert_int_equal(rdma_pipe_open(&e->pipe, &e->memory, &e->figures, s->loop, &e->task), 0);
}

static void end_go(struct world *w, struct end *e)
{
    end_step(&e->task);
    sim_run_until(w->sim, sim_now(w->sim) + 10 * NS_PER_MS);
}

static void ends_connect(struct world *w, struct end ends[2])
{
    end_open(&ends[0], &w->server);
    end_open(&ends[1], &w->client);
    for (uint32_t i = 0; i < 2; i++) {
        struct verbs_address address;
        verbs_pair_address(ends[i].pipe.pair, &address);
        assert_int_equal(rdma_pipe_connect(&ends[1 - i].pipe, &address), 0);
    }
}

static void ends_close(struct end ends[2])
{
    for (uint32_t i = 0; i < 2; i++) {
        rdma_pipe_close(&ends[i].pipe);
        task_cancel(&ends[i].task);
        rdma_memory_deinit(&ends[i].memory);
    }
}

/* The simulator's devices have no such limit, and end a fetch soon: so this one is only said to last. */
static void what_is_sent_behind_a_long_fetch_fits_the_queue_of_a_device(void **state)
{
    static struct end ends[2];
    struct end *server = &ends[0], *client = &ends[1];
    struct world *w = world_open(true, true);
    uint8_t byte = 0;
    const struct iovec little = {&byte, 1};

    (void)state;
    ends_connect(w, ends);
    client->pipe.is_fetching = true;
    for (uint32_t i = 0; i < VERBS_SENDS_MAX && client->ended == i; i++) {
        rdma_pipe_send(&client->pipe, &client->op, &little, 1);
        end_go(w, client);
        rdma_pipe_receive(&server->pipe, &server->op, &byte, 1);
        end_go(w, server);
    }
    assert_int_equal(client->ended, RDMA_SLOTS);
    client->pipe.is_fetching = false;
    end_go(w, client);
    assert_int_equal(server->ended, RDMA_SLOTS + 1);
    ends_close(ends);
    world_close(w);
}

/* The client has one place left there to say what it has fetched, and needs it twice. */
static void a_server_that_reads_nothing_can_still_send(void **state)
{
    static struct end ends[2];
    static uint8_t half[BLOCK / 2];
    struct end *server = &ends[0], *client = &ends[1];
    struct world *w = world_open(true, true);
    const struct iovec little = {half, 1};
    const struct iovec two[] = {{w->block, sizeof(half)}, {w->block + sizeof(half), sizeof(half)}};

    (void)state;
    ends_connect(w, ends);
    memset(w->block, 0, BLOCK);
    rdma_memory_add(&server->memory, w->block, BLOCK);
    for (uint32_t i = 0; i < RDMA_SLOTS - 1; i++) {
        rdma_pipe_send(&client->pipe, &client->op, &little, 1);
        end_go(w, client);
    }
    rdma_pipe_send(&server->pipe, &server->op, two, 2);
    end_go(w, server);
    for (int64_t got = 0; got < BLOCK; got += client->op.result) {
        rdma_pipe_receive(&client->pipe, &client->op, half, sizeof(half));
        end_go(w, client);
    }
    assert_int_equal(server->ended, 1);
    ends_close(ends);
    world_close(w);
}

/* ---- Memory, and bytes ---- */

static void step_nothing(struct task *task)
{
    (void)task;
}

static void a_peer_cannot_read_the_message_slots(void **state)
{
    static struct end ends[2];
    const struct rdma_pipe *server = &ends[0].pipe, *client = &ends[1].pipe;
    struct world *w = world_open(true, true);

    (void)state;
    ends_connect(w, ends);
    task_init(&ends[0].task, step_nothing);
    task_init(&ends[1].task, step_nothing);
    assert_int_equal(verbs_read(client->pair, 0, (struct iovec){client->buffers, 16},
                                client->key.local, (uintptr_t)server->buffers, server->key.remote),
                     0);
    sim_run_until(w->sim, sim_now(w->sim) + 10 * NS_PER_MS);
    assert_string_equal(client->pair->failure, "remote access error");
    ends_close(ends);
    world_close(w);
}

static void a_failed_registration_is_tried_again(void **state)
{
    struct world *w = world_open(true, true);

    (void)state;
    sim_verbs_limit(w->client.device, 400 << 10);
    assert_transport(w, true);
    sim_verbs_limit(w->client.device, UINT64_MAX);
    assert_transport(w, true);
    assert_int_equal(w->client.net->hub->rdma.figures.offered, 0);
    sim_run_until(w->sim, sim_now(w->sim) + RDMA_REGISTER_PAUSE_NS + NS_PER_S);
    assert_transport(w, true);
    assert_int_equal(w->client.net->hub->rdma.figures.offered, BLOCK);
    world_close(w);
}

static void memory_is_registered_when_it_is_used(void **state)
{
    struct world *w = world_open(true, true);
    struct rdma_memory *m = &w->client.net->hub->rdma.memory;
    const size_t size = (size_t)3 * RDMA_CHUNK;
    uint8_t *pool = mem_alloc_aligned(size, 4096);
    struct verbs_key key;

    (void)state;
    net_add_memory(w->client.net, pool, size - 100);
    const struct rdma_pool *p = &m->pools[m->count - 1];
    assert_int_equal(rdma_memory_find(m, pool + 10, 1000, &key), 1000);
    assert_non_null(p->keys[0].memory);
    assert_null(p->keys[1].memory);
    assert_int_equal(rdma_memory_find(m, pool + RDMA_CHUNK - 10, 1000, &key), 10);
    assert_int_equal(rdma_memory_find(m, pool + size - 200, 1000, &key), 100);
    assert_int_equal(rdma_memory_find(m, pool + size - 100, 1000, &key), 0);
    assert_int_equal(rdma_memory_find(m, &key, 1, &key), 0);
    world_close(w);
    free(pool);
}

static void damaged_messages_are_refused(void **state)
{
    const struct rdma_message good = {.bytes = 5, .taken = 7, .piece_len = 9, .piece = 1ull << 40};
    const struct rdma_offer offer = {.is_yes = true, .address = {.number = 77, .mtu = 1024}};
    uint8_t bytes[RDMA_MESSAGE_HEADER + 5] = {0}, wire[RDMA_OFFER_SIZE];
    struct rdma_message m;
    struct rdma_offer o;

    (void)state;
    rdma_message_encode(&good, bytes);
    assert_int_equal(rdma_message_decode(bytes, sizeof(bytes), &m), 0);
    assert_int_equal(m.bytes, 5);
    assert_int_equal(m.taken, 7);
    assert_int_equal(m.piece_len, 9);
    assert_int_equal(m.piece, good.piece);
    assert_int_equal(rdma_message_decode(bytes, sizeof(bytes) - 1, &m), -EBADMSG);
    assert_int_equal(rdma_message_decode(bytes, 3, &m), -EBADMSG);
    rdma_offer_encode(&offer, wire);
    assert_int_equal(rdma_offer_decode(wire, &o), 0);
    assert_int_equal(o.address.number, 77);
    for (uint32_t bit = 0; bit < 8 * sizeof(wire); bit++) {
        wire[bit / 8] ^= (uint8_t)(1u << bit % 8);
        assert_int_equal(rdma_offer_decode(wire, &o), -EBADMSG);
        wire[bit / 8] ^= (uint8_t)(1u << bit % 8);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(it_is_used_if_both_sides_can),
        cmocka_unit_test(it_is_used_only_if_both_sides_have_tls_off),
        cmocka_unit_test(a_block_is_written_and_read_without_a_copy),
        cmocka_unit_test(a_process_that_may_lock_no_memory_uses_tcp),
        cmocka_unit_test(what_may_not_be_locked_is_copied),
        cmocka_unit_test(a_device_that_fails_is_replaced_by_tcp),
        cmocka_unit_test(a_path_that_does_not_work_is_left_for_a_minute),
        cmocka_unit_test(a_slow_connect_is_awaited),
        cmocka_unit_test(a_connect_that_hangs_on_either_side_is_given_up_for_tcp),
        cmocka_unit_test(a_path_over_which_nothing_is_fetched_is_left_too),
        cmocka_unit_test(a_path_that_loses_answers_of_a_page_is_left_too),
        cmocka_unit_test(a_path_that_drops_large_packets_fails_no_call),
        cmocka_unit_test(a_busy_connection_returns_to_rdma_after_an_outage),
        cmocka_unit_test(a_connection_may_be_lost_during_a_trial),
        cmocka_unit_test(the_status_of_a_failed_completion_is_logged),
        cmocka_unit_test(a_peer_cannot_read_the_message_slots),
        cmocka_unit_test(a_failed_registration_is_tried_again),
        cmocka_unit_test(a_server_that_reads_nothing_can_still_send),
        cmocka_unit_test(what_is_sent_behind_a_long_fetch_fits_the_queue_of_a_device),
        cmocka_unit_test(memory_is_registered_when_it_is_used),
        cmocka_unit_test(damaged_messages_are_refused),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
