/* Bringing a member up to date while clients write (R8, R9), and moves of a PG. */

#include "tests/unit/osd/osd_world.h"

#include "osd/recovery/recovery.h"
#include "osd/scrub/scrub.h"

/* ---- Whether, and when ---- */

static void a_member_that_left_does_not_end_the_recovery_that_brings_it_back(void **state)
{
    (void)state;
    activate();
    client_write(1);
    answer_store(0, 0);
    answer(WIRE_SUB_WRITE, 3, -ECONNREFUSED, NULL, 0);
    answer_proposal();
    lose_osd_3();
    world_run(30);
    assert_non_null(call_to(WIRE_LIST, 3));
    world_run(1500); /* the write waits for OSD 2, and S cannot be smaller */
    assert_non_null(call_to(WIRE_LIST, 3));
}

static void who_cannot_be_brought_up_to_date_keeps_no_other_out(void **state)
{
    (void)state;
    world->pool.min_size = 1;
    activate();
    world->pg.epoch = 6;
    world->pg.set_count = 1;
    world_publish();
    world_run(30);
    uint32_t tries = 0;
    for (; tries < 20 && call_to(WIRE_LIST, 3) == NULL; tries++) {
        answer(WIRE_LIST, 2, -EIO, NULL, 0);
        world_run(100);
    }
    assert_in_range(tries, 5, 19); /* who has just come up fails at first */
}

/* It does not know yet that it is up. */
static void who_has_just_come_up_is_soon_asked_again(void **state)
{
    (void)state;
    activate();
    lose_osd_3();
    world_run(30);
    answer(WIRE_LIST, 3, -EAGAIN, NULL, 0);
    assert_null(call_to(WIRE_LIST, 3));
    world_run(100);
    assert_non_null(call_to(WIRE_LIST, 3));
}

/* Its row says that it has all up to 5.9. It has up to 5.7, and we have `ours`, and something newer
 * of an image that is gone, or nothing such. */
static void find_who_lacks_what_its_row_promises(uint64_t ours, uint64_t gone)
{
    world->gone = gone;
    activate();
    world->version = ours;
    world->pg.set_count = 2;
    world->pg.set[1] = 3;
    world->pg.epoch = 6;
    world->pg.stale_count = 1;
    world->pg.stale[0] = (struct map_stale){2, osd_version(5, 9)};
    world_publish();
    uint8_t head[WIRE_LIST_HEAD] = {0};
    put_u64(head + 24, osd_version(5, 7));
    answer(WIRE_LIST, 2, 0, head, sizeof(head));
    expect_proposal(META_PG_FORGET_STALE, 2);
    assert_null(call_to(WIRE_PUSH, 2));
}

static void a_member_without_what_its_row_promises_loses_its_row(void **state)
{
    (void)state;
    find_who_lacks_what_its_row_promises(osd_version(5, 8), 0);
}

static void what_is_gone_does_not_hide_that_something_is_lost(void **state)
{
    (void)state;
    find_who_lacks_what_its_row_promises(osd_version(5, 8), osd_version(5, 9));
}

/* We have overwritten the write of its row since, and have nothing else. */
static void a_member_that_has_nothing_as_new_as_its_row_is_compared_too(void **state)
{
    (void)state;
    find_who_lacks_what_its_row_promises(osd_version(5, 10), 0);
}

/* A fold has deleted an object, and then the one above it. Only the last tombstone is kept. */
static void a_member_that_lacks_only_what_is_gone_is_compared_too(void **state)
{
    (void)state;
    find_who_lacks_what_its_row_promises(osd_version(5, 7), osd_version(5, 9));
}

static void a_primary_that_lacks_what_a_row_promises_compares_everything(void **state)
{
    (void)state;
    activate();
    join_who_has_more(2);
    expect_proposal(META_PG_FORGET_STALE, 2);
    assert_null(call_to(WIRE_PUSH, 2));
}

/* OSD 3 is back so often: bringing it up to date goes on, its GROW waits. */
static void what_can_wait_waits_until_few_epochs_came_lately(void **state)
{
    (void)state;
    activate();
    for (uint32_t epoch = 6; epoch <= 6 + OSD_EPOCHS_CALM; epoch++) {
        world->pg.epoch = epoch;
        world->pg.set_count = 2;
        world_publish();
    }
    world_run(1500);
    answer_list(3, 0);
    world_run(5000);
    assert_int_equal(osd_pg_find(world->osd, PG_ID)->pending_add, 0);
    world_run(5000);
    assert_int_equal(osd_pg_find(world->osd, PG_ID)->pending_add, 3);
}

/* It would keep one of the few places for moves while its GROW waits, and other PGs would wait, too. */
static void a_move_begins_only_when_it_may_end(void **state)
{
    (void)state;
    activate();
    world->pool.replicas = world->pg.set_count = world->pg.target_count = 2;
    world->pg.target[1] = 3;
    for (uint32_t epoch = 6; epoch <= 6 + OSD_EPOCHS_CALM; epoch++) {
        world->pg.epoch = epoch;
        world_publish();
    }
    world_run(1500);
    assert_int_equal(world->osd->sessions, 0);
    world_run(9000);
    answer_list(2, 0);
    assert_non_null(call_to(WIRE_LIST, 3));
}

/* R9: it must have promised not to lead before this reign is over. */
static void who_joins_has_granted_a_lease_before(void **state)
{
    (void)state;
    bring_up_to_date();
    world_run(100);
    assert_null(world->proposal);
    answer_lease(3, 1);
    expect_proposal(META_PG_GROW, 3);
}

/* Its row says 6.0. All that we have is object 0, written since. It has object 1 at 5.8. */
static void a_leftover_below_the_row_is_removed(void **state)
{
    uint8_t list[WIRE_LIST_HEAD + WIRE_LIST_ITEM] = {0};

    (void)state;
    activate();
    world->version = osd_version(6, 1);
    world->is_sparse = true;
    world->reads_stay = true;
    world->pg.set_count = 2;
    world->pg.set[1] = 3;
    world->pg.epoch = 6;
    world->pg.stale_count = 1;
    world->pg.stale[0] = (struct map_stale){2, osd_version(6, 0)};
    world_publish();
    put_u64(list + 24, osd_version(5, 8));
    put_u64(list + 32, IMAGE);
    answer(WIRE_LIST, 2, 0, list, WIRE_LIST_HEAD);
    world_run(30);
    assert_non_null(call_to(WIRE_LIST, 2));
    assert_true(get_u64(call_to(WIRE_LIST, 2)->body.base) < osd_version(5, 8));
    put_u32(list, 1);
    put_u64(list + WIRE_LIST_HEAD, IMAGE);
    put_u64(list + WIRE_LIST_HEAD + 8, 1);
    put_u64(list + WIRE_LIST_HEAD + 16, osd_version(5, 8));
    answer(WIRE_LIST, 2, 0, list, sizeof(list));
    assert_int_equal(osd_recovery_left(osd_pg_find(world->osd, PG_ID)), 2);
}

/* ---- What is copied ---- */

/* OSD 3 was started again, and lists so many objects. */
static void come_back_to_active(uint32_t missed)
{
    world->osds[2].incarnation = 2;
    lose_osd_3();
    world_run(30);
    answer_list(3, missed);
    world_run(30);
}

/* Object 0 is the same there as here, object 1 is only there. */
static void what_is_written_during_a_recovery_is_copied_too(void **state)
{
    (void)state;
    activate();
    world->version = osd_version(4, 1);
    world->reads_stay = true;
    come_back_to_active(2);
    assert_int_equal(osd_recovery_left(osd_pg_find(world->osd, PG_ID)), 1);
    struct request *r = client_write(1);
    answer_store(0, 0);
    answer(WIRE_SUB_WRITE, 2, 0, NULL, 0);
    assert_true(r->answered);
    assert_int_equal(osd_recovery_left(osd_pg_find(world->osd, PG_ID)), 2);
}

/* Of two objects that differ one is copied; then object 0 is written. Whether that goes to OSD 3. */
static bool write_behind_a_copy_is_sent_on(void)
{
    const struct osd_pg *pg = osd_pg_find(world->osd, PG_ID);

    answer(WIRE_PUSH, 3, 0, NULL, 0);
    assert_int_equal(osd_recovery_left(pg), 1);
    const struct request *r = client_write(1);
    answer_store(0, 0);
    answer(WIRE_SUB_WRITE, 2, 0, NULL, 0);
    if (r->answered) {
        assert_int_equal(osd_recovery_left(pg), 2);
        return false;
    }
    answer(WIRE_SUB_WRITE, 3, 0, NULL, 0);
    assert_true(r->answered && r->status == 0);
    assert_int_equal(osd_recovery_left(pg), 1);
    return true;
}

/* It lists the objects 1 and 2, and object 0 is `ours` here. */
static void come_back_with_leftovers(uint64_t ours)
{
    uint8_t list[WIRE_LIST_HEAD + 2 * WIRE_LIST_ITEM] = {2};

    activate();
    world->is_sparse = true;
    world->version = 0;
    world->osds[2].incarnation = 2;
    lose_osd_3();
    world_run(30);
    for (uint32_t i = 0; i < 2; i++) {
        uint8_t *item = list + WIRE_LIST_HEAD + (size_t)i * WIRE_LIST_ITEM;
        put_u64(item, IMAGE);
        put_u64(item + 8, i + 1);
        put_u64(item + 16, osd_version(4, i + 2));
    }
    answer(WIRE_LIST, 3, 0, list, sizeof(list));
    world_run(30);
    world->version = ours; /* as one below the row, which no list has */
}

static void a_write_to_what_is_equal_goes_to_the_joiner(void **state)
{
    (void)state;
    activate();
    world->version = osd_version(4, 1);
    world->is_sparse = true;
    come_back_to_active(3);
    assert_true(write_behind_a_copy_is_sent_on());
}

static void a_write_to_what_is_in_no_list_goes_to_the_joiner(void **state)
{
    (void)state;
    come_back_with_leftovers(osd_version(4, 1));
    assert_true(write_behind_a_copy_is_sent_on());
}

static void a_new_object_is_copied_since_the_joiner_may_lack_room(void **state)
{
    (void)state;
    come_back_with_leftovers(0);
    assert_false(write_behind_a_copy_is_sent_on());
}

static void a_write_into_a_hole_is_copied_since_the_joiner_may_lack_room(void **state)
{
    (void)state;
    come_back_with_leftovers(osd_version(4, 1));
    world->present = 2;
    assert_false(write_behind_a_copy_is_sent_on());
}

static void answer_digest(uint32_t osd, uint64_t version, uint64_t digest)
{
    uint8_t body[24] = {1};

    put_u64(body + 8, version);
    put_u64(body + 16, digest);
    answer(WIRE_COMPARE, osd, 0, body, sizeof(body));
}

static void answer_compare(uint32_t osd, uint64_t version)
{
    answer_digest(osd, version, version);
}

static void answer_fetch_with_a_tombstone(uint64_t version)
{
    uint8_t tombstone[WIRE_STATE_SIZE] = {0};

    put_u64(tombstone, IMAGE);
    put_u64(tombstone + 16, version);
    put_u32(tombstone + 24, 1);
    answer(WIRE_FETCH, 2, 0, tombstone, sizeof(tombstone));
}

/* From OSDs 1 and 2 to OSD 3. */
static void begin_a_move(uint64_t ours)
{
    activate();
    world->version = ours;
    world->pool.replicas = 2;
    lose_osd_3();
    world_run(30);
}

static void a_move_waits_until_our_older_copy_is_mended(void **state)
{
    (void)state;
    begin_a_move(osd_version(4, 1));
    answer_compare(2, osd_version(4, 2));
    answer_list(2, 0);
    world_run(50);
    answer_compare(2, osd_version(4, 2));
    world_run(50);
    assert_null(call_to(WIRE_LIST, 3));
    answer_fetch_with_a_tombstone(osd_version(4, 2));
    answer_store(0, 0);
    world->version = osd_version(4, 2);
    keep_leases(1100);
    answer_digest(2, world->version, world->version + STORE_DIGEST_MIN);
    world_run(50);
    assert_non_null(call_to(WIRE_LIST, 3));
}

static void a_move_does_not_wait_for_ever_for_a_verdict(void **state)
{
    (void)state;
    begin_a_move(0);
    for (uint64_t i = 1;
         osd_compare_suspect(osd_pg_find(world->osd, PG_ID), &(struct store_id){IMAGE, i}); i++)
        ;
    answer_list(2, 1);
    world_run(14000);
    assert_null(call_to(WIRE_LIST, 3));
    world_run(1500);
    assert_non_null(call_to(WIRE_LIST, 3));
}

static void what_waits_for_its_turn_is_left_to_do(void **state)
{
    (void)state;
    activate();
    const struct osd_pg *pg = osd_pg_find(world->osd, PG_ID);
    world->objects_counted = 700;
    assert_int_equal(osd_recovery_left(pg), 0);
    world_set(SETTING_PAUSE_RECOVERY, 1);
    lose_osd_3();
    assert_int_equal(osd_recovery_left(pg), 700);
    world_set(SETTING_PAUSE_RECOVERY, 0);
    world_run(30);
    assert_int_equal(osd_recovery_left(pg), 700);
    answer_list(3, 5);
    world_run(30);
    assert_int_equal(osd_recovery_left(pg), 5);
}

static void a_pause_holds_the_comparison_and_its_patience(void **state)
{
    (void)state;
    begin_a_move(osd_version(4, 1));
    world_set(SETTING_PAUSE_RECOVERY, 1);
    answer(WIRE_COMPARE, 2, -EBUSY, NULL, 0);
    world_run(16000);
    assert_null(call_to(WIRE_COMPARE, 2));
    world_set(SETTING_PAUSE_RECOVERY, 0);
    world_run(50);
    assert_non_null(call_to(WIRE_COMPARE, 2));
    assert_null(call_to(WIRE_LIST, 3));
}

static void a_witness_that_has_restarted_is_asked_no_more(void **state)
{
    (void)state;
    begin_a_move(osd_version(4, 1));
    world->osds[1].incarnation++;
    world_publish();
    answer_compare(2, osd_version(4, 1));
    world_run(50);
    assert_int_equal(osd_recovery_member(osd_pg_find(world->osd, PG_ID)), 0);
    assert_null(call_to(WIRE_LIST, 3));
}

static void a_copy_that_is_missing_waits_for_no_comparison(void **state)
{
    (void)state;
    begin_a_move(0);
    answer_list(2, 1);
    world->pool.replicas = 3;
    world_publish();
    world_run(50);
    assert_non_null(call_to(WIRE_LIST, 3));
}

static void all_chunks_of_the_witness_are_read_once(void **state)
{
    const uint8_t more[WIRE_LIST_HEAD] = {[4] = 1, [8] = 77};

    (void)state;
    begin_a_move(0);
    answer(WIRE_LIST, 2, 0, more, sizeof(more));
    answer(WIRE_LIST, 2, -ETIMEDOUT, NULL, 0);
    world_run(50);
    assert_int_equal(get_u64((const uint8_t *)call_to(WIRE_LIST, 2)->body.base + 8), 77);
    answer_list(2, 0);
    answer(WIRE_LIST, 3, -EAGAIN, NULL, 0);
    world_run(100);
    assert_non_null(call_to(WIRE_LIST, 3));
}

/* Of two copies, nobody can tell which is right. */
static void a_move_goes_on_when_what_we_lack_is_judged(void **state)
{
    (void)state;
    begin_a_move(0);
    answer_list(2, 1);
    world_run(50);
    assert_null(call_to(WIRE_LIST, 3));
    answer_compare(2, osd_version(4, 1));
    world_run(50);
    assert_int_equal(world->osd->counters.undecided_objects_total, 1);
    assert_non_null(call_to(WIRE_LIST, 3));
}

static void the_cluster_is_told_of_copies_that_stay_different(void **state)
{
    world->osd->config.differs = world_on_unreadable;
    world->losses_to_refuse = 2;
    a_move_goes_on_when_what_we_lack_is_judged(state);
    world_run(200);
    assert_int_equal(world->losses_told, 1);
}

static uint64_t undecided_if_the_other_has(uint64_t version)
{
    begin_a_move(osd_version(4, 2));
    for (int told_then_judged = 0; told_then_judged < 2; told_then_judged++) {
        answer_digest(2, version, 77);
        world_run(50);
    }
    assert_int_equal(world->osd->counters.differing_objects_total, 1);
    return world->osd->counters.undecided_objects_total;
}

static void a_tie_of_two_copies_is_told(void **state)
{
    (void)state;
    assert_int_equal(undecided_if_the_other_has(osd_version(4, 2)), 1);
}

static void an_older_copy_is_no_tie(void **state)
{
    (void)state;
    assert_int_equal(undecided_if_the_other_has(osd_version(4, 1)), 0);
}

static void a_busy_witness_is_told_the_same_again(void **state)
{
    (void)state;
    begin_a_move(osd_version(4, 1));
    answer(WIRE_COMPARE, 2, -EBUSY, NULL, 0);
    world_run(50);
    assert_non_null(call_to(WIRE_COMPARE, 2));
    assert_null(call_to(WIRE_LIST, 2));
}

/* A write had its turn between the verdict and the mend. */
static void our_own_mend_replaces_only_what_was_judged(void **state)
{
    const struct store_id id = {IMAGE, 0};

    (void)state;
    activate();
    world->version = osd_version(4, 1);
    osd_compare_suspect(osd_pg_find(world->osd, PG_ID), &id);
    world_run(50);
    answer_compare(2, osd_version(4, 2));
    answer_compare(3, osd_version(4, 2));
    world->version = osd_version(6, 1);
    answer_fetch_with_a_tombstone(osd_version(4, 2));
    assert_int_equal(world->writes_count, 0);
}

/* Else it would change what the list has told. */
static void a_copy_from_before_a_list_is_refused_behind_it(void **state)
{
    (void)state;
    follow_osd_2();
    for (uint32_t joins = 0; joins < 2; joins++) {
        struct request *list = request(WIRE_LIST, net_endpoint_make(NET_OSD, 2), 6);
        put_u64(list->body + 8, osd_version(6, 3 + 2 * joins));
        put_u32(list->body + 28, joins);
        list->req.body.len = WIRE_LIST_SIZE;
        world_handle(&list->req);
        const struct request *late = push(6, osd_version(6, 2 + 2 * joins));
        assert_true(late->answered && late->status == -EAGAIN);
    }
    push(6, osd_version(6, 6));
    assert_int_equal(world->writes_count, 1);
}

static void a_list_is_numbered_behind_the_copies_before_it(void **state)
{
    (void)state;
    activate();
    const uint64_t before = osd_pg_push_number(osd_pg_find(world->osd, PG_ID));
    lose_osd_3();
    world_run(30);
    assert_true(get_u64((const uint8_t *)call_to(WIRE_LIST, 3)->body.base + 8) > before);
}

/* Object 0 is newer here, object 1 is only there. */
static void what_gives_room_is_copied_first(void **state)
{
    (void)state;
    activate();
    world->version = osd_version(4, 7);
    world->is_sparse = true;
    world->present = 0;
    come_back_to_active(2);
    assert_int_equal(
        get_u64((const uint8_t *)call_to(WIRE_PUSH, 3)->body.base + WIRE_PUSH_HEAD + 8), 1);
}

static void come_back(uint32_t missed)
{
    activate();
    come_back_to_active(missed);
}

/* Else it would wait for all of the PG to be copied. */
static void a_write_to_what_is_copied_goes_to_who_was_a_member_in_another_life(void **state)
{
    (void)state;
    come_back(2);
    answer(WIRE_PUSH, 3, 0, NULL, 0);
    struct request *r = client_write(1);
    answer_store(0, 0);
    answer(WIRE_SUB_WRITE, 2, 0, NULL, 0);
    assert_false(r->answered);
    assert_non_null(call_to(WIRE_SUB_WRITE, 3));
    answer(WIRE_SUB_WRITE, 3, 0, NULL, 0);
    assert_true(r->answered);
    assert_int_equal(r->status, 0);
}

/* OSD 3 was away. Later it may be asked, as the primary, for a write that it was away for. */
static void recovery_brings_dedup_records(void **state)
{
    (void)state;
    activate();
    world->version = osd_version(4, 7);
    world->dedups_many = 1;
    lose_osd_3();
    world_run(30);
    answer_list(3, 0);
    world_run(30);
    assert_non_null(world->read);
    world->read->version = world->version;
    answer_read();
    struct rpc_call *copy = call_to(WIRE_PUSH, 3);
    assert_non_null(copy);
    size_t before = WIRE_PUSH_HEAD + WIRE_STATE_SIZE + 8; /* the crc of a block */
    assert_int_equal(copy->body.len, before + WIRE_DEDUP_SIZE);
    const uint8_t *record = (const uint8_t *)copy->body.base + before;
    assert_int_equal(get_u64(record), CLIENT);
    assert_int_equal(get_u64(record + 8), 1);
}

/* R10: they are of writes that nobody else knows of. Sent again, those must be executed. */
static void dedup_records_of_who_was_not_in_the_set_go(void **state)
{
    (void)state;
    world->version = osd_version(4, 8);
    push(6, 1);
    assert_int_equal(world->writes_count, 1);
    assert_int_equal(world->writes[0]->kind, STORE_REPLACE);
    assert_int_equal(world->writes[0]->dedup_above, osd_version(4, 5));
    answer_store(0, 0);
}

/* What recovery brings replaces what is here, newer or not: so the order is that of the sender. */
static void a_copy_that_comes_behind_a_later_one_is_refused(void **state)
{
    (void)state;
    assert_false(push(6, 2)->answered);
    answer_store(0, 0);
    world->version = osd_version(6, 1); /* a write came on top of it */
    assert_int_equal(push(6, 1)->status, -EAGAIN);
    assert_int_equal(push(6, 2)->status, -EAGAIN);
    assert_int_equal(world->writes_count, 1);
}

/* ---- How much at once ---- */

/* … of so many blocks each: how many are copied at once? */
static uint32_t copied_at_once(uint32_t object_size, uint32_t blocks)
{
    world->pool.object_size = object_size;
    world->version = osd_version(5, 1);
    world->present = UINT64_MAX >> (64 - blocks);
    world->reads_stay = true;
    come_back(MISSED);
    return world->osd->copies[OSD_COPY_RECOVERY] + world->osd->copies[OSD_COPY_OWN];
}

static void recovery_copies_so_many_objects_at_once(void **state)
{
    (void)state;
    assert_int_equal(copied_at_once(128 << 10, 1), PACE_WINDOW_START);
}

static void recovery_copies_fewer_at_once_of_what_has_more_in_it(void **state)
{
    (void)state;
    assert_int_equal(copied_at_once(128 << 10, 32), PACE_WINDOW_START / 4);
}

/* Room for them is dear, and others need it too. */
static void recovery_copies_few_at_once_that_might_be_large(void **state)
{
    (void)state;
    assert_int_equal(copied_at_once(1 << 20, 1), PACE_WINDOW_START / 8);
}

static uint32_t pushes_to(uint32_t osd)
{
    uint32_t count = 0;

    for (size_t i = 0; i < world->calls_count; i++)
        count += world->calls[i] != NULL && world->calls[i]->kind == WIRE_PUSH &&
                 world->calls[i]->to == net_endpoint_make(NET_OSD, osd);
    return count;
}

/* Many may bring it up to date at the same time. Nobody begins from the start for that. */
static void who_has_its_hands_full_gets_fewer_copies_at_once_and_all_of_them(void **state)
{
    (void)state;
    come_back(5);
    assert_int_equal(pushes_to(3), 5);
    for (uint32_t i = 0; i < 5; i++)
        answer(WIRE_PUSH, 3, -EBUSY, NULL, 0);
    world_run(30);
    assert_int_equal(pushes_to(3), 1);
    answer(WIRE_PUSH, 3, 0, NULL, 0);
    assert_int_equal(pushes_to(3), 2);
    for (uint32_t i = 0; i < 4; i++)
        answer(WIRE_PUSH, 3, 0, NULL, 0);
    assert_int_equal(pushes_to(3), 0);
    assert_int_equal(osd_recovery_left(osd_pg_find(world->osd, PG_ID)), 0);
    assert_null(call_to(WIRE_LIST, 3));
}

static void a_pause_begins_and_copies_nothing_until_it_ends(void **state)
{
    (void)state;
    activate();
    world_set(SETTING_PAUSE_RECOVERY, 1);
    lose_osd_3();
    world_run(1000);
    assert_null(call_to(WIRE_LIST, 3));
    world_set(SETTING_PAUSE_RECOVERY, 0);
    world_run(30);
    assert_non_null(call_to(WIRE_LIST, 3));
    world_set(SETTING_PAUSE_RECOVERY, 2);
    answer_list(3, 5);
    world_run(1000);
    assert_int_equal(pushes_to(3), 0);
    world_set(SETTING_PAUSE_RECOVERY, 0);
    world_run(30);
    assert_int_equal(pushes_to(3), 5);
}

/* Each counts for its block, and one for what is said of it: 8 a second, for 2 s. */
static void recovery_copies_so_many_bytes_in_a_second(void **state)
{
    uint32_t copied = 0;
    (void)state;

    activate();
    world_set(SETTING_RECOVERY_RATE_MAX, 16ull * STORE_BLOCK);
    come_back_to_active(MISSED);
    for (uint32_t i = 0; i < 100; i++) {
        for (; pushes_to(3) > 0; copied++)
            answer(WIRE_PUSH, 3, 0, NULL, 0);
        world_run(20);
    }
    assert_in_range(copied, 16, 19);
}

static void recovery_leaves_room_for_writes(void **state)
{
    (void)state;
    world->log_free = (1 << 20) / 8 * 3 / 4;
    assert_int_equal(push(6, 1)->status, -ENOSPC);
    world->version = osd_version(4, 7); /* what is replaced needs none */
    assert_false(push(6, 2)->answered);
    assert_int_equal(world->writes_count, 1);
    answer_store(0, 0);
}

static void recovery_leaves_room_for_copies_of_an_activation(void **state)
{
    (void)state;
    world->osd->copies[OSD_COPY_PUSH] += OSD_COPIES_PUSHED;
    assert_int_equal(push(6, 1)->status, -EBUSY);
    assert_int_equal(world->writes_count, 0);
    assert_false(push_how(6, 1, WIRE_PUSH_ACTIVATION, 0)->answered);
    assert_int_equal(world->writes_count, 1);
    answer_store(0, 0);
    world->osd->copies[OSD_COPY_PUSH] -= OSD_COPIES_PUSHED;
}

/* ---- Beside clients ---- */

enum { IN_THE_TURN_MS = 100, IN_THE_PAUSE_MS = 500 };

static void run_to(uint64_t ms_of_second)
{
    while ((loop_wall_ms(world->loop) - ms_of_second) % 1000 >= 20)
        keep_leases(10);
}

static void read_as_a_client(void)
{
    for (uint32_t i = 0; i < PACE_REQUESTS_MIN; i++) {
        client_io(WIRE_OSD_READ, 0, 0, STORE_BLOCK);
        answer_read();
    }
}

static void activate_beside_a_client(void)
{
    activate();
    grant_leases();
    run_to(IN_THE_PAUSE_MS);
    read_as_a_client();
}

/* Answers pushes until no more come; returns how many. */
static uint32_t take_pushes(uint8_t load)
{
    uint32_t count = 0;

    for (; pushes_to(3) > 0; count++)
        answer(WIRE_PUSH, 3, 0, &load, sizeof(load));
    return count;
}

static void expect_a_pause_and_then_a_turn(uint32_t objects)
{
    run_to(950);
    assert_int_equal(pushes_to(3), 0);
    run_to(IN_THE_TURN_MS);
    assert_int_equal(take_pushes(WIRE_LOAD_CLIENTS), objects);
}

static void without_clients_recovery_makes_no_pause(void **state)
{
    (void)state;
    activate();
    run_to(IN_THE_PAUSE_MS);
    come_back_to_active(MISSED);
    assert_int_equal(take_pushes(0), MISSED);
}

static void recovery_yields_to_our_clients(void **state)
{
    (void)state;
    activate_beside_a_client();
    come_back_to_active(MISSED);
    expect_a_pause_and_then_a_turn(MISSED);
}

static void recovery_yields_to_the_clients_of_another_member(void **state)
{
    const uint8_t grant[1 + WIRE_SPACE_SIZE + WIRE_LOAD_SIZE] = {1, 0, 0, 8, 0, WIRE_LOAD_CLIENTS};

    (void)state;
    activate();
    world_run(30);
    answer(WIRE_LEASE, 2, 0, grant, sizeof(grant));
    run_to(IN_THE_PAUSE_MS);
    come_back_to_active(MISSED);
    expect_a_pause_and_then_a_turn(MISSED);
}

static void recovery_yields_to_the_clients_of_the_joiner(void **state)
{
    (void)state;
    activate();
    run_to(IN_THE_PAUSE_MS);
    come_back_to_active(MISSED);
    assert_int_equal(take_pushes(WIRE_LOAD_CLIENTS), PACE_WINDOW_START);
    expect_a_pause_and_then_a_turn(MISSED - PACE_WINDOW_START);
}

static void what_clients_add_in_a_pause_is_copied_at_once(void **state)
{
    (void)state;
    activate_beside_a_client();
    come_back_to_active(MISSED);
    struct osd_pg *pg = osd_pg_find(world->osd, PG_ID);
    for (uint64_t object = MISSED - 5; object < MISSED + 3; object++)
        osd_recovery_written(pg, &(struct store_id){IMAGE, object}, true);
    world_run(30);
    assert_int_equal(take_pushes(0), 3);
    expect_a_pause_and_then_a_turn(MISSED);
}

static void a_last_replica_yields_to_nobody(void **state)
{
    (void)state;
    world->pool.min_size = 1;
    activate_beside_a_client();
    world->osds[1].up = false;
    world->pg.epoch = 6;
    world->pg.set_count = 1;
    world_publish();
    world_run(30);
    answer_list(3, MISSED);
    world_run(30);
    assert_int_equal(take_pushes(WIRE_LOAD_CLIENTS), MISSED);
}

static void a_last_replica_takes_the_session_of_another_pg_once(void **state)
{
    static struct map_pool pools[2];
    static struct map_pg pgs[2];

    (void)state;
    world->pool.min_size = 1;
    world_set(SETTING_RECOVERY_GROUPS_MAX, 1);
    come_back(MISSED);
    pools[0] = pools[1] = world->pool;
    pgs[0] = pgs[1] = world->pg;
    pools[1].id = 2;
    pgs[1].id = 2ull << 32;
    pgs[1].activated = pgs[1].epoch;
    pgs[1].set_count = 1;
    world->map.pools = pools;
    world->map.pgs = pgs;
    world->map.pools_count = world->map.pgs_count = 2;
    world_publish();
    struct osd_pg *degraded = osd_pg_find(world->osd, PG_ID);
    struct osd_pg *last = osd_pg_find(world->osd, pgs[1].id);
    assert_non_null(degraded->recovery);
    last->acting = true;
    world->osd->sessions++; /* a move, whose limit is higher */
    world_publish();
    world_run(30);
    assert_non_null(last->recovery);
    assert_null(degraded->recovery);
    world->osd->sessions--;
    answer(WIRE_LIST, 2, -EIO, NULL, 0);
    keep_leases(1000);
    assert_non_null(degraded->recovery);
    assert_null(last->recovery);
}

static void a_member_reports_that_it_serves_clients(void **state)
{
    (void)state;
    follow_osd_2();
    assert_int_equal(ask_for_lease(1000, 0)->answer[1 + WIRE_SPACE_SIZE], 0);
    for (uint32_t i = 0; i < PACE_REQUESTS_MIN; i++) {
        sub_write(2, 6, osd_version(6, i + 1), world->version);
        answer_store(i, 0);
    }
    assert_int_equal(ask_for_lease(1000, 0)->answer[1 + WIRE_SPACE_SIZE], WIRE_LOAD_CLIENTS);
    const struct request *pushed = push(6, 1);
    answer_store(PACE_REQUESTS_MIN, 0);
    assert_int_equal(pushed->answer[0], WIRE_LOAD_CLIENTS);
}

/* ---- Moves ---- */

static void a_move_leaves_sessions_to_who_lacks_a_copy(void **state)
{
    (void)state;
    activate();
    world->osd->sessions = world->osd->moves_max;
    world->pool.replicas = 2;
    lose_osd_3();
    world_run(100);
    assert_null(call_to(WIRE_LIST, 2));
    assert_null(call_to(WIRE_LIST, 3));
    world->pool.replicas = 3;
    world_publish();
    world_run(100);
    assert_non_null(call_to(WIRE_LIST, 3));
    world->osd->sessions -= world->osd->moves_max;
}

static void a_primary_that_is_not_wanted_hands_over(void **state)
{
    (void)state;
    activate();
    world->pool.replicas = 2;
    world->pg.target_count = 2;
    world->pg.target[0] = 3;
    world->pg.target[1] = 2;
    world_publish();
    world_run(30);
    assert_int_equal(proposed()->kind, META_PG_SWITCH);
    assert_int_equal(proposed()->set[0], 3);
}

/* S has no place for an eighth. */
static void of_seven_copies_one_leaves_before_the_next_comes(void **state)
{
    static struct map_osd osds[META_REPLICAS_MAX + 1];

    (void)state;
    activate();
    for (uint32_t i = 0; i < COUNT_OF(osds); i++) {
        osds[i] = world->osds[i < 3 ? i : 1];
        osds[i].id = osds[i].node = world->pg.set[i] = world->pg.target[i] = i + 1;
    }
    world->map.osds = osds;
    world->map.osds_count = COUNT_OF(osds);
    world->pool.replicas = world->pg.set_count = world->pg.target_count = META_REPLICAS_MAX;
    world_publish();
    world_run(30);
    assert_null(world->proposal);
    world->pg.target[META_REPLICAS_MAX - 1] = META_REPLICAS_MAX + 1;
    world_publish();
    world_run(30);
    assert_int_equal(proposed()->kind, META_PG_SHRINK);
    assert_int_equal(proposed()->set_count, META_REPLICAS_MAX - 1);
}

static void who_is_not_wanted_any_more_is_not_brought_up_to_date(void **state)
{
    (void)state;
    activate();
    world->pool.replicas = 2;
    lose_osd_3();
    world_run(30);
    answer_list(2, 0);
    assert_non_null(call_to(WIRE_LIST, 3));
    world->pg.target_count = 2;
    world_publish();
    world_run(30);
    assert_null(call_to(WIRE_LIST, 3));
    /* and told so: it may drop what it got */
    assert_int_equal(proposed()->kind, META_PG_SHRINK);
    assert_int_equal(proposed()->set_count, 2);
}

/* OSDs 2 and 3 have all of it, and we are not wanted. */
static void move_away(uint32_t epoch)
{
    world->version = osd_version(4, 7);
    world->pool.replicas = 2;
    world->pg.primary = 2;
    world->pg.epoch = epoch;
    world->pg.active = true;
    world->pg.activated = epoch;
    world->pg.set_count = world->pg.target_count = 2;
    world->pg.set[0] = world->pg.target[0] = 2;
    world->pg.set[1] = world->pg.target[1] = 3;
}

static void what_moved_away_is_dropped(void **state)
{
    (void)state;
    move_away(6);
    world->pg.stale_count = 1;
    world->pg.stale[0] = (struct map_stale){SELF, osd_version(4, 7)};
    world_publish();
    world_run(100);
    assert_int_equal(world->writes_count, 0);
    world->pg.stale_count = 0;
    world_publish();
    world_run(100);
    assert_int_equal(world->writes_count, 1);
    assert_int_equal(world->writes[0]->kind, STORE_PURGE);
}

static void what_moved_away_is_kept_while_it_is_read(void **state)
{
    (void)state;
    activate();
    grant_leases();
    world->version = osd_version(4, 7);
    client_io(WIRE_OSD_READ, 0, 0, STORE_BLOCK);
    assert_non_null(world->read);
    move_away(6);
    world_publish();
    world_run(100);
    assert_int_equal(world->writes_count, 0);
    answer_read();
    world_run(100);
    assert_int_equal(world->writes_count, 1);
    assert_int_equal(world->writes[0]->kind, STORE_PURGE);
}

/* S of two, where three are wanted: ours may be the copy that is missing. */
static void what_moved_away_is_kept_until_the_others_are_whole(void **state)
{
    (void)state;
    move_away(6);
    world->pool.replicas = 3;
    world_publish();
    world_run(100);
    assert_int_equal(world->writes_count, 0);
    world->pool.replicas = 2;
    world_publish();
    world_run(100);
    assert_int_equal(world->writes_count, 1);
    assert_int_equal(world->writes[0]->kind, STORE_PURGE);
}

/* OSD 2 begins to bring us up to date. */
static struct request *list_to_join(uint32_t epoch, uint64_t above)
{
    struct request *r = request(WIRE_LIST, net_endpoint_make(NET_OSD, 2), epoch);

    put_u64(r->body, above);
    put_u32(r->body + 28, 1);
    r->req.body.len = WIRE_LIST_SIZE;
    world_handle(&r->req);
    world_run(1);
    return r;
}

/* The primary's map may be newer than ours, or ours than its. */
static void nothing_is_dropped_while_somebody_brings_us_up_to_date(void **state)
{
    (void)state;
    world->version = osd_version(4, 7);
    struct request *r = list_to_join(6, 0);
    assert_true(r->answered);
    assert_int_equal(r->status, 0);
    move_away(6);
    world_publish();
    world_run(100);
    assert_int_equal(world->writes_count, 0);
    world->pg.epoch = 7; /* that came to nothing */
    world_publish();
    world_run(100);
    assert_int_equal(world->writes_count, 1);
    assert_int_equal(world->writes[0]->kind, STORE_PURGE);
}

static void who_dropped_something_is_brought_up_to_date_with_all_of_it(void **state)
{
    (void)state;
    move_away(6);
    world_publish();
    world_run(100);
    assert_int_equal(world->writes_count, 1);
    assert_int_equal(list_to_join(6, osd_version(4, 6))->status, -EAGAIN); /* it still sees a row */
    struct request *r = list_to_join(6, 0);
    assert_false(r->answered); /* what is being dropped is dropped first */
    world->version = osd_version(4, 8);
    answer_store(0, 0);
    assert_true(r->answered);
    assert_int_equal(r->status, 0);
    world_publish();
    world_run(100);
    assert_int_equal(world->writes_count, 1); /* and nothing else */
}

/* It may be the newest thing of the PG, and tells that nothing is lost. */
static void a_tombstone_outlives_its_image(void **state)
{
    (void)state;
    world->version = osd_version(4, 7);
    world->deleted = true;
    world->map.images_count = 0;
    follow_osd_2();
    world_run(100);
    assert_int_equal(world->writes_count, 0);
}

static void the_newest_object_of_an_image_that_goes_leaves_a_tombstone(void **state)
{
    (void)state;
    world->version = osd_version(4, 7);
    world->map.images_count = 0;
    follow_osd_2();
    world_run(100);
    assert_int_equal(world->writes_count, 1);
    assert_true(world->writes[0]->kind == STORE_REPLACE && world->writes[0]->deleted);
    assert_int_equal(world->writes[0]->version, osd_version(4, 7));
}

/* Else recovery would find no room in it, and no primary tells us to before that is done. */
static void who_is_not_in_the_set_trims_up_to_the_rows_if_its_log_is_full(void **state)
{
    (void)state;
    move_away(6);
    world->pg.stale_count = 2;
    world->pg.stale[0] = (struct map_stale){SELF, osd_version(4, 7)};
    world->pg.stale[1] = (struct map_stale){4, osd_version(4, 5)};
    world->tombstones = 1000;
    world_publish();
    world_run(100);
    assert_int_equal(world->trimmed, 0);
    world->log_free = 1000;
    world_run(OSD_LEASE_MS / OSD_LEASE_RENEWALS);
    assert_int_equal(world->trimmed, osd_version(4, 5));
}

/* Our map may lack the row of somebody who has left since. */
static void a_member_trims_in_haste_up_to_the_activation_or_what_it_has_heard(void **state)
{
    (void)state;
    follow_osd_2();
    struct osd_pg *pg = osd_pg_find(world->osd, PG_ID);
    osd_pg_hear(pg, osd_version(7, 9), 0);
    assert_int_equal(osd_pg_known_floor(pg), osd_version(world->pg.activated, 0));
    osd_pg_hear(pg, osd_version(7, 9), osd_version(7, 3));
    assert_int_equal(osd_pg_known_floor(pg), osd_version(7, 3));
}

static void few_sub_writes_trim_unless_the_floor_falls(void **state)
{
    (void)state;
    follow_osd_2();
    struct osd_pg *pg = osd_pg_find(world->osd, PG_ID);
    uint32_t trims = 0;

    pg->trim_limit = UINT64_MAX;
    for (uint32_t i = 1; i <= 64; i++) {
        osd_pg_hear_with_write(pg, osd_version(7, i), osd_version(7, i));
        trims += world->trimmed == osd_version(7, i);
    }
    assert_int_equal(trims, 4);
    osd_pg_hear_with_write(pg, osd_version(7, 65), osd_version(7, 65));
    world->trimmed = 0;
    osd_pg_hear_with_write(pg, osd_version(7, 66), osd_version(7, 2));
    assert_int_equal(world->trimmed, osd_version(7, 2));
}

/* One copy is too many, and OSDs 2 and 3 are not wanted. */
static void who_shares_a_host_leaves_first(void **state)
{
    (void)state;
    activate();
    for (uint32_t i = 0; i < COUNT_OF(world->nodes); i++)
        world->nodes[i].location[0] = i == 1 ? 'b' : 'a';
    world->pool.replicas = 2;
    world->pg.target_count = 1;
    world_publish();
    const struct meta_pg_change *c = proposed();
    assert_int_equal(c->kind, META_PG_SHRINK);
    assert_true(c->set_count == 2 && c->set[0] == 1 && c->set[1] == 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(who_shares_a_host_leaves_first, setup, teardown),
        TEST(a_member_that_left_does_not_end_the_recovery_that_brings_it_back),
        TEST(who_cannot_be_brought_up_to_date_keeps_no_other_out),
        TEST(who_has_just_come_up_is_soon_asked_again),
        TEST(a_member_without_what_its_row_promises_loses_its_row),
        TEST(what_is_gone_does_not_hide_that_something_is_lost),
        TEST(a_member_that_lacks_only_what_is_gone_is_compared_too),
        TEST(a_primary_that_lacks_what_a_row_promises_compares_everything),
        TEST(a_leftover_below_the_row_is_removed),
        TEST(what_can_wait_waits_until_few_epochs_came_lately),
        TEST(a_move_begins_only_when_it_may_end),
        TEST(who_joins_has_granted_a_lease_before),
        TEST(what_is_written_during_a_recovery_is_copied_too),
        TEST(a_write_to_what_is_equal_goes_to_the_joiner),
        TEST(a_write_to_what_is_in_no_list_goes_to_the_joiner),
        TEST(a_new_object_is_copied_since_the_joiner_may_lack_room),
        TEST(a_write_into_a_hole_is_copied_since_the_joiner_may_lack_room),
        TEST(a_copy_from_before_a_list_is_refused_behind_it),
        TEST(a_list_is_numbered_behind_the_copies_before_it),
        TEST(our_own_mend_replaces_only_what_was_judged),
        TEST(a_move_waits_until_our_older_copy_is_mended),
        TEST(a_move_goes_on_when_what_we_lack_is_judged),
        TEST(a_tie_of_two_copies_is_told),
        TEST(an_older_copy_is_no_tie),
        TEST(the_cluster_is_told_of_copies_that_stay_different),
        TEST(a_busy_witness_is_told_the_same_again),
        TEST(what_waits_for_its_turn_is_left_to_do),
        TEST(a_pause_holds_the_comparison_and_its_patience),
        TEST(a_witness_that_has_restarted_is_asked_no_more),
        TEST(a_move_does_not_wait_for_ever_for_a_verdict),
        TEST(a_copy_that_is_missing_waits_for_no_comparison),
        TEST(all_chunks_of_the_witness_are_read_once),
        TEST(what_gives_room_is_copied_first),
        TEST(a_write_to_what_is_copied_goes_to_who_was_a_member_in_another_life),
        TEST(recovery_brings_dedup_records),
        TEST(dedup_records_of_who_was_not_in_the_set_go),
        TEST(a_copy_that_comes_behind_a_later_one_is_refused),
        TEST(recovery_copies_so_many_objects_at_once),
        TEST(recovery_copies_fewer_at_once_of_what_has_more_in_it),
        TEST(recovery_copies_few_at_once_that_might_be_large),
        TEST(a_pause_begins_and_copies_nothing_until_it_ends),
        TEST(recovery_copies_so_many_bytes_in_a_second),
        TEST(who_has_its_hands_full_gets_fewer_copies_at_once_and_all_of_them),
        TEST(recovery_leaves_room_for_writes),
        TEST(recovery_leaves_room_for_copies_of_an_activation),
        TEST(without_clients_recovery_makes_no_pause),
        TEST(recovery_yields_to_our_clients),
        TEST(recovery_yields_to_the_clients_of_another_member),
        TEST(recovery_yields_to_the_clients_of_the_joiner),
        TEST(what_clients_add_in_a_pause_is_copied_at_once),
        TEST(a_last_replica_yields_to_nobody),
        TEST(a_last_replica_takes_the_session_of_another_pg_once),
        TEST(a_member_reports_that_it_serves_clients),
        TEST(a_move_leaves_sessions_to_who_lacks_a_copy),
        TEST(a_primary_that_is_not_wanted_hands_over),
        TEST(of_seven_copies_one_leaves_before_the_next_comes),
        TEST(who_is_not_wanted_any_more_is_not_brought_up_to_date),
        TEST(what_moved_away_is_dropped),
        TEST(what_moved_away_is_kept_while_it_is_read),
        TEST(what_moved_away_is_kept_until_the_others_are_whole),
        TEST(nothing_is_dropped_while_somebody_brings_us_up_to_date),
        TEST(who_dropped_something_is_brought_up_to_date_with_all_of_it),
        TEST(a_tombstone_outlives_its_image),
        TEST(few_sub_writes_trim_unless_the_floor_falls),
        TEST(a_member_trims_in_haste_up_to_the_activation_or_what_it_has_heard),
        TEST(a_member_that_has_nothing_as_new_as_its_row_is_compared_too),
        TEST(the_newest_object_of_an_image_that_goes_leaves_a_tombstone),
        TEST(who_is_not_in_the_set_trims_up_to_the_rows_if_its_log_is_full),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
