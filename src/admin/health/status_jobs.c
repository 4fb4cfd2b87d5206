/*
 * Health checks for background jobs (admin/jobs/) that are paused, held up, stalled, or falling
 * behind.
 */

#include <stdio.h>

#include "admin/health/status.h"
#include "admin/jobs/watch.h"
#include "base/text.h"

void status_check_pauses(const struct status_input *in, struct status_report *r)
{
    char paused[STATUS_LIST_MAX] = "", text[96], time[32];
    const char *name = "";
    uint32_t count = 0;

    for (uint32_t k = 0; k < JOB_KINDS; k++) {
        const uint64_t since_ms = job_kind_paused_ms(job_kinds[k], in->map);
        if (since_ms == 0 || !job_kind_owns_pause(job_kinds[k]))
            continue;
        name = job_kinds[k]->name;
        ms_to_str(in->now_ms > since_ms ? in->now_ms - since_ms : 0, time, sizeof(time));
        snprintf(text, sizeof(text), "%s for %s", name, time);
        status_list(paused, text);
        count++;
    }
    if (count == 0)
        return;
    struct status_check *c = status_add(r, "PAUSED", STATUS_WARN);
    c->count = count;
    snprintf(c->message, sizeof(c->message), "paused: %s", paused);
    snprintf(c->action, sizeof(c->action), "run skerry jobs resume %s%s", name, status_likewise(c));
}

/* The jobs that one check names. */
struct summary {
    const struct job_finding *explained; /* the first that has a reason */
    uint32_t count;
    char names[STATUS_LIST_MAX];
};

static void summary_report(const struct summary *s, const char *code, const char *what,
                           const char *action, struct status_report *r)
{
    if (s->count == 0)
        return;
    struct status_check *c = status_add(r, code, STATUS_WARN);
    c->count = s->count;
    snprintf(c->message, sizeof(c->message), "%.70s: %s", what, s->names);
    if (s->explained != NULL)
        snprintf(c->action, sizeof(c->action), "see skerry health explain %.20s; %.60s: %.140s",
                 code, s->explained->name, s->explained->reason);
    else
        str_copy(c->action, sizeof(c->action), action);
}

static void summary_add_held_up(void *arg, const struct job *job)
{
    struct summary *s = arg;

    if (job_state(job, false) != JOB_HELD_UP)
        return;
    status_list(s->names, job->name);
    s->count++;
}

void status_check_held_up_jobs(const struct map *m, struct status_report *r)
{
    for (uint32_t k = 0; k < JOB_KINDS; k++) {
        const struct job_kind *kind = job_kinds[k];
        struct summary s = {0};
        if (kind->held_up_code == NULL)
            continue;
        job_kind_visit(kind, &(struct job_view){.map = m}, summary_add_held_up, &s);
        summary_report(&s, kind->held_up_code, kind->held_up_text, "see why with skerry jobs", r);
    }
}

static void summary_add_finding(struct summary *s, const struct job_kind *kind,
                                const struct job_finding *f)
{
    char text[STATUS_TEXT_MAX], more[32] = "";

    if (f->count == 0)
        return;
    if (f->count > 1)
        snprintf(more, sizeof(more), " and %u more", f->count - 1);
    snprintf(text, sizeof(text), "%.30s %.120s%s", kind->title, f->name, more);
    status_list(s->names, text);
    s->count += f->count;
    if (s->explained == NULL && f->reason[0] != '\0')
        s->explained = f;
}

void status_check_watched_jobs(const struct job_watch *w, struct status_report *r)
{
    struct summary stalled = {0}, behind = {0};

    for (uint32_t k = 0; k < JOB_KINDS; k++) {
        summary_add_finding(&stalled, job_kinds[k], &w->kinds[k].stalled);
        summary_add_finding(&behind, job_kinds[k], &w->kinds[k].behind);
    }
    summary_report(&stalled, "JOB_STALLED", "background jobs are making no progress",
                   "resolve any other check first; then see skerry jobs, and skerry health explain "
                   "JOB_STALLED",
                   r);
    summary_report(&behind, "JOB_BEHIND", "background jobs are falling behind their schedule",
                   "see skerry jobs", r);
}
