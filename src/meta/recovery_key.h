/*
 * The settings for rebuilding the cluster state from the data disks (rescue/README.md): the public
 * recovery key, and the saved state from which the cluster was last rebuilt. They exist from
 * feature level 4.
 */

#ifndef META_RECOVERY_KEY_H
#define META_RECOVERY_KEY_H

#include "base/text.h"
#include "meta/level.h"
#include "meta/map/map.h"

/* The public half of the recovery key, in hex. */
#define RECOVERY_KEY_SETTING "recovery/key"
/* The stamp (osd/keep.h) of the copy from which the cluster was last rebuilt. */
#define RECOVERY_ORIGIN_SETTING "recovery/origin"

/* As an OSD's `life`: its disk was scanned, and has not started since. Its PGs wait for it. */
#define RECOVERY_LIFE_AWAITED ((uint64_t)INT64_MAX)

enum { RECOVERY_KEY_SIZE = 32 };

/* False: the cluster has none. */
static inline bool recovery_key_get(const struct map *m, uint8_t public_key[RECOVERY_KEY_SIZE])
{
    const struct map_setting *t = map_setting(m, RECOVERY_KEY_SETTING);

    return t != NULL && hex_decode(t->value, public_key, RECOVERY_KEY_SIZE);
}

/* 0: the cluster was never rebuilt. */
static inline uint64_t recovery_origin(const struct map *m)
{
    const struct map_setting *t = map_setting(m, RECOVERY_ORIGIN_SETTING);
    uint64_t origin;

    return t != NULL && str_to_u64(t->value, &origin) ? origin : 0;
}

#endif /* META_RECOVERY_KEY_H */
