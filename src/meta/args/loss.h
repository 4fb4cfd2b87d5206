/* The arguments of the commands that write loss records (meta/map/map_loss.h). */

#ifndef META_ARGS_LOSS_H
#define META_ARGS_LOSS_H

#include <stdbool.h>
#include <stdint.h>

/* See struct map_doubt. If nobody is awaited, the report is deleted. */
struct meta_doubt_set {
    uint64_t pg;
    uint32_t epoch, awaited;
};

/* See struct map_index_loss. The serial 0 deletes the report. */
struct meta_index_loss_set {
    uint64_t pg;
    uint32_t primary;
    uint64_t serial, acceptance;
};

struct meta_missed_image {
    uint32_t image;
};

/* Creates, replaces or deletes a struct missed_record. -ESTALE: the stored one is not `was`. */
struct meta_missed_set {
    uint64_t pg;
    uint32_t osd;
    uint64_t was; /* missed_digest() */
    bool removes;
    uint32_t epoch, objects;
    uint64_t above, acceptance;
    uint64_t hold_above;
    uint32_t hold_epoch, hold_witnesses;
    const struct meta_missed_image *images;
    uint32_t images_count;
    bool has_more_images;
};

/* An operator gives up what the pool's records of one kind report: see struct map_acceptance. */
struct meta_loss_accept {
    uint32_t pool;
    uint32_t kind; /* enum loss_kind */
    uint64_t stamp;
};

#endif /* META_ARGS_LOSS_H */
