/*
 * The cluster's certificate authority (CA). Its private key is derived from the cluster's secret,
 * so every node has that key, and issues its own certificates when it starts. No certificate is
 * requested, stored, renewed or lost, and a cluster that was created before there were certificates
 * gets them without any migration.
 *
 * So a certificate proves only that its issuer knew the cluster's secret. The node is identified by
 * the key in the certificate (net/trust.h).
 */

#ifndef NET_AUTHORITY_H
#define NET_AUTHORITY_H

#include <gnutls/x509.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/bytes.h"

struct authority {
    gnutls_x509_privkey_t key;
    gnutls_x509_crt_t certificate;
};

/* 0 or -errno. */
int authority_make(const uint8_t cluster[16], const uint8_t secret[32], struct authority *out);
void authority_free(struct authority *a);

/* The P-256 key that follows from a host's seed. 0, or an error of GnuTLS. */
int authority_host_key(const uint8_t seed[32], gnutls_x509_privkey_t key);

/* A key, and a certificate for it: self-signed if `a` is NULL. `out` is freed like an authority. */
struct authority_leaf {
    const char *name;
    const char *const
        *hosts; /* names and addresses of a server that others than members visit, or NULL */
    uint32_t hosts_count;
    uint64_t since_s, until_s; /* 0: always */
    const uint8_t *seed;       /* of a host key; NULL: a random key */
    struct slice grant;        /* a joiner's (net/grant.h), as the subject's unique ID */
};
int authority_write(const struct authority *a, const struct authority_leaf *leaf,
                    struct authority *out);

/* As text (PEM), from malloc(). NULL: no memory. */
char *authority_text(const struct authority *a);
char *authority_key_text(const struct authority *a);

#endif /* NET_AUTHORITY_H */
