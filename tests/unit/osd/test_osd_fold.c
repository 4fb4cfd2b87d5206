/* Layers that fold, while others come to lead: what was read in one reign is not written in another. */

#include "tests/unit/osd/osd_world.h"

#include "osd/layers/fold.h"
#include "osd/layers/layers.h"

enum { BELOW = 8, HEAD = 9 };

static struct map_layer layers[2];

static void make_layers(uint32_t parent, bool folds)
{
    world->layer = store_layer(IMAGE, HEAD);
    world->version = osd_version(4, 1);
    world->present = 1;
    layers[0] = (struct map_layer){.id = BELOW, .root = IMAGE, .pool = 1};
    layers[1] = (struct map_layer){
        .id = HEAD, .root = IMAGE, .parent = parent, .image = IMAGE, .folds = folds, .pool = 1};
    world->map.layers = layers;
    world->map.layers_count = 2;
    world->map.image_last = HEAD;
    world->image.head = HEAD;
    world_publish();
}

/* The primary reads an object of the head, to bring it down. */
static struct store_read *fold_reads(uint32_t parent)
{
    activate();
    grant_leases();
    make_layers(parent, true);
    world_run(50);
    struct store_read *r = world->read;
    assert_non_null(r);
    assert_int_equal(store_layer_number(r->id.image), HEAD);
    world->read = NULL;
    return r;
}

static void read_ends(struct store_read *r, int byte)
{
    memset(r->buf, byte, r->len);
    for (uint32_t i = 0; i < r->len / STORE_BLOCK; i++)
        r->crcs[i] = crc32c_block(IMAGE, r->id.object, i,
                                  (uint8_t *)r->buf + (size_t)i * STORE_BLOCK, STORE_BLOCK);
    r->result = 0;
    r->done(r);
    world_run(1);
}

static void an_object_is_brought_down_then_deleted(void **state)
{
    (void)state;
    struct store_read *r = fold_reads(0);
    size_t before = world->writes_count;

    read_ends(r, 5);
    assert_int_equal(world->writes_count, before + 1);
    const struct store_write *w = world->writes[before];
    assert_int_equal(w->kind, STORE_WRITE);
    assert_int_equal(w->id.image, IMAGE);
    assert_int_equal(w->id.object, r->id.object);
}

/* Another OSD led in between, and clients may have written to the object there. */
static void what_an_earlier_reign_has_read_is_not_written(void **state)
{
    (void)state;
    struct store_read *r = fold_reads(0);
    uint64_t version = osd_version(6, 1);

    world->pg.primary = 2;
    world->pg.epoch = world->pg.activated = 6;
    world_publish();
    world->pg.primary = SELF;
    world->pg.epoch = 7;
    world->pg.active = false;
    world->version = 0; /* the listings are of no interest here */
    world_publish();
    world_run(20);
    answer_peer(2);
    answer_peer(3);
    world_run(5);
    answer_proposal();
    world->pg.active = true;
    world->pg.activated = 7;
    world->version = version;
    world_publish();
    assert_true(osd_pg_acting(osd_pg_find(world->osd, PG_ID)));
    size_t before = world->writes_count;
    read_ends(r, 5);
    assert_int_equal(world->writes_count, before);
}

static struct request *ask_about_merge(uint32_t lower, uint32_t pg_count)
{
    struct request *r = request(WIRE_OSD_MERGES, net_endpoint_make(NET_CLIENT, CLIENT), 0);

    wire_osd_merges_put(r->body, 1, pg_count, &(struct wire_merge){HEAD, lower}, 1);
    r->req.body.len = wire_osd_merges_size(1, 1); /* PG 0 */
    world_handle(&r->req);
    assert_true(r->answered);
    return r;
}

static enum wire_merge_report merge_report(uint32_t lower)
{
    const struct request *r = ask_about_merge(lower, 1);

    assert_int_equal(r->status, 0);
    return r->answer[0];
}

/* Is nothing left of the layer? */
static bool layer_is_done(void)
{
    const enum wire_merge_report report = merge_report(0);

    assert_true(report == WIRE_MERGE_UPPER_EMPTY || report == WIRE_MERGE_PENDING);
    return report == WIRE_MERGE_UPPER_EMPTY;
}

static void a_layer_is_done_when_nothing_is_left_of_it(void **state)
{
    (void)state;
    struct store_read *r = fold_reads(0);

    world_run(3000);
    assert_false(layer_is_done());
    world->version = 0; /* what an object had is where it belongs */
    r->result = -EIO;
    r->done(r);
    world_run(3000);
    assert_true(layer_is_done());
}

static bool is_reported_stuck(void)
{
    struct osd_status status;

    osd_status(world->osd, &status);
    return obstacles_has(&status.obstacles, (struct obstacle){HEAD, OBSTACLE_LAYER_STUCK});
}

static void fail_reads_for(uint32_t seconds)
{
    for (uint32_t i = 0; i < 10 * seconds; i++) {
        keep_leases(100);
        world_forget_answered_calls();
        struct store_read *r = world->read;
        world->read = NULL;
        if (r == NULL)
            continue;
        r->result = -ENOMEM;
        r->done(r);
    }
}

static void a_merge_whose_turns_achieve_nothing_is_reported_until_it_advances(void **state)
{
    (void)state;
    world->read = fold_reads(0);
    fail_reads_for(2);
    assert_false(is_reported_stuck());
    fail_reads_for(8);
    assert_true(is_reported_stuck());
    world->version = 0;
    fail_reads_for(3);
    assert_false(is_reported_stuck());
}

/* Each map begins a pass, as when other merges advance. */
static void frequent_passes_neither_hasten_nor_hide_the_report_of_a_stuck_merge(void **state)
{
    (void)state;
    world->read = fold_reads(0);
    for (uint32_t tenths = 0; tenths < 80; tenths++) {
        assert_true(tenths > 40 || !is_reported_stuck());
        assert_non_null(world->read);
        struct store_read *r = world->read;
        world->read = NULL;
        r->result = -ENOMEM;
        r->done(r);
        keep_leases(100);
        world_forget_answered_calls();
        world_publish();
        world_run(5);
    }
    assert_true(is_reported_stuck());
}

static void a_layer_that_may_have_unknown_objects_is_not_done(void **state)
{
    (void)state;
    activate();
    grant_leases();
    pages.unknown = 1;
    make_layers(0, true);
    world->version = 0;
    keep_leases(1500);
    assert_false(layer_is_done());
    pages.unknown = 0;
    keep_leases(1500);
    assert_true(layer_is_done());
}

/* If we fall now, the object is there again, and the next write to it goes to this layer. */
static void a_deletion_that_only_we_have_does_not_empty_a_layer(void **state)
{
    (void)state;
    activate();
    grant_leases();
    make_layers(0, false);
    client_io(WIRE_OSD_ZERO, 1, 0, STORE_BLOCK);
    assert_int_equal(world->writes[0]->kind, STORE_DELETE);
    world->deleted = true;
    layers[1].folds = true;
    world_publish();
    world_run(50);
    assert_false(layer_is_done());
}

/* The head has zeros, and every layer below has something there. */
static const struct store_write *zeros_come_down(uint32_t parent)
{
    struct store_read *r = fold_reads(parent);
    size_t before = world->writes_count;

    world->layer = 0;
    read_ends(r, 0);
    assert_int_equal(world->writes_count, before + 1);
    return world->writes[before];
}

static void zeros_become_holes_where_nothing_is_below_any_more(void **state)
{
    (void)state;
    const struct store_write *w = zeros_come_down(0);

    assert_int_equal(w->id.image, IMAGE);
    assert_int_equal(w->kind, STORE_DELETE); /* it was the only block */
}

static void zeros_go_on_hiding_what_is_below(void **state)
{
    (void)state;
    const struct store_write *w = zeros_come_down(BELOW);

    assert_int_equal(w->id.image, store_layer(IMAGE, BELOW));
    assert_int_equal(w->kind, STORE_COVER);
}

static void a_full_log_folds_what_only_hides(void **state)
{
    (void)state;
    activate();
    grant_leases();
    world->log_free = 0;
    make_layers(0, true);
    world_run(50);
    struct store_read *data = world->read;
    world->read = NULL;
    read_ends(data, 5);
    assert_int_equal(world->writes_count, 0);
    for (uint32_t turn = 0; turn < 30 && world->read == NULL; turn++)
        world_run(100);
    assert_non_null(world->read);
    read_ends(world->read, 0);
    assert_int_equal(world->writes_count, 1);
    assert_int_equal(world->writes[0]->kind, STORE_DELETE);
}

static void a_fold_that_has_begun_goes_on_without_room(void **state)
{
    (void)state;
    struct store_read *r = fold_reads(0);
    world->log_free = 1 << 15;
    read_ends(r, 5);
    assert_int_equal(world->writes_count, 1);
}

/* ---- Empty lower layers ---- */

static void await_check_of_lower_layer(void)
{
    layers[1].folds = true;
    layers[1].lower = MAP_LOWER_UNCHECKED;
    world_publish();
}

static void begin_with_an_unchecked_lower_layer(void)
{
    activate();
    grant_leases();
    make_layers(BELOW, false);
    await_check_of_lower_layer();
}

static void nothing_is_written_to_an_unchecked_lower_layer(void **state)
{
    (void)state;
    begin_with_an_unchecked_lower_layer();
    keep_leases(1500);
    assert_null(world->read);
    assert_int_equal(merge_report(BELOW), WIRE_MERGE_LOWER_EMPTY);
    world->version = 0;
    client_write(1);
    assert_int_equal(world->writes[0]->id.image, store_layer(IMAGE, HEAD));
}

static void a_lower_layer_with_an_object_is_used(void **state)
{
    (void)state;
    begin_with_an_unchecked_lower_layer();
    world->layer = store_layer(IMAGE, BELOW);
    assert_int_equal(merge_report(BELOW), WIRE_MERGE_LOWER_USED);
}

static void a_lower_layer_that_may_have_unknown_objects_is_used(void **state)
{
    (void)state;
    begin_with_an_unchecked_lower_layer();
    pages.unknown = 1;
    assert_int_equal(merge_report(BELOW), WIRE_MERGE_LOWER_USED);
}

static void a_lower_layer_with_a_write_in_flight_is_used(void **state)
{
    (void)state;
    activate();
    grant_leases();
    make_layers(BELOW, false);
    world->image.head = BELOW;
    world_publish();
    client_write(1);
    assert_int_equal(world->writes[0]->id.image, store_layer(IMAGE, BELOW));
    world->image.head = HEAD;
    await_check_of_lower_layer();
    assert_int_equal(merge_report(BELOW), WIRE_MERGE_LOWER_USED);
}

/* The asker's map is newer: it has deleted BELOW already, and asks about the first layer. */
static void a_report_is_only_about_the_lower_layer_that_was_named(void **state)
{
    (void)state;
    begin_with_an_unchecked_lower_layer();
    assert_int_equal(merge_report(0), WIRE_MERGE_PENDING);
}

static void no_report_is_made_for_another_number_of_pgs(void **state)
{
    (void)state;
    begin_with_an_unchecked_lower_layer();
    world->pool.pg_count = 2;
    assert_int_equal(ask_about_merge(BELOW, 1)->status, -EAGAIN);
}

static void a_candidate_calls_no_layer_empty(void **state)
{
    (void)state;
    make_layers(BELOW, false);
    await_check_of_lower_layer();
    assert_int_equal(merge_report(BELOW), WIRE_MERGE_PENDING);
}

/* ---- Merges that pile up ---- */

enum { OLDEST = 5, MIDDLE = 7, CLIENT_WRITES = 8 };

static struct map_layer chain[HEAD - OLDEST + 1];
static uint32_t left_in_oldest;
static bool middle_is_listed;

/* Each lies on the one before. The oldest is being merged. */
static void make_chain(uint32_t (*list)(struct store_cursor *c, struct store_object *out))
{
    activate();
    grant_leases();
    for (uint32_t id = OLDEST; id <= HEAD; id++)
        chain[id - OLDEST] = (struct map_layer){.id = id,
                                                .root = IMAGE,
                                                .parent = id > OLDEST ? id - 1 : 0,
                                                .image = id == HEAD ? IMAGE : 0,
                                                .folds = id == OLDEST,
                                                .pool = 1};
    world->version = osd_version(4, 1);
    world->present = 1;
    world->reads_stay = true;
    world->list_layer = list;
    world->map.layers = chain;
    world->map.layers_count = COUNT_OF(chain);
    world->map.image_last = world->image.head = HEAD;
}

static uint32_t list_without_end(struct store_cursor *c, struct store_object *out)
{
    world_object(&(struct store_id){c->image, ++c->position[1]}, out);
    return 1;
}

static uint32_t objects_merged_at_once(void)
{
    world_publish();
    keep_leases(50);
    return osd_pg_find(world->osd, PG_ID)->folds_count;
}

static void merges_that_pile_up_keep_pace_with_a_deep_queue(void **state)
{
    (void)state;
    make_chain(list_without_end);
    world_publish();
    for (uint32_t seq = 1; seq <= CLIENT_WRITES; seq++)
        client_write(seq);
    assert_int_equal(objects_merged_at_once(), FOLD_OBJECTS_MIN);
    chain[MIDDLE - OLDEST].folds = true;
    assert_int_equal(objects_merged_at_once(), FOLD_OBJECTS_PER_RIVAL * CLIENT_WRITES);
    chain[MIDDLE - OLDEST].folds = false; /* others may be waiting for the merge that is left */
    client_write(CLIENT_WRITES + 1);
    assert_int_equal(objects_merged_at_once(), FOLD_OBJECTS_PER_RIVAL * (CLIENT_WRITES + 1));
}

static void merges_yield_again_once_they_have_caught_up(void **state)
{
    (void)state;
    make_chain(NULL);
    chain[MIDDLE - OLDEST].folds = true;
    assert_int_equal(objects_merged_at_once(), 0);
    chain[0].folds = chain[MIDDLE - OLDEST].folds = false;
    assert_int_equal(objects_merged_at_once(), 0);
    for (uint32_t seq = 1; seq <= CLIENT_WRITES; seq++)
        client_write(seq);
    world->list_layer = list_without_end;
    chain[1].folds = true;
    assert_int_equal(objects_merged_at_once(), FOLD_OBJECTS_MIN);
}

/* The head's listing never ends. */
static uint32_t list_slowly(struct store_cursor *c, struct store_object *out)
{
    const uint32_t layer = store_layer_number(c->image);

    if (layer == OLDEST && left_in_oldest > 0) {
        left_in_oldest--;
        return list_without_end(c, out);
    }
    c->ended = layer == OLDEST || (layer == MIDDLE && middle_is_listed);
    c->is_waiting = !c->ended;
    return 0;
}

static void an_emptied_layer_does_not_wait_for_all_younger_ones(void **state)
{
    (void)state;
    make_chain(list_slowly);
    world->is_sparse = true; /* so each object has left its layer by the time it is locked */
    left_in_oldest = 2;
    chain[MIDDLE - OLDEST].folds = chain[HEAD - OLDEST].folds = true;
    world_publish();
    keep_leases(1500);
    assert_int_equal(left_in_oldest, 0);
    middle_is_listed = true;
    assert_int_equal(objects_merged_at_once(), 0);
    assert_true(osd_pg_has_folded(osd_pg_find(world->osd, PG_ID), OLDEST));
}

/* ---- The toll ---- */

static uint32_t list_on_demand(struct store_cursor *c, struct store_object *out)
{
    c->is_waiting = left_in_oldest == 0;
    left_in_oldest -= !c->is_waiting;
    return c->is_waiting ? 0 : list_without_end(c, out);
}

static void merge_objects(uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        left_in_oldest = 1;
        world_publish();
        world_run(1);
        answer_write(world->writes_count - 1);
    }
}

/* Only the oldest layer has objects, and one of them has been merged. Returns a write that all members have. */
static struct request *write_beside_merges(bool are_behind)
{
    make_chain(list_on_demand);
    world->layer = store_layer(IMAGE, OLDEST);
    world->present = 0; /* so a merge is one write */
    chain[MIDDLE - OLDEST].folds = are_behind;
    merge_objects(1);
    struct request *r = client_write(1);
    answer_write(world->writes_count - 1);
    return r;
}

static void a_new_object_waits_for_merges_that_are_behind(void **state)
{
    (void)state;
    const struct request *r = write_beside_merges(true);

    merge_objects(FOLD_TOLL_OBJECTS - 2);
    assert_false(r->answered);
    merge_objects(1);
    assert_true(r->answered && r->status == 0);

    merge_objects(FOLD_TOLL_OBJECTS); /* in advance */
    r = client_write(2);
    answer_write(world->writes_count - 1);
    assert_true(r->answered);
}

static void no_write_waits_for_merges_that_are_not_behind(void **state)
{
    (void)state;
    assert_true(write_beside_merges(false)->answered);
}

static void an_overwrite_waits_for_no_merge(void **state)
{
    (void)state;
    const struct request *creation = write_beside_merges(true);

    world->layer = store_layer(IMAGE, HEAD);
    const struct request *overwrite = client_write(2);
    answer_write(world->writes_count - 1);
    assert_true(overwrite->answered && !creation->answered);
    keep_leases(2500);
}

static void a_retry_takes_the_place_of_a_write_that_waits_for_merges(void **state)
{
    (void)state;
    const struct request *first = write_beside_merges(true);

    world->dedup_client = CLIENT;
    world->dedup_seq = 1;
    const struct request *retry = client_write(1);
    assert_true(first->answered && !retry->answered);
    merge_objects(FOLD_TOLL_OBJECTS - 1);
    assert_true(retry->answered && retry->status == 0);
}

static void no_write_waits_for_merges_that_are_stuck(void **state)
{
    (void)state;
    const struct request *r = write_beside_merges(true);

    keep_leases(1500);
    assert_false(r->answered);
    keep_leases(1000);
    assert_true(r->answered && r->status == 0);
}

static void the_wait_for_slow_merges_has_a_limit(void **state)
{
    (void)state;
    const struct request *last = write_beside_merges(true);

    for (uint32_t seq = 2; seq <= CLIENT_WRITES; seq++) {
        last = client_write(seq);
        answer_write(world->writes_count - 1);
    }
    for (uint32_t s = 0; s < FOLD_TOLL_WAIT_S; s++) {
        assert_false(last->answered);
        keep_leases(1000);
        world_forget_answered_calls();
        merge_objects(1);
    }
    assert_true(last->answered && last->status == 0);
}

static void the_end_of_a_reign_ends_the_wait_for_merges(void **state)
{
    (void)state;
    const struct request *r = write_beside_merges(true);

    follow_osd_2();
    world_run(1);
    assert_true(r->answered && r->status == 0);
}

/* A deep queue takes room as soon as there is some, so a write that needed more would never get in. */
static void a_large_write_is_admitted_whenever_a_small_one_is(void **state)
{
    struct rpc_request req = {.data_len = STORE_BLOCK};
    static struct osd_write writes[OSD_WRITES_MAX];
    uint32_t count = 0;

    (void)state;
    write_beside_merges(true);
    pages.is_cold = false; /* these writes have no pins */
    do {
        assert_true(count < COUNT_OF(writes));
        writes[count] = (struct osd_write){.osd = world->osd,
                                           .pg = osd_pg_find(world->osd, PG_ID),
                                           .req = &req,
                                           .id = {store_layer(IMAGE, HEAD), 0}};
    } while (osd_toll_admit(&writes[count++]));
    osd_toll_release(&writes[0]);
    req.data_len = STORE_OBJECT_MAX;
    assert_true(osd_toll_admit(&writes[0]));
    assert_false(osd_toll_admit(&writes[count - 1]));
    while (count > 0)
        osd_toll_release(&writes[--count]);
    keep_leases(2500);
}

/* ---- The window ---- */

/* Fills the window, and ends all of its objects. Returns how many there were. */
static uint32_t round_trip(struct fold_window *w, uint32_t bytes, uint64_t ms, bool has_clients)
{
    static uint64_t now_ns;
    const struct fold_sample sample = {.bytes = bytes,
                                       .started_ns = now_ns,
                                       .ended_ns = now_ns + ms * NS_PER_MS,
                                       .slowest_ns = ms * NS_PER_MS,
                                       .is_merged = true,
                                       .has_clients = has_clients};

    while (fold_window_is_open(w, has_clients))
        fold_window_enter(w, bytes);
    const uint32_t count = w->objects;
    while (w->objects > 0)
        fold_window_leave(w, &sample);
    now_ns = sample.ended_ns;
    return count;
}

static uint32_t settled_window(struct fold_window *w, uint32_t bytes, uint64_t ms, bool has_clients)
{
    for (int i = 0; i < 20; i++)
        round_trip(w, bytes, ms, has_clients);
    return round_trip(w, bytes, ms, has_clients);
}

static void the_window_grows_to_its_limits_of_objects_and_memory(void **state)
{
    struct fold_window w = {0};

    (void)state;
    assert_int_equal(round_trip(&w, STORE_BLOCK, 1, false), FOLD_OBJECTS_MIN);
    assert_int_equal(settled_window(&w, STORE_BLOCK, 1, false), FOLD_OBJECTS_MAX);
    assert_in_range(round_trip(&w, 128 << 10, 1, false), FOLD_OBJECTS_MIN,
                    2 * FOLD_OBJECTS_MAX * STORE_BLOCK / (128 << 10) + 1);
    assert_int_equal(settled_window(&w, 128 << 10, 1, false), FOLD_WINDOW_BYTES_MAX / (128 << 10));
}

static void the_window_halves_once_for_each_slow_round_trip(void **state)
{
    struct fold_window w = {0};

    (void)state;
    assert_int_equal(settled_window(&w, 128 << 10, 1, false), 32);
    assert_int_equal(round_trip(&w, 128 << 10, 300, false), 32);
    assert_int_equal(round_trip(&w, 128 << 10, 300, false), 16);
    assert_int_equal(settled_window(&w, 128 << 10, 300, false), FOLD_OBJECTS_MIN);
}

static void the_window_yields_to_clients(void **state)
{
    struct fold_window w = {0};

    (void)state;
    assert_int_equal(settled_window(&w, STORE_BLOCK, 50, false), FOLD_OBJECTS_MAX);
    assert_int_equal(settled_window(&w, STORE_BLOCK, 1, true), FOLD_OBJECTS_BESIDE_CLIENTS);
    assert_int_equal(settled_window(&w, STORE_BLOCK, 50, true), FOLD_OBJECTS_MIN);
}

static void a_window_that_keeps_pace_stays_within_its_limits(void **state)
{
    struct fold_window w = {.rival_writes = 1000};

    (void)state;
    assert_int_equal(settled_window(&w, STORE_BLOCK, 300, true), FOLD_OBJECTS_MAX);
    assert_int_equal(settled_window(&w, 128 << 10, 300, true), FOLD_WINDOW_BYTES_MAX / (128 << 10));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(an_object_is_brought_down_then_deleted),
        TEST(a_layer_is_done_when_nothing_is_left_of_it),
        TEST(a_merge_whose_turns_achieve_nothing_is_reported_until_it_advances),
        TEST(frequent_passes_neither_hasten_nor_hide_the_report_of_a_stuck_merge),
        TEST(a_layer_that_may_have_unknown_objects_is_not_done),
        TEST(a_deletion_that_only_we_have_does_not_empty_a_layer),
        TEST(what_an_earlier_reign_has_read_is_not_written),
        TEST(zeros_become_holes_where_nothing_is_below_any_more),
        TEST(zeros_go_on_hiding_what_is_below),
        TEST(a_full_log_folds_what_only_hides),
        TEST(a_fold_that_has_begun_goes_on_without_room),
        TEST(nothing_is_written_to_an_unchecked_lower_layer),
        TEST(a_lower_layer_with_an_object_is_used),
        TEST(a_lower_layer_that_may_have_unknown_objects_is_used),
        TEST(a_lower_layer_with_a_write_in_flight_is_used),
        TEST(a_report_is_only_about_the_lower_layer_that_was_named),
        TEST(no_report_is_made_for_another_number_of_pgs),
        TEST(a_candidate_calls_no_layer_empty),
        TEST(merges_that_pile_up_keep_pace_with_a_deep_queue),
        TEST(merges_yield_again_once_they_have_caught_up),
        TEST(an_emptied_layer_does_not_wait_for_all_younger_ones),
        TEST(a_new_object_waits_for_merges_that_are_behind),
        TEST(no_write_waits_for_merges_that_are_not_behind),
        TEST(an_overwrite_waits_for_no_merge),
        TEST(a_retry_takes_the_place_of_a_write_that_waits_for_merges),
        TEST(no_write_waits_for_merges_that_are_stuck),
        TEST(the_wait_for_slow_merges_has_a_limit),
        TEST(the_end_of_a_reign_ends_the_wait_for_merges),
        TEST(a_large_write_is_admitted_whenever_a_small_one_is),
        cmocka_unit_test(the_window_grows_to_its_limits_of_objects_and_memory),
        cmocka_unit_test(the_window_halves_once_for_each_slow_round_trip),
        cmocka_unit_test(the_window_yields_to_clients),
        cmocka_unit_test(a_window_that_keeps_pace_stays_within_its_limits),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
