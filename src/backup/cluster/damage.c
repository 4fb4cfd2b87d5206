/*
 * Records in the cluster's state the damage that a job has seen in a repository.
 *
 * A restore or a standby cannot write to the repository, because its claim would stop a running
 * backup. So it marks the point as *suspect* in the cluster's state.
 */

#include "backup/cluster/worker.h"

#include <stdlib.h>

#include "base/pool.h"
#include "meta/level.h"

/* Below META_LEVEL_EVIDENCE the state has only a flag, which is set by sending the whole list. */
static int flag_point(struct worker *w, uint64_t point, struct problem *p)
{
    const struct map_backup_target *t = map_backup_target(worker_map(w), w->job.target);
    uint32_t count;
    const struct map_backup_point *rows =
        map_backup_points_of(worker_map(w), w->job.target, &count);

    if (t == NULL || count == 0)
        return 0;
    struct meta_backup_listed *points = mem_zalloc(count * sizeof(*points));
    for (uint32_t i = 0; i < count; i++)
        points[i] = (struct meta_backup_listed){.run = (uint32_t)rows[i].id,
                                                .objects = rows[i].objects,
                                                .time_ms = rows[i].time_ms,
                                                .is_partial = rows[i].is_partial,
                                                .is_damaged = (uint32_t)rows[i].id == point};
    const struct meta_command list = {
        .kind = META_BACKUP_LIST,
        .backup_list = {WORKER_TURN(w), points, count, t->stored_bytes, t->is_foreign}};
    const int result = worker_command(w, list, p);
    free(points);
    return result;
}

void worker_record_damage(struct worker *w, uint64_t point, uint32_t object)
{
    const struct meta_command damage = {
        .kind = META_BACKUP_DAMAGE,
        .backup_damage = {WORKER_TURN(w), (uint32_t)point,
                          object != 0 ? object : MAP_BACKUP_SUSPECT_FILE}};
    struct problem ignored;

    if (worker_map(w)->level >= META_LEVEL_EVIDENCE)
        worker_command(w, damage, &ignored);
    else
        flag_point(w, point, &ignored);
}
