#include "kube/csi/program.h"

#include <errno.h>
#include <fcntl.h>
#include <spawn.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

enum { QUOTE_MAX = 600 };

/* Returns its wait status, or -1 with errno. */
static int spawn_and_wait(const char *const *argv, int output_fd)
{
    posix_spawn_file_actions_t actions;
    int status;
    pid_t pid;

    posix_spawn_file_actions_init(&actions);
    posix_spawn_file_actions_addopen(&actions, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
    posix_spawn_file_actions_adddup2(&actions, output_fd, STDOUT_FILENO);
    posix_spawn_file_actions_adddup2(&actions, output_fd, STDERR_FILENO);
    posix_spawn_file_actions_addclosefrom_np(&actions, STDERR_FILENO + 1);
    const int error = posix_spawnp(&pid, argv[0], &actions, NULL, (char *const *)argv, environ);
    posix_spawn_file_actions_destroy(&actions);
    errno = error;
    return error != 0 || TEMP_FAILURE_RETRY(waitpid(pid, &status, 0)) < 0 ? -1 : status;
}

static const char *last_output(struct csi_call *c, int fd)
{
    const off_t end = lseek(fd, 0, SEEK_END);
    char *text = csi_alloc(c, QUOTE_MAX + 1);
    const ssize_t len = pread(fd, text, QUOTE_MAX, end > QUOTE_MAX ? end - QUOTE_MAX : 0);

    for (ssize_t n = 0; n < len; n++) {
        if ((uint8_t)text[n] < ' ')
            text[n] = ' ';
    }
    return len > 0 ? text : "it printed nothing";
}

int csi_program_run(struct csi_call *c, int code_max, const char *const *argv)
{
    const int fd = memfd_create("output", MFD_CLOEXEC);
    int result = 0;

    if (fd < 0)
        return csi_fail_errno(c, "run", argv[0]);
    csi_step(c, "running %s", argv[0]);
    const int status = spawn_and_wait(argv, fd);
    if (status < 0)
        result = csi_fail_errno(c, "run", argv[0]);
    else if (!WIFEXITED(status) || WEXITSTATUS(status) > code_max)
        result = csi_fail(c, GRPC_INTERNAL, "%s failed: %s", argv[0], last_output(c, fd));
    close(fd);
    return result;
}
