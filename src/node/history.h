/*
 * Moves a node into a new history: the new line of the cluster's state that `skerry recover` begins
 * (net/history.h).
 *
 * The node's Raft log and all that it has in memory belong to the old history, so it restarts with
 * an empty log. That is safe for Raft, since the node has never voted or acknowledged an entry in
 * the new history.
 *
 * Only a node that has had no leader since it started does this; a health check reports the others.
 * A node that has a leader while it sees the newer history declines that history permanently, so
 * that a mistaken `recover` cannot take over a working cluster at its next restart.
 */

#ifndef NODE_HISTORY_H
#define NODE_HISTORY_H

#include "host/history.h"
#include "net/rpc.h"

struct node;

struct node_history {
    bool is_adopting; /* this start begins with an empty log */
    bool wants_restart;
};

int node_history_open(struct node *n, struct problem *p);   /* before the log is opened */
int node_history_commit(struct node *n, struct problem *p); /* after that, and before it is used */

void node_history_on_rival(void *node, const struct net_rival *rival); /* on the control loop */

/* On the main thread. True: stop the node, and then call node_history_restart(). */
bool node_history_step(struct node *n);
int node_history_restart(struct problem *p); /* returns only if it fails */

#endif /* NODE_HISTORY_H */
