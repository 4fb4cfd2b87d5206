#include "client/internal.h"

#include <errno.h>

#include "base/state.h"

/*
 *     HELD, by a cache: it goes on as QUEUED or FLUSHING, or is answered there (RUNNING)
 *
 *     QUEUED --all cut, or failed--> RUNNING --last part--> DONE
 *        |                              ^                    ^
 *        +--refused at once-------------+                    |
 *     FLUSHING --earlier writes of the image are done--------+
 *
 * An extent query whose scouts have met something goes from RUNNING back to QUEUED (extents.c).
 *
 * Ops wait in the queues of their image (enum client_queue), and each queue is cut into parts in order of arrival. So a
 * write that waits for a client id does not hold up reads, and zeros of terabytes
 * hold up neither.
 */

static const uint32_t op_moves[] = {
    [CLIENT_OP_HELD] = TO(CLIENT_OP_QUEUED) | TO(CLIENT_OP_FLUSHING) | TO(CLIENT_OP_RUNNING),
    [CLIENT_OP_QUEUED] = TO(CLIENT_OP_RUNNING),
    [CLIENT_OP_RUNNING] = TO(CLIENT_OP_DONE) | TO(CLIENT_OP_QUEUED),
    [CLIENT_OP_FLUSHING] = TO(CLIENT_OP_DONE),
    [CLIENT_OP_DONE] = 0,
};

static void op_move(struct client_op *op, enum client_op_state next)
{
    check(state_may_move(op_moves, op->state, next));

    op->state = next;
    check(list_empty(&op->link));
    if (next == CLIENT_OP_RUNNING)
        check(op->cut == op->len || op->result != 0);
    else
        check(op->parts_left == 0);
}

/* True if no write of the image that was started before the flush is in flight. */
static bool op_is_flushed(const struct client_op *flush)
{
    const struct client_handle *h = flush->handle;

    if (list_empty(&h->writes))
        return true;
    return container_of(h->writes.next, struct client_op, handle_link)->order > flush->order;
}

static void op_wake_flushes(struct client *c, struct client_handle *h)
{
    list_for_each (pos, &h->flushes) {
        struct client_op *flush = container_of(pos, struct client_op, handle_link);
        if (!op_is_flushed(flush))
            return;
        loop_wake(c->loop, &flush->task);
    }
}

/* The op is its owner's again: `op` is gone after. */
static void op_finish(struct client_op *op)
{
    struct client *c = op->client;
    struct client_handle *h = op->handle;
    uint64_t took_ns = loop_now(c->loop) - op->started_ns;

    op_move(op, CLIENT_OP_DONE);
    list_remove(&op->open_link);
    list_remove(&op->handle_link);
    list_remove(&op->cache_link);
    if (client_op_is_write(op))
        op_wake_flushes(c, h);
    if (op->kind == CLIENT_WRITE)
        client_holes_see_write(h->lane, op);
    if (op->kind == CLIENT_EXTENTS && op->result == 0)
        client_extents_end(op);
    if (op->result == -EIO && op->kind == CLIENT_FLUSH && h->loss_told_order == UINT64_MAX)
        h->loss_told_order = c->order_last;
    h->ops_count--;
    c->status.ops_in_flight--;
    if (took_ns > c->status.stall_ns_max)
        c->status.stall_ns_max = took_ns;
    if (op->result != -ENOSPC || op->is_cancelled || !client_space_park(op))
        op->done(op);
}

static void op_enqueue(struct client_op *op)
{
    list_push(&client_backlog_of(op)->ops, &op->link);
    client_backlog_wake(op);
}

static void op_see_last_part(struct client_op *op)
{
    if (op->kind != CLIENT_EXTENTS || op->result != 0 || !client_extents_begin_again(op)) {
        op_finish(op);
    } else if (op->is_cancelled) {
        op->result = -EINTR;
        op_finish(op);
    } else {
        op_move(op, CLIENT_OP_QUEUED);
        op_enqueue(op);
    }
}

static void op_step(struct task *task)
{
    struct client_op *op = container_of(task, struct client_op, task);

    switch ((enum client_op_state)op->state) {
    case CLIENT_OP_RUNNING:
        if (op->parts_left == 0)
            op_see_last_part(op);
        return;
    case CLIENT_OP_FLUSHING:
        if (op_is_flushed(op))
            op_finish(op);
        return;
    case CLIENT_OP_HELD:
    case CLIENT_OP_QUEUED: /* the queue is cut in its order, by client_cut_step() */
        return;
    case CLIENT_OP_DONE:
        never("a finished op was woken");
    }
}

void client_op_part_done(struct client_op *op, int result)
{
    check(op->parts_left > 0);

    op->parts_left--;
    if (op->result == 0 || (op->result == -EINTR && result != 0))
        op->result = result;
    if (op->state == CLIENT_OP_RUNNING && op->parts_left == 0)
        loop_wake(op->client->loop, &op->task);
}

/* ---- Cutting ---- */

static uint32_t cut_at_multiples(uint32_t offset, uint32_t len, uint32_t unit)
{
    uint32_t begun = offset % unit, rest = unit - begun;

    if (begun != 0)
        return len < rest ? len : rest;
    return len > unit ? len - len % unit : len;
}

/* Zeros for whole blocks free them, and with a code those for whole rows. Together with a part of one, they would all be written. */
static uint32_t cut_zeros(const struct client_handle *h, uint32_t offset, uint32_t len)
{
    const struct client_grain grain = client_handle_grain(h);

    if (offset % grain.unit != 0 || offset + len < grain.object_size)
        len = cut_at_multiples(offset, len, grain.unit);
    return cut_at_multiples(offset, len, WIRE_BLOCK);
}

/* The next range of `op`, up to the end of its object. */
static void cut_range(struct client_op *op, struct client_part *p)
{
    const uint64_t start = op->offset + op->cut;
    const uint32_t object_size = op->handle->object_size;
    const uint64_t left = op->len - op->cut;

    p->object = op->file << META_FILE_SHIFT | start / object_size;
    p->offset = (uint32_t)(start % object_size);
    p->len = object_size - p->offset;
    if (p->len > left)
        p->len = (uint32_t)left;
    if (op->kind == CLIENT_ZERO)
        p->len = cut_zeros(op->handle, p->offset, p->len);
    p->data = op->kind == CLIENT_ZERO ? NULL : (uint8_t *)op->buf + op->cut;

    op->cut += p->len;
}

static void cut_part(struct client_lane *l, struct client_op *op)
{
    struct client_part *p = client_account_get_part(op);

    if (op->kind == CLIENT_EXTENTS)
        client_extents_cut(op, p);
    else
        cut_range(op, p);
    op->parts_left++;
    client_part_start(l->client, op, p);
}

/* Takes `op` off its queue, and lets other images go first. */
static void cut_end_turn(struct client_lane *l, struct client_op *op)
{
    struct client_backlog *b = client_backlog_of(op);

    list_remove(&op->link);
    list_remove(&b->turn_link);
    if (!list_empty(&b->ops))
        list_push(&l->turns[op->queue], &b->turn_link);
}

/* False: no operation of this queue can go on now. */
static bool cut_some(struct client_lane *l, struct client_op *op)
{
    if (client_op_is_write(op) && l->client->id_state != CLIENT_ID_VALID)
        return false;
    const enum client_grant grant = client_account_grant(op);
    if (grant == CLIENT_GRANT_OTHERS)
        list_remove(&client_backlog_of(op)->turn_link);
    if (grant != CLIENT_GRANT_PART)
        return grant == CLIENT_GRANT_OTHERS;

    const enum client_turn turn =
        op->queue == CLIENT_QUEUE_ZEROS ? client_holes_pass(l, op) : CLIENT_TURN_CUT;
    if (turn == CLIENT_TURN_OVER) {
        cut_end_turn(l, op);
        op_enqueue(op);
    }
    if (turn == CLIENT_TURN_CUT && op->cut < op->len)
        cut_part(l, op);
    return turn != CLIENT_TURN_WAIT;
}

/* It starts nothing more, and only waits for what it has in flight. */
static void cut_end(struct client_lane *l, struct client_op *op)
{
    cut_end_turn(l, op);
    if (op->queue == CLIENT_QUEUE_ZEROS)
        client_holes_leave(l, op);
    op_move(op, CLIENT_OP_RUNNING);
    if (op->parts_left == 0)
        loop_wake(l->client->loop, &op->task);
}

static void cut_queue(struct client_lane *l, const struct list *turns)
{
    while (!list_empty(turns)) {
        const struct client_backlog *b =
            container_of(turns->next, struct client_backlog, turn_link);
        struct client_op *op = container_of(b->ops.next, struct client_op, link);

        if (l->client->is_revoked)
            op->result = -EKEYREVOKED;
        if (op->cut >= op->len || op->result != 0)
            cut_end(l, op);
        else if (!cut_some(l, op))
            return;
    }
}

void client_cut_step(struct task *task)
{
    struct client_lane *l = container_of(task, struct client_lane, cut_task);

    for (uint32_t q = 0; q < CLIENT_QUEUES; q++)
        cut_queue(l, &l->turns[q]);
}

/* ---- Cancelling ---- */

void client_op_cancel(struct client_op *op)
{
    struct client *c = op->client;

    if (op->kind == CLIENT_FLUSH || op->is_cancelled)
        return;
    op->is_cancelled = true;
    if (op->state == CLIENT_OP_HELD) {
        list_remove(&op->cache_link);
        client_op_answer(op, -EINTR);
        client_caches_wake(c, op->handle->id);
    } else if (op->state == CLIENT_OP_QUEUED) {
        if (op->result == 0)
            op->result = -EINTR;
        cut_end(op->handle->lane, op);
        client_lane_wake(op->handle->lane);
    }
    if (op->parts_left > 0)
        loop_wake(c->loop, &c->cancel_task);
}

void client_handle_cancel(struct client_handle *h)
{
    h->is_cancelled = true;
    if (h->ops_count == 0)
        return;
    list_for_each (pos, &h->client->ops_open) {
        struct client_op *op = container_of(pos, struct client_op, open_link);
        if (op->handle == h)
            client_op_cancel(op);
    }
}

/* ---- Starting ---- */

static int op_validate(const struct client_op *op)
{
    const struct client_handle *h = op->handle;
    uint64_t size = h->volume != 0 ? (uint64_t)h->object_size << META_FILE_SHIFT : h->size;

    if (op->kind == CLIENT_FLUSH)
        return 0;
    if (h->client->is_revoked)
        return -EKEYREVOKED;
    if (h->snapshot != 0 && client_op_is_write(op))
        return -EROFS;
    if (op->len > (op->kind == CLIENT_EXTENTS ? CLIENT_EXTENTS_MAX : CLIENT_IO_MAX) &&
        op->kind != CLIENT_ZERO)
        return -EINVAL;
    if (op->offset > size || op->len > size - op->offset)
        return -EINVAL;
    if (op->file > (h->volume != 0 ? META_FILE_MAX : 0))
        return -EINVAL;
    return 0;
}

static enum client_queue op_queue(const struct client_op *op)
{
    if (!client_op_is_write(op))
        return op->kind == CLIENT_EXTENTS ? CLIENT_QUEUE_EXTENTS : CLIENT_QUEUE_READS;
    return client_op_is_wide(op) ? CLIENT_QUEUE_ZEROS : CLIENT_QUEUE_WRITES;
}

void client_op_go(struct client_op *op)
{
    struct client *c = op->client;
    struct client_handle *h = op->handle;

    op->order = ++c->order_last;
    if (op->kind == CLIENT_FLUSH) {
        op_move(op, CLIENT_OP_FLUSHING);
        list_push(&h->flushes, &op->handle_link);
        loop_wake(c->loop, &op->task);
        return;
    }
    if (op->kind == CLIENT_WRITE)
        client_holes_see_write(h->lane, op);
    op_move(op, CLIENT_OP_QUEUED);
    op->queue = op_queue(op);
    if (op->kind == CLIENT_EXTENTS && op->result == 0)
        client_extents_begin(c, op);
    if (op->queue == CLIENT_QUEUE_WRITES) /* a flush does not wait for zeros of terabytes */
        list_push(&h->writes, &op->handle_link);
    op_enqueue(op);
}

void client_op_answer(struct client_op *op, int result)
{
    op->result = result;
    op->cut = op->len;
    op_move(op, CLIENT_OP_RUNNING);
    loop_wake(op->client->loop, &op->task);
}

bool client_op_is_served(const struct client_op *op)
{
    const struct map *map = op->handle->client->map;
    const struct map_image *image = map_image(map, op->handle->id);
    const struct map_pool *pool = image != NULL ? map_pool(map, image->pool) : NULL;

    if (pool == NULL || op->len == 0) /* it ends without waiting */
        return true;
    if (client_op_is_wide(op))
        return map_pool_is_served(map, pool->id);
    const uint64_t first = op->offset / pool->object_size;
    const uint64_t last =
        first + (op->offset % pool->object_size + op->len - 1) / pool->object_size;
    for (uint64_t i = first; i <= last; i++) {
        const struct map_pg *pg =
            map_pg(map, map_pg_of(pool, image, op->file << META_FILE_SHIFT | i));
        if (pg == NULL || !map_pg_is_served(map, pg))
            return false;
    }
    return true;
}

void client_op_start(struct client *c, struct client_op *op)
{
    struct client_handle *h = op->handle;

    check(op->done != NULL && h != NULL && h->client == c);
    check(op->kind >= CLIENT_READ && op->kind <= CLIENT_OBJECTS);
    check(op->kind == CLIENT_ZERO || op->kind == CLIENT_FLUSH || op->buf != NULL || op->len == 0);

    op->client = c;
    op->result = op_validate(op);
    op->is_cancelled = false;
    op->parts_left = 0;
    op->cut = 0;
    op->work = op->passed = 0;
    op->scout_revision = 0;
    op->order = ++c->order_last;
    op->started_ns = loop_turn_ns(c->loop);
    task_init(&op->task, op_step);
    list_init(&op->link);
    list_init(&op->open_link);
    list_init(&op->handle_link);
    list_init(&op->cache_link);
    list_push(&c->ops_open, &op->open_link);
    h->ops_count++;
    c->status.ops_total++;
    c->status.ops_in_flight++;
    op->state = CLIENT_OP_HELD;
    if (c->keeper == NULL || op->result != 0 || !client_cache_take(op))
        client_op_go(op);
}
