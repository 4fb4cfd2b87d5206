/*
 * Commands that this release no longer proposes, since a later one does the same. Do not use them
 * in new code. They stay because old logs are replayed, and because the programs of 0.5 still send
 * some of them. apply/apply_superseded.c carries them out.
 */

#ifndef META_ARGS_SUPERSEDED_H
#define META_ARGS_SUPERSEDED_H

#include "meta/args/common.h"
#include "meta/args/pool.h"

/* Superseded by META_POOL_DEFINE, which has the same members. */
struct meta_pool_create {
    const char *name, *class, *tags;
    uint32_t object_size, data_shards;
    uint32_t replicas, min_size, pg_count, domain;
    uint64_t quota;
};

/* Likewise. */
struct meta_pool_set {
    uint32_t pool;
    const char *class, *tags;
    uint32_t replicas, min_size, pg_count, domain;
    uint64_t quota;
};

struct meta_command;

/* What either of these two asks for. The texts stay the command's. */
struct meta_pool_define meta_pool_define_of(const struct meta_command *c);

/* Superseded by META_IMAGE_PROVISION. */
struct meta_image_create {
    const char *name;
    uint32_t pool; /* 0: the default one */
    uint64_t size;
    bool many_writers;
    uint32_t flags; /* META_IMAGE_ONE_HOST, or 0 */
};

/* Likewise. */
struct meta_image_clone {
    uint64_t snapshot;
    const char *name;
};

/* Superseded by META_IMAGE_UPDATE. What is not to change is META_KEPT, META_QUOTA_KEPT or META_TEXT_KEPT. */
struct meta_image_set {
    const char *name;
    uint32_t set, clear; /* enum meta_image_flag */
    const char *labels, *description;
    uint64_t bytes_per_second;
    uint32_t iops, burst_s;
    uint32_t snapshot_every_s, snapshots_kept;
};

/* Superseded by META_MERGES_ADVANCE. All data of this layer is in the one below. */
struct meta_layer_folded {
    uint64_t layer;
};

/* Superseded by META_S3_KEY_ADD. */
struct meta_s3_key_create {
    const char *user, *access_key;
    const char *secret; /* sealed from level 2 */
};

/* Likewise. */
struct meta_s3_key_limited {
    const char *user, *access_key, *secret;
    const char *scope;
    bool read_only;
};

/* Superseded by META_S3_KEY_RESEAL. */
struct meta_s3_key_seal {
    const char *access_key, *sealed;
};

#endif /* META_ARGS_SUPERSEDED_H */
