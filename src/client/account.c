/*
 * Fair scheduling of one pool's I/O among its images. A *part* is the piece of an operation that
 * lies in one object, and a *lane* holds the parts of one pool (lane.c). All handles of an image
 * share an *account*, with a queue for each kind of operation. Accounts are served round-robin, one
 * operation at a time.
 *
 * A lane has twice the parts that one image may use, and shares them by the rule of base/share.h.
 * An account that is over its share leaves the rotation until it returns a part, so it costs the
 * others no time.
 *
 * A part that waits for a PG that is down, or for a full window of sequence numbers, is *stalled*,
 * and no longer counts against the lane. A stalled read or write does not count against its image
 * either, whose other PGs keep their full queue depth. Other operations can have any number of
 * parts, so their stalled parts do count against the image.
 */

#include "client/internal.h"

#include <stdlib.h>

#include "base/share.h"

struct client_account *client_account_open(struct client_lane *l, uint64_t image)
{
    struct hash_link *found = hash_find(&l->accounts, image);
    struct client_account *a = found != NULL ? container_of(found, struct client_account, by_image)
                                             : mem_zalloc(sizeof(*a));

    if (a->handles_count++ > 0)
        return a;
    for (uint32_t q = 0; q < CLIENT_QUEUES; q++) {
        list_init(&a->queues[q].ops);
        list_init(&a->queues[q].turn_link);
    }
    hash_insert(&l->accounts, &a->by_image, image);
    return a;
}

void client_account_close(struct client_lane *l, struct client_account *a)
{
    if (--a->handles_count > 0)
        return;
    hash_remove(&l->accounts, &a->by_image);
    free(a);
}

static bool is_plain_io(uint32_t queue)
{
    return queue == CLIENT_QUEUE_READS || queue == CLIENT_QUEUE_WRITES;
}

enum client_grant client_account_grant(const struct client_op *op)
{
    const struct client *c = op->client;
    const struct client_backlog *queues = op->handle->account->queues, *own = &queues[op->queue];
    const uint32_t most = c->parts_of_max[op->queue], used = op->handle->lane->parts_of[op->queue];

    if (!is_plain_io(op->queue) && own->stalled >= most)
        return CLIENT_GRANT_OTHERS;
    /* Each change of turn costs a query (holes.c), so zeroings have long turns instead of shares. */
    if (op->queue == CLIENT_QUEUE_ZEROS)
        return used < most ? CLIENT_GRANT_PART : CLIENT_GRANT_NOBODY;
    if (used == 2 * most)
        return CLIENT_GRANT_NOBODY;
    if (own->parts == most || !share_allows(own->parts, 1, used, 2 * (uint64_t)most))
        return CLIENT_GRANT_OTHERS;
    return CLIENT_GRANT_PART;
}

struct client_part *client_account_get_part(struct client_op *op)
{
    struct client_lane *l = op->handle->lane;
    struct client_part *pooled = pool_get(&l->parts);

    check(pooled != NULL || l->stalled_count > 0);
    struct client_part *p = pooled != NULL ? pooled : mem_alloc_aligned(sizeof(*p), 64);
    p->is_on_heap = pooled == NULL;
    p->is_stalled = false;
    l->parts_of[op->queue]++;
    client_backlog_of(op)->parts++;
    return p;
}

void client_account_stall_part(struct client_part *p)
{
    struct client_lane *l = p->op->handle->lane;
    struct client_backlog *b = client_backlog_of(p->op);

    if (p->is_stalled || !share_allows(b->stalled, 1, l->stalled_count, CLIENT_STALLED_MAX))
        return;
    p->is_stalled = true;
    l->stalled_count++;
    b->stalled++;
    l->parts_of[p->op->queue]--;
    b->parts--;
    client_backlog_wake(p->op);
}

void client_account_put_part(struct client_part *p)
{
    struct client_lane *l = p->op->handle->lane;
    struct client_backlog *b = client_backlog_of(p->op);

    if (p->is_stalled) {
        l->stalled_count--;
        b->stalled--;
    } else {
        l->parts_of[p->op->queue]--;
        b->parts--;
    }
    if (p->is_on_heap)
        free(p);
    else
        pool_put(&l->parts, p);
}
