/*
 * Records in the cluster's state the damage that a job has seen in a repository.
 *
 * A restore or a standby cannot write to the repository, because its claim would stop a running
 * backup. So it marks the point as *suspect* in the cluster's state. The next run *reviews*
 * the report: it verifies the packs in question, and saves the result in the repository. There,
 * damaged packs make it upload their chunks again.
 */

#include "backup/cluster/worker.h"

#include <stdlib.h>

#include "backup/repo/verify.h"
#include "base/pool.h"

bool damage_affects(const struct backup_retained *point)
{
    return point->is_damaged || body_flag(point->summary, "differs");
}

/* ---- Reporting ---- */

void worker_record_damage(struct worker *w, uint64_t point, uint32_t object)
{
    const struct meta_command damage = {
        .kind = META_BACKUP_DAMAGE,
        .backup_damage = {WORKER_TURN(w), (uint32_t)point,
                          object != 0 ? object : MAP_BACKUP_SUSPECT_FILE}};
    struct problem ignored;

    worker_command(w, damage, &ignored);
}

/* ---- Reviewing ---- */

/* The target's points, in new memory that outlasts the map. */
static struct map_backup_point *copy_points(const struct worker *w, uint32_t *count)
{
    const struct map_backup_point *rows = map_backup_points_of(worker_map(w), w->job.target, count);
    struct map_backup_point *copy = mem_zalloc((*count + 1) * sizeof(*copy));

    for (uint32_t i = 0; i < *count; i++)
        copy[i] = rows[i];
    return copy;
}

static int clear_suspects(struct worker *w, const struct map_backup_point *rows, uint32_t count,
                          struct problem *p)
{
    for (uint32_t i = 0; i < count; i++) {
        const struct meta_command reviewed = {
            .kind = META_BACKUP_DAMAGE,
            .backup_damage = {WORKER_TURN(w), (uint32_t)rows[i].id, rows[i].suspect, true}};
        if (rows[i].suspect != 0 && worker_command(w, reviewed, p) < 0)
            return -1;
    }
    return 0;
}

int damage_clear_suspects(struct worker *w, struct problem *p)
{
    uint32_t count;
    struct map_backup_point *rows = copy_points(w, &count);
    const int result = clear_suspects(w, rows, count, p);

    free(rows);
    return result;
}

int damage_save(struct backup_run *run, struct problem *p)
{
    return backup_run_checkpoint(run, p) == 0 || backup_error_is(p, BACKUP_FULL) ||
                   backup_error_is(p, BACKUP_REFUSED)
               ? 0
               : -1;
}

/* What has to be verified for this row: as map_backup_point.suspect. A flag that the repository
 * does not share was set without a report, or its checkpoint was lost. */
static uint32_t doubt_about(const struct map_backup_point *row, const struct backup_points *list)
{
    for (size_t i = 0; i < list->count; i++) {
        if (list->points[i].run != (uint32_t)row->id)
            continue;
        if (row->suspect != 0)
            return row->suspect;
        return row->is_damaged && !damage_affects(&list->points[i]) ? MAP_BACKUP_SUSPECT_ALL : 0;
    }
    return 0;
}

/* Returns 1 if it has verified anything. Points share most packs, so several that are wholly in
 * doubt are verified together. */
static int verify_doubts(struct worker *w, struct backup_run *run,
                         const struct map_backup_point *rows, uint32_t count, struct problem *p)
{
    const struct backup_points *list = backup_run_retained(run);
    struct backup_verified done;
    uint32_t whole_count = 0;
    int result = 0;

    for (uint32_t i = 0; i < count; i++)
        whole_count += doubt_about(&rows[i], list) == MAP_BACKUP_SUSPECT_ALL;
    if (whole_count > 1)
        return backup_verify(w->repo, &(struct backup_verify_config){.run = run}, &done, p) < 0 ? -1
                                                                                                : 1;
    for (uint32_t i = 0; i < count && result >= 0; i++) {
        const uint32_t doubt = doubt_about(&rows[i], list);
        const struct backup_verify_config config = {.point = (uint32_t)rows[i].id,
                                                    .object =
                                                        doubt != MAP_BACKUP_SUSPECT_ALL ? doubt : 0,
                                                    .run = run};
        if (doubt != 0)
            result = backup_verify(w->repo, &config, &done, p) < 0 ? -1 : 1;
    }
    return result;
}

int damage_review(struct worker *w, struct backup_run *run, struct problem *p)
{
    uint32_t count;
    struct map_backup_point *rows = copy_points(w, &count);
    const int verified = backup_run_has_claim(run) ? verify_doubts(w, run, rows, count, p) : 0;
    const bool has_failed =
        verified < 0 ||
        (verified > 0 && (damage_save(run, p) < 0 || clear_suspects(w, rows, count, p) < 0));

    free(rows);
    return has_failed ? -1 : worker_record_points(w, backup_run_retained(run), verified > 0, p);
}
