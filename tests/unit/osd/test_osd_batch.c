/* Sub-writes in batches (I12 to I16 in src/osd/README.md), at the primary and at a member. */

#include <stdio.h>

#include "osd/member.h"
#include "osd/write.h"
#include "tests/unit/osd/osd_world.h"

enum { PENDING = WIRE_RESULT_PENDING, PAST_PATIENCE_MS = OSD_BATCH_PATIENCE_MS + 1 };

/* ---- The primary ---- */

/* A client's write of whole blocks arrives, and the turn of the loop goes on. */
static struct request *arrive(uint64_t seq, uint32_t blocks)
{
    struct request *r = request(WIRE_OSD_WRITE, net_endpoint_make(NET_CLIENT, CLIENT), 5);
    const struct wire_osd_io io = {
        .image = IMAGE, .len = blocks * STORE_BLOCK, .client = CLIENT, .seq = seq, .floor = 1};

    r->req.epoch = world->pg.epoch;
    r->req.data = r->data = mem_alloc_aligned(io.len, STORE_BLOCK);
    r->req.data_len = io.len;
    memset(r->data, (int)seq, io.len);
    wire_osd_io_put(r->body, &io);
    for (uint32_t i = 0; i < blocks; i++)
        put_u32(r->body + WIRE_OSD_IO_SIZE + 4 * (size_t)i,
                crc32c_block(IMAGE, 0, i, r->data, STORE_BLOCK));
    r->req.body.len = WIRE_OSD_IO_SIZE + 4 * (size_t)blocks;
    osd_handle(world->osd, &r->req);
    return r;
}

static struct wire_batch batch_of(const struct rpc_call *c)
{
    struct wire_batch m;
    uint32_t len = 0;

    assert_non_null(c);
    for (int i = 0; i < c->data_count; i++)
        len += (uint32_t)c->data[i].iov_len;
    assert_true(wire_batch_decode(c->body, len, &m));
    return m;
}

static uint64_t seq_of(const void *body, size_t len)
{
    struct wire_sub_write m = {0};

    assert_true(wire_sub_write_decode((struct slice){body, len}, &m, NULL));
    return m.seq;
}

/* The requests that the OSD's calls carry, in order, as "1+2 3": the first two share a call. */
static const char *calls_to(uint32_t osd)
{
    static char text[256];
    char *p = text;

    text[0] = text[1] = '\0';
    for (size_t i = 0; i < world->calls_count; i++) {
        const struct rpc_call *c = world->calls[i];
        if (c == NULL || c->to != net_endpoint_make(NET_OSD, osd))
            continue;
        if (c->kind == WIRE_SUB_WRITE)
            p += sprintf(p, " %u", (unsigned)seq_of(c->body.base, c->body.len));
        if (c->kind != WIRE_BATCH)
            continue;
        const struct wire_batch m = batch_of(c);
        for (uint32_t k = 0; k < m.count; k++)
            p += sprintf(p, "%c%u", k == 0 ? ' ' : '+',
                         (unsigned)seq_of(m.parts[k].body, m.parts[k].body_len));
    }
    return text + 1;
}

static struct wire_results results_for(uint32_t osd, uint16_t first, uint16_t second)
{
    return (struct wire_results){
        .number = batch_of(call_to(WIRE_BATCH, osd)).number, .count = 2, .errors = {first, second}};
}

static void answer_batch(uint32_t osd, struct wire_results results)
{
    uint8_t body[WIRE_RESULTS_SIZE_MAX];

    answer(WIRE_BATCH, osd, 0, body, wire_results_encode(&results, body).len);
}

static int tell_results(uint32_t osd, uint32_t incarnation, struct wire_results results)
{
    struct request *r = request(WIRE_RESULTS, net_endpoint_make(NET_OSD, osd), 0);

    r->req.from_incarnation = incarnation;
    r->req.body = wire_results_encode(&results, r->body);
    osd_handle(world->osd, &r->req);
    world_run(1);
    assert_true(r->answered);
    return r->status;
}

static struct request *first, *second;

/* Two writes of one turn wait only for OSD 3. */
static void await_osd_3(void)
{
    activate();
    first = arrive(1, 1);
    second = arrive(2, 1);
    world_run(1);
    answer_store(0, 0);
    answer_store(1, 0);
    answer_batch(2, results_for(2, 0, 0));
    assert_false(first->answered || second->answered);
}

static void the_writes_of_one_turn_share_a_call_to_each_member(void **state)
{
    (void)state;
    await_osd_3();
    assert_string_equal(calls_to(3), "1+2");
    const struct rpc_call *c = call_to(WIRE_BATCH, 3);
    assert_ptr_equal(c->data[0].iov_base, first->data);
    assert_ptr_equal(c->data[1].iov_base, second->data);
    assert_int_equal(c->to_incarnation, 1);
    assert_int_equal(c->revision, osd_pg_find(world->osd, PG_ID)->view_revision);
    assert_true(batch_of(c).parts[1].pg == PG_ID && batch_of(c).parts[1].epoch == 5);
    answer_batch(3, results_for(3, 0, 0));
    assert_true(first->answered && first->status == 0 && second->answered && second->status == 0);
    assert_true(osd_batches_are_quiet(&world->osd->batches));
}

static void a_lone_write_leaves_at_once(void **state)
{
    (void)state;
    activate();
    arrive(1, 1);
    world_run(0);
    assert_string_equal(calls_to(2), "1");
    world_run(1);
    arrive(2, 1);
    world_run(0);
    assert_string_equal(calls_to(2), "1 2");
}

static void members_of_the_previous_release_get_no_batches(void **state)
{
    (void)state;
    world->map.level = META_LEVEL_OLDEST;
    activate();
    arrive(1, 1);
    arrive(2, 1);
    world_run(1);
    assert_string_equal(calls_to(2), "1 2");
}

static void no_write_overtakes_a_large_one(void **state)
{
    (void)state;
    activate();
    for (uint64_t seq = 1; seq <= 5; seq++)
        arrive(seq, seq == 3 ? 9 : 1);
    world_run(1);
    assert_string_equal(calls_to(2), "1+2 3 4+5");
}

static void a_batch_is_limited_in_parts_and_in_bytes(void **state)
{
    (void)state;
    activate();
    for (uint64_t seq = 1; seq <= 20; seq++)
        arrive(seq, seq <= 17 ? 1 : 7);
    world_run(1);
    assert_string_equal(calls_to(3), "1+2+3+4+5+6+7+8+9+10+11+12+13+14+15+16 17+18+19 20");
}

static void each_write_of_a_batch_has_its_own_result(void **state)
{
    (void)state;
    await_osd_3();
    answer_batch(3, results_for(3, 0, EAGAIN));
    assert_true(first->answered && first->status == 0);
    assert_false(second->answered);
    world_run(30);
    assert_string_equal(calls_to(3), "2");
}

static void writes_are_sent_again_alone(void **state)
{
    (void)state;
    await_osd_3();
    answer(WIRE_BATCH, 3, -EPIPE, NULL, 0);
    assert_string_equal(calls_to(3), "1 2");
}

static void a_reply_without_a_result_acknowledges_nothing(void **state)
{
    (void)state;
    await_osd_3();
    struct wire_results other = results_for(3, 0, 0);
    other.number++;
    answer_batch(3, other);
    world_run(30);
    assert_false(first->answered || second->answered);
    assert_string_equal(calls_to(3), "1 2");
}

static void a_member_that_refuses_connections_to_a_batch_leaves(void **state)
{
    (void)state;
    await_osd_3();
    answer(WIRE_BATCH, 3, -ECONNREFUSED, NULL, 0);
    assert_int_equal(proposed()->kind, META_PG_SHRINK);
}

static void a_batch_brings_a_report_of_space(void **state)
{
    (void)state;
    await_osd_3();
    struct wire_results results = results_for(3, 0, 0);
    results.has_report = true;
    results.report.window_mib = 2;
    answer_batch(3, results);
    assert_int_equal(world->osd->peers[3].space.window, 2 << 20);
    assert_int_equal(world->osd->peers[3].space.in_flight, 0);
}

static void early_results_free_only_their_own_writes(void **state)
{
    (void)state;
    await_osd_3();
    const struct wire_results early = results_for(3, PENDING, 0);
    assert_int_equal(tell_results(3, 1, early), 0);
    assert_true(second->answered && second->status == 0);
    assert_false(first->answered);
    assert_int_equal(tell_results(3, 1, early), 0);
    answer_batch(3, results_for(3, 0, 0));
    assert_true(first->answered && first->status == 0);
    assert_int_equal(tell_results(3, 1, early), -ENOENT);
}

static void results_count_only_for_the_batch_that_their_sender_got(void **state)
{
    (void)state;
    await_osd_3();
    struct wire_results results = results_for(3, 0, PENDING);
    assert_int_equal(tell_results(2, 1, results), -ENOENT);
    assert_int_equal(tell_results(3, 2, results), -ENOENT);
    assert_int_equal(tell_results(3, 1, results_for(3, 0, 0)), -EINVAL);
    results.count++;
    assert_int_equal(tell_results(3, 1, results), -EINVAL);
    assert_false(first->answered || second->answered);
}

static void a_member_with_a_late_batch_gets_writes_alone(void **state)
{
    (void)state;
    await_osd_3();
    tell_results(3, 1, results_for(3, 0, PENDING));
    arrive(3, 1);
    arrive(4, 1);
    world_run(1);
    assert_string_equal(calls_to(2), "3+4");
    assert_non_null(call_to(WIRE_SUB_WRITE, 3));
    answer_batch(3, results_for(3, 0, 0));
    arrive(5, 1);
    arrive(6, 1);
    world_run(1);
    assert_string_equal(calls_to(3), "3 4 5+6");
}

/* As if the first write were of another PG, whose reign has ended. */
static void end_first_write(void)
{
    struct osd_write *w =
        container_of(osd_pg_find(world->osd, PG_ID)->writes.next, struct osd_write, link);

    w->refused = true;
    loop_wake(world->loop, &w->task);
    world_run(1);
    world_run(1);
}

static void a_cancelled_write_keeps_its_memory_until_the_batch_has_ended(void **state)
{
    (void)state;
    await_osd_3();
    end_first_write();
    assert_false(first->answered);
    answer_batch(3, results_for(3, 0, 0));
    assert_true(first->answered && first->status == -EAGAIN);
    assert_true(second->answered && second->status == 0);
    world_run(PAST_PATIENCE_MS); /* the batch's timer is gone too */
}

static void a_cancelled_write_does_not_wait_for_a_hung_member(void **state)
{
    (void)state;
    await_osd_3();
    end_first_write();
    world_run(OSD_BATCH_PATIENCE_MS);
    world_run(1);
    assert_true(first->answered);
    assert_string_equal(calls_to(3), "2");
    answer(WIRE_SUB_WRITE, 3, 0, NULL, 0);
    assert_true(second->answered && second->status == 0);
}

static void a_batch_ends_at_once_when_all_its_writes_have(void **state)
{
    (void)state;
    await_osd_3();
    lose_osd_3();
    assert_true(first->answered && first->status == 0 && second->answered && second->status == 0);
    assert_true(osd_batches_are_quiet(&world->osd->batches));
}

/* ---- A member ---- */

struct part {
    uint64_t pg;
    uint32_t epoch;
    uint32_t version, previous; /* in epoch 6 */
};

/* Of object 0, from OSD 2. Each part's block is filled with its version. */
static struct request *send_batch(const struct part *parts, uint32_t count)
{
    struct request *r = request(WIRE_BATCH, net_endpoint_make(NET_OSD, 2), 0);
    struct wire_batch m = {.number = 77, .count = count};
    uint8_t bodies[WIRE_BATCH_MAX][WIRE_SUB_WRITE_SIZE + WIRE_CRC_SIZE];

    r->req.data_len = count * STORE_BLOCK;
    r->req.data = r->data = mem_alloc_aligned(r->req.data_len, STORE_BLOCK);
    for (uint32_t i = 0; i < count; i++) {
        const struct wire_sub_write write = {
            .id = {IMAGE, 0},
            .version = osd_version(6, parts[i].version),
            .previous = parts[i].previous != 0 ? osd_version(6, parts[i].previous) : 0,
            .len = STORE_BLOCK,
            .kind = WIRE_SUB_DATA};
        uint8_t *block = memset(r->data + (size_t)i * STORE_BLOCK, (int)parts[i].version, 4096);
        uint32_t crc = crc32c_block(IMAGE, 0, 0, block, STORE_BLOCK);
        wire_sub_write_encode(write, &crc, bodies[i]);
        m.parts[i] =
            (struct wire_batch_part){parts[i].pg, parts[i].epoch, sizeof(bodies[i]), 1, bodies[i]};
    }
    r->req.body = wire_batch_encode(&m, r->body);
    osd_handle(world->osd, &r->req);
    world_run(1);
    return r;
}

static struct request *send_two(void)
{
    follow_osd_2();
    return send_batch((const struct part[]){{PG_ID, 6, 1, 0}, {PG_ID, 6, 2, 1}}, 2);
}

static void expect_results(struct slice body, const uint16_t *errors, uint32_t count)
{
    struct wire_results results;

    assert_true(wire_results_decode(body, &results));
    assert_true(results.number == 77 && results.count == count);
    assert_memory_equal(results.errors, errors, count * sizeof(*errors));
}

static void expect_reply(const struct request *r, const uint16_t *errors, uint32_t count)
{
    assert_true(r->answered && r->status == 0);
    expect_results((struct slice){r->answer, r->req.reply_body.len}, errors, count);
}

static void a_member_stores_the_parts_together_and_answers_once(void **state)
{
    (void)state;
    const struct request *r = send_two();
    assert_int_equal(world->writes_count, 2);
    assert_int_equal(*(const uint8_t *)world->writes[1]->data, 2);
    answer_store(0, 0);
    assert_false(r->answered);
    answer_store(1, -ENOSPC);
    expect_reply(r, (const uint16_t[]){0, ENOSPC}, 2);
    world_run(PAST_PATIENCE_MS);
    assert_null(call_to(WIRE_RESULTS, 2));
    assert_true(osd_batches_are_quiet(&world->osd->batches));
}

static void each_part_is_judged_by_itself(void **state)
{
    const struct part parts[] = {
        {PG_ID, 6, 1, 0},
        {PG_ID, 5, 2, 1},     /* of an old epoch */
        {PG_ID + 1, 6, 2, 1}, /* of an unknown PG */
        {PG_ID, 6, 4, 3},     /* out of order */
    };

    (void)state;
    follow_osd_2();
    const struct request *r = send_batch(parts, COUNT_OF(parts));
    assert_int_equal(world->writes_count, 1);
    answer_store(0, 0);
    expect_reply(r, (const uint16_t[]){0, EAGAIN, EAGAIN, EAGAIN}, 4);
}

static void a_promise_fences_the_parts_that_are_still_in_the_store(void **state)
{
    (void)state;
    const struct request *r = send_two();
    answer_store(0, 0);
    struct request *query = request(WIRE_QUERY, net_endpoint_make(NET_OSD, 3), 7);
    osd_handle(world->osd, &query->req);
    assert_false(query->answered);
    answer_store(1, 0);
    assert_true(query->answered);
    expect_reply(r, (const uint16_t[]){0, EAGAIN}, 2);
}

static void results_go_ahead_of_a_part_that_is_late(void **state)
{
    (void)state;
    const struct request *r = send_two();
    answer_store(0, 0);
    world_run(PAST_PATIENCE_MS);
    const struct rpc_call *c = call_to(WIRE_RESULTS, 2);
    assert_non_null(c);
    assert_int_equal(c->to_incarnation, 1);
    expect_results(c->body, (const uint16_t[]){0, PENDING}, 2);
    answer(WIRE_RESULTS, 2, 0, NULL, 0);
    world_run(100);
    assert_null(call_to(WIRE_RESULTS, 2));
    assert_false(r->answered);
    answer_store(1, 0);
    expect_reply(r, (const uint16_t[]){0, 0}, 2);
}

static void results_that_were_lost_are_sent_again(void **state)
{
    (void)state;
    const struct request *r = send_two();
    answer_store(0, 0);
    world_run(PAST_PATIENCE_MS);
    answer(WIRE_RESULTS, 2, -EPIPE, NULL, 0);
    world_run(2 * (uint64_t)PAST_PATIENCE_MS);
    assert_non_null(call_to(WIRE_RESULTS, 2));
    answer_store(1, 0); /* the reply does not wait for that call */
    expect_reply(r, (const uint16_t[]){0, 0}, 2);
    assert_false(osd_batches_are_quiet(&world->osd->batches));
    world_run(1);
    assert_true(osd_batches_are_quiet(&world->osd->batches));
}

static void parts_wait_for_their_page_in_order(void **state)
{
    (void)state;
    pages.is_cold = pages.holds_pins = true;
    const struct request *r = send_two();
    assert_int_equal(world->writes_count, 0);
    pages.holds_pins = false;
    loop_wake(world->loop, &pages.task);
    world_run(1);
    answer_store(0, 0);
    answer_store(1, 0);
    expect_reply(r, (const uint16_t[]){0, 0}, 2);
}

static void parked_parts_are_refused_when_the_osd_fails(void **state)
{
    (void)state;
    pages.is_cold = pages.holds_pins = true;
    const struct request *r = send_two();
    osd_device_gone(world->osd);
    world_run(1);
    expect_reply(r, (const uint16_t[]){EAGAIN, EAGAIN}, 2);
}

static void batches_leave_room_for_other_requests(void **state)
{
    (void)state;
    world->osd->batches.parts = OSD_SUBS_MAX * 3 / 4 - 1;
    const struct request *r = send_two();
    assert_true(r->answered && r->status == -EBUSY);
    assert_int_equal(world->writes_count, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(the_writes_of_one_turn_share_a_call_to_each_member),
        TEST(a_lone_write_leaves_at_once),
        TEST(members_of_the_previous_release_get_no_batches),
        TEST(no_write_overtakes_a_large_one),
        TEST(a_batch_is_limited_in_parts_and_in_bytes),
        TEST(each_write_of_a_batch_has_its_own_result),
        TEST(writes_are_sent_again_alone),
        TEST(a_reply_without_a_result_acknowledges_nothing),
        TEST(a_member_that_refuses_connections_to_a_batch_leaves),
        TEST(a_batch_brings_a_report_of_space),
        TEST(early_results_free_only_their_own_writes),
        TEST(results_count_only_for_the_batch_that_their_sender_got),
        TEST(a_member_with_a_late_batch_gets_writes_alone),
        TEST(a_cancelled_write_keeps_its_memory_until_the_batch_has_ended),
        TEST(a_cancelled_write_does_not_wait_for_a_hung_member),
        TEST(a_batch_ends_at_once_when_all_its_writes_have),
        TEST(a_member_stores_the_parts_together_and_answers_once),
        TEST(each_part_is_judged_by_itself),
        TEST(a_promise_fences_the_parts_that_are_still_in_the_store),
        TEST(results_go_ahead_of_a_part_that_is_late),
        TEST(results_that_were_lost_are_sent_again),
        TEST(parts_wait_for_their_page_in_order),
        TEST(parked_parts_are_refused_when_the_osd_fails),
        TEST(batches_leave_room_for_other_requests),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
