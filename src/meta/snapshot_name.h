/* Snapshots are named like everything else, but may also start with an underscore: Proxmox VE calls
 * the snapshot of every template "__base__". */

#ifndef META_SNAPSHOT_NAME_H
#define META_SNAPSHOT_NAME_H

#include "base/text.h"
#include "meta/level_replay.h"
#include "meta/map/map.h"

/* Is it valid in a cluster at that feature level? */
static inline bool snapshot_name_is_valid(const char *name, uint32_t level)
{
    char plain[META_NAME_MAX];

    if (!str_copy(plain, sizeof(plain), name))
        return false;
    if (plain[0] == '_' && level >= META_LEVEL_UNDERSCORE)
        plain[0] = 'x';
    return name_is_valid(plain);
}

#endif /* META_SNAPSHOT_NAME_H */
