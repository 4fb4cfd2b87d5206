/*
 * Counting places, with per_domain 2 unless a test says otherwise. Site a has nodes 1 to 3, and site b has nodes 4 to 6.
 * OSDs 1 to 6 are on the nodes with the same numbers, OSD 7 is beside OSD 1, and OSD 8 is beside OSD 4.
 */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <string.h>

#include "base/check.h"
#include "meta/leader/stand_in.h"
#include "meta/map/map_coverage.h"

#define PLACES_TEST(f) cmocka_unit_test_setup(f, set_up)

static struct map_node nodes[6];
static struct map_osd osds[8];
static struct map_pool pool;
static struct map_pg pg;
static struct map map;

static int set_up(void **state)
{
    (void)state;
    for (uint32_t i = 0; i < COUNT_OF(nodes); i++) {
        nodes[i] = (struct map_node){.id = i + 1};
        snprintf(nodes[i].location, sizeof(nodes[i].location), "%c/%u", i < 3 ? 'a' : 'b', i + 1);
    }
    for (uint32_t i = 0; i < COUNT_OF(osds); i++) {
        const uint32_t node = i < 6 ? i + 1 : i == 6 ? 1 : 4;
        osds[i] = (struct map_osd){.id = i + 1, .node = node, .weight = 100, .up = true};
    }
    pool = (struct map_pool){
        .id = 1, .replicas = 4, .min_size = 2, .domain = MAP_DOMAIN_PARTS, .per_domain = 2};
    pg = (struct map_pg){.id = UINT64_C(1) << 32, .active = true};
    map = (struct map){.nodes = nodes,
                       .nodes_count = COUNT_OF(nodes),
                       .osds = osds,
                       .osds_count = COUNT_OF(osds),
                       .pools = &pool,
                       .pools_count = 1};
    return 0;
}

/* The text has a digit for each OSD. */
static uint8_t parse(const char *text, uint32_t *ids)
{
    for (size_t i = 0; text[i] != '\0'; i++)
        ids[i] = (uint32_t)(text[i] - '0');
    return (uint8_t)strlen(text);
}

static struct map_coverage place(const char *set, const char *target)
{
    pg.set_count = parse(set, pg.set);
    pg.target_count = parse(target, pg.target);
    return map_coverage(&map, &pool, &pg);
}

static uint32_t places(const char *text)
{
    uint32_t ids[META_MEMBERS_MAX];

    return map_count_places(&map, &pool, ids, parse(text, ids));
}

static bool are_enough(const char *text)
{
    uint32_t ids[META_MEMBERS_MAX];

    return map_are_enough(&map, &pool, &pg, ids, parse(text, ids));
}

static void a_domain_has_a_place_for_each_node_up_to_per_domain(void **state)
{
    (void)state;
    assert_int_equal(places("1245"), 4);
    assert_int_equal(places("1234"), 3);
    assert_int_equal(places("1748"), 2);
    pool.per_domain = 0;
    assert_int_equal(places("1245"), 2);
    pool.domain = MAP_DOMAIN_OSD;
    assert_int_equal(places("1748"), 4);
}

static void both_ways_of_counting_agree_on_every_set(void **state)
{
    (void)state;
    for (uint32_t rule = 0; rule < 3 * 3; rule++) {
        pool.domain = (uint8_t)(rule % 3);
        pool.per_domain = (uint8_t)(1 + rule / 3);
        for (uint32_t bits = 0; bits < 1u << COUNT_OF(osds); bits++) {
            bool is_chosen[COUNT_OF(osds)];
            uint32_t ids[COUNT_OF(osds)], count = 0, added = 0;
            for (uint32_t i = 0; i < COUNT_OF(osds); i++) {
                is_chosen[i] = (bits >> i & 1) != 0;
                if (!is_chosen[i])
                    continue;
                added += map_adds_place(&map, &pool, ids, count, i + 1);
                ids[count++] = i + 1;
            }
            assert_int_equal(map_count_places(&map, &pool, ids, count), added);
            assert_int_equal(map_measure_spread(&map, &pool, is_chosen).places, added);
        }
    }
}

static void one_site_is_enough_but_one_host_is_not(void **state)
{
    (void)state;
    place("12457", "2457");
    assert_true(are_enough("12"));
    assert_true(are_enough("45"));
    assert_false(are_enough("17"));
}

static void two_replicas_on_each_site_are_complete(void **state)
{
    (void)state;
    assert_int_equal(place("1245", "1245").missing, 0);
    assert_int_equal(place("1234", "1245").missing, 1);
    osds[3].up = osds[4].up = false;
    assert_int_equal(place("1245", "1245").missing, 2);
}

static void a_move_within_a_site_ends_while_the_other_site_is_down(void **state)
{
    (void)state;
    osds[0].held_back = MAP_OSD_OUT;
    osds[3].up = osds[4].up = false;
    assert_int_equal(place("123", "2345").surplus, 1u << 0);
}

static void a_member_that_fills_a_place_is_not_surplus(void **state)
{
    (void)state;
    assert_int_equal(place("12345", "2346").surplus, 1u << 0);
    assert_int_equal(place("12457", "2345").surplus, 1u << 0 | 1u << 4);
    osds[0].held_back = MAP_OSD_OUT;
    osds[2].up = false;
    assert_int_equal(place("1245", "2345").surplus, 0);
}

static void an_old_replica_is_superseded_only_on_its_host_or_in_a_full_domain(void **state)
{
    (void)state;
    place("145", "1345");
    assert_false(map_pg_supersedes(&map, &pool, &pg, 2));
    assert_true(map_pg_supersedes(&map, &pool, &pg, 7));
    assert_true(map_pg_supersedes(&map, &pool, &pg, 6));
}

static void a_newcomer_rivals_the_member_on_its_host_or_any_in_a_full_domain(void **state)
{
    (void)state;
    place("124", "2345");
    assert_true(map_pg_are_rivals(&map, &pool, &pg, 1, 7));
    assert_false(map_pg_are_rivals(&map, &pool, &pg, 2, 7));
    assert_true(map_pg_are_rivals(&map, &pool, &pg, 1, 3));
    assert_true(map_pg_are_rivals(&map, &pool, &pg, 2, 3));
    assert_false(map_pg_are_rivals(&map, &pool, &pg, 4, 3));
    assert_false(map_pg_are_rivals(&map, &pool, &pg, 4, 5));
}

static void a_stand_in_takes_a_free_place_in_the_drained_domain(void **state)
{
    struct meta_pg_target t = {.pg = pg.id};

    (void)state;
    pool.replicas = 3;
    osds[3].held_back = MAP_OSD_OUT;
    osds[1].up = osds[5].up = false;
    place("145", "125");
    t.count = parse("125", t.osds);
    stand_in_apply(&map, &pg, &t);
    assert_int_equal(t.osds[1], 8);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        PLACES_TEST(a_domain_has_a_place_for_each_node_up_to_per_domain),
        PLACES_TEST(both_ways_of_counting_agree_on_every_set),
        PLACES_TEST(one_site_is_enough_but_one_host_is_not),
        PLACES_TEST(two_replicas_on_each_site_are_complete),
        PLACES_TEST(a_move_within_a_site_ends_while_the_other_site_is_down),
        PLACES_TEST(a_member_that_fills_a_place_is_not_surplus),
        PLACES_TEST(an_old_replica_is_superseded_only_on_its_host_or_in_a_full_domain),
        PLACES_TEST(a_newcomer_rivals_the_member_on_its_host_or_any_in_a_full_domain),
        PLACES_TEST(a_stand_in_takes_a_free_place_in_the_drained_domain),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
