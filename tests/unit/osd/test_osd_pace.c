/* How much recovery does at once, beside clients. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
/* cmocka wants the four above first */
#include <cmocka.h>

#include "osd/recovery/pace.h"

enum { MS = 1000 * 1000, STEP = 100 * MS };

struct world {
    struct pace p;
    uint64_t now;
};

static void world_init(struct world *w)
{
    pace_init(&w->p);
    w->now = STEP;
}

/* One step in which so many operations of a kind took so long each. */
static void step(struct world *w, bool copying, enum pace_kind kind, uint32_t ops, uint64_t ns)
{
    for (uint32_t i = 0; i < ops; i++)
        pace_op(&w->p, kind, ns);
    w->now += STEP;
    pace_step(&w->p, w->now, copying);
}

static void steps(struct world *w, uint32_t count, bool copying, enum pace_kind kind, uint32_t ops,
                  uint64_t ns)
{
    while (count-- > 0)
        step(w, copying, kind, ops, ns);
}

static void without_clients_it_goes_as_fast_as_it_may(void **state)
{
    struct world w;
    (void)state;

    world_init(&w);
    step(&w, true, PACE_WRITE, 0, 0);
    assert_int_equal(w.p.window, PACE_WINDOW_START);
    step(&w, true, PACE_WRITE, 0, 0);
    assert_int_equal(w.p.window, PACE_WINDOW_MAX);
}

static void what_clients_feel_halves_it_and_what_they_do_not_adds_some(void **state)
{
    struct world w;
    (void)state;

    world_init(&w);
    steps(&w, 20, false, PACE_WRITE, 50, 1 * MS);
    step(&w, true, PACE_WRITE, 0, 0); /* it begins */
    steps(&w, 3, true, PACE_WRITE, 50, 2 * MS);
    assert_int_equal(w.p.window,
                     PACE_WINDOW_START + 3 * PACE_WINDOW_STEP); /* not twice as long, and a bit */
    steps(&w, 2, true, PACE_WRITE, 50, 40 * MS);
    assert_int_equal(w.p.window, (PACE_WINDOW_START + 3 * PACE_WINDOW_STEP) / 4);
    steps(&w, 2, true, PACE_WRITE, 50, 40 * MS);
    assert_int_equal(w.p.window, PACE_WINDOW_MIN); /* it never stops */
    steps(&w, 5, true, PACE_WRITE, 200, 1 * MS);
    assert_in_range(w.p.window, PACE_WINDOW_MIN + 3 * PACE_WINDOW_STEP,
                    PACE_WINDOW_MIN + 5 * PACE_WINDOW_STEP);
}

static void reads_are_compared_with_reads(void **state)
{
    struct world w;
    (void)state;

    world_init(&w);
    for (uint32_t i = 0; i < 20; i++) {
        pace_op(&w.p, PACE_WRITE, 20 * MS);
        step(&w, false, PACE_READ, 20, MS / 10);
    }
    step(&w, true, PACE_READ, 0, 0);
    pace_op(&w.p, PACE_WRITE, 20 * MS);
    step(&w, true, PACE_READ, 20, MS / 10);
    assert_int_equal(w.p.window, PACE_WINDOW_START + PACE_WINDOW_STEP);
    pace_op(&w.p, PACE_WRITE, 20 * MS);
    step(&w, true, PACE_READ, 200, 5 * MS);
    assert_int_equal(w.p.window, (PACE_WINDOW_START + PACE_WINDOW_STEP) / 2);
}

/* A load that has become heavier by itself does not hold recovery up for ever. */
static void what_stays_long_without_recovery_becomes_usual(void **state)
{
    struct world w;
    (void)state;

    world_init(&w);
    steps(&w, 20, false, PACE_WRITE, 50, 1 * MS);
    step(&w, true, PACE_WRITE, 0, 0);
    steps(&w, 8, true, PACE_WRITE, 50, 30 * MS);
    assert_int_equal(w.p.window, PACE_WINDOW_MIN);
    steps(&w, 300, true, PACE_WRITE, 50, 30 * MS);
    assert_true(w.p.window > PACE_WINDOW_MIN);
}

static void nothing_is_known_of_clients_that_were_never_seen_alone(void **state)
{
    struct world w;
    (void)state;

    world_init(&w);
    step(&w, true, PACE_WRITE, 0, 0);
    steps(&w, 2, true, PACE_WRITE, 50, 3 * MS);
    assert_int_equal(w.p.window, PACE_WINDOW_START + 2 * PACE_WINDOW_STEP);
    steps(&w, 2, true, PACE_WRITE, 50, 50 * MS);
    assert_int_equal(w.p.window, (PACE_WINDOW_START + 2 * PACE_WINDOW_STEP) / 4);
}

static void copies_that_take_long_are_fewer_also_without_clients(void **state)
{
    struct world w;
    (void)state;

    world_init(&w);
    steps(&w, 2, true, PACE_WRITE, 0, 0);
    pace_copied(&w.p, 4 * STEP, false);
    steps(&w, 3, true, PACE_WRITE, 0, 0);
    assert_int_equal(w.p.window, PACE_WINDOW_MAX / 2);
    pace_copied(&w.p, STEP, true);
    step(&w, true, PACE_WRITE, 0, 0);
    assert_int_equal(w.p.window, PACE_WINDOW_MAX / 2 + PACE_WINDOW_STEP);
    steps(&w, 600, true, PACE_WRITE, 0, 0);
    assert_int_equal(w.p.window, PACE_WINDOW_MAX);
}

static void the_rest_is_estimated_from_the_rate(void **state)
{
    struct world w;
    (void)state;

    world_init(&w);
    assert_true(pace_eta_s(&w.p, 10) == UINT64_MAX);
    assert_int_equal(pace_eta_s(&w.p, 0), 0);
    step(&w, true, PACE_WRITE, 0, 0);
    for (uint32_t i = 0; i < 50; i++) {
        for (uint32_t k = 0; k < 20; k++)
            pace_copied(&w.p, 1000, true);
        step(&w, true, PACE_WRITE, 0, 0);
    }
    assert_in_range(pace_eta_s(&w.p, 20000), 99, 104); /* 200 a second */
    step(&w, false, PACE_WRITE, 0, 0);
    assert_true(pace_eta_s(&w.p, 10) == UINT64_MAX);
}

static void it_goes_as_far_as_it_is_set(void **state)
{
    struct world w;
    (void)state;

    world_init(&w);
    w.p.window_max = 8;
    w.p.felt_percent = 300;
    steps(&w, 20, false, PACE_WRITE, 50, 1 * MS);
    step(&w, true, PACE_WRITE, 0, 0); /* it begins */
    steps(&w, 20, true, PACE_WRITE, 50, 4 * MS);
    assert_int_equal(w.p.window, 8);
    steps(&w, 5, true, PACE_WRITE, 50, 9 * MS);
    assert_int_equal(w.p.window, PACE_WINDOW_MIN);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(without_clients_it_goes_as_fast_as_it_may),
        cmocka_unit_test(what_clients_feel_halves_it_and_what_they_do_not_adds_some),
        cmocka_unit_test(reads_are_compared_with_reads),
        cmocka_unit_test(what_stays_long_without_recovery_becomes_usual),
        cmocka_unit_test(nothing_is_known_of_clients_that_were_never_seen_alone),
        cmocka_unit_test(copies_that_take_long_are_fewer_also_without_clients),
        cmocka_unit_test(the_rest_is_estimated_from_the_rate),
        cmocka_unit_test(it_goes_as_far_as_it_is_set),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
