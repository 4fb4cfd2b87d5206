/*
 * The images of an absence (absences.h), and a model of what they hold. One image is about to have a
 * snapshot merged, and a clone of another is about to be flattened. A *view* is an image or a snapshot.
 */

#ifndef TESTS_SIM_ABSENCE_IMAGES_H
#define TESTS_SIM_ABSENCE_IMAGES_H

#include "tests/sim/operators/scene.h"

enum {
    ABSENCE_OBJECTS = 8,
    ABSENCE_OBJECT_BLOCKS = 4, /* that are used, of each object */
    ABSENCE_BLOCKS = ABSENCE_OBJECTS * ABSENCE_OBJECT_BLOCKS,
    ABSENCE_VIEWS_MAX = 8,
};

struct absence_block {
    uint8_t value;     /* of each byte, as last acknowledged */
    uint8_t old_value; /* what a disk that missed the last change has */
    bool may_fail;
};

struct absence_view {
    char name[32];
    bool is_snapshot, is_deleted;
    bool is_rewritten; /* it reads a layer that the merge or the flatten fills */
    bool is_named;     /* its image was, in a warning to the operator */
    struct absence_block blocks[ABSENCE_BLOCKS];
};

/* Give it static storage: a request that hangs outlives the scene. */
struct absence_images {
    _Alignas(STORE_BLOCK) uint8_t buffers[ABSENCE_VIEWS_MAX][ABSENCE_BLOCKS][STORE_BLOCK];
    struct scene_probe probes[ABSENCE_VIEWS_MAX][ABSENCE_BLOCKS];
    struct absence_view views[ABSENCE_VIEWS_MAX];
    struct absence_view *merged, *doomed, *clone; /* `doomed` is a snapshot of `merged` */
    struct client_snapshot snapshot;
    struct scene *scene;
    uint32_t views_count, pool;
    uint32_t node; /* index of the node that takes all requests, and keeps running */
    uint8_t last_value;
    bool is_coded, has_snapshot_ended;
};

/* The functions below fail the seed if anything goes wrong. */

/* Needs `scene`, `pool`, `node` and `is_coded`. */
void absence_images_create(struct absence_images *a);
void absence_images_start_merge(struct absence_images *a);
void absence_images_start_flatten(struct absence_images *a);

/* Changes some blocks of both images. If `may_be_lost`, they may later read as before, or fail if they are erasure-coded. */
void absence_images_write(struct absence_images *a, bool may_be_lost);
/* From now on, the views that the jobs rewrite may fail. They must still never read wrong. */
void absence_images_allow_damage(struct absence_images *a);
/* The operator was warned of damage to the images in this text. No others may fail. */
void absence_images_note_warning(struct absence_images *a, const char *names);
/* Overwrites parts of both images, which must then read again, and deletes their snapshots. */
void absence_images_carry_on(struct absence_images *a);

/* Reads every block of every view. */
void absence_images_check(struct absence_images *a, const char *when);

#endif /* TESTS_SIM_ABSENCE_IMAGES_H */
