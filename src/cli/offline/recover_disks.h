/* `skerry store scan`, and `skerry recover` from the data disks alone (rescue/README.md). */

#ifndef CLI_OFFLINE_RECOVER_DISKS_H
#define CLI_OFFLINE_RECOVER_DISKS_H

#include "cli/cli.h"

int cli_store_scan(struct cli *c, struct problem *p);
int cli_recover_from_disks(struct cli *c, struct problem *p);

#endif /* CLI_OFFLINE_RECOVER_DISKS_H */
