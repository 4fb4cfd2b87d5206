/*
 * A *master key* is a random key of the cluster, which is stored encrypted (*sealed*, net/seal.h)
 * in the setting `name`. One wraps the keys of disks, and one those of S3 objects.
 *
 * From feature level 6, a CA rotation replaces both (node/security/rotate.c):
 *
 *   1. The next key becomes a row of the table `master_key`, sealed with the new CA secret.
 *   2. When every node has that row, one command makes the key current, keeps the old one as a row,
 *      and marks all disks and buckets.
 *   3. Nodes rewrap their disks (node/disks/disk_key.c), and owners their objects
 *      (volume/rewrap.h). Each then removes its mark, unless the key has changed again.
 *
 * No key is ever deleted, and whoever unwraps tries them all. So no crash or further rotation can
 * lock anything, nor can a disk, snapshot or restore point be too old. Nothing is wrapped with a key
 * before every node has it, so a cluster can be recovered from any node.
 */

#ifndef META_MASTER_KEY_H
#define META_MASTER_KEY_H

#include <stdatomic.h>

#include "meta/map/map.h"
#include "net/seal.h"

enum { MASTER_KEY_SIZE = 32 };

struct master_key {
    bool is_known;
    uint8_t bytes[MASTER_KEY_SIZE];
};

/* `m` may be NULL. */
void master_key_get(const struct map *m, const struct keys *keys, const char *name,
                    struct master_key *out);

/* The setting's value for a new key. */
void master_key_create(struct loop *loop, const struct keys *keys, const char *name,
                       char sealed[SEAL_TEXT]);
/* Its value under the cluster's current secret. False: it has that already, or cannot be opened. */
bool master_key_reseal(struct loop *loop, const struct keys *keys, const char *name,
                       const char *was, char sealed[SEAL_TEXT]);

/* Of a setting's value, or of a row. False: these secrets do not open it. */
bool master_key_open(const struct keys *keys, const char *name, const char *sealed,
                     struct master_key *out);

/* A fingerprint of 63 bits, which is never 0. It is 0 if the key cannot be opened. */
uint64_t master_key_id(const struct keys *keys, const char *name, const char *sealed);

/* Whether anything may be wrapped with another key than the current one. */
bool master_key_has_formers(const struct map *m, const char *name);
/* Whether a former master key may still open objects of this volume. A rollback brings such objects back. */
bool master_key_former_opens(const struct map *m, const struct map_volume *v);

/* ---- The opened rows of one name. One thread adds to them, and any may read them meanwhile. ---- */

struct master_keyring_link {
    struct master_keyring_link *next;
    uint64_t id;
    struct master_key key;
};

/* Zeroed, it is empty. */
struct master_keyring {
    struct master_keyring_link *_Atomic first;
};

static inline const struct master_keyring_link *master_keyring_first(const struct master_keyring *r)
{
    return r != NULL ? atomic_load(&r->first) : NULL;
}

bool master_keyring_has(const struct master_keyring *r, uint64_t id);
void master_keyring_add(struct master_keyring *r, uint64_t id, const struct master_key *key);
/* Adds the rows that it lacks. `m` may be NULL. */
void master_keyring_update(struct master_keyring *r, const struct map *m, const struct keys *keys,
                           const char *name);
void master_keyring_free(struct master_keyring *r);

#endif /* META_MASTER_KEY_H */
