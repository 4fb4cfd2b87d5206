/*
 * Notices background jobs that make no progress.
 *
 * Jobs of one kind take turns, so one that waits while another advances is not stalled. For each
 * kind, the watch follows one pending job and a figure that changes with any progress of that kind.
 * The job is stalled if it stays pending and the figure stays the same for too long.
 *
 * Pure. Memory: the owner's; all zero is a watch that has seen nothing.
 */

#ifndef ADMIN_HEALTH_JOB_WATCH_H
#define ADMIN_HEALTH_JOB_WATCH_H

#include "meta/map/map.h"

enum job_kind { JOB_FLATTEN, JOB_MERGE, JOB_CONVERT, JOB_SCHEDULE, JOB_KINDS };

struct job_watch_input {
    const struct map *map;
    uint64_t now_ms;  /* monotonic */
    uint64_t wall_ms; /* since 1970; 0: the clocks disagree */
    bool knows_layer_steps;
    uint64_t layer_steps; /* of all OSDs (osd_status) */
    uint64_t lag_ms;      /* how old that figure may be */
};

struct job_watch {
    struct watched_job {
        uint64_t id; /* of a layer, pool or image; 0: none is pending */
        uint64_t progress, since_ms;
        uint32_t most;    /* jobs that were pending at once since then */
        uint32_t stalled; /* this job and those that wait with it; 0: it is not stalled */
        char name[MAP_SUBJECT_MAX + 32]; /* if it is: "flatten of vm" */
    } kinds[JOB_KINDS];
};

void job_watch_run(struct job_watch *w, const struct job_watch_input *in);

#endif /* ADMIN_HEALTH_JOB_WATCH_H */
