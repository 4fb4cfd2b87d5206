/*
 * The S3 master keys of restore points (meta/master_key.h).
 *
 * A point's configuration has the current key as `s3_master_key`. From feature level 6, its objects
 * may also have any of `s3_other_master_keys`. All are sealed with the repository's key.
 */

#ifndef BACKUP_CLUSTER_MASTER_KEYS_H
#define BACKUP_CLUSTER_MASTER_KEYS_H

#include "backup/cluster/worker.h"
#include "meta/master_key.h"

/* Adds the other keys to the configuration, if the cluster has any. */
int master_keys_describe(const struct worker *w, json_t *config, struct problem *p);

/* Adds all of a point's keys that can be opened. */
void master_keys_of_point(const json_t *config, const struct backup_key *repository_key,
                          struct master_keyring *ring);

/* Whether two points have a key in common, as those of one set of buckets do. */
bool master_keys_are_related(const struct worker *w, const json_t *config, const json_t *other);

/*
 * Before buckets are published: makes the cluster keep the point's keys and its own. `current` is
 * the key that is to become current, sealed for this cluster. It is empty if the cluster has replaced
 * that key, which a restore must not undo.
 */
int master_keys_install(struct worker *w, const json_t *config, char current[SEAL_LONG_TEXT],
                        struct problem *p);

#endif /* BACKUP_CLUSTER_MASTER_KEYS_H */
