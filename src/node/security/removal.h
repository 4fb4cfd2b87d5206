/*
 * An empty node erases its secrets when it learns that it was removed (host/erase.h).
 *
 * That takes two independent facts, so that no single message can make a member erase itself:
 *
 *   - Its own map has shown it as empty (map_node_is_empty()). The file `drained` remembers that
 *     after `node drain`, for a node that is switched off before it is removed.
 *   - The cluster says that it was removed: by a map, or through a node that has proven its key.
 *
 * Any other removed node keeps its directory, which `store export` and `recover` may need.
 *
 * Threading: node_removal_check() on main, and the rest on the control loop. They block on the node
 * directory, but rarely.
 */

#ifndef NODE_SECURITY_REMOVAL_H
#define NODE_SECURITY_REMOVAL_H

#include "meta/meta.h"
#include "meta/problem.h"

struct node;

struct node_removal {
    struct map_feed feed;
    bool is_empty;    /* by the last map that had this node; until then, by the file */
    bool is_recorded; /* the file `drained` exists */
};

/* Before a start. Finishes an erasure that was interrupted; the directory then has no identity. */
int node_removal_check(const char *dir, struct problem *p);

void node_removal_start(struct node *n);
void node_on_removed(void *node); /* meta's removed */

#endif /* NODE_SECURITY_REMOVAL_H */
