/* What others share with us, over both real back ends. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
/* cmocka wants the four above first */
#include <cmocka.h>
#include <errno.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/check.h"
#include "io/loop.h"
#include "io/shared.h"

enum { SIZE = 64 << 10 };

static struct loop *loop;
static uint32_t done_count;

static void on_done(struct loop_op *op)
{
    (void)op;
    done_count++;
    loop_stop(loop);
}

static void on_timer(struct loop_timer *timer)
{
    (void)timer;
    loop_stop(loop);
}

static void run_ms(uint64_t ms)
{
    struct loop_timer timer;

    loop_timer_init(&timer, on_timer);
    loop_timer_start(loop, &timer, loop_now(loop) + ms * NS_PER_MS);
    loop_run(loop);
    loop_timer_stop(loop, &timer);
}

static void watch_a_bell(enum loop_kind kind)
{
    struct loop_op op;
    int bell = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);

    if (loop_create(&loop, kind, 16) != 0)
        skip();
    done_count = 0;
    loop_op_init(&op, on_done);
    loop_watch(loop, &op, bell);
    run_ms(20);
    assert_int_equal(done_count, 0);
    shared_bell_ring(bell);
    run_ms(2000);
    assert_int_equal(done_count, 1);
    assert_int_equal(op.result, 0);

    shared_bell_silence(bell);
    loop_watch(loop, &op, bell);
    run_ms(20);
    assert_int_equal(done_count, 1);
    loop_watch_end(loop, &op);
    run_ms(2000);
    assert_int_equal(done_count, 2);
    assert_int_equal(op.result, -ECANCELED);

    /* A bell that has rung is closed, but lives on in a peer. A new one gets its number. */
    loop_watch(loop, &op, bell);
    shared_bell_ring(bell);
    run_ms(2000);
    assert_int_equal(done_count, 3);
    const int old = dup(bell), fresh = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
    assert_int_equal(dup2(fresh, bell), bell);
    close(fresh);
    loop_watch(loop, &op, bell);
    shared_bell_ring(old);
    run_ms(20);
    assert_int_equal(done_count, 3);
    shared_bell_ring(bell);
    run_ms(2000);
    assert_int_equal(done_count, 4);
    assert_int_equal(op.result, 0);
    close(old);

    shared_bell_silence(bell);
    loop_watch(loop, &op, bell); /* the loop ends first */
    run_ms(20);
    loop_destroy(loop);
    close(bell);
}

static void a_watch_ends_when_there_is_something_to_read(void **state)
{
    (void)state;
    watch_a_bell(LOOP_URING);
}

static void a_watch_ends_over_libuv_too(void **state)
{
    (void)state;
    watch_a_bell(LOOP_UV);
}

static void a_message_brings_descriptors(void **state)
{
    int ends[2], fds[SHARED_FDS_MAX], more[SHARED_FDS_MAX];
    uint32_t count;
    char text[8];

    (void)state;
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends), 0);
    assert_int_equal(shared_receive(ends[1], text, sizeof(text), fds, &count), -EAGAIN);
    assert_int_equal(shared_send(ends[0], "hello", 5, ends[0]), 0);
    assert_int_equal(shared_receive(ends[1], text, 2, fds, &count), 2);
    assert_int_equal(count, 1);
    assert_int_equal(shared_receive(ends[1], text, sizeof(text), more, &count), 3);
    assert_int_equal(count, 0);
    close(fds[0]);
    close(ends[0]);
    assert_int_equal(shared_receive(ends[1], text, sizeof(text), fds, &count), 0);
    close(ends[1]);
}

static void memory_that_is_cut_short_ends_nobody(void **state)
{
    struct shared_memory m;
    int fd = memfd_create("test", MFD_CLOEXEC);

    (void)state;
    assert_int_equal(ftruncate(fd, SIZE), 0);
    assert_int_equal(shared_memory_map(&m, fd, 0, SIZE + 1), -EINVAL);
    assert_int_equal(shared_memory_map(&m, fd, 4096, SIZE), -EINVAL);
    assert_int_equal(shared_memory_map(&m, fd, 100, SIZE - 100), 0);
    m.base[SIZE - 101] = 7;
    assert_false(shared_memory_is_torn(&m));
    assert_int_equal(ftruncate(fd, 4096), 0);
    m.base[8192] = 7; /* SIGBUS */
    assert_int_equal(m.base[8192], 7);
    assert_true(shared_memory_is_torn(&m));
    shared_memory_unmap(&m);
    close(fd);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_watch_ends_when_there_is_something_to_read),
        cmocka_unit_test(a_watch_ends_over_libuv_too),
        cmocka_unit_test(a_message_brings_descriptors),
        cmocka_unit_test(memory_that_is_cut_short_ends_nobody),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
