/*
 * If too few members take part in an activation, chooses OSDs outside S as *joiners*, and has
 * recovery/recovery.c bring them fully up to date, one after another (R6e).
 *
 * Joiners are OSDs that placement wants. An EC PG with fewer than k participants first needs
 * *returners*: the last holders of the missing positions, wanted or not (E18, recovery/returns.c).
 */

#include "osd/peering/round.h"

#include <errno.h>

#include "base/check.h"
#include "base/log.h"
#include "base/mark.h"
#include "meta/space.h"
#include "osd/ec/shards.h"
#include "osd/group.h"
#include "osd/internal.h"
#include "osd/min_size.h"
#include "osd/peering/decision.h"
#include "osd/peering/peering.h"
#include "osd/pg.h"
#include "osd/recovery/recovery.h"
#include "osd/scrub/unknown.h"

enum {
    JOINERS_DELAY_MS = 1500, /* for which a round waits for the members before it chooses any */
    /* An OSD that is up may still be unreachable. After a *turn* of so many failed rounds, others go
     * first. One round would be too few, since the others may lack much more. */
    JOINERS_TURN_ROUNDS = 2,
    JOINERS_NEIGHBOUR_TURNS = 2, /* that others get before an OSD which adds no failure domain */
    JOINERS_PAUSE_S = 8,         /* then absent members are asked again; it doubles each time */
};

/* Placement may want more OSDs over time than there are entries: then the last one is reused. */
static struct joiner_history *joiner_history(struct osd_peering *p, uint32_t osd)
{
    struct joiner_history *h = p->histories;

    while (h->osd != 0 && h->osd != osd && h < p->histories + META_MEMBERS_MAX - 1)
        h++;
    if (h->osd != osd)
        *h = (struct joiner_history){.osd = osd};
    return h;
}

/* ---- Who is enough ---- */

static bool joiners_have(const struct osd_peering *p, uint32_t osd)
{
    for (uint32_t i = 0; i < p->joiners_count; i++) {
        if (p->joiners[i].osd == osd)
            return true;
    }
    return false;
}

/* The peers that have listed, and the first `count` joiners. */
static struct osd_group joiners_group(const struct osd_peering *p, uint32_t count)
{
    struct osd_group g = {0};

    for (uint32_t i = 0; i < p->peers_count; i++) {
        if (p->peers[i].state == PEER_LISTED)
            osd_group_add(&g, p->peers[i].osd);
    }
    for (uint32_t i = 0; i < count; i++)
        osd_group_add(&g, p->joiners[i].osd);
    return g;
}

static bool joiners_are_enough(const struct osd_peering *p, uint32_t count)
{
    const struct osd_group g = joiners_group(p, count);

    return osd_pg_are_enough(p->pg, &g);
}

bool joiners_are_needless(const struct osd_peering *p)
{
    return joiners_are_enough(p, 0);
}

/* R13: a PG may be activated below min_size only if its absent members are written off. */
bool joiners_allow_read_only(const struct osd_peering *p)
{
    const struct map *map = p->pg->osd->map;

    for (const struct peer *peer = p->peers; peer < p->peers + p->peers_count; peer++) {
        const struct map_osd *osd = map_osd(map, peer->osd);
        if (!osd_peering_has(p->pg, peer->osd) && (osd == NULL || !space_osd_is_written_off(osd)))
            return false;
    }
    return peering_count_listed(p) < p->pg->min_size;
}

/* ---- Choosing ---- */

/* Returns the joiner's position, as a bit. */
static uint32_t joiners_add(struct osd_peering *p, uint32_t osd, uint32_t position)
{
    check(p->joiners_count < COUNT_OF(p->joiners));
    p->joiners[p->joiners_count++] = (struct joiner){.osd = osd, .position = position};
    return 1u << position;
}

/* The best OSD that placement wants, for a position that is not `taken`. 0: there is none. */
static uint32_t joiners_find_target(struct osd_peering *p, uint32_t taken)
{
    const struct osd_pg *pg = p->pg;
    const struct osd_group chosen = joiners_group(p, p->joiners_count);
    uint32_t best = 0, best_rank = UINT32_MAX;

    for (uint32_t i = 0; i < pg->view.target_count; i++) {
        const uint32_t osd = pg->view.target[i];
        if (osd_pg_in_set(pg, osd) || !osd_is_up(pg->osd, osd) || joiners_have(p, osd) ||
            (pg->code.k != 0 && osd_position_for(pg, osd, taken) == pg->code.n))
            continue;
        const struct joiner_history *history = joiner_history(p, osd);
        if (history->is_full && joiners_allow_read_only(p))
            continue;
        const uint32_t turns = history->failed_rounds / JOINERS_TURN_ROUNDS +
                               (osd_pg_adds_place(pg, &chosen, osd) ? 0 : JOINERS_NEIGHBOUR_TURNS);
        /* An OSD that returns to its position goes before one that might take it. */
        const bool is_new = pg->code.k != 0 && map_pg_position(&pg->view, osd) == pg->code.n;
        const uint32_t rank = 2 * turns + is_new;
        if (rank < best_rank) {
            best = osd;
            best_rank = rank;
        }
    }
    return best;
}

/* The returner that left last has missed least. One that keeps failing lets the others try. */
static uint32_t joiners_find_returner(struct osd_peering *p, const struct osd_group *returners)
{
    uint32_t best = 0, best_turns = UINT32_MAX;

    for (uint32_t i = 0; i < returners->count; i++) {
        const uint32_t osd = returners->osds[i];
        const uint32_t turns = joiner_history(p, osd)->failed_rounds / JOINERS_TURN_ROUNDS;
        const bool is_newer = osd_pg_stale_of(p->pg, osd) > osd_pg_stale_of(p->pg, best);
        if (!joiners_have(p, osd) && (turns < best_turns || (turns == best_turns && is_newer))) {
            best = osd;
            best_turns = turns;
        }
    }
    return best;
}

/* Adds returners until they and the participants are k. False: there are too few. */
static bool joiners_choose_returners(struct osd_peering *p, uint32_t *taken)
{
    const struct osd_group returners = osd_returners(p->pg);
    const uint32_t listed = peering_count_listed(p);

    if (!peering_all_listed(p) || listed + returners.count < p->pg->code.k)
        return false;
    MARK(activation_needs_returners);
    while (listed + p->joiners_count < p->pg->code.k) {
        const uint32_t osd = joiners_find_returner(p, &returners);
        *taken |= joiners_add(p, osd, map_pg_position(&p->pg->view, osd));
    }
    return true;
}

bool joiners_choose(struct osd_peering *p, uint64_t now)
{
    const uint32_t most = p->pg->code.k != 0 ? p->pg->code.n : META_REPLICAS_MAX;
    const uint32_t listed = peering_count_listed(p);
    const bool is_short = listed < p->pg->code.k;
    uint32_t taken = 0;

    p->joiners_count = p->joiners_done = 0;
    if (now < p->round_ns + JOINERS_DELAY_MS * NS_PER_MS ||
        (is_short && !joiners_choose_returners(p, &taken)))
        return false;
    while (!joiners_are_enough(p, p->joiners_count) && listed + p->joiners_count < most) {
        const uint32_t osd = joiners_find_target(p, taken);
        if (osd == 0)
            break;
        taken |= joiners_add(p, osd, osd_position_for(p->pg, osd, taken));
    }
    if (joiners_are_enough(p, p->joiners_count))
        return true;
    p->joiners_count = 0; /* enough members may answer next, and then nobody is to join */
    for (uint32_t i = 0; i < COUNT_OF(p->histories) && !p->is_read_only && !is_short; i++)
        p->is_read_only = p->histories[i].is_full && joiners_allow_read_only(p);
    return p->is_read_only;
}

/* Joiners are filled from the candidate's index, which cannot be repaired before the PG is active. */
bool joiners_hand_over(struct osd_peering *p)
{
    if (p->joiners_count == 0 || osd_pg_unknown(p->pg) == 0)
        return false;
    for (uint32_t i = 0; i < p->peers_count; i++) {
        const struct peer *peer = &p->peers[i];
        if (decision_has(&p->decision, i) && !peer->report.has_unknown && !peer_is_self(peer) &&
            !osd_group_has(&p->pg->lapsed_shards, peer->osd)) {
            osd_pg_switch(p->pg, peer->osd);
            return true;
        }
    }
    return false;
}

/* ---- Filling ---- */

/*
 * Filling a joiner may take hours. So absent members that are up, and would be enough, are asked again:
 * at once if one has just come up, and otherwise after a pause. The joiner keeps what it has by then.
 */
static bool joiners_yield_to_members(struct osd_peering *p)
{
    struct osd_group up = {0};
    bool one_has_come = false;

    for (uint32_t i = 0; i < p->peers_count; i++) {
        const struct peer *peer = &p->peers[i];
        const uint32_t incarnation = osd_incarnation_of(p->pg->osd, peer->osd);
        const bool is_absent = !decision_has(&p->decision, i);
        if (is_absent && incarnation == 0)
            continue;
        osd_group_add(&up, peer->osd);
        one_has_come |= is_absent && incarnation != peer->decided_incarnation;
    }
    const uint64_t pause_ns = JOINERS_PAUSE_S * NS_PER_S << p->pauses;
    const bool is_due = one_has_come || loop_now(p->pg->osd->loop) >= p->round_ns + pause_ns;
    if (up.count == decision_count(&p->decision) || !is_due || !osd_pg_are_enough(p->pg, &up))
        return false;
    p->pauses += !one_has_come;
    return true;
}

/* `error` is from osd_recovery_for_activation(). */
static void joiner_fail(struct osd_peering *p, uint32_t osd, int error)
{
    struct osd_pg *pg = p->pg;

    switch (error) {
    case -EINPROGRESS: /* a returner may not get stand-ins yet */
        break;
    case -ESTALE: /* it has what we have lost, and whoever we fill would lose that too */
        MARK(candidate_lacks_what_a_joiner_has);
        log_warn(pg->osd->name, "osd.%u has lost writes of pg %u.%x: it waits for another copy",
                 pg->osd->config.id, (uint32_t)(pg->id >> 32), (uint32_t)pg->id);
        p->has_lapsed = true;
        osd_peering_tell_lapse(pg, 0);
        break;
    case -EUCLEAN: /* that may be so; the next activation with another member finds out */
        log_warn(pg->osd->name,
                 "osd.%u may have lost writes of pg %u.%x: it waits for another copy",
                 pg->osd->config.id, (uint32_t)(pg->id >> 32), (uint32_t)pg->id);
        p->has_lapsed = true;
        break;
    default: /* if we reach neither joiners nor a member that is up, that member may reach them */
        joiner_history(p, osd)->is_full = error == -ENOSPC;
        if (++joiner_history(p, osd)->failed_rounds % (2 * JOINERS_TURN_ROUNDS) == 0 &&
            osd_peering_is_overtaken(pg))
            osd_pg_rotate(pg);
    }
    peering_restart(p);
}

bool joiners_step(struct osd_peering *p)
{
    if (p->joiners_done < p->joiners_count && joiners_yield_to_members(p)) {
        MARK(activation_leaves_its_joiner);
        peering_restart(p);
        return false;
    }
    while (p->joiners_done < p->joiners_count) {
        struct joiner *joiner = &p->joiners[p->joiners_done];
        const uint32_t incarnation = osd_recovery_incarnation(p->pg); /* success ends the session */
        const int result = osd_recovery_for_activation(p->pg, joiner->osd, joiner->position);
        if (result < 0)
            joiner_fail(p, joiner->osd, result);
        if (result <= 0)
            return false;
        MARK(joiner_is_up_to_date);
        joiner->incarnation = incarnation;
        p->joiners_done++;
    }
    return true;
}
