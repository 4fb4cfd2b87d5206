/* Writes that follow each other in a coded object go as one request (C18). */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/client/client_world.h"

#define JOIN_TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

enum { B = WIRE_BLOCK };

static struct world world;
static uint8_t data[WORLD_SIZE];
static struct client_op ops[16];
static uint32_t started;

static int setup(void **state)
{
    (void)state;
    world_init(&world);
    world.pool.data_shards = 2;
    world.pool.object_size = world.disk->object_size = WORLD_SIZE;
    world_publish(&world);
    world_random(&world.loop, data, sizeof(data));
    started = 0;
    return 0;
}

/* All ends, and no name is left over. */
static int teardown(void **state)
{
    (void)state;
    while (world.calls_count > 0)
        world_answer(&world, 0, 0, true);
    assert_int_equal(world.done_count, started);
    assert_int_equal(world.client->named_count, 0);
    for (uint32_t i = 0; i < CLIENT_STREAMS; i++)
        assert_int_equal(world.disk->lane->streams[i].requests, 0);
    world_deinit(&world);
    return 0;
}

static void write_in_a_row(uint32_t offset, uint32_t count, uint32_t len)
{
    for (; count-- > 0; offset += len)
        world_start(&world, &ops[started++], CLIENT_WRITE, offset, len, data + offset);
}

/* Returns its name. */
static uint64_t expect_call(uint32_t i, uint32_t offset, uint32_t len)
{
    assert_true(i < world.calls_count);
    const struct wire_osd_io io = world_io(world.calls[i]);
    assert_int_equal(io.offset, offset);
    assert_int_equal(io.len, len);
    assert_memory_equal(world_data(world.calls[i]), data + offset, len);
    world_check_write(world.calls[i]);
    return io.seq;
}

/* Ops 2 to 4 are the only call. */
static uint64_t send_three_as_one(void)
{
    write_in_a_row(0, 5, B);
    assert_int_equal(world.calls_count, 2);
    world_answer(&world, 0, 0, true);
    assert_int_equal(world.calls_count, 2);
    world_answer(&world, 0, 0, true);
    assert_int_equal(world.done_count, 2);
    return expect_call(0, 2 * B, 3 * B);
}

static void answer_and_wait(int status, bool answered)
{
    world_answer(&world, 0, status, answered);
    world_pass(&world, CLIENT_BACKOFF_MS_MAX);
}

static void expect_results(int first, int second, int third)
{
    assert_int_equal(world.done_count, 5);
    assert_true(ops[2].result == first && ops[3].result == second && ops[4].result == third);
}

static void writes_that_share_blocks_are_joined_and_taken_apart(void **state)
{
    enum { LEN = 2560 };

    (void)state;
    write_in_a_row(0, 5, LEN);
    world_answer(&world, 0, 0, true);
    world_answer(&world, 0, 0, true);
    expect_call(0, 2 * LEN, 3 * LEN);
    answer_and_wait(-ENOSPC, true);
    assert_int_equal(world.calls_count, 3);
    for (uint32_t i = 0; i < 3; i++)
        expect_call(i, world_io(world.calls[i]).offset, LEN);
}

static void a_request_comes_again_as_it_was(void **state)
{
    (void)state;
    const uint64_t name = send_three_as_one();
    assert_int_equal(name, client_lane_window(world.disk, 0)->seqs.floor);
    write_in_a_row(5 * B, 1, B);
    answer_and_wait(-ETIMEDOUT, false);
    expect_call(0, 5 * B, B);
    assert_int_equal(expect_call(1, 2 * B, 3 * B), name);
    world_answer(&world, 1, 0, true);
    expect_results(0, 0, 0);
}

static void nothing_joins_a_request_that_waits_to_come_again(void **state)
{
    (void)state;
    send_three_as_one();
    world_answer(&world, 0, -EPIPE, false);
    write_in_a_row(5 * B, 1, B);
    expect_call(0, 5 * B, B);
    world_pass(&world, CLIENT_BACKOFF_MS_MAX);
}

static void writes_to_copies_wait_for_nobody(void **state)
{
    (void)state;
    world.pool.data_shards = 0;
    write_in_a_row(0, 5, B);
    assert_int_equal(world.calls_count, 5);
}

static void writes_with_a_gap_go_alone(void **state)
{
    (void)state;
    write_in_a_row(0, 3, B);
    write_in_a_row(4 * B, 1, B + 512);
    write_in_a_row(5 * B + 1024, 1, B);
    assert_int_equal(world.calls_count, 5);
}

static void a_request_that_is_full_goes_at_once(void **state)
{
    (void)state;
    write_in_a_row(0, 7, 16 * B);
    expect_call(2, 32 * B, 64 * B);
}

static void writes_that_hang_hold_others_up_for_a_while_only(void **state)
{
    (void)state;
    write_in_a_row(0, 3, B);
    write_in_a_row(3 * B, 1, 100);
    world_pass(&world, CLIENT_LINE_MS);
    expect_call(2, 2 * B, B + 100);
}

static void refuse_one_of_three(int error)
{
    const uint64_t name = send_three_as_one();

    answer_and_wait(-ETIMEDOUT, false);
    answer_and_wait(error, true);
    assert_int_not_equal(expect_call(2, 2 * B, B), name);
    expect_call(0, 3 * B, B);
    expect_call(1, 4 * B, B);
    for (int i = 0; i < 3; i++)
        answer_and_wait(i == 0 ? error : 0, true);
    expect_results(0, error, 0);
}

static void a_full_pool_fails_only_the_write_that_needs_room(void **state)
{
    (void)state;
    refuse_one_of_three(-ENOSPC);
}

static void a_lost_row_fails_only_its_own_write(void **state)
{
    (void)state;
    refuse_one_of_three(-ENODATA);
}

static void writes_that_were_not_executed_go_on_under_a_new_id(void **state)
{
    (void)state;
    send_three_as_one();
    answer_and_wait(-EPERM, true);
    world_give_id(&world);
    for (uint32_t i = 0; i < 3; i++)
        expect_call(i, (2 + i) * B, B);
}

static void writes_that_may_have_been_executed_end_with_the_id(void **state)
{
    (void)state;
    send_three_as_one();
    answer_and_wait(-EAGAIN, true);
    answer_and_wait(-EPERM, true);
    expect_results(-EPERM, -EPERM, -EPERM);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        JOIN_TEST(writes_that_share_blocks_are_joined_and_taken_apart),
        JOIN_TEST(a_request_comes_again_as_it_was),
        JOIN_TEST(nothing_joins_a_request_that_waits_to_come_again),
        JOIN_TEST(writes_to_copies_wait_for_nobody),
        JOIN_TEST(writes_with_a_gap_go_alone),
        JOIN_TEST(a_request_that_is_full_goes_at_once),
        JOIN_TEST(writes_that_hang_hold_others_up_for_a_while_only),
        JOIN_TEST(a_full_pool_fails_only_the_write_that_needs_room),
        JOIN_TEST(a_lost_row_fails_only_its_own_write),
        JOIN_TEST(writes_that_were_not_executed_go_on_under_a_new_id),
        JOIN_TEST(writes_that_may_have_been_executed_end_with_the_id),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
