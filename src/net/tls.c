/* struct net_tls: the credentials and settings that all connections share. */

#include "net/tls_internal.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "base/pool.h"
#include "net/authority.h"
#include "net/token.h"

#define PRIORITY                                                                               \
    "NONE:+VERS-TLS1.3:+MAC-ALL:+CTYPE-X509:+GROUP-X25519:+SIGN-ECDSA-SECP256R1-SHA256:+SIGN-" \
    "ECDSA-SHA256:"                                                                            \
    "+AES-128-GCM:+CHACHA20-POLY1305:+ECDHE-PSK"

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

static struct net_tls *tls_allocate(void)
{
    struct net_tls *t = mem_zalloc(sizeof(*t)); /* lock: clear */

    t->records_bytes_max = TLS_KEY_BYTES_MAX;
    list_init(&t->conns);
    return t;
}

int net_tls_create_host(const uint8_t seed[32], const struct grant *grant, struct net_tls **out)
{
    struct net_tls *t = tls_allocate();

    t->everywhere = true;
    t->is_demanded = true;
    t->kernel_bytes_max = TLS_KEY_BYTES_MAX;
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
    struct net_tls *t = tls_allocate();
    struct keys keys;

    t->has_ca = true;
    t->everywhere = everywhere;
    t->kernel_bytes_max = TLS_KEY_BYTES_MAX;
    keys_init(&keys, secret);
    int result = net_tls_set_keys(t, cluster, &keys);
    gnutls_memset(&keys, 0, sizeof(keys));
    if (result == 0 && gnutls_psk_allocate_server_credentials(&t->tokens) != 0)
        result = -ENOMEM;
    if (result == 0)
        gnutls_psk_set_server_credentials_function(t->tokens, tls_session_on_token);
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
    struct net_tls *t = tls_allocate();
    char name[NET_TOKEN_NAME];
    uint8_t copy[32];
    const gnutls_datum_t key = {copy, sizeof(copy)};

    t->everywhere = true;
    t->is_demanded = true;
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
    struct net_tls *t = tls_allocate();

    t->prepare = prepare;
    t->prepare_arg = arg;
    return t;
}

void net_tls_destroy(struct net_tls *t)
{
    struct list *link;

    if (t == NULL)
        return;
    while ((link = list_pop(&t->conns)) != NULL)
        tls_conn_destroy(container_of(link, struct tls_conn, link));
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

void net_tls_limit_records(struct net_tls *t, uint64_t bytes_max)
{
    t->records_bytes_max = bytes_max;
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
