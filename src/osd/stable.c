/*
 * Logs each PG's stable version W, up to which all members have every write. A member whose store
 * has a paged index does that, so that peering after a full stop lists only recent changes.
 *
 * Peering takes an object above a remembered W for a write in flight, and copies it to the other
 * members. So a tombstone is trimmed only once the logged W covers it: a disk that is restored from
 * an old image could otherwise revive the object.
 */

#include "osd/stable.h"

#include "base/mark.h"
#include "base/mutant.h"
#include "net/history.h"
#include "osd/internal.h"
#include "osd/pg.h"
#include "osd/version.h"

enum { LOG_PERIOD_S = 2 };

/* `skerry recover` reuses epochs, so a W counts only in the history in which it was logged. */
static uint64_t history_of(const struct osd *o)
{
    return history_of_node(net_history(o->net));
}

void osd_stable_load(struct osd_pg *pg)
{
    struct osd *o = pg->osd;

    pg->stable = RULE(logged_stable) ? store_stable(o->store, history_of(o), pg->id) : 0;
    pg->trim_limit = pg->stable != 0 ? pg->stable : UINT64_MAX;
    MARK_IF(pg->stable != 0, stable_version_survives_a_restart);
}

void osd_stable_forget(struct osd_pg *pg)
{
    store_set_stable(pg->osd->store, history_of(pg->osd), pg->id, 0);
}

static void stable_step_member(struct osd_pg *pg, bool is_due)
{
    struct osd *o = pg->osd;
    const uint64_t activated = osd_version(pg->view.activated, 0);
    const uint64_t logged = store_stable(o->store, history_of(o), pg->id);

    if (RULE(log_before_trim))
        pg->trim_limit = logged > activated ? logged : activated;
    if (is_due && pg->stable > activated)
        store_set_stable(o->store, history_of(o), pg->id,
                         pg->stable + (MUTANT(logged_stable_too_high) ? 1000 : 0));
}

void osd_stable_step(struct osd *o, uint64_t now)
{
    const bool is_due = now >= o->stable_next_ns;
    struct store_status status;

    store_status(o->store, &status);
    o->logs_stable = status.is_paged;
    if (!o->logs_stable)
        return;
    if (is_due)
        o->stable_next_ns = now + LOG_PERIOD_S * NS_PER_S;
    list_for_each (pos, &o->ours) {
        struct osd_pg *pg = container_of(pos, struct osd_pg, ours_link);
        pg->trim_limit = UINT64_MAX;
        if (osd_pg_in_set(pg, o->config.id))
            stable_step_member(pg, is_due);
    }
}
