/* When a loop looks for events, and when it sleeps. test_io_uring.c has loops that do. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
/* cmocka wants the four above first */
#include <cmocka.h>

#include "io/busy_poll.h"

static const uint64_t US = 1000, MS = 1000000, NOW = 5000000000;

/* Short and long waits, as 's' and 'L', again and again. Returns how many of the last round it did not expect. */
static int surprises(struct busy_poll *p, const char *waits, int rounds)
{
    int count = 0;

    while (rounds-- > 0) {
        count = 0;
        for (const char *w = waits; *w != '\0'; w++) {
            count += busy_poll_is_due(p, NOW, NOW) != (*w == 's');
            busy_poll_has_event(p, NOW - (*w == 's' ? 99 : 100) * US, NOW);
        }
    }
    return count;
}

static struct busy_poll busy_loop(void)
{
    struct busy_poll p = {.most_ns = 100 * US};

    assert_false(busy_poll_is_due(&p, NOW, NOW));
    assert_int_equal(surprises(&p, "s", 8), 0);
    return p;
}

static void a_loop_looks_for_a_moment_while_its_waits_are_short(void **state)
{
    struct busy_poll p = busy_loop();
    (void)state;

    assert_true(busy_poll_is_due(&p, NOW, NOW + 99 * US));
    assert_false(busy_poll_is_due(&p, NOW, NOW + 100 * US));
    assert_int_equal(surprises(&p, "LLLLLLLL", 1), 1);
}

static void a_loop_learns_which_waits_of_a_request_are_short(void **state)
{
    struct busy_poll p = busy_loop();
    (void)state;

    assert_int_equal(surprises(&p, "Ls", 8), 0);
    assert_int_equal(surprises(&p, "Lsss", 8), 0);
    assert_int_equal(surprises(&p, "LLs", 8), 0);
    assert_int_equal(surprises(&p, "L", 8), 0);
}

static void a_loop_sleeps_while_others_want_the_processor(void **state)
{
    struct busy_poll p = busy_loop();
    (void)state;

    busy_poll_has_yielded(&p, NOW - 50 * US, NOW); /* to another loop of ours */
    assert_true(busy_poll_is_due(&p, NOW, NOW));
    busy_poll_has_yielded(&p, NOW - 3 * MS, NOW);
    assert_false(busy_poll_is_due(&p, NOW + 299 * MS, NOW + 299 * MS));
    assert_true(busy_poll_is_due(&p, NOW + 300 * MS, NOW + 300 * MS));
}

static void a_process_that_stood_still_looks_again_after_a_second(void **state)
{
    struct busy_poll p = busy_loop();
    (void)state;

    busy_poll_has_yielded(&p, 0, NOW);
    assert_true(busy_poll_is_due(&p, NOW + 1000 * MS, NOW + 1000 * MS));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_loop_looks_for_a_moment_while_its_waits_are_short),
        cmocka_unit_test(a_loop_learns_which_waits_of_a_request_are_short),
        cmocka_unit_test(a_loop_sleeps_while_others_want_the_processor),
        cmocka_unit_test(a_process_that_stood_still_looks_again_after_a_second),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
