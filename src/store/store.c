#include "store/store.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "io/allocator.h"
#include "io/loop_last.h"
#include "store/index/lookup.h"
#include "store/legacy/legacy.h"
#include "store/paged/stable.h"
#include "store/paged/geometry.h"
#include "store/paged/lane_count.h"
#include "store/paged/pages.h"
#include "store/paged/space.h"
#include "store/log/scan.h"

/* Opening and closing a store, and the two tasks that take all decisions. */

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
    store_limit_ring(s, s->super.ring_blocks);
}

void store_limit_ring(struct store *s, uint64_t ring_blocks)
{
    s->ring_limit = ring_blocks;
    s->live_limit = ring_live_limit(ring_blocks);
}

void store_geometry_changed(struct store *s, const struct superblock *old)
{
    space_resize(s, old);
    store_limit_ring(s, s->super.ring_blocks);
    budget_reset(s);
    checkpoint_retry(s);
    store_wake(s);
}

/* ---- The step ---- */

/* Replay changes the index before the store may take steps, and an inspection takes none. */
void store_wake(struct store *s)
{
    if (s->is_started)
        loop_wake(s->loop, &s->task);
}

/* The task runs last, so the writes of one turn share their transfers and log blocks. That delays none of them:
 * the kernel gets them at the end of the turn anyway. */
void store_wake_submit(struct store *s)
{
    if (MUTANT(store_submit_early))
        loop_wake(s->loop, &s->submit_task);
    else
        loop_wake_last(s->loop, &s->submit_task);
}

/* A completion: what follows is the step's. */
void store_fail(struct store *s, int error, const char *what)
{
    if (s->failed == 0) {
        s->failed = error;
        s->failed_what = what;
        if (s->tree_cache != NULL)
            tree_cache_fail(s->tree_cache);
    }
    store_wake(s);
}

static void store_answer_open(struct store *s)
{
    struct store_open *o = s->open;

    s->open = NULL;
    if (s->reopens) {
        store_close(s);
        o->config.discards_log = false;
        store_open_start(o);
        return;
    }
    o->result = s->failed;
    if (s->failed == 0) {
        o->drops = s->drops;
        o->drops_count = s->drops_count;
        o->behind_boot = s->super.behind_boot;
        scrub_start(s);
        discard_start(s);
        lane_count_start(s);
        store_wake(s); /* what the last block could not say is said when it stays quiet */
    } else {
        if (o->error[0] == '\0')
            snprintf(o->error, sizeof(o->error), "a read or write of the disk failed");
        o->store = NULL;
        store_close(s);
    }
    o->done(o);
}

/* A start that has failed closes the store, once the device has given everything back. */
static void store_abandon_open(struct store *s)
{
    if (store_is_quiet(s))
        store_answer_open(s);
    else
        loop_timer_start(s->loop, &s->idle_timer, loop_now(s->loop) + NS_PER_MS);
}

/* What the device still holds comes back by and by, each time with a step. */
static void store_step_failed(struct store *s)
{
    loop_timer_stop(s->loop, &s->idle_timer);
    pages_submit(s);
    if (s->open != NULL) {
        store_abandon_open(s);
        return;
    }
    if (!s->failed_told) {
        s->failed_told = true;
        log_error("store", "failed: %s osd=%u error=%d", s->failed_what, s->super.osd, s->failed);
        s->config.failed(s->config.arg, s->failed, s->failed_what);
    }
    unknown_wake(s);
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

/* This task does not run last, so its acknowledgements leave with the turn's other messages. */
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
    if (s->geometry != NULL)
        geometry_step(s);
    ring_take_durable(s);
    ring_ack(s);
    ring_release_slots(s);
    writes_run_deferred(s);
    if (!list_empty(&s->reads_blocked))
        reads_unblock(s);
    if (!list_empty(&s->reads_starved))
        reads_submit_starved(s);
    store_wake_submit(s);
    if (s->open == NULL)
        writes_finish(s);
}

/* After a failure, or once the lease is renewed, store_step() takes over. */
static void store_submit(struct task *task)
{
    struct store *s = container_of(task, struct store, submit_task);

    if (s->failed != 0 || !claim_allows_writes(s))
        return;
    if (!list_empty(&s->unsent))
        writes_submit(s);
    clean_gather(s);
    compose(s);
    if ((s->queue_blocked || s->copies_blocked) && !s->cleaning && clean_may_hurry(s))
        store_wake(s); /* cleaning begins with the next step */
    checkpoint_step(s);
    if (!list_empty(&s->page_writes))
        pages_submit(s);
    ring_flush(s);
    ring_watch_idle(s);
    if (s->open != NULL && s->counters.checkpoints_total > 0 && s->failed == 0)
        store_answer_open(s);
}

static void store_on_idle(struct loop_timer *t)
{
    struct store *s = container_of(t, struct store, idle_timer);

    s->idle_due = true;
    store_wake(s);
}

/* ---- Opening and closing ---- */

/* Recovery has ended with open->result. From here on, nothing blocks. */
static void store_begin(struct store *s)
{
    struct store_open *o = s->open;

    if (s->failed != 0) /* a device that is gone makes the index look damaged */
        snprintf(o->error, sizeof(o->error), "%s", s->failed_what);
    o->incarnation = s->super.boot;
    s->is_started = true;
    if (o->result < 0 || s->failed != 0) {
        store_fail(s, o->result, "start");
        store_abandon_open(s);
        return;
    }
    if (s->logdev != NULL)
        logdev_serve(s->logdev);
    claim_watch(s);
    budget_reset(s);
    if (space_needs_checkpoint(s))
        checkpoint_want(s); /* T13: the step answers when it is published */
    else
        store_answer_open(s);
}

static void store_recover_aside(struct aside *a)
{
    struct store *s = container_of(a, struct store, aside);

    s->loop = a->loop;
    recovery_start(s);
}

static void store_on_home(struct aside *a)
{
    struct store *s = container_of(a, struct store, aside);

    s->loop = s->config.loop;
    if (s->file != NULL)
        aside_bring_file(s->loop, s->file);
    if (s->logdev != NULL)
        s->logdev->loop = s->loop;
    if (s->logdev != NULL && !s->logdev->is_self)
        aside_bring_file(s->loop, s->logdev->file);
    store_begin(s);
}

static void store_start_aside(struct store *s)
{
    s->aside = (struct aside){.run = store_recover_aside, .done = store_on_home};
    const int result = aside_start(&s->aside, s->loop, "disk-start");
    if (result == 0)
        return;
    snprintf(s->open->error, sizeof(s->open->error), "the system refuses a thread for its start");
    s->is_started = true;
    store_fail(s, result, "start");
}

void store_open_start(struct store_open *o)
{
    struct store *s = mem_zalloc(sizeof(*s));

    check(o->done != NULL && o->config.failed != NULL);
    s->loop = o->config.loop;
    s->config = o->config;
    s->open = o;
    o->store = s;
    o->can_discard_log = false;
    task_init(&s->task, store_step);
    task_init(&s->submit_task, store_submit);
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
    list_init(&s->page_writes);
    pool_init(&s->rooms_pool, STORE_WRITES_MAX, ROOM_SIZE, 64);
    pool_init(&s->transfers_pool, STORE_TRANSFERS_MAX, sizeof(struct transfer), 64);
    pool_init(&s->gaps_pool, STORE_GAPS_MAX, (size_t)STORE_GAP_BLOCKS * STORE_BLOCK, STORE_BLOCK);
    ring_init(s);
    if (s->config.shares_loop && !MUTANT(store_start_on_loop))
        store_start_aside(s);
    else
        recovery_start(s);
}

void store_opened(struct store *s, int result, const char *error)
{
    struct store_open *o = s->open;

    recovery_free(s);
    o->result = result;
    snprintf(o->error, sizeof(o->error), "%.*s", (int)sizeof(o->error) - 1, error);
    if (s->aside.loop != NULL)
        aside_end(&s->aside);
    else
        store_begin(s);
}

void store_drops_reported(struct store *s)
{
    s->drops_count = 0;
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
           !s->claim.is_reading && !discard_is_busy(s) && unknown_is_quiet(s) &&
           list_empty(&s->reads) && list_empty(&s->writes) && list_empty(&s->deferred) &&
           list_empty(&s->finished) &&
           (s->tree_cache == NULL || tree_cache_status(s->tree_cache)->in_flight == 0) &&
           (s->logdev == NULL || logdev_is_quiet(s->logdev));
}

/* This may take seconds, and uses no loop. */
static void *store_free(void *store)
{
    struct store *s = store;

    index_deinit(s);
    space_free(s);
    free(s->freed.items);
    stable_free(s);
    pool_deinit(&s->gaps_pool);
    pool_deinit(&s->transfers_pool);
    pool_deinit(&s->rooms_pool);
    free(s);
    allocator_request_trim();
    return NULL;
}

void store_close(struct store *s)
{
    aside_deinit(&s->aside);
    recovery_free(s);
    scrub_free(s);
    log_scrub_free(s);
    discard_free(s);
    defrag_free(s);
    lane_count_free(s);
    claim_free(s);
    migration_free(s);
    geometry_free(s);
    loop_timer_stop(s->loop, &s->idle_timer);
    space_halt(s);
    lookup_halt(s);
    task_cancel(&s->task);
    task_cancel(&s->submit_task);
    ring_deinit(s);
    logdev_close(s->logdev);
    if (s->file != NULL)
        loop_file_close(s->file);
    s->loop = NULL;
    if (s->config.shares_loop)
        aside_dispose(s->config.loop, store_free, s);
    else
        store_free(s);
}

/* How much of `limit` the objects take. It is the greater share: of the tree's quota, or of the ring. */
static uint64_t store_index_used(const struct store *s, uint64_t limit)
{
    if (s->is_unmigrated)
        return s->live_bytes + s->promised_bytes;
    const uint64_t of_tree = s->charge + s->promised_bytes;
    const double share = (double)(s->retained_bytes + s->promised_bytes) / (double)s->live_limit;
    const uint64_t of_ring = (uint64_t)(share * (double)limit);
    return of_tree > of_ring ? of_tree : of_ring;
}

struct store_space store_space(const struct store *s)
{
    const uint64_t slots = s->slots_live + s->promised_slots;
    const uint64_t whole = s->is_unmigrated ? s->live_limit : pages_charge_limit(s);
    const uint64_t records = store_index_used(s, whole), limit = write_log_limit(whole);

    return (struct store_space){
        .data_bytes = s->slots_capacity * STORE_BLOCK,
        .free_bytes = s->slots_capacity > slots ? (s->slots_capacity - slots) * STORE_BLOCK : 0,
        .log_bytes = limit,
        .log_free_bytes = limit > records ? limit - records : 0,
        .log_reserve_bytes = whole > records ? whole - records : 0,
    };
}

/* The index of such a disk outgrows the usual budget. The manual advises ten times this space. */
static bool store_index_lacks_ssd(const struct store *s, const struct store_status *st)
{
    const uint64_t large_bytes = 2000ull * 1000 * 1000 * 1000;

    return s->slots.has_arm && st->is_paged && st->size_bytes >= large_bytes &&
           st->logdev_zone_bytes < st->size_bytes / 1000;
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
    out->log_small_bytes = s->is_unmigrated
                               ? OBJECT_BYTES + (1 + blocks_for_crcs2(1)) * OBJECT_BLOCK_BYTES
                               : entry_charge(1, 1);
    out->ring_blocks = s->super.ring_blocks;
    out->ring_used_blocks = ring_used(s);
    out->objects = s->objects_count;
    out->tombstones = s->tombstones_count;
    out->dedups = s->dedups_count;
    out->is_paged = !s->is_unmigrated;
    out->is_checkpointing = s->checkpoint.state != CHECKPOINT_IDLE;
    out->is_uncounted = s->placement->is_uncounted;
    out->page_reads_total += tree_cache_status(s->tree_cache)->reads_total;
    out->page_writes_total += tree_cache_status(s->tree_cache)->writes_total;
    out->unknown_ranges = unknown_count(s);
    budget_status(s, out);
    space_status(s, out);
    out->index_lacks_ssd = store_index_lacks_ssd(s, out);
    migration_status(s, out);
    scrub_status(s, out);
    defrag_status(s, out);
    out->failed = s->failed != 0;
}
