/* The NVMe/TCP target in the orders of events that a real cluster does not produce on demand. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "gw/nvme/internal.h"
#include "meta/level.h"
#include "tests/nvme_world.h"

static uint8_t payload[WORLD_SIZE];

static int setup(void **arg)
{
    for (size_t i = 0; i < sizeof(payload); i += 4)
        put_u32(payload + i, (uint32_t)i);
    memset(world_disk, 0, sizeof(world_disk));
    world_open();
    *arg = world_connect();
    return 0;
}

static int setup_with_many_buffers(void **arg)
{
    world_open_with(128 << 20);
    *arg = world_connect();
    return 0;
}

static int teardown(void **arg)
{
    (void)arg;
    world_close();
    return 0;
}

static uint16_t call(struct host_queue *io, uint8_t opcode, uint32_t len)
{
    host_put_io(io, opcode, 1, len, opcode == NVME_WRITE ? payload : NULL);
    return world_await(io).status;
}

static void solicited_data_may_follow_writes_that_need_every_buffer(void **arg)
{
    struct host_queue *io = *arg;

    host_put_io(io, NVME_WRITE, 7, WORLD_SIZE, NULL);
    assert_int_equal(world_await(io).type, NVME_PDU_R2T);
    host_put_data(io, 7, 0, payload, 512);
    host_put_io(io, NVME_WRITE, 8, WORLD_OBJECT, payload);
    host_put_data(io, 7, 512, payload + 512, WORLD_SIZE - 512);
    assert_int_equal(world_await(io).status, NVME_OK);
    assert_int_equal(world_await(io).status, NVME_OK);
    assert_memory_equal(world_disk, payload, WORLD_SIZE);
}

static void an_error_in_the_middle_fails_only_its_command(void **arg)
{
    world.error = -ENOSPC;
    assert_int_equal(call(*arg, NVME_WRITE, WORLD_SIZE), NVME_CAPACITY_EXCEEDED);
    world.error = -ENODATA;
    assert_int_equal(call(*arg, NVME_READ, WORLD_SIZE), NVME_READ_ERROR);
    assert_int_equal(call(*arg, NVME_READ, WORLD_OBJECT), NVME_OK);
}

static void a_keep_alive_does_not_wait_for_buffers(void **arg)
{
    struct host_queue *io = *arg, *admin = io - 1;

    world.is_held = true;
    for (uint16_t cid = 0; cid < 200; cid++)
        host_put_io(io, NVME_READ, cid, 4096, NULL);
    world_run(20 * 1000);
    host_put_admin(admin, NVME_KEEP_ALIVE, 0, 0, 0);
    assert_int_equal(world_await(admin).status, NVME_OK);
    world.is_held = false;
    for (uint16_t cid = 0; cid < 200; cid++)
        assert_int_equal(world_await(io).status, NVME_OK);
}

/* Returns how many. Nothing answers them until the test says so. */
static uint16_t read_two_windows(struct host_queue *io)
{
    const uint16_t count = 2 * NVME_READ_WINDOW / WORLD_SIZE;

    world.is_held = true;
    for (uint16_t cid = 0; cid < count; cid++)
        host_put_io(io, NVME_READ, cid, WORLD_SIZE, NULL);
    world_run(NVME_READ_WINDOW_MS / 2);
    return count;
}

static void reads_beyond_the_window_wait_for_earlier_ones(void **arg)
{
    const uint16_t count = read_two_windows(*arg);

    assert_int_equal(gw_buffers_bytes(&world.buffers), NVME_READ_WINDOW);
    world.is_held = false;
    for (uint16_t i = 0; i < count; i++)
        assert_int_equal(world_await(*arg).status, NVME_OK);
    read_two_windows(*arg);
    assert_int_equal(gw_buffers_bytes(&world.buffers), NVME_READ_WINDOW);
}

static void reads_that_hang_leave_the_window(void **arg)
{
    read_two_windows(*arg);
    world_run(NVME_READ_WINDOW_MS);
    assert_int_equal(gw_buffers_bytes(&world.buffers), 2 * NVME_READ_WINDOW);
}

static void a_host_that_leaves_keeps_only_the_buffers_of_what_was_sent(void **arg)
{
    struct host_queue *io = *arg;

    world.is_held = true;
    for (uint16_t cid = 0; cid < 100; cid++)
        host_put_io(io, NVME_READ, cid, GW_BLOCK_SMALL, NULL);
    world_run(100);
    assert_true(gw_buffers_bytes(&world.buffers) > (uint64_t)world.calls_count * GW_BLOCK_SMALL);
    host_close(io);
    world_run(100);
    assert_int_equal(gw_buffers_bytes(&world.buffers),
                     (uint64_t)world.calls_count * GW_BLOCK_SMALL);
}

static void a_standby_serves_only_after_the_drain(void **arg)
{
    struct host_queue *standby = world_connect();

    world.refuses_fences = true;
    host_close(*arg);
    world_run(12 * 1000);
    assert_int_equal(call(standby, NVME_READ, 512), NVME_PATH_INACCESSIBLE);
    world.refuses_fences = false;
    world_run(100);
    assert_int_equal(call(standby, NVME_READ, 512), NVME_OK);
    assert_int_equal(world.image.pen, 0);
}

static void a_path_without_keep_alives_is_replaced(void **arg)
{
    struct host_queue *io = *arg, *standby = world_connect();

    host_put_admin(io - 1, NVME_SET_FEATURES, NVME_FEATURE_KEEP_ALIVE, 5000, 0);
    world_run(5000);
    assert_int_equal(call(standby, NVME_READ, 512), NVME_PATH_INACCESSIBLE);
    world_run(2000);
    assert_int_equal(call(standby, NVME_READ, 512), NVME_OK);
    assert_true(io->is_closed);
}

static void a_node_that_cannot_drain_lets_another_one_try(void **arg)
{
    struct host_queue *standby = world_connect();

    world.refuses_fences = true;
    host_close(*arg);
    world_run(20 * 1000);
    assert_true(standby->is_closed);
    assert_int_equal(world.attachment.path_client, 0);
}

static void a_vacated_path_serves_until_another_is_promoted(void **arg)
{
    struct host_queue *io = *arg;

    world.attachment.path_client = 0;
    world_publish();
    assert_int_equal(call(io, NVME_WRITE, 512), NVME_OK);
    world_connect();
    assert_true(io->is_closed && io[-1].is_closed);
}

/* From META_LEVEL_LOCKOUT on, the cluster would refuse it too, so no seed notices. */
static void a_controller_does_not_retake_a_lost_write_lease(void **arg)
{
    world.map.level = META_LEVEL_LOCKOUT - 1;
    assert_int_equal(call(*arg, NVME_WRITE, 512), NVME_OK);
    const uint32_t successor = world.image.pen_attachment + 1;

    world.image.pen_attachment = successor;
    world.image.pen++;
    world.image.epoch++;
    world_publish();
    world_run(100);
    host_put_io(*arg, NVME_WRITE, 2, 512, payload);
    world_run(5000);
    assert_int_equal(world.image.pen_attachment, successor);
}

static void a_host_can_shut_down_after_closing_its_io_queues(void **arg)
{
    struct host_queue *io = *arg, *admin = io - 1;

    host_close(io);
    world_run(1000);
    host_put_admin(admin, NVME_FABRICS, 0, NVME_CC, 1 << 14 | NVME_CC_ENABLE);
    assert_int_equal(world_await(admin).status, NVME_OK);
    world_run(11 * 1000);
    assert_true(admin->is_closed);
}

static void a_host_that_stops_inside_a_write_is_dropped(void **arg)
{
    struct host_queue *io = *arg;

    host_put_io(io, NVME_WRITE, 1, 4096, payload);
    io->out.len--;
    world_run(58 * 1000);
    assert_false(io->is_closed);
    world_run(4 * 1000);
    assert_true(io->is_closed);
    assert_int_equal(get_u32(world_disk + 4), 0);
}

static void strangers_make_way_for_attached_hosts(void **arg)
{
    nvme_server_limit(world.server, 8);
    for (int i = 0; i < 8; i++)
        world_dial();
    world_run(2000);
    world_connect();
    assert_int_equal(call(*arg, NVME_READ, 512), NVME_OK);
    world_run(10 * 1000);
    for (int i = 2; i < 10; i++)
        assert_true(world.queues[i].is_closed);
}

static void data_beyond_an_r2t_ends_the_connection(void **arg)
{
    struct host_queue *io = *arg;

    host_put_io(io, NVME_WRITE, 1, 512, NULL);
    world_await(io);
    host_put_data(io, 1, 0, payload, 1024);
    const struct host_reply reply = world_await(io);
    assert_int_equal(reply.type, NVME_PDU_C2H_TERMINATE);
    assert_int_equal(reply.result, NVME_FATAL_DATA_RANGE);
    assert_int_equal(get_u32(world_disk + 4), 0);
}

static uint16_t connect_on_the_node(uint32_t uid)
{
    struct host_queue *q = &world.queues[world.queues_count++];

    sim_loop_set_user(world.loop, uid);
    host_open(q, world.loop, &world.portal);
    host_put_connect(q, world.subsystem, WORLD_HOST, 0, 0);
    return world_await(q).status;
}

static void an_unprivileged_user_of_the_node_is_not_its_host(void **arg)
{
    (void)arg;
    world.map.level = META_LEVEL_GRANTS - 1;
    assert_int_equal(connect_on_the_node(1000), NVME_OK);
    world.map.level = META_LEVEL_GRANTS;
    assert_int_equal(connect_on_the_node(1000), NVME_CONNECT_INVALID_HOST);
}

#define TEST(name)       cmocka_unit_test_setup_teardown(name, setup, teardown)
#define TEST_ROOMY(name) cmocka_unit_test_setup_teardown(name, setup_with_many_buffers, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(solicited_data_may_follow_writes_that_need_every_buffer),
        TEST(an_error_in_the_middle_fails_only_its_command),
        TEST(a_keep_alive_does_not_wait_for_buffers),
        TEST_ROOMY(reads_beyond_the_window_wait_for_earlier_ones),
        TEST_ROOMY(reads_that_hang_leave_the_window),
        TEST(a_host_that_leaves_keeps_only_the_buffers_of_what_was_sent),
        TEST(a_standby_serves_only_after_the_drain),
        TEST(a_path_without_keep_alives_is_replaced),
        TEST(a_node_that_cannot_drain_lets_another_one_try),
        TEST(a_vacated_path_serves_until_another_is_promoted),
        TEST(a_controller_does_not_retake_a_lost_write_lease),
        TEST(a_host_can_shut_down_after_closing_its_io_queues),
        TEST(a_host_that_stops_inside_a_write_is_dropped),
        TEST(strangers_make_way_for_attached_hosts),
        TEST(an_unprivileged_user_of_the_node_is_not_its_host),
        TEST(data_beyond_an_r2t_ends_the_connection),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
