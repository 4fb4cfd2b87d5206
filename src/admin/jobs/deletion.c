/*
 * Lists the freeing of deleted images' space as one background job. Each OSD frees its part by
 * itself.
 */

#include "admin/jobs/job.h"

#include "admin/health/status.h"
#include "base/text.h"

static void list_deletion(const struct job_view *view, struct job_list *list)
{
    const struct map *m = view->map;
    struct job job = job_make(list, 1, "deletion");
    uint64_t freeing = 0;
    char size[32];

    for (uint32_t i = 0; i < m->osds_count; i++) {
        const struct wire_osd_room *o = room_of_osd(&view->room, m->osds[i].id);
        freeing += o != NULL && status_osd_is_up(&m->osds[i]) ? o->freeing : 0;
    }
    size_to_str(freeing, size, sizeof(size));
    if (freeing > 0)
        job_add(list, &job, "%s of deleted images to free on disks", size);
}

const struct job_kind job_kind_deletion = {
    .name = "deletion",
    .title = "image",
    .list = list_deletion,
    .cancel = {.why = "the images are already deleted"},
};
