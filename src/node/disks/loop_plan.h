/*
 * Which of a node's loops serves a disk, and when such a loop is saturated. Pure.
 *
 * By default a flash disk has a loop of its own while there are two cores for each of them. Otherwise
 * the disks share one loop for every two cores, and at least one. HDDs always share: beside flash disks
 * with loops of their own, they take the pairs of cores that are left, but at most one loop for every
 * four of them.
 *
 * Disks are placed one by one, and never move. If all flash disks come first, the result follows this
 * rule exactly. One that is added later gets the best loop that the others leave it.
 */

#ifndef NODE_DISKS_LOOP_PLAN_H
#define NODE_DISKS_LOOP_PLAN_H

#include <stdbool.h>
#include <stdint.h>

#include "admin/health/peer_report.h"

enum { DISK_LOOPS_MAX = 64, HDDS_PER_LOOP = 4 };

struct loop_plan {
    uint32_t cores;   /* that the process may use */
    uint32_t setting; /* so many loops, of which an empty one comes first; 0: the default rule */
    struct loop_disks {
        uint32_t flash, hdds;
    } loops[DISK_LOOPS_MAX];
};

/* Adds a disk, and returns the number of its loop. The plan has fewer than DISK_LOOPS_MAX disks. */
uint32_t loop_plan_add(struct loop_plan *p, bool is_hdd);

/* What would relieve this loop. */
enum loop_remedy loop_plan_remedy(const struct loop_plan *p, uint32_t loop);

enum {
    LOOP_SAMPLE_S = 5,
    LOOP_SATURATED_SAMPLES = 12, /* in a row, each with at least … */
    LOOP_SATURATED_PERMILLE = 900,
    LOOP_RELIEVED_PERMILLE = 750, /* one sample below this ends it */
};

struct loop_load {
    uint32_t permille; /* of one core, in the last sample */
    uint32_t full_samples;
    bool is_saturated;
};

/* The loop has worked for `work_ns` of the last `elapsed_ns`, which is not 0. */
void loop_load_sample(struct loop_load *l, int64_t work_ns, uint64_t elapsed_ns);

#endif /* NODE_DISKS_LOOP_PLAN_H */
