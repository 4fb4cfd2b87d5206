/*
 * Restores an *excerpt* of a restore point: one file or directory into the live volume of the same
 * name, or one bucket, prefix or object into a new bucket. README.md has the rules.
 */

#ifndef BACKUP_EXCERPT_EXCERPT_H
#define BACKUP_EXCERPT_EXCERPT_H

#include "backup/cluster/worker.h"

/* Makes one attempt at the worker's job, whose specification asks for an excerpt
 * (backup_spec_is_excerpt()). Sets w->result and w->retries. */
int excerpt_restore(struct worker *w, const struct backup_point *point, struct problem *p);

#endif /* BACKUP_EXCERPT_EXCERPT_H */
