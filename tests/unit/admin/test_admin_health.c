/* The reports that nodes exchange, and their versions. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <string.h>

#include "admin/health/peer_report.h"
#include "admin/health/probes.h"
#include "admin/health/status.h"
#include "admin/json.h"

static void the_largest_report_fits_and_no_part_of_it_is_accepted(void **state)
{
    struct peer_report r = {.dir_size = UINT64_MAX,
                            .dir_free = UINT64_MAX,
                            .layer_steps = UINT64_MAX,
                            .risks = {UINT32_MAX, true, true, true, UINT32_MAX},
                            .full_volumes = {UINT32_MAX, UINT32_MAX, 100, 99}},
                       back;
    uint8_t buf[PEER_REPORT_MAX];
    char path[200] = "";

    (void)state;
    memset(path, 0xff, sizeof(path) - 1);
    peer_report_set_dir(&r, path);
    while (r.links_count < PEER_REPORT_LINKS_MAX)
        r.links[r.links_count++] = (struct faulty_link){4096, UINT8_MAX, UINT32_MAX};
    for (uint32_t i = 0; i < STRAIN_KINDS; i++)
        r.strained.of[i] = (struct strained){STRAIN_COUNT_MAX, UINT32_MAX - i, STRAIN_PERCENT_MAX};
    r.index.wanted_mib = UINT32_MAX;
    r.rdma_obstacle = r.loop_remedy = INT8_MAX;
    memset(r.listen_errors, UINT8_MAX, sizeof(r.listen_errors));
    for (uint32_t i = 0; i < INDEX_TROUBLES; i++) {
        r.index.of[i].count = UINT8_MAX;
        r.index.of[i].osd = UINT32_MAX - i;
    }
    while (r.obstacles.count < OBSTACLES_MAX)
        r.obstacles.items[r.obstacles.count++] = (struct obstacle){UINT32_MAX, INT8_MAX};
    const struct slice bytes = peer_report_put(&r, buf);
    assert_true(peer_report_get(bytes, 1, &back));
    assert_memory_equal(back.dir, "...?", 4);
    assert_memory_equal(&back.full_volumes, &r.full_volumes, sizeof(r.full_volumes));
    assert_memory_equal(&back.strained, &r.strained, sizeof(r.strained));
    assert_memory_equal(&back.index, &r.index, sizeof(r.index));
    assert_memory_equal(back.listen_errors, r.listen_errors, sizeof(r.listen_errors));
    for (uint32_t i = 0; i < PEER_REPORT_LINKS_MAX; i++)
        r.links[i].mtu = UINT16_MAX;
    assert_memory_equal(back.links, r.links, sizeof(r.links));
    assert_true(back.risks.ram_log_osd == UINT32_MAX && back.risks.lacks_io_flusher);
    assert_int_equal(back.risks.locked_osd, UINT32_MAX);
    assert_int_equal(back.rdma_obstacle, INT8_MAX);
    assert_int_equal(back.loop_remedy, INT8_MAX);
    assert_int_equal(back.obstacles.count, OBSTACLES_MAX);
    assert_true(obstacles_has(&back.obstacles, r.obstacles.items[0]));
    for (size_t len = 0; len < bytes.len; len++)
        assert_false(peer_report_get((struct slice){buf, len}, 1, &back));
}

static void a_saturated_loop_is_reported_by_other_nodes(void **state)
{
    static const struct map map;
    static struct peer_report sent, received;
    static struct probes probes = {.reports = {&probes.own, &received}, .reports_count = 2};
    static struct status_report r;
    const struct status_input in = {.map = &map, .probes = &probes};
    uint8_t buf[PEER_REPORT_MAX];

    (void)state;
    for (sent.loop_remedy = 0; sent.loop_remedy <= LOOP_REMEDIES; sent.loop_remedy++) {
        const bool is_known = sent.loop_remedy > 0 && sent.loop_remedy < LOOP_REMEDIES;
        assert_true(peer_report_get(peer_report_put(&sent, buf), 2, &received));
        r.checks_count = 0;
        status_check_watched(&in, &r);
        assert_int_equal(r.checks_count, is_known);
        if (is_known)
            assert_string_equal(r.checks[0].code, "DISK_LOOP_SATURATED");
    }
}

static void disks_that_cannot_migrate_are_named_by_other_nodes(void **state)
{
    static const struct map map;
    static struct peer_report sent, received;
    static struct probes probes = {.reports = {&probes.own, &received}, .reports_count = 2};
    static struct status_report r;
    const struct status_input in = {.map = &map, .probes = &probes};
    uint8_t buf[PEER_REPORT_MAX];

    (void)state;
    status_check_watched(&in, &r);
    assert_int_equal(r.checks_count, 0);
    sent.index.of[INDEX_CANNOT_MIGRATE].count = 3;
    sent.index.of[INDEX_CANNOT_MIGRATE].osd = 7;
    assert_true(peer_report_get(peer_report_put(&sent, buf), 2, &received));
    status_check_watched(&in, &r);
    assert_int_equal(r.checks_count, 1);
    assert_string_equal(r.checks[0].code, "DISK_NOT_MIGRATED");
    assert_int_equal(r.checks[0].count, 3);
    assert_non_null(strstr(r.checks[0].message, "osd.7 and 2 more on node.2"));
}

static void blocked_defragmentation_is_one_check_that_puts_space_first(void **state)
{
    static const struct map map;
    static struct peer_report sent, received;
    static struct probes probes = {.reports = {&probes.own, &received}, .reports_count = 2};
    static struct status_report r;
    static const enum index_trouble kinds[] = {INDEX_DEFRAG_NO_ALLOWANCE, INDEX_DEFRAG_NO_SPACE};
    const struct status_input in = {.map = &map, .probes = &probes};
    uint8_t buf[PEER_REPORT_MAX];

    (void)state;
    for (uint32_t i = 0; i < COUNT_OF(kinds); i++) {
        sent.index.of[kinds[i]].count = 1 + i;
        sent.index.of[kinds[i]].osd = 7;
        assert_true(peer_report_get(peer_report_put(&sent, buf), 2, &received));
        r.checks_count = 0;
        status_check_watched(&in, &r);
        assert_int_equal(r.checks_count, 1);
        assert_string_equal(r.checks[0].code, "DEFRAG_BLOCKED");
        assert_int_equal(r.checks[0].count, 1 + i);
    }
}

static const struct status_check *check_of_strain(const struct map *map, enum strain_kind kind,
                                                  struct strained first, struct strained second)
{
    static struct peer_report received;
    static struct probes probes = {.reports = {&probes.own, &received}, .reports_count = 2};
    static struct status_report r;
    struct peer_report sent = {0};
    uint8_t buf[PEER_REPORT_MAX];

    probes.own.strained = (struct strained_volumes){0};
    probes.own.strained.of[kind] = first;
    sent.strained.of[kind] = second;
    assert_true(peer_report_get(peer_report_put(&sent, buf), 2, &received));
    r.checks_count = 0;
    status_check_strains(&(struct status_input){.map = map, .probes = &probes}, &r);
    assert_int_equal(r.checks_count, 1);
    assert_non_null(health_code_find(r.checks[0].code));
    return &r.checks[0];
}

static void the_advice_for_strained_volumes_suits_the_worst_of_them(void **state)
{
    struct map_volume volumes[] = {{.id = 1, .kind = MAP_VOLUME_BUCKETS, .name = "s3"},
                                   {.id = 2, .kind = MAP_VOLUME_FILES, .name = "home"}};
    struct map map = {.volumes = volumes, .volumes_count = 2, .nodes_count = 5};
    const struct strained none = {0}, buckets = {1, 1, 90}, files = {2, 2, 12};

    (void)state;
    const struct status_check *c =
        check_of_strain(&map, STRAIN_CACHE, (struct strained){1, 1, 7}, files);
    assert_string_equal(c->code, "VOLUME_CACHE_LOW");
    assert_int_equal(c->count, 3);
    assert_non_null(strstr(c->action, "config set volume.cache 12%"));
    assert_null(strstr(check_of_strain(&map, STRAIN_CACHE, buckets, files)->action, "config set"));
    c = check_of_strain(&map, STRAIN_OWNER, none, buckets);
    assert_string_equal(c->code, "VOLUME_BUSY");
    assert_non_null(strstr(c->action, "config set s3.shards 5"));
    assert_null(strstr(check_of_strain(&map, STRAIN_OWNER, none, files)->action, "s3.shards"));
    map.config.is_set = UINT64_C(1) << SETTING_S3_SHARDS;
    map.config.of[SETTING_S3_SHARDS] = 8;
    assert_null(strstr(check_of_strain(&map, STRAIN_OWNER, none, buckets)->action, "s3.shards"));
    assert_string_equal(check_of_strain(&map, STRAIN_IDS, none, buckets)->code, "VOLUME_IDS_LOW");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_largest_report_fits_and_no_part_of_it_is_accepted),
        cmocka_unit_test(a_saturated_loop_is_reported_by_other_nodes),
        cmocka_unit_test(disks_that_cannot_migrate_are_named_by_other_nodes),
        cmocka_unit_test(blocked_defragmentation_is_one_check_that_puts_space_first),
        cmocka_unit_test(the_advice_for_strained_volumes_suits_the_worst_of_them),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
