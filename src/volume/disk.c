#include "volume/disk.h"

#include <errno.h>
#include <stdlib.h>

#include "base/mark.h"
#include "base/pool.h"
#include "volume/layout.h"

static void disk_on_op(struct client_op *op)
{
    struct cluster_disk *d = ((struct cluster_op *)op)->disk;

    if (d->frozen != NULL && d->disk.write == NULL && op->result == 0) {
        frozen_restore(d->frozen, op->buf, op->offset, op->len);
        op->result = d->frozen->error;
    }
    if (op->kind == CLIENT_READ && op->offset >= LAYOUT_DB_BEGIN)
        d->misses_total += op->len / VFS_BLOCK;
    /* A refusal may be as old as its write, which can have waited long for a PG since. */
    if (op->result == -ENOSPC && op->kind == CLIENT_WRITE)
        d->full_ns = op->started_ns;
    if (op->result < 0 && d->result == 0)
        d->result = op->result;
    if (--d->left == 0)
        worker_answer(&d->ask);
}

/* If the old blocks cannot be read, the view is lost, and the write goes on. */
static void disk_on_old_blocks(struct client_op *op)
{
    struct cluster_op *c = (struct cluster_op *)op;
    struct frozen *frozen = c->disk->frozen;

    MARK(block_is_saved_for_a_check);
    if (op->result < 0 && frozen->error == 0)
        frozen->error = op->result;
    frozen_save(frozen, c->old, op->offset, op->len);
    free(c->old);
    c->old = NULL;
    op->kind = c->kind;
    op->buf = c->buf;
    op->done = disk_on_op;
    client_op_start(c->disk->client, op);
}

static void disk_start_op(struct cluster_disk *d, struct cluster_op *c)
{
    struct client_op *op = &c->op;

    if (d->frozen != NULL && op->kind != CLIENT_READ &&
        frozen_lacks(d->frozen, op->offset, op->len)) {
        c->kind = op->kind;
        c->buf = op->buf;
        op->kind = CLIENT_READ;
        op->buf = c->old = mem_alloc_aligned(op->len, VFS_BLOCK);
        op->done = disk_on_old_blocks;
    }
    client_op_start(d->client, op);
}

static void disk_on_ask(struct worker_ask *ask)
{
    struct cluster_disk *d = container_of(ask, struct cluster_disk, ask);

    for (uint32_t i = 0; i < d->count; i++)
        disk_start_op(d, &d->ops[i]);
}

/* From a job: ops[0 .. count-1] are filled in. */
static int disk_do(struct cluster_disk *d, uint32_t count)
{
    if (d->worker == NULL)
        return -ECANCELED;
    d->count = d->left = count;
    d->result = 0;
    d->ask.start = disk_on_ask;
    int result = worker_ask(d->worker, &d->ask);
    return result < 0 ? result : d->result;
}

static void disk_set(struct cluster_disk *d, uint32_t i, enum client_op_kind kind, uint64_t offset,
                     uint64_t len, void *buf)
{
    d->ops[i].disk = d;
    d->ops[i].op = (struct client_op){.kind = kind,
                                      .handle = d->image,
                                      .offset = offset,
                                      .len = len,
                                      .buf = buf,
                                      .done = disk_on_op};
}

static int disk_read(void *arg, void *buf, uint64_t offset, uint32_t len)
{
    struct cluster_disk *d = arg;

    disk_set(d, 0, CLIENT_READ, offset, len, buf);
    return disk_do(d, 1);
}

/* Without its database nobody could remove a file from a full volume: what is refused for want of
 * room is written into the reserve. */
static int disk_write_reserve(struct cluster_disk *d, uint32_t count)
{
    uint32_t refused = 0;

    for (uint32_t i = 0; i < count; i++) {
        const struct client_op *op = &d->ops[i].op;
        if (op->result < 0 && op->result != -ENOSPC)
            return op->result;
        if (op->result == 0)
            continue;
        disk_set(d, refused, op->kind, op->offset, op->len, op->buf);
        d->ops[refused++].op.reserve = true;
    }
    return disk_do(d, refused);
}

static int disk_write(void *arg, const struct volume_write *writes, uint32_t count)
{
    struct cluster_disk *d = arg;

    check(count > 0 && count <= VFS_WRITES_MAX);
    for (uint32_t i = 0; i < count; i++) {
        const struct volume_write *w = &writes[i];
        disk_set(d, i, w->is_zero ? CLIENT_ZERO : CLIENT_WRITE, w->offset, w->len, (void *)w->buf);
        d->ops[i].op.reserve = w->is_zero;
    }
    const int result = disk_do(d, count);
    return result == -ENOSPC ? disk_write_reserve(d, count) : result;
}

static int disk_ask_zeroer(struct cluster_disk *d, struct zeroer *zeroer,
                           void (*start)(struct worker_ask *ask), uint64_t awaited,
                           struct zero_batch *batch)
{
    if (d->worker == NULL || zeroer == NULL)
        return -ECANCELED;
    d->zero_call = (struct zero_call){.ask.start = start,
                                      .zeroer = zeroer,
                                      .image = d->image,
                                      .batch = batch,
                                      .awaited = awaited};
    return worker_ask(d->worker, &d->zero_call.ask);
}

static int disk_zero_start(void *arg, struct zero_batch *batch)
{
    struct cluster_disk *d = arg;

    return disk_ask_zeroer(d, d->zeroer, zeroer_on_start, 0, batch);
}

static int disk_zero_collect(void *arg, uint64_t awaited, struct zero_batch *out)
{
    struct cluster_disk *d = arg;

    return disk_ask_zeroer(d, d->zeroer, zeroer_on_collect, awaited, out);
}

static int disk_spill(void *arg, uint64_t awaited, struct zero_batch *batch)
{
    struct cluster_disk *d = arg;

    return disk_ask_zeroer(d, d->spiller, zeroer_on_start_and_collect, awaited, batch);
}

void cluster_disk_init(struct cluster_disk *d, struct worker *worker, struct loop *loop,
                       struct client *client, struct client_handle *image)
{
    const struct client_grain grain = client_handle_grain(image);

    d->disk = (struct volume_disk){.read = disk_read,
                                   .write = disk_write,
                                   .zero_start = disk_zero_start,
                                   .zero_collect = disk_zero_collect,
                                   .spill = disk_spill,
                                   .arg = d,
                                   .object_size = grain.object_size,
                                   .unit = grain.unit};
    d->worker = worker;
    d->loop = loop;
    d->client = client;
    d->image = image;
}

void cluster_disk_thaw(struct cluster_disk *d)
{
    if (d->frozen == NULL)
        return;
    for (uint32_t i = 0; i < VFS_WRITES_MAX; i++) {
        free(d->ops[i].old);
        d->ops[i].old = NULL;
    }
    frozen_release(d->frozen);
    d->frozen = NULL;
}
