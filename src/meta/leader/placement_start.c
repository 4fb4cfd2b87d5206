#include "meta/leader/placement.h"

#include <stdlib.h>
#include <string.h>

#include "base/pool.h"

/*
 * Builds the assignment of PGs to OSDs from which placement starts, and which placement changes as
 * little as it can.
 *
 * It is made of each PG's current targets, so that moves in progress continue. But an unfinished
 * move can be cancelled for free, and should be if its reason is gone: an OSD has returned, or the
 * move's destination is now to hold no data.
 */

struct start {
    const struct map *map;
    const struct placement_osd *osds;
    uint32_t per_domain;
    bool *is_back; /* no PG of the pool wants it, though its share is one at least */
};

/* NULL: it is to hold nothing. */
static const struct placement_osd *usable(const struct start *s, uint32_t id)
{
    const struct map_osd *o = map_osd(s->map, id);

    return o != NULL && s->osds[o - s->map->osds].weight > 0 ? &s->osds[o - s->map->osds] : NULL;
}

static bool has(const struct placement_pg *g, uint32_t id)
{
    for (uint8_t i = 0; i < g->count; i++) {
        if (g->osds[i] == id)
            return true;
    }
    return false;
}

/* Whose place `back` takes: of a member that the rule would not allow beside it, else of the first; but of none that has the data. -1: nobody's. */
static int place_for(const struct start *s, const struct map_pg *row, const struct placement_pg *g,
                     const struct placement_osd *back)
{
    int place = -1, neighbour = -1;
    uint32_t neighbours = 0;

    for (int i = 0; i < g->count; i++) {
        const struct placement_osd *o = usable(s, g->osds[i]);
        const bool has_data = map_pg_has(row, g->osds[i]) || map_pg_stale(row, g->osds[i]) != NULL;
        const bool is_neighbour = o != NULL && o->domain == back->domain;
        if (is_neighbour && (s->per_domain == 1 || o->host == back->host))
            return has_data ? -1 : i;
        neighbours += is_neighbour;
        if (is_neighbour && !has_data)
            neighbour = i;
        if (place < 0 && !has_data)
            place = i;
    }
    return neighbours >= s->per_domain ? neighbour : place;
}

/* Who comes behind the wanted ones is only kept if one of these is not. */
static void offer(const struct start *s, const struct map_pg *row, struct placement_pg *g,
                  uint32_t id)
{
    const struct placement_osd *o = usable(s, id);

    if (o == NULL || has(g, id))
        return;
    const int place = s->is_back[o - s->osds] ? place_for(s, row, g, o) : -1;
    if (place >= 0)
        g->osds[place] = id;
    else if (g->count < META_MEMBERS_MAX)
        g->osds[g->count++] = id;
}

/* The pool has fewer copies now: those stay that are there. */
static void put_members_first(const struct map_pg *row, struct placement_pg *g)
{
    g->count = 0;
    for (int is_member = 1; is_member >= 0; is_member--) {
        for (uint8_t i = 0; i < row->target_count; i++) {
            if (map_pg_has(row, row->target[i]) == is_member)
                g->osds[g->count++] = row->target[i];
        }
    }
}

static void find_who_is_back(const struct start *s, const struct map_pg *rows, uint32_t count,
                             uint8_t replicas)
{
    uint64_t weights = 0;

    for (uint32_t i = 0; i < s->map->osds_count; i++)
        weights += s->osds[i].weight;
    for (uint32_t i = 0; i < s->map->osds_count; i++)
        s->is_back[i] = (uint64_t)s->osds[i].weight * count * replicas >= weights;
    for (const struct map_pg *row = rows; row < rows + count; row++) {
        for (uint8_t i = 0; i < row->target_count; i++) {
            const struct placement_osd *o = usable(s, row->target[i]);
            if (o != NULL)
                s->is_back[o - s->osds] = false;
        }
    }
}

void placement_start(const struct map *map, const struct placement_osd *osds,
                     const struct map_pg *rows, struct placement_pg *pgs, uint32_t count,
                     const struct placement_rule *rule)
{
    const uint8_t replicas = rule->replicas;
    const struct start s = {.map = map,
                            .osds = osds,
                            .per_domain = rule->per_domain != 0 ? rule->per_domain : 1,
                            .is_back = mem_zalloc(map->osds_count + 1)};

    find_who_is_back(&s, rows, count, replicas);
    for (uint32_t k = 0; k < count; k++) {
        const struct map_pg *row = &rows[k];
        struct placement_pg *g = &pgs[k];
        *g = (struct placement_pg){.id = row->id, .count = row->target_count};
        memcpy(g->osds, row->target, sizeof(g->osds));
        if (row->target_count > replicas)
            put_members_first(row, g);
        for (uint8_t i = 0; i < row->set_count; i++)
            offer(&s, row, g, row->set[i]);
        for (uint32_t i = 0; i < row->stale_count; i++)
            offer(&s, row, g, row->stale[i].osd);
    }
    free(s.is_back);
}
