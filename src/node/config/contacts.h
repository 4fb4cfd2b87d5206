/*
 * `[net] contacts` of the node file: where to look for the cluster when the remembered addresses are out of date.
 * They are reread and resolved again and again for as long as this node hears no leader.
 *
 * Threading: the main thread. Nothing here waits for a name server.
 */

#ifndef NODE_CONFIG_CONTACTS_H
#define NODE_CONFIG_CONTACTS_H

#include "node/config/conf.h"

struct node;

/* One for each contact of the node file; all zeros at first. */
struct node_contact {
    struct lookup *lookup;      /* NULL: none is running */
    uint32_t pause;             /* calls of node_contacts_refresh() until the next lookup */
    struct lookup_result known; /* the last error, and the last addresses that were found */
};

/* True: call it again in a second. */
bool node_contacts_refresh(struct node *n, const struct node_options *options,
                           struct node_contact contacts[NODE_CONTACTS_MAX]);
void node_contacts_stop(struct node_contact contacts[NODE_CONTACTS_MAX]);

#endif /* NODE_CONFIG_CONTACTS_H */
