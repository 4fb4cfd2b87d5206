#include "osd/pg.h"

#include <errno.h>

#include "osd/layers/layers.h"

/*
 * Which objects of an image hold nothing? Whoever zeroes terabytes asks this, and then only sends
 * zeros to the others (client/holes.c).
 *
 * "Nothing is there" is an answer to a read, and as binding: the primary says it under live leases
 * (R7), and not of an object that somebody uses. For what is in flight may be in our index and on
 * no other member yet, zeros too. An object that is not called a hole may be anything.
 *
 * Whoever has the pen of the image may believe the answer for a moment longer, if the pen stays (pen.c).
 * That is not said of an image with a snapshot, since a rollback asks nobody.
 */

enum { LOOKUPS_MAX = 4096 }; /* of one question: others wait meanwhile */

static bool holes_are_known(struct osd *o, uint64_t id)
{
    const struct osd_pg *pg = osd_pg_find(o, id);

    return pg != NULL && osd_pg_acting(pg) && (osd_leased(pg) || !RULE(lease_for_holes));
}

/* For how long nobody else writes to the image, or rolls it back; 0: who knows. */
static uint32_t holes_promise(struct osd *o, uint64_t id)
{
    const struct map_image *image = map_image(o->map, id);

    if (image->head != 0 || image->pending != 0 || !osd_pen_promise(o, image))
        return 0;
    return WIRE_PEN_STAY_MS;
}

/* `is_empty`: no block of the whole image is here. */
static bool is_hole(struct osd *o, const struct store_id *id, bool is_empty)
{
    uint64_t data[STORE_BLOCKS_MAX / 64];

    if (o->objects.count > 0 && osd_object_find(o, id) != NULL && !MUTANT(hole_in_use)) {
        MARK(hole_may_be_in_use);
        return false;
    }
    if (is_empty)
        return true;
    osd_layers_show(o, id, data);
    return osd_count_blocks(data) == 0;
}

/* One run after the other is in one PG after the other, and then in the first again: but not
 * behind the one object in 2^64 where that begins anew. */
static bool are_in_turn(const struct map_pool *pool, const struct map_image *image,
                        const struct wire_osd_holes *h)
{
    const uint64_t last = h->count - 1;

    return map_pg_of(pool, image, h->first + last) ==
           map_pg_of(pool, image, h->first + last % map_pool_period(pool));
}

/* Each is looked up in every layer. */
static uint32_t objects_at_once(struct osd *o, uint64_t layer)
{
    uint32_t layers = 1;

    while ((layer = osd_layer_below(o, layer)) != 0 && layers < LOOKUPS_MAX)
        layers++;
    return LOOKUPS_MAX / layers;
}

static uint32_t holes_find(struct osd *o, const struct wire_osd_holes *h, uint8_t *bits)
{
    const struct map_image *image = map_image(o->map, h->image);
    const struct map_pool *pool = map_pool(o->map, image->pool);
    const uint32_t turn = map_pool_period(pool), pgs = turn < h->count ? turn : h->count;
    const uint64_t head = store_layer(image->root, image->head);
    const bool is_empty =
        image->head == 0 && pool->data_shards == 0 && store_image_blocks(o->store, head) == 0;
    uint64_t known[WIRE_HOLES_MAX / 64] = {0}, lookups = 0;

    for (uint32_t i = 0; i < pgs; i++) {
        if (!holes_are_known(o, map_pg_of(pool, image, h->first + i)))
            continue;
        known[i / 64] |= 1ull << (i % 64);
        lookups += (h->count - i + pgs - 1) / pgs;
    }
    uint64_t count = h->count;
    const uint32_t looks = objects_at_once(o, head);
    if (lookups > looks && !is_empty)
        count = count * looks / lookups;
    for (uint32_t i = 0; i < pgs; i++) {
        if ((known[i / 64] >> (i % 64) & 1) == 0)
            continue;
        for (uint64_t k = i; k < count; k += pgs) {
            if (is_hole(o, &(struct store_id){head, h->first + k}, is_empty))
                bits[k / 8] |= (uint8_t)(1u << (k % 8));
        }
    }
    return (uint32_t)count;
}

static int holes_admit(const struct osd *o, const struct wire_osd_holes *h)
{
    const struct map_image *image = map_image(o->map, h->image);

    if (h->count == 0 || h->count > WIRE_HOLES_MAX || h->first > UINT64_MAX - h->count)
        return -EINVAL;
    if (image == NULL)
        return osd_image_is_gone(o, h->image) ? -ENOENT : -EAGAIN;
    bool is_of_one_file =
        h->first >> META_FILE_SHIFT == (h->first + h->count - 1) >> META_FILE_SHIFT;
    const struct map_pool *pool = map_pool(o->map, image->pool);
    if (pool == NULL || (image->volume != 0 && !is_of_one_file) || !are_in_turn(pool, image, h))
        return -EINVAL;
    return osd_fence_check(o,
                           &(struct wire_osd_io){.image = h->image, .image_epoch = h->image_epoch});
}

void osd_holes_handle(struct osd *o, struct rpc_request *req)
{
    struct wire_osd_holes h;
    uint8_t body[WIRE_HOLES_ANSWER];

    if (req->body.len != WIRE_HOLES_SIZE || req->data_len != 0) {
        rpc_reply_status(req, -EINVAL);
        return;
    }
    wire_osd_holes_get(req->body.base, &h);
    int result = holes_admit(o, &h);
    uint8_t *bits = result == 0 ? rpc_reply_buffer(req, (h.count + 7) / 8) : NULL;
    if (bits == NULL) {
        rpc_reply_status(req, result == 0 ? -EBUSY : result);
        return;
    }
    memset(bits, 0, (h.count + 7) / 8);
    uint32_t looked = holes_find(o, &h, bits);
    put_u32(body, looked);
    put_u32(body + 4, holes_promise(o, h.image));
    put_u32(body + 8, crc32c(0, bits, (looked + 7) / 8));
    req->status = 0;
    req->reply_body = (struct slice){body, sizeof(body)}; /* so short, it is copied */
    req->reply_data = bits;
    req->reply_data_len = (looked + 7) / 8;
    rpc_reply(req);
}
