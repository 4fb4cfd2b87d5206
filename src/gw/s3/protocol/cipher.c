#include "gw/s3/protocol/cipher.h"

#include <gnutls/crypto.h>
#include <nettle/aes.h>
#include <nettle/ctr.h>
#include <nettle/nettle-meta.h>

#include "base/check.h"
#include "volume/bucket/object_key.h"

static_assert(S3_CIPHER_STORED == 1 + OBJECT_KEY_WRAPPED, "owners rewrap what is stored");

void s3_cipher_generate(struct s3_cipher *c)
{
    check(gnutls_rnd(GNUTLS_RND_KEY, c->key, sizeof(c->key)) == 0);
}

uint64_t s3_cipher_nonce(void)
{
    uint64_t nonce = 0;

    while (nonce == 0)
        check(gnutls_rnd(GNUTLS_RND_NONCE, &nonce, sizeof(nonce)) == 0);
    return nonce;
}

void s3_cipher_wrap(struct s3_cipher *c, enum s3_cipher_mode mode,
                    const uint8_t with[S3_CIPHER_KEY])
{
    c->stored[0] = (uint8_t)mode;
    object_key_wrap(with, c->key, c->stored + 1);
}

void s3_cipher_load(struct s3_cipher *c, struct slice stored)
{
    *c = (struct s3_cipher){0};
    if (stored.len > 0)
        memcpy(c->stored, stored.base,
               stored.len < sizeof(c->stored) ? stored.len : sizeof(c->stored));
}

bool s3_cipher_unwrap(struct s3_cipher *c, const uint8_t with[S3_CIPHER_KEY])
{
    return object_key_unwrap(with, c->stored + 1, c->key);
}

bool s3_cipher_unwrap_any(struct s3_cipher *c, const struct master_keyring *ring)
{
    return object_key_unwrap_any(ring, c->stored + 1, c->key);
}

void s3_cipher_apply(const struct s3_cipher *c, uint64_t nonce, uint64_t offset, uint8_t *data,
                     size_t len)
{
    uint8_t counter[AES_BLOCK_SIZE], stream[AES_BLOCK_SIZE] = {0};
    struct aes256_ctx aes;

    if (s3_cipher_mode(c) == S3_PLAIN)
        return;
    memcpy(counter, (uint64_t[]){htobe64(nonce), htobe64(offset / AES_BLOCK_SIZE)},
           sizeof(counter));
    aes256_set_encrypt_key(&aes, c->key);
    ctr_crypt(&aes, nettle_aes256.encrypt, AES_BLOCK_SIZE, counter, sizeof(stream), stream, stream);
    for (size_t i = offset % AES_BLOCK_SIZE; i < AES_BLOCK_SIZE && len > 0; i++, len--)
        *data++ ^= stream[i];
    ctr_crypt(&aes, nettle_aes256.encrypt, AES_BLOCK_SIZE, counter, len, data, data);
}
