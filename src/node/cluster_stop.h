/*
 * This node's part in an orderly shutdown of the whole cluster (meta/stop.h): it accepts the order,
 * and waits for the other nodes between the phases of its own shutdown.
 */

#ifndef NODE_CLUSTER_STOP_H
#define NODE_CLUSTER_STOP_H

#include "meta/stop.h"

struct node;

struct cluster_stop {
    enum stop_phase seen;  /* by the control loop, in the last map */
    bool is_accepted;      /* main's: the node stops because the cluster does */
    uint64_t waits_end_ms; /* main's: it waits for other nodes no longer */
};

/* The longest time that the functions below add to a node's shutdown. */
enum { CLUSTER_STOP_EXTRA_S = 35 };

/* On the control loop. Wakes main when an order arrives. */
void cluster_stop_see_map(struct node *n, const struct map *m);

/* The rest are for main. */

/* Accepts an order to stop, if there is one. True: the node must stop. */
bool cluster_stop_accept(struct node *n);

/* Reports `phase`, and waits until the other nodes have reached it. Does nothing in a stop of this node alone. */
void cluster_stop_reach(struct node *n, enum stop_phase phase);

/* If the stop was requested through this node: waits for the others to exit, and answers that request. */
void cluster_stop_report(struct node *n);

#endif /* NODE_CLUSTER_STOP_H */
