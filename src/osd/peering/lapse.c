#include "osd/peering/lapse.h"

#include "base/mutant.h"
#include "osd/peering/decision.h"
#include "osd/version.h"

static const struct member_report *report_of(const struct decision *d, uint32_t member)
{
    return &d->in.members[member].report;
}

bool lapses_are_detected(void)
{
    return RULE(lapse_check) && RULE(copy_lock) &&
           !(MUTANT(row_of_last_version) || MUTANT(row_after_reconciling));
}

uint32_t lapse_front_runner(const struct decision *d)
{
    uint32_t front = (uint32_t)__builtin_ctz(d->participants);

    for (uint32_t i = front + 1; i < d->in.members_count; i++) {
        if (decision_has(d, i) &&
            report_of(d, i)->newest_stable > report_of(d, front)->newest_stable)
            front = i;
    }
    return front;
}

static uint32_t find_trailing(const struct decision *d)
{
    const uint64_t stable = report_of(d, lapse_front_runner(d))->newest_stable;
    uint32_t trailing = 0;

    for (uint32_t i = 0; i < d->in.members_count; i++)
        trailing |= (uint32_t)(report_of(d, i)->newest < stable) << i;
    return trailing & d->participants;
}

uint32_t lapse_trailing(const struct decision *d)
{
    return lapses_are_detected() ? find_trailing(d) : 0;
}

uint32_t lapse_dropped(const struct decision *d)
{
    uint32_t dropped = 0;

    for (uint32_t i = 0; i < d->in.members_count; i++) {
        const uint64_t row = stale_row_of(d->in.view, d->in.members[i].osd);
        dropped |= (uint32_t)(row != 0 && row < d->stable && RULE(drop_check)) << i;
    }
    return dropped & d->participants;
}

uint32_t lapse_disputed(const struct decision *d)
{
    if (report_of(d, lapse_front_runner(d))->newest >= d->in.split_version)
        return 0;
    return find_trailing(d) & ~lapse_dropped(d);
}

bool lapse_needs_witness(const struct decision *d)
{
    return lapse_disputed(d) != 0 && d->in.can_wait && RULE(split_witness);
}

bool lapse_evidence_is_outdated(const struct decision *d)
{
    for (uint32_t i = 0; i < d->in.members_count; i++) {
        const struct member_report *report = report_of(d, i);
        if (decision_has(d, i) && report->newest_stable != 0 &&
            decision_is_gone(d, report->newest_stable_image))
            return true;
    }
    return false;
}

/* A logged W covers only the tombstones that its own disk has trimmed (stable.c). One that a member
 * has heard since its start covers those of all. */
static bool stable_may_be_forgotten(const struct decision *d)
{
    const uint64_t activated = osd_version(d->in.view->activated, 0);
    bool one_has_none = false;

    for (uint32_t i = 0; i < d->in.members_count; i++) {
        if (!decision_has(d, i) || report_of(d, i)->logs_stable)
            continue;
        if (report_of(d, i)->stable > activated)
            return false;
        one_has_none = true;
    }
    return one_has_none || d->stable <= activated;
}

struct revival lapse_find_revival(const struct decision *d, const struct decision_object *object,
                                  uint32_t above_stable)
{
    uint64_t holders_newest = 0, others_newest = 0;
    struct revival r = {0};

    if (object->is_deleted || decision_is_gone(d, object->by_id.id.image) || !RULE(revival_check))
        return r;
    for (uint32_t i = 0; i < d->in.members_count; i++) {
        const struct member_report *report = report_of(d, i);
        if (!decision_has(d, i) || (report->has_unknown && object->versions[i] == 0))
            continue;
        if (object->versions[i] == 0) {
            /* A member with a stale row may have dropped the object, so its versions prove nothing. */
            const bool is_witness = stale_row_of(d->in.view, d->in.members[i].osd) == 0;
            r.others_count++;
            if (is_witness && report->newest > others_newest)
                others_newest = report->newest;
        } else if ((above_stable >> i & 1) != 0) {
            r.holders |= 1u << i;
            if (report->newest > holders_newest)
                holders_newest = report->newest;
        } else {
            return (struct revival){0};
        }
    }
    r.is_outdated = others_newest > holders_newest && stable_may_be_forgotten(d);
    return r;
}
