/* Threads, unix sockets and odd files over libuv; and its thread pool. */

#include "tests/unit/io/io_real.h"

#include "io/uv_internal.h"

#include <dirent.h>
#include <sys/syscall.h>

enum { POOL_SHARE = 3, POOL_OPS = 500 };

static struct loop_file *pool_file(struct loop *l)
{
    struct loop_file *f;

    assert_int_equal(loop_file_open(l, "./test_io_uv.f", LOOP_FILE_WRITE | LOOP_FILE_CREATE, &f),
                     0);
    assert_int_equal(loop_unlink(l, "./test_io_uv.f"), 0);
    return f;
}

struct pool_op {
    struct loop_op op; /* first: done() finds the rest */
    struct loop *loop;
    uint32_t *left;
    uint8_t buf[16];
};

static void on_pool_op(struct loop_op *op)
{
    struct pool_op *o = (struct pool_op *)op;

    if (op->result == 0 && --*o->left == 0)
        loop_stop(o->loop);
}

static void a_loop_takes_its_share_of_the_pool_and_no_more(void **state)
{
    struct loop *l;
    struct pool_op *ops = calloc(POOL_OPS, sizeof(*ops));
    uint32_t left = POOL_OPS;

    (void)state;
    assert_int_equal(loop_create(&l, LOOP_UV, 256), 0);
    struct loop_file *f = pool_file(l);
    for (uint32_t i = 0; i < POOL_OPS; i++) {
        ops[i].loop = l;
        ops[i].left = &left;
        loop_op_init(&ops[i].op, on_pool_op);
        loop_read(l, &ops[i].op, f, ops[i].buf, sizeof(ops[i].buf), 0);
        assert_true(luv_loop(l)->works_busy <= POOL_SHARE);
    }
    assert_int_equal(luv_loop(l)->works_busy, POOL_SHARE);
    loop_run(l);
    assert_int_equal(left, 0);
    assert_int_equal(luv_loop(l)->works_busy, 0);
    loop_destroy(l);
    free(ops);
}

/* ---- What nobody waits for ---- */

static void rest(struct loop *l)
{
    struct ending stop = {.loop = l};

    loop_timer_init(&stop.timer, on_ending);
    loop_timer_start(l, &stop.timer, loop_now(l) + NS_PER_MS);
    loop_run(l);
}

/* Else the loop would not sleep while there is something to read, or a connection to accept. */
static void what_nobody_waits_for_is_not_polled(void **state)
{
    static const char path[] = "./test_io_uv.sock";
    struct loop *l;
    struct loop_listener *listener;
    struct flagged accept = {0}, recv = {0};
    char byte;

    (void)state;
    assert_int_equal(loop_create(&l, LOOP_UV, 8), 0);
    assert_int_equal(loop_listen_unix(l, path, &listener), 0);
    int first = unix_connect(path), second = unix_connect(path);
    loop_op_init(&accept.op, on_done_stop);
    loop_accept(l, &accept.op, listener);
    loop_run(l);
    assert_int_equal(accept.op.result, 0);
    rest(l);
    assert_int_equal(os_listener(listener)->watch->events, 0);

    assert_int_equal(write(first, "xy", 2), 2);
    loop_op_init(&recv.op, on_done_stop);
    loop_recv(l, &recv.op, accept.op.conn, &byte, 1);
    loop_run(l);
    assert_int_equal(recv.op.result, 1);
    rest(l);
    assert_int_equal(os_conn(accept.op.conn)->watch->events, 0);
    loop_recv(l, &recv.op, accept.op.conn, &byte, 1);
    loop_run(l);
    assert_int_equal(byte, 'y');
    close(first);
    close(second);
    loop_destroy(l);
}

/* ---- Disks that hang ---- */

enum { DISKS = 64, HUNG_OPS = 2 * POOL_SHARE };

static atomic_bool disks_hang;
static atomic_int flushes_hung;

/* Replaces the C library's. */
int fdatasync(int fildes)
{
    if (disks_hang) {
        flushes_hung++;
        while (disks_hang)
            usleep(20000);
    }
    return (int)syscall(SYS_fdatasync, fildes);
}

static int threads_count(void)
{
    DIR *tasks = opendir("/proc/self/task");
    int count = 0;

    assert_non_null(tasks);
    for (const struct dirent *e; (e = readdir(tasks)) != NULL;)
        count += e->d_name[0] != '.';
    closedir(tasks);
    return count;
}

struct disk {
    struct loop *loop;
    struct flagged flushes[HUNG_OPS];
};

/* Returns once each file's share of threads hangs. */
static void files_await_hanging(int count)
{
    for (int ms = 0; ms < 20000 && flushes_hung < count * POOL_SHARE; ms++)
        usleep(1000);
    disks_hang = flushes_hung == count * POOL_SHARE;
    assert_int_equal(flushes_hung, count * POOL_SHARE);
}

static struct disk *disks_start_hanging(int count)
{
    struct disk *disks = calloc((size_t)count, sizeof(*disks));

    flushes_hung = 0;
    disks_hang = true;
    for (struct disk *d = disks; d < disks + count; d++) {
        assert_int_equal(loop_create(&d->loop, LOOP_UV, 256), 0);
        struct loop_file *f = pool_file(d->loop);
        os_file(f)->is_memory = false; /* or the loop itself would flush it on tmpfs */
        for (uint32_t i = 0; i < HUNG_OPS; i++) {
            loop_op_init(&d->flushes[i].op, on_done_stop);
            loop_flush(d->loop, &d->flushes[i].op, f);
        }
    }
    files_await_hanging(count);
    return disks;
}

static void disks_recover(struct disk *disks, int count)
{
    disks_hang = false;
    for (struct disk *d = disks; d < disks + count; d++) {
        for (uint32_t i = 0; i < HUNG_OPS; i++) {
            while (d->flushes[i].count == 0)
                loop_run(d->loop);
            assert_int_equal(d->flushes[i].op.result, 0);
        }
    }
}

static void disks_end(struct disk *disks, int count)
{
    for (int i = 0; i < count; i++)
        loop_destroy(disks[i].loop);
    free(disks);
}

static void a_loop_writes_and_ends_while_the_disks_of_all_others_hang(void **state)
{
    struct disk *disks = disks_start_hanging(DISKS);
    struct flagged write = {0};
    struct loop *l;

    (void)state;
    assert_int_equal(loop_create(&l, LOOP_UV, 256), 0);
    loop_op_init(&write.op, on_done_stop);
    loop_write(l, &write.op, pool_file(l), "x", 1, 0);
    loop_run(l);
    assert_int_equal(write.op.result, 1);
    loop_destroy(l);
    disks_recover(disks, DISKS);
    disks_end(disks, DISKS);
}

static void assert_threads_fall_to(int count)
{
    for (int ms = 0; ms < 10 * THREADS_IDLE_MS && threads_count() > count; ms += 10)
        usleep(10000);
    assert_in_range(threads_count(), 1, count);
}

static void an_idle_disk_keeps_one_thread_and_a_loop_without_files_none(void **state)
{
    const int before = threads_count();
    struct loop *client;

    (void)state;
    assert_int_equal(loop_create(&client, LOOP_UV, 256), 0);
    rest(client);
    assert_threads_fall_to(before);
    struct disk *disks = disks_start_hanging(DISKS);
    disks_recover(disks, DISKS);
    assert_threads_fall_to(before + DISKS);
    disks_end(disks, DISKS);
    assert_threads_fall_to(before);
    loop_destroy(client);
}

static void on_log_written(struct loop_op *op)
{
    uint32_t *hung = container_of(op, struct pool_op, op)->left;

    *hung = luv_loop(container_of(op, struct pool_op, op)->loop)->works_busy;
    disks_hang = false;
}

/* A log device beside its rotating disk, or disks that share a loop. */
static void a_file_does_not_wait_behind_the_queues_of_others(void **state)
{
    enum { MORE_FILES = 8 };
    static struct flagged flushes[MORE_FILES][HUNG_OPS];
    struct disk *disk = disks_start_hanging(1);
    uint32_t hung = 0;
    struct pool_op write = {.loop = disk->loop, .left = &hung};

    (void)state;
    for (uint32_t k = 0; k < MORE_FILES; k++) {
        struct loop_file *f = pool_file(disk->loop);
        os_file(f)->is_memory = false;
        for (uint32_t i = 0; i < HUNG_OPS; i++) {
            loop_op_init(&flushes[k][i].op, on_done_stop);
            loop_flush(disk->loop, &flushes[k][i].op, f);
        }
    }
    files_await_hanging(1 + MORE_FILES);
    loop_op_init(&write.op, on_log_written);
    loop_write(disk->loop, &write.op, pool_file(disk->loop), "x", 1, 0);
    loop_run(disk->loop);
    assert_int_equal(hung, (1 + MORE_FILES) * POOL_SHARE);
    disks_recover(disk, 1);
    disks_end(disk, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_nobody_waits_for_is_not_polled),
        cmocka_unit_test(a_loop_takes_its_share_of_the_pool_and_no_more),
        cmocka_unit_test(a_loop_writes_and_ends_while_the_disks_of_all_others_hang),
        cmocka_unit_test(an_idle_disk_keeps_one_thread_and_a_loop_without_files_none),
        cmocka_unit_test(a_file_does_not_wait_behind_the_queues_of_others),
    };

    setenv("UV_THREADPOOL_SIZE", "12", 1); /* 4 * POOL_SHARE */
    int failed = real_run(LOOP_UV, 0);
    return failed + cmocka_run_group_tests_name("pool", tests, NULL, NULL);
}
