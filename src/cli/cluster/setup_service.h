/*
 * The options `--service` and `--disk` of `skerry init` and `skerry join`, with which the same
 * command also starts the node as a systemd service and adds its disk.
 */

#ifndef CLI_SETUP_SERVICE_H
#define CLI_SETUP_SERVICE_H

#include "cli/cli.h"

/* Before anything is written: can that be done? */
int service_check(const struct cli *c, struct problem *p);

/* Does what the options say; without them nothing. */
int service_start(struct cli *c, struct problem *p);

/* Gives the default directory to the user skerry, as the service does on a node. Drivers run as that user. */
void service_hand_over_dir(const struct cli *c);

#endif /* CLI_SETUP_SERVICE_H */
