#include "osd/ec/shards.h"

#include <errno.h>

#include "base/mark.h"
#include "base/mutant.h"
#include "base/pool.h"
#include "osd/ec/code.h"
#include "osd/ec/commit.h"
#include "osd/internal.h"
#include "osd/peering/decision.h"
#include "osd/peering/peering.h"
#include "osd/peering/shards.h"
#include "osd/pg.h"
#include "osd/pin.h"
#include "osd/purge.h"
#include "osd/wire.h"

/*
 * Rolls a version of an erasure-coded object forward or back, as an activation has decided
 * (peering/shards.h). To roll it forward, the missing shards are computed, and prepared.
 *
 * If k shards have the version but cannot read it, it rolls back too. But a version that may have
 * been acknowledged waits for absent members (osd/README.md, "PGs in doubt").
 *
 * Nothing is committed here. The next primary may reach other members, and decide
 * otherwise.
 */

enum { GATHER_TRIES = 3 };

static void settle_record(struct osd_settling *t, int result)
{
    if (t->result == 0)
        t->result = result;
    t->waits--;
    loop_wake(t->pg->osd->loop, &t->task);
}

static void settle_on_gathered(struct osd_stripe *s)
{
    if (MUTANT(settled_shard_is_wrong) && s->result == 0) {
        s->shards[__builtin_ctz(s->wanted)][0] ^= 1;
        osd_stripe_sum(s, s->view.layers[0].image, s->wanted);
    }
    settle_record(s->owner, s->result);
}

/* With this, bad blocks of different rows do not add up. */
static uint32_t settle_needs(const struct osd_stripe *s, uint32_t row)
{
    (void)row;
    return s->wanted;
}

static void settle_on_answer(struct rpc_call *call)
{
    const struct osd_stripe_leg *leg = container_of(call, struct osd_stripe_leg, call);
    struct osd_settling *t = leg->stripe->owner;

    t->lapsed |= (uint32_t)(call->status == -EILSEQ) << (leg - leg->stripe->legs);
    t->stalled |= (uint32_t)osd_peering_is_stall(call->status) << (leg - leg->stripe->legs);
    settle_record(t, call->status);
}

static void settle_on_store(struct store_write *sw)
{
    struct osd_settling *t = container_of(sw, struct osd_settling, sw);

    osd_purge_see_write(t->pg, sw);
    osd_pg_store_done(t->pg);
    settle_record(t, sw->result);
}

static uint32_t settle_kind(const struct osd_settling *t)
{
    const struct shard_state *n = &t->of.newest;

    if (!t->rolls_forward)
        return WIRE_SUB_BACK;
    return n->makes_holes ? WIRE_SUB_ZERO : WIRE_SUB_DATA;
}

static struct wire_sub_write settle_message(const struct osd_settling *t)
{
    const struct shard_object *c = &t->of;

    return (struct wire_sub_write){
        .id = c->id,
        .version = c->newest.version,
        .previous = c->newest.was_deleted ? 0 : c->newest.committed,
        .round = t->round,
        .client = t->rolls_forward && RULE(record_for_settled_shard) ? c->request.client : 0,
        .seq = c->request.seq,
        .kind = settle_kind(t),
        .is_of_activation = true,
    };
}

/* As a member asks itself (member.c). */
static bool settle_fits_own(const struct osd_settling *t)
{
    const struct shard_state *n = &t->of.newest;
    struct store_object own = {.deleted = true};

    if (store_is_unknown(t->pg->osd->store, &t->of.id))
        return false;
    store_lookup(t->pg->osd->store, &t->of.id, &own);
    return n->was_deleted
               ? own.deleted
               : own.version == n->committed && !osd_shard_is_misplaced(t->pg, &t->of.id);
}

static void settle_self(struct osd_settling *t, uint32_t position)
{
    struct osd_pg *pg = t->pg;
    const struct shard_object *c = &t->of;

    if (t->rolls_forward && !settle_fits_own(t)) {
        t->lapsed |= 1u << position;
        settle_record(t, -EILSEQ);
        return;
    }
    t->sw = (struct store_write){.kind = STORE_ROLLBACK,
                                 .id = c->id,
                                 .pg = pg->id,
                                 .version = c->newest.version,
                                 .done = settle_on_store};
    if (t->rolls_forward) {
        t->sw.kind = c->newest.makes_holes ? STORE_ZERO : STORE_WRITE;
        t->sw.client = c->request.client;
        t->sw.seq = c->request.seq;
        osd_stripe_prepare(t->stripe, position, &t->sw);
        osd_commit_note(pg, &c->id, c->newest.version,
                        osd_commit_due_at_activation(pg->view.epoch));
    }
    pg->store_busy++;
    store_write_start(pg->osd->store, &t->sw);
}

static void settle_other(struct osd_settling *t, uint32_t position)
{
    struct osd_stripe_leg *leg = &t->stripe->legs[position];
    const struct osd_pg *pg = t->pg;
    const uint32_t osd = pg->view.holders[position];

    leg->stripe = t->stripe;
    leg->call = (struct rpc_call){
        .to = net_endpoint_make(NET_OSD, osd),
        .kind = WIRE_SUB_WRITE,
        .pg = pg->id,
        .epoch = pg->view.epoch,
        .to_incarnation = osd_peering_incarnation(pg, osd),
        .revision = pg->view_revision,
        .body = {leg->body, leg->body_len},
        .data = &leg->iov,
        .data_count = leg->iov.iov_len > 0,
        .deadline_ns = loop_now(pg->osd->loop) + 2 * NS_PER_S,
        .done = settle_on_answer,
    };
    rpc_call_start(pg->osd->net, &leg->call);
}

static void settle_send(struct osd_settling *t)
{
    const uint32_t positions = t->rolls_forward ? t->of.lacking : t->of.having;
    const struct wire_sub_write m = settle_message(t);

    t->is_sent = true;
    t->waits = (uint32_t)__builtin_popcount(positions);
    for (uint32_t p = 0; p < t->stripe->code.n; p++) {
        if ((positions >> p & 1) == 0)
            continue;
        t->stripe->legs[p].rows = t->rolls_forward ? t->of.newest.rows : (struct code_rows){0, 0};
        osd_stripe_address(t->stripe, p, &m);
        if (t->pg->view.holders[p] == t->pg->osd->config.id)
            settle_self(t, p);
        else
            settle_other(t, p);
    }
}

/* Rolling it back could lose an acknowledged write that an absent member would save. */
static bool settle_is_in_doubt(const struct osd_settling *t)
{
    return __builtin_popcount(t->of.participants) < t->pg->view.set_count &&
           shards_may_be_acked(&t->pg->view, t->of.lacking, t->of.newest.version);
}

/* We have the newest version or the one below it: either way we know which rows the newest has. */
static void settle_gather(struct osd_settling *t)
{
    const struct shard_object *c = &t->of;
    const uint32_t self = map_pg_position(&t->pg->view, t->pg->osd->config.id);
    struct store_object own = {.version = 0};

    if (store_is_unknown(t->pg->osd->store, &c->id) ||
        ((c->having >> self & 1) == 0 && !settle_fits_own(t))) {
        t->lapsed = 1u << self;
        t->waits = 1;
        settle_record(t, -EILSEQ);
        return;
    }
    store_lookup(t->pg->osd->store, &c->id, &own);
    for (uint32_t i = 0; i < c->newest.rows.count; i++) {
        const uint32_t row = c->newest.rows.first + i;
        own.present[row / 64] |= 1ull << (row % 64);
    }
    t->stripe->view.count = 0;
    t->result = 0;
    t->tries++;
    t->stripe->ignores_absent = true;
    osd_view_see(&t->stripe->view, c->id.image, c->newest.version, own.present);
    t->waits = 1;
    osd_stripe_gather(t->stripe, c->id.image, c->lacking, c->lacking);
}

static void settle_step(struct task *task)
{
    struct osd_settling *t = container_of(task, struct osd_settling, task);
    struct osd_pg *pg = t->pg;

    if (t->waits > 0 || t->pin.result == -EINPROGRESS)
        return;
    const bool counts = osd_peering_is_in(pg, t->round) && t->pin.result != -EIO;
    if (counts && t->has_data && t->tries == 0 && t->result == 0) {
        settle_gather(t);
        return;
    }
    if (counts && t->result == -EBADMSG && !t->is_sent && t->tries == GATHER_TRIES &&
        settle_is_in_doubt(t))
        t->result = -ENOTRECOVERABLE;
    if (counts && t->result == -EBADMSG && !t->is_sent) {
        if (t->tries < GATHER_TRIES) {
            settle_gather(t);
            return;
        }
        MARK(version_that_nobody_reads_goes_back);
        osd_changes_pause(t->pg);
        t->rolls_forward = false;
        t->result = 0;
    }
    if (counts && t->result == 0 && !t->is_sent) {
        settle_send(t);
        return;
    }
    if (counts)
        osd_peering_settled(pg, t->result, t->lapsed, t->stalled);
    osd_stripe_put(t->stripe);
    osd_unpin(&t->pin);
    task_cancel(&t->task);
    pool_put(&pg->osd->coder->settlings, t);
}

bool osd_settle_start(struct osd_pg *pg, const struct shard_object *c, enum object_action action,
                      uint64_t round)
{
    struct osd_coder *coder = pg->osd->coder;
    const bool rolls_forward = action == OBJECT_ROLL_FORWARD;
    const bool has_data = rolls_forward && !c->newest.makes_holes && c->newest.rows.count > 0;
    struct osd_settling *t = pool_get(&coder->settlings);

    if (t == NULL)
        return false;
    *t = (struct osd_settling){
        .pg = pg, .round = round, .of = *c, .rolls_forward = rolls_forward, .has_data = has_data};
    t->stripe =
        osd_stripe_get(pg, c->id.object, has_data ? c->newest.rows : (struct code_rows){0, 1});
    if (t->stripe == NULL) {
        pool_put(&coder->settlings, t);
        return false;
    }
    MARK_IF(rolls_forward, version_in_flight_goes_on);
    MARK_IF(!rolls_forward, version_in_flight_goes_back);
    t->stripe->owner = t;
    t->stripe->needs = settle_needs;
    t->stripe->done = settle_on_gathered;
    task_init(&t->task, settle_step);
    if (osd_pin(pg->osd, &t->pin, &c->id, OSD_PIN_BACKGROUND, &t->task) == 0 && has_data)
        settle_gather(t);
    else
        loop_wake(pg->osd->loop, &t->task);
    return true;
}
