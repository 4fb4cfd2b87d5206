/*
 * Resolves host names without making the caller wait. getaddrinfo() can block for minutes and cannot be cancelled, so
 * each lookup runs on a detached thread, and can be abandoned at any time.
 */

#ifndef IO_LOOKUP_H
#define IO_LOOKUP_H

#include "io/loop.h"

enum { LOOKUP_HOST_MAX = 254 /* with the terminator */, LOOKUP_ADDRS_MAX = 4 };

struct lookup_name {
    char host[LOOKUP_HOST_MAX]; /* a name or an IP address */
    uint16_t port;
};

struct lookup_result {
    const char *error; /* NULL: it was found */
    uint32_t count;
    struct loop_addr addrs[LOOKUP_ADDRS_MAX];
};

struct lookup;

/* "HOST", "HOST:PORT", "[IPv6]" or "[IPv6]:PORT". Only checks the syntax. */
bool lookup_name_parse(const char *text, uint16_t default_port, struct lookup_name *out);

struct lookup *lookup_start(const struct lookup_name *name);

/* NULL while it runs. The result is valid until lookup_release(). */
const struct lookup_result *lookup_poll(struct lookup *l);

void lookup_release(struct lookup *l); /* also while it runs */

#endif /* IO_LOOKUP_H */
