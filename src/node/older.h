/*
 * Keeps an upgrade from cutting off *older* programs: the nodes and clients of releases before the
 * previous one, which the handshake refuses. A node that finds one names it, and stops with the
 * error `older_programs`. Its previous program can then be started again.
 *
 * Only a handshake tells a program's release. The cluster's state does not, and its sessions
 * outlive crashed clients. So a program counts only if it is alive, and is met in one of two ways:
 *
 * 1. At its first start, before it writes anything, the node connects to all its contacts. Unless
 *    one of them serves, it also listens until each waiting client has tried its port.
 * 2. While other nodes serve, no client tries that port before the node's disks are up. So a node
 *    that has just started also stops if an older client asks for one of its disks, provided that
 *    the cluster can go on as during the restart: all other nodes are up with the previous release.
 *    The level has not risen then, so that release still reads all that this node has written.
 */

#ifndef NODE_OLDER_H
#define NODE_OLDER_H

#include <stdatomic.h>

#include "meta/problem.h"
#include "net/rpc.h"

/* The key in the file `ports` that has the protocol version of the node's last start. */
#define NODE_PORTS_VERSION "protocol_version"

struct node;

struct node_older {
    atomic_bool is_found;
    struct problem problem; /* valid once is_found is set */
};

/* Way 1, on the main thread, before other threads exist. Returns 0, or -1 with the problem. */
int node_older_search(const struct node *n, struct problem *p);

/* Way 2: the acceptor's callback, on the control loop. It may send the process a SIGTERM. */
void node_older_on_refused(void *node, const struct net_older *older);
/* On the main thread, after a signal. Returns -1 with the problem if that was the reason. */
int node_older_result(const struct node *n, struct problem *p);

#endif /* NODE_OLDER_H */
