/* One OSD of a PG with the code 2+1, at position 0: rules whose moments seeds hardly ever meet. */

#include "tests/unit/osd/osd_world.h"

#include "meta/missed.h"
#include "osd/ec/shards.h"
#include "osd/layers/layers.h"
#include "osd/recovery/recovery.h"
#include "osd/scrub/scrub.h"

#define CODED_TEST(f) cmocka_unit_test_setup_teardown(f, setup_coded, teardown)

static int setup_coded(void **state)
{
    setup(state);
    world->pool.data_shards = 2;
    world->pg.holders_count = 3;
    memcpy(world->pg.holders, world->pg.set, sizeof(world->pg.holders));
    world_publish();
    return 0;
}

static struct request *ask(struct request *r, size_t len)
{
    r->req.body.len = len;
    world_handle(&r->req);
    world_run(1);
    return r;
}

static struct request *from_osd_2(uint16_t kind)
{
    return request(kind, net_endpoint_make(NET_OSD, 2), world->pg.epoch);
}

/* ---- As a member ---- */

/* The version alone. Round 0: it is of a write. */
static struct request *sub_write_of_shard(uint32_t kind, uint64_t version, uint64_t round)
{
    struct request *r = from_osd_2(WIRE_SUB_WRITE);

    put_u64(r->body, IMAGE);
    put_u64(r->body + 16, version);
    put_u64(r->body + 40, round);
    put_u32(r->body + 80, kind);
    r->body[84] = 1;
    r->body[85] = round != 0;
    return ask(r, WIRE_SUB_WRITE_SIZE);
}

static void expect_commit_when_W_goes(uint64_t from, uint64_t to)
{
    ask_for_lease(1000, from);
    world_run(100);
    assert_int_equal(world->writes_count, 1);
    ask_for_lease(1000, to);
    world_run(100);
    assert_int_equal(world->writes_count, 2);
    assert_int_equal(world->writes[1]->kind, STORE_COMMIT);
}

static void a_version_is_committed_when_W_has_passed_it(void **state)
{
    (void)state;
    world->pg.active = true;
    follow_osd_2();
    const struct request *r = sub_write_of_shard(WIRE_SUB_DATA, osd_version(6, 2), 0);
    assert_int_equal(world->writes[0]->kind, STORE_PREPARE);
    answer_store(0, 0);
    assert_true(r->answered && r->status == 0);
    expect_commit_when_W_goes(osd_version(6, 1), osd_version(6, 2));
}

/* A map without the activation may also lack a hold, or a record of missed objects (E20). */
static void a_member_commits_nothing_until_its_map_shows_the_activation(void **state)
{
    (void)state;
    follow_osd_2();
    sub_write_of_shard(WIRE_SUB_DATA, osd_version(6, 2), 0);
    answer_store(0, 0);
    ask_for_lease(1000, osd_version(6, 2));
    world_run(100);
    assert_int_equal(world->writes_count, 1);
    world->pg.active = true;
    world_publish();
    world_run(600);
    assert_int_equal(world->writes_count, 2);
    assert_int_equal(world->writes[1]->kind, STORE_COMMIT);
}

static void what_an_activation_brings_is_committed_when_that_is_in_force(void **state)
{
    (void)state;
    world->pg.active = true;
    follow_osd_2();
    sub_write_of_shard(WIRE_SUB_DATA, osd_version(5, 1), osd_version(6, 1));
    answer_store(0, 0);
    expect_commit_when_W_goes(osd_version(5, 1), osd_version(6, 0));
}

/* The later round has seen the version, and counts on it. */
static void an_earlier_round_takes_nothing_back(void **state)
{
    (void)state;
    follow_osd_2();
    world->version = world->prepared = osd_version(5, 1);
    struct request *query = from_osd_2(WIRE_QUERY);
    put_u64(query->body, osd_version(6, 2));
    assert_true(ask(query, sizeof(uint64_t))->answered);

    const struct request *r = sub_write_of_shard(WIRE_SUB_BACK, world->version, osd_version(6, 1));
    assert_true(r->answered && r->status == -EAGAIN);
    assert_int_equal(world->writes_count, 0);
    sub_write_of_shard(WIRE_SUB_BACK, world->version, osd_version(6, 2));
    assert_int_equal(world->writes[0]->kind, STORE_ROLLBACK);
}

static void be_listed_as_joiner(uint64_t number)
{
    struct request *r = from_osd_2(WIRE_LIST);

    put_u64(r->body + 8, number);
    put_u32(r->body + 28, 1);
    assert_true(ask(r, WIRE_LIST_SIZE)->answered);
}

/* We have missed the later round, and are found equal by what we list. */
static void an_abandoned_round_takes_nothing_from_a_joiner(void **state)
{
    (void)state;
    follow_osd_2();
    world->version = world->prepared = osd_version(5, 1);
    be_listed_as_joiner(osd_version(6, 3));
    const struct request *r = sub_write_of_shard(WIRE_SUB_BACK, world->version, osd_version(6, 1));
    assert_true(r->answered && r->status == -EAGAIN);
    assert_int_equal(world->writes_count, 0);
}

static uint64_t version_read;

/* We have row 0 of version 5.2. Returns the status. */
static int read_row(uint32_t position, uint64_t version)
{
    const uint64_t rows[STORE_BLOCKS_MAX / 64] = {1};
    struct request *r = from_osd_2(WIRE_SHARD_READ);

    world->version = osd_version(5, 2);
    world->shard = 1;
    put_u32(r->body + 12, 1);
    put_u32(r->body + 16, position);
    put_u32(r->body + 20, 1);
    put_u64(r->body + WIRE_SHARD_READ_HEAD, IMAGE);
    put_u64(r->body + WIRE_SHARD_READ_HEAD + 8, osd_shard_digest(version, rows));
    if (!ask(r, WIRE_SHARD_READ_HEAD + WIRE_SHARD_READ_ITEM)->answered) {
        world->read->version = version_read;
        answer_read();
    }
    assert_true(r->answered);
    return r->status;
}

static void rows_are_given_only_for_their_position(void **state)
{
    (void)state;
    follow_osd_2();
    assert_int_equal(read_row(0, osd_version(5, 2)), 0);
    assert_int_equal(read_row(1, osd_version(5, 2)), -EILSEQ);
}

static void rows_are_given_only_of_the_version_that_is_named(void **state)
{
    (void)state;
    follow_osd_2();
    assert_int_equal(read_row(0, osd_version(5, 1)), -EILSEQ);
    assert_int_equal(read_row(0, osd_version(5, 3)), -EILSEQ);
}

/* The read has waited, met a later write, and that has gone back since. */
static void rows_of_a_version_that_was_taken_back_are_not_given(void **state)
{
    (void)state;
    follow_osd_2();
    version_read = osd_version(5, 3);
    assert_int_equal(read_row(0, osd_version(5, 2)), -EAGAIN);
    version_read = 0;
}

static void a_shard_whose_repair_waits_is_not_taken_for_wrong(void **state)
{
    (void)state;
    follow_osd_2();
    world->waits = true;
    assert_int_equal(read_row(0, osd_version(5, 2)), -EAGAIN);
}

/* It would make all rows that are here count as those of the new position. */
static void nothing_is_prepared_on_a_shard_of_another_position(void **state)
{
    struct request *r;

    (void)state;
    follow_osd_2();
    for (uint8_t shard = 2; shard >= 1; shard--) {
        world->version = osd_version(5, 2);
        world->shard = shard;
        r = from_osd_2(WIRE_SUB_WRITE);
        put_u64(r->body, IMAGE);
        put_u64(r->body + 16, osd_version(6, 1));
        put_u64(r->body + 24, world->version);
        put_u32(r->body + 80, WIRE_SUB_DATA);
        r->body[84] = 1;
        ask(r, WIRE_SUB_WRITE_SIZE);
        assert_int_equal(world->writes_count, shard == 1);
    }
}

/* ---- A change of parity ---- */

enum { OLD = 0x0f, CHANGE = 0x55, CHANGED_ROWS = 2 };

/* We are the shard of parity, and have two rows of version 6.1. */
static struct request *change_of_parity(void)
{
    static _Alignas(STORE_BLOCK) uint8_t rows[CHANGED_ROWS * STORE_BLOCK];
    struct request *r = from_osd_2(WIRE_SUB_WRITE);

    memset(rows, CHANGE, sizeof(rows));
    put_u64(r->body, IMAGE);
    put_u64(r->body + 16, osd_version(6, 2));
    put_u64(r->body + 24, osd_version(6, 1));
    put_u32(r->body + 76, sizeof(rows));
    put_u32(r->body + 80, WIRE_SUB_CHANGE);
    r->body[84] = 3;
    for (uint32_t i = 0; i < CHANGED_ROWS; i++)
        put_u32(r->body + WIRE_SUB_WRITE_SIZE + 4 * (size_t)i,
                crc32c_block(IMAGE, 0, i, rows, STORE_BLOCK));
    r->req.data = rows;
    r->req.data_len = sizeof(rows);
    return ask(r, WIRE_SUB_WRITE_SIZE + 4 * CHANGED_ROWS);
}

static void have_parity(void)
{
    follow_osd_2();
    world->version = osd_version(6, 1);
    world->present = (1 << CHANGED_ROWS) - 1;
    world->shard = 3;
}

static void end_read(int result)
{
    struct store_read *r = world->read;

    assert_non_null(r);
    world->read = NULL;
    memset(r->buf, OLD, r->len);
    r->result = result;
    r->done(r);
    world_run(1);
}

static bool row_is_changed(const struct store_write *w, uint32_t i)
{
    uint8_t row[STORE_BLOCK];

    memset(row, OLD ^ CHANGE, sizeof(row));
    return memcmp((const uint8_t *)w->data + (size_t)i * STORE_BLOCK, row, sizeof(row)) == 0 &&
           w->crcs[i] == crc32c_block(IMAGE, 0, i, row, STORE_BLOCK);
}

static void a_change_is_added_once_however_often_it_comes(void **state)
{
    (void)state;
    have_parity();
    const struct request *first = change_of_parity();
    assert_int_equal(change_of_parity()->status, -EAGAIN); /* while the rows are read */
    end_read(0);
    assert_true(row_is_changed(world->writes[0], 0) && row_is_changed(world->writes[0], 1));
    world->version = osd_version(6, 2);
    answer_store(0, 0);
    assert_true(first->answered && first->status == 0);
    const struct request *late = change_of_parity();
    assert_true(late->answered && late->status == 0);
    assert_true(world->read == NULL && world->writes_count == 1);
}

static void parity_that_cannot_be_read_is_left_as_it_is(void **state)
{
    (void)state;
    have_parity();
    const struct request *r = change_of_parity();
    end_read(-EIO);
    assert_true(r->answered && r->status == -ENODATA);
    assert_int_equal(world->writes_count, 0);
}

static void a_change_is_not_added_to_a_hole_or_another_position(void **state)
{
    (void)state;
    have_parity();
    world->present = 1;
    assert_int_equal(change_of_parity()->status, -ENODATA);
    world->present = 3;
    world->shard = 2;
    assert_int_equal(change_of_parity()->status, -EILSEQ);
    assert_true(world->read == NULL && world->writes_count == 0);
}

static void a_candidate_waits_for_a_change_which_then_writes_nothing(void **state)
{
    (void)state;
    have_parity();
    const struct request *r = change_of_parity();
    struct request *query = request(WIRE_QUERY, net_endpoint_make(NET_OSD, 3), world->pg.epoch + 1);
    assert_false(ask(query, 0)->answered);
    end_read(0);
    assert_true(r->answered && r->status == -EAGAIN && query->answered);
    assert_int_equal(world->writes_count, 0);
}

/* ---- As the primary ---- */

/* Row 0 of our own shard. */
static struct request *read_rows(uint32_t flags)
{
    struct request *r = request(WIRE_OSD_ROWS, net_endpoint_make(NET_CLIENT, 1), world->pg.epoch);

    world->version = osd_version(4, 1);
    world->shard = 1;
    wire_osd_io_put(r->body, &(struct wire_osd_io){.image = IMAGE,
                                                   .image_epoch = world->image.epoch,
                                                   .flags = flags,
                                                   .len = STORE_BLOCK});
    if (!ask(r, WIRE_ROWS_SIZE)->answered)
        answer_read();
    return r;
}

static void rows_are_given_by_anybody_but_named_as_primary_only_under_leases(void **state)
{
    (void)state;
    activate();
    world_run(10000);
    assert_int_equal(read_rows(0)->status, 0);
    assert_int_equal(read_rows(WIRE_OSD_LEADS)->status, -EAGAIN);
}

static void rows_are_given_without_the_primary_only_by_who_was_called_complete(void **state)
{
    (void)state;
    world->image.pen = CLIENT;
    follow_osd_2();
    assert_int_equal(read_rows(WIRE_OSD_NEAR)->status, -EAGAIN);
    osd_pg_find(world->osd, PG_ID)->complete = world->pg.epoch;
    assert_int_equal(read_rows(WIRE_OSD_NEAR)->status, 0);
    world->io_flags = WIRE_OSD_NEAR;
    assert_int_equal(client_io(WIRE_OSD_READ, 0, 0, STORE_BLOCK)->status, -EINVAL);
}

/* W is 4.8. We and OSD 2 have prepared 4.9 on top of 4.8; the disk of OSD 3 is back at 4.7. */
static void what_is_prepared_does_not_hide_that_a_shard_lacks_the_version_below(void **state)
{
    uint8_t stable[8], list[WIRE_LIST_HEAD + WIRE_LIST_ITEM + WIRE_LIST_PREPARED] = {1};
    uint8_t *item = list + WIRE_LIST_HEAD, nothing[WIRE_LIST_HEAD] = {0};

    (void)state;
    world->version = world->prepared = osd_version(4, 9);
    world->committed = osd_version(4, 8);
    world->pg.epoch = 6;
    world_publish();
    put_u64(stable, world->committed);
    put_u64(item, IMAGE);
    put_u64(item + 16, world->prepared);
    item[24] = WIRE_ITEM_PREPARED;
    put_u64(item + WIRE_LIST_ITEM, world->committed);
    put_u64(nothing + 24, osd_version(4, 7));
    put_u64(nothing + 32, IMAGE);
    answer(WIRE_QUERY, 2, 0, stable, sizeof(stable));
    answer(WIRE_LIST, 2, 0, list, sizeof(list));
    answer(WIRE_QUERY, 3, 0, stable, sizeof(stable));
    answer(WIRE_LIST, 3, 0, nothing, sizeof(nothing));
    expect_proposal(META_PG_EXPEL, 3);
}

/* We alone of two show 4.9. But the start of OSD 2 has dropped something, and OSD 3 may have it. */
static void a_version_that_one_in_doubt_lacks_waits_for_who_is_away(void **state)
{
    uint8_t stable[8], nothing[WIRE_LIST_HEAD] = {0};
    uint32_t seconds = 0;

    (void)state;
    world->version = world->prepared = osd_version(4, 9);
    world->committed = osd_version(4, 8);
    world->osds[2].up = false;
    world->pg.stale_count = 1;
    world->pg.stale[0] = (struct map_stale){2, world->committed};
    world->pg.epoch = 6;
    world_publish();
    put_u64(stable, world->committed);
    put_u64(nothing + 24, world->committed);
    put_u64(nothing + 32, IMAGE);
    for (; world->writes_count == 0 && seconds < 70; seconds++) {
        if (seconds == 60)
            accept_loss_of(3);
        if (call_to(WIRE_QUERY, 2) != NULL) {
            answer(WIRE_QUERY, 2, 0, stable, sizeof(stable));
            answer(WIRE_LIST, 2, 0, nothing, sizeof(nothing));
        }
        world_run(1000);
    }
    assert_in_range(seconds, 60, 62);
    assert_int_equal(world->writes[0]->kind, STORE_ROLLBACK);
}

/* OSD 3 is to have position 2, and lists our version with this shard. Is one made for it? */
static bool makes_a_shard_in_place_of(uint16_t shard)
{
    uint8_t list[WIRE_LIST_HEAD + WIRE_LIST_ITEM] = {1};

    activate();
    world->version = osd_version(4, 1);
    world->shard = 1;
    lose_osd_3();
    world_run(30);
    put_u64(list + WIRE_LIST_HEAD, IMAGE);
    put_u64(list + WIRE_LIST_HEAD + 16, world->version);
    put_u16(list + WIRE_LIST_HEAD + 26, shard);
    answer(WIRE_LIST, 3, 0, list, sizeof(list));
    world_run(30);
    return call_to(WIRE_SHARD_READ, 2) != NULL;
}

static void a_leftover_of_another_position_is_replaced(void **state)
{
    (void)state;
    assert_true(makes_a_shard_in_place_of(2));
}

static void a_leftover_of_the_same_position_and_version_stays(void **state)
{
    (void)state;
    assert_false(makes_a_shard_in_place_of(3));
}

static void a_recovery_waits_for_a_write_that_our_store_does_not_list_yet(void **state)
{
    (void)state;
    activate();
    grant_leases();
    client_write(1);
    assert_int_equal(world->writes[0]->kind, STORE_PREPARE);
    world->version = world->prepared = 0;
    lose_osd_3();
    world_run(30);
    answer_list(3, 0);
    world_run(30);
    assert_int_equal(osd_pg_find(world->osd, PG_ID)->pending_add, 0);
}

static void a_write_that_our_store_does_not_show_yet_is_not_taken_for_equal(void **state)
{
    uint8_t list[WIRE_LIST_HEAD + WIRE_LIST_ITEM] = {1};

    (void)state;
    activate();
    grant_leases();
    client_write(1);
    world->version = osd_version(4, 1); /* its PREPARE waits for room */
    world->prepared = 0;
    lose_osd_3();
    world_run(30);
    put_u64(list + WIRE_LIST_HEAD, IMAGE);
    put_u64(list + WIRE_LIST_HEAD + 16, world->version);
    put_u16(list + WIRE_LIST_HEAD + 26, 3);
    answer(WIRE_LIST, 3, 0, list, sizeof(list));
    world_run(30);
    assert_int_equal(osd_recovery_left(osd_pg_find(world->osd, PG_ID)), 1);
}

static void a_fold_waits_for_a_write_that_our_store_does_not_list_yet(void **state)
{
    enum { HEAD = 9 };
    static struct map_layer head;

    (void)state;
    activate();
    grant_leases();
    head = (struct map_layer){.id = HEAD, .root = IMAGE, .image = IMAGE};
    world->layer = store_layer(IMAGE, HEAD);
    world->map.layers = &head;
    world->map.layers_count = 1;
    world->map.image_last = world->image.head = HEAD;
    world_publish();
    client_write(1);
    assert_int_equal(world->writes[0]->id.image, world->layer);
    world->version = world->prepared = 0;
    head.folds = true;
    world_publish();
    world_run(50);
    assert_false(osd_pg_has_folded(osd_pg_find(world->osd, PG_ID), HEAD));
}

/* Two shards are left, and that of OSD 2 is back at 4.7. */
static void activate_with_a_lapsed_shard(void)
{
    uint8_t stable[8], nothing[WIRE_LIST_HEAD] = {0};

    world->version = osd_version(4, 8);
    world->shard = 1;
    world->pg.target_count = 2;
    lose_osd_3();
    put_u64(stable, world->version);
    put_u64(nothing + 24, osd_version(4, 7));
    put_u64(nothing + 32, IMAGE);
    answer(WIRE_QUERY, 2, 0, stable, sizeof(stable));
    answer(WIRE_LIST, 2, 0, nothing, sizeof(nothing));
    assert_int_equal(proposed()->kind, META_PG_ACTIVATE);
    answer_proposal();
    world->pg.active = true;
    world->pg.activated = world->pg.epoch;
    world_publish();
}

/* The next activation may be that of OSD 2 itself. */
static void state_learns_of_the_lapse(void)
{
    const struct meta_pg_change doubt = *proposed();

    assert_true(doubt.kind == META_PG_DOUBT && doubt.set[0] == 2);
    assert_int_equal(doubt.version,
                     osd_version(4, 8)); /* PGs that split off before keep their shards */
    assert_int_equal(doubt.osd_incarnation, UINT32_MAX);
    answer_proposal();
    world->pg.epoch++;
    world->pg.stale[world->pg.stale_count++] = (struct map_stale){2, doubt.version - 1};
    world_publish();
}

static void nobody_reads_from_a_shard_that_has_lapsed_alone(void **state)
{
    (void)state;
    activate_with_a_lapsed_shard();
    const struct rpc_call *c = call_to(WIRE_LEASE, 2);
    assert_non_null(c);
    assert_int_equal(get_u32((const uint8_t *)c->body.base + WIRE_LEASE_HEAD + 12), 0);
}

static bool write_is_refused(uint64_t seq)
{
    const struct request *r = client_io(WIRE_OSD_WRITE, seq, STORE_BLOCK, STORE_BLOCK);

    return r->answered && r->status == -EAGAIN;
}

static void no_write_begins_that_a_shard_would_refuse_for_ever(void **state)
{
    (void)state;
    activate_with_a_lapsed_shard();
    assert_true(write_is_refused(1));
    assert_int_equal(world->writes_count, 0);
}

static void writes_go_on_when_the_shard_that_lapsed_has_left(void **state)
{
    (void)state;
    activate_with_a_lapsed_shard();
    world->pg.epoch++;
    world->pg.set[1] = 3;
    world_publish();
    osd_pg_admit(osd_pg_find(world->osd, PG_ID), 3, world->osds[2].incarnation);
    assert_false(write_is_refused(1));
}

/* After one write it would seem to have everything, and might lead. */
static void no_write_hides_that_a_shard_has_lapsed(void **state)
{
    (void)state;
    activate_with_a_lapsed_shard();
    state_learns_of_the_lapse();
    assert_false(world->osd->proposing);
    world->pg.epoch++;
    world->pg.set_count = world->pg.target_count = 3;
    world_publish();
    osd_pg_admit(osd_pg_find(world->osd, PG_ID), 3, world->osds[2].incarnation);
    assert_true(write_is_refused(1));
    assert_int_equal(proposed()->kind, META_PG_ROTATE);
}

static void the_shard_that_writes_wait_for_is_made_in_a_pause_too(void **state)
{
    (void)state;
    activate_with_a_lapsed_shard();
    state_learns_of_the_lapse();
    world_set(SETTING_PAUSE_RECOVERY, 1);
    world->osd->sessions += world->osd->sessions_max; /* of other PGs, which stand still */
    world->pg.target_count = 3;
    world_publish();
    world_run(1000);
    assert_non_null(call_to(WIRE_LIST, 3));
}

/* It may be us who hear nothing any more. Then the two others must still be able to go on without us. */
static void the_last_spare_shard_leaves_only_if_the_others_are_still_heard(void **state)
{
    (void)state;
    activate();
    grant_leases();
    client_write(1);
    answer_store(0, 0);
    answer(WIRE_SUB_WRITE, 2, 0, NULL, 0);
    world_run(OSD_SUBWRITE_MS + 200);
    assert_false(world->osd->proposing);
    answer_lease(2, 1); /* asked for long ago */
    world_run(1000);
    answer_lease(2, 1);
    world_run(200);
    assert_int_equal(proposed()->kind, META_PG_SHRINK);
}

/* Of block 0, which we have: its old data are read for the change of parity. */
static const struct request *overwrite_own_block(void)
{
    activate();
    grant_leases();
    world->version = osd_version(4, 1);
    world->present = world->shard = 1;
    return client_io(WIRE_OSD_WRITE, 1, 0, STORE_BLOCK);
}

static void fail_shard_reads(void)
{
    for (uint32_t osd = 2; osd <= 3; osd++) {
        if (call_to(WIRE_SHARD_READ, osd) != NULL)
            answer(WIRE_SHARD_READ, osd, -EBADMSG, NULL, 0);
    }
}

static void a_block_that_is_lost_is_written_anew_from_the_rest_of_its_row(void **state)
{
    (void)state;
    const struct request *r = overwrite_own_block();
    assert_null(call_to(WIRE_SHARD_READ, 2));
    end_read(-EBADMSG);
    answer(WIRE_SHARD_READ, 3, -EBADMSG, NULL, 0);
    answer(WIRE_SHARD_READ, 2, -EBADMSG, NULL, 0);
    assert_false(r->answered);
    assert_non_null(call_to(WIRE_SHARD_READ, 2));
    assert_null(call_to(WIRE_SHARD_READ, 3));
}

/* Each byte of a block, in a code word. */
static uint8_t byte_at(uint32_t position, uint32_t row)
{
    const uint8_t first = (uint8_t)(0x10 + row), second = (uint8_t)(0x40 + 2 * row);

    return position == 0 ? first : position == 1 ? second : first ^ second;
}

static uint32_t fill_row(void *rows, uint32_t position, uint32_t first, uint32_t i)
{
    uint8_t *block = (uint8_t *)rows + (size_t)i * STORE_BLOCK;

    memset(block, byte_at(position, first + i), STORE_BLOCK);
    return crc32c_block(IMAGE, 0, first + i, block, STORE_BLOCK);
}

static bool block_is(const void *blocks, uint32_t i, uint8_t byte)
{
    uint8_t block[STORE_BLOCK];

    memset(block, byte, sizeof(block));
    return memcmp((const uint8_t *)blocks + (size_t)i * STORE_BLOCK, block, sizeof(block)) == 0;
}

static void serve_own_rows(uint32_t row, bool is_bad)
{
    struct store_read *r = world->read;
    const uint32_t first = r->offset / STORE_BLOCK, count = r->len / STORE_BLOCK;

    world->read = NULL;
    for (uint32_t i = 0; i < count; i++)
        r->crcs[i] = fill_row(r->buf, 0, first, i);
    r->bad_image = IMAGE;
    r->result = is_bad && row - first < count ? -EBADMSG : 0;
    r->done(r);
    world_run(1);
}

static void serve_rows_of(uint32_t osd, uint32_t row, bool is_bad)
{
    struct rpc_call *c = call_to(WIRE_SHARD_READ, osd);
    uint8_t crcs[4 * 8];

    if (c == NULL)
        return;
    const uint32_t first = get_u32((const uint8_t *)c->body.base + 8);
    const uint32_t count = get_u32((const uint8_t *)c->body.base + 12);
    for (uint32_t i = 0; i < count; i++)
        put_u32(crcs + 4 * (size_t)i, fill_row(c->data_buf, osd - 1, first, i));
    c->reply_data_len = count * STORE_BLOCK;
    answer(WIRE_SHARD_READ, osd, is_bad && row - first < count ? -EBADMSG : 0, crcs,
           4 * (size_t)count);
}

/* Answers all that is asked of shards. Those of the `bad` positions cannot give this row. */
static void serve_rows(uint32_t row, uint32_t bad)
{
    for (int turn = 0; turn < 40; turn++) {
        if (world->read != NULL)
            serve_own_rows(row, (bad & 1) != 0);
        for (uint32_t osd = 2; osd <= 3; osd++)
            serve_rows_of(osd, row, (bad >> (osd - 1) & 1) != 0);
    }
}

static void have_rows(uint32_t count)
{
    activate();
    grant_leases();
    world->version = osd_version(4, 1);
    world->present = (1u << count) - 1;
    world->shard = 1;
}

/* It knows no W. Of `object` it has `committed`, and above that `prepared`, if not 0, of the rows that we have. */
static void answer_shard(uint32_t osd, uint64_t object, uint64_t committed, uint64_t prepared)
{
    uint8_t list[WIRE_LIST_HEAD + WIRE_LIST_ITEM + WIRE_LIST_PREPARED] = {committed != 0};
    uint8_t *item = list + WIRE_LIST_HEAD, known[8] = {0};

    put_u64(item, IMAGE);
    put_u64(item + 8, object);
    put_u64(item + 16, prepared != 0 ? prepared : committed);
    item[24] = prepared != 0 ? WIRE_ITEM_PREPARED : 0;
    put_u16(item + 26, (uint16_t)osd);
    put_u64(item + WIRE_LIST_ITEM, committed);
    put_u32(item + WIRE_LIST_ITEM + 12, (uint32_t)__builtin_popcountll(world->present));
    answer(WIRE_QUERY, osd, 0, known, sizeof(known));
    const size_t item_len = WIRE_LIST_ITEM + (prepared != 0 ? WIRE_LIST_PREPARED : 0);
    answer(WIRE_LIST, osd, 0, list, WIRE_LIST_HEAD + (committed != 0 ? item_len : 0));
}

/* They have deleted it, and nothing of that is left. */
static void two_shards_that_have_nothing_outvote_one_that_was_put_back(void **state)
{
    (void)state;
    world->pg.epoch = 6;
    world_publish();
    answer_shard(2, 0, 0, 0);
    answer_shard(3, 7, osd_version(4, 3), 0);
    expect_proposal(META_PG_EXPEL, 3);
}

/* We and OSD 2 have 4.9 prepared, and OSD 3 lacks it. */
static void activate_with_a_version_in_flight(void)
{
    world->version = world->prepared = osd_version(4, 9);
    world->committed = osd_version(4, 8);
    world->present = 1;
    world->shard = 1;
    world->pg.epoch++;
    world_publish();
}

static void a_shard_without_room_holds_up_no_activation(void **state)
{
    (void)state;
    activate_with_a_version_in_flight();
    for (int turn = 0; turn < 100 && world->proposal == NULL; turn++) {
        for (uint32_t osd = 2; osd <= 3; osd++) {
            if (call_to(WIRE_QUERY, osd) != NULL)
                answer_shard(osd, 0, world->committed, osd == 2 ? world->prepared : 0);
        }
        serve_rows(0, 0);
        if (call_to(WIRE_SUB_WRITE, 3) != NULL)
            answer(WIRE_SUB_WRITE, 3, -ENOSPC, NULL, 0);
        world_run(100);
    }
    assert_int_equal(proposed()->kind, META_PG_ACTIVATE);
    assert_int_equal(proposed()->set_count, 2);
}

static void a_write_that_a_needed_shard_has_no_space_for_is_refused(void **state)
{
    (void)state;
    world->pool.min_size = 3;
    activate();
    grant_leases();
    client_write(1);
    answer_store(0, 0);
    answer(WIRE_SUB_WRITE, 2, 0, NULL, 0);
    for (int turn = 0; turn < 30 && world->proposal == NULL; turn++) {
        answer(WIRE_SUB_WRITE, 3, -ENOSPC, NULL, 0);
        keep_leases(100);
    }
    expect_proposal(META_PG_ROTATE, 0);
    answer_proposal();

    world->pg.active = false;
    world->pg.epoch++;
    world->committed = osd_version(4, 8);
    world_publish();
    for (int turn = 0; turn < 30 && call_to(WIRE_SUB_WRITE, 2) == NULL; turn++) {
        for (uint32_t osd = 2; osd <= 3; osd++) {
            if (call_to(WIRE_QUERY, osd) != NULL)
                answer_shard(osd, 0, world->committed, osd == 2 ? world->prepared : 0);
        }
        serve_rows(0, 0);
        if (call_to(WIRE_SUB_WRITE, 3) != NULL)
            answer(WIRE_SUB_WRITE, 3, -ENOSPC, NULL, 0);
        world_run(100);
    }
    answer(WIRE_SUB_WRITE, 2, 0, NULL, 0);
    assert_int_equal(world->writes[1]->kind, STORE_ROLLBACK);
    answer_store(1, 0);
    world->dedup_client = 0; /* the record goes with the version */
    assert_true(proposed()->kind == META_PG_ACTIVATE && proposed()->set_count == 3);
    answer_proposal();
    world->pg.active = true;
    world->pg.activated = world->pg.epoch;
    world_publish();

    assert_int_equal(client_write(1)->status, -EBUSY);
    answer_lease(2, 1);
    answer_lease(3, 3);
    assert_int_equal(client_write(1)->status, -ENOSPC);
}

/* Of 2+2, OSD 4 is gone, OSD 3 has dropped the version, and OSD 2 cannot read it. */
static void a_version_that_too_few_can_read_waits_until_the_loss_is_accepted(void **state)
{
    const uint64_t begun = loop_now(world->loop);

    (void)state;
    world->pool.replicas = world->pg.set_count = world->pg.holders_count = 4;
    world->pg.set[3] = world->pg.holders[3] = 4;
    world->pg.stale[world->pg.stale_count++] = (struct map_stale){3, osd_version(4, 8)};
    activate_with_a_version_in_flight();
    for (int turn = 0; turn < 700 && call_to(WIRE_SUB_WRITE, 2) == NULL; turn++) {
        if (turn == 600)
            accept_loss_of(4);
        world_run(100);
        for (uint32_t osd = 2; osd <= 3; osd++) {
            if (call_to(WIRE_QUERY, osd) != NULL)
                answer_shard(osd, 0, world->committed, osd == 2 ? world->prepared : 0);
        }
        serve_rows(0, 2);
        if (world->proposal != NULL) /* that another one shall try */
            answer_proposal();
    }
    assert_non_null(call_to(WIRE_SUB_WRITE, 2));
    assert_in_range((loop_now(world->loop) - begun) / NS_PER_S, 59, 62);
}

/* Of 2+2, a power cut has torn the version on OSDs 2 and 3, and OSD 4 is dead. */
static void a_version_that_two_shards_lack_goes_back_without_an_operator(void **state)
{
    (void)state;
    world->pool.replicas = world->pg.set_count = world->pg.holders_count = 4;
    world->pg.set[3] = world->pg.holders[3] = 4;
    for (uint32_t osd = 2; osd <= 3; osd++)
        world->pg.stale[world->pg.stale_count++] = (struct map_stale){osd, osd_version(4, 8)};
    activate_with_a_version_in_flight();
    for (int round = 0; round < 100 && world->writes_count == 0; round++) {
        answer_shard(2, 0, world->committed, 0);
        answer_shard(3, 0, world->committed, 0);
        assert_true(world->writes_count == 0 || round > 40); /* OSD 4 may only be slow to boot */
        world_run(200);
    }
    assert_int_equal(world->writes_count, 1);
    assert_int_equal(world->writes[0]->kind, STORE_ROLLBACK);
}

/* Of 2+2, OSD 4 has dropped the version. We cannot read its first row, and OSD 2 its second. */
static void bad_blocks_of_different_rows_take_no_version_back(void **state)
{
    static struct map_osd osds[4];

    (void)state;
    memcpy(osds, world->osds, sizeof(world->osds));
    osds[3] = (struct map_osd){.id = 4, .node = 4, .incarnation = 1, .up = true};
    world->map.osds = osds;
    world->map.osds_count = world->pool.replicas = world->pg.set_count = world->pg.holders_count =
        4;
    world->pg.set[3] = world->pg.holders[3] = 4;
    activate_with_a_version_in_flight();
    world->present = 3;
    for (int turn = 0; turn < 40 && call_to(WIRE_SUB_WRITE, 4) == NULL; turn++) {
        for (uint32_t osd = 2; osd <= 4; osd++) {
            if (call_to(WIRE_QUERY, osd) != NULL)
                answer_shard(osd, 0, world->committed, osd < 4 ? world->prepared : 0);
        }
        if (world->read != NULL)
            serve_own_rows(0, true);
        serve_rows_of(2, 1, true);
        serve_rows_of(3, 0, false);
        assert_null(call_to(WIRE_SUB_WRITE, 2));
    }
    const struct rpc_call *made = call_to(WIRE_SUB_WRITE, 4);
    assert_non_null(made);
    for (uint32_t row = 0; row < 2; row++)
        assert_true(block_is(made->data[0].iov_base, row,
                             (uint8_t)(byte_at(0, row) ^ 2 * byte_at(1, row))));
}

static void scrub_keeps_its_place_while_a_shard_is_away_for_a_moment(void **state)
{
    const uint64_t period_s = 100;

    (void)state;
    have_rows(4);
    struct osd_parity *p = &world->osd->coder->parity;
    world->objects_counted = 100000;
    world->osd->config.scrub_by_cluster = true;
    world->list_gaps = UINT32_MAX; /* the list does not end */
    world_set(SETTING_SCRUB_PERIOD, period_s * NS_PER_S);
    world_run(500);
    assert_int_equal(p->pg, PG_ID);
    world->pg.set_count = 2;
    world->pg.epoch++;
    world_publish();
    world_run(500);
    assert_int_equal(p->pg, PG_ID);
    world_run(2 * period_s * 1000);
    assert_int_equal(p->pg, 0);
}

/* Blocks 3 and 4 are row 3 of position 0 and row 0 of position 1. */
static int read_beside_a_loss(uint32_t row, uint32_t bad)
{
    have_rows(4);
    const struct request *r = client_io(WIRE_OSD_READ, 0, 3 * STORE_BLOCK, 2 * STORE_BLOCK);
    serve_rows(row, bad);
    assert_true(r->answered);
    for (uint32_t i = 0; i < 2 && r->status == 0; i++) {
        uint8_t block[STORE_BLOCK];
        memset(block, i == 0 ? byte_at(0, 3) : byte_at(1, 0), sizeof(block));
        assert_int_equal(get_u32(r->answer + 4 * (size_t)i),
                         crc32c_block(IMAGE, 0, 3 + i, block, STORE_BLOCK));
    }
    return r->status;
}

static void a_read_does_not_fail_for_a_row_between_its_own(void **state)
{
    (void)state;
    assert_int_equal(read_beside_a_loss(1, 1u << 0 | 1u << 1), 0);
}

static void a_read_does_not_fail_for_another_block_of_its_row(void **state)
{
    (void)state;
    assert_int_equal(read_beside_a_loss(3, 1u << 1 | 1u << 2), 0);
}

static void a_read_fails_for_a_block_of_its_own(void **state)
{
    (void)state;
    assert_int_equal(read_beside_a_loss(0, 1u << 1 | 1u << 2),
                     -EAGAIN); /* before it is called lost */
}

/* All of rows 0 to 3, and one block of row 4. */
static void a_write_does_not_fail_for_a_row_that_it_replaces(void **state)
{
    (void)state;
    have_rows(8);
    const struct request *r = client_io(WIRE_OSD_ZERO, 1, 0, 9 * STORE_BLOCK);
    serve_rows(2, 1u << 1 | 1u << 2);
    assert_false(r->answered);
    const struct rpc_call *parity = call_to(WIRE_SUB_WRITE, 3);
    assert_non_null(parity);
    for (uint32_t row = 0; row <= 4; row++)
        assert_true(block_is(parity->data[0].iov_base, row, row < 4 ? 0 : byte_at(1, 4)));
}

/* Its client may have sent the data again under other names (C18). */
static void a_write_that_was_refused_for_a_lost_row_stays_refused(void **state)
{
    int status = -EAGAIN;

    (void)state;
    have_rows(4);
    for (int turn = 0; turn < 8 && status == -EAGAIN; turn++) {
        const struct request *r = client_io(WIRE_OSD_WRITE, 1, 0, 512);
        serve_rows(0, 7);
        status = r->status;
        world_run(50);
    }
    assert_int_equal(status, -ENODATA);
    const struct request *late = client_io(WIRE_OSD_WRITE, 1, 0, 512);
    serve_rows(0, 0);
    assert_true(late->answered && late->status == -ENODATA);
    assert_false(client_io(WIRE_OSD_WRITE, 2, 0, 512)->answered);
}

static void a_lost_block_can_be_overwritten_at_the_quota(void **state)
{
    (void)state;
    world->pool.quota = 1;
    have_rows(4);
    world->osd->over[world->osd->over_count++] = (struct wire_room_over){world->pool.id, 1};
    client_io(WIRE_OSD_WRITE, 1, 0, STORE_BLOCK);
    assert_int_equal(world->writes_count, 0);
    serve_rows(0, 5);
    assert_int_equal(world->writes_count, 1);
}

static void a_pause_of_scrub_leaves_no_object_locked(void **state)
{
    const struct store_id id = {IMAGE, 0};

    (void)state;
    have_rows(4);
    world_set(SETTING_SCRUB_PERIOD, 3600 * NS_PER_S);
    osd_compare_suspect(osd_pg_find(world->osd, PG_ID), &id);
    world_run(50);
    assert_non_null(osd_object_find(world->osd, &id));
    world_set(SETTING_PAUSE_SCRUB, 1);
    for (uint32_t osd = 2; osd <= 3; osd++)
        answer(WIRE_COMPARE, osd, -ETIMEDOUT, NULL, 0);
    world_run(50);
    assert_null(osd_object_find(world->osd, &id));
}

static void a_primary_with_a_shard_of_another_position_has_it_mended_first(void **state)
{
    (void)state;
    have_rows(4);
    world->shard = 2;
    const struct request *r = client_write(1);
    assert_true(r->answered && r->status == -EAGAIN);
    world_run(50);
    assert_non_null(call_to(WIRE_COMPARE, 2));
}

static void parity_that_waits_for_whole_rows_is_not_blamed_with_who_is_late(void **state)
{
    (void)state;
    overwrite_own_block();
    end_read(0);
    answer_store(0, 0);
    answer(WIRE_SUB_WRITE, 3, -ENODATA, NULL, 0);
    world_run(OSD_SUBWRITE_MS + 200);
    assert_int_equal(proposed()->kind, META_PG_SHRINK);
    assert_int_equal(proposed()->set_count, 2);
    assert_int_equal(proposed()->set[1], 3);
}

static void a_change_whose_parity_cannot_be_made_anew_ends_the_epoch(void **state)
{
    (void)state;
    overwrite_own_block();
    end_read(0);
    answer_store(0, 0);
    answer(WIRE_SUB_WRITE, 2, 0, NULL, 0);
    for (int tries = 0; tries < 30 && world->proposal == NULL; tries++) {
        if (call_to(WIRE_SUB_WRITE, 3) != NULL)
            answer(WIRE_SUB_WRITE, 3, -ENODATA, NULL, 0);
        if (world->read != NULL)
            end_read(0);
        fail_shard_reads();
        world_run(10);
    }
    assert_int_equal(proposed()->kind, META_PG_ROTATE);
    assert_true(osd_pg_find(world->osd, PG_ID)->takes_changes_ns > loop_now(world->loop));
}

static void a_member_with_a_shard_of_another_position_ends_the_epoch(void **state)
{
    (void)state;
    world->pool.min_size = 3;
    activate();
    grant_leases();
    client_write(1);
    answer_store(0, 0);
    answer(WIRE_SUB_WRITE, 2, 0, NULL, 0);
    answer(WIRE_SUB_WRITE, 3, -EILSEQ, NULL, 0);
    world_run(1300);
    assert_int_equal(proposed()->kind, META_PG_ROTATE);
}

/* All members are to leave. OSD 4 is on the host of OSD 3, and then on ours. */
static void an_exchange_puts_no_second_shard_on_a_host(void **state)
{
    struct map_osd osds[4] = {[3] = {.id = 4, .node = 3, .incarnation = 1, .up = true}};

    (void)state;
    activate();
    for (uint32_t i = 0; i < COUNT_OF(world->nodes); i++)
        world->nodes[i].location[0] = (char)('a' + i);
    memcpy(osds, world->osds, sizeof(world->osds));
    world->map.osds = osds;
    world->map.osds_count = COUNT_OF(osds);
    struct osd_pg *pg = osd_pg_find(world->osd, PG_ID);
    pg->view.target_count = 1;
    pg->view.target[0] = 4;
    assert_int_equal(osd_position_for(pg, 4, 0), 2);
    osds[3].node = 1;
    assert_int_equal(osd_position_for(pg, 4, 0), pg->code.n); /* we hand the PG over first */
    world->map.osds = world->osds;
    world->map.osds_count = COUNT_OF(world->osds);
}

static void what_waited_for_room_while_its_image_went_is_purged(void **state)
{
    (void)state;
    follow_osd_2();
    sub_write_of_shard(WIRE_SUB_DATA, osd_version(6, 1), 0);
    world->version = 0; /* it waits, and does not show */
    world->map.images_count = 0;
    world_publish();
    world_run(100);
    assert_int_equal(world->writes_count, 1);
    world->version = osd_version(6, 1);
    answer_store(0, 0);
    world_run(100);
    assert_int_equal(world->writes_count, 2);
    assert_true(world->writes[1]->kind == STORE_REPLACE && world->writes[1]->deleted);
}

static void a_move_within_a_host_fills_a_gap_only_if_writes_need_that(void **state)
{
    struct map_osd osds[4] = {[3] = {.id = 4, .node = 2, .incarnation = 1, .up = true}};

    (void)state;
    activate();
    for (uint32_t i = 0; i < COUNT_OF(world->nodes); i++)
        world->nodes[i].location[0] = (char)('a' + i);
    memcpy(osds, world->osds, sizeof(world->osds));
    world->map.osds = osds;
    world->map.osds_count = COUNT_OF(osds);
    struct osd_pg *pg = osd_pg_find(world->osd, PG_ID);
    pg->view.set_count = 2;
    pg->view.target[1] = 4;
    osds[2].up = false;
    assert_int_equal(osd_position_for(pg, 4, 0), 1);
    osds[2].failed = true;
    assert_int_equal(osd_position_for(pg, 4, 0), 1);
    pg->min_size = 3;
    assert_int_equal(osd_position_for(pg, 4, 0), 2);
    pg->view.set_count = 3;
    world->map.osds = world->osds;
    world->map.osds_count = COUNT_OF(world->osds);
}

/* ---- Returners ---- */

static void leave_set(void)
{
    world->pg.set_count = 2;
    world->pg.set[0] = 2;
    world->pg.set[1] = 3;
    world->pg.epoch++;
    world_publish();
}

static void record_with_hold(uint32_t osd, struct missed_hold hold)
{
    static struct missed_record record;

    record = (struct missed_record){.id = missed_id(PG_ID, osd),
                                    .pg = PG_ID,
                                    .osd = osd,
                                    .objects = 1,
                                    .images_count = 1,
                                    .images = {IMAGE},
                                    .hold = hold};
    world->map.missed = &record;
    world->map.missed_count = 1;
    world_publish();
}

static void record_missed_objects(uint32_t osd)
{
    record_with_hold(osd, (struct missed_hold){.witnesses = 0});
}

/* The write may yet be rolled back, and its record with it. */
static void requests_for_a_held_object_wait(void **state)
{
    (void)state;
    activate();
    grant_leases();
    world->version = world->prepared = osd_version(4, 9);
    world->committed = osd_version(4, 8);
    world->dedup_client = CLIENT;
    world->dedup_seq = 1;
    record_with_hold(2, (struct missed_hold){osd_version(4, 8), 5, .witnesses = 1 << 0 | 1 << 3});
    assert_int_equal(client_write(1)->status, -EAGAIN);
    assert_int_equal(client_write(2)->status, -EAGAIN);
    record_missed_objects(2);
    const struct request *retry = client_write(1);
    assert_true(retry->answered);
    assert_int_equal(retry->status, 0);
}

static void a_returner_gives_the_version_below_a_write_that_went_back(void **state)
{
    (void)state;
    follow_osd_2();
    world->prepared = osd_version(5, 2);
    world->committed = version_read = osd_version(5, 1);
    assert_int_equal(read_row(0, world->committed), -EILSEQ);
    leave_set();
    assert_int_equal(read_row(0, world->committed), 0);
    assert_int_equal(read_row(1, world->committed), -EILSEQ);
    assert_int_equal(read_row(0, osd_version(4, 9)), -EILSEQ);
    version_read = 0;
}

static void a_joiner_commits_nothing_while_objects_are_missing(void **state)
{
    (void)state;
    world->pg.active = true;
    follow_osd_2();
    sub_write_of_shard(WIRE_SUB_DATA, osd_version(6, 2), 0);
    answer_store(0, 0);
    leave_set();
    record_missed_objects(3);
    ask_for_lease(1000, osd_version(7, 0));
    world_run(1000);
    assert_int_equal(world->writes_count, 1);
    world->map.missed_count = 0;
    world_publish();
    world_run(1000);
    assert_int_equal(world->writes_count, 2);
}

static void a_returner_repairs_its_stand_ins_when_k_others_are_up(void **state)
{
    (void)state;
    follow_osd_2();
    world->version = osd_version(5, 2);
    world->shard = 1;
    world->has_stand_ins = world->pg.active = true;
    world->osds[2].up = false;
    record_missed_objects(SELF);
    world_run(3000);
    assert_int_equal(world->osd->rotten_count, 0);
    assert_true(osd_repair_awaits_return(osd_pg_find(world->osd, PG_ID)));
    world->osds[2].up = true;
    world_publish();
    world_run(3000);
    assert_int_equal(world->osd->rotten_count, 1);
    assert_false(osd_repair_awaits_return(osd_pg_find(world->osd, PG_ID)));
}

/* OSD 3 has left S, and OSD 2 is down. Is OSD 3 asked for its list within so many seconds? */
static bool returner_is_asked(uint32_t seconds)
{
    world->osds[1].up = false;
    world->pg.set_count = 2;
    world->pg.stale[0] = (struct map_stale){3, osd_version(4, 1)};
    world->pg.stale_count = 1;
    world->pg.epoch++;
    world_publish();
    world_run(seconds * UINT64_C(1000));
    return call_to(WIRE_LIST, 3) != NULL;
}

static void a_shard_that_left_makes_up_for_a_member_that_stays_down(void **state)
{
    (void)state;
    assert_false(returner_is_asked(9));
    assert_true(returner_is_asked(3));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        CODED_TEST(a_version_is_committed_when_W_has_passed_it),
        CODED_TEST(a_member_commits_nothing_until_its_map_shows_the_activation),
        CODED_TEST(what_an_activation_brings_is_committed_when_that_is_in_force),
        CODED_TEST(an_earlier_round_takes_nothing_back),
        CODED_TEST(two_shards_that_have_nothing_outvote_one_that_was_put_back),
        CODED_TEST(a_write_that_a_needed_shard_has_no_space_for_is_refused),
        CODED_TEST(a_shard_without_room_holds_up_no_activation),
        CODED_TEST(a_version_that_two_shards_lack_goes_back_without_an_operator),
        CODED_TEST(a_version_that_too_few_can_read_waits_until_the_loss_is_accepted),
        CODED_TEST(bad_blocks_of_different_rows_take_no_version_back),
        CODED_TEST(scrub_keeps_its_place_while_a_shard_is_away_for_a_moment),
        CODED_TEST(rows_are_given_only_for_their_position),
        CODED_TEST(rows_are_given_only_of_the_version_that_is_named),
        CODED_TEST(a_change_is_added_once_however_often_it_comes),
        CODED_TEST(parity_that_cannot_be_read_is_left_as_it_is),
        CODED_TEST(a_change_is_not_added_to_a_hole_or_another_position),
        CODED_TEST(a_candidate_waits_for_a_change_which_then_writes_nothing),
        CODED_TEST(rows_are_given_without_the_primary_only_by_who_was_called_complete),
        CODED_TEST(rows_are_given_by_anybody_but_named_as_primary_only_under_leases),
        CODED_TEST(what_is_prepared_does_not_hide_that_a_shard_lacks_the_version_below),
        CODED_TEST(a_version_that_one_in_doubt_lacks_waits_for_who_is_away),
        CODED_TEST(a_leftover_of_another_position_is_replaced),
        CODED_TEST(a_leftover_of_the_same_position_and_version_stays),
        CODED_TEST(a_recovery_waits_for_a_write_that_our_store_does_not_list_yet),
        CODED_TEST(a_write_that_our_store_does_not_show_yet_is_not_taken_for_equal),
        CODED_TEST(a_fold_waits_for_a_write_that_our_store_does_not_list_yet),
        CODED_TEST(an_abandoned_round_takes_nothing_from_a_joiner),
        CODED_TEST(a_shard_whose_repair_waits_is_not_taken_for_wrong),
        CODED_TEST(rows_of_a_version_that_was_taken_back_are_not_given),
        CODED_TEST(a_member_with_a_shard_of_another_position_ends_the_epoch),
        CODED_TEST(a_primary_with_a_shard_of_another_position_has_it_mended_first),
        CODED_TEST(nothing_is_prepared_on_a_shard_of_another_position),
        CODED_TEST(no_write_begins_that_a_shard_would_refuse_for_ever),
        CODED_TEST(writes_go_on_when_the_shard_that_lapsed_has_left),
        CODED_TEST(nobody_reads_from_a_shard_that_has_lapsed_alone),
        CODED_TEST(no_write_hides_that_a_shard_has_lapsed),
        CODED_TEST(the_shard_that_writes_wait_for_is_made_in_a_pause_too),
        CODED_TEST(the_last_spare_shard_leaves_only_if_the_others_are_still_heard),
        CODED_TEST(a_block_that_is_lost_is_written_anew_from_the_rest_of_its_row),
        CODED_TEST(a_read_does_not_fail_for_a_row_between_its_own),
        CODED_TEST(a_read_does_not_fail_for_another_block_of_its_row),
        CODED_TEST(a_read_fails_for_a_block_of_its_own),
        CODED_TEST(a_write_does_not_fail_for_a_row_that_it_replaces),
        CODED_TEST(a_write_that_was_refused_for_a_lost_row_stays_refused),
        CODED_TEST(a_lost_block_can_be_overwritten_at_the_quota),
        CODED_TEST(a_pause_of_scrub_leaves_no_object_locked),
        CODED_TEST(parity_that_waits_for_whole_rows_is_not_blamed_with_who_is_late),
        CODED_TEST(a_change_whose_parity_cannot_be_made_anew_ends_the_epoch),
        CODED_TEST(an_exchange_puts_no_second_shard_on_a_host),
        CODED_TEST(what_waited_for_room_while_its_image_went_is_purged),
        CODED_TEST(a_move_within_a_host_fills_a_gap_only_if_writes_need_that),
        CODED_TEST(a_returner_gives_the_version_below_a_write_that_went_back),
        CODED_TEST(requests_for_a_held_object_wait),
        CODED_TEST(a_joiner_commits_nothing_while_objects_are_missing),
        CODED_TEST(a_returner_repairs_its_stand_ins_when_k_others_are_up),
        CODED_TEST(a_shard_that_left_makes_up_for_a_member_that_stays_down),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
