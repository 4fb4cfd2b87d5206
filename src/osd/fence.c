#include "osd/fence.h"

#include <errno.h>

#include "base/mark.h"
#include "base/mutant.h"
#include "net/wire_osd.h"
#include "osd/internal.h"
#include "osd/layers/layers.h"
#include "osd/pen.h"
#include "osd/pg.h"
#include "osd/write.h"

/*
 * R11: what was begun under an older epoch of an image is refused.
 *
 * A client that fences an image gives it a new epoch through Raft. Then it asks every OSD that
 * serves a PG of the image (osd_fence_handle()), until each has confirmed two things: its state
 * knows the new epoch, so that nothing older gets a version from now on; and nothing older that has
 * one is in flight. A deposed primary may confirm that too and is right: its successor serves only
 * by a state that is newer still (R6d). Of a block device's epoch it says nothing for a moment if it
 * has promised that the pen stays (pen.c).
 *
 * An operation is checked when it arrives and again when it leaves a queue, just before it gets a
 * version or is read. A retry is looked up first (R10). So "refused" means that the operation was
 * not executed and never will be.
 *
 * The question is also asked before a snapshot is taken (layers.c): until then, nothing of the image
 * gets a version at all.
 *
 * The same is true of a fenced client: one whose node was restarted, or that is no longer
 * registered.
 */

/* Zeros from a node that has lost the job (volume/cut.c) must not hit an image that has grown again. */
static int fence_check_tail(const struct map *map, const struct map_image *image,
                            const struct wire_osd_io *io)
{
    const struct map_note *note = map_note(map, image->id);
    const struct map_pool *pool = map_pool(map, image->pool);
    const bool is_in_tail = note != NULL && note->tail != 0 && pool != NULL &&
                            io->object * pool->object_size + io->offset >= image->size;

    return is_in_tail || !RULE(tail_check) ? 0 : -EINVAL;
}

int osd_fence_check(const struct osd *o, const struct wire_osd_io *io)
{
    const struct map_image *image = map_image(o->map, io->image);

    if (image == NULL)
        return -ENOENT;
    if (io->client == 0 && io->seq != 0) /* of a snapshot: that does not change */
        return 0;
    if (io->image_epoch < image->epoch && RULE(image_epoch)) {
        MARK(operation_of_an_older_image_epoch);
        return -EKEYREVOKED;
    }
    if (io->image_epoch > image->epoch) {
        MARK(image_epoch_is_not_known_yet);
        return -EAGAIN;
    }
    return (io->flags & WIRE_OSD_TAIL) != 0 ? fence_check_tail(o->map, image, io) : 0;
}

/* Which layer is written to, and whether a snapshot is being taken, changes while a request waits. */
static void see_layers_again(struct wire_osd_io *io, const struct map_image *image)
{
    const struct wire_osd_io then = *io;

    osd_see_layers(io, image);
    if (MUTANT(layer_on_arrival))
        io->head = then.head;
    if (MUTANT(snapshot_on_arrival))
        io->is_held = then.is_held;
}

int osd_fence_check_again(const struct osd_pg *pg, const struct rpc_request *req,
                          struct wire_osd_io *io, uint64_t *revision)
{
    const struct osd *o = pg->osd;

    if (*revision == o->map->revision || MUTANT(epoch_on_arrival))
        return 0;
    *revision = o->map->revision;
    const struct map_image *image = map_image(o->map, io->image);
    if (image != NULL)
        see_layers_again(io, image);
    int result = osd_fence_check(o, io);
    MARK_IF(result == -EKEYREVOKED, operation_is_fenced_in_the_queue);
    if (io->client != 0 && map_client_is_fenced(o->map, io->client)) {
        MARK(client_is_fenced_in_the_queue);
        result = -EPERM;
    }
    if (result == 0 && RULE(pin_of_new_layers) &&
        osd_layers_peek(o, io, osd_access_of(req, io, pg->code.k != 0)) != 0)
        result = -EAGAIN; /* its retry is parked */
    return result;
}

static bool fence_is_done(const struct osd_pg *pg, const struct wire_osd_fence *f,
                          const struct map_image *image)
{
    if (!osd_pg_acting(pg) || (f->attempt == 0 && osd_pen_stays(pg, image)))
        return false;
    if (MUTANT(fence_passes_writes))
        return true;
    list_for_each (pos, &pg->writes) {
        const struct osd_write *w = container_of(pos, struct osd_write, link);
        if (w->version != 0 && w->io.image == f->image &&
            (w->io.image_epoch < f->image_epoch ||
             (f->attempt != 0 && RULE(snapshot_waits_for_writes)))) {
            MARK(fence_waits_for_a_write);
            return false;
        }
    }
    return true;
}

/* The question is whether a layer that is being flattened still lacks anything (layers/flatten.c). */
static void fence_answer_flatten(struct osd *o, struct rpc_request *req,
                                 const struct wire_osd_fence *f, uint32_t pool)
{
    uint8_t bits[WIRE_FENCE_PGS_MAX / 8] = {0};
    const struct map_pool *p = map_pool(o->map, pool);

    /* In place of an epoch it says how many PGs it asks about: one may have been split since. */
    if (p == NULL || p->pg_count != (f->image_epoch & ~(uint32_t)WIRE_FENCE_FLATTENS)) {
        rpc_reply_status(req, -EAGAIN);
        return;
    }
    for (uint32_t i = 0; i < f->count; i++) {
        const struct osd_pg *pg = osd_pg_find(o, (uint64_t)pool << 32 | (f->first + i));
        if (pg != NULL && osd_pg_has_flattened(pg, f->attempt))
            bits[i / 8] |= (uint8_t)(1u << (i % 8));
    }
    req->status = 0;
    req->reply_body = (struct slice){bits, (f->count + 7) / 8};
    rpc_reply(req);
}

static bool is_about_flatten(const struct osd *o, const struct wire_osd_fence *f)
{
    const struct map_layer *l = f->attempt != 0 ? map_layer(o->map, f->attempt) : NULL;

    return (f->image_epoch & WIRE_FENCE_FLATTENS) != 0 && l != NULL && l->flattens != 0;
}

void osd_fence_handle(struct osd *o, struct rpc_request *req)
{
    struct wire_osd_fence f;
    uint8_t bits[WIRE_FENCE_PGS_MAX / 8] = {0};

    if (req->body.len != WIRE_FENCE_SIZE || req->data_len != 0) {
        rpc_reply_status(req, -EINVAL);
        return;
    }
    wire_osd_fence_get(req->body.base, &f);
    const struct map_image *image = map_image(o->map, f.image);
    if (f.count == 0 || f.count > WIRE_FENCE_PGS_MAX) {
        rpc_reply_status(req, -EINVAL);
        return;
    }
    if (image == NULL) {
        rpc_reply_status(req, osd_image_is_gone(o, f.image) ? -ENOENT : -EAGAIN);
        return;
    }
    if (is_about_flatten(o, &f)) {
        fence_answer_flatten(o, req, &f, image->pool);
        return;
    }
    bool is_known = f.attempt != 0 ? image->pending == f.attempt || MUTANT(attempt_unchecked)
                                   : image->epoch >= f.image_epoch;
    if (!is_known && RULE(fence_by_new_state)) {
        MARK(fence_comes_before_the_map);
        rpc_reply_status(req, -EAGAIN);
        return;
    }
    for (uint32_t i = 0; i < f.count; i++) {
        uint64_t number = (uint64_t)f.first + i;
        struct osd_pg *pg = osd_pg_find(o, (uint64_t)image->pool << 32 | number);
        if (number <= UINT32_MAX && pg != NULL && fence_is_done(pg, &f, image))
            bits[i / 8] |= (uint8_t)(1u << (i % 8));
    }
    req->status = 0;
    req->reply_body = (struct slice){bits, (f.count + 7) / 8}; /* so short, it is copied */
    rpc_reply(req);
}
