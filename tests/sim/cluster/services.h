/* What a node runs beside Raft, its OSD and its client, as src/node/node.c does: the volumes that
 * it owns, what reaches all others, and gateways for NBD, NVMe and NFS. */

#ifndef TESTS_SIM_SERVICES_H
#define TESTS_SIM_SERVICES_H

#include "tests/sim/cluster/cluster.h"

enum { SERVICES_NBD_PORT = 10809, SERVICES_NFS_PORT = 2049, SERVICES_NVME_PORT = 4420 };

/* For cluster_options. */
void services_open(struct cluster_node *n);
void services_close(struct cluster_node *n); /* their loops are dead; before those of the node */

#endif /* TESTS_SIM_SERVICES_H */
