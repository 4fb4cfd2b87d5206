/*
 * An activation's decision for a replicated PG. It is pure; decision.h and lapse.h define the terms.
 *
 * Each object's newest version wins, and every participant gets all dedup records (R6c). That keeps
 * every acknowledged write, since it is on all of S, and so on any participant that has not lapsed.
 * A participant that has lapsed is expelled (R8), unless it is all of S.
 */

#include "osd/peering/decision.h"

#include "base/check.h"
#include "base/mark.h"
#include "base/mutant.h"
#include "osd/peering/lapse.h"

/* ---- Objects ---- */

/* The participants that have revived the object. A minority that lacks it accuses nobody. */
static uint32_t replicas_find_revived(const struct decision *d,
                                      const struct decision_object *object)
{
    uint32_t above_stable = 0;

    for (uint32_t i = 0; i < d->in.members_count; i++)
        above_stable |= (uint32_t)(object->versions[i] > d->stable) << i;
    const struct revival r = lapse_find_revival(d, object, above_stable);
    const bool is_majority = (uint32_t)__builtin_popcount(r.holders) > r.others_count;
    return r.is_outdated && !is_majority ? r.holders : 0;
}

static enum object_action replicas_choose_action(struct decision *d, struct decision_object *object)
{
    const uint32_t revived = replicas_find_revived(d, object);

    if (revived != 0) {
        MARK(participant_has_what_was_deleted);
        d->lapsed |= revived;
        return OBJECT_KEEP;
    }
    for (uint32_t i = 0; i < d->in.members_count; i++) {
        if (decision_has(d, i) && decision_lacks(d, object, i))
            return OBJECT_COPY;
    }
    return OBJECT_KEEP;
}

/*
 * ---- Leftovers ----
 *
 * The front runner may have a version up to W that is newer than all that the others have up to W.
 * Usually they have overwritten it. If they have not, it was never on all of S. It is then a
 * *leftover*: an unacknowledged write that a recovery removed, and a restored disk has brought back.
 */

/* True: there may be a leftover above *runner_up, the highest version up to W of the others. That
 * takes two others, since one might as well have lost the version. */
static bool replicas_suspect_leftover(const struct decision *d, uint64_t *runner_up)
{
    const uint32_t front = lapse_front_runner(d);

    *runner_up = 0;
    if (decision_count(d) < 3 || !RULE(list_below_stable))
        return false;
    for (uint32_t i = 0; i < d->in.members_count; i++) {
        const struct member_report *report = &d->in.members[i].report;
        if (!decision_has(d, i) || i == front)
            continue;
        if (report->has_unknown || report->is_inexact)
            return false;
        if (report->newest_stable > *runner_up)
            *runner_up = report->newest_stable;
    }
    return d->in.members[front].report.newest_stable > *runner_up;
}

static bool replicas_have_leftover(const struct decision *d, const struct list *objects,
                                   uint64_t runner_up)
{
    list_for_each (pos, objects) {
        const struct decision_object *object = container_of(pos, struct decision_object, link);
        if (object->newest > runner_up && object->newest <= d->stable && !object->is_deleted &&
            !decision_is_gone(d, object->by_id.id.image) &&
            !d->in.lane_is_equal(d->in.arg, &object->by_id.id))
            return true;
    }
    return false;
}

static enum decision_outcome replicas_judge_leftovers(struct decision *d)
{
    uint64_t runner_up;

    if (!replicas_suspect_leftover(d, &runner_up))
        return DECISION_RECONCILE;
    if (d->list_above > runner_up) {
        MARK(activation_lists_below_what_is_stable);
        d->list_above = runner_up;
        return DECISION_LIST_DEEPER;
    }
    if (!replicas_have_leftover(d, &d->todo, runner_up) &&
        !replicas_have_leftover(d, &d->rest, runner_up))
        return DECISION_RECONCILE;
    MARK(participant_has_a_leftover);
    d->expelled = lapse_front_runner(d);
    d->lapsed = 1u << d->expelled;
    return d->in.map_is_behind ? DECISION_RETRY : DECISION_EXPEL;
}

/* ---- Members ---- */

/* All other participants dispute the front runner's version, and are a majority of the replicas. */
static bool replicas_outvote_front_runner(const struct decision *d)
{
    const uint32_t trailing = (uint32_t)__builtin_popcount(lapse_trailing(d));
    const uint32_t disputed = (uint32_t)__builtin_popcount(lapse_disputed(d));
    /* While the PG moves, S is larger than the pool asks. */
    const uint32_t voters =
        d->in.members_count < d->in.replicas ? d->in.members_count : d->in.replicas;

    return trailing >= 2 && 2 * trailing > voters && disputed + 1 == decision_count(d) &&
           RULE(split_majority);
}

static enum decision_outcome replicas_judge_members(struct decision *d)
{
    if (lapse_evidence_is_outdated(d))
        return DECISION_RETRY;
    if (replicas_outvote_front_runner(d))
        d->lapsed = 1u << lapse_front_runner(d);
    else
        d->lapsed |= lapse_trailing(d) | lapse_dropped(d);
    if (d->lapsed == 0)
        return replicas_judge_leftovers(d);
    if (d->in.map_is_behind)
        return DECISION_RETRY;
    if (lapse_needs_witness(d))
        return DECISION_WAIT;
    if (d->in.members_count == 1)
        return DECISION_RECONCILE_WITH_LOSS;
    if (decision_count(d) == 1)
        return DECISION_STEP_DOWN;
    d->expelled = (uint32_t)__builtin_ctz(d->lapsed);
    return DECISION_EXPEL;
}

void decide_replicas(struct decision *d, const struct decision_input *in)
{
    uint64_t runner_up;

    check(in->code.k == 0);
    decision_begin(d, in);
    decision_enter_objects(d, replicas_suspect_leftover(d, &runner_up));
    decision_choose_actions(d, replicas_choose_action);
    d->outcome = replicas_judge_members(d);
    decision_check(d);
}
