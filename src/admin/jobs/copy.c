/* Lists each `skerry image copy --background` (transfer/image_copy_job.c) as a background job. */

#include "admin/jobs/job.h"

#include <stdio.h>

#include "meta/copy.h"

enum {
    RETRY_S = 60,
    PATIENCE_HELD_UP_MS = 2 * RETRY_S * 1000,
    PATIENCE_COPYING_MS = 600000, /* progress may be recorded only every 2 GiB */
};

static void describe(const struct map *m, const struct copy_order *o, const struct map_image *to,
                     struct job *job)
{
    const struct map_snapshot *s = map_snapshot(m, o->moment);
    const struct map_image *from = s != NULL ? map_image(m, s->image) : NULL;
    const struct map_pool *pool = map_pool(m, to->pool);
    char source[2 * META_NAME_MAX] = "a snapshot";

    if (copy_is_complete(o))
        job->percent = 100;
    if (from != NULL && map_image_is_device(from)) {
        snprintf(source, sizeof(source), "%s@%s", from->name, s->name);
        job->percent = o->done < s->size ? (int)(100.0 * (double)o->done / (double)s->size) : 99;
    }
    job->image = to->name;
    job->is_queued = o->turn == 0;
    job->obstacle = o->trouble[0] != '\0' ? o->trouble : NULL;
    job->progress = o->done + o->moment + o->number;
    job->patience_ms = job->obstacle != NULL ? PATIENCE_HELD_UP_MS : PATIENCE_COPYING_MS;
    snprintf(job->text, sizeof(job->text), "%s %s copied to pool %s%s%s%s", source,
             job->is_queued ? "is waiting to be" : "is being", pool != NULL ? pool->name : "",
             s != NULL && s->id != o->last ? ", followed by later snapshots" : "",
             job->obstacle != NULL ? ". Last held up by: " : "", o->trouble);
}

static void list_copies(const struct job_view *view, struct job_list *list)
{
    const struct map *m = view->map;
    struct copy_order order;

    for (uint32_t i = 0; i < m->settings_count; i++) {
        if (!copy_order_read(&m->settings[i], &order))
            continue;
        const struct map_image *to = copy_unready_image(m, &order);
        struct job job = job_make(list, m->settings[i].id, order.name);
        job.needs_worker = to == NULL || !order.has_lost_data;
        job.is_over = to == NULL;
        if (to != NULL)
            describe(m, &order, to, &job);
        job_add_described(list, &job);
    }
}

const struct job_kind job_kind_copy = {
    .name = "copy",
    .title = "copy to",
    .list = list_copies,
    .pause = "copy",
    .paused_text = "no image is copied in the background",
    .held_up_code = "COPY_HELD_UP",
    .held_up_text = "image copies are held up",
    .cancel = {.drops_image = true,
               .done = "The copy {} is cancelled, and the partial image is deleted."},
    .worker = {"jobs", "run", .failed_s = RETRY_S},
};
