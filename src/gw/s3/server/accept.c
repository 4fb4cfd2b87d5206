/*
 * Accepts S3 connections, and gives each to the loop that has the fewest (../README.md, S10).
 *
 * Each loop runs a libmicrohttpd daemon without a listener, and a thread of ours accepts for all of
 * them. If they shared the listener, the loop that wakes first would take a whole burst of
 * connections, and keep them until they close.
 */

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/pool.h"
#include "gw/s3/internal.h"
#include "io/wait.h"

enum {
    SPARE =
        4 * HTTP_GUESTS_SPARE, /* connections beyond the limit, while those that made room close */
    PAUSE_MS = 10,             /* at the limit, or without descriptors */
};

/* A connection on its way to its loop, since libmicrohttpd takes it from no other thread. */
struct arrival {
    struct loop_msg msg;
    struct list link; /* in s3_server.arrivals: a dead loop drops its messages */
    struct s3_carrier *carrier;
    int fd;
    socklen_t peer_len;
    struct sockaddr_storage peer;
};

/* ---- Connections ---- */

/* The one with the fewest connections; of several, the next after `last`. */
static uint32_t carrier_next(struct s3_server *s, uint32_t last)
{
    uint32_t best = 0, fewest = UINT32_MAX;

    for (uint32_t step = 1; step <= s->config.loops_count; step++) {
        const uint32_t i = (last + step) % s->config.loops_count;
        const uint32_t connections = atomic_load(&s->carriers[i].connections);
        if (connections < fewest) {
            fewest = connections;
            best = i;
        }
    }
    return best;
}

void s3_connection_is_gone(struct s3_carrier *c)
{
    atomic_fetch_sub(&c->connections, 1);
    atomic_fetch_sub(&c->server->connections, 1);
}

static void arrival_on_loop(struct loop_msg *msg)
{
    struct arrival *a = container_of(msg, struct arrival, msg);
    struct s3_carrier *c = a->carrier;

    pthread_mutex_lock(&c->server->arrivals_lock);
    list_remove(&a->link);
    pthread_mutex_unlock(&c->server->arrivals_lock);
    /* The library closes a connection that it refuses, and reports that only if it has reported its start. */
    const uint32_t started_count = c->started_count;
    if (MHD_add_connection(c->daemon, a->fd, (struct sockaddr *)&a->peer, a->peer_len) != MHD_YES &&
        c->started_count == started_count)
        s3_connection_is_gone(c);
    free(a);
    s3_pump_soon(c);
}

/* False: newcomers have to wait in the listener's backlog. */
static bool accept_one(struct s3_server *s, int listener, uint32_t *last)
{
    struct sockaddr_storage peer;
    socklen_t len = sizeof(peer);

    if (atomic_load(&s->connections) >= s->config.connections_max + SPARE)
        return false;
    const int fd = accept4(listener, (struct sockaddr *)&peer, &len, SOCK_CLOEXEC | SOCK_NONBLOCK);
    if (fd < 0)
        return errno == EAGAIN || errno == ECONNABORTED;
    *last = carrier_next(s, *last);
    struct s3_carrier *c = &s->carriers[*last];
    atomic_fetch_add(&s->connections, 1);
    atomic_fetch_add(&c->connections, 1);
    struct arrival *a = mem_zalloc(sizeof(*a));
    *a = (struct arrival){
        .msg.run = arrival_on_loop, .carrier = c, .fd = fd, .peer_len = len, .peer = peer};
    list_init(&a->link);
    pthread_mutex_lock(&s->arrivals_lock);
    list_push(&s->arrivals, &a->link);
    pthread_mutex_unlock(&s->arrivals_lock);
    loop_post(c->loop, &a->msg);
    return true;
}

static void *accept_all(void *arg)
{
    struct s3_acceptor *a = arg;
    struct s3_server *s = a->server;
    struct pollfd listener = {.fd = a->fd, .events = POLLIN};
    uint32_t last = 0;

    pthread_setname_np(pthread_self(), "s3.accept");
    while (!atomic_load(&a->is_closing)) {
        if (poll(&listener, 1, -1) > 0 && !accept_one(s, a->fd, &last))
            sleep_ms(PAUSE_MS);
    }
    return NULL;
}

/* ---- Open and close ---- */

/* Connections inherit them from the listener. The kernel asks a silent client each second whether
 * it is still there (s3_change_probed_ms()). */
static void probe_clients(int fd)
{
    const int yes = 1, second = 1, probes = S3_SILENCE_MAX_S;

    setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &second, sizeof(second));
    setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &second, sizeof(second));
    setsockopt(fd, IPPROTO_TCP, TCP_KEEPCNT, &probes, sizeof(probes));
    setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &yes, sizeof(yes));
}

/* A socket has room again when a third of its megabytes have left. Who reads slowly would count as silent before. */
static void limit_unsent(int fd)
{
    const int bytes = 512 << 10;

    setsockopt(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &bytes, sizeof(bytes));
}

int s3_acceptor_start(struct s3_acceptor *a, struct s3_server *s)
{
    probe_clients(a->fd);
    limit_unsent(a->fd);
    a->server = s;
    atomic_store(&a->is_closing, false);
    const int error = -pthread_create(&a->thread, NULL, accept_all, a);
    if (error != 0)
        a->server = NULL;
    return error;
}

void s3_acceptor_stop(struct s3_acceptor *a)
{
    atomic_store(&a->is_closing, true);
    shutdown(a->fd, SHUT_RDWR); /* ends its poll() */
    pthread_join(a->thread, NULL);
    a->server = NULL;
}

static void http_free(struct s3_server *s)
{
    for (struct list *link; (link = list_pop(&s->arrivals)) != NULL;) {
        struct arrival *a = container_of(link, struct arrival, link);
        close(a->fd);
        free(a);
    }
    for (uint32_t i = 0; i < s->config.loops_count && s->carriers[i].daemon != NULL; i++)
        MHD_stop_daemon(s->carriers[i].daemon);
    if (s->farewell != NULL)
        s3_farewell_close(s->farewell);
    if (s->guests != NULL)
        http_guests_close(s->guests);
}

int s3_http_open(struct s3_server *s)
{
    const struct s3_server_config *c = &s->config;
    const struct http_guests_config guests = {.places = c->connections_max,
                                              .address_places = (c->connections_max + 1) / 2,
                                              .turn_ms = S3_SILENCE_MAX_S * 1000};
    int error = http_guests_open(&guests, &s->guests);

    if (error == 0)
        error = s3_farewell_open(&s->farewell);
    for (uint32_t i = 0; i < c->loops_count && error == 0; i++) {
        s->carriers[i].daemon = s3_front_open(&s->carriers[i]);
        error = s->carriers[i].daemon != NULL ? 0 : -ENOMEM;
    }
    if (error == 0)
        error = s3_acceptor_start(&s->fixed, s);
    if (error != 0)
        http_free(s);
    return error;
}

void s3_http_close(struct s3_server *s)
{
    check(s->is_closing);

    s3_acceptor_stop(&s->fixed);
    http_free(s);
}
