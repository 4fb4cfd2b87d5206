#include "tests/sim/faults/faults.h"

#include <string.h>

#include "osd/internal.h"
#include "osd/pg.h"
#include "tests/sim/faults/atlas.h"

/* Clocks; and what an operator, or the leader in his place, does at bad moments. */

enum { DEAD_MS = 200 }; /* before it is reached again, a node is declared dead */

/* ---- Clocks ---- */

void fault_clock(struct run *r)
{
    static const int64_t ms[] = {50, 3000, 3600 * 1000LL, 400LL * 24 * 3600 * 1000};
    struct prng *p = sim_prng(r->sim);
    uint32_t i = faults_any_node(r, p);
    int64_t jump = ms[prng_below(p, COUNT_OF(ms))];

    if (prng_chance(p, 1, 2))
        jump = -jump;
    faults_begun(r, FAULT_CLOCK, 0);
    run_note(r, "a clock is upset on node, wall clock jumps by ms", i + 1, (uint64_t)jump);
    sim_host_upset_clock(r->cluster.nodes[i].host, jump);
}

/* ---- The operator ---- */

static bool leads_raft(struct run *r, uint32_t i)
{
    struct raft_core_status st;

    if (!r->cluster.nodes[i].running || r->cluster.nodes[i].stopped)
        return false;
    meta_raft_status(r->cluster.nodes[i].meta, &st);
    return st.leader == r->cluster.nodes[i].id;
}

/* Often a moment after something was proposed. */
void fault_leader(struct run *r)
{
    struct prng *p = sim_prng(r->sim);
    uint64_t ns = faults_outage_ns(p);
    uint32_t i = 0, how = (uint32_t)prng_below(p, 3);

    while (i < r->nodes_count && !leads_raft(r, i))
        i++;
    if (i == r->nodes_count || r->restart_ns[i] != 0 || !atlas_allows(r, FAULT_LEADER))
        return;
    faults_begun(r, FAULT_LEADER, ns);
    run_note(r, "the leader is lost: node", i + 1, how);
    if (how == 2)
        sim_host_pause(r->cluster.nodes[i].host, ns);
    else
        faults_kill_node(r, i, how == 1, ns);
}

/* The storage network is cut, and clients have one of their own: those who are deposed and do not
 * know are asked, and those who follow them. */
void fault_back(struct run *r)
{
    if (r->cut_ns != 0)
        return;
    sim_net_spare_clients(r->sim, true);
    faults_cut_as(r, FAULT_BACK);
}

void fault_switch(struct run *r)
{
    struct prng *p = sim_prng(r->sim);
    uint32_t i = faults_any_node(r, p);
    uint32_t to = faults_any_node(r, p);

    if (leads_raft(r, to) && prng_chance(p, 3, 4))
        to = (to + 1) % r->nodes_count;
    if (cluster_switch_primaries(&r->cluster, i, to) <= 0)
        return;
    faults_begun(r, FAULT_SWITCH, NS_PER_S);
    run_note(r, "primaries are to go to node, asked at node", to + 1, i + 1);
}

static uint32_t count_reigns(const struct run *r, uint32_t node)
{
    uint32_t count = 0;

    for (uint32_t i = node; i < CLUSTER_OSDS; i += CLUSTER_NODES) {
        struct osd_status st = {0};
        if (r->cluster.osds[i].object != NULL)
            osd_status(r->cluster.osds[i].object, &st);
        count += st.pgs_active;
    }
    return count;
}

/* Who serves most; at times rather one that does not lead Raft, so that commands go on. */
uint32_t faults_busiest_primary(struct run *r)
{
    bool follower = prng_chance(sim_prng(r->sim), 3, 4);
    uint32_t best = 0, most = 0;

    for (uint32_t i = 0; i < CLUSTER_FOUNDERS; i++) {
        const struct cluster_node *n = &r->cluster.nodes[i];
        if (!n->running || n->stopped || r->cluster.osds[i].object == NULL ||
            (follower && leads_raft(r, i)))
            continue;
        uint32_t count = count_reigns(r, i);
        if (count >= most) {
            most = count;
            best = i;
        }
    }
    return best;
}

/* When a lease that was given now has run out by whatever clock. */
static uint64_t lease_ns(const struct run *r)
{
    uint32_t ms = r->cluster.options.lease_ms;

    return (ms != 0 ? ms : OSD_LEASE_MS) * NS_PER_MS * 11 / 10;
}

/* Who takes it for up grants it leases again when the cut ends. */
static bool is_down_for_all(const struct run *r, uint32_t node)
{
    for (uint32_t i = 0; i < CLUSTER_OSDS; i++) {
        const struct osd *other = r->cluster.osds[i].object;
        if (other == NULL || other->map == NULL || faults_node_of(i) == node)
            continue;
        for (uint32_t k = node; k < CLUSTER_OSDS; k += CLUSTER_NODES) {
            const struct map_osd *row = map_osd(other->map, r->cluster.osds[k].id);
            if (row != NULL && row->up)
                return false;
        }
    }
    return true;
}

/*
 * As if somebody had been refused a connection to the node that is cut off, by a firewall. Not
 * before its leases have run out: that this costs old reads for as long is known (node-conf.md).
 */
void faults_declare_dead(struct run *r)
{
    if (r->cut_ns != 0 && r->restart_ns[r->dead_node] == 0 && is_down_for_all(r, r->dead_node) &&
        cluster_declare_dead(&r->cluster, r->depose_at, r->dead_node, DEAD_MS * NS_PER_MS / 2))
        run_note(r, "declared dead, and lives: node", r->dead_node + 1, 0);
}

/*
 * A node is cut off from the others, and soon its primaries are given to another by command: it
 * does not know, and holds leases. At times who is to follow it restarts first, and does not
 * remember what it granted.
 */
void fault_depose(struct run *r)
{
    struct prng *p = sim_prng(r->sim);
    uint32_t a = faults_busiest_primary(r);
    uint32_t b = (a + 1 + (uint32_t)prng_below(p, 2)) % CLUSTER_FOUNDERS;
    uint32_t c = CLUSTER_FOUNDERS - a - b;
    uint64_t ns = ((prng_chance(p, 1, 3) ? 1300 : 3000) + prng_below(p, 1500)) * NS_PER_MS;

    if (r->cut_ns != 0 || r->depose_ns != 0 || r->restart_ns[a] != 0 || r->restart_ns[b] != 0 ||
        r->restart_ns[c] != 0)
        return;
    faults_begun(r, FAULT_DEPOSE, ns);
    run_note(r, "node is cut off and deposed, in favour of node", a + 1, b + 1);
    faults_cut_pair(r, a + 1, b + 1, 3);
    faults_cut_pair(r, a + 1, c + 1, 3);
    for (uint32_t i = CLUSTER_FOUNDERS; i < r->nodes_count; i++)
        faults_cut_pair(r, a + 1, i + 1, 3);
    r->cut_ns = sim_now(r->sim) + ns;
    r->depose_ns = sim_now(r->sim) + prng_below(p, 1000) * NS_PER_MS;
    r->busy_ns = r->cut_ns;
    r->depose_to = b;
    r->depose_at = c;
    if (ns > lease_ns(r) + 2ull * DEAD_MS * NS_PER_MS && ns / NS_PER_MS % 2 == 0) {
        r->dead_ns = r->cut_ns - DEAD_MS * NS_PER_MS;
        r->dead_node = a;
    }
    if (prng_chance(p, 1, 2))
        faults_kill_node(r, b, prng_chance(p, 1, 2), (20 + prng_below(p, 60)) * NS_PER_MS);
}

void faults_depose(struct run *r)
{
    const struct cluster_osd *to = &r->cluster.osds[r->depose_to];

    if (!to->node->running || (to->object != NULL && !to->object->registered))
        r->depose_ns = sim_now(r->sim) + 50 * NS_PER_MS;
    else
        cluster_switch_primaries(&r->cluster, r->depose_at, r->depose_to);
}

static bool has_joined(const struct run *r)
{
    return cluster_has_node(&r->cluster, CLUSTER_FOUNDERS);
}

/* Placement changes its mind, and changes it back, for as long as the leader is contradicted. */
void fault_move(struct run *r)
{
    struct prng *p = sim_prng(r->sim);
    uint64_t ns = (500 + prng_below(p, 6000)) * NS_PER_MS;

    if (r->move_ns != 0 || (!has_joined(r) && r->cluster.options.osds <= 1))
        return;
    faults_begun(r, FAULT_MOVE, ns);
    run_note(r, "placement groups are moved about, ms", ns / NS_PER_MS, 0);
    r->move_ns = sim_now(r->sim) + ns;
    if (prng_chance(p, 2, 3)) /* by maps that are late */
        fault_slow_net(r);
}

void faults_move_some(struct run *r)
{
    struct prng *p = sim_prng(r->sim);

    if (r->move_ns != 0 && prng_chance(p, 1, 3))
        cluster_move_pgs(&r->cluster, faults_any_node(r, p));
}
