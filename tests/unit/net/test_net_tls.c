/* Who is encrypted, and who gets in: a server and a client in the simulator. How calls end over TLS is
 * tested by test_net_rpc.c. */

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>
#include <gnutls/gnutls.h>

#include "base/check.h"
#include "io/sim/sim.h"
#include "net/authority.h"
#include "net/internal.h"
#include "net/shake_trip.h"
#include "net/keys.h"
#include "net/token.h"
#include "net/grant.h"
#include "net/hosts.h"

struct side {
    struct sim_host *host;
    struct loop *loop;
    struct net *net;
    struct net_identity identity;
    net_endpoint self;
    struct net_removed removed;
};

struct world {
    struct sim *sim;
    struct side server, client;
    struct net_acceptor *acceptor;
    struct loop *helper; /* does the server's handshakes */
    struct loop_addr addr;
    struct rpc_call call;
    bool is_done;
    uint32_t from_host; /* of the last request */
    int lost;           /* why the client has lost the server, the last time */
};

static int on_resolve(void *arg, net_endpoint peer, struct loop_addr *out)
{
    const struct world *w = arg;

    (void)peer;
    *out = w->addr;
    return 0;
}

static void on_request(void *arg, struct rpc_request *req)
{
    ((struct world *)arg)->from_host = req->from_host;
    rpc_reply_status(req, 0);
}

static struct net *on_route(void *arg, net_endpoint target)
{
    struct world *w = arg;

    (void)target;
    return w->server.net;
}

static void on_lost(void *arg, net_endpoint peer, uint32_t incarnation, int why)
{
    (void)peer;
    (void)incarnation;
    ((struct world *)arg)->lost = why;
}

static void side_open(struct world *w, struct side *s, uint32_t number)
{
    struct net_config config = {.identity = s->identity,
                                .self = s->self,
                                .resolve = on_resolve,
                                .handle = on_request,
                                .peer_lost = on_lost,
                                .arg = w};

    s->host = sim_host_create(w->sim, number);
    s->loop = sim_loop_create(s->host);
    config.loop = s->loop;
    assert_int_equal(net_create(&config, &s->net), 0);
}

/* `secret`: of the client; the server's is 1. */
static struct world *world_open(bool server_knows_tls, bool client_knows_tls, uint8_t secret)
{
    static struct world world;
    struct world *w = &world;
    struct sim_config config = {.seed = secret};

    *w = (struct world){.sim = sim_create(&config)};
    memset(w->server.identity.secret, 1, 32);
    memset(w->client.identity.secret, secret, 32);
    struct side *sides[] = {&w->server, &w->client};
    for (int i = 0; i < 2; i++) {
        struct net_identity *id = &sides[i]->identity;
        id->node = (uint32_t)i + 1;
        id->removed = &sides[i]->removed;
        sides[i]->self = net_endpoint_make(NET_OSD, (uint64_t)i + 1);
        if (i == 0 ? server_knows_tls : client_knows_tls)
            assert_int_equal(net_tls_create(id->cluster, id->secret, true, &id->tls), 0);
        side_open(w, sides[i], (uint32_t)i + 1);
    }
    struct net_acceptor_config acceptor = {
        .loop = w->server.loop, .identity = w->server.identity, .route = on_route, .arg = w};
    sim_host_addr(w->server.host, 7400, &acceptor.listen);
    assert_int_equal(net_acceptor_create(&acceptor, &w->addr, &w->acceptor), 0);
    w->helper = sim_loop_create(w->server.host);
    net_acceptor_add_helper(w->acceptor, w->helper);
    return w;
}

static void world_close(struct world *w)
{
    loop_halt(w->client.loop);
    loop_halt(w->server.loop);
    loop_halt(w->helper);
    net_acceptor_destroy(w->acceptor);
    net_destroy(w->client.net);
    net_destroy(w->server.net);
    loop_destroy(w->client.loop);
    loop_destroy(w->server.loop);
    loop_destroy(w->helper);
    net_tls_destroy(w->client.identity.tls);
    net_tls_destroy(w->server.identity.tls);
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

static int call_to(struct world *w, net_endpoint to)
{
    uint64_t end = loop_now(w->client.loop) + 10 * NS_PER_S;

    w->is_done = false;
    w->call = (struct rpc_call){.to = to, .kind = 1, .deadline_ns = end, .done = on_done};
    rpc_call_start(w->client.net, &w->call);
    assert_true(sim_run_until_true(w->sim, is_done, w, sim_now(w->sim) + 11 * NS_PER_S));
    return w->call.status;
}

static int call(struct world *w)
{
    return call_to(w, net_endpoint_make(NET_OSD, 1));
}

/* Of the only connection there is. */
static bool is_encrypted(const struct net *n)
{
    assert_false(list_empty(&n->hub->conns));
    assert_ptr_equal(n->hub->conns.next->next, &n->hub->conns);
    return container_of(n->hub->conns.next, struct conn, link)->stage.tls != NULL;
}

static void it_begins_when_all_members_know_it(void **state)
{
    struct world *w = world_open(true, true, 1);

    (void)state;
    assert_int_equal(call(w), 0);
    assert_false(is_encrypted(w->client.net));
    net_tls_demand(w->client.identity.tls);
    sim_run_until(w->sim, sim_now(w->sim) + NS_PER_S);
    assert_int_equal(call(w), 0);
    assert_true(is_encrypted(w->client.net));
    assert_true(is_encrypted(w->server.net));
    world_close(w);
}

static void who_has_not_heard_of_it_is_told(void **state)
{
    struct world *w = world_open(true, true, 1);

    (void)state;
    net_tls_demand(w->server.identity.tls);
    assert_int_equal(call(w), -EPIPE);
    assert_int_equal(call(w), 0);
    assert_true(is_encrypted(w->client.net));
    world_close(w);
}

static void members_that_do_not_know_it_are_served_until_then(void **state)
{
    struct world *w = world_open(true, false, 1);

    (void)state;
    assert_int_equal(call(w), 0);
    assert_false(is_encrypted(w->client.net));
    world_close(w);

    w = world_open(true, false, 1);
    net_tls_demand(w->server.identity.tls);
    assert_int_equal(call(w), -EPIPE);
    world_close(w);

    w = world_open(false, true, 1);
    assert_int_equal(call(w), 0);
    net_tls_demand(w->client.identity.tls);
    sim_run_until(w->sim, sim_now(w->sim) + NS_PER_S);
    assert_int_equal(call(w), -EPIPE); /* never again without it */
    world_close(w);
}

static void who_has_turned_it_off_refuses_nodes_that_encrypt(void **state)
{
    struct world *w = world_open(true, true, 1);

    (void)state;
    net_tls_turn_off(w->server.identity.tls);
    net_tls_demand(w->server.identity.tls);
    assert_int_equal(call(w), 0);
    assert_false(is_encrypted(w->client.net));
    net_tls_demand(w->client.identity.tls);
    sim_run_until(w->sim, sim_now(w->sim) + NS_PER_S);
    assert_int_equal(call(w), -EPIPE);
    world_close(w);

    w = world_open(true, true, 1);
    net_tls_turn_off(w->client.identity.tls);
    net_tls_demand(w->server.identity.tls);
    assert_int_equal(call(w), -EPIPE);
    assert_int_equal(call(w), -EPIPE); /* and a refusal does not turn it on */
    world_close(w);
}

static void another_secret_gets_nobody_in(void **state)
{
    struct world *w = world_open(true, true, 2);

    (void)state;
    net_tls_demand(w->client.identity.tls);
    assert_int_equal(call(w), -EACCES);
    assert_true(list_empty(&w->server.net->hub->conns));
    world_close(w);
}

/* The client has nothing but a token, which is good for `seconds` more. */
static void show_token(struct world *w, int seconds)
{
    struct side *s = &w->client;
    uint64_t now_s = loop_wall_ms(w->server.loop) / 1000;
    uint64_t token = net_token_make((uint32_t)(now_s + (uint64_t)seconds), (const uint8_t[3]){7});

    loop_halt(s->loop);
    net_destroy(s->net);
    loop_destroy(s->loop);
    net_tls_destroy(s->identity.tls);
    net_token_secret(token, w->server.identity.secret, s->identity.secret);
    assert_int_equal(net_tls_create_joiner(token, s->identity.secret, &s->identity.tls), 0);
    s->self = net_endpoint_make(NET_JOINER, token);
    side_open(w, s, 3);
}

static void a_token_opens_nothing_but_the_way_to_join(void **state)
{
    struct world *w = world_open(true, true, 1);

    (void)state;
    show_token(w, 60);
    assert_int_equal(call_to(w, net_endpoint_make(NET_OSD, 1)), -EPIPE);
    assert_int_equal(call_to(w, net_endpoint_make(NET_VOLUMES, 1)), -EPIPE);
    assert_true(list_empty(&w->server.net->hub->conns));
    assert_int_equal(call_to(w, net_endpoint_make(NET_CONTROL, 1)), 0);
    world_close(w);
}

static void a_token_whose_time_is_over_opens_nothing(void **state)
{
    struct world *w = world_open(true, true, 1);

    (void)state;
    show_token(w, -2);
    assert_int_equal(call_to(w, net_endpoint_make(NET_CONTROL, 1)), -EACCES);
    assert_true(list_empty(&w->server.net->hub->conns));
    world_close(w);
}

static void set_keys(struct side *s, const struct keys *k)
{
    assert_int_equal(net_tls_set_keys(s->identity.tls, s->identity.cluster, k), 0);
}

static void lose_connection(struct world *w)
{
    conn_lose(container_of(w->client.net->hub->conns.next, struct conn, link), -EPIPE, "test");
    sim_run_until(w->sim, sim_now(w->sim) + NS_PER_S);
}

/* Each step, with one side a step behind the other; each time with a new connection. */
static void certificates_are_replaced_while_calls_go_on(void **state)
{
    static const struct {
        enum keys_step server, client;
    } steps[] = {{KEYS_SPREAD, KEYS_WANTED}, {KEYS_SPREAD, KEYS_SPREAD}, {KEYS_USE, KEYS_SPREAD},
                 {KEYS_SPREAD, KEYS_USE},    {KEYS_USE, KEYS_USE},       {KEYS_ONLY, KEYS_USE},
                 {KEYS_USE, KEYS_ONLY},      {KEYS_ONLY, KEYS_ONLY}};
    struct world *w = world_open(true, true, 1);
    struct keys old, keys[KEYS_STEPS];
    uint8_t next[32] = {9};
    char print[KEYS_PRINT];

    (void)state;
    net_tls_demand(w->client.identity.tls);
    keys_print(next, print);
    keys_init(&old, w->server.identity.secret);
    for (int step = KEYS_WANTED; step < KEYS_STEPS; step++) {
        keys[step] = old;
        if (step > KEYS_WANTED)
            assert_true(keys_take(&keys[step], next));
        keys_follow(&keys[step], (enum keys_step)step, print);
        assert_int_equal(keys_done(&keys[step], print), step);
    }
    for (size_t i = 0; i < COUNT_OF(steps); i++) {
        set_keys(&w->server, &keys[steps[i].server]);
        set_keys(&w->client, &keys[steps[i].client]);
        assert_int_equal(call(w), 0);
        lose_connection(w);
        assert_int_equal(call(w), 0);
        assert_true(is_encrypted(w->client.net));
    }
    /* Who has the old secret only is shut out, also if he is connected. */
    set_keys(&w->client, &old);
    set_keys(&w->server, &old);
    lose_connection(w);
    assert_int_equal(call(w), 0);
    set_keys(&w->server, &keys[KEYS_ONLY]);
    sim_run_until(w->sim, sim_now(w->sim) + 2 * NS_PER_S);
    assert_true(list_empty(&w->server.net->hub->conns));
    assert_int_equal(call(w), -EACCES);
    world_close(w);
}

/* Its certificate and its secrets are as good as ever. */
static void a_node_that_was_removed_is_shut_out(void **state)
{
    struct world *w = world_open(true, true, 1);

    (void)state;
    net_tls_demand(w->client.identity.tls);
    assert_int_equal(call(w), 0);
    net_shut_out(w->server.net, 3);
    sim_run_until(w->sim, sim_now(w->sim) + 2 * NS_PER_S);
    assert_false(list_empty(&w->server.net->hub->conns)); /* it was another one */
    net_shut_out(w->server.net, w->client.identity.node);
    sim_run_until(w->sim, sim_now(w->sim) + 2 * NS_PER_S);
    assert_true(list_empty(&w->server.net->hub->conns));
    assert_int_equal(call(w), -EPIPE);
    assert_int_equal(w->lost, -ENOENT); /* it is told why */
    assert_true(list_empty(&w->server.net->hub->conns));
    world_close(w);

    w = world_open(true, true, 1); /* nobody asks it for anything either */
    net_shut_out(w->client.net, w->server.identity.node);
    assert_int_equal(call(w), -EPIPE);
    assert_int_equal(w->lost, -EPIPE);
    world_close(w);
}

enum { OSDS = 12 };

static void on_one_of_many(struct rpc_call *c)
{
    (void)c;
}

static void call_all(struct world *w, struct rpc_call calls[OSDS])
{
    net_tls_demand(w->client.identity.tls);
    for (uint32_t i = 0; i < OSDS; i++) {
        calls[i] = (struct rpc_call){.to = net_endpoint_make(NET_OSD, 10 + i),
                                     .kind = 1,
                                     .deadline_ns = loop_now(w->client.loop) + 60 * NS_PER_S,
                                     .done = on_one_of_many};
        rpc_call_start(w->client.net, &calls[i]);
    }
}

static void each_osd_of_a_node_gets_its_turn(void **state)
{
    struct world *w = world_open(true, true, 1);
    struct rpc_call calls[OSDS];

    (void)state;
    call_all(w, calls);
    sim_run_until(w->sim, sim_now(w->sim) + NS_PER_S);
    for (uint32_t i = 0; i < OSDS; i++)
        assert_true(calls[i].answered);
    world_close(w);
}

static void on_accepted(struct loop_op *op)
{
    if (op->result == 0)
        op->result = 1;
}

static void a_node_that_does_not_answer_gets_one_handshake(void **state)
{
    struct world *w = world_open(true, true, 1);
    struct rpc_call calls[OSDS];
    struct loop_listener *silent;
    struct loop_op accepted;
    struct loop_addr addr;

    (void)state;
    sim_host_addr(w->server.host, 7401, &addr);
    assert_int_equal(loop_listen(w->server.loop, &addr, &silent, &w->addr), 0);
    call_all(w, calls);
    for (int64_t is_there = 1; is_there >= 0; is_there--) {
        loop_op_init(&accepted, on_accepted);
        accepted.result = 0;
        loop_accept(w->server.loop, &accepted, silent);
        sim_run_until(w->sim, sim_now(w->sim) + NS_PER_S / 4);
        assert_int_equal(accepted.result, is_there);
    }
    sim_run_until(w->sim, sim_now(w->sim) + NET_SHAKE_NS);
    for (uint32_t i = 0; i < OSDS; i++)
        assert_int_equal(calls[i].status, -EPIPE);
    assert_int_equal(w->lost, -ETIMEDOUT);
    assert_int_equal(peer_get(w->client.net, calls[OSDS - 1].to)->shakes_late, 1);
    world_close(w);
}

/* All nodes make the same authority, and other secrets make others. */
static void an_authority_is_made_from_the_secret(void **state)
{
    const uint8_t cluster[16] = {7}, secret[32] = {8}, other_secret[32] = {9};
    struct authority a, b, c, leaf;
    unsigned verdict;

    (void)state;
    assert_int_equal(authority_make(cluster, secret, &a), 0);
    assert_int_equal(authority_make(cluster, secret, &b), 0);
    assert_int_equal(authority_make(cluster, other_secret, &c), 0);
    assert_int_equal(authority_write(&a, &(struct authority_leaf){.name = "node"}, &leaf), 0);
    unsigned flags = GNUTLS_VERIFY_DISABLE_TRUSTED_TIME_CHECKS;
    assert_int_equal(gnutls_x509_crt_verify(leaf.certificate, &b.certificate, 1, flags, &verdict),
                     0);
    assert_int_equal(verdict, 0);
    assert_int_equal(gnutls_x509_crt_verify(leaf.certificate, &c.certificate, 1, flags, &verdict),
                     0);
    assert_int_not_equal(verdict, 0);
    authority_free(&leaf);
    authority_free(&c);
    authority_free(&b);
    authority_free(&a);
}

static bool changes_keys;

/* GnuTLS changes the key by itself after 2^24 records. */
ssize_t gnutls_record_send(gnutls_session_t session, const void *data, size_t data_size)
{
    if (changes_keys)
        assert_int_equal(gnutls_session_key_update(session, 0), 0);
    return gnutls_record_send2(session, data, data_size, 0, 0);
}

/* With 0, the side leaves its records to GnuTLS, as release 0.5 does. With 1, it changes its key for each. */
static void check_new_keys(uint64_t client_bytes_max, uint64_t server_bytes_max)
{
    struct world *w = world_open(true, true, 1);

    net_tls_limit_records(w->client.identity.tls, client_bytes_max);
    net_tls_limit_records(w->server.identity.tls, server_bytes_max);
    net_tls_demand(w->client.identity.tls);
    assert_int_equal(call(w), 0);
    const uint64_t begin = sim_now(w->sim);
    changes_keys = true;
    const int status = call(w);
    changes_keys = false;
    assert_int_equal(status, 0);
    assert_in_range(sim_now(w->sim) - begin, 0, 50 * NS_PER_MS);
    world_close(w);
}

static void a_record_behind_a_new_key_is_read_at_once(void **state)
{
    (void)state;
    check_new_keys(0, 0);
    check_new_keys(0, 1);
    check_new_keys(1, 0);
    check_new_keys(1, 1);
}

static void on_stranger_sent(struct loop_op *op)
{
    assert_int_equal(op->result, 1);
}

static void on_stranger_connected(struct loop_op *op)
{
    static uint8_t first = STAGE_TLS_FIRST;
    static const struct iovec iov = {&first, 1};
    struct loop_conn *conn = op->conn;

    assert_int_equal(op->result, 0);
    op->done = on_stranger_sent;
    loop_send(op->loop, op, conn, &iov, 1);
}

/* The strangers take every slot, on the helper and at home, and say no more than that they speak TLS. */
static void handshakes_that_stall_give_their_slots_back(void **state)
{
    static struct loop_op strangers[2][64];
    struct world *w = world_open(true, true, 1);

    (void)state;
    net_tls_demand(w->client.identity.tls);
    for (size_t round = 0; round < COUNT_OF(strangers); round++) {
        for (size_t i = 0; i < COUNT_OF(strangers[0]); i++) {
            loop_op_init(&strangers[round][i], on_stranger_connected);
            loop_connect(w->client.loop, &strangers[round][i], &w->addr);
        }
        sim_run_until(w->sim, sim_now(w->sim) + NET_SHAKE_SERVER_NS + NS_PER_S);
    }
    assert_int_equal(call(w), 0);
    assert_true(is_encrypted(w->server.net));
    world_close(w);
}

/* ---- Host keys ---- */

enum {
    SERVER_KEY = 1,
    NODE_KEY = 2,
    CLIENT_KEY = 4,
    ALL_KEYS = 7,
    CLIENT_HOST = HOST_CLIENT_BASE + 1
};

static const uint8_t seeds[3][HOST_SEED] = {{1}, {2}, {3}};

static void list_keys(struct side *s, unsigned keys)
{
    static const uint32_t hosts[] = {1, 2, CLIENT_HOST};
    struct host_list list = {.is_enforced = true, .client_last = CLIENT_HOST};
    uint8_t key[HOST_FINGERPRINT];

    for (unsigned i = 0; i < COUNT_OF(hosts); i++) {
        host_key_fingerprint(seeds[i], key);
        if ((keys >> i & 1) != 0)
            host_list_add(&list, hosts[i], key);
    }
    net_hosts_set(net_tls_hosts(s->identity.tls), &list);
    host_list_free(&list);
}

static struct world *world_with_keys(void)
{
    struct world *w = world_open(true, true, 1);

    assert_int_equal(net_tls_set_host_key(w->server.identity.tls, seeds[0]), 0);
    assert_int_equal(net_tls_set_host_key(w->client.identity.tls, seeds[1]), 0);
    list_keys(&w->server, ALL_KEYS);
    list_keys(&w->client, ALL_KEYS);
    return w;
}

static void claim(struct world *w, uint32_t node, enum net_kind kind, uint64_t id)
{
    w->client.net->config.identity.node = node;
    w->client.net->config.self = net_endpoint_make(kind, id);
}

static struct world *world_without_secret(const uint8_t *seed, const struct grant *grant)
{
    struct world *w = world_with_keys();
    struct net_identity *id = &w->client.identity;

    net_tls_destroy(id->tls);
    memset(id->secret, 0, sizeof(id->secret));
    assert_int_equal(net_tls_create_host(seed, grant, &id->tls), 0);
    w->client.net->config.identity = *id;
    list_keys(&w->client, SERVER_KEY);
    return w;
}

static void a_revoked_key_loses_its_connection_whether_encrypted_or_not(void **state)
{
    (void)state;
    for (int encrypts = 0; encrypts <= 1; encrypts++) {
        struct world *w = world_with_keys();
        if (encrypts)
            net_tls_demand(w->server.identity.tls);
        assert_int_equal(call(w), 0);
        assert_int_equal(w->from_host, 2);
        list_keys(&w->server, SERVER_KEY);
        sim_run_until(w->sim, sim_now(w->sim) + 600 * NS_PER_MS);
        assert_true(list_empty(&w->server.net->hub->conns));
        assert_int_equal(call(w), -EPIPE);
        list_keys(&w->server, ALL_KEYS);
        assert_int_equal(call(w), 0);
        world_close(w);
    }
}

static void a_node_cannot_claim_to_be_another(void **state)
{
    struct world *w = world_with_keys();

    (void)state;
    claim(w, 3, NET_CONTROL, 3);
    assert_int_equal(call(w), -EPIPE);
    claim(w, 2, NET_CONTROL, 3);
    assert_int_equal(call(w), -EPIPE);
    claim(w, 0, NET_CLIENT, 3);
    assert_int_equal(call(w), -EPIPE);
    claim(w, 2, NET_CONTROL, 2);
    assert_int_equal(call(w), 0);
    world_close(w);
}

static void an_unlisted_server_is_not_believed(void **state)
{
    struct world *w = world_with_keys();

    (void)state;
    list_keys(&w->client, NODE_KEY);
    assert_int_equal(call(w), -EPIPE);
    net_shut_out(w->server.net, 2);
    assert_int_equal(call(w), -EPIPE);
    assert_int_equal(w->lost, -EPIPE);
    list_keys(&w->client, ALL_KEYS);
    assert_int_equal(call(w), -EPIPE);
    assert_int_equal(w->lost, -ENOENT);
    world_close(w);
}

static void a_client_host_is_only_a_client(void **state)
{
    struct world *w = world_without_secret(seeds[2], NULL);

    (void)state;
    for (enum net_kind kind = NET_CONTROL; kind <= NET_VOLUMES; kind++) {
        claim(w, kind == NET_CLIENT ? 2 : CLIENT_HOST, kind, GRANT_JOINER);
        assert_int_equal(call_to(w, net_endpoint_make(NET_CONTROL, 1)), -EPIPE);
    }
    claim(w, CLIENT_HOST, NET_CLIENT, 9);
    assert_int_equal(call_to(w, net_endpoint_make(NET_VOLUMES, 1)), -EPIPE);
    assert_int_equal(call(w), 0);
    assert_int_equal(w->from_host, CLIENT_HOST);
    list_keys(&w->server, SERVER_KEY);
    sim_run_until(w->sim, sim_now(w->sim) + NS_PER_S);
    assert_int_equal(call(w), -EPIPE);
    assert_int_equal(w->lost, -ENOENT);
    world_close(w);
}

static void a_node_key_without_the_ca_opens_nothing_even_before_enforcement(void **state)
{
    struct world *w = world_without_secret(seeds[1], NULL);

    (void)state;
    assert_int_equal(call(w), -EPIPE);
    net_hosts_set(net_tls_hosts(w->server.identity.tls), &(struct host_list){0});
    assert_int_equal(call(w), -EPIPE);
    assert_true(list_empty(&w->server.net->hub->conns));
    world_close(w);
}

static int join_with(const uint8_t *issuer, uint8_t ca, uint64_t token, enum net_kind target)
{
    struct grant grant;
    uint8_t secret[32];

    memset(secret, ca, sizeof(secret));
    grant_make(&(struct grant_terms){.token = token}, issuer, secret, &grant);
    struct world *w = world_without_secret((const uint8_t[HOST_SEED]){8}, &grant);
    claim(w, 0, NET_JOINER, GRANT_JOINER);
    const int status = call_to(w, net_endpoint_make(target, 1));
    world_close(w);
    return status;
}

static void a_grant_needs_a_listed_node_the_ca_and_time(void **state)
{
    (void)state;
    assert_int_equal(join_with(seeds[1], 1, 0, NET_CONTROL), 0);
    assert_int_equal(join_with(seeds[1], 1, 0, NET_OSD), -EPIPE);
    assert_int_equal(join_with(seeds[2], 1, 0, NET_CONTROL), -EACCES);
    assert_int_equal(join_with(seeds[1], 2, 0, NET_CONTROL), -EACCES);
    assert_int_equal(join_with(seeds[1], 1, 5, NET_CONTROL), -EACCES);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(it_begins_when_all_members_know_it),
        cmocka_unit_test(who_has_not_heard_of_it_is_told),
        cmocka_unit_test(members_that_do_not_know_it_are_served_until_then),
        cmocka_unit_test(who_has_turned_it_off_refuses_nodes_that_encrypt),
        cmocka_unit_test(another_secret_gets_nobody_in),
        cmocka_unit_test(a_token_opens_nothing_but_the_way_to_join),
        cmocka_unit_test(a_token_whose_time_is_over_opens_nothing),
        cmocka_unit_test(certificates_are_replaced_while_calls_go_on),
        cmocka_unit_test(a_node_that_was_removed_is_shut_out),
        cmocka_unit_test(each_osd_of_a_node_gets_its_turn),
        cmocka_unit_test(a_node_that_does_not_answer_gets_one_handshake),
        cmocka_unit_test(an_authority_is_made_from_the_secret),
        cmocka_unit_test(a_record_behind_a_new_key_is_read_at_once),
        cmocka_unit_test(handshakes_that_stall_give_their_slots_back),
        cmocka_unit_test(a_revoked_key_loses_its_connection_whether_encrypted_or_not),
        cmocka_unit_test(a_node_cannot_claim_to_be_another),
        cmocka_unit_test(an_unlisted_server_is_not_believed),
        cmocka_unit_test(a_client_host_is_only_a_client),
        cmocka_unit_test(a_node_key_without_the_ca_opens_nothing_even_before_enforcement),
        cmocka_unit_test(a_grant_needs_a_listed_node_the_ca_and_time),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
