/* What goes wrong with simulated disks on request (src/io/sim/fault.c): calls that fail, lie, or take
 * long. */

#include "tests/unit/io/io_sim_world.h"

static void after_a_failed_flush_no_later_one_saves_the_pages(void **state)
{
    uint32_t lost = 0, saved = 0;

    (void)state;
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct world w;
        world_init(&w, seed);
        struct loop_file *f = open_named(&w, "f");
        write_page(&w, f, 'a', 0);
        flush(&w, f);
        write_page(&w, f, 'b', 0);
        sim_disk_fail(w.host[0], "f", SIM_DISK_FLUSH, 0, EIO, true);
        assert_int_equal(flush(&w, f), -EIO);
        assert_int_equal(flush(&w, f), 0);
        world_restart(&w, 0, true);
        uint32_t b = count_sectors(&w, "f", 0, 'b', "ab");
        lost += b < 8;
        saved += b == 8;
        world_deinit(&w);
    }
    assert_true(lost > 0 && saved > 0);
}

static void the_nth_call_fails_where_the_prefix_says_so(void **state)
{
    struct world w;

    (void)state;
    world_init(&w, 1);
    assert_int_equal(loop_dir_create(w.loop[0], "osd"), 0);
    struct loop_file *f = open_file(&w, "osd/1"), *other = open_file(&w, "log");
    sim_disk_fail(w.host[0], "osd/", SIM_DISK_WRITE, 2, EIO, true);
    assert_int_equal(write_page(&w, f, 'a', 0), PAGE);
    assert_int_equal(write_page(&w, other, 'a', 0), PAGE);
    assert_int_equal(write_page(&w, f, 'a', 0), PAGE);
    assert_int_equal(write_page(&w, f, 'a', 0), -EIO);
    assert_int_equal(write_page(&w, f, 'a', 0), PAGE);

    sim_disk_fail(w.host[0], "", SIM_DISK_READ, 0, -EIO, false);
    char buf[8];
    assert_int_equal(loop_read_now(f, buf, sizeof(buf), 0), -EIO);
    assert_int_equal(loop_read_now(other, buf, sizeof(buf), 0), -EIO);
    sim_disk_clear_faults(w.host[0]);
    assert_int_equal(loop_read_now(other, buf, sizeof(buf), 0), 8);
    world_deinit(&w);
}

/* As over a real kernel, whose names for errors are many. */
static void an_error_comes_as_what_it_means(void **state)
{
    static const struct {
        int error, read, write, flush;
    } cases[] = {
        {EIO, -EIO, -EIO, -EIO},         {ENODATA, -EIO, -EIO, -EIO},
        {EREMOTEIO, -EIO, -EIO, -EIO},   {ETIMEDOUT, -EIO, -EIO, -EIO},
        {ENOLINK, -EIO, -EIO, -EIO},     {EILSEQ, -EIO, -EIO, -EIO},
        {EBADE, -EIO, -EIO, -EIO},       {EOPNOTSUPP, -EIO, -EIO, -EIO},
        {EOVERFLOW, -EIO, -EIO, -EIO},   {ENODEV, -EIO, -EIO, -EIO},
        {EROFS, -EIO, -EIO, -EIO},       {EPERM, -EIO, -EIO, -EIO},
        {EAGAIN, PAGE, PAGE, -EIO},      {ENOMEM, PAGE, PAGE, -EIO},
        {EBUSY, PAGE, PAGE, -EIO},       {ENOSPC, -EIO, -ENOSPC, -ENOSPC},
        {EFBIG, -EIO, -ENOSPC, -ENOSPC}, {EDQUOT, -EIO, -ENOSPC, -ENOSPC},
    };
    static uint8_t page[PAGE];
    struct world w;
    struct call c;

    (void)state;
    world_init(&w, 1);
    struct loop_file *f = open_file(&w, "f");
    assert_int_equal(write_page(&w, f, 'a', 0), PAGE);
    for (uint32_t i = 0; i < 2 * COUNT_OF(cases); i++) {
        uint32_t k = i / 2;
        bool is_device = i % 2 == 1;
        int no_room = is_device ? -EIO : -ENOSPC;
        sim_disk_set_info(w.host[0], &(struct loop_file_info){.is_device = is_device});
        sim_disk_fail(w.host[0], "", SIM_DISK_ANY, 0, cases[k].error, false);
        assert_int_equal(loop_read_now(f, page, PAGE, 0), cases[k].read);
        loop_read(w.loop[0], &call_init(&c)->op, f, page, PAGE, 0);
        assert_int_equal(wait_for(&w, &c), cases[k].read);
        assert_int_equal(write_page(&w, f, 'a', 0), cases[k].write);
        assert_int_equal(flush(&w, f), cases[k].flush == -ENOSPC ? no_room : cases[k].flush);
        sim_disk_clear_faults(w.host[0]);
    }
    world_deinit(&w);
}

/* On a disk that is stuck its error comes long after the fault was ended. */
static void who_ends_a_fault_is_told_of_calls_that_still_fail(void **state)
{
    static const uint8_t page[PAGE];
    struct world w;
    struct call c, failing;

    (void)state;
    world_init(&w, 1);
    struct loop_file *f = open_file(&w, "f");
    sim_disk_stick(w.host[0], 5 * NS_PER_S);
    loop_write(w.loop[0], &call_init(&c)->op, f, page, PAGE, 0);
    sim_disk_fail(w.host[0], "f", SIM_DISK_WRITE, 0, EIO, false);
    assert_false(sim_disk_is_failing(w.host[0]));
    loop_write(w.loop[0], &call_init(&failing)->op, f, page, PAGE, PAGE);
    sim_disk_clear_faults(w.host[0]);
    world_rest(&w, 4 * NS_PER_S);
    assert_true(sim_disk_is_failing(w.host[0]));
    assert_int_equal(wait_for(&w, &failing), -EIO);
    assert_false(sim_disk_is_failing(w.host[0]));
    assert_int_equal(wait_for(&w, &c), PAGE);
    world_deinit(&w);
}

static void lies_report_success_once_and_do_something_else(void **state)
{
    struct world w;
    uint8_t buf[PAGE], clean[PAGE];
    uint32_t flipped = 0;

    (void)state;
    world_init(&w, 3);
    struct loop_file *f = open_file(&w, "f");
    for (uint64_t page = 0; page < 8; page++)
        write_page(&w, f, (char)('a' + page), page);

    sim_disk_lie(w.host[0], "f", SIM_LIE_WRITE_DROPPED, 0);
    assert_int_equal(write_page(&w, f, 'x', 0), PAGE);
    assert_int_equal(count_sectors(&w, "f", 0, 'a', "a"), 8);

    sim_disk_lie(w.host[0], "f", SIM_LIE_READ_FLIPPED, 1);
    assert_int_equal(loop_read_now(f, clean, PAGE, 0), PAGE);
    assert_int_equal(loop_read_now(f, buf, PAGE, 0), PAGE);
    for (uint32_t i = 0; i < PAGE; i++)
        flipped += (uint32_t)__builtin_popcount(buf[i] ^ clean[i]);
    assert_int_equal(flipped, 1);
    assert_int_equal(loop_read_now(f, buf, PAGE, 0), PAGE);
    assert_memory_equal(buf, clean, PAGE);

    sim_disk_lie(w.host[0], "f", SIM_LIE_WRITE_MISDIRECTED, 0);
    assert_int_equal(write_page(&w, f, 'x', 2), PAGE);
    uint32_t elsewhere = 0;
    for (uint64_t page = 0; page < 8; page++)
        elsewhere += page != 2 && count_sectors(&w, "f", page, 'x', "abcdefghx") == 8;
    assert_int_equal(elsewhere, 1);

    sim_disk_lie(w.host[0], "f", SIM_LIE_READ_MISDIRECTED, 0);
    assert_int_equal(loop_read_now(f, buf, PAGE, 2ull * PAGE), PAGE);
    assert_true(buf[0] != 'c');
    world_deinit(&w);
}

static void lies_begin_where_they_are_told_to(void **state)
{
    struct world w;
    uint8_t buf[PAGE];

    (void)state;
    world_init(&w, 1);
    struct loop_file *f = open_file(&w, "f");
    write_page(&w, f, 'a', 0);
    write_page(&w, f, 'a', 1);
    sim_disk_lies_from(w.host[0], PAGE);
    sim_disk_lie(w.host[0], "f", SIM_LIE_WRITE_DROPPED, 0);
    write_page(&w, f, 'b', 0);
    write_page(&w, f, 'b', 1);
    assert_int_equal(sim_disk_peek(w.host[0], "f", 0, buf, PAGE), 0);
    assert_int_equal(buf[0], 'b');
    assert_int_equal(sim_disk_peek(w.host[0], "f", PAGE, buf, PAGE), 0);
    assert_int_equal(buf[0], 'a');
    sim_disk_lie(w.host[0], "f", SIM_LIE_WRITE_DROPPED, 0);
    sim_disk_clear_lies(w.host[0]);
    write_page(&w, f, 'c', 1);
    assert_int_equal(sim_disk_peek(w.host[0], "f", PAGE, buf, PAGE), 0);
    assert_int_equal(buf[0], 'c');
    world_deinit(&w);
}

static void a_slow_disk_takes_its_time(void **state)
{
    struct world w;

    (void)state;
    world_init(&w, 1);
    struct loop_file *f = open_file(&w, "f");
    uint64_t start = sim_now(w.sim);
    write_page(&w, f, 'a', 0);
    assert_true(sim_now(w.sim) - start < 2 * NS_PER_MS);
    sim_disk_set_slow(w.host[0], 1, 1, 100 * NS_PER_S);
    start = sim_now(w.sim);
    for (uint32_t i = 0; i < 10; i++)
        write_page(&w, f, 'a', 0);
    assert_true(sim_now(w.sim) - start > 100 * NS_PER_S);
    world_deinit(&w);
}

static void what_is_asked_of_a_stuck_disk_is_done_at_its_end(void **state)
{
    struct world w;
    struct call writes[3];
    static uint8_t buf[PAGE];

    (void)state;
    world_init(&w, 1);
    struct loop_file *f = open_file(&w, "f");
    uint64_t start = sim_now(w.sim);
    sim_disk_stick(w.host[0], 10 * NS_PER_S);
    for (uint32_t i = 0; i < 3; i++)
        loop_write(w.loop[0], &call_init(&writes[i])->op, f, buf, PAGE, (uint64_t)i * PAGE);
    world_rest(&w, 9 * NS_PER_S);
    assert_int_equal(writes[0].done_count + writes[1].done_count + writes[2].done_count, 0);
    for (uint32_t i = 0; i < 3; i++)
        assert_int_equal(wait_for(&w, &writes[i]), PAGE);
    assert_true(sim_now(w.sim) - start < 10 * NS_PER_S + 10 * NS_PER_MS);
    world_deinit(&w);
}

/* As over a real kernel: part of the bytes fits, the rest does not. */
static void a_write_that_finds_no_room_may_leave_a_part(void **state)
{
    uint32_t wholes = 0, parts = 0;

    (void)state;
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct world w;
        world_init(&w, seed);
        struct loop_file *f = open_file(&w, "f");
        write_page(&w, f, 'a', 0);
        sim_disk_fail(w.host[0], "f", SIM_DISK_WRITE, 0, sim_disk_no_room(seed), true);
        assert_int_equal(write_page(&w, f, 'b', 0), -ENOSPC);
        uint32_t old = count_sectors(&w, "f", 0, 'a', "ab");
        wholes += old == 8;
        parts += old < 8;
        world_deinit(&w);
    }
    assert_true(wholes > 0 && parts > 0);
}

/* The file was cut, or the device has shrunk. */
static void a_read_may_end_early(void **state)
{
    uint32_t lens = 0;

    (void)state;
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct world w;
        uint8_t buf[PAGE];
        world_init(&w, seed);
        struct loop_file *f = open_file(&w, "f");
        write_page(&w, f, 'a', 0);
        sim_disk_lie(w.host[0], "f", SIM_LIE_READ_SHORT, 0);
        int64_t len = loop_read_now(f, buf, PAGE, 0);
        assert_in_range(len, 0, PAGE - SECTOR);
        assert_int_equal(len % SECTOR, 0);
        for (uint32_t i = 0; i < PAGE; i++)
            assert_true((buf[i] == 'a') == (i < len));
        lens |= 1u << len / SECTOR;
        assert_int_equal(loop_read_now(f, buf, PAGE, 0), PAGE);
        world_deinit(&w);
    }
    assert_int_equal(lens, 0xff);
}

/* What the name of a file means after a call that failed: as before, or as it was to be. */
static void calls_for_names_fail_as_well(void **state)
{
    static const int errors[] = {ENOSPC, EDQUOT, EREMOTEIO, EROFS};
    static const int meanings[] = {-ENOSPC, -ENOSPC, -EIO, -EROFS};
    uint32_t renamed = 0, removed = 0, made = 0;

    (void)state;
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct world w;
        struct loop_file *none;
        int meaning = meanings[seed % 4];
        world_init(&w, seed);
        struct loop_file *f = open_file(&w, "f");
        sim_disk_fail(w.host[0], "", SIM_DISK_NAME, 0, errors[seed % 4], false);
        assert_int_equal(loop_file_open(w.loop[0], "g", LOOP_FILE_WRITE | LOOP_FILE_CREATE, &none),
                         meaning);
        assert_int_equal(loop_file_resize(f, PAGE, true), meaning);
        assert_int_equal(loop_file_size(f), 0);
        assert_int_equal(loop_dir_create(w.loop[0], "dir"), meaning);
        assert_int_equal(loop_rename(w.loop[0], "f", "h"), meaning);
        assert_int_equal(write_page(&w, f, 'a', 0), PAGE);
        sim_disk_clear_faults(w.host[0]);
        assert_true(exists(&w, "f") != exists(&w, "h"));
        assert_true(meaning != -ENOSPC || exists(&w, "f"));
        renamed += exists(&w, "h");
        made += loop_dir_sync(w.loop[0], "dir") == 0;

        const char *name = exists(&w, "h") ? "h" : "f";
        sim_disk_fail(w.host[0], name, SIM_DISK_NAME, 0, errors[seed % 4], true);
        assert_int_equal(loop_unlink(w.loop[0], name), meaning);
        removed += !exists(&w, name);
        world_deinit(&w);
    }
    assert_in_range(renamed, 1, SEEDS / 2);
    assert_in_range(removed, 1, SEEDS / 2);
    assert_in_range(made, 1, SEEDS / 2);
}

static void after_a_failed_sync_of_a_folder_its_names_wait_for_the_next(void **state)
{
    uint32_t lost = 0, saved = 0;

    (void)state;
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct world w;
        world_init(&w, seed);
        open_file(&w, "f");
        sim_disk_fail(w.host[0], "", SIM_DISK_NAME, 0, ENODATA, true);
        assert_int_equal(loop_dir_sync(w.loop[0], "/"), -EIO);
        assert_true(exists(&w, "f"));
        if (seed % 2 == 0)
            open_named(&w, "g");
        world_restart(&w, 0, true);
        lost += !exists(&w, "f");
        saved += exists(&w, "f");
        assert_true(seed % 2 == 1 || exists(&w, "f"));
        world_deinit(&w);
    }
    assert_true(lost > 0 && saved > SEEDS / 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(after_a_failed_flush_no_later_one_saves_the_pages),
        cmocka_unit_test(the_nth_call_fails_where_the_prefix_says_so),
        cmocka_unit_test(an_error_comes_as_what_it_means),
        cmocka_unit_test(who_ends_a_fault_is_told_of_calls_that_still_fail),
        cmocka_unit_test(lies_report_success_once_and_do_something_else),
        cmocka_unit_test(lies_begin_where_they_are_told_to),
        cmocka_unit_test(a_slow_disk_takes_its_time),
        cmocka_unit_test(what_is_asked_of_a_stuck_disk_is_done_at_its_end),
        cmocka_unit_test(a_write_that_finds_no_room_may_leave_a_part),
        cmocka_unit_test(a_read_may_end_early),
        cmocka_unit_test(calls_for_names_fail_as_well),
        cmocka_unit_test(after_a_failed_sync_of_a_folder_its_names_wait_for_the_next),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
