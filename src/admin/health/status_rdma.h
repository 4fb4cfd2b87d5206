/* The health check for nodes whose node file names an RDMA device that they do not use. Pure. */

#ifndef ADMIN_HEALTH_STATUS_RDMA_H
#define ADMIN_HEALTH_STATUS_RDMA_H

#include "admin/health/peer_report.h"

struct status_input;
struct status_report;

struct rdma_advice {
    const char *cause, *action;
};

/* For a node's own log, and for the health check. There is none for RDMA_OBSTACLE_NONE. */
struct rdma_advice status_rdma_advice(enum rdma_obstacle obstacle);

void status_check_rdma(const struct status_input *in, struct status_report *r);

#endif /* ADMIN_HEALTH_STATUS_RDMA_H */
