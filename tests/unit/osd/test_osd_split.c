/* A PG that was split, as one OSD sees it (osd/split.c). */

#include "tests/unit/osd/osd_world.h"

#include "osd/scrub/scrub.h"

#define NEW_ID (PG_ID + 1)

static struct map_pg pgs[2];

/* The PG is at `epoch` by now, and was split in epoch 7; nobody serves the new one yet. */
static void split(uint32_t primary, uint32_t epoch, uint32_t new_primary)
{
    pgs[0] = world->pg;
    pgs[0].active = false;
    pgs[0].primary = primary;
    pgs[0].epoch = epoch;
    pgs[0].split = 7;
    pgs[1] = pgs[0];
    pgs[1].id = NEW_ID;
    pgs[1].epoch = 7;
    pgs[1].primary = new_primary;
    world->map.pgs = pgs;
    world->map.pgs_count = 2;
    world->pool.pg_first = 1;
    world->pool.pg_count = world->pool.pg_turn = 2;
    world_publish();
}

static struct request *query(uint64_t pg, uint32_t epoch)
{
    struct request *r = request(WIRE_QUERY, net_endpoint_make(NET_OSD, 2), epoch);

    r->req.pg = pg;
    world_handle(&r->req);
    world_run(1);
    return r;
}

static void a_lease_of_the_old_pg_counts_for_the_new_one(void **state)
{
    (void)state;

    follow_osd_2();
    ask_for_lease(1000, 0);
    split(2, 7, SELF);
    world_run(900);
    assert_null(call_to(WIRE_QUERY, 3));
    world_run(200);
    assert_non_null(call_to(WIRE_QUERY, 3));
}

static void what_was_stable_before_a_split_is_stable_in_both(void **state)
{
    (void)state;

    follow_osd_2();
    ask_for_lease(1000, osd_version(6, 3));
    split(2, 7, 2);
    assert_true(get_u64(query(NEW_ID, 7)->answer) == osd_version(6, 3));
}

/* Its primary is ahead of our map, and speaks of what is left of the old PG. */
static void what_is_stable_since_a_split_is_so_in_one_of_them(void **state)
{
    (void)state;

    follow_osd_2();
    world->pg.epoch = 8;
    ask_for_lease(1000, osd_version(8, 3));
    split(2, 8, 2);
    assert_true(get_u64(query(PG_ID, 8)->answer) == osd_version(8, 3));
    assert_true(get_u64(query(NEW_ID, 7)->answer) == 0);
}

static void the_new_pg_waits_for_writes_to_the_old_one(void **state)
{
    (void)state;

    follow_osd_2();
    struct request *late = sub_write(2, 6, osd_version(6, 1), 0);
    assert_int_equal(world->writes_count, 1);
    split(2, 7, 2);
    assert_int_equal(query(NEW_ID, 7)->status, -EAGAIN);
    assert_int_equal(query(PG_ID, 7)->status, -EAGAIN);
    assert_int_equal(world->splits, 0);
    answer_store(0, 0);
    assert_int_equal(late->status, -EAGAIN); /* it is of the old epoch */
    assert_int_equal(world->splits, 1);
    struct request *r = query(NEW_ID, 7);
    assert_true(r->answered && r->status == 0);
}

static void who_does_not_know_of_the_split_is_asked_again(void **state)
{
    uint8_t stable[8] = {0};
    (void)state;

    split(SELF, 7, 2);
    world->answers_revision = world->map.revision - 1;
    answer(WIRE_QUERY, 2, 0, stable, sizeof(stable));
    assert_null(call_to(WIRE_LIST, 2));
    world_run(30);
    world->answers_revision = world->map.revision;
    answer(WIRE_QUERY, 2, 0, stable, sizeof(stable));
    assert_non_null(call_to(WIRE_LIST, 2));
}

/* Of the tombstones of before, each copy has kept the newest. It may be in the other PG now. */
static void a_tombstone_of_before_a_split_accuses_nobody(void **state)
{
    uint8_t stable[8], list[WIRE_LIST_HEAD + WIRE_LIST_ITEM] = {1};
    (void)state;

    split(SELF, 7, 2);
    put_u64(stable, osd_version(6, 9));
    put_u64(list + WIRE_LIST_HEAD, IMAGE);
    put_u64(list + WIRE_LIST_HEAD + 16, osd_version(6, 5));
    put_u32(list + WIRE_LIST_HEAD + 24, 1);
    for (uint32_t osd = 2; osd <= 3; osd++) {
        answer(WIRE_QUERY, osd, 0, stable, sizeof(stable));
        answer(WIRE_LIST, osd, 0, list, sizeof(list));
    }
    assert_int_equal(proposed()->kind, META_PG_ACTIVATE);
    assert_int_equal(proposed()->set_count, 3);
}

/* We have committed the deletion; the others still list what was below it. */
static void a_prepared_deletion_of_before_a_split_accuses_nobody(void **state)
{
    uint8_t stable[8], list[WIRE_LIST_HEAD + WIRE_LIST_ITEM + WIRE_LIST_PREPARED] = {1};
    uint8_t *item = list + WIRE_LIST_HEAD;
    (void)state;

    world->pool.data_shards = 2;
    world->pg.holders_count = 3;
    memcpy(world->pg.holders, world->pg.set, sizeof(world->pg.holders));
    split(SELF, 7, 2);
    put_u64(stable, osd_version(6, 9));
    put_u64(item, IMAGE);
    put_u64(item + 16, osd_version(6, 5));
    item[24] = WIRE_ITEM_DELETED | WIRE_ITEM_PREPARED;
    put_u64(item + WIRE_LIST_ITEM, osd_version(6, 4));
    for (uint32_t osd = 2; osd <= 3; osd++) {
        answer(WIRE_QUERY, osd, 0, stable, sizeof(stable));
        answer(WIRE_LIST, osd, 0, list, sizeof(list));
    }
    assert_int_equal(proposed()->kind, META_PG_ACTIVATE);
    assert_int_equal(proposed()->set_count, 3);
}

/* That of the first two objects which goes to the new PG. */
static uint64_t object_that_leaves(void)
{
    struct map_pool pool = world->pool;

    pool.pg_first = 1;
    pool.pg_count = pool.pg_turn = 2;
    return map_pg_of(&pool, &world->image, 0) == NEW_ID ? 0 : 1;
}

static void serve_the_old_pg_again(void)
{
    world->version = 0;
    world_run(20);
    answer_peer(2);
    answer_peer(3);
    world_run(5);
    answer_proposal();
    pgs[0].active = true;
    pgs[0].activated = 7;
    world_publish();
    assert_true(osd_pg_acting(osd_pg_find(world->osd, PG_ID)));
}

/* Its mend would file it under the old one. */
static void a_suspect_that_has_left_is_not_judged(void **state)
{
    const struct store_id id = {IMAGE, object_that_leaves()};
    (void)state;

    activate();
    osd_compare_suspect(osd_pg_find(world->osd, PG_ID), &id);
    world_run(50);
    split(SELF, 7, 2);
    for (uint32_t osd = 2; osd <= 3; osd++)
        answer(WIRE_COMPARE, osd, -EAGAIN, NULL, 0);
    serve_the_old_pg_again();
    world_run(1100);
    assert_null(call_to(WIRE_COMPARE, 2));
}

/* A second fold of it would wait for the first, and then write under the old PG's number. */
static void a_fold_does_not_walk_on_through_a_split(void **state)
{
    enum { HEAD = 9 };
    static struct map_layer head = {.id = HEAD, .root = IMAGE, .image = IMAGE, .folds = true};
    (void)state;

    activate();
    grant_leases();
    world->object = object_that_leaves();
    world->layer = store_layer(IMAGE, HEAD);
    world->version = osd_version(4, 1);
    world->map.layers = &head;
    world->map.layers_count = 1;
    world->map.image_last = world->image.head = HEAD;
    world_publish();
    world_run(50);
    struct store_read *first = world->read;
    assert_non_null(first);
    world->read = NULL;
    world->list_gaps = 1000000;
    world_run(1100);
    world->split_gaps = 1000000;
    split(SELF, 7, 2);
    world->list_gaps = 0;
    world_run(25);
    world->split_gaps = 0;
    serve_the_old_pg_again();
    world->list_gaps = 1000000;
    world->version = osd_version(4, 1);
    first->result = -EIO;
    first->done(first);
    world_run(1);
    assert_null(world->read);
}

/* Its only object has this version; 0: it has none, as we have. */
static void answer_with_one_object(uint32_t osd, uint64_t version)
{
    uint8_t stable[8], list[WIRE_LIST_HEAD] = {0};

    put_u64(stable, osd_version(7, 9));
    put_u64(list + 24, version);
    put_u64(list + 32, IMAGE);
    answer(WIRE_QUERY, osd, 0, stable, sizeof(stable));
    answer(WIRE_LIST, osd, 0, list, sizeof(list));
}

static void activate_beside_one_object(uint64_t version)
{
    split(SELF, 7, 2);
    answer_with_one_object(2, 0);
    answer_with_one_object(3, version);
}

/* Its disk was put back to before a deletion, whose tombstone the split has made the others forget. */
static void who_alone_has_something_of_before_a_split_leaves(void **state)
{
    (void)state;
    activate_beside_one_object(osd_version(6, 5));
    assert_int_equal(proposed()->kind, META_PG_EXPEL);
    assert_int_equal(proposed()->set[0], 3);
}

static void a_late_copy_is_awaited_for_what_is_older_than_a_split(void **state)
{
    (void)state;
    split(SELF, 7, 2);
    answer_with_one_object(3, osd_version(6, 5));
    world_run(1200);
    assert_null(world->proposal);
    answer(WIRE_QUERY, 2, -ETIMEDOUT, NULL, 0);
    world_run(120);
    answer_with_one_object(3, osd_version(6, 5));
    answer_with_one_object(2, 0);
    assert_int_equal(proposed()->kind, META_PG_EXPEL);
    assert_int_equal(proposed()->set[0], 3);
}

/* Two restored disks are a minority there, and the two that are away may have it, too. */
static void two_of_five_copies_outvote_nobody(void **state)
{
    static struct map_osd osds[5] = {[3] = {.id = 4, .node = 3}, [4] = {.id = 5, .node = 3}};

    (void)state;
    memcpy(osds, world->osds, sizeof(world->osds));
    world->map.osds = osds;
    world->map.osds_count = world->pool.replicas = world->pg.set_count = 5;
    world->pg.set[3] = 4;
    world->pg.set[4] = 5;
    split(SELF, 7, 2);
    for (uint32_t ms = 0; ms < 20000 && world->proposal == NULL; ms += 100) {
        for (uint32_t osd = 2; osd <= 3; osd++) {
            if (call_to(WIRE_QUERY, osd) != NULL)
                answer_with_one_object(osd, osd == 3 ? osd_version(6, 5) : 0);
        }
        world_run(100);
    }
    assert_null(world->proposal);
    assert_int_equal(osd_peering_awaited(osd_pg_find(world->osd, PG_ID)), 1 << 3 | 1 << 4);
}

static void who_alone_has_something_since_a_split_is_believed(void **state)
{
    (void)state;
    activate_beside_one_object(osd_version(7, 5));
    assert_int_equal(proposed()->kind, META_PG_DOUBT);
    assert_int_equal(proposed()->set[0], SELF);
}

/* We hear of many splits at once, and are registered already: what a PG lists may be another's. */
static void nothing_is_dropped_before_all_is_in_its_place(void **state)
{
    static struct map_pool pools[2];
    static struct map_pg rows[4];
    (void)state;

    world->version = osd_version(4, 7);
    pools[0] = world->pool;
    pools[1] = (struct map_pool){.id = 2,
                                 .replicas = 2,
                                 .min_size = 1,
                                 .pg_count = 3,
                                 .pg_first = 2,
                                 .pg_turn = 4,
                                 .object_size = 1 << 17};
    rows[0] = world->pg;
    for (uint32_t i = 0; i < 3; i++)
        rows[1 + i] = (struct map_pg){.id = 2ull << 32 | i,
                                      .epoch = 7,
                                      .primary = 2,
                                      .active = true,
                                      .activated = 7,
                                      .set_count = 2,
                                      .set = {2, 3}};
    rows[3].set[0] = SELF; /* ours is the one that was split off */
    world->map.pools = pools;
    world->map.pools_count = 2;
    world->map.pgs = rows;
    world->map.pgs_count = 4;
    world->split_gaps = 20;
    world_publish();
    world_run(100);
    assert_int_equal(world->split_gaps, 0);
    assert_int_equal(world->split_writes, 0);
    assert_int_equal(world->writes_count, 1);
    assert_int_equal(world->writes[0]->kind, STORE_PURGE);
}

/* PG 1 was there before any split: it never was a part of PG 0. */
static void a_pg_from_the_beginning_does_not_wait_for_the_split_of_another(void **state)
{
    static struct map_pg rows[3];
    (void)state;

    follow_osd_2();
    rows[0] = rows[1] = rows[2] = world->pg;
    rows[1].id = PG_ID + 1;
    rows[2].id = PG_ID + 2;
    world->map.pgs = rows;
    world->map.pgs_count = world->pool.pg_count = 2;
    world_publish();
    sub_write(2, 6, osd_version(6, 1), 0);
    assert_int_equal(world->writes_count, 1);

    rows[0].epoch = rows[0].split = rows[2].epoch = rows[2].split = 7;
    world->pool.pg_first = 2;
    world->pool.pg_turn = 4;
    world->map.pgs_count = world->pool.pg_count = 3;
    world_publish();
    assert_int_equal(query(PG_ID, 7)->status, -EAGAIN);
    assert_int_equal(query(PG_ID + 2, 7)->status, -EAGAIN);
    struct request *r = query(PG_ID + 1, 6);
    assert_true(r->answered && r->status == 0);
    answer_store(0, 0);
}

/*
 * The image was a clone, and was cut loose from one that is deleted by now. Of a layer that has become
 * one with another, tombstones are left: they have the records of requests, which may come again.
 */
static void what_is_left_of_a_layer_goes_with_its_object(void **state)
{
    const uint64_t root = IMAGE - 1;
    (void)state;

    world->image.root = root;
    for (uint64_t object = 0; object < 2; object++) {
        world->split_id = (struct store_id){store_layer(root, 3), object};
        follow_osd_2();
        split(2, 7, 2);
        assert_true(world->split_pg == map_pg_of(&world->pool, &world->image, object));
        teardown(NULL);
        setup(NULL);
        world->image.root = root;
    }
}

/* Nobody asks for it: it waits where it is until it is dropped. */
static void what_is_left_of_an_image_stays(void **state)
{
    (void)state;

    for (uint64_t object = 0; object < 2; object++) {
        world->split_id = (struct store_id){store_layer(IMAGE - 1, 3), object};
        follow_osd_2();
        split(2, 7, 2);
        assert_true(world->split_pg == PG_ID);
        teardown(NULL);
        setup(NULL);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_lease_of_the_old_pg_counts_for_the_new_one),
        TEST(what_was_stable_before_a_split_is_stable_in_both),
        TEST(what_is_stable_since_a_split_is_so_in_one_of_them),
        TEST(the_new_pg_waits_for_writes_to_the_old_one),
        TEST(who_does_not_know_of_the_split_is_asked_again),
        TEST(a_tombstone_of_before_a_split_accuses_nobody),
        TEST(a_prepared_deletion_of_before_a_split_accuses_nobody),
        TEST(a_suspect_that_has_left_is_not_judged),
        TEST(a_fold_does_not_walk_on_through_a_split),
        TEST(who_alone_has_something_of_before_a_split_leaves),
        TEST(a_late_copy_is_awaited_for_what_is_older_than_a_split),
        TEST(two_of_five_copies_outvote_nobody),
        TEST(who_alone_has_something_since_a_split_is_believed),
        TEST(nothing_is_dropped_before_all_is_in_its_place),
        TEST(a_pg_from_the_beginning_does_not_wait_for_the_split_of_another),
        TEST(what_is_left_of_a_layer_goes_with_its_object),
        TEST(what_is_left_of_an_image_stays),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
