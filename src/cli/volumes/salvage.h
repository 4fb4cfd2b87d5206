/* `skerry volume salvage`: its options, and its report as text or JSON. */

#ifndef CLI_VOLUMES_SALVAGE_H
#define CLI_VOLUMES_SALVAGE_H

#include "cli/cli.h"

int cli_volume_salvage(struct cli *c, struct problem *p);

#endif /* CLI_VOLUMES_SALVAGE_H */
