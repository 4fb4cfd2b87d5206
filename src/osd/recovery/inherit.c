/*
 * Recovers an OSD (the *joiner*) from a primary that has *unknown ranges*: keys that were lost with
 * pages of its index. The primary's list lacks the objects there, which must not look like
 * deletions. There are three cases:
 *
 * - The joiner left the in-sync set after all the lost versions were written. It keeps its objects,
 *   and the primary then repairs its own from them.
 * - It left earlier, and has no objects in the ranges. It inherits the ranges as unknown, once no
 *   other OSD may know them.
 * - It left earlier, and has objects there, which may be outdated. It stays out until the primary
 *   is repaired, or the loss is accepted.
 *
 * In the second case, the joiner waits up to an hour for replicas that are down. If the PG needs it
 * to reach min_size, all of the PG's I/O waits that long. The third case also arises if the newer
 * writes went to another PG that shared the lost page.
 */

#include "osd/recovery/session.h"

#include "base/mark.h"
#include "base/mutant.h"
#include "osd/internal.h"
#include "osd/peering/peering.h"
#include "osd/pg.h"
#include "osd/scrub/unknown.h"
#include "osd/wire.h"

enum { RETURN_S = 3600 };

static void inherit_block(struct osd_recovery *r)
{
    r->unknown.is_blocked = r->failed = true;
    if (r->activating) /* no repair runs that could find this out */
        r->pg->unknown.lost = r->unknown.ranges.serial;
}

/* When S is whole again, all others drop what may be the last replicas. */
static bool inherit_is_premature(const struct osd_recovery *r)
{
    struct osd_pg *pg = r->pg;
    const uint64_t now = loop_now(pg->osd->loop);
    bool one_is_away = false;

    if (!r->activating && !osd_unknown_is_lost(pg))
        return true;
    for (uint32_t i = 0; r->activating && i < pg->view.set_count; i++)
        one_is_away = one_is_away || !osd_peering_has(pg, pg->view.set[i]);
    for (uint32_t i = 0; i < pg->view.stale_count; i++) {
        const uint32_t osd = pg->view.stale[i].osd;
        one_is_away = one_is_away || (osd != r->member && !osd_pg_in_set(pg, osd));
    }
    if (pg->unknown.awaits_ns == 0)
        pg->unknown.awaits_ns = now + RETURN_S * NS_PER_S;
    return one_is_away && now < pg->unknown.awaits_ns;
}

void inherit_begin(struct osd_recovery *r)
{
    struct recovery_unknown *u = &r->unknown;

    u->ranges = osd_ranges_get(r->pg);
    if (u->ranges.serial == 0)
        return;
    u->is_accepted = osd_unknown_is_accepted(r->pg);
    u->is_older = r->bound != 0 && (u->ranges.newest <= r->bound || MUTANT(any_row_knows_a_range));
    MARK_IF(u->is_older, joiner_knows_what_the_primary_lost);
    if (u->is_accepted || u->is_older)
        return;
    r->above = 0;
    if (inherit_is_premature(r) && RULE(wait_before_inheritance))
        inherit_block(r);
}

void inherit_judge(struct osd_recovery *r, const struct recovery_object *object)
{
    const struct recovery_unknown *u = &r->unknown;

    if (u->is_accepted || (u->is_older && object->theirs <= r->bound) ||
        osd_image_is_gone(r->pg->osd, object->by_id.id.image) || MUTANT(stale_object_is_kept))
        return;
    MARK(joiner_has_what_nobody_can_check);
    inherit_block(r);
}

bool inherit_step(struct osd_recovery *r)
{
    const struct recovery_unknown *u = &r->unknown;

    if (u->sent == u->ranges.count || u->is_older || u->is_accepted || !RULE(inheritance))
        return true;
    if (!r->in_flight) {
        const struct wire_inherit m = {.range = u->ranges.items[u->sent]};
        recovery_ask(r, r->member, WIRE_INHERIT, wire_inherit_encode(m, r->body));
    }
    return false;
}
