/*
 * Loads this node's host key, and maintains the list of other hosts' keys that it accepts. The list
 * comes from the node directory at first, and then from the cluster map.
 */

#ifndef NODE_SECURITY_HOST_KEYS_H
#define NODE_SECURITY_HOST_KEYS_H

#include "meta/problem.h"
#include "meta/meta.h"
#include "net/host_list.h"

struct node;

struct node_host_keys {
    uint8_t own[HOST_FINGERPRINT]; /* at the start */
    struct host_list saved;        /* what the directory has */
    uint64_t revision;             /* of the map whose keys are in force; 0: none yet */
    struct map_feed feed;
    struct meta_call call;
    bool is_registering, is_registered;
};

/* On the main thread. */
int node_host_keys_open(struct node *n, struct problem *p);
void node_host_keys_reload(struct node *n); /* follows a rekey */

/* On the control loop. */
void node_host_keys_start(struct node *n);
json_t *node_say_host_keys(void *node); /* ADMIN_SAY_HOST_KEYS */

#endif /* NODE_SECURITY_HOST_KEYS_H */
