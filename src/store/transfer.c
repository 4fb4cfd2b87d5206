#include <errno.h>

#include "store/internal.h"

/*
 * Data on its way to and from the device, in runs of slots. The pool is the limit: if it is empty,
 * ops wait in store.unsent or store.reads_starved.
 */

void device_asked(struct store *s, uint32_t ops)
{
    if (s->device_ops == 0)
        s->answered_ns = loop_now(s->loop);
    s->device_ops += ops;
}

void device_answered(struct store *s)
{
    check(s->device_ops > 0);
    s->device_ops--;
    s->answered_ns = loop_now(s->loop);
}

uint64_t store_unanswered_ns(const struct store *s)
{
    const uint64_t own = s->device_ops > 0 ? loop_now(s->loop) - s->answered_ns : 0;
    const uint64_t of_logdev = s->logdev != NULL ? logdev_unanswered_ns(s->logdev) : 0;

    return own > of_logdev ? own : of_logdev; /* one device must not hide the other */
}

struct transfer *transfer_get(struct store *s)
{
    struct transfer *t = pool_get(&s->transfers_pool);

    if (t != NULL) {
        t->store = s;
        t->writes_count = 0;
        device_asked(s, 1);
    }
    return t;
}

static void transfer_put(struct transfer *t)
{
    device_answered(t->store);
    pool_put(&t->store->transfers_pool, t);
}

void transfer_write_done(struct loop_op *op)
{
    struct transfer *t = container_of(op, struct transfer, op);
    struct store *s = t->store;

    if (op->result < 0)
        store_fail(s, (int)op->result, "write of data");
    for (uint32_t i = 0; i < t->writes_count; i++) {
        struct store_write *w = t->writes[i];
        w->data_ops--;
        if (op->result >= 0 && w->data_ops == 0 && w->slots_next == w->slots_count)
            write_data_done(w);
    }
    s->transfers_writing--;
    transfer_put(t);
    store_wake(s);
}

void transfer_read_done(struct loop_op *op)
{
    struct transfer *t = container_of(op, struct transfer, op);
    struct store *s = t->store;
    struct store_read *r = t->read;

    r->ops_left--;
    /* A device that was pulled out has no size any more: reads end, and there is no error. */
    if (op->result < (int64_t)t->count * STORE_BLOCK) {
        r->result = -EIO;
        r->bad_block = r->offset / STORE_BLOCK + t->first;
    }
    transfer_put(t);
    if (r->ops_left == 0)
        loop_wake(s->loop, &r->task);
    if (!list_empty(&s->reads_starved) || !list_empty(&s->unsent))
        store_wake(s);
}
