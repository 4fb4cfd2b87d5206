/* Pools that get more PGs: what the state does, which pools the leader chooses, where objects are. */

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/check.h"
#include "meta/command_codec.h"
#include "meta/leader/doubling.h"
#include "meta/level.h"
#include "meta/state/state_internal.h"

enum { PGS = 3, POOL = 1 };

struct world {
    struct meta_state *state;
    struct meta_result result; /* of the last command */
    uint64_t index;
};

static void on_applied(void *arg, const uint8_t request_id[16], const struct meta_result *result)
{
    struct world *w = arg;
    (void)request_id;
    w->result = *result;
}

static void on_fatal(void *arg, const char *what, int error)
{
    (void)arg;
    fail_msg("%s: %d", what, error);
}

static int apply(struct world *w, const struct meta_command *c)
{
    static uint8_t buf[64 << 10];
    struct pack p;

    pack_init(&p, buf, sizeof(buf));
    meta_entry_begin(&p);
    meta_command_encode(&p, c);
    meta_entry_end(&p, 1);
    assert_false(p.failed);
    meta_state_apply(w->state, ++w->index, (struct slice){p.base, p.len});
    return w->result.code;
}

static struct map_pool pool_get(struct world *w)
{
    struct map_pool p;
    assert_true(state_pool_get(w->state, POOL, &p));
    return p;
}

static struct map_pg pg_get(struct world *w, uint32_t n)
{
    struct map_pg g;
    assert_true(state_pg_get(w->state, (uint64_t)POOL << 32 | n, &g));
    return g;
}

static void pg_activate(struct world *w, uint32_t n)
{
    struct map_pg g = pg_get(w, n);
    struct meta_pg_change c = {.kind = META_PG_ACTIVATE,
                               .pg = g.id,
                               .epoch = g.epoch,
                               .primary = g.primary,
                               .primary_incarnation = 1,
                               .set_count = g.set_count};
    struct meta_command command = {.kind = META_PG_CHANGE,
                                   .pg_changes = {.changes_count = 1, .changes = &c}};

    memcpy(c.set, g.set, sizeof(c.set));
    assert_int_equal(apply(w, &command), 0);
    assert_true(pg_get(w, n).active);
}

/* Two OSDs, and a pool that has its copies on both. */
static void world_open_with(struct world *w, uint32_t pgs)
{
    struct meta_state_env env = {on_applied, on_fatal, w, 0};
    struct meta_command c = {.kind = META_CLUSTER_INIT,
                             .cluster_init = {.uuid = {7}, .default_replicas = 7}};
    struct meta_command raise = {.kind = META_LEVEL_RAISE,
                                 .level_raise = {.level = META_LEVEL_LAST}};

    memset(w, 0, sizeof(*w));
    assert_int_equal(meta_state_open(&env, &w->state), 0);
    assert_int_equal(apply(w, &c), 0);
    assert_int_equal(apply(w, &raise), 0);
    for (uint8_t i = 1; i <= 2; i++) {
        char name[2] = {(char)('a' + i - 1), '\0'};
        c = (struct meta_command){.kind = META_NODE_ADD,
                                  .node_add = {.name = name, .join_id = {i}}};
        assert_int_equal(apply(w, &c), 0);
        c = (struct meta_command){
            .kind = META_NODE_SET,
            .node_set = {.node = i, .incarnation = 1, .join_id = {i}, .location = ""}};
        assert_int_equal(apply(w, &c), 0);
        c = (struct meta_command){.kind = META_OSD_ADD,
                                  .osd_add = {.node = i, .store_uuid = {i}, .size = 10ULL << 30}};
        assert_int_equal(apply(w, &c), 0);
        c = (struct meta_command){
            .kind = META_OSD_UP,
            .osd_up = {.osd = i, .node = i, .incarnation = 1, .size = 10ULL << 30}};
        assert_int_equal(apply(w, &c), 0);
    }
    c = (struct meta_command){
        .kind = META_POOL_CREATE,
        .pool_create = {
            .name = "p", .replicas = 2, .min_size = 1, .pg_count = pgs, .object_size = 131072}};
    assert_int_equal(apply(w, &c), 0);
    for (uint32_t i = 0; i < pgs; i++)
        pg_activate(w, i);
}

static void world_open(struct world *w)
{
    world_open_with(w, PGS);
}

static int pool_set(struct world *w, uint32_t pg_count)
{
    struct meta_command c = {
        .kind = META_POOL_SET,
        .pool_set = {.pool = POOL, .replicas = 2, .min_size = 1, .pg_count = pg_count}};
    return apply(w, &c);
}

static int pool_split(struct world *w, uint32_t pg_count)
{
    struct meta_command c = {.kind = META_POOL_SPLIT,
                             .pool_split = {.pool = POOL, .pg_count = pg_count}};
    return apply(w, &c);
}

static void the_number_can_only_be_doubled(void **unused)
{
    struct world w;
    (void)unused;

    world_open(&w);
    assert_int_equal(pool_set(&w, 4), -EINVAL);
    assert_non_null(strstr(w.result.message, "can only be doubled, to 6"));
    assert_int_equal(pool_set(&w, 12), -EINVAL);
    assert_int_equal(pool_set(&w, 2), -EINVAL);
    assert_int_equal(pool_set(&w, 3), 0);
    assert_int_equal(pool_set(&w, 0), 0);
    assert_int_equal(pool_get(&w).pg_turn, 0);
    assert_int_equal(pool_set(&w, 6), 0);
    assert_int_equal(pool_get(&w).pg_count, 3); /* it is yet to get them */
    assert_int_equal(pool_get(&w).pg_turn, 6);
    assert_int_equal(pool_set(&w, 12), -EINVAL);
    assert_non_null(strstr(w.result.message, "getting more"));
    assert_int_equal(pool_set(&w, 3), -EINVAL);
    meta_state_close(w.state);
}

/* What another pool is still to get counts too, or the last one would never be done. */
static void a_doubling_begins_only_if_it_can_end(void **unused)
{
    struct map_pool other = {.id = 9,
                             .name = "other",
                             .replicas = 1,
                             .min_size = 1,
                             .pg_count = 40000,
                             .pg_turn = META_PGS_MAX - 2 * PGS + 1,
                             .object_size = 131072};
    struct meta_command create = {
        .kind = META_POOL_CREATE,
        .pool_create = {
            .name = "third", .replicas = 1, .min_size = 1, .pg_count = PGS, .object_size = 131072}};
    struct world w;
    (void)unused;

    world_open(&w);
    state_pool_put(w.state, &other);
    assert_int_equal(pool_set(&w, 2 * PGS), -ENOSPC);
    assert_int_equal(pool_split(&w, PGS), -ENOSPC);
    assert_int_equal(apply(&w, &create), -ENOSPC);
    assert_int_equal(pool_get(&w).pg_turn, 0);
    other.pg_turn--;
    state_pool_put(w.state, &other);
    assert_int_equal(pool_set(&w, 2 * PGS), 0);
    for (uint32_t i = PGS; i < 2 * PGS; i++)
        assert_int_equal(pool_split(&w, i), 0);
    meta_state_close(w.state);
}

static void a_pg_is_split_when_all_its_copies_are_there(void **unused)
{
    struct world w;
    (void)unused;

    world_open(&w);
    struct map_pg before = pg_get(&w, 0);
    assert_int_equal(pool_split(&w, 4), -ESTALE);
    assert_int_equal(pool_split(&w, 3), 0);
    struct map_pg old = pg_get(&w, 0), new = pg_get(&w, 3);
    assert_int_equal(pool_get(&w).pg_count, 4);
    assert_int_equal(old.epoch, before.epoch + 1); /* what is on its way comes too late */
    assert_int_equal(old.split, old.epoch);
    assert_false(old.active || new.active);
    new.id = old.id;
    assert_memory_equal(&old, &new, sizeof(old));

    assert_int_equal(pool_split(&w, 3), -ESTALE); /* the same once more */
    struct meta_osd_state down = {2, 1, true};
    struct meta_command c = {.kind = META_OSD_DOWN, .osd_down = {.osds_count = 1, .osds = &down}};
    assert_int_equal(apply(&w, &c), 0);
    assert_int_equal(pool_split(&w, 4), -EAGAIN);
    assert_int_equal(pool_get(&w).pg_count, 4);
    meta_state_close(w.state);
}

static void a_new_doubling_begins_with_the_first_pg(void **unused)
{
    struct world w;
    (void)unused;

    world_open(&w);
    for (uint32_t i = 3; i < 6; i++)
        assert_int_equal(pool_split(&w, i), 0);
    assert_int_equal(pool_get(&w).pg_turn, 6);
    assert_int_equal(pool_split(&w, 6), -EAGAIN); /* 1.0 does not serve yet */
    pg_activate(&w, 0);
    assert_int_equal(pool_split(&w, 6), 0);
    assert_int_equal(pool_get(&w).pg_turn, 12);
    assert_int_equal(pg_get(&w, 0).split, pg_get(&w, 6).split);
    meta_state_close(w.state);
}

static uint64_t row_of(const struct map_pg *g, uint32_t osd)
{
    for (uint32_t i = 0; i < g->stale_count; i++) {
        if (g->stale[i].osd == osd)
            return g->stale[i].version;
    }
    return 0;
}

/* The start of OSD 2 has dropped this version of PG 1.0. */
static struct meta_pg_change doubt_of_first(uint64_t version)
{
    return (struct meta_pg_change){.kind = META_PG_DOUBT,
                                   .pg = (uint64_t)POOL << 32,
                                   .set_count = 1,
                                   .set = {2},
                                   .osd_incarnation = 1,
                                   .version = version};
}

/* It is of before the split: nobody knows of which of the two. */
static void what_was_dropped_before_a_split_is_a_doubt_of_both(void **unused)
{
    struct world w;
    (void)unused;

    world_open(&w);
    uint64_t version = (uint64_t)pg_get(&w, 0).epoch << 32 | 9;
    assert_int_equal(pool_split(&w, 3), 0);
    struct meta_pg_change doubt = doubt_of_first(version);
    struct meta_command c = {.kind = META_PG_CHANGE,
                             .pg_changes = {.changes_count = 1, .changes = &doubt}};
    assert_int_equal(apply(&w, &c), 0);
    struct map_pg old = pg_get(&w, 0), new = pg_get(&w, 3), other = pg_get(&w, 1);
    assert_true(row_of(&old, 2) == version - 1);
    assert_true(row_of(&new, 2) == version - 1);
    assert_true(row_of(&other, 2) == 0);

    /* Of after the split it is known. */
    pg_activate(&w, 0);
    pg_activate(&w, 3);
    doubt.version = (uint64_t)pg_get(&w, 0).epoch << 32 | 2;
    assert_int_equal(apply(&w, &c), 0);
    old = pg_get(&w, 0);
    new = pg_get(&w, 3);
    assert_true(row_of(&old, 2) == doubt.version - 1);
    assert_true(row_of(&new, 2) == 0);
    meta_state_close(w.state);
}

/* 1.1 to 1.3 were never a part of 1.0, though their number could be halved to it. */
static void what_was_dropped_is_no_doubt_of_pgs_from_the_beginning(void **unused)
{
    struct world w;
    (void)unused;

    world_open_with(&w, 4);
    uint64_t version = (uint64_t)pg_get(&w, 0).epoch << 32 | 9;
    for (uint32_t i = 4; i < 8; i++)
        assert_int_equal(pool_split(&w, i), 0);
    struct meta_pg_change doubt = doubt_of_first(version);
    struct meta_command c = {.kind = META_PG_CHANGE,
                             .pg_changes = {.changes_count = 1, .changes = &doubt}};
    assert_int_equal(apply(&w, &c), 0);
    for (uint32_t i = 0; i < 8; i++) {
        struct map_pg g = pg_get(&w, i);
        assert_true(row_of(&g, 2) == (i % 4 == 0 ? version - 1 : 0));
    }
    meta_state_close(w.state);
}

/* ---- Where objects are ---- */

static void an_object_stays_or_goes_to_the_one_that_was_split_off(void **unused)
{
    struct map_image disk = {.id = 5, .root = 5}, volume = {.id = 9, .root = 9, .volume = 1};
    struct map_pool p = {.id = 1, .pg_count = 3, .pg_first = 3};
    (void)unused;

    for (uint32_t i = 0; i < 4 * 3 * 4; i++) {
        struct map_pool next = p;
        uint32_t moved = 0;
        next.pg_turn = p.pg_count == map_pool_turn(&p) ? 2 * p.pg_count : p.pg_turn;
        next.pg_count++;
        for (uint64_t k = 0; k < 2000; k++) {
            const struct map_image *image = k % 2 == 0 ? &disk : &volume;
            uint64_t object = (k % 50) << META_FILE_SHIFT | k / 50;
            uint32_t was = (uint32_t)map_pg_of(&p, image, object);
            uint32_t is = (uint32_t)map_pg_of(&next, image, object);
            uint32_t number = p.pg_count, turn = next.pg_turn;
            assert_true(is < next.pg_count);
            assert_true(is == was || is == p.pg_count);
            assert_true(map_pg_parent(&next, &number, &turn));
            assert_true(is == was || was == number);
            moved += is != was;
        }
        assert_true(moved > 0 || i > 12);
        p = next;
    }
}

/* ---- Which pools ---- */

static void make_map(struct map *m, struct map_osd *osds, uint32_t count, uint64_t size)
{
    static struct map_node node = {.id = 1};

    for (uint32_t i = 0; i < count; i++)
        osds[i] = (struct map_osd){.id = i + 1, .node = 1, .up = true, .size = size, .weight = 100};
    m->nodes = &node;
    m->nodes_count = 1;
    m->osds = osds;
    m->osds_count = count;
}

static void a_pool_with_few_pgs_for_its_disks_doubles_them(void **unused)
{
    static struct map_osd osds[200];
    struct map_pool p = {.id = 1, .replicas = 3, .pg_count = 64};
    struct map m = {.level = META_LEVEL_LAST, .pools = &p, .pools_count = 1};
    struct setting_values limited = {.is_set = 1ull << SETTING_POOL_GROUPS_MAX,
                                     .of = {[SETTING_POOL_GROUPS_MAX] = 8192}};
    (void)unused;

    make_map(&m, osds, 12, 1ull << 40);
    assert_null(doubling_wanted(&m));
    make_map(&m, osds, 13, 1ull << 40);
    assert_ptr_equal(doubling_wanted(&m), &p);
    p.pg_count = p.pg_turn = 128;
    assert_null(doubling_wanted(&m)); /* once is enough */
    p.pg_turn = 0;
    p.pg_count = 32;
    assert_null(doubling_wanted(&m)); /* somebody wanted it so */
    p.pg_count = 64;

    make_map(&m, osds, 3, 16ull << 40);
    assert_null(doubling_wanted(&m));
    make_map(&m, osds, 3, 20ull << 40);
    assert_ptr_equal(doubling_wanted(&m), &p);
    make_map(&m, osds, 3, 400ull << 40);
    p.pg_count = 256;
    assert_null(doubling_wanted(&m)); /* each disk would have too many */
    make_map(&m, osds, 200, 400ull << 40);
    p.pg_count = 8192;
    assert_ptr_equal(doubling_wanted(&m), &p);
    m.config = limited;
    assert_null(doubling_wanted(&m));
    p.pg_count = 4096;
    assert_ptr_equal(doubling_wanted(&m), &p);
    m.config.of[SETTING_POOL_GROUPS_MAX] = 0; /* off */
    assert_null(doubling_wanted(&m));
}

static void pools_on_other_disks_keep_none_from_doubling(void **unused)
{
    static struct map_osd osds[200];
    struct map_pool pools[2] = {{.id = 1, .replicas = 3, .pg_count = 64, .class = "ssd"},
                                {.id = 2, .replicas = 3, .pg_count = 8192, .class = "hdd"}};
    struct map m = {.level = META_LEVEL_LAST, .pools = pools, .pools_count = 2};
    (void)unused;

    make_map(&m, osds, COUNT_OF(osds), 1ull << 40);
    for (uint32_t i = 0; i < COUNT_OF(osds); i++)
        memcpy(osds[i].class, i < 20 ? "ssd" : "hdd", sizeof("ssd"));
    assert_ptr_equal(doubling_wanted(&m), &pools[0]);
    memcpy(pools[1].class, "ssd", sizeof("ssd"));
    assert_null(doubling_wanted(&m));
}

static void no_pool_wants_more_pgs_than_there_may_be(void **unused)
{
    static struct map_osd osds[3000];
    struct map_pool pools[2] = {{.id = 1, .replicas = 1, .pg_count = 64},
                                {.id = 2, .replicas = 1, .pg_count = META_PGS_MAX - 127}};
    struct map m = {.level = META_LEVEL_LAST, .pools = pools, .pools_count = 2};
    (void)unused;

    make_map(&m, osds, COUNT_OF(osds), 1ull << 40);
    assert_null(doubling_wanted(&m));
    pools[1].pg_count--;
    assert_ptr_equal(doubling_wanted(&m), &pools[0]);
}

static void one_pool_doubles_at_a_time(void **unused)
{
    static struct map_osd osds[10];
    struct map_pool pools[2] = {{.id = 1, .replicas = 1, .pg_count = 64},
                                {.id = 2, .replicas = 1, .pg_count = 100, .pg_turn = 128}};
    struct map m = {.level = META_LEVEL_LAST, .pools = pools, .pools_count = 2};
    (void)unused;

    make_map(&m, osds, COUNT_OF(osds), 1ull << 30);
    assert_null(doubling_wanted(&m));
    pools[1].pg_count = 128;
    assert_ptr_equal(doubling_wanted(&m), &pools[0]);
}

static void the_next_one_is_split_when_the_last_two_serve(void **unused)
{
    static struct map_osd osds[3];
    struct map_pool p = {.id = 1, .replicas = 1, .pg_count = 5, .pg_turn = 8};
    struct map_pg pgs[5];
    struct map m = {.pools = &p, .pools_count = 1, .pgs = pgs, .pgs_count = 5};
    (void)unused;

    make_map(&m, osds, 1, 1ull << 40);
    for (uint32_t i = 0; i < 5; i++)
        pgs[i] = (struct map_pg){.id = 1ull << 32 | i, .active = true, .set_count = 1, .set = {1}};
    assert_ptr_equal(doubling_next(&m), &p);
    for (uint32_t i = 0; i < 5; i++) {
        pgs[i].active = false; /* 1.0 and 1.4 were one; 1.1 is next */
        assert_ptr_equal(doubling_next(&m), i == 2 || i == 3 ? &p : NULL);
        pgs[i].active = true;
    }
    osds[0].up = false;
    assert_null(doubling_next(&m));
    osds[0].up = true;
    p.pg_turn = 0;
    assert_null(doubling_next(&m));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_number_can_only_be_doubled),
        cmocka_unit_test(a_doubling_begins_only_if_it_can_end),
        cmocka_unit_test(a_pg_is_split_when_all_its_copies_are_there),
        cmocka_unit_test(a_new_doubling_begins_with_the_first_pg),
        cmocka_unit_test(what_was_dropped_before_a_split_is_a_doubt_of_both),
        cmocka_unit_test(what_was_dropped_is_no_doubt_of_pgs_from_the_beginning),
        cmocka_unit_test(an_object_stays_or_goes_to_the_one_that_was_split_off),
        cmocka_unit_test(a_pool_with_few_pgs_for_its_disks_doubles_them),
        cmocka_unit_test(no_pool_wants_more_pgs_than_there_may_be),
        cmocka_unit_test(one_pool_doubles_at_a_time),
        cmocka_unit_test(pools_on_other_disks_keep_none_from_doubling),
        cmocka_unit_test(the_next_one_is_split_when_the_last_two_serve),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
