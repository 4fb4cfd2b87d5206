#include "osd/peering/shards.h"

#include "base/check.h"
#include "base/mark.h"
#include "base/mutant.h"
#include "osd/ec/code.h"
#include "osd/peering/decision.h"
#include "osd/peering/lapse.h"
#include "osd/wire.h"

struct shard_state shard_state_of(const struct osd_listed *item)
{
    struct shard_state shard = {
        .version = item->version,
        .committed = item->version,
        .is_deleted = item->is_deleted,
        .was_deleted = item->is_deleted,
    };

    if (item->is_prepared) {
        shard.committed = item->committed;
        shard.was_deleted = item->was_deleted;
        shard.makes_holes = item->makes_holes;
        /* The rows come from a peer, and must stay within an object whatever it sends. */
        shard.rows.first = item->rows.first % CODE_ROWS_MAX;
        shard.rows.count = item->rows.count % (CODE_ROWS_MAX - shard.rows.first + 1);
    }
    return shard;
}

bool shard_is_held(const struct decision *d, const struct shard_state *shard)
{
    return shard->version > d->in.held_above && shard->version != shard->committed &&
           !shard->is_deleted && d->in.version_is_held(d->in.arg, shard->version);
}

/* ---- One object, by its shards alone ---- */

static void shards_find_newest(const struct code *code, struct shard_object *s)
{
    s->newest = (struct shard_state){0};
    s->having = 0;
    for (uint32_t p = 0; p < code->n; p++) {
        const struct shard_state *shard = &s->states[p];
        if ((s->participants >> p & 1) == 0 || shard->version < s->newest.version)
            continue;
        if (shard->version > s->newest.version) {
            s->newest = *shard;
            s->having = 0;
        }
        s->having |= 1u << p;
        code_rows_add(&s->newest.rows, shard->rows);
        s->newest.makes_holes = s->newest.makes_holes || shard->makes_holes;
        if (shard->committed > s->newest.committed) {
            s->newest.committed = shard->committed;
            s->newest.was_deleted = shard->was_deleted;
        }
    }
    s->lacking = s->participants & ~s->having;
}

/* The positions that lack even the newest committed version. A tombstone may have been trimmed. */
static uint32_t shards_lacking_committed(const struct code *code, const struct shard_object *s,
                                         uint64_t stable)
{
    uint32_t positions = 0;

    if (s->newest.committed <= stable || s->newest.was_deleted || MUTANT(two_behind_gets_one))
        return 0;
    for (uint32_t p = 0; p < code->n; p++)
        positions |= (uint32_t)(s->states[p].version != s->newest.committed) << p;
    return positions & s->lacking;
}

enum object_action shards_judge(const struct code *code, struct shard_object *s, uint64_t stable)
{
    shards_find_newest(code, s);
    if (s->newest.version <= stable || s->lacking == 0)
        return OBJECT_KEEP;
    if (s->newest.is_deleted)
        return OBJECT_COPY;
    s->lapsed = (s->lapsed & s->lacking) | shards_lacking_committed(code, s, stable);
    s->lacking &= ~s->lapsed;
    if (s->newest.committed == s->newest.version)
        return OBJECT_KEEP;
    const bool is_readable = (uint32_t)__builtin_popcount(s->having) >= code->k;
    if ((!is_readable && !MUTANT(newest_of_anybody)) || MUTANT(only_what_all_have))
        return OBJECT_ROLL_BACK;
    return s->lacking != 0 ? OBJECT_ROLL_FORWARD : OBJECT_KEEP;
}

bool shards_may_be_acked(const struct map_pg *view, uint32_t lacking, uint64_t version)
{
    for (; lacking != 0; lacking &= lacking - 1) {
        const uint64_t row = stale_row_of(view, view->holders[__builtin_ctz(lacking)]);
        if (row == 0 || row >= version)
            return false;
    }
    return true;
}

/* ---- One object, by all that is known of the members ---- */

/* The positions that surely lack the newest version: one with lost index pages may have it. */
static uint32_t shards_surely_lacking(const struct decision *d, const struct shard_object *s)
{
    uint32_t damaged = 0;

    for (uint32_t i = 0; i < d->in.members_count; i++)
        damaged |= (uint32_t)d->in.members[i].report.has_unknown << i;
    return s->lacking & ~decision_positions(d, damaged & d->participants);
}

enum rollback_risk shards_rollback_risk(const struct decision *d,
                                        const struct decision_object *object)
{
    if (object->action != OBJECT_ROLL_BACK || !RULE(wait_for_shards))
        return ROLLBACK_SAFE;
    const uint32_t witnesses = shards_surely_lacking(d, object->shards);
    if (!shards_may_be_acked(d->in.view, witnesses, object->shards->newest.version))
        return ROLLBACK_SAFE;
    return __builtin_popcount(witnesses) >= 2 ? ROLLBACK_WITNESSED : ROLLBACK_IN_DOUBT;
}

/* So many shards can be decoded, and all the other members together cannot. */
static bool shards_outvote(const struct decision *d, uint32_t count)
{
    return count >= d->in.code.k && d->in.members_count - count < d->in.code.k;
}

/* The participants that have revived the object. Only a committed version was surely on all of S. */
static uint32_t shards_find_revived(const struct decision *d, const struct decision_object *object)
{
    uint32_t above_stable = 0;

    for (uint32_t i = 0; i < d->in.members_count; i++) {
        if (object->versions[i] == 0)
            continue;
        const struct shard_state *shard = &object->shards->states[decision_position(d, i)];
        above_stable |= (uint32_t)(shard->committed > d->stable && !shard->was_deleted) << i;
    }
    const struct revival r = lapse_find_revival(d, object, above_stable);
    return r.is_outdated || shards_outvote(d, r.others_count) ? r.holders : 0;
}

static enum object_action shards_choose_action(struct decision *d, struct decision_object *object)
{
    const uint32_t revived = shards_find_revived(d, object);
    struct shard_object *s = object->shards;

    if (revived != 0) {
        MARK(participant_has_what_was_deleted);
        d->lapsed_shards |= decision_positions(d, revived);
        return OBJECT_KEEP;
    }
    if (decision_is_gone(d, s->id.image))
        return OBJECT_KEEP;
    s->participants = decision_positions(d, d->participants);
    s->lapsed = d->lapsed_shards;
    const enum object_action action = shards_judge(&d->in.code, s, d->stable);
    if (s->newest.version <= d->stable && shard_is_held(d, &s->newest) &&
        shards_surely_lacking(d, s) != 0) {
        MARK(held_version_goes_back);
        return OBJECT_ROLL_BACK;
    }
    for (uint32_t i = 0; i < object->dedups_count; i++) {
        if (object->dedups[i].version == s->newest.version)
            s->request = object->dedups[i];
    }
    d->lapsed_shards |= s->lapsed;
    if (action == OBJECT_ROLL_FORWARD && (s->lacking & d->in.full_shards) != 0 &&
        !shards_may_be_acked(d->in.view, s->lacking, s->newest.version)) {
        MARK(version_without_space_goes_back);
        return OBJECT_ROLL_BACK;
    }
    return action;
}

/* ---- Members ---- */

static uint32_t shards_find_lapsed(const struct decision *d)
{
    const uint32_t trailing = lapse_trailing(d);
    uint32_t lapsed = trailing | lapse_dropped(d);

    if (shards_outvote(d, (uint32_t)__builtin_popcount(trailing)))
        return 1u << lapse_front_runner(d);
    for (uint32_t i = 0; i < d->in.members_count; i++)
        lapsed |= (d->lapsed_shards >> decision_position(d, i) & 1) << i;
    return lapsed & d->participants;
}

/*
 * Without the shard that has lapsed nothing could be read, and with it all but a few objects. So it
 * stays. But it does not lead while a sound one can, because a primary's index says what exists.
 */
static enum decision_outcome shards_keep_lapsed(struct decision *d)
{
    MARK(shard_that_lapsed_cannot_be_spared);
    if ((d->lapsed >> d->in.self & 1) != 0 && d->lapsed != d->participants) {
        d->expelled = d->in.self;
        return DECISION_EXPEL;
    }
    return d->in.can_wait ? DECISION_WAIT : DECISION_RECONCILE_WITH_LOSS;
}

static enum decision_outcome shards_judge_members(struct decision *d)
{
    if (lapse_evidence_is_outdated(d))
        return DECISION_RETRY;
    d->lapsed = shards_find_lapsed(d);
    if (d->lapsed == 0)
        return DECISION_RECONCILE;
    if (d->in.map_is_behind)
        return DECISION_RETRY;
    if (lapse_needs_witness(d))
        return DECISION_WAIT;
    if (decision_count(d) <= d->in.code.k)
        return shards_keep_lapsed(d);
    d->expelled = (uint32_t)__builtin_ctz(d->lapsed);
    return DECISION_EXPEL;
}

void decide_shards(struct decision *d, const struct decision_input *in)
{
    check(in->code.k != 0);
    decision_begin(d, in);
    decision_enter_objects(d, false);
    decision_choose_actions(d, shards_choose_action);
    d->outcome = shards_judge_members(d);
    decision_check(d);
}
