#include <errno.h>

#include "base/log.h"
#include "gw/nfs/internal.h"
#include "gw/nfs/v4/v4.h"

/*
 *     OPEN --stop--> ENDING --all answered--> CLOSING
 *       |               |                        ^
 *       +---------------+--------- lost ---------+
 *
 * A connection is one task, as in gw/nbd/conn.c: completions only record, conn_step() looks at all
 * that was recorded and does what can be done, until everything waits for something.
 *
 * A call is a record: fragments, each behind a mark of 4 bytes {last?, length}. Its first kilobyte
 * says what it is, and so which buffer it needs; without one it stays where it is, and nothing more
 * is read. The data of a large WRITE are then received straight into that buffer.
 */

#define LAST_FRAGMENT (1u << 31)

/* ---- Completions ---- */

static void conn_wake(struct nfs_conn *c)
{
    loop_wake(c->server->loop, &c->task);
}

static void conn_on_watch(struct loop_timer *timer)
{
    struct nfs_conn *c = container_of(timer, struct nfs_conn, watch);

    c->watch_is_due = true;
    conn_wake(c);
}

/* ---- The socket ---- */

static void conn_close_socket(struct nfs_conn *c)
{
    check(c->state != NFS_CONN_CLOSING);

    c->state = NFS_CONN_CLOSING;
    nfs_writes_stop_waiting(c);
    loop_timer_stop(c->server->loop, &c->watch);
    nfs_accounts_stop_waiting(c);
    list_for_each (pos, &c->calls)
        nfs_call_cancel(container_of(pos, struct nfs_call, link));
    gw_socket_close(&c->socket);
    conn_wake(c);
}

/* What lies in the socket may be older than the owners' memory of it (write.c): then the client
 * has to send it again. */
static bool conn_may_receive(struct nfs_conn *c)
{
    c->receive_since = loop_now(c->server->loop);
    if (c->receive_since - c->received_ns > NFS_UNREAD_MS * NS_PER_MS)
        c->must_end = true;
    return !c->must_end;
}

static void conn_receive(struct nfs_conn *c)
{
    if (conn_may_receive(c))
        gw_socket_receive(&c->socket);
}

static void conn_receive_body(struct nfs_conn *c, uint32_t len)
{
    if (conn_may_receive(c))
        gw_socket_receive_to(&c->socket, c->receiving->buf + c->receiving->filled, len);
}

/* What comes while we wait for it has come since the loop turned last. That may be long ago: it may stand
 * still. What is in the socket already when we ask has come since we last read, unless we left it there. */
static void conn_note_age(struct nfs_conn *c)
{
    const uint64_t turned_ns = c->server->tock_ns, now = loop_now(c->server->loop);
    const uint32_t len = (uint32_t)c->socket.receive.result;
    struct nfs_backlog *b = &c->backlog;

    if (c->receive_since < turned_ns && b->len == 0)
        b->noted_ns = turned_ns;
    c->came_ns = b->len > 0 ? b->came_ns : b->noted_ns;
    if (len < b->len) {
        b->len -= len;
        return;
    }
    *b = (struct nfs_backlog){.came_ns = b->noted_ns, .noted_ns = now};
    if (len == c->socket.receive_len)
        b->len = loop_conn_unread(c->socket.conn);
}

static void conn_note_quiet(struct nfs_conn *c)
{
    const uint64_t now = loop_now(c->server->loop);

    if (now - c->received_ns >= NFS_MOVE_MS * NS_PER_MS)
        c->quiet = (struct nfs_quiet){c->received_ns, now};
}

/* False: the connection is lost, or the client ended it. */
static bool conn_take_received(struct nfs_conn *c)
{
    if (!gw_socket_has_received(&c->socket))
        return true;
    if (c->socket.receive.result <= 0)
        return false;
    conn_note_age(c);
    conn_note_quiet(c);
    c->received_ns = loop_now(c->server->loop);
    if (c->received_ns > c->watch_ns + NFS_STILL_MS * NS_PER_MS)
        return false;
    if (c->socket.is_direct) {
        c->receiving->filled += (uint32_t)c->socket.receive.result;
        c->fragment_left -= (uint32_t)c->socket.receive.result;
    }
    return true;
}

static bool conn_is_between_calls(const struct nfs_conn *c)
{
    return c->input == NFS_INPUT_HEAD && c->head_len == 0 && gw_socket_len(&c->socket) == 0;
}

uint64_t nfs_conn_idle_ns(const struct nfs_conn *c)
{
    bool is_idle = c->state == NFS_CONN_OPEN && c->calls_count == 0 && c->socket.is_receiving &&
                   conn_is_between_calls(c);

    return is_idle ? loop_now(c->server->loop) - c->receive_since : 0;
}

static bool call_is_in_the_way(const struct nfs_call *call, uint64_t since_ns)
{
    const struct nfs_server *s = call->conn->server;

    return loop_now(s->loop) - since_ns > NFS_SLOW_MS * NS_PER_MS &&
           gw_share_is_in_demand(&call->account->share, call->size);
}

/* A record that comes too slowly, or a reply that is not taken, while others wait for its memory. */
static bool conn_is_in_the_way(const struct nfs_conn *c)
{
    list_for_each (pos, &c->replies) {
        const struct nfs_call *call = container_of(pos, struct nfs_call, reply_link);
        if (c->socket.is_sending && call_is_in_the_way(call, c->send_since))
            return true;
    }
    return c->receiving != NULL && call_is_in_the_way(c->receiving, c->receiving->started_ns);
}

static void conn_start_watch(struct nfs_conn *c)
{
    struct loop *l = c->server->loop;

    c->watch_ns = loop_now(l) + NFS_WATCH_MS * NS_PER_MS;
    loop_timer_start(l, &c->watch, c->watch_ns);
}

/*
 * Who holds memory and lets us wait, in the middle of a record or of a reply, is dropped soon; who
 * has nothing to say, later. False: that is so.
 */
static bool conn_is_alive(struct nfs_conn *c)
{
    struct loop *l = c->server->loop;
    uint64_t now = loop_now(l), receive_max = NFS_STUCK_MS * NS_PER_MS;

    if (!c->watch_is_due)
        return true;
    c->watch_is_due = false;
    if (now > c->watch_ns + NFS_STILL_MS * NS_PER_MS)
        return false;
    conn_start_watch(c);
    nfs_accounts_review(c);
    if (c->blocked != NULL && loop_conn_is_over(c->socket.conn)) /* nobody reads it */
        return false;
    if (conn_is_in_the_way(c))
        return false;
    if (conn_is_between_calls(c))
        receive_max = c->calls_count == 0 ? c->server->idle_ns : UINT64_MAX;
    if (c->socket.is_receiving && now - c->receive_since > receive_max)
        return false;
    return !c->socket.is_sending || now - c->send_since <= NFS_STUCK_MS * NS_PER_MS;
}

/* ---- Records in ---- */

/* False: it has not come yet. */
static bool conn_take_mark(struct nfs_conn *c)
{
    uint8_t bytes[4];

    if (gw_socket_len(&c->socket) < 4) {
        conn_receive(c);
        return false;
    }
    gw_socket_take(&c->socket, bytes, 4);
    struct xdr_in in = xdr_in((struct slice){bytes, 4});
    uint32_t mark = xdr_get_u32(&in);
    c->fragment_left = mark & ~LAST_FRAGMENT;
    c->is_last_fragment = (mark & LAST_FRAGMENT) != 0;
    return true;
}

/* What is here of the fragment. `to` NULL: nobody wants it. */
static void conn_take_bytes(struct nfs_conn *c, uint8_t *to, uint32_t *filled, uint32_t need)
{
    uint32_t len = need - *filled < c->fragment_left ? need - *filled : c->fragment_left;

    len = gw_socket_take(&c->socket, to != NULL ? to + *filled : NULL, len);
    c->fragment_left -= len;
    *filled += len;
}

/* True: there are `need` bytes, or the record is over. False: the socket will bring more. */
static bool conn_fill(struct nfs_conn *c, uint8_t *to, uint32_t *filled, uint32_t need)
{
    for (;;) {
        conn_take_bytes(c, to, filled, need);
        if (*filled == need || (c->fragment_left == 0 && c->is_last_fragment))
            return true;
        if (c->fragment_left == 0) {
            if (!conn_take_mark(c))
                return false;
            continue;
        }
        uint32_t wanted = need - *filled < c->fragment_left ? need - *filled : c->fragment_left;
        if (c->input == NFS_INPUT_BODY && wanted > GW_RX_DIRECT)
            conn_receive_body(c, wanted);
        else
            conn_receive(c);
        return false;
    }
}

/* Memory is for those who fill it: of a record that comes slowly, the beginning waits in rx. */
static bool conn_brings_enough(const struct nfs_conn *c)
{
    uint32_t here = gw_socket_len(&c->socket);

    return here >= c->fragment_left || here >= GW_RX_DIRECT;
}

static bool conn_take_head(struct nfs_conn *c)
{
    if (!conn_fill(c, c->head, &c->head_len, NFS_HEAD_SIZE))
        return false;
    if (!conn_brings_enough(c)) {
        conn_receive(c);
        return false;
    }
    c->receiving = nfs_call_start(c, (struct slice){c->head, c->head_len});
    if (c->receiving == NULL)
        return false;
    c->input = NFS_INPUT_BODY;
    return true;
}

static bool conn_take_body(struct nfs_conn *c)
{
    struct nfs_call *call = c->receiving;

    if (!conn_fill(c, call->buf, &call->filled, call->need))
        return false;
    c->receiving = NULL;
    c->input = NFS_INPUT_REST;
    nfs_call_run(call);
    return true;
}

static bool conn_take_rest(struct nfs_conn *c)
{
    uint32_t dropped = 0;

    if (!conn_fill(c, NULL, &dropped, UINT32_MAX))
        return false;
    if (c->fragment_left > 0 || !c->is_last_fragment)
        return true; /* there is still more of it */
    c->is_last_fragment = false;
    c->head_len = 0;
    c->input = NFS_INPUT_HEAD;
    return true;
}

static void conn_take_calls(struct nfs_conn *c)
{
    bool goes_on = true;

    while (goes_on && c->state == NFS_CONN_OPEN && !c->socket.is_receiving && !c->must_end) {
        switch (c->input) {
        case NFS_INPUT_HEAD:
            goes_on = conn_take_head(c);
            break;
        case NFS_INPUT_BODY:
            goes_on = conn_take_body(c);
            break;
        case NFS_INPUT_REST:
            goes_on = conn_take_rest(c);
            break;
        }
    }
}

/* ---- Replies out ---- */

static void conn_add_iov(struct nfs_conn *c, const void *base, size_t len)
{
    if (len > 0)
        c->iov[c->iov_count++] = (struct iovec){(void *)(uintptr_t)base, len};
}

static void conn_send_replies(struct nfs_conn *c)
{
    static const uint8_t padding[4];
    size_t bytes = 0;

    if (c->socket.is_sending)
        return;
    c->iov_count = 0;
    list_for_each (pos, &c->replies) {
        struct nfs_call *call = container_of(pos, struct nfs_call, reply_link);
        if (c->iov_count > NFS_IOV_MAX - 3 || bytes >= NFS_SEND_MAX)
            break;
        conn_add_iov(c, call->reply.base, call->reply.len);
        conn_add_iov(c, call->tail.base, call->tail.len);
        conn_add_iov(c, padding, xdr_padded(call->tail.len) - call->tail.len);
        bytes += call->tail.len;
        c->sending_count++;
    }
    if (c->sending_count == 0)
        return;
    c->send_since = loop_now(c->server->loop);
    gw_socket_send(&c->socket, c->iov, c->iov_count);
}

/* False: the connection is lost. */
static bool conn_take_sent(struct nfs_conn *c)
{
    if (!gw_socket_has_sent(&c->socket))
        return true;
    if (c->socket.send.result < 0)
        return false;
    for (; c->sending_count > 0; c->sending_count--)
        nfs_call_free(container_of(c->replies.next, struct nfs_call, reply_link));
    return true;
}

/* ---- The machine ---- */

static void conn_take_results(struct nfs_conn *c)
{
    struct list *link;

    while ((link = list_pop(&c->finished)) != NULL) {
        c->ops_count--;
        struct nfs_call *call = container_of(link, struct nfs_call, finished_link);
        call->is_lent = false;
        if (c->state == NFS_CONN_CLOSING)
            nfs_call_take_last(call);
        else
            nfs_call_take_result(call);
    }
}

/* A change that was sent may hang for long, and must not keep the buffers of other calls. */
static void conn_free_idle_calls(struct nfs_conn *c)
{
    for (struct list *pos = c->calls.next, *next; pos != &c->calls; pos = next) {
        struct nfs_call *call = container_of(pos, struct nfs_call, link);
        next = pos->next;
        if (!call->is_lent)
            nfs_call_free(call);
    }
}

static void conn_free(struct nfs_conn *c)
{
    check(c->ops_count == 0);
    nfs_accounts_close(c);
    task_cancel(&c->task);
    list_remove(&c->link);
    nfs_loops_give_back(c);
}

/* What is still to be answered; a call that has not come in whole will not be. */
static bool conn_is_answered(const struct nfs_conn *c)
{
    return c->calls_count == (c->receiving != NULL ? 1 : 0);
}

static void conn_step(struct task *task)
{
    struct nfs_conn *c = container_of(task, struct nfs_conn, task);

    conn_take_results(c);
    if (c->state == NFS_CONN_CLOSING) {
        if (!gw_socket_is_over(&c->socket))
            return;
        conn_free_idle_calls(c);
        if (c->calls_count == 0)
            conn_free(c);
        return;
    }
    if (!conn_take_received(c) || !conn_take_sent(c) || !conn_is_alive(c)) {
        conn_close_socket(c);
        return;
    }
    conn_take_calls(c);
    if (c->must_end) {
        if (c->has_turned_away && !loop_conn_is_over(c->socket.conn))
            nfs4_expect_reconnect(c);
        conn_close_socket(c);
        return;
    }
    conn_send_replies(c);
    if (c->state == NFS_CONN_ENDING && conn_is_answered(c))
        conn_close_socket(c);
}

void nfs_conn_init(struct nfs_conn *c, struct nfs_server *s, void (*step)(struct task *task))
{
    c->server = s;
    c->state = NFS_CONN_OPEN;
    struct loop_addr host = c->address;
    host.port = 0;
    c->client_id = nfs_client_id(s, &c->address);
    c->host_id = nfs_client_id(s, &host);
    task_init(&c->task, step);
    list_init(&c->link);
    list_init(&c->calls);
    list_init(&c->finished);
    list_init(&c->replies);
    list_init(&c->accounts);
}

void nfs_conn_start(struct nfs_conn *c)
{
    struct nfs_server *s = c->server;
    struct loop_conn *socket = c->accepted;

    nfs_conn_init(c, s, conn_step);
    c->began_ns = loop_now(s->loop) - loop_conn_age_ns(socket);
    c->received_ns = c->backlog.noted_ns = c->began_ns;
    gw_socket_init(&c->socket, s->loop, socket, &c->task, c->rx, sizeof(c->rx));
    loop_timer_init(&c->watch, conn_on_watch);
    conn_start_watch(c);
    list_push(&s->conns, &c->link);
    conn_wake(c);
}

void nfs_conn_end(struct nfs_conn *c)
{
    if (c->state == NFS_CONN_OPEN)
        c->state = NFS_CONN_ENDING;
    nfs_accounts_stop_waiting(c);
    conn_wake(c);
}
