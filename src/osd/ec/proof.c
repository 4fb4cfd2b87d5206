#include "osd/ec/shards.h"

#include <errno.h>

#include "base/mark.h"
#include "base/mutant.h"
#include "osd/blocks.h"
#include "osd/ec/code.h"
#include "osd/internal.h"
#include "osd/pg.h"
#include "osd/recovery/missed.h"
#include "osd/write.h"

/*
 * Keeps writes from destroying *missed objects*: those of which a member that has returned has only
 * stand-ins, which are unreadable blocks (meta/missed.h; E20 in docs/design/DESIGN.md).
 *
 * A write gives its whole object a new version, and the shards on a disk outside the in-sync set S
 * then no longer fit. If a member has only stand-ins, the stripes that the write leaves unchanged
 * would be lost with those shards. So while the PG has missed objects, a write first reads its
 * object from every member (the *proof*), and waits like a read if that fails. Even a whole
 * overwrite does, since it may be rolled back to the previous version, which must then be on all of
 * S (E19). A deletion is never rolled back, and needs no proof.
 */

static struct code_rows rows_present(const struct store_object *own)
{
    struct code_rows rows = {0, 0};

    for (uint32_t row = 0; row < CODE_ROWS_MAX; row++)
        code_rows_add(&rows, (struct code_rows){row, osd_has_block(own->present, row)});
    return rows;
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

int osd_proof_start(struct osd_write *w)
{
    struct osd_pg *pg = w->pg;
    struct store_object own;

    if (w->deletes || !osd_missed_is_open(pg) || !RULE(proof_before_write))
        return 0;
    w->stripe->proven_in = w->id.image;
    if (!store_lookup(w->osd->store, &w->id, &own))
        return 0;
    const struct code_rows rows = rows_present(&own);
    const bool is_proven = own.version >> 32 == pg->view.epoch; /* by a write to the same S */
    if (rows.count == 0 || is_proven)
        return 0;
    struct osd_stripe *s = osd_stripe_get_for_client(pg, w->id.object, rows);
    if (s == NULL)
        return -EBUSY;
    osd_view_see(&s->view, w->id.image, own.version, own.present);
    s->done = proof_on_gathered;
    s->owner = w;
    w->merges_left++;
    osd_stripe_gather(s, w->id.image, osd_positions_of_set(pg), 0);
    return 0;
}
