/* Reads of a coded object from its shards (E17). The code is 2+1, and OSD 1 leads with position 0. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/client/client_world.h"

enum { OBJECT = 256 << 10, BLOCKS = OBJECT / WIRE_BLOCK, CHUNK = 16 << 10, NAME = 77 };

static struct world world;
static uint8_t object[OBJECT], got[OBJECT];
static struct client_op op;

static int setup(void **state)
{
    struct world *w = &world;

    (void)state;
    world_init(w);
    w->pool.data_shards = 2;
    w->pool.object_size = w->disk->object_size = OBJECT;
    for (struct map_pg *pg = w->pgs; pg < w->pgs + WORLD_PGS; pg++) {
        pg->primary = 1;
        pg->set_count = pg->holders_count = WORLD_OSDS;
        for (uint32_t i = 0; i < WORLD_OSDS; i++)
            pg->set[i] = pg->holders[i] = i + 1;
    }
    world_publish(w);
    world_random(&w->loop, object, sizeof(object));
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    world_deinit(&world);
    return 0;
}

static void start_read(uint32_t offset, uint32_t len)
{
    memset(got, UINT8_MAX, sizeof(got));
    world.done_count = 0;
    world_start(&world, &op, CLIENT_READ, offset, len, got);
}

/* As the shard does that call `i` goes to. */
static void answer_rows(uint32_t i, uint64_t name)
{
    struct rpc_call *c = world_take_call(&world, i);
    const struct wire_osd_io io = world_io(c);
    const uint32_t position = get_u32((const uint8_t *)c->body.base + WIRE_OSD_IO_SIZE);
    const struct code code = {2, 3, BLOCKS};
    uint32_t sum = 0;

    assert_int_equal(c->kind, WIRE_OSD_ROWS);
    assert_int_equal(net_endpoint_id(c->to), position + 1);
    assert_true((io.flags & WIRE_OSD_NEAR) == 0 || world.image.pen != 0);
    assert_int_equal(io.flags & WIRE_OSD_LEADS, position == 0 ? WIRE_OSD_LEADS : 0);
    for (uint32_t row = 0; row < BLOCKS / 2 && name != WIRE_ROWS_HOLE; row++) {
        const uint32_t at = code_block_at(&code, position, row) * WIRE_BLOCK;
        if (at < io.offset || at >= io.offset + io.len)
            continue;
        assert_true(c->reply_data_len < c->data_buf_size);
        memcpy((uint8_t *)c->data_buf + c->reply_data_len, object + at, WIRE_BLOCK);
        c->reply_data_len += WIRE_BLOCK;
        sum = wire_rows_sum(sum, crc32c_block(WORLD_IMAGE, 0, row, object + at, WIRE_BLOCK));
    }
    put_u64(c->inline_body, name);
    put_u32(c->inline_body + 8, sum);
    c->reply_body = (struct slice){c->inline_body, WIRE_ROWS_ANSWER};
    c->answered = true;
    c->done(c);
    world_run(&world);
}

static void expect_read_through_primary(void)
{
    assert_int_equal(world.done_count, 0);
    assert_int_equal(world.calls_count, 1);
    assert_int_equal(world.calls[0]->kind, WIRE_OSD_READ);
    assert_int_equal(net_endpoint_id(world.calls[0]->to), 1);
    world_answer_read(&world, 0, object, 0);
    assert_true(world.done_count == 1 && op.result == 0);
    assert_memory_equal(got, object + op.offset, op.len);
    assert_int_equal(world.client->legs.used, 0);
}

static void every_range_of_blocks_arrives_in_its_order(void **state)
{
    (void)state;
    for (uint32_t offset = 0; offset < OBJECT; offset += WIRE_BLOCK) {
        for (uint32_t len = WIRE_BLOCK; len <= OBJECT - offset; len += WIRE_BLOCK) {
            start_read(offset, len);
            while (world.calls_count > 0)
                answer_rows(len / WIRE_BLOCK % world.calls_count, NAME);
            assert_true(world.done_count == 1 && op.result == 0);
            assert_true(memcmp(got, object + offset, len) == 0);
            assert_true(len == OBJECT || got[len] == UINT8_MAX);
        }
    }
}

static void rows_count_only_when_the_primary_has_named_them(void **state)
{
    (void)state;
    start_read(CHUNK, WIRE_BLOCK);
    assert_int_equal(world.calls_count, 2);
    assert_int_equal(net_endpoint_id(world.calls[1]->to), 1); /* it has no rows, so it is last */
    answer_rows(0, NAME);
    assert_int_equal(world.done_count, 0);
    answer_rows(0, NAME + 1);
    expect_read_through_primary();
}

static void a_hole_is_zeros_if_the_primary_says_so_too(void **state)
{
    static const uint8_t zeros[WIRE_BLOCK];

    (void)state;
    start_read(CHUNK, WIRE_BLOCK);
    answer_rows(0, WIRE_ROWS_HOLE);
    answer_rows(0, NAME);
    expect_read_through_primary();
    start_read(CHUNK, WIRE_BLOCK);
    answer_rows(0, WIRE_ROWS_HOLE);
    answer_rows(0, WIRE_ROWS_HOLE);
    assert_int_equal(world.done_count, 1);
    assert_memory_equal(got, zeros, WIRE_BLOCK);
}

static void rows_that_were_damaged_on_their_way_are_read_again(void **state)
{
    (void)state;
    start_read(0, 4 * CHUNK);
    answer_rows(0, NAME);
    got[CHUNK] ^= 1;
    answer_rows(0, NAME);
    expect_read_through_primary();
    assert_int_equal(world.client->status.crc_errors_total, 1);
}

static void after_a_refusal_the_others_are_not_waited_for(void **state)
{
    (void)state;
    start_read(0, 2 * CHUNK);
    world_answer(&world, 1, -EBADMSG, true);
    expect_read_through_primary();
}

static void after_a_silent_shard_none_is_asked_for_a_while(void **state)
{
    (void)state;
    start_read(CHUNK, WIRE_BLOCK);
    world_answer(&world, 0, -ETIMEDOUT, false);
    expect_read_through_primary();
    start_read(CHUNK, WIRE_BLOCK);
    expect_read_through_primary();
    world_pass(&world, 10000);
    start_read(CHUNK, WIRE_BLOCK);
    assert_int_equal(world.calls_count, 2);
}

static void a_shard_that_leaves_is_neither_waited_for_nor_asked(void **state)
{
    (void)state;
    start_read(CHUNK, WIRE_BLOCK);
    for (struct map_pg *pg = world.pgs; pg < world.pgs + WORLD_PGS; pg++) {
        pg->set[1] = 3;
        pg->set_count = 2;
        pg->epoch++;
    }
    world_publish(&world);
    expect_read_through_primary();
    start_read(CHUNK, WIRE_BLOCK);
    expect_read_through_primary();
}

static void parts_of_blocks_go_through_the_primary(void **state)
{
    (void)state;
    start_read(CHUNK + 512, WIRE_BLOCK);
    expect_read_through_primary();
}

static void who_has_the_pen_asks_one_shard_alone(void **state)
{
    (void)state;
    world_take_pen(&world, 0);
    start_read(CHUNK, WIRE_BLOCK);
    assert_int_equal(world.calls[0]->kind, WIRE_OSD_PEN);
    world_answer(&world, 0, 0, true);
    answer_rows(0, NAME);
    answer_rows(0, NAME);

    start_read(CHUNK, WIRE_BLOCK);
    assert_int_equal(world.calls_count, 1);
    assert_int_equal(world_io(world.calls[0]).flags, WIRE_OSD_NEAR | WIRE_OSD_STORED_CRCS);
    answer_rows(0, NAME);
    assert_true(world.done_count == 1 && op.result == 0);
    assert_memory_equal(got, object + CHUNK, WIRE_BLOCK);

    start_read(CHUNK, 2 * CHUNK); /* two shards must agree */
    assert_int_equal(world.calls_count, 2);
    answer_rows(0, NAME);
    answer_rows(0, NAME + 1);
    expect_read_through_primary();

    start_read(CHUNK, WIRE_BLOCK);
    world_answer(&world, 0, -EAGAIN, true);
    expect_read_through_primary();
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

/* Rows that are zeroed together with a part of one are written, and become no holes. */
static void zeros_of_whole_rows_go_apart_from_parts_of_rows(void **state)
{
    enum { ROWS = 2 * CODE_CHUNK * WIRE_BLOCK };
    static const struct {
        uint32_t offset, len;
    } want[] = {{WIRE_BLOCK, ROWS - WIRE_BLOCK}, {ROWS, 2 * ROWS}, {3 * ROWS, WIRE_BLOCK}};
    struct world *w = &world;

    (void)state;
    world_start(w, &op, CLIENT_ZERO, WIRE_BLOCK, 3 * (uint64_t)ROWS, NULL);
    world_run(w);
    assert_int_equal(w->calls_count, COUNT_OF(want));
    for (uint32_t i = 0; i < COUNT_OF(want); i++) {
        assert_int_equal(world_io(w->calls[i]).offset, want[i].offset);
        assert_int_equal(world_io(w->calls[i]).len, want[i].len);
    }
    while (w->calls_count > 0)
        world_answer(w, 0, 0, true);
    world_run(w);
    assert_int_equal(op.result, 0);
}

static void reads_that_a_primary_does_not_answer_hold_up_no_other_pg(void **state)
{
    static struct client_op stuck[24];

    (void)state;
    for (size_t i = 0; i < COUNT_OF(stuck); i++)
        world_start(&world, &stuck[i], CLIENT_READ, 0, OBJECT, got);
    world_pass(&world, 400);
    world_answer(&world, 0, -ETIMEDOUT, false);
    world_pass(&world, 700);
    start_read(OBJECT, WIRE_BLOCK);
    assert_int_equal((uint32_t)world.calls[world.calls_count - 1]->pg, world_pg_number(1));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(every_range_of_blocks_arrives_in_its_order),
        TEST(zeros_of_whole_rows_go_apart_from_parts_of_rows),
        TEST(rows_count_only_when_the_primary_has_named_them),
        TEST(who_has_the_pen_asks_one_shard_alone),
        TEST(a_hole_is_zeros_if_the_primary_says_so_too),
        TEST(rows_that_were_damaged_on_their_way_are_read_again),
        TEST(after_a_refusal_the_others_are_not_waited_for),
        TEST(after_a_silent_shard_none_is_asked_for_a_while),
        TEST(a_shard_that_leaves_is_neither_waited_for_nor_asked),
        TEST(parts_of_blocks_go_through_the_primary),
        TEST(reads_that_a_primary_does_not_answer_hold_up_no_other_pg),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
