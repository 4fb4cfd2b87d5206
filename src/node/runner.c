/*
 * Starts, reaps and stops the worker process of a background job (jobs.c chooses the job). The
 * process runs a command of this program, and gets SIGTERM if the node dies. A *rest* is the
 * back-off before a job's next run, which doubles each time up to a limit.
 */

#include "node/internal.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "base/log.h"
#include "base/text.h"

enum { REST_S_MIN = 2, STOP_MS = 2000, STOP_LOOK_MS = 10 };

const struct map *runner_map_if_leading(struct node *n)
{
    struct raft_core_status raft;

    meta_group(n->meta, &raft);
    return raft.leader == n->identity.node ? meta_map(n->meta) : NULL;
}

/* ---- Rests ---- */

uint64_t runner_now_s(void)
{
    struct timespec t;

    clock_gettime(CLOCK_MONOTONIC, &t);
    return (uint64_t)t.tv_sec;
}

struct runner_rest *runner_rest_of(struct runner *r, uint32_t subject)
{
    for (struct runner_rest *rest = r->rests; rest < r->rests + COUNT_OF(r->rests); rest++) {
        if (rest->subject == subject)
            return rest;
    }
    return NULL;
}

/* If there are too many, the one that is due first is forgotten. */
static struct runner_rest *rest_make(struct runner *r)
{
    struct runner_rest *first = r->rests;

    for (struct runner_rest *rest = r->rests; rest < r->rests + COUNT_OF(r->rests); rest++)
        first = rest->end_s < first->end_s ? rest : first;
    *first = (struct runner_rest){.subject = r->subject};
    return first;
}

void runner_rest(struct runner *r, uint32_t most_s)
{
    struct runner_rest *rest = runner_rest_of(r, r->subject);

    if (rest == NULL)
        rest = rest_make(r);
    rest->len_s = rest->len_s == 0 ? REST_S_MIN : 2 * rest->len_s;
    rest->len_s = rest->len_s < most_s ? rest->len_s : most_s;
    rest->end_s = runner_now_s() + rest->len_s;
}

/* ---- The process ---- */

/* It gets no disk and no listener of ours, which would outlive us. */
static int spawn(const char *const words[], int input, int output, pid_t *out)
{
    posix_spawn_file_actions_t files;
    posix_spawnattr_t attributes;
    sigset_t none;

    signal(SIGCHLD, SIG_DFL); /* whoever started us may have ignored it */
    sigemptyset(&none);
    posix_spawnattr_init(&attributes);
    posix_spawnattr_setsigmask(&attributes, &none);
    posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK);
    posix_spawn_file_actions_init(&files);
    posix_spawn_file_actions_adddup2(&files, input, STDIN_FILENO);
    posix_spawn_file_actions_addopen(&files, STDERR_FILENO, "/dev/null", O_WRONLY, 0);
    posix_spawn_file_actions_adddup2(&files, output >= 0 ? output : STDERR_FILENO, STDOUT_FILENO);
    posix_spawn_file_actions_addclosefrom_np(&files, STDERR_FILENO + 1);
    const int error = posix_spawn(out, "/proc/self/exe", &files, &attributes,
                                  (char *const *)(uintptr_t)words, environ);
    posix_spawn_file_actions_destroy(&files);
    posix_spawnattr_destroy(&attributes);
    return -error;
}

/* The kernel signals the reader of a pipe whose writer is gone: so it ends with us, also if we are killed. */
static int spawn_tied(const char *const words[], int output, struct runner *r)
{
    int ends[2];
    pid_t pid;

    if (pipe2(ends, O_CLOEXEC) != 0)
        return -errno;
    const int result = spawn(words, ends[0], output, &pid);
    if (result == 0) {
        fcntl(ends[0], F_SETOWN, pid);
        fcntl(ends[0], F_SETSIG, SIGTERM);
        fcntl(ends[0], F_SETFL, O_ASYNC);
        r->pid = pid;
        r->tie = ends[1];
    } else {
        close(ends[1]);
    }
    close(ends[0]);
    return result;
}

int runner_start(struct runner *r, uint32_t subject, const char *name, const char *const words[])
{
    int ends[2];

    r->subject = subject;
    str_copy(r->name, sizeof(r->name), name);
    if (r->stuck_s == 0)
        return spawn_tied(words, -1, r);
    if (pipe2(ends, O_CLOEXEC | O_NONBLOCK) != 0)
        return -errno;
    const int result = spawn_tied(words, ends[1], r);
    close(ends[1]);
    if (result != 0)
        close(ends[0]);
    r->output = ends[0];
    r->heard_s = runner_now_s();
    return result;
}

bool runner_is_stuck(struct runner *r, uint64_t now_s)
{
    char output[4096];

    if (r->pid == 0 || r->stuck_s == 0)
        return false;
    if (read(r->output, output, sizeof(output)) > 0)
        r->heard_s = now_s;
    return now_s > r->heard_s + r->stuck_s;
}

static void forget_process(struct runner *r)
{
    close(r->tie);
    if (r->stuck_s != 0)
        close(r->output);
    r->pid = 0;
}

static bool reap(struct runner *r, int *code)
{
    int status = 0;

    if (waitpid(r->pid, &status, WNOHANG) == 0)
        return false;
    forget_process(r);
    *code = WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
    return true;
}

bool runner_has_ended(struct runner *r, int *code)
{
    return r->pid != 0 && reap(r, code);
}

static bool ends_on(struct runner *r, int signal_number)
{
    const struct timespec moment = {.tv_nsec = STOP_LOOK_MS * 1000000L};
    int code;

    kill(r->pid, signal_number);
    for (uint32_t ms = 0; ms < STOP_MS; ms += STOP_LOOK_MS) {
        if (reap(r, &code))
            return true;
        nanosleep(&moment, NULL);
    }
    return false;
}

/* It is asked first, since it may have to make an image writable again. One that hangs in the kernel,
 * as on a dead mount, is left behind: once killed, it runs no more code. */
void runner_stop(struct runner *r)
{
    if (r->pid == 0 || ends_on(r, SIGTERM) || ends_on(r, SIGKILL))
        return;
    log_warn("node", "the worker of %s was killed, but has not ended pid=%d", r->name, (int)r->pid);
    forget_process(r);
}
