/*
 * Why a request was refused, more precisely than its errno or its error code says. Code decides by
 * these, never by the words of a message.
 *
 * Reasons are stored and sent by name, so their order is free but a released name never changes.
 * docs/reference/reasons.md explains each one.
 */

#ifndef META_REASON_H
#define META_REASON_H

#include <stdint.h>

#define REASONS(X)                                             \
    X(REASON_ATTACHED, "attached")                             \
    X(REASON_BUSY, "busy")                                     \
    X(REASON_CHANGED_MEANWHILE, "changed_meanwhile")           \
    X(REASON_CLOSED, "closed")                                 \
    X(REASON_CONVERSION_IN_PROGRESS, "conversion_in_progress") \
    X(REASON_COPY_IN_PROGRESS, "copy_in_progress")             \
    X(REASON_DATA_UNREADABLE, "data_unreadable")               \
    X(REASON_EXPORTED, "exported")                             \
    X(REASON_HAS_CLIENTS, "has_clients")                       \
    X(REASON_HAS_CLONES, "has_clones")                         \
    X(REASON_HAS_SNAPSHOTS, "has_snapshots")                   \
    X(REASON_LIMIT_REACHED, "limit_reached")                   \
    X(REASON_LOCKED, "locked")                                 \
    X(REASON_MANY_WRITERS, "many_writers")                     \
    X(REASON_NAME_TAKEN, "name_taken")                         \
    X(REASON_NOT_EMPTY, "not_empty")                           \
    X(REASON_PROTECTED, "protected")                           \
    X(REASON_READ_ONLY, "read_only")                           \
    X(REASON_RETENTION, "retention")                           \
    X(REASON_SHRINK_IN_PROGRESS, "shrink_in_progress")         \
    X(REASON_SNAPSHOT_IN_PROGRESS, "snapshot_in_progress")     \
    X(REASON_TOO_FEW_DISKS, "too_few_disks")                   \
    X(REASON_UPGRADE_UNFINISHED, "upgrade_unfinished")         \
    X(REASON_WOULD_LOSE_DATA, "would_lose_data")

/*
 * Detailed reasons, from feature level 5. They choose the advice for a refusal (advice.h), and stay
 * inside the cluster: users, earlier releases and lower levels get the public reason in the third
 * column, so that JSON is what it was before the detail existed. To test for a public reason, compare
 * reason_public().
 */
#define REASON_DETAILS(X)                                                             \
    X(REASON_ARGUMENT_NOT_VALID, "argument_not_valid", REASON_NONE)                   \
    X(REASON_BACKUP_TARGET_MISSING, "backup_target_missing", REASON_NONE)             \
    X(REASON_BUCKET_VOLUME_EXISTS, "bucket_volume_exists", REASON_NONE)               \
    X(REASON_BUCKET_VOLUME_NAME_TAKEN, "bucket_volume_name_taken", REASON_NAME_TAKEN) \
    X(REASON_CLIENT_MISSING, "client_missing", REASON_NONE)                           \
    X(REASON_DISK_FAILED, "disk_failed", REASON_NONE)                                 \
    X(REASON_EXPORT_MISSING, "export_missing", REASON_NONE)                           \
    X(REASON_HOST_MISSING, "host_missing", REASON_NONE)                               \
    X(REASON_HOST_REMOVED, "host_removed", REASON_NONE)                               \
    X(REASON_IDENTITY_CONFLICT, "identity_conflict", REASON_NONE)                     \
    X(REASON_IMAGE_MISSING, "image_missing", REASON_NONE)                             \
    X(REASON_IMAGE_OR_VOLUME_MISSING, "image_or_volume_missing", REASON_NONE)         \
    X(REASON_JOB_MISSING, "job_missing", REASON_NONE)                                 \
    X(REASON_LAST_COPY, "last_copy", REASON_WOULD_LOSE_DATA)                          \
    X(REASON_LEVEL_TOO_LOW, "level_too_low", REASON_NONE)                             \
    X(REASON_NAME_NOT_VALID, "name_not_valid", REASON_NONE)                           \
    X(REASON_NEEDS_CONSENT, "needs_consent", REASON_WOULD_LOSE_DATA)                  \
    X(REASON_NO_DEFAULT_POOL, "no_default_pool", REASON_NONE)                         \
    X(REASON_NODE_HAS_DISKS, "node_has_disks", REASON_NOT_EMPTY)                      \
    X(REASON_NODE_MISSING, "node_missing", REASON_NONE)                               \
    X(REASON_NOT_A_CLONE, "not_a_clone", REASON_NONE)                                 \
    X(REASON_NOT_APPLICABLE, "not_applicable", REASON_NONE)                           \
    X(REASON_NOT_ATTACHED, "not_attached", REASON_NONE)                               \
    X(REASON_NOT_IN_TRASH, "not_in_trash", REASON_NONE)                               \
    X(REASON_NOT_PERMITTED, "not_permitted", REASON_NONE)                             \
    X(REASON_NOT_READY, "not_ready", REASON_NONE)                                     \
    X(REASON_LEAD_WITHOUT_DISKS, "lead_without_disks", REASON_TOO_FEW_DISKS)          \
    X(REASON_OSD_HAS_DATA, "osd_has_data", REASON_NOT_EMPTY)                          \
    X(REASON_OSD_IS_NOT_LOST, "osd_is_not_lost", REASON_NOT_EMPTY)                    \
    X(REASON_OSD_MISSING, "osd_missing", REASON_NONE)                                 \
    X(REASON_OUTDATED, "outdated", REASON_NONE)                                       \
    X(REASON_POOL_MISSING, "pool_missing", REASON_NONE)                               \
    X(REASON_POOL_NOT_EMPTY, "pool_not_empty", REASON_NOT_EMPTY)                      \
    X(REASON_RESTORED_NAME_TAKEN, "restored_name_taken", REASON_NAME_TAKEN)           \
    X(REASON_ROLLBACK_OF_RETAINED, "rollback_of_retained", REASON_RETENTION)          \
    X(REASON_S3_KEY_MISSING, "s3_key_missing", REASON_NONE)                           \
    X(REASON_S3_USER_MISSING, "s3_user_missing", REASON_NONE)                         \
    X(REASON_SNAPSHOT_MISSING, "snapshot_missing", REASON_NONE)                       \
    X(REASON_TOKEN_NOT_VALID, "token_not_valid", REASON_NONE)                         \
    X(REASON_TOO_FEW_FOR_REPLICAS, "too_few_for_replicas", REASON_TOO_FEW_DISKS)      \
    X(REASON_TOO_FEW_FOR_SHARDS, "too_few_for_shards", REASON_TOO_FEW_DISKS)          \
    X(REASON_TOO_FEW_MATCHING_DISKS, "too_few_matching_disks", REASON_TOO_FEW_DISKS)  \
    X(REASON_UNFLUSHED_WRITES, "unflushed_writes", REASON_HAS_CLIENTS)                \
    X(REASON_VOLUME_MISSING, "volume_missing", REASON_NONE)                           \
    X(REASON_VOLUME_NAME_TAKEN, "volume_name_taken", REASON_NAME_TAKEN)

#define REASON_CONSTANT(constant, ...) constant,
enum reason { REASON_NONE, REASONS(REASON_CONSTANT) REASON_DETAILS(REASON_CONSTANT) REASON_COUNT };
#undef REASON_CONSTANT

enum { REASON_NAME_MAX = 40 }; /* with the terminator */

/* "" for REASON_NONE. */
const char *reason_name(enum reason reason);

/* REASON_NONE if only a later release knows the name. */
enum reason reason_by_name(const char *name);

/* The reason itself, or the public reason of a detailed one, which may be REASON_NONE. */
enum reason reason_public(enum reason reason);

/* What a cluster at this feature level stores, and what a peer of this level is sent. */
enum reason reason_at_level(enum reason reason, uint32_t level);

#endif /* META_REASON_H */
