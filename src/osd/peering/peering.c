/*
 * The state machine of an activation (R6). A candidate may serve only when no other OSD can, and when
 * it has every acknowledged write. round.h and decision.h define the terms.
 *
 *   WAITING      until the last lease that this OSD granted for the PG has expired (a)
 *      |
 *   GATHERING    each reachable member promises the epoch, and lists what it has above its W (b).
 *      |         The lists then yield a decision
 *   RECONCILING  each object that differs is made equal on all participants, durably (c)
 *      |
 *   JOINING      if the participants are too few, other OSDs are brought fully up to date (e)
 *      |
 *   ACTIVATING   ACTIVATE is proposed, with the participants and joiners as the new S (d)
 *
 * A failure leads back to GATHERING, in a new round. But once ACTIVATE is proposed, the new S must
 * not change, and only a new map ends the wait.
 */

#include "osd/peering/round.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/mark.h"
#include "base/mutant.h"
#include "base/pool.h"
#include "base/state.h"
#include "osd/internal.h"
#include "osd/lease.h"
#include "osd/member.h"
#include "osd/peering/decision.h"
#include "osd/peering/peering.h"
#include "osd/pg.h"
#include "osd/recovery/copy.h"
#include "osd/recovery/missed.h"
#include "osd/recovery/recovery.h"
#include "osd/space.h"
#include "osd/split.h"
#include "osd/version.h"

static const uint32_t peering_moves[] = {
    [PEERING_WAITING] = TO(PEERING_GATHERING),
    [PEERING_GATHERING] = TO(PEERING_GATHERING) | TO(PEERING_RECONCILING),
    [PEERING_RECONCILING] = TO(PEERING_GATHERING) | TO(PEERING_JOINING),
    [PEERING_JOINING] = TO(PEERING_GATHERING) | TO(PEERING_ACTIVATING),
    [PEERING_ACTIVATING] = 0,
};

static void peering_move(struct osd_peering *p, enum peering_state next)
{
    check(state_may_move(peering_moves, p->state, next));
    p->state = next;
}

/* ---- Who takes part ---- */

uint32_t peering_index_of(const struct osd_peering *p, uint32_t osd)
{
    uint32_t index = 0;

    while (index < p->peers_count && p->peers[index].osd != osd)
        index++;
    check(index < p->peers_count);
    return index;
}

uint32_t peering_count_listed(const struct osd_peering *p)
{
    uint32_t listed = 0;

    for (uint32_t i = 0; i < p->peers_count; i++)
        listed += p->peers[i].state == PEER_LISTED;
    return listed;
}

bool peering_all_listed(const struct osd_peering *p)
{
    for (uint32_t i = 0; i < p->peers_count; i++) {
        if (p->peers[i].state != PEER_LISTED && peer_is_up(&p->peers[i]))
            return false;
    }
    return true;
}

bool osd_peering_has(const struct osd_pg *pg, uint32_t osd)
{
    const struct osd_peering *p = pg->peering;
    const uint32_t index = peering_index_of(p, osd);

    if (p->state <= PEERING_GATHERING)
        return p->peers[index].state == PEER_LISTED;
    return decision_has(&p->decision, index);
}

uint32_t osd_peering_incarnation(const struct osd_pg *pg, uint32_t osd)
{
    return pg->peering->peers[peering_index_of(pg->peering, osd)].incarnation;
}

bool osd_peering_is_alone(const struct osd_pg *pg)
{
    return decision_count(&pg->peering->decision) <= 1;
}

bool osd_peering_is_overtaken(const struct osd_pg *pg)
{
    const struct osd_peering *p = pg->peering;

    for (uint32_t i = 0; i < p->peers_count; i++) {
        if (!decision_has(&p->decision, i) && peer_is_up(&p->peers[i]))
            return true;
    }
    return false;
}

uint64_t osd_peering_stable(const struct osd_pg *pg)
{
    return pg->peering->decision.stable;
}

bool osd_peering_is_in(const struct osd_pg *pg, uint64_t round)
{
    return pg->peering != NULL && pg->peering->round == round && pg->promised <= pg->view.epoch;
}

bool osd_peering_is_short(const struct osd_pg *pg)
{
    const struct osd_peering *p = pg->peering;

    return p != NULL && p->state >= PEERING_RECONCILING &&
           decision_count(&p->decision) < pg->code.k;
}

uint32_t osd_peering_awaited(const struct osd_pg *pg)
{
    return pg->peering != NULL ? pg->peering->awaited : 0;
}

/* ---- Rounds ---- */

static uint64_t peering_next_round(struct osd_pg *pg)
{
    return pg->code.k != 0 ? osd_pg_push_number(pg) : 0;
}

void peering_restart(struct osd_peering *p)
{
    MARK(activation_round_begins_again);
    if (RULE(end_of_round)) /* the copies in flight lose their owner */
        osd_copies_reset(p->pg, false);
    osd_recovery_stop(p->pg);
    p->actions_count = 0;
    p->joiners_count = p->joiners_done = 0;
    p->has_failed = p->found_doubt = false;
    p->round = peering_next_round(p->pg);
    p->round_ns = loop_now(p->pg->osd->loop);
    decision_drop_objects(&p->decision);
    gathering_restart(p);
    peering_move(p, PEERING_GATHERING);
}

void peering_rotate_if_due(struct osd_peering *p, uint64_t now)
{
    const uint64_t since = p->map_behind_ns != 0 ? p->map_behind_ns : p->round_ns;

    if ((now < since + PEERING_ROTATE_MS * NS_PER_MS && !p->has_lapsed) || now < p->rotate_ns)
        return;
    p->rotate_ns = now + PEERING_ROTATE_MS * NS_PER_MS;
    for (uint32_t i = 0; i < p->peers_count; i++) {
        if (!peer_is_self(&p->peers[i]) && peer_is_up(&p->peers[i])) {
            MARK(activation_gets_nowhere);
            osd_pg_rotate(p->pg);
            return;
        }
    }
}

/* ---- The decision ---- */

static bool input_image_is_gone(const void *arg, uint64_t image)
{
    const struct osd_peering *p = arg;

    return osd_image_is_gone(p->pg->osd, image);
}

static bool input_version_is_held(const void *arg, uint64_t version)
{
    const struct osd_peering *p = arg;

    return osd_missed_witnesses(p->pg->osd, p->pg->id, version) != 0;
}

static bool input_lane_is_equal(const void *arg, const struct store_id *id)
{
    const struct osd_peering *p = arg;

    return p->lists == LISTS_FILTERING &&
           store_lanes_hold(p->pg->osd->store, p->pg->id, &p->equal_lanes, id);
}

/* I5: the peers that have listed by now are the round's participants, whoever answers later. */
static void peering_decide(struct osd_peering *p, uint64_t now)
{
    const struct osd_pg *pg = p->pg;
    struct decision_input in = {
        .view = &pg->view,
        .code = pg->code,
        .replicas = pg->replicas,
        .members_count = p->peers_count,
        .self = peering_index_of(p, pg->osd->config.id),
        .split_version = osd_pg_graves(pg),
        .held_above = p->held_above,
        .can_wait = doubt_can_wait(p, now),
        .list_above = p->list_above,
        .lapsed_shards = p->lapsed_shards,
        .full_shards = p->full_shards,
        .image_is_gone = input_image_is_gone,
        .version_is_held = input_version_is_held,
        .lane_is_equal = input_lane_is_equal,
        .arg = p,
    };

    for (uint32_t i = 0; i < p->peers_count; i++) {
        struct peer *peer = &p->peers[i];
        const bool has_listed = peer->state == PEER_LISTED;
        in.members[i] = (struct decision_member){
            peer->osd, has_listed, peer->report, {peer->list, peer->list_len}};
        in.map_is_behind |= has_listed && peer->revision > pg->osd->map->revision;
        peer->decided_incarnation = osd_incarnation_of(pg->osd, peer->osd);
    }
    if (pg->code.k != 0)
        decide_shards(&p->decision, &in);
    else
        decide_replicas(&p->decision, &in);
    p->list_above = p->decision.list_above;
    p->lapsed_shards = p->decision.lapsed_shards;
    for (uint32_t i = 0; i < p->peers_count; i++)
        peer_drop_list(&p->peers[i]);
}

/* ---- Invariants ---- */

/* The proposed S has no OSD twice. Its shards cover at least k positions. */
static void peering_audit_joiners(const struct osd_peering *p)
{
    const uint32_t k = p->pg->code.k;
    uint32_t positions = decision_positions(&p->decision, p->decision.participants);

    for (uint32_t i = 0; i < p->joiners_count; i++) {
        check(!osd_pg_in_set(p->pg, p->joiners[i].osd));
        for (uint32_t other = 0; other < i; other++)
            check(p->joiners[other].osd != p->joiners[i].osd);
        positions |= k != 0 ? 1u << p->joiners[i].position : 0;
    }
    check((uint32_t)__builtin_popcount(positions) >= k);
}

static void peering_audit(const struct osd_peering *p)
{
    uint32_t copies = 0;

    decision_check(&p->decision);
    peering_audit_joiners(p);
    list_for_each (pos, &p->pg->copies)
        copies += container_of(pos, struct osd_copy, link)->owner == p;
    /* R6d: each copy is waited for. The other actions roll shards forward or back. */
    check(copies == p->actions_count || (copies < p->actions_count && p->pg->code.k != 0) ||
          !RULE(end_of_round));
}

/* What holds from the decision on. */
static void peering_check_decided(const struct osd_peering *p)
{
    const struct decision *d = &p->decision;

    check(decision_reconciles(d) && decision_has(d, d->in.self));
    for (uint32_t i = 0; i < p->peers_count; i++) {
        const struct peer *peer = &p->peers[i];
        if (!decision_has(d, i))
            continue;
        check(peer->state == PEER_LISTED && !peer->in_flight);
        check(p->lists == LISTS_WHOLE || peer->is_matched); /* R20: only its equal lanes count */
        check(peer->report.stable <= d->stable);            /* R8: the highest W counts */
    }
    /* min_size rises only while all of the pool's PGs are active. */
    check(decision_count(d) + p->joiners_count >= p->pg->min_size || p->is_read_only);
    if (OSD_AUDITS)
        peering_audit(p);
}

static void peering_check(const struct osd_peering *p)
{
    const struct osd_pg *pg = p->pg;
    const bool is_reconciled =
        p->actions_count == 0 && list_empty(&p->decision.todo) && !p->has_failed;

    check(!p->is_stopped && p->epoch == pg->view.epoch);
    check(p->joiners_done <= p->joiners_count);
    check(!p->has_permit || p->state == PEERING_GATHERING);
    check(pg->recovery == NULL || p->state == PEERING_JOINING);
    if (p->state >= PEERING_RECONCILING)
        peering_check_decided(p);
    switch (p->state) {
    case PEERING_WAITING: /* R6a: nobody is asked while an old primary may still hold a lease */
        for (uint32_t i = 0; i < p->peers_count; i++)
            check(p->peers[i].state == PEER_IDLE && !p->peers[i].in_flight);
        break;
    case PEERING_GATHERING: /* nothing of an earlier round counts */
        check(p->decision.objects.count == 0 && p->joiners_count == 0);
        check(is_reconciled || !RULE(end_of_round));
        break;
    case PEERING_RECONCILING:
        check(p->joiners_done == 0);
        break;
    case PEERING_JOINING: /* R6e: joiners are filled one by one, from reconciled participants */
        check(is_reconciled);
        check(pg->recovery == NULL || (p->joiners_done < p->joiners_count &&
                                       osd_recovery_member(pg) == p->joiners[p->joiners_done].osd));
        break;
    case PEERING_ACTIVATING: /* R6d: all of the proposed S has everything */
        check(is_reconciled && p->joiners_done == p->joiners_count);
        break;
    }
}

/* ---- Steps ---- */

static void peering_step_gathering(struct osd_peering *p, uint64_t now)
{
    p->is_read_only = false;
    if (!gathering_step(p, now))
        return;
    MARK_IF(!peering_all_listed(p), activation_leaves_out_who_is_silent);
    MARK_IF(!joiners_are_needless(p), activation_needs_joiners);
    peering_decide(p, now);
    if (!expel_apply_outcome(p, now) || joiners_hand_over(p)) {
        p->wants_more = peering_count_listed(p) < p->peers_count;
        peering_restart(p);
        return;
    }
    MARK_IF(list_empty(&p->decision.todo), activation_finds_nothing_that_differs);
    peering_move(p, PEERING_RECONCILING);
    osd_pg_wake(p->pg);
}

/* Neither the removal of a joiner nor the return of a member ends the epoch, but Raft would refuse
 * the ACTIVATE forever. */
static bool peering_proposal_is_obsolete(const struct osd_peering *p)
{
    for (uint32_t i = 0; i < p->joiners_count; i++) {
        if (map_osd_is_removed(p->pg->osd->map, p->joiners[i].osd))
            return true;
    }
    return p->is_read_only && !joiners_allow_read_only(p);
}

static void peering_propose(struct osd_peering *p)
{
    struct meta_pg_change c;

    if (peering_proposal_is_obsolete(p)) {
        osd_pg_rotate(p->pg);
        return;
    }
    osd_pg_change_fill(p->pg, META_PG_ACTIVATE, &c);
    for (uint32_t i = 0; i < p->peers_count; i++) {
        if (decision_has(&p->decision, i))
            c.set[c.set_count++] = p->peers[i].osd;
    }
    for (uint32_t i = 0; i < p->joiners_count; i++) {
        c.set[c.set_count++] = p->joiners[i].osd;
        c.joiners[c.joiners_count++] = p->joiners[i].osd;
        if (p->pg->code.k != 0)
            c.positions[c.positions_count++] = p->joiners[i].position;
    }
    /* The stale row of those who are left out: they have nothing that was reconciled. */
    c.version = MUTANT(row_after_reconciling) ? osd_version(p->epoch, 0) : p->decision.stable;
    osd_pg_propose(p->pg, &c);
}

void osd_peering_step(struct osd_pg *pg)
{
    struct osd_peering *p = pg->peering;
    const uint64_t now = loop_now(pg->osd->loop);

    peering_check(p);
    switch (p->state) {
    case PEERING_WAITING:
        if (now < osd_grants_end(pg)) {
            MARK(candidate_waits_for_leases_to_run_out);
            return;
        }
        MARK(activation_asks);
        peering_move(p, PEERING_GATHERING);
        p->round_ns = now;
        peering_step_gathering(p, now);
        return;
    case PEERING_GATHERING:
        peering_step_gathering(p, now);
        return;
    case PEERING_RECONCILING:
        if (!reconcile_step(p, now))
            return;
        pg->agreed = decision_positions(&p->decision, p->decision.participants);
        p->awaited = 0;
        peering_move(p, PEERING_JOINING);
        osd_pg_wake(pg);
        return;
    case PEERING_JOINING:
        if (!joiners_step(p))
            return;
        peering_move(p, PEERING_ACTIVATING);
        peering_propose(p);
        return;
    case PEERING_ACTIVATING:
        if (MUTANT(round_after_activate))
            peering_restart(p);
        else
            peering_propose(p);
        return;
    }
}

/* ---- Beginning and end ---- */

void osd_peering_start(struct osd_pg *pg)
{
    struct osd_peering *p = mem_zalloc(sizeof(*p));

    check(pg->peering == NULL);
    pg->peering = p;
    pg->lapsed_shards.count = 0;
    pg->agreed = 0;
    pg->has_refuted = false;
    p->pg = pg;
    p->epoch = pg->view.epoch;
    p->list_above = p->held_above = osd_missed_held_above(pg);
    p->round = peering_next_round(pg);
    list_init(&p->link);
    decision_init(&p->decision);
    p->peers_count = pg->view.set_count;
    for (uint32_t i = 0; i < p->peers_count; i++) {
        p->peers[i].peering = p;
        p->peers[i].osd = pg->view.set[i];
        p->peers[i].reply = mem_alloc_aligned(OSD_LIST_CHUNK, 64);
    }
    osd_pg_wake(pg);
}

void osd_peering_admit(struct osd_peering *p)
{
    for (uint32_t i = 0; i < p->peers_count; i++) {
        if (decision_has(&p->decision, i))
            osd_pg_admit(p->pg, p->peers[i].osd, p->peers[i].incarnation);
    }
    for (uint32_t i = 0; i < p->joiners_count; i++)
        osd_pg_admit(p->pg, p->joiners[i].osd, p->joiners[i].incarnation);
    /* Full shards count as full until their first leases say otherwise, so that the write that was
     * rolled back is not admitted again. */
    for (uint32_t left = p->full_shards; left != 0; left &= left - 1) {
        const uint32_t osd = p->pg->view.holders[__builtin_ctz(left)];
        if (osd != p->pg->osd->config.id)
            osd_peer(p->pg->osd, osd)->space.tiers = osd_tiers_at(OSD_TIER_NONE);
    }
}

void peering_free_if_idle(struct osd_peering *p)
{
    check(p->is_stopped);
    for (uint32_t i = 0; i < p->peers_count; i++) {
        if (p->peers[i].in_flight)
            return;
    }
    list_remove(&p->link);
    decision_deinit(&p->decision);
    for (uint32_t i = 0; i < p->peers_count; i++) {
        free(p->peers[i].reply);
        free(p->peers[i].list);
        free(p->peers[i].match);
    }
    free(p);
}

void osd_peering_stop(struct osd_pg *pg)
{
    struct osd_peering *p = pg->peering;

    if (p == NULL)
        return;
    pg->peering = NULL;
    p->is_stopped = true;
    gathering_return_permit(p);
    list_push(&pg->osd->peerings_leaving, &p->link);
    osd_copies_reset(pg, false);
    osd_recovery_stop(pg);
    for (uint32_t i = 0; i < p->peers_count; i++) {
        if (p->peers[i].in_flight)
            rpc_call_cancel(pg->osd->net, &p->peers[i].call);
    }
    peering_free_if_idle(p);
}

void osd_peerings_free(struct osd *o)
{
    for (struct list *l = list_pop(&o->peerings_leaving); l != NULL;
         l = list_pop(&o->peerings_leaving)) {
        struct osd_peering *p = container_of(l, struct osd_peering, link);
        for (uint32_t i = 0; i < p->peers_count; i++)
            p->peers[i].in_flight = false;
        peering_free_if_idle(p);
    }
}
