/*
 * Migrates the disk of an earlier release (legacy.h), whose whole index is in its log (the *ring*):
 * it moves the index into the tree, and gives most of the ring to pages. The store serves I/O meanwhile.
 *
 *     wait until the tree would fit --> checkpoint --> shorten the ring --> done
 *                                           ^                 |
 *                                           +-----------------+  the ring is still too long
 *
 * The first checkpoint of a disk that is over two thirds full may exhaust the quota of index pages (rule T10
 * in src/store/paged/README.md). Each shortening of the ring adds to that quota. The migration stores
 * no progress of its own: after a restart, the superblock and the tree show what remains to be done.
 *
 * That checkpoint freezes all objects before it releases any, which takes about a fifth more memory than the old
 * index. So it waits for store_migrate(), and a node's disks can take turns.
 */

#include "store/legacy/legacy.h"

#include <stdlib.h>

#include "base/log.h"
#include "store/internal.h"
#include "store/paged/geometry.h"
#include "store/paged/pages.h"

enum {
    POLL_MS = 20,
    REFUSED_POLL_MS = 1000,
    PAUSE_DOUBLINGS_MAX = 14,  /* of POLL_MS, after checkpoints that allowed no shorter ring */
    RING_STEPS = 16,           /* lengths tried between the final one and the current one */
    RETAINED_PERCENT_MAX = 35, /* of the new ring; from 37.5 on, writes are refused */
};

struct migration {
    struct store *store;
    struct loop_timer timer;
    uint64_t head; /* when the checkpoint was requested; 0: it has not been */
    uint32_t failures;
};

/* ---- The window ---- */

bool migration_find_window(struct superblock *sb, uint64_t blocks, uint64_t tail, uint64_t head)
{
    struct superblock next = *sb;
    /* The window also holds the tail's parity group. */
    const uint64_t lead = parity_group_size(blocks) + STORE_BATCH_BLOCKS;
    uint64_t lowest = 0, base = tail > lead ? tail - lead : 0;

    check(blocks < sb->ring_blocks && sb->window_base <= tail && tail <= head);
    if (sb->ring_spare >
        0) { /* the ends of a window are not adjacent, so the new one lies between them */
        lowest = tail - ring_window_offset(sb, tail);
        const uint64_t highest = lowest + sb->ring_blocks - blocks;
        base = base < lowest ? lowest : base > highest ? highest : base;
    }
    next.ring_blocks = blocks;
    next.ring_spare = ring_area(sb) - blocks;
    for (uint64_t end = base + blocks; end > head && end >= lowest + blocks; end--) {
        next.window_base = end - blocks;
        next.window_first = ring_slot(sb, next.window_base) - sb->ring_first;
        if (superblock_window_is_valid(&next)) {
            *sb = next;
            return true;
        }
    }
    return false;
}

/* Shortens the ring as far as it can while the reserve for a checkpoint's copies still fits (T11). */
static bool migration_shorten_ring(struct store *s)
{
    struct superblock next = s->super;
    const uint64_t final = super_paged_ring(&next), step = s->super.ring_blocks / RING_STEPS;

    for (uint64_t blocks = final; blocks < s->super.ring_blocks; blocks += step) {
        if (ring_fits(s, blocks) &&
            clean_reserve(s->retained_bytes) <= blocks * RETAINED_PERCENT_MAX / 100 &&
            migration_find_window(&next, blocks, s->tail_durable, s->head)) {
            store_limit_ring(s, blocks);
            geometry_change(s, &next);
            return true;
        }
    }
    return false;
}

/* ---- The steps ---- */

static bool store_is_migrated(const struct store *s)
{
    return !s->is_unmigrated && !legacy_has_long_ring(&s->super);
}

static bool migration_is_possible(const struct store *s)
{
    return !s->is_unmigrated ||
           s->charge + s->promised_bytes <= write_log_limit(pages_charge_limit(s));
}

/* Returns the milliseconds until the next step, or 0 after the last. */
static uint64_t migration_step(struct migration *m)
{
    struct store *s = m->store;

    if (!geometry_may_change(s) || s->tail_durable <= m->head)
        return POLL_MS;
    if (!migration_is_possible(s))
        return REFUSED_POLL_MS;
    if (s->is_unmigrated) {
        s->is_unmigrated = false;
        budget_reset(s);
        store_wake(s);
    }
    if (store_is_migrated(s))
        return 0;
    if (m->head == 0) {
        m->head = s->head;
        checkpoint_want(s);
        return POLL_MS;
    }
    m->head = 0;
    m->failures = migration_shorten_ring(s) ? 0 : m->failures + (m->failures < PAUSE_DOUBLINGS_MAX);
    return (uint64_t)POLL_MS << m->failures;
}

static void migration_on_timer(struct loop_timer *t)
{
    struct migration *m = container_of(t, struct migration, timer);
    struct store *s = m->store;

    if (s->failed != 0)
        return;

    const uint64_t pause_ms = migration_step(m);
    if (pause_ms > 0) {
        loop_timer_start(s->loop, t, loop_now(s->loop) + pause_ms * NS_PER_MS);
        return;
    }
    log_info("store", "migrated to the paged format osd=%u", s->super.osd);
    migration_free(s);
}

void store_migrate(struct store *s)
{
    if (s->migration != NULL || store_is_migrated(s))
        return;
    s->migration = mem_zalloc(sizeof(*s->migration));
    s->migration->store = s;
    loop_timer_init(&s->migration->timer, migration_on_timer);
    loop_timer_start(s->loop, &s->migration->timer, loop_now(s->loop));
}

void migration_status(const struct store *s, struct store_status *out)
{
    out->cannot_migrate = s->migration != NULL && !migration_is_possible(s);
    out->is_migrating = s->migration != NULL && !out->cannot_migrate;
}

void migration_free(struct store *s)
{
    if (s->migration != NULL)
        loop_timer_stop(s->loop, &s->migration->timer);
    free(s->migration);
    s->migration = NULL;
}
