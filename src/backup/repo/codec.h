/*
 * A repository's cryptography and compression: keys, content hashes and blobs
 * (docs/reference/backup-format.md). A *blob* is one zstd frame, encrypted with AES-256-GCM under
 * its file's key. Its offset in that file is the nonce.
 *
 * A codec belongs to one thread at a time.
 */

#ifndef BACKUP_REPO_CODEC_H
#define BACKUP_REPO_CODEC_H

#include <gnutls/crypto.h>
#include <gnutls/gnutls.h>
#include <zstd.h>

#include "backup/repo/repo.h"

enum {
    REPO_FORMAT = 1,
    HASH_SIZE = 16,
    MAC_SIZE = 32,
    TAG_SIZE = 16,
    BLOB_MAX = BACKUP_CHUNK + 1024, /* of a chunk or a page, as stored */
};

struct repo_hash {
    uint8_t bytes[HASH_SIZE];
};

/* What a file's key is derived from. A run draws its first serial number at random. */
struct file_id {
    uint64_t run, serial;
};

enum file_kind { FILE_PACK, FILE_HEAD };

/* Where a blob is in a pack. */
struct blob_place {
    struct file_id pack;
    uint32_t offset, len;
};

struct codec {
    struct backup_key key;
    uint8_t id[BACKUP_ID_SIZE];
    gnutls_aead_cipher_hd_t gmac;
    uint8_t hash_key[MAC_SIZE];
    ZSTD_CCtx *compressor;
    ZSTD_DCtx *decompressor;
    uint8_t *frame; /* BLOB_MAX bytes */

    /* That of the last file. */
    gnutls_aead_cipher_hd_t cipher;
    struct file_id file;
    enum file_kind kind;
};

void codec_init(struct codec *c, const struct backup_key *key, const uint8_t id[BACKUP_ID_SIZE]);
void codec_deinit(struct codec *c); /* also if it is all zeros */

/* HMAC-SHA-256 under the repository's key, of the label, a zero byte and the data. */
void codec_derive(const struct backup_key *key, const char *label, struct slice data,
                  uint8_t out[MAC_SIZE]);

struct repo_hash codec_hash(struct codec *c, struct slice data);

/* Chooses the file whose blobs are sealed and opened next. */
void codec_select(struct codec *c, enum file_kind kind, struct file_id file);

size_t codec_bound(size_t len); /* the longest blob that so many bytes can become */
/* Returns the blob's length. `out` has codec_bound() bytes. */
size_t codec_seal(struct codec *c, uint64_t offset, struct slice data, uint8_t *out);

/* Returns the data's length; 0: the blob is not authentic, or has more than `size` bytes. */
size_t codec_open(struct codec *c, uint64_t offset, struct slice blob, uint8_t *out, size_t size);
/* The same into new memory, which the caller frees; NULL instead of 0. */
uint8_t *codec_open_new(struct codec *c, uint64_t offset, struct slice blob, size_t len_max,
                        size_t *len);

/* Without the zeros at its end, which is how a chunk is hashed and stored. */
struct slice codec_trim(const void *data, size_t len);

static inline bool hash_equals(struct repo_hash a, struct repo_hash b)
{
    return memcmp(a.bytes, b.bytes, HASH_SIZE) == 0;
}

static inline int file_id_compare(struct file_id a, struct file_id b)
{
    if (a.run != b.run)
        return a.run < b.run ? -1 : 1;
    return (a.serial > b.serial) - (a.serial < b.serial);
}

#endif /* BACKUP_REPO_CODEC_H */
