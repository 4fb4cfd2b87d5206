/*
 * `skerry image copy`: writes each piece to the new image as soon as it has been read, with many
 * pieces in flight.
 *
 * With --snapshots, it copies the snapshots in order, each as its changes since the one before, and
 * takes a snapshot of the same name and lineage on the destination after each.
 */

#include "transfer/image_io.h"

#include <string.h>

#include "meta/copy.h"
#include "meta/lineage.h"
#include "transfer/image_source.h"

struct copy {
    struct image_io io;
    struct image_source source;
    struct image_ring from, to;
    struct image_new new;
    bool is_new;
    uint64_t size;
    uint32_t since; /* the snapshot that was copied last; 0: none yet */
};

static int put_run(struct image_ring *to, bool is_empty, uint64_t offset, const uint8_t *data,
                   uint64_t len, struct problem *p)
{
    if (data == NULL && is_empty)
        return 0;
    struct image_piece *piece = image_ring_take(to, p);
    if (piece == NULL)
        return -1;
    if (data != NULL)
        memcpy(piece->buf, data, (size_t)len);
    image_ring_start(to, piece, data != NULL ? CLIENT_WRITE : CLIENT_ZERO, offset, len);
    return 0;
}

int image_copy_piece(struct image_ring *to, const struct image_piece *piece, bool is_empty,
                     struct problem *p)
{
    const struct client_op *op = &piece->op;

    image_io_progress(to->io, to->io->total != 0 ? op->offset : to->io->moved / 2);
    to->file = op->file;
    if (op->kind != CLIENT_READ)
        return put_run(to, is_empty, op->offset, NULL, op->len, p);
    for (size_t at = 0; at < op->len;) {
        bool is_zero;
        const size_t len = image_run(piece->buf + at, op->len - at, &is_zero);
        if (put_run(to, is_empty, op->offset + at, is_zero ? NULL : piece->buf + at, len, p) < 0)
            return -1;
        at += len;
    }
    return 0;
}

static int on_read(void *arg, struct image_piece *piece, struct problem *p)
{
    struct copy *k = arg;

    return image_copy_piece(&k->to, piece, k->since == 0, p);
}

static int create(struct copy *k, uint64_t size, struct problem *p)
{
    struct client_handle *to;

    image_new_set_source(&k->new, client_map(k->io.way.net.client),
                         client_handle_id(k->source.handle));
    if (image_new_create(&k->new, &k->io, k->io.transfer->to, size, p) < 0)
        return -1;
    k->is_new = true;
    k->size = size;
    if (image_new_open(&k->new, &k->io, &to, p) < 0)
        return -1;
    image_ring_open(&k->to, &k->io, to);
    return 0;
}

int image_copy_cannot_shrink(struct problem *p)
{
    problem_set(p, PROBLEM_FAILED, "smaller", "the image became smaller between two snapshots");
    problem_why(p, "a copy can only grow from one snapshot to the next");
    problem_action(p, "copy it without --snapshots");
    return -1;
}

static int grow(struct copy *k, uint64_t size, struct problem *p)
{
    if (size == k->size)
        return 0;
    if (size < k->size)
        return image_copy_cannot_shrink(p);
    k->size = size;
    return image_new_check(&k->new, k->io.transfer, p) < 0 ||
                   image_new_grow(k->io.transfer, k->new.temp_name, size, p) < 0
               ? -1
               : image_io_await_size(&k->io, k->to.handle, size, p);
}

/* Creates the new image, or grows it, for the next point in time that it gets. */
static int prepare(struct copy *k, uint64_t size, struct problem *p)
{
    k->io.total = size;
    return k->is_new ? grow(k, size, p) : create(k, size, p);
}

/* Copies what has changed in a snapshot since k->since, and gives the new image its twin. */
static int copy_snapshot(struct copy *k, const struct map_snapshot *s, struct problem *p)
{
    const struct transfer *t = k->io.transfer;

    if (client_moment_open(k->io.way.net.client, s->image, s->id, &k->from.handle) != 0)
        return problem_set(p, PROBLEM_FAILED, "deleted", "the image was deleted meanwhile");
    if (prepare(k, s->size, p) < 0 || image_read(&k->from, true, k->since, p) < 0 ||
        image_ring_drain(&k->to, p) < 0 || image_new_check(&k->new, t, p) < 0 ||
        image_new_snapshot(t, k->new.temp_name, s->name, p) < 0 || image_io_look(&k->io, p) < 0)
        return -1;
    k->since = s->id;
    return image_new_inherit(&k->io, k->to.handle, s->name,
                             lineage_of(client_map(k->io.way.net.client), s), s->has_known_origin,
                             p);
}

/* Copies the image's snapshots in order, up to and including `last`. */
static int copy_snapshots(struct copy *k, uint32_t last, struct problem *p)
{
    for (;;) {
        const struct map_snapshot *next = copy_next_snapshot(
            client_map(k->io.way.net.client), client_handle_id(k->source.handle), k->since, last);
        if (next == NULL)
            return 0;
        const struct map_snapshot s = *next; /* the map may be freed during a wait */
        if (copy_snapshot(k, &s, p) < 0)
            return -1;
    }
}

static int copy_all(struct copy *k, struct problem *p)
{
    const uint32_t last = client_handle_snapshot(k->source.handle);

    if (k->io.transfer->with_snapshots && copy_snapshots(k, last != 0 ? last : UINT32_MAX, p) < 0)
        return -1;
    if (last != 0 && k->since == last)
        return 0;
    if (prepare(k, client_handle_size(k->source.handle), p) < 0 ||
        image_source_read(&k->source, &k->from, true, k->since, p) < 0)
        return -1;
    return image_ring_drain(&k->to, p);
}

/* ---- The command ---- */

static int copy_image(struct copy *k, const struct transfer *t, struct problem *p)
{
    if (image_io_open(&k->io, t, "copied", p) < 0 ||
        image_source_open(&k->source, &k->io, t->from, p) < 0)
        return -1;
    image_ring_open(&k->from, &k->io, NULL);
    k->from.retire = on_read;
    k->from.arg = k;
    if (copy_all(k, p) < 0 || image_ring_check_no_loss(&k->to, p) < 0)
        return -1;
    k->is_new = false;
    image_io_progress_end(&k->io);
    return image_new_finish(&k->new, t, p);
}

int image_copy(const struct transfer *t, struct transfer_result *out, struct problem *p)
{
    struct copy k = {0};

    int result = copy_image(&k, t, p);
    image_io_close(&k.io);
    image_ring_close(&k.from);
    image_ring_close(&k.to);
    if (result < 0) {
        if (k.is_new)
            image_new_drop(&k.new, t, p);
        return -1;
    }
    out->size = k.size;
    return 0;
}
