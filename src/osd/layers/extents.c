#include "osd/layers/layers.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/crc32c.h"
#include "base/mark.h"
#include "base/mutant.h"
#include "base/pool.h"
#include "net/wire_osd.h"
#include "osd/admit.h"
#include "osd/blocks.h"
#include "osd/ec/ec.h"
#include "osd/internal.h"
#include "osd/layers/scan.h"
#include "osd/lease.h"
#include "osd/object.h"
#include "osd/park.h"
#include "osd/pg.h"
#include "osd/scrub/unknown.h"
#include "osd/wire.h"

/*
 * Answers extent queries: which blocks of an image are allocated, and which have changed since a
 * snapshot. The store's index knows the blocks of each layer (layers.c), so no data is read.
 *
 * Layers form a tree. A block can differ between two points of that tree only if it is in a layer
 * above their newest common one. That holds for a snapshot and what was written since, for a
 * rollback, and for clones. While layers are being merged, too much may be reported as changed, but
 * never too little.
 *
 * "Not allocated" and "not changed" are as binding as the reply to a read, so the primary says them
 * only under live read leases (R7 in docs/design/DESIGN.md). It says neither of an object with a
 * write in flight, which may be in our index and on no other member yet. Snapshots have no such
 * writes.
 *
 * A store whose index is not all in memory first scans *markers*, the index keys that list objects
 * by layer, and loads only the objects that have one. For a diff, it scans the layers above the
 * common one. An object that was lost with an index page may hold anything.
 *
 * On an HDD each load is a seek or two. So a client that can do with less, such as NBD's
 * base:allocation, is told there that an object with a marker is all data, unless it is cached.
 */

enum { LOOKUPS_MAX = 4096 };      /* of one question: others wait meanwhile */
enum { MISSES_MAX = 64 };         /* objects that one question loads */
enum { GAP_LOOKUPS_MAX = 16384 }; /* of a question about all PGs, which replaces many */
enum { BOOKMARKS = 8192 };

struct extents {
    struct osd_pg *pg;
    const struct map_image *image;
    const struct map_pool *pool;
    uint64_t shown;  /* layer that a read begins with */
    uint64_t since;  /* … of the other place; 0: there was nothing */
    uint64_t common; /* the newest that both show; 0: none */
    /* The highest layer of either that is unreadable in this PG (damage.c); 0: none. */
    uint64_t damaged;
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
                             bool is_marked, uint8_t *out)
{
    const uint32_t bitmap = wire_extents_bitmap(e->pool->object_size);
    uint64_t blocks[STORE_BLOCKS_MAX / 64] = {0};
    bool is_known = map_pg_of(e->pool, e->image, object) == e->pg->id;

    if (is_known && io->seq == 0 && !MUTANT(extents_in_use) &&
        osd_object_is_written(e->pg->osd, &(struct store_id){e->shown, object})) {
        MARK(extents_of_what_is_written);
        is_known = false;
    }
    if (is_known && !is_marked) {
        memset(out, (io->flags & WIRE_OSD_CHANGES) != 0 && e->common != 0 ? UINT8_MAX : 0, bitmap);
        memset(out + bitmap, 0, bitmap);
        return;
    }
    if (!is_known || store_peek(e->pg->osd->store, &(struct store_id){e->shown, object}) != 0) {
        memset(out, UINT8_MAX, 2 * (size_t)bitmap);
        return;
    }
    extents_add(e, object, e->shown, e->common, blocks);
    extents_add(e, object, e->since, e->common, blocks);
    if (e->damaged > e->common)
        memset(blocks, UINT8_MAX, sizeof(blocks));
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
    const uint64_t shown = osd_pg_damaged_layer(e->pg, e->shown);
    const uint64_t since = osd_pg_damaged_layer(e->pg, e->since);
    e->damaged = shown > since ? shown : since;
    bool is_of_another = e->since != 0 && store_layer_root(e->since) != store_layer_root(e->shown);
    return is_of_another ? -EINVAL : 0;
}

/* ---- Which objects have to be looked up ---- */

/* In this order. Each may wait for pages. */
enum survey_state { SURVEY_NEW, SURVEY_EMPTY_RUN, SURVEY_MARKERS, SURVEY_LOADING };

struct extents_survey {
    enum survey_state state;
    uint32_t empty; /* objects in a row that are absent */
    uint32_t count; /* otherwise, objects to describe */
    struct layer_scan scan;
    uint64_t marked[LOOKUPS_MAX / 64]; /* the others are in none of the layers that matter */
};

/* After a split, they are not all ours to speak for. */
static bool are_in_pg(const struct extents *e, const struct wire_osd_extents *q, uint32_t count)
{
    const uint64_t last = q->io.object + (uint64_t)(count - 1) * q->stride;

    return count > 0 && last >= q->io.object && q->stride % map_pool_period(e->pool) == 0 &&
           map_pg_of(e->pool, e->image, last) == e->pg->id;
}

static uint32_t objects_at_once(const struct extents *e, const struct wire_osd_extents *q)
{
    const uint32_t looks = e->layers < LOOKUPS_MAX ? LOOKUPS_MAX / (e->layers + 1) : 1;

    return q->count < looks ? q->count : looks;
}

static struct store_run run_of(const struct extents *e, const struct wire_osd_extents *q,
                               uint32_t count)
{
    struct osd_parked *parked = e->pg->osd->resumed;

    return (struct store_run){.first.object = q->io.object,
                              .stride = q->stride,
                              .count = are_in_pg(e, q, count) ? count : 0,
                              .lookups = LOOKUPS_MAX,
                              .wake = parked != NULL ? &parked->task : NULL};
}

static struct extents_survey *survey_in_memory(const struct extents *e,
                                               const struct wire_osd_extents *q,
                                               struct extents_survey *s)
{
    struct store_run run = run_of(e, q, q->reach);

    run.first.image = e->shown;
    s->empty = run.count > 0 && store_find_empty_run(e->pg->osd->store, &run) ? run.count : 0;
    s->count = objects_at_once(e, q);
    memset(s->marked, UINT8_MAX, sizeof(s->marked));
    return s;
}

/* A damaged layer may have had any object, so its markers say nothing. */
static struct extents_survey *survey_of_damage(const struct extents *e,
                                               const struct wire_osd_extents *q,
                                               struct extents_survey *s)
{
    s->empty = 0;
    s->count = objects_at_once(e, q);
    memset(s->marked, UINT8_MAX, sizeof(s->marked));
    return s;
}

/* The damage matters to a question about changes only if the two places do not share it. */
static bool meets_damage(const struct extents *e, const struct wire_osd_extents *q)
{
    return e->damaged > ((q->io.flags & WIRE_OSD_CHANGES) != 0 ? e->common : 0);
}

/* Ends the answer early if too many objects miss. */
static void survey_load(const struct extents *e, const struct wire_osd_extents *q,
                        struct extents_survey *s)
{
    struct osd *o = e->pg->osd;
    struct store_id *ids = mem_zalloc(s->count * sizeof(*ids));
    uint32_t misses_left = MISSES_MAX;
    uint32_t count = 0, i = 0;

    for (; i < s->count && misses_left > 0; i++) {
        if (!osd_has_block(s->marked, i))
            continue;
        ids[count] = (struct store_id){e->shown, q->io.object + (uint64_t)i * q->stride};
        misses_left -= store_peek(o->store, &ids[count++]) == -EAGAIN;
    }
    s->count = i;
    osd_parked_load(o->resumed, ids, count);
}

static struct layer_range layers_of(const struct extents *e, const struct wire_osd_extents *q)
{
    return (struct layer_range){{e->shown, e->since},
                                (q->io.flags & WIRE_OSD_CHANGES) != 0 ? e->common : 0};
}

/* NULL: not yet. A scan that takes too long is given up, and a few objects are loaded instead. */
static struct extents_survey *survey_in_pages(const struct extents *e,
                                              const struct wire_osd_extents *q)
{
    struct osd *o = e->pg->osd;
    const bool is_overdue = osd_parked_is_overdue(o->resumed);
    const struct layer_range layers = layers_of(e, q);
    struct extents_survey *s = osd_parked_state(
        o->resumed, layer_range_hash(o, layers) ^ map_pool_period(e->pool), sizeof(*s));

    if (s->state == SURVEY_NEW) {
        s->scan = (struct layer_scan){layers, run_of(e, q, q->reach)};
        s->state = SURVEY_EMPTY_RUN;
    }
    if (s->state == SURVEY_EMPTY_RUN) {
        if (!is_overdue && !layer_scan_step(o, &s->scan))
            return NULL;
        s->empty = is_overdue ? 0 : s->scan.run.count;
        if (s->empty >= q->count)
            return s;
        s->count = objects_at_once(e, q);
        s->scan = (struct layer_scan){layers, run_of(e, q, s->count)};
        s->scan.run.bits = s->marked;
        s->state = SURVEY_MARKERS;
    }
    if (s->state == SURVEY_MARKERS) {
        if (is_overdue || s->scan.run.count == 0)
            memset(s->marked, UINT8_MAX, sizeof(s->marked));
        else if (!layer_scan_step(o, &s->scan))
            return NULL;
        else if ((q->io.flags & WIRE_OSD_COARSE) != 0 && store_activity(o->store).index_seeks)
            return s;
        survey_load(e, q, s);
        s->state = SURVEY_LOADING;
        return osd_parked_missing(o->resumed) == NULL ? s : NULL;
    }
    const struct store_id *missing = osd_parked_missing(o->resumed);
    if (missing != NULL)
        s->count = (uint32_t)((missing->object - q->io.object) / q->stride);
    return s;
}

/* ---- How far all of our PGs are empty ---- */

/* An object that we only have a replica of ends the gap too, as its primary would. False: not yet. */
static bool gap_find(const struct extents *e, const struct wire_osd_extents *q, uint64_t revision,
                     uint32_t *count)
{
    struct osd *o = e->pg->osd;
    struct osd_parked *parked = o->resumed;
    const struct layer_range layers = layers_of(e, q);
    struct store_run run = {.first.object = q->io.object,
                            .stride = 1,
                            .count = q->reach,
                            .count_min = q->count,
                            .lookups = GAP_LOOKUPS_MAX};

    *count = 0;
    if (e->pg->view.primary != o->config.id || q->io.object > UINT64_MAX - q->reach ||
        !layer_range_is_known(o, layers, e->pool->id, revision) ||
        (parked != NULL && osd_parked_is_overdue(parked)))
        return true;
    if (parked == NULL) {
        run.first.image = e->shown;
        *count = store_find_empty_run(o->store, &run) ? run.count : 0;
        return true;
    }
    struct layer_scan *scan = osd_parked_state(parked, layer_range_hash(o, layers), sizeof(*scan));
    if (scan->run.wake == NULL) {
        run.wake = &parked->task;
        *scan = (struct layer_scan){layers, run};
    }
    if (!layer_scan_step(o, scan))
        return false;
    *count = scan->run.count;
    return true;
}

/* ---- The answer ---- */

static void extents_reply(struct rpc_request *req, uint32_t count, uint8_t *data, uint32_t len)
{
    uint8_t body[WIRE_EXTENTS_ANSWER];
    const struct wire_extents_reply reply = {.count = count,
                                             .data_crc = len > 0 ? crc32c(0, data, len) : 0};

    req->status = 0;
    req->reply_body = wire_extents_reply_encode(reply, body); /* so short, it is copied */
    req->reply_data = data;
    req->reply_data_len = len;
    rpc_reply(req);
}

void osd_extents_handle(struct osd_pg *pg, struct rpc_request *req)
{
    struct extents e = {.pg = pg};
    struct wire_osd_extents q;
    struct extents_survey own;
    int result = extents_admit(&e, req, &q);
    if (result != 0) {
        rpc_reply_status(req, result);
        return;
    }
    extents_find_common(&e);
    struct osd_parked *parked = pg->osd->resumed;
    if ((q.io.flags & WIRE_OSD_ALL_PGS) != 0) {
        uint32_t empty;
        if (gap_find(&e, &q, req->revision, &empty)) {
            MARK_IF(empty > 0, scout_finds_a_hole);
            extents_reply(req, empty, NULL, 0);
        } else {
            parked->is_suspended = true;
        }
        return;
    }
    const struct extents_survey *s = meets_damage(&e, &q) ? survey_of_damage(&e, &q, &own)
                                     : parked != NULL     ? survey_in_pages(&e, &q)
                                                          : survey_in_memory(&e, &q, &own);
    if (s == NULL) {
        parked->is_suspended = true;
        return;
    }
    if (s->empty >= q.count) {
        MARK(extents_are_all_empty);
        extents_reply(req, s->empty, NULL, 0);
        return;
    }
    const uint32_t count = s->count;
    const uint32_t size = 2 * wire_extents_bitmap(e.pool->object_size);
    uint8_t *data = rpc_reply_buffer(req, count * size);
    if (data == NULL) {
        rpc_reply_status(req, -EBUSY);
        return;
    }
    for (uint32_t i = 0; i < count; i++)
        extents_describe(&e, &q.io, q.io.object + (uint64_t)i * q.stride,
                         osd_has_block(s->marked, i), data + (size_t)i * size);
    extents_reply(req, count, data, count * size);
}

/* ---- Which objects to ask about: a volume has too many that might be there ---- */

/*
 * A client's cursor is an epoch and the number of a bookmark. If we do not have that bookmark, the
 * listing begins anew, which only names objects twice.
 */
struct osd_bookmarks {
    uint32_t last;
    struct bookmark {
        uint64_t number, pg, layer, position[2];
        bool started;
    } items[BOOKMARKS];
};

/* One answer, from the layers above the common one. */
struct objects_page {
    struct store_cursor cursor; /* its image is 0 after the last layer */
    uint32_t count;
    uint8_t numbers[8 * WIRE_OBJECTS_MAX];
};

static uint64_t bookmark_save(struct osd_pg *pg, const struct store_cursor *c)
{
    struct osd *o = pg->osd;

    if (o->bookmarks == NULL)
        o->bookmarks = mem_zalloc(sizeof(*o->bookmarks));
    const uint64_t number = (uint64_t)pg->view.epoch << 32 | ++o->bookmarks->last;
    o->bookmarks->items[number % BOOKMARKS] =
        (struct bookmark){number, pg->id, c->image, {c->position[0], c->position[1]}, c->started};
    return number;
}

static struct store_cursor objects_below(const struct extents *e, uint64_t layer)
{
    const struct layer_range layers = {{e->shown, e->since}, e->common};

    return (struct store_cursor){.pg = e->pg->id,
                                 .image = layer_range_below(e->pg->osd, layers, layer)};
}

static struct store_cursor bookmark_load(const struct extents *e, uint64_t number)
{
    const struct osd_bookmarks *all = e->pg->osd->bookmarks;
    const struct bookmark *b = all != NULL ? &all->items[number % BOOKMARKS] : NULL;

    if (b == NULL || b->number != number || number >> 32 != e->pg->view.epoch ||
        b->pg != e->pg->id || store_layer_root(b->layer) != e->image->root)
        return objects_below(e, UINT64_MAX);
    return (struct store_cursor){.pg = b->pg,
                                 .image = b->layer,
                                 .position = {b->position[0], b->position[1]},
                                 .started = b->started};
}

static void objects_list(const struct extents *e, struct objects_page *page, struct task *wake)
{
    struct store_cursor *cursor = &page->cursor;
    struct store_object some[64];

    while (cursor->image != 0 && page->count + COUNT_OF(some) <= WIRE_OBJECTS_MAX) {
        cursor->wake = wake;
        const uint32_t listed =
            store_list(e->pg->osd->store, e->pg->id, 0, cursor, some, COUNT_OF(some));
        for (uint32_t i = 0; i < listed; i++)
            put_u64(page->numbers + 8 * (size_t)page->count++, some[i].id.object);
        if (cursor->ended)
            *cursor = objects_below(e, cursor->image);
        else if (listed == 0)
            break;
    }
}

static void objects_reply(struct osd_pg *pg, struct rpc_request *req,
                          const struct objects_page *page)
{
    uint8_t *data = rpc_reply_buffer(req, sizeof(page->numbers));
    const uint32_t len = 8 * page->count;
    uint8_t body[WIRE_OBJECTS_ANSWER];

    if (data == NULL) {
        rpc_reply_status(req, -EBUSY);
        return;
    }
    memcpy(data, page->numbers, len);
    const struct wire_objects_reply reply = {
        .cursor = page->cursor.image != 0 ? bookmark_save(pg, &page->cursor) : 0,
        .data_crc = crc32c(0, data, len),
    };
    req->status = 0;
    req->reply_body = wire_objects_reply_encode(reply, body); /* so short, it is copied */
    req->reply_data = data;
    req->reply_data_len = len;
    rpc_reply(req);
}

void osd_objects_handle(struct osd_pg *pg, struct rpc_request *req)
{
    struct osd_parked *parked = pg->osd->resumed;
    struct extents e = {.pg = pg};
    struct wire_osd_extents q;
    struct objects_page own;
    int result = extents_admit(&e, req, &q);

    if (result == 0 && store_unknown_in(pg->osd->store, pg->id, e.shown))
        result = osd_pg_meets_unknown(pg, &(struct store_id){e.shown, q.io.object});
    if (result != 0) {
        rpc_reply_status(req, result);
        return;
    }
    extents_find_common(&e);
    if (e.damaged > e.common) { /* nobody can list the objects that it lacks */
        rpc_reply_status(req, -ENODATA);
        return;
    }
    struct objects_page *page = parked != NULL ? osd_parked_state(parked, 0, sizeof(*page)) : &own;
    if (parked == NULL || page->cursor.pg == 0) {
        page->cursor = bookmark_load(&e, wire_objects_cursor(req->body.base));
        page->count = 0;
    }
    objects_list(&e, page, parked != NULL ? &parked->task : NULL);
    if (parked != NULL && page->cursor.is_waiting && !osd_parked_is_overdue(parked))
        parked->is_suspended = true;
    else
        objects_reply(pg, req, page);
}
