/*
 * Warns when an export name refers to another image than when the same host last opened it.
 *
 * A client that reconnects by name gets whichever image has that name by then. NBD cannot tell such
 * a client from a new one, so we only warn. All of the node's servers share one cache, which the
 * listening server (the *front*) owns. A slot holds a hash of the host and the name, and the id of
 * the image that the host last got.
 */

#include <string.h>

#include "base/crc.h"
#include "base/log.h"
#include "gw/nbd/internal.h"
#include "meta/ref.h"

void nbd_warn_of_reused_name(const struct nbd_conn *c, const char *name)
{
    char client[LOOP_ADDR_STR];

    if (c->image == 0 || strncmp(name, REF_PREFIX, strlen(REF_PREFIX)) == 0)
        return;
    const uint64_t hash =
        crc_nvme(crc_nvme(0, c->address.ip, sizeof(c->address.ip)), name, strlen(name));
    const uint64_t now = hash >> 32 << 32 | (uint32_t)c->image;
    const uint64_t before = atomic_exchange(&c->front->names[hash % NBD_NAMES_KEPT], now);
    if (before == now || before >> 32 != now >> 32)
        return;
    loop_addr_format(&c->address, client, sizeof(client));
    log_warn("nbd",
             "a name is now another image than when this host last opened it: unless its pool was "
             "converted, stop any client that reconnected by itself, and connect by id export=%s "
             "client=%s",
             name, client);
}
