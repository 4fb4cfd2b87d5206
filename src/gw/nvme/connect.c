/*
 * The Connect command: which loop serves a queue, and whether its host is admitted.
 *
 * Linux deletes a controller whose reconnect is refused with "do not retry". So a host is only refused by
 * a map that is known to be current; all other failures let it try again.
 */

#include "base/audit.h"
#include "base/mutant.h"
#include "gw/nvme/internal.h"
#include "meta/level.h"

enum {
    LOOK_MS = 3000,
    PROMOTION_MS = 5000, /* after that, the host learns the outcome from an ANA event */
    SQE_QID = SQE_CDW10 + 2,
    SQE_SQSIZE = SQE_CDW11,
    IN_DATA = 1 << 16, /* the offset of an invalid parameter is in the data, not in the command */
    CONTROLLER_DYNAMIC = 0xffff,
};

/* ---- Users of nodes ---- */

static bool users_are_checked(const struct nvme_queue *q)
{
    const struct map *m = client_map(q->server->client);

    return m->level >= META_LEVEL_GRANTS && !access_awaits_grants(m, q->server->config.node);
}

static bool is_unprivileged(const struct nvme_queue *q)
{
    return q->visitor.ident.kind == IDENT_USER && !q->predates_checks && users_are_checked(q);
}

static enum access_right right_of_attachment(const struct map_attachment *a)
{
    return a->read_only ? ACCESS_READ : ACCESS_WRITE;
}

/* Any user can claim the host's NQN, so an unprivileged one needs a secret or a rule as well. */
bool nvme_connect_admits_user(const struct nvme_queue *q, const struct map_attachment *a)
{
    if (!is_unprivileged(q) || map_attachment_has_secret(a) || !RULE(nvme_user_needs_grant))
        return true;
    const struct access_visitor v = {.address = q->peer, .ident = q->visitor.ident};
    return access_gateway_rules_right(client_map(q->server->client), a->id >> 32,
                                      q->server->config.node, &v) >= right_of_attachment(a);
}

/* A user who has an image open during the upgrade keeps a grant for it (meta/visits.h), even if its
 * node names it only afterwards. */
static void connect_report_user(const struct nvme_queue *q)
{
    const struct access_visitor v = {
        .address = q->peer, .ident = q->visitor.ident, .predates_checks = q->predates_checks};
    const struct map_attachment *a = nvme_connect_attachment(q);
    struct visit visit;

    if (v.ident.kind != IDENT_USER || v.ident.uid == IDENT_NO_UID || a == NULL ||
        map_attachment_has_secret(a))
        return;
    if (access_visit(client_map(q->server->client), a->id >> 32, q->server->config.node, &v,
                     right_of_attachment(a), &visit))
        client_report_visit(q->server->client, &visit);
}

/* The controller looks at its queues' users in each of its steps. */
static void connect_on_visitor(struct visitor *v)
{
    struct nvme_queue *q = container_of(v, struct nvme_queue, visitor);

    if (q->state == NVME_QUEUE_READY) {
        connect_report_user(q);
        if (q->controller->queues[0] != NULL)
            nvme_queue_wake(q->controller->queues[0]);
    }
    nvme_queue_wake(q);
}

static struct visitor_config connect_visitor_config(const struct nvme_queue *q)
{
    return (struct visitor_config){.loop = q->server->loop,
                                   .conn = q->socket.conn,
                                   .client = q->server->client,
                                   .net = q->server->config.net,
                                   .changed = connect_on_visitor};
}

void nvme_connect_identify(struct nvme_queue *q)
{
    const struct visitor_config config = connect_visitor_config(q);

    visitor_start(&q->visitor, &config);
}

/* ---- The command ---- */

static void connect_answer(struct nvme_queue *q, uint16_t status, uint32_t result)
{
    struct nvme_request *r = q->connect.request;

    r->status = status;
    r->result = q->is_authenticated ? 0 : result; /* then Connect has had its answer */
    nvme_request_reply(r);
    q->state = status == NVME_OK ? NVME_QUEUE_READY : NVME_QUEUE_REFUSED;
    q->server->status.refused_total += status != NVME_OK;
}

/* The queue stays on this loop. */
static void connect_admit(struct nvme_queue *q)
{
    const struct visitor_config config = connect_visitor_config(q);

    q->predates_checks = !users_are_checked(q);
    connect_report_user(q);
    visitor_watch(&q->visitor, &config);
    connect_answer(q, NVME_OK, q->controller->id);
}

static bool nqn_get(char out[MAP_NQN_MAX], const uint8_t *field)
{
    memcpy(out, field, MAP_NQN_MAX);
    return memchr(out, '\0', MAP_NQN_MAX) != NULL;
}

/* 0, or the location of an invalid parameter. */
static uint32_t connect_parse(struct nvme_queue *q, const uint8_t *sqe, const uint8_t *data)
{
    struct nvme_connect *n = &q->connect;
    const uint16_t id = get_u16(sqe + SQE_QID), last = get_u16(sqe + SQE_SQSIZE);

    n->controller = get_u16(data + CONNECT_CNTLID);
    n->keep_alive_ms = get_u32(sqe + SQE_CDW12);
    if (id > NVME_IO_QUEUES_MAX)
        return SQE_QID;
    if (last == 0 || last >= NVME_DEPTH_MAX)
        return SQE_SQSIZE;
    if (id == 0 && n->controller != CONTROLLER_DYNAMIC)
        return IN_DATA | CONNECT_CNTLID;
    if (!nqn_get(n->subsystem_nqn, data + CONNECT_SUBNQN) ||
        (q->is_discovery_only && strcmp(n->subsystem_nqn, NVME_DISCOVERY_NQN) != 0))
        return IN_DATA | CONNECT_SUBNQN;
    if (!nqn_get(n->host_nqn, data + CONNECT_HOSTNQN) || !map_nqn_is_valid(n->host_nqn))
        return IN_DATA | CONNECT_HOSTNQN;
    q->id = id;
    q->size = (uint16_t)(last + 1);
    q->head = 1;
    return 0;
}

void nvme_connect_start(struct nvme_request *r, const struct nvme_pdu *pdu, const uint8_t *data)
{
    struct nvme_queue *q = r->queue;
    const uint8_t *sqe = pdu->fields;

    q->connect.request = r;
    q->state = NVME_QUEUE_ROUTING;
    nvme_queue_wake(q);
    if (r->opcode != NVME_FABRICS || sqe[SQE_FCTYPE] != NVME_CONNECT) {
        connect_answer(q, NVME_SEQUENCE_ERROR, 0);
    } else if (pdu->data_len == 0 || nvme_pdu_check_sgl(pdu, CONNECT_SIZE, false) != NVME_OK) {
        connect_answer(q, NVME_INVALID_SGL_LENGTH, 0);
    } else if (get_u16(sqe + SQE_CDW10) != 0) {
        connect_answer(q, NVME_CONNECT_FORMAT, 0);
    } else {
        const uint32_t invalid = connect_parse(q, sqe, data);
        if (invalid != 0)
            connect_answer(q, NVME_CONNECT_INVALID, invalid);
    }
}

const struct map_attachment *nvme_connect_attachment(const struct nvme_queue *q)
{
    const struct map *m = client_map(q->server->client);
    struct map_subsystem subsystem;

    if (m == NULL || !map_subsystem_parse(m->cluster, q->connect.subsystem_nqn, &subsystem))
        return NULL;
    const struct map_attachment *a =
        map_subsystem_attachment(m, subsystem, q->connect.host_nqn, &q->peer);
    return a != NULL && nvme_connect_admits_user(q, a) ? a : NULL;
}

static void connect_on_looked(struct client_look *look)
{
    struct nvme_queue *q = container_of(look, struct nvme_queue, connect.look);

    q->connect.is_looking = false;
    q->connect.has_looked = true;
    nvme_queue_wake(q);
}

static void connect_look(struct nvme_queue *q)
{
    q->state = NVME_QUEUE_LOOKING;
    q->connect.is_looking = true;
    q->connect.look = (struct client_look){.done = connect_on_looked, .is_impatient = true};
    client_look_start(q->server->client, &q->connect.look, nvme_queue_now(q) + LOOK_MS * NS_PER_MS);
}

void nvme_connect_log_refusal(const struct nvme_queue *q, const char *code, const char *why)
{
    const struct map_attachment *a = nvme_connect_attachment(q);
    const struct map_image *i =
        a != NULL ? map_image(client_map(q->server->client), a->id >> 32) : NULL;
    char peer[LOOP_ADDR_STR];

    loop_addr_format(&q->peer, peer, sizeof(peer));
    audit_log(&(struct audit_record){
        .type = AUDIT_REFUSAL,
        .actor = {.via = "nvme", .claim = q->connect.host_nqn, .from = peer},
        .action = q->state == NVME_QUEUE_READY ? "reauthenticate" : "connect",
        .target = i != NULL ? i->name : q->connect.subsystem_nqn,
        .result = code,
        .detail = why});
}

/* The answer is the same whether or not the subsystem exists. An unknown user may be a kernel whose
 * socket could not be looked up just now, so it may try again. */
static void connect_refuse_host(struct nvme_queue *q)
{
    const bool may_retry = is_unprivileged(q) && q->visitor.ident.uid == IDENT_NO_UID;

    nvme_connect_log_refusal(q, "not_attached",
                             is_unprivileged(q)
                                 ? "an unprivileged user of a node also needs a secret, or "
                                   "skerry image allow IMAGE user:UID@NODE"
                                 : NULL);
    connect_answer(q, may_retry ? NVME_CONNECT_INVALID_HOST & ~NVME_DNR : NVME_CONNECT_INVALID_HOST,
                   0);
}

/* The listener cannot evict a queue that has come this far, so a subsystem's oldest unproven one makes way. */
static void connect_limit_unproven(const struct nvme_queue *q)
{
    struct nvme_queue *oldest = NULL;
    uint32_t count = 0;

    list_for_each (pos, &q->server->queues) {
        struct nvme_queue *other = container_of(pos, struct nvme_queue, link);
        if ((other->state != NVME_QUEUE_AUTHENTICATING && other->state != NVME_QUEUE_REFUSED) ||
            strncmp(other->connect.subsystem_nqn, q->connect.subsystem_nqn, MAP_NQN_MAX) != 0)
            continue;
        if (count++ == 0)
            oldest = other;
    }
    if (count >= NVME_UNPROVEN_MAX)
        nvme_queue_close(oldest);
}

static void connect_demand_secret(struct nvme_queue *q, const struct map_attachment *a)
{
    if (nvme_auth_begin(q, a)) {
        connect_answer(q, NVME_OK, NVME_CONNECT_AUTHENTICATE | q->connect.controller);
        q->state = NVME_QUEUE_AUTHENTICATING;
    } else {
        connect_answer(q, NVME_CONNECT_BUSY, 0);
    }
}

void nvme_connect_resume(struct nvme_request *r, bool is_authenticated)
{
    struct nvme_queue *q = r->queue;

    q->is_authenticated = is_authenticated;
    if (is_authenticated) {
        q->connect.request = r;
        q->state = NVME_QUEUE_ROUTING;
        nvme_queue_wake(q);
    } else {
        q->state = NVME_QUEUE_REFUSED;
        nvme_request_reply(r);
    }
}

static void connect_admin_queue(struct nvme_queue *q, const struct map_attachment *a)
{
    struct nvme_connect *n = &q->connect;
    const bool is_current = client_look_was_answered(&n->look);

    if (is_current && a == NULL && strcmp(n->subsystem_nqn, NVME_DISCOVERY_NQN) != 0) {
        connect_refuse_host(q);
        return;
    }
    if (n->controller == CONTROLLER_DYNAMIC)
        n->controller = is_current ? nvme_controller_choose_id(q->server, a) : 0;
    const bool may_connect = is_current && n->controller != 0;
    if (may_connect && nvme_queue_must_authenticate(q, a)) {
        connect_demand_secret(q, a);
    } else if (may_connect && nvme_controller_create(q, a, n->controller)) {
        q->state = NVME_QUEUE_PROMOTING;
        nvme_queue_wake(q);
    } else {
        connect_answer(q, NVME_CONNECT_BUSY, 0);
    }
}

static void connect_io_queue(struct nvme_queue *q, const struct map_attachment *a)
{
    struct nvme_controller *c =
        a != NULL ? nvme_controller_find(q->server, a, q->connect.controller) : NULL;

    if (c == NULL || c->queues[q->id] != NULL) {
        connect_answer(q, NVME_CONNECT_INVALID & ~NVME_DNR, IN_DATA | CONNECT_CNTLID);
    } else if ((c->configuration & NVME_CC_ENABLE) == 0 ||
               nvme_transfer_max(q) < nvme_transfer_max(c->queues[0])) {
        connect_answer(q, NVME_SEQUENCE_ERROR, 0);
    } else if (nvme_queue_must_authenticate(q, a)) {
        connect_demand_secret(q, a);
    } else {
        c->queues[q->id] = q;
        q->controller = c;
        gw_share_open(&q->share, q->server->config.buffers, &q->task, c->pool, c->image);
        connect_admit(q);
    }
}

static struct nvme_server *server_of_image(struct nvme_server *front, uint64_t image)
{
    const uint32_t i = gw_block_loop_of(image, front->config.others_count);

    return i == 0 ? front : front->config.others[i - 1];
}

static bool connect_route(struct nvme_queue *q)
{
    const struct map_attachment *a = nvme_connect_attachment(q);
    struct nvme_server *to = a != NULL ? server_of_image(q->front, a->id >> 32) : q->server;

    if (a != NULL && q->server == q->front)
        place_set_busy(&q->place);
    if (to != q->server) {
        q->connect.has_looked = false; /* each loop has its own map */
        nvme_queue_move(q, to);
        return false;
    }
    if (nvme_queue_must_authenticate(q, a))
        connect_limit_unproven(q);
    if (q->id != 0)
        connect_io_queue(q, a);
    else if (q->connect.has_looked)
        connect_admin_queue(q, a);
    else
        connect_look(q);
    return true;
}

static bool is_being_promoted(const struct nvme_controller *c)
{
    return c->path.state == CLIENT_PATH_CLAIMING || c->path.state == CLIENT_PATH_DRAINING;
}

bool nvme_connect_step(struct nvme_queue *q)
{
    if (q->state == NVME_QUEUE_LOOKING && !q->connect.is_looking)
        q->state = NVME_QUEUE_ROUTING;
    if (q->state == NVME_QUEUE_ROUTING && q->visitor.is_identified &&
        gw_socket_can_move(&q->socket))
        return connect_route(q);
    if (q->state == NVME_QUEUE_PROMOTING &&
        (!is_being_promoted(q->controller) || q->unready_ms >= PROMOTION_MS))
        connect_admit(q);
    return true;
}
