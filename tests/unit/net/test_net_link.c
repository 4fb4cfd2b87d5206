/* Links between loops: the rules J1 to J8 of src/net/README.md. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/crc32c.h"
#include "tests/unit/net/link_world.h"

static const struct layout plain = {.seed = 1};

static int close_world(void **state)
{
    (void)state;
    world_close();
    return 0;
}

static uint32_t losses(void)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < (NODES + 1) * OSDS; i++)
        count += w.nodes[i / OSDS].ends[i % OSDS].lost;
    return count;
}

/* ---- One link for all ---- */

static void one_handshake_serves_all_osds_of_two_loops_both_ways(void **state)
{
    (void)state;
    world_open(plain);
    start_all(1, 2);
    pass(100 * MS);
    start_all(2, 1);
    pass(100 * MS);
    assert_int_equal(w.answered, 2 * OSDS * OSDS);
    assert_int_equal(w.nodes[2].handshakes, 1);
    assert_int_equal(w.nodes[1].handshakes, 0);
    assert_int_equal(conns_of(1), 1);
}

static void a_client_has_one_link_to_each_loop(void **state)
{
    (void)state;
    world_open((struct layout){.seed = 1, .loops = LOOPS});
    for (uint32_t i = 0; i < OSDS; i++)
        start(CLIENT, 20 + i, 0);
    pass(100 * MS);
    assert_int_equal(w.answered, OSDS);
    assert_int_equal(w.nodes[2].handshakes, LOOPS);
}

static void a_loop_that_hangs_keeps_nobody_from_the_other_one(void **state)
{
    (void)state;
    world_open((struct layout){.seed = 1, .loops = LOOPS});
    sim_loop_hold(w.nodes[2].loops[0], 10 * S);
    start_all(1, 2);
    pass(300 * MS);
    assert_int_equal(w.answered, OSDS * OSDS / 2);
}

static void the_osds_of_a_hung_loop_share_its_part_of_the_acceptors_slots(void **state)
{
    (void)state;
    world_open((struct layout){.seed = 1, .loops = LOOPS, .slots = 2});
    sim_loop_hold(w.nodes[2].loops[0], 10 * S);
    start(10, 20, 0);
    start(10, 22, 0);
    pass(300 * MS);
    assert_int_equal(call(30, 21, 0), 0);
}

static void osds_that_a_node_does_not_serve_delay_no_other(void **state)
{
    (void)state;
    world_open((struct layout){.seed = 1, .delay_ns = MS});
    for (uint32_t id = 20 + OSDS; id < 30; id++) {
        w.homes[id] = 2;
        start(10, id, 0);
    }
    start(10, 20, 0);
    pass(100 * MS);
    assert_int_equal(w.failed, 10 - OSDS);
    assert_int_equal(w.answered, 1);
}

static void an_osd_that_joins_a_loop_needs_no_handshake(void **state)
{
    (void)state;
    world_open((struct layout){.seed = 1, .osds = 1});
    assert_int_equal(call(10, 20, 0), 0);
    end_start(21, w.nodes[2].loops[0], end_of(20)->net);
    pass(10 * MS);
    assert_int_equal(call(10, 21, 0), 0);
    assert_int_equal(w.nodes[2].handshakes, 1);
}

static const struct stage_ops *real_ops;
static uint32_t sends, hops;

static void count_send(struct stage *s, struct loop_op *op, const struct iovec *iov, int count)
{
    sends++;
    real_ops->send(s, op, iov, count);
}

static void call_and_hop(struct task *task)
{
    start(10 + hops, 20 + hops, 4096);
    if (++hops < OSDS)
        loop_wake(w.nodes[1].loops[0], task);
}

static void the_frames_of_a_turn_share_a_send(void **state)
{
    static struct stage_ops counting;
    struct task task;

    (void)state;
    world_open(plain);
    start_all(1, 2);
    pass(100 * MS);
    real_ops = first_conn(10)->stage.ops;
    counting = *real_ops;
    counting.send = count_send;
    first_conn(10)->stage.ops = &counting;
    task_init(&task, call_and_hop);
    loop_wake(w.nodes[1].loops[0], &task);
    pass(10 * MS);
    assert_int_equal(w.answered, w.started);
    assert_int_equal(sends, 1);
}

static size_t longest_buffered;

static void measure_recv(struct stage *s, struct loop_op *op, void *buf, size_t len)
{
    if (!container_of(s, struct conn, stage)->recv_direct && len > longest_buffered)
        longest_buffered = len;
    real_ops->recv(s, op, buf, len);
}

static void replies_between_large_requests_cause_no_copy_of_their_data(void **state)
{
    static struct stage_ops measuring;

    (void)state;
    world_open(plain);
    assert_int_equal(call(20, 10, 128 << 10), 0);
    real_ops = first_conn(10)->stage.ops;
    measuring = *real_ops;
    measuring.recv = measure_recv;
    first_conn(10)->stage.ops = &measuring;
    for (int i = 0; i < 10; i++) {
        assert_int_equal(call(10, 20, 128 << 10), 0);
        assert_int_equal(call(20, 10, 128 << 10), 0);
    }
    assert_in_range(longest_buffered, FRAME_HEADER, 2 * FRAME_HEADER);

    assert_int_equal(call(20, 10, 4096), 0); /* small ones share a receive again */
    assert_int_equal(longest_buffered, first_conn(10)->rx_buf.size);
}

static void a_call_within_a_loop_ends_in_the_turn_that_it_began(void **state)
{
    struct loop_usage before, after;

    (void)state;
    world_open(plain);
    net_link(end_of(10)->net, osd(11), end_of(11)->net);
    pass(MS);
    loop_usage(w.nodes[1].loops[0], &before);
    assert_int_equal(call(10, 11, 4096), 0);
    loop_usage(w.nodes[1].loops[0], &after);
    assert_int_equal(after.turns - before.turns, 1);
}

static void of_two_links_that_have_crossed_one_remains(void **state)
{
    (void)state;
    world_open((struct layout){.seed = 1, .delay_ns = MS});
    start_all(1, 2);
    start_all(2, 1);
    pass(20 * MS);
    assert_int_equal(conns_of(1), 2);
    for (int i = 0; i < 200; i++) {
        start_all(1, 2);
        start_all(2, 1);
        pass(25 * MS);
    }
    assert_int_equal(w.answered, w.started);
    assert_int_equal(conns_of(1), 1);
    assert_int_equal(w.nodes[1].handshakes + w.nodes[2].handshakes, 2);
    assert_int_equal(losses(), 0);
}

static void no_call_is_lost_with_a_link_that_closes_for_want_of_calls(void **state)
{
    (void)state;
    for (uint64_t ms = 900; ms < 1800; ms += 15) {
        const uint32_t from = ms % 2 == 0 ? 10 : 20;
        world_open((struct layout){.seed = 1, .osds = 1, .delay_ns = 40 * MS});
        assert_int_equal(call(10, 20, 0), 0);
        net_disconnect(end_of(10)->net, osd(20));
        pass(ms * MS);
        assert_int_equal(call(from, 30 - from, 0), 0);
        pass(65 * S);
        assert_int_equal(conns_of(1) + conns_of(2), 0);
        world_close();
    }
}

static void the_previous_release_gets_a_connection_for_each_pair_and_direction(void **state)
{
    (void)state;
    world_open((struct layout){.seed = 1, .older_node = 2});
    start_all(1, 2);
    start_all(2, 1);
    pass(S);
    assert_int_equal(w.answered, 2 * OSDS * OSDS);
    assert_int_equal(conns_of(1), 2 * OSDS * OSDS);

    end_of(10)->hangs = end_of(20)->hangs = true;
    for (int i = 0; i < 20; i++) {
        start(11, 20, 200000);
        start(21, 10, 200000);
    }
    pass(5 * S);
    assert_int_equal(call(11, 21, NET_DATA_MAX), 0);
    assert_int_equal(call(21, 11, NET_DATA_MAX), 0);
    recover(end_of(10));
    recover(end_of(20));
    pass(S);
    assert_int_equal(w.answered, w.started);
}

/* ---- Credit ---- */

static void a_hung_osd_stops_no_other_and_no_reply(void **state)
{
    (void)state;
    world_open(plain);
    end_of(20)->hangs = true;
    for (uint32_t i = 0; i < 400; i++)
        start(i % 5 < OSDS ? 10 + i % 5 : CLIENT, 20, i % 3 == 0 ? NET_DATA_MAX : 4096);
    for (int second = 0; second < 15; second++) {
        pass(S);
        assert_int_equal(call(10, 21, NET_DATA_MAX), 0);
        assert_int_equal(call(CLIENT, 21, NET_DATA_MAX), 0);
        assert_int_equal(call(20, 10, NET_DATA_MAX), 0);
    }
    recover(end_of(20));
    pass(5 * S);
    assert_int_equal(w.answered, w.started);
    assert_int_equal(losses(), 0);
}

static void ignore_call(struct rpc_call *c)
{
    (void)c;
}

static void messages_without_replies_never_wait_for_credit(void **state)
{
    static struct rpc_call message;
    const struct iovec iov = {w.sent, 4096};

    (void)state;
    world_open(plain);
    assert_int_equal(call(10, 20, 0), 0);
    for (uint32_t i = 0; i < 3 * CREDIT_BASE / 4096; i++) {
        message = (struct rpc_call){.to = osd(20),
                                    .data = &iov,
                                    .data_count = 1,
                                    .deadline_ns = UINT64_MAX,
                                    .done = ignore_call};
        rpc_send_start(end_of(10)->net, &message);
        pass(3 * MS);
    }
    assert_int_equal(end_of(20)->handled, 1 + 3 * CREDIT_BASE / 4096);
    assert_int_equal(end_of(20)->net->intakes[INTAKE_NODES].credit.standing, 0);
}

static void no_request_overtakes_a_parked_one(void **state)
{
    (void)state;
    world_open(plain);
    end_of(20)->hangs = true;
    start(10, 20, NET_DATA_MAX);
    start(10, 20, 500000);
    for (uint32_t i = 0; i < 10; i++)
        start(10, 20, i % 2 == 0 ? 50000 : 0);
    pass(S);
    recover(end_of(20));
    pass(S);
    assert_int_equal(w.answered, w.started);
    assert_int_equal(end_of(20)->overtaken, 0);
}

static void a_cancelled_call_that_lacked_credit_holds_up_no_smaller_one(void **state)
{
    (void)state;
    world_open(plain);
    end_of(20)->hangs = true;
    start(11, 20, NET_DATA_MAX);
    start(11, 20, NET_DATA_MAX);
    pass(100 * MS);
    start(12, 20, NET_DATA_MAX);
    start(13, 20, NET_DATA_MAX);
    pass(100 * MS);
    end_of(20)->hangs = false;
    struct test_call *large = start(10, 20, NET_DATA_MAX);
    start(10, 20, 0);
    pass(100 * MS);
    assert_int_equal(w.answered, 0);
    rpc_call_cancel(end_of(10)->net, &large->rpc);
    pass(10 * MS);
    assert_int_equal(w.answered, 1);
}

static void the_credit_of_a_lost_link_serves_others(void **state)
{
    (void)state;
    world_open(plain);
    end_of(20)->hangs = true;
    for (uint32_t i = 0; i < 20; i++)
        start(10 + i % OSDS, 20, NET_DATA_MAX);
    pass(S);
    sim_host_crash(w.nodes[1].host, false);
    pass(100 * MS);
    recover(end_of(20));
    assert_int_equal(call(30, 20, NET_DATA_MAX), 0);
}

static void raw_open_channel(net_endpoint caller, uint32_t callee)
{
    raw_add(
        (struct frame){.type = FRAME_OPEN, .channel = 1, .caller = caller, .callee = osd(callee)},
        NULL);
}

static void raw_request(uint32_t callee, uint32_t len)
{
    raw_add(
        (struct frame){
            .type = FRAME_REQUEST, .channel = 1, .id = 1, .pg = osd(callee), .data_len = len},
        NULL);
}

static void raw_open_as_client(void)
{
    raw_open(net_endpoint_make(NET_CLIENT, 7), &w.nodes[0].identity, 20);
}

static void a_peer_that_overruns_its_credit_loses_its_link(void **state)
{
    (void)state;
    world_open(plain);
    end_of(20)->hangs = true;
    raw_open_as_client();
    raw_open_channel(net_endpoint_make(NET_CLIENT, 7), 20);
    for (int i = 0; i < 16; i++)
        raw_request(20, CREDIT_BASE / 16 - CREDIT_FRAME);
    raw_send();
    assert_false(raw.is_closed);
    raw_request(20, 0);
    raw_send();
    assert_true(raw.is_closed);
}

static void clients_that_have_all_their_credit_parked_stop_no_node(void **state)
{
    (void)state;
    world_open(plain);
    end_of(20)->hangs = true;
    for (uint32_t i = 0; i < 20; i++)
        start(CLIENT, 20, NET_DATA_MAX);
    pass(S);
    raw_open_as_client(); /* a second one, which asks for more than is left */
    raw_open_channel(net_endpoint_make(NET_CLIENT, 7), 20);
    raw_add((struct frame){.type = FRAME_WANT, .channel = 1, .credit = CREDIT_COST_MAX}, NULL);
    raw_send();
    end_of(20)->hangs = false;
    for (uint32_t i = 0; i < 20; i++)
        assert_int_equal(call(10, 20, NET_DATA_MAX), 0);
}

static void a_peer_that_sits_on_a_loan_loses_its_link(void **state)
{
    (void)state;
    world_open(plain);
    raw_open_as_client();
    raw_open_channel(net_endpoint_make(NET_CLIENT, 7), 20);
    raw_add((struct frame){.type = FRAME_WANT, .channel = 1, .credit = CREDIT_COST_MAX}, NULL);
    raw_send();
    start(CLIENT, 20, NET_DATA_MAX);
    assert_int_equal(call(CLIENT, 21, NET_DATA_MAX), 0);
    for (int second = 0; second < 14 && !raw.is_closed; second++) {
        raw_add((struct frame){.type = FRAME_PING}, NULL);
        raw_send();
        pass(900 * MS);
    }
    assert_true(raw.is_closed);
    assert_int_equal(w.answered, w.started);
}

/* Each channel brings credit of its own. */
static void a_client_that_opens_far_more_channels_than_there_are_osds_loses_its_link(void **state)
{
    struct frame open = {
        .type = FRAME_OPEN, .caller = net_endpoint_make(NET_CLIENT, 7), .callee = osd(20)};

    (void)state;
    world_open(plain);
    raw_open_as_client();
    for (open.channel = 1; open.channel <= 3 * OSDS; open.channel++)
        raw_add(open, NULL);
    raw_send();
    assert_true(raw.is_closed);
}

/* Its socket fills with notes, so no call or reply is in the send that is stuck. */
/* Sooner than a send that is stuck would end it. */
static void a_peer_that_lets_notes_pile_up_loses_its_link(void **state)
{
    (void)state;
    world_open(plain);
    raw_open_as_client();
    raw.has_stopped_reading = true;
    const uint64_t until = sim_now(w.sim) + NET_STUCK_REPLY_NS / 2;
    while (conns_of(2) > 0 && sim_now(w.sim) < until) {
        while (raw.len + FRAME_HEADER <= RAW_BYTES)
            raw_open_channel(net_endpoint_make(NET_CLIENT, 7), 29);
        raw_send();
    }
    assert_int_equal(conns_of(2), 0);
}

static void a_node_that_talks_but_does_not_read_loses_its_link(void **state)
{
    const struct frame refused = {
        .type = FRAME_OPEN, .channel = 2, .caller = osd(30), .callee = osd(29)};

    (void)state;
    world_open(plain);
    raw_open(osd(30), &w.nodes[3].identity, 20);
    raw_open_channel(osd(30), 20);
    raw.has_stopped_reading = true;
    while (!first_conn(20)->send_busy) {
        while (raw.len + FRAME_HEADER <= RAW_BYTES)
            raw_add(refused, NULL);
        raw_send();
    }
    for (int second = 0; second < 4; second++) {
        assert_true(second > 2 || conns_of(2) == 1);
        raw_add((struct frame){.type = FRAME_PING}, NULL);
        raw_send();
        pass(900 * MS);
    }
    assert_int_equal(conns_of(2), 0);
}

/* ---- Losses ---- */

static void a_lost_link_is_reported_to_every_osd_for_every_peer(void **state)
{
    (void)state;
    world_open(plain);
    start_all(2, 1);
    pass(100 * MS);
    start_all(1, 2);
    pass(2 * S);
    sim_host_crash(w.nodes[2].host, false);
    pass(5 * MS);
    for (uint32_t id = 10; id < 10 + OSDS; id++)
        assert_int_equal(end_of(id)->lost, OSDS);
    start_all(1, 2);
    pass(5 * MS);
    for (uint32_t id = 10; id < 10 + OSDS; id++)
        assert_int_equal(end_of(id)->refusals, OSDS);
}

static void a_silent_peer_is_reported_in_its_last_incarnation(void **state)
{
    (void)state;
    world_open(plain);
    assert_int_equal(call(10, 20, 0), 0);
    assert_int_equal(call(11, 21, 0), 0);
    net_set_incarnation(end_of(21)->net, 99);
    pass(10 * MS);
    sim_net_cut(w.sim, 3, 2, true);
    pass(4 * S);
    assert_int_equal(end_of(11)->lost_why, -ETIMEDOUT);
    assert_int_equal(end_of(11)->lost_incarnation, 99);
    assert_int_equal(end_of(10)->lost_incarnation, 20);
}

/* The node starts while its refusal is on the way, and a sibling resolves its new life. */
static void a_refusal_counts_only_for_what_was_resolved_before_its_connect(void **state)
{
    (void)state;
    world_open((struct layout){.seed = 1, .delay_ns = 20 * MS});
    net_acceptor_close_listener(w.nodes[2].acceptor);
    start(10, 20, 0);
    pass(30 * MS);
    node_listen(&w.nodes[2]);
    assert_int_equal(call(11, 20, 0), 0);
    assert_int_equal(end_of(10)->refusals, 1);
    assert_int_equal(end_of(11)->refusals, 0);
}

static void a_renamed_osd_loses_its_channels_and_its_siblings_keep_theirs(void **state)
{
    (void)state;
    world_open(plain);
    start_all(1, 2);
    pass(100 * MS);
    net_withdraw(end_of(20)->net);
    net_rename(end_of(20)->net, osd(25));
    net_serve_again(end_of(20)->net);
    w.homes[25] = 2;
    assert_int_equal(call(10, 20, 0), -EPIPE); /* it has crossed the news */
    assert_int_equal(call(11, 20, 0), -EPIPE);
    assert_int_equal(call(10, 25, 0), 0);
    assert_int_equal(call(10, 21, 0), 0);
    assert_int_equal(end_of(12)->lost, 1);
    assert_int_equal(end_of(10)->refusals + end_of(11)->refusals, 0);
}

static void a_disk_that_has_moved_is_not_called_on_the_link_to_its_old_node(void **state)
{
    (void)state;
    world_open(plain);
    assert_int_equal(call(10, 21, 0), 0);
    net_withdraw(end_of(20)->net);
    net_withdraw(end_of(30)->net);
    net_rename(end_of(30)->net, osd(20));
    w.homes[20] = 3;
    assert_int_equal(call(10, 20, 0), 0);
    assert_int_equal(end_of(30)->handled, 1);
}

static void a_channel_follows_its_disk_to_another_node(void **state)
{
    (void)state;
    world_open(plain);
    assert_int_equal(call(10, 20, 0), 0);
    net_withdraw(end_of(20)->net);
    net_withdraw(end_of(30)->net);
    net_rename(end_of(30)->net, osd(20));
    w.homes[20] = 3;
    net_kick(end_of(10)->net);
    pass(MS);
    assert_int_equal(call(10, 20, 0), 0);
    assert_int_equal(end_of(30)->handled, 1);
}

/* ---- Names ---- */

static void a_client_may_speak_only_for_itself(void **state)
{
    const net_endpoint names[] = {osd(5), net_endpoint_make(NET_CLIENT, 8),
                                  net_endpoint_make(NET_CONTROL, 1)};

    (void)state;
    world_open(plain);
    for (size_t i = 0; i < COUNT_OF(names); i++) {
        raw_open_as_client();
        raw_open_channel(names[i], 20);
        raw_request(20, 0);
        raw_send();
        assert_true(raw.is_closed);
    }
    assert_int_equal(end_of(20)->handled, 0);
}

static void a_node_may_speak_only_for_its_own_osds(void **state)
{
    (void)state;
    world_open(plain);
    raw_open(osd(30), &w.nodes[3].identity, 20);
    raw_open_channel(osd(10), 21);
    raw_request(21, 0);
    raw_send();
    assert_int_equal(end_of(21)->handled, 0);
    raw_open_channel(osd(31), 21);
    raw_request(21, 0);
    raw_send();
    assert_int_equal(end_of(21)->handled, 1);
}

static void a_node_that_claims_the_address_and_osd_of_another_gets_no_calls(void **state)
{
    uint8_t roster[FRAME_ROSTER_ENTRY];

    (void)state;
    world_open(plain);
    struct net_identity liar = w.nodes[3].identity;
    liar.advertise = w.nodes[1].identity.advertise;
    raw_open(osd(30), &liar, 20);
    put_u32(roster, 10);
    raw_add((struct frame){.type = FRAME_ROSTER,
                           .body_len = sizeof(roster),
                           .body_crc = crc32c(0, roster, sizeof(roster))},
            roster);
    raw_send();
    assert_int_equal(call(20, 10, 0), 0);
}

/* ---- Everything at once ---- */

static uint32_t any_osd(struct prng *p, uint32_t node)
{
    return 10 * node + (uint32_t)prng_below(p, OSDS);
}

static void take_a_step(struct prng *p, bool has_faults)
{
    const uint32_t node = 1 + (uint32_t)prng_below(p, NODES), id = any_osd(p, node);
    const uint32_t to = any_osd(p, 1 + (node + (uint32_t)prng_below(p, NODES - 1)) % NODES);
    const uint64_t what = prng_below(p, 100);
    struct conn *c = first_conn(id);

    if (what < 3)
        end_of(id)->hangs = true;
    else if (what < 8)
        recover(end_of(id));
    else if (what < 10 && has_faults && c != NULL && c->state == CONN_OPEN)
        conn_lose(c, -EPIPE, NULL);
    else if (what < 20 && has_faults)
        net_disconnect(end_of(id)->net, osd(to));
    else if (what < 30 && has_faults && !list_empty(&w.calls)) {
        struct rpc_call *oldest = &container_of(w.calls.next, struct test_call, link)->rpc;
        rpc_call_cancel(oldest->net, oldest);
    } else {
        start(what % 8 == 0 ? CLIENT : id, to,
              (uint32_t)prng_below(p, what % 7 == 0 ? NET_DATA_MAX : 20000));
    }
    pass(prng_below(p, what % 25 == 0 ? 400 * MS : MS / 2));
}

static void assert_nothing_is_left(const struct net *n)
{
    assert_int_equal(n->channels_incoming + n->conns_incoming + n->calls_by_id.count, 0);
    for (const struct intake *in = n->intakes; in < n->intakes + INTAKE_COUNT; in++)
        assert_int_equal(in->requests.used + in->arena.used + in->credit.standing + in->credit.lent,
                         0);
}

static void every_call_ends_and_without_faults_is_answered(void **state)
{
    const char *seeds = getenv("SKERRY_SEEDS");

    (void)state;
    for (uint64_t seed = 1; seed <= (seeds != NULL ? strtoull(seeds, NULL, 10) : 12); seed++) {
        const bool has_faults = seed % 2 == 0;
        print_message("seed %lu\n", (unsigned long)seed);
        world_open((struct layout){
            .seed = seed, .loops = 1 + seed / 2 % 2, .older_node = (uint32_t)(seed % 7)});
        for (int i = 0; i < 1000; i++)
            take_a_step(sim_prng(w.sim), has_faults);
        for (uint32_t i = 0; i < NODES * OSDS; i++)
            recover(&w.nodes[1 + i / OSDS].ends[i % OSDS]);
        pass(80 * S);
        assert_int_equal(w.answered + (has_faults ? w.failed : 0), w.started);
        for (uint32_t i = 0; i < NODES * OSDS; i++)
            assert_nothing_is_left(w.nodes[1 + i / OSDS].ends[i % OSDS].net);
        world_close();
    }
}

#define LINK_TEST(name) cmocka_unit_test_teardown(name, close_world)

int main(void)
{
    const struct CMUnitTest tests[] = {
        LINK_TEST(one_handshake_serves_all_osds_of_two_loops_both_ways),
        LINK_TEST(a_client_has_one_link_to_each_loop),
        LINK_TEST(a_loop_that_hangs_keeps_nobody_from_the_other_one),
        LINK_TEST(the_osds_of_a_hung_loop_share_its_part_of_the_acceptors_slots),
        LINK_TEST(osds_that_a_node_does_not_serve_delay_no_other),
        LINK_TEST(an_osd_that_joins_a_loop_needs_no_handshake),
        LINK_TEST(the_frames_of_a_turn_share_a_send),
        LINK_TEST(replies_between_large_requests_cause_no_copy_of_their_data),
        LINK_TEST(a_call_within_a_loop_ends_in_the_turn_that_it_began),
        LINK_TEST(of_two_links_that_have_crossed_one_remains),
        cmocka_unit_test(no_call_is_lost_with_a_link_that_closes_for_want_of_calls),
        LINK_TEST(the_previous_release_gets_a_connection_for_each_pair_and_direction),
        LINK_TEST(a_hung_osd_stops_no_other_and_no_reply),
        LINK_TEST(messages_without_replies_never_wait_for_credit),
        LINK_TEST(no_request_overtakes_a_parked_one),
        LINK_TEST(a_cancelled_call_that_lacked_credit_holds_up_no_smaller_one),
        LINK_TEST(the_credit_of_a_lost_link_serves_others),
        LINK_TEST(a_peer_that_overruns_its_credit_loses_its_link),
        LINK_TEST(clients_that_have_all_their_credit_parked_stop_no_node),
        LINK_TEST(a_peer_that_sits_on_a_loan_loses_its_link),
        LINK_TEST(a_client_that_opens_far_more_channels_than_there_are_osds_loses_its_link),
        LINK_TEST(a_peer_that_lets_notes_pile_up_loses_its_link),
        LINK_TEST(a_node_that_talks_but_does_not_read_loses_its_link),
        LINK_TEST(a_lost_link_is_reported_to_every_osd_for_every_peer),
        LINK_TEST(a_silent_peer_is_reported_in_its_last_incarnation),
        LINK_TEST(a_refusal_counts_only_for_what_was_resolved_before_its_connect),
        LINK_TEST(a_renamed_osd_loses_its_channels_and_its_siblings_keep_theirs),
        LINK_TEST(a_disk_that_has_moved_is_not_called_on_the_link_to_its_old_node),
        LINK_TEST(a_channel_follows_its_disk_to_another_node),
        LINK_TEST(a_client_may_speak_only_for_itself),
        LINK_TEST(a_node_may_speak_only_for_its_own_osds),
        LINK_TEST(a_node_that_claims_the_address_and_osd_of_another_gets_no_calls),
        cmocka_unit_test(every_call_ends_and_without_faults_is_answered),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
