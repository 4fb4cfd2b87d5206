/* Threads, unix sockets and odd files over io_uring; and its registered buffers. */

#include "tests/unit/io/io_real.h"

#include <sys/mman.h>
#include <sys/resource.h>

#include "io/uring.h"

enum { BLOCK = 4096, BUSY_POLL_NS = 200000 };

static struct loop_file *direct_file(struct loop *l)
{
    static const char path[] = "./test_io_uring.f";
    unsigned flags = LOOP_FILE_WRITE | LOOP_FILE_CREATE | LOOP_FILE_DIRECT;
    struct loop_file *f;

    assert_int_equal(loop_file_open(l, path, flags, &f), 0);
    assert_int_equal(loop_unlink(l, path), 0);
    return f;
}

/* By a write and a read; `at` lies in memory that is registered, or is not. */
static void check_moves(struct loop *l, struct loop_file *f, uint8_t *at, uint8_t fill)
{
    struct flagged op = {0};
    uint8_t *in = aligned_alloc(BLOCK, BLOCK);

    memset(at, fill, BLOCK);
    loop_op_init(&op.op, on_done_stop);
    loop_write(l, &op.op, f, at, BLOCK, 0);
    loop_run(l);
    assert_int_equal(op.op.result, BLOCK);
    assert_int_equal(loop_read_now(f, in, BLOCK, 0), BLOCK);
    assert_memory_equal(in, at, BLOCK);

    memset(in, fill + 1, BLOCK);
    assert_int_equal(loop_write_now(f, in, BLOCK, 0), BLOCK);
    loop_read(l, &op.op, f, at, BLOCK, 0);
    loop_run(l);
    assert_int_equal(op.op.result, BLOCK);
    assert_memory_equal(in, at, BLOCK);
    free(in);
}

static void regions_are_registered_before_the_first_run_and_after_up_to_the_limit(void **state)
{
    struct loop *l;
    uint8_t *memory = aligned_alloc(BLOCK, (size_t)(LOOP_BUFFERS_MAX + 1) * BLOCK);

    (void)state;
    assert_int_equal(loop_create(&l, LOOP_URING, 8), 0);
    struct loop_file *f = direct_file(l);
    int r = loop_buffers_register(l, memory, BLOCK);
    if (r != 0) { /* an old kernel, or too little locked memory */
        loop_destroy(l);
        free(memory);
        skip();
    }
    check_moves(l, f, memory, 1);
    for (uint32_t i = 1; i < LOOP_BUFFERS_MAX; i++)
        assert_int_equal(loop_buffers_register(l, memory + (size_t)i * BLOCK, BLOCK), 0);
    uint8_t *one_more = memory + (size_t)LOOP_BUFFERS_MAX * BLOCK;
    assert_int_equal(loop_buffers_register(l, one_more, BLOCK), -ENOSPC);
    for (uint32_t i = 0; i <= LOOP_BUFFERS_MAX; i++)
        check_moves(l, f, memory + (size_t)i * BLOCK, (uint8_t)(2 * i));

    assert_int_equal(loop_buffers_unregister(l, memory + BLOCK), 0);
    assert_int_equal(loop_buffers_unregister(l, memory + BLOCK), -ENOENT);
    assert_int_equal(loop_buffers_register(l, one_more, BLOCK), 0);
    check_moves(l, f, memory + BLOCK, 70);
    check_moves(l, f, one_more, 71);
    loop_destroy(l);
    free(memory);
}

/* As in a node: who starts it prepares the loop, and then it has its own thread. */
static void a_region_registered_before_another_thread_runs_the_loop_works_there(void **state)
{
    struct loop *l;
    struct flagged op = {0};
    pthread_t thread;
    uint8_t *at = aligned_alloc(BLOCK, BLOCK), *in = aligned_alloc(BLOCK, BLOCK);

    (void)state;
    assert_int_equal(loop_create(&l, LOOP_URING, 8), 0);
    struct loop_file *f = direct_file(l);
    memset(at, 9, BLOCK);
    loop_buffers_register(l, at, BLOCK);
    loop_op_init(&op.op, on_done_stop);
    loop_write(l, &op.op, f, at, BLOCK, 0);
    assert_int_equal(pthread_create(&thread, NULL, thread_run, l), 0);
    pthread_join(thread, NULL);
    assert_int_equal(op.op.result, BLOCK);
    assert_int_equal(loop_read_now(f, in, BLOCK, 0), BLOCK);
    assert_memory_equal(in, at, BLOCK);
    loop_destroy(l);
    free(at);
    free(in);
}

/* The kernel would go on writing to the pages that were there before. */
static void memory_that_comes_in_the_place_of_an_unregistered_region_is_itself(void **state)
{
    struct loop *l;
    int prot = PROT_READ | PROT_WRITE, flags = MAP_PRIVATE | MAP_ANONYMOUS;
    uint8_t *at = mmap(NULL, BLOCK, prot, flags, -1, 0);

    (void)state;
    assert_ptr_not_equal(at, MAP_FAILED);
    assert_int_equal(loop_create(&l, LOOP_URING, 8), 0);
    struct loop_file *f = direct_file(l);
    loop_buffers_register(l, at, BLOCK);
    check_moves(l, f, at, 1);
    loop_buffers_unregister(l, at);
    assert_int_equal(munmap(at, BLOCK), 0);
    assert_ptr_equal(mmap(at, BLOCK, prot, flags | MAP_FIXED, -1, 0), at);
    check_moves(l, f, at, 3);
    loop_destroy(l);
    munmap(at, BLOCK);
}

/* One is larger than the kernel takes, one is not there. */
static void a_region_that_is_refused_is_memory_like_any_other(void **state)
{
    static const size_t huge = (size_t)2 << 30;
    int flags = MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE;
    struct loop *l;

    (void)state;
    uint8_t *at = mmap(NULL, huge, PROT_READ | PROT_WRITE, flags, -1, 0);
    assert_ptr_not_equal(at, MAP_FAILED);
    assert_int_equal(munmap(at + huge / 2, huge / 2), 0);
    assert_int_equal(loop_create(&l, LOOP_URING, 8), 0);
    struct loop_file *f = direct_file(l);
    assert_true(loop_buffers_register(l, at, huge) < 0);
    assert_true(loop_buffers_register(l, at + huge / 2, BLOCK) < 0);
    assert_int_equal(loop_buffers_unregister(l, at), -ENOENT);
    check_moves(l, f, at, 5);
    loop_destroy(l);
    munmap(at, huge / 2);
}

/* A loop that sends a byte after a long sleep. */
static struct {
    struct loop *loop;
    struct flagged connect;
    struct loop_op send;
    struct loop_lookout lookout;
    uint32_t looks;
} sleeper;

static void sleeper_on_look(struct loop_lookout *o, bool is_last)
{
    (void)o;
    sleeper.looks++;
    if (is_last)
        loop_stop(sleeper.loop);
}

static void sleeper_on_sent(struct loop_op *op)
{
    assert_int_equal(op->result, 1);
    assert_int_equal(sleeper.loop->busy_poll.history, 0);
    assert_true(loop_lookout_start(sleeper.loop, &sleeper.lookout));
}

static void sleeper_on_timer(struct loop_timer *t)
{
    static char byte;
    static const struct iovec iov = {&byte, 1};

    (void)t;
    loop_op_init(&sleeper.send, sleeper_on_sent);
    loop_send(sleeper.loop, &sleeper.send, sleeper.connect.op.conn, &iov, 1);
}

static void the_end_of_its_own_send_keeps_no_loop_awake(void **state)
{
    struct loop_addr addr = {.ip = {[10] = 0xff, 0xff, 127, 0, 0, 1}};
    struct loop_listener *listener;
    struct loop_timer timer;

    (void)state;
    assert_int_equal(loop_create(&sleeper.loop, LOOP_URING, 32), 0);
    assert_int_equal(loop_listen(sleeper.loop, &addr, &listener, &addr), 0);
    loop_op_init(&sleeper.connect.op, on_done_stop);
    loop_connect(sleeper.loop, &sleeper.connect.op, &addr);
    loop_run(sleeper.loop);
    assert_int_equal(sleeper.connect.op.result, 0);

    loop_busy_poll(sleeper.loop, NS_PER_MS);
    loop_lookout_init(&sleeper.lookout, sleeper_on_look);
    loop_timer_init(&timer, sleeper_on_timer);
    loop_timer_start(sleeper.loop, &timer, loop_now(sleeper.loop) + 200 * NS_PER_MS);
    loop_run(sleeper.loop);
    assert_int_equal(sleeper.looks, 2); /* that of the turn, and the last one */
    loop_destroy(sleeper.loop);
}

static void sleeper_on_end(struct loop_timer *t)
{
    (void)t;
    loop_stop(sleeper.loop);
}

static void an_idle_loop_sleeps_although_the_kernel_claims_to_have_work(void **state)
{
    unsigned stuck = IORING_SQ_TASKRUN;
    struct rusage before, after;
    struct loop_timer timer;

    (void)state;
    assert_int_equal(loop_create(&sleeper.loop, LOOP_URING, 32), 0);
    uring_loop(sleeper.loop)->ring.sq.kflags = &stuck;
    loop_timer_init(&timer, sleeper_on_end);
    for (int run = 0; run < 2; run++) { /* the first one sets the ring up */
        getrusage(RUSAGE_THREAD, &before);
        loop_timer_start(sleeper.loop, &timer, loop_now(sleeper.loop) + 300 * NS_PER_MS);
        loop_run(sleeper.loop);
        getrusage(RUSAGE_THREAD, &after);
    }
    assert_true(after.ru_nvcsw > before.ru_nvcsw);
    loop_destroy(sleeper.loop);
}

/* ---- Disks that hang ---- */

enum { SHARE = 8, DEEP = 3 * SHARE };

static struct loop_file *plain_file(struct loop *l)
{
    static const char path[] = "./test_io_uring.f";
    struct loop_file *f;

    assert_int_equal(loop_file_open(l, path, LOOP_FILE_WRITE | LOOP_FILE_CREATE, &f), 0);
    assert_int_equal(loop_unlink(l, path), 0);
    os_file(f)->is_memory = false; /* or the loop itself would do the transfers on tmpfs */
    return f;
}

/* An empty pipe stands for the disk. All happens in one run, since its end waits for the file ops. */
static struct {
    struct loop *loop;
    struct loop_timer timer;
    struct loop_file *hung, *sound;
    int pipe[2];
    struct loop_op reads[DEEP], writes[DEEP];
    uint8_t bytes[DEEP];
    uint32_t reads_started, reads_busy, read, written, written_meanwhile;
} hang;

static void hang_end(void)
{
    loop_timer_stop(hang.loop, &hang.timer);
    hang.written_meanwhile = hang.written;
    assert_int_equal(write(hang.pipe[1], (uint8_t[DEEP]){0}, DEEP), DEEP);
}

static void hang_on_read(struct loop_op *op)
{
    assert_int_equal(op->result, 1);
    if (++hang.read == DEEP)
        loop_stop(hang.loop);
}

static void hang_on_written(struct loop_op *op)
{
    assert_int_equal(op->result, 1);
    if (++hang.written == DEEP && loop_timer_is_running(&hang.timer))
        hang_end();
}

/* Each read has its own turn, so the submission queue has room for it. */
static void hang_on_timer(struct loop_timer *t)
{
    if (hang.reads_started < DEEP) {
        const uint32_t i = hang.reads_started++;
        loop_op_init(&hang.reads[i], hang_on_read);
        loop_read(hang.loop, &hang.reads[i], hang.hung, &hang.bytes[i], 1, 0);
        loop_timer_start(hang.loop, t, loop_now(hang.loop) + NS_PER_MS);
    } else if (hang.reads_busy == 0) {
        hang.reads_busy = os_file(hang.hung)->ops_busy;
        for (int i = 0; i < DEEP; i++) {
            loop_op_init(&hang.writes[i], hang_on_written);
            loop_write(hang.loop, &hang.writes[i], hang.sound, "x", 1, 0);
        }
        loop_timer_start(hang.loop, t, loop_now(hang.loop) + 20 * NS_PER_S);
    } else {
        hang_end();
    }
}

static void a_file_that_hangs_takes_only_its_share_of_the_ring(void **state)
{
    (void)state;
    assert_int_equal(loop_create(&hang.loop, LOOP_URING, SHARE), 0);
    hang.hung = plain_file(hang.loop);
    hang.sound = plain_file(hang.loop);
    assert_int_equal(pipe(hang.pipe), 0);
    assert_true(dup2(hang.pipe[0], os_file(hang.hung)->fd) >= 0);
    loop_timer_init(&hang.timer, hang_on_timer);
    hang_on_timer(&hang.timer);
    loop_run(hang.loop);
    assert_int_equal(hang.reads_busy, SHARE);
    assert_int_equal(hang.written_meanwhile, DEEP);
    loop_destroy(hang.loop);
    close(hang.pipe[0]);
    close(hang.pipe[1]);
}

static void the_kernel_allows_more_threads_than_one_file_can_block(void **state)
{
    unsigned limits[2] = {0, 0}; /* zeros only ask */
    struct loop *l;

    (void)state;
    assert_int_equal(loop_create(&l, LOOP_URING, SHARE), 0);
    loop_stop(l);
    loop_run(l);
    struct io_uring *ring = &uring_loop(l)->ring;
    const unsigned by_default = *ring->sq.kring_entries; /* at most */
    const int result = io_uring_register_iowq_max_workers(ring, limits);
    loop_destroy(l);
    if (result != 0) /* Linux before 5.15 */
        skip();
    assert_true(limits[0] > by_default);
}

/* tests/process/disks/shared_loop.sh has a real server that hangs. */
static void only_transfers_on_fuse_go_straight_to_the_kernels_threads(void **state)
{
    (void)state;
    for (int is_fuse = 0; is_fuse <= 1; is_fuse++) {
        struct flagged write = {0};
        struct loop *l;
        assert_int_equal(loop_create(&l, LOOP_URING, SHARE), 0);
        struct loop_file *f = plain_file(l);
        const struct io_uring_sq *sq = &uring_loop(l)->ring.sq;
        const struct io_uring_sqe *next = &sq->sqes[sq->sqe_tail & *sq->kring_mask];
        os_file(f)->is_fuse = is_fuse;
        loop_op_init(&write.op, on_done_stop);
        loop_write(l, &write.op, f, "x", 1, 0);
        assert_int_equal((next->flags & IOSQE_ASYNC) != 0, is_fuse);
        loop_run(l);
        assert_int_equal(write.op.result, 1);
        loop_destroy(l);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(regions_are_registered_before_the_first_run_and_after_up_to_the_limit),
        cmocka_unit_test(a_region_registered_before_another_thread_runs_the_loop_works_there),
        cmocka_unit_test(memory_that_comes_in_the_place_of_an_unregistered_region_is_itself),
        cmocka_unit_test(a_region_that_is_refused_is_memory_like_any_other),
        cmocka_unit_test(the_end_of_its_own_send_keeps_no_loop_awake),
        cmocka_unit_test(an_idle_loop_sleeps_although_the_kernel_claims_to_have_work),
        cmocka_unit_test(a_file_that_hangs_takes_only_its_share_of_the_ring),
        cmocka_unit_test(the_kernel_allows_more_threads_than_one_file_can_block),
        cmocka_unit_test(only_transfers_on_fuse_go_straight_to_the_kernels_threads),
    };
    int failed = real_run(LOOP_URING, 0) + real_run(LOOP_URING, BUSY_POLL_NS);

    return failed + cmocka_run_group_tests_name("ring", tests, NULL, NULL);
}
