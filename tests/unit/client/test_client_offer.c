/* Which calls the client offers to network loops, and who computes their checksums (C28). */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/client/client_world.h"

static uint8_t disk[WORLD_SIZE], buf[WORLD_SIZE];
static struct client_op others[3];

static struct {
    bool accepts;
    uint32_t offers;
    const struct relay_work *work; /* of the last call that it has accepted */
    void (*done)(struct rpc_call *call);
} relay;

static void relay_on_answer(struct rpc_call *call)
{
    if (call->status == 0 && relay.work->verify != NULL)
        relay.work->verify(call);
    relay.done(call);
}

/* The test itself lets the relay prepare the call. */
static bool offer(struct net *n, struct rpc_call *call, const struct relay_work *work)
{
    relay.offers++;
    if (!relay.accepts)
        return false;
    relay.work = work;
    relay.done = call->done;
    call->done = relay_on_answer;
    rpc_call_start(n, call);
    return true;
}

static void begin(struct world *w)
{
    world_init(w);
    relay.accepts = true;
    relay.offers = 0;
    w->client->offer = offer;
    w->client->offer_bytes_min = CLIENT_OFFER_BYTES;
    for (size_t i = 0; i < sizeof(disk); i++)
        disk[i] = (uint8_t)prng_next(&w->prng);
}

/* Three reads stay in flight, so the next call has the index 3, and is offered. */
static void begin_busy(struct world *w)
{
    begin(w);
    for (uint32_t i = 0; i < COUNT_OF(others); i++)
        world_start(w, &others[i], CLIENT_READ, WORLD_SIZE / 2, WIRE_BLOCK, buf + WORLD_SIZE / 2);
    assert_int_equal(relay.offers, 0);
}

static void a_lone_request_is_never_offered(void **state)
{
    struct world w;
    struct client_op op;

    (void)state;
    begin(&w);
    world_start(&w, &op, CLIENT_WRITE, 0, 16ull * WORLD_OBJECT, disk);
    assert_int_equal(w.calls_count, 16);
    assert_int_equal(relay.offers, 0);
    world_check_write(w.calls[15]);
    world_deinit(&w);
}

static void a_write_keeps_the_checksums_of_its_first_attempt(void **state)
{
    struct world w;
    struct client_op op;
    uint8_t first[4];

    (void)state;
    begin_busy(&w);
    world_start(&w, &op, CLIENT_WRITE, 0, WIRE_BLOCK, disk);
    assert_int_equal(relay.offers, 1);
    assert_false(container_of(w.calls[3], struct client_part, call)->has_crcs);
    relay.work->prepare(w.calls[3]);
    world_check_write(w.calls[3]);
    memcpy(first, w.calls[3]->body.base + WIRE_OSD_IO_SIZE, sizeof(first));

    disk[0] ^= 1;
    world_answer(&w, 3, -EPIPE, false);
    world_pass(&w, 10);
    relay.work->prepare(w.calls[3]);
    assert_memory_equal(w.calls[3]->body.base + WIRE_OSD_IO_SIZE, first, sizeof(first));
    world_deinit(&w);
}

static void a_write_that_no_relay_takes_gets_its_checksums_here(void **state)
{
    struct world w;
    struct client_op op;

    (void)state;
    begin_busy(&w);
    relay.accepts = false;
    world_start(&w, &op, CLIENT_WRITE, 100, 2ull * WIRE_BLOCK, disk);
    assert_int_equal(relay.offers, 1);
    world_check_write(w.calls[3]);
    world_deinit(&w);
}

static void a_lent_read_with_wrong_data_is_repeated(void **state)
{
    struct world w;
    struct client_op op;

    (void)state;
    begin_busy(&w);
    world_start(&w, &op, CLIENT_READ, 0, WORLD_OBJECT, buf);
    world_answer_read(&w, 3, disk, 5000);
    assert_int_equal(w.done_count, 0);
    assert_int_equal(w.client->status.crc_errors_total, 1);
    world_pass(&w, 10);
    world_answer_read(&w, 3, disk, 0);
    assert_int_equal(relay.offers, 2);
    assert_int_equal(op.result, 0);
    assert_memory_equal(buf, disk, WORLD_OBJECT);
    world_deinit(&w);
}

/* The relay has verified a reply, but the call was recalled before its loan came back. */
static void a_verdict_counts_only_for_its_own_attempt(void **state)
{
    struct world w;
    struct client_op op;

    (void)state;
    begin_busy(&w);
    world_start(&w, &op, CLIENT_READ, 0, WORLD_OBJECT, buf);
    container_of(w.calls[3], struct client_part, call)->is_verified = true;
    relay.accepts = false;
    world_answer(&w, 3, -ECANCELED, false);
    world_pass(&w, 10);
    world_answer_read(&w, 3, disk, 5000);
    assert_int_equal(w.done_count, 0);
    world_deinit(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_lone_request_is_never_offered),
        cmocka_unit_test(a_write_keeps_the_checksums_of_its_first_attempt),
        cmocka_unit_test(a_write_that_no_relay_takes_gets_its_checksums_here),
        cmocka_unit_test(a_lent_read_with_wrong_data_is_repeated),
        cmocka_unit_test(a_verdict_counts_only_for_its_own_attempt),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
