#include "tests/sim/operators/upgrade.h"

#include "base/mark.h"
#include "meta/internal.h"
#include "tests/sim/run.h"

enum { RESTART_MS = 5000, BACK_MS = 500 };

static const uint32_t nobody = CLUSTER_NODES;

void upgrade_init(struct run *r)
{
    struct upgrade *u = &r->upgrade;

    prng_init(&u->prng, mix64(r->result->seed ^ 0x75706772616465ull));
    u->is_on = run_knob(r, KNOB_UPGRADE, prng_chance(&u->prng, 1, 4)) != 0;
    u->all_ns = (15 + prng_below(&u->prng, 30)) * NS_PER_S;
    u->level = u->is_on ? UPGRADE_OLD_LEVEL : META_LEVEL_LAST;
    u->regrets = nobody;
    u->impatient.is_on = u->is_on;
    prng_init(&u->impatient.prng, mix64(r->result->seed ^ 0x736f6f6eull));
    for (uint32_t i = 0; i < CLUSTER_FOUNDERS; i++)
        u->is_registered[i] = true;
}

static bool is_old(const struct cluster_node *n)
{
    return n->level == UPGRADE_OLD_LEVEL;
}

bool upgrade_has_all(const struct run *r)
{
    for (uint32_t i = 0; i < CLUSTER_NODES; i++) {
        if (cluster_has_node(&r->cluster, i) && is_old(&r->cluster.nodes[i]))
            return false;
    }
    return true;
}

bool upgrade_is_over(const struct run *r)
{
    return r->upgrade.level == META_LEVEL_LAST;
}

bool upgrade_has_reached_gateways(const struct run *r)
{
    for (const struct cluster_node *n = r->cluster.nodes; n < r->cluster.nodes + CLUSTER_NODES;
         n++) {
        const struct map *map = n->running && !n->stopped ? client_map(n->client) : NULL;
        if (map != NULL && map->level < META_LEVEL_LAST)
            return false;
    }
    return upgrade_is_over(r);
}

/* ---- Which program a node begins with ---- */

static bool begins_old(struct run *r, uint32_t index)
{
    struct upgrade *u = &r->upgrade;
    bool chance = prng_chance(&u->prng, 1, 2);

    if (upgrade_is_over(r) || u->is_too_old[index])
        return false;
    return u->regrets == index || (chance && sim_now(r->sim) < u->all_ns);
}

/* The last node has the new program, and another one goes back at that very moment. */
static void regret(struct run *r, uint32_t last)
{
    struct upgrade *u = &r->upgrade;
    uint32_t node = (last + 1 + (uint32_t)prng_below(&u->prng, 2)) % CLUSTER_FOUNDERS;
    uint64_t back_ns = sim_now(r->sim) + prng_below(&u->prng, BACK_MS) * NS_PER_MS;

    if (node == last || !r->cluster.nodes[node].running)
        return;
    u->has_regretted = true;
    u->regrets = node;
    faults_end_node(r, node, false, back_ns);
}

void upgrade_install(struct run *r, uint32_t index)
{
    struct upgrade *u = &r->upgrade;
    struct cluster_node *n = &r->cluster.nodes[index];
    bool was_old = is_old(n);

    if (!u->is_on)
        return;
    n->level = begins_old(r, index) ? UPGRADE_OLD_LEVEL : 0;
    if (was_old != is_old(n))
        run_note(r, was_old ? "upgraded: node" : "back to its old program: node", index + 1, 0);
    MARK_IF(!was_old && is_old(n), node_goes_back_to_its_old_program);
    MARK_IF(is_old(n) && u->snapshot_is_new[index], old_program_reads_a_snapshot_of_the_new_one);
    if (u->regrets == index)
        u->regrets = nobody;
    if (upgrade_has_all(r) && !u->has_regretted)
        regret(r, index);
}

/* ---- The operator ---- */

/* One node at a time is away for that. */
static uint32_t choose_node(struct run *r)
{
    uint32_t old = nobody;

    for (uint32_t i = 0; i < CLUSTER_NODES; i++) {
        const struct cluster_node *n = &r->cluster.nodes[i];
        if (cluster_has_node(&r->cluster, i) && (!n->running || n->stop.state != STOP_NONE))
            return nobody;
        if (cluster_has_node(&r->cluster, i) && is_old(n))
            old = i;
    }
    if (sim_now(r->sim) >= r->upgrade.all_ns || upgrade_is_over(r))
        return old;
    return (uint32_t)prng_below(&r->upgrade.prng, CLUSTER_FOUNDERS);
}

/* The cluster must refuse it: an old program would stop at its entry. */
static bool next_new_command(struct run *r, struct shares *s, const struct map *map,
                             struct meta_command *out)
{
    (void)s, (void)map;
    *out = (struct meta_command){.kind = META_IMAGE_ADMIT,
                                 .image_admit = {.image = 1, .host_ip = {1}}};
    check(meta_command_level(out) > UPGRADE_OLD_LEVEL);
    return !upgrade_is_over(r);
}

void upgrade_step(struct run *r)
{
    struct upgrade *u = &r->upgrade;
    uint64_t now = sim_now(r->sim);

    if (!u->is_on || (upgrade_is_over(r) && upgrade_has_all(r)))
        return;
    shares_operate(r, &u->impatient, next_new_command);
    if (now < u->next_ns)
        return;
    uint32_t node = choose_node(r);
    if (node == nobody)
        return;
    u->next_ns = now + prng_below(&u->prng, RESTART_MS) * NS_PER_MS;
    faults_restart_node(r, node);
}

bool upgrade_takes_stop(struct run *r, uint32_t index)
{
    struct upgrade *u = &r->upgrade;

    u->is_too_old[index] = u->may_rise && is_old(&r->cluster.nodes[index]);
    MARK_IF(u->is_too_old[index], old_program_comes_back_too_late);
    return u->is_too_old[index];
}

/* ---- Has the level risen? ---- */

static void look_at_node(struct run *r, uint32_t i)
{
    struct upgrade *u = &r->upgrade;
    const struct cluster_node *n = &r->cluster.nodes[i];
    struct raft_core_status st;

    if (n->id == 0) /* it was wiped */
        u->is_registered[i] = false;
    if (!n->running || n->stopped)
        return;
    meta_raft_status(n->meta, &st);
    if (st.snapshot_index > u->snapshots[i])
        u->snapshot_is_new[i] = !is_old(n);
    u->snapshots[i] = st.snapshot_index;
    u->is_registered[i] = u->is_registered[i] || meta_is_registered(n->meta);
    if (meta_state_level(n->meta->state) > u->level)
        u->level = meta_state_level(n->meta->state);
}

void upgrade_look(struct run *r)
{
    struct upgrade *u = &r->upgrade;
    bool may_rise = true;

    if (upgrade_is_over(r))
        return;
    for (uint32_t i = 0; i < CLUSTER_NODES; i++)
        may_rise = may_rise && !(is_old(&r->cluster.nodes[i]) && u->is_registered[i]);
    u->may_rise = u->may_rise || may_rise;
    for (uint32_t i = 0; i < CLUSTER_NODES; i++)
        look_at_node(r, i);
    if (!upgrade_is_over(r))
        return;
    run_note(r, "the feature level has risen", u->level, 0);
    MARK_IF(!r->stopping, level_rises_under_load);
    if (!u->may_rise)
        run_fail(r, "the feature level rose before all nodes had a program that knows it");
}
