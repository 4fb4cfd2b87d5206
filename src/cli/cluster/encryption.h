/* `skerry osd rewrap`, and the parts of other commands that deal with disk encryption. */

#ifndef CLI_CLUSTER_ENCRYPTION_H
#define CLI_CLUSTER_ENCRYPTION_H

#include "cli/cli.h"

int cli_osd_rewrap(struct cli *c, struct problem *p);

/* Sets disk.encrypt in a cluster that has just been founded. */
int cli_encrypt_by_default(const char *admin, struct problem *p);

/* Of the reply to `disk add` or `osd rewrap`. Prints nothing if the disk is not encrypted. */
void cli_print_encryption(const json_t *disk);

#endif /* CLI_CLUSTER_ENCRYPTION_H */
