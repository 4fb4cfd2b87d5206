/*
 * A list of the rivals that this node has met recently. A rival is a node or client of another
 * history: another line of the cluster's state, as each `skerry recover` begins one
 * (net/history.h). Rivals keep trying to connect, so one that is no longer seen has stopped.
 *
 * Pure. A zeroed list is empty.
 */

#ifndef ADMIN_HEALTH_RIVALS_H
#define ADMIN_HEALTH_RIVALS_H

#include "net/rpc.h"

enum { RIVALS_MAX = 16 }; /* further ones are listed when these are gone */

struct rivals {
    struct rival {
        struct net_rival who;
        uint64_t first_ns, seen_ns;
    } list[RIVALS_MAX];
    uint32_t count;
};

void rivals_note(struct rivals *r, const struct net_rival *who, uint64_t now);
void rivals_expire(struct rivals *r, uint32_t nodes_count, uint64_t now);

#endif /* ADMIN_HEALTH_RIVALS_H */
