/*
 * A run makes one restore point:
 *
 *     backup_run_begin()
 *     for each group:  a writer for each member (writer.h), then backup_run_take() for each
 *     backup_run_drop() what no longer exists
 *     backup_run_prove(), then backup_run_forget() the points that have expired
 *     backup_run_commit(), backup_run_prune(), backup_run_close()
 *
 * It starts with the objects and retained points of the newest point or checkpoint, its *parent*. A
 * writer leaves a *draft*, which replaces the object only when it is taken. So a group that fails keeps
 * its previous contents. Drafts that were not taken pass to the next run, which can go on with them.
 *
 * A run may be killed or frozen anywhere (README.md). The parent is whatever the repository has, which
 * may be newer or older than the caller's own records. So keep the identity of the source snapshot in
 * each object's `info`, and choose the base of a diff by that.
 */

#ifndef BACKUP_REPO_RUN_H
#define BACKUP_REPO_RUN_H

#include "backup/repo/point.h"

struct backup_run_config {
    /* From 1 to INT64_MAX, never used twice, and higher than those before: also after a crash. */
    uint64_t number;
    const char *owner; /* BACKUP_REFUSED unless it is the repository's */
    uint64_t lock_s; /* the point and all that it needs cannot be deleted for so long; 0: no lock */
    bool makes_no_point; /* so it locks nothing, and `lock_s` only tells which files are locked */
    /* If the target refuses the claim, the run begins without one. It can then save nothing, but
     * backup_run_free_space() may make space for the next. For that it stops older runs by
     * deleting their claims (K13). */
    bool may_lack_claim;
};

struct backup_run_stats {
    uint64_t chunks_stored, bytes_stored; /* after compression, without index pages */
    uint64_t chunks_unchanged;            /* given to a writer, but there already */
    uint64_t chunks_moved;                /* of those stored: out of damaged or half-dead packs */
    uint64_t packs_written, packs_removed, bytes_removed;
    uint64_t packs_damaged; /* known to be, and still needed by some point */
    uint64_t locks_extended;
    uint64_t removals_refused; /* a later run tries again */
    uint64_t removals_denied;  /* those of them that no lock explains */
    uint64_t bytes_left;       /* in all files that the last backup_run_prune() has left */
    uint64_t files_evicted;    /* by backup_run_free_space(), when no head could be written */
};

struct backup_run;

/* BACKUP_SUPERSEDED: this number or a higher one was used; backup_points_list() has `last_run`. */
int backup_run_begin(struct backup_repo *r, const struct backup_run_config *config,
                     struct backup_run **out, struct problem *p);
void backup_run_close(struct backup_run *run); /* at any time, after its writer; NULL is fine */

/* What these return lasts until the next call that changes the run, or one of its writer's. */
const struct backup_point *backup_run_point(const struct backup_run *run);  /* as it stands */
const struct backup_point *backup_run_drafts(const struct backup_run *run); /* only `objects` */
const struct backup_points *backup_run_retained(struct backup_run *run);
struct backup_run_stats backup_run_stats(const struct backup_run *run);

bool backup_run_has_claim(const struct backup_run *run);
bool backup_run_has_leftovers(const struct backup_run *run); /* packs of runs that have failed */
bool backup_run_is_whole(const struct backup_run *run);      /* no object uses a damaged pack */

/* The object has packs, but no point has used any: a run has taken it, and has then failed. */
bool backup_run_is_unpublished(const struct backup_run *run, const struct backup_object *object);

/* The draft, which must be finished, becomes the object. */
void backup_run_take(struct backup_run *run, const char *name);

/* The new point has no such object, and its draft is discarded. */
void backup_run_drop(struct backup_run *run, const char *name);

/* Forgets an object's draft, and what it uses. */
void backup_run_discard_draft(struct backup_run *run, const char *name);

/* The object and its draft get a valid name, and whatever had that one is dropped. */
void backup_run_rename(struct backup_run *run, const char *name, const char *to);

/* The new point does not retain that one. */
void backup_run_forget(struct backup_run *run, uint64_t point);

/* Saves the objects, drafts and known damage for the next run, without making a point. Not while a
 * writer is open: backup_writer_checkpoint() is for that. */
int backup_run_checkpoint(struct backup_run *run, struct problem *p);

/* Waits for the uploads that overlapping writers have left in flight (writer.h). */
int backup_run_flush(struct backup_run *run, struct problem *p);

/*
 * Extends the locks that the new point needs, which the commit would do otherwise, and saves its progress
 * in checkpoints. So call it before forgetting the points that only the new point replaces.
 */
int backup_run_extend_locks(struct backup_run *run, struct problem *p);

/*
 * Checks the objects' packs against a listing, and reads a sample as a restore would. A commit does
 * this itself, unless no object was taken since. After BACKUP_MISSING or BACKUP_DAMAGED, a
 * checkpoint saves the finding for the next run to repair.
 */
int backup_run_prove(struct backup_run *run, struct problem *p);

struct backup_commit {
    int64_t time_ms;
    json_t *config;  /* borrowed, like the next; may be NULL */
    json_t *summary; /* small: every later point repeats it while this one is retained */
};

/* After a failure, BACKUP_SUPERSEDED included, the point may or may not be listed. If it is, it is
 * complete. */
int backup_run_commit(struct backup_run *run, const struct backup_commit *commit,
                      struct problem *p);

/* Deletes what no retained point needs. Only right after a commit or a checkpoint that succeeded. */
int backup_run_prune(struct backup_run *run, struct problem *p);

/*
 * Writes a checkpoint, and prunes. If the target takes no upload, this fails with its refusal, but
 * first evicts the forgotten points (K11), and what failed runs have left (K13). If `files_evicted`
 * has grown, a new run may get further.
 */
int backup_run_free_space(struct backup_run *run, struct problem *p);

/* After a failure: if the target has refused an upload, deletes the run's own packs that no head
 * refers to, so that the next run finds space for its claim. The run can then only be closed. */
void backup_run_clean_up(struct backup_run *run, const struct problem *failure);

#endif /* BACKUP_REPO_RUN_H */
