/*
 * Reserves space on this disk for the PGs that recovery is copying to it (R13 in
 * docs/design/DESIGN.md). A reservation limits other recoveries and moves, but not client writes.
 */

#include "osd/pg.h"

#include <errno.h>

#include "meta/space.h"
#include "osd/internal.h"
#include "osd/space.h"
#include "osd/wire.h"

enum { REFUSAL_SHOWN_S = 30 }; /* a copy that is still wanted is retried several times by then */

static enum osd_tier tier_of(uint8_t priority)
{
    return priority == WIRE_RESERVE_BLOCKED ? OSD_TIER_REPAIR : OSD_TIER_CLIENT;
}

static uint64_t available_bytes(struct osd *o, uint8_t priority)
{
    const struct store_space space = store_space(o->store);
    uint64_t kept = osd_disk_floor(o, &space, tier_of(priority));

    if (priority == WIRE_RESERVE_ROUTINE)
        kept +=
            space_kept_from_moves(o->map, map_osd(o->map, o->config.id), space.data_bytes - kept);
    if (!osd_disk_has_space(o, tier_of(priority)) || space.free_bytes <= kept)
        return 0;
    return space.free_bytes - kept;
}

static bool reservation_holds(const struct osd *o, const struct osd_reservation *r)
{
    const struct map_pg *pg = loop_now(o->loop) < r->end_ns ? map_pg(o->map, r->pg) : NULL;

    return pg != NULL && !map_pg_has(pg, o->config.id);
}

static void note_refusal(struct osd *o)
{
    o->refuses_moves_ns = loop_now(o->loop) + REFUSAL_SHOWN_S * NS_PER_S;
}

/* A new copy must fit beside all that are at least as urgent. One that is under way only has to fit itself. */
static int reserve(struct osd_pg *pg, uint64_t bytes, uint8_t priority)
{
    struct osd *o = pg->osd;
    struct osd_reservation *own = NULL, *unused = NULL;
    uint64_t others = 0;

    for (struct osd_reservation *r = o->reservations; r < o->reservations + OSD_RESERVATIONS_MAX;
         r++) {
        if (!reservation_holds(o, r))
            unused = r;
        else if (r->pg == pg->id)
            own = r;
        else if (r->priority >= priority && r->bytes > r->received)
            others += r->bytes - r->received;
    }
    if (own != NULL && bytes <= own->bytes)
        others = 0;
    own = own != NULL ? own : unused;
    if (own == NULL)
        return -EBUSY;
    const uint64_t available = available_bytes(o, priority);
    own->end_ns = 0;
    if (bytes > (available > others ? available - others : 0)) {
        if (others == 0) /* otherwise some copies do go on */
            note_refusal(o);
        return -ENOSPC;
    }
    *own = (struct osd_reservation){.pg = pg->id,
                                    .bytes = bytes,
                                    .end_ns = loop_now(o->loop) + OSD_RESERVATION_S * NS_PER_S,
                                    .priority = priority};
    return 0;
}

void osd_reserve_handle(struct osd_pg *pg, struct rpc_request *req)
{
    struct wire_reserve m;
    const bool is_valid = wire_reserve_decode(req->body, &m) && req->data_len == 0;

    rpc_reply_status(req, is_valid ? reserve(pg, m.bytes, m.priority) : -EINVAL);
}

static struct osd_reservation *reservation_of(const struct osd_pg *pg)
{
    for (uint32_t i = 0; i < OSD_RESERVATIONS_MAX; i++) {
        struct osd_reservation *r = &pg->osd->reservations[i];
        if (r->pg == pg->id && reservation_holds(pg->osd, r))
            return r;
    }
    return NULL;
}

/* Without a reservation it is a repair, or a write that we missed. */
bool osd_reservation_draw(struct osd_pg *pg, uint32_t bytes)
{
    struct osd *o = pg->osd;
    struct osd_reservation *r = reservation_of(pg);

    if (r != NULL ? available_bytes(o, r->priority) == 0
                  : !osd_disk_has_space(o, OSD_TIER_REPAIR)) {
        note_refusal(o);
        return false;
    }
    if (r != NULL)
        r->received += bytes;
    o->refuses_moves_ns = 0;
    return true;
}
