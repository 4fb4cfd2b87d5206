/*
 * pool convert. The rules, and all that is remembered, are the state's (meta/apply/apply_convert.c).
 *
 *   pool_convert.c        the command: what it refuses, what it says, and which image is next
 *   pool_convert_image.c  one image or volume: its copy is filled, and takes its place
 *   pool_convert_background.c  the setting that leaves a conversion to the cluster
 */

#ifndef TRANSFER_POOL_CONVERT_H
#define TRANSFER_POOL_CONVERT_H

#include "transfer/image_io.h"

struct convert {
    struct image_io io;
    struct image_ring from, to, pages;
    bool is_unattended; /* it will be run again and again */
    uint64_t image;     /* that is being moved */
    bool is_volume;
    uint32_t object_size; /* of its pool */
    uint64_t ticket;      /* of its copy (meta/convert.h) */
    uint32_t since;       /* the snapshot that the copy has; 0: none */
    uint32_t moment;      /* … and the one that it gets; 0: the image itself */
    uint64_t size;        /* of that moment */
    char why_left[PROBLEM_TEXT_MAX];
};

static inline const struct map *convert_map(const struct convert *k)
{
    return client_map(k->io.way.net.client);
}

/* Who has, or may have, which image open. */
int convert_ask_clients(const struct transfer *t, json_t **clients, struct problem *p);

/* The pool that `pool` is converted to lacks copies or shards, and survives less than it, or nothing. */
bool convert_is_unsafe(const struct map *m, uint32_t pool);

/* 0: it is in the other pool. 1: it is copied, but stays for now, as why_left says. -1 with the
 * problem. */
int convert_image(struct convert *k, uint64_t image, struct problem *p);

/* A run that was killed may have left an image read-only. */
int convert_thaw_all(struct convert *k, uint32_t pool, struct problem *p);

/* `from`: the pool that images leave. */
int convert_background_begin(struct convert *k, const struct map_pool *from, bool flattens,
                             struct problem *p);
int convert_background_end(struct convert *k, const struct map_pool *from, struct problem *p);
/* For `skerry jobs`: this has ended a run. */
void convert_background_tell(struct convert *k, const struct map_pool *from,
                             const struct problem *trouble);

#endif /* TRANSFER_POOL_CONVERT_H */
