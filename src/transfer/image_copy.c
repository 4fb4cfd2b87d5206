/*
 * `skerry image copy`: writes each piece to the new image as soon as it has been read, with many
 * pieces in flight.
 *
 * With --snapshots, it copies the snapshots in order, each as its changes since the one before, and
 * takes a snapshot of the same name on the destination after each.
 */

#include "transfer/image_io.h"

#include <stdio.h>
#include <string.h>

#include "base/text.h"
#include "meta/copy.h"

struct copy {
    struct image_io io;
    struct image_ring from, to;
    struct image_new new;
    bool is_new;
    uint64_t source; /* the source image's ID; 0: not known yet */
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

/* Opens the source by name. A name can pass to another image at any time, so each later call checks
 * the image's ID. */
static int find_source(struct copy *k, const char *name, struct client_handle **out,
                       struct problem *p)
{
    if (image_io_find(&k->io, name, out, p) < 0 ||
        (k->source == 0 && image_io_use(&k->io, *out, p) < 0))
        return -1;
    if (k->source != 0 && k->source != client_handle_id(*out))
        return problem_set(p, PROBLEM_FAILED, "deleted", "%.140s was replaced meanwhile", name);
    k->source = client_handle_id(*out);
    return 0;
}

static int create(struct copy *k, uint64_t size, struct problem *p)
{
    struct client_handle *to;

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

/* Copies what has changed in the image or snapshot `name` since k->since. Unless `snapshot` is 0,
 * `name` must still be the snapshot with that ID. */
static int copy_delta(struct copy *k, const char *name, uint32_t snapshot, struct problem *p)
{
    uint32_t found = 0;

    if (find_source(k, name, &k->from.handle, p) < 0)
        return -1;
    if (snapshot != 0 &&
        (client_snapshot_find(k->from.handle, name, &found) != 0 || found != snapshot))
        return problem_set(p, PROBLEM_FAILED, "deleted", "%.140s was replaced meanwhile", name);
    const uint64_t size = k->io.total = client_handle_size(k->from.handle);
    if ((k->is_new ? grow(k, size, p) : create(k, size, p)) < 0)
        return -1;
    return image_read(&k->from, true, k->since, p) < 0 ? -1 : image_ring_drain(&k->to, p);
}

/* ---- With snapshots ---- */

/* Copies the image's snapshots in order, up to and including `last`. */
static int copy_snapshots(struct copy *k, const char *image, uint32_t last, struct problem *p)
{
    char name[2 * META_NAME_MAX];
    struct client_handle *h;

    if (find_source(k, image, &h, p) < 0)
        return -1;
    for (;;) {
        const struct map_snapshot *next = copy_next_snapshot(client_map(k->io.way.net.client),
                                                             client_handle_id(h), k->since, last);
        if (next == NULL)
            return 0;
        const struct map_snapshot s = *next; /* the map may be freed during a wait */
        snprintf(name, sizeof(name), "%s@%s", image, s.name);
        if (copy_delta(k, name, s.id, p) < 0 || image_new_check(&k->new, k->io.transfer, p) < 0 ||
            image_new_snapshot(k->io.transfer, k->new.temp_name, s.name, p) < 0)
            return -1;
        k->since = s.id;
    }
}

static int copy_all(struct copy *k, const char *name, struct problem *p)
{
    const char *at = strchr(name, '@');
    char image[META_NAME_MAX];
    struct client_handle *h;
    uint32_t last = UINT32_MAX;

    if (!k->io.transfer->with_snapshots)
        return copy_delta(k, name, 0, p);
    if (find_source(k, name, &h, p) < 0 ||
        (at != NULL && client_snapshot_find(h, at + 1, &last) != 0))
        return p->kind != PROBLEM_NONE
                   ? -1
                   : problem_set(p, PROBLEM_NOT_FOUND, "no_snapshot", "there is no %.140s", name);
    snprintf(image, sizeof(image), "%.*s", (int)strcspn(name, "@"), name);
    if (copy_snapshots(k, image, last, p) < 0)
        return -1;
    return k->since == last ? 0 : copy_delta(k, name, at != NULL ? last : 0, p);
}

/* ---- The command ---- */

static int copy_image(struct copy *k, const struct transfer *t, struct problem *p)
{
    if (image_io_open(&k->io, t, "copied", p) < 0)
        return -1;
    image_ring_open(&k->from, &k->io, NULL);
    k->from.retire = on_read;
    k->from.arg = k;
    if (copy_all(k, t->from, p) < 0 || image_ring_check_no_loss(&k->to, p) < 0)
        return -1;
    k->is_new = false;
    image_io_progress_end(&k->io);
    return image_new_finish(&k->new, t, p);
}

int image_copy(const struct transfer *t, struct transfer_result *out, struct problem *p)
{
    static struct copy k;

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
