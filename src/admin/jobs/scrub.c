/* Lists the running scrubs of all OSDs as one background job. */

#include "admin/jobs/job.h"

#include "admin/health/status.h"
#include "base/plural.h"

/* At the pace so far, once there is enough of it. */
static uint64_t time_left_s(const struct wire_osd_room *o, uint64_t passed_s)
{
    if (o->scrub_permille < 10 || o->scrub_permille > 1000)
        return JOB_ETA_UNKNOWN;
    return passed_s * (1000 - o->scrub_permille) / o->scrub_permille;
}

static void list_scrub(const struct job_view *view, struct job_list *list)
{
    const struct map *m = view->map;
    const uint64_t now_s = view->wall_ms / 1000;
    uint64_t permille = 0, eta_s = 0;
    uint32_t disks = 0;

    for (uint32_t i = 0; i < m->osds_count; i++) {
        const struct wire_osd_room *o = room_of_osd(&view->room, m->osds[i].id);
        if (o == NULL || !status_osd_is_up(&m->osds[i]) || o->scrub_started_s == 0 ||
            o->scrub_started_s > now_s)
            continue;
        const uint64_t left_s = time_left_s(o, now_s - o->scrub_started_s);
        eta_s = left_s > eta_s ? left_s : eta_s;
        permille += o->scrub_permille;
        disks++;
    }
    if (disks == 0)
        return;
    struct job job = job_make(list, 1, "scrub");
    job.percent = (int)(permille / disks / 10);
    job.eta_s = eta_s;
    job_add(list, &job, "verifying all data on %u %s", COUNTED(disks, "disk"));
}

const struct job_kind job_kind_scrub = {
    .name = "scrub",
    .title = "disk",
    .list = list_scrub,
    .pause = "scrub",
    .paused_text = "no disk is scrubbed",
    .cancel = {.why = "disks are scrubbed continuously, once in each scrub.period"},
};
