/*
 * The health check for scheduled snapshots that are overdue. It uses only the cluster map, so any
 * node can run it.
 */

#include <stdio.h>
#include <stdlib.h>

#include "admin/health/status.h"
#include "base/pool.h"
#include "base/text.h"
#include "meta/state/state.h"

enum { LATE_MS_MIN = 5 * 60 * 1000, AHEAD_MS_MAX = 60 * 1000 };

/* For each note, when the newest was taken; 0: none was. One of a clock that was far ahead says nothing. */
static uint64_t *find_newest(const struct map *m, uint64_t now_ms)
{
    uint64_t *newest = mem_zalloc((m->notes_count + 1) * sizeof(*newest));

    for (uint32_t i = 0; i < m->snapshots_count; i++) {
        const struct map_snapshot *s = &m->snapshots[i];
        const struct map_note *n = s->is_scheduled ? map_note(m, s->image) : NULL;
        if (n != NULL && s->made_ms <= now_ms + AHEAD_MS_MAX && s->made_ms > newest[n - m->notes])
            newest[n - m->notes] = s->made_ms;
    }
    return newest;
}

/* Nothing says since when a schedule waits for its first one. */
static bool is_late(const struct map *m, const struct map_note *n, uint64_t newest_ms,
                    uint64_t now_ms)
{
    const uint64_t every_ms = n->every_s * UINT64_C(1000);
    const uint64_t patience_ms = every_ms / 4 > LATE_MS_MIN ? every_ms / 4 : LATE_MS_MIN;

    if (newest_ms == 0)
        return m->snapshots_count >= META_SNAPSHOTS_MAX;
    return now_ms > newest_ms - newest_ms % every_ms + every_ms + patience_ms;
}

void status_check_schedules(const struct status_input *in, struct status_report *r)
{
    const struct map *m = in->map;
    char names[STATUS_LIST_MAX] = "", name[MAP_SUBJECT_MAX];
    uint64_t *newest = find_newest(m, in->now_ms);
    uint32_t count = 0;

    for (uint32_t i = 0; i < m->notes_count; i++) {
        const struct map_note *n = &m->notes[i];
        const struct map_image *image = n->every_s != 0 ? map_image(m, n->id) : NULL;
        if (image == NULL || map_trashed(m, n->id) != NULL || !is_late(m, n, newest[i], in->now_ms))
            continue;
        map_subject(m, image, name);
        status_list(names, name);
        count++;
    }
    free(newest);
    if (count == 0)
        return;
    struct status_check *c = status_add(r, "SNAPSHOTS_LATE", STATUS_WARN);
    c->count = count;
    snprintf(c->message, sizeof(c->message), "scheduled snapshots are overdue: %s", names);
    str_copy(c->action, sizeof(c->action), "take one with skerry snapshot create, which says why");
}
