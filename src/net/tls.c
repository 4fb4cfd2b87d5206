/*
 * The TLS stage of a connection (a layer between the socket and the frames: net/stage.h), and
 * struct net_tls, which holds the credentials that all connections share.
 *
 *     SHAKING --both certificates are good--> LEAVING --the handshake is all sent--> OPEN
 *        any  --an error, or the end of the stream--> the same, with `error`; the owner is told
 *
 * The *owner* is the code that sends and receives through the stage. GnuTLS reads from the buffer
 * `in` and writes to the buffer `out`. The socket operation `rx` fills `in`, and `tx` empties
 * `out`. The socket is read only while the owner waits for something, so an idle connection has no
 * operation in flight, and can be moved to another loop.
 *
 * The owner's receive completes with the bytes that are available, and its send when all bytes have
 * been sent. A large send is encrypted and sent piece by piece, so `out` is small. Both buffers
 * shrink when they are little used (net/elastic.h).
 *
 * After the handshake, a session between members of the cluster is handed to kernel TLS, if that is
 * available: see tls_offload().
 */

#include "net/tls.h"

#include <errno.h>
#include <gnutls/gnutls.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "base/pool.h"
#include "io/socket.h"
#include "net/authority.h"
#include "net/elastic.h"
#include "net/keys.h"
#include "net/stage.h"
#include "net/token.h"
#include "net/grant.h"
#include "net/hosts.h"

enum {
    RECORD = 16 << 10, /* plain bytes */
    RECORD_MORE = 512, /* what encryption adds, at most */
    RECORDS = 9,       /* in one send or receive: a frame with 128 KiB of data */
    IN_SIZE = RECORDS * (RECORD + RECORD_MORE),
    OUT_SIZE = IN_SIZE + 4096, /* and a message of the protocol itself */
};

/* AES-GCM is good for 2^24.5 full records under one key (RFC 8446, 5.5). */
#define KEY_BYTES_MAX ((uint64_t)RECORD << 24)

#define PRIORITY                                                                               \
    "NONE:+VERS-TLS1.3:+MAC-ALL:+CTYPE-X509:+GROUP-X25519:+SIGN-ECDSA-SECP256R1-SHA256:+SIGN-" \
    "ECDSA-SHA256:"                                                                            \
    "+AES-128-GCM:+CHACHA20-POLY1305:+ECDHE-PSK"

/* What is shown and accepted at a time. Connections that began with it use it, so it stays until the end. */
struct credentials {
    struct credentials *before;
    uint32_t number;
    uint8_t secret[32]; /* of the authority whose certificate is shown */
    gnutls_certificate_credentials_t certificate;
};

/* What credentials are made from. */
struct sources {
    bool has_seed;
    uint8_t cluster[16], seed[HOST_SEED];
    struct keys keys;
    struct grant grant;
};

struct net_tls {
    struct sources sources; /* only for the thread that changes them */
    struct net_hosts hosts;
    _Atomic(struct credentials *) credentials; /* the newest */
    atomic_uint number_least;                  /* connections with older ones are outdated */
    gnutls_psk_server_credentials_t tokens;
    gnutls_psk_client_credentials_t own_token; /* a joiner's, who has nothing else */
    gnutls_priority_t priority;
    int (*prepare)(void *arg,
                   gnutls_session_t session); /* NULL: members are served, by the above */
    void *prepare_arg;
    bool has_ca, everywhere, is_off;
    uint64_t kernel_bytes_max;
    atomic_bool is_demanded;
    atomic_flag lock; /* for conns: held for a few instructions, when a connection comes or goes */
    struct list conns;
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

enum tls_state { TLS_SHAKING, TLS_LEAVING, TLS_OPEN };

struct tls_conn {
    struct net_tls *tls;
    const struct credentials *credentials; /* NULL: a joiner's */
    struct list link;                      /* tls->conns */
    gnutls_session_t session;
    struct loop *loop;
    struct loop_conn *conn; /* NULL: closed */
    struct task task;
    enum tls_state state;
    int error;
    bool is_over;      /* the peer sends nothing more */
    bool has_received; /* data, so the peer has accepted the handshake */
    bool is_server, may_offload;
    bool has_ended; /* see stage_tls_end() */
    struct stage_peer peer;
    uint64_t kernel_bytes; /* that the kernel has encrypted */

    struct loop_op rx, tx;
    bool rx_busy, rx_came, tx_busy, tx_came;
    struct iovec tx_iov;
    struct elastic in, out;
    uint32_t in_begin, in_end, out_end; /* of out; `tx` has taken tx_iov.iov_len of it */

    /* What the owner waits for; NULL: nothing. */
    struct loop_op *receive, *send;
    uint8_t *receive_buf;
    size_t receive_len, send_at, send_bytes; /* send_at: of the first iovec that is left */
    const struct iovec *send_iov;
    int send_count;
};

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

static ssize_t on_push(gnutls_transport_ptr_t arg, const void *buf, size_t len)
{
    struct tls_conn *c = arg;

    if (len > tls_out_room(c)) {
        gnutls_transport_set_errno(c->session, EAGAIN);
        return -1;
    }
    if (len > c->out.size - c->out_end)
        elastic_resize(&c->out, OUT_SIZE, c->out_end);
    memcpy(c->out.bytes + c->out_end, buf, len);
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
    c->rx_busy = true;
    loop_recv(c->loop, &c->rx, c->conn, c->in.bytes + c->in_end, c->in.size - c->in_end);
}

/* ---- Steps ---- */

static void tls_shake(struct tls_conn *c)
{
    int result = gnutls_handshake(c->session);

    if (result == 0)
        c->state = TLS_LEAVING;
    bool is_refused = result < 0 && gnutls_error_is_fatal(result) != 0;
    if (is_refused)
        gnutls_alert_send_appropriate(c->session, result); /* the peer logs why */
    tls_flush(c);
    if (is_refused && c->error == 0)
        c->error = c->is_over ? -EPIPE : errno_of(result);
    else if (is_again(result) && gnutls_record_get_direction(c->session) == 0)
        tls_fill(c);
}

/* The next record: from the owner's memory, or gathered from several small pieces of it. */
static struct iovec tls_next_record(const struct tls_conn *c, uint8_t gathered[RECORD])
{
    size_t len = 0;

    if (c->send_iov->iov_len - c->send_at >= RECORD || c->send_count == 1) {
        size_t rest = c->send_iov->iov_len - c->send_at;
        return (struct iovec){(uint8_t *)c->send_iov->iov_base + c->send_at,
                              rest < RECORD ? rest : RECORD};
    }
    size_t at = c->send_at;
    for (int i = 0; i < c->send_count && len < RECORD; i++, at = 0) {
        size_t n = c->send_iov[i].iov_len - at;
        if (n >= RECORD)
            break;
        n = n < RECORD - len ? n : RECORD - len;
        memcpy(gathered + len, (const uint8_t *)c->send_iov[i].iov_base + at, n);
        len += n;
    }
    return (struct iovec){gathered, len};
}

static void tls_has_sent(struct tls_conn *c, size_t len)
{
    c->send_bytes += len;
    while (c->send_count > 0 && len >= c->send_iov->iov_len - c->send_at) {
        len -= c->send_iov->iov_len - c->send_at;
        c->send_at = 0;
        c->send_iov++;
        c->send_count--;
    }
    c->send_at += len;
}

static void tls_encrypt(struct tls_conn *c)
{
    uint8_t gathered[RECORD];

    while (c->send_count > 0 && tls_out_room(c) >= RECORD + RECORD_MORE && c->error == 0) {
        struct iovec next = tls_next_record(c, gathered);
        ssize_t result =
            next.iov_len > 0 ? gnutls_record_send(c->session, next.iov_base, next.iov_len) : 0;
        if (result >= 0)
            tls_has_sent(c, (size_t)result);
        else
            c->error = errno_of(result);
    }
    tls_flush(c);
}

static void tls_write(struct tls_conn *c)
{
    tls_encrypt(c);
    if (c->send_count == 0 && !c->tx_busy && c->error == 0)
        tls_end(&c->send, (int64_t)c->send_bytes);
}

/* GnuTLS allocates a buffer for each attempt to read, also for one that finds nothing. */
static bool tls_is_readable(const struct tls_conn *c)
{
    return c->in_begin < c->in_end || c->is_over || gnutls_record_check_pending(c->session) > 0;
}

static void tls_read(struct tls_conn *c)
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
    if (have > 0 || result == 0 || (result == GNUTLS_E_PREMATURE_TERMINATION && c->is_over))
        tls_end(&c->receive, (int64_t)have);
    else if (is_again(result))
        tls_fill(c);
    else
        c->error = errno_of(result);
}

static void tls_destroy(struct tls_conn *c)
{
    if (c->session != NULL)
        gnutls_deinit(c->session);
    elastic_deinit(&c->in);
    elastic_deinit(&c->out);
    free(c);
}

static void tls_free(struct tls_conn *c)
{
    conns_lock(c->tls);
    list_remove(&c->link);
    conns_unlock(c->tls);
    tls_destroy(c);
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
    c->send_iov = iov;
    c->send_count = iov_count;
    c->send_at = 0;
    c->send_bytes = 0;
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
           gnutls_record_check_pending(c->session) == 0;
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
    if (tls_is_drained(s) && session_key(c->session, false, &send) &&
        session_key(c->session, true, &receive))
        result = loop_conn_offload_tls(c->conn, &send, &receive);
    gnutls_memset(&send, 0, sizeof(send));
    gnutls_memset(&receive, 0, sizeof(receive));
    if (result == 0) {
        s->ops = &stage_kernel;
        elastic_deinit(&c->in);
        elastic_deinit(&c->out);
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
        gnutls_deinit(c->session);
        c->session = NULL;
        elastic_deinit(&c->in);
        elastic_deinit(&c->out);
    }
    return c->has_ended;
}

/* ---- The peer's certificate ---- */

/* A self-signed one proves only its key. A bad grant is left to the hello, whose refusal a reset cannot overtake. */
static bool accept_self_signed(struct tls_conn *c, gnutls_x509_crt_t certificate)
{
    struct grant grant = {.len = GRANT_MAX};
    struct grant_terms terms;
    uint8_t issuer[HOST_FINGERPRINT];

    if (gnutls_x509_crt_check_issuer(certificate, certificate) == 0)
        return false;
    if (gnutls_x509_crt_get_subject_unique_id(certificate, (char *)grant.bytes, &grant.len) != 0)
        return true;
    c->peer.has_grant = grant_verify(&grant, c->credentials->secret, loop_wall_ms(c->loop) / 1000,
                                     &terms, issuer) &&
                        net_hosts_has_node(&c->tls->hosts, issuer);
    return true;
}

static bool accept_certificate(struct tls_conn *c, gnutls_x509_crt_t certificate)
{
    size_t size = sizeof(c->peer.key);
    unsigned status;

    if (gnutls_x509_crt_get_key_id(certificate, GNUTLS_KEYID_USE_SHA256, c->peer.key, &size) != 0)
        return false;
    if (!c->tls->has_ca)
        return net_hosts_has_node(&c->tls->hosts, c->peer.key);
    c->peer.is_certified =
        gnutls_certificate_verify_peers2(c->session, &status) == 0 && status == 0;
    return c->peer.is_certified || (c->is_server && accept_self_signed(c, certificate));
}

/* A client runs this before it sends its own certificate, so only a node sees a grant. */
static int on_certificate(gnutls_session_t session)
{
    unsigned count = 0;
    const gnutls_datum_t *chain = gnutls_certificate_get_peers(session, &count);
    gnutls_x509_crt_t certificate;

    if (count == 0 || gnutls_x509_crt_init(&certificate) != 0)
        return GNUTLS_E_CERTIFICATE_ERROR;
    const bool is_accepted = gnutls_x509_crt_import(certificate, chain, GNUTLS_X509_FMT_DER) == 0 &&
                             accept_certificate(gnutls_session_get_ptr(session), certificate);
    gnutls_x509_crt_deinit(certificate);
    return is_accepted ? 0 : GNUTLS_E_CERTIFICATE_ERROR;
}

const struct stage_peer *stage_peer(const struct stage *s)
{
    return s->tls != NULL ? &s->tls->peer : NULL;
}

/* ---- Sessions ---- */

/* A client shows a token. One whose time is over is none. Whether it has been used is looked at when its owner
 * wants to join, which is all that he may do (net/acceptor.c). */
static int on_token(gnutls_session_t session, const char *name, gnutls_datum_t *key)
{
    const struct tls_conn *c = gnutls_session_get_ptr(session);
    uint64_t token = net_token_of_name(name);
    bool is_good = token != 0 && net_token_until(token) >= loop_wall_ms(c->loop) / 1000;

    key->data = is_good ? gnutls_malloc(32) : NULL;
    key->size = 32;
    if (key->data == NULL)
        return -1;
    net_token_secret(token, c->credentials->secret, key->data);
    return 0;
}

bool stage_needs_encryption(const struct stage *s, struct net_tls *tls)
{
    struct loop_addr peer;

    if (tls == NULL)
        return false;
    loop_conn_peer(s->conn, &peer);
    return net_tls_is_due(tls, &peer) && (tls->everywhere || !loop_conn_is_local(s->conn));
}

bool stage_is_encrypted(const struct stage *s)
{
    return s->tls != NULL && !s->tls->has_ended;
}

bool stage_is_bare(const struct stage *s, struct net_tls *tls)
{
    return !stage_is_encrypted(s) && stage_needs_encryption(s, tls);
}

bool stage_is_outdated(const struct stage *s)
{
    return s->tls != NULL && s->tls->credentials != NULL &&
           (s->tls->credentials->number < atomic_load(&s->tls->tls->number_least) ||
            s->tls->kernel_bytes > s->tls->tls->kernel_bytes_max);
}

uint64_t stage_token(const struct stage *s, uint8_t secret[32])
{
    const char *name = s->tls != NULL ? gnutls_psk_server_get_username(s->tls->session) : NULL;
    uint64_t token = name != NULL ? net_token_of_name(name) : 0;

    if (token != 0)
        net_token_secret(token, s->tls->credentials->secret, secret);
    return token;
}

const char *stage_key_name(const struct stage *s)
{
    return s->tls != NULL ? gnutls_psk_server_get_username(s->tls->session) : NULL;
}

static int session_prove(struct tls_conn *c, bool is_server)
{
    const struct net_tls *t = c->tls;

    if (t->own_token != NULL)
        return gnutls_credentials_set(c->session, GNUTLS_CRD_PSK, t->own_token);
    int error =
        gnutls_credentials_set(c->session, GNUTLS_CRD_CERTIFICATE, c->credentials->certificate);
    return error == 0 && is_server ? gnutls_credentials_set(c->session, GNUTLS_CRD_PSK, t->tokens)
                                   : error;
}

static int session_make(struct tls_conn *c, bool is_server)
{
    unsigned flags = GNUTLS_NONBLOCK | GNUTLS_NO_TICKETS | GNUTLS_NO_SIGNAL;
    int error =
        gnutls_init(&c->session,
                    flags | (is_server ? GNUTLS_SERVER : GNUTLS_CLIENT | GNUTLS_FORCE_CLIENT_CERT));

    if (error != 0)
        return error;
    gnutls_session_set_ptr(c->session, c);
    gnutls_transport_set_ptr(c->session, c);
    gnutls_transport_set_push_function(c->session, on_push);
    gnutls_transport_set_pull_function(c->session, on_pull);
    gnutls_transport_set_pull_timeout_function(c->session, on_pull_wait);
    gnutls_handshake_set_timeout(c->session, GNUTLS_INDEFINITE_TIMEOUT); /* the owner has a clock */
    if (c->tls->prepare != NULL)
        return c->tls->prepare(c->tls->prepare_arg, c->session);
    if (is_server)
        gnutls_certificate_server_set_request(c->session, GNUTLS_CERT_REQUIRE);
    gnutls_session_set_verify_function(c->session, on_certificate);
    error = gnutls_priority_set(c->session, c->tls->priority);
    return error != 0 ? error : session_prove(c, is_server);
}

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
    if (session_make(c, is_server) != 0) {
        tls_destroy(c);
        return -ENOMEM;
    }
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

/* ---- What all connections share ---- */

static int accept_authority(struct credentials *c, const uint8_t cluster[16],
                            const uint8_t secret[32])
{
    struct authority authority;
    int result = authority_make(cluster, secret, &authority);

    if (result == 0 &&
        gnutls_certificate_set_x509_trust(c->certificate, &authority.certificate, 1) != 1)
        result = -ENOMEM;
    authority_free(&authority);
    return result;
}

static int show_certificate(struct credentials *c, const struct sources *from, bool has_ca)
{
    const struct authority_leaf leaf = {.name = "Skerry member",
                                        .seed = from->has_seed ? from->seed : NULL,
                                        .grant = {from->grant.bytes, from->grant.len}};
    struct authority authority = {NULL, NULL}, own = {NULL, NULL};
    int result = has_ca ? authority_make(from->cluster, c->secret, &authority) : 0;

    if (result == 0)
        result = authority_write(has_ca ? &authority : NULL, &leaf, &own);
    if (result == 0 &&
        gnutls_certificate_set_x509_key(c->certificate, &own.certificate, 1, own.key) < 0)
        result = -ENOMEM;
    authority_free(&own);
    authority_free(&authority);
    return result;
}

static void credentials_free(struct credentials *c)
{
    if (c->certificate != NULL)
        gnutls_certificate_free_credentials(c->certificate);
    gnutls_memset(c->secret, 0, sizeof(c->secret));
    free(c);
}

static int credentials_renew(struct net_tls *t, const struct sources *from)
{
    struct credentials *before = atomic_load(&t->credentials), *c = mem_zalloc(sizeof(*c));
    const uint8_t *other = keys_other(&from->keys);

    c->before = before;
    c->number = before != NULL ? before->number + 1 : 1;
    memcpy(c->secret, keys_shown(&from->keys), sizeof(c->secret));
    int result = gnutls_certificate_allocate_credentials(&c->certificate) == 0 ? 0 : -ENOMEM;
    if (result == 0 && t->has_ca)
        result = accept_authority(c, from->cluster, c->secret);
    if (result == 0 && other != NULL)
        result = accept_authority(c, from->cluster, other);
    if (result == 0)
        result = show_certificate(c, from, t->has_ca);
    if (result < 0) {
        credentials_free(c);
        return result;
    }
    /* A clock that is wrong must cost no connection; and nobody else's certificates are trusted. */
    gnutls_certificate_set_verify_flags(c->certificate,
                                        GNUTLS_VERIFY_DISABLE_TIME_CHECKS |
                                            GNUTLS_VERIFY_DISABLE_TRUSTED_TIME_CHECKS);
    t->sources = *from;
    atomic_store(&t->credentials, c);
    if (other == NULL)
        atomic_store(&t->number_least, c->number);
    return 0;
}

int net_tls_set_keys(struct net_tls *t, const uint8_t cluster[16], const struct keys *keys)
{
    struct sources from = t->sources;

    memcpy(from.cluster, cluster, sizeof(from.cluster));
    from.keys = *keys;
    return credentials_renew(t, &from);
}

int net_tls_set_host_key(struct net_tls *t, const uint8_t seed[32])
{
    struct sources from = t->sources;
    uint8_t key[HOST_FINGERPRINT];

    if (from.has_seed && memcmp(from.seed, seed, sizeof(from.seed)) == 0)
        return 0;
    from.has_seed = true;
    memcpy(from.seed, seed, sizeof(from.seed));
    const int result = credentials_renew(t, &from);
    host_key_fingerprint(seed, key);
    if (result == 0)
        net_hosts_set_own(&t->hosts, key);
    return result;
}

struct net_hosts *net_tls_hosts(struct net_tls *t)
{
    return &t->hosts;
}

bool net_tls_has_ca(const struct net_tls *t)
{
    return t->has_ca;
}

bool net_tls_proves_key(const struct net_tls *t)
{
    return t != NULL && t->hosts.uses_key;
}

int net_tls_create_host(const uint8_t seed[32], const struct grant *grant, struct net_tls **out)
{
    struct net_tls *t = mem_zalloc(sizeof(*t));

    t->everywhere = true;
    t->is_demanded = true;
    t->kernel_bytes_max = KEY_BYTES_MAX;
    list_init(&t->conns);
    if (grant != NULL)
        t->sources.grant = *grant;
    const int result = gnutls_priority_init(&t->priority, PRIORITY, NULL) == 0
                           ? net_tls_set_host_key(t, seed)
                           : -ENOTSUP;
    if (result < 0)
        net_tls_destroy(t);
    *out = result == 0 ? t : NULL;
    return result;
}

int net_tls_create(const uint8_t cluster[16], const uint8_t secret[32], bool everywhere,
                   struct net_tls **out)
{
    struct net_tls *t = mem_zalloc(sizeof(*t)); /* lock: clear */
    struct keys keys;

    t->has_ca = true;
    t->everywhere = everywhere;
    t->kernel_bytes_max = KEY_BYTES_MAX;
    list_init(&t->conns);
    keys_init(&keys, secret);
    int result = net_tls_set_keys(t, cluster, &keys);
    gnutls_memset(&keys, 0, sizeof(keys));
    if (result == 0 && gnutls_psk_allocate_server_credentials(&t->tokens) != 0)
        result = -ENOMEM;
    if (result == 0)
        gnutls_psk_set_server_credentials_function(t->tokens, on_token);
    if (result == 0 && gnutls_priority_init(&t->priority, PRIORITY, NULL) != 0)
        result = -ENOTSUP;
    if (result < 0) {
        net_tls_destroy(t);
        t = NULL;
    }
    *out = t;
    return result;
}

int net_tls_create_joiner(uint64_t token, const uint8_t token_secret[32], struct net_tls **out)
{
    struct net_tls *t = mem_zalloc(sizeof(*t));
    char name[NET_TOKEN_NAME];
    uint8_t copy[32];
    const gnutls_datum_t key = {copy, sizeof(copy)};

    t->everywhere = true;
    t->is_demanded = true;
    list_init(&t->conns);
    net_token_name(token, name);
    memcpy(copy, token_secret, sizeof(copy));
    *out = t;
    if (gnutls_psk_allocate_client_credentials(&t->own_token) == 0 &&
        gnutls_psk_set_client_credentials(t->own_token, name, &key, GNUTLS_PSK_KEY_RAW) == 0 &&
        gnutls_priority_init(&t->priority, PRIORITY, NULL) == 0)
        return 0;
    net_tls_destroy(t);
    *out = NULL;
    return -ENOMEM;
}

void *net_tls_server_arg(gnutls_session_t session)
{
    const struct tls_conn *c = gnutls_session_get_ptr(session);

    return c->tls->prepare_arg;
}

struct net_tls *net_tls_create_server(int (*prepare)(void *arg, gnutls_session_t session),
                                      void *arg)
{
    struct net_tls *t = mem_zalloc(sizeof(*t));

    t->prepare = prepare;
    t->prepare_arg = arg;
    list_init(&t->conns);
    return t;
}

void net_tls_destroy(struct net_tls *t)
{
    struct list *link;

    if (t == NULL)
        return;
    while ((link = list_pop(&t->conns)) != NULL)
        tls_destroy(container_of(link, struct tls_conn, link));
    if (t->priority != NULL)
        gnutls_priority_deinit(t->priority);
    for (struct credentials *c = atomic_load(&t->credentials), *before; c != NULL; c = before) {
        before = c->before;
        credentials_free(c);
    }
    if (t->tokens != NULL)
        gnutls_psk_free_server_credentials(t->tokens);
    if (t->own_token != NULL)
        gnutls_psk_free_client_credentials(t->own_token);
    net_hosts_deinit(&t->hosts);
    gnutls_memset(&t->sources, 0, sizeof(t->sources));
    free(t);
}

void net_tls_limit_kernel(struct net_tls *t, uint64_t bytes_max)
{
    t->kernel_bytes_max = bytes_max;
}

void net_tls_turn_off(struct net_tls *t)
{
    t->is_off = true;
}

bool net_tls_is_off(const struct net_tls *t)
{
    return t == NULL || t->is_off;
}

void net_tls_demand(struct net_tls *t)
{
    if (!net_tls_is_off(t) && !atomic_exchange(&t->is_demanded, true))
        log_info("net", "connections to other hosts are encrypted from now on");
}

bool net_tls_is_due(struct net_tls *t, const struct loop_addr *peer)
{
    return t != NULL && atomic_load(&t->is_demanded) &&
           (t->everywhere || !loop_addr_is_loopback(peer));
}
