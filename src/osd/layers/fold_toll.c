/*
 * Keeps clients from creating objects in layers faster than merges remove them.
 *
 * The window alone cannot (fold_window.c): it has a limit, and a merge that copies may cost many times
 * as much as a client's write. So while the toll is *on* (fold.c), a write that creates an object in a
 * layer is answered only once this OSD has merged FOLD_TOLL_OBJECTS for it. That is more than one because
 * layers that pile up are merged in pairs, so an object may move more than once. Unused credit is saved
 * for a while, and a light load therefore never waits.
 *
 * Only the answer waits. The write is durable on all members by then, and holds no lock and no place
 * among the PG's versions. To the protocol that is a delay in the network, and to the client a reason to
 * shrink its window (client/flow.c).
 *
 * A delayed write keeps its request and its memory, which merges and other clients need too. So writes
 * that may have to wait are limited by *weight* from their arrival, and PGs share that limit. The
 * last write may exceed it: if a large one had to fit, small ones would always take the room first.
 */

#include "osd/layers/fold_toll.h"

#include <errno.h>

#include "base/mark.h"
#include "base/share.h"
#include "net/wire_osd.h"
#include "osd/internal.h"
#include "osd/layers/fold.h"
#include "osd/pg.h"
#include "osd/write.h"

enum {
    WEIGHT_MAX = 4 << 20,          /* a third of the memory for clients' requests */
    WEIGHT_MIN = 32 << 10,         /* of a write: so they are at most a quarter of OSD_WRITES_MAX */
    CREDIT_MAX = FOLD_OBJECTS_MAX, /* a full window may end at once */
};

bool osd_toll_admit(struct osd_write *w)
{
    struct osd_toll *t = &w->osd->toll;
    struct store_object object;

    if (!t->is_on || store_layer_number(w->id.image) == 0 ||
        (store_lookup(w->osd->store, &w->id, &object) && !object.deleted))
        return true;
    const uint32_t weight = w->req->data_len > WEIGHT_MIN ? w->req->data_len : WEIGHT_MIN;
    if (!share_allows(w->pg->toll_weight, WEIGHT_MIN, t->weight, WEIGHT_MAX))
        return false;
    w->toll_weight = weight;
    w->pg->toll_weight += weight;
    t->weight += weight;
    return true;
}

void osd_toll_release(struct osd_write *w)
{
    w->pg->toll_weight -= w->toll_weight;
    w->osd->toll.weight -= w->toll_weight;
    w->toll_weight = 0;
}

static bool toll_pay(struct osd_toll *t)
{
    if (t->credit < FOLD_TOLL_OBJECTS)
        return false;
    t->credit -= FOLD_TOLL_OBJECTS;
    return true;
}

bool osd_toll_delays(struct osd_write *w)
{
    struct osd_toll *t = &w->osd->toll;

    if (!list_empty(&w->link))
        return true;
    /* Of several writes that found no object, only the first has created it. */
    if (w->toll_weight == 0 || !t->is_on || w->refuse_status != 0 || w->previous != 0 ||
        (list_empty(&t->line) && toll_pay(t)))
        return false;
    MARK(answer_waits_for_merges);
    list_push(&t->line, &w->link);
    return true;
}

/* Otherwise its record would answer it at once. The client has given up the earlier request. */
bool osd_toll_takes_retry(struct osd_pg *pg, struct rpc_request *req, const struct wire_osd_io *io)
{
    if (pg->toll_weight == 0)
        return false;
    list_for_each (pos, &pg->osd->toll.line) {
        struct osd_write *w = container_of(pos, struct osd_write, link);
        if (w->pg == pg && w->io.client == io->client && w->io.seq == io->seq) {
            rpc_reply_status(w->req, -EAGAIN);
            w->req = req;
            return true;
        }
    }
    return false;
}

void fold_toll_note_merged(struct osd *o)
{
    o->toll.credit += o->toll.credit < CREDIT_MAX;
}

void fold_toll_step(struct osd *o, bool is_on)
{
    struct osd_toll *t = &o->toll;

    t->is_on = is_on;
    while (!list_empty(&t->line)) {
        struct osd_write *w = container_of(t->line.next, struct osd_write, link);
        if (is_on && loop_now(o->loop) < w->started_ns + FOLD_TOLL_WAIT_S * NS_PER_S &&
            !toll_pay(t))
            return;
        list_remove(&w->link);
        osd_toll_release(w);
        loop_wake(o->loop, &w->task);
    }
}
