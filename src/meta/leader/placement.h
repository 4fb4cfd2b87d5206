/*
 * The planner: which OSDs should hold each PG of a pool (DESIGN.md section 6). Its goals, in order:
 *
 *   1. The rule: at most `per_domain` members of a PG in one failure domain, on different hosts.
 *   2. Free space, which the caller expresses by lowering weights.
 *   3. Lead: each PG has a member on a lead OSD, and lists it first.
 *   4. Balance: every OSD is within one PG of its share, or with teams within 5 %.
 *   5. Little data is moved from where the PGs are now.
 *   6. Few teams (teams.h).
 *   7. Primaries (the first of each target) are spread evenly.
 *
 * These are pure functions on integers. Apply makes a pool's first targets with them, so for PGs
 * that are nowhere yet, any other choice needs a new feature level. Later targets are made by the
 * leader alone.
 */

#ifndef META_LEADER_PLACEMENT_H
#define META_LEADER_PLACEMENT_H

#include "meta/map/map.h"

enum { PLACEMENT_UNIT = 1024 }; /* shares are counted in these parts of a PG */

struct placement_osd {
    uint32_t id;     /* ascending */
    uint32_t domain; /* any number; equal ones share a failure domain */
    uint32_t weight; /* 0: may hold nothing */
    uint32_t host;   /* any number; it matters only if `per_domain` is above 1 */
    bool is_lead;
    bool is_withheld; /* its weight was lowered for lack of space: it gets no more than that */
};

/* When a pool's teams may be formed anew, which moves more data than balance requires. */
enum placement_regroup {
    PLACEMENT_REGROUP_NEVER,
    PLACEMENT_REGROUP_IF_NEEDED, /* data moves anyway, and it costs little more or they have drifted */
    PLACEMENT_REGROUP_NOW,       /* unless they are about as good as new ones */
};

struct placement_rule {
    uint8_t replicas;
    uint8_t per_domain; /* 0: 1 */
    uint8_t teams;      /* as in struct map_pool */
    enum placement_regroup regroup;
};

static inline struct placement_rule placement_rule_of(const struct map_pool *p)
{
    return (struct placement_rule){
        .replicas = (uint8_t)p->replicas, .per_domain = p->per_domain, .teams = p->teams};
}

struct placement_pg {
    uint64_t id;
    uint8_t count; /* in: where it is wanted now, preferred primary first; out: where from now on */
    uint32_t osds[META_MEMBERS_MAX];
};

/* Fills pgs[] for a pool that has data, from its `rows`. osds[] are those of the map, in its order. */
void placement_start(const struct map *map, const struct placement_osd *osds,
                     const struct map_pg *rows, struct placement_pg *pgs, uint32_t count,
                     const struct placement_rule *rule);

/*
 * Changes pgs[] in place. With fewer places than replicas, PGs keep members of weight 0 in the
 * places that nothing else can fill, and else get as many as there are places.
 */
void placement_run(const struct placement_osd *osds, uint32_t osds_count, struct placement_pg *pgs,
                   uint32_t pgs_count, const struct placement_rule *rule);

/* ---- Predictions (placement_shares.c) ---- */

/* How many members a PG can have among the OSDs with a weight. With 1, that is their domains. */
uint32_t placement_places(const struct placement_osd *osds, uint32_t osds_count,
                          uint32_t per_domain);

/* What placement_run() aims to give each OSD, in 1/PLACEMENT_UNIT of a PG. */
void placement_shares(const struct placement_osd *osds, uint32_t osds_count, uint32_t pgs_count,
                      const struct placement_rule *rule, uint64_t *shares);

/* How many teams each OSD is meant to be in; 0: the pool has none. */
uint32_t placement_teams(const struct placement_rule *rule, uint32_t osds_with_weight);

#endif /* META_LEADER_PLACEMENT_H */
