/*
 * Lists the *dependents* of something that a command removes, stops or turns off: the clients that
 * use it or have a right to (admin/dependents.h). Most such commands need only a row in the table
 * of dependents.c.
 */

#ifndef CLI_DEPENDENTS_H
#define CLI_DEPENDENTS_H

#include "cli/cli.h"

/* Runs the command's handler. If the table has the command, its dependents are asked for first, and then
 * named in its output, in its JSON, or in its request for --yes. */
int cli_run_naming_dependents(struct cli *c, struct problem *p);

/* `route` is like "GET nodes/{name}/dependents", or "GET dependents" for the whole cluster. Returns a new
 * report, or NULL if there is no such thing or the node cannot tell. */
json_t *cli_dependents_of(const struct cli *c, const char *route, const char *name);

/* Prints `heading` and a table if there are dependents, and warns of nodes that have not answered. */
void cli_print_dependents(const char *heading, const json_t *report);

/* Copies the report's two keys into another object. */
void cli_add_dependents(json_t *object, const json_t *report);

#endif /* CLI_DEPENDENTS_H */
