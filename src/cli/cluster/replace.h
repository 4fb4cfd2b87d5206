/*
 * The last step of `skerry osd replace`, which leave.c implements beside the other commands that
 * remove OSDs.
 */

#ifndef CLI_CLUSTER_REPLACE_H
#define CLI_CLUSTER_REPLACE_H

#include "cli/cli.h"

/* Waits until an OSD that is out has no data, and removes it. `reply` is that of the removal. */
int cli_osd_retire(struct cli *c, const char *name, json_t **reply, struct problem *p);

#endif /* CLI_CLUSTER_REPLACE_H */
