/* Who takes much longer than the others. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
/* cmocka wants the four above first */
#include <cmocka.h>

#include "osd/slow.h"

enum { OSDS = 4 };
static const uint64_t ms = 1000 * 1000, second = 1000 * 1000 * 1000;

struct world {
    struct slow_gauge g[OSDS];
    struct slow_gauge *gauges[OSDS];
    uint64_t now, usual;
};

static void world_init(struct world *w)
{
    *w = (struct world){.now = second};
    for (uint32_t i = 0; i < OSDS; i++)
        w->gauges[i] = &w->g[i];
}

/* A period in which `count` OSDs answered so often, each in so many ms. */
static uint32_t period(struct world *w, uint32_t count, uint32_t answers, const uint64_t *took_ms)
{
    for (uint32_t i = 0; i < count; i++) {
        for (uint32_t k = 0; k < answers; k++)
            slow_note(&w->g[i], took_ms[i] * ms);
    }
    w->now += second;
    return slow_judge(w->gauges, count, w->now, 30 * second, &w->usual);
}

static uint32_t periods(struct world *w, uint32_t times, uint32_t count, const uint64_t *took_ms)
{
    uint32_t who = UINT32_MAX;

    for (uint32_t i = 0; i < times && who == UINT32_MAX; i++)
        who = period(w, count, 20, took_ms);
    return who;
}

static void who_is_slow_long_enough_is_left_out(void **state)
{
    struct world w;
    (void)state;

    world_init(&w);
    assert_int_equal(periods(&w, SLOW_PERIODS - 1, 3, (uint64_t[]){2, 3, 90}), UINT32_MAX);
    assert_int_equal(period(&w, 3, 20, (uint64_t[]){2, 3, 90}), 2);
    assert_int_equal(w.usual, 3 * ms);
    assert_int_equal(w.g[2].mean_ns, 90 * ms);
    assert_true(slow_is_out(&w.g[2], w.now + 29 * second));
    assert_false(slow_is_out(&w.g[2], w.now + 30 * second));
}

static void one_good_period_begins_anew(void **state)
{
    struct world w;
    (void)state;

    world_init(&w);
    for (uint32_t i = 0; i < 4; i++) {
        assert_int_equal(periods(&w, SLOW_PERIODS - 1, 3, (uint64_t[]){2, 3, 90}), UINT32_MAX);
        assert_int_equal(period(&w, 3, 20, (uint64_t[]){2, 3, 9}), UINT32_MAX);
    }
}

static void it_is_out_of_line_not_long(void **state)
{
    struct world w;
    (void)state;

    world_init(&w);
    assert_int_equal(periods(&w, 20, 3, (uint64_t[]){90, 90, 90}), UINT32_MAX); /* all of them */
    assert_int_equal(periods(&w, 20, 3, (uint64_t[]){30, 40, 110}), UINT32_MAX);
    assert_int_equal(periods(&w, 20, 3, (uint64_t[]){1, 1, 49}), UINT32_MAX); /* not worth it */
    assert_int_equal(periods(&w, 20, 2, (uint64_t[]){1, 90}), UINT32_MAX); /* which of the two? */
    assert_int_equal(periods(&w, 20, 3, (uint64_t[]){1, 90, 95}), UINT32_MAX); /* it may be us */
    assert_int_equal(periods(&w, 20, 4, (uint64_t[]){1, 1, 90, 1}), 2);
}

static void few_answers_say_nothing(void **state)
{
    struct world w;
    (void)state;

    world_init(&w);
    for (uint32_t i = 0; i < 100; i++)
        assert_int_equal(period(&w, 3, i % 2, (uint64_t[]){2, 3, 90}), UINT32_MAX);
    assert_int_equal(w.g[2].mean_ns, 0);
    for (uint32_t i = 0; i < 4 * SLOW_PERIODS; i++) /* two a period are enough after four of them */
        assert_int_equal(period(&w, 3, 2, (uint64_t[]){2, 3, 90}),
                         i == 4 * SLOW_PERIODS - 1 ? 2 : UINT32_MAX);
}

static void who_is_slow_again_is_left_out_for_longer(void **state)
{
    struct world w;
    (void)state;

    world_init(&w);
    for (uint32_t i = 0; i < 3; i++) {
        assert_int_equal(periods(&w, SLOW_PERIODS, 3, (uint64_t[]){2, 3, 90}), 2);
        assert_int_equal(w.g[2].out_ns, 30 * second << i);
        w.now = w.g[2].until_ns;
    }
    w.now += 10 * w.g[2].out_ns; /* good for so long: forgotten */
    assert_int_equal(periods(&w, SLOW_PERIODS, 3, (uint64_t[]){2, 3, 90}), 2);
    assert_int_equal(w.g[2].out_ns, 30 * second);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(who_is_slow_long_enough_is_left_out),
        cmocka_unit_test(one_good_period_begins_anew),
        cmocka_unit_test(it_is_out_of_line_not_long),
        cmocka_unit_test(few_answers_say_nothing),
        cmocka_unit_test(who_is_slow_again_is_left_out_for_longer),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
