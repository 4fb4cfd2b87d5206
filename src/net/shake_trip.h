/*
 * Runs the server's side of a connection's handshake (a `struct shake`) on a helper loop.
 *
 * A TLS handshake costs about a millisecond of CPU, and a node that starts gets thousands. So the
 * acceptor sends each on a *trip* to a helper loop, which advances the handshake until it needs the
 * acceptor's decision.
 *
 * Threading: during a trip, the handshake and its connection belong to the helper.
 */

#ifndef NET_SHAKE_TRIP_H
#define NET_SHAKE_TRIP_H

#include "io/loop.h"

struct net_acceptor;
struct shake;

struct shake_trip {
    /* Set by the caller. */
    struct shake *shake;
    uint64_t deadline_ns;
    void (*done)(struct shake_trip *trip); /* on the loop that has started it */

    bool is_overdue; /* then the connection is closed */

    /* Private. */
    struct loop *home;
    struct task *home_task;
    struct loop_msg msg;
    struct task task;
    struct loop_timer timer;
};

/* Has the client's first byte just come, and does it begin TLS? */
bool shake_begins_tls(const struct shake *s);

/* No op of the shake is in flight, now and in done(). Unless it is overdue, shake_step() then returns true. */
void shake_trip_start(struct shake_trip *trip, struct loop *helper);

/* On the acceptor's loop. `helper` is of the same process, and is destroyed after the acceptor. */
void net_acceptor_add_helper(struct net_acceptor *a, struct loop *helper);

#endif /* NET_SHAKE_TRIP_H */
