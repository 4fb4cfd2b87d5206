#include "net/seal.h"

#include <gnutls/crypto.h>
#include <gnutls/gnutls.h>
#include <string.h>

#include "base/check.h"
#include "base/text.h"

enum { BYTES_MAX = SEAL_NONCE + SEAL_LONG_PLAIN_MAX + SEAL_TAG };

/* Of base64, with what an incomplete group leaves unused. */
enum { DECODED_MAX = (SEAL_LONG_TEXT - 2 - SEAL_ID) / 4 * 3 };

static gnutls_aead_cipher_hd_t cipher_of(const uint8_t secret[32])
{
    static const char label[] = "skerry seal";
    gnutls_aead_cipher_hd_t cipher = NULL;
    uint8_t key[32];
    gnutls_datum_t datum = {key, sizeof(key)};

    check(gnutls_hmac_fast(GNUTLS_MAC_SHA256, secret, 32, label, sizeof(label), key) == 0);
    int error = gnutls_aead_cipher_init(&cipher, GNUTLS_CIPHER_AES_256_GCM, &datum);
    check(error == 0); /* the algorithm is always there */
    gnutls_memset(key, 0, sizeof(key));
    return cipher;
}

bool seal_is_text(const char *text)
{
    return text[0] == SEAL_MARK;
}

void seal_id_of(const uint8_t secret[32], struct seal_id *out)
{
    static const char label[] = "skerry seal id";
    uint8_t digest[32];
    char digits[2 * SEAL_ID + 1];

    check(gnutls_hmac_fast(GNUTLS_MAC_SHA256, secret, 32, label, sizeof(label), digest) == 0);
    hex_encode(digest, SEAL_ID, digits, sizeof(digits));
    out->text[0] = SEAL_MARK;
    memcpy(out->text + 1, digits, SEAL_ID);
    out->text[1 + SEAL_ID] = '\0';
}

bool seal_has_id(const char *text, const struct seal_id *id)
{
    return strncmp(text, id->text, 1 + SEAL_ID) == 0;
}

static bool seal_text(const uint8_t secret[32], const char *name, const uint8_t nonce[SEAL_NONCE],
                      const char *plain, size_t len_max, char *dst)
{
    uint8_t bytes[BYTES_MAX];
    size_t len = strlen(plain), sealed_len = sizeof(bytes) - SEAL_NONCE;
    gnutls_datum_t text = {NULL, 0};

    dst[0] = '\0';
    if (len > len_max)
        return false;
    gnutls_aead_cipher_hd_t cipher = cipher_of(secret);
    memcpy(bytes, nonce, SEAL_NONCE);
    int error = gnutls_aead_cipher_encrypt(cipher, nonce, SEAL_NONCE, name, strlen(name), SEAL_TAG,
                                           plain, len, bytes + SEAL_NONCE, &sealed_len);
    gnutls_aead_cipher_deinit(cipher);
    check(error == 0 && sealed_len == len + SEAL_TAG);
    const gnutls_datum_t all = {bytes, (unsigned)(SEAL_NONCE + sealed_len)};
    check(gnutls_base64_encode2(&all, &text) == 0 && text.size == (all.size + 2) / 3 * 4);
    struct seal_id id;
    seal_id_of(secret, &id);
    memcpy(dst, id.text, 1 + SEAL_ID);
    memcpy(dst + 1 + SEAL_ID, text.data, text.size);
    dst[1 + SEAL_ID + text.size] = '\0';
    gnutls_free(text.data);
    return true;
}

bool seal_close(const uint8_t secret[32], const char *name, const uint8_t nonce[SEAL_NONCE],
                const char *plain, char dst[SEAL_TEXT])
{
    return seal_text(secret, name, nonce, plain, SEAL_PLAIN_MAX, dst);
}

bool seal_close_long(const uint8_t secret[32], const char *name, const uint8_t nonce[SEAL_NONCE],
                     const char *plain, char dst[SEAL_LONG_TEXT])
{
    return seal_text(secret, name, nonce, plain, SEAL_LONG_PLAIN_MAX, dst);
}

static bool decrypt(const uint8_t secret[32], const char *name, const gnutls_datum_t *all,
                    char *dst, size_t size)
{
    char plain[DECODED_MAX];
    size_t len = sizeof(plain);

    if (all->size < SEAL_NONCE + SEAL_TAG || all->size > DECODED_MAX)
        return false;
    gnutls_aead_cipher_hd_t cipher = cipher_of(secret);
    int error =
        gnutls_aead_cipher_decrypt(cipher, all->data, SEAL_NONCE, name, strlen(name), SEAL_TAG,
                                   all->data + SEAL_NONCE, all->size - SEAL_NONCE, plain, &len);
    gnutls_aead_cipher_deinit(cipher);
    bool is_good = error == 0 && len < size && memchr(plain, 0, len) == NULL;
    if (is_good) {
        memcpy(dst, plain, len);
        dst[len] = '\0';
    }
    gnutls_memset(plain, 0, sizeof(plain));
    return is_good;
}

/* The one that opens it; NULL: none of them. */
static const uint8_t *secret_of(const struct keys *k, const char *text)
{
    const uint8_t *const secrets[] = {keys_shown(k), keys_other(k), k->before};
    struct seal_id id;

    for (size_t i = 0; i < COUNT_OF(secrets); i++) {
        if (secrets[i] == NULL)
            continue;
        seal_id_of(secrets[i], &id);
        if (seal_has_id(text, &id))
            return secrets[i];
    }
    return NULL;
}

bool seal_open(const struct keys *keys, const char *name, const char *text, char *dst, size_t size)
{
    gnutls_datum_t all = {NULL, 0};

    if (!seal_is_text(text))
        return str_copy(dst, size, text);
    dst[0] = '\0';
    size_t len = strnlen(text, SEAL_LONG_TEXT);
    const uint8_t *secret = secret_of(keys, text);
    if (secret == NULL || len <= 1 + SEAL_ID || len >= SEAL_LONG_TEXT)
        return false;
    const gnutls_datum_t in = {(unsigned char *)(uintptr_t)(text + 1 + SEAL_ID),
                               (unsigned)(len - 1 - SEAL_ID)};
    if (gnutls_base64_decode2(&in, &all) != 0)
        return false;
    bool is_good = decrypt(secret, name, &all, dst, size);
    gnutls_free(all.data);
    return is_good;
}
