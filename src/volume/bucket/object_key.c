#include "volume/bucket/object_key.h"

#include <nettle/aes.h>
#include <nettle/nist-keywrap.h>

#include "meta/master_key.h"

static_assert((int)MASTER_KEY_SIZE == (int)OBJECT_KEY_SIZE, "both are keys of AES-256");

static const uint8_t wrap_iv[8] = {0xa6, 0xa6, 0xa6, 0xa6, 0xa6, 0xa6, 0xa6, 0xa6};

void object_key_wrap(const uint8_t with[OBJECT_KEY_SIZE], const uint8_t key[OBJECT_KEY_SIZE],
                     uint8_t wrapped[OBJECT_KEY_WRAPPED])
{
    struct aes256_ctx aes;

    aes256_set_encrypt_key(&aes, with);
    aes256_keywrap(&aes, wrap_iv, OBJECT_KEY_WRAPPED, wrapped, key);
}

bool object_key_unwrap(const uint8_t with[OBJECT_KEY_SIZE],
                       const uint8_t wrapped[OBJECT_KEY_WRAPPED], uint8_t key[OBJECT_KEY_SIZE])
{
    struct aes256_ctx aes;

    aes256_set_decrypt_key(&aes, with);
    return aes256_keyunwrap(&aes, wrap_iv, OBJECT_KEY_SIZE, key, wrapped) != 0;
}

bool object_key_unwrap_any(const struct master_keyring *ring,
                           const uint8_t wrapped[OBJECT_KEY_WRAPPED], uint8_t key[OBJECT_KEY_SIZE])
{
    const struct master_keyring_link *link = master_keyring_first(ring);

    while (link != NULL && !object_key_unwrap(link->key.bytes, wrapped, key))
        link = link->next;
    return link != NULL;
}
