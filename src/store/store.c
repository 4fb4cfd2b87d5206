#include "store/store.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "base/text.h"
#include "store/scan.h"

/* Formatting, opening and closing a store, and the one step that takes all decisions. */

enum {
    TURNOVER_SLOTS_MIN = 4 * STORE_BLOCKS_MAX,
    TURNOVER_PARTS = 20,  /* one part of the slots is kept for turnover */
    RING_SLOT_BYTES = 32, /* what a slot may cost in the ring, with its part of an object */
    RING_SIZE_MIN = 512,
    RING_LIVE_TENTHS = 4, /* of the ring that live state may take; README.md says why */
};

/* ---- What fits ---- */

/* Blocks that live state, once written anew, may take of a ring. */
static uint64_t ring_live_share(uint64_t ring_blocks)
{
    uint64_t tenths = ring_blocks * RING_LIVE_TENTHS / 10;

    return tenths < ring_half(ring_blocks) ? tenths : ring_half(ring_blocks);
}

/* Ring blocks for a device of this many blocks. */
static uint64_t ring_size(uint64_t blocks, uint32_t object_size)
{
    uint64_t per_slot =
        RING_SLOT_BYTES + (OBJECT_BYTES + RECORD_DEDUP) * (uint64_t)STORE_BLOCK / object_size;
    uint64_t ring = clean_reserve(blocks * per_slot) * 10 / RING_LIVE_TENTHS;

    if (ring < RING_SIZE_MIN)
        ring = RING_SIZE_MIN;
    if (ring > blocks / 4)
        ring = blocks / 4;
    return ring < RING_BLOCKS_MAX ? ring : RING_BLOCKS_MAX;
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
    const struct superblock *sb = &s->super;
    uint64_t turnover;

    slots_init(&s->slots, sb->blocks);
    s->slots.has_arm = sb->logdev_nonce != 0;
    s->slots.is_sparse = s->info.is_sparse;
    for (uint32_t i = 0; i < SUPER_COPIES; i++)
        slots_mark(&s->slots, superblock_place(sb->blocks, i), true);
    slots_mark_used(&s->slots, 1, sb->ring_first + sb->ring_blocks);
    turnover = s->slots.free / TURNOVER_PARTS;
    if (turnover < TURNOVER_SLOTS_MIN)
        turnover = TURNOVER_SLOTS_MIN;
    s->slots_capacity = s->slots.free > turnover ? s->slots.free - turnover : 0;
    s->live_limit = ring_live_limit(sb->ring_blocks);
}

/* ---- Making one ---- */

/* Finds the superblock that counts. -EINVAL: there is none; -ENOTSUP: a newer version wrote it;
 * otherwise a copy could not be read, and no other one is whole. */
static int super_find(struct loop_file *file, struct superblock *out)
{
    uint64_t blocks = loop_file_size(file) / STORE_BLOCK;
    uint8_t *copies = mem_alloc_aligned((size_t)SUPER_COPIES * STORE_BLOCK, STORE_BLOCK);
    uint32_t copy;
    int error = 0;

    memset(copies, 0, (size_t)SUPER_COPIES * STORE_BLOCK);
    for (uint32_t i = 0; i < SUPER_COPIES && blocks >= SUPER_COPIES; i++) {
        uint8_t *block = copies + (size_t)i * STORE_BLOCK;
        int64_t got =
            loop_read_now(file, block, STORE_BLOCK, superblock_place(blocks, i) * STORE_BLOCK);
        if (got < 0)
            error = (int)got;
        if (got != STORE_BLOCK)
            memset(block, 0, STORE_BLOCK);
    }
    int result = scan_supers(copies, blocks, out, &copy);
    free(copies);
    return result == -EINVAL && error != 0 ? error : result;
}

static int format_write(struct loop_file *file, uint8_t *block, uint64_t place)
{
    int64_t result = loop_write_now(file, block, STORE_BLOCK, place * STORE_BLOCK);

    return result < 0 ? (int)result : 0;
}

/* The first block of the log is written before the superblocks: whatever has a superblock has a
 * log. */
static int format_blocks(struct loop_file *file, struct superblock *sb)
{
    uint8_t *block = mem_alloc_aligned(STORE_BLOCK, STORE_BLOCK);
    struct block_head first = {.nonce = sb->nonce, .seq = 1, .tail = 1};

    block_seal(block, &first);
    int result = format_write(file, block, sb->ring_first + 1);
    if (result == 0)
        result = loop_flush_now(file);
    for (uint32_t i = 0; i < SUPER_COPIES && result == 0; i++) {
        sb->copy = i;
        superblock_encode(sb, block);
        result = format_write(file, block, superblock_place(sb->blocks, i));
    }
    if (result == 0)
        result = loop_flush_now(file);
    free(block);
    return result;
}

int store_format_file(struct loop *loop, struct loop_file *file, const struct store_format *f,
                      bool force)
{
    struct superblock sb;

    if (f->size < STORE_SIZE_MIN || f->size / STORE_BLOCK > STORE_SLOTS_MAX ||
        f->object_size == 0 || f->object_size > STORE_OBJECT_MAX ||
        f->object_size % STORE_BLOCK != 0)
        return -EINVAL;
    if (f->ring_blocks != 0 &&
        (f->ring_blocks < RING_BLOCKS_MIN || f->ring_blocks > f->size / STORE_BLOCK / 4))
        return -EINVAL;
    if (f->self_blocks != 0 && !logdev_fits_into(f->size / STORE_BLOCK, f->self_blocks))
        return -EINVAL;
    int found = force ? -EINVAL : super_find(file, &sb);
    if (found != -EINVAL)
        return found == 0 || found == -ENOTSUP ? -EEXIST : found;
    if (loop_file_size(file) < f->size) {
        int result = loop_file_resize(file, f->size, false);
        if (result < 0)
            return result;
    }
    struct store_format with = *f;
    if (f->self_blocks != 0) {
        const int result =
            store_format_logdev(loop, file, STORE_LOGDEV_SELF, (uint32_t)f->self_blocks, &with);
        if (result < 0)
            return result;
    }
    sb = (struct superblock){
        .osd = f->osd,
        .object_size = f->object_size,
        .blocks = f->size / STORE_BLOCK,
        .ring_first = 1 + f->self_blocks,
        .nonce = loop_random_u64(loop),
        .logdev_nonce = with.logdev_nonce,
    };
    memcpy(sb.logdev, with.logdev, sizeof(sb.logdev));
    memcpy(sb.cluster, f->cluster, sizeof(sb.cluster));
    memcpy(sb.uuid, f->uuid, sizeof(sb.uuid));
    sb.ring_blocks = f->ring_blocks != 0 ? f->ring_blocks : ring_size(sb.blocks, sb.object_size);
    return format_blocks(file, &sb);
}

int store_format(struct loop *loop, const char *path, const struct store_format *f, bool force)
{
    struct loop_file *file;
    int result = loop_file_open(
        loop, path, LOOP_FILE_WRITE | LOOP_FILE_CREATE | LOOP_FILE_DIRECT | LOOP_FILE_LOCK, &file);

    if (result < 0)
        return result;
    result = store_format_file(loop, file, f, force);
    loop_file_close(file);
    return result;
}

int store_probe(struct loop_file *file, struct store_format *out)
{
    struct superblock sb;
    int result = super_find(file, &sb);

    if (result < 0)
        return result;
    *out = (struct store_format){
        .osd = sb.osd,
        .size = sb.blocks * STORE_BLOCK,
        .object_size = sb.object_size,
        .boots = sb.boot,
        .claimant = sb.claimant,
        .logdev_nonce = sb.logdev_nonce,
        .self_blocks = sb.ring_first - 1,
    };
    memcpy(out->logdev, sb.logdev, sizeof(out->logdev));
    memcpy(out->cluster, sb.cluster, sizeof(out->cluster));
    memcpy(out->uuid, sb.uuid, sizeof(out->uuid));
    return 0;
}

/* ---- Changing the superblock of a closed store ---- */

/* As by a start: the higher boot number counts, one copy is written at a time, and last the one that was read. */
static int super_rewrite(struct loop_file *file, struct superblock *sb, uint32_t boot)
{
    const uint64_t blocks = loop_file_size(file) / STORE_BLOCK;
    const uint32_t copies = SUPER_COPIES + (blocks > sb->blocks);
    const uint32_t found = sb->copy == SUPER_COPIES - 1 ? copies - 1 : sb->copy;
    uint8_t *block = mem_alloc_aligned(STORE_BLOCK, STORE_BLOCK);
    int result = sb->blocks > blocks || sb->boot == UINT32_MAX ? -EINVAL : 0;

    sb->boot = boot;
    for (uint32_t k = 1; k <= copies && result == 0; k++) {
        const bool at_new_end = (found + k) % copies == SUPER_COPIES;
        sb->copy = at_new_end ? SUPER_COPIES - 1 : (found + k) % copies;
        superblock_encode(sb, block);
        result =
            format_write(file, block, superblock_place(at_new_end ? blocks : sb->blocks, sb->copy));
        if (result == 0)
            result = loop_flush_now(file);
    }
    free(block);
    return result;
}

/* The boot number stays, or a stale clone could pass for the current disk. */
int store_claim(struct loop_file *file, uint32_t node)
{
    struct superblock sb;
    const int result = super_find(file, &sb);

    if (result < 0)
        return result;
    sb.claimant = node;
    return super_rewrite(file, &sb, sb.boot);
}

/* A concurrent start may have overwritten any of the copies, and may be watching that one. */
int store_confirm_claim(struct loop_file *file, uint32_t node)
{
    _Alignas(STORE_BLOCK) uint8_t block[STORE_BLOCK];
    struct superblock sb, copy;
    const int result = super_find(file, &sb);

    for (uint32_t i = 0; i < SUPER_COPIES && result == 0; i++) {
        const uint64_t offset = superblock_place(sb.blocks, i) * STORE_BLOCK;
        if (loop_read_now(file, block, STORE_BLOCK, offset) != STORE_BLOCK)
            return -EIO;
        if (superblock_decode(block, &copy) < 0 || copy.claimant != node)
            return -EBUSY;
    }
    return result;
}

int store_format_logdev(struct loop *loop, struct loop_file *logdev, const char *path,
                        uint32_t blocks, struct store_format *f)
{
    const struct superblock sb = {.ring_first = 1 + f->self_blocks,
                                  .logdev_nonce = loop_random_u64(loop) | 1,
                                  .boot = f->boots};

    f->logdev_nonce = sb.logdev_nonce;
    if (!str_copy(f->logdev, sizeof(f->logdev), path))
        return -ENAMETOOLONG;
    return logdev_format(loop, &sb, path, logdev, blocks - LOGDEV_CHECKPOINTS);
}

int store_attach_logdev(struct loop_file *file, const struct store_format *f)
{
    struct superblock sb;
    const int result = super_find(file, &sb);

    if (result < 0 || sb.logdev_nonce != 0)
        return result < 0 ? result : -EEXIST;
    sb.logdev_nonce = f->logdev_nonce;
    memcpy(sb.logdev, f->logdev, sizeof(sb.logdev));
    return super_rewrite(file, &sb, sb.boot + 1);
}

int store_detach_logdev(struct loop *loop, struct loop_file *file, const char *path,
                        const char **why)
{
    struct superblock sb;
    struct logdev *j;
    int result = super_find(file, &sb);

    *why = "holds no Skerry store";
    if (result < 0)
        return result;
    if (sb.logdev_nonce == 0) /* an earlier try may have ended before its flush */
        return loop_flush_now(file);
    result = logdev_open(loop, &sb, path, file, true, &j, why);
    if (result == 0)
        result = logdev_load(j, why);
    if (result == 0) {
        *why = "cannot be brought up to date from its log device";
        result = logdev_replay(j, file);
    }
    logdev_close(j);
    sb.logdev_nonce = 0;
    sb.logdev_mark = 0;
    sb.logdev[0] = '\0';
    return result < 0 ? result : super_rewrite(file, &sb, sb.boot + 1);
}

/* A copy of a disk that is its own log device has checkpoints too, and is none. */
bool store_owns_logdev(const struct store_format *of, struct loop_file *logdev)
{
    if (store_logdev_is_self(of->logdev))
        return false;
    const struct superblock sb = {.logdev_nonce = of->logdev_nonce};
    struct logdev j = {.super = &sb};
    uint8_t *block = mem_alloc_aligned(STORE_BLOCK, STORE_BLOCK);

    for (uint64_t i = 0; i < LOGDEV_CHECKPOINTS; i++) {
        if (loop_read_now(logdev, block, STORE_BLOCK, i * STORE_BLOCK) == STORE_BLOCK)
            logdev_take_checkpoint(&j, block);
    }
    free(block);
    return j.checkpoints > 0;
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
    return s->recovery == NULL && s->for_any.ops == 0 && !s->claim.is_reading &&
           !discard_is_busy(s) && list_empty(&s->reads) && list_empty(&s->writes) &&
           list_empty(&s->deferred) && list_empty(&s->finished) &&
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
    slots_deinit(&s->slots);
    free(s->freed.items);
    free(s->drops);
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
    uint64_t data =
        s->slots.count - (s->super.ring_first - 1) - s->super.ring_blocks - SUPER_COPIES;

    *out = s->counters;
    out->logdev = s->logdev != NULL ? s->super.logdev : NULL;
    out->size_bytes = s->super.blocks * STORE_BLOCK;
    out->data_bytes = space.data_bytes;
    out->used_bytes = (data - s->slots.free - discard_held(s)) * STORE_BLOCK;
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
    scrub_status(s, out);
    defrag_status(s, out);
    out->failed = s->failed != 0;
}
