/* The stable versions that a paged store logs for its PGs. */

#include "test_store_world.h"

enum { PGS = 200, HISTORY = 1, NEXT_HISTORY = 2 }; /* several sheets */

static void set_all(struct world *w, uint64_t history, uint64_t factor)
{
    for (uint64_t pg = 1; pg <= PGS; pg++)
        store_set_stable(w->store, history, pg, pg * factor);
}

static void assert_all(struct world *w, uint64_t history, uint64_t factor)
{
    for (uint64_t pg = 1; pg <= PGS; pg++)
        assert_int_equal(store_stable(w->store, history, pg), pg * factor);
}

static void a_version_shows_once_it_is_durable(void **state)
{
    struct world w;

    (void)state;
    world_init(&w, 1);
    set_all(&w, HISTORY, 10);
    assert_all(&w, HISTORY, 0);
    while (store_stable(w.store, HISTORY, PGS) == 0)
        world_run(&w, 10000);
    assert_int_equal(world_restart(&w, true), 0);
    assert_all(&w, HISTORY, 10);
    world_deinit(&w);
}

static void versions_outlive_cleaning_and_checkpoints(void **state)
{
    struct world w;

    (void)state;
    world_init(&w, 2);
    set_all(&w, HISTORY, 10);
    for (uint64_t version = 1; w.store->head < 2 * w.store->super.ring_blocks; version++)
        assert_int_equal(world_change(&w, STORE_COVER, 0, version, 0, 1), 0);
    assert_int_equal(world_restart(&w, true), 0);
    world_checkpoint(&w);
    world_checkpoint(&w);
    assert_int_equal(world_restart(&w, true), 0);
    assert_all(&w, HISTORY, 10);
    world_deinit(&w);
}

static void cleared_rows_are_reused(void **state)
{
    struct world w;

    (void)state;
    world_init(&w, 3);
    set_all(&w, HISTORY, 10);
    world_settle(&w);
    const uint64_t live_bytes = w.store->live_bytes;
    set_all(&w, HISTORY, 0);
    for (uint64_t pg = PGS; pg > 1; pg--) /* into other sheets */
        store_set_stable(w.store, HISTORY, pg, pg);
    world_settle(&w);
    assert_int_equal(world_restart(&w, true), 0);
    for (uint64_t pg = 1; pg <= PGS; pg++)
        assert_int_equal(store_stable(w.store, HISTORY, pg), pg > 1 ? pg : 0);
    assert_int_equal(w.store->live_bytes, live_bytes);
    world_deinit(&w);
}

static void another_history_sees_none_of_them(void **state)
{
    struct world w;

    (void)state;
    world_init(&w, 4);
    set_all(&w, HISTORY, 10);
    world_settle(&w);
    assert_all(&w, NEXT_HISTORY, 0);
    store_set_stable(w.store, NEXT_HISTORY, PGS + 1, 5);
    for (int i = 0; i < 2; i++) {
        world_settle(&w);
        assert_int_equal(world_restart(&w, true), 0);
        assert_all(&w, NEXT_HISTORY, 0);
        assert_int_equal(store_stable(w.store, NEXT_HISTORY, PGS + 1), 5);
        world_checkpoint(&w);
    }
    world_deinit(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_version_shows_once_it_is_durable),
        cmocka_unit_test(versions_outlive_cleaning_and_checkpoints),
        cmocka_unit_test(cleared_rows_are_reused),
        cmocka_unit_test(another_history_sees_none_of_them),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
