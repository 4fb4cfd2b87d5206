#include "volume/schedule.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/log.h"
#include "base/pool.h"
#include "base/text.h"

enum {
    SCHEDULE_LOOK_MS = 2000,
    SCHEDULE_NEXT_MS = 50, /* after one that went well */
    SCHEDULE_TAKE_MS = 4000,
    SCHEDULE_REST_MS = 30000,
    ANY_NODE = 0,
};

void schedule_name(uint64_t since_ms, char dst[SCHEDULE_NAME_MAX])
{
    time_t since = (time_t)(since_ms / 1000);
    struct tm tm;

    if (gmtime_r(&since, &tm) == NULL ||
        strftime(dst, SCHEDULE_NAME_MAX, "auto-%Y-%m-%dT%H%MZ", &tm) == 0)
        str_copy(dst, SCHEDULE_NAME_MAX, "auto");
}

/* Of the snapshots that were taken by themselves. */
struct taken {
    const struct map_snapshot *oldest; /* by number: clocks may have been wrong */
    uint32_t count;
    bool is_due;
    uint64_t since_ms;
    char name[SCHEDULE_NAME_MAX]; /* of this time; empty: the image is not ours to look after */
};

static void taken_begin(struct taken *t, const struct map *m, const struct map_note *n,
                        uint32_t node, uint64_t wall_ms)
{
    const struct map_image *image = n->every_s != 0 ? map_image(m, n->id) : NULL;

    if (image == NULL || map_trashed(m, image->id) != NULL)
        return;
    if (node != ANY_NODE && (!map_pool_is_led_by(m, image->pool, node) || image->pending != 0))
        return;
    t->is_due = true;
    t->since_ms = wall_ms - wall_ms % (n->every_s * UINT64_C(1000));
    schedule_name(t->since_ms, t->name);
}

/* A copy of an image may have come with a snapshot of the name that is due. */
static void taken_add(struct taken *t, const struct map_snapshot *s, uint64_t wall_ms)
{
    if (strcmp(s->name, t->name) == 0 ||
        (s->is_scheduled && s->made_ms >= t->since_ms && s->made_ms <= wall_ms))
        t->is_due = false;
    t->count += s->is_scheduled;
    if (s->is_scheduled && (t->oldest == NULL || s->id < t->oldest->id))
        t->oldest = s;
}

/* One for each note. The caller frees them. */
static struct taken *taken_of_all(const struct map *m, uint32_t node, uint64_t wall_ms)
{
    struct taken *all = mem_zalloc((m->notes_count + 1) * sizeof(*all));
    bool is_any_ours = false;

    for (uint32_t i = 0; i < m->notes_count; i++) {
        taken_begin(&all[i], m, &m->notes[i], node, wall_ms);
        is_any_ours = is_any_ours || all[i].is_due;
    }
    for (uint32_t i = 0; i < m->snapshots_count && is_any_ours; i++) {
        const struct map_note *n = map_note(m, m->snapshots[i].image);
        if (n != NULL && all[n - m->notes].name[0] != '\0')
            taken_add(&all[n - m->notes], &m->snapshots[i], wall_ms);
    }
    return all;
}

bool *schedule_list_due(const struct map *m, uint64_t wall_ms)
{
    struct taken *all = taken_of_all(m, ANY_NODE, wall_ms);
    bool *is_due = mem_zalloc((m->notes_count + 1) * sizeof(*is_due));

    for (uint32_t i = 0; i < m->notes_count; i++)
        is_due[i] = all[i].is_due;
    free(all);
    return is_due;
}

static struct schedule_job job_of(const struct map_note *n, const struct taken *t)
{
    /* A conversion that lost the snapshot which it copies begins anew: it gets more time. */
    const uint64_t keep = n->copy != 0 ? 2 * (uint64_t)n->keep : n->keep;

    /* If one is due at every turn, none would ever go. */
    if (t->is_due && t->count <= keep + 1)
        return (struct schedule_job){.image = n->id, .since_ms = t->since_ms};
    return (struct schedule_job){.old = t->count > keep ? t->oldest->id : 0};
}

struct schedule_job schedule_next(const struct map *m, uint32_t node, uint64_t wall_ms,
                                  uint64_t last)
{
    struct taken *all = taken_of_all(m, node, wall_ms);
    struct schedule_job job = {0};
    uint32_t first = 0;

    while (first < m->notes_count && m->notes[first].id <= last)
        first++;
    for (uint32_t i = 0; i < m->notes_count && job.image == 0 && job.old == 0; i++) {
        const uint32_t at = (first + i) % m->notes_count;
        job = job_of(&m->notes[at], &all[at]);
    }
    free(all);
    return job;
}

static void schedule_end(struct schedule *s, int result)
{
    s->is_busy = false;
    s->is_early = result == 0;
    if (s->is_early)
        loop_timer_start(s->loop, &s->timer, loop_now(s->loop) + SCHEDULE_NEXT_MS * NS_PER_MS);
}

static void on_deleted(struct meta_call *call)
{
    schedule_end(container_of(call, struct schedule, call), call->result.code);
}

static void on_taken(struct client_snapshot *snapshot)
{
    struct schedule *s = container_of(snapshot, struct schedule, snapshot);

    schedule_end(s, snapshot->result);
    if (snapshot->result != 0)
        s->rest_ns = loop_now(s->loop) + SCHEDULE_REST_MS * NS_PER_MS;
    if (snapshot->result != 0 && snapshot->result != -EEXIST)
        log_warn("volume", "no snapshot %s of %s: %s. It is tried again", s->name, s->image,
                 snapshot->message);
}

static void schedule_delete(struct schedule *s, uint32_t snapshot)
{
    s->is_busy = true;
    s->call = (struct meta_call){
        .loop = s->loop,
        .command = {.kind = META_SNAPSHOT_DELETE, .snapshot_delete = {.snapshot = snapshot}},
        .deadline_ns = loop_now(s->loop) + SCHEDULE_TAKE_MS * NS_PER_MS,
        .done = on_deleted,
    };
    s->meta->submit(s->meta, &s->call);
}

static void schedule_take(struct schedule *s, const struct map *m, const struct map_image *image,
                          uint64_t since_ms)
{
    s->is_busy = true;
    s->last = image->id;
    map_subject(m, image, s->image);
    schedule_name(since_ms, s->name);
    s->snapshot = (struct client_snapshot){
        .name = s->name,
        .images = s->image,
        .deadline_ns = loop_now(s->loop) + SCHEDULE_TAKE_MS * NS_PER_MS,
        .is_scheduled = true,
        .done = on_taken,
    };
    client_snapshot_start(s->client, &s->snapshot);
}

static void schedule_on_timer(struct loop_timer *timer)
{
    struct schedule *s = container_of(timer, struct schedule, timer);
    const struct map *m = client_map_since_start(s->client);

    loop_timer_start(s->loop, &s->timer, loop_period_end(s->loop, SCHEDULE_LOOK_MS * NS_PER_MS));
    if (m == NULL || m->notes_count == 0 || s->is_busy ||
        map_config(m, SETTING_PAUSE_SCHEDULE) != 0)
        return;
    struct schedule_job job = schedule_next(m, s->node, loop_wall_ms(s->loop), s->last);
    const bool is_same = s->is_early && job.image == s->job.image && job.old == s->job.old;
    s->is_early = false;
    if (is_same) /* our map does not show yet what we have done */
        return;
    if (job.image != 0 && job.image <= s->last && loop_now(s->loop) < s->rest_ns)
        return;
    s->job = job;
    if (job.old != 0)
        schedule_delete(s, job.old);
    else if (job.image != 0)
        schedule_take(s, m, map_image(m, job.image), job.since_ms);
}

void schedule_open(struct schedule *s, struct loop *loop, struct client *client,
                   struct meta_access *meta, uint32_t node)
{
    s->loop = loop;
    s->client = client;
    s->meta = meta;
    s->node = node;
    loop_timer_init(&s->timer, schedule_on_timer);
    loop_timer_start(loop, &s->timer, loop_now(loop) + SCHEDULE_LOOK_MS * NS_PER_MS);
}
