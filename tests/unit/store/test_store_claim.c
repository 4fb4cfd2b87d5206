/* A second node takes a disk over while the first is running, paused or starting (store/claim.h). */

#include "test_store_world.h"

enum { OLD_NODE = 1, NEW_NODE = 2, SELF_BLOCKS = 128 };

static const uint64_t WAIT_NS = STORE_CLAIM_WAIT_MS * NS_PER_MS;

/* It leaves work for discards, and for the log device if there is one. */
static void begin(struct world *w, uint32_t self_blocks)
{
    world_create(w, &(struct sim_config){.seed = 1});
    w->node = OLD_NODE;
    w->discards = true;
    w->self_blocks = self_blocks;
    world_format_store(w);
    assert_int_equal(world_open(w), 0);
    assert_int_equal(world_write(w, 1, 1, 0, 16, 10), 0);
}

static int as_new_node(struct world *w, int (*call)(struct loop_file *file, uint32_t node))
{
    struct loop_file *file;

    assert_int_equal(loop_file_open(w->loop, WORLD_PATH, LOOP_FILE_WRITE | LOOP_FILE_DIRECT, &file),
                     0);
    const int result = call(file, NEW_NODE);
    loop_file_close(file);
    return result;
}

static void forbid_changes(void *arg, enum sim_disk_op op)
{
    (void)arg;
    assert_true(op != SIM_DISK_WRITE && op != SIM_DISK_DISCARD);
}

static void expect_handover(struct world *w)
{
    uint64_t value;

    sim_disk_watch(w->host, forbid_changes, NULL);
    world_run(w, 60 * NS_PER_S);
    assert_true(w->open.result < 0 || (w->failed_error == -EBUSY && store_is_quiet(w->store)));
    assert_int_equal(world_restart(w, false), -EBUSY);
    sim_disk_watch(w->host, NULL, NULL);
    w->node = NEW_NODE;
    assert_int_equal(world_restart(w, false), 0);
    assert_int_equal(world_read(w, 1, 0, &value), 0);
    assert_int_equal(value, 10);
}

static void a_running_node_stops_before_the_wait_is_over(void **state)
{
    (void)state;

    for (uint32_t self_blocks = 0; self_blocks <= SELF_BLOCKS; self_blocks += SELF_BLOCKS) {
        struct world w;
        begin(&w, self_blocks);
        const uint64_t end = sim_now(w.sim) + WAIT_NS;
        assert_int_equal(as_new_node(&w, store_claim), 0);
        for (uint64_t version = 2; world_write(&w, 2, version, 0, 1, version) == 0; version++) {
            world_run(&w, 100 * NS_PER_MS);
            assert_true(sim_now(w.sim) < end);
        }
        assert_int_equal(as_new_node(&w, store_confirm_claim), 0);
        expect_handover(&w);
        world_deinit(&w);
    }
}

static void a_paused_node_writes_again_only_if_nobody_has_claimed_the_disk(void **state)
{
    (void)state;

    for (uint32_t self_blocks = 0; self_blocks <= SELF_BLOCKS; self_blocks += SELF_BLOCKS) {
        struct world w;
        begin(&w, self_blocks);
        sim_host_pause(w.host, WAIT_NS);
        world_run(&w, WAIT_NS - 1);
        assert_int_equal(world_write(&w, 2, 2, 0, 1, 1), 0);
        assert_int_equal(as_new_node(&w, store_claim), 0);
        sim_host_pause(w.host, WAIT_NS);
        world_run(&w, WAIT_NS - 1);
        sim_disk_watch(w.host, forbid_changes, NULL);
        assert_int_equal(world_write(&w, 1, 3, 0, 1, 99), -EIO);
        expect_handover(&w);
        world_deinit(&w);
    }
}

static uint32_t writes_done, writes_failed;

static void count_write(struct loop_op *op)
{
    writes_done++;
    writes_failed += op->result < 0;
}

static void writes_that_wait_for_encryption_need_the_lease_again(void **state)
{
    enum { WRITES = 300, FREE_SLOT = WORLD_SIZE / STORE_BLOCK - 2 };
    static _Alignas(STORE_BLOCK) uint8_t block[STORE_BLOCK];
    static struct loop_op ops[WRITES]; /* more than there are bounce buffers */
    (void)state;

    for (int is_claimed = 0; is_claimed < 2; is_claimed++) {
        struct world w;
        world_create(&w, &(struct sim_config){.seed = 1});
        w.node = OLD_NODE;
        w.is_encrypted = true;
        world_format_store(&w);
        assert_int_equal(world_open(&w), 0);
        assert_int_equal(world_write(&w, 1, 1, 0, 16, 10), 0);
        writes_done = writes_failed = 0;
        for (uint32_t i = 0; i < WRITES; i++) {
            loop_op_init(&ops[i], count_write);
            loop_write(w.loop, &ops[i], w.store->file, block, STORE_BLOCK,
                       (uint64_t)(FREE_SLOT - i) * STORE_BLOCK);
        }
        if (is_claimed)
            assert_int_equal(as_new_node(&w, store_claim), 0);
        sim_host_pause(w.host, WAIT_NS);
        world_run(&w, WAIT_NS - 1);
        if (is_claimed)
            expect_handover(&w);
        world_run(&w, NS_PER_S);
        assert_int_equal(writes_done, WRITES);
        assert_int_equal(writes_failed > 0, is_claimed);
        world_deinit(&w);
    }
}

static bool counts_down(void *arg)
{
    return (*(uint32_t *)arg)-- == 0;
}

/* False: the start was over before so many events. */
static bool claim_during_start(uint32_t self_blocks, uint32_t events, bool pauses)
{
    struct world w;

    begin(&w, self_blocks);
    world_crash(&w, false);
    world_open_start(&w);
    sim_run_until_true(w.sim, counts_down, &events, sim_now(w.sim) + NS_PER_S);
    const bool is_starting = !w.opened;
    assert_int_equal(as_new_node(&w, store_claim), 0);
    if (pauses)
        sim_host_pause(w.host, WAIT_NS);
    world_run(&w, WAIT_NS - 1);
    const int result = as_new_node(&w, store_confirm_claim);
    if (result == 0)
        expect_handover(&w);
    else
        assert_true(result == -EBUSY && is_starting);
    world_deinit(&w);
    return is_starting;
}

static void a_start_and_a_claim_never_both_succeed(void **state)
{
    (void)state;

    for (uint32_t variant = 0; variant < 4; variant++) {
        uint32_t events = 0;
        while (claim_during_start(variant / 2 * SELF_BLOCKS, events, variant % 2))
            events++;
        assert_true(events > 10);
    }
}

static void a_restart_neither_waits_nor_records_a_claim(void **state)
{
    struct store_format format;
    struct world w;
    (void)state;

    begin(&w, 0);
    const uint64_t begun_ns = sim_now(w.sim);
    assert_int_equal(world_restart(&w, true), 0);
    assert_true(sim_now(w.sim) - begun_ns < 100 * NS_PER_MS);
    assert_int_equal(world_probe(&w, &format), 0);
    assert_int_equal(format.claimant, 0);
    world_deinit(&w);
}

static void one_readable_superblock_is_enough(void **state)
{
    struct world w;
    (void)state;

    begin(&w, 0);
    sim_disk_scratch(w.host, WORLD_PATH, 0, STORE_BLOCK);
    assert_int_equal(sim_disk_flip(w.host, WORLD_PATH, WORLD_SIZE / 2 * 8ull), 0);
    world_run(&w, 2 * WAIT_NS);
    assert_int_equal(world_write(&w, 2, 2, 0, 1, 1), 0);
    sim_disk_scratch(w.host, WORLD_PATH, 0, WORLD_SIZE);
    world_run(&w, WAIT_NS);
    assert_int_equal(w.failed_error, -ENODEV);
    world_deinit(&w);
}

static void renewals_neither_hide_a_hung_read_nor_hang_unnoticed(void **state)
{
    struct world w;
    (void)state;

    begin(&w, 0);
    world_run(&w, NS_PER_S);
    device_asked(w.store, DEVICE_READS, 1);
    world_run(&w, 2 * WAIT_NS);
    assert_true(store_unanswered_ns(w.store) > WAIT_NS);
    device_answered(w.store, DEVICE_READS);
    sim_disk_stick(w.host, 3 * WAIT_NS);
    world_run(&w, 2 * WAIT_NS);
    assert_true(store_unanswered_ns(w.store) > WAIT_NS && !store_is_quiet(w.store));
    world_deinit(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_running_node_stops_before_the_wait_is_over),
        cmocka_unit_test(a_paused_node_writes_again_only_if_nobody_has_claimed_the_disk),
        cmocka_unit_test(writes_that_wait_for_encryption_need_the_lease_again),
        cmocka_unit_test(a_start_and_a_claim_never_both_succeed),
        cmocka_unit_test(a_restart_neither_waits_nor_records_a_claim),
        cmocka_unit_test(one_readable_superblock_is_enough),
        cmocka_unit_test(renewals_neither_hide_a_hung_read_nor_hang_unnoticed),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
