/*
 * POST shutdown: stops the whole cluster (meta/stop.h). The request outlasts all others on its node,
 * which answers it just before it exits (node/cluster_stop.c). Call these on the control loop.
 */

#ifndef ADMIN_API_SHUTDOWN_H
#define ADMIN_API_SHUTDOWN_H

#include "meta/stop.h"

struct admin;

enum { SHUTDOWN_ANSWER_S = 60 }; /* the request is answered within this time of the order */

struct shutdown_node {
    uint32_t id;
    enum stop_verdict verdict;
};

/* True if a request to this node waits for the outcome of the stop. */
bool shutdown_is_awaited(struct admin *a);

/* `others`: all nodes but this one, whose OSDs have stopped. */
void shutdown_answer(struct admin *a, const struct shutdown_node *others, uint32_t count);

#endif /* ADMIN_API_SHUTDOWN_H */
