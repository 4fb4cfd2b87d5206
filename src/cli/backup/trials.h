/*
 * Shows what the voters have found when they tried a backup target: the member `trials` of the
 * target in the admin API.
 */

#ifndef CLI_BACKUP_TRIALS_H
#define CLI_BACKUP_TRIALS_H

#include "cli/cli.h"

/* The lines of `backup target show`. */
void cli_backup_print_trials(const json_t *target);

/*
 * Warns on standard error of the flaws of the target that the command names. With `waits`, it first
 * gives the voters that are up some time to try it, and names those that have not.
 */
void cli_backup_warn_of_flaws(const struct cli *c, bool waits);

#endif /* CLI_BACKUP_TRIALS_H */
