/* Replacing master keys in the replicated state, and when a node counts as empty. */

#include "base/text.h"
#include "meta/disk_key.h"
#include "meta/map/map_drain.h"
#include "meta/s3.h"
#include "tests/unit/meta/meta_images_world.h"

#define APPLY(w, KIND, ...) apply(w, &(struct meta_command){.kind = KIND, __VA_ARGS__})

static struct keys keys;

static struct map *map_of(struct world *w)
{
    struct map *m;
    struct pack p;

    pack_init_growing(&p);
    meta_state_rows_all(w->state, &p);
    assert_int_equal(map_build(NULL, (struct slice){p.base, p.len}, w->index, &m), 0);
    pack_deinit(&p);
    return m;
}

static void seal(const char *name, const char *phrase, char out[SEAL_TEXT])
{
    assert_true(seal_close(keys_shown(&keys), name, (uint8_t[SEAL_NONCE]){1}, phrase, out));
}

static int put_next(struct world *w, const char *name, const char *phrase, const char *rotation)
{
    char sealed[SEAL_TEXT];

    seal(name, phrase, sealed);
    return APPLY(
        w, META_MASTER_KEY_PUT,
        .master_key_put = {master_key_id(&keys, name, sealed), name, sealed, "", rotation});
}

static int use(struct world *w, const char *name, const char *phrase, const char *was)
{
    char sealed[SEAL_TEXT];

    seal(name, phrase, sealed);
    return APPLY(w, META_MASTER_KEY_USE,
                 .master_key_use = {master_key_id(&keys, name, sealed),
                                    master_key_id(&keys, name, was), was});
}

static struct map_setting current(struct world *w, const char *name)
{
    struct map_setting t;

    assert_true(state_setting_by_name(w->state, name, &t));
    return t;
}

static int record_disk(struct world *w, const char *key_name)
{
    const struct meta_disk disk = {.osd = 1, .path = "/d", .key_name = key_name};

    return APPLY(w, META_DISKS_RECORD, .disks_record = {1, &disk, 1});
}

static void open_with_key(struct world *w, const char *name)
{
    char sealed[SEAL_TEXT];

    world_open(w);
    keys_init(&keys, (uint8_t[32]){9});
    seal(name, "first", sealed);
    assert_int_equal(APPLY(w, META_SETTING_SET, .setting_set = {.name = name, .value = sealed}), 0);
    assert_int_equal(record_disk(w, DISK_MASTER_NAME), 0);
}

static bool is_marked(struct world *w)
{
    struct map_osd o;

    assert_true(state_osd_get(w->state, 1, &o));
    return o.has_old_key;
}

/* What a node finds after a start: the disk opens, and it is marked unless it has the current key. */
static void expect_disk_opens(struct world *w, const char *wrapped_with)
{
    const uint64_t id = master_key_id(&keys, DISK_MASTER_SETTING, wrapped_with);
    const bool is_current =
        id == master_key_id(&keys, DISK_MASTER_SETTING, current(w, DISK_MASTER_SETTING).value);
    struct master_keyring ring = {NULL};
    struct map *m = map_of(w);

    master_keyring_update(&ring, m, &keys, DISK_MASTER_SETTING);
    assert_true(is_current || (master_keyring_has(&ring, id) && is_marked(w)));
    master_keyring_free(&ring);
    map_free(m);
}

enum step { PUT, PUT_BY_NEXT_LEADER, USE, USE_AGAIN, REWRAP, REPORT, STEPS };

static void rotate(struct world *w, const char *rotation, enum step end, char disk[SEAL_TEXT])
{
    const char *name = DISK_MASTER_SETTING;
    const struct map_setting was = current(w, name);
    char rival[32];

    snprintf(rival, sizeof(rival), "rival of %s", rotation);
    for (enum step step = PUT; step < end; step++) {
        if (step == PUT || step == PUT_BY_NEXT_LEADER)
            assert_int_equal(put_next(w, name, step == PUT ? rotation : rival, rotation), 0);
        if (step == USE)
            assert_int_equal(use(w, name, rival, was.value), -ESTALE);
        if (step == USE || step == USE_AGAIN)
            assert_int_equal(use(w, name, rotation, was.value), step == USE ? 0 : -ESTALE);
        if (step == REWRAP) {
            assert_int_equal(
                APPLY(w, META_REWRAP_REPORT, .rewrap_report = {.osd = 1, .sealed = disk}), -ESTALE);
            str_copy(disk, SEAL_TEXT, current(w, name).value);
        }
        if (step == REPORT)
            assert_int_equal(
                APPLY(w, META_REWRAP_REPORT, .rewrap_report = {.osd = 1, .sealed = disk}), 0);
        expect_disk_opens(w, disk);
    }
}

static void a_disk_opens_wherever_two_rotations_are_interrupted(void **state)
{
    (void)state;
    for (enum step first = PUT; first <= STEPS; first++) {
        for (enum step second = PUT; second <= STEPS; second++) {
            char disk[SEAL_TEXT];
            struct world w;

            open_with_key(&w, DISK_MASTER_SETTING);
            str_copy(disk, sizeof(disk), current(&w, DISK_MASTER_SETTING).value);
            rotate(&w, "one", first, disk);
            rotate(&w, "two", second, disk);
            rotate(&w, "three", STEPS, disk);
            assert_false(is_marked(&w));
            world_close(&w);
        }
    }
}

static void a_disk_with_an_external_key_is_not_marked(void **state)
{
    const char *name = DISK_MASTER_SETTING;
    struct world w;

    (void)state;
    open_with_key(&w, name);
    assert_int_equal(record_disk(&w, "rack1"), 0);
    assert_int_equal(put_next(&w, name, "next", "one"), 0);
    assert_int_equal(use(&w, name, "next", current(&w, name).value), 0);
    assert_false(is_marked(&w));
    world_close(&w);
}

static void a_stale_seal_replaces_neither_a_row_nor_the_current_key(void **state)
{
    const char *name = DISK_MASTER_SETTING;
    char sealed[SEAL_TEXT], other[SEAL_TEXT];
    struct map_master_key row;
    struct world w;

    (void)state;
    open_with_key(&w, name);
    seal(name, "next", sealed);
    seal(name, "other", other);
    const uint64_t id = master_key_id(&keys, name, sealed);
    assert_int_equal(put_next(&w, name, "next", "one"), 0);
    assert_int_equal(APPLY(&w, META_MASTER_KEY_PUT, .master_key_put = {id, name, "$new", other}),
                     0);
    assert_true(state_master_key_get(w.state, id, &row));
    assert_string_equal(row.sealed, sealed);
    assert_int_equal(use(&w, name, "next", other), -ESTALE);
    assert_int_equal(APPLY(&w, META_MASTER_KEY_PUT, .master_key_put = {id, name, "$new", sealed}),
                     0);
    assert_true(state_master_key_get(w.state, id, &row));
    assert_string_equal(row.sealed, "$new");
    assert_true(row.is_next);
    assert_int_equal(put_next(&w, "user/ann", "next", "one"), -EINVAL);
    world_close(&w);
}

static bool has_old_keys(struct world *w, uint32_t volume)
{
    struct map *m = map_of(w);
    const bool has = master_key_former_opens(m, map_volume(m, volume));

    map_free(m);
    return has;
}

static void buckets_are_marked_by_each_new_key_until_they_report_it(void **state)
{
    static const char *const rotations[] = {"one", "two"};
    const char *name = S3_MASTER_SETTING;
    struct world w;

    (void)state;
    open_with_key(&w, name);
    assert_int_equal(APPLY(&w, META_VOLUME_CREATE,
                           .volume_create = {.name = "s3", .kind = MAP_VOLUME_BUCKETS, .pool = 1}),
                     0);
    const uint32_t volume = (uint32_t)w.result.id;
    for (size_t i = 0; i < COUNT_OF(rotations); i++) {
        const struct map_setting was = current(&w, name);
        assert_int_equal(put_next(&w, name, rotations[i], rotations[i]), 0);
        assert_false(has_old_keys(&w, volume));
        assert_int_equal(use(&w, name, rotations[i], was.value), 0);
        assert_int_equal(APPLY(&w, META_REWRAP_REPORT, .rewrap_report = {0, volume, 5, was.value}),
                         -ESTALE);
        assert_true(has_old_keys(&w, volume));
        const struct map_setting now = current(&w, name);
        assert_int_equal(APPLY(&w, META_REWRAP_REPORT, .rewrap_report = {0, volume, 5, now.value}),
                         0);
        assert_false(has_old_keys(&w, volume));
    }
    assert_false(is_marked(&w));
    world_close(&w);
}

/* ---- Empty nodes ---- */

static bool is_empty(struct world *w, uint32_t node)
{
    struct map *m = map_of(w);
    const bool is = map_node_is_empty(m, map_node(m, node));

    map_free(m);
    return is;
}

/* Node 1 has all data, and node 2 two empty disks. */
static void open_with_two_nodes(struct world *w, uint32_t level)
{
    world_open_at(w, level);
    assert_int_equal(APPLY(w, META_NODE_ADD, .node_add = {.name = "other", .join_id = {2}}), 0);
    for (uint8_t osd = 2; osd <= 3; osd++)
        assert_int_equal(
            APPLY(w, META_OSD_ADD, .osd_add = {.node = 2, .store_uuid = {osd}, .size = 1 << 30}),
            0);
}

static void a_node_is_empty_if_none_of_its_disks_is_needed_or_lost(void **state)
{
    struct world w;

    (void)state;
    open_with_two_nodes(&w, META_LEVEL_LAST);
    assert_int_equal(APPLY(&w, META_NODE_DRAIN, .node_drain = {.node = 1, .is_leaving = true}), 0);
    assert_false(is_empty(&w, 1));
    assert_true(is_empty(&w, 2));
    assert_int_equal(APPLY(&w, META_OSD_REMOVE, .osd_remove = {.osd = 2}), 0);
    assert_true(is_empty(&w, 2));
    assert_int_equal(APPLY(&w, META_OSD_REMOVE, .osd_remove = {.osd = 3, .is_lost = true}), 0);
    assert_false(is_empty(&w, 2));
    assert_int_equal(APPLY(&w, META_NODE_DRAIN, .node_drain = {.node = 2, .is_leaving = true}), 0);
    assert_true(is_empty(&w, 2));
    world_close(&w);
}

static void below_its_level_no_key_is_replaced_and_no_node_is_empty(void **state)
{
    struct world w;

    (void)state;
    open_with_two_nodes(&w, META_LEVEL_NEW_KEYS - 1);
    assert_int_equal(put_next(&w, DISK_MASTER_SETTING, "next", "one"), -ENOTSUP);
    assert_int_equal(APPLY(&w, META_NODE_DRAIN, .node_drain = {.node = 2, .is_leaving = true}), 0);
    assert_int_equal(APPLY(&w, META_OSD_REMOVE, .osd_remove = {.osd = 3, .is_lost = true}), 0);
    assert_false(is_empty(&w, 2));
    world_close(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_disk_opens_wherever_two_rotations_are_interrupted),
        cmocka_unit_test(a_disk_with_an_external_key_is_not_marked),
        cmocka_unit_test(a_stale_seal_replaces_neither_a_row_nor_the_current_key),
        cmocka_unit_test(buckets_are_marked_by_each_new_key_until_they_report_it),
        cmocka_unit_test(a_node_is_empty_if_none_of_its_disks_is_needed_or_lost),
        cmocka_unit_test(below_its_level_no_key_is_replaced_and_no_node_is_empty),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
