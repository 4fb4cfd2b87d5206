/*
 * `skerry volume salvage`, which saves what is readable of a damaged volume: the command's options,
 * and its report of losses as text or JSON.
 */

#ifndef CLI_VOLUMES_SALVAGE_H
#define CLI_VOLUMES_SALVAGE_H

#include "cli/cli.h"

int cli_volume_salvage(struct cli *c, struct problem *p);

#endif /* CLI_VOLUMES_SALVAGE_H */
