/*
 * Frees a volume's *dead extents*: the data of removed files, unused S3 contents and truncated
 * tails (README.md, Q1 to Q4).
 *
 * The queue of dead extents is in the database. struct reclaim holds only those that are being
 * freed, so losing it in a new epoch merely repeats work. A round is collect(), record() in a
 * transaction, scan() and start(). None of them waits for the data's disks, unless its comment says
 * so.
 *
 * Functions return 0, an error of SQLite (> 0), or an -errno after which the volume must be given
 * up.
 *
 * Threading: the volume's worker.
 */

#ifndef VOLUME_RECLAIM_H
#define VOLUME_RECLAIM_H

#include "base/hash.h"
#include "base/list.h"
#include "volume/bucket/stranded.h"
#include "volume/tables.h"
#include "volume/vfs.h"

enum reclaim_state {
    RECLAIM_READY,
    RECLAIM_RUNNING,
    RECLAIM_ENDED,
    RECLAIM_BLOCKED,
    RECLAIM_STATES
};

struct reclaim {
    /* Kept up to date by the caller. */
    const struct volume_disk *disk;
    struct tables *tables;
    struct ages ages;
    struct stranded stranded; /* part of the queue while commits are deferred */

    bool defers_commits; /* from reclaim_defer_commits() until a pass is complete */
    int64_t freed_ns;    /* when something was last freed */

    /* Private. */
    struct hash by_tag;
    struct list items[RECLAIM_STATES];
    uint32_t counts[RECLAIM_STATES];
    uint64_t cursor;  /* the pass continues with this file; 0: it is complete */
    uint64_t skipped; /* extents of this pass that were held or blocked */
    int64_t next_pass_ns;
    struct zero_batch batch;
};

void reclaim_init(struct reclaim *r);
void reclaim_deinit(struct reclaim *r);

/* Takes the results that have arrived. With `waits`, it gives the latest operation a moment. */
int reclaim_collect(struct reclaim *r, bool waits);
/* Removes what was freed from the tables; without `may_write`, it will be freed again later. */
int reclaim_record(struct reclaim *r, bool may_write);
int reclaim_scan(struct reclaim *r);
int reclaim_start(struct reclaim *r);
bool reclaim_has_more(const struct reclaim *r); /* another round would make progress at once */

/* There is no space for a commit: frees the whole queue first. */
void reclaim_defer_commits(struct reclaim *r);

/* A failed write may have left data in a part of the file that was already zeroed. */
void reclaim_restart(struct reclaim *r, uint64_t file);

/*
 * For a request that needs zeros: starts the next piece of the extent out of turn, and gives it a moment.
 * A stray extent is in no table: it may hold unreported writes of earlier epochs (F17).
 * *outcome is 0 if there is progress to record, -EAGAIN if not yet, -ENOSPC or -ENODATA.
 */
int reclaim_expedite(struct reclaim *r, const struct dead_extent *extent, bool is_stray,
                     int *outcome);

#endif /* VOLUME_RECLAIM_H */
