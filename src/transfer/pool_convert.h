/*
 * `skerry pool convert` moves a pool's images and volumes to a new pool with another redundancy
 * scheme. Each image gets a hidden *copy* in the new pool, which is filled snapshot by snapshot and
 * then replaces the image. The cluster state stores all progress and enforces the rules, V1 to V5
 * in meta/apply/apply_convert.c, so the command may die at any time.
 *
 *   pool_convert.c             the command: its checks, its output, and the order of the images
 *   pool_convert_image.c       fills the copies of a batch of images, and switches to them
 *   pool_convert_background.c  the setting that hands a conversion to the cluster
 *   pool_convert_safety.c      whether the new pool is too degraded to take images
 *   image_move.c               the worker of `skerry image move`, which moves a single image
 */

#ifndef TRANSFER_POOL_CONVERT_H
#define TRANSFER_POOL_CONVERT_H

#include "transfer/image_io.h"

/* An image or volume that is being moved. */
struct convert_item {
    uint64_t image;
    char name[MAP_SUBJECT_MAX];
    bool is_volume;

    /* 0: it is on its way, or has moved; 1: it cannot move yet; -1: it has failed with `problem`. */
    int result;
    struct problem problem;
    /* Why it cannot move yet: */
    char why_left[PROBLEM_TEXT_MAX];
    bool is_open;         /* a client has, or may have, it open */
    enum reason left_for; /* of the command that was refused, if one was */

    bool is_behind;    /* its copy needs another round */
    bool is_frozen;    /* by us */
    uint32_t epoch;    /* of the frozen image, in which no write can land */
    uint64_t ticket;   /* the copy's ID and our epoch of it (meta/convert.h) */
    uint32_t snapshot; /* the snapshot that is being copied; 0: the image itself */
    uint64_t size;     /* the size of that snapshot or image */
};

struct convert {
    struct image_io io;
    struct image_ring from, to, pages;
    bool is_unattended; /* this is a background run, which the cluster repeats */
    uint32_t moves_to;  /* the pool of an `image move`; 0 in a conversion */

    /* The *batch*: images of one pool, or a single volume. */
    struct convert_item items[IMAGE_STEPS_MAX];
    struct image_step steps[IMAGE_STEPS_MAX]; /* the next of each item, or its last result */
    uint32_t count;

    const struct convert_item *copying; /* whose data the rings have */
    uint32_t object_size;               /* of its old pool */
    uint32_t since;                     /* the last snapshot that its copy has in full; 0: none */
};

static inline const struct map *convert_map(const struct convert *k)
{
    return client_map(k->io.way.net.client);
}

/* Connects to the cluster. Call convert_close() even if this fails. */
int convert_open(struct convert *k, const struct transfer *t, struct problem *p);
void convert_close(struct convert *k);

struct convert_space {
    uint64_t free_bytes; /* within the pool's quota; UINT64_MAX: unknown */
    bool is_freeing;     /* deleted data is still being freed */
};

int convert_query_space(const struct transfer *t, const char *pool, struct convert_space *out,
                        struct problem *p);

/* Fetches the list of clients that have, or may have, an image open. The caller frees it. */
int convert_query_clients(const struct transfer *t, json_t **clients, struct problem *p);

/* Returns 1 if the item is in use (`why_left` says by whom), 0 if it exists and is idle, or -1. */
int convert_query_in_use(struct convert *k, struct convert_item *x, struct problem *p);

/* Returns true if images should not leave `pool` for now: the new pool lacks replicas or shards,
 * and so survives fewer failures than `pool` does, or none. */
bool convert_is_unsafe(const struct map *m, uint32_t pool);
/* The same for any two pools. */
bool convert_is_unsafe_between(const struct map *m, uint32_t from_id, uint32_t to_id);

/* Puts an image of the current map into the batch, which is emptied by setting k->count to 0. */
void convert_add(struct convert *k, const struct map_image *i);
/* Moves the batch, and leaves a result in each item. If one has failed, requests may still be in
 * flight, and the client must be reopened before the next batch. */
void convert_batch(struct convert *k);

int convert_thaw(struct convert *k, uint64_t image, struct problem *p);
/* Thaws the pool's frozen images: a run that was killed may have left one read-only. */
int convert_thaw_all(struct convert *k, uint32_t pool, struct problem *p);

/* These two hand the conversion to the cluster, and take it back. `from` is the pool that the
 * images leave. */
int convert_background_begin(struct convert *k, const struct map_pool *from, bool flattens,
                             struct problem *p);
int convert_background_end(struct convert *k, const struct map_pool *from, struct problem *p);
/* Records the error that holds up a background run, for `skerry jobs`. */
void convert_background_record_error(struct convert *k, const struct map_pool *from,
                                     const struct problem *error);

#endif /* TRANSFER_POOL_CONVERT_H */
