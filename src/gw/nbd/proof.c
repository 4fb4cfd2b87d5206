#include "base/mutant.h"
#include "gw/nbd/internal.h"

/*
 * Makes a connection prove that its client still lives (N6 in README.md).
 *
 * A host that crashes closes nothing, and what it had sent may wait in our socket for long. After a
 * restart it writes through a new connection, and the old writes must not follow. But nothing that
 * we receive tells that host from one that uses two connections at once. So when a connection first
 * writes, all older ones of the export are *doubted*, and their changes wait. A doubt ends when the
 * peer's TCP has acknowledged a byte that we sent after the newer connection came. A host that has
 * restarted, or has closed the socket, answers that byte with a reset instead.
 *
 *   TRUSTED --a newer one writes--> DOUBTED --a change waits--> PROBING --reset, silence--> closed
 *      ^                               ^----a newer one again------+
 *      +-------------------------------------acknowledged----------+
 *
 * NBD has no ping. If no reply is due, the probe is the next byte of the next reply's magic number.
 * That reply is sure to come, since a change is waiting.
 *
 * The connections of an export are numbered in order of arrival, so no clock is compared.
 */

enum { POLL_MS = 1, POLL_DIVISOR = 8 }; /* the kernel reports no acknowledgement by itself */

static bool proof_is_probing(const struct nbd_proof *p)
{
    return p->probed != 0;
}

static void proof_check(const struct nbd_conn *c)
{
    const struct nbd_proof *p = &c->proof;

    check(p->number <= p->proved && p->proved < p->needed && p->needed <= c->export->conns_total);
    check(proof_is_probing(p) ? p->proved < p->probed : p->sent == 0);
}

static void proof_on_timer(struct loop_timer *timer)
{
    struct nbd_conn *c = container_of(timer, struct nbd_conn, proof.timer);

    loop_wake(c->server->loop, &c->task);
}

void nbd_proof_init(struct nbd_conn *c)
{
    const uint64_t number = ++c->export->conns_total;

    c->proof = (struct nbd_proof){.number = number, .proved = number};
    loop_timer_init(&c->proof.timer, proof_on_timer);
}

void nbd_proof_stop(struct nbd_conn *c)
{
    loop_timer_stop(c->server->loop, &c->proof.timer);
}

void nbd_proof_demand(struct nbd_conn *c, const struct nbd_conn *writer)
{
    if (c->proof.needed < writer->proof.number && RULE(proof_of_life))
        c->proof.needed = writer->proof.number;
    if (nbd_conn_is_doubted(c))
        loop_wake(c->server->loop, &c->task);
}

void nbd_proof_see_sent(struct nbd_conn *c)
{
    struct nbd_proof *p = &c->proof;

    if (proof_is_probing(p) && !p->is_send_older) {
        if (p->sent == 0)
            p->sent_ns = nbd_conn_now(c);
        p->sent += (uint64_t)c->socket.send.result;
    }
    p->is_send_older = false;
}

static bool conn_has_waiting_change(const struct nbd_conn *c)
{
    list_for_each (pos, &c->export->waiting) {
        if (container_of(pos, struct nbd_piece, finished_link)->request->conn == c)
            return true;
    }
    return false;
}

static bool conn_sends_nothing(const struct nbd_conn *c)
{
    return !c->socket.is_sending && list_empty(&c->replies);
}

/* The socket has fewer bytes to deliver than the probe has added. TLS only makes that count higher. */
static bool probe_is_answered(const struct nbd_conn *c)
{
    const struct nbd_proof *p = &c->proof;

    if (c->address.port == 0) /* the end of a unix socket shows at once */
        return true;
    if (p->sent > 0)
        return loop_conn_unacknowledged(c->socket.conn) < p->sent || !RULE(ack_of_probe);
    /* Four probes in a row have used up the magic number, and no reply can come before the doubt
     * ends. The last of them, which was acknowledged, has to do. */
    return c->magic_sent == NBD_MAGIC_SIZE && conn_sends_nothing(c) && c->ops_count == 0;
}

/* False: the client has acknowledged nothing for too long. */
static bool probe_continue(struct nbd_conn *c)
{
    struct nbd_proof *p = &c->proof;
    const uint64_t now = nbd_conn_now(c);

    if (p->sent == 0) {
        if (conn_sends_nothing(c) && c->magic_sent < NBD_MAGIC_SIZE)
            nbd_reply_send_early(c);
        return true;
    }
    const uint64_t waited_ns = now - p->sent_ns;
    if (!loop_timer_is_running(&p->timer))
        loop_timer_start(c->server->loop, &p->timer,
                         now + POLL_MS * NS_PER_MS + waited_ns / POLL_DIVISOR);
    return waited_ns < NBD_SEND_MS * NS_PER_MS;
}

bool nbd_proof_step(struct nbd_conn *c)
{
    struct nbd_proof *p = &c->proof;

    while (nbd_conn_is_doubted(c) && conn_has_waiting_change(c)) {
        proof_check(c);
        if (!proof_is_probing(p)) {
            p->probed = c->export->conns_total;
            p->is_send_older = c->socket.is_sending && RULE(probe_after_arrival);
        }
        const bool is_answered = probe_is_answered(c);
        if (loop_conn_is_over(c->socket.conn))
            return false;
        if (!is_answered)
            return probe_continue(c);
        p->proved = p->probed;
        p->probed = p->sent = 0;
        nbd_proof_stop(c);
        nbd_changes_retry(c->export);
    }
    return true;
}
