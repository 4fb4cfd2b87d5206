/* Objects that no disk gives back whole. The object has two blocks, and each disk may fail at either. */

#include "tests/unit/osd/osd_world.h"

#include "store/lost.h"

enum { BLOCKS = 2, JOINER = 3 };

static struct disk {
    int results[BLOCKS];
    uint64_t version; /* 0: it does not have the object */
} disks[4];           /* by OSD */

static uint32_t lists; /* that the joiner has given */
static const struct store_id id = {IMAGE, 0};

static uint32_t block_fill(uint8_t *data, uint32_t block)
{
    memset(data, 'a' + (int)block, STORE_BLOCK);
    return crc32c_block(IMAGE, 0, block, data, STORE_BLOCK);
}

/* Each is a bit for each block that is bad on that disk. */
static void begin(uint32_t ours, uint32_t second, uint32_t third)
{
    const uint32_t bad[] = {0, ours, second, third};
    uint8_t data[STORE_BLOCK];

    world->version = osd_version(4, 7);
    for (uint32_t i = 0; i < COUNT_OF(world->osds); i++)
        world->osds[i].weight = 100;
    world->present = (1u << BLOCKS) - 1;
    for (uint32_t block = 0; block < BLOCKS; block++) {
        world->crcs[block] = block_fill(data, block);
        for (uint32_t osd = 1; osd < COUNT_OF(disks); osd++) {
            disks[osd].results[block] = (bad[osd] >> block & 1) != 0 ? -EIO : 0;
            disks[osd].version = world->version;
        }
    }
}

static int disk_read(uint32_t osd, uint32_t first, uint32_t count, uint8_t *data)
{
    int result = 0;

    for (uint32_t i = 0; i < count; i++) {
        block_fill(data + (size_t)i * STORE_BLOCK, first + i);
        result = result != 0 ? result : disks[osd].results[first + i];
    }
    if (result != 0)
        memset(data, '#', (size_t)count * STORE_BLOCK);
    return result;
}

static void serve_read(void)
{
    struct store_read *r = world->read;

    world->read = NULL;
    r->version = world->version;
    r->result = disk_read(SELF, r->offset / STORE_BLOCK, r->len / STORE_BLOCK, r->buf);
    if (r->crcs != NULL)
        memcpy(r->crcs, world->crcs + r->offset / STORE_BLOCK,
               r->len / STORE_BLOCK * sizeof(*r->crcs));
    r->done(r);
}

/* Nobody has all of it. */
static void serve_fetch(struct rpc_call *c, uint32_t osd)
{
    uint8_t state[WIRE_STATE_SIZE + 8] = {0};

    if (c->body.len == WIRE_FETCH_SIZE) {
        answer(WIRE_FETCH, osd, -EIO, NULL, 0);
        return;
    }
    const uint32_t block = get_u32((const uint8_t *)c->body.base + WIRE_FETCH_SIZE);
    const bool has_it = disks[osd].version != 0;
    const int result = has_it ? disk_read(osd, block, 1, c->data_buf) : 0;
    put_u64(state + 16, disks[osd].version);
    c->reply_data_len = has_it && result == 0 ? STORE_BLOCK : 0;
    answer(WIRE_FETCH, osd, result, state, result == 0 ? sizeof(state) : 0);
}

/* Its rows are as ours, so their parity is zeros. */
static void serve_rows(struct rpc_call *c, uint32_t osd)
{
    const uint8_t *body = c->body.base;
    const uint32_t first = get_u32(body + 8), count = get_u32(body + 12);
    const int result = disk_read(osd, first, count, c->data_buf);
    uint8_t crcs[4 * BLOCKS];

    for (size_t i = 0; i < count; i++)
        put_u32(crcs + 4 * i, world->crcs[first + i]);
    c->reply_data_len = result == 0 ? count * STORE_BLOCK : 0;
    answer(WIRE_SHARD_READ, osd, result, crcs, result == 0 ? 4 * count : 0);
}

/* Plays disks and members, until our store is written to or something is pushed. False: not within that time. */
static bool is_copied_within(uint64_t seconds)
{
    const uint64_t end = sim_now(world->sim) + seconds * NS_PER_S;

    while (sim_now(world->sim) < end) {
        if (world->writes_count > 0 || call_to(WIRE_PUSH, JOINER) != NULL)
            return true;
        if (world->read != NULL)
            serve_read();
        for (uint32_t osd = 2; osd <= 3; osd++) {
            if (call_to(WIRE_FETCH, osd) != NULL)
                serve_fetch(call_to(WIRE_FETCH, osd), osd);
            if (call_to(WIRE_SHARD_READ, osd) != NULL)
                serve_rows(call_to(WIRE_SHARD_READ, osd), osd);
            if (call_to(WIRE_LEASE, osd) != NULL)
                answer_lease(osd, 1);
        }
        if (call_to(WIRE_COMPARE, 2) != NULL) /* before a move: the checksums are the same */
            answer(WIRE_COMPARE, 2, 0, (uint8_t[24]){0}, 24);
        if (call_to(WIRE_LIST, 2) != NULL)
            answer_list(2, 0);
        if (call_to(WIRE_LIST, JOINER) != NULL) {
            answer_list(JOINER, 0);
            lists++;
        }
        if (world->proposal != NULL)
            answer_proposal();
        world_forget_answered_calls();
        world_run(5);
    }
    return false;
}

static void expect_block(const uint8_t *data, uint32_t block)
{
    uint8_t good[STORE_BLOCK];

    block_fill(good, block);
    assert_memory_equal(data + (size_t)block * STORE_BLOCK, good, STORE_BLOCK);
}

/* ---- Repairs ---- */

static void scrub_finds_it(void)
{
    const struct store_config *c = &world->opening->config;

    c->scrub_bad(c->arg, &id, PG_ID, 0, -EIO);
}

static void bad_blocks_in_different_places_do_not_add_up(void **state)
{
    (void)state;
    activate();
    begin(1, 3, 2);
    scrub_finds_it();
    assert_true(is_copied_within(5));
    const struct store_write *w = world->writes[0];
    assert_int_equal(w->kind, STORE_REPLACE);
    assert_int_equal(w->version, osd_version(4, 7));
    expect_block(w->data, 0);
    expect_block(w->data, 1);
    assert_memory_equal(w->crcs, world->crcs, sizeof(world->crcs));
    answer_store(0, 0);
    assert_int_equal(world->losses_told, 0);
}

static void a_block_of_another_version_is_not_taken(void **state)
{
    (void)state;
    activate();
    begin(1, 3, 2);
    disks[3].version--;
    scrub_finds_it();
    assert_false(is_copied_within(10));
}

static void leave_block_0_to_who_has_left(void)
{
    activate();
    begin(1, 1, 0);
    world->pg.target_count = 2;
    lose_osd_3();
    world->pg.stale_count = 1;
    world->pg.stale[0] = (struct map_stale){3, world->version};
    world_publish();
}

static void a_repair_asks_who_has_left_while_a_copy_is_missing(void **state)
{
    (void)state;
    leave_block_0_to_who_has_left();
    scrub_finds_it();
    assert_true(is_copied_within(5));
    expect_block(world->writes[0]->data, 0);
    answer_store(0, 0);
}

static void who_has_left_and_is_not_reached_hides_no_loss(void **state)
{
    (void)state;
    leave_block_0_to_who_has_left();
    disks[3].results[0] = -EPIPE;
    assert_false(is_copied_within(OSD_CATCH_UP_S));
    scrub_finds_it();
    assert_false(is_copied_within(20));
    assert_int_equal(world->losses_told, 1);
}

/* What is on our disk stays: the device may give it back one day. */
static void a_repair_gives_no_block_up(void **state)
{
    (void)state;
    activate();
    begin(1, 1, 1);
    scrub_finds_it();
    assert_false(is_copied_within(90));
    assert_int_equal(world->losses_told, 1);
}

/* ---- Recoveries ---- */

static void lose_block_0_beside_a_joiner(void)
{
    activate();
    begin(1, 1, 0);
    disks[JOINER].version = 0;
    lose_osd_3();
}

static const uint8_t *pushed(void)
{
    const struct rpc_call *push = call_to(WIRE_PUSH, JOINER);

    assert_non_null(push);
    assert_int_equal(push->data->iov_len, BLOCKS * STORE_BLOCK);
    return push->data->iov_base;
}

static void a_lost_block_keeps_a_joiner_out_for_a_minute(void **state)
{
    (void)state;
    lose_block_0_beside_a_joiner();
    assert_false(is_copied_within(59));
    assert_true(is_copied_within(5));
    assert_true(store_is_lost(pushed(), &id, 0, world->crcs[0]));
    expect_block(pushed(), 1);
}

static void what_may_be_the_last_good_copy_is_not_replaced(void **state)
{
    (void)state;
    lose_block_0_beside_a_joiner();
    disks[JOINER].version = world->version - 1;
    assert_false(is_copied_within(90));
    disks[JOINER].results[0] = -EBADMSG;
    assert_true(is_copied_within(5));
}

/* OSD 2 has left S, and is not wanted back: it keeps the PG only until S is complete. */
static void leave_block_0_to_osd_2(void)
{
    activate();
    begin(1, 0, 0);
    disks[JOINER].version = 0;
    world->pool.replicas = world->pg.target_count = 2;
    world->pool.min_size = world->pg.set_count = 1;
    world->pg.target[1] = JOINER;
    world->pg.epoch++;
}

static void who_has_left_is_asked_before_a_block_is_given_up(void **state)
{
    (void)state;
    leave_block_0_to_osd_2();
    world_publish();
    assert_true(is_copied_within(65));
    expect_block(pushed(), 0);
}

static void who_is_down_is_waited_for_an_hour(void **state)
{
    (void)state;
    leave_block_0_to_osd_2();
    world->osds[1].up = false;
    world_publish();
    assert_false(is_copied_within(3500));
    assert_true(is_copied_within(200));
    assert_true(store_is_lost(pushed(), &id, 0, world->crcs[0]));
}

/* A move has failed for more than an hour when the other member goes down. */
static void the_hour_begins_when_a_disk_goes_down(void **state)
{
    (void)state;
    leave_block_0_to_osd_2();
    disks[2].results[0] = -EIO;
    world->pg.set_count = 2;
    world_publish();
    assert_false(is_copied_within(3700));
    world->osds[1].up = false;
    world->pg.set_count = 1;
    world->pg.epoch++;
    world_publish();
    assert_false(is_copied_within(3500));
    assert_true(is_copied_within(200));
}

/* OSD 2 has died, so the PG is not active before OSD 3 has joined. */
static void an_activation_gets_its_joiner_in_the_end(void **state)
{
    (void)state;
    leave_block_0_to_osd_2();
    world->pool.min_size = world->pg.set_count = 2;
    world->pg.active = world->osds[1].up = false;
    world_publish();
    assert_false(is_copied_within(3500));
    assert_true(is_copied_within(200));
    assert_true(store_is_lost(pushed(), &id, 0, world->crcs[0]));
}

/* The code is 2+1, and the joiner is to have the parity. */
static void lose_row_0_beside_a_joiner(void)
{
    world->pool.data_shards = 2;
    world->pg.holders_count = 3;
    memcpy(world->pg.holders, world->pg.set, sizeof(world->pg.holders));
    world_publish();
    activate();
    begin(0, 1, 0);
    world->shard = 1;
    lose_osd_3();
}

static void expect_parity_without_row_0(void)
{
    static const uint8_t zeros[STORE_BLOCK];

    assert_true(store_is_lost(pushed(), &id, 0, 0));
    assert_memory_equal(pushed() + STORE_BLOCK, zeros, STORE_BLOCK);
}

static void a_lost_row_keeps_a_joiner_out_for_a_minute(void **state)
{
    (void)state;
    lose_row_0_beside_a_joiner();
    assert_false(is_copied_within(59));
    assert_true(is_copied_within(5));
    expect_parity_without_row_0();
}

static void a_row_waits_an_hour_for_who_is_down(void **state)
{
    struct map_osd osds[4] = {[3] = {.id = 4, .node = 3, .incarnation = 1}};

    (void)state;
    lose_row_0_beside_a_joiner();
    memcpy(osds, world->osds, sizeof(world->osds));
    world->map.osds = osds;
    world->map.osds_count = COUNT_OF(osds);
    const bool is_early = is_copied_within(3500), is_copied = is_copied_within(200);
    world->map.osds = world->osds;
    world->map.osds_count = COUNT_OF(world->osds);
    assert_true(!is_early && is_copied);
    expect_parity_without_row_0();
}

/* The recovery would begin again, with as many copies at once. */
static void a_busy_member_only_slows_a_recovery_down(void **state)
{
    (void)state;
    lose_block_0_beside_a_joiner();
    assert_false(is_copied_within(59));
    disks[2].results[0] = -EBUSY;
    assert_false(is_copied_within(5));
    const uint32_t before = lists;
    assert_false(is_copied_within(5));
    assert_int_equal(lists, before);
}

static void a_silent_member_does_not_hide_a_loss(void **state)
{
    (void)state;
    activate();
    begin(1, 1, 1);
    disks[3].results[0] = -ETIMEDOUT;
    scrub_finds_it();
    assert_false(is_copied_within(20));
    assert_int_equal(world->losses_told, 1);
}

static void a_move_gives_a_block_up_only_to_empty_a_disk(void **state)
{
    (void)state;
    leave_block_0_to_osd_2();
    disks[2].results[0] = -EIO;
    world->pg.set_count = 2;
    world_publish();
    assert_false(is_copied_within(90));
    world->osds[1].held_back = MAP_OSD_OUT;
    world_publish();
    assert_true(is_copied_within(5));
}

static void no_block_is_given_up_while_a_member_is_silent(void **state)
{
    (void)state;
    lose_block_0_beside_a_joiner();
    disks[2].results[0] = -ETIMEDOUT;
    assert_false(is_copied_within(90));
}

static void no_block_is_given_up_because_the_device_is_gone(void **state)
{
    (void)state;
    lose_block_0_beside_a_joiner();
    assert_false(is_copied_within(59));
    world->store_failed = true;
    assert_false(is_copied_within(30));
}

/* ---- Activations ---- */

/* All have the object's version, and only we have the record of its request. */
static void a_lost_block_does_not_keep_records_back(void **state)
{
    uint8_t stable[8] = {0}, list[WIRE_LIST_HEAD + WIRE_LIST_ITEM] = {1};

    (void)state;
    begin(1, 1, 1);
    world->dedups_many = 1;
    put_u64(list + WIRE_LIST_HEAD, IMAGE);
    put_u64(list + WIRE_LIST_HEAD + 16, world->version);
    world->pg.epoch++;
    world_publish();
    for (uint32_t osd = 2; osd <= 3; osd++) {
        answer(WIRE_QUERY, osd, 0, stable, sizeof(stable));
        answer(WIRE_LIST, osd, 0, list, sizeof(list));
    }
    assert_true(is_copied_within(1));
    assert_int_equal(call_to(WIRE_PUSH, 2)->data_count, 0);
    answer(WIRE_PUSH, 2, 0, NULL, 0);
    answer(WIRE_PUSH, 3, 0, NULL, 0);
    assert_int_equal(proposed()->kind, META_PG_ACTIVATE);
}

/* ---- For others ---- */

static struct request *push_records(uint64_t number, uint64_t version)
{
    struct request *r = request(WIRE_PUSH, net_endpoint_make(NET_OSD, 2), world->pg.epoch);
    uint8_t *state = r->body + WIRE_PUSH_HEAD;

    put_u64(r->body, number);
    put_u32(r->body + 8, WIRE_PUSH_ACTIVATION);
    put_u32(r->body + 12, 1);
    put_u64(state, IMAGE);
    put_u64(state + 16, version);
    put_u32(state + 32, 1);
    put_u64(state + WIRE_STATE_SIZE, CLIENT);
    r->req.body.len = WIRE_PUSH_HEAD + WIRE_STATE_SIZE + WIRE_DEDUP_SIZE;
    world_handle(&r->req);
    world_run(1);
    return r;
}

static void records_alone_replace_no_object(void **state)
{
    (void)state;
    begin(0, 0, 0);
    follow_osd_2();
    assert_int_equal(push_records(1, world->version + 1)->status, -EAGAIN);
    assert_int_equal(world->writes_count, 0);
    push_records(2, world->version);
    assert_int_equal(world->writes_count, 1);
    assert_int_equal(world->writes[0]->kind, STORE_DEDUP);
    answer_store(0, 0);
}

static struct request *fetch_block(uint64_t block)
{
    struct request *r = request(WIRE_FETCH, net_endpoint_make(NET_OSD, 2), world->pg.epoch);

    put_u64(r->body, IMAGE);
    put_u64(r->body + 16, UINT64_MAX);
    put_u64(r->body + WIRE_FETCH_SIZE, block);
    r->req.body.len = WIRE_FETCH_BLOCK_SIZE;
    world_handle(&r->req);
    if (world->read != NULL)
        serve_read();
    world_run(1);
    assert_true(r->answered);
    return r;
}

static void a_block_is_given_though_its_neighbour_is_bad(void **state)
{
    (void)state;
    begin(1, 0, 0);
    follow_osd_2();
    assert_int_equal(fetch_block(0)->status, -EIO);
    const struct request *r = fetch_block(1);
    assert_int_equal(r->status, 0);
    assert_int_equal(r->req.reply_data_len, STORE_BLOCK);
    assert_int_equal(get_u32(r->answer + WIRE_STATE_SIZE), world->crcs[1]);
    assert_int_equal(fetch_block(STORE_BLOCKS_MAX - 1)->req.reply_data_len, 0);
    assert_int_equal(fetch_block(STORE_BLOCKS_MAX)->status, -EINVAL);
    assert_int_equal(fetch_block(1ull << 32)->status, -EINVAL);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(bad_blocks_in_different_places_do_not_add_up),
        TEST(a_block_of_another_version_is_not_taken),
        TEST(a_repair_gives_no_block_up),
        TEST(who_has_left_and_is_not_reached_hides_no_loss),
        TEST(a_repair_asks_who_has_left_while_a_copy_is_missing),
        TEST(a_lost_block_keeps_a_joiner_out_for_a_minute),
        TEST(what_may_be_the_last_good_copy_is_not_replaced),
        TEST(who_has_left_is_asked_before_a_block_is_given_up),
        TEST(who_is_down_is_waited_for_an_hour),
        TEST(the_hour_begins_when_a_disk_goes_down),
        TEST(an_activation_gets_its_joiner_in_the_end),
        TEST(a_lost_row_keeps_a_joiner_out_for_a_minute),
        TEST(a_row_waits_an_hour_for_who_is_down),
        TEST(a_busy_member_only_slows_a_recovery_down),
        TEST(a_silent_member_does_not_hide_a_loss),
        TEST(a_move_gives_a_block_up_only_to_empty_a_disk),
        TEST(no_block_is_given_up_while_a_member_is_silent),
        TEST(no_block_is_given_up_because_the_device_is_gone),
        TEST(a_lost_block_does_not_keep_records_back),
        TEST(records_alone_replace_no_object),
        TEST(a_block_is_given_though_its_neighbour_is_bad),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
