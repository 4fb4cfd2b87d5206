#include "osd/layers/layers.h"

#include <errno.h>
#include <string.h>

#include "base/crc32c.h"
#include "osd/ec/ec.h"

/*
 * What of an image is there, and what has changed since a snapshot? The index of the store knows it
 * by layers (layers.c), so no data is read.
 *
 * Layers are a tree. A block differs between two of its places at most if a layer has it that is
 * above only one of them: above both's newest common layer. That holds for a snapshot and what was
 * written since, for a rollback, and for clones. While layers become one with each other, too much
 * may be called changed, and never too little.
 *
 * "Nothing is there" and "nothing has changed" are answers to a read, and as binding (R7): the
 * primary gives them under live leases. Of an object with a write in flight it says neither, as
 * that may be in our index and on no other member yet. Snapshots have no such writes.
 */

enum { LOOKUPS_MAX = 4096 }; /* of one question: others wait meanwhile */

struct extents {
    struct osd_pg *pg;
    const struct map_image *image;
    const struct map_pool *pool;
    uint64_t shown;  /* layer that a read begins with */
    uint64_t since;  /* … of the other place; 0: there was nothing */
    uint64_t common; /* the newest that both show; 0: none */
    uint32_t layers; /* to look up for each object */
};

static uint64_t layer_below(const struct extents *e, uint64_t layer)
{
    return osd_layer_below(e->pg->osd, layer);
}

/* The number of a layer is higher than those of all below. */
static void extents_find_common(struct extents *e)
{
    uint64_t a = e->shown, b = e->since;

    while (a != b) {
        e->layers += a > b ? 2 : 1; /* what is shown is looked at twice */
        if (a > b)
            a = layer_below(e, a);
        else
            b = layer_below(e, b);
    }
    e->common = a;
    for (; a != 0; a = layer_below(e, a))
        e->layers++;
}

/* Adds the blocks that the layers from `top` down to `end` have, without that one. */
static void extents_add(const struct extents *e, uint64_t object, uint64_t top, uint64_t end,
                        uint64_t *blocks)
{
    struct store_object there;

    for (struct store_id id = {top, object}; id.image != end; id.image = layer_below(e, id.image)) {
        if (!osd_look(e->pg->osd, &id, &there))
            continue;
        for (uint32_t i = 0; i < COUNT_OF(there.present); i++)
            blocks[i] |= there.present[i];
    }
}

static void put_blocks(uint8_t *out, const uint64_t *blocks, uint32_t bitmap)
{
    uint8_t all[STORE_BLOCKS_MAX / 8];

    for (uint32_t i = 0; i < STORE_BLOCKS_MAX / 64; i++)
        put_u64(all + 8 * (size_t)i, blocks[i]);
    memcpy(out, all, bitmap);
}

/* Both bitmaps. The pool may have been split since the question was made: an object that is in
 * another PG now may be anything. */
static void extents_describe(const struct extents *e, const struct wire_osd_io *io, uint64_t object,
                             uint8_t *out)
{
    const uint32_t bitmap = wire_extents_bitmap(e->pool->object_size);
    uint64_t blocks[STORE_BLOCKS_MAX / 64] = {0};
    bool is_known = map_pg_of(e->pool, e->image, object) == e->pg->id;

    if (is_known && io->seq == 0 && !MUTANT(extents_in_use) &&
        osd_object_is_written(e->pg->osd, &(struct store_id){e->shown, object})) {
        MARK(extents_of_what_is_written);
        is_known = false;
    }
    if (!is_known) {
        memset(out, UINT8_MAX, 2 * (size_t)bitmap);
        return;
    }
    extents_add(e, object, e->shown, e->common, blocks);
    extents_add(e, object, e->since, e->common, blocks);
    put_blocks(out + bitmap, blocks, bitmap);
    osd_layers_show(e->pg->osd, &(struct store_id){e->shown, object}, blocks);
    put_blocks(out, blocks, bitmap);
}

/* 0: the layer that a read of the snapshot begins with. */
static int find_layer(const struct osd *o, uint64_t snapshot, uint64_t *out)
{
    const struct map_snapshot *t;
    int result = osd_find_snapshot(o, snapshot, &t);

    if (result == 0)
        *out = store_layer(t->root, t->layer);
    return result;
}

/* 0, or why there is no answer. */
static int extents_admit(struct extents *e, const struct rpc_request *req,
                         struct wire_osd_extents *q)
{
    const struct osd *o = e->pg->osd;
    const bool lists = req->kind == WIRE_OSD_OBJECTS;

    if (req->body.len != (lists ? WIRE_OBJECTS_SIZE : WIRE_EXTENTS_SIZE) || req->data_len != 0)
        return -EINVAL;
    wire_osd_extents_get(req->body.base, q);
    if ((!lists && (q->count == 0 || q->stride == 0)) || q->io.client != 0)
        return -EINVAL;
    int result = osd_admit_look(e->pg, req, &q->io);
    e->shown = q->io.head;
    if (result == 0 && q->io.seq != 0)
        result = find_layer(o, q->io.seq, &e->shown);
    if (result == 0 && q->since != 0)
        result = find_layer(o, q->since, &e->since);
    if (result != 0)
        return result;
    e->image = map_image(o->map, q->io.image);
    e->pool = map_pool(o->map, e->image->pool);
    bool is_of_another = e->since != 0 && store_layer_root(e->since) != store_layer_root(e->shown);
    return is_of_another ? -EINVAL : 0;
}

/* How many objects in a row are absent. After a split, they are not all ours to speak for. */
static uint32_t extents_empty_run(const struct extents *e, const struct wire_osd_extents *q)
{
    const uint64_t last = q->io.object + (uint64_t)(q->reach - 1) * q->stride;

    if (q->reach == 0 || q->stride % map_pool_period(e->pool) != 0 ||
        map_pg_of(e->pool, e->image, last) != e->pg->id)
        return 0;
    return store_empty_run(e->pg->osd->store, &(struct store_id){e->shown, q->io.object}, q->stride,
                           q->reach, LOOKUPS_MAX);
}

static void extents_reply(struct rpc_request *req, uint32_t count, uint8_t *data, uint32_t len)
{
    uint8_t body[WIRE_EXTENTS_ANSWER];

    put_u32(body, count);
    put_u32(body + 4, len > 0 ? crc32c(0, data, len) : 0);
    req->status = 0;
    req->reply_body = (struct slice){body, sizeof(body)}; /* so short, it is copied */
    req->reply_data = data;
    req->reply_data_len = len;
    rpc_reply(req);
}

void osd_extents_handle(struct osd_pg *pg, struct rpc_request *req)
{
    struct extents e = {.pg = pg};
    struct wire_osd_extents q;

    int result = extents_admit(&e, req, &q);
    if (result != 0) {
        rpc_reply_status(req, result);
        return;
    }
    const uint32_t empty = extents_empty_run(&e, &q);
    if (empty >= q.count) {
        MARK(extents_are_all_empty);
        extents_reply(req, empty, NULL, 0);
        return;
    }
    extents_find_common(&e);
    const uint32_t looks = e.layers < LOOKUPS_MAX ? LOOKUPS_MAX / (e.layers + 1) : 1;
    const uint32_t count = q.count < looks ? q.count : looks;
    const uint32_t size = 2 * wire_extents_bitmap(e.pool->object_size);
    uint8_t *data = rpc_reply_buffer(req, count * size);
    if (data == NULL) {
        rpc_reply_status(req, -EBUSY);
        return;
    }
    for (uint32_t i = 0; i < count; i++)
        extents_describe(&e, &q.io, q.io.object + (uint64_t)i * q.stride, data + (size_t)i * size);
    extents_reply(req, count, data, count * size);
}

/* ---- Which objects to ask about: a volume has too many that might be there ---- */

/* Those of the layers above the common one. Returns how many; the cursor moves on. */
static uint32_t objects_list(const struct extents *e, struct store_cursor *cursor, uint8_t *out)
{
    struct store_object some[64];
    uint32_t count = 0, listed;

    do {
        listed = store_list(e->pg->osd->store, e->pg->id, 0, cursor, some, COUNT_OF(some));
        for (const struct store_object *o = some; o < some + listed; o++) {
            if (store_layer_root(o->id.image) == e->image->root && o->id.image > e->common)
                put_u64(out + 8 * (size_t)count++, o->id.object);
        }
    } while (listed > 0 && !cursor->ended && count + COUNT_OF(some) <= WIRE_OBJECTS_MAX);
    return count;
}

/* A cursor is an epoch and a place in our store. Another primary has other places, and begins anew. */
void osd_objects_handle(struct osd_pg *pg, struct rpc_request *req)
{
    struct extents e = {.pg = pg};
    struct wire_osd_extents q;
    uint8_t body[WIRE_OBJECTS_ANSWER];

    const int result = extents_admit(&e, req, &q);
    uint8_t *data = result == 0 ? rpc_reply_buffer(req, 8 * WIRE_OBJECTS_MAX) : NULL;
    if (data == NULL) {
        rpc_reply_status(req, result != 0 ? result : -EBUSY);
        return;
    }
    extents_find_common(&e);
    const uint64_t last = get_u64((const uint8_t *)req->body.base + WIRE_OBJECTS_CURSOR);
    struct store_cursor cursor = {0};
    if (last >> 32 == pg->view.epoch)
        cursor = (struct store_cursor){.pg = pg->id, .position = {(uint32_t)last}, .started = true};
    const uint32_t len = 8 * objects_list(&e, &cursor, data);
    put_u64(body, cursor.ended ? 0 : (uint64_t)pg->view.epoch << 32 | cursor.position[0]);
    put_u32(body + 8, crc32c(0, data, len));
    req->status = 0;
    req->reply_body = (struct slice){body, sizeof(body)}; /* so short, it is copied */
    req->reply_data = data;
    req->reply_data_len = len;
    rpc_reply(req);
}
