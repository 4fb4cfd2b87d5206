/* Pools that are converted: when a copy may take the place of its image, and what is left afterwards. */

#include "meta/convert.h"
#include "tests/unit/meta/meta_images_world.h"

/* Image "a" of pool 1, which is being converted. */
struct story {
    struct world w;
    uint64_t id, ticket;
    uint32_t epoch; /* in which it was frozen */
};

static int tell(struct story *t, struct meta_command c)
{
    command_put_number(&c, "image", t->id);
    command_put_number(&c, "life", t->ticket);
    command_put_number(&c, "pool", 1);
    return apply(&t->w, &c);
}

static void story_open(struct story *t)
{
    memset(t, 0, sizeof(*t));
    world_open(&t->w);
    assert_int_equal(image_create(&t->w, "a"), 0);
    t->id = t->w.result.id;
    assert_int_equal(tell(t, (struct meta_command){.kind = META_CONVERT_BEGIN,
                                                   .convert_begin = {.replicas = 1,
                                                                     .min_size = 1,
                                                                     .pg_count = 8,
                                                                     .object_size = 262144}}),
                     0);
}

/* What the copy is to get. */
static struct map_note aim(struct story *t)
{
    struct map_note n;

    assert_int_equal(tell(t, (struct meta_command){.kind = META_CONVERT_AIM}), 0);
    t->ticket = t->w.result.id;
    state_note_get(t->w.state, t->ticket >> 32, &n);
    return n;
}

static int copied(struct story *t, uint64_t so_far)
{
    return tell(
        t, (struct meta_command){.kind = META_CONVERT_COPIED,
                                 .convert_copied = {.done = so_far, .is_partial = so_far != 0}});
}

static int freeze(struct story *t)
{
    const int code =
        tell(t, (struct meta_command){.kind = META_CONVERT_FREEZE,
                                      .convert_freeze = {.epoch = image(&t->w, "a").epoch}});

    t->epoch = (uint32_t)t->w.result.id;
    return code;
}

static int swap(struct story *t)
{
    return tell(t, (struct meta_command){.kind = META_CONVERT_SWITCH,
                                         .convert_switch = {.epoch = t->epoch, .size = 1 << 20}});
}

static void set(struct story *t, uint32_t on, uint32_t off)
{
    assert_int_equal(tell(t, (struct meta_command){.kind = META_IMAGE_SET,
                                                   .image_set = {.name = "a",
                                                                 .set = on,
                                                                 .clear = off,
                                                                 .labels = META_TEXT_KEPT,
                                                                 .description = META_TEXT_KEPT,
                                                                 .snapshot_every_s = 3600,
                                                                 .snapshots_kept = 2}}),
                     0);
}

static void an_image_that_was_writable_for_a_moment_is_not_switched(void **arg)
{
    struct story t;

    (void)arg;
    story_open(&t);
    assert_int_equal(freeze(&t), 0);
    assert_true(image(&t.w, "a").read_only);
    aim(&t);
    set(&t, 0, META_IMAGE_READ_ONLY);
    set(&t, META_IMAGE_READ_ONLY, 0);
    assert_int_equal(swap(&t), -ESTALE);
    const uint32_t first = t.epoch;
    assert_int_equal(freeze(&t), 0); /* by another run */
    const uint32_t second = t.epoch;
    t.epoch = first;
    assert_int_equal(swap(&t), -ESTALE);
    t.epoch = second;
    assert_int_equal(swap(&t), 0);
    assert_true(image(&t.w, "a").read_only); /* as its user has said */
    struct map_note n;
    assert_true(state_note_get(t.w.state, image(&t.w, "a").id, &n));
    assert_int_equal(n.every_s, 3600);
    world_close(&t.w);
}

/* Its source is gone, so a disk of the new pool that was absent could not serve it. */
static void a_switch_stamps_the_layers_of_the_copy(void **arg)
{
    struct story t;

    (void)arg;
    story_open(&t);
    assert_int_equal(freeze(&t), 0);
    aim(&t);
    assert_int_equal(swap(&t), 0);
    assert_int_equal(image(&t.w, "a").first_fill.filled, 1);
    world_close(&t.w);
}

static void what_would_be_lost_at_the_end_is_refused(void **arg)
{
    struct story t;

    (void)arg;
    story_open(&t);
    assert_int_equal(tell(&t, (struct meta_command){.kind = META_POOL_SET,
                                                    .pool_set = {.domain = 1 + MAP_DOMAIN_OSD,
                                                                 .class = META_TEXT_KEPT,
                                                                 .tags = META_TEXT_KEPT}}),
                     -EINVAL);
    assert_non_null(strstr(t.w.result.message, "being converted"));
    assert_int_equal(
        tell(&t, (struct meta_command){.kind = META_SETTING_SET,
                                       .setting_set = {.name = "allow/999/all", .value = "read"}}),
        -ENOENT);
    world_close(&t.w);
}

static void teams_that_are_set_during_a_conversion_are_kept(void **arg)
{
    const struct meta_pool_define change = {.pool = 1,
                                            .domain = META_KEPT,
                                            .quota = META_QUOTA_KEPT,
                                            .class = META_TEXT_KEPT,
                                            .tags = META_TEXT_KEPT,
                                            .lead = META_TEXT_KEPT,
                                            .per_domain = META_KEPT,
                                            .teams = 3};
    struct story t;
    struct map_pool p;

    (void)arg;
    story_open(&t);
    assert_int_equal(
        apply(&t.w, &(struct meta_command){.kind = META_POOL_DEFINE, .pool_define = change}), 0);
    assert_int_equal(freeze(&t), 0);
    aim(&t);
    assert_int_equal(swap(&t), 0);
    assert_int_equal(tell(&t, (struct meta_command){.kind = META_CONVERT_END}), 0);
    assert_true(state_pool_by_name(t.w.state, "default", &p));
    assert_int_equal(p.teams, 3);
    assert_true(p.regroups);
    world_close(&t.w);
}

static void a_copy_that_has_lost_a_disk_is_made_anew(void **arg)
{
    struct story t;
    struct map_pg g;
    struct map_osd lost;

    (void)arg;
    story_open(&t);
    assert_int_equal(freeze(&t), 0);
    aim(&t);
    const uint64_t first = t.ticket >> 32;
    assert_true(state_pg_get(t.w.state, (uint64_t)2 << 32, &g));
    assert_int_equal(g.set_count, 1);
    assert_true(state_osd_get(t.w.state, g.set[0], &lost));
    struct meta_command heir = {.kind = META_OSD_ADD,
                                .osd_add = {.node = 1, .store_uuid = {2}, .size = 1 << 30}};
    assert_int_equal(apply(&t.w, &heir), 0);
    heir = (struct meta_command){
        .kind = META_OSD_UP, .osd_up = {.osd = 2, .node = 1, .incarnation = 1, .size = 1 << 30}};
    assert_int_equal(apply(&t.w, &heir), 0);
    lost.up = false;
    state_osd_put(t.w.state, &lost);
    struct meta_command c = {
        .kind = META_OSD_REMOVE,
        .osd_remove = {.osd = lost.id, .is_lost = true, .may_lose_data = true}};
    assert_int_equal(apply(&t.w, &c), 0);
    assert_int_not_equal(swap(&t), 0);
    assert_false(image(&t.w, "a").read_only);
    aim(&t);
    assert_int_not_equal(t.ticket >> 32, first);
    world_close(&t.w);
}

static void no_snapshot_is_left_behind(void **arg)
{
    struct map_snapshot twin;
    struct story t;

    (void)arg;
    story_open(&t);
    assert_int_equal(freeze(&t), 0);
    assert_int_equal(aim(&t).copy_moment, 0);
    const uint32_t late = take(&t.w, "late", "a");
    assert_int_equal(swap(&t), -ESTALE);
    assert_int_equal(aim(&t).copy_moment, late);
    assert_int_equal(swap(&t), -ESTALE);
    assert_int_equal(copied(&t, 0), 0);
    aim(&t);
    assert_int_equal(swap(&t), 0);
    assert_false(image(&t.w, "a").read_only);
    assert_true(state_snapshot_by_name(t.w.state, image(&t.w, "a").id, "late", &twin));
    assert_int_equal(state_count(t.w.state, META_TABLE_SNAPSHOT), 1);
    world_close(&t.w);
}

/* Its owners compare epochs, and tickets are made of them. */
static void a_volume_moves_in_a_later_epoch_and_not_after_a_thaw(void **arg)
{
    struct map_volume v;
    struct story t;

    (void)arg;
    story_open(&t);
    assert_int_equal(
        tell(&t, (struct meta_command){.kind = META_VOLUME_CREATE,
                                       .volume_create = {.name = "v", .kind = MAP_VOLUME_FILES}}),
        0);
    t.id = image(&t.w, "@1").id;
    struct meta_command move = {.kind = META_CONVERT_SWITCH};
    for (uint32_t tries = 0; tries < 9; tries++) {
        move.convert_switch.epoch = image(&t.w, "@1").epoch;
        assert_int_equal(
            tell(&t,
                 (struct meta_command){.kind = META_CONVERT_FREEZE,
                                       .convert_freeze = {.epoch = move.convert_switch.epoch++}}),
            0);
        const struct map_image held = image(&t.w, "@1");
        assert_true(map_image_is_held(&held));
        aim(&t);
        if (tries == 8)
            break;
        tell(&t,
             (struct meta_command){.kind = META_CONVERT_FREEZE, .convert_freeze = {.thaw = true}});
        assert_int_equal(tell(&t, move), -ESTALE);
    }
    assert_int_equal(tell(&t, move), 0);
    const struct map_image moved = image(&t.w, "@1");
    assert_true(state_volume_get(t.w.state, 1, &v) && v.image == moved.id);
    assert_true(moved.pool != 1 && moved.volume == 1 && !map_image_is_held(&moved));
    assert_true(moved.epoch > move.convert_switch.epoch);
    world_close(&t.w);
}

static void only_the_last_run_is_believed(void **arg)
{
    struct story t;

    (void)arg;
    story_open(&t);
    take(&t.w, "one", "a");
    aim(&t);
    assert_int_equal(copied(&t, 4096), 0);
    const uint64_t earlier = t.ticket;
    assert_int_equal(aim(&t).copy_done, 4096);
    t.ticket = earlier;
    assert_int_equal(copied(&t, 0), -ECANCELED);
    world_close(&t.w);
}

static void a_copy_goes_back_when_a_snapshot_that_it_needs_is_deleted(void **arg)
{
    struct story t;
    uint32_t ids[3];

    (void)arg;
    story_open(&t);
    ids[0] = take(&t.w, "one", "a");
    ids[1] = take(&t.w, "two", "a");
    ids[2] = take(&t.w, "three", "a");
    for (uint32_t i = 0; i < 3; i++) {
        assert_int_equal(aim(&t).copy_moment, ids[i]);
        assert_int_equal(copied(&t, i == 2 ? 4096 : 0), 0);
    }
    assert_int_equal(command(&t.w, META_SNAPSHOT_DELETE, ids[1], NULL), 0);
    struct map_note n = aim(&t);
    assert_true(n.copy_since == ids[0] && n.copy_moment == ids[2] && n.copy_done == 0);
    const uint64_t copy = t.ticket >> 32;
    assert_int_equal(command(&t.w, META_SNAPSHOT_DELETE, ids[0], NULL), 0);
    n = aim(&t);
    assert_true(n.copy_since == 0 && n.copy_moment == ids[2] && t.ticket >> 32 != copy);
    assert_int_equal(state_count(t.w.state, META_TABLE_IMAGE), 2);
    world_close(&t.w);
}

static void a_conversion_that_is_given_up_leaves_nothing(void **arg)
{
    struct story t;

    (void)arg;
    story_open(&t);
    take(&t.w, CONVERT_SNAPSHOT_PREFIX "1", "a");
    aim(&t);
    assert_int_equal(copied(&t, 0), 0);
    assert_int_equal(freeze(&t), 0);
    assert_int_equal(freeze(&t), 0); /* the first run was killed */
    assert_int_equal(tell(&t, (struct meta_command){.kind = META_CONVERT_END}), -EBUSY);
    assert_int_equal(
        tell(&t, (struct meta_command){.kind = META_CONVERT_END, .convert_end = {.cancel = true}}),
        0);
    assert_false(image(&t.w, "a").read_only);
    assert_int_equal(state_count(t.w.state, META_TABLE_IMAGE), 1);
    assert_int_equal(state_count(t.w.state, META_TABLE_SNAPSHOT), 0);
    assert_int_equal(state_count(t.w.state, META_TABLE_NOTE), 0);
    assert_int_equal(state_count(t.w.state, META_TABLE_POOL), 2); /* with the default one */
    world_close(&t.w);
}

/* Its room may be needed for the next one, before the conversion can end. */
static void a_copy_goes_with_its_image(void **arg)
{
    struct story t;

    (void)arg;
    story_open(&t);
    aim(&t);
    assert_int_equal(image_delete(&t.w, "a"), 0);
    assert_int_equal(state_count(t.w.state, META_TABLE_IMAGE), 0);
    world_close(&t.w);
}

static void expect_told_after_a_move(const char *kind)
{
    struct map_setting setting;
    struct story t;
    char name[32];

    story_open(&t);
    snprintf(name, sizeof(name), "%s.%llu", kind, (unsigned long long)t.id);
    assert_int_equal(
        tell(&t, (struct meta_command){.kind = META_SETTING_SET,
                                       .setting_set = {.name = name, .value = "on n1"}}),
        0);
    aim(&t);
    assert_int_equal(freeze(&t), 0);
    assert_int_equal(swap(&t), 0);
    snprintf(name, sizeof(name), "%s.%llu", kind, (unsigned long long)image(&t.w, "a").id);
    assert_true(state_setting_by_name(t.w.state, name, &setting));
    world_close(&t.w);
}

static void damage_is_still_told_after_a_move(void **arg)
{
    (void)arg;
    expect_told_after_a_move("lost");
    expect_told_after_a_move("differs");
}

/* A second run was slower: the next conversion would take its snapshot for a user's. */
static void a_late_snapshot_of_a_conversion_is_not_taken(void **arg)
{
    struct story t;

    (void)arg;
    story_open(&t);
    assert_int_equal(begin(&t.w, CONVERT_SNAPSHOT_PREFIX "1", "a"), 0);
    const uint64_t attempt = t.w.result.id;
    assert_int_equal(
        tell(&t, (struct meta_command){.kind = META_CONVERT_END, .convert_end = {.cancel = true}}),
        0);
    assert_int_equal(end(&t.w, CONVERT_SNAPSHOT_PREFIX "1", attempt, false), -EINVAL);
    assert_int_equal(end(&t.w, CONVERT_SNAPSHOT_PREFIX "1", attempt, true), 0);
    assert_int_equal(begin(&t.w, CONVERT_SNAPSHOT_PREFIX "2", "a"), -EINVAL);
    assert_int_equal(state_count(t.w.state, META_TABLE_SNAPSHOT), 0);
    take(&t.w, CONVERT_SNAPSHOT_PREFIX "mine", "a");
    world_close(&t.w);
}

static void an_image_whose_writer_may_have_a_cache_is_not_frozen(void **arg)
{
    struct story t;

    (void)arg;
    story_open(&t);
    set(&t, META_IMAGE_WRITES_BACK, 0);
    assert_int_equal(tell(&t, (struct meta_command){.kind = META_CLIENT_ADD,
                                                    .client_add = {.node = 1, .join_id = {9}}}),
                     0);
    assert_int_equal(
        tell(&t, (struct meta_command){.kind = META_IMAGE_PEN,
                                       .image_pen = {.epoch = 1, .client = t.w.result.id}}),
        0);
    assert_int_equal(freeze(&t), -EBUSY);
    assert_int_equal(
        tell(&t, (struct meta_command){.kind = META_IMAGE_FENCE, .image_fence = {.epoch = 2}}), 0);
    assert_int_equal(freeze(&t), 0);
    world_close(&t.w);
}

static void an_image_that_was_deleted_while_frozen_comes_back_writable(void **arg)
{
    struct story t;

    (void)arg;
    story_open(&t);
    assert_int_equal(freeze(&t), 0);
    aim(&t);
    assert_int_equal(command(&t.w, META_IMAGE_TRASH, 0, "a"), 0);
    struct map_note n;
    state_note_get(t.w.state, t.id, &n);
    assert_int_equal(n.frozen, 0);
    assert_int_equal(command(&t.w, META_IMAGE_RESTORE, t.id, "a"), 0);
    assert_false(image(&t.w, "a").read_only);
    assert_int_equal(swap(&t), -ESTALE);
    world_close(&t.w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_image_that_was_writable_for_a_moment_is_not_switched),
        cmocka_unit_test(a_switch_stamps_the_layers_of_the_copy),
        cmocka_unit_test(what_would_be_lost_at_the_end_is_refused),
        cmocka_unit_test(teams_that_are_set_during_a_conversion_are_kept),
        cmocka_unit_test(no_snapshot_is_left_behind),
        cmocka_unit_test(a_copy_that_has_lost_a_disk_is_made_anew),
        cmocka_unit_test(a_volume_moves_in_a_later_epoch_and_not_after_a_thaw),
        cmocka_unit_test(only_the_last_run_is_believed),
        cmocka_unit_test(a_copy_goes_back_when_a_snapshot_that_it_needs_is_deleted),
        cmocka_unit_test(a_conversion_that_is_given_up_leaves_nothing),
        cmocka_unit_test(a_copy_goes_with_its_image),
        cmocka_unit_test(damage_is_still_told_after_a_move),
        cmocka_unit_test(a_late_snapshot_of_a_conversion_is_not_taken),
        cmocka_unit_test(an_image_whose_writer_may_have_a_cache_is_not_frozen),
        cmocka_unit_test(an_image_that_was_deleted_while_frozen_comes_back_writable),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
