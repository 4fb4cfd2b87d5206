/* Turns the web console on and creates a sign-in link, for `skerry console` and `skerry demo`. */

#ifndef CLI_CONSOLE_H
#define CLI_CONSOLE_H

#include "host/api.h"

struct console_options {
    const char *port; /* NULL: keep the current one, or use the default */
    const char *role;
    uint64_t seconds; /* until the link expires */
};

/* Creates a temporary user. *out is {link, url, user, role, until}; `link` has the token. */
int console_open(const struct target *t, const struct console_options *options, json_t **out,
                 struct problem *p);

#endif /* CLI_CONSOLE_H */
