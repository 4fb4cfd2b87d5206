/*
 * A tool's direct connection to the cluster. The tool runs a client in its own process, which keeps
 * working through whichever nodes are up.
 */

#ifndef HOST_CLUSTER_H
#define HOST_CLUSTER_H

#include "client/net.h"
#include "host/nodedir.h"
#include "net/host_list.h"

struct cluster_way {
    struct client_net net;
    struct keys keys; /* they follow the node directory's */

    /* Private. */
    struct loop *loop;
    struct loop_timer follow;
    struct net_tls *tls;
    struct map_feed feed;
    struct host_list nodes;
    struct nodedir_peers peers; /* as a client host's directory has them */
    char dir[NODEDIR_PATH_MAX];
    struct identity id;
};

/* The command that this process runs, for the audit log. By default it is the program's name. */
void cluster_name_tool(const char *noun, const char *verb);

/* On the loop's thread. -1 with the problem: cluster_close() frees what there is. */
int cluster_open(struct cluster_way *c, struct loop *loop, const char *dir, struct problem *p);
/* The first half of that, for a caller with a net of its own: no client is registered, and no map is fetched. */
int cluster_prepare(struct cluster_way *c, struct loop *loop, const char *dir,
                    struct net_config *out, struct nodedir_contacts *seen, struct problem *p);

/* The nodes that a client host asks first. They are spread out, since neighbours often share a rack, and differ by host. */
void cluster_choose_contacts(const struct map *map, uint32_t host, struct nodedir_peers *out);
/* Accepts these keys unless it knows newer ones, and saves both lists on a client host. It empties `nodes`. */
void cluster_learn_nodes(struct cluster_way *c, struct host_list *nodes,
                         const struct nodedir_peers *contacts);

/* Sets the problem that no map has arrived in time, and returns -1. */
int cluster_fail_unreachable(const struct cluster_way *c, struct problem *p);

/* Sets the action for a host that was removed. */
void cluster_advise_rejoin(const char *dir, const struct identity *id, struct problem *p);

/* -1 with the problem, once a node has said that this host was removed. */
int cluster_check_member(const struct cluster_way *c, struct problem *p);

/* How rules and locks of images know this host: by the address of its node. Has the cluster removed
 * that node, it is an address that no host has: only rules for all mean it. */
struct loop_addr cluster_host(const struct cluster_way *c);
/* The same as text, for a claim of an image; empty: the node is removed. */
void cluster_host_name(const struct cluster_way *c, char dst[META_NAME_MAX]);
/* -1, with the problem: the image is read-only, or somebody has it for itself. `takes_over`: the caller will be alone with it (client/session.h), and so fences a holder that is gone. */
int cluster_may_write(const struct cluster_way *c, const struct client_handle *h, const char *name,
                      bool takes_over, struct problem *p);
/* Always -1. `why` is of session_explain(). */
int cluster_refuse_overwrite(const char *name, const char *why, struct problem *p);

/* Gives the client's number back: else the cluster remembers what it wrote until it finds out that it
 * is gone. The caller has set the loop, deadline and done() of `call`. False: there is no number. */
bool cluster_leave(struct cluster_way *c, struct meta_call *call);

void cluster_close(struct cluster_way *c); /* its loop is dead */

#endif /* HOST_CLUSTER_H */
