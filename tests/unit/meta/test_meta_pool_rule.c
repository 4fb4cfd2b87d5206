/* Commands that set a pool's teams, per_domain and lead. */

#include "meta/pool_rule.h"
#include "tests/unit/meta/meta_state_world.h"

#include <stdio.h>

#include "meta/level_replay.h"

/* Nodes a1, a2, b1 and b2 in the sites a and b, with OSDs 1 to 4. No pool is made by itself. */
static void open_sites(struct world *w)
{
    world_open(w);
    init(w, 7);
    for (uint32_t i = 0; i < 4; i++) {
        char name[4], location[4];
        snprintf(name, sizeof(name), "%c%u", 'a' + i / 2, i % 2 + 1);
        snprintf(location, sizeof(location), "%c/%u", 'a' + i / 2, i % 2 + 1);
        const struct meta_command c = {
            .kind = META_NODE_ADD,
            .node_add = {.name = name, .location = location, .join_id = {(uint8_t)(i + 1)}}};
        assert_int_equal(apply(w, &c)->code, 0);
        assert_int_equal(osd_up(w, add_osd(w, i + 1, (uint8_t)(i + 1)), i + 1, 1), 0);
    }
}

static struct meta_pool_define new_pool(uint32_t replicas, uint32_t per_domain)
{
    return (struct meta_pool_define){.name = "p",
                                     .replicas = replicas,
                                     .min_size = 2,
                                     .pg_count = 8,
                                     .object_size = 1 << 20,
                                     .domain = MAP_DOMAIN_PARTS,
                                     .per_domain = per_domain,
                                     .teams = META_KEPT};
}

static const struct meta_pool_define no_change = {.pool = 1,
                                                  .domain = META_KEPT,
                                                  .quota = META_QUOTA_KEPT,
                                                  .class = META_TEXT_KEPT,
                                                  .tags = META_TEXT_KEPT,
                                                  .lead = META_TEXT_KEPT,
                                                  .per_domain = META_KEPT,
                                                  .teams = META_KEPT};

static int define(struct world *w, struct meta_pool_define d)
{
    return apply(w, &(struct meta_command){.kind = META_POOL_DEFINE, .pool_define = d})->code;
}

static struct map_pool pool_now(struct world *w)
{
    struct map_pool p;

    assert_true(state_pool_get(w->state, 1, &p));
    return p;
}

static int set_lead(struct world *w, const char *lead)
{
    struct meta_pool_define d = no_change;

    d.lead = lead;
    return define(w, d);
}

static void a_rule_that_cannot_be_met_is_refused(void **unused)
{
    (void)unused;
    struct world w;
    open_sites(&w);

    assert_int_equal(define(&w, new_pool(4, 1)), -ENODEV);
    assert_int_equal(w.result.reason, REASON_TOO_FEW_FOR_REPLICAS);
    assert_int_equal(define(&w, new_pool(5, 2)), -ENODEV);
    assert_int_equal(define(&w, new_pool(6, 3)), -ENODEV); /* each site has two hosts */
    assert_int_equal(define(&w, new_pool(2, 2)), -EINVAL); /* one site would have all */
    struct meta_pool_define d = new_pool(4, 2);
    d.domain = MAP_DOMAIN_OSD;
    assert_int_equal(define(&w, d), -EINVAL);
    d = new_pool(4, 2);
    d.data_shards = d.min_size = 3;
    assert_int_equal(define(&w, d), -EINVAL); /* more shards in a site than parities */

    assert_int_equal(define(&w, new_pool(4, 2)), 0);
    assert_int_equal(pool_now(&w).teams, MAP_TEAMS_AUTO);
    d = no_change;
    d.per_domain = 1;
    assert_int_equal(define(&w, d), -ENODEV);
    d.replicas = 2;
    assert_int_equal(define(&w, d), 0);
    assert_int_equal(pool_now(&w).per_domain, 0);
    world_close(&w);
}

static void wider_domains_must_have_the_places_if_members_share_them(void **unused)
{
    (void)unused;
    struct map_pool old = {.replicas = 4, .domain = MAP_DOMAIN_PARTS + 1}, wider = old;
    const struct pool_offer before = {.places = 4, .domains = 2};
    const struct pool_offer after = {.places = 2, .domains = 1};
    struct meta_result r = {0};

    wider.domain = MAP_DOMAIN_PARTS;
    assert_true(pool_rule_allows_change(&old, before, &wider, after, &r)); /* as in release 0.4 */
    old.per_domain = wider.per_domain = 2;
    assert_false(pool_rule_allows_change(&old, before, &wider, after, &r));
    assert_int_equal(r.reason, REASON_TOO_FEW_FOR_REPLICAS);
}

static void a_lead_needs_a_disk_and_follows_its_node(void **unused)
{
    (void)unused;
    struct world w;
    struct map_pg g;
    open_sites(&w);
    struct meta_pool_define d = new_pool(2, 1);

    d.lead = "b2";
    assert_int_equal(define(&w, d), 0);
    for (uint32_t k = 0; k < 8; k++) {
        assert_true(state_pg_get(w.state, UINT64_C(1) << 32 | k, &g));
        assert_int_equal(g.primary, 4);
    }
    assert_int_equal(set_lead(&w, "c"), -ENODEV);
    assert_int_equal(w.result.reason, REASON_LEAD_WITHOUT_DISKS);
    assert_int_equal(set_lead(&w, "a/"), -ENODEV);
    assert_int_equal(set_lead(&w, "tag:fast"), -ENODEV);
    assert_int_equal(set_lead(&w, "tag:"), -EINVAL);
    assert_int_equal(set_lead(&w, "a b"), -EINVAL);

    const struct meta_command rename = {.kind = META_NODE_RENAME,
                                        .node_rename = {.node = 4, .name = "fast"}};
    assert_int_equal(apply(&w, &rename)->code, 0);
    assert_string_equal(pool_now(&w).lead, "fast");
    const struct meta_command tag = {.kind = META_OSD_SET, .osd_set = {.osd = 1, .tags = "fast"}};
    assert_int_equal(apply(&w, &tag)->code, 0);
    assert_int_equal(set_lead(&w, "tag:fast"), 0);
    assert_int_equal(set_lead(&w, "a"), 0);
    const struct meta_command like_site = {.kind = META_NODE_RENAME,
                                           .node_rename = {.node = 1, .name = "a"}};
    const struct meta_command back = {.kind = META_NODE_RENAME,
                                      .node_rename = {.node = 1, .name = "a1"}};
    assert_int_equal(apply(&w, &like_site)->code, 0);
    assert_int_equal(apply(&w, &back)->code, 0);
    assert_string_equal(pool_now(&w).lead, "a");
    assert_int_equal(set_lead(&w, "a/2"), 0);
    assert_int_equal(set_lead(&w, ""), 0);
    assert_string_equal(pool_now(&w).lead, "");
    world_close(&w);
}

static void naming_teams_regroups_until_the_leader_has_planned_those(void **unused)
{
    (void)unused;
    struct world w;
    struct meta_pool_define d = no_change;
    struct meta_command done = {.kind = META_POOL_REGROUPED, .pool_regrouped = {1, 2}};
    open_sites(&w);

    assert_int_equal(define(&w, new_pool(2, 1)), 0);
    assert_int_equal(set_lead(&w, "a"), 0);
    assert_false(pool_now(&w).regroups);
    d.teams = MAP_TEAMS_MAX + 1;
    assert_int_equal(define(&w, d), -EINVAL);
    d.teams = 3;
    assert_int_equal(define(&w, d), 0);
    assert_int_equal(apply(&w, &done)->code, 0);
    assert_true(pool_now(&w).regroups);
    done.pool_regrouped.teams = 3;
    assert_int_equal(apply(&w, &done)->code, 0);
    assert_false(pool_now(&w).regroups);
    assert_string_equal(pool_now(&w).lead, "a");
    world_close(&w);
}

static uint8_t teams_after_raise_from(uint32_t level)
{
    struct world w;

    world_open(&w);
    const struct meta_command c = {.kind = META_CLUSTER_INIT,
                                   .cluster_init = {.uuid = {7}, .default_replicas = 1}};
    assert_int_equal(apply(&w, &c)->code, 0);
    if (level > META_LEVEL_FIRST)
        raise_level(&w, level);
    assert_int_equal(osd_up(&w, add_osd(&w, add_node(&w, "a"), 1), 1, 1), 0);
    raise_level(&w, META_LEVEL_LAST);
    const uint8_t teams = pool_now(&w).teams;
    world_close(&w);
    return teams;
}

static void only_a_new_clusters_default_pool_gets_teams(void **unused)
{
    (void)unused;
    assert_int_equal(teams_after_raise_from(META_LEVEL_FIRST), MAP_TEAMS_AUTO);
    assert_int_equal(teams_after_raise_from(META_LEVEL_PLACEMENT - 1), MAP_TEAMS_OFF);
    assert_int_equal(teams_after_raise_from(META_LEVEL_PLACEMENT), MAP_TEAMS_AUTO);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_rule_that_cannot_be_met_is_refused),
        cmocka_unit_test(wider_domains_must_have_the_places_if_members_share_them),
        cmocka_unit_test(a_lead_needs_a_disk_and_follows_its_node),
        cmocka_unit_test(naming_teams_regroups_until_the_leader_has_planned_those),
        cmocka_unit_test(only_a_new_clusters_default_pool_gets_teams),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
