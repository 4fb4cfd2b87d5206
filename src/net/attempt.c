/*
 *     waiting --its turn--> connecting --> shaking --> finished
 *        +--a link has come up, or the attempt that it waited for has failed--^
 *
 * An attempt has its site's turn until the node has answered. The far loop may hang then, so the next
 * one waits only a moment for that loop's roster, unless it is for the same OSD.
 *
 * The kernel cannot be told to take back a connect. An attempt that is given up is abandoned: it
 * closes what it gets, and frees itself. A peer has at most NET_ATTEMPTS_MAX of them.
 */

#include "net/attempt.h"

#include <errno.h>
#include <stdlib.h>

#include "base/log.h"
#include "base/mark.h"
#include "base/mutant.h"
#include "net/trust.h"

#define ROSTER_PATIENCE_NS (50 * NS_PER_MS)

struct site {
    struct hub *hub;
    struct loop_addr addr;
    struct list link; /* hub->sites */
    struct list waiting, begun;
    struct attempt *turn;    /* NULL: nobody has it */
    struct loop_timer pause; /* runs while a roster is due */
    struct task task;
    uint64_t events;
    uint64_t no_rdma_until_ns;
};

/* ---- The line ---- */

static void attempt_finish(struct attempt *a, int error);

static void attempt_connect(struct attempt *a)
{
    struct loop *l = net_loop(a->net);

    list_remove(&a->link);
    list_push(&a->site->begun, &a->link);
    a->begun_at = ++a->site->events;
    a->connecting = true;
    loop_timer_start(l, &a->timer, loop_now(l) + NET_CONNECT_NS);
    loop_connect(l, &a->connect, &a->addr);
}

static bool site_is_trying(const struct site *s, net_endpoint e)
{
    list_for_each (pos, &s->begun) {
        const struct attempt *a = container_of(pos, struct attempt, link);
        if (a->endpoint == e && a->peer != NULL && a->error == 0)
            return true;
    }
    return false;
}

static void site_step(struct task *task)
{
    struct site *s = container_of(task, struct site, task);

    list_for_each (pos, &s->waiting) {
        struct attempt *a = container_of(pos, struct attempt, link);
        if (!a->finished && link_find(a->net, a->endpoint, &s->addr) != NULL)
            attempt_finish(a, -EALREADY);
    }
    if (s->turn != NULL || loop_timer_is_running(&s->pause))
        return;
    list_for_each (pos, &s->waiting) {
        struct attempt *a = container_of(pos, struct attempt, link);
        if (!a->finished && !site_is_trying(s, a->endpoint)) {
            s->turn = a;
            attempt_connect(a);
            return;
        }
    }
}

static void site_on_pause_over(struct loop_timer *t)
{
    struct site *s = container_of(t, struct site, pause);

    loop_wake(s->hub->loop, &s->task);
}

static struct site *site_find(const struct hub *hub, const struct loop_addr *addr)
{
    list_for_each (pos, &hub->sites) {
        struct site *s = container_of(pos, struct site, link);
        if (loop_addr_equal(&s->addr, addr))
            return s;
    }
    return NULL;
}

static struct site *site_get(struct hub *hub, const struct loop_addr *addr)
{
    struct site *s = site_find(hub, addr);

    if (s != NULL)
        return s;
    s = mem_zalloc(sizeof(*s));
    s->hub = hub;
    s->addr = *addr;
    list_init(&s->link);
    list_init(&s->waiting);
    list_init(&s->begun);
    loop_timer_init(&s->pause, site_on_pause_over);
    task_init(&s->task, site_step);
    list_push(&hub->sites, &s->link);
    return s;
}

uint64_t *attempts_rdma_pause(struct hub *hub, const struct loop_addr *addr)
{
    return &site_get(hub, addr)->no_rdma_until_ns;
}

void attempts_see_roster(struct hub *hub, const struct loop_addr *addr)
{
    struct site *s = site_find(hub, addr);

    if (s == NULL)
        return;
    loop_timer_stop(hub->loop, &s->pause);
    loop_wake(hub->loop, &s->task);
}

static void attempt_end_turn(struct attempt *a)
{
    if (a->site->turn == a)
        a->site->turn = NULL;
    loop_wake(net_loop(a->net), &a->site->task);
}

/* A node of release 0.5 makes no links, and so sends no roster. */
static void attempt_await_roster(struct attempt *a, uint64_t patience_ns)
{
    struct loop *l = net_loop(a->net);

    if (hello_makes_link(&a->shake.hello) && RULE(wait_for_roster))
        loop_timer_start(l, &a->site->pause, loop_now(l) + patience_ns);
    attempt_end_turn(a);
}

/*
 * Would `other` have failed as `a` has? A refusal proves something only about a life that was
 * resolved before the connect began (R7). A timeout proves nothing, so it holds for newcomers too.
 */
static bool attempt_fails_for(const struct attempt *a, const struct attempt *other)
{
    const bool is_of_node = a->overdue ? a->site->turn == a : !a->shaking;

    if (!is_of_node && other->endpoint != a->endpoint)
        return false;
    return a->overdue || other->resolved_at < a->begun_at || !RULE(refusal_after_resolving);
}

static void attempt_share_failure(const struct attempt *a)
{
    list_for_each (pos, &a->site->waiting) {
        struct attempt *other = container_of(pos, struct attempt, link);
        if (other->finished || !attempt_fails_for(a, other))
            continue;
        MARK_IF(a->error == -ECONNREFUSED, refusal_is_shared);
        other->is_reached = a->is_reached;
        other->overdue = a->overdue;
        attempt_finish(other, a->error);
    }
}

void attempt_see_resolved(struct attempt *a)
{
    a->resolved_at = ++a->site->events;
    a->is_resolved_again = a->begun_at != 0;
}

/* ---- The end of an attempt ---- */

/* Tells the peer how the attempt ended. Nobody waits for what the kernel still holds. */
static void attempt_finish(struct attempt *a, int error)
{
    a->error = error;
    a->finished = true;
    loop_timer_stop(net_loop(a->net), &a->timer);
    loop_wake(net_loop(a->net), &a->peer->task);
}

static void attempt_conclude(struct attempt *a, int error)
{
    attempt_finish(a, error);
    if (error != 0)
        attempt_share_failure(a);
    if (a->shaking && a->shake.hello.state == HELLO_REFUSED) /* no roster will follow */
        loop_timer_stop(net_loop(a->net), &a->site->pause);
    attempt_end_turn(a);
}

static void attempt_free(struct attempt *a)
{
    loop_timer_stop(net_loop(a->net), &a->timer);
    task_cancel(&a->task);
    list_remove(&a->link);
    a->counted_in->attempts--;
    free(a);
}

void attempt_abandon(struct attempt *a)
{
    a->peer = NULL;
    if (a->begun_at == 0) {
        attempt_free(a);
        return;
    }
    attempt_end_turn(a);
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

/* The roster follows the welcome, but only after RDMA's negotiation. */
struct conn *attempt_into_conn(struct attempt *a)
{
    const struct hello *h = &a->shake.hello;
    const bool has_rdma = (h->features & HELLO_RDMA) != 0;

    if (has_rdma)
        stage_rdma_start(&a->shake.stage, &a->net->hub->rdma, false, &a->site->no_rdma_until_ns);
    else if (h->features & HELLO_SHARED)
        stage_shm_start(&a->shake.stage, &a->net->hub->shm, &a->shake.hello);
    struct conn *c = conn_create(a->net, &a->shake, &a->addr);
    attempt_await_roster(a, ROSTER_PATIENCE_NS + (has_rdma ? RDMA_TRY_NS : 0));
    attempt_free(a);
    return c;
}

static void attempts_destroy_list(struct list *attempts)
{
    for (struct list *link; (link = list_pop(attempts)) != NULL;)
        free(container_of(link, struct attempt, link));
}

void attempts_destroy(struct hub *hub)
{
    for (struct list *link; (link = list_pop(&hub->sites)) != NULL;) {
        struct site *s = container_of(link, struct site, link);
        attempts_destroy_list(&s->waiting);
        attempts_destroy_list(&s->begun);
        free(s);
    }
}

/* ---- The handshake ---- */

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
        .features = rdma_is_wise(&n->hub->rdma, a->site->no_rdma_until_ns) ? HELLO_RDMA : 0,
    };

    loop_random(net_loop(n), h.nonce, sizeof(h.nonce));
    shake_init(&a->shake, net_loop(n), a->connect.conn, NULL, &a->task);
    const bool encrypts = stage_needs_encryption(&a->shake.stage, h.identity.tls);
    const bool proves_key = net_tls_proves_key(h.identity.tls);
    h.features |= HELLO_LINK;
    if (proves_key && !encrypts)
        h.features |= HELLO_PLAIN;
    if (net_endpoint_kind(a->endpoint) == NET_OSD && shm_is_wanted(&a->shake.stage, &h.identity))
        h.features |= HELLO_SHARED;
    if (encrypts || proves_key || a->peer->needs_tls)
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
        attempt_conclude(a, -EPIPE);
        return;
    }
    if (a->shake.error == 0 ? !is_trusted : attempt_has_refused_key(a)) {
        if (refusal_is_news(&a->peer->refusal, h, loop_now(net_loop(a->net))))
            log_warn("net",
                     "the key of the node at %s is not known here; if no known node is left, see "
                     "skerry join --refresh self=%s peer=%s",
                     addr, a->net->name, endpoint);
        attempt_conclude(a, -EPIPE);
        return;
    }
    if (h->state == HELLO_WELCOMED) {
        int error = hello_ask(h, a->endpoint, config->judge, config->arg);
        if (error == -ESTALE && refusal_is_news(&a->peer->refusal, h, loop_now(net_loop(a->net))))
            log_warn("net", "%s runs from a copy of its node's directory addr=%s", endpoint, addr);
        attempt_conclude(a, error != 0 ? -EPIPE : 0);
        return;
    }
    if (h->state == HELLO_REFUSED && h->verdict == HELLO_NEEDS_TLS && h->refused_by_peer &&
        !net_tls_is_off(a->net->config.identity.tls)) {
        net_tls_demand(a->net->config.identity.tls); /* the peer has heard of it earlier than we */
        a->peer->needs_tls = true;
        attempt_conclude(a, -EPIPE);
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
        attempt_conclude(a, hello_verdict_error(h->verdict));
    } else if (a->shake.error == -EACCES) {
        if (refusal_is_news(&a->peer->refusal, h, loop_now(net_loop(a->net))))
            log_error("net",
                      "this node and the one at %s do not accept each other's certificates: the "
                      "cluster's certificates were replaced (skerry ca rotate) after this node was "
                      "removed, or its directory is an old copy; to add this host again, use "
                      "skerry join with another directory self=%s peer=%s",
                      addr, a->net->name, endpoint);
        attempt_conclude(a, -EACCES);
    } else {
        log_info("net", "connection ended in the handshake self=%s peer=%s addr=%s error=%d",
                 a->net->name, endpoint, addr, a->shake.error);
        attempt_conclude(a, -EPIPE);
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
        attempt_conclude(a, -ETIMEDOUT);
        return;
    }
    if (a->connecting)
        return;
    if (!a->shaking) {
        if (a->connect.result < 0) {
            attempt_conclude(a, (int)a->connect.result);
            return;
        }
        attempt_shake(a);
    }
    if (!a->shake.busy && shake_step(&a->shake))
        attempt_judge(a);
    else if (a->shake.hello.state == HELLO_AWAIT_WELCOME && a->site->turn == a &&
             RULE(passing_of_hung_loop))
        attempt_await_roster(a, ROSTER_PATIENCE_NS);
}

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

struct attempt *attempt_start(struct peer *p, const struct loop_addr *addr, bool is_trial)
{
    struct attempt *a = mem_zalloc(sizeof(*a));

    a->net = p->net;
    a->peer = a->counted_in = p;
    a->endpoint = p->endpoint;
    a->addr = *addr;
    a->site = site_get(p->net->hub, addr);
    list_init(&a->link);
    task_init(&a->task, attempt_step);
    loop_timer_init(&a->timer, attempt_on_deadline);
    loop_op_init(&a->connect, attempt_on_connected);
    attempt_see_resolved(a);
    p->attempts++;
    if (is_trial || net_endpoint_kind(p->endpoint) != NET_OSD) {
        attempt_connect(a);
    } else {
        list_push(&a->site->waiting, &a->link);
        loop_wake(net_loop(p->net), &a->site->task);
    }
    return a;
}
