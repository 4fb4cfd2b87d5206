/* The state in words, over maps made by hand: who is up, what is whole, and what the next failure
 * would do. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/text.h"
#include "admin/api/storage/drain.h"
#include "meta/problem.h"
#include "admin/health/status.h"
#include "meta/missed.h"

/* Three nodes with a disk each, one pool of three copies, two PGs, three voters. */
struct world {
    uint64_t passed_ms;
    struct map map;
    struct map_node nodes[4];
    struct map_osd osds[4];
    struct map_pool pool;
    struct map_pg pgs[2];
    struct raft_core_status raft;
    struct status_use uses[2];
    uint32_t uses_count;
    const struct clocks_verdict *clocks;
    bool node_up[5];
    struct status_report report;
};

static bool world_node_is_up(void *arg, uint32_t node)
{
    struct world *w = arg;
    return node <= 4 && w->node_up[node];
}

static void world_init(struct world *w)
{
    memset(w, 0, sizeof(*w));
    w->map = (struct map){.nodes = w->nodes, .osds = w->osds, .pools = &w->pool, .pgs = w->pgs};
    w->map.nodes_count = w->map.osds_count = 3;
    w->map.pools_count = 1;
    w->map.pgs_count = 2;
    w->map.default_replicas = 3;
    w->pool = (struct map_pool){.id = 1, .name = "default", .replicas = 3, .min_size = 2};
    w->raft.leader = 1;
    w->raft.members_count = 3;
    w->nodes[3] = (struct map_node){.id = 4, .name = "n4"};
    w->osds[3] = (struct map_osd){.id = 4, .node = 4, .size = 1 << 30};
    for (uint32_t i = 0; i < 3; i++) {
        w->nodes[i].id = i + 1;
        w->nodes[i].incarnation = 1;
        snprintf(w->nodes[i].location, sizeof(w->nodes[i].location), "host%u", i + 1);
        snprintf(w->nodes[i].name, sizeof(w->nodes[i].name), "n%u", i + 1);
        w->osds[i] = (struct map_osd){
            .id = i + 1, .node = i + 1, .incarnation = 1, .up = true, .size = 1 << 30};
        w->raft.members[i] = (struct raft_core_member){.id = i + 1, .role = RAFT_CORE_VOTER};
        w->node_up[i + 1] = true;
    }
    for (uint32_t i = 0; i < 2; i++)
        w->pgs[i] = (struct map_pg){.id = 1ull << 32 | i,
                                    .primary = i + 1,
                                    .active = true,
                                    .set_count = 3,
                                    .set = {1, 2, 3}};
}

static void world_lose_node(struct world *w, uint32_t node)
{
    w->node_up[node] = false;
    w->osds[node - 1].up = false;
}

static const struct status_check *world_judge(struct world *w, const char *code)
{
    struct status_input in = {.map = &w->map,
                              .raft = &w->raft,
                              .node_is_up = world_node_is_up,
                              .arg = w,
                              .uses = w->uses,
                              .uses_count = w->uses_count,
                              .clocks = w->clocks,
                              .now_ms = 1000 + w->passed_ms};
    status_make(&in, &w->report);
    for (uint32_t i = 0; i < w->report.checks_count; i++)
        assert_non_null(health_code_find(w->report.checks[i].code));
    for (uint32_t i = 0; i < w->report.checks_count; i++)
        if (code != NULL && strcmp(w->report.checks[i].code, code) == 0)
            return &w->report.checks[i];
    return NULL;
}

static void a_whole_cluster_is_writable_and_survives(void **state)
{
    (void)state;
    struct world w;
    world_init(&w);
    world_judge(&w, NULL);
    assert_true(w.report.writable);
    assert_true(w.report.survives);
    assert_int_equal(w.report.health, STATUS_OK);
    assert_int_equal(w.report.checks_count, 0);
    assert_int_equal(w.report.pgs_whole, 2);
    assert_int_equal(w.report.size_bytes, 3ull << 30);
}

static void a_voter_that_stores_nothing_does_not_count(void **state)
{
    (void)state;
    struct world w;
    world_init(&w);
    w.raft.members[1].is_stuck = true;
    assert_non_null(strstr(world_judge(&w, "VOTER_STUCK")->message, "n2"));
    assert_true(w.report.writable);
    assert_false(w.report.survives);
    world_lose_node(&w, 3);
    assert_non_null(world_judge(&w, "NO_QUORUM"));
    assert_false(w.report.writable);
}

static void a_dead_node_is_the_cause_only_of_what_it_explains(void **state)
{
    (void)state;
    struct world w;
    world_init(&w);
    w.map.osds_count = 4;
    w.osds[3] = (struct map_osd){.id = 4, .node = 1, .incarnation = 1, .up = true};
    world_lose_node(&w, 3);
    assert_null(world_judge(&w, "NODE_DOWN")->caused_by);
    assert_string_equal(world_judge(&w, "OSD_DOWN")->caused_by, "NODE_DOWN");
    assert_string_equal(world_judge(&w, "PG_DEGRADED")->caused_by, "NODE_DOWN");

    w.pgs[1].set_count = 2; /* degraded, though it never was on that node */
    assert_null(world_judge(&w, "PG_DEGRADED")->caused_by);
    w.pgs[1].stale[w.pgs[1].stale_count++].osd = 3;
    assert_string_equal(world_judge(&w, "PG_DEGRADED")->caused_by, "NODE_DOWN");

    w.osds[3].up = false; /* on a node that is up */
    assert_null(world_judge(&w, "OSD_DOWN")->caused_by);
    assert_null(world_judge(&w, "PG_DEGRADED")->caused_by);
}

static void a_dead_nodes_consequence_says_whether_data_is_rebuilt(void **state)
{
    (void)state;
    struct world w;
    world_init(&w);
    world_lose_node(&w, 3);
    assert_non_null(strstr(world_judge(&w, "PG_DEGRADED")->message, "starts after 10 minutes"));
    w.map.config.is_set = 1u << SETTING_OSD_OUT_AFTER; /* to 0, which is off */
    assert_non_null(strstr(world_judge(&w, "PG_DEGRADED")->message, "nothing is rebuilt"));
}

static void a_muted_cause_hides_no_consequence(void **state)
{
    (void)state;
    struct map_setting mute = {.id = 1, .name = "mute.NODE_DOWN", .value = "1", .until_ms = 2000};
    struct world w;
    world_init(&w);
    w.map.settings = &mute;
    w.map.settings_count = 1;
    world_lose_node(&w, 3);
    assert_null(world_judge(&w, "OSD_DOWN")->caused_by);
    assert_int_equal(w.report.health, STATUS_WARN);
}

static void advice_names_the_node_and_the_disk(void **state)
{
    (void)state;
    struct world w;
    world_init(&w);
    world_lose_node(&w, 3);
    assert_string_equal(strstr(world_judge(&w, "NODE_DOWN")->action, "remove"), "remove n3 --lost");
    assert_non_null(strstr(world_judge(&w, "OSD_DOWN")->action, "osd replace osd.3 PATH"));
    world_lose_node(&w, 2);
    assert_non_null(strstr(world_judge(&w, "NODE_DOWN")->action, "n2 --lost; likewise"));
    w.osds[0].failed = true;
    assert_non_null(strstr(world_judge(&w, "OSD_FAILED")->action, "osd replace osd.1 PATH"));
}

static void without_one_node_it_is_writable_and_survives_no_more(void **state)
{
    (void)state;
    struct world w;
    world_init(&w);
    world_lose_node(&w, 3);
    assert_non_null(world_judge(&w, "OSD_DOWN"));
    assert_non_null(strstr(world_judge(&w, "OSD_DOWN")->message, "osd.3"));
    assert_non_null(strstr(world_judge(&w, "NODE_DOWN")->message, "n3"));
    assert_non_null(world_judge(&w, "PG_DEGRADED"));
    assert_true(w.report.writable);
    assert_false(w.report.survives);
    assert_non_null(strstr(w.report.survives_why, "min_size 2"));
    assert_int_equal(w.report.health, STATUS_WARN);
    assert_int_equal(w.report.pgs_degraded, 2);
}

static void two_copies_on_one_host_are_not_enough_to_begin_with(void **state)
{
    (void)state;
    struct world w;
    world_init(&w);
    w.osds[1].node = 1;
    world_lose_node(&w, 3);
    w.pgs[0].active = w.pgs[1].active = false;
    assert_non_null(strstr(world_judge(&w, "PG_BLOCKED")->message, "too few replicas"));
}

static void two_nodes_of_one_host_do_not_survive_the_third(void **state)
{
    (void)state;
    struct world w;
    world_init(&w);
    strcpy(w.nodes[1].location, "host1");
    world_judge(&w, NULL);
    assert_false(w.report.survives);
    assert_non_null(strstr(w.report.survives_why, "failure domain \"host1\", it would have fewer"));
}

/* OSD 4 is beside OSD 1, which is to be emptied. */
static void world_replace_osd_1(struct world *w)
{
    world_init(w);
    w->map.osds_count = 4;
    w->osds[3] = (struct map_osd){.id = 4, .node = 1, .incarnation = 1, .up = true};
    w->osds[0].held_back = MAP_OSD_OUT;
}

static void a_disk_can_be_replaced_while_a_host_is_missing(void **state)
{
    (void)state;
    struct world w;
    for (uint32_t shards = 0; shards <= 2; shards += 2) {
        world_replace_osd_1(&w);
        w.pool.data_shards = shards;
        assert_null(world_judge(&w, "DRAIN_STUCK"));
        w.osds[2].up = false;
        w.osds[2].given_up = true;
        w.pool.pg_count = 2;
        for (uint32_t i = 0; i < 2; i++) {
            w.pgs[i].set_count = 2;
            w.pgs[i].target_count = 3;
            memcpy(w.pgs[i].target, (const uint32_t[]){4, 2, 3}, 3 * sizeof(uint32_t));
        }
        assert_null(world_judge(&w, "DRAIN_STUCK"));
        w.pgs[0].set[w.pgs[0].set_count++] = 4; /* a second shard on the host cannot be spared */
        assert_int_equal(world_judge(&w, "DRAIN_STUCK") != NULL, shards != 0);
        assert_int_equal(w.report.pgs_degraded, 2);
        w.map.osds_count = 3;
        assert_non_null(strstr(world_judge(&w, "DRAIN_STUCK")->action, "on the same host"));
    }
}

static void room_on_hosts_that_have_a_copy_already_does_not_count(void **state)
{
    (void)state;
    struct room_of_osd rooms[5] = {0};
    const struct room_table table = {rooms, COUNT_OF(rooms)};
    const bool leaving[4] = {true};
    struct drain_block block;
    struct world w;
    world_replace_osd_1(&w);
    for (uint32_t osd = 1; osd <= 4; osd++)
        rooms[osd] = (struct room_of_osd){.is_known = true,
                                          .now.left = 10 << 20,
                                          .pools_count = 1,
                                          .pools = {{.pool = 1, .used = 3 << 20}}};
    assert_false(drain_is_blocked(&w.map, &table, leaving, &block));
    rooms[4].now.left = 1 << 20;
    assert_true(drain_is_blocked(&w.map, &table, leaving, &block));
    rooms[4].is_known = false; /* it is about to say it */
    assert_false(drain_is_blocked(&w.map, &table, leaving, &block));
    w.osds[3].up = false;
    assert_true(drain_is_blocked(&w.map, &table, leaving, &block) && block.lacks_room);
    w.osds[3].up = rooms[4].is_known = true;
    w.pool.replicas = 2; /* then another host can take it */
    assert_false(drain_is_blocked(&w.map, &table, leaving, &block));
}

static void disks_that_cannot_be_emptied_are_told(void **state)
{
    (void)state;
    struct world w;
    world_init(&w);
    w.osds[1].held_back = MAP_OSD_OUT;
    const struct status_check *c = world_judge(&w, "DRAIN_STUCK");
    assert_non_null(c);
    assert_string_equal(c->message,
                        "osd.2 cannot be emptied: pool default keeps 3 replicas on different "
                        "hosts, and only 2 hosts would be left");
    assert_non_null(strstr(c->action, "--replicas 2; or keep it: skerry osd in"));
    w.pool.replicas = 2;
    assert_null(world_judge(&w, "DRAIN_STUCK"));
    w.nodes[0].leaving = true;
    assert_non_null(strstr(world_judge(&w, "DRAIN_STUCK")->message, "osd.1 and others"));
    w.pool.replicas = 3;
    w.nodes[0].leaving = false;
    w.map.nodes_count = w.map.osds_count = 4; /* another host has a disk now */
    w.osds[3].incarnation = 1;
    strcpy(w.nodes[3].location, "host4");
    assert_null(world_judge(&w, "DRAIN_STUCK"));
    strcpy(w.pool.class, "ssd"); /* but not of the class */
    for (int i = 0; i < 3; i++)
        strcpy(w.osds[i].class, "ssd");
    assert_non_null(strstr(world_judge(&w, "DRAIN_STUCK")->message, "with eligible disks"));
    for (uint32_t i = 0; i < 2; i++) /* it is empty */
        w.pgs[i] = (struct map_pg){.id = 1ull << 32 | i, .set_count = 2, .set = {1, 3}};
    assert_null(world_judge(&w, "DRAIN_STUCK"));
}

static void a_check_is_muted_until_more_is_affected_or_time_is_up(void **state)
{
    (void)state;
    struct world w;
    struct map_setting mute = {.id = 1, .name = "mute.OSD_DOWN", .value = "1", .until_ms = 1001};
    world_init(&w);
    w.osds[2].up = false;
    w.pool.replicas = 2;
    w.map.pgs_count = 0;
    w.map.settings = &mute;
    w.map.settings_count = 1;
    assert_int_equal(world_judge(&w, "OSD_DOWN")->muted_until_ms, 1001);
    assert_int_equal(w.report.health, STATUS_WARN); /* there is no PG */
    assert_int_equal(world_judge(&w, "NO_POOL")->muted_until_ms, 0);
    strcpy(mute.name, "mute.NO_POOL");
    assert_int_equal(world_judge(&w, "NO_POOL")->muted_until_ms, 1001);
    w.osds[2].up = true;
    assert_null(world_judge(&w, "OSD_DOWN"));
    assert_int_equal(w.report.health, STATUS_OK);
    strcpy(mute.name, "mute.OSD_DOWN");
    w.osds[1].up = w.osds[2].up = false;
    assert_int_equal(world_judge(&w, "OSD_DOWN")->muted_until_ms, 0); /* one more than was known */
    strcpy(mute.value, "0");
    assert_int_equal(world_judge(&w, "OSD_DOWN")->muted_until_ms, 1001);
    mute.until_ms = 1000;
    assert_int_equal(world_judge(&w, "OSD_DOWN")->muted_until_ms, 0);
}

/* Copies of what is down are not made elsewhere at once, those of a failed device are. */
static void who_misses_a_copy_is_told_what_to_wait_for(void **state)
{
    (void)state;
    struct world w;
    world_init(&w);
    world_lose_node(&w, 3);
    assert_non_null(strstr(world_judge(&w, "PG_DEGRADED")->action, "after 10 minutes"));
    world_init(&w);
    w.osds[2].failed = true;
    assert_non_null(world_judge(&w, "OSD_FAILED"));
    assert_string_equal(world_judge(&w, "PG_DEGRADED")->action,
                        "wait for recovery; a broken link that prevents it is reported shortly");
}

/* A node was removed, and nobody has taken its place. */
static void who_has_too_few_hosts_is_not_told_to_wait(void **state)
{
    (void)state;
    struct world w;
    world_init(&w);
    for (uint32_t i = 0; i < 2; i++) {
        w.pgs[i].set_count = 2;
        w.pgs[i].target_count = 2;
    }
    assert_non_null(strstr(world_judge(&w, "PG_DEGRADED")->action, "wait")); /* for placement */
    w.map.osds_count = 2;
    assert_non_null(strstr(world_judge(&w, "PG_DEGRADED")->action, "disk add on more hosts"));
    for (uint32_t i = 0; i < 2; i++) {
        w.pgs[i].set_count = 1;
        w.pgs[i].active = false;
    }
    assert_non_null(strstr(world_judge(&w, "PG_BLOCKED")->action, "--min-size"));
}

static void a_pause_is_told_until_it_ends(void **state)
{
    (void)state;
    struct world w;
    world_init(&w);
    struct map_setting pause = {.id = 1, .name = "pause.recovery", .value = "1"};
    w.map.settings = &pause;
    w.map.settings_count = 1;
    const struct status_check *c = world_judge(&w, "PAUSED");
    assert_non_null(strstr(c->message, "paused: recovery for "));
    assert_non_null(strstr(c->action, "resume recovery"));
    assert_int_equal(w.report.health, STATUS_WARN);
    w.map.settings_count = 0;
    assert_null(world_judge(&w, "PAUSED"));
}

static void clocks_that_are_off_are_told_with_the_figure(void **state)
{
    (void)state;
    struct world w;
    struct clocks_verdict clocks = {
        .middle = 1, .off_count = 2, .off = {{3, 400ll * 86400000}, {2, -2600}}};
    world_init(&w);
    w.clocks = &clocks;
    const struct status_check *c = world_judge(&w, "CLOCK_SKEW");
    assert_string_equal(
        c->message, "clocks differ: n3 is 400 days ahead, n2 is 2.6 s behind, compared with n1");
    assert_non_null(strstr(c->action, "S3 signatures"));
    assert_int_equal(c->count, 2);
    assert_int_equal(w.report.health, STATUS_WARN);
    clocks.off_count = 0;
    assert_null(world_judge(&w, "CLOCK_SKEW"));
    assert_int_equal(w.report.health, STATUS_OK);
}

static void a_copy_of_a_node_that_was_refused_is_told_for_a_day(void **state)
{
    (void)state;
    struct world w;
    struct map_setting copy = {
        .id = 1, .name = "copied.3", .value = "10.0.0.7:7400", .until_ms = 1001};
    world_init(&w);
    w.map.settings = &copy;
    w.map.settings_count = 1;
    assert_non_null(strstr(world_judge(&w, "NODE_COPIED")->message, "of n3 at 10.0.0.7:7400"));
    assert_int_equal(w.report.health, STATUS_WARN);
    copy.until_ms = 1000;
    assert_null(world_judge(&w, "NODE_COPIED"));
}

static void lost_writes_are_told_for_a_day_if_their_image_is_there(void **state)
{
    (void)state;
    struct world w;
    struct map_image image = {.id = 7, .name = "vm1"};
    struct map_setting losses[] = {{.id = 1, .name = "lost.6", .value = "on n1", .until_ms = 1001},
                                   {.id = 2, .name = "lost.7", .value = "on n2", .until_ms = 1001}};
    world_init(&w);
    w.map.images = &image;
    w.map.images_count = 1;
    w.map.settings = losses;
    w.map.settings_count = 2;
    assert_string_equal(world_judge(&w, "WRITES_LOST")->message,
                        "cached writes were acknowledged and then lost: vm1 (on n2)");
    assert_int_equal(w.report.health, STATUS_WARN);
    losses[1].until_ms = 1000;
    assert_null(world_judge(&w, "WRITES_LOST"));
}

static void a_schedule_whose_snapshot_is_overdue_is_told(void **state)
{
    (void)state;
    const uint64_t minute_ms = 60000;
    struct world w;
    struct map_image image = {.id = 7, .name = "vm1"};
    struct map_note note = {.id = 7, .every_s = 3600, .keep = 2};
    struct map_snapshot snapshots[] = {
        {.id = 8, .image = 7, .made_ms = 1000, .is_scheduled = true},
        {.id = 9, .image = 7, .made_ms = 70 * minute_ms},
        {.id = 10, .image = 7, .made_ms = 900 * minute_ms, .is_scheduled = true}};
    world_init(&w);
    w.map.images = &image;
    w.map.notes = &note;
    w.map.images_count = w.map.notes_count = 1;
    w.map.snapshots = snapshots;
    w.passed_ms = 76 * minute_ms;
    assert_null(world_judge(&w, "SNAPSHOTS_LATE")); /* it has just been set */
    w.map.snapshots_count = 3;
    assert_string_equal(world_judge(&w, "SNAPSHOTS_LATE")->message,
                        "scheduled snapshots are overdue: vm1");
    w.passed_ms = 74 * minute_ms;
    assert_null(world_judge(&w, "SNAPSHOTS_LATE"));
    w.passed_ms = 76 * minute_ms;
    note.every_s = 0;
    assert_null(world_judge(&w, "SNAPSHOTS_LATE"));
}

static void all_that_share_an_unreadable_block_are_named(void **state)
{
    (void)state;
    struct world w;
    struct map_image images[] = {{.id = 7, .root = 6, .name = "vm1"},
                                 {.id = 8, .root = 8, .name = "vm2"},
                                 {.id = 9, .root = 6, .name = "vm3"}};
    struct map_setting told = {.id = 1, .name = "unreadable.6", .value = "osd.1", .until_ms = 1001};
    world_init(&w);
    w.map.images = images;
    w.map.images_count = COUNT_OF(images);
    w.map.settings = &told;
    w.map.settings_count = 1;
    assert_non_null(strstr(world_judge(&w, "DATA_UNREADABLE")->message, ": vm1, vm3"));
    assert_null(world_judge(&w, "DATA_DIFFERS"));
    told.until_ms = 1000;
    assert_null(world_judge(&w, "DATA_UNREADABLE"));
    told = (struct map_setting){.id = 1, .name = "differs.8", .value = "osd.1", .until_ms = 1001};
    assert_non_null(strstr(world_judge(&w, "DATA_DIFFERS")->message, ": vm2"));
}

static void the_poorest_group_says_how_many_shards_are_spare(void **state)
{
    (void)state;
    struct world w;
    world_init(&w);
    world_judge(&w, NULL);
    assert_false(w.report.knows_shards);
    w.pool.data_shards = 2;
    w.pool.min_size = 3;
    world_judge(&w, NULL);
    assert_true(w.report.shards_above_k == 1 && w.report.shards_above_min_size == 0);
    w.pgs[0].set_count = 2;
    world_judge(&w, NULL);
    assert_true(w.report.shards_above_k == 0 && w.report.shards_above_min_size == -1);
    world_lose_node(&w, 1);
    world_judge(&w, NULL);
    assert_true(w.report.shards_above_k == -1 && w.report.shards_above_min_size == -2);
    assert_true(w.report.knows_shards);
    w.raft.leader = 0;
    world_judge(&w, NULL);
    assert_false(w.report.knows_shards);
}

static void disks_of_this_node_without_room_are_told(void **state)
{
    (void)state;
    struct world w;
    world_init(&w);
    w.uses_count = 2;
    w.uses[0] = (struct status_use){.osd = 1, .data_bytes = 1000, .free_bytes = 151};
    w.uses[1] = (struct status_use){.osd = 2, .data_bytes = 1000, .free_bytes = 1000};
    world_judge(&w, NULL);
    assert_int_equal(w.report.checks_count, 0);
    assert_int_equal(w.report.local_size_bytes, 2000);
    assert_int_equal(w.report.local_used_bytes, 849);

    w.uses[0].free_bytes = 150;
    assert_non_null(strstr(world_judge(&w, "NEARFULL")->message, "osd.1"));
    assert_int_equal(w.report.health, STATUS_WARN);

    w.uses[0].full = true;
    assert_null(world_judge(&w, "NEARFULL"));
    assert_non_null(strstr(world_judge(&w, "FULL")->message, "osd.1"));
    assert_int_equal(w.report.health, STATUS_ERROR);
    assert_true(w.report.writable);
    assert_non_null(strstr(w.report.writable_why, "overwrites"));

    w.uses[1] = (struct status_use){.osd = 2, .refused = "its log is damaged", .path = "/dev/sdb"};
    const struct status_check *refused = world_judge(&w, "DISK_REFUSED");
    assert_non_null(strstr(refused->message, "osd.2: its log is damaged"));
    assert_non_null(strstr(refused->action, "skerry store check /dev/sdb"));
    assert_int_equal(w.report.local_osds, 1);
}

static void assert_no_advice(const struct world *w, const char *words)
{
    for (uint32_t i = 0; i < w->report.checks_count; i++)
        assert_null(strstr(w->report.checks[i].action, words));
}

static void world_lock_disk(struct world *w, uint32_t osd)
{
    w->osds[osd - 1].up = false;
    w->osds[osd - 1].disk = (struct map_disk){
        .path = "/dev/sdb", .key_name = "rack1", .key_fails = true, .is_locked = true};
}

static void a_locked_disk_is_one_problem_and_is_not_given_up(void **state)
{
    (void)state;
    struct world w;
    world_init(&w);
    world_lock_disk(&w, 2);
    w.uses[w.uses_count++] =
        (struct status_use){.osd = 2, .error = -ENOKEY, .refused = "no key", .path = "/dev/sdb"};
    assert_non_null(strstr(world_judge(&w, "DISK_LOCKED")->message, "rack1"));
    assert_string_equal(world_judge(&w, "OSD_DOWN")->caused_by, "DISK_LOCKED");
    assert_string_equal(world_judge(&w, "PG_DEGRADED")->caused_by, "DISK_LOCKED");
    assert_string_equal(world_judge(&w, "DISK_REFUSED")->caused_by, "DISK_LOCKED");
    assert_null(world_judge(&w, "DISK_KEY_LOST"));

    w.pool.data_shards = 2;
    assert_non_null(world_judge(&w, "NO_PARITY"));
    assert_no_advice(&w, "start ");
    assert_no_advice(&w, "replace");
    world_lock_disk(&w, 3);
    assert_non_null(world_judge(&w, "PG_BLOCKED"));
    assert_no_advice(&w, "start ");
    assert_no_advice(&w, "--lost");

    w.node_up[2] = w.node_up[3] = false;
    w.uses_count = 0;
    assert_null(world_judge(&w, "DISK_LOCKED"));
    assert_string_equal(world_judge(&w, "OSD_DOWN")->caused_by, "NODE_DOWN");
}

/* A 2+2 PG holds a write. Its witnesses are OSDs 1 and 4, and OSDs 2 and 3 have returned. */
static void a_held_write_is_being_repaired_only_if_its_witnesses_can_rejoin(void **state)
{
    (void)state;
    struct world w;
    world_init(&w);
    w.pool.data_shards = w.pool.pg_count = 2;
    w.pool.replicas = w.pgs[0].holders_count = 4;
    memcpy(w.pgs[0].holders, (uint32_t[]){1, 2, 3, 4}, 4 * sizeof(uint32_t));
    struct missed_record record = {.id = missed_id(w.pgs[0].id, 2),
                                   .pg = w.pgs[0].id,
                                   .osd = 2,
                                   .objects = 1,
                                   .hold.witnesses = 1 << 0 | 1 << 3};
    w.map.missed = &record;
    w.map.missed_count = 1;
    assert_non_null(strstr(world_judge(&w, "OBJECTS_MISSING")->action, "pool accept-loss"));

    w.map.nodes_count = w.map.osds_count = 4;
    w.osds[3].up = w.node_up[4] = true;
    assert_null(strstr(world_judge(&w, "OBJECTS_MISSING")->action, "skerry "));
    w.map.config.is_set = UINT64_C(1) << SETTING_PAUSE_RECOVERY;
    w.map.config.of[SETTING_PAUSE_RECOVERY] = 1;
    assert_non_null(strstr(world_judge(&w, "OBJECTS_MISSING")->action, "jobs resume recovery"));
}

static void a_missing_disk_is_replaced_only_if_others_have_its_data(void **state)
{
    (void)state;
    struct world w;
    world_init(&w);
    w.osds[1].up = false;
    assert_non_null(strstr(world_judge(&w, "OSD_DOWN")->action, "osd replace osd.2"));
    assert_no_advice(&w, "start ");
    w.pgs[1].set_count = 1;
    w.pgs[1].set[0] = 2;
    assert_non_null(world_judge(&w, "PG_BLOCKED"));
    assert_no_advice(&w, "replace");
    assert_no_advice(&w, "--lost");
}

static void each_refused_disk_has_its_own_reason(void **state)
{
    (void)state;
    struct world w;
    world_init(&w);
    world_lock_disk(&w, 1);
    w.osds[1].up = false;
    w.uses[0] = (struct status_use){.osd = 1, .error = -ENOKEY, .refused = "no key", .path = "/a"};
    w.uses[1] = (struct status_use){.osd = 2, .error = -ENOENT, .refused = "gone", .path = "/b"};
    w.uses_count = 2;
    const struct status_check *refused = world_judge(&w, "DISK_REFUSED");
    assert_non_null(strstr(refused->message, "osd.1: no key"));
    assert_non_null(strstr(refused->message, "osd.2: gone"));
    assert_null(refused->caused_by);
    assert_null(world_judge(&w, "OSD_DOWN")->caused_by);
    assert_int_equal(world_judge(&w, "DISK_LOCKED")->count, 1);
}

static void a_lost_key_is_reported_while_its_disk_runs(void **state)
{
    (void)state;
    struct world w;
    world_init(&w);
    w.osds[0].disk = (struct map_disk){.path = "/a"};
    w.osds[1].disk = (struct map_disk){.path = "/b", .key_name = "rack1"};
    world_judge(&w, NULL);
    assert_int_equal(w.report.health, STATUS_OK);
    w.osds[1].disk.key_fails = true;
    assert_non_null(strstr(world_judge(&w, "DISK_KEY_LOST")->action, "osd rewrap osd.2"));
}

static void an_old_key_is_reported_while_its_disk_is_down(void **state)
{
    (void)state;
    struct world w;
    world_init(&w);
    w.osds[1].has_old_key = true;
    assert_null(world_judge(&w, "DISK_KEY_OLD"));
    w.osds[1].up = false;
    assert_int_equal(world_judge(&w, "DISK_KEY_OLD")->count, 1);
}

static void disks_of_other_nodes_without_room_are_told(void **state)
{
    (void)state;
    struct world w;
    world_init(&w);
    w.uses_count = 2;
    w.uses[0] = (struct status_use){.osd = 1, .data_bytes = 1000, .free_bytes = 1000};
    w.uses[1] =
        (struct status_use){.osd = 3, .is_remote = true, .data_bytes = 1000, .free_bytes = 150};
    assert_non_null(strstr(world_judge(&w, "NEARFULL")->message, "osd.3"));
    w.uses[1].full = true;
    assert_non_null(strstr(world_judge(&w, "FULL")->message, "osd.3"));
    assert_non_null(strstr(w.report.writable_why, "overwrites"));
    assert_int_equal(w.report.local_full, 0);
    assert_int_equal(w.report.local_size_bytes, 1000);
}

static void a_disk_with_a_large_reserve_warns_before_it_is_full(void **state)
{
    (void)state;
    struct world w;
    world_init(&w);
    w.uses_count = 1;
    w.uses[0] =
        (struct status_use){.osd = 1, .data_bytes = 1000, .free_bytes = 321, .reserve_bytes = 200};
    assert_null(world_judge(&w, "NEARFULL"));
    w.uses[0].free_bytes = 320;
    assert_non_null(world_judge(&w, "NEARFULL"));
}

static void a_log_that_fills_up_is_told(void **state)
{
    (void)state;
    struct world w;
    world_init(&w);
    w.uses_count = 1;
    w.uses[0] = (struct status_use){
        .osd = 1, .data_bytes = 1000, .free_bytes = 600, .small_total = 1000, .small_left = 151};
    assert_null(world_judge(&w, "NEARFULL"));
    w.uses[0].small_left = 150;
    assert_non_null(strstr(world_judge(&w, "NEARFULL")->message, "osd.1 (its log)"));
    w.uses[0].full = true;
    assert_non_null(strstr(world_judge(&w, "FULL")->message, "osd.1 (its log)"));
}

static void an_election_cuts_no_node_off(void **state)
{
    (void)state;
    struct world w;
    world_init(&w);
    const struct status_input in = {
        .map = &w.map, .raft = &w.raft, .node_is_up = world_node_is_up, .arg = &w};
    w.raft.leader = 0;
    world_lose_node(&w, 3);
    assert_false(status_is_cut_off(&in));
    world_lose_node(&w, 2);
    assert_true(status_is_cut_off(&in));
    w.raft.leader = 2;
    assert_false(status_is_cut_off(&in));
}

static void a_slow_disk_is_told_once(void **state)
{
    (void)state;
    struct world w;
    world_init(&w);
    w.uses_count = 2;
    for (uint32_t i = 0; i < 2; i++)
        w.uses[i] = (struct status_use){.osd = i + 1, .data_bytes = 1000, .free_bytes = 1000};
    assert_null(world_judge(&w, "OSD_SLOW"));
    for (uint32_t i = 0; i < 2; i++) {
        w.uses[i].slow_osd = 3;
        w.uses[i].slow_ns = (200 + i) * 1000000;
        w.uses[i].usual_ns = 2000000;
    }
    const struct status_check *c = world_judge(&w, "OSD_SLOW");
    assert_non_null(strstr(c->message, "201 ms there and 2 ms elsewhere: osd.3"));
    assert_null(strstr(strstr(c->message, "osd.3") + 1, "osd.3"));
    assert_int_equal(w.report.health, STATUS_WARN);
}

static void what_recovery_will_take_goes_by_its_rate(void **state)
{
    (void)state;
    struct status_report r;
    struct world w;
    world_init(&w);
    world_judge(&w, NULL);
    assert_int_equal(w.report.recovery_eta_s, 0);

    struct raft_core_status raft = {.state = RAFT_CORE_LEADER};
    struct map m = {0};
    struct status_input in = {.map = &m, .raft = &raft, .recovery_objects_left = 9000};
    status_make(&in, &r);
    assert_true(r.recovery_eta_s == UINT64_MAX);
    in.recovery_rate_milli = 100 * 1000;
    status_make(&in, &r);
    assert_int_equal(r.recovery_eta_s, 91);
}

static void a_member_that_is_still_in_s_but_down_leaves_the_pg_degraded(void **state)
{
    (void)state;
    struct world w;
    world_init(&w);
    w.osds[2].up = false;
    world_judge(&w, NULL);
    assert_int_equal(w.report.pgs_degraded, 2);
    assert_int_equal(w.report.nodes_up, 3);
}

static void a_primary_that_is_down_blocks_its_pg(void **state)
{
    (void)state;
    struct world w;
    world_init(&w);
    w.osds[0].up = false;
    assert_non_null(world_judge(&w, "PG_BLOCKED"));
    assert_int_equal(w.report.pgs_blocked, 1);
    assert_int_equal(w.report.pgs_activating, 1); /* two are there: one of them will lead */
    assert_int_equal(w.report.pgs_degraded, 1);
    assert_false(w.report.writable);
    assert_int_equal(w.report.health, STATUS_ERROR);
}

static void below_min_size_nothing_is_writable(void **state)
{
    (void)state;
    struct world w;
    world_init(&w);
    world_lose_node(&w, 2);
    world_lose_node(&w, 3);
    world_judge(&w, NULL);
    assert_false(w.report.writable);
    assert_int_equal(w.report.pgs_blocked, 2);
    assert_int_equal(w.report.pgs_activating, 0);
    assert_false(w.report.survives);
    assert_non_null(strstr(world_judge(&w, "PG_BLOCKED")->message, "too few replicas"));
    assert_non_null(strstr(world_judge(&w, "PG_BLOCKED")->action, "start the nodes"));
}

static void the_only_pool_that_is_blocked_is_named(void **state)
{
    (void)state;
    struct world w;
    world_init(&w);
    struct map_pool pools[] = {w.pool, {.id = 2, .name = "two", .replicas = 3, .min_size = 2}};
    w.map.pools = pools;
    w.map.pools_count = 2;
    w.pgs[1].id = 2ull << 32;
    w.pgs[1].set_count = 1;
    assert_non_null(strstr(world_judge(&w, "PG_BLOCKED")->message, "all in pool two"));
    w.pgs[0].set_count = 1;
    assert_null(strstr(world_judge(&w, "PG_BLOCKED")->message, "in pool"));
}

static void pgs_that_are_being_activated_ask_nobody_to_start_anything(void **state)
{
    (void)state;
    struct world w;
    world_init(&w);
    w.pgs[0].active = false;
    const struct status_check *c = world_judge(&w, "PG_BLOCKED");
    assert_non_null(strstr(c->message, "being activated"));
    assert_null(strstr(c->action, "start"));
    assert_false(w.report.writable);
    w.pgs[1].set_count = 1; /* and another one lacks a copy for good */
    c = world_judge(&w, "PG_BLOCKED");
    assert_non_null(strstr(c->message, "1 of 2"));
    assert_non_null(strstr(c->message, "too few replicas"));
    assert_int_equal(w.report.pgs_blocked, 2);
}

static void a_pg_that_is_split_alarms_nobody(void **state)
{
    (void)state;
    struct world w;
    world_init(&w);
    w.pgs[0].active = false;
    w.pgs[0].split = w.pgs[0].epoch = 7;
    assert_null(world_judge(&w, "PG_BLOCKED"));
    assert_true(w.report.writable);
    w.pgs[0].epoch++; /* it took too long */
    assert_non_null(world_judge(&w, "PG_BLOCKED"));
    w.pgs[0].epoch = w.pgs[0].split;
    w.osds[0].up = false;
    assert_non_null(world_judge(&w, "PG_BLOCKED"));
}

static void what_never_started_is_not_counted(void **state)
{
    (void)state;
    struct world w;
    world_init(&w);
    w.map.nodes_count = w.map.osds_count = 4;
    world_judge(&w, NULL);
    assert_int_equal(w.report.nodes, 3);
    assert_int_equal(w.report.nodes_up, 3);
    assert_int_equal(w.report.nodes_new, 1);
    assert_int_equal(w.report.osds, 3);
    assert_int_equal(w.report.osds_new, 1);
    assert_int_equal(w.report.checks_count, 0);
    assert_int_equal(w.report.size_bytes, 3ull << 30);
}

/* Two copies at one place are two copies, and one host's loss takes both. */
static void copies_on_one_host_are_misplaced(void **state)
{
    (void)state;
    struct world w;
    world_init(&w);
    w.pool.replicas = 2;
    w.pool.min_size = 1;
    w.nodes[1] = w.nodes[0]; /* node 2 stands where node 1 stands */
    w.nodes[1].id = 2;
    w.pgs[0].set_count = w.pgs[1].set_count = 2;
    w.pgs[1].set[1] = 3;
    assert_non_null(world_judge(&w, "PG_MISPLACED"));
    assert_int_equal(w.report.pgs_misplaced, 1);
    assert_int_equal(w.report.pgs_whole, 1);
    assert_true(w.report.writable);
    assert_int_equal(w.report.health, STATUS_WARN);
    w.osds[2].up = false; /* there is no other host */
    assert_non_null(strstr(world_judge(&w, "PG_MISPLACED")->action, "bring back the disks"));
    assert_int_equal(w.report.pgs_whole, 0);
    assert_int_equal(w.report.pgs_degraded, 1);
    w.pool.min_size = 2;
    assert_non_null(strstr(world_judge(&w, "PG_MISPLACED")->message, "1 accepts writes in fewer"));
}

static void a_move_to_another_disk_of_a_host_misplaces_nothing(void **state)
{
    (void)state;
    struct world w;
    world_init(&w);
    w.pool.replicas = 2;
    w.map.osds_count = 4;
    w.osds[3] = (struct map_osd){.id = 4, .node = 2, .incarnation = 1, .up = true};
    w.pgs[0].set[2] = 4;
    assert_null(world_judge(&w, "PG_MISPLACED"));
}

static void two_voters_of_three_survive_no_loss(void **state)
{
    (void)state;
    struct world w;
    world_init(&w);
    w.node_up[3] = false; /* its disk is still believed to be up */
    world_judge(&w, NULL);
    assert_true(w.report.writable);
    assert_false(w.report.survives);
    assert_non_null(strstr(w.report.survives_why, "2 of 3 voters"));
}

static void without_a_leader_nothing_is_promised(void **state)
{
    (void)state;
    struct world w;
    world_init(&w);
    w.raft.leader = 0;
    assert_non_null(strstr(world_judge(&w, "NO_QUORUM")->action, "being elected"));
    assert_false(w.report.writable);
    w.node_up[2] = w.node_up[3] = false;
    const struct status_check *c = world_judge(&w, "NO_QUORUM");
    assert_non_null(strstr(c->message, "2 of 3 voters do not answer it: n2, n3"));
}

/* Its log names the voters, and nobody tells it which part of the log counts. */
static void a_node_that_was_started_alone_names_the_voters_by_number(void **state)
{
    (void)state;
    struct world w;
    world_init(&w);
    w.raft.leader = 0;
    w.node_up[2] = w.node_up[3] = false;
    w.map = (struct map){0};
    assert_non_null(strstr(world_judge(&w, "NO_QUORUM")->message, "node.2, node.3"));
    assert_int_equal(w.report.checks_count, 1);
    assert_false(w.report.survives);
}

static void a_new_cluster_says_how_many_disks_it_waits_for(void **state)
{
    (void)state;
    struct world w;
    world_init(&w);
    w.map.pools_count = w.map.pgs_count = w.map.osds_count = 0;
    assert_non_null(strstr(world_judge(&w, "NO_POOL")->message, "3 hosts"));
    assert_false(w.report.writable);
    assert_int_equal(w.report.health, STATUS_WARN);
    w.map.default_replicas = 1;
    assert_non_null(strstr(world_judge(&w, "NO_POOL")->message, "1 host has a disk"));
}

static void two_copies_on_one_node_do_not_survive_its_loss(void **state)
{
    (void)state;
    struct world w;
    world_init(&w);
    w.osds[1].node = 1;
    world_judge(&w, NULL);
    assert_true(w.report.writable);
    assert_false(w.report.survives);
    assert_non_null(strstr(w.report.survives_why, "node n1"));
}

static void long_names_and_many_disks_are_cut_not_spilled(void **state)
{
    (void)state;
    struct world w;
    static struct map_osd osds[300];
    world_init(&w);
    for (uint32_t i = 0; i < COUNT_OF(osds); i++)
        osds[i] = (struct map_osd){
            .id = 4000000000u + i, .node = 1, .incarnation = 1, .failed = i % 2 == 0};
    w.map.osds = osds;
    w.map.osds_count = COUNT_OF(osds);
    for (uint32_t i = 0; i < 3; i++) {
        memset(w.nodes[i].name, 'n', sizeof(w.nodes[i].name) - 1);
        w.node_up[i + 1] = false;
    }
    assert_non_null(world_judge(&w, "OSD_FAILED"));
    assert_non_null(world_judge(&w, "OSD_DOWN"));
    assert_non_null(world_judge(&w, "NODE_DOWN"));
}

static void a_problem_that_quotes_strange_bytes_is_still_told(void **state)
{
    struct problem p, read;
    (void)state;
    problem_set(&p, PROBLEM_NOT_FOUND, "image_not_found", "there is no image \"caf\xe9\"");
    json_t *object = problem_to_json(&p);
    problem_of_json(&read, PROBLEM_NOT_FOUND, object);
    json_decref(object);
    assert_string_equal(read.message, "there is no image \"caf?\"");
}

static void pools_are_not_promised_the_same_room(void **state)
{
    (void)state;
    struct room_of_osd rooms[5] = {0};
    const struct room_table table = {rooms, COUNT_OF(rooms)};
    const bool leaving[4] = {true};
    struct drain_block block;
    struct world w;
    world_replace_osd_1(&w);
    struct map_pool pools[2] = {w.pool, w.pool};
    pools[1].id = 2;
    w.map.pools = pools;
    w.map.pools_count = 2;
    for (uint32_t osd = 1; osd <= 4; osd++)
        rooms[osd] = (struct room_of_osd){
            .is_known = true,
            .now.left = 10 << 20,
            .pools_count = 2,
            .pools = {{.pool = 1, .used = 6 << 20}, {.pool = 2, .used = 6 << 20}}};
    assert_true(drain_is_blocked(&w.map, &table, leaving, &block));
    pools[1].replicas = 2; /* that one can go to other hosts */
    assert_false(drain_is_blocked(&w.map, &table, leaving, &block));
}

static void a_drain_counts_the_space_that_other_pools_can_vacate(void **state)
{
    (void)state;
    struct room_of_osd rooms[6] = {0};
    const struct room_table table = {rooms, COUNT_OF(rooms)};
    const bool leaving[5] = {true};
    struct drain_block block;
    struct world w;
    world_replace_osd_1(&w);
    struct map_pool pools[2] = {w.pool, w.pool};
    struct map_osd osds[5] = {w.osds[0], w.osds[1], w.osds[2], w.osds[3], w.osds[3]};
    strcpy(pools[0].class, "ssd");
    pools[1].id = 2;
    osds[4].id = 5;
    for (uint32_t i = 0; i < 4; i++)
        strcpy(osds[i].class, "ssd");
    w.map.pools = pools;
    w.map.pools_count = 2;
    w.map.osds = osds;
    w.map.osds_count = 5;
    for (uint32_t osd = 1; osd <= 5; osd++)
        rooms[osd] = (struct room_of_osd){.is_known = true, .now.left = 2 << 20, .pools_count = 1};
    rooms[1].pools[0] = (struct wire_room_pool){.pool = 1, .used = 6 << 20};
    rooms[4].pools[0] = (struct wire_room_pool){.pool = 2, .used = 8 << 20};
    assert_true(drain_is_blocked(&w.map, &table, leaving, &block) && block.lacks_room);
    rooms[5].now.left = 20 << 20; /* the HDD beside osd.4 can take pool 2 */
    assert_false(drain_is_blocked(&w.map, &table, leaving, &block));
}

static void two_shards_in_one_rack_are_told(void **state)
{
    (void)state;
    struct world w;
    world_init(&w);
    w.pool.data_shards = 2;
    w.pool.domain = MAP_DOMAIN_PARTS;
    strcpy(w.nodes[0].location, "r1/a");
    strcpy(w.nodes[1].location, "r2/b");
    strcpy(w.nodes[2].location, "r3/c");
    assert_null(world_judge(&w, "PG_MISPLACED"));
    strcpy(w.nodes[1].location, "r1/b");
    assert_non_null(world_judge(&w, "PG_MISPLACED"));
}

static void a_host_that_the_pool_takes_no_more_is_emptied_to_the_others(void **state)
{
    (void)state;
    struct room_of_osd rooms[5] = {0};
    const struct room_table table = {rooms, COUNT_OF(rooms)};
    const bool leaving[4] = {[3] = true};
    struct drain_block block;
    struct world w;
    world_init(&w);
    w.map.nodes_count = w.map.osds_count = 4;
    strcpy(w.nodes[3].location, "host4");
    strcpy(w.pool.class, "ssd");
    for (uint32_t i = 0; i < 3; i++)
        strcpy(w.osds[i].class, "ssd");
    w.pgs[0].set[2] = 4;
    for (uint32_t osd = 1; osd <= 4; osd++)
        rooms[osd] = (struct room_of_osd){.is_known = true,
                                          .now.left = 10 << 20,
                                          .pools_count = 1,
                                          .pools = {{.pool = 1, .used = 6 << 20}}};
    assert_false(drain_is_blocked(&w.map, &table, leaving, &block));
    rooms[4].pools[0].used = 60 << 20;
    assert_true(drain_is_blocked(&w.map, &table, leaving, &block));
}

static void nobody_is_told_to_keep_fewer_copies_in_vain(void **state)
{
    (void)state;
    const bool leaving[3] = {true};
    struct drain_block block;
    struct world w;
    world_init(&w);
    struct map_pool pools[2] = {w.pool, w.pool};
    pools[1].id = 2;
    pools[1].data_shards = 2;
    w.map.pools = pools;
    w.map.pools_count = 2;
    w.pgs[1].id = 2ull << 32;
    assert_true(drain_is_blocked(&w.map, NULL, leaving, &block));
    assert_string_equal(block.action, "add a disk on another host first");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_whole_cluster_is_writable_and_survives),
        cmocka_unit_test(a_voter_that_stores_nothing_does_not_count),
        cmocka_unit_test(a_dead_node_is_the_cause_only_of_what_it_explains),
        cmocka_unit_test(a_dead_nodes_consequence_says_whether_data_is_rebuilt),
        cmocka_unit_test(a_muted_cause_hides_no_consequence),
        cmocka_unit_test(advice_names_the_node_and_the_disk),
        cmocka_unit_test(without_one_node_it_is_writable_and_survives_no_more),
        cmocka_unit_test(an_election_cuts_no_node_off),
        cmocka_unit_test(a_slow_disk_is_told_once),
        cmocka_unit_test(what_recovery_will_take_goes_by_its_rate),
        cmocka_unit_test(a_member_that_is_still_in_s_but_down_leaves_the_pg_degraded),
        cmocka_unit_test(a_primary_that_is_down_blocks_its_pg),
        cmocka_unit_test(below_min_size_nothing_is_writable),
        cmocka_unit_test(the_only_pool_that_is_blocked_is_named),
        cmocka_unit_test(pgs_that_are_being_activated_ask_nobody_to_start_anything),
        cmocka_unit_test(a_pg_that_is_split_alarms_nobody),
        cmocka_unit_test(what_never_started_is_not_counted),
        cmocka_unit_test(copies_on_one_host_are_misplaced),
        cmocka_unit_test(a_node_that_was_started_alone_names_the_voters_by_number),
        cmocka_unit_test(two_voters_of_three_survive_no_loss),
        cmocka_unit_test(a_move_to_another_disk_of_a_host_misplaces_nothing),
        cmocka_unit_test(without_a_leader_nothing_is_promised),
        cmocka_unit_test(a_new_cluster_says_how_many_disks_it_waits_for),
        cmocka_unit_test(two_copies_on_one_node_do_not_survive_its_loss),
        cmocka_unit_test(two_copies_on_one_host_are_not_enough_to_begin_with),
        cmocka_unit_test(two_nodes_of_one_host_do_not_survive_the_third),
        cmocka_unit_test(a_disk_can_be_replaced_while_a_host_is_missing),
        cmocka_unit_test(room_on_hosts_that_have_a_copy_already_does_not_count),
        cmocka_unit_test(disks_that_cannot_be_emptied_are_told),
        cmocka_unit_test(a_check_is_muted_until_more_is_affected_or_time_is_up),
        cmocka_unit_test(who_misses_a_copy_is_told_what_to_wait_for),
        cmocka_unit_test(who_has_too_few_hosts_is_not_told_to_wait),
        cmocka_unit_test(a_pause_is_told_until_it_ends),
        cmocka_unit_test(clocks_that_are_off_are_told_with_the_figure),
        cmocka_unit_test(a_copy_of_a_node_that_was_refused_is_told_for_a_day),
        cmocka_unit_test(a_schedule_whose_snapshot_is_overdue_is_told),
        cmocka_unit_test(lost_writes_are_told_for_a_day_if_their_image_is_there),
        cmocka_unit_test(all_that_share_an_unreadable_block_are_named),
        cmocka_unit_test(the_poorest_group_says_how_many_shards_are_spare),
        cmocka_unit_test(disks_of_this_node_without_room_are_told),
        cmocka_unit_test(a_locked_disk_is_one_problem_and_is_not_given_up),
        cmocka_unit_test(a_held_write_is_being_repaired_only_if_its_witnesses_can_rejoin),
        cmocka_unit_test(a_missing_disk_is_replaced_only_if_others_have_its_data),
        cmocka_unit_test(each_refused_disk_has_its_own_reason),
        cmocka_unit_test(a_lost_key_is_reported_while_its_disk_runs),
        cmocka_unit_test(an_old_key_is_reported_while_its_disk_is_down),
        cmocka_unit_test(disks_of_other_nodes_without_room_are_told),
        cmocka_unit_test(a_disk_with_a_large_reserve_warns_before_it_is_full),
        cmocka_unit_test(a_log_that_fills_up_is_told),
        cmocka_unit_test(long_names_and_many_disks_are_cut_not_spilled),
        cmocka_unit_test(a_problem_that_quotes_strange_bytes_is_still_told),
        cmocka_unit_test(pools_are_not_promised_the_same_room),
        cmocka_unit_test(a_drain_counts_the_space_that_other_pools_can_vacate),
        cmocka_unit_test(two_shards_in_one_rack_are_told),
        cmocka_unit_test(a_host_that_the_pool_takes_no_more_is_emptied_to_the_others),
        cmocka_unit_test(nobody_is_told_to_keep_fewer_copies_in_vain),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
