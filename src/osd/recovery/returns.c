/*
 * Activates an erasure-coded PG that has fewer than k members left, with the help of former members
 * (E18 to E20 in docs/design/DESIGN.md).
 *
 * One member is enough to know every object's newest version, since an acknowledged write is on the
 * whole in-sync set S. The OSDs that held the other shard positions before they left S are the
 * *returners*. They are recovered before the PG becomes active (R6e), and recovery finds what each
 * has missed. Shard reads name a version, so a returner is also a safe source.
 *
 * An object that fewer than k shards hold cannot be computed for a returner, which gets stand-ins
 * (unreadable blocks) for it. missed.c looks after those, and held.c after the versions that were
 * in flight.
 *
 * A write counts as missed if it was in flight when the second disk went down, or less than a
 * second before.
 */

#include "osd/recovery/recovery.h"

#include <errno.h>

#include "base/mutant.h"
#include "meta/missed.h"
#include "osd/ec/shards.h"
#include "osd/group.h"
#include "osd/internal.h"
#include "osd/peering/peering.h"
#include "osd/pg.h"
#include "osd/recovery/copy.h"
#include "osd/recovery/missed.h"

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

    if (!members_are_down_for(pg, RETURN_S) || !RULE(return_of_shards))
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

/* The hold that this object needs, if its newest version may be missing on an absent member (E19). */
static struct missed_hold hold_for(const struct osd_pg *pg, const struct store_id *id)
{
    const uint64_t stable = osd_peering_stable(pg);
    struct store_object own;

    if (doubt_members_down(pg->osd->map, &pg->view) == 0 ||
        !store_lookup_prepared(pg->osd->store, id, &own) || own.prepared <= stable ||
        !RULE(doubt_of_return))
        return (struct missed_hold){.witnesses = 0};
    return (struct missed_hold){stable, pg->view.epoch, osd_positions_of_set(pg)};
}

/*
 * A joiner would commit what it is sent, and the version could then not be rolled back. So it gets such a
 * version only from its own disk, where it is committed already, which shows that it was on all of S.
 */
uint32_t osd_returns_avoided(const struct osd_copy *c)
{
    const struct osd_pg *pg = c->pg;
    const uint32_t position = c->shard - 1u, all = (1u << pg->code.n) - 1;
    const bool is_in_doubt = osd_held_witnesses(pg->osd, &c->st.id) != 0 ||
                             (osd_peering_is_short(pg) && hold_for(pg, &c->st.id).witnesses != 0);

    if (!is_in_doubt || c->legs_count == 0)
        return 0;
    return pg->view.holders[position] == c->legs[0].osd ? all & ~(1u << position) : all;
}

int osd_returns_admit_stand_in(struct osd_copy *c)
{
    struct osd_pg *pg = c->pg;
    struct store_object below;

    if (c->refused || !osd_peering_is_short(pg) || osd_peering_is_overtaken(pg))
        return -EAGAIN;
    if (!members_are_down_for(pg, STAND_IN_S))
        return -EINPROGRESS;
    const struct missed_hold hold = hold_for(pg, &c->st.id);
    const bool is_held = (hold.witnesses != 0 || osd_held_witnesses(pg->osd, &c->st.id) != 0) &&
                         store_lookup_committed(pg->osd->store, &c->st.id, &below);
    const uint64_t lowest = is_held && below.version != 0 ? below.version : c->st.version;
    const uint64_t above = c->st.dedup_above < lowest ? c->st.dedup_above : 0;
    if (!osd_missed_record(pg, c->legs[0].osd, above, hold))
        return -EINPROGRESS;
    if (is_held)
        osd_held_copy_below(c, &below);
    return 0;
}
