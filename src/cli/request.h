/*
 * Builds admin API requests from a command's flags, as the route's description specifies
 * (admin/route.h), and sends them. `route` is like "POST images/{name}/lock", and `name` is the
 * value for {name} in its path, or NULL.
 */

#ifndef CLI_REQUEST_H
#define CLI_REQUEST_H

#include "cli/cli.h"

enum { CLI_PATH_MAX = 4096 };

/* Adds the route's flags that were given to `body`. */
int cli_add_flags(const struct cli *c, const char *route, json_t *body, struct problem *p);

/* The path, with the flags that belong in its query. */
void cli_route_path(const struct cli *c, const char *route, const char *name,
                    char path[CLI_PATH_MAX]);
void cli_add_parameter(char path[CLI_PATH_MAX], const char *key, const char *value);

/* Sends `body` as it is, and takes its reference. It may be NULL. */
int cli_send(const struct cli *c, const char *route, const char *name, json_t *body, json_t **reply,
             struct problem *p);

/* The same, after adding the flags. */
int cli_request(const struct cli *c, const char *route, const char *name, json_t *body,
                json_t **reply, struct problem *p);

/* A whole handler, for a change whose options begin with FLAGS_OF(its route), and whose only argument is the
 * name in the path. It prints the route's event text: "Deleted pool fast." */
int cli_run_route(struct cli *c, struct problem *p);

/* Prints the reply's "warning", if it has one, to standard error. */
void cli_print_warning(const json_t *reply);

/* Prints each of the route's fields that has a label, and is set in `object`. */
void cli_print_fields(const char *route, const json_t *object);

#endif /* CLI_REQUEST_H */
