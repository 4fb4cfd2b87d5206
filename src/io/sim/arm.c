#include "io/sim/internal.h"

#include <string.h>

/*
 * The simulator's timing model of a rotating disk: 7,200 rpm, 189 MB/s, and a mean seek of 8.3 ms.
 * Each file is spread over the whole platter. Of the 32 oldest operations, the disk serves the one
 * that its head can reach first, unless the oldest has been passed over too often. The disk has no
 * cache, so a flush or a discard takes no time of its own.
 */

enum {
    TURN_NS = 8333333,
    TRACK_BYTES = 3 << 19,
    SETTLE_NS = 800000,
    STROKE_NS = 14000000, /* added to SETTLE_NS for a seek from the first track to the last */
    QUEUE_DEPTH = 32,
    PATIENCE = 4 * QUEUE_DEPTH, /* how often the oldest one may be passed over */
};

static uint64_t square_root(uint64_t square)
{
    uint64_t root = 0;

    for (uint64_t bit = 1u << 16; bit != 0; bit /= 2)
        root += (root + bit) * (root + bit) <= square ? bit : 0;
    return root;
}

/* The turns that pass below the head with so many bytes, in ns. */
static uint64_t arm_passing_ns(uint64_t bytes)
{
    return bytes / TRACK_BYTES * TURN_NS + bytes % TRACK_BYTES * TURN_NS / TRACK_BYTES;
}

/* The time at which the operation's first byte is below the head. A seek grows with the square root
 * of `share`, its fraction of a full stroke. `share` is scaled by 2^32, so its root by 2^16. */
static uint64_t arm_arrival(const struct sim_arm *a, const struct sim_op *o, uint64_t now)
{
    const uint64_t tracks =
        (o->offset > a->at ? o->offset - a->at : a->at - o->offset) / TRACK_BYTES;
    const uint64_t all = o->file->inode->size / TRACK_BYTES + 1;
    const uint64_t share = tracks < all ? (tracks << 32) / all : (uint64_t)1 << 32;
    const uint64_t there =
        now + (tracks > 0 ? SETTLE_NS + (STROKE_NS * square_root(share) >> 16) : 0);

    return there + (arm_passing_ns(o->offset) % TURN_NS + TURN_NS - there % TURN_NS) % TURN_NS;
}

static void arm_start_next(struct sim_host *h)
{
    struct sim_arm *a = &h->disk.arm;
    const uint64_t unstuck = h->sim->now + sim_disk_stuck_ns(h, NULL);
    const uint64_t now = unstuck > a->stuck_until ? unstuck : a->stuck_until;
    struct sim_op *best = NULL;
    uint64_t first = UINT64_MAX;
    uint32_t seen = 0;

    list_for_each (pos, &a->queue) {
        struct sim_op *o = container_of(pos, struct sim_op, in_arm);
        const uint64_t arrival = arm_arrival(a, o, now);
        if (arrival < first) {
            first = arrival;
            best = o;
        }
        if (++seen == QUEUE_DEPTH || a->passed == PATIENCE)
            break;
    }
    a->busy = best;
    if (best == NULL)
        return;
    a->passed = &best->in_arm == a->queue.next ? 0 : a->passed + 1;
    list_remove(&best->in_arm);
    a->at = best->offset + best->len;
    sim_at(h->sim, &best->event, first + arm_passing_ns(a->at) - arm_passing_ns(best->offset));
}

/* Turns the model on for this host. The file `fast`, unless NULL, lies on another device, and is
 * exempt. */
void sim_disk_rotate(struct sim_host *h, const struct loop_file *fast)
{
    h->disk.arm.fast = fast != NULL ? ((const struct sim_file *)fast)->inode : NULL;
    h->disk.arm.is_there = true;
}

void sim_disk_rotate_only(struct sim_host *h, const char *path)
{
    sim_disk_rotate(h, NULL);
    h->disk.arm.only = path + (path[0] == '/');
}

void sim_disk_stick_arm(struct sim_host *h, uint64_t ns)
{
    h->disk.arm.stuck_until = h->sim->now + ns;
}

static bool arm_has_file(const struct sim_arm *a, const struct sim_file *f)
{
    return a->is_there && f->inode != a->fast && (a->only == NULL || strcmp(f->path, a->only) == 0);
}

void sim_arm_add(struct sim_op *o)
{
    struct sim_host *h = o->loop->host;

    if (!arm_has_file(&h->disk.arm, o->file))
        return;
    heap_remove(&h->sim->events, &o->event.node);
    o->is_on_arm = true;
    list_init(&o->in_arm);
    list_push(&h->disk.arm.queue, &o->in_arm);
    if (h->disk.arm.busy == NULL)
        arm_start_next(h);
}

void sim_arm_remove(struct sim_op *o)
{
    if (!o->is_on_arm)
        return;
    o->is_on_arm = false;
    if (o->loop->host->disk.arm.busy == o)
        arm_start_next(o->loop->host);
    else
        list_remove(&o->in_arm);
}
