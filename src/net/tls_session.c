/* A connection's GnuTLS session: what it shows, whom it accepts, and what the peer has proven. */

#include "net/tls_internal.h"

#include <gnutls/x509.h>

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
    if (c->tls->prepare != NULL)
        return c->tls->prepare(c->tls->prepare_arg, c->session);
    if (c->is_server)
        gnutls_certificate_server_set_request(c->session, GNUTLS_CERT_REQUIRE);
    gnutls_session_set_verify_function(c->session, on_certificate);
    error = gnutls_priority_set(c->session, c->tls->priority);
    return error != 0 ? error : session_prove(c);
}
