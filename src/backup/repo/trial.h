/*
 * Tries a target before backups rely on it: makes each kind of request that a run or a restore
 * needs, and notes the flaws (meta/map/map_backup_trial.h) that it finds.
 *
 * It writes, locks and deletes only *scratch files*, named `skerry-trial-*`, beside the repository's
 * marker. Each caller has two names, and reuses a file that it cannot delete, so they do not pile up.
 */

#ifndef BACKUP_REPO_TRIAL_H
#define BACKUP_REPO_TRIAL_H

#include "backup/repo/repo.h"
#include "meta/map/map_backup_trial.h"

struct backup_trial {
    const char *caller; /* part of a file's name; trials that may overlap need different ones */
    bool is_new;        /* the repository is about to be created */
    bool writes;        /* otherwise it only lists, and reads the marker */
    bool locks;

    uint32_t flaws;                      /* a bit for each enum backup_flaw */
    struct problem errors[BACKUP_FLAWS]; /* the first one behind each of these */
};

/* Finding flaws is a success. It takes about 7 s longer with `locks`. The key is not used. */
int backup_trial_run(const struct backup_repo_config *config, struct backup_trial *trial,
                     struct problem *p);

#endif /* BACKUP_REPO_TRIAL_H */
