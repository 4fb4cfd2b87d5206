#include "osd/trim.h"

#include "base/mark.h"
#include "base/mutant.h"
#include "base/prng.h"
#include "net/wire_osd.h"
#include "osd/internal.h"
#include "osd/pg.h"

/*
 * Combines trims of less than a block until they free a whole one. A client expects nothing of a
 * trimmed range until it writes there again, but wants the space back, and only whole blocks free
 * any. Zeroing part of a block costs as much as writing data. So the primary only notes the
 * contiguous range that was trimmed in an object, and frees a block once that range covers it.
 *
 * The notes are few, and only in memory. A note is dropped when its bytes are written, when the
 * PG's epoch ends or the object moves to another PG (another primary may have written meanwhile),
 * and when another object takes its slot. The noted bytes then keep their data, and take space
 * until they are trimmed again.
 */

static struct osd_trim *trim_of(struct osd *o, const struct wire_osd_io *io)
{
    return &o->trims[mix64(mix64(io->image) ^ io->object) % OSD_TRIMS];
}

static bool trim_is_of(const struct osd_trim *t, const struct osd_pg *pg,
                       const struct wire_osd_io *io)
{
    return t->image == io->image && t->object == io->object && t->pg == pg->id &&
           t->epoch == pg->view.epoch && t->image_epoch == io->image_epoch;
}

bool osd_trim_note(struct osd_pg *pg, struct wire_osd_io *io)
{
    struct osd_trim *t = trim_of(pg->osd, io);
    uint32_t from = io->offset, end = io->offset + io->len;
    uint32_t first = from / STORE_BLOCK * STORE_BLOCK;
    uint32_t last = (end + STORE_BLOCK - 1) / STORE_BLOCK * STORE_BLOCK;

    if (trim_is_of(t, pg, io) && from <= t->end && end >= t->from) {
        from = t->from < from ? t->from : from;
        end = t->end > end ? t->end : end;
    }
    *t = (struct osd_trim){.image = io->image,
                           .object = io->object,
                           .pg = pg->id,
                           .epoch = pg->view.epoch,
                           .image_epoch = io->image_epoch,
                           .from = from,
                           .end = end};
    pg->osd->has_trims = true;
    if (first < from)
        first += STORE_BLOCK;
    if (last > end)
        last -= STORE_BLOCK;
    if (first >= last)
        return true;
    MARK(small_trims_cover_a_block);
    io->offset = first;
    io->len = last - first;
    return false;
}

void osd_trim_end(struct osd_pg *pg, const struct wire_osd_io *io)
{
    struct osd_trim *t = trim_of(pg->osd, io);

    if (trim_is_of(t, pg, io) && io->offset < t->end && io->offset + io->len > t->from &&
        RULE(end_of_trims))
        t->epoch = 0;
}
