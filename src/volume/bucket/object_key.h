/*
 * Wraps the key of an encrypted S3 object with a master key or a customer's key (RFC 3394). The
 * same two keys always give the same bytes. Gateways encrypt the data (gw/s3/protocol/cipher.h). Pure.
 */

#ifndef VOLUME_BUCKET_OBJECT_KEY_H
#define VOLUME_BUCKET_OBJECT_KEY_H

#include <stdbool.h>
#include <stdint.h>

enum { OBJECT_KEY_SIZE = 32, OBJECT_KEY_WRAPPED = OBJECT_KEY_SIZE + 8 };

struct master_keyring;

void object_key_wrap(const uint8_t with[OBJECT_KEY_SIZE], const uint8_t key[OBJECT_KEY_SIZE],
                     uint8_t wrapped[OBJECT_KEY_WRAPPED]);

/* Both return false if it was wrapped with another key. `ring` may be NULL. */
bool object_key_unwrap(const uint8_t with[OBJECT_KEY_SIZE],
                       const uint8_t wrapped[OBJECT_KEY_WRAPPED], uint8_t key[OBJECT_KEY_SIZE]);
bool object_key_unwrap_any(const struct master_keyring *ring,
                           const uint8_t wrapped[OBJECT_KEY_WRAPPED], uint8_t key[OBJECT_KEY_SIZE]);

#endif /* VOLUME_BUCKET_OBJECT_KEY_H */
