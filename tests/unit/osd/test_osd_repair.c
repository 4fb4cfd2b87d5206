/* Objects that a device does not give back, and copies that differ. */

#include "tests/unit/osd/osd_world.h"

#include "osd/scrub/scrub.h"

/* ---- What a client reads ---- */

/* Another member's copy of the object: one block, of this version. */
static void answer_fetch(struct rpc_call *c, uint64_t version)
{
    uint8_t state[WIRE_STATE_SIZE + 8] = {0};

    memset(c->data_buf, 3, STORE_BLOCK);
    put_u64(state, IMAGE);
    put_u64(state + 16, version);
    put_u32(state + 28, 1);
    put_u64(state + 40, UINT64_MAX);
    put_u64(state + 48, 1);
    put_u32(state + WIRE_STATE_SIZE, crc32c_block(IMAGE, 0, 0, c->data_buf, STORE_BLOCK));
    c->reply_data_len = STORE_BLOCK;
    answer(WIRE_FETCH, (uint32_t)net_endpoint_id(c->to), 0, state, sizeof(state));
    world_run(1);
}

static void fail_read(void)
{
    struct store_read *sr = world->read;

    assert_non_null(sr);
    world->read = NULL;
    sr->version = world->version;
    sr->result = -EBADMSG;
    sr->done(sr);
    world_run(1);
}

/* Fails a repair's fetch, and then the salvage of single blocks. Former members are not reached. */
static void fail_repair(void)
{
    for (;;) {
        const uint32_t osd = call_to(WIRE_FETCH, 2) != NULL ? 2 : 3;
        if (world->read != NULL)
            fail_read();
        else if (call_to(WIRE_FETCH, osd) != NULL)
            answer(WIRE_FETCH, osd, map_pg_has(&world->pg, osd) ? -EBADMSG : -EPIPE, NULL, 0);
        else
            break;
    }
    world_forget_answered_calls();
}

static struct rpc_call *read_what_is_rotten(void)
{
    activate();
    grant_leases();
    world->version = osd_version(4, 7);
    struct request *r = client_io(WIRE_OSD_READ, 0, 0, STORE_BLOCK);
    fail_read();
    assert_int_equal(r->status, -EAGAIN);
    struct rpc_call *fetch = call_to(WIRE_FETCH, 2);
    assert_non_null(fetch);
    return fetch;
}

static void what_our_device_does_not_give_back_comes_from_another_member(void **state)
{
    (void)state;
    answer_fetch(read_what_is_rotten(), osd_version(4, 7));
    assert_int_equal(world->writes_count, 1);
    assert_int_equal(world->writes[0]->kind, STORE_REPLACE);
    assert_int_equal(world->writes[0]->version, osd_version(4, 7));
    struct request *w = client_write(1);
    assert_int_equal(world->writes_count, 1); /* not while the copy is under way */
    answer_store(0, 0);
    assert_int_equal(world->writes_count, 2);
    assert_false(w->answered);
}

static void a_recovery_that_fails_for_bit_rot_does_not_end_the_repair(void **state)
{
    (void)state;
    activate();
    world->version = osd_version(4, 7);
    lose_osd_3();
    world_run(30);
    answer_list(3, 0);
    world_run(30);
    struct store_read *sr = world->read;
    assert_non_null(sr); /* to copy it to OSD 3 */
    world->read = NULL;
    sr->result = -EBADMSG;
    sr->done(sr);
    world_run(100);
    assert_non_null(call_to(WIRE_FETCH, 2));
}

/* Each time another member is asked; a device's error may pass, so all of them three times. */
static void what_no_member_gives_back_is_an_error_of_the_read(void **state)
{
    (void)state;
    read_what_is_rotten();
    for (uint32_t i = 0; i < 6; i++) {
        fail_repair();
        struct request *r = client_io(WIRE_OSD_READ, 0, 0, STORE_BLOCK);
        fail_read();
        assert_int_equal(r->status, i < 5 ? -EAGAIN : -ENODATA);
        assert_non_null(call_to(WIRE_FETCH, i % 2 == 0 ? 3 : 2));
    }
}

static int read_alone(int error)
{
    struct request *r = client_io(WIRE_OSD_READ, 0, 0, STORE_BLOCK);
    struct store_read *sr = world->read;
    world->read = NULL;
    sr->result = error;
    sr->done(sr);
    world_run(1);
    return r->status;
}

static void of_many_lost_objects_that_are_read_in_turn_each_is_an_error(void **state)
{
    const uint32_t count = 3 * OSD_BAD_MAX;
    uint32_t ended = 0;

    (void)state;
    activate();
    world->version = osd_version(4, 7);
    for (uint32_t i = 0; i < 30 * count; i++) {
        const struct store_id id = {IMAGE, i % count};
        if ((ended >> id.object & 1) == 0 &&
            osd_repair_start(osd_pg_find(world->osd, PG_ID), &id) == -ENODATA)
            ended |= 1u << id.object;
        world_run(1);
        fail_repair();
    }
    assert_int_equal(ended, (1u << count) - 1);
}

static void what_was_lost_and_is_overwritten_is_not_lost_when_it_rots_here(void **state)
{
    const struct store_id id = {IMAGE, 0};

    (void)state;
    pages.is_cold = false; /* a read has pinned it */
    activate();
    struct osd_pg *pg = osd_pg_find(world->osd, PG_ID);
    world->version = osd_version(4, 7);
    for (uint32_t i = 0; i < 6; i++) {
        assert_int_equal(osd_repair_start(pg, &id), -EAGAIN);
        world_run(1);
        fail_repair();
    }
    world_run(11000);
    assert_int_equal(osd_repair_start(pg, &id), -ENODATA);
    world_run(1);
    fail_repair();
    world->version++;
    world_run(11000);
    assert_int_equal(osd_repair_start(pg, &id), -EAGAIN);
}

static void activate_alone(void)
{
    world->pool.replicas = world->pool.min_size = 1;
    world->pg.set_count = world->pg.target_count = 1;
    world->pg.epoch = 6;
    world_publish();
    world_run(30);
    assert_int_equal(proposed()->kind, META_PG_ACTIVATE);
    answer_proposal();
    world->pg.active = true;
    world->pg.activated = world->pg.epoch;
    world_publish();
    world_run(30);
}

/* Then its node ends the OSD, and the client waits until the disk is back, however long that takes. */
static void who_is_alone_loses_nothing_while_the_device_is_gone(void **state)
{
    (void)state;
    activate_alone();
    assert_int_equal(read_alone(-EBADMSG), -ENODATA);
    assert_int_equal(read_alone(-EIO), -ENODATA);
    world->store_failed = true;
    for (uint32_t minute = 0; minute < 3; minute++) {
        assert_int_equal(read_alone(-EIO), -EAGAIN);
        world_run(60000);
    }
}

/* Its node is being restarted, say. An error would end the guest's file system, though nothing is lost. */
static void who_has_just_left_is_waited_for_before_a_read_fails(void **state)
{
    (void)state;
    world->pool.min_size = 1;
    activate();
    world->osds[1].up = false;
    world->pg.set_count = world->pg.target_count = world->pg.stale_count = 1;
    world->pg.stale[0] = (struct map_stale){.osd = 2};
    world->pg.epoch = 6;
    world_publish();
    world_run((OSD_RETURN_S - 1) * 1000ull);
    assert_int_equal(read_alone(-EBADMSG), -EAGAIN);
    world_run(2000);
    assert_int_equal(read_alone(-EBADMSG), -ENODATA);
}

static void who_has_what_a_client_cannot_read_comes_back_in_a_pause_too(void **state)
{
    (void)state;
    world->pool.min_size = 1;
    activate();
    world_set(SETTING_PAUSE_RECOVERY, 1);
    world->pg.set_count = world->pg.stale_count = 1;
    world->pg.target_count = 2;
    world->pg.stale[0] = (struct map_stale){.osd = 2};
    world->pg.epoch = 6;
    world_publish();
    world_run(2000ull * OSD_CATCH_UP_S);
    assert_null(call_to(WIRE_LIST, 2));
    assert_int_equal(read_alone(-EBADMSG), -EAGAIN);
    world_run(100);
    assert_non_null(call_to(WIRE_LIST, 2));
}

static void grant_leases_for(uint64_t ms)
{
    for (uint64_t passed = 0; passed < ms; passed += 50) {
        world_run(50);
        for (uint32_t osd = 2; osd <= 3; osd++) {
            if (call_to(WIRE_LEASE, osd) != NULL)
                answer_lease(osd, 1);
        }
    }
}

/* Epoch 6: OSD 3 has left S, and is up. OSD 2 is asked in vain, again and again. */
static void read_what_only_osd_3_has(uint32_t seconds)
{
    activate();
    world->version = osd_version(4, 7);
    world->pg.target_count = 2;
    world->pg.stale_count = 1;
    world->pg.stale[0] = (struct map_stale){.osd = 3};
    lose_osd_3();
    for (uint32_t i = 0; i < seconds; i++) {
        grant_leases_for(1000);
        assert_int_equal(read_alone(-EBADMSG), -EAGAIN);
        assert_non_null(call_to(WIRE_FETCH, 2));
        fail_repair();
    }
}

static void who_is_back_is_waited_for_longer_and_asked_before_a_read_fails(void **state)
{
    (void)state;
    read_what_only_osd_3_has(OSD_RETURN_S + 5);
    world->pg.epoch = 7;
    world->pg.set_count = world->pg.target_count = 3;
    world->pg.stale_count = 0;
    world_publish();
    osd_pg_admit(osd_pg_find(world->osd, PG_ID), 3, world->osds[2].incarnation);
    grant_leases_for(500);
    assert_int_equal(read_alone(-EBADMSG), -EAGAIN);
}

/* One map shows that OSD 2 has left, and that OSD 3 is back. */
static void who_comes_in_place_of_another_is_asked_before_a_read_fails(void **state)
{
    (void)state;
    read_what_only_osd_3_has(5);
    world->pg.epoch = 8;
    world->pg.set[1] = world->pg.target[1] = 3;
    world->pg.stale_count = 0;
    world_publish();
    osd_pg_admit(osd_pg_find(world->osd, PG_ID), 3, world->osds[2].incarnation);
    grant_leases_for(500);
    assert_int_equal(read_alone(-EBADMSG), -EAGAIN);
}

static void a_repair_takes_no_other_version_than_our_own(void **state)
{
    (void)state;
    answer_fetch(read_what_is_rotten(), osd_version(4, 8));
    assert_int_equal(world->writes_count, 0);
    world_run(30);
    assert_non_null(call_to(WIRE_COMPARE, 2)); /* one of us has lost a write */
}

/* ---- What scrub finds ---- */

static void scrub_finds_a_bad_block(void)
{
    struct store_id id = {IMAGE, 0};
    const struct store_config *c = &world->opening->config;

    c->scrub_bad(c->arg, &id, PG_ID, 0, -EBADMSG);
    c->scrub_bad(c->arg, &id, PG_ID, 1, -EBADMSG); /* another one of it */
    world_run(30);
}

static uint64_t repaired(void)
{
    struct osd_status st;

    osd_status(world->osd, &st);
    return st.repaired_objects_total;
}

static void what_scrub_finds_is_repaired_by_the_primary(void **state)
{
    (void)state;
    activate();
    world->version = osd_version(4, 7);
    scrub_finds_a_bad_block();
    answer_fetch(call_to(WIRE_FETCH, 2), osd_version(4, 7));
    assert_int_equal(world->writes_count, 1);
    assert_int_equal(world->writes[0]->kind, STORE_REPLACE);
    answer_store(0, 0);
    world_run(5000);
    assert_int_equal(repaired(), 1);
    assert_int_equal(world->writes_count, 1);
    assert_null(call_to(WIRE_FETCH, 3));
}

/* One after the other is asked, a second apart, for as long as it makes sense. */
static void what_scrub_finds_is_repaired_by_a_member_too(void **state)
{
    (void)state;
    world->version = osd_version(4, 7);
    follow_osd_2();
    scrub_finds_a_bad_block();
    struct rpc_call *fetch = call_to(WIRE_FETCH, 2);
    assert_non_null(fetch);
    answer_fetch(fetch, osd_version(4, 8)); /* we do not have that write yet */
    assert_int_equal(world->writes_count, 0);
    world_run(500);
    assert_null(call_to(WIRE_FETCH, 3));
    world_run(600);
    assert_non_null(call_to(WIRE_FETCH, 3));
    fail_repair();
    world_run(1100);
    answer_fetch(call_to(WIRE_FETCH, 2), osd_version(4, 7));
    assert_int_equal(world->writes_count, 1);
    assert_int_equal(world->writes[0]->kind, STORE_REPLACE);
    assert_int_equal(world->writes[0]->version, osd_version(4, 7));
    answer_store(0, 0);
    world_run(5000);
    assert_int_equal(repaired(), 1);
    assert_int_equal(world->writes_count, 1);
}

static void others_fail_too(uint32_t seconds)
{
    for (uint32_t i = 0; i < seconds * 10; i++) {
        fail_repair();
        world_run(100);
    }
}

static void a_loss_is_told_once_each_time_it_is_found(void **state)
{
    (void)state;
    world->version = osd_version(4, 7);
    world->losses_to_refuse = 2;
    follow_osd_2();
    scrub_finds_a_bad_block();
    others_fail_too(3);
    assert_int_equal(world->losses_told, 0);
    others_fail_too(12);
    assert_int_equal(world->losses_told, 1);
    scrub_finds_a_bad_block();
    others_fail_too(70);
    assert_int_equal(world->losses_told, 2);

    /* It was overwritten, and rots here alone. */
    scrub_finds_a_bad_block();
    answer_fetch(call_to(WIRE_FETCH, call_to(WIRE_FETCH, 2) != NULL ? 2 : 3), osd_version(4, 7));
    answer_store(0, 0);
    world_run(3000);
    assert_int_equal(repaired(), 1);
    assert_int_equal(world->losses_told, 2);
}

static void what_has_no_other_copy_leaves_room_for_other_repairs(void **state)
{
    (void)state;
    activate_alone();
    world->version = osd_version(6, 1);
    for (uint64_t object = 0; object < OSD_ROTTEN_MAX; object++)
        osd_repair_note(world->osd, &(struct store_id){IMAGE, object}, PG_ID);
    world_run(70000);
    assert_int_equal(world->losses_told, OSD_ROTTEN_MAX);
    assert_int_equal(world->osd->rotten_count, OSD_ROTTEN_MAX / 2);
}

static void what_scrub_found_and_is_gone_is_not_repaired(void **state)
{
    (void)state;
    pages.is_cold = false; /* otherwise only a repair finds that out */
    follow_osd_2();
    world->version = 0;
    scrub_finds_a_bad_block();
    world->version = osd_version(6, 1);
    world_run(3000);
    assert_null(call_to(WIRE_FETCH, 2));
    assert_null(call_to(WIRE_FETCH, 3));
}

/* Who is not of S asks nobody: what it holds counts for nothing. */
static void only_a_member_repairs(void **state)
{
    (void)state;
    world->pg.set_count = 2;
    world->pg.set[0] = 2;
    world->pg.set[1] = 3;
    world->version = osd_version(4, 7);
    follow_osd_2();
    scrub_finds_a_bad_block();
    world_run(3000);
    assert_null(call_to(WIRE_FETCH, 2));
    assert_null(call_to(WIRE_FETCH, 3));
}

/* ---- Copies that differ ---- */

/* OSD 2, the primary, has an object with this digest. Is ours another one? */
static uint64_t compared(uint64_t digest)
{
    struct request *r = request(WIRE_COMPARE, net_endpoint_make(NET_OSD, 2), world->pg.epoch);

    put_u32(r->body, 1);
    put_u64(r->body + 8, IMAGE);
    put_u64(r->body + 24, world->version);
    put_u64(r->body + 32, digest);
    r->req.body.len = WIRE_COMPARE_HEAD + WIRE_COMPARE_ITEM;
    world_handle(&r->req);
    world_run(1);
    assert_true(r->answered);
    assert_int_equal(r->status, 0);
    assert_int_equal(get_u64(r->answer + 8), world->version);
    return get_u64(r->answer);
}

/* Only what is settled counts as another one. */
static void what_differs_is_told(void **state)
{
    (void)state;
    world->pg.primary = 2;
    world->pg.epoch = world->pg.activated = 6;
    world->pg.active = true;
    world_publish();
    world->version = osd_version(4, 7);
    assert_int_equal(compared(world->version + STORE_DIGEST_MIN), 0);
    assert_int_equal(compared(world->version + STORE_DIGEST_MIN + 1), 1);
    world->version = osd_version(6, 1); /* above W */
    assert_int_equal(compared(77), 0);
    world->version = 0;
    assert_int_equal(compared(STORE_DIGEST_NOTHING), 0);
    assert_int_equal(compared(77), 1);
}

static void use_has_begun(struct osd_use *u)
{
    (void)u;
}

static void what_is_only_being_read_is_compared(void **state)
{
    struct osd_use use = {.kind = OSD_USE_READ, .len = STORE_BLOCK, .begin = use_has_begun};

    (void)state;
    world->pg.primary = 2;
    world->pg.epoch = world->pg.activated = 6;
    world->pg.active = true;
    world_publish();
    world->version = osd_version(4, 7);
    osd_use_start(osd_pg_find(world->osd, PG_ID), &(struct store_id){IMAGE, 0}, &use);
    assert_int_equal(compared(77), 1);
    osd_use_end(&use);
    use.kind = OSD_USE_COPY;
    osd_use_start(osd_pg_find(world->osd, PG_ID), &(struct store_id){IMAGE, 0}, &use);
    assert_int_equal(compared(77), 0);
    osd_use_end(&use);
}

/* A push that mends names what it replaces. */
static void a_mending_push_that_comes_late_changes_nothing(void **state)
{
    (void)state;
    world->version = osd_version(4, 7);
    uint64_t digest = world->version + STORE_DIGEST_MIN;
    struct request *r = push_how(6, 1, WIRE_PUSH_MEND, digest - 1);
    assert_int_equal(r->status, -EAGAIN); /* clients have written meanwhile */
    assert_int_equal(world->writes_count, 0);
    assert_false(push_how(6, 2, WIRE_PUSH_MEND, digest)->answered);
    assert_int_equal(world->writes_count, 1);
    assert_int_equal(world->writes[0]->kind, STORE_REPLACE);
    answer_store(0, 0);
}

/* ---- Objects that are written all the time ---- */

static void an_overtaken_repair_has_writes_held_back(void **state)
{
    (void)state;
    world->version = osd_version(4, 7);
    world->pg.active = true;
    follow_osd_2();
    scrub_finds_a_bad_block();
    answer_fetch(call_to(WIRE_FETCH, 2), osd_version(4, 8));
    world_run(1100);
    assert_null(call_to(WIRE_FETCH, 3));
    answer(WIRE_HOLD, 2, 0, NULL, 0);
    answer_fetch(call_to(WIRE_FETCH, 3), osd_version(4, 7));
    assert_null(call_to(WIRE_HOLD, 2));
    answer_store(0, 0);
    assert_int_equal(repaired(), 1);
    assert_int_equal(get_u64((const uint8_t *)call_to(WIRE_HOLD, 2)->body.base + 16), 0);
}

static struct request *hold(uint32_t member, bool holds)
{
    struct request *r = request(WIRE_HOLD, net_endpoint_make(NET_OSD, member), world->pg.epoch);

    put_u64(r->body, IMAGE);
    put_u64(r->body + 16, holds);
    r->req.body.len = WIRE_HOLD_SIZE;
    world_handle(&r->req);
    world_run(1);
    return r;
}

static void a_hold_ends_by_release_timeout_or_a_new_primary(void **state)
{
    (void)state;
    activate();
    client_write(1);
    const struct request *r = hold(2, true);
    client_write(2);
    assert_false(r->answered);
    answer_write(0);
    assert_true(r->answered && r->status == 0);
    assert_int_equal(hold(3, true)->status, -EBUSY);
    hold(3, false);
    assert_int_equal(world->writes_count, 1);
    hold(2, false);
    answer_write(1);

    hold(3, true);
    client_write(3);
    world_run(1400);
    assert_int_equal(world->writes_count, 2);
    world_run(200);
    assert_int_equal(world->writes_count, 3);

    r = hold(2, true);
    follow_osd_2();
    assert_int_equal(r->status, -EAGAIN);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(what_our_device_does_not_give_back_comes_from_another_member),
        TEST(a_recovery_that_fails_for_bit_rot_does_not_end_the_repair),
        TEST(what_no_member_gives_back_is_an_error_of_the_read),
        TEST(of_many_lost_objects_that_are_read_in_turn_each_is_an_error),
        TEST(what_was_lost_and_is_overwritten_is_not_lost_when_it_rots_here),
        TEST(who_is_alone_loses_nothing_while_the_device_is_gone),
        TEST(who_has_just_left_is_waited_for_before_a_read_fails),
        TEST(who_has_what_a_client_cannot_read_comes_back_in_a_pause_too),
        TEST(who_is_back_is_waited_for_longer_and_asked_before_a_read_fails),
        TEST(who_comes_in_place_of_another_is_asked_before_a_read_fails),
        TEST(a_repair_takes_no_other_version_than_our_own),
        TEST(what_scrub_finds_is_repaired_by_the_primary),
        TEST(what_scrub_finds_is_repaired_by_a_member_too),
        TEST(an_overtaken_repair_has_writes_held_back),
        TEST(a_hold_ends_by_release_timeout_or_a_new_primary),
        TEST(a_loss_is_told_once_each_time_it_is_found),
        TEST(what_has_no_other_copy_leaves_room_for_other_repairs),
        TEST(what_scrub_found_and_is_gone_is_not_repaired),
        TEST(only_a_member_repairs),
        TEST(what_differs_is_told),
        TEST(what_is_only_being_read_is_compared),
        TEST(a_mending_push_that_comes_late_changes_nothing),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
