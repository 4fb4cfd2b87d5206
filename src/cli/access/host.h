/*
 * `skerry host list`, `remove`, `rekey` and `enforce`, which manage the hosts whose keys the
 * cluster admits, and the output about hosts that other commands share.
 */

#ifndef CLI_ACCESS_HOST_H
#define CLI_ACCESS_HOST_H

#include "cli/cli.h"

int cli_host_list(struct cli *c, struct problem *p);
int cli_host_remove(struct cli *c, struct problem *p);
int cli_host_rekey(struct cli *c, struct problem *p);
int cli_host_enforce(struct cli *c, struct problem *p);

/* `hosts` is of admin_json_hosts(). */
void cli_print_recovered_hosts(const json_t *hosts);
/* Of the reply to a removal. Returns whether there are any. */
bool cli_warn_of_unconfirmed_nodes(const json_t *reply);

#endif /* CLI_ACCESS_HOST_H */
