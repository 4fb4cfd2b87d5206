/* The ring in shared memory, as pure logic. */

#include <errno.h>
#include <pthread.h>
#include <semaphore.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/param.h>

#include <cmocka.h>

#include "base/check.h"
#include "base/prng.h"
#include "net/shm_ring.h"

enum { SIZE = 256, SEND_MAX = 3 * SIZE, SEEDS = 200, STEPS = 2000, THREAD_BYTES = 1 << 20 };

struct end {
    struct shm_ring ring;
    uint64_t count; /* bytes of the stream */
    bool is_asleep;
    struct prng prng;
    sem_t bell;
};

static struct shm_ring_words words;
static uint8_t bytes[SIZE], sending[SEND_MAX];
static struct end writer, reader;
static struct iovec pieces[3];
static struct shm_source source;

/* The positions begin at `position`, so that they can be made to wrap. */
static void ends_init(uint64_t seed, uint32_t position)
{
    words = (struct shm_ring_words){.head = position, .tail = position};
    reader.ring = (struct shm_ring){&words, bytes, SIZE, .position = position};
    writer.ring = (struct shm_ring){&words, bytes, SIZE, true, .position = position};
    writer.ring.origin = position;
    reader.count = writer.count = 0;
    reader.is_asleep = writer.is_asleep = false;
    source = (struct shm_source){0};
    prng_init(&writer.prng, seed);
    prng_init(&reader.prng, ~seed);
}

static uint8_t byte_at(uint64_t index)
{
    return (uint8_t)(mix64(index) | 1);
}

/* In three pieces, which may be empty. */
static void begin_send(size_t len)
{
    const size_t first = prng_below(&writer.prng, len + 1);
    const size_t second = prng_below(&writer.prng, len - first + 1);

    for (size_t i = 0; i < len; i++)
        sending[i] = byte_at(writer.count + i);
    pieces[0] = (struct iovec){sending, first};
    pieces[1] = (struct iovec){sending + first, second};
    pieces[2] = (struct iovec){sending + first + second, len - first - second};
    source = (struct shm_source){pieces, 3, 0};
}

static int64_t write_some(uint32_t reach)
{
    if (source.iov_count == 0)
        begin_send(1 + prng_below(&writer.prng, prng_chance(&writer.prng, 1, 4) ? SEND_MAX : 20));
    const int64_t written = shm_ring_write(&writer.ring, &source, reach);
    check(written >= 0 && writer.ring.peak <= reach);
    writer.count += (uint64_t)written;
    return written;
}

static int64_t read_some(void)
{
    uint8_t buf[SEND_MAX];
    const size_t len =
        1 + prng_below(&reader.prng, prng_chance(&reader.prng, 1, 4) ? SEND_MAX : 40);
    const int64_t count = shm_ring_read(&reader.ring, buf, len);

    check(count >= 0 && (size_t)count <= len);
    for (int64_t i = 0; i < count; i++)
        check(buf[i] == byte_at(reader.count++));
    return count;
}

/* An end decides to sleep in one step, and wishes in a later one. The other end may run in between. */
static void step(struct end *e, struct end *other, uint32_t reach, bool *is_tired)
{
    if (e->is_asleep)
        return;
    if (*is_tired) {
        e->is_asleep = shm_ring_wish(&e->ring);
        *is_tired = false;
        return;
    }
    shm_ring_withdraw_wish(&e->ring);
    const int64_t moved = e == &writer ? write_some(reach) : read_some();
    if (moved > 0 && shm_ring_grant_wish(&e->ring))
        other->is_asleep = false;
    *is_tired = e == &writer ? source.iov_count > 0 : moved == 0;
}

static void bytes_arrive_in_order_and_nobody_sleeps_through_them(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        bool is_tired[2] = {false, false};
        uint32_t reach = SIZE;
        struct prng p;

        prng_init(&p, seed << 32);
        ends_init(seed, (uint32_t)-prng_below(&p, 10000));
        for (int i = 0; i < STEPS; i++) {
            if (prng_chance(&p, 1, 50) && shm_ring_rewind(&writer.ring)) {
                memset(bytes, 0, SIZE);
                writer.ring.peak = 0;
                reach = 1 + (uint32_t)prng_below(&p, SIZE);
            } else if (prng_chance(&p, 1, 50)) {
                reach = MIN(SIZE, 2 * reach);
            } else if (prng_chance(&p, 1, 2)) {
                step(&writer, &reader, reach, &is_tired[0]);
            } else {
                step(&reader, &writer, reach, &is_tired[1]);
            }
            if ((reader.is_asleep && reader.count != writer.count) ||
                (writer.is_asleep && reader.count == writer.count))
                fail_msg("a wake-up was lost with seed %d", (int)seed);
        }
        assert_true(reader.count > SIZE);
    }
}

static void a_reader_that_keeps_up_keeps_the_ring_small(void **state)
{
    uint8_t buf[10];

    (void)state;
    ends_init(1, 0);
    for (int i = 0; i < SIZE; i++) {
        begin_send(sizeof(buf));
        assert_int_equal(shm_ring_write(&writer.ring, &source, SIZE), sizeof(buf));
        assert_int_equal(shm_ring_read(&reader.ring, buf, sizeof(buf)), sizeof(buf));
    }
    assert_int_equal(writer.ring.peak, sizeof(buf));
}

static void impossible_positions_are_refused(void **state)
{
    uint8_t buf[1];

    (void)state;
    ends_init(1, 0);
    begin_send(1);
    words.head = SIZE + 1;
    words.tail = 1;
    assert_true(shm_ring_is_ready(&reader.ring) && shm_ring_is_ready(&writer.ring));
    assert_int_equal(shm_ring_read(&reader.ring, buf, sizeof(buf)), -EPROTO);
    assert_int_equal(shm_ring_write(&writer.ring, &source, SIZE), -EPROTO);
}

/* If a wake-up is lost, this hangs. */
static void *run_end(void *arg)
{
    struct end *e = arg, *other = e == &writer ? &reader : &writer;

    while (e->count < THREAD_BYTES) {
        if (e == &writer && source.iov_count == 0)
            begin_send(1 + prng_below(&e->prng, MIN(SIZE, THREAD_BYTES - e->count)));
        const int64_t moved = e == &writer ? write_some(SIZE) : read_some();
        if (moved > 0 && shm_ring_grant_wish(&e->ring))
            sem_post(&other->bell);
        if ((e == &writer ? source.iov_count > 0 : moved == 0) && shm_ring_wish(&e->ring))
            sem_wait(&e->bell);
        shm_ring_withdraw_wish(&e->ring);
    }
    return NULL;
}

static void two_threads_pass_a_stream(void **state)
{
    pthread_t thread;

    (void)state;
    ends_init(1, 0);
    sem_init(&writer.bell, 0, 0);
    sem_init(&reader.bell, 0, 0);
    assert_int_equal(pthread_create(&thread, NULL, run_end, &writer), 0);
    run_end(&reader);
    pthread_join(thread, NULL);
    assert_int_equal(reader.count, THREAD_BYTES);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(bytes_arrive_in_order_and_nobody_sleeps_through_them),
        cmocka_unit_test(a_reader_that_keeps_up_keeps_the_ring_small),
        cmocka_unit_test(impossible_positions_are_refused),
        cmocka_unit_test(two_threads_pass_a_stream),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
