/*
 * A client together with its own network endpoint (struct net). Every event loop that does image
 * I/O has one: the loops of the gateways, of the volumes, and of a tool.
 */

#ifndef CLIENT_NET_H
#define CLIENT_NET_H

#include "client/client.h"

struct relay_config;

struct client_net {
    struct net *net;
    struct meta_remote *remote; /* NULL: this process has the cluster state */
    struct client *client;
};

/*
 * The caller sets loop, identity, self and incarnation of `config`, and `handle` if somebody asks
 * this endpoint for anything: its arg is the struct client_net. `node`: the one it runs in.
 * -errno: client_net_close() frees what there is.
 */
int client_net_open(struct client_net *n, const struct net_config *config, struct meta_access *meta,
                    uint32_t node);

/* The same in a process that is no node: the cluster state comes from the nodes at `contacts`.
 * `home`: the node on this machine, or 0. */
int client_net_open_remote(struct client_net *n, const struct net_config *config,
                           const struct loop_addr *contacts, uint32_t contacts_count,
                           uint32_t home);

/* Lets a client lend reads and writes to network loops (net/relay.h) when it is busy. Call it in the
 * turn in which the client was opened. */
void client_use_relays(struct client *c, const struct relay_config *config);

/* Its loop is dead. What was not opened, or is closed already, is NULL. */
void client_net_close(struct client_net *n);

#endif /* CLIENT_NET_H */
