/*
 * Our connections to other endpoints: one for each, made when somebody needs it.
 *
 *     IDLE --needed--> CONNECTING --welcomed--> UP --lost--> IDLE
 *      ^  \               ^    |failed                        |needed
 *      |   +-no address-> UNKNOWN                             v
 *      |                  ^    |net_kick()                 BACKOFF (IDLE first)
 *      +--------- BACKOFF <----+--its time--> CONNECTING
 *
 * A failed attempt ends every call that waited for it; later calls wait for the next attempt. So a
 * call to a dead peer ends after one attempt, and says whether the peer's machine refused it.
 *
 * After a connection that lived, the first attempt is made at once, so that a killed process is
 * known to refuse connections within a round trip. Then the pause doubles from 10 ms to 1 s; half
 * of it is random.
 *
 * A node that starts gets a connection from every OSD to each of its own, and one thread does all these handshakes.
 * With TLS that takes longer than anybody waits. So our attempts for the OSDs of one node take turns: the next begins
 * when the node has answered the one before. If it does not answer in time, all have failed.
 *
 * A connection that fell back to TCP may stay busy for months. So a *trial* opens a second one now and then. If that
 * agrees on RDMA, new calls use it, and the first is closed when its calls have ended. No call waits for a trial.
 *
 * The kernel cannot be told to take back a connect. An attempt that is given up is abandoned: it
 * closes what it gets, and frees itself. A peer has at most NET_ATTEMPTS_MAX of them.
 */

#include <errno.h>
#include <stdlib.h>

#include "base/log.h"
#include "base/state.h"
#include "net/internal.h"
#include "net/trust.h"

static const uint32_t peer_moves[PEER_STATES] = {
    [PEER_IDLE] = TO(PEER_UNKNOWN) | TO(PEER_BACKOFF) | TO(PEER_CONNECTING),
    [PEER_UNKNOWN] = TO(PEER_CONNECTING) | TO(PEER_BACKOFF) | TO(PEER_IDLE),
    [PEER_BACKOFF] = TO(PEER_CONNECTING) | TO(PEER_UNKNOWN) | TO(PEER_IDLE),
    [PEER_CONNECTING] = TO(PEER_UP) | TO(PEER_IDLE),
    [PEER_UP] = TO(PEER_IDLE),
};

/* One connect and its handshake. */
struct attempt {
    struct net *net;
    struct peer *peer; /* NULL: abandoned */
    net_endpoint endpoint;
    struct list link; /* net->attempts */
    struct task task;
    struct loop_timer timer;
    struct loop_addr addr;
    struct loop_op connect;
    bool takes_turns, has_turn; /* until the node has answered */
    bool is_resolved_again;
    bool connecting, overdue;
    bool shaking;
    bool is_reached; /* its node has taken a connection: this one, or that whose turn it was */
    bool finished;   /* peer_step() takes it */
    int error;
    struct shake shake;
    struct peer *counted_in;
};

static void peer_check(const struct peer *p)
{
    switch (p->state) {
    case PEER_IDLE:
    case PEER_UNKNOWN:
        check(p->conn == NULL && p->attempt == NULL);
        break;
    case PEER_BACKOFF:
        check(p->conn == NULL && p->attempt == NULL);
        check(loop_timer_is_running(&p->timer));
        break;
    case PEER_CONNECTING:
        check(p->conn == NULL && p->attempt != NULL);
        break;
    case PEER_UP:
        check(p->conn != NULL && p->attempt == NULL && list_empty(&p->waiting));
        break;
    case PEER_STATES:
        never("no state");
    }
}

static void peer_move(struct peer *p, enum peer_state next)
{
    check(state_may_move(peer_moves, p->state, next));
    p->state = next;
    peer_check(p);
}

/* ---- Attempts ---- */

static void attempt_on_connected(struct loop_op *op)
{
    struct attempt *a = container_of(op, struct attempt, connect);

    a->connecting = false;
    loop_wake(net_loop(a->net), &a->task);
}

static void attempt_on_deadline(struct loop_timer *t)
{
    struct attempt *a = container_of(t, struct attempt, timer);

    a->overdue = true;
    loop_wake(net_loop(a->net), &a->task);
}

static void attempt_connect(struct attempt *a)
{
    struct loop *l = net_loop(a->net);

    a->has_turn = a->takes_turns;
    a->connecting = true;
    loop_timer_start(l, &a->timer, loop_now(l) + NET_CONNECT_NS);
    loop_connect(l, &a->connect, &a->addr);
}

/* The oldest other one that has or awaits a turn at the same node. */
static struct attempt *attempt_in_line(const struct attempt *a)
{
    list_for_each (pos, &a->net->attempts) {
        struct attempt *other = container_of(pos, struct attempt, link);
        if (other != a && other->takes_turns && loop_addr_equal(&other->addr, &a->addr))
            return other;
    }
    return NULL;
}

static void attempt_leave_line(struct attempt *a)
{
    struct attempt *next;

    while (a->has_turn && (next = attempt_in_line(a)) != NULL) {
        if (!a->overdue) {
            attempt_connect(next);
            break;
        }
        next->takes_turns = false;
        next->is_reached = a->is_reached;
        attempt_on_deadline(&next->timer);
    }
    a->takes_turns = a->has_turn = false;
}

static void attempt_free(struct attempt *a)
{
    loop_timer_stop(net_loop(a->net), &a->timer);
    task_cancel(&a->task);
    list_remove(&a->link);
    a->counted_in->attempts--;
    free(a);
}

/* Tells the peer how the attempt ended. Nobody waits for what the kernel still holds. */
static void attempt_finish(struct attempt *a, int error)
{
    a->error = error;
    a->finished = true;
    attempt_leave_line(a);
    loop_timer_stop(net_loop(a->net), &a->timer);
    loop_wake(net_loop(a->net), &a->peer->task);
}

static void attempt_abandon(struct attempt *a)
{
    a->peer = NULL;
    attempt_leave_line(a);
    loop_timer_stop(net_loop(a->net), &a->timer);
    loop_wake(net_loop(a->net), &a->task);
}

static void attempt_step_abandoned(struct attempt *a)
{
    if (a->connecting)
        return;
    if (a->shaking)
        stage_close(&a->shake.stage);
    else if (a->connect.result >= 0)
        loop_conn_close(a->connect.conn);
    a->connect.result = -ECANCELED; /* closed once */
    if (a->shaking && a->shake.busy)
        return;
    attempt_free(a);
}

static void attempt_shake(struct attempt *a)
{
    struct net *n = a->net;
    struct hello_config h = {
        .identity = n->config.identity,
        .self = n->config.self,
        .target = a->endpoint,
        .incarnation = n->config.incarnation,
        .version_min = net_oldest_of(&n->config.identity),
        .version_max = net_version_of(&n->config.identity),
        .features = rdma_is_wise(&n->rdma, a->peer->no_rdma_until_ns) ? HELLO_RDMA : 0,
    };

    loop_random(net_loop(n), h.nonce, sizeof(h.nonce));
    shake_init(&a->shake, net_loop(n), a->connect.conn, NULL, &a->task);
    const bool encrypts = stage_needs_encryption(&a->shake.stage, h.identity.tls);
    const bool proves_key = net_tls_proves_key(h.identity.tls);
    if (proves_key && !encrypts)
        h.features |= HELLO_PLAIN;
    if (net_endpoint_kind(a->endpoint) == NET_OSD && shm_is_wanted(&a->shake.stage, &h.identity))
        h.features |= HELLO_SHARED;
    if (encrypts || proves_key)
        a->shake.error = stage_tls_start(&a->shake.stage, n->config.identity.tls, false);
    hello_client_init(&a->shake.hello, &h);
    a->shaking = a->is_reached = true;
    loop_timer_start(net_loop(n), &a->timer,
                     loop_now(net_loop(n)) + (NET_SHAKE_NS << a->peer->shakes_late));
}

bool refusal_is_news(struct refusal *last, const struct hello *h, uint64_t now)
{
    if (h->verdict == HELLO_EARLY) /* usual after a start */
        return false;
    /* Old programs come in numbers and try all OSDs, so they would keep displacing each other. */
    const bool is_same_peer =
        h->verdict == HELLO_BAD_VERSION || (last->from == h->from && last->target == h->target);
    if (last->told_ns != 0 && now - last->told_ns < 60 * NS_PER_S && is_same_peer &&
        last->verdict == h->verdict)
        return false;
    *last = (struct refusal){h->from, h->target, h->verdict, now};
    return true;
}

/* A client stays in the history of the first node that welcomes it. Its other attempts may have begun
 * before that, so we do not rely on the server's verdict. */
static bool attempt_meets_rival(struct attempt *a, bool is_trusted)
{
    const struct hello *h = &a->shake.hello;
    uint64_t *ours = &a->net->config.identity.history;

    if (is_trusted && h->state == HELLO_WELCOMED && *ours == HISTORY_NONE)
        *ours = h->history;
    if (h->verdict == HELLO_NEEDS_TLS || h->history == HISTORY_NONE || *ours == HISTORY_NONE)
        return false;
    return h->history != *ours;
}

/* A client host does that within TLS. */
static bool attempt_has_refused_key(const struct attempt *a)
{
    return a->shake.error == -EACCES && host_is_client(a->net->config.identity.node);
}

static void attempt_judge(struct attempt *a)
{
    const struct net_config *config = &a->net->config;
    const struct hello *h = &a->shake.hello;
    char endpoint[NET_ENDPOINT_STR], addr[LOOP_ADDR_STR];

    loop_addr_format(&a->addr, addr, sizeof(addr));
    net_endpoint_str(a->endpoint, endpoint);
    const bool is_trusted = trust_accepts_server(&a->shake);
    if (attempt_meets_rival(a, is_trusted)) {
        if (refusal_is_news(&a->peer->refusal, h, loop_now(net_loop(a->net))))
            log_warn("net", "handshake refused: %s self=%s peer=%s addr=%s",
                     hello_verdict_text(HELLO_OTHER_HISTORY), a->net->name, endpoint, addr);
        if (config->rival != NULL && h->node != 0)
            config->rival(config->arg,
                          &(struct net_rival){h->history, h->node, a->addr, !is_trusted});
        attempt_finish(a, -EPIPE);
        return;
    }
    if (a->shake.error == 0 ? !is_trusted : attempt_has_refused_key(a)) {
        if (refusal_is_news(&a->peer->refusal, h, loop_now(net_loop(a->net))))
            log_warn("net",
                     "the key of the node at %s is not known here; if no known node is left, see "
                     "skerry join --refresh self=%s peer=%s",
                     addr, a->net->name, endpoint);
        attempt_finish(a, -EPIPE);
        return;
    }
    if (h->state == HELLO_WELCOMED) {
        int error = hello_ask(h, a->endpoint, config->judge, config->arg);
        if (error == -ESTALE && refusal_is_news(&a->peer->refusal, h, loop_now(net_loop(a->net))))
            log_warn("net", "%s runs from a copy of its node's directory addr=%s", endpoint, addr);
        attempt_finish(a, error != 0 ? -EPIPE : 0);
        return;
    }
    if (h->state == HELLO_REFUSED && h->verdict == HELLO_NEEDS_TLS && h->refused_by_peer &&
        !net_tls_is_off(a->net->config.identity.tls)) {
        net_tls_demand(a->net->config.identity.tls); /* the peer has heard of it earlier than we */
        attempt_finish(a, -EPIPE);
    } else if (h->state == HELLO_REFUSED) {
        char why[HELLO_REFUSAL_STR];
        if (refusal_is_news(&a->peer->refusal, h, loop_now(net_loop(a->net))))
            log_warn("net", "handshake refused by %s: %s self=%s peer=%s addr=%s",
                     h->refused_by_peer ? "the peer" : "us", hello_refusal_text(h, why),
                     a->net->name, endpoint, addr);
        if (hello_met_older(h) && config->older != NULL)
            config->older(config->arg, &(struct net_older){.version = h->peer_version,
                                                           .from = config->self,
                                                           .target = a->endpoint,
                                                           .addr = a->addr});
        attempt_finish(a, hello_verdict_error(h->verdict));
    } else if (a->shake.error == -EACCES) {
        if (refusal_is_news(&a->peer->refusal, h, loop_now(net_loop(a->net))))
            log_error("net",
                      "this node and the one at %s do not accept each other's certificates: the "
                      "cluster's certificates were replaced (skerry ca rotate) after this node was "
                      "removed, or its directory is an old copy; to add this host again, use "
                      "skerry join with another directory self=%s peer=%s",
                      addr, a->net->name, endpoint);
        attempt_finish(a, -EACCES);
    } else {
        log_info("net", "connection ended in the handshake self=%s peer=%s addr=%s error=%d",
                 a->net->name, endpoint, addr, a->shake.error);
        attempt_finish(a, -EPIPE);
    }
}

static void attempt_step(struct task *task)
{
    struct attempt *a = container_of(task, struct attempt, task);

    if (a->peer == NULL) {
        attempt_step_abandoned(a);
        return;
    }
    if (a->finished)
        return;
    if (a->overdue) {
        attempt_finish(a, -ETIMEDOUT);
        return;
    }
    if (a->connecting || (a->takes_turns && !a->has_turn))
        return;
    if (!a->shaking) {
        if (a->connect.result < 0) {
            attempt_finish(a, (int)a->connect.result);
            return;
        }
        attempt_shake(a);
    }
    if (!a->shake.busy && shake_step(&a->shake))
        attempt_judge(a);
    else if (a->shake.hello.state == HELLO_AWAIT_WELCOME) /* which may take a loop that hangs */
        attempt_leave_line(a);
}

static struct attempt *attempt_start(struct peer *p, const struct loop_addr *addr)
{
    struct net *n = p->net;
    struct attempt *a = mem_zalloc(sizeof(*a));

    a->net = n;
    a->peer = p;
    a->counted_in = p;
    a->endpoint = p->endpoint;
    a->addr = *addr;
    a->takes_turns = net_endpoint_kind(p->endpoint) == NET_OSD &&
                     (net_tls_is_due(n->config.identity.tls, addr) ||
                      net_tls_proves_key(n->config.identity.tls));
    list_init(&a->link);
    list_push(&n->attempts, &a->link);
    task_init(&a->task, attempt_step);
    loop_timer_init(&a->timer, attempt_on_deadline);
    loop_op_init(&a->connect, attempt_on_connected);
    a->connect.result = -ECANCELED; /* nothing is there to close */
    p->attempts++;
    if (!a->takes_turns || attempt_in_line(a) == NULL)
        attempt_connect(a);
    return a;
}

/* Frees an attempt that was welcomed. */
static struct conn *attempt_into_conn(struct attempt *a)
{
    const struct hello *h = &a->shake.hello;

    if (h->features & HELLO_RDMA)
        stage_rdma_start(&a->shake.stage, &a->net->rdma, false, &a->peer->no_rdma_until_ns);
    else if (h->features & HELLO_SHARED)
        stage_shm_start(&a->shake.stage, &a->net->shm, &a->shake.hello);
    struct conn *c = conn_create(a->net, &a->shake, a->peer);
    attempt_free(a);
    return c;
}

void attempt_destroy_all(struct net *n)
{
    struct list *link;

    while ((link = list_pop(&n->attempts)) != NULL)
        free(container_of(link, struct attempt, link));
}

/* ---- Returning to RDMA ---- */

static void trial_start(struct peer *p)
{
    const uint64_t now = loop_now(net_loop(p->net));

    if (now < p->trial_ns || !rdma_is_wise(&p->net->rdma, p->no_rdma_until_ns) || p->attempts > 0)
        return;
    p->trial_ns = now + (RDMA_AVOID_NS << p->trials);
    p->trials += p->trials < NET_TRIAL_DOUBLINGS;
    p->trial = attempt_start(p, &p->conn_addr);
}

static void trial_finish(struct peer *p)
{
    struct attempt *a = p->trial;
    const bool has_device = (a->shake.hello.features & HELLO_RDMA) != 0;

    p->trial = NULL;
    if (a->error == 0 && !has_device)
        p->trial_ns = UINT64_MAX; /* it gets one only by a restart, which ends our connection */
    if (a->error == 0 && has_device && a->shake.hello.incarnation == p->incarnation)
        p->second = attempt_into_conn(a);
    else
        attempt_abandon(a);
}

static void trial_cancel(struct peer *p)
{
    if (p->trial != NULL)
        attempt_abandon(p->trial);
    p->trial = NULL;
    if (p->second != NULL)
        conn_lose(p->second, 0, NULL);
}

/* Runs with each tick of the peer's connections. */
static void trial_step(struct peer *p)
{
    const bool is_tcp = !stage_is_rdma(&p->conn->stage);
    struct conn *second = p->second;

    if (p->trial != NULL) {
        if (p->trial->finished)
            trial_finish(p);
    } else if (second == NULL) {
        if (is_tcp)
            trial_start(p);
    } else if (is_tcp && stage_is_rdma(&second->stage)) {
        char endpoint[NET_ENDPOINT_STR];
        log_info("net", "RDMA is used again self=%s peer=%s", p->net->name,
                 net_endpoint_str(p->endpoint, endpoint));
        p->second = p->conn;
        p->conn = second;
    } else if (!stage_is_negotiating(&second->stage) && !conn_has_calls(second)) {
        conn_lose(second, 0, NULL);
    }
}

/* ---- Peers ---- */

struct net *peer_local(const struct peer *p)
{
    struct net *other = p->linked;

    return other != NULL && !atomic_load(&other->withdrawn) && !net_has_left(other, p->endpoint)
               ? other
               : NULL;
}

static bool peer_is_needed(const struct peer *p)
{
    return peer_local(p) == NULL && (p->wanted || p->is_wanted_once || !list_empty(&p->waiting));
}

static void peer_end_waiting(struct peer *p, int status)
{
    while (!list_empty(&p->waiting))
        call_end(container_of(p->waiting.next, struct rpc_call, link), status, false);
}

static void peer_tell_lost(struct peer *p, int why)
{
    const struct net_config *config = &p->net->config;

    if (config->peer_lost != NULL)
        config->peer_lost(config->arg, p->endpoint, p->incarnation, why);
}

static void peer_on_timer(struct loop_timer *t)
{
    struct peer *p = container_of(t, struct peer, timer);

    loop_wake(net_loop(p->net), &p->task);
}

/* Doubles the pause, then waits for a random time between half of it and all of it. */
static void peer_back_off(struct peer *p)
{
    struct loop *l = net_loop(p->net);

    p->backoff_ns = p->backoff_ns == 0 ? NET_BACKOFF_MIN_NS : 2 * p->backoff_ns;
    if (p->backoff_ns > NET_BACKOFF_MAX_NS)
        p->backoff_ns = NET_BACKOFF_MAX_NS;
    uint64_t half = p->backoff_ns / 2;
    p->not_before_ns = loop_now(l) + half + loop_random_u64(l) % (half + 1);
}

/* Somebody needs the peer, and there is neither a connection nor an attempt: try now, or wait for
 * what is missing. */
static void peer_try(struct peer *p)
{
    struct net *n = p->net;
    struct loop_addr addr;
    uint64_t now = loop_now(net_loop(n));

    if ((now < p->not_before_ns && !p->kicked) || p->attempts >= NET_ATTEMPTS_MAX) {
        uint64_t at = p->not_before_ns > now ? p->not_before_ns : now + NET_BACKOFF_MAX_NS;
        loop_timer_start(net_loop(n), &p->timer, at);
        if (p->state != PEER_BACKOFF)
            peer_move(p, PEER_BACKOFF);
        return;
    }
    p->kicked = false;
    loop_timer_stop(net_loop(n), &p->timer);
    if (n->config.resolve == NULL || n->config.resolve(n->config.arg, p->endpoint, &addr) != 0) {
        if (p->state != PEER_UNKNOWN)
            peer_move(p, PEER_UNKNOWN);
        return;
    }
    p->attempt = attempt_start(p, &addr);
    peer_move(p, PEER_CONNECTING);
}

static void peer_come_up(struct peer *p, struct attempt *a)
{
    const struct net_config *config = &p->net->config;

    p->incarnation = a->shake.hello.incarnation;
    p->is_wanted_once = false;
    p->shakes_late = 0;
    p->trials = 0;
    p->conn_addr = a->addr;
    p->trial_ns = loop_now(net_loop(p->net)) + RDMA_AVOID_NS;
    p->conn = attempt_into_conn(a);
    p->attempt = NULL;
    while (!list_empty(&p->waiting))
        conn_send_call(p->conn, container_of(p->waiting.next, struct rpc_call, link));
    peer_move(p, PEER_UP);
    if (config->peer_up != NULL)
        config->peer_up(config->arg, p->endpoint, p->incarnation);
}

/* The status of a call that waited for an attempt that failed. */
static int peer_call_status(int error)
{
    return error == -ECONNREFUSED || error == -EACCES || error == -EPROTONOSUPPORT ? error : -EPIPE;
}

/* That the host is not reached may be noticed by silence, or be said by something in between. */
static int peer_lost_why(int error)
{
    bool is_unreached = error == -ETIMEDOUT || error == -EHOSTUNREACH || error == -ENETUNREACH;

    return is_unreached                           ? -ETIMEDOUT
           : error == -ESTALE || error == -ENOENT ? error
                                                  : peer_call_status(error);
}

static void peer_attempt_failed(struct peer *p, struct attempt *a)
{
    int error = a->error;
    /* A refusal says that the life is over which was resolved last. The OSD may have begun that one since it refused. */
    const bool is_of_another_life =
        error == -ECONNREFUSED && a->is_resolved_again && net_endpoint_kind(p->endpoint) == NET_OSD;

    /* If all gave up before a busy node came to them, it would shake hands for ever with nobody. */
    if (!a->is_reached || net_endpoint_kind(p->endpoint) != NET_OSD)
        p->shakes_late = 0;
    else if (a->overdue && p->shakes_late < NET_SHAKE_DOUBLINGS)
        p->shakes_late++;
    p->is_wanted_once = false;
    p->attempt = NULL;
    attempt_abandon(a);
    peer_back_off(p);
    peer_move(p, PEER_IDLE);
    peer_end_waiting(p, peer_call_status(error));
    peer_tell_lost(p, is_of_another_life ? -EPIPE : peer_lost_why(error));
}

/* Has the address changed while we wait for an answer from the old one? */
static bool peer_attempt_is_stale(const struct peer *p)
{
    const struct net_config *config = &p->net->config;
    struct loop_addr addr;

    p->attempt->is_resolved_again = true;
    return config->resolve(config->arg, p->endpoint, &addr) == 0 &&
           !loop_addr_equal(&addr, &p->attempt->addr);
}

static void peer_step_connecting(struct peer *p)
{
    struct attempt *a = p->attempt;

    if (a->finished && a->error == 0) {
        peer_come_up(p, a);
    } else if (a->finished) {
        peer_attempt_failed(p, a);
    } else if (p->kicked && peer_attempt_is_stale(p)) {
        p->attempt = NULL;
        attempt_abandon(a);
        peer_move(p, PEER_IDLE);
    }
}

/* It is in our process, or serves there again. */
static void peer_lend_waiting(struct peer *p)
{
    struct net *other;

    while (!list_empty(&p->waiting) && (other = peer_local(p)) != NULL) {
        struct rpc_call *c = container_of(p->waiting.next, struct rpc_call, link);
        list_remove(&c->link);
        local_lend(c, other);
    }
}

static void peer_step(struct task *task)
{
    struct peer *p = container_of(task, struct peer, task);

    peer_lend_waiting(p);
    if (p->state == PEER_UP && p->conn == NULL) {
        int why = p->lost;
        p->lost = 0;
        trial_cancel(p);
        peer_move(p, PEER_IDLE);
        if (why != 0)
            peer_tell_lost(p, why);
    }
    if (p->state == PEER_UP)
        trial_step(p);
    if (p->state == PEER_CONNECTING)
        peer_step_connecting(p);
    if (p->state == PEER_CONNECTING || p->state == PEER_UP) {
        p->kicked = false;
        return;
    }
    if (peer_is_needed(p)) {
        peer_try(p);
        return;
    }
    p->kicked = false;
    loop_timer_stop(net_loop(p->net), &p->timer);
    if (p->state != PEER_IDLE)
        peer_move(p, PEER_IDLE);
}

struct peer *peer_get(struct net *n, net_endpoint e)
{
    struct hash_link *found = hash_find(&n->peers_by_endpoint, e);
    if (found != NULL)
        return container_of(found, struct peer, by_endpoint);

    struct peer *p = mem_zalloc(sizeof(*p));
    p->net = n;
    p->endpoint = e;
    list_init(&p->waiting);
    list_init(&p->link);
    task_init(&p->task, peer_step);
    loop_timer_init(&p->timer, peer_on_timer);
    list_push(&n->peers, &p->link);
    hash_insert(&n->peers_by_endpoint, &p->by_endpoint, e);
    return p;
}

void peer_send_call(struct peer *p, struct rpc_call *c)
{
    if (p->conn != NULL) {
        conn_send_call(p->conn, c);
        return;
    }
    list_push(&p->waiting, &c->link);
    call_move(c, CALL_WAITING);
    loop_wake(net_loop(p->net), &p->task);
}

/* why 0: closed because nobody needed it. */
void peer_conn_lost(struct peer *p, const struct conn *c, int why)
{
    uint64_t lived = loop_now(net_loop(p->net)) - c->opened_ns;

    if (c == p->second) {
        p->second = NULL;
        return;
    }
    if (lived >= NET_STEADY_NS) {
        p->backoff_ns = 0;
        p->not_before_ns = 0;
    } else {
        peer_back_off(p);
    }
    p->conn = NULL;
    p->lost = why;
    loop_wake(net_loop(p->net), &p->task);
}

void peer_kick(struct peer *p)
{
    p->kicked = true;
    loop_wake(net_loop(p->net), &p->task);
}

void peer_connect_once(struct peer *p)
{
    p->is_wanted_once = p->conn == NULL;
    loop_wake(net_loop(p->net), &p->task);
}

void peer_give_up(struct peer *p)
{
    struct attempt *a = p->attempt;

    p->wanted = false;
    trial_cancel(p);
    if (a != NULL) {
        p->attempt = NULL;
        attempt_abandon(a);
        peer_move(p, PEER_IDLE);
    }
    loop_wake(net_loop(p->net), &p->task);
}

void peer_destroy(struct peer *p)
{
    free(p);
}

void net_want(struct net *n, net_endpoint peer, bool wanted)
{
    struct peer *p = peer_get(n, peer);

    p->wanted = wanted;
    loop_wake(net_loop(n), &p->task);
}

void net_disconnect(struct net *n, net_endpoint peer)
{
    struct peer *p = peer_get(n, peer);

    if (p->conn != NULL)
        conn_lose(p->conn, 0, NULL);
}

void net_link(struct net *n, net_endpoint peer, struct net *other)
{
    struct peer *p = peer_get(n, peer);

    p->linked = other;
    peer_lend_waiting(p);
    loop_wake(net_loop(n), &p->task);
}

void net_unlink(struct net *n, net_endpoint peer)
{
    struct peer *p = peer_get(n, peer);

    p->linked = NULL;
    loop_wake(net_loop(n), &p->task);
}
