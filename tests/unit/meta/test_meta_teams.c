/* The planner with teams, shared domains and lead OSDs. Random clusters come from a seed that a failure prints. */

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/pool.h"
#include "base/prng.h"
#include "meta/leader/placement.h"

enum { OSDS_MAX = 160, PGS_MAX = 2048 };

static struct {
    struct placement_osd osds[OSDS_MAX];
    uint32_t osds_count;
    struct placement_pg pgs[PGS_MAX], before[PGS_MAX];
    uint32_t pgs_count;
    struct placement_rule rule;
    uint64_t seed;
} w;

static void add_osd(uint32_t domain, uint32_t host, uint32_t weight)
{
    assert_true(w.osds_count < OSDS_MAX);
    w.osds[w.osds_count] = (struct placement_osd){
        .id = w.osds_count + 1, .domain = domain, .host = domain << 8 | host, .weight = weight};
    w.osds_count++;
}

static void begin(uint32_t domains, uint32_t hosts_each, uint32_t osds_each, uint32_t pgs)
{
    memset(&w, 0, sizeof(w));
    w.pgs_count = pgs;
    w.rule = (struct placement_rule){
        .replicas = 3, .teams = MAP_TEAMS_AUTO, .regroup = PLACEMENT_REGROUP_IF_NEEDED};
    for (uint32_t i = 0; i < domains * hosts_each * osds_each; i++)
        add_osd(i / osds_each / hosts_each, i / osds_each % hosts_each, 100);
    for (uint32_t k = 0; k < pgs; k++)
        w.pgs[k].id = UINT64_C(1) << 32 | k;
}

static bool has(const struct placement_pg *g, uint32_t id)
{
    for (uint8_t i = 0; i < g->count; i++) {
        if (g->osds[i] == id)
            return true;
    }
    return false;
}

/* Returns how many replicas have moved. */
static uint32_t place(void)
{
    uint32_t moved = 0;

    memcpy(w.before, w.pgs, w.pgs_count * sizeof(w.pgs[0]));
    placement_run(w.osds, w.osds_count, w.pgs, w.pgs_count, &w.rule);
    for (uint32_t k = 0; k < w.pgs_count; k++) {
        for (uint8_t i = 0; i < w.pgs[k].count; i++)
            moved += !has(&w.before[k], w.pgs[k].osds[i]);
    }
    return moved;
}

static bool is_same_team(const struct placement_pg *a, const struct placement_pg *b)
{
    for (uint8_t i = 0; i < a->count; i++) {
        if (!has(b, a->osds[i]))
            return false;
    }
    return true;
}

static uint32_t count_teams(void)
{
    uint32_t teams = 0;

    for (uint32_t k = 0; k < w.pgs_count; k++) {
        uint32_t first = 0;
        while (!is_same_team(&w.pgs[first], &w.pgs[k]))
            first++;
        teams += first == k;
    }
    return teams;
}

static uint32_t count_held(uint32_t id)
{
    uint32_t held = 0;

    for (uint32_t k = 0; k < w.pgs_count; k++)
        held += has(&w.pgs[k], id);
    return held;
}

static uint32_t count_led(uint32_t id)
{
    uint32_t led = 0;

    for (uint32_t k = 0; k < w.pgs_count; k++)
        led += w.pgs[k].osds[0] == id;
    return led;
}

static uint32_t fewest_partners(void)
{
    uint32_t fewest = UINT32_MAX;

    for (uint32_t id = 1; id <= w.osds_count; id++) {
        bool is_partner[OSDS_MAX + 1] = {0};
        uint32_t partners = 0;
        for (const struct placement_pg *g = w.pgs; g < w.pgs + w.pgs_count; g++) {
            for (uint8_t i = 0; i < g->count && has(g, id); i++) {
                partners += g->osds[i] != id && !is_partner[g->osds[i]];
                is_partner[g->osds[i]] = true;
            }
        }
        fewest = partners > 0 && partners < fewest ? partners : fewest;
    }
    return fewest;
}

#define EXPECT(condition)                                                      \
    do {                                                                       \
        if (!(condition))                                                      \
            fail_msg("seed %llu: %s", (unsigned long long)w.seed, #condition); \
    } while (0)

static void check_rule(void)
{
    for (const struct placement_pg *g = w.pgs; g < w.pgs + w.pgs_count; g++) {
        EXPECT(g->count == w.rule.replicas);
        for (uint8_t i = 0; i < g->count; i++) {
            const struct placement_osd *o = &w.osds[g->osds[i] - 1];
            uint32_t in_domain = 0, on_host = 0;
            for (uint8_t j = 0; j < g->count; j++) {
                in_domain += w.osds[g->osds[j] - 1].domain == o->domain;
                on_host += w.osds[g->osds[j] - 1].host == o->host;
            }
            EXPECT(o->weight > 0 && on_host == 1);
            EXPECT(in_domain <= (w.rule.per_domain != 0 ? w.rule.per_domain : 1u));
        }
    }
}

/* Within 5 % of the share, or `pgs` PGs. */
static void check_balance(double pgs)
{
    uint64_t shares[OSDS_MAX];
    double all = 0;

    placement_shares(w.osds, w.osds_count, w.pgs_count, &w.rule, shares);
    for (uint32_t id = 1; id <= w.osds_count; id++) {
        const double share = (double)shares[id - 1] / PLACEMENT_UNIT, held = count_held(id);
        const double off = held > share ? held - share : share - held;
        if (off > pgs && off > share / 20)
            fail_msg("seed %llu: osd.%u holds %.0f, its share is %.2f", (unsigned long long)w.seed,
                     id, held, share);
        all += share;
    }
    EXPECT(all > w.pgs_count * w.rule.replicas - 1.0 && all <= w.pgs_count * w.rule.replicas);
}

static void check_leads(void)
{
    for (uint32_t k = 0; k < w.pgs_count; k++)
        EXPECT(w.osds[w.pgs[k].osds[0] - 1].is_lead);
}

/* ---- Teams ---- */

static void nine_disks_form_three_teams_and_each_leads_its_share(void **unused)
{
    (void)unused;
    begin(3, 1, 3, 64);
    place();
    check_rule();
    assert_int_equal(count_teams(), 3);
    for (uint32_t id = 1; id <= 9; id++) {
        assert_in_range(count_held(id), 21, 22);
        assert_in_range(count_led(id), 6, 8);
    }
    for (uint32_t k = 1; k < 63; k++) /* an image's next object is on other disks */
        assert_false(is_same_team(&w.pgs[k - 1], &w.pgs[k]));
}

static void three_disks_grow_into_three_teams_in_any_order(void **unused)
{
    (void)unused;

    for (uint32_t order = 0; order < 729; order++) {
        uint32_t added[3] = {0};
        for (uint32_t rest = order, i = 0; i < 6; i++, rest /= 3)
            added[rest % 3]++;
        if (added[0] != 2 || added[1] != 2)
            continue;
        begin(3, 1, 1, 64);
        w.seed = order;
        place();
        for (uint32_t rest = order, i = 0; i < 6; i++, rest /= 3) {
            add_osd(rest % 3, 0, 100);
            place();
        }
        check_rule();
        check_balance(1);
        EXPECT(count_teams() == 3);
    }
}

static void one_of_40_disks_has_six_sources_however_the_cluster_came_about(void **unused)
{
    (void)unused;
    begin(5, 1, 8, 1024);
    place();
    assert_true(fewest_partners() >= 6);
    assert_in_range(count_teams(), 40, 60);

    begin(5, 1, 1, 1024);
    place();
    for (uint32_t i = 5; i < 40; i++) {
        add_osd(i % 5, 0, 100);
        place();
        check_balance(1);
    }
    assert_true(fewest_partners() >= 6);
    assert_in_range(count_teams(), 40, 120);
}

static void a_replacement_restores_the_teams(void **unused)
{
    (void)unused;
    begin(3, 1, 3, 256);
    place();
    w.osds[4].weight = 0;
    w.rule.regroup = PLACEMENT_REGROUP_NEVER;
    assert_int_equal(place(), 85);
    add_osd(1, 0, 100);
    assert_in_range(place(), 82, 86);
    assert_int_equal(count_teams(), 3);
}

static void a_pool_without_teams_gets_them_only_when_asked(void **unused)
{
    (void)unused;
    begin(3, 1, 3, 256);
    w.rule.teams = MAP_TEAMS_OFF;
    place();
    assert_int_equal(count_teams(), 27);
    w.rule.teams = MAP_TEAMS_AUTO;
    assert_int_equal(place(), 0);
    w.rule.regroup = PLACEMENT_REGROUP_NOW;
    assert_in_range(place(), 1, 256 * 3 * 45 / 100); /* at random it would be two thirds */
    assert_int_equal(count_teams(), 3);
    assert_int_equal(place(), 0);
    w.rule.teams = 3;
    place();
    assert_int_equal(fewest_partners(), 6);
    assert_in_range(count_teams(), 9, 11);
}

static void teams_that_have_drifted_are_formed_anew_but_not_in_a_rebuild(void **unused)
{
    (void)unused;
    uint32_t teams[2];

    for (int may = 0; may < 2; may++) {
        begin(5, 1, 8, 1024);
        place();
        w.rule.regroup = may ? PLACEMENT_REGROUP_IF_NEEDED : PLACEMENT_REGROUP_NEVER;
        for (uint32_t i = 0; i < 30; i++) {
            const uint32_t leaver = i % 5 * 8 + i / 5, held = count_held(leaver + 1);
            w.osds[leaver].weight = 0;
            const uint32_t moved = place();
            assert_true(may || moved * 10 <= held * 13);
        }
        teams[may] = count_teams();
    }
    assert_true(teams[1] <= 30 && teams[1] < teams[0]);
}

/* Apply makes a new pool's targets on every node, and again when it replays its log. */
static void a_new_pool_is_placed_as_level_5_says(void **unused)
{
    (void)unused;
    uint64_t hash = 0;

    for (uint32_t seed = 1; seed <= 60; seed++) {
        begin(3 + seed % 4, 1 + seed % 2, 1 + seed % 5, 64u << seed % 3);
        w.rule.per_domain = (uint8_t)(1 + seed % 2);
        w.rule.replicas = (uint8_t)(3 + seed % 2 * (seed % 3));
        for (uint32_t i = 0; i < w.osds_count; i++) {
            w.osds[i].weight += (uint32_t)(mix64(seed + i) % 3) * 50;
            w.osds[i].is_lead = seed % 7 == 0 && w.osds[i].host == 0;
        }
        place();
        for (uint32_t k = 0; k < w.pgs_count; k++) {
            for (uint8_t i = 0; i < w.pgs[k].count; i++)
                hash = mix64(hash ^ w.pgs[k].osds[i]);
        }
    }
    assert_int_equal(hash, 0x3f6c745141c607e4);
}

/* ---- Shared domains ---- */

static void two_sites_hold_two_replicas_each(void **unused)
{
    (void)unused;
    begin(2, 3, 2, 256);
    w.rule.replicas = 4;
    w.rule.per_domain = 2;
    for (uint32_t i = 0; i < 6; i++)
        w.osds[i].weight = 400; /* the larger site gets no more for that */
    assert_int_equal(placement_places(w.osds, w.osds_count, 1), 2);
    assert_int_equal(placement_places(w.osds, w.osds_count, 2), 4);
    assert_int_equal(placement_places(w.osds, w.osds_count, 4), 6);
    place();
    check_rule();
    for (uint32_t id = 1; id <= 12; id++)
        assert_in_range(count_held(id), 82, 89);
}

static void a_lost_site_keeps_its_places(void **unused)
{
    (void)unused;
    begin(2, 2, 2, 64);
    w.rule.replicas = 4;
    w.rule.per_domain = 2;
    place();
    for (uint32_t i = 0; i < 4; i++)
        w.osds[i].weight = 0;
    assert_int_equal(place(), 0);
    for (uint32_t k = 0; k < w.pgs_count; k++)
        assert_true(w.pgs[k].count == 4 && w.pgs[k].osds[0] > 4);
    for (uint32_t i = 0; i < 4; i++)
        w.osds[i].weight = 100;
    assert_int_equal(place(), 0);
}

/* ---- Lead ---- */

static void lead_first(uint32_t osds)
{
    for (uint32_t i = 0; i < w.osds_count; i++)
        w.osds[i].is_lead = i < osds;
}

static void a_lead_among_three_hosts_moves_no_data(void **unused)
{
    (void)unused;

    for (int has_teams = 0; has_teams < 2; has_teams++) {
        begin(3, 1, 3, 64);
        w.rule.teams = has_teams ? MAP_TEAMS_AUTO : MAP_TEAMS_OFF;
        place();
        lead_first(3);
        assert_int_equal(place(), 0);
        check_leads();
        lead_first(0);
        assert_int_equal(place(), 0);
        for (uint32_t id = 1; id <= 9; id++)
            assert_in_range(count_led(id), 6, 8);
    }
}

static void a_lead_host_holds_every_pg_until_it_is_short_of_space(void **unused)
{
    (void)unused;
    begin(5, 1, 2, 256);
    place();
    const uint32_t lacking = 256 - count_held(1) - count_held(2);
    lead_first(2);
    assert_in_range(place(), lacking, lacking * 3 / 2); /* the lead's partners must shed some too */
    check_leads();
    check_balance(1);

    w.osds[0].is_withheld = w.osds[1].is_withheld = true;
    w.osds[0].weight = w.osds[1].weight = 75;
    place();
    assert_in_range(count_held(1), 58, 63);
    assert_int_equal(count_led(1), count_held(1));

    w.osds[0].weight = w.osds[1].weight = 0;
    place();
    check_rule();
}

/* ---- All together ---- */

static void begin_at_random(struct prng *r, uint64_t seed)
{
    const uint32_t per_domain = 1 + (uint32_t)prng_below(r, 3);
    const uint32_t replicas = per_domain + 1 + (uint32_t)prng_below(r, 4);
    const uint32_t domains = (replicas + per_domain - 1) / per_domain + (uint32_t)prng_below(r, 3);
    static const uint8_t teams[] = {MAP_TEAMS_OFF, 1, 3, MAP_TEAMS_MAX, MAP_TEAMS_AUTO,
                                    MAP_TEAMS_AUTO};

    begin(domains, per_domain + (per_domain > 1 ? (uint32_t)prng_below(r, 2) : 0),
          1 + (uint32_t)prng_below(r, 4), 1u << prng_below(r, 10));
    w.seed = seed;
    w.rule.replicas = (uint8_t)replicas;
    w.rule.per_domain = (uint8_t)per_domain;
    w.rule.teams = teams[prng_below(r, COUNT_OF(teams))];
    for (uint32_t i = 0; i < w.osds_count && seed % 2 == 0; i++)
        w.osds[i].weight = 100 * (1 + (uint32_t)prng_below(r, 4));
}

/* Single OSDs that lead, as by a tag, may lie so that the shares cannot be met. */
static void change_at_random(struct prng *r, bool *has_odd_leads)
{
    const struct placement_osd pick = w.osds[prng_below(r, w.osds_count)];
    const uint64_t what = prng_below(r, 8);

    if (what == 0) {
        add_osd(20 + w.osds_count, 0, 200);
    } else if (what == 1) {
        add_osd(pick.domain, pick.host & 0xff, 200);
        w.osds[w.osds_count - 1].is_lead = pick.is_lead;
    } else if (what < 4) {
        w.osds[pick.id - 1].weight = what == 2 ? 0 : 50 + (uint32_t)prng_below(r, 300);
    }
    for (uint32_t i = 0; i < w.osds_count && what >= 4; i++)
        w.osds[i].is_lead = what == 4   ? w.osds[i].host == pick.host
                            : what == 5 ? w.osds[i].domain == pick.domain
                                        : what == 6 && prng_below(r, 4) == 0;
    *has_odd_leads = what == 6 || (what < 4 && *has_odd_leads);
}

static void random_histories_keep_the_rule_the_lead_and_the_balance(void **unused)
{
    (void)unused;
    struct prng r;

    for (uint64_t seed = 1; seed <= 300; seed++) {
        prng_init(&r, seed);
        begin_at_random(&r, seed);
        bool has_odd_leads = false;
        for (uint32_t step = 0; step < 8; step++) {
            if (step > 0)
                change_at_random(&r, &has_odd_leads);
            w.rule.regroup = (enum placement_regroup)prng_below(&r, 3);
            place();
            if (placement_places(w.osds, w.osds_count, w.rule.per_domain) < w.rule.replicas)
                continue;
            check_rule();
            bool has_lead = false;
            for (uint32_t i = 0; i < w.osds_count; i++)
                has_lead |= w.osds[i].is_lead && w.osds[i].weight > 0;
            if (has_lead)
                check_leads();
            if (!has_odd_leads)
                check_balance(1.01);
            w.rule.regroup = PLACEMENT_REGROUP_IF_NEEDED;
            if (w.rule.teams != MAP_TEAMS_OFF && !has_odd_leads) /* as after a change of leader */
                EXPECT(place() == 0);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(nine_disks_form_three_teams_and_each_leads_its_share),
        cmocka_unit_test(three_disks_grow_into_three_teams_in_any_order),
        cmocka_unit_test(one_of_40_disks_has_six_sources_however_the_cluster_came_about),
        cmocka_unit_test(a_replacement_restores_the_teams),
        cmocka_unit_test(a_pool_without_teams_gets_them_only_when_asked),
        cmocka_unit_test(teams_that_have_drifted_are_formed_anew_but_not_in_a_rebuild),
        cmocka_unit_test(a_new_pool_is_placed_as_level_5_says),
        cmocka_unit_test(two_sites_hold_two_replicas_each),
        cmocka_unit_test(a_lost_site_keeps_its_places),
        cmocka_unit_test(a_lead_among_three_hosts_moves_no_data),
        cmocka_unit_test(a_lead_host_holds_every_pg_until_it_is_short_of_space),
        cmocka_unit_test(random_histories_keep_the_rule_the_lead_and_the_balance),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
