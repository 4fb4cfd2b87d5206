/* A layer gets what shows through from below: what is copied, and when it has everything. */

#include "tests/unit/osd/osd_world.h"

enum { HEAD = 9 };

static struct map_layer layer;

/* IMAGE stands for a clone, and for the root of its layers. */
static void flatten(void)
{
    layer =
        (struct map_layer){.id = HEAD, .root = IMAGE, .image = IMAGE, .flattens = IMAGE, .pool = 1};
    world->map.layers = &layer;
    world->map.layers_count = 1;
    world->map.image_last = HEAD;
    world->image.head = HEAD;
    world_publish();
    world_run(50);
}

/* The layer below has the first two blocks of an object, and the one above has nothing. */
static struct store_read *flatten_reads(void)
{
    activate();
    grant_leases();
    world->layer = IMAGE;
    world->version = osd_version(4, 1);
    world->present = 3;
    flatten();
    struct store_read *r = world->read;
    assert_non_null(r);
    assert_int_equal(r->id.image, IMAGE);
    assert_int_equal(r->len, 2 * STORE_BLOCK);
    world->read = NULL;
    return r;
}

/* Zeros, and a block of data. */
static void read_ends(struct store_read *r)
{
    memset(r->buf, 0, STORE_BLOCK);
    memset((uint8_t *)r->buf + STORE_BLOCK, 5, STORE_BLOCK);
    for (uint32_t i = 0; i < 2; i++)
        r->crcs[i] = crc32c_block(IMAGE, r->id.object, i,
                                  (uint8_t *)r->buf + (size_t)i * STORE_BLOCK, STORE_BLOCK);
    r->result = 0;
    r->done(r);
    world_run(1);
}

/* Does the layer have everything? */
static bool layer_is_done(void)
{
    struct request *r = request(WIRE_OSD_FENCE, net_endpoint_make(NET_CLIENT, CLIENT), 0);
    struct wire_osd_fence f = {
        .image = IMAGE, .image_epoch = 1 | WIRE_FENCE_FLATTENS, .count = 1, .attempt = HEAD};

    wire_osd_fence_put(r->body, &f);
    r->req.body.len = WIRE_FENCE_SIZE;
    world_handle(&r->req);
    assert_true(r->answered);
    return r->status == 0 && r->answer[0] == 1;
}

static void what_shows_through_is_copied_but_for_zeros(void **state)
{
    (void)state;
    struct store_read *r = flatten_reads();
    size_t before = world->writes_count;

    assert_false(layer_is_done());
    read_ends(r);
    assert_int_equal(world->writes_count, before + 1);
    const struct store_write *w = world->writes[before];
    assert_int_equal(w->kind, STORE_WRITE);
    assert_int_equal(w->id.image, store_layer(IMAGE, HEAD));
    assert_int_equal(w->offset, STORE_BLOCK);
    assert_int_equal(w->len, STORE_BLOCK);
    world_run(30);
    assert_false(layer_is_done()); /* it is on no disk yet */
    answer_write(before);
    world_run(30);
    assert_true(layer_is_done());
}

static void what_no_copy_gives_back_keeps_the_layer(void **state)
{
    (void)state;
    struct store_read *r = flatten_reads();

    r->result = -EBADMSG;
    r->done(r);
    world_run(30);
    assert_false(layer_is_done());
    struct osd_status status;
    osd_status(world->osd, &status);
    assert_true(
        obstacles_has(&status.obstacles, (struct obstacle){HEAD, OBSTACLE_LAYER_UNREADABLE}));
}

static bool is_reported_stuck_after(uint32_t seconds)
{
    struct osd_status status;

    for (uint32_t i = 0; i < seconds; i++) {
        keep_leases(1000);
        world_forget_answered_calls();
    }
    osd_status(world->osd, &status);
    return obstacles_has(&status.obstacles, (struct obstacle){HEAD, OBSTACLE_LAYER_STUCK});
}

static void a_flatten_that_hangs_at_an_object_is_reported_until_it_advances(void **state)
{
    (void)state;
    struct store_read *r = flatten_reads();
    const size_t before = world->writes_count;

    assert_false(is_reported_stuck_after(5));
    assert_true(is_reported_stuck_after(7));
    read_ends(r);
    answer_write(before);
    assert_false(is_reported_stuck_after(1));
}

/* They are committed one by one, which takes longer than to finish them. */
static void no_finished_layer_is_forgotten_however_many_are_pending(void **state)
{
    static struct map_layer layers[150];

    (void)state;
    activate();
    grant_leases();
    for (uint32_t i = 0; i < COUNT_OF(layers); i++)
        layers[i] = (struct map_layer){.id = HEAD + i, .root = IMAGE, .flattens = IMAGE, .pool = 1};
    world->map.layers = layers;
    world->map.layers_count = COUNT_OF(layers);
    world->map.image_last = HEAD + COUNT_OF(layers);
    world_publish();
    for (uint32_t i = 0; i < COUNT_OF(layers); i++) {
        world_run(50);
        for (uint32_t osd = 2; osd <= 3; osd++) {
            if (call_to(WIRE_LEASE, osd) != NULL)
                answer_lease(osd, 1);
        }
        if (i % 10 == 9)
            assert_true(layer_is_done());
    }
    struct osd_status status;
    osd_status(world->osd, &status);
    assert_int_equal(status.layer_steps, COUNT_OF(layers)); /* each was done exactly once */
}

/* Our index has it already, and no other member may. */
static void what_is_being_written_is_waited_for(void **state)
{
    (void)state;
    activate();
    grant_leases();
    client_write(1);
    size_t written = world->writes_count - 1;
    world->present = 1; /* in every layer */
    flatten();
    assert_false(layer_is_done());
    answer_write(written);
    world_run(1200);
    assert_true(layer_is_done());
}

static void a_layer_is_not_cut_off_from_unknown_objects(void **state)
{
    (void)state;
    activate();
    grant_leases();
    pages.unknown = 1;
    flatten();
    keep_leases(1500);
    assert_false(layer_is_done());
    pages.unknown = 0;
    keep_leases(1500);
    assert_true(layer_is_done());
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(what_shows_through_is_copied_but_for_zeros),
        TEST(a_layer_is_not_cut_off_from_unknown_objects),
        TEST(what_no_copy_gives_back_keeps_the_layer),
        TEST(a_flatten_that_hangs_at_an_object_is_reported_until_it_advances),
        TEST(no_finished_layer_is_forgotten_however_many_are_pending),
        TEST(what_is_being_written_is_waited_for),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
