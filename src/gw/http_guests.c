#include "gw/http_guests.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/in.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>

#include "base/pool.h"

struct http_guests {
    struct http_guests_config config;
    pthread_t thread;
    pthread_mutex_t mutex; /* of all below */
    pthread_cond_t closing;
    bool is_closing;
    struct places places;           /* idle: who is waited for */
    struct sockaddr_storage closed; /* the listener that was shut out last; AF_UNSPEC: none */
};

/* The clock that a condition can wait by. It stands still while the host is suspended, and so do
 * deadlines: nobody is late for what he could not do. */
static uint64_t now_ms(void)
{
    struct timespec now;

    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

/* libmicrohttpd closes the socket when it sees this, and tells us before. */
static void guest_end(struct http_guest *guest)
{
    place_set_busy(&guest->place);
    guest->is_ended = true;
    shutdown(guest->fd, SHUT_RDWR);
}

/* ---- Deadlines ---- */

static struct http_guest *guest_of(struct place *place)
{
    return place != NULL ? container_of(place, struct http_guest, place) : NULL;
}

static void sleep_until(struct http_guests *g, uint64_t ms)
{
    struct timespec at = {.tv_sec = (time_t)(ms / 1000), .tv_nsec = (long)(ms % 1000) * 1000000};

    pthread_cond_timedwait(&g->closing, &g->mutex, &at);
}

/* Who begins to wait while it sleeps has a later deadline than it wakes at, so nobody wakes it. */
static void *watch_deadlines(void *arg)
{
    struct http_guests *g = arg;

    pthread_mutex_lock(&g->mutex);
    while (!g->is_closing) {
        struct http_guest *first = guest_of(places_first_idle(&g->places));
        uint64_t now = now_ms();
        if (first != NULL && first->since_ms + g->config.turn_ms <= now)
            guest_end(first);
        else
            sleep_until(g, (first != NULL ? first->since_ms : now) + g->config.turn_ms);
    }
    pthread_mutex_unlock(&g->mutex);
    return NULL;
}

/* ---- Places ---- */

/* As in struct loop_addr. */
static void read_address(const struct sockaddr *addr, uint8_t ip[16])
{
    memset(ip, 0, 16);
    if (addr->sa_family == AF_INET) {
        const struct sockaddr_in *v4 = (const struct sockaddr_in *)(const void *)addr;
        ip[10] = ip[11] = 0xff;
        memcpy(ip + 12, &v4->sin_addr, sizeof(v4->sin_addr));
    } else if (addr->sa_family == AF_INET6) {
        memcpy(ip, &((const struct sockaddr_in6 *)(const void *)addr)->sin6_addr, 16);
    }
}

/* Where the server works for all others, the newest is let in: libmicrohttpd has a few places more,
 * and lets others wait. */
static void make_room(struct http_guests *g, struct http_guest *newest)
{
    struct place *out = NULL;

    if (places_address_is_full(&g->places, &newest->place))
        out = places_first_idle_of_address(&g->places, &newest->place);
    else if (g->places.count > g->config.places && places_first_idle(&g->places) != &newest->place)
        out = places_first_idle(&g->places);
    if (out != NULL)
        guest_end(guest_of(out));
}

/* ---- Listeners that close ---- */

static bool is_at_closed_address(const struct http_guests *g, int fd)
{
    struct sockaddr_storage name;
    socklen_t len = sizeof(name);

    return g->closed.ss_family != AF_UNSPEC &&
           getsockname(fd, (struct sockaddr *)&name, &len) == 0 &&
           memcmp(&name, &g->closed, len) == 0;
}

void http_guests_shut_out(struct http_guests *g, int listener)
{
    socklen_t len = sizeof(g->closed);

    pthread_mutex_lock(&g->mutex);
    check(getsockname(listener, (struct sockaddr *)&g->closed, &len) == 0);
    list_for_each (pos, &g->places.all) {
        struct http_guest *guest = container_of(pos, struct http_guest, place.link);
        if (is_at_closed_address(g, guest->fd))
            guest_end(guest);
    }
    pthread_mutex_unlock(&g->mutex);
}

void http_guests_let_in(struct http_guests *g, int listener)
{
    pthread_mutex_lock(&g->mutex);
    if (is_at_closed_address(g, listener))
        g->closed.ss_family = AF_UNSPEC;
    pthread_mutex_unlock(&g->mutex);
}

/* ---- A connection ---- */

static void begin_to_wait(struct http_guest *guest)
{
    guest->since_ms = now_ms();
    place_set_idle(&guest->guests->places, &guest->place);
}

void http_guest_enter(struct http_guests *g, struct http_guest *guest,
                      struct MHD_Connection *connection)
{
    guest->guests = g;
    guest->fd = MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd;
    read_address(
        MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CLIENT_ADDRESS)->client_addr,
        guest->ip);
    pthread_mutex_lock(&g->mutex);
    place_enter(&g->places, &guest->place, guest->ip);
    begin_to_wait(guest);
    if (is_at_closed_address(g, guest->fd))
        guest_end(guest);
    else
        make_room(g, guest);
    pthread_mutex_unlock(&g->mutex);
}

void http_guest_leave(struct http_guest *guest)
{
    struct http_guests *g = guest->guests;

    pthread_mutex_lock(&g->mutex);
    place_leave(&g->places, &guest->place);
    pthread_mutex_unlock(&g->mutex);
}

struct http_guest *http_guest_of(struct MHD_Connection *connection)
{
    return MHD_get_connection_info(connection, MHD_CONNECTION_INFO_SOCKET_CONTEXT)->socket_context;
}

void http_guest_wait(struct http_guest *guest)
{
    struct http_guests *g = guest->guests;

    pthread_mutex_lock(&g->mutex);
    if (!guest->is_ended)
        begin_to_wait(guest);
    pthread_mutex_unlock(&g->mutex);
}

bool http_guest_serve(struct http_guest *guest)
{
    struct http_guests *g = guest->guests;

    pthread_mutex_lock(&g->mutex);
    place_set_busy(&guest->place);
    bool is_there = !guest->is_ended;
    pthread_mutex_unlock(&g->mutex);
    return is_there;
}

void http_hide_params(const char *uri)
{
    char *params = strchr(uri, '?');

    if (params != NULL)
        params[1] = '\0';
}

/* ---- For the server ---- */

static void init_locks(struct http_guests *g)
{
    pthread_condattr_t clock;

    pthread_condattr_init(&clock);
    pthread_condattr_setclock(&clock, CLOCK_MONOTONIC);
    pthread_cond_init(&g->closing, &clock);
    pthread_condattr_destroy(&clock);
    pthread_mutex_init(&g->mutex, NULL);
}

static void guests_free(struct http_guests *g)
{
    pthread_cond_destroy(&g->closing);
    pthread_mutex_destroy(&g->mutex);
    free(g);
}

int http_guests_open(const struct http_guests_config *config, struct http_guests **out)
{
    struct http_guests *g = mem_zalloc(sizeof(*g));

    g->config = *config;
    places_init(&g->places, config->address_places);
    init_locks(g);
    int error = pthread_create(&g->thread, NULL, watch_deadlines, g);
    if (error != 0) {
        guests_free(g);
        return -error;
    }
    *out = g;
    return 0;
}

void http_guests_limit(struct http_guests *g, uint32_t places)
{
    pthread_mutex_lock(&g->mutex);
    g->config.places = places;
    g->places.address_max = (places + 1) / 2;
    pthread_mutex_unlock(&g->mutex);
}

void http_guests_close(struct http_guests *g)
{
    pthread_mutex_lock(&g->mutex);
    g->is_closing = true;
    pthread_cond_signal(&g->closing);
    pthread_mutex_unlock(&g->mutex);
    pthread_join(g->thread, NULL);
    guests_free(g);
}

void http_guest_address(const struct http_guest *guest, char dst[HTTP_ADDRESS_STR])
{
    struct in6_addr ip;

    memcpy(&ip, guest->ip, sizeof(ip));
    if (IN6_IS_ADDR_V4MAPPED(&ip))
        inet_ntop(AF_INET, &ip.s6_addr[12], dst, HTTP_ADDRESS_STR);
    else
        inet_ntop(AF_INET6, &ip, dst, HTTP_ADDRESS_STR);
}
