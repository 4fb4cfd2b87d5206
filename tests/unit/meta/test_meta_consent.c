/* No change destroys data on the side: it is harmless, or it needs consent to just that loss. */

#include "tests/unit/meta/meta_images_world.h"

#include <stdlib.h>
#include <string.h>

#include "meta/consent.h"
#include "meta/leader/trash.h"

enum { MINUTE_S = 60, HOUR_S = 3600, HOUR_MS = HOUR_S * 1000, DAY_MS = 24 * HOUR_MS };

static struct map *map_of(struct world *w)
{
    struct pack p;
    struct map *m;

    pack_init_growing(&p);
    meta_state_rows_all(w->state, &p);
    assert_int_equal(
        map_build(NULL, (struct slice){p.base, p.len}, meta_state_revision(w->state), &m), 0);
    pack_deinit(&p);
    return m;
}

/* Returns the code of the loss. */
static uint64_t refused(struct world *w, struct meta_command c, uint64_t consent)
{
    const uint64_t revision = meta_state_revision(w->state);

    c.consent = consent;
    assert_int_equal(apply(w, &c), -ENOTRECOVERABLE);
    assert_int_equal(w->result.reason, REASON_NEEDS_CONSENT);
    assert_int_equal(meta_state_revision(w->state), revision);
    return w->result.id;
}

static void applied(struct world *w, struct meta_command c, uint64_t consent)
{
    c.consent = consent;
    assert_int_equal(apply(w, &c), 0);
}

/* ---- Schedules ---- */

/* Of image "a". The command is valid until the next call. */
static struct meta_command schedule(uint32_t every_s, uint32_t keep, uint64_t time_ms)
{
    static struct meta_property properties[2];

    properties[0] = (struct meta_property){"snapshot_every_seconds", every_s, ""};
    properties[1] = (struct meta_property){"snapshots_kept", keep, ""};
    return (struct meta_command){
        .kind = META_IMAGE_UPDATE,
        .time_ms = time_ms,
        .image_update = {.name = "a", .properties = properties, .properties_count = 2}};
}

static void take_scheduled(struct world *w, uint32_t hour)
{
    char name[16];

    snprintf(name, sizeof(name), "auto-%u", hour);
    assert_int_equal(begin(w, name, "a"), 0);
    applied(w,
            (struct meta_command){
                .kind = META_SNAPSHOT_END,
                .snapshot_end = {.name = name, .attempt = w->result.id, .taken_by = "schedule"},
                .time_ms = (uint64_t)hour * HOUR_MS},
            CONSENT_ANY);
}

static void open_with_schedule(struct world *w, uint32_t level)
{
    world_open_at(w, level);
    assert_int_equal(image_create(w, "a"), 0);
    applied(w, schedule(HOUR_S, 24, 0), CONSENT_ANY);
    for (uint32_t hour = 1; hour <= 4; hour++)
        take_scheduled(w, hour);
}

static uint32_t count_scheduled(struct world *w)
{
    struct map *m = map_of(w);
    uint32_t count = 0;

    for (uint32_t n = 0; n < m->snapshots_count; n++)
        count += m->snapshots[n].is_scheduled;
    map_free(m);
    return count;
}

static void a_new_schedule_spares_the_snapshots_of_a_removed_one(void **arg)
{
    struct world w;

    (void)arg;
    for (uint32_t level = META_LEVEL_CONSENT - 1; level <= META_LEVEL_CONSENT; level++) {
        open_with_schedule(&w, level);
        applied(&w, schedule(HOUR_S, 48, 0), CONSENT_ANY);
        assert_int_equal(count_scheduled(&w), 4);
        applied(&w, schedule(0, 0, 0), CONSENT_ANY);
        applied(&w, schedule(HOUR_S, 1, 0), CONSENT_ANY);
        assert_int_equal(count_scheduled(&w), level < META_LEVEL_CONSENT ? 4 : 0);
        world_close(&w);
    }
}

static void a_code_accepts_only_the_loss_that_it_describes(void **arg)
{
    const uint64_t now_ms = UINT64_C(4) * HOUR_MS;
    struct world w;

    (void)arg;
    open_with_schedule(&w, META_LEVEL_CONSENT);
    const uint64_t code = refused(&w, schedule(HOUR_S, 3, now_ms), CONSENT_REQUESTED);
    assert_int_equal(refused(&w, schedule(HOUR_S, 3, now_ms), CONSENT_PREVIEW), code);
    refused(&w, schedule(HOUR_S, 2, now_ms), code);
    take_scheduled(&w, 5);
    const uint64_t later = refused(&w, schedule(HOUR_S, 3, now_ms), code);
    applied(&w, schedule(HOUR_S, 3, now_ms), later);
    world_close(&w);
}

static void only_a_schedule_that_drops_snapshots_needs_consent(void **arg)
{
    const uint64_t now_ms = UINT64_C(4) * HOUR_MS;
    struct world w;

    (void)arg;
    open_with_schedule(&w, META_LEVEL_CONSENT);
    refused(&w, schedule(MINUTE_S, 24, now_ms), CONSENT_REQUESTED);
    assert_int_equal(refused(&w, schedule(HOUR_S, 4, now_ms), CONSENT_PREVIEW), CONSENT_NO_LOSS);
    applied(&w, schedule(HOUR_S, 4, now_ms), CONSENT_REQUESTED);
    applied(&w, schedule(HOUR_S, 4, now_ms + DAY_MS), CONSENT_REQUESTED);
    applied(&w, schedule(0, 0, now_ms), CONSENT_NO_LOSS);
    world_close(&w);
}

static void a_cluster_of_an_earlier_level_takes_no_consent(void **arg)
{
    struct meta_command c = schedule(HOUR_S, 1, 0);
    struct world w;

    (void)arg;
    open_with_schedule(&w, META_LEVEL_CONSENT - 1);
    c.consent = CONSENT_PREVIEW;
    assert_int_equal(apply(&w, &c), -ENOTSUP);
    world_close(&w);
}

/* ---- The trash ---- */

/* 0 days turn the trash off. */
static void set_trash_keep(struct world *w, uint64_t days)
{
    char name[META_NAME_MAX], value[SETTING_TEXT_MAX];

    setting_key(SETTING_TRASH_KEEP, name, sizeof(name));
    setting_format(&settings[SETTING_TRASH_KEEP], days * DAY_MS * NS_PER_MS, value, sizeof(value));
    applied(w,
            (struct meta_command){.kind = META_SETTING_SET,
                                  .setting_set = {.name = name, .value = value}},
            CONSENT_REQUESTED);
}

static void an_image_stays_in_the_trash_for_the_longest_time_that_it_was_given(void **arg)
{
    enum { STEPS = 40, DAYS_MAX = 20 };
    uint64_t expected_ms[STEPS] = {0}, deleted_ms[STEPS] = {0};
    unsigned seed = 1;
    struct world w;

    (void)arg;
    world_open(&w);
    for (uint32_t step = 0, days = 7; step < STEPS; step++) {
        deleted_ms[step] = (uint64_t)step * HOUR_MS;
        expected_ms[step] = deleted_ms[step] + (uint64_t)days * DAY_MS;
        assert_int_equal(image_create(&w, "a"), 0);
        applied(&w,
                (struct meta_command){.kind = META_IMAGE_TRASH,
                                      .image_trash = {.name = "a"},
                                      .time_ms = deleted_ms[step]},
                CONSENT_REQUESTED);
        days = (uint32_t)rand_r(&seed) % DAYS_MAX;
        set_trash_keep(&w, days);

        struct map *m = map_of(&w);
        uint64_t first_ms = UINT64_MAX;
        for (uint32_t n = 0; n <= step; n++) {
            const uint64_t now_ms = deleted_ms[n] + (uint64_t)days * DAY_MS;
            expected_ms[n] = now_ms > expected_ms[n] ? now_ms : expected_ms[n];
            first_ms = expected_ms[n] < first_ms ? expected_ms[n] : first_ms;
            assert_int_equal(trash_expiry_ms(m, &m->trash[n]), expected_ms[n]);
        }
        assert_int_equal(trash_due(m, first_ms - 1), 0);
        assert_int_not_equal(trash_due(m, first_ms), 0);
        map_free(m);
    }
    world_close(&w);
}

static void consent_to_the_trash_is_none_to_a_permanent_deletion(void **arg)
{
    const struct meta_command trash = {.kind = META_IMAGE_TRASH, .image_trash = {.name = "a"}};
    struct world w;

    (void)arg;
    world_open(&w);
    assert_int_equal(image_create(&w, "a"), 0);
    const uint64_t code = refused(&w, trash, CONSENT_PREVIEW);
    refused(&w, (struct meta_command){.kind = META_IMAGE_DELETE, .image_delete = {.name = "a"}},
            code);
    set_trash_keep(&w, 0);
    refused(&w, trash, code);
    set_trash_keep(&w, 7);
    applied(&w, trash, code);
    assert_int_equal(image_create(&w, "a"), 0);
    refused(&w, trash, code); /* another image of that name */
    world_close(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_new_schedule_spares_the_snapshots_of_a_removed_one),
        cmocka_unit_test(a_code_accepts_only_the_loss_that_it_describes),
        cmocka_unit_test(only_a_schedule_that_drops_snapshots_needs_consent),
        cmocka_unit_test(a_cluster_of_an_earlier_level_takes_no_consent),
        cmocka_unit_test(an_image_stays_in_the_trash_for_the_longest_time_that_it_was_given),
        cmocka_unit_test(consent_to_the_trash_is_none_to_a_permanent_deletion),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
