/* Lists each scheduled snapshot that is due (volume/schedule.h) as a background job. */

#include "admin/jobs/job.h"

#include <stdlib.h>

#include "meta/state/state.h"
#include "volume/schedule.h"

enum {
    PATIENCE_MS = 45000, /* a snapshot that fails once is retried after 30 s */
    TURN_MS = 400,       /* they are taken one by one */
};

static const char *find_obstacle(const struct map *m, const struct map_note *n, const char *of_pool)
{
    if (m->snapshots_count >= META_SNAPSHOTS_MAX)
        return "the cluster is at its snapshot limit";
    return n->tail != 0 ? "the image is being shrunk" : of_pool;
}

static void list_due(const struct job_view *view, struct job_list *list)
{
    const struct map *m = view->map;
    bool *is_due = schedule_list_due(m, view->wall_ms);
    char name[MAP_SUBJECT_MAX];
    uint64_t count = 0;

    for (uint32_t i = 0; i < m->notes_count; i++)
        count += is_due[i];
    const char **obstacles = count > 0 ? job_pool_obstacles(m) : NULL;
    for (uint32_t i = 0; count > 0 && i < m->notes_count; i++) {
        const struct map_image *image = is_due[i] ? map_image(m, m->notes[i].id) : NULL;
        const struct map_pool *pool = image != NULL ? map_pool(m, image->pool) : NULL;
        if (pool == NULL)
            continue;
        map_subject(m, image, name);
        struct job job = job_make(list, (uint32_t)image->id, name);
        job.obstacle = find_obstacle(m, &m->notes[i], obstacles[pool - m->pools]);
        job.patience_ms = view->clocks_differ ? 0 : PATIENCE_MS;
        job.queue_ms = job.obstacle == NULL ? count * TURN_MS : 0;
        job_add(list, &job, "a scheduled snapshot is due");
    }
    free(obstacles);
    free(is_due);
}

const struct job_kind job_kind_schedule = {
    .name = "schedule",
    .title = "snapshot schedule of",
    .list = list_due,
    .pause = "schedule",
    .paused_text = "scheduled snapshots are neither taken nor deleted",
    .cancel = {.why = "its schedule would start it again",
               .action = "change or end the schedule: see skerry help snapshot schedule"},
};
