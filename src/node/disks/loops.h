/* The loops that serve a node's disks. Each starts with its first disk, and stays until the node ends. */

#ifndef NODE_DISKS_LOOPS_H
#define NODE_DISKS_LOOPS_H

#include <stdatomic.h>

#include "base/metric.h"
#include "host/thread.h"
#include "meta/problem.h"
#include "node/disks/loop_plan.h"

struct net;
struct node;

struct disk_loop {
    struct node_thread thread;
    uint32_t number;
    char name[16];            /* of the thread: "disks.0" */
    atomic_uint first_osd;    /* which labels the loop's metrics; set by each scrape */
    atomic_bool is_saturated; /* as in `load` */

    /* Its own. */
    struct net *nets[DISK_LOOPS_MAX]; /* of its OSDs, also of those that are gone */
    uint32_t nets_count;
    struct loop_timer timer;
    struct loop_load load;
    uint64_t sampled_ns;
    int64_t work_ns;
};

struct disk_loops {
    uint32_t cores; /* that the process could use when it started */
    struct disk_loop all[DISK_LOOPS_MAX];
};

extern const struct metric_table disk_loop_metrics; /* of struct loop_load */

/* ---- On a plain thread that may start OSDs ---- */

void disk_loops_init(struct node *n);
/* Only a name in /dev is looked up, because any other path may hang. */
bool disk_loops_is_hdd(const char *path);
/* The loop for one more disk. NULL, with the problem: it cannot be started. */
struct disk_loop *disk_loops_choose(struct node *n, bool is_hdd, struct problem *p);
void disk_loops_halt(struct node *n);
void disk_loops_destroy(struct node *n);

/* ---- On the control loop ---- */

/* For the first saturated loop; LOOP_REMEDY_NONE: there is none. */
enum loop_remedy disk_loops_remedy(const struct node *n);

#endif /* NODE_DISKS_LOOPS_H */
