/* Zeros over what a layer below has: they hide it, and take no slot (osd/layers/layers.c). */

#include "tests/unit/osd/osd_world.h"

enum { HEAD = 9 };

static struct map_layer layer;

/* The image was taken a snapshot of: the object is in the first layer only, with two blocks. */
static void begin(void)
{
    activate();
    grant_leases();
    world->layer = IMAGE;
    world->version = osd_version(4, 7);
    world->present = 3;
    layer = (struct map_layer){.id = HEAD, .root = IMAGE, .image = IMAGE};
    world->map.layers = &layer;
    world->map.layers_count = 1;
    world->map.image_last = HEAD;
    world->image.head = HEAD;
    world_publish();
}

static struct request *trim(uint64_t seq, uint32_t len)
{
    world->io_flags = WIRE_OSD_TRIM;
    struct request *r = client_io(WIRE_OSD_ZERO, seq, 0, len);
    world->io_flags = 0;
    return r;
}

static void a_trim_hides_what_a_snapshot_has_on_all_members(void **state)
{
    (void)state;
    begin();
    struct request *r = trim(1, 2 * STORE_BLOCK);

    assert_int_equal(world->writes_count, 1);
    assert_int_equal(world->writes[0]->kind, STORE_COVER);
    assert_int_equal(world->writes[0]->id.image, store_layer(IMAGE, HEAD));
    assert_int_equal(world->writes[0]->len, 2 * STORE_BLOCK);
    for (uint32_t osd = 2; osd <= 3; osd++) {
        const struct rpc_call *c = call_to(WIRE_SUB_WRITE, osd);
        assert_non_null(c);
        assert_int_equal(get_u32((const uint8_t *)c->body.base + 80), 4);
        assert_int_equal(c->body.len, WIRE_SUB_WRITE_SIZE);
        assert_int_equal(c->data_count, 0);
    }
    answer_write(0);
    assert_int_equal(r->status, 0);
}

static void a_member_does_as_it_is_told(void **state)
{
    struct request *r;
    (void)state;

    follow_osd_2();
    r = request(WIRE_SUB_WRITE, net_endpoint_make(NET_OSD, 2), world->pg.epoch);
    put_u64(r->body, store_layer(IMAGE, HEAD));
    put_u64(r->body + 16, osd_version(5, 1));
    put_u32(r->body + 76, 3 * STORE_BLOCK);
    put_u32(r->body + 80, 4);
    r->req.body.len = WIRE_SUB_WRITE_SIZE;
    world_handle(&r->req);
    world_run(1);
    assert_int_equal(world->writes_count, 1);
    assert_int_equal(world->writes[0]->kind, STORE_COVER);
    assert_int_equal(world->writes[0]->len, 3 * STORE_BLOCK);
    answer_store(0, 0);
    assert_int_equal(r->status, 0);
}

/* Or each trim of a whole disk would write a record for each object again. */
static void what_is_hidden_is_not_hidden_again(void **state)
{
    (void)state;
    begin();
    world->layer = 0; /* all layers have it */
    world->is_covered = true;
    struct request *r = trim(1, STORE_BLOCK);

    assert_true(r->answered);
    assert_int_equal(r->status, 0);
    assert_int_equal(world->writes_count, 0);
}

static void an_object_that_is_hidden_is_a_hole(void **state)
{
    (void)state;
    begin();
    world->layer = 0;
    pages.is_cold = false; /* a marker does not tell */
    for (uint32_t is_hole = 0; is_hole < 2; is_hole++) {
        struct wire_osd_holes h = {IMAGE, 0, world->image_epoch, 1};
        struct request *r = request(WIRE_OSD_HOLES, net_endpoint_make(NET_CLIENT, CLIENT), 0);
        world->is_covered = is_hole == 1;
        wire_osd_holes_put(r->body, &h);
        r->req.body.len = WIRE_HOLES_SIZE;
        world_handle(&r->req);
        assert_int_equal(r->status, 0);
        assert_int_equal(r->data[0], is_hole);
    }
}

/* They take room in the log, which may be full; a client that trims is content with what is free. */
static void without_room_zeros_are_refused_and_trims_do_nothing(void **state)
{
    (void)state;
    begin();
    world->log_free = world->log_reserve = 0;
    assert_int_equal(client_io(WIRE_OSD_ZERO, 1, 0, STORE_BLOCK)->status, -ENOSPC);
    for (uint32_t i = 0; i < 2; i++) { /* also if it comes again */
        struct request *r = trim(2, STORE_BLOCK);
        assert_true(r->answered);
        assert_int_equal(r->status, 0);
    }
    assert_int_equal(world->writes_count, 0);
}

/* A volume removes files when it is full. What it still has to remove behind them would free room. */
static void zeros_of_who_frees_room_may_use_what_is_kept(void **state)
{
    (void)state;
    begin();
    world->log_free = 100 << 10; /* an eighth of 1 MiB is kept, and half of that for these */
    assert_int_equal(client_io(WIRE_OSD_ZERO, 1, 0, STORE_BLOCK)->status, -ENOSPC);
    assert_int_equal(world->writes_count, 0);
    world->io_flags = WIRE_OSD_RESERVE;
    struct request *r = client_io(WIRE_OSD_ZERO, 2, 0, STORE_BLOCK);
    world->io_flags = 0;
    assert_int_equal(world->writes_count, 1);
    assert_int_equal(world->writes[0]->kind, STORE_COVER);
    answer_write(0);
    assert_int_equal(r->status, 0);
}

/* Its own record is under way when its turn comes. That must not send it back for ever. */
static void zeros_that_were_let_in_with_the_last_room_are_written(void **state)
{
    (void)state;
    begin();
    world->log_free = (128 << 10) + 256;
    struct request *r = client_io(WIRE_OSD_ZERO, 1, 0, STORE_BLOCK);

    assert_int_equal(world->writes_count, 1);
    answer_write(0);
    assert_int_equal(r->status, 0);
}

/* Or guests that trim their clones would use up the log that all pools need. */
static void trims_that_free_nothing_leave_half_of_the_log(void **state)
{
    (void)state;
    begin();
    world->log_free = 500 << 10;
    struct request *r = trim(1, STORE_BLOCK);

    assert_true(r->answered);
    assert_int_equal(r->status, 0);
    assert_int_equal(world->writes_count, 0);
    world->layer = 0; /* the head has the block, too */
    r = trim(2, STORE_BLOCK);
    assert_int_equal(world->writes_count, 1);
    answer_write(0);
    assert_int_equal(r->status, 0);
}

/* The other block of the row would be copied from the snapshot, and take of the reserve for good. */
static void a_trim_of_half_a_row_takes_no_room_of_a_full_pool(void **state)
{
    (void)state;
    world->pool.data_shards = 2;
    world->pool.quota = 1;
    world->pg.holders_count = 3;
    memcpy(world->pg.holders, world->pg.set, sizeof(world->pg.holders));
    world_publish();
    begin();
    world->osd->over[world->osd->over_count++] = (struct wire_room_over){world->pool.id, 1};
    struct request *r = trim(1, STORE_BLOCK);

    assert_true(r->answered);
    assert_int_equal(r->status, 0);
    assert_int_equal(world->writes_count, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_trim_hides_what_a_snapshot_has_on_all_members),
        TEST(a_member_does_as_it_is_told),
        TEST(what_is_hidden_is_not_hidden_again),
        TEST(an_object_that_is_hidden_is_a_hole),
        TEST(without_room_zeros_are_refused_and_trims_do_nothing),
        TEST(zeros_of_who_frees_room_may_use_what_is_kept),
        TEST(zeros_that_were_let_in_with_the_last_room_are_written),
        TEST(trims_that_free_nothing_leave_half_of_the_log),
        TEST(a_trim_of_half_a_row_takes_no_room_of_a_full_pool),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
