/* A gateway identifies its clients, over simulated hosts and real nets: its own, a member and a stranger. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <errno.h>

#include "gw/visitor.h"
#include "io/sim/sim.h"
#include "meta/level.h"
#include "meta/map/map_writer.h"
#include "net/ident_service.h"

enum { MEMBER = 1, GATEWAY, STRANGER, HOSTS_END, USER = 1000, IMAGE = 7 };

static struct {
    struct sim *sim;
    struct sim_host *hosts[HOSTS_END];
    struct loop *loops[HOSTS_END];
    struct net *member_net, *gateway_net;
    struct net_acceptor *acceptor;
    struct ident_service service;
    bool is_of_level_5, closes_after_reply; /* the member */
    struct loop_listener *listener;
    struct loop_addr port;
    struct loop_op connect, accept;
    struct visitor_config config;
    struct visitor visitor;
    uint32_t changes;
    struct map map;
    struct map_node node;
    struct map_osd osd;
} w;

const struct map *client_map(struct client *c)
{
    (void)c;
    return &w.map;
}

static int on_resolve(void *arg, net_endpoint peer, struct loop_addr *out)
{
    (void)arg, (void)peer;
    *out = w.node.addr;
    return 0;
}

static struct net *on_route(void *arg, net_endpoint target)
{
    (void)arg, (void)target;
    return w.member_net;
}

static void on_request(void *arg, struct rpc_request *req)
{
    (void)arg;
    if (w.is_of_level_5 || !ident_service_handle(&w.service, req))
        rpc_reply_status(req, -ENOSYS);
    if (w.closes_after_reply) {
        loop_conn_close(w.connect.conn);
        sim_host_pause(w.hosts[GATEWAY], 10 * NS_PER_MS);
    }
}

static void on_op(struct loop_op *op)
{
    assert_int_equal(op->result, 0);
}

static void on_changed(struct visitor *v)
{
    (void)v;
    w.changes++;
}

static void run_ms(uint64_t ms)
{
    sim_run_until(w.sim, sim_now(w.sim) + ms * NS_PER_MS);
}

static struct net_identity identity_of(uint32_t node)
{
    return (struct net_identity){.cluster = {1}, .secret = {2}, .node = node};
}

static struct net *open_net(uint32_t node, enum net_kind kind)
{
    const struct net_config config = {.loop = w.loops[node],
                                      .identity = identity_of(node),
                                      .self = net_endpoint_make(kind, node),
                                      .data_buffers = 8,
                                      .handle = on_request,
                                      .resolve = on_resolve};
    struct net *n;

    assert_int_equal(net_create(&config, &n), 0);
    return n;
}

/* A slow member accepts connections, but does not answer them. */
static void start_member(bool is_slow)
{
    const struct net_acceptor_config config = {.loop = w.loops[MEMBER],
                                               .identity = identity_of(MEMBER),
                                               .listen = w.node.addr,
                                               .is_closed = is_slow,
                                               .route = on_route};
    struct loop_addr bound;

    assert_int_equal(net_acceptor_create(&config, &bound, &w.acceptor), 0);
}

static int setup(void **state)
{
    (void)state;
    memset(&w, 0, sizeof(w));
    w.sim = sim_create(&(struct sim_config){.seed = 1, .net_ns_min = 1000, .net_ns_max = 20000});
    for (uint32_t n = MEMBER; n < HOSTS_END; n++) {
        w.hosts[n] = sim_host_create(w.sim, n);
        w.loops[n] = sim_loop_create(w.hosts[n]);
    }
    w.node.id = MEMBER;
    sim_host_addr(w.hosts[MEMBER], 7400, &w.node.addr);
    w.osd = (struct map_osd){.id = 1, .node = MEMBER, .up = true};
    w.map = (struct map){.level = META_LEVEL_GRANTS, .nodes = &w.node, .osds = &w.osd};
    w.map.nodes_count = w.map.osds_count = 1;
    w.member_net = open_net(MEMBER, NET_CONTROL);
    w.gateway_net = open_net(GATEWAY, NET_CLIENT);
    ident_service_init(&w.service, w.loops[MEMBER]);
    sim_host_addr(w.hosts[GATEWAY], 10809, &w.port);
    return loop_listen(w.loops[GATEWAY], &w.port, &w.listener, &w.port);
}

static int teardown(void **state)
{
    (void)state;
    visitor_stop(&w.visitor);
    run_ms(100);
    assert_true(visitor_is_idle(&w.visitor));
    for (uint32_t n = MEMBER; n < HOSTS_END; n++)
        loop_halt(w.loops[n]);
    ident_service_deinit(&w.service);
    if (w.acceptor != NULL)
        net_acceptor_destroy(w.acceptor);
    net_destroy(w.member_net);
    net_destroy(w.gateway_net);
    for (uint32_t n = MEMBER; n < HOSTS_END; n++)
        loop_destroy(w.loops[n]);
    sim_destroy(w.sim);
    return 0;
}

static void dial(uint32_t host, uint32_t uid)
{
    sim_loop_set_user(w.loops[host], uid);
    loop_op_init(&w.connect, on_op);
    loop_op_init(&w.accept, on_op);
    loop_connect(w.loops[host], &w.connect, &w.port);
    loop_accept(w.loops[GATEWAY], &w.accept, w.listener);
    run_ms(10);
    w.config = (struct visitor_config){.loop = w.loops[GATEWAY],
                                       .conn = w.accept.conn,
                                       .net = w.gateway_net,
                                       .changed = on_changed};
}

static void visit(uint32_t host, uint32_t uid)
{
    dial(host, uid);
    visitor_start(&w.visitor, &w.config);
    run_ms(100);
}

static void assert_visitor(enum ident_kind kind, uint32_t uid, uint32_t node)
{
    assert_true(w.visitor.is_identified);
    assert_int_equal(w.visitor.ident.kind, kind);
    assert_int_equal(w.visitor.ident.uid, uid);
    assert_int_equal(w.visitor.ident.node, node);
}

static void local_users_and_strangers_are_known_at_once(void **state)
{
    (void)state;
    visit(GATEWAY, 0);
    assert_visitor(IDENT_HOST, 0, 0);
    visit(GATEWAY, USER);
    assert_visitor(IDENT_USER, USER, 0);
    visit(STRANGER, USER);
    assert_visitor(IDENT_REMOTE, 0, 0);
    assert_int_equal(w.changes, 0);
}

static void a_member_names_its_users(void **state)
{
    (void)state;
    start_member(false);
    visit(MEMBER, USER);
    assert_visitor(IDENT_USER, USER, MEMBER);
    visit(MEMBER, 0);
    assert_visitor(IDENT_HOST, 0, MEMBER);
    assert_int_equal(w.changes, 2);
}

/* The member answers that it is root, and the client closes before the gateway has the answer. */
static void an_answer_about_an_ended_connection_is_void(void **state)
{
    (void)state;
    start_member(false);
    w.closes_after_reply = true;
    visit(MEMBER, 0);
    assert_visitor(IDENT_USER, IDENT_NO_UID, MEMBER);
}

static void a_slow_member_is_awaited_until_the_cluster_gives_it_up(void **state)
{
    (void)state;
    start_member(true);
    visit(MEMBER, USER);
    run_ms(9000);
    assert_false(w.visitor.is_identified);
    w.osd.up = false;
    run_ms(WIRE_IDENT_MS + 1000);
    assert_visitor(IDENT_REMOTE, 0, 0);
}

static void a_visitor_can_be_stopped_while_it_asks(void **state)
{
    (void)state;
    start_member(true);
    visit(MEMBER, USER);
    visitor_stop(&w.visitor);
    assert_false(visitor_is_idle(&w.visitor));
    run_ms(100);
    assert_true(visitor_is_idle(&w.visitor) && !w.visitor.is_identified);
    assert_int_equal(w.changes, 1);
}

static void a_member_that_was_down_is_asked_when_it_returns(void **state)
{
    (void)state;
    visit(MEMBER, USER);
    assert_visitor(IDENT_REMOTE, 0, 0);
    visitor_watch(&w.visitor, &w.config);
    run_ms(5000);
    assert_int_equal(w.changes, 1);
    start_member(false);
    run_ms(3000);
    assert_visitor(IDENT_USER, USER, MEMBER);
    assert_int_equal(w.changes, 2);
}

static void a_member_of_level_5_is_asked_again_after_its_upgrade(void **state)
{
    (void)state;
    w.map.level = META_LEVEL_GRANTS - 1;
    w.is_of_level_5 = true;
    start_member(false);
    visit(MEMBER, USER);
    assert_visitor(IDENT_REMOTE, 0, 0);
    visitor_watch(&w.visitor, &w.config);
    w.is_of_level_5 = false;
    run_ms(3000);
    assert_visitor(IDENT_USER, USER, MEMBER);
}

static void a_malformed_reply_names_nobody(void **state)
{
    uint8_t body[WIRE_IDENT_REPLY + 1] = {IDENT_HOST};
    struct ident who;

    (void)state;
    for (size_t len = 0; len <= sizeof(body); len++)
        assert_int_equal(wire_ident_get_reply((struct slice){body, len}, &who),
                         len == WIRE_IDENT_REPLY);
    body[WIRE_IDENT_REPLY - 1] = 'x';
    assert_false(wire_ident_get_reply((struct slice){body, WIRE_IDENT_REPLY}, &who));
    body[WIRE_IDENT_REPLY - 1] = 0;
    body[0] = IDENT_USER + 1;
    assert_false(wire_ident_get_reply((struct slice){body, WIRE_IDENT_REPLY}, &who));
}

static void a_members_address_alone_only_continues_its_nbd_clients(void **state)
{
    const uint64_t id = (uint64_t)IMAGE << 32 | 1;
    const struct map_host member = map_host_of_node(&w.map, MEMBER);
    const struct map_host peer = map_host_of_peer(&w.map, GATEWAY, &w.node.addr);
    const struct ident remote = {.kind = IDENT_REMOTE}, root = {.kind = IDENT_HOST, .node = MEMBER};
    struct map_attachment attachment = {.id = id, .host = member};
    struct map_writer writer = {.id = id, .key = {member, 1}};
    struct map_session session = {.id = id, .host = member, .via = SESSION_VIA_MAP};
    struct map m = w.map;

    (void)state;
    m.attachments = &attachment, m.writers = &writer, m.sessions = &session;
    m.attachments_count = 1;
    assert_true(visitor_lacks_proof(&m, IMAGE, &peer, &remote));
    assert_false(visitor_lacks_proof(&m, IMAGE, &peer, &root));
    m.writers_count = 1;
    assert_false(visitor_lacks_proof(&m, IMAGE, &peer, &remote));
    m.sessions_count = 1;
    assert_true(visitor_lacks_proof(&m, IMAGE, &peer, &remote));
    m.writers_count = 0;
    session.via = SESSION_VIA_NBD;
    assert_false(visitor_lacks_proof(&m, IMAGE, &peer, &remote));
    m.sessions_count = 0;
    attachment.host.node = 0; /* a host that is no member */
    assert_false(visitor_lacks_proof(&m, IMAGE, &peer, &remote));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(local_users_and_strangers_are_known_at_once),
        TEST(a_member_names_its_users),
        TEST(an_answer_about_an_ended_connection_is_void),
        TEST(a_slow_member_is_awaited_until_the_cluster_gives_it_up),
        TEST(a_visitor_can_be_stopped_while_it_asks),
        TEST(a_member_that_was_down_is_asked_when_it_returns),
        TEST(a_member_of_level_5_is_asked_again_after_its_upgrade),
        TEST(a_malformed_reply_names_nobody),
        TEST(a_members_address_alone_only_continues_its_nbd_clients),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
