#include "osd/admit.h"

#include <errno.h>

#include "base/mark.h"
#include "base/mutant.h"
#include "net/wire_osd.h"
#include "osd/account.h"
#include "osd/blocks.h"
#include "osd/ec/ec.h"
#include "osd/fence.h"
#include "osd/floor.h"
#include "osd/internal.h"
#include "osd/layers/fold_toll.h"
#include "osd/layers/layers.h"
#include "osd/lease.h"
#include "osd/min_size.h"
#include "osd/object.h"
#include "osd/pg.h"
#include "osd/scrub/unknown.h"
#include "osd/space.h"
#include "osd/trim.h"
#include "osd/wire.h"
#include "osd/write.h"

/*
 * Admission of client requests. Everything that can be checked before a request waits is checked
 * here, in this order (the rules are in docs/design/DESIGN.md, and I7 in README.md):
 *
 *   the request itself     it is well formed
 *   the PG and the client  this OSD is the PG's primary in the request's epoch; the client is known
 *                          and not fenced; the range is within the image, and in this PG (I7)
 *   a retry                a write that was executed, or is in flight, is not begun again (R10)
 *   the image's epoch      it has not ended (R11)
 *   the image              clients may change it. This is not left to gateways
 *   the object             it was not lost with a page of our index (T12 in store/paged)
 *   reads                  every member that is needed has granted a read lease (R7)
 *   writes                 the write changes something, and there is space for it (R13)
 *
 * An admitted write is carried through: it gets a version, and no store may refuse it then. So
 * every reason for which a store could refuse it is checked here.
 */

/* ---- Reads and writes: inline, for a read costs little more than this ---- */

/* A snapshot may be larger than its image, if that was rolled back to an earlier one. */
static bool admit_is_in_snapshot(const struct map *map, const struct wire_osd_io *io,
                                 uint32_t object_size)
{
    const struct map_snapshot *t =
        io->client == 0 && io->seq <= UINT32_MAX ? map_snapshot(map, (uint32_t)io->seq) : NULL;

    return t != NULL && t->image == io->image && io->object <= t->size / object_size;
}

/* The request is for the object in which the image ends, or for a later one. */
static int admit_at_end(const struct map *map, uint64_t revision, const struct wire_osd_io *io,
                        uint64_t size, uint32_t object_size)
{
    const struct map_note *n = map_note(map, io->image);
    const uint64_t tail = n != NULL ? n->tail : 0; /* what a shrink has removed is being deleted */
    const bool may_have_grown = revision > map->revision;

    if (admit_is_in_snapshot(map, io, object_size))
        return 0;
    if (io->object > (tail > size ? tail : size) / object_size)
        return may_have_grown ? -EAGAIN : -EINVAL;
    /* Until we know that it has grown, we would let late zeros wipe this write (fence.c). */
    return tail != 0 && may_have_grown && RULE(map_of_growth) ? -EAGAIN : 0;
}

static inline int admit_image(const struct osd_pg *pg, uint64_t revision, struct wire_osd_io *io)
{
    const struct map *map = pg->osd->map;
    const struct map_image *image = map_image(map, io->image);

    if (image == NULL)
        return io->image > map->image_last ? -EAGAIN : -ENOENT;

    osd_see_layers(io, image);
    const struct map_pool *pool = map_pool(map, image->pool);
    if (pool == NULL || io->len == 0 || io->len > pool->object_size ||
        io->offset > pool->object_size - io->len)
        return -EINVAL;
    if (image->volume == 0 && io->object >= image->size / pool->object_size) {
        const int result = admit_at_end(map, revision, io, image->size, pool->object_size);
        if (result != 0)
            return result;
    }
    return map_pg_of(pool, image, io->object) == pg->id ? 0 : -EINVAL;
}

static inline int admit_client(const struct osd_pg *pg, const struct rpc_request *req,
                               struct wire_osd_io *io)
{
    const struct map *map = pg->osd->map;

    if (!osd_pg_acting(pg) || req->epoch != pg->view.epoch)
        return -EAGAIN;
    /* The map that tells of a client also tells who is fenced since: the earlier life of its node,
     * of which something may still be on its way. */
    if (io->client > map->client_last && RULE(client_check)) {
        MARK(client_is_not_known_yet);
        return -EAGAIN;
    }
    if (io->client != 0 && map_client_is_fenced(map, io->client)) {
        MARK(request_of_a_fenced_client);
        return -EPERM;
    }
    return admit_image(pg, req->revision, io);
}

static inline int admit_look(const struct osd_pg *pg, const struct rpc_request *req,
                             struct wire_osd_io *io)
{
    int result = admit_client(pg, req, io);
    if (result == 0)
        result = osd_fence_check(pg->osd, io);
    if (result == 0 && !osd_leased(pg)) {
        MARK(read_without_a_lease_is_refused);
        result = -EAGAIN;
    }
    return result;
}

int osd_admit_look(const struct osd_pg *pg, const struct rpc_request *req, struct wire_osd_io *io)
{
    return admit_look(pg, req, io);
}

/*
 * Our copy has every write that was answered by a map up to ours. And it has no other: nobody has
 * changed it who knows more than we do.
 */
bool osd_admit_is_near(const struct osd_pg *pg, const struct rpc_request *req)
{
    const struct osd *o = pg->osd;

    MARK_IF(req->revision > o->map->revision, near_copy_is_behind_its_reader);
    MARK_IF(o->revision_heard > o->map->revision, near_copy_is_behind_its_primary);
    return (pg->complete == pg->view.epoch || !RULE(word_for_near_copy)) &&
           (req->revision <= o->map->revision || !RULE(map_of_near_reader)) &&
           (o->revision_heard <= o->map->revision || !RULE(map_of_near_writer));
}

static int admit_near(const struct osd_pg *pg, const struct rpc_request *req,
                      struct wire_osd_io *io)
{
    const struct map_image *image = map_image(pg->osd->map, io->image);

    if (io->client != 0 || io->seq != 0 || io->len > WIRE_NEAR_LEN_MAX)
        return -EINVAL;
    if (image != NULL && image->pen == 0 && RULE(pen_of_near_reader))
        return -EAGAIN; /* many may write, and that has begun no epoch */
    if (!osd_admit_is_near(pg, req))
        return -EAGAIN;
    const int result = admit_image(pg, req->revision, io);
    return result == 0 ? osd_fence_check(pg->osd, io) : result;
}

/* A replica that sends its digest promises nothing else: the reader compares it with the primary's (C27). */
static int admit_digest(const struct osd_pg *pg, const struct rpc_request *req,
                        struct wire_osd_io *io)
{
    if (pg->code.k != 0 || io->client != 0 || io->len > WIRE_NEAR_LEN_MAX)
        return -EINVAL;
    if ((io->flags & (WIRE_OSD_NEAR | WIRE_OSD_LEADS)) != WIRE_OSD_NEAR)
        return osd_admit_look(pg, req, io);
    const int result = admit_image(pg, req->revision, io);
    return result == 0 ? osd_fence_check(pg->osd, io) : result;
}

/* A shard that does not lead promises nothing, so it need not be sure of anything (E17): unless it is asked alone. */
static int admit_rows(const struct osd_pg *pg, const struct rpc_request *req,
                      struct wire_osd_io *io)
{
    if (req->body.len != WIRE_ROWS_SIZE || req->data_len != 0 || pg->code.k == 0)
        return -EINVAL;
    wire_osd_io_get(req->body.base, io);
    if ((io->offset | io->len) % STORE_BLOCK != 0 || (io->flags & WIRE_OSD_DIGEST) != 0)
        return -EINVAL;
    if ((io->flags & WIRE_OSD_LEADS) != 0)
        return osd_admit_look(pg, req, io);
    if ((io->flags & WIRE_OSD_NEAR) != 0)
        return admit_near(pg, req, io);
    const int result = admit_image(pg, req->revision, io);
    return result == 0 ? osd_fence_check(pg->osd, io) : result;
}

int osd_admit_read(const struct osd_pg *pg, const struct rpc_request *req, struct wire_osd_io *io)
{
    if (req->kind == WIRE_OSD_ROWS)
        return admit_rows(pg, req, io);
    if (req->body.len != WIRE_OSD_IO_SIZE || req->data_len != 0)
        return -EINVAL;
    wire_osd_io_get(req->body.base, io);
    if ((io->flags & WIRE_OSD_DIGEST) != 0)
        return admit_digest(pg, req, io);
    if ((io->flags & (WIRE_OSD_NEAR | WIRE_OSD_LEADS)) == WIRE_OSD_NEAR)
        return pg->code.k == 0 ? admit_near(pg, req, io) : -EINVAL;
    return admit_look(pg, req, io);
}

/* A snapshot may add a layer while the request waits, so no layer of the object may be unknown. */
int osd_admit_parked_object(struct osd_pg *pg, const struct rpc_request *req,
                            const struct wire_osd_io *io)
{
    const int result = osd_layers_peek(pg->osd, io, osd_access_of(req, io, pg->code.k != 0));

    if (result == 0 || result == -EAGAIN) /* a new map wants other layers */
        return result;
    return osd_pg_acting(pg) ? osd_pg_meets_unknown(pg, &(struct store_id){io->head, io->object})
                             : -EAGAIN;
}

/* ---- Writes ---- */

static int admit_parse_write(const struct rpc_request *req, struct wire_osd_io *io)
{
    if (req->body.len < WIRE_OSD_IO_SIZE)
        return -EINVAL;
    wire_osd_io_get(req->body.base, io);
    if (io->client == 0 || io->seq >= STORE_SEQ_MAX || io->len == 0 || io->len > STORE_OBJECT_MAX ||
        io->offset > STORE_OBJECT_MAX - io->len)
        return -EINVAL;
    if (req->kind == WIRE_OSD_ZERO)
        return req->body.len == WIRE_OSD_IO_SIZE && req->data_len == 0 ? 0 : -EINVAL;

    uint32_t pieces = wire_pieces(io->offset, io->len);
    return req->body.len == WIRE_OSD_IO_SIZE + 4 * pieces && req->data_len == io->len ? 0 : -EINVAL;
}

/* The first of a retry that is in flight answers it; of several retries, the newest one. */
static bool admit_joins_its_first(struct osd_pg *pg, struct rpc_request *req,
                                  const struct wire_osd_io *io)
{
    list_for_each (pos, &pg->writes) {
        struct osd_write *w = container_of(pos, struct osd_write, link);
        if (w->io.client != io->client || w->io.seq != io->seq || MUTANT(retry_in_flight_unseen))
            continue;
        MARK(retry_finds_its_first_in_flight);
        const struct osd_charge charge = {.requests = 1, .bytes = req->data_len};
        if (w->retry != NULL) {
            rpc_reply_status(w->retry, -EAGAIN);
        } else if (!osd_account_charge(pg, &w->charge, charge, false)) {
            rpc_reply_status(req, -EAGAIN); /* -EBUSY would say that it is not executed */
            return true;
        }
        w->retry = req;
        return true;
    }
    return false;
}

/* Was it executed? Below the client's floor nobody knows any more, and the client does not ask. */
static bool admit_finds_its_record(struct osd_pg *pg, const struct wire_osd_io *io)
{
    uint64_t version;

    if (MUTANT(no_dedup) ||
        !store_dedup_find(pg->osd->store, pg->id, io->client, io->seq, &version))
        return false;
    MARK(retry_finds_its_record);
    if (!osd_pg_is_read_only(pg))
        PROBE(retry_is_answered, (&(const struct osd_retry){pg, {io->head, io->object}, version}));
    return true;
}

static bool admit_is_outside_the_window(struct osd_pg *pg, const struct wire_osd_io *io)
{
    uint64_t floor = osd_floor(pg->osd, pg->id, io->client, io->floor);

    if ((io->seq >= floor && io->seq < io->floor + WIRE_OSD_WINDOW) || MUTANT(floor_unchecked))
        return false;
    MARK(retry_below_the_floor);
    return true;
}

/* Zeros where there was nothing, answered without a record. */
static bool admit_was_nothing(struct osd_pg *pg, const struct rpc_request *req,
                              const struct wire_osd_io *io)
{
    if (req->kind != WIRE_OSD_ZERO || !osd_was_nothing(pg->osd, pg->id, io->client, io->seq))
        return false;
    MARK(retry_of_what_was_nothing);
    return true;
}

/* There is nothing to do. */
static int admit_answers(struct rpc_request *req)
{
    rpc_reply_status(req, 0);
    return 1;
}

/* R10: a request that comes again is executed once. 1: it is answered, or its first will do it. */
static int admit_once(struct osd_pg *pg, struct rpc_request *req, const struct wire_osd_io *io)
{
    if (admit_joins_its_first(pg, req, io))
        return 1;
    if (osd_toll_takes_retry(pg, req, io))
        return 1;
    if (admit_finds_its_record(pg,
                               io)) /* it cannot be refused any more, nor acknowledged by too few */
        return osd_pg_is_read_only(pg) ? -EAGAIN : admit_answers(req);
    if (admit_is_outside_the_window(pg, io))
        return -ECANCELED;
    const int refusal = osd_refusal_of(pg->osd, pg->id, io);
    if (refusal != 0)
        return refusal;
    return admit_was_nothing(pg, req, io) ? admit_answers(req) : 0;
}

/* There is no data that zeros would take away: only holes, and zeros that hide something. */
static bool admit_is_zeroed(struct osd *o, const struct store_id *id, const struct wire_osd_io *io)
{
    const uint32_t first = io->offset / STORE_BLOCK;
    uint64_t data[STORE_BLOCKS_MAX / 64];

    osd_layers_show(o, id, data);
    for (uint32_t b = first; b < first + wire_pieces(io->offset, io->len); b++) {
        if (osd_has_block(data, b))
            return false;
    }
    return true;
}

/*
 * Zeros where there is nothing: done. Otherwise discards of a whole new image would leave a record
 * of each of its objects. It is a look at what is there, and so needs leases as a read does (R7).
 */
static bool admit_is_nothing(struct osd_pg *pg, const struct rpc_request *req,
                             const struct wire_osd_io *io)
{
    struct osd *o = pg->osd;
    struct store_id id = osd_head_id(o, io);

    if (req->kind != WIRE_OSD_ZERO)
        return false;
    if (osd_object_find(o, &id) != NULL || !admit_is_zeroed(o, &id, io) ||
        (!osd_leased(pg) && RULE(lease_for_nothing)))
        return false;
    MARK(zeros_where_nothing_is);
    osd_note_nothing(o, pg->id, io->client, io->seq);
    return true;
}

/* A client that trims is content with what costs nothing. One that writes wants to keep it. */
static bool admit_trims_later(struct osd_pg *pg, const struct rpc_request *req,
                              struct wire_osd_io *io)
{
    if (req->kind == WIRE_OSD_WRITE && pg->osd->has_trims)
        osd_trim_end(pg, io);
    if (req->kind != WIRE_OSD_ZERO || (io->flags & WIRE_OSD_TRIM) == 0 || !osd_io_is_partial(io) ||
        !osd_trim_note(pg, io))
        return false;
    osd_note_nothing(pg->osd, pg->id, io->client, io->seq);
    return true;
}

/*
 * Records of requests that may come again are kept with the object, until their clients' floors
 * pass them. So many fit one object, on each member and in one message: what would be one more
 * waits, before it has a version.
 */
static bool admit_fits_its_record(struct osd *o, const struct wire_osd_io *io)
{
    struct store_id id = osd_head_id(o, io);
    struct store_object object;

    if (!osd_look(o, &id, &object) || object.dedups < OSD_DEDUPS_LIMIT)
        return true;
    /* No record of its client goes before this write is done. */
    return io->seq == io->floor && object.dedups + o->writes_pool.used < OSD_DEDUPS_MAX;
}

static int admit_room(struct osd_pg *pg, const struct rpc_request *req,
                      const struct wire_osd_io *io, struct osd_space_grant *space)
{
    int result = osd_space_admit(pg, req, io, space);

    if (result == 0 && (!admit_fits_its_record(pg->osd, io) || !osd_pg_has_versions(pg)))
        result = -EBUSY;
    MARK_IF(result == -ENOSPC, write_finds_no_room);
    MARK_IF(result == -EBUSY, write_waits_for_room_for_its_record);
    return result;
}

/* A trim that had to hide something, or to write parity, and finds no room for that. */
static bool admit_drops_trim(struct osd_pg *pg, const struct rpc_request *req,
                             const struct wire_osd_io *io)
{
    struct store_id id = osd_head_id(pg->osd, io);

    if (req->kind != WIRE_OSD_ZERO || (io->flags & WIRE_OSD_TRIM) == 0 ||
        (pg->code.k == 0 && !osd_layers_have(pg->osd, &id, io)))
        return false;
    osd_note_nothing(pg->osd, pg->id, io->client, io->seq);
    return true;
}

int osd_admit_write(struct osd_pg *pg, struct rpc_request *req, struct wire_osd_io *io,
                    struct osd_space_grant *space)
{
    int result = admit_parse_write(req, io);

    if (result == 0)
        result = admit_client(pg, req, io);
    if (result == 0 && osd_admit_is_held(pg, io)) /* also a retry, whose record may yet go */
        result = -EAGAIN;
    if (result == 0 && MUTANT(epoch_before_dedup))
        result = osd_fence_check(pg->osd, io);
    if (result == 0)
        result = admit_once(pg, req, io);
    if (result == 0)
        result = osd_fence_check(pg->osd, io);
    if (result == 0 && io->is_read_only)
        result = -EROFS;
    if (result == 0)
        result = osd_admit_object(pg, req, io);
    if (result == 0 && admit_is_nothing(pg, req, io))
        result = admit_answers(req);
    if (result == 0 && admit_trims_later(pg, req, io))
        result = admit_answers(req);
    /* What is inside waits for the end of the snapshot; so many find no room for that. */
    if (result == 0 && io->is_held && RULE(snapshot_holds_writes))
        result = -EBUSY;
    if (result == 0)
        result = admit_room(pg, req, io, space);
    if (result == -ENOSPC && admit_drops_trim(pg, req, io))
        result = admit_answers(req);
    if (result == -ENOSPC || result == -ENODATA)
        osd_note_refusal(pg->osd, pg->id, io, result);
    return result;
}
