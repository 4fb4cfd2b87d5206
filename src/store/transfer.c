#include <errno.h>

#include "store/internal.h"
#include "store/paged/space.h"

/*
 * Data on its way to and from the device, in runs of slots. The pool is the limit: if it is empty,
 * ops wait in store.unsent or store.reads_starved.
 */

void device_wait_begin(struct device_wait *w, uint32_t ops, uint64_t now)
{
    if (w->ops == 0)
        w->answered_ns = now;
    w->ops += ops;
}

void device_wait_end(struct device_wait *w, uint64_t now)
{
    check(w->ops > 0);
    w->ops--;
    w->answered_ns = now;
}

static uint64_t wait_ns(const struct device_wait *w, uint64_t now)
{
    return w->ops > 0 ? now - w->answered_ns : 0;
}

void device_asked(struct store *s, enum device_use use, uint32_t ops)
{
    const uint64_t now = loop_turn_ns(s->loop);

    device_wait_begin(&s->for_any, ops, now);
    device_wait_begin(use == DEVICE_WRITES ? &s->for_writes : &s->for_disk, ops, now);
}

void device_write(struct store *s, struct loop_op *op, const struct iovec *parts,
                  uint32_t parts_count, uint64_t slot, bool fua)
{
    const uint64_t offset = slot * STORE_BLOCK;

    check(parts_count == 1 || !fua);
    if (s->logdev != NULL)
        logdev_write(s->logdev, op, parts, (int)parts_count, slot);
    else if (parts_count > 1)
        loop_writev(s->loop, op, s->file, parts, (int)parts_count, offset);
    else if (fua)
        loop_write_durable(s->loop, op, s->file, parts->iov_base, parts->iov_len, offset);
    else
        loop_write(s->loop, op, s->file, parts->iov_base, parts->iov_len, offset);
}

void device_answered(struct store *s, enum device_use use)
{
    const uint64_t now = loop_turn_ns(s->loop);

    s->completions++;
    device_wait_end(&s->for_any, now);
    device_wait_end(use == DEVICE_WRITES ? &s->for_writes : &s->for_disk, now);
}

/* One device must not hide the other, nor reads the writes: a frozen file system, or a thin pool that is
 * full, still reads. A busy disk may put writes off for reads, so these get twice the time. */
uint64_t store_unanswered_ns(const struct store *s)
{
    const uint64_t any = wait_ns(&s->for_any, loop_now(s->loop));
    const uint64_t writes = wait_ns(&s->for_writes, loop_now(s->loop)) / 2;
    const uint64_t claim =
        s->claim.is_reading && !claim_allows_writes(s) ? loop_now(s->loop) - s->claim.read_ns : 0;
    const uint64_t data = any > writes ? any : writes;
    const uint64_t own = data > claim ? data : claim;
    const uint64_t ring = s->logdev != NULL ? logdev_unanswered_ns(s->logdev) : 0;
    const uint64_t pages = wait_ns(&s->for_logdev_pages, loop_now(s->loop));
    const uint64_t of_logdev = ring > pages ? ring : pages;

    return own > of_logdev ? own : of_logdev;
}

/* Behind a full log device, writes wait for a whole round. It is then the round that shows progress. */
struct store_activity store_activity(const struct store *s)
{
    const struct logdev *j = s->logdev;
    const bool has_round = j != NULL && (j->runs_busy > 0 || j->round_waits);
    const struct device_wait *w = s->for_writes.ops > 0 ? &s->for_writes : &s->for_any;

    return (struct store_activity){
        .is_rotating = s->slots.has_arm,
        .index_seeks = s->slots.has_arm && space_has_disk_pages(s),
        .queued = s->for_any.ops + (has_round ? j->runs_busy : 0),
        .completions = s->completions,
        .written_ns = has_round ? loop_now(s->loop) - logdev_unanswered_ns(j) : w->answered_ns,
        .hung_ns = j != NULL && !j->is_self ? wait_ns(&s->for_disk, loop_now(s->loop)) : 0,
    };
}

struct transfer *transfer_get(struct store *s, enum device_use use)
{
    struct transfer *t = pool_get(&s->transfers_pool);

    if (t != NULL) {
        t->store = s;
        t->writes_count = 0;
        device_asked(s, use, 1);
    }
    return t;
}

static void transfer_put(struct transfer *t, enum device_use use)
{
    device_answered(t->store, use);
    pool_put(&t->store->transfers_pool, t);
}

void transfer_write_done(struct loop_op *op)
{
    struct transfer *t = container_of(op, struct transfer, op);
    struct store *s = t->store;

    if (op->result < 0)
        store_fail(s, (int)op->result, "write of data");
    writes_prefetch(t->writes, t->writes_count);
    for (uint32_t i = 0; i < t->writes_count; i++) {
        struct store_write *w = t->writes[i];
        w->data_ops--;
        if (op->result >= 0 && w->data_ops == 0 && w->slots_next == w->slots_count)
            write_data_done(w);
    }
    s->transfers_writing--;
    transfer_put(t, DEVICE_WRITES);
    store_wake(s);
}

void transfer_read_done(struct loop_op *op)
{
    struct transfer *t = container_of(op, struct transfer, op);
    struct store *s = t->store;
    struct store_read *r = t->read;

    r->ops_left--;
    /* A device that was pulled out has no size any more: reads end, and there is no error. */
    const bool has_failed = op->result < (int64_t)t->count * STORE_BLOCK;
    if (has_failed && t->parts_count > 1) {
        r->has_merge_failed = true;
    } else if (has_failed) {
        r->result = -EIO;
        r->bad_block = r->offset / STORE_BLOCK + t->first;
    }
    for (uint32_t gaps = t->gaps; gaps != 0; gaps &= gaps - 1)
        pool_put(&s->gaps_pool, t->parts[__builtin_ctz(gaps)].iov_base);
    transfer_put(t, DEVICE_READS);
    if (r->ops_left == 0)
        loop_wake(s->loop, &r->task);
    if (!list_empty(&s->reads_starved) || !list_empty(&s->unsent))
        store_wake(s);
}
