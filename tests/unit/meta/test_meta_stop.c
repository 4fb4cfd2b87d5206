/* Stopping the whole cluster (meta/stop.h): the marks of the nodes, and what they forbid. */

#include "tests/unit/meta/meta_state_world.h"

#include "base/prng.h"
#include "meta/stop.h"
#include "meta/level_replay.h"

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

enum { NODES = 4, MEMBERS = 3 }; /* node N has OSD N, and the PG is on the first three */

static struct world w;
static uint32_t starts[NODES + 1];
static bool is_running[NODES + 1];

static void start_node(uint32_t node)
{
    const struct meta_command set = {
        .kind = META_NODE_SET,
        .node_set = {.node = node, .incarnation = ++starts[node], .location = ""}};

    assert_int_equal(apply(&w, &set)->code, 0);
    is_running[node] = true;
}

static void start_with_disk(uint32_t node)
{
    start_node(node);
    assert_int_equal(osd_up(&w, node, node, osd_now(&w, node).incarnation + 1), 0);
}

static void exit_node(uint32_t node)
{
    assert_int_equal(osd_down(&w, node, osd_now(&w, node).incarnation, true), 0);
    is_running[node] = false;
}

static int order(uint32_t node)
{
    const struct meta_command c = {.kind = META_CLUSTER_STOP,
                                   .cluster_stop = {node, starts[node], "ann at a"}};

    return apply(&w, &c)->code;
}

static int report(uint32_t node, enum stop_phase phase)
{
    const struct meta_command c = {.kind = META_NODE_STOP,
                                   .node_stop = {node, starts[node], phase}};

    return apply(&w, &c)->code;
}

static enum stop_phase phase_of(uint32_t node, uint32_t incarnation)
{
    struct map *m = map_now(&w);
    const enum stop_phase phase = stop_phase_of(m, node, incarnation);

    map_free(m);
    return phase;
}

static bool node_is_up(void *arg, uint32_t node)
{
    (void)arg;
    return is_running[node];
}

static bool all_reached(enum stop_phase phase)
{
    struct map *m = map_now(&w);
    const bool result = stop_all_reached(m, phase, node_is_up, NULL);

    map_free(m);
    return result;
}

/* What the primary does: it goes on with the members that are up. Returns whether that was accepted. */
static bool drop_absent_members(void)
{
    const struct map_pg g = pg_now(&w);
    struct meta_pg_change c =
        change_of(&w, g.active ? META_PG_SHRINK : META_PG_ACTIVATE, 0, 0, 0, 0);

    for (uint32_t i = 0; i < g.set_count; i++) {
        if (osd_now(&w, g.set[i]).up)
            c.set[c.set_count++] = g.set[i];
    }
    return send_change(&w, &c) == 1;
}

static int setup(void **state)
{
    (void)state;
    world_with_pg(&w);
    for (uint32_t node = 1; node <= NODES; node++) {
        starts[node] = 0;
        start_with_disk(node);
    }
    assert_int_equal(activate_all(&w), 1);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    world_close(&w);
    return 0;
}

static void without_an_order_a_pg_drops_the_node_that_stops_first(void **state)
{
    (void)state;
    exit_node(1);
    assert_true(drop_absent_members());
    assert_int_equal(pg_now(&w).set_count, MEMBERS - 1);
}

static void a_pg_keeps_its_members_whichever_node_stops_first(void **state)
{
    for (uint32_t first = 1; first <= MEMBERS; first++) {
        assert_int_equal(order(1), 0);
        exit_node(first);
        assert_false(drop_absent_members());
        assert_int_equal(pg_now(&w).set_count, MEMBERS);
        teardown(state);
        setup(state);
    }
}

/* Requests in flight need that, when the leader has just moved a primary. */
static void a_pg_may_activate_with_all_members_during_a_stop(void **state)
{
    (void)state;
    start_with_disk(pg_now(&w).primary);
    assert_int_equal(order(1), 0);
    assert_false(pg_now(&w).active);
    assert_int_equal(activate_all(&w), 1);
}

static void a_node_that_restarts_during_the_stop_drops_no_member(void **state)
{
    (void)state;
    assert_int_equal(order(1), 0);
    for (uint32_t node = 1; node <= NODES; node++)
        assert_int_equal(report(node, STOP_ACCEPTED), 0);
    start_with_disk(1);
    exit_node(2);
    struct meta_pg_change to_first = change_of(&w, META_PG_SWITCH, 1, 1, 0, 0);
    send_change(&w, &to_first);
    assert_int_equal(pg_now(&w).primary, 1);
    assert_false(drop_absent_members());
}

static void restarted_nodes_go_on_without_one_that_does_not_return(void **state)
{
    (void)state;
    assert_int_equal(order(1), 0);
    for (uint32_t node = 1; node <= NODES; node++) {
        assert_int_equal(report(node, STOP_VOLUMES_DONE), 0);
        exit_node(node);
    }
    assert_int_equal(phase_of(1, starts[1] + 1), STOP_NONE); /* by the map that it starts with */
    start_with_disk(1);
    start_with_disk(2);
    assert_int_equal(phase_of(1, starts[1]), STOP_NONE);
    assert_true(drop_absent_members());
    assert_true(pg_now(&w).active);
    assert_int_equal(order(2), 0);
    assert_int_equal(phase_of(3, starts[3]), STOP_ORDERED);
}

static void a_resuming_cluster_withdraws_the_order_from_a_node_that_was_cut_off(void **state)
{
    (void)state;
    assert_int_equal(order(1), 0);
    assert_int_equal(report(1, STOP_VOLUMES_DONE), 0);
    assert_int_equal(report(2, STOP_ACCEPTED), 0);
    start_node(4); /* it was down, and knows nothing of the stop */
    assert_int_equal(phase_of(3, starts[3]), STOP_ORDERED);
    start_node(1);
    assert_int_equal(phase_of(2, starts[2]), STOP_ACCEPTED);
    assert_int_equal(report(3, STOP_ACCEPTED), -ECANCELED);
    assert_int_equal(phase_of(3, starts[3]), STOP_NONE);
}

static void late_repeated_and_invalid_commands_change_nothing(void **state)
{
    (void)state;
    assert_int_equal(order(1), 0);
    assert_int_equal(order(2), -EALREADY);
    assert_int_equal(report(1, STOP_VOLUMES_DONE), 0);
    assert_int_equal(report(1, STOP_ACCEPTED), 0);
    assert_int_equal(report(1, STOP_NONE), -EINVAL);
    assert_int_equal(report(1, STOP_VOLUMES_DONE + 1), -EINVAL);
    assert_int_equal(phase_of(1, starts[1]), STOP_VOLUMES_DONE);
    start_node(1);
    starts[1]--;
    assert_int_equal(order(1), -ESTALE);
    assert_int_equal(report(1, STOP_ACCEPTED), -ESTALE);
}

static void a_phase_waits_only_for_marked_nodes_that_are_up(void **state)
{
    (void)state;
    assert_int_equal(order(1), 0);
    start_node(4);
    assert_int_equal(report(1, STOP_VOLUMES_DONE), 0);
    assert_int_equal(report(2, STOP_GATEWAYS_DONE), 0);
    assert_false(all_reached(STOP_GATEWAYS_DONE));
    exit_node(3);
    assert_true(all_reached(STOP_GATEWAYS_DONE));
    assert_false(all_reached(STOP_VOLUMES_DONE));
}

/* Nodes advance, crash and exit in any order, and power fails at any point. One disk stays dead. */
static void every_interrupted_stop_keeps_all_members_and_resumes(void **state)
{
    for (uint64_t seed = 1; seed <= 100; seed++) {
        uint64_t dice = mix64(seed);
        const uint32_t dead = 1 + (uint32_t)(seed % MEMBERS);

        assert_int_equal(order(1 + (uint32_t)(dice % NODES)), 0);
        for (uint64_t steps = seed % 25; steps > 0; steps--) {
            dice = mix64(dice);
            const uint32_t node = 1 + (uint32_t)(dice % NODES);
            const enum stop_phase phase = phase_of(node, starts[node]);
            if (phase == STOP_VOLUMES_DONE || dice / NODES % 5 == 0)
                exit_node(node);
            else if (is_running[node])
                assert_int_equal(report(node, phase + 1), 0);
            drop_absent_members();
            assert_int_equal(pg_now(&w).set_count, MEMBERS);
        }
        for (uint32_t node = 1; node <= NODES; node++)
            (node == dead ? exit_node : start_with_disk)(node);
        assert_true(drop_absent_members());
        assert_true(pg_now(&w).active);
        teardown(state);
        setup(state);
    }
}

static enum stop_verdict refused(enum stop_phase phase, enum net_presence presence, bool firewall)
{
    const struct stop_probe probe = {
        .is_refused = true, .presence = presence, .may_be_firewall = firewall};

    return stop_judge(phase, &probe);
}

static void only_a_closed_port_confirms_that_a_node_has_stopped(void **state)
{
    const struct stop_probe answered = {.is_answered = true, .presence = NET_CONNECTED};
    const struct stop_probe silent = {.presence = NET_ABSENT};

    (void)state;
    assert_int_equal(stop_judge(STOP_VOLUMES_DONE, &answered), STOP_VERDICT_RUNNING);
    assert_int_equal(stop_judge(STOP_VOLUMES_DONE, &silent), STOP_VERDICT_UNREACHABLE);
    assert_int_equal(refused(STOP_VOLUMES_DONE, NET_CONNECTED, false), STOP_VERDICT_UNREACHABLE);
    assert_int_equal(refused(STOP_VOLUMES_DONE, NET_RESET, true), STOP_VERDICT_STOPPED);
    assert_int_equal(refused(STOP_ACCEPTED, NET_RESET, false), STOP_VERDICT_DOWN);
    assert_int_equal(refused(STOP_ORDERED, NET_ABSENT, false), STOP_VERDICT_DOWN);
    assert_int_equal(refused(STOP_ORDERED, NET_ABSENT, true), STOP_VERDICT_UNREACHABLE);
    assert_int_equal(refused(STOP_ORDERED, NET_RESET, false), STOP_VERDICT_UNREACHABLE);
}

static void a_stop_is_refused_until_the_cluster_has_its_level(void **state)
{
    const struct meta_command begin = {.kind = META_CLUSTER_INIT,
                                       .cluster_init = {.uuid = {7}, .default_replicas = 3}};

    (void)state;
    world_close(&w);
    world_open(&w);
    assert_int_equal(apply(&w, &begin)->code, 0);
    raise_level(&w, META_LEVEL_SHUTDOWN - 1);
    start_node(add_node(&w, "a"));
    assert_int_equal(order(1), -ENOTSUP);
    raise_level(&w, META_LEVEL_SHUTDOWN);
    assert_int_equal(phase_of(1, starts[1]), STOP_NONE);
    assert_int_equal(order(1), 0);
    assert_int_equal(phase_of(1, starts[1]), STOP_ORDERED);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(without_an_order_a_pg_drops_the_node_that_stops_first),
        TEST(a_pg_keeps_its_members_whichever_node_stops_first),
        TEST(a_pg_may_activate_with_all_members_during_a_stop),
        TEST(a_node_that_restarts_during_the_stop_drops_no_member),
        TEST(restarted_nodes_go_on_without_one_that_does_not_return),
        TEST(a_resuming_cluster_withdraws_the_order_from_a_node_that_was_cut_off),
        TEST(late_repeated_and_invalid_commands_change_nothing),
        TEST(a_phase_waits_only_for_marked_nodes_that_are_up),
        TEST(every_interrupted_stop_keeps_all_members_and_resumes),
        TEST(only_a_closed_port_confirms_that_a_node_has_stopped),
        TEST(a_stop_is_refused_until_the_cluster_has_its_level),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
