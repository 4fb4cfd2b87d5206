#include "store/logdev/logdev.h"

#include <errno.h>

#include "io/filter.h"
#include "store/internal.h"
#include "store/paged/geometry.h"

/*
 * The write path of a log device (logdev.h) while its store is open. Writes are appended to the
 * ring on the fast device as space allows. Concurrently, *rounds* write the oldest blocks back to
 * the disk, flush it, and record the ring's new tail in both checkpoint blocks:
 *
 *   NONE --the ring fills, or a timer expires--> WRITING --> FLUSHING --> CHECKPOINT
 *        --> OTHER_CHECKPOINT --> NONE
 *
 * An error of either device fails the store.
 */

enum {
    APPEND_BLOCKS = 1024,  /* of one transfer to the fast device */
    RUNS_BLOCKS = 1024,    /* under way on the disk: reads wait behind no more */
    ROUND_PARTS = 4,       /* a round begins when this part of the ring is in use … */
    ROUND_AFTER_MS = 1000, /* … or after so long */
};

static_assert((int)LOGDEV_WRITES_MAX >=
                  STORE_TRANSFERS_MAX + 2 * STORE_BATCHES + STORE_BLOCKS_MAX + 1024,
              "all may wait, with the runs of a move and the pages of a checkpoint");

static void logdev_came(struct logdev *j, int64_t result, const char *what)
{
    if (result < 0) {
        j->has_failed = true;
        store_fail(j->store, (int)result, what);
    }
    loop_wake(j->loop, &j->task);
}

/* What was answered is durable whatever has become of this write. So the disk may serve again when the
 * device is back, or has room. But where the two are one, it is the disk that has failed. */
static void logdev_came_from_log(struct logdev *j, int64_t result)
{
    const bool stays = result >= 0 || result == -ENOSPC || j->is_self;

    logdev_came(j, stays ? result : -ENODEV, "write to the log device");
}

/* ---- Appending ---- */

static struct logdev_write *write_at(const struct logdev *j, uint64_t number)
{
    return &j->writes[number % LOGDEV_WRITES_MAX];
}

void logdev_write(struct logdev *j, struct loop_op *op, const struct iovec *iov, int iov_count,
                  uint64_t slot)
{
    check(j->writes_end - j->writes_first < LOGDEV_WRITES_MAX);
    struct logdev_write *w = write_at(j, j->writes_end++);

    *w = (struct logdev_write){.op = op, .iov = iov, .only = iov[0], .slot = slot};
    if (iov_count == 1)
        w->iov = &w->only;
    for (int i = 0; i < iov_count; i++)
        w->blocks += (uint32_t)(iov[i].iov_len / STORE_BLOCK);
    loop_wake(j->loop, &j->task);
}

static void append_block(struct logdev *j, uint64_t number)
{
    struct logdev_write *w = write_at(j, j->writes_uncopied);

    memcpy(logdev_at(j, number), (const uint8_t *)w->iov->iov_base + w->iov_at, STORE_BLOCK);
    logdev_note(j, number, w->slot + w->copied);
    w->iov_at += STORE_BLOCK;
    if (w->iov_at == w->iov->iov_len) {
        w->iov++;
        w->iov_at = 0;
    }
    j->writes_uncopied += ++w->copied == w->blocks;
}

static void append_entry(struct logdev *j, uint64_t end)
{
    uint32_t count = 0;

    logdev_note(j, j->head, 0);
    while (count < LOGDEV_ENTRY_BLOCKS && j->head + 1 + count < end &&
           j->writes_uncopied < j->writes_end)
        append_block(j, j->head + 1 + count++);
    logdev_seal(j, count);
}

static void append_on_written(struct loop_op *op)
{
    struct logdev *j = container_of(op, struct logdev, append_op);

    j->appends = false;
    if (op->result >= 0)
        j->durable = j->head;
    logdev_came_from_log(j, op->result);
}

static void append_more(struct logdev *j)
{
    const uint64_t begin = j->head, ring_end = begin - begin % j->size + j->size;
    const uint64_t end = least_of(least_of(ring_end, j->tail + j->size), begin + APPEND_BLOCKS);

    while (j->head < end && j->writes_uncopied < j->writes_end)
        append_entry(j, end);
    if (j->head == begin)
        return;
    j->appends = true;
    j->append_ns = loop_now(j->loop);
    loop_op_init(&j->append_op, append_on_written);
    loop_write_durable(j->loop, &j->append_op, j->file, logdev_at(j, begin),
                       (size_t)(j->head - begin) * STORE_BLOCK, logdev_offset(j, begin));
}

/* No transfer is under way: what is copied is durable, or never will be. */
static void append_answer(struct logdev *j)
{
    if (j->has_failed)
        j->writes_uncopied = j->writes_end;
    while (j->writes_first < j->writes_uncopied) {
        const struct logdev_write *w = write_at(j, j->writes_first++);
        w->op->result = j->has_failed ? -EIO : (int64_t)w->blocks * STORE_BLOCK;
        w->op->done(w->op);
    }
}

/* ---- Rounds ---- */

static void round_on_run(struct loop_op *op)
{
    struct logdev_run *run = container_of(op, struct logdev_run, op);
    struct logdev *j = run->logdev;

    j->round_ns = loop_now(j->loop);
    j->store->completions++;
    device_wait_end(&j->store->for_disk, j->round_ns);
    j->runs_busy--;
    j->runs_blocks -= run->blocks;
    run->blocks = 0;
    logdev_came(j, op->result, "write of data");
}

static void round_on_durable(struct loop_op *op)
{
    struct logdev *j = container_of(op, struct logdev, round_op);

    j->round_waits = false;
    if (j->round == ROUND_FLUSHING) { /* nobody knows what one that failed has lost */
        device_wait_end(&j->store->for_disk, loop_now(j->loop));
        logdev_came(j, op->result < 0 ? -EIO : 0, "flush");
    } else {
        logdev_came_from_log(j, op->result);
    }
}

void logdev_drain(struct logdev *j)
{
    if (j->round != ROUND_NONE)
        return;
    j->is_due = true;
    loop_wake(j->loop, &j->task);
}

static void round_on_due(struct loop_timer *t)
{
    logdev_drain(container_of(t, struct logdev, timer));
}

static struct loop_op *round_await(struct logdev *j, enum logdev_round state)
{
    j->round = state;
    j->round_waits = true;
    j->round_ns = loop_now(j->loop);
    loop_op_init(&j->round_op, round_on_durable);
    return &j->round_op;
}

static void round_write_more(struct logdev *j)
{
    for (struct logdev_run *run = j->runs; run < j->runs + LOGDEV_RUNS; run++) {
        if (run->blocks != 0 || j->items_next == j->items_count || j->runs_blocks >= RUNS_BLOCKS)
            continue;
        const int count = logdev_next_run(j, run);
        j->runs_busy++;
        j->runs_blocks += run->blocks;
        run->logdev = j;
        device_wait_begin(&j->store->for_disk, 1, loop_turn_ns(j->loop));
        loop_op_init(&run->op, round_on_run);
        loop_writev(j->loop, &run->op, j->store->file, run->iov, count, run->slot * STORE_BLOCK);
    }
    if (j->runs_busy > 0)
        return;
    device_wait_begin(&j->store->for_disk, 1, loop_turn_ns(j->loop));
    loop_flush(j->loop, round_await(j, ROUND_FLUSHING), j->store->file);
}

static void round_begin_if_due(struct logdev *j)
{
    if (j->durable == j->tail)
        return;
    if (!j->is_due && j->durable - j->tail < j->size / ROUND_PARTS) {
        if (!loop_timer_is_running(&j->timer))
            loop_timer_start(j->loop, &j->timer, loop_now(j->loop) + ROUND_AFTER_MS * NS_PER_MS);
        return;
    }
    loop_timer_stop(j->loop, &j->timer);
    j->is_due = false;
    j->round = ROUND_WRITING;
    j->round_ns = loop_now(j->loop);
    logdev_plan_round(j);
    round_write_more(j);
}

static void round_write_checkpoint(struct logdev *j, enum logdev_round state)
{
    loop_write_durable(j->loop, round_await(j, state), loop_file_raw(j->file), j->checkpoint,
                       STORE_BLOCK, logdev_encode_checkpoint(j, j->round_end));
}

static void round_step(struct logdev *j)
{
    switch (j->round) {
    case ROUND_NONE:
        round_begin_if_due(j);
        return;
    case ROUND_WRITING:
        round_write_more(j);
        return;
    case ROUND_FLUSHING:
        if (!geometry_is_flushing(j->store))
            round_write_checkpoint(j, ROUND_CHECKPOINT);
        return;
    case ROUND_CHECKPOINT:
        round_write_checkpoint(j, ROUND_OTHER_CHECKPOINT);
        return;
    case ROUND_OTHER_CHECKPOINT:
        logdev_end_round(j);
        j->round = ROUND_NONE;
        round_begin_if_due(j);
        return;
    }
}

/* ---- The step ---- */

static void logdev_step(struct task *task)
{
    struct logdev *j = container_of(task, struct logdev, task);

    check(j->tail <= j->durable && j->durable <= j->head && j->head <= j->tail + j->size);
    if (!j->has_failed && !claim_allows_writes(j->store))
        return;
    if (!j->has_failed && !j->round_waits)
        round_step(j);
    if (j->appends)
        return;
    append_answer(j);
    append_more(j);
}

void logdev_serve(struct logdev *j)
{
    j->writes = mem_zalloc(LOGDEV_WRITES_MAX * sizeof(*j->writes));
    j->runs = mem_zalloc(LOGDEV_RUNS * sizeof(*j->runs));
    task_init(&j->task, logdev_step);
    loop_timer_init(&j->timer, round_on_due);
}

uint64_t logdev_unanswered_ns(const struct logdev *j)
{
    const uint64_t now = loop_now(j->loop);

    return now - least_of(j->appends ? j->append_ns : now,
                          j->round_waits || j->runs_busy > 0 ? j->round_ns : now);
}

bool logdev_is_quiet(const struct logdev *j)
{
    return !j->appends && !j->round_waits && j->runs_busy == 0;
}
