/*
 * Uploads a snapshot of one image or volume during a backup run. An interrupted upload is finished
 * first. If an earlier snapshot that was uploaded still exists, only the changes since then are
 * read, unless damage in the repository calls for a full pass.
 */

#ifndef BACKUP_CLUSTER_UPLOAD_H
#define BACKUP_CLUSTER_UPLOAD_H

#include "backup/cluster/worker.h"

/* Leaves a finished draft under this name. */
int upload_snapshot(struct worker *w, struct backup_run *run, const struct map_snapshot *t,
                    const char *name, struct problem *p);

#endif /* BACKUP_CLUSTER_UPLOAD_H */
