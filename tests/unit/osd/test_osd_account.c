/* What PGs that cannot finish their requests may take from the others of their primary. */

#include "tests/unit/osd/osd_world.h"

enum { MIB = 1 << 20, NET_BYTES = 12 * MIB, STALLED_PGS = 100 };

static struct osd_pg *our_pg(void)
{
    return osd_pg_find(world->osd, PG_ID);
}

/* Another PG of ours, with one more member. */
static struct osd_pg *pg_with(uint32_t number, uint32_t member)
{
    const struct map_pg row = {.id = PG_ID + number, .set_count = 2, .set = {SELF, member}};
    struct osd_pg *pg = osd_pg_of_row(world->osd, &row);

    pg->view = row;
    return pg;
}

/* How many of 12 large writes are admitted. */
static uint32_t flood(struct osd_pg *pg)
{
    struct osd_charge held = {0};

    for (uint32_t i = 0; i < NET_BYTES / MIB; i++)
        osd_account_charge(pg, &held, (struct osd_charge){.requests = 1, .bytes = MIB}, true);
    return held.requests;
}

static void write_without_osd_3(void)
{
    activate();
    grant_leases();
    client_write(1);
    answer_store(0, 0);
    answer(WIRE_SUB_WRITE, 2, 0, NULL, 0);
}

static void any_number_of_stalled_pgs_leave_a_third(void **state)
{
    (void)state;
    write_without_osd_3();
    for (uint32_t i = 1; i <= STALLED_PGS; i++)
        flood(pg_with(i, 3));
    assert_in_range(world->osd->charged.bytes, NET_BYTES / 2, NET_BYTES / 3 * 2);
    assert_int_equal(flood(pg_with(STALLED_PGS + 1, 2)), NET_BYTES / MIB);
}

static void a_burst_for_an_idle_member_leaves_a_quarter(void **state)
{
    (void)state;
    for (uint32_t i = 1; i <= STALLED_PGS; i++)
        flood(pg_with(i, 3));
    assert_in_range(world->osd->charged.bytes, NET_BYTES / 2, NET_BYTES / 4 * 3);
    assert_int_equal(flood(pg_with(STALLED_PGS + 1, 2)), 1);
}

static void a_stalled_pg_refuses_what_would_wait_until_its_member_answers(void **state)
{
    (void)state;
    write_without_osd_3();
    world->osd->stall_budget.requests = 1;
    assert_int_equal(client_write(2)->status, -EBUSY);
    assert_int_equal(client_write(1)->status, -EAGAIN); /* a retry: it may be executed */
    assert_int_equal(client_io(WIRE_OSD_READ, 0, 0, STORE_BLOCK)->status, -EBUSY);
    assert_false(client_io(WIRE_OSD_READ, 0, STORE_BLOCK, STORE_BLOCK)->answered);
    answer_read();
    answer(WIRE_SUB_WRITE, 3, 0, NULL, 0);
    assert_false(client_write(2)->answered);
    assert_false(client_write(3)->answered);
}

static void a_member_that_refuses_one_write_stalls_no_other_pg(void **state)
{
    (void)state;
    write_without_osd_3();
    call_to(WIRE_SUB_WRITE, 3)->answered = true;
    answer(WIRE_SUB_WRITE, 3, -ENOSPC, NULL, 0);
    world_run(500);
    assert_true(osd_pg_is_stalled(our_pg()));
    assert_false(osd_pg_is_stalled(pg_with(1, 3)));
}

static void the_end_of_a_reign_releases_every_charge(void **state)
{
    (void)state;
    write_without_osd_3();
    client_write(1);
    client_write(1);
    client_io(WIRE_OSD_READ, 0, 0, STORE_BLOCK);
    client_io(WIRE_OSD_WRITE, 2, 0, 512);
    const struct osd_charge all = {4, 2 * STORE_BLOCK + 512, 1}, none = {0};
    assert_memory_equal(&our_pg()->charged, &all, sizeof(all));
    follow_osd_2();
    assert_memory_equal(&world->osd->charged, &none, sizeof(none));
    assert_int_equal(osd_peer(world->osd, 3)->acks_owed, 0);
}

static void a_dead_pg_gives_up_early_if_it_holds_too_much(void **state)
{
    (void)state;
    world->pool.min_size = 3;
    write_without_osd_3();
    world->osds[2].up = false;
    world_publish();
    world_run(2000);
    assert_null(world->proposal);
    world->osd->stall_budget.bytes = STORE_BLOCK - 1;
    world_run(50);
    expect_proposal(META_PG_ROTATE, 0);
}

static void a_pg_that_cannot_reach_a_member_gives_up_its_writes(void **state)
{
    (void)state;
    world->pool.min_size = 3;
    write_without_osd_3();
    for (uint32_t seconds = 0; seconds < 10; seconds++) {
        assert_null(world->proposal);
        world_run(1010);
        answer_lease(2, 1);
        answer(WIRE_LEASE, 3, -ETIMEDOUT, NULL, 0);
    }
    expect_proposal(META_PG_ROTATE, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(any_number_of_stalled_pgs_leave_a_third),
        TEST(a_burst_for_an_idle_member_leaves_a_quarter),
        TEST(a_stalled_pg_refuses_what_would_wait_until_its_member_answers),
        TEST(a_member_that_refuses_one_write_stalls_no_other_pg),
        TEST(the_end_of_a_reign_releases_every_charge),
        TEST(a_dead_pg_gives_up_early_if_it_holds_too_much),
        TEST(a_pg_that_cannot_reach_a_member_gives_up_its_writes),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
