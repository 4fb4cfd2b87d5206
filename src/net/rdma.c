/*
 * Negotiates RDMA for one connection, and then carries the connection's bytes over a queue pair.
 * rdma.h describes the protocol. The states are:
 *
 *     client:  ANSWER --yes--> CONNECT --> PROOF --the client's secret--> DECIDING --sent--> OPEN
 *     server:  ANSWER --yes--> CONNECT --> PROOF --the server's secret--> DECISION --yes---> OPEN
 *     both:    any --no, or too late--> PLAIN
 *
 * `under` is the original TCP or TLS connection, and the *owner* is the code that sends and
 * receives through this stage. During the negotiation, the owner's operations wait. In PLAIN (no
 * RDMA) they are passed to `under`, and the owner's next call replaces this stage with `under`.
 */

#include "net/rdma.h"

#include <errno.h>
#include <gnutls/gnutls.h>
#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "base/mutant.h"
#include "base/pool.h"
#include "base/state.h"
#include "net/rpc.h"
#include "net/tls.h"

/* A state is named after what it awaits. */
enum rdma_state {
    RDMA_ANSWER,   /* the other side's offer */
    RDMA_CONNECT,  /* the device, which resolves the peer's address */
    RDMA_PROOF,    /* the secret, over the pair */
    RDMA_DECIDING, /* client: that its decision has left */
    RDMA_DECISION, /* server: the client's */
    RDMA_OPEN,
    RDMA_PLAIN,
    RDMA_STATES,
};

static const uint32_t rdma_moves[RDMA_STATES] = {
    [RDMA_ANSWER] = TO(RDMA_CONNECT) | TO(RDMA_DECISION) | TO(RDMA_PLAIN),
    [RDMA_CONNECT] = TO(RDMA_PROOF) | TO(RDMA_DECIDING) | TO(RDMA_DECISION),
    [RDMA_PROOF] = TO(RDMA_DECIDING) | TO(RDMA_DECISION) | TO(RDMA_OPEN) | TO(RDMA_PLAIN),
    [RDMA_DECIDING] = TO(RDMA_OPEN) | TO(RDMA_PLAIN),
    [RDMA_DECISION] = TO(RDMA_OPEN) | TO(RDMA_PLAIN),
};

struct rdma_conn {
    struct rdma *home;
    struct list link; /* home->conns */
    struct stage under;
    struct task task;
    struct loop_timer timer;
    enum rdma_state state;
    bool is_server, is_closed, is_late;
    bool is_welcome; /* server: the welcome has not been sent yet */
    bool is_over;    /* the other side's process has ended the connection */
    int error;
    uint64_t opened_ns;
    uint64_t *avoid_until;

    struct loop_op rx, tx; /* on `under` */
    bool rx_busy, rx_came, tx_busy, tx_came;
    struct iovec tx_iov;
    uint32_t in_have;
    uint8_t in[RDMA_OFFER_SIZE], out[RDMA_OFFER_SIZE];

    struct rdma_offer own, peer;
    struct rdma_pipe pipe;
    struct loop_op said, heard; /* the secrets, over the pair */
    bool has_said, has_heard;
    struct iovec said_iov[2];
    uint8_t proof[RDMA_MESSAGE_BYTES]; /* as received: our secret, and padding */

    struct stage_wanted receive, send;
};

static void rdma_move(struct rdma_conn *c, enum rdma_state next)
{
    check(state_may_move(rdma_moves, c->state, next));
    c->state = next;
}

/* ---- Bytes on `under` ---- */

static void on_rx(struct loop_op *op)
{
    struct rdma_conn *c = container_of(op, struct rdma_conn, rx);

    c->rx_came = true;
    loop_wake(c->home->loop, &c->task);
}

static void on_tx(struct loop_op *op)
{
    struct rdma_conn *c = container_of(op, struct rdma_conn, tx);

    c->tx_came = true;
    loop_wake(c->home->loop, &c->task);
}

/* Is the next that comes on `under` an offer, or the end? If not, it is the owner's. */
static bool under_is_ours(const struct rdma_conn *c)
{
    return c->state == RDMA_ANSWER || c->state == RDMA_OPEN || (c->is_server && c->own.is_yes);
}

static void under_receive(struct rdma_conn *c)
{
    if (c->rx_busy || c->is_over || c->error != 0 || c->in_have == RDMA_OFFER_SIZE ||
        !under_is_ours(c))
        return;
    c->rx_busy = true;
    stage_recv(&c->under, &c->rx, c->in + c->in_have, RDMA_OFFER_SIZE - c->in_have);
}

static void under_say(struct rdma_conn *c, bool is_yes)
{
    check(!c->tx_busy);
    c->own.is_yes = is_yes;
    rdma_offer_encode(&c->own, c->out);
    c->tx_iov = (struct iovec){c->out, sizeof(c->out)};
    c->tx_busy = true;
    stage_send(&c->under, &c->tx, &c->tx_iov, 1);
}

static void under_take(struct rdma_conn *c)
{
    if (c->rx_came) {
        c->rx_came = false;
        c->rx_busy = false;
        c->is_over = c->rx.result == 0;
        if (c->rx.result < 0)
            c->error = (int)c->rx.result;
        else
            c->in_have += (uint32_t)c->rx.result;
    }
    if (c->tx_came) {
        c->tx_came = false;
        c->tx_busy = false;
        if (c->tx.result < 0)
            c->error = (int)c->tx.result;
        if (c->is_welcome) {
            c->is_welcome = false;
            stage_wanted_end(&c->send, c->tx.result);
        }
    }
}

/* True: a whole one has come. */
static bool under_heard(struct rdma_conn *c)
{
    if (c->in_have < RDMA_OFFER_SIZE)
        return false;
    if (rdma_offer_decode(c->in, &c->peer) != 0) {
        c->error = -EPROTO;
        return false;
    }
    c->in_have = 0;
    return true;
}

/* ---- The two agree ---- */

static void peer_text(const struct rdma_conn *c, char dst[LOOP_ADDR_STR])
{
    struct loop_addr peer;

    dst[0] = '\0';
    if (c->under.conn == NULL)
        return;
    loop_conn_peer(c->under.conn, &peer);
    loop_addr_format(&peer, dst, LOOP_ADDR_STR);
}

/* Every pair ends here, so this is where the status of a failed completion is logged. */
static void pipe_close(struct rdma_conn *c)
{
    char addr[LOOP_ADDR_STR];

    if (c->pipe.pair != NULL && c->pipe.pair->failure[0] != '\0') {
        peer_text(c, addr);
        log_warn("net", "an RDMA connection failed: %s addr=%s", c->pipe.pair->failure, addr);
    }
    rdma_pipe_close(&c->pipe);
}

/* Once a minute: a cluster without RDMA between some of its hosts makes such connections all the time. */
static void say_plain(struct rdma_conn *c, const char *why)
{
    uint64_t now = loop_now(c->home->loop);
    char addr[LOOP_ADDR_STR];

    if (c->home->told_ns != 0 && now - c->home->told_ns < 60 * NS_PER_S)
        return;
    c->home->told_ns = now;
    peer_text(c, addr);
    log_warn("net", "no RDMA with this peer, so TCP is used: %s addr=%s", why, addr);
}

static void avoid(struct rdma_conn *c)
{
    if (c->avoid_until != NULL)
        *c->avoid_until = loop_now(c->home->loop) + RDMA_AVOID_NS;
}

/* A pair of our own; false: there cannot be one. */
static bool pair_open(struct rdma_conn *c)
{
    int error =
        rdma_pipe_open(&c->pipe, &c->home->memory, &c->home->figures, c->home->loop, &c->task);

    if (error != 0) {
        say_plain(c, error == -ENOMEM     ? "this process may not lock enough memory (ulimit -l)"
                     : error == -ENETDOWN ? "the device has no active RoCE v2 port"
                                          : "the device refuses another connection");
        avoid(c);
        return false;
    }
    verbs_pair_address(c->pipe.pair, &c->own.address);
    loop_random(c->home->loop, c->own.secret, RDMA_SECRET);
    return true;
}

static void on_said(struct loop_op *op)
{
    container_of(op, struct rdma_conn, said)->has_said = true;
}

static void on_heard(struct loop_op *op)
{
    container_of(op, struct rdma_conn, heard)->has_heard = true;
}

static void proof_say(struct rdma_conn *c)
{
    static uint8_t zeros[RDMA_MESSAGE_BYTES - RDMA_SECRET];

    c->said_iov[0] = (struct iovec){c->peer.secret, RDMA_SECRET};
    c->said_iov[1] = (struct iovec){zeros, sizeof(zeros)};
    rdma_pipe_send(&c->pipe, &c->said, c->said_iov, 2);
}

static void deadline_start(struct rdma_conn *c)
{
    c->is_late = false;
    loop_timer_start(c->home->loop, &c->timer, loop_now(c->home->loop) + RDMA_TRY_NS);
}

static void go_connect(struct rdma_conn *c)
{
    deadline_start(c);
    rdma_move(c, RDMA_CONNECT);
}

/* -EINPROGRESS while the device connects the pair. After 0, the secret is awaited. */
static int pair_connect(struct rdma_conn *c)
{
    const int error = rdma_pipe_connect(&c->pipe, &c->peer.address);

    check(c->state == RDMA_CONNECT && !c->rx_busy && !c->tx_busy);
    if (error == -EINPROGRESS && !c->is_late)
        return error;
    loop_timer_stop(c->home->loop, &c->timer);
    if (error == 0) {
        rdma_pipe_receive(&c->pipe, &c->heard, c->proof, sizeof(c->proof));
        return 0;
    }
    say_plain(c, "the device has no route to it");
    return -EHOSTUNREACH;
}

/* True: the secret has come over the pair, whole and right. */
static bool proof_is_there(struct rdma_conn *c)
{
    if (!c->has_heard)
        return false;
    return c->heard.result == RDMA_MESSAGE_BYTES &&
           gnutls_memcmp(c->proof, c->own.secret, RDMA_SECRET) == 0;
}

static void client_decide(struct rdma_conn *c, bool is_yes)
{
    loop_timer_stop(c->home->loop, &c->timer);
    if (!is_yes)
        avoid(c);
    under_say(c, is_yes);
    rdma_move(c, RDMA_DECIDING);
}

static void go_plain(struct rdma_conn *c)
{
    check(!c->rx_busy && !c->tx_busy);
    loop_timer_stop(c->home->loop, &c->timer);
    pipe_close(c);
    rdma_move(c, RDMA_PLAIN);
    if (c->receive.op != NULL)
        stage_recv(&c->under, c->receive.op, c->receive.buf, c->receive.len);
    if (c->send.op != NULL)
        stage_send(&c->under, c->send.op, c->send.iov, c->send.iov_count);
    c->receive.op = NULL;
    c->send.op = NULL;
}

static void go_open(struct rdma_conn *c)
{
    c->opened_ns = loop_now(c->home->loop);
    rdma_move(c, RDMA_OPEN);
}

static void step_client(struct rdma_conn *c)
{
    if (c->state == RDMA_ANSWER && !c->tx_busy && under_heard(c)) {
        if (!c->own.is_yes || !c->peer.is_yes) {
            if (c->own.is_yes)
                say_plain(c, "the peer declined (see its log)");
            avoid(c);
            go_plain(c);
        } else {
            go_connect(c);
        }
    }
    if (c->state == RDMA_CONNECT) {
        const int error = pair_connect(c);
        if (error == 0) {
            proof_say(c);
            deadline_start(c);
            rdma_move(c, RDMA_PROOF);
        } else if (error != -EINPROGRESS) {
            client_decide(c, false);
        }
    }
    if (c->state == RDMA_PROOF) {
        bool works = rdma_pipe_step(&c->pipe);
        bool is_there = proof_is_there(c);
        if (is_there) {
            client_decide(c, true);
        } else if (!works || c->has_heard || c->is_late) {
            say_plain(c, "the test message did not arrive (check the link and its MTU)");
            client_decide(c, false);
        }
    }
    if (c->state == RDMA_DECIDING && !c->tx_busy && c->error == 0) {
        if (c->own.is_yes)
            go_open(c);
        else
            go_plain(c);
    }
}

static void server_answer(struct rdma_conn *c, bool is_yes)
{
    under_say(c, is_yes);
    rdma_move(c, is_yes ? RDMA_PROOF : RDMA_DECISION);
}

/* The server follows: whatever it finds out about the pair, the client finds out too. */
static void step_server(struct rdma_conn *c)
{
    if (c->state == RDMA_ANSWER && !c->tx_busy && !c->is_welcome && under_heard(c)) {
        if (c->peer.is_yes && pair_open(c))
            go_connect(c);
        else
            server_answer(c, false);
    }
    if (c->state == RDMA_CONNECT) {
        const int error = pair_connect(c);
        if (error != -EINPROGRESS)
            server_answer(c, error == 0);
    }
    if (c->state == RDMA_PROOF) {
        rdma_pipe_step(&c->pipe);
        if (proof_is_there(c)) {
            proof_say(c);
            rdma_pipe_step(&c->pipe);
            rdma_move(c, RDMA_DECISION);
        }
    }
    if (c->state == RDMA_DECISION && !c->tx_busy && !c->own.is_yes) {
        go_plain(c); /* the client expects nothing else */
    } else if ((c->state == RDMA_PROOF || c->state == RDMA_DECISION) && !c->tx_busy &&
               under_heard(c)) {
        if (c->peer.is_yes && c->state == RDMA_DECISION)
            go_open(c);
        else
            go_plain(c);
    }
}

/* ---- All goes over the pair ---- */

/* Mostly its process has ended. A path that is bad shows it soon. */
static void avoid_if_new(struct rdma_conn *c)
{
    if (loop_now(c->home->loop) - c->opened_ns < RDMA_STEADY_NS)
        avoid(c);
}

/* If large packets do not come through, it may be only the other side's pair that fails: it cannot fetch, or
 * not answer. */
static void pair_close(struct rdma_conn *c)
{
    if (c->pipe.pair != NULL && c->state == RDMA_OPEN)
        avoid_if_new(c);
    pipe_close(c);
}

static void step_open(struct rdma_conn *c)
{
    if (c->in_have > 0)
        c->error = -EPROTO;
    if (c->receive.op != NULL && c->pipe.receive == NULL) {
        rdma_pipe_receive(&c->pipe, c->receive.op, c->receive.buf, c->receive.len);
        c->receive.op = NULL;
    }
    if (c->send.op != NULL && c->pipe.send == NULL) {
        rdma_pipe_send(&c->pipe, c->send.op, c->send.iov, c->send.iov_count);
        c->send.op = NULL;
    }
    if (!rdma_pipe_step(&c->pipe) && c->error == 0) {
        c->error = -EPIPE;
        avoid_if_new(c);
    }
    under_receive(c);
}

/* After the end of the stream, what has come before it is still to be read. */
static bool is_at_end(const struct rdma_conn *c)
{
    return c->error != 0 || (c->is_over && (c->state != RDMA_OPEN || c->pipe.receive != NULL));
}

/* ---- Steps ---- */

static void rdma_free(struct rdma_conn *c)
{
    check(!c->rx_busy && !c->tx_busy);
    task_cancel(&c->task);
    list_remove(&c->link);
    free(c);
}

/* The pair is no more, so its ops are the owner's again. */
static void end_all(struct rdma_conn *c, int64_t received, int64_t sent)
{
    struct loop_op *receive = c->pipe.receive, *send = c->pipe.send;

    c->pipe.receive = NULL;
    c->pipe.send = NULL;
    if (receive != NULL && receive != &c->heard)
        c->receive.op = receive;
    if (send != NULL && send != &c->said)
        c->send.op = send;
    stage_wanted_end(&c->receive, received);
    stage_wanted_end(&c->send, sent);
}

static void step_by_state(struct rdma_conn *c)
{
    if (c->state == RDMA_OPEN) {
        step_open(c);
        return;
    }
    if (c->is_server)
        step_server(c);
    else
        step_client(c);
    if (c->state == RDMA_OPEN)
        step_open(c);
    else if (c->state != RDMA_PLAIN)
        under_receive(c);
}

static void rdma_step(struct task *task)
{
    struct rdma_conn *c = container_of(task, struct rdma_conn, task);

    under_take(c);
    if (c->is_closed) {
        if (c->rx_busy || c->tx_busy)
            return;
        end_all(c, -ECANCELED, -ECANCELED);
        rdma_free(c);
        return;
    }
    if (!is_at_end(c))
        step_by_state(c);
    if (c->state == RDMA_PLAIN || !is_at_end(c))
        return;
    if (c->is_welcome && c->tx_busy) /* the socket has the owner's memory */
        return;
    loop_timer_stop(c->home->loop, &c->timer);
    pair_close(c); /* nothing is written to the owner's memory from here on */
    c->error = c->error != 0 ? c->error : -EPIPE;
    end_all(c, c->is_over ? 0 : c->error, c->error);
}

static void on_late(struct loop_timer *t)
{
    struct rdma_conn *c = container_of(t, struct rdma_conn, timer);

    c->is_late = true;
    loop_wake(c->home->loop, &c->task);
}

/* ---- The stage ---- */

/* True: it is as if this stage had never been. */
static bool step_aside(struct stage *s)
{
    struct rdma_conn *c = s->rdma;

    if (c->state != RDMA_PLAIN)
        return false;
    *s = c->under;
    rdma_free(c);
    return true;
}

static void rdma_recv(struct stage *s, struct loop_op *op, void *buf, size_t len)
{
    if (step_aside(s)) {
        stage_recv(s, op, buf, len);
        return;
    }
    check(s->rdma->receive.op == NULL);
    s->rdma->receive = (struct stage_wanted){.op = op, .buf = buf, .len = len};
    loop_wake(s->loop, &s->rdma->task);
}

static void rdma_send(struct stage *s, struct loop_op *op, const struct iovec *iov, int iov_count)
{
    struct rdma_conn *c = s->rdma;

    if (step_aside(s)) {
        stage_send(s, op, iov, iov_count);
        return;
    }
    check(c->send.op == NULL);
    c->send = (struct stage_wanted){.op = op, .iov = iov, .iov_count = iov_count};
    if (c->is_welcome) {
        c->tx_busy = true;
        stage_send(&c->under, &c->tx, iov, iov_count);
    }
    loop_wake(s->loop, &c->task);
}

static void rdma_close(struct stage *s)
{
    struct rdma_conn *c = s->rdma;

    if (step_aside(s)) {
        stage_close(s);
        return;
    }
    c->is_closed = true;
    loop_timer_stop(c->home->loop, &c->timer);
    pair_close(c);
    stage_close(&c->under);
    s->rdma = NULL;
    s->tls = NULL;
    loop_wake(s->loop, &c->task);
}

/* Only connections that are being welcomed move. */
static void rdma_stage_move(struct stage *s, struct loop *to)
{
    (void)s, (void)to;
    never("a connection over RDMA moves");
}

static const struct stage_ops stage_rdma = {rdma_recv, rdma_send, rdma_close, rdma_stage_move};

void stage_rdma_start(struct stage *s, struct rdma *r, bool is_server, uint64_t *avoid_until)
{
    struct rdma_conn *c = mem_zalloc(sizeof(*c));

    c->home = r;
    c->under = *s;
    c->is_server = is_server;
    c->is_welcome = is_server;
    c->avoid_until = avoid_until;
    task_init(&c->task, rdma_step);
    loop_timer_init(&c->timer, on_late);
    loop_op_init(&c->rx, on_rx);
    loop_op_init(&c->tx, on_tx);
    loop_op_init(&c->said, on_said);
    loop_op_init(&c->heard, on_heard);
    list_init(&c->link);
    list_push(&r->conns, &c->link);
    s->ops = &stage_rdma;
    s->rdma = c;
    if (!is_server)
        under_say(c, pair_open(c));
    loop_wake(r->loop, &c->task);
}

bool stage_is_negotiating(const struct stage *s)
{
    return s->rdma != NULL && s->rdma->state != RDMA_OPEN && s->rdma->state != RDMA_PLAIN;
}

bool stage_is_rdma(const struct stage *s)
{
    return s->rdma != NULL && s->rdma->state == RDMA_OPEN;
}

/* ---- Of a net ---- */

struct verbs *rdma_permitted_device(const struct net_identity *identity)
{
    return !net_tls_is_off(identity->tls) && RULE(rdma_needs_tls_off) ? NULL : identity->rdma;
}

void rdma_init(struct rdma *r, struct loop *loop, struct verbs *device)
{
    *r = (struct rdma){.loop = loop};
    rdma_memory_init(&r->memory, loop, device);
    list_init(&r->conns);
}

void rdma_deinit(struct rdma *r)
{
    struct list *link;

    while ((link = list_pop(&r->conns)) != NULL) {
        struct rdma_conn *c = container_of(link, struct rdma_conn, link);
        rdma_pipe_close(&c->pipe);
        free(c);
    }
    rdma_memory_deinit(&r->memory);
}

bool rdma_is_wise(const struct rdma *r, uint64_t avoid_until)
{
    return r->memory.device != NULL && loop_now(r->loop) >= avoid_until;
}
