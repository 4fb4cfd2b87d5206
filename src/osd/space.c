/* Whether a PG has space for a write (R13). */

#include "osd/ec/shards.h"

#include <errno.h>

#include "osd/ec/ec.h"
#include "osd/layers/layers.h"

static bool pool_is_over_quota(const struct osd_pg *pg)
{
    for (uint32_t i = 0; i < pg->osd->over_count; i++) {
        const struct osd_over *over = &pg->osd->over[i];
        if (over->pool != pg->id >> 32)
            continue;
        const struct map_pool *pool = map_pool(pg->osd->map, over->pool);
        return pool != NULL && pool->quota != 0 && over->stored >= pool->quota;
    }
    return false;
}

bool osd_pg_has_room(const struct osd_pg *pg, enum osd_room what)
{
    if (osd_pg_is_read_only(pg))
        return false;
    if (what == OSD_ROOM_NEW && pool_is_over_quota(pg)) {
        MARK(write_meets_a_quota);
        return false;
    }
    for (uint32_t i = 0; i < pg->leases_count; i++) {
        const struct osd_lease *l = &pg->leases[i]; /* of who has left, too */
        bool lacks = what == OSD_ROOM_RESERVE ? l->tight : l->full;
        if (lacks && (osd_pg_in_set(pg, l->osd) || l->osd == pg->pending_add))
            return false;
    }
    return osd_has_room(pg->osd, what);
}

bool osd_pg_room_is_unknown(const struct osd_pg *pg, uint64_t writer_revision)
{
    if (pool_is_over_quota(pg))
        return writer_revision > pg->osd->map->revision;
    return !osd_leased(pg) && osd_has_room(pg->osd, OSD_ROOM_NEW);
}

uint32_t osd_blocks_there(const struct store_object *object, const struct wire_osd_io *io)
{
    uint32_t first = io->offset / STORE_BLOCK, there = 0;

    for (uint32_t b = first; b < first + wire_pieces(io->offset, io->len); b++)
        there += osd_has_block(object->present, b);
    return there;
}

/* Before the write's turn: another one may yet change it. */
static uint32_t admit_blocks_now(struct osd *o, const struct wire_osd_io *io)
{
    struct store_id id = osd_head_id(o, io);
    struct store_object object;

    return osd_look(o, &id, &object) ? osd_blocks_there(&object, io) : 0;
}

/*
 * Zeros of whole blocks give room back: two blocks pay for the record of the request, and our store
 * takes it however full it is. That only holds if the blocks are still there at its turn: behind
 * others on the object it asks for room for its record, and comes again if there is none. So it
 * does if nothing is there, and admit_is_nothing() could not say so yet.
 */
static int admit_zeros_of_blocks(struct osd *o, const struct wire_osd_io *io, uint32_t there)
{
    struct store_id id = osd_head_id(o, io);
    bool alone = osd_object_find(o, &id) == NULL;

    if (there == 0)
        return -EBUSY;
    if ((there > 1 && alone) || osd_has_room(o, OSD_ROOM_FREES))
        return 0;
    return there > 1 ? -EBUSY : -ENOSPC;
}

/* Blocks with slots that data can take the place of. */
static uint32_t admit_slots_now(struct osd *o, const struct store_id *id,
                                const struct wire_osd_io *io)
{
    uint32_t first = io->offset / STORE_BLOCK, slots = 0, crc;

    for (uint32_t b = first; b < first + wire_pieces(io->offset, io->len); b++)
        slots += store_block_crc(o->store, id, b, &crc) && osd_takes_slot(id, false, b, crc);
    return slots;
}

/* They take room in the log alone, and no quota holds them up: their client may be about to free some.
 * Where they take the place of blocks, they take none. */
bool osd_has_room_to_cover(struct osd_pg *pg, const struct store_id *id,
                           const struct wire_osd_io *io)
{
    bool reserve = (io->flags & WIRE_OSD_RESERVE) != 0;
    struct store_object object;

    if (osd_pg_has_room(pg, OSD_ROOM_RESERVE) && (reserve || osd_has_room(pg->osd, OSD_ROOM_COVER)))
        return true;
    return osd_look(pg->osd, id, &object) &&
           osd_blocks_there(&object, io) == wire_pieces(io->offset, io->len) &&
           osd_has_room(pg->osd, OSD_ROOM_IN_PLACE);
}

/* A trim that frees nothing now, and would only hide what a layer below has. Guests trim all of their
 * clones, and each would take as much of the log as if it was written whole. */
static bool admit_is_costly_trim(const struct osd_pg *pg, const struct wire_osd_io *io)
{
    struct osd *o = pg->osd;

    if ((io->flags & (WIRE_OSD_TRIM | WIRE_OSD_RESERVE)) != WIRE_OSD_TRIM ||
        osd_has_room(o, OSD_ROOM_SPARE))
        return false;
    struct store_id id = osd_head_id(o, io);
    /* One shard does not know which blocks of the others have slots. */
    return osd_layers_have(o, &id, io) &&
           (pg->code.k != 0 ? admit_blocks_now(o, io) : admit_slots_now(o, &id, io)) == 0;
}

/* Shards keep what is overwritten until W has passed (E4), so all take of their reserve for a moment. So
 * do zeros, unless they make holes of whole rows, or leave nothing of the object. */
static int admit_shards(struct osd_pg *pg, const struct rpc_request *req,
                        const struct wire_osd_io *io)
{
    struct osd *o = pg->osd;
    const struct store_id id = osd_head_id(o, io);
    const bool is_zeros = req->kind == WIRE_OSD_ZERO;
    const bool is_there = admit_blocks_now(o, io) == wire_pieces(io->offset, io->len);

    /* The rest of the row would be copied from below, and stay. */
    if (is_zeros && !is_there && osd_layers_have(o, &id, io) && !osd_stripe_is_of_rows(pg, io))
        return -ENOSPC;
    if (osd_pg_has_room(pg, OSD_ROOM_RESERVE) && (is_zeros || is_there))
        return 0;
    if (!is_zeros || osd_layers_have(o, &id, io) || !osd_stripe_only_frees(pg, &id, io))
        return -ENOSPC;
    if (osd_object_find(o, &id) != NULL) /* by its turn the object may be another */
        return -EBUSY;
    return osd_has_room(o, OSD_ROOM_FREES) ? 0 : -ENOSPC;
}

/* There is room for new data everywhere, or what is kept for this one; or it takes the place of
 * what is there already, and our own store has room for that; or it gives room back. */
int osd_space_admit(struct osd_pg *pg, const struct rpc_request *req, const struct wire_osd_io *io)
{
    bool reserve = (io->flags & WIRE_OSD_RESERVE) != 0;

    if (req->kind == WIRE_OSD_ZERO && admit_is_costly_trim(pg, io))
        return -ENOSPC;
    if (osd_pg_has_room(pg, reserve ? OSD_ROOM_RESERVE : OSD_ROOM_NEW) || MUTANT(room_not_asked))
        return 0;
    if (osd_pg_is_read_only(pg))
        return -ENOSPC;
    if (pg->code.k != 0)
        return admit_shards(pg, req, io);
    struct store_id id = osd_head_id(pg->osd, io);
    if (req->kind == WIRE_OSD_ZERO && !osd_io_is_partial(io)) {
        if (osd_layers_have(pg->osd, &id, io))
            return osd_has_room_to_cover(pg, &id, io) ? 0 : -ENOSPC;
        return admit_zeros_of_blocks(pg->osd, io, admit_blocks_now(pg->osd, io));
    }
    bool in_place = admit_slots_now(pg->osd, &id, io) == wire_pieces(io->offset, io->len);
    return in_place && osd_has_room(pg->osd, OSD_ROOM_IN_PLACE) ? 0 : -ENOSPC;
}
