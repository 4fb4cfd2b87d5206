#include "admin/health/rivals.h"

enum { RIVAL_KEPT_S = 10 };

/* A client connects from a new port each time. */
static bool is_same(const struct net_rival *a, const struct net_rival *b)
{
    return a->node == b->node &&
           (a->node != 0 || memcmp(a->addr.ip, b->addr.ip, sizeof(a->addr.ip)) == 0);
}

void rivals_note(struct rivals *r, const struct net_rival *who, uint64_t now)
{
    uint32_t i = 0;

    while (i < r->count && !is_same(&r->list[i].who, who))
        i++;
    if (i == RIVALS_MAX)
        return;
    const bool is_known = i < r->count && r->list[i].who.history == who->history;
    r->list[i] = (struct rival){*who, is_known ? r->list[i].first_ns : now, now};
    if (i == r->count)
        r->count++;
}

void rivals_expire(struct rivals *r, uint32_t nodes_count, uint64_t now)
{
    /* A client tries one node a second. */
    const uint64_t kept_ns = (RIVAL_KEPT_S + (uint64_t)nodes_count) * NS_PER_S;
    uint32_t kept = 0;

    for (uint32_t i = 0; i < r->count; i++) {
        if (now - r->list[i].seen_ns < kept_ns)
            r->list[kept++] = r->list[i];
    }
    r->count = kept;
}
