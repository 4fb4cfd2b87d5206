#include "osd/recovery/recovery.h"

/*
 * What the store's start has dropped. If a crash tore a write, it was never answered. If a write
 * was acknowledged, and its data went bad within moments, it looks the same. The primary's W would
 * tell them apart, but we have forgotten it. So the cluster's state is told before it hears of the
 * new incarnation (META_PG_DOUBT). It remembers the doubt until our copy was checked, whatever
 * becomes of this life.
 *
 * What was written in a life before the last registered one is known there, or was mended. The
 * state judges that, because after a start our map may be old.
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

bool osd_doubts_are_told(struct osd *o)
{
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
