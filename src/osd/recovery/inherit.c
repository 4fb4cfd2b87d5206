/*
 * Recovery from a primary that has unknown ranges. Its list lacks the objects there, which must not
 * look like deletions:
 *
 *   the joiner left S after all that was lost   it keeps its objects, and we then repair ours from it
 *   otherwise, and it has none there            it inherits the ranges
 *   it has some, which may be outdated          it stays out until we are repaired, or the loss is accepted
 */

#include "osd/recovery/session.h"

void inherit_begin(struct osd_recovery *r)
{
    struct recovery_unknown *u = &r->unknown;

    u->ranges = osd_ranges_get(r->pg);
    if (u->ranges.serial == 0)
        return;
    u->is_accepted = osd_unknown_is_accepted(r->pg);
    u->is_older = r->bound != 0 && (u->ranges.newest <= r->bound || MUTANT(any_row_knows_a_range));
    MARK_IF(u->is_older, joiner_knows_what_the_primary_lost);
    if (u->is_accepted)
        r->pg->unknown.offered = u->ranges.serial;
    else if (!u->is_older)
        r->above = 0;
}

bool inherit_admits(struct osd_recovery *r, const struct recovery_object *object)
{
    struct recovery_unknown *u = &r->unknown;

    if (u->is_accepted || (u->is_older && object->theirs <= r->bound) ||
        osd_image_is_gone(r->pg->osd, object->by_id.id.image) || MUTANT(stale_object_is_kept))
        return true;
    MARK(joiner_has_what_nobody_can_check);
    u->is_blocked = true;
    if (r->activating) /* no repair runs that could find this out */
        r->pg->unknown.lost = u->ranges.serial;
    return false;
}

bool inherit_step(struct osd_recovery *r)
{
    const struct recovery_unknown *u = &r->unknown;

    if (u->sent == u->ranges.count || u->is_older || u->is_accepted || !RULE(inheritance))
        return true;
    if (!r->in_flight) {
        osd_range_encode(&u->ranges.items[u->sent], r->body);
        recovery_ask(r, r->member, WIRE_INHERIT, (struct slice){r->body, WIRE_RANGE_SIZE});
    }
    return false;
}
