/* Who depends on what, over a map and answers made by hand. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "admin/admin.h"
#include "admin/callers.h"
#include "admin/dependents.h"
#include "meta/level.h"
#include "meta/map/map_session.h"

#define NO_LISTS "\"clients\":[],\"mappings\":[],\"mounts\":[],\"s3\":[],\"callers\":[]"

enum { GATEWAY = 1, PROGRAM = 2 }; /* client IDs */

/* Node "two" serves image vm to 10.0.0.5 over NBD, and its host maps that image. */
static struct world {
    struct map map;
    struct map_node nodes[2];
    struct map_image image;
    uint64_t by_name;
    struct map_client clients[2];
    struct map_session sessions[2];
    struct path_watch paths;
    bool two_is_up;
} w;

static int set_up(void **state)
{
    (void)state;
    w = (struct world){.nodes = {{.id = 1, .name = "one", .incarnation = 1},
                                 {.id = 2, .name = "two", .incarnation = 1}},
                       .image = {.id = 1, .name = "vm"},
                       .by_name = 1,
                       .clients = {{.id = GATEWAY, .node = 2}, {.id = PROGRAM, .can_expire = true}},
                       .sessions = {{.id = 1ULL << 32 | 1,
                                     .client = GATEWAY,
                                     .node = 2,
                                     .via = SESSION_VIA_NBD,
                                     .host.ip = {[10] = 0xff, 0xff, 10, 0, 0, 5}},
                                    {.id = 1ULL << 32 | 2,
                                     .client = PROGRAM,
                                     .node = 2,
                                     .via = SESSION_VIA_MAP,
                                     .host.node = 2}},
                       .two_is_up = true};
    w.map = (struct map){.level = META_LEVEL_LAST,
                         .nodes = w.nodes,
                         .nodes_count = 2,
                         .images = &w.image,
                         .images_count = 1,
                         .images_by_name = &w.by_name,
                         .clients = w.clients,
                         .clients_count = 2,
                         .sessions = w.sessions,
                         .sessions_count = 2};
    return 0;
}

static bool node_is_up(void *arg, uint32_t node)
{
    (void)arg;
    return node == 1 || w.two_is_up;
}

/* Takes the reference of `answers`. */
static json_t *find(struct dependents_subject subject, json_t *answers)
{
    const struct dependents_input in = {&w.map, answers, &w.paths, node_is_up, NULL};
    json_t *report = dependents_find(&in, &subject);

    json_decref(answers);
    return report;
}

static json_t *parse(const char *text)
{
    json_t *value = json_loads(text, 0, NULL);

    assert_non_null(value);
    return value;
}

static json_t *of_two(json_t *answers)
{
    static const bool nodes[] = {false, true};

    return find((struct dependents_subject){DEPENDENTS_OF_NODES, .nodes = nodes}, answers);
}

/* Takes the reference of `report`. */
static void expect(json_t *report, const char *running, size_t unanswered)
{
    json_t *rows = dependents_select(report, NULL);
    char text[DEPENDENTS_TEXT];
    struct problem p;

    dependents_format(rows, text);
    assert_string_equal(text, running);
    assert_int_equal(json_array_size(json_object_get(report, "unanswered")), unanswered);
    assert_int_equal(dependents_prevent_removal(report, "two", false, &p), running[0] != '\0');
    json_decref(rows);
    json_decref(report);
}

static void a_client_with_a_session_and_two_connections_is_listed_once(void **state)
{
    (void)state;
    expect(of_two(parse("[{\"node\":\"two\",\"mounts\":[],\"s3\":[],\"callers\":[],"
                        "\"mappings\":[{\"image\":\"vm\"}],\"clients\":["
                        "{\"client\":\"10.0.0.5:700\",\"image\":\"vm\"},"
                        "{\"client\":\"10.0.0.5:701\",\"image\":\"vm\"},"
                        "{\"client\":\"device\",\"image\":\"vm\"}]}]")),
           "mapping two (vm), nbd 10.0.0.5 (vm)", 0);
}

static void a_complete_answer_overrides_the_gateways_old_session(void **state)
{
    (void)state;
    expect(of_two(parse("[{\"node\":\"two\"," NO_LISTS "}]")), "mapping two (vm)", 0);
}

static void sessions_stand_in_for_a_silent_or_partial_node(void **state)
{
    (void)state;
    expect(of_two(NULL), "mapping two (vm), nbd 10.0.0.5 (vm)", 1);
    expect(of_two(parse("[{\"node\":\"two\",\"partial\":true," NO_LISTS "}]")),
           "mapping two (vm), nbd 10.0.0.5 (vm)", 1);
}

static void a_mapping_outlives_its_node_until_its_session_expires(void **state)
{
    (void)state;
    w.two_is_up = false;
    expect(of_two(NULL), "mapping two (vm)", 1);
    w.clients[1].is_expired = true;
    expect(of_two(NULL), "", 1);
}

static void sessions_that_never_expire_do_not_keep_a_dead_node(void **state)
{
    (void)state;
    w.two_is_up = false;
    w.map.config.is_set = 1ULL << SETTING_SESSION_TIMEOUT;
    expect(of_two(NULL), "", 1);
}

static void a_node_that_must_answer_is_not_removed_until_it_has(void **state)
{
    struct problem p;

    (void)state;
    w.map.sessions_count = 0;
    json_t *silent = of_two(NULL), *idle = of_two(parse("[{\"node\":\"two\"," NO_LISTS "}]"));
    assert_true(dependents_prevent_removal(silent, "two", true, &p));
    assert_string_equal(p.code, "in_use");
    assert_false(dependents_prevent_removal(silent, "two", false, &p));
    assert_false(dependents_prevent_removal(idle, "two", true, &p));
    json_decref(silent);
    json_decref(idle);
}

static void sessions_make_a_survey_for_an_image_unnecessary(void **state)
{
    const struct dependents_subject image = {DEPENDENTS_OF_IMAGE, .id = 1};

    (void)state;
    assert_false(dependents_need_survey(&image));
    expect(find(image, NULL), "mapping two (vm), nbd 10.0.0.5 (vm)", 0);
    assert_true(dependents_need_survey(&(struct dependents_subject){.of = DEPENDENTS_OF_USER}));
}

static void a_protocol_has_only_its_own_clients(void **state)
{
    static const char answers[] = "[{\"node\":\"one\",\"clients\":[],\"s3\":[],"
                                  "\"mounts\":[{\"client\":\"fd00::7\",\"volume\":0}]}]";

    (void)state;
    expect(find((struct dependents_subject){DEPENDENTS_OF_PROTOCOL, .name = "nfs"}, parse(answers)),
           "nfs fd00::7", 1);
    expect(find((struct dependents_subject){DEPENDENTS_OF_PROTOCOL, .name = "nbd"}, parse(answers)),
           "nbd 10.0.0.5 (vm)", 1);
    expect(find((struct dependents_subject){.of = DEPENDENTS_OF_CLUSTER}, parse(answers)),
           "mapping two (vm), nbd 10.0.0.5 (vm), nfs fd00::7", 2);
}

static void a_list_of_the_maximum_length_is_incomplete(void **state)
{
    json_t *answers = parse("[{\"node\":\"two\"," NO_LISTS "}]");
    json_t *s3 = json_object_get(json_array_get(answers, 0), "s3");

    (void)state;
    for (int i = 0; i < ADMIN_SAY_LIST_MAX; i++)
        json_array_append_new(s3, json_pack("{s:o}", "client", json_sprintf("c%04d", i)));
    expect(of_two(answers), "mapping two (vm), s3 c0000, s3 c0001, s3 c0002 and 1021 more", 1);
}

static void malformed_answers_add_nothing(void **state)
{
    (void)state;
    expect(find((struct dependents_subject){DEPENDENTS_OF_PROTOCOL, .name = "nfs"},
                parse("[7,{\"node\":3},{\"node\":\"two\",\"clients\":[null],\"s3\":{},"
                      "\"mounts\":[1,{\"client\":\"x\",\"volume\":-1}]}]")),
           "", 1);
}

static void callers_are_forgotten_by_age_and_by_number(void **state)
{
    static struct callers callers;
    uint8_t ip[16] = {0};

    (void)state;
    for (uint64_t i = 0; i <= CALLERS_MAX; i++) {
        ip[15] = (uint8_t)i;
        callers_note(&callers, "ann", ip, 1 + i);
        callers_note(&callers, "ann", ip, 1 + i);
    }
    json_t *all = callers_list(&callers, CALLERS_MAX);
    json_t *last = callers_list(&callers, 1 + CALLERS_MAX + CALLERS_KEPT_MS);
    assert_int_equal(json_array_size(all), CALLERS_MAX);
    assert_int_equal(json_array_size(last), 1);
    json_decref(all);
    json_decref(last);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(a_client_with_a_session_and_two_connections_is_listed_once, set_up),
        cmocka_unit_test_setup(a_complete_answer_overrides_the_gateways_old_session, set_up),
        cmocka_unit_test_setup(sessions_stand_in_for_a_silent_or_partial_node, set_up),
        cmocka_unit_test_setup(a_mapping_outlives_its_node_until_its_session_expires, set_up),
        cmocka_unit_test_setup(sessions_that_never_expire_do_not_keep_a_dead_node, set_up),
        cmocka_unit_test_setup(a_node_that_must_answer_is_not_removed_until_it_has, set_up),
        cmocka_unit_test_setup(sessions_make_a_survey_for_an_image_unnecessary, set_up),
        cmocka_unit_test_setup(a_protocol_has_only_its_own_clients, set_up),
        cmocka_unit_test_setup(a_list_of_the_maximum_length_is_incomplete, set_up),
        cmocka_unit_test_setup(malformed_answers_add_nothing, set_up),
        cmocka_unit_test(callers_are_forgotten_by_age_and_by_number),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
