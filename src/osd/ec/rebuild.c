#include "osd/ec/shards.h"

#include <errno.h>
#include <string.h>

#include "base/log.h"
#include "base/mark.h"
#include "osd/blocks.h"
#include "osd/ec/code.h"
#include "osd/internal.h"
#include "osd/peering/peering.h"
#include "osd/pg.h"
#include "osd/recovery/copy.h"
#include "osd/recovery/recovery.h"
#include "osd/recovery/stuck.h"
#include "store/lost.h"

/*
 * Rebuilds one shard of a whole object from k others, as the data for a recovery or repair
 * (osd/recovery/copy.c; E11 in docs/design/DESIGN.md). A *row* is a stripe of one block on each
 * shard.
 *
 * A shard returns all requested rows or none. So if too few shards do, each row is requested by
 * itself, and bad blocks in different rows do not add up.
 *
 * A row with fewer than k blocks left must not keep the OSD that is being recovered out of the PG,
 * or the whole PG would stay without that shard. So after a while (osd/recovery/stuck.c) that OSD
 * gets a *stand-in* there: a block that fails every read, as the row did before. Overwriting the
 * row ends that, and so does a repair, should the other blocks come back.
 *
 * An OSD that returns to a PG with fewer than k members gets stand-ins for the objects that it has
 * missed (osd/recovery/returns.c).
 */

static int rebuild_ask(struct osd_copy *c, struct code_rows rows);

static void rebuild_end(struct osd_copy *c, int result)
{
    c->sr.version = c->st.version;
    c->sr.result = result;
    c->sr.done(&c->sr);
}

static void rebuild_stand_in(struct osd_copy *c, uint32_t row)
{
    c->st.crcs[row] = 0; /* nobody knows it */
    store_lost_make(c->data + (size_t)row * STORE_BLOCK, &c->st.id, row, 0);
}

static void rebuild_give_up_row(struct osd_copy *c, uint32_t row)
{
    MARK(row_is_lost);
    log_error(c->osd->name,
              "too few shards are left of a row: it is lost object=%llu image=%llu row=%u",
              (unsigned long long)c->st.id.object, (unsigned long long)c->st.id.image, row);
    osd_stuck_give_up(c->pg, &c->st.id);
    rebuild_stand_in(c, row);
}

/* Asks for the next row that is there, or ends. */
static void rebuild_go_on(struct osd_copy *c, uint32_t row)
{
    row = osd_next_block(c->st.present, row);
    if (row == STORE_BLOCKS_MAX) {
        rebuild_end(c, 0);
        return;
    }
    const int result = c->refused ? -EAGAIN : rebuild_ask(c, (struct code_rows){row, 1});
    if (result != 0)
        rebuild_end(c, result);
}

static void rebuild_on_gathered(struct osd_stripe *s)
{
    struct osd_copy *c = s->owner;
    const struct code_rows rows = s->view.rows;
    const uint32_t position = c->shard - 1u;
    const bool gives_up = c->gives_up && !osd_stuck_awaits_return(c->pg);
    int result = s->result == -EAGAIN && s->was_busy ? -EBUSY : s->result;

    if (result == 0)
        memcpy(c->st.crcs + rows.first, s->crcs[position], rows.count * sizeof(c->st.crcs[0]));
    c->pg->rebuild_pages -= s->code.n * rows.count;
    c->osd->coder->rebuild_pages -= s->code.n * rows.count;
    osd_stripe_put(s);
    if (result == -EBADMSG && rows.count > 1) {
        MARK(shard_is_made_row_by_row);
        rebuild_go_on(c, 0);
        return;
    }
    if (result == -EBADMSG && c->returns && (result = osd_returns_admit_stand_in(c)) == 0) {
        MARK(returner_gets_a_stand_in);
        if (c->held.version != 0) {
            rebuild_end(c, 0);
            return;
        }
        rebuild_stand_in(c, rows.first);
    }
    if (result == -EBADMSG && gives_up && ++c->row_tries < OSD_STUCK_TRIES) {
        rebuild_go_on(c, rows.first);
        return;
    }
    c->row_tries = 0;
    if (result == -EBADMSG && gives_up) {
        rebuild_give_up_row(c, rows.first);
        result = 0;
    }
    if (result == 0)
        rebuild_go_on(c, rows.first + rows.count);
    else
        rebuild_end(c, result);
}

/* What is to be mended is not asked for. */
static int rebuild_ask(struct osd_copy *c, struct code_rows rows)
{
    const uint32_t position = 1u << (c->shard - 1);
    struct osd_stripe *s = osd_stripe_get(c->pg, c->st.id.object, rows);

    if (s == NULL)
        return -EBUSY;
    c->pg->rebuild_pages += s->code.n * rows.count;
    c->osd->coder->rebuild_pages += s->code.n * rows.count;
    osd_view_see(&s->view, c->st.id.image, c->st.version, c->st.present);
    s->shards[c->shard - 1] = c->data + (size_t)rows.first * STORE_BLOCK;
    s->ignores_absent = osd_peering_is_short(c->pg);
    s->done = rebuild_on_gathered;
    s->owner = c;
    osd_stripe_gather(s, c->st.id.image, position, c->mend ? position : osd_returns_avoided(c));
    return 0;
}

/* The window of recovery counts the shard that is made. All n are in memory meanwhile, and with a wide
 * code that would leave clients none. */
int osd_rebuild_start(struct osd_copy *c)
{
    const bool is_awaited = c->pg->peering != NULL || c->repair || c->mend; /* by clients */

    if (!is_awaited && c->osd->coder->rebuild_pages > OSD_STRIPE_PAGES / 4)
        return -EBUSY;
    c->row_tries = 0;
    return rebuild_ask(c, (struct code_rows){0, c->sr.len / STORE_BLOCK});
}
