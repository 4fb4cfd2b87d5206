/*
 * Lists the buckets that are being deleted with their objects (volume/bucket/purge.c) as background
 * jobs. As with lifecycle passes, only their owners know of them.
 */

#include "admin/jobs/job.h"

#include <stdio.h>

#include "volume/bucket/bucket.h"

static void list_deletions(const struct job_view *view, struct job_list *list)
{
    char name[BUCKET_NAME_MAX + 1], locks[96];
    struct bucket_entry e;

    for (size_t at = 0; at < view->sweeps.len && bucket_entry_next(view->sweeps, &at, &e);) {
        if (!e.is_marker)
            continue;
        snprintf(name, sizeof(name), "%.*s", (int)e.name.len, (const char *)e.name.base);
        snprintf(locks, sizeof(locks), "object lock protects %llu of them; retried every hour",
                 (unsigned long long)e.object.id);
        struct job job = job_make(list, list->count + 1, name);
        if (e.object.size + e.objects > 0)
            job.percent = (int)(100 * e.object.size / (e.object.size + e.objects));
        job.obstacle = e.object.modified_ns != 0 ? locks : NULL;
        job_add(list, &job, "deleting the bucket: %llu versions deleted, %llu left",
                (unsigned long long)e.object.size, (unsigned long long)e.objects);
    }
}

const struct job_kind job_kind_bucket_deletion = {
    .name = "bucket_deletion",
    .title = "deletion of bucket",
    .list = list_deletions,
    .pause = "lifecycle",
    .cancel = {.route = "DELETE buckets/{name}/deletion",
               .done = "Bucket {} stays, with the objects that it still has."},
};
