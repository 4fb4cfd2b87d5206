/*
 * A node that is stopped in order, as `systemctl stop` does it (src/node/node.c): its gateways, its
 * volumes and its OSD end what they have begun, the cluster is told, and the lead is handed over.
 * Each may take only so long.
 */

#ifndef TESTS_SIM_STOPS_H
#define TESTS_SIM_STOPS_H

#include "tests/sim/cluster/cluster.h"

void stop_begin(struct cluster_node *n);
/* Goes on with it; call it now and then. True: only the process is left, and may end. */
bool stop_step(struct cluster_node *n);

#endif /* TESTS_SIM_STOPS_H */
