/* A rotating disk joins what is scattered: nothing else changes, others go first, and it comes to an end. */

#include "test_store_lives.h"

enum { SEEDS = 40, WIDE = 32, GROUPS_APART = 6, PERCENT = 10, HOUR_S = 3600 };

/* Returns the blocks that were moved in an average seed. */
static uint64_t lives_with_moves(uint64_t first_seed)
{
    const char *text = getenv("SEEDS");
    const uint64_t seeds = text != NULL ? strtoull(text, NULL, 10) : SEEDS;
    uint64_t moved = 0;

    for (uint64_t i = 0; i < seeds; i++) {
        const uint64_t seed =
            lives_of_any_kind(first_seed + i + (i % 3 == 0 ? LIVES_WITH_LOGDEV : 0u));
        struct life l;
        lives(&l, seed);
        if (l.error[0] != 0)
            fail_msg("SEED=%llu test_store_random: %s", (unsigned long long)seed, l.error);
        moved += l.total.moved / STORE_BLOCK;
    }
    return seeds > 0 ? moved / seeds : 0;
}

static void whatever_happens_to_moves_each_object_is_as_it_was_written(void **state)
{
    (void)state;
    assert_in_range(lives_with_moves(LIVES_WITH_MOVES), 100, UINT32_MAX);
}

static void the_same_holds_for_moves_that_reads_have_queued(void **state)
{
    (void)state;
    assert_in_range(lives_with_moves(LIVES_WITH_MOVES | LIVES_QUEUE_MOVES), 25, UINT32_MAX);
}

static void begin(struct world *w, uint64_t groups)
{
    struct store_format f = world_format();

    f.size = groups * SLOTS_GROUP * STORE_BLOCK;
    world_create(w, &(struct sim_config){.seed = 1});
    assert_int_equal(store_format(w->loop, WORLD_PATH, &f, false), 0);
    assert_int_equal(loop_dir_sync(w->loop, "."), 0);
    sim_disk_set_info(
        w->host,
        &(struct loop_file_info){.is_device = true, .is_volatile = true, .io_align = STORE_BLOCK});
    assert_int_equal(world_open(w), 0);
    store_set_rotating(w->store, true);
    store_defrag_set(w->store, 0);
}

/* Block b holds b + 1, and lies in another group than the one before. */
static void write_scattered(struct world *w, uint64_t object, uint32_t blocks)
{
    for (uint32_t b = 0; b < blocks; b++) {
        w->store->slots.next = (uint64_t)(1 + b % GROUPS_APART) * SLOTS_GROUP + 1;
        assert_int_equal(world_write(w, object, b + 1, b, 1, b + 1), 0);
    }
}

static void begin_scattered(struct world *w)
{
    begin(w, GROUPS_APART + 2);
    write_scattered(w, 1, WIDE);
    if (w->memory != 0)
        world_checkpoint(w);
    world_settle(w);
}

static uint64_t moved_blocks(struct world *w)
{
    return world_status(w).defrag_bytes_total / STORE_BLOCK;
}

static void defragment(struct world *w)
{
    store_defrag_set(w->store, PERCENT);
    world_run(w, HOUR_S / 2 * NS_PER_S);
    assert_false(world_status(w).is_defragmenting);
}

static void an_object_is_joined_and_keeps_its_holes_and_zeros(void **state)
{
    const struct store_id id = {1, 1};
    struct world w;
    uint64_t version, value;
    (void)state;

    begin_scattered(&w);
    assert_int_equal(world_change(&w, STORE_ZERO, 1, 100, 0, 1), 0);
    assert_int_equal(world_change(&w, STORE_COVER, 1, 101, 1, 1), 0);
    write_scattered(&w, 2, 2); /* not worth it */
    const uint64_t digest = store_digest(w.store, &id, &version);
    defragment(&w);
    assert_int_equal(moved_blocks(&w), WIDE - 2);
    assert_int_equal(world_status(&w).used_bytes, (uint64_t)WIDE * STORE_BLOCK);
    assert_int_equal(world_restart(&w, true), 0);
    assert_int_equal(store_digest(w.store, &id, &version), digest);
    assert_int_equal(world_object(&w, 1)->runs, 2);
    for (uint32_t b = 0; b < WIDE; b++) {
        assert_int_equal(world_read(&w, 1, b, &value), 0);
        assert_int_equal(value, b < 2 ? 0 : b + 1);
    }
    world_deinit(&w);
}

/* … each so many. No object has them, so they never move. */
static void take_group_but(struct slots *sl, uint64_t group, uint32_t each)
{
    for (uint64_t slot = group * SLOTS_GROUP; slot < (group + 1) * SLOTS_GROUP; slot++) {
        if (slot % each != 0 && !slots_is_used(sl, slot))
            slots_mark(sl, slot, true);
    }
}

static void take_all_slots_but(struct slots *sl, uint32_t each)
{
    for (uint64_t group = 0; group < sl->count / SLOTS_GROUP; group++)
        take_group_but(sl, group, each);
}

static void passes_end_if_no_group_becomes_empty(void **state)
{
    struct world w;
    (void)state;

    begin(&w, 64);
    write_scattered(&w, 1, WIDE);
    take_all_slots_but(&w.store->slots, 2);
    defragment(&w);
    assert_in_range(moved_blocks(&w), WIDE, 2ull * WIDE);
    world_deinit(&w);
}

static void only_a_rotating_disk_walks_and_an_hour_after_its_start(void **state)
{
    enum { DOES, FLASH, SPARSE, OFF, FULL, CASES };
    (void)state;

    for (int c = DOES; c < CASES; c++) {
        struct world w;
        begin_scattered(&w);
        assert_int_equal(world_restart(&w, false), 0);
        store_set_rotating(w.store, true);
        store_defrag_set(w.store, PERCENT);
        world_run(&w, (HOUR_S - 60) * NS_PER_S);
        assert_int_equal(moved_blocks(&w), 0);
        store_set_rotating(w.store, c != FLASH);
        w.store->slots.is_sparse = c == SPARSE;
        if (c == FULL)
            take_all_slots_but(&w.store->slots, 20);
        store_defrag_set_wear(w.store, 100);
        store_defrag_set(w.store, c == OFF ? 0 : PERCENT);
        world_run(&w, 120 * NS_PER_S);
        assert_int_equal(moved_blocks(&w), c == DOES ? WIDE : 0);
        world_deinit(&w);
    }
}

static uint64_t free_in_empty_groups(const struct slots *sl)
{
    uint64_t free = 0;

    for (uint64_t g = 0; g < sl->count / SLOTS_GROUP; g++)
        free += sl->groups[g] == SLOTS_GROUP ? SLOTS_GROUP : 0;
    return free;
}

static void free_space_is_joined_and_then_nothing_moves_any_more(void **state)
{
    enum { ALL = 32, IN_EACH = 8, LONG = 64 };
    struct world w;
    (void)state;

    begin(&w, ALL);
    for (uint64_t i = IN_EACH; i < (uint64_t)ALL * IN_EACH; i++) {
        w.store->slots.next = i * SLOTS_GROUP / IN_EACH + 1;
        assert_int_equal(world_write(&w, i, 1, 0, LONG, 1), 0);
    }
    assert_int_equal(free_in_empty_groups(&w.store->slots), 0);
    defragment(&w);
    assert_true(free_in_empty_groups(&w.store->slots) >= w.store->slots.free / 2);
    const uint64_t moved = moved_blocks(&w);
    assert_true(moved <= w.store->slots_live);
    assert_int_equal(world_write(&w, 1, 1, 0, 1, 1), 0);
    world_run(&w, NS_PER_S * 3 * HOUR_S);
    assert_int_equal(moved_blocks(&w), moved);
    world_deinit(&w);
}

static void a_reader_goes_first(void **state)
{
    enum { SCATTERED = 20, SECONDS = 3 };
    struct world w;
    uint64_t value, longest_ns = 0;
    (void)state;

    begin(&w, GROUPS_APART + 2);
    for (uint64_t object = 1; object <= SCATTERED; object++)
        write_scattered(&w, object, WIDE);
    sim_disk_rotate(w.host, NULL);
    store_defrag_set(w.store, PERCENT);
    for (const uint64_t end = sim_now(w.sim) + NS_PER_S * 3 * SECONDS; sim_now(w.sim) < end;) {
        const uint64_t asked = sim_now(w.sim);
        assert_int_equal(world_read(&w, 1, 0, &value), 0);
        longest_ns = sim_now(w.sim) - asked > longest_ns ? sim_now(w.sim) - asked : longest_ns;
        world_run(&w, 50 * NS_PER_MS);
    }
    const uint64_t beside = moved_blocks(&w);
    world_run(&w, (1 + SECONDS) * NS_PER_S);
    assert_in_range(beside, WIDE, (moved_blocks(&w) - beside) / 2);
    assert_in_range(longest_ns / NS_PER_MS, 1, 70);
    world_deinit(&w);
}

static void on_bad(void *arg, const struct store_id *id, uint64_t pg, uint32_t block, int error)
{
    (void)arg, (void)pg;
    assert_true(id->object == 1 && block == WIDE - 1 && error == -EBADMSG);
    function_called();
}

static void a_bad_block_is_reported_and_not_copied(void **state)
{
    struct world w;
    (void)state;

    begin_scattered(&w);
    const uint64_t slot = map_run(world_object(&w, 1)->map, WIDE - 1).slot;
    assert_int_equal(sim_disk_flip(w.host, WORLD_PATH, slot * STORE_BLOCK * 8), 0);
    w.store->config.scrub_bad = on_bad;
    expect_function_call(on_bad);
    defragment(&w);
    assert_int_equal(world_write(&w, 2, 1, 0, 1, 1), 0);
    world_run(&w, NS_PER_S * 2 * HOUR_S);
    assert_int_equal(world_status(&w).scrub_bad_total, 1);
    assert_int_equal(moved_blocks(&w), 0);
    world_deinit(&w);
}

static bool is_writing(void *arg)
{
    return ((struct store *)arg)->for_writes.ops > 0;
}

static void run_until_it_writes(struct world *w)
{
    store_defrag_set(w->store, PERCENT);
    assert_true(sim_run_until_true(w->sim, is_writing, w->store, sim_now(w->sim) + 10 * NS_PER_S));
}

/* The OSD counts on it: a read that waited could see a later write, which is not answered yet (R7). */
static void a_read_never_waits_for_a_move(void **state)
{
    struct world w;
    (void)state;

    begin_scattered(&w);
    struct op *op = op_new(&w);
    run_until_it_writes(&w);
    op_read_start(op, 1, 0, WIDE);
    assert_true(list_empty(&w.store->reads_blocked));
    world_settle(&w);
    assert_true(op->done && op->r.result == 0 && moved_blocks(&w) == WIDE);
    op_free(op);
    world_deinit(&w);
}

static bool never_may(void *arg)
{
    (void)arg;
    return false;
}

static void a_move_that_is_held_or_fails_leaves_the_object_where_it_was(void **state)
{
    enum { HELD, WRITE_FAILS, CASES };
    (void)state;

    for (int c = HELD; c < CASES; c++) {
        struct world w;
        begin_scattered(&w);
        if (c == WRITE_FAILS)
            sim_disk_fail(w.host, WORLD_PATH, SIM_DISK_WRITE, 0, -EIO, true);
        run_until_it_writes(&w);
        w.store->config.may_defrag = c == HELD ? never_may : NULL;
        world_settle(&w);
        assert_int_equal(w.failed_count, c == WRITE_FAILS);
        assert_true(store_is_quiet(w.store) && !world_status(&w).is_defragmenting);
        assert_int_equal(world_status(&w).used_bytes, (uint64_t)WIDE * STORE_BLOCK);
        assert_int_equal(world_restart(&w, true), 0);
        assert_int_equal(world_object(&w, 1)->runs, WIDE);
        world_deinit(&w);
    }
}

static void a_write_that_the_disk_drops_loses_nothing(void **state)
{
    (void)state;

    for (int has_logdev = 0; has_logdev <= 1; has_logdev++) {
        struct world w;
        begin_scattered(&w);
        world_crash(&w, false);
        if (has_logdev)
            world_attach_logdev(&w, 512);
        assert_int_equal(world_open(&w), 0);
        store_set_rotating(w.store, true);
        store_defrag_set(w.store, 0);
        world_run(&w, 5 * NS_PER_S);
        sim_disk_lies_from(w.host, (1 + w.store->super.ring_blocks) * STORE_BLOCK);
        sim_disk_lie(w.host, WORLD_PATH, SIM_LIE_WRITE_DROPPED, 0);
        defragment(&w);
        assert_false(sim_disk_will_lie(w.host));
        struct op *op = op_new(&w);
        assert_int_equal(op_read(op, 1, 0, WIDE), 0);
        op_free(op);
        assert_int_equal(world_status(&w).crc_errors_total, 1);
        assert_int_equal(world_status(&w).used_bytes, (uint64_t)WIDE * STORE_BLOCK);
        world_deinit(&w);
    }
}

static bool is_logged(void *arg)
{
    const struct store *s = arg;

    return s->counters.defrag_bytes_total > 0 && s->writes_count == 0;
}

static void a_start_drops_a_move_whose_data_is_torn_and_misses_no_write(void **state)
{
    struct world w;
    uint64_t value;
    (void)state;

    begin_scattered(&w);
    run_until_it_writes(&w);
    assert_true(sim_run_until_true(w.sim, is_logged, w.store, sim_now(w.sim) + NS_PER_S));
    const uint64_t slot = map_run(world_object(&w, 1)->map, 0).slot;
    assert_int_equal(sim_disk_flip(w.host, WORLD_PATH, slot * STORE_BLOCK * 8), 0);
    assert_int_equal(world_restart(&w, true), 0);
    assert_true(w.open.drops_count == 0 && world_object(&w, 1)->runs == WIDE);
    assert_int_equal(world_read(&w, 1, 0, &value), 0);
    world_deinit(&w);
}

static void a_move_that_loses_its_power_is_whole_or_has_not_happened(void **state)
{
    uint32_t outcomes[2] = {0};
    (void)state;

    for (uint64_t us = 0; us < 2000; us += 40) {
        struct world w;
        begin_scattered(&w);
        run_until_it_writes(&w);
        world_run(&w, us * 1000);
        assert_int_equal(world_restart(&w, true), 0);
        assert_int_equal(w.open.drops_count, 0);
        struct op *op = op_new(&w);
        assert_int_equal(op_read(op, 1, 0, WIDE), 0);
        op_free(op);
        outcomes[world_object(&w, 1)->runs == 1]++;
        world_deinit(&w);
    }
    assert_true(outcomes[0] > 0 && outcomes[1] > 0);
}

/* ---- Clearing on flash ---- */

enum { CROWDED_GROUPS = 16, IN_WINDOW = 12 /* blocks */ };

static void client_reads(struct world *w)
{
    defrag_note_read(w->store, world_object(w, 1), 0, WIDE);
}

/* No pass can make a long run. Groups 1 and 2 are the emptiest, and have two of each six blocks of the queued object. */
static void begin_crowded(struct world *w, uint32_t each)
{
    begin(w, CROWDED_GROUPS);
    write_scattered(w, 1, WIDE);
    if (w->memory != 0)
        world_checkpoint(w);
    world_settle(w);
    store_set_rotating(w->store, false);
    for (uint64_t group = 0; group < CROWDED_GROUPS; group++)
        take_group_but(&w->store->slots, group, group == 1 || group == 2 ? each - 1 : each);
    store_defrag_set_wear(w->store, 5);
    store_defrag_set(w->store, PERCENT);
    client_reads(w);
}

static uint64_t slot_of(struct world *w, uint32_t block)
{
    struct layout l;

    object_read(world_object(w, 1), &l);
    return l.slots[block];
}

static void assert_all_blocks_read(struct world *w)
{
    uint64_t value;

    for (uint32_t b = 0; b < WIDE; b++) {
        assert_int_equal(world_read(w, 1, b, &value), 0);
        assert_int_equal(value, b + 1);
    }
}

static void a_pass_reads_and_moves_only_the_blocks_in_its_window(void **state)
{
    struct layout before;
    struct world w;
    (void)state;

    begin_crowded(&w, 4);
    object_read(world_object(&w, 1), &before);
    const struct store_status status = world_status(&w);
    world_run(&w, 10 * NS_PER_S);
    assert_int_equal(moved_blocks(&w), IN_WINDOW);
    assert_int_equal(world_status(&w).used_bytes, status.used_bytes);
    /* The whole object is read before and after the pass, and finds no place. */
    assert_in_range(world_status(&w).read_transfers_total - status.read_transfers_total, 1,
                    2 * WIDE + IN_WINDOW);
    assert_int_equal(world_restart(&w, true), 0);
    for (uint32_t b = 0; b < WIDE; b++)
        assert_int_equal(slot_of(&w, b) != before.slots[b], b % GROUPS_APART < 2);
    assert_all_blocks_read(&w);
    world_audit(&w);
    world_deinit(&w);
}

static void a_cancelled_partial_move_frees_only_its_own_slots(void **state)
{
    enum { HELD, WRITTEN, DROPPED, CASES };
    (void)state;

    for (int c = HELD; c < CASES; c++) {
        struct world w;
        begin_crowded(&w, 4);
        const uint64_t used = world_status(&w).used_bytes;
        if (c == DROPPED)
            sim_disk_lie(w.host, WORLD_PATH, SIM_LIE_WRITE_DROPPED, 0);
        run_until_it_writes(&w);
        w.store->config.may_defrag = c == HELD ? never_may : NULL;
        if (c == WRITTEN)
            assert_int_equal(world_write(&w, 1, 100, 2, 1, 3), 0);
        world_run(&w, 10 * NS_PER_S);
        assert_int_equal(moved_blocks(&w), 0);
        assert_int_equal(world_status(&w).crc_errors_total, c == DROPPED);
        assert_int_equal(world_status(&w).used_bytes, used);
        assert_all_blocks_read(&w);
        world_deinit(&w);
    }
}

static void a_start_verifies_only_the_blocks_that_a_move_has_written(void **state)
{
    enum { MOVES = 0, STAYS = 2 };
    (void)state;

    for (uint32_t bad = MOVES; bad <= STAYS; bad += STAYS) {
        struct world w;
        begin_crowded(&w, 4);
        const uint64_t old = slot_of(&w, MOVES);
        assert_true(sim_run_until_true(w.sim, is_logged, w.store, sim_now(w.sim) + NS_PER_S));
        assert_int_equal(sim_disk_flip(w.host, WORLD_PATH, slot_of(&w, bad) * STORE_BLOCK * 8), 0);
        assert_int_equal(world_restart(&w, true), 0);
        assert_int_equal(slot_of(&w, MOVES) == old, bad == MOVES);
        if (bad == MOVES)
            assert_all_blocks_read(&w);
        world_deinit(&w);
    }
}

/* A client reads each second. A pass is busy for at least one of the steps. */
static uint32_t count_busy_steps(struct world *w, uint32_t seconds)
{
    uint32_t busy = 0;

    for (uint32_t step = 0; step < 10 * seconds; step++) {
        if (step % 10 == 0)
            client_reads(w);
        world_run(w, 100 * NS_PER_MS);
        busy += world_status(w).is_defragmenting;
    }
    return busy;
}

static void a_pass_without_gain_is_repeated_only_after_a_rest_and_a_write(void **state)
{
    enum { SECONDS = 150 };
    struct world w;
    (void)state;

    begin_crowded(&w, 4);
    world_run(&w, 10 * NS_PER_S);
    assert_int_equal(world_write(&w, 2, 1, 0, 1, 1), 0);
    const uint64_t reads = world_status(&w).reads_total;
    assert_int_equal(count_busy_steps(&w, SECONDS), 0);
    assert_in_range(world_status(&w).reads_total - reads, 1, SECONDS / 60 + 1);

    world_run(&w, HOUR_S * NS_PER_S); /* the second pass */
    world_run(&w, HOUR_S * NS_PER_S);
    assert_int_equal(count_busy_steps(&w, SECONDS), 0);
    assert_int_equal(world_write(&w, 2, 2, 0, 1, 1), 0);
    assert_in_range(count_busy_steps(&w, SECONDS), 1, 3);
    world_deinit(&w);
}

static void a_lack_of_space_is_reported_until_the_object_is_rejoined(void **state)
{
    /* A pass gains nothing; there is no space for a window; hardly anything is free. */
    static const uint32_t eaches[] = {4, 12, 20};
    (void)state;

    for (size_t c = 0; c < COUNT_OF(eaches); c++) {
        struct world w;
        begin_crowded(&w, eaches[c]);
        assert_int_equal(world_status(&w).defrag_obstacle, STORE_DEFRAG_UNHINDERED);
        world_run(&w, 10 * NS_PER_S);
        assert_int_equal(world_status(&w).defrag_obstacle, STORE_DEFRAG_NO_SPACE);
        assert_true(world_status(&w).defrag_queued == 1 && (moved_blocks(&w) > 0) == (c == 0));
        store_defrag_set_wear(w.store, 0);
        assert_int_equal(world_status(&w).defrag_obstacle, STORE_DEFRAG_UNHINDERED);
        store_defrag_set_wear(w.store, 5);
        world_run(&w, 10 * NS_PER_S);
        assert_int_equal(world_status(&w).defrag_obstacle, STORE_DEFRAG_NO_SPACE);

        for (uint64_t slot = 12ull * SLOTS_GROUP; slot < 15ull * SLOTS_GROUP; slot++) {
            if (slots_is_used(&w.store->slots, slot))
                slots_mark(&w.store->slots, slot, false);
        }
        world_run(&w, 61 * NS_PER_S);
        assert_int_equal(world_status(&w).defrag_obstacle, STORE_DEFRAG_UNHINDERED);
        assert_int_equal(world_object(&w, 1)->runs, 1);
        assert_all_blocks_read(&w);
        world_deinit(&w);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_object_is_joined_and_keeps_its_holes_and_zeros),
        cmocka_unit_test(only_a_rotating_disk_walks_and_an_hour_after_its_start),
        cmocka_unit_test(free_space_is_joined_and_then_nothing_moves_any_more),
        cmocka_unit_test(passes_end_if_no_group_becomes_empty),
        cmocka_unit_test(a_move_that_is_held_or_fails_leaves_the_object_where_it_was),
        cmocka_unit_test(a_start_drops_a_move_whose_data_is_torn_and_misses_no_write),
        cmocka_unit_test(a_write_that_the_disk_drops_loses_nothing),
        cmocka_unit_test(a_reader_goes_first),
        cmocka_unit_test(a_bad_block_is_reported_and_not_copied),
        cmocka_unit_test(a_read_never_waits_for_a_move),
        cmocka_unit_test(a_move_that_loses_its_power_is_whole_or_has_not_happened),
        cmocka_unit_test(a_pass_reads_and_moves_only_the_blocks_in_its_window),
        cmocka_unit_test(a_cancelled_partial_move_frees_only_its_own_slots),
        cmocka_unit_test(a_start_verifies_only_the_blocks_that_a_move_has_written),
        cmocka_unit_test(a_pass_without_gain_is_repeated_only_after_a_rest_and_a_write),
        cmocka_unit_test(a_lack_of_space_is_reported_until_the_object_is_rejoined),
    };
    const struct CMUnitTest random_tests[] = {
        cmocka_unit_test(whatever_happens_to_moves_each_object_is_as_it_was_written),
        cmocka_unit_test(the_same_holds_for_moves_that_reads_have_queued),
    };

    int failed = cmocka_run_group_tests(random_tests, NULL, NULL);
    failed += cmocka_run_group_tests(tests, NULL, NULL);
    return failed + cmocka_run_group_tests(tests, world_page_all, world_end_group);
}
