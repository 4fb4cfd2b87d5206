/* skerry bench: what a block must say, and what latencies are told. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <stdlib.h>
#include <string.h>

#include "cli/bench/bench.h"

enum { BLOCKS = 4, SIZE = 2 * BENCH_BLOCK };

static uint32_t marks[BLOCKS];
static uint8_t buf[SIZE], older[SIZE];

static struct bench_image an_image(void)
{
    memset(marks, 0, sizeof(marks));
    memset(buf, 7, sizeof(buf));
    return (struct bench_image){
        .name = "i", .id = 5, .size = BLOCKS * SIZE, .blocks = BLOCKS, .marks = marks};
}

static void write_one(struct bench_check *k, struct bench_image *i, uint64_t block, bool is_done)
{
    bench_check_write(k, i, block, buf, block * SIZE, SIZE);
    assert_true(bench_check_is_busy(i, block));
    bench_check_written(i, block, is_done);
    assert_false(bench_check_is_busy(i, block));
}

/* How many of the two blocks of 4 KiB are bad. */
static uint64_t bad_in(struct bench_check *k, struct bench_image *i, uint64_t block,
                       const uint8_t *data)
{
    uint64_t before = k->bad;

    bench_check_reading(i, block);
    bench_check_read(k, i, block, data, block * SIZE, SIZE, true);
    return k->bad - before;
}

static void what_was_written_last_is_good_and_nothing_else(void **state)
{
    (void)state;
    struct bench_check k = {.run = 77};
    struct bench_image i = an_image();
    static const uint8_t zeros[SIZE];

    write_one(&k, &i, 1, true);
    memcpy(older, buf, SIZE);
    assert_int_equal(bad_in(&k, &i, 1, buf), 0);
    write_one(&k, &i, 1, true);
    assert_int_equal(bad_in(&k, &i, 1, buf), 0);
    assert_int_equal(bad_in(&k, &i, 1, older), 2);
    assert_int_equal(bad_in(&k, &i, 1, zeros), 2);
    buf[SIZE - 1] ^= 1;
    assert_int_equal(bad_in(&k, &i, 1, buf), 1);
}

static void after_a_failed_write_a_block_may_hold_either(void **state)
{
    (void)state;
    struct bench_check k = {.run = 77};
    struct bench_image i = an_image();

    write_one(&k, &i, 2, true);
    memcpy(older, buf, SIZE);
    write_one(&k, &i, 2, false);
    assert_int_equal(bad_in(&k, &i, 2, buf), 0);
    assert_int_equal(bad_in(&k, &i, 2, older), 0);
    write_one(&k, &i, 2, true);
    assert_int_equal(bad_in(&k, &i, 2, older), 2);
}

static void a_later_run_finds_what_lies_in_another_place(void **state)
{
    (void)state;
    struct bench_check k = {.run = 77}, later = {.run = 78};
    struct bench_image i = an_image();

    write_one(&k, &i, 1, true);
    i.marks = NULL;
    assert_int_equal(bad_in(&later, &i, 1, buf), 0);
    assert_int_equal(bad_in(&later, &i, 3, buf), 2);
    memset(buf, 0, BENCH_BLOCK);
    assert_int_equal(bad_in(&later, &i, 1, buf), 0);
    assert_int_equal(later.unstamped, 1);
}

static int compare(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;

    return x < y ? -1 : x > y;
}

static void percentiles_are_true_to_one_percent(void **state)
{
    (void)state;
    enum { COUNT = 20000 };
    static uint64_t values[COUNT];
    static struct bench_figures f;
    static const uint64_t per_milles[] = {1, 100, 500, 900, 990, 999, 1000};
    struct prng prng;

    prng_init(&prng, 1);
    for (uint32_t n = 0; n < COUNT; n++) {
        values[n] = prng_next(&prng) >> prng_below(&prng, 64);
        bench_figures_add(&f, values[n], 1);
    }
    qsort(values, COUNT, sizeof(values[0]), compare);
    for (size_t n = 0; n < sizeof(per_milles) / sizeof(per_milles[0]); n++) {
        uint64_t exact = values[(COUNT * per_milles[n] + 999) / 1000 - 1];
        uint64_t told = bench_figures_percentile(&f, per_milles[n]);
        assert_true((told > exact ? told - exact : exact - told) <= exact / 100);
    }
    assert_int_equal(f.max_ns, values[COUNT - 1]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_was_written_last_is_good_and_nothing_else),
        cmocka_unit_test(after_a_failed_write_a_block_may_hold_either),
        cmocka_unit_test(a_later_run_finds_what_lies_in_another_place),
        cmocka_unit_test(percentiles_are_true_to_one_percent),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
