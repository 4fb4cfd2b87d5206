/* The arguments of the commands about snapshots, clones and their layers. */

#ifndef META_ARGS_SNAPSHOT_H
#define META_ARGS_SNAPSHOT_H

#include "meta/args/common.h"

/* Begins an attempt, during which nobody writes to the images. The result's id is the attempt's. */
struct meta_snapshot_begin {
    const char *name;
    const char *images; /* their names, one a line */
};

/* Gives each image of the attempt a snapshot. -ESTALE if the attempt has ended. */
struct meta_snapshot_end {
    uint64_t attempt;
    const char *name;
    const char *taken_by; /* "schedule", or empty */
    bool cancel;
};

struct meta_snapshot_delete {
    uint64_t snapshot;
    const char *image_name; /* unless empty: -ENOENT if its image has been renamed */
};

/* An import or a copy records where its snapshot came from: see struct map_snapshot. */
struct meta_snapshot_inherit {
    uint32_t snapshot;
    uint64_t lineage;
    bool has_known_origin;
};

/* The result's id is the image's next epoch. The sender has to fence the earlier ones. */
struct meta_image_rollback {
    uint64_t snapshot;
    const char *image_name; /* as in META_SNAPSHOT_DELETE */
};

/* A clone is to get all the data that it shares. The result's id is the layer that receives it. */
struct meta_image_flatten {
    uint64_t image;
    bool cancel;
};

/* The layer has all the data that is below it. From level 6, META_LAYERS_ADVANCE reports that. */
struct meta_layer_flattened {
    uint64_t layer;
};

/* What the primaries have reported about a merge (apply/apply_layer.c). These numbers are stored. */
enum meta_merge_finding {
    META_MERGE_LOWER_USED = 1,
    META_MERGE_LOWER_EMPTY,
    META_MERGE_UPPER_EMPTY,
    META_MERGE_FLATTENED, /* only in META_LAYERS_ADVANCE: `upper` has all that is below it */
};

struct meta_merge_step {
    uint32_t upper, lower; /* the numbers of the layers */
    uint32_t finding;      /* enum meta_merge_finding */
};

enum { META_MERGE_STEPS_MAX = 256 };

/* Skips the steps that are outdated. The result's id counts the others. */
struct meta_merges_advance {
    const struct meta_merge_step *steps;
    uint32_t steps_count;
};

/* The same for merges and flattens of one pool. It is refused if the pool has had other departures
 * than when the primaries were asked (L10). */
struct meta_layers_advance {
    const struct meta_merge_step *steps;
    uint32_t steps_count;
    uint32_t pool;
    uint64_t departures;
};

#endif /* META_ARGS_SNAPSHOT_H */
