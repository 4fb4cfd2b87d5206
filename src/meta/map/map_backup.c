#include "meta/map/map_backup.h"

#include <stdio.h>
#include <string.h>

#include "base/text.h"

const char *map_backup_kind_name(enum map_backup_job_kind kind)
{
    static const char *const names[MAP_BACKUP_KIND_LAST + 1] = {
        "", "open", "run", "verify", "restore", "follow", "promote", "demote", "prune", "forget"};

    return names[kind];
}

/* ---- Targets, jobs and points. There are few enough to scan. ---- */

const struct map_backup_target *map_backup_target(const struct map *m, uint32_t id)
{
    for (uint32_t i = 0; i < m->backup_targets_count; i++) {
        if (m->backup_targets[i].id == id)
            return &m->backup_targets[i];
    }
    return NULL;
}

const struct map_backup_target *map_backup_target_by_name(const struct map *m, const char *name)
{
    for (uint32_t i = 0; i < m->backup_targets_count; i++) {
        if (strcmp(m->backup_targets[i].name, name) == 0)
            return &m->backup_targets[i];
    }
    return NULL;
}

const struct map_backup_job *map_backup_job(const struct map *m, uint32_t id)
{
    for (uint32_t i = 0; i < m->backup_jobs_count; i++) {
        if (m->backup_jobs[i].id == id)
            return &m->backup_jobs[i];
    }
    return NULL;
}

const struct map_backup_job *map_backup_job_of(const struct map *m, uint32_t target,
                                               enum map_backup_job_kind kind, bool is_standing)
{
    for (uint32_t i = 0; i < m->backup_jobs_count; i++) {
        const struct map_backup_job *j = &m->backup_jobs[i];
        if (j->target == target && j->kind == kind && j->due_ms != 0 &&
            (j->every_s != 0) == is_standing)
            return j;
    }
    return NULL;
}

const struct map_backup_point *map_backup_points_of(const struct map *m, uint32_t target,
                                                    uint32_t *count)
{
    uint32_t first = 0;

    while (first < m->backup_points_count && m->backup_points[first].id >> 32 < target)
        first++;
    *count = 0;
    while (first + *count < m->backup_points_count &&
           m->backup_points[first + *count].id >> 32 == target)
        ++*count;
    return *count > 0 ? &m->backup_points[first] : NULL;
}

void map_backup_job_name(const struct map *m, const struct map_backup_job *j,
                         char dst[META_NAME_MAX])
{
    const struct map_backup_target *t = map_backup_target(m, j->target);

    snprintf(dst, META_NAME_MAX, "%s.%u", t != NULL ? t->name : "removed", j->id);
}

const struct map_backup_job *map_backup_job_by_name(const struct map *m, const char *name)
{
    const char *dot = strrchr(name, '.');
    uint64_t id;

    if (dot == NULL || !str_to_u64(dot + 1, &id) || id > UINT32_MAX)
        return NULL;
    return map_backup_job(m, (uint32_t)id);
}

uint64_t map_backup_job_lag_ms(const struct map_backup_job *j, uint64_t now_ms)
{
    const uint64_t since_ms = j->good_ms != 0 ? j->good_ms : j->made_ms;

    return now_ms > since_ms ? now_ms - since_ms : 0;
}

bool map_backup_job_is_late(const struct map_backup_job *j, uint64_t now_ms)
{
    return j->every_s != 0 &&
           (j->failures > 0 || map_backup_job_lag_ms(j, now_ms) > j->late_s * UINT64_C(1000));
}

/* ---- Snapshots ---- */

void map_backup_snapshot_name(uint32_t target, uint32_t run, char dst[META_NAME_MAX])
{
    snprintf(dst, META_NAME_MAX, MAP_BACKUP_SNAPSHOT_PREFIX "%u.%u", target, run);
}

bool map_backup_snapshot_parse(const char *name, uint32_t *target, uint32_t *run)
{
    const size_t prefix = strlen(MAP_BACKUP_SNAPSHOT_PREFIX);
    char numbers[24], *rest = numbers;
    uint64_t first, second;

    if (strncmp(name, MAP_BACKUP_SNAPSHOT_PREFIX, prefix) != 0 ||
        !str_copy(numbers, sizeof(numbers), name + prefix) ||
        !str_to_u64(strsep(&rest, "."), &first) || rest == NULL || !str_to_u64(rest, &second))
        return false;
    *target = (uint32_t)first;
    *run = (uint32_t)second;
    return first <= UINT32_MAX && second <= UINT32_MAX;
}

bool map_backup_snapshot_is_read(const struct map *m, const struct map_snapshot *t)
{
    uint32_t target, run;

    if (!map_backup_snapshot_parse(t->name, &target, &run))
        return false;
    for (uint32_t i = 0; i < m->backup_jobs_count; i++) {
        if (m->backup_jobs[i].target == target && m->backup_jobs[i].is_running)
            return true;
    }
    return false;
}

/* ---- Copies ---- */

void map_backup_copy_name(uint32_t job, const char *key, char dst[META_NAME_MAX])
{
    snprintf(dst, META_NAME_MAX, MAP_BACKUP_COPY_PREFIX "%u.%s", job, key);
}

bool map_image_is_backup_copy(const struct map_image *i)
{
    return strncmp(i->name, MAP_BACKUP_COPY_PREFIX, strlen(MAP_BACKUP_COPY_PREFIX)) == 0;
}

const struct map_image *map_backup_copy(const struct map *m, uint32_t job, const char *key)
{
    char name[META_NAME_MAX];

    map_backup_copy_name(job, key, name);
    const uint32_t place = map_name_place(m, name);
    const struct map_image *i =
        place < m->images_count ? map_image(m, m->images_by_name[place]) : NULL;
    return i != NULL && strcmp(i->name, name) == 0 ? i : NULL;
}

const uint64_t *map_backup_copies_of(const struct map *m, uint32_t job, uint32_t *count)
{
    char first[META_NAME_MAX], end[META_NAME_MAX];

    map_backup_copy_name(job, "", first);
    map_backup_copy_name(job, "~", end);
    const uint32_t place = map_name_place(m, first);
    *count = map_name_place(m, end) - place;
    return *count > 0 ? &m->images_by_name[place] : NULL;
}
