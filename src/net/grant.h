/*
 * A grant is the signed part of a join token: a node's permission to join, as a node or as a client host.
 *
 *   0  "SKG1"     4  u64 token number     12  u8 flags: 1 client, 2 read-only
 *   13 u8 length and the pool, u8 length and the prefix
 *   …  the issuer's public key[64]
 *   …  the first 16 bytes of an HMAC-SHA256 of all that, under the CA's secret
 *   …  the issuer's signature of all that (DER), to the end
 *
 * A node can thus make a grant offline. The grant becomes invalid when its issuer is removed or the
 * CA is rotated. It is a bearer credential: whoever has it can use it.
 */

#ifndef NET_GRANT_H
#define NET_GRANT_H

#include "net/host_key.h"

enum {
    GRANT_MAX = 13 + 2 * HOST_SCOPE_MAX + HOST_PUBLIC_KEY + 16 + HOST_SIGNATURE_MAX,
    GRANT_JOINER = 1, /* the endpoint ID of whoever shows one. As a token number, it has expired */
};

struct grant_terms {
    uint64_t token; /* net/token.h; 0: it never expires, and may be used again */
    bool is_client, read_only;
    char pool[HOST_SCOPE_MAX], prefix[HOST_SCOPE_MAX];
};

struct grant {
    size_t len; /* 0: there is none */
    uint8_t bytes[GRANT_MAX];
};

void grant_make(const struct grant_terms *terms, const uint8_t seed[HOST_SEED],
                const uint8_t ca_secret[32], struct grant *out);

/* What it claims. False: it is malformed. */
bool grant_read(const struct grant *g, struct grant_terms *out);

/* Is it authentic and unexpired? The caller checks that `issuer` is a node's key. */
bool grant_verify(const struct grant *g, const uint8_t ca_secret[32], uint64_t now_s,
                  struct grant_terms *out, uint8_t issuer[HOST_FINGERPRINT]);

#endif /* NET_GRANT_H */
