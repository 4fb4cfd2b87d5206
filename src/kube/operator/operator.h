/*
 * The entry points of the Kubernetes operator (`skerry operator`), and of the agent that it runs in
 * each storage pod. Both are single-threaded.
 */

#ifndef KUBE_OPERATOR_OPERATOR_H
#define KUBE_OPERATOR_OPERATOR_H

#include <stdbool.h>
#include <stdint.h>

#include "meta/problem.h"

struct operator_options {
    const char *driver_name, *prefix;            /* of the CSI driver, and of its volumes' names */
    const char *controller_secret, *node_secret; /* where that driver finds its credentials */
    uint64_t changes_max; /* exit after this many successful requests other than GET; 0: never */
};

/* Runs until a signal ends the process. Returns -1 if it cannot start. */
int operator_main(const struct operator_options *options, struct problem *p);

/* The same. As an init container, it returns 0 once the node may start. */
int operator_agent_main(bool is_init, struct problem *p);

/* Returns 0 if Kubernetes has no volume of this CSI driver attached. */
int operator_check_uninstall(const char *driver_name, struct problem *p);

#endif /* KUBE_OPERATOR_OPERATOR_H */
