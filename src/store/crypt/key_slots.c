#include "store/crypt/key_slots.h"

#include <errno.h>
#include <gnutls/crypto.h>
#include <gnutls/gnutls.h>
#include <string.h>

#include "base/bytes.h"
#include "base/check.h"
#include "base/text.h"

enum { CIPHER_NONE, CIPHER_AES_256_XTS };
enum { AT_REWRAPS = 4, AT_SLOTS = 8, AUTHENTICATED = offsetof(struct key_slots, salt) };

static_assert(AT_SLOTS + sizeof(struct key_slots) == KEY_SLOTS_BYTES, "the struct is the layout");

static const uint8_t nonce[12]; /* each salt gives another GCM key */

bool kek_name_is_valid(const char *name)
{
    return strnlen(name, KEK_NAME_MAX) < KEK_NAME_MAX && name_is_valid(name) &&
           strchr(name, '/') == NULL;
}

static void digest_of(const struct disk_key *key, uint8_t out[32])
{
    static const char label[] = "skerry disk key 1";

    check(gnutls_hmac_fast(GNUTLS_MAC_SHA256, key->bytes, DISK_KEY_SIZE, label, sizeof(label) - 1,
                           out) == 0);
}

static gnutls_aead_cipher_hd_t cipher_of(const uint8_t kek[KEK_SIZE],
                                         const uint8_t salt[KEY_SALT_SIZE])
{
    gnutls_aead_cipher_hd_t cipher = NULL;
    uint8_t key[32];
    const gnutls_datum_t datum = {key, sizeof(key)};

    check(gnutls_hmac_fast(GNUTLS_MAC_SHA256, kek, KEK_SIZE, salt, KEY_SALT_SIZE, key) == 0);
    check(gnutls_aead_cipher_init(&cipher, GNUTLS_CIPHER_AES_256_GCM, &datum) == 0);
    explicit_bzero(key, sizeof(key));
    return cipher;
}

void key_slots_wrap(struct key_slots *out, const struct disk_key *key, const struct kek *kek,
                    const uint8_t salt[KEY_SALT_SIZE])
{
    gnutls_aead_cipher_hd_t cipher = cipher_of(kek->bytes, salt);
    size_t len = sizeof(out->wrapped);

    check(kek_name_is_valid(kek->name));
    memset(out, 0, sizeof(*out));
    str_copy(out->kek_name, sizeof(out->kek_name), kek->name);
    digest_of(key, out->digest);
    memcpy(out->salt, salt, KEY_SALT_SIZE);
    check(gnutls_aead_cipher_encrypt(cipher, nonce, sizeof(nonce), out, AUTHENTICATED, KEY_TAG_SIZE,
                                     key->bytes, DISK_KEY_SIZE, out->wrapped, &len) == 0);
    gnutls_aead_cipher_deinit(cipher);
}

static bool unwrap(const struct key_slots *s, const uint8_t kek[KEK_SIZE], struct disk_key *out)
{
    gnutls_aead_cipher_hd_t cipher = cipher_of(kek, s->salt);
    size_t len = DISK_KEY_SIZE;
    const int result =
        gnutls_aead_cipher_decrypt(cipher, nonce, sizeof(nonce), s, AUTHENTICATED, KEY_TAG_SIZE,
                                   s->wrapped, sizeof(s->wrapped), out->bytes, &len);

    gnutls_aead_cipher_deinit(cipher);
    return result == 0;
}

bool key_slots_unwrap(const struct key_slots *s, const struct kek *kek, struct disk_key *out)
{
    return unwrap(s, kek->bytes, out) || (kek->has_former && unwrap(s, kek->former, out));
}

/* XTS forbids two equal halves, which also rules out a key that was never filled in. */
bool key_slots_match(const struct key_slots *s, const struct disk_key *key)
{
    enum { HALF = DISK_KEY_SIZE / 2 };
    uint8_t digest[sizeof(s->digest)];

    if (key == NULL || gnutls_memcmp(key->bytes, key->bytes + HALF, HALF) == 0)
        return false;
    digest_of(key, digest);
    return memcmp(digest, s->digest, sizeof(digest)) == 0;
}

void key_slots_encode(const struct key_slots *s, uint32_t rewraps, uint8_t at[KEY_SLOTS_BYTES])
{
    put_u32(at, key_slots_are_used(s) ? CIPHER_AES_256_XTS : CIPHER_NONE);
    put_u32(at + AT_REWRAPS, rewraps);
    memcpy(at + AT_SLOTS, s, sizeof(*s));
}

int key_slots_decode(const uint8_t at[KEY_SLOTS_BYTES], struct key_slots *out, uint32_t *rewraps)
{
    memset(out, 0, sizeof(*out));
    *rewraps = 0;
    if (get_u32(at) != CIPHER_AES_256_XTS)
        return get_u32(at) == CIPHER_NONE ? 0 : -ENOTSUP;
    if (!kek_name_is_valid((const char *)at + AT_SLOTS))
        return -EINVAL;
    *rewraps = get_u32(at + AT_REWRAPS);
    memcpy(out, at + AT_SLOTS, sizeof(*out));
    return 0;
}
