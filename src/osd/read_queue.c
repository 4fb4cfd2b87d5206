#include "osd/read_queue.h"

#include <errno.h>

#include "net/wire_osd.h"
#include "osd/internal.h"
#include "osd/osd.h"
#include "osd/read.h"

static bool is_large_near_read(const struct rpc_request *req)
{
    struct wire_osd_io io;

    if (req->kind != WIRE_OSD_READ || req->body.len != WIRE_OSD_IO_SIZE)
        return false;
    wire_osd_io_get(req->body.base, &io);
    return (io.flags & WIRE_OSD_NEAR) != 0 && io.len >= READ_QUEUE_LEN_MIN;
}

static struct osd_queued_read queue_pop(struct osd_read_queue *q)
{
    const struct osd_queued_read oldest = q->waiting[q->first];

    check(q->count > 0);
    q->first = (q->first + 1) % READ_QUEUE_MAX;
    q->count--;
    return oldest;
}

static void queue_refuse_oldest(struct osd *o, int status)
{
    struct rpc_request *req = queue_pop(&o->read_queue).req;

    req->reply_revision = o->map->revision;
    rpc_reply_status(req, status);
}

static void queue_step(struct task *task)
{
    struct osd *o = container_of(task, struct osd, read_queue.task);
    struct osd_read_queue *q = &o->read_queue;

    while (q->count > 0 && q->disk_bytes < READ_QUEUE_WINDOW) {
        q->starting = queue_pop(q);
        osd_handle(o, q->starting.req);
        q->starting.req = NULL;
    }
}

void osd_read_queue_init(struct osd *o)
{
    task_init(&o->read_queue.task, queue_step);
}

/* A full queue lets reads pass: the window only saves CPU time. */
bool osd_read_queue_takes(struct osd *o, struct rpc_request *req)
{
    struct osd_read_queue *q = &o->read_queue;

    if (q->count == READ_QUEUE_MAX || req == q->starting.req || o->resumed != NULL ||
        !is_large_near_read(req))
        return false;
    q->waiting[(q->first + q->count++) % READ_QUEUE_MAX] =
        (struct osd_queued_read){req, loop_turn_ns(o->loop)};
    return true;
}

void osd_read_queue_note_start(struct osd *o, uint32_t len)
{
    o->read_queue.disk_bytes += len;
}

void osd_read_queue_note_end(struct osd *o, uint32_t len)
{
    struct osd_read_queue *q = &o->read_queue;

    check(q->disk_bytes >= len);
    q->disk_bytes -= len;
    if (q->count > 0)
        loop_wake(o->loop, &q->task);
}

void osd_read_queue_tick(struct osd *o, uint64_t now)
{
    const struct osd_read_queue *q = &o->read_queue;

    while (q->count > 0 && now >= q->waiting[q->first].arrival_ns + OSD_NEAR_OVERDUE_MS * NS_PER_MS)
        queue_refuse_oldest(o, -ETIMEDOUT);
    if (q->count > 0)
        osd_tick_soon(o);
}

void osd_read_queue_refuse(struct osd *o)
{
    while (o->read_queue.count > 0)
        queue_refuse_oldest(o, -EAGAIN);
}
