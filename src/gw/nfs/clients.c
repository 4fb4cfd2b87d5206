#include "gw/nfs/clients.h"

#include <stdlib.h>

#include "gw/nfs/internal.h"

void nfs_volumes_used_add(struct nfs_volumes_used *used, uint64_t volume)
{
    for (uint32_t i = 0; i < used->count; i++) {
        if (used->ids[i] == volume)
            return;
    }
    used->ids = mem_realloc(used->ids, (used->count + 1) * sizeof(*used->ids));
    used->ids[used->count++] = volume;
}

void nfs_volumes_used_clear(struct nfs_volumes_used *used)
{
    free(used->ids);
    *used = (struct nfs_volumes_used){0};
}

void nfs_server_each_mount(const struct nfs_server *s,
                           void (*each)(void *arg, const struct loop_addr *client, uint64_t volume),
                           void *arg)
{
    list_for_each (pos, &s->conns) {
        const struct nfs_conn *c = container_of(pos, struct nfs_conn, link);
        for (uint32_t i = 0; i < c->volumes_used.count; i++)
            each(arg, &c->address, c->volumes_used.ids[i]);
        if (c->volumes_used.count == 0 && c->v4_client != 0)
            each(arg, &c->address, 0);
    }
}
