/*
 * The admin API's handling of hosts and their keys. A host is a node, or a client host: a machine
 * that uses the cluster with its own key, but runs no node.
 */

#ifndef ADMIN_API_HOST_H
#define ADMIN_API_HOST_H

#include "meta/problem.h"
#include "meta/map/map.h"

/* All nodes if `with_nodes`, also those without a key; then the client hosts. */
json_t *admin_json_hosts(const struct map *m, bool with_nodes);

/* Either may be empty. 0, or -1 with the problem. */
int admin_check_host_scope(const char *pool, const char *prefix, struct problem *p);

/*
 * The finish() of a route that removes a host. It answers once every running node has closed the host's connections,
 * or names those that have not confirmed it. It takes over the op's memory.
 */
struct admin_op;
void admin_host_revoked(struct admin_op *op);

#endif /* ADMIN_API_HOST_H */
