/*
 * The form of `skerry recover` that rebuilds the cluster's state from the data disks alone, and
 * `skerry store scan`, which describes a host's disks in a file for such a recovery on another host
 * (rescue/README.md).
 */

#ifndef CLI_OFFLINE_RECOVER_DISKS_H
#define CLI_OFFLINE_RECOVER_DISKS_H

#include "cli/cli.h"

int cli_store_scan(struct cli *c, struct problem *p);
int cli_recover_from_disks(struct cli *c, struct problem *p);

#endif /* CLI_OFFLINE_RECOVER_DISKS_H */
