#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/pool.h"
#include "gw/s3/internal.h"

/*
 * Lingering close for S3 connections that got their response before the client had sent its whole
 * body. If we closed such a connection at once, the kernel would answer further data with a reset,
 * and the client might never read why it was refused. So a thread reads and discards the data for a
 * while.
 */

enum {
    PLACES = 64, /* for one more, the connection is closed at once */
    PATIENCE_MS = 2000,
    BYTES_MAX = 16 << 20,
};

struct leaving {
    uint64_t until_ms;
    size_t read;
};

struct s3_farewell {
    pthread_t thread;
    int pipe[2]; /* sockets come through it; its end is the thread's */
    uint32_t count;
    struct leaving leaving[PLACES];
    struct pollfd fds[PLACES + 1]; /* the pipe is the last one */
};

/* False: it is over. */
static bool read_on(struct leaving *l, int fd)
{
    static char nowhere[64 << 10];
    ssize_t len = recv(fd, nowhere, sizeof(nowhere), MSG_DONTWAIT);

    if (len > 0)
        l->read += (size_t)len;
    return len > 0 ? l->read < BYTES_MAX : len < 0 && (errno == EAGAIN || errno == EINTR);
}

static void look_at_all(struct s3_farewell *f)
{
    const uint64_t now_ms = s3_clock_ms();

    for (uint32_t i = f->count; i-- > 0;) {
        bool goes_on = f->fds[i].revents == 0 || read_on(&f->leaving[i], f->fds[i].fd);
        if (goes_on && now_ms < f->leaving[i].until_ms)
            continue;
        close(f->fds[i].fd);
        f->count--;
        f->fds[i] = f->fds[f->count];
        f->leaving[i] = f->leaving[f->count];
    }
}

/* False: there will be no more. */
static bool take_new(struct s3_farewell *f)
{
    int fd;

    if (read(f->pipe[0], &fd, sizeof(fd)) != sizeof(fd))
        return false;
    if (f->count == PLACES) {
        close(fd);
        return true;
    }
    f->fds[f->count] = (struct pollfd){.fd = fd, .events = POLLIN};
    f->leaving[f->count++] = (struct leaving){.until_ms = s3_clock_ms() + PATIENCE_MS};
    return true;
}

static void *run(void *arg)
{
    struct s3_farewell *f = arg;
    bool is_open = true;

    while (is_open) {
        struct pollfd *news = &f->fds[f->count];
        *news = (struct pollfd){.fd = f->pipe[0], .events = POLLIN};
        int ready = poll(f->fds, f->count + 1, f->count > 0 ? PATIENCE_MS / 10 : -1);
        bool has_news = ready > 0 && news->revents != 0;
        if (ready >= 0)
            look_at_all(f);
        if (has_news)
            is_open = take_new(f);
    }
    while (f->count > 0)
        close(f->fds[--f->count].fd);
    return NULL;
}

int s3_farewell_open(struct s3_farewell **out)
{
    struct s3_farewell *f = mem_zalloc(sizeof(*f));

    if (pipe2(f->pipe, O_CLOEXEC) != 0) {
        int error = -errno;
        free(f);
        return error;
    }
    int error = pthread_create(&f->thread, NULL, run, f);
    if (error == 0) {
        *out = f;
        return 0;
    }
    close(f->pipe[0]);
    close(f->pipe[1]);
    free(f);
    return -error;
}

void s3_farewell_close(struct s3_farewell *f)
{
    close(f->pipe[1]);
    pthread_join(f->thread, NULL);
    close(f->pipe[0]);
    free(f);
}

void s3_farewell_say(struct s3_farewell *f, int fd)
{
    int own = fcntl(fd, F_DUPFD_CLOEXEC, 0);

    if (own < 0)
        return;
    shutdown(own, SHUT_WR); /* the answer is over */
    if (write(f->pipe[1], &own, sizeof(own)) != sizeof(own))
        close(own);
}
