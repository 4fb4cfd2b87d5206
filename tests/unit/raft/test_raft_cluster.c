/* Several servers in the simulator: membership, failover, snapshots and faults. */

#include "tests/unit/raft/raft_cluster.h"

#include "base/check.h"
#include "raft/guard.h"
#include "raft/log.h"
#include "raft/message.h"
#include "raft/term.h"
#include "raft/transport.h"

#ifndef __has_feature /* which is how clang tells */
#define __has_feature(name) 0
#endif
#if defined(__SANITIZE_ADDRESS__) || __has_feature(address_sanitizer)
#include <sanitizer/lsan_interface.h>
#define LEAKS_EXCUSED(statement) (__lsan_disable(), (statement), __lsan_enable())
#else
#define LEAKS_EXCUSED(statement) (statement)
#endif

static void three_voters_agree_and_survive_the_loss_of_one(void **state)
{
    struct cluster c;
    int result;
    (void)state;

    cluster_init(&c, 1, 3);
    cluster_bootstrap(&c);
    cluster_grow(&c, 3);
    for (int i = 0; i < 20; i++)
        node_propose(cluster_leader(&c), NULL);
    cluster_await_even(&c);
    node_propose(cluster_leader(&c), &result);
    assert_int_equal(cluster_wait(&c, &result, 5), 0);
    cluster_await_even(&c);
    assert_int_equal(c.history_count, 21);

    node_crash(cluster_leader(&c), true);
    node_propose(cluster_await_leader(&c), &result);
    assert_int_equal(cluster_wait(&c, &result, 5), 0);
    for (uint32_t id = 1; id <= 3; id++) {
        if (c.nodes[id].loop == NULL)
            assert_int_equal(node_start(&c.nodes[id]), 0);
    }
    cluster_await_even(&c);
    cluster_check_acked(&c);
    cluster_deinit(&c);
}

static void expect_replay_in_batches(struct node *n)
{
    struct cluster *c = n->cluster;
    uint32_t busy_ms = 0;

    for (uint32_t ms = 0; ms < 5000 && n->count < c->history_count; ms++) {
        const uint64_t before = n->count;
        sim_run_until(c->sim, sim_now(c->sim) + NS_PER_MS);
        assert_in_range(n->count - before, 0, 4 * RAFT_APPLY_BATCH);
        busy_ms += n->count > 0;
    }
    assert_int_equal(n->count, c->history_count);
    assert_in_range(busy_ms, 1, 60); /* one batch for each heartbeat would take 450 */
}

static void a_long_log_is_replayed_in_batches(void **state)
{
    struct cluster c;
    struct node *second = &c.nodes[2];
    int result;
    (void)state;

    cluster_init(&c, 1, 2);
    cluster_bootstrap(&c);
    while (c.history_count < 4000) {
        node_propose(cluster_await_leader(&c), &result);
        assert_int_equal(cluster_wait(&c, &result, 5), 0);
    }
    assert_int_equal(node_start(second), 0);
    assert_int_equal(node_assign(&c.nodes[1], 2, RAFT_CORE_STANDBY), 0);
    assert_true(second->count < c.history_count);
    expect_replay_in_batches(second);

    node_crash(second, true);
    assert_int_equal(node_start(second), 0);
    expect_replay_in_batches(second);
    cluster_deinit(&c);
}

/* Its flushes take half a second on average. */
static void a_leader_is_elected_with_the_vote_of_a_slow_disk(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 5; seed++) {
        struct cluster c;
        cluster_init(&c, seed, 3);
        cluster_bootstrap(&c);
        cluster_grow(&c, 3);
        cluster_await_even(&c);
        struct node *leader = cluster_leader(&c);
        sim_disk_set_slow(c.nodes[leader->id % 3 + 1].host, 1, 1, NS_PER_S);
        node_crash(leader, true);
        cluster_await_leader(&c);
        cluster_deinit(&c);
    }
}

static uint32_t count_stuck(struct cluster *c, uint64_t after_s)
{
    struct raft_core_status status;
    uint32_t count = 0;

    sim_run_until(c->sim, sim_now(c->sim) + after_s * NS_PER_S);
    raft_core_status(cluster_leader(c)->core, &status);
    for (uint32_t i = 0; i < status.members_count; i++)
        count += status.members[i].is_stuck;
    return count;
}

static void the_leader_notices_whose_log_hangs(void **state)
{
    (void)state;
    for (uint32_t voters = 1; voters <= 3; voters += 2) {
        struct cluster c;
        cluster_init(&c, 31, voters);
        cluster_bootstrap(&c);
        cluster_grow(&c, voters);
        sim_disk_stick(c.nodes[cluster_leader(&c)->id % voters + 1].host, 40 * NS_PER_S);
        assert_int_equal(count_stuck(&c, 15), 0); /* it lacks nothing */
        node_propose(cluster_leader(&c), NULL);
        assert_int_equal(count_stuck(&c, 5), 0);
        assert_int_equal(count_stuck(&c, 10), 1);
        assert_int_equal(count_stuck(&c, 15), 0);
        cluster_deinit(&c);
    }
}

/* And not with the next entry or heartbeat, for which others may wait. */
static void followers_apply_an_entry_as_soon_as_it_is_committed(void **state)
{
    struct cluster c;
    int result;
    (void)state;

    cluster_init(&c, 30, 3);
    cluster_bootstrap(&c);
    cluster_grow(&c, 3);
    cluster_await_even(&c);
    for (int i = 0; i < 20; i++) {
        node_propose(cluster_leader(&c), &result);
        assert_int_equal(cluster_wait(&c, &result, 5), 0);
        assert_true(
            sim_run_until_true(c.sim, cluster_is_even, &c, sim_now(c.sim) + 10 * NS_PER_MS));
        sim_run_until(c.sim, sim_now(c.sim) + (100 + 7 * (uint64_t)i) * NS_PER_MS);
    }
    cluster_deinit(&c);
}

static void a_follower_refuses_proposals_at_once(void **state)
{
    struct cluster c;
    int result;
    (void)state;

    cluster_init(&c, 2, 2);
    cluster_bootstrap(&c);
    cluster_grow(&c, 2);
    struct node *follower = cluster_leader(&c) == &c.nodes[1] ? &c.nodes[2] : &c.nodes[1];
    node_propose(follower, &result);
    assert_int_equal(cluster_wait(&c, &result, 1), -EAGAIN);
    cluster_deinit(&c);
}

static void members_come_change_their_role_and_go(void **state)
{
    struct cluster c;
    struct raft_core_status status;
    int result;
    (void)state;

    cluster_init(&c, 3, 4);
    cluster_bootstrap(&c);
    cluster_grow(&c, 3);
    assert_int_equal(node_start(&c.nodes[4]), 0);
    struct node *leader = cluster_leader(&c);
    assert_int_equal(node_assign(leader, 4, RAFT_CORE_STANDBY), 0);
    assert_int_equal(node_assign(leader, 4, RAFT_CORE_STANDBY), 0); /* it is one already */
    raft_core_status(leader->core, &status);
    assert_int_equal(status.members_count, 4);
    assert_int_equal(status.members[3].id, 4);
    assert_int_equal(status.members[3].role, RAFT_CORE_STANDBY);
    assert_int_equal(node_assign(leader, 4, RAFT_CORE_VOTER), 0);

    int first, second;
    raft_core_remove(leader->core, &proposal_new(leader, &first)->raft, 4);
    raft_core_remove(leader->core, &proposal_new(leader, &second)->raft, 3);
    assert_int_equal(cluster_wait(&c, &second, 5), -EBUSY);
    assert_int_equal(cluster_wait(&c, &first, 5), 0);
    raft_core_remove(leader->core, &proposal_new(leader, &result)->raft, 4);
    assert_int_equal(cluster_wait(&c, &result, 5), -ENOENT);
    node_crash(&c.nodes[4], false);
    node_propose(leader, &result);
    assert_int_equal(cluster_wait(&c, &result, 5), 0);
    cluster_await_even(&c);
    cluster_deinit(&c);
}

static void a_voter_is_only_removed_and_only_by_another(void **state)
{
    struct cluster c;
    int result;
    (void)state;

    cluster_init(&c, 4, 3);
    cluster_bootstrap(&c);
    cluster_grow(&c, 3);
    struct node *leader = cluster_leader(&c);
    raft_core_remove(leader->core, &proposal_new(leader, &result)->raft, leader->id);
    assert_int_equal(cluster_wait(&c, &result, 5), -EINVAL);
    for (uint32_t id = 1; id <= 3; id++)
        assert_int_equal(node_assign(leader, id, RAFT_CORE_STANDBY), -EINVAL);
    cluster_deinit(&c);
}

struct transferred {
    struct cluster *cluster;
    uint32_t to;
};

static bool leads_now(void *arg)
{
    struct transferred *t = arg;
    return cluster_leader(t->cluster) == &t->cluster->nodes[t->to];
}

static void the_lead_can_be_handed_over(void **state)
{
    struct cluster c;
    (void)state;

    cluster_init(&c, 5, 3);
    cluster_bootstrap(&c);
    cluster_grow(&c, 3);
    struct node *leader = cluster_leader(&c);
    struct transferred t = {&c, leader->id == 3 ? 2 : 3};
    assert_int_equal(raft_core_transfer(leader->core, t.to), 0);
    assert_true(sim_run_until_true(c.sim, leads_now, &t, sim_now(c.sim) + 5 * NS_PER_S));
    assert_false(leader->leading);
    cluster_deinit(&c);
}

/* The other one was sent the last entry too, but still writes it, and would refuse (G4). */
static void the_lead_goes_to_a_voter_that_has_stored_everything(void **state)
{
    (void)state;
    for (uint32_t slow = 2; slow <= 3; slow++) {
        struct cluster c;
        int result;
        cluster_init(&c, 5, 3);
        cluster_bootstrap(&c);
        cluster_grow(&c, 3);
        struct node *leader = cluster_leader(&c);
        struct transferred t = {&c, 5 - slow};
        assert_int_equal(leader->id, 1);
        cluster_await_even(&c);
        sim_disk_set_slow(c.nodes[slow].host, 1, 1, 200 * NS_PER_MS);
        node_propose(leader, &result);
        assert_int_equal(cluster_wait(&c, &result, 5), 0);
        assert_int_equal(raft_core_transfer(leader->core, 0), 0);
        assert_true(sim_run_until_true(c.sim, leads_now, &t, sim_now(c.sim) + 150 * NS_PER_MS));
        cluster_deinit(&c);
    }
}

static void propose_and_wait(struct cluster *c, int count)
{
    int result;

    for (int i = 0; i < count; i++) {
        node_propose(cluster_await_leader(c), &result);
        if (cluster_wait(c, &result, 5) != 0)
            i--;
    }
}

static void a_new_member_is_brought_up_by_a_snapshot(void **state)
{
    struct cluster c;
    struct raft_core_status status;
    (void)state;

    cluster_init(&c, 6, 3);
    c.snapshot_entries = 40;
    c.trailing_entries = 10;
    cluster_bootstrap(&c);
    cluster_await_leader(&c);
    propose_and_wait(&c, 200);
    cluster_grow(&c, 3);
    propose_and_wait(&c, 5);
    cluster_await_even(&c);
    raft_core_status(c.nodes[3].core, &status);
    assert_true(status.snapshot_index > 100);

    /* And it has it on disk. */
    node_crash(&c.nodes[3], true);
    assert_int_equal(node_start(&c.nodes[3]), 0);
    assert_true(c.nodes[3].count > 100);
    cluster_await_even(&c);
    cluster_deinit(&c);
}

static void entries_and_snapshots_larger_than_a_frame_arrive(void **state)
{
    struct cluster c;
    (void)state;

    cluster_init(&c, 7, 3);
    c.value_bytes = 200 << 10;
    cluster_bootstrap(&c);
    cluster_await_leader(&c);
    propose_and_wait(&c, 12);
    cluster_grow(&c, 2); /* one message of more than 2 MiB brings it level */
    cluster_await_even(&c);
    cluster_deinit(&c);
}

/* The core sends all that is missing in one message. */
static void a_member_that_misses_more_than_a_message_holds_catches_up(void **state)
{
    struct cluster c;
    (void)state;

    cluster_init(&c, 7, 2);
    c.value_bytes = RAFT_ENTRY_MAX;
    cluster_bootstrap(&c);
    cluster_await_leader(&c);
    propose_and_wait(&c, RAFT_MESSAGE_MAX / RAFT_ENTRY_MAX + 10);
    cluster_grow(&c, 2);
    cluster_await_even(&c);
    cluster_deinit(&c);
}

static void a_node_whose_disk_fails_stops_and_the_others_go_on(void **state)
{
    (void)state;

    for (uint32_t i = 0; i < 6; i++) {
        int error = i % 2 == 0 ? sim_disk_failure(i) : sim_disk_no_room(i / 2);
        for (int op = SIM_DISK_WRITE; op <= SIM_DISK_FLUSH; op++) {
            struct cluster c;
            int result;
            cluster_init(&c, 8 + i, 3);
            cluster_bootstrap(&c);
            cluster_grow(&c, 3);
            struct node *leader = cluster_leader(&c);
            sim_disk_fail(leader->host, "raft/log", (enum sim_disk_op)op, 3, error, false);
            for (int k = 0; k < 6; k++)
                node_propose(leader, NULL);
            sim_run_until(c.sim, sim_now(c.sim) + 2 * NS_PER_S);
            assert_int_equal(leader->fatal, i % 2 == 0 ? -EIO : -ENOSPC);
            node_crash(leader, false);
            sim_disk_clear_faults(leader->host);
            node_propose(cluster_await_leader(&c), &result);
            assert_int_equal(cluster_wait(&c, &result, 5), 0);
            assert_int_equal(node_start(leader), 0);
            cluster_await_even(&c);
            cluster_check_acked(&c);
            cluster_deinit(&c);
        }
    }
}

/* `op`: where the quota is reached. */
static void fill_and_empty(enum sim_disk_op op, uint64_t after)
{
    struct cluster c;
    struct raft_core_status s;

    cluster_init(&c, 21, 1);
    c.snapshot_entries = 40;
    c.trailing_entries = 5;
    cluster_bootstrap(&c);
    struct node *n = &c.nodes[1];
    sim_disk_fail(n->host, "raft/snap", op, after, EDQUOT, false);
    propose_and_wait(&c, 100);
    raft_core_status(n->core, &s);
    assert_int_equal(s.snapshot_index, 0);
    assert_int_equal(n->fatal, 0);
    sim_disk_clear_faults(n->host);
    propose_and_wait(&c, 20);
    raft_core_status(n->core, &s);
    assert_true(s.snapshot_index > 100);
    sim_disk_fail(n->host, "raft/snap", SIM_DISK_FLUSH, 0, EIO, false);
    for (int i = 0; i < 60; i++)
        node_propose(n, NULL);
    sim_run_until(c.sim, sim_now(c.sim) + NS_PER_S);
    assert_int_equal(n->fatal, -EIO);
    cluster_deinit(&c);
}

static void a_snapshot_that_finds_no_room_is_tried_again_later(void **state)
{
    (void)state;
    fill_and_empty(SIM_DISK_WRITE, 0);
    fill_and_empty(SIM_DISK_FLUSH, 0);
    for (uint64_t after = 0; after < 4; after++) /* make it, reserve its room, name it, sync that */
        fill_and_empty(SIM_DISK_NAME, after);
}

/* The core alone takes it for committed after a restart. */
static void a_change_that_was_not_committed_is_forgotten_also_after_a_restart(void **state)
{
    struct cluster c;
    struct raft_core_status s;
    int result;
    (void)state;

    cluster_init(&c, 20, 4);
    cluster_bootstrap(&c);
    cluster_grow(&c, 3);
    propose_and_wait(&c, 5);
    cluster_await_even(&c);
    struct node *old = cluster_leader(&c);
    for (uint32_t id = 1; id <= 3; id++) {
        sim_net_cut(c.sim, old->id, id, id != old->id);
        sim_net_cut(c.sim, id, old->id, id != old->id);
    }
    raft_core_assign(old->core, &proposal_new(old, &result)->raft, 4, RAFT_CORE_STANDBY);
    sim_run_until(c.sim, sim_now(c.sim) + 200 * NS_PER_MS);
    raft_core_status(old->core, &s);
    assert_int_equal(s.members_count, 4);
    node_crash(old, true);
    assert_int_equal(node_start(old), 0);
    raft_core_status(old->core, &s);
    assert_int_equal(s.members_count, 4); /* in its log, and on its disk */
    sim_net_heal_all(c.sim);
    node_crash(old, true);
    propose_and_wait(&c, 3);
    assert_int_equal(node_start(old), 0);
    propose_and_wait(&c, 3);
    cluster_await_even(&c);
    raft_core_status(old->core, &s);
    assert_int_equal(s.members_count, 3);
    cluster_deinit(&c);
}

static void hand_over(struct cluster *c, uint32_t to)
{
    struct transferred t = {c, to};

    if (leads_now(&t))
        return;
    assert_int_equal(raft_core_transfer(cluster_leader(c)->core, to), 0);
    assert_true(sim_run_until_true(c->sim, leads_now, &t, sim_now(c->sim) + 5 * NS_PER_S));
}

/* The entry of the members before is in nobody's log any more, only in snapshots. `meanwhile`: what
 * the others write; if it is much, they replace the log by a snapshot. */
static void take_a_change_back(uint64_t seed, bool restarts, int meanwhile)
{
    struct cluster c;
    struct raft_core_status s;
    int result;

    cluster_init(&c, seed, 4);
    c.snapshot_entries = 40;
    c.trailing_entries = 5;
    cluster_bootstrap(&c);
    cluster_grow(&c, 3);
    propose_and_wait(&c, 100);
    cluster_await_even(&c);
    struct node *old = cluster_leader(&c);
    for (uint32_t id = 1; id <= 3; id++) {
        sim_net_cut(c.sim, old->id, id, id != old->id);
        sim_net_cut(c.sim, id, old->id, id != old->id);
    }
    raft_core_assign(old->core, &proposal_new(old, &result)->raft, 4, RAFT_CORE_STANDBY);
    sim_run_until(c.sim, sim_now(c.sim) + 200 * NS_PER_MS);
    raft_core_status(old->core, &s);
    assert_int_equal(s.members_count, 4);
    assert_true(s.snapshot_index > 60);
    if (restarts) {
        node_crash(old, true);
        assert_int_equal(node_start(old), 0);
    }
    propose_and_wait(&c, meanwhile);
    sim_net_heal_all(c.sim);
    propose_and_wait(&c, 3);
    cluster_await_even(&c);
    raft_core_status(old->core, &s);
    assert_int_equal(s.members_count, 3);

    /* It knows that nothing is left of it: it can make another one, and snapshots. */
    hand_over(&c, old->id);
    assert_int_equal(node_assign(old, 4, RAFT_CORE_STANDBY), 0);
    propose_and_wait(&c, 100);
    raft_core_status(old->core, &s);
    assert_int_equal(s.members_count, 4);
    assert_true(s.snapshot_index > s.last_index - 60);
    cluster_deinit(&c);
}

static void a_change_is_taken_back_long_after_the_one_before(void **state)
{
    (void)state;
    for (uint64_t seed = 50; seed < 54; seed++) {
        take_a_change_back(seed, false, 3);
        take_a_change_back(seed, true, 3);
    }
}

static void a_snapshot_of_the_leader_takes_a_change_back(void **state)
{
    (void)state;
    for (uint64_t seed = 60; seed < 64; seed++) {
        take_a_change_back(seed, false, 100);
        take_a_change_back(seed, true, 100);
    }
}

/* One other has the entry that makes node 4 a voter, and 4 itself has not. It is needed: 1 is gone,
 * and who has less in its log is not elected. */
static void who_does_not_know_yet_that_it_is_a_voter_votes(void **state)
{
    struct cluster c;
    int result;
    (void)state;

    cluster_init(&c, 70, 4);
    cluster_bootstrap(&c);
    cluster_grow(&c, 3);
    assert_int_equal(node_start(&c.nodes[4]), 0);
    hand_over(&c, 1);
    assert_int_equal(node_assign(&c.nodes[1], 4, RAFT_CORE_STANDBY), 0);
    propose_and_wait(&c, 3);
    cluster_await_even(&c);
    sim_net_cut(c.sim, 1, 3, true);
    sim_net_cut(c.sim, 1, 4, true);
    raft_core_assign(c.nodes[1].core, &proposal_new(&c.nodes[1], &result)->raft, 4,
                     RAFT_CORE_VOTER);
    sim_run_until(c.sim, sim_now(c.sim) + 50 * NS_PER_MS);
    assert_int_equal(result, PENDING);
    node_crash(&c.nodes[1], false);
    propose_and_wait(&c, 3);
    cluster_await_even(&c);
    cluster_deinit(&c);
}

/* ---- Elections that go wrong ---- */

/* Only these reach each other: a bit for each id. */
static void keep_together(struct cluster *c, uint32_t ids)
{
    for (uint32_t a = 1; a <= c->nodes_count; a++) {
        for (uint32_t b = 1; b <= c->nodes_count; b++)
            sim_net_cut(c->sim, a, b, a != b && (ids >> a & ids >> b & 1) == 0);
    }
}

static struct raft_core_status status_of(struct cluster *c, uint32_t id)
{
    struct raft_core_status s;

    raft_core_status(c->nodes[id].core, &s);
    return s;
}

struct election {
    struct cluster *cluster;
    uint64_t term_before;
    uint32_t winner;
};

static bool is_won(void *arg)
{
    struct election *e = arg;

    for (uint32_t id = 1; id <= e->cluster->nodes_count; id++) {
        const struct raft_core_status s = status_of(e->cluster, id);
        if (s.state == RAFT_CORE_LEADER && s.term > e->term_before)
            e->winner = id;
    }
    return e->winner != 0;
}

/* Returns at the moment when one of them has won, before anybody has heard of it. */
static uint32_t elect_among(struct cluster *c, uint32_t ids, uint64_t term_before)
{
    struct election e = {c, term_before, 0};

    keep_together(c, ids);
    assert_true(sim_run_until_true(c->sim, is_won, &e, sim_now(c->sim) + 20 * NS_PER_S));
    return e.winner;
}

/* Of one who has just won. Its voters lose power, and with it what was on its way to them. */
static void reach_only_node_3(struct cluster *c, uint32_t leader, uint32_t voters)
{
    keep_together(c, 1U << leader | 1 << 3);
    for (uint32_t id = 1; id <= c->nodes_count; id++) {
        if ((voters >> id & 1) != 0)
            node_crash(&c->nodes[id], true);
    }
    sim_run_until(c->sim, sim_now(c->sim) + 280 * NS_PER_MS);
    assert_int_equal(status_of(c, 3).leader, leader);
    for (uint32_t id = 1; id <= c->nodes_count; id++) {
        if (c->nodes[id].loop == NULL)
            assert_int_equal(node_start(&c->nodes[id]), 0);
    }
}

static void five_voters_under_the_first(struct cluster *c, uint64_t seed)
{
    cluster_init(c, seed, 5);
    cluster_bootstrap(c);
    cluster_grow(c, 5);
    hand_over(c, 1);
    propose_and_wait(c, 3);
    cluster_await_even(c);
}

/* While node 3 writes an entry, a second leader replaces it, and a third brings it back. */
static void an_entry_that_comes_back_while_it_is_written_counts_once(void **state)
{
    struct cluster c;
    (void)state;

    five_voters_under_the_first(&c, 80);
    keep_together(&c, 1 << 1 | 1 << 3);
    sim_disk_set_slow(c.nodes[3].host, 1, 1, 60 * NS_PER_S);
    node_propose(&c.nodes[1], NULL);
    sim_run_until(c.sim, sim_now(c.sim) + 20 * NS_PER_MS);
    sim_disk_clear_faults(c.nodes[3].host);

    const uint32_t others = 1 << 2 | 1 << 4 | 1 << 5;
    const uint32_t second = elect_among(&c, others, status_of(&c, 1).term);
    const uint32_t voters = others & ~(1U << second);
    reach_only_node_3(&c, second, voters);
    assert_int_equal(elect_among(&c, voters | 1 << 1 | 1 << 3, status_of(&c, second).term), 1);
    propose_and_wait(&c, 1);
    assert_true(c.nodes[3].count < c.history_count); /* it still writes */

    sim_net_heal_all(c.sim);
    cluster_await_even(&c);
    hand_over(&c, 3);
    propose_and_wait(&c, 3);
    cluster_await_even(&c);
    cluster_deinit(&c);
}

static void on_sent(struct raft_io_send *req, int status)
{
    *(int *)req->data = status;
}

/* Or they could be cut and come back while the send holds them (G15). */
static void entries_are_given_back_before_they_are_sent(void **state)
{
    const struct raft_message entries = {.type = RAFT_IO_APPEND_ENTRIES, .server_id = 2},
                              vote = {.type = RAFT_IO_REQUEST_VOTE, .server_id = 2};
    int results[2] = {-1, -1};
    struct raft_io_send sends[2] = {{.data = &results[0]}, {.data = &results[1]}};
    struct raft_transport t;
    struct cluster c;
    (void)state;

    cluster_init(&c, 84, 2);
    cluster_bootstrap(&c);
    propose_and_wait(&c, 1);
    keep_together(&c, 0);
    raft_transport_init(&t, c.nodes[1].loop, c.nodes[1].net);
    raft_transport_send(&t, &sends[0], &entries, on_sent);
    raft_transport_send(&t, &sends[1], &vote, on_sent);
    assert_int_equal(results[0], -1);
    sim_run_until(c.sim, sim_now(c.sim) + NS_PER_MS);
    assert_int_equal(results[0], 0);
    assert_int_equal(results[1], -1);
    sim_run_until(c.sim, sim_now(c.sim) + 5 * NS_PER_S);
    assert_int_equal(results[1], RAFT_NOCONNECTION);
    raft_transport_deinit(&t);
    cluster_deinit(&c);
}

/* Node 3 gets several changes at once, from a leader that does not know yet what is committed. */
static void only_the_last_of_several_changes_is_taken_back(void **state)
{
    struct cluster c;
    (void)state;

    cluster_init(&c, 82, 5);
    cluster_bootstrap(&c);
    cluster_grow(&c, 3);
    hand_over(&c, 1);
    propose_and_wait(&c, 3);
    node_crash(&c.nodes[3], false);
    for (uint32_t id = 4; id <= 5; id++) {
        assert_int_equal(node_start(&c.nodes[id]), 0);
        assert_int_equal(node_assign(&c.nodes[1], id, RAFT_CORE_VOTER), 0);
    }
    propose_and_wait(&c, 1);
    sim_run_until(c.sim, sim_now(c.sim) + NS_PER_S);
    keep_together(&c, 0);
    raft_core_remove(c.nodes[1].core, &proposal_new(&c.nodes[1], NULL)->raft, 2);
    sim_run_until(c.sim, sim_now(c.sim) + 100 * NS_PER_MS);
    node_crash(&c.nodes[1], true);
    assert_int_equal(node_start(&c.nodes[1]), 0);
    assert_int_equal(node_start(&c.nodes[3]), 0);

    assert_int_equal(elect_among(&c, 1 << 1 | 1 << 4 | 1 << 5, status_of(&c, 1).term), 1);
    reach_only_node_3(&c, 1, 1 << 4 | 1 << 5);
    assert_int_equal(status_of(&c, 3).members_count, 4);
    elect_among(&c, 1 << 2 | 1 << 4 | 1 << 5, status_of(&c, 1).term);
    propose_and_wait(&c, 1);
    sim_net_heal_all(c.sim);
    cluster_await_even(&c);
    assert_int_equal(status_of(&c, 3).members_count, 5);
    cluster_deinit(&c);
}

static bool installs(void *arg)
{
    const struct node *n = arg;
    const struct raft_core_status s = status_of(n->cluster, n->id);

    return s.last_index > 300 && s.snapshot_index == 0;
}

/* While it installs, node 3 tells the next leader that it has nothing. That one has an older snapshot, or none. */
static void who_installs_while_the_lead_changes_catches_up(void **state)
{
    (void)state;
    for (uint32_t entries_of_2 = 0; entries_of_2 <= 250; entries_of_2 += 250) {
        struct cluster c;
        cluster_init(&c, 83, 3);
        c.snapshot_entries = 320;
        c.trailing_entries = 2;
        cluster_bootstrap(&c);
        cluster_grow(&c, 3);
        c.snapshot_entries = entries_of_2;
        c.trailing_entries = 200;
        node_crash(&c.nodes[2], false);
        assert_int_equal(node_start(&c.nodes[2]), 0);
        node_crash(&c.nodes[3], false);
        propose_and_wait(&c, 350);
        hand_over(&c, 1);

        assert_int_equal(node_start(&c.nodes[3]), 0);
        assert_true(
            sim_run_until_true(c.sim, installs, &c.nodes[3], sim_now(c.sim) + 5 * NS_PER_S));
        sim_disk_stick(c.nodes[3].host, NS_PER_S);
        sim_run_until(c.sim, sim_now(c.sim) + 10 * NS_PER_MS);
        hand_over(&c, 2);
        sim_run_until(c.sim, sim_now(c.sim) + 60 * NS_PER_MS);
        assert_true(installs(&c.nodes[3]));
        /* A snapshot that comes during the installation is dropped, and sent again after 10 s. */
        if (!sim_run_until_true(c.sim, cluster_is_even, &c, sim_now(c.sim) + 12 * NS_PER_S))
            cluster_fail(&c, "node 3 does not catch up");
        cluster_deinit(&c);
    }
}

/* Node 3 takes its leader for dead, and never hears an answer. What it sends arrives. */
static void a_candidate_that_hears_nobody_deposes_one_leader_at_most(void **state)
{
    struct cluster c;
    (void)state;

    five_voters_under_the_first(&c, 81);
    const uint64_t term = status_of(&c, 1).term;
    for (uint32_t id = 1; id <= 5; id++)
        sim_net_cut(c.sim, id, 3, id != 3);
    raft_core_peer_refused(c.nodes[3].core, 1);
    sim_run_until(c.sim, sim_now(c.sim) + 20 * NS_PER_S);
    assert_int_equal(status_of(&c, 3).term, term + 1);
    assert_in_range(status_of(&c, cluster_await_leader(&c)->id).term, term + 1, term + 3);
    cluster_deinit(&c);
}

/* ---- A damaged log ---- */

/* A dead node's log, looked at. */
static void damage(struct node *n, uint64_t index, bool copy_too)
{
    struct raft_log_disk log;
    struct loop *l = sim_loop_create(n->host);
    struct raft_log_config config = {.loop = l, .dir = "raft", .segment_size = CLUSTER_SEGMENT};
    char path[64];

    assert_int_equal(raft_log_open(&log, &config), 0);
    const struct raft_log_record *r = raft_log_get(&log, index);
    assert_non_null(r);
    uint64_t first = 0;
    for (uint32_t i = 0; i < log.segments_count; i++) {
        if (log.segments[i].number == r->segment)
            first = log.segments[i].first_index;
    }
    uint64_t at = (uint64_t)r->page * RAFT_LOG_PAGE + RAFT_LOG_HEADER + 2;
    uint64_t slot = 2 * RAFT_LOG_PAGE + (index - first) * RAFT_LOG_HEADER + 20;
    snprintf(path, sizeof(path), "raft/log/%016llx", (unsigned long long)r->segment);
    sim_host_crash(n->host, true);
    raft_log_close(&log);
    loop_destroy(l);
    assert_int_equal(sim_disk_flip(n->host, path, at * 8), 0);
    if (copy_too)
        assert_int_equal(sim_disk_flip(n->host, path, slot * 8), 0);
}

static struct node *a_follower(struct cluster *c)
{
    struct node *leader = cluster_leader(c);
    return &c->nodes[leader->id % c->nodes_count + 1];
}

static uint64_t last_index(struct node *n)
{
    struct raft_core_status s;
    raft_core_status(n->core, &s);
    return s.last_index;
}

static bool has_heard_of_a_term(void *arg)
{
    struct node *n = arg;
    struct raft_core_status s;

    raft_core_status(n->core, &s);
    return s.term > s.last_term;
}

/* Who has voted may know a later term than who has more entries. */
static void the_term_of_the_last_entry_is_not_the_term_of_the_server(void **state)
{
    struct cluster c;
    struct raft_core_status s;
    (void)state;

    cluster_init(&c, 23, 3);
    cluster_bootstrap(&c);
    cluster_grow(&c, 3);
    propose_and_wait(&c, 3);
    cluster_await_even(&c);
    struct node *old = cluster_leader(&c), *voter = &c.nodes[old->id == 3 ? 2 : 3];
    raft_core_status(old->core, &s);
    const uint64_t term = s.last_term;
    assert_int_equal(s.term, term);
    node_crash(old, true);
    assert_true(
        sim_run_until_true(c.sim, has_heard_of_a_term, voter, sim_now(c.sim) + 9 * NS_PER_S));
    node_crash(voter, true);
    assert_int_equal(node_start(voter), 0);
    raft_core_status(voter->core, &s);
    assert_int_equal(s.last_term, term);
    assert_true(s.term > term);
    cluster_deinit(&c);
}

/* It sends entries before its own disk has them, and may lose those. What it writes in their place
 * must not be taken for the same. */
static void a_single_voter_that_loses_power_is_followed_by_its_standby(void **state)
{
    struct cluster c;
    (void)state;

    cluster_init(&c, 22, 2);
    cluster_bootstrap(&c);
    cluster_await_leader(&c);
    assert_int_equal(node_start(&c.nodes[2]), 0);
    assert_int_equal(node_assign(&c.nodes[1], 2, RAFT_CORE_STANDBY), 0);
    for (uint64_t i = 0; i < 40; i++) {
        propose_and_wait(&c, 1);
        cluster_await_even(&c);
        sim_disk_set_slow(c.nodes[1].host, 1, 1, 50 * NS_PER_MS);
        for (int k = 0; k < 3; k++)
            node_propose(&c.nodes[1], NULL);
        sim_run_until(c.sim, sim_now(c.sim) + (1 + i) * NS_PER_MS / 2);
        node_crash(&c.nodes[1], true);
        sim_disk_set_slow(c.nodes[1].host, 0, 1, 0);
        assert_int_equal(node_start(&c.nodes[1]), 0);
        propose_and_wait(&c, 5);
        cluster_await_even(&c);
    }
    cluster_check_acked(&c);
    cluster_deinit(&c);
}

static void a_corrupt_entry_is_fetched_from_a_peer(void **state)
{
    (void)state;
    for (uint64_t back = 0; back < 20; back++) {
        for (int copy_too = 0; copy_too <= (back > 0); copy_too++) {
            struct cluster c;
            struct raft_core_status s;
            cluster_init(&c, 30 + back, 3);
            cluster_bootstrap(&c);
            cluster_grow(&c, 3);
            propose_and_wait(&c, 15);
            cluster_await_even(&c);
            struct node *n = a_follower(&c);
            uint64_t index = last_index(n) - back;
            node_crash(n, true);
            damage(n, index, copy_too);
            assert_int_equal(node_start(n), 0);
            raft_core_status(n->core, &s);
            assert_int_equal(s.state, RAFT_CORE_DOWN); /* it does not vote */
            assert_true(sim_run_until_true(c.sim, node_is_up, n, sim_now(c.sim) + 20 * NS_PER_S));
            cluster_await_even(&c);
            node_crash(n, true);
            assert_int_equal(node_start(n), 0);
            raft_core_status(n->core, &s);
            assert_int_not_equal(s.state, RAFT_CORE_DOWN);
            cluster_await_even(&c);
            cluster_check_acked(&c);
            cluster_deinit(&c);
        }
    }
}

/* The peers have only a snapshot of it any more. */
static void a_corrupt_entry_is_covered_by_a_peers_snapshot(void **state)
{
    struct cluster c;
    (void)state;

    cluster_init(&c, 60, 3);
    c.value_bytes = 60000; /* so that logs are really shortened */
    c.snapshot_entries = 20;
    c.trailing_entries = 2;
    cluster_bootstrap(&c);
    cluster_grow(&c, 3);
    propose_and_wait(&c, 5);
    cluster_await_even(&c);
    struct node *n = a_follower(&c);
    uint64_t index = last_index(n) - 1;
    node_crash(n, true);
    hand_over(&c, 6 - n->id - cluster_leader(&c)->id);
    propose_and_wait(&c, 150);
    damage(n, index, false);
    assert_int_equal(node_start(n), 0);
    assert_true(sim_run_until_true(c.sim, node_is_up, n, sim_now(c.sim) + 20 * NS_PER_S));
    assert_true(status_of(&c, n->id).term >= status_of(&c, n->id).last_term);
    assert_true(n->count > 100);
    cluster_await_even(&c);
    cluster_check_acked(&c);
    cluster_deinit(&c);
}

static void begin_with_three(struct cluster *c)
{
    cluster_bootstrap(c);
    cluster_grow(c, 3);
    hand_over(c, 1);
    propose_and_wait(c, 5);
    cluster_await_even(c);
}

static void end_when_mended(struct cluster *c, struct node *n)
{
    assert_int_equal(node_start(n), 0);
    assert_true(sim_run_until_true(c->sim, node_is_up, n, sim_now(c->sim) + 20 * NS_PER_S));
    propose_and_wait(c, 1);
    cluster_await_even(c);
    cluster_check_acked(c);
    cluster_deinit(c);
}

static void a_damaged_snapshot_of_one_peer_leaves_that_of_the_other(void **state)
{
    (void)state;
    for (uint32_t bad = 1; bad <= 3; bad += 2) {
        struct cluster c;
        char path[64];
        cluster_init(&c, 60, 3);
        c.value_bytes = 60000;
        c.snapshot_entries = 20;
        c.trailing_entries = 2;
        begin_with_three(&c);
        struct node *n = &c.nodes[2];
        const uint64_t index = last_index(n) - 1;
        node_crash(n, true);
        propose_and_wait(&c, 150);
        sim_run_until(c.sim, sim_now(c.sim) + NS_PER_S);
        damage(n, index, false);
        snprintf(path, sizeof(path), "raft/snap/%016llx",
                 (unsigned long long)status_of(&c, bad).snapshot_index);
        assert_int_equal(sim_disk_flip(c.nodes[bad].host, path, (2 * RAFT_LOG_PAGE + 20) * 8), 0);
        assert_int_equal(node_start(n), 0);
        assert_true(sim_run_until_true(c.sim, node_is_up, n, sim_now(c.sim) + 20 * NS_PER_S));
        cluster_deinit(&c);
    }
}

static void a_leader_replaces_a_snapshot_that_it_cannot_read(void **state)
{
    (void)state;
    for (int is_deleted = 0; is_deleted <= 1; is_deleted++) {
        struct cluster c;
        struct node *leader = &c.nodes[1], *late = &c.nodes[2];
        char path[64];
        cluster_init(&c, 61, 3);
        c.snapshot_entries = 40;
        c.trailing_entries = 2;
        begin_with_three(&c);
        node_crash(late, true);
        while (last_index(leader) < 80)
            propose_and_wait(&c, 1);
        sim_run_until(c.sim, sim_now(c.sim) + NS_PER_S);
        assert_int_equal(status_of(&c, 1).snapshot_index, 80); /* and no entry follows it */
        snprintf(path, sizeof(path), "raft/snap/%016x", 80);
        assert_int_equal(is_deleted ? loop_unlink(leader->loop, path)
                                    : sim_disk_flip(leader->host, path, 2 * RAFT_LOG_PAGE * 8),
                         0);

        assert_int_equal(node_start(late), 0);
        cluster_await_even(&c);
        propose_and_wait(&c, 20);
        assert_int_equal(status_of(&c, 1).snapshot_index, 81); /* the usual interval is back */
        propose_and_wait(&c, 100);
        assert_int_equal(leader->fatal, 0);
        node_crash(leader, true);
        cluster_await_leader(&c);
        end_when_mended(&c, leader);
    }
}

/* Nothing is left to check a peer's entry against. */
static void a_snapshot_covers_an_unknown_entry_that_peers_still_have(void **state)
{
    struct cluster c;
    (void)state;

    cluster_init(&c, 5, 3);
    c.snapshot_entries = 40;
    begin_with_three(&c);
    struct node *n = &c.nodes[2];
    const uint64_t index = last_index(n);
    node_crash(n, true);
    damage(n, index, true);
    propose_and_wait(&c, 100);
    end_when_mended(&c, n);
}

struct first_flush {
    struct sim_host *host;
    struct sim_image *image; /* of the first segment, before it */
};

static const char first_segment[] = "raft/log/0000000000000001";

static void on_disk_op(void *arg, enum sim_disk_op op)
{
    struct first_flush *f = arg;

    if (op == SIM_DISK_FLUSH && f->image == NULL)
        f->image = sim_image_take(f->host, first_segment);
}

/* Of the copies that the cut wipes, only those in the first two sectors are gone. */
static void power_may_be_lost_while_a_corrupt_entry_is_cut_away(void **state)
{
    struct sim_page_choice choices[16] = {0};
    struct cluster c;
    (void)state;

    cluster_init(&c, 1, 3);
    begin_with_three(&c);
    struct node *old = &c.nodes[1];
    struct first_flush flush = {.host = old->host};
    const uint64_t index = last_index(old) + 1;
    keep_together(&c, 1 << 2 | 1 << 3);
    for (int i = 0; i < 70; i++)
        node_propose(old, NULL);
    sim_run_until(c.sim, sim_now(c.sim) + NS_PER_S);
    node_crash(old, true);
    sim_net_heal_all(c.sim);
    damage(old, index, false);
    propose_and_wait(&c, 1);
    assert_int_equal(node_start(old), 0);
    sim_disk_watch(old->host, on_disk_op, &flush);
    assert_true(sim_run_until_true(c.sim, node_is_up, old, sim_now(c.sim) + 20 * NS_PER_S));
    sim_disk_watch(old->host, NULL, NULL);
    node_crash(old, true);

    const uint32_t pages = sim_image_open_pages(flush.image);
    assert_in_range(pages, 2, COUNT_OF(choices));
    for (uint32_t i = 0; i < pages; i++) {
        if (sim_image_page(flush.image, i) == 2)
            memset(choices[i].sectors, (int)sim_image_contents(flush.image, i) - 1, 2);
    }
    assert_int_equal(sim_image_put(old->host, first_segment, flush.image, choices, true), 0);
    sim_image_free(flush.image);
    end_when_mended(&c, old);
}

/* A leader's own entry, which it could give to nobody, goes bad; the others have gone on. */
static void a_corrupt_entry_that_no_majority_holds_is_cut_away(void **state)
{
    struct cluster c;
    (void)state;

    cluster_init(&c, 61, 3);
    cluster_bootstrap(&c);
    cluster_grow(&c, 3);
    propose_and_wait(&c, 5);
    cluster_await_even(&c);
    struct node *old = cluster_leader(&c);
    for (uint32_t id = 1; id <= 3; id++) {
        sim_net_cut(c.sim, old->id, id, id != old->id);
        sim_net_cut(c.sim, id, old->id, id != old->id);
    }
    for (int i = 0; i < 4; i++)
        node_propose(old, NULL);
    sim_run_until(c.sim, sim_now(c.sim) + NS_PER_S);
    uint64_t index = last_index(old) - 1;
    node_crash(old, true);
    sim_net_heal_all(c.sim);
    damage(old, index, false);
    propose_and_wait(&c, 1);
    assert_int_equal(node_start(old), 0);
    assert_true(sim_run_until_true(c.sim, node_is_up, old, sim_now(c.sim) + 20 * NS_PER_S));
    propose_and_wait(&c, 3);
    cluster_await_even(&c);
    cluster_check_acked(&c);
    cluster_deinit(&c);
}

/* The peer that may hold it is away: nothing is decided without it. */
static void a_server_with_a_corrupt_log_waits_for_those_who_know(void **state)
{
    struct cluster c;
    (void)state;

    cluster_init(&c, 62, 3);
    cluster_bootstrap(&c);
    cluster_grow(&c, 3);
    propose_and_wait(&c, 5);
    cluster_await_even(&c);
    /* An entry on two of three, one of which goes bad; the third never heard of it. */
    struct node *leader = cluster_leader(&c), *n = a_follower(&c);
    struct node *third = &c.nodes[6 - leader->id - n->id];
    node_crash(third, true);
    propose_and_wait(&c, 1);
    uint64_t index = last_index(leader);
    sim_run_until(c.sim, sim_now(c.sim) + NS_PER_S);
    node_crash(n, true);
    node_crash(leader, true);
    damage(n, index, false);
    assert_int_equal(node_start(n), 0);
    assert_int_equal(node_start(third), 0);
    assert_false(sim_run_until_true(c.sim, node_is_up, n, sim_now(c.sim) + 30 * NS_PER_S));
    assert_null(cluster_leader(&c));
    assert_int_equal(node_start(leader), 0);
    assert_true(sim_run_until_true(c.sim, node_is_up, n, sim_now(c.sim) + 30 * NS_PER_S));
    cluster_await_even(&c);
    cluster_check_acked(&c);
    cluster_deinit(&c);
}

static void a_single_server_with_a_corrupt_log_does_not_start(void **state)
{
    struct cluster c;
    (void)state;

    cluster_init(&c, 63, 1);
    cluster_bootstrap(&c);
    cluster_await_leader(&c);
    propose_and_wait(&c, 5);
    struct node *n = &c.nodes[1];
    node_crash(n, true);
    damage(n, 4, false);
    assert_int_equal(node_start(n), -EBADMSG);
    cluster_deinit(&c);
}

static void a_member_that_cannot_take_a_snapshot_in_stops(void **state)
{
    struct cluster c;
    (void)state;

    cluster_init(&c, 6, 3);
    c.snapshot_entries = 40;
    c.trailing_entries = 10;
    cluster_bootstrap(&c);
    cluster_grow(&c, 3);
    struct node *n = a_follower(&c);
    node_crash(n, false);
    propose_and_wait(&c, 200);
    assert_int_equal(node_start(n), 0);
    n->restore_error = -ENOMEM;
    /* libraft loses 16 bytes when a restore fails. A real node ends then. */
    LEAKS_EXCUSED(sim_run_until(c.sim, sim_now(c.sim) + 10 * NS_PER_S));
    assert_int_equal(n->fatal, -ENOMEM);
    cluster_deinit(&c);
}

static void raise_term(struct node *n)
{
    struct loop *l = sim_loop_create(n->host);
    struct raft_term_file t;

    assert_int_equal(raft_term_open(&t, l, "raft"), 0);
    assert_int_equal(raft_term_set(&t, t.term + 1), 0);
    sim_host_crash(n->host, false);
    raft_term_close(&t);
    loop_destroy(l);
}

/* A leader that has removed one of the four commits with one other, who may not know of that. */
static void two_of_four_do_not_prove_that_an_entry_is_nobodys(void **state)
{
    struct cluster c;
    (void)state;

    cluster_init(&c, 63, 4);
    cluster_bootstrap(&c);
    cluster_grow(&c, 4);
    hand_over(&c, 1);
    propose_and_wait(&c, 5);
    cluster_await_even(&c);
    for (uint32_t id = 3; id <= 4; id++)
        node_crash(&c.nodes[id], true);
    node_propose(&c.nodes[1], NULL);
    sim_run_until(c.sim, sim_now(c.sim) + 100 * NS_PER_MS);
    const uint64_t index = last_index(&c.nodes[2]);
    for (uint32_t id = 1; id <= 2; id++)
        node_crash(&c.nodes[id], true);
    damage(&c.nodes[2], index, false);
    for (uint32_t id = 3; id <= 4; id++)
        raise_term(&c.nodes[id]);
    for (uint32_t id = 2; id <= 4; id++)
        assert_int_equal(node_start(&c.nodes[id]), 0);
    assert_false(
        sim_run_until_true(c.sim, node_is_up, &c.nodes[2], sim_now(c.sim) + 20 * NS_PER_S));
    assert_int_equal(node_start(&c.nodes[1]), 0);
    assert_true(sim_run_until_true(c.sim, node_is_up, &c.nodes[2], sim_now(c.sim) + 30 * NS_PER_S));
    cluster_deinit(&c);
}

/* Node 1 may have committed it with node 3, whom it was making a voter when it lost power. */
static void the_other_of_two_voters_does_not_prove_that_an_entry_is_nobodys(void **state)
{
    struct cluster c;
    (void)state;

    cluster_init(&c, 64, 3);
    cluster_bootstrap(&c);
    cluster_grow(&c, 2);
    hand_over(&c, 1);
    assert_int_equal(node_start(&c.nodes[3]), 0);
    assert_int_equal(node_assign(&c.nodes[1], 3, RAFT_CORE_STANDBY), 0);
    node_crash(&c.nodes[2], true);
    node_propose(&c.nodes[1], NULL);
    sim_run_until(c.sim, sim_now(c.sim) + 100 * NS_PER_MS);
    const uint64_t index = last_index(&c.nodes[1]);
    node_crash(&c.nodes[1], true);
    node_crash(&c.nodes[3], true);
    damage(&c.nodes[1], index, false);
    for (uint32_t id = 1; id <= 2; id++)
        assert_int_equal(node_start(&c.nodes[id]), 0);
    assert_false(
        sim_run_until_true(c.sim, node_is_up, &c.nodes[1], sim_now(c.sim) + 20 * NS_PER_S));
    assert_int_equal(node_start(&c.nodes[3]), 0);
    assert_true(sim_run_until_true(c.sim, node_is_up, &c.nodes[1], sim_now(c.sim) + 20 * NS_PER_S));
    assert_true(last_index(&c.nodes[1]) >= index);
    cluster_deinit(&c);
}

/* The changes that put node 4 in the place of 2 are corrupt on node 3, and so is an entry that 4 has committed with 3. */
static void a_mended_change_says_who_is_asked_next(void **state)
{
    struct cluster c;
    (void)state;

    cluster_init(&c, 65, 4);
    cluster_bootstrap(&c);
    cluster_grow(&c, 3);
    hand_over(&c, 1);
    const uint64_t before = last_index(&c.nodes[1]);
    assert_int_equal(node_start(&c.nodes[4]), 0);
    assert_int_equal(node_assign(&c.nodes[1], 4, RAFT_CORE_VOTER), 0);
    raft_core_remove(c.nodes[1].core, &proposal_new(&c.nodes[1], NULL)->raft, 2);
    sim_run_until(c.sim, sim_now(c.sim) + 100 * NS_PER_MS);
    const uint64_t changed = last_index(&c.nodes[1]);
    hand_over(&c, 4);
    node_crash(&c.nodes[1], true);
    node_crash(&c.nodes[2], true);
    propose_and_wait(&c, 1);
    const uint64_t index = last_index(&c.nodes[4]);
    node_crash(&c.nodes[3], true);
    node_crash(&c.nodes[4], true);
    for (uint64_t i = before + 1; i <= changed; i++)
        damage(&c.nodes[3], i, false);
    damage(&c.nodes[3], index, false);
    for (uint32_t id = 1; id <= 3; id++)
        assert_int_equal(node_start(&c.nodes[id]), 0);
    assert_false(
        sim_run_until_true(c.sim, node_is_up, &c.nodes[3], sim_now(c.sim) + 20 * NS_PER_S));
    assert_int_equal(node_start(&c.nodes[4]), 0);
    assert_true(sim_run_until_true(c.sim, node_is_up, &c.nodes[3], sim_now(c.sim) + 20 * NS_PER_S));
    assert_true(last_index(&c.nodes[3]) >= index);
    cluster_deinit(&c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(three_voters_agree_and_survive_the_loss_of_one),
        cmocka_unit_test(followers_apply_an_entry_as_soon_as_it_is_committed),
        cmocka_unit_test(a_follower_refuses_proposals_at_once),
        cmocka_unit_test(a_leader_is_elected_with_the_vote_of_a_slow_disk),
        cmocka_unit_test(the_leader_notices_whose_log_hangs),
        cmocka_unit_test(members_come_change_their_role_and_go),
        cmocka_unit_test(a_voter_is_only_removed_and_only_by_another),
        cmocka_unit_test(the_lead_can_be_handed_over),
        cmocka_unit_test(the_lead_goes_to_a_voter_that_has_stored_everything),
        cmocka_unit_test(a_new_member_is_brought_up_by_a_snapshot),
        cmocka_unit_test(entries_and_snapshots_larger_than_a_frame_arrive),
        cmocka_unit_test(a_member_that_misses_more_than_a_message_holds_catches_up),
        cmocka_unit_test(a_node_whose_disk_fails_stops_and_the_others_go_on),
        cmocka_unit_test(a_snapshot_that_finds_no_room_is_tried_again_later),
        cmocka_unit_test(a_change_that_was_not_committed_is_forgotten_also_after_a_restart),
        cmocka_unit_test(a_change_is_taken_back_long_after_the_one_before),
        cmocka_unit_test(a_snapshot_of_the_leader_takes_a_change_back),
        cmocka_unit_test(who_does_not_know_yet_that_it_is_a_voter_votes),
        cmocka_unit_test(an_entry_that_comes_back_while_it_is_written_counts_once),
        cmocka_unit_test(entries_are_given_back_before_they_are_sent),
        cmocka_unit_test(only_the_last_of_several_changes_is_taken_back),
        cmocka_unit_test(who_installs_while_the_lead_changes_catches_up),
        cmocka_unit_test(a_candidate_that_hears_nobody_deposes_one_leader_at_most),
        cmocka_unit_test(the_term_of_the_last_entry_is_not_the_term_of_the_server),
        cmocka_unit_test(a_single_voter_that_loses_power_is_followed_by_its_standby),
        cmocka_unit_test(a_long_log_is_replayed_in_batches),
        cmocka_unit_test(a_corrupt_entry_is_fetched_from_a_peer),
        cmocka_unit_test(a_corrupt_entry_is_covered_by_a_peers_snapshot),
        cmocka_unit_test(a_damaged_snapshot_of_one_peer_leaves_that_of_the_other),
        cmocka_unit_test(a_leader_replaces_a_snapshot_that_it_cannot_read),
        cmocka_unit_test(a_snapshot_covers_an_unknown_entry_that_peers_still_have),
        cmocka_unit_test(power_may_be_lost_while_a_corrupt_entry_is_cut_away),
        cmocka_unit_test(a_corrupt_entry_that_no_majority_holds_is_cut_away),
        cmocka_unit_test(a_server_with_a_corrupt_log_waits_for_those_who_know),
        cmocka_unit_test(a_single_server_with_a_corrupt_log_does_not_start),
        cmocka_unit_test(a_member_that_cannot_take_a_snapshot_in_stops),
        cmocka_unit_test(the_other_of_two_voters_does_not_prove_that_an_entry_is_nobodys),
        cmocka_unit_test(a_mended_change_says_who_is_asked_next),
        cmocka_unit_test(two_of_four_do_not_prove_that_an_entry_is_nobodys),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
