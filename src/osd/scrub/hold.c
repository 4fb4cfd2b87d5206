#include "osd/scrub/scrub.h"

#include <errno.h>
#include <stdlib.h>

#include "base/mark.h"
#include "base/pool.h"
#include "osd/internal.h"
#include "osd/lease.h"
#include "osd/object.h"
#include "osd/pg.h"
#include "osd/scrub/repair.h"
#include "osd/split.h"
#include "osd/wire.h"

/*
 * Pauses the writes to an object while a member repairs its replica of it. A member cannot repair
 * an object that is written all the time, because each copy is outdated when it arrives. So it asks
 * the primary for a *hold* on the object's writes:
 *
 *   the member    IDLE -> ASKING -> REPAIRING -> RELEASING -> IDLE
 *   the primary   locks the object, answers, and unlocks it when released, or after HOLD_MS
 *
 * Only progress depends on the hold, since the repair still checks the version. An OSD grants one
 * hold at a time, and asks for one at a time.
 */

enum { HOLD_MS = 1500 }; /* less than a client waits for an answer */

struct granted_hold {
    struct osd_pg *pg;       /* NULL: there is none */
    struct rpc_request *req; /* NULL once answered */
    net_endpoint member;
    uint64_t end_ns;
    struct osd_use use;
};

enum hold_state { HOLD_IDLE, HOLD_ASKING, HOLD_REPAIRING, HOLD_RELEASING };

struct own_hold {
    struct osd_pg *pg;
    struct store_id id;
    enum hold_state state;
    bool in_flight;
    uint8_t body[WIRE_HOLD_SIZE];
    struct rpc_call call;
};

struct osd_holds {
    struct granted_hold granted;
    struct own_hold own;
};

/* ---- The primary ---- */

static void granted_on_begin(struct osd_use *u)
{
    struct osd *o = container_of(u, struct granted_hold, use)->pg->osd;

    loop_wake(o->loop, &o->task);
}

/* osd_holds_reset() follows. */
static void granted_on_refuse(struct osd_use *u, int status)
{
    (void)u, (void)status;
}

static void granted_end(struct granted_hold *h)
{
    if (h->use.object != NULL)
        osd_use_end(&h->use);
    if (h->req != NULL)
        rpc_reply_status(h->req, -EAGAIN);
    *h = (struct granted_hold){0};
}

static void granted_start(struct granted_hold *h, struct osd_pg *pg, struct rpc_request *req,
                          const struct store_id *id)
{
    *h = (struct granted_hold){
        .pg = pg,
        .req = req,
        .member = req->from,
        .end_ns = loop_now(pg->osd->loop) + HOLD_MS * NS_PER_MS,
        .use = {.kind = OSD_USE_COPY,
                .len = STORE_OBJECT_MAX,
                .begin = granted_on_begin,
                .refuse = granted_on_refuse},
    };
    if (osd_use_start(pg, id, &h->use) != 0)
        granted_end(h);
}

static void granted_step(struct granted_hold *h)
{
    if (loop_now(h->pg->osd->loop) >= h->end_ns) {
        granted_end(h);
    } else if (h->use.begun && h->req != NULL) {
        MARK(writes_are_held_for_a_repair);
        if (h->pg->code.k != 0) /* leases carry W, which commits the shard's last version */
            osd_lease_want(h->pg);
        rpc_reply_status(h->req, 0);
        h->req = NULL;
    }
}

void osd_hold_handle(struct osd_pg *pg, struct rpc_request *req)
{
    struct granted_hold *h = &pg->osd->holds->granted;
    struct wire_hold m;

    if (!wire_hold_decode(req->body, &m)) {
        rpc_reply_status(req, -EINVAL);
        return;
    }
    if (h->pg != NULL && h->member == req->from)
        granted_end(h);
    if (!m.holds)
        rpc_reply_status(req, 0);
    else if (!osd_pg_acting(pg) || !osd_object_belongs(pg, &m.id))
        rpc_reply_status(req, -EAGAIN);
    else if (h->pg != NULL)
        rpc_reply_status(req, -EBUSY);
    else
        granted_start(h, pg, req, &m.id);
}

void osd_holds_reset(struct osd_pg *pg)
{
    if (pg->osd->holds->granted.pg == pg)
        granted_end(&pg->osd->holds->granted);
}

/* ---- The member ---- */

static void own_on_answer(struct rpc_call *call)
{
    struct own_hold *h = container_of(call, struct own_hold, call);

    h->in_flight = false;
    loop_wake(h->pg->osd->loop, &h->pg->osd->task);
}

static void own_send(struct own_hold *h, net_endpoint primary, enum hold_state next)
{
    struct osd *o = h->pg->osd;
    const struct wire_hold m = {.id = h->id, .holds = next == HOLD_ASKING};

    h->state = next;
    h->in_flight = true;
    h->call = (struct rpc_call){
        .to = primary,
        .kind = WIRE_HOLD,
        .pg = h->pg->id,
        .epoch = h->pg->view.epoch,
        .revision = h->pg->view_revision,
        .body = wire_hold_encode(m, h->body),
        .deadline_ns = loop_now(o->loop) + HOLD_MS * NS_PER_MS,
        .done = own_on_answer,
    };
    rpc_call_start(o->net, &h->call);
}

bool osd_hold_and_repair(struct osd_pg *pg, const struct store_id *id)
{
    struct own_hold *h = &pg->osd->holds->own;

    if (h->state != HOLD_IDLE)
        return false;
    h->pg = pg;
    h->id = *id;
    own_send(h, net_endpoint_make(NET_OSD, pg->view.primary), HOLD_ASKING);
    return true;
}

static void own_step(struct own_hold *h)
{
    switch (h->state) {
    case HOLD_ASKING: /* even if it was refused: the writes may have stopped */
        osd_repair_retry(h->pg, &h->id);
        h->state = HOLD_REPAIRING;
        return;
    case HOLD_REPAIRING:
        if (!osd_repair_is_under_way(h->pg, &h->id))
            own_send(h, h->call.to, HOLD_RELEASING);
        return;
    case HOLD_RELEASING:
    case HOLD_IDLE:
        h->state = HOLD_IDLE;
        return;
    }
}

/* ---- For the OSD ---- */

void osd_holds_open(struct osd *o)
{
    o->holds = mem_zalloc(sizeof(*o->holds));
}

void osd_holds_close(struct osd *o)
{
    free(o->holds);
}

bool osd_holds_are_quiet(const struct osd *o)
{
    return !o->holds->own.in_flight;
}

void osd_holds_step(struct osd *o)
{
    struct osd_holds *h = o->holds;

    if (h->granted.pg != NULL)
        granted_step(&h->granted);
    if (!h->own.in_flight)
        own_step(&h->own);
    if (h->granted.pg != NULL || h->own.state != HOLD_IDLE)
        osd_tick_soon(o);
}
