/*
 * The leader runs a worker process for each kind of job that has one (admin/jobs/job.h): for one job
 * at a time, again and again, until the job is over. The worker itself records its progress and its
 * obstacle in the cluster's state, so nothing is handed over when another node leads.
 */

#include "node/internal.h"

#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

#include "admin/jobs/job.h"
#include "base/log.h"
#include "base/pool.h"
#include "base/text.h"
#include "meta/map/map_backup.h"

enum { BACKOFF_S_URGENT = 8 }; /* at most */

/* ---- Which job ---- */

struct election {
    struct runner *runner;
    struct job_choice best;
    uint64_t due_s;
    bool is_urgent;
};

/* When the job may have its next run. 0: it has had none. */
static uint64_t due_s(struct runner *r, const struct job *job)
{
    const struct runner_rest *rest = r->pid == 0 ? runner_rest_of(r, job->id) : NULL;

    if (rest == NULL)
        return 0;
    if (job->is_urgent && rest->len_s > BACKOFF_S_URGENT)
        return rest->end_s - rest->len_s + BACKOFF_S_URGENT;
    return rest->end_s;
}

static bool goes_first(const struct election *e, const struct job *job, uint64_t due)
{
    if (job->is_urgent != e->is_urgent)
        return job->is_urgent;
    return due != e->due_s ? due < e->due_s : job->id < e->best.id;
}

static void consider(void *arg, const struct job *job)
{
    struct election *e = arg;

    if (!job->needs_worker || (job->paused_ms != 0 && !job->is_urgent && !job->is_over))
        return;
    e->best.has_jobs = true;
    if (e->runner->pid != 0 && job->id != e->runner->subject)
        return;
    const uint64_t due = due_s(e->runner, job);
    if (!goes_first(e, job, due))
        return;
    e->best.id = job->id;
    str_copy(e->best.name, sizeof(e->best.name), job->name);
    e->due_s = due;
    e->is_urgent = job->is_urgent;
}

struct job_choice node_job_choose(struct runner *r, const struct job_kind *kind,
                                  const struct job_view *view, uint64_t now_s)
{
    struct election e = {.runner = r, .due_s = UINT64_MAX};

    job_kind_visit(kind, view, consider, &e);
    if (e.due_s > now_s)
        e.best.id = 0;
    return e.best;
}

struct round {
    struct node *node;
    struct job_choice choices[JOB_KINDS];
    bool has_targets; /* then a job may become due at any time */
};

/* Main waits meanwhile. */
static int choose_on_control(void *arg)
{
    struct round *round = arg;
    struct node *n = round->node;
    const struct job_view view = {.map = runner_map_if_leading(n),
                                  .wall_ms = loop_wall_ms(n->control.loop)};

    round->has_targets = view.map != NULL && view.map->backup_targets_count > 0;
    for (uint32_t k = 0; view.map != NULL && k < JOB_KINDS; k++) {
        if (job_kinds[k]->worker.noun != NULL)
            round->choices[k] =
                node_job_choose(&n->runners[k], job_kinds[k], &view, runner_now_s());
    }
    return 0;
}

/* ---- The processes ---- */

static void start(const struct node *n, struct runner *r, const struct job_kind *kind,
                  const struct job_choice *job)
{
    const struct job_worker *w = &kind->worker;
    const char *const words[] = {"skerry", "--dir", n->conf.dir, "--admin", n->conf.admin,
                                 w->noun,  w->verb, job->name,   w->flag,   NULL};
    const int result = runner_start(r, job->id, job->name, words);

    if (result == 0)
        return;
    log_warn("node", "cannot start the %s %s: %s", kind->title, job->name, strerror(-result));
    runner_rest(r, w->failed_s);
}

static void reap(struct runner *r, const struct job_kind *kind)
{
    int code;

    if (!runner_has_ended(r, &code))
        return;
    if (code != 0 && code != problem_exit_code(PROBLEM_PARTIAL)) {
        log_warn("node", "the %s %s has failed, and will be tried again: see skerry jobs code=%d",
                 kind->title, r->name, code);
        runner_rest(r, kind->worker.failed_s);
    } else if (kind->worker.partial_s != 0) {
        runner_rest(r, kind->worker.partial_s);
    }
}

void node_jobs_open(struct node *n)
{
    n->runners = mem_zalloc(JOB_KINDS * sizeof(*n->runners));
}

bool node_jobs_step(struct node *n)
{
    struct round round = {.node = n};
    bool has_jobs = false;

    for (uint32_t k = 0; k < JOB_KINDS; k++)
        reap(&n->runners[k], job_kinds[k]);
    node_thread_call(&n->control, choose_on_control, &round);
    for (uint32_t k = 0; k < JOB_KINDS; k++) {
        const struct job_choice *choice = &round.choices[k];
        struct runner *r = &n->runners[k];
        if (choice->id == 0)
            runner_stop(r);
        else if (r->pid == 0)
            start(n, r, job_kinds[k], choice);
        if (!choice->has_jobs && r->subject != 0) /* forget the back-offs */
            memset(r, 0, sizeof(*r));
        has_jobs |= choice->has_jobs;
    }
    return has_jobs || round.has_targets;
}

/* Somebody waits for a new backup job, so main takes its next step at once: SIGHUP only ends its wait. */
void node_jobs_see_map(struct node *n, const struct map *m)
{
    uint32_t ordered = 0;

    for (uint32_t i = 0; i < m->backup_jobs_count; i++)
        ordered += m->backup_jobs[i].due_ms == MAP_BACKUP_DUE_NOW && !m->backup_jobs[i].is_running;
    if (ordered > n->backups_ordered)
        kill(getpid(), SIGHUP);
    n->backups_ordered = ordered;
}

void node_jobs_close(struct node *n)
{
    for (uint32_t k = 0; k < JOB_KINDS; k++)
        runner_stop(&n->runners[k]);
    free(n->runners);
    n->runners = NULL;
}
