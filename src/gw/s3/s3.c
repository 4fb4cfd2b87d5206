#include "gw/s3/s3.h"

#include <arpa/inet.h>
#include <errno.h>
#include <gnutls/crypto.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/pool.h"
#include "gw/buffers.h"
#include "gw/http_listen.h"
#include "gw/s3/internal.h"

enum {
    CONNECTIONS_DEFAULT = 4096,
    REQUESTS_DEFAULT = 1024,
    HASHERS_PER_LOOP = 2, /* MD5 beside SHA-256 */
    POOL_MIN = 2,
    BACKLOG = 1024,
};

static void set_default(uint32_t *value, uint32_t to)
{
    if (*value == 0)
        *value = to;
}

static void fill_in(struct s3_server_config *c)
{
    set_default(&c->connections_max, CONNECTIONS_DEFAULT);
    set_default(&c->requests_max, REQUESTS_DEFAULT);
    if (c->memory_max == 0)
        c->memory_max = gw_memory_default(c->loops_count);
}

static int find_port(int fd, const struct loop_addr *listen, struct loop_addr *bound)
{
    union {
        struct sockaddr any;
        struct sockaddr_in v4;
        struct sockaddr_in6 v6;
    } name;
    socklen_t len = sizeof(name);

    if (getsockname(fd, &name.any, &len) < 0)
        return -errno;
    *bound = *listen;
    bound->port = ntohs(name.any.sa_family == AF_INET6 ? name.v6.sin6_port : name.v4.sin_port);
    return 0;
}

/* An eighth of one loop's memory is for replies, which wait for no client. Each loop gets that much, or a few stalled
 * volumes would take all of its slots (S9). */
static void carrier_init(struct s3_server *s, uint32_t index)
{
    struct s3_carrier *c = &s->carriers[index];
    const struct s3_server_config *config = &s->config;
    const uint64_t most = gw_memory_default(1);
    const uint64_t memory = config->memory_max < most ? config->memory_max : most;
    const uint32_t replies = (uint32_t)(memory / 8 / S3_REPLY_SIZE);

    c->server = s;
    c->loop = config->loops[index].loop;
    c->backend = config->loops[index].backend;
    task_init(&c->rooms_task, s3_rooms_step);
    s3_pool_init(&c->replies, replies < POOL_MIN ? POOL_MIN : replies, S3_REPLY_SIZE, 4096);
    ledger_init(&c->rooms, c->replies.count);
    list_init(&c->probes);
    list_init(&c->renewals);
    s3_watch_init(c);
    s3_pump_init(c);
}

static void carrier_deinit(struct s3_carrier *c)
{
    s3_shard_close(c);
    s3_pin_close(c);
    ledger_deinit(&c->rooms);
    s3_pool_deinit(&c->replies);
}

static void server_init(struct s3_server *s)
{
    const struct s3_server_config *c = &s->config;
    const uint32_t buffers = (uint32_t)(c->memory_max / 8 * 7 / S3_BUFFER_SIZE);

    check(c->loops_count > 0 && c->loops_count <= S3_LOOPS_MAX);
    check(gnutls_rnd(GNUTLS_RND_NONCE, &s->id, sizeof(s->id)) == 0);
    pthread_mutex_init(&s->status_lock, NULL);
    pthread_mutex_init(&s->hints_lock, NULL);
    pthread_mutex_init(&s->clients_lock, NULL);
    pthread_mutex_init(&s->arrivals_lock, NULL);
    pthread_mutex_init(&s->paths_lock, NULL);
    list_init(&s->clients);
    list_init(&s->arrivals);
    s3_pool_init(&s->requests, c->requests_max, sizeof(struct s3_request), 4096);
    s3_pool_init(&s->buffers, buffers < POOL_MIN ? POOL_MIN : buffers, S3_BUFFER_SIZE, 4096);
    threads_init(&s->hashers, HASHERS_PER_LOOP * c->loops_count, "s3.hash");
    s3_accounts_init(s);
    for (uint32_t i = 0; i < c->loops_count; i++)
        carrier_init(s, i);
}

static void server_free(struct s3_server *s)
{
    threads_deinit(&s->hashers); /* first: their jobs read the requests */
    for (uint32_t i = 0; i < s->requests.count; i++) {
        struct s3_request *r =
            (struct s3_request *)(s->requests.memory + i * s->requests.item_size);
        if (r->is_taken)
            s3_request_free(r);
    }
    for (uint32_t i = 0; i < s->config.loops_count; i++)
        carrier_deinit(&s->carriers[i]);
    s3_accounts_deinit(s);
    s3_pool_deinit(&s->requests);
    s3_pool_deinit(&s->buffers);
    pthread_mutex_destroy(&s->paths_lock);
    pthread_mutex_destroy(&s->arrivals_lock);
    pthread_mutex_destroy(&s->clients_lock);
    pthread_mutex_destroy(&s->hints_lock);
    pthread_mutex_destroy(&s->status_lock);
    close(s->fixed.fd);
    free(s);
}

int s3_server_create(const struct s3_server_config *config, struct s3_server **out,
                     struct loop_addr *bound)
{
    int fd, error = http_listen_tcp(&config->listen, BACKLOG, &fd);

    if (error != 0)
        return error;
    struct s3_server *s = mem_zalloc(sizeof(*s));
    s->config = *config;
    s->fixed.fd = fd;
    fill_in(&s->config);
    server_init(s);
    error = find_port(fd, &config->listen, bound);
    if (error == 0)
        error = s3_http_open(s);
    if (error != 0) {
        server_free(s);
        return error;
    }
    *out = s;
    return 0;
}

int s3_server_open_port(struct s3_server *s, const struct loop_addr *addr)
{
    check(s->port.server == NULL);
    int error = http_listen_tcp(addr, BACKLOG, &s->port.fd);

    if (error != 0)
        return error;
    http_guests_let_in(s->guests, s->port.fd);
    error = s3_acceptor_start(&s->port, s);
    if (error != 0)
        close(s->port.fd);
    return error;
}

void s3_server_close_port(struct s3_server *s)
{
    http_guests_shut_out(s->guests, s->port.fd);
    s3_acceptor_stop(&s->port);
    close(s->port.fd);
}

void s3_server_stop(struct s3_server *s, struct loop *to, struct loop_msg *done_msg)
{
    s->stop_to = to;
    atomic_store(&s->is_stopping, true);
    atomic_store(&s->stop_msg, done_msg);
    s3_stop_if_idle(s);
}

/* The loops are dead, so nobody wakes those who sleep; and libmicrohttpd ends with none asleep. */
static void wake_all(struct s3_server *s)
{
    for (uint32_t i = 0; i < s->requests.count; i++) {
        struct s3_request *r =
            (struct s3_request *)(s->requests.memory + i * s->requests.item_size);
        if (r->is_taken)
            s3_wake(r);
    }
}

void s3_server_close(struct s3_server *s)
{
    s->is_closing = true;
    wake_all(s);
    if (s->port.server != NULL)
        s3_server_close_port(s);
    s3_http_close(s);
    server_free(s);
}

/* ---- Figures ---- */

void s3_server_limit(struct s3_server *s, uint32_t connections_max)
{
    uint32_t most = s->config.connections_max;

    http_guests_limit(s->guests, connections_max < most ? connections_max : most);
}

void s3_server_status(struct s3_server *s, struct s3_status *out)
{
    pthread_mutex_lock(&s->status_lock);
    *out = s->status;
    pthread_mutex_unlock(&s->status_lock);
    out->connections = atomic_load(&s->connections);
    out->requests_in_flight = atomic_load(&s->requests.used);
    out->memory_bytes = (uint64_t)atomic_load(&s->buffers.used) * S3_BUFFER_SIZE;
    out->memory_bytes_max = (uint64_t)s->buffers.count * S3_BUFFER_SIZE;
    for (uint32_t i = 0; i < s->config.loops_count; i++) {
        const struct s3_pool *replies = &s->carriers[i].replies;
        out->memory_bytes += (uint64_t)atomic_load(&replies->used) * S3_REPLY_SIZE;
        out->memory_bytes_max += (uint64_t)replies->count * S3_REPLY_SIZE;
    }
}

const char *const s3_kind_names[S3_KINDS] = {"get",  "put",    "copy",   "delete",
                                             "list", "upload", "bucket", "other"};

#define OF(member) METRIC_OF(struct s3_status, member)

static const struct metric_field fields[] = {
    {"s3_connections", METRIC_GAUGE, OF(connections), .help = "Open connections."},
    {"s3_requests_in_flight", METRIC_GAUGE, OF(requests_in_flight), .help = "Requests in flight."},
    {"s3_object_bytes_total", METRIC_COUNTER, OF(read_bytes_total), .label = "direction",
     .value = "read", .help = "Object bytes downloaded (read) and uploaded (written)."},
    {"s3_object_bytes_total", METRIC_COUNTER, OF(written_bytes_total), .label = "direction",
     .value = "written"},
    {"s3_memory_bytes", METRIC_GAUGE, OF(memory_bytes), .help = "Memory used by requests."},
    {"s3_memory_max_bytes", METRIC_GAUGE, OF(memory_bytes_max),
     .help = "Memory available for requests; further requests wait."},
};

const struct metric_table s3_metrics = {"S3", NULL, sizeof(struct s3_status), fields,
                                        COUNT_OF(fields)};

#undef OF
#define OF(member) METRIC_OF(struct s3_kind_status, member)

static const struct metric_field kind_fields[] = {
    {"s3_requests_total", METRIC_COUNTER, OF(done_total), .label = "result", .value = "done",
     .help = "Requests by result: done (2xx, 3xx), refused (4xx), failed (5xx), or lost (client "
             "disconnected)."},
    {"s3_requests_total", METRIC_COUNTER, OF(refused_total), .label = "result", .value = "refused"},
    {"s3_requests_total", METRIC_COUNTER, OF(failed_total), .label = "result", .value = "failed"},
    {"s3_requests_total", METRIC_COUNTER, OF(lost_total), .label = "result", .value = "lost"},
    {"s3_request_seconds", METRIC_HISTOGRAM, OF(times),
     .help = "Latency of successful requests, from the headers to the end of the response."},
};

const struct metric_table s3_kind_metrics = {"S3 requests", "op", sizeof(struct s3_kind_status),
                                             kind_fields, COUNT_OF(kind_fields)};
