#include "tests/sim/cluster/fabric.h"

#include "base/mark.h"
#include "tests/sim/faults/faults.h"

enum { FAULT_STEPS = 300, FAULT_MS_MAX = 6000, NARROW_BYTES = 1024 };
enum { FABRIC_CUT, FABRIC_NARROW, FABRIC_DEVICE, FABRIC_MEMORY, FABRIC_FAULTS };

void fabric_begin(struct run *r)
{
    r->fabric.has_faults = run_knob(r, KNOB_RDMA, 0) == 2;
    prng_init(&r->fabric.prng, mix64(r->result->seed ^ 0x666162726963ull));
}

static void fabric_heal(struct run *r)
{
    sim_fabric_cut(r->cluster.fabric, false);
    sim_fabric_narrow(r->cluster.fabric, 0);
}

static void fabric_hurt(struct run *r)
{
    struct prng *p = &r->fabric.prng;
    const uint64_t kind = prng_below(p, FABRIC_FAULTS), ms = prng_below(p, FAULT_MS_MAX);
    const struct cluster_node *n = &r->cluster.nodes[faults_any_node(r, p)];

    run_note(r, "fabric", kind, ms);
    r->fabric.heals_ns = sim_now(r->sim) + ms * NS_PER_MS;
    if (kind == FABRIC_CUT) {
        MARK(fabric_is_cut);
        sim_fabric_cut(r->cluster.fabric, true);
    } else if (kind == FABRIC_NARROW) {
        MARK(fabric_drops_large_packets);
        sim_fabric_narrow(r->cluster.fabric, NARROW_BYTES);
    } else if (kind == FABRIC_DEVICE && n->running) {
        MARK(rdma_device_fails);
        sim_verbs_fail(n->rdma);
    } else if (n->running) {
        MARK(rdma_device_locks_no_more);
        sim_verbs_limit(n->rdma, 0);
    }
}

void fabric_step(struct run *r)
{
    struct fabric *f = &r->fabric;

    if (!r->cluster.options.rdma)
        return;
    for (uint32_t i = 0; i < r->nodes_count; i++) {
        const struct cluster_node *n = &r->cluster.nodes[i];
        f->has_carried = f->has_carried || (n->running && sim_verbs_bytes_read(n->rdma) > 0);
    }
    if (!f->has_faults || !f->has_carried || sim_now(r->sim) < f->heals_ns)
        return;
    fabric_heal(r);
    if (prng_chance(&f->prng, 1, FAULT_STEPS))
        fabric_hurt(r);
}

void fabric_end(struct run *r)
{
    if (!r->cluster.options.rdma)
        return;
    fabric_heal(r);
    if (!r->fabric.has_carried)
        run_fail(r, "no data was fetched over RDMA");
}
