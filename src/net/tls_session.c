/* A connection's GnuTLS session: what it shows, whom it accepts, what the peer has proven, and the keys that it hands over. */

#include "net/tls_internal.h"

#include <endian.h>
#include <gnutls/x509.h>
#include <string.h>

#include "base/mutant.h"
#include "base/pool.h"
#include "io/socket.h"
#include "net/token.h"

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

/* ---- Handing over the keys ---- */

static int on_secret(gnutls_session_t session, gnutls_record_encryption_level_t level,
                     const void *receive, const void *send, size_t size)
{
    struct tls_conn *c = gnutls_session_get_ptr(session);

    if (level != GNUTLS_ENCRYPTION_LEVEL_APPLICATION || c->state != TLS_SHAKING ||
        size > TLS_SECRET_MAX)
        return 0;
    c->has_receive_secret |= receive != NULL;
    c->has_send_secret |= send != NULL;
    if (receive != NULL)
        memcpy(c->keys.receive.secret, receive, size);
    if (send != NULL)
        memcpy(c->keys.send.secret, send, size);
    return 0;
}

/* A limit in the second extension counts the content type too (RFC 8449). */
static int on_extension(void *arg, unsigned type, const unsigned char *data, unsigned size)
{
    enum { MAX_FRAGMENT_LENGTH = 1, RECORD_SIZE_LIMIT = 28 };
    struct tls_conn *c = arg;

    if (type == MAX_FRAGMENT_LENGTH ||
        (type == RECORD_SIZE_LIMIT && (size != 2 || (data[0] << 8 | data[1]) <= TLS_CONTENT_MAX)))
        c->wants_short_records = true;
    return 0;
}

/* GnuTLS does not tell how long its records may be. Only clients limit that, since every server is ours. */
static int on_client_hello(gnutls_session_t session, unsigned type, unsigned when,
                           unsigned is_incoming, const gnutls_datum_t *message)
{
    struct tls_conn *c = gnutls_session_get_ptr(session);

    (void)type;
    (void)when;
    if (is_incoming &&
        gnutls_ext_raw_parse(c, on_extension, message, GNUTLS_EXT_RAW_FLAG_TLS_CLIENT_HELLO) < 0)
        c->wants_short_records = true; /* for all we know */
    return 0;
}

static bool session_sequence(gnutls_session_t session, bool is_read, uint64_t *out)
{
    uint64_t sequence = 0;
    const int error =
        gnutls_record_get_state(session, is_read, NULL, NULL, NULL, (uint8_t *)&sequence);

    *out = be64toh(sequence);
    return error == 0;
}

/* A missing secret would be all zeros, and two of our own peers would not even notice. */
static bool session_can_hand_over(const struct tls_conn *c)
{
    return c->tls->records_bytes_max > 0 &&
           ((c->has_send_secret && c->has_receive_secret) || !RULE(both_secrets)) &&
           gnutls_protocol_get_version(c->session) == GNUTLS_TLS1_3 &&
           (!c->wants_short_records || !RULE(short_records)) &&
           gnutls_record_check_pending(c->session) == 0;
}

/* GnuTLS pulls no byte beyond the record that it needs, so what has followed the handshake is still in `in`. */
void tls_session_hand_over(struct tls_conn *c)
{
    c->keys.cipher = gnutls_cipher_get(c->session);
    c->keys.is_server = c->is_server;
    c->keys.key_bytes_max = c->tls->records_bytes_max;
    if (session_can_hand_over(c) && session_sequence(c->session, false, &c->keys.send.sequence) &&
        session_sequence(c->session, true, &c->keys.receive.sequence))
        c->records = tls_records_create(&c->keys);
    gnutls_memset(&c->keys, 0, sizeof(c->keys));
    if (c->records == NULL)
        return;
    const char *name = gnutls_psk_server_get_username(c->session);
    if (name != NULL)
        c->key_name = mem_strdup(name);
    gnutls_deinit(c->session);
    c->session = NULL;
}

/* ---- Sessions ---- */

/* A client shows a token. One whose time is over is none. Whether it has been used is looked at when its owner
 * wants to join, which is all that he may do (net/acceptor.c). */
int tls_session_on_token(gnutls_session_t session, const char *name, gnutls_datum_t *key)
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
    const char *name = stage_key_name(s);
    uint64_t token = name != NULL ? net_token_of_name(name) : 0;

    if (token != 0)
        net_token_secret(token, s->tls->credentials->secret, secret);
    return token;
}

const char *stage_key_name(const struct stage *s)
{
    if (s->tls == NULL)
        return NULL;
    return s->tls->session != NULL ? gnutls_psk_server_get_username(s->tls->session)
                                   : s->tls->key_name;
}

static int session_prove(struct tls_conn *c)
{
    const struct net_tls *t = c->tls;

    if (t->own_token != NULL)
        return gnutls_credentials_set(c->session, GNUTLS_CRD_PSK, t->own_token);
    int error =
        gnutls_credentials_set(c->session, GNUTLS_CRD_CERTIFICATE, c->credentials->certificate);
    return error == 0 && c->is_server
               ? gnutls_credentials_set(c->session, GNUTLS_CRD_PSK, t->tokens)
               : error;
}

int tls_session_create(struct tls_conn *c)
{
    unsigned flags = GNUTLS_NONBLOCK | GNUTLS_NO_TICKETS | GNUTLS_NO_SIGNAL;
    int error =
        gnutls_init(&c->session, flags | (c->is_server ? GNUTLS_SERVER
                                                       : GNUTLS_CLIENT | GNUTLS_FORCE_CLIENT_CERT));

    if (error != 0)
        return error;
    gnutls_session_set_ptr(c->session, c);
    gnutls_handshake_set_timeout(c->session, GNUTLS_INDEFINITE_TIMEOUT); /* the owner has a clock */
    gnutls_handshake_set_secret_function(c->session, on_secret);
    gnutls_handshake_set_hook_function(c->session, GNUTLS_HANDSHAKE_CLIENT_HELLO, GNUTLS_HOOK_PRE,
                                       on_client_hello);
    if (c->tls->prepare != NULL)
        return c->tls->prepare(c->tls->prepare_arg, c->session);
    if (c->is_server)
        gnutls_certificate_server_set_request(c->session, GNUTLS_CERT_REQUIRE);
    gnutls_session_set_verify_function(c->session, on_certificate);
    error = gnutls_priority_set(c->session, c->tls->priority);
    return error != 0 ? error : session_prove(c);
}
