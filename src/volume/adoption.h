/*
 * Gives a record (meta/s3_user.h) to each owner of a bucket that has none: a user that lost its last
 * key before feature level 6, or one that a salvage or an old restore point has brought.
 *
 * A node lists the buckets of each volume that it owns, once in every epoch of that volume.
 *
 *   IDLE --> LISTING <--> RECORDING
 *     ^---------'-------------'        the list has ended, or a request has failed
 *
 * Threading: the loop of the volumes.
 */

#ifndef VOLUME_ADOPTION_H
#define VOLUME_ADOPTION_H

#include "meta/meta.h"
#include "meta/s3_user.h"
#include "volume/bucket/bucket.h"
#include "volume/volume.h"

enum adoption_state { ADOPTION_IDLE, ADOPTION_LISTING, ADOPTION_RECORDING };

struct adoption {
    /* Set by the caller; the rest begins as zeros. */
    struct volumes_config config;
    uint32_t node;

    enum adoption_state state;
    struct volumes *volumes;
    /* The image and its epoch, for the volume at each place among those of buckets. */
    uint64_t listed[MAP_BUCKET_VOLUMES_MAX];
    uint32_t place, volume; /* that is being listed */
    uint8_t *memory;        /* for the request and its reply; NULL while idle */
    struct volume_call list;
    struct bucket_reply page;
    size_t page_at;
    struct slice last_bucket; /* in the page */
    struct s3_user_ref user;
    struct meta_call call;
};

void adoption_look(struct adoption *a, const struct map *map); /* about once a second */
void adoption_close(struct adoption *a);                       /* its loop is dead */

#endif /* VOLUME_ADOPTION_H */
