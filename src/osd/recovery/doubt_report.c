/* Keeps the cluster's reports of PGs in doubt (meta/doubt.h) and of lost indexes (meta/index_loss.h) up to date. */

#include "osd/recovery/recovery.h"

#include "meta/index_loss.h"
#include "meta/loss_command.h"
#include "osd/internal.h"
#include "osd/peering/peering.h"
#include "osd/pg.h"
#include "osd/scrub/unknown.h"

enum { REPORT_PERIOD_S = 1, REPORT_TIMEOUT_S = 3 };

/* False: the map has the right report on this PG, or none is due. The same holds for the next one. */
static bool doubt_needs_update(const struct osd_pg *pg, struct map_doubt *out)
{
    const struct map *m = pg->osd->map;
    const struct map_doubt *stored = map_doubt(m, pg->id);

    *out = (struct map_doubt){pg->id, pg->view.epoch, osd_peering_awaited(pg)};
    if (out->awaited == 0)
        return stored != NULL;
    return out->awaited == doubt_members_down(m, &pg->view) &&
           (stored == NULL || stored->epoch != out->epoch || stored->awaited != out->awaited);
}

static bool index_needs_update(const struct osd_pg *pg, struct map_index_loss *out)
{
    const struct map *m = pg->osd->map;

    if (osd_unknown_is_lost(pg)) {
        *out = index_loss_report(m, &pg->view, pg->unknown.lost);
        return index_loss_state(m, &pg->view, pg->unknown.lost) == INDEX_LOSS_UNREPORTED;
    }
    *out = (struct map_index_loss){.id = pg->id};
    return map_index_loss(m, pg->id) != NULL && osd_pg_unknown(pg) == 0;
}

/* Finds a report to delete if `deletes`, or else one to write. */
static bool find_update(struct osd *o, bool deletes, struct meta_command *out)
{
    struct loss_command_memory *memory = &o->doubts.memory;
    struct map_index_loss index;
    struct map_doubt doubt;

    list_for_each (pos, &o->ours) {
        const struct osd_pg *pg = container_of(pos, struct osd_pg, ours_link);
        if (!pg->mine)
            continue;
        if (index_needs_update(pg, &index) && (index.serial == 0) == deletes)
            *out = loss_command_index(o->map, &index, memory);
        else if (doubt_needs_update(pg, &doubt) && (doubt.awaited == 0) == deletes)
            *out = loss_command_doubt(o->map, &doubt, memory);
        else
            continue;
        return true;
    }
    return false;
}

static void report_on_done(struct meta_call *call)
{
    struct osd *o = container_of(call, struct osd, propose_call);

    o->proposing = false;
    if (call->result.code == 0) {
        o->doubts.revision = call->result.revision;
        o->doubts.next_ns = 0;
    }
    loop_wake(o->loop, &o->task);
}

void osd_doubt_reports_step(struct osd *o, uint64_t now)
{
    struct meta_command command;

    if (now < o->doubts.next_ns || o->proposing || o->map->revision < o->doubts.revision)
        return;
    o->doubts.next_ns = now + REPORT_PERIOD_S * NS_PER_S;
    /* Deletions come first: at level 5, a new report may be refused until they free its quota. */
    if (!loss_command_for_orphan(o->map, &o->doubts.memory, &command) &&
        !find_update(o, true, &command) && !find_update(o, false, &command))
        return;
    o->proposing = true;
    o->propose_call = (struct meta_call){
        .loop = o->loop,
        .command = command,
        .deadline_ns = now + REPORT_TIMEOUT_S * NS_PER_S,
        .done = report_on_done,
    };
    o->config.meta->submit(o->config.meta, &o->propose_call);
}
