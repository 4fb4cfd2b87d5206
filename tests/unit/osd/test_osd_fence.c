/* What is of an older epoch, of the PG (R3) or of an image (R11), is refused. */

#include "tests/unit/osd/osd_world.h"

/* ---- An older epoch of the PG (R3) ---- */

static void what_the_store_did_under_an_older_epoch_is_not_acknowledged(void **state)
{
    (void)state;
    follow_osd_2();
    struct request *r = sub_write(2, 6, osd_version(6, 1), 0);
    assert_int_equal(world->writes_count, 1);

    struct request *query = request(WIRE_QUERY, net_endpoint_make(NET_OSD, 3), 7);
    world_handle(&query->req);
    world_run(1);
    assert_false(query->answered); /* first what is in flight ends */
    answer_store(0, 0);
    assert_int_equal(r->status, -EAGAIN);
    assert_int_equal(query->status, 0);
    assert_int_equal(sub_write(2, 6, osd_version(6, 2), osd_version(6, 1))->status, -EAGAIN);
    assert_int_equal(world->writes_count, 1);
}

/* The promise binds the primary's own store too (R3): a candidate that has asked counts on what
 * it was told. */
static void a_primary_starts_nothing_after_it_has_promised(void **state)
{
    (void)state;
    activate();
    grant_leases();
    client_io(WIRE_OSD_READ, 0, 0, STORE_BLOCK);
    struct request *w = client_write(1);
    assert_int_equal(world->writes_count, 0); /* behind the read */

    struct request *query = request(WIRE_QUERY, net_endpoint_make(NET_OSD, 2), 6);
    world_handle(&query->req);
    world_run(1);
    assert_true(query->answered);
    answer_read();
    assert_int_equal(world->writes_count, 0);

    world->pg.epoch = 6;
    world->pg.primary = 2;
    world->pg.active = false;
    world_publish();
    assert_int_equal(world->writes_count, 0);
    assert_int_equal(w->status, -EAGAIN);
}

static void a_deposed_primary_answers_nothing_with_success(void **state)
{
    (void)state;
    activate();
    struct request *r = client_write(1);
    world->pg.epoch = 6;
    world->pg.primary = 2;
    world->pg.active = false;
    world_publish();
    answer_store(0, 0);
    assert_true(r->answered);
    assert_int_equal(r->status, -EAGAIN);
}

/* ---- An older epoch of an image (R11) ---- */

static void fence_image(void)
{
    world->image.epoch++;
    world_publish();
}

static void what_is_of_an_older_image_epoch_is_refused(void **state)
{
    (void)state;
    activate();
    grant_leases();
    fence_image();
    assert_int_equal(client_write(1)->status, -EKEYREVOKED);
    assert_int_equal(client_io(WIRE_OSD_ZERO, 2, 0, STORE_BLOCK)->status, -EKEYREVOKED);
    assert_int_equal(client_io(WIRE_OSD_READ, 0, 0, STORE_BLOCK)->status, -EKEYREVOKED);
    assert_int_equal(world->writes_count, 0);
    world->image_epoch = 2; /* of which we have not heard yet */
    assert_int_equal(client_write(3)->status, -EAGAIN);
    world->image_epoch = 1;
    struct request *r = client_write(4);
    assert_false(r->answered);
    assert_int_equal(world->writes_count, 1);
}

/* "Refused" says that it was not executed: who was first, and may be, is looked for before. */
static void a_fenced_retry_finds_its_first(void **state)
{
    (void)state;
    activate();
    struct request *first = client_write(1);
    fence_image();
    struct request *again = client_write(1);
    assert_false(again->answered);
    answer_write(0);
    assert_int_equal(first->status, 0);
    assert_true(again->answered);
    assert_int_equal(again->status, 0);
    assert_int_equal(client_write(1)->status, 0); /* by its record now */
    assert_int_equal(client_write(2)->status, -EKEYREVOKED);
}

static void a_fenced_retry_of_nothing_was_nothing(void **state)
{
    (void)state;
    world->present = 0;
    activate();
    grant_leases();
    assert_int_equal(client_io(WIRE_OSD_ZERO, 1, 0, STORE_BLOCK)->status, 0);
    fence_image();
    assert_int_equal(client_io(WIRE_OSD_ZERO, 1, 0, STORE_BLOCK)->status, 0);
    assert_int_equal(client_io(WIRE_OSD_ZERO, 2, 0, STORE_BLOCK)->status, -EKEYREVOKED);
}

/* Asks whether all of the image that is older than this epoch is over: the bit, or the status. */
static int ask_fence(uint32_t image_epoch)
{
    struct request *r = request(WIRE_OSD_FENCE, net_endpoint_make(NET_CLIENT, CLIENT), 0);
    struct wire_osd_fence f = {.image = IMAGE, .image_epoch = image_epoch, .count = 1};

    wire_osd_fence_put(r->body, &f);
    r->req.body.len = WIRE_FENCE_SIZE;
    world_handle(&r->req);
    assert_true(r->answered);
    return r->status != 0 ? r->status : r->answer[0];
}

static void what_waited_when_the_image_was_fenced_is_refused(void **state)
{
    (void)state;
    activate();
    world_run(60); /* until the pen may go (holes.c) */
    grant_leases();
    struct request *first =
        client_io(WIRE_OSD_WRITE, 1, 512, 512); /* reads what it covers in part */
    struct request *second = client_io(WIRE_OSD_WRITE, 2, 0, STORE_BLOCK);
    struct request *read = client_io(WIRE_OSD_READ, 0, 0, STORE_BLOCK);
    assert_non_null(world->read);
    fence_image();
    assert_int_equal(ask_fence(1), 1); /* none of them has a version, and none will get one */
    answer_read();
    assert_int_equal(first->status, -EKEYREVOKED);
    assert_int_equal(second->status, -EKEYREVOKED);
    assert_int_equal(read->status, -EKEYREVOKED);
    assert_int_equal(world->writes_count, 0);
}

static void a_fence_waits_for_what_is_in_flight(void **state)
{
    (void)state;
    assert_int_equal(ask_fence(0), 0); /* not active: it says nothing of the PG */
    activate();
    world_run(60);
    assert_int_equal(ask_fence(1), -EAGAIN); /* the state here is older */
    client_write(1);
    fence_image();
    assert_int_equal(ask_fence(1), 0);
    answer_store(0, 0);
    answer(WIRE_SUB_WRITE, 2, 0, NULL, 0);
    assert_int_equal(ask_fence(1), 0);
    answer(WIRE_SUB_WRITE, 3, 0, NULL, 0);
    assert_int_equal(ask_fence(1), 1);
    world->image_epoch = 1; /* what is newer is not waited for */
    client_write(2);
    assert_int_equal(ask_fence(1), 1);
    world->map.images_count = 0;
    world_publish();
    assert_int_equal(ask_fence(1), -ENOENT);
}

static void a_fence_that_cannot_be_understood_is_refused(void **state)
{
    (void)state;
    activate();
    struct wire_osd_fence f = {.image = IMAGE, .count = WIRE_FENCE_PGS_MAX + 1};
    for (uint32_t i = 0; i < 3; i++) {
        struct request *r = request(WIRE_OSD_FENCE, net_endpoint_make(NET_CLIENT, CLIENT), 0);
        f.count = i == 0 ? WIRE_FENCE_PGS_MAX + 1 : 0;
        wire_osd_fence_put(r->body, &f);
        r->req.body.len = i == 2 ? WIRE_FENCE_SIZE - 1 : WIRE_FENCE_SIZE;
        world_handle(&r->req);
        assert_int_equal(r->status, -EINVAL);
    }
    f = (struct wire_osd_fence){.image = IMAGE, .first = UINT32_MAX, .count = WIRE_FENCE_PGS_MAX};
    struct request *r = request(WIRE_OSD_FENCE, net_endpoint_make(NET_CLIENT, CLIENT), 0);
    wire_osd_fence_put(r->body, &f);
    r->req.body.len = WIRE_FENCE_SIZE;
    world_handle(&r->req);
    assert_int_equal(r->status, 0);
    assert_int_equal(r->answer[0], 0); /* no PG has such a number */
}

/* ---- Clients ---- */

/* Its node was started again, perhaps, and what its earlier life sent may still come: by the map
 * that tells of the one, the other is fenced. */
static void a_client_is_served_when_the_map_tells_of_it(void **state)
{
    (void)state;
    activate();
    world->map.clients_count = 0;
    world->map.client_last = CLIENT - 1;
    world_publish();
    assert_int_equal(client_write(1)->status, -EAGAIN);
    assert_int_equal(world->writes_count, 0);
    world->map.clients_count = 1;
    world->map.client_last = CLIENT;
    world_publish();
    client_write(1);
    assert_int_equal(world->writes_count, 1);
}

static void what_waited_when_its_client_was_fenced_is_refused(void **state)
{
    (void)state;
    activate();
    grant_leases();
    struct request *first = client_io(WIRE_OSD_WRITE, 1, 0, 512); /* it merges, so others wait */
    struct request *second = client_write(2);
    world->map.clients_count = 0;
    world_publish();
    answer_read();
    assert_int_equal(first->status, -EPERM);
    assert_int_equal(second->status, -EPERM);
    assert_int_equal(world->writes_count, 0);
}

/* By it a client tells "not yet" from "no more" (client/README.md, C7). */
static void an_answer_says_by_which_state(void **state)
{
    (void)state;
    world->map.images_count = 0;
    world_publish();
    struct request *r = client_io(WIRE_OSD_READ, 0, 0, STORE_BLOCK);
    assert_int_equal(r->req.reply_revision, world->map.revision);
}

static void late_zeros_of_a_shrink_wipe_nothing(void **state)
{
    static struct map_note note;

    (void)state;
    activate();
    grant_leases();
    note = (struct map_note){.id = IMAGE, .tail = world->image.size};
    world->map.notes = &note;
    world->map.notes_count = 1;
    world->image.size = STORE_BLOCK;
    world_publish();
    world->io_flags = WIRE_OSD_TAIL;
    const struct request *zeros = client_io(WIRE_OSD_ZERO, 1, STORE_BLOCK, STORE_BLOCK);
    assert_true(zeros->answered && zeros->status == 0);
    assert_int_equal(client_io(WIRE_OSD_ZERO, 2, 0, STORE_BLOCK)->status, -EINVAL);

    world->io_flags = 0;
    world->client_revision = world->map.revision + 1; /* the client knows that it has grown */
    assert_int_equal(client_io(WIRE_OSD_WRITE, 3, STORE_BLOCK, STORE_BLOCK)->status, -EAGAIN);
    world->image.size = note.tail;
    note.tail = 0;
    world_publish();
    client_io(WIRE_OSD_WRITE, 3, STORE_BLOCK, STORE_BLOCK);
    assert_int_equal(world->writes_count, 1);
    world->io_flags = WIRE_OSD_TAIL;
    assert_int_equal(client_io(WIRE_OSD_ZERO, 4, STORE_BLOCK, STORE_BLOCK)->status, -EINVAL);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(what_the_store_did_under_an_older_epoch_is_not_acknowledged),
        TEST(a_primary_starts_nothing_after_it_has_promised),
        TEST(a_deposed_primary_answers_nothing_with_success),
        TEST(late_zeros_of_a_shrink_wipe_nothing),
        TEST(what_is_of_an_older_image_epoch_is_refused),
        TEST(a_fenced_retry_finds_its_first),
        TEST(a_fenced_retry_of_nothing_was_nothing),
        TEST(what_waited_when_the_image_was_fenced_is_refused),
        TEST(a_fence_waits_for_what_is_in_flight),
        TEST(a_fence_that_cannot_be_understood_is_refused),
        TEST(a_client_is_served_when_the_map_tells_of_it),
        TEST(what_waited_when_its_client_was_fenced_is_refused),
        TEST(an_answer_says_by_which_state),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
