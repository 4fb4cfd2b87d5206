/* Whose turn it is to get a buffer (gw/buffers.c). */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "gw/buffers.h"
#include "io/sim/sim.h"

enum { COUNT = 32, USERS = 6, POOLS = 3 };

/* It takes what it wants whenever it is woken, as a connection does. */
struct user {
    struct gw_share share;
    struct task task;
    uint32_t wants, has;
    void *bufs[COUNT];
};

static struct {
    struct sim *sim;
    struct loop *loop;
    struct gw_buffers buffers;
    enum gw_buffer_size size; /* that all want */
    struct user users[USERS];
} world;

static void user_step(struct task *task)
{
    struct user *u = container_of(task, struct user, task);

    for (; u->wants > 0; u->wants--) {
        u->bufs[u->has] = gw_buffer_get(&u->share, world.size);
        if (u->bufs[u->has] == NULL) {
            gw_buffer_wait(&u->share, world.size);
            return;
        }
        u->has++;
        gw_buffer_stop_waiting(&u->share);
    }
}

static void run(void)
{
    sim_run_until(world.sim, sim_now(world.sim) + NS_PER_MS);
}

static void want(struct user *u, uint32_t count)
{
    u->wants += count;
    loop_wake(world.loop, &u->task);
}

static void give_back(struct user *u)
{
    gw_buffer_put(&u->share, world.size, u->bufs[--u->has]);
}

/* User i is of pool 1 + i % POOLS. */
static int setup(void **state)
{
    const struct gw_buffer_kind kind = {4096, COUNT};

    (void)state;
    world.size = GW_BUFFER_SMALL;
    world.sim = sim_create(&(struct sim_config){.seed = 1});
    world.loop = sim_loop_create(sim_host_create(world.sim, 1));
    gw_buffers_init(&world.buffers, world.loop, 0, kind, kind);
    for (uint32_t i = 0; i < USERS; i++) {
        struct user *u = &world.users[i];
        *u = (struct user){.wants = 0};
        task_init(&u->task, user_step);
        gw_share_init(&u->share, &world.buffers, &u->task);
        gw_share_set_pool(&u->share, 1 + i % POOLS);
    }
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    gw_buffers_deinit(&world.buffers);
    loop_destroy(world.loop);
    sim_destroy(world.sim);
    return 0;
}

static void a_pool_that_gives_nothing_back_stops_no_other(void **state)
{
    struct user *stuck = &world.users[0], *well = &world.users[1];

    (void)state;
    want(stuck, COUNT - 1);
    want(stuck + POOLS, COUNT - 1);
    run();
    assert_true(gw_buffers_are_awaited(&world.buffers, GW_BUFFER_SMALL, 1));
    assert_false(gw_buffers_are_awaited(&world.buffers, GW_BUFFER_SMALL, 2));
    for (uint32_t i = 0; i < 100; i++) {
        want(well, 1);
        run();
        assert_int_equal(well->has, 1);
        give_back(well);
    }
}

static void the_bypass_stays_open_however_many_pools_are_stuck(void **state)
{
    struct user *well = &world.users[0];

    (void)state;
    for (struct user *stuck = well + 1; stuck < world.users + USERS; stuck++)
        want(stuck, COUNT - 1);
    run();
    gw_share_set_pool(&well->share, GW_POOL_BYPASS);
    want(well, 100);
    while (well->wants > 0) {
        run();
        assert_int_equal(well->has, COUNT / 16);
        give_back(well);
    }
}

static void a_stuck_bypass_stops_no_other_pool(void **state)
{
    struct user *stuck = &world.users[0], *well = &world.users[1];

    (void)state;
    gw_share_set_pool(&stuck->share, GW_POOL_BYPASS);
    want(stuck, COUNT - 1);
    want(well, COUNT / 2);
    run();
    assert_int_equal(well->has, COUNT / 2);
}

static void in_one_pool_the_first_to_wait_is_the_first_to_be_served(void **state)
{
    struct user *first = &world.users[0], *second = first + POOLS;

    (void)state;
    want(second, COUNT - COUNT / 8);
    run();
    want(first, 1);
    want(second, 1);
    run();
    give_back(second);
    run();
    assert_true(first->has == 1 && second->wants == 1);
}

static void nobody_waits_for_a_buffer_that_it_may_have(void **state)
{
    struct prng p;

    (void)state;
    prng_init(&p, 1);
    for (uint32_t turn = 0; turn < 200000; turn++) {
        struct user *u = &world.users[prng_below(&p, USERS)];
        if (u->has > 0 && prng_chance(&p, 1, turn % 2000 < 1000 ? 2 : 1))
            give_back(u);
        else if (u->has + u->wants < COUNT - 4)
            want(u, 1 + (uint32_t)prng_below(&p, 3));
        if (prng_chance(&p, 3, 4))
            continue;
        run();
        for (u = world.users; u < world.users + USERS; u++) {
            assert_true(u->wants == 0 ||
                        world.buffers.pools[GW_BUFFER_SMALL].used == COUNT - COUNT / 16 ||
                        u->share.group->held[GW_BUFFER_SMALL] == COUNT - COUNT / 8);
        }
    }
}

static void who_keeps_large_ones_leaves_some_to_others(void **state)
{
    struct user *well = &world.users[0];

    (void)state;
    world.size = GW_BUFFER_LARGE;
    for (struct user *stuck = well + 1; stuck < world.users + USERS; stuck++)
        gw_share_set_pool(&stuck->share, 1);
    for (uint32_t turn = 0; turn < COUNT; turn++) { /* at the same time */
        for (struct user *stuck = well + 1; stuck < world.users + USERS; stuck++)
            want(stuck, 1);
        run();
    }
    want(well, 1);
    run();
    assert_int_equal(well->has, 1);
}

static void a_share_grows_when_others_give_back(void **state)
{
    struct user *first = &world.users[0], *second = first + POOLS;

    (void)state;
    world.size = GW_BUFFER_LARGE;
    want(first, COUNT - 1);
    run();
    want(second, COUNT / 2);
    run();
    assert_true(second->has > 0 && second->wants > 0);
    first->wants = 0;
    while (first->has > 0)
        give_back(first);
    run();
    assert_int_equal(second->wants, 0);
}

static void who_has_no_large_one_gets_any_that_is_free(void **state)
{
    struct prng p;

    (void)state;
    world.size = GW_BUFFER_LARGE;
    prng_init(&p, 1);
    for (uint32_t turn = 0; turn < 200000; turn++) {
        struct user *u = &world.users[prng_below(&p, USERS)];
        if (u->has > 0 && prng_chance(&p, 1, turn % 2000 < 1000 ? 2 : 1)) {
            give_back(u);
            want(u, 0);
        } else if (u->has + u->wants < COUNT - 4) {
            want(u, 1 + (uint32_t)prng_below(&p, 3));
        }
        if (prng_chance(&p, 3, 4))
            continue;
        run();
        for (u = world.users; u < world.users + USERS; u++) {
            assert_true(u->wants == 0 || u->has > 0 ||
                        world.buffers.pools[GW_BUFFER_LARGE].used == COUNT - COUNT / 16 ||
                        u->share.group->held[GW_BUFFER_LARGE] == COUNT - COUNT / 8);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_pool_that_gives_nothing_back_stops_no_other, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(the_bypass_stays_open_however_many_pools_are_stuck, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_stuck_bypass_stops_no_other_pool, setup, teardown),
        cmocka_unit_test_setup_teardown(in_one_pool_the_first_to_wait_is_the_first_to_be_served,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(nobody_waits_for_a_buffer_that_it_may_have, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(who_keeps_large_ones_leaves_some_to_others, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_share_grows_when_others_give_back, setup, teardown),
        cmocka_unit_test_setup_teardown(who_has_no_large_one_gets_any_that_is_free, setup,
                                        teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
