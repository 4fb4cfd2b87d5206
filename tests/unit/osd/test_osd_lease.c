/* Reads and the leases they need (R7), grants that a new primary waits for (R6a), and members that
 * do not answer. */

#include "tests/unit/osd/osd_world.h"

/* ---- Reads ---- */

static void a_read_needs_a_lease_of_every_member(void **state)
{
    (void)state;
    activate();
    assert_int_equal(client_io(WIRE_OSD_READ, 0, 0, STORE_BLOCK)->status, -EAGAIN);
    grant_leases();
    struct request *r = client_io(WIRE_OSD_READ, 0, 0, STORE_BLOCK);
    assert_false(r->answered);
    assert_non_null(world->read);
    struct store_read *sr = world->read;
    world->read = NULL;
    sr->done(sr);
    world_run(1);
    assert_int_equal(r->status, 0);

    world_run(3100); /* nobody renews */
    assert_int_equal(client_io(WIRE_OSD_READ, 0, 0, STORE_BLOCK)->status, -EAGAIN);
}

/* GROW may be in the state before we hear of it. */
static void a_read_needs_a_lease_of_who_is_about_to_join(void **state)
{
    (void)state;
    bring_up_to_date();
    assert_int_equal(client_io(WIRE_OSD_READ, 0, 0, STORE_BLOCK)->status, -EAGAIN);
    answer_lease(3, 1);
    assert_false(client_io(WIRE_OSD_READ, 0, 0, STORE_BLOCK)->answered);
    answer_read();
}

/* R7: who grants it counts from when the request came, which may be as early as when it was sent.
 */
static void a_lease_runs_from_when_it_was_asked_for(void **state)
{
    (void)state;
    activate();
    world_run(30);
    world_run(2000); /* the answers take so long */
    grant_leases();
    struct request *r = client_io(WIRE_OSD_READ, 0, 0, STORE_BLOCK);
    answer_read();
    assert_int_equal(r->status, 0);
    world_run(1100);
    assert_int_equal(client_io(WIRE_OSD_READ, 0, 0, STORE_BLOCK)->status, -EAGAIN);
}

/* Both were asked in epoch 5. Since then OSD 2 has led; what they promised us was over with that.
 */
static void a_lease_of_an_earlier_reign_does_not_count(void **state)
{
    (void)state;
    activate();
    world_run(30);
    world->pg.primary = 2;
    world->pg.epoch = world->pg.activated = 6;
    world_publish();
    world->pg.primary = SELF;
    world->pg.epoch = 7;
    world->pg.active = false;
    world_publish();
    activate();
    grant_leases();
    assert_int_equal(client_io(WIRE_OSD_READ, 0, 0, STORE_BLOCK)->status, -EAGAIN);
    world_run(600);
    grant_leases(); /* those of epoch 7 */
    assert_false(client_io(WIRE_OSD_READ, 0, 0, STORE_BLOCK)->answered);
    answer_read();
}

/* The members have granted it, maybe: the next primary would wait until it has run out. */
static void a_lease_that_is_on_its_way_is_given_back_too(void **state)
{
    (void)state;
    activate();
    world_run(30);
    assert_non_null(call_to(WIRE_LEASE, 2));
    assert_non_null(call_to(WIRE_LEASE, 3));
    world->pg.primary = 2;
    world->pg.epoch = 6;
    world->pg.active = false;
    world_publish();
    assert_non_null(call_to(WIRE_RELEASE, 2));
    assert_non_null(call_to(WIRE_RELEASE, 3));
}

/* ---- Leases of many PGs ---- */

enum { MANY_PGS = 5000, MESSAGE_PGS = 2048 };

/* We lead so many more, in another pool. */
static struct map_pg *lead_many(uint32_t count)
{
    static struct map_pool pools[2];
    struct map_pg *pgs = mem_zalloc((1 + (size_t)count) * sizeof(*pgs));

    pools[0] = pools[1] = world->pool;
    pools[1].id = 2;
    pools[1].pg_count = count;
    pgs[0] = world->pg;
    for (uint32_t i = 1; i <= count; i++) {
        pgs[i] = world->pg;
        pgs[i].id = 2ull << 32 | (i - 1);
        pgs[i].active = true;
        pgs[i].activated = pgs[i].epoch;
    }
    world->map.pools = pools;
    world->map.pools_count = 2;
    world->map.pgs = pgs;
    world->map.pgs_count = 1 + count;
    world_publish();
    for (uint32_t i = 0; i < count; i++)
        osd_pg_find(world->osd, 2ull << 32 | i)->acting = true;
    return pgs;
}

/* The next message to it, which may be about no more than an OSD takes. Returns about how many. */
static uint32_t grant_next(uint32_t osd)
{
    uint8_t grants[MESSAGE_PGS / 4];
    const struct rpc_call *c = call_to(WIRE_LEASE, osd);

    assert_non_null(c);
    uint32_t count = get_u32(c->body.base);
    assert_in_range(count, 1, MESSAGE_PGS);
    assert_int_equal(c->body.len, WIRE_LEASE_HEAD + WIRE_LEASE_ITEM * (size_t)count);
    memset(grants, 0x55, sizeof(grants));
    answer(WIRE_LEASE, osd, 0, grants, (count + 3) / 4);
    return count;
}

static uint32_t grant_all(uint32_t osd)
{
    uint32_t count = 0;

    while (call_to(WIRE_LEASE, osd) != NULL)
        count += grant_next(osd);
    return count;
}

static void each_pg_gets_its_leases_however_many_we_lead(void **state)
{
    (void)state;
    struct map_pg *pgs = lead_many(MANY_PGS);

    for (int period = 0; period < 8; period++) { /* more than a lease lasts */
        world_run(500);
        assert_int_equal(grant_all(2), MANY_PGS);
        assert_int_equal(grant_all(3), MANY_PGS);
    }
    for (uint32_t i = 0; i < MANY_PGS; i++)
        assert_true(osd_leased(osd_pg_find(world->osd, 2ull << 32 | i)));
    free(pgs);
}

static void what_a_period_leaves_over_is_not_buried_by_the_next(void **state)
{
    (void)state;
    struct map_pg *pgs = lead_many(MESSAGE_PGS + 50);

    world_run(500);
    for (int period = 0; period < 16; period++) {
        world_run(500);
        grant_next(2);
        grant_next(3);
    }
    for (uint32_t i = 0; i < MESSAGE_PGS + 50; i++)
        assert_true(osd_leased(osd_pg_find(world->osd, 2ull << 32 | i)));
    free(pgs);
}

/* There is always one of another epoch in the queue when a period begins. */
static void who_changes_all_the_time_costs_the_others_no_lease(void **state)
{
    (void)state;
    struct map_pg *pgs = lead_many(100);
    const struct osd_pg *restless = osd_pg_find(world->osd, 2ull << 32);

    world_run(500);
    for (int period = 0; period < 16; period++) {
        osd_lease_want(restless);
        world_run(500);
        grant_next(2);
        grant_next(3);
    }
    assert_true(osd_leased(osd_pg_find(world->osd, 2ull << 32 | 50)));
    free(pgs);
}

/* Its reads would wait for the next period otherwise. */
static void a_pg_that_begins_while_others_ask_has_its_leases_at_once(void **state)
{
    (void)state;
    struct map_pg *pgs = lead_many(1);

    world_run(500);
    assert_non_null(call_to(WIRE_LEASE, 2));
    activate();
    pgs[0] = world->pg;
    world_publish();
    for (uint32_t osd = 2; osd <= 3; osd++) {
        assert_int_equal(grant_next(osd), 1);
        assert_int_equal(grant_next(osd), 1); /* and not for the other one again */
    }
    assert_false(client_io(WIRE_OSD_READ, 0, 0, STORE_BLOCK)->answered);
    answer_read();
    free(pgs);
}

/* An answer that says no, or none at all, is not asked for again before the next period. */
static void who_refuses_is_not_asked_again_at_once(void **state)
{
    (void)state;
    struct map_pg *pgs = lead_many(MANY_PGS);

    world_run(500);
    answer(WIRE_LEASE, 2, -ECONNREFUSED, NULL, 0);
    world_run(30);
    assert_null(call_to(WIRE_LEASE, 2));
    world_run(500);
    assert_int_equal(grant_all(2), MANY_PGS);
    free(pgs);
}

/* Another may lead by the time that its turn comes. */
static void a_read_that_waited_longer_than_the_lease_is_refused(void **state)
{
    (void)state;
    activate();
    grant_leases();
    client_write(1);
    struct request *r = client_io(WIRE_OSD_READ, 0, 0, STORE_BLOCK);
    world_run(3100);
    world_run(30); /* the late sub-writes are sent again */
    assert_false(r->answered);
    answer_write(0);
    assert_null(world->read);
    assert_true(r->answered);
    assert_int_equal(r->status, -EAGAIN);
}

static void a_read_waits_for_the_write_of_its_range(void **state)
{
    (void)state;
    activate();
    grant_leases();
    client_write(1);
    struct request *r = client_io(WIRE_OSD_READ, 0, 0, STORE_BLOCK);
    assert_null(world->read);
    answer_store(0, 0);
    answer(WIRE_SUB_WRITE, 2, 0, NULL, 0);
    assert_null(world->read);
    answer(WIRE_SUB_WRITE, 3, 0, NULL, 0);
    assert_non_null(world->read);
    assert_false(r->answered);
    world->read->done(world->read);
    world_run(1);
    assert_true(r->answered);
}

static void a_read_waits_for_the_merge_of_its_range(void **state)
{
    (void)state;
    activate();
    grant_leases();
    client_io(WIRE_OSD_WRITE, 1, 512, 512);
    struct store_read *edge = world->read;
    world->read = NULL;
    struct request *r = client_io(WIRE_OSD_READ, 0, 0, STORE_BLOCK);
    assert_null(world->read); /* else it could find what is not on every member yet */
    world->read = edge;
    answer_read();
    assert_int_equal(world->writes_count, 1);
    answer_store(0, 0);
    answer(WIRE_SUB_WRITE, 2, 0, NULL, 0);
    assert_null(world->read);
    answer(WIRE_SUB_WRITE, 3, 0, NULL, 0);
    answer_read();
    assert_int_equal(r->status, 0);
}

static void a_merge_waits_for_a_read_of_its_range(void **state)
{
    (void)state;
    activate();
    grant_leases();
    struct request *r = client_io(WIRE_OSD_READ, 0, 0, STORE_BLOCK);
    struct store_read *sr = world->read;
    world->read = NULL;
    client_io(WIRE_OSD_WRITE, 1, 512, 512);
    assert_null(world->read);
    world->read = sr;
    answer_read();
    assert_int_equal(r->status, 0);
    assert_non_null(world->read);
}

/* ---- What we have granted ---- */

/* It is gone after that, and we are to take over. */
static void grant_and_take_over(uint32_t ms)
{
    world->pg.active = true;
    follow_osd_2();
    assert_int_equal(ask_for_lease(ms, 0)->status, 0);
    world->calls_count = 0;
    world->osds[1].up = false;
    world->pg.primary = SELF;
    world->pg.epoch = 7;
    world->pg.active = false;
    world_publish();
}

static void a_grant_is_waited_for_before_the_next_reign(void **state)
{
    (void)state;
    grant_and_take_over(3000);
    world_run(2900);
    assert_null(call_to(WIRE_QUERY, 3));
    world_run(300);
    assert_non_null(call_to(WIRE_QUERY, 3));
}

/* Its settings may be others than ours. */
static void a_grant_is_waited_for_as_long_as_its_holder_uses_it(void **state)
{
    (void)state;
    grant_and_take_over(1000);
    world_run(900);
    assert_null(call_to(WIRE_QUERY, 3));
    world_run(200);
    assert_non_null(call_to(WIRE_QUERY, 3));
}

static void no_grant_is_waited_for_when_its_holder_is_dead(void **state)
{
    (void)state;
    a_grant_is_waited_for_before_the_next_reign(state);
    world->calls_count = 0;
    world->osds[1].dead_incarnation = 1;
    world->pg.epoch = 8;
    world_publish();
    assert_non_null(call_to(WIRE_QUERY, 3));
}

/* This life is registered, osd.2 leads, then it is gone and we are to take over. */
static void start_and_take_over(bool is_known, bool is_dead)
{
    struct map_osd *self = &world->osds[SELF - 1];

    self->incarnation = is_known ? 3 : self->incarnation;
    world->pg.active = true;
    follow_osd_2();
    self->incarnation = 3;
    world->osds[1].up = false;
    world->osds[1].dead_incarnation = is_dead ? 1 : 0;
    world->pg.primary = SELF;
    world->pg.epoch = 7;
    world->pg.active = false;
    world_publish();
}

static void only_the_primary_can_hold_what_was_granted_before_a_start(void **state)
{
    (void)state;
    start_and_take_over(true, true);
    assert_non_null(call_to(WIRE_QUERY, 3));
}

static void what_was_granted_before_a_start_is_waited_for(void **state)
{
    (void)state;
    start_and_take_over(true, false);
    world_run(2900);
    assert_null(call_to(WIRE_QUERY, 3));
    world_run(300);
    assert_non_null(call_to(WIRE_QUERY, 3));
}

/* Who led when we were last alive may be somebody whom this map does not know of yet. */
static void a_map_from_before_a_start_does_not_tell_who_has_a_lease(void **state)
{
    (void)state;
    start_and_take_over(false, true);
    world_run(2900);
    assert_null(call_to(WIRE_QUERY, 3));
    world_run(300);
    assert_non_null(call_to(WIRE_QUERY, 3));
}

static void a_lease_longer_than_what_is_waited_after_a_start_is_refused(void **state)
{
    (void)state;
    assert_int_equal(ask_for_lease(OSD_LEASE_MS + 1, 0)->status, -EINVAL);
}

/* R7: it proves that the life which was registered there is over, and says nothing of the next. */
static void a_refused_connection_is_about_the_life_at_that_address(void **state)
{
    struct loop_addr addr;

    (void)state;
    assert_int_equal(osd_resolve(world->osd, net_endpoint_make(NET_OSD, 2), &addr), 0);
    world->osds[1].incarnation = 2;
    world_publish();
    osd_peer_lost(world->osd, net_endpoint_make(NET_OSD, 2), 0, -ECONNREFUSED);
    assert_int_equal(world->reported_incarnation, 1);
}

/* ---- Who is not reached ---- */

/* Asked for leases, `osd` answers nothing until the deadline, `times` in a row; others grant
 * theirs. */
static void is_silent(uint32_t osd, uint32_t times)
{
    for (uint32_t i = 0; i < times; i++) {
        for (uint32_t other = 2; other <= 3; other++) {
            if (other != osd && call_to(WIRE_LEASE, other) != NULL)
                answer_lease(other, 1);
        }
        world_run(1000);
        answer(WIRE_LEASE, osd, -ETIMEDOUT, NULL, 0);
        world_run(30);
    }
}

/* The leader reaches it, we do not, and only reads come: they would wait for its lease for ever. */
static void who_is_not_reached_leaves_though_nobody_writes(void **state)
{
    (void)state;
    activate();
    grant_leases();
    world_run(600);
    is_silent(3, 1);
    assert_null(world->proposal); /* once is no sign: we may have been asleep */
    is_silent(3, 1);
    const struct meta_pg_change *c = proposed();
    assert_int_equal(c->kind, META_PG_SHRINK);
    assert_int_equal(c->set_count, 2);
    assert_int_equal(c->set[1], 2);
}

/* A firewall rejects, or there is no route. */
static void who_cannot_be_connected_to_leaves_though_nobody_writes(void **state)
{
    uint32_t ms = 0;

    (void)state;
    activate();
    grant_leases();
    for (; ms < 5000 && world->proposal == NULL; ms += 100) {
        if (call_to(WIRE_LEASE, 2) != NULL)
            answer_lease(2, 1);
        if (call_to(WIRE_LEASE, 3) != NULL)
            answer(WIRE_LEASE, 3, -EPIPE, NULL, 0);
        world_run(100);
    }
    assert_int_equal(proposed()->kind, META_PG_SHRINK);
    assert_true(ms > 2000); /* a connection that is made anew is no sign */
}

/* A copy moves from one disk of our host to another. It may be our host that hears nothing. */
static void two_copies_on_one_host_are_not_enough(void **state)
{
    (void)state;
    world->nodes[1].location[0] = world->nodes[0].location[0];
    activate();
    grant_leases();
    world_run(600);
    is_silent(3, 1);
    is_silent(3, 1);
    assert_int_equal(proposed()->kind, META_PG_ROTATE);
}

/* The pool's failure domain was the disk until a moment ago. */
static void a_set_that_is_on_one_host_shrinks_as_ever(void **state)
{
    world->nodes[1].location[0] = world->nodes[2].location[0] = world->nodes[0].location[0];
    who_is_not_reached_leaves_though_nobody_writes(state);
}

static void two_disks_are_enough_where_the_disk_is_the_domain(void **state)
{
    world->nodes[1].location[0] = world->nodes[0].location[0];
    world->pool.domain = MAP_DOMAIN_OSD;
    who_is_not_reached_leaves_though_nobody_writes(state);
}

static void who_answers_in_between_is_reached(void **state)
{
    (void)state;
    activate();
    grant_leases();
    world_run(600);
    is_silent(3, 1);
    world_run(600);
    answer_lease(3, 1);
    world_run(600);
    is_silent(3, 1);
    assert_null(world->proposal);
}

static void a_primary_that_reaches_nobody_lets_another_lead(void **state)
{
    (void)state;
    activate();
    grant_leases();
    world_run(600);
    for (uint32_t i = 0; i < 2; i++) {
        world_run(1000);
        answer(WIRE_LEASE, 2, -ETIMEDOUT, NULL, 0);
        answer(WIRE_LEASE, 3, -ETIMEDOUT, NULL, 0);
        world_run(30);
    }
    assert_int_equal(proposed()->kind, META_PG_ROTATE);
}

/* A member that has everything is needed for reads before it is in S. */
static void a_joiner_that_is_not_reached_is_given_up(void **state)
{
    (void)state;
    bring_up_to_date();
    is_silent(3, 2);
    /* an epoch of the same S, for a GROW might be on its way */
    assert_int_equal(proposed()->kind, META_PG_SHRINK);
    assert_int_equal(proposed()->set_count, 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_read_needs_a_lease_of_every_member),
        TEST(a_read_needs_a_lease_of_who_is_about_to_join),
        TEST(a_lease_runs_from_when_it_was_asked_for),
        TEST(a_lease_of_an_earlier_reign_does_not_count),
        TEST(a_lease_that_is_on_its_way_is_given_back_too),
        TEST(each_pg_gets_its_leases_however_many_we_lead),
        TEST(what_a_period_leaves_over_is_not_buried_by_the_next),
        TEST(who_changes_all_the_time_costs_the_others_no_lease),
        TEST(a_pg_that_begins_while_others_ask_has_its_leases_at_once),
        TEST(who_refuses_is_not_asked_again_at_once),
        TEST(a_read_that_waited_longer_than_the_lease_is_refused),
        TEST(a_read_waits_for_the_write_of_its_range),
        TEST(a_read_waits_for_the_merge_of_its_range),
        TEST(a_merge_waits_for_a_read_of_its_range),
        TEST(a_grant_is_waited_for_before_the_next_reign),
        TEST(a_grant_is_waited_for_as_long_as_its_holder_uses_it),
        TEST(no_grant_is_waited_for_when_its_holder_is_dead),
        cmocka_unit_test_setup_teardown(only_the_primary_can_hold_what_was_granted_before_a_start,
                                        setup_restarted, teardown),
        cmocka_unit_test_setup_teardown(what_was_granted_before_a_start_is_waited_for,
                                        setup_restarted, teardown),
        cmocka_unit_test_setup_teardown(a_map_from_before_a_start_does_not_tell_who_has_a_lease,
                                        setup_restarted, teardown),
        TEST(a_lease_longer_than_what_is_waited_after_a_start_is_refused),
        TEST(a_refused_connection_is_about_the_life_at_that_address),
        TEST(who_is_not_reached_leaves_though_nobody_writes),
        TEST(who_cannot_be_connected_to_leaves_though_nobody_writes),
        TEST(two_copies_on_one_host_are_not_enough),
        TEST(a_set_that_is_on_one_host_shrinks_as_ever),
        TEST(two_disks_are_enough_where_the_disk_is_the_domain),
        TEST(who_answers_in_between_is_reached),
        TEST(a_primary_that_reaches_nobody_lets_another_lead),
        TEST(a_joiner_that_is_not_reached_is_given_up),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
