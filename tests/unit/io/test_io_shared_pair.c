/* What the taker of a pair, and a stranger, cannot do to its maker. */

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/eventfd.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <cmocka.h>

#include "io/shared.h"
#include "io/shared_pair.h"

enum { LEN = 128 << 10 };

static int maker_box, taker_box;
static uint8_t maker_name[MAILBOX_NAME], taker_name[MAILBOX_NAME];
static struct shared_pair maker, taker;

static int open_boxes(void **state)
{
    (void)state;
    maker_box = mailbox_open_maker(maker_name);
    taker_box = mailbox_open_taker(taker_name, maker_name);
    return maker_box < 0 || taker_box < 0;
}

static int close_all(void **state)
{
    (void)state;
    shared_close(maker_box);
    shared_close(taker_box);
    shared_pair_close(&maker);
    shared_pair_close(&taker);
    return 0;
}

static void share(void)
{
    assert_int_equal(shared_pair_make(&maker, LEN, maker_box, taker_name), 0);
    assert_int_equal(shared_pair_take(&taker, LEN, taker_box), 0);
}

static bool has_rung(const struct shared_pair *p)
{
    return poll(&(struct pollfd){.fd = p->own_bell, .events = POLLIN}, 1, 0) == 1;
}

static void both_see_the_memory_and_hear_each_ring(void **state)
{
    (void)state;
    share();
    maker.base[LEN - 1] = 7;
    assert_int_equal(taker.base[LEN - 1], 7);
    for (int i = 0; i < 4; i++) {
        const struct shared_pair *from = i < 2 ? &maker : &taker, *to = i < 2 ? &taker : &maker;
        shared_pair_ring(from);
        assert_true(has_rung(to) && !has_rung(from));
        shared_pair_silence(to);
        assert_false(has_rung(to));
    }
}

static void a_taker_cannot_make_the_bells_block(void **state)
{
    (void)state;
    share();
    assert_int_equal(fcntl(taker.own_bell, F_SETFL, 0), 0);
    assert_int_equal(fcntl(taker.other_bell, F_SETFL, 0), 0);
    assert_int_equal(eventfd_write(taker.own_bell, UINT64_MAX - 1), -1);
    assert_int_equal(eventfd_write(taker.other_bell, UINT64_MAX - 1), 0);
    assert_true(fcntl(maker.other_bell, F_GETFL) & O_NONBLOCK);
    shared_pair_ring(&maker);
    shared_pair_silence(&maker);
    shared_pair_silence(&maker);
    assert_true(has_rung(&taker) && !has_rung(&maker));
}

static void a_taker_cannot_resize_or_seal_the_memory(void **state)
{
    int fds[SHARED_FDS_MAX];
    uint32_t count;
    uint8_t byte;

    (void)state;
    assert_int_equal(shared_pair_make(&maker, LEN, maker_box, taker_name), 0);
    assert_int_equal(shared_receive(taker_box, &byte, 1, fds, &count), 1);
    assert_true(ftruncate(fds[0], 0) == -1 && errno == EPERM);
    assert_true(ftruncate(fds[0], LEN + 1) == -1 && errno == EPERM);
    assert_true(fcntl(fds[0], F_ADD_SEALS, F_SEAL_FUTURE_WRITE) == -1 && errno == EPERM);
    close(fds[0]);
}

static void memory_of_another_length_is_not_taken(void **state)
{
    (void)state;
    assert_int_equal(shared_pair_take(&taker, LEN, taker_box), -EAGAIN);
    assert_int_equal(shared_pair_make(&maker, LEN / 2, maker_box, taker_name), 0);
    assert_int_equal(shared_pair_take(&taker, LEN, taker_box), -EPROTO);
    assert_null(taker.base);
}

static int send_as_stranger(int box)
{
    const int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    struct sockaddr_un addr;
    socklen_t len = sizeof(addr);

    assert_int_equal(getsockname(box, (struct sockaddr *)&addr, &len), 0);
    const int error = sendto(fd, "", 1, 0, (struct sockaddr *)&addr, len) < 0 ? -errno : 0;
    close(fd);
    return error;
}

static void only_the_maker_can_send_and_only_to_the_taker(void **state)
{
    (void)state;
    assert_int_equal(send_as_stranger(taker_box), -EPERM);
    assert_int_equal(send_as_stranger(maker_box), -EPIPE);
    assert_int_equal(shared_send(taker_box, "", 1, -1), -EPIPE);
}

/* As seen from another network namespace. */
static void a_mailbox_that_is_not_there_is_an_error(void **state)
{
    uint8_t name[MAILBOX_NAME];

    (void)state;
    maker_name[0] ^= 1;
    taker_name[0] ^= 1;
    assert_int_equal(mailbox_open_taker(name, maker_name), -ECONNREFUSED);
    assert_int_equal(shared_pair_make(&maker, LEN, maker_box, taker_name), -ECONNREFUSED);
}

static void half_of_the_descriptors_are_left_to_others(void **state)
{
    uint8_t name[MAILBOX_NAME];
    struct rlimit files;
    const int next = dup(maker_box);

    (void)state;
    assert_int_equal(close(next), 0);
    assert_int_equal(getrlimit(RLIMIT_NOFILE, &files), 0);
    const struct rlimit few = {2 * (rlim_t)next, files.rlim_max};
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &few), 0);
    const int result = mailbox_open_maker(name);
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &files), 0);
    assert_int_equal(result, -EMFILE);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, open_boxes, close_all)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(both_see_the_memory_and_hear_each_ring),
        TEST(a_taker_cannot_make_the_bells_block),
        TEST(a_taker_cannot_resize_or_seal_the_memory),
        TEST(memory_of_another_length_is_not_taken),
        TEST(only_the_maker_can_send_and_only_to_the_taker),
        TEST(a_mailbox_that_is_not_there_is_an_error),
        TEST(half_of_the_descriptors_are_left_to_others),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
