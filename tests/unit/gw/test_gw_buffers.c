/* Whose turn it is to get a buffer (gw/buffers.c). */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "gw/buffers.h"
#include "io/sim/sim.h"

enum { COUNT = 384, USERS = 1000, DEPTH = 16 };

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
    uint32_t users_count;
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

static struct user *user_open(uint32_t pool, uint64_t image, uint32_t wants)
{
    struct user *u = &world.users[world.users_count++];

    *u = (struct user){.wants = 0};
    task_init(&u->task, user_step);
    gw_share_open(&u->share, &world.buffers, &u->task, pool, image);
    want(u, wants);
    run();
    return u;
}

/* How many it has in flight, after it has worked for a while. */
static uint32_t depth_of(struct user *u)
{
    for (uint32_t i = 0; i < COUNT && u->has > 0; i++) {
        give_back(u);
        want(u, 1);
        run();
    }
    return u->has;
}

static int setup(void **state)
{
    const struct gw_buffer_kind kind = {4096, COUNT / 4};

    (void)state;
    world.size = GW_BUFFER_LARGE;
    world.users_count = 0;
    world.sim = sim_create(&(struct sim_config){.seed = 1});
    world.loop = sim_loop_create(sim_host_create(world.sim, 1));
    gw_buffers_init(&world.buffers, world.loop, (uint64_t)COUNT / 3 * 4 * kind.size, kind, kind);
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

static void a_lone_connection_gets_a_quarter_and_a_lone_image_two_thirds(void **state)
{
    (void)state;
    assert_int_equal(user_open(1, 1, COUNT)->has, COUNT / 4);
    for (uint32_t i = 0; i < 3; i++)
        depth_of(user_open(1, 1, COUNT));
    assert_int_equal(world.buffers.pools[world.size].used, COUNT * 2 / 3);
}

static void a_dead_pool_with_many_images_leaves_others_their_depth(void **state)
{
    (void)state;
    for (uint32_t image = 1; image < USERS; image++)
        user_open(1, image, COUNT);
    struct user *well = user_open(2, USERS, DEPTH);
    assert_int_equal(depth_of(well), DEPTH);
    assert_true(gw_share_is_in_demand(&world.users[0].share, world.size));
    assert_false(gw_share_is_in_demand(&well->share, world.size));
}

static void pools_that_fail_one_after_another_leave_others_their_depth(void **state)
{
    (void)state;
    for (uint32_t image = 0; image < 80; image++)
        user_open(2 + image / 10, image, COUNT);
    assert_int_equal(depth_of(user_open(1, USERS, DEPTH)), DEPTH);
}

static void clients_that_stall_in_succession_leave_others_of_the_pool_their_depth(void **state)
{
    (void)state;
    for (uint32_t image = 1; image <= 40; image++)
        user_open(1, image, COUNT);
    assert_int_equal(depth_of(user_open(1, USERS, DEPTH)), DEPTH);
    assert_int_equal(depth_of(user_open(1, 40, DEPTH)), DEPTH);
}

static void images_that_were_busy_when_they_stalled_shut_nobody_out(void **state)
{
    (void)state;
    for (uint32_t image = 1; image <= 20; image++)
        depth_of(user_open(1, image, COUNT));
    assert_true(depth_of(user_open(1, USERS, 1)) > 0);
    assert_int_equal(depth_of(user_open(2, USERS + 1, DEPTH)), DEPTH);
}

static void the_first_of_an_image_to_wait_is_the_first_to_be_served(void **state)
{
    struct user *first;

    (void)state;
    do
        first = user_open(1, 1, 1);
    while (first->has == 1);
    struct user *second = user_open(1, 1, 1);
    want(&world.users[0], 1);
    give_back(&world.users[0]);
    run();
    assert_true(first->has == 1 && second->has == 0 && world.users[0].has == 0);
}

static void nobody_queues_for_a_buffer_that_it_may_have(void **state)
{
    struct prng p;

    (void)state;
    prng_init(&p, 1);
    for (uint32_t i = 0; i < 24; i++)
        user_open(i % 3, i % 12, 0);
    for (uint32_t turn = 0; turn < 200000; turn++) {
        struct user *u = &world.users[prng_below(&p, world.users_count)];
        if (u->has > 0 && prng_chance(&p, 1, turn % 8000 < 4000 ? 2 : 1))
            give_back(u);
        else if (u->has + u->wants < COUNT / 4)
            want(u, 1 + (uint32_t)prng_below(&p, 3));
        if (prng_chance(&p, 3, 4))
            continue;
        run();
        for (u = world.users; u < world.users + world.users_count; u++) {
            const bool waits_for_its_own = u->has > 0 && u->share.waiter.account == NULL;
            assert_true(u->wants == 0 || waits_for_its_own ||
                        !gw_share_allows(&u->share, world.size));
        }
    }
}

/* As for request slots, which need no credit. */
static void three_stuck_volumes_leave_some_depth_to_a_fourth_in_their_pool(void **state)
{
    struct ledger l;

    (void)state;
    ledger_init(&l, 1024);
    for (uint32_t volume = 1; volume <= 100; volume++) {
        struct account *a = ledger_account(&l, 1, volume);
        while (account_allows(a, 1))
            account_charge(a, 1);
        assert_true(a->held >= (volume <= 4 ? DEPTH : 1) || l.used > 1024 * 7 / 8);
    }
    assert_true(account_allows(ledger_account(&l, 2, 0), 4 * DEPTH));
    ledger_deinit(&l);
}

static void unused_accounts_are_freed(void **state)
{
    (void)state;
    struct user *stays = user_open(1, 0, 0);
    for (uint32_t image = 1; image < USERS; image++)
        gw_share_close(&user_open(image, image, 0)->share);
    assert_in_range(world.buffers.ledgers[world.size].by_id.count, 2, 100);
    assert_ptr_equal(ledger_account(&world.buffers.ledgers[world.size], 1, 0),
                     stays->share.accounts[world.size]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(
            a_lone_connection_gets_a_quarter_and_a_lone_image_two_thirds, setup, teardown),
        cmocka_unit_test_setup_teardown(a_dead_pool_with_many_images_leaves_others_their_depth,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(pools_that_fail_one_after_another_leave_others_their_depth,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(
            clients_that_stall_in_succession_leave_others_of_the_pool_their_depth, setup, teardown),
        cmocka_unit_test_setup_teardown(images_that_were_busy_when_they_stalled_shut_nobody_out,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(the_first_of_an_image_to_wait_is_the_first_to_be_served,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(nobody_queues_for_a_buffer_that_it_may_have, setup,
                                        teardown),
        cmocka_unit_test(three_stuck_volumes_leave_some_depth_to_a_fourth_in_their_pool),
        cmocka_unit_test_setup_teardown(unused_accounts_are_freed, setup, teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
