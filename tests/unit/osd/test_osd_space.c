/* Full disks (R13): reservations of moves, and PGs that only serve reads. */

#include "tests/unit/osd/osd_world.h"

/* Two PGs are to move to our disk, which has 1 GiB free, and 972 MiB of that for clients. */
static int setup_newcomer(void **state)
{
    static struct map_pg pgs[2];

    setup(state);
    for (uint32_t i = 0; i < COUNT_OF(pgs); i++)
        pgs[i] = (struct map_pg){
            .id = PG_ID + i, .epoch = 6, .primary = 2, .set_count = 2, .set = {2, 3}};
    world->map.pgs = pgs;
    world->map.pgs_count = world->pool.pg_count = COUNT_OF(pgs);
    world_publish();
    return 0;
}

static int reserve_as(uint32_t pg, uint64_t mib, uint8_t priority)
{
    struct request *r = request(WIRE_RESERVE, net_endpoint_make(NET_OSD, 2), 6);

    r->req.pg += pg;
    r->req.body.len = wire_reserve_encode((struct wire_reserve){mib << 20, priority}, r->body).len;
    world_handle(&r->req);
    assert_true(r->answered);
    return r->status;
}

static int reserve(uint32_t pg, uint64_t mib)
{
    return reserve_as(pg, mib, WIRE_RESERVE_ROUTINE);
}

static void urgent_rebuilds_go_before_moves_and_the_trash(void **state)
{
    static struct map_trashed trashed = {.id = IMAGE};

    (void)state;
    world->map.trash = &trashed;
    world->map.trash_count = 1;
    assert_int_equal(reserve(0, 600), 0);
    assert_int_equal(reserve_as(1, 970, WIRE_RESERVE_LAST), 0);
    assert_int_equal(reserve_as(1, 990, WIRE_RESERVE_LAST), -ENOSPC);
    assert_int_equal(reserve_as(1, 990, WIRE_RESERVE_BLOCKED), 0);
    assert_int_equal(reserve_as(1, 1000, WIRE_RESERVE_BLOCKED), -ENOSPC);
    assert_int_equal(reserve_as(1, 1, WIRE_RESERVE_BLOCKED + 1), -EINVAL);
}

static void two_moves_do_not_get_the_same_space(void **state)
{
    (void)state;
    assert_int_equal(reserve(0, 600), 0);
    assert_int_equal(reserve(1, 600), -ENOSPC);
    assert_int_equal(reserve(0, 600), 0);
    assert_int_equal(reserve(1, 300), 0);
    assert_int_equal(reserve(1, 600), -ENOSPC);
    world_run(OSD_RESERVATION_S * 1000 + 100); /* the first is not renewed */
    assert_int_equal(reserve(1, 600), 0);
}

static void a_move_leaves_the_reserve_and_space_for_the_trash(void **state)
{
    static struct map_trashed trashed = {.id = IMAGE};

    (void)state;
    assert_int_equal(reserve(0, 980), -ENOSPC);
    struct osd_status status;
    osd_status(world->osd, &status);
    assert_true(obstacles_has(&status.obstacles, (struct obstacle){SELF, OBSTACLE_MOVE_NO_SPACE}));
    world_run(31000); /* nobody wants that move any more */
    osd_status(world->osd, &status);
    assert_int_equal(status.obstacles.count, 0);
    assert_int_equal(reserve(0, 970), 0);
    world->map.trash = &trashed;
    world->map.trash_count = 1;
    assert_int_equal(reserve(0, 780), -ENOSPC);
    assert_int_equal(reserve(0, 770), 0);
}

/* S is {1, 3}, OSD 3 is down, and OSD 2 has no space to join. Is an activation proposed within 10 s? */
static bool activates_beside_a_full_disk(void)
{
    world->version = osd_version(4, 1);
    world->pg.set[1] = 3;
    world->pg.set_count = 2;
    world->pg.epoch++;
    world->osds[2].up = false;
    world_publish();
    for (int turn = 0; turn < 100 && world->proposal == NULL; turn++) {
        if (call_to(WIRE_LIST, 2) != NULL)
            answer_list(2, 0);
        if (world->read != NULL) {
            world->read->version = world->version;
            answer_read();
        }
        if (call_to(WIRE_PUSH, 2) != NULL)
            answer(WIRE_PUSH, 2, -ENOSPC, NULL, 0);
        world_run(100);
    }
    return world->proposal != NULL;
}

static void a_pg_without_space_for_a_replica_serves_reads_only(void **state)
{
    (void)state;
    assert_false(activates_beside_a_full_disk()); /* OSD 3 may only be restarting */
    world->osds[2].given_up = true;
    assert_true(activates_beside_a_full_disk());
    expect_proposal(META_PG_ACTIVATE, SELF);
    answer_proposal();
    world->pg.set_count = 1;
    world->pg.active = true;
    world->pg.activated = world->pg.epoch;
    world_publish();

    const struct request *read = client_io(WIRE_OSD_READ, 0, 0, STORE_BLOCK);
    answer_read();
    assert_true(read->answered && read->status == 0);
    assert_int_equal(client_write(1)->status, -ENOSPC);
    world->dedup_client = CLIENT; /* this one was in flight, and only we have it */
    world->dedup_seq = 2;
    assert_int_equal(client_write(2)->status, -EAGAIN);
    assert_int_equal(world->writes_count, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(two_moves_do_not_get_the_same_space, setup_newcomer,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_move_leaves_the_reserve_and_space_for_the_trash,
                                        setup_newcomer, teardown),
        cmocka_unit_test_setup_teardown(urgent_rebuilds_go_before_moves_and_the_trash,
                                        setup_newcomer, teardown),
        TEST(a_pg_without_space_for_a_replica_serves_reads_only),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
