/*
 * The planner's steps, in order (placement.h): keep the members that may stay, fill the gaps and
 * even out the loads, decide whether to form new teams, and choose the primaries.
 */

#include "meta/leader/placement.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/mark.h"
#include "base/pool.h"
#include "base/prng.h"
#include "meta/leader/placement_internal.h"
#include "meta/leader/teams.h"

/* ---- Members ---- */

static int compare_u32(const void *a, const void *b)
{
    const uint32_t *x = a, *y = b;
    return *x < *y ? -1 : *x > *y;
}

int32_t placement_find(const struct layout *l, uint32_t id)
{
    uint32_t low = 0, high = l->osds_count;

    while (low < high) {
        uint32_t mid = low + (high - low) / 2;
        if (l->osds[mid].id < id)
            low = mid + 1;
        else
            high = mid;
    }
    return low < l->osds_count && l->osds[low].id == id ? (int32_t)low : NONE;
}

bool placement_was_member(const struct placement *p, uint32_t pg, uint32_t osd)
{
    return member_of(&p->old[pg], p->l.osds[osd].id) != NONE;
}

static void hold(struct placement *p, uint32_t osd, uint32_t pg)
{
    struct held *h = &p->held[osd];
    uint32_t at = h->count;

    if (h->count == h->size) {
        h->size = h->size == 0 ? 32 : 2 * h->size;
        h->pgs = mem_realloc(h->pgs, h->size * sizeof(*h->pgs));
    }
    while (at > 0 && h->pgs[at - 1] > pg)
        at--;
    memmove(h->pgs + at + 1, h->pgs + at, (h->count - at) * sizeof(*h->pgs));
    h->pgs[at] = pg;
    h->count++;
    p->load[osd] += UNIT;
}

static void let_go(struct placement *p, uint32_t osd, uint32_t pg)
{
    struct held *h = &p->held[osd];
    uint32_t *at = bsearch(&pg, h->pgs, h->count, sizeof(*h->pgs), compare_u32);

    check(at != NULL);
    h->count--;
    memmove(at, at + 1, (size_t)(h->pgs + h->count - at) * sizeof(*h->pgs));
    p->load[osd] -= UNIT;
}

void placement_join(struct placement *p, uint32_t pg, uint32_t osd, int at)
{
    struct placement_pg *g = &p->pgs[pg];

    check(at < g->count && (at != NONE || g->count < p->l.wanted));
    if (at != NONE)
        let_go(p, g->osds[at], pg);
    g->osds[at != NONE ? at : g->count++] = osd;
    hold(p, osd, pg);
}

void placement_reset(struct placement *p, const struct placement_pg *pgs)
{
    for (uint32_t i = 0; i < p->l.osds_count; i++) {
        p->held[i].count = 0;
        p->load[i] = 0;
    }
    for (uint32_t k = 0; k < p->l.pgs_count; k++) {
        p->pgs[k].count = 0;
        for (uint8_t i = 0; i < pgs[k].count; i++)
            placement_join(p, k, pgs[k].osds[i], NONE);
    }
}

static struct placement_pg *copy_pgs(const struct placement *p)
{
    struct placement_pg *copy = mem_zalloc((p->l.pgs_count + 1) * sizeof(*copy));

    if (p->l.pgs_count > 0)
        memcpy(copy, p->pgs, p->l.pgs_count * sizeof(*copy));
    return copy;
}

/* ---- Who stays ---- */

/* Keep the members that may stay: known, with weight, within the rule, no more than wanted. */
static void keep_members(struct placement *p, uint32_t k)
{
    const struct placement_pg *old = &p->old[k];
    struct placement_pg *g = &p->pgs[k];

    g->count = 0;
    for (uint8_t i = 0; i < old->count && g->count < p->l.wanted; i++) {
        int32_t osd = placement_find(&p->l, old->osds[i]);
        if (osd != NONE && p->l.osds[osd].weight > 0 && obeys_rule(&p->l, g, (uint32_t)osd, NONE))
            placement_join(p, k, (uint32_t)osd, NONE);
    }
}

/* Could one of `leads` join the PG, in place of its member number `but`? */
static bool admits_a_lead(const struct layout *l, const struct placement_pg *g, int but,
                          const uint32_t *leads, uint32_t leads_count)
{
    for (uint32_t i = 0; i < leads_count; i++) {
        if (obeys_rule(l, g, leads[i], but))
            return true;
    }
    return false;
}

/* A PG that has no lead member, and no place for one, loses the fullest member that is in the way. */
static void make_room_for_leads(struct placement *p)
{
    const struct layout *l = &p->l;
    uint32_t *leads = mem_zalloc((l->osds_count + 1) * sizeof(*leads));
    uint32_t count = 0;

    for (uint32_t i = 0; i < l->osds_count; i++) {
        if (l->is_lead[i])
            leads[count++] = i;
    }
    for (uint32_t n = 0; n < l->pgs_count; n++) {
        const uint32_t k = scattered(l, n);
        struct placement_pg *g = &p->pgs[k];
        int leaver = NONE;

        if (has_lead(l, g, NONE) ||
            (g->count < l->wanted && admits_a_lead(l, g, NONE, leads, count)))
            continue;
        for (int i = 0; i < g->count; i++) {
            if ((leaver == NONE || over(p, g->osds[i]) > over(p, g->osds[leaver])) &&
                admits_a_lead(l, g, i, leads, count))
                leaver = i;
        }
        check(leaver != NONE);
        let_go(p, g->osds[leaver], k);
        g->osds[leaver] = g->osds[--g->count];
    }
    free(leads);
}

/* ---- One PG at a time ---- */

/* The OSD furthest below its share that may join the PG, in place of its member number `but`;
 * equals by a mixed number, so that PGs do not all share the same partners. */
static int32_t best_for(const struct placement *p, const struct placement_pg *g, int but)
{
    int32_t best = NONE;
    int64_t best_over = INT64_MAX;
    uint64_t best_mix = UINT64_MAX;

    for (uint32_t i = 0; i < p->l.osds_count; i++) {
        int64_t now = over(p, i);
        if (now > best_over || p->l.osds[i].weight == 0)
            continue;
        uint64_t mix = mix64(g->id ^ p->mixed[i]);
        if ((now == best_over && mix >= best_mix) || !may_join(&p->l, g, i, but))
            continue;
        best = (int32_t)i;
        best_over = now;
        best_mix = mix;
    }
    return best;
}

static void fill_members(struct placement *p)
{
    for (uint32_t k = 0; k < p->l.pgs_count; k++) {
        while (p->pgs[k].count < p->l.wanted) {
            int32_t osd = best_for(p, &p->pgs[k], NONE);
            check(osd != NONE); /* wanted is at most the number of places */
            placement_join(p, k, (uint32_t)osd, NONE);
        }
    }
}

/* Whoever has a whole PG too many passes it to the OSD furthest below its share, so that data moves once. */
static void pass_on(struct placement *p)
{
    for (uint32_t n = 0; n < p->l.pgs_count; n++) {
        const uint32_t k = scattered(&p->l, n);
        struct placement_pg *g = &p->pgs[k];
        for (int i = 0; i < g->count; i++) {
            int32_t to = over(p, g->osds[i]) < UNIT ? NONE : best_for(p, g, i);
            if (to != NONE && over(p, (uint32_t)to) < 0)
                placement_join(p, k, (uint32_t)to, i);
        }
    }
}

static void place_singly(struct placement *p, bool is_new)
{
    fill_members(p);
    if (!is_new) /* the first targets are as release 0.1 makes them */
        pass_on(p);
    placement_balance(p);
}

/* ---- In teams ---- */

/* Single PGs move only for what whole groups of them cannot achieve. */
static void adjust_teams(struct placement *p)
{
    teams_adjust(p);
    fill_members(p);
    placement_balance(p);
}

static uint32_t count_moves(const struct placement *p)
{
    uint32_t moves = 0;

    for (uint32_t k = 0; k < p->l.pgs_count; k++) {
        for (uint8_t i = 0; i < p->pgs[k].count; i++)
            moves += !placement_was_member(p, k, p->pgs[k].osds[i]);
    }
    return moves;
}

/* Forms new teams, and keeps them if they are worth the data that they move. */
static void consider_regrouping(struct placement *p, enum placement_regroup when)
{
    enum { CHEAP_PERCENT = 120, LARGE_CHANGE_PART = 16 };
    const struct layout *l = &p->l;
    const struct teams_shape now = teams_measure(p);
    const uint32_t moves = count_moves(p);
    const bool is_large = moves * LARGE_CHANGE_PART >= l->pgs_count * l->wanted;

    if (when != PLACEMENT_REGROUP_NOW &&
        (moves == 0 || !(is_large || teams_may_have_drifted(l, now))))
        return;
    struct placement_pg *adjusted = copy_pgs(p);
    teams_form(p);
    adjust_teams(p);
    const struct teams_shape fresh = teams_measure(p);
    const bool is_cheap = (uint64_t)count_moves(p) * 100 <= (uint64_t)moves * CHEAP_PERCENT;
    const bool is_worth_it = when == PLACEMENT_REGROUP_NOW || is_cheap
                                 ? teams_are_worse(now, fresh)
                                 : teams_have_drifted(l, now, fresh);
    MARK_IF(is_worth_it, teams_are_formed_anew);
    if (!is_worth_it)
        placement_reset(p, adjusted);
    free(adjusted);
}

static void place_in_teams(struct placement *p, bool is_new, enum placement_regroup when)
{
    if (is_new)
        teams_form(p);
    adjust_teams(p);
    if (!is_new && when != PLACEMENT_REGROUP_NEVER)
        consider_regrouping(p, when);
}

/* ---- The whole ---- */

/* Members by id again. Places that nothing else can fill stay with whom they had, so that an OSD
 * that comes back is still wanted. */
static void finish(struct placement *p, uint32_t k, uint8_t replicas)
{
    const struct placement_pg *old = &p->old[k];
    struct placement_pg *g = &p->pgs[k];

    for (uint8_t i = 0; i < old->count && g->count < replicas; i++) {
        int32_t osd = placement_find(&p->l, old->osds[i]);
        if (osd != NONE && obeys_rule(&p->l, g, (uint32_t)osd, NONE))
            g->osds[g->count++] = (uint32_t)osd;
    }
    for (uint8_t i = 0; i < g->count; i++)
        g->osds[i] = p->l.osds[g->osds[i]].id;
}

void placement_run(const struct placement_osd *osds, uint32_t osds_count, struct placement_pg *pgs,
                   uint32_t pgs_count, const struct placement_rule *rule)
{
    const size_t n = (size_t)osds_count + 1;
    struct placement p = {.pgs = pgs,
                          .mixed = mem_zalloc(n * sizeof(*p.mixed)),
                          .load = mem_zalloc(n * sizeof(*p.load)),
                          .held = mem_zalloc(n * sizeof(*p.held))};
    bool is_new = true;

    layout_init(&p.l, osds, osds_count, pgs_count, rule);
    for (uint32_t i = 0; i < osds_count; i++)
        p.mixed[i] = mix64(osds[i].id);
    struct placement_pg *old = copy_pgs(&p);
    p.old = old;

    for (uint32_t k = 0; k < pgs_count; k++) {
        keep_members(&p, k);
        is_new = is_new && pgs[k].count == 0;
    }
    if (p.l.needs_lead)
        make_room_for_leads(&p);
    if (p.l.teams == 0)
        place_singly(&p, is_new);
    else
        place_in_teams(&p, is_new, rule->regroup);
    placement_balance_primaries(&p);
    for (uint32_t k = 0; k < pgs_count; k++)
        finish(&p, k, rule->replicas);

    for (uint32_t i = 0; i < osds_count; i++)
        free(p.held[i].pgs);
    free(p.held);
    free(p.load);
    free(p.mixed);
    free(old);
    layout_deinit(&p.l);
}
