/*
 * How well placement spreads a pool of three replicas, and what it moves when the cluster changes.
 *
 *   bench_meta_placement [OSDS_MAX]       single changes to new pools, with the default teams
 *   bench_meta_placement off [OSDS_MAX]   the same without teams
 *   bench_meta_placement growth           a pool whose cluster grows and shrinks in many steps
 *   bench_meta_placement teams            the risk of loss and the rebuild time, by number of teams
 *
 * OSDs are of equal size or of 4 to 16 TB, in hosts or racks. A pool has a power of two of PGs: 64
 * copies for each OSD, or as many PGs as a cluster may have. What is beyond the most that a pool is
 * made with, it gets by splitting. The tables are those of docs/benchmarks/scale.md and of the
 * sizing guide, which explain their columns.
 */

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/pool.h"
#include "base/prng.h"
#include "meta/leader/placement.h"

enum { OSDS_MAX = 13500, REPLICAS = 3, PGS_OF_OSD = 64, WEIGHT_OF_TB = 93132 };

struct world {
    struct placement_osd osds[OSDS_MAX];
    uint32_t osds_count, domains_count;
    struct placement_pg *pgs;
    uint32_t pgs_count;
    uint8_t teams;
    double ideal[OSDS_MAX];
};

/* What one run of the planner did. */
struct step {
    double needed; /* the growth of all shares */
    uint32_t moved;
    double cpu_ms;
};

static double most(double a, double b)
{
    return a > b ? a : b;
}

static double percent(double of, double whole)
{
    return whole > 0 ? 100 * of / whole : 0;
}

static bool has(const struct placement_pg *g, uint32_t osd)
{
    for (uint8_t i = 0; i < g->count; i++) {
        if (g->osds[i] == osd)
            return true;
    }
    return false;
}

/* ---- Worlds ---- */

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

static struct step place(struct world *w)
{
    const struct placement_rule rule = {
        .replicas = REPLICAS, .teams = w->teams, .regroup = PLACEMENT_REGROUP_IF_NEEDED};
    struct placement_pg *before = mem_zalloc(w->pgs_count * sizeof(*before));
    double *ideal = mem_zalloc(OSDS_MAX * sizeof(*ideal));
    struct step step = {0};

    memcpy(before, w->pgs, w->pgs_count * sizeof(*before));
    find_ideal(w, ideal);
    for (uint32_t i = 0; i < w->osds_count; i++)
        step.needed += most(0, ideal[i] - w->ideal[i]);
    memcpy(w->ideal, ideal, sizeof(w->ideal));
    const clock_t begun = clock();
    placement_run(w->osds, w->osds_count, w->pgs, w->pgs_count, &rule);
    step.cpu_ms = 1000.0 * (double)(clock() - begun) / CLOCKS_PER_SEC;
    for (uint32_t k = 0; k < w->pgs_count; k++) {
        for (uint8_t i = 0; i < w->pgs[k].count; i++)
            step.moved += !has(&before[k], w->pgs[k].osds[i]);
    }
    free(before);
    free(ideal);
    return step;
}

/* Splits each PG, as a cluster does: both have the same members until placement runs. */
static void split_all(struct world *w)
{
    w->pgs = mem_realloc(w->pgs, (size_t)2 * w->pgs_count * sizeof(*w->pgs));
    memcpy(w->pgs + w->pgs_count, w->pgs, w->pgs_count * sizeof(*w->pgs));
    for (uint32_t k = 0; k < w->pgs_count; k++)
        w->pgs[w->pgs_count + k].id += w->pgs_count;
    w->pgs_count *= 2;
    for (uint32_t i = 0; i < w->osds_count; i++)
        w->ideal[i] *= 2;
}

static void add_osd(struct world *w, uint32_t domain, uint32_t weight)
{
    w->osds[w->osds_count] =
        (struct placement_osd){.id = w->osds_count + 1, .domain = domain, .weight = weight};
    w->osds_count++;
    w->domains_count = domain >= w->domains_count ? domain + 1 : w->domains_count;
}

/* Returns the milliseconds of CPU that its slowest plan took. free() w->pgs. */
static double create(struct world *w, uint32_t domains, uint32_t each, bool mixed, uint8_t teams)
{
    struct prng random;

    prng_init(&random, 1);
    memset(w, 0, sizeof(*w));
    w->teams = teams;
    for (uint32_t i = 0; i < domains * each; i++)
        add_osd(w, i / each, (mixed ? 4 + 2 * (uint32_t)prng_below(&random, 7) : 8) * WEIGHT_OF_TB);
    w->pgs_count = 64;
    while (w->pgs_count * REPLICAS < w->osds_count * PGS_OF_OSD && w->pgs_count < META_PGS_NEW_MAX)
        w->pgs_count *= 2;
    w->pgs = mem_zalloc(w->pgs_count * sizeof(*w->pgs));
    for (uint32_t k = 0; k < w->pgs_count; k++)
        w->pgs[k].id = UINT64_C(1) << 32 | k;
    double cpu_ms = place(w).cpu_ms;
    while (w->pgs_count * REPLICAS < w->osds_count * PGS_OF_OSD && w->pgs_count < META_PGS_MAX) {
        split_all(w);
        cpu_ms = most(cpu_ms, place(w).cpu_ms);
    }
    return cpu_ms;
}

/* ---- What a placement looks like ---- */

static int compare_u64(const void *a, const void *b)
{
    const uint64_t *x = a, *y = b;

    return (*x > *y) - (*x < *y);
}

/* Sorts the keys, and moves one of each to the front. Returns how many those are. */
static uint32_t keep_distinct(uint64_t *keys, uint32_t count)
{
    uint32_t distinct = 0;

    qsort(keys, count, sizeof(*keys), compare_u64);
    for (uint32_t i = 0; i < count; i++) {
        if (i == 0 || keys[i] != keys[distinct - 1])
            keys[distinct++] = keys[i];
    }
    return distinct;
}

static uint32_t count_teams(const struct world *w)
{
    uint64_t *keys = mem_zalloc(w->pgs_count * sizeof(*keys));

    for (uint32_t k = 0; k < w->pgs_count; k++) {
        for (uint8_t i = 0; i < w->pgs[k].count; i++)
            keys[k] += mix64(w->pgs[k].osds[i]);
    }
    const uint32_t teams = keep_distinct(keys, w->pgs_count);
    free(keys);
    return teams;
}

static uint32_t fewest_partners(const struct world *w)
{
    uint64_t *pairs = mem_zalloc((size_t)w->pgs_count * REPLICAS * REPLICAS * sizeof(*pairs));
    uint32_t *partners = mem_zalloc((OSDS_MAX + 1) * sizeof(*partners));
    uint32_t count = 0, fewest = UINT32_MAX;

    for (const struct placement_pg *g = w->pgs; g < w->pgs + w->pgs_count; g++) {
        for (uint32_t i = 0; i < REPLICAS * REPLICAS; i++) {
            if (i / REPLICAS != i % REPLICAS)
                pairs[count++] = (uint64_t)g->osds[i / REPLICAS] << 32 | g->osds[i % REPLICAS];
        }
    }
    count = keep_distinct(pairs, count);
    for (uint32_t i = 0; i < count; i++)
        partners[pairs[i] >> 32]++;
    for (uint32_t id = 1; id <= w->osds_count; id++)
        fewest = partners[id] > 0 && partners[id] < fewest ? partners[id] : fewest;
    free(pairs);
    free(partners);
    return fewest;
}

/* In percent of their shares: the fullest OSD, and the emptiest. */
struct deviation {
    double over, under;
};

static void note_deviation(const struct world *w, struct deviation *worst)
{
    double *held = mem_zalloc(OSDS_MAX * sizeof(*held));

    for (uint32_t k = 0; k < w->pgs_count; k++) {
        for (uint8_t i = 0; i < w->pgs[k].count; i++)
            held[w->pgs[k].osds[i] - 1]++;
    }
    for (uint32_t i = 0; i < w->osds_count; i++) {
        worst->over = most(worst->over, percent(held[i] - w->ideal[i], w->ideal[i]));
        worst->under = most(worst->under, percent(w->ideal[i] - held[i], w->ideal[i]));
    }
    free(held);
}

static double teams_of_an_osd(const struct world *w)
{
    uint32_t osds = 0;

    for (uint32_t i = 0; i < w->osds_count; i++)
        osds += w->osds[i].weight > 0;
    return (double)count_teams(w) * REPLICAS / osds;
}

/* ---- Single changes ---- */

enum change { ADD_OSD, REMOVE_OSD, HALVE_OSD, ADD_DOMAIN, REMOVE_DOMAIN, CHANGES };

static void make_change(struct world *w, enum change what)
{
    const uint32_t each = w->osds_count / w->domains_count, middle = w->osds_count / 2;
    const uint32_t domain = what == ADD_OSD ? 0 : w->domains_count;

    if (what == REMOVE_OSD || what == HALVE_OSD)
        w->osds[middle].weight = what == HALVE_OSD ? w->osds[middle].weight / 2 : 0;
    for (uint32_t i = 0; what == REMOVE_DOMAIN && i < w->osds_count; i++)
        w->osds[i].weight = w->osds[i].domain == 1 ? 0 : w->osds[i].weight;
    for (uint32_t i = 0; i < (what == ADD_OSD ? 1 : what == ADD_DOMAIN ? each : 0); i++)
        add_osd(w, domain, w->osds[i].weight);
}

/* Each change begins with what the pool was made with. */
static void measure_changes(uint32_t domains, uint32_t each, bool mixed, uint8_t teams)
{
    static struct world made, now;
    struct deviation deviation = {0};
    double cpu_ms = create(&made, domains, each, mixed, teams);
    struct placement_pg *pgs = mem_zalloc(made.pgs_count * sizeof(*pgs));

    note_deviation(&made, &deviation);
    printf("| %u %s | %u | %u | %.1f | %u | %.1f |", made.osds_count, mixed ? "mixed" : "equal",
           domains, made.pgs_count, teams_of_an_osd(&made), fewest_partners(&made), cpu_ms);
    cpu_ms = 0;
    for (enum change what = 0; what < CHANGES; what++) {
        if (what == REMOVE_DOMAIN && domains <= REPLICAS) {
            printf(" |");
            continue;
        }
        now = made;
        now.pgs = memcpy(pgs, made.pgs, made.pgs_count * sizeof(*pgs));
        make_change(&now, what);
        const struct step step = place(&now);
        cpu_ms = most(cpu_ms, step.cpu_ms);
        note_deviation(&now, &deviation);
        printf(" %u / %.0f |", step.moved, step.needed);
    }
    printf(" %.1f | +%.1f -%.1f |\n", cpu_ms, deviation.over, deviation.under);
    fflush(stdout);
    free(pgs);
    free(made.pgs);
}

static void print_changes(uint8_t teams, uint32_t osds_max)
{
    static const uint32_t shapes[][2] = {{3, 1},  {3, 3},   {4, 3},    {5, 8},    {10, 6},
                                         {8, 40}, {50, 20}, {250, 12}, {500, 20}, {3, 3333}};

    printf("| OSDs | domains | PGs | teams | partners | CPU ms | OSD added | OSD removed | "
           "OSD at half | domain added | domain removed | CPU ms | deviation, %% |\n"
           "|---|---|---|---|---|---|---|---|---|---|---|---|---|\n");
    for (size_t i = 0; i < COUNT_OF(shapes); i++) {
        for (int mixed = 0; mixed < 2 && shapes[i][0] * shapes[i][1] <= osds_max; mixed++)
            measure_changes(shapes[i][0], shapes[i][1], mixed, teams);
    }
}

/* ---- Many changes ---- */

struct history {
    const char *name;
    uint32_t domains, each; /* at first */
    uint32_t steps;
    int32_t osds;    /* that each step adds, or removes */
    bool add_domain; /* they are a new one; else they go to each in turn */
};

static void take_step(struct world *w, const struct history *h, uint32_t number)
{
    const uint32_t domain = w->domains_count;

    for (int32_t i = 0; i < h->osds; i++)
        add_osd(w, h->add_domain ? domain : (number + (uint32_t)i) % domain, 8 * WEIGHT_OF_TB);
    if (h->osds < 0)
        w->osds[number % h->domains * h->each + number / h->domains].weight = 0;
}

static void measure_history(const struct history *h)
{
    static struct world w;
    struct deviation deviation = {0};
    double moved = 0, needed = 0, teams_most = 0;

    create(&w, h->domains, h->each, false, MAP_TEAMS_AUTO);
    for (uint32_t i = 0; i < h->steps; i++) {
        take_step(&w, h, i);
        if (w.pgs_count * REPLICAS < w.osds_count * PGS_OF_OSD / 2)
            split_all(&w);
        const struct step step = place(&w);
        moved += (double)step.moved / w.pgs_count;
        needed += step.needed / w.pgs_count;
        teams_most = most(teams_most, teams_of_an_osd(&w));
        note_deviation(&w, &deviation);
    }
    printf("| %s | %.2f | %.1f | %.1f | %u | +%.1f -%.1f |\n", h->name, moved / needed,
           teams_of_an_osd(&w), teams_most, fewest_partners(&w), deviation.over, deviation.under);
    free(w.pgs);
}

static void print_growth(void)
{
    static const struct history histories[] = {
        {"3 to 9 OSDs on 3 hosts, one by one", 3, 1, 6, 1, false},
        {"9 to 39 on 3 hosts, three at a time", 3, 3, 10, 3, false},
        {"10 to 40 on 5 hosts, one by one", 5, 2, 30, 1, false},
        {"24 to 160, by hosts of 8", 3, 8, 17, 8, true},
        {"240 to 1,000, by hosts of 20", 12, 20, 38, 20, true},
        {"40 to 10 on 5 hosts, one by one", 5, 8, 30, -1, false},
    };

    printf("| history | moved ÷ least | teams at the end | at most | partners | deviation, %% |\n"
           "|---|---|---|---|---|---|\n");
    for (size_t i = 0; i < COUNT_OF(histories); i++)
        measure_history(&histories[i]);
}

/* ---- Teams, loss and rebuilds ---- */

struct rebuild {
    uint32_t sources;
    double busiest; /* the part of the lost OSD's data that one other OSD reads and writes */
};

/* A PG's primary sends its data. If that one is lost, the survivors share the lead. */
static struct rebuild lose(const struct world *from, uint32_t id)
{
    static struct world w;
    double *read = mem_zalloc((OSDS_MAX + 1) * sizeof(*read));
    double *written = mem_zalloc((OSDS_MAX + 1) * sizeof(*written));
    const struct placement_rule rule = {.replicas = REPLICAS, .teams = from->teams};
    struct rebuild r = {0};
    double lost = 0;

    w = *from;
    w.pgs = memcpy(mem_zalloc(w.pgs_count * sizeof(*w.pgs)), w.pgs, w.pgs_count * sizeof(*w.pgs));
    w.osds[id - 1].weight = 0;
    placement_run(w.osds, w.osds_count, w.pgs, w.pgs_count, &rule);
    for (uint32_t k = 0; k < w.pgs_count; k++) {
        const struct placement_pg *was = &from->pgs[k];
        if (!has(was, id))
            continue;
        lost++;
        for (uint32_t i = 0; i < REPLICAS; i++) {
            written[w.pgs[k].osds[i]] += !has(was, w.pgs[k].osds[i]);
            read[was->osds[i]] += was->osds[0] == id ? (i > 0) / (REPLICAS - 1.0) : i == 0;
        }
    }
    for (uint32_t other = 1; other <= w.osds_count; other++) {
        r.sources += read[other] > 0;
        r.busiest = most(r.busiest, (read[other] + written[other]) / lost);
    }
    free(read);
    free(written);
    free(w.pgs);
    return r;
}

static void measure_teams(uint32_t domains, uint32_t each, uint8_t teams)
{
    const double data_mb = 6e6, mb_per_s = 100, failures_a_year = 0.02, wait_hours = 1 / 6.0;
    static struct world w;
    uint32_t sources = UINT32_MAX;
    double hours = 0;

    create(&w, domains, each, false, teams);
    for (uint32_t id = 1; id <= w.osds_count; id++) {
        const struct rebuild r = lose(&w, id);
        sources = r.sources < sources ? r.sources : sources;
        hours += r.busiest * data_mb / mb_per_s / 3600 / w.osds_count;
    }
    const double n = w.osds_count, sets = count_teams(&w);
    const double in_window = failures_a_year * (hours + wait_hours) / (365 * 24);
    char name[8];
    snprintf(name, sizeof(name), "%u", teams);
    printf("| %u | %s | %.0f | %.2g | %u | %.1f | %.1e |\n", w.osds_count,
           teams == MAP_TEAMS_OFF ? "off" : name, sets, percent(sets, n * (n - 1) * (n - 2) / 6),
           sources, hours, sets * REPLICAS * failures_a_year * in_window * in_window);
    free(w.pgs);
}

static void print_teams(void)
{
    static const uint32_t cases[][3] = {
        {3, 3, 1}, {3, 3, MAP_TEAMS_OFF}, {5, 8, 1},   {5, 8, 2},   {5, 8, 4},
        {5, 8, 8}, {5, 8, MAP_TEAMS_OFF}, {10, 20, 2}, {10, 20, 8}, {10, 20, MAP_TEAMS_OFF}};

    printf("| disks | teams | sets | loss if three fail at once, %% | sources | rebuild, hours | "
           "loss in a year |\n|---|---|---|---|---|---|---|\n");
    for (size_t i = 0; i < COUNT_OF(cases); i++)
        measure_teams(cases[i][0], cases[i][1], (uint8_t)cases[i][2]);
}

int main(int argc, char **argv)
{
    const char *mode = argc > 1 ? argv[1] : "";
    const uint32_t osds_max = (uint32_t)strtoul(argv[argc - 1], NULL, 10);

    if (strcmp(mode, "growth") == 0)
        print_growth();
    else if (strcmp(mode, "teams") == 0)
        print_teams();
    else
        print_changes(strcmp(mode, "off") == 0 ? MAP_TEAMS_OFF : MAP_TEAMS_AUTO,
                      osds_max > 0 ? osds_max : OSDS_MAX);
    return 0;
}
