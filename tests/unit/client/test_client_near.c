/* Who has the pen reads from the copy on its own node (C17). We are on node 1. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "meta/level.h"
#include "tests/unit/client/client_world.h"

enum { NEAR = 1, PRIMARY = 2 };

static uint8_t disk[WORLD_SIZE], buf[WORLD_SIZE];
static struct client_op reading, writing;

/* OSD 2 leads all PGs. */
static void begin_without_pen(struct world *w)
{
    world_init(w);
    w->client->config.home = 1;
    for (uint32_t i = 0; i < WORLD_PGS; i++) {
        w->pgs[i].primary = PRIMARY;
        for (w->pgs[i].set_count = 0; w->pgs[i].set_count < WORLD_OSDS; w->pgs[i].set_count++)
            w->pgs[i].set[w->pgs[i].set_count] = w->pgs[i].set_count + 1u;
    }
    world_publish(w);
}

static uint32_t place_of(const struct world *w, uint16_t kind)
{
    for (uint32_t i = w->calls_count; i-- > 0;) {
        if (w->calls[i]->kind == kind)
            return i;
    }
    return WORLD_CALLS;
}

static const struct rpc_call *last(const struct world *w, uint16_t kind)
{
    assert_int_not_equal(place_of(w, kind), WORLD_CALLS);
    return w->calls[place_of(w, kind)];
}

/* Who has the read that was sent last. */
static uint32_t asked(const struct world *w)
{
    const struct rpc_call *c = last(w, WIRE_OSD_READ);
    const uint32_t osd = (uint32_t)net_endpoint_id(c->to);

    assert_int_equal((world_io(c).flags & WIRE_OSD_NEAR) != 0, osd != PRIMARY);
    return osd;
}

static uint32_t start_read(struct world *w)
{
    world_start(w, &reading, CLIENT_READ, 0, WIRE_BLOCK, buf);
    return asked(w);
}

static void answer_read(struct world *w)
{
    world_answer_read(w, place_of(w, WIRE_OSD_READ), disk, 0);
}

/* A whole read. Who has answered it? */
static uint32_t read_block(struct world *w)
{
    const uint32_t osd = start_read(w);

    answer_read(w);
    assert_int_equal(reading.result, 0);
    assert_int_equal(reading.state, CLIENT_OP_DONE);
    return osd;
}

static void get_promise(struct world *w)
{
    assert_int_equal(read_block(w), PRIMARY);
    assert_int_equal(net_endpoint_id(last(w, WIRE_OSD_PEN)->to), PRIMARY);
    world_answer(w, place_of(w, WIRE_OSD_PEN), 0, true);
}

static void begin(struct world *w)
{
    begin_without_pen(w);
    world_take_pen(w, 0);
    get_promise(w);
}

static void who_has_no_pen_reads_from_the_primary(void **state)
{
    (void)state;
    struct world w;
    begin_without_pen(&w);
    assert_int_equal(read_block(&w), PRIMARY);
    assert_int_equal(w.calls_count, 0);
    world_deinit(&w);
}

static void the_near_copy_is_read_while_the_pen_stays(void **state)
{
    (void)state;
    struct world w;
    begin(&w);
    assert_int_equal(read_block(&w), NEAR);
    assert_int_equal(w.calls_count, 0);
    world_pass(&w, WIRE_PEN_STAY_MS / 2);
    assert_int_equal(read_block(&w), NEAR);
    last(&w, WIRE_OSD_PEN);
    world_pass(&w, WIRE_PEN_STAY_MS / 2);
    assert_int_equal(read_block(&w), PRIMARY);
    world_answer(&w, place_of(&w, WIRE_OSD_PEN), 0, true);
    assert_int_equal(read_block(&w), NEAR);
    world_pass(&w, WIRE_PEN_STAY_MS / 2); /* it counts from the question */
    assert_int_equal(read_block(&w), PRIMARY);
    world_answer(&w, place_of(&w, WIRE_OSD_PEN), -EAGAIN, true);
    assert_int_equal(read_block(&w), PRIMARY);
    world_deinit(&w);
}

static void only_the_handle_that_has_written_reads_the_local_replica(void **state)
{
    (void)state;
    struct world w;
    begin(&w);
    struct client_handle *writer = w.disk;
    w.disk = client_handle_copy(writer);
    assert_int_equal(read_block(&w), PRIMARY);
    w.disk = writer;
    assert_int_equal(read_block(&w), NEAR);
    world_deinit(&w);
}

static bool read_asks_for_fresh_leases(struct world *w)
{
    start_read(w);
    const bool asks = (world_io(last(w, WIRE_OSD_READ)).flags & WIRE_OSD_FRESH) != 0;
    answer_read(w);
    return asks;
}

static void a_primary_on_our_node_needs_fresh_leases_except_for_the_writer(void **state)
{
    (void)state;
    struct world w;
    begin_without_pen(&w);
    w.client->config.home = PRIMARY;
    w.map.level = META_LEVEL_FRESH_READS - 1;
    world_publish(&w);
    assert_false(read_asks_for_fresh_leases(&w)); /* OSDs of 0.5 do not know the flag */
    w.map.level = META_LEVEL_FRESH_READS;
    world_publish(&w);
    assert_true(read_asks_for_fresh_leases(&w));
    w.client->config.home = NEAR;
    assert_false(read_asks_for_fresh_leases(&w));
    w.client->config.home = PRIMARY;
    world_take_pen(&w, 0);
    assert_false(read_asks_for_fresh_leases(&w));
    w.image.epoch++;
    w.image.pen++;
    world_publish(&w);
    assert_true(read_asks_for_fresh_leases(&w));
    world_deinit(&w);
}

/* A client host may get its maps from the very node that is paused. */
static void any_primary_needs_fresh_leases_while_the_map_is_in_doubt(void **state)
{
    (void)state;
    struct world w;
    begin_without_pen(&w);
    w.client->config.home = HOST_CLIENT_BASE;
    world_publish(&w);
    w.meta.map_doubt_ns = w.now + 100 * NS_PER_MS;
    assert_false(read_asks_for_fresh_leases(&w));
    world_pass(&w, 100);
    assert_true(read_asks_for_fresh_leases(&w));
    w.meta.map_doubt_ns = w.now + 100 * NS_PER_MS;
    assert_false(read_asks_for_fresh_leases(&w));
    world_deinit(&w);
}

static bool accepts_stored_crcs(const struct world *w)
{
    return (world_io(last(w, WIRE_OSD_READ)).flags & WIRE_OSD_STORED_CRCS) != 0;
}

static void a_near_copy_that_fails_its_checksums_is_asked_once_for_a_full_check(void **state)
{
    (void)state;
    struct world w;
    begin(&w);
    assert_int_equal(start_read(&w), NEAR);
    assert_true(accepts_stored_crcs(&w));
    world_answer_read(&w, place_of(&w, WIRE_OSD_READ), disk, 1);
    assert_int_equal(asked(&w), NEAR);
    assert_false(accepts_stored_crcs(&w));
    world_answer_read(&w, place_of(&w, WIRE_OSD_READ), disk, 1);
    assert_int_equal(asked(&w), PRIMARY);
    answer_read(&w);
    assert_int_equal(reading.result, 0);
    assert_memory_equal(buf, disk, WIRE_BLOCK);
    world_deinit(&w);
}

/* Our node has no replica. OSD 3 is in our site, and OSD 2 where `primary` says. */
static uint32_t read_on_two_sites(uint8_t per_domain, const char *primary)
{
    struct world w;

    begin_without_pen(&w);
    w.pool.domain = MAP_DOMAIN_PARTS;
    w.pool.per_domain = per_domain;
    snprintf(w.nodes[0].location, META_NAME_MAX, "east/a");
    snprintf(w.nodes[1].location, META_NAME_MAX, "%s", primary);
    snprintf(w.nodes[2].location, META_NAME_MAX, "east/c");
    for (uint32_t i = 0; i < WORLD_PGS; i++) {
        w.pgs[i].set_count = 2;
        w.pgs[i].set[0] = PRIMARY;
        w.pgs[i].set[1] = 3;
    }
    world_publish(&w);
    world_take_pen(&w, 0);
    assert_int_equal(read_block(&w), PRIMARY);
    if (place_of(&w, WIRE_OSD_PEN) != WORLD_CALLS)
        world_answer(&w, place_of(&w, WIRE_OSD_PEN), 0, true);
    const uint32_t osd = read_block(&w);
    world_deinit(&w);
    return osd;
}

static void a_replica_in_the_readers_site_is_read_if_the_primary_is_elsewhere(void **state)
{
    (void)state;
    assert_int_equal(read_on_two_sites(2, "west/b"), 3);
    assert_int_equal(read_on_two_sites(2, "east/b"), PRIMARY);
    assert_int_equal(read_on_two_sites(1, "west/b"), PRIMARY);
}

static void a_promise_ends_with_its_epoch(void **state)
{
    (void)state;
    struct world w;
    begin(&w);
    world_take_pen(&w, 0);
    assert_int_equal(read_block(&w), PRIMARY);
    world_pass(&w, WIRE_PEN_STAY_MS / 2);
    assert_int_equal(read_block(&w), PRIMARY);
    w.image.epoch++; /* while the next one is asked for */
    w.image.pen++;
    world_publish(&w);
    world_answer(&w, place_of(&w, WIRE_OSD_PEN), 0, true);
    assert_int_equal(read_block(&w), PRIMARY);
    world_deinit(&w);
}

static void what_we_are_writing_is_read_from_the_primary(void **state)
{
    (void)state;
    struct world w;
    begin(&w);
    world_start(&w, &writing, CLIENT_WRITE, 0, WIRE_BLOCK, disk);
    assert_int_equal(read_block(&w), PRIMARY);
    world_answer(&w, place_of(&w, WIRE_OSD_WRITE), 0, true);
    world_start(&w, &writing, CLIENT_ZERO, WORLD_OBJECT, WIRE_BLOCK, NULL);
    assert_int_equal(read_block(&w), NEAR);
    world_deinit(&w);
}

/* The copy may have had the write alone. */
static void a_read_that_a_write_has_overtaken_is_repeated(void **state)
{
    (void)state;
    struct world w;
    begin(&w);
    assert_int_equal(start_read(&w), NEAR);
    world_start(&w, &writing, CLIENT_WRITE, 0, WIRE_BLOCK, disk);
    answer_read(&w);
    assert_int_equal(asked(&w), PRIMARY);
    world_deinit(&w);
}

static void the_copy_has_to_know_the_map_of_our_last_write(void **state)
{
    (void)state;
    struct world w;
    begin(&w);
    world_start(&w, &writing, CLIENT_WRITE, 0, WIRE_BLOCK, disk);
    w.map.revision += 5; /* the OSD's */
    struct rpc_call *c = world_take_call(&w, place_of(&w, WIRE_OSD_WRITE));
    *c = (struct rpc_call){.answered = true, .reply_revision = w.map.revision, .done = c->done};
    w.map.revision -= 5;
    c->done(c);
    world_run(&w);
    assert_int_equal(start_read(&w), NEAR);
    assert_int_equal(last(&w, WIRE_OSD_READ)->revision, w.map.revision + 5);
    world_deinit(&w);
}

/* Who had the pen before may have written without the copy. */
static void the_copy_has_to_know_the_map_of_the_fence(void **state)
{
    (void)state;
    struct world w;
    begin_without_pen(&w);
    world_take_pen(&w, 5);
    get_promise(&w);
    assert_int_equal(start_read(&w), NEAR);
    assert_int_equal(last(&w, WIRE_OSD_READ)->revision, w.map.revision + 5);
    world_deinit(&w);
}

static void whatever_goes_wrong_the_primary_is_asked_at_once(void **state)
{
    (void)state;
    static const int errors[] = {-EAGAIN, -EBUSY, -ENOENT, -EINVAL, -EKEYREVOKED, 0};

    for (size_t i = 0; i < COUNT_OF(errors); i++) {
        struct world w;
        begin(&w);
        assert_int_equal(start_read(&w), NEAR);
        if (errors[i] != 0)
            world_answer(&w, place_of(&w, WIRE_OSD_READ), errors[i], true);
        for (int k = 0; k < 2 && errors[i] == 0; k++) /* a bit is wrong, also after a full check */
            world_answer_read(&w, place_of(&w, WIRE_OSD_READ), disk, 7);
        assert_int_equal(asked(&w), PRIMARY);
        answer_read(&w);
        assert_int_equal(reading.result, 0);
        assert_int_equal(read_block(&w), PRIMARY); /* it is left alone for a while */
        world_pass(&w, WIRE_PEN_STAY_MS / 2 - 1);
        assert_int_equal(read_block(&w), NEAR);
        world_deinit(&w);
    }
}

static void a_slow_copy_is_left_alone_whatever_it_says_afterwards(void **state)
{
    (void)state;
    struct client_op second;
    struct world w;
    begin(&w);
    assert_int_equal(start_read(&w), NEAR);
    world_start(&w, &second, CLIENT_READ, WIRE_BLOCK, WIRE_BLOCK, buf + WIRE_BLOCK);
    world_answer(&w, 0, -ETIMEDOUT, true);
    world_answer(&w, 0, -EAGAIN, true);
    answer_read(&w);
    answer_read(&w);
    world_pass(&w, WIRE_PEN_STAY_MS / 2 - 1);
    assert_int_equal(read_block(&w), PRIMARY);
    world_pass(&w, 10000);
    get_promise(&w);
    assert_int_equal(read_block(&w), NEAR);
    world_deinit(&w);
}

static void a_copy_that_leaves_is_not_waited_for(void **state)
{
    (void)state;
    struct world w;
    begin(&w);
    assert_int_equal(start_read(&w), NEAR);
    struct map_pg *pg = &w.pgs[world_pg_number(0)];
    pg->epoch++;
    pg->set[0] = pg->set[--pg->set_count];
    world_publish(&w);
    assert_int_equal(asked(&w), PRIMARY);
    world_deinit(&w);
}

static void a_long_read_of_one_large_object_goes_to_the_primary(void **state)
{
    (void)state;
    struct world w;
    begin(&w);
    w.disk->object_size = w.pool.object_size = 2 * WIRE_NEAR_LEN_MAX;
    world_start(&w, &reading, CLIENT_READ, 0, WIRE_NEAR_LEN_MAX, buf);
    assert_int_equal(asked(&w), NEAR);
    answer_read(&w);
    world_start(&w, &reading, CLIENT_READ, 0, WIRE_NEAR_LEN_MAX + WIRE_BLOCK, buf);
    assert_int_equal(asked(&w), PRIMARY);
    world_deinit(&w);
}

static void many_reads_and_rotating_disks_are_spread(void **state)
{
    (void)state;
    struct client_op second;
    struct world w;
    begin(&w);
    strcpy(w.osds[NEAR - 1].class, "hdd");
    assert_int_equal(read_block(&w), PRIMARY);
    strcpy(w.osds[NEAR - 1].class, "ssd");
    w.map.config.is_set = UINT64_C(1) << SETTING_READ_NEAR_MAX;
    assert_int_equal(read_block(&w), PRIMARY); /* off */
    w.map.config.of[SETTING_READ_NEAR_MAX] = 1;
    assert_int_equal(start_read(&w), NEAR);
    world_start(&w, &second, CLIENT_READ, WIRE_BLOCK, WIRE_BLOCK, buf + WIRE_BLOCK);
    assert_int_equal(asked(&w), PRIMARY);
    world_deinit(&w);
}

static void long_reads_stay_local(void **state)
{
    (void)state;
    struct world w;
    begin(&w);
    world_start(&w, &reading, CLIENT_READ, 0, 256 << 10, buf);
    while (reading.state != CLIENT_OP_DONE) {
        assert_int_equal(asked(&w), NEAR);
        answer_read(&w);
    }
    assert_int_equal(reading.result, 0);
    world_deinit(&w);
}

/* ---- Without the pen, the primary confirms (C27) ---- */

enum { CALL_OF_PRIMARY, CALL_OF_COPY }; /* in the order of sending */

static void begin_confirmed_read(struct world *w)
{
    begin_without_pen(w);
    w->client->near.confirms_all = true;
    assert_int_equal(start_read(w), NEAR);
    assert_int_equal(w->calls_count, 2);
    assert_int_equal(net_endpoint_id(w->calls[CALL_OF_PRIMARY]->to), PRIMARY);
    assert_int_equal(world_io(w->calls[CALL_OF_PRIMARY]).flags,
                     WIRE_OSD_DIGEST | WIRE_OSD_STORED_CRCS);
    assert_int_equal(world_io(w->calls[CALL_OF_COPY]).flags,
                     WIRE_OSD_DIGEST | WIRE_OSD_NEAR | WIRE_OSD_STORED_CRCS);
}

static void answer_with_digest(struct world *w, uint32_t place, uint64_t digest)
{
    struct rpc_call *c = world_take_call(w, place);
    const struct wire_osd_io io = world_io(c);
    const bool has_data = (io.flags & WIRE_OSD_NEAR) != 0;
    uint8_t *body = has_data ? c->body_buf : c->inline_body;
    const size_t crcs_len = has_data ? 4 * (size_t)world_crcs(&io, disk, body) : 0;

    if (has_data)
        memcpy(c->data_buf, disk, io.len);
    put_u64(body + crcs_len, digest);
    c->status = 0;
    c->answered = true;
    c->reply_body = (struct slice){body, crcs_len + WIRE_DIGEST_SIZE};
    c->reply_data_len = has_data ? io.len : 0;
    c->done(c);
    world_run(w);
}

static void expect_plain_read_of_primary(struct world *w)
{
    assert_int_equal(w->calls_count, 1);
    assert_int_equal(asked(w), PRIMARY);
    assert_int_equal(world_io(w->calls[0]).flags, WIRE_OSD_STORED_CRCS);
    assert_int_equal(w->client->legs.used + w->client->near.copy_reads, 0);
    answer_read(w);
    assert_int_equal(reading.result, 0);
}

static void the_copy_counts_when_the_primary_has_sent_the_same_digest(void **state)
{
    (void)state;
    for (uint32_t first = CALL_OF_PRIMARY; first <= CALL_OF_COPY; first++) {
        struct world w;
        begin_confirmed_read(&w);
        answer_with_digest(&w, first, 5);
        assert_int_not_equal(reading.state, CLIENT_OP_DONE);
        answer_with_digest(&w, 0, 5);
        assert_int_equal(reading.state, CLIENT_OP_DONE);
        assert_int_equal(reading.result, 0);
        assert_int_equal(w.calls_count + w.client->legs.used + w.client->near.copy_reads, 0);
        world_deinit(&w);
    }
}

static void a_copy_with_another_digest_does_not_count(void **state)
{
    (void)state;
    struct world w;
    begin_confirmed_read(&w);
    answer_with_digest(&w, 0, 5);
    answer_with_digest(&w, 0, 6);
    expect_plain_read_of_primary(&w);
    world_deinit(&w);
}

static void the_primary_is_read_if_either_refuses(void **state)
{
    (void)state;
    for (uint32_t refuser = CALL_OF_PRIMARY; refuser <= CALL_OF_COPY; refuser++) {
        struct world w;
        begin_confirmed_read(&w);
        world_answer(&w, refuser, -EAGAIN, true);
        answer_with_digest(&w, 0, 0);
        expect_plain_read_of_primary(&w);
        world_deinit(&w);
    }
}

static void a_digest_of_an_earlier_epoch_is_not_waited_for(void **state)
{
    (void)state;
    struct world w;
    begin_confirmed_read(&w);
    answer_with_digest(&w, CALL_OF_COPY, 5);
    w.pgs[world_pg_number(0)].epoch++;
    world_publish(&w);
    expect_plain_read_of_primary(&w);
    world_deinit(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(who_has_no_pen_reads_from_the_primary),
        cmocka_unit_test(the_near_copy_is_read_while_the_pen_stays),
        cmocka_unit_test(only_the_handle_that_has_written_reads_the_local_replica),
        cmocka_unit_test(a_primary_on_our_node_needs_fresh_leases_except_for_the_writer),
        cmocka_unit_test(any_primary_needs_fresh_leases_while_the_map_is_in_doubt),
        cmocka_unit_test(a_near_copy_that_fails_its_checksums_is_asked_once_for_a_full_check),
        cmocka_unit_test(a_replica_in_the_readers_site_is_read_if_the_primary_is_elsewhere),
        cmocka_unit_test(a_promise_ends_with_its_epoch),
        cmocka_unit_test(what_we_are_writing_is_read_from_the_primary),
        cmocka_unit_test(a_read_that_a_write_has_overtaken_is_repeated),
        cmocka_unit_test(the_copy_has_to_know_the_map_of_our_last_write),
        cmocka_unit_test(the_copy_has_to_know_the_map_of_the_fence),
        cmocka_unit_test(whatever_goes_wrong_the_primary_is_asked_at_once),
        cmocka_unit_test(a_slow_copy_is_left_alone_whatever_it_says_afterwards),
        cmocka_unit_test(a_copy_that_leaves_is_not_waited_for),
        cmocka_unit_test(long_reads_stay_local),
        cmocka_unit_test(a_long_read_of_one_large_object_goes_to_the_primary),
        cmocka_unit_test(many_reads_and_rotating_disks_are_spread),
        cmocka_unit_test(the_copy_counts_when_the_primary_has_sent_the_same_digest),
        cmocka_unit_test(a_copy_with_another_digest_does_not_count),
        cmocka_unit_test(the_primary_is_read_if_either_refuses),
        cmocka_unit_test(a_digest_of_an_earlier_epoch_is_not_waited_for),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
