/*
 * Decides which recoveries yield to client I/O, and so copy only during recovery's turn at the
 * start of each second (pace.h).
 *
 * Copying an object loads the primary, the recovering OSD and, with erasure coding, other members.
 * Any of them may be the one that has clients. Members report that with their leases, and the
 * recovering OSD in its reply to each object that it is sent.
 *
 * A disk has clients if it gets four or more reads or writes a second. A client that sends few
 * requests meets recovery's turns at random, so `recovery.slowdown` does not limit its mean
 * latency.
 */

#include "osd/recovery/session.h"

#include "osd/busy.h"
#include "osd/internal.h"
#include "osd/pg.h"
#include "osd/recovery/pace.h"
#include "osd/recovery/recovery.h"
#include "osd/wire.h"

struct wire_load_report osd_load_report_make(const struct osd *o)
{
    struct wire_load_report report = {.has_clients = pace_has_clients(&o->pace)};

    osd_busy_report_make(o, &report);
    return report;
}

void osd_load_report_take(struct osd *o, uint32_t from, struct wire_load_report report)
{
    osd_peer(o, from)->has_clients = report.has_clients;
    osd_busy_report_take(o, from, report);
}

bool osd_pg_has_clients(const struct osd_pg *pg)
{
    const struct map_pg *view = &pg->view;
    struct osd *o = pg->osd;

    for (uint32_t i = 0; i < view->set_count; i++) {
        if (view->set[i] != o->config.id && osd_peer(o, view->set[i])->has_clients)
            return true;
    }
    return pace_has_clients(&o->pace);
}

static bool yield_sees_clients(const struct osd_recovery *r)
{
    return osd_pg_has_clients(r->pg) || osd_peer(r->pg->osd, r->member)->has_clients;
}

static uint64_t yield_backlog(const struct osd_recovery *r)
{
    return recovery_left(r) - r->copies;
}

void yield_note_backlog(struct osd_recovery *r)
{
    if (yield_backlog(r) < r->backlog_least)
        r->backlog_least = yield_backlog(r);
}

/*
 * Clients that create objects could outrun a recovery that pauses, so what they add is copied at
 * once. Ahead of a window that shows only when the listing finds more than was counted.
 */
static bool yield_is_outrun(const struct osd_recovery *r)
{
    const struct recovery_window *w = &r->window;

    return yield_backlog(r) > r->backlog_least || (w->is_on && w->own_count == 0 && !w->own.ended);
}

bool yield_is_due(const struct osd_recovery *r)
{
    const struct osd *o = r->pg->osd;

    return yield_sees_clients(r) && !pace_is_turn(&o->pace, loop_wall_ms(o->loop)) &&
           !yield_is_outrun(r);
}
