/*
 * Single-use join tokens. A token is a number, and a secret that is derived from that number and
 * the cluster's secret. So a node creates a token without asking any other, and every node can
 * compute a token's secret from its number.
 *
 * The joining node uses the token's secret in place of a certificate, as a pre-shared key of TLS
 * 1.3, and as the secret of its HELLO. So the joiner and the cluster authenticate each other, and
 * the joiner can do nothing but join. Used and revoked tokens are kept in the cluster's state until
 * they expire.
 */

#ifndef NET_TOKEN_H
#define NET_TOKEN_H

#include <stdint.h>

enum { NET_TOKEN_NAME = 17 }; /* with the terminator */

/* Until when it is good, in seconds since 1970, and three random bytes. 0 is no token. */
static inline uint64_t net_token_make(uint32_t until_s, const uint8_t random[3])
{
    return (uint64_t)until_s << 24 | (uint64_t)random[0] << 16 | (uint64_t)random[1] << 8 |
           random[2];
}

static inline uint32_t net_token_until(uint64_t token)
{
    return (uint32_t)(token >> 24);
}

void net_token_secret(uint64_t token, const uint8_t cluster_secret[32], uint8_t out[32]);

/* As TLS says it. 0: it is none. */
void net_token_name(uint64_t token, char dst[NET_TOKEN_NAME]);
uint64_t net_token_of_name(const char *name);

#endif /* NET_TOKEN_H */
