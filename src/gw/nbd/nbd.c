#include "gw/nbd/nbd.h"

#include <stdlib.h>

#include "base/log.h"
#include "base/text.h"
#include "gw/nbd/internal.h"

/* ---- Places ---- */

static struct nbd_server *server_of(struct gw_server *base)
{
    return container_of(base, struct nbd_server, base);
}

/* Whoever is there for so short a time may be about to ask. */
static bool is_stranger(const struct nbd_server *s, const struct place *place)
{
    return place != NULL &&
           loop_now(s->loop) - container_of(place, struct nbd_conn, place)->opened_ns >=
               NBD_ROOM_MS * NS_PER_MS;
}

/* The one that was opened longest ago and has never asked anything of an export makes room. */
static bool server_make_room(struct gw_server *base)
{
    struct nbd_server *s = server_of(base);
    struct place *first = places_first_idle(&s->places);

    if (is_stranger(s, first))
        nbd_conn_make_room(container_of(first, struct nbd_conn, place));
    return first != NULL || atomic_load(&s->closing) > 0;
}

/* Each that is being refused has a place until it has heard why: there are never many. */
static void server_refuse_conn(struct nbd_server *s, struct nbd_conn *newest, const char *why)
{
    uint32_t refused = 0;

    list_for_each (pos, &s->conns)
        refused += container_of(pos, struct nbd_conn, link)->negotiation.refusal != NULL;
    if (refused < GW_REFUSED_MAX)
        nbd_conn_refuse(newest, why);
    else
        nbd_conn_drop(newest);
}

/* One too many of an address: that has a stranger less, or nobody more. */
static void server_limit_address(struct nbd_server *s, struct nbd_conn *newest)
{
    if (!places_address_is_full(&s->places, &newest->place))
        return;
    struct place *first = places_first_idle_of_address(&s->places, &newest->place);
    if (is_stranger(s, first))
        nbd_conn_make_room(container_of(first, struct nbd_conn, place));
    else
        server_refuse_conn(
            s, newest,
            "this node has reached its connection limit for your address: use another node");
}

static void server_start_conn(struct gw_server *base, struct loop_conn *socket)
{
    struct nbd_server *s = server_of(base);

    server_limit_address(s, nbd_conn_start(s, socket));
}

static void server_refuse(struct gw_server *base, struct loop_conn *socket)
{
    struct nbd_server *s = server_of(base);

    server_refuse_conn(s, nbd_conn_start(s, socket),
                       "this node has reached its client limit: use another node");
}

static const struct gw_protocol protocol = {.name = "nbd",
                                            .start = server_start_conn,
                                            .refuse = server_refuse,
                                            .make_room = server_make_room,
                                            .room_ms = NBD_ROOM_MS};

/* ---- Create, stop, close ---- */

uint32_t nbd_connections_of(uint64_t memory)
{
    const uint64_t bytes =
        sizeof(struct nbd_conn) +
        NBD_DEPTH_MAX * (uint64_t)(sizeof(struct nbd_request) + sizeof(struct nbd_piece));
    const uint64_t count = memory / bytes;

    if (count < NBD_CONNECTIONS_DEFAULT)
        return NBD_CONNECTIONS_DEFAULT;
    return count < NBD_CONNECTIONS_MAX ? (uint32_t)count : NBD_CONNECTIONS_MAX;
}

struct gw_buffers *nbd_server_buffers(struct nbd_server *s)
{
    return &s->buffers;
}

/* Memory is only used once that many clients are there at the same time. */
static void server_init_pools(struct nbd_server *s, uint32_t conns_max)
{
    const uint32_t requests_max = conns_max * NBD_DEPTH_MAX;

    pool_init(&s->conns_pool, conns_max + GW_REFUSED_MAX, sizeof(struct nbd_conn), 64);
    pool_init(&s->requests_pool, requests_max, sizeof(struct nbd_request), 64);
    /* One piece without a buffer for each request that needs none. */
    pool_init(&s->pieces_pool, requests_max + gw_buffers_count(&s->buffers),
              sizeof(struct nbd_piece), 64);
}

int nbd_server_create(const struct nbd_server_config *config, struct nbd_server **out,
                      struct loop_addr *bound)
{
    struct nbd_server *s = mem_zalloc(sizeof(*s));
    uint32_t conns_max = config->connections_max;

    if (conns_max == 0)
        conns_max = NBD_CONNECTIONS_DEFAULT;
    if (conns_max < GW_LISTENERS_MAX)
        conns_max = GW_LISTENERS_MAX;
    s->loop = config->loop;
    s->backend = config->backend;
    s->net = config->net;
    s->tls = config->tls;
    s->tls_required = config->tls_required;
    gw_server_init(&s->base, s->loop, &protocol, conns_max);
    int error = gw_server_listen(&s->base, config->no_port ? NULL : &config->listen,
                                 config->unix_path, bound);
    if (error != 0) {
        free(s);
        return error;
    }
    places_init(&s->places, conns_max - conns_max / 4);
    list_init(&s->conns);
    list_init(&s->exports);
    loop_timer_init(&s->watch, nbd_watch_on_timer);
    nbd_others_init(s, config);
    gw_block_buffers_init(&s->buffers, s->loop, config->memory_max, config->sharers);
    server_init_pools(s, conns_max);
    gw_buffers_tell(&s->buffers, config->net);
    *out = s;
    return 0;
}

void nbd_server_end_conns(struct nbd_server *s)
{
    list_for_each (pos, &s->conns)
        nbd_conn_end(container_of(pos, struct nbd_conn, link));
}

void nbd_server_stop(struct nbd_server *s, struct loop *to, struct loop_msg *done_msg)
{
    gw_server_stop(&s->base, to, done_msg);
    nbd_server_end_conns(s);
    nbd_others_stop(s);
}

/* Open handles of a dead loop's connections are the backend's to free, with the backend. */
void nbd_server_close(struct nbd_server *s)
{
    struct list *link;

    gw_server_deinit(&s->base);
    while ((link = list_pop(&s->exports)) != NULL)
        nbd_export_free(container_of(link, struct nbd_export, link));
    pool_deinit(&s->conns_pool);
    pool_deinit(&s->requests_pool);
    pool_deinit(&s->pieces_pool);
    gw_buffers_deinit(&s->buffers);
    free(s);
}

void nbd_server_limit(struct nbd_server *s, uint32_t connections_max)
{
    gw_server_limit(&s->base, connections_max);
    s->places.address_max = s->base.connections_max - s->base.connections_max / 4;
}

static bool right_is_enough(const struct nbd_conn *c, enum access_right right)
{
    return right == ACCESS_WRITE || (right == ACCESS_READ && c->terms.is_read_only);
}

void nbd_conn_check_right(struct nbd_conn *c)
{
    if (right_is_enough(c, nbd_conn_right(c, c->image)))
        return;
    log_info("nbd", "a client is disconnected, as it may do less with its image now image=%s",
             c->export->name);
    nbd_conn_drop(c);
}

void nbd_server_look_at_rights(struct nbd_server *s)
{
    list_for_each (pos, &s->conns) {
        struct nbd_conn *c = container_of(pos, struct nbd_conn, link);
        if (c->export != NULL) /* it has its right already, though it may not have heard so */
            nbd_conn_check_right(c);
    }
}

void nbd_server_look_at_attachments(struct nbd_server *s, const struct map *m, uint32_t node)
{
    list_for_each (pos, &s->conns) {
        struct nbd_conn *c = container_of(pos, struct nbd_conn, link);
        const struct map_host host = map_host_of_peer(m, node, &c->address);
        if (c->export != NULL &&
            !right_is_enough(c, access_attached_right(m, c->image, &host, ACCESS_WRITE)))
            nbd_conn_check_right(c);
    }
}

void nbd_server_status(const struct nbd_server *s, struct nbd_status *out)
{
    *out = s->status;
    out->connections = s->base.connections;
    out->connections_total = s->base.connections_total;
    out->memory_bytes = gw_buffers_bytes(&s->buffers);
    out->memory_bytes_max = gw_buffers_bytes_max(&s->buffers);
}

uint32_t nbd_server_traffic(const struct nbd_server *s, struct gw_traffic *out, uint32_t max)
{
    uint32_t count = 0;

    list_for_each (pos, &s->exports) {
        const struct nbd_export *e = container_of(pos, struct nbd_export, link);
        if (count == max)
            break;
        if (e->has_lost_name)
            continue;
        struct gw_traffic *t = &out[count++];
        *t = (struct gw_traffic){.counts = e->counts};
        str_copy(t->image, sizeof(t->image), e->name);
        list_for_each (at, &e->conns)
            t->connections++;
    }
    return count;
}

uint32_t nbd_server_clients(const struct nbd_server *s, struct gw_client *out, uint32_t max)
{
    uint64_t now = loop_now(s->loop);
    uint32_t count = 0;

    list_for_each (pos, &s->conns) {
        const struct nbd_conn *c = container_of(pos, struct nbd_conn, link);
        if (c->export == NULL || c->session.state == SESSION_RELEASING)
            continue;
        if (count == max)
            break;
        struct gw_client *k = &out[count++];
        *k = (struct gw_client){.health = client_session_health(&c->session),
                                .address = c->address,
                                .age_ns = now - c->opened_ns,
                                .has_pen = c->session.lease > SESSION_LEASE_ASKED,
                                .writes_by_name = client_session_is_by_name(&c->session) &&
                                                  !c->terms.is_read_only,
                                .counts = c->counts};
        str_copy(k->image, sizeof(k->image), c->export->name);
        client_session_name(&c->session, k->image);
    }
    return count;
}

#define OF(member) METRIC_OF(struct nbd_status, member)

static const struct metric_field nbd_fields[] = {
    {"nbd_connections", METRIC_GAUGE, OF(connections), .help = "Open connections."},
    {"nbd_connections_total", METRIC_COUNTER, OF(connections_total),
     .help = "Accepted connections."},
    {"nbd_requests_in_flight", METRIC_GAUGE, OF(requests_in_flight), .help = "Requests in flight."},
    {"nbd_request_seconds", METRIC_HISTOGRAM, OF(read_times), .label = "op", .value = "read",
     .help = "Latency of successful requests."},
    {"nbd_request_seconds", METRIC_HISTOGRAM, OF(write_times), .label = "op", .value = "write"},
    {"nbd_request_seconds", METRIC_HISTOGRAM, OF(flush_times), .label = "op", .value = "flush"},
    {"nbd_request_seconds", METRIC_HISTOGRAM, OF(trim_times), .label = "op", .value = "trim"},
    {"nbd_request_seconds", METRIC_HISTOGRAM, OF(zero_times), .label = "op", .value = "zero"},
    {"nbd_errors_total", METRIC_COUNTER, OF(errors_total), .help = "Failed requests."},
    {"nbd_request_bytes_total", METRIC_COUNTER, OF(read_bytes_total), .label = "op",
     .value = "read", .help = "Bytes transferred by successful requests."},
    {"nbd_request_bytes_total", METRIC_COUNTER, OF(written_bytes_total), .label = "op",
     .value = "write"},
    {"nbd_memory_bytes", METRIC_GAUGE, OF(memory_bytes), .help = "Memory used by requests."},
    {"nbd_memory_max_bytes", METRIC_GAUGE, OF(memory_bytes_max),
     .help = "Memory available for requests; further requests wait."},
};

const struct metric_table nbd_metrics = {"NBD", NULL, sizeof(struct nbd_status), nbd_fields,
                                         COUNT_OF(nbd_fields)};
