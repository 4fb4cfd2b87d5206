/*
 * Lists the jobs of backup targets (meta/map/map_backup.h) as background jobs. Each target has one
 * worker process for each kind of job. So a target that hangs holds up no other, a long backup holds
 * up neither a restore nor a standby, and only one process at a time writes to a repository.
 */

#include "admin/jobs/job.h"

#include <stdio.h>

#include "base/text.h"
#include "meta/map/map_backup.h"

enum {
    RETRY_S = 30,
    STUCK_S = 10 * 60,            /* longer than any deadline of a call to the target */
    PATIENCE_MS = 30 * 60 * 1000, /* pruning and verifying may move few bytes for long */
};

static const struct {
    const struct job_kind *kind;
    const char *doing; /* stands before the target's name */
} kinds[MAP_BACKUP_KIND_LAST + 1] = {
    [MAP_BACKUP_OPEN] = {&job_kind_backup_list, "listing the restore points of"},
    [MAP_BACKUP_RUN] = {&job_kind_backup, "backing up to"},
    [MAP_BACKUP_VERIFY] = {&job_kind_backup, "verifying"},
    [MAP_BACKUP_DEMOTE] = {&job_kind_backup, "writing the final restore point to"},
    [MAP_BACKUP_PRUNE] = {&job_kind_backup, "pruning"},
    [MAP_BACKUP_FORGET] = {&job_kind_backup, "deleting a restore point of"},
    [MAP_BACKUP_RESTORE] = {&job_kind_restore, "restoring from"},
    [MAP_BACKUP_FOLLOW] = {&job_kind_standby, "following"},
    [MAP_BACKUP_PROMOTE] = {&job_kind_standby, "promoting the standby of"},
};

/* A clock that was far ahead must not put a job off for good. */
static bool is_due(const struct map_backup_job *j, uint64_t now_ms)
{
    const uint64_t longest_ms = (j->every_s > 3600 ? j->every_s : 3600) * UINT64_C(2000);

    return j->is_running || j->due_ms <= now_ms || j->due_ms - now_ms > longest_ms;
}

static void add(const struct job_view *view, struct job_list *list, const struct map_backup_job *j)
{
    const struct map_backup_target *t = map_backup_target(view->map, j->target);
    char name[META_NAME_MAX], size[32], moved[48] = "";

    map_backup_job_name(view->map, j, name);
    /* With an id other than its follower's, it gets a new worker. No job has a target's number. */
    struct job job = job_make(list, j->kind == MAP_BACKUP_PROMOTE ? j->target : j->id, name);
    job.lane = j->target;
    job.needs_worker = is_due(j, view->wall_ms);
    job.is_queued = job.needs_worker && !j->is_running;
    job.obstacle = j->failures > 0 && !j->is_running ? j->message : NULL;
    if (j->is_running) {
        job.percent = j->percent;
        job.progress = j->bytes + j->percent + j->good_ms;
        job.patience_ms = PATIENCE_MS;
        size_to_str(j->bytes, size, sizeof(size));
        snprintf(moved, sizeof(moved), ": %s so far", size);
    }
    if (job.needs_worker || job.obstacle != NULL)
        job_add(list, &job, "%s %s%s", kinds[j->kind].doing, t != NULL ? t->name : "", moved);
}

static void list_backups(const struct job_view *view, struct job_list *list)
{
    for (uint32_t i = 0; i < view->map->backup_jobs_count; i++) {
        const struct map_backup_job *j = &view->map->backup_jobs[i];
        if (j->due_ms != 0 && kinds[j->kind].kind == list->kind)
            add(view, list, j);
    }
}

#define WORKER            \
    .list = list_backups, \
    .worker = {"backup", "work", .failed_s = RETRY_S, .stuck_s = STUCK_S, .stuck_flag = "--stuck"}
#define CANCEL(text) .cancel = {.route = "DELETE backup-jobs/{name}", .done = (text)}

const struct job_kind job_kind_backup = {
    .name = "backup",
    .title = "backup job",
    WORKER,
    .pause = "backup",
    .paused_text = "backups are neither taken nor verified",
    CANCEL("The job {} is cancelled. Earlier restore points are not affected."),
};

const struct job_kind job_kind_backup_list = {
    .name = "backup_list",
    .title = "backup job",
    WORKER,
    CANCEL("The job {} is cancelled."),
};

const struct job_kind job_kind_restore = {
    .name = "restore",
    .title = "restore",
    WORKER,
    .pause = "restore",
    .paused_text = "nothing is restored",
    CANCEL("The restore {} is cancelled, and its incomplete images and volumes are deleted."),
};

const struct job_kind job_kind_standby = {
    .name = "standby",
    .title = "standby",
    WORKER,
    .cancel = {.why = "a standby follows until it is promoted",
               .action = "use skerry standby promote, or skerry backup target remove --yes"},
};
