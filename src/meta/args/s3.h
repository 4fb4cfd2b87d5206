/* The arguments of the commands about S3's keys and users. */

#ifndef META_ARGS_S3_H
#define META_ARGS_S3_H

#include "meta/args/common.h"

/* See struct map_s3_key. The first key creates the volume of buckets. The result's id is the key's. */
struct meta_s3_key_add {
    const char *access_key, *sealed, *user, *scope, *policy;
    bool read_only;
    uint64_t expires_ms;
    uint64_t made_ms, changed_ms; /* of a key from a backup; else 0 */
};

struct meta_s3_key_set {
    const char *access_key, *policy;
    uint64_t expires_ms;
    bool sets_policy, sets_expiry;
};

/* By number, because a deleted key's access key ID can be imported again with another secret. */
struct meta_s3_key_reseal {
    uint32_t key;
    const char *sealed;
};

struct meta_s3_key_delete {
    const char *access_key;
};

/*
 * Records an S3 user (meta/s3_user.h) that a bucket or a restore point names. If the name has a row,
 * nothing changes without `merges`. With it, a later generation replaces the row's user, and a
 * deletion of the same generation deletes it. The result's id is the row's.
 */
struct meta_s3_user_put {
    const char *name;
    uint32_t generation, generation_last;
    uint64_t made_ms; /* 0: now */
    bool is_deleted, merges;
};

/* Deletes an S3 user with its keys. The sender has seen that this generation owns no buckets. */
struct meta_s3_user_delete {
    const char *name;
    uint32_t generation;
};

/* Brings a deleted S3 user back, if no living one has its name. */
struct meta_s3_user_restore {
    const char *name;
    uint32_t generation; /* 0: the one that was deleted last */
};

#endif /* META_ARGS_S3_H */
