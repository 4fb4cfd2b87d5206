/*
 * Attempts to connect to an endpoint, for peer.c. An attempt makes one connect and its handshake.
 *
 * One handshake serves all OSDs of two loops, so the attempts of a hub for the OSDs of one node, a
 * *site*, stand in line. Most of them end without connecting, because an earlier one has made their
 * link or has failed for them too.
 */

#ifndef NET_ATTEMPT_H
#define NET_ATTEMPT_H

#include "net/internal.h"

struct site;

struct attempt {
    struct net *net;
    struct peer *peer; /* NULL: abandoned */
    struct peer *counted_in;
    net_endpoint endpoint;
    struct loop_addr addr;
    struct site *site;
    struct list link; /* site->waiting, or site->begun */
    struct task task;
    struct loop_timer timer;
    struct loop_op connect;
    uint64_t resolved_at, begun_at; /* by the site's count of events; 0: not begun */
    bool is_resolved_again;         /* since it has begun */
    bool connecting, shaking, overdue;
    bool is_reached; /* its node has taken a connection: this one, or the one that it waited for */
    bool finished;   /* the peer's task is woken */
    int error;       /* -EALREADY: there is a link by now */
    struct shake shake;
};

/* `addr` has just been resolved. A trial does not stand in line. */
struct attempt *attempt_start(struct peer *p, const struct loop_addr *addr, bool is_trial);
void attempt_see_resolved(struct attempt *a); /* its endpoint was, once more */

/* Both take the attempt from its peer. The first is for one that has finished without an error. */
struct conn *attempt_into_conn(struct attempt *a);
void attempt_abandon(struct attempt *a);

#endif /* NET_ATTEMPT_H */
