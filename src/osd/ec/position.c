#include "osd/ec/shards.h"

#include "osd/internal.h"
#include "osd/min_size.h"
#include "osd/peering/peering.h"
#include "osd/pg.h"
#include "osd/recovery/recovery.h"

/*
 * Assigns shard positions (E2 in docs/design/DESIGN.md). A *position* is a shard's index among the
 * k+m of an erasure-coded PG.
 *
 * Placement only says which OSDs are to hold the PG. The primary decides here which position a
 * joining OSD gets, before it rebuilds that shard. The choice takes effect with the GROW or
 * ACTIVATE command that names it.
 */

uint32_t osd_position_of(const struct osd_pg *pg, uint32_t osd)
{
    return osd_pg_in_set(pg, osd) ? map_pg_position(&pg->view, osd) : osd_recovery_position(pg);
}

uint32_t osd_positions_of_set(const struct osd_pg *pg)
{
    uint32_t positions = 0;

    for (uint32_t i = 0; i < pg->view.set_count; i++)
        positions |= 1u << map_pg_position(&pg->view, pg->view.set[i]);
    return positions;
}

/* The higher, the better. 0: this position is not to be had. */
static uint32_t position_rank(const struct osd_pg *pg, uint32_t holder)
{
    const bool is_wanted = osd_pg_is_target(pg, holder);

    if (!osd_pg_in_set(pg, holder))
        return !is_wanted ? 4 : !osd_is_up(pg->osd, holder) ? 3 : 2;
    if (pg->peering != NULL)
        return osd_peering_has(pg, holder) ? 0 : is_wanted ? 1 : 4;
    return !is_wanted && holder != pg->osd->config.id;
}

/* The position of a member that is to leave, and whose place `osd` needs; code.n: there is none. */
static uint32_t position_of_rival(const struct osd_pg *pg, uint32_t osd)
{
    for (uint32_t i = 0; i < pg->view.set_count; i++) {
        const uint32_t member = pg->view.set[i];
        if (!osd_pg_is_target(pg, member) && osd_pg_are_rivals(pg, member, osd))
            return map_pg_position(&pg->view, member);
    }
    return pg->code.n;
}

/* Who has had a position keeps it: its row counts for that. A newcomer relieves a member on its host or in its full domain,
 * since another shard there would add no coverage, unless writes wait for one more shard. Others fill a gap before they take
 * the place of a member, and leave alone what an OSD may come back to. */
uint32_t osd_position_for(const struct osd_pg *pg, uint32_t osd, uint32_t taken)
{
    uint32_t best = map_pg_position(&pg->view, osd), best_rank = 0;

    if (best < pg->code.n)
        return (taken >> best & 1) == 0 ? best : pg->code.n;
    for (uint32_t p = 0; p < pg->code.n; p++) {
        const uint32_t rank = (taken >> p & 1) == 0 ? position_rank(pg, pg->view.holders[p]) : 0;
        if (rank > best_rank) {
            best = p;
            best_rank = rank;
        }
    }
    const uint32_t rival = position_of_rival(pg, osd);
    if (pg->peering != NULL || best_rank == 0 || rival == pg->code.n)
        return best;
    if (best_rank != 1 && (osd_pg_writes_await_shard(pg) || osd_pg_is_read_only(pg)))
        return best;
    return pg->view.holders[rival] != pg->osd->config.id ? rival : pg->code.n;
}

uint32_t osd_position_source(const struct osd_pg *pg, uint32_t position)
{
    const uint32_t osd = pg->view.holders[position];

    if (!osd_pg_in_set(pg, osd) || !osd_is_up(pg->osd, osd))
        return 0;
    return pg->peering == NULL || osd_peering_has(pg, osd) ? osd : 0;
}
