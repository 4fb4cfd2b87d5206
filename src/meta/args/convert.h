/*
 * The arguments of the commands that move images to another pool: all of them in a conversion, or
 * a single one. apply/apply_convert.c explains the steps, copies and tickets.
 */

#ifndef META_ARGS_CONVERT_H
#define META_ARGS_CONVERT_H

#include "meta/args/common.h"

/* The result's id is the new pool's, which the other members describe. */
struct meta_convert_begin {
    uint32_t pool;
    uint32_t replicas, min_size, pg_count, object_size, data_shards;
};

/* Selects what the image's copy gets next. The result's id is a ticket. */
struct meta_convert_aim {
    uint64_t image;
};

/* The copy has all that was selected, or with `is_partial` has it as far as `done`. */
struct meta_convert_copied {
    uint64_t image, ticket;
    uint64_t done;
    bool is_partial;
};

/* Makes the image read-only, if it is still in this epoch. The result's id is its next epoch. */
struct meta_convert_freeze {
    uint64_t image;
    uint32_t epoch;
    bool thaw;
};

/* The copy replaces the image, if that still has this epoch and size. The result's id is the copy's. */
struct meta_convert_switch {
    uint64_t image, ticket;
    uint32_t epoch;
    uint64_t size;
};

/* The new pool replaces this one, which must be empty. */
struct meta_convert_end {
    uint32_t pool;
    bool cancel;
};

/* Orders, repeats or cancels the move of an image to another pool. The result's id is the image's. */
struct meta_image_move {
    const char *name; /* or its ref */
    uint32_t pool;    /* 0: cancel */
};

/* The worker of a move says how far it has come: see struct map_move. */
struct meta_move_report {
    uint64_t image;
    uint32_t pool, state;
    const char *obstacle;
};

#endif /* META_ARGS_CONVERT_H */
