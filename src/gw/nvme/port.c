/*
 * Opens and closes the NVMe/TCP target's port and discovery port at run time (gw/server.h), and
 * ends the connections that came through a port that is now closed.
 */

#include <string.h>

#include "base/log.h"
#include "gw/nvme/internal.h"

int nvme_server_open_port(struct nvme_server *s, const struct loop_addr *addr,
                          const struct loop_addr *discovery)
{
    int error = gw_server_open_port(&s->base, GW_PORT_MAIN, addr);

    if (error != 0 || discovery == NULL)
        return error;
    error = gw_server_open_port(&s->base, GW_PORT_HELPER, discovery);
    if (error != 0)
        log_info("nvme", "no NVMe discovery on port %u, so hosts have to name port %u: %s",
                 discovery->port, addr->port, strerror(-error));
    return 0;
}

void nvme_server_close_port(struct nvme_server *s)
{
    gw_server_close_port(&s->base);
}

void nvme_server_end_closed(struct nvme_server *s)
{
    list_for_each (pos, &s->queues) {
        struct nvme_queue *q = container_of(pos, struct nvme_queue, link);
        if (gw_server_has_closed(&q->front->base, q->opening))
            nvme_queue_close(q);
    }
}
