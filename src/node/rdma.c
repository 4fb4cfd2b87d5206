/*
 * Opens the RDMA device that the node's configuration names. If TLS rules that out, or it fails,
 * the node uses TCP, and says why in its log and its health report.
 */

#include <errno.h>
#include <string.h>
#include <strings.h>

#include "admin/health/status_rdma.h"
#include "base/log.h"
#include "io/verbs.h"
#include "node/internal.h"

static enum rdma_obstacle open_device(struct node *n)
{
    const char *name = strcasecmp(n->conf.rdma, "auto") == 0 ? NULL : n->conf.rdma;

    if (n->conf.tls != CONF_TLS_OFF)
        return RDMA_OBSTACLE_TLS;
    switch (verbs_open(name, &n->conf.advertise, &n->net_identity.rdma)) {
    case 0:
        return RDMA_OBSTACLE_NONE;
    case -ENOSYS:
        return RDMA_OBSTACLE_NO_LIBRARY;
    case -EACCES:
        return RDMA_OBSTACLE_NO_ACCESS;
    default:
        return RDMA_OBSTACLE_NO_DEVICE;
    }
}

void node_rdma_open(struct node *n)
{
    if (n->conf.rdma[0] == '\0' || strcasecmp(n->conf.rdma, "off") == 0)
        return;
    n->rdma_obstacle = open_device(n);
    if (n->rdma_obstacle != RDMA_OBSTACLE_NONE) {
        const struct rdma_advice advice = status_rdma_advice(n->rdma_obstacle);
        log_warn("node", "no RDMA, so TCP is used: %s; %s rdma=%s", advice.cause, advice.action,
                 n->conf.rdma);
        return;
    }
    n->net_identity.rdma->traffic_class = n->conf.rdma_traffic_class;
    log_info("node",
             "data goes over RDMA, not encrypted, to nodes that can do so too device=%s "
             "traffic_class=%u",
             n->net_identity.rdma->name, n->conf.rdma_traffic_class);
}

void node_rdma_close(struct node *n)
{
    if (n->net_identity.rdma != NULL)
        verbs_close(n->net_identity.rdma);
    n->net_identity.rdma = NULL;
}
