#include "osd/pen.h"

#include <errno.h>

#include "base/mark.h"
#include "base/mutant.h"
#include "net/wire_osd.h"
#include "osd/fence.h"
#include "osd/internal.h"
#include "osd/lease.h"
#include "osd/pg.h"
#include "osd/wire.h"

/*
 * Promises a client that an image's write lease, which the code calls the *pen*, will not move for
 * a short time (R15 in docs/design/DESIGN.md). Only the holder of that lease changes the image. So
 * while the holder knows that it keeps the lease, holes stay holes, and any complete replica is as
 * good as the primary's (C10 and C17 in client/README.md).
 *
 * The primary of the image's first object makes the promise, under live read leases. It keeps the
 * promise by not confirming an image fence (fence.c) that would give the write lease to another
 * client. A new primary does not know what its predecessor promised, so it confirms no fence for
 * just as long after it becomes active.
 *
 * No fence waits longer than that. An OSD that is asked to confirm one knows that the write lease
 * has moved, and makes no new promise to the old holder.
 */

static uint64_t promise_end(const struct osd *o)
{
    return osd_lease_end(loop_now(o->loop), WIRE_PEN_STAY_MS * NS_PER_MS);
}

/* NULL: none holds. Those that are over are forgotten on the way. */
static struct osd_promise *promise_find(struct osd *o, uint64_t image)
{
    for (uint32_t i = 0; i < o->promises_count;) {
        struct osd_promise *p = &o->promises[i];
        if (loop_now(o->loop) >= p->end_ns)
            *p = o->promises[--o->promises_count];
        else if (p->image == image)
            return p;
        else
            i++;
    }
    return NULL;
}

void osd_pen_see_reign(struct osd_pg *pg)
{
    pg->pen_stays_ns = promise_end(pg->osd);
}

bool osd_pen_stays(const struct osd_pg *pg, const struct map_image *image)
{
    struct osd *o = pg->osd;

    if (image->volume != 0 || !RULE(pen_stays))
        return false;
    if (loop_now(o->loop) < pg->pen_stays_ns)
        return true;
    const struct osd_promise *p = promise_find(o, image->id);
    MARK_IF(p != NULL && p->pen != image->pen, pen_stays_for_a_moment);
    return p != NULL && p->pen != image->pen;
}

bool osd_pen_promise(struct osd *o, const struct map_image *image)
{
    const struct map_pool *pool = map_pool(o->map, image->pool);
    const struct osd_pg *pg = pool != NULL ? osd_pg_find(o, map_pg_of(pool, image, 0)) : NULL;
    struct osd_promise *p = promise_find(o, image->id);

    if (image->pen == 0 || pg == NULL || !osd_pg_acting(pg))
        return false;
    if (!osd_leased(pg) && RULE(lease_for_pens))
        return false;
    if (p != NULL ? p->pen != image->pen : o->promises_count == OSD_PROMISES_MAX)
        return false;
    if (p == NULL)
        p = &o->promises[o->promises_count++];
    *p = (struct osd_promise){image->id, image->pen, promise_end(o)};
    return true;
}

void osd_pen_handle(struct osd *o, struct rpc_request *req)
{
    if (req->body.len != WIRE_PEN_SIZE || req->data_len != 0) {
        rpc_reply_status(req, -EINVAL);
        return;
    }
    const struct wire_pen m = wire_pen_decode(req->body.base);
    const struct wire_osd_io io = {.image = m.image, .image_epoch = m.image_epoch};
    int result = osd_fence_check(o, &io);

    if (result == 0 && !osd_pen_promise(o, map_image(o->map, io.image)))
        result = -EAGAIN;
    rpc_reply_status(req, result);
}
