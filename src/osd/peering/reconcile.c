/*
 * Carries out the actions of an activation's decision, a few at a time (R6c). recovery/copy.c copies
 * replicas and tombstones, and ec/settle.c rolls shards forward or back.
 *
 * A replica that cannot be read is taken from another participant. Any other failure ends the round.
 */

#include "osd/peering/round.h"

#include <errno.h>

#include "base/check.h"
#include "base/mark.h"
#include "base/mutant.h"
#include "osd/ec/shards.h"
#include "osd/group.h"
#include "osd/internal.h"
#include "osd/min_size.h"
#include "osd/peering/decision.h"
#include "osd/peering/peering.h"
#include "osd/pg.h"
#include "osd/recovery/copy.h"
#include "osd/scrub/repair.h"
#include "osd/scrub/scrub.h"
#include "osd/wire.h"

enum {
    RECONCILE_UNREADABLE_ROUNDS = 3, /* then the only holder of an unreadable version is expelled */
    RECONCILE_FAILED_ROUNDS = 6, /* then the fault may be ours, and another member should lead */
};

bool osd_peering_is_stall(int result)
{
    return result == -ETIMEDOUT || result == -EPIPE || result == -ENOSPC;
}

/* ---- Copies ---- */

static bool all_have_version(const struct decision *d, const struct decision_object *object)
{
    for (uint32_t i = 0; i < d->in.members_count; i++) {
        if (decision_has(d, i) && decision_lacks_version(d, object, i))
            return false;
    }
    return true;
}

/* No participant can read the object, and `last` was tried last. True: all have its version, so only
 * dedup records are copied, which no bad block prevents. */
static bool reconcile_without_data(struct osd_peering *p, struct decision_object *object,
                                   uint32_t last)
{
    if (!all_have_version(&p->decision, object)) {
        p->unreadable_peer = last + 1;
        return false;
    }
    if (object->copies_only_dedups || !osd_can_salvage(p->pg))
        return false;
    MARK(activation_does_without_a_block);
    object->copies_only_dedups = true;
    object->unreadable = 0;
    return true;
}

/* The source could not read the object. True: it is queued again, for another source. */
static bool reconcile_try_another_source(struct osd_peering *p, const struct store_id *id)
{
    struct decision *d = &p->decision;
    struct decision_object *object = decision_object(d, id);
    const uint32_t source = decision_source(d, object);

    if (source == p->peers_count)
        return false;
    object->unreadable |= 1u << source;
    if (decision_source(d, object) == p->peers_count && !reconcile_without_data(p, object, source))
        return false;
    MARK(activation_takes_another_source);
    list_remove(&object->link);
    list_push(&d->todo, &object->link);
    return true;
}

static bool copy_stalled_at(const struct osd_copy *c, uint32_t osd)
{
    for (const struct osd_copy_leg *leg = c->legs; leg < c->legs + c->legs_count; leg++) {
        if (leg->osd == osd && osd_peering_is_stall(leg->result))
            return true;
    }
    return c->from == osd && c->fetch.status == -ETIMEDOUT;
}

static void reconcile_on_copy(struct osd_copy *c)
{
    struct osd_peering *p = c->owner;

    p->actions_count--;
    for (uint32_t i = 0; i < p->peers_count; i++)
        p->peers[i].is_stalled |= copy_stalled_at(c, p->peers[i].osd);
    if (c->result != 0 &&
        (!osd_is_unreadable(c->result) || !reconcile_try_another_source(p, &c->st.id)))
        p->has_failed = true;
    osd_copy_put(c);
    osd_pg_wake(p->pg);
}

/* False: too many copies are under way. */
static bool reconcile_start_copy(struct osd_peering *p, const struct decision_object *object)
{
    const struct decision *d = &p->decision;
    const uint32_t source = decision_source(d, object), self = d->in.self;
    struct osd_copy *c = osd_copy_get(p->pg, OSD_COPY_OWN);

    if (c == NULL)
        return false;
    check(object->action == OBJECT_COPY && source < p->peers_count);
    c->st.id = object->by_id.id;
    c->st.dedup_above = d->stable;
    c->how = WIRE_PUSH_ACTIVATION;
    c->done = reconcile_on_copy;
    c->owner = p;
    for (uint32_t i = 0; i < p->peers_count; i++) {
        if (i != self && decision_has(d, i) && decision_lacks(d, object, i))
            osd_copy_target(c, p->peers[i].osd);
    }
    c->from = source != self ? p->peers[source].osd : 0;
    c->replace = decision_lacks_version(d, object, self);
    c->is_of_records = object->copies_only_dedups;
    if (decision_lacks(d, object, self)) {
        c->add = object->dedups;
        c->add_count = object->dedups_count;
    }
    MARK_IF(c->replace, candidate_lacks_the_newest);
    MARK_IF(c->legs_count > 0, participant_lacks_the_newest);
    osd_copy_start(c);
    return true;
}

/* ---- Shards ---- */

/* A full shard is left out if the others are enough. If not, the next round rolls the version back.
 * No `positions` means that our own store has refused the version. */
static void reconcile_note_full(struct osd_peering *p, uint32_t positions)
{
    const struct osd_pg *pg = p->pg;
    struct osd_group others = {0};

    for (uint32_t i = 0; i < p->peers_count; i++) {
        if (decision_has(&p->decision, i) && !p->peers[i].is_stalled)
            osd_group_add(&others, p->peers[i].osd);
    }
    if (positions == 0)
        p->full_shards |= 1u << map_pg_position(&pg->view, pg->osd->config.id);
    else if (!osd_pg_are_enough(pg, &others))
        p->full_shards |= positions;
}

void osd_peering_settled(struct osd_pg *pg, int result, uint32_t lapsed, uint32_t stalled)
{
    struct osd_peering *p = pg->peering;

    for (uint32_t i = 0; i < p->peers_count; i++)
        p->peers[i].is_stalled |= (stalled >> peer_position(&p->peers[i]) & 1) != 0;
    if (result == -ENOSPC)
        reconcile_note_full(p, stalled);
    p->actions_count--;
    p->has_failed |= result != 0;
    p->found_doubt |= result == -ENOTRECOVERABLE;
    p->lapsed_shards |= lapsed;
    osd_pg_wake(pg);
}

/* ---- The round ---- */

static void reconcile_start_actions(struct osd_peering *p)
{
    struct decision *d = &p->decision;

    while (!list_empty(&d->todo) && p->actions_count < OSD_COPIES_PER_PG) {
        const struct decision_object *object =
            container_of(d->todo.next, struct decision_object, link);
        const bool rolls =
            object->action == OBJECT_ROLL_FORWARD || object->action == OBJECT_ROLL_BACK;
        if (rolls ? !osd_settle_start(p->pg, object->shards, object->action, p->round)
                  : !reconcile_start_copy(p, object))
            return; /* the next tick tries again */
        list_push(&d->rest, list_pop(&d->todo));
        p->actions_count++;
    }
}

/*
 * An unreadable version that some participant lacks was never acknowledged, so its holder is expelled
 * in the end. But the participant that lacks it may have been restored from an old image. An absent
 * member would then have the version intact, and so it is awaited first.
 */
static void reconcile_fail_round(struct osd_peering *p, uint64_t now)
{
    const bool is_in_doubt = p->found_doubt || (p->unreadable_peer != 0 && RULE(spoiled_witness));

    if (!is_in_doubt || !doubt_await_absent(p, now)) {
        if (p->unreadable_peer != 0 && ++p->unreadable_rounds >= RECONCILE_UNREADABLE_ROUNDS) {
            MARK(participant_has_spoiled_the_newest);
            expel_member(p, p->unreadable_peer - 1);
        }
        if (++p->failed_rounds % RECONCILE_FAILED_ROUNDS == 0)
            osd_pg_rotate(p->pg);
    }
    p->unreadable_peer = 0;
    peering_restart(p);
}

bool reconcile_step(struct osd_peering *p, uint64_t now)
{
    if (p->has_failed) {
        reconcile_fail_round(p, now);
        return false;
    }
    reconcile_start_actions(p);
    if ((p->actions_count > 0 && RULE(wait_for_copies)) || !list_empty(&p->decision.todo))
        return false;
    p->failed_rounds = 0;
    return true;
}
