#include "osd/prefetch.h"

#include <stdlib.h>

#include "base/pool.h"
#include "osd/internal.h"
#include "osd/pg.h"
#include "osd/pin.h"
#include "osd/wire.h"

struct prefetch_send {
    struct osd *osd;
    struct rpc_call call;
    uint8_t body[WIRE_PREFETCH_SIZE];
};

/* The object stays in the store's cache after its pin is released. */
struct prefetch_load {
    struct osd_pin pin; /* held: this load is in use */
    struct task task;
};

struct osd_prefetcher {
    struct pool sends;
    struct prefetch_load loads[OSD_PREFETCH_LOADS_MAX];
    uint32_t misses; /* that no sub-write has counted yet */
};

/* ---- The primary ---- */

static void send_on_done(struct rpc_call *call)
{
    struct prefetch_send *send = container_of(call, struct prefetch_send, call);

    pool_put(&send->osd->prefetcher->sends, send);
}

static void send_start(struct osd_pg *pg, uint32_t member, const struct store_id *id)
{
    struct osd *o = pg->osd;
    struct prefetch_send *send = pool_get(&o->prefetcher->sends);

    if (send == NULL)
        return;
    send->osd = o;
    send->call = (struct rpc_call){
        .to = net_endpoint_make(NET_OSD, member),
        .kind = WIRE_PREFETCH,
        .pg = pg->id,
        .epoch = pg->view.epoch,
        .revision = pg->view_revision,
        .body = wire_prefetch_encode(*id, send->body),
        .deadline_ns = loop_now(o->loop) + o->subwrite_ns,
        .done = send_on_done,
    };
    rpc_send_start(o->net, &send->call);
}

void osd_prefetch_send(struct osd *o, uint64_t pg_id, const struct store_id *id)
{
    struct osd_pg *pg = osd_pg_find(o, pg_id);
    uint32_t members[OSD_MEMBERS_MAX];

    if (pg == NULL || !osd_pg_acting(pg))
        return;
    const uint32_t count = osd_pg_need(pg, NULL, members);
    for (uint32_t i = 0; i < count; i++)
        send_start(pg, members[i], id);
}

/* ---- A member ---- */

static void load_step(struct task *task)
{
    struct prefetch_load *load = container_of(task, struct prefetch_load, task);

    if (load->pin.result == -EINPROGRESS)
        return;
    load->pin.osd->prefetcher->misses += load->pin.pin.has_waited;
    osd_unpin(&load->pin);
}

static void load_start(struct osd *o, const struct store_id *id)
{
    for (uint32_t i = 0; i < OSD_PREFETCH_LOADS_MAX; i++) {
        struct prefetch_load *load = &o->prefetcher->loads[i];
        if (load->pin.osd != NULL)
            continue;
        osd_pin_layers(o, &load->pin, id, STORE_ONE_LAYER, OSD_PIN_CLIENT, &load->task);
        load_step(&load->task);
        return;
    }
}

void osd_prefetch_handle(struct osd *o, struct rpc_request *req)
{
    struct store_id id;
    const bool is_valid = wire_prefetch_decode(req->body, &id);

    if (is_valid && osd_pg_find(o, req->pg) != NULL)
        load_start(o, &id);
    rpc_reply_status(req, is_valid ? 0 : -EINVAL);
}

bool osd_prefetch_take_miss(struct osd *o)
{
    if (o->prefetcher->misses == 0)
        return false;
    o->prefetcher->misses--;
    return true;
}

/* ---- Life ---- */

void osd_prefetch_open(struct osd *o)
{
    o->prefetcher = mem_zalloc(sizeof(*o->prefetcher));
    pool_init(&o->prefetcher->sends, OSD_PREFETCH_SENDS_MAX, sizeof(struct prefetch_send), 64);
    for (uint32_t i = 0; i < OSD_PREFETCH_LOADS_MAX; i++)
        task_init(&o->prefetcher->loads[i].task, load_step);
}

void osd_prefetch_close(struct osd *o)
{
    for (uint32_t i = 0; i < OSD_PREFETCH_LOADS_MAX; i++) {
        osd_unpin(&o->prefetcher->loads[i].pin);
        task_cancel(&o->prefetcher->loads[i].task);
    }
    pool_deinit(&o->prefetcher->sends);
    free(o->prefetcher);
}

bool osd_prefetch_is_quiet(const struct osd *o)
{
    return o->prefetcher->sends.used == 0;
}
