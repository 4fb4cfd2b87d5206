/*
 * Identifies the client of a block gateway's connection (io/ident.h). This machine's kernel knows a
 * local client. For one that connects from another member's address, that member is asked. So a user
 * is the same at every node's port.
 *
 * A member that is down cannot be asked, and that is when its guests fail over to other nodes. Its
 * clients are then *unverified*: they count as remote until the member is back. A member that is
 * merely slow is asked again, since its users could slow it down.
 *
 * Threading: the connection's loop. Between its identification and visitor_watch(), a visitor has
 * nothing in flight, and may move to another loop. A zeroed visitor is stopped.
 */

#ifndef GW_VISITOR_H
#define GW_VISITOR_H

#include "client/client.h"
#include "net/wire_ident.h"

struct visitor;

struct visitor_config {
    struct loop *loop;
    struct loop_conn *conn;
    struct client *client; /* its map lists the members */
    struct net *net;       /* NULL: no member is asked */
    /* Called from a task when `ident` is known or has changed, and when a stopped visitor is idle. */
    void (*changed)(struct visitor *v);
};

enum visitor_state {
    VISITOR_IDLE,       /* identified, or stopped */
    VISITOR_LOOKING,    /* for this machine's answer */
    VISITOR_WAITING,    /* for a map, or for the time to ask the member again */
    VISITOR_ASKING,     /* for the member's answer */
    VISITOR_UNVERIFIED, /* for visitor_watch() */
    VISITOR_STOPPING,   /* for the cancelled call */
};

struct visitor {
    struct ident ident;
    bool is_identified; /* `ident` is valid */

    /* Private. */
    enum visitor_state state;
    struct visitor_config config;
    struct ident_lookup lookup;
    struct task task;
    struct loop_timer timer;
    bool has_reply;
    uint8_t request[WIRE_IDENT_REQUEST];
    struct rpc_call call;
};

/* It may be identified when this returns; then changed() is not called. */
void visitor_start(struct visitor *v, const struct visitor_config *config);

/* The connection has reached its final loop. If it is unverified, its member is asked until it answers. */
void visitor_watch(struct visitor *v, const struct visitor_config *config);

/* Before the connection is closed. The visitor's memory may go once it is idle. */
void visitor_stop(struct visitor *v);

static inline bool visitor_is_idle(const struct visitor *v)
{
    return v->state == VISITOR_IDLE;
}

/*
 * Is `host` a client that has a member's address, but for which that member has not vouched, and that
 * must not use the member's attachment of `image`? It may only continue what NBD clients of that
 * member were doing, so the disks of mappings stay closed while their node is down.
 */
bool visitor_lacks_proof(const struct map *m, uint64_t image, const struct map_host *host,
                         const struct ident *ident);

#endif /* GW_VISITOR_H */
