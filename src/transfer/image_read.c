/* Reads an image in order: asks the OSDs which extents have data or have changed, and reads only
 * those, through a ring of pieces. image_io.h declares these functions. */

#include <stdlib.h>

#include "base/pool.h"
#include "transfer/image_io.h"

static int read_run(struct image_ring *r, const struct client_extent *run, struct problem *p)
{
    uint64_t len;

    for (uint64_t at = 0; at < run->len; at += len) {
        struct image_piece *piece = image_ring_take(r, p);
        if (piece == NULL)
            return -1;
        len = run->len - at;
        if (run->has_data && len > IMAGE_PIECE)
            len = IMAGE_PIECE;
        image_ring_start(r, piece, run->has_data ? CLIENT_READ : 0, run->offset + at, len);
    }
    return 0;
}

/* Reads a run, rounded outwards to multiples of r->grain. A grain that is only partly a hole is
 * read as data. Each grain is passed on once, even if several runs touch it. */
static int read_grains(struct image_ring *r, const struct client_extent *run, struct problem *p)
{
    const uint64_t grain = r->grain, size = client_handle_size(r->handle);
    const uint64_t first = run->offset, last = run->offset + run->len;
    const uint64_t inner = (first + grain - 1) / grain * grain, inner_end = last / grain * grain;
    const uint64_t outer_end = (last + grain - 1) / grain * grain;
    const bool has_hole = !run->has_data && inner < inner_end;
    const uint64_t ends[] = {has_hole ? inner : 0, has_hole ? inner_end : 0,
                             size != 0 && size < outer_end ? size : outer_end};

    if (r->grain_file != r->file || r->grain_end < first / grain * grain)
        r->grain_end = first / grain * grain;
    r->grain_file = r->file;
    for (size_t i = 0; i < COUNT_OF(ends); i++) {
        if (ends[i] <= r->grain_end)
            continue;
        const struct client_extent part = {
            .offset = r->grain_end, .len = ends[i] - r->grain_end, .has_data = i != 1};
        r->grain_end = ends[i];
        if (read_run(r, &part, p) < 0)
            return -1;
    }
    return 0;
}

/* Asks the OSDs which extents from `at` on have data, and which have changed. `left` is the
 * distance to the end of the caller's range. The caller frees op->buf. */
static int query_extents(struct image_io *io, struct client_handle *h, uint64_t file, uint64_t at,
                         uint64_t left, bool only_changed, uint32_t since, struct client_op *op,
                         struct problem *p)
{
    *op = (struct client_op){
        .kind = CLIENT_EXTENTS,
        .handle = h,
        .file = file,
        .offset = at,
        .len = left < CLIENT_EXTENTS_MAX ? left : CLIENT_EXTENTS_MAX,
        .reach = left,
        .since = since,
        .only_changes = only_changed,
    };
    op->buf = mem_alloc_aligned(client_extents_size(h, at, op->len), IMAGE_BLOCK);
    return image_io_do(io, op, p);
}

static int read_range(struct image_ring *r, const struct client_op *extents, bool only_changed,
                      struct problem *p)
{
    const uint64_t end = extents->offset + extents->len;

    for (uint64_t at = extents->offset; at < end;) {
        const struct client_extent run = client_extents_next(extents, at);
        if ((!only_changed || run.has_changed) &&
            (r->grain != 0 ? read_grains(r, &run, p) : read_run(r, &run, p)) < 0)
            return -1;
        at += run.len;
    }
    return 0;
}

int image_read(struct image_ring *r, bool only_changed, uint32_t since, struct problem *p)
{
    return image_read_from(r, 0, only_changed, since, p);
}

int image_read_from(struct image_ring *r, uint64_t offset, bool only_changed, uint32_t since,
                    struct problem *p)
{
    return image_read_range(r, offset, client_handle_size(r->handle), only_changed, since, p) < 0
               ? -1
               : image_ring_drain(r, p);
}

int image_read_range(struct image_ring *r, uint64_t offset, uint64_t end, bool only_changed,
                     uint32_t since, struct problem *p)
{
    struct client_op op;
    int result = 0;

    for (uint64_t at = offset; at < end && result == 0; at += op.len) {
        result =
            query_extents(r->io, r->handle, r->file, at, end - at, only_changed, since, &op, p);
        if (result == 0)
            result = read_range(r, &op, only_changed, p);
        free(op.buf);
    }
    return result;
}

/* Without `since`, data that was discarded after a snapshot counts as changed, but is not there. */
static bool range_has_changed(const struct client_op *extents)
{
    const uint64_t end = extents->offset + extents->len;

    for (uint64_t at = extents->offset; at < end;) {
        const struct client_extent run = client_extents_next(extents, at);
        if (extents->since != 0 ? run.has_changed : run.has_data)
            return true;
        at += run.len;
    }
    return false;
}

int image_has_changed(struct image_io *io, struct client_handle *h, uint32_t since, bool *out,
                      struct problem *p)
{
    const uint64_t size = client_handle_size(h);
    struct client_op op;
    int result = 0;

    *out = false;
    for (uint64_t at = 0; at < size && result == 0 && !*out; at += op.len) {
        result = query_extents(io, h, 0, at, size - at, since != 0, since, &op, p);
        *out = result == 0 && range_has_changed(&op);
        free(op.buf);
    }
    return result;
}

static int digest_piece(void *arg, struct image_piece *piece, struct problem *p)
{
    (void)p;
    digest_add(arg, piece->op.kind == CLIENT_READ ? piece->buf : NULL, piece->op.len);
    image_io_progress(piece->io, piece->op.offset);
    return 0;
}

int image_digest_snapshot(struct image_ring *r, struct image_io *io,
                          const struct client_handle *image, uint32_t snapshot, struct digest *out,
                          struct problem *p)
{
    const char *what = io->what;
    const uint64_t moved = io->moved;
    struct client_handle *h;

    if (client_moment_open(io->way.net.client, client_handle_id(image), snapshot, &h) != 0)
        return problem_set(p, PROBLEM_FAILED, "deleted", "the snapshot was deleted meanwhile");
    *out = (struct digest){0};
    image_ring_open(r, io, h);
    r->retire = digest_piece;
    r->arg = out;
    io->what = "checksummed";
    const int result = image_read(r, false, 0, p);
    /* The checksum pass does not count in the transfer's figures. */
    io->what = what;
    io->moved = moved;
    io->begun_ns = loop_now(io->loop);
    return result;
}
