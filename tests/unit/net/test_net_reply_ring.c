/* Large replies to a client on the same host go through shared memory. */

#include <sys/mman.h>
#include <unistd.h>

#include "base/prng.h"
#include "io/segment.h"
#include "tests/unit/net/echo.h"

enum { SEGMENT_SIZE = 4096 + REPLY_RING_SIZE, CLIENTS = 16 };

static struct world w;

static struct conn *first_conn(const struct net *n)
{
    return container_of(n->conns.next, struct conn, link);
}

static int open_with_ring(void **state)
{
    (void)state;
    world_open(&w, false);
    echo(&w, 1, DATA);
    return 0;
}

static int close_world(void **state)
{
    (void)state;
    world_close(&w);
    return 0;
}

static void only_large_replies_after_the_first_use_the_ring(void **state)
{
    (void)state;
    echo(&w, 1, REPLY_RING_DATA_MIN - 1);
    assert_int_equal(w.server->shared, 0);
    const uint64_t received = w.client->received[0];
    echo(&w, 1, DATA - 1);
    assert_int_equal(w.server->shared, DATA - 1);
    assert_in_range(w.client->received[0] - received, FRAME_HEADER, 4096);
}

enum { BURST = 8 };

static struct rpc_call burst[BURST];
static uint8_t burst_data[BURST][REPLY_RING_DATA_MIN];
static uint32_t burst_done, burst_lead_max;

/* Notes how many replies were copied before their callers have run. */
static void on_burst_answer(struct rpc_call *call)
{
    uint32_t copied = 0;

    assert_int_equal(call->status, 0);
    for (uint32_t i = 0; i < BURST; i++)
        copied += memcmp(burst_data[i], w.sent, REPLY_RING_DATA_MIN) == 0;
    if (copied - burst_done > burst_lead_max)
        burst_lead_max = copied - burst_done;
    if (++burst_done == BURST)
        loop_stop(w.loop);
}

static void a_caller_gets_its_reply_before_the_next_one_is_copied(void **state)
{
    const struct iovec data = {w.sent, REPLY_RING_DATA_MIN};

    (void)state;
    for (uint32_t i = 0; i < BURST; i++) {
        burst[i] = (struct rpc_call){.to = net_endpoint_make(NET_OSD, 1),
                                     .kind = 1,
                                     .data = &data,
                                     .data_count = 1,
                                     .data_buf = burst_data[i],
                                     .data_buf_size = REPLY_RING_DATA_MIN,
                                     .deadline_ns = loop_now(w.loop) + PATIENCE_S * NS_PER_S,
                                     .done = on_burst_answer};
        rpc_call_start(w.client, &burst[i]);
    }
    /* The server's replies pile up behind a send that seems not to end. */
    struct conn *server = first_conn(w.server);
    server->send_busy = true;
    while (server->requests < BURST)
        world_idle(&w);
    server->send_busy = false;
    loop_wake(w.loop, &server->task);
    loop_run(w.loop);
    assert_int_equal(w.server->shared, BURST * REPLY_RING_DATA_MIN);
    assert_int_equal(burst_lead_max, 1);
}

static void an_idle_ring_is_freed_at_both_ends_and_comes_back(void **state)
{
    const uint32_t id = (uint32_t)first_conn(w.server)->ring.name;

    (void)state;
    assert_non_null(first_conn(w.client)->ring.memory);
    for (int i = 0; i < PATIENCE_S * 1000 / LOOK_MS && first_conn(w.client)->ring.name != 0; i++)
        world_idle(&w);
    assert_int_equal(w.server->rings_count, 0);
    assert_int_equal(w.server->rings_bytes, 0);
    assert_null(segment_attach(id, SEGMENT_SIZE));
    echo(&w, 1, DATA);
    echo(&w, 1, DATA);
    assert_int_equal(w.server->shared, DATA);
}

static void clients_beyond_the_limit_use_their_sockets(void **state)
{
    (void)state;
    w.server->rings_count += REPLY_RINGS_MAX - 2; /* leaves one, and saves the connections */
    for (uint32_t i = 2; i < 5; i++) {
        echo(&w, i, DATA);
        assert_int_equal(w.server->rings_count, REPLY_RINGS_MAX);
    }
}

static void every_client_gets_a_ring(void **state)
{
    (void)state;
    for (uint32_t i = 1; i <= CLIENTS; i++) {
        echo(&w, i, DATA);
        const uint64_t shared = w.server->shared;
        echo(&w, i, DATA);
        assert_int_equal(w.server->shared - shared, DATA);
    }
}

/* Fills all rings, as if no client took its data. Returns the memory that the kernel gave them. */
static size_t fill_rings(void)
{
    static unsigned char is_resident[SEGMENT_SIZE / 4096];
    const size_t page = (size_t)getpagesize();
    size_t bytes = 0;

    list_for_each (pos, &w.server->conns) {
        struct conn *c = container_of(pos, struct conn, link);
        while (reply_ring_put(c, &(struct frame){.data_len = 64 << 10}, w.sent))
            continue;
        assert_int_equal(mincore(c->ring.memory, SEGMENT_SIZE, is_resident), 0);
        for (size_t i = 0; i < SEGMENT_SIZE / page; i++)
            bytes += (is_resident[i] & 1) * page;
    }
    return bytes;
}

static void rings_share_bounded_memory_and_early_ones_give_way(void **state)
{
    const size_t most = REPLY_RINGS_BYTES + (size_t)getpagesize() * 2 * CLIENTS;

    (void)state;
    for (uint32_t i = 1; i <= REPLY_RINGS_BYTES / REPLY_RING_SIZE; i++)
        echo(&w, i, DATA);
    assert_in_range(fill_rings(), REPLY_RINGS_BYTES, most);
    for (uint32_t i = 1; i <= CLIENTS; i++)
        echo(&w, i, DATA);
    list_for_each (pos, &w.server->conns)
        reply_ring_review(container_of(pos, struct conn, link), loop_now(w.loop));
    for (uint32_t i = 1; i <= CLIENTS; i++)
        echo(&w, i, DATA);
    assert_in_range(fill_rings(), REPLY_RINGS_BYTES - CLIENTS * (64 << 10), most);
    list_for_each (pos, &w.server->conns) {
        const uint32_t share = REPLY_RINGS_BYTES / CLIENTS;
        assert_in_range(container_of(pos, struct conn, link)->ring.touched, share / 2, share);
    }
}

/* The client falls behind by more than the ring holds, and catches up, in turns. */
static void data_survives_a_ring_that_fills_and_wraps(void **state)
{
    static struct frame frames[3000];
    struct conn *server = first_conn(w.server), *client = first_conn(w.client);
    uint32_t put = 0, taken = 0, full = 0;

    (void)state;
    for (uint64_t step = 0; step < COUNT_OF(frames); step++) {
        if (taken == put || mix64(step) % 4 < (step / 300 % 2 ? 1u : 3u)) {
            frames[put] = (struct frame){.ring = server->ring.name};
            frames[put].data_len = REPLY_RING_DATA_MIN << mix64(~step) % 4;
            const bool fits = reply_ring_put(server, &frames[put], w.sent + put);
            assert_true(fits || taken < put);
            put += fits;
            full += !fits;
        } else {
            assert_true(reply_ring_follow(client, &frames[taken]));
            reply_ring_take(client, &frames[taken], w.received);
            assert_int_equal(memcmp(w.received, w.sent + taken, frames[taken].data_len), 0);
            taken++;
        }
    }
    assert_true(full > 0 && w.server->shared > 10ull * REPLY_RING_SIZE);
}

static void data_outside_the_ring_or_in_a_foreign_segment_is_refused(void **state)
{
    struct conn *client = first_conn(w.client);
    struct frame f = {.ring = client->ring.name, .data_len = 1, .ring_end = REPLY_RING_SIZE + 1};

    (void)state;
    assert_false(reply_ring_follow(client, &f));
    f.ring_end = 1;
    f.ring ^= 1ull << 40;
    assert_false(reply_ring_follow(client, &f));
}

static void an_encrypted_connection_has_no_ring(void **state)
{
    (void)state;
    world_open(&w, true);
    echo(&w, 1, DATA);
    assert_int_equal(w.server->rings_count, 0);
}

#define WITH_RING(test) cmocka_unit_test_setup_teardown(test, open_with_ring, close_world)

int main(void)
{
    const struct CMUnitTest tests[] = {
        WITH_RING(only_large_replies_after_the_first_use_the_ring),
        WITH_RING(a_caller_gets_its_reply_before_the_next_one_is_copied),
        WITH_RING(an_idle_ring_is_freed_at_both_ends_and_comes_back),
        WITH_RING(clients_beyond_the_limit_use_their_sockets),
        WITH_RING(every_client_gets_a_ring),
        WITH_RING(rings_share_bounded_memory_and_early_ones_give_way),
        WITH_RING(data_survives_a_ring_that_fills_and_wraps),
        WITH_RING(data_outside_the_ring_or_in_a_foreign_segment_is_refused),
        cmocka_unit_test_teardown(an_encrypted_connection_has_no_ring, close_world),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
