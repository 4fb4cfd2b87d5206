/*
 * Activating an EC PG that has fewer than k members left (E18 to E20).
 *
 * One member is enough to know every object's newest version, since an acknowledged write is on all of
 * S. The OSDs that held the other positions before they left S are the *returners*. They join as in R6e,
 * and recovery finds what each has missed. Shard reads name a version, so a returner is also a safe source.
 *
 * An object that fewer than k shards hold cannot be computed for a returner, which gets stand-ins for it.
 * missed.c looks after those.
 */

#include "osd/recovery/recovery.h"

#include <errno.h>

#include "meta/level.h"
#include "meta/missed.h"

enum {
    RETURN_S = 10, /* absent members are awaited so long: two members notice a disk that reverted */
    STAND_IN_S = 60, /* … and so long before a returner's older shards are replaced by stand-ins */
};

static bool members_are_down_for(const struct osd_pg *pg, uint64_t seconds)
{
    struct osd *o = pg->osd;

    for (uint32_t i = 0; i < pg->view.set_count; i++) {
        const uint32_t osd = pg->view.set[i];
        if (!osd_is_up(o, osd) &&
            loop_now(o->loop) < osd_peer(o, osd)->down_ns + seconds * NS_PER_S)
            return false;
    }
    return true;
}

struct osd_group osd_returners(const struct osd_pg *pg)
{
    struct osd_group g = {0};

    if (pg->osd->map->level < META_LEVEL_RETURNS || !members_are_down_for(pg, RETURN_S) ||
        !RULE(return_of_shards))
        return g;
    for (uint32_t left = missed_returners(pg->osd->map, &pg->view); left != 0; left &= left - 1)
        osd_group_add(&g, pg->view.holders[__builtin_ctz(left)]);
    return g;
}

uint32_t osd_returns_sources(const struct osd_pg *pg)
{
    const uint32_t positions = missed_returners(pg->osd->map, &pg->view);

    return positions != 0 && (osd_peering_is_short(pg) || osd_missed_is_open(pg)) ? positions : 0;
}

/*
 * E19. The version may have been acknowledged, so it cannot be rolled back. Or an absent member lacks it:
 * then ACTIVATE would commit it over the only version that k shards still have.
 */
static bool version_is_in_doubt(const struct osd_pg *pg, const struct store_id *id)
{
    struct store_object own;

    return doubt_members_down(pg->osd->map, &pg->view) != 0 &&
           store_lookup_prepared(pg->osd->store, id, &own) &&
           own.prepared > osd_peering_stable(pg) && RULE(doubt_of_return);
}

int osd_returns_admit_stand_in(const struct osd_copy *c)
{
    struct osd_pg *pg = c->pg;

    if (c->refused || !osd_peering_is_short(pg) || osd_peering_is_overtaken(pg))
        return -EAGAIN;
    if (version_is_in_doubt(pg, &c->st.id)) {
        MARK(returner_lacks_a_write_in_flight);
        return -ENOTRECOVERABLE;
    }
    if (!members_are_down_for(pg, STAND_IN_S))
        return -EINPROGRESS;
    const uint64_t above = c->st.dedup_above < c->st.version ? c->st.dedup_above : 0;
    return osd_missed_record(pg, c->legs[0].osd, above) ? 0 : -EINPROGRESS;
}
