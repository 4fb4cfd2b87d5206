/*
 * A PG's unknown ranges: the keys that our store has lost with pages of its index. This file keeps their
 * state, and restore.c repairs them (README, "Lost index pages").
 */

#include "osd/scrub/unknown.h"

#include <errno.h>
#include <stdlib.h>

#include "base/mark.h"
#include "base/mutant.h"
#include "base/pool.h"
#include "meta/index_loss.h"
#include "osd/internal.h"
#include "osd/pg.h"
#include "osd/scrub/repair.h"
#include "osd/scrub/scrub.h"
#include "osd/stable.h"
#include "osd/wire.h"

uint64_t osd_pg_unknown(const struct osd_pg *pg)
{
    return store_unknown(pg->osd->store, pg->id);
}

struct osd_ranges osd_ranges_get(const struct osd_pg *pg)
{
    struct store *store = pg->osd->store;
    struct osd_ranges r = {.serial = osd_pg_unknown(pg)};

    if (r.serial == 0)
        return r;
    r.count = store_unknown_ranges(store, pg->id, NULL, 0);
    r.items = mem_zalloc((r.count + 1) * sizeof(*r.items));
    store_unknown_ranges(store, pg->id, r.items, r.count);
    for (uint32_t i = 0; i < r.count; i++)
        r.newest = r.items[i].newest > r.newest ? r.items[i].newest : r.newest;
    return r;
}

bool osd_ranges_overlap(const struct osd_ranges *r, const struct store_range *other)
{
    for (uint32_t i = 0; i < r->count; i++) {
        if (osd_key_is_before(&r->items[i].first, &other->end) &&
            osd_key_is_before(&other->first, &r->items[i].end))
            return true;
    }
    return false;
}

/* ---- When no member knows ---- */

/* Clones and trashed images count: they keep their root. UINT64_MAX: the pool is empty. */
static uint64_t pool_first_root(const struct map *m, uint32_t pool)
{
    uint64_t first = UINT64_MAX;

    for (const struct map_image *i = m->images; i < m->images + m->images_count; i++)
        first = i->pool == pool && i->root < first ? i->root : first;
    for (const struct map_layer *l = m->layers; l < m->layers + m->layers_count; l++)
        first = l->pool == pool && l->root < first ? l->root : first;
    return first;
}

/* A map from before an image lacks it too, so a range without a bound is never obsolete. */
bool osd_ranges_are_obsolete(const struct osd_ranges *r, const struct osd_pg *pg)
{
    const struct map *m = pg->osd->map;
    const uint64_t first_root = pool_first_root(m, (uint32_t)(pg->id >> 32));

    for (uint32_t i = 0; i < r->count; i++) {
        const uint32_t last = r->items[i].last_root;
        if (last == 0 || last > m->image_last ||
            (last >= first_root && !MUTANT(live_range_is_resolved)))
            return false;
    }
    return pg->osd->registered;
}

bool osd_unknown_is_lost(const struct osd_pg *pg)
{
    return pg->unknown.lost != 0 && pg->unknown.lost == osd_pg_unknown(pg);
}

void osd_unknown_retry(struct osd_pg *pg)
{
    pg->unknown.lost = pg->unknown.retry_ns = pg->unknown.failures = 0;
}

bool osd_unknown_is_accepted(const struct osd_pg *pg)
{
    const uint64_t serial = osd_pg_unknown(pg);

    return serial != 0 && pg->mine &&
           index_loss_state(pg->osd->map, &pg->view, serial) == INDEX_LOSS_ACCEPTED;
}

int osd_pg_meets_unknown(struct osd_pg *pg, const struct store_id *id)
{
    MARK(request_meets_an_unknown_object);
    osd_repair_needs_joiner(pg);
    if (!osd_unknown_is_lost(pg) || osd_repair_awaits_return(pg))
        return -EAGAIN;
    osd_repair_tell_loss(pg->osd, id);
    return -ENODATA;
}

/* ---- Changes ---- */

static void change_on_done(struct store_resolve *change)
{
    struct osd_pg *pg = container_of(change, struct osd_pg, unknown.change);
    struct rpc_request *req = pg->unknown.req;

    pg->unknown.is_changing = false;
    pg->unknown.req = NULL;
    pg->unknown.awaits_ns = 0;
    if (req != NULL)
        rpc_reply_status(req, req->epoch < pg->promised ? -EAGAIN : change->result);
    osd_pg_store_done(pg);
    osd_pg_wake(pg);
    osd_restore_wake(pg->osd);
}

static struct store_resolve *change_begin(struct osd_pg *pg)
{
    pg->unknown.is_changing = true;
    pg->unknown.change = (struct store_resolve){.pg = pg->id, .done = change_on_done};
    pg->store_busy++;
    return &pg->unknown.change;
}

void osd_unknown_resolve(struct osd_pg *pg, uint64_t serial)
{
    if (pg->unknown.is_changing)
        return;
    struct store_resolve *change = change_begin(pg);
    change->serial = serial;
    store_resolve_start(pg->osd->store, change);
}

/* This is like dropping the lost objects, so no recovery in this epoch may rely on an old stale row (I9). */
void osd_unknown_discard(struct osd_pg *pg)
{
    const uint64_t serial = osd_pg_unknown(pg);

    if (serial == 0)
        return;
    MARK(unknown_range_is_discarded);
    pg->purged = pg->view.epoch;
    osd_unknown_resolve(pg, serial);
}

void osd_pg_dropped(struct osd_pg *pg)
{
    osd_stable_forget(pg);
    osd_unknown_discard(pg);
}

void osd_inherit_handle(struct osd_pg *pg, struct rpc_request *req)
{
    struct wire_inherit m;

    if (!wire_inherit_decode(req->body, &m)) {
        rpc_reply_status(req, -EINVAL);
    } else if (pg->unknown.is_changing) {
        rpc_reply_status(req, -EBUSY);
    } else {
        MARK(joiner_inherits_an_unknown_range);
        osd_pg_joins(pg, req->epoch);
        struct store_resolve *change = change_begin(pg);
        change->range = m.range;
        pg->unknown.req = req;
        store_inherit_start(pg->osd->store, change);
    }
}
