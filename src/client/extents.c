#include "client/internal.h"

#include <errno.h>

#include "base/crc32c.h"
#include "base/log.h"
#include "meta/level.h"

/*
 * Extent queries: which blocks of a range are allocated, and which have changed since a snapshot.
 * OSDs answer from their index, without reading data.
 *
 * Consecutive objects lie in consecutive PGs, and the pattern repeats after `op->turn` objects. So
 * each part of the operation asks one PG about objects that are that far apart, and is routed, sent
 * and retried like a read. An OSD may answer for fewer objects than it was asked about: the part
 * then continues with the rest.
 *
 * The operation's buffer has an entry for each object, as the OSD sent it: two bitmaps
 * (net/wire_osd.h). The entries of one PG are adjacent.
 *
 * A PG that has none of the requested objects sends no entries, but says how far beyond the range
 * it is empty too. If all PGs do so, the operation's range is extended, so that one operation skips
 * a large hole.
 */

struct layout {
    uint64_t first, count; /* objects of the range */
    uint32_t bitmap;       /* bytes */
};

static struct layout layout_of(const struct client_handle *h, uint64_t offset, uint64_t len)
{
    const uint64_t first = offset / h->object_size;

    return (struct layout){
        .first = first,
        .count = len == 0 ? 0 : (offset + len - 1) / h->object_size - first + 1,
        .bitmap = wire_extents_bitmap(h->object_size),
    };
}

size_t client_extents_size(const struct client_handle *h, uint64_t offset, uint64_t len)
{
    const struct layout l = layout_of(h, offset, len);

    return (size_t)l.count * 2 * l.bitmap;
}

/* The entry of the range's object number `i`. */
static uint8_t *entry_of(const struct client_op *op, const struct layout *l, uint64_t i)
{
    const uint64_t pg = i % op->turn, longer = l->count % op->turn;
    const uint64_t before = pg * (l->count / op->turn) + (pg < longer ? pg : longer);

    return (uint8_t *)op->buf + (before + i / op->turn) * 2 * l->bitmap;
}

/* ---- Asking ---- */

void client_extents_begin(struct client *c, struct client_op *op)
{
    const struct map_pool *pool = map_pool(c->map, op->handle->pool);

    op->turn = pool != NULL ? map_pool_period(pool) : 1;
    const bool asks_all = layout_of(op->handle, op->offset, op->len).count >= op->turn;
    op->empty_end = op->offset + (asks_all && op->reach > op->len ? op->reach : op->len);
    if (c->map->level >= META_LEVEL_EXTENTS)
        return;
    op->empty_end = 0;
    memset(op->buf, UINT8_MAX, client_extents_size(op->handle, op->offset, op->len));
    op->cut = op->len;
}

void client_extents_cut(struct client_op *op, struct client_part *p)
{
    const struct layout l = layout_of(op->handle, op->offset, op->len);
    const uint32_t i = op->work++;

    p->object = (op->file << META_FILE_SHIFT) + l.first + i;
    p->offset = 0;
    p->len = op->handle->object_size;
    p->count = (uint32_t)((l.count - i - 1) / op->turn + 1);
    p->data = entry_of(op, &l, i);
    if (op->work == op->turn || op->work == l.count)
        op->cut = op->len;
}

/* Where the part's object number `i` begins in its image or file. */
static uint64_t offset_of(const struct client_part *p, uint64_t i)
{
    return (p->object - (p->op->file << META_FILE_SHIFT) + i * p->op->turn) * p->len;
}

/* The part's own objects, and further ones unless another PG has found something before them. */
static uint32_t reach_of(const struct client_part *p)
{
    const struct client_op *op = p->op;

    if (op->empty_end <= offset_of(p, p->count))
        return p->count;
    const uint64_t count = (op->empty_end - offset_of(p, 0) - 1) / p->len / op->turn + 1;
    return count < UINT32_MAX ? (uint32_t)count : UINT32_MAX;
}

void client_extents_ask(struct client_part *p)
{
    struct rpc_call *call = &p->call;
    struct wire_osd_extents q = {
        .since = p->op->since, .count = p->count, .stride = p->op->turn, .reach = reach_of(p)};

    wire_osd_io_get(p->body, &q.io);
    if (p->op->only_changes && p->client->map->level >= META_LEVEL_PAGED)
        q.io.flags |= WIRE_OSD_CHANGES;
    wire_osd_extents_put(p->body, &q);
    call->kind = WIRE_OSD_EXTENTS;
    call->body.len = WIRE_EXTENTS_SIZE;
    call->data_buf = p->data;
    call->data_buf_size = p->count * 2 * wire_extents_bitmap(p->len);
}

int client_extents_take(struct client_part *p)
{
    const struct slice body = p->call.reply_body;
    const uint32_t size = 2 * wire_extents_bitmap(p->len);
    const uint32_t count = body.len == WIRE_EXTENTS_ANSWER ? get_u32(body.base) : 0;
    const bool is_empty = count >= p->count && p->call.reply_data_len == 0;
    const uint64_t empty_end = offset_of(p, is_empty ? count : 0);

    if (empty_end < p->op->empty_end)
        p->op->empty_end = empty_end;
    if (is_empty) {
        memset(p->data, 0, (size_t)p->count * size);
        return 0;
    }
    if (count == 0 || count > p->count || p->call.reply_data_len != count * size ||
        get_u32((const uint8_t *)body.base + 4) != crc32c(0, p->data, (size_t)count * size)) {
        p->client->status.crc_errors_total++;
        log_warn("client", "extents came damaged osd=%u object=%llu", p->route.primary,
                 (unsigned long long)p->object);
        return -EBADMSG;
    }
    if (count == p->count)
        return 0;
    p->object += (uint64_t)count * p->op->turn;
    p->count -= count;
    p->data += (size_t)count * size;
    return -EINPROGRESS;
}

void client_extents_end(struct client_op *op)
{
    if (op->empty_end > op->offset + op->len)
        op->len = op->empty_end - op->offset;
}

/* ---- Telling ---- */

static bool has_bit(const uint8_t *bits, uint32_t i)
{
    return (bits[i / 8] >> (i % 8) & 1) != 0;
}

/* All blocks of an object are alike. */
static bool is_even(const uint8_t *bits, uint32_t len)
{
    return (bits[0] == 0 || bits[0] == UINT8_MAX) && memcmp(bits, bits + 1, len - 1) == 0;
}

/* The block at `offset`, or all of an object that begins there. */
static struct client_extent extent_at(const struct client_op *op, const struct layout *l,
                                      uint64_t offset)
{
    const uint32_t object_size = op->handle->object_size;
    const uint8_t *entry = entry_of(op, l, offset / object_size - l->first);
    const uint32_t at = (uint32_t)(offset % object_size), block = at / WIRE_BLOCK;
    const bool is_whole =
        at == 0 && is_even(entry, l->bitmap) && is_even(entry + l->bitmap, l->bitmap);

    return (struct client_extent){.offset = offset,
                                  .len = is_whole ? object_size : WIRE_BLOCK - at % WIRE_BLOCK,
                                  .has_data = has_bit(entry, block),
                                  .has_changed = has_bit(entry + l->bitmap, block)};
}

struct client_extent client_extents_next(const struct client_op *op, uint64_t offset)
{
    const struct layout l = layout_of(op->handle, op->offset, op->len);
    const uint64_t end = op->offset + op->len;

    check(op->kind == CLIENT_EXTENTS && offset >= op->offset && offset < end);
    struct client_extent run =
        offset < op->empty_end
            ? (struct client_extent){.offset = offset, .len = op->empty_end - offset}
            : extent_at(op, &l, offset);
    while (run.offset + run.len < end) {
        const struct client_extent next = extent_at(op, &l, run.offset + run.len);
        if (next.has_data != run.has_data || next.has_changed != run.has_changed)
            break;
        run.len += next.len;
    }
    if (run.len > end - offset)
        run.len = end - offset;
    return run;
}
