/*
 * The leader runs a worker process for each lane of each kind of job that has a worker
 * (admin/jobs/job.h): for one job at a time, again and again, until the job is over. The worker
 * itself records its progress and its obstacle in the cluster's state, so nothing is handed over when
 * another node leads.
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

/* It exists while the lane has jobs. */
struct job_lane {
    struct job_lane *next;
    const struct job_kind *kind;
    struct job_choice choice; /* of this step */
    uint32_t stuck_job;       /* its last worker was ended for making no progress; or 0 */
    struct runner runner;
};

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
    const struct runner_rest *rest = r->child.pid == 0 ? runner_rest_of(r, job->id) : NULL;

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

static bool wants_worker(const struct job *job)
{
    return job->needs_worker && (job->paused_ms == 0 || job->is_urgent || job->is_over);
}

static void consider(void *arg, const struct job *job)
{
    struct election *e = arg;

    if (!wants_worker(job) || job->lane != e->runner->lane)
        return;
    e->best.has_jobs = true;
    if (e->runner->child.pid != 0 && job->id != e->runner->subject)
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

static void add_lane(void *arg, const struct job *job)
{
    struct job_lane **lane = arg;

    if (!wants_worker(job))
        return;
    while (*lane != NULL && ((*lane)->kind != job->kind || (*lane)->runner.lane != job->lane))
        lane = &(*lane)->next;
    if (*lane != NULL)
        return;
    *lane = mem_zalloc(sizeof(**lane));
    (*lane)->kind = job->kind;
    (*lane)->runner.lane = job->lane;
    (*lane)->runner.stuck_s = job->kind->worker.stuck_s;
}

struct round {
    struct node *node;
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
            job_kind_visit(job_kinds[k], &view, add_lane, &n->lanes);
    }
    for (struct job_lane *lane = n->lanes; lane != NULL; lane = lane->next)
        lane->choice = view.map != NULL
                           ? node_job_choose(&lane->runner, lane->kind, &view, runner_now_s())
                           : (struct job_choice){0};
    return 0;
}

/* ---- The processes ---- */

static void start(const struct node *n, struct job_lane *lane)
{
    const struct job_worker *w = &lane->kind->worker;
    const struct job_choice *job = &lane->choice;
    const bool was_stuck = job->id == lane->stuck_job;
    const char *flag = was_stuck ? w->stuck_flag : w->flag;
    const char *const words[] = {"skerry", "--dir", n->conf.dir, "--admin", n->conf.admin,
                                 w->noun,  w->verb, job->name,   flag,      NULL};
    const int result = runner_start(&lane->runner, job->id, job->name, words);

    if (result == 0) {
        lane->stuck_job = was_stuck ? 0 : lane->stuck_job;
        return;
    }
    log_warn("node", "cannot start the %s %s: %s", lane->kind->title, job->name, strerror(-result));
    runner_rest(&lane->runner, w->failed_s);
}

static void reap(struct job_lane *lane)
{
    const struct job_kind *kind = lane->kind;
    struct runner *r = &lane->runner;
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

static void end_if_stuck(struct job_lane *lane)
{
    struct runner *r = &lane->runner;

    if (!runner_is_stuck(r, runner_now_s()))
        return;
    log_warn("node", "the %s %s has made no progress, so its worker is ended seconds=%u",
             lane->kind->title, r->name, r->stuck_s);
    lane->stuck_job = r->subject;
    runner_stop(r);
}

/* This also forgets the back-offs of its jobs. */
static void remove_lane(struct job_lane **link)
{
    struct job_lane *lane = *link;

    runner_stop(&lane->runner);
    *link = lane->next;
    free(lane);
}

bool node_jobs_step(struct node *n)
{
    struct round round = {.node = n};

    for (struct job_lane *lane = n->lanes; lane != NULL; lane = lane->next) {
        reap(lane);
        end_if_stuck(lane);
    }
    node_thread_call(&n->control, choose_on_control, &round);
    for (struct job_lane **link = &n->lanes, *lane; (lane = *link) != NULL;) {
        if (!lane->choice.has_jobs) {
            remove_lane(link);
            continue;
        }
        if (lane->choice.id == 0)
            runner_stop(&lane->runner);
        else if (lane->runner.child.pid == 0)
            start(n, lane);
        link = &lane->next;
    }
    return n->lanes != NULL || round.has_targets;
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
    while (n->lanes != NULL)
        remove_lane(&n->lanes);
}
