/*
 * What each voter has found when it tried a backup target. A *trial* makes every kind of request
 * that backups need (backup/repo/trial.h), and a *flaw* is one way in which it can fail. Pure.
 *
 * A voter's trial is due if it has none with the target's present settings, and again from time to
 * time while it finds flaws.
 */

#ifndef META_MAP_MAP_BACKUP_TRIAL_H
#define META_MAP_MAP_BACKUP_TRIAL_H

#include "meta/map/map_backup.h"

/* Stored as bits: append only. */
enum backup_flaw {
    BACKUP_FLAW_UNREACHABLE,
    BACKUP_FLAW_NO_REPOSITORY,
    BACKUP_FLAW_OWN_BUCKET,
    BACKUP_FLAW_LIST,
    BACKUP_FLAW_FULL,
    BACKUP_FLAW_WRITE,
    BACKUP_FLAW_READ,
    BACKUP_FLAW_READ_RANGE,
    BACKUP_FLAW_READ_VERSION,
    BACKUP_FLAW_READ_MISSING,
    BACKUP_FLAW_DELETE,
    BACKUP_FLAW_LOCK,
    BACKUP_FLAW_READ_LOCK,
    BACKUP_FLAWS
};

struct backup_flaw_words {
    const char *code;
    const char *what;            /* follows a node's name: "cannot delete files" */
    const char *bucket_needs;    /* the permission or feature */
    const char *directory_needs; /* NULL: a directory cannot have this flaw */
};

extern const struct backup_flaw_words backup_flaw_words[BACKUP_FLAWS];

const char *backup_flaw_needs(enum backup_flaw flaw, const char *url);

struct map_backup_trial {
    uint64_t id; /* map_backup_trial_id() */
    uint64_t tried_ms;
    uint64_t due_ms;   /* of the next trial; 0: none is needed */
    uint32_t flaws;    /* a bit for each enum backup_flaw */
    uint32_t failures; /* trials in a row that found flaws */
    bool with_lock;
    char message[MAP_BACKUP_MESSAGE_SIZE]; /* the error behind the first flaw */
};

static inline uint64_t map_backup_trial_id(uint32_t target, uint32_t node)
{
    return (uint64_t)target << 32 | node;
}

/* Whether the target's schedule locks its points. */
bool map_backup_target_locks(const struct map *m, uint32_t target);

/* NULL: the node has not tried the target with its present settings. */
const struct map_backup_trial *map_backup_trial(const struct map *m, uint32_t target,
                                                uint32_t node);

bool map_backup_trial_is_due(const struct map *m, const struct map_backup_target *t, uint32_t node,
                             uint64_t now_ms);

#endif /* META_MAP_MAP_BACKUP_TRIAL_H */
