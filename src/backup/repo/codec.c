#include "backup/repo/codec.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/pool.h"

enum { NONCE_SIZE = 12, ZSTD_LEVEL = 1 };

static_assert(ZSTD_COMPRESSBOUND(BACKUP_CHUNK) + TAG_SIZE <= BLOB_MAX, "every chunk fits");

void codec_derive(const struct backup_key *key, const char *label, struct slice data,
                  uint8_t out[MAC_SIZE])
{
    gnutls_hmac_hd_t mac;

    check(gnutls_hmac_init(&mac, GNUTLS_MAC_SHA256, key->bytes, sizeof(key->bytes)) == 0);
    check(gnutls_hmac(mac, label, strlen(label) + 1) == 0);
    check(data.len == 0 || gnutls_hmac(mac, data.base, data.len) == 0);
    gnutls_hmac_deinit(mac, out);
}

static gnutls_aead_cipher_hd_t cipher_derive(const struct backup_key *key, const char *label,
                                             struct slice data)
{
    uint8_t bytes[MAC_SIZE];
    gnutls_aead_cipher_hd_t cipher;

    codec_derive(key, label, data, bytes);
    check(gnutls_aead_cipher_init(&cipher, GNUTLS_CIPHER_AES_256_GCM,
                                  &(gnutls_datum_t){bytes, sizeof(bytes)}) == 0);
    explicit_bzero(bytes, sizeof(bytes));
    return cipher;
}

void codec_init(struct codec *c, const struct backup_key *key, const uint8_t id[BACKUP_ID_SIZE])
{
    *c = (struct codec){.key = *key,
                        .gmac = cipher_derive(key, "gmac", (struct slice){0}),
                        .compressor = ZSTD_createCCtx(),
                        .decompressor = ZSTD_createDCtx(),
                        .frame = mem_zalloc(BLOB_MAX)};
    check(c->compressor != NULL && c->decompressor != NULL);
    memcpy(c->id, id, BACKUP_ID_SIZE);
    codec_derive(key, "hash", (struct slice){0}, c->hash_key);
}

void codec_deinit(struct codec *c)
{
    if (c->gmac != NULL)
        gnutls_aead_cipher_deinit(c->gmac);
    if (c->cipher != NULL)
        gnutls_aead_cipher_deinit(c->cipher);
    ZSTD_freeCCtx(c->compressor);
    ZSTD_freeDCtx(c->decompressor);
    free(c->frame);
    explicit_bzero(c, sizeof(*c));
}

/*
 * SHA-256 over the data would cost as much as compressing it. GMAC is a fast universal hash, and an HMAC
 * of its tag makes it a pseudorandom function. The tag never leaves here, so the fixed nonce is safe.
 */
struct repo_hash codec_hash(struct codec *c, struct slice data)
{
    static const uint8_t nonce[NONCE_SIZE];
    uint8_t tag[TAG_SIZE], mac[MAC_SIZE];
    size_t len = sizeof(tag);
    struct repo_hash hash;

    check(gnutls_aead_cipher_encrypt(c->gmac, nonce, sizeof(nonce), data.base, data.len, TAG_SIZE,
                                     "", 0, tag, &len) == 0);
    check(gnutls_hmac_fast(GNUTLS_MAC_SHA256, c->hash_key, sizeof(c->hash_key), tag, sizeof(tag),
                           mac) == 0);
    memcpy(hash.bytes, mac, HASH_SIZE);
    return hash;
}

void codec_select(struct codec *c, enum file_kind kind, struct file_id file)
{
    uint8_t salt[BACKUP_ID_SIZE + 16];

    if (c->cipher != NULL && c->kind == kind && file_id_compare(c->file, file) == 0)
        return;
    if (c->cipher != NULL)
        gnutls_aead_cipher_deinit(c->cipher);
    memcpy(salt, c->id, BACKUP_ID_SIZE);
    put_u64(salt + BACKUP_ID_SIZE, file.run);
    put_u64(salt + BACKUP_ID_SIZE + 8, file.serial);
    c->cipher = cipher_derive(&c->key, kind == FILE_PACK ? "pack" : "head",
                              (struct slice){salt, sizeof(salt)});
    c->kind = kind;
    c->file = file;
}

size_t codec_bound(size_t len)
{
    return ZSTD_compressBound(len) + TAG_SIZE;
}

/* Only heads are too long for the codec's own buffer. */
static uint8_t *frame_take(const struct codec *c, size_t size)
{
    return size <= BLOB_MAX ? c->frame : mem_realloc(NULL, size);
}

static void frame_return(const struct codec *c, uint8_t *frame)
{
    if (frame != c->frame)
        free(frame);
}

size_t codec_seal(struct codec *c, uint64_t offset, struct slice data, uint8_t *out)
{
    size_t len = codec_bound(data.len);
    uint8_t *frame = frame_take(c, len);
    uint8_t nonce[NONCE_SIZE] = {0};

    put_u64(nonce, offset);
    const size_t frame_len =
        ZSTD_compressCCtx(c->compressor, frame, len - TAG_SIZE, data.base, data.len, ZSTD_LEVEL);
    check(!ZSTD_isError(frame_len));
    check(gnutls_aead_cipher_encrypt(c->cipher, nonce, sizeof(nonce), NULL, 0, TAG_SIZE, frame,
                                     frame_len, out, &len) == 0);
    frame_return(c, frame);
    return len;
}

/* Returns the frame's length; 0: the blob is not authentic. */
static size_t decrypt(struct codec *c, uint64_t offset, struct slice blob, uint8_t *frame)
{
    uint8_t nonce[NONCE_SIZE] = {0};
    size_t len = blob.len;

    put_u64(nonce, offset);
    if (blob.len <= TAG_SIZE ||
        gnutls_aead_cipher_decrypt(c->cipher, nonce, sizeof(nonce), NULL, 0, TAG_SIZE, blob.base,
                                   blob.len, frame, &len) != 0)
        return 0;
    return len;
}

static size_t decompress(struct codec *c, struct slice frame, uint8_t *out, size_t size)
{
    const size_t len = ZSTD_decompressDCtx(c->decompressor, out, size, frame.base, frame.len);

    return ZSTD_isError(len) ? 0 : len;
}

size_t codec_open(struct codec *c, uint64_t offset, struct slice blob, uint8_t *out, size_t size)
{
    check(blob.len <= BLOB_MAX);
    return decompress(c, (struct slice){c->frame, decrypt(c, offset, blob, c->frame)}, out, size);
}

uint8_t *codec_open_new(struct codec *c, uint64_t offset, struct slice blob, size_t len_max,
                        size_t *len)
{
    uint8_t *bytes = frame_take(c, blob.len), *out = NULL;
    const struct slice frame = {bytes, decrypt(c, offset, blob, bytes)};
    const unsigned long long size = ZSTD_getFrameContentSize(frame.base, frame.len);

    *len = 0;
    if (size <= len_max) { /* zstd's errors are huge numbers */
        out = mem_realloc(NULL, size);
        *len = decompress(c, frame, out, size);
    }
    frame_return(c, bytes);
    if (*len > 0)
        return out;
    free(out);
    return NULL;
}

struct slice codec_trim(const void *data, size_t len)
{
    static const uint8_t zeros[512];
    const uint8_t *bytes = data;

    while (len >= sizeof(zeros) && memcmp(bytes + len - sizeof(zeros), zeros, sizeof(zeros)) == 0)
        len -= sizeof(zeros);
    while (len > 0 && bytes[len - 1] == 0)
        len--;
    return (struct slice){data, len};
}
