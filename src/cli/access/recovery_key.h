/*
 * `skerry recovery-key create`, `set` and `verify`. The recovery key decrypts the copies of the
 * cluster's state that the data disks keep for `skerry recover`.
 */

#ifndef CLI_ACCESS_RECOVERY_KEY_H
#define CLI_ACCESS_RECOVERY_KEY_H

#include "cli/cli.h"

struct rescue_key;

int cli_recovery_key_create(struct cli *c, struct problem *p);
int cli_recovery_key_set(struct cli *c, struct problem *p);
int cli_recovery_key_verify(struct cli *c, struct problem *p);

int cli_read_recovery_key(const char *path, struct rescue_key *out, struct problem *p);

#endif /* CLI_ACCESS_RECOVERY_KEY_H */
