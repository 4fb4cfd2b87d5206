/* How flattens and merges of layers are completed (client/flatten.c, merge.c). */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "client/internal.h"
#include "tests/unit/client/client_world.h"

enum { OTHER_IMAGE = WORLD_IMAGE + 1, OTHER_LAYER = 20, LAYER = 30, NODE = 2 };

/* Two layers are being flattened, each of an image in a pool of its own: this node leads only the first PG of the
 * second pool. */
struct fold_world {
    struct world w;
    struct map_pool pools[2];
    struct map_pg pgs[WORLD_PGS + 1];
    struct map_image images[2];
    struct map_layer layers[2];
};

static void fold_begin(struct fold_world *f)
{
    memset(f, 0, sizeof(*f));
    world_init(&f->w);
    f->w.client->config.node = NODE;
    f->pools[0] = f->pools[1] = f->w.pool;
    f->pools[1].id = 2;
    f->pools[1].pg_count = 1;
    memcpy(f->pgs, f->w.pgs, sizeof(f->w.pgs));
    f->pgs[WORLD_PGS] =
        (struct map_pg){.id = (uint64_t)2 << 32, .epoch = 5, .primary = NODE, .active = true};
    f->images[0] = f->images[1] = f->w.image;
    f->images[1].id = f->images[1].root = OTHER_IMAGE;
    f->images[1].pool = 2;
    f->layers[0] = (struct map_layer){
        .id = OTHER_LAYER, .root = OTHER_IMAGE, .pool = 2, .flattens = OTHER_IMAGE};
    f->layers[1] =
        (struct map_layer){.id = LAYER, .root = WORLD_IMAGE, .pool = 1, .flattens = WORLD_IMAGE};
    f->w.map.pools = f->pools;
    f->w.map.pools_count = 2;
    f->w.map.pgs = f->pgs;
    f->w.map.pgs_count = WORLD_PGS + 1;
    f->w.map.images = f->images;
    f->w.map.images_count = 2;
    f->w.map.image_last = OTHER_IMAGE;
    f->w.map.layers = f->layers;
    f->w.map.layers_count = 2;
    world_publish(&f->w);
}

/* The layer that an OSD is asked about; 0: nobody is asked. */
static uint32_t fold_is_asked(const struct fold_world *f)
{
    struct wire_osd_fence body;

    if (f->w.calls_count == 0)
        return 0;
    assert_int_equal(f->w.calls[0]->kind, WIRE_OSD_FENCE);
    wire_osd_fence_get(f->w.calls[0]->body.base, &body);
    return body.attempt;
}

static void a_layer_is_asked_about_again_beside_those_of_other_nodes(void **state)
{
    struct fold_world f;
    (void)state;

    fold_begin(&f);
    assert_int_equal(fold_is_asked(&f), OTHER_LAYER);
    world_pass(&f.w, 3001); /* nobody answers about either layer */
    assert_int_equal(fold_is_asked(&f), 0);
    world_pass(&f.w, 200);
    assert_int_equal(fold_is_asked(&f), OTHER_LAYER);
    world_deinit(&f.w);
}

/* To give a clone all its data may take hours, and there may be thousands of OSDs. */
static void what_takes_long_is_asked_about_less_often(void **state)
{
    struct fold_world f;
    uint32_t early = 0, late = 0;
    (void)state;

    fold_begin(&f);
    for (uint32_t ms = 0; ms < 3000; ms++) {
        for (; f.w.calls_count > 0; world_answer(&f.w, 0, 0, true))
            *(ms < 1000 ? &early : &late) += 1; /* "not yet" */
        world_pass(&f.w, 1);
    }
    assert_in_range(early, 20, 50);
    assert_in_range(late, 8, 12);
    world_deinit(&f.w);
}

static void a_flatten_that_is_paused_is_not_asked_about(void **state)
{
    struct fold_world f;
    (void)state;

    fold_begin(&f);
    f.w.map.config.is_set |= (uint64_t)1 << SETTING_PAUSE_FLATTEN;
    f.w.map.config.of[SETTING_PAUSE_FLATTEN] = 1;
    world_publish(&f.w);
    world_pass(&f.w, 3001);
    world_pass(&f.w, 200);
    assert_int_equal(fold_is_asked(&f), 0);
    f.w.map.config.of[SETTING_PAUSE_FLATTEN] = 0;
    world_publish(&f.w);
    assert_int_equal(fold_is_asked(&f), OTHER_LAYER);
    world_deinit(&f.w);
}

/* It would hold up the flattens of other pools for as long as the disk is away. */
static void a_flatten_that_waits_for_a_disk_is_not_asked_about(void **state)
{
    struct fold_world f;
    struct map_pg *pg = &f.pgs[WORLD_PGS];
    (void)state;

    fold_begin(&f);
    f.pools[1].replicas = 2;
    pg->set_count = pg->former_count = 1;
    pg->set[0] = NODE;
    pg->former[0].osd = 1;
    f.w.osds[0].up = false;
    world_publish(&f.w);
    world_pass(&f.w, 3001);
    world_pass(&f.w, 200);
    assert_int_equal(fold_is_asked(&f), 0);
    pg->former_count = 0;
    world_publish(&f.w);
    assert_int_equal(fold_is_asked(&f), OTHER_LAYER);
    world_deinit(&f.w);
}

/* ---- In batches ---- */

enum { MERGES = WIRE_MERGES_MAX + 2 };

static struct map_layer merging[MERGES];

/* This node has OSD 1, which leads PGs 0 and 3. */
static void batch_begin(struct world *w, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++)
        merging[i] = (struct map_layer){.id = 101 + 2 * i,
                                        .root = WORLD_IMAGE,
                                        .parent = 100 + 2 * i,
                                        .pool = 1,
                                        .folds = true};
    w->client->config.node = 1;
    w->map.layers = merging;
    w->map.layers_count = count;
    world_publish(w);
}

static struct wire_osd_merges question(const struct world *w, uint32_t index)
{
    struct wire_osd_merges q;

    assert_true(index < w->calls_count);
    assert_int_equal(w->calls[index]->kind, WIRE_OSD_MERGES);
    assert_true(wire_osd_merges_get(w->calls[index]->body, &q));
    return q;
}

/* `reports` NULL: the oldest question times out. */
static void reply(struct world *w, const uint8_t *reports)
{
    const uint32_t count = question(w, 0).merges_count;
    struct rpc_call *call = world_take_call(w, 0);

    call->status = reports != NULL ? 0 : -ETIMEDOUT;
    call->reply_body = (struct slice){reports, reports != NULL ? count : 0};
    call->done(call);
    world_run(w);
}

static void expect_step(const struct world *w, uint32_t index, uint32_t merge, uint32_t finding)
{
    const struct meta_merge_step *step = &w->fence_call->command.merges_advance.steps[index];

    assert_int_equal(step->upper, merging[merge].id);
    assert_int_equal(step->lower, merging[merge].parent);
    assert_int_equal(step->finding, finding);
}

static void one_entry_commits_what_all_primaries_report(void **state)
{
    enum {
        NO = WIRE_MERGE_PENDING,
        USED = WIRE_MERGE_LOWER_USED,
        LOWER = WIRE_MERGE_LOWER_EMPTY,
        UPPER = WIRE_MERGE_UPPER_EMPTY
    };
    struct world w;
    (void)state;

    world_init(&w);
    batch_begin(&w, 6);
    assert_int_equal(w.calls_count, WORLD_OSDS);
    const struct wire_osd_merges q = question(&w, 0);
    assert_int_equal(q.pg_count, WORLD_PGS);
    assert_int_equal(q.pgs_count, 2);
    assert_int_equal(wire_merges_pg(&q, 1), 3);
    reply(&w, (const uint8_t[]){UPPER, UPPER, LOWER, LOWER, LOWER, UPPER});
    reply(&w, (const uint8_t[]){UPPER, NO, LOWER, USED, UPPER, 200});
    reply(&w, (const uint8_t[]){UPPER, UPPER, LOWER, NO, LOWER, UPPER});
    assert_non_null(w.fence_call);
    assert_int_equal(w.fence_call->command.merges_advance.steps_count, 3);
    expect_step(&w, 0, 0, META_MERGE_UPPER_EMPTY);
    expect_step(&w, 1, 2, META_MERGE_LOWER_EMPTY);
    expect_step(&w, 2, 3, META_MERGE_LOWER_USED);
    world_deinit(&w);
}

static void no_layer_is_empty_while_a_pg_is_silent(void **state)
{
    static const uint8_t empty[] = {WIRE_MERGE_UPPER_EMPTY, WIRE_MERGE_LOWER_EMPTY};
    struct world w;
    (void)state;

    world_init(&w);
    batch_begin(&w, 2);
    reply(&w, empty);
    reply(&w, NULL);
    w.pgs[3].primary = 0;
    reply(&w, empty);
    assert_null(w.fence_call);
    world_pass(&w, 10);
    for (int i = 0; i < WORLD_OSDS; i++)
        reply(&w, empty);
    assert_null(w.fence_call);
    world_deinit(&w);
}

static void only_an_empty_lower_layer_is_dropped_while_a_disk_is_awaited(void **state)
{
    struct world w;
    (void)state;

    world_init(&w);
    w.pool.departures = 4;
    batch_begin(&w, 3);
    w.pool.replicas = 2;
    w.pool.departures = 5;
    w.pgs[0].set_count = w.pgs[0].former_count = 1;
    w.pgs[0].set[0] = 1;
    w.pgs[0].former[0].osd = 2;
    w.osds[1].up = false;
    for (int i = 0; i < WORLD_OSDS; i++)
        reply(&w, (const uint8_t[]){WIRE_MERGE_UPPER_EMPTY, WIRE_MERGE_LOWER_EMPTY,
                                    WIRE_MERGE_LOWER_USED});
    const struct meta_layers_advance *sent = &w.fence_call->command.layers_advance;
    assert_int_equal(w.fence_call->command.kind, META_LAYERS_ADVANCE);
    assert_int_equal(sent->steps_count, 1);
    assert_int_equal(sent->steps[0].finding, META_MERGE_LOWER_EMPTY);
    assert_int_equal(sent->departures, 4);
    world_deinit(&w);
}

static void merges_behind_a_full_batch_of_stuck_ones_are_asked_about(void **state)
{
    static const uint8_t pending[WIRE_MERGES_MAX];
    struct world w;
    (void)state;

    world_init(&w);
    batch_begin(&w, MERGES);
    assert_int_equal(question(&w, 0).merges_count, WIRE_MERGES_MAX);
    for (int i = 0; i < WORLD_OSDS; i++)
        reply(&w, pending);
    const struct wire_osd_merges q = question(&w, 0);
    assert_int_equal(q.merges_count, 2);
    assert_int_equal(wire_merges_item(&q, 1).upper, merging[MERGES - 1].id);
    world_deinit(&w);
}

static void a_long_merge_is_asked_about_five_times_a_second(void **state)
{
    static const uint8_t pending[1];
    struct world w;
    uint32_t late = 0;
    (void)state;

    world_init(&w);
    batch_begin(&w, 1);
    for (uint32_t ms = 0; ms < 8000; ms++) {
        for (; w.calls_count > 0; reply(&w, pending))
            late += ms >= 7000;
        world_pass(&w, 1);
    }
    assert_int_equal(late, 5 * WORLD_OSDS);
    w.map.config.is_set |= (uint64_t)1 << SETTING_PAUSE_MERGE;
    w.map.config.of[SETTING_PAUSE_MERGE] = 1;
    world_publish(&w);
    world_pass(&w, 1000);
    assert_int_equal(w.calls_count, 0);
    world_deinit(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_flatten_that_is_paused_is_not_asked_about),
        cmocka_unit_test(a_layer_is_asked_about_again_beside_those_of_other_nodes),
        cmocka_unit_test(what_takes_long_is_asked_about_less_often),
        cmocka_unit_test(a_flatten_that_waits_for_a_disk_is_not_asked_about),
        cmocka_unit_test(one_entry_commits_what_all_primaries_report),
        cmocka_unit_test(no_layer_is_empty_while_a_pg_is_silent),
        cmocka_unit_test(only_an_empty_lower_layer_is_dropped_while_a_disk_is_awaited),
        cmocka_unit_test(merges_behind_a_full_batch_of_stuck_ones_are_asked_about),
        cmocka_unit_test(a_long_merge_is_asked_about_five_times_a_second),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
