/* Prints a listing of a restore point, for `backup browse` and `backup extract --list`. */

#ifndef CLI_BACKUP_BROWSE_H
#define CLI_BACKUP_BROWSE_H

#include "cli/cli.h"

/* Gets the page of a BackupListing behind `previous`, or the first page if that is NULL. */
typedef int cli_listing_source(void *arg, const json_t *previous, json_t **page, struct problem *p);

/* Prints all pages: as text while they arrive, or as one JSON object. */
int cli_print_listing(struct cli *c, cli_listing_source *source, void *arg, struct problem *p);

#endif /* CLI_BACKUP_BROWSE_H */
