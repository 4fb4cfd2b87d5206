/*
 * Answers the admin API's queries about the contents of restore points. A node never contacts a
 * backup target itself, so it runs `skerry backup read` for each (admin/api/backup/backup_contents.c).
 */

#ifndef BACKUP_BROWSE_QUERY_H
#define BACKUP_BROWSE_QUERY_H

#include "host/target.h"

/* `query` has the route's parameters, which the node has validated, and "find" for the route
 * `matches`. Blocks, and returns 0 with a new reference, or -1. */
int backup_query(const struct target *node, const char *target, const json_t *query, json_t **out,
                 struct problem *p);

#endif /* BACKUP_BROWSE_QUERY_H */
