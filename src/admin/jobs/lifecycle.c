/*
 * Lists the passes that apply S3 lifecycle rules (volume/bucket/expire.c) as background jobs. Only
 * the owner of a bucket's volume, the node that runs its database, knows of them. So they are
 * listed only when `skerry jobs` queries the owners. An owner that cannot run its passes reports an
 * obstacle, which every node lists as a job of the whole volume.
 */

#include "admin/jobs/job.h"

#include <stdio.h>

#include "volume/bucket/bucket.h"

enum { CLEANING_PATIENCE_MS = 60000 };

static void list_failing_volumes(const struct job_view *view, struct job_list *list)
{
    for (uint32_t i = 0; i < view->map->volumes_count; i++) {
        const struct map_volume *v = &view->map->volumes[i];
        if (v->kind != MAP_VOLUME_BUCKETS ||
            !job_view_has_obstacle(view, OBSTACLE_CLEANING_FAILS, v->id))
            continue;
        struct job job = job_make(list, v->id, v->name);
        job.obstacle = "the volume's database cannot be read or written; see its owner's log";
        job.patience_ms = CLEANING_PATIENCE_MS;
        job_add(list, &job, "nothing expires in the buckets of this volume");
    }
}

static void list_passes(const struct job_view *view, struct job_list *list)
{
    char name[BUCKET_NAME_MAX + 1];
    struct bucket_entry e;

    list_failing_volumes(view, list);
    for (size_t at = 0; at < view->sweeps.len && bucket_entry_next(view->sweeps, &at, &e);) {
        if (e.is_marker) /* bucket_deletion.c */
            continue;
        snprintf(name, sizeof(name), "%.*s", (int)e.name.len, (const char *)e.name.base);
        struct job job = job_make(list, UINT32_MAX - list->count, name); /* no volume's ID */
        job.is_idle = e.object.modified_ns != 0;
        job.obstacle = view->clocks_differ ? "the nodes have not agreed on the time" : NULL;
        job_add(list, &job, "lifecycle rules, %s: %llu examined, %llu expired",
                job.is_idle ? "last pass" : "running", (unsigned long long)e.objects,
                (unsigned long long)e.object.size);
    }
}

const struct job_kind job_kind_lifecycle = {
    .name = "lifecycle",
    .title = "lifecycle passes of",
    .list = list_passes,
    .pause = "lifecycle",
    .cancel = {.why = "the bucket's lifecycle rules would start it again"},
};
