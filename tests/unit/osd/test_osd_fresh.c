/* Requests from the OSD's own machine wait for leases that are newer than they are (osd/fresh.c). */

#include "tests/unit/osd/osd_world.h"

static void begin(void)
{
    activate();
    grant_leases();
    world->io_flags = WIRE_OSD_FRESH;
}

static struct request *read_block(void)
{
    return client_io(WIRE_OSD_READ, 0, 0, STORE_BLOCK);
}

static void a_fresh_read_waits_for_every_member(void **state)
{
    (void)state;
    begin();
    const struct request *r = read_block();
    answer_lease(2, 1);
    assert_null(world->read);
    answer_lease(3, 1);
    answer_read();
    assert_true(r->answered);
    assert_int_equal(r->status, 0);
}

/* Its answer may have waited in our socket while the machine was paused. */
static void a_lease_that_was_requested_before_the_read_is_not_fresh(void **state)
{
    (void)state;
    begin();
    const struct request *first = read_block(), *second = read_block();
    grant_leases();
    answer_read();
    world_run(10);
    assert_true(first->answered);
    assert_false(second->answered);
    assert_null(world->read);
    grant_leases();
    answer_read();
    assert_true(second->answered);
}

/* The members have promised another primary, although our clock says that their leases are live. */
static void a_deposed_primary_answers_no_fresh_read(void **state)
{
    (void)state;
    begin();
    const struct request *r = read_block();
    answer_lease(2, WIRE_LEASE_REFUSED);
    answer_lease(3, WIRE_LEASE_REFUSED);
    world_run(1100);
    assert_null(world->read);
    assert_true(r->answered);
    assert_int_equal(r->status, -EAGAIN);
}

static void fresh_zeros_that_find_nothing_wait_too(void **state)
{
    (void)state;
    begin();
    world->version = 0;
    const struct request *r = client_io(WIRE_OSD_ZERO, 1, 0, STORE_BLOCK);
    assert_false(r->answered);
    grant_leases();
    assert_true(r->answered);
    assert_int_equal(r->status, 0);
    assert_int_equal(world->writes_count, 0);
}

/* The query names no PG. */
static void fresh_holes_wait_for_the_leases_of_the_pool(void **state)
{
    (void)state;
    begin();
    world->version = 0;
    struct request *r = request(WIRE_OSD_HOLES, net_endpoint_make(NET_CLIENT, CLIENT), 0);
    wire_osd_holes_put(r->body,
                       &(struct wire_osd_holes){IMAGE, 0, world->image_epoch, 64 | WIRE_OSD_FRESH});
    r->req.body.len = WIRE_HOLES_SIZE;
    r->req.pg = 0;
    world_handle(&r->req);
    assert_false(r->answered);
    grant_leases();
    world_run(10);
    assert_true(r->answered);
    assert_int_equal(r->status, 0);
    assert_int_equal(get_u64(r->data), UINT64_MAX);
}

static void a_failed_osd_refuses_the_waiting_requests(void **state)
{
    (void)state;
    begin();
    const struct request *r = read_block();
    osd_device_gone(world->osd);
    assert_true(r->answered);
    assert_int_equal(r->status, -EAGAIN);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_fresh_read_waits_for_every_member),
        TEST(a_lease_that_was_requested_before_the_read_is_not_fresh),
        TEST(a_deposed_primary_answers_no_fresh_read),
        TEST(fresh_zeros_that_find_nothing_wait_too),
        TEST(fresh_holes_wait_for_the_leases_of_the_pool),
        TEST(a_failed_osd_refuses_the_waiting_requests),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
