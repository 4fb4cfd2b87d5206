#include "io/datagrams.h"

#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <poll.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/pool.h"
#include "io/os.h"

struct datagrams {
    int fd, end_fd; /* `fd` keeps its number: without a socket, it is a copy of `end_fd` */
    bool is_listening;
    pthread_t thread;
    struct loop_addr addr;
    datagrams_answer_fn *answer;
    void *arg;
};

static struct msghdr message_of(struct datagram_path *path, struct iovec *iov, size_t count)
{
    return (struct msghdr){.msg_name = path->name,
                           .msg_namelen = path->name_len,
                           .msg_iov = iov,
                           .msg_iovlen = count,
                           .msg_control = path->control,
                           .msg_controllen = path->control_len};
}

/* The control data say which of our addresses was asked. Sent back as they are, they make it the
 * sender of the answer. */
void datagrams_send(struct datagrams *d, struct datagram_path *path, struct iovec *iov,
                    size_t count)
{
    const struct msghdr msg = message_of(path, iov, count);

    sendmsg(d->fd, &msg, MSG_DONTWAIT | MSG_NOSIGNAL); /* if it is lost, they ask again */
}

static void path_complete(struct datagram_path *path, const struct msghdr *msg)
{
    const struct cmsghdr *info = CMSG_FIRSTHDR(msg); /* we have asked for no other */
    struct sockaddr_in6 peer;

    static_assert(sizeof(peer) <= sizeof(path->name), "it fits");
    memcpy(&peer, path->name, sizeof(peer));
    os_addr(&peer, &path->peer);
    path->name_len = msg->msg_namelen;
    path->control_len = (uint32_t)msg->msg_controllen;
    if (info != NULL && info->cmsg_level == IPPROTO_IPV6)
        memcpy(path->local.ip, CMSG_DATA(info) + offsetof(struct in6_pktinfo, ipi6_addr), 16);
    else if (info != NULL)
        memcpy(path->local.ip + 12, CMSG_DATA(info) + offsetof(struct in_pktinfo, ipi_spec_dst), 4);
}

static void answer_one(struct datagrams *d)
{
    struct datagram_path path = {
        .local = d->addr, .name_len = sizeof(path.name), .control_len = sizeof(path.control)};
    uint8_t in[DATAGRAM_MAX], out[DATAGRAM_MAX];
    struct iovec iov = {in, sizeof(in)};
    struct msghdr msg = message_of(&path, &iov, 1);

    ssize_t len = recvmsg(d->fd, &msg, MSG_DONTWAIT);
    if (len <= 0)
        return;
    path_complete(&path, &msg);
    iov = (struct iovec){
        out, d->answer(d->arg, &path, (struct slice){in, (size_t)len}, out, sizeof(out))};
    if (iov.iov_len > 0)
        datagrams_send(d, &path, &iov, 1);
}

static void *datagrams_main(void *arg)
{
    struct datagrams *d = arg;
    struct pollfd fds[] = {{.fd = d->fd, .events = POLLIN}, {.fd = d->end_fd, .events = POLLIN}};

    while (fds[1].revents == 0) {
        if (poll(fds, 2, -1) > 0 && fds[0].revents != 0)
            answer_one(d);
    }
    return NULL;
}

static int socket_bind(const struct loop_addr *addr)
{
    const int on = 1;
    struct sockaddr_in6 sa;
    socklen_t sa_len = os_sockaddr(addr, &sa);
    bool is_v6 = sa.sin6_family == AF_INET6;
    const int fd = socket(sa.sin6_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);

    if (fd < 0)
        return -errno;
    if (setsockopt(fd, is_v6 ? IPPROTO_IPV6 : IPPROTO_IP, is_v6 ? IPV6_RECVPKTINFO : IP_PKTINFO,
                   &on, sizeof(on)) == 0 &&
        bind(fd, (const struct sockaddr *)&sa, sa_len) == 0)
        return fd;
    const int error = -errno;
    close(fd);
    return error;
}

static void datagrams_stop(struct datagrams *d)
{
    eventfd_t count;

    if (d->is_listening) {
        check(eventfd_write(d->end_fd, 1) == 0);
        pthread_join(d->thread, NULL);
        check(eventfd_read(d->end_fd, &count) == 0);
    }
    d->is_listening = false;
    dup3(d->end_fd, d->fd, O_CLOEXEC);
}

int datagrams_move(struct datagrams *d, const struct loop_addr *addr)
{
    datagrams_stop(d);
    if (addr == NULL)
        return 0;
    const int fd = socket_bind(addr);
    if (fd < 0)
        return fd;
    d->addr = *addr;
    const int result = dup3(fd, d->fd, O_CLOEXEC) < 0
                           ? -errno
                           : -pthread_create(&d->thread, NULL, datagrams_main, d);
    close(fd);
    d->is_listening = result == 0;
    if (result != 0)
        datagrams_stop(d);
    return result;
}

static void datagrams_free(struct datagrams *d)
{
    if (d->fd >= 0)
        close(d->fd);
    if (d->end_fd >= 0)
        close(d->end_fd);
    free(d);
}

int datagrams_open(const struct loop_addr *addr, datagrams_answer_fn *answer, void *arg,
                   struct datagrams **out)
{
    struct datagrams *d = mem_zalloc(sizeof(*d));

    d->answer = answer;
    d->arg = arg;
    d->end_fd = eventfd(0, EFD_CLOEXEC);
    d->fd = d->end_fd < 0 ? -1 : fcntl(d->end_fd, F_DUPFD_CLOEXEC, 0);
    const int result = d->fd < 0 ? -errno : datagrams_move(d, addr);
    if (result < 0)
        datagrams_free(d);
    else
        *out = d;
    return result;
}

void datagrams_close(struct datagrams *d)
{
    datagrams_stop(d);
    datagrams_free(d);
}
