/*
 * Our channels to other endpoints: one for each, opened when somebody needs it. If a link serves the
 * endpoint, that takes no attempt (attempt.h).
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
 * A peer moves to a better connection by opening a *second* channel there, and the two then change places. The old one
 * is closed when its calls have ended. That settles links that have crossed. It also brings back RDMA: a connection that
 * fell back to TCP may stay busy for months, so a *trial* opens another now and then. No call waits for either.
 */

#include <errno.h>
#include <stdlib.h>

#include "base/log.h"
#include "base/mutant.h"
#include "base/state.h"
#include "net/attempt.h"

static const uint32_t peer_moves[PEER_STATES] = {
    [PEER_IDLE] = TO(PEER_UNKNOWN) | TO(PEER_BACKOFF) | TO(PEER_CONNECTING) | TO(PEER_UP),
    [PEER_UNKNOWN] = TO(PEER_CONNECTING) | TO(PEER_BACKOFF) | TO(PEER_IDLE) | TO(PEER_UP),
    [PEER_BACKOFF] = TO(PEER_CONNECTING) | TO(PEER_UNKNOWN) | TO(PEER_IDLE) | TO(PEER_UP),
    [PEER_CONNECTING] = TO(PEER_UP) | TO(PEER_IDLE),
    [PEER_UP] = TO(PEER_IDLE),
};

static void peer_check(const struct peer *p)
{
    switch (p->state) {
    case PEER_IDLE:
    case PEER_UNKNOWN:
        check(p->channel == NULL && p->attempt == NULL);
        break;
    case PEER_BACKOFF:
        check(p->channel == NULL && p->attempt == NULL);
        check(loop_timer_is_running(&p->timer));
        break;
    case PEER_CONNECTING:
        check(p->channel == NULL && p->attempt != NULL);
        break;
    case PEER_UP:
        check(p->channel != NULL && p->attempt == NULL && list_empty(&p->waiting));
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

/* ---- Moving to a better connection ---- */

static void trial_start(struct peer *p)
{
    struct conn *c = p->channel->conn;
    struct hub *hub = p->net->hub;
    const uint64_t now = loop_now(hub->loop);

    if (now < c->trial_ns || stage_is_rdma(&c->stage) || p->attempts > 0 ||
        !rdma_is_wise(&hub->rdma, *attempts_rdma_pause(hub, &c->addr)))
        return;
    c->trial_ns = now + (RDMA_AVOID_NS << c->trials);
    c->trials += c->trials < NET_TRIAL_DOUBLINGS;
    p->trial = attempt_start(p, &c->addr, true);
}

static void trial_finish(struct peer *p)
{
    struct attempt *a = p->trial;
    const bool has_device = (a->shake.hello.features & HELLO_RDMA) != 0;

    p->trial = NULL;
    if (a->error == 0 && !has_device) /* it gets one only by a restart, which ends our connection */
        p->channel->conn->trial_ns = UINT64_MAX;
    if (a->error == 0 && has_device && a->shake.hello.incarnation == p->incarnation)
        p->second = channel_open(attempt_into_conn(a), p);
    else
        attempt_abandon(a);
}

static void peer_drop_second(struct peer *p)
{
    if (p->trial != NULL)
        attempt_abandon(p->trial);
    p->trial = NULL;
    if (p->second != NULL)
        channel_close(p->second, 0, true);
}

/* Later calls could overtake those under way, which only RDMA is worth. */
static void peer_prefer_second(struct peer *p)
{
    struct channel *old = p->channel;
    const bool gains_rdma =
        stage_is_rdma(&p->second->conn->stage) && !stage_is_rdma(&old->conn->stage);
    char endpoint[NET_ENDPOINT_STR];

    if (!conn_is_better(p->second->conn, old->conn) || (!gains_rdma && channel_has_calls(old)))
        return;
    if (gains_rdma)
        log_info("net", "RDMA is used again self=%s peer=%s", p->net->name,
                 net_endpoint_str(p->endpoint, endpoint));
    p->channel = p->second;
    p->second = old;
}

static void peer_seek_better(struct peer *p)
{
    const struct conn *c = p->channel->conn;
    struct conn *best = c->has_rival ? link_find(p->net, p->endpoint, &c->addr) : NULL;

    if (best != NULL && best->remote_life == c->remote_life && conn_is_better(best, c))
        p->second = channel_open(best, p);
    else
        trial_start(p);
}

/* Runs with each tick of the peer's connections, if there may be a better one. */
static void peer_step_up(struct peer *p)
{
    if (p->trial != NULL && p->trial->finished)
        trial_finish(p);
    else if (p->trial == NULL && p->second == NULL)
        peer_seek_better(p);
    if (p->second == NULL)
        return;
    peer_prefer_second(p);
    const struct conn *other = p->second->conn;
    if (!stage_is_negotiating(&other->stage) && !conn_is_better(other, p->channel->conn) &&
        !channel_has_calls(p->second))
        channel_close(p->second, 0, true);
}

void peer_tick(struct peer *p, struct channel *ch, uint64_t now)
{
    if (p->calls > 0)
        ch->used_ns = now;
    if (ch == p->channel && !p->wanted && now - ch->used_ns >= NET_IDLE_NS)
        channel_close(ch, 0, true);
    else if (p->second != NULL || ch->conn->has_rival || p->net->hub->rdma.memory.device != NULL)
        loop_wake(net_loop(p->net), &p->task);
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

static void peer_come_up(struct peer *p, struct conn *c)
{
    const struct net_config *config = &p->net->config;

    p->is_wanted_once = false;
    p->shakes_late = 0;
    p->channel = channel_open(c, p);
    while (!list_empty(&p->waiting))
        channel_send_call(p->channel, container_of(p->waiting.next, struct rpc_call, link));
    peer_move(p, PEER_UP);
    if (config->peer_up != NULL)
        config->peer_up(config->arg, p->endpoint, p->incarnation);
}

/* Somebody needs the peer, and there is neither a channel nor an attempt: try now, or wait for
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
    struct conn *link = link_find(n, p->endpoint, &addr);
    if (link != NULL) {
        peer_come_up(p, link);
        return;
    }
    p->attempt = attempt_start(p, &addr, false);
    peer_move(p, PEER_CONNECTING);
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

static bool peer_has_moved(const struct peer *p, const struct loop_addr *from)
{
    const struct net_config *config = &p->net->config;
    struct loop_addr addr;

    return config->resolve(config->arg, p->endpoint, &addr) == 0 && !loop_addr_equal(&addr, from);
}

/* Has the address changed while we wait for an answer from the old one? */
static bool peer_attempt_is_stale(const struct peer *p)
{
    attempt_see_resolved(p->attempt);
    return peer_has_moved(p, &p->attempt->addr);
}

/* The node that a disk has left may run on, and would refuse our calls for ever. */
static void peer_follow_disk(struct peer *p)
{
    if (net_endpoint_kind(p->endpoint) == NET_OSD && peer_has_moved(p, &p->channel->conn->addr) &&
        RULE(following_of_disk))
        channel_close(p->channel, 0, true);
}

static void peer_step_connecting(struct peer *p)
{
    struct attempt *a = p->attempt;

    if (a->finished && a->error == 0) {
        p->incarnation = a->shake.hello.incarnation;
        p->attempt = NULL;
        peer_come_up(p, attempt_into_conn(a));
    } else if (a->finished && a->error != -EALREADY) {
        peer_attempt_failed(p, a);
    } else if (a->finished || (p->kicked && peer_attempt_is_stale(p))) {
        p->kicked = true;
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
    if (p->kicked && p->channel != NULL)
        peer_follow_disk(p);
    if (p->state == PEER_UP && p->channel == NULL) {
        int why = p->lost;
        p->lost = 0;
        peer_drop_second(p);
        peer_move(p, PEER_IDLE);
        if (why != 0)
            peer_tell_lost(p, why);
    }
    if (p->state == PEER_UP)
        peer_step_up(p);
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
    if (p->channel != NULL) {
        if (p->second != NULL)
            peer_prefer_second(p);
        channel_send_call(p->channel, c);
        return;
    }
    list_push(&p->waiting, &c->link);
    call_move(c, CALL_WAITING);
    loop_wake(net_loop(p->net), &p->task);
}

/* why 0: closed because nobody needed it. */
void peer_channel_lost(struct peer *p, const struct channel *ch, int why)
{
    const uint64_t since = ch->conn->state == CONN_OPEN ? ch->opened_ns : ch->conn->opened_ns;
    const uint64_t lived = loop_now(net_loop(p->net)) - since;

    if (ch == p->second) {
        p->second = NULL;
        return;
    }
    if (lived >= NET_STEADY_NS) {
        p->backoff_ns = 0;
        p->not_before_ns = 0;
    } else {
        peer_back_off(p);
    }
    p->channel = NULL;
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
    p->is_wanted_once = p->channel == NULL;
    loop_wake(net_loop(p->net), &p->task);
}

void peer_give_up(struct peer *p)
{
    struct attempt *a = p->attempt;

    p->wanted = false;
    peer_drop_second(p);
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

    if (p->channel != NULL)
        channel_close(p->channel, 0, true);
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
