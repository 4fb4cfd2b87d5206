#include "store/paged/geometry.h"

#include <errno.h>
#include <stdlib.h>

#include "base/log.h"
#include "io/filter.h"
#include "store/internal.h"

static_assert((int)STORE_BATCH_BLOCKS <= RING_PART_MIN, "a batch takes at most two transfers");

void geometry_free(struct store *s)
{
    if (s->geometry != NULL)
        free(s->geometry->block);
    free(s->geometry);
    s->geometry = NULL;
}

/* store_renew_start() writes the superblocks too. */
bool geometry_may_change(const struct store *s)
{
    return s->recovery == NULL && s->geometry == NULL;
}

bool geometry_holds_head(const struct store *s)
{
    if (MUTANT(store_paged_window_unheld))
        return false;

    const struct superblock *next = &s->geometry->next;
    return next->ring_blocks < s->super.ring_blocks &&
           s->head + STORE_BATCH_BLOCKS >= next->window_base + next->ring_blocks;
}

static void geometry_adopt(struct store *s)
{
    const struct superblock old = s->super;

    check(s->geometry->next.boot == old.boot);
    s->super = s->geometry->next;
    if (s->super.rewraps != old.rewraps)
        return;
    store_geometry_changed(s, &old);
    log_info("store", "new geometry osd=%u blocks=%llu log_blocks=%llu", old.osd,
             (unsigned long long)s->super.blocks, (unsigned long long)s->super.ring_blocks);
}

void geometry_change(struct store *s, const struct superblock *next)
{
    const uint64_t device_blocks = loop_file_size(s->file) / STORE_BLOCK;

    check(geometry_may_change(s) && superblock_window_is_valid(next));
    check(next->blocks >= s->super.blocks && next->ring_blocks <= s->super.ring_blocks);
    check(ring_slot(next, s->tail_durable) == ring_slot(&s->super, s->tail_durable));
    check(ring_slot(next, s->head) == ring_slot(&s->super, s->head));

    if (device_blocks < next->blocks) {
        store_fail(s, -ENODEV, "the device has shrunk");
        return;
    }
    s->geometry = mem_zalloc(sizeof(*s->geometry));
    *s->geometry = (struct geometry){
        .store = s,
        .next = *next,
        .block = mem_alloc_aligned(STORE_BLOCK, STORE_BLOCK),
        .device_blocks = device_blocks,
        .copies_left = super_copies(next, device_blocks),
        .retired_left = next->rewraps != s->super.rewraps ? next->growths : 0,
    };
    if (MUTANT(store_paged_geometry_early))
        geometry_adopt(s);
    store_wake(s);
}

static void geometry_on_io(struct loop_op *op)
{
    struct geometry *g = container_of(op, struct geometry, op);
    struct store *s = g->store;
    const bool was_write = g->state == GEOMETRY_WRITING;

    device_answered(s, DEVICE_WRITES);
    if (op->result < 0) {
        store_fail(s, was_write ? (int)op->result : -EIO, "write of a superblock");
        if (s->logdev != NULL) /* a failed flush may have lost blocks of a round (J2) */
            s->logdev->has_failed = true;
    }
    if (s->logdev != NULL)
        loop_wake(s->loop, &s->logdev->task);
    else if (!was_write)
        s->flush_running = false;
    g->state = was_write ? GEOMETRY_WRITTEN : GEOMETRY_READY;
    store_wake(s);
}

static struct loop_op *geometry_op(struct geometry *g, enum geometry_state state)
{
    g->state = state;
    device_asked(g->store, DEVICE_WRITES, 1);
    loop_op_init(&g->op, geometry_on_io);
    return &g->op;
}

/* Only one flush hears of a failed write-back, so the ring's wait for this one. With a log device, its round waits instead. */
static void geometry_flush(struct store *s)
{
    if (s->flush_running)
        return;
    s->flush_running = s->logdev == NULL;
    loop_flush(s->loop, geometry_op(s->geometry, GEOMETRY_FLUSHING), s->file);
}

bool geometry_is_flushing(const struct store *s)
{
    return s->geometry != NULL && s->geometry->state == GEOMETRY_FLUSHING;
}

static void geometry_write(struct geometry *g)
{
    uint64_t place = super_encode_copy(&g->next, g->device_blocks, g->copies_left - 1, g->block);

    if (g->retired_left > 0)
        place = superblock_grown_to(&g->next, g->next.growths - g->retired_left--) - 1;
    else
        g->copies_left--;
    loop_write(g->store->loop, geometry_op(g, GEOMETRY_WRITING), loop_file_raw(g->store->file),
               g->block, STORE_BLOCK, place * STORE_BLOCK);
}

/* From the last copy to the first: on a device that has just grown, a start finds only the first one. */
void geometry_step(struct store *s)
{
    struct geometry *g = s->geometry;

    if (g->state == GEOMETRY_WRITING || g->state == GEOMETRY_FLUSHING)
        return;
    if (g->state == GEOMETRY_WRITTEN && !MUTANT(store_paged_geometry_at_once)) {
        geometry_flush(s);
    } else if (g->copies_left > 0) {
        geometry_write(g);
    } else {
        geometry_adopt(s);
        geometry_free(s);
    }
}

/* ---- Growth ---- */

/*
 * Missing space rows mean free slots, so only the superblocks change. The three copies stay where they are, because
 * claims watch them (S14). The ring keeps its size, so a disk that has grown more than tenfold may make more
 * checkpoints than a new one.
 */
int store_grow(struct store *s, uint64_t bytes)
{
    const uint64_t blocks = bytes / STORE_BLOCK;

    if (s->failed != 0)
        return -EIO;
    if (s->geometry != NULL)
        return -EINPROGRESS;
    if (blocks <= s->super.blocks)
        return 0;
    if (blocks > loop_file_size(s->file) / STORE_BLOCK || blocks > STORE_SLOTS_MAX)
        return -ERANGE;
    if (s->super.growths == SUPER_GROWTHS_MAX)
        return -E2BIG;
    if (geometry_may_change(s)) {
        struct superblock next = s->super;
        next.grown_from[next.growths++] = next.blocks;
        next.blocks = blocks;
        geometry_change(s, &next);
    }
    return -EINPROGRESS;
}

/* ---- Key slots ---- */

int store_rewrap(struct store *s, const struct key_slots *slots)
{
    if (s->failed != 0)
        return -EIO;
    if (!key_slots_are_used(slots) ||
        memcmp(slots->digest, s->super.slots.digest, sizeof(slots->digest)) != 0)
        return -ENOKEY;
    if (s->geometry == NULL && memcmp(slots, &s->super.slots, sizeof(*slots)) == 0)
        return 0;
    if (geometry_may_change(s)) {
        struct superblock next = s->super;
        next.slots = *slots;
        next.rewraps++;
        geometry_change(s, &next);
    }
    return -EINPROGRESS;
}
