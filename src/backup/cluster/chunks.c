/*
 * Reads an image or a volume from the cluster, and passes its data to callbacks as whole chunks, in
 * ascending order of their keys. A chunk is the unit that a backup repository stores (repo/repo.h).
 */

#include "backup/cluster/worker.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "base/pool.h"
#include "transfer/volume_read.h"

enum { INDEX_MASK = (1 << BACKUP_FILE_SHIFT) - 1 };

struct reading {
    struct worker *w;
    const struct chunk_source *source;
    uint64_t size;     /* of an image; 0: it is a volume */
    uint64_t next_key; /* all below it was delivered */
};

static int on_piece(void *arg, struct image_piece *piece, struct problem *p)
{
    struct reading *r = arg;
    const struct chunk_source *s = r->source;
    const struct client_op *op = &piece->op;
    const uint64_t base = op->file << BACKUP_FILE_SHIFT, first = base + op->offset / BACKUP_CHUNK;
    const uint64_t end = base + (op->offset + op->len + BACKUP_CHUNK - 1) / BACKUP_CHUNK;
    const uint64_t from = first > r->next_key ? first : r->next_key;

    if (r->size == 0 && end - base > INDEX_MASK + UINT64_C(1))
        return backup_fail(p, BACKUP_LIMIT, "file number %" PRIu64 " has data beyond 16 TiB",
                           op->file);
    r->w->step_part = r->size != 0 ? (double)op->offset / (double)r->size : 0;
    if (from >= end)
        return 0;
    r->next_key = end;
    if (op->kind != CLIENT_READ)
        return s->since != 0 && s->zero != NULL ? s->zero(s->arg, from, end, p) : 0;
    for (uint64_t key = from; key < end; key++) {
        const size_t at = (size_t)(key - first) * BACKUP_CHUNK, left = op->len - at;
        uint8_t *data = piece->buf + at;
        if (op->result == -ENODATA && chunks_fetch(r->w, key, memset(data, 0, BACKUP_CHUNK), p) < 0)
            return -1;
        if (s->put(s->arg, key, data, left < BACKUP_CHUNK ? left : BACKUP_CHUNK, p) < 0)
            return -1;
    }
    return worker_tick(r->w, p);
}

/* Returns 0; 1 if no disk can read one of the blocks; or -1. Both of the latter set the problem. */
static int read_bytes(struct worker *w, struct client_op op, uint8_t *data, struct problem *p)
{
    op.buf = mem_alloc_aligned(BACKUP_CHUNK, IMAGE_BLOCK);
    const int result = image_io_do(&w->io, &op, p);

    if (result == 0)
        memcpy(data, op.buf, op.len);
    free(op.buf);
    return op.result == -ENODATA ? 1 : result;
}

/* Reads a chunk block by block, to find which of them are lost. */
static int read_around_losses(const struct reading *r, const struct client_op *chunk, uint64_t key,
                              uint8_t *data, struct problem *p)
{
    struct client_op block = *chunk;
    uint32_t lost = 0;

    for (uint64_t at = 0; at < chunk->len; at += IMAGE_BLOCK) {
        block.offset = chunk->offset + at;
        block.len = chunk->len - at < IMAGE_BLOCK ? chunk->len - at : IMAGE_BLOCK;
        const int result = read_bytes(r->w, block, data + at, p);
        if (result < 0)
            return -1;
        lost |= (uint32_t)result << (at / IMAGE_BLOCK);
    }
    if (lost != 0 && r->source->lost(r->source->arg, key, lost, data, p) < 0)
        return -1;
    memset(data + chunk->len, 0, BACKUP_CHUNK - chunk->len); /* beyond the end of an image */
    return 0;
}

int chunks_fetch(struct worker *w, uint64_t key, uint8_t *data, struct problem *p)
{
    const struct reading *r = w->from.arg;
    const uint64_t size = r->size;
    struct client_op op = {.kind = CLIENT_READ,
                           .handle = w->from.handle,
                           .file = size != 0 ? 0 : key >> BACKUP_FILE_SHIFT,
                           .offset = (size != 0 ? key : key & INDEX_MASK) * BACKUP_CHUNK,
                           .len = BACKUP_CHUNK};

    if (size != 0 && key > (size - 1) / BACKUP_CHUNK)
        return 0;
    if (size != 0 && size - op.offset < op.len)
        op.len = size - op.offset;
    const int result = read_bytes(w, op, data, p);
    if (result <= 0)
        return result;
    return r->source->lost != NULL ? read_around_losses(r, &op, key, data, p) : -1;
}

/* No diff shows what a shrink has cut off. */
static int give_end(struct reading *r, struct problem *p)
{
    const struct chunk_source *s = r->source;
    const uint64_t last = (r->size - 1) / BACKUP_CHUNK;
    int result = 0;

    if (r->size % BACKUP_CHUNK != 0 && r->next_key <= last) {
        uint8_t *data = mem_zalloc(BACKUP_CHUNK);
        result = chunks_fetch(r->w, last, data, p) < 0
                     ? -1
                     : s->put(s->arg, last, data, BACKUP_CHUNK, p);
        free(data);
    }
    return result < 0 ? -1 : s->zero(s->arg, last + 1, BACKUP_KEY_END, p);
}

static int read_all(struct reading *r, struct problem *p)
{
    struct worker *w = r->w;
    const struct chunk_source *s = r->source;

    if (r->size != 0) {
        if (image_read_from(&w->from, s->from_key * BACKUP_CHUNK, true, s->since, p) < 0)
            return -1;
        return s->since != 0 && s->zero != NULL ? give_end(r, p) : 0;
    }
    const struct volume_delta delta = {s->image, s->snapshot, s->since};
    const uint64_t offset = (s->from_key & INDEX_MASK) * BACKUP_CHUNK;
    const uint64_t object = offset / client_handle_grain(w->from.handle).object_size;
    return volume_read_from(&w->from, &w->pages, &delta,
                            (s->from_key >> BACKUP_FILE_SHIFT << META_FILE_SHIFT) + object, p);
}

int chunks_read_then(struct worker *w, const struct chunk_source *source,
                     int (*last)(void *arg, struct problem *p), struct problem *p)
{
    struct reading r = {.w = w, .source = source, .next_key = source->from_key};
    struct problem ignored;

    if (client_moment_open(w->io.way.net.client, source->image, source->snapshot,
                           &w->from.handle) != 0)
        return problem_set(p, PROBLEM_FAILED, "deleted", "it was deleted or moved meanwhile");
    r.size = client_handle_size(w->from.handle);
    w->from.file = w->from.grain_file = w->from.grain_end = 0;
    w->from.grain = BACKUP_CHUNK;
    w->from.retire = on_piece;
    w->from.retires_lost = source->lost != NULL;
    w->from.arg = &r;
    const int result = read_all(&r, p) < 0 || (last != NULL && last(source->arg, p) < 0) ? -1 : 0;
    w->pages.handle = w->from.handle;
    if (image_ring_abandon(&w->from, &ignored) == 0 && image_ring_abandon(&w->pages, &ignored) == 0)
        client_handle_close(w->from.handle);
    w->from.handle = w->pages.handle = NULL;
    w->from.arg = NULL;
    return result;
}

int chunks_read(struct worker *w, const struct chunk_source *source, struct problem *p)
{
    return chunks_read_then(w, source, NULL, p);
}
