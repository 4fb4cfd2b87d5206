/* `skerry cluster stop`: stops all nodes in order, and says which of them have exited. */

#ifndef CLI_CLUSTER_STOP_H
#define CLI_CLUSTER_STOP_H

#include "cli/cli.h"

int cli_cluster_stop(struct cli *c, struct problem *p);

#endif /* CLI_CLUSTER_STOP_H */
