#include "meta/map/map_absent.h"

#include <stdlib.h>

#include "base/layer.h"
#include "base/pool.h"
#include "meta/level.h"

/* ---- The wait ---- */

const struct map_stale *map_pg_former(const struct map_pg *g, uint32_t osd)
{
    for (uint32_t i = 0; i < g->former_count; i++) {
        if (g->former[i].osd == osd)
            return &g->former[i];
    }
    return NULL;
}

/* A disk that is up, and neither a target nor named by a row, drops its data (R9). */
static bool is_absent_with_data(const struct map *m, const struct map_pg *g, uint32_t osd)
{
    const struct map_osd *o = map_osd(m, osd);

    if (o == NULL || o->failed)
        return false;
    return !o->up ||
           (!map_pg_has(g, osd) && (map_pg_is_target(g, osd) || map_pg_stale(g, osd) != NULL));
}

static uint32_t find_absent(const struct map *m, const struct map_pg *g)
{
    for (uint32_t i = 0; i < g->holders_count; i++) {
        if (is_absent_with_data(m, g, g->holders[i]))
            return g->holders[i];
    }
    if (g->holders_count > 0)
        return 0;
    for (uint32_t i = g->former_count; i-- > 0;) {
        if (is_absent_with_data(m, g, g->former[i].osd))
            return g->former[i].osd;
    }
    for (uint32_t i = 0; i < g->stale_count; i++) { /* it may have left below this feature level */
        if (is_absent_with_data(m, g, g->stale[i].osd))
            return g->stale[i].osd;
    }
    return 0;
}

static bool survives_a_fault(const struct map *m, const struct map_pool *pool, const uint32_t *osds,
                             uint32_t count)
{
    uint32_t largest = 0;

    for (uint32_t i = 0; i < count; i++) {
        uint32_t together = 0;
        for (uint32_t k = 0; k < count; k++)
            together += k == i || map_are_neighbours(m, pool, osds[i], osds[k]);
        largest = together > largest ? together : largest;
    }
    return count - largest >= map_pool_parts(pool);
}

uint32_t map_pg_fallback(const struct map *m, const struct map_pg *g)
{
    const struct map_pool *pool = map_pool(m, (uint32_t)(g->id >> 32));
    const uint32_t absent = pool != NULL && m->level >= META_LEVEL_ABSENT ? find_absent(m, g) : 0;
    uint32_t up[META_MEMBERS_MAX], count = 0;

    if (absent == 0)
        return 0;
    for (uint32_t i = 0; i < g->set_count; i++) {
        const struct map_osd *o = map_osd(m, g->set[i]);
        if (o != NULL && o->up)
            up[count++] = o->id;
    }
    return count >= pool->replicas || survives_a_fault(m, pool, up, count) ? 0 : absent;
}

uint32_t map_pool_fallback(const struct map *m, uint32_t pool)
{
    const struct map_pg *g = map_pg(m, (uint64_t)pool << 32);
    uint32_t osd = 0;

    for (; g != NULL && g < m->pgs + m->pgs_count && g->id >> 32 == pool && osd == 0; g++)
        osd = map_pg_fallback(m, g);
    return osd;
}

static bool can_wait(const struct map *m, uint32_t pool)
{
    const struct map_pool *p = map_pool(m, pool);

    return p != NULL && !p->needs_space;
}

uint32_t map_pg_awaited(const struct map *m, const struct map_pg *g)
{
    return can_wait(m, (uint32_t)(g->id >> 32)) ? map_pg_fallback(m, g) : 0;
}

uint32_t map_pool_awaited(const struct map *m, uint32_t pool)
{
    return can_wait(m, pool) ? map_pool_fallback(m, pool) : 0;
}

/* ---- Heirs ---- */

enum { HEIR_NONE, HEIR_UP, HEIR_WANTED, HEIR_WITH_COPY };

/* How well the OSD would do, and up to which version it has everything. */
static int rank_heir(const struct map_pg *g, const struct map_osd *o, uint64_t *version)
{
    const struct map_stale *row = o->failed ? NULL : map_pg_stale(g, o->id);

    *version = row != NULL ? row->version : 0;
    if (row != NULL)
        return HEIR_WITH_COPY;
    if (!o->up)
        return HEIR_NONE;
    return map_pg_is_target(g, o->id) ? HEIR_WANTED : HEIR_UP;
}

/*
 * The newest replica inherits even if it is down, so that its data is given up only by removing it
 * too. Without any replica, an OSD that is up begins with nothing.
 */
uint32_t map_pg_heir(const struct map_pg *g, const struct map_osd *osds, const bool *is_lost,
                     uint32_t count)
{
    uint64_t newest = 0, version = 0;
    uint32_t heir = 0;
    int best = HEIR_NONE;

    for (uint32_t i = 0; i < count; i++) {
        const int rank = is_lost[i] ? HEIR_NONE : rank_heir(g, &osds[i], &version);
        if (rank < best || (rank == best && (heir != 0 && version <= newest)) || rank == HEIR_NONE)
            continue;
        heir = osds[i].id;
        best = rank;
        newest = version;
    }
    return heir;
}

/* An OSD with only a stale row left before any layer was stamped. One with neither was no member. */
uint64_t map_pg_filled_on(const struct map_pg *g, uint32_t osd)
{
    const struct map_stale *former = map_pg_former(g, osd);

    if (former != NULL)
        return former->version;
    return map_pg_stale(g, osd) != NULL ? 0 : UINT64_MAX;
}

/* ---- Damage ---- */

uint64_t map_layer_damaged_below(const struct map *m, uint64_t top)
{
    for (uint64_t layer = top; layer != 0; layer = map_layer_below(m, layer)) {
        const uint32_t number = store_layer_number(layer);
        const struct map_layer *l = number != 0 ? map_layer(m, number) : NULL;
        const struct map_image *root = number == 0 ? map_image(m, layer) : NULL;
        if ((l != NULL && l->fill.is_damaged) || (root != NULL && root->first_fill.is_damaged))
            return layer;
    }
    return 0;
}

static bool loses_all_members(const struct map *m, const struct map_pg *g, const bool *is_lost)
{
    for (uint32_t i = 0; i < g->set_count; i++) {
        const struct map_osd *o = map_osd(m, g->set[i]);
        if (o != NULL && !is_lost[o - m->osds])
            return false;
    }
    return g->holders_count == 0;
}

/* The lowest map_pg_filled_on() among the pool's heirs. */
static uint64_t filled_on_heirs(const struct map *m, uint32_t pool, const bool *is_lost)
{
    const struct map_pg *g = map_pg(m, (uint64_t)pool << 32);
    uint64_t lowest = UINT64_MAX;

    for (; g != NULL && g < m->pgs + m->pgs_count && g->id >> 32 == pool; g++) {
        if (!loses_all_members(m, g, is_lost))
            continue;
        const uint64_t has = map_pg_filled_on(g, map_pg_heir(g, m->osds, is_lost, m->osds_count));
        lowest = has < lowest ? has : lowest;
    }
    return lowest;
}

/* Earlier damage counts too if there is any new one, since it spreads to the PGs that are inherited now. */
static uint32_t list_at_risk(const struct map *m, uint32_t pool, uint64_t has, uint64_t *out)
{
    uint32_t count = 0;
    bool is_any_new = false;

    for (const struct map_image *i = m->images; i < m->images + m->images_count; i++) {
        if (i->pool == pool && (i->first_fill.filled > has || i->first_fill.is_damaged)) {
            out[count++] = store_layer(i->id, 0);
            is_any_new |= i->first_fill.filled > has;
        }
    }
    for (const struct map_layer *l = m->layers; l < m->layers + m->layers_count; l++) {
        if (l->pool == pool && (l->fill.filled > has || l->fill.is_damaged)) {
            out[count++] = store_layer(l->root, l->id);
            is_any_new |= l->fill.filled > has;
        }
    }
    return is_any_new ? count : 0;
}

uint64_t *map_layers_at_risk(const struct map *m, const bool *is_lost, uint32_t *count)
{
    uint64_t *layers =
        mem_zalloc(((size_t)m->images_count + m->layers_count + 1) * sizeof(*layers));

    *count = 0;
    for (const struct map_pool *p = m->pools; p < m->pools + m->pools_count; p++) {
        const uint64_t has = filled_on_heirs(m, p->id, is_lost);
        if (has != UINT64_MAX)
            *count += list_at_risk(m, p->id, has, layers + *count);
    }
    return layers;
}
