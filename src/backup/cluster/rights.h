/*
 * Decides which of a restore point's *rights* come back: API users, S3 keys, settings, the access
 * rules of images, the exports of volumes, and the policies and ACLs of buckets.
 *
 * A cluster that has never had them gets them all, and so does a standby that is promoted. A
 * *living* cluster is one that made the point, or that has taken over from or handed over to the one
 * that did. Whatever right it lacks, it may have removed, so it gets a right back only on evidence:
 *
 * - the operator names it, such as user:ann or access:vm1; or
 * - the *original* of the image or volume still has it; or
 * - the original is deleted, and lost no grant after the point (meta/apply/apply_revocation.c).
 *
 * Any other cluster counts as a living one for those objects that it has restored by name before.
 */

#ifndef BACKUP_CLUSTER_RIGHTS_H
#define BACKUP_CLUSTER_RIGHTS_H

#include "backup/cluster/plan.h"

struct rights {
    struct worker *w;
    const struct plan *plan;
    bool doubts_grants; /* those of images, volumes and buckets */
    bool doubts_config; /* users and settings */
    bool doubts_keys;
    json_t *originals; /* this cluster's refs, by the point's; NULL: they are the same */
};

void rights_open(struct rights *r, struct worker *w, const struct plan *plan);
void rights_close(struct rights *r);

/* Before a restore begins: fails if something that it names could not be installed. */
int rights_check(const struct rights *r, struct problem *p);

/* Whether a user, key or setting that the cluster lacks comes back. `prefix`: BACKUP_USER_PREFIX, ... */
bool rights_admit(const struct rights *r, const char *prefix, const char *name);
/* Whether one of the cluster's S3 keys that the point lacks outlasts the restore of the buckets. */
bool rights_keep_key(const struct rights *r, const struct map_s3_key *own);

/* The rules or kept grants that the item gets, as a new object in the form of its description's. */
json_t *rights_rules(const struct rights *r, const struct plan_item *item, bool are_kept);
/* The exports that the item gets, as a new array. The most specific come first, so that no host ever
 * has the options of a wider network. */
json_t *rights_exports(const struct rights *r, const struct plan_item *item);
/* Whether the plan's buckets are put in quarantine (volume/bucket/quarantine.c). */
bool rights_need_quarantine(const struct rights *r);

/* After everything is installed: names what the point has and the cluster lacks. */
int rights_remark(const struct rights *r, struct problem *p);

/* In a failback, before the standby moves from the point `last` to `next`: deletes the cluster's own
 * users that the other site has deleted. A promotion takes all other rights from its point alone. */
int rights_follow_removals(struct worker *w, const struct plan *last, const struct plan *next,
                           struct problem *p);

#endif /* BACKUP_CLUSTER_RIGHTS_H */
