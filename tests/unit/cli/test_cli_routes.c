/* What the tables of routes, fields and commands must agree on, beyond what the compiler checks. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "admin/route.h"
#include "cli/request.h"

static void each_route_is_reachable_and_described(void **unused)
{
    (void)unused;
    struct route_cursor cursor = {0};
    json_t *ids = json_object();

    for (const struct route *r; (r = route_next(&cursor)) != NULL;) {
        assert_ptr_equal(route_find(route_methods[r->method], r->path), r);
        assert_true(r->start != NULL && r->summary != NULL && r->id != NULL);
        assert_true((r->returns == NULL) != (r->lists == NULL));
        assert_null(json_object_get(ids, r->id));
        json_object_set_new(ids, r->id, json_true());
    }
    assert_true(json_object_size(ids) >= 100);
    json_decref(ids);
    json_decref(route_openapi()); /* it checks the names of schemas */
}

/* Otherwise the rule would check nothing. */
static void each_scope_rule_fits_its_route(void **unused)
{
    (void)unused;
    struct route_cursor cursor = {0};

    for (const struct route *r; (r = route_next(&cursor)) != NULL;) {
        if (r->scope == SCOPE_CLOSED)
            continue;
        assert_int_equal(route_has_name(r), r->scope >= SCOPE_IMAGE && r->scope <= SCOPE_POOL);
        if (r->scope == SCOPE_PUBLIC || r->scope >= SCOPE_IMAGE_ROWS)
            assert_int_equal(r->method, ROUTE_GET);
        if (r->scope >= SCOPE_IMAGE_ROWS)
            assert_non_null(r->lists);
    }
}

/* The options of all commands, as keys. No command has one twice. */
static json_t *collect_options(void)
{
    json_t *names = json_object();
    struct cli_options all;

    for (const struct cli_command *cmd = cli_commands; cmd->noun != NULL; cmd++) {
        cli_options_of(cmd, &all);
        for (const struct cli_option *o = all.items; o->name != NULL; o++) {
            for (const struct cli_option *earlier = all.items; earlier < o; earlier++)
                assert_string_not_equal(earlier->name, o->name);
            json_object_set_new(names, o->name, json_true());
        }
    }
    return names;
}

static void check_fields(const struct field *fields, const json_t *options)
{
    for (const struct field *f = fields; f != NULL && f->name != NULL; f++) {
        assert_ptr_equal(field_find(fields, f->name), f);
        assert_non_null(f->text);
        assert_true(f->min <= f->max);
        assert_true(f->form != FLAG_TIME || f->example != NULL);
        if (f->flag == NULL)
            continue;
        assert_true(f->value != NULL || f->type == FIELD_BOOLEAN);
        if (json_object_get(options, f->flag) == NULL)
            fail_msg("no command has %s", f->flag);
    }
}

static void each_field_is_complete_and_its_flag_is_offered(void **unused)
{
    (void)unused;
    struct route_cursor cursor = {0};
    json_t *options = collect_options();

    for (const struct route *r; (r = route_next(&cursor)) != NULL;) {
        check_fields(r->body, options);
        check_fields(r->query, options);
    }
    json_decref(options);
}

static void flags_become_fields(void **unused)
{
    (void)unused;
    static const struct {
        const char *route, *flag, *text, *result; /* the body, or the error's code */
    } cases[] = {
        {"PATCH images/{name}", "--burst", "2min", "{\"burst_seconds\":120}"},
        {"PATCH images/{name}", "--burst", "5ms", "invalid_value"},
        {"PATCH images/{name}", "--bandwidth", "2KB/s", "{\"bytes_per_second\":2048}"},
        {"PATCH images/{name}", "--iops", "none", "{\"iops\":0}"},
        {"PATCH images/{name}", "--access", "write", "{\"read_only\":false}"},
        {"PATCH images/{name}", "--access", "read|write", "invalid_value"},
        {"PATCH pools/{name}", "--replicas", "8", "usage"},
        {"PATCH pools/{name}", "--quota", "0", "invalid_size"},
        {"PATCH osds/{name}", "--class", "auto", "{\"class\":\"\"}"},
        {"PATCH buckets/{name}", "--quota", "none", "{\"quota_bytes\":null}"},
        {"POST users", "--for", "soon", "invalid_time"},
        {"POST exports", "--any-port", "", "{\"any_port\":true}"},
    };

    for (size_t n = 0; n < sizeof(cases) / sizeof(cases[0]); n++) {
        const struct cli c = {.given = {{cases[n].flag, cases[n].text}}, .given_count = 1};
        json_t *body = json_object();
        struct problem p;
        char text[100] = "";

        const int result = cli_add_flags(&c, cases[n].route, body, &p);
        json_dumpb(body, text, sizeof(text) - 1, JSON_COMPACT);
        assert_string_equal(result == 0 ? text : p.code, cases[n].result);
        json_decref(body);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_route_is_reachable_and_described),
        cmocka_unit_test(each_scope_rule_fits_its_route),
        cmocka_unit_test(each_field_is_complete_and_its_flag_is_offered),
        cmocka_unit_test(flags_become_fields),
    };
    return cmocka_run_group_tests_name("cli routes", tests, NULL, NULL);
}
