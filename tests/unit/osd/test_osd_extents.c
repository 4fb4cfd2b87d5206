/* What is there, and what has changed since a snapshot: who may say it, and by which layers. */

#include "base/crc32c.h"
#include "tests/unit/osd/osd_world.h"

/*
 *     FIRST ---- SECOND ---- THIRD      each of them is a snapshot,
 *       |
 *       +------- HEAD                   and the image was rolled back to the first
 */
enum { FIRST = 0, SECOND = 10, THIRD = 12, HEAD = 14, OF_FIRST = 21, OF_SECOND, OF_THIRD };
enum { DATA = 1, CHANGED = 2, BITMAP = 4, BLOCK = 3 };

static struct map_layer layers[] = {
    {.id = SECOND, .root = IMAGE, .parent = FIRST},
    {.id = THIRD, .root = IMAGE, .parent = SECOND},
    {.id = HEAD, .root = IMAGE, .parent = FIRST, .image = IMAGE},
};
static struct map_snapshot snapshots[] = {
    {.id = OF_FIRST, .image = IMAGE, .root = IMAGE, .layer = FIRST},
    {.id = OF_SECOND, .image = IMAGE, .root = IMAGE, .layer = SECOND},
    {.id = OF_THIRD, .image = IMAGE, .root = IMAGE, .layer = THIRD},
};

static struct wire_osd_extents question;

static struct request *send_question(void)
{
    struct request *r = request(WIRE_OSD_EXTENTS, net_endpoint_make(NET_CLIENT, CLIENT), 5);

    r->req.revision = world->client_revision;
    question.io.image_epoch = world->image_epoch;
    wire_osd_extents_put(r->body, &question);
    r->req.body.len = WIRE_EXTENTS_SIZE;
    world_handle(&r->req);
    return r;
}

static struct request *ask(void)
{
    struct request *r = send_question();

    assert_true(r->answered);
    return r;
}

static void begin(void)
{
    activate();
    grant_leases();
    world->is_sparse = true;
    world->version = osd_version(4, 7);
    world->present = 1 << BLOCK;
    world->map.layers = layers;
    world->map.layers_count = COUNT_OF(layers);
    world->map.snapshots = snapshots;
    world->map.snapshots_count = COUNT_OF(snapshots);
    world->map.image_last = OF_THIRD;
    world->image.head = HEAD;
    world_publish();
    question = (struct wire_osd_extents){
        .io = {.image = IMAGE, .len = 128 << 10}, .count = 1, .stride = 1};
}

/* What is said of the block, if only this layer has it. */
static int said(uint32_t layer, uint32_t snapshot, uint32_t since)
{
    world->layer = store_layer(IMAGE, layer);
    question.io.seq = snapshot;
    question.since = since;
    const struct request *r = ask();
    assert_int_equal(r->status, 0);
    assert_int_equal(get_u32(r->answer), 1);
    assert_int_equal(r->req.reply_data_len, 2 * BITMAP);
    assert_int_equal(get_u32(r->answer + 4), crc32c(0, r->data, 2 * (size_t)BITMAP));
    const uint32_t data = get_u32(r->data), changed = get_u32(r->data + (size_t)BITMAP);
    assert_int_equal((data | changed) & ~(1u << BLOCK), 0);
    return (data != 0 ? DATA : 0) | (changed != 0 ? CHANGED : 0);
}

static void what_layers_above_a_snapshot_have_has_changed(void **state)
{
    (void)state;
    begin();
    assert_int_equal(said(FIRST, OF_THIRD, OF_FIRST), DATA);
    assert_int_equal(said(SECOND, OF_THIRD, OF_FIRST), DATA | CHANGED);
    assert_int_equal(said(THIRD, OF_THIRD, OF_FIRST), DATA | CHANGED);
    assert_int_equal(said(SECOND, OF_THIRD, OF_SECOND), DATA);
    assert_int_equal(said(THIRD, OF_SECOND, OF_FIRST), 0);
    assert_int_equal(said(HEAD, OF_THIRD, OF_FIRST), 0);
    assert_int_equal(said(THIRD, OF_THIRD, OF_THIRD), DATA);
}

/* What had been written until then is away. */
static void what_a_rollback_has_undone_has_changed(void **state)
{
    (void)state;
    begin();
    assert_int_equal(said(SECOND, 0, OF_THIRD), CHANGED);
    assert_int_equal(said(THIRD, 0, OF_THIRD), CHANGED);
    assert_int_equal(said(HEAD, 0, OF_THIRD), DATA | CHANGED);
    assert_int_equal(said(FIRST, 0, OF_THIRD), DATA);
    assert_int_equal(said(FIRST, OF_FIRST, OF_THIRD), DATA);
    assert_int_equal(said(SECOND, OF_FIRST, OF_THIRD), CHANGED);
}

static void since_the_beginning_all_data_is_new(void **state)
{
    (void)state;
    begin();
    assert_int_equal(said(FIRST, 0, 0), DATA | CHANGED);
    assert_int_equal(said(HEAD, 0, 0), DATA | CHANGED);
    assert_int_equal(said(THIRD, 0, 0), 0);
}

static void zeros_that_hide_something_have_changed_and_are_no_data(void **state)
{
    (void)state;
    begin();
    world->is_covered = true;
    assert_int_equal(said(HEAD, 0, OF_FIRST), CHANGED);
    assert_int_equal(said(HEAD, 0, OF_THIRD), CHANGED);
    assert_int_equal(said(SECOND, OF_THIRD, OF_SECOND), 0);
    assert_int_equal(said(FIRST, 0, OF_FIRST), DATA); /* where nothing is below, there are none */
}

/* Zeros in flight are in our store, and perhaps nowhere else. A snapshot has none. */
static void of_what_is_being_written_nothing_is_known(void **state)
{
    (void)state;
    begin();
    world->layer = store_layer(IMAGE, HEAD);
    client_io(WIRE_OSD_ZERO, 1, BLOCK * STORE_BLOCK, STORE_BLOCK);
    world->present = 0;
    const struct request *r = ask();
    assert_int_equal(r->status, 0);
    assert_int_equal(get_u64(r->data), UINT64_MAX);
    assert_int_equal(said(HEAD, OF_FIRST, 0), 0);
    answer_write(0);
    assert_int_equal(said(HEAD, 0, 0), 0);
}

static void who_has_no_lease_says_nothing(void **state)
{
    (void)state;
    begin();
    world_run(4000); /* nobody grants one any more */
    assert_int_equal(ask()->status, -EAGAIN);
}

/* The pool was split, and the client has not heard of it. */
static void objects_of_another_pg_may_be_anything(void **state)
{
    (void)state;
    begin();
    world->present = 0;
    question.count = 8;
    world->pool.pg_count = 2;
    while (map_pg_of(&world->pool, &world->image, question.io.object) != PG_ID)
        question.io.object++;
    const struct request *r = ask();
    assert_int_equal(r->status, 0);
    for (uint32_t i = 0; i < 8; i++)
        assert_int_equal(get_u64(r->data + 8 * (size_t)i), i % 2 == 0 ? 0 : UINT64_MAX);
}

static void one_question_does_not_hold_up_others(void **state)
{
    (void)state;
    begin();
    question.count = UINT32_MAX;
    const struct request *r = ask();
    assert_int_equal(r->status, 0);
    assert_in_range(get_u32(r->answer), 100, 4096);
    assert_int_equal(r->req.reply_data_len, get_u32(r->answer) * 2 * BITMAP);
}

static void what_is_not_to_be_asked_is_refused(void **state)
{
    (void)state;
    begin();
    question.since = OF_THIRD + 1; /* our map does not know it yet */
    assert_int_equal(ask()->status, -EAGAIN);
    question.since = OF_FIRST - 1;
    assert_int_equal(ask()->status, -ENOENT);
    snapshots[0].root = IMAGE - 1;
    question.since = OF_FIRST;
    assert_int_equal(ask()->status, -EINVAL);
    snapshots[0].root = IMAGE;
    assert_int_equal(ask()->status, 0);
    question.count = 0;
    assert_int_equal(ask()->status, -EINVAL);
    question.count = 1;
    question.stride = 0;
    assert_int_equal(ask()->status, -EINVAL);
    question.stride = 1;
    question.io.client = CLIENT;
    assert_int_equal(ask()->status, -EINVAL);
}

/* How many objects are named, if only this layer has one; or the status. */
static int listed(uint32_t layer, uint32_t since, uint64_t cursor)
{
    struct request *r = request(WIRE_OSD_OBJECTS, net_endpoint_make(NET_CLIENT, CLIENT), 5);

    world->layer = store_layer(IMAGE, layer);
    world->object = 77ull << META_FILE_SHIFT;
    question.since = since;
    wire_osd_extents_put(r->body, &question);
    put_u64(r->body + WIRE_OBJECTS_CURSOR, cursor);
    r->req.body.len = WIRE_OBJECTS_SIZE;
    world_handle(&r->req);
    assert_true(r->answered);
    assert_true(r->req.reply_data_len == 0 || get_u64(r->data) == world->object);
    return r->status != 0 ? r->status : (int)r->req.reply_data_len / 8;
}

static void objects_are_listed_that_may_have_changed(void **state)
{
    (void)state;
    begin();
    assert_int_equal(listed(FIRST, 0, 0), 1);
    assert_int_equal(listed(FIRST, OF_FIRST, 0), 0);
    assert_int_equal(listed(HEAD, OF_FIRST, 0), 1);
    assert_int_equal(listed(SECOND, OF_THIRD, 0), 1); /* the rollback has undone it */
    world_run(4000);
    assert_int_equal(listed(FIRST, 0, 0), -EAGAIN); /* without a lease */
}

static void a_listing_begins_anew_in_another_epoch(void **state)
{
    (void)state;
    begin();
    world->list_gaps = 1;
    assert_int_equal(listed(FIRST, 0, 0), 0);
    const uint64_t cursor = get_u64(world->requests[world->requests_count - 1].answer);
    assert_int_equal(cursor >> 32, 5);
    assert_int_equal(listed(FIRST, 0, cursor), 1);
    world->image.head = FIRST; /* only the bookmark still leads to the old head */
    assert_int_equal(listed(HEAD, 0, cursor), 1);
    assert_int_equal(listed(HEAD, 0, cursor - (1ull << 32)), 0);
    assert_int_equal(listed(FIRST, 0, 4ull << 32 | 1), 1);
}

static void a_diff_loads_only_what_has_changed(void **state)
{
    (void)state;
    begin();
    pages.is_cold = true;
    pages.loads = 0;
    world->is_sparse = false;
    world->layer = store_layer(IMAGE, FIRST);
    question.io.flags = WIRE_OSD_CHANGES;
    question.since = OF_FIRST;
    question.count = question.reach = 1000;
    const struct request *r = ask();
    assert_int_equal(get_u32(r->answer), 1000);
    assert_int_equal(r->req.reply_data_len, 0);
    assert_int_equal(pages.loads, 0);
    world->is_sparse = true;
    world->layer = store_layer(IMAGE, HEAD);
    r = ask();
    assert_int_equal(get_u32(r->answer), 1000);
    assert_int_equal(get_u32(r->data + BITMAP), 1 << BLOCK);
    assert_int_equal(get_u64(r->data + 8), UINT32_MAX); /* unchanged, and perhaps data */
    assert_int_equal(pages.loads, 1);
}

/* Loads one object in each 20 ms, as an HDD would. Returns how many waited at most. */
static uint32_t run_slow_disk(uint32_t ms)
{
    uint32_t peak = 0;

    for (; ms > 0; ms -= 20) {
        uint32_t waiting = 0;
        list_for_each (pos, &pages.loading)
            waiting++;
        peak = waiting > peak ? waiting : peak;
        if (waiting > 0)
            pages_load_pin(container_of(pages.loading.next, struct store_pin, link));
        keep_leases(20);
    }
    return peak;
}

static void a_slow_disk_describes_a_few_objects_before_the_client_times_out(void **state)
{
    (void)state;
    begin();
    pages.is_cold = pages.is_held = true;
    question.count = question.reach = 1000;
    const struct request *r = send_question();
    keep_leases(1200);
    assert_false(r->answered); /* an answer without objects is invalid */
    run_slow_disk(20);
    assert_int_equal(get_u32(r->answer), 1);
    assert_int_equal(get_u32(r->data), 1 << BLOCK);
    assert_int_equal(pages.wakes_count, 0);
}

static void questions_about_a_dense_image_share_a_slow_disk(void **state)
{
    const struct request *requests[8];

    (void)state;
    begin();
    world->is_sparse = false;
    world->image.size = 1ull << 40;
    pages.is_cold = pages.holds_pins = true;
    question.count = question.reach = 1000;
    for (uint32_t round = 0; round < 2; round++) {
        for (size_t i = 0; i < COUNT_OF(requests); i++, question.io.object += question.count)
            requests[i] = send_question();
        assert_in_range(run_slow_disk(1200), 16, 16 + COUNT_OF(requests));
        for (size_t i = 0; i < COUNT_OF(requests); i++) {
            const struct request *r = requests[i];
            assert_true(r->answered && r->status == 0 && get_u32(r->answer) > 0);
            for (size_t k = 0; k < get_u32(r->answer); k++)
                assert_int_equal(get_u32(r->data + k * 2 * BITMAP), 1 << BLOCK);
        }
        assert_true(list_empty(&pages.loading) && list_empty(&pages.pinned));
    }
}

/* What is said of the first of 500 objects, which alone has a block. */
static uint32_t said_of_first(uint32_t flags, uint32_t loads)
{
    pages.loads = 0;
    question.io.flags = flags;
    question.count = question.reach = 500;
    const struct request *r = ask();
    assert_int_equal(get_u32(r->answer), 500);
    assert_int_equal(get_u64(r->data + 8), 0);
    assert_int_equal(pages.loads, loads);
    return get_u32(r->data);
}

static void a_coarse_answer_costs_an_hdd_no_load(void **state)
{
    (void)state;
    begin();
    world->layer = store_layer(IMAGE, HEAD);
    pages.is_cold = true;
    assert_int_equal(said_of_first(WIRE_OSD_COARSE, 1), 1 << BLOCK); /* flash */
    world->activity.index_seeks = true;
    assert_int_equal(said_of_first(0, 1), 1 << BLOCK);
    assert_int_equal(said_of_first(WIRE_OSD_COARSE, 0), UINT32_MAX);
    pages.is_cold = false;
    assert_int_equal(said_of_first(WIRE_OSD_COARSE, 0), 1 << BLOCK);
}

static uint32_t gap_of_all_pgs(void)
{
    question.io.flags = WIRE_OSD_ALL_PGS;
    question.count = 32;
    question.reach = 100000;
    const struct request *r = ask();
    assert_int_equal(r->status, 0);
    assert_int_equal(r->req.reply_data_len, 0);
    return get_u32(r->answer);
}

static void a_primary_speaks_for_all_its_pgs_or_for_none(void **state)
{
    (void)state;
    begin();
    world->client_revision = world->map.revision;
    assert_int_equal(gap_of_all_pgs(), 0); /* the object is there */
    world->version = 0;
    assert_int_equal(gap_of_all_pgs(), 100000);
    for (int other = -1; other <= 1; other += 2) {
        world->client_revision = world->map.revision + (uint64_t)other;
        assert_int_equal(gap_of_all_pgs(), 0);
    }
    world->client_revision = world->map.revision;

    const struct map *known = world->osd->map;
    struct map map = *known;
    struct map_pg pgs[] = {world->pg, world->pg};
    pgs[1].id++;
    map.pgs = pgs;
    map.pgs_count = COUNT_OF(pgs);
    world->osd->map = &map;
    assert_int_equal(gap_of_all_pgs(), 0); /* it does not serve the second */
    pgs[1].primary++;
    assert_int_equal(gap_of_all_pgs(), 100000);
    world->osd->map = known;
}

static void an_unknown_object_may_be_anything(void **state)
{
    (void)state;
    begin();
    world->version = 0;
    pages.unknown = 1;
    question.reach = 1;
    assert_int_equal(get_u64(ask()->data), UINT64_MAX);
    assert_int_equal(listed(FIRST, 0, 0), -EAGAIN);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(what_layers_above_a_snapshot_have_has_changed),
        TEST(objects_are_listed_that_may_have_changed),
        TEST(a_listing_begins_anew_in_another_epoch),
        TEST(what_a_rollback_has_undone_has_changed),
        TEST(since_the_beginning_all_data_is_new),
        TEST(zeros_that_hide_something_have_changed_and_are_no_data),
        TEST(of_what_is_being_written_nothing_is_known),
        TEST(who_has_no_lease_says_nothing),
        TEST(a_diff_loads_only_what_has_changed),
        TEST(a_slow_disk_describes_a_few_objects_before_the_client_times_out),
        TEST(questions_about_a_dense_image_share_a_slow_disk),
        TEST(a_coarse_answer_costs_an_hdd_no_load),
        TEST(a_primary_speaks_for_all_its_pgs_or_for_none),
        TEST(an_unknown_object_may_be_anything),
        TEST(objects_of_another_pg_may_be_anything),
        TEST(one_question_does_not_hold_up_others),
        TEST(what_is_not_to_be_asked_is_refused),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
