#include "admin/health/job_watch.h"

#include <stdlib.h>

#include "meta/convert.h"
#include "volume/schedule.h"

enum {
    PATIENCE_MS = 20000,
    PATIENCE_MS_PER_JOB = 200,    /* they are completed one by one */
    PATIENCE_SCHEDULE_MS = 45000, /* a snapshot that fails once is retried after 30 s */
    PATIENCE_COPYING_MS = 600000, /* a conversion may record its progress only every 2 GiB */
};

/* The jobs of one kind. */
struct pending {
    uint64_t watched;
    uint64_t id; /* `watched` if that is among them, otherwise the first */
    uint32_t count;
    uint64_t progress, patience_ms;
};

static void pending_add(struct pending *p, uint64_t id)
{
    if (p->count++ == 0 || id == p->watched)
        p->id = id;
}

/* ---- What is pending ---- */

/* Flattens and merges wait for each other, so they share their figure. */
static void find_layers(const struct job_watch_input *in, bool flattens, struct pending *p)
{
    for (uint32_t i = 0; i < in->map->layers_count && in->knows_layer_steps; i++) {
        const struct map_layer *l = &in->map->layers[i];
        if (flattens ? l->flattens != 0 : l->folds)
            pending_add(p, l->id);
    }
    p->progress = in->layer_steps;
    p->patience_ms = PATIENCE_MS + in->lag_ms;
}

static void find_flattens(const struct job_watch_input *in, struct pending *p)
{
    if (map_config(in->map, SETTING_PAUSE_FLATTEN) == 0)
        find_layers(in, true, p);
}

static void find_merges(const struct job_watch_input *in, struct pending *p)
{
    find_layers(in, false, p);
}

static void find_conversions(const struct job_watch_input *in, struct pending *p)
{
    const struct map *m = in->map;
    bool is_held_up = true;

    for (uint32_t i = 0; i < m->pools_count; i++) {
        if (m->pools[i].converts_to == 0)
            continue;
        const struct map_setting *order = convert_background_of(m, &m->pools[i]);
        is_held_up = is_held_up && order != NULL && order->value[1] != '\0';
        pending_add(p, m->pools[i].id);
    }
    /* Catching up with an image that stays in use is no progress: each retry does that. */
    for (uint32_t i = 0; i < m->notes_count && p->count > 0; i++) {
        const struct map_note *n = &m->notes[i];
        const struct map_snapshot *s = map_snapshot(m, n->copy_moment);
        const uint32_t moment = s != NULL && !convert_owns_snapshot(s->name) ? s->id : 0;
        p->progress += n->first_id + n->copy + n->copy_done + moment;
        is_held_up = is_held_up && n->copy_moment == 0;
    }
    p->patience_ms = is_held_up ? PATIENCE_MS : PATIENCE_COPYING_MS;
}

static void find_schedules(const struct job_watch_input *in, struct pending *p)
{
    if (in->wall_ms == 0)
        return;
    bool *is_due = schedule_list_due(in->map, in->wall_ms);
    for (uint32_t i = 0; i < in->map->notes_count; i++) {
        if (is_due[i])
            pending_add(p, in->map->notes[i].id);
    }
    free(is_due);
    p->patience_ms = PATIENCE_SCHEDULE_MS;
}

/* ---- Names ---- */

static void name_image(const struct map *m, uint64_t id, char dst[MAP_SUBJECT_MAX])
{
    const struct map_image *image = map_image(m, id);

    if (image != NULL && map_trashed(m, id) == NULL)
        map_subject(m, image, dst);
    else
        str_copy(dst, MAP_SUBJECT_MAX, "a deleted image");
}

static void name_layer(const struct map *m, uint64_t id, char dst[MAP_SUBJECT_MAX])
{
    const struct map_layer *l = map_layer(m, (uint32_t)id);
    const uint64_t image = l->flattens != 0 ? l->flattens : l->image;

    name_image(m, image != 0 ? image : l->root, dst);
}

static void name_pool(const struct map *m, uint64_t id, char dst[MAP_SUBJECT_MAX])
{
    const struct map_pool *from = map_pool(m, (uint32_t)id), *to = map_pool(m, from->converts_to);

    str_copy(dst, MAP_SUBJECT_MAX, convert_goes_forward(from, to) ? from->name : to->name);
}

/* ---- The watch ---- */

static const struct {
    const char *title;
    void (*find)(const struct job_watch_input *in, struct pending *p);
    void (*name)(const struct map *m, uint64_t id, char dst[MAP_SUBJECT_MAX]);
} kinds[JOB_KINDS] = {
    [JOB_FLATTEN] = {"flatten of", find_flattens, name_layer},
    [JOB_MERGE] = {"snapshot deletion of", find_merges, name_layer},
    [JOB_CONVERT] = {"conversion of pool", find_conversions, name_pool},
    [JOB_SCHEDULE] = {"snapshot schedule of", find_schedules, name_image},
};

void job_watch_run(struct job_watch *w, const struct job_watch_input *in)
{
    char subject[MAP_SUBJECT_MAX];

    for (uint32_t k = 0; k < JOB_KINDS; k++) {
        struct watched_job *job = &w->kinds[k];
        struct pending p = {.watched = job->id};
        kinds[k].find(in, &p);
        if (p.count == 0 || p.id != job->id || p.progress != job->progress)
            *job = (struct watched_job){.id = p.id, .progress = p.progress, .since_ms = in->now_ms};
        if (p.count > job->most)
            job->most = p.count;
        const uint64_t patience_ms = p.patience_ms + (uint64_t)job->most * PATIENCE_MS_PER_JOB;
        if (job->stalled == 0 && in->now_ms - job->since_ms <= patience_ms)
            continue;
        job->stalled = p.count;
        kinds[k].name(in->map, p.id, subject);
        snprintf(job->name, sizeof(job->name), "%.30s %s", kinds[k].title, subject);
    }
}
