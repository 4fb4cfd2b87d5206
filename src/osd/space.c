/*
 * Decides whether all members of a PG have space for a write (R13 in docs/design/DESIGN.md).
 *
 * Usually there is space even if every block of the write is new, and nothing is looked up.
 * Otherwise the write is judged by what it really allocates: on arrival, and again just before it
 * gets its version, since the object may have changed.
 */

#include "osd/space.h"

#include <errno.h>

#include "base/mark.h"
#include "base/mutant.h"
#include "meta/space.h"
#include "net/wire_osd.h"
#include "osd/blocks.h"
#include "osd/ec/code.h"
#include "osd/ec/ec.h"
#include "osd/ec/shards.h"
#include "osd/floor.h"
#include "osd/internal.h"
#include "osd/layers/layers.h"
#include "osd/lease.h"
#include "osd/min_size.h"
#include "osd/object.h"
#include "osd/pg.h"
#include "osd/scrub/repair.h"
#include "osd/wire.h"
#include "osd/write.h"

enum { TOMBSTONES_PART = 64 }; /* of a log: fewer are not worth a stale row */

/* ---- What there is ---- */

static inline bool pool_is_over_quota(const struct osd_pg *pg)
{
    for (uint32_t i = 0; i < pg->osd->over_count; i++) {
        const struct wire_room_over *over = &pg->osd->over[i];
        if (over->pool != pg->id >> 32)
            continue;
        const struct map_pool *pool = map_pool(pg->osd->map, over->pool);
        return pool != NULL && pool->quota != 0 && over->stored >= pool->quota;
    }
    return false;
}

static inline const struct osd_disk_space *space_of(const struct osd *o, uint32_t osd)
{
    static const struct osd_disk_space plenty;

    return osd < o->peers_count ? &o->peers[osd].space : &plenty;
}

/* Everything but our own disk. */
static inline bool others_allow(const struct osd_pg *pg, struct osd_tiers need)
{
    if (osd_pg_is_read_only(pg))
        return false;
    if (need.blocks == OSD_TIER_CLIENT && pool_is_over_quota(pg)) {
        MARK(write_meets_a_quota);
        return false;
    }
    for (uint32_t i = 0; i < pg->view.set_count; i++) {
        if (!osd_tiers_allow(space_of(pg->osd, pg->view.set[i])->tiers, need))
            return false;
    }
    return pg->pending_add == 0 || osd_tiers_allow(space_of(pg->osd, pg->pending_add)->tiers, need);
}

bool osd_pg_has_space(const struct osd_pg *pg, enum osd_tier tier)
{
    return others_allow(pg, osd_tiers_at(tier)) && osd_disk_has_space(pg->osd, tier);
}

bool osd_pg_has_log_space(const struct osd_pg *pg)
{
    const struct osd_tiers new_records = {OSD_TIER_NONE, OSD_TIER_CLIENT};

    return others_allow(pg, new_records) &&
           osd_tiers_allow(osd_disk_tiers_now(pg->osd), new_records);
}

bool osd_pg_can_lend(const struct osd_pg *pg, uint32_t bytes)
{
    for (uint32_t i = 0; i < pg->view.set_count; i++) {
        const struct osd_disk_space *member = space_of(pg->osd, pg->view.set[i]);
        if (member->window != 0 && bytes > member->window / 2)
            return false;
    }
    return osd_pg_has_space(pg, OSD_TIER_CLIENT) &&
           bytes <= store_space(pg->osd->store).free_bytes / 4;
}

/* Shards free overwritten blocks only when W has passed (E4), so a burst can exhaust a disk for a moment. */
static bool blocks_may_return(const struct osd_pg *pg)
{
    for (uint32_t i = 0; i < pg->view.set_count; i++) {
        if (loop_now(pg->osd->loop) < space_of(pg->osd, pg->view.set[i])->patient_ns)
            return true;
    }
    return loop_now(pg->osd->loop) < pg->osd->space.patient_ns;
}

/* ---- What a write needs ---- */

uint32_t osd_blocks_there(const struct store_object *object, const struct wire_osd_io *io)
{
    uint32_t first = io->offset / STORE_BLOCK, there = 0;

    for (uint32_t b = first; b < first + wire_pieces(io->offset, io->len); b++)
        there += osd_has_block(object->present, b);
    return there;
}

static uint32_t blocks_present(struct osd *o, const struct store_id *id,
                               const struct wire_osd_io *io)
{
    struct store_object object;

    return osd_look(o, id, &object) ? osd_blocks_there(&object, io) : 0;
}

/* Of a replica: zeros that only hide a layer below are present, but not allocated. */
static uint32_t blocks_allocated(struct osd *o, const struct store_id *id,
                                 const struct wire_osd_io *io)
{
    uint32_t first = io->offset / STORE_BLOCK, slots = 0, crc;

    for (uint32_t b = first; b < first + wire_pieces(io->offset, io->len); b++)
        slots += store_block_crc(o->store, id, b, &crc) && osd_takes_slot(id, false, b, crc);
    return slots;
}

static struct osd_cost replica_cost(struct osd *o, const struct store_id *id,
                                    const struct wire_osd_io *io, bool is_zeros)
{
    const uint32_t blocks = wire_pieces(io->offset, io->len);
    struct store_object object;

    if (is_zeros && !osd_io_is_partial(io)) {
        if (!osd_layers_have(o, id, io))
            return (struct osd_cost){OSD_FREE, OSD_FREE};
        return (struct osd_cost){OSD_FREE,
                                 blocks_present(o, id, io) < blocks ? OSD_ALLOCATES : OSD_BORROWS};
    }
    if (!store_lookup(o->store, id, &object) || blocks_allocated(o, id, io) < blocks)
        return (struct osd_cost){OSD_ALLOCATES, OSD_ALLOCATES};
    /* Behind a deferred write, the store cannot tell that this one is in place. */
    return (struct osd_cost){object.waits ? OSD_BORROWS : OSD_FREE, OSD_BORROWS};
}

/* `tier` is the one that it allocates from. */
static struct osd_tiers need_of(const struct osd_pg *pg, const struct store_id *id,
                                const struct wire_osd_io *io, bool is_zeros, enum osd_tier tier)
{
    const uint8_t tiers[] = {[OSD_FREE] = OSD_TIER_NONE,
                             [OSD_BORROWS] = OSD_TIER_TRANSIENT,
                             [OSD_ALLOCATES] = (uint8_t)tier};
    const struct osd_cost cost = pg->code.k != 0 ? osd_stripe_cost(pg, id, io, is_zeros)
                                                 : replica_cost(pg->osd, id, io, is_zeros);

    return (struct osd_tiers){tiers[cost.blocks], tiers[cost.log]};
}

static enum osd_tier tier_of(const struct wire_osd_io *io)
{
    return (io->flags & WIRE_OSD_RESERVE) != 0 ? OSD_TIER_METADATA : OSD_TIER_CLIENT;
}

/* ---- On arrival ---- */

/* A trim that frees nothing now, and would only hide what a layer below has, leaves half of the log.
 * Guests trim all of their clones, and each would take as much of it as if it was written whole. */
static bool is_costly_trim(const struct osd_pg *pg, const struct wire_osd_io *io)
{
    struct osd *o = pg->osd;

    if ((io->flags & (WIRE_OSD_TRIM | WIRE_OSD_RESERVE)) != WIRE_OSD_TRIM)
        return false;
    const struct store_space space = store_space(o->store);
    const struct store_id id = osd_head_id(o, io);
    /* One shard does not know which blocks the others have allocated. */
    return space.log_free_bytes <= space.log_bytes / 2 && osd_layers_have(o, &id, io) &&
           (pg->code.k != 0 ? blocks_present(o, &id, io) : blocks_allocated(o, &id, io)) == 0;
}

/*
 * Zeros that only free space still leave a dedup record, for which the store keeps the end of its log.
 * Even without that, two blocks of a replica pay for the record, unless an earlier write takes them.
 */
static int admit_record(const struct osd_pg *pg, const struct store_id *id,
                        const struct wire_osd_io *io)
{
    struct osd *o = pg->osd;
    const uint64_t left = store_space(o->store).log_reserve_bytes;
    const uint32_t freed = blocks_present(o, id, io);

    if (left > OSD_OBJECT_RECORD_BYTES + (uint64_t)o->writes_pool.used * OSD_WRITE_RECORD_BYTES)
        return 0;
    if (pg->code.k == 0 && freed > 1)
        return osd_object_find(o, id) == NULL ? 0 : -EBUSY;
    return freed == 0 || left > OSD_OBJECT_RECORD_BYTES ? -EBUSY : -ENOSPC;
}

/* What may use the reserve waits if only writes in flight are in its way. */
static int admit_need(const struct osd_pg *pg, struct osd_tiers need)
{
    const bool may_wait = need.log != OSD_TIER_CLIENT;

    if (!others_allow(pg, need) || !osd_tiers_allow(osd_disk_tiers_now(pg->osd), need))
        return may_wait && blocks_may_return(pg) ? -EBUSY : -ENOSPC;
    if (!osd_tiers_allow(osd_disk_tiers(pg->osd), need))
        return may_wait ? -EBUSY : -ENOSPC;
    return 0;
}

static int admit_exactly(const struct osd_pg *pg, const struct wire_osd_io *io, bool is_zeros,
                         struct osd_space_grant *grant)
{
    const struct store_id id = osd_head_id(pg->osd, io);

    if (osd_pg_is_read_only(pg))
        return -ENOSPC;
    grant->is_exact = true;
    grant->need = need_of(pg, &id, io, is_zeros, tier_of(io));
    if (grant->need.log == OSD_TIER_NONE)
        return admit_record(pg, &id, io);
    /* The dedup records of overwrites must leave the log's last tier to deletions. */
    if (!is_zeros && tier_of(io) == OSD_TIER_CLIENT &&
        osd_disk_tiers_now(pg->osd).log > OSD_TIER_METADATA)
        return -ENOSPC;
    const int result = admit_need(pg, grant->need);
    /* A replica borrows blocks only until a deferred write is done. */
    return result != 0 && pg->code.k == 0 && grant->need.blocks == OSD_TIER_TRANSIENT ? -EBUSY
                                                                                      : result;
}

/* A member's report is older than a lease, or the writer's newer map may have raised the quota. */
static bool refusal_may_be_outdated(const struct osd_pg *pg, uint64_t writer_revision)
{
    if (pool_is_over_quota(pg))
        return writer_revision > pg->osd->map->revision;
    return !osd_leased(pg) && osd_disk_has_space(pg->osd, OSD_TIER_CLIENT);
}

int osd_space_admit(struct osd_pg *pg, const struct rpc_request *req, const struct wire_osd_io *io,
                    struct osd_space_grant *grant)
{
    const bool is_zeros = req->kind == WIRE_OSD_ZERO;

    *grant = (struct osd_space_grant){.need = osd_tiers_at(tier_of(io))};
    if (is_zeros && is_costly_trim(pg, io))
        return -ENOSPC;
    if (osd_pg_has_space(pg, tier_of(io)) || MUTANT(room_not_asked))
        return 0;
    const int result = admit_exactly(pg, io, is_zeros, grant);
    return result == -ENOSPC && refusal_may_be_outdated(pg, req->revision) ? -EBUSY : result;
}

/* Its zeros hide something only if it says so: a merge also deletes objects above other layers. */
int osd_space_admit_own(struct osd_write *w, bool has_space)
{
    const bool only_frees = w->zero && !w->covers &&
                            (w->pg->code.k == 0 || w->whole_rows.count > 0 ||
                             osd_stripe_only_frees(w->pg, &w->id, &w->io));

    if (w->adoption != NULL)
        w->space.need = (struct osd_tiers){
            w->adoption->new_bytes > 0 ? OSD_TIER_TRANSIENT : OSD_TIER_NONE, OSD_TIER_TRANSIENT};
    else if (only_frees)
        w->space.need = osd_tiers_at(OSD_TIER_NONE);
    else
        w->space.need = need_of(w->pg, &w->id, &w->io, w->zero, OSD_TIER_TRANSIENT);
    return has_space ? 0 : admit_need(w->pg, w->space.need);
}

/* ---- At its turn ---- */

/* Only an EC write's old data tells whether it replaces zeros, which no shard has allocated. */
static int confirm_overwrite(struct osd_write *w)
{
    const uint32_t growing = osd_stripe_growth(w);
    /* Parity that happened to be zero is not the client's to know, so it counts against no quota. */
    const bool is_parity = (growing & code_data_positions(&w->pg->code)) == 0;
    const struct osd_tiers need = {is_parity ? OSD_TIER_REPAIR : (uint8_t)tier_of(&w->io),
                                   OSD_TIER_TRANSIENT};

    if (growing == 0 ||
        (others_allow(w->pg, need) && osd_tiers_allow(osd_disk_tiers_now(w->osd), need)))
        return 0;
    if (refusal_may_be_outdated(w->pg, w->req->revision))
        return -EBUSY;
    osd_note_refusal(w->osd, w->pg->id, &w->io, -ENOSPC);
    return -ENOSPC;
}

static int confirm_exactly(struct osd_write *w)
{
    const struct osd_tiers need = need_of(w->pg, &w->id, &w->io, w->zero, tier_of(&w->io));

    if (!osd_tiers_allow(w->space.need, need))
        return -EAGAIN; /* its retry is judged by what it needs now */
    return w->stripe != NULL && w->stripe->is_measured ? confirm_overwrite(w) : 0;
}

/* Reports lag by what is in flight, so that must fit into what a member has left. */
static inline bool a_window_is_full(const struct osd_pg *pg)
{
    for (uint32_t i = 0; i < pg->view.set_count; i++) {
        const struct osd_disk_space *member = space_of(pg->osd, pg->view.set[i]);
        if (member->in_flight > member->window && member->window != 0)
            return true;
    }
    return false;
}

int osd_space_confirm(struct osd_write *w)
{
    const struct store_space own = store_space(w->osd->store);
    const bool takes_blocks = w->space.need.blocks != OSD_TIER_NONE;
    const uint32_t bytes = w->stripe != NULL     ? w->stripe->view.rows.count * STORE_BLOCK
                           : w->adoption != NULL ? w->adoption->new_bytes
                                                 : w->block_len;

    /* Other primaries may have filled our disk meanwhile. */
    if ((takes_blocks && own.free_bytes < bytes) ||
        (w->space.need.log != OSD_TIER_NONE && own.log_free_bytes < OSD_OBJECT_RECORD_BYTES))
        return -EBUSY;
    if (takes_blocks && w->own_done == NULL && a_window_is_full(w->pg))
        return -EBUSY;
    return w->space.is_exact ? confirm_exactly(w) : 0;
}

/* ---- Tombstones ---- */

static bool tombstones_fill_a_log(const struct osd_pg *pg)
{
    struct store_status st;

    if (osd_pg_is_read_only(pg) || osd_pg_has_log_space(pg))
        return false;
    store_status(pg->osd->store, &st);
    return st.tombstones * st.log_small_bytes > st.log_bytes / TOMBSTONES_PART;
}

void osd_space_release_tombstones(struct osd_pg *pg)
{
    const bool is_overdue = loop_now(pg->osd->loop) > pg->shrunk_ns + OSD_CATCH_UP_S * NS_PER_S;

    if (!osd_pg_acting(pg) || pg->recovery != NULL || !tombstones_fill_a_log(pg))
        return;
    for (uint32_t i = 0; i < pg->view.stale_count; i++) {
        const struct map_osd *absent = map_osd(pg->osd->map, pg->view.stale[i].osd);
        struct meta_pg_change c;
        if (absent == NULL || osd_pg_in_set(pg, absent->id) ||
            !(is_overdue || space_osd_is_written_off(absent)))
            continue;
        osd_pg_change_fill(pg, META_PG_FORGET_STALE, &c);
        c.set_count = 1;
        c.set[0] = absent->id;
        osd_pg_propose(pg, &c);
        return;
    }
}
