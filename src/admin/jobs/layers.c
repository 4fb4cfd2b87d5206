/*
 * Lists two kinds of background job: flattening a clone, and merging layers after a snapshot's
 * deletion. A layer is the data written to an image between two snapshots.
 *
 * Layers take turns on each OSD, for either kind of job (osd/layers/). So all these jobs share one
 * figure of progress, except for those that have an obstacle. An OSD reports an obstacle for a layer
 * if its attempts at that layer make no progress.
 */

#include "admin/jobs/job.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/pool.h"
#include "meta/map/map_absent.h"

enum {
    COMMIT_MS = 400,           /* of a layer that is committed by itself (client/flatten.c) */
    BEHIND_MS_MIN = 5 * 60000, /* a burst of deletions may take this long */
};

/* What all jobs of one listing need. */
struct listing {
    const struct job_view *view;
    uint32_t flattens, merges;
    const char **pool_obstacles;
    struct absence {
        char text[128]; /* empty: the pool's jobs wait for no disk */
    } * absences;       /* for each pool */
};

static struct absence *find_absences(const struct map *m)
{
    struct absence *all = mem_zalloc((m->pools_count + (size_t)1) * sizeof(*all));

    for (uint32_t i = 0; i < m->pools_count; i++) {
        const struct map_osd *osd = map_osd(m, map_pool_awaited(m, m->pools[i].id));
        if (osd != NULL)
            snprintf(all[i].text, sizeof(all[i].text),
                     "osd.%u %s, and its data would be needed after one more failure", osd->id,
                     osd->up ? "has not caught up" : "is down");
    }
    return all;
}

static void listing_end(struct listing *s)
{
    free(s->pool_obstacles);
    free(s->absences);
}

/* NULL: the job waits for no absent disk. */
static const char *find_absence(const struct listing *s, const struct map_layer *l)
{
    const struct map_pool *pool = map_pool(s->view->map, l->pool);
    const char *text = pool != NULL ? s->absences[pool - s->view->map->pools].text : "";

    return text[0] != '\0' ? text : NULL;
}

static struct listing listing_begin(const struct job_view *view)
{
    struct listing s = {.view = view};

    for (uint32_t i = 0; i < view->map->layers_count; i++) {
        s.flattens += view->map->layers[i].flattens != 0;
        s.merges += view->map->layers[i].folds;
    }
    if (s.flattens > 0 || s.merges > 0) {
        s.pool_obstacles = job_pool_obstacles(view->map);
        s.absences = find_absences(view->map);
    }
    return s;
}

static const char *find_obstacle(const struct listing *s, const struct map_layer *l)
{
    const struct map_pool *pool = map_pool(s->view->map, l->pool);

    if (job_view_has_obstacle(s->view, OBSTACLE_LAYER_UNREADABLE, l->id))
        return "a block is unreadable";
    if (job_view_has_obstacle(s->view, OBSTACLE_LAYER_NO_SPACE, l->id))
        return "its pool has no space";
    if (pool != NULL && s->pool_obstacles[pool - s->view->map->pools] != NULL)
        return s->pool_obstacles[pool - s->view->map->pools];
    if (job_view_has_obstacle(s->view, OBSTACLE_LAYER_STUCK, l->id))
        return "a disk keeps trying, but copies nothing";
    return NULL;
}

static void set_progress(const struct listing *s, const struct map_layer *l, struct job *job)
{
    const struct probes *probes = s->view->probes;

    job->obstacle = find_obstacle(s, l);
    if (job->obstacle == NULL && (job->obstacle = find_absence(s, l)) != NULL)
        return; /* it is meant to wait, so it does not stall */
    if (probes == NULL || (job->obstacle == NULL && !probes->all_report))
        return; /* a node that does not report may be at work */
    job->patience_ms = JOB_PATIENCE_MS + probes->period_ns / NS_PER_MS;
    if (job->obstacle != NULL)
        return;
    job->progress = probes->layer_steps + 1;
    job->queue_ms = (uint64_t)s->flattens * COMMIT_MS;
}

/* ---- Flattens ---- */

/* Each OSD reports only on the layer that it is working on. */
static void estimate_flatten(const struct job_view *view, const struct map_layer *l, uint64_t pgs,
                             struct job *job)
{
    const uint64_t took_ms = view->wall_ms > l->flattens_ms ? view->wall_ms - l->flattens_ms : 0;
    uint64_t done = 0;

    job->is_queued = true;
    for (uint32_t i = 0; i < view->map->osds_count; i++) {
        const struct wire_osd_room *o = room_of_osd(&view->room, view->map->osds[i].id);
        if (o == NULL || o->flattens != l->id)
            continue;
        done += o->flattened_pgs;
        job->is_queued = false;
    }
    job->percent = done < pgs ? (int)(done * 100 / pgs) : 99; /* it has yet to be committed */
    if (done > 0 && done <= pgs)
        job->eta_s = took_ms * (pgs - done) / done / 1000 + 1;
}

static void list_flattens(const struct job_view *view, struct job_list *list)
{
    const struct map *m = view->map;
    struct listing s = listing_begin(view);
    char name[MAP_SUBJECT_MAX];
    struct room_of_pool room;

    for (uint32_t i = 0; s.flattens > 0 && i < m->pools_count; i++) {
        if (room_of_pool(&view->room, m, m->pools[i].id, &room) && room.left == 0)
            s.pool_obstacles[i] = "its pool has no space";
    }
    for (uint32_t i = 0; s.flattens > 0 && i < m->layers_count; i++) {
        const struct map_layer *l = &m->layers[i];
        const struct map_image *image = l->flattens != 0 ? map_image(m, l->flattens) : NULL;
        const struct map_pool *pool = map_pool(m, l->pool);
        if (image == NULL || pool == NULL)
            continue;
        map_subject(m, image, name);
        struct job job = job_make(list, l->id, name);
        estimate_flatten(view, l, pool->pg_count, &job);
        set_progress(&s, l, &job);
        job_add(list, &job, "copying shared data into the clone");
    }
    listing_end(&s);
}

const struct job_kind job_kind_flatten = {
    .name = "flatten",
    .title = "flatten of",
    .list = list_flattens,
    .pause = "flatten",
    .paused_text = "no clone is flattened",
    .cancel = {.route = "DELETE images/{name}/flatten",
               .done =
                   "{} still shares data with other images. The data copied so far stays, and uses "
                   "space (own, in skerry image show). To resume: skerry image flatten {}"},
};

/* ---- Merges ---- */

/* For each layer, the oldest image on top of it, or 0. A layer's id is higher than its parent's. */
static uint64_t *find_owners(const struct map *m)
{
    uint64_t *owners = mem_zalloc((m->layers_count + (size_t)1) * sizeof(*owners));

    for (uint32_t i = m->layers_count; i-- > 0;) {
        const struct map_layer *parent = map_layer(m, m->layers[i].parent);
        if (m->layers[i].image != 0)
            owners[i] = m->layers[i].image;
        if (parent == NULL || owners[i] == 0)
            continue;
        uint64_t *below = &owners[parent - m->layers];
        if (*below == 0 || owners[i] < *below)
            *below = owners[i];
    }
    return owners;
}

static void add_merge(const struct listing *s, const struct map_layer *l, uint64_t owner,
                      struct job_list *list)
{
    const struct map *m = s->view->map;
    const struct map_image *image = map_trashed(m, owner) == NULL ? map_image(m, owner) : NULL;
    const struct map_note *note = image != NULL ? map_note(m, owner) : NULL;
    const uint64_t every_ms = note != NULL ? note->every_s * UINT64_C(1000) : 0;
    char name[MAP_SUBJECT_MAX] = "a deleted image", queue[80] = "";

    if (image != NULL)
        map_subject(m, image, name);
    struct job job = job_make(list, l->id, name);
    set_progress(s, l, &job);
    /* By then, its schedule has deleted the next snapshot. */
    if (every_ms != 0 && find_absence(s, l) == NULL)
        job.behind_ms = every_ms > BEHIND_MS_MIN ? every_ms : BEHIND_MS_MIN;
    if (s->merges > 1)
        snprintf(queue, sizeof(queue), "; %u merges take turns on the disks", s->merges);
    job_add(list, &job, "a deleted snapshot uses space until it is merged%s", queue);
}

static void list_merges(const struct job_view *view, struct job_list *list)
{
    const struct map *m = view->map;
    struct listing s = listing_begin(view);
    uint64_t *owners = s.merges > 0 ? find_owners(m) : NULL;

    for (uint32_t i = 0; s.merges > 0 && i < m->layers_count; i++) {
        const struct map_layer *l = &m->layers[i];
        if (l->folds)
            add_merge(&s, l, owners[i] != 0 ? owners[i] : l->root, list);
    }
    free(owners);
    listing_end(&s);
}

const struct job_kind job_kind_merge = {
    .name = "merge",
    .title = "snapshot deletion of",
    .list = list_merges,
    .pause = "merge",
    .paused_text = "deleted snapshots are not merged",
    .cancel = {.why = "the snapshot is deleted, and its data is partly overwritten"},
};
