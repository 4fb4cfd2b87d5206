/* Snapshots that are taken by themselves: which one is due, and which one is too many. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
/* cmocka wants the four above first */
#include <cmocka.h>

#include "base/check.h"
#include "volume/schedule.h"

enum { NODE = 3, OSD = 4, POOL = 1, IMAGE = 5 };

#define HOUR_MS UINT64_C(3600000)

static void snapshots_are_taken_in_time_and_the_oldest_go(void **state)
{
    struct map_osd osd = {.id = OSD, .node = NODE};
    struct map_pg pg = {.id = (uint64_t)POOL << 32, .primary = OSD};
    struct map_image image = {.id = IMAGE, .pool = POOL, .name = "vm"};
    struct map_note note = {.id = IMAGE, .every_s = 3600, .keep = 2};
    struct map_snapshot snapshots[] = {
        {.id = 10, .image = IMAGE, .made_ms = 1000}, /* by hand */
        {.id = 11, .image = IMAGE, .made_ms = 10 * HOUR_MS + 2000, .is_scheduled = true},
        {.id = 12, .image = IMAGE, .made_ms = 11 * HOUR_MS + 2000, .is_scheduled = true},
        {.id = 13, .image = IMAGE, .made_ms = 12 * HOUR_MS + 2000, .is_scheduled = true},
        {.id = 14, .image = IMAGE + 1, .made_ms = 1, .is_scheduled = true}};
    struct map m = {.osds = &osd,
                    .osds_count = 1,
                    .pgs = &pg,
                    .pgs_count = 1,
                    .images = &image,
                    .images_count = 1,
                    .notes = &note,
                    .notes_count = 1,
                    .snapshots = snapshots};
    char name[SCHEDULE_NAME_MAX];

    (void)state;
    struct schedule_job job = schedule_next(&m, NODE, 10 * HOUR_MS + 1000, 0); /* the first one */
    assert_int_equal(job.image, IMAGE);
    assert_int_equal(job.since_ms, 10 * HOUR_MS);
    schedule_name(job.since_ms, name);
    assert_string_equal(name, "auto-1970-01-01T1000Z");
    assert_int_equal(schedule_next(&m, NODE + 1, 10 * HOUR_MS + 1000, 0).image, 0);

    m.snapshots_count = 3;
    assert_int_equal(schedule_next(&m, NODE, 12 * HOUR_MS - 1, 0).image, 0);
    /* Those were taken by a clock that was ahead. */
    assert_int_equal(schedule_next(&m, NODE, 9 * HOUR_MS, 0).image, IMAGE);
    schedule_name(9 * HOUR_MS, snapshots[0].name); /* it came with a copy */
    assert_int_equal(schedule_next(&m, NODE, 9 * HOUR_MS, 0).image, 0);
    assert_int_equal(schedule_next(&m, NODE, 12 * HOUR_MS, 0).image, IMAGE);
    assert_int_equal(schedule_next(&m, NODE, 12 * HOUR_MS - 1, 0).old, 0);

    m.snapshots_count = COUNT_OF(snapshots);
    job = schedule_next(&m, NODE, 12 * HOUR_MS + 3000, 0);
    assert_int_equal(job.old, 11);
    assert_int_equal(job.image, 0);
    assert_int_equal(schedule_next(&m, NODE, 13 * HOUR_MS, IMAGE).image, IMAGE); /* the only one */

    snapshots[3].made_ms = 8760 * HOUR_MS; /* by a clock that was a year ahead */
    const uint64_t taken_ms = snapshots[1].made_ms;
    snapshots[1].made_ms = 13 * HOUR_MS; /* … after this hour had got its own */
    assert_int_equal(schedule_next(&m, NODE, 13 * HOUR_MS, 0).image, 0);
    snapshots[1].made_ms = taken_ms;
    job = schedule_next(&m, NODE, 13 * HOUR_MS, 0);
    assert_int_equal(job.image, IMAGE);
    assert_int_equal(job.since_ms, 13 * HOUR_MS);
    snapshots[4] = (struct map_snapshot){
        .id = 14, .image = IMAGE, .made_ms = 13 * HOUR_MS, .is_scheduled = true};
    assert_int_equal(schedule_next(&m, NODE, 13 * HOUR_MS, 0).old, 11);
    assert_int_equal(schedule_next(&m, NODE, 20 * HOUR_MS, 0).old, 11); /* before yet another one */
    note.keep = 3;
    image.volume = 1; /* a volume's data is named @1 */
    snprintf(image.name, sizeof(image.name), "@1");
    assert_int_equal(schedule_next(&m, NODE, 20 * HOUR_MS, 0).image, IMAGE);
    m.trash = &(struct map_trashed){.id = IMAGE};
    m.trash_count = 1;
    assert_int_equal(schedule_next(&m, NODE, 20 * HOUR_MS, 0).image, 0);
    m.trash_count = 0;
    note.every_s = 0;
    assert_int_equal(schedule_next(&m, NODE, 20 * HOUR_MS, 0).old, 0);
    assert_int_equal(schedule_next(&m, NODE, 20 * HOUR_MS, 0).image, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(snapshots_are_taken_in_time_and_the_oldest_go)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
