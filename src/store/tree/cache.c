/*
 * The page cache that a store's B+trees share, and all their reads and writes. Pages are evicted
 * only by the cache's own task and by blocking searches (*seeks*), so a page that a seek returns
 * needs no reference count.
 *
 * Transfers use a few aligned buffers, and pages are copied: malloc() would waste up to a page on each
 * aligned one, and a pool could not shrink with the budget.
 */

#include <stdlib.h>

#include "base/mutant.h"
#include "base/prefetch.h"
#include "base/state.h"
#include "store/tree/internal.h"

enum {
    READ_ATTEMPTS = 2,              /* for each copy */
    UPPER_LEVEL = 2,                /* with these cached, a miss costs two reads */
    BACKGROUND_BYTES_MAX = 4 << 20, /* of idle pages, however large the cache is */
    READ_AHEAD_MAX = 256,
    MALLOC_OVERHEAD = 16,
};

static const uint32_t queue_depths[QUEUE_COUNT] = {
    [QUEUE_READS] = TREE_READS_MAX - TREE_BACKGROUND_READS_MAX,
    [QUEUE_BACKGROUND_READS] = TREE_BACKGROUND_READS_MAX,
    [QUEUE_WRITES] = TREE_WRITES_MAX,
};

static const uint32_t frame_moves[] = {
    [FRAME_QUEUED] = TO(FRAME_BUSY),
    [FRAME_BUSY] = TO(FRAME_READY) | TO(FRAME_STALE),
    [FRAME_READY] = 0,
    [FRAME_STALE] = 0,
};

static void frame_move(struct tree_frame *f, enum frame_state next)
{
    check(state_may_move(frame_moves, f->state, next));
    check(next != FRAME_READY || f->page.bytes != NULL);
    f->state = next;
}

static struct tree_cache *frame_cache(const struct tree_frame *f)
{
    return f->tree->config.cache;
}

static void cache_wake(struct tree_cache *c)
{
    c->config.wake(c->config.arg, &c->task);
}

/* ---- Memory ---- */

static uint64_t frame_bytes(const struct tree_frame *f)
{
    return sizeof(*f) + MALLOC_OVERHEAD + TREE_PAGE_HEADER + f->page.used + MALLOC_OVERHEAD;
}

static enum frame_rank rank_of(const struct tree_pointer *p, bool is_background)
{
    if (p->level >= UPPER_LEVEL)
        return RANK_UPPER_LEVEL;
    return is_background ? RANK_BACKGROUND : RANK_FOREGROUND;
}

static struct tree_frame *frame_make(struct tree *t, const struct tree_pointer *p)
{
    struct tree_frame *f = mem_realloc(NULL, sizeof(*f)); /* calloc() has no thread cache */

    *f = (struct tree_frame){
        .tree = t, .generation = t->generation, .pointer = *p, .rank = rank_of(p, true)};
    list_init(&f->link);
    list_init(&f->waiters);
    hash_insert(&t->frames, &f->by_slot, p->address.slot);
    t->config.cache->status.bytes += frame_bytes(f);
    return f;
}

static void frame_fill(struct tree_frame *f, const struct tree_page *page)
{
    const size_t size = TREE_PAGE_HEADER + page->used;

    f->page = *page;
    f->page.bytes = memcpy(mem_realloc(NULL, size), page->bytes, size);
    frame_cache(f)->status.bytes += page->used;
}

/* Takes it off its queue or LRU list, if it is on one. */
static void frame_unlink(struct tree_frame *f)
{
    if (list_empty(&f->link))
        return;
    if (f->state == FRAME_QUEUED)
        frame_cache(f)->queues[f->queue].queued--;
    else
        frame_cache(f)->idle[f->rank].bytes -= frame_bytes(f);
    list_remove(&f->link);
}

static void frame_free(struct tree_frame *f)
{
    frame_unlink(f);
    frame_cache(f)->status.bytes -= frame_bytes(f);
    hash_remove(&f->tree->frames, &f->by_slot);
    free(f->page.bytes);
    free(f);
}

static void frame_rest(struct tree_frame *f)
{
    struct tree_cache *c = frame_cache(f);

    if (f->holds > 0)
        return;
    if (f->state == FRAME_STALE) {
        frame_free(f);
    } else if (f->state == FRAME_READY) {
        list_push(&c->idle[f->rank].frames, &f->link);
        c->idle[f->rank].bytes += frame_bytes(f);
    }
}

/* The rank that must give up a page, or RANK_COUNT. Background pages keep a share, for read-ahead. */
static enum frame_rank cache_victim(const struct tree_cache *c)
{
    const uint64_t quarter = c->config.bytes / 4;
    const uint64_t background = c->idle[RANK_BACKGROUND].bytes;
    const uint64_t upper = c->idle[RANK_UPPER_LEVEL].bytes;

    if (c->status.bytes <= c->config.bytes)
        return background > BACKGROUND_BYTES_MAX ? RANK_BACKGROUND : RANK_COUNT;
    if (background > quarter || background > BACKGROUND_BYTES_MAX)
        return RANK_BACKGROUND;
    if (upper > 3 * quarter)
        return RANK_UPPER_LEVEL;
    if (c->idle[RANK_FOREGROUND].bytes > 0)
        return RANK_FOREGROUND;
    if (background > 0)
        return RANK_BACKGROUND;
    return upper > 0 ? RANK_UPPER_LEVEL : RANK_COUNT;
}

/* The least recently used frames have long left the CPU's caches. A frame is fetched before its page. */
static void lru_prefetch(const struct list *lru)
{
    if (lru->next == lru || lru->next->next == lru)
        return;
    const struct tree_frame *first = container_of(lru->next, struct tree_frame, link);
    const struct tree_frame *second = container_of(lru->next->next, struct tree_frame, link);
    prefetch_for_free(first->page.bytes, TREE_PAGE_HEADER + first->page.used);
    prefetch_range(second, sizeof(*second));
    prefetch_for_free(second, sizeof(*second));
}

static void cache_trim(struct tree_cache *c)
{
    for (enum frame_rank rank; (rank = cache_victim(c)) != RANK_COUNT;) {
        frame_free(container_of(c->idle[rank].frames.next, struct tree_frame, link));
        lru_prefetch(&c->idle[rank].frames);
    }
}

/* ---- Transfers ---- */

static void frame_enqueue(struct tree_frame *f, enum frame_queue queue)
{
    struct tree_cache *c = frame_cache(f);

    check(f->state == FRAME_QUEUED);
    frame_unlink(f);
    f->queue = queue;
    list_push(&c->queues[queue].frames, &f->link);
    c->queues[queue].queued++;
    cache_wake(c);
}

static uint64_t frame_slot(const struct tree_frame *f)
{
    return f->is_at_mirror ? f->pointer.address.mirror : f->pointer.address.slot;
}

/* After a publication its slot may hold anything, which is no damage (T8). */
static bool frame_is_abandoned(const struct tree_frame *f)
{
    return (f->generation != f->tree->generation && !MUTANT(store_tree_stale_reads)) ||
           frame_cache(f)->status.has_failed;
}

static bool frame_turn_to_mirror(struct tree_frame *f)
{
    if (f->is_at_mirror || f->pointer.address.mirror == 0)
        return false;
    f->is_at_mirror = true;
    f->failures = 0;
    return true;
}

/* These two return whether the frame needs another transfer. */
static bool frame_take_read(struct tree_frame *f, uint8_t *bytes, int result)
{
    struct tree_cache *c = frame_cache(f);
    struct tree_page page;

    c->status.reads_total++;
    if (frame_is_abandoned(f))
        return false;
    if (result == 0 && tree_address_matches(&f->pointer.address, bytes) &&
        tree_page_open(&page, &f->tree->config.format, bytes) == 0) {
        if (f->page.bytes == NULL)
            frame_fill(f, &page);
        return c->config.checks_mirrors && frame_turn_to_mirror(f);
    }
    c->status.bad_reads_total++;
    if (++f->failures < READ_ATTEMPTS)
        return true;
    f->has_bad_copy = true;
    return frame_turn_to_mirror(f);
}

static bool frame_take_write(struct tree_frame *f, int result)
{
    frame_cache(f)->status.writes_total++;
    if (result < 0)
        tree_cache_fail(frame_cache(f));
    return !frame_is_abandoned(f) && frame_turn_to_mirror(f);
}

static void frame_finish(struct tree_frame *f)
{
    struct tree *t = f->tree;
    const bool is_abandoned = frame_is_abandoned(f);

    frame_move(f, !is_abandoned && f->page.bytes != NULL ? FRAME_READY : FRAME_STALE);
    if (f->has_bad_copy && !is_abandoned)
        damage_note(t, &f->pointer, f->state == FRAME_READY ? TREE_DEGRADED : TREE_BAD);
    if (f->queue == QUEUE_WRITES) {
        t->writes--;
        tree_update_resume(t);
    }
    for (struct list *l; (l = list_pop(&f->waiters)) != NULL;)
        tree_wake(t, container_of(l, struct tree_seek, state.in_frame)->wake);
    frame_rest(f);
}

static void frame_read_now(struct tree_frame *f)
{
    struct tree_cache *c = frame_cache(f);
    uint8_t *bytes = pool_get(&c->buffers);

    check(bytes != NULL);
    frame_move(f, FRAME_BUSY);
    while (frame_take_read(f, bytes, c->config.read_now(c->config.arg, bytes, frame_slot(f))))
        continue;
    pool_put(&c->buffers, bytes);
    frame_finish(f);
    cache_trim(c);
}

static void io_submit(struct tree_cache *c, struct tree_io *io)
{
    io->slot = frame_slot(io->frame);
    c->config.submit(io);
}

static void io_start(struct tree_cache *c, struct tree_frame *f)
{
    struct tree_io *io = pool_get(&c->ios);

    check(io != NULL);
    *io = (struct tree_io){.arg = c->config.arg,
                           .page = pool_get(&c->buffers),
                           .is_write = f->queue == QUEUE_WRITES,
                           .frame = f};
    list_init(&io->link);
    if (io->is_write) {
        const size_t size = TREE_PAGE_HEADER + f->page.used;
        memcpy(io->page, f->page.bytes, size);
        memset(io->page + size, 0, TREE_PAGE - size);
    }
    c->queues[f->queue].busy++;
    c->status.in_flight++;
    io_submit(c, io);
}

void tree_io_done(struct tree_io *io, int result)
{
    struct tree_cache *c = frame_cache(io->frame);

    check(result <= 0);
    io->result = result;
    list_push(&c->finished, &io->link);
    cache_wake(c);
}

static void io_continue(struct tree_cache *c, struct tree_io *io)
{
    struct tree_frame *f = io->frame;

    if (io->is_write ? frame_take_write(f, io->result) : frame_take_read(f, io->page, io->result)) {
        io_submit(c, io);
        return;
    }
    c->queues[f->queue].busy--;
    c->status.in_flight--;
    pool_put(&c->buffers, io->page);
    pool_put(&c->ios, io);
    frame_finish(f);
}

static void queue_run(struct tree_cache *c, enum frame_queue queue)
{
    while (c->queues[queue].queued > 0 &&
           (c->queues[queue].busy < queue_depths[queue] || c->status.has_failed)) {
        struct tree_frame *f = container_of(c->queues[queue].frames.next, struct tree_frame, link);
        frame_unlink(f);
        frame_move(f, FRAME_BUSY);
        if (frame_is_abandoned(f))
            frame_finish(f);
        else
            io_start(c, f);
    }
}

static void cache_step(struct task *task)
{
    struct tree_cache *c = container_of(task, struct tree_cache, task);

    for (struct list *l; (l = list_pop(&c->finished)) != NULL;)
        io_continue(c, container_of(l, struct tree_io, link));
    for (enum frame_queue queue = 0; queue < QUEUE_COUNT; queue++)
        queue_run(c, queue);
    cache_trim(c);
}

/* ---- For the tree ---- */

static struct tree_frame *frame_find(struct tree *t, const struct tree_address *a, bool only_ready)
{
    for (struct hash_link *l = hash_find(&t->frames, a->slot); l != NULL; l = hash_next(l)) {
        struct tree_frame *f = container_of(l, struct tree_frame, by_slot);
        const bool is_coming = f->state != FRAME_STALE && f->generation == t->generation;
        if (tree_address_equal(&f->pointer.address, a) &&
            (f->state == FRAME_READY || (is_coming && !only_ready)))
            return f;
    }
    return NULL;
}

struct tree_frame *frame_hold(struct tree *t, const struct tree_pointer *p,
                              const struct tree_seek *seek)
{
    struct tree_frame *found = frame_find(t, &p->address, seek->is_blocking);
    struct tree_frame *f = found != NULL ? found : frame_make(t, p);
    const enum frame_queue queue = seek->is_background ? QUEUE_BACKGROUND_READS : QUEUE_READS;

    f->holds++;
    if (f->state == FRAME_READY)
        frame_unlink(f);
    else if (seek->is_blocking)
        frame_read_now(f);
    else if (found == NULL || (f->state == FRAME_QUEUED && f->queue == QUEUE_BACKGROUND_READS &&
                               queue == QUEUE_READS))
        frame_enqueue(f, queue);
    if (!seek->is_background)
        f->rank = rank_of(p, false);
    return f;
}

void frame_release(struct tree_frame *f, const struct tree_seek *seek)
{
    struct tree_cache *c = frame_cache(f);

    check(f->holds > 0);
    f->holds--;
    frame_rest(f);
    if (c->status.bytes > c->config.bytes && !seek->is_blocking)
        cache_wake(c);
}

uint32_t frames_ahead_max(const struct tree *t)
{
    const struct tree_cache *c = t->config.cache;
    const uint64_t share = c->config.bytes / 8 / TREE_PAGE;

    if (c->queues[QUEUE_BACKGROUND_READS].queued >= 2 * READ_AHEAD_MAX)
        return 0;
    return share < READ_AHEAD_MAX ? (uint32_t)share : READ_AHEAD_MAX;
}

void frame_read_ahead(struct tree *t, const struct tree_pointer *p)
{
    if (damage_check(t, &p->address) == 0 && frame_find(t, &p->address, false) == NULL)
        frame_enqueue(frame_make(t, p), QUEUE_BACKGROUND_READS);
}

void frame_write(struct tree *t, const struct tree_pointer *p, const struct tree_page *page)
{
    struct tree_frame *f = frame_make(t, p);

    frame_fill(f, page);
    t->writes++;
    frame_enqueue(f, QUEUE_WRITES);
}

void frames_evict(struct tree *t, uint64_t slot)
{
    for (struct hash_link *l = hash_find(&t->frames, slot); l != NULL;) {
        struct tree_frame *f = container_of(l, struct tree_frame, by_slot);
        l = hash_next(l);
        check(f->holds == 0);
        if (f->state == FRAME_READY)
            frame_free(f);
    }
}

void frames_free(struct tree *t)
{
    for (uint64_t i = 0; i <= t->frames.mask; i++) {
        while (t->frames.buckets[i] != NULL)
            frame_free(container_of(t->frames.buckets[i], struct tree_frame, by_slot));
    }
}

/* ---- For the owner ---- */

struct tree_cache *tree_cache_open(const struct tree_cache_config *config)
{
    struct tree_cache *c = mem_zalloc(sizeof(*c));
    const uint32_t transfers = TREE_READS_MAX + TREE_WRITES_MAX;

    c->config = *config;
    task_init(&c->task, cache_step);
    list_init(&c->trees);
    list_init(&c->finished);
    pool_init(&c->ios, transfers, sizeof(struct tree_io), _Alignof(struct tree_io));
    pool_init(&c->buffers, transfers + 1, TREE_PAGE, TREE_PAGE); /* one for blocking reads */
    for (uint32_t i = 0; i < QUEUE_COUNT; i++)
        list_init(&c->queues[i].frames);
    for (uint32_t i = 0; i < RANK_COUNT; i++)
        list_init(&c->idle[i].frames);
    return c;
}

void tree_cache_halt(struct tree_cache *c)
{
    list_for_each (l, &c->trees)
        tree_update_free(container_of(l, struct tree, in_cache));
    task_cancel(&c->task);
}

void tree_cache_close(struct tree_cache *c)
{
    if (c == NULL)
        return;
    check(list_empty(&c->trees) && c->status.bytes == 0);
    task_cancel(&c->task);
    pool_deinit(&c->ios);
    pool_deinit(&c->buffers);
    free(c);
}

void tree_cache_set_limit(struct tree_cache *c, uint64_t bytes)
{
    c->config.bytes = bytes;
    if (cache_victim(c) != RANK_COUNT)
        cache_wake(c);
}

void tree_cache_fail(struct tree_cache *c)
{
    if (c->status.has_failed)
        return;
    c->status.has_failed = true;
    cache_wake(c);
    list_for_each (l, &c->trees) {
        struct tree *t = container_of(l, struct tree, in_cache);
        tree_update_resume(t);
        tree_wake(t, t->config.owner);
    }
}

const struct tree_cache_status *tree_cache_status(const struct tree_cache *c)
{
    return &c->status;
}
