/* Images that were made smaller: whose turn it is to lose what is behind the end. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
/* cmocka wants the four above first */
#include <cmocka.h>

#include "base/check.h"
#include "volume/cut.h"

enum { NODE = 3, OSD = 4, POOL = 1, OTHER_POOL = 2 };

struct world {
    struct map_osd osd;
    struct map_pg pgs[3];
    struct map_image images[5];
    struct map_note notes[5];
    struct map map;
    struct cut cut;
};

static void world_make(struct world *w)
{
    *w = (struct world){
        .osd = {.id = OSD, .node = NODE},
        .pgs = {{.id = (uint64_t)POOL << 32, .primary = OSD, .active = true},
                {.id = (uint64_t)POOL << 32 | 1, .primary = OSD, .active = true},
                {.id = (uint64_t)OTHER_POOL << 32, .primary = OSD, .active = true}},
        .cut = {.node = NODE},
    };
    for (uint32_t i = 0; i < COUNT_OF(w->images); i++) {
        w->images[i] = (struct map_image){.id = i + 1, .pool = POOL, .name = "vm", .size = 4096};
        w->notes[i] = (struct map_note){.id = i + 1, .tail = 8192, .cut_epoch = 2};
    }
    w->map = (struct map){.osds = &w->osd,
                          .osds_count = 1,
                          .pgs = w->pgs,
                          .pgs_count = COUNT_OF(w->pgs),
                          .images = w->images,
                          .images_count = COUNT_OF(w->images),
                          .notes = w->notes,
                          .notes_count = COUNT_OF(w->notes)};
}

/* The next one, which is then busy. 0: none */
static uint64_t begin_next(struct world *w)
{
    const struct map_note *note;
    struct cut_job *j = cut_next(&w->cut, &w->map, &note);

    if (j == NULL)
        return 0;
    j->image = w->cut.last = note->id;
    j->is_busy = true;
    return note->id;
}

static void a_cut_that_hangs_does_not_hold_up_others(void **state)
{
    struct world w;

    (void)state;
    world_make(&w);
    for (uint64_t i = 1; i <= CUT_JOBS; i++)
        assert_int_equal(begin_next(&w), i);
    assert_int_equal(begin_next(&w), 0); /* not too many */
    w.cut.jobs[0].is_busy = false;       /* it was refused, and comes again after the others */
    const uint64_t refused = w.cut.jobs[0].image;
    assert_int_equal(begin_next(&w), CUT_JOBS + 1);
    w.cut.jobs[0].is_busy = false;
    assert_int_equal(begin_next(&w), CUT_JOBS + 2);
    w.cut.jobs[0].is_busy = false;
    assert_int_equal(begin_next(&w), refused);
}

static void a_pool_that_does_not_serve_is_left_for_later(void **state)
{
    struct world w;

    (void)state;
    world_make(&w);
    w.images[4].pool = OTHER_POOL;
    w.pgs[1].active = false;
    assert_int_equal(begin_next(&w), 5);
    assert_int_equal(begin_next(&w), 0);
    w.pgs[1].active = true;
    assert_int_equal(begin_next(&w), 1);
    w.notes[1].tail = 0; /* it was not cut */
    assert_int_equal(begin_next(&w), 3);
}

/* Another node may have begun with it meanwhile, and still be at it in the epoch that is. */
static void who_leads_again_ends_what_others_have_begun(void **state)
{
    struct world w;

    (void)state;
    world_make(&w);
    w.map.notes_count = 1;
    assert_int_equal(begin_next(&w), 1);
    struct cut_job *j = w.cut.jobs;
    for (; !j->is_busy; j++)
        assert_true(j < w.cut.jobs + CUT_JOBS - 1);
    j->is_fenced = true;
    j->is_busy = false; /* it was refused */
    assert_int_equal(begin_next(&w), 1);
    assert_true(j->is_fenced);
    j->is_busy = false;
    w.pgs[0].activated += 2;
    assert_int_equal(begin_next(&w), 1);
    assert_false(j->is_fenced);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_cut_that_hangs_does_not_hold_up_others),
        cmocka_unit_test(a_pool_that_does_not_serve_is_left_for_later),
        cmocka_unit_test(who_leads_again_ends_what_others_have_begun)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
