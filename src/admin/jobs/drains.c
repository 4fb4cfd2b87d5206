/* Lists each disk and node that is being drained as a background job. Recovery moves their data. */

#include "admin/jobs/job.h"

#include <stdio.h>
#include <stdlib.h>

#include "admin/api/storage/drain.h"
#include "base/pool.h"
#include "base/plural.h"

static void count_osd(const struct map *m, uint32_t osd, uint32_t *counts)
{
    const struct map_osd *o = map_osd(m, osd);

    if (o != NULL)
        counts[o - m->osds]++;
}

/* For each OSD of the map, how many PGs need it. The caller frees the array. */
static uint32_t *count_needed(const struct map *m)
{
    uint32_t *counts = mem_zalloc((m->osds_count + (size_t)1) * sizeof(*counts));

    for (uint32_t i = 0; i < m->pgs_count; i++) {
        const struct map_pg *pg = &m->pgs[i];
        const struct map_pool *pool = map_pool(m, (uint32_t)(pg->id >> 32));
        for (uint32_t k = 0; k < pg->set_count; k++)
            count_osd(m, pg->set[k], counts);
        for (uint32_t k = 0; k < pg->target_count; k++) {
            if (!map_pg_has(pg, pg->target[k]))
                count_osd(m, pg->target[k], counts);
        }
        for (uint32_t k = 0; pool != NULL && k < pg->stale_count; k++) {
            const uint32_t osd = pg->stale[k].osd;
            if (!map_pg_has(pg, osd) && !map_pg_is_target(pg, osd) && map_pg_needs(pg, pool, osd))
                count_osd(m, osd, counts);
        }
    }
    return counts;
}

/* `id` is a node's or an OSD's, as the kind says. The first drain computes `*counts`. */
static void add_drain(const struct job_view *view, struct job_list *list, uint32_t id,
                      const char *name, uint32_t **counts)
{
    const struct map *m = view->map;
    const bool is_node = list->kind == &job_kind_drain_node;
    bool *leaving = mem_zalloc((m->osds_count + 1) * sizeof(*leaving));
    struct job job = job_make(list, id, name);
    struct drain_block block;
    uint32_t needed = 0;

    if (*counts == NULL)
        *counts = count_needed(m);
    for (uint32_t i = 0; i < m->osds_count; i++) {
        leaving[i] = (is_node ? m->osds[i].node : m->osds[i].id) == id;
        needed += leaving[i] ? (*counts)[i] : 0;
    }
    if (needed > 0) {
        job.obstacle = drain_is_blocked(m, &view->room, leaving, &block) ? block.why : NULL;
        job_add(list, &job, "moving its data to other %s: %u %s to go", is_node ? "nodes" : "disks",
                COUNTED(needed, "placement group"));
    }
    free(leaving);
}

static void list_osds(const struct job_view *view, struct job_list *list)
{
    uint32_t *counts = NULL;
    char name[24];

    for (uint32_t i = 0; i < view->map->osds_count; i++) {
        const struct map_osd *o = &view->map->osds[i];
        if (o->held_back != MAP_OSD_OUT)
            continue;
        snprintf(name, sizeof(name), "osd.%u", o->id);
        add_drain(view, list, o->id, name, &counts);
    }
    free(counts);
}

static void list_nodes(const struct job_view *view, struct job_list *list)
{
    uint32_t *counts = NULL;

    for (uint32_t i = 0; i < view->map->nodes_count; i++) {
        const struct map_node *n = &view->map->nodes[i];
        if (n->leaving)
            add_drain(view, list, n->id, n->name, &counts);
    }
    free(counts);
}

static const char cancelled[] = "{} is no longer being drained, and gets its share of data again.";

const struct job_kind job_kind_drain_osd = {
    .name = "drain_osd",
    .title = "drain of",
    .list = list_osds,
    .pause = "recovery",
    .cancel = {.route = "PATCH osds/{name}", .body = "{\"share_percent\": 100}", .done = cancelled},
};

const struct job_kind job_kind_drain_node = {
    .name = "drain_node",
    .title = "drain of",
    .list = list_nodes,
    .pause = "recovery",
    .cancel = {.route = "PATCH nodes/{name}", .body = "{\"leaving\": false}", .done = cancelled},
};
