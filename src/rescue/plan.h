/*
 * Plans the recovery of a cluster from the scans of its disks (rescue/scan.h). It chooses the
 * newest readable copy of the cluster's state, and finds the disks and data that may be newer than
 * that copy.
 */

#ifndef RESCUE_PLAN_H
#define RESCUE_PLAN_H

#include "meta/state/rebuild.h"
#include "rescue/copy.h"
#include "rescue/scan.h"

enum plan_disk {
    PLAN_MISSING, /* or only an old image of it was scanned */
    PLAN_BLANK,   /* it has no copy, so nothing says which state it has acted on */
    PLAN_AHEAD,   /* its copy is newer, but cannot be read */
    PLAN_SOUND,
};

struct rescue_plan {
    const struct map *map;
    struct copy_secrets secrets;
    const struct scan_disk *source; /* of that copy */

    /* For each of map->osds. */
    const struct scan_disk **disks; /* NULL: missing */
    bool *is_present;

    bool is_exact; /* no disk can have acted on a newer state */
    struct rebuild_layer *layers;
    size_t layers_count;
};

/* 0, or -1 with the problem. The scan must outlive the plan, which needs rescue_plan_free() in both cases. */
int rescue_plan_make(struct rescue_plan *plan, const struct rescue_scan *scan,
                     const struct rescue_key *key, struct problem *p);
void rescue_plan_free(struct rescue_plan *plan);

/* An OSD that has failed for good or never started is not missed. */
enum plan_disk rescue_plan_disk_of(const struct rescue_plan *plan, const struct map_osd *osd);

/* False: the state does not know this disk, or has seen it start since. */
bool rescue_plan_uses(const struct rescue_plan *plan, const struct scan_disk *disk);

#endif /* RESCUE_PLAN_H */
