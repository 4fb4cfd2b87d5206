/*
 * Chooses the gateway addresses for the hints that commands print, such as how to connect to an
 * image. A hint names only an address on which a node listens.
 */

#ifndef CLI_ENDPOINTS_H
#define CLI_ENDPOINTS_H

#include "admin/admin.h"
#include "admin/listen.h"
#include "cli/cli.h"

struct cli_endpoint {
    char address[ADMIN_URL_MAX];   /* that other hosts can reach; empty: there is none */
    char advice[PROBLEM_TEXT_MAX]; /* without an address: sentences that say so, and what to do */
};

/* Takes `own`, the address on the node that was asked, unless it is empty or on loopback. */
void cli_endpoint_find(struct cli *c, enum listen_kind kind, const char *own,
                       struct cli_endpoint *out);

/* `address` is HOST:PORT or a URL. A Unix socket counts as loopback. */
bool cli_endpoint_is_loopback(const char *address);
/* Can this machine use `own`, the address on the node that was asked? */
bool cli_endpoint_is_usable(const struct cli *c, const char *own);

/* Before images or snapshots (one, or an array) are printed as text: drops their NBD URLs if this machine cannot use them. */
void cli_endpoint_hide_unusable(const struct cli *c, json_t *rows);

#endif /* CLI_ENDPOINTS_H */
