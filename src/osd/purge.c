/*
 * Drops the objects of deleted images and layers, and of PGs that have moved away.
 *
 * Ids are never reused, so each OSD does this by itself. A pass visits the PGs one by one, and lists
 * only the layers that are gone. A late write that brings an object back asks for another pass.
 *
 * Writes go in rounds. A round shares one flush, and between two rounds the store has no write of the
 * PG, which its activation waits for.
 */

#include "osd/purge.h"

#include <stdlib.h>

#include "base/mark.h"
#include "base/mutant.h"
#include "base/pool.h"
#include "osd/internal.h"
#include "osd/object.h"
#include "osd/pg.h"
#include "osd/pin.h"
#include "osd/scrub/unknown.h"
#include "osd/split.h"

enum { SCAN_MAX = 256, WRITES_MAX = 64 };

struct purge_write {
    struct store_write write;
    struct osd_purge *purge;
};

struct osd_purge {
    struct purge_write writes[WRITES_MAX];
    struct osd *osd;
    struct osd_pg *pg;
    struct store_cursor cursor;
    uint64_t *layers; /* that were gone, and had objects here, when the pass began */
    uint32_t layers_count, layers_capacity, layer_next;
    uint32_t busy; /* of the writes */
    /* The newest version met in the PG, and its object if that is to go: it waits for the end. Image 0: none. */
    uint64_t newest;
    struct store_id last;
    struct osd_pin last_pin;
};

void osd_want_purge(struct osd *o)
{
    o->purge_wanted = true;
    o->purge_again = true;
}

void osd_purge_see_write(struct osd_pg *pg, const struct store_write *w)
{
    if (w->kind == STORE_PREPARE && (pg->foreign || osd_image_is_gone(pg->osd, w->id.image)))
        osd_want_purge(pg->osd);
}

static bool pg_is_leaving(const struct osd_pg *pg)
{
    return pg->foreign || map_pg(pg->osd->map, pg->id) == NULL;
}

/* ---- One object ---- */

static void purge_on_done(struct store_write *w)
{
    struct osd_purge *p = container_of(w, struct purge_write, write)->purge;

    osd_pg_store_done(p->pg);
    if (--p->busy == 0)
        loop_wake(p->osd->loop, &p->osd->task);
}

/* Tombstones go when the store forgets them, and the newest one of a PG has to stay. */
static bool purge_is_due(struct osd *o, const struct osd_pg *pg, const struct store_object *object)
{
    const bool is_kept = object->deleted && map_pg(o->map, pg->id) != NULL && RULE(kept_tombstones);

    if (!pg->foreign && (is_kept || !osd_image_is_gone(o, object->id.image)))
        return false;
    if (osd_object_find(o, &object->id) == NULL || MUTANT(purged_in_use))
        return true;
    MARK(purge_waits_for_an_object_in_use);
    o->purge_again = true; /* somebody still has to do with it */
    return false;
}

/* `grave`: not 0: a tombstone of this version stays. */
static void purge_start(struct osd_purge *p, const struct store_id *id, uint64_t grave)
{
    struct purge_write *w = &p->writes[p->busy++];

    check(osd_pg_is_sorted(p->pg));
    MARK_IF(p->pg->foreign, what_is_foreign_goes);
    if (p->pg->foreign)
        p->pg->purged = p->pg->view.epoch;
    p->osd->purges_moved |= p->pg->foreign;
    p->pg->store_busy++;
    w->purge = p;
    w->write = (struct store_write){.kind = grave != 0 ? STORE_REPLACE : STORE_PURGE,
                                    .id = *id,
                                    .pg = p->pg->id,
                                    .version = grave,
                                    .deleted = grave != 0,
                                    .done = purge_on_done};
    store_write_start(p->osd->store, &w->write);
}

/*
 * The newest thing of a PG leaves a tombstone. It may be all that shows how much we have seen: older tombstones were trimmed
 * for its sake, and another disk's start brings them back. A listing by layer cannot tell whether the PG has anything newer,
 * so the newest object that it meets leaves one.
 */
static bool purge_leaves_grave(const struct osd_purge *p)
{
    return !pg_is_leaving(p->pg) && RULE(grave_of_the_newest);
}

static void purge_last(struct osd_purge *p, bool is_newest)
{
    const struct store_id id = p->last;
    struct store_object object;

    p->last.image = 0;
    if (id.image == 0 || store_is_unknown(p->osd->store, &id) ||
        !store_lookup(p->osd->store, &id, &object))
        return;
    const bool stays = is_newest && purge_leaves_grave(p);
    if (object.pg != p->pg->id) /* it was split meanwhile */
        p->osd->purge_again = true;
    else if (purge_is_due(p->osd, p->pg, &object))
        purge_start(p, &id, stays ? object.version : 0);
}

/* One write at most. */
static void purge_meet(struct osd_purge *p, const struct store_object *object)
{
    const bool is_due = purge_is_due(p->osd, p->pg, object);

    if (object->version > p->newest && purge_leaves_grave(p)) {
        purge_last(p, false);
        p->newest = object->version;
        if (is_due) {
            p->last = object->id;
            osd_pin(p->osd, &p->last_pin, &p->last, OSD_PIN_BACKGROUND, &p->osd->task);
        }
    } else if (is_due) {
        purge_start(p, &object->id, 0);
    }
}

/* ---- The pass ---- */

static void purge_note_layer(void *arg, uint64_t layer, uint64_t blocks)
{
    struct osd_purge *p = arg;

    if (!osd_image_is_gone(p->osd, layer) ||
        (blocks == 0 && store_image_objects(p->osd->store, layer) == 0 && RULE(kept_tombstones)))
        return;
    if (p->layers_count == p->layers_capacity) {
        p->layers_capacity = 2 * p->layers_capacity + 16;
        p->layers = mem_realloc(p->layers, p->layers_capacity * sizeof(*p->layers));
    }
    p->layers[p->layers_count++] = layer;
}

/* False: the PG has no more listings. */
static bool purge_next_layer(struct osd_purge *p)
{
    while (p->layer_next < p->layers_count) {
        const uint64_t layer = p->layers[p->layer_next++];
        uint32_t pool;
        if (store_pool_of(p->osd->store, layer, &pool) && pool == p->pg->id >> 32) {
            p->cursor =
                (struct store_cursor){.pg = p->pg->id, .image = layer, .wake = &p->osd->task};
            return true;
        }
    }
    return false;
}

/* False: it has nothing to purge. A PG with fewer objects than there are layers is cheaper to list whole. */
static bool purge_enter_pg(struct osd_purge *p)
{
    p->layer_next = 0;
    if (!pg_is_leaving(p->pg) && store_count(p->osd->store, p->pg->id) >= p->layers_count)
        return purge_next_layer(p);
    p->layer_next = p->layers_count;
    p->cursor = (struct store_cursor){.pg = p->pg->id, .wake = &p->osd->task};
    return true;
}

/* The next PG in the list that may have something to purge, or none: then the pass is over. */
static void purge_next_pg(struct osd_purge *p)
{
    struct osd *o = p->osd;

    p->newest = p->last.image = 0;
    osd_unpin(&p->last_pin);
    do {
        struct list *next = p->pg == NULL ? o->pgs_list.next : p->pg->link.next;
        p->pg = next == &o->pgs_list ? NULL : container_of(next, struct osd_pg, link);
    } while (p->pg != NULL && !purge_enter_pg(p));
    if (p->pg != NULL)
        return;
    o->purge_wanted = o->purge_again; /* what came up behind the pass */
    o->purges_moved = false;
}

static void purge_begin_pass(struct osd_purge *p)
{
    struct store_images walk = {0};

    p->osd->purge_again = false;
    p->layers_count = 0;
    store_images_walk(p->osd->store, &walk, UINT64_MAX, purge_note_layer, p);
    purge_next_pg(p);
}

static void purge_leave_pg(struct osd_purge *p)
{
    purge_last(p, true);
    if (p->busy > 0)
        return;
    if (pg_is_leaving(p->pg))
        osd_pg_dropped(p->pg);
    purge_next_pg(p);
}

/* False: the store wakes us. */
static bool purge_scan(struct osd_purge *p)
{
    struct store_object object;

    for (uint32_t i = 0; i < SCAN_MAX && p->busy < WRITES_MAX; i++) {
        if (p->last_pin.result == -EINPROGRESS)
            return false;
        if (store_list(p->osd->store, p->pg->id, 0, &p->cursor, &object, 1) == 1) {
            purge_meet(p, &object);
        } else if (!p->cursor.ended) {
            return !p->cursor.is_waiting;
        } else if (!purge_next_layer(p)) {
            purge_leave_pg(p);
            break;
        }
    }
    return true;
}

void osd_purge_step(struct osd *o)
{
    struct osd_purge *p = o->purge;

    if (!o->purge_wanted || p->busy > 0 || !o->registered)
        return;
    if (p->pg == NULL)
        purge_begin_pass(p);
    while (p->pg != NULL && !osd_pg_is_sorted(p->pg)) { /* it lists what may be another's */
        o->purge_again = true;
        purge_next_pg(p);
    }
    if (p->pg != NULL && purge_scan(p) && p->pg != NULL && p->busy == 0)
        osd_walk_on(o);
}

void osd_purge_open(struct osd *o)
{
    o->purge = mem_zalloc(sizeof(*o->purge));
    o->purge->osd = o;
    o->purge_wanted = true; /* images may have been deleted while we were away */
}

void osd_purge_close(struct osd *o)
{
    free(o->purge->layers);
    free(o->purge);
}
