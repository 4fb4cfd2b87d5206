#include "admin/metrics/metrics_cluster.h"

#include <stdlib.h>
#include <string.h>

#include "admin/jobs/watch.h"
#include "base/pool.h"
#include "meta/map/map_backup.h"

#define OF(member) METRIC_OF(struct status_report, member)

static const struct metric_field fields[] = {
    {"cluster_health", METRIC_GAUGE, OF(health), .help = "0: ok, 1: warning, 2: error."},
    {"cluster_writable", METRIC_GAUGE, OF(writable),
     .help = "1 if clients can write to all placement groups."},
    {"cluster_survives", METRIC_GAUGE, OF(survives),
     .help = "1 if all placement groups would stay writable after losing any one node or failure "
             "domain of their pool."},
    {"cluster_nodes", METRIC_GAUGE, OF(nodes), .help = "Nodes in the cluster."},
    {"cluster_up_nodes", METRIC_GAUGE, OF(nodes_up), .help = "Nodes that are up."},
    {"cluster_osds", METRIC_GAUGE, OF(osds), .help = "OSDs in the cluster."},
    {"cluster_up_osds", METRIC_GAUGE, OF(osds_up), .help = "OSDs that are up."},
    {"cluster_voters", METRIC_GAUGE, OF(voters), .help = "Nodes that vote in Raft."},
    {"cluster_up_voters", METRIC_GAUGE, OF(voters_up),
     .help = "Voters that are up and can persist changes."},
    {"cluster_images", METRIC_GAUGE, OF(images), .help = "Images (block devices)."},
    {"cluster_volumes", METRIC_GAUGE, OF(volumes),
     .help = "Volumes, including those that hold buckets."},
    {"cluster_size_bytes", METRIC_GAUGE, OF(size_bytes), .help = "Raw capacity of all OSDs."},
};

const struct metric_table cluster_metrics = {
    "The cluster, as this node sees it (nearly the same on every node)", NULL,
    sizeof(struct status_report), fields, COUNT_OF(fields)};

struct check_figures {
    uint32_t count;
};

static const struct metric_field check_fields[] = {
    {"cluster_health_check", METRIC_GAUGE, METRIC_OF(struct check_figures, count),
     .help = "Above 0 while this health code is active and not muted. Disk space and disk state "
             "codes have their own metrics instead."},
};

const struct metric_table check_metrics = {"Health checks, as this node sees them", "code",
                                           sizeof(struct check_figures), check_fields,
                                           COUNT_OF(check_fields)};

/* The control loop, which answers for these metrics, does not wait for the disks. */
static bool needs_disks(const char *code)
{
    static const char *const codes[] = {"FULL",        "NEARFULL",     "POOL_QUOTA",
                                        "DRAIN_STUCK", "DISK_REFUSED", "OSD_SLOW"};

    for (size_t i = 0; i < COUNT_OF(codes); i++) {
        if (strcmp(code, codes[i]) == 0)
            return true;
    }
    return false;
}

static void metrics_checks(struct list *rows, struct status_report *report)
{
    for (const struct health_code *code = health_codes; code->name != NULL; code++) {
        const struct status_check *c = status_find(report, code->name);
        const struct check_figures f = {c != NULL && c->muted_until_ms == 0 ? c->count : 0};
        if (!needs_disks(code->name))
            metric_row_label(metric_row_add(rows, &check_metrics, &f), "code", code->name);
    }
}

struct pgs_figures {
    uint32_t counts[STATUS_PG_LAST + 1];
};

#define PGS(state, name)                                                       \
    "cluster_pgs", METRIC_GAUGE, METRIC_OF(struct pgs_figures, counts[state]), \
        .label = "pg_state", .value = name

static const struct metric_field pgs_fields[] = {
    {PGS(STATUS_PG_WHOLE, "whole"),
     .help = "Placement groups by state. whole: fully redundant; misplaced: two replicas or "
             "shards share a failure domain; degraded: a replica is missing or rebuilding; "
             "activating: no primary yet; blocked: too few replicas are up."},
    {PGS(STATUS_PG_MISPLACED, "misplaced")},
    {PGS(STATUS_PG_DEGRADED, "degraded")},
    {PGS(STATUS_PG_ACTIVATING, "activating")},
    {PGS(STATUS_PG_BLOCKED, "blocked")},
};

const struct metric_table pgs_metrics = {"Placement groups, as this node sees them", "pool",
                                         sizeof(struct pgs_figures), pgs_fields,
                                         COUNT_OF(pgs_fields)};

static void metrics_pgs(struct list *rows, const struct map *m)
{
    struct pgs_figures *pools = mem_zalloc((m->pools_count + 1) * sizeof(*pools));

    for (uint32_t i = 0; i < m->pgs_count; i++) {
        const struct map_pool *pool = map_pool(m, (uint32_t)(m->pgs[i].id >> 32));
        if (pool != NULL)
            pools[pool - m->pools].counts[status_of_pg(m, pool, &m->pgs[i])]++;
    }
    for (uint32_t i = 0; i < m->pools_count; i++)
        metric_row_label(metric_row_add(rows, &pgs_metrics, &pools[i]), "pool", m->pools[i].name);
    free(pools);
}

struct jobs_figures {
    uint32_t counts[JOB_STATES];
};

#define JOBS(state, name)                                                        \
    "cluster_jobs", METRIC_GAUGE, METRIC_OF(struct jobs_figures, counts[state]), \
        .label = "job_state", .value = name

static const struct metric_field jobs_fields[] = {
    {JOBS(JOB_RUNNING, "running"),
     .help = "Background jobs by state, as in `skerry jobs`. Lifecycle passes are not counted."},
    {JOBS(JOB_QUEUED, "queued")},
    {JOBS(JOB_HELD_UP, "held_up")},
    {JOBS(JOB_STALLED, "stalled")},
    {JOBS(JOB_PAUSED, "paused")},
};

const struct metric_table jobs_metrics = {"Background jobs, as this node sees them", "kind",
                                          sizeof(struct jobs_figures), jobs_fields,
                                          COUNT_OF(jobs_fields)};

static void metrics_jobs(struct list *rows, const struct job_watch *w)
{
    struct jobs_figures f;

    for (uint32_t k = 0; k < JOB_KINDS; k++) {
        memcpy(f.counts, w->kinds[k].states, sizeof(f.counts));
        metric_row_label(metric_row_add(rows, &jobs_metrics, &f), "kind", job_kinds[k]->name);
    }
}

struct backup_figures {
    uint64_t stored_bytes, age_s, lag_s;
    uint32_t points, damaged;
};

#undef OF
#define OF(member) METRIC_OF(struct backup_figures, member)

static const struct metric_field backup_fields[] = {
    {"cluster_backup_points", METRIC_GAUGE, OF(points), .help = "Restore points."},
    {"cluster_backup_damaged_points", METRIC_GAUGE, OF(damaged),
     .help = "Restore points that are known to be damaged."},
    {"cluster_backup_stored_bytes", METRIC_GAUGE, OF(stored_bytes),
     .help = "Space that the restore points take on the target."},
    {"cluster_backup_age_seconds", METRIC_GAUGE, OF(age_s),
     .help = "Time since the last whole scheduled backup began, or since the schedule was made; 0 "
             "without a schedule."},
    {"cluster_standby_lag_seconds", METRIC_GAUGE, OF(lag_s),
     .help = "Age of the data that a promotion would publish; 0 unless this is a standby."},
};

const struct metric_table backup_metrics = {"Backup targets, as this node sees them", "target",
                                            sizeof(struct backup_figures), backup_fields,
                                            COUNT_OF(backup_fields)};

static uint64_t standing_lag_s(const struct status_input *in, uint32_t target,
                               enum map_backup_job_kind kind)
{
    const struct map_backup_job *j = map_backup_job_of(in->map, target, kind, true);

    return j != NULL ? map_backup_job_lag_ms(j, in->now_ms) / 1000 : 0;
}

static void metrics_backups(struct list *rows, const struct status_input *in)
{
    for (uint32_t i = 0; i < in->map->backup_targets_count; i++) {
        const struct map_backup_target *t = &in->map->backup_targets[i];
        struct backup_figures f = {.stored_bytes = t->stored_bytes,
                                   .age_s = standing_lag_s(in, t->id, MAP_BACKUP_RUN),
                                   .lag_s = standing_lag_s(in, t->id, MAP_BACKUP_FOLLOW)};
        const struct map_backup_point *points = map_backup_points_of(in->map, t->id, &f.points);
        for (uint32_t k = 0; k < f.points; k++)
            f.damaged += points[k].is_damaged;
        metric_row_label(metric_row_add(rows, &backup_metrics, &f), "target", t->name);
    }
}

#undef OF
#define OF(member) METRIC_OF(struct room_of_pool, member)

static const struct metric_field room_fields[] = {
    {"cluster_pool_size_bytes", METRIC_GAUGE, OF(total), .help = "Usable capacity of the pool."},
    {"cluster_pool_free_bytes", METRIC_GAUGE, OF(usable),
     .help = "Usable free space; at 0, clients get \"no space left on device\"."},
    {"cluster_pool_freeing_bytes", METRIC_GAUGE, OF(freeing),
     .help = "Usable space still to be reclaimed from deleted images."},
    {"cluster_pool_stored_bytes", METRIC_GAUGE, OF(stored),
     .help = "Data stored, before replication."},
    {"cluster_pool_used_bytes", METRIC_GAUGE, OF(used),
     .help = "Raw space used on the disks that are up."},
};

const struct metric_table room_metrics = {"Capacity, as this node sees it", "pool",
                                          sizeof(struct room_of_pool), room_fields,
                                          COUNT_OF(room_fields)};

void metrics_room(struct list *rows, const struct room_table *t, const struct map *m)
{
    struct room_of_pool room;

    for (uint32_t i = 0; i < m->pools_count; i++) {
        if (room_of_pool(t, m, m->pools[i].id, &room))
            metric_row_label(metric_row_add(rows, &room_metrics, &room), "pool", m->pools[i].name);
    }
}

void metrics_cluster(struct list *rows, const struct status_input *in)
{
    struct status_report report;

    status_make(in, &report);
    metric_row_add(rows, &cluster_metrics, &report);
    metrics_checks(rows, &report);
    metrics_pgs(rows, in->map);
    metrics_backups(rows, in);
    if (in->jobs != NULL)
        metrics_jobs(rows, in->jobs);
}
