#include "io/errand.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

#include "base/pool.h"
#include "io/os.h"

struct errand {
    pthread_t thread;
    int stop_fd;
    uint32_t (*run)(struct errand *e, void *arg, bool is_last);
    void *arg;

    /* Of the run that is under way. */
    int fd;
    int64_t end_ms;
    bool is_last;
};

static int64_t now_ms(void)
{
    struct timespec now;

    clock_gettime(CLOCK_MONOTONIC, &now);
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

/* For these events of the connection, if there is one. */
static int errand_wait(struct errand *e, short events)
{
    struct pollfd fds[] = {{.fd = e->fd, .events = events},
                           {.fd = e->is_last ? -1 : e->stop_fd, .events = POLLIN}};

    for (int64_t left_ms; (left_ms = e->end_ms - now_ms()) > 0;) {
        if (poll(fds, 2, (int)left_ms) > 0)
            return fds[1].revents != 0 ? -ECANCELED : 0;
    }
    return -ETIMEDOUT;
}

static void errand_hang_up(struct errand *e)
{
    if (e->fd >= 0)
        close(e->fd);
    e->fd = -1;
}

/* ---- The thread ---- */

static uint32_t errand_run(struct errand *e)
{
    e->end_ms = now_ms() + ERRAND_RUN_MS;
    const uint32_t pause_ms = e->run(e, e->arg, e->is_last);
    errand_hang_up(e);
    return pause_ms;
}

static void *errand_main(void *arg)
{
    struct errand *e = arg;

    do {
        const uint32_t pause_ms = errand_run(e);
        check(pause_ms > 0 && pause_ms <= INT32_MAX);
        e->end_ms = now_ms() + pause_ms;
    } while (errand_wait(e, 0) != -ECANCELED);
    e->is_last = true;
    errand_run(e);
    return NULL;
}

int errand_open(uint32_t (*run)(struct errand *e, void *arg, bool is_last), void *arg,
                struct errand **out)
{
    const int stop_fd = eventfd(0, EFD_CLOEXEC);

    if (stop_fd < 0)
        return -errno;
    struct errand *e = mem_zalloc(sizeof(*e));
    *e = (struct errand){.stop_fd = stop_fd, .run = run, .arg = arg, .fd = -1};
    const int result = -pthread_create(&e->thread, NULL, errand_main, e);
    if (result < 0) {
        close(stop_fd);
        free(e);
        return result;
    }
    *out = e;
    return 0;
}

void errand_stop(struct errand *e)
{
    check(eventfd_write(e->stop_fd, 1) == 0);
}

void errand_close(struct errand *e)
{
    errand_stop(e);
    pthread_join(e->thread, NULL);
    close(e->stop_fd);
    free(e);
}

/* ---- Connections ---- */

static int errand_connect_to(struct errand *e, int family, const void *sa, socklen_t sa_len)
{
    int error = 0;
    socklen_t error_len = sizeof(error);

    errand_hang_up(e);
    e->fd = socket(family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (e->fd < 0 || (connect(e->fd, sa, sa_len) != 0 && errno != EINPROGRESS))
        return -errno;
    const int result = errand_wait(e, POLLOUT);
    if (result < 0)
        return result;
    return getsockopt(e->fd, SOL_SOCKET, SO_ERROR, &error, &error_len) == 0 ? -error : -errno;
}

int errand_connect(struct errand *e, const struct loop_addr *addr)
{
    struct sockaddr_in6 sa;
    const socklen_t sa_len = os_sockaddr(addr, &sa);

    return errand_connect_to(e, sa.sin6_family, &sa, sa_len);
}

int errand_connect_unix(struct errand *e, const char *path)
{
    struct sockaddr_un sa = {.sun_family = AF_UNIX};

    if (strlen(path) >= sizeof(sa.sun_path))
        return -ENAMETOOLONG;
    memcpy(sa.sun_path, path, strlen(path) + 1);
    return errand_connect_to(e, AF_UNIX, &sa, sizeof(sa));
}

int errand_send(struct errand *e, const void *buf, size_t len)
{
    for (size_t done = 0; done < len;) {
        const int result = errand_wait(e, POLLOUT);
        if (result < 0)
            return result;
        const ssize_t sent = send(e->fd, (const uint8_t *)buf + done, len - done, MSG_NOSIGNAL);
        if (sent < 0 && errno != EAGAIN)
            return -errno;
        done += sent < 0 ? 0 : (size_t)sent;
    }
    return 0;
}

int errand_receive(struct errand *e, void *buf, size_t len)
{
    for (size_t done = 0; done < len;) {
        const int result = errand_wait(e, POLLIN);
        if (result < 0)
            return result;
        const ssize_t got = recv(e->fd, (uint8_t *)buf + done, len - done, 0);
        if (got == 0)
            return -ECONNRESET;
        if (got < 0 && errno != EAGAIN)
            return -errno;
        done += got < 0 ? 0 : (size_t)got;
    }
    return 0;
}

/* With SO_REUSEADDR, the connections that a dead server has left do not count, and a server that
 * starts just now is not kept from its port. With IP_FREEBIND, an address that the host has lost is
 * judged like any other. */
bool errand_addr_is_free(const struct loop_addr *addr, bool is_udp)
{
    const int on = 1;
    struct sockaddr_in6 sa;
    const socklen_t sa_len = os_sockaddr(addr, &sa);
    const int fd = socket(sa.sin6_family, (is_udp ? SOCK_DGRAM : SOCK_STREAM) | SOCK_CLOEXEC, 0);

    if (fd < 0)
        return false;
    if (!is_udp)
        setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on));
    setsockopt(fd, IPPROTO_IP, IP_FREEBIND, &on, sizeof(on));
    if (sa.sin6_family == AF_INET6)
        setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &on, sizeof(on));
    const bool is_free = bind(fd, (const struct sockaddr *)&sa, sa_len) == 0;
    close(fd);
    return is_free;
}
