/* Lists recovery and rebalancing as one background job. The OSDs do the work (osd/recovery/). */

#include "admin/jobs/job.h"

#include <stdio.h>

#include "admin/health/status.h"
#include "meta/space.h"
#include "base/plural.h"

struct backlog {
    uint32_t pgs;         /* that an OSD which is up has yet to receive */
    uint32_t pgs_refused; /* … and has no space for */
    uint32_t full_osd;    /* one of those */
    uint64_t objects, eta_s;
};

static void count_pg(const struct job_view *view, const struct map_pg *pg, struct backlog *b)
{
    bool is_pending = false, is_refused = false;

    for (uint32_t i = 0; i < pg->target_count; i++) {
        const uint32_t osd = pg->target[i];
        if (map_pg_has(pg, osd) || !status_osd_is_up(map_osd(view->map, osd)))
            continue;
        is_pending = true;
        if (job_view_has_obstacle(view, OBSTACLE_MOVE_NO_SPACE, osd)) {
            is_refused = true;
            b->full_osd = osd;
        }
    }
    b->pgs += is_pending;
    b->pgs_refused += is_refused;
}

/* Each OSD copies the PGs that it leads, so the slowest ends last. An idle one is assumed to be average. */
static void estimate(const struct job_view *view, struct backlog *b)
{
    const struct map *m = view->map;
    uint64_t eta_s = 0, most_waiting = 0, rates = 0, copying = 0;

    for (uint32_t i = 0; i < m->osds_count; i++) {
        const struct wire_osd_room *o = room_of_osd(&view->room, m->osds[i].id);
        if (o == NULL || o->recovery_left == 0 || !status_osd_is_up(&m->osds[i]))
            continue;
        b->objects += o->recovery_left;
        rates += o->recovery_rate_milli;
        copying += o->recovery_rate_milli != 0;
        if (o->recovery_rate_milli == 0)
            most_waiting = o->recovery_left > most_waiting ? o->recovery_left : most_waiting;
        else if (o->recovery_left * 1000 / o->recovery_rate_milli >= eta_s)
            eta_s = o->recovery_left * 1000 / o->recovery_rate_milli + 1;
    }
    if (rates > 0 && most_waiting * 1000 * copying / rates > eta_s)
        eta_s = most_waiting * 1000 * copying / rates;
    b->eta_s = rates > 0 ? eta_s : JOB_ETA_UNKNOWN;
}

static void describe_full_osd(const struct map *m, uint32_t osd, char *dst, size_t dst_size)
{
    const struct map_osd *o = map_osd(m, osd);

    if (space_kept_from_moves(m, o, o->size) > 0)
        snprintf(dst, dst_size,
                 "osd.%u has no space for more replicas, and keeps a fifth free until the trash is "
                 "emptied: skerry trash purge --all",
                 osd);
    else
        snprintf(dst, dst_size,
                 "osd.%u has no space for more replicas: unless the cluster finds another disk for "
                 "them, delete data or add disks",
                 osd);
}

static void list_recovery(const struct job_view *view, struct job_list *list)
{
    const struct map *m = view->map;
    struct job job = job_make(list, 1, "recovery");
    struct backlog b = {0};
    char objects[48] = "", obstacle[160];

    for (uint32_t i = 0; i < m->pgs_count; i++)
        count_pg(view, &m->pgs[i], &b);
    if (b.pgs == 0)
        return;
    estimate(view, &b);
    if (b.objects > 0) /* OSDs may not have counted yet */
        snprintf(objects, sizeof(objects), "%llu %s in ",
                 COUNTED((unsigned long long)b.objects, "object"));
    job.percent = (int)((m->pgs_count - b.pgs) * 100ull / m->pgs_count);
    job.eta_s = b.eta_s;
    job.progress = b.pgs;
    if (b.pgs_refused > 0) {
        describe_full_osd(m, b.full_osd, obstacle, sizeof(obstacle));
        job.obstacle = obstacle;
    }
    /* A PG that is being copied may take hours. And a node reports only some of its full OSDs. */
    if (b.pgs_refused == b.pgs || (b.pgs_refused > 0 && b.eta_s == JOB_ETA_UNKNOWN))
        job.patience_ms = JOB_PATIENCE_MS;
    job_add(list, &job, "%s replicas: %s%u of %u placement groups to go",
            b.eta_s != JOB_ETA_UNKNOWN ? "copying or comparing" : "waiting to copy or compare",
            objects, b.pgs, m->pgs_count);
}

const struct job_kind job_kind_recovery = {
    .name = "recovery",
    .title = "rebalancing and",
    .list = list_recovery,
    .pause = "recovery",
    .paused_text = "no replicas are rebuilt or moved",
    .cancel = {.why = "it restores redundancy and balance, and would start again"},
};
