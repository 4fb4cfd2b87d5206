/*
 * Nodes and clients of another history (net/history.h) that this node has met lately. They keep
 * trying to connect, so one that is no longer seen has stopped. Pure; all zero is empty.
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
