#include "osd/ec/shards.h"

#include <errno.h>

/*
 * Writes in a PG that has missed objects (E20).
 *
 * A write gives all rows of its object a new version, and the shards of a disk outside S then no longer fit.
 * If a member has only stand-ins, the rows that the write keeps would be lost with that. So the write first
 * reads them from every member, and otherwise waits like a read. Whole rows and new rows are no exception.
 */

/* From the first to the last row of which the write keeps something. */
static struct code_rows rows_kept(const struct osd_write *w, const struct store_object *own)
{
    struct code_rows kept = {0, 0};

    for (struct code_rows row = {0, 1}; row.first < CODE_ROWS_MAX; row.first++) {
        if (osd_has_block(own->present, row.first) &&
            osd_stripe_leaves(&w->io, &w->pg->code, row) != 0)
            code_rows_add(&kept, row);
    }
    return kept;
}

static uint32_t member_positions(const struct osd_pg *pg)
{
    uint32_t positions = 0;

    for (uint32_t i = 0; i < pg->view.set_count; i++)
        positions |= 1u << map_pg_position(&pg->view, pg->view.set[i]);
    return positions;
}

/* A shard that had to be computed is about to be repaired, or its member to leave S. */
static void proof_on_gathered(struct osd_stripe *s)
{
    struct osd_write *w = s->owner;
    const int result = s->result == 0 && (s->wanted & ~s->have) != 0 ? -EAGAIN : s->result;

    MARK_IF(result == -EBADMSG, write_to_a_missed_object_waits);
    osd_stripe_put(s);
    osd_stripe_note_gathered(w, result);
}

/* The records are looked through once for each map. */
static bool has_missed_objects(struct osd_pg *pg)
{
    if (pg->unmissed_revision == pg->osd->map->revision)
        return false;
    if (osd_missed_is_open(pg))
        return RULE(proof_before_write);
    pg->unmissed_revision = pg->osd->map->revision;
    return false;
}

int osd_proof_start(struct osd_write *w)
{
    struct osd_pg *pg = w->pg;
    struct store_object own;

    if (w->deletes || !has_missed_objects(pg))
        return 0;
    w->stripe->proven_in = w->id.image;
    if (!store_lookup(w->osd->store, &w->id, &own))
        return 0;
    const struct code_rows kept = rows_kept(w, &own);
    const bool is_proven = own.version >> 32 == pg->view.epoch; /* by a write to the same S */
    if (kept.count == 0 || is_proven)
        return 0;
    struct osd_stripe *s = osd_stripe_get_for_client(pg, w->id.object, kept);
    if (s == NULL)
        return -EBUSY;
    osd_view_see(&s->view, w->id.image, own.version, own.present);
    s->done = proof_on_gathered;
    s->owner = w;
    w->merges_left++;
    osd_stripe_gather(s, w->id.image, member_positions(pg), 0);
    return 0;
}
