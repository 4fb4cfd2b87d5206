/* Brings one object of a run up to a snapshot, by the cheapest way that is still open. */

#ifndef BACKUP_CLUSTER_UPLOAD_H
#define BACKUP_CLUSTER_UPLOAD_H

#include "backup/cluster/worker.h"

/* Leaves a finished draft under the name of the snapshot's image or volume, which it stores in `name`. */
int upload_snapshot(struct worker *w, struct backup_run *run, uint32_t snapshot,
                    char name[MAP_SUBJECT_MAX], struct problem *p);

#endif /* BACKUP_CLUSTER_UPLOAD_H */
