/*
 * Builds a new cluster state from a map that was saved on a data disk (rescue/README.md).
 *
 * The new state has the map's rows, but no clients and no old keys of nodes. Its nodes count as
 * never started, so a host that joins under an old name gets that node's ID and disks. IDs that may
 * have been issued after the map was saved are skipped.
 */

#ifndef META_STATE_REBUILD_H
#define META_STATE_REBUILD_H

#include "meta/map/map.h"

enum { REBUILD_INDEX = 2 }; /* the log index at which the new state counts as applied */

/* Data that the map does not account for: an unknown layer, or one that reaches beyond its image. */
struct rebuild_layer {
    uint64_t id;  /* as the store names it */
    uint64_t end; /* of its data, in objects */
    uint32_t pool;
    bool is_volume;
};

enum rebuild_kept {
    REBUILD_IMAGE,
    REBUILD_VOLUME,
    REBUILD_SNAPSHOT,
    REBUILD_GROWN,
    REBUILD_WRITES,   /* a snapshot that has only what was written to one of several clones */
    REBUILD_RELATIVE, /* one of those clones */
};

struct rebuild {
    const struct map *map;
    const bool *is_present;             /* for each of map->osds: its disk was scanned */
    const struct rebuild_layer *layers; /* in pools of the map; by root, then by number */
    size_t layers_count;
    uint32_t generation; /* of the new history */
    uint64_t origin, time_ms;
    struct map_setting setting; /* one that is to change, if it has a name */

    /* The node that starts first. */
    uint32_t node;
    uint8_t join_id[16];
    uint8_t key[HOST_FINGERPRINT];
    struct loop_addr addr;

    /* Says under which name users find such data. */
    void (*kept)(void *arg, enum rebuild_kept how, const char *name);
    void *arg;

    uint32_t pgs_short; /* result: PGs that the present disks cannot serve */
};

bool rebuild_is_unknown(const struct map *m, uint64_t layer);

/* The snapshot is the caller's to free(). 0 or -ENOMEM. */
int meta_rebuild(struct rebuild *r, void **snapshot, size_t *len);

#endif /* META_STATE_REBUILD_H */
