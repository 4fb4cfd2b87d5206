/*
 * Holds the versions that were in flight when an erasure-coded PG fell short of k members (E19 in
 * docs/design/DESIGN.md).
 *
 * Such a version may have been acknowledged, so it cannot be rolled back. Or an absent member lacks
 * it: then a commit would destroy the only version that k shards have. So it is *held*: it stays
 * prepared, and requests for its object wait. The members of that time are its *witnesses*. A
 * *returner* is a former member that rejoins to make up k shards, and its record in the cluster
 * state names the held versions and the witnesses (meta/missed.h).
 *
 * - A returner gets stand-ins (unreadable blocks) for the held version and its predecessor, so that
 *   all members can still commit or roll back.
 * - A witness that lacks the version proves that it was never acknowledged. That witness joins as
 *   it is, and the next activation rolls the version back.
 * - The hold ends when k witnesses are in the in-sync set and agree (missed.c), or when an operator
 *   accepts the loss.
 */

#include "osd/recovery/recovery.h"

#include <string.h>

#include "base/mark.h"
#include "base/mutant.h"
#include "meta/missed.h"
#include "osd/admit.h"
#include "osd/blocks.h"
#include "osd/ec/code.h"
#include "osd/ec/commit.h"
#include "osd/ec/shards.h"
#include "osd/internal.h"
#include "osd/layers/layers.h"
#include "osd/pg.h"
#include "osd/recovery/copy.h"
#include "osd/recovery/missed.h"
#include "osd/wire.h"
#include "store/lost.h"

/* ---- What is held ---- */

uint32_t osd_held_witnesses(const struct osd *o, const struct store_id *id)
{
    struct store_object own;

    if (!store_lookup_prepared(o->store, id, &own) || own.deleted) /* a deletion needs no shards */
        return 0;
    return osd_missed_witnesses(o, own.pg, own.prepared);
}

bool osd_held_blocks(const struct osd *o, const struct store_id *top)
{
    if (!osd_missed_has_holds(o) || !RULE(wait_for_held))
        return false;
    for (struct store_id id = *top; id.image != 0; id.image = osd_layer_below(o, id.image)) {
        if (osd_held_witnesses(o, &id) != 0) {
            MARK(held_object_is_not_served);
            return true;
        }
    }
    return false;
}

bool osd_held_has_k_witnesses(const struct osd_pg *pg, uint32_t witnesses)
{
    const uint32_t present = pg->view.active ? osd_positions_of_set(pg) : pg->agreed;

    return (uint32_t)__builtin_popcount(witnesses & present) >= pg->code.k;
}

/* Once k witnesses are there, the hold is about to end, and further ones join as anybody does. */
bool osd_held_is_refuted(const struct osd_pg *pg, const struct store_id *id, uint32_t osd,
                         uint64_t listed, uint64_t above)
{
    const uint32_t witnesses = osd_held_witnesses(pg->osd, id);
    struct store_object below;

    if ((witnesses >> map_pg_position(&pg->view, osd) & 1) == 0 ||
        osd_held_has_k_witnesses(pg, witnesses) ||
        !store_lookup_committed(pg->osd->store, id, &below))
        return false;
    const bool needs_no_entry = below.version <= above || below.deleted;
    return (listed == below.version || (listed == 0 && needs_no_entry)) && RULE(witness_of_held);
}

/* ---- Copying it to a returner: one push for each version ---- */

/* `is_packed`: the blocks lie one behind the other, and not each at its row. */
static void state_fill_with_stand_ins(struct osd_copy *c, bool is_packed)
{
    c->st.blocks = 0;
    for (uint32_t row = 0; row < CODE_ROWS_MAX; row++) {
        if (!osd_has_block(c->st.present, row))
            continue;
        const uint32_t at = is_packed ? c->st.blocks : row;
        c->st.crcs[at] = 0;
        store_lost_make(c->data + (size_t)at * STORE_BLOCK, &c->st.id, row, 0);
        c->st.blocks++;
    }
}

static void state_take_request(struct osd_state *st, struct osd_copy_held *held)
{
    for (uint32_t i = 0; i < st->dedups_count; i++) {
        if (st->dedups[i].version == held->version) {
            held->request = st->dedups[i];
            st->dedups[i] = st->dedups[--st->dedups_count];
            return;
        }
    }
}

void osd_held_copy_below(struct osd_copy *c, const struct store_object *below)
{
    struct osd_copy_held *held = &c->held;
    struct osd_state *st = &c->st;

    MARK(returner_gets_a_held_version);
    *held = (struct osd_copy_held){.version = st->version};
    store_prepared_range(c->osd->store, &st->id, &held->rows.first, &held->rows.count);
    held->makes_holes = held->rows.count > 0 && !osd_has_block(st->present, held->rows.first);
    state_take_request(st, held);
    st->version = below->version;
    st->deleted = below->deleted || below->version == 0;
    memcpy(st->present, below->present, sizeof(st->present));
    state_fill_with_stand_ins(c, false);
}

void osd_held_copy_prepared(struct osd_copy *c)
{
    const struct osd_copy_held held = c->held;
    struct osd_state *st = &c->st;

    c->held.version = 0;
    c->how = WIRE_PUSH_PREPARE;
    st->version = held.version;
    st->deleted = false;
    st->dedups[0] = held.request;
    st->dedups_count = held.request.client != 0;
    memset(st->present, 0, sizeof(st->present));
    for (uint32_t row = held.rows.first;
         !held.makes_holes && row < held.rows.first + held.rows.count; row++)
        st->present[row / 64] |= 1ull << (row % 64);
    state_fill_with_stand_ins(c, true);
}

/* ---- At the returner ---- */

bool osd_held_push_is_valid(const struct osd_copy *c)
{
    const uint64_t first = c->held.rows.first, count = c->held.rows.count;

    return c->st.shard != 0 && c->st.version != 0 && !c->st.deleted && c->st.dedups_count <= 1 &&
           first + count <= CODE_ROWS_MAX && (c->st.blocks == 0 || c->st.blocks == count);
}

void osd_held_push_describe(struct osd_copy *c)
{
    const struct osd_state *st = &c->st;
    const uint32_t count = c->held.rows.count;
    const bool has_dedup = st->dedups_count > 0;

    c->sw = (struct store_write){
        .kind = STORE_PREPARE,
        .id = st->id,
        .pg = c->pg->id,
        .version = st->version,
        .offset = c->held.rows.first * STORE_BLOCK,
        .len = count * STORE_BLOCK,
        .data = st->blocks > 0 ? c->data : NULL,
        .crcs = st->blocks > 0 ? st->crcs : NULL,
        .zero = st->blocks < count,
        .covers = st->blocks == count,
        .shard = st->shard,
        .client = has_dedup ? st->dedups[0].client : 0,
        .seq = has_dedup ? st->dedups[0].seq : 0,
        .done = c->sw.done,
    };
    osd_commit_note(c->pg, &st->id, st->version, osd_commit_due_at_activation(c->req->epoch));
}
