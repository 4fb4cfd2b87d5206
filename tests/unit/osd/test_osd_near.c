/* What an OSD does for a client that reads from the copy on its own node (C17): as the primary, and as that copy. */

#include "tests/unit/osd/osd_world.h"

/* ---- The promise that the pen stays ---- */

static int ask_for_promise(uint32_t epoch)
{
    struct request *r = request(WIRE_OSD_PEN, net_endpoint_make(NET_CLIENT, CLIENT), 0);

    put_u64(r->body, IMAGE);
    put_u32(r->body + 8, epoch);
    r->req.body.len = WIRE_PEN_SIZE;
    world_handle(&r->req);
    assert_true(r->answered);
    return r->status;
}

static void begin_with_pen(void)
{
    activate();
    grant_leases();
    keep_leases(100);
    assert_int_equal(ask_for_promise(world->image.epoch), -EAGAIN); /* nobody has it */
    world->image.pen = CLIENT;
    assert_int_equal(ask_for_promise(world->image.epoch), 0);
}

static void nobody_else_takes_the_pen_while_it_is_promised(void **state)
{
    (void)state;
    begin_with_pen();
    keep_leases(10);
    assert_int_equal(ask_for_promise(world->image.epoch), 0);
    world->image.epoch++;
    world->image.pen = CLIENT + 1;
    keep_leases(WIRE_PEN_STAY_MS);
    assert_false(epoch_is_over()); /* clocks drift */
    assert_int_equal(ask_for_promise(world->image.epoch - 1), -EKEYREVOKED);
    assert_int_equal(ask_for_promise(world->image.epoch), -EAGAIN);
    assert_false(epoch_is_over());
    keep_leases(10);
    assert_true(epoch_is_over());
    assert_int_equal(ask_for_promise(world->image.epoch), 0);
}

static void who_has_the_promise_does_not_wait_for_it(void **state)
{
    (void)state;
    begin_with_pen();
    world->image.epoch++;
    assert_true(epoch_is_over());
    world->image.pen = 0; /* it has many writers now, or was fenced */
    assert_false(epoch_is_over());
}

/* There may be another primary. */
static void nothing_is_promised_without_leases(void **state)
{
    (void)state;
    begin_with_pen();
    world_run(4000);
    assert_int_equal(ask_for_promise(world->image.epoch), -EAGAIN);
}

/* The one before may have promised something. */
static void a_new_primary_keeps_what_may_have_been_promised(void **state)
{
    (void)state;
    activate();
    assert_false(epoch_is_over());
    world_run(2ull * WIRE_PEN_STAY_MS);
    assert_true(epoch_is_over());
}

/* ---- What else the primary says ---- */

static bool is_called_complete(uint32_t osd)
{
    const struct rpc_call *c = call_to(WIRE_LEASE, osd);

    assert_non_null(c);
    return get_u32((const uint8_t *)c->body.base + WIRE_LEASE_HEAD + 12) == WIRE_LEASE_COMPLETE;
}

static void a_copy_is_complete_in_the_life_in_which_it_was_checked(void **state)
{
    (void)state;
    activate();
    grant_leases();
    world->osds[2].incarnation++;
    world_publish();
    world_run(500);
    assert_true(is_called_complete(2));
    assert_false(is_called_complete(3));
}

static void who_is_about_to_join_is_not_complete(void **state)
{
    (void)state;
    bring_up_to_date();
    assert_false(is_called_complete(3));
}

static void an_answer_names_the_map_by_which_a_member_was_left_out(void **state)
{
    (void)state;
    activate();
    grant_leases();
    const struct request *r = client_write(1);
    lose_osd_3();
    answer_store(0, 0);
    while (call_to(WIRE_SUB_WRITE, 2) != NULL) {
        answer(WIRE_SUB_WRITE, 2, 0, NULL, 0);
        world_run(1);
    }
    assert_true(r->answered);
    assert_int_equal(r->status, 0);
    assert_int_equal(r->req.reply_revision, world->map.revision);
}

/* ---- The copy ---- */

/* OSD 2 leads, by a map of this revision. */
static void hear_from_primary(uint32_t flags, uint64_t revision)
{
    struct request *r = request(WIRE_LEASE, net_endpoint_make(NET_OSD, 2), 0);
    uint8_t *item = r->body + WIRE_LEASE_HEAD;

    put_u32(r->body, 1);
    put_u32(r->body + 4, OSD_LEASE_MS);
    put_u64(item, PG_ID);
    put_u32(item + 8, world->pg.epoch);
    put_u32(item + 12, flags);
    r->req.body.len = WIRE_LEASE_HEAD + WIRE_LEASE_ITEM;
    r->req.revision = revision;
    world_handle(&r->req);
    assert_int_equal(r->status, 0);
}

static const struct request *read_near_bytes(uint64_t revision, uint32_t len)
{
    struct request *r =
        request(WIRE_OSD_READ, net_endpoint_make(NET_CLIENT, CLIENT), world->pg.epoch);
    const struct wire_osd_io io = {
        .image = IMAGE, .image_epoch = world->image_epoch, .flags = WIRE_OSD_NEAR, .len = len};

    wire_osd_io_put(r->body, &io);
    r->req.body.len = WIRE_OSD_IO_SIZE;
    r->req.revision = revision;
    world_handle(&r->req);
    world_run(1);
    return r;
}

static const struct request *read_near(uint64_t revision)
{
    return read_near_bytes(revision, STORE_BLOCK);
}

static int status_of(const struct request *r)
{
    if (!r->answered)
        answer_read();
    assert_true(r->answered);
    return r->status;
}

static void begin_complete(void)
{
    world->image.pen = CLIENT;
    follow_osd_2();
    hear_from_primary(WIRE_LEASE_COMPLETE, world->map.revision);
    assert_int_equal(status_of(read_near(world->map.revision)), 0);
}

static void a_copy_answers_in_the_epoch_in_which_it_was_called_complete(void **state)
{
    (void)state;
    world->image.pen = CLIENT;
    follow_osd_2();
    hear_from_primary(0, world->map.revision);
    assert_int_equal(status_of(read_near(0)), -EAGAIN);
    hear_from_primary(WIRE_LEASE_COMPLETE, world->map.revision);
    assert_int_equal(status_of(read_near(0)), 0);
    assert_int_equal(client_io(WIRE_OSD_READ, 0, 0, STORE_BLOCK)->status, -EAGAIN); /* not near */
    world->pg.epoch++;
    world_publish();
    assert_int_equal(status_of(read_near(0)), -EAGAIN);
}

static void a_copy_that_knows_less_than_its_reader_does_not_answer(void **state)
{
    (void)state;
    begin_complete();
    assert_int_equal(status_of(read_near(world->map.revision + 1)), -EAGAIN);
}

/* The pen may be elsewhere by that map, and what its holder has begun to write may be here. */
static void a_copy_that_knows_less_than_its_primary_does_not_answer(void **state)
{
    (void)state;
    begin_complete();
    hear_from_primary(WIRE_LEASE_COMPLETE, world->map.revision + 1);
    assert_int_equal(status_of(read_near(0)), -EAGAIN);
    world_publish();
    assert_int_equal(status_of(read_near(0)), 0);
    world->image.epoch++;
    world_publish();
    assert_int_equal(status_of(read_near(0)), -EKEYREVOKED);
}

static void what_is_read_while_the_map_changes_is_not_answered(void **state)
{
    (void)state;
    begin_complete();
    const struct request *r = read_near(0);
    world_publish();
    assert_int_equal(status_of(r), -EAGAIN);
    r = read_near(0);
    hear_from_primary(WIRE_LEASE_COMPLETE, world->map.revision + 1);
    assert_int_equal(status_of(r), -EAGAIN);
}

/* The request was late: others write in its epoch by now. */
static void a_copy_does_not_answer_when_nobody_has_the_pen(void **state)
{
    (void)state;
    begin_complete();
    world->image.pen = 0;
    world->image.many_writers = true;
    world_publish();
    assert_int_equal(status_of(read_near(0)), -EAGAIN);
}

static void nobody_waits_for_a_device_that_hangs(void **state)
{
    (void)state;
    begin_complete();
    const struct request *r = read_near(0);
    world_run(150);
    assert_false(r->answered);
    world_run(100);
    assert_true(r->answered);
    assert_int_equal(r->status, -ETIMEDOUT);
    assert_null(r->data); /* so the device has nothing of the reader's */
    answer_read();
    assert_int_equal(world->osd->near_pool.used + world->osd->reads_pool.used, 0);
}

enum { WINDOW_READS = READ_QUEUE_WINDOW / WIRE_NEAR_LEN_MAX };

static struct store_read *at_disk[WINDOW_READS];

/* Fills the window. Returns one more read, which has not reached the store. */
static const struct request *read_beyond_the_window(void)
{
    begin_complete();
    for (uint32_t i = 0; i < WINDOW_READS; i++) {
        read_near_bytes(0, WIRE_NEAR_LEN_MAX);
        assert_non_null(world->read);
        at_disk[i] = world->read;
        world->read = NULL;
    }
    const struct request *r = read_near_bytes(0, WIRE_NEAR_LEN_MAX);
    assert_true(world->read == NULL && !r->answered);
    return r;
}

static void end_read_at_disk(uint32_t i)
{
    world->read = at_disk[i];
    answer_read();
}

static void a_large_read_waits_for_the_window_and_a_small_one_does_not(void **state)
{
    (void)state;
    pages.is_cold = false; /* a read that waits for a page is not in the window */
    const struct request *first = read_beyond_the_window();
    const struct request *second = read_near_bytes(0, WIRE_NEAR_LEN_MAX);
    assert_int_equal(status_of(read_near(0)), 0);
    assert_null(world->read);
    end_read_at_disk(0);
    assert_int_equal(status_of(first), 0);
    assert_false(second->answered);
    assert_int_equal(status_of(second), 0);
}

static void a_read_that_waited_for_the_window_is_checked_afterwards(void **state)
{
    (void)state;
    const struct request *r = read_beyond_the_window();
    world->image.epoch++;
    world_publish();
    end_read_at_disk(0);
    assert_true(world->read == NULL && r->answered);
    assert_int_equal(r->status, -EKEYREVOKED);
}

static void nobody_waits_for_the_window_of_a_device_that_hangs(void **state)
{
    (void)state;
    const struct request *r = read_beyond_the_window();
    world_run(150);
    assert_false(r->answered);
    world_run(100);
    assert_true(r->answered);
    assert_int_equal(r->status, -ETIMEDOUT);
    for (uint32_t i = 0; i < WINDOW_READS; i++)
        end_read_at_disk(i);
    assert_int_equal(world->osd->read_queue.disk_bytes + world->osd->near_pool.used, 0);
}

static void an_osd_that_fails_refuses_the_reads_that_wait_for_the_window(void **state)
{
    (void)state;
    const struct request *r = read_beyond_the_window();
    osd_device_gone(world->osd);
    world_run(1);
    assert_true(r->answered);
    assert_int_equal(r->status, -EAGAIN);
}

static void a_bad_block_of_the_copy_is_mended(void **state)
{
    (void)state;
    begin_complete();
    world->version = osd_version(4, 7);
    const struct request *r = read_near(0);
    struct store_read *sr = world->read;
    world->read = NULL;
    sr->result = -EBADMSG;
    sr->bad_image = IMAGE;
    sr->done(sr);
    world_run(30);
    assert_int_equal(r->status, -EAGAIN);
    assert_true(call_to(WIRE_FETCH, 2) != NULL || call_to(WIRE_FETCH, 3) != NULL);
}

/* ---- Digests (C27) ---- */

static const struct request *ask_digest(uint32_t flags)
{
    world->io_flags = WIRE_OSD_DIGEST | flags;
    const struct request *r = client_io(WIRE_OSD_READ, 0, 0, STORE_BLOCK);
    world->io_flags = 0;
    return r;
}

static uint64_t digest_of_primary(void)
{
    const struct request *r = ask_digest(0);

    assert_true(r->answered);
    assert_int_equal(r->status, 0);
    assert_null(world->read);
    assert_int_equal(r->req.reply_body.len, WIRE_DIGEST_SIZE);
    assert_int_equal(r->req.reply_data_len, 0);
    return get_u64(r->answer);
}

/* It need not be complete, nor anybody have the pen. */
static void a_copy_sends_the_digest_of_what_it_has_read(void **state)
{
    (void)state;
    activate();
    grant_leases();
    world->version = osd_version(4, 1);
    const uint64_t digest = digest_of_primary();
    world->version++;
    assert_int_not_equal(digest_of_primary(), digest);
    world->version--;

    const struct request *r = ask_digest(WIRE_OSD_NEAR);
    world->version++;
    world_publish();
    assert_int_equal(status_of(r), 0);
    assert_int_equal(r->req.reply_body.len, 4 + WIRE_DIGEST_SIZE);
    assert_int_equal(get_u64(r->answer + 4), digest);
}

static void only_a_primary_with_leases_confirms(void **state)
{
    (void)state;
    activate();
    grant_leases();
    digest_of_primary();
    world_run(4000);
    assert_int_equal(status_of(ask_digest(0)), -EAGAIN);
    assert_int_equal(status_of(ask_digest(WIRE_OSD_NEAR | WIRE_OSD_LEADS)), -EAGAIN);
}

/* The replica may have that write too, and yet it may be lost. */
static void a_digest_waits_for_a_write_of_its_range(void **state)
{
    (void)state;
    activate();
    grant_leases();
    client_write(1);
    const struct request *r = ask_digest(0);
    assert_false(r->answered);
    answer_write(0);
    world_run(1);
    assert_true(r->answered);
    assert_int_equal(get_u64(r->answer), digest_of_primary());
}

static void an_object_that_is_being_changed_has_no_digest(void **state)
{
    (void)state;
    activate();
    grant_leases();
    world->is_busy = true;
    assert_int_equal(status_of(ask_digest(0)), -EAGAIN);
    assert_int_equal(status_of(ask_digest(WIRE_OSD_NEAR)), -EAGAIN);
}

static void a_digest_covers_the_layers_below(void **state)
{
    static struct map_layer head = {.id = IMAGE + 1, .root = IMAGE, .image = IMAGE};

    (void)state;
    activate();
    grant_leases();
    world->version = osd_version(4, 1);
    const uint64_t digest = digest_of_primary();
    world->map.layers = &head;
    world->map.layers_count = 1;
    world->map.image_last = world->image.head = head.id;
    world_publish();
    world_run(20);
    assert_int_not_equal(digest_of_primary(), digest);
    world->empty_layer = store_layer(IMAGE, head.id);
    assert_int_equal(digest_of_primary(), digest);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(nobody_else_takes_the_pen_while_it_is_promised),
        TEST(who_has_the_promise_does_not_wait_for_it),
        TEST(nothing_is_promised_without_leases),
        TEST(a_new_primary_keeps_what_may_have_been_promised),
        TEST(a_copy_is_complete_in_the_life_in_which_it_was_checked),
        TEST(who_is_about_to_join_is_not_complete),
        TEST(an_answer_names_the_map_by_which_a_member_was_left_out),
        TEST(a_copy_answers_in_the_epoch_in_which_it_was_called_complete),
        TEST(a_copy_that_knows_less_than_its_reader_does_not_answer),
        TEST(a_copy_that_knows_less_than_its_primary_does_not_answer),
        TEST(what_is_read_while_the_map_changes_is_not_answered),
        TEST(a_copy_does_not_answer_when_nobody_has_the_pen),
        TEST(nobody_waits_for_a_device_that_hangs),
        TEST(a_large_read_waits_for_the_window_and_a_small_one_does_not),
        TEST(a_read_that_waited_for_the_window_is_checked_afterwards),
        TEST(nobody_waits_for_the_window_of_a_device_that_hangs),
        TEST(an_osd_that_fails_refuses_the_reads_that_wait_for_the_window),
        TEST(a_bad_block_of_the_copy_is_mended),
        TEST(a_copy_sends_the_digest_of_what_it_has_read),
        TEST(only_a_primary_with_leases_confirms),
        TEST(a_digest_waits_for_a_write_of_its_range),
        TEST(an_object_that_is_being_changed_has_no_digest),
        TEST(a_digest_covers_the_layers_below),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
