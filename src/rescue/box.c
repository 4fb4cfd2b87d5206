#include "rescue/box.h"

#include <errno.h>
#include <gnutls/crypto.h>
#include <gnutls/gnutls.h>
#include <nettle/curve25519.h>
#include <stdlib.h>
#include <zstd.h>

#include "base/check.h"
#include "base/pool.h"
#include "store/store.h"

enum {
    BOX_MAGIC = 0x58424b53,
    BOX_VERSION = 1,
    AT_VERSION = 4,
    AT_SEALED_LEN = 8,
    AT_CONTENTS_LEN = 12,
    AT_PRINT = 16,
    AT_EPHEMERAL = 32,
    PRINT_SIZE = 16,
    TAG_SIZE = 16,
    COMPRESSION_LEVEL = 1,
};

static_assert(RECOVERY_KEY_SIZE == CURVE25519_SIZE && AT_EPHEMERAL + CURVE25519_SIZE == BOX_HEADER,
              "the header ends with a public key");
static_assert(KEYS_PRINT == 2 * PRINT_SIZE + 1, "a fingerprint is its bytes in hex");

static const uint8_t nonce[12];

void rescue_key_derive(const struct backup_key *file, struct rescue_key *out)
{
    static const char label[] = "skerry recovery key 1";
    const int result = gnutls_hmac_fast(GNUTLS_MAC_SHA256, file->bytes, sizeof(file->bytes), label,
                                        sizeof(label) - 1, out->secret);

    check(result == 0);
    curve25519_mul_g(out->public_key, out->secret);
}

static void print_of(const uint8_t public_key[RECOVERY_KEY_SIZE], uint8_t out[PRINT_SIZE])
{
    char text[KEYS_PRINT];

    keys_print(public_key, text);
    const bool is_hex = hex_decode(text, out, PRINT_SIZE);
    check(is_hex);
}

/* `secret` and `point` are the two sides of the key agreement. */
static gnutls_aead_cipher_hd_t cipher_open(const uint8_t *secret, const uint8_t *point,
                                           const uint8_t *public_key, const uint8_t *header)
{
    uint8_t shared[CURVE25519_SIZE], text[RECOVERY_KEY_SIZE + BOX_HEADER], key[32];
    gnutls_aead_cipher_hd_t cipher = NULL;

    curve25519_mul(shared, secret, point);
    memcpy(text, public_key, RECOVERY_KEY_SIZE);
    memcpy(text + RECOVERY_KEY_SIZE, header, BOX_HEADER);
    int result =
        gnutls_hmac_fast(GNUTLS_MAC_SHA256, shared, sizeof(shared), text, sizeof(text), key);
    if (result == 0)
        result = gnutls_aead_cipher_init(&cipher, GNUTLS_CIPHER_AES_256_GCM,
                                         &(gnutls_datum_t){key, sizeof(key)});
    check(result == 0);
    explicit_bzero(shared, sizeof(shared));
    explicit_bzero(key, sizeof(key));
    return cipher;
}

static size_t padded(size_t sealed_len)
{
    return (BOX_HEADER + sealed_len + STORE_BLOCK - 1) / STORE_BLOCK * STORE_BLOCK;
}

static struct box encrypt(const uint8_t *public_key, struct slice frame, size_t contents_len)
{
    size_t sealed_len = frame.len + TAG_SIZE;
    const struct box b = {mem_alloc_aligned(padded(sealed_len), STORE_BLOCK), padded(sealed_len)};
    uint8_t ephemeral[CURVE25519_SIZE];

    int result = gnutls_rnd(GNUTLS_RND_KEY, ephemeral, sizeof(ephemeral));
    check(result == 0);
    memset(b.bytes, 0, b.len);
    put_u32(b.bytes, BOX_MAGIC);
    put_u32(b.bytes + AT_VERSION, BOX_VERSION);
    put_u32(b.bytes + AT_SEALED_LEN, (uint32_t)sealed_len);
    put_u32(b.bytes + AT_CONTENTS_LEN, (uint32_t)contents_len);
    print_of(public_key, b.bytes + AT_PRINT);
    curve25519_mul_g(b.bytes + AT_EPHEMERAL, ephemeral);
    gnutls_aead_cipher_hd_t cipher = cipher_open(ephemeral, public_key, public_key, b.bytes);
    explicit_bzero(ephemeral, sizeof(ephemeral));
    result = gnutls_aead_cipher_encrypt(cipher, nonce, sizeof(nonce), NULL, 0, TAG_SIZE, frame.base,
                                        frame.len, b.bytes + BOX_HEADER, &sealed_len);
    check(result == 0);
    gnutls_aead_cipher_deinit(cipher);
    return b;
}

int box_seal(const uint8_t public_key[RECOVERY_KEY_SIZE], struct slice contents, struct box *out)
{
    if (contents.len > BOX_CONTENTS_MAX)
        return -EFBIG;
    const size_t bound = ZSTD_compressBound(contents.len);
    uint8_t *frame = mem_realloc(NULL, bound);
    const size_t len = ZSTD_compress(frame, bound, contents.base, contents.len, COMPRESSION_LEVEL);

    check(!ZSTD_isError(len));
    const bool fits = padded(len + TAG_SIZE) <= BOX_BYTES_MAX;
    if (fits)
        *out = encrypt(public_key, (struct slice){frame, len}, contents.len);
    explicit_bzero(frame, len);
    free(frame);
    return fits ? 0 : -EFBIG;
}

size_t box_len(struct slice sealed)
{
    const uint8_t *header = sealed.base;

    if (sealed.len < BOX_HEADER || get_u32(header) != BOX_MAGIC ||
        get_u32(header + AT_VERSION) != BOX_VERSION)
        return 0;
    const size_t len = get_u32(header + AT_SEALED_LEN);
    return len > TAG_SIZE && padded(len) <= BOX_BYTES_MAX ? padded(len) : 0;
}

void box_fingerprint(struct slice sealed, char dst[KEYS_PRINT])
{
    hex_encode((const uint8_t *)sealed.base + AT_PRINT, PRINT_SIZE, dst, KEYS_PRINT);
}

static int decompress(struct slice frame, size_t len, struct box *out)
{
    if (len > BOX_CONTENTS_MAX)
        return -EBADMSG;
    uint8_t *bytes = mem_realloc(NULL, len + 1);
    if (ZSTD_decompress(bytes, len, frame.base, frame.len) != len) {
        free(bytes);
        return -EBADMSG;
    }
    *out = (struct box){bytes, len};
    return 0;
}

int box_open(const struct rescue_key *key, struct slice sealed, struct box *contents)
{
    const uint8_t *header = sealed.base;
    uint8_t print[PRINT_SIZE];

    if (sealed.len >= BOX_HEADER && get_u32(header) == BOX_MAGIC &&
        get_u32(header + AT_VERSION) > BOX_VERSION)
        return -ENOTSUP;
    if (box_len(sealed) == 0 || box_len(sealed) > sealed.len)
        return -EBADMSG;
    print_of(key->public_key, print);
    if (memcmp(print, header + AT_PRINT, PRINT_SIZE) != 0)
        return -EKEYREJECTED;

    const size_t sealed_len = get_u32(header + AT_SEALED_LEN);
    size_t len = sealed_len;
    uint8_t *frame = mem_realloc(NULL, len);
    gnutls_aead_cipher_hd_t cipher =
        cipher_open(key->secret, header + AT_EPHEMERAL, key->public_key, header);
    int result = -EBADMSG;
    if (gnutls_aead_cipher_decrypt(cipher, nonce, sizeof(nonce), NULL, 0, TAG_SIZE,
                                   header + BOX_HEADER, sealed_len, frame, &len) == 0)
        result =
            decompress((struct slice){frame, len}, get_u32(header + AT_CONTENTS_LEN), contents);
    gnutls_aead_cipher_deinit(cipher);
    explicit_bzero(frame, sealed_len);
    free(frame);
    return result;
}
