/*
 * Evens out the planner's result by moving single PGs (placement.h).
 *
 * A move along a path a -> b -> c takes a PG from a to b, and another from b to c. It helps when
 * a's over exceeds c's by more than one PG. Each such move lowers the sum of squares, so the search
 * ends. Breadth first finds the move that touches the fewest PGs. The same search evens out
 * primaries, by moving only the first place of a PG.
 */

#include <stdlib.h>

#include "base/check.h"
#include "base/pool.h"
#include "meta/leader/placement_internal.h"

enum goal {
    GOAL_SHARES,    /* every OSD is within one PG of its aim */
    GOAL_BOUNDS,    /* no OSD is above its aim while another is below */
    GOAL_PRIMARIES, /* like GOAL_SHARES, counting the PGs that an OSD leads */
};

/* The arrays are by OSD. */
struct search {
    struct placement *p;
    const struct layout *l;
    enum goal goal;
    const uint64_t *aim;
    int32_t *parent;
    uint32_t *via; /* the PG that moves from the parent */
    uint32_t *queue;
    uint32_t queued;
    uint32_t *rest; /* OSDs without a parent, ascending */
    uint32_t rest_count;
    uint32_t *rest_on; /* how many of them, by host */
    bool *stuck;
    uint32_t *failed_at; /* after so many moves, a search that had come by it found nothing */
};

static int64_t excess(const struct search *s, uint32_t osd)
{
    return (int64_t)s->p->load[osd] - (int64_t)s->aim[osd];
}

/* May PG g, of which OSD a is a member, have b instead? */
static bool may_replace(const struct layout *l, const struct placement_pg *g, uint32_t a,
                        uint32_t b)
{
    const int at = member_of(g, a);

    return at != NONE && may_join(l, g, b, at);
}

/* May b, a member, come first in place of a? */
static bool may_precede(const struct layout *l, const struct placement_pg *g, uint32_t a,
                        uint32_t b)
{
    return g->osds[0] == a && member_of(g, b) > 0 && (l->is_lead[b] || !l->is_lead[a]);
}

static void replace(struct placement *p, uint32_t k, uint32_t a, uint32_t b)
{
    const int at = member_of(&p->pgs[k], a);

    check(at != NONE);
    placement_join(p, k, b, at);
}

static void put_first(struct placement_pg *g, uint32_t osd)
{
    const int at = member_of(g, osd);

    check(at != NONE);
    g->osds[at] = g->osds[0];
    g->osds[0] = osd;
}

/* ---- One search ---- */

static void search_begin(struct search *s, uint32_t from)
{
    memset(s->rest_on, 0, s->l->hosts_count * sizeof(*s->rest_on));
    s->rest_count = 0;
    for (uint32_t i = 0; i < s->l->osds_count; i++) {
        s->parent[i] = NONE;
        if (i == from || s->l->osds[i].weight == 0)
            continue;
        s->rest[s->rest_count++] = i;
        s->rest_on[s->l->host[i]]++;
    }
    s->parent[from] = (int32_t)from;
    s->queue[0] = from;
    s->queued = 1;
}

/* PG k can move from a to b. */
static void found(struct search *s, uint32_t k, uint32_t a, uint32_t b)
{
    s->parent[b] = (int32_t)a;
    s->via[b] = k;
    s->queue[s->queued++] = b;
}

/* Whom PG k can move to from a, until one is lighter than `below`: that one, or NONE. */
static int32_t find_others(struct search *s, uint32_t k, uint32_t a, int64_t below)
{
    const struct placement_pg *g = &s->p->pgs[k];
    const int at = member_of(g, a);
    uint32_t left = s->rest_count, kept = 0;

    for (int i = 0; i < g->count; i++)
        left -= i == at ? 0 : s->rest_on[s->l->host[g->osds[i]]];
    if (left == 0)
        return NONE;
    for (uint32_t r = 0; r < s->rest_count; r++) {
        const uint32_t b = s->rest[r];
        if (!may_join(s->l, g, b, at)) {
            s->rest[kept++] = b;
            continue;
        }
        s->rest_on[s->l->host[b]]--;
        found(s, k, a, b);
        if (excess(s, b) < below)
            return (int32_t)b;
    }
    s->rest_count = kept;
    return NONE;
}

/* The same for who comes first. */
static int32_t find_members(struct search *s, uint32_t k, uint32_t a, int64_t below)
{
    const struct placement_pg *g = &s->p->pgs[k];

    while (g->osds[0] == a) {
        uint32_t b = UINT32_MAX;
        for (int i = 1; i < g->count; i++) {
            const uint32_t member = g->osds[i];
            if (s->parent[member] == NONE && member < b && may_precede(s->l, g, a, member))
                b = member;
        }
        if (b == UINT32_MAX)
            break;
        found(s, k, a, b);
        if (excess(s, b) < below)
            return (int32_t)b;
    }
    return NONE;
}

/* The nearest OSD to `from` whose excess is under `below`, or NONE. */
static int32_t search_from(struct search *s, uint32_t from, int64_t below)
{
    search_begin(s, from);
    for (uint32_t head = 0; head < s->queued; head++) {
        const uint32_t a = s->queue[head];
        const struct held *held = &s->p->held[a];
        for (uint32_t h = 0; h < held->count; h++) {
            const int32_t to = s->goal == GOAL_PRIMARIES ? find_members(s, held->pgs[h], a, below)
                                                         : find_others(s, held->pgs[h], a, below);
            if (to != NONE)
                return to;
        }
    }
    return NONE;
}

/* Moves along the path that search_from() found. A PG that is on it twice may no longer allow its
 * second move: then only the moves from there to the end are made, and the loads say so. */
static void take_path(struct search *s, uint32_t to)
{
    for (uint32_t b = to; s->parent[b] != (int32_t)b;) {
        const uint32_t a = (uint32_t)s->parent[b];
        struct placement_pg *g = &s->p->pgs[s->via[b]];

        if (s->goal == GOAL_PRIMARIES ? !may_precede(s->l, g, a, b) : !may_replace(s->l, g, a, b))
            return;
        if (s->goal == GOAL_PRIMARIES) {
            put_first(g, b);
            s->p->load[a] -= UNIT;
            s->p->load[b] += UNIT;
        } else {
            replace(s->p, s->via[b], a, b);
        }
        b = a;
    }
}

/* ---- Searching until the goal is reached ---- */

/* A search would find that out too, but only after it has looked at every PG for every OSD. */
static bool is_anybody_below(const struct search *s, int64_t below)
{
    for (uint32_t i = 0; i < s->l->osds_count; i++) {
        if (excess(s, i) < below)
            return true;
    }
    return false;
}

static int32_t heaviest(const struct search *s)
{
    int32_t best = NONE;

    for (uint32_t i = 0; i < s->l->osds_count; i++) {
        if (!s->stuck[i] && s->p->load[i] > 0 &&
            (best == NONE || excess(s, i) > excess(s, (uint32_t)best)))
            best = (int32_t)i;
    }
    return best;
}

/* An OSD that a fruitless search came by finds nothing either, unless something moves first: nobody
 * else is within its reach, and it is not heavier. */
static void note_failure(struct search *s, uint32_t moves)
{
    for (uint32_t i = 0; i < s->l->osds_count; i++) {
        if (s->parent[i] != NONE)
            s->failed_at[i] = moves;
    }
}

static void search_all(struct search *s)
{
    const uint32_t places = s->l->wanted > META_REPLICAS_MAX ? s->l->wanted : META_REPLICAS_MAX;
    uint32_t moves = 1;

    for (uint32_t tries = 4 * s->l->pgs_count * places; tries > 0; tries--) {
        const int32_t from = heaviest(s);
        if (from == NONE || (s->goal == GOAL_BOUNDS && excess(s, (uint32_t)from) <= 0))
            return;
        const int64_t below = s->goal == GOAL_BOUNDS ? 0 : excess(s, (uint32_t)from) - UNIT;
        if (!is_anybody_below(s, below))
            return;
        const bool is_hopeless = s->failed_at[from] == moves;
        const int32_t to = is_hopeless ? NONE : search_from(s, (uint32_t)from, below);
        if (to != NONE) {
            take_path(s, (uint32_t)to);
            moves++;
            continue;
        }
        s->stuck[from] = true;
        if (!is_hopeless)
            note_failure(s, moves);
    }
}

static void reach(struct placement *p, enum goal goal, const uint64_t *aim)
{
    const size_t n = (size_t)p->l.osds_count + 1;
    struct search s = {.p = p,
                       .l = &p->l,
                       .goal = goal,
                       .aim = aim,
                       .parent = mem_zalloc(n * sizeof(*s.parent)),
                       .via = mem_zalloc(n * sizeof(*s.via)),
                       .queue = mem_zalloc(n * sizeof(*s.queue)),
                       .rest = mem_zalloc(n * sizeof(*s.rest)),
                       .rest_on = mem_zalloc(n * sizeof(*s.rest_on)),
                       .stuck = mem_zalloc(n * sizeof(*s.stuck)),
                       .failed_at = mem_zalloc(n * sizeof(*s.failed_at))};

    search_all(&s);
    free(s.parent);
    free(s.via);
    free(s.queue);
    free(s.rest);
    free(s.rest_on);
    free(s.stuck);
    free(s.failed_at);
}

/* ---- Detours ---- */

/* PG j has gone from b to c. If b got another one for it that c can have, that one goes to c, and j stays. */
static bool goes_back(struct placement *p, uint32_t j, uint32_t b, uint32_t c)
{
    if (placement_was_member(p, j, c) || !may_replace(&p->l, &p->pgs[j], c, b))
        return false;
    for (uint32_t h = 0; h < p->held[b].count; h++) {
        const uint32_t k = p->held[b].pgs[h];
        if (placement_was_member(p, k, b) || !may_replace(&p->l, &p->pgs[k], b, c))
            continue;
        replace(p, k, b, c);
        replace(p, j, c, b);
        return true;
    }
    return false;
}

/* Paths are the shortest one by one, and not together: what one moved from an OSD, a later one may replace there. */
static bool avoid_detours(struct placement *p)
{
    bool any = false;

    for (uint32_t j = 0; j < p->l.pgs_count; j++) {
        for (uint8_t i = 0; i < p->old[j].count; i++) {
            const int32_t b = placement_find(&p->l, p->old[j].osds[i]);
            if (b == NONE || member_of(&p->pgs[j], (uint32_t)b) != NONE)
                continue;
            for (int m = 0; m < p->pgs[j].count; m++) {
                if (!goes_back(p, j, (uint32_t)b, p->pgs[j].osds[m]))
                    continue;
                any = true;
                break;
            }
        }
    }
    return any;
}

/* ---- The goals ---- */

void placement_balance(struct placement *p)
{
    if (p->l.teams != 0) { /* avoiding detours would take PGs back to their old teams */
        reach(p, GOAL_BOUNDS, p->l.high);
        reach(p, GOAL_BOUNDS, p->l.low);
        return;
    }
    do /* another place for a PG may open a way */
        reach(p, GOAL_SHARES, p->l.share);
    while (avoid_detours(p));
}

/* A PG is led by one of its lead members, or by any if it has none. Each of those is due an equal part of it. */
void placement_balance_primaries(struct placement *p)
{
    const struct layout *l = &p->l;

    if (l->wanted == 0)
        return;
    uint64_t *due = mem_zalloc(((size_t)l->osds_count + 1) * sizeof(*due));
    memset(p->load, 0, l->osds_count * sizeof(*p->load));
    for (struct placement_pg *g = p->pgs; g < p->pgs + l->pgs_count; g++) {
        uint32_t leads = 0;
        for (int i = 0; i < g->count; i++) {
            leads += l->is_lead[g->osds[i]];
            if (l->is_lead[g->osds[i]] && !l->is_lead[g->osds[0]])
                put_first(g, g->osds[i]);
        }
        for (int i = 0; i < g->count; i++) {
            if (leads == 0 || l->is_lead[g->osds[i]])
                due[g->osds[i]] += leads == 0 ? UNIT : (uint64_t)UNIT * l->wanted / leads;
        }
        p->load[g->osds[0]] += UNIT;
    }
    for (uint32_t i = 0; i < l->osds_count; i++)
        due[i] /= l->wanted;
    reach(p, GOAL_PRIMARIES, due);
    free(due);
}
