#include "admin/api/storage/drain.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "admin/health/status.h"
#include "base/plural.h"
#include "base/pool.h"
#include "base/text.h"
#include "meta/map/map_coverage.h"
#include "meta/space.h"

struct need {
    uint64_t room, to_move;
};

/* Places (meta/map/map_domains.c) on the disks that a pool takes. */
struct places {
    uint32_t left, before; /* without the disks that leave, and with them */
    uint32_t domains_left;
    struct need need;
};

/* A failure domain, or a node. */
struct holder {
    struct need need;
    bool has_disk;  /* that the pool takes, and that stays */
    uint32_t nodes; /* of a domain: those with such a disk */
};

/* `other` can go nowhere that `pool` cannot. `stays`: and it is bound to its domains no less. */
static bool competes(const struct map_pool *other, const struct map_pool *pool, bool stays)
{
    if (stays && (other->domain != pool->domain || other->replicas < pool->replicas ||
                  map_pool_per_domain(other) != map_pool_per_domain(pool)))
        return false;
    return !map_pool_is_picky(pool) ||
           (strcmp(other->class, pool->class) == 0 && strcmp(other->tags, pool->tags) == 0);
}

/* Bytes on a disk of the pool, and of those that need the same room. `is_stuck`: these pools of the map do not move. */
static uint64_t used_by(const struct map *m, const struct room_table *t, uint32_t osd,
                        const struct map_pool *pool, bool stays, const bool *is_stuck)
{
    uint64_t used = 0;

    if (t == NULL || osd >= t->count || !t->osds[osd].is_known)
        return 0;
    for (uint32_t i = 0; i < t->osds[osd].pools_count; i++) {
        const struct map_pool *other = map_pool(m, t->osds[osd].pools[i].pool);
        if (other != NULL && !is_stuck[other - m->pools] && competes(other, pool, stays))
            used += t->osds[osd].pools[i].used;
    }
    return used;
}

/* Who has not said it yet has plenty. Who is down will not say it: it has what it said last, or none. */
static void add_room(const struct map *m, const struct room_table *t, const struct map_osd *o,
                     struct need *p)
{
    const struct wire_osd_room *r = t != NULL ? room_of_osd(t, o->id) : NULL;
    const uint64_t kept = r != NULL ? space_kept_from_moves(m, o, r->total) : 0;

    if (r == NULL && (t == NULL || o->up))
        p->room = UINT64_MAX;
    else if (r != NULL && p->room != UINT64_MAX)
        p->room += r->left > kept ? r->left - kept : 0;
}

static bool takes(const struct map *m, const struct map_pool *pool, const struct map_osd *o,
                  bool is_leaving)
{
    return map_pool_takes(pool, o) && (is_leaving || status_osd_may_hold(m, o));
}

static struct places count_places(const struct map *m, const struct map_pool *pool,
                                  const bool *leaving)
{
    bool *is_chosen = mem_zalloc(m->osds_count + 1);

    for (uint32_t i = 0; i < m->osds_count; i++)
        is_chosen[i] = takes(m, pool, &m->osds[i], leaving[i]);
    const struct map_spread before = map_measure_spread(m, pool, is_chosen);
    for (uint32_t i = 0; i < m->osds_count; i++)
        is_chosen[i] = is_chosen[i] && !leaving[i];
    const struct map_spread left = map_measure_spread(m, pool, is_chosen);
    free(is_chosen);
    return (struct places){
        .left = left.places, .before = before.places, .domains_left = left.domains};
}

static bool lacks_room(const struct holder *s)
{
    return s->has_disk && s->need.to_move > s->need.room;
}

static struct places find_places(const struct map *m, const struct room_table *room,
                                 const struct map_pool *pool, const bool *leaving,
                                 const bool *is_stuck)
{
    uint32_t *locations = map_locations(m, pool->domain);
    struct holder *domains = mem_zalloc((m->nodes_count + 1) * sizeof(*domains));
    struct holder *nodes = mem_zalloc((m->nodes_count + 1) * sizeof(*nodes));
    struct places p = count_places(m, pool, leaving);

    for (uint32_t i = 0; i < m->osds_count; i++) {
        const struct map_osd *o = &m->osds[i];
        const struct map_node *n = map_node(m, o->node);
        if (n == NULL)
            continue;
        struct holder *domain = &domains[locations[n - m->nodes]], *node = &nodes[n - m->nodes];
        if (leaving[i]) {
            const uint64_t bound = used_by(m, room, o->id, pool, true, is_stuck);
            p.need.to_move += used_by(m, room, o->id, pool, false, is_stuck);
            domain->need.to_move += bound;
            node->need.to_move += bound;
        } else if (takes(m, pool, o, false)) {
            domain->nodes += !node->has_disk;
            domain->has_disk = node->has_disk = true;
            add_room(m, room, o, &p.need);
            add_room(m, room, o, &domain->need);
            add_room(m, room, o, &node->need);
        }
    }
    /* If each place has every PG, nothing can go to another domain. Nor can it go to another node
     * of a domain whose nodes each are a place. */
    const bool stays =
        pool->domain != MAP_DOMAIN_OSD && p.before <= pool->replicas && p.left == p.before;
    for (uint32_t i = 0; stays && i < m->nodes_count; i++) {
        if (domains[locations[i]].nodes <= map_pool_per_domain(pool) && lacks_room(&nodes[i]))
            p.need = nodes[i].need;
    }
    for (uint32_t i = 0; stays && i < m->nodes_count; i++) {
        if (lacks_room(&domains[i]))
            p.need = domains[i].need;
    }
    free(nodes);
    free(domains);
    free(locations);
    return p;
}

/* In the table, moves `bytes` of pool `other` to disks that `pool` does not take, as far as they fit. */
static void pour(const struct map *m, struct room_table *t, const struct map_pool *pool,
                 const struct map_pool *other, bool may_change_node, const bool *leaving,
                 const struct map_osd *from, uint64_t bytes)
{
    for (const struct map_osd *o = m->osds; o < m->osds + m->osds_count && bytes > 0; o++) {
        if (leaving[o - m->osds] || !o->up || room_of_osd(t, o->id) == NULL ||
            map_pool_takes(pool, o) || !takes(m, other, o, false) ||
            (o->node != from->node && !may_change_node))
            continue;
        struct wire_osd_room *to = &t->osds[o->id].now;
        const uint64_t kept = space_kept_from_moves(m, o, to->total);
        const uint64_t fits = to->left > kept ? to->left - kept : 0;
        const uint64_t moved = bytes < fits ? bytes : fits;
        to->left -= moved;
        t->osds[from->id].now.left += moved;
        bytes -= moved;
    }
}

/* The space that `pool` would have once other pools have left its disks, as they do when those fill up. */
static struct places find_places_after_relief(const struct map *m, const struct room_table *room,
                                              const struct map_pool *pool, const bool *leaving,
                                              const bool *is_stuck)
{
    bool *has_spare = mem_zalloc(m->pools_count + 1);
    struct room_table t;

    for (uint32_t i = 0; i < m->pools_count; i++)
        has_spare[i] = count_places(m, &m->pools[i], leaving).left > m->pools[i].replicas;
    room_table_copy(&t, room);
    for (int is_leaving = 1; is_leaving >= 0; is_leaving--) { /* the drain's own moves come first */
        for (const struct map_osd *o = m->osds; o < m->osds + m->osds_count; o++) {
            if (leaving[o - m->osds] != is_leaving || room_of_osd(&t, o->id) == NULL ||
                (!is_leaving && !map_pool_takes(pool, o)))
                continue;
            for (uint32_t i = 0; i < t.osds[o->id].pools_count; i++) {
                const struct wire_room_pool *use = &t.osds[o->id].pools[i];
                const struct map_pool *other = map_pool(m, use->pool);
                if (other != NULL && other != pool)
                    pour(m, &t, pool, other, has_spare[other - m->pools], leaving, o, use->used);
            }
        }
    }
    const struct places p = find_places(m, &t, pool, leaving, is_stuck);
    room_table_free(&t);
    free(has_spare);
    return p;
}

/* Has a PG of the pool one of them still to leave? */
static bool pool_needs(const struct map *m, const struct map_pool *pool, const bool *leaving)
{
    for (uint32_t i = 0; i < m->osds_count; i++) {
        for (uint32_t k = 0; leaving[i] && k < m->pgs_count; k++) {
            if (m->pgs[k].id >> 32 == pool->id && map_pg_needs(&m->pgs[k], pool, m->osds[i].id))
                return true;
        }
    }
    return false;
}

/* A PG cannot spare a disk that leaves, and no other is going to relieve it. */
static bool pool_keeps(const struct map *m, const struct map_pool *pool, const bool *leaving)
{
    for (uint32_t number = 0; number < pool->pg_count; number++) {
        const struct map_pg *g = map_pg(m, (uint64_t)pool->id << 32 | number);
        for (uint32_t i = 0; g != NULL && i < g->set_count; i++) {
            const struct map_osd *o = map_osd(m, g->set[i]);
            if (o == NULL || !leaving[o - m->osds] || !o->up)
                continue;
            const bool awaits_placement = map_pg_is_target(g, o->id) && map_pool_takes(pool, o);
            const struct map_coverage c = map_coverage(m, pool, g);
            if (!awaits_placement && c.down + c.arriving == 0 && c.surplus == 0)
                return true;
        }
    }
    return false;
}

static bool has_disk_down(const struct map *m, const struct map_pool *pool)
{
    for (const struct map_osd *o = m->osds; o < m->osds + m->osds_count; o++) {
        if (!o->up && map_pool_takes(pool, o))
            return true;
    }
    return false;
}

static const char *or_repair_of(const struct map *m, const struct map_pool *pool)
{
    return has_disk_down(m, pool) ? ", or bring back the disks that are down (see skerry status)"
                                  : "";
}

/* For a pool with several members in a domain. */
static void say_shared_places(const struct map *m, const struct map_pool *pool,
                              const struct places *p, struct drain_block *out)
{
    snprintf(
        out->why, sizeof(out->why),
        "pool %.64s keeps %u %s on different hosts, at most %u in a failure domain, and the %u "
        "%s left could hold only %u",
        pool->name, pool->replicas, pool->data_shards != 0 ? "shards" : "replicas",
        pool->per_domain, COUNTED(p->domains_left, "failure domain"), p->left);
    snprintf(out->action, sizeof(out->action),
             "first add a disk in a failure domain where fewer than %u hosts would have one, on a "
             "host that would have none%s",
             pool->per_domain, or_repair_of(m, pool));
}

static void say_places(const struct map *m, const struct map_pool *pool, const struct places *p,
                       struct drain_block *out)
{
    const char *what = status_domain_noun(pool), *or_repair = or_repair_of(m, pool);

    snprintf(out->why, sizeof(out->why),
             "pool %.80s keeps %u %s on different %ss, and %s%u %s%s would be left%s", pool->name,
             pool->replicas,
             pool->data_shards != 0 ? "shards"
             : pool->replicas == 1  ? "replica"
                                    : "replicas",
             what, p->left > 0 ? "only " : "", p->left, what, p->left == 1 ? "" : "s",
             map_pool_is_picky(pool) ? " with eligible disks" : "");
    if (pool->replicas == 1)
        snprintf(out->why, sizeof(out->why), "pool %.80s has no other eligible disk", pool->name);
    if (p->left == p->before && p->left > 0)
        snprintf(out->action, sizeof(out->action), "add a disk on another %s%s", what, or_repair);
    else if (p->before < pool->replicas && p->left > 0 && pool->domain != MAP_DOMAIN_OSD)
        snprintf(out->action, sizeof(out->action),
                 "add a disk on the same %s first, or add disks on %u more %s%s%s", what,
                 pool->replicas - p->left, what, plural(pool->replicas - p->left, "", "s"),
                 or_repair);
    else if (pool->data_shards != 0)
        snprintf(out->action, sizeof(out->action), "add a disk on another %s first", what);
    else if (p->left > 0)
        snprintf(out->action, sizeof(out->action),
                 "add a disk on another %s first, or keep fewer replicas: skerry pool set %.80s "
                 "--replicas %u",
                 what, pool->name, p->left);
    else
        snprintf(out->action, sizeof(out->action), "add another disk first: skerry disk add PATH%s",
                 map_pool_is_picky(pool) ? ", of the class and with the tags that the pool asks for"
                                         : "");
}

static void say_room(const struct map *m, const struct map_pool *pool, const struct places *p,
                     struct drain_block *out)
{
    char there[32], room[32];

    size_to_str(p->need.to_move, there, sizeof(there));
    size_to_str(p->need.room, room, sizeof(room));
    snprintf(out->why, sizeof(out->why),
             "pool %.80s has %s there%s, and the other eligible disks have space for %s",
             pool->name, there, m->pools_count > 1 ? " (with pools that need the same space)" : "",
             room);
    snprintf(out->action, sizeof(out->action), "add disks first with skerry disk add PATH, or %s",
             map_has_trash(m) ? "empty the trash, for which moves leave a fifth of each disk free"
                              : "delete images");
}

bool drain_is_wanted(const struct map *m, const struct map_osd *o)
{
    const struct map_node *n = map_node(m, o->node);

    return o->held_back == MAP_OSD_OUT || (n != NULL && n->leaving);
}

/* In the order in which they are told. Room first, as that drain does harm. While a code is in the way, nobody is
 * advised to keep fewer copies. */
enum shortage { LACKS_ROOM, CODE_LACKS_PLACES, COPIES_LACK_PLACES, NO_OBSTACLE };

static enum shortage find_obstacle(const struct map *m, const struct map_pool *pool,
                                   const bool *leaving, const struct places *p)
{
    if (p->left < pool->replicas && (p->left < p->before || pool_keeps(m, pool, leaving)))
        return pool->data_shards != 0 ? CODE_LACKS_PLACES : COPIES_LACK_PLACES;
    return p->need.to_move > p->need.room ? LACKS_ROOM : NO_OBSTACLE;
}

bool drain_is_blocked(const struct map *m, const struct room_table *room, const bool *leaving,
                      struct drain_block *out)
{
    enum shortage told = NO_OBSTACLE;
    bool *is_stuck = mem_zalloc(m->pools_count + 1);

    for (uint32_t i = 0; i < m->pools_count; i++) { /* without a table, nothing lacks room */
        const struct places p = find_places(m, NULL, &m->pools[i], leaving, is_stuck);
        is_stuck[i] = find_obstacle(m, &m->pools[i], leaving, &p) != NO_OBSTACLE;
    }
    for (const struct map_pool *pool = m->pools; pool < m->pools + m->pools_count; pool++) {
        struct places p = find_places(m, room, pool, leaving, is_stuck);
        if (p.need.to_move > p.need.room)
            p = find_places_after_relief(m, room, pool, leaving, is_stuck);
        const enum shortage found = find_obstacle(m, pool, leaving, &p);
        if (found >= told || !pool_needs(m, pool, leaving))
            continue;
        told = found;
        out->lacks_room = found == LACKS_ROOM;
        if (out->lacks_room)
            say_room(m, pool, &p, out);
        else if (map_pool_per_domain(pool) > 1)
            say_shared_places(m, pool, &p, out);
        else
            say_places(m, pool, &p, out);
    }
    free(is_stuck);
    return told != NO_OBSTACLE;
}
