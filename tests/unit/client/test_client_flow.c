/* How much is under way to one primary. OSD 1 leads the PGs 0 and 3; objects have 128 KiB here. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
/* cmocka wants the four above first */
#include <cmocka.h>

#include "tests/unit/client/client_world.h"

enum { OBJECT = 128 << 10, AT_FIRST = 8, AT_LEAST = 4, OPS = 40 };

static struct client_op ops[OPS + 1];
static uint8_t data[OBJECT];

static void start_in_pg(struct world *w, struct client_op *op, enum client_op_kind kind,
                        uint32_t pg)
{
    uint64_t object = 0;

    while (world_pg_number(object) != pg)
        object++;
    world_start(w, op, kind, object * OBJECT, OBJECT, data);
}

static void write_to_pg(struct world *w, struct client_op *op, uint32_t pg)
{
    start_in_pg(w, op, CLIENT_WRITE, pg);
}

static void begin_with(struct world *w, enum client_op_kind kind)
{
    world_init(w);
    w->pool.object_size = OBJECT;
    world_publish(w);
    assert_int_equal(client_image_open(w->client, "disk", &w->disk), 0);
    for (uint32_t i = 0; i < OPS; i++)
        start_in_pg(w, &ops[i], kind, 0);
    assert_int_equal(w->calls_count, AT_FIRST);
}

static void begin(struct world *w)
{
    begin_with(w, CLIENT_WRITE);
}

/* All that are in flight now. */
static void answer_round(struct world *w, int status, bool is_answered)
{
    struct rpc_call *round[OPS];
    const uint32_t count = w->calls_count;

    for (uint32_t i = 0; i < count; i++)
        round[i] = w->calls[i];
    for (uint32_t i = 0; i < count; i++) {
        uint32_t at = 0;
        while (w->calls[at] != round[i])
            at++;
        world_answer(w, at, status, is_answered);
    }
}

static void quick_answers_double_it_and_late_ones_halve_it(void **state)
{
    struct world w;

    (void)state;
    begin(&w);
    answer_round(&w, 0, true);
    assert_int_equal(w.calls_count, 2 * AT_FIRST);
    for (uint32_t round = 0; round < 3; round++) {
        world_pass(&w, 450);
        answer_round(&w, 0, true);
        assert_int_equal(w.calls_count, round == 0 ? AT_FIRST : AT_LEAST);
    }
    answer_round(&w, 0, true);
    assert_int_equal(w.done_count, OPS);
    world_deinit(&w);
}

static void those_that_never_come_back_are_written_off(void **state)
{
    struct world w;

    (void)state;
    begin(&w);
    world_pass(&w, 400);
    assert_int_equal(w.calls_count, AT_FIRST);
    world_pass(&w, 300);
    assert_int_equal(w.calls_count, AT_FIRST + AT_LEAST);
    while (w.calls_count > 0)
        world_answer(&w, 0, 0, true);
    assert_int_equal(w.done_count, OPS);
    world_deinit(&w);
}

static void refusals_do_not_widen_it(void **state)
{
    struct world w;

    (void)state;
    begin(&w);
    answer_round(&w, -ECONNREFUSED, false);
    assert_int_equal(w.calls_count, AT_FIRST);
    world_deinit(&w);
}

static void reads_for_which_there_is_no_memory_narrow_it(void **state)
{
    struct world w;

    (void)state;
    begin_with(&w, CLIENT_READ);
    answer_round(&w, -EBUSY, true);
    world_pass(&w, 50);
    assert_int_equal(w.calls_count, AT_LEAST);
    world_deinit(&w);
}

static void a_pg_that_is_stuck_holds_up_no_other(void **state)
{
    struct world w;

    (void)state;
    begin(&w);
    world_pass(&w, 2000);
    answer_round(&w, -ETIMEDOUT, false);
    write_to_pg(&w, &ops[OPS], 3);
    assert_int_equal((uint32_t)w.calls[w.calls_count - 1]->pg, 3);
    world_deinit(&w);
}

static bool has_call_for(const struct world *w, uint32_t pg)
{
    for (uint32_t i = 0; i < w->calls_count; i++) {
        if ((uint32_t)w->calls[i]->pg == pg)
            return true;
    }
    return false;
}

static void a_pg_that_was_silent_once_passes_the_line_of_one_that_is_stuck(void **state)
{
    struct world w;

    (void)state;
    begin(&w);
    for (uint32_t round = 0; round < 8; round++) {
        if (round == 7)
            write_to_pg(&w, &ops[OPS], 3);
        world_pass(&w, 2000);
        answer_round(&w, -ETIMEDOUT, false);
    }
    world_pass(&w, 2000);
    assert_false(has_call_for(&w, 3));
    for (uint32_t round = 0; !has_call_for(&w, 3); round++) {
        assert_true(round < 2);
        answer_round(&w, -ETIMEDOUT, false);
        world_pass(&w, 2000);
    }
    world_deinit(&w);
}

static void a_large_part_that_is_late_does_not_widen_it(void **state)
{
    struct world w;

    (void)state;
    world_init(&w);
    w.pool.object_size = OBJECT;
    world_publish(&w);
    assert_int_equal(client_image_open(w.client, "disk", &w.disk), 0);
    for (uint32_t i = 0; i < OPS; i++) {
        world_start(&w, &ops[i], CLIENT_WRITE, 0, i == 1 ? OBJECT : WIRE_BLOCK, data);
        if (i < 2) {
            world_pass(&w, 450);
            answer_round(&w, 0, true);
        }
    }
    assert_int_equal(w.calls_count, AT_LEAST);
    world_deinit(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(quick_answers_double_it_and_late_ones_halve_it),
        cmocka_unit_test(those_that_never_come_back_are_written_off),
        cmocka_unit_test(refusals_do_not_widen_it),
        cmocka_unit_test(reads_for_which_there_is_no_memory_narrow_it),
        cmocka_unit_test(a_pg_that_is_stuck_holds_up_no_other),
        cmocka_unit_test(a_pg_that_was_silent_once_passes_the_line_of_one_that_is_stuck),
        cmocka_unit_test(a_large_part_that_is_late_does_not_widen_it),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
