#include "osd/ec/shards.h"

#include <errno.h>

#include "base/pool.h"
#include "base/prng.h"
#include "net/wire_osd.h"
#include "osd/ec/code.h"
#include "osd/internal.h"
#include "osd/pg.h"
#include "osd/pin.h"
#include "osd/read.h"
#include "osd/wire.h"

/*
 * Serves a client's direct read of this OSD's shard (E17 in docs/design/DESIGN.md). The client
 * reads the other shards from their OSDs (client/rows.c). A *row* is a stripe of one block on each
 * shard.
 *
 * The reply does not promise that its data is current. It only carries the data's *name*: a digest
 * of the layers and versions that are visible in these rows. The primary computes that name too, in
 * order with the object's writes and under read leases. The client accepts only data that has the
 * primary's name.
 */

static uint32_t rows_position(const struct osd_read *r)
{
    return wire_rows_position(r->req->body.base);
}

static uint64_t view_name(const struct osd_view *v)
{
    uint64_t name = 0;

    for (uint32_t i = 0; i < v->count; i++)
        name = mix64(mix64(name ^ v->layers[i].image) ^ v->layers[i].digest);
    return name + (name == WIRE_ROWS_HOLE && v->count > 0);
}

/* All OSDs name the same rows, those of the whole range, though each gives only its own. */
static int rows_look(struct osd_read *r, struct osd_view *v)
{
    const uint32_t position = rows_position(r);
    struct code_rows of[CODE_SHARDS_MAX];

    v->object = r->io.object;
    v->rows = osd_stripe_rows(r->pg, &r->io, of);
    v->count = 0;
    if (v->rows.first + v->rows.count > CODE_ROWS_MAX || position >= r->pg->code.n)
        return -EINVAL;
    if (!osd_view_see_own(r->osd, v, &r->sr.id, r->sr.below != NULL))
        return -EBUSY;
    r->rows_reply = (struct wire_rows_reply){.name = view_name(v)};
    v->rows = of[position];
    r->sr.len = v->count > 0 ? v->rows.count * STORE_BLOCK : 0;
    return 0;
}

static int rows_read(struct osd_read *r, const struct osd_view *v)
{
    r->sr.buf = r->buf = rpc_reply_buffer(r->req, r->sr.len);
    return r->buf != NULL ? osd_shard_read(r->pg, v, rows_position(r), &r->sr) : -EBUSY;
}

int osd_rows_start(struct osd_read *r)
{
    struct pool *views = &r->osd->coder->views;
    struct osd_view *v = pool_get(views);

    if (v == NULL)
        return -EBUSY;
    int result = rows_look(r, v);
    if (result == 0 && r->sr.len > 0)
        result = rows_read(r, v);
    if (result == 0 && r->sr.len > 0) {
        r->view = v;
        osd_pin_resident(r->osd, &r->pin, &r->sr.id);
    } else {
        pool_put(views, v);
    }
    return result;
}

int osd_rows_end(struct osd_read *r)
{
    const int result = osd_shard_read_end(r->pg, r->view, rows_position(r), &r->sr);
    uint32_t sum = 0;

    for (uint32_t i = 0; result == 0 && i < r->view->rows.count; i++)
        sum = wire_rows_sum(sum, r->crcs[i]);
    r->rows_reply.sum = sum;
    pool_put(&r->osd->coder->views, r->view);
    r->view = NULL;
    osd_unpin(&r->pin);
    return result;
}
