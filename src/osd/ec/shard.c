#include "osd/ec/shards.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/crc32c.h"
#include "base/mark.h"
#include "base/mutant.h"
#include "base/pool.h"
#include "base/prng.h"
#include "osd/blocks.h"
#include "osd/ec/code.h"
#include "osd/ec/ec.h"
#include "osd/internal.h"
#include "osd/layers/layers.h"
#include "osd/pg.h"
#include "osd/pin.h"
#include "osd/scrub/repair.h"
#include "osd/wire.h"

/*
 * This OSD's own shard of an erasure-coded object: what its index says about the whole object, and
 * how it is read for other OSDs. A *row* is a stripe of one block on each shard.
 *
 * A row exists on all shards or on none, if only as zeros that take no space. So one shard's index
 * says which blocks the whole object has, and each snapshot layer is encoded by itself.
 *
 * A read must name the position (the shard's index) that the rows were written for, and their
 * version. Versions are never reused, so the replies of different shards fit together, whoever asks
 * and whenever (E8 in docs/design/DESIGN.md).
 */

struct osd_shard_read {
    struct osd_pg *pg;
    struct rpc_request *req;
    struct osd_pin pin;
    struct store_read sr;
    uint32_t crcs[CODE_ROWS_MAX];
    uint32_t position; /* that was asked for */
    struct osd_view view;
};

void osd_coder_open(struct osd *o)
{
    if (o->coder != NULL)
        return;
    struct osd_coder *c = o->coder = mem_zalloc(sizeof(*c));
    arena_init(&c->pages, OSD_STRIPE_PAGES);
    pool_init(&c->stripes, OSD_STRIPES_MAX, sizeof(struct osd_stripe), 64);
    pool_init(&c->shard_reads, OSD_SHARD_READS_MAX, sizeof(struct osd_shard_read), 64);
    pool_init(&c->views, OSD_VIEWS_MAX, sizeof(struct osd_view), 64);
    pool_init(&c->changes, OSD_CHANGES_MAX, sizeof(struct osd_change), 64);
    pool_init(&c->commits, OSD_COMMITS_MAX, sizeof(struct store_write), 64);
    pool_init(&c->settlings, OSD_SETTLINGS_MAX, sizeof(struct osd_settling), 64);
    code_seeds_init(&c->seeds);
}

void osd_coder_close(struct osd *o)
{
    struct osd_coder *c = o->coder;

    if (c == NULL)
        return;
    arena_deinit(&c->pages);
    pool_deinit(&c->stripes);
    pool_deinit(&c->shard_reads);
    pool_deinit(&c->views);
    pool_deinit(&c->changes);
    pool_deinit(&c->commits);
    pool_deinit(&c->settlings);
    free(c);
}

bool osd_coder_is_quiet(const struct osd *o)
{
    const struct osd_coder *c = o->coder;

    return c == NULL ||
           (!c->parity.is_busy && c->stripes.used + c->shard_reads.used + c->views.used +
                                          c->changes.used + c->commits.used + c->settlings.used ==
                                      0);
}

/* ---- What it tells ---- */

void osd_spread(struct osd *o, struct store_object *shard)
{
    const struct osd_pg *pg = osd_pg_find(o, shard->pg);

    if (pg != NULL && pg->code.k != 0)
        code_spread(&pg->code, shard->present);
}

bool osd_shard_is_misplaced(const struct osd_pg *pg, const struct store_id *id)
{
    struct store_object own;

    return store_lookup(pg->osd->store, id, &own) && !own.deleted && own.shard != 0 &&
           own.shard != 1 + map_pg_position(&pg->view, pg->osd->config.id);
}

uint64_t osd_shard_digest(uint64_t version, const uint64_t *rows)
{
    uint64_t digest = mix64(version);

    for (uint32_t i = 0; i < CODE_ROWS_MAX / 64; i++)
        digest = mix64(digest ^ rows[i]);
    return digest < STORE_DIGEST_MIN ? STORE_DIGEST_MIN : digest;
}

uint64_t osd_digest(const struct osd_pg *pg, const struct store_id *id, uint64_t *version)
{
    *version = 0;
    if (store_is_unknown(pg->osd->store, id))
        return STORE_DIGEST_BUSY;
    const uint64_t digest = store_digest(pg->osd->store, id, version);
    struct store_object own;

    if (pg->code.k == 0 || digest < STORE_DIGEST_MIN || !store_lookup(pg->osd->store, id, &own))
        return digest;
    const bool is_ours = own.shard == 1 + map_pg_position(&pg->view, pg->osd->config.id);
    return is_ours ? osd_shard_digest(own.version, own.present) : digest;
}

/* ---- Which versions ---- */

void osd_view_see(struct osd_view *v, uint64_t image, uint64_t version, const uint64_t *rows)
{
    v->layers[v->count].image = image;
    v->layers[v->count++].digest = osd_shard_digest(version, rows);
}

bool osd_view_see_own(struct osd *o, struct osd_view *v, const struct store_id *top,
                      bool looks_below)
{
    const struct code_rows rows = v->rows;
    uint64_t found[CODE_ROWS_MAX / 64] = {0};
    uint32_t left = rows.count;
    struct store_object own;

    for (struct store_id id = *top; id.image != 0 && left > 0;
         id.image = looks_below ? osd_layer_below(o, id.image) : 0) {
        const uint32_t before = left;
        if (!store_lookup(o->store, &id, &own))
            continue;
        if (own.waits)
            return false;
        for (uint32_t row = rows.first; row < rows.first + rows.count; row++) {
            if (!osd_has_block(own.present, row) || osd_has_block(found, row))
                continue;
            found[row / 64] |= 1ull << (row % 64);
            left--;
        }
        if (left < before)
            osd_view_see(v, id.image, own.version, own.present);
    }
    return true;
}

/* ---- Reading it ---- */

static uint64_t view_below(const void *view, uint64_t image)
{
    const struct osd_view *v = view;

    for (uint32_t i = 0; i + 1 < v->count; i++) {
        if (v->layers[i].image == image)
            return v->layers[i + 1].image;
    }
    return 0;
}

/* -EAGAIN: the asker does not know yet that a layer is gone, or a repair waits for room; or what was read
 * of the top layer is of a version that has gone back. */
static int view_check(struct osd *o, const struct osd_view *v, uint32_t position,
                      uint64_t version_read)
{
    for (uint32_t i = 0; i < v->count; i++) {
        const struct store_id id = {v->layers[i].image, v->object};
        /* A gather may outlive its write's use of the object. */
        const int state = store_peek_layers(o->store, &id, STORE_ONE_LAYER);
        struct store_object own;
        if (!osd_pin_is_loaded(state))
            return -EAGAIN;
        if (state != 0 && store_is_unknown(o->store, &id))
            return -EBADMSG;
        const bool is_there = store_lookup(o->store, &id, &own);
        if (is_there && own.waits)
            return -EAGAIN;
        if (!is_there || (osd_shard_digest(own.version, own.present) != v->layers[i].digest &&
                          RULE(version_of_shard)))
            return osd_image_is_gone(o, id.image) ? -EAGAIN : -EILSEQ;
        if (own.shard != position + 1 && RULE(position_of_shard))
            return -EILSEQ;
        if (i == 0 && own.version < version_read)
            return -EAGAIN;
    }
    return 0;
}

/* We have left S with a prepared version that the others rolled back, and are asked for the one below it.
 * Returns that version, or 0. */
static uint64_t view_below_prepared(const struct osd_pg *pg, const struct osd_view *v,
                                    uint32_t position)
{
    const struct store_id id = {v->layers[0].image, v->object};
    struct store_object own;

    if (v->count != 1 || osd_pg_in_set(pg, pg->osd->config.id) ||
        store_peek_layers(pg->osd->store, &id, STORE_ONE_LAYER) != 0 ||
        !store_lookup_prepared(pg->osd->store, &id, &own) ||
        !store_lookup_committed(pg->osd->store, &id, &own))
        return 0;
    const bool fits = !own.waits && own.shard == position + 1 &&
                      osd_shard_digest(own.version, own.present) == v->layers[0].digest;
    return fits && RULE(shard_below_prepared) ? own.version : 0;
}

int osd_shard_read(struct osd_pg *pg, const struct osd_view *view, uint32_t position,
                   struct store_read *r)
{
    const int result = view_check(pg->osd, view, position, 0);
    const bool is_below = result == -EILSEQ && view_below_prepared(pg, view, position) != 0;

    MARK_IF(result == -EILSEQ, shard_is_another_than_asked_for);
    if (result != 0 && !is_below)
        return result;
    r->id = (struct store_id){view->layers[0].image, view->object};
    r->offset = view->rows.first * STORE_BLOCK;
    r->len = view->rows.count * STORE_BLOCK;
    r->prepared = false;
    r->newest = RULE(prepared_shown) && !is_below;
    r->below = view->count > 1 ? view_below : NULL;
    r->below_arg = view;
    store_read_start(pg->osd->store, r);
    return 0;
}

/* A read may have waited for data on its way, and then have met a later write, which may have gone back since. */
int osd_shard_read_end(struct osd_pg *pg, const struct osd_view *view, uint32_t position,
                       const struct store_read *r)
{
    if (osd_is_unreadable(r->result))
        osd_repair_note(pg->osd, &(struct store_id){r->bad_image, view->object}, pg->id);
    if (r->result != 0)
        return osd_is_unreadable(r->result) ? r->result : -EAGAIN;
    if (view_check(pg->osd, view, position, r->version) == 0)
        return 0;
    return !r->newest && r->version != 0 && r->version == view_below_prepared(pg, view, position)
               ? 0
               : -EAGAIN;
}

/* ---- For another OSD ---- */

static void served_end(struct osd_shard_read *r, int result)
{
    struct rpc_request *req = r->req;
    uint8_t body[WIRE_CRC_SIZE * CODE_ROWS_MAX];

    static_assert((int)sizeof(body) <= (int)NET_BODY_INLINE, "it is copied");
    if (result == 0) {
        const struct wire_shard_reply reply = {.rows = r->view.rows.count, .crcs = r->crcs};
        req->reply_body = wire_shard_reply_encode(reply, body);
        req->reply_data = r->sr.buf;
        req->reply_data_len = r->sr.len;
    }
    osd_unpin(&r->pin);
    pool_put(&r->pg->osd->coder->shard_reads, r);
    rpc_reply_status(req, result);
}

/* Up to the last row that we have: all shards of that version have the same. */
static void served_take_all_rows(struct osd_shard_read *r, const struct store_id *id)
{
    struct store_object own = {.version = 0};

    if (!store_is_unknown(r->pg->osd->store, id))
        store_lookup(r->pg->osd->store, id, &own);
    r->view.rows = (struct code_rows){0, CODE_ROWS_MAX};
    while (r->view.rows.count > 1 && !osd_has_block(own.present, r->view.rows.count - 1))
        r->view.rows.count--;
}

static void served_sum(struct osd_shard_read *r)
{
    code_sum_rows(r->sr.buf, r->view.rows.count);
    r->view.rows.count = 1;
    r->sr.len = STORE_BLOCK;
    r->crcs[0] = crc32c_block(r->sr.id.image, r->sr.id.object, 0, r->sr.buf, STORE_BLOCK);
}

static void served_on_read(struct store_read *sr)
{
    struct osd_shard_read *r = container_of(sr, struct osd_shard_read, sr);
    const int result = osd_shard_read_end(r->pg, &r->view, r->position, sr);

    if (result == 0 && r->req->kind == WIRE_SHARD_SUM)
        served_sum(r);
    served_end(r, result);
}

void osd_shard_read_handle(struct osd *o, struct osd_pg *pg, struct rpc_request *req)
{
    struct osd_shard_read *r = pg->code.k != 0 ? pool_get(&o->coder->shard_reads) : NULL;

    if (r == NULL) {
        rpc_reply_status(req, pg->code.k != 0 ? -EBUSY : -EINVAL);
        return;
    }
    r->pg = pg;
    r->req = req;
    r->pin = (struct osd_pin){0};
    struct wire_shard_read m = {.view = &r->view};
    if (!wire_shard_read_decode(req->body, &m) || m.position >= pg->code.n) {
        served_end(r, -EINVAL);
        return;
    }
    r->position = m.position;
    const struct store_id top = {r->view.layers[0].image, r->view.object};
    osd_pin_resident(o, &r->pin, &top);
    if (req->kind == WIRE_SHARD_SUM)
        served_take_all_rows(r, &top);
    store_read_clear(&r->sr);
    r->sr.buf = rpc_reply_buffer(req, r->view.rows.count * STORE_BLOCK);
    r->sr.crcs = r->crcs;
    r->sr.prompts_defrag = req->kind == WIRE_SHARD_READ;
    r->sr.done = served_on_read;
    const int result =
        r->sr.buf != NULL ? osd_shard_read(pg, &r->view, r->position, &r->sr) : -EBUSY;
    if (result != 0)
        served_end(r, result);
}
