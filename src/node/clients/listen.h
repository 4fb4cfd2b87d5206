/*
 * Where this node serves clients. Each protocol has a *fixed* address for the life of the process: by
 * default one on loopback, or none for NVMe. The settings nbd.port, nvme.port, nfs.port and s3.port add
 * a port on the node's own address while it runs.
 *
 * A node whose file or options name a protocol's address, or turn it off, ignores that setting.
 *
 * Threading: the control loop, unless a declaration says otherwise.
 */

#ifndef NODE_CLIENTS_LISTEN_H
#define NODE_CLIENTS_LISTEN_H

#include "admin/admin.h"
#include "admin/listen.h"

struct node;
struct gateway;

struct listen_port {
    uint16_t number; /* of the setting; 0: off */
    bool is_open;    /* false also if the fixed address is the same one */
    int error;       /* the errno of the last attempt to open it, or 0 */
};

struct node_listen {
    struct listen_port ports[LISTEN_KINDS]; /* as of the last round */
    struct loop_timer retry;
    bool is_in_round, has_had_round;

    /* The message has these during a round. */
    struct loop_msg msg;
    uint16_t wanted[LISTEN_KINDS];
    uint32_t loop;

    /* The first gateway loop writes these. */
    struct listen_port applied[LISTEN_KINDS];
    bool is_stopped;
};

void node_listen_init(struct node *n);
void node_listen_see_map(struct node *n);
void node_listen_tell_admin(struct node *n);

bool node_listen_follows_setting(const struct node *n, enum listen_kind kind); /* on any thread */

/* Clients cannot connect to a wildcard address, so they get the advertised one. On any thread. */
void node_format_endpoint(const struct node *n, const char *scheme, struct loop_addr addr,
                          char dst[ADMIN_URL_MAX]);

/* Adds the protocols to this node's row of GET /api/v1/endpoints. */
void node_listen_say_endpoints(const struct node *n, json_t *row);
/* What the node has made of a protocol's setting. On the first gateway loop. */
json_t *node_listen_say_setting(const struct gateway *g, enum listen_kind kind);

#endif /* NODE_CLIENTS_LISTEN_H */
