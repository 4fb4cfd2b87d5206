#include "osd/park.h"

#include <stdlib.h>

#include "base/pool.h"
#include "base/prng.h"
#include "net/wire_osd.h"
#include "osd/batch.h"
#include "osd/internal.h"
#include "osd/layers/layers.h"
#include "osd/object_id.h"
#include "osd/osd.h"
#include "osd/pg.h"
#include "osd/pin.h"
#include "osd/prefetch.h"
#include "osd/read.h"
#include "osd/wire.h"

enum { PARKED_MAX = 2048, QUEUES = 256, QUERY_OVERDUE_MS = 500 };
/* With more requests parked, the OSD has other work while it waits, and a PREFETCH only costs. */
enum { PREFETCH_PARKED_MAX = 8 };
enum {
    QUERY_LOADS_MAX = 16,    /* of all queries together, but each may always have one */
    QUERY_LOADING_MS = 1000, /* from its arrival: half its client's timeout */
};

struct osd_parking {
    struct pool pool;
    struct list queues[QUEUES]; /* by a hash of the PG, in order of arrival */
    uint32_t loads;             /* of queries, under way */
};

/* ---- What a request needs. A malformed one needs nothing, since its handler refuses it. ---- */

struct need {
    struct store_id id;
    enum store_reach reach;
};

static bool is_query(const struct rpc_request *req)
{
    return req->kind == WIRE_OSD_HOLES || req->kind == WIRE_OSD_EXTENTS ||
           req->kind == WIRE_OSD_OBJECTS;
}

static bool is_background(const struct rpc_request *req)
{
    return req->kind == WIRE_PUSH || req->kind == WIRE_FETCH || req->kind == WIRE_SHARD_SUM;
}

/* A push or fetch would time out behind the background reads of a checkpoint or a listing. */
static enum osd_pin_kind pin_kind_of(const struct rpc_request *req)
{
    return req->kind == WIRE_SHARD_SUM ? OSD_PIN_BACKGROUND : OSD_PIN_CLIENT;
}

static bool is_near_read(const struct rpc_request *req)
{
    struct wire_osd_io io;

    if (req->kind != WIRE_OSD_READ || req->body.len < WIRE_OSD_IO_SIZE)
        return false;
    wire_osd_io_get(req->body.base, &io);
    return (io.flags & (WIRE_OSD_NEAR | WIRE_OSD_LEADS)) == WIRE_OSD_NEAR;
}

/* A client names an image, which may be a clone. */
static bool need_of_client(struct osd *o, const struct rpc_request *req, struct need *out)
{
    struct wire_osd_io io;

    if (req->body.len < WIRE_OSD_IO_SIZE)
        return false;
    wire_osd_io_get(req->body.base, &io);
    const struct map_image *image = map_image(o->map, io.image);
    if (image == NULL)
        return false;
    osd_see_layers(&io, image);
    const struct osd_pg *pg = image->head != 0 ? osd_pg_find(o, req->pg) : NULL;
    const bool may_be_coded = pg == NULL || pg->code.k != 0;
    out->reach = osd_layers_needed(o, &io, osd_access_of(req, &io, may_be_coded), &out->id);
    return true;
}

static bool need_of_sub_write(struct slice body, struct need *out)
{
    struct wire_sub_write m;

    if (!wire_sub_write_decode(body, &m, NULL))
        return false;
    *out = (struct need){m.id, m.kind == WIRE_SUB_ADOPT ? STORE_ALL_LAYERS : STORE_ONE_LAYER};
    return true;
}

static bool object_of_fetch(struct slice body, struct store_id *out)
{
    struct wire_fetch m;

    if (!wire_fetch_decode(body, &m))
        return false;
    *out = m.id;
    return true;
}

static bool object_of_push(struct slice body, struct store_id *out)
{
    struct wire_state_name name;

    if (!wire_push_peek(body, &name))
        return false;
    *out = name.id;
    return true;
}

/* The asker's map may be older or newer than ours. */
static bool view_is_in_chain(const struct osd *o, const struct osd_view *view)
{
    uint32_t found = 0;

    for (uint64_t at = view->layers[0].image; at != 0 && found < view->count;
         at = osd_layer_below(o, at))
        found += at == view->layers[found].image;
    return found == view->count;
}

static bool need_of_shard_read(const struct osd *o, struct slice body, struct need *out)
{
    struct osd_view view;

    if (!wire_shard_read_decode(body, &(struct wire_shard_read){.view = &view}))
        return false;
    out->id = (struct store_id){view.layers[0].image, view.object};
    out->reach = view.count == 1              ? STORE_ONE_LAYER
                 : view_is_in_chain(o, &view) ? STORE_CHAIN
                                              : STORE_ALL_LAYERS;
    return true;
}

static bool need_of(struct osd *o, const struct rpc_request *req, struct need *out)
{
    out->reach = STORE_ALL_LAYERS;
    switch (req->kind) {
    case WIRE_OSD_READ:
    case WIRE_OSD_ROWS:
    case WIRE_OSD_WRITE:
    case WIRE_OSD_ZERO:
        return need_of_client(o, req, out);
    case WIRE_SUB_WRITE:
        return need_of_sub_write(req->body, out);
    case WIRE_FETCH:
        return object_of_fetch(req->body, &out->id);
    case WIRE_PUSH:
        return object_of_push(req->body, &out->id);
    case WIRE_SHARD_READ:
    case WIRE_SHARD_SUM:
        return need_of_shard_read(o, req->body, out);
    default:
        return false;
    }
}

static void pin_compared(struct osd_parked *p)
{
    struct store_id ids[WIRE_COMPARE_MAX];
    struct wire_compare m;
    const uint32_t count = wire_compare_decode(p->req->body, &m) ? m.count : 0;

    for (uint32_t i = 0; i < count; i++)
        ids[i] = m.items[i].id;
    osd_pins_start(p->osd, &p->pins, ids, count, &p->task);
}

/* ---- Order ---- */

static struct list *queue_of(const struct osd *o, const struct rpc_request *req)
{
    return &o->parking->queues[mix64(req->pg) % QUEUES];
}

/* A member would refuse an object's sub-writes (I1), or a PG's pushes (I6), in another order. */
static bool keeps_order_with(const struct osd_parked *p, const struct rpc_request *req,
                             const struct store_id *id)
{
    if (p->pin.osd == NULL || p->req->pg != req->pg)
        return false;
    return osd_same_object(&p->pin.pin.id, id) ||
           (p->req->kind == WIRE_PUSH && req->kind == WIRE_PUSH);
}

static bool has_predecessor(const struct osd *o, const struct rpc_request *req,
                            const struct store_id *id)
{
    const struct list *queue = queue_of(o, req);

    list_for_each (pos, queue) {
        const struct osd_parked *p = container_of(pos, struct osd_parked, link);
        if (p->req == req)
            break;
        if (keeps_order_with(p, req, id))
            return true;
    }
    return false;
}

/* Call it before the reply, which frees the request. */
static void parked_dequeue(struct osd_parked *p)
{
    const struct list *queue = queue_of(p->osd, p->req);

    for (struct list *pos = p->link.next; p->pin.osd != NULL && pos != queue; pos = pos->next) {
        struct osd_parked *later = container_of(pos, struct osd_parked, link);
        if (keeps_order_with(later, p->req, &p->pin.pin.id))
            loop_wake(p->osd->loop, &later->task);
    }
    list_remove(&p->link);
}

/* ---- The objects of a query. Its client waits, and mostly reads them next. ---- */

static void query_count_loads(struct osd_parked *p)
{
    const uint32_t loads = osd_pins_are_ready(&p->pins) ? 0 : p->pins.count - p->pins.loaded;

    p->osd->parking->loads += loads - p->loads;
    p->loads = loads;
}

/* True: it is time to answer. */
static bool query_load(struct osd_parked *p)
{
    struct osd *o = p->osd;
    struct osd_pins *pins = &p->pins;

    query_count_loads(p);
    if (pins->loaded > 0 && loop_now(o->loop) >= p->arrival_ns + QUERY_LOADING_MS * NS_PER_MS)
        return true;
    while (pins->count < p->wanted_count &&
           (p->loads == 0 || o->parking->loads < QUERY_LOADS_MAX)) {
        const uint32_t i = pins->count++;
        osd_pin(o, &pins->items[i], &p->wanted[i], OSD_PIN_CLIENT, &p->task);
        query_count_loads(p);
    }
    return pins->loaded == p->wanted_count;
}

static void query_reset(struct osd_parked *p)
{
    osd_pins_end(&p->pins);
    query_count_loads(p);
    free(p->wanted);
    free(p->state);
    p->wanted = p->state = NULL;
    p->wanted_count = 0;
}

void osd_parked_load(struct osd_parked *p, struct store_id *ids, uint32_t count)
{
    check(p->wanted == NULL && p->pins.items == NULL);
    p->wanted = ids;
    p->wanted_count = count;
    if (count > 0)
        p->pins.items = mem_zalloc(count * sizeof(*p->pins.items));
    query_load(p);
}

const struct store_id *osd_parked_missing(const struct osd_parked *p)
{
    return p->pins.loaded < p->wanted_count ? &p->wanted[p->pins.loaded] : NULL;
}

/* ---- One request ---- */

static void count_lookup(struct osd *o, const struct rpc_request *req, bool is_miss)
{
    if (is_background(req))
        return;
    if (req->kind == WIRE_SUB_WRITE && osd_prefetch_take_miss(o))
        is_miss = true;
    o->counters.index_hits_total += !is_miss;
    o->counters.index_misses_total += is_miss;
}

static void parked_free(struct osd_parked *p)
{
    struct osd *o = p->osd;

    osd_unpin(&p->pin);
    if (p->state != NULL)
        store_cancel_wake(o->store, &p->task);
    query_reset(p);
    task_cancel(&p->task);
    pool_put(&o->parking->pool, p);
}

static void parked_refuse(struct osd_parked *p, int status)
{
    parked_dequeue(p);
    p->req->reply_revision = p->osd->map->revision;
    osd_reply(p->req, status);
    parked_free(p);
}

static bool parked_has_failed(const struct osd_parked *p)
{
    for (uint32_t i = 0; i < p->pins.count; i++) {
        if (p->pins.items[i].result == -EIO)
            return true;
    }
    return p->pin.result == -EIO;
}

static void parked_step(struct task *task)
{
    struct osd_parked *p = container_of(task, struct osd_parked, task);
    struct osd *o = p->osd;
    const bool has_pins = p->wanted != NULL ? query_load(p) : osd_pins_are_ready(&p->pins);

    if (p->pin.result == -EINPROGRESS || !has_pins ||
        (p->pin.osd != NULL && has_predecessor(o, p->req, &p->pin.pin.id)))
        return;
    if (parked_has_failed(p)) {
        parked_refuse(p, -EAGAIN);
        return;
    }
    if (p->pin.osd != NULL)
        count_lookup(o, p->req, p->pin.pin.has_waited);
    parked_dequeue(p);
    p->is_suspended = false;
    o->resumed = p;
    osd_handle(o, p->req);
    o->resumed = NULL;
    if (p->is_suspended)
        list_push(queue_of(o, p->req), &p->link);
    else
        parked_free(p);
}

/* Only the first request that waits for an object tells the members. */
static bool parked_wants_prefetch(const struct osd_parked *p)
{
    return (p->req->kind == WIRE_OSD_WRITE || p->req->kind == WIRE_OSD_ZERO) &&
           p->pin.result == -EINPROGRESS && p->osd->parking->pool.used <= PREFETCH_PARKED_MAX &&
           !has_predecessor(p->osd, p->req, &p->pin.pin.id);
}

/* `need`: of a request that names one object. */
static void parked_start(struct osd *o, struct rpc_request *req, const struct need *need)
{
    struct osd_parked *p = pool_get(&o->parking->pool);

    if (p == NULL) {
        osd_reply(req, -EAGAIN); /* -EBUSY would tell a retry that it was not executed */
        return;
    }
    *p = (struct osd_parked){.arrival_ns = loop_turn_ns(o->loop), .osd = o, .req = req};
    task_init(&p->task, parked_step);
    list_init(&p->link);
    list_push(queue_of(o, req), &p->link);
    if (need != NULL)
        osd_pin_layers(o, &p->pin, &need->id, need->reach, pin_kind_of(req), &p->task);
    else if (req->kind == WIRE_COMPARE)
        pin_compared(p);
    if (parked_wants_prefetch(p))
        osd_prefetch_send(o, req->pg, &p->pin.pin.id);
    parked_step(&p->task);
}

bool osd_park(struct osd *o, struct rpc_request *req)
{
    struct need need;

    if (is_query(req) || req->kind == WIRE_COMPARE) {
        parked_start(o, req, NULL);
        return true;
    }
    if (!need_of(o, req, &need))
        return false;
    if (store_peek_layers(o->store, &need.id, need.reach) == 0 &&
        (o->parking->pool.used == 0 || !has_predecessor(o, req, &need.id))) {
        count_lookup(o, req, false);
        return false;
    }
    parked_start(o, req, &need);
    return true;
}

void *osd_parked_state(struct osd_parked *p, uint64_t name, size_t size)
{
    if (p->state == NULL || p->state_name != name) {
        query_reset(p);
        p->state = mem_zalloc(size);
        p->state_name = name;
    }
    return p->state;
}

bool osd_parked_is_overdue(const struct osd_parked *p)
{
    return loop_now(p->osd->loop) >= p->arrival_ns + QUERY_OVERDUE_MS * NS_PER_MS;
}

/* ---- All of them ---- */

/* Senders that have another OSD to ask do not wait for a slow disk. */
static void parked_tick(struct osd_parked *p, uint64_t now)
{
    const struct osd_pg *pg = osd_pg_find(p->osd, p->req->pg);

    if (is_near_read(p->req) && now >= p->arrival_ns + OSD_NEAR_OVERDUE_MS * NS_PER_MS)
        parked_refuse(p, -ETIMEDOUT);
    else if (pg != NULL && p->req->epoch < pg->promised && osd_parked_is_overdue(p))
        parked_refuse(p, -EAGAIN);
    else if (p->is_suspended && osd_parked_is_overdue(p))
        loop_wake(p->osd->loop, &p->task);
}

void osd_parking_tick(struct osd *o, uint64_t now)
{
    if (o->parking->pool.used == 0)
        return;
    osd_tick_soon(o);
    for (struct list *queue = o->parking->queues; queue < o->parking->queues + QUEUES; queue++) {
        for (struct list *pos = queue->next, *next; pos != queue; pos = next) {
            next = pos->next;
            parked_tick(container_of(pos, struct osd_parked, link), now);
        }
    }
}

void osd_parking_refuse(struct osd *o)
{
    for (struct list *queue = o->parking->queues; queue < o->parking->queues + QUEUES; queue++) {
        while (!list_empty(queue))
            parked_refuse(container_of(queue->prev, struct osd_parked, link), -EAGAIN);
    }
}

void osd_parking_open(struct osd *o)
{
    o->parking = mem_zalloc(sizeof(*o->parking));
    pool_init(&o->parking->pool, PARKED_MAX, sizeof(struct osd_parked), 64);
    for (uint32_t i = 0; i < QUEUES; i++)
        list_init(&o->parking->queues[i]);
}

void osd_parking_close(struct osd *o)
{
    for (struct list *queue = o->parking->queues; queue < o->parking->queues + QUEUES; queue++) {
        while (!list_empty(queue))
            parked_free(container_of(list_pop(queue), struct osd_parked, link));
    }
    pool_deinit(&o->parking->pool);
    free(o->parking);
}
