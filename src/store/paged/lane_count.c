#include "store/paged/lane_count.h"

#include <errno.h>
#include <stdlib.h>

#include "base/log.h"
#include "store/index/lookup.h"
#include "store/paged/sweep.h"

/*
 *     AWAITING --a checkpoint ends--> SWEEPING --the pages add up--> counted
 *         ^                              |
 *         +--------- RESTING <-----------+ they do not
 *
 * At the beginning, the sums of the published tree are set to zero. Checkpoints keep adding their
 * changes, and the sweep adds each entry of that tree: when it reads the page, or when a checkpoint
 * retires the page ahead of it.
 *
 * The *balance* proves that the sweep has seen exactly that tree. Each page adds a hash of its slot
 * and checksums, and each pointer, the root's included, subtracts the hash that it expects. So a
 * stale or damaged page shows, and so do the orphans of an inner page that was lost.
 */

enum {
    PAUSE_FACTOR = 3, /* beside other I/O, it takes a quarter of the disk's time */
    RETRY_S = 3600,
    RETRY_FACTOR = 8,
    RETRY_S_MAX = 30 * 86400,
};

enum count_state { COUNT_AWAITING, COUNT_SWEEPING, COUNT_RESTING };

struct lane_count {
    struct store *s;
    struct task task;
    struct loop_timer timer;
    enum count_state state;
    uint64_t awaited; /* checkpoints_total */
    uint64_t retry_s;

    struct sweep *sweep;
    uint64_t head; /* of the log at the beginning: newer pages have higher cuts */
    uint64_t balance;
    bool has_failed;
    uint64_t asked_ns, others_ops; /* when the last read began */
    bool has_paused;               /* since then */
};

/* ---- Pages ---- */

static uint64_t copy_hash(uint64_t slot, const struct tree_address *a)
{
    return mix64(mix64(slot) ^ ((uint64_t)a->crc << 32 | a->crc2));
}

static uint64_t address_hash(const struct tree_address *a)
{
    return copy_hash(a->slot, a) + (a->mirror != 0 ? copy_hash(a->mirror, a) : 0);
}

static void count_leaf(struct lane_count *c, const struct tree_page *leaf)
{
    for (uint32_t i = 0; i < leaf->count; i++) {
        const struct tree_item item = tree_page_item(leaf, i);
        if (key_kind(&item.key) == KEY_ENTRY)
            c->has_failed |= !lane_sums_add_entry(c->s, &item);
    }
}

/* Hashes count twice, so that each copy of a mirrored page can stand for half of its pointers. */
static void count_copy(struct lane_count *c, uint64_t slot, const struct tree_address *a,
                       const struct tree_page *page)
{
    const uint64_t weight = page->level >= OBJECTS_MIRRORED_FROM ? 1 : 2;

    if (tree_page_cut(page) > c->head && !MUTANT(store_sweep_counts_new_pages))
        return;
    c->balance += 2 * copy_hash(slot, a);
    if (page->level == 0)
        count_leaf(c, page);
    for (uint32_t i = 0; page->level > 0 && i < page->count; i++) {
        const struct tree_pointer child = tree_page_pointer(page, i, &tree_key_end);
        c->balance -= weight * address_hash(&child.address);
    }
}

void lane_count_retire(struct store *s, const struct tree_address *a, const struct tree_page *page)
{
    struct lane_count *c = s->placement->count;
    const uint64_t slots[] = {a->slot, a->mirror};

    if (c == NULL || c->state != COUNT_SWEEPING)
        return;
    for (size_t i = 0; i < COUNT_OF(slots) && slots[i] != 0; i++) {
        if (sweep_retire(c->sweep, slots[i]) && page != NULL && !MUTANT(store_sweep_misses_retired))
            count_copy(c, slots[i], a, page);
    }
}

/* ---- The machine ---- */

static uint64_t others_ops(const struct store *s)
{
    return s->counters.writes_total + s->counters.reads_total - s->own_reads;
}

/* A checkpoint that is cut from now on also drops the bases of earlier boots, whose entries may be lost. */
static void count_await_checkpoint(struct lane_count *c)
{
    struct store *s = c->s;

    c->state = COUNT_AWAITING;
    c->awaited = s->counters.checkpoints_total + 1 + (s->checkpoint.state != CHECKPOINT_IDLE);
    checkpoint_want(s);
}

static void count_end(struct lane_count *c)
{
    struct store *s = c->s;

    sweep_free(c->sweep);
    c->sweep = NULL;
    if ((c->balance == 0 && !c->has_failed) || MUTANT(store_sweep_is_not_checked)) {
        log_info("store", "has summed up its index osd=%u", s->super.osd);
        s->placement->is_uncounted = false;
        lane_count_free(s);
        checkpoint_want(s);
        return;
    }
    log_warn("store",
             "cannot sum up an index that has damaged pages, so comparing replicas stays slow; if "
             "this recurs after a scrub, run skerry store rebuild osd=%u",
             s->super.osd);
    c->state = COUNT_RESTING;
    loop_timer_start(s->loop, &c->timer, loop_now(s->loop) + c->retry_s * NS_PER_S);
    c->retry_s = least_of(c->retry_s * RETRY_FACTOR, RETRY_S_MAX);
}

static void count_sweep(struct lane_count *c)
{
    struct store *s = c->s;
    const uint64_t now = loop_now(s->loop);
    struct swept_page swept;
    int result;

    if (others_ops(s) != c->others_ops && !c->has_paused) {
        c->has_paused = true;
        loop_timer_start(s->loop, &c->timer, now + PAUSE_FACTOR * (now - c->asked_ns));
        return;
    }
    while ((result = sweep_next(c->sweep, &swept)) == 1) {
        struct tree_address address;
        tree_address_seal(&address, swept.page.bytes);
        count_copy(c, swept.slot, &address, &swept.page);
    }
    c->asked_ns = now;
    c->others_ops = others_ops(s);
    c->has_paused = false;
    if (result == -EAGAIN || result == -EIO)
        return;
    c->has_failed |= result != 0;
    count_end(c);
}

static void count_step(struct task *task)
{
    struct lane_count *c = container_of(task, struct lane_count, task);

    check((c->sweep != NULL) == (c->state == COUNT_SWEEPING) && c->s->placement->is_uncounted);
    if (c->state == COUNT_SWEEPING)
        count_sweep(c);
    else
        count_await_checkpoint(c);
}

static void count_on_timer(struct loop_timer *t)
{
    struct lane_count *c = container_of(t, struct lane_count, timer);

    loop_wake(c->s->loop, &c->task);
}

void lane_count_checkpoint_ended(struct store *s)
{
    struct lane_count *c = s->placement->count;
    const struct tree *t = s->trees[TREE_OBJECTS];

    if (c == NULL || c->state != COUNT_AWAITING || s->counters.checkpoints_total < c->awaited)
        return;
    if (tree_next_damage(t, NULL) != NULL) {
        count_await_checkpoint(c);
        return;
    }
    c->state = COUNT_SWEEPING;
    c->sweep = sweep_new(s, (struct sweep_config){&c->task, .skips_retired = true});
    c->head = s->head;
    c->balance = tree_root(t)->height > 0 ? 0 - 2 * address_hash(&tree_root(t)->address) : 0;
    c->has_failed = false;
    c->others_ops = others_ops(s);
    c->asked_ns = loop_now(s->loop);
    lane_sums_forget(s, TALLY_STORED);
    loop_wake(s->loop, &c->task);
}

void lane_count_start(struct store *s)
{
    if (!s->placement->is_uncounted)
        return;
    struct lane_count *c = mem_zalloc(sizeof(*c));

    s->placement->count = c;
    c->s = s;
    c->retry_s = RETRY_S;
    task_init(&c->task, count_step);
    loop_timer_init(&c->timer, count_on_timer);
    count_await_checkpoint(c);
}

void lane_count_free(struct store *s)
{
    struct lane_count *c = s->placement->count;

    if (c == NULL)
        return;
    s->placement->count = NULL;
    loop_timer_stop(s->loop, &c->timer);
    task_cancel(&c->task);
    sweep_free(c->sweep);
    free(c);
}
