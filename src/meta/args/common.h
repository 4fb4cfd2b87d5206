/* Limits and special values that the arguments of several subjects share. */

#ifndef META_ARGS_COMMON_H
#define META_ARGS_COMMON_H

#include "meta/map/map.h"

enum {
    META_LIST_MAX = 1024,          /* OSDs or PGs in one command */
    META_SNAPSHOT_IMAGES_MAX = 64, /* that are snapshotted together */
    META_ARG_TEXT_MAX = META_SNAPSHOT_IMAGES_MAX * MAP_SUBJECT_MAX, /* the longest text */
};

/* In a command that changes a row, these leave a value as it is: another command may be changing it. */
#define META_KEPT       UINT32_MAX
#define META_TEXT_KEPT  "="
#define META_QUOTA_KEPT UINT64_MAX

#endif /* META_ARGS_COMMON_H */
