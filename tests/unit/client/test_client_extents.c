/*
 * What is there, and what has changed, in a world that is answered by hand: who is asked, and how
 * the answers become runs. The image "disk" has 64 objects of 4 blocks in 4 PGs.
 */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
/* cmocka wants the four above first */
#include <cmocka.h>

#include "tests/unit/client/client_world.h"

enum { OBJECTS = WORLD_SIZE / WORLD_OBJECT, BLOCKS = WORLD_SIZE / WIRE_BLOCK, SNAPSHOT = 3 };

static uint8_t buf[2 * (OBJECTS + 1)];
static bool data[BLOCKS], changed[BLOCKS];

static void begin(struct world *w)
{
    world_init(w);
    memset(buf, 0x55, sizeof(buf));
    for (uint32_t i = 0; i < BLOCKS; i++) {
        data[i] = i % 64 < 32 && i % 7 != 0;
        changed[i] = i % 16 == 5 || i > 200;
    }
}

/* The first call, as an OSD would that looks at `count` objects at most. */
static void answer(struct world *w, uint32_t count, bool is_damaged)
{
    struct rpc_call *c = world_take_call(w, 0);
    struct wire_osd_extents q;
    uint8_t body[WIRE_EXTENTS_ANSWER], *out = c->data_buf;

    assert_int_equal(c->kind, WIRE_OSD_EXTENTS);
    assert_int_equal(c->body.len, WIRE_EXTENTS_SIZE);
    wire_osd_extents_get(c->body.base, &q);
    assert_int_equal(q.io.image, WORLD_IMAGE);
    assert_int_equal(q.io.client, 0);
    assert_int_equal(q.since, SNAPSHOT);
    count = count < q.count ? count : q.count;
    assert_true(c->data_buf_size >= 2 * count);
    for (size_t i = 0; i < count; i++) {
        const uint64_t object = q.io.object + i * q.stride;
        assert_int_equal((uint64_t)1 << 32 | world_pg_number(object), c->pg);
        out[2 * i] = out[2 * i + 1] = 0;
        for (uint32_t b = 0; b < 4; b++) {
            out[2 * i] |= (uint8_t)(data[object * 4 + b] << b);
            out[2 * i + 1] |= (uint8_t)(changed[object * 4 + b] << b);
        }
    }
    put_u32(body, count);
    put_u32(body + 4, crc32c(0, out, 2 * (size_t)count) + is_damaged);
    c->status = 0;
    c->answered = true;
    c->reply_body = (struct slice){body, sizeof(body)};
    c->reply_data_len = 2 * count;
    c->done(c);
    world_run(w);
}

static void start(struct world *w, struct client_op *op, uint64_t offset, uint64_t len)
{
    *op = (struct client_op){.kind = CLIENT_EXTENTS,
                             .handle = w->disk,
                             .offset = offset,
                             .len = len,
                             .since = SNAPSHOT,
                             .buf = buf,
                             .done = world_on_done};
    assert_true(client_extents_size(w->disk, offset, len) <= sizeof(buf));
    client_op_start(w->client, op);
    world_run(w);
}

/* The runs cover the range, are as long as they can be, and say what is so. */
static void check_runs(const struct client_op *op)
{
    const uint64_t end = op->offset + op->len;
    struct client_extent before = {0};

    assert_int_equal(op->result, 0);
    for (uint64_t at = op->offset; at < end; at += before.len) {
        const struct client_extent e = client_extents_next(op, at);
        assert_int_equal(e.offset, at);
        assert_true(e.len > 0 && at + e.len <= end);
        assert_true(at == op->offset || e.has_data != before.has_data ||
                    e.has_changed != before.has_changed);
        for (uint64_t b = at / WIRE_BLOCK; b <= (at + e.len - 1) / WIRE_BLOCK; b++) {
            assert_int_equal(e.has_data, data[b]);
            assert_int_equal(e.has_changed, changed[b]);
        }
        before = e;
    }
}

static void each_pg_is_asked_once(void **state)
{
    struct world w;
    struct client_op op;

    (void)state;
    begin(&w);
    start(&w, &op, 0, WORLD_SIZE);
    assert_int_equal(w.calls_count, WORLD_PGS);
    while (w.calls_count > 0)
        answer(&w, OBJECTS, false);
    assert_int_equal(w.done_count, 1);
    assert_int_equal(w.calls_total, WORLD_PGS);
    check_runs(&op);
    world_deinit(&w);
}

/* The next PG has nothing in its first `count` objects. */
static void answer_empty(struct world *w, uint32_t count)
{
    struct rpc_call *c = world_take_call(w, 0);
    uint8_t body[WIRE_EXTENTS_ANSWER] = {0};

    put_u32(body, count);
    c->status = 0;
    c->answered = true;
    c->reply_body = (struct slice){body, sizeof(body)};
    c->reply_data_len = 0;
    c->done(c);
    world_run(w);
}

static void an_empty_range_grows_as_far_as_every_pg_says(void **state)
{
    const uint64_t object = WORLD_SIZE / OBJECTS;
    struct world w;

    (void)state;
    begin(&w);
    for (uint32_t asked = WORLD_PGS - 1; asked <= WORLD_PGS; asked++) {
        struct client_op op = {.kind = CLIENT_EXTENTS,
                               .handle = w.disk,
                               .len = asked * object,
                               .reach = WORLD_SIZE,
                               .buf = buf,
                               .done = world_on_done};
        client_op_start(w.client, &op);
        world_run(&w);
        for (uint32_t pg = 0; pg < asked; pg++)
            answer_empty(&w, pg == 1 ? 2 : 3);
        const struct client_extent e = client_extents_next(&op, 0);
        assert_false(e.has_data || e.has_changed);
        assert_int_equal(e.len, (asked < WORLD_PGS ? asked : 2 * WORLD_PGS + 1) * object);
        assert_int_equal(op.len, e.len);
    }
    world_deinit(&w);
}

enum { MANY_PGS = 32, SCOUTED = 16 };

static void start_among_many(struct world *w, struct client_op *op)
{
    static struct map_pg pgs[MANY_PGS];

    for (uint32_t i = 0; i < MANY_PGS; i++) {
        pgs[i] = w->pgs[0];
        pgs[i].id += i;
        pgs[i].primary =
            (uint32_t)((i + MANY_PGS - mix64(WORLD_IMAGE) % MANY_PGS) % MANY_PGS / 2 % WORLD_OSDS +
                       1);
    }
    w->map.pgs = pgs;
    w->map.pgs_count = w->pool.pg_count = MANY_PGS;
    world_publish(w);
    *op = (struct client_op){.kind = CLIENT_EXTENTS,
                             .handle = w->disk,
                             .len = (uint64_t)SCOUTED * WORLD_OBJECT,
                             .reach = WORLD_SIZE,
                             .may_be_coarse = true,
                             .buf = buf,
                             .done = world_on_done};
    client_op_start(w->client, op);
    world_run(w);
}

/* Each primary is asked once, from its first object on. */
static void start_scouts(struct world *w, struct client_op *op)
{
    start_among_many(w, op);
    assert_int_equal(w->calls_count, WORLD_OSDS);
    for (uint32_t i = 0; i < WORLD_OSDS; i++) {
        struct wire_osd_extents q;
        wire_osd_extents_get(w->calls[i]->body.base, &q);
        assert_int_equal(w->calls[i]->to, net_endpoint_make(NET_OSD, i + 1));
        assert_int_equal(q.io.flags, WIRE_OSD_ALL_PGS | WIRE_OSD_COARSE);
        assert_int_equal(q.io.object, 2 * i);
        assert_int_equal(q.count, SCOUTED - 2 * i);
        assert_int_equal(q.reach, OBJECTS - 2 * i);
    }
}

static void a_hole_costs_one_request_for_each_primary(void **state)
{
    struct world w;
    struct client_op op;

    (void)state;
    begin(&w);
    start_scouts(&w, &op);
    answer_empty(&w, OBJECTS);
    answer_empty(&w, 40);
    answer_empty(&w, 50);
    assert_int_equal(w.done_count, 1);
    assert_int_equal(w.calls_total, WORLD_OSDS);
    const struct client_extent e = client_extents_next(&op, 0);
    assert_false(e.has_data || e.has_changed);
    assert_int_equal(e.len, 42 * WORLD_OBJECT);
    assert_int_equal(op.len, e.len);
    world_deinit(&w);
}

static void pgs_are_asked_unless_the_primaries_of_one_map_cover_the_range(void **state)
{
    enum { TOO_SHORT, OTHER_MAP, CANCELLED, CASES };
    struct world w;
    struct client_op op;

    (void)state;
    for (int why = 0; why < CASES; why++) {
        begin(&w);
        start_scouts(&w, &op);
        answer_empty(&w, OBJECTS);
        answer_empty(&w, OBJECTS - 2);
        if (why == OTHER_MAP) {
            world_publish(&w);
            world_answer(&w, 0, -EAGAIN, true);
            world_pass(&w, 20);
        }
        if (why == CANCELLED)
            client_op_cancel(&op);
        answer_empty(&w, why == OTHER_MAP ? OBJECTS - 4 : SCOUTED - 4 - 1);
        assert_int_equal(w.calls_count, why == CANCELLED ? 0 : SCOUTED);
        while (w.calls_count > 0)
            answer_empty(&w, 1);
        assert_int_equal(w.done_count, 1);
        assert_int_equal(op.result, why == CANCELLED ? -EINTR : 0);
        assert_int_equal(op.len, SCOUTED * WORLD_OBJECT);
        world_deinit(&w);
    }
}

static void a_read_does_not_wait_behind_questions(void **state)
{
    static uint8_t page[WIRE_BLOCK];
    struct client_op ops[WORLD_PARTS], read;
    struct world w;

    (void)state;
    begin(&w);
    for (uint32_t i = 0; i < COUNT_OF(ops); i++)
        start(&w, &ops[i], 0, WORLD_SIZE);
    world_start(&w, &read, CLIENT_READ, 0, sizeof(page), page);
    assert_int_equal(w.calls[w.calls_count - 1]->kind, WIRE_OSD_READ);
    world_deinit(&w);
}

static void any_range_may_be_asked_about(void **state)
{
    struct world w;
    struct client_op op;
    uint32_t count = 0;

    (void)state;
    begin(&w);
    for (uint64_t offset = 0; offset < WORLD_SIZE; offset += 50021) {
        for (uint64_t len = 1; len <= WORLD_SIZE - offset; len = len * 3 + 1000) {
            start(&w, &op, offset, len);
            while (w.calls_count > 0)
                answer(&w, 3, false); /* and goes on with the rest */
            assert_int_equal(w.done_count, ++count);
            check_runs(&op);
        }
    }
    start(&w, &op, 5, 0);
    assert_int_equal(w.done_count, count + 1);
    start(&w, &op, 1, WORLD_SIZE);
    assert_int_equal(op.result, -EINVAL);
    world_deinit(&w);
}

static void what_is_damaged_or_refused_is_asked_again(void **state)
{
    struct world w;
    struct client_op op;

    (void)state;
    begin(&w);
    start(&w, &op, 0, WORLD_SIZE);
    answer(&w, OBJECTS, true);
    world_answer(&w, 0, -EAGAIN, true);
    world_answer(&w, 0, 0, true); /* without a body */
    answer(&w, OBJECTS, false);
    assert_int_equal(w.done_count, 0);
    assert_int_equal(w.calls_count, 0);
    world_pass(&w, 20);
    assert_int_equal(w.calls_count, 3);
    while (w.calls_count > 0)
        answer(&w, OBJECTS, false);
    assert_int_equal(w.done_count, 1);
    check_runs(&op);
    world_deinit(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_pg_is_asked_once),
        cmocka_unit_test(an_empty_range_grows_as_far_as_every_pg_says),
        cmocka_unit_test(a_hole_costs_one_request_for_each_primary),
        cmocka_unit_test(pgs_are_asked_unless_the_primaries_of_one_map_cover_the_range),
        cmocka_unit_test(a_read_does_not_wait_behind_questions),
        cmocka_unit_test(any_range_may_be_asked_about),
        cmocka_unit_test(what_is_damaged_or_refused_is_asked_again),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
