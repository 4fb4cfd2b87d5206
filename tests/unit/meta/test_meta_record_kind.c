/* The table of the kinds of settings, and how the state treats a name of no kind. */

#include "tests/unit/meta/meta_state_world.h"

#include <stdio.h>

#include "meta/audit.h"
#include "meta/map/view.h"

static void each_name_has_one_kind(void **unused)
{
    char name[META_NAME_MAX];

    (void)unused;
    for (size_t n = 0; n < meta_record_kinds_count; n++) {
        const struct meta_record_kind *kind = &meta_record_kinds[n];
        const char *separator = strpbrk(kind->name, "./");
        const bool is_prefix = separator != NULL && separator[1] == '\0';
        snprintf(name, sizeof(name), "%s7", kind->name);
        assert_ptr_equal(meta_record_kind_of(kind->name), kind);
        assert_int_equal(meta_record_kind_of(name) == kind, is_prefix);
        assert_int_equal(meta_record_is_known(name), is_prefix);
    }
}

static void each_kind_has_the_subject_that_its_treatment_needs(void **unused)
{
    (void)unused;
    for (size_t n = 0; n < meta_record_kinds_count; n++) {
        const struct meta_record_kind *k = &meta_record_kinds[n];
        const bool is_of_image = k->subject == SUBJECT_IMAGE;
        assert_true(k->max > 0);
        assert_true(k->hosts != HOSTS_OF_IMAGE || is_of_image || k->subject == SUBJECT_IMAGE_COPY);
        assert_true(k->ends != ENDS_WITH_IMAGE || is_of_image);
        assert_true(!k->is_copied_by_conversion || is_of_image || k->subject == SUBJECT_ROOT);
        assert_true(k->trigger != TRIGGER_POOL_LOSS || k->subject == SUBJECT_POOL);
        assert_int_equal(k->trigger != TRIGGER_NONE, k->trigger_level != 0);
        assert_true(k->secrecy < SECRECY_SECRET || k->hosts == HOSTS_NONE);
    }
}

/* Another kind needs a place in the format of backup/cluster/describe.c first. */
static void the_kinds_that_are_backed_up_are_those_that_a_backup_describes(void **unused)
{
    static const char *const described[] = {"config.", "user/", "allow/", "s3/master-key",
                                            "s3/retained-until"};
    size_t count = 0;

    (void)unused;
    for (size_t n = 0; n < meta_record_kinds_count; n++)
        count += meta_record_kinds[n].is_backed_up;
    assert_int_equal(count, COUNT_OF(described));
    for (size_t n = 0; n < COUNT_OF(described); n++)
        assert_true(meta_record_kind_of(described[n])->is_backed_up);
}

static bool is_value_logged(const char *name)
{
    const struct meta_command c = {.kind = META_SETTING_SET,
                                   .setting_set = {.name = name, .value = "the-value"}};
    struct audit_detail detail = {0};

    meta_command_describe(&c, &detail);
    return strstr(detail.text, "the-value") != NULL;
}

static bool is_sent_to_client_hosts(const char *name)
{
    struct meta_row row = {.table = META_TABLE_SETTING, .present = true, .setting.value = "1"};
    const struct view view = {.scope = {.host = HOST_CLIENT_BASE + 1}};
    const struct map map = {0};

    snprintf(row.setting.name, sizeof(row.setting.name), "%s", name);
    view_filter(&view, &map, &row);
    return row.present;
}

static void only_public_kinds_reach_the_audit_log_and_all_client_hosts(void **unused)
{
    static const char *const others[] = {"user/ann", "token/1", "s3/master-key", "later.1"};

    (void)unused;
    assert_true(is_value_logged("config.recovery.rate"));
    assert_true(is_sent_to_client_hosts("config.recovery.rate"));
    for (size_t n = 0; n < COUNT_OF(others); n++) {
        assert_false(is_value_logged(others[n]));
        assert_false(is_sent_to_client_hosts(others[n]));
    }
}

/* A node of a later release may write them, and all nodes must reach the same result. */
static void names_of_no_kind_are_stored_under_a_quota_for_each_prefix(void **unused)
{
    char name[META_NAME_MAX];
    const struct meta_command c = {.kind = META_SETTING_SET,
                                   .setting_set = {.name = name, .value = "x"}};
    struct world w;

    (void)unused;
    world_open(&w);
    init(&w, 3);
    for (uint32_t i = 0; i <= META_SETTINGS_MAX; i++) {
        snprintf(name, sizeof(name), "later.%u", i);
        assert_int_equal(apply(&w, &c)->code, i < META_SETTINGS_MAX ? 0 : -ENOSPC);
    }
    snprintf(name, sizeof(name), "latest.1");
    assert_int_equal(apply(&w, &c)->code, 0);
    meta_state_close(w.state); /* world_close() would object to these names */
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_name_has_one_kind),
        cmocka_unit_test(each_kind_has_the_subject_that_its_treatment_needs),
        cmocka_unit_test(the_kinds_that_are_backed_up_are_those_that_a_backup_describes),
        cmocka_unit_test(only_public_kinds_reach_the_audit_log_and_all_client_hosts),
        cmocka_unit_test(names_of_no_kind_are_stored_under_a_quota_for_each_prefix),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
