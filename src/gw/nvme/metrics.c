/* The NVMe/TCP target's statistics, for metrics, `skerry client list` and `skerry top`. */

#include <stdio.h>

#include "gw/nvme/internal.h"

void nvme_server_status(const struct nvme_server *s, struct nvme_status *out)
{
    *out = s->status;
    out->connections = s->base.connections;
    out->connections_total = s->base.connections_total;
    list_for_each (pos, &s->controllers) {
        const struct nvme_controller *c = container_of(pos, struct nvme_controller, link);
        out->active_paths += c->is_active;
        out->standby_paths += !c->is_active;
    }
    list_for_each (pos, &s->queues) {
        const struct nvme_queue *q = container_of(pos, struct nvme_queue, link);
        out->requests_in_flight += q->id != 0 ? q->requests_pool.used : 0;
    }
}

static void controller_describe(const struct nvme_controller *c, struct gw_client *out)
{
    const struct map *m = client_map(c->server->client);
    const struct map_image *i = map_image(m, c->image);

    *out =
        (struct gw_client){.health = c->is_active ? client_session_health(&c->session) : SESSION_OK,
                           .address = c->queues[0]->peer,
                           .age_ns = loop_now(c->server->loop) - c->created_ns,
                           .has_pen = c->session.lease == SESSION_LEASE_HELD && i != NULL &&
                                      i->epoch == client_handle_epoch(c->handle),
                           .counts = c->counts,
                           .host_nqn = c->queues[0]->connect.host_nqn,
                           .is_standby = !c->is_active};
    client_session_name(&c->session, out->image);
}

uint32_t nvme_server_clients(const struct nvme_server *s, struct gw_client *out, uint32_t max)
{
    uint32_t count = 0;

    list_for_each (pos, &s->controllers) {
        if (count < max)
            controller_describe(container_of(pos, struct nvme_controller, link), &out[count++]);
    }
    return count;
}

uint32_t nvme_server_traffic(const struct nvme_server *s, struct gw_traffic *out, uint32_t max)
{
    uint32_t count = 0;

    list_for_each (pos, &s->controllers) {
        const struct nvme_controller *c = container_of(pos, struct nvme_controller, link);
        struct gw_client client;
        if (!c->is_active || count == max)
            continue;
        controller_describe(c, &client);
        struct gw_traffic *t = &out[count++];
        *t = (struct gw_traffic){.connections = 1, .counts = c->counts};
        snprintf(t->image, sizeof(t->image), "%.128s", client.image);
    }
    return count;
}

uint32_t nvme_server_paths(const struct nvme_server *s, uint64_t *out, uint32_t max)
{
    uint32_t count = 0;

    list_for_each (pos, &s->controllers) {
        const struct nvme_controller *c = container_of(pos, struct nvme_controller, link);
        if (c->queues[1] != NULL && count < max)
            out[count++] = c->image << 32 | client_handle_attachment(c->handle);
    }
    return count;
}

#define OF(member) METRIC_OF(struct nvme_status, member)

static const struct metric_field nvme_fields[] = {
    {"nvme_connections", METRIC_GAUGE, OF(connections), .help = "Open connections, one per queue."},
    {"nvme_connections_total", METRIC_COUNTER, OF(connections_total),
     .help = "Accepted connections."},
    {"nvme_refused_total", METRIC_COUNTER, OF(refused_total),
     .help = "Refused connections: the host is not attached, a limit is reached, or there is no "
             "quorum."},
    {"nvme_auth_failures_total", METRIC_COUNTER, OF(auth_failures_total),
     .help =
         "DH-HMAC-CHAP exchanges that failed, and connections that ended without a required one."},
    {"nvme_protocol_errors_total", METRIC_COUNTER, OF(protocol_errors_total),
     .help = "Connections closed because of a malformed or oversized PDU."},
    {"nvme_paths", METRIC_GAUGE, OF(active_paths), .label = "state", .value = "active",
     .help = "Controllers on this node."},
    {"nvme_paths", METRIC_GAUGE, OF(standby_paths), .label = "state", .value = "standby"},
    {"nvme_promotions_total", METRIC_COUNTER, OF(promotions_total),
     .help = "Controllers that became their host's active path, on connecting or by failover."},
    {"nvme_requests_in_flight", METRIC_GAUGE, OF(requests_in_flight),
     .help = "I/O commands that have not completed."},
    {"nvme_request_seconds", METRIC_HISTOGRAM, OF(read_times), .label = "op", .value = "read",
     .help = "Latency of successful I/O commands."},
    {"nvme_request_seconds", METRIC_HISTOGRAM, OF(write_times), .label = "op", .value = "write"},
    {"nvme_request_seconds", METRIC_HISTOGRAM, OF(flush_times), .label = "op", .value = "flush"},
    {"nvme_request_seconds", METRIC_HISTOGRAM, OF(trim_times), .label = "op", .value = "trim"},
    {"nvme_request_seconds", METRIC_HISTOGRAM, OF(zero_times), .label = "op", .value = "zero"},
    {"nvme_errors_total", METRIC_COUNTER, OF(errors_total),
     .help = "Failed I/O commands, except those sent to a standby path."},
    {"nvme_request_bytes_total", METRIC_COUNTER, OF(read_bytes_total), .label = "op",
     .value = "read", .help = "Data of successful I/O commands."},
    {"nvme_request_bytes_total", METRIC_COUNTER, OF(written_bytes_total), .label = "op",
     .value = "write"},
};

const struct metric_table nvme_metrics = {"NVMe/TCP", NULL, sizeof(struct nvme_status), nvme_fields,
                                          COUNT_OF(nvme_fields)};
