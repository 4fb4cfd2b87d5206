#include "admin/health/probes.h"

#include <errno.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/pool.h"
#include "io/route.h"

enum {

    PERIOD_MS_MIN = 3000,
    PERIOD_MS_PER_NODE = 50, /* in a large cluster, 20 rounds a second */
    DEADLINE_MS = 5000,      /* a connection that is blocked has been closed by then */
    FAULT_ROUNDS = 3,
    FAULT_MS = 7000,
    KNOCK_RUNS_MIN = 10, /* between knocks at one node */

    PADDING_MAX = 16 << 10,
    HEADERS_MAX = 256, /* IP, TCP, TLS and the frame */
};

static_assert((int)PEER_REPORT_MAX <= (int)NET_BODY_INLINE, "the net copies an answer");

/* An acceptor routes such ids, like those of contacts, to its own control endpoint. */
static const uint64_t probe_ids = UINT64_C(2) << 48;

enum probe_state { PROBE_IDLE, PROBE_REPORT, PROBE_ONE_PACKET, PROBE_FULL_PACKET };

struct probe_peer {
    struct probes *probes;
    uint32_t node, incarnation;
    enum probe_state state;
    struct task task;
    struct rpc_call call;
    uint8_t body[PEER_REPORT_MAX];
    uint32_t mtu;
    uint64_t due_ns;

    enum link_fault outcome; /* of the last `rounds` rounds, which ended in this time: */
    uint64_t rounds, first_ns, last_ns;

    struct loop_op knock;
    bool is_knocking, knock_failed;

    struct peer_report report;
    uint64_t report_ns, probed_us_ns; /* 0: never */
};

net_endpoint probes_target(net_endpoint e)
{
    const bool is_probe =
        net_endpoint_kind(e) == NET_CONTROL && (net_endpoint_id(e) & probe_ids) != 0;

    return is_probe ? e & ~probe_ids : e;
}

static bool is_recent(const struct probes *p, uint64_t at_ns)
{
    return at_ns != 0 && loop_now(p->loop) - at_ns < p->period_ns + DEADLINE_MS * NS_PER_MS;
}

/* ---- A round ---- */

static void probe_on_done(struct rpc_call *call)
{
    struct probe_peer *peer = container_of(call, struct probe_peer, call);

    loop_wake(peer->probes->loop, &peer->task);
}

static net_endpoint probe_endpoint(const struct probe_peer *peer)
{
    return net_endpoint_make(NET_CONTROL, probe_ids | peer->node);
}

static void probe_send(struct probe_peer *peer, enum probe_state state, struct slice body)
{
    check(state == peer->state + 1);
    peer->state = state;
    peer->call =
        (struct rpc_call){.to = probe_endpoint(peer),
                          .kind = state == PROBE_REPORT ? PROBE_KIND_REPORT : PROBE_KIND_PADDING,
                          .pg = peer->node, /* another node may have taken over its address */
                          .body = body,
                          .deadline_ns = loop_now(peer->probes->loop) + DEADLINE_MS * NS_PER_MS,
                          .done = probe_on_done};
    rpc_call_start(peer->probes->net, &peer->call);
}

static struct slice padding(uint32_t len)
{
    static const uint8_t zeros[PADDING_MAX];

    return (struct slice){zeros, len < PADDING_MAX ? len : PADDING_MAX};
}

/* 0: there is no link to test. */
static uint32_t probe_mtu(const struct probe_peer *peer)
{
    struct loop_addr addr;

    if (meta_resolve(peer->probes->meta, probes_target(peer->call.to), &addr) < 0 ||
        loop_addr_is_loopback(&addr))
        return 0;
    return route_mtu(&addr);
}

static bool probe_take_report(struct probe_peer *peer, struct slice bytes)
{
    if (!peer_report_get(bytes, peer->node, &peer->report))
        return false;
    peer->report_ns = loop_now(peer->probes->loop);
    return true;
}

static void probe_end(struct probe_peer *peer, enum link_fault outcome)
{
    struct probes *p = peer->probes;
    const uint64_t now = loop_now(p->loop);
    const bool is_down = outcome == LINK_UNREACHABLE && !meta_node_is_up(p->meta, peer->node) &&
                         !is_recent(p, peer->probed_us_ns);

    if (outcome != peer->outcome || is_down || peer->rounds == 0) {
        peer->rounds = 0;
        peer->first_ns = now;
    }
    peer->rounds++;
    peer->last_ns = now;
    peer->outcome = outcome;
    peer->due_ns = outcome == LINK_OK || is_down ? now + p->period_ns : now;
    peer->state = PROBE_IDLE;
}

static void probe_step(struct task *task)
{
    struct probe_peer *peer = container_of(task, struct probe_peer, task);

    if (!peer->call.answered) {
        probe_end(peer, peer->state == PROBE_REPORT ? LINK_UNREACHABLE : LINK_DROPS_LARGE);
        return;
    }
    switch (peer->state) {
    case PROBE_REPORT:
        if (peer->call.status == 0)
            probe_take_report(peer, peer->call.reply_body);
        peer->mtu = probe_mtu(peer);
        if (peer->mtu > HEADERS_MAX)
            probe_send(peer, PROBE_ONE_PACKET, padding(peer->mtu - HEADERS_MAX));
        else
            probe_end(peer, LINK_OK);
        return;
    case PROBE_ONE_PACKET:
        probe_send(peer, PROBE_FULL_PACKET, padding(peer->mtu));
        return;
    case PROBE_FULL_PACKET:
        probe_end(peer, LINK_OK);
        return;
    case PROBE_IDLE:
        never("no call is under way");
    }
}

/* A node that has died still seems to run for a while, to the leader and to us. */
static bool probe_has_fault(const struct probe_peer *peer)
{
    const struct probes *p = peer->probes;
    const uint64_t doubt_ns = p->silence_ns > p->period_ns ? p->silence_ns : p->period_ns;

    return peer->outcome != LINK_OK && peer->rounds >= FAULT_ROUNDS &&
           peer->last_ns - peer->first_ns >=
               FAULT_MS * NS_PER_MS + (peer->outcome == LINK_UNREACHABLE ? doubt_ns : 0);
}

static void probe_start(struct probe_peer *peer)
{
    if (peer->knock_failed)
        net_disconnect(peer->probes->net, probe_endpoint(peer));
    peer->knock_failed = false;
    probe_send(peer, PROBE_REPORT, peer_report_put(&peer->probes->own, peer->body));
}

/* ---- New connections ---- */

static void knock_on_done(struct loop_op *op)
{
    struct probe_peer *peer = container_of(op, struct probe_peer, knock);

    peer->is_knocking = false;
    peer->knock_failed = op->result < 0;
    if (op->result >= 0)
        loop_conn_close(op->conn);
}

static void knock_start(struct probe_peer *peer)
{
    struct loop_addr addr;

    if (peer->is_knocking || peer->rounds == 0 || peer->outcome != LINK_OK ||
        meta_resolve(peer->probes->meta, net_endpoint_make(NET_CONTROL, peer->node), &addr) < 0)
        return;
    peer->is_knocking = true;
    loop_op_init(&peer->knock, knock_on_done);
    loop_connect(peer->probes->loop, &peer->knock, &addr);
}

/* ---- All nodes ---- */

static struct probe_peer *probes_peer(struct probes *p, uint32_t node)
{
    check(node <= NET_NODES_MAX);
    if (p->peers[node] == NULL) {
        struct probe_peer *peer = mem_zalloc(sizeof(*peer));
        peer->probes = p;
        peer->node = node;
        task_init(&peer->task, probe_step);
        p->peers[node] = peer;
    }
    return p->peers[node];
}

static bool is_probed(const struct probes *p, const struct map_node *n)
{
    return n->id != p->own.node && n->incarnation != 0;
}

static void probes_judge(struct probes *p, const struct map_node *n)
{
    struct probe_peer *peer = probes_peer(p, n->id);

    if (peer->incarnation != n->incarnation) {
        peer->incarnation = n->incarnation;
        peer->rounds = peer->due_ns = 0;
    }
    if (probe_has_fault(peer) && p->own.links_count < PEER_REPORT_LINKS_MAX)
        p->own.links[p->own.links_count++] = (struct faulty_link){n->id, peer->outcome, peer->mtu};
    if (probe_has_fault(peer) && peer->outcome == LINK_DROPS_LARGE)
        meta_miss(p->meta, n->id, loop_now(p->loop));
    if (!meta_node_is_up(p->meta, n->id))
        return;
    if (!is_recent(p, peer->report_ns))
        p->all_report = false;
    if (peer->rounds == 0 || peer->outcome != LINK_OK || !is_recent(p, peer->probed_us_ns))
        p->links_verified = false;
}

/* Not by the map: behind a faulty link, this node may have none. */
static void probes_list_reports(struct probes *p)
{
    p->reports_count = 0;
    p->layer_steps = p->own.layer_steps;
    for (uint32_t node = 1; node <= NET_NODES_MAX; node++) {
        if (p->peers[node] != NULL)
            p->layer_steps += p->peers[node]->report.layer_steps;
        if (node == p->own.node)
            p->reports[p->reports_count++] = &p->own;
        else if (p->peers[node] != NULL && is_recent(p, p->peers[node]->report_ns))
            p->reports[p->reports_count++] = &p->peers[node]->report;
    }
}

static void probes_knock(struct probes *p, const struct map *m)
{
    const uint32_t cycle = m->nodes_count > KNOCK_RUNS_MIN ? m->nodes_count : KNOCK_RUNS_MIN;
    const uint64_t turn = (p->runs++ + p->own.node) % cycle;

    if (turn < m->nodes_count && is_probed(p, &m->nodes[turn]))
        knock_start(probes_peer(p, m->nodes[turn].id));
}

void probes_run(struct probes *p)
{
    const struct map *m = meta_map(p->meta);
    const uint32_t count = m != NULL ? m->nodes_count : 0;
    const uint32_t period_ms = count * PERIOD_MS_PER_NODE;

    p->period_ns = (period_ms > PERIOD_MS_MIN ? period_ms : PERIOD_MS_MIN) * NS_PER_MS;
    p->own.links_count = 0;
    p->all_report = p->links_verified =
        meta_map_shows_start(p->meta, m) && meta_hears_leader(p->meta);
    for (uint32_t i = 0; i < count; i++) {
        if (is_probed(p, &m->nodes[i]))
            probes_judge(p, &m->nodes[i]);
    }
    for (uint32_t i = 0; i < count; i++) {
        if (!is_probed(p, &m->nodes[i]))
            continue;
        struct probe_peer *peer = probes_peer(p, m->nodes[i].id);
        if (peer->state == PROBE_IDLE && loop_now(p->loop) >= peer->due_ns)
            probe_start(peer);
    }
    if (m != NULL)
        probes_knock(p, m);
    rivals_expire(&p->rivals, count, loop_now(p->loop));
    probes_list_reports(p);
}

const char *probes_dir_of(const struct probes *p, uint32_t node)
{
    return node <= NET_NODES_MAX && p->peers[node] != NULL ? p->peers[node]->report.dir : "";
}

bool probes_link_is_broken(const struct probes *p, uint32_t node, uint32_t other)
{
    for (uint32_t i = 0; p != NULL && i < p->reports_count; i++) {
        const struct peer_report *from = p->reports[i];
        for (const struct faulty_link *l = from->links; l < from->links + from->links_count; l++) {
            if (l->fault == LINK_UNREACHABLE &&
                ((from->node == node && l->to == other) || (from->node == other && l->to == node)))
                return true;
        }
    }
    return false;
}

bool probes_handle(struct probes *p, struct rpc_request *req)
{
    const uint64_t node = net_endpoint_id(req->from);
    uint8_t body[PEER_REPORT_MAX];

    if ((req->kind != PROBE_KIND_REPORT && req->kind != PROBE_KIND_PADDING) ||
        net_endpoint_kind(req->from) != NET_CONTROL || node > NET_NODES_MAX)
        return false;
    struct probe_peer *peer = probes_peer(p, (uint32_t)node);
    peer->probed_us_ns = loop_now(p->loop);
    if (req->pg != p->own.node) {
        rpc_reply_status(req, -ESTALE);
    } else if (req->kind == PROBE_KIND_PADDING) {
        rpc_reply_status(req, 0);
    } else if (!probe_take_report(peer, req->body)) {
        rpc_reply_status(req, -EPROTO);
    } else {
        req->reply_body = peer_report_put(&p->own, body);
        rpc_reply_status(req, 0);
    }
    return true;
}

void probes_close(struct probes *p)
{
    for (uint32_t node = 0; node <= NET_NODES_MAX; node++)
        free(p->peers[node]);
}
