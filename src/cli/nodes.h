/* Looks up nodes by a boolean of `GET nodes`, such as "up" or "leaving". If that request fails, none matches. */

#ifndef CLI_NODES_H
#define CLI_NODES_H

#include "cli/cli.h"

/* A new object whose keys are the names of the matching nodes, in order. */
json_t *cli_nodes_where(const struct cli *c, const char *key, bool value);

bool cli_node_is(const struct cli *c, const char *name, const char *key, bool value);

#endif /* CLI_NODES_H */
