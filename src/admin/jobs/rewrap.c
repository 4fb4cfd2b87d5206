/*
 * Lists the rewrapping that follows a CA rotation (meta/master_key.h) as a background job. A disk
 * that is down is no job, since nothing can be done for it: health reports it as DISK_KEY_OLD.
 */

#include "admin/jobs/job.h"

#include <stdio.h>

#include "admin/health/status.h"
#include "meta/s3.h"

static void list_rewrap(const struct job_view *view, struct job_list *list)
{
    const struct map *m = view->map;
    char left[STATUS_LIST_MAX] = "", name[24];
    uint64_t count = 0;

    for (const struct map_osd *o = m->osds; o < m->osds + m->osds_count; o++) {
        if (!o->has_old_key || !o->up)
            continue;
        snprintf(name, sizeof(name), "osd.%u", o->id);
        status_list(left, name);
        count++;
    }
    for (const struct map_volume *v = m->volumes; v < m->volumes + m->volumes_count; v++) {
        if (!master_key_former_opens(m, v))
            continue;
        status_list(left, v->name);
        count++;
    }
    if (count == 0)
        return;
    struct job job = job_make(list, 1, "keys");
    job.progress = count;
    job.patience_ms = 0; /* a volume reports only its end, which may take hours */
    job_add(list, &job, "being rewrapped with the new master keys: %s", left);
}

const struct job_kind job_kind_rewrap = {
    .name = "rewrap",
    .title = "rewrapping of the",
    .list = list_rewrap,
    .cancel = {.why = "until it is done, a removed node's directory opens what is left"},
};
