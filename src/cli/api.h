/* Lets a tool talk to a node's admin API: libcurl over the unix socket. */

#ifndef CLI_API_H
#define CLI_API_H

#include "cli/cli.h"

/*
 * `admin_path` is that of a socket, or an https:// URL after api_login(). method: "GET", "POST", "PATCH" or "DELETE". path: below /api/v1/, already encoded. body: NULL or
 * an object, whose reference is taken. Returns 0 with *reply (a new reference), or -1 with the
 * problem: the node's own, or that it cannot be reached. A change is sent with a new
 * Idempotency-Key.
 */
int api_call(const char *admin_path, const char *method, const char *path, json_t *body,
             uint32_t timeout_s, json_t **reply, struct problem *p);

/* What nodes of other machines are asked with. `token_file`, `ca`: NULL: none, the system's. -1 with the problem. */
int api_login(const char *url, const char *token_file, const char *ca, struct problem *p);

/* The same with the socket that the command line names, and 30 s. */
int cli_api(const struct cli *c, const char *method, const char *path, json_t *body, json_t **reply,
            struct problem *p);

/* -1: the cluster's feature level is lower, or no node says it. A command of several steps asks first, if its
 * last one would be refused. */
int cli_needs_level(const struct cli *c, uint32_t level, struct problem *p);

/* Shows the objects of a list that fit `arg`; fits NULL: all. */
int cli_show_list(struct cli *c, const char *path, const struct cli_column *columns,
                  int columns_count, bool (*fits)(const json_t *row, const char *arg),
                  const char *arg, struct problem *p);

/* Asks the node to make this path a data disk, with the options of `disk add`. Takes minutes. */
int cli_add_disk(struct cli *c, const char *name, json_t **reply, struct problem *p);

/* "NOUN/NAME" with the name percent-encoded. */
void api_path(char *dst, size_t dst_size, const char *noun, const char *name);

/* 0: no client that has the image open has written to it. -1 with the problem. */
int cli_check_unwritten(const struct cli *c, const char *image, struct problem *p);

/* Nothing if nobody has it open. */
void cli_print_clients_of(struct cli *c, const char *image);
void cli_print_rules(const json_t *rules); /* of an image, if there are any */

/* What an erasure-coded pool survives, in words (pool.c). */
void cli_pool_say_code(const json_t *pool);

#endif /* CLI_API_H */
