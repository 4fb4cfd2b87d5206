/* Faults of whole sites or racks, and of the links between them. Only seeds with a layout have them. */

#include "tests/sim/faults/faults.h"

void faults_cut_sites(struct run *r, uint32_t site, uint32_t other, uint32_t ways)
{
    for (uint32_t a = site; a < CLUSTER_NODES; a += CLUSTER_SITES) {
        for (uint32_t b = other; b < CLUSTER_NODES; b += CLUSTER_SITES)
            faults_cut_pair(r, a + 1, b + 1, ways);
    }
}

void faults_isolate_site(struct run *r, uint32_t site)
{
    for (uint32_t i = 1; i < CLUSTER_SITES; i++)
        faults_cut_sites(r, site, (site + i) % CLUSTER_SITES, 3);
}

/* Some end before anybody reacts, some amid the failover, and some after it. */
static uint64_t draw_duration(struct prng *p)
{
    return (300 + prng_below(p, prng_chance(p, 1, 2) ? 3000 : 9000)) * NS_PER_MS;
}

void fault_link(struct run *r)
{
    struct prng *p = sim_prng(r->sim);
    const uint64_t ns = draw_duration(p);
    const uint32_t ways = prng_chance(p, 2, 3) ? 3 : 1 + (uint32_t)prng_below(p, 2);

    if (r->cut_ns != 0 || r->layouts.kind == LAYOUT_FLAT)
        return;
    faults_begun(r, FAULT_LINK, ns);
    run_note(r, "the link between the sites fails: ways", ways, 0);
    faults_cut_sites(r, 0, 1, ways);
    r->cut_ns = sim_now(r->sim) + ns;
}

void fault_site(struct run *r)
{
    struct prng *p = sim_prng(r->sim);
    const uint64_t ns = draw_duration(p);
    const uint32_t site = (uint32_t)prng_below(p, 2);
    const bool is_cut = prng_chance(p, 1, 2), power = prng_chance(p, 1, 2);

    if (r->cut_ns != 0 || r->layouts.kind == LAYOUT_FLAT)
        return;
    faults_begun(r, FAULT_SITE, ns);
    run_note(r, "a site is lost: site, cut off", site, is_cut);
    if (is_cut) {
        faults_isolate_site(r, site);
        r->cut_ns = sim_now(r->sim) + ns;
    }
    for (uint32_t i = site; !is_cut && i < CLUSTER_NODES; i += CLUSTER_SITES)
        faults_kill_node(r, i, power, ns);
}
