/* Images of one pool that wait beside each other, and operations that are cancelled. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/client/client_world.h"

enum { IMAGES = 8, OPS = 2000, DEPTH = 8 };

static struct world w;
static struct map_image images[IMAGES];
static struct client_handle *handles[IMAGES];
static struct client_op ops[OPS];
static uint32_t ops_count;
static uint8_t data[WORLD_SIZE];

static int setup(void **state)
{
    (void)state;
    world_init(&w);
    ops_count = 0;
    w.map.images = images;
    w.map.images_count = IMAGES;
    for (uint32_t i = 0; i < IMAGES; i++) {
        images[i] = w.image;
        images[i].id = w.map.image_last = WORLD_IMAGE + i;
        check(client_image_open_row(w.client, &images[i], &handles[i]) == 0);
    }
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    world_deinit(&w);
    return 0;
}

/* Starts `count` operations at the first object in that PG, and returns the last one. */
static struct client_op *start(uint32_t image, enum client_op_kind kind, uint32_t pg, uint64_t len,
                               uint32_t count)
{
    uint64_t object = 0;

    while (world_pg_number(object) != pg)
        object++;
    w.disk = handles[image];
    check(ops_count + count <= OPS);
    while (count-- > 0)
        world_start(&w, &ops[ops_count++], kind, object * WORLD_OBJECT, len, data);
    return &ops[ops_count - 1];
}

static uint32_t calls_of(uint32_t image)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < w.calls_count; i++)
        count += get_u64(w.calls[i]->body.base) == images[image].id;
    return count;
}

static void set_active(uint32_t pg, bool is_active)
{
    w.pgs[pg].active = is_active;
    world_publish(&w);
}

static void images_that_wait_for_a_slow_disk_leave_parts_to_others(void **state)
{
    (void)state;
    start(0, CLIENT_READ, 0, 4096, 500);
    start(1, CLIENT_READ, 1, 4096, DEPTH);
    assert_int_equal(calls_of(1), DEPTH);
    for (uint32_t i = 2; i < IMAGES - 1; i++)
        start(i, CLIENT_READ, 0, 4096, 100);
    start(IMAGES - 1, CLIENT_READ, 1, 4096, 1);
    assert_int_equal(calls_of(IMAGES - 1), 1);
}

static void images_take_turns_at_a_slow_disk(void **state)
{
    (void)state;
    start(0, CLIENT_WRITE, 0, 4096, 100);
    start(1, CLIENT_WRITE, 0, 4096, 100);
    start(2, CLIENT_WRITE, 0, 4096, 1);
    assert_int_equal(calls_of(2), 0);
    world_answer(&w, 0, 0, true);
    assert_int_equal(calls_of(2), 1);
}

static void extent_queries_for_a_dead_pg_block_no_other_image(void **state)
{
    (void)state;
    set_active(0, false);
    for (uint32_t i = 1; i < IMAGES; i++)
        start(i, CLIENT_EXTENTS, 0, 4096, 100);
    start(0, CLIENT_EXTENTS, 1, 4096, DEPTH);
    assert_int_equal(calls_of(0), DEPTH);
}

static void large_discards_for_a_dead_pg_block_no_other_image(void **state)
{
    enum { OBJECTS = 40 };
    uint32_t sent = 0;

    (void)state;
    set_active(0, false);
    for (uint32_t i = IMAGES; i-- > 0;)
        start(i, CLIENT_ZERO, 0, (uint64_t)OBJECTS * WORLD_OBJECT, i == 0 ? 1 : 10);
    for (; w.calls_count > 0; world_answer(&w, 0, 0, true))
        sent += w.calls[0]->kind == WIRE_OSD_ZERO && get_u64(w.calls[0]->body.base) == WORLD_IMAGE;
    assert_int_equal(sent, OBJECTS - OBJECTS / WORLD_PGS);
    assert_in_range(client_lanes_count_parts(w.client), 1, IMAGES * WORLD_PARTS / 2);
    for (set_active(0, true); w.calls_count > 0;)
        world_answer(&w, 0, 0, true);
    assert_int_equal(w.done_count, ops_count);
}

static void cancelled_reads_and_unsent_writes_end_at_once_and_are_never_sent(void **state)
{
    (void)state;
    set_active(0, false);
    start(0, CLIENT_READ, 0, 4096, 100);
    start(0, CLIENT_WRITE, 0, 4096, WIRE_OSD_WINDOW + 100);
    start(1, CLIENT_WRITE, 0, 4096, 1);
    client_handle_cancel(handles[0]);
    world_run(&w);
    assert_int_equal(w.done_count, ops_count - 1);
    for (uint32_t i = 0; i < ops_count - 1; i++)
        assert_int_equal(ops[i].result, -EINTR);
    set_active(0, true);
    assert_int_equal(w.calls_total, 1);
    assert_int_equal(calls_of(1), 1);
}

static void a_cancelled_write_goes_on_if_it_may_have_been_executed(void **state)
{
    (void)state;
    start(0, CLIENT_WRITE, 0, 4096, 100);
    client_handle_cancel(handles[0]);
    world_answer(&w, 0, -EPIPE, false);
    while (w.calls_count > 0)
        world_answer(&w, 0, -EBUSY, true);
    world_pass(&w, CLIENT_BACKOFF_MS_MAX);
    assert_int_equal(w.done_count, ops_count - 1);
    assert_int_equal(w.calls_count, 1);
    assert_int_equal(world_io(w.calls[0]).seq, 1);
    world_answer(&w, 0, 0, true);
    assert_int_equal(w.done_count, ops_count);
    assert_int_equal(ops[0].result, 0);
}

static void cancelling_does_not_hide_an_unknown_outcome(void **state)
{
    (void)state;
    set_active(1, false);
    struct client_op *op = start(0, CLIENT_WRITE, 0, WORLD_OBJECT + 4096, 1);
    client_op_cancel(op);
    world_answer(&w, 0, -EPIPE, false);
    client_set_fenced(w.client);
    world_run(&w);
    assert_int_equal(op->result, -EPERM);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(images_that_wait_for_a_slow_disk_leave_parts_to_others,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(images_take_turns_at_a_slow_disk, setup, teardown),
        cmocka_unit_test_setup_teardown(extent_queries_for_a_dead_pg_block_no_other_image, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(large_discards_for_a_dead_pg_block_no_other_image, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(
            cancelled_reads_and_unsent_writes_end_at_once_and_are_never_sent, setup, teardown),
        cmocka_unit_test_setup_teardown(a_cancelled_write_goes_on_if_it_may_have_been_executed,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(cancelling_does_not_hide_an_unknown_outcome, setup,
                                        teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
