/*
 * Drives the node's health monitoring once a second, for `skerry status`: it probes the other
 * nodes, and watches background jobs and the paths of NVMe hosts.
 *
 * Threading: the control loop.
 */

#ifndef NODE_MONITOR_HEALTH_H
#define NODE_MONITOR_HEALTH_H

#include "admin/admin.h"
#include "admin/health/path_watch.h"
#include "admin/health/probes.h"
#include "admin/jobs/watch.h"

struct node;

struct node_health {
    struct probes probes;
    struct job_watch jobs;
    struct path_watch paths;

    /* Private. */
    struct node *node;
    struct loop_timer timer;
    struct task task;
    uint64_t ran_ns, jobs_due_ns;
    struct admin_osds osds;
    enum { HEALTH_QUERY_NONE, HEALTH_QUERY_ASKED, HEALTH_QUERY_ANSWERED } query; /* of `osds` */
    struct admin_say survey; /* of paths; under way while it has `nodes` */
    /* The message visits each of the volumes' loops, and has the next four until it is back. */
    struct loop_msg volumes_msg;
    uint32_t volumes_loop;
    struct full_volumes full_volumes;
    struct strained_volumes strained;
    struct obstacles found_obstacles;
    bool asks_volumes;
    struct obstacles volume_obstacles; /* those that its last round has found */
};

struct node_health *node_health_open(struct node *n); /* once it has its meta */
void node_health_start(struct node_health *h);        /* once all loops serve */
void node_health_stop(struct node_health *h);         /* before any of them stops */
void node_health_close(struct node_health *h);        /* the loop is dead */

#endif /* NODE_MONITOR_HEALTH_H */
