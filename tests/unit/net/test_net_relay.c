/*
 * Calls that are lent to network loops (net/relay.h), in the simulator. The owner has two siblings as
 * relays, or children, and calls the OSDs of one server. The rules are N1 to N8 of net/README.md.
 */

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "io/loop_internal.h"
#include "io/sim/sim.h"
#include "net/internal.h"
#include "net/relay.h"
#include "net/relay_pace.h"

enum { SIBLINGS = 2, DATA = 8192, HELD_MAX = 8, PORT = 7400, KIND_ECHO = 1, KIND_HOLD = 2 };

#define MS NS_PER_MS

struct job {
    struct rpc_call call;
    struct iovec iov;
    uint8_t body, sent[DATA], received[DATA];
    uint32_t prepared, verified, ended;
};

static struct world {
    struct sim *sim;
    struct sim_host *server_host, *host;
    struct loop *server_loop, *loops[1 + SIBLINGS];
    struct net *server, *nets[1 + SIBLINGS]; /* the owner first */
    struct net_acceptor *acceptor;
    struct loop_addr addr;
    struct rpc_request *held[HELD_MAX];
    uint32_t held_count, handled, refusals;
} w;

/* ---- The world ---- */

static int on_resolve(void *arg, net_endpoint peer, struct loop_addr *out)
{
    (void)arg, (void)peer;
    *out = w.addr;
    return 0;
}

static struct net *on_route(void *arg, net_endpoint target)
{
    (void)arg, (void)target;
    return w.server;
}

/* The body is 1 once the call is prepared. */
static void on_request(void *arg, struct rpc_request *req)
{
    (void)arg;
    assert_int_equal(*(const uint8_t *)req->body.base, 1);
    w.handled++;
    req->reply_revision = req->revision + 1;
    req->reply_body = req->body;
    req->reply_data = req->data;
    req->reply_data_len = req->data_len;
    if (req->kind == KIND_HOLD)
        w.held[w.held_count++] = req;
    else
        rpc_reply(req);
}

static void on_lost(void *arg, net_endpoint peer, uint32_t incarnation, int why)
{
    (void)arg, (void)peer, (void)incarnation;
    w.refusals += why == -ECONNREFUSED;
}

static struct net *sibling(void *arg, uint32_t index)
{
    (void)arg;
    return w.nets[1 + index];
}

static void pass(uint64_t ms)
{
    sim_run_until(w.sim, sim_now(w.sim) + ms * MS);
}

static void begin(struct relay_config relays)
{
    struct net_config config = {.identity = {.cluster = {1}, .secret = {2}},
                                .self = net_endpoint_make(NET_OSD, 1),
                                .incarnation = 3,
                                .resolve = on_resolve,
                                .handle = on_request,
                                .peer_lost = on_lost};

    w = (struct world){.sim = sim_create(&(struct sim_config){.seed = 1})};
    w.server_host = sim_host_create(w.sim, 1);
    w.host = sim_host_create(w.sim, 2);
    config.loop = w.server_loop = sim_loop_create(w.server_host);
    assert_int_equal(net_create(&config, &w.server), 0);
    struct net_acceptor_config acceptor = {
        .loop = w.server_loop, .identity = config.identity, .route = on_route};
    sim_host_addr(w.server_host, PORT, &acceptor.listen);
    assert_int_equal(net_acceptor_create(&acceptor, &w.addr, &w.acceptor), 0);
    for (uint32_t i = 0; i <= SIBLINGS; i++) {
        config.loop = w.loops[i] = sim_loop_create(w.host);
        config.self = net_endpoint_make(NET_CLIENT, 1 + i);
        assert_int_equal(net_create(&config, &w.nets[i]), 0);
    }
    relays_open(w.nets[0], &relays);
    pass(2ull * RELAY_PERIOD_MS);
}

static int end(void **state)
{
    (void)state;
    loop_halt(w.server_loop);
    for (uint32_t i = 0; i <= SIBLINGS; i++)
        loop_halt(w.loops[i]);
    net_acceptor_destroy(w.acceptor);
    net_destroy(w.server);
    loop_destroy(w.server_loop);
    for (uint32_t i = 0; i <= SIBLINGS; i++) {
        net_destroy(w.nets[i]);
        loop_destroy(w.loops[i]);
    }
    sim_destroy(w.sim);
    return 0;
}

static struct net_figures figures(uint32_t index)
{
    struct net_figures out;

    net_figures(w.nets[index], &out);
    return out;
}

/* ---- Calls ---- */

static void job_prepare(struct rpc_call *c)
{
    struct job *j = container_of(c, struct job, call);

    j->prepared++;
    j->body = 1;
}

static void job_verify(struct rpc_call *c)
{
    struct job *j = container_of(c, struct job, call);

    assert_int_equal(c->reply_data_len, DATA);
    assert_memory_equal(j->received, j->sent, DATA);
    j->verified++;
}

static void job_done(struct rpc_call *c)
{
    container_of(c, struct job, call)->ended++;
}

/* Returns whether the call was lent. */
static bool start_on(uint32_t index, struct job *j, uint32_t osd, uint16_t kind)
{
    static const struct relay_work work = {job_prepare, job_verify};

    *j = (struct job){.iov = {j->sent, DATA},
                      .call = {.to = net_endpoint_make(NET_OSD, osd),
                               .kind = kind,
                               .revision = 41,
                               .body = {&j->body, 1},
                               .data = &j->iov,
                               .data_count = 1,
                               .data_buf = j->received,
                               .data_buf_size = DATA,
                               .deadline_ns = loop_now(w.loops[0]) + 2 * NS_PER_S,
                               .done = job_done}};
    loop_random(w.loops[0], j->sent, DATA);
    if (relay_offer(w.nets[index], &j->call, &work))
        return true;
    job_prepare(&j->call);
    rpc_call_start(w.nets[index], &j->call);
    return false;
}

static bool start(struct job *j, uint32_t osd, uint16_t kind)
{
    return start_on(0, j, osd, kind);
}

static void assert_answered(const struct job *j)
{
    assert_int_equal(j->ended, 1);
    assert_int_equal(j->prepared, 1);
    assert_int_equal(j->call.status, 0);
    assert_true(j->call.answered);
    assert_int_equal(j->call.reply_revision, 42);
    assert_int_equal(j->call.reply_incarnation, 3);
    assert_int_equal(j->call.reply_body.len, 1);
    assert_ptr_equal(j->call.reply_body.base, j->call.inline_body);
    assert_memory_equal(j->received, j->sent, DATA);
}

static void assert_unknown_outcome(const struct job *j, int status)
{
    assert_int_equal(j->ended, 1);
    assert_int_equal(j->call.status, status);
    assert_false(j->call.answered);
}

/* Returns whether a relay has made the call. */
static bool echo(uint32_t osd)
{
    struct job j;

    start(&j, osd, KIND_ECHO);
    pass(50);
    assert_answered(&j);
    return j.verified == 1;
}

/* The first call connects the owner, and the second the relay. */
static void connect_both(uint32_t osd)
{
    assert_false(echo(osd));
    assert_false(echo(osd));
    pass(100);
    w.handled = 0;
}

static void begin_connected(void)
{
    begin((struct relay_config){.count = 1, .is_eager = true, .sibling = sibling});
    connect_both(1);
}

/* ---- Tests ---- */

static void a_relay_makes_the_call_on_a_connection_of_its_own(void **state)
{
    (void)state;
    begin_connected();
    const uint64_t sent = figures(0).sent_tcp;
    assert_true(echo(1));
    assert_int_equal(w.handled, 1);
    assert_int_equal(figures(0).lent, 1);
    assert_true(figures(0).sent_tcp < sent + DATA);
    assert_true(figures(1).sent_tcp > DATA);
}

static void a_declined_call_is_prepared_and_sent_by_its_owner(void **state)
{
    struct job j;

    (void)state;
    begin((struct relay_config){.count = 1, .is_eager = true, .sibling = sibling});
    assert_false(echo(1));
    assert_true(start(&j, 1, KIND_ECHO));
    pass(50);
    assert_answered(&j);
    assert_int_equal(w.handled, 2);
    assert_int_equal(figures(0).lent, 0);
}

static void a_call_that_is_recalled_and_declined_is_never_sent(void **state)
{
    struct job j;

    (void)state;
    begin((struct relay_config){.count = 1, .is_eager = true, .sibling = sibling});
    assert_false(echo(1));
    assert_true(start(&j, 1, KIND_ECHO));
    rpc_call_cancel(w.nets[0], &j.call);
    pass(50);
    assert_unknown_outcome(&j, -ECANCELED);
    assert_int_equal(w.handled, 1);
}

static void a_recalled_call_counts_as_perhaps_executed(void **state)
{
    struct job j;

    (void)state;
    begin_connected();
    assert_true(start(&j, 1, KIND_HOLD));
    pass(50);
    assert_int_equal(w.handled, 1);
    rpc_call_cancel(w.nets[0], &j.call);
    pass(1);
    assert_unknown_outcome(&j, -ECANCELED);

    rpc_reply(w.held[0]);
    pass(50);
    assert_memory_not_equal(j.received, j.sent, DATA);
    assert_true(echo(1));
}

static void a_recalled_call_is_held_until_its_relay_lets_go(void **state)
{
    struct job j;

    (void)state;
    begin_connected();
    sim_loop_hold(w.loops[1], 500 * MS);
    assert_true(start(&j, 1, KIND_ECHO));
    rpc_call_cancel(w.nets[0], &j.call);
    pass(400);
    assert_int_equal(j.ended, 0);
    pass(200);
    assert_unknown_outcome(&j, -ECANCELED);
}

/* The first call's loan is back before its recall has reached the relay. */
static void a_late_recall_does_not_end_the_next_call(void **state)
{
    struct job first, next;

    (void)state;
    begin_connected();
    assert_true(start(&first, 1, KIND_HOLD));
    pass(50);
    sim_loop_hold(w.loops[0], 100 * MS);
    rpc_reply(w.held[0]);
    pass(50);
    sim_loop_hold(w.loops[1], 200 * MS);
    rpc_call_cancel(w.nets[0], &first.call);
    pass(100);
    assert_unknown_outcome(&first, -ECANCELED);
    assert_true(start(&next, 1, KIND_ECHO));
    pass(200);
    assert_answered(&next);
}

static void a_lent_call_meets_its_deadline(void **state)
{
    struct job j;

    (void)state;
    begin_connected();
    assert_true(start(&j, 1, KIND_HOLD));
    pass(1950);
    assert_int_equal(j.ended, 0);
    pass(100);
    assert_unknown_outcome(&j, -ETIMEDOUT);
}

static void a_call_that_a_relay_has_lost_is_not_sent_again(void **state)
{
    struct job j;

    (void)state;
    begin_connected();
    assert_true(start(&j, 1, KIND_HOLD));
    pass(50);
    net_disconnect(w.nets[1], j.call.to);
    pass(50);
    assert_int_equal(w.handled, 1);
    assert_unknown_outcome(&j, -EPIPE);
}

static void only_the_owner_learns_that_a_peer_refuses(void **state)
{
    struct job j;

    (void)state;
    begin((struct relay_config){.count = 1, .is_eager = true});
    connect_both(1);
    assert_true(start(&j, 1, KIND_HOLD));
    pass(1500);
    sim_host_crash(w.server_host, false);
    pass(50);
    assert_unknown_outcome(&j, -EPIPE);
    assert_false(start(&j, 1, KIND_ECHO));
    pass(50);
    assert_int_equal(j.call.status, -ECONNREFUSED);
    assert_int_equal(w.refusals, 1);
}

static void the_osds_of_one_node_get_different_relays(void **state)
{
    (void)state;
    begin((struct relay_config){.count = SIBLINGS, .is_eager = true, .sibling = sibling});
    connect_both(2);
    connect_both(4);
    assert_true(echo(2) && echo(4));
    assert_int_equal(figures(1).tcp, 1);
    assert_int_equal(figures(2).tcp, 1);
}

static void a_sibling_that_lends_its_own_calls_gets_none(void **state)
{
    struct job j;

    (void)state;
    begin_connected();
    relays_open(w.nets[1], &(struct relay_config){.count = 1, .is_eager = true});
    start_on(1, &j, 1, KIND_ECHO);
    assert_false(echo(1));
    pass(3ull * RELAY_PERIOD_MS);
    assert_true(echo(1));
}

static void halting_the_owner_halts_its_children(void **state)
{
    struct job j;

    (void)state;
    begin((struct relay_config){.count = 1, .is_eager = true});
    connect_both(1);
    assert_true(start(&j, 1, KIND_HOLD));
    pass(50);
    assert_int_equal(figures(0).sent_tcp / DATA, 2);
    loop_halt(w.loops[0]);
    rpc_reply(w.held[0]);
    pass(50);
    assert_memory_not_equal(j.received, j.sent, DATA);
}

static uint64_t cpu_ns, cpu_read_ns, cpu_percent;

static uint64_t owner_cpu_ns(struct loop *l)
{
    (void)l;
    cpu_ns += (sim_now(w.sim) - cpu_read_ns) * cpu_percent / 100;
    cpu_read_ns = sim_now(w.sim);
    return cpu_ns;
}

/* Returns whether the last call of half a second was lent. */
static bool lends_at(uint64_t percent)
{
    bool is_lent = false;

    cpu_percent = percent;
    for (int i = 0; i < 10; i++)
        is_lent = echo(1);
    return is_lent;
}

static void begin_with_cpu_clock(struct relay_config relays)
{
    static struct loop_backend with_cpu_clock;

    begin(relays);
    cpu_ns = cpu_read_ns = cpu_percent = 0;
    with_cpu_clock = *w.loops[0]->backend;
    with_cpu_clock.cpu_ns = owner_cpu_ns;
    w.loops[0]->backend = &with_cpu_clock;
}

static void a_loop_lends_only_while_it_is_busy(void **state)
{
    (void)state;
    begin_with_cpu_clock((struct relay_config){.count = 1, .sibling = sibling});
    assert_false(lends_at(60));
    assert_int_equal(figures(1).tcp, 0);
    assert_true(lends_at(90));
    assert_true(lends_at(60));
    assert_false(lends_at(20));
}

static uint64_t an_hour_of_cpu_ns(struct loop *l)
{
    (void)l;
    return 3600 * NS_PER_S;
}

static void the_earlier_work_of_a_sibling_adds_no_relay(void **state)
{
    static struct loop_backend has_worked;

    (void)state;
    begin_with_cpu_clock((struct relay_config){.count = SIBLINGS, .sibling = sibling});
    has_worked = *w.loops[1]->backend;
    has_worked.cpu_ns = an_hour_of_cpu_ns;
    w.loops[1]->backend = &has_worked;
    assert_true(lends_at(75));
    assert_int_equal(figures(2).tcp, 0);
}

static uint64_t always_busy_cpu_ns(struct loop *l)
{
    return loop_now(l);
}

static void a_full_relay_gets_another_one(void **state)
{
    static struct loop_backend always_busy;

    (void)state;
    begin_with_cpu_clock((struct relay_config){.count = SIBLINGS, .sibling = sibling});
    always_busy = *w.loops[1]->backend;
    always_busy.cpu_ns = always_busy_cpu_ns;
    w.loops[1]->backend = &always_busy;
    lends_at(75);
    assert_int_equal(figures(2).tcp, 1);
}

/* With two relays, this OSD would move to the second. */
static void at_the_connection_limit_a_peer_keeps_its_relay(void **state)
{
    (void)state;
    begin_with_cpu_clock(
        (struct relay_config){.count = SIBLINGS, .connections_max = 1, .sibling = sibling});
    assert_true(lends_at(75));
    assert_true(lends_at(100));
    assert_int_equal(figures(1).tcp, 1);
    assert_int_equal(figures(2).tcp, 0);
}

static void at_the_connection_limit_a_new_peer_gets_no_relay(void **state)
{
    (void)state;
    begin((struct relay_config){
        .count = 1, .is_eager = true, .connections_max = 1, .sibling = sibling});
    connect_both(1);
    connect_both(2);
    assert_true(echo(1));
    assert_false(echo(2));
    assert_int_equal(figures(1).tcp, 1);
}

static void relays_are_added_for_full_threads_and_dropped_when_idle(void **state)
{
    (void)state;
    assert_int_equal(relay_pace(0, 0, (struct relay_load){100, 100}), 0);
    assert_int_equal(relay_pace(1, 3, (struct relay_load){95, 110}), 2);
    assert_int_equal(relay_pace(2, 3, (struct relay_load){55, 130}), 2);
    assert_int_equal(relay_pace(2, 3, (struct relay_load){100, 115}), 2); /* one OSD gets it all */
    assert_int_equal(relay_pace(3, 3, (struct relay_load){100, 400}), 3);
    assert_int_equal(relay_pace(3, 3, (struct relay_load){25, 80}), 2);
    assert_int_equal(relay_pace(3, 3, (struct relay_load){5, 10}), 0);
}

#define RELAY_TEST(name) cmocka_unit_test_teardown(name, end)

int main(void)
{
    const struct CMUnitTest tests[] = {
        RELAY_TEST(a_relay_makes_the_call_on_a_connection_of_its_own),
        RELAY_TEST(a_declined_call_is_prepared_and_sent_by_its_owner),
        RELAY_TEST(a_call_that_is_recalled_and_declined_is_never_sent),
        RELAY_TEST(a_recalled_call_counts_as_perhaps_executed),
        RELAY_TEST(a_recalled_call_is_held_until_its_relay_lets_go),
        RELAY_TEST(a_late_recall_does_not_end_the_next_call),
        RELAY_TEST(a_lent_call_meets_its_deadline),
        RELAY_TEST(a_call_that_a_relay_has_lost_is_not_sent_again),
        RELAY_TEST(only_the_owner_learns_that_a_peer_refuses),
        RELAY_TEST(the_osds_of_one_node_get_different_relays),
        RELAY_TEST(a_sibling_that_lends_its_own_calls_gets_none),
        RELAY_TEST(halting_the_owner_halts_its_children),
        RELAY_TEST(a_loop_lends_only_while_it_is_busy),
        RELAY_TEST(the_earlier_work_of_a_sibling_adds_no_relay),
        RELAY_TEST(a_full_relay_gets_another_one),
        RELAY_TEST(at_the_connection_limit_a_peer_keeps_its_relay),
        RELAY_TEST(at_the_connection_limit_a_new_peer_gets_no_relay),
        cmocka_unit_test(relays_are_added_for_full_threads_and_dropped_when_idle),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
