/*
 * An NVMe controller, which is one path from a host to an image. It follows changes of the cluster
 * map and of its path's state (client/path.h), reports them to the host as asynchronous events, and
 * decides when an I/O command may start.
 *
 * An *attachment* lets one host use one image. Its id is image << 32 | the attachment's number.
 * A controller without an image handle is a discovery controller. queues[0] is the admin queue.
 */

#include <errno.h>

#include "base/log.h"
#include "base/mark.h"
#include "base/mutant.h"
#include "gw/nvme/internal.h"
#include "meta/ref.h"
#include "net/removed.h"

enum {
    CONTROLLER_ID_MAX = 0xffef, /* NVMe reserves the ids above it */
    /* Each node has its own range, since Linux rejects two paths with the same id. */
    IDS_PER_NODE = CONTROLLER_ID_MAX / (NET_NODES_MAX + 1),
    KEEP_ALIVE_GRACE_MS = 1000,
    DISCOVERY_IDLE_MS = 120 * 1000,
    /* How long a promoted path waits for the previous path's writes to end. It then closes, since
     * another node may have a better connection to the OSDs. */
    DRAIN_MS = 15 * 1000,
    SHUTDOWN_MS = 10 * 1000, /* Linux closes the I/O queues first, and then writes CC */

    /* The result of an asynchronous event is log page << 16 | information << 8 | type. */
    EVENT_NOTICE = 2,
    INFO_ANA_CHANGE = 3,
    INFO_DISCOVERY_CHANGE = 0xf0,
    NOTICE_NAMESPACE = NVME_LOG_CHANGED_NAMESPACES << 16 | EVENT_NOTICE,
    NOTICE_ANA = NVME_LOG_ANA << 16 | INFO_ANA_CHANGE << 8 | EVENT_NOTICE,
    NOTICE_DISCOVERY = NVME_LOG_DISCOVERY << 16 | INFO_DISCOVERY_CHANGE << 8 | EVENT_NOTICE,
};

/* ---- Admitting I/O ---- */

/* Round-robin, so that the queues share a limited image fairly. */
static void controller_wake_io(struct nvme_controller *c)
{
    for (uint32_t i = 0; i < NVME_IO_QUEUES_MAX; i++) {
        struct nvme_queue *q = c->queues[1 + (c->last_admitted + i) % NVME_IO_QUEUES_MAX];
        if (q != NULL)
            nvme_queue_wake(q);
    }
}

bool nvme_controller_admits(struct nvme_queue *q, bool is_change, uint64_t offset, uint32_t bytes)
{
    struct nvme_controller *c = q->controller;

    if (is_change && c->session.lease != SESSION_LEASE_HELD) {
        /* ARRIVED: the host may have sent writes by another path, which must be fenced. */
        if (c->session.lease == SESSION_LEASE_NONE)
            client_session_take_lease(&c->session, SESSION_TAKE_ARRIVED);
        c->has_waiting_io = true;
        return false;
    }
    if (!throttle_admits(&c->session.throttle)) {
        c->has_waiting_io = true;
        return false;
    }
    /* A request that the host split at an outdated I/O boundary counts as one operation. */
    if (c->session.throttle.is_limited)
        throttle_charge(&c->session.throttle,
                        bytes > 0 && nvme_backlog_is_fragment(q, offset) ? 0 : 1, bytes);
    q->admitted_end = offset + bytes;
    c->last_admitted = q->id;
    return true;
}

/* ---- Following the cluster ---- */

/* NULL, or why the attachment no longer admits one of the queues. */
static const char *attachment_refusal(const struct map_attachment *a,
                                      const struct nvme_controller *c)
{
    for (uint32_t id = 0; id <= NVME_IO_QUEUES_MAX; id++) {
        const struct nvme_queue *q = c->queues[id];
        if (q != NULL && !map_attachment_admits(a, q->connect.host_nqn, &q->peer))
            return "the host is no longer attached from this address";
        if (q != NULL && !nvme_connect_admits_user(q, a))
            return "its user may not use the image";
        if (q != NULL && nvme_queue_must_authenticate(q, a))
            return "the host has to authenticate now";
    }
    return NULL;
}

/* Takes over the image's properties, and raises an event if one has changed after the host set CC
 * (`configuration`). `boundary` is the optimal I/O boundary, at which the host splits commands: it
 * keeps the commands of a rate-limited image small. */
static void controller_follow_image(struct nvme_controller *c, const struct map_attachment *a)
{
    const struct map_image *row = map_image(client_map(c->server->client), c->image);
    const uint64_t blocks = client_handle_size(c->handle) >> NVME_LBA_SHIFT;
    const bool is_read_only =
        a->read_only || row->read_only || client_session_loss(&c->session) != WRITER_LOSS_NONE;
    const struct throttle_limits limits = throttle_limits_of(&c->session.throttle);
    const uint32_t boundary = nvme_backlog_boundary(&limits, c->boundary);

    if (c->configuration != 0 &&
        (blocks != c->blocks || is_read_only != c->is_read_only || boundary != c->boundary)) {
        c->has_namespace_changed = true;
        c->events_pending |= NVME_EVENT_NAMESPACE;
    }
    c->blocks = blocks;
    c->is_read_only = is_read_only;
    c->pool = row->pool;
    c->boundary = boundary;
    if (c->boundary_min == 0 || boundary < c->boundary_min)
        c->boundary_min = boundary;
    c->has_4k_blocks = row->has_4k_blocks;
}

/* NULL, or why the controller has to be closed. */
static const char *controller_follow(struct nvme_controller *c)
{
    const struct map_attachment *a = map_attachment(client_map(c->server->client), c->image,
                                                    client_handle_attachment(c->handle));
    const char *refusal = a != NULL ? attachment_refusal(a, c) : "the host is no longer attached";

    if (refusal != NULL)
        return refusal;
    MARK_IF(c->path.state == CLIENT_PATH_LOST, nvme_controller_is_deposed);
    if (c->path.state == CLIENT_PATH_LOST)
        return "another path was promoted";
    controller_follow_image(c, a);
    /* A deliberate bug for mutation tests: retakes a write lease (`pen`) that was lost. */
    if (MUTANT(controller_retakes_pen) && c->session.lease == SESSION_LEASE_HELD &&
        map_image(client_map(c->server->client), c->image)->pen_attachment != (uint32_t)a->id)
        c->session.lease = SESSION_LEASE_NONE;
    if (c->session.lease == SESSION_LEASE_REFUSED)
        return "the write lease was refused";
    if (c->has_waiting_io)
        controller_wake_io(c);
    c->has_waiting_io = false;
    if (!c->is_active && c->path.state == CLIENT_PATH_ACTIVE) {
        c->is_active = true;
        c->events_pending |= NVME_EVENT_ANA;
        c->server->status.promotions_total++;
    }
    return NULL;
}

static void controller_notify(struct nvme_controller *c)
{
    static const struct {
        uint32_t event, notice;
    } kinds[] = {{NVME_EVENT_ANA, NOTICE_ANA},
                 {NVME_EVENT_NAMESPACE, NOTICE_NAMESPACE},
                 {NVME_EVENT_DISCOVERY, NOTICE_DISCOVERY}};

    for (size_t i = 0; i < COUNT_OF(kinds) && c->event_request != NULL; i++) {
        if ((c->events_pending & c->events_enabled & kinds[i].event) == 0)
            continue;
        c->events_pending ^= kinds[i].event;
        c->event_request->result = kinds[i].notice;
        nvme_request_reply(c->event_request);
        c->event_request = NULL;
    }
}

void nvme_controller_step(struct nvme_controller *c)
{
    if (c->is_retired)
        return;
    const char *why = c->handle != NULL ? controller_follow(c) : NULL;
    if (why != NULL)
        nvme_controller_close(c, why);
    else
        controller_notify(c);
}

void nvme_controller_tick(struct nvme_controller *c)
{
    const uint64_t limit_ms =
        c->keep_alive_ms == 0 && c->handle == NULL ? DISCOVERY_IDLE_MS : c->keep_alive_ms;

    if (c->queues[0]->state != NVME_QUEUE_READY)
        return;
    if (c->handle == NULL)
        nvme_discovery_tick(c);
    c->silent_ms += NVME_TICK_MS;
    c->draining_ms += c->path.state == CLIENT_PATH_DRAINING ? NVME_TICK_MS : 0;
    c->retired_ms += c->is_retired ? NVME_TICK_MS : 0;
    if (c->retired_ms > SHUTDOWN_MS)
        nvme_queue_close(c->queues[0]);
    else if (c->draining_ms > DRAIN_MS)
        nvme_controller_close(c, "the previous path cannot be fenced from this node");
    else if (limit_ms != 0 && c->silent_ms > limit_ms + KEEP_ALIVE_GRACE_MS &&
             RULE(keep_alive_timeout)) /* true, unless a mutation test turns it off */
        nvme_controller_close(c, "its keep-alive timer expired");
}

/* ---- Beginning and end ---- */

struct nvme_controller *nvme_controller_find(const struct nvme_server *s,
                                             const struct map_attachment *a, uint16_t id)
{
    list_for_each (pos, &s->controllers) {
        struct nvme_controller *c = container_of(pos, struct nvme_controller, link);
        if (c->id == id && c->image == a->id >> 32 &&
            client_handle_attachment(c->handle) == (uint32_t)a->id)
            return c;
    }
    return NULL;
}

uint16_t nvme_controller_choose_id(struct nvme_server *s, const struct map_attachment *a)
{
    for (uint32_t i = 0; i < IDS_PER_NODE; i++) {
        const uint16_t id =
            (uint16_t)(s->config.node * IDS_PER_NODE + s->controllers_total++ % IDS_PER_NODE);
        if (a == NULL || nvme_controller_find(s, a, id) == NULL)
            return id;
    }
    return 0;
}

/* Opens the attached image, or the attached snapshot of it. */
static int attachment_open(struct client *client, const struct map_attachment *a,
                           struct client_handle **out)
{
    if (a->snapshot == 0)
        return client_moment_open(client, a->id >> 32, 0, out);
    const struct map_snapshot *t = map_snapshot_by_ref(client_map(client), a->snapshot);
    return t != NULL ? client_moment_open(client, a->id >> 32, t->id, out) : -ENOENT;
}

/* The session opens at once (`is_hurried`), without waiting for its record in the map: the
 * attachment already shows that the image is in use, and only exists while the image does. */
static void controller_open_session(struct nvme_controller *c, const struct map_attachment *a)
{
    const struct session_config config = {.handle = c->handle,
                                          .watcher = &c->queues[0]->task,
                                          .peer = c->queues[0]->peer,
                                          .via = SESSION_VIA_NVME,
                                          .mode =
                                              a->read_only ? SESSION_READ_ONLY : SESSION_WRITABLE,
                                          .is_hurried = true};

    client_session_open(&c->session, c->server->client, &config);
    check(c->session.state == SESSION_OPEN);
}

bool nvme_controller_create(struct nvme_queue *admin, const struct map_attachment *a, uint16_t id)
{
    struct nvme_server *s = admin->server;
    const struct map *m = client_map(s->client);
    struct client_handle *handle = NULL;

    if (a != NULL &&
        (nvme_controller_find(s, a, id) != NULL || attachment_open(s->client, a, &handle) != 0))
        return false;
    struct nvme_controller *c = mem_zalloc(sizeof(*c));
    *c = (struct nvme_controller){.server = s,
                                  .queues = {admin},
                                  .id = id,
                                  .keep_alive_ms = admin->connect.keep_alive_ms,
                                  .created_ns = nvme_queue_now(admin),
                                  .handle = handle};
    list_init(&c->link);
    admin->controller = c;
    if (a != NULL) {
        c->image = a->id >> 32;
        map_subsystem_uuid(m->cluster, map_subsystem_of(m, a), c->uuid);
        list_push(&s->controllers, &c->link);
        client_path_open(&c->path, handle, (uint32_t)a->id, &admin->task);
        controller_open_session(c, a);
    } else {
        nvme_discovery_start(c);
    }
    return true;
}

/* Ends the controller's I/O and gives up its path. The admin queue stays open, so that the host can
 * still shut the controller down. */
void nvme_controller_retire(struct nvme_controller *c)
{
    if (c->is_retired)
        return;
    c->is_retired = true;
    c->is_active = false;
    list_remove(&c->link);
    client_session_cancel_lease(&c->session);
    if (c->handle != NULL) {
        client_handle_cancel(c->handle);
        client_path_close(&c->path);
    }
    for (uint32_t id = 1; id <= NVME_IO_QUEUES_MAX; id++) {
        if (c->queues[id] != NULL)
            nvme_queue_close(c->queues[id]);
    }
}

void nvme_controller_close(struct nvme_controller *c, const char *why)
{
    if (!c->is_retired && c->handle != NULL)
        log_info("nvme", "closing a controller: %s host=%s image=%llu", why,
                 c->queues[0]->connect.host_nqn, (unsigned long long)c->image);
    nvme_controller_retire(c);
    nvme_queue_close(c->queues[0]);
}

/* Detaches a closed queue. Returns false for the admin queue, which owns the controller, until the
 * I/O queues have left and the path and the session are closed. */
bool nvme_controller_leave(struct nvme_queue *q)
{
    struct nvme_controller *c = q->controller;

    check(c->is_retired && c->queues[q->id] == q);
    if (q->id != 0) {
        c->queues[q->id] = NULL;
        nvme_queue_wake(c->queues[0]);
        return true;
    }
    for (uint32_t id = 1; id <= NVME_IO_QUEUES_MAX; id++) {
        if (c->queues[id] != NULL)
            return false;
    }
    return c->handle == NULL ||
           (client_path_is_closed(&c->path) && client_session_close(&c->session));
}
