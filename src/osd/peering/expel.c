/*
 * Acts on the outcome of an activation's decision: expels a member that has lapsed, or waits for
 * absent ones.
 *
 * If the participants may lack an acknowledged write that an absent member may have, the PG is
 * *in doubt* (meta/doubt.h). No round gets past that until the member is back, or has left S.
 */

#include "osd/peering/round.h"

#include "base/check.h"
#include "base/log.h"
#include "base/mark.h"
#include "base/mutant.h"
#include "meta/doubt.h"
#include "osd/group.h"
#include "osd/internal.h"
#include "osd/peering/decision.h"
#include "osd/peering/peering.h"
#include "osd/peering/shards.h"
#include "osd/pg.h"
#include "osd/version.h"

enum {
    DOUBT_GRACE_S = 10,   /* for absent shards, before a ROLLBACK_WITNESSED */
    DOUBT_RECHECK_S = 10, /* between the rounds of a PG in doubt: a read error may pass */
};

/* ---- Waiting for absent members ---- */

bool doubt_can_wait(const struct osd_peering *p, uint64_t now)
{
    return peering_count_listed(p) < p->peers_count &&
           !(MUTANT(doubt_times_out) && now > p->pg->epochs_ns[0] + 10 * NS_PER_S);
}

bool doubt_await_absent(struct osd_peering *p, uint64_t now)
{
    struct osd_pg *pg = p->pg;

    if (!doubt_can_wait(p, now))
        return false;
    MARK(pg_in_doubt_waits);
    if (p->awaited == 0)
        log_info(pg->osd->name, "pg %u.%x may lack acknowledged writes: waiting for absent members",
                 (uint32_t)(pg->id >> 32), (uint32_t)pg->id);
    p->awaited = 0;
    for (uint32_t i = 0; i < p->peers_count; i++)
        p->awaited |= (uint32_t)(p->peers[i].state != PEER_LISTED) << i;
    p->wants_more = true;
    p->recheck_ns = now + DOUBT_RECHECK_S * NS_PER_S;
    if (p->awaited_up_ns != 0 && now >= p->awaited_up_ns + PEERING_ROTATE_MS * NS_PER_MS)
        osd_pg_rotate(pg); /* another member may reach it */
    return true;
}

/* The wait may last for days, and each round lists the PG. */
bool doubt_pauses_rounds(struct osd_peering *p, uint64_t now)
{
    if (p->awaited == 0)
        return false;
    if ((p->awaited & ~doubt_members_down(p->pg->osd->map, &p->pg->view)) != 0) {
        p->awaited_up_ns = p->awaited_up_ns != 0 ? p->awaited_up_ns : now;
        return false;
    }
    p->awaited_up_ns = 0;
    if (now >= p->recheck_ns)
        return false;
    p->round_ns = now;
    return true;
}

bool doubt_bars_candidate(struct osd_peering *p, uint64_t now)
{
    const struct osd_pg *pg = p->pg;
    const bool is_suspect = osd_pg_has_lapsed(pg) || osd_pg_stale_of(pg, pg->osd->config.id) != 0;

    if (p->has_lapsed && !joiners_are_needless(p)) { /* a joiner would inherit the loss */
        doubt_await_absent(p, now);
        return true;
    }
    const bool waits = is_suspect && peering_count_listed(p) == 1 && doubt_await_absent(p, now);
    MARK_IF(waits, candidate_in_doubt_waits_for_another);
    return waits;
}

/* In case both witnesses ignore flushes, a host that is only slow to boot still gets its chance. */
static bool doubt_grants_grace(struct osd_peering *p, uint64_t now)
{
    if (p->grace_end_ns == 0)
        p->grace_end_ns = now + DOUBT_GRACE_S * NS_PER_S;
    return peering_count_listed(p) < p->peers_count && now < p->grace_end_ns;
}

/* E10: a version that may have been acknowledged is not rolled back while shards are absent. */
static bool doubt_bars_rollbacks(struct osd_peering *p, uint64_t now)
{
    list_for_each (pos, &p->decision.todo) {
        const enum rollback_risk risk =
            shards_rollback_risk(&p->decision, container_of(pos, struct decision_object, link));
        if ((risk == ROLLBACK_WITNESSED && doubt_grants_grace(p, now)) ||
            (risk == ROLLBACK_IN_DOUBT && doubt_await_absent(p, now))) {
            MARK(version_in_doubt_waits_for_more_shards);
            return true;
        }
    }
    return false;
}

/* ---- Members that have lapsed ---- */

bool osd_peering_tell_lapse(struct osd_pg *pg, uint64_t newest)
{
    const uint64_t activated = osd_version(pg->view.activated, 0);
    struct meta_pg_change c;

    pg->lapsed = pg->view.activated;
    if (osd_pg_stale_of(pg, pg->osd->config.id) != 0)
        return false;
    MARK(lapse_is_told);
    osd_pg_change_fill(pg, META_PG_DOUBT, &c);
    c.set_count = 1;
    c.set[0] = pg->osd->config.id;
    c.osd_incarnation = pg->osd->incarnation;
    /* The stale row gets the version below. That must be under any W, and not 0, which is no row. */
    c.version = newest < activated ? newest + 1 : activated;
    if (c.version < 2)
        c.version = 2;
    osd_pg_propose(pg, &c);
    return true;
}

/* The candidate cannot expel itself. It hands over, and the next one finds the lapse again. */
void expel_member(struct osd_peering *p, uint32_t index)
{
    const struct peer *peer = &p->peers[index];
    const bool is_self = peer_is_self(peer);
    struct osd_pg *pg = p->pg;
    struct meta_pg_change c;

    MARK_IF(is_self, candidate_has_lost_what_is_stable);
    MARK_IF(!is_self, participant_has_lost_what_is_stable);
    log_warn(pg->osd->name, "osd.%u has lost writes of pg %u.%x", peer->osd,
             (uint32_t)(pg->id >> 32), (uint32_t)pg->id);
    if (is_self && osd_peering_tell_lapse(pg, p->decision.in.members[index].report.newest))
        return;
    osd_pg_change_fill(pg, is_self ? META_PG_ROTATE : META_PG_EXPEL, &c);
    if (!is_self) {
        c.set_count = 1;
        c.set[0] = peer->osd;
    }
    osd_pg_propose(pg, &c);
}

static void note_lapsed_shard(const struct osd_peering *p, uint32_t index)
{
    const struct peer *peer = &p->peers[index];
    struct osd_pg *pg = p->pg;
    const uint64_t newest = p->decision.in.members[index].report.newest;
    const uint64_t row = osd_pg_stale_of(pg, peer->osd);
    uint64_t complete = row != 0 && row < newest ? row : newest; /* up to this version */

    if (complete == 0 || (p->lapsed_shards >> peer_position(peer) & 1) != 0)
        complete = 1; /* as a stale row, that vouches for nothing; 0 would be no row */
    if (complete < pg->lapsed_from || pg->lapsed_from < 2)
        pg->lapsed_from = complete + 1;
    osd_group_add(&pg->lapsed_shards, peer->osd);
}

/* With EC, writes then wait until S has another shard, and a later activation has expelled these. */
static void note_loss(const struct osd_peering *p)
{
    struct osd_pg *pg = p->pg;

    if (pg->code.k == 0) {
        log_error(pg->osd->name, "writes of pg %u.%x are lost: there is no other copy",
                  (uint32_t)(pg->id >> 32), (uint32_t)pg->id);
        return;
    }
    if (pg->lapsed_shards.count == 0) /* otherwise an earlier round may have hidden what it found */
        pg->lapsed_from = p->decision.stable;
    for (uint32_t left = p->decision.lapsed; left != 0; left &= left - 1)
        note_lapsed_shard(p, (uint32_t)__builtin_ctz(left));
    log_error(
        pg->osd->name,
        "writes of pg %u.%x may be lost: too few shards have them; new ones wait for another shard",
        (uint32_t)(pg->id >> 32), (uint32_t)pg->id);
}

/* If our map stays behind those of the others, one of them should lead. */
static void watch_map(struct osd_peering *p, uint64_t now)
{
    if (decision_reconciles(&p->decision) || !p->decision.in.map_is_behind)
        p->map_behind_ns = 0;
    else if (p->map_behind_ns == 0)
        p->map_behind_ns = now;
    else
        peering_rotate_if_due(p, now);
}

bool expel_apply_outcome(struct osd_peering *p, uint64_t now)
{
    switch (p->decision.outcome) {
    case DECISION_RECONCILE:
    case DECISION_RETRY:
    case DECISION_LIST_DEEPER:
        break;
    case DECISION_RECONCILE_WITH_LOSS:
        note_loss(p);
        break;
    case DECISION_EXPEL:
        expel_member(p, p->decision.expelled);
        break;
    case DECISION_WAIT:
        doubt_await_absent(p, now);
        break;
    case DECISION_STEP_DOWN:
        MARK(candidate_alone_has_dropped_what_is_stable);
        p->has_lapsed = true;
        doubt_await_absent(p, now);
        peering_rotate_if_due(p, now);
        break;
    }
    watch_map(p, now);
    return decision_reconciles(&p->decision) && !doubt_bars_rollbacks(p, now);
}
