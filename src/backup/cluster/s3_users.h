/*
 * S3 users (meta/s3_user.h) in a restore point's configuration, as its list `s3_users`. Deleted ones
 * are listed too, since the point's buckets may still name them. A point from below feature level 6
 * has no list, and all its users are of the first generation.
 */

#ifndef BACKUP_CLUSTER_S3_USERS_H
#define BACKUP_CLUSTER_S3_USERS_H

#include "backup/cluster/worker.h"

json_t *s3_users_describe(const struct map *m);
bool s3_users_are_valid(const json_t *config);

/* Merges the point's users into the cluster's. A user that was deleted on either side stays deleted. */
int s3_users_install(struct worker *w, const json_t *config, struct problem *p);

/* After that: whether the point's user of this name lives here, and so may get its keys back. */
bool s3_users_has_same(const struct map *m, const json_t *config, const char *name);

/* Makes that so, for a key that the operator has named, unless another user has the name. */
int s3_users_revive(struct worker *w, const json_t *config, const char *name, struct problem *p);
/* Before such a restore begins: fails if another user has the name. */
int s3_users_check_name(const struct map *m, const json_t *config, const char *name,
                        struct problem *p);

/* Records the owner of a single restored bucket, unless its name has a record. */
int s3_users_adopt(struct worker *w, struct slice id, struct problem *p);

#endif /* BACKUP_CLUSTER_S3_USERS_H */
