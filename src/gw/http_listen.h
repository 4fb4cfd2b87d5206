/* Opens the listening TCP socket for an HTTP server that libmicrohttpd runs. */

#ifndef GW_HTTP_LISTEN_H
#define GW_HTTP_LISTEN_H

#include "io/loop.h"

/* A socket of TCP that listens there. -errno. */
int http_listen_tcp(const struct loop_addr *addr, int backlog, int *out);

#endif /* GW_HTTP_LISTEN_H */
