/* Evening out the owners of volumes: maps and times go in, moves come out. */

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "meta/leader/balance.h"
#include "meta/level.h"
#include "meta/record_kind.h"
#include "meta/stop.h"

enum { NODES = 4, VOLUMES = 16, PERIOD_S = 30 };

/* Each node has one OSD, and each volume one image, of the same number. */
static struct {
    struct balance balance;
    struct balance_view view;
    struct map map;
    struct map_node nodes[NODES];
    struct map_osd osds[NODES];
    struct map_volume volumes[VOLUMES];
    struct map_image images[VOLUMES];
    struct map_setting mark;
    bool is_down[NODES + 1];
} w;

static bool is_up(const void *arg, uint32_t node, uint64_t now)
{
    (void)arg;
    (void)now;
    return !w.is_down[node];
}

/* `counts` has a digit for each node: how many volumes it owns. */
static void begin(const char *counts)
{
    balance_deinit(&w.balance);
    memset(&w, 0, sizeof(w));
    w.map = (struct map){.level = META_LEVEL_LAST,
                         .nodes = w.nodes,
                         .osds = w.osds,
                         .volumes = w.volumes,
                         .images = w.images,
                         .settings = &w.mark};
    w.view = (struct balance_view){
        .map = &w.map, .now = 1000 * NS_PER_S, .wall_ms = UINT64_C(1) << 40, .is_up = is_up};
    for (uint32_t id = 1; counts[id - 1] != '\0'; id++) {
        w.nodes[w.map.nodes_count++] = (struct map_node){.id = id, .incarnation = 1};
        w.osds[w.map.osds_count++] = (struct map_osd){.id = id, .node = id, .up = true};
        for (char c = '0'; c < counts[id - 1]; c++) {
            const uint32_t v = w.map.images_count = ++w.map.volumes_count;
            w.volumes[v - 1] = (struct map_volume){.id = v, .image = v, .owner = id};
            w.images[v - 1] = (struct map_image){.id = v, .volume = v, .pool = 1};
        }
    }
}

/* Makes the moves that are asked for, and returns their number. */
static uint32_t pass_s(uint32_t seconds)
{
    uint32_t moves = 0, node;

    for (uint32_t i = 0; i < seconds; i++) {
        w.view.now += NS_PER_S;
        w.view.wall_ms += 1000;
        const struct map_volume *v =
            balance_watch(&w.balance, &w.view) ? balance_choose(&w.balance, &w.view, &node) : NULL;
        if (v != NULL)
            w.volumes[v->id - 1] = (struct map_volume){.id = v->id, .image = v->id, .owner = node};
        moves += v != NULL;
    }
    return moves;
}

static void expect_counts(const char *counts)
{
    char found[NODES + 1] = "";

    memset(found, '0', w.map.nodes_count);
    for (uint32_t i = 0; i < w.map.volumes_count; i++)
        found[w.volumes[i].owner - 1]++;
    assert_string_equal(found, counts);
}

/* Its volumes fail over to node 1. */
static void restart(uint32_t node)
{
    for (uint32_t i = 0; i < w.map.volumes_count; i++)
        w.volumes[i].owner = w.volumes[i].owner == node ? 1 : w.volumes[i].owner;
    w.nodes[node - 1].incarnation++;
}

static uint32_t seconds_until_a_move(void)
{
    uint32_t seconds = 0;

    while (pass_s(1) == 0)
        assert_true(++seconds < 2 * BALANCE_HOLD_S);
    return seconds;
}

static void owners_even_out_one_move_in_each_period_and_then_stay(void **unused)
{
    (void)unused;
    begin("760");
    for (uint32_t i = 0; i < 4; i++)
        assert_in_range(seconds_until_a_move(), PERIOD_S - 1, PERIOD_S);
    expect_counts("544");
    assert_int_equal(pass_s(10000), 0);
}

static void a_node_that_joins_gets_volumes_once_it_has_a_disk(void **unused)
{
    (void)unused;
    begin("4440");
    w.map.nodes_count = w.map.osds_count = 3;
    assert_int_equal(pass_s(1000), 0);
    w.map.nodes_count++;
    assert_int_equal(pass_s(1000), 0);
    w.map.osds_count++;
    assert_int_equal(pass_s(1000), 3);
    expect_counts("3333");
}

static void nothing_moves_during_restarts_or_cuts_or_if_it_is_off(void **unused)
{
    (void)unused;
    begin("330");
    for (uint32_t i = 0; i < 10; i++) {
        w.nodes[0].incarnation++;
        assert_int_equal(pass_s(PERIOD_S), 0);
    }
    w.view.is_disturbed = true;
    assert_int_equal(pass_s(1000), 0);
    w.view.is_disturbed = false;
    assert_int_equal(pass_s(PERIOD_S - 1), 0);
    w.map.config.is_set = UINT64_C(1) << SETTING_VOLUME_BALANCE;
    assert_int_equal(pass_s(1000), 0);
    w.map.config.is_set = 0;
    assert_int_equal(pass_s(1000), 2);
}

static void a_node_that_is_down_drained_or_stopping_gets_nothing_and_stops_nobody(void **unused)
{
    (void)unused;
    for (uint32_t how = 0; how < 3; how++) {
        begin("600");
        w.is_down[2] = how == 0;
        w.nodes[1].leaving = how == 1;
        w.nodes[1].stop_phase = how == 2 ? STOP_ORDERED : STOP_NONE;
        assert_int_equal(pass_s(1000), 3);
        expect_counts("303");
    }
}

static void a_node_that_keeps_failing_waits_twice_as_long_each_time(void **unused)
{
    (void)unused;
    begin("20");
    for (uint32_t i = 0; i < 9; i++) {
        assert_int_equal(seconds_until_a_move(), PERIOD_S << (i < 7 ? i : 7));
        restart(2);
    }
    assert_int_equal(pass_s(3 * BALANCE_HOLD_S), 1);
    restart(2);
    assert_int_equal(seconds_until_a_move(), PERIOD_S);
}

static void a_node_that_never_lasts_an_hour_ends_up_with_nothing(void **unused)
{
    (void)unused;
    begin("20");
    for (uint32_t hour = 0; hour < 24; hour++) {
        assert_int_equal(pass_s(3500), hour < 7);
        restart(2);
    }
}

static void a_move_by_hand_holds_all_for_an_hour_and_is_undone_last(void **unused)
{
    (void)unused;
    begin("13");
    w.volumes[3].moved_ms = w.view.wall_ms;
    assert_in_range(seconds_until_a_move(), BALANCE_HOLD_S - 1, BALANCE_HOLD_S + PERIOD_S);
    expect_counts("22");
    assert_int_equal(w.volumes[3].owner, 2);

    begin("13");
    w.volumes[3].moved_ms = 2 * w.view.wall_ms; /* by a clock that was years ahead */
    assert_int_equal(seconds_until_a_move(), PERIOD_S);
}

static void a_volume_that_might_not_open_elsewhere_stays(void **unused)
{
    static const char *const marks[] = {VOLUME_DAMAGED_SETTING_PREFIX "4",
                                        VOLUME_SALVAGE_SETTING_PREFIX "4"};

    (void)unused;
    for (uint32_t i = 0; i < COUNT_OF(marks); i++) {
        begin("400");
        snprintf(w.mark.name, sizeof(w.mark.name), "%s", marks[i]);
        w.mark.until_ms = w.view.wall_ms + UINT64_C(1001000);
        w.map.settings_count = 1;
        w.images[2].read_only = true;
        w.images[1].pending = 1;
        assert_int_equal(pass_s(1000), 1);
        assert_int_equal(w.volumes[0].owner, 2);
        assert_int_equal(pass_s(1000), 1); /* the mark has expired */
        assert_int_equal(w.volumes[3].owner, 3);
    }
}

static void volumes_of_a_pool_on_two_sites_move_only_to_the_preferred_one(void **unused)
{
    static const char *const locations[] = {"east/1", "west/1", "west/2", "east/2"};
    const struct sites sites = {
        .pool = 1, .domain = MAP_DOMAIN_PARTS, .site = {{"west/1"}, {"east/1"}}};

    (void)unused;
    begin("8000");
    for (uint32_t i = 0; i < NODES; i++)
        snprintf(w.nodes[i].location, sizeof(w.nodes[i].location), "%s", locations[i]);
    w.view.sites = &sites;
    w.view.sites_count = 1;
    assert_int_equal(pass_s(1000), 4);
    expect_counts("4004");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(owners_even_out_one_move_in_each_period_and_then_stay),
        cmocka_unit_test(a_node_that_joins_gets_volumes_once_it_has_a_disk),
        cmocka_unit_test(nothing_moves_during_restarts_or_cuts_or_if_it_is_off),
        cmocka_unit_test(a_node_that_is_down_drained_or_stopping_gets_nothing_and_stops_nobody),
        cmocka_unit_test(a_node_that_keeps_failing_waits_twice_as_long_each_time),
        cmocka_unit_test(a_node_that_never_lasts_an_hour_ends_up_with_nothing),
        cmocka_unit_test(a_move_by_hand_holds_all_for_an_hour_and_is_undone_last),
        cmocka_unit_test(a_volume_that_might_not_open_elsewhere_stays),
        cmocka_unit_test(volumes_of_a_pool_on_two_sites_move_only_to_the_preferred_one),
    };
    const int failed = cmocka_run_group_tests(tests, NULL, NULL);

    balance_deinit(&w.balance);
    return failed;
}
