/* Merges and flattens beside an absent disk (L10, L12), and I/O to a damaged layer (L11). */

#include "tests/unit/osd/osd_world.h"

#include "osd/admit.h"
#include "osd/layers/layers.h"
#include "osd/recovery/session.h"

enum { HEAD = 9, SNAPSHOT = 10 };

static struct map_layer head;
static struct map_snapshot snapshot;

/* The image has its first layer and a head. Only `layer` has the object. */
static void begin(uint32_t layer)
{
    activate();
    grant_leases();
    head = (struct map_layer){.id = HEAD, .root = IMAGE, .image = IMAGE, .pool = 1};
    world->layer = store_layer(IMAGE, layer);
    world->version = osd_version(4, 1);
    world->map.layers = &head;
    world->map.layers_count = 1;
    world->map.image_last = SNAPSHOT;
    world->image.head = HEAD;
}

/* OSDs from 3 downwards fail, until S has so many members. */
static void shrink_to(uint8_t members)
{
    world->pool.min_size = 1;
    world->pg.epoch++;
    while (world->pg.set_count > members) {
        const uint32_t osd = world->pg.set[--world->pg.set_count];
        world->osds[osd - 1].up = false;
        world->pg.former[world->pg.former_count++] = (struct map_stale){osd, 1};
    }
    world_publish();
}

static void end_read_with_data(void)
{
    struct store_read *r = world->read;

    assert_non_null(r);
    memset(r->buf, 5, r->len);
    r->crcs[0] = crc32c_block(IMAGE, 0, 0, r->buf, STORE_BLOCK);
    answer_read();
}

static void start_merge(void)
{
    head.folds = true;
    world_publish();
    world_run(50);
}

static void start_flatten(void)
{
    head.flattens = IMAGE;
    world_publish();
    world_run(50);
}

static bool is_reported_stuck(void)
{
    struct osd_status status;

    osd_status(world->osd, &status);
    return status.obstacles.count > 0;
}

/* ---- The wait ---- */

static void a_merge_waits_on_the_last_replica_until_the_pool_needs_space(void **state)
{
    (void)state;
    begin(HEAD);
    shrink_to(1);
    start_merge();
    world_run(10000);
    assert_null(world->read);
    assert_int_equal(world->writes_count, 0);
    assert_false(is_reported_stuck());
    assert_false(osd_pg_has_folded(osd_pg_find(world->osd, PG_ID), HEAD));
    world->pool.needs_space = true;
    world_publish();
    world_run(50);
    assert_non_null(world->read);
}

static void a_merge_goes_on_with_two_of_three_replicas(void **state)
{
    (void)state;
    begin(HEAD);
    shrink_to(2);
    start_merge();
    end_read_with_data();
    assert_int_equal(world->writes_count, 1);
}

static void a_merge_under_way_writes_nothing_more(void **state)
{
    (void)state;
    begin(HEAD);
    start_merge();
    shrink_to(1);
    end_read_with_data();
    world_run(3000);
    assert_int_equal(world->writes_count, 0);
}

static void a_flatten_waits_on_the_last_replica(void **state)
{
    (void)state;
    begin(0);
    start_flatten();
    shrink_to(1);
    end_read_with_data();
    world_run(10000);
    assert_null(world->read);
    assert_int_equal(world->writes_count, 0);
    assert_false(is_reported_stuck());
    world->pool.needs_space = true;
    world_publish();
    world_run(1100);
    end_read_with_data();
    assert_int_equal(world->writes_count, 1);
}

/* ---- Recovery ---- */

static uint64_t pushed_layer(void)
{
    const struct rpc_call *push = call_to(WIRE_PUSH, 3);

    return push != NULL ? get_u64((const uint8_t *)push->body.base + WIRE_PUSH_HEAD) : 0;
}

/* We have merged the object, which OSD 3 still has in the head. */
static void a_joiner_gets_the_lower_object_before_the_deletion_of_the_upper(void **state)
{
    uint8_t list[WIRE_LIST_HEAD + WIRE_LIST_ITEM] = {1};

    (void)state;
    begin(0);
    world->present = 0; /* so nothing has to be read */
    head.folds = true;
    lose_osd_3();
    world_run(30);
    put_u64(list + WIRE_LIST_HEAD, store_layer(IMAGE, HEAD));
    put_u64(list + WIRE_LIST_HEAD + 16, osd_version(3, 1));
    answer(WIRE_LIST, 3, 0, list, sizeof(list));
    world_run(30);
    assert_int_equal(pushed_layer(), IMAGE);
    assert_int_equal(osd_pg_find(world->osd, PG_ID)->recovery->copies, 1);
    answer(WIRE_PUSH, 3, 0, NULL, 0);
    world_run(30);
    assert_int_equal(pushed_layer(), store_layer(IMAGE, HEAD));
}

/* OSD 3 has the upper object, and so would get its deletion at once. */
static void a_merge_keeps_its_deletion_from_a_joiner_that_lacks_the_lower_object(void **state)
{
    const struct store_id upper = {store_layer(IMAGE, HEAD), 0}, lower = {IMAGE, 0};

    (void)state;
    begin(0);
    head.folds = true;
    lose_osd_3();
    world_run(30);
    struct osd_pg *pg = osd_pg_find(world->osd, PG_ID);
    struct recovery_object *object = recovery_add(pg->recovery, &upper);
    osd_recovery_written(pg, &lower, true);
    recovery_object_move(pg->recovery, object, RECOVERY_OBJECT_RUNNING);
    assert_false(osd_recovery_allows_deletion(pg, &upper));
    recovery_object_move(pg->recovery, object, RECOVERY_OBJECT_COPIED);
    assert_true(osd_recovery_allows_deletion(pg, &upper));
    assert_false(osd_recovery_has(pg, &upper));
}

/* ---- Damage ---- */

/* The first layer is damaged, and the head has block 0. */
static void begin_damaged(void)
{
    begin(HEAD);
    snapshot = (struct map_snapshot){.id = SNAPSHOT, .image = IMAGE, .root = IMAGE};
    world->map.snapshots = &snapshot;
    world->map.snapshots_count = 1;
    world->image.first_fill.is_damaged = world->pg.is_damaged = true;
    world_publish();
}

static void expect_unreadable(const struct request *r)
{
    assert_true(r->answered);
    assert_int_equal(r->status, -ENODATA);
}

static void only_blocks_above_a_damaged_layer_can_be_read(void **state)
{
    (void)state;
    begin_damaged();
    expect_unreadable(client_io(WIRE_OSD_READ, 0, STORE_BLOCK, STORE_BLOCK));
    expect_unreadable(client_io(WIRE_OSD_READ, 0, 0, STORE_BLOCK + 1));
    expect_unreadable(client_io(WIRE_OSD_WRITE, 1, STORE_BLOCK, 512));
    assert_int_equal(world->losses_told, 3);
    assert_int_equal(
        osd_damage_check_read(world->osd,
                              &(struct wire_osd_io){.image = IMAGE, .seq = SNAPSHOT, .len = 1}),
        -ENODATA);
    const struct request *r = client_io(WIRE_OSD_READ, 0, 0, STORE_BLOCK);
    answer_read();
    assert_true(r->answered && r->status == 0);
}

static void a_damaged_layer_is_readable_in_other_pgs(void **state)
{
    (void)state;
    begin_damaged();
    world->pg.is_damaged = false;
    world_publish();
    const struct request *r = client_io(WIRE_OSD_READ, 0, STORE_BLOCK, STORE_BLOCK);
    answer_read();
    assert_true(r->answered && r->status == 0);
}

static void zeros_cover_a_damaged_layer_that_has_no_block_there(void **state)
{
    (void)state;
    begin_damaged();
    client_io(WIRE_OSD_ZERO, 1, STORE_BLOCK, STORE_BLOCK);
    assert_int_equal(world->writes_count, 1);
    assert_int_equal(world->writes[0]->kind, STORE_COVER);
}

static void damage_is_neither_a_hole_nor_unallocated(void **state)
{
    (void)state;
    begin_damaged();
    world->version = 0;
    struct request *r = request(WIRE_OSD_HOLES, net_endpoint_make(NET_CLIENT, CLIENT), 0);
    wire_osd_holes_put(r->body, &(struct wire_osd_holes){IMAGE, 0, 0, 8});
    r->req.body.len = WIRE_HOLES_SIZE;
    world_handle(&r->req);
    assert_true(r->answered && r->status == 0);
    assert_int_equal(r->data[0], 0);

    r = request(WIRE_OSD_EXTENTS, net_endpoint_make(NET_CLIENT, CLIENT), world->pg.epoch);
    wire_osd_extents_put(
        r->body,
        &(struct wire_osd_extents){
            .io = {.image = IMAGE, .len = 128 << 10}, .count = 1, .reach = 8, .stride = 1});
    r->req.body.len = WIRE_EXTENTS_SIZE;
    world_handle(&r->req);
    assert_true(r->answered && r->status == 0);
    assert_int_equal(r->req.reply_data_len, 8);
    assert_int_equal(get_u64(r->data), UINT64_MAX);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_merge_waits_on_the_last_replica_until_the_pool_needs_space),
        TEST(a_merge_goes_on_with_two_of_three_replicas),
        TEST(a_merge_under_way_writes_nothing_more),
        TEST(a_flatten_waits_on_the_last_replica),
        TEST(a_joiner_gets_the_lower_object_before_the_deletion_of_the_upper),
        TEST(a_merge_keeps_its_deletion_from_a_joiner_that_lacks_the_lower_object),
        TEST(only_blocks_above_a_damaged_layer_can_be_read),
        TEST(a_damaged_layer_is_readable_in_other_pgs),
        TEST(zeros_cover_a_damaged_layer_that_has_no_block_there),
        TEST(damage_is_neither_a_hole_nor_unallocated),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
