/* What a child inherits (io/child.h), and when a poller gives up (io/wait.h). */

#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdint.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "io/child.h"
#include "io/wait.h"

static const char *output_of(const char *const words[])
{
    static char text[4096];
    size_t len = 0;
    ssize_t got;
    int ends[2];

    assert_int_equal(pipe(ends), 0);
    assert_int_equal(child_run(&(struct child_config){words, .output = ends[1]}), 0);
    close(ends[1]);
    while ((got = read(ends[0], text + len, sizeof(text) - 1 - len)) > 0)
        len += (size_t)got;
    close(ends[0]);
    text[len] = '\0';
    return text;
}

static void a_child_has_only_its_three_streams(void **state)
{
    const int fd = open("/dev/zero", O_RDONLY); /* without O_CLOEXEC, as a library might */
    (void)state;

    assert_true(fd > STDERR_FILENO);
    /* The fourth is the directory that ls is reading. */
    assert_string_equal(output_of((const char *[]){"ls", "/proc/self/fd", NULL}), "0\n1\n2\n3\n");
    assert_string_equal(
        output_of((const char *[]){"readlink", "/proc/self/fd/0", "/proc/self/fd/2", NULL}),
        "/dev/null\n/dev/null\n");
    close(fd);
}

static void our_blocked_and_ignored_signals_do_not_protect_a_child(void **state)
{
    sigset_t blocked;
    (void)state;

    sigemptyset(&blocked);
    sigaddset(&blocked, SIGTERM);
    sigprocmask(SIG_BLOCK, &blocked, NULL);
    signal(SIGPIPE, SIG_IGN);
    signal(SIGCHLD, SIG_IGN);
    const char *const terminates[] = {"sh", "-c", "kill -TERM $$", NULL};
    const char *const breaks_pipe[] = {"sh", "-c", "kill -PIPE $$", NULL};
    assert_int_equal(child_run(&(struct child_config){.words = terminates}), 128 + SIGTERM);
    assert_int_equal(child_run(&(struct child_config){.words = breaks_pipe}), 128 + SIGPIPE);
    sigprocmask(SIG_UNBLOCK, &blocked, NULL);
}

/* `skerry demo` blocks SIGCHLD, and learns by it that a node has ended. */
static void a_start_keeps_the_signal_of_an_earlier_childs_end(void **state)
{
    const char *const words[] = {"true", NULL};
    const char *const stays[] = {"sleep", "20", NULL};
    struct child child;
    sigset_t blocked, pending;
    (void)state;

    sigemptyset(&blocked);
    sigaddset(&blocked, SIGCHLD);
    sigprocmask(SIG_BLOCK, &blocked, NULL);
    assert_int_equal(child_run(&(struct child_config){.words = words}), 0);
    assert_int_equal(child_start(&(struct child_config){.words = stays}, &child), 0);
    sigpending(&pending);
    kill(child.pid, SIGKILL);
    child_wait(&child);
    sigprocmask(SIG_UNBLOCK, &blocked, NULL);
    assert_true(sigismember(&pending, SIGCHLD));
}

static void an_exit_code_differs_from_a_missing_program(void **state)
{
    const char *const fails[] = {"sh", "-c", "exit 7", NULL};
    const char *const missing[] = {"/dev/null/program", NULL};
    (void)state;

    assert_int_equal(child_run(&(struct child_config){.words = fails}), 7);
    assert_int_equal(child_run(&(struct child_config){.words = missing}), -ENOTDIR);
}

/* Our death closes the pipe, as child_forget() does. */
static void a_tied_child_ends_when_its_pipe_closes(void **state)
{
    const char *const words[] = {"sleep", "20", NULL};
    struct child child;
    int status;
    (void)state;

    assert_int_equal(
        child_start(&(struct child_config){words, .group = CHILD_OWN_GROUP, .ends_with_us = true},
                    &child),
        0);
    const pid_t pid = child.pid;
    assert_int_equal(getpgid(pid), pid);
    assert_false(child_has_ended(&child, &status));
    child_forget(&child);
    assert_int_equal(waitpid(pid, &status, 0), pid);
    assert_true(WIFSIGNALED(status) && WTERMSIG(status) == SIGTERM);
}

static void a_pollers_limit_includes_the_time_of_the_checks(void **state)
{
    const struct poller poller = poller_start(1, 50);
    int checks = 0;
    (void)state;

    do {
        sleep_ms(20);
        checks++;
    } while (poller_wait(&poller));
    assert_in_range(checks, 1, 3);
    assert_true(monotonic_ms() - poller.start_ms >= 50);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_child_has_only_its_three_streams),
        cmocka_unit_test(our_blocked_and_ignored_signals_do_not_protect_a_child),
        cmocka_unit_test(a_start_keeps_the_signal_of_an_earlier_childs_end),
        cmocka_unit_test(an_exit_code_differs_from_a_missing_program),
        cmocka_unit_test(a_tied_child_ends_when_its_pipe_closes),
        cmocka_unit_test(a_pollers_limit_includes_the_time_of_the_checks),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
