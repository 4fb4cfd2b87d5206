#include "osd/holes.h"

#include <errno.h>
#include <sys/param.h>

#include "base/crc32c.h"
#include "base/mark.h"
#include "base/mutant.h"
#include "base/prng.h"
#include "net/wire_osd.h"
#include "osd/admit.h"
#include "osd/blocks.h"
#include "osd/fence.h"
#include "osd/internal.h"
#include "osd/layers/layers.h"
#include "osd/layers/scan.h"
#include "osd/lease.h"
#include "osd/object.h"
#include "osd/park.h"
#include "osd/pen.h"
#include "osd/pg.h"
#include "osd/wire.h"

/*
 * Tells a client which objects of an image are *holes*, which have no data. A client that zeroes
 * terabytes asks this, and sends zeros only to the other objects (client/holes.c).
 *
 * Reporting a hole is as binding as the reply to a read. So the primary does it only under live
 * read leases (R7 in docs/design/DESIGN.md), and never for an object that is in use: a write in
 * flight, even of zeros, may be in our index and on no other member yet. An object that is not
 * reported as a hole may hold anything.
 *
 * The store is first asked for the *gap*: how far it is to the image's next object, in any PG. Only
 * objects behind the gap are looked up. A client may ask for the gap itself, and then passes it at once.
 *
 * A store whose index is not all in memory loads no object for this. It scans *markers*, the index
 * keys that list objects by layer, and an object without a marker in any layer is a hole.
 *
 * The holder of the image's write lease may rely on the reply for a short time longer, if we
 * promise that the lease stays (pen.c). An image with a snapshot gets no such promise, since a
 * rollback does not wait for it.
 */

enum { LOOKUPS_MAX = 4096 }; /* of one question: others wait meanwhile */
/* In index pages, finding a gap may take a seek for each of thousands of lanes. */
enum {
    GAP_WORTH_OBJECTS = 4096, /* a question about fewer goes without a gap */
    GAP_MS = 250,             /* then it is given up, so that the columns have half of the time */
};

static bool holes_are_known(struct osd *o, uint64_t id, uint64_t image)
{
    const struct osd_pg *pg = osd_pg_find(o, id);

    return pg != NULL && osd_pg_acting(pg) && !store_unknown_in(o->store, id, image) &&
           osd_pg_damaged_layer(pg, image) == 0 && (osd_leased(pg) || !RULE(lease_for_holes));
}

/* For how long nobody else writes to the image, or rolls it back; 0: who knows. */
static uint32_t holes_promise(struct osd *o, uint64_t id)
{
    const struct map_image *image = map_image(o->map, id);

    if (image->head != 0 || image->pending != 0 || !osd_pen_promise(o, image))
        return 0;
    return WIRE_PEN_STAY_MS;
}

/* `is_empty`: it is known to have no block. */
static bool is_hole(struct osd *o, const struct store_id *id, bool is_empty)
{
    uint64_t data[STORE_BLOCKS_MAX / 64];

    if (o->objects.count > 0 && osd_object_find(o, id) != NULL && !MUTANT(hole_in_use)) {
        MARK(hole_may_be_in_use);
        return false;
    }
    if (is_empty)
        return true;
    if (store_peek_layers(o->store, id, STORE_CHAIN) != 0 || osd_held_blocks(o, id))
        return false;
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

/* A column is the objects of the question that are a period apart, and so in one PG. */
struct holes {
    const struct map_image *image;
    const struct map_pool *pool;
    uint64_t head, first;
    uint32_t count, period;
    uint32_t looks;                      /* objects that the answer may cover behind the gap */
    uint32_t reach, gap;                 /* how far a gap is sought; how far it goes */
    bool tells_gap;                      /* it was asked for, and we may speak for all our PGs */
    uint64_t reigns;                     /* a hash of the epochs of the known columns */
    uint64_t known[WIRE_HOLES_MAX / 64]; /* the columns that we may speak for */
};

/* What the markers say. */
struct holes_scan {
    struct layer_scan gap, scan;
    bool has_gap;
    uint32_t column;
    uint64_t marked[WIRE_HOLES_MAX / 64]; /* of this column */
    uint64_t absent[WIRE_HOLES_MAX / 64]; /* of the question */
};

static struct layer_range holes_layers(const struct holes *q)
{
    return (struct layer_range){.tops = {q->head}};
}

static uint32_t holes_columns(const struct holes *q)
{
    return q->period < q->count ? q->period : q->count;
}

static uint32_t column_length(const struct holes *q, uint32_t column)
{
    return (q->count - column - 1) / q->period + 1;
}

static void holes_plan(struct osd *o, const struct wire_osd_holes *h, struct holes *q)
{
    uint64_t lookups = 0;

    *q = (struct holes){.image = map_image(o->map, h->image), .first = h->first, .count = h->count};
    q->pool = map_pool(o->map, q->image->pool);
    q->period = map_pool_period(q->pool);
    q->head = store_layer(q->image->root, q->image->head);
    q->reach = q->count;
    for (uint32_t i = 0; i < holes_columns(q); i++) {
        const uint64_t pg = map_pg_of(q->pool, q->image, q->first + i);
        if (!holes_are_known(o, pg, q->head))
            continue;
        q->known[i / 64] |= 1ull << (i % 64);
        q->reigns = mix64(q->reigns ^ ((uint64_t)i << 32 | osd_pg_find(o, pg)->view.epoch));
        lookups += column_length(q, i);
    }
    const uint32_t looks = objects_at_once(o, q->head);
    q->looks = lookups > looks ? (uint32_t)((uint64_t)q->count * looks / lookups) : q->count;
}

/* `revision`: of the client's map. */
static void holes_plan_far(struct osd *o, struct holes *q, uint64_t revision)
{
    q->tells_gap =
        layer_range_is_known(o, holes_layers(q), q->pool->id, revision) || !RULE(all_pgs_for_gap);
    if (q->tells_gap)
        q->reach = (uint32_t)MIN(UINT32_MAX, UINT64_MAX - q->first);
}

static struct store_run gap_run(const struct holes *q, uint32_t lookups)
{
    return (struct store_run){.first.object = q->first,
                              .stride = 1,
                              .count = q->reach,
                              .count_min = q->looks,
                              .lookups = lookups};
}

static uint32_t gap_in_memory(struct osd *o, const struct holes *q)
{
    struct store_run run = gap_run(q, LOOKUPS_MAX);

    run.first.image = q->head;
    return store_find_empty_run(o->store, &run) ? run.count : 0;
}

/* False: not yet. */
static bool gap_in_pages(struct osd *o, const struct holes *q, struct layer_scan *gap)
{
    struct osd_parked *parked = o->resumed;

    if (q->reach < GAP_WORTH_OBJECTS ||
        loop_now(o->loop) >= parked->arrival_ns + GAP_MS * NS_PER_MS) {
        gap->run.count = 0;
        return true;
    }
    if (gap->run.wake == NULL) {
        *gap = (struct layer_scan){holes_layers(q), gap_run(q, objects_at_once(o, q->head))};
        gap->run.wake = &parked->task;
    }
    return layer_scan_step(o, gap);
}

static void holes_take_gap(struct holes *q, uint32_t gap)
{
    check(gap <= q->reach);
    q->gap = gap;
    q->count = (uint32_t)MIN(q->count, (uint64_t)gap + q->looks);
}

/* Any use ends the gap, since a write that is under way may not be in the store yet. */
static uint32_t gap_before_uses(const struct osd *o, const struct holes *q)
{
    uint64_t gap = q->gap;

    for (uint64_t i = 0; o->objects.count > 0 && i <= o->objects.mask; i++) {
        for (const struct hash_link *l = o->objects.buckets[i]; l != NULL; l = l->next) {
            const struct store_id *id = &container_of(l, const struct osd_by_id, link)->id;
            if (id->image == q->image->root && id->object >= q->first && RULE(uses_end_gap))
                gap = MIN(gap, id->object - q->first);
        }
    }
    return (uint32_t)gap;
}

/* NULL: not yet. If it takes too long, nothing is said of the remaining columns. */
static const uint64_t *holes_scan(struct osd *o, struct holes *q)
{
    const struct layer_range layers = holes_layers(q);
    struct osd_parked *parked = o->resumed;
    const uint64_t name = mix64(layer_range_hash(o, layers) ^ q->reach) ^ q->reigns ^ q->period;
    struct holes_scan *s = osd_parked_state(parked, name, sizeof(*s));

    s->has_gap = s->has_gap || gap_in_pages(o, q, &s->gap);
    if (!s->has_gap)
        return NULL;
    holes_take_gap(q, s->gap.run.count);
    if (q->gap >= q->count)
        return s->absent;
    for (; s->column < holes_columns(q) && !osd_parked_is_overdue(parked); s->column++) {
        const uint32_t count = column_length(q, s->column);
        if (!osd_has_block(q->known, s->column))
            continue;
        if (s->scan.run.count == 0)
            s->scan = (struct layer_scan){layers,
                                          {.first.object = q->first + s->column,
                                           .stride = q->period,
                                           .count = count,
                                           .wake = &parked->task,
                                           .bits = s->marked}};
        if (!layer_scan_step(o, &s->scan))
            return NULL;
        for (uint32_t i = 0, k = s->column; i < count; i++, k += q->period)
            s->absent[k / 64] |= (uint64_t)!osd_has_block(s->marked, i) << (k % 64);
        memset(s->marked, 0, (count + 63) / 64 * sizeof(*s->marked));
        s->scan.run.count = 0;
    }
    return s->absent;
}

/* `absent`: NULL if nothing was scanned. */
static void holes_find(struct osd *o, const struct holes *q, const uint64_t *absent, uint8_t *bits)
{
    for (uint32_t i = 0; i < holes_columns(q); i++) {
        if (!osd_has_block(q->known, i))
            continue;
        for (uint32_t k = i; k < q->count; k += q->period) {
            const bool is_empty = k < q->gap || (absent != NULL && osd_has_block(absent, k));
            if (is_hole(o, &(struct store_id){q->head, q->first + k}, is_empty))
                bits[k / 8] |= (uint8_t)(1u << (k % 8));
        }
    }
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
    struct holes q;
    const uint64_t *absent = NULL;
    uint8_t body[WIRE_HOLES_FAR_ANSWER];

    if (req->body.len != WIRE_HOLES_SIZE || req->data_len != 0) {
        rpc_reply_status(req, -EINVAL);
        return;
    }
    wire_osd_holes_get(req->body.base, &h);
    const bool is_far = (h.count & WIRE_HOLES_FAR) != 0;
    h.count &= ~(uint32_t)(WIRE_HOLES_FAR | WIRE_OSD_FRESH); /* fresh.c has seen to the latter */
    int result = holes_admit(o, &h);
    if (result == 0)
        holes_plan(o, &h, &q);
    if (result == 0 && is_far)
        holes_plan_far(o, &q, req->revision);
    if (result == 0 && o->resumed == NULL)
        holes_take_gap(&q, gap_in_memory(o, &q));
    if (result == 0 && o->resumed != NULL && (absent = holes_scan(o, &q)) == NULL) {
        o->resumed->is_suspended = true;
        return;
    }
    uint8_t *bits = result == 0 ? rpc_reply_buffer(req, (h.count + 7) / 8) : NULL;
    if (bits == NULL) {
        rpc_reply_status(req, result == 0 ? -EBUSY : result);
        return;
    }
    memset(bits, 0, (h.count + 7) / 8);
    holes_find(o, &q, absent, bits);
    const uint32_t looked = q.count;
    const struct wire_holes_reply reply = {
        .count = looked,
        .pen_stays_ms = holes_promise(o, h.image),
        .data_crc = crc32c(0, bits, (looked + 7) / 8),
        .has_gap = is_far,
        .gap = q.tells_gap ? gap_before_uses(o, &q) : 0,
    };
    req->status = 0;
    req->reply_body = wire_holes_reply_encode(reply, body); /* so short, it is copied */
    req->reply_data = bits;
    req->reply_data_len = (looked + 7) / 8;
    rpc_reply(req);
}
