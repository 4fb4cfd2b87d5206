/* A loop inside another event loop: its descriptor reports all work, and only work. */

#include "io/embed.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>
#include <poll.h>
#include <pthread.h>
#include <semaphore.h>

#include "base/check.h"

enum { PATIENCE_MS = 20000, ROUNDS = 2000, STREAM_BYTES = 16 << 20 };

static struct loop *loop;
static struct pollfd loop_fd;
static uint32_t events; /* callbacks so far */

static int open_loop(void **state)
{
    (void)state;
    events = 0;
    loop_fd = (struct pollfd){.fd = loop_create_embedded(&loop, 8), .events = POLLIN};
    assert_true(loop_fd.fd >= 0);
    return 0;
}

static int close_loop(void **state)
{
    (void)state;
    loop_destroy(loop);
    return 0;
}

/* Runs the loop only when its descriptor is readable. */
static void run_when_readable(void)
{
    assert_int_equal(poll(&loop_fd, 1, PATIENCE_MS), 1);
    loop_resume(loop);
    loop_pause(loop);
}

static void run_until(uint32_t count)
{
    while (events < count)
        run_when_readable();
}

static void on_timer(struct loop_timer *timer)
{
    (void)timer;
    events++;
}

static void on_op(struct loop_op *op)
{
    (void)op;
    events++;
}

static void an_idle_loop_is_silent_until_it_is_nudged(void **state)
{
    (void)state;
    assert_int_equal(poll(&loop_fd, 1, 10), 0);
    loop_nudge(loop);
    assert_int_equal(poll(&loop_fd, 1, 0), 1);
    loop_resume(loop);
    loop_pause(loop);
    assert_int_equal(poll(&loop_fd, 1, 10), 0);
}

static void a_cleared_nudge_leaves_the_loop_silent(void **state)
{
    (void)state;
    loop_resume(loop);
    loop_nudge(loop);
    assert_int_equal(poll(&loop_fd, 1, 0), 1);
    loop_clear_nudge(loop);
    loop_clear_nudge(loop); /* another thread's loop_resume() may have been first */
    loop_pause(loop);
    assert_int_equal(poll(&loop_fd, 1, 10), 0);
}

static void a_timer_fires_after_an_earlier_one_was_stopped(void **state)
{
    struct loop_timer early, late;
    const uint64_t start_ns = loop_now(loop);

    (void)state;
    loop_timer_init(&early, on_timer);
    loop_timer_init(&late, on_timer);
    loop_resume(loop);
    loop_timer_start(loop, &early, start_ns + 10 * NS_PER_MS);
    loop_timer_start(loop, &late, start_ns + 30 * NS_PER_MS);
    loop_pause(loop);
    loop_timer_stop(loop, &early);
    while (loop_timer_is_running(&late))
        run_when_readable();
    assert_true(loop_now(loop) - start_ns >= 30 * NS_PER_MS);
}

static sem_t received;

static void on_message(struct loop_msg *msg)
{
    (void)msg;
    events++;
    sem_post(&received);
}

static void *post_messages(void *msg)
{
    for (int i = 0; i < ROUNDS; i++) {
        loop_post(loop, msg);
        sem_wait(&received);
    }
    return NULL;
}

static void no_message_from_another_thread_is_missed(void **state)
{
    struct loop_msg msg = {.run = on_message};
    pthread_t thread;

    (void)state;
    sem_init(&received, 0, 0);
    assert_int_equal(pthread_create(&thread, NULL, post_messages, &msg), 0);
    run_until(ROUNDS);
    pthread_join(thread, NULL);
    sem_destroy(&received);
}

static void endless_step(struct task *task)
{
    events++;
    loop_wake(loop, task);
}

static void a_loop_that_is_never_idle_returns_and_stays_readable(void **state)
{
    static struct task task;

    (void)state;
    task_init(&task, endless_step);
    loop_resume(loop);
    loop_wake(loop, &task);
    loop_pause(loop);
    run_until(events + 100000);
}

static bool is_sent;

static void on_sent(struct loop_op *op)
{
    (void)op;
    is_sent = true;
}

/* The send is larger than a socket's buffers, so both ends must wait many times. */
static void a_large_send_arrives_whole(void **state)
{
    static uint8_t sent[STREAM_BYTES], got[STREAM_BYTES];
    struct loop_op accept, connect, send, receive;
    struct loop_listener *listener;
    struct loop_addr any, bound;

    (void)state;
    loop_random(loop, sent, sizeof(sent));
    loop_op_init(&accept, on_op);
    loop_op_init(&connect, on_op);
    loop_op_init(&send, on_sent);
    loop_op_init(&receive, on_op);
    assert_true(loop_addr_parse("127.0.0.1:0", &any));
    assert_int_equal(loop_listen(loop, &any, &listener, &bound), 0);
    loop_resume(loop);
    loop_accept(loop, &accept, listener);
    loop_connect(loop, &connect, &bound);
    loop_pause(loop);
    run_until(2);

    const struct iovec data = {sent, sizeof(sent)};
    uint32_t receives = 0;
    is_sent = false;
    loop_resume(loop);
    loop_send(loop, &send, connect.conn, &data, 1);
    loop_pause(loop);
    for (size_t at = 0; at < sizeof(got); at += (size_t)receive.result, receives++) {
        loop_resume(loop);
        loop_recv(loop, &receive, accept.conn, got + at, sizeof(got) - at);
        loop_pause(loop);
        run_until(3 + receives);
        assert_true(receive.result > 0);
    }
    while (!is_sent)
        run_when_readable();
    assert_int_equal(send.result, sizeof(sent));
    assert_memory_equal(got, sent, sizeof(sent));
}

#define EMBEDDED(test) cmocka_unit_test_setup_teardown(test, open_loop, close_loop)

int main(void)
{
    const struct CMUnitTest tests[] = {
        EMBEDDED(an_idle_loop_is_silent_until_it_is_nudged),
        EMBEDDED(a_cleared_nudge_leaves_the_loop_silent),
        EMBEDDED(a_timer_fires_after_an_earlier_one_was_stopped),
        EMBEDDED(no_message_from_another_thread_is_missed),
        EMBEDDED(a_loop_that_is_never_idle_returns_and_stays_readable),
        EMBEDDED(a_large_send_arrives_whole),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
