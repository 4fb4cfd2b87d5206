/*
 * The TLS stage of a connection (a layer between the socket and the frames: net/stage.h).
 *
 *     SHAKING --both certificates are good--> LEAVING --the handshake is all sent--> OPEN
 *        any  --an error, or the end of the stream--> the same, with `error`; the owner is told
 *
 * The *owner* is the code that sends and receives through the stage. Records are read from the buffer
 * `in` and written to the buffer `out`. The socket operation `rx` fills `in`, and `tx` empties
 * `out`. The socket is read only while the owner waits for something, so an idle connection has no
 * operation in flight, and can be moved to another loop.
 *
 * The owner's receive completes with the bytes that are available, and its send when all bytes have
 * been sent. A large send is encrypted and sent piece by piece, so `out` is small. Both buffers
 * shrink when they are little used (net/elastic.h).
 *
 * GnuTLS does the handshake, and then hands the records to net/tls_record.h, unless that lacks something
 * that was negotiated: see tls_session_hand_over(). Between members of the cluster, they go on to
 * kernel TLS, if that is available: see tls_offload().
 */

#include "net/tls_internal.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/mutant.h"
#include "base/pool.h"
#include "io/socket.h"

enum {
    RECORD = TLS_CONTENT_MAX,
    RECORD_MORE = 512, /* what encryption adds, at most */
    RECORDS = 9,       /* in one send or receive: a frame with 128 KiB of data */
    IN_SIZE = RECORDS * (RECORD + RECORD_MORE),
    OUT_SIZE = IN_SIZE + 4096, /* and a message of the protocol itself */
};

static void conns_lock(struct net_tls *t)
{
    while (atomic_flag_test_and_set_explicit(&t->lock, memory_order_acquire)) {
    }
}

static void conns_unlock(struct net_tls *t)
{
    atomic_flag_clear_explicit(&t->lock, memory_order_release);
}

/* ---- GnuTLS asks for bytes, and gives some ---- */

static ssize_t on_pull(gnutls_transport_ptr_t arg, void *buf, size_t len)
{
    struct tls_conn *c = arg;
    uint32_t have = c->in_end - c->in_begin;

    if (have == 0 && c->is_over)
        return 0;
    if (have == 0) {
        gnutls_transport_set_errno(c->session, EAGAIN);
        return -1;
    }
    len = len < have ? len : have;
    memcpy(buf, c->in.bytes + c->in_begin, len);
    c->in_begin += (uint32_t)len;
    return (ssize_t)len;
}

/* `out` cannot grow while the socket reads from it. */
static uint32_t tls_out_room(const struct tls_conn *c)
{
    return (c->tx_busy ? c->out.size : OUT_SIZE) - c->out_end;
}

/* The end of `out`, with space for `len` bytes, which tls_out_room() allows. */
static uint8_t *tls_out_reserve(struct tls_conn *c, size_t len)
{
    check(len <= tls_out_room(c));
    if (len > c->out.size - c->out_end)
        elastic_resize(&c->out, OUT_SIZE, c->out_end);
    return c->out.bytes + c->out_end;
}

static ssize_t on_push(gnutls_transport_ptr_t arg, const void *buf, size_t len)
{
    struct tls_conn *c = arg;

    if (len > tls_out_room(c)) {
        gnutls_transport_set_errno(c->session, EAGAIN);
        return -1;
    }
    memcpy(tls_out_reserve(c, len), buf, len);
    c->out_end += (uint32_t)len;
    return (ssize_t)len;
}

static int on_pull_wait(gnutls_transport_ptr_t arg, unsigned ms)
{
    const struct tls_conn *c = arg;

    (void)ms; /* nothing here waits */
    return c->in_end > c->in_begin || c->is_over;
}

static bool is_again(ssize_t result)
{
    return result == GNUTLS_E_AGAIN || result == GNUTLS_E_INTERRUPTED;
}

/* -EACCES: one side does not accept the other's certificate. */
static int errno_of(ssize_t error)
{
    return error == GNUTLS_E_CERTIFICATE_VERIFICATION_ERROR ||
                   error == GNUTLS_E_CERTIFICATE_ERROR || error == GNUTLS_E_NO_CERTIFICATE_FOUND ||
                   error == GNUTLS_E_CERTIFICATE_REQUIRED || error == GNUTLS_E_FATAL_ALERT_RECEIVED
               ? -EACCES
               : -EPIPE;
}

/* A client learns only after its handshake that it is refused. A complaint about a damaged record is no refusal. */
static int errno_of_alert(gnutls_alert_description_t alert)
{
    if (MUTANT(damage_is_refusal))
        return -EACCES;
    return alert == GNUTLS_A_BAD_RECORD_MAC || alert == GNUTLS_A_RECORD_OVERFLOW ||
                   alert == GNUTLS_A_UNEXPECTED_MESSAGE
               ? -EPIPE
               : -EACCES;
}

/* ---- What the owner waits for ends ---- */

static void tls_end(struct loop_op **slot, int64_t result)
{
    struct loop_op *op = *slot;

    *slot = NULL;
    if (op == NULL)
        return;
    op->result = result;
    op->done(op);
}

/* ---- Bytes on their way ---- */

static void on_rx(struct loop_op *op)
{
    struct tls_conn *c = container_of(op, struct tls_conn, rx);

    c->rx_came = true;
    loop_wake(c->loop, &c->task);
}

static void on_tx(struct loop_op *op)
{
    struct tls_conn *c = container_of(op, struct tls_conn, tx);

    c->tx_came = true;
    loop_wake(c->loop, &c->task);
}

static void tls_take_rx(struct tls_conn *c)
{
    c->rx_busy = false;
    c->rx_came = false;
    if (c->rx.result > 0)
        c->in_end += (uint32_t)c->rx.result;
    else if (c->rx.result == 0)
        c->is_over = true;
    else if (c->error == 0)
        c->error = (int)c->rx.result;
    elastic_adapt(&c->in, c->in_end, loop_turn_ns(c->loop));
}

static void tls_take_tx(struct tls_conn *c)
{
    uint32_t sent = (uint32_t)c->tx_iov.iov_len;

    c->tx_busy = false;
    c->tx_came = false;
    if (c->tx.result < 0 && c->error == 0)
        c->error = (int)c->tx.result;
    elastic_adapt(&c->out, c->out_end, loop_turn_ns(c->loop));
    c->out_end -= sent;
    if (c->out_end > 0)
        memmove(c->out.bytes, c->out.bytes + sent, c->out_end);
}

static void tls_flush(struct tls_conn *c)
{
    if (c->tx_busy || c->out_end == 0 || c->error != 0)
        return;
    c->tx_busy = true;
    c->tx_iov = (struct iovec){c->out.bytes, c->out_end};
    loop_send(c->loop, &c->tx, c->conn, &c->tx_iov, 1);
}

static void tls_fill(struct tls_conn *c)
{
    if (c->rx_busy || c->is_over || c->error != 0)
        return;
    c->in_end -= c->in_begin;
    if (c->in_end > 0)
        memmove(c->in.bytes, c->in.bytes + c->in_begin, c->in_end);
    c->in_begin = 0;
    check(c->in_end < c->in.size); /* it grows when a part of a record fills it */
    c->rx_busy = true;
    loop_recv(c->loop, &c->rx, c->conn, c->in.bytes + c->in_end, c->in.size - c->in_end);
}

/* ---- Steps ---- */

static void tls_shake(struct tls_conn *c)
{
    int result = gnutls_handshake(c->session);

    if (result == 0) {
        c->state = TLS_LEAVING;
        tls_session_hand_over(c);
    }
    bool is_refused = result < 0 && gnutls_error_is_fatal(result) != 0;
    if (is_refused)
        gnutls_alert_send_appropriate(c->session, result); /* the peer logs why */
    tls_flush(c);
    if (is_refused && c->error == 0)
        c->error = c->is_over ? -EPIPE : errno_of(result);
    else if (is_again(result) && gnutls_record_get_direction(c->session) == 0)
        tls_fill(c);
}

static void tls_seal_record(struct tls_conn *c)
{
    uint8_t *wire = tls_out_reserve(c, MIN(c->unsent.left, RECORD) + TLS_SEAL_EXTRA);

    c->out_end += (uint32_t)tls_records_seal(c->records, &c->unsent, wire);
}

static void tls_seal_by_session(struct tls_conn *c)
{
    uint8_t gathered[RECORD];
    const struct iovec next = tls_source_peek(&c->unsent, gathered);
    const ssize_t result = gnutls_record_send(c->session, next.iov_base, next.iov_len);

    if (result >= 0)
        tls_source_skip(&c->unsent, (size_t)result);
    else
        c->error = errno_of(result);
}

static void tls_encrypt(struct tls_conn *c)
{
    while (c->unsent.left > 0 && tls_out_room(c) >= RECORD + RECORD_MORE && c->error == 0) {
        if (c->records != NULL)
            tls_seal_record(c);
        else
            tls_seal_by_session(c);
    }
    tls_flush(c);
}

static void tls_write(struct tls_conn *c)
{
    tls_encrypt(c);
    if (c->unsent.left == 0 && !c->tx_busy && c->error == 0)
        tls_end(&c->send, (int64_t)c->send_bytes);
}

/* GnuTLS allocates a buffer for each attempt to read, also for one that finds nothing. */
static bool tls_is_readable(const struct tls_conn *c)
{
    return c->in_begin < c->in_end || c->is_over || gnutls_record_check_pending(c->session) > 0;
}

static void tls_read_by_session(struct tls_conn *c)
{
    size_t have = 0;
    ssize_t result = GNUTLS_E_AGAIN;

    while (have < c->receive_len && tls_is_readable(c)) {
        const size_t before = c->in_end - c->in_begin;
        result = gnutls_record_recv(c->session, c->receive_buf + have, c->receive_len - have);
        const size_t left = c->in_end - c->in_begin;
        if (is_again(result) && left > 0 && left < before)
            continue; /* it says so after a message of the protocol itself too, such as a new key */
        if (result <= 0)
            break;
        have += (size_t)result;
        c->has_received = true;
    }
    tls_flush(c); /* an answer of the protocol itself */
    const bool has_ended = result == 0 || (result == GNUTLS_E_PREMATURE_TERMINATION && c->is_over);
    c->is_over |= has_ended; /* the next receive must not wait for the socket, nor after an error */
    if (result == GNUTLS_E_FATAL_ALERT_RECEIVED)
        c->error = errno_of_alert(gnutls_alert_get(c->session));
    else if (result < 0 && !has_ended && !is_again(result))
        c->error = errno_of(result);
    if (have > 0 || has_ended)
        tls_end(&c->receive, (int64_t)have);
    else
        tls_fill(c);
}

static void tls_read_records(struct tls_conn *c)
{
    struct iovec wire = {c->in.bytes + c->in_begin, c->in_end - c->in_begin};
    const size_t have = tls_records_open(c->records, &wire, c->receive_buf, c->receive_len);
    const struct tls_outcome outcome = tls_records_outcome(c->records);

    c->in_begin = c->in_end - (uint32_t)wire.iov_len;
    c->has_received |= have > 0;
    if (outcome.state == TLS_BROKEN && (!c->tx_busy || MUTANT(alert_joins_send)) && RULE(alert)) {
        c->out_end +=
            (uint32_t)tls_records_seal_alert(c->records, tls_out_reserve(c, TLS_SEAL_EXTRA));
        tls_flush(c);
    }
    if (outcome.state == TLS_BROKEN && RULE(end_at_broken_record))
        c->error = -EPIPE;
    else if (outcome.state == TLS_ALERTED)
        c->error = errno_of_alert(outcome.alert);
    if (c->error != 0 && MUTANT(error_overtakes_data))
        return;
    if (have > 0 || (c->error == 0 && (outcome.state == TLS_CLOSED || c->is_over)))
        tls_end(&c->receive, (int64_t)have);
    else
        tls_fill(c);
}

static void tls_read(struct tls_conn *c)
{
    if (c->records != NULL)
        tls_read_records(c);
    else
        tls_read_by_session(c);
}

/* No record is sealed or opened here any more. */
static void tls_release(struct tls_conn *c)
{
    tls_records_destroy(c->records);
    c->records = NULL;
    elastic_deinit(&c->in);
    elastic_deinit(&c->out);
}

void tls_conn_destroy(struct tls_conn *c)
{
    if (c->session != NULL)
        gnutls_deinit(c->session);
    tls_release(c);
    explicit_bzero(&c->keys, sizeof(c->keys));
    free(c->key_name);
    free(c);
}

static void tls_free(struct tls_conn *c)
{
    conns_lock(c->tls);
    list_remove(&c->link);
    conns_unlock(c->tls);
    tls_conn_destroy(c);
}

static void tls_step(struct task *task)
{
    struct tls_conn *c = container_of(task, struct tls_conn, task);

    if (c->rx_came)
        tls_take_rx(c);
    if (c->tx_came)
        tls_take_tx(c);
    if (c->conn == NULL) {
        if (c->rx_busy || c->tx_busy)
            return;
        tls_end(&c->receive, -ECANCELED);
        tls_end(&c->send, -ECANCELED);
        tls_free(c);
        return;
    }
    if (c->state == TLS_SHAKING && c->error == 0)
        tls_shake(c);
    if (c->state == TLS_LEAVING && RULE(flush_of_handshake))
        tls_flush(c); /* the handshake's end may have waited for an earlier send */
    if (c->state == TLS_LEAVING && !c->tx_busy)
        c->state = TLS_OPEN; /* only now it can be moved */
    if (c->state == TLS_OPEN && c->send != NULL && c->error == 0)
        tls_write(c);
    if (c->state == TLS_OPEN && c->receive != NULL && c->error == 0)
        tls_read(c);
    if (c->error != 0 && !c->rx_busy && !c->tx_busy) {
        tls_end(&c->receive, c->error);
        tls_end(&c->send, c->error);
    }
}

/* ---- The stage ---- */

static void tls_recv(struct stage *s, struct loop_op *op, void *buf, size_t len)
{
    struct tls_conn *c = s->tls;

    check(c->receive == NULL && len > 0);
    c->receive = op;
    c->receive_buf = buf;
    c->receive_len = len;
    loop_wake(c->loop, &c->task);
}

static bool tls_offload(struct stage *s);

static void tls_send(struct stage *s, struct loop_op *op, const struct iovec *iov, int iov_count)
{
    struct tls_conn *c = s->tls;

    check(c->send == NULL);
    if (c->may_offload && c->has_received && tls_offload(s)) {
        stage_send(s, op, iov, iov_count);
        return;
    }
    c->send = op;
    c->unsent = tls_source_make(iov, iov_count);
    c->send_bytes = c->unsent.left;
    /* Encrypting at once puts the send before the turn's disk writes, so the peer starts earlier. */
    if (c->state == TLS_OPEN && c->error == 0)
        tls_encrypt(c);
    if (!c->tx_busy)
        loop_wake(c->loop, &c->task);
}

static void tls_close(struct stage *s)
{
    struct tls_conn *c = s->tls;

    s->tls = NULL;
    loop_conn_close(c->conn);
    c->conn = NULL;
    loop_wake(c->loop, &c->task);
}

static void tls_move(struct stage *s, struct loop *to)
{
    struct tls_conn *c = s->tls;

    check(c->receive == NULL && c->send == NULL && !c->rx_busy && !c->tx_busy);
    task_cancel(&c->task);
    loop_conn_move(c->conn, to);
    c->loop = to;
}

bool stage_can_move(const struct stage *s)
{
    const struct tls_conn *c = s->tls;

    return c == NULL || (c->receive == NULL && c->send == NULL && !c->rx_busy && !c->tx_busy);
}

static const struct stage_ops stage_tls = {tls_recv, tls_send, tls_close, tls_move};

/* ---- Kernel TLS ---- */

static void kernel_recv(struct stage *s, struct loop_op *op, void *buf, size_t len)
{
    loop_recv(s->loop, op, s->conn, buf, len);
}

static void kernel_send(struct stage *s, struct loop_op *op, const struct iovec *iov, int iov_count)
{
    s->tls->kernel_bytes += RECORD_MORE;
    for (int i = 0; i < iov_count; i++)
        s->tls->kernel_bytes += iov[i].iov_len;
    loop_send(s->loop, op, s->conn, iov, iov_count);
}

static const struct stage_ops stage_kernel = {kernel_recv, kernel_send, tls_close, tls_move};

static bool session_key(gnutls_session_t session, bool is_read, struct loop_tls_key *out)
{
    gnutls_datum_t mac, iv, key;

    if (gnutls_cipher_get(session) != GNUTLS_CIPHER_AES_128_GCM ||
        gnutls_record_get_state(session, is_read, &mac, &iv, &key, out->sequence) != 0 ||
        iv.size != sizeof(out->iv) || key.size != sizeof(out->key))
        return false;
    memcpy(out->iv, iv.data, iv.size);
    memcpy(out->key, key.data, key.size);
    return true;
}

static bool tls_is_drained(const struct stage *s)
{
    const struct tls_conn *c = s->tls;

    return c->error == 0 && stage_can_move(s) && c->in_begin == c->in_end && c->out_end == 0 &&
           (c->session == NULL || gnutls_record_check_pending(c->session) == 0);
}

static bool tls_export(const struct tls_conn *c, struct loop_tls_key *send,
                       struct loop_tls_key *receive)
{
    if (c->records != NULL)
        return tls_records_export(c->records, send, receive);
    return session_key(c->session, false, send) && session_key(c->session, true, receive);
}

/*
 * Tried once, when the peer's first message is answered: the two sides take turns in the hello, so nothing is
 * buffered then. Most kernels cannot change keys. So the connection is replaced when our key is used up
 * (stage_is_outdated()), or when the peer changes its own.
 */
static bool tls_offload(struct stage *s)
{
    struct tls_conn *c = s->tls;
    struct loop_tls_key send, receive;
    int result = -ENOTSUP;

    c->may_offload = false;
    if (tls_is_drained(s) && tls_export(c, &send, &receive))
        result = loop_conn_offload_tls(c->conn, &send, &receive);
    gnutls_memset(&send, 0, sizeof(send));
    gnutls_memset(&receive, 0, sizeof(receive));
    if (result == 0) {
        s->ops = &stage_kernel;
        tls_release(c);
    } else if (result != -ENOTSUP) {
        c->error = result;
    }
    return result == 0;
}

/* ---- Authentication without encryption ---- */

static void ended_send(struct stage *s, struct loop_op *op, const struct iovec *iov, int iov_count)
{
    loop_send(s->loop, op, s->conn, iov, iov_count);
}

static const struct stage_ops stage_ended = {kernel_recv, ended_send, tls_close, tls_move};

void stage_tls_plan_end(struct stage *s)
{
    s->tls->may_offload = false;
}

bool stage_tls_end(struct stage *s)
{
    struct tls_conn *c = s->tls;

    if (!c->has_ended && tls_is_drained(s)) {
        c->has_ended = true;
        s->ops = &stage_ended;
        if (c->session != NULL)
            gnutls_deinit(c->session);
        c->session = NULL;
        tls_release(c);
    }
    return c->has_ended;
}

/* ---- The start ---- */

int stage_tls_start(struct stage *s, struct net_tls *tls, bool is_server)
{
    struct tls_conn *c = mem_zalloc(sizeof(*c));

    elastic_init(&c->in, IN_SIZE);
    elastic_init(&c->out, OUT_SIZE);
    c->tls = tls;
    c->is_server = is_server;
    c->may_offload = tls->kernel_bytes_max > 0;
    c->credentials = atomic_load(&tls->credentials);
    c->loop = s->loop;
    c->conn = s->conn;
    if (tls_session_create(c) != 0) {
        tls_conn_destroy(c);
        return -ENOMEM;
    }
    gnutls_transport_set_ptr(c->session, c);
    gnutls_transport_set_push_function(c->session, on_push);
    gnutls_transport_set_pull_function(c->session, on_pull);
    gnutls_transport_set_pull_timeout_function(c->session, on_pull_wait);
    task_init(&c->task, tls_step);
    loop_op_init(&c->rx, on_rx);
    loop_op_init(&c->tx, on_tx);
    if (is_server && tls->prepare == NULL)
        c->in.bytes[c->in_end++] = STAGE_TLS_FIRST;
    list_init(&c->link);
    conns_lock(tls);
    list_push(&tls->conns, &c->link);
    conns_unlock(tls);
    s->tls = c;
    s->ops = &stage_tls;
    return 0;
}
