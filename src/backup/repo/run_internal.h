/* The state of a backup run (run.h), shared by the writer, the packer, pruning and verification. */

#ifndef BACKUP_REPO_RUN_INTERNAL_H
#define BACKUP_REPO_RUN_INTERNAL_H

#include "backup/repo/head.h"
#include "backup/repo/packer.h"
#include "backup/repo/run.h"

/* What the last listing of the packs had. */
struct pack_survey {
    uint64_t bytes;
    uint64_t unknown;    /* files that the table lacks */
    uint64_t failed_run; /* the last run after the newest point that has left any of those; or 0 */
};

struct backup_run {
    struct backup_repo *repo;
    struct repo_head *head; /* the parent's, changed as the run goes */
    uint64_t number;
    uint32_t step; /* of the last head that it has tried to write */
    int64_t lock_s;
    struct packer packer;
    struct backup_run_stats stats;
    bool has_writer;
    bool has_claim, makes_no_point;
    struct rank stored;     /* the parent, or the last head that this run is known to have stored */
    uint64_t revoked;       /* a run that is stopped, so that its unknown packs are garbage (K13) */
    struct problem refusal; /* of the claim */
    uint64_t settled;       /* a point from which every later head descends (K11); or 0 */
    uint64_t oldest_forgotten; /* of the points that this run has forgotten; or 0 */
    bool is_proven;            /* no object was taken since backup_run_prove() */
    struct pack_survey survey;
    struct stored_files listed; /* `runs/`, as the last confirmation saw it */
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

/* Writes the marker or its copy again, if one is lost. A new marker gets the old one's lock, since
 * locked points still need it. */
int run_repair_markers(struct backup_run *run, struct problem *p);

/* ---- prove.c ---- */

/* Lists the packs, and marks those that are missing or short as damaged. *missing: one that was
 * not marked before, and that an object uses; or NULL. */
int run_survey_packs(struct backup_run *run, const struct pack_row **missing, struct problem *p);

/* Reads one chunk of an object as a restore does: if it can, one that the run `preferred` has
 * written, from the middle of a pack. After a loss, *pack is the pack that has caused it. */
int sample_object(struct backup_repo *r, const struct backup_object *object, uint64_t preferred,
                  struct file_id *pack, struct problem *p);

/* ---- prune.c ---- */

/* The target is full, or answers as if it were. */
bool run_upload_is_refused(const struct problem *p);

/* A pack stays whatever the table says: it is a newer run's, locked, or kept for an unread point. */
bool run_spares_pack(const struct backup_run *run, struct file_id id,
                     const struct backup_listed *object);

/* Deletes the files of runs that the run's last head has replaced. */
int run_prune_heads(struct backup_run *run, struct problem *p);

#endif /* BACKUP_REPO_RUN_INTERNAL_H */
