#include "client/internal.h"

#include <errno.h>
#include <stdlib.h>

#include "base/crc32c.h"
#include "base/log.h"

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
 *
 * NBD clients ask about a few GiB at most, so that would still cost a request for each PG and GiB.
 * Therefore *scouts* go first: one part for each primary, which asks how far all of its PGs are
 * empty. Client and OSDs must have the same map for that, or a PG might be left out. Only if the
 * scouts do not cover the range are the PGs asked. Until then, the buffer has a byte for each object,
 * which says whether a scout starts there.
 */

enum { PARTS_PER_SCOUT = 2 }; /* a scout has to stand for more parts than this */
enum { SCOUT_NONE, SCOUT_STARTS, SCOUT_LAST };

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

/* Sets `leads` by the OSD's place in the map, and returns how many there are; 0: a PG has none. */
static uint32_t find_primaries(const struct map *m, uint32_t pool, bool *leads)
{
    const struct map_pg *pg = map_pg(m, (uint64_t)pool << 32);
    uint32_t count = 0;

    for (; pg != NULL && pg < m->pgs + m->pgs_count && pg->id >> 32 == pool; pg++) {
        const struct map_osd *osd = pg->active ? map_osd(m, pg->primary) : NULL;
        if (osd == NULL)
            return 0;
        count += !leads[osd - m->osds];
        leads[osd - m->osds] = true;
    }
    return count;
}

/*
 * A primary's scout starts at the first object that it leads. False: scouts would save too few
 * requests, or one would wait for a PG that the range does not need.
 */
static bool place_scouts(struct client_op *op, const struct map *m, const struct map_pool *pool)
{
    const struct map_image *image = map_image(m, op->handle->id);
    const struct layout l = layout_of(op->handle, op->offset, op->len);
    const uint64_t first = (op->file << META_FILE_SHIFT) + l.first;
    const uint64_t parts = l.count < map_pool_period(pool) ? l.count : map_pool_period(pool);
    uint8_t *starts = op->buf;

    if (image == NULL || parts <= PARTS_PER_SCOUT)
        return false;
    bool *leads = mem_zalloc((m->osds_count + 1) * sizeof(*leads));
    uint32_t left = find_primaries(m, pool->id, leads);
    const bool is_worth = left > 0 && parts > (uint64_t)PARTS_PER_SCOUT * left;
    for (uint64_t i = 0; is_worth && left > 0 && i < parts; i++) {
        const struct map_pg *pg = map_pg(m, map_pg_of(pool, image, first + i));
        if (pg == NULL)
            break;
        bool *is_due = &leads[map_osd(m, pg->primary) - m->osds];
        left -= *is_due;
        starts[i] = !*is_due ? SCOUT_NONE : left > 0 ? SCOUT_STARTS : SCOUT_LAST;
        *is_due = false;
    }
    free(leads);
    return is_worth && left == 0;
}

/* `turn` is 1 for scouts. */
static void begin_round(struct client_op *op, const struct map_pool *pool, uint64_t scout_revision)
{
    op->scout_revision = scout_revision;
    op->turn = pool != NULL && scout_revision == 0 ? map_pool_period(pool) : 1;
    op->cut = op->work = 0;
    const bool asks_all = layout_of(op->handle, op->offset, op->len).count >= op->turn;
    op->empty_end = op->offset + (asks_all && op->reach > op->len ? op->reach : op->len);
}

bool client_extents_begin_again(struct client_op *op)
{
    if (op->scout_revision == 0 || op->empty_end >= op->offset + op->len)
        return false;
    begin_round(op, map_pool(op->client->map, op->handle->pool), 0);
    return true;
}

void client_extents_begin(struct client *c, struct client_op *op)
{
    const struct map_pool *pool = map_pool(c->map, op->handle->pool);

    begin_round(op, pool, pool != NULL && place_scouts(op, c->map, pool) ? c->map->revision : 0);
}

void client_extents_cut(struct client_op *op, struct client_part *p)
{
    const struct layout l = layout_of(op->handle, op->offset, op->len);
    const uint8_t *starts = op->scout_revision != 0 ? op->buf : NULL;

    while (starts != NULL && starts[op->work] == SCOUT_NONE)
        op->work++;
    const uint32_t i = op->work++;
    p->object = (op->file << META_FILE_SHIFT) + l.first + i;
    p->offset = 0;
    p->len = op->handle->object_size;
    p->count = (uint32_t)((l.count - i - 1) / op->turn + 1);
    p->data = starts != NULL ? NULL : entry_of(op, &l, i);
    if (starts != NULL ? starts[i] == SCOUT_LAST : op->work == op->turn || op->work == l.count)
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
    if (p->op->only_changes)
        q.io.flags |= WIRE_OSD_CHANGES;
    if (p->op->may_be_coarse)
        q.io.flags |= WIRE_OSD_COARSE;
    if (p->op->scout_revision != 0)
        q.io.flags |= WIRE_OSD_ALL_PGS;
    wire_osd_extents_put(p->body, &q);
    call->kind = WIRE_OSD_EXTENTS;
    call->body.len = WIRE_EXTENTS_SIZE;
    call->data_buf = p->data;
    call->data_buf_size = p->data != NULL ? p->count * 2 * wire_extents_bitmap(p->len) : 0;
}

int client_extents_take(struct client_part *p)
{
    const struct slice body = p->call.reply_body;
    const uint32_t size = 2 * wire_extents_bitmap(p->len);
    const uint32_t count = body.len == WIRE_EXTENTS_ANSWER ? get_u32(body.base) : 0;
    const bool is_scout = p->op->scout_revision != 0;
    const bool is_empty = count >= p->count && p->call.reply_data_len == 0 &&
                          (!is_scout || p->call.revision == p->op->scout_revision);
    const uint64_t empty_end = offset_of(p, is_empty ? count : 0);

    if (empty_end < p->op->empty_end)
        p->op->empty_end = empty_end;
    if (is_scout)
        return 0;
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
