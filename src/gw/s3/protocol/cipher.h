/*
 * Server-side encryption of S3 objects. Pure, except that new keys are random.
 *
 * Each object has its own random key. Its data is stored in *contents*, each written by one upload
 * or part, and is encrypted with AES-256-CTR. The counter block is a nonce (u64) and the index of
 * the 16-byte block in its content (u64), both big-endian. Every content has a random nonce, so the
 * parts of an upload share no key stream; data that is stored inline in a database row has nonce 0.
 * Encryption changes no size or offset. The OSDs' checksums detect damage.
 *
 * Stored with the object: u8 mode, then its key, wrapped (RFC 3394) with the cluster's master key
 * or the customer's key.
 */

#ifndef GW_S3_CIPHER_H
#define GW_S3_CIPHER_H

#include <stdbool.h>

#include "base/bytes.h"

enum s3_cipher_mode { S3_PLAIN, S3_SSE_S3, S3_SSE_C };
enum { S3_CIPHER_KEY = 32, S3_CIPHER_STORED = 1 + S3_CIPHER_KEY + 8 };

struct s3_cipher {
    uint8_t key[S3_CIPHER_KEY];
    uint8_t stored[S3_CIPHER_STORED]; /* all zero: plain */
};

static inline enum s3_cipher_mode s3_cipher_mode(const struct s3_cipher *c)
{
    return (enum s3_cipher_mode)c->stored[0];
}

void s3_cipher_generate(struct s3_cipher *c);
uint64_t s3_cipher_nonce(void); /* never 0 */

void s3_cipher_wrap(struct s3_cipher *c, enum s3_cipher_mode mode,
                    const uint8_t with[S3_CIPHER_KEY]);
void s3_cipher_load(struct s3_cipher *c, struct slice stored);
bool s3_cipher_unwrap(struct s3_cipher *c,
                      const uint8_t with[S3_CIPHER_KEY]); /* false: wrong key */
struct master_keyring;
bool s3_cipher_unwrap_any(struct s3_cipher *c, const struct master_keyring *ring); /* may be NULL */

/* Encrypts or decrypts in place the bytes at `offset` of a content. Does nothing if it is plain. */
void s3_cipher_apply(const struct s3_cipher *c, uint64_t nonce, uint64_t offset, uint8_t *data,
                     size_t len);

#endif /* GW_S3_CIPHER_H */
