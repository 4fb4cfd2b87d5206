/* `skerry csi`: the Container Storage Interface driver. See README.md. */

#ifndef KUBE_CSI_CSI_H
#define KUBE_CSI_CSI_H

#include <stdbool.h>

#include "meta/problem.h"

/* NULL stands for an option that was not given. */
struct csi_config {
    bool is_node;
    const char *socket;
    const char *cluster; /* a directory with the files endpoints, token and ca.crt */
    const char *driver_name;

    /* The controller's. */
    const char *prefix;

    /* A node's. */
    const char *name, *address, *state, *nfs;
    bool has_no_firewall;
    const char *firewall_ports, *allow_to, *allow_from; /* lists, separated by commas */
};

/* Serves until SIGTERM or SIGINT. -1: it could not start. */
int csi_run(const struct csi_config *config, struct problem *p);

#endif /* KUBE_CSI_CSI_H */
