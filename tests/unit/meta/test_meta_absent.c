/* When merges and flattens wait for an absent disk (L10), and what its inheritance damages (L11). */

#include "tests/unit/meta/meta_state_world.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/layer.h"
#include "meta/map/map_absent.h"

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

static struct world w;

static uint64_t run(struct meta_command c)
{
    assert_int_equal(apply(&w, &c)->code, 0);
    return w.result.id;
}

/* One PG with three replicas on OSDs 1 to 3, of which 1 leads and one is enough. */
static int setup(void **state)
{
    struct map_pool pool;

    (void)state;
    world_with_pg(&w);
    assert_true(state_pool_get(w.state, 1, &pool));
    run((struct meta_command){
        .kind = META_POOL_SET,
        .pool_set = {.pool = 1, .min_size = 1, .domain = pool.domain, .class = "", .tags = ""}});
    if (pg_now(&w).primary != 1) {
        const struct meta_pg_change c = change_of(&w, META_PG_SWITCH, 1, 1, 0, 0);
        assert_int_equal(send_change(&w, &c), 1);
    }
    assert_int_equal(activate_all(&w), 1);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    world_close(&w);
    return 0;
}

static void change(enum meta_pg_change_kind kind, uint8_t count, uint32_t a, uint32_t b)
{
    struct meta_pg_change c = change_of(&w, kind, count, a, b, 0);

    c.osd_incarnation = osd_now(&w, a).incarnation;
    c.version = (uint64_t)c.epoch << 32 | 1;
    assert_int_equal(send_change(&w, &c), 1);
}

/* OSD 3 fails first, and then 2. */
static void leave(uint32_t osd)
{
    assert_int_equal(osd_down(&w, osd, osd_now(&w, osd).incarnation, true), 0);
    change(META_PG_SHRINK, (uint8_t)(osd - 1), 1, osd == 3 ? 2 : 0);
}

static void lose(uint32_t osd)
{
    osd_down(&w, osd, osd_now(&w, osd).incarnation, true);
    run((struct meta_command){.kind = META_OSD_REMOVE,
                              .osd_remove = {.osd = osd, .is_lost = true, .may_lose_data = true}});
}

static uint32_t awaited(void)
{
    struct map *m = map_now(&w);
    const uint32_t osd = map_pool_awaited(m, 1);

    map_free(m);
    return osd;
}

static struct map_image image(const char *name)
{
    struct map_image i;

    assert_true(state_image_by_name(w.state, name, &i));
    return i;
}

static struct map_layer head_of(const char *name)
{
    struct map_layer l;

    assert_true(state_layer_get(w.state, image(name).head, &l));
    return l;
}

static uint32_t take(const char *name)
{
    struct map_snapshot t;
    const uint64_t attempt = run((struct meta_command){
        .kind = META_SNAPSHOT_BEGIN, .snapshot_begin = {.name = "s", .images = name}});

    run((struct meta_command){.kind = META_SNAPSHOT_END,
                              .snapshot_end = {.name = "s", .attempt = attempt}});
    assert_true(state_snapshot_by_name(w.state, image(name).id, "s", &t));
    return t.id;
}

static uint32_t create_with_snapshot(const char *name)
{
    run((struct meta_command){.kind = META_IMAGE_CREATE,
                              .image_create = {.name = name, .size = 1 << 20, .pool = 1}});
    return take(name);
}

static uint64_t departures(void)
{
    struct map_pool pool;

    assert_true(state_pool_get(w.state, 1, &pool));
    return pool.departures;
}

static int advance(const char *name, enum meta_merge_finding finding, uint64_t asked)
{
    const struct map_layer l = head_of(name);
    const struct meta_merge_step step = {l.id, l.parent, finding};

    return apply(&w, &(struct meta_command){.kind = META_LAYERS_ADVANCE,
                                            .layers_advance = {&step, 1, 1, asked}})
        ->code;
}

static void begin_merge(const char *name, uint32_t snapshot)
{
    run((struct meta_command){.kind = META_SNAPSHOT_DELETE,
                              .snapshot_delete = {.snapshot = snapshot}});
    assert_int_equal(advance(name, META_MERGE_LOWER_USED, departures()), 0);
}

static void create_and_merge(const char *name)
{
    begin_merge(name, create_with_snapshot(name));
    assert_int_equal(advance(name, META_MERGE_UPPER_EMPTY, departures()), 0);
    assert_int_equal(image(name).head, 0);
}

static int flatten(const char *name)
{
    return apply(&w, &(struct meta_command){.kind = META_IMAGE_FLATTEN,
                                            .image_flatten = {.image = image(name).id}})
        ->code;
}

static void clone_of(uint32_t snapshot, const char *name)
{
    run((struct meta_command){.kind = META_IMAGE_CLONE,
                              .image_clone = {.snapshot = snapshot, .name = name}});
}

static bool is_damaged(const char *name)
{
    struct map *m = map_now(&w);
    const struct map_image i = image(name);
    const uint64_t head = store_layer(i.root, i.head), layer = map_layer_damaged_below(m, head);

    assert_int_not_equal(layer, head);
    map_free(m);
    return layer != 0 && pg_now(&w).is_damaged;
}

/* How many layers the loss of the OSDs up to this one would damage. */
static uint32_t count_at_risk(uint32_t last)
{
    struct map *m = map_now(&w);
    bool is_lost[4];
    uint32_t count;

    for (uint32_t i = 0; i < m->osds_count; i++)
        is_lost[i] = m->osds[i].id <= last;
    free(map_layers_at_risk(m, is_lost, &count));
    map_free(m);
    return count;
}

/* ---- The wait ---- */

static void jobs_wait_from_the_last_replica_until_another_has_caught_up(void **state)
{
    (void)state;
    leave(3);
    assert_int_equal(awaited(), 0);
    leave(2);
    assert_int_equal(awaited(), 2);
    change(META_PG_FORGET_STALE, 1, 2, 0);
    assert_int_equal(awaited(), 2);
    assert_int_equal(osd_up(&w, 2, 2, 2), 0);
    assert_int_equal(awaited(), 2);
    change(META_PG_GROW, 1, 2, 0);
    assert_int_equal(awaited(), 0);
}

static void the_wait_ends_with_a_shortage_or_the_removal_of_the_disks(void **state)
{
    (void)state;
    leave(3);
    leave(2);
    run((struct meta_command){.kind = META_POOL_SHORTAGE, .pool_shortage = {1, true}});
    assert_int_equal(awaited(), 0);
    run((struct meta_command){.kind = META_POOL_SHORTAGE, .pool_shortage = {1, false}});
    lose(2);
    assert_int_equal(awaited(), 3);
    lose(3);
    assert_int_equal(awaited(), 0);
}

/* OSDs 1 to `members` are in S, and the others are down. Each failure domain has `per_domain` of them. */
static bool pool_waits(uint32_t data_shards, uint8_t count, uint8_t members, uint32_t per_domain,
                       uint32_t level)
{
    static struct map_node nodes[6];
    static struct map_osd osds[6];
    struct map_pool pool = {.id = 1, .replicas = count, .data_shards = data_shards};
    struct map_pg g = {.id = PG, .set_count = members, .holders_count = data_shards ? count : 0};
    const struct map m = {.level = level,
                          .nodes = nodes,
                          .nodes_count = count,
                          .osds = osds,
                          .osds_count = count,
                          .pools = &pool,
                          .pools_count = 1};

    for (uint32_t i = 0; i < count; i++) {
        nodes[i] = (struct map_node){.id = i + 1, .location = {(char)('a' + i / per_domain)}};
        osds[i] = (struct map_osd){.id = i + 1, .node = i + 1, .up = i < members};
        g.set[i] = g.holders[i] = i + 1;
        if (i >= members)
            g.stale[g.stale_count++] = (struct map_stale){i + 1, 1};
    }
    return map_pg_awaited(&m, &g) != 0;
}

static void a_fault_is_the_loss_of_a_failure_domain(void **state)
{
    (void)state;
    assert_true(pool_waits(0, 2, 1, 1, META_LEVEL_ABSENT));
    assert_false(pool_waits(0, 2, 1, 1, META_LEVEL_ABSENT - 1));
    assert_false(pool_waits(0, 1, 1, 1, META_LEVEL_ABSENT));
    assert_false(pool_waits(0, 4, 3, 2, META_LEVEL_ABSENT));
    assert_true(pool_waits(0, 4, 2, 2, META_LEVEL_ABSENT));
    assert_false(pool_waits(2, 3, 3, 1, META_LEVEL_ABSENT));
    assert_true(pool_waits(2, 3, 2, 1, META_LEVEL_ABSENT));
    assert_false(pool_waits(4, 6, 5, 1, META_LEVEL_ABSENT));
    assert_true(pool_waits(4, 6, 5, 2, META_LEVEL_ABSENT));
    assert_true(pool_waits(4, 6, 4, 1, META_LEVEL_ABSENT));
}

static void a_finding_is_void_after_a_departure_or_an_inheritance(void **state)
{
    (void)state;
    begin_merge("vm", create_with_snapshot("vm"));
    uint64_t asked = departures();
    leave(3);
    assert_int_equal(advance("vm", META_MERGE_UPPER_EMPTY, asked), -ESTALE);
    leave(2);
    asked = departures();
    lose(1);
    assert_int_equal(advance("vm", META_MERGE_UPPER_EMPTY, asked), -ESTALE);
    assert_true(head_of("vm").folds);
    assert_false(is_damaged("vm"));
}

/* ---- Damage ---- */

static void an_heir_lacks_only_what_was_filled_after_it_left(void **state)
{
    (void)state;
    create_and_merge("early");
    clone_of(create_with_snapshot("template"), "clone");
    leave(3);
    create_and_merge("late");
    assert_int_equal(flatten("clone"), 0);
    assert_int_equal(advance("clone", META_MERGE_FLATTENED, departures()), 0);
    assert_int_equal(count_at_risk(1), 0);
    assert_int_equal(count_at_risk(2), 2);
    leave(2);
    assert_int_equal(count_at_risk(1), 0);
    lose(1);
    assert_false(is_damaged("late") || is_damaged("clone"));
    assert_int_equal(osd_up(&w, 3, 3, 2), 0);
    assert_int_equal(count_at_risk(2), 2);
    lose(2);
    assert_int_equal(pg_now(&w).set[0], 3);
    assert_true(is_damaged("late") && is_damaged("clone"));
    assert_false(is_damaged("early") || is_damaged("template"));
}

static void a_disk_that_has_caught_up_lacks_nothing(void **state)
{
    (void)state;
    leave(3);
    create_and_merge("vm");
    assert_int_equal(osd_up(&w, 3, 3, 2), 0);
    change(META_PG_GROW, 1, 3, 0);
    leave(3);
    lose(2);
    lose(1);
    assert_int_equal(pg_now(&w).set[0], 3);
    assert_false(is_damaged("vm"));
}

static void a_damaged_layer_is_neither_merged_nor_flattened_from(void **state)
{
    (void)state;
    leave(3);
    create_and_merge("merging");
    begin_merge("merging", take("merging"));
    create_and_merge("template");
    clone_of(take("template"), "clone");
    assert_int_equal(flatten("clone"), 0);
    create_and_merge("idle");
    lose(2);
    lose(1);
    assert_true(is_damaged("merging") && is_damaged("clone") && is_damaged("idle"));
    assert_false(head_of("merging").folds || head_of("idle").folds);
    assert_int_equal(head_of("clone").flattens, 0);
    assert_int_equal(flatten("clone"), -EINVAL);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(jobs_wait_from_the_last_replica_until_another_has_caught_up),
        TEST(the_wait_ends_with_a_shortage_or_the_removal_of_the_disks),
        cmocka_unit_test(a_fault_is_the_loss_of_a_failure_domain),
        TEST(a_finding_is_void_after_a_departure_or_an_inheritance),
        TEST(an_heir_lacks_only_what_was_filled_after_it_left),
        TEST(a_disk_that_has_caught_up_lacks_nothing),
        TEST(a_damaged_layer_is_neither_merged_nor_flattened_from),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
