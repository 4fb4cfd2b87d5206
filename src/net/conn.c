/*
 * The life of a connection that has been welcomed (conn.h).
 *
 * Both sides send a ping after a second without anything to say, and give up the peer after three
 * seconds without a byte. Time in which we did not read (back-pressure) or did not run counts against
 * nobody.
 *
 * The end. conn_lose() closes all channels at once, which ends or releases everything except for
 * memory that the socket still works on. That is released when it comes back, and then the connection
 * is freed.
 */

#include "net/conn.h"

#include <errno.h>
#include <stdlib.h>

#include "base/log.h"
#include "base/mutant.h"
#include "net/internal.h"
#include "net/trust.h"

enum { CHANNELS_EXPECTED = 8 };

static struct loop *conn_loop(const struct conn *c)
{
    return net_loop(c->net);
}

/* ---- Time ---- */

static void conn_on_tick(struct loop_timer *t)
{
    struct conn *c = container_of(t, struct conn, timer);

    c->tick = true;
    loop_wake(conn_loop(c), &c->task);
}

static void conn_next_tick(struct conn *c)
{
    c->tick = false;
    c->tick_due_ns = loop_period_end(conn_loop(c), NET_TICK_NS);
    loop_timer_start(conn_loop(c), &c->timer, c->tick_due_ns);
}

/* Does this send hold up others for too long? One that has only calls may last until a call ends. */
static bool conn_is_stuck(const struct conn *c, uint64_t now)
{
    const bool is_always_read = c->is_link || !c->is_opener;

    if (!c->send_busy || now - c->send_since_ns < NET_STUCK_CALL_NS)
        return false;
    if (now - c->send_since_ns >= NET_STUCK_REPLY_NS && is_always_read &&
        ((list_empty(&c->sending_calls) && RULE(deadline_of_notes)) ||
         !list_empty(&c->sending_replies)))
        return true;
    list_for_each (pos, &c->sending_calls) {
        if (call_is_over(container_of(pos, struct rpc_call, link)))
            return true;
    }
    return false;
}

/* A byte now and then is no silence, but it keeps the frame's memory, and everything behind it,
 * waiting. */
static bool conn_is_trickling(const struct conn *c, uint64_t now)
{
    return (c->rx == RX_BODY || c->rx == RX_DATA) && now - c->rx_since_ns >= NET_FRAME_NS;
}

/* Returns why the connection must end, or NULL. */
static const char *conn_find_fault(struct conn *c, uint64_t now)
{
    const char *distrust = trust_review(c);

    if (conn_is_stuck(c, now))
        return "the peer has stopped reading";
    if (conn_is_trickling(c, now))
        return "timed out in the middle of a frame";
    if (c->may_call && stage_is_bare(&c->stage, c->net->config.identity.tls))
        return "reconnecting with encryption";
    if (distrust != NULL)
        return distrust;
    if (stage_is_outdated(&c->stage))
        return "reconnecting with new certificates or keys";
    return c->is_link ? link_tick(c) : NULL;
}

static void conn_tick_channels(struct conn *c, uint64_t now)
{
    for (struct list *pos = c->channels.next; pos != &c->channels;) {
        struct channel *ch = container_of(pos, struct channel, link);
        pos = pos->next;
        if (ch->peer != NULL)
            peer_tick(ch->peer, ch, now);
    }
}

static void conn_check_life(struct conn *c)
{
    uint64_t now = loop_now(conn_loop(c));

    bool overslept = now > c->tick_due_ns + 2 * NET_TICK_NS;
    if (!c->recv_busy || overslept)
        c->heard_ns = now; /* we did not read, or did not run: it may have spoken */
    if (overslept) {
        c->rx_since_ns = now;
        c->send_since_ns = now;
    }
    if (now - c->sent_ns >= NET_PING_NS && c->notes.len == 0)
        conn_note(
            c, &(struct frame){.type = FRAME_PING, .from_incarnation = c->net->config.incarnation},
            NULL);

    conn_next_tick(c);
    if (now - c->heard_ns >= NET_SILENCE_NS) {
        conn_lose(c, -ETIMEDOUT, "nothing heard for 3 s");
        return;
    }
    const char *fault = conn_find_fault(c, now);
    if (fault != NULL)
        conn_lose(c, -EPIPE, fault);
    else
        conn_tick_channels(c, now);
}

/* ---- The end ---- */

static bool conn_owes_replies(const struct conn *c)
{
    list_for_each (pos, &c->channels) {
        const struct peer *p = container_of(pos, struct channel, link)->peer;
        if (p != NULL && p->calls > 0)
            return true;
    }
    return false;
}

/* That the peer's end is gone is news only if it owes us replies: clients come and go. */
void conn_broke(struct conn *c, int64_t result, const char *reason)
{
    bool is_news = conn_owes_replies(c);
    char remote[NET_ENDPOINT_STR];

    if (!is_news)
        log_debug("net", "connection ended: %s self=%s peer=%s", reason, c->net->name,
                  net_endpoint_str(c->remote, remote));
    presence_note_end(c, result);
    conn_lose(c, -EPIPE, is_news ? reason : NULL);
}

void conn_lose(struct conn *c, int why, const char *reason)
{
    char remote[NET_ENDPOINT_STR];

    check(c->state == CONN_OPEN);
    if (reason != NULL)
        log_info("net", "connection lost: %s self=%s peer=%s", reason, c->net->name,
                 net_endpoint_str(c->remote, remote));
    c->state = CONN_CLOSING;
    presence_remove(c);
    relays_forget(c);
    list_remove(&c->callable_link);
    loop_timer_stop(conn_loop(c), &c->timer);
    stage_close(&c->stage);
    while (!list_empty(&c->channels)) {
        struct channel *ch = container_of(c->channels.next, struct channel, link);
        channel_close(ch, ch->net == c->net || RULE(loss_for_all_endpoints) ? why : 0, false);
    }
    loop_wake(conn_loop(c), &c->task);
}

/* The socket gives back one op after the other; then the connection is freed. */
static void conn_step_closing(struct conn *c)
{
    if (c->recv_busy)
        return;
    if (c->rx_request != NULL) {
        request_free(c->rx_request);
        c->rx_request = NULL;
    }
    if (c->send_busy)
        return;
    check(list_empty(&c->sending_calls) && list_empty(&c->sending_replies) && c->rx_call == NULL);
    if (!c->is_opener)
        c->net->conns_incoming--;
    list_remove(&c->link);
    task_cancel(&c->task);
    task_cancel(&c->send_task);
    conn_destroy(c);
}

void conn_destroy(struct conn *c)
{
    for (struct list *link; (link = list_pop(&c->channels)) != NULL;)
        channel_destroy(container_of(link, struct channel, link));
    hash_deinit(&c->channels_by_number);
    elastic_deinit(&c->rx_buf);
    free(c->rx_parked);
    free(c->roster);
    free(c->notes.bytes);
    free(c->sending_notes.bytes);
    free(c);
}

/* ---- The beginning ---- */

static void conn_step(struct task *task)
{
    struct conn *c = container_of(task, struct conn, task);

    if (c->send_came)
        conn_sent(c);
    if (c->recv_came)
        conn_received(c);
    if (c->state == CONN_OPEN && c->tick)
        conn_check_life(c);
    conn_parse(c);
    if (c->state == CONN_CLOSING)
        conn_step_closing(c);
    else
        conn_receive(c);
}

static void conn_queue_welcome(struct conn *c, const struct hello *h)
{
    const uint8_t *welcome;

    c->preface_len = hello_output(h, &welcome);
    check(c->preface_len <= sizeof(c->preface));
    memcpy(c->preface, welcome, c->preface_len);
    conn_flush(c);
}

struct conn *conn_create(struct net *n, const struct shake *s, const struct loop_addr *dialled)
{
    const struct hello *h = &s->hello;
    struct conn *c = mem_zalloc(sizeof(*c));
    uint64_t now = loop_now(net_loop(n));

    c->net = n;
    c->stage = s->stage;
    c->is_opener = c->may_call = dialled != NULL;
    c->remote = c->is_opener ? h->target : h->from;
    c->target = h->target;
    c->remote_node = h->node;
    c->remote_host = s->host;
    c->remote_life = h->life;
    c->addr = c->is_opener ? *dialled : h->advertise;
    c->version = h->version;
    c->opened_ns = c->received_ns = c->heard_ns = c->sent_ns = now;
    c->trial_ns = now + RDMA_AVOID_NS;
    list_init(&c->link);
    list_init(&c->callable_link);
    list_init(&c->channels);
    hash_init(&c->channels_by_number, CHANNELS_EXPECTED);
    task_init(&c->task, conn_step);
    loop_timer_init(&c->timer, conn_on_tick);
    conn_receive_init(c);
    conn_send_init(c);
    if (!c->is_opener) {
        conn_queue_welcome(c, h);
        n->conns_incoming++;
    }
    if (hello_makes_link(h))
        link_start(c, h);
    else if (!c->is_opener)
        channel_accept(c, n, c->remote, 0);
    list_push(&n->hub->conns, &c->link);
    presence_add(c);
    conn_next_tick(c);
    loop_wake(net_loop(n), &c->task);
    return c;
}
