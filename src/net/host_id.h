/*
 * Host IDs, and the fingerprints of host keys. A *host* is a machine with its own key: a node, or a
 * client host, which maps images but runs no node.
 */

#ifndef NET_HOST_ID_H
#define NET_HOST_ID_H

#include <stdbool.h>
#include <stdint.h>
#include <string.h>

enum {
    HOST_CLIENT_BASE = 1 << 24, /* a node's host ID is its node ID. No ID is ever reused */
    HOST_FINGERPRINT = 32,      /* SHA-256 of a public key */
    HOST_FINGERPRINT_TEXT = 2 * HOST_FINGERPRINT + 1,
    HOST_SCOPE_MAX = 61, /* of a client host's pool or prefix, with the terminator */
};

static inline bool host_is_client(uint32_t host)
{
    return host >= HOST_CLIENT_BASE;
}

static inline bool fingerprint_equal(const uint8_t *a, const uint8_t *b)
{
    return memcmp(a, b, HOST_FINGERPRINT) == 0;
}

static inline bool fingerprint_is_set(const uint8_t *fingerprint)
{
    static const uint8_t none[HOST_FINGERPRINT];

    return !fingerprint_equal(fingerprint, none);
}

#endif /* NET_HOST_ID_H */
