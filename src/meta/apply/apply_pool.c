/* Commands about pools. What they may ask for is in meta/pool_rule.h. */

#include <errno.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/plural.h"
#include "base/pool.h"
#include "base/text.h"
#include "meta/apply/apply_loss_record.h"
#include "meta/leader/withhold.h"
#include "meta/level_replay.h"
#include "meta/pool_rule.h"
#include "meta/state/state_internal.h"

enum { DEFAULT_PG_COUNT = 64, DEFAULT_OBJECT_SIZE = 128 << 10 };

/* The OSDs that are up, and that the pool takes. The first one of a failure domain gives it its
 * number. */
static struct placement_osd *usable_osds(struct meta_state *s, const struct map_pool *p,
                                         uint32_t *count)
{
    uint32_t osds_count;
    struct map_osd *osds = state_osds(s, &osds_count);
    struct placement_osd *usable = mem_zalloc((osds_count + 1) * sizeof(*usable));
    struct state_node *nodes = mem_zalloc((osds_count + 1) * sizeof(*nodes));

    *count = 0;
    for (uint32_t i = 0; i < osds_count; i++) {
        if (!osds[i].up || !map_pool_takes(p, &osds[i]) ||
            !state_node_get(s, osds[i].node, &nodes[*count]))
            continue;
        const struct map_node *n = &nodes[*count].map;
        usable[*count] = (struct placement_osd){.id = osds[i].id,
                                                .domain = *count,
                                                .weight = map_osd_share(&osds[i], n),
                                                .host = n->id,
                                                .is_lead = map_osd_is_lead(p, &osds[i], n)};
        for (uint32_t k = 0; k < *count && p->domain != MAP_DOMAIN_OSD; k++) {
            if (map_domain_is_same(nodes[k].map.location, n->location, p->domain)) {
                usable[*count].domain = usable[k].domain;
                break;
            }
        }
        ++*count;
    }
    free(nodes);
    free(osds);
    return usable;
}

static void create_pgs(struct meta_state *s, const struct map_pool *p,
                       const struct placement_osd *osds, uint32_t osds_count)
{
    const struct placement_rule rule = placement_rule_of(p);
    struct placement_pg *pgs = mem_zalloc(p->pg_count * sizeof(*pgs));

    for (uint32_t i = 0; i < p->pg_count; i++)
        pgs[i].id = (uint64_t)p->id << 32 | i;
    placement_run(osds, osds_count, pgs, p->pg_count, &rule);
    for (uint32_t i = 0; i < p->pg_count; i++) {
        struct map_pg g = {.id = pgs[i].id, .epoch = 1, .primary = pgs[i].osds[0]};
        check(pgs[i].count == p->replicas);
        g.target_count = g.set_count = pgs[i].count;
        memcpy(g.target, pgs[i].osds, sizeof(g.target));
        if (p->data_shards != 0) {
            g.holders_count = g.target_count;
            memcpy(g.holders, g.target, sizeof(g.holders));
        }
        for (uint8_t k = 0; k < g.set_count; k++) { /* S is kept by id */
            uint8_t at = k;
            for (; at > 0 && g.set[at - 1] > g.target[k]; at--)
                g.set[at] = g.set[at - 1];
            g.set[at] = g.target[k];
        }
        state_pg_put(s, &g);
    }
    free(pgs);
}

static struct pool_offer offer_for(struct meta_state *s, const struct map_pool *p)
{
    uint32_t count;
    struct placement_osd *osds = usable_osds(s, p, &count);
    const struct pool_offer offer = pool_offer_of(p, osds, count);

    free(osds);
    return offer;
}

static void spare_full_disks(struct meta_state *s, const struct map_pool *p,
                             struct placement_osd *osds, uint32_t count)
{
    const struct placement_rule rule = placement_rule_of(p);
    uint16_t *steps = mem_zalloc((count + 1) * sizeof(*steps));
    struct map_osd o;

    for (uint32_t i = 0; i < count; i++)
        steps[i] = state_osd_get(s, osds[i].id, &o) ? o.withheld : 0;
    withhold_weights(osds, steps, count, &rule);
    free(steps);
}

/* There must be enough places. It sets p->id. */
static void make_pool(struct meta_state *s, struct map_pool *p)
{
    uint32_t osds_count;
    struct placement_osd *osds = usable_osds(s, p, &osds_count);

    spare_full_disks(s, p, osds, osds_count);
    p->id = ++s->cluster.pool_last;
    state_pool_put(s, p);
    create_pgs(s, p, osds, osds_count);
    free(osds);
}

void apply_pool_add(struct meta_state *s, const struct meta_pool_define *c, struct meta_result *r)
{
    struct map_pool p, same;
    const uint32_t pgs_max =
        s->cluster.feature_level >= META_LEVEL_SPLIT ? META_PGS_MAX : META_PGS_NEW_MAX;

    if (!pool_rule_create(c, s->cluster.feature_level, &p, r))
        return;
    if (state_pool_by_name(s, c->name, &same)) {
        meta_refuse(r, -EEXIST, REASON_NAME_TAKEN, "a pool named %.64s already exists", c->name);
        return;
    }
    if (state_count(s, META_TABLE_POOL) >= META_POOLS_MAX ||
        state_pgs_promised(s) + c->pg_count > pgs_max) {
        meta_refuse(r, -ENOSPC, REASON_LIMIT_REACHED, "a cluster has at most %d pools and %u PGs",
                    META_POOLS_MAX, pgs_max);
        return;
    }
    if (!pool_rule_allows_new(&p, offer_for(s, &p), r))
        return;
    make_pool(s, &p);
    r->id = p.id;
}

/*
 * The first pool of a cluster is there as soon as it can be: with the OSD on the last host that it
 * needs. So whoever is told that the OSD serves may make an image at once.
 */
void apply_default_pool(struct meta_state *s)
{
    uint32_t replicas = s->cluster.default_replicas;
    struct map_pool p = {.name = "default",
                         .replicas = replicas,
                         .min_size = map_usual_min_size(replicas),
                         .pg_count = DEFAULT_PG_COUNT,
                         .object_size = DEFAULT_OBJECT_SIZE,
                         .teams = pool_usual_teams(s->cluster.feature_level)};

    if (s->cluster.pool_last == 0 && offer_for(s, &p).places >= replicas)
        make_pool(s, &p);
}

void apply_first_pool_is_new(struct meta_state *s)
{
    struct map_pool p;

    if (!state_pool_get(s, 1, &p))
        return;
    p.teams = MAP_TEAMS_AUTO;
    state_pool_put(s, &p);
}

/* ---- Changes ---- */

static bool pool_find(struct meta_state *s, uint32_t id, struct map_pool *p, struct meta_result *r)
{
    if (state_pool_get(s, id, p))
        return true;
    meta_refuse(r, -ENOENT, REASON_POOL_MISSING, "there is no pool with number %u", id);
    return false;
}

/* Every PG of the pool is active with this many copies. */
static bool has_copies(struct meta_state *s, const struct map_pool *p, uint32_t copies)
{
    for (uint32_t i = 0; i < p->pg_count; i++) {
        struct map_pg g;
        bool found = state_pg_get(s, (uint64_t)p->id << 32 | i, &g);
        check(found);
        if (!g.active || g.set_count < copies)
            return false;
    }
    return true;
}

/*
 * Fewer copies, and a lower min_size, count at once. A higher min_size would stop writes to PGs that
 * do not have as many copies yet, and would surprise who is just activating one: so it waits until
 * all are active and have them.
 */
static void set_min_size(struct meta_state *s, struct map_pool *p, uint32_t min_size)
{
    bool rises = min_size > p->min_size && !has_copies(s, p, min_size);

    p->min_size_wanted = rises ? min_size : 0;
    if (!rises)
        p->min_size = min_size;
}

void apply_pool_change(struct meta_state *s, const struct meta_pool_define *c,
                       struct meta_result *r)
{
    struct map_pool p, old;
    uint32_t min_size;

    if (!pool_find(s, c->pool, &old, r) || !pool_rule_change(c, &old, &p, &min_size, r) ||
        !pool_rule_allows_change(&old, offer_for(s, &old), &p, offer_for(s, &p), r) ||
        !apply_pg_count(s, &p, c->pg_count, r))
        return;
    set_min_size(s, &p, min_size);
    r->id = p.id;
    if (memcmp(&p, &old, sizeof(p)) != 0)
        state_pool_put(s, &p);
}

void apply_pool_define(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    if (c->pool_define.pool == 0)
        apply_pool_add(s, &c->pool_define, r);
    else
        apply_pool_change(s, &c->pool_define, r);
}

void apply_pool_regrouped(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    struct map_pool p;

    if (!pool_find(s, c->pool_regrouped.pool, &p, r) || !p.regroups ||
        p.teams != c->pool_regrouped.teams)
        return;
    p.regroups = false;
    state_pool_put(s, &p);
}

static bool is_location(struct meta_state *s, const char *name)
{
    struct state_node n;

    for (uint32_t id = 1; id <= s->cluster.node_last; id++) {
        if (state_node_get(s, id, &n) && map_node_is_in(&n.map, name))
            return true;
    }
    return false;
}

void apply_pools_follow_rename(struct meta_state *s, const char *was, const char *name)
{
    struct map_pool p;

    if (is_location(s, was))
        return;
    for (uint32_t id = 1; id <= s->cluster.pool_last; id++) {
        if (!state_pool_get(s, id, &p) || strcmp(p.lead, was) != 0)
            continue;
        memset(p.lead, 0, sizeof(p.lead));
        str_copy(p.lead, sizeof(p.lead), name);
        state_pool_put(s, &p);
    }
}

void apply_pool_settle(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    struct map_pool p;

    if (!pool_find(s, c->pool_settle.pool, &p, r) || p.min_size_wanted == 0)
        return;
    if (!has_copies(s, &p, p.min_size_wanted)) {
        meta_refuse(r, -EAGAIN, REASON_NOT_READY, "not every placement group has %u replicas",
                    p.min_size_wanted);
        return;
    }
    p.min_size = p.min_size_wanted;
    p.min_size_wanted = 0;
    state_pool_put(s, &p);
}

void apply_pool_drop(struct meta_state *s, const struct map_pool *p)
{
    for (uint32_t i = 0; i < p->pg_count; i++)
        state_pg_delete(s, (uint64_t)p->id << 32 | i);
    state_pool_delete(s, p->id);
    apply_loss_records_forget_pool(s, p->id);
}

void apply_pool_delete(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_pool_delete *a = &c->pool_delete;
    struct map_pool p;

    if (!state_pool_by_name(s, a->name, &p)) {
        meta_refuse(r, -ENOENT, REASON_POOL_MISSING, "there is no pool named %.64s", a->name);
        return;
    }
    if (p.converts_to != 0 || p.converts_from != 0) {
        meta_refuse(r, -EINVAL, REASON_CONVERSION_IN_PROGRESS,
                    "pool %.64s is being converted: see `skerry jobs`", a->name);
        return;
    }
    if (!apply_moves_spare_pool(s, p.id, r))
        return;
    uint32_t images = state_images_of(s, p.id);
    if (images > 0) {
        meta_refuse(r, -EBUSY, REASON_POOL_NOT_EMPTY, "pool %.64s has %u %s", a->name, images,
                    plural(images, "image or volume: delete it first",
                           "images and volumes: delete them first"));
        return;
    }
    apply_pool_drop(s, &p);
    apply_scopes_end(s, p.name);
    r->id = p.id;
}
