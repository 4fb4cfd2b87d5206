/*
 * Withholding, in a closed loop: a search decides, the planner moves PGs, and the disks report
 * again. Random clusters come from a seed that a failure prints.
 */

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/pool.h"
#include "base/prng.h"
#include "meta/leader/withhold.h"

enum { POOLS_MAX = 4, ANY = 0, HDD = 1, SSD = 2, SEEDS = 150, DECISIONS_MAX = 12 };

static const uint64_t gib = UINT64_C(1) << 30;

struct world {
    struct withhold_model model;
    uint32_t hosts, disks_each;
    uint8_t *class;
    uint32_t trials, moved; /* since the last settle() began */
    uint64_t seed;
};

static void world_open(struct world *w, uint32_t hosts, uint32_t disks_each)
{
    const uint32_t count = hosts * disks_each;

    *w = (struct world){.hosts = hosts, .disks_each = disks_each, .class = mem_zalloc(count)};
    w->model = (struct withhold_model){.disks = mem_zalloc(count * sizeof(*w->model.disks)),
                                       .steps = mem_zalloc(count * sizeof(*w->model.steps)),
                                       .disks_count = count,
                                       .pools = mem_zalloc(POOLS_MAX * sizeof(*w->model.pools))};
    for (uint32_t d = 0; d < count; d++) {
        w->model.disks[d] =
            (struct withhold_disk){.id = d + 1, .capacity = 1000 * gib, .is_current = true};
        w->class[d] = HDD;
    }
}

/* The last disk of each host becomes an SSD. */
static void world_add_ssds(struct world *w, uint64_t capacity)
{
    for (uint32_t d = w->disks_each - 1; d < w->model.disks_count; d += w->disks_each) {
        w->model.disks[d].capacity = capacity;
        w->class[d] = SSD;
    }
}

static void world_close(struct world *w)
{
    withhold_model_free(&w->model);
    free(w->class);
}

/* The PGs reach their targets, and the disks report. */
static void finish_moves(struct world *w, struct withhold_pool *p)
{
    memset(p->held, 0, w->model.disks_count * sizeof(*p->held));
    for (uint32_t k = 0; k < p->pgs_count; k++) {
        assert_int_equal(p->pgs[k].count, p->rule.replicas);
        for (uint8_t i = 0; i < p->pgs[k].count; i++)
            p->held[p->pgs[k].osds[i] - 1]++;
    }
    for (uint32_t d = 0; d < w->model.disks_count; d++)
        p->used[d] = p->held[d] * p->pg_bytes;
}

static bool has(const struct placement_pg *g, uint32_t osd)
{
    for (uint8_t i = 0; i < g->count; i++) {
        if (g->osds[i] == osd)
            return true;
    }
    return false;
}

/* What the leader does. Returns how many members change. */
static uint32_t plan(struct world *w, struct withhold_pool *p)
{
    const uint32_t count = w->model.disks_count;
    struct placement_osd *osds = mem_zalloc(count * sizeof(*osds));
    struct placement_pg *old = mem_zalloc(p->pgs_count * sizeof(*old));
    uint32_t moved = 0;

    memcpy(osds, p->osds, count * sizeof(*osds));
    memcpy(old, p->pgs, p->pgs_count * sizeof(*old));
    withhold_weights(osds, w->model.steps, count, &p->rule);
    placement_run(osds, count, p->pgs, p->pgs_count, &p->rule);
    for (uint32_t k = 0; k < p->pgs_count; k++) {
        for (uint8_t i = 0; i < p->pgs[k].count; i++)
            moved += !has(&old[k], p->pgs[k].osds[i]);
    }
    free(osds);
    free(old);
    return moved;
}

/* It is not placed yet. */
static struct withhold_pool *pool_define(struct world *w, uint8_t class, uint32_t pgs,
                                         struct placement_rule rule)
{
    const uint32_t count = w->model.disks_count;
    struct withhold_pool *p = &w->model.pools[w->model.pools_count++];

    *p = (struct withhold_pool){.rule = rule,
                                .osds = mem_zalloc(count * sizeof(*p->osds)),
                                .held = mem_zalloc(count * sizeof(*p->held)),
                                .used = mem_zalloc(count * sizeof(*p->used)),
                                .pgs = mem_zalloc(pgs * sizeof(*p->pgs)),
                                .pgs_count = pgs};
    for (uint32_t d = 0; d < count; d++) {
        const uint32_t weight = (uint32_t)(w->model.disks[d].capacity / gib * 100);
        p->osds[d] = (struct placement_osd){
            .id = d + 1,
            .domain = d / w->disks_each / (rule.per_domain > 1 ? rule.per_domain : 1),
            .host = d / w->disks_each,
            .weight = class == ANY || class == w->class[d] ? weight : 0,
        };
    }
    for (uint32_t k = 0; k < pgs; k++)
        p->pgs[k].id = (uint64_t)w->model.pools_count << 32 | k;
    return p;
}

static void pool_place(struct world *w, struct withhold_pool *p)
{
    plan(w, p);
    finish_moves(w, p);
}

static struct withhold_pool *pool_add(struct world *w, uint8_t class, uint32_t pgs,
                                      uint8_t replicas)
{
    const struct placement_rule rule = {.replicas = replicas};
    struct withhold_pool *p = pool_define(w, class, pgs, rule);

    pool_place(w, p);
    return p;
}

/* Gives the pool so many percent of the capacity of its disks. */
static void pool_fill(struct world *w, struct withhold_pool *p, uint32_t percent)
{
    uint64_t capacity = 0;

    for (uint32_t d = 0; d < w->model.disks_count; d++)
        capacity += p->osds[d].weight > 0 ? w->model.disks[d].capacity : 0;
    p->pg_bytes = capacity / 100 * percent / p->pgs_count / p->rule.replicas;
    finish_moves(w, p);
}

static uint32_t percent_of(const struct world *w, uint32_t disk)
{
    uint64_t bytes = w->model.disks[disk].other;

    for (uint32_t i = 0; i < w->model.pools_count; i++)
        bytes += w->model.pools[i].used[disk];
    return (uint32_t)(bytes * 100 / w->model.disks[disk].capacity);
}

static uint32_t fullest(const struct world *w)
{
    uint32_t most = 0;

    for (uint32_t d = 0; d < w->model.disks_count; d++)
        most = percent_of(w, d) > most ? percent_of(w, d) : most;
    return most;
}

static uint32_t steps_in_all(const struct world *w)
{
    uint32_t sum = 0;

    for (uint32_t d = 0; d < w->model.disks_count; d++)
        sum += w->model.steps[d];
    return sum;
}

/* Returns whether the steps have changed. */
static bool decide(struct world *w, enum withhold_goal goal)
{
    struct withhold_search *s = withhold_search_open(&w->model, goal);

    if (s == NULL)
        return false;
    do
        w->trials++;
    while (withhold_search_step(s));
    const uint16_t *steps = withhold_search_result(s);
    if (steps != NULL)
        memcpy(w->model.steps, steps, w->model.disks_count * sizeof(*steps));
    withhold_search_close(s);
    return steps != NULL;
}

static uint64_t state_hash(const struct world *w)
{
    uint64_t h = 0;

    for (uint32_t d = 0; d < w->model.disks_count; d++) {
        h = mix64(h ^ w->model.steps[d]);
        for (uint32_t i = 0; i < w->model.pools_count; i++)
            h = mix64(h ^ w->model.pools[i].held[d]);
    }
    return h;
}

/* Runs the loop until nothing more is decided. Returns the number of decisions. */
static uint32_t settle(struct world *w)
{
    uint64_t seen[DECISIONS_MAX + 1] = {state_hash(w)};
    uint32_t decisions = 0;

    w->trials = w->moved = 0;
    while (decide(w, WITHHOLD_RELIEVE) || decide(w, WITHHOLD_RELEASE)) {
        if (++decisions > DECISIONS_MAX)
            fail_msg("seed %llu does not converge", (unsigned long long)w->seed);
        for (uint32_t i = 0; i < w->model.pools_count; i++) {
            w->moved += plan(w, &w->model.pools[i]);
            finish_moves(w, &w->model.pools[i]);
        }
        seen[decisions] = state_hash(w);
        for (uint32_t i = 0; i < decisions; i++) {
            if (seen[i] == seen[decisions])
                fail_msg("seed %llu oscillates", (unsigned long long)w->seed);
        }
    }
    return decisions;
}

/* The disk is drained or lost. Its PGs get new targets, but have not moved yet. */
static void take_out(struct world *w, uint32_t disk)
{
    for (uint32_t i = 0; i < w->model.pools_count; i++) {
        w->model.pools[i].osds[disk].weight = 0;
        plan(w, &w->model.pools[i]);
    }
}

/* ---- Cases ---- */

static void a_pool_without_data_leaves_full_ssds_and_their_own_pool_stays(void **state)
{
    (void)state;
    struct world w;

    world_open(&w, 6, 3);
    world_add_ssds(&w, 128 * gib);
    struct withhold_pool *all = pool_add(&w, ANY, 256, 3), *fast = pool_add(&w, SSD, 64, 3);
    uint32_t on_ssds = 0;
    for (uint32_t d = 2; d < w.model.disks_count; d += 3)
        on_ssds += all->held[d];
    pool_fill(&w, fast, 100);

    assert_int_equal(settle(&w), 1);
    for (uint32_t d = 2; d < w.model.disks_count; d += 3) {
        assert_int_equal(all->held[d], 0);
        assert_int_equal(fast->held[d], 32);
    }
    assert_in_range(w.moved, on_ssds, on_ssds * 13 / 10);
    world_close(&w);
}

static void a_new_pool_avoids_full_disks(void **state)
{
    (void)state;
    struct world w;

    world_open(&w, 3, 2);
    world_add_ssds(&w, 500 * gib);
    pool_add(&w, ANY, 64, 3);
    pool_fill(&w, pool_add(&w, SSD, 64, 3), 100);
    settle(&w);

    const struct withhold_pool *fresh = pool_add(&w, ANY, 64, 3);
    assert_in_range(fresh->held[1] + fresh->held[3] + fresh->held[5], 0, 3);
    settle(&w);
    assert_int_equal(fresh->held[1] + fresh->held[3] + fresh->held[5], 0);
    assert_int_equal(pool_add(&w, SSD, 16, 3)->held[1], 16);
    world_close(&w);
}

static void equally_full_disks_move_nothing_and_need_no_trial(void **state)
{
    (void)state;
    for (uint32_t percent = 75; percent <= 100; percent++) {
        struct world w;
        world_open(&w, 4, 3);
        pool_fill(&w, pool_add(&w, ANY, 250, 3), percent);
        assert_int_equal(settle(&w), 0);
        assert_int_equal(w.trials, 0);
        world_close(&w);
    }
}

static void a_host_that_every_pg_needs_is_left_alone(void **state)
{
    (void)state;
    struct world w;

    world_open(&w, 3, 2);
    w.model.disks[0].capacity = w.model.disks[1].capacity = 400 * gib;
    pool_fill(&w, pool_add(&w, ANY, 64, 3), 48);
    assert_in_range(fullest(&w), 95, 100);
    assert_int_equal(settle(&w), 0);
    assert_int_equal(w.trials, 0);
    world_close(&w);
}

static void a_rebuild_goes_to_the_disks_that_have_space(void **state)
{
    (void)state;
    static const uint8_t members[] = {2, 3, 6}; /* the last is EC 4+2 */

    for (size_t i = 0; i < sizeof(members); i++) {
        struct world w;
        world_open(&w, 9, 1);
        struct withhold_pool *p = pool_add(&w, ANY, 128, members[i]);
        pool_fill(&w, p, 50);
        w.model.disks[1].other = 290 * gib;
        assert_int_equal(settle(&w), 0);

        take_out(&w, 0);
        assert_int_equal(settle(&w), 1);
        assert_int_equal(p->held[0], 0);
        assert_in_range(fullest(&w), 0, 80);
        world_close(&w);
    }
}

static void a_disk_that_refuses_moves_gets_no_more_pgs(void **state)
{
    (void)state;
    struct world w;

    world_open(&w, 5, 1);
    struct withhold_pool *p = pool_add(&w, ANY, 60, 3);
    pool_fill(&w, p, 40);
    take_out(&w, 0);
    assert_false(decide(&w, WITHHOLD_RELIEVE));

    w.model.disks[1].refuses_moves = true;
    assert_true(decide(&w, WITHHOLD_RELIEVE));
    pool_place(&w, p);
    assert_in_range(p->held[1], 30, 36);
    world_close(&w);
}

static void one_pool_makes_space_for_the_drain_of_another(void **state)
{
    (void)state;
    struct world w;

    world_open(&w, 4, 2);
    world_add_ssds(&w, 500 * gib);
    pool_fill(&w, pool_add(&w, ANY, 128, 3), 30);
    pool_fill(&w, pool_add(&w, SSD, 64, 3), 49);
    assert_int_equal(settle(&w), 0);
    take_out(&w, 1);
    settle(&w);
    assert_in_range(fullest(&w), 0, 80);
    world_close(&w);
}

static void a_lead_host_that_fills_first_stops_attracting_data(void **state)
{
    (void)state;
    struct world w;

    world_open(&w, 8, 2);
    struct withhold_pool *p =
        pool_define(&w, ANY, 256, (struct placement_rule){.replicas = 3, .per_domain = 1});
    p->osds[0].is_lead = p->osds[1].is_lead = true;
    pool_place(&w, p);
    pool_fill(&w, p, 35);
    assert_in_range(percent_of(&w, 0), 90, 100);

    assert_int_equal(settle(&w), 1);
    assert_in_range(fullest(&w), 0, 80);
    pool_fill(&w, p, 20);
    settle(&w);
    assert_int_equal(p->held[0] + p->held[1], 256);
    world_close(&w);
}

static void shares_return_only_well_below_the_limit(void **state)
{
    (void)state;
    struct world w;

    world_open(&w, 3, 2);
    world_add_ssds(&w, 128 * gib);
    struct withhold_pool *all = pool_add(&w, ANY, 64, 3), *fast = pool_add(&w, SSD, 64, 3);
    const uint32_t share = all->held[1];
    pool_fill(&w, fast, 90);
    settle(&w);

    pool_fill(&w, fast, 72);
    assert_int_equal(settle(&w), 0);
    pool_fill(&w, fast, 60);
    assert_int_equal(settle(&w), 1);
    assert_int_equal(steps_in_all(&w), 0);
    assert_in_range(all->held[1], share - 1, share + 1);
    world_close(&w);
}

static void a_disk_without_a_current_report_is_neither_source_nor_destination(void **state)
{
    (void)state;
    struct world w;

    world_open(&w, 3, 2);
    pool_fill(&w, pool_add(&w, ANY, 64, 3), 50);
    w.model.disks[0].other = 450 * gib;
    for (uint32_t silent = 0; silent < 2; silent++) {
        w.model.disks[silent].is_current = false;
        assert_int_equal(settle(&w), 0);
        w.model.disks[silent].is_current = true;
    }
    assert_int_equal(settle(&w), 1);

    w.model.disks[0].other = 0;
    w.model.disks[0].is_current = false;
    assert_int_equal(settle(&w), 0);
    world_close(&w);
}

static void no_steps_take_a_place_from_a_pool(void **state)
{
    (void)state;
    struct prng prng;

    prng_init(&prng, 1);
    for (uint32_t round = 0; round < 300; round++) {
        struct world w;
        const uint8_t per_domain = 1 + round % 2;
        world_open(&w, 6, 1 + (uint32_t)prng_below(&prng, 3));
        for (uint32_t d = 0; d < w.model.disks_count; d++)
            w.model.steps[d] = (uint16_t)prng_below(&prng, WITHHOLD_STEPS_MAX + 1);
        const struct placement_rule rule = {.replicas = 3 + (uint8_t)prng_below(&prng, 4),
                                            .per_domain = per_domain};
        struct withhold_pool *p = pool_define(&w, ANY, 1, rule);
        withhold_weights(p->osds, w.model.steps, w.model.disks_count, &rule);
        assert_true(placement_places(p->osds, w.model.disks_count, per_domain) >= rule.replicas);
        world_close(&w);
    }
}

static void a_thousand_disks_settle_in_one_decision(void **state)
{
    (void)state;
    struct world w;

    world_open(&w, 50, 20);
    pool_fill(&w, pool_add(&w, ANY, 8192, 3), 60);
    for (uint32_t d = 0; d < w.model.disks_count; d += 17)
        w.model.disks[d].other = 350 * gib;
    assert_int_equal(settle(&w), 1);
    assert_in_range(fullest(&w), 0, 80);
    assert_in_range(w.trials, 1, 12);
    world_close(&w);
}

/* ---- Random clusters ---- */

static void world_draw(struct world *w, struct prng *prng)
{
    static const uint8_t teams[] = {MAP_TEAMS_OFF, MAP_TEAMS_AUTO, 1};

    world_open(w, 4 + (uint32_t)prng_below(prng, 4), 2 + (uint32_t)prng_below(prng, 2));
    for (uint32_t d = 0; d < w->model.disks_count; d++)
        w->model.disks[d].capacity = (1 + prng_below(prng, 4)) * 500 * gib;
    world_add_ssds(w, (1 + prng_below(prng, 4)) * 200 * gib);
    for (uint32_t i = 0, pools = 1 + (uint32_t)prng_below(prng, 3); i < pools; i++) {
        const bool is_paired = prng_chance(prng, 1, 5);
        const struct placement_rule rule = {
            .replicas = is_paired ? 3 : 2 + (uint8_t)prng_below(prng, w->hosts - 2),
            .per_domain = 1 + is_paired,
            .teams = teams[prng_below(prng, sizeof(teams))],
        };
        struct withhold_pool *p = pool_define(w, i == 0 ? ANY : (uint8_t)prng_below(prng, 3),
                                              32 << prng_below(prng, 2), rule);
        for (uint32_t d = 0, leads = prng_chance(prng, 1, 5); leads && d < w->disks_each; d++)
            p->osds[d].is_lead = true;
        pool_place(w, p);
    }
}

static bool may_join(const struct withhold_pool *p, const struct placement_pg *g, uint8_t replaced,
                     uint32_t to)
{
    uint32_t in_domain = 0, on_host = 0;

    for (uint8_t k = 0; k < g->count; k++) {
        in_domain += k != replaced && p->osds[g->osds[k] - 1].domain == p->osds[to].domain;
        on_host += k != replaced && p->osds[g->osds[k] - 1].host == p->osds[to].host;
    }
    return p->osds[to].weight > 0 && on_host == 0 && in_domain < p->rule.per_domain;
}

/* Moves the member to a disk that then stays below the limit, if there is one. */
static bool move_by_hand(struct world *w, struct withhold_pool *p, struct placement_pg *g,
                         uint8_t i)
{
    for (uint32_t to = 0; to < w->model.disks_count; to++) {
        const uint64_t more = p->pg_bytes * 100 / w->model.disks[to].capacity + 1;
        if (!may_join(p, g, i, to) || percent_of(w, to) + more >= WITHHOLD_HIGH / 10)
            continue;
        g->osds[i] = to + 1;
        finish_moves(w, p);
        return true;
    }
    return false;
}

/* The pool has a PG on a full disk, and moving single PGs would free it of all such disks. */
static bool is_blocked_needlessly(struct world *w, struct withhold_pool *p)
{
    struct placement_pg *old = mem_zalloc(p->pgs_count * sizeof(*old));
    bool was_blocked = false, is_blocked = false;

    memcpy(old, p->pgs, p->pgs_count * sizeof(*old));
    for (struct placement_pg *g = p->pgs; g < p->pgs + p->pgs_count; g++) {
        for (uint8_t i = 0; i < g->count; i++)
            was_blocked |= percent_of(w, g->osds[i] - 1) >= 100 && move_by_hand(w, p, g, i);
    }
    for (uint32_t d = 0; d < w->model.disks_count; d++)
        is_blocked |= p->held[d] > 0 && percent_of(w, d) >= 100;
    memcpy(p->pgs, old, p->pgs_count * sizeof(*old));
    finish_moves(w, p);
    free(old);
    return was_blocked && !is_blocked;
}

static bool wastes_space(struct world *w)
{
    bool found = false;

    for (uint32_t i = 0; i < w->model.pools_count; i++)
        found |= is_blocked_needlessly(w, &w->model.pools[i]);
    return found;
}

/* Writes stop when a disk of the pool is full. */
static void pool_grow(struct world *w, struct withhold_pool *p, uint32_t percent)
{
    const uint64_t before = p->pg_bytes;

    pool_fill(w, p, percent);
    for (uint32_t d = 0; d < w->model.disks_count; d++) {
        uint64_t free = w->model.disks[d].capacity + gib;
        for (const struct withhold_pool *o = w->model.pools;
             o < w->model.pools + w->model.pools_count; o++)
            free -= o == p ? 0 : o->used[d] < free ? o->used[d] : free;
        if (p->held[d] > 0 && p->pg_bytes > before && p->pg_bytes > free / p->held[d])
            p->pg_bytes = free / p->held[d] > before ? free / p->held[d] : before;
    }
    finish_moves(w, p);
}

/*
 * Weights cannot express every placement. Here a PG may take a third of a disk, and a few clusters that are
 * nearly full end with a pool that single moves would still help. SEEDS in the environment runs more.
 */
static void random_clusters_converge_and_use_their_space(void **state)
{
    (void)state;
    const char *seeds = getenv("SEEDS");
    uint32_t changes = 0, relieved = 0, wasteful = 0;

    for (uint64_t seed = 1; seed <= (seeds != NULL ? strtoull(seeds, NULL, 10) : SEEDS); seed++) {
        struct prng prng;
        struct world w;
        prng_init(&prng, seed);
        world_draw(&w, &prng);
        w.seed = seed;
        for (uint32_t change = 0; change < 6; change++) {
            pool_grow(&w, &w.model.pools[prng_below(&prng, w.model.pools_count)],
                      (uint32_t)prng_below(&prng, 110));
            relieved += settle(&w) > 0;
            wasteful += wastes_space(&w);
            changes++;
        }
        for (uint32_t i = 0; i < w.model.pools_count; i++)
            pool_fill(&w, &w.model.pools[i], 1);
        settle(&w);
        assert_int_equal(steps_in_all(&w), 0);
        world_close(&w);
    }
    print_message("of %u changes, %u led to decisions, and %u left a pool full needlessly\n",
                  changes, relieved, wasteful);
    assert_true(relieved > changes / 6);
    assert_true(wasteful <= changes / 50);
}

/* Data that comes and goes around the limit must not move PGs back and forth. */
static void random_clusters_ignore_small_swings_of_their_data(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= SEEDS / 3; seed++) {
        struct prng prng;
        struct world w;
        prng_init(&prng, seed);
        world_draw(&w, &prng);
        w.seed = seed;
        for (uint32_t i = w.model.pools_count; i-- > 0;)
            pool_grow(&w, &w.model.pools[i], 40 + (uint32_t)prng_below(&prng, 45));
        struct withhold_pool *p = &w.model.pools[0];
        const uint64_t most = p->pg_bytes;
        for (uint32_t swing = 0; swing < 12; swing++) {
            p->pg_bytes = swing % 2 == 0 ? most : most / 100 * 96;
            finish_moves(&w, p);
            if (settle(&w) > 0 && w.moved > 0 && swing >= 6)
                fail_msg("seed %llu still moves at swing %u", (unsigned long long)seed, swing);
        }
        world_close(&w);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_pool_without_data_leaves_full_ssds_and_their_own_pool_stays),
        cmocka_unit_test(a_new_pool_avoids_full_disks),
        cmocka_unit_test(equally_full_disks_move_nothing_and_need_no_trial),
        cmocka_unit_test(a_host_that_every_pg_needs_is_left_alone),
        cmocka_unit_test(a_rebuild_goes_to_the_disks_that_have_space),
        cmocka_unit_test(a_disk_that_refuses_moves_gets_no_more_pgs),
        cmocka_unit_test(one_pool_makes_space_for_the_drain_of_another),
        cmocka_unit_test(a_lead_host_that_fills_first_stops_attracting_data),
        cmocka_unit_test(shares_return_only_well_below_the_limit),
        cmocka_unit_test(a_disk_without_a_current_report_is_neither_source_nor_destination),
        cmocka_unit_test(no_steps_take_a_place_from_a_pool),
        cmocka_unit_test(a_thousand_disks_settle_in_one_decision),
        cmocka_unit_test(random_clusters_converge_and_use_their_space),
        cmocka_unit_test(random_clusters_ignore_small_swings_of_their_data),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
