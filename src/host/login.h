/*
 * How a client host finds the admin API. It asks a node over its own authenticated connection, and gets
 * that node's URL, the key of its HTTPS certificate, and a token (admin/gate.h).
 *
 * These are not stored, and each request logs in afresh. So commands survive failed nodes, new certificates
 * and a new port, and the host does not have to trust the cluster's CA, which removed nodes know.
 *
 *     META_RPC_LOGIN   no body
 *     answer           data: host/login_reply.h. -ENOTSUP: the API is off there; -EAGAIN: it has no leader
 */

#ifndef HOST_LOGIN_H
#define HOST_LOGIN_H

#include "meta/problem.h"
#include "host/login_reply.h"

/* `dir` is a client host's. Blocks for up to 10 s. -1 with the problem. */
int login_fetch(const char *dir, struct login *out, struct problem *p);

#endif /* HOST_LOGIN_H */
