/*
 * Builds the model for a search (meta/leader/withhold.h) from the map and the disks' reports.
 *
 * A disk reports its bytes by pool. They include PGs that it is still receiving, and PGs that have
 * left but are not purged yet. The model must count neither, or a move would look like a reason for
 * the next one.
 */

#include "volume/relief.h"

#include <stdlib.h>
#include <string.h>

#include "base/pool.h"
#include "meta/leader/plan.h"

/* Small objects fill a disk's log before its blocks. The disk then counts as so much smaller. */
static uint64_t capacity_of(const struct wire_osd_room *r)
{
    uint64_t capacity = r->total;

    if (r->left == 0)
        capacity = r->used;
    else if (r->small_left < r->small_total / 2)
        capacity = (uint64_t)((double)r->used * (double)r->small_total /
                              (double)(r->small_total - r->small_left));
    return capacity < r->total ? capacity : r->total;
}

bool relief_may_be_needed(const struct room_table *t, const struct map *map)
{
    for (uint32_t i = 0; i < map->osds_count; i++) {
        const struct wire_osd_room *r = room_of_osd(t, map->osds[i].id);
        if (r != NULL && r->used > capacity_of(r) / 1000 * WITHHOLD_HIGH)
            return true;
    }
    for (const struct map_pg *g = map->pgs; g < map->pgs + map->pgs_count; g++) {
        for (uint8_t i = 0; i < g->target_count; i++) {
            if (!map_pg_has(g, g->target[i]))
                return true;
        }
    }
    return false;
}

static struct withhold_disk disk_of(const struct room_table *t, const struct map_osd *o)
{
    const struct wire_osd_room *r = room_of_osd(t, o->id);

    if (r == NULL)
        return (struct withhold_disk){.id = o->id};
    const struct room_of_osd *report = &t->osds[o->id];
    uint64_t known = r->freeing;
    for (uint32_t i = 0; i < report->pools_count; i++)
        known += report->pools[i].used;
    return (struct withhold_disk){.id = o->id,
                                  .capacity = capacity_of(r),
                                  .other = r->used > known ? r->used - known : 0,
                                  .is_current = o->up && report->is_current,
                                  .refuses_moves = (r->flags & WIRE_ROOM_REFUSES_MOVES) != 0};
}

static uint64_t bytes_of(const struct room_table *t, uint32_t osd, uint32_t pool)
{
    for (uint32_t i = 0; room_of_osd(t, osd) != NULL && i < t->osds[osd].pools_count; i++) {
        if (t->osds[osd].pools[i].pool == pool)
            return t->osds[osd].pools[i].used;
    }
    return 0;
}

static bool is_purging(const struct room_table *t, uint32_t osd)
{
    const struct wire_osd_room *r = room_of_osd(t, osd);

    return r != NULL && (r->flags & WIRE_ROOM_PURGES_MOVED) != 0;
}

/* Fills pgs[], held[] and arriving[]. A disk from which a PG is leaving will soon have more space. */
static void add_pgs(const struct map *map, const struct map_pool *pool, struct withhold_model *m,
                    struct withhold_pool *p, uint32_t *arriving)
{
    for (uint32_t number = 0; number < pool->pg_count; number++) {
        const struct map_pg *g = map_pg(map, (uint64_t)pool->id << 32 | number);
        if (g == NULL)
            continue;
        struct placement_pg *target = &p->pgs[p->pgs_count++];
        *target = (struct placement_pg){.id = g->id, .count = g->target_count};
        memcpy(target->osds, g->target, sizeof(target->osds));
        for (uint8_t i = 0; i < g->set_count; i++) {
            const struct map_osd *o = map_osd(map, g->set[i]);
            if (o == NULL)
                continue;
            p->held[o - map->osds]++;
            m->disks[o - map->osds].refuses_moves &= map_pg_is_target(g, o->id);
        }
        for (uint8_t i = 0; i < g->target_count; i++) {
            const struct map_osd *o = map_osd(map, g->target[i]);
            if (o != NULL && !map_pg_has(g, o->id))
                arriving[o - map->osds]++;
        }
    }
}

/* The average, by the disks whose figures are exact if there are any. */
static uint64_t pg_bytes_of(const struct room_table *t, const struct withhold_model *m,
                            const struct withhold_pool *p, const uint32_t *arriving)
{
    uint64_t bytes[2] = {0}, pgs[2] = {0};

    for (uint32_t d = 0; d < m->disks_count; d++) {
        if (!m->disks[d].is_current || p->held[d] == 0)
            continue;
        const bool is_exact = arriving[d] == 0 && !is_purging(t, m->disks[d].id);
        bytes[is_exact] += p->used[d];
        pgs[is_exact] += p->held[d];
    }
    return pgs[1] > 0 ? bytes[1] / pgs[1] : pgs[0] > 0 ? bytes[0] / pgs[0] : 0;
}

static void add_pool(const struct room_table *t, const struct map *map, const struct map_pool *pool,
                     struct withhold_model *m)
{
    struct withhold_pool *p = &m->pools[m->pools_count++];
    uint32_t *arriving = mem_zalloc((m->disks_count + 1) * sizeof(*arriving));

    *p = (struct withhold_pool){
        .rule = plan_rule(map, pool),
        .osds = plan_osds(map, pool, NULL),
        .held = mem_zalloc((m->disks_count + 1) * sizeof(*p->held)),
        .used = mem_zalloc((m->disks_count + 1) * sizeof(*p->used)),
        .pgs = mem_zalloc((pool->pg_count + 1) * sizeof(*p->pgs)),
    };
    add_pgs(map, pool, m, p, arriving);
    for (uint32_t d = 0; d < m->disks_count; d++)
        p->used[d] = p->held[d] > 0 ? bytes_of(t, m->disks[d].id, pool->id) : 0;
    p->pg_bytes = pg_bytes_of(t, m, p, arriving);
    for (uint32_t d = 0; d < m->disks_count; d++) {
        const uint64_t usual = p->held[d] * p->pg_bytes, partial = arriving[d] * p->pg_bytes;
        if (p->used[d] <= usual)
            continue;
        const bool is_larger = p->used[d] > usual + partial && !is_purging(t, m->disks[d].id);
        p->used[d] = is_larger ? p->used[d] - partial : usual;
    }
    free(arriving);
}

void relief_model(const struct room_table *t, const struct map *map, struct withhold_model *out)
{
    *out = (struct withhold_model){
        .disks = mem_zalloc((map->osds_count + 1) * sizeof(*out->disks)),
        .steps = mem_zalloc((map->osds_count + 1) * sizeof(*out->steps)),
        .disks_count = map->osds_count,
        .pools = mem_zalloc((map->pools_count + 1) * sizeof(*out->pools)),
    };
    for (uint32_t d = 0; d < map->osds_count; d++) {
        out->disks[d] = disk_of(t, &map->osds[d]);
        out->steps[d] = map->osds[d].withheld;
    }
    for (uint32_t i = 0; i < map->pools_count; i++)
        add_pool(t, map, &map->pools[i], out);
}
