/*
 * Lists pool conversions (transfer/pool_convert.c) as background jobs. A conversion is run by the
 * leader's worker process, or by the operator's own command.
 */

#include "admin/jobs/job.h"

#include "admin/json.h"
#include "meta/convert.h"

enum { PATIENCE_COPYING_MS = 600000 }; /* progress may be recorded only every 2 GiB */

static_assert((int)ADMIN_CONVERSION_MAX <= (int)JOB_TEXT_MAX, "its text is the longest");

/* Sets `progress` and `is_urgent`. True: it is in the middle of an image. */
static bool read_notes(const struct map *m, const struct map_pool *from, struct job *job)
{
    bool is_copying = false;

    for (uint32_t i = 0; i < m->notes_count; i++) {
        const struct map_note *n = &m->notes[i];
        const struct map_image *image = map_image(m, n->id);
        if (image == NULL || (image->pool != from->id && image->pool != from->converts_to))
            continue;
        /* Catching up with an image that stays in use is no progress: each retry does that. */
        const struct map_snapshot *s = map_snapshot(m, n->copy_moment);
        const uint32_t moment = s != NULL && !convert_owns_snapshot(s->name) ? s->id : 0;
        job->progress += n->first_id + n->copy + n->copy_done + moment;
        job->is_urgent |= n->frozen != 0 && image->pool == from->id; /* it is read-only */
        is_copying |= n->copy_moment != 0;
    }
    return is_copying;
}

static void add_conversion(const struct map *m, const struct map_pool *from,
                           const struct map_pool *to, struct job_list *list)
{
    const struct map_setting *order = convert_background_of(m, from);
    struct job job =
        job_make(list, from->id, convert_goes_forward(from, to) ? from->name : to->name);
    const bool is_copying = read_notes(m, from, &job);

    job.needs_worker = order != NULL;
    if (order == NULL) /* a pause does not stop the operator's command */
        job.paused_ms = 0;
    else
        job.obstacle = convert_background_obstacle(order);
    job.patience_ms = job.obstacle != NULL && !is_copying ? JOB_PATIENCE_MS : PATIENCE_COPYING_MS;
    admin_say_conversion(m, from, job.text, sizeof(job.text));
    job_add_described(list, &job);
}

static void list_conversions(const struct job_view *view, struct job_list *list)
{
    const struct map *m = view->map;

    for (uint32_t i = 0; i < m->pools_count; i++) {
        const struct map_pool *to = map_pool(m, m->pools[i].converts_to);
        if (to != NULL)
            add_conversion(m, &m->pools[i], to, list);
    }
}

const struct job_kind job_kind_convert = {
    .name = "convert",
    .title = "conversion of pool",
    .list = list_conversions,
    .pause = "convert",
    .paused_text = "no pool is converted in the background",
    .cancel = {.refusal = "a conversion is cancelled with its own command",
               .action = "on a node: skerry pool convert {} --cancel"},
    /* A failed attempt may have made the clients of a volume wait, so it is repeated rarely. */
    .worker = {"pool", "convert", "--unattended", .failed_s = 3600, .partial_s = 60},
};
