/* Work that is done aside (io/aside.h), over both real back ends. */

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cmocka.h>

#include "io/aside.h"
#include "io/os.h"
#include "io/wait.h"

static const char path[] = "./test_io_aside.f";

static struct {
    struct loop *home;
    struct aside aside;
    struct loop_timer tick, carried;
    struct loop_file *file;
    struct loop_op op;
    atomic_uint ticks;
    atomic_bool home_turns;
    bool has_written, is_done;
} w;

static atomic_int hanging_fd = -1;
static atomic_uint hang_ticks;

/* Replaces the C library's. It hangs until the home loop has turned for a while. */
int close(int fd)
{
    check(fd != hanging_fd || gettid() != getpid()); /* the home has the first thread */
    while (fd == hanging_fd && w.ticks < hang_ticks)
        sleep_ms(1);
    if (fd == hanging_fd) {
        sleep_ms(100);
        hanging_fd = -1;
    }
    return (int)syscall(SYS_close, fd);
}

static void on_tick(struct loop_timer *t)
{
    if (++w.ticks == hang_ticks)
        loop_stop(w.home);
    loop_timer_start(w.home, t, loop_now(w.home) + NS_PER_MS);
}

/* Aside, it gives the home time to go on too early. */
static void on_written(struct loop_op *op)
{
    const unsigned until = w.ticks + 5;

    while (op->loop != w.home && w.home_turns && w.ticks < until)
        sleep_ms(1);
    w.has_written = op->result == 1;
    if (w.is_done)
        loop_stop(w.home);
}

static void on_carried(struct loop_timer *t)
{
    (void)t;
    check(w.is_done);
    loop_write(w.home, &w.op, w.file, "y", 1, 1);
}

/* It blocks until its home has turned, and ends while a write and a timer are under way. */
static void work_run(struct aside *a)
{
    check(a->loop->backend == w.home->backend);
    while (w.ticks < 5)
        sleep_ms(1);
    check(loop_file_open(a->loop, path, LOOP_FILE_WRITE | LOOP_FILE_CREATE | LOOP_FILE_LOCK,
                         &w.file) == 0);
    loop_op_init(&w.op, on_written);
    loop_write(a->loop, &w.op, w.file, "x", 1, 0);
    loop_timer_start(a->loop, &w.carried, UINT64_MAX - 1);
    aside_end(a);
}

static void work_done(struct aside *a)
{
    (void)a;
    check(w.has_written && loop_timer_is_running(&w.carried));
    aside_bring_file(w.home, w.file);
    w.is_done = true;
    loop_timer_start(w.home, &w.carried, 0); /* it is in the home's heap, or this aborts */
}

static void begin(enum loop_kind kind)
{
    memset(&w, 0, sizeof(w));
    hang_ticks = 0;
    if (loop_create(&w.home, kind, 8) < 0)
        skip();
    loop_timer_init(&w.tick, on_tick);
    loop_timer_init(&w.carried, on_carried);
    on_tick(&w.tick);
    w.aside = (struct aside){.run = work_run, .done = work_done};
    assert_int_equal(aside_start(&w.aside, w.home, "aside"), 0);
}

static void check_life(enum loop_kind kind)
{
    struct loop_file *again;

    begin(kind);
    w.home_turns = true;
    loop_run(w.home);
    assert_true(w.has_written && list_empty(&os_loop(w.home)->ends));
    assert_int_equal(loop_file_size(w.file), 2);

    hang_ticks = w.ticks + 5;
    hanging_fd = os_file(w.file)->fd;
    loop_file_close(w.file);
    loop_run(w.home);
    assert_int_equal(loop_file_open(w.home, path, LOOP_FILE_LOCK, &again), 0);
    assert_int_equal(loop_unlink(w.home, path), 0);
    loop_destroy(w.home);
}

static void neither_the_work_nor_closing_its_file_blocks_the_home(void **state)
{
    (void)state;
    check_life(LOOP_UV);
    check_life(LOOP_URING);
}

static void a_home_that_halts_ends_the_work_and_closes_its_files(void **state)
{
    struct loop *other;
    struct loop_file *again;
    (void)state;

    begin(LOOP_AUTO);
    w.ticks = 5;
    while (atomic_load(&os_loop(w.home)->inbox) == NULL)
        sleep_ms(1);
    loop_halt(w.home);
    aside_deinit(&w.aside);
    assert_false(w.is_done || loop_timer_is_running(&w.carried));
    assert_int_equal(loop_create(&other, LOOP_AUTO, 8), 0);
    assert_int_equal(loop_file_open(other, path, LOOP_FILE_LOCK, &again), 0);
    assert_int_equal(loop_unlink(other, path), 0);
    loop_destroy(other);
    loop_destroy(w.home);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(neither_the_work_nor_closing_its_file_blocks_the_home),
        cmocka_unit_test(a_home_that_halts_ends_the_work_and_closes_its_files),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
