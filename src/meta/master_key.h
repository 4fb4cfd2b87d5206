/*
 * A *master key* is a random key of the cluster, which is stored encrypted (*sealed*, net/seal.h)
 * in the setting `name`. A CA rotation only re-encrypts the key, so the data that it protects stays
 * as it is.
 */

#ifndef META_MASTER_KEY_H
#define META_MASTER_KEY_H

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

#endif /* META_MASTER_KEY_H */
