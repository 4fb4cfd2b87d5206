/* A peer that seals whatever it is given, valid or not, with AES-128-GCM. It shares no code with net/tls_record.c. */

#ifndef TESTS_UNIT_NET_FORGE_H
#define TESTS_UNIT_NET_FORGE_H

#include <gnutls/crypto.h>
#include <string.h>

#include "base/check.h"
#include "net/tls_record.h"

enum { FORGE_EXTRA = 5 + 16 };

/* `info` is an HkdfLabel, whose last zero is that of the string. */
#define FORGE_EXPAND(traffic, info, out)                                                  \
    check(gnutls_hkdf_expand(GNUTLS_MAC_SHA256, &(gnutls_datum_t){(traffic)->secret, 32}, \
                             &(gnutls_datum_t){(uint8_t[]){info}, sizeof(info)}, out,     \
                             sizeof(out)) == 0)

static inline void forge_update(struct tls_traffic *t)
{
    uint8_t next[32];

    FORGE_EXPAND(t, "\0\040\021tls13 traffic upd", next);
    memcpy(t->secret, next, sizeof(next));
    t->sequence = 0;
}

/* `plain` includes the content type and padding. Returns the record's length. */
static inline size_t forge_seal(struct tls_traffic *t, const void *plain, size_t len, uint8_t *wire)
{
    uint8_t key[16], nonce[12];
    size_t sealed = len + 16;
    gnutls_aead_cipher_hd_t cipher;

    FORGE_EXPAND(t, "\0\020\011tls13 key", key);
    FORGE_EXPAND(t, "\0\014\010tls13 iv", nonce);
    for (uint64_t i = 11, n = t->sequence++; n > 0; i--, n >>= 8)
        nonce[i] ^= (uint8_t)n;
    memcpy(wire, (uint8_t[]){23, 3, 3, (uint8_t)(sealed >> 8), (uint8_t)sealed}, 5);
    check(gnutls_aead_cipher_init(&cipher, GNUTLS_CIPHER_AES_128_GCM, &(gnutls_datum_t){key, 16}) ==
          0);
    check(gnutls_aead_cipher_encrypt(cipher, nonce, 12, wire, 5, 16, plain, len, wire + 5,
                                     &sealed) == 0);
    gnutls_aead_cipher_deinit(cipher);
    return 5 + sealed;
}

/* Its secrets are zeros in both directions. */
static inline struct tls_records *forge_receiver(bool is_server)
{
    struct tls_records *r =
        tls_records_create(&(struct tls_records_config){.cipher = GNUTLS_CIPHER_AES_128_GCM,
                                                        .is_server = is_server,
                                                        .key_bytes_max = TLS_KEY_BYTES_MAX});

    check(r != NULL);
    return r;
}

#endif /* TESTS_UNIT_NET_FORGE_H */
