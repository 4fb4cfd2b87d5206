/*
 * The planner's working state, which its files share (placement.h).
 *
 * While the planner runs, the members of PGs are indexes into osds[], not IDs. Loads and shares are
 * in 1/UNIT of a PG, and an OSD's *over* is what it holds above its share.
 */

#ifndef META_LEADER_PLACEMENT_INTERNAL_H
#define META_LEADER_PLACEMENT_INTERNAL_H

#include "meta/leader/placement.h"

enum { UNIT = PLACEMENT_UNIT, NONE = -1 };

/* What follows from the OSDs and the rule alone. The arrays are by OSD. */
struct layout {
    const struct placement_osd *osds;
    uint32_t osds_count;
    uint32_t holders; /* those with a weight */
    uint32_t pgs_count;
    uint32_t per_domain;
    uint32_t wanted; /* members that each PG can have */
    uint32_t teams;  /* of each OSD; 0: none */
    uint32_t *domain, domains_count;
    uint32_t *host, hosts_count; /* with one member per domain, each domain counts as one host */
    bool *is_lead;               /* and has a weight */
    bool needs_lead;             /* each PG must have a member on a lead OSD */
    uint64_t *share;
    uint64_t *low, *high; /* the band around the share in which teams leave an OSD: whole PGs */
};

void layout_init(struct layout *l, const struct placement_osd *osds, uint32_t osds_count,
                 uint32_t pgs_count, const struct placement_rule *rule);
void layout_deinit(struct layout *l);

/* PGs of an OSD, ascending. */
struct held {
    uint32_t *pgs;
    uint32_t count, size;
};

struct placement {
    struct layout l;
    struct placement_pg *pgs;
    const struct placement_pg *old; /* as the caller passed them: with IDs */
    uint64_t *mixed;                /* of each OSD: a hash of its ID */
    uint64_t *load;                 /* of each OSD */
    struct held *held;
};

static inline int64_t over(const struct placement *p, uint32_t osd)
{
    return (int64_t)p->load[osd] - (int64_t)p->l.share[osd];
}

static inline int member_of(const struct placement_pg *g, uint32_t osd)
{
    for (int i = 0; i < g->count; i++) {
        if (g->osds[i] == osd)
            return i;
    }
    return NONE;
}

/* Would the rule let the OSD into the PG, in place of its member number `but` (NONE: in addition)? */
static inline bool obeys_rule(const struct layout *l, const struct placement_pg *g, uint32_t osd,
                              int but)
{
    uint32_t neighbours = 0;

    for (int i = 0; i < g->count; i++) {
        const uint32_t member = g->osds[i];
        if (i != but && l->domain[member] == l->domain[osd] &&
            (l->host[member] == l->host[osd] || ++neighbours == l->per_domain))
            return false;
    }
    return true;
}

/* Has it a lead member, apart from its member number `but`? */
static inline bool has_lead(const struct layout *l, const struct placement_pg *g, int but)
{
    for (int i = 0; i < g->count; i++) {
        if (i != but && l->is_lead[g->osds[i]])
            return true;
    }
    return false;
}

/* May the OSD join, in the same way? A PG that needs a lead member takes that one first. */
static inline bool may_join(const struct layout *l, const struct placement_pg *g, uint32_t osd,
                            int but)
{
    return l->osds[osd].weight > 0 && obeys_rule(l, g, osd, but) &&
           (!l->needs_lead || l->is_lead[osd] || has_lead(l, g, but));
}

/*
 * The nth PG of an order that visits each once (the factor is a prime). Neighbouring PGs have the
 * neighbouring objects of an image, and one OSD or team is not to get all of those.
 */
static inline uint32_t scattered(const struct layout *l, uint32_t n)
{
    return (uint32_t)(n * UINT64_C(2654435761) % l->pgs_count);
}

/* ---- Members (placement.c) ---- */

/* The index of an OSD by its ID, or NONE. */
int32_t placement_find(const struct layout *l, uint32_t id);
bool placement_was_member(const struct placement *p, uint32_t pg, uint32_t osd);
/* The OSD joins the PG, in place of its member number `at` (NONE: in addition). */
void placement_join(struct placement *p, uint32_t pg, uint32_t osd, int at);
/* Gives all PGs these members. */
void placement_reset(struct placement *p, const struct placement_pg *pgs);

/* ---- Single PGs (placement_search.c) ---- */

/* Moves PGs until all OSDs are within one of their share; with teams, within their bands. */
void placement_balance(struct placement *p);
/* Changes which member comes first. It leaves `load` meaningless, so it is the last step. */
void placement_balance_primaries(struct placement *p);

#endif /* META_LEADER_PLACEMENT_INTERNAL_H */
