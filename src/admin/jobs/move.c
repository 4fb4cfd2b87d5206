/* Lists each `skerry image move` (meta/apply/apply_move.c) as a background job. */

#include "admin/jobs/job.h"

#include "meta/convert.h"
#include "meta/level.h"
#include "meta/map/map_session.h"

enum {
    RETRY_S = 30,
    RECHECK_S = 10, /* for clients that have no session, such as an attached NVMe host */
    PATIENCE_HELD_UP_MS = 120000,
    PATIENCE_COPYING_MS = 600000, /* progress may be recorded only every 2 GiB */
};

/* A guest may have been stopped for its switch, so that must not queue behind hours of copying. */
enum { LANE_FIRST_COPY, LANE_SWITCH };

static void read_progress(const struct map *m, const struct map_note *note, struct job *job)
{
    const struct map_note *copy = map_note(m, note->copy);
    const struct map_snapshot *s = copy != NULL ? map_snapshot(m, copy->copy_moment) : NULL;

    if (s == NULL)
        return;
    /* Each retry takes a snapshot of its own, which is no progress. */
    job->progress = copy->copy_done + (convert_owns_snapshot(s->name) ? 0 : s->id);
    if (copy->copy_done < s->size)
        job->percent = (int)(100.0 * (double)copy->copy_done / (double)s->size);
}

static void add_move(const struct map *m, const struct map_note *note, struct job_list *list)
{
    const struct map_image *i = map_image(m, note->id);
    const struct map_pool *to = map_pool(m, note->move.pool);
    const bool is_open = note->move.state == MOVE_OPEN;

    if (i == NULL || to == NULL)
        return;
    struct job job = job_make(list, (uint32_t)i->id, i->name);
    read_progress(m, note, &job);
    job.lane = note->move.has_waited ? LANE_SWITCH : LANE_FIRST_COPY;
    job.obstacle = note->move.state != MOVE_DUE ? note->move.obstacle : NULL;
    job.is_urgent = note->frozen != 0; /* it is read-only */
    job.needs_worker =
        job.is_urgent || !is_open || map_session_preventing(m, i, SESSION_THREAT_MOVE) == NULL;
    if (note->move.state == MOVE_HELD_UP)
        job.patience_ms = PATIENCE_HELD_UP_MS;
    else if (!is_open && note->copy != 0) /* without a copy, it may be waiting for its turn */
        job.patience_ms = PATIENCE_COPYING_MS;
    job_add(list, &job,
            is_open ? "is copied to pool %s, and switches once it is closed" : "moves to pool %s",
            to->name);
}

static void list_moves(const struct job_view *view, struct job_list *list)
{
    const struct map *m = view->map;

    for (uint32_t n = 0; n < m->notes_count; n++) {
        if (m->notes[n].move.pool != 0)
            add_move(m, &m->notes[n], list);
    }
}

const struct job_kind job_kind_move = {
    .name = "move",
    .title = "move of",
    .list = list_moves,
    .pause = "move",
    .pause_level = META_LEVEL_IMAGE_MOVE,
    .paused_text = "no image moves to another pool",
    .cancel = {.route = "DELETE images/{name}/move", .done = "The move of {} is cancelled."},
    .worker = {"image", "move", "--unattended", .failed_s = RETRY_S, .partial_s = RECHECK_S},
};
