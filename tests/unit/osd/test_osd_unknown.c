/* Single rules of replication over a paged index: the logged W, listings that wait, and unknown ranges. */

#include "tests/unit/osd/osd_world.h"

#include "base/log.h"
#include "osd/scrub/scrub.h"

static struct osd_pg *the_pg(void)
{
    return osd_pg_find(world->osd, PG_ID);
}

static void answer_empty_list(uint32_t osd, uint8_t flags)
{
    const uint8_t head[WIRE_LIST_HEAD] = {[4] = flags};

    answer(WIRE_LIST, osd, 0, head, sizeof(head));
}

static struct request *ask_for_list(struct osd_list_question q)
{
    struct request *r = request(WIRE_LIST, net_endpoint_make(NET_OSD, 2), world->pg.epoch);

    r->req.body = osd_list_question_encode(&q, r->body);
    world_handle(&r->req);
    return r;
}

static void lose_a_page(void)
{
    pages.unknown++;
    world->opening->config.lost(world->osd);
    world_run(1);
}

/* ---- The logged W ---- */

static void a_tombstone_stays_until_the_logged_w_covers_it(void **state)
{
    (void)state;
    activate();
    client_write(1);
    answer_write(0);
    keep_leases(3000);
    assert_int_equal(pages.stable_wanted, osd_version(5, 1));
    assert_int_equal(world->trimmed, osd_version(5, 0));
    pages.stable_logged = pages.stable_wanted;
    keep_leases(600);
    assert_int_equal(world->trimmed, osd_version(5, 1));
}

static void a_joiner_does_not_log_w(void **state)
{
    (void)state;
    world->pg.set[0] = 3;
    world->pg.set_count = 2;
    follow_osd_2();
    ask_for_lease(1000, osd_version(6, 9));
    world_run(3000);
    assert_int_equal(pages.stable_wanted, 0);
}

/* OSD 3 has object 0 of version 4.3, which OSD 2 and we lack. OSD 2 has something newer. */
static void find_a_lone_object(uint8_t flags_of_2, uint64_t logged_by_3)
{
    uint8_t list[WIRE_LIST_HEAD + WIRE_LIST_ITEM] = {1, [4] = flags_of_2}, stable[8] = {0};

    put_u64(list + WIRE_LIST_HEAD, IMAGE);
    put_u64(list + WIRE_LIST_HEAD + 8, 1);
    put_u64(list + WIRE_LIST_HEAD + 16, osd_version(4, 9));
    answer(WIRE_QUERY, 2, 0, stable, sizeof(stable));
    answer(WIRE_LIST, 2, 0, list, sizeof(list));
    list[4] = WIRE_LIST_LOGS_STABLE;
    put_u64(list + WIRE_LIST_HEAD + 8, 0);
    put_u64(list + WIRE_LIST_HEAD + 16, osd_version(4, 3));
    put_u64(stable, logged_by_3);
    answer(WIRE_QUERY, 3, 0, stable, sizeof(stable));
    answer(WIRE_LIST, 3, 0, list, sizeof(list));
}

static void an_old_logged_w_does_not_revive_what_unmigrated_disks_have_trimmed(void **state)
{
    (void)state;
    pages.is_old = world->has_old_members = true;
    world_run(600);
    find_a_lone_object(0, osd_version(4, 1));
    expect_proposal(META_PG_EXPEL, 3);
}

static void a_damaged_member_is_no_witness_of_a_deletion(void **state)
{
    (void)state;
    find_a_lone_object(WIRE_LIST_UNKNOWN, 0);
    assert_null(world->proposal);
    assert_non_null(call_to(WIRE_FETCH, 3));
}

/* ---- Listings ---- */

/* All have version 4.9 of a deleted image. Only OSD 3 names the newest live object. */
static void find_one_ahead(uint8_t flags_of_2)
{
    uint8_t list[WIRE_LIST_HEAD] = {[4] = flags_of_2}, stable[8];

    world->gone = the_pg()->stable = osd_version(4, 9);
    world->pg.epoch++;
    world_publish();
    put_u64(stable, world->gone);
    put_u64(list + 24, world->gone);
    put_u64(list + 32, IMAGE - 1);
    answer(WIRE_QUERY, 2, 0, stable, sizeof(stable));
    answer(WIRE_LIST, 2, 0, list, sizeof(list));
    list[4] = 0;
    put_u64(list + 24, osd_version(4, 3));
    put_u64(list + 32, IMAGE);
    answer(WIRE_QUERY, 3, 0, stable, sizeof(stable));
    answer(WIRE_LIST, 3, 0, list, sizeof(list));
}

static void peering_lists_below_w_only_if_the_others_know_their_newest(void **state)
{
    (void)state;
    find_one_ahead(0);
    assert_null(world->proposal);
    find_one_ahead(WIRE_LIST_INEXACT);
    assert_int_equal(proposed()->kind, META_PG_ACTIVATE);
}

static void recovery_lists_below_a_row_only_if_we_know_our_newest(void **state)
{
    uint8_t list[WIRE_LIST_HEAD] = {0};

    (void)state;
    activate();
    world->gone = osd_version(5, 9);
    world->pg.stale[world->pg.stale_count++] = (struct map_stale){3, world->gone};
    pages.there_is_inexact = true;
    lose_osd_3();
    world_run(30);
    put_u64(list + 24, world->gone);
    put_u64(list + 32, IMAGE);
    answer(WIRE_LIST, 3, 0, list, sizeof(list));
    world_run(30);
    assert_int_equal(the_pg()->pending_add, 3);
}

static void a_list_waits_for_its_page_but_not_as_long_as_the_asker(void **state)
{
    (void)state;
    follow_osd_2();
    pages.is_cold = pages.is_held = true;
    const struct request *r = ask_for_list((struct osd_list_question){0});
    world_run(400);
    assert_false(r->answered);
    world_run(200);
    assert_true(r->answered && r->status == 0);
    assert_int_equal(r->answer[4], WIRE_LIST_MORE | WIRE_LIST_LOGS_STABLE);
}

static void a_list_that_has_waited_is_fenced_by_a_newer_epoch(void **state)
{
    (void)state;
    follow_osd_2();
    pages.is_cold = pages.is_held = true;
    const struct request *r = ask_for_list((struct osd_list_question){0});
    world->pg.epoch++;
    world_publish();
    world_run(600);
    assert_int_equal(r->status, -EAGAIN);
}

static void only_a_complete_member_lists_a_range(void **state)
{
    const struct osd_list_question q = {
        .goes_on = true, .has_range = true, .range = {.end = {{2}}}};

    (void)state;
    world->pg.active = true;
    follow_osd_2();
    assert_int_equal(ask_for_list(q)->status, -EAGAIN);
    the_pg()->complete = world->pg.epoch;
    pages.unknown = 1;
    const struct request *r = ask_for_list(q);
    assert_true(r->answered && r->status == 0);
    assert_int_equal(r->answer[4], WIRE_LIST_UNKNOWN | WIRE_LIST_LOGS_STABLE);
}

/* ---- Unknown objects ---- */

static void an_unknown_object_is_neither_written_nor_given_out(void **state)
{
    (void)state;
    follow_osd_2();
    lose_a_page();
    assert_int_equal(sub_write(2, 6, osd_version(6, 1), 0)->status, -EUCLEAN);
    struct request *fetch = request(WIRE_FETCH, net_endpoint_make(NET_OSD, 2), 6);
    put_u64(fetch->body, IMAGE);
    fetch->req.body.len = WIRE_FETCH_SIZE;
    world_handle(&fetch->req);
    world_run(1);
    assert_int_equal(fetch->status, -EBADMSG);
}

static void a_write_that_a_needed_member_cannot_apply_is_left_to_an_activation(void **state)
{
    (void)state;
    world->pool.min_size = 3;
    activate();
    client_write(1);
    answer_store(0, 0);
    answer(WIRE_SUB_WRITE, 2, 0, NULL, 0);
    for (int turn = 0; turn < 30 && world->proposal == NULL; turn++) {
        answer(WIRE_SUB_WRITE, 3, -EUCLEAN, NULL, 0);
        keep_leases(100);
    }
    expect_proposal(META_PG_ROTATE, 0);
}

static void a_range_is_resolved_only_by_a_source_that_knows_all_of_it(void **state)
{
    (void)state;
    activate();
    lose_a_page();
    answer_empty_list(2, WIRE_LIST_UNKNOWN);
    assert_int_equal(pages.unknown, 1);
    answer_empty_list(3, 0);
    assert_int_equal(pages.unknown, 0);
}

static void a_range_is_lost_only_when_all_members_have_answered(void **state)
{
    const struct store_id id = {IMAGE, 0};

    (void)state;
    activate();
    lose_a_page();
    answer_empty_list(2, WIRE_LIST_UNKNOWN);
    answer(WIRE_LIST, 3, -ETIMEDOUT, NULL, 0);
    assert_int_equal(osd_pg_meets_unknown(the_pg(), &id), -EAGAIN);
    world_run(300);
    answer_empty_list(2, WIRE_LIST_UNKNOWN);
    answer_empty_list(3, WIRE_LIST_UNKNOWN);
    assert_int_equal(osd_pg_meets_unknown(the_pg(), &id), -ENODATA);
}

/* As at level 5, when the quota of reports is used up. A deletion succeeds. */
static void refuse_new_reports(struct meta_access *a, struct meta_call *c)
{
    if (c->command.kind == META_DOUBT_SET && c->command.doubt_set.awaited == 0)
        world->map.doubts_count = 0;
    if (c->command.kind != META_INDEX_LOSS_SET) {
        world_submit(a, c);
        return;
    }
    c->result = (struct meta_result){.code = -ENOSPC};
    c->done(c);
}

static void a_refused_report_does_not_keep_an_outdated_one_from_being_deleted(void **state)
{
    static struct map_doubt outdated = {.id = PG_ID, .epoch = 4, .awaited = 2};

    (void)state;
    world->access.submit = refuse_new_reports;
    activate();
    lose_a_page();
    answer_empty_list(2, WIRE_LIST_UNKNOWN);
    answer_empty_list(3, WIRE_LIST_UNKNOWN);
    assert_true(osd_unknown_is_lost(the_pg()));
    world->map.doubts = &outdated;
    world->map.doubts_count = 1;
    world_publish();
    keep_leases(2500);
    assert_int_equal(world->map.doubts_count, 0);
}

static void a_list_from_an_earlier_epoch_resolves_nothing(void **state)
{
    (void)state;
    activate();
    lose_a_page();
    world->pg.epoch++;
    world_publish();
    answer_empty_list(2, 0);
    assert_int_equal(pages.unknown, 1);
}

/* ---- Recovery ---- */

static void a_page_that_is_lost_during_a_recovery_ends_it(void **state)
{
    (void)state;
    activate();
    lose_osd_3();
    world_run(30);
    pages.unknown = 1;
    answer_list(3, 0);
    world_run(30);
    assert_int_equal(the_pg()->pending_add, 0);
}

static void a_copied_object_needs_the_joiner_until_its_write_ends(void **state)
{
    (void)state;
    activate();
    lose_osd_3();
    world_run(30);
    answer_list(3, 2);
    world_run(30);
    answer(WIRE_PUSH, 3, 0, NULL, 0);
    const struct request *r = client_write(1);
    world->osd->config.recovery_window = 1;
    world_run(30);
    answer_store(0, 0);
    answer(WIRE_SUB_WRITE, 2, 0, NULL, 0);
    assert_false(r->answered);
    answer(WIRE_SUB_WRITE, 3, 0, NULL, 0);
    assert_true(r->answered);
    assert_false(osd_recovery_has(the_pg(), &(struct store_id){IMAGE, 0}));
}

/* OSD 3 has three objects that we lack. The second pass has asked for its list. */
static void open_a_window(void)
{
    activate();
    world->osd->config.recovery_window = 2;
    lose_osd_3();
    keep_leases(30);
    answer_list(3, 3);
    keep_leases(30);
}

static void fail_pushes(uint32_t seconds, int error)
{
    for (; seconds > 0; seconds--) {
        while (call_to(WIRE_PUSH, 3) != NULL)
            answer(WIRE_PUSH, 3, error, NULL, 0);
        keep_leases(1000);
    }
}

static void a_window_ends_only_after_errors_without_progress(void **state)
{
    (void)state;
    world->holds_reservations = true;
    open_a_window();
    answer(WIRE_LIST, 3, -EPIPE, NULL, 0);
    keep_leases(600);
    answer_list(3, 3);
    keep_leases(30);
    answer(WIRE_RESERVE, 3, -ETIMEDOUT, NULL, 0);
    keep_leases(600);
    answer(WIRE_RESERVE, 3, 0, NULL, 0);
    world->present = 0; /* so it needs no renewal */
    fail_pushes(8, -ETIMEDOUT);
    answer(WIRE_PUSH, 3, 0, NULL, 0);
    fail_pushes(8, -EAGAIN);
    assert_int_equal(the_pg()->recoveries_failed, 0);
    fail_pushes(4, -EAGAIN);
    assert_int_equal(the_pg()->recoveries_failed, 1);
}

static void a_refused_list_ends_a_window(void **state)
{
    (void)state;
    open_a_window();
    answer(WIRE_LIST, 3, -EAGAIN, NULL, 0);
    assert_int_equal(the_pg()->recoveries_failed, 1);
}

static void an_object_whose_write_is_late_is_copied_again(void **state)
{
    (void)state;
    world->present = 0; /* so a copy reserves and reads nothing */
    open_a_window();
    answer_list(3, 2);
    keep_leases(30);
    answer(WIRE_PUSH, 3, 0, NULL, 0);
    const struct request *r = client_write(1);
    answer_store(0, 0);
    answer(WIRE_SUB_WRITE, 2, 0, NULL, 0);
    assert_false(r->answered);
    keep_leases(2000);
    assert_true(r->answered && r->status == 0);
    answer(WIRE_PUSH, 3, 0, NULL, 0);
    assert_int_equal(the_pg()->pending_add, 0);
    answer(WIRE_PUSH, 3, 0, NULL, 0);
    assert_int_equal(the_pg()->pending_add, 3);
}

static void writes_do_not_wait_for_a_joiner_that_has_timed_out(void **state)
{
    (void)state;
    world->present = 0;
    open_a_window();
    answer_list(3, 2);
    keep_leases(30);
    answer(WIRE_PUSH, 3, 0, NULL, 0);
    answer(WIRE_PUSH, 3, -ETIMEDOUT, NULL, 0);
    for (uint64_t seq = 1; seq <= 3; seq++) {
        const struct request *r = client_write(seq);
        answer_store(seq - 1, 0);
        answer(WIRE_SUB_WRITE, 2, 0, NULL, 0);
        assert_true(r->answered && r->status == 0);
        keep_leases(600);
    }
    answer(WIRE_PUSH, 3, 0, NULL, 0);
    assert_int_equal(the_pg()->pending_add, 0);
    answer(WIRE_PUSH, 3, 0, NULL, 0);
    assert_int_equal(the_pg()->pending_add, 3);
}

static struct request *push_nothing(uint64_t number)
{
    struct request *r = request(WIRE_PUSH, net_endpoint_make(NET_OSD, 2), world->pg.epoch);

    put_u64(r->body, number);
    put_u32(r->body + 8, WIRE_PUSH_RECOVERY);
    put_u64(r->body + WIRE_PUSH_HEAD, IMAGE);
    put_u32(r->body + WIRE_PUSH_HEAD + 24, true);
    r->req.body.len = WIRE_PUSH_HEAD + WIRE_STATE_SIZE;
    world_handle(&r->req);
    world_run(1);
    return r;
}

static void a_repeated_removal_is_acknowledged_only_when_durable(void **state)
{
    (void)state;
    follow_osd_2();
    world->version = osd_version(4, 1);
    assert_false(push_nothing(1)->answered);
    assert_int_equal(push_nothing(2)->status, -EAGAIN);
    answer_store(0, 0);
    const struct request *r = push_nothing(3);
    assert_true(r->answered && r->status == 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_tombstone_stays_until_the_logged_w_covers_it),
        TEST(a_joiner_does_not_log_w),
        TEST(an_old_logged_w_does_not_revive_what_unmigrated_disks_have_trimmed),
        TEST(a_damaged_member_is_no_witness_of_a_deletion),
        TEST(peering_lists_below_w_only_if_the_others_know_their_newest),
        TEST(recovery_lists_below_a_row_only_if_we_know_our_newest),
        TEST(a_list_waits_for_its_page_but_not_as_long_as_the_asker),
        TEST(a_list_that_has_waited_is_fenced_by_a_newer_epoch),
        TEST(only_a_complete_member_lists_a_range),
        TEST(an_unknown_object_is_neither_written_nor_given_out),
        TEST(a_write_that_a_needed_member_cannot_apply_is_left_to_an_activation),
        TEST(a_range_is_resolved_only_by_a_source_that_knows_all_of_it),
        TEST(a_range_is_lost_only_when_all_members_have_answered),
        TEST(a_refused_report_does_not_keep_an_outdated_one_from_being_deleted),
        TEST(a_list_from_an_earlier_epoch_resolves_nothing),
        TEST(a_page_that_is_lost_during_a_recovery_ends_it),
        TEST(a_copied_object_needs_the_joiner_until_its_write_ends),
        TEST(a_window_ends_only_after_errors_without_progress),
        TEST(a_refused_list_ends_a_window),
        TEST(an_object_whose_write_is_late_is_copied_again),
        TEST(writes_do_not_wait_for_a_joiner_that_has_timed_out),
        TEST(a_repeated_removal_is_acknowledged_only_when_durable),
    };

    log_set(NULL, LOG_INFO, "unknown");
    return cmocka_run_group_tests(tests, NULL, NULL);
}
