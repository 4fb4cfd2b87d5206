/* Brings one object of a run up to a snapshot, by the cheapest way that is still open. */

#ifndef BACKUP_CLUSTER_UPLOAD_H
#define BACKUP_CLUSTER_UPLOAD_H

#include "backup/cluster/worker.h"

/* Leaves a finished draft under this name. */
int upload_snapshot(struct worker *w, struct backup_run *run, const struct map_snapshot *t,
                    const char *name, struct problem *p);

#endif /* BACKUP_CLUSTER_UPLOAD_H */
