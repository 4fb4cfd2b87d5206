/*
 * The entry points through which the command line runs backup jobs and inspects restore points.
 * All run on a node, and block.
 */

#ifndef BACKUP_CLUSTER_WORK_H
#define BACKUP_CLUSTER_WORK_H

#include "host/target.h"

/*
 * One attempt at the job of this name. If the job fails, that is recorded, and this succeeds. It
 * prints a dot now and then while it advances. was_stuck: the last worker printed none for too long
 * and was ended, so only record that failure.
 */
int backup_work(const struct target *node, const char *job, bool was_stuck, struct problem *p);

/* Tries the named target from this node, and records the result. Finding flaws is a success. */
int backup_try(const struct target *node, const char *target, struct problem *p);

/* What a restore point of the named target holds, as a new array. */
int backup_point_contents(const struct target *node, const char *target, uint64_t run, json_t **out,
                          struct problem *p);

#endif /* BACKUP_CLUSTER_WORK_H */
