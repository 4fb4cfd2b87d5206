/* What status says about the next failure and about nodes that are down, in clusters with racks. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <stdio.h>
#include <string.h>

#include "admin/api/storage/drain.h"
#include "admin/health/status.h"

enum { NODES_MAX = 8 };

/* Each node has one OSD of its own number. The only pool has one PG, and racks as its domains. */
struct world {
    struct map map;
    struct map_node nodes[NODES_MAX];
    struct map_osd osds[NODES_MAX];
    struct map_pool pool;
    struct map_pg pg;
    struct raft_core_status raft;
    struct status_report report;
};

/* `racks` has a letter for each node; `voters` and `members` list nodes by their digits. */
static void world_init(struct world *w, const char *racks, const char *voters, const char *members)
{
    const uint32_t count = (uint32_t)strlen(racks), replicas = (uint32_t)strlen(members);

    *w = (struct world){.raft.leader = 1};
    w->map = (struct map){.nodes = w->nodes, .osds = w->osds, .pools = &w->pool, .pgs = &w->pg};
    w->map.nodes_count = w->map.osds_count = count;
    w->map.pools_count = w->map.pgs_count = 1;
    w->pool = (struct map_pool){.id = 1, .name = "default", .domain = MAP_DOMAIN_PARTS};
    w->pool.replicas = replicas;
    w->pool.min_size = replicas > 2 ? 2 : 1;
    for (uint32_t i = 0; i < count; i++) {
        w->nodes[i] = (struct map_node){.id = i + 1, .incarnation = 1};
        snprintf(w->nodes[i].name, sizeof(w->nodes[i].name), "n%u", i + 1);
        snprintf(w->nodes[i].location, sizeof(w->nodes[i].location), "%c/%u", racks[i], i);
        w->osds[i] = (struct map_osd){
            .id = i + 1, .node = i + 1, .incarnation = 1, .up = true, .size = 1 << 30};
    }
    for (; *voters != '\0'; voters++)
        w->raft.members[w->raft.members_count++] =
            (struct raft_core_member){.id = (uint32_t)(*voters - '0'), .role = RAFT_CORE_VOTER};
    w->pg = (struct map_pg){.id = UINT64_C(1) << 32, .active = true};
    for (; *members != '\0'; members++)
        w->pg.set[w->pg.set_count++] = (uint32_t)(*members - '0');
    w->pg.primary = w->pg.set[0];
}

static bool node_is_up(void *world, uint32_t node)
{
    return ((const struct world *)world)->osds[node - 1].up;
}

static const struct status_check *judge(struct world *w, const char *code)
{
    const struct status_input in = {
        .map = &w->map, .raft = &w->raft, .node_is_up = node_is_up, .arg = w};

    status_make(&in, &w->report);
    return status_find(&w->report, code);
}

static void a_rack_with_most_voters_is_a_warning(void **state)
{
    struct world w;

    (void)state;
    world_init(&w, "aaabbcc", "12345", "146");
    const struct status_check *c = judge(&w, "VOTERS_CROWDED");
    assert_non_null(c);
    assert_non_null(health_code_find(c->code));
    assert_non_null(strstr(c->message, "\"a\""));
    assert_false(w.report.survives);

    w.pool.domain = MAP_DOMAIN_HOST; /* no pool cares about racks */
    assert_null(judge(&w, "VOTERS_CROWDED"));
    assert_true(w.report.survives);
}

static void spread_voters_survive_a_rack_only_while_all_are_up(void **state)
{
    struct world w;

    (void)state;
    world_init(&w, "aaabbcc", "12456", "147");
    assert_null(judge(&w, "VOTERS_CROWDED"));
    assert_true(w.report.survives);
    w.osds[5].up = false;
    assert_null(judge(&w, "VOTERS_CROWDED"));
    assert_true(w.report.writable);
    assert_false(w.report.survives);
}

static void the_advice_depends_on_the_racks_that_exist(void **state)
{
    struct world w;

    (void)state;
    world_init(&w, "aabb", "123", "13");
    assert_non_null(strstr(judge(&w, "VOTERS_CROWDED")->action, "join"));
    world_init(&w, "aabc", "123", "13");
    assert_non_null(strstr(judge(&w, "VOTERS_CROWDED")->action, "wait"));
    w.osds[3].up = false;
    assert_non_null(strstr(judge(&w, "VOTERS_CROWDED")->action, "down"));
}

static void small_clusters_are_healthy(void **state)
{
    static const char *const clusters[][3] = {
        {"a", "1", "1"}, {"ab", "1", "12"}, {"abc", "12", "123"}, {"abc", "123", "123"}};
    struct world w;

    (void)state;
    for (size_t i = 0; i < COUNT_OF(clusters); i++) {
        world_init(&w, clusters[i][0], clusters[i][1], clusters[i][2]);
        assert_null(judge(&w, "VOTERS_CROWDED"));
        assert_int_equal(w.report.health, STATUS_OK);
    }
}

static void a_pg_within_one_rack_does_not_survive_it(void **state)
{
    struct world w;

    (void)state;
    world_init(&w, "aaabc", "145", "123");
    judge(&w, "");
    assert_true(w.report.writable);
    assert_false(w.report.survives);
}

static void share_racks(struct world *w, const char *racks, const char *voters, const char *members)
{
    world_init(w, racks, voters, members);
    w->pool.per_domain = 2;
    w->pool.pg_count = 1;
    w->pg.target_count = w->pg.set_count;
    memcpy(w->pg.target, w->pg.set, sizeof(w->pg.target));
}

static void four_replicas_on_two_sites_survive_a_site(void **state)
{
    struct world w;
    char warning[STATUS_TEXT_MAX];

    (void)state;
    share_racks(&w, "aabbw", "12345", "1234");
    judge(&w, "");
    assert_int_equal(w.report.health, STATUS_OK);
    assert_true(w.report.survives);
    assert_false(status_say_domain_loss(&w.map, &w.pool, warning));
    w.osds[2].up = w.osds[3].up = false;
    assert_non_null(judge(&w, "PG_DEGRADED"));
    assert_true(w.report.writable);
    assert_false(w.report.survives);
}

static void a_third_replica_on_a_site_is_misplaced(void **state)
{
    struct world w;

    (void)state;
    share_racks(&w, "aaabb", "12345", "1234");
    assert_non_null(judge(&w, "PG_MISPLACED"));
}

static void assert_advice(struct world *w, const char *flag)
{
    judge(w, "");
    assert_true(w->report.writable);
    assert_false(w->report.survives);
    assert_non_null(strstr(w->report.survives_why, flag));
}

static void a_pool_that_needs_every_domain_gets_advice_that_fits(void **state)
{
    struct world w;

    (void)state;
    share_racks(&w, "aabb", "123", "123");
    assert_advice(&w, "--replicas 4");
    share_racks(&w, "aabc", "134", "123");
    assert_advice(&w, "--per-domain 1");
    share_racks(&w, "aab", "123", "123");
    assert_advice(&w, "--min-size 1");
    share_racks(&w, "aabbcc", "12345", "123456");
    w.pool.data_shards = 4;
    w.pool.min_size = 5;
    assert_advice(&w, "--min-size 4");
    w.pool.min_size = 4;
    judge(&w, "");
    assert_true(w.report.survives);
}

static void a_host_can_be_drained_only_from_a_rack_with_a_spare_one(void **state)
{
    struct world w;
    struct drain_block block;

    (void)state;
    share_racks(&w, "aabba", "12345", "1234");
    assert_false(drain_is_blocked(&w.map, NULL, (const bool[NODES_MAX]){[0] = true}, &block));
    assert_true(drain_is_blocked(&w.map, NULL, (const bool[NODES_MAX]){[2] = true}, &block));
    assert_false(block.lacks_room);
}

static void a_disk_drains_only_to_its_own_host_if_every_host_has_each_pg(void **state)
{
    const bool leaving[NODES_MAX] = {[0] = true};
    struct room_of_osd rooms[6];
    const struct room_table table = {rooms, COUNT_OF(rooms)};
    struct world w;
    struct drain_block block;

    (void)state;
    share_racks(&w, "aabba", "123", "1234");
    for (size_t i = 0; i < COUNT_OF(rooms); i++)
        rooms[i] = (struct room_of_osd){.is_known = true,
                                        .now = {.total = 1 << 30, .left = 1 << 29},
                                        .pools_count = 1,
                                        .pools = {{.pool = 1, .used = 1 << 28}}};
    w.osds[4].node = 1;
    assert_false(drain_is_blocked(&w.map, &table, leaving, &block));
    rooms[5].now.left = 1 << 20;
    assert_true(drain_is_blocked(&w.map, &table, leaving, &block));
    assert_true(block.lacks_room);
}

static void a_lead_without_a_usable_disk_is_a_warning(void **state)
{
    struct world w;

    (void)state;
    world_init(&w, "abcd", "123", "123");
    strcpy(w.pool.lead, "d");
    assert_null(judge(&w, "POOL_NO_LEAD"));
    w.osds[3].held_back = MAP_OSD_OUT;
    assert_non_null(judge(&w, "POOL_NO_LEAD"));
    strcpy(w.pool.lead, "tag:fast");
    assert_non_null(judge(&w, "POOL_NO_LEAD"));
    assert_non_null(health_code_find("POOL_NO_LEAD"));
    strcpy(w.osds[0].tags, "fast");
    assert_null(judge(&w, "POOL_NO_LEAD"));
}

static bool offers_removal(struct world *w)
{
    return strstr(judge(w, "NODE_DOWN")->action, "--lost") != NULL;
}

static void removal_is_not_advised_for_a_node_with_the_last_replica(void **state)
{
    struct world w;

    (void)state;
    world_init(&w, "abcde", "12345", "45");
    w.osds[4].up = false;
    assert_true(offers_removal(&w));
    assert_null(strstr(judge(&w, "NODE_DOWN")->action, "DIR"));
    w.raft.leader = 0; /* the map may be old */
    assert_false(offers_removal(&w));
    w.raft.leader = 1;
    w.osds[3].up = false;
    assert_false(offers_removal(&w));
}

static void removal_is_not_advised_if_too_few_shards_would_remain(void **state)
{
    struct world w;

    (void)state;
    world_init(&w, "abcde", "12345", "345");
    w.pool.data_shards = 2;
    w.osds[4].up = false;
    assert_true(offers_removal(&w));
    w.osds[3].up = false;
    assert_false(offers_removal(&w));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_rack_with_most_voters_is_a_warning),
        cmocka_unit_test(spread_voters_survive_a_rack_only_while_all_are_up),
        cmocka_unit_test(the_advice_depends_on_the_racks_that_exist),
        cmocka_unit_test(small_clusters_are_healthy),
        cmocka_unit_test(a_pg_within_one_rack_does_not_survive_it),
        cmocka_unit_test(four_replicas_on_two_sites_survive_a_site),
        cmocka_unit_test(a_third_replica_on_a_site_is_misplaced),
        cmocka_unit_test(a_pool_that_needs_every_domain_gets_advice_that_fits),
        cmocka_unit_test(a_host_can_be_drained_only_from_a_rack_with_a_spare_one),
        cmocka_unit_test(a_disk_drains_only_to_its_own_host_if_every_host_has_each_pg),
        cmocka_unit_test(a_lead_without_a_usable_disk_is_a_warning),
        cmocka_unit_test(removal_is_not_advised_for_a_node_with_the_last_replica),
        cmocka_unit_test(removal_is_not_advised_if_too_few_shards_would_remain),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
