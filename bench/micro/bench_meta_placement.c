/*
 * How well placement spreads a pool, and what it moves when the cluster changes.
 *
 *   bench_meta_placement [OSDS_MAX]
 *
 * Clusters of 3 to 10,000 OSDs, of equal size or of 4 to 16 TB, in hosts or racks. Each gets a pool
 * with 3 copies, and a power of two of PGs: 64 copies for each OSD, or as many PGs as a cluster may
 * have. What is beyond the most that a pool is made with, it gets by splitting. Then one thing at a
 * time changes, and placement runs again from there. Prints the table of
 * docs/benchmarks/scale.md, which explains the main columns.
 */

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/pool.h"
#include "base/prng.h"
#include "meta/leader/placement.h"

enum { OSDS_MAX = 13500, REPLICAS = 3, PGS_OF_OSD = 64 };

struct world {
    struct placement_osd osds[OSDS_MAX];
    uint32_t osds_count, domains_count;
    struct placement_pg *pgs;
    uint32_t pgs_count;
    double ideal[OSDS_MAX];
};

/* Copies for each OSD by its weight; a domain gets one of each PG at most, and others the rest. */
static void find_ideal(const struct world *w, double *ideal)
{
    double *weight = mem_zalloc(OSDS_MAX * sizeof(*weight));
    bool *full = mem_zalloc(OSDS_MAX * sizeof(*full));
    double all = w->pgs_count, rest = all * REPLICAS, weights = 0;

    for (uint32_t i = 0; i < w->osds_count; i++) {
        weight[w->osds[i].domain] += w->osds[i].weight;
        weights += w->osds[i].weight;
    }
    for (bool again = true; again;) {
        again = false;
        for (uint32_t d = 0; d < w->domains_count; d++) {
            if (full[d] || weight[d] <= 0 || rest * weight[d] < all * weights)
                continue;
            again = full[d] = true;
            rest -= all;
            weights -= weight[d];
        }
    }
    for (uint32_t i = 0; i < w->osds_count; i++) {
        uint32_t d = w->osds[i].domain;
        double of = full[d] ? all / weight[d] : rest / weights;
        ideal[i] = w->osds[i].weight == 0 ? 0 : of * w->osds[i].weight;
    }
    free(weight);
    free(full);
}

static bool has(const struct placement_pg *g, uint32_t osd)
{
    for (uint8_t i = 0; i < g->count; i++) {
        if (g->osds[i] == osd)
            return true;
    }
    return false;
}

static double most(double a, double b)
{
    return a > b ? a : b;
}

/* Splits each PG, as a cluster does that wants more than a pool is made with: both have the same
 * members until placement runs. */
static void split_all(struct world *w)
{
    w->pgs = mem_realloc(w->pgs, (size_t)2 * w->pgs_count * sizeof(*w->pgs));
    memcpy(w->pgs + w->pgs_count, w->pgs, w->pgs_count * sizeof(*w->pgs));
    for (uint32_t k = 0; k < w->pgs_count; k++)
        w->pgs[w->pgs_count + k].id += w->pgs_count;
    w->pgs_count *= 2;
}

/* How far from a whole number. */
static double rounded_off(double x)
{
    double rest = x - (double)(uint64_t)x;
    return rest < 0.5 ? rest : 1 - rest;
}

static double part(double of, double whole)
{
    return whole > 0 ? 100 * of / whole : 0;
}

static void say_spread(const struct world *w)
{
    double *held = mem_zalloc(OSDS_MAX * sizeof(*held)), *led = mem_zalloc(OSDS_MAX * sizeof(*led));
    double over = 0, under = 0, whole = 0, first = 0;

    for (uint32_t k = 0; k < w->pgs_count; k++) {
        led[w->pgs[k].osds[0] - 1]++;
        for (uint8_t i = 0; i < w->pgs[k].count; i++)
            held[w->pgs[k].osds[i] - 1]++;
    }
    for (uint32_t i = 0; i < w->osds_count; i++) {
        double ideal = w->ideal[i];
        over = most(over, part(held[i] - ideal, ideal));
        under = most(under, part(ideal - held[i], ideal));
        whole = most(whole, part(rounded_off(ideal), ideal));
        first = most(first, led[i] - ideal / REPLICAS);
    }
    printf(" +%.1f -%.1f | %.1f | +%.1f |", over, under, whole, first);
    free(held);
    free(led);
}

/* Returns the milliseconds of CPU that it took. */
static double place(struct world *w, double *needed, uint32_t *moved)
{
    struct placement_pg *before = mem_zalloc(w->pgs_count * sizeof(*before));
    double *ideal = mem_zalloc(OSDS_MAX * sizeof(*ideal));

    memcpy(before, w->pgs, w->pgs_count * sizeof(*before));
    find_ideal(w, ideal);
    *needed = *moved = 0;
    for (uint32_t i = 0; i < w->osds_count; i++)
        *needed += most(0, ideal[i] - w->ideal[i]);
    memcpy(w->ideal, ideal, sizeof(w->ideal));
    clock_t begun = clock();
    placement_run(w->osds, w->osds_count, w->pgs, w->pgs_count, REPLICAS);
    double cpu_ms = 1000.0 * (double)(clock() - begun) / CLOCKS_PER_SEC;
    for (uint32_t k = 0; k < w->pgs_count; k++) {
        for (uint8_t i = 0; i < w->pgs[k].count; i++)
            *moved += !has(&before[k], w->pgs[k].osds[i]);
    }
    free(before);
    free(ideal);
    return cpu_ms;
}

enum change { ADD_OSD, REMOVE_OSD, HALVE_OSD, ADD_DOMAIN, REMOVE_DOMAIN, CHANGES };

static void make_change(struct world *w, enum change what)
{
    uint32_t each = w->osds_count / w->domains_count, middle = w->osds_count / 2;

    if (what == REMOVE_OSD || what == HALVE_OSD)
        w->osds[middle].weight = what == HALVE_OSD ? w->osds[middle].weight / 2 : 0;
    for (uint32_t i = 0; what == REMOVE_DOMAIN && i < w->osds_count; i++)
        w->osds[i].weight = w->osds[i].domain == 1 ? 0 : w->osds[i].weight;
    if (what != ADD_OSD && what != ADD_DOMAIN)
        return;
    uint32_t domain = what == ADD_OSD ? 0 : w->domains_count++;
    for (uint32_t i = 0; i < (what == ADD_OSD ? 1 : each); i++, w->osds_count++)
        w->osds[w->osds_count] =
            (struct placement_osd){w->osds_count + 1, domain, w->osds[i].weight};
}

/* Each change begins with what the pool was made with. */
static void measure_changes(const struct world *from)
{
    static struct world now;
    struct placement_pg *pgs = mem_zalloc(from->pgs_count * sizeof(*pgs));
    double needed, cpu_ms = 0;
    uint32_t moved;

    for (enum change what = 0; what < CHANGES; what++) {
        if (what == REMOVE_DOMAIN && from->domains_count <= REPLICAS) {
            printf(" |");
            continue;
        }
        now = *from;
        now.pgs = pgs;
        memcpy(pgs, from->pgs, from->pgs_count * sizeof(*pgs));
        make_change(&now, what);
        cpu_ms = most(cpu_ms, place(&now, &needed, &moved));
        printf(" %u / %.0f |", moved, needed);
    }
    printf(" %.1f |\n", cpu_ms);
    free(pgs);
}

static void measure(uint32_t domains, uint32_t each, bool mixed)
{
    static struct world w;
    struct prng random;
    double needed;
    uint32_t moved;

    prng_init(&random, 1);
    memset(&w, 0, sizeof(w));
    w.osds_count = domains * each;
    w.domains_count = domains;
    for (uint32_t i = 0; i < w.osds_count; i++) {
        uint32_t tb = mixed ? 4 + 2 * (uint32_t)prng_below(&random, 7) : 8;
        w.osds[i] = (struct placement_osd){i + 1, i / each, tb * 93132};
    }
    w.pgs_count = 64;
    while (w.pgs_count * REPLICAS < w.osds_count * PGS_OF_OSD && w.pgs_count < META_PGS_NEW_MAX)
        w.pgs_count *= 2;
    w.pgs = mem_zalloc(w.pgs_count * sizeof(*w.pgs));
    for (uint32_t k = 0; k < w.pgs_count; k++)
        w.pgs[k].id = UINT64_C(1) << 32 | k;
    double cpu_ms = place(&w, &needed, &moved);
    while (w.pgs_count * REPLICAS < w.osds_count * PGS_OF_OSD && w.pgs_count < META_PGS_MAX) {
        split_all(&w);
        cpu_ms = most(cpu_ms, place(&w, &needed, &moved));
    }
    printf("| %u %s | %u | %u |", w.osds_count, mixed ? "mixed" : "equal", domains, w.pgs_count);
    say_spread(&w);
    printf(" %.1f |", cpu_ms);
    measure_changes(&w);
    fflush(stdout);
    free(w.pgs);
}

int main(int argc, char **argv)
{
    static const uint32_t shapes[][2] = {{3, 1},   {4, 3},    {10, 6},   {8, 40},
                                         {50, 20}, {250, 12}, {500, 20}, {3, 3333}};
    uint32_t osds_max = argc > 1 ? (uint32_t)strtoul(argv[1], NULL, 10) : OSDS_MAX;

    printf("| OSDs | domains | PGs | off share %% | by whole PGs %% | leads | CPU ms | OSD added | "
           "OSD removed | OSD at half | domain added | domain removed | CPU ms |\n"
           "|---|---|---|---|---|---|---|---|---|---|---|---|---|\n");
    for (size_t i = 0; i < COUNT_OF(shapes); i++) {
        for (int mixed = 0; mixed < 2 && shapes[i][0] * shapes[i][1] <= osds_max; mixed++)
            measure(shapes[i][0], shapes[i][1], mixed);
    }
    return 0;
}
