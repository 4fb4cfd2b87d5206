/* A pool on two sites (meta/sites.h): what the state makes of proposals, and what the leader adds. */

#include "tests/unit/meta/meta_state_world.h"

#include <stdio.h>
#include <stdlib.h>

#include "meta/leader/duties.h"
#include "meta/level_replay.h"

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

/* Node N has OSD N, but the witness has none. */
enum { EAST_1 = 1, EAST_2, WEST_1, WEST_2, WITNESS, PGS = 2, DOWN_MS = 2500 };
enum { EAST = 1 << EAST_1 | 1 << EAST_2, WEST = 1 << WEST_1 | 1 << WEST_2, BOTH = EAST | WEST };

static struct world w;

static struct map_pg pg_at(uint32_t number)
{
    struct map_pg g;

    assert_true(state_pg_get(w.state, PG | number, &g));
    return g;
}

static uint32_t members_of(uint32_t number)
{
    const struct map_pg g = pg_at(number);
    uint32_t members = 0;

    for (uint32_t i = 0; i < g.set_count; i++)
        members |= 1u << g.set[i];
    return members;
}

static bool is_led_from(uint32_t number, uint32_t site)
{
    return (site >> pg_at(number).primary & 1) != 0;
}

static void propose(uint32_t number, enum meta_pg_change_kind kind, uint32_t osds)
{
    const struct map_pg g = pg_at(number);
    struct meta_pg_change change = {.kind = kind,
                                    .pg = g.id,
                                    .epoch = g.epoch,
                                    .primary = g.primary,
                                    .primary_incarnation = 1,
                                    .osd_incarnation = 1};
    const struct meta_command c = {.kind = META_PG_CHANGE,
                                   .pg_changes = {.changes_count = 1, .changes = &change}};

    for (uint32_t osd = EAST_1; osd <= WEST_2; osd++) {
        if ((osds >> osd & 1) != 0)
            change.set[change.set_count++] = osd;
    }
    assert_int_equal(apply(&w, &c)->id, 1);
}

static void give(uint32_t number, uint32_t primary)
{
    if (pg_at(number).primary != primary)
        propose(number, META_PG_SWITCH, 1u << primary);
}

static void serve(uint32_t number, uint32_t primary)
{
    give(number, primary);
    if (!pg_at(number).active)
        propose(number, META_PG_ACTIVATE, members_of(number));
}

static void set_lead(const char *lead)
{
    struct map_pool pool;

    assert_true(state_pool_get(w.state, 1, &pool));
    const struct meta_command set = {
        .kind = META_POOL_SET,
        .pool_set = {.pool = 1, .domain = pool.domain, .class = "", .tags = ""}};
    struct meta_command c = {.kind = META_POOL_DEFINE, .pool_define = meta_pool_define_of(&set)};
    c.pool_define.lead = lead;
    assert_int_equal(apply(&w, &c)->code, 0);
}

static void add_hosts(void)
{
    static const char *const locations[] = {"east/a", "east/b", "west/c", "west/d", "third/e"};

    for (uint32_t id = EAST_1; id <= WITNESS; id++) {
        const char *location = locations[id - 1];
        const struct meta_command set = {
            .kind = META_NODE_SET,
            .node_set = {.node = id, .incarnation = 1, .location = location}};
        assert_int_equal(add_node(&w, strchr(location, '/') + 1), id);
        assert_int_equal(apply(&w, &set)->code, 0);
        if (id != WITNESS)
            assert_int_equal(osd_up(&w, add_osd(&w, id, (uint8_t)id), id, 1), 0);
    }
}

static const struct meta_command stretched = {.kind = META_POOL_DEFINE,
                                              .pool_define = {.name = "stretched",
                                                              .object_size = 131072,
                                                              .replicas = 4,
                                                              .min_size = 2,
                                                              .pg_count = PGS,
                                                              .domain = MAP_DOMAIN_PARTS,
                                                              .class = "",
                                                              .tags = "",
                                                              .lead = "",
                                                              .per_domain = 2,
                                                              .teams = META_KEPT}};

static int setup(void **state)
{
    (void)state;
    world_open(&w);
    init(&w, META_REPLICAS_MAX);
    add_hosts();
    assert_int_equal(apply(&w, &stretched)->code, 0);
    serve(0, EAST_1);
    serve(1, WEST_1);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    world_close(&w);
    return 0;
}

/* ---- Proposals ---- */

static void both_sides_of_a_broken_link_end_on_the_first_site(void **state)
{
    (void)state;
    propose(1, META_PG_SHRINK, WEST);
    assert_true(is_led_from(1, EAST));
    assert_int_equal(members_of(1), BOTH);
    assert_false(pg_at(1).active);
    propose(0, META_PG_SHRINK, EAST);
    propose(1, META_PG_ACTIVATE, EAST);
    assert_int_equal(members_of(0), EAST);
    assert_int_equal(members_of(1), EAST);
}

static void reload_state(void)
{
    void *snapshot;
    size_t len;

    assert_int_equal(meta_state_serialize(w.state, &snapshot, &len), 0);
    assert_int_equal(meta_state_restore(w.state, (struct slice){snapshot, len}), 0);
    free(snapshot);
}

static void pgs_from_before_the_upgrade_count_their_turns_across_a_restart(void **state)
{
    const struct meta_command found = {
        .kind = META_CLUSTER_INIT,
        .cluster_init = {.uuid = {7}, .default_replicas = META_REPLICAS_MAX}};
    struct meta_command stretch = stretched;

    (void)state;
    world_open(&w);
    assert_int_equal(apply(&w, &found)->code, 0);
    raise_level(&w, META_LEVEL_PLACEMENT - 1);
    add_hosts();
    assert_int_equal(create_pool(&w, 4, 2, PGS), 0);
    serve(0, EAST_1);
    serve(1, WEST_1);
    reload_state();

    raise_level(&w, META_LEVEL_PLACEMENT);
    stretch.pool_define.pool = 1;
    assert_int_equal(apply(&w, &stretch)->code, 0);
    propose(1, META_PG_SHRINK, WEST);
    reload_state();
    assert_true(is_led_from(1, EAST));
    assert_int_equal(pg_at(0).site_turns, 0);
    assert_int_equal(pg_at(1).site_turns, 1);
    world_close(&w);
}

static void the_lead_site_is_preferred(void **state)
{
    (void)state;
    set_lead("west");
    propose(0, META_PG_SHRINK, EAST);
    assert_true(is_led_from(0, WEST));
    propose(1, META_PG_SHRINK, WEST);
    assert_int_equal(members_of(1), WEST);
}

static void an_activation_cannot_leave_the_preferred_site_either(void **state)
{
    (void)state;
    give(1, WEST_2);
    propose(1, META_PG_ACTIVATE, WEST);
    assert_true(is_led_from(1, EAST));
    assert_int_equal(members_of(1), BOTH);
}

static void dropping_one_member_of_the_preferred_site_is_left_to_the_other(void **state)
{
    (void)state;
    propose(1, META_PG_SHRINK, WEST | 1 << EAST_2);
    assert_int_equal(pg_at(1).primary, EAST_2);
    assert_int_equal(members_of(1), BOTH);
}

static void a_site_that_is_down_is_left_at_once(void **state)
{
    (void)state;
    assert_int_equal(osd_down(&w, EAST_1, 1, false), 0);
    assert_int_equal(osd_down(&w, EAST_2, 1, false), 0);
    propose(1, META_PG_SHRINK, WEST);
    propose(0, META_PG_ACTIVATE, WEST);
    assert_int_equal(members_of(0), WEST);
    assert_int_equal(members_of(1), WEST);
}

static void a_lead_site_that_has_lost_a_host_is_not_preferred(void **state)
{
    (void)state;
    set_lead("east");
    assert_int_equal(osd_down(&w, EAST_2, 1, false), 0);
    propose(1, META_PG_SHRINK, WEST);
    assert_int_equal(members_of(1), WEST);
}

static void a_pg_that_is_on_one_site_draws_the_others_there(void **state)
{
    (void)state;
    set_lead("west");
    propose(1, META_PG_SHRINK, WEST);
    set_lead("east");
    propose(0, META_PG_SHRINK, EAST);
    assert_true(is_led_from(0, WEST));
    assert_int_equal(members_of(0), BOTH);
}

static void the_preference_returns_when_all_pgs_are_complete(void **state)
{
    (void)state;
    set_lead("west");
    propose(1, META_PG_SHRINK, WEST);
    set_lead("east");
    propose(1, META_PG_GROW, 1 << EAST_1);
    propose(1, META_PG_GROW, 1 << EAST_2);
    propose(0, META_PG_SHRINK, EAST);
    assert_int_equal(members_of(0), EAST);
}

static void a_preferred_site_that_never_activates_loses_the_pg(void **state)
{
    (void)state;
    for (uint32_t turn = 0; turn < SITES_TURNS_MAX; turn++) {
        give(1, WEST_2);
        propose(1, META_PG_ACTIVATE, WEST);
        assert_true(is_led_from(1, EAST));
    }
    give(1, WEST_2);
    propose(1, META_PG_ACTIVATE, WEST);
    assert_int_equal(members_of(1), WEST);
    assert_int_equal(pg_at(1).site_turns, 0);
}

/* ---- The leader ---- */

/* `self` leads, and hears only the nodes in `heard`. Its first `failures` hand-overs fail. Returns its next decision. */
static const struct duties_out *lead_despite(uint32_t self, uint32_t heard, uint32_t failures)
{
    static struct duties_out out;
    struct raft_core_status raft = {.members_count = WITNESS};
    struct map *map = map_now(&w);
    uint64_t now = 1000 * NS_PER_S;
    struct duties d;

    for (uint32_t id = EAST_1; id <= WITNESS; id++)
        raft.members[id - 1] = (struct raft_core_member){.id = id, .role = RAFT_CORE_VOTER};
    duties_init(&d, self, DOWN_MS, 30000);
    duties_lead(&d, true);
    out.hand_to = out.down_count = out.own.volume = 0;
    for (uint32_t ms = 0; ms < 8 * DOWN_MS && (out.hand_to | out.down_count | out.own.volume) == 0;
         ms += 100) {
        now += 100 * NS_PER_MS;
        for (uint32_t id = EAST_1; id <= WITNESS; id++) {
            const struct meta_osd_state osd = {id, 1, false};
            if ((heard >> id & 1) != 0)
                duties_heartbeat(&d, now, map, id, 1, &osd, id != WITNESS);
        }
        duties_run(&d, now, map, &raft, &out);
        if (out.hand_to != 0 && failures > 0) {
            out.hand_to = 0;
            failures--;
        }
    }
    duties_deinit(&d);
    map_free(map);
    return &out;
}

static const struct duties_out *lead_until_decision(uint32_t self, uint32_t heard)
{
    return lead_despite(self, heard, 0);
}

static void a_leader_that_loses_the_preferred_site_hands_over_to_the_witness(void **state)
{
    (void)state;
    const struct duties_out *out = lead_until_decision(WEST_1, WEST | 1 << WITNESS);
    assert_int_equal(out->hand_to, WITNESS);
    assert_int_equal(out->down_count, 0);
}

static void a_failed_hand_over_is_repeated_before_a_site_is_marked_down(void **state)
{
    (void)state;
    const struct duties_out *out = lead_despite(WEST_1, WEST | 1 << WITNESS, 3);
    assert_int_equal(out->hand_to, WITNESS);
    assert_int_equal(out->down_count, 0);
}

static void a_witness_that_never_takes_over_does_not_prevent_the_failover(void **state)
{
    (void)state;
    assert_int_equal(lead_despite(WEST_1, WEST | 1 << WITNESS, UINT32_MAX)->down_count, 2);
}

static void any_other_silence_is_judged_by_the_leader_itself(void **state)
{
    (void)state;
    assert_int_equal(lead_until_decision(EAST_1, EAST | 1 << WITNESS)->down_count, 2);
    assert_int_equal(lead_until_decision(WITNESS, WEST | 1 << WITNESS)->down_count, 2);
    assert_int_equal(lead_until_decision(WEST_1, WEST | 1 << WITNESS | 1 << EAST_1)->down_count, 1);
}

static void a_volume_leaves_the_witness_for_the_preferred_site(void **state)
{
    const struct meta_command create = {
        .kind = META_VOLUME_CREATE,
        .volume_create = {.name = "home", .pool = 1, .kind = MAP_VOLUME_FILES}};
    const struct meta_command own = {.kind = META_VOLUME_OWN,
                                     .volume_own = {.volume = 1, .node = WITNESS}};

    (void)state;
    set_lead("west");
    assert_int_equal(apply(&w, &create)->code, 0);
    assert_int_equal(apply(&w, &own)->code, 0);
    assert_int_equal(lead_until_decision(EAST_1, BOTH | 1 << WITNESS)->own.node, WEST_1);
    assert_int_equal(lead_until_decision(WITNESS, 1 << WITNESS)->own.volume, 0);
}

/* Each site has `each` nodes, and the witness has joined last. */
static void expect_voters(uint32_t each, uint32_t leader, uint32_t voters_in_each)
{
    struct members_node nodes[2 * 6 + 1];
    char locations[COUNT_OF(nodes)][16];
    uint32_t voters[3] = {0};
    struct members_step step;

    for (uint32_t i = 0; i <= 2 * each; i++) {
        snprintf(locations[i], sizeof(locations[i]), "%c/%c", 'a' + i / each, 'a' + i % each);
        nodes[i] = (struct members_node){.id = i + 1,
                                         .location = locations[i],
                                         .alive = true,
                                         .member = i < 3 || i + 1 == leader,
                                         .role = RAFT_CORE_VOTER};
    }
    members_next(nodes, 2 * each + 1, leader, true, &step);
    for (uint32_t i = 0; i <= 2 * each; i++)
        voters[i / each] += nodes[i].wanted;
    assert_int_equal(voters[0], voters_in_each);
    assert_int_equal(voters[1], voters_in_each);
    assert_int_equal(voters[2], 1);
}

static void the_witness_votes_and_both_sites_have_as_many_voters(void **state)
{
    (void)state;
    for (uint32_t each = 1; each <= 6; each++) {
        for (uint32_t leader = 1; leader <= 2 * each + 1; leader++)
            expect_voters(each, leader, each == 1 ? 1 : 2);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(both_sides_of_a_broken_link_end_on_the_first_site),
        cmocka_unit_test(pgs_from_before_the_upgrade_count_their_turns_across_a_restart),
        TEST(the_lead_site_is_preferred),
        TEST(an_activation_cannot_leave_the_preferred_site_either),
        TEST(dropping_one_member_of_the_preferred_site_is_left_to_the_other),
        TEST(a_site_that_is_down_is_left_at_once),
        TEST(a_lead_site_that_has_lost_a_host_is_not_preferred),
        TEST(a_pg_that_is_on_one_site_draws_the_others_there),
        TEST(the_preference_returns_when_all_pgs_are_complete),
        TEST(a_preferred_site_that_never_activates_loses_the_pg),
        TEST(a_leader_that_loses_the_preferred_site_hands_over_to_the_witness),
        TEST(a_failed_hand_over_is_repeated_before_a_site_is_marked_down),
        TEST(a_witness_that_never_takes_over_does_not_prevent_the_failover),
        TEST(any_other_silence_is_judged_by_the_leader_itself),
        TEST(a_volume_leaves_the_witness_for_the_preferred_site),
        cmocka_unit_test(the_witness_votes_and_both_sites_have_as_many_voters),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
