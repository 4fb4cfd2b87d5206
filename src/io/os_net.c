#include "io/os.h"

#include <errno.h>
#include <linux/sockios.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/pool.h"
#include "io/shared.h"

enum {
    LISTEN_BACKLOG = 4096,
    CONNECT_SYN_RETRIES = 3, /* a silent host: -ETIMEDOUT after 15 s */
    /* A peer that falls silent while nothing is sent to it is noticed after two minutes, or after
     * ten seconds if its host has restarted. */
    KEEPALIVE_IDLE_S = 10,
    KEEPALIVE_INTERVAL_S = 10,
    KEEPALIVE_PROBES = 11,
};

/* ---- Addresses ---- */

static const uint8_t v4_prefix[12] = {0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff};

static_assert(sizeof(struct sockaddr_in) <= sizeof(struct sockaddr_in6), "one buffer for both");

socklen_t os_sockaddr(const struct loop_addr *a, struct sockaddr_in6 *out)
{
    memset(out, 0, sizeof(*out));
    if (memcmp(a->ip, v4_prefix, sizeof(v4_prefix)) == 0) {
        struct sockaddr_in v4 = {.sin_family = AF_INET, .sin_port = htons(a->port)};
        memcpy(&v4.sin_addr, a->ip + sizeof(v4_prefix), 4);
        memcpy(out, &v4, sizeof(v4));
        return sizeof(v4);
    }
    out->sin6_family = AF_INET6;
    out->sin6_port = htons(a->port);
    memcpy(&out->sin6_addr, a->ip, 16);
    return sizeof(*out);
}

/* No address for anything but IP. */
void os_addr(const struct sockaddr_in6 *sa, struct loop_addr *out)
{
    *out = (struct loop_addr){0};
    if (sa->sin6_family == AF_INET6) {
        out->port = ntohs(sa->sin6_port);
        memcpy(out->ip, &sa->sin6_addr, 16);
    } else if (sa->sin6_family == AF_INET) {
        struct sockaddr_in v4;
        memcpy(&v4, sa, sizeof(v4));
        out->port = ntohs(v4.sin_port);
        memcpy(out->ip, v4_prefix, sizeof(v4_prefix));
        memcpy(out->ip + sizeof(v4_prefix), &v4.sin_addr, 4);
    }
}

static void set_option(int fd, int level, int name, int value)
{
    setsockopt(fd, level, name, &value, sizeof(value));
}

/* ---- Connections ---- */

static bool peer_is_local(const struct os_conn *c)
{
    struct loop_addr own;

    os_conn_local(&c->base, &own);
    return loop_addr_is_loopback(&c->peer) || memcmp(own.ip, c->peer.ip, sizeof(own.ip)) == 0;
}

/* Within a host nothing is congested. A default such as BBR would still pace each send by a timer. */
static void conn_set_options(int fd, bool is_local)
{
    static const char plain[] = "reno"; /* every kernel has it, and allows it */

    if (is_local)
        setsockopt(fd, IPPROTO_TCP, TCP_CONGESTION, plain, sizeof(plain) - 1);
    set_option(fd, IPPROTO_TCP, TCP_NODELAY, 1);
    set_option(fd, SOL_SOCKET, SO_KEEPALIVE, 1);
    set_option(fd, IPPROTO_TCP, TCP_KEEPIDLE, KEEPALIVE_IDLE_S);
    set_option(fd, IPPROTO_TCP, TCP_KEEPINTVL, KEEPALIVE_INTERVAL_S);
    set_option(fd, IPPROTO_TCP, TCP_KEEPCNT, KEEPALIVE_PROBES);
}

struct os_conn *os_conn_new(struct os_loop *l, int fd, const struct sockaddr_in6 *peer)
{
    struct os_conn *c = mem_zalloc(sizeof(*c));

    c->base.loop = &l->base;
    c->fd = fd;
    os_addr(peer, &c->peer);
    if (peer->sin6_family != AF_UNIX) {
        c->is_local = peer_is_local(c);
        conn_set_options(fd, c->is_local);
    }
    list_init(&c->link);
    list_push(&l->conns, &c->link);
    return c;
}

void os_conn_free(struct os_conn *c)
{
    if (c->fd >= 0)
        close(c->fd);
    list_remove(&c->link);
    free(c);
}

void os_conn_peer(const struct loop_conn *base, struct loop_addr *out)
{
    *out = ((const struct os_conn *)base)->peer;
}

void os_conn_local(const struct loop_conn *base, struct loop_addr *out)
{
    struct sockaddr_in6 name = {0};
    socklen_t len = sizeof(name);

    getsockname(((const struct os_conn *)base)->fd, (struct sockaddr *)&name, &len);
    os_addr(&name, out);
}

bool os_conn_is_over(const struct loop_conn *base)
{
    return shared_is_over(((const struct os_conn *)base)->fd);
}

bool os_conn_is_local(const struct loop_conn *base)
{
    return ((const struct os_conn *)base)->is_local;
}

uint32_t os_conn_unread(const struct loop_conn *base)
{
    int bytes = 0;

    return ioctl(((const struct os_conn *)base)->fd, FIONREAD, &bytes) == 0 ? (uint32_t)bytes : 0;
}

uint32_t os_conn_unacknowledged(const struct loop_conn *base)
{
    int bytes = 0;

    return ioctl(((const struct os_conn *)base)->fd, SIOCOUTQ, &bytes) == 0 ? (uint32_t)bytes
                                                                            : UINT32_MAX;
}

/* Before anything is sent, the kernel counts the time since the last sending from the handshake. */
uint64_t os_conn_age_ns(const struct loop_conn *base)
{
    struct tcp_info info = {0};
    socklen_t len = sizeof(info);

    if (getsockopt(((const struct os_conn *)base)->fd, IPPROTO_TCP, TCP_INFO, &info, &len) != 0)
        return 0; /* a unix socket */
    return info.tcpi_last_data_sent * NS_PER_MS;
}

static void conn_on_moved(struct loop_msg *msg)
{
    struct os_conn *c = container_of(msg, struct os_conn, moved);

    list_push(&os_loop(c->base.loop)->conns, &c->link);
}

/* Only the other loop's own thread may touch its list of connections. So a message carries the
 * connection over, ahead of the message by which the caller announces it. */
void os_conn_move(struct loop_conn *base, struct loop *to)
{
    struct os_conn *c = os_conn(base);

    check(c->recv == NULL && c->send == NULL && !c->is_closing);
    list_remove(&c->link);
    c->base.loop = to;
    c->moved.run = conn_on_moved;
    loop_post(to, &c->moved);
}

int os_conn_release(struct loop_conn *base)
{
    struct os_conn *c = os_conn(base);
    int fd = c->fd;

    check(c->recv == NULL && c->send == NULL && !c->is_closing && c->watch == NULL);
    c->fd = -1;
    os_conn_free(c);
    return fd;
}

bool os_conn_is_moved(const struct loop_msg *msg)
{
    return msg->run == conn_on_moved;
}

void os_conn_take_moved(struct loop_msg *msg)
{
    conn_on_moved(msg);
}

void os_socket_end(int fd)
{
    shutdown(fd, SHUT_RDWR);
    close(fd);
}

void os_conn_end_moved(struct loop_msg *msg)
{
    struct os_conn *c = container_of(msg, struct os_conn, moved);

    os_socket_end(c->fd);
    free(c);
}

/* Errors by ICMP are kept in a queue of the socket (Linux 5.8 and later). */
static void keep_icmp(int fd, const struct sockaddr_in6 *peer, int keep)
{
    if (peer->sin6_family == AF_INET6)
        set_option(fd, IPPROTO_IPV6, IPV6_RECVERR, keep);
    else
        set_option(fd, IPPROTO_IP, IP_RECVERR, keep);
}

int os_connect_socket(const struct loop_addr *from, const struct loop_addr *addr, int flags,
                      struct sockaddr_in6 *sa, socklen_t *sa_len)
{
    *sa_len = os_sockaddr(addr, sa);
    int fd = socket(sa->sin6_family, SOCK_STREAM | SOCK_CLOEXEC | flags, 0);

    if (fd < 0)
        return -errno;
    if (from != NULL) {
        struct sockaddr_in6 source;
        const socklen_t source_len = os_sockaddr(from, &source);
        set_option(fd, IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, 1);
        if (bind(fd, (const struct sockaddr *)&source, source_len) != 0) {
            const int error = -errno;
            close(fd);
            return error;
        }
    }
    set_option(fd, IPPROTO_TCP, TCP_SYNCNT, CONNECT_SYN_RETRIES);
    keep_icmp(fd, sa, 1);
    return fd;
}

static bool is_connected_to_itself(int fd, const struct sockaddr_in6 *peer)
{
    struct sockaddr_in6 name;
    struct loop_addr a, b;
    socklen_t name_len = sizeof(name);

    if (getsockname(fd, (struct sockaddr *)&name, &name_len) != 0)
        return false;
    os_addr(&name, &a);
    os_addr(peer, &b);
    return loop_addr_equal(&a, &b);
}

int os_connect_result(int fd, const struct sockaddr_in6 *peer, int result)
{
    struct msghdr msg = {0};

    if (result == -ECONNREFUSED && recvmsg(fd, &msg, MSG_ERRQUEUE | MSG_DONTWAIT) >= 0)
        return -EHOSTUNREACH;
    if (result != 0)
        return result;
    keep_icmp(fd, peer, 0); /* with it, a connection would not survive what passes */
    return is_connected_to_itself(fd, peer) ? -ECONNREFUSED : 0;
}

/* ---- Listeners ---- */

static struct loop_listener *listener_new(struct loop *l, int fd, const char *path)
{
    struct os_listener *s = mem_zalloc(sizeof(*s));

    s->base.loop = l;
    s->fd = fd;
    s->path = path == NULL ? NULL : mem_strdup(path);
    list_init(&s->link);
    list_push(&os_loop(l)->listeners, &s->link);
    return &s->base;
}

void os_listener_free(struct os_listener *s)
{
    if (s->fd >= 0)
        close(s->fd);
    list_remove(&s->link);
    free(s->path);
    free(s);
}

static int listen_on(int fd, const struct sockaddr_in6 *sa, socklen_t sa_len,
                     struct loop_addr *bound)
{
    struct sockaddr_in6 name;
    socklen_t name_len = sizeof(name);

    set_option(fd, SOL_SOCKET, SO_REUSEADDR, 1);
    if (sa->sin6_family == AF_INET6)
        set_option(fd, IPPROTO_IPV6, IPV6_V6ONLY, 0);
    if (bind(fd, (const struct sockaddr *)sa, sa_len) != 0 || listen(fd, LISTEN_BACKLOG) != 0 ||
        getsockname(fd, (struct sockaddr *)&name, &name_len) != 0)
        return -errno;
    if (bound != NULL)
        os_addr(&name, bound);
    return 0;
}

int os_listen(struct loop *l, const struct loop_addr *addr, struct loop_listener **out,
              struct loop_addr *bound)
{
    struct sockaddr_in6 sa;
    socklen_t sa_len = os_sockaddr(addr, &sa);
    int fd = socket(sa.sin6_family, SOCK_STREAM | SOCK_CLOEXEC, 0);

    if (fd < 0)
        return -errno;
    int err = listen_on(fd, &sa, sa_len, bound);
    if (err != 0) {
        close(fd);
        return err;
    }
    *out = listener_new(l, fd, NULL);
    return 0;
}

/* 0: nothing is in the way any more. A socket file without a listener was left behind by a dead
 * process. */
static int unix_clear(const struct sockaddr_un *sa)
{
    struct stat st;

    if (lstat(sa->sun_path, &st) != 0)
        return errno == ENOENT ? 0 : -errno;
    if (!S_ISSOCK(st.st_mode))
        return -EEXIST;
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0)
        return -errno;
    int err = connect(fd, (const struct sockaddr *)sa, sizeof(*sa)) == 0 ? 0 : -errno;
    close(fd);
    if (err != -ECONNREFUSED)
        return -EADDRINUSE;
    return unlink(sa->sun_path) == 0 ? 0 : -errno;
}

int os_listen_unix(struct loop *l, const char *path, struct loop_listener **out)
{
    struct sockaddr_un sa = {.sun_family = AF_UNIX};

    if (strlen(path) >= sizeof(sa.sun_path))
        return -ENAMETOOLONG;
    memcpy(sa.sun_path, path, strlen(path) + 1);
    int err = unix_clear(&sa);
    if (err != 0)
        return err;
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return -errno;
    /* The file gets the socket's mode without the bits of the umask, which chmod() gives back. So its
     * mode is never wider than this. */
    if (fchmod(fd, 0660) != 0 || bind(fd, (const struct sockaddr *)&sa, sizeof(sa)) != 0 ||
        chmod(path, 0660) != 0 || listen(fd, LISTEN_BACKLOG) != 0) {
        err = -errno;
        close(fd);
        return err;
    }
    *out = listener_new(l, fd, path);
    return 0;
}
