/*
 * Tracks which NFS clients use which volumes. NFS does not tell a server what is mounted, so each
 * volume that a connection has used counts as a mount.
 */

#ifndef GW_NFS_CLIENTS_H
#define GW_NFS_CLIENTS_H

#include "io/loop.h"

struct nfs_server;

/* The volumes that a connection has used since it began. Begins as zero. */
struct nfs_volumes_used {
    uint64_t *ids;
    uint32_t count;
};

void nfs_volumes_used_add(struct nfs_volumes_used *used, uint64_t volume);
void nfs_volumes_used_clear(struct nfs_volumes_used *used);

/* On the server's loop. `volume` is 0 for an idle client of version 4.1 that has only renewed its lease. */
void nfs_server_each_mount(const struct nfs_server *s,
                           void (*each)(void *arg, const struct loop_addr *client, uint64_t volume),
                           void *arg);

#endif /* GW_NFS_CLIENTS_H */
