/* A store with a log device (src/store/logdev/logdev.h). */

#include "test_store_lives.h"

#include "io/filter.h"

enum { SEEDS = 40, LOGDEV = 512 };

static void whatever_happens_each_object_is_in_one_state_at_or_after_the_last_acked(void **state)
{
    const char *text = getenv("SEEDS");
    const uint64_t seeds = text != NULL ? strtoull(text, NULL, 10) : SEEDS;
    uint64_t writes = 0;
    (void)state;

    for (uint64_t i = 0; i < seeds; i++) {
        const uint64_t seed = lives_of_any_kind(LIVES_WITH_LOGDEV + i);
        struct life l;
        lives(&l, seed);
        if (l.error[0] != 0)
            fail_msg("SEED=%llu test_store_random: %s", (unsigned long long)seed, l.error);
        writes += l.total.writes;
    }
    assert_true(writes > 100 * seeds);
}

/* Objects 1 to 3 are written, one after the other, and only the log device has them. */
static void begin_with(struct world *w, const char *logdev)
{
    world_create(w, &(struct sim_config){.seed = 1});
    w->self_blocks = store_logdev_is_self(logdev) ? LOGDEV : 0;
    world_format_store(w);
    if (w->self_blocks == 0)
        world_attach_logdev(w, LOGDEV);
    assert_int_equal(world_open(w), 0);
    for (uint64_t object = 1; object <= 3; object++)
        assert_int_equal(world_write(w, object, object, 0, 2, 10 * object), 0);
    assert_int_equal(w->store->logdev->tail, 0);
}

static void begin(struct world *w)
{
    begin_with(w, WORLD_LOGDEV);
}

static void expect_objects(struct world *w)
{
    uint64_t value = 0;

    for (uint64_t object = 1; object <= 3; object++) {
        assert_int_equal(world_read(w, object, 1, &value), 0);
        assert_int_equal(value, 10 * object + 1);
    }
}

static void flip_logdev(struct world *w, uint64_t block)
{
    assert_int_equal(sim_disk_flip(w->host, WORLD_LOGDEV, 8 * (block * STORE_BLOCK + 100)), 0);
}

static void what_is_left_alone_reaches_the_disk(void **state)
{
    struct world w;
    (void)state;

    begin(&w);
    world_run(&w, 5 * NS_PER_S);
    assert_true(w.store->logdev->tail > 0 && w.store->logdev->tail == w.store->logdev->head);
    assert_true(store_is_quiet(w.store));
    expect_objects(&w);
    world_deinit(&w);
}

static void a_disk_is_refused_without_its_logdev_and_served_when_that_is_back(void **state)
{
    struct world w;
    (void)state;

    begin(&w);
    world_crash(&w, true);
    assert_int_equal(loop_rename(w.loop, WORLD_LOGDEV, "away"), 0);
    assert_int_equal(world_open(&w), -ENOENT);
    assert_non_null(strstr(w.open.error, "log device that is not there (logdev)"));
    assert_int_equal(loop_rename(w.loop, "away", WORLD_LOGDEV), 0);
    assert_int_equal(world_open(&w), 0);
    expect_objects(&w);
    world_deinit(&w);
}

static void damage_to_what_was_answered_is_not_taken_for_the_end(void **state)
{
    (void)state;
    for (uint64_t block = 0; block < 3; block++) { /* of the first entry: header and data */
        struct world w;
        begin(&w);
        world_crash(&w, true);
        flip_logdev(&w, LOGDEV_CHECKPOINTS + block);
        assert_int_equal(world_open(&w), -EBADMSG);
        assert_non_null(strstr(w.open.error, "log device that is damaged"));
        world_deinit(&w);
    }
}

/* Blocks that end with their own crc32c differ so, and headers of earlier laps are among them. */
static void a_block_with_the_same_crc32c_is_another_one(void **state)
{
    const uint64_t polynomial = 0x105ec76f1, first = 8ull * (LOGDEV_CHECKPOINTS + 1) * STORE_BLOCK;
    struct world w;

    (void)state;
    begin(&w);
    world_crash(&w, true);
    for (uint32_t bit = 0; bit <= 32; bit++) {
        if ((polynomial >> bit & 1) != 0)
            assert_int_equal(sim_disk_flip(w.host, WORLD_LOGDEV, first + 800 + bit), 0);
    }
    assert_int_equal(world_open(&w), -EBADMSG);
    assert_non_null(strstr(w.open.error, "log device that is damaged"));
    world_deinit(&w);
}

static void one_checkpoint_may_go_bad(void **state)
{
    (void)state;
    for (uint64_t block = 0; block < LOGDEV_CHECKPOINTS; block++) {
        struct world w;
        begin(&w);
        world_crash(&w, true);
        flip_logdev(&w, block);
        assert_int_equal(world_open(&w), 0);
        expect_objects(&w);
        world_deinit(&w);
    }
}

/* Each moment at which the places of a round are used again. */
static void one_checkpoint_may_go_bad_when_the_ring_is_full(void **state)
{
    (void)state;
    for (uint32_t i = 0; i < 16 * LOGDEV_CHECKPOINTS; i++) {
        struct world w;
        begin(&w);
        sim_disk_rotate(w.host, loop_file_raw(w.store->logdev->file));
        for (uint64_t version = 4; version < 20 + i / LOGDEV_CHECKPOINTS; version++)
            assert_int_equal(world_write(&w, version, version, 0, 32, version), 0);
        assert_true(w.store->logdev->head > LOGDEV);
        world_crash(&w, true);
        flip_logdev(&w, i % LOGDEV_CHECKPOINTS);
        assert_int_equal(world_open(&w), 0);
        expect_objects(&w);
        world_deinit(&w);
    }
}

static void a_wrong_read_at_a_start_loses_nothing(void **state)
{
    static const enum sim_disk_lie lies[] = {SIM_LIE_READ_MISDIRECTED, SIM_LIE_READ_FLIPPED,
                                             SIM_LIE_READ_SHORT};
    (void)state;

    for (uint32_t i = 0; i < COUNT_OF(lies); i++) {
        bool has_lied = true;
        for (uint64_t reads = 0; has_lied; reads++) {
            struct world w;
            begin(&w);
            world_crash(&w, true);
            sim_disk_lie(w.host, WORLD_LOGDEV, lies[i], reads);
            assert_int_equal(world_open(&w), 0);
            has_lied = !sim_disk_will_lie(w.host);
            expect_objects(&w);
            world_deinit(&w);
        }
    }
}

/* A megabyte of it, as a scratch leaves: where a start begins to read one, and a block later. */
static void what_cannot_be_read_matters_only_where_entries_may_be(void **state)
{
    enum { PART = 256 };
    (void)state;

    for (uint64_t i = 0; i < 6; i++) {
        const uint64_t first = i % 4 * PART + i / 4;
        struct world w;
        world_create(&w, &(struct sim_config){.seed = 1});
        world_format_store(&w);
        world_attach_logdev(&w, LOGDEV_CHECKPOINTS + 4 * PART);
        assert_int_equal(world_open(&w), 0);
        for (uint64_t object = 1; object <= 3; object++)
            assert_int_equal(world_write(&w, object, object, 0, 2, 10 * object), 0);
        world_crash(&w, true);
        sim_disk_scratch(w.host, WORLD_LOGDEV, (LOGDEV_CHECKPOINTS + first) * STORE_BLOCK,
                         (uint64_t)PART * STORE_BLOCK);
        assert_int_equal(world_open(&w), i % 4 < 2 ? -ENODEV : 0);
        if (i % 4 >= 2)
            expect_objects(&w);
        world_deinit(&w);
    }
}

/* J4: the start has written to the disk in the belief that the entry is not there. */
static void an_entry_that_a_start_did_not_find_never_counts(void **state)
{
    struct world w;
    struct store_object object;
    (void)state;

    begin(&w);
    const uint64_t last = LOGDEV_CHECKPOINTS + w.store->logdev->head - 1;
    world_crash(&w, true);
    flip_logdev(&w, last);
    assert_int_equal(world_open(&w), 0);
    assert_false(store_lookup(w.store, &(struct store_id){1, 3}, &object));
    const uint64_t head = w.store->logdev->head;
    world_crash(&w, true);
    flip_logdev(&w, last);
    assert_int_equal(world_open(&w), 0);
    assert_int_equal(w.store->logdev->head, head);
    world_deinit(&w);
}

static void an_older_copy_of_either_device_is_refused(void **state)
{
    static const char *const paths[] = {WORLD_PATH, WORLD_LOGDEV};
    (void)state;

    for (uint32_t i = 0; i < COUNT_OF(paths); i++) {
        struct world w;
        begin(&w);
        world_crash(&w, true);
        struct sim_image *older = sim_image_take(w.host, paths[i]);
        assert_int_equal(world_open(&w), 0);
        world_crash(&w, true);
        assert_int_equal(sim_image_put(w.host, paths[i], older, NULL, true), 0);
        assert_int_equal(world_open(&w), -ENXIO);
        assert_non_null(strstr(w.open.error, "older copy"));
        sim_image_free(older);
        world_deinit(&w);
    }
}

static void a_copy_of_the_logdev_from_after_a_start_that_was_cut_off_is_refused(void **state)
{
    struct world w;
    (void)state;

    begin(&w);
    world_crash(&w, true);
    assert_int_equal(world_open(&w), 0);
    sim_run_until(w.sim, sim_now(w.sim) +
                             5 * NS_PER_S); /* the next write to the disk is of the superblock */
    world_crash(&w, true);
    sim_disk_fail(w.host, WORLD_PATH, SIM_DISK_WRITE, 0, -ENODEV, false);
    assert_int_not_equal(world_open(&w), 0);
    world_crash(&w, true);
    sim_disk_clear_faults(w.host);
    struct sim_image *older = sim_image_take(w.host, WORLD_LOGDEV);
    assert_int_equal(world_open(&w), 0);
    world_crash(&w, true);
    assert_int_equal(sim_image_put(w.host, WORLD_LOGDEV, older, NULL, true), 0);
    assert_int_equal(world_open(&w), -ENXIO);
    sim_image_free(older);
    world_deinit(&w);
}

/* Each write or flush is the last one in turn, of two starts after each other. */
static void a_start_that_is_cut_off_is_no_older_copy(void **state)
{
    int result = -EIO;
    (void)state;

    for (uint64_t calls = 0; result != 0; calls++) {
        struct world w;
        begin(&w);
        for (int start = 0; start < 2; start++) {
            world_crash(&w, true);
            sim_disk_clear_faults(w.host);
            sim_disk_fail(w.host, "", calls % 2 == 0 ? SIM_DISK_WRITE : SIM_DISK_FLUSH, calls / 2,
                          -ENODEV, false);
            result = world_open(&w);
        }
        assert_int_equal(world_restart(&w, true), 0);
        expect_objects(&w);
        world_deinit(&w);
    }
}

static void an_error_of_either_device_fails_the_store_and_loses_nothing(void **state)
{
    static const char *const paths[] = {WORLD_PATH, WORLD_LOGDEV};
    (void)state;

    for (uint32_t i = 0; i < COUNT_OF(paths); i++) {
        struct world w;
        int result = 0;
        begin(&w);
        sim_disk_fail(w.host, paths[i], SIM_DISK_WRITE, 0, -EIO, false);
        for (uint64_t version = 4; version < LOGDEV && result == 0; version++)
            result = world_write(&w, 4, version, 0, 32, version);
        assert_int_equal(result, -EIO);
        world_run(&w, NS_PER_S);
        assert_true(w.failed_count == 1 && store_is_quiet(w.store));
        assert_int_equal(w.failed_error, i == 0 ? -EIO : -ENODEV); /* which may come back */
        assert_int_equal(world_restart(&w, true), 0);
        expect_objects(&w);
        world_deinit(&w);
    }
}

static void a_disk_that_hangs_is_noticed_though_nobody_waits_for_it(void **state)
{
    struct world w;
    (void)state;

    begin(&w);
    world_run(&w, NS_PER_S / 2);
    sim_disk_stick(w.host, 60 * NS_PER_S);
    world_run(&w, 10 * NS_PER_S);
    assert_true(w.store->for_any.ops == 0 && store_unanswered_ns(w.store) > 5 * NS_PER_S);
    world_deinit(&w);
}

static void reads_that_are_answered_do_not_hide_a_write_that_hangs(void **state)
{
    struct world w;
    (void)state;

    begin(&w);
    world_run(&w, 30 * NS_PER_S);
    device_asked(w.store, DEVICE_WRITES, 1);
    for (int i = 0; i < 12; i++) {
        device_asked(w.store, DEVICE_READS, 1);
        world_run(&w, NS_PER_S);
        device_answered(w.store, DEVICE_READS);
    }
    assert_true(store_unanswered_ns(w.store) > 5 * NS_PER_S);
    device_answered(w.store, DEVICE_WRITES);
    world_deinit(&w);
}

/* Each call to a device is the last one in turn. */
static void detach_until_it_is_not_cut_off(const char *logdev)
{
    int result = -EIO;

    for (uint64_t calls = 0; result != 0; calls++) {
        struct world w;
        struct loop_file *file = NULL;
        const char *why = NULL;
        begin_with(&w, logdev);
        world_crash(&w, true);
        assert_int_equal(loop_file_open(w.loop, WORLD_PATH, LOOP_FILE_WRITE, &file), 0);
        sim_disk_fail(w.host, "", SIM_DISK_ANY, calls, -ENODEV, false);
        result = store_detach_logdev(w.loop, file, w.key, logdev, 0, &why);
        loop_file_close(file);
        assert_int_equal(world_restart(&w, true), 0);
        assert_true(result != 0 || (w.store->logdev == NULL && calls > 10));
        expect_objects(&w);
        world_deinit(&w);
    }
}

static void a_logdev_leaves_its_disk_whole_wherever_that_is_cut_off(void **state)
{
    (void)state;
    detach_until_it_is_not_cut_off(WORLD_LOGDEV);
    detach_until_it_is_not_cut_off(STORE_LOGDEV_SELF);
}

static void a_disk_that_is_its_own_logdev_gives_no_slot_of_that_away(void **state)
{
    struct world apart, own;
    (void)state;

    begin(&apart);
    begin_with(&own, STORE_LOGDEV_SELF);
    assert_int_equal(apart.store->slots.free - own.store->slots.free, LOGDEV);
    world_deinit(&apart);
    world_deinit(&own);
}

/* As many blocks as a GPT takes. */
static void a_disk_that_is_its_own_logdev_outlives_the_loss_of_its_first_blocks(void **state)
{
    struct world w;
    (void)state;

    begin_with(&w, STORE_LOGDEV_SELF);
    assert_int_equal(world_restart(&w, true), 0);
    world_crash(&w, true);
    for (uint64_t block = 0; block < 5; block++)
        assert_int_equal(sim_disk_flip(w.host, WORLD_PATH, 8 * block * STORE_BLOCK), 0);
    assert_int_equal(world_open(&w), 0);
    expect_objects(&w);
    world_deinit(&w);
}

/* A node never tries a damaged disk again. */
static void a_logdev_that_goes_during_a_start_is_not_taken_for_damaged(void **state)
{
    (void)state;
    for (int is_self = 0; is_self < 2; is_self++) {
        int result = -1;
        for (uint64_t reads = 0; result != 0; reads++) {
            struct world w;
            begin_with(&w, is_self ? STORE_LOGDEV_SELF : WORLD_LOGDEV);
            world_crash(&w, true);
            sim_disk_fail(w.host, is_self ? WORLD_PATH : WORLD_LOGDEV, SIM_DISK_READ, reads, -EIO,
                          false);
            result = world_open(&w);
            assert_true(result != -EBADMSG && result != -ENXIO);
            world_deinit(&w);
        }
    }
}

/* A node tries again and again to open a disk that is gone, and gives up one that has failed. */
static void a_disk_that_is_its_own_logdev_fails_as_a_disk(void **state)
{
    struct world w;
    (void)state;

    begin_with(&w, STORE_LOGDEV_SELF);
    sim_disk_fail(w.host, WORLD_PATH, SIM_DISK_WRITE, 0, -EIO, true);
    assert_int_equal(world_write(&w, 4, 4, 0, 2, 40), -EIO);
    assert_int_equal(w.failed_error, -EIO);
    assert_int_equal(world_restart(&w, true), 0);
    expect_objects(&w);
    world_deinit(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_is_left_alone_reaches_the_disk),
        cmocka_unit_test(a_disk_is_refused_without_its_logdev_and_served_when_that_is_back),
        cmocka_unit_test(damage_to_what_was_answered_is_not_taken_for_the_end),
        cmocka_unit_test(one_checkpoint_may_go_bad),
        cmocka_unit_test(a_block_with_the_same_crc32c_is_another_one),
        cmocka_unit_test(one_checkpoint_may_go_bad_when_the_ring_is_full),
        cmocka_unit_test(a_wrong_read_at_a_start_loses_nothing),
        cmocka_unit_test(what_cannot_be_read_matters_only_where_entries_may_be),
        cmocka_unit_test(an_entry_that_a_start_did_not_find_never_counts),
        cmocka_unit_test(an_older_copy_of_either_device_is_refused),
        cmocka_unit_test(a_copy_of_the_logdev_from_after_a_start_that_was_cut_off_is_refused),
        cmocka_unit_test(a_start_that_is_cut_off_is_no_older_copy),
        cmocka_unit_test(an_error_of_either_device_fails_the_store_and_loses_nothing),
        cmocka_unit_test(a_disk_that_hangs_is_noticed_though_nobody_waits_for_it),
        cmocka_unit_test(reads_that_are_answered_do_not_hide_a_write_that_hangs),
        cmocka_unit_test(a_logdev_leaves_its_disk_whole_wherever_that_is_cut_off),
        cmocka_unit_test(a_disk_that_is_its_own_logdev_gives_no_slot_of_that_away),
        cmocka_unit_test(a_disk_that_is_its_own_logdev_outlives_the_loss_of_its_first_blocks),
        cmocka_unit_test(a_logdev_that_goes_during_a_start_is_not_taken_for_damaged),
        cmocka_unit_test(a_disk_that_is_its_own_logdev_fails_as_a_disk),
    };
    const struct CMUnitTest random_tests[] = {
        cmocka_unit_test(whatever_happens_each_object_is_in_one_state_at_or_after_the_last_acked),
    };

    int failed = cmocka_run_group_tests(random_tests, NULL, NULL);
    failed += cmocka_run_group_tests(tests, NULL, NULL);
    return failed + cmocka_run_group_tests(tests, world_page_all, world_end_group);
}
