/*
 * The node's port. It accepts connections, does the handshake on its own loop, and hands each
 * connection to the net that serves the endpoint the client asked for.
 *
 *     FREE --accepted--> SHAKING --proven, route known--> LENT --taken--> FREE
 *       ^                  |  ^                             |
 *       |                  |  +--------- too many there ----+
 *       +----- CLOSING <---+ refused, overdue, or the connection ended
 *
 * A handshake with TLS goes from SHAKING to AWAY and back: a helper loop does the work (shake_trip.h).
 *
 * A slot holds one handshake, for at most NET_SHAKE_SERVER_NS. While all slots are taken, nothing
 * is accepted: newcomers wait in the kernel's queue.
 */

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/audit.h"
#include "base/log.h"
#include "base/state.h"
#include "net/internal.h"
#include "net/shake_trip.h"
#include "net/trust.h"

enum { HANDSHAKES_DEFAULT = 64, REFUSALS = 16, LENT_MS = 100, HELPERS_MAX = 16 };

enum slot_state {
    SLOT_FREE,    /* a connection */
    SLOT_SHAKING, /* the client */
    SLOT_AWAY,    /* a helper */
    SLOT_LENT,    /* the other loop */
    SLOT_CLOSING, /* the socket's last op */
    SLOT_STATES,
};

struct helper {
    struct loop *loop;
    uint32_t trips;
};

struct slot {
    struct net_acceptor *acceptor;
    struct list link; /* free */
    enum slot_state state;
    struct task task;
    struct loop_timer timer;
    bool overdue, returned;
    bool awaits_turn; /* to be lent */
    uint64_t lent_ns;
    uint64_t deadline_ns;
    struct loop_addr peer;
    struct helper *helper; /* while it is away */
    struct shake_trip trip;
    struct shake shake;
    struct arrival arrival;
};

struct net_acceptor {
    struct net_acceptor_config config;
    struct loop_listener *listener; /* NULL: closed */
    struct task task;
    struct loop_op accept;
    bool accepting, accept_came;
    struct loop_timer pause; /* after an accept that failed */
    struct loop_timer turn;  /* for slots that await theirs, in case no slot comes back */
    struct list free;
    uint32_t slots_count;
    struct slot *slots;
    struct helper helpers[HELPERS_MAX];
    uint32_t helpers_count, helper_last;
    struct refusal refusals[REFUSALS]; /* by who wanted whom */
};

static const uint32_t slot_moves[SLOT_STATES] = {
    [SLOT_FREE] = TO(SLOT_SHAKING),
    [SLOT_SHAKING] = TO(SLOT_AWAY) | TO(SLOT_LENT) | TO(SLOT_CLOSING),
    [SLOT_AWAY] = TO(SLOT_SHAKING),
    [SLOT_LENT] = TO(SLOT_FREE) | TO(SLOT_SHAKING),
    [SLOT_CLOSING] = TO(SLOT_FREE),
};

static struct loop *acceptor_loop(const struct net_acceptor *a)
{
    return a->config.loop;
}

static void slot_move(struct slot *s, enum slot_state next)
{
    check(state_may_move(slot_moves, s->state, next));
    s->state = next;
    check(s->state == SLOT_FREE || list_empty(&s->link));
    check(s->state != SLOT_LENT || !s->shake.busy);
}

static void slot_free(struct slot *s)
{
    slot_move(s, SLOT_FREE);
    list_push(&s->acceptor->free, &s->link);
    loop_wake(acceptor_loop(s->acceptor), &s->acceptor->task);
}

static void slot_log(const struct slot *s, const char *what, const char *why)
{
    const struct hello *h = &s->shake.hello;
    char from[NET_ENDPOINT_STR], target[NET_ENDPOINT_STR], addr[LOOP_ADDR_STR];

    loop_addr_format(&s->peer, addr, sizeof(addr));
    log_warn("net", "%s: %s addr=%s claims=%s target=%s", what, why, addr,
             net_endpoint_str(h->from, from), net_endpoint_str(h->target, target));
}

static void slot_close(struct slot *s)
{
    loop_timer_stop(acceptor_loop(s->acceptor), &s->timer);
    stage_close(&s->shake.stage);
    slot_move(s, SLOT_CLOSING);
    if (!s->shake.busy)
        slot_free(s);
}

/* Runs on the acceptor's loop: the other loop took the connection, or had no room for it. */
static void slot_on_returned(struct loop_msg *msg)
{
    struct slot *s = container_of(msg, struct slot, arrival.msg);

    s->returned = true;
    loop_wake(acceptor_loop(s->acceptor), &s->task);
}

enum lending { LEND_NOW, LEND_SOON, LEND_NOT };

/* A loop that hangs takes no connections, and must not occupy the slots that the other loops
 * need. One that has only got many at once gives them back in a moment. */
static enum lending acceptor_lending(const struct net_acceptor *a, const struct net *to)
{
    const uint64_t now = loop_now(acceptor_loop(a));
    uint32_t lent = 0;
    bool hangs = false;

    for (const struct slot *s = a->slots; s < a->slots + a->slots_count; s++) {
        if (s->state != SLOT_LENT || net_loop(s->arrival.net) != net_loop(to))
            continue;
        lent++;
        hangs = hangs || now - s->lent_ns > LENT_MS * NS_PER_MS;
    }
    return lent == 0 || lent < a->slots_count / 4 ? LEND_NOW : hangs ? LEND_NOT : LEND_SOON;
}

/* A node is reported once, by its control endpoint. */
static void slot_report_rival(const struct slot *s, bool is_unlisted)
{
    const struct net_acceptor_config *c = &s->acceptor->config;
    const struct hello *h = &s->shake.hello;
    struct net_rival rival = {.history = h->history};

    if (net_endpoint_kind(h->from) == NET_CONTROL)
        rival = (struct net_rival){h->history, h->node, h->advertise, is_unlisted};
    else if (net_endpoint_kind(h->from) == NET_CLIENT && h->life == 0)
        rival.addr = s->peer;
    else
        return;
    if (c->rival != NULL)
        c->rival(c->arg, &rival);
}

static enum hello_verdict slot_judge(const struct slot *s, enum hello_verdict trust)
{
    const struct net_acceptor_config *c = &s->acceptor->config;
    const uint64_t history = s->shake.hello.history;

    /* First, since our state says nothing about the nodes of another history. */
    if (history != HISTORY_NONE && history != history_of_node(c->identity.history))
        return HELLO_OTHER_HISTORY;
    if (trust != HELLO_OK)
        return trust;
    switch (hello_ask(&s->shake.hello, s->shake.hello.from, c->judge, c->arg)) {
    case 0:
        return HELLO_OK;
    case -ESTALE:
        return HELLO_OUTDATED;
    case -ENOENT:
        return HELLO_REMOVED;
    default:
        return HELLO_EARLY;
    }
}

/* Such a node refuses our connections. With only its own, the two would hear each other and not work together. */
static bool slot_encrypts_alone(const struct slot *s)
{
    unsigned kind = net_endpoint_kind(s->shake.hello.from);

    return s->shake.stage.tls != NULL && net_tls_is_off(s->acceptor->config.identity.tls) &&
           s->shake.host == 0 && (s->shake.hello.features & HELLO_PLAIN) == 0 &&
           kind != NET_JOINER && kind != NET_CLIENT;
}

/* A joiner is no member, and whether its token still counts is only judged with its request. */
static void slot_report_older(const struct slot *s)
{
    const struct net_acceptor_config *c = &s->acceptor->config;
    const struct hello *h = &s->shake.hello;

    if (c->older != NULL && net_endpoint_kind(h->from) != NET_JOINER)
        c->older(c->arg, &(struct net_older){h->peer_version, h->node, h->from, h->target, h->life,
                                             s->peer});
}

static void slot_route(struct slot *s)
{
    struct net_acceptor *a = s->acceptor;
    struct net *n = a->config.route(a->config.arg, s->shake.hello.target);
    bool is_bare = stage_is_bare(&s->shake.stage, a->config.identity.tls);
    const enum lending lending = n != NULL ? acceptor_lending(a, n) : LEND_NOT;
    const enum hello_verdict trust = trust_judge_client(&s->shake);
    const bool is_older = s->shake.hello.version < net_oldest_of(&a->config.identity);
    enum hello_verdict verdict = is_older                                   ? HELLO_BAD_VERSION
                                 : is_bare                                  ? HELLO_NEEDS_TLS
                                 : slot_encrypts_alone(s)                   ? HELLO_NO_TLS
                                 : n == NULL || trust == HELLO_BAD_ENDPOINT ? HELLO_BAD_ENDPOINT
                                 : lending == LEND_NOT                      ? HELLO_BUSY
                                                                            : slot_judge(s, trust);

    s->awaits_turn = false;
    if (is_older && trust == HELLO_OK)
        slot_report_older(s);
    if (verdict == HELLO_OTHER_HISTORY && (trust == HELLO_OK || trust_knows_secret(&s->shake)))
        slot_report_rival(s, trust != HELLO_OK);
    if (verdict != HELLO_OK) {
        hello_decide(&s->shake.hello, verdict, a->config.identity.node, 0);
        loop_wake(acceptor_loop(a), &s->task);
        return;
    }
    if (lending == LEND_SOON) {
        s->awaits_turn = true;
        if (!loop_timer_is_running(&a->turn))
            loop_timer_start(acceptor_loop(a), &a->turn,
                             loop_now(acceptor_loop(a)) + LENT_MS * NS_PER_MS);
        return;
    }
    loop_timer_stop(acceptor_loop(a), &s->timer);
    s->lent_ns = loop_now(acceptor_loop(a));
    stage_move(&s->shake.stage, net_loop(n));
    slot_move(s, SLOT_LENT);
    s->arrival = (struct arrival){
        .shake = &s->shake,
        .home = acceptor_loop(a),
        .returned = slot_on_returned,
    };
    net_arrive(n, &s->arrival);
}

/* The one with the fewest trips; of several, the next in turn. NULL: each has its share. Helpers that hang so leave a
 * quarter of the slots. */
static struct helper *acceptor_pick_helper(struct net_acceptor *a)
{
    struct helper *best = NULL;

    for (uint32_t step = 1; step <= a->helpers_count; step++) {
        struct helper *h = &a->helpers[(a->helper_last + step) % a->helpers_count];
        if (best == NULL || h->trips < best->trips)
            best = h;
    }
    if (best == NULL || best->trips >= a->slots_count * 3 / 4 / a->helpers_count)
        return NULL;
    a->helper_last = (uint32_t)(best - a->helpers);
    return best;
}

static void slot_on_trip_done(struct shake_trip *trip)
{
    struct slot *s = container_of(trip, struct slot, trip);

    s->returned = true;
    loop_wake(acceptor_loop(s->acceptor), &s->task);
}

/* False: it stays here. */
static bool slot_send_away(struct slot *s)
{
    s->helper = shake_begins_tls(&s->shake) ? acceptor_pick_helper(s->acceptor) : NULL;
    if (s->helper == NULL)
        return false;
    s->helper->trips++;
    loop_timer_stop(acceptor_loop(s->acceptor), &s->timer);
    slot_move(s, SLOT_AWAY);
    s->trip = (struct shake_trip){
        .shake = &s->shake, .deadline_ns = s->deadline_ns, .done = slot_on_trip_done};
    shake_trip_start(&s->trip, s->helper->loop);
    return true;
}

static void slot_audit(const struct slot *s, const char *result, const char *why)
{
    char user[24] = "", claim[24] = "", addr[LOOP_ADDR_STR];

    if (s->shake.host != 0)
        snprintf(user, sizeof(user), "host:#%u", s->shake.host);
    if (s->shake.hello.node != 0)
        snprintf(claim, sizeof(claim), "host:#%u", s->shake.hello.node);
    loop_addr_format(&s->peer, addr, sizeof(addr));
    audit_log(&(struct audit_record){
        .type = AUDIT_REFUSAL,
        .actor = {.via = "native", .user = user, .claim = claim, .from = addr},
        .action = "connect",
        .result = result,
        .detail = why});
}

/* Members meet these verdicts whenever a node starts. */
static bool slot_must_only_wait(const struct slot *s)
{
    const enum hello_verdict v = s->shake.hello.verdict;

    return v == HELLO_BUSY || v == HELLO_EARLY ||
           (v == HELLO_BAD_ENDPOINT && trust_judge_client(&s->shake) == HELLO_OK);
}

static void slot_step_shaking(struct slot *s)
{
    const struct hello *h = &s->shake.hello;

    if (s->overdue) {
        slot_log(s, "handshake aborted", "it timed out");
        slot_close(s);
        return;
    }
    if (s->shake.busy || slot_send_away(s) || !shake_step(&s->shake))
        return;
    if (s->shake.error != 0) {
        if (s->shake.has_received) { /* else it has only tested whether the port is open */
            slot_log(s, "handshake aborted", "the connection ended");
            slot_audit(s, s->shake.error == -EACCES ? "tls_failed" : "aborted", NULL);
        }
        slot_close(s);
    } else if (h->state == HELLO_AWAIT_ROUTE) {
        slot_route(s);
    } else {
        struct refusal *last = &s->acceptor->refusals[(h->from + h->target) % REFUSALS];
        char why[HELLO_REFUSAL_STR];
        if (refusal_is_news(last, h, loop_now(acceptor_loop(s->acceptor))))
            slot_log(s, h->refused_by_peer ? "handshake refused by the peer" : "handshake refused",
                     hello_refusal_text(h, why));
        if (!slot_must_only_wait(s))
            slot_audit(s, "refused", hello_verdict_text(h->verdict));
        slot_close(s);
    }
}

static void acceptor_wake_waiting(struct net_acceptor *a)
{
    for (struct slot *s = a->slots; s < a->slots + a->slots_count; s++) {
        if (s->state == SLOT_SHAKING && s->awaits_turn)
            loop_wake(acceptor_loop(a), &s->task);
    }
}

static void acceptor_on_turn(struct loop_timer *timer)
{
    acceptor_wake_waiting(container_of(timer, struct net_acceptor, turn));
}

static void slot_step_returned(struct slot *s)
{
    s->returned = false;
    acceptor_wake_waiting(s->acceptor);
    if (!s->arrival.refused) {
        slot_free(s);
        return;
    }
    slot_move(s, SLOT_SHAKING);
    hello_decide(&s->shake.hello, HELLO_BUSY, 0, 0);
    loop_timer_start(acceptor_loop(s->acceptor), &s->timer,
                     loop_now(acceptor_loop(s->acceptor)) + NET_SHAKE_SERVER_NS);
    slot_step_shaking(s);
}

static void slot_step_back(struct slot *s)
{
    s->returned = false;
    s->helper->trips--;
    s->overdue = s->trip.is_overdue;
    slot_move(s, SLOT_SHAKING);
    loop_timer_start(acceptor_loop(s->acceptor), &s->timer, s->deadline_ns);
    slot_step_shaking(s);
}

static void slot_step(struct task *task)
{
    struct slot *s = container_of(task, struct slot, task);

    switch (s->state) {
    case SLOT_SHAKING:
        slot_step_shaking(s);
        return;
    case SLOT_AWAY:
        if (s->returned)
            slot_step_back(s);
        return;
    case SLOT_LENT:
        if (s->returned)
            slot_step_returned(s);
        return;
    case SLOT_CLOSING:
        if (!s->shake.busy)
            slot_free(s);
        return;
    case SLOT_FREE:
        return;
    case SLOT_STATES:
        break;
    }
    never("no state");
}

static void slot_on_deadline(struct loop_timer *t)
{
    struct slot *s = container_of(t, struct slot, timer);

    s->overdue = true;
    loop_wake(acceptor_loop(s->acceptor), &s->task);
}

static void slot_start(struct slot *s, struct loop_conn *conn)
{
    struct net_acceptor *a = s->acceptor;
    struct hello_config h = {
        .identity = a->config.identity,
        .incarnation = a->config.incarnation,
        .version_min = 1, /* an older program is refused once it has proven who it is */
        .version_max = net_version_of(&a->config.identity),
        .features = rdma_permitted_device(&a->config.identity) != NULL ? HELLO_RDMA : 0,
    };

    loop_random(acceptor_loop(a), h.nonce, sizeof(h.nonce));
    s->overdue = s->awaits_turn = false;
    s->returned = false;
    s->deadline_ns = loop_now(acceptor_loop(a)) + NET_SHAKE_SERVER_NS;
    loop_conn_peer(conn, &s->peer);
    shake_init(&s->shake, acceptor_loop(a), conn, a->config.identity.tls, &s->task);
    if (!stage_needs_encryption(&s->shake.stage, h.identity.tls))
        h.features |= HELLO_PLAIN | HELLO_SHARED;
    h.features |= HELLO_LINK;
    hello_server_init(&s->shake.hello, &h);
    slot_move(s, SLOT_SHAKING);
    loop_timer_start(acceptor_loop(a), &s->timer, s->deadline_ns);
    loop_wake(acceptor_loop(a), &s->task);
}

/* ---- Accepting ---- */

static void acceptor_on_accepted(struct loop_op *op)
{
    struct net_acceptor *a = container_of(op, struct net_acceptor, accept);

    a->accept_came = true;
    loop_wake(acceptor_loop(a), &a->task);
}

static void acceptor_on_pause_over(struct loop_timer *t)
{
    struct net_acceptor *a = container_of(t, struct net_acceptor, pause);

    loop_wake(acceptor_loop(a), &a->task);
}

static void acceptor_take(struct net_acceptor *a)
{
    a->accept_came = false;
    a->accepting = false;
    if (a->accept.result >= 0) {
        struct list *link = list_pop(&a->free);
        check(link != NULL);
        slot_start(container_of(link, struct slot, link), a->accept.conn);
    } else if (a->listener != NULL) {
        log_warn("net", "accept failed error=%d", (int)a->accept.result);
        loop_timer_start(acceptor_loop(a), &a->pause, loop_now(acceptor_loop(a)) + 100 * NS_PER_MS);
    }
}

static void acceptor_step(struct task *task)
{
    struct net_acceptor *a = container_of(task, struct net_acceptor, task);

    if (a->accept_came)
        acceptor_take(a);
    if (a->accepting || a->listener == NULL || a->config.is_closed || list_empty(&a->free) ||
        loop_timer_is_running(&a->pause))
        return;
    a->accepting = true;
    loop_accept(acceptor_loop(a), &a->accept, a->listener);
}

int net_acceptor_create(const struct net_acceptor_config *config, struct loop_addr *bound,
                        struct net_acceptor **out)
{
    struct net_acceptor *a = mem_zalloc(sizeof(*a));

    check(config->route != NULL);
    a->config = *config;
    int error = loop_listen(config->loop, &config->listen, &a->listener, bound);
    if (error != 0) {
        free(a);
        return error;
    }
    task_init(&a->task, acceptor_step);
    loop_op_init(&a->accept, acceptor_on_accepted);
    loop_timer_init(&a->pause, acceptor_on_pause_over);
    loop_timer_init(&a->turn, acceptor_on_turn);
    list_init(&a->free);
    a->slots_count = config->handshakes_max > 0 ? config->handshakes_max : HANDSHAKES_DEFAULT;
    a->slots = mem_zalloc(a->slots_count * sizeof(*a->slots));
    for (uint32_t i = 0; i < a->slots_count; i++) {
        struct slot *s = &a->slots[i];
        s->acceptor = a;
        list_init(&s->link);
        task_init(&s->task, slot_step);
        loop_timer_init(&s->timer, slot_on_deadline);
        list_push(&a->free, &s->link);
    }
    loop_wake(config->loop, &a->task);
    *out = a;
    return 0;
}

void net_acceptor_add_helper(struct net_acceptor *a, struct loop *helper)
{
    check(a->helpers_count < HELPERS_MAX);

    a->helpers[a->helpers_count++].loop = helper;
}

void net_acceptor_open(struct net_acceptor *a)
{
    a->config.is_closed = false;
    loop_wake(acceptor_loop(a), &a->task);
}

void net_acceptor_close_listener(struct net_acceptor *a)
{
    if (a->listener != NULL)
        loop_listener_close(a->listener);
    a->listener = NULL;
}

void net_acceptor_destroy(struct net_acceptor *a)
{
    free(a->slots);
    free(a);
}
