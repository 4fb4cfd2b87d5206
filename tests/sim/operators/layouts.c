#include "tests/sim/operators/layouts.h"

#include "base/mark.h"
#include "tests/sim/operators/scene.h"

enum { SETTLE_S = 4, START_LIMIT_S = 60 };

bool layouts_have_knob(uint32_t knob)
{
    return knob == KNOB_LAYOUT || knob == KNOB_TEAMS || knob == KNOB_LEAD || knob == KNOB_OUTAGE;
}

void layouts_init(struct run *r)
{
    const struct run_options *o = r->options;
    const bool draws = scene_is_ordinary(r) && o->knobs.own[KNOB_CODED] == KNOB_UNSET &&
                       o->mutant == 0 && !o->is_recorded && !o->beyond;
    struct layouts *l = &r->layouts;

    prng_init(&l->teams.prng, mix64(r->result->seed ^ 0x7465616d73ull));
    prng_init(&l->leads.prng, mix64(r->result->seed ^ 0x6c65616473ull));
    const uint64_t lot = prng_below(&l->teams.prng, 16);
    const enum layout_kind drawn = lot < 2 ? LAYOUT_SITES : lot == 2 ? LAYOUT_RACKS : LAYOUT_FLAT;
    l->kind = (enum layout_kind)run_knob(r, KNOB_LAYOUT, draws ? drawn : LAYOUT_FLAT);
    l->teams.is_on = run_knob(r, KNOB_TEAMS, prng_chance(&l->teams.prng, 1, 4) && draws) != 0;
    l->leads.is_on = run_knob(r, KNOB_LEAD, prng_chance(&l->leads.prng, 1, 5) && draws) != 0;
    if (l->teams.is_on && prng_chance(&l->teams.prng, 1, 2)) /* more disks allow more teams */
        r->disks_count = 2;
}

uint32_t layouts_site_of(const struct run *r, uint32_t osd)
{
    return cluster_find_osd(&r->cluster, osd) % CLUSTER_NODES % CLUSTER_SITES;
}

bool layouts_is_on_witness(const struct run *r, uint32_t osd)
{
    for (uint32_t i = CLUSTER_WITNESS; i < CLUSTER_OSDS; i += CLUSTER_NODES) {
        if (r->cluster.options.has_witness && r->cluster.osds[i].id == osd)
            return true;
    }
    return false;
}

/* ---- Setting up ---- */

static bool are_all_up(void *arg)
{
    const struct map *map = cluster_newest_map(arg);

    for (uint32_t i = 0; i < map->osds_count; i++) {
        if (!map->osds[i].up)
            return false;
    }
    return true;
}

/* Every simulated node has disks, so the witness's are taken out. */
static bool empty_witness(struct cluster *c)
{
    struct meta_result result;

    for (uint32_t i = CLUSTER_WITNESS; i < cluster_osds(c); i += CLUSTER_NODES) {
        const struct meta_command out = {.kind = META_OSD_SET,
                                         .osd_set = {.osd = c->osds[i].id,
                                                     .held_back = MAP_OSD_OUT,
                                                     .class = META_TEXT_KEPT,
                                                     .tags = META_TEXT_KEPT}};
        if (!cluster_command(c, 0, &out, &result))
            return false;
    }
    return true;
}

bool layouts_setup(struct run *r, struct meta_command *pool)
{
    struct cluster *c = &r->cluster;

    c->options.has_witness = r->layouts.kind == LAYOUT_SITES;
    for (uint32_t i = CLUSTER_FOUNDERS; i < CLUSTER_NODES; i++) {
        r->restart_ns[i] = 0;
        cluster_start_node(c, i);
    }
    if (!sim_run_until_true(r->sim, are_all_up, c, sim_now(r->sim) + START_LIMIT_S * NS_PER_S) ||
        (c->options.has_witness && !empty_witness(c))) {
        run_fail(r, "the sites did not come up");
        return false;
    }
    pool->pool_create.class = pool->pool_create.tags = "";
    struct meta_pool_define define = meta_pool_define_of(pool);
    define.domain = MAP_DOMAIN_PARTS;
    define.per_domain = LAYOUT_PER_SITE;
    if (c->options.has_witness)
        define.replicas = 2 * LAYOUT_PER_SITE;
    *pool = (struct meta_command){.kind = META_POOL_DEFINE, .pool_define = define};
    return true;
}

/* ---- The operators ---- */

static const struct map_pool *pool_in(const struct map *map)
{
    const struct map_image *image = map != NULL ? map_image_by_name(map, "sim") : NULL;

    return image != NULL ? map_pool(map, image->pool) : NULL;
}

const struct map_pool *layouts_pool(const struct run *r)
{
    return pool_in(cluster_newest_map(&r->cluster));
}

struct meta_command layouts_change(const struct map_pool *pool)
{
    return (struct meta_command){.kind = META_POOL_DEFINE,
                                 .pool_define = {.pool = pool->id,
                                                 .domain = META_KEPT,
                                                 .quota = META_QUOTA_KEPT,
                                                 .name = "",
                                                 .class = META_TEXT_KEPT,
                                                 .tags = META_TEXT_KEPT,
                                                 .lead = META_TEXT_KEPT,
                                                 .per_domain = META_KEPT,
                                                 .teams = META_KEPT}};
}

static bool may_change(const struct shares *s, const struct map *map)
{
    return !s->is_over && pool_in(map) != NULL;
}

static bool next_teams(struct run *r, struct shares *s, const struct map *map,
                       struct meta_command *out)
{
    static const uint32_t choices[] = {MAP_TEAMS_AUTO, MAP_TEAMS_OFF, 1, 2, 3};

    if (!may_change(s, map))
        return false;
    *out = layouts_change(pool_in(map));
    out->pool_define.teams = choices[prng_below(&s->prng, COUNT_OF(choices))];
    MARK(pool_is_regrouped);
    run_note(r, "a pool is regrouped: pool, teams", out->pool_define.pool, out->pool_define.teams);
    return true;
}

/* A node, which may not have joined yet; a site; or none. */
static bool next_lead(struct run *r, struct shares *s, const struct map *map,
                      struct meta_command *out)
{
    if (!may_change(s, map))
        return false;
    const uint32_t node = (uint32_t)prng_below(&s->prng, r->nodes_count);
    const uint64_t kind = prng_below(&s->prng, 5);
    *out = layouts_change(pool_in(map));
    if (kind == 0)
        out->pool_define.lead = "";
    else if (kind < 3 && r->cluster.options.has_sites)
        out->pool_define.lead = cluster_site_name(node % CLUSTER_SITES);
    else
        out->pool_define.lead = r->cluster.nodes[node].name;
    MARK(pool_gets_another_lead);
    run_note(r, "a pool gets another lead: node, kind", node + 1, kind);
    return true;
}

void layouts_step(struct run *r)
{
    struct layouts *l = &r->layouts;

    shares_operate(r, &l->teams, next_teams);
    shares_operate(r, &l->leads, next_lead);
    if ((l->teams.is_on || l->leads.is_on) && !l->teams.is_over)
        l->settled_ns = UINT64_MAX;
    if (l->settled_ns == UINT64_MAX && l->teams.is_over && !shares_operator_waits(r, &l->teams) &&
        !shares_operator_waits(r, &l->leads) && cluster_is_whole(&r->cluster))
        l->settled_ns = sim_now(r->sim) + SETTLE_S * NS_PER_S;
}

void layouts_heal(struct run *r)
{
    r->layouts.teams.is_over = r->layouts.leads.is_over = true;
}

bool layouts_are_settled(struct run *r)
{
    const struct map_pool *pool = layouts_pool(r);

    return sim_now(r->sim) >= r->layouts.settled_ns && pool != NULL && !pool->regroups;
}

/* ---- Checks ---- */

static void check_target(struct run *r, const struct map_pool *pool, const struct map_pg *pg)
{
    uint32_t nodes = 0, in_site[CLUSTER_SITES] = {0};

    for (uint32_t i = 0; i < pg->target_count; i++) {
        const uint32_t node = scene_node_of(r, pg->target[i]);
        if ((nodes >> node & 1) != 0)
            run_fail(r, "pg %llx has two targets on node %u", (unsigned long long)pg->id, node + 1);
        nodes |= 1u << node;
        if (++in_site[node % CLUSTER_SITES] > LAYOUT_PER_SITE ||
            (pool->domain == MAP_DOMAIN_PARTS && cluster_is_witness(&r->cluster, node)))
            run_fail(r, "pg %llx has too many targets in site %s", (unsigned long long)pg->id,
                     cluster_site_name(node % CLUSTER_SITES));
    }
}

void layouts_check_targets(struct run *r)
{
    const struct map *map = cluster_newest_map(&r->cluster);
    const struct map_pool *pool = pool_in(map);

    for (uint32_t i = 0; pool != NULL && pool->domain != MAP_DOMAIN_OSD && i < pool->pg_count; i++)
        check_target(r, pool, map_pg(map, (uint64_t)pool->id << 32 | i));
}
