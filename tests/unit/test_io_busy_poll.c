/* When a loop looks for events, and when it sleeps. test_io_uring.c has loops that do. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
/* cmocka wants the four above first */
#include <cmocka.h>

#include "io/busy_poll.h"

static const uint64_t US = 1000, MS = 1000000, NOW = 5000000000;

static void a_loop_looks_for_a_moment_if_its_last_wait_was_short(void **state)
{
    struct busy_poll p = {.most_ns = 100 * US};
    (void)state;

    assert_false(busy_poll_is_due(&p, NOW, NOW));
    busy_poll_has_event(&p, NOW - 99 * US, NOW);
    assert_true(busy_poll_is_due(&p, NOW, NOW + 99 * US));
    assert_false(busy_poll_is_due(&p, NOW, NOW + 100 * US));
    busy_poll_has_event(&p, NOW - 100 * US, NOW);
    assert_false(busy_poll_is_due(&p, NOW, NOW));
}

static void a_loop_sleeps_while_others_want_the_processor(void **state)
{
    struct busy_poll p = {.most_ns = 100 * US, .was_short = true};
    (void)state;

    busy_poll_has_yielded(&p, NOW - 50 * US, NOW); /* to another loop of ours */
    assert_true(busy_poll_is_due(&p, NOW, NOW));
    busy_poll_has_yielded(&p, NOW - 3 * MS, NOW);
    assert_false(busy_poll_is_due(&p, NOW + 299 * MS, NOW + 299 * MS));
    assert_true(busy_poll_is_due(&p, NOW + 300 * MS, NOW + 300 * MS));
}

static void a_process_that_stood_still_looks_again_after_a_second(void **state)
{
    struct busy_poll p = {.most_ns = 100 * US, .was_short = true};
    (void)state;

    busy_poll_has_yielded(&p, 0, NOW);
    assert_true(busy_poll_is_due(&p, NOW + 1000 * MS, NOW + 1000 * MS));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_loop_looks_for_a_moment_if_its_last_wait_was_short),
        cmocka_unit_test(a_loop_sleeps_while_others_want_the_processor),
        cmocka_unit_test(a_process_that_stood_still_looks_again_after_a_second),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
