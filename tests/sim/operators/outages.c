#include "tests/sim/operators/outages.h"

#include <string.h>

#include "base/mark.h"
#include "meta/internal.h"
#include "tests/sim/faults/faults.h"
#include "tests/sim/operators/doubts.h"
#include "tests/sim/operators/scene.h"

enum { FAILOVER_S = 20, LEAD_LIMIT_S = 120, STALE_WATCH_MS = 10000 };

/* What the waits below are about. */
static struct {
    uint32_t site;     /* that is to serve */
    uint32_t nodes;    /* whose clients are to be served; a bit for each index */
    uint64_t since_ns; /* of requests that count */
} expected;

static void pass_ms(struct scene *s, uint64_t ms)
{
    for (uint64_t passed = 0; passed < ms && !scene_has_failed(s); passed += SCENE_STEP_MS)
        scene_step(s->run);
}

static bool await_for(struct scene *s, uint32_t limit_s, bool (*holds)(struct run *r),
                      const char *what)
{
    s->limit_s = limit_s;
    return scene_await(s, holds, what);
}

static const struct map_pg *pg_at(struct run *r, uint32_t number)
{
    return map_pg(cluster_newest_map(&r->cluster), (uint64_t)layouts_pool(r)->id << 32 | number);
}

static bool is_healed(struct run *r)
{
    doubts_operate(r, CLUSTER_NODES);
    return run_is_whole(r) && cluster_raft_is_whole(&r->cluster);
}

static bool heal(struct scene *s)
{
    struct run *r = s->run;

    for (uint32_t i = 0; i < CLUSTER_NODES; i++) {
        if (cluster_has_node(&r->cluster, i) && r->restart_ns[i] != 0)
            r->restart_ns[i] = 1;
    }
    faults_heal(r);
    return await_for(s, SCENE_LIMIT_S, is_healed, "a whole cluster around an outage");
}

static void end_nodes(struct scene *s, uint32_t nodes)
{
    for (uint32_t i = 0; i < CLUSTER_NODES; i++) {
        if ((nodes >> i & 1) != 0 && s->run->cluster.nodes[i].running)
            faults_end_node(s->run, i, prng_chance(&s->prng, 1, 2), UINT64_MAX);
        if ((nodes >> i & 1) != 0)
            s->run->restart_ns[i] = UINT64_MAX;
    }
}

static uint32_t nodes_of(uint32_t site)
{
    return (1u << site | 1u << (site + CLUSTER_SITES)) & ((1u << CLUSTER_NODES) - 1);
}

static bool are_clients_served(struct run *r)
{
    for (const struct worker *w = r->workers; w < r->workers + WORKERS; w++) {
        if ((expected.nodes >> w->node & 1) != 0 && w->answered_call_ns < expected.since_ns)
            return false;
    }
    return true;
}

static bool await_clients(struct scene *s, uint32_t nodes)
{
    expected.nodes = nodes;
    expected.since_ns = sim_now(s->run->sim);
    return await_for(s, SCENE_LIMIT_S, are_clients_served, "answers to the remaining clients");
}

static bool submit(struct scene *s, const struct meta_command *command)
{
    struct meta_result result;

    if (!cluster_command(&s->run->cluster, 0, command, &result))
        run_fail(s->run, "a pool was not changed: %.100s", result.message);
    s->run->layouts.settled_ns = UINT64_MAX;
    return !scene_has_failed(s) && heal(s);
}

/* ---- The lead ---- */

/* A bit for each node that has data, and that the pool's lead names. */
static uint32_t lead_nodes(struct run *r)
{
    const char *lead = layouts_pool(r)->lead;
    uint32_t nodes = 0;

    for (uint32_t i = 0; i < CLUSTER_NODES; i++) {
        if (cluster_has_node(&r->cluster, i) && !cluster_is_witness(&r->cluster, i) &&
            (strcmp(lead, r->cluster.nodes[i].name) == 0 ||
             strcmp(lead, cluster_site_name(i % CLUSTER_SITES)) == 0))
            nodes |= 1u << i;
    }
    return nodes;
}

static bool are_primaries_on_lead(struct run *r)
{
    const uint32_t nodes = lead_nodes(r);

    for (uint32_t i = 0; i < layouts_pool(r)->pg_count; i++) {
        const struct map_pg *pg = pg_at(r, i);
        if (!pg->active || (nodes >> scene_node_of(r, pg->primary) & 1) == 0)
            return false;
    }
    return true;
}

static void lose_lead_host(struct scene *s)
{
    struct run *r = s->run;
    const uint32_t nodes = lead_nodes(r), lost = nodes & -nodes;

    if (nodes == 0 || !await_for(s, LEAD_LIMIT_S, are_primaries_on_lead, "primaries on the lead"))
        return;
    MARK(primaries_are_on_the_lead);
    if (!coded_spares_a_node(r) || r->put_back || !prng_chance(&s->prng, 1, 2))
        return;
    run_note(r, "a host of the lead fails: nodes", lost, 0);
    end_nodes(s, lost);
    if (await_clients(s, ~lost) && heal(s) &&
        await_for(s, LEAD_LIMIT_S, are_primaries_on_lead, "primaries back on the lead"))
        MARK(lead_host_gets_its_primaries_back);
}

/* ---- Raft ---- */

static struct cluster_node *raft_leader(struct run *r, struct raft_core_status *status)
{
    for (struct cluster_node *n = r->cluster.nodes; n < r->cluster.nodes + CLUSTER_NODES; n++) {
        if (!n->running || n->stopped)
            continue;
        meta_raft_status(n->meta, status);
        if (status->leading)
            return n;
    }
    return NULL;
}

/* With five nodes that is 2 + 2 + 1. */
static bool do_all_nodes_vote(struct run *r)
{
    struct raft_core_status status;
    uint32_t voters = 0, ours = 0;

    if (raft_leader(r, &status) == NULL)
        return false;
    for (uint32_t k = 0; k < status.members_count; k++) {
        if (status.members[k].role != RAFT_CORE_VOTER)
            continue;
        voters++;
        for (uint32_t i = 0; i < CLUSTER_NODES; i++)
            ours += r->cluster.nodes[i].id == status.members[k].id;
    }
    return voters == CLUSTER_NODES && ours == CLUSTER_NODES;
}

static void move_leadership(struct scene *s)
{
    struct raft_core_status status;
    const struct cluster_node *leader = raft_leader(s->run, &status);
    const struct cluster_node *to = &s->run->cluster.nodes[prng_below(&s->prng, CLUSTER_NODES)];

    if (leader == NULL || leader == to || meta_hands_over(leader->meta))
        return;
    run_note(s->run, "Raft is to be led by node, in place of node", to->id, leader->id);
    meta_hand_over(leader->meta, to->id);
}

/* ---- Two sites ---- */

static bool is_pool_on_site(struct run *r)
{
    for (uint32_t i = 0; i < layouts_pool(r)->pg_count; i++) {
        const struct map_pg *pg = pg_at(r, i);
        for (uint32_t k = 0; k < pg->set_count; k++) {
            if (!pg->active || layouts_site_of(r, pg->set[k]) != expected.site)
                return false;
        }
    }
    return true;
}

/* An idle owner on the other site may not have noticed anything, but the volumes here are in use. */
static bool are_volumes_on_site(struct run *r)
{
    const struct map *map = cluster_newest_map(&r->cluster);

    for (const struct map_volume *v = map->volumes; v < map->volumes + map->volumes_count; v++) {
        if (map_image(map, v->image)->pool == layouts_pool(r)->id &&
            v->owner != r->cluster.nodes[expected.site].id &&
            v->owner != r->cluster.nodes[expected.site + CLUSTER_SITES].id)
            return false;
    }
    return true;
}

static void cut_link(struct run *r, uint32_t ways)
{
    faults_cut_sites(r, 0, 1, ways);
    r->cut_ns = UINT64_MAX;
}

/* Returns the site that is to serve, given the one that is preferred while both are whole. */
static uint32_t begin_outage(struct scene *s, enum outage kind, uint32_t preferred)
{
    struct run *r = s->run;
    const uint32_t lot = (uint32_t)prng_below(&s->prng, 2);

    run_note(r, "an outage begins: kind, preferred site", kind, preferred);
    if (kind == OUTAGE_SITE_CRASHES) {
        end_nodes(s, nodes_of(lot));
        return 1 - lot;
    }
    if (kind == OUTAGE_SITE_IS_CUT_OFF) {
        faults_isolate_site(r, lot);
        r->cut_ns = UINT64_MAX;
        return 1 - lot;
    }
    if (kind == OUTAGE_LINK_AND_HOST) {
        end_nodes(s, 1u << (preferred + lot * CLUSTER_SITES));
        pass_ms(s, 6000);
    }
    for (uint32_t i = 0; kind == OUTAGE_LINK_FLAPS && i < 4; i++) {
        cut_link(r, 3);
        pass_ms(s, 300 + prng_below(&s->prng, 5000));
        sim_net_heal_all(r->sim);
        pass_ms(s, 100 + prng_below(&s->prng, 3000));
    }
    cut_link(r, kind == OUTAGE_LINK_ONE_WAY ? 1 + lot : 3);
    for (uint32_t i = 0; kind == OUTAGE_LINK_AND_ELECTIONS && i < 3; i++) {
        pass_ms(s, prng_below(&s->prng, 2500));
        move_leadership(s);
    }
    return kind == OUTAGE_LINK_AND_HOST ? 1 - preferred : preferred;
}

/* Everything else returns. */
static void lose_serving_site(struct scene *s)
{
    struct run *r = s->run;

    run_note(r, "the site that serves fails too: site", expected.site, 0);
    for (uint32_t i = 0; i < CLUSTER_NODES; i++)
        r->restart_ns[i] = r->restart_ns[i] != 0;
    end_nodes(s, nodes_of(expected.site));
    r->cut_ns = 1;
    for (uint32_t ms = 0; ms < STALE_WATCH_MS && !scene_has_failed(s); ms += SCENE_STEP_MS) {
        scene_step(r);
        for (uint32_t i = 0; i < layouts_pool(r)->pg_count; i++) {
            const struct map_pg *pg = pg_at(r, i);
            if (pg->active && layouts_site_of(r, pg->primary) != expected.site)
                run_fail(r, "pg %llx is served by the site that lacks writes",
                         (unsigned long long)pg->id);
        }
    }
    MARK(outdated_site_waits);
}

static void run_sites(struct scene *s)
{
    struct run *r = s->run;
    const enum outage kind = (enum outage)run_knob(r, KNOB_OUTAGE, prng_below(&s->prng, OUTAGES));
    struct meta_command change = layouts_change(layouts_pool(r));

    change.pool_define.lead = cluster_site_name((uint32_t)prng_below(&s->prng, 2));
    if (prng_chance(&s->prng, 1, 2) && !submit(s, &change))
        return;
    if (!await_for(s, LEAD_LIMIT_S, do_all_nodes_vote, "two voters in each site and a witness"))
        return;
    move_leadership(s);
    pass_ms(s, 1000 + prng_below(&s->prng, 6000));
    if (!heal(s))
        return;
    expected.site = begin_outage(s, kind, (lead_nodes(r) & nodes_of(1)) != 0);
    if (!await_for(s, FAILOVER_S, is_pool_on_site, "all PGs on the expected site") ||
        !await_clients(s, nodes_of(expected.site)) ||
        !await_for(s, FAILOVER_S, are_volumes_on_site, "all volumes on the expected site"))
        return;
    MARK_IF(kind < OUTAGE_SITE_CRASHES, one_site_serves_without_the_link);
    MARK_IF(kind >= OUTAGE_SITE_CRASHES, one_site_serves_without_the_other);
    if (prng_chance(&s->prng, 1, 3))
        lose_serving_site(s);
}

static void run_racks(struct scene *s)
{
    struct run *r = s->run;
    const uint32_t lost = nodes_of((uint32_t)prng_below(&s->prng, CLUSTER_SITES));
    struct meta_command change = layouts_change(layouts_pool(r));

    change.pool_define.min_size = r->coded.k;
    if (!await_for(s, LEAD_LIMIT_S, do_all_nodes_vote, "voters in all racks") ||
        !submit(s, &change))
        return;
    run_note(r, "a rack is cut off: nodes", lost, 0);
    faults_isolate_site(r, (uint32_t)__builtin_ctz(lost));
    r->cut_ns = UINT64_MAX;
    if (await_clients(s, ~lost))
        MARK(code_serves_without_a_rack);
}

/* A disk that has lost writes may make a PG wait for the very nodes that are to fail. */
static bool are_disks_sound(struct run *r)
{
    faults_look_at_put_back(r, sim_now(r->sim));
    return is_healed(r) && !r->put_back && sim_now(r->sim) >= r->rotten_ns && !paging_has_damage(r);
}

void outages_run(struct run *r)
{
    static struct scene s;

    if (r->layouts.kind == LAYOUT_FLAT && !r->layouts.leads.is_on)
        return;
    scene_init(&s, r, 0x6f7574616765ull, 0);
    if (!heal(&s) || !await_for(&s, LEAD_LIMIT_S, are_disks_sound, "sound disks before an outage"))
        return;
    lose_lead_host(&s);
    if (r->layouts.kind == LAYOUT_SITES && !scene_has_failed(&s))
        run_sites(&s);
    if (r->layouts.kind == LAYOUT_RACKS && !scene_has_failed(&s))
        run_racks(&s);
    if (!scene_has_failed(&s))
        heal(&s);
}
