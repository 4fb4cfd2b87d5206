/*
 * Encodes and decodes the encrypted copy of the cluster's state that data disks keep for disaster
 * recovery. A copy is two boxes (rescue/box.h), a *base* and a *head*. The base is seldom replaced,
 * so that a change costs one small write.
 *
 *   base   the rows of a map (meta/map/rows.h), without its clients
 *   head   in msgpack: the header of the base's box, the history, the revision, the cluster's secret and its
 *          keys (net/keys.h) as text; then the rows that have changed since the base
 */

#ifndef RESCUE_COPY_H
#define RESCUE_COPY_H

#include "rescue/box.h"

enum { COPY_CHANGES_MAX = 128 << 10 }; /* bytes of rows in a head */

/* What a node directory holds beside the state. */
struct copy_secrets {
    uint64_t history;
    uint8_t secret[32];
    struct keys keys;
};

/* 0, or -EFBIG. Both only read the maps, so any thread may call them. */
int rescue_copy_seal_base(const uint8_t public_key[RECOVERY_KEY_SIZE], const struct map *map,
                          struct box *out);
/* -EFBIG: it is time for a new base. */
int rescue_copy_seal_head(const uint8_t public_key[RECOVERY_KEY_SIZE], const struct map *base_map,
                          struct slice base, const struct map *map,
                          const struct copy_secrets *secrets, struct box *out);

/* Errors as of box_open(). The map is the caller's, for map_free(). */
int rescue_copy_open(const struct rescue_key *key, struct slice head, struct slice base,
                     struct copy_secrets *secrets, const struct map **map);

#endif /* RESCUE_COPY_H */
