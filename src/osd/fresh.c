#include "osd/fresh.h"

#include <errno.h>

#include "base/mutant.h"
#include "base/pool.h"
#include "net/wire_osd.h"
#include "osd/internal.h"
#include "osd/lease.h"
#include "osd/osd.h"
#include "osd/pg.h"
#include "osd/read.h"

enum { FRESH_WAIT_MS = 1000 }; /* half of a client's timeout */

struct fresh_wait {
    struct list link;
    struct rpc_request *req;
    uint32_t pool;       /* whose PGs the request is about; 0: only the PG in its header */
    uint32_t lease_last; /* the number of the last lease request before it arrived */
    uint64_t arrival_ns;
};

/* Other kinds have something else at the place of the flag. */
static bool kind_has_flag(uint16_t kind)
{
    return kind == WIRE_OSD_READ || kind == WIRE_OSD_ROWS || kind == WIRE_OSD_ZERO ||
           kind == WIRE_OSD_HOLES || kind == WIRE_OSD_EXTENTS || kind == WIRE_OSD_OBJECTS;
}

/* Two queries are answered for all PGs of a pool that we lead. Returns 0 for other requests. */
static uint32_t pool_of_query(const struct osd *o, const struct rpc_request *req)
{
    const struct map_image *image = map_image(o->map, get_u64(req->body.base));
    const bool is_for_all =
        req->kind == WIRE_OSD_HOLES ||
        (req->kind == WIRE_OSD_EXTENTS && (wire_osd_flags(req->body) & WIRE_OSD_ALL_PGS) != 0);

    return is_for_all && image != NULL && RULE(fresh_leases_of_pool) ? image->pool : 0;
}

/* A PG without live leases holds up nobody, since admission refuses to answer for it anyway. */
static bool pg_is_awaited(const struct osd_pg *pg, const struct fresh_wait *w)
{
    return pg != NULL && osd_pg_acting(pg) && !osd_leased_since(pg, w->lease_last) &&
           osd_leased(pg);
}

static bool wait_is_over(struct osd *o, const struct fresh_wait *w)
{
    if (w->pool == 0)
        return !pg_is_awaited(osd_pg_find(o, w->req->pg), w);
    list_for_each (pos, &o->ours) {
        const struct osd_pg *pg = container_of(pos, struct osd_pg, ours_link);
        if (pg->id >> 32 == w->pool && pg_is_awaited(pg, w))
            return false;
    }
    return true;
}

/* If no lease request has left since the last call, the PG is still queued for the next ones. */
static void pg_want_leases(struct osd_pg *pg, const struct fresh_wait *w)
{
    if (pg->lease_wanted == w->lease_last + 1)
        return;
    pg->lease_wanted = w->lease_last + 1;
    osd_lease_want(pg);
}

static void wait_want_leases(struct osd *o, const struct fresh_wait *w)
{
    if (w->pool == 0) {
        pg_want_leases(osd_pg_find(o, w->req->pg), w);
        return;
    }
    list_for_each (pos, &o->ours) {
        struct osd_pg *pg = container_of(pos, struct osd_pg, ours_link);
        if (pg->id >> 32 == w->pool && pg_is_awaited(pg, w))
            pg_want_leases(pg, w);
    }
}

static struct rpc_request *wait_end(struct osd *o, struct fresh_wait *w)
{
    struct rpc_request *req = w->req;

    list_remove(&w->link);
    pool_put(&o->fresh.pool, w);
    return req;
}

/* -EBUSY would tell a retried ZERO that it was not executed. */
static void request_refuse(const struct osd *o, struct rpc_request *req)
{
    req->reply_revision = o->map->revision;
    rpc_reply_status(req, -EAGAIN);
}

static void fresh_step(struct task *task)
{
    struct osd *o = container_of(task, struct osd, fresh.task);
    struct osd_fresh *f = &o->fresh;

    /* Each is taken off the list first, since its handler may fail the OSD, and so empty the list. */
    for (size_t left = f->pool.used; left > 0 && !list_empty(&f->waiting); left--) {
        struct fresh_wait *w = container_of(list_pop(&f->waiting), struct fresh_wait, link);
        if (wait_is_over(o, w)) {
            struct rpc_request *req = wait_end(o, w);
            f->starting = req;
            osd_handle(o, req);
            f->starting = NULL;
        } else if (loop_turn_ns(o->loop) >= w->arrival_ns + FRESH_WAIT_MS * NS_PER_MS) {
            request_refuse(o, wait_end(o, w));
        } else {
            list_push(&f->waiting, &w->link);
        }
    }
    if (!list_empty(&f->waiting))
        osd_tick_soon(o);
}

bool osd_fresh_takes(struct osd *o, struct rpc_request *req)
{
    struct osd_fresh *f = &o->fresh;

    if (req == f->starting || o->resumed != NULL || !kind_has_flag(req->kind) || !RULE(fresh_lease))
        return false;
    const struct fresh_wait wait = {
        .req = req,
        .pool = pool_of_query(o, req),
        .lease_last = o->lease_last - (MUTANT(earlier_request_is_fresh) ? 2 : 0),
        .arrival_ns = loop_turn_ns(o->loop),
    };
    if (wait_is_over(o, &wait))
        return false;
    struct fresh_wait *w = pool_get(&f->pool);
    if (w == NULL) {
        request_refuse(o, req);
        return true;
    }
    *w = wait;
    list_init(&w->link);
    list_push(&f->waiting, &w->link);
    wait_want_leases(o, w);
    return true;
}

void osd_fresh_wake(struct osd *o)
{
    if (!list_empty(&o->fresh.waiting))
        loop_wake(o->loop, &o->fresh.task);
}

void osd_fresh_refuse(struct osd *o)
{
    struct list *waiting = &o->fresh.waiting;

    while (!list_empty(waiting))
        request_refuse(o, wait_end(o, container_of(waiting->next, struct fresh_wait, link)));
}

void osd_fresh_init(struct osd *o)
{
    task_init(&o->fresh.task, fresh_step);
    pool_init(&o->fresh.pool, OSD_READS_MAX, sizeof(struct fresh_wait), 64);
    list_init(&o->fresh.waiting);
}

void osd_fresh_deinit(struct osd *o)
{
    task_cancel(&o->fresh.task);
    pool_deinit(&o->fresh.pool);
}
