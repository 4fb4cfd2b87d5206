/* Copies of a state, the choice among them, and the state that is rebuilt from one. */

#include <stdio.h>

#include "admin/api/cluster/authority.h"
#include "base/pool.h"
#include "meta/map/map_absent.h"
#include "osd/keep.h"
#include "rescue/found.h"
#include "tests/unit/meta/meta_state_world.h"

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

enum { DISKS = 4, OBJECT = 128 << 10 };

static struct rig {
    struct world world, rebuilt;
    struct rescue_key key;
    struct map *base_map;
    struct box base;
    struct rescue_scan scan; /* of OSDs 1 to 4 */
    struct rescue_plan plan;
    struct problem problem;
    char kept[256];
} rig;

static const struct copy_secrets secrets = {.history = 1, .secret = {5}, .keys = {.now = {6}}};

/* The disk gets a copy of the present state. */
static void keep_on(uint32_t osd)
{
    struct scan_disk *d = &rig.scan.disks[osd - 1];
    struct map *m = map_now(&rig.world);

    free(d->head.bytes);
    free(d->base.bytes);
    d->base =
        (struct box){memcpy(mem_zalloc(rig.base.len), rig.base.bytes, rig.base.len), rig.base.len};
    assert_int_equal(rescue_copy_seal_head(rig.key.public_key, rig.base_map, box_slice(rig.base), m,
                                           &secrets, &d->head),
                     0);
    d->stamp = keep_stamp(secrets.history, m->revision);
    map_free(m);
}

static uint64_t create_image(struct world *w, const char *name)
{
    const struct meta_command c = {.kind = META_IMAGE_CREATE,
                                   .image_create = {.name = name, .size = 1 << 20, .pool = 1}};

    assert_int_equal(apply(w, &c)->code, 0);
    return w->result.id;
}

static int setup(void **state)
{
    (void)state;
    rig = (struct rig){.scan = {mem_zalloc(DISKS * sizeof(struct scan_disk)), DISKS}};
    rescue_key_derive(&(struct backup_key){{1}}, &rig.key);
    world_with_pg(&rig.world);
    assert_int_equal(activate_all(&rig.world), 1);
    assert_int_equal(create_image(&rig.world, "a"), 1);
    assert_int_equal(create_image(&rig.world, "b"), 2);
    rig.base_map = map_now(&rig.world);
    assert_int_equal(rescue_copy_seal_base(rig.key.public_key, rig.base_map, &rig.base), 0);
    for (uint32_t osd = 1; osd <= DISKS; osd++) {
        rig.scan.disks[osd - 1] =
            (struct scan_disk){.cluster = {7},
                               .uuid = {(uint8_t)osd},
                               .osd = osd,
                               .boots = 1,
                               .layers = mem_zalloc(4 * sizeof(struct scan_layer))};
        keep_on(osd);
    }
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    rescue_plan_free(&rig.plan);
    rescue_scan_free(&rig.scan);
    free(rig.base.bytes);
    map_free(rig.base_map);
    world_close(&rig.world);
    if (rig.rebuilt.state != NULL)
        world_close(&rig.rebuilt);
    return 0;
}

static int make_plan(void)
{
    rescue_plan_free(&rig.plan);
    return rescue_plan_make(&rig.plan, &rig.scan, &rig.key, &rig.problem);
}

static void on_kept(void *arg, enum rebuild_kept how, const char *name)
{
    const size_t len = strlen(rig.kept);

    (void)arg;
    snprintf(rig.kept + len, sizeof(rig.kept) - len, "%c:%s ", "IVSGWR"[how], name);
}

static struct world *rebuild(void)
{
    void *snapshot;
    size_t len;

    assert_int_equal(make_plan(), 0);
    struct rebuild r = {.map = rig.plan.map,
                        .is_present = rig.plan.is_present,
                        .layers = rig.plan.layers,
                        .layers_count = rig.plan.layers_count,
                        .generation = 1,
                        .time_ms = 900,
                        .node = 1,
                        .join_id = {3},
                        .kept = on_kept};
    assert_int_equal(meta_rebuild(&r, &snapshot, &len), 0);
    world_open(&rig.rebuilt);
    assert_int_equal(meta_state_restore(rig.rebuilt.state, (struct slice){snapshot, len}), 0);
    rig.rebuilt.index = REBUILD_INDEX;
    free(snapshot);
    return &rig.rebuilt;
}

static void add_layer(uint32_t osd, uint64_t id, uint64_t end, uint64_t pg)
{
    struct scan_disk *d = &rig.scan.disks[osd - 1];

    d->layers[d->layers_count++] = (struct scan_layer){id, end, pg};
}

static void a_head_has_what_was_added_and_deleted_since_the_base(void **state)
{
    (void)state;
    create_image(&rig.world, "c");
    assert_int_equal(apply(&rig.world, &(struct meta_command){.kind = META_IMAGE_DELETE,
                                                              .image_delete = {.name = "a"}})
                         ->code,
                     0);
    keep_on(3);
    assert_int_equal(make_plan(), 0);
    assert_true(rig.plan.is_exact);
    assert_int_equal(rig.plan.source->osd, 3);
    assert_int_equal(rig.plan.map->images_count, 2);
    assert_null(map_image_by_name(rig.plan.map, "a"));
    assert_non_null(map_image_by_name(rig.plan.map, "c"));
    assert_true(keys_are_equal(&rig.plan.secrets.keys, &secrets.keys));
}

static void many_changes_ask_for_a_new_base(void **state)
{
    char name[META_NAME_MAX];
    struct box head;

    (void)state;
    for (uint32_t i = 0; i < COPY_CHANGES_MAX / 128; i++) {
        snprintf(name, sizeof(name), "%0120u", i);
        create_image(&rig.world, name);
    }
    struct map *m = map_now(&rig.world);
    assert_int_equal(rescue_copy_seal_head(rig.key.public_key, rig.base_map, box_slice(rig.base), m,
                                           &secrets, &head),
                     -EFBIG);
    assert_int_equal(
        rescue_copy_seal_head(rig.key.public_key, m, box_slice(rig.base), m, &secrets, &head), 0);
    assert_int_equal(head.len, STORE_BLOCK);
    free(head.bytes);
    map_free(m);
}

static void no_byte_of_a_box_can_be_changed(void **state)
{
    struct box box, contents;

    (void)state;
    assert_int_equal(box_seal(rig.key.public_key, (struct slice){"secret", 6}, &box), 0);
    for (size_t i = 0; i < BOX_HEADER + get_u32(box.bytes + 8); i++) {
        box.bytes[i] ^= 0x80;
        assert_true(box_open(&rig.key, box_slice(box), &contents) < 0);
        box.bytes[i] ^= 0x80;
    }
    assert_int_equal(box_open(&rig.key, box_slice(box), &contents), 0);
    assert_memory_equal(contents.bytes, "secret", 6);
    box.bytes[4]++;
    assert_int_equal(box_open(&rig.key, box_slice(box), &contents), -ENOTSUP);
    free(contents.bytes);
    free(box.bytes);
}

/* Saved keys and existing disks depend on it. */
static void the_derivation_of_the_key_is_fixed(void **state)
{
    char hex[2 * RECOVERY_KEY_SIZE + 1];

    (void)state;
    hex_encode(rig.key.secret, sizeof(rig.key.secret), hex, sizeof(hex));
    assert_string_equal(hex, "a72ede81b2e0fd313bd631338d22d7f6dbc6609d9a740ffe8c94f17f7c0de714");
}

static void an_older_copy_is_not_exact_beside_a_damaged_one(void **state)
{
    (void)state;
    create_image(&rig.world, "c");
    keep_on(2);
    rig.scan.disks[1].base.bytes[BOX_HEADER] ^= 1;
    assert_int_equal(make_plan(), 0);
    assert_false(rig.plan.is_exact);
    assert_int_equal(rescue_plan_disk_of(&rig.plan, map_osd(rig.plan.map, 2)), PLAN_AHEAD);
    keep_on(4);
    assert_int_equal(make_plan(), 0);
    assert_true(rig.plan.is_exact);
}

static void an_old_copy_cannot_claim_a_new_stamp(void **state)
{
    (void)state;
    create_image(&rig.world, "c");
    keep_on(2);
    rig.scan.disks[0].stamp += 100;
    assert_int_equal(make_plan(), 0);
    assert_int_equal(rig.plan.source->osd, 2);
}

static void a_former_key_does_not_open_a_former_state(void **state)
{
    const struct rescue_key former = rig.key;

    (void)state;
    rescue_key_derive(&(struct backup_key){{2}}, &rig.key);
    create_image(&rig.world, "c");
    keep_on(2);
    rig.key = former;
    assert_int_equal(make_plan(), -1);
    assert_string_equal(rig.problem.code, "wrong_key");
}

static void a_disk_without_a_copy_or_from_an_old_image_is_a_doubt(void **state)
{
    (void)state;
    rig.scan.disks[0].stamp = 0;
    rig.scan.disks[1].boots = 0;
    assert_int_equal(make_plan(), 0);
    assert_false(rig.plan.is_exact);
    assert_int_equal(rescue_plan_disk_of(&rig.plan, map_osd(rig.plan.map, 1)), PLAN_BLANK);
    assert_int_equal(rescue_plan_disk_of(&rig.plan, map_osd(rig.plan.map, 2)), PLAN_MISSING);
}

static void a_pg_waits_for_scanned_members_and_forgets_missing_ones(void **state)
{
    (void)state;
    rig.scan.disks[1].uuid[1] = 9;
    struct world *w = rebuild();
    const struct map_pg g = pg_now(w);
    assert_int_equal(g.set_count, 2);
    assert_false(map_pg_has(&g, 2));
    assert_int_equal(g.stale_count, 0);
    assert_true(g.epoch > pg_now(&rig.world).epoch + 1000000);
    assert_int_equal(osd_up(w, 3, 3, 2), 0);
    assert_int_equal(pg_now(w).primary, 0);
    assert_int_equal(osd_up(w, 1, 1, 2), 0);
    assert_int_not_equal(pg_now(w).primary, 0);
}

/* It may return, and inherit the PG. */
static void merges_wait_for_a_missing_member_and_know_what_it_lacks(void **state)
{
    (void)state;
    rig.scan.disks[1].uuid[1] = rig.scan.disks[2].uuid[1] = 9;
    struct world *w = rebuild();
    assert_int_equal(osd_up(w, 1, 1, 2), 0);
    struct map *m = map_now(w);
    assert_int_equal(m->pgs[0].set_count, 1);
    assert_int_equal(map_pool_awaited(m, 1), 3);
    for (uint32_t osd = 2; osd <= 3; osd++) /* it has what was filled so far, and nothing later */
        assert_in_range(map_pg_filled_on(&m->pgs[0], osd), 1, m->pools[0].departures);
    map_free(m);
}

static void a_member_that_never_returns_can_be_given_up(void **state)
{
    (void)state;
    struct world *w = rebuild();
    assert_int_equal(osd_up(w, 1, 1, 2), 0);
    assert_int_equal(osd_up(w, 2, 2, 2), 0);
    assert_int_equal(apply(w, &(struct meta_command){.kind = META_OSD_REMOVE,
                                                     .osd_remove = {.osd = 3, .is_lost = true}})
                         ->code,
                     0);
    assert_int_not_equal(pg_now(w).primary, 0);
}

static void hosts_get_their_old_numbers_and_all_else_new_ones(void **state)
{
    (void)state;
    struct world *w = rebuild();
    assert_int_equal(add_node(w, "c"), 3);
    assert_true(add_node(w, "e") > 4 + 8);
    assert_true(add_osd(w, 3, 9) > 1000);
    assert_true(create_image(w, "c") > 1 << 24);
    assert_true(apply(w, &(struct meta_command){.kind = META_CLIENT_ADD})->id > 1 << 20);
    assert_true(w->state->cluster.pool_last >= 1 << 20 && w->state->cluster.volume_last >= 1 << 20);
}

static void unknown_data_gets_a_name(void **state)
{
    (void)state;
    rig.scan.disks[3].stamp = 0;
    add_layer(1, 5, 3, PG);
    add_layer(2, 5, 7, PG);
    add_layer(1, store_layer(1, 9), 1, PG);
    add_layer(2, store_layer(1, 7), 1, PG);
    add_layer(3, 6, ((uint64_t)2 << META_FILE_SHIFT) + 1, PG);
    add_layer(3, 2, 10, PG);
    add_layer(4, 1, 99, PG); /* no member */
    struct map *m = map_now(rebuild());
    assert_string_equal(rig.kept,
                        "S:a@recovered-7 S:a@recovered-9 G:b I:recovered-5 V:recovered-6 ");
    assert_int_equal(map_image(m, 5)->size, 7 * OBJECT);
    assert_int_equal(map_image(m, 2)->size, 10 * OBJECT);
    assert_int_equal(map_image(m, 1)->size, 1 << 20);
    assert_int_equal(map_layer(m, 9)->parent, 7);
    assert_int_equal(map_layer(m, map_image(m, 1)->head)->parent, 0);
    for (uint32_t i = 0; i < m->layers_count; i++)
        assert_false(m->layers[i].folds);
    map_free(m);
}

static void command(struct meta_command c)
{
    assert_int_equal(apply(&rig.world, &c)->code, 0);
}

static void writes_to_one_of_several_clones_stand_alone(void **state)
{
    struct map_snapshot t;

    (void)state;
    command((struct meta_command){.kind = META_SNAPSHOT_BEGIN,
                                  .snapshot_begin = {.name = "s", .images = "a"}});
    command((struct meta_command){.kind = META_SNAPSHOT_END,
                                  .snapshot_end = {.name = "s", .attempt = rig.world.result.id}});
    assert_true(state_snapshot_by_name(rig.world.state, 1, "s", &t));
    command((struct meta_command){.kind = META_IMAGE_CLONE,
                                  .image_clone = {.snapshot = t.id, .name = "c"}});
    keep_on(1);
    add_layer(1, store_layer(1, 50), 1, PG);
    add_layer(2, store_layer(1, 51), 1, PG);
    struct map *m = map_now(rebuild());
    assert_string_equal(rig.kept, "W:a@recovered-50 W:a@recovered-51 R:a R:c ");
    assert_true(map_layer(m, 50)->parent == MAP_NO_LAYER &&
                map_layer(m, 51)->parent == MAP_NO_LAYER);
    assert_int_equal(map_image(m, 1)->head, map_image(rig.plan.map, 1)->head);
    map_free(m);
}

static void the_trash_does_not_purge_what_was_kept(void **state)
{
    (void)state;
    command((struct meta_command){
        .kind = META_IMAGE_TRASH, .image_trash = {.name = "a"}, .time_ms = 5});
    command((struct meta_command){
        .kind = META_IMAGE_TRASH, .image_trash = {.name = "b"}, .time_ms = 5});
    keep_on(1);
    add_layer(1, store_layer(1, 9), 1, PG);
    struct map *m = map_now(rebuild());
    assert_string_equal(rig.kept, "I:recovered-1 S:recovered-1@recovered-9 ");
    assert_null(map_trashed(m, 1));
    assert_int_equal(map_trashed(m, 2)->deleted_ms, 900);
    map_free(m);
}

static void a_write_just_beyond_the_end_is_kept_by_an_exact_recovery(void **state)
{
    (void)state;
    add_layer(1, 1, 8, PG);
    add_layer(1, 2, 9, PG);
    rebuild();
    assert_true(rig.plan.is_exact);
    assert_string_equal(rig.kept, "G:b ");
}

static void a_failed_member_does_not_displace_missing_ones(void **state)
{
    (void)state;
    rig.scan.disks[1].uuid[1] = rig.scan.disks[2].uuid[1] = 9;
    command(
        (struct meta_command){.kind = META_OSD_FAILED, .osd_failed = {.osd = 1, .incarnation = 1}});
    keep_on(1);
    assert_int_equal(pg_now(&rig.world).set_count, 3);
    assert_int_equal(pg_now(rebuild()).set_count, 3);
}

static void a_disk_that_an_earlier_recovery_left_out_is_refused(void **state)
{
    char origin[24];

    (void)state;
    snprintf(origin, sizeof(origin), "%llu", (unsigned long long)rig.scan.disks[0].stamp);
    command(
        (struct meta_command){.kind = META_SETTING_SET,
                              .setting_set = {.name = RECOVERY_ORIGIN_SETTING, .value = origin}});
    keep_on(2);
    assert_int_equal(make_plan(), -1);
    assert_string_equal(rig.problem.code, "left_out");
}

static void data_of_an_unknown_pool_stops_the_recovery(void **state)
{
    (void)state;
    add_layer(2, 5, 1, 2 * PG);
    assert_int_equal(make_plan(), -1);
    assert_string_equal(rig.problem.code, "unknown_pool");
}

static void a_ca_rotation_is_cancelled_or_finished(void **state)
{
    static const uint8_t next[32] = {8};
    char print[KEYS_PRINT], value[META_NAME_MAX];

    (void)state;
    keys_print(next, print);
    rig.scan.disks[0].path = "disk";
    for (enum authority_step step = AUTHORITY_SPREAD; step <= AUTHORITY_ONLY; step++) {
        const struct meta_command c = {.kind = META_SETTING_SET,
                                       .setting_set = {.name = AUTHORITY_SETTING, .value = value}};
        struct founding f = {0};
        authority_put(step, print, 0, value);
        assert_int_equal(apply(&rig.world, &c)->code, 0);
        keep_on(1);
        assert_int_equal(make_plan(), 0);
        assert_true(keys_take(&rig.plan.secrets.keys, next));
        assert_int_equal(founding_prepare(&f, &rig.plan, &rig.scan, NULL, &rig.problem), 0);
        assert_int_equal(f.keys.step, KEYS_WANTED);
        assert_int_equal(f.keys.now[0], step == AUTHORITY_SPREAD ? secrets.keys.now[0] : next[0]);
        assert_memory_equal(f.rebuild.setting.value, "settled ", 8);
        free(f.state);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_head_has_what_was_added_and_deleted_since_the_base),
        TEST(many_changes_ask_for_a_new_base),
        TEST(no_byte_of_a_box_can_be_changed),
        TEST(the_derivation_of_the_key_is_fixed),
        TEST(an_older_copy_is_not_exact_beside_a_damaged_one),
        TEST(an_old_copy_cannot_claim_a_new_stamp),
        TEST(a_former_key_does_not_open_a_former_state),
        TEST(a_disk_without_a_copy_or_from_an_old_image_is_a_doubt),
        TEST(a_pg_waits_for_scanned_members_and_forgets_missing_ones),
        TEST(merges_wait_for_a_missing_member_and_know_what_it_lacks),
        TEST(a_member_that_never_returns_can_be_given_up),
        TEST(hosts_get_their_old_numbers_and_all_else_new_ones),
        TEST(unknown_data_gets_a_name),
        TEST(writes_to_one_of_several_clones_stand_alone),
        TEST(the_trash_does_not_purge_what_was_kept),
        TEST(a_write_just_beyond_the_end_is_kept_by_an_exact_recovery),
        TEST(a_failed_member_does_not_displace_missing_ones),
        TEST(a_disk_that_an_earlier_recovery_left_out_is_refused),
        TEST(data_of_an_unknown_pool_stops_the_recovery),
        TEST(a_ca_rotation_is_cancelled_or_finished),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
