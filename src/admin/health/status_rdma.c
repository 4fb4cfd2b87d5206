#include "admin/health/status_rdma.h"

#include <stdio.h>

#include "admin/health/probes.h"
#include "admin/health/status.h"
#include "base/check.h"
#include "base/text.h"

static const struct rdma_advice advice[RDMA_OBSTACLES] = {
    [RDMA_OBSTACLE_TLS] = {"it is not encrypted, and so needs tls = off",
                           "under [net] in the node file, set tls = off if the network is "
                           "isolated, or else remove rdma; then restart the node"},
    [RDMA_OBSTACLE_NO_LIBRARY] = {"libibverbs is missing, or skerry was built without it",
                                  "install libibverbs (Debian: libibverbs1, ibverbs-providers), "
                                  "and restart the node"},
    [RDMA_OBSTACLE_NO_DEVICE] = {"the device cannot be opened",
                                 "check it with ibv_devinfo, and restart the node; rdma = auto "
                                 "needs a device that has the node's address for RoCE v2"},
    [RDMA_OBSTACLE_NO_ACCESS] = {"the node may not open the device",
                                 "give the node's user access to /dev/infiniband, and restart it"},
};

struct rdma_advice status_rdma_advice(enum rdma_obstacle obstacle)
{
    check(obstacle != RDMA_OBSTACLE_NONE && obstacle < RDMA_OBSTACLES);
    return advice[obstacle];
}

/* Adds the names of the nodes that have this obstacle to `list`, and returns their number. */
static uint32_t list_nodes(const struct status_input *in, uint32_t obstacle,
                           char list[STATUS_LIST_MAX])
{
    uint32_t count = 0;

    for (uint32_t i = 0; in->probes != NULL && i < in->probes->reports_count; i++) {
        const struct peer_report *report = in->probes->reports[i];
        const struct map_node *node = map_node(in->map, report->node);
        if (node == NULL || report->rdma_obstacle != obstacle)
            continue;
        status_list(list, node->name);
        count++;
    }
    return count;
}

/* A report has each code once, so it names one obstacle at a time. */
void status_check_rdma(const struct status_input *in, struct status_report *r)
{
    for (uint32_t obstacle = RDMA_OBSTACLE_TLS; obstacle < RDMA_OBSTACLES; obstacle++) {
        char list[STATUS_LIST_MAX] = "";
        const uint32_t count = list_nodes(in, obstacle, list);
        if (count == 0)
            continue;
        struct status_check *c = status_add(r, "RDMA_UNUSED", STATUS_WARN);
        c->count = count;
        snprintf(c->message, sizeof(c->message), "RDMA is unused, because %s: %s",
                 advice[obstacle].cause, list);
        str_copy(c->action, sizeof(c->action), advice[obstacle].action);
        return;
    }
}
