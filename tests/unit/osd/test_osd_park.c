/* Requests that wait for pages of the index, and the memory budget. */

#include "osd/prefetch.h"
#include "tests/unit/osd/osd_world.h"

static void hold_pages(void)
{
    pages.is_cold = pages.is_held = true;
}

static void release_pages(void)
{
    pages.is_held = false;
    loop_wake(world->loop, &pages.task);
    world_run(1);
}

static void lead(void)
{
    activate();
    grant_leases();
    hold_pages();
}

static struct request *client_read(void)
{
    return client_io(WIRE_OSD_READ, 0, 0, STORE_BLOCK);
}

static struct osd_status status_now(void)
{
    struct osd_status status;

    osd_status(world->osd, &status);
    return status;
}

static void a_read_pins_its_object_until_the_reply(void **state)
{
    (void)state;
    lead();
    const struct request *r = client_read();
    assert_null(world->read);
    release_pages();
    assert_false(list_empty(&pages.pinned));
    answer_read();
    assert_true(r->answered && r->status == 0);
    assert_true(list_empty(&pages.pinned));
    assert_int_equal(status_now().index_misses_total, 1);
    assert_int_equal(status_now().index_hits_total, 0);
}

static void a_lease_that_expires_during_the_wait_serves_no_read(void **state)
{
    (void)state;
    lead();
    const struct request *r = client_read();
    world_run(4000);
    release_pages();
    assert_int_equal(r->status, -EAGAIN);
    assert_null(world->read);
}

static void a_fence_passes_a_parked_write_and_refuses_it(void **state)
{
    (void)state;
    lead();
    const struct request *r = client_write(1);
    world->image.epoch++;
    world_publish();
    keep_leases(100);
    assert_true(epoch_is_over());
    release_pages();
    assert_int_equal(r->status, -EKEYREVOKED);
    assert_int_equal(world->writes_count, 0);
}

static void a_parked_write_and_its_retry_execute_once(void **state)
{
    (void)state;
    lead();
    const struct request *first = client_write(1), *retry = client_write(1);
    release_pages();
    assert_int_equal(world->writes_count, 1);
    answer_write(0);
    assert_true(first->answered && first->status == 0);
    assert_true(retry->answered && retry->status == 0);
}

static void a_parked_sub_write_obeys_a_later_promise(void **state)
{
    (void)state;
    follow_osd_2();
    hold_pages();
    const struct request *sub = sub_write(2, 6, osd_version(6, 1), 0);
    struct request *query = request(WIRE_QUERY, net_endpoint_make(NET_OSD, 3), 7);
    world_handle(&query->req);
    assert_true(query->answered && query->status == 0);
    release_pages();
    assert_int_equal(sub->status, -EAGAIN);
    assert_int_equal(world->writes_count, 0);
}

static void a_hit_does_not_overtake_a_parked_request_for_its_object(void **state)
{
    (void)state;
    follow_osd_2();
    hold_pages();
    sub_write(2, 6, osd_version(6, 1), 0);
    pages_load_pin(container_of(pages.loading.next, struct store_pin, link));
    sub_write(2, 6, osd_version(6, 2), osd_version(6, 1));
    assert_int_equal(world->writes_count, 2);
    assert_int_equal(world->writes[0]->version, osd_version(6, 1));
}

static uint32_t count_prefetches(void)
{
    uint32_t count = 0;

    for (size_t i = 0; i < world->calls_count; i++)
        count += world->calls[i] != NULL && world->calls[i]->kind == WIRE_PREFETCH;
    return count;
}

static void the_first_parked_write_of_an_object_tells_each_member(void **state)
{
    struct store_id id = {0};

    (void)state;
    lead();
    client_write(1);
    client_write(2);
    assert_int_equal(count_prefetches(), 2);
    for (uint32_t member = 2; member <= 3; member++) {
        assert_true(wire_prefetch_decode(call_to(WIRE_PREFETCH, member)->body, &id));
        assert_true(id.image == IMAGE && id.object == 0);
    }
    release_pages();
    assert_non_null(call_to(WIRE_BATCH, 2)); /* although no PREFETCH has left yet */
}

static void a_parked_read_tells_no_member(void **state)
{
    (void)state;
    lead();
    client_read();
    assert_int_equal(count_prefetches(), 0);
}

static void a_primary_drops_prefetches_that_the_net_does_not_take(void **state)
{
    (void)state;
    lead();
    for (uint64_t object = 0; object < OSD_PREFETCH_SENDS_MAX; object++)
        osd_prefetch_send(world->osd, PG_ID, &(struct store_id){IMAGE, object});
    assert_int_equal(count_prefetches(), OSD_PREFETCH_SENDS_MAX);
    for (uint32_t i = 0; i < OSD_PREFETCH_SENDS_MAX; i++) {
        assert_false(osd_prefetch_is_quiet(world->osd));
        answer(WIRE_PREFETCH, 2 + i % 2, -EPIPE, NULL, 0);
    }
    assert_true(osd_prefetch_is_quiet(world->osd));
}

static int prefetch_from(net_endpoint from, uint32_t epoch, uint64_t object)
{
    struct request *r = request(WIRE_PREFETCH, from, epoch);

    r->req.body = wire_prefetch_encode((struct store_id){IMAGE, object}, r->body);
    world_handle(&r->req);
    assert_true(r->answered);
    return r->status;
}

static void a_member_drops_prefetches_beyond_its_limit_and_keeps_no_pin(void **state)
{
    (void)state;
    follow_osd_2();
    hold_pages();
    for (uint64_t object = 0; object < 2ull * OSD_PREFETCH_LOADS_MAX; object++)
        assert_int_equal(prefetch_from(net_endpoint_make(NET_OSD, 2), 6, object), 0);
    assert_int_equal(pages.loads, OSD_PREFETCH_LOADS_MAX);
    release_pages();
    assert_true(list_empty(&pages.pinned));
}

static void a_prefetch_makes_no_promise_and_counts_as_the_miss_of_its_write(void **state)
{
    (void)state;
    follow_osd_2();
    hold_pages();
    prefetch_from(net_endpoint_make(NET_OSD, 3), 9, 0);
    release_pages();
    struct store_pin cached = {.id = {IMAGE, 0}};
    list_init(&cached.link);
    list_push(&pages.pinned, &cached.link);
    sub_write(2, 6, osd_version(6, 1), 0);
    sub_write(2, 6, osd_version(6, 2), osd_version(6, 1));
    list_remove(&cached.link);
    assert_int_equal(world->writes_count, 2);
    assert_int_equal(status_now().index_misses_total, 1);
    assert_int_equal(status_now().index_hits_total, 1);
}

static void a_client_may_not_prefetch(void **state)
{
    (void)state;
    follow_osd_2();
    hold_pages();
    assert_int_equal(prefetch_from(net_endpoint_make(NET_CLIENT, CLIENT), 6, 0), -EPERM);
    assert_int_equal(pages.loads, 0);
}

static void push_deletion(uint64_t object)
{
    struct request *r = request(WIRE_PUSH, net_endpoint_make(NET_OSD, 2), 6);
    uint8_t *state = r->body + WIRE_PUSH_HEAD;

    put_u64(r->body, osd_version(6, (uint32_t)object));
    put_u32(r->body + 8, WIRE_PUSH_RECOVERY);
    put_u64(state, IMAGE);
    put_u64(state + 8, object);
    put_u64(state + 16, osd_version(4, (uint32_t)object));
    put_u32(state + 24, 1);
    r->req.body.len = WIRE_PUSH_HEAD + WIRE_STATE_SIZE;
    world_handle(&r->req);
}

static void pushes_keep_their_order_whichever_page_comes_first(void **state)
{
    (void)state;
    follow_osd_2();
    hold_pages();
    push_deletion(1);
    push_deletion(2);
    pages_load_pin(container_of(pages.loading.prev, struct store_pin, link));
    world_run(1);
    assert_int_equal(world->writes_count, 0);
    release_pages();
    assert_int_equal(world->writes_count, 2);
    assert_int_equal(world->writes[0]->id.object, 1);
}

static void copies_do_not_queue_behind_background_reads(void **state)
{
    (void)state;
    follow_osd_2();
    hold_pages();
    push_deletion(1);
    struct request *fetch = request(WIRE_FETCH, net_endpoint_make(NET_OSD, 2), 6);
    put_u64(fetch->body, IMAGE);
    fetch->req.body.len = WIRE_FETCH_SIZE;
    world_handle(&fetch->req);
    assert_ptr_not_equal(pages.loading.next, pages.loading.prev);
    list_for_each (pos, &pages.loading)
        assert_false(container_of(pos, struct store_pin, link)->is_background);
}

static void a_hung_disk_keeps_no_request_that_another_osd_can_serve(void **state)
{
    (void)state;
    lead();
    const struct request *write = client_write(1);
    follow_osd_2();
    world->io_flags = WIRE_OSD_NEAR;
    const struct request *near = client_read();
    world_run(250);
    assert_int_equal(near->status, -ETIMEDOUT);
    world_run(300);
    assert_int_equal(write->status, -EAGAIN);
    assert_true(list_empty(&pages.loading));
}

static void a_failed_osd_refuses_what_is_parked(void **state)
{
    (void)state;
    lead();
    const struct request *r = client_write(1);
    osd_device_gone(world->osd);
    assert_int_equal(r->status, -EAGAIN);
    assert_true(list_empty(&pages.loading));
}

static void an_unknown_object_is_neither_read_nor_taken_for_zeros(void **state)
{
    (void)state;
    lead();
    release_pages();
    pages.unknown = 1;
    assert_int_equal(client_read()->status, -EAGAIN);
    assert_int_equal(client_io(WIRE_OSD_ZERO, 1, 0, STORE_BLOCK)->status, -EAGAIN);
    assert_int_equal(client_write(2)->status, -EAGAIN);
    assert_null(world->read);
    assert_int_equal(world->writes_count, 0);
    assert_int_equal(status_now().pgs_damaged, 1);
}

static void the_disks_of_a_node_share_a_quarter_of_its_memory(void **state)
{
    (void)state;
    world->osd->config.host_memory = 8ull << 30;
    world_publish();
    assert_int_equal(pages.budget, 2ull << 30);
    world->osds[1].node = world->osds[0].node;
    world_publish();
    assert_int_equal(pages.budget, 1 << 30);
    world_set(SETTING_DISK_MEMORY, 32 << 20);
    assert_int_equal(pages.budget, 32 << 20);
    world_set(SETTING_DISK_MEMORY, 1ull << 40);
    assert_int_equal(pages.budget, 3ull << 30);
}

static bool warns_after(uint32_t minutes, uint64_t hits, uint64_t misses)
{
    struct osd *o = world->osd;
    struct osd_status status = {.store.is_paged = true};

    for (uint32_t i = 0; i < minutes; i++) {
        o->counters.index_hits_total += hits;
        o->counters.index_misses_total += misses;
        osd_memory_tick(o, o->memory.window_end_ns);
    }
    osd_memory_status(o, &status);
    return status.memory_is_too_small;
}

static void only_lasting_misses_say_that_the_budget_is_too_small(void **state)
{
    (void)state;
    world_set(SETTING_DISK_MEMORY, 32 << 20);
    assert_false(warns_after(10, 0, 100));
    assert_false(warns_after(10, 9000, 8000));
    assert_false(warns_after(4, 1000, 8000));
    assert_true(warns_after(1, 1000, 8000));
    world_set(SETTING_DISK_MEMORY, 64 << 20);
    assert_false(warns_after(0, 0, 0));
}

static uint32_t migrating_osd;

static bool lock_migration(void *arg, bool is_wanted)
{
    (void)arg;
    if (migrating_osd == 0 || migrating_osd == SELF)
        migrating_osd = is_wanted ? SELF : 0;
    return migrating_osd == SELF;
}

static void the_disks_of_a_node_migrate_in_turn(void **state)
{
    (void)state;
    world->osd->config.lock_migration = lock_migration;
    migrating_osd = 2;
    world->osd->memory.is_past_migration = false;
    pages.is_old = true;
    world_publish();
    assert_false(pages.is_migrating);
    migrating_osd = 0;
    world_run(600);
    assert_true(pages.is_migrating);
    assert_int_equal(migrating_osd, SELF);
    pages.is_old = false;
    world_run(600);
    assert_int_equal(migrating_osd, 0);
}

static void a_new_image_lists_nothing(void **state)
{
    (void)state;
    lead();
    world->map.image_last++;
    world_publish();
    world_run(50);
    assert_int_equal(pages.wakes_count, 0);
    assert_false(world->osd->purge_wanted);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_read_pins_its_object_until_the_reply),
        TEST(a_lease_that_expires_during_the_wait_serves_no_read),
        TEST(a_fence_passes_a_parked_write_and_refuses_it),
        TEST(a_parked_write_and_its_retry_execute_once),
        TEST(a_parked_sub_write_obeys_a_later_promise),
        TEST(a_hit_does_not_overtake_a_parked_request_for_its_object),
        TEST(the_first_parked_write_of_an_object_tells_each_member),
        TEST(a_parked_read_tells_no_member),
        TEST(a_primary_drops_prefetches_that_the_net_does_not_take),
        TEST(a_member_drops_prefetches_beyond_its_limit_and_keeps_no_pin),
        TEST(a_prefetch_makes_no_promise_and_counts_as_the_miss_of_its_write),
        TEST(a_client_may_not_prefetch),
        TEST(pushes_keep_their_order_whichever_page_comes_first),
        TEST(copies_do_not_queue_behind_background_reads),
        TEST(a_hung_disk_keeps_no_request_that_another_osd_can_serve),
        TEST(a_failed_osd_refuses_what_is_parked),
        TEST(an_unknown_object_is_neither_read_nor_taken_for_zeros),
        TEST(the_disks_of_a_node_share_a_quarter_of_its_memory),
        TEST(only_lasting_misses_say_that_the_budget_is_too_small),
        TEST(the_disks_of_a_node_migrate_in_turn),
        TEST(a_new_image_lists_nothing),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
