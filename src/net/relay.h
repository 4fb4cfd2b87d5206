/*
 * Network loops (*relays*): other loops of this process that make calls for a busy net, the *owner*.
 * A relay has connections of its own, so it takes over the socket, TLS and the caller's checksums.
 * Each of the owner's links is served by one relay. README.md has the rules, N1 to N8.
 *
 * A lent call keeps the whole contract of rpc.h, and done() runs on the owner's loop.
 *
 * Threading: on the owner's loop. The loops of the owner and of its relays must all be halted before
 * any of their nets is destroyed.
 */

#ifndef NET_RELAY_H
#define NET_RELAY_H

#include "net/rpc.h"

enum { RELAYS_MAX = 15 };

struct relay_config {
    uint32_t count;           /* at most so many are used; 0: none */
    bool is_eager;            /* all are used for every offer, however idle the owner's loop is */
    uint32_t connections_max; /* of all relays together; 0: no limit */

    /* Returns the net that serves as this relay, when it is first needed. That net resolves
     * addresses by itself. If this is NULL, each relay gets a child loop (io/loop_child.h). */
    struct net *(*sibling)(void *arg, uint32_t index);
    void *arg;
};

/* At most once for a net, which is no OSD's. No thread is started before it is needed. */
void relays_open(struct net *owner, const struct relay_config *config);

/* Work on a call's memory that goes with it. These functions may run on another thread, so they may
 * only touch memory that the caller leaves alone until done(). Either may be NULL. */
struct relay_work {
    void (*prepare)(struct rpc_call *c); /* exactly once, before the call can be sent */
    void (*verify)(struct rpc_call *c);  /* after a reply of status 0, if a relay has received it */
};

/*
 * Starts the call as rpc_call_start() does, but on a relay. Returns false, and does nothing, if the
 * owner should make this call itself. `work` must live until done().
 */
bool relay_offer(struct net *owner, struct rpc_call *c, const struct relay_work *work);

#endif /* NET_RELAY_H */
