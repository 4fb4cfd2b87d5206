/*
 * Opens the RDMA device that the node's configuration names. If that fails, the node logs why, and
 * uses TCP.
 */

#include <errno.h>
#include <string.h>
#include <strings.h>

#include "base/log.h"
#include "io/verbs.h"
#include "node/internal.h"

static const char *why_not(int error)
{
    if (error == -EACCES)
        return "this process may not open the device in /dev/infiniband";
    return error == -ENOSYS
               ? "libibverbs (Debian: libibverbs1, ibverbs-providers) is not installed, "
                 "or this program was built without it"
               : "there is no such device; `auto` needs one that has the node's address for RoCE "
                 "v2";
}

void node_rdma_open(struct node *n)
{
    const char *device = n->conf.rdma;
    bool is_any = strcasecmp(device, "auto") == 0;

    if (device[0] == '\0' || strcasecmp(device, "off") == 0)
        return;
    int error = verbs_open(is_any ? NULL : device, &n->conf.advertise, &n->net_identity.rdma);
    if (error != 0) {
        log_warn("node", "no RDMA, so TCP is used: %s rdma=%s", why_not(error), device);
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
