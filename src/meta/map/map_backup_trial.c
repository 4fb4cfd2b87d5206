#include "meta/map/map_backup_trial.h"

#include <jansson.h>
#include <string.h>

const struct backup_flaw_words backup_flaw_words[BACKUP_FLAWS] = {
    [BACKUP_FLAW_UNREACHABLE] = {"unreachable", "cannot reach the target",
                                 "a route to the endpoint, and trust in its certificate",
                                 "a file system that answers"},
    [BACKUP_FLAW_NO_REPOSITORY] = {"no_repository", "finds no repository",
                                   "the bucket, with the repository in it",
                                   "the directory mounted on every voter"},
    [BACKUP_FLAW_OWN_BUCKET] = {"own_bucket", "backs up into this cluster's own buckets",
                                "a bucket outside this cluster", NULL},
    [BACKUP_FLAW_LIST] = {"list", "cannot list files",
                          "a valid key with s3:ListBucketVersions, and up-to-date listings",
                          "read permission on its folders for the node's user"},
    [BACKUP_FLAW_FULL] = {"full", "finds the target full", "free space, or a higher quota",
                          "free space, or a higher quota"},
    [BACKUP_FLAW_WRITE] = {"write", "cannot write files", "s3:PutObject",
                           "write permission for the node's user"},
    [BACKUP_FLAW_READ] = {"read", "cannot read files back", "s3:GetObject",
                          "read permission on its files for the node's user"},
    [BACKUP_FLAW_READ_RANGE] = {"read_range", "cannot read from the middle of a file",
                                "a server that obeys the Range header",
                                "a file system that can seek"},
    [BACKUP_FLAW_READ_VERSION] = {"read_version", "cannot read a file by its version",
                                  "s3:GetObjectVersion", NULL},
    [BACKUP_FLAW_READ_MISSING] = {"read_missing", "is not told that a file is missing",
                                  "s3:ListBucket, and a server that replies NoSuchKey",
                                  "a file system that reports ENOENT"},
    [BACKUP_FLAW_DELETE] = {"delete", "cannot delete files, so no space is freed",
                            "s3:DeleteObject and s3:DeleteObjectVersion, and no default retention",
                            "write permission for the node's user"},
    [BACKUP_FLAW_LOCK] = {"lock", "cannot lock files",
                          "a bucket with object lock, and s3:PutObjectRetention",
                          "an S3 bucket with object lock instead"},
    [BACKUP_FLAW_READ_LOCK] = {"read_lock", "cannot read locks back", "s3:GetObjectRetention",
                               NULL},
};

const char *backup_flaw_needs(enum backup_flaw flaw, const char *url)
{
    const struct backup_flaw_words *words = &backup_flaw_words[flaw];

    return strncmp(url, "s3://", strlen("s3://")) == 0 || words->directory_needs == NULL
               ? words->bucket_needs
               : words->directory_needs;
}

bool map_backup_target_locks(const struct map *m, uint32_t target)
{
    const struct map_backup_job *schedule = map_backup_job_of(m, target, MAP_BACKUP_RUN, true);
    json_t *spec = schedule != NULL ? json_loads(schedule->spec, 0, NULL) : NULL;
    const bool locks = json_integer_value(json_object_get(spec, "lock_seconds")) > 0;

    json_decref(spec);
    return locks;
}

const struct map_backup_trial *map_backup_trial(const struct map *m, uint32_t target, uint32_t node)
{
    for (uint32_t i = 0; i < m->backup_trials_count; i++) {
        const struct map_backup_trial *trial = &m->backup_trials[i];
        if (trial->id == map_backup_trial_id(target, node))
            return trial->with_lock == map_backup_target_locks(m, target) ? trial : NULL;
    }
    return NULL;
}

bool map_backup_trial_is_due(const struct map *m, const struct map_backup_target *t, uint32_t node,
                             uint64_t now_ms)
{
    /* Until a target has been opened, it may have no repository yet. */
    if (t->listed_ms == 0)
        return false;
    const struct map_backup_trial *trial = map_backup_trial(m, t->id, node);
    return trial == NULL || (trial->due_ms != 0 && trial->due_ms <= now_ms);
}
