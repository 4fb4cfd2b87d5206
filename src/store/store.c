#include "store/store.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "store/paged/stable.h"
#include "store/paged/pages.h"
#include "store/paged/space.h"
#include "store/scan.h"

/* Opening and closing a store, and the one step that takes all decisions. */

/* ---- What fits ---- */

/* Blocks that live state, once written anew, may take of a ring. */
static uint64_t ring_live_share(uint64_t ring_blocks)
{
    uint64_t tenths = ring_blocks * RING_LIVE_TENTHS / 10;

    return tenths < ring_half(ring_blocks) ? tenths : ring_half(ring_blocks);
}

/* The most bytes of records whose clean_reserve() is within the share. */
static uint64_t ring_live_limit(uint64_t ring_blocks)
{
    uint64_t share = ring_live_share(ring_blocks), fixed = clean_reserve(0);

    return share > fixed ? (share - fixed) * BLOCK_ROOM * 4 / 5 : 0;
}

void store_set_rotating(struct store *s, bool rotates)
{
    s->slots.has_arm = rotates;
}

void store_limits(struct store *s)
{
    space_init(s);
    s->live_limit = ring_live_limit(s->super.ring_blocks);
}

/* ---- The step ---- */

void store_wake(struct store *s)
{
    loop_wake(s->loop, &s->task);
}

/* A completion: what follows is the step's. */
void store_fail(struct store *s, int error, const char *what)
{
    if (s->failed == 0) {
        s->failed = error;
        s->failed_what = what;
    }
    store_wake(s);
}

/* What the device still holds comes back by and by, each time with a step. */
static void store_step_failed(struct store *s)
{
    loop_timer_stop(s->loop, &s->idle_timer);
    if (!s->failed_told) {
        s->failed_told = true;
        log_error("store", "failed: %s osd=%u error=%d", s->failed_what, s->super.osd, s->failed);
        s->config.failed(s->config.arg, s->failed, s->failed_what);
    }
    pages_submit(s);
    writes_fail_all(s);
    reads_unblock(s);
    reads_submit_starved(s);
    writes_finish(s);
}

/* What holds between two steps. */
static void store_check(const struct store *s)
{
    check(s->head_durable <= s->head && s->mark_durable <= s->seq_last);
    check(s->tail_durable <= s->tail && s->tail <= s->head + 1);
    check(s->queued_count <= s->writes_count && s->writes_count <= STORE_WRITES_MAX);
    check(ring_used(s) <= s->super.ring_blocks);
}

static void store_step(struct task *task)
{
    struct store *s = container_of(task, struct store, task);

    if (s->failed != 0) {
        store_step_failed(s);
        return;
    }
    if (!claim_allows_writes(s))
        return;
    store_check(s);
    ring_take_durable(s);
    ring_ack(s);
    ring_release_slots(s);
    writes_run_deferred(s);
    writes_submit(s);
    reads_unblock(s);
    reads_submit_starved(s);
    clean_gather(s);
    compose(s);
    if ((s->queue_blocked || s->copies_blocked) && !s->cleaning)
        store_wake(s); /* cleaning begins with the next step */
    if (!list_empty(&s->page_writes))
        pages_submit(s);
    ring_flush(s);
    ring_watch_idle(s);
    writes_finish(s);
}

static void store_on_idle(struct loop_timer *t)
{
    struct store *s = container_of(t, struct store, idle_timer);

    s->idle_due = true;
    store_wake(s);
}

/* ---- Opening and closing ---- */

void store_open_start(struct store_open *o)
{
    struct store *s = mem_zalloc(sizeof(*s));

    check(o->done != NULL && o->config.failed != NULL);
    s->loop = o->config.loop;
    s->config = o->config;
    s->open = o;
    o->store = s;
    task_init(&s->task, store_step);
    loop_timer_init(&s->idle_timer, store_on_idle);
    index_init(s);
    list_init(&s->writes);
    list_init(&s->deferred);
    list_init(&s->finished);
    list_init(&s->queue);
    list_init(&s->unsent);
    list_init(&s->written);
    list_init(&s->flushing);
    list_init(&s->reads);
    list_init(&s->reads_starved);
    list_init(&s->reads_blocked);
    pool_init(&s->rooms_pool, STORE_WRITES_MAX, sizeof(struct room), 64);
    pool_init(&s->transfers_pool, STORE_TRANSFERS_MAX, sizeof(struct transfer), 64);
    ring_init(s);
    recovery_start(s);
}

void store_opened(struct store *s, int result, const char *error)
{
    struct store_open *o = s->open;

    s->open = NULL;
    recovery_free(s);
    o->result = result;
    snprintf(o->error, sizeof(o->error), "%.*s", (int)sizeof(o->error) - 1, error);
    o->incarnation = s->super.boot;
    if (result == 0) {
        o->drops = s->drops;
        o->drops_count = s->drops_count;
        if (s->logdev != NULL)
            logdev_serve(s->logdev);
        claim_watch(s);
        scrub_start(s);
        discard_start(s);
        store_wake(s); /* what the last block could not say is said when it stays quiet */
    } else {
        o->store = NULL;
        store_close(s);
    }
    o->done(o);
}

void store_renewed(struct store *s, struct store_renew *n, int result)
{
    recovery_free(s);
    if (result == 0 && s->logdev != NULL)
        s->logdev->boot = s->super.boot;
    else if (s->logdev != NULL) /* a flush that has failed may have lost blocks of a round (J2) */
        s->logdev->has_failed = true;
    n->result = result;
    n->incarnation = s->super.boot;
    n->done(n);
}

bool store_is_quiet(const struct store *s)
{
    return s->recovery == NULL && s->for_any.ops == 0 && s->for_logdev_pages.ops == 0 &&
           !s->claim.is_reading && !discard_is_busy(s) && list_empty(&s->reads) &&
           list_empty(&s->writes) && list_empty(&s->deferred) && list_empty(&s->finished) &&
           (s->logdev == NULL || logdev_is_quiet(s->logdev));
}

void store_close(struct store *s)
{
    recovery_free(s);
    scrub_free(s);
    log_scrub_free(s);
    discard_free(s);
    defrag_free(s);
    claim_free(s);
    loop_timer_stop(s->loop, &s->idle_timer);
    task_cancel(&s->task);
    index_deinit(s);
    space_free(s);
    free(s->freed.items);
    free(s->drops);
    stable_free(s);
    ring_deinit(s);
    pool_deinit(&s->transfers_pool);
    pool_deinit(&s->rooms_pool);
    logdev_close(s->logdev);
    if (s->file != NULL)
        loop_file_close(s->file);
    free(s);
}

struct store_space store_space(const struct store *s)
{
    const uint64_t slots = s->slots_live + s->promised_slots;
    const uint64_t records = s->live_bytes + s->promised_bytes, limit = write_log_limit(s);

    return (struct store_space){
        .data_bytes = s->slots_capacity * STORE_BLOCK,
        .free_bytes = s->slots_capacity > slots ? (s->slots_capacity - slots) * STORE_BLOCK : 0,
        .log_bytes = limit,
        .log_free_bytes = limit > records ? limit - records : 0,
        .log_reserve_bytes = s->live_limit > records ? s->live_limit - records : 0,
    };
}

void store_status(struct store *s, struct store_status *out)
{
    const struct store_space space = store_space(s);

    *out = s->counters;
    out->logdev = s->logdev != NULL ? s->super.logdev : NULL;
    out->size_bytes = s->super.blocks * STORE_BLOCK;
    out->data_bytes = space.data_bytes;
    out->free_bytes = space.free_bytes;
    out->log_bytes = space.log_bytes;
    out->log_free_bytes = space.log_free_bytes;
    out->log_reserve_bytes = space.log_reserve_bytes;
    out->log_small_bytes = OBJECT_BYTES + OBJECT_BLOCK_BYTES;
    out->ring_blocks = s->super.ring_blocks;
    out->ring_used_blocks = ring_used(s);
    out->objects = s->objects_count;
    out->tombstones = s->tombstones_count;
    out->dedups = s->dedups_count;
    out->index_bytes = slab_bytes(&s->objects) + slab_bytes(&s->works) + s->maps_bytes +
                       s->places_bytes + (s->buckets_mask + 1) * sizeof(*s->buckets) +
                       (s->regions_mask + 1) * sizeof(*s->regions) +
                       s->dedups_count * sizeof(struct dedup);
    space_status(s, out);
    scrub_status(s, out);
    defrag_status(s, out);
    out->failed = s->failed != 0;
}
