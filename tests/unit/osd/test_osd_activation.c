/* Activation (R6): how a new primary finds out what was acknowledged, and which member has lost
 * some of it. */

#include "tests/unit/osd/osd_world.h"

/* ---- What a candidate is told ---- */

/* What is only on its way to the device may still be lost: who is asked what it holds must not
 * name it. */
static void a_list_waits_for_what_is_on_its_way_to_the_device(void **state)
{
    (void)state;
    follow_osd_2();
    sub_write(2, 6, osd_version(6, 1), 0);
    assert_int_equal(world->writes_count, 1);

    struct request *list = request(WIRE_LIST, net_endpoint_make(NET_OSD, 2), 7);
    list->req.body.len = WIRE_LIST_SIZE;
    world_handle(&list->req);
    world_run(1);
    assert_false(list->answered);
    answer_store(0, 0);
    assert_true(list->answered);
    assert_int_equal(list->status, 0);
}

static void of_many_dedup_records_the_newest_are_listed(void **state)
{
    uint8_t *chunk = mem_zalloc(OSD_LIST_CHUNK);
    struct store_cursor cursor = {.pg = PG_ID};
    bool more;

    (void)state;
    pages.is_cold = false; /* it asks for one chunk */
    world->version = 5000;
    world->dedups_many = 5000;
    osd_list_encode(osd_pg_find(world->osd, PG_ID), 0, 0, &cursor, chunk, OSD_LIST_CHUNK, &more);
    uint32_t count = get_u32(chunk + WIRE_LIST_HEAD + 28);
    assert_int_equal(count, 1024);
    uint64_t least = UINT64_MAX;
    for (size_t i = 0; i < count; i++) {
        const uint8_t *record = chunk + WIRE_LIST_HEAD + WIRE_LIST_ITEM + i * WIRE_DEDUP_SIZE;
        uint64_t version = get_u64(record + 16);
        least = version < least ? version : least;
    }
    assert_int_equal(least, 5000 - 1024 + 1);
    free(chunk);
}

/* What is told of all that is not listed is 4.9 of an image that is gone. */
static void the_newest_of_what_is_not_gone_is_listed(void **state)
{
    uint8_t chunk[WIRE_LIST_HEAD + 2 * WIRE_LIST_ITEM];
    struct store_cursor cursor = {.pg = PG_ID};
    bool more;

    (void)state;
    pages.is_cold = false; /* it asks for one chunk */
    world->version = osd_version(4, 7);
    osd_list_encode(osd_pg_find(world->osd, PG_ID), osd_version(4, 9), 0, &cursor, chunk,
                    sizeof(chunk), &more);
    assert_int_equal(get_u32(chunk), 0);
    world->gone = osd_version(4, 9);
    osd_list_encode(osd_pg_find(world->osd, PG_ID), osd_version(4, 9), 0, &cursor, chunk,
                    sizeof(chunk), &more);
    assert_int_equal(get_u32(chunk), 1);
    assert_int_equal(get_u64(chunk + 24), osd_version(4, 9));
    assert_int_equal(get_u64(chunk + WIRE_LIST_HEAD), IMAGE);
    assert_int_equal(get_u64(chunk + WIRE_LIST_HEAD + 16), osd_version(4, 7));
}

static const uint8_t last_chunk[WIRE_LIST_HEAD], early_chunk[WIRE_LIST_HEAD] = {[4] = 1};

static void ask_both_for_lists(void)
{
    const uint8_t stable[8] = {0};

    world->pg.epoch = 6;
    world_publish();
    world_run(30);
    for (uint32_t osd = 2; osd <= 3; osd++)
        answer(WIRE_QUERY, osd, 0, stable, sizeof(stable));
}

/* They are busy at first, then take 5 s, are late once, and a connection breaks. Any other candidate would have the same to do. */
static void long_lists_are_waited_for_while_they_grow(void **state)
{
    (void)state;
    ask_both_for_lists();
    for (uint32_t i = 0; i < 16; i++) {
        const int status = i < 6 ? -EBUSY : i == 9 ? -ETIMEDOUT : i == 12 ? -EPIPE : 0;
        for (uint32_t osd = 2; osd <= 3; osd++)
            answer(WIRE_LIST, osd, status, early_chunk, sizeof(early_chunk));
        world_run(500);
        assert_false(world->osd->proposing);
    }
    answer(WIRE_LIST, 2, 0, last_chunk, sizeof(last_chunk));
    world_run(500);
    answer(WIRE_LIST, 3, 0, last_chunk, sizeof(last_chunk));
    assert_int_equal(proposed()->kind, META_PG_ACTIVATE);
    assert_int_equal(proposed()->set_count, 3);
}

static void one_slow_list_does_not_hold_up_enough_others(void **state)
{
    (void)state;
    ask_both_for_lists();
    answer(WIRE_LIST, 2, 0, last_chunk, sizeof(last_chunk));
    world_run(800);
    answer(WIRE_LIST, 3, 0, early_chunk, sizeof(early_chunk));
    world_run(400);
    assert_int_equal(proposed()->kind, META_PG_ACTIVATE);
    assert_int_equal(proposed()->set_count, 2);
}

static void count_turns(struct task *task)
{
    world->list_calls_in_turn = 0;
    if (world->list_gaps > 0)
        loop_wake(world->loop, task);
}

/* From now on, `gaps` looks at the store find nothing and not the end. */
static void make_gaps(uint32_t gaps)
{
    world->list_gaps = gaps;
    world->list_calls_in_turn = world->list_calls_most = 0;
    task_init(&world->turn, count_turns);
    loop_wake(world->loop, &world->turn);
}

/* However many objects a PG has that are of no interest, no turn looks at more than one step. */
static void a_listing_without_end_leaves_the_loop_to_others(void **state)
{
    uint8_t chunk[WIRE_LIST_HEAD + 2 * WIRE_LIST_ITEM];
    struct store_cursor cursor = {.pg = PG_ID};
    bool more;

    (void)state;
    world->version = osd_version(4, 7);
    pages.is_cold = false; /* it counts the calls */
    world->list_gaps = 2;  /* what a member answers */
    for (uint32_t i = 0; i < 3; i++) {
        osd_list_encode(osd_pg_find(world->osd, PG_ID), 0, 0, &cursor, chunk, sizeof(chunk), &more);
        assert_int_equal(get_u32(chunk), i == 2);
        assert_int_equal(more, i != 2);
    }

    make_gaps(100); /* its own, of a candidate */
    world->version = 0;
    world->pg.epoch = 6;
    world_publish();
    world_run(30);
    assert_int_equal(world->list_gaps, 0);
    assert_int_equal(world->list_calls_most, 1);
    activate();

    world->version = osd_version(4, 7);
    world->pg.epoch = 7; /* … and of a primary that brings somebody up to date */
    world->pg.set_count = 2;
    world_publish();
    world_run(30);
    make_gaps(100);
    answer_list(3, 0);
    world_run(30);
    assert_int_equal(world->list_gaps, 0);
    assert_int_equal(world->list_calls_most, 1);
    assert_non_null(world->read); /* the object is found, and copied */
}

/* The same by a copy that an activation made of what there was: 4.9. */
static void a_late_copy_of_an_activation_does_not_bring_back_what_was_deleted(void **state)
{
    (void)state;
    follow_osd_2();
    assert_int_equal(ask_for_lease(1000, osd_version(6, 2))->status, 0);
    struct request *r = push_how(6, 1, WIRE_PUSH_ACTIVATION, 0);
    assert_true(r->answered);
    assert_int_equal(r->status, 0);
    assert_int_equal(world->writes_count, 0);
}

/* ---- Rounds ---- */

static void nothing_is_served_before_the_activation_is_in_the_state(void **state)
{
    (void)state;
    assert_int_equal(client_write(1)->status, -EAGAIN);
    answer_peer(2);
    answer_peer(3);
    assert_int_equal(client_write(1)->status, -EAGAIN);
    assert_int_equal(world->writes_count, 0);
}

/* Small packets reach OSD 3, and large ones do not. */
static void who_fails_pushes_is_left_out(int status)
{
    world->version = osd_version(4, 7);
    world->present = 0;
    world->pg.epoch = 6;
    world_publish();
    for (uint32_t round = 0; round < 2; round++) {
        world_run(150);
        answer_peer(2);
        answer_peer(3);
        answer(WIRE_PUSH, 2, 0, NULL, 0);
        answer(WIRE_PUSH, 3, status, NULL, 0);
    }
    world_run(150);
    assert_null(call_to(WIRE_QUERY, 3));
    answer_peer(2);
    world_run(1000);
    answer(WIRE_PUSH, 2, 0, NULL, 0);
    assert_int_equal(proposed()->kind, META_PG_ACTIVATE);
    assert_int_equal(proposed()->set_count, 2);
}

static void who_answers_but_takes_no_data_is_left_out(void **state)
{
    (void)state;
    who_fails_pushes_is_left_out(-EPIPE);
}

/* This OSD's start has dropped what came after `version`. */
static void doubt(uint32_t osd, uint64_t version)
{
    world->pg.stale_count = 1;
    world->pg.stale[0] = (struct map_stale){osd, version};
}

/* We have found out that we lost something. The state hears of it first, and then remembers it, even
 * if we start again. */
static void state_learns_of_our_lapse(void)
{
    expect_proposal(META_PG_DOUBT, SELF);
    assert_in_range(proposed()->version, 2, osd_version(world->pg.activated, 0) + 2);
    doubt(SELF, proposed()->version - 1);
    answer_proposal();
    world->pg.epoch++;
    world_publish();
    world_run(30);
}

/* Another OSD's start told the state of a doubt, right behind our ACTIVATE: one map has both. */
static void an_activation_counts_in_the_epoch_that_a_doubt_has_made_of_it(void **state)
{
    (void)state;
    answer_peer(2);
    answer_peer(3);
    answer_proposal();
    world->pg.active = true;
    world->pg.activated = world->pg.epoch++;
    world_publish();
    client_write(1);
    assert_int_equal(world->writes_count, 1);
}

/* The PG that this one was split off from has found out that OSD 3 lost something; it lives on. */
static void a_member_in_doubt_leaves_an_active_pg(void **state)
{
    (void)state;
    activate();
    doubt(3, osd_version(4, 6));
    world->pg.epoch++;
    world_publish();
    const struct meta_pg_change *c = proposed();
    assert_int_equal(c->kind, META_PG_SHRINK);
    assert_int_equal(c->set_count, 2);
    assert_int_equal(c->set[1], 2);
}

/* Writes would wait until it is compared, and it may lack nothing. */
static void a_member_in_doubt_stays_if_too_few_were_left(void **state)
{
    (void)state;
    world->pool.min_size = 3;
    activate();
    doubt(3, osd_version(4, 6));
    world->pg.epoch++;
    world_publish();
    world_run(100);
    assert_null(world->proposal);
}

/* The copy of OSD 3 may be the better one. */
static void a_primary_in_doubt_sends_nobody_away(void **state)
{
    (void)state;
    activate();
    doubt(SELF, osd_version(4, 6));
    world->osds[2].incarnation++;
    world->pg.epoch++;
    world_publish();
    expect_proposal(META_PG_SWITCH, 2);
}

static void a_primary_in_doubt_lets_another_lead(void **state)
{
    (void)state;
    activate();
    doubt(SELF, osd_version(4, 6));
    world->pg.epoch++;
    world_publish();
    expect_proposal(META_PG_SWITCH, 2);
}

/* What a member knows to be stable when a candidate of this epoch asks. */
static uint64_t known_when_asked(uint32_t epoch)
{
    struct request *query = request(WIRE_QUERY, net_endpoint_make(NET_OSD, 2), epoch);

    world_handle(&query->req);
    world_run(1);
    assert_true(query->answered);
    assert_int_equal(query->status, 0);
    return get_u64(query->answer);
}

/* Until then it may have copied something to one member and not to another. */
static void an_activation_makes_stable_what_it_copied_when_it_is_in_the_state(void **state)
{
    (void)state;
    world->pg.activated = 5;
    follow_osd_2();
    assert_int_equal(known_when_asked(6), osd_version(5, 0));
    world->pg.active = true;
    world->pg.activated = 6;
    world_publish();
    assert_int_equal(known_when_asked(7), osd_version(6, 0));
}

/* It may be in the state without our knowledge: then S is what it says, and so has to have what
 * this round copied. */
static void an_activation_that_is_proposed_is_not_begun_again(void **state)
{
    (void)state;
    answer_peer(2);
    answer_peer(3);
    for (uint32_t i = 0; i < 3; i++) {
        assert_non_null(world->proposal);
        assert_int_equal(proposed()->kind, META_PG_ACTIVATE);
        assert_int_equal(proposed()->set_count, 3);
        answer_proposal();
        world_run(1100);
        assert_null(call_to(WIRE_QUERY, 2));
    }
}

/* OSD 2 alone has two objects, and one cannot be had. What the copy of the other one brought would
 * else count for a round that may find something newer. */
static void a_round_that_begins_again_ends_the_copies_of_the_last_one(void **state)
{
    uint8_t stable[8] = {0};

    (void)state;
    for (uint32_t round = 0; round < 2; round++) {
        answer_peer(3);
        answer(WIRE_QUERY, 2, 0, stable, sizeof(stable));
        answer_list(2, 2);
        answer(WIRE_FETCH, 2, -EPIPE, NULL, 0);
        assert_null(call_to(WIRE_FETCH, 2));
        world_run(130);
        assert_null(world->proposal);
    }
}

/* R6e: we do not reach OSD 2, and others do. Twice, for what it lacks may be little. */
static void an_activation_takes_another_joiner_when_one_is_not_reached(void **state)
{
    (void)state;
    world->pg.epoch = 6;
    world->pg.set_count = 1;
    world_publish();
    for (uint32_t i = 0; i < 2; i++) {
        world_run(2000);
        assert_null(call_to(WIRE_LIST, 3));
        answer(WIRE_LIST, 2, -ETIMEDOUT, NULL, 0);
    }
    world_run(2000);
    assert_null(call_to(WIRE_LIST, 2));
    answer_list(3, 0);
    world_run(30);
    const struct meta_pg_change *c = proposed();
    assert_int_equal(c->kind, META_PG_ACTIVATE);
    assert_int_equal(c->joiners_count, 1);
    assert_int_equal(c->joiners[0], 3);
}

/* To fill the joiner may take hours. */
static void an_activation_leaves_its_joiner_when_a_member_is_back(void **state)
{
    (void)state;
    world->osds[1].up = false;
    world->pg.epoch = 6;
    world->pg.set_count = 2;
    world_publish();
    world_run(2000);
    assert_non_null(call_to(WIRE_LIST, 3));
    world->osds[1].up = true;
    world_publish();
    world_run(300);
    answer_peer(2);
    world_run(30);
    const struct meta_pg_change *c = proposed();
    assert_int_equal(c->kind, META_PG_ACTIVATE);
    assert_true(c->set_count == 2 && c->joiners_count == 0);
}

static void a_member_that_was_silent_is_asked_again_beside_a_joiner(void **state)
{
    (void)state;
    world->pg.epoch = 6;
    world->pg.set_count = 2;
    world_publish();
    world_run(2000);
    answer(WIRE_QUERY, 2, -ETIMEDOUT, NULL, 0);
    world_run(5000);
    assert_true(call_to(WIRE_LIST, 3) != NULL && call_to(WIRE_QUERY, 2) == NULL);
    world_run(1300);
    answer_peer(2);
    world_run(30);
    assert_true(proposed()->kind == META_PG_ACTIVATE && proposed()->joiners_count == 0);
}

/* OSDs 2 and 3 are silent for a while, and OSD 4 alone cannot stand in for both. */
static void an_activation_needs_no_joiner_when_the_members_answer_after_all(void **state)
{
    uint8_t stable[8] = {0};
    struct map_osd osds[4] = {[3] = {.id = 4, .node = 1, .incarnation = 1, .up = true}};

    (void)state;
    memcpy(osds, world->osds, sizeof(world->osds));
    world->map.osds = osds;
    world->map.osds_count = 4;
    world->pool.min_size = 3;
    world->pg.target[2] = 4;
    world->pg.epoch = 6;
    world_publish();
    world_run(2000);
    answer(WIRE_QUERY, 2, 0, stable, sizeof(stable));
    answer(WIRE_QUERY, 3, 0, stable, sizeof(stable));
    for (uint32_t osd = 2; osd <= 3; osd++) { /* in one turn of the loop */
        struct rpc_call *c = call_to(WIRE_LIST, osd);
        memset(c->body_buf, 0, WIRE_LIST_HEAD);
        c->reply_body = (struct slice){c->body_buf, WIRE_LIST_HEAD};
        c->done(c);
    }
    world->calls_count = 0;
    world_run(100);
    assert_null(call_to(WIRE_LIST, 4));
    assert_int_equal(proposed()->kind, META_PG_ACTIVATE);
    assert_int_equal(proposed()->set_count, 3);
    assert_int_equal(proposed()->joiners_count, 0);
    answer_proposal();
}

/* We are all that is left of S. OSD 2 is another disk of our host. */
static void be_left_beside_a_neighbour(void)
{
    world->nodes[1].location[0] = world->nodes[0].location[0];
    world->pg.set_count = 1;
    world->pg.epoch = 6;
    world_publish();
    world_run(2000);
}

static void a_joiner_of_another_host_goes_first(void **state)
{
    (void)state;
    be_left_beside_a_neighbour();
    assert_null(call_to(WIRE_LIST, 2));
    assert_non_null(call_to(WIRE_LIST, 3));
}

/* The same, but OSD 3 is not reached. S spans one host, so it may go on with one. */
static void a_joiner_of_our_host_is_taken_when_no_other_is_reached(void **state)
{
    (void)state;
    be_left_beside_a_neighbour();
    for (uint32_t i = 0; i < 10 && call_to(WIRE_LIST, 2) == NULL; i++) {
        answer(WIRE_LIST, 3, -ETIMEDOUT, NULL, 0);
        world_run(2000);
    }
    answer_list(2, 0);
    world_run(30);
    assert_int_equal(proposed()->kind, META_PG_ACTIVATE);
    assert_int_equal(proposed()->joiners[0], 2);
}

/* ---- Who has lost something ---- */

/* It knows that everything up to `stable` is; and has this as its newest thing. */
static void answer_peer_who_knows(uint32_t osd, uint64_t stable, uint64_t newest, bool deleted)
{
    uint8_t list[WIRE_LIST_HEAD + WIRE_LIST_ITEM] = {0}, known[8];
    bool listed = newest > stable;

    put_u64(known, stable);
    put_u32(list, listed);
    put_u64(list + 24, listed ? 0 : newest);
    put_u64(list + 32, IMAGE);
    put_u64(list + WIRE_LIST_HEAD, IMAGE);
    put_u64(list + WIRE_LIST_HEAD + 16, newest);
    put_u32(list + WIRE_LIST_HEAD + 24, deleted);
    answer(WIRE_QUERY, osd, 0, known, sizeof(known));
    answer(WIRE_LIST, osd, 0, list, WIRE_LIST_HEAD + (listed ? WIRE_LIST_ITEM : 0));
}

static void answer_peer_of(uint32_t osd, uint64_t newest)
{
    answer_peer_who_knows(osd, osd_version(4, 9), newest, false);
}

/* An activation begins, with so new an object here. */
static void activate_with(uint64_t version)
{
    world->version = version;
    world->pg.epoch = 6;
    world_publish();
}

static void a_participant_that_has_lost_something_leaves(void **state)
{
    (void)state;
    activate_with(osd_version(4, 8));
    answer_peer_of(2, osd_version(4, 8));
    answer_peer_of(3, osd_version(4, 7));
    expect_proposal(META_PG_EXPEL, 3);
}

/* Nobody knows a W. All have object 0, OSD 2 as new as we, and OSD 3 has object 7 besides. */
static void activate_with_a_stray_object(uint64_t newest_of_3)
{
    uint8_t list[WIRE_LIST_HEAD + 2 * WIRE_LIST_ITEM] = {2}, known[8] = {0};
    uint8_t *item = list + WIRE_LIST_HEAD;

    activate_with(osd_version(4, 20));
    answer_peer_who_knows(2, 0, osd_version(4, 20), false);
    put_u64(item, IMAGE);
    put_u64(item + 16, newest_of_3);
    put_u64(item + WIRE_LIST_ITEM, IMAGE);
    put_u64(item + WIRE_LIST_ITEM + 8, 7);
    put_u64(item + WIRE_LIST_ITEM + 16, osd_version(4, 3));
    answer(WIRE_QUERY, 3, 0, known, sizeof(known));
    answer(WIRE_LIST, 3, 0, list, sizeof(list));
}

static void who_alone_has_an_object_and_nothing_as_new_as_the_others_leaves(void **state)
{
    (void)state;
    activate_with_a_stray_object(osd_version(4, 5));
    expect_proposal(META_PG_EXPEL, 3);
}

/* We and OSD 2 have object 0, and OSD 3 has only a newer object 7. */
static void one_copy_accuses_no_two_of_having_what_was_deleted(void **state)
{
    uint8_t list[WIRE_LIST_HEAD + WIRE_LIST_ITEM] = {1}, known[8] = {0};

    (void)state;
    activate_with(osd_version(4, 10));
    answer_peer_who_knows(2, 0, osd_version(4, 10), false);
    put_u64(list + WIRE_LIST_HEAD, IMAGE);
    put_u64(list + WIRE_LIST_HEAD + 8, 7);
    put_u64(list + WIRE_LIST_HEAD + 16, osd_version(4, 11));
    answer(WIRE_QUERY, 3, 0, known, sizeof(known));
    answer(WIRE_LIST, 3, 0, list, sizeof(list));
    assert_null(world->proposal);
}

static void nothing_above_a_known_W_was_trimmed(void **state)
{
    (void)state;
    osd_pg_find(world->osd, PG_ID)->stable = osd_version(4, 2);
    activate_with_a_stray_object(osd_version(4, 5));
    assert_null(world->proposal);
}

static void nothing_above_the_W_of_an_unmigrated_disk_was_trimmed(void **state)
{
    pages.is_old = world->has_old_members = true;
    world_run(600);
    nothing_above_a_known_W_was_trimmed(state);
}

static void what_one_alone_has_beside_the_newest_is_copied(void **state)
{
    (void)state;
    activate_with_a_stray_object(osd_version(4, 20));
    assert_null(world->proposal);
    assert_non_null(call_to(WIRE_FETCH, 3));
}

/* It was deleted while they were asked: whoever lists next may have dropped it. */
static void an_image_that_goes_meanwhile_accuses_nobody(void **state)
{
    (void)state;
    activate_with(osd_version(4, 8));
    answer_peer_of(2, osd_version(4, 8));
    world->map.images_count = 0;
    world_publish();
    answer_peer_of(3, osd_version(4, 7));
    assert_null(world->proposal);
}

static void who_has_something_newer_has_lost_nothing(void **state)
{
    (void)state;
    activate_with(osd_version(4, 8));
    answer_peer_of(2, osd_version(4, 8));
    answer_peer_of(3, osd_version(4, 10));
    assert_null(world->proposal);
    assert_non_null(call_to(WIRE_FETCH, 3));
}

/* OSD 3 alone has 4.10, and cannot read it. How many ms pass until it is to leave? */
static uint32_t spoil_the_newest(bool is_osd_2_up)
{
    uint32_t ms = 0;

    world->osds[1].up = is_osd_2_up;
    activate_with(osd_version(4, 8));
    for (; world->proposal == NULL && ms < 70000; ms += 120) {
        if (ms == 60000)
            accept_loss_of(2);
        if (is_osd_2_up)
            answer_peer_of(2, osd_version(4, 8));
        if (call_to(WIRE_QUERY, 3) != NULL) {
            answer_peer_of(3, osd_version(4, 10));
            answer(WIRE_FETCH, 3, -EBADMSG, NULL, 0);
        }
        world_run(120);
    }
    expect_proposal(META_PG_EXPEL, 3);
    return ms;
}

static void who_has_spoiled_what_nobody_else_has_leaves(void **state)
{
    (void)state;
    assert_in_range(spoil_the_newest(true), 300, 500);
}

/* Our disk may have been put back: then it was acknowledged, and OSD 2 has it. */
static void who_has_spoiled_the_newest_stays_while_another_may_come(void **state)
{
    (void)state;
    assert_in_range(spoil_the_newest(false), 60000, 61000);
}

/* Its newest up to W is `there`, of object `object`; it lists that if it is asked to. It has
 * object 0 above W, as we have. */
static void answer_peer_with(uint32_t osd, uint64_t there, uint64_t object, uint32_t flags)
{
    uint8_t list[WIRE_LIST_HEAD + 2 * WIRE_LIST_ITEM] = {1}, known[8];
    uint8_t *item = list + WIRE_LIST_HEAD;

    put_u64(known, osd_version(4, 9));
    answer(WIRE_QUERY, osd, 0, known, sizeof(known));
    const bool is_listed = there > get_u64(call_to(WIRE_LIST, osd)->body.base);
    put_u64(list + 24, is_listed ? 0 : there);
    put_u64(list + 32, IMAGE);
    put_u64(item, IMAGE);
    put_u64(item + 16, osd_version(4, 10));
    item += WIRE_LIST_ITEM;
    if (is_listed) {
        list[0]++;
        put_u64(item, IMAGE);
        put_u64(item + 8, object);
        put_u64(item + 16, there);
        item[24] = (uint8_t)flags;
        item += WIRE_LIST_ITEM;
    }
    answer(WIRE_LIST, osd, 0, list, (size_t)(item - list));
}

/* OSD 3 has 4.8 of object 1; OSD 2 has `there` of it. All have something above W. */
static void answer_rounds(uint64_t ms, uint64_t there, uint32_t flags)
{
    for (uint64_t passed = 0; passed < ms && world->proposal == NULL; passed += 120) {
        answer_peer_with(2, there, 1, 0);
        answer_peer_with(3, osd_version(4, 8), 1, flags);
        world_run(120);
    }
}

static void activate_beside(uint64_t there, uint32_t flags)
{
    activate_with(osd_version(4, 10));
    answer_rounds(240, there, flags);
}

/* Its disk was put back to when it had a write that was never answered. */
static void who_alone_has_something_up_to_w_leaves(void **state)
{
    (void)state;
    activate_beside(osd_version(4, 5), 0);
    expect_proposal(META_PG_EXPEL, 3);
}

/* They may have dropped an image of whose deletion we have not heard. */
static void who_answers_by_a_newer_map_accuses_nobody(void **state)
{
    (void)state;
    world->answers_revision = world->map.revision + 10;
    activate_beside(osd_version(4, 5), 0);
    assert_null(world->proposal);
    answer_peer_of(2, osd_version(4, 8));
    answer_peer_of(3, osd_version(4, 7));
    assert_null(world->proposal);
}

static void a_candidate_whose_map_has_caught_up_goes_on(void **state)
{
    (void)state;
    world->answers_revision = world->map.revision + 10;
    activate_beside(osd_version(4, 5), 0);
    answer_rounds(1000, osd_version(4, 5), 0);
    assert_null(world->proposal);
    world->answers_revision = world->map.revision;
    answer_rounds(1000, osd_version(4, 5), 0);
    expect_proposal(META_PG_EXPEL, 3);
}

static void a_candidate_whose_map_stays_behind_lets_another_lead(void **state)
{
    (void)state;
    world->answers_revision = world->map.revision + 10;
    activate_beside(osd_version(4, 5), 0);
    answer_rounds(4000, osd_version(4, 5), 0);
    expect_proposal(META_PG_ROTATE, 0);
}

static void what_two_have_up_to_w_is_no_leftover(void **state)
{
    (void)state;
    activate_beside(osd_version(4, 8), 0);
    assert_int_equal(proposed()->kind, META_PG_ACTIVATE);
}

static void a_tombstone_that_the_others_have_trimmed_is_no_leftover(void **state)
{
    (void)state;
    activate_beside(osd_version(4, 5), WIRE_ITEM_DELETED);
    assert_int_equal(proposed()->kind, META_PG_ACTIVATE);
}

/* We still have what the others have deleted; one of them tells of it, the other that all have it.
 */
static void a_candidate_that_lacks_a_deletion_lets_another_lead(void **state)
{
    (void)state;
    activate_with(osd_version(4, 7));
    answer_peer_who_knows(2, osd_version(4, 5), osd_version(4, 8), true);
    answer_peer_of(3, osd_version(4, 10));
    state_learns_of_our_lapse();
    answer_peer_who_knows(2, osd_version(4, 5), osd_version(4, 8), true);
    answer_peer_of(3, osd_version(4, 10));
    expect_proposal(META_PG_ROTATE, 0);
}

static void a_candidate_that_has_lost_something_lets_another_lead(void **state)
{
    (void)state;
    activate_with(osd_version(4, 7));
    answer_peer_of(2, osd_version(4, 8));
    answer_peer_of(3, osd_version(4, 8));
    state_learns_of_our_lapse();
    answer_peer_of(2, osd_version(4, 8));
    answer_peer_of(3, osd_version(4, 8));
    expect_proposal(META_PG_ROTATE, 0);
}

/* The other one was to lead, and is gone before it could take us out of S. */
static void a_candidate_that_has_lost_something_remembers_it(void **state)
{
    (void)state;
    world->pg.set_count = 2;
    world->pg.set[1] = 3;
    world->pg.activated = 4;
    activate_with(osd_version(4, 7));
    answer_peer_of(3, osd_version(4, 8));
    state_learns_of_our_lapse();
    answer_peer_of(3, osd_version(4, 8));
    expect_proposal(META_PG_ROTATE, 0);
    answer_proposal();
    world->osds[2].up = false;
    world->pg.epoch += 2;
    world_publish();
    world_run(20000);
    assert_null(call_to(WIRE_LIST, 2)); /* nobody is brought to what we have */
    assert_null(world->proposal);
}

/* What it has of an image that was deleted is going, here and there. */
static void what_is_of_a_deleted_image_is_nothing_to_lose(void **state)
{
    (void)state;
    world->map.images_count = 0;
    activate_with(osd_version(4, 8));
    answer_peer_of(2, osd_version(4, 8));
    answer_peer_of(3, 0);
    assert_int_equal(proposed()->kind, META_PG_ACTIVATE);
}

/* Only OSD 3 may have everything: nothing is served until it is back, and nobody else is asked. */
static void a_candidate_that_lacks_what_a_joiner_has_lets_another_lead(void **state)
{
    (void)state;
    join_who_has_more(2);
    state_learns_of_our_lapse();
    world_run(2600);
    expect_proposal(META_PG_ROTATE, 0);
    world_run(4000);
    assert_null(call_to(WIRE_LIST, 2));
    assert_null(call_to(WIRE_PUSH, 2));
}

static void a_candidate_that_lacks_something_waits_while_nobody_else_can_lead(void **state)
{
    (void)state;
    world->osds[2].up = false;
    join_who_has_more(2);
    state_learns_of_our_lapse();
    world_run(4000);
    assert_null(world->proposal);
    world->osds[2].up = true;
    world_publish();
    world_run(2600);
    expect_proposal(META_PG_ROTATE, 0);
}

/* As join_who_has_more(), but all that OSD 2 has is one object that was written above its row. */
static void join_who_has_overwritten(uint64_t ours, uint64_t row, uint8_t set_count)
{
    uint8_t list[WIRE_LIST_HEAD + WIRE_LIST_ITEM] = {1};

    world->version = ours;
    world->pg.set_count = set_count;
    world->pg.set[1] = 3;
    world->pg.stale_count = 1;
    world->pg.stale[0] = (struct map_stale){2, row};
    world->pg.epoch++;
    world_publish();
    world_run(2000);
    put_u64(list + WIRE_LIST_HEAD, IMAGE);
    put_u64(list + WIRE_LIST_HEAD + 16, row + 1);
    answer(WIRE_LIST, 2, 0, list, sizeof(list));
    world_run(30);
}

static void a_candidate_that_has_nothing_as_new_as_a_row_overwrites_no_joiner(void **state)
{
    (void)state;
    join_who_has_overwritten(osd_version(5, 7), osd_version(5, 9), 2);
    assert_null(world->read); /* for a copy */
    expect_proposal(META_PG_ROTATE, 0);
}

static void a_candidate_that_has_the_write_of_a_row_replaces_what_is_above(void **state)
{
    (void)state;
    join_who_has_overwritten(osd_version(5, 9), osd_version(5, 9), 2);
    assert_non_null(world->read);
}

static void a_candidate_whose_copy_was_checked_in_this_life_is_not_in_doubt(void **state)
{
    (void)state;
    osd_pg_find(world->osd, PG_ID)->complete = 5;
    join_who_has_overwritten(osd_version(5, 7), osd_version(5, 9), 2);
    assert_non_null(world->read);
}

static void a_row_of_an_epoch_without_writes_asks_for_none(void **state)
{
    (void)state;
    join_who_has_overwritten(osd_version(4, 7), osd_version(5, 0), 2);
    assert_non_null(world->read);
}

static void the_only_member_is_not_in_doubt_for_the_write_of_a_row(void **state)
{
    (void)state;
    join_who_has_overwritten(osd_version(5, 7), osd_version(5, 9), 1);
    assert_non_null(world->read);
}

/* Nobody is left who has it: the PG goes on with what there is, and all copies are made the same.
 */
static void what_all_of_the_set_has_lost_is_lost(void **state)
{
    (void)state;
    join_who_has_more(1);
    expect_proposal(META_PG_FORGET_STALE, 2);
    assert_null(call_to(WIRE_PUSH, 2));
}

/* ---- Whose start has dropped something ---- */

static void who_has_dropped_what_was_acknowledged_leaves(void **state)
{
    (void)state;
    doubt(3, osd_version(4, 6));
    activate_with(osd_version(4, 8));
    answer_peer_of(2, osd_version(4, 8));
    answer_peer_of(3, osd_version(4, 8));
    expect_proposal(META_PG_EXPEL, 3);
}

static void who_has_dropped_what_was_not_acknowledged_stays(void **state)
{
    (void)state;
    doubt(3, osd_version(4, 9));
    activate_with(osd_version(4, 8));
    answer_peer_of(2, osd_version(4, 8));
    answer_peer_of(3, osd_version(4, 8));
    assert_int_equal(proposed()->kind, META_PG_ACTIVATE);
}

static void a_candidate_that_has_dropped_what_counts_lets_another_lead(void **state)
{
    (void)state;
    doubt(SELF, osd_version(4, 6));
    activate_with(osd_version(4, 8));
    answer_peer_of(2, osd_version(4, 8));
    answer_peer_of(3, osd_version(4, 8));
    expect_proposal(META_PG_ROTATE, 0);
}

/* An activation has made it stable since, and only OSD 3 may still have it. */
static void a_candidate_alone_that_has_dropped_what_counts_waits(void **state)
{
    (void)state;
    doubt(SELF, osd_version(4, 6));
    world->pg.activated = 5;
    world->pg.set_count = 2;
    world->pg.set[1] = 3;
    world->osds[2].up = false;
    activate_with(osd_version(4, 8));
    world_run(20000);
    assert_null(world->proposal);
    assert_null(call_to(WIRE_LIST, 2));
    world->osds[2].up = true;
    world_publish();
    world_run(2600);
    expect_proposal(META_PG_ROTATE, 0);
}

/* It can only be said. */
static void what_the_only_copy_has_dropped_is_lost(void **state)
{
    (void)state;
    doubt(SELF, osd_version(4, 6));
    world->pg.activated = 5;
    world->pg.set_count = 1;
    activate_with(osd_version(4, 8));
    world_run(1600);
    assert_non_null(call_to(WIRE_LIST, 2)); /* somebody is to have all that there is */
}

/* Mostly it was torn. But OSD 3 would know. */
static void a_candidate_in_doubt_waits_until_the_loss_is_accepted(void **state)
{
    (void)state;
    doubt(SELF, osd_version(4, 8));
    world->pg.set_count = 2;
    world->pg.set[1] = 3;
    world->osds[2].up = false;
    activate_with(osd_version(4, 8));
    world_run(600000);
    assert_null(call_to(WIRE_LIST, 2));
    accept_loss_of(3);
    world_run(1600);
    assert_non_null(call_to(WIRE_LIST, 2));
}

/* OSD 2 is another disk of our host, and OSD 3 is silent. */
static void an_activation_does_not_go_on_with_one_host(void **state)
{
    (void)state;
    world->nodes[1].location[0] = world->nodes[0].location[0];
    answer_peer(2);
    world_run(3000);
    assert_int_equal(proposed()->kind, META_PG_ROTATE);
}

static void a_primary_that_writes_on_an_old_version_hands_over(void **state)
{
    (void)state;
    activate();
    world->version = osd_version(4, 1);
    struct request *r = client_write(1);
    answer_store(0, 0);
    answer(WIRE_SUB_WRITE, 2, -EEXIST, NULL, 0);
    assert_null(world->proposal);
    answer(WIRE_SUB_WRITE, 3, -EEXIST, NULL, 0);
    state_learns_of_our_lapse();
    expect_proposal(META_PG_SWITCH, 2);
    assert_false(r->answered);
}

static void a_member_tells_that_it_has_what_the_primary_lacks(void **state)
{
    (void)state;
    world->version = osd_version(4, 2);
    follow_osd_2();
    assert_int_equal(sub_write(2, 6, osd_version(6, 1), osd_version(4, 1))->status, -EEXIST);
    assert_int_equal(world->writes_count, 0);
}

static void who_has_no_room_for_an_activation_is_left_out(void **state)
{
    (void)state;
    who_fails_pushes_is_left_out(-ENOSPC);
}

static void who_answers_but_gives_no_data_is_left_out(void **state)
{
    const uint8_t stable[8] = {0};

    (void)state;
    world->pg.epoch = 6;
    world_publish();
    for (uint32_t round = 0; round < 2; round++) {
        world_run(150);
        for (uint32_t osd = 2; osd <= 3; osd++) {
            answer(WIRE_QUERY, osd, 0, stable, sizeof(stable));
            answer_list(osd, 1);
        }
        answer(WIRE_FETCH, 3, -ETIMEDOUT, NULL, 0);
    }
    world_run(150);
    assert_null(call_to(WIRE_QUERY, 3));
    answer(WIRE_QUERY, 2, 0, stable, sizeof(stable));
    answer_list(2, 1);
    world_run(1000);
    assert_non_null(call_to(WIRE_FETCH, 2));
}

static void who_reaches_neither_member_nor_joiner_lets_another_lead(void **state)
{
    (void)state;
    world->pg.set_count = 2;
    world->pg.epoch = 6;
    world_publish();
    for (uint32_t round = 0; round < 8 && world->proposal == NULL; round++) {
        world_run(2000);
        answer(WIRE_LIST, 3, -ETIMEDOUT, NULL, 0);
    }
    expect_proposal(META_PG_ROTATE, 0);
}

static void an_activation_whose_joiner_was_removed_ends(void **state)
{
    (void)state;
    world->pool.min_size = 3;
    world->pg.set_count = 1;
    world->pg.epoch = 6;
    world_publish();
    world_run(2000);
    answer_list(2, 0);
    world->osds[1] = world->osds[2];
    world->map.osds_count = 2;
    world->map.osd_last = 3;
    world_publish();
    world_run(30);
    answer_list(3, 0);
    expect_proposal(META_PG_ROTATE, 0);
}

static void a_primary_that_has_lost_a_deletion_says_so_until_it_is_known(void **state)
{
    (void)state;
    activate();
    world->version = osd_version(4, 1);
    client_write(1);
    answer_store(0, 0);
    answer(WIRE_SUB_WRITE, 2, -ENOENT, NULL, 0);
    answer(WIRE_SUB_WRITE, 3, -ENOENT, NULL, 0);
    expect_proposal(META_PG_DOUBT, SELF);
    assert_int_equal(proposed()->version,
                     osd_version(world->pg.activated, 0)); /* not of PGs split off */
    world_run(10);
    answer(WIRE_SUB_WRITE, 3, 0, NULL, 0); /* so the write accuses us no more */
    struct meta_call *call = world->proposal;
    world->proposal = NULL;
    call->result.code = -ETIMEDOUT;
    call->done(call);
    world_run(100);
    expect_proposal(META_PG_DOUBT, SELF);
}

static void a_primary_that_has_lost_a_write_holds_no_request_for_who_is_gone(void **state)
{
    (void)state;
    activate();
    world->version = osd_version(4, 1);
    client_write(1);
    answer_store(0, 0);
    answer(WIRE_SUB_WRITE, 2, -EEXIST, NULL, 0);
    answer(WIRE_SUB_WRITE, 3, -EEXIST, NULL, 0);
    world->osds[1].up = world->osds[2].up = false;
    state_learns_of_our_lapse();
    world_run(1500);
    expect_proposal(META_PG_ROTATE, 0);
}

static void a_member_tells_that_it_has_nothing_of_what_is_stable(void **state)
{
    (void)state;
    follow_osd_2();
    osd_pg_hear(osd_pg_find(world->osd, PG_ID), osd_version(4, 1), 0);
    assert_int_equal(sub_write(2, 6, osd_version(6, 1), osd_version(4, 1))->status, -ENOENT);
    assert_int_equal(sub_write(2, 6, osd_version(6, 3), osd_version(6, 2))->status, -EAGAIN);
}

static void a_candidate_that_gets_no_data_lets_another_lead(void **state)
{
    const uint8_t stable[8] = {0};

    (void)state;
    world->pg.epoch = 6;
    world_publish();
    for (uint32_t step = 0; step < 100 && world->proposal == NULL; step++) {
        world_run(150);
        for (uint32_t osd = 2; osd <= 3; osd++) {
            if (call_to(WIRE_QUERY, osd) == NULL)
                continue;
            answer(WIRE_QUERY, osd, 0, stable, sizeof(stable));
            answer_list(osd, 1);
        }
        for (uint32_t osd = 2; osd <= 3; osd++) {
            if (call_to(WIRE_FETCH, osd) != NULL)
                answer(WIRE_FETCH, osd, -ETIMEDOUT, NULL, 0);
        }
    }
    expect_proposal(META_PG_ROTATE, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_joiner_of_another_host_goes_first),
        TEST(a_joiner_of_our_host_is_taken_when_no_other_is_reached),
        TEST(an_activation_does_not_go_on_with_one_host),
        TEST(a_list_waits_for_what_is_on_its_way_to_the_device),
        TEST(of_many_dedup_records_the_newest_are_listed),
        TEST(long_lists_are_waited_for_while_they_grow),
        TEST(one_slow_list_does_not_hold_up_enough_others),
        TEST(a_listing_without_end_leaves_the_loop_to_others),
        TEST(a_late_copy_of_an_activation_does_not_bring_back_what_was_deleted),
        TEST(nothing_is_served_before_the_activation_is_in_the_state),
        TEST(who_answers_but_takes_no_data_is_left_out),
        TEST(an_activation_counts_in_the_epoch_that_a_doubt_has_made_of_it),
        TEST(a_member_in_doubt_leaves_an_active_pg),
        TEST(a_member_in_doubt_stays_if_too_few_were_left),
        TEST(a_primary_in_doubt_sends_nobody_away),
        TEST(a_primary_in_doubt_lets_another_lead),
        TEST(an_activation_makes_stable_what_it_copied_when_it_is_in_the_state),
        TEST(an_activation_that_is_proposed_is_not_begun_again),
        TEST(a_round_that_begins_again_ends_the_copies_of_the_last_one),
        TEST(an_activation_takes_another_joiner_when_one_is_not_reached),
        TEST(an_activation_leaves_its_joiner_when_a_member_is_back),
        TEST(a_member_that_was_silent_is_asked_again_beside_a_joiner),
        TEST(an_activation_needs_no_joiner_when_the_members_answer_after_all),
        TEST(a_participant_that_has_lost_something_leaves),
        TEST(the_newest_of_what_is_not_gone_is_listed),
        TEST(an_image_that_goes_meanwhile_accuses_nobody),
        TEST(who_has_something_newer_has_lost_nothing),
        TEST(who_has_spoiled_what_nobody_else_has_leaves),
        TEST(who_has_spoiled_the_newest_stays_while_another_may_come),
        TEST(who_answers_by_a_newer_map_accuses_nobody),
        TEST(a_candidate_whose_map_has_caught_up_goes_on),
        TEST(a_candidate_whose_map_stays_behind_lets_another_lead),
        TEST(who_alone_has_something_up_to_w_leaves),
        TEST(what_two_have_up_to_w_is_no_leftover),
        TEST(a_tombstone_that_the_others_have_trimmed_is_no_leftover),
        TEST(a_candidate_that_lacks_a_deletion_lets_another_lead),
        TEST(a_candidate_that_has_lost_something_lets_another_lead),
        TEST(a_candidate_that_has_lost_something_remembers_it),
        TEST(what_is_of_a_deleted_image_is_nothing_to_lose),
        TEST(a_candidate_that_lacks_what_a_joiner_has_lets_another_lead),
        TEST(a_candidate_that_has_nothing_as_new_as_a_row_overwrites_no_joiner),
        TEST(a_candidate_that_has_the_write_of_a_row_replaces_what_is_above),
        TEST(a_row_of_an_epoch_without_writes_asks_for_none),
        TEST(the_only_member_is_not_in_doubt_for_the_write_of_a_row),
        TEST(a_candidate_whose_copy_was_checked_in_this_life_is_not_in_doubt),
        TEST(who_alone_has_an_object_and_nothing_as_new_as_the_others_leaves),
        TEST(what_one_alone_has_beside_the_newest_is_copied),
        TEST(one_copy_accuses_no_two_of_having_what_was_deleted),
        TEST(nothing_above_a_known_W_was_trimmed),
        TEST(nothing_above_the_W_of_an_unmigrated_disk_was_trimmed),
        TEST(a_candidate_that_lacks_something_waits_while_nobody_else_can_lead),
        TEST(what_all_of_the_set_has_lost_is_lost),
        TEST(who_has_dropped_what_was_acknowledged_leaves),
        TEST(who_has_dropped_what_was_not_acknowledged_stays),
        TEST(a_candidate_that_has_dropped_what_counts_lets_another_lead),
        TEST(a_candidate_alone_that_has_dropped_what_counts_waits),
        TEST(what_the_only_copy_has_dropped_is_lost),
        TEST(a_candidate_in_doubt_waits_until_the_loss_is_accepted),
        TEST(a_primary_that_writes_on_an_old_version_hands_over),
        TEST(a_member_tells_that_it_has_what_the_primary_lacks),
        TEST(who_has_no_room_for_an_activation_is_left_out),
        TEST(who_answers_but_gives_no_data_is_left_out),
        TEST(who_reaches_neither_member_nor_joiner_lets_another_lead),
        TEST(an_activation_whose_joiner_was_removed_ends),
        TEST(a_primary_that_has_lost_a_deletion_says_so_until_it_is_known),
        TEST(a_primary_that_has_lost_a_write_holds_no_request_for_who_is_gone),
        TEST(a_member_tells_that_it_has_nothing_of_what_is_stable),
        TEST(a_candidate_that_gets_no_data_lets_another_lead),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
