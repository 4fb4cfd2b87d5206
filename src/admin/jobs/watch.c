#include "admin/jobs/watch.h"

#include <stdlib.h>

#include "base/pool.h"
#include "base/text.h"

struct job_clock {
    uint64_t progress;
    uint64_t begun_ms, advanced_ms;
    uint64_t queue_ms; /* the longest since it advanced */
    uint32_t id;
    bool is_stalled;
    bool is_in_line; /* it has the worker of lane 0, or waits only for that */
};

/* One run builds a kind's next state from its last one, so finished jobs drop out. */
struct pass {
    const struct watched_kind *last;
    struct watched_kind next;
    uint64_t now_ms;
    uint32_t still_in_line; /* of last->in_line */
};

static int by_id(const void *a, const void *b)
{
    const struct job_clock *x = a, *y = b;

    return (x->id > y->id) - (x->id < y->id);
}

static const struct job_clock *clock_find(const struct watched_kind *k, uint32_t id)
{
    const struct job_clock key = {.id = id};

    return k->count > 0 ? bsearch(&key, k->clocks, k->count, sizeof(key), by_id) : NULL;
}

static struct job_clock *clock_append(struct watched_kind *k)
{
    if (k->count == k->capacity) {
        k->capacity = 2 * k->capacity + 8;
        k->clocks = mem_realloc(k->clocks, k->capacity * sizeof(*k->clocks));
    }
    return &k->clocks[k->count++];
}

static void clock_restart(struct job_clock *c, uint64_t at_ms)
{
    c->advanced_ms = at_ms;
    c->queue_ms = 0;
    c->is_stalled = false;
}

/* A stall lasts until there is progress, even if a retry asks for more patience. */
static const struct job_clock *clock_update(struct pass *p, const struct job *job)
{
    const struct job_clock *last = clock_find(p->last, job->id);
    struct job_clock *c = clock_append(&p->next);

    *c = last != NULL ? *last : (struct job_clock){.id = job->id, .begun_ms = p->now_ms};
    const bool has_advanced = last != NULL && last->progress != job->progress;
    if (has_advanced && job->needs_worker)
        p->next.worker_advanced_ms = p->now_ms;
    const bool is_in_line = job->needs_worker && job->obstacle == NULL && job->lane == 0;
    p->still_in_line += c->is_in_line && is_in_line;
    c->is_in_line = is_in_line;
    c->progress = job->progress;

    if (last == NULL || has_advanced || job->patience_ms == 0)
        clock_restart(c, p->now_ms);
    else if (is_in_line && p->last->worker_advanced_ms > c->advanced_ms)
        clock_restart(c, p->last->worker_advanced_ms);
    if (job->queue_ms > c->queue_ms)
        c->queue_ms = job->queue_ms;
    if (p->now_ms - c->advanced_ms > job->patience_ms + c->queue_ms)
        c->is_stalled = true;
    return c;
}

static void finding_add(struct job_finding *f, const struct job *job, const char *reason)
{
    if (f->count++ > 0)
        return;
    str_copy(f->name, sizeof(f->name), job->name);
    str_copy(f->reason, sizeof(f->reason), reason != NULL ? reason : "");
}

static void watch_job(void *arg, const struct job *job)
{
    struct pass *p = arg;

    if (job->is_over || job->is_idle)
        return;
    if (job->paused_ms != 0) {
        p->next.states[JOB_PAUSED]++;
        return;
    }
    const struct job_clock *c = clock_update(p, job);
    p->next.in_line += c->is_in_line;
    p->next.states[job_state(job, c->is_stalled)]++;
    if (c->is_stalled)
        finding_add(&p->next.stalled, job, job->obstacle);
    else if (job->behind_ms != 0 && p->now_ms - c->begun_ms > job->behind_ms)
        finding_add(&p->next.behind, job, job->text);
}

void job_watch_run(struct job_watch *w, const struct job_view *view, uint64_t now_ms)
{
    for (uint32_t k = 0; k < JOB_KINDS; k++) {
        struct watched_kind *kind = &w->kinds[k];
        struct pass p = {
            .last = kind, .next.worker_advanced_ms = kind->worker_advanced_ms, .now_ms = now_ms};
        job_kind_visit(job_kinds[k], view, watch_job, &p);
        if (p.still_in_line < kind->in_line) /* a short job ends before it records any progress */
            p.next.worker_advanced_ms = now_ms;
        if (p.next.count > 0)
            qsort(p.next.clocks, p.next.count, sizeof(*p.next.clocks), by_id);
        free(kind->clocks);
        *kind = p.next;
    }
}

void job_watch_clear(struct job_watch *w)
{
    for (uint32_t k = 0; k < JOB_KINDS; k++)
        free(w->kinds[k].clocks);
    *w = (struct job_watch){0};
}

bool job_watch_is_stalled(const struct job_watch *w, const struct job *job)
{
    for (uint32_t k = 0; w != NULL && k < JOB_KINDS; k++) {
        const struct job_clock *c =
            job_kinds[k] == job->kind ? clock_find(&w->kinds[k], job->id) : NULL;
        if (c != NULL)
            return c->is_stalled;
    }
    return false;
}
