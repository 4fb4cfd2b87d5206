/* Settings of the cluster: what they take, and what a map makes of them. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
/* cmocka wants the four above first */
#include <cmocka.h>

#include <stdio.h>
#include <string.h>

#include "base/log.h"
#include "base/text.h"
#include "meta/map/map.h"

static bool takes(enum setting_id id, const char *text, uint64_t value)
{
    uint64_t got = 0;

    return setting_parse(&settings[id], text, &got) && got == value;
}

static bool refuses(enum setting_id id, const char *text)
{
    uint64_t got = 0;

    return !setting_parse(&settings[id], text, &got);
}

static void what_is_printed_is_taken_again(void **state)
{
    char text[SETTING_TEXT_MAX];
    (void)state;

    for (uint32_t i = 0; i < SETTINGS; i++) {
        const struct setting *s = &settings[i];
        const uint64_t values[] = {s->usual, s->min, s->max};
        assert_true(strchr(s->name, '.') != NULL && s->help[strlen(s->help) - 1] != '.');
        for (size_t k = 0; k < 3; k++) {
            setting_format(s, values[k], text, sizeof(text));
            assert_true(takes((enum setting_id)i, text, values[k]));
        }
        assert_ptr_equal(setting_find(s->name), s);
    }
}

static void values_are_taken_as_people_type_them(void **state)
{
    (void)state;

    assert_true(takes(SETTING_OSD_OUT_AFTER, "90 min", 5400 * NS_PER_S));
    assert_true(takes(SETTING_OSD_OUT_AFTER, "OFF", 0));
    assert_true(takes(SETTING_RECOVERY_RATE_MAX, "1.5 GiB", 1536 << 20));
    assert_true(takes(SETTING_HEALTH_NEARFULL, "80 %", 80));
    assert_true(takes(SETTING_HEALTH_NEARFULL, "80", 80));
    assert_true(takes(SETTING_LOG_LEVEL, "Warn", LOG_WARN));
    assert_true(refuses(SETTING_OSD_OUT_AFTER, "59s"));
    assert_true(refuses(SETTING_OSD_OUT_AFTER, "600"));
    assert_true(refuses(SETTING_NFS_IDLE, "off"));
    assert_true(refuses(SETTING_HEALTH_NEARFULL, "%"));
    assert_true(refuses(SETTING_HEALTH_NEARFULL, "80 percent"));
    assert_true(refuses(SETTING_HEALTH_NEARFULL, "99999999999999999999"));
    assert_true(refuses(SETTING_LOG_LEVEL, ""));
}

static struct map_setting row(const char *name, const char *value)
{
    struct map_setting r = {.id = 1};

    str_copy(r.name, sizeof(r.name), name);
    str_copy(r.value, sizeof(r.value), value);
    return r;
}

/* A later program may know more of them, and other values. */
static void a_map_passes_over_what_it_does_not_know(void **state)
{
    const struct map_setting rows[] = {
        row("config.osd.out_after", "1h"),
        row("config.osd.what_comes_later", "1h"),
        row("config.log.level", "everything"),
        row("config.nfs.idle", "1s"),
        row("mute.OSD_DOWN", "1"),
        row("pause.scrub", "1234"),
        row("ops.slow", "1s"),
    };
    struct map m = {.revision = 1};
    (void)state;

    assert_true(map_config(NULL, SETTING_OSD_OUT_AFTER) == 600 * NS_PER_S);
    settings_read(&m.config, rows, sizeof(rows) / sizeof(rows[0]));
    assert_true(map_config(&m, SETTING_OSD_OUT_AFTER) == 3600 * NS_PER_S);
    assert_int_equal(map_config(&m, SETTING_LOG_LEVEL), LOG_INFO);
    assert_true(map_config(&m, SETTING_NFS_IDLE) == 360 * NS_PER_S);
    assert_true(map_config(&m, SETTING_OPS_SLOW) == 200 * NS_PER_MS);
    assert_int_equal(map_config(&m, SETTING_PAUSE_SCRUB), 1234);
    assert_int_equal(map_config(&m, SETTING_PAUSE_RECOVERY), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_is_printed_is_taken_again),
        cmocka_unit_test(values_are_taken_as_people_type_them),
        cmocka_unit_test(a_map_passes_over_what_it_does_not_know),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
