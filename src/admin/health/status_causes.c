/*
 * Finds the health checks that are only consequences of a node being down, or of a locked disk, so
 * that they can be shown as one problem. A check that has any other cause, or needs its own remedy,
 * stays a problem of its own. So does every error.
 */

#include <errno.h>
#include <stdlib.h>

#include "admin/health/status.h"
#include "base/pool.h"
#include "meta/recovery_key.h"

/* `is_explained` has an entry for each OSD of the map. */
static bool has_osd(const struct map *m, const bool *is_explained, uint32_t id)
{
    const struct map_osd *o = map_osd(m, id);

    return o != NULL && is_explained[o - m->osds];
}

static bool explains_osds(const struct map *m, const bool *is_explained)
{
    for (uint32_t i = 0; i < m->osds_count; i++) {
        const struct map_osd *o = &m->osds[i];
        if (o->life == RECOVERY_LIFE_AWAITED) /* its host has to join, not to start */
            return false;
        if (o->incarnation != 0 && !o->up && !o->failed && !is_explained[i])
            return false;
    }
    return true;
}

static bool explains_pg(const struct map *m, const bool *is_explained, const struct map_pg *g)
{
    bool is_affected = false;

    for (uint32_t i = 0; i < g->set_count; i++)
        is_affected |= has_osd(m, is_explained, g->set[i]);
    for (uint32_t i = 0; i < g->target_count; i++)
        is_affected |= has_osd(m, is_explained, g->target[i]);
    for (uint32_t i = 0; i < g->stale_count; i++)
        is_affected |= has_osd(m, is_explained, g->stale[i].osd);
    return is_affected;
}

static bool explains_degraded_pgs(const struct map *m, const bool *is_explained)
{
    for (uint32_t i = 0; i < m->pgs_count; i++) {
        const struct map_pg *g = &m->pgs[i];
        const struct map_pool *pool = map_pool(m, (uint32_t)(g->id >> 32));
        if (pool != NULL && !explains_pg(m, is_explained, g) &&
            status_of_pg(m, pool, g) == STATUS_PG_DEGRADED)
            return false;
    }
    return true;
}

static bool is_on_down_node(const struct status_input *in, const struct map_osd *o)
{
    return !in->node_is_up(in->arg, o->node);
}

/* Blames `code` for OSD_DOWN and PG_DEGRADED, if the OSDs that it `explains` account for them. */
static void blame(const struct status_input *in, struct status_report *r, const char *code,
                  bool (*explains)(const struct status_input *in, const struct map_osd *o))
{
    const struct map *m = in->map;
    const struct status_check *cause = status_find(r, code);
    struct status_check *osds = status_find(r, "OSD_DOWN"), *pgs = status_find(r, "PG_DEGRADED");

    if (cause == NULL || cause->muted_until_ms != 0 || osds == NULL)
        return;
    bool *is_explained = mem_zalloc(m->osds_count + 1);
    for (uint32_t i = 0; i < m->osds_count; i++)
        is_explained[i] = explains(in, &m->osds[i]);
    if (explains_osds(m, is_explained)) {
        osds->caused_by = cause->code;
        if (pgs != NULL && explains_degraded_pgs(m, is_explained)) {
            pgs->caused_by = cause->code;
            /* A consequence is shown without its advice, so its message says what waiting brings. */
            status_append_rebuild(m, pgs->message, sizeof(pgs->message));
        }
    }
    free(is_explained);
}

static void blame_keys_for_refusals(const struct status_input *in, struct status_report *r)
{
    const struct status_check *cause = status_find(r, "DISK_LOCKED");
    struct status_check *refused = status_find(r, "DISK_REFUSED");

    if (cause == NULL || cause->muted_until_ms != 0 || refused == NULL)
        return;
    for (uint32_t i = 0; i < in->uses_count; i++) {
        if (in->uses[i].refused != NULL && in->uses[i].error != -ENOKEY)
            return;
    }
    refused->caused_by = cause->code;
}

void status_find_causes(const struct status_input *in, struct status_report *r)
{
    blame(in, r, "NODE_DOWN", is_on_down_node);
    blame(in, r, "DISK_LOCKED", status_osd_is_locked);
    blame_keys_for_refusals(in, r);
}
