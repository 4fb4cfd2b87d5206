#include "volume/zeroer.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/pool.h"

enum {
    PATIENCE_MS = 100,    /* the worker waits for an operation only until it is this old */
    OUTAGE_OBJECTS = 32,  /* a wider operation would involve every PG */
    OUTAGE_PAUSE_MS = 10, /* after a refusal, so that skipping dead PGs is no busy loop */
};

struct zero_op {
    struct client_op op;
    struct list link;
    struct zeroer *zeroer; /* NULL: an orphan */
    struct zero_range range;
    uint64_t batch, started_ns;
    uint32_t epoch;
    uint8_t bytes[]; /* a copy of range.bytes */
};

static struct zero_op *op_of(struct list *link)
{
    return container_of(link, struct zero_op, link);
}

static void ops_free(struct list *ops)
{
    for (struct list *link; (link = list_pop(ops)) != NULL;)
        free(op_of(link));
}

/* ---- Results ---- */

static void zeroer_answer(struct zeroer *z)
{
    struct zero_call *call = z->waiter;
    struct zero_batch *out = call->batch;

    for (out->count = 0; out->count < ZERO_BATCH_MAX && !list_empty(&z->done);) {
        struct zero_op *o = op_of(list_pop(&z->done));
        if (o->range.result < 0 && o->epoch != client_handle_epoch(call->image))
            o->range.result = -EAGAIN; /* our own fence has ended it */
        out->ranges[out->count++] = o->range;
        free(o);
    }
    z->due_ns = list_empty(&z->done) ? UINT64_MAX : 0;
    z->waiter = NULL;
    loop_timer_stop(z->loop, &z->patience);
    worker_answer(&call->ask);
}

static void zeroer_on_timer(struct loop_timer *timer)
{
    zeroer_answer(container_of(timer, struct zeroer, patience));
}

void zeroer_on_collect(struct worker_ask *ask)
{
    struct zero_call *call = container_of(ask, struct zero_call, ask);
    struct zeroer *z = call->zeroer;

    z->waiter = call;
    list_for_each (pos, &z->running) {
        const struct zero_op *o = op_of(pos);
        if (o->range.tag == call->awaited) {
            loop_timer_start(z->loop, &z->patience, o->started_ns + PATIENCE_MS * NS_PER_MS);
            return;
        }
    }
    zeroer_answer(z);
}

/* ---- Operations ---- */

/* With very small objects, a file can be longer than its data can be. */
static uint64_t data_limit(const struct client_handle *h)
{
    return (uint64_t)client_handle_grain(h).object_size << META_FILE_SHIFT;
}

static void op_close(struct zero_op *o)
{
    if (o->op.offset + o->op.len < data_limit(o->op.handle))
        o->range.len = o->op.len;
    o->range.result = o->op.result;
    client_handle_close(o->op.handle);
}

static void op_on_done(struct client_op *op)
{
    struct zero_op *o = container_of(op, struct zero_op, op);
    struct zeroer *z = o->zeroer;

    op_close(o);
    list_remove(&o->link);
    if (z == NULL) {
        free(o);
        return;
    }
    list_push(&z->done, &o->link);
    if (z->waiter != NULL && z->waiter->awaited == o->range.tag) {
        zeroer_answer(z);
    } else if (list_empty(&z->running) || op_of(z->running.prev)->batch < o->batch) {
        z->due_ns = 0; /* the latest batch is complete, so one commit records all of it */
        loop_wake(z->loop, z->task);
    }
}

/* Shortens the operation to objects that are all served, or all not. Returns which. */
static bool op_fit_to_outage(struct client_op *op)
{
    const uint64_t size = client_handle_grain(op->handle).object_size;
    const uint64_t start = op->offset - op->offset % size;
    const uint64_t end = MIN(op->offset + op->len, start + OUTAGE_OBJECTS * size);
    struct client_op probe = *op;

    probe.len = 1;
    const bool is_served = client_op_is_served(&probe);
    probe.offset = start + size;
    while (probe.offset < end && client_op_is_served(&probe) == is_served)
        probe.offset += size;
    op->len = MIN(probe.offset, end) - op->offset;
    return is_served;
}

/* False: there is nothing to send, and the range has its result. */
static bool op_prepare(struct zeroer *z, struct zero_op *o)
{
    struct client_op *op = &o->op;

    *op = (struct client_op){.kind = CLIENT_ZERO,
                             .file = o->range.file,
                             .offset = o->range.offset,
                             .reserve = true, /* partial blocks are written */
                             .work_max = ZERO_OBJECTS_MAX,
                             .done = op_on_done};
    if (o->range.bytes != NULL) {
        op->kind = CLIENT_WRITE;
        op->buf = memcpy(o->bytes, o->range.bytes, o->range.len);
        op->reserve = false;
        o->range.bytes = NULL;
    }
    o->range.result = client_volume_open(z->client, z->volume, &op->handle);
    if (o->range.result < 0)
        return false;
    const uint64_t limit = data_limit(op->handle);
    op->len = op->offset < limit ? MIN(o->range.len, limit - op->offset) : 0;
    if (client_handle_epoch(op->handle) != o->epoch)
        op->result = -EKEYREVOKED;
    else if (!client_op_is_served(op) && !op_fit_to_outage(op))
        op->result = -EAGAIN;
    else if (op->len > 0)
        return true;
    op_close(o);
    return false;
}

static void zeroer_start(const struct zero_call *call)
{
    struct zeroer *z = call->zeroer;
    const uint64_t now = loop_now(z->loop);

    z->batch_last++;
    for (uint32_t i = 0; i < call->batch->count; i++) {
        const struct zero_range *range = &call->batch->ranges[i];
        struct zero_op *o = mem_zalloc(sizeof(*o) + (range->bytes != NULL ? range->len : 0));
        o->zeroer = z;
        o->range = *range;
        o->batch = z->batch_last;
        o->started_ns = now;
        o->epoch = client_handle_epoch(call->image);
        list_init(&o->link);
        if (op_prepare(z, o)) {
            list_push(&z->running, &o->link);
            client_op_start(z->client, &o->op);
        } else {
            list_push(&z->done, &o->link);
            z->due_ns = MIN(z->due_ns, now + OUTAGE_PAUSE_MS * NS_PER_MS);
        }
    }
}

void zeroer_on_start(struct worker_ask *ask)
{
    zeroer_start(container_of(ask, struct zero_call, ask));
    worker_answer(ask);
}

void zeroer_on_start_and_collect(struct worker_ask *ask)
{
    zeroer_start(container_of(ask, struct zero_call, ask));
    zeroer_on_collect(ask);
}

void zeroer_init(struct zeroer *z)
{
    z->due_ns = UINT64_MAX;
    list_init(&z->running);
    list_init(&z->done);
    loop_timer_init(&z->patience, zeroer_on_timer);
}

void zeroer_abandon(struct zeroer *z, struct list *orphans)
{
    for (struct list *link; (link = list_pop(&z->running)) != NULL;) {
        op_of(link)->zeroer = NULL;
        list_push(orphans, link);
    }
    ops_free(&z->done);
    z->due_ns = UINT64_MAX;
}

void zeroer_free_orphans(struct list *orphans)
{
    ops_free(orphans);
}
