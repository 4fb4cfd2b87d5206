/*
 * Zeroes ranges of a volume's files in the background. The volume's worker thread chooses the
 * ranges (reclaim.h), and a zeroer runs the I/O on the event loop. Each volume has a second zeroer,
 * which writes the data of inline files to their first block instead (spill.h).
 *
 * An operation that was sent cannot be cancelled, and waits for as long as its PG is down. So each
 * has its own memory and image handle, and may outlive the open database, the image epoch and this
 * node's ownership of the volume.
 *
 * Threading: the volume's loop.
 */

#ifndef VOLUME_ZEROER_H
#define VOLUME_ZEROER_H

#include "client/client.h"
#include "io/worker.h"
#include "volume/vfs.h"

struct zeroer {
    /* Set by the caller. */
    struct loop *loop;
    struct client *client;
    struct task *task; /* woken when due_ns changes */
    uint32_t volume;

    uint64_t due_ns; /* when results should be collected; UINT64_MAX: there is no hurry */

    /* Private. */
    struct list running, done;
    uint64_t batch_last;
    struct zero_call *waiter;
    struct loop_timer patience;
};

/* A call of volume_disk.zero_start(), zero_collect() or spill(), on its way from the worker. */
struct zero_call {
    struct worker_ask ask;
    struct zeroer *zeroer;
    const struct client_handle *image; /* in the owner's epoch */
    struct zero_batch *batch;
    uint64_t awaited;
};

void zeroer_init(struct zeroer *z);
void zeroer_on_start(struct worker_ask *ask);
void zeroer_on_collect(struct worker_ask *ask);
void zeroer_on_start_and_collect(struct worker_ask *ask);

/* Discards all results. Running operations move to `orphans`, which they leave when they end. */
void zeroer_abandon(struct zeroer *z, struct list *orphans);
void zeroer_free_orphans(struct list *orphans); /* the loop is dead */

#endif /* VOLUME_ZEROER_H */
