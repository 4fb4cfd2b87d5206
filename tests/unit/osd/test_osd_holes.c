/* Which objects hold nothing: who may say it, and of what (osd/holes.c). */

#include "tests/unit/osd/osd_world.h"

enum { THERE = 5 };

static struct request *ask(uint64_t first, uint32_t count)
{
    struct request *r = request(WIRE_OSD_HOLES, net_endpoint_make(NET_CLIENT, CLIENT), 0);
    struct wire_osd_holes h = {IMAGE, first, world->image_epoch, count};

    wire_osd_holes_put(r->body, &h);
    r->req.body.len = WIRE_HOLES_SIZE;
    r->req.revision = world->client_revision;
    world_handle(&r->req);
    assert_true(r->answered);
    return r;
}

/* Of 64 objects, a bit each. */
static uint64_t holes(void)
{
    const struct request *r = ask(0, 64);

    assert_int_equal(r->status, 0);
    assert_int_equal(get_u32(r->answer), 64);
    assert_int_equal(r->req.reply_data_len, 8);
    return get_u64(r->data);
}

static void begin(void)
{
    activate();
    grant_leases();
    world->is_sparse = true;
    world->object = THERE;
    world->version = osd_version(4, 7);
}

static void what_has_no_block_is_a_hole(void **state)
{
    (void)state;
    begin();
    assert_int_equal(holes(), ~(1ull << THERE));
    world->present = 0; /* a tombstone, or all of it was zeroed */
    if (pages.is_cold)  /* its marker does not show that */
        assert_int_equal(holes(), ~(1ull << THERE));
    pages.is_cold = false;
    assert_int_equal(holes(), UINT64_MAX);
}

static void holes_are_found_without_loading_objects(void **state)
{
    (void)state;
    begin();
    pages.is_cold = true;
    pages.loads = 0;
    assert_int_equal(holes(), ~(1ull << THERE));
    assert_int_equal(pages.loads, 0);
}

static void a_hole_needs_its_own_layers_in_memory_and_no_others(void **state)
{
    (void)state;
    begin();
    pages.is_cold = false;
    world->present = 0;
    pages.missing_layer = store_layer(IMAGE, 9); /* of a clone */
    assert_int_equal(holes(), UINT64_MAX);
    pages.missing_layer = IMAGE;
    assert_int_equal(holes() & 1ull << THERE, 0);
}

static void an_unknown_object_is_no_hole(void **state)
{
    (void)state;
    begin();
    world->version = 0;
    pages.unknown = 1;
    assert_int_equal(holes(), 0);
}

static void who_has_no_lease_knows_of_no_hole(void **state)
{
    (void)state;
    begin();
    world_run(4000); /* nobody grants one any more */
    assert_int_equal(holes(), 0);
}

/* Zeros in flight are in our store, and perhaps nowhere else. */
static void what_is_being_written_is_no_hole(void **state)
{
    (void)state;
    begin();
    world->object = 0;
    client_io(WIRE_OSD_ZERO, 1, 0, STORE_BLOCK);
    assert_int_equal(world->writes[0]->kind, STORE_DELETE);
    world->present = 0;
    assert_int_equal(holes(), UINT64_MAX - 1);
    answer_write(0);
    pages.is_cold = false; /* its tombstone is in memory */
    assert_int_equal(holes(), UINT64_MAX);
}

static void others_pgs_are_not_spoken_of(void **state)
{
    uint64_t ours = 0;

    (void)state;
    begin();
    world->pool.pg_count = 3;
    for (uint32_t i = 0; i < 64; i++)
        ours |= (uint64_t)(map_pg_of(&world->pool, &world->image, i) == PG_ID) << i;
    assert_int_equal(holes(), ours & ~(1ull << THERE));
}

/* The places of objects are counted modulo 2^64, and 2^64 is no multiple of 3. */
static void objects_around_the_last_place_are_not_spoken_of(void **state)
{
    uint64_t last = UINT64_MAX - mix64(world->image.root);

    (void)state;
    begin();
    world->pool.pg_count = 3;
    assert_int_equal(ask(last - 10, 64)->status, -EINVAL);
    assert_int_equal(ask(last - 63, 64)->status, 0);
    assert_int_equal(ask(last + 1, 64)->status, 0);
}

static void one_question_does_not_hold_up_others(void **state)
{
    (void)state;
    begin();
    const struct request *r = ask(3, WIRE_HOLES_MAX);
    uint32_t looked = get_u32(r->answer);
    assert_in_range(looked, 1000, 5000);
    assert_int_equal(r->req.reply_data_len, (looked + 7) / 8);
    world->version = 0; /* nor is there anything else of the image */
    assert_int_equal(get_u32(ask(3, WIRE_HOLES_MAX)->answer), WIRE_HOLES_MAX);
    world->version = osd_version(4, 7);
    world->pool.pg_count = 16; /* of which we have one */
    assert_int_equal(get_u32(ask(3, WIRE_HOLES_MAX)->answer), WIRE_HOLES_MAX);
}

static void objects_before_the_next_one_take_no_lookups(void **state)
{
    (void)state;
    begin();
    world->object = 20000;
    const struct request *r = ask(0, WIRE_HOLES_MAX);
    assert_in_range(get_u32(r->answer), 21000, 25000);
    assert_int_equal(r->req.reply_body.len, WIRE_HOLES_ANSWER);
    for (uint32_t i = 0; i < get_u32(r->answer); i++)
        assert_int_equal(r->data[i / 8] >> (i % 8) & 1, i != world->object);
    assert_int_equal(get_u32(ask(20001, WIRE_HOLES_MAX)->answer), WIRE_HOLES_MAX);
}

static uint32_t gap_from(uint64_t first)
{
    const struct request *r = ask(first, WIRE_HOLES_MAX | WIRE_HOLES_FAR);

    assert_int_equal(r->status, 0);
    assert_int_equal(r->req.reply_body.len, WIRE_HOLES_FAR_ANSWER);
    return get_u32(r->answer + 12);
}

static void a_gap_goes_to_the_next_object(void **state)
{
    (void)state;
    begin();
    world->client_revision = world->map.revision;
    world->object = 1000000000;
    assert_int_equal(gap_from(7), world->object - 7);
    assert_int_equal(gap_from(world->object), 0);
    assert_int_equal(gap_from(world->object + 1), UINT32_MAX);
    pages.unknown = 1;
    assert_int_equal(gap_from(7), 0);
}

static void a_gap_is_told_for_all_pgs_or_for_none(void **state)
{
    (void)state;
    begin();
    world->client_revision = world->map.revision + 1;
    assert_int_equal(gap_from(THERE + 1), 0);
    world->client_revision = world->map.revision;
    assert_int_equal(gap_from(THERE + 1), UINT32_MAX);
    world_run(4000); /* the leases run out */
    assert_int_equal(gap_from(THERE + 1), 0);
}

static void a_gap_ends_at_what_is_being_written(void **state)
{
    (void)state;
    begin();
    world->client_revision = world->map.revision;
    world->object = 0;
    client_io(WIRE_OSD_ZERO, 1, 0, STORE_BLOCK);
    world->version = 0; /* the store does not have it */
    assert_int_equal(gap_from(0), 0);
    assert_int_equal(gap_from(1), UINT32_MAX);
    answer_write(0);
    world->version = 0;
    assert_int_equal(gap_from(0), UINT32_MAX);
}

static void what_is_not_to_be_asked_is_refused(void **state)
{
    (void)state;
    begin();
    assert_int_equal(ask(0, 0)->status, -EINVAL);
    assert_int_equal(ask(0, WIRE_HOLES_MAX + 1)->status, -EINVAL);
    assert_int_equal(ask(UINT64_MAX, 1)->status, -EINVAL);
    assert_int_equal(ask((1ull << META_FILE_SHIFT) - 1, 2)->status, 0);
    world->image.volume = 1; /* of two files */
    assert_int_equal(ask((1ull << META_FILE_SHIFT) - 1, 2)->status, -EINVAL);
    world->image_epoch = 1; /* our map does not know it yet */
    assert_int_equal(ask(0, 1)->status, -EAGAIN);
    world->image.epoch = 2;
    assert_int_equal(ask(0, 1)->status, -EKEYREVOKED);
    world->map.images_count = 0;
    assert_int_equal(ask(0, 1)->status, -ENOENT);
}

/* ---- The pen stays where it is ---- */

/* What was promised. */
static uint32_t ask_for_promise(void)
{
    const struct request *r = ask(0, 64);

    assert_int_equal(r->status, 0);
    assert_int_equal(r->req.reply_body.len, WIRE_HOLES_ANSWER);
    return get_u32(r->answer + 4);
}

static void holes_stay_with_the_pen_unless_a_snapshot_could_come_back(void **state)
{
    (void)state;
    begin();
    keep_leases(100);
    assert_int_equal(ask_for_promise(), 0); /* nobody has it */
    world->image.pen = CLIENT;
    world->image.pending = 7; /* a snapshot is being taken: it may be rolled back to */
    assert_int_equal(ask_for_promise(), 0);
    world->image.pending = 0;
    assert_int_equal(ask_for_promise(), WIRE_PEN_STAY_MS);
    world->image.pen = CLIENT + 1;
    assert_false(epoch_is_over());
    world->image.volume = 1; /* has no pen */
    assert_true(epoch_is_over());
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(what_has_no_block_is_a_hole),
        TEST(holes_are_found_without_loading_objects),
        TEST(a_hole_needs_its_own_layers_in_memory_and_no_others),
        TEST(an_unknown_object_is_no_hole),
        TEST(who_has_no_lease_knows_of_no_hole),
        TEST(what_is_being_written_is_no_hole),
        TEST(others_pgs_are_not_spoken_of),
        TEST(objects_around_the_last_place_are_not_spoken_of),
        TEST(one_question_does_not_hold_up_others),
        TEST(objects_before_the_next_one_take_no_lookups),
        TEST(a_gap_goes_to_the_next_object),
        TEST(a_gap_is_told_for_all_pgs_or_for_none),
        TEST(a_gap_ends_at_what_is_being_written),
        TEST(what_is_not_to_be_asked_is_refused),
        TEST(holes_stay_with_the_pen_unless_a_snapshot_could_come_back),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
