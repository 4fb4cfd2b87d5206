/*
 * The encryption key of a disk, and the *key slots*: the part of the superblocks that holds this
 * key in wrapped form. Pure. README.md has the layout.
 *
 * The key is random, and never changes. It is wrapped with a key-encryption key (KEK), which has a name. The
 * store does not know where a KEK comes from.
 */

#ifndef STORE_CRYPT_KEY_SLOTS_H
#define STORE_CRYPT_KEY_SLOTS_H

#include <stdbool.h>
#include <stdint.h>

enum {
    DISK_KEY_SIZE = 64, /* two AES-256 keys */
    KEK_SIZE = 32,
    KEK_NAME_MAX = 64, /* with the terminator */
    KEY_SALT_SIZE = 32,
    KEY_TAG_SIZE = 16,
    KEY_ESCROW_SIZE = 160,
    KEY_SLOTS_BYTES = 376,
};

struct disk_key {
    uint8_t bytes[DISK_KEY_SIZE];
};

struct kek {
    char name[KEK_NAME_MAX];
    uint8_t bytes[KEK_SIZE];
    bool has_former; /* release 0.4 derived other bytes from the same file; they unwrap too */
    uint8_t former[KEK_SIZE];
};

/* All zeros: the disk is not encrypted. */
struct key_slots {
    char kek_name[KEK_NAME_MAX];
    uint8_t digest[32]; /* of the disk's key */
    uint8_t salt[KEY_SALT_SIZE];
    uint8_t wrapped[DISK_KEY_SIZE + KEY_TAG_SIZE];
    uint8_t escrow[KEY_ESCROW_SIZE]; /* the KEK, for the recovery key (rescue/escrow.h); or zeros */
};

static inline bool key_slots_are_used(const struct key_slots *s)
{
    return s->kek_name[0] != '\0';
}

/* A valid name is safe as a file name and as a program's argument. */
bool kek_name_is_valid(const char *name);

/* `salt` must be random. The escrow is left empty. */
void key_slots_wrap(struct key_slots *out, const struct disk_key *key, const struct kek *kek,
                    const uint8_t salt[KEY_SALT_SIZE]);
/* False: it is the wrong KEK. */
bool key_slots_unwrap(const struct key_slots *s, const struct kek *kek, struct disk_key *out);
/* `key` may be NULL. */
bool key_slots_match(const struct key_slots *s, const struct disk_key *key);

void key_slots_encode(const struct key_slots *s, uint32_t rewraps, uint8_t at[KEY_SLOTS_BYTES]);
/* 0; -ENOTSUP: an unknown cipher; -EINVAL. */
int key_slots_decode(const uint8_t at[KEY_SLOTS_BYTES], struct key_slots *out, uint32_t *rewraps);

#endif /* STORE_CRYPT_KEY_SLOTS_H */
