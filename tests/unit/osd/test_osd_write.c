/* Writes: which members must have them (R2, R5), in which order, at most once (R10), whether there
 * is room (R13), and what is stable (R8). */

#include "osd/admit.h"
#include "osd/floor.h"
#include "tests/unit/osd/osd_world.h"

/* ---- Who must have it (R2, R5) ---- */

static void a_write_is_answered_when_all_members_have_it(void **state)
{
    (void)state;
    activate();
    struct request *r = client_write(1);
    assert_int_equal(world->writes_count, 1);
    answer(WIRE_SUB_WRITE, 2, 0, NULL, 0);
    answer_store(0, 0);
    assert_false(r->answered);
    answer(WIRE_SUB_WRITE, 3, 0, NULL, 0);
    assert_true(r->answered);
    assert_int_equal(r->status, 0);
}

static void a_write_is_not_answered_before_our_own_store_has_it(void **state)
{
    (void)state;
    activate();
    struct request *r = client_write(1);
    answer(WIRE_SUB_WRITE, 2, 0, NULL, 0);
    answer(WIRE_SUB_WRITE, 3, 0, NULL, 0);
    assert_false(r->answered);
    answer_store(0, 0);
    assert_true(r->answered);
}

static void a_member_that_refuses_connections_leaves_the_set_before_the_answer(void **state)
{
    (void)state;
    activate();
    struct request *r = client_write(1);
    answer_store(0, 0);
    answer(WIRE_SUB_WRITE, 2, 0, NULL, 0);
    answer(WIRE_SUB_WRITE, 3, -ECONNREFUSED, NULL, 0);
    assert_false(r->answered);
    const struct meta_pg_change *c = proposed();
    assert_int_equal(c->kind, META_PG_SHRINK);
    assert_int_equal(c->set_count, 2);
    assert_int_equal(c->version, osd_version(5, 0)); /* W: just below the write in flight */

    answer_proposal();
    lose_osd_3();
    assert_true(r->answered);
    assert_int_equal(r->status, 0);
}

static void a_write_in_flight_is_sent_again_under_the_new_epoch_with_its_old_version(void **state)
{
    (void)state;
    activate();
    client_write(1);
    uint64_t version = world->writes[0]->version;
    answer(WIRE_SUB_WRITE, 2, -EPIPE, NULL, 0);
    lose_osd_3();
    struct rpc_call *again = call_to(WIRE_SUB_WRITE, 2);
    assert_non_null(again);
    assert_int_equal(get_u64((const uint8_t *)again->body.base + 16), version);
}

/* While the write waited for others, the member has started again, and has dropped it. */
static void the_answer_of_a_member_that_is_in_doubt_since_counts_no_more(void **state)
{
    (void)state;
    activate();
    struct request *r = client_write(1);
    answer_store(0, 0);
    answer(WIRE_SUB_WRITE, 2, 0, NULL, 0);
    world->pg.stale_count = 1;
    world->pg.stale[0] = (struct map_stale){2, osd_version(4, 9)};
    lose_osd_3();
    world_run(30);
    assert_false(r->answered);
    answer(WIRE_SUB_WRITE, 2, 0, NULL, 0);
    world_run(30);
    assert_true(r->answered);
    assert_int_equal(r->status, 0);
}

/* 2^32 writes of one epoch: at 2,000 a second, of one PG, that is 25 days. */
static void versions_do_not_come_round(void **state)
{
    (void)state;
    activate();
    struct osd_pg *pg = osd_pg_find(world->osd, PG_ID);
    pg->seq = UINT32_MAX - 1;
    assert_int_equal(client_write(1)->status, -EBUSY);
    assert_int_equal(world->writes_count, 0);

    world_run(30);
    const struct meta_pg_change *c = proposed();
    assert_int_equal(c->kind, META_PG_SHRINK); /* an epoch of the same S */
    assert_int_equal(c->set_count, 3);
    answer_proposal();
    world->pg.epoch = 6;
    world_publish();
    client_write(2);
    assert_int_equal(world->writes[0]->version, osd_version(6, 1));
}

/* ---- In order, at a member (R2, R8) ---- */

static void a_sub_write_out_of_order_is_refused(void **state)
{
    (void)state;
    follow_osd_2();
    assert_int_equal(sub_write(2, 6, osd_version(6, 2), osd_version(6, 1))->status, -EAGAIN);
    assert_int_equal(world->writes_count, 0);
}

/* The object was deleted, and made again by a write that we have not. */
static void a_sub_write_behind_a_deletion_is_the_first_of_an_object(void **state)
{
    (void)state;
    world->version = osd_version(4, 7);
    world->deleted = true;
    follow_osd_2();
    assert_int_equal(sub_write(2, 6, osd_version(6, 2), osd_version(6, 1))->status, -EAGAIN);
    assert_int_equal(world->writes_count, 0);
    assert_false(sub_write(2, 6, osd_version(6, 3), 0)->answered);
    assert_int_equal(world->writes_count, 1);
    answer_store(0, 0);
}

/* R8: 6.1 made the object, 6.2 deleted it, and its tombstone is gone too. Then 6.1 comes once more,
 * on top of nothing, as it was the first time. */
static void a_late_sub_write_does_not_bring_back_what_was_deleted(void **state)
{
    (void)state;
    follow_osd_2();
    assert_int_equal(ask_for_lease(1000, osd_version(6, 2))->status, 0);
    struct request *r = sub_write(2, 6, osd_version(6, 1), 0);
    assert_true(r->answered);
    assert_int_equal(r->status, 0);
    assert_int_equal(world->writes_count, 0);
    assert_false(sub_write(2, 6, osd_version(6, 3), 0)->answered);
    assert_int_equal(world->writes_count, 1);
    answer_store(0, 0);
}

static void a_write_of_an_image_that_is_gone_comes_to_its_end(void **state)
{
    (void)state;
    world->version = osd_version(4, 7);
    world->map.images_count = 0;
    follow_osd_2();
    world_run(100);
    assert_int_equal(world->writes_count, 1);
    assert_true(world->writes[0]->deleted);
    answer_store(0, 0);
    struct request *r = sub_write(2, 6, osd_version(6, 1), osd_version(4, 7));
    assert_true(r->answered);
    assert_int_equal(r->status, 0);
    assert_int_equal(world->writes_count, 1);
}

/* ---- Once (R10) ---- */

static void a_request_sent_again_is_executed_once(void **state)
{
    (void)state;
    activate();
    struct request *first = client_write(1);
    struct request *again = client_write(1);
    assert_int_equal(world->writes_count, 1);
    answer_write(0);
    assert_int_equal(first->status, 0);
    assert_true(again->answered);
    assert_int_equal(again->status, 0);

    struct request *late = client_write(1);
    assert_true(late->answered);
    assert_int_equal(late->status, 0);
    assert_int_equal(world->writes_count, 1);
}

static void a_request_below_the_floor_is_never_executed(void **state)
{
    (void)state;
    activate();
    osd_floor(world->osd, PG_ID, CLIENT, 5);
    assert_int_equal(client_write(3)->status, -ECANCELED);
    assert_int_equal(world->writes_count, 0);
}

/* Two windows of numbers go by, in steps of all lengths. */
static void what_was_nothing_is_known_from_the_floor_on(void **state)
{
    bool was_nothing[5 * WIRE_OSD_WINDOW] = {false};
    uint64_t floor = 1;
    struct prng p;
    (void)state;

    prng_init(&p, 5);
    osd_floor(world->osd, PG_ID, CLIENT, floor);
    while (floor < 3ull * WIRE_OSD_WINDOW) {
        for (uint32_t i = 0; i < 50; i++) {
            uint64_t seq = floor + prng_below(&p, WIRE_OSD_WINDOW);
            osd_note_nothing(world->osd, PG_ID, CLIENT, seq);
            was_nothing[seq] = true;
        }
        floor += prng_below(&p, 1ull << prng_below(&p, 9));
        assert_int_equal(osd_floor(world->osd, PG_ID, CLIENT, floor), floor);
        for (uint64_t seq = floor; seq < floor + WIRE_OSD_WINDOW; seq++)
            assert_int_equal(osd_was_nothing(world->osd, PG_ID, CLIENT, seq), was_nothing[seq]);
    }
}

/* Each request leaves a record: no more than one message holds are ever kept with an object. */
static void an_object_with_many_dedup_records_lets_writes_wait(void **state)
{
    (void)state;
    activate();
    world->version = osd_version(4, 7);
    world->dedups_many = OSD_DEDUPS_MAX;
    assert_int_equal(client_write(1)->status, -EBUSY); /* before it has a version */
    world->dedups_many = OSD_DEDUPS_LIMIT;
    assert_int_equal(client_write(2)->status, -EBUSY);
    assert_int_equal(world->writes_count, 0);
    assert_false(client_write(1)->answered); /* its client's floor waits for it */
    world->dedups_many--;                    /* a floor has passed one */
    assert_false(client_write(2)->answered);
    assert_int_equal(world->writes_count, 2);
}

/* ---- Zeros and deletions ---- */

static void zeros_where_there_is_nothing_leave_no_record(void **state)
{
    (void)state;
    activate();
    assert_false(
        client_io(WIRE_OSD_ZERO, 1, 0, STORE_BLOCK)->answered); /* no leases: it is a write */
    assert_int_equal(world->writes_count, 1);
    answer_write(0);
    grant_leases();
    world->version = 0;
    struct request *r = client_io(WIRE_OSD_ZERO, 2, 0, STORE_BLOCK);
    assert_true(r->answered);
    assert_int_equal(r->status, 0);
    assert_int_equal(world->writes_count, 1);
    world->version = osd_version(5, 7); /* somebody else writes, and the zeros come once more */
    assert_true(client_io(WIRE_OSD_ZERO, 2, 0, STORE_BLOCK)->answered);
    assert_int_equal(world->writes_count, 1);
    assert_false(client_io(WIRE_OSD_ZERO, 3, 0, STORE_BLOCK)->answered);
    assert_int_equal(world->writes_count, 2);
}

static uint32_t sub_write_kind(uint32_t osd)
{
    const struct rpc_call *c = call_to(WIRE_SUB_WRITE, osd);

    assert_non_null(c);
    return get_u32((const uint8_t *)c->body.base + 80);
}

static void zeros_that_leave_nothing_delete_the_object(void **state)
{
    (void)state;
    activate();
    world->version = osd_version(4, 7);
    world->present = 6;
    client_io(WIRE_OSD_ZERO, 1, 0, 2 * STORE_BLOCK);
    assert_int_equal(world->writes[0]->kind, STORE_ZERO); /* the third block stays */
    assert_int_equal(sub_write_kind(2), 2);
    answer_write(0);
    world->present = 4;
    client_io(WIRE_OSD_ZERO, 2, STORE_BLOCK, 2 * STORE_BLOCK);
    assert_int_equal(world->writes[1]->kind, STORE_DELETE);
    assert_int_equal(sub_write_kind(2), 3);
    assert_int_equal(sub_write_kind(3), 3);
}

/* Who writes behind a deletion names no predecessor, so a member could take it before the deletion
 * and what was before that, and would have no record of their requests. */
static void a_deletion_is_alone(void **state)
{
    (void)state;
    activate();
    world->version = osd_version(4, 7);
    client_write(1);
    client_io(WIRE_OSD_ZERO, 2, 0, STORE_BLOCK);
    assert_int_equal(world->writes_count, 1);
    answer_write(0);
    assert_int_equal(world->writes_count, 2);
    client_write(3);
    assert_int_equal(world->writes_count, 2);
    answer_store(1, 0);
    answer(WIRE_SUB_WRITE, 2, 0, NULL, 0);
    assert_int_equal(world->writes_count, 2);
    answer(WIRE_SUB_WRITE, 3, 0, NULL, 0);
    assert_int_equal(world->writes_count, 3);
}

static void a_member_deletes_what_the_primary_does(void **state)
{
    (void)state;
    follow_osd_2();
    world->version = osd_version(5, 1);
    struct request *r = request(WIRE_SUB_WRITE, net_endpoint_make(NET_OSD, 2), 6);
    put_u64(r->body, IMAGE);
    put_u64(r->body + 16, osd_version(6, 1));
    put_u64(r->body + 24, osd_version(5, 1));
    put_u64(r->body + 48, CLIENT);
    put_u64(r->body + 56, 1);
    put_u32(r->body + 76, STORE_BLOCK);
    put_u32(r->body + 80, 3);
    r->req.body.len = WIRE_SUB_WRITE_SIZE;
    world_handle(&r->req);
    world_run(1);
    assert_int_equal(world->writes_count, 1);
    assert_int_equal(world->writes[0]->kind, STORE_DELETE);
}

/* ---- Room (R13) ---- */

/* Many small objects fill the log long before the slots. */
static void a_member_that_is_full_and_leaves_is_full_no_more(void **state)
{
    (void)state;

    activate();
    world_run(30);
    answer_lease(2, 1);
    answer_lease(3, 2);
    assert_int_equal(client_write(1)->status, -ENOSPC);

    world->pg.epoch = 6;
    world->pg.set_count = 2;
    world->osds[2].up = false;
    world_publish();
    client_write(2);
    assert_int_equal(world->writes_count, 1);
}

static void that_a_member_was_full_holds_no_longer_than_its_lease(void **state)
{
    (void)state;

    activate();
    world_run(30);
    answer_lease(2, 1);
    answer_lease(3, 2);
    assert_int_equal(client_write(1)->status, -ENOSPC);
    world_run(OSD_LEASE_MS);
    assert_int_equal(client_write(2)->status, -EBUSY);
    assert_int_equal(world->writes_count, 0);
}

static void what_may_use_the_reserve_is_written_while_there_is_one(void **state)
{
    (void)state;

    activate();
    world_run(30);
    answer_lease(2, 1);
    answer_lease(3, 2);
    assert_int_equal(client_write(1)->status, -ENOSPC);
    world->io_flags = WIRE_OSD_RESERVE;
    assert_false(client_write(2)->answered);
    assert_int_equal(world->writes_count, 1);
    world_run(OSD_LEASE_MS / 2);
    answer_lease(2, 1);
    answer_lease(3, 3);
    assert_int_equal(client_io(WIRE_OSD_WRITE, 3, STORE_BLOCK, STORE_BLOCK)->status, -ENOSPC);
}

static void a_full_log_takes_only_what_is_there(void **state)
{
    (void)state;
    activate();
    world->log_free = (1 << 20) / 8;
    assert_int_equal(client_write(1)->status, -ENOSPC);
    world->version = osd_version(4, 7); /* the first block is there */
    assert_false(client_write(2)->answered);
    assert_int_equal(client_io(WIRE_OSD_WRITE, 3, STORE_BLOCK, STORE_BLOCK)->status, -ENOSPC);
    world->log_free = (1 << 20) / 16;
    assert_int_equal(client_write(4)->status, -ENOSPC);
    assert_int_equal(world->writes_count, 1);
}

/* `df` and all others go by it. */
static void what_is_said_to_be_left_is_what_writes_find(void **state)
{
    struct wire_osd_room room;

    (void)state;
    activate();
    for (uint32_t free = 0; free < 2; free++) {
        world->log_free = (1 << 20) / 8 + free;
        struct request *r = request(WIRE_OSD_ROOM, net_endpoint_make(NET_VOLUMES, 1), 0);
        world_handle(&r->req);
        assert_int_equal(r->status, 0);
        wire_osd_room_get(r->answer, &room);
        assert_int_equal(room.total, (1 << 30) - (1 << 30) / 20);
        assert_int_equal(room.left, free == 0 ? 0 : room.total);
        struct wire_room_pool pool;
        wire_room_pool_get(r->answer + WIRE_ROOM_SIZE, &pool);
        assert_int_equal(pool.used, 5 * STORE_BLOCK);
        assert_int_equal(client_write(1 + free)->answered, free == 0);
    }
}

enum { STORED = 8 << 20 };

static void set_quota(uint64_t bytes)
{
    world->pool.quota = bytes;
    world_publish();
}

static void say_that_the_quota_is_reached(uint32_t node)
{
    uint8_t pools[2 * WIRE_ROOM_OVER_SIZE] = {0};
    struct request *r = request(WIRE_OSD_ROOM, net_endpoint_make(NET_VOLUMES, node), 0);

    put_u32(pools, 7);
    put_u32(pools + WIRE_ROOM_OVER_SIZE, PG_ID >> 32);
    put_u64(pools + WIRE_ROOM_OVER_SIZE + 4, STORED);
    r->req.from_node = node;
    r->req.body = (struct slice){pools, sizeof(pools)};
    world_handle(&r->req);
    assert_int_equal(r->status, 0);
}

static struct request *write_new_block(uint32_t seq)
{
    return client_io(WIRE_OSD_WRITE, seq, seq * STORE_BLOCK, STORE_BLOCK);
}

static void a_quota_that_is_raised_refuses_nothing_more(void **state)
{
    (void)state;
    set_quota(STORED / 2);
    activate();
    say_that_the_quota_is_reached(1);
    set_quota(STORED);
    assert_int_equal(write_new_block(1)->status, -ENOSPC);
    world->client_revision = world->map.revision + 1; /* it has heard of the change first */
    assert_int_equal(write_new_block(2)->status, -EBUSY);
    set_quota(STORED + 1);
    assert_false(write_new_block(2)->answered);
    set_quota(0);
    assert_false(write_new_block(3)->answered);
}

/* Its own node tells it which pools have reached theirs. */
static void a_pool_over_its_quota_takes_what_takes_no_room(void **state)
{
    (void)state;
    set_quota(STORED);
    activate();
    say_that_the_quota_is_reached(2);
    assert_false(write_new_block(1)->answered);
    say_that_the_quota_is_reached(1);
    assert_int_equal(write_new_block(2)->status, -ENOSPC);
    world->io_flags = WIRE_OSD_RESERVE; /* a volume's database, which may be about to delete */
    assert_false(client_io(WIRE_OSD_WRITE, 3, 3 * STORE_BLOCK, STORE_BLOCK)->answered);
}

/* R13: and what it would have to refuse has no version yet, so nobody fails. */
static void a_full_log_takes_zeros_that_pay_for_their_record(void **state)
{
    (void)state;
    activate();
    world->version = osd_version(4, 7);
    world->log_free = world->log_reserve = 0;
    world->present = 1; /* half of a record */
    assert_int_equal(client_io(WIRE_OSD_ZERO, 1, 0, STORE_BLOCK)->status, -ENOSPC);
    world->present = 15; /* parts of blocks are data again */
    assert_int_equal(client_io(WIRE_OSD_ZERO, 2, 512, 2 * STORE_BLOCK)->status, -ENOSPC);
    assert_int_equal(world->writes_count, 0);
    assert_false(client_io(WIRE_OSD_ZERO, 3, 0, 3 * STORE_BLOCK)->answered);
    assert_int_equal(world->writes_count, 1);
    assert_int_equal(world->writes[0]->kind, STORE_ZERO);
    /* At its turn the first may have taken the blocks that were to pay. */
    assert_int_equal(client_io(WIRE_OSD_ZERO, 4, 0, 3 * STORE_BLOCK)->status, -EBUSY);
    world->log_reserve = 1 << 16;
    assert_false(client_io(WIRE_OSD_ZERO, 5, 0, 3 * STORE_BLOCK)->answered);
    answer_write(0);
    assert_int_equal(world->writes_count, 2);
}

/* Full or not: a file that is cut has its last block zeroed in part, and nothing behind it, at
 * once.
 */
static void zeros_where_nothing_is_need_no_room(void **state)
{
    (void)state;
    activate();
    grant_leases();
    world->version = osd_version(4, 7);
    world->present = 7;
    world->log_free = world->log_reserve = 0;
    assert_false(client_io(WIRE_OSD_ZERO, 1, 0, 2 * STORE_BLOCK)->answered);
    assert_int_equal(client_io(WIRE_OSD_ZERO, 2, 4 * STORE_BLOCK, STORE_BLOCK)->status, -EBUSY);
    answer_write(0);
    assert_int_equal(client_io(WIRE_OSD_ZERO, 2, 4 * STORE_BLOCK, STORE_BLOCK)->status, 0);
}

/* ---- W: all up to it is on every member, and never changes again (R8) ---- */

static uint64_t stable_now(void)
{
    return osd_pg_stable(osd_pg_find(world->osd, PG_ID));
}

static void what_a_member_lacks_is_not_stable(void **state)
{
    (void)state;
    activate();
    client_write(1);
    answer_store(0, 0);
    answer(WIRE_SUB_WRITE, 2, 0, NULL, 0);
    assert_int_equal(stable_now(), osd_version(5, 0));
    answer(WIRE_SUB_WRITE, 3, 0, NULL, 0);
    assert_int_equal(stable_now(), osd_version(5, 1));
}

static void what_our_own_store_lacks_is_not_stable(void **state)
{
    (void)state;
    activate();
    client_write(1);
    answer(WIRE_SUB_WRITE, 2, 0, NULL, 0);
    answer(WIRE_SUB_WRITE, 3, 0, NULL, 0);
    assert_int_equal(stable_now(), osd_version(5, 0));
    answer_store(0, 0);
    assert_int_equal(stable_now(), osd_version(5, 1));
}

/* GROW may be in the state before we hear of it. */
static void what_who_is_about_to_join_lacks_is_not_stable(void **state)
{
    (void)state;
    bring_up_to_date();
    client_write(1);
    answer_store(0, 0);
    answer(WIRE_SUB_WRITE, 2, 0, NULL, 0);
    assert_int_equal(stable_now(), osd_version(6, 0));
    answer(WIRE_SUB_WRITE, 3, 0, NULL, 0);
    assert_int_equal(stable_now(), osd_version(6, 1));
}

/* SHRINK may come to nothing, and its row is to say what OSD 3 has. */
static void what_who_is_about_to_leave_lacks_is_not_stable(void **state)
{
    (void)state;
    activate();
    client_write(1);
    answer_store(0, 0);
    answer(WIRE_SUB_WRITE, 2, 0, NULL, 0);
    answer(WIRE_SUB_WRITE, 3, -ECONNREFUSED, NULL, 0);
    assert_int_equal(proposed()->kind, META_PG_SHRINK);
    assert_int_equal(proposed()->version, osd_version(5, 0));
    assert_int_equal(stable_now(), osd_version(5, 0));
    answer_proposal();
    lose_osd_3();
    assert_int_equal(stable_now(), osd_version(5, 1));
}

/* Who leads next must know: what was deleted up to there is not in our list. */
static void a_deposed_primary_says_what_was_stable(void **state)
{
    (void)state;
    activate();
    client_write(1);
    answer_write(0);
    world_run(600);
    struct request *query = request(WIRE_QUERY, net_endpoint_make(NET_OSD, 2), 6);
    world_handle(&query->req);
    world_run(1);
    assert_true(query->answered);
    assert_int_equal(get_u64(query->answer), osd_version(5, 1));
}

/* Others hear it with their leases; nobody asks us for one. */
static void a_primary_forgets_tombstones_too(void **state)
{
    (void)state;
    activate();
    pages.stable_logged = osd_version(5, 1); /* so only the members hold the tombstone back */
    client_write(1);
    answer_store(0, 0);
    answer(WIRE_SUB_WRITE, 2, 0, NULL, 0);
    world_run(600);
    assert_true(world->trimmed < osd_version(5, 1)); /* one member may not have it */
    answer(WIRE_SUB_WRITE, 3, 0, NULL, 0);
    world_run(600);
    assert_int_equal(world->trimmed, osd_version(5, 1));
}

/* OSD 3 left with all up to 5.0. It may have an object that was deleted since, and only the
 * tombstone tells it from one that it is the only one to have. */
static void tombstones_stay_for_who_is_away(void **state)
{
    (void)state;
    activate();
    world->osds[2].up = false;
    world->pg.epoch = 6;
    world->pg.set_count = 2;
    world->pg.stale_count = 1;
    world->pg.stale[0] = (struct map_stale){3, osd_version(5, 0)};
    world_publish();
    client_write(1);
    answer_store(0, 0);
    answer(WIRE_SUB_WRITE, 2, 0, NULL, 0);
    answer_lease(2, 1);
    world_run(600);
    const struct rpc_call *lease = call_to(WIRE_LEASE, 2);
    assert_non_null(lease);
    const uint8_t *item = (const uint8_t *)lease->body.base + WIRE_LEASE_HEAD;
    assert_int_equal(get_u64(item + 16), osd_version(6, 1)); /* W */
    assert_int_equal(get_u64(item + 24), osd_version(5, 0));
}

/* They and their retries would take the memory that the OSD has for clients of all PGs. */
static void writes_do_not_wait_for_ever_when_too_few_are_left(void **state)
{
    (void)state;
    activate();
    grant_leases();
    client_write(1);
    answer_store(0, 0);
    world->osds[1].up = world->osds[2].up = false;
    world_publish();
    world_run(3000);
    assert_null(world->proposal);
    world_run(8000);
    assert_int_equal(proposed()->kind, META_PG_ROTATE);
}

static void a_late_sub_write_brings_nothing_back_on_a_joiner(void **state)
{
    (void)state;
    follow_osd_2();
    struct request *list = request(WIRE_LIST, net_endpoint_make(NET_OSD, 2), 6);
    put_u64(list->body + 16, osd_version(6, 2));
    put_u32(list->body + 28, 1);
    list->req.body.len = WIRE_LIST_SIZE;
    world_handle(&list->req);
    assert_true(sub_write(2, 6, osd_version(6, 1), 0)->answered);
    assert_int_equal(world->writes_count, 0);
}

static void a_joiner_is_told_what_is_stable(void **state)
{
    (void)state;
    activate();
    grant_leases();
    lose_osd_3();
    world_run(30);
    const uint8_t *body = call_to(WIRE_LIST, 3)->body.base;
    assert_true(get_u64(body + 16) >= osd_version(5, 0));
}

static void what_found_no_room_is_never_executed(void **state)
{
    (void)state;
    activate();
    world->log_free = (1 << 20) / 8;
    assert_int_equal(client_write(1)->status, -ENOSPC);
    world->log_free = 1 << 20;
    assert_int_equal(client_write(1)->status, -ENOSPC); /* the try that was held up */
    assert_int_equal(world->writes_count, 0);
    assert_false(client_write(2)->answered);
}

static void an_edge_is_not_copied_from_an_overtaken_write(void **state)
{
    (void)state;
    activate();
    grant_leases();
    const struct request *first = client_io(WIRE_OSD_WRITE, 1, 0, STORE_BLOCK);
    const struct request *second = client_io(WIRE_OSD_WRITE, 2, 0, STORE_BLOCK);
    answer_store(0, 0);
    answer(WIRE_SUB_WRITE, 2, 0, NULL, 0);
    answer(WIRE_SUB_WRITE, 3, -EPIPE, NULL, 0); /* the acknowledgement is lost */
    answer_write(1);
    assert_true(second->answered && !first->answered);

    client_io(WIRE_OSD_WRITE, 3, 512, 512);
    assert_non_null(world->read);
    assert_int_equal(world->writes_count, 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(an_edge_is_not_copied_from_an_overtaken_write),
        TEST(a_write_is_answered_when_all_members_have_it),
        TEST(writes_do_not_wait_for_ever_when_too_few_are_left),
        TEST(a_write_is_not_answered_before_our_own_store_has_it),
        TEST(a_member_that_refuses_connections_leaves_the_set_before_the_answer),
        TEST(a_write_in_flight_is_sent_again_under_the_new_epoch_with_its_old_version),
        TEST(the_answer_of_a_member_that_is_in_doubt_since_counts_no_more),
        TEST(versions_do_not_come_round),
        TEST(a_sub_write_out_of_order_is_refused),
        TEST(a_sub_write_behind_a_deletion_is_the_first_of_an_object),
        TEST(a_late_sub_write_does_not_bring_back_what_was_deleted),
        TEST(a_write_of_an_image_that_is_gone_comes_to_its_end),
        TEST(a_request_sent_again_is_executed_once),
        TEST(a_request_below_the_floor_is_never_executed),
        TEST(what_was_nothing_is_known_from_the_floor_on),
        TEST(an_object_with_many_dedup_records_lets_writes_wait),
        TEST(zeros_where_there_is_nothing_leave_no_record),
        TEST(zeros_that_leave_nothing_delete_the_object),
        TEST(a_deletion_is_alone),
        TEST(a_member_deletes_what_the_primary_does),
        TEST(a_member_that_is_full_and_leaves_is_full_no_more),
        TEST(what_may_use_the_reserve_is_written_while_there_is_one),
        TEST(that_a_member_was_full_holds_no_longer_than_its_lease),
        TEST(a_full_log_takes_only_what_is_there),
        TEST(what_is_said_to_be_left_is_what_writes_find),
        TEST(a_pool_over_its_quota_takes_what_takes_no_room),
        TEST(a_quota_that_is_raised_refuses_nothing_more),
        TEST(a_full_log_takes_zeros_that_pay_for_their_record),
        TEST(zeros_where_nothing_is_need_no_room),
        TEST(what_a_member_lacks_is_not_stable),
        TEST(what_our_own_store_lacks_is_not_stable),
        TEST(what_who_is_about_to_join_lacks_is_not_stable),
        TEST(what_who_is_about_to_leave_lacks_is_not_stable),
        TEST(a_deposed_primary_says_what_was_stable),
        TEST(a_primary_forgets_tombstones_too),
        TEST(tombstones_stay_for_who_is_away),
        TEST(a_late_sub_write_brings_nothing_back_on_a_joiner),
        TEST(a_joiner_is_told_what_is_stable),
        TEST(what_found_no_room_is_never_executed),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
