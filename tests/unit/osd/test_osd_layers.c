/* Images in layers: what a client may read and write while snapshots come and go. */

#include "tests/unit/osd/osd_world.h"

enum { SNAPSHOT = 8, HEAD = 9 };

static struct map_snapshot snapshot;
static struct map_layer head;

/* The image has a snapshot, and is written to in a layer on top of it. */
static void take_snapshot(void)
{
    snapshot = (struct map_snapshot){
        .id = SNAPSHOT, .image = IMAGE, .name = "s", .root = IMAGE, .size = world->image.size};
    head = (struct map_layer){.id = HEAD, .root = IMAGE, .image = IMAGE};
    world->map.snapshots = &snapshot;
    world->map.snapshots_count = 1;
    world->map.layers = &head;
    world->map.layers_count = 1;
    world->map.image_last = HEAD;
    world->image.head = HEAD;
    world_publish();
    world_run(20);
}

/* seq: of a snapshot; 0: the image. */
static struct request *read_object(uint64_t object, uint64_t seq)
{
    struct request *r =
        request(WIRE_OSD_READ, net_endpoint_make(NET_CLIENT, CLIENT), world->pg.epoch);
    struct wire_osd_io io = {.image = IMAGE, .object = object, .seq = seq, .len = STORE_BLOCK};

    wire_osd_io_put(r->body, &io);
    r->req.body.len = WIRE_OSD_IO_SIZE;
    world_handle(&r->req);
    world_run(1);
    return r;
}

/* The store may have begun it anew from there, and found nothing below. */
static void a_read_whose_first_layer_has_gone_meanwhile_comes_again(void **state)
{
    enum { MIDDLE = 8 };
    static struct map_layer layers[2];

    (void)state;
    activate();
    grant_leases();
    take_snapshot();
    layers[0] = (struct map_layer){.id = MIDDLE, .root = IMAGE};
    layers[1] = head;
    layers[1].parent = snapshot.layer = MIDDLE;
    world->map.layers = layers;
    world->map.layers_count = 2;
    world_publish();
    world->version = osd_version(4, 1);
    const struct request *r = read_object(0, SNAPSHOT);
    snapshot.layer = 0;
    world->map.layers = &head;
    world->map.layers_count = 1;
    world_publish();
    answer_read();
    assert_true(r->answered && r->status == -EAGAIN);
}

/* As after a rollback to when it was smaller. */
static void a_snapshot_may_be_larger_than_its_image(void **state)
{
    (void)state;
    activate();
    grant_leases();
    take_snapshot();
    world->image.size = 128 << 10;
    world_publish();
    struct request *of_image = read_object(5, 0);
    assert_true(of_image->answered);
    assert_int_equal(of_image->status, -EINVAL);
    struct request *of_snapshot = read_object(5, SNAPSHOT);
    assert_true(!of_snapshot->answered || of_snapshot->status == 0);
    snapshot.size = 128 << 10;
    world_publish();
    assert_int_equal(read_object(5, SNAPSHOT)->status, -EINVAL);
}

/* ---- Taking a snapshot ---- */

/* Part of a block is zeroed, behind a write of it. */
static void queue_a_write(void)
{
    activate();
    grant_leases();
    client_write(1);
    client_io(WIRE_OSD_ZERO, 2, 512, 512);
    assert_null(world->read);
}

/* It came before the snapshot was taken, and is outside: else that would change. */
static void a_write_goes_to_the_head_of_its_turn(void **state)
{
    (void)state;
    queue_a_write();
    take_snapshot();
    answer_write(0);
    assert_non_null(world->read); /* of the rest of its block */
    assert_int_equal(store_layer_number(world->read->id.image), HEAD);
}

static void a_write_whose_new_head_is_not_in_memory_comes_again(void **state)
{
    (void)state;
    activate();
    grant_leases();
    client_write(1);
    const struct request *queued = client_io(WIRE_OSD_ZERO, 2, 512, 512);
    pages.missing_layer = store_layer(IMAGE, HEAD);
    take_snapshot();
    answer_write(0);
    assert_true(queued->answered && queued->status == -EAGAIN);
    assert_null(world->read);
}

static const struct store_pin *last_pin(const struct list *pins)
{
    assert_false(list_empty(pins));
    return container_of(pins->prev, struct store_pin, link);
}

static void assert_loads(uint32_t layer, enum store_reach reach)
{
    assert_int_equal(last_pin(&pages.loading)->id.image, store_layer(IMAGE, layer));
    assert_int_equal(last_pin(&pages.loading)->reach, reach);
}

static void a_request_loads_only_the_layers_that_it_needs(void **state)
{
    (void)state;
    activate();
    grant_leases();
    take_snapshot();
    pages.is_cold = pages.is_held = true;
    read_object(0, 0);
    assert_loads(HEAD, STORE_CHAIN);
    read_object(0, SNAPSHOT);
    assert_loads(0, STORE_ONE_LAYER);
    client_write(1);
    assert_loads(HEAD, STORE_ONE_LAYER);
    client_io(WIRE_OSD_ZERO, 2, 0, STORE_BLOCK);
    assert_loads(HEAD, STORE_CHAIN);
}

static void on_begin(struct osd_use *u)
{
    (void)u;
}

static void a_lock_loads_all_layers_only_for_those_who_may_need_them(void **state)
{
    struct osd_use use = {.kind = OSD_USE_COPY, .begin = on_begin};

    (void)state;
    activate();
    grant_leases();
    take_snapshot();
    read_object(0, 0);
    const struct osd_object *object = osd_object_find(world->osd, &(struct store_id){IMAGE, 0});
    assert_int_equal(object->pin.reach, STORE_NO_LAYER);
    assert_int_equal(osd_use_start(object->pg, &(struct store_id){IMAGE, 0}, &use), 0);
    assert_int_equal(object->pin.reach, STORE_ALL_LAYERS);
    osd_use_end(&use);
}

static void what_waits_for_its_turn_waits_for_a_snapshot(void **state)
{
    (void)state;
    queue_a_write();
    world->image.pending = HEAD;
    world_publish();
    answer_write(0);
    assert_null(world->read);
    world->image.pending = 0;
    take_snapshot();
    assert_non_null(world->read);
}

/* Have the writes ended that were under way before this attempt? */
static bool attempt_may_go_on(uint32_t attempt, int status)
{
    struct request *r = request(WIRE_OSD_FENCE, net_endpoint_make(NET_CLIENT, CLIENT), 0);
    struct wire_osd_fence f = {.image = IMAGE, .count = 1, .attempt = attempt};

    wire_osd_fence_put(r->body, &f);
    r->req.body.len = WIRE_FENCE_SIZE;
    world_handle(&r->req);
    world_run(1);
    assert_true(r->answered);
    assert_int_equal(r->status, status);
    return r->answer[0] == 1;
}

static void an_attempt_waits_for_writes_in_flight(void **state)
{
    (void)state;
    activate();
    grant_leases();
    client_write(1);
    world->image.pending = HEAD;
    world_publish();
    assert_false(attempt_may_go_on(HEAD, 0));
    answer_write(0);
    assert_true(attempt_may_go_on(HEAD, 0));
}

static void an_attempt_is_answered_by_who_knows_it(void **state)
{
    (void)state;
    activate();
    grant_leases();
    attempt_may_go_on(HEAD, -EAGAIN);
    world->image.pending = HEAD - 1; /* an earlier one */
    world_publish();
    attempt_may_go_on(HEAD, -EAGAIN);
}

/* Otherwise the second write would undo the first, which has gone to the new head. */
static void an_edge_is_read_from_the_current_head(void **state)
{
    (void)state;
    activate();
    grant_leases();
    client_io(WIRE_OSD_WRITE, 1, 0, 512);
    client_io(WIRE_OSD_WRITE, 2, 512, 512);
    take_snapshot();
    answer_read();
    assert_int_equal(store_layer_number(world->writes[0]->id.image), HEAD);
    answer_write(0);
    assert_non_null(world->read);
    assert_int_equal(store_layer_number(world->read->id.image), HEAD);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(an_edge_is_read_from_the_current_head),
        TEST(a_snapshot_may_be_larger_than_its_image),
        TEST(a_read_whose_first_layer_has_gone_meanwhile_comes_again),
        TEST(a_write_goes_to_the_head_of_its_turn),
        TEST(a_write_whose_new_head_is_not_in_memory_comes_again),
        TEST(a_request_loads_only_the_layers_that_it_needs),
        TEST(a_lock_loads_all_layers_only_for_those_who_may_need_them),
        TEST(what_waits_for_its_turn_waits_for_a_snapshot),
        TEST(an_attempt_waits_for_writes_in_flight),
        TEST(an_attempt_is_answered_by_who_knows_it),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
