#include "osd/recovery/recovery.h"

#include "base/log.h"
#include "base/mark.h"
#include "base/mutant.h"
#include "meta/missed.h"
#include "osd/internal.h"
#include "osd/osd.h"
#include "osd/pg.h"

/*
 * What the store's start has dropped. If a crash tore a write, it was never answered. If a write
 * was acknowledged, and its data went bad within moments, it looks the same. The primary's W would
 * tell them apart, but we have forgotten it. So the cluster's state is told before it hears of the
 * new incarnation (META_PG_DOUBT). It remembers the doubt until our copy was checked, whatever
 * becomes of this life.
 *
 * What was written in a life before the last registered one is known there, or was mended. The
 * state judges that, because after a start our map may be old.
 *
 * A store that has discarded a damaged log may lack any write (S20). That is reported in the same way,
 * for all PGs at once (META_PG_BEHIND), so each of our replicas is compared in full before it counts.
 * The superblock remembers the discard, so the report survives any crash.
 */

static void doubts_on_told(struct meta_call *c)
{
    struct osd *o = container_of(c, struct osd, propose_call);

    o->proposing = false;
    if (c->result.code == 0 && c->result.id > 0)
        log_warn(o->name, "its start has dropped writes that may have been acknowledged count=%llu",
                 (unsigned long long)c->result.id);
    if (c->result.code == 0)
        o->drops_told = o->drops_telling;
    else
        o->register_next_ns = loop_now(o->loop) + OSD_REGISTER_RETRY_MS * NS_PER_MS;
    loop_wake(o->loop, &o->task);
}

/* Of each PG the lowest version, which comes first, and the lowest of each later life; as many as a
 * command has room for. */
static void doubts_gather(struct osd *o, uint32_t registered)
{
    const struct store_drop *last = NULL;

    o->changes_count = 0;
    for (o->drops_telling = o->drops_told; o->drops_telling < o->opening.drops_count;
         o->drops_telling++) {
        const struct store_drop *d = &o->opening.drops[o->drops_telling];
        if (d->boot < registered || (last != NULL && d->pg == last->pg && d->boot <= last->boot))
            continue;
        if (o->changes_count == META_LIST_MAX)
            return;
        last = d;
        o->changes[o->changes_count++] = (struct meta_pg_change){
            .kind = META_PG_DOUBT,
            .pg = d->pg,
            .set_count = 1,
            .set = {o->config.id},
            .osd_incarnation = d->boot,
            .version = d->version,
        };
    }
}

/* ---- A discarded log ---- */

static bool pg_names(const struct map_pg *pg, uint32_t osd)
{
    return map_pg_stale(pg, osd) != NULL || map_pg_is_target(pg, osd) ||
           map_pg_position(pg, osd) < pg->holders_count;
}

bool osd_is_dispensable(const struct map *m, uint32_t osd)
{
    const struct map_osd *row = map_osd(m, osd);

    if (row == NULL || row->up)
        return false;
    for (const struct map_pg *pg = m->pgs; pg < m->pgs + m->pgs_count; pg++) {
        if (map_pg_has(pg, osd) ||
            (!pg->active && pg_names(pg, osd) && !MUTANT(discard_while_needed)))
            return false;
    }
    /* It may have the shards that stand-ins wait for, even if it has lost its position. */
    for (uint32_t i = 0; i < m->missed_count; i++) {
        if (missed_is_open(m, &m->missed[i]))
            return false;
    }
    return true;
}

void osd_allow_log_discard(struct osd *o)
{
    o->opening.config.discards_log = true;
}

bool osd_can_discard_log(const struct osd *o)
{
    return o->opening.can_discard_log;
}

static void behind_on_told(struct meta_call *c)
{
    struct osd *o = container_of(c, struct osd, propose_call);

    o->proposing = false;
    o->is_behind_told = c->result.code == 0;
    if (!o->is_behind_told)
        o->register_next_ns = loop_now(o->loop) + OSD_REGISTER_RETRY_MS * NS_PER_MS;
    loop_wake(o->loop, &o->task);
}

static bool behind_is_told(struct osd *o)
{
    if (o->opening.behind_boot == 0 || o->is_behind_told || MUTANT(behind_untold) ||
        o->opening.behind_boot < map_osd(o->map, o->config.id)->incarnation)
        return true;
    if (o->proposing)
        return false;
    o->changes_count = 1;
    o->changes[0] = (struct meta_pg_change){
        .kind = META_PG_BEHIND,
        .set_count = 1,
        .set = {o->config.id},
        .osd_incarnation = o->opening.behind_boot,
    };
    osd_send_changes(o, behind_on_told);
    return false;
}

bool osd_doubts_are_told(struct osd *o)
{
    if (!behind_is_told(o))
        return false;
    if (o->drops_told == o->opening.drops_count || MUTANT(drops_untold))
        return true;
    if (o->proposing)
        return false;
    doubts_gather(o, map_osd(o->map, o->config.id)->incarnation);
    if (o->changes_count == 0) {
        o->drops_told = o->opening.drops_count;
        return true;
    }
    MARK(start_has_dropped_writes);
    osd_send_changes(o, doubts_on_told);
    return false;
}
