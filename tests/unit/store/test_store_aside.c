/* A store that shares its loop never blocks it, whenever its disk hangs. */

#include "test_store_world.h"

enum { LOGDEV_BLOCKS = 128, HANG_S = 2 };

/* Bit 0 encrypts it, and bit 1 gives it a log device. Its index has pages and a log. */
static void begin(struct world *w, uint32_t variant)
{
    world_create(w, &(struct sim_config){.seed = 1});
    w->node = 1;
    w->shares_loop = true;
    w->memory = WORLD_TINY_MEMORY;
    w->is_encrypted = (variant & 1) != 0;
    world_format_store(w);
    if ((variant & 2) != 0)
        world_attach_logdev(w, LOGDEV_BLOCKS);
    assert_int_equal(world_open(w), 0);
    for (uint64_t object = 0; object < 200; object++)
        assert_int_equal(world_write(w, object, 1, 0, 1, object + 10), 0);
    assert_true(w->store->counters.checkpoints_total > 0);
}

static void crash_and_start(struct world *w)
{
    sim_host_crash(w->host, false);
    if (w->store != NULL)
        store_close(w->store);
    loop_destroy(w->loop);
    w->loop = sim_loop_create(w->host);
    world_open_start(w);
}

static void await_unblocked(struct world *w, const bool *is_done, uint64_t limit_s)
{
    const uint64_t end = sim_now(w->sim) + limit_s * NS_PER_S;

    while (!*is_done) {
        assert_true(sim_now(w->sim) < end);
        world_run(w, 50 * NS_PER_MS);
        assert_int_equal(sim_loop_held_ns(w->loop), 0);
    }
}

static void expect_data(struct world *w)
{
    uint64_t value;

    assert_int_equal(w->open.result, 0);
    assert_int_equal(world_read(w, 7, 0, &value), 0);
    assert_int_equal(value, 17);
}

static uint32_t calls_left;

static void hang_at_call(void *world, enum sim_disk_op op)
{
    (void)op;
    if (calls_left > 0 && --calls_left == 0)
        sim_disk_stick(((struct world *)world)->host, HANG_S * NS_PER_S);
}

static void a_disk_may_hang_at_any_call_of_its_start(void **state)
{
    (void)state;

    for (uint32_t variant = 0; variant < 4; variant += 3) {
        struct world w;
        uint32_t calls = 0;
        begin(&w, variant);
        sim_disk_watch(w.host, hang_at_call, &w);
        do {
            calls_left = ++calls;
            crash_and_start(&w);
            await_unblocked(&w, &w.opened, 10ull * HANG_S);
        } while (calls_left == 0);
        calls_left = 0;
        assert_true(calls > 10);
        expect_data(&w);
        assert_int_equal(world_write(&w, 1, 2, 0, 1, 5), 0);
        world_deinit(&w);
    }
}

static uint64_t events_end;

static bool has_had_events(void *world)
{
    const struct world *w = world;

    return w->opened || sim_events_count(w->sim) >= events_end;
}

static void the_process_may_end_at_any_moment_of_a_start(void **state)
{
    struct world w;
    uint32_t events = 0;
    (void)state;

    begin(&w, 3);
    do {
        crash_and_start(&w);
        events_end = sim_events_count(w.sim) + ++events;
        assert_true(sim_run_until_true(w.sim, has_had_events, &w, sim_now(w.sim) + NS_PER_S));
    } while (!w.opened);
    assert_true(events > 20);
    expect_data(&w);
    world_deinit(&w);
}

static void a_start_that_fails_lets_go_of_its_devices(void **state)
{
    struct world w;
    (void)state;

    begin(&w, 3);
    sim_disk_fail(w.host, "", SIM_DISK_WRITE, 1, -ENOSPC, true);
    crash_and_start(&w);
    await_unblocked(&w, &w.opened, 1);
    assert_true(w.open.result < 0 && w.store == NULL);
    assert_int_equal(world_open(&w), 0);
    expect_data(&w);
    world_deinit(&w);
}

static bool is_renewed;

static void on_renewed(struct store_renew *n)
{
    (void)n;
    is_renewed = true;
}

/* As when an OSD is declared dead because its disk hangs. */
static void a_new_boot_number_waits_for_a_claim_that_has_run_out(void **state)
{
    const uint64_t hang_ms = 3ull * STORE_CLAIM_WAIT_MS;
    struct store_renew renew = {.done = on_renewed};
    struct world w;
    (void)state;

    begin(&w, 0);
    sim_disk_stick(w.host, hang_ms * NS_PER_MS);
    world_run(&w, (hang_ms - 1000) * NS_PER_MS);
    store_renew_start(w.store, &renew);
    await_unblocked(&w, &is_renewed, 3);
    assert_int_equal(renew.result, 0);
    assert_int_equal(renew.incarnation, 2);
    world_deinit(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_disk_may_hang_at_any_call_of_its_start),
        cmocka_unit_test(the_process_may_end_at_any_moment_of_a_start),
        cmocka_unit_test(a_start_that_fails_lets_go_of_its_devices),
        cmocka_unit_test(a_new_boot_number_waits_for_a_claim_that_has_run_out),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
