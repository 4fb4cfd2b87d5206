/* The lives of an OSD (R3, R4): restarts, disks that were put back, being declared dead, and being
 * too slow. */

#include "base/text.h"
#include "osd/floor.h"
#include "tests/unit/osd/osd_world.h"

/* ---- Starts ---- */

/* Its boot number comes round to the one that is registered, and the map that its node has does not
 * say yet that the life which had it is over. */
static void a_disk_that_was_put_back_is_not_taken_for_the_life_it_had(void **state)
{
    (void)state;
    assert_false(world->osd->registered);
    assert_true(world->osd->failed);
    assert_null(call_to(WIRE_QUERY, 2));
}

/* Whether they were acknowledged is for others to say, and the state remembers it until then. */
static void what_a_start_has_dropped_is_told_before_it_is_registered(void **state)
{
    (void)state;
    for (uint32_t tries = 0; tries < 2; tries++) {
        expect_proposal(META_PG_DOUBT, SELF);
        const struct meta_command *c = &world->proposal->command;
        assert_int_equal(c->pg_changes.changes_count,
                         1); /* the others are of a life before the last */
        assert_int_equal(c->pg_changes.changes[0].pg, PG_ID);
        assert_int_equal(c->pg_changes.changes[0].version, osd_version(4, 7));
        assert_int_equal(c->pg_changes.changes[0].osd_incarnation, 2);
        world_run(600);
        assert_int_equal(world->incarnation_to_be_up, 0);
        struct meta_call *call = world->proposal;
        world->proposal = NULL;
        call->result.code = tries == 0 ? -ETIMEDOUT : 0;
        call->done(call);
        world_run(600);
    }
    assert_null(world->proposal);
    assert_int_equal(world->incarnation_to_be_up, 3);
}

/* What the life before the last had dropped was looked at since, and our map does not know. */
static void the_state_is_told_in_which_life_each_dropped_write_was_made(void **state)
{
    static const struct store_drop told[] = {
        {PG_ID, 3ull << 32 | 2, 1}, {PG_ID, 4ull << 32 | 7, 2}, {PG_ID + 1, 2ull << 32 | 5, 1}};
    (void)state;
    expect_proposal(META_PG_DOUBT, SELF);
    const struct meta_command *c = &world->proposal->command;
    assert_int_equal(c->pg_changes.changes_count, COUNT_OF(told));
    for (uint32_t i = 0; i < COUNT_OF(told); i++) {
        assert_int_equal(c->pg_changes.changes[i].pg, told[i].pg);
        assert_int_equal(c->pg_changes.changes[i].version, told[i].version);
        assert_int_equal(c->pg_changes.changes[i].osd_incarnation, told[i].boot);
    }
}

static void answer_proposal_with(int code)
{
    struct meta_call *call = world->proposal;

    world->proposal = NULL;
    call->result.code = code;
    call->done(call);
    world_run(600);
}

/* The report of its dropped writes is under way, and its second incarnation is registered. */
static void a_discarded_log_is_reported_before_the_osd_registers(void **state)
{
    (void)state;
    expect_proposal(META_PG_DOUBT, SELF);
    world->opening->behind_boot = 2;
    answer_proposal_with(0);
    for (uint32_t tries = 0; tries < 2; tries++) {
        expect_proposal(META_PG_BEHIND, SELF);
        assert_int_equal(world->proposal->command.pg_changes.changes[0].osd_incarnation, 2);
        assert_int_equal(world->incarnation_to_be_up, 0);
        answer_proposal_with(tries == 0 ? -ETIMEDOUT : 0);
    }
    assert_null(world->proposal);
    assert_int_equal(world->incarnation_to_be_up, 3);
}

static void a_log_that_was_discarded_before_the_last_incarnation_is_not_reported(void **state)
{
    (void)state;
    expect_proposal(META_PG_DOUBT, SELF);
    world->opening->behind_boot = 1;
    answer_proposal_with(0);
    assert_null(world->proposal);
    assert_int_equal(world->incarnation_to_be_up, 3);
}

static void only_a_disk_that_no_pg_needs_may_discard_its_log(void **state)
{
    struct map_pg pg = {.id = PG_ID, .active = true, .set_count = 2, .set = {2, 3}};
    struct map m = world->map;
    (void)state;

    m.pgs = &pg;
    m.pgs_count = 1;
    assert_false(osd_is_dispensable(&m, SELF)); /* it is up */
    world->osds[SELF - 1].up = false;
    pg.stale[pg.stale_count++] = (struct map_stale){SELF, 7};
    assert_true(osd_is_dispensable(&m, SELF));
    pg.active = false;
    assert_false(osd_is_dispensable(&m, SELF));
    pg.stale_count = 0;
    assert_true(osd_is_dispensable(&m, SELF));
    pg.holders[pg.holders_count++] = SELF;
    assert_false(osd_is_dispensable(&m, SELF));
    pg.active = true;
    pg.set[pg.set_count++] = SELF;
    assert_false(osd_is_dispensable(&m, SELF));
}

/* The first map that it sees is from after that. */
static void start_after_its_pool_went(void)
{
    teardown(NULL);
    world_create();
    world->version = osd_version(4, 7);
    world->map.pools_count = world->map.pgs_count = world->map.images_count = 0;
}

static void what_is_left_of_a_pool_that_went_meanwhile_is_dropped(void **state)
{
    (void)state;
    start_after_its_pool_went();
    world_open(true, 1, 1);
    world_run(100);
    assert_int_equal(world->writes_count, 1);
    assert_int_equal(world->writes[0]->kind, STORE_PURGE);
}

static void only_a_deletion_makes_an_osd_walk_its_objects(void **state)
{
    static struct map_image images[2];

    (void)state;
    world_run(1000);
    images[0] = images[1] = world->image;
    images[1].id = images[1].root = world->map.image_last = IMAGE + 2;
    world->map.images = images;
    world->map.images_count = 2;
    world->list_gaps = 1; /* the next listing takes it */
    world_publish();
    world_run(100);
    assert_int_equal(world->list_gaps, 1);

    world->layer = images[1].id;
    images[1].id = images[1].root = ++world->map.image_last; /* one goes, and one comes */
    world_publish();
    world_run(100);
    assert_int_equal(world->list_gaps, 0);
}

/* The state was recovered from a node that had not heard of them. */
static void what_is_of_a_pool_and_an_image_that_nobody_knows_stays(void **state)
{
    (void)state;
    start_after_its_pool_went();
    world->map.image_last = IMAGE - 1;
    world_open(true, 1, 1);
    world_run(100);
    assert_int_equal(world->writes_count, 0);
}

/* A map may be older than the OSD that looks at it. */
static void the_class_in_the_map_tells_the_store_whether_its_disk_rotates(void **state)
{
    static const struct {
        const char *class;
        bool rotates;
    } steps[] = {{"hdd", true}, {"shelf-2", true}, {"ssd", false}, {"hdd", true}, {"nvme", false}};
    (void)state;

    for (uint32_t i = 0; i < COUNT_OF(steps); i++) {
        str_copy(world->osds[0].class, sizeof(world->osds[0].class), steps[i].class);
        world_publish();
        assert_int_equal(world->rotates, steps[i].rotates);
    }
}

static void who_was_removed_ends_and_who_is_not_in_the_map_yet_waits(void **state)
{
    (void)state;
    world->map.osds = &world->osds[SELF];
    world->map.osds_count--;
    world_publish();
    assert_false(world->osd->failed);
    world->map.osd_last = 3;
    world_publish();
    assert_true(world->osd->failed);
}

static void an_older_incarnation_is_refused(void **state)
{
    (void)state;
    world->osds[1].incarnation = 2;
    follow_osd_2();
    assert_int_equal(sub_write(2, 6, osd_version(6, 1), 0)->status, -ESTALE);
}

/* A member in another life than the one that was looked at is as good as gone: it may be back
 * before anybody misses it, and not with what it had. */
static void a_member_that_is_back_before_it_was_missed_leaves(void **state)
{
    (void)state;
    activate();
    grant_leases();
    world->osds[1].incarnation = 2;
    world_publish();
    assert_int_equal(proposed()->kind, META_PG_SHRINK);
    assert_int_equal(proposed()->set_count, 2);
    assert_int_equal(proposed()->set[1], 3);
    client_write(1);
    assert_null(call_to(WIRE_SUB_WRITE, 2));
    assert_non_null(call_to(WIRE_SUB_WRITE, 3));
}

/* ---- Declared dead, and alive ---- */

static void declare_dead(void)
{
    world->osds[SELF - 1].up = false;
    world->osds[SELF - 1].dead_incarnation = world->osds[SELF - 1].incarnation;
    world->pg.epoch++;
    world->pg.primary = 2;
    world->pg.active = false;
    world_publish();
}

static void lose_all_calls(void)
{
    for (size_t i = 0; i < world->calls_count; i++) {
        struct rpc_call *c = world->calls[i];
        world->calls[i] = NULL;
        if (c != NULL) {
            c->status = -EPIPE;
            c->done(c);
        }
    }
    world_run(25);
}

static void renew_store(uint32_t incarnation)
{
    struct store_renew *n = world->renewing;

    assert_non_null(n);
    world->renewing = NULL;
    n->incarnation = incarnation;
    n->done(n);
    world_run(25);
}

static void who_was_declared_dead_and_lives_comes_back_in_another_life(void **state)
{
    (void)state;
    activate();
    struct request *r = client_write(1);
    declare_dead();
    assert_int_equal(sub_write(2, 6, osd_version(6, 1), 0)->status, -EAGAIN);

    /* Not while anything of this life is on its way to a device or to others. */
    world_run(2000);
    assert_null(world->renewing);
    answer_store(0, 0);
    assert_true(r->answered);
    assert_int_equal(r->status, -EAGAIN);
    world_run(25);
    assert_null(world->renewing);
    lose_all_calls();
    assert_int_equal(world->incarnation_to_be_up, 0);
    renew_store(2);

    /* R3: nothing before it is registered. */
    assert_int_equal(world->incarnation_to_be_up, 2);
    assert_int_equal(sub_write(2, 6, osd_version(6, 1), 0)->status, -EAGAIN);
    world->osds[SELF - 1].up = true;
    world->osds[SELF - 1].incarnation = 2;
    world_publish();
    assert_false(sub_write(2, 6, osd_version(6, 1), world->version)->answered);
    answer_store(1, 0);
}

/* A firewall that goes on refusing must not make epochs without end. */
static bool may_defrag(void)
{
    return world->osd->opening.config.may_defrag(world->osd);
}

static void another_life_waits_for_data_that_is_being_moved(void **state)
{
    (void)state;
    activate();
    grant_leases();
    assert_true(may_defrag());
    world->store_moves = true;
    declare_dead();
    lose_all_calls();
    assert_false(may_defrag());
    world_run(2000);
    assert_null(world->renewing);
    world->store_moves = false;
    world_run(25);
    renew_store(2);
}

static void no_data_is_moved_while_a_copy_is_missing(void **state)
{
    (void)state;
    activate();
    grant_leases();
    lose_osd_3();
    assert_true(osd_leased(osd_pg_find(world->osd, world->pg.id)));
    assert_false(may_defrag());
}

static void who_is_the_missing_copy_moves_no_data(void **state)
{
    (void)state;
    follow_osd_2();
    world->pg.epoch++;
    world->pg.set[0] = world->pg.set[--world->pg.set_count];
    world_publish();
    world_run(2000);
    assert_false(map_pg_has(&world->pg, SELF) || may_defrag());
}

static void a_primary_that_is_cut_off_moves_no_data(void **state)
{
    (void)state;
    activate();
    keep_leases(2 * OSD_LEASE_MS);
    assert_true(may_defrag());
    world_run(OSD_LEASE_MS);
    assert_false(may_defrag());
}

static void a_member_that_is_cut_off_moves_no_data(void **state)
{
    (void)state;
    world->pg.active = true;
    follow_osd_2();
    world_run(2ull * OSD_LEASE_MS);
    assert_false(may_defrag());
    ask_for_lease(OSD_LEASE_MS, 0);
    assert_true(may_defrag());
}

static void who_has_failed_moves_no_data(void **state)
{
    (void)state;
    activate();
    grant_leases();
    osd_fail(world->osd, 0, "another node serves this disk");
    assert_false(may_defrag());
}

static void who_is_declared_dead_again_and_again_rests_longer(void **state)
{
    uint64_t rest_ms = 500;

    (void)state;
    for (uint32_t life = 1; life <= 14; life++) {
        declare_dead();
        lose_all_calls();
        world_run(rest_ms - rest_ms / 10);
        assert_null(world->renewing);
        world_run(rest_ms / 5);
        renew_store(life + 1);
        world->osds[SELF - 1].up = true;
        world->osds[SELF - 1].incarnation = life + 1;
        world_publish();
        rest_ms = rest_ms < 1024000 ? 2 * rest_ms : rest_ms;
    }
    world_run(620000); /* all was well for long */
    declare_dead();
    lose_all_calls();
    world_run(600);
    renew_store(16);
}

/* ---- Too slow ---- */

/* Writes of which OSD `slow` makes the last leg durable much later than the others. */
static void write_slowly(uint32_t from, uint32_t count, uint32_t slow)
{
    for (uint32_t seq = from; seq < from + count; seq++) {
        client_write(seq);
        answer_store(world->writes_count - 1, 0);
        answer(WIRE_SUB_WRITE, slow == 2 ? 3 : 2, 0, NULL, 0);
        world_run(100);
        answer(WIRE_SUB_WRITE, slow, 0, NULL, 0);
        world_run(1);
    }
}

static void the_time_that_we_stood_still_makes_no_member_late(void **state)
{
    (void)state;
    activate();
    grant_leases();
    client_write(1);
    answer_store(0, 0);
    answer(WIRE_SUB_WRITE, 2, 0, NULL, 0);
    sim_host_pause(world->host, 2 * NS_PER_S);
    world_run(2000 + OSD_SUBWRITE_MS / 2);
    assert_false(world->osd->proposing);
    world_run(OSD_SUBWRITE_MS);
    assert_int_equal(proposed()->kind, META_PG_SHRINK);
}

static void who_is_much_slower_than_the_others_leaves_and_comes_back_later(void **state)
{
    const struct meta_pg_change *c;
    (void)state;
    activate();
    grant_leases();
    for (uint32_t i = 0; i < 118 && world->proposal == NULL; i++)
        write_slowly(10 + i, 1, 3);
    c = proposed();
    assert_int_equal(c->kind, META_PG_SHRINK);
    assert_int_equal(c->set_count, 2);
    assert_int_equal(c->set[1], 2);
    answer_proposal();
    lose_osd_3();
    world_run(20000);
    assert_null(call_to(WIRE_LIST, 3)); /* it is up, and wanted, and left out */
    struct osd_status st;
    osd_status(world->osd, &st);
    assert_int_equal(st.slow_osd, 3);
    assert_true(st.slow_mean_ns > 10 * st.slow_usual_ns);
    world_run(12000);
    assert_non_null(call_to(WIRE_LIST, 3));
    osd_status(world->osd, &st);
    assert_int_equal(st.slow_osd, 0);
}

static void who_is_slow_comes_back_at_once_if_none_is_to_be_left_out(void **state)
{
    (void)state;
    activate();
    grant_leases();
    for (uint32_t i = 0; i < 118 && world->proposal == NULL; i++)
        write_slowly(10 + i, 1, 3);
    answer_proposal();
    lose_osd_3();
    world_run(1000);
    assert_null(call_to(WIRE_LIST, 3));
    world_set(SETTING_DISK_SLOW_OUT, 0);
    world_run(1000);
    assert_non_null(call_to(WIRE_LIST, 3));
}

static void a_slow_primary_hands_over_when_the_pg_is_calm(void **state)
{
    (void)state;
    activate();
    grant_leases();
    for (uint32_t i = 0; i < 118 && !osd_is_left_out(world->osd, SELF); i++) {
        client_write(10 + i);
        answer(WIRE_SUB_WRITE, 2, 0, NULL, 0);
        answer(WIRE_SUB_WRITE, 3, 0, NULL, 0);
        world_run(100);
        answer_store(world->writes_count - 1, 0);
        for (uint32_t k = 0; i == 80 && k <= OSD_EPOCHS_CALM; k++) {
            world->pg.epoch++;
            world_publish();
        }
    }
    assert_true(osd_is_left_out(world->osd, SELF));
    world_run(1000);
    assert_null(world->proposal);
    world_run(10000);
    assert_int_equal(proposed()->kind, META_PG_SWITCH);
}

static void who_is_slow_stays_when_too_few_would_be_left(void **state)
{
    (void)state;
    world->pool.min_size = 3;
    activate();
    grant_leases();
    write_slowly(10, 115, 3);
    assert_null(world->proposal);
}

static bool has_stopped;

static void on_stopped(struct loop_msg *msg)
{
    (void)msg;
    has_stopped = true;
}

static void an_osd_that_fails_while_it_stops_has_stopped(void **state)
{
    static struct loop_msg stopped = {.run = on_stopped};

    (void)state;
    activate();
    client_write(1);
    osd_stop(world->osd, world->loop, &stopped);
    world_run(30);
    assert_false(has_stopped);
    osd_device_gone(world->osd);
    world_run(30);
    assert_true(has_stopped);
}

static void the_last_of_many_disks_is_found_slow_too(void **state)
{
    (void)state;
    activate();
    for (uint32_t step = 0; step < 200 && !osd_is_left_out(world->osd, 110); step++) {
        for (uint32_t osd = 4; osd <= 110; osd++)
            osd_peer_took(world->osd, osd, (osd == 110 ? 500 : 1) * NS_PER_MS);
        world_run(100);
    }
    assert_true(osd_is_left_out(world->osd, 110));
}

static void floors_of_clients_that_have_ended_go_some_at_a_time(void **state)
{
    (void)state;
    activate();
    for (uint64_t pg = 0; pg < 1000; pg++) {
        osd_floor(world->osd, pg, CLIENT, 1);
        osd_floor(world->osd, pg, CLIENT + 1, 1);
    }
    world->map.client_last = CLIENT + 1;
    world_publish();
    assert_true(world->osd->floors.count > 1000);
    world_run(1000);
    assert_int_equal(world->osd->floors.count, 1000);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_disk_that_was_put_back_is_not_taken_for_the_life_it_had,
                                        setup_put_back, teardown),
        cmocka_unit_test_setup_teardown(what_a_start_has_dropped_is_told_before_it_is_registered,
                                        setup_restarted, teardown),
        cmocka_unit_test_setup_teardown(the_state_is_told_in_which_life_each_dropped_write_was_made,
                                        setup_restarted_with_an_old_map, teardown),
        cmocka_unit_test_setup_teardown(who_was_removed_ends_and_who_is_not_in_the_map_yet_waits,
                                        setup_restarted, teardown),
        cmocka_unit_test_setup_teardown(a_discarded_log_is_reported_before_the_osd_registers,
                                        setup_restarted, teardown),
        cmocka_unit_test_setup_teardown(
            a_log_that_was_discarded_before_the_last_incarnation_is_not_reported, setup_restarted,
            teardown),
        TEST(only_a_disk_that_no_pg_needs_may_discard_its_log),
        TEST(what_is_left_of_a_pool_that_went_meanwhile_is_dropped),
        TEST(what_is_of_a_pool_and_an_image_that_nobody_knows_stays),
        TEST(an_older_incarnation_is_refused),
        TEST(a_member_that_is_back_before_it_was_missed_leaves),
        TEST(the_class_in_the_map_tells_the_store_whether_its_disk_rotates),
        TEST(who_was_declared_dead_and_lives_comes_back_in_another_life),
        TEST(another_life_waits_for_data_that_is_being_moved),
        TEST(no_data_is_moved_while_a_copy_is_missing),
        TEST(who_is_the_missing_copy_moves_no_data),
        TEST(who_has_failed_moves_no_data),
        TEST(a_primary_that_is_cut_off_moves_no_data),
        TEST(a_member_that_is_cut_off_moves_no_data),
        TEST(who_is_declared_dead_again_and_again_rests_longer),
        TEST(the_time_that_we_stood_still_makes_no_member_late),
        TEST(who_is_much_slower_than_the_others_leaves_and_comes_back_later),
        TEST(who_is_slow_comes_back_at_once_if_none_is_to_be_left_out),
        TEST(a_slow_primary_hands_over_when_the_pg_is_calm),
        TEST(who_is_slow_stays_when_too_few_would_be_left),
        TEST(an_osd_that_fails_while_it_stops_has_stopped),
        TEST(the_last_of_many_disks_is_found_slow_too),
        TEST(only_a_deletion_makes_an_osd_walk_its_objects),
        TEST(floors_of_clients_that_have_ended_go_some_at_a_time),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
