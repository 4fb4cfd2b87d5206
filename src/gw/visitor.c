#include "gw/visitor.h"

#include <errno.h>

#include "base/check.h"
#include "base/mutant.h"
#include "meta/level.h"
#include "meta/map/map_writer.h"

/*
 *     LOOKING --remote--> WAITING --a member's address--> ASKING --it is down--> UNVERIFIED
 *        |                 |  ^  ^                         |  |                      |
 *        |                 |  |  +------ no answer --------+  |                      |
 *        |                 |  +------------------------------ | -- visitor_watch() --+
 *        +----> IDLE <-----+----------------- answer ---------+
 */

enum {
    RETRY_MS = 50,
    WATCH_MS = 1000,
    DOWN_MS = 250, /* for the answer of a member that seems to be down */
};

static void visitor_check(const struct visitor *v)
{
    check(v->state == VISITOR_LOOKING || v->lookup.job == NULL);
    check(v->state != VISITOR_LOOKING || !v->is_identified);
    check(v->state != VISITOR_UNVERIFIED || (v->is_identified && v->ident.kind == IDENT_REMOTE));
    check(v->state == VISITOR_LOOKING || v->state == VISITOR_WAITING ||
          !loop_timer_is_running(&v->timer));
}

/* ---- Members ---- */

/* The map knows a node's state only by its OSDs, so one without any never seems to be down. */
static bool member_seems_down(const struct map *m, uint32_t node)
{
    bool has_osds = false;

    for (uint32_t n = 0; n < m->osds_count; n++) {
        if (m->osds[n].node == node && m->osds[n].up)
            return false;
        has_osds |= m->osds[n].node == node;
    }
    return has_osds;
}

/* 0: no member has this address. Several may share a machine, and any that runs can answer. */
static uint32_t member_at(const struct map *m, const struct loop_addr *peer)
{
    uint32_t found = 0;

    for (uint32_t n = 0; n < m->nodes_count; n++) {
        const struct map_node *node = &m->nodes[n];
        const bool has_address = memcmp(node->addr.ip, peer->ip, sizeof(peer->ip)) == 0 ||
                                 memcmp(node->nvme.ip, peer->ip, sizeof(peer->ip)) == 0;
        if (has_address && (found == 0 || member_seems_down(m, found)))
            found = node->id;
    }
    return found;
}

static bool member_cannot_answer(const struct map *m, uint32_t node, const struct rpc_call *call)
{
    if (m->level < META_LEVEL_GRANTS || !RULE(slow_member_is_awaited))
        return true;
    return !call->answered && (call->status == -ECONNREFUSED || member_seems_down(m, node));
}

/* ---- Steps ---- */

static void visitor_sleep(struct visitor *v, uint32_t ms)
{
    loop_timer_start(v->config.loop, &v->timer, loop_now(v->config.loop) + ms * NS_PER_MS);
}

/* Once a TCP connection has ended, the answer may be about another socket with its addresses. */
static void visitor_settle(struct visitor *v, struct ident who)
{
    struct loop_addr peer;

    loop_conn_peer(v->config.conn, &peer);
    if (who.kind != IDENT_REMOTE && peer.port != 0 && loop_conn_is_over(v->config.conn) &&
        RULE(ident_of_open_connection))
        who = (struct ident){.kind = IDENT_USER, .uid = IDENT_NO_UID, .node = who.node};
    v->ident = who;
    v->is_identified = true;
    v->state = VISITOR_IDLE;
}

static void visitor_on_reply(struct rpc_call *call)
{
    struct visitor *v = container_of(call, struct visitor, call);

    v->has_reply = true;
    loop_wake(v->config.loop, &v->task);
}

static void step_waiting(struct visitor *v)
{
    const struct map *m = client_map(v->config.client);
    struct loop_addr from, to;

    if (m == NULL) {
        visitor_sleep(v, RETRY_MS);
        return;
    }
    loop_conn_peer(v->config.conn, &from);
    const uint32_t node = member_at(m, &from);
    if (node == 0 || !RULE(member_is_asked)) {
        visitor_settle(v, (struct ident){.kind = IDENT_REMOTE});
        return;
    }
    loop_conn_local(v->config.conn, &to);
    wire_ident_put_addr(v->request, &from);
    wire_ident_put_addr(v->request + WIRE_IDENT_ADDR, &to);
    const uint32_t ms = member_seems_down(m, node) && !v->is_identified ? DOWN_MS : WIRE_IDENT_MS;
    v->call = (struct rpc_call){.to = net_endpoint_make(NET_CONTROL, node),
                                .kind = WIRE_IDENT_KIND,
                                .body = {v->request, sizeof(v->request)},
                                .deadline_ns = loop_now(v->config.loop) + ms * NS_PER_MS,
                                .done = visitor_on_reply};
    v->has_reply = false;
    v->state = VISITOR_ASKING;
    rpc_call_start(v->config.net, &v->call);
}

static void step_looking(struct visitor *v)
{
    if (!ident_poll(&v->lookup)) {
        visitor_sleep(v, IDENT_POLL_MS);
    } else if (v->lookup.result.kind != IDENT_REMOTE || v->config.net == NULL) {
        visitor_settle(v, v->lookup.result);
    } else {
        v->state = VISITOR_WAITING;
        step_waiting(v);
    }
}

static void step_asking(struct visitor *v)
{
    const uint32_t node = (uint32_t)net_endpoint_id(v->call.to);
    struct ident who;

    check(v->has_reply);
    if (v->call.status == 0 && wire_ident_get_reply(v->call.reply_body, &who)) {
        who.node = who.kind != IDENT_REMOTE ? node : 0;
        visitor_settle(v, who);
    } else if (!v->is_identified &&
               member_cannot_answer(client_map(v->config.client), node, &v->call)) {
        visitor_settle(v, (struct ident){.kind = IDENT_REMOTE});
        v->state = VISITOR_UNVERIFIED;
    } else {
        v->state = VISITOR_WAITING;
        visitor_sleep(v, v->is_identified ? WATCH_MS : RETRY_MS);
    }
}

static void visitor_step(struct task *task)
{
    struct visitor *v = container_of(task, struct visitor, task);

    switch (v->state) {
    case VISITOR_LOOKING:
        step_looking(v);
        break;
    case VISITOR_WAITING:
        step_waiting(v);
        break;
    case VISITOR_ASKING:
        step_asking(v);
        break;
    case VISITOR_STOPPING:
        check(v->has_reply);
        v->state = VISITOR_IDLE;
        break;
    case VISITOR_IDLE:
    case VISITOR_UNVERIFIED:
        check(false);
    }
    visitor_check(v);
    if (v->state == VISITOR_IDLE || v->state == VISITOR_UNVERIFIED)
        v->config.changed(v);
}

static void visitor_on_timer(struct loop_timer *timer)
{
    struct visitor *v = container_of(timer, struct visitor, timer);

    loop_wake(v->config.loop, &v->task);
}

/* ---- For the connection ---- */

void visitor_start(struct visitor *v, const struct visitor_config *config)
{
    *v = (struct visitor){.state = VISITOR_LOOKING, .config = *config};
    task_init(&v->task, visitor_step);
    loop_timer_init(&v->timer, visitor_on_timer);
    ident_start(&v->lookup, config->conn);
    step_looking(v);
    visitor_check(v);
}

void visitor_watch(struct visitor *v, const struct visitor_config *config)
{
    if (v->state != VISITOR_UNVERIFIED || !RULE(member_is_asked_again))
        return;
    v->config = *config;
    v->state = VISITOR_WAITING;
    visitor_sleep(v, WATCH_MS);
}

void visitor_stop(struct visitor *v)
{
    if (v->state == VISITOR_ASKING) {
        v->state = VISITOR_STOPPING;
        rpc_call_cancel(v->config.net, &v->call);
    } else if (v->state == VISITOR_LOOKING || v->state == VISITOR_WAITING) {
        v->state = VISITOR_IDLE;
        ident_cancel(&v->lookup);
        loop_timer_stop(v->config.loop, &v->timer);
        task_cancel(&v->task);
    } else if (v->state == VISITOR_UNVERIFIED) {
        v->state = VISITOR_IDLE;
    }
}

/* ---- Attachments ---- */

/* A writer row outlives the session of a gateway that has stopped, but does not say which front end wrote. */
static bool host_uses_nbd(const struct map *m, const struct map_attachment *a,
                          const struct map_host *host)
{
    const struct writer_key key = {.host = *host, .attachment = (uint32_t)a->id};
    uint32_t count;
    const struct map_session *all = map_sessions_of(m, a->id >> 32, &count);
    bool has_other_session = false;

    for (uint32_t n = 0; n < count; n++) {
        if (all[n].via == SESSION_VIA_TOOL || !map_host_is_same(&all[n].host, host))
            continue;
        if (all[n].via == SESSION_VIA_NBD)
            return true;
        has_other_session = true;
    }
    return !has_other_session && map_writer(m, a->id >> 32, &key) != NULL;
}

bool visitor_lacks_proof(const struct map *m, uint64_t image, const struct map_host *host,
                         const struct ident *ident)
{
    if (m->level < META_LEVEL_GRANTS || ident->kind != IDENT_REMOTE)
        return false;
    const struct map_attachment *a = map_attachment_for(m, image, host);
    return a != NULL && map_node(m, a->host.node) != NULL && !host_uses_nbd(m, a, host) &&
           RULE(attachment_needs_proof);
}
