/*
 * Accepts S3 connections, assigns each to a *worker* (an HTTP thread), and assigns each request to
 * an event loop (../README.md, S10).
 *
 * Each worker is a libmicrohttpd daemon without a listener, and our own thread accepts for all of
 * them. In the library's thread pool, the thread that wakes first would take a whole burst of
 * connections, and keep them until they close.
 */

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>

#include "base/crc32c.h"
#include "base/prng.h"
#include "gw/s3/internal.h"
#include "io/wait.h"

enum {
    SPARE =
        4 * HTTP_GUESTS_SPARE, /* connections beyond the limit, while those that made room close */
    PAUSE_MS = 10,             /* at the limit, or without descriptors */
};

/* ---- Requests ---- */

static bool is_ordered_by_path(const char *method, const char *query)
{
    return strcmp(method, "GET") != 0 && strcmp(method, "HEAD") != 0 &&
           strstr(query, "partNumber=") == NULL;
}

struct s3_carrier *s3_carrier_for(const struct s3_worker *w, const char *method, const char *uri)
{
    struct s3_server *s = w->server;
    const size_t path_len = strcspn(uri, "?");

    if (!is_ordered_by_path(method, uri + path_len))
        return w->carrier;
    return &s->carriers[mix64(crc32c(0, uri, path_len)) % s->config.loops_count];
}

/* ---- Connections ---- */

/* The one with the fewest connections; of several, the next after `last`. */
static uint32_t worker_next(struct s3_server *s, uint32_t last)
{
    uint32_t best = 0, fewest = UINT32_MAX;

    for (uint32_t step = 1; step <= s->config.workers; step++) {
        const uint32_t i = (last + step) % s->config.workers;
        const uint32_t connections = atomic_load(&s->workers[i].connections);
        if (connections < fewest) {
            fewest = connections;
            best = i;
        }
    }
    return best;
}

void s3_worker_conn_gone(struct s3_worker *w)
{
    atomic_fetch_sub(&w->connections, 1);
    atomic_fetch_sub(&w->server->connections, 1);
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
    *last = worker_next(s, *last);
    struct s3_worker *w = &s->workers[*last];
    atomic_fetch_add(&s->connections, 1);
    atomic_fetch_add(&w->connections, 1);
    if (MHD_add_connection(w->daemon, fd, (struct sockaddr *)&peer, len) != MHD_YES)
        s3_worker_conn_gone(w); /* the library has closed it */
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

static void workers_free(struct s3_server *s)
{
    for (uint32_t i = 0; i < s->config.workers && s->workers[i].daemon != NULL; i++)
        MHD_stop_daemon(s->workers[i].daemon);
    if (s->farewell != NULL)
        s3_farewell_close(s->farewell);
    if (s->guests != NULL)
        http_guests_close(s->guests);
}

int s3_workers_open(struct s3_server *s)
{
    const struct s3_server_config *c = &s->config;
    const struct http_guests_config guests = {.places = c->connections_max,
                                              .address_places = (c->connections_max + 1) / 2,
                                              .turn_ms = S3_SILENCE_MAX_S * 1000};
    int error = http_guests_open(&guests, &s->guests);

    if (error == 0)
        error = s3_farewell_open(&s->farewell);
    for (uint32_t i = 0; i < c->workers && error == 0; i++) {
        struct s3_worker *w = &s->workers[i];
        w->server = s;
        w->carrier = &s->carriers[i % c->loops_count];
        w->daemon = s3_front_open(w);
        error = w->daemon != NULL ? 0 : -ENOMEM;
    }
    if (error == 0)
        error = s3_acceptor_start(&s->fixed, s);
    if (error != 0)
        workers_free(s);
    return error;
}

void s3_workers_close(struct s3_server *s)
{
    check(atomic_load(&s->is_closing));

    s3_acceptor_stop(&s->fixed);
    workers_free(s);
}
