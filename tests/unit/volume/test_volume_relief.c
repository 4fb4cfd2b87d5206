/* The model of free space that is built from the map and the disks' reports. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <stdio.h>
#include <string.h>

#include "base/pool.h"
#include "volume/relief.h"

#define MIB (1ull << 20)

enum { POOL = 1, PGS = 16, OSDS = 4, PG_MIB = 100, DISK_MIB = 1000 };

/* Four hosts with a disk each, which has four PGs of a pool without redundancy. */
static struct world {
    struct map map;
    struct map_node nodes[OSDS];
    struct map_osd osds[OSDS];
    struct map_pool pool;
    struct map_pg pgs[PGS];
    struct room_of_osd said[OSDS + 1];
    struct room_table table;
    struct withhold_model model;
} world;

static void report(uint32_t osd, uint64_t pool_mib, uint64_t other_mib)
{
    world.said[osd] = (struct room_of_osd){.is_known = true,
                                           .is_current = true,
                                           .now = {.used = (pool_mib + other_mib) * MIB,
                                                   .total = DISK_MIB * MIB,
                                                   .left = (DISK_MIB - pool_mib - other_mib) * MIB,
                                                   .small_total = 1000,
                                                   .small_left = 1000},
                                           .pools_count = 1,
                                           .pools = {{.pool = POOL, .used = pool_mib * MIB}}};
}

static int set_up(void **state)
{
    (void)state;
    memset(&world, 0, sizeof(world));
    world.map = (struct map){.nodes = world.nodes,
                             .nodes_count = OSDS,
                             .osds = world.osds,
                             .osds_count = OSDS,
                             .pools = &world.pool,
                             .pools_count = 1,
                             .pgs = world.pgs,
                             .pgs_count = PGS};
    world.pool = (struct map_pool){.id = POOL, .replicas = 1, .pg_count = PGS};
    for (uint32_t i = 0; i < PGS; i++)
        world.pgs[i] = (struct map_pg){.id = (uint64_t)POOL << 32 | i,
                                       .set_count = 1,
                                       .set = {i % OSDS + 1},
                                       .target_count = 1,
                                       .target = {i % OSDS + 1}};
    for (uint32_t id = 1; id <= OSDS; id++) {
        world.nodes[id - 1].id = id;
        snprintf(world.nodes[id - 1].location, META_NAME_MAX, "host%u", id);
        world.osds[id - 1] =
            (struct map_osd){.id = id, .node = id, .up = true, .incarnation = 1, .weight = 100};
        report(id, 4ull * PG_MIB, 0);
    }
    world.table = (struct room_table){world.said, OSDS + 1};
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    withhold_model_free(&world.model);
    return 0;
}

/* The steps that a search gives the OSD. */
static uint32_t steps_of(uint32_t osd)
{
    withhold_model_free(&world.model);
    relief_model(&world.table, &world.map, &world.model);

    struct withhold_search *s = withhold_search_open(&world.model, WITHHOLD_RELIEVE);
    if (s == NULL)
        return 0;
    assert_true(relief_may_be_needed(&world.table, &world.map));
    while (withhold_search_step(s))
        continue;
    const uint16_t *steps = withhold_search_result(s);
    const uint32_t found = steps != NULL ? steps[osd - 1] : 0;
    withhold_search_close(s);
    return found;
}

/* The PGs of osd.4 get new targets: two go to osd.1. */
static void drain_last_disk(void)
{
    static const uint32_t targets[] = {1, 1, 2, 3};

    world.osds[3].held_back = MAP_OSD_OUT;
    for (uint32_t i = 0; i < 4; i++)
        world.pgs[4 * i + 3].target[0] = targets[i];
}

static void a_quiet_cluster_needs_no_model(void **state)
{
    (void)state;
    assert_false(relief_may_be_needed(&world.table, &world.map));
    report(1, 4ull * PG_MIB, 450);
    assert_true(steps_of(1) > 0);
}

static void a_move_counts_before_it_begins_and_only_once(void **state)
{
    (void)state;
    drain_last_disk();
    report(1, 4ull * PG_MIB, 250);
    assert_true(steps_of(1) > 0);
    report(1, 4 * PG_MIB + 190, 150); /* nearly all has arrived */
    assert_int_equal(steps_of(1), 0);
}

static void pgs_that_are_being_purged_do_not_count(void **state)
{
    (void)state;
    report(1, 9ull * PG_MIB, 0);
    assert_true(steps_of(1) > 0);
    world.said[1].now.flags = WIRE_ROOM_PURGES_MOVED;
    assert_int_equal(steps_of(1), 0);
}

static void deleted_images_do_not_count(void **state)
{
    (void)state;
    report(1, 4ull * PG_MIB, 500);
    world.said[1].now.freeing = 500 * MIB;
    assert_int_equal(steps_of(1), 0);
}

static void a_full_log_counts_like_full_blocks(void **state)
{
    (void)state;
    world.said[1].now.small_left = 50;
    assert_true(steps_of(1) > 0);
}

static void a_refusal_counts_unless_a_pg_is_about_to_leave(void **state)
{
    (void)state;
    drain_last_disk();
    assert_int_equal(steps_of(1), 0);
    world.said[1].now.flags = WIRE_ROOM_REFUSES_MOVES;
    assert_true(steps_of(1) > 0);
    world.pgs[0].target[0] = 2;
    assert_int_equal(steps_of(1), 0);
}

static void a_stale_or_missing_report_moves_nothing(void **state)
{
    (void)state;
    report(1, 4ull * PG_MIB, 550);
    world.said[1].is_current = false;
    assert_int_equal(steps_of(1), 0);
    world.said[1].is_current = true;
    world.osds[1].up = false;
    world.said[3] = (struct room_of_osd){0};
    world.table.count = 4;
    assert_int_equal(steps_of(1), 0);
}

static void space_that_a_pool_gains_by_leaving_a_disk_is_foreseen(void **state)
{
    (void)state;
    struct room_of_pool room;

    drain_last_disk();
    report(4, 4ull * PG_MIB, 600);
    world.osds[3].withheld = WITHHOLD_STEPS_EMPTY;
    assert_true(room_of_pool(&world.table, &world.map, POOL, &room));
    assert_int_equal(room.left, 0);
    assert_int_equal(room.relieved / MIB, 400 * PGS / 6);
    world.osds[0].up = false;
    assert_true(room_of_pool(&world.table, &world.map, POOL, &room));
    assert_int_equal(room.relieved, 0);
}

static void no_space_is_foreseen_while_recovery_is_paused(void **state)
{
    (void)state;
    struct room_of_pool room;

    drain_last_disk();
    report(4, 4ull * PG_MIB, 600);
    world.osds[3].withheld = WITHHOLD_STEPS_EMPTY;
    world.map.config.is_set |= 1ull << SETTING_PAUSE_RECOVERY;
    world.map.config.of[SETTING_PAUSE_RECOVERY] = 1;
    assert_true(room_of_pool(&world.table, &world.map, POOL, &room));
    assert_int_equal(room.relieved, 0);
}

/*
 * Pool n lies on the disks n and n + 1, and on a large last one. Each disk that takes steps back
 * fills the next, so the search would need a trial for each disk.
 */
static void a_release_that_does_not_settle_ends_without_a_result(void **state)
{
    (void)state;
    enum { CHAIN = 140, PGS_EACH = 48, BYTES = 1000 };
    struct withhold_model m = {.disks = mem_zalloc((CHAIN + 1) * sizeof(*m.disks)),
                               .steps = mem_zalloc((CHAIN + 1) * sizeof(*m.steps)),
                               .disks_count = CHAIN + 1,
                               .pools = mem_zalloc(CHAIN * sizeof(*m.pools)),
                               .pools_count = CHAIN - 1};

    for (uint32_t d = 0; d <= CHAIN; d++) {
        m.disks[d] = (struct withhold_disk){
            .id = d + 1, .capacity = d < CHAIN ? 48500 : UINT32_MAX, .is_current = true};
        m.steps[d] = d < CHAIN ? 16 : 0;
    }
    m.disks[0].other = 20ull * BYTES;
    for (uint32_t n = 0; n < m.pools_count; n++) {
        struct withhold_pool *p = &m.pools[n];
        *p = (struct withhold_pool){.rule = {.replicas = 1},
                                    .osds = mem_zalloc(m.disks_count * sizeof(*p->osds)),
                                    .held = mem_zalloc(m.disks_count * sizeof(*p->held)),
                                    .used = mem_zalloc(m.disks_count * sizeof(*p->used)),
                                    .pg_bytes = BYTES,
                                    .pgs = mem_zalloc(PGS_EACH * sizeof(*p->pgs)),
                                    .pgs_count = PGS_EACH};
        for (uint32_t d = 0; d <= CHAIN; d++)
            p->osds[d] = (struct placement_osd){
                .id = d + 1, .domain = d, .weight = d == n || d == n + 1 || d == CHAIN};
    }
    struct withhold_search *s = withhold_search_open(&m, WITHHOLD_RELEASE);
    uint32_t trials = 1;
    while (withhold_search_step(s))
        trials++;
    assert_in_range(trials, CHAIN / 2, CHAIN - 1);
    assert_null(withhold_search_result(s));
    withhold_search_close(s);
    withhold_model_free(&m);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        TEST(a_quiet_cluster_needs_no_model),
        TEST(a_move_counts_before_it_begins_and_only_once),
        TEST(pgs_that_are_being_purged_do_not_count),
        TEST(deleted_images_do_not_count),
        TEST(a_full_log_counts_like_full_blocks),
        TEST(a_refusal_counts_unless_a_pg_is_about_to_leave),
        TEST(a_stale_or_missing_report_moves_nothing),
        TEST(a_release_that_does_not_settle_ends_without_a_result),
        TEST(space_that_a_pool_gains_by_leaving_a_disk_is_foreseen),
        TEST(no_space_is_foreseen_while_recovery_is_paused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
