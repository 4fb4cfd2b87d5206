/*
 * Uploads a snapshot of one image or volume during a backup run. An interrupted upload is finished
 * first. If an earlier snapshot that was uploaded still exists, only the changes since then are
 * read, unless damage in the repository calls for a full pass.
 */

#ifndef BACKUP_CLUSTER_UPLOAD_H
#define BACKUP_CLUSTER_UPLOAD_H

#include "backup/cluster/worker.h"

/*
 * The snapshot will soon be uploaded under this name. If an image has not changed since its base,
 * *unchanged_since gets that base. Otherwise it gets 0, and the download of the object's index begins.
 */
int upload_foresee(struct worker *w, struct backup_run *run, const struct map_snapshot *t,
                   const char *name, uint32_t *unchanged_since, struct problem *p);

/* Leaves a finished draft under this name. `unchanged_since` is what upload_foresee() gave for `t`, or 0. */
int upload_snapshot(struct worker *w, struct backup_run *run, const struct map_snapshot *t,
                    const char *name, uint32_t unchanged_since, struct problem *p);

/* After a failure: whether one of these snapshots has been dropped, and the job may go on. IDs of 0 are ignored. */
bool upload_has_lost_snapshot(struct worker *w, const uint32_t *ids, uint32_t count,
                              const struct problem *failure);

#endif /* BACKUP_CLUSTER_UPLOAD_H */
