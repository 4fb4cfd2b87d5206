/*
 * Finds damage in a repository: downloads its packs (data files) and restore points, and compares
 * them with what was written. To compare a point with its source, use a comparison with
 * `skips_data` (read.h).
 */

#ifndef BACKUP_REPO_VERIFY_H
#define BACKUP_REPO_VERIFY_H

#include "backup/repo/run.h"

struct backup_damage {
    const char *file;              /* its name on the target */
    const char *object;            /* whose data it holds; NULL for a point, or if it was dropped */
    uint64_t first_run, last_run;  /* the retained points between these may be affected */
    const struct problem *problem; /* BACKUP_MISSING or BACKUP_DAMAGED */
};

struct backup_verify_config {
    /* Checks one of `shares` parts, number `turn % shares`. 0 or 1 shares: everything. */
    uint64_t turn;
    uint32_t shares;

    /* Not 0: checks only this point, and if `object` is not 0, only that object's packs in it. */
    uint64_t point;
    uint32_t object;

    /* Optional, without an open writer. Damage is recorded in it, so that full passes repair it: in
     * this run or, after a checkpoint or commit, in the next. */
    struct backup_run *run;

    /* Both optional. */
    void (*on_damage)(void *arg, const struct backup_damage *damage);
    void (*on_progress)(void *arg, uint64_t bytes_done, uint64_t bytes_total);
    void *arg;
};

struct backup_verified {
    uint64_t packs, points, bytes; /* checked */
    uint64_t damaged;              /* packs and points, missing ones included */
    uint64_t repaired;             /* those that were known as damaged, and are intact again */
};

/* Finding damage is a success. A download that fails is not damage: it ends the check with -1. */
int backup_verify(struct backup_repo *r, const struct backup_verify_config *config,
                  struct backup_verified *out, struct problem *p);

#endif /* BACKUP_REPO_VERIFY_H */
