/*
 * Commands about PGs: the part of DESIGN.md section 7 that Raft decides. The conditions are the
 * ones of the executable model's Meta; every change is by compare-and-set on the epoch, and what
 * does not fit is skipped, because its sender acted on a state that is gone.
 *
 * What holds of every PG between commands is checked where the row is written (state_rows.c): the
 * primary is in S, an active PG has one. Besides, a primary is up: whatever takes an OSD down gives
 * its PGs another in the same command.
 *
 * A stale row says up to which version an OSD surely has all that counts. That of a member of S is
 * a doubt (DOUBT): it was to have everything, and its start has dropped something above.
 */

#include <errno.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/mark.h"
#include "base/mutant.h"
#include "meta/apply/apply_absent.h"
#include "meta/apply/apply_sites.h"
#include "meta/level_replay.h"
#include "meta/map/map_absent.h"
#include "meta/space.h"
#include "meta/state/state_internal.h"

/* ---- Choosing a primary ---- */

static struct state_candidate *candidate(struct meta_state *s, uint32_t osd)
{
    if (s->candidates.items == NULL)
        s->candidates.items = state_candidates_load(s, &s->candidates.count);
    check(osd < s->candidates.count);
    return &s->candidates.items[osd];
}

/* Fewer PGs led for its weight; equals by id. */
static bool leads_less(const struct state_candidate *a, const struct state_candidate *b)
{
    return (uint64_t)a->primaries * b->weight < (uint64_t)b->primaries * a->weight;
}

/* A member of S that is up, another than `avoid` if there is one. 0: nobody is up; or S was recovered from
 * the disks, may be outdated, and lacks a member that could be the only one with the newest writes. */
static uint32_t pick_primary(struct meta_state *s, const struct map_pg *g, uint32_t avoid)
{
    bool any = MUTANT(who_is_wanted_leads), avoid_is_up = false;
    uint32_t best = 0;

    for (uint8_t i = 0; i < (any ? g->target_count : g->set_count); i++) {
        uint32_t osd = any ? g->target[i] : g->set[i];
        if (candidate(s, osd)->is_awaited)
            return 0;
        if (!candidate(s, osd)->up)
            continue;
        if (osd == avoid)
            avoid_is_up = true;
        else if (best == 0 || leads_less(candidate(s, osd), candidate(s, best)))
            best = osd;
    }
    return best != 0 || !avoid_is_up ? best : avoid;
}

/* The next one of S behind the primary that is up: so each gets a turn, however few PGs it leads.
 */
static uint32_t next_primary(struct meta_state *s, const struct map_pg *g)
{
    uint8_t at = 0;

    while (at < g->set_count && g->set[at] != g->primary)
        at++;
    for (uint8_t i = 1; i <= g->set_count; i++) {
        uint32_t osd = g->set[(at + i) % g->set_count];
        if (candidate(s, osd)->up)
            return osd;
    }
    return 0;
}

static void bump(struct map_pg *g)
{
    check(g->epoch < UINT32_MAX);
    g->epoch++;
}

void apply_pg_give(struct meta_state *s, struct map_pg *g, uint32_t primary)
{
    if (g->primary != 0)
        candidate(s, g->primary)->primaries--;
    if (primary != 0)
        candidate(s, primary)->primaries++;
    bump(g);
    g->primary = primary;
    g->active = false;
}

static void repick_all(struct meta_state *s, uint32_t led_by, uint32_t avoid, uint32_t member)
{
    uint32_t count;
    uint64_t *ids = state_pgs_of_primary(s, led_by, &count);

    for (uint32_t i = 0; i < count; i++) {
        struct map_pg g;
        bool found = state_pg_get(s, ids[i], &g), concerned = member == 0;
        check(found);
        for (uint8_t k = 0; k < g.set_count; k++)
            concerned |= g.set[k] == member;
        if (!concerned)
            continue;
        apply_pg_give(s, &g, pick_primary(s, &g, avoid));
        state_pg_put(s, &g);
    }
    free(ids);
}

void apply_primary_lost(struct meta_state *s, uint32_t osd)
{
    free(s->candidates.items); /* `up` has changed since */
    s->candidates.items = NULL;
    repick_all(s, osd, osd, 0);
}

void apply_primary_found(struct meta_state *s, uint32_t osd)
{
    free(s->candidates.items);
    s->candidates.items = NULL;
    if (RULE(restart_epoch))
        repick_all(s, osd, osd, 0);
    repick_all(s, 0, 0, osd);
}

/* ---- Sets and stale rows ---- */

static bool has(const uint32_t *ids, uint8_t count, uint32_t id)
{
    for (uint8_t i = 0; i < count; i++) {
        if (ids[i] == id)
            return true;
    }
    return false;
}

static bool is_distinct(const uint32_t *ids, uint8_t count)
{
    for (uint8_t i = 0; i < count; i++) {
        if (ids[i] == 0 || has(ids, i, ids[i]))
            return false;
    }
    return true;
}

static void stale_remove(struct map_pg *g, uint32_t osd)
{
    uint8_t kept = 0;

    for (uint8_t i = 0; i < g->stale_count; i++) {
        if (g->stale[i].osd != osd)
            g->stale[kept++] = g->stale[i];
    }
    memset(&g->stale[kept], 0, (size_t)(g->stale_count - kept) * sizeof(g->stale[0]));
    g->stale_count = kept;
}

static uint32_t members_max(const struct map_pg *g)
{
    return g->holders_count > META_REPLICAS_MAX ? g->holders_count : META_REPLICAS_MAX;
}

/* Doubts of all members leave room for one more. */
static uint32_t stale_room(const struct map_pg *g)
{
    return members_max(g) + 1;
}

/* Outside S no row means a full comparison, which is always right; so when there is no room, of
 * those the one that says least goes. */
static void stale_put(struct map_pg *g, uint32_t osd, uint64_t version)
{
    stale_remove(g, osd);
    if (g->stale_count >= stale_room(g)) {
        MARK(rows_of_who_left_do_not_fit);
        const struct map_stale *least = NULL;
        for (uint8_t i = 0; i < g->stale_count; i++) {
            const struct map_stale *row = &g->stale[i];
            if (!has(g->set, g->set_count, row->osd) &&
                (least == NULL || row->version < least->version))
                least = row;
        }
        check(least != NULL);
        stale_remove(g, least->osd);
    }
    g->stale[g->stale_count++] = (struct map_stale){osd, version};
}

/* Who leaves S has everything up to `version`, unless it lacks something below. */
static void stale_leave(struct map_pg *g, uint32_t osd, uint64_t version)
{
    const struct map_stale *doubt = map_pg_stale(g, osd);

    MARK_IF(doubt != NULL && doubt->version < version, who_leaves_has_dropped_what_counts);
    if (doubt != NULL && doubt->version < version)
        stale_remove(g, osd);
    else
        stale_put(g, osd, version);
}

static int compare_ids(const void *a, const void *b)
{
    const uint32_t *x = a, *y = b;
    return *x < *y ? -1 : *x > *y;
}

/*
 * S becomes `set`. Who leaves gets a row: the stable version its primary knew while it was in
 * `need`, and never less than (activated, 0), which everybody knows. Who comes in loses its own.
 */
static void set_members(struct map_pg *g, const uint32_t *set, uint8_t count, uint64_t version)
{
    uint64_t least = (uint64_t)(MUTANT(row_of_last_epoch) ? g->epoch : g->activated) << 32;

    for (uint8_t i = 0; i < g->set_count; i++) {
        if (!has(set, count, g->set[i]))
            stale_leave(g, g->set[i], version > least ? version : least);
    }
    for (uint8_t i = 0; i < count; i++) {
        if (!has(g->set, g->set_count, set[i]))
            stale_remove(g, set[i]);
    }
    memset(g->set, 0, sizeof(g->set));
    memcpy(g->set, set, count * sizeof(set[0]));
    g->set_count = count;
    qsort(g->set, count, sizeof(g->set[0]), compare_ids);
}

static uint8_t list_without(uint32_t *ids, uint8_t count, uint32_t osd)
{
    uint8_t kept = 0;

    for (uint8_t i = 0; i < count; i++) {
        if (ids[i] != osd)
            ids[kept++] = ids[i];
    }
    for (uint8_t i = kept; i < count; i++)
        ids[i] = 0;
    return kept;
}

/*
 * The heir may lack what others have, also what rows promise, and what it knew as activated is not
 * what it has. So the PG begins anew with it: without rows (then: full listing), never activated.
 */
void apply_pg_forget(struct meta_state *s, struct map_pg *g, uint32_t osd, uint32_t heir)
{
    bool is_member = has(g->set, g->set_count, osd);

    if (!is_member && !has(g->target, g->target_count, osd) && map_pg_stale(g, osd) == NULL &&
        map_pg_former(g, osd) == NULL)
        return;
    stale_remove(g, osd);
    apply_absent_remove(g, osd);
    g->target_count = list_without(g->target, g->target_count, osd);
    g->set_count = list_without(g->set, g->set_count, osd);
    if (g->set_count == 0) {
        MARK(pg_begins_anew);
        g->set[0] = heir;
        g->set_count = 1;
        g->activated = 0;
        for (uint8_t i = 0; i < g->stale_count; i++)
            apply_absent_forget_row(s, g, g->stale[i].osd);
        apply_absent_remove(g, heir);
        memset(g->stale, 0, sizeof(g->stale));
        g->stale_count = 0;
    }
    if (is_member)
        apply_pg_give(s, g, pick_primary(s, g, 0));
    state_pg_put(s, g);
}

/* ---- Positions of a coded PG (E2) ---- */

/* Each newcomer names a position of its own: the one that it had, if it is still a holder. */
static bool positions_fit(const struct map_pg *g, const struct meta_pg_change *c,
                          const uint32_t *newcomers, uint8_t count)
{
    if (c->positions_count != (g->holders_count > 0 ? count : 0))
        return false;
    for (uint8_t i = 0; i < c->positions_count; i++) {
        const uint32_t position = c->positions[i], had = map_pg_position(g, newcomers[i]);
        if (position >= g->holders_count || has(c->positions, i, position) ||
            (had < g->holders_count && had != position))
            return false;
        const uint32_t holder = g->holders[position];
        if (holder != newcomers[i] && (holder == g->primary || has(c->set, c->set_count, holder)))
            return false;
    }
    return true;
}

/* A row speaks of the position that its OSD holds: it goes with that. */
static void positions_give(struct map_pg *g, const struct meta_pg_change *c,
                           const uint32_t *newcomers)
{
    for (uint8_t i = 0; i < c->positions_count; i++) {
        uint32_t *holder = &g->holders[c->positions[i]];
        MARK_IF(*holder != newcomers[i], position_changes_hands);
        if (RULE(row_of_position))
            stale_remove(g, *holder);
        *holder = newcomers[i];
    }
}

static uint32_t data_shards_of(struct meta_state *s, const struct map_pg *g)
{
    struct map_pool p;
    bool found = state_pool_get(s, (uint32_t)(g->id >> 32), &p);

    check(found);
    return p.data_shards;
}

/* ---- Conditions ---- */

/* The sender is the primary of this epoch, in its present life. */
static bool is_from_primary(struct meta_state *s, const struct map_pg *g,
                            const struct meta_pg_change *c)
{
    struct map_osd o;

    return (c->epoch == g->epoch || MUTANT(epoch_not_compared)) && g->primary != 0 &&
           c->primary == g->primary && state_osd_get(s, g->primary, &o) && o.up &&
           o.incarnation == c->primary_incarnation;
}

static bool set_is_large_enough(struct meta_state *s, const struct map_pg *g, uint8_t count)
{
    struct map_pool p;
    bool found = state_pool_get(s, (uint32_t)(g->id >> 32), &p);

    check(found);
    return count >= p.min_size || MUTANT(min_size_ignored);
}

/* R13: below min_size, to serve reads while no disk has space for another member. */
static bool fits_read_only(struct meta_state *s, const struct map_pg *g,
                           const struct meta_pg_change *c)
{
    struct map_osd o;

    if (s->cluster.feature_level < META_LEVEL_READ_ONLY || c->joiners_count > 0 ||
        c->set_count < data_shards_of(s, g))
        return false;
    for (uint8_t i = 0; i < g->set_count; i++) {
        if (!has(c->set, c->set_count, g->set[i]) &&
            !(state_osd_get(s, g->set[i], &o) && space_osd_is_written_off(&o)))
            return false;
    }
    return true;
}

static bool activate_fits(struct meta_state *s, const struct map_pg *g,
                          const struct meta_pg_change *c)
{
    if (!is_from_primary(s, g, c) || g->active || c->set_count > members_max(g))
        return false;
    if (!is_distinct(c->set, c->set_count) || !is_distinct(c->joiners, c->joiners_count))
        return false;
    if (!has(c->set, c->set_count, g->primary) || has(c->joiners, c->joiners_count, g->primary))
        return false;
    for (uint8_t i = 0; i < c->joiners_count; i++) {
        struct map_osd o;
        if (!has(c->set, c->set_count, c->joiners[i]) || !state_osd_get(s, c->joiners[i], &o))
            return false;
    }
    for (uint8_t i = 0; i < c->set_count; i++) {
        if (!has(c->joiners, c->joiners_count, c->set[i]) && !has(g->set, g->set_count, c->set[i]))
            return false;
    }
    return positions_fit(g, c, c->joiners, c->joiners_count) &&
           (set_is_large_enough(s, g, c->set_count) || fits_read_only(s, g, c));
}

static bool shrink_fits(struct meta_state *s, const struct map_pg *g,
                        const struct meta_pg_change *c)
{
    if (!is_from_primary(s, g, c) || !g->active)
        return false;
    if (!is_distinct(c->set, c->set_count) || c->joiners_count > 0)
        return false;
    if (!has(c->set, c->set_count, g->primary))
        return false;
    for (uint8_t i = 0; i < c->set_count; i++) {
        if (!has(g->set, g->set_count, c->set[i]))
            return false;
    }
    return set_is_large_enough(s, g, c->set_count);
}

static bool grow_fits(struct meta_state *s, const struct map_pg *g, const struct meta_pg_change *c)
{
    struct map_osd o;

    if (!is_from_primary(s, g, c) || !g->active || c->set_count != 1)
        return false;
    if (has(g->set, g->set_count, c->set[0]) || !positions_fit(g, c, c->set, 1) ||
        (g->set_count == META_REPLICAS_MAX && g->holders_count == 0))
        return false;
    return state_osd_get(s, c->set[0], &o) && o.up &&
           (o.incarnation == c->osd_incarnation || MUTANT(grow_of_any_life));
}

/* ---- The changes ---- */

static bool pg_activate(struct meta_state *s, struct map_pg *g, const struct meta_pg_change *c)
{
    if (!activate_fits(s, g, c))
        return false;
    MARK(pg_becomes_active);
    MARK_IF(c->set_count < g->set_count, pg_becomes_active_with_fewer);
    MARK_IF(c->joiners_count > 0, pg_becomes_active_with_joiners);
    set_members(g, c->set, c->set_count, c->version);
    positions_give(g, c, c->joiners);
    for (uint8_t i = 0; i < g->set_count; i++)
        stale_remove(g, g->set[i]);
    g->activated = g->epoch;
    g->site_turns = 0;
    g->active = true;
    return true;
}

static bool pg_shrink(struct meta_state *s, struct map_pg *g, const struct meta_pg_change *c)
{
    if (!shrink_fits(s, g, c))
        return false;
    MARK_IF(c->set_count < g->set_count, pg_shrinks);
    MARK_IF(c->set_count == g->set_count, pg_gets_an_epoch_of_the_same_set);
    set_members(g, c->set, c->set_count, c->version);
    bump(g);
    return true;
}

static bool pg_grow(struct meta_state *s, struct map_pg *g, const struct meta_pg_change *c)
{
    uint32_t set[META_MEMBERS_MAX];

    if (!grow_fits(s, g, c))
        return false;
    MARK(pg_grows);
    memcpy(set, g->set, sizeof(set));
    uint8_t count = g->set_count;
    if (c->positions_count > 0)
        count = list_without(set, count, g->holders[c->positions[0]]);
    MARK_IF(count < g->set_count, pg_exchanges_a_member);
    set[count] = c->set[0];
    set_members(g, set, (uint8_t)(count + 1), 0);
    positions_give(g, c, c->set);
    bump(g);
    return true;
}

/* An active PG too: its primary cannot go on with the S that it has. */
static bool pg_rotate(struct meta_state *s, struct map_pg *g, const struct meta_pg_change *c)
{
    if (!is_from_primary(s, g, c))
        return false;
    MARK_IF(!g->active, pg_rotates);
    MARK_IF(g->active, pg_rotates_for_too_few_are_left);
    apply_pg_give(s, g, next_primary(s, g));
    return true;
}

static bool pg_switch(struct meta_state *s, struct map_pg *g, const struct meta_pg_change *c)
{
    if (c->epoch != g->epoch || c->primary != g->primary || g->primary == 0 || c->set_count != 1)
        return false;
    if (c->set[0] == g->primary || !has(g->set, g->set_count, c->set[0]) ||
        !candidate(s, c->set[0])->up)
        return false;
    MARK(pg_switches);
    apply_pg_give(s, g, c->set[0]);
    return true;
}

static bool pg_forget_stale(struct meta_state *s, struct map_pg *g, const struct meta_pg_change *c)
{
    uint8_t before = g->stale_count;

    if (c->epoch != g->epoch || c->set_count != 1 || has(g->set, g->set_count, c->set[0]))
        return false;
    apply_absent_forget_row(s, g, c->set[0]);
    stale_remove(g, c->set[0]);
    return g->stale_count < before;
}

/* An EC PG keeps k members, unless an operator gives up one that is down: returners take its place (E18). */
static bool can_do_without(struct meta_state *s, const struct map_pg *g, uint32_t osd)
{
    return g->set_count > data_shards_of(s, g) ||
           (s->cluster.feature_level >= META_LEVEL_RETURNS && !candidate(s, osd)->up);
}

static bool pg_expel(struct meta_state *s, struct map_pg *g, const struct meta_pg_change *c)
{
    uint8_t kept = 0;

    if (!is_from_primary(s, g, c) || g->active || c->set_count != 1 || c->set[0] == g->primary ||
        !has(g->set, g->set_count, c->set[0]) || !can_do_without(s, g, c->set[0]))
        return false;
    MARK(pg_expels);
    apply_loss_by_expulsion(s, g, c->set[0]);
    for (uint8_t i = 0; i < g->set_count; i++) {
        if (g->set[i] != c->set[0])
            g->set[kept++] = g->set[i];
    }
    g->set[kept] = 0;
    g->set_count = kept;
    if (MUTANT(expelled_has_a_row))
        stale_put(g, c->set[0], c->version);
    else
        stale_remove(g, c->set[0]);
    bump(g);
    return true;
}

static bool pg_doubt(struct meta_state *s, struct map_pg *g, const struct meta_pg_change *c)
{
    const struct map_stale *row = map_pg_stale(g, c->set[0]);
    struct map_osd o;

    if (c->set_count != 1 || c->version == 0 || !state_osd_get(s, c->set[0], &o) ||
        c->osd_incarnation < o.incarnation)
        return false;
    if (has(g->set, g->set_count, o.id)) {
        MARK(member_is_in_doubt);
        if (row == NULL || row->version >= c->version)
            stale_put(g, o.id, c->version - 1);
    } else if (row != NULL && row->version >= c->version) {
        MARK(row_promises_what_was_dropped);
        stale_remove(g, o.id);
    }
    if (o.up || !g->active)
        bump(g);
    return true;
}

/* The OSD's map may be too old to list its PGs. Returns how many have changed. */
static uint32_t pgs_doubt_all(struct meta_state *s, const struct meta_pg_change *behind)
{
    struct meta_pg_change c = *behind;
    uint32_t count, changed = 0;
    uint64_t *ids = state_pgs(s, &count);

    c.version = 2; /* a member gets a row with the version below, and 0 would be none */
    for (uint32_t i = 0; i < count; i++) {
        struct map_pg g;
        if (!state_pg_get(s, ids[i], &g))
            continue;
        const uint32_t epoch = g.epoch;
        const bool is_named = map_pg_has(&g, c.set[0]) || map_pg_stale(&g, c.set[0]) != NULL;
        if (pg_doubt(s, &g, &c) && (is_named || g.epoch != epoch)) {
            state_pg_put(s, &g);
            changed++;
        }
    }
    free(ids);
    return changed;
}

static bool pg_change(struct meta_state *s, struct map_pg *g, const struct meta_pg_change *c)
{
    MARK_IF(c->kind == META_PG_ACTIVATE && c->epoch < g->epoch, late_activate);
    MARK_IF(c->kind == META_PG_SHRINK && c->epoch < g->epoch, late_shrink);
    MARK_IF(c->kind == META_PG_GROW && c->epoch < g->epoch, late_grow);
    switch (c->kind) {
    case META_PG_ACTIVATE:
        return pg_activate(s, g, c);
    case META_PG_SHRINK:
        return pg_shrink(s, g, c);
    case META_PG_GROW:
        return pg_grow(s, g, c);
    case META_PG_ROTATE:
        return pg_rotate(s, g, c);
    case META_PG_SWITCH:
        return pg_switch(s, g, c);
    case META_PG_FORGET_STALE:
        return pg_forget_stale(s, g, c);
    case META_PG_EXPEL:
        return pg_expel(s, g, c);
    case META_PG_DOUBT:
        return pg_doubt(s, g, c);
    case META_PG_BEHIND:
        break;
    }
    return false;
}

/* R18: a primary does not cut its PG off from the preferred site. A member there leads instead. */
static bool pg_turn_to_site(struct meta_state *s, struct apply_sites *sites, struct map_pg *g,
                            const struct meta_pg_change *c)
{
    const uint32_t successor = RULE(one_site) ? apply_sites_successor(s, sites, g, c) : 0;

    if (successor == 0 ||
        !(c->kind == META_PG_SHRINK ? shrink_fits(s, g, c) : activate_fits(s, g, c)))
        return false;
    MARK(pg_turns_to_the_preferred_site);
    g->site_turns++;
    apply_pg_give(s, g, successor);
    return true;
}

/* The result's id counts the changes that fitted. */
void apply_pg_changes(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_pg_changes *a = &c->pg_changes;
    struct apply_sites sites = {.has_sites = false};

    if (a->changes_count == 0) {
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "no change is named");
        return;
    }
    for (uint32_t i = 0; i < a->changes_count; i++) {
        struct map_pg g;
        if (a->changes[i].kind == META_PG_BEHIND) {
            if (s->cluster.feature_level >= META_LEVEL_STORE)
                r->id += pgs_doubt_all(s, &a->changes[i]);
            continue;
        }
        if (!state_pg_get(s, a->changes[i].pg, &g) || apply_stop_forbids(s, &g, &a->changes[i]))
            continue;
        if (a->changes[i].kind == META_PG_DOUBT)
            apply_doubts_of_split(s, &a->changes[i], pg_doubt);
        const struct map_pg before = g;
        if (!pg_turn_to_site(s, &sites, &g, &a->changes[i]) && !pg_change(s, &g, &a->changes[i]))
            continue;
        apply_absent_see_set(s, &g, &before);
        state_pg_put(s, &g);
        r->id++;
    }
    sites_deinit(&sites.sites);
}

/* OSDs that are known to exist: few, and named by PG after PG. */
struct known_osds {
    uint32_t ids[16];
    uint32_t next;
};

static bool osd_exists(struct meta_state *s, struct known_osds *known, uint32_t osd)
{
    struct map_osd o;

    for (uint32_t i = 0; i < COUNT_OF(known->ids); i++) {
        if (known->ids[i] == osd)
            return true;
    }
    if (!state_osd_get(s, osd, &o))
        return false;
    known->ids[known->next++ % COUNT_OF(known->ids)] = osd;
    return true;
}

static bool target_fits(struct meta_state *s, struct known_osds *known,
                        const struct meta_pg_target *t)
{
    if (t->count == 0 || !is_distinct(t->osds, t->count)) /* nor is any of them 0 */
        return false;
    for (uint8_t i = 0; i < t->count; i++) {
        if (!osd_exists(s, known, t->osds[i]))
            return false;
    }
    return true;
}

/* A target is a wish: S follows by GROW and SHRINK, when the data has moved. */
void apply_pg_targets(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_pg_targets *a = &c->pg_targets;
    struct known_osds known = {.next = 0};

    if (a->targets_count == 0) {
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "no target is named");
        return;
    }
    for (uint32_t i = 0; i < a->targets_count; i++) {
        const struct meta_pg_target *t = &a->targets[i];
        struct map_pg g;
        if (!state_pg_get(s, t->pg, &g) || t->count > members_max(&g) || !target_fits(s, &known, t))
            continue;
        if (g.target_count == t->count &&
            memcmp(g.target, t->osds, t->count * sizeof(t->osds[0])) == 0)
            continue;
        memset(g.target, 0, sizeof(g.target));
        memcpy(g.target, t->osds, t->count * sizeof(t->osds[0]));
        g.target_count = t->count;
        state_pg_put(s, &g);
        r->id++;
    }
}
