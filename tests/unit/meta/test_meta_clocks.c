/* Whose clock is wrong: what a node finds out by a round trip, and what the leader makes of it. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "meta/clocks.h"

static const int64_t DAY = 86400000;

static void a_slow_round_trip_makes_nobody_wrong(void **state)
{
    (void)state;
    struct clocks_verdict v = {.middle = 1, .lead = {.is_known = true}};

    /* Both clocks are right. The leader read its own at once, in the middle, or at the very end. */
    for (uint64_t read_ms = 0; read_ms <= 4000; read_ms += 500) {
        struct clock_lead lead = clocks_lead_of(100000, 4000, 100000 + read_ms);
        assert_int_equal(clocks_ahead_ms(&v, &lead), 0);
    }
    struct clock_lead ahead = clocks_lead_of(100000 + 5000, 4000, 100000 + 2000);
    assert_int_equal(clocks_ahead_ms(&v, &ahead), 5000);
    struct clock_lead behind = clocks_lead_of(100000, 20, (uint64_t)(100010 + 400 * DAY));
    assert_int_equal(clocks_ahead_ms(&v, &behind), -400 * DAY);
}

static void hear(struct clocks *c, uint32_t node, int64_t ahead_ms, uint64_t now)
{
    clocks_hear(c, node, &(struct clock_lead){true, ahead_ms, 5}, now);
}

static void the_clock_in_the_middle_counts_and_not_that_of_the_leader(void **state)
{
    (void)state;
    struct clocks c;
    struct clocks_verdict v;

    clocks_init(&c);
    clocks_judge(&c, 0, &v);
    assert_int_equal(v.middle, 0);
    hear(&c, 1, 0, 100); /* the leader */
    hear(&c, 2, -400 * DAY, 100);
    hear(&c, 3, -400 * DAY + 900, 100);
    clocks_judge(&c, 100, &v);
    assert_int_equal(v.middle, 3);
    assert_int_equal(v.off_count, 1);
    assert_int_equal(v.off[0].node, 1);
    assert_int_equal(v.off[0].ahead_ms, 400 * DAY - 900);

    hear(&c, 2, 10, 200);
    hear(&c, 1, 0, 200);
    clocks_judge(&c, 200, &v); /* node 3 was not heard since */
    assert_int_equal(v.middle, 1);
    assert_int_equal(v.off_count, 0);
    clocks_deinit(&c);
}

static void what_is_sent_is_read_and_what_makes_no_sense_is_limited(void **state)
{
    (void)state;
    uint8_t buf[CLOCKS_PACKED_MAX];
    struct clocks_verdict v = {.middle = UINT32_MAX, .lead = {true, INT64_MIN + 1, UINT32_MAX}},
                          got;
    struct clock_lead lead;
    struct pack p;
    struct unpack u;

    for (uint32_t i = 0; i < CLOCKS_OFF_MAX; i++)
        v.off[v.off_count++] = (struct clock_off){UINT32_MAX - i, i % 2 == 0 ? -1 : INT64_MAX};
    pack_init(&p, buf, sizeof(buf));
    clocks_verdict_put(&v, &p);
    assert_false(p.failed);
    unpack_init(&u, (struct slice){buf, p.len});
    clocks_verdict_get(&got, &u);
    assert_false(u.failed);
    assert_int_equal(got.off_count, CLOCKS_OFF_MAX);
    assert_int_equal(got.off[0].ahead_ms, -1);
    assert_int_equal(got.off[1].ahead_ms, 1ll << 50);
    assert_int_equal(got.lead.ahead_ms, -(1ll << 50));

    pack_init(&p, buf, sizeof(buf));
    clocks_lead_put(&(struct clock_lead){0}, &p);
    unpack_init(&u, (struct slice){buf, p.len});
    clocks_lead_get(&lead, &u);
    assert_false(u.failed || lead.is_known);
    assert_int_equal(unpack_left(&u), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_slow_round_trip_makes_nobody_wrong),
        cmocka_unit_test(the_clock_in_the_middle_counts_and_not_that_of_the_leader),
        cmocka_unit_test(what_is_sent_is_read_and_what_makes_no_sense_is_limited),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
