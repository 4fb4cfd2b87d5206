#include "tests/sim/checks/core.h"

#include "meta/doubt.h"
#include "tests/sim/checks/checks.h"
#include "tests/sim/cluster/disks.h"
#include "tests/sim/operators/doubts.h"

enum { STEP_MS = 20, ANSWER_LIMIT_S = 60, STUCK_S = 35 };

/* How the one that is left out fares. */
enum rest {
    REST_DOWN,
    REST_LOST_POWER,
    REST_CUT,
    REST_DEAF, /* it speaks, and hears nothing */
    REST_MUTE,
    REST_SLOW,
    REST_STUCK,
    REST_PAIR, /* it and one other do not reach each other; the rest reaches both */
    REST_KINDS
};

static const char *const rest_names[REST_KINDS] = {
    [REST_DOWN] = "a core is healed; down stays node",
    [REST_LOST_POWER] = "a core is healed; without power stays node",
    [REST_CUT] = "a core is healed; cut off stays node",
    [REST_DEAF] = "a core is healed; deaf stays node",
    [REST_MUTE] = "a core is healed; mute stays node",
    [REST_SLOW] = "a core is healed; with a slow disk stays node",
    [REST_STUCK] = "a core is healed; with a disk that is stuck stays node",
    [REST_PAIR] = "a core is healed; cut off from one other stays node",
};

static void rest_cut(struct run *r, uint32_t rest, bool hears, bool speaks)
{
    for (uint32_t i = 0; i < CLUSTER_NODES; i++) {
        if (i == rest)
            continue;
        if (!hears)
            sim_net_cut(r->sim, i + 1, rest + 1, true);
        if (!speaks)
            sim_net_cut(r->sim, rest + 1, i + 1, true);
    }
    r->cut_ns = UINT64_MAX;
}

static void rest_cut_from_one(struct run *r, uint32_t rest)
{
    uint32_t other = rest == 0 ? 1 : 0;

    sim_net_cut(r->sim, other + 1, rest + 1, true);
    sim_net_cut(r->sim, rest + 1, other + 1, true);
    r->cut_ns = UINT64_MAX;
}

static void rest_begin(struct run *r, uint32_t rest, enum rest kind)
{
    run_note(r, rest_names[kind], rest + 1, 0);
    switch (kind) {
    case REST_DOWN:
    case REST_LOST_POWER: /* by itself it does not come back */
        if (r->cluster.nodes[rest].running)
            faults_end_node(r, rest, kind == REST_LOST_POWER, UINT64_MAX);
        r->restart_ns[rest] = UINT64_MAX;
        return;
    case REST_CUT:
        rest_cut(r, rest, false, false);
        return;
    case REST_DEAF:
        rest_cut(r, rest, false, true);
        return;
    case REST_MUTE:
        rest_cut(r, rest, true, false);
        return;
    case REST_SLOW:
        sim_disk_set_slow(r->cluster.nodes[rest].host, 1, 4, 500 * NS_PER_MS);
        r->slow_disk_ns[rest] = UINT64_MAX;
        return;
    case REST_STUCK: /* it ends by itself */
        sim_disk_stick(r->cluster.nodes[rest].host, STUCK_S * NS_PER_S);
        r->stuck_ns[rest] = sim_now(r->sim) + STUCK_S * NS_PER_S;
        return;
    case REST_PAIR:
        rest_cut_from_one(r, rest);
        return;
    case REST_KINDS:
        return;
    }
}

static void rest_end(struct run *r, uint32_t rest, enum rest kind)
{
    run_note(r, "and comes back", rest + 1, 0);
    if (kind <= REST_LOST_POWER)
        r->restart_ns[rest] = 1;
    else if (kind == REST_SLOW)
        r->slow_disk_ns[rest] = 1;
    else if (kind != REST_STUCK)
        r->cut_ns = 1;
    faults_due(r);
}

/* ---- What is required of the core ---- */

/* Every client of the core has been answered something that it asked after `since`. */
static bool core_is_answered(const struct run *r, uint32_t rest, uint64_t since)
{
    for (uint32_t i = 0; i < WORKERS; i++) {
        const struct worker *w = &r->workers[i];
        if (w->node != rest && w->answered_call_ns < since)
            return false;
    }
    return true;
}

static void core_step(struct run *r)
{
    run_until(r, sim_now(r->sim) + STEP_MS * NS_PER_MS);
    checks_step(r);
    faults_due(r);
}

/* A SHRINK that was on its way has left a coded PG k shards, and one of them is the rest's. */
static bool core_lacks_shards(struct run *r, uint32_t rest)
{
    return r->coded.k != 0 && !node_can_be_spared(&r->cluster, rest);
}

/* Some PGs are not active, and each of them has, beside the rest, only a disk that was put back. */
static bool core_lacks_sound_copies(struct run *r, uint32_t rest)
{
    struct cluster *c = &r->cluster;
    const struct map *map = cluster_newest_map(c);
    uint32_t waiting = 0;

    for (uint32_t i = 0; map != NULL && i < map->pgs_count; i++) {
        const struct map_pg *pg = &map->pgs[i];
        for (uint32_t k = 0; !pg->active && k < pg->set_count; k++) {
            const uint32_t place = cluster_find_osd(c, pg->set[k]);
            if (c->osds[place].node != &c->nodes[rest] && !r->disk_lies[place])
                return false;
        }
        waiting += !pg->active;
    }
    return waiting > 0;
}

/* A PG is in doubt, and a disk may really have lost writes: the operator brings the rest back. */
static bool core_may_lack_writes(struct run *r)
{
    const struct map *map = cluster_newest_map(&r->cluster);
    uint32_t cursor = 0;

    return r->put_back && map != NULL && doubt_next(map, &cursor) != NULL;
}

/* False: it cannot be, for lack of shards or sound copies. */
static bool core_is_active(struct run *r, uint32_t rest)
{
    uint64_t limit = sim_now(r->sim) + ACTIVE_LIMIT_S * NS_PER_S;

    while (r->result->why[0] == 0 && !checks_all_active(r) && sim_now(r->sim) < limit) {
        core_step(r);
        doubts_operate(r, rest);
    }
    if (r->result->why[0] != 0 || checks_all_active(r))
        return true;
    if (core_lacks_shards(r, rest) || core_lacks_sound_copies(r, rest) || core_may_lack_writes(r))
        return false;
    run_fail(r, "a PG was not active %d s after a core was healed", ACTIVE_LIMIT_S);
    return true;
}

void core_run(struct run *r)
{
    struct prng *p = &r->tides;
    uint32_t rest = (uint32_t)prng_below(p, r->nodes_count);
    enum rest kind = (enum rest)run_knob(r, KNOB_REST, prng_below(p, REST_KINDS));
    uint64_t begin = sim_now(r->sim);

    if (begin < r->rotten_ns)
        return; /* the copy that is sound may be on the node that is left out */
    if (!cluster_has_node(&r->cluster, rest))
        rest = 0;
    if (!node_can_be_spared(&r->cluster, rest))
        return; /* it is the only one left who has not lost its disk */
    if (kind <= REST_LOST_POWER)
        r->restart_ns[rest] = r->cluster.nodes[rest].running ? r->restart_ns[rest] : UINT64_MAX;
    faults_heal(r);
    rest_begin(r, rest, kind);
    if (!core_is_active(r, rest)) {
        rest_end(r, rest, kind);
        return;
    }

    uint64_t since = sim_now(r->sim);
    while (r->result->why[0] == 0 && !core_is_answered(r, rest, since) &&
           sim_now(r->sim) < since + ANSWER_LIMIT_S * NS_PER_S) {
        core_step(r);
        doubts_operate(r, rest);
        if (core_lacks_shards(r, rest) || core_may_lack_writes(r)) {
            rest_end(r, rest, kind);
            return;
        }
    }
    if (r->result->why[0] == 0 && !core_is_answered(r, rest, since))
        run_fail(r, "a client of the core had no answer %d s after it was healed", ANSWER_LIMIT_S);
    r->result->core_ms = (sim_now(r->sim) - begin) / NS_PER_MS;
    r->result->cores++;
    rest_end(r, rest, kind);
}
