/* Keeps the cluster's reports of PGs in doubt (meta/doubt.h) and of lost indexes (meta/index_loss.h) up to date. */

#include "osd/recovery/recovery.h"

#include <string.h>

#include "base/text.h"
#include "meta/index_loss.h"
#include "meta/level.h"
#include "osd/scrub/scrub.h"

enum { REPORT_PERIOD_S = 1, REPORT_TIMEOUT_S = 3 };

/* A report on a PG of ours that waits no longer, or on one whose pool is gone. */
static bool find_outdated(struct osd *o, struct doubt_report *out)
{
    for (uint32_t i = 0; i < o->map->settings_count; i++) {
        const uint64_t in_doubt = doubt_report_pg(&o->map->settings[i]);
        const uint64_t id = in_doubt != 0 ? in_doubt : index_loss_pg(&o->map->settings[i]);
        if (id == 0)
            continue;
        const struct osd_pg *pg = osd_pg_find(o, id);
        if (map_pg(o->map, id) == NULL ||
            (pg != NULL && pg->mine &&
             (in_doubt != 0 ? osd_peering_awaited(pg) : osd_pg_unknown(pg)) == 0)) {
            out->value[0] = '\0';
            return str_copy(out->name, sizeof(out->name), o->map->settings[i].name);
        }
    }
    return false;
}

static bool find_unreported(struct osd *o, struct doubt_report *out)
{
    list_for_each (pos, &o->ours) {
        const struct osd_pg *pg = container_of(pos, struct osd_pg, ours_link);
        if (pg->mine && osd_unknown_is_lost(pg) &&
            index_loss_state(o->map, &pg->view, pg->unknown.lost) == INDEX_LOSS_UNREPORTED) {
            *out = index_loss_report(o->map, &pg->view, pg->unknown.lost);
            return true;
        }
        const uint32_t awaited = osd_peering_awaited(pg);
        if (awaited == 0 || awaited != doubt_members_down(o->map, &pg->view))
            continue;
        *out = doubt_report_make(&pg->view, awaited);
        const struct map_setting *setting = map_setting(o->map, out->name);
        if (setting == NULL || strcmp(setting->value, out->value) != 0)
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
    struct doubt_report *report = &o->doubts.report;

    if (now < o->doubts.next_ns || o->proposing || o->map->revision < o->doubts.revision)
        return;
    o->doubts.next_ns = now + REPORT_PERIOD_S * NS_PER_S;
    if (o->map->level < META_LEVEL_SETTINGS ||
        (!find_outdated(o, report) && !find_unreported(o, report)))
        return;
    o->proposing = true;
    o->propose_call = (struct meta_call){
        .loop = o->loop,
        .command = {.kind = META_SETTING_SET, .name = report->name, .value = report->value},
        .deadline_ns = now + REPORT_TIMEOUT_S * NS_PER_S,
        .done = report_on_done,
    };
    o->config.meta->submit(o->config.meta, &o->propose_call);
}
