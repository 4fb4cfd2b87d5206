/*
 * Sends the leader hints that an OSD cannot be reached, from any loop of the process. A hint is
 * queued on the caller's loop and sent on the control loop. If all REPORTS_MAX slots are in use, a
 * further hint is dropped, since many are on their way already.
 */

#ifndef META_REPORTS_H
#define META_REPORTS_H

#include <stdatomic.h>

#include "net/rpc.h"

enum {
    META_RPC_REPORT = 122, /* one-way: [osd, incarnation, refused] */
    REPORTS_MAX = 32,
};

struct report {
    struct reports *reports;
    /* The one thing that several threads touch: who swaps it from false owns it. */
    atomic_bool busy;
    struct loop_msg msg;
    struct rpc_call rpc;
    uint32_t osd, incarnation;
    bool refused; /* its address refused the connection; else nothing was heard of it */
    uint8_t body[32];
};

struct reports {
    struct loop *loop; /* the control loop */
    struct net *net;
    /* On that loop: the node that is to hear of it, or 0: nobody. */
    uint32_t (*receiver)(void *arg, const struct report *r);
    void *arg;
    struct report all[REPORTS_MAX];
};

void reports_send(struct reports *r, uint32_t osd, uint32_t incarnation, bool refused);

#endif /* META_REPORTS_H */
