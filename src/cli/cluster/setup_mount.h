/*
 * Warns if a node directory is on a network mount. Skerry's systemd service starts before remote
 * file systems, because they may use the node. If the node directory is on one of them, systemd
 * finds an ordering cycle at boot, and drops either the service or the mount.
 */

#ifndef CLI_CLUSTER_SETUP_MOUNT_H
#define CLI_CLUSTER_SETUP_MOUNT_H

/* Warns on standard error if `dir`, which exists, is below a mount that needs the network. */
void setup_warn_of_network_mount(const char *dir);

#endif /* CLI_CLUSTER_SETUP_MOUNT_H */
