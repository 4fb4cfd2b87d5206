/* Moves and repairs while a failure domain is missing. OSDs 1 to 3 have a host each, and OSD 4 is beside OSD 2. */

#include "tests/unit/osd/osd_world.h"

#define DOMAINS_TEST(f) cmocka_unit_test_setup_teardown(f, setup_domains, teardown)

static struct map_osd osds[4];

static int setup_domains(void **state)
{
    setup(state);
    activate();
    memcpy(osds, world->osds, sizeof(world->osds));
    osds[3] = (struct map_osd){.id = 4, .node = 2, .incarnation = 1, .up = true};
    world->map.osds = osds;
    world->map.osds_count = COUNT_OF(osds);
    return 0;
}

/* A new epoch, with a digit for each OSD. */
static void place(const char *set, const char *target)
{
    struct map_pg *g = &world->pg;

    for (g->set_count = 0; *set != '\0'; set++)
        g->set[g->set_count++] = (uint32_t)(*set - '0');
    for (g->target_count = 0; *target != '\0'; target++)
        g->target[g->target_count++] = (uint32_t)(*target - '0');
    g->epoch++;
    world_publish();
    world_run(100);
}

static void use_erasure_coding(uint8_t shards)
{
    world->pool.data_shards = 2;
    world->pool.replicas = world->pg.holders_count = shards;
    memcpy(world->pg.holders, (const uint32_t[]){1, 2, 3, 5}, 4 * sizeof(uint32_t));
}

static uint32_t joiner(void)
{
    return osd_recovery_member(osd_pg_find(world->osd, PG_ID));
}

static void a_replaced_disk_leaves_while_a_host_is_down(void **state)
{
    (void)state;
    osds[2].up = false;
    osds[1].held_back = MAP_OSD_OUT;
    place("124", "143");
    const struct meta_pg_change *c = proposed();
    assert_int_equal(c->kind, META_PG_SHRINK);
    assert_true(c->set_count == 2 && c->set[0] == 1 && c->set[1] == 4);
}

static void the_only_member_in_a_domain_stays(void **state)
{
    (void)state;
    osds[3].up = false;
    osds[1].held_back = MAP_OSD_OUT;
    place("123", "143");
    assert_null(world->proposal);
}

static void a_second_replica_on_a_host_stays_until_another_host_has_one(void **state)
{
    (void)state;
    place("124", "143");
    assert_int_equal(joiner(), 3);
    osds[2].up = false; /* it restarts */
    place("124", "143");
    place("124", "14"); /* there is no third host */
    assert_null(world->proposal);
}

static void rebalancing_within_a_host_ends_during_an_outage(void **state)
{
    (void)state;
    osds[2].up = false;
    world->pg.stale[world->pg.stale_count++] = (struct map_stale){3, osd_version(5, 0)};
    place("124", "143");
    assert_int_equal(proposed()->kind, META_PG_SHRINK);
}

static void a_replaced_disk_drops_its_data(void **state)
{
    (void)state;
    osds[3].node = 1;
    world->version = osd_version(4, 7);
    world->pg.primary = 2;
    place("24", "423");
    assert_int_equal(world->writes_count, 1);
    assert_int_equal(world->writes[0]->kind, STORE_PURGE);
}

static void a_move_yields_to_a_host_that_returns(void **state)
{
    (void)state;
    osds[2].up = false;
    place("12", "143");
    assert_int_equal(joiner(), 4);
    osds[2].up = true;
    world_publish();
    assert_int_equal(joiner(), 3);
}

static void a_primary_frees_its_shard_while_a_host_is_down(void **state)
{
    (void)state;
    use_erasure_coding(3);
    osds[2].up = false;
    osds[3].node = 1;
    place("12", "423");
    expect_proposal(META_PG_SWITCH, 2);
}

static void a_full_holder_does_not_block_another_missing_shard(void **state)
{
    (void)state;
    use_erasure_coding(4);
    world->pool.domain = MAP_DOMAIN_OSD;
    world->holds_reservations = true;
    place("12", "1243");
    assert_int_equal(joiner(), 3);
    answer_list(3, 1);
    world_run(30);
    answer(WIRE_RESERVE, 3, -ENOSPC, NULL, 0);
    world_run(6000);
    assert_int_equal(joiner(), 4);
    assert_int_equal(osd_recovery_position(osd_pg_find(world->osd, PG_ID)), 3);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        DOMAINS_TEST(a_replaced_disk_leaves_while_a_host_is_down),
        DOMAINS_TEST(the_only_member_in_a_domain_stays),
        DOMAINS_TEST(a_second_replica_on_a_host_stays_until_another_host_has_one),
        DOMAINS_TEST(a_replaced_disk_drops_its_data),
        DOMAINS_TEST(rebalancing_within_a_host_ends_during_an_outage),
        DOMAINS_TEST(a_move_yields_to_a_host_that_returns),
        DOMAINS_TEST(a_primary_frees_its_shard_while_a_host_is_down),
        DOMAINS_TEST(a_full_holder_does_not_block_another_missing_shard),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
