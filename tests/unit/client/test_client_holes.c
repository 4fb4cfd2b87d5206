/*
 * Zeros over many objects, in a world that is answered by hand: who is asked what holds nothing,
 * and where zeros go then. The image "disk" has 64 objects.
 */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
/* cmocka wants the four above first */
#include <cmocka.h>

#include "tests/unit/client/client_world.h"

enum { OBJECTS = WORLD_SIZE / WORLD_OBJECT };

static uint8_t page[4096], disk[WORLD_SIZE];
static uint8_t damage;   /* to the third byte of an answer, on its way */
static uint32_t stay_ms; /* that OSDs promise: who serves the first object */
static uint32_t gap;     /* that an OSD tells, if it is asked */

/* The call in flight to this OSD of that kind; fails if there is none. */
static uint32_t call_of(const struct world *w, uint16_t kind, uint32_t osd)
{
    uint32_t i = 0;

    while (i < w->calls_count &&
           (w->calls[i]->kind != kind || w->calls[i]->to != net_endpoint_make(NET_OSD, osd)))
        i++;
    assert_true(i < w->calls_count);
    return i;
}

static uint32_t count_calls(const struct world *w, uint16_t kind)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < w->calls_count; i++)
        count += w->calls[i]->kind == kind;
    return count;
}

/* This OSD looked at so many objects, and of its own ones all hold nothing but those in `there`. */
static void answer(struct world *w, uint32_t osd, uint32_t looked, uint64_t there)
{
    struct rpc_call *c = world_take_call(w, call_of(w, WIRE_OSD_HOLES, osd));
    struct wire_osd_holes h;
    uint8_t body[WIRE_HOLES_FAR_ANSWER], *bits = c->data_buf;

    wire_osd_holes_get(c->body.base, &h);
    assert_true(c->data_buf_size >= (looked + 7) / 8);
    memset(bits, 0, (looked + 7) / 8);
    for (uint32_t i = 0; i < looked; i++) {
        uint64_t object = h.first + i;
        bool is_its = w->pgs[world_pg_number(object)].primary == osd;
        if (is_its && (object >= 64 || (there >> object & 1) == 0))
            bits[i / 8] |= (uint8_t)(1u << (i % 8));
    }
    put_u32(body, looked);
    put_u32(body + 4, w->pgs[world_pg_number(0)].primary == osd ? stay_ms : 0);
    put_u32(body + 8, crc32c(0, bits, (looked + 7) / 8));
    put_u32(body + 12, gap);
    if (damage != 0)
        bits[2] ^= damage;
    c->status = 0;
    c->answered = true;
    c->reply_body =
        (struct slice){body, (h.count & WIRE_HOLES_FAR) != 0 ? sizeof(body) : WIRE_HOLES_ANSWER};
    c->reply_data_len = (looked + 7) / 8;
    c->done(c);
    world_run(w);
}

/* Answers zeros until nobody has any more, and returns the objects that got some. */
static uint64_t answer_zeros(struct world *w)
{
    uint64_t objects = 0;

    while (count_calls(w, WIRE_OSD_ZERO) > 0) {
        uint32_t i = 0;
        while (w->calls[i]->kind != WIRE_OSD_ZERO)
            i++;
        objects |= 1ull << world_io(w->calls[i]).object;
        world_answer(w, i, 0, true);
    }
    return objects;
}

static void an_answer_that_was_damaged_on_its_way_makes_no_hole(void **state)
{
    struct world w;
    struct client_op op;

    (void)state;
    world_init(&w);
    world_start(&w, &op, CLIENT_ZERO, 0, WORLD_SIZE, NULL);
    damage = 1 << (17 - 16);
    for (uint32_t osd = 1; osd <= WORLD_OSDS; osd++, damage = 0)
        answer(&w, osd, OBJECTS, 1ull << 17);
    assert_true((answer_zeros(&w) >> 17 & 1) != 0);
    world_deinit(&w);
}

static void zeros_go_only_where_something_may_be(void **state)
{
    static const uint64_t there = 1ull << 0 | 1ull << 17 | 1ull << 40 | 1ull << 63;
    struct world w;
    struct client_op op;

    (void)state;
    world_init(&w);
    world_start(&w, &op, CLIENT_ZERO, 100, WORLD_SIZE - 200, NULL);
    assert_int_equal(w.calls_count, WORLD_OSDS);
    for (uint32_t osd = 1; osd <= WORLD_OSDS; osd++) {
        struct wire_osd_holes h;
        wire_osd_holes_get(w.calls[call_of(&w, WIRE_OSD_HOLES, osd)]->body.base, &h);
        assert_int_equal(h.image, WORLD_IMAGE);
        assert_int_equal(h.image_epoch, 1);
        assert_int_equal(h.first, 0);
        assert_int_equal(h.count, OBJECTS);
    }
    for (uint32_t osd = 1; osd <= WORLD_OSDS; osd++) {
        assert_int_equal(count_calls(&w, WIRE_OSD_ZERO), 0);
        answer(&w, osd, OBJECTS, there);
    }
    assert_int_equal(answer_zeros(&w), there);
    assert_int_equal(w.done_count, 1);
    assert_int_equal(op.result, 0);

    world_start(&w, &op, CLIENT_ZERO, 0, WORLD_SIZE, NULL);
    for (uint32_t osd = 1; osd <= WORLD_OSDS; osd++)
        answer(&w, osd, OBJECTS, 0);
    assert_int_equal(w.calls_count, 0);
    assert_int_equal(w.done_count, 2);
    world_deinit(&w);
}

/* And who says nonsense has said nothing. */
static void who_says_nothing_gets_zeros(void **state)
{
    struct world w;
    struct client_op op;
    uint64_t of_three = 0;

    (void)state;
    world_init(&w);
    for (uint32_t i = 0; i < OBJECTS; i++)
        of_three |= (uint64_t)(w.pgs[world_pg_number(i)].primary == 3) << i;
    for (uint32_t how = 0; how < 4; how++) {
        world_start(&w, &op, CLIENT_ZERO, 0, WORLD_SIZE, NULL);
        answer(&w, 1, OBJECTS, 0);
        answer(&w, 2, OBJECTS, 0);
        if (how == 0) {
            world_answer(&w, 0, -ETIMEDOUT, false);
        } else if (how == 1) {
            world_answer(&w, 0, 0, true); /* without a body */
        } else if (how == 2) {
            answer(&w, 3, OBJECTS + 1, 0);
        } else { /* its host is silent, and then the map says so */
            w.osds[2].up = false;
            world_publish(&w);
            w.osds[2].up = true;
            world_publish(&w);
        }
        assert_int_equal(answer_zeros(&w), of_three);
        assert_int_equal(w.done_count, how + 1);
        assert_int_equal(op.result, 0);
    }
    world_deinit(&w);
}

static void who_looks_at_less_is_asked_again(void **state)
{
    struct world w;
    struct client_op op;
    struct wire_osd_holes h;

    (void)state;
    world_init(&w);
    world_start(&w, &op, CLIENT_ZERO, 0, WORLD_SIZE, NULL);
    answer(&w, 1, OBJECTS, 1ull << 50);
    answer(&w, 2, 21, 1ull << 50);
    answer(&w, 3, 30, 1ull << 50);
    assert_int_equal(count_calls(&w, WIRE_OSD_HOLES), WORLD_OSDS);
    wire_osd_holes_get(w.calls[0]->body.base, &h);
    assert_int_equal(h.first, 21);
    assert_int_equal(h.count, OBJECTS - 21);
    for (uint32_t osd = 1; osd <= WORLD_OSDS; osd++)
        answer(&w, osd, h.count, 1ull << 50);
    assert_int_equal(answer_zeros(&w), 1ull << 50);
    assert_int_equal(w.done_count, 1);
    world_deinit(&w);
}

static void nobody_else_waits_for_zeros_of_many_objects(void **state)
{
    struct world w;
    struct client_op first, second, few, write;

    (void)state;
    world_init(&w);
    world_start(&w, &first, CLIENT_ZERO, 0, WORLD_SIZE, NULL);
    world_start(&w, &second, CLIENT_ZERO, 0, WORLD_SIZE, NULL);
    world_start(&w, &few, CLIENT_ZERO, 0, 2ull * WORLD_OBJECT, NULL);
    world_start(&w, &write, CLIENT_WRITE, 0, sizeof(page), page);
    assert_int_equal(count_calls(&w, WIRE_OSD_ZERO), 2);
    assert_int_equal(count_calls(&w, WIRE_OSD_WRITE), 1);
    assert_int_equal(count_calls(&w, WIRE_OSD_HOLES), WORLD_OSDS); /* of the first */
    answer_zeros(&w);
    assert_int_equal(w.done_count, 1);

    for (uint32_t osd = 1; osd <= WORLD_OSDS; osd++)
        answer(&w, osd, OBJECTS, UINT64_MAX);
    assert_int_equal(count_calls(&w, WIRE_OSD_ZERO), WORLD_PARTS / 4);
    world_start(&w, &few, CLIENT_ZERO, 0, 2ull * WORLD_OBJECT, NULL);
    assert_int_equal(count_calls(&w, WIRE_OSD_ZERO), WORLD_PARTS / 4 + 2);
    answer_zeros(&w);
    assert_int_equal(w.done_count, 3);
    for (uint32_t osd = 1; osd <= WORLD_OSDS; osd++)
        answer(&w, osd, OBJECTS, 0);
    assert_int_equal(w.done_count, 4);
    world_deinit(&w);
}

static void zeros_may_end_when_they_had_much_to_do(void **state)
{
    struct world w;
    struct client_op op = {
        .kind = CLIENT_ZERO, .len = WORLD_SIZE, .work_max = 2, .done = world_on_done};

    (void)state;
    world_init(&w);
    op.handle = w.disk;
    client_op_start(w.client, &op);
    world_run(&w);
    for (uint32_t osd = 1; osd <= WORLD_OSDS; osd++)
        answer(&w, osd, OBJECTS, 1ull << 3 | 1ull << 9 | 1ull << 44 | 1ull << 45);
    assert_int_equal(answer_zeros(&w), 1ull << 3 | 1ull << 9);
    assert_int_equal(w.done_count, 1);
    assert_int_equal(op.result, 0);
    assert_int_equal(op.len, 44 * WORLD_OBJECT);
    world_deinit(&w);
}

static void where_much_is_there_less_is_asked_about(void **state)
{
    struct wire_osd_holes h;
    struct client_op op;
    struct world w;

    (void)state;
    world_init(&w);
    w.image.size = (uint64_t)WIRE_HOLES_MAX * 2 * WORLD_OBJECT;
    world_publish(&w);
    assert_int_equal(client_image_open(w.client, "disk", &w.disk), 0);
    world_start(&w, &op, CLIENT_ZERO, 0, w.image.size, NULL);
    for (uint32_t osd = 1; osd <= WORLD_OSDS; osd++)
        world_answer(&w, call_of(&w, WIRE_OSD_HOLES, osd), -EIO, true);
    while (count_calls(&w, WIRE_OSD_HOLES) == 0)
        world_answer(&w, 0, 0, true);
    wire_osd_holes_get(w.calls[call_of(&w, WIRE_OSD_HOLES, 1)]->body.base, &h);
    assert_in_range(h.count, h.first, 5 * h.first);
    world_deinit(&w);
}

/* ---- Gaps ---- */

enum { FAR = 1000000, DISK_OBJECTS = 10 * FAR }; /* objects */

static void begin_huge(struct world *w)
{
    world_init(w);
    w->image.size = (uint64_t)DISK_OBJECTS * WORLD_OBJECT;
    world_publish(w);
    assert_int_equal(client_image_open(w->client, "disk", &w->disk), 0);
}

static struct wire_osd_holes question_to(const struct world *w, uint32_t osd)
{
    struct wire_osd_holes h;

    wire_osd_holes_get(w->calls[call_of(w, WIRE_OSD_HOLES, osd)]->body.base, &h);
    return h;
}

/* It calls its first 64 objects holes, and tells this gap. */
static void answer_gap(struct world *w, uint32_t osd, uint32_t count)
{
    gap = count;
    answer(w, osd, 64, 0);
}

static void the_shortest_gap_is_passed_at_once(void **state)
{
    struct client_op op;
    struct world w;

    (void)state;
    begin_huge(&w);
    world_start(&w, &op, CLIENT_ZERO, 0, w.image.size, NULL);
    for (uint32_t osd = 1; osd <= WORLD_OSDS; osd++)
        answer_gap(&w, osd, osd == 2 ? FAR : 2 * FAR);
    assert_int_equal(question_to(&w, 1).first, FAR);
    for (uint32_t osd = 1; osd <= WORLD_OSDS; osd++)
        answer_gap(&w, osd, UINT32_MAX);
    assert_int_equal(w.calls_count, 0);
    assert_int_equal(w.done_count, 1);
    assert_int_equal(op.result, 0);
    assert_int_equal(op.len, w.image.size);
    world_deinit(&w);
}

static void a_gap_needs_every_answer(void **state)
{
    struct client_op op;
    struct world w;

    (void)state;
    begin_huge(&w);
    world_start(&w, &op, CLIENT_ZERO, 0, w.image.size, NULL);
    answer_gap(&w, 1, FAR);
    world_answer(&w, call_of(&w, WIRE_OSD_HOLES, 2), -EIO, true);
    answer_gap(&w, 3, FAR);
    assert_true(answer_zeros(&w) != 0);
    assert_int_equal(question_to(&w, 1).first, 64);
    world_deinit(&w);
}

static void a_gap_ends_at_our_own_write(void **state)
{
    struct client_op op, write;
    struct world w;

    (void)state;
    begin_huge(&w);
    world_start(&w, &op, CLIENT_ZERO, 0, w.image.size, NULL);
    world_start(&w, &write, CLIENT_WRITE, (uint64_t)FAR * WORLD_OBJECT, sizeof(page), page);
    for (uint32_t osd = 1; osd <= WORLD_OSDS; osd++)
        answer_gap(&w, osd, 2 * FAR);
    assert_int_equal(question_to(&w, 1).first, FAR);
    world_deinit(&w);
}

static void assert_no_gap_is_asked_for(struct world *w)
{
    struct client_op op;

    world_publish(w);
    world_start(w, &op, CLIENT_ZERO, 0, w->image.size, NULL);
    assert_int_equal(question_to(w, 1).count, WIRE_HOLES_MAX);
    world_deinit(w);
}

static void a_gap_needs_a_primary_for_every_pg(void **state)
{
    struct world w;

    (void)state;
    begin_huge(&w);
    w.pgs[1].active = false;
    assert_no_gap_is_asked_for(&w);
}

static void nodes_of_the_previous_release_are_asked_for_no_gap(void **state)
{
    struct world w;

    (void)state;
    begin_huge(&w);
    w.map.level = META_LEVEL_OLDEST;
    assert_no_gap_is_asked_for(&w);
}

/* Whoever begins after a question may know of a write that its answers do not tell. */
static void only_what_had_begun_shares_a_question(void **state)
{
    const uint64_t len = 33ull * WORLD_OBJECT;
    struct world w;
    struct client_op ops[3];
    struct wire_osd_holes h;

    (void)state;
    world_init(&w);
    for (uint32_t i = 0; i < 2; i++) {
        ops[i] = (struct client_op){.kind = CLIENT_ZERO, .len = len, .done = world_on_done};
        ops[i].handle = w.disk;
        ops[i].offset = i * (WORLD_SIZE - len);
        client_op_start(w.client, &ops[i]);
    }
    world_run(&w);
    world_start(&w, &ops[2], CLIENT_ZERO, 0, len, NULL);
    assert_int_equal(w.calls_count, WORLD_OSDS);
    wire_osd_holes_get(w.calls[0]->body.base, &h);
    assert_int_equal(h.count, OBJECTS);
    for (uint32_t osd = 1; osd <= WORLD_OSDS; osd++)
        answer(&w, osd, OBJECTS, 1ull << 63);
    assert_int_equal(w.done_count, 1);
    assert_int_equal(count_calls(&w, WIRE_OSD_HOLES), WORLD_OSDS);
    for (uint32_t osd = 1; osd <= WORLD_OSDS; osd++)
        answer(&w, osd, 33, 1);
    assert_int_equal(answer_zeros(&w), 1ull << 63 | 1);
    assert_int_equal(w.done_count, 3);
    world_deinit(&w);
}

/* Others wait for whoever zeroes a file, also if nothing is there. */
static void zeros_may_end_after_a_long_way(void **state)
{
    struct world w;
    struct client_op op = {
        .kind = CLIENT_ZERO, .len = WORLD_SIZE, .work_max = 40, .done = world_on_done};

    (void)state;
    world_init(&w);
    op.handle = w.disk;
    client_op_start(w.client, &op);
    world_run(&w);
    for (uint32_t turn = 0; turn < 2; turn++) {
        for (uint32_t osd = 1; osd <= WORLD_OSDS; osd++)
            answer(&w, osd, 20, 0);
    }
    assert_int_equal(w.calls_count, 0);
    assert_int_equal(w.done_count, 1);
    assert_int_equal(op.len, 40 * WORLD_OBJECT);
    world_deinit(&w);
}

static void zeros_of_many_objects_wait_for_nobody(void **state)
{
    struct world w;
    struct client_op read, write, op;

    (void)state;
    world_init(&w);
    world_start(&w, &read, CLIENT_READ, 0, WORLD_SIZE, disk);
    world_start(&w, &write, CLIENT_WRITE, 0, WORLD_SIZE, disk);
    assert_int_equal(w.calls_count, 2 * (WORLD_PARTS - WORLD_PARTS / 4));
    world_start(&w, &op, CLIENT_ZERO, 0, WORLD_SIZE, NULL);
    for (uint32_t osd = 1; osd <= WORLD_OSDS; osd++)
        answer(&w, osd, OBJECTS, 1);
    assert_int_equal(answer_zeros(&w), 1);
    assert_int_equal(w.done_count, 1);
    world_deinit(&w);
}

static void a_flush_does_not_wait_for_zeros_of_many_objects(void **state)
{
    struct world w;
    struct client_op op, flush;

    (void)state;
    world_init(&w);
    world_start(&w, &op, CLIENT_ZERO, 0, WORLD_SIZE, NULL);
    world_start(&w, &flush, CLIENT_FLUSH, 0, 0, NULL);
    assert_int_equal(w.done_count, 1);
    assert_int_equal(flush.result, 0);
    world_deinit(&w);
}

/* It may be one that we do not reach. */
static void who_leads_nothing_is_not_asked(void **state)
{
    struct world w;
    struct client_op op;

    (void)state;
    world_init(&w);
    for (uint32_t i = 0; i < WORLD_PGS; i++)
        w.pgs[i].primary = i % 2 + 1;
    world_publish(&w);
    world_start(&w, &op, CLIENT_ZERO, 0, WORLD_SIZE, NULL);
    assert_int_equal(w.calls_count, 2);
    answer(&w, 1, OBJECTS, 0);
    answer(&w, 2, OBJECTS, 0);
    assert_int_equal(w.done_count, 1);
    world_deinit(&w);
}

/* The image is deleted: what comes next asks for itself. */
static void zeros_that_fail_leave_their_turn(void **state)
{
    struct world w;
    struct client_op op, next;

    (void)state;
    world_init(&w);
    world_start(&w, &op, CLIENT_ZERO, 0, WORLD_SIZE, NULL);
    for (uint32_t osd = 1; osd <= WORLD_OSDS; osd++)
        answer(&w, osd, OBJECTS, UINT64_MAX);
    world_answer(&w, 0, -ENOSPC, true);
    answer_zeros(&w);
    assert_int_equal(w.done_count, 1);
    assert_int_equal(op.result, -ENOSPC);
    world_start(&w, &next, CLIENT_ZERO, 0, WORLD_SIZE, NULL);
    for (uint32_t osd = 1; osd <= WORLD_OSDS; osd++)
        answer(&w, osd, OBJECTS, 1ull << 5);
    assert_int_equal(answer_zeros(&w), 1ull << 5);
    assert_int_equal(next.result, 0);
    world_deinit(&w);
}

/* ---- One after the other ---- */

enum { PIECE = 33, LONG = 8 * PIECE };

/* The disk has more objects, and we have its pen: nothing else was asked. */
static void begin_long(struct world *w)
{
    world_init(w);
    stay_ms = WIRE_PEN_STAY_MS;
    w->image.size = (uint64_t)LONG * WORLD_OBJECT;
    world_publish(w);
    world_take_pen(w, 0);
}

/* Zeros for piece `i`. How many objects was everybody asked about? 0: nobody was. */
static uint32_t zero_piece(struct world *w, uint32_t i)
{
    static struct client_op op;
    struct wire_osd_holes h = {0};
    const uint32_t done = w->done_count;

    world_start(w, &op, CLIENT_ZERO, (uint64_t)i * PIECE * WORLD_OBJECT,
                (uint64_t)PIECE * WORLD_OBJECT, NULL);
    if (count_calls(w, WIRE_OSD_HOLES) > 0)
        wire_osd_holes_get(w->calls[call_of(w, WIRE_OSD_HOLES, 1)]->body.base, &h);
    for (uint32_t osd = 1; osd <= WORLD_OSDS && h.count != 0; osd++)
        answer(w, osd, h.count, 0);
    assert_int_equal(w->done_count, done + (count_calls(w, WIRE_OSD_ZERO) == 0));
    return h.count;
}

static void zeros_that_follow_each_other_share_a_question(void **state)
{
    struct world w;

    (void)state;
    begin_long(&w);
    assert_int_equal(zero_piece(&w, 0), PIECE);
    assert_int_equal(zero_piece(&w, 1), LONG - PIECE);
    for (uint32_t i = 2; i < 6; i++)
        assert_int_equal(zero_piece(&w, i), 0);
    world_pass(&w, WIRE_PEN_STAY_MS - 1);
    assert_int_equal(zero_piece(&w, 6), 0);
    world_pass(&w, 1);
    assert_int_equal(zero_piece(&w, 7), PIECE);
    assert_int_equal(zero_piece(&w, 3), PIECE); /* this one follows nothing */
    assert_int_equal(w.calls_count, 0);
    world_deinit(&w);
}

static void lose_pen(struct world *w)
{
    w->image.epoch++;
    w->image.pen = 99;
}

static void lose_id(struct world *w)
{
    w->map.clients_count = 0;
    w->clients[0] = (struct map_client){.id = w->id_last, .fenced = true};
    w->map.clients_count = 1;
}

static void let_many_write(struct world *w)
{
    w->image.many_writers = true;
}

static void take_snapshot(struct world *w)
{
    w->image.head = 5;
}

/* Each of them may come with a write that we do not know of, or with data of before. */
static void what_was_known_ends_with_the_pen(void **state)
{
    static void (*const ends[])(struct world *) = {lose_pen, lose_id, let_many_write,
                                                   take_snapshot};
    struct world w;

    (void)state;
    for (uint32_t i = 0; i < COUNT_OF(ends); i++) {
        begin_long(&w);
        zero_piece(&w, 0);
        zero_piece(&w, 1);
        assert_int_equal(zero_piece(&w, 2), 0);
        ends[i](&w);
        world_publish(&w);
        if (ends[i] == lose_id)
            world_give_id(&w);
        assert_int_equal(zero_piece(&w, 3), PIECE);
        assert_int_equal(zero_piece(&w, 4), PIECE);
        world_deinit(&w);
    }
}

static void nothing_is_known_longer_without_a_promise(void **state)
{
    struct world w;

    (void)state;
    begin_long(&w);
    stay_ms = 0;
    zero_piece(&w, 0);
    assert_int_equal(zero_piece(&w, 1), LONG - PIECE);
    assert_int_equal(zero_piece(&w, 2), LONG - 2 * PIECE);
    world_deinit(&w);
    world_init(&w); /* nor without the pen */
    stay_ms = WIRE_PEN_STAY_MS;
    w.image.size = (uint64_t)LONG * WORLD_OBJECT;
    world_publish(&w);
    for (uint32_t i = 0; i < 4; i++)
        assert_int_equal(zero_piece(&w, i), PIECE);
    world_deinit(&w);
}

/* By whichever handle, and also if it was on its way when the OSDs were asked. */
static void what_we_have_written_since_gets_zeros(void **state)
{
    const uint64_t early = 3ull * PIECE + 1, late = 4ull * PIECE + 2;
    struct client_handle *other;
    struct client_op first, second;
    struct world w;

    (void)state;
    begin_long(&w);
    assert_int_equal(client_image_open(w.client, "disk", &other), 0);
    zero_piece(&w, 0);
    world_start(&w, &first, CLIENT_WRITE, early * WORLD_OBJECT, sizeof(page), page);
    zero_piece(&w, 1);
    world_answer(&w, call_of(&w, WIRE_OSD_WRITE, w.pgs[world_pg_number(early)].primary), 0, true);
    second = (struct client_op){.kind = CLIENT_WRITE,
                                .handle = other,
                                .offset = late * WORLD_OBJECT,
                                .len = sizeof(page),
                                .buf = page,
                                .done = world_on_done};
    client_op_start(w.client, &second);
    world_run(&w);
    world_answer(&w, call_of(&w, WIRE_OSD_WRITE, w.pgs[world_pg_number(late)].primary), 0, true);
    assert_int_equal(zero_piece(&w, 2), 0);
    for (uint32_t i = 3; i < 5; i++) {
        assert_int_equal(zero_piece(&w, i), 0);
        assert_int_equal(w.calls_count, 1);
        assert_int_equal(w.calls[0]->kind, WIRE_OSD_ZERO);
        assert_int_equal(world_io(w.calls[0]).object, i == 3 ? early : late);
        world_answer(&w, 0, 0, true);
    }
    assert_int_equal(zero_piece(&w, 5), 0);
    world_deinit(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(zeros_go_only_where_something_may_be),
        cmocka_unit_test(an_answer_that_was_damaged_on_its_way_makes_no_hole),
        cmocka_unit_test(where_much_is_there_less_is_asked_about),
        cmocka_unit_test(the_shortest_gap_is_passed_at_once),
        cmocka_unit_test(a_gap_needs_every_answer),
        cmocka_unit_test(a_gap_ends_at_our_own_write),
        cmocka_unit_test(a_gap_needs_a_primary_for_every_pg),
        cmocka_unit_test(nodes_of_the_previous_release_are_asked_for_no_gap),
        cmocka_unit_test(who_says_nothing_gets_zeros),
        cmocka_unit_test(who_looks_at_less_is_asked_again),
        cmocka_unit_test(nobody_else_waits_for_zeros_of_many_objects),
        cmocka_unit_test(zeros_may_end_when_they_had_much_to_do),
        cmocka_unit_test(only_what_had_begun_shares_a_question),
        cmocka_unit_test(zeros_may_end_after_a_long_way),
        cmocka_unit_test(zeros_of_many_objects_wait_for_nobody),
        cmocka_unit_test(a_flush_does_not_wait_for_zeros_of_many_objects),
        cmocka_unit_test(who_leads_nothing_is_not_asked),
        cmocka_unit_test(zeros_that_fail_leave_their_turn),
        cmocka_unit_test(zeros_that_follow_each_other_share_a_question),
        cmocka_unit_test(what_was_known_ends_with_the_pen),
        cmocka_unit_test(nothing_is_known_longer_without_a_promise),
        cmocka_unit_test(what_we_have_written_since_gets_zeros),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
