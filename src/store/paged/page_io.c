#include <errno.h>
#include <stdlib.h>

#include "store/paged/space_internal.h"

/*
 * Reads, writes and flushes index pages. Reads start at once. Writes and flushes start in the
 * store's step, which runs only while the store holds the disk's write lease (store/claim.h).
 *
 * A flush of pages on the disk takes turns with the flushes of the log. The kernel reports a failed
 * write-back to one flush only, so a concurrent one would report lost data as durable.
 *
 * An unreadable page is given up permanently (rules T12 and T13 in src/store/paged/README.md). So
 * a read error counts only between two successful *probes*, which are reads of other blocks. If the
 * device completes no probe, the store fails instead, and may serve again when the device is back.
 */

enum { READ_ATTEMPTS = 2, PROBES = 3 };

enum request_kind { REQUEST_READ, REQUEST_WRITE, REQUEST_FLUSH };

struct page_request {
    struct list link; /* in store.page_writes, or a list of the space */
    struct loop_op op;
    struct loop_op *caller;
    struct store *s;
    struct iovec data;
    uint64_t slot;
    enum request_kind kind;
    uint32_t errors; /* of the read itself */
    uint32_t probes; /* since the last of these */
};

static bool is_on_logdev(uint64_t slot)
{
    return slot >= PAGES_LOGDEV_FIRST;
}

static struct loop_file *file_of(const struct store *s, uint64_t slot)
{
    return is_on_logdev(slot) ? s->logdev->file : s->file;
}

static uint64_t offset_of(uint64_t slot)
{
    return slot % PAGES_LOGDEV_FIRST * STORE_BLOCK;
}

static bool copy_from_logdev(const struct store *s, void *buf, uint64_t slot)
{
    const uint8_t *newer = s->logdev != NULL ? logdev_find(s->logdev, slot) : NULL;

    if (newer != NULL)
        memcpy(buf, newer, STORE_BLOCK);
    return newer != NULL;
}

/* At the beginning, the middle and the end of the slot's device. */
static uint64_t probe_offset(const struct store *s, uint64_t slot, uint32_t probe)
{
    return (space_device_of(s->space, slot)->slots->count - 1) * probe / (PROBES - 1) * STORE_BLOCK;
}

static void device_is_gone(struct store *s, uint64_t slot)
{
    store_fail(s, -ENODEV,
               is_on_logdev(slot) ? "the log device gives nothing back"
                                  : "the device gives nothing back");
}

/* ---- Requests ---- */

static void read_continue(struct page_request *r);

static void request_move(struct page_request *r, struct list *to)
{
    list_remove(&r->link);
    list_push(to, &r->link);
}

static void request_answer(struct page_request *r)
{
    request_move(r, &r->s->space->requests_idle);
    r->caller->result = r->op.result;
    r->caller->done(r->caller);
}

/* No device is needed, but done() must not be called before the start has returned. */
static void request_end(struct page_request *r, int64_t result)
{
    r->op.result = result;
    request_move(r, &r->s->space->requests_ended);
    loop_wake(r->s->loop, &r->s->space->io_task);
}

static void page_io_step(struct task *task)
{
    struct space *sp = container_of(task, struct space, io_task);

    while (!list_empty(&sp->requests_in_doubt))
        read_continue(container_of(sp->requests_in_doubt.next, struct page_request, link));
    while (!list_empty(&sp->requests_ended))
        request_answer(container_of(sp->requests_ended.next, struct page_request, link));
}

/* No published page depends on a failed write to the log device, so the disk may serve again when that is back. */
static void request_fail_store(const struct page_request *r)
{
    const int error = (int)r->op.result;

    if (is_on_logdev(r->slot))
        store_fail(r->s, error == -ENOSPC ? error : -ENODEV, "write to the log device");
    else if (r->kind == REQUEST_FLUSH)
        store_fail(r->s, -EIO, "flush");
    else
        store_fail(r->s, error, "write of the index");
}

static void request_on_done(struct loop_op *op)
{
    struct page_request *r = container_of(op, struct page_request, op);
    struct store *s = r->s;

    if (is_on_logdev(r->slot))
        device_wait_end(&s->for_logdev_pages, loop_turn_ns(s->loop));
    else
        device_answered(s, r->kind == REQUEST_READ ? DEVICE_READS : DEVICE_WRITES);
    if (r->kind == REQUEST_READ && (r->probes > 0 || op->result != (int64_t)r->data.iov_len)) {
        request_move(r, &s->space->requests_in_doubt);
        loop_wake(s->loop, &s->space->io_task);
        return;
    }
    if (op->result < 0)
        request_fail_store(r);
    if (r->kind == REQUEST_FLUSH && !is_on_logdev(r->slot)) {
        s->flush_running = false;
        store_wake(s);
    }
    request_answer(r);
}

/* Requests are recycled, and their callers limit how many there are. */
static struct page_request *request_new(struct store *s, struct loop_op *caller,
                                        enum request_kind kind, uint64_t slot)
{
    struct list *idle = list_pop(&s->space->requests_idle);
    struct page_request *r =
        idle != NULL ? container_of(idle, struct page_request, link) : mem_zalloc(sizeof(*r));

    *r = (struct page_request){.caller = caller, .s = s, .slot = slot, .kind = kind};
    list_init(&r->link);
    return r;
}

static struct loop_op *request_start(struct page_request *r)
{
    struct store *s = r->s;

    loop_op_init(&r->op, request_on_done);
    request_move(r, &s->space->requests_busy);
    if (is_on_logdev(r->slot))
        device_wait_begin(&s->for_logdev_pages, 1, loop_turn_ns(s->loop));
    else
        device_asked(s, r->kind == REQUEST_READ ? DEVICE_READS : DEVICE_WRITES, 1);
    return &r->op;
}

/* ---- Reads ---- */

static void read_start(struct page_request *r)
{
    r->probes = 0;
    loop_read(r->s->loop, request_start(r), file_of(r->s, r->slot), r->data.iov_base,
              r->data.iov_len, offset_of(r->slot));
}

/* After an error or a probe. */
static void read_continue(struct page_request *r)
{
    struct store *s = r->s;
    const bool device_answers = r->probes > 0 && r->op.result == STORE_BLOCK;

    r->errors += r->probes == 0;
    if (!device_answers && r->probes == PROBES)
        device_is_gone(s, r->slot);
    if (s->failed != 0 || (device_answers && r->errors == READ_ATTEMPTS))
        request_end(r, -EIO);
    else if (device_answers)
        read_start(r);
    else
        loop_read(s->loop, request_start(r), file_of(s, r->slot), r->data.iov_base, STORE_BLOCK,
                  probe_offset(s, r->slot, r->probes++));
}

void pages_read(struct store *s, struct loop_op *op, void *buf, uint64_t slot, uint32_t count)
{
    struct page_request *r = request_new(s, op, REQUEST_READ, slot);

    r->data = (struct iovec){buf, (size_t)count * STORE_BLOCK};
    if (s->failed != 0 || !space_has_slot(s->space, slot))
        request_end(r, -EIO);
    else if (count == 1 && copy_from_logdev(s, buf, slot))
        request_end(r, STORE_BLOCK);
    else
        read_start(r);
}

static void probe_now(struct store *s, void *buf, uint64_t slot)
{
    for (uint32_t i = 0; i < PROBES; i++) {
        if (loop_read_now(file_of(s, slot), buf, STORE_BLOCK, probe_offset(s, slot, i)) ==
            STORE_BLOCK)
            return;
    }
    device_is_gone(s, slot);
}

int pages_read_now(struct store *s, void *buf, uint64_t slot)
{
    if (!space_has_slot(s->space, slot))
        return -EIO;
    if (copy_from_logdev(s, buf, slot))
        return 0;
    for (uint32_t i = 0; i < READ_ATTEMPTS && s->failed == 0; i++) {
        if (loop_read_now(file_of(s, slot), buf, STORE_BLOCK, offset_of(slot)) == STORE_BLOCK)
            return 0;
        probe_now(s, buf, slot);
    }
    return -EIO;
}

/* ---- Writes and flushes ---- */

void pages_write(struct store *s, struct loop_op *op, const void *buf, uint64_t slot,
                 uint32_t count)
{
    struct page_request *r = request_new(s, op, REQUEST_WRITE, slot);
    const struct space_device *d = space_device_of(s->space, slot);

    check(slots_is_used(d->slots, slot - d->first));
    r->data = (struct iovec){(void *)(uintptr_t)buf, (size_t)count * STORE_BLOCK};
    request_move(r, &s->page_writes);
    store_wake(s);
}

/* With a log device, writes to the disk are durable when they complete. So one device at most needs the flush. */
void pages_flush(struct store *s, struct loop_op *op)
{
    const bool has_zone = s->space->logdev_slots.count > 0;
    struct page_request *r = request_new(s, op, REQUEST_FLUSH, has_zone ? PAGES_LOGDEV_FIRST : 0);

    check(!has_zone || s->sync == SYNC_NONE);
    if (has_zone ? MUTANT(store_paged_logdev_pages_unflushed) : s->sync == SYNC_NONE) {
        request_end(r, 0);
        return;
    }
    request_move(r, &s->page_writes);
    store_wake(s);
}

static void request_write(struct page_request *r)
{
    struct store *s = r->s;

    if (is_on_logdev(r->slot) || MUTANT(store_paged_pages_bypass_logdev))
        loop_write(s->loop, request_start(r), file_of(s, r->slot), r->data.iov_base,
                   r->data.iov_len, offset_of(r->slot));
    else
        device_write(s, request_start(r), &r->data, 1, r->slot, false);
}

static void request_flush(struct page_request *r)
{
    struct store *s = r->s;

    s->flush_running = !is_on_logdev(r->slot);
    s->counters.flushes_total++;
    loop_flush(s->loop, request_start(r), file_of(s, r->slot));
}

void pages_submit(struct store *s)
{
    while (!list_empty(&s->page_writes)) {
        struct page_request *r = container_of(s->page_writes.next, struct page_request, link);
        if (s->failed != 0)
            request_end(r, -EIO);
        else if (r->kind == REQUEST_WRITE)
            request_write(r);
        else if (!s->flush_running)
            request_flush(r);
        else
            return;
    }
}

/* ---- Begin and end ---- */

void page_io_init(struct space *sp)
{
    task_init(&sp->io_task, page_io_step);
    list_init(&sp->s->page_writes);
    list_init(&sp->requests_idle);
    list_init(&sp->requests_busy);
    list_init(&sp->requests_in_doubt);
    list_init(&sp->requests_ended);
}

void page_io_deinit(struct space *sp)
{
    struct list *lists[] = {&sp->s->page_writes, &sp->requests_idle, &sp->requests_busy,
                            &sp->requests_in_doubt, &sp->requests_ended};

    task_cancel(&sp->io_task);
    for (size_t i = 0; i < COUNT_OF(lists); i++) {
        for (struct list *l = lists[i]->next, *next; l != lists[i]; l = next) {
            next = l->next;
            free(container_of(l, struct page_request, link));
        }
        list_init(lists[i]);
    }
}
