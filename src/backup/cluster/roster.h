/*
 * Decides which objects (backed-up images and volumes) a new restore point carries over from the
 * last one, and under which names.
 *
 * An object is matched to its image by the ref in its description: an ID that survives renames
 * (meta/ref.h). A backup run uses the names as they were when it began. Each point lists the refs
 * that the schedule has selected. An image that was listed and still exists, but is no longer
 * selected, is a *stray*: its object is kept and reported until the schedule is changed, or ended and set again.
 */

#ifndef BACKUP_CLUSTER_ROSTER_H
#define BACKUP_CLUSTER_ROSTER_H

#include "backup/cluster/worker.h"

/* In a point's `config`: it has objects of images that a standby holds, as they were before that. */
#define ROSTER_OUTDATED "outdated"

struct roster {
    struct worker *w;
    struct backup_run *run;
    const json_t *schedule; /* the spec of the target's standing job; or NULL */
    uint64_t schedule_ms;   /* when that was set */
    const json_t *scope;    /* the spec that says what to back up */

    /* As of roster_open(): */
    json_t *all, *scheduled; /* selection_index() of everything, and of the schedule */
    json_t *strays;          /* their names, by ref */
};

/* Renames the run's objects as their images were renamed. */
void roster_open(struct roster *r);
void roster_close(struct roster *r); /* opened or not */

void roster_name(const struct roster *r, const struct map_image *i, char dst[MAP_SUBJECT_MAX]);

/* Does the run carry over objects whose images a standby has taken over? */
bool roster_has_adopted(const struct roster *r);
/* For a run that selects nothing: empty points would in time expire all that have data. */
int roster_check_empty(const struct roster *r, struct problem *p);
/* How many the run should have backed up, but could not select. `first` says why, if there are any. */
uint32_t roster_count_missing(const struct roster *r, struct problem *first);

/* Drops the objects of buckets, but for those whose names are keys of `kept`. */
void roster_drop_buckets(struct roster *r, json_t *kept);
/* Drops what was deleted or is not wanted, and adds the schedule's refs to the point's `config`. */
void roster_finish(struct roster *r, json_t *config);

#endif /* BACKUP_CLUSTER_ROSTER_H */
