/* What the state does when data is lost: for images that are being filled, and for mutes. */

#include "tests/unit/meta/meta_state_world.h"

#include "meta/copy.h"
#include "meta/level_replay.h"
#include "meta/loss.h"
#include "meta/loss_command.h"

static void set(struct world *w, const char *name, const char *value)
{
    const struct meta_command c = {
        .kind = META_SETTING_SET,
        .setting_set = {.name = name, .value = value, .until_ms = INT64_MAX}};

    assert_int_equal(apply(w, &c)->code, 0);
}

static bool is_set(struct world *w, const char *name)
{
    struct map_setting t;

    return state_setting_by_name(w->state, name, &t);
}

static void create_image(struct world *w, const char *name)
{
    const struct meta_command c = {.kind = META_IMAGE_CREATE,
                                   .image_create = {.name = name, .pool = 1, .size = 1 << 20}};
    const struct meta_result *r = apply(w, &c);

    assert_int_equal(r->code, 0);
}

static void a_mute_ends_with_the_next_loss(void **state)
{
    struct world w;

    (void)state;
    world_with_pg(&w);
    w.state->cluster.feature_level = META_LEVEL_JOBS - 1;
    set(&w, "lost.7", "on n1");
    set(&w, "mute.WRITES_LOST", "1");
    set(&w, "lost.7", "on n1");
    assert_true(is_set(&w, "mute.WRITES_LOST")); /* as on nodes of release 0.3 */
    w.state->cluster.feature_level = META_LEVEL_JOBS;
    set(&w, "lost.7", "on n1");
    assert_false(is_set(&w, "mute.WRITES_LOST"));
    world_close(&w);
}

static bool expulsion_taints_an_image(uint32_t level, bool is_in_doubt)
{
    struct world w;

    world_with_pg(&w);
    create_image(&w, "begun.unready.1");
    set(&w, "copy/begun", "1 3 0 3 0 0 1 ");
    create_image(&w, "queued.unready.2");
    set(&w, "copy/queued", "2 3 0 0 3 0 0 ");
    const struct map_pg pg = pg_now(&w);
    const uint32_t member = pg.primary == 1 ? 2 : 1;
    struct loss_command_memory memory;
    const struct meta_command report = loss_command_doubt(
        &(struct map){.level = level}, &(struct map_doubt){pg.id, pg.epoch, 1}, &memory);
    assert_int_equal(osd_down(&w, member, osd_now(&w, member).incarnation, true), 0);
    const struct meta_pg_change expel = change_of(&w, META_PG_EXPEL, 1, member, 0, 0);
    w.state->cluster.feature_level = level;
    if (is_in_doubt)
        assert_int_equal(apply(&w, &report)->code, 0);
    assert_int_equal(send_change(&w, &expel), 1);
    w.state->cluster.feature_level = META_LEVEL_LAST;

    struct map *m = map_now(&w);
    const bool is_tainted = pool_loss_count(m, 1) == 1;
    struct copy_order order;
    assert_true(copy_order_find(m, "begun", &order) && order.has_lost_data == is_tainted);
    assert_true(copy_order_find(m, "queued", &order) && !order.has_lost_data);
    map_free(m);
    world_close(&w);
    return is_tainted;
}

static void an_accepted_loss_concerns_the_copies_that_have_begun(void **state)
{
    (void)state;
    assert_true(expulsion_taints_an_image(META_LEVEL_LAST, true));
    assert_false(expulsion_taints_an_image(META_LEVEL_LAST, false));
    assert_true(expulsion_taints_an_image(META_LEVEL_JOBS, true));
    assert_false(expulsion_taints_an_image(META_LEVEL_JOBS, false));
    assert_false(expulsion_taints_an_image(META_LEVEL_JOBS - 1, true));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_mute_ends_with_the_next_loss),
        cmocka_unit_test(an_accepted_loss_concerns_the_copies_that_have_begun),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
