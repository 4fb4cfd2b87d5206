/*
 * Keeps a returning OSD from falling further behind in the PGs that wait for a copy slot.
 *
 * A primary copies in only a few PGs at once. In each of the others it opens a *queued* session,
 * which compares the lists and copies one object, like the start of any session. From then on the
 * joiner gets the writes to objects that are equal (R8), so the PG's backlog stays what it missed.
 * The session copies the rest when it gets a slot. Until its first copy it is *opening*.
 *
 * This file limits the queued sessions, the opening ones, and the objects in all their tables. A PG
 * beyond a limit waits for a slot without a session.
 */

#include "osd/recovery/queue.h"

#include "base/mark.h"
#include "base/mutant.h"
#include "osd/internal.h"
#include "osd/pg.h"
#include "osd/pin.h"
#include "osd/recovery/session.h"

enum {
    QUEUE_SESSIONS_MIN = 32,
    QUEUE_SESSIONS_MAX = 256,
    QUEUE_WINDOWS = 8,
    SESSION_OBJECTS = 256,     /* on average */
    SESSION_BYTES = 100 << 10, /* with those */
    BUDGET_PARTS = 16,         /* half of what the store leaves to others (paged/budget.c) */
};

static uint64_t queue_sessions_max(const struct osd *o)
{
    const uint64_t fit = o->memory.budget / BUDGET_PARTS / SESSION_BYTES;

    if (o->memory.budget == 0 || fit > QUEUE_SESSIONS_MAX)
        return QUEUE_SESSIONS_MAX;
    return fit > QUEUE_SESSIONS_MIN ? fit : QUEUE_SESSIONS_MIN;
}

static uint64_t queue_objects_max(const struct osd *o)
{
    const uint64_t fit = SESSION_OBJECTS * queue_sessions_max(o);

    return fit < QUEUE_WINDOWS * window_size(o) ? fit : QUEUE_WINDOWS * window_size(o);
}

/* A joiner without a stale row has nothing to keep equal. */
bool queue_admits(const struct osd_pg *pg, uint32_t joiner)
{
    const struct osd *o = pg->osd;
    const struct osd_recovery_queue *q = &o->recovery_queue;

    if (osd_pg_stale_of(pg, joiner) == 0 || o->recovery_is_paused ||
        pg->unqueued_epoch == pg->view.epoch || !RULE(queued_sessions))
        return false;
    return q->sessions < queue_sessions_max(o) && q->opening < o->sessions_max &&
           q->objects < queue_objects_max(o) / 2;
}

void queue_enter(struct osd_recovery *r)
{
    struct osd *o = r->pg->osd;

    MARK(session_is_queued);
    r->queued = (struct recovery_queued){.is_on = true, .is_opening = true};
    o->sessions--;
    o->recovery_queue.sessions++;
    o->recovery_queue.opening++;
}

void queue_leave(struct osd_recovery *r)
{
    struct osd *o = r->pg->osd;
    struct osd_recovery_queue *q = &o->recovery_queue;

    if (!r->queued.is_on)
        return;
    check(q->sessions > 0 && q->opening >= r->queued.is_opening && q->objects >= r->queued.objects);
    o->sessions++;
    q->sessions--;
    q->opening -= r->queued.is_opening;
    q->objects -= r->queued.objects;
    r->queued = (struct recovery_queued){0};
    r->backlog_least = UINT64_MAX; /* what clients have added meanwhile has not outrun any copy */
}

bool queue_step(struct osd_recovery *r)
{
    struct osd_pg *pg = r->pg;
    struct osd_recovery_queue *q = &pg->osd->recovery_queue;

    if (r->state == RECOVERY_JOINING)
        return true;
    if (r->has_copied) {
        q->opening -= r->queued.is_opening;
        r->queued.is_opening = false;
        osd_unpin(&r->pin);
        window_prune(r, 0);
    }
    q->objects = q->objects - r->queued.objects + r->objects.count;
    r->queued.objects = r->objects.count;
    /* Ahead of a window, writes are not tracked, so they would not reach the joiner either. */
    if (!r->window.is_on &&
        (q->objects <= queue_objects_max(pg->osd) || !RULE(limit_of_queued_tables)))
        return true;
    MARK(queued_session_outgrows_its_table);
    pg->unqueued_epoch = pg->view.epoch;
    return false;
}

bool osd_recovery_is_queued(const struct osd_pg *pg)
{
    return pg->recovery != NULL && pg->recovery->queued.is_on;
}
