/* Erasure-coded pools in the state: which there may be, and who has which position (E2, E12). */

#include "tests/unit/meta/meta_state_world.h"

#include "meta/loss_command.h"

static int create_coded(struct world *w, uint32_t k, uint32_t n, uint32_t min_size)
{
    struct meta_command c = {.kind = META_POOL_CREATE,
                             .pool_create = {.name = "coded",
                                             .data_shards = k,
                                             .replicas = n,
                                             .min_size = min_size,
                                             .pg_count = 1,
                                             .object_size = 256 << 10}};
    return apply(w, &c)->code;
}

/* Nodes with OSDs 1 to 4, of which the last one is not up. */
static void world_with_osds(struct world *w)
{
    static const char *const names[] = {"a", "b", "c", "d"};

    world_open(w);
    init(w, 7);
    for (uint32_t i = 0; i < COUNT_OF(names); i++) {
        add_osd(w, add_node(w, names[i]), (uint8_t)(i + 1));
        if (i < 3)
            assert_int_equal(osd_up(w, i + 1, i + 1, 1), 0);
    }
}

/* One active PG of the code 2+1 on OSDs 1 to 3. Returns a member that does not lead it. */
static uint32_t world_with_coded_pg(struct world *w)
{
    world_with_osds(w);
    assert_int_equal(create_coded(w, 2, 3, 2), 0);
    assert_int_equal(osd_up(w, 4, 4, 1), 0);
    assert_int_equal(activate_all(w), 1);
    return pg_now(w).primary % 3 + 1;
}

static uint32_t position_of(struct world *w, uint32_t osd)
{
    const struct map_pg g = pg_now(w);

    return map_pg_position(&g, osd);
}

static uint64_t grow(struct world *w, uint32_t osd, uint32_t position)
{
    struct meta_pg_change c = change_of(w, META_PG_GROW, 1, osd, 0, 0);

    c.osd_incarnation = 1;
    c.positions[c.positions_count++] = position;
    return send_change(w, &c);
}

static void shrink_by(struct world *w, uint32_t osd)
{
    struct meta_pg_change c = change_of(w, META_PG_SHRINK, 0, 0, 0, 0);

    for (uint32_t other = 1; other <= 3; other++) {
        if (other != osd)
            c.set[c.set_count++] = other;
    }
    c.version = (uint64_t)c.epoch << 32 | 1;
    assert_int_equal(send_change(w, &c), 1);
}

static void a_code_has_data_and_parity_and_a_min_size_that_can_read(void **unused)
{
    struct world w;
    (void)unused;

    world_with_osds(&w);
    assert_int_equal(create_coded(&w, 1, 3, 2), -EINVAL);
    assert_int_equal(create_coded(&w, 3, 3, 3), -EINVAL);
    assert_int_equal(create_coded(&w, 17, 18, 17), -EINVAL);
    assert_int_equal(create_coded(&w, 6, 11, 7), -EINVAL);
    assert_int_equal(create_coded(&w, 6, 10, 7), -ENODEV);
    assert_int_equal(create_coded(&w, 2, 3, 1), -EINVAL);
    assert_int_equal(create_coded(&w, 2, 3, 4), -EINVAL);
    assert_int_equal(create_coded(&w, 2, 4, 3), -ENODEV);
    assert_int_equal(create_coded(&w, 2, 3, 3), 0);
    assert_int_equal(pg_now(&w).holders_count, 3);
    world_close(&w);
}

static void who_takes_a_position_takes_the_place_of_its_holder(void **unused)
{
    struct world w;
    (void)unused;

    const uint32_t member = world_with_coded_pg(&w), position = position_of(&w, member);
    struct meta_pg_change without = change_of(&w, META_PG_GROW, 1, 4, 0, 0);
    without.osd_incarnation = 1;
    assert_int_equal(send_change(&w, &without), 0);
    assert_int_equal(grow(&w, 4, 3), 0);
    assert_int_equal(grow(&w, 4, position_of(&w, pg_now(&w).primary)), 0);
    assert_int_equal(grow(&w, 4, position), 1);
    const struct map_pg g = pg_now(&w);
    assert_int_equal(g.set_count, 3);
    assert_false(map_pg_has(&g, member));
    assert_int_equal(g.holders[position], 4);
    world_close(&w);
}

static void who_comes_back_has_the_position_that_it_had(void **unused)
{
    struct world w;
    (void)unused;

    const uint32_t member = world_with_coded_pg(&w), other = member % 3 + 1;
    shrink_by(&w, member);
    assert_int_equal(grow(&w, member, position_of(&w, other)), 0);
    assert_int_equal(grow(&w, member, position_of(&w, member)), 1);
    world_close(&w);
}

/* It would say of another position that the OSD has all of it, up to a version. */
static void a_row_goes_with_its_position(void **unused)
{
    struct world w;
    (void)unused;

    const uint32_t member = world_with_coded_pg(&w);
    shrink_by(&w, member);
    assert_int_equal(pg_now(&w).stale_count, 1);
    assert_int_equal(grow(&w, 4, position_of(&w, member)), 1);
    assert_int_equal(pg_now(&w).stale_count, 0);
    world_close(&w);
}

static void no_osd_is_given_up_without_which_k_shards_are_not_left(void **unused)
{
    struct world w;
    (void)unused;

    const uint32_t member = world_with_coded_pg(&w), other = member % 3 + 1;
    shrink_by(&w, member);
    assert_int_equal(osd_down(&w, other, 1, true), 0);
    struct meta_command c = {.kind = META_OSD_REMOVE,
                             .osd_remove = {.osd = other, .is_lost = true}};
    assert_int_equal(apply(&w, &c)->code, -ENODATA);
    assert_non_null(strstr(w.result.message, "too few shards of pool coded"));
    assert_null(strstr(w.result.message, "delete")); /* the shard that left is up */
    world_close(&w);
}

/* The other one may never come back, and this one may. */
static void a_member_that_is_down_does_not_count_as_a_shard_that_is_left(void **unused)
{
    struct world w;
    (void)unused;

    world_with_osds(&w);
    assert_int_equal(create_coded(&w, 2, 3, 3), 0);
    assert_int_equal(activate_all(&w), 1);
    assert_int_equal(osd_down(&w, 1, 1, true), 0);
    assert_int_equal(osd_down(&w, 2, 1, true), 0);
    assert_int_equal(pg_now(&w).set_count, 3);
    struct meta_command c = {.kind = META_OSD_REMOVE, .osd_remove = {.osd = 1, .is_lost = true}};
    assert_int_equal(apply(&w, &c)->code, -ENODATA);
    assert_int_equal(osd_up(&w, 2, 2, 2), 0);
    assert_int_equal(apply(&w, &c)->code, 0);
    world_close(&w);
}

/* Shards that had no domain to be in would never be made again. */
static void a_code_gets_no_wider_domains_than_it_finds_enough_of(void **unused)
{
    struct meta_command c = {.kind = META_POOL_CREATE,
                             .pool_create = {.name = "coded",
                                             .data_shards = 2,
                                             .replicas = 3,
                                             .min_size = 2,
                                             .domain = MAP_DOMAIN_OSD,
                                             .pg_count = 1,
                                             .object_size = 256 << 10}};
    struct world w;
    (void)unused;

    world_open(&w);
    init(&w, 7);
    const uint32_t node = add_node(&w, "a");
    for (uint8_t osd = 1; osd <= 3; osd++) {
        add_osd(&w, node, osd);
        assert_int_equal(osd_up(&w, osd, node, 1), 0);
    }
    assert_int_equal(apply(&w, &c)->code, 0);
    c = (struct meta_command){.kind = META_POOL_SET,
                              .pool_set = {.pool = (uint32_t)w.result.id,
                                           .replicas = 3,
                                           .min_size = 2,
                                           .domain = MAP_DOMAIN_HOST,
                                           .quota = META_QUOTA_KEPT}};
    assert_int_equal(apply(&w, &c)->code, -ENODEV);
    world_close(&w);
}

static void put_missed(struct world *w, const struct missed_record *was,
                       const struct missed_record *record)
{
    struct loss_command_memory memory;
    struct map *m = map_now(w);
    const struct meta_command c = loss_command_missed(m, was, record, &memory);

    assert_int_equal(apply(w, &c)->code, 0);
    map_free(m);
}

/* Returns the stamp. */
static uint64_t accept_missed(struct world *w)
{
    struct loss_command_memory memory;
    struct map *m = map_now(w);
    const struct meta_command c = loss_command_accept(m, 1, LOSS_OF_MISSED, &memory);
    const uint64_t stamp = m->revision;

    assert_int_equal(apply(w, &c)->code, 0);
    map_free(m);
    return stamp;
}

static void a_disk_that_may_hold_missed_objects_is_removed_only_with_consent(void **unused)
{
    struct world w;
    (void)unused;

    const uint32_t member = world_with_coded_pg(&w), other = member % 3 + 1;
    shrink_by(&w, member);
    assert_int_equal(osd_down(&w, member, 1, true), 0);
    const struct missed_record uncounted = {.id = missed_id(PG, other), .pg = PG, .osd = other};
    struct missed_record counted = uncounted;
    const struct meta_command c = {.kind = META_OSD_REMOVE,
                                   .osd_remove = {.osd = member, .is_lost = true}};
    put_missed(&w, NULL, &uncounted);
    counted.acceptance = accept_missed(&w);
    assert_int_equal(apply(&w, &c)->code, -ENOTRECOVERABLE);
    counted.objects = 1;
    put_missed(&w, &uncounted, &counted);
    assert_int_equal(apply(&w, &c)->code, -ENOTRECOVERABLE);
    accept_missed(&w);
    assert_int_equal(apply(&w, &c)->code, 0);
    world_close(&w);
}

static void of_k_members_only_one_that_is_down_is_expelled(void **unused)
{
    struct world w;
    (void)unused;

    shrink_by(&w, world_with_coded_pg(&w));
    struct meta_pg_change c = change_of(&w, META_PG_ROTATE, 0, 0, 0, 0);
    assert_int_equal(send_change(&w, &c), 1);
    const struct map_pg g = pg_now(&w);
    const uint32_t other = g.set[0] != g.primary ? g.set[0] : g.set[1];
    c = change_of(&w, META_PG_EXPEL, 1, other, 0, 0);
    assert_int_equal(send_change(&w, &c), 0);
    assert_int_equal(osd_down(&w, other, 1, true), 0);
    assert_int_equal(send_change(&w, &c), 1);
    assert_int_equal(position_of(&w, other), map_pg_position(&g, other));
    world_close(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_code_has_data_and_parity_and_a_min_size_that_can_read),
        cmocka_unit_test(who_takes_a_position_takes_the_place_of_its_holder),
        cmocka_unit_test(who_comes_back_has_the_position_that_it_had),
        cmocka_unit_test(a_row_goes_with_its_position),
        cmocka_unit_test(no_osd_is_given_up_without_which_k_shards_are_not_left),
        cmocka_unit_test(a_member_that_is_down_does_not_count_as_a_shard_that_is_left),
        cmocka_unit_test(a_code_gets_no_wider_domains_than_it_finds_enough_of),
        cmocka_unit_test(a_disk_that_may_hold_missed_objects_is_removed_only_with_consent),
        cmocka_unit_test(of_k_members_only_one_that_is_down_is_expelled),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
