/*
 * Which checks only follow from a node being down, so that they can be shown as one problem.
 * A check that has any other cause, or needs its own remedy, stays a problem of its own. So does every error.
 */

#include <stdlib.h>

#include "admin/health/status.h"
#include "base/pool.h"
#include "meta/recovery_key.h"

/* `is_on_down_node` has an entry for each OSD of the map. */
static bool has_osd(const struct map *m, const bool *is_on_down_node, uint32_t id)
{
    const struct map_osd *o = map_osd(m, id);

    return o != NULL && is_on_down_node[o - m->osds];
}

static bool explains_osds(const struct map *m, const bool *is_on_down_node)
{
    for (uint32_t i = 0; i < m->osds_count; i++) {
        const struct map_osd *o = &m->osds[i];
        if (o->life == RECOVERY_LIFE_AWAITED) /* its host has to join, not to start */
            return false;
        if (o->incarnation != 0 && !o->up && !o->failed && !is_on_down_node[i])
            return false;
    }
    return true;
}

static bool explains_pg(const struct map *m, const bool *is_on_down_node, const struct map_pg *g)
{
    bool is_affected = false;

    for (uint32_t i = 0; i < g->set_count; i++)
        is_affected |= has_osd(m, is_on_down_node, g->set[i]);
    for (uint32_t i = 0; i < g->target_count; i++)
        is_affected |= has_osd(m, is_on_down_node, g->target[i]);
    for (uint32_t i = 0; i < g->stale_count; i++)
        is_affected |= has_osd(m, is_on_down_node, g->stale[i].osd);
    return is_affected;
}

static bool explains_degraded_pgs(const struct map *m, const bool *is_on_down_node)
{
    for (uint32_t i = 0; i < m->pgs_count; i++) {
        const struct map_pg *g = &m->pgs[i];
        const struct map_pool *pool = map_pool(m, (uint32_t)(g->id >> 32));
        if (pool != NULL && !explains_pg(m, is_on_down_node, g) &&
            status_of_pg(m, pool, g) == STATUS_PG_DEGRADED)
            return false;
    }
    return true;
}

void status_find_causes(const struct status_input *in, struct status_report *r)
{
    const struct map *m = in->map;
    const struct status_check *nodes = status_find(r, "NODE_DOWN");
    struct status_check *osds = status_find(r, "OSD_DOWN"), *pgs = status_find(r, "PG_DEGRADED");

    if (nodes == NULL || nodes->muted_until_ms != 0 || osds == NULL)
        return;
    bool *is_on_down_node = mem_zalloc(m->osds_count + 1);
    for (uint32_t i = 0; i < m->osds_count; i++)
        is_on_down_node[i] = !in->node_is_up(in->arg, m->osds[i].node);
    if (explains_osds(m, is_on_down_node)) {
        osds->caused_by = nodes->code;
        if (pgs != NULL && explains_degraded_pgs(m, is_on_down_node)) {
            pgs->caused_by = nodes->code;
            /* A consequence is shown without its advice, so its message says what waiting brings. */
            status_append_rebuild(m, pgs->message, sizeof(pgs->message));
        }
    }
    free(is_on_down_node);
}
