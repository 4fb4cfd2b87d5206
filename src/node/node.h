/* `skerry node`: one process, its loops, and what runs on them. See node/internal.h. */

#ifndef NODE_NODE_H
#define NODE_NODE_H

#include "host/target.h"

/* The options of `skerry node`. NULL: not given. */
struct node_options {
    struct target target;
    const char *listen, *nbd, *nfs, *s3, *http, *nvme;
    const char *log, *io;
    const char *config; /* the node file */
    const char *check;  /* a node file to check, in place of running */
    bool is_json; /* -o json: a check prints no values, which would precede the JSON of an error */
};

/* Runs until a signal ends it. 0: an orderly stop. -1: it could not start, and the problem says
 * why. */
int node_main(const struct node_options *c, struct problem *p);

void node_metrics_reference(void); /* Markdown: docs/reference/metrics.md */

#endif /* NODE_NODE_H */
