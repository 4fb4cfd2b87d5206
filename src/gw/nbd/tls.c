#include "gw/nbd/tls.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "base/pool.h"
#include "gw/certificate.h"
#include "gw/nbd/keys.h"
#include "net/tls.h"

/* A key goes with a hash of 256 bits, and so only with these ciphers. */
#define WITH_KEYS                                                   \
    "NONE:+VERS-TLS1.3:+MAC-ALL:+GROUP-ALL:+SIGN-ALL:+AES-128-GCM:" \
    "+CHACHA20-POLY1305:+ECDHE-PSK:+DHE-PSK"
#define WITH_CERTIFICATE "SECURE128:-VERS-ALL:+VERS-TLS1.3:+VERS-TLS1.2"

struct nbd_tls {
    struct net_tls *sessions;
    gnutls_priority_t priority;
    const char *keys_file;
    gnutls_psk_server_credentials_t keys; /* NULL: … */
    gnutls_certificate_credentials_t certificate;
};

/* 1: there is no such client. GnuTLS then goes on with a random key, so that nobody learns of names. */
static int find_key(gnutls_session_t session, const gnutls_datum_t *shown, gnutls_datum_t *out)
{
    const struct nbd_tls *t = net_tls_server_arg(session);
    struct nbd_key key;
    char name[256], why[512];

    /* With a zero in it, the name would find a key here, and no rule about that key later. */
    if (shown->size == 0 || shown->size >= sizeof(name) ||
        memchr(shown->data, 0, shown->size) != NULL)
        return 1;
    memcpy(name, shown->data, shown->size);
    name[shown->size] = '\0';
    if (nbd_keys_read(t->keys_file, name, &key, why, sizeof(why)) < 0 && key.len == 0)
        log_warn("nbd", "there is no key for a client: %s", why);
    if (key.len == 0)
        return 1;
    *out = (gnutls_datum_t){gnutls_malloc(key.len), (unsigned)key.len};
    if (out->data != NULL)
        memcpy(out->data, key.bytes, key.len);
    explicit_bzero(&key, sizeof(key));
    return out->data != NULL ? 0 : -1;
}

static int prepare(void *arg, gnutls_session_t session)
{
    const struct nbd_tls *t = arg;
    const int error = gnutls_priority_set(session, t->priority);

    if (error != 0)
        return error;
    if (t->keys != NULL)
        return gnutls_credentials_set(session, GNUTLS_CRD_PSK, t->keys);
    return gnutls_credentials_set(session, GNUTLS_CRD_CERTIFICATE, t->certificate);
}

static int tls_init(struct nbd_tls *t, const char *keys_file)
{
    if (gnutls_priority_init(&t->priority, keys_file != NULL ? WITH_KEYS : WITH_CERTIFICATE,
                             NULL) != 0)
        return -ENOTSUP;
    if (keys_file == NULL) {
        if (gnutls_certificate_allocate_credentials(&t->certificate) != 0)
            return -ENOMEM;
        certificate_show(t->certificate);
        return 0;
    }
    if (gnutls_psk_allocate_server_credentials(&t->keys) != 0)
        return -ENOMEM;
    t->keys_file = keys_file;
    gnutls_psk_set_server_credentials_function2(t->keys, find_key);
    return 0;
}

int nbd_tls_open(const char *keys_file, struct nbd_tls **out)
{
    struct nbd_tls *t = mem_zalloc(sizeof(*t));
    const int result = tls_init(t, keys_file);

    t->sessions = net_tls_create_server(prepare, t);
    if (result < 0) {
        nbd_tls_close(t);
        t = NULL;
    }
    *out = t;
    return result;
}

void nbd_tls_close(struct nbd_tls *t)
{
    if (t == NULL)
        return;
    net_tls_destroy(t->sessions);
    if (t->keys != NULL)
        gnutls_psk_free_server_credentials(t->keys);
    if (t->certificate != NULL)
        gnutls_certificate_free_credentials(t->certificate);
    if (t->priority != NULL)
        gnutls_priority_deinit(t->priority);
    free(t);
}

struct net_tls *nbd_tls_sessions(struct nbd_tls *t)
{
    return t->sessions;
}
