/*
 * Matches the images and volumes of two sites for a failback, whatever their names are by then.
 *
 * When site B publishes all of a restore point of site A, it records the *origin* of each image and
 * volume: its ref in site A (struct map_backup_origin). B's own restore points list these:
 *
 *     "origins": {ID OF CLUSTER A: {REF IN A: REF IN B, or null if B has deleted it}}
 *
 * So site A, when it follows B, can tell what B has renamed or deleted from what B has never had.
 *
 * A restore by name takes nothing over. Its origins are kept apart, and only show a later restore
 * that the cluster has had the object and its rights before (rights.h).
 */

#ifndef BACKUP_CLUSTER_ORIGINS_H
#define BACKUP_CLUSTER_ORIGINS_H

#include "backup/cluster/plan.h"

/* Before the first of the plan's copies is published. */
int origins_record(struct worker *w, const struct plan *plan, struct problem *p);

/* Returns the numbers of the images that were restored by name from that cluster, by their refs there. */
json_t *origins_by_name(const struct map *m, const char *owner);

/* The value of "origins", or NULL if there are none. */
json_t *origins_describe(const struct map *m);

/*
 * Returns this cluster's images and volumes that give way to the other site's plan, as the objects
 * of a manifest. Each has the number of the object whose copy it is to become, or none if it is
 * to be dropped.
 */
json_t *origins_find_replaced(const struct worker *w, const struct plan *theirs);

/* Names what this cluster still serves, although the other site has taken it over. */
void origins_remark(struct worker *w, const struct plan *theirs);

#endif /* BACKUP_CLUSTER_ORIGINS_H */
