/* Connecting the queue pairs of io/verbs_device.c, with a mock library in which one peer is unreachable. */

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <unistd.h>

#include <cmocka.h>

#include "io/verbs.h"

#ifdef SKERRY_VERBS

#include "tests/unit/io/mock_verbs.h"

enum { REACHABLE = 1, UNREACHABLE = 2, UNREACHABLE_MS = 1000 };

static struct loop *loop;
static struct verbs *device;

struct end {
    struct task task;
    struct verbs_pair *pair;
    struct verbs_address peer;
    int result;
};

static void end_step(struct task *task)
{
    struct end *e = container_of(task, struct end, task);

    e->result = verbs_pair_connect(e->pair, &e->peer);
    if (e->result != -EINPROGRESS)
        loop_stop(loop);
}

static void end_connect(struct end *e, uint32_t peer)
{
    *e = (struct end){.peer = {.number = peer, .mtu = 1024}};
    task_init(&e->task, end_step);
    assert_int_equal(verbs_pair_open(device, loop, &e->task, &e->pair), 0);
    e->result = verbs_pair_connect(e->pair, &e->peer);
    assert_int_equal(e->result, -EINPROGRESS);
    while (peer == UNREACHABLE && mock_verbs.resolving == 0)
        usleep(1000);
}

static void an_unreachable_peer_delays_neither_the_loop_nor_other_peers(void **state)
{
    struct end slow, fast;

    (void)state;
    end_connect(&slow, UNREACHABLE);
    end_connect(&fast, REACHABLE);
    loop_run(loop);
    assert_int_equal(fast.result, 0);
    assert_int_equal(mock_verbs.connected, 1);
    assert_int_equal(slow.result, -EINPROGRESS);
    loop_run(loop);
    assert_int_equal(slow.result, -ETIMEDOUT);
    verbs_pair_close(slow.pair);
    verbs_pair_close(fast.pair);
}

static void closing_a_pair_does_not_wait_for_its_connect(void **state)
{
    struct end slow, fast;

    (void)state;
    end_connect(&slow, UNREACHABLE);
    verbs_pair_close(slow.pair);
    end_connect(&fast, REACHABLE);
    loop_run(loop);
    verbs_pair_close(fast.pair);
    assert_int_equal(mock_verbs.resolving, 1);
}

static void a_loop_halts_while_a_pair_connects(void **state)
{
    struct end slow;

    (void)state;
    end_connect(&slow, UNREACHABLE);
    loop_halt(loop);
    verbs_pair_close(slow.pair);
    assert_int_equal(mock_verbs.resolving, 1);
}

static void a_pair_may_be_closed_at_any_moment_of_its_connect(void **state)
{
    struct end closed, next;

    (void)state;
    for (unsigned us = 0; us < 200; us++) {
        end_connect(&closed, REACHABLE);
        if (us % 2 == 0)
            usleep(us);
        verbs_pair_close(closed.pair);
        end_connect(&next, REACHABLE);
        loop_run(loop);
        assert_int_equal(next.result, 0);
        verbs_pair_close(next.pair);
    }
}

static void completion_queues_are_spread_over_the_interrupt_vectors(void **state)
{
    struct end ends[2 * MOCK_VECTORS];

    (void)state;
    for (size_t i = 0; i < MOCK_VECTORS; i++)
        mock_verbs.queues_of_vector[i] = 0;
    for (size_t i = 0; i < COUNT_OF(ends); i++) {
        task_init(&ends[i].task, end_step);
        assert_int_equal(verbs_pair_open(device, loop, &ends[i].task, &ends[i].pair), 0);
    }
    for (size_t i = 0; i < MOCK_VECTORS; i++)
        assert_int_equal(mock_verbs.queues_of_vector[i], 2);
    for (size_t i = 0; i < COUNT_OF(ends); i++)
        verbs_pair_close(ends[i].pair);
}

static int open_device(void **state)
{
    (void)state;
    mock_verbs.unreachable_number = UNREACHABLE;
    mock_verbs.unreachable_ms = UNREACHABLE_MS;
    mock_verbs.connected = 0;
    assert_int_equal(loop_create(&loop, LOOP_AUTO, 64), 0);
    return verbs_open("mock0", NULL, &device);
}

/* Fails if the test has leaked an object of the library. */
static int close_device(void **state)
{
    (void)state;
    loop_destroy(loop);
    verbs_close(device);
    return mock_verbs.objects;
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, open_device, close_device)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(an_unreachable_peer_delays_neither_the_loop_nor_other_peers),
        TEST(closing_a_pair_does_not_wait_for_its_connect),
        TEST(a_loop_halts_while_a_pair_connects),
        TEST(a_pair_may_be_closed_at_any_moment_of_its_connect),
        TEST(completion_queues_are_spread_over_the_interrupt_vectors),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}

#else

static void a_build_without_the_headers_of_libibverbs_has_no_device(void **state)
{
    struct verbs *device;

    (void)state;
    assert_int_equal(verbs_open("mock0", NULL, &device), -ENOSYS);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_build_without_the_headers_of_libibverbs_has_no_device),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}

#endif
