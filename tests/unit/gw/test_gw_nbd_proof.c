/* An older connection's writes wait until its client shows that it lives (gw/nbd/proof.c). */

#include "tests/unit/gw/nbd_world.h"

enum { SERVER_HOST = 1, CLIENT_HOST = 2, BLOCK = 4096, OLD = 1, NEW = 2, SEEDS = 20 };

static void say_write(struct peer *p, uint64_t cookie, uint64_t offset, uint8_t value)
{
    uint8_t block[BLOCK];

    memset(block, value, sizeof(block));
    say_command(p, NBD_WRITE, cookie, offset, sizeof(block));
    say(p, block, sizeof(block));
}

static void begin(struct rig *r, uint64_t seed)
{
    rig_init(r, seed, 0);
    r->is_automatic = true;
    sim_net_spare_clients(r->sim, true);
}

/* Stalls one direction of the connections that exist. Later ones of the same host are spared. */
static void cut_old_connections(struct rig *r, uint32_t from, uint32_t to)
{
    sim_net_cut(r->sim, from, to, true);
    sim_loop_set_client(r->client_loop);
}

/* The host loses its end of the connection, and the gateway hears nothing until the cut heals. */
static void crash(struct rig *r, struct peer *p)
{
    cut_old_connections(r, CLIENT_HOST, SERVER_HOST);
    peer_leave(p);
}

static struct peer *newcomer_writes(struct rig *r, uint32_t index, uint64_t offset)
{
    struct peer *p = peer_open(r, index);

    say_write(p, 1, offset, NEW);
    run(r, 300);
    hear_reply(p, NBD_OK);
    return p;
}

/* At ten requests a second. Its first write may be among them, behind reads. */
static struct peer *queue_backlog(struct rig *r, enum nbd_command_type filler)
{
    struct peer *p = peer_open(r, 0);

    throttle_set(&r->throttle, (struct throttle_limits){.iops = 10});
    for (uint32_t i = 1; i <= 20; i++)
        say_command(p, filler, i, (uint64_t)i * BLOCK, BLOCK);
    say_write(p, 0, 0, OLD);
    run(r, 150);
    return p;
}

static void a_crashed_hosts_queued_write_replaces_no_newer_one(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct rig r;
        begin(&r, seed);
        crash(&r, queue_backlog(&r, seed % 2 == 0 ? NBD_WRITE_ZEROES : NBD_READ));
        newcomer_writes(&r, 1, 0);
        run(&r, 5000);
        assert_int_equal(r.disk[0], NEW);
        sim_net_heal_all(r.sim);
        run(&r, 1000);
        assert_int_equal(r.disk[0], NEW);
        assert_int_equal(rig_status(&r).connections, 1);
        rig_deinit(&r);
    }
}

static void a_connection_that_never_answers_is_closed(void **state)
{
    (void)state;
    struct rig r;

    begin(&r, 1);
    crash(&r, queue_backlog(&r, NBD_WRITE_ZEROES));
    newcomer_writes(&r, 1, 0);
    run(&r, 75000);
    assert_int_equal(rig_status(&r).connections, 1);
    assert_int_equal(rig_status(&r).memory_bytes, 0);
    assert_int_equal(r.disk[0], NEW);
    rig_deinit(&r);
}

/* The send ends because acknowledgements arrive late, all for bytes from before the newer connection came. */
static void a_send_from_before_the_doubt_proves_nothing(void **state)
{
    (void)state;
    const uint32_t len = 320 << 10; /* a little more than a simulated socket holds */
    struct rig r;

    begin(&r, 1);
    struct peer *old = peer_open(&r, 0);
    old->is_deaf = true;
    say_write(old, 1, BLOCK, OLD); /* its reply ends the receive that is under way */
    run(&r, 100);
    say_command(old, NBD_READ, 2, 1 << 20, len);
    run(&r, 100);
    cut_old_connections(&r, SERVER_HOST, CLIENT_HOST);
    newcomer_writes(&r, 1, 0);
    say_write(old, 3, 0, OLD);
    run(&r, 100);
    old->is_deaf = false;
    peer_receive(old);
    run(&r, 1000);
    assert_int_equal(r.disk[0], NEW);
    sim_net_heal_all(r.sim);
    run(&r, 1000);
    assert_int_equal(r.disk[0], OLD);
    assert_int_equal(heard(old), 3 * NBD_REPLY_SIZE + len);
    rig_deinit(&r);
}

static void a_live_connection_goes_on_after_one_round_trip(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct rig r;
        begin(&r, seed);
        struct peer *old = peer_open(&r, 0);
        newcomer_writes(&r, 1, BLOCK);
        assert_int_equal(heard(old), 0); /* an idle one is sent nothing */
        say_write(old, 7, 0, OLD);
        run(&r, 20);
        assert_int_equal(hear_reply(old, NBD_OK), 7);
        assert_int_equal(heard(old), 0);
        cut_old_connections(&r, SERVER_HOST, CLIENT_HOST); /* it needs no second proof */
        say_write(old, 8, 0, NEW);
        run(&r, 20);
        assert_int_equal(r.disk[0], NEW);
        rig_deinit(&r);
    }
}

static void a_reply_that_has_begun_as_a_chunk_ends_as_one(void **state)
{
    (void)state;
    struct rig r;
    uint32_t len;

    begin(&r, 1);
    struct peer *old = peer_open_structured(&r);
    newcomer_writes(&r, 1, BLOCK);
    say_write(old, 7, 0, OLD);
    run(&r, 20);
    hear_chunk(old, NONE, 7, true, &len);
    say_write(old, 8, 0, OLD);
    run(&r, 20);
    assert_int_equal(hear_reply(old, NBD_OK), 8);
    rig_deinit(&r);
}

/* Each newcomer makes the probe that is under way useless, until the magic number is used up. */
static void a_stream_of_newcomers_stops_no_live_connection(void **state)
{
    (void)state;
    struct rig r;

    begin(&r, 1);
    struct peer *old = peer_open(&r, 0);
    cut_old_connections(&r, SERVER_HOST, CLIENT_HOST);
    newcomer_writes(&r, 1, BLOCK);
    say_write(old, 7, 0, OLD);
    for (uint32_t i = 2; i <= 1 + NBD_MAGIC_SIZE; i++) {
        newcomer_writes(&r, i, BLOCK);
        const size_t before = heard(old);
        sim_net_cut(r.sim, SERVER_HOST, CLIENT_HOST, false);
        while (heard(old) == before)
            sim_run_until(r.sim, sim_now(r.sim) + 1000);
        sim_net_cut(r.sim, SERVER_HOST, CLIENT_HOST, true);
        assert_int_equal(heard(old), i - 1);
        assert_int_equal(r.disk[0], 0);
    }
    sim_net_heal_all(r.sim);
    run(&r, 1000);
    assert_int_equal(hear_reply(old, NBD_OK), 7);
    assert_int_equal(r.disk[0], OLD);
    rig_deinit(&r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_crashed_hosts_queued_write_replaces_no_newer_one),
        cmocka_unit_test(a_connection_that_never_answers_is_closed),
        cmocka_unit_test(a_send_from_before_the_doubt_proves_nothing),
        cmocka_unit_test(a_live_connection_goes_on_after_one_round_trip),
        cmocka_unit_test(a_reply_that_has_begun_as_a_chunk_ends_as_one),
        cmocka_unit_test(a_stream_of_newcomers_stops_no_live_connection),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
