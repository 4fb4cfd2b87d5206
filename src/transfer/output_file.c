#include "transfer/output_file.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "host/path.h"

/* ---- Writing ---- */

static int write_problem(const struct output_file *f, struct problem *p)
{
    const int error = errno;

    problem_set(p, PROBLEM_FAILED, "write_failed", "cannot write to %.200s: %s",
                f->path != NULL ? f->path : "standard output", strerror(error));
    if (error == EPIPE)
        problem_why(p, "the reader has closed the pipe");
    return -1;
}

/* Returns how many bytes are sure to fit into a pipe that poll() has found ready. */
static size_t pipe_room(int pipe)
{
    int queued;
    const int room =
        ioctl(pipe, FIONREAD, &queued) == 0 && queued == 0 ? fcntl(pipe, F_GETPIPE_SZ) : 0;

    return room > 0 ? (size_t)room : PIPE_BUF;
}

/* Writes to an output that poll() has found ready, without waiting for its reader. */
static ssize_t write_some(const struct output_file *f, const void *data, size_t len)
{
    if (f->is_socket)
        return send(f->file, data, len, MSG_DONTWAIT);
    const size_t room = f->is_blocking_pipe ? pipe_room(f->file) : len;
    return write(f->file, data, len < room ? len : room);
}

static int write_all(struct output_file *f, const void *data, size_t len, struct problem *p)
{
    const uint8_t *at = data;

    while (len > 0) {
        if (image_io_await_file(f->io, f->file, POLLOUT, p) < 0)
            return -1;
        const ssize_t n = write_some(f, at, len);
        if (n < 0 && errno != EINTR && errno != EAGAIN)
            return write_problem(f, p);
        at += n > 0 ? n : 0;
        len -= n > 0 ? (size_t)n : 0;
    }
    return 0;
}

static int write_zeros(struct output_file *f, uint64_t len, struct problem *p)
{
    static const uint8_t zeros[IMAGE_PIECE];

    if (f->has_holes)
        return lseek(f->file, (off_t)len, SEEK_CUR) >= 0 ? 0 : write_problem(f, p);
    while (len > 0) {
        const size_t some = len < sizeof(zeros) ? (size_t)len : sizeof(zeros);
        if (write_all(f, zeros, some, p) < 0)
            return -1;
        len -= some;
    }
    return 0;
}

int output_file_write(struct output_file *f, const void *data, uint64_t len, struct problem *p)
{
    return data != NULL ? write_all(f, data, (size_t)len, p) : write_zeros(f, len, p);
}

/* ---- Opening and closing ---- */

/* Writes to a full pipe must not block. Other processes may share stdout's flags, so a pipe is
 * reopened with O_NONBLOCK. That fails if the pipe belongs to another user, as under sudo. */
static int open_standard_output(struct output_file *f, struct problem *p)
{
    struct stat st;

    f->file = STDOUT_FILENO;
    const bool is_known = fstat(f->file, &st) == 0;
    f->is_socket = is_known && S_ISSOCK(st.st_mode);
    if (is_known && S_ISFIFO(st.st_mode)) {
        const int pipe = open("/proc/self/fd/1", O_WRONLY | O_NONBLOCK | O_CLOEXEC);
        f->file = pipe >= 0 ? pipe : f->file;
        f->is_blocking_pipe = pipe < 0;
    }
    if (!isatty(f->file))
        return 0;
    problem_set(p, PROBLEM_USAGE, "is_a_terminal", "standard output is a terminal");
    problem_action(p, "name a file, or use a pipe: … - | COMMAND");
    return -1;
}

static int check_empty(const struct output_file *f, struct problem *p)
{
    char what[DISK_HOLDS_MAX];

    if (device_holds(f->path, what, p) < 0)
        return -1;
    if (what[0] == '\0')
        return 0;
    problem_set(p, PROBLEM_SAFETY, "not_empty", "%.200s is not empty", f->path);
    problem_why(p, "it holds %s, which would be overwritten", what);
    problem_action(p, "choose another device, or use --yes to overwrite the data");
    return -1;
}

/* Checks a block device before the first write, so that one that is too small or not empty keeps
 * its data. */
static int check_device(struct output_file *f, struct problem *p)
{
    const off_t size = lseek(f->file, 0, SEEK_END);

    if (size < 0 || lseek(f->file, 0, SEEK_SET) != 0)
        return write_problem(f, p);
    if (f->is_diff || (uint64_t)size >= f->size)
        return f->overwrites ? 0 : check_empty(f, p);
    problem_set(p, PROBLEM_USAGE, "too_small", "%.200s is smaller than the image", f->path);
    problem_why(p, "it has %lld bytes, and the image %llu", (long long)size,
                (unsigned long long)f->size);
    return -1;
}

/* Waits for a reader while the event loop runs: a silent client would lose its read snapshot. */
static int open_fifo(struct output_file *f, struct problem *p)
{
    enum { RETRY_MS = 20 };

    while ((f->file = open(f->path, O_WRONLY | O_NONBLOCK | O_CLOEXEC)) < 0 && errno == ENXIO) {
        if (image_io_rest(f->io, RETRY_MS, p) < 0)
            return -1;
    }
    return f->file < 0 ? write_problem(f, p) : 0;
}

/* Opens the output. An existing regular file is never overwritten, but an existing device or named
 * pipe is a valid destination. */
static int open_file(struct output_file *f, struct problem *p)
{
    struct stat st;

    if (f->path == NULL)
        return open_standard_output(f, p);
    if (stat(f->path, &st) != 0 || S_ISREG(st.st_mode)) {
        f->file = partial_file_create(&f->partial, f->path, p);
        return f->file < 0 ? -1 : 0;
    }
    if (S_ISFIFO(st.st_mode) && f->io != NULL)
        return open_fifo(f, p);
    f->file = open(f->path, O_WRONLY | O_CLOEXEC | (S_ISBLK(st.st_mode) ? O_EXCL : 0));
    if (f->file < 0 && errno == EBUSY) {
        problem_set(p, PROBLEM_SAFETY, "in_use", "%.200s is in use", f->path);
        problem_why(p, "it is mounted, or a node or another program has it open");
        return -1;
    }
    if (f->file < 0)
        return problem_set(p, PROBLEM_FAILED, "no_file", "cannot open %.200s: %s", f->path,
                           strerror(errno));
    if (S_ISFIFO(st.st_mode))
        fcntl(f->file, F_SETFL, O_NONBLOCK);
    return S_ISBLK(st.st_mode) ? check_device(f, p) : 0;
}

bool output_file_is_stdout(const struct output_file *f)
{
    struct stat named, out;

    if (f->path == NULL)
        return true;
    return stat(f->path, &named) == 0 && fstat(STDOUT_FILENO, &out) == 0 &&
           named.st_dev == out.st_dev && named.st_ino == out.st_ino;
}

static bool file_may_have_holes(const struct output_file *f)
{
    struct stat st;
    const int flags = fcntl(f->file, F_GETFL);

    return !f->is_diff && fstat(f->file, &st) == 0 && S_ISREG(st.st_mode) && st.st_size == 0 &&
           (flags & O_APPEND) == 0;
}

int output_file_open(struct output_file *f, struct problem *p)
{
    if (open_file(f, p) < 0)
        return -1;
    f->has_holes = file_may_have_holes(f);
    return 0;
}

int output_file_close(struct output_file *f, struct problem *p)
{
    if (f->has_holes && ftruncate(f->file, (off_t)f->size) != 0)
        return write_problem(f, p);
    if (fsync(f->file) != 0 && errno != EINVAL && errno != EROFS)
        return write_problem(f, p);
    if (f->path != NULL && close(f->file) != 0)
        return write_problem(f, p);
    if (!f->partial.is_made)
        return 0;
    if (partial_file_finish(&f->partial, p) < 0)
        return -1;
    manifest_remove_sidecar(f->path); /* left by an earlier file of this name */
    return 0;
}
