#include "io/child.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <stdint.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/check.h"

static void add_stream(posix_spawn_file_actions_t *files, int ours, int theirs)
{
    if (ours == 0)
        posix_spawn_file_actions_addopen(files, theirs, "/dev/null", O_RDWR, 0);
    else if (ours != theirs)
        posix_spawn_file_actions_adddup2(files, ours, theirs);
}

static void attributes_init(posix_spawnattr_t *attributes, enum child_group group)
{
    static const short group_flags[] = {
        [CHILD_OWN_GROUP] = POSIX_SPAWN_SETPGROUP, [CHILD_OWN_SESSION] = POSIX_SPAWN_SETSID};
    sigset_t signals;

    posix_spawnattr_init(attributes);
    sigemptyset(&signals);
    posix_spawnattr_setsigmask(attributes, &signals);
    sigaddset(&signals, SIGPIPE);
    sigaddset(&signals, SIGTERM);
    posix_spawnattr_setsigdefault(attributes, &signals);
    posix_spawnattr_setflags(
        attributes, (short)(POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF | group_flags[group]));
}

/* If our parent ignored SIGCHLD, the kernel would discard the child's exit code. Otherwise the action
 * is left alone, since setting it would discard a pending SIGCHLD of an earlier child. */
static void keep_exit_codes(void)
{
    struct sigaction action;

    if (sigaction(SIGCHLD, NULL, &action) == 0 && action.sa_handler == SIG_IGN)
        signal(SIGCHLD, SIG_DFL);
}

static int spawn(const struct child_config *config, int input, pid_t *pid)
{
    posix_spawn_file_actions_t files;
    posix_spawnattr_t attributes;

    keep_exit_codes();
    attributes_init(&attributes, config->group);
    posix_spawn_file_actions_init(&files);
    add_stream(&files, input, STDIN_FILENO);
    add_stream(&files, config->output, STDOUT_FILENO);
    add_stream(&files, config->errors, STDERR_FILENO);
    posix_spawn_file_actions_addclosefrom_np(&files, STDERR_FILENO + 1);
    const int error =
        posix_spawnp(pid, config->path != NULL ? config->path : config->words[0], &files,
                     &attributes, (char *const *)(uintptr_t)config->words, environ);
    posix_spawn_file_actions_destroy(&files);
    posix_spawnattr_destroy(&attributes);
    return -error;
}

/* The kernel signals the owner of an O_ASYNC pipe when its last writer is gone. Unlike
 * PR_SET_PDEATHSIG, that needs no fork(), and does not fire when only the starting thread ends. */
static int spawn_tied(const struct child_config *config, struct child *out)
{
    int ends[2];

    if (pipe2(ends, O_CLOEXEC) != 0)
        return -errno;
    const int result = spawn(config, ends[0], &out->pid);
    if (result == 0) {
        fcntl(ends[0], F_SETOWN, out->pid);
        fcntl(ends[0], F_SETSIG, SIGTERM);
        fcntl(ends[0], F_SETFL, O_ASYNC);
        out->tie = ends[1];
    } else {
        close(ends[1]);
    }
    close(ends[0]);
    return result;
}

int child_start(const struct child_config *config, struct child *out)
{
    *out = (struct child){0};
    return config->ends_with_us ? spawn_tied(config, out) : spawn(config, 0, &out->pid);
}

void child_forget(struct child *c)
{
    if (c->tie != 0)
        close(c->tie);
    *c = (struct child){0};
}

static bool reap(struct child *c, int options, int *code)
{
    int status = 0;

    check(c->pid > 0);
    const pid_t ended = (pid_t)TEMP_FAILURE_RETRY(waitpid(c->pid, &status, options));
    if (ended == 0)
        return false;
    *code = ended < 0 ? -errno : WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
    child_forget(c);
    return true;
}

bool child_has_ended(struct child *c, int *code)
{
    return reap(c, WNOHANG, code);
}

int child_wait(struct child *c)
{
    int code = 0;

    reap(c, 0, &code);
    return code;
}

int child_run(const struct child_config *config)
{
    struct child c;
    const int result = child_start(config, &c);

    return result < 0 ? result : child_wait(&c);
}
