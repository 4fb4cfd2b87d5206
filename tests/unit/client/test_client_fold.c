/* Who asks whether a layer has become one with the one below (client/fold.c). */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "client/internal.h"
#include "tests/unit/client/client_world.h"

enum { OTHER_IMAGE = WORLD_IMAGE + 1, OTHER_LAYER = 20, LAYER = 30, NODE = 2 };

/* Two layers fold, each of an image in a pool of its own: this node leads only the first PG of the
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
    f->layers[0] = (struct map_layer){.id = OTHER_LAYER, .root = OTHER_IMAGE, .folds = true};
    f->layers[1] = (struct map_layer){.id = LAYER, .root = WORLD_IMAGE, .folds = true};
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
    world_pass(&f.w, 3201); /* nobody answers about either layer */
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

/* Each would take its whole time, and folds would wait for their turn. */
static void a_flatten_that_is_paused_is_not_asked_about(void **state)
{
    struct fold_world f;
    (void)state;

    fold_begin(&f);
    f.layers[0].folds = false;
    f.layers[0].flattens = OTHER_IMAGE;
    f.w.map.config.is_set |= (uint64_t)1 << SETTING_PAUSE_FLATTEN;
    f.w.map.config.of[SETTING_PAUSE_FLATTEN] = 1;
    world_publish(&f.w);
    world_pass(&f.w, 3201);
    world_pass(&f.w, 200);
    assert_int_equal(fold_is_asked(&f), 0);
    f.w.map.config.of[SETTING_PAUSE_FLATTEN] = 0;
    world_publish(&f.w);
    assert_int_equal(fold_is_asked(&f), OTHER_LAYER);
    world_deinit(&f.w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_flatten_that_is_paused_is_not_asked_about),
        cmocka_unit_test(a_layer_is_asked_about_again_beside_those_of_other_nodes),
        cmocka_unit_test(what_takes_long_is_asked_about_less_often),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
