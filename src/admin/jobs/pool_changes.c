/*
 * Lists changes of pools as background jobs: a min_size that is about to rise, or PGs that are
 * being split.
 */

#include "admin/jobs/job.h"

static void list_changes(const struct job_view *view, struct job_list *list)
{
    for (uint32_t i = 0; i < view->map->pools_count; i++) {
        const struct map_pool *p = &view->map->pools[i];
        const uint32_t target = map_pool_turn(p);
        if (p->min_size_wanted > p->min_size) {
            struct job rise = job_make(list, 2 * p->id, p->name);
            job_add(list, &rise, "min_size rises from %u to %u once all replicas exist",
                    p->min_size, p->min_size_wanted);
        }
        if (p->pg_count < target) {
            struct job split = job_make(list, 2 * p->id + 1, p->name);
            split.percent = (int)((p->pg_count - target / 2) * 100ull / (target / 2));
            job_add(list, &split, "%u of %u placement groups exist", p->pg_count, target);
        }
    }
}

const struct job_kind job_kind_pool = {
    .name = "pool",
    .title = "change of pool",
    .list = list_changes,
    .pause = "recovery",
    .cancel = {.why = "it follows from the pool's settings and size"},
};
