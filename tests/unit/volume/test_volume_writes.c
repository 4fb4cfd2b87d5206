/* What the owner of a volume remembers of WRITEs. */

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "io/loop.h"
#include "volume/admit.h"
#include "volume/fs/fs.h"
#include "volume/writes.h"

enum { MIB = 1 << 20 };

static struct writes writes;
static const struct write_range first_block = {1, 0, 4096};

static int set_up(void **state)
{
    (void)state;
    writes_init(&writes, 1000 * NS_PER_S);
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    writes_deinit(&writes);
    return 0;
}

static const struct write *begin(uint64_t gateway, uint32_t number, uint64_t offset, uint64_t len)
{
    struct write w = {.gateway = gateway, .number = number, .range = {5, offset, len}};

    return writes_begin(&writes, &w, 2000 * NS_PER_S);
}

static const struct write *cut(uint64_t id, uint64_t file, uint64_t size)
{
    const struct write w = writes_cut(9, id, file, size);

    return writes_begin(&writes, &w, 2000 * NS_PER_S);
}

static void one_at_a_time_writes_to_the_same_bytes(void **state)
{
    static const struct {
        uint64_t offset, len;
        bool waits;
    } cases[] = {{0, 1, false},
                 {4095, 1, false},
                 {4095, 2, true},
                 {4096, 1, true},
                 {MIB + 4095, 1, true},
                 {MIB + 4096, 1, false},
                 {MIB - 1, 2, true},
                 {MIB + 4095, MIB, true},
                 {MIB + 4096, MIB, false},
                 {2ull * MIB, MIB, false},
                 {3ull * MIB + 5, 10, false},
                 {0, MIB, true}};
    (void)state;
    assert_null(begin(1, 1, 4096, MIB));
    for (uint32_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        const struct write *other = begin(2, i + 1, cases[i].offset, cases[i].len);
        assert_int_equal(other != NULL, cases[i].waits);
        assert_true(other == NULL || other->gateway == 1);
        writes_end(&writes, 2, i + 1);
    }
    struct write other_file = {.gateway = 2, .number = 99, .range = {6, 4096, 10}};
    assert_null(writes_begin(&writes, &other_file, 2000 * NS_PER_S));
    writes_end(&writes, 1, 1);
    assert_null(begin(2, 100, 4096, 1));
}

static void who_asks_again_is_in_nobodys_way(void **state)
{
    (void)state;
    assert_null(begin(1, 1, 0, 10));
    assert_null(begin(1, 1, 0, 10));
    assert_non_null(begin(1, 2, 0, 10)); /* its gateway never said that the first has ended */
    writes_end(&writes, 1, 1);
    assert_null(begin(1, 2, 0, 10));
    assert_int_equal(writes.pool.used, 1);
}

static void it_is_known_since_when_one_is_in_the_way(void **state)
{
    (void)state;
    struct write w = {.gateway = 2, .number = 1, .range = {5, 0, 10}};
    assert_null(begin(1, 1, 0, 10));
    assert_int_equal(writes_begin(&writes, &w, 2001 * NS_PER_S)->blocked_ns, 2001 * NS_PER_S);
    assert_int_equal(writes_begin(&writes, &w, 2002 * NS_PER_S)->blocked_ns, 2001 * NS_PER_S);
    writes_end_all(&writes);
    assert_null(writes_begin(&writes, &w, 2002 * NS_PER_S));
}

static void what_is_cut_off_must_not_be_under_way(void **state)
{
    (void)state;
    assert_null(begin(1, 1, 4096, 4096));
    assert_null(cut(1, 5, 8192));
    assert_null(cut(2, 6, 0));
    assert_non_null(cut(3, 5, 8191));
    assert_non_null(cut(4, 5, 0));
}

/* Nor may anything begin in what is being cut off. */
static void what_is_cut_off_is_not_written_meanwhile(void **state)
{
    (void)state;
    const struct write own = writes_cut(9, 1, 5, 4096);
    assert_null(cut(1, 5, 4096));
    assert_null(begin(1, 1, 4095, 1));
    assert_non_null(begin(1, 2, 4096, 1));
    assert_int_equal(begin(1, 2, 4096, 1)->blocked_ns, 0); /* it ends by itself */
    writes_answer(&writes, &own, false);
    assert_null(begin(1, 2, 4096, 1));
}

static void each_gets_its_turn(void **state)
{
    (void)state;
    assert_null(begin(1, 1, 0, 10));
    assert_non_null(begin(2, 1, 5, 10));
    assert_non_null(cut(1, 5, 12));
    assert_non_null(begin(1, 2, 14, 10)); /* behind the two */
    writes_end(&writes, 1, 1);
    assert_non_null(begin(1, 2, 14, 10));
    assert_non_null(cut(1, 5, 12));
    assert_null(begin(2, 1, 5, 10));
    writes_end(&writes, 2, 1);
    assert_non_null(begin(1, 2, 14, 10));
    assert_null(cut(1, 5, 12));
}

static void who_does_not_ask_again_loses_his_turn(void **state)
{
    (void)state;
    const struct write w = {.gateway = 3, .number = 1, .range = {5, 12, 1}};
    assert_null(begin(1, 1, 0, 10));
    assert_non_null(begin(2, 1, 5, 10));
    assert_non_null(writes_begin(&writes, &w, 2001 * NS_PER_S));
    assert_null(writes_begin(&writes, &w, 2001 * NS_PER_S + 1));
    assert_int_equal(writes.pool.used, 2);
}

static void the_oldest_is_in_the_way_when_there_is_no_place(void **state)
{
    (void)state;
    for (uint32_t i = 0; i < WRITES_OPEN_MAX; i++)
        assert_null(begin(1, i + 1, (uint64_t)i * 10, 10));
    const struct write *other = begin(1, WRITES_OPEN_MAX + 1, (uint64_t)WRITES_OPEN_MAX * 10, 10);
    assert_non_null(other);
    assert_int_equal(other->number, 1);
    writes_end(&writes, 1, 7);
    assert_null(begin(1, WRITES_OPEN_MAX + 1, (uint64_t)WRITES_OPEN_MAX * 10, 10));
}

static void a_copy_is_known_for_two_minutes(void **state)
{
    uint64_t now = 2000 * NS_PER_S;
    (void)state;
    assert_int_equal(writes_copy_ago(&writes, 77, now), UINT64_MAX);
    writes_done(&writes, 77, &first_block, 1, 3, now, now);
    assert_int_equal(writes_copy_ago(&writes, 77, now + 5), 5);
    assert_int_equal(writes_copy_ago(&writes, 78, now + 5), UINT64_MAX);
    assert_true(writes_has_done(&writes, 77, 1, 3));
    assert_false(writes_has_done(&writes, 77, 1, 4));
    assert_false(writes_has_done(&writes, 77, 2, 3)); /* another gateway's third */
    assert_int_equal(writes_copy_outcome(&writes, 77, &first_block), WRITES_COPY_WRITTEN);
    assert_int_equal(writes_copy_outcome(&writes, 77, &(struct write_range){2, 0, 4096}),
                     WRITES_COPY_NONE);
    writes_done(&writes, 77, &first_block, 1, 4, now + 10, now + 10); /* it was done once more */
    assert_int_equal(writes_copy_ago(&writes, 77, now + 15), 5);
    now += 119 * NS_PER_S;
    writes_done(&writes, 79, &first_block, 1, 5, now, now);
    assert_true(writes_has_done(&writes, 77, 1, 3));
    now += 2 * NS_PER_S;
    writes_done(&writes, 80, &first_block, 1, 6, now, now);
    assert_false(writes_has_done(&writes, 77, 1, 3));
    assert_int_equal(writes_copy_ago(&writes, 77, now), UINT64_MAX);
    assert_int_equal(writes.done_count, 2);
}

static void who_has_just_come_knows_nothing_of_before(void **state)
{
    uint64_t now = 2000 * NS_PER_S;
    (void)state;
    writes_done(&writes, 77, &first_block, 1, 3, now, now);
    writes_forget(&writes, now + 5);
    assert_int_equal(writes_copy_ago(&writes, 77, now + 12), UINT64_MAX);
    assert_int_equal(writes_known_ago(&writes, now + 12), 7);
    assert_int_equal(writes_known_ago(&writes, now + 121 * NS_PER_S), UINT64_MAX);
}

/* Then it is not said that there was no copy. */
static void what_is_forgotten_early_is_unknown(void **state)
{
    uint64_t now = 2000 * NS_PER_S;
    (void)state;
    for (uint32_t i = 0; i < WRITES_DONE_MAX + 1000; i++)
        writes_done(&writes, i, &first_block, 1, i, now + i, now + i);
    assert_int_equal(writes.done_count, WRITES_DONE_MAX);
    now += WRITES_DONE_MAX + 1000;
    assert_int_equal(writes_known_ago(&writes, now), WRITES_DONE_MAX + 1);
    assert_int_equal(writes_copy_ago(&writes, WRITES_DONE_MAX, now), 1000);
}

static void a_write_that_is_repeated_stays_open(void **state)
{
    (void)state;
    assert_null(begin(1, 5, 0, 10));
    writes_answer(&writes, &(struct write){.gateway = 1, .number = 5}, true);
    writes_repeat(&writes, 1, 5);
    assert_non_null(cut(1, 5, 0));
    assert_non_null(begin(2, 6, 0, 10));
    assert_non_null(begin(1, 4, 0, 10)); /* a late question */
    assert_null(begin(1, 6, 0, 10));
    assert_non_null(cut(1, 5, 0));
    writes_end(&writes, 1, 6);
    assert_null(cut(1, 5, 0));
}

static void a_hole_waits_for_earlier_writes_of_other_gateways(void **state)
{
    const struct write far = {.gateway = 2, .number = 2, .range = {5, 100, 10}};

    (void)state;
    assert_null(begin(1, 1, 0, 10));
    assert_null(begin(2, 1, 10, 10));
    assert_null(begin(2, 2, 100, 10));
    assert_null(begin(1, 2, 20, 10));
    assert_non_null(writes_find_in_hole(&writes, &far, 9, 2000 * NS_PER_S));
    assert_null(writes_find_in_hole(&writes, &far, 10, 2000 * NS_PER_S));
}

/* A gateway asks to write behind the end of an empty file, and the database answers `status`. */
static const struct write *ask_behind_the_end(int status)
{
    static uint8_t bytes[FS_REPLY_MAX];
    const struct admit a = {.part = ADMIT_BEGINS,
                            .write = {.gateway = 2, .number = 1, .range = {5, 100, 10}}};
    const size_t len = fs_reply_encode(&(struct fs_reply){.status = status}, bytes, sizeof(bytes));
    uint32_t ms[2];

    assert_null(writes_begin(&writes, &a.write, 2000 * NS_PER_S));
    return admit_answer(&writes, &a, 0, (struct slice){bytes, len}, 2000 * NS_PER_S, ms);
}

/* Its gateway never had permission, so it will not report the end. */
static void a_write_that_is_refused_after_waiting_for_a_hole_is_over(void **state)
{
    (void)state;
    assert_null(begin(1, 1, 0, 10));
    assert_non_null(ask_behind_the_end(0));
    writes_end(&writes, 1, 1);
    assert_non_null(cut(1, 5, 0)); /* it keeps its place */
    assert_null(ask_behind_the_end(-ESTALE));
    assert_null(cut(1, 5, 0));
}

static void a_long_write_of_zeros_waits_for_others_and_they_for_it(void **state)
{
    (void)state;
    assert_null(begin(1, 1, 500ull * MIB, 1));
    assert_non_null(begin(2, 1, MIB, 1000ull * MIB));
    writes_end(&writes, 1, 1);
    assert_null(begin(2, 1, MIB, 1000ull * MIB));
    assert_non_null(begin(1, 2, 900ull * MIB, 1));
    assert_non_null(begin(1, 3, 1000ull * MIB, 2ull * MIB));
    assert_null(begin(1, 4, 0, MIB));
    assert_null(begin(1, 5, 1002ull * MIB, 2ull * MIB));
    writes_end(&writes, 1, 4);
    writes_end(&writes, 1, 5);
    assert_int_equal(cut(1, 5, 0)->gateway, 2);
}

/* Since its epoch has ended, others may have written where it would record a hole. */
static void a_report_of_zeros_counts_only_in_the_epoch_that_allowed_it(void **state)
{
    const struct volumes_head head = {.client = 1, .write = 1};
    const struct fs_request report = {
        .op = FS_WRITTEN, .file = 5, .len = 9ull * MIB, .zeroes = true, .cuts = 1};
    const struct write zeros = {.gateway = 1, .number = 1, .range = {5, 0, report.len}};
    uint8_t bytes[FS_REQUEST_MAX];

    (void)state;
    assert_null(writes_begin(&writes, &zeros, 2000 * NS_PER_S));
    writes_answer(&writes, &zeros, true);
    for (int is_late = 0; is_late < 2; is_late++) {
        struct slice request = {bytes, fs_request_encode(&report, bytes, sizeof(bytes))};
        struct admit a = {0};
        struct fs_request admitted;
        assert_null(admit_request(&writes, &head, 1, 1, 2000 * NS_PER_S, &request, &a));
        assert_int_equal(fs_request_decode(request, &admitted), 0);
        assert_int_equal(admitted.cuts, is_late ? UINT64_MAX : 1);
        writes_end_all(&writes);
    }
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        TEST(one_at_a_time_writes_to_the_same_bytes),
        TEST(who_asks_again_is_in_nobodys_way),
        TEST(it_is_known_since_when_one_is_in_the_way),
        TEST(what_is_cut_off_must_not_be_under_way),
        TEST(what_is_cut_off_is_not_written_meanwhile),
        TEST(a_write_that_is_repeated_stays_open),
        TEST(a_hole_waits_for_earlier_writes_of_other_gateways),
        TEST(a_write_that_is_refused_after_waiting_for_a_hole_is_over),
        TEST(each_gets_its_turn),
        TEST(who_does_not_ask_again_loses_his_turn),
        TEST(the_oldest_is_in_the_way_when_there_is_no_place),
        TEST(a_copy_is_known_for_two_minutes),
        TEST(who_has_just_come_knows_nothing_of_before),
        TEST(what_is_forgotten_early_is_unknown),
        TEST(a_long_write_of_zeros_waits_for_others_and_they_for_it),
        TEST(a_report_of_zeros_counts_only_in_the_epoch_that_allowed_it),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
