#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "volume/places.h"

enum { NODE = 1, OTHER = 2, VOLUMES = 12 };

static struct map_volume rows[VOLUMES];

/* Volumes 1 to `count`, given in turn to `nodes` nodes. */
static struct map map_of(uint32_t count, uint32_t nodes)
{
    for (uint32_t i = 0; i < count; i++)
        rows[i] = (struct map_volume){.id = i + 1, .owner = NODE + i % nodes};
    return (struct map){.volumes = rows, .volumes_count = count};
}

static void loops_get_volumes_in_turn_whatever_their_numbers(void **state)
{
    (void)state;
    for (uint32_t nodes = 1; nodes <= 4; nodes++) {
        for (uint32_t loops = 1; loops <= PLACES_LOOPS_MAX; loops++) {
            struct map map = map_of(VOLUMES, nodes);
            struct places p = {0};
            assert_true(places_update(&p, &map, NODE, loops));
            for (uint32_t i = 0; i < VOLUMES; i++)
                assert_int_equal(places_loop_of(&p, i + 1),
                                 i % nodes == 0 ? i / nodes % loops : PLACES_NONE);
            assert_false(places_update(&p, &map, NODE, loops));
            places_free(&p);
        }
    }
}

static void a_volume_that_comes_back_has_its_old_loop(void **state)
{
    (void)state;
    struct map map = map_of(2, 1);
    struct places p = {0};
    places_update(&p, &map, NODE, 2);
    rows[0].owner = rows[1].owner = OTHER;
    places_update(&p, &map, NODE, 2);
    rows[1].owner = NODE;
    places_update(&p, &map, NODE, 2);
    assert_int_equal(places_loop_of(&p, 2), 1);
    places_free(&p);
}

static void a_volume_that_has_left_makes_room_on_its_loop(void **state)
{
    (void)state;
    struct map map = map_of(2, 1);
    struct places p = {0};
    places_update(&p, &map, NODE, 2);
    map = map_of(3, 1);
    rows[1].owner = OTHER;
    places_update(&p, &map, NODE, 2);
    assert_int_equal(places_loop_of(&p, 3), 1);
    places_free(&p);
}

static void a_deleted_volume_is_forgotten_and_moves_no_other(void **state)
{
    (void)state;
    struct map map = map_of(2, 1);
    struct places p = {0};
    places_update(&p, &map, NODE, 2);
    map = (struct map){.volumes = &rows[1], .volumes_count = 1};
    assert_false(places_update(&p, &map, NODE, 2));
    assert_int_equal(places_loop_of(&p, 1), PLACES_NONE);
    assert_int_equal(places_loop_of(&p, 2), 1);
    places_free(&p);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(loops_get_volumes_in_turn_whatever_their_numbers),
        cmocka_unit_test(a_volume_that_comes_back_has_its_old_loop),
        cmocka_unit_test(a_volume_that_has_left_makes_room_on_its_loop),
        cmocka_unit_test(a_deleted_volume_is_forgotten_and_moves_no_other),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
