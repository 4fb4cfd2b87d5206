/* The state of a backup run (run.h), shared by the writer, the packer, pruning and verification. */

#ifndef BACKUP_REPO_RUN_INTERNAL_H
#define BACKUP_REPO_RUN_INTERNAL_H

#include "backup/repo/head.h"
#include "backup/repo/packer.h"
#include "backup/repo/run.h"

struct backup_run {
    struct backup_repo *repo;
    struct repo_head *head; /* the parent's, changed as the run goes */
    uint64_t number;
    uint32_t step; /* of the last head that it has tried to write */
    int64_t lock_s;
    struct packer packer;
    struct backup_run_stats stats;
    bool has_writer;
    bool
        may_prune; /* the last head is stored, no higher run had begun then, and nothing has changed */
};

/* Comes before every change, and checks that it is allowed. */
void run_change(struct backup_run *run);

/* Writes a checkpoint, also while a writer is open. */
int run_checkpoint(struct backup_run *run, struct problem *p);

/* Forgets an object's draft, and what it uses. */
void run_discard_draft(struct backup_run *run, const char *name);

/* ---- Object lock (lock.c) ---- */

/* For how long a pack is locked when it is written, or its lock extended; 0: it is not. */
int64_t run_lock_span_s(const struct backup_run *run);

/* Makes the lock of the marker, or of every pack that the objects use, last until then at least. */
int run_lock_marker(struct backup_run *run, int64_t until_s, struct problem *p);
int run_lock_packs(struct backup_run *run, int64_t until_s, struct problem *p);

/* ---- prune.c ---- */

/* Deletes the files of runs that the run's last head has replaced. */
int run_prune_heads(struct backup_run *run, struct problem *p);

#endif /* BACKUP_REPO_RUN_INTERNAL_H */
