/*
 * Public-key encryption for disaster recovery. A *box* holds bytes that are compressed and then
 * encrypted (*sealed*) with the public half of the recovery key. Only the private half opens it.
 *
 *    0  u32  magic, "SKBX"              16  16 bytes  the public half's fingerprint (net/keys.h)
 *    4  u32  version, 1                 32  32 bytes  an X25519 public key, new for each box
 *    8  u32  length of the sealed part  64  the sealed part: a zstd frame in AES-256-GCM, and its tag
 *   12  u32  length of the contents         then zeros, to a multiple of 4 KiB
 *
 * Integers are little-endian. The AES key is HMAC-SHA256 of the public half and the header, keyed with the
 * shared X25519 secret. It is used once, so the nonce is zero. A box does not reveal the public half, so the
 * disks alone are not enough to forge one.
 */

#ifndef RESCUE_BOX_H
#define RESCUE_BOX_H

#include "host/backup_key.h"
#include "base/bytes.h"
#include "meta/recovery_key.h"
#include "net/keys.h"

enum { BOX_HEADER = 64, BOX_BYTES_MAX = 256 << 20, BOX_CONTENTS_MAX = 1 << 30 };

struct rescue_key {
    uint8_t secret[RECOVERY_KEY_SIZE], public_key[RECOVERY_KEY_SIZE];
};

/* One-way, so one key file can serve backups too. */
void rescue_key_derive(const struct backup_key *file, struct rescue_key *out);

/* Owned bytes, to free(). */
struct box {
    uint8_t *bytes;
    size_t len;
};

static inline struct slice box_slice(struct box b)
{
    return (struct slice){b.bytes, b.len};
}

/* The result is page-aligned. 0, or -EFBIG. */
int box_seal(const uint8_t public_key[RECOVERY_KEY_SIZE], struct slice contents, struct box *out);

/* 0; -EKEYREJECTED: of another key; -ENOTSUP: of a newer version; -EBADMSG: damaged. Zeros may follow it. */
int box_open(const struct rescue_key *key, struct slice sealed, struct box *contents);

/* From its header, unverified: its length with the zeros. 0: it is no box of this version. */
size_t box_len(struct slice sealed);
/* Of a box for which box_open() said -EKEYREJECTED. */
void box_fingerprint(struct slice sealed, char dst[KEYS_PRINT]);

#endif /* RESCUE_BOX_H */
