/* Who gets in over HTTPS, and for how long: the gate with a map made by hand. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <string.h>

#include "admin/gate.h"
#include "base/text.h"

#define NOW UINT64_C(1000000)

struct world {
    struct gate gate;
    struct map map;
    struct map_setting settings[3];
    struct problem problem;
    char by[HTTP_USER_MAX]; /* of the last request */
};

static void add_user(struct world *w, const char *name, const char *role, const char *token,
                     uint64_t until_ms)
{
    struct map_setting *t = &w->settings[w->map.settings_count++];
    char hash[USER_HASH_TEXT];

    user_hash(token, hash);
    snprintf(t->name, sizeof(t->name), "user/%s", name);
    snprintf(t->value, sizeof(t->value), "%s %s", role, hash);
    t->until_ms = until_ms;
}

static void world_open(struct world *w)
{
    memset(w, 0, sizeof(*w));
    w->map.settings = w->settings;
    add_user(w, "ann", "viewer", "right", 0);
    add_user(w, "bob", "admin", "short", NOW + 10);
    assert_true(str_copy(w->settings[2].name, sizeof(w->settings[2].name), "mute/NO_POOL"));
    assert_true(str_copy(w->settings[2].value, sizeof(w->settings[2].value), "1"));
    w->map.settings_count = 3;
}

static enum user_role ask(struct world *w, uint8_t host, const char *token, uint64_t now_ms)
{
    struct http_request req = {.is_remote = true, .by = "claims"};

    req.ip[15] = host;
    snprintf(req.token, sizeof(req.token), "%s", token);
    enum user_role role = gate_role(&w->gate, &w->map, now_ms, &req, &w->problem);
    assert_true(str_copy(w->by, sizeof(w->by), req.by));
    return role;
}

static void a_token_makes_a_request_its_users(void **unused)
{
    (void)unused;
    struct world w;

    world_open(&w);
    assert_int_equal(ask(&w, 1, "right", NOW), ROLE_VIEWER);
    assert_string_equal(w.by, "ann");
    assert_int_equal(ask(&w, 1, "short", NOW), ROLE_ADMIN);
    assert_string_equal(w.by, "bob");
    assert_int_equal(ask(&w, 1, "", NOW), ROLE_NONE);
    assert_string_equal(w.problem.code, "no_token");
    assert_int_equal(ask(&w, 1, "1", NOW), ROLE_NONE);
    assert_string_equal(w.problem.code, "wrong_token");
}

static void a_token_ends_in_time(void **unused)
{
    (void)unused;
    struct world w;

    world_open(&w);
    assert_int_equal(ask(&w, 1, "short", NOW + 9), ROLE_ADMIN);
    assert_int_equal(ask(&w, 1, "short", NOW + 10), ROLE_NONE);
    assert_int_equal(ask(&w, 1, "right", NOW + 10), ROLE_VIEWER);
}

/* A script with an old token must not lock out others who come from the same address. */
static void who_guesses_waits_and_users_do_not(void **unused)
{
    (void)unused;
    struct world w;

    world_open(&w);
    for (uint32_t i = 0; i < GATE_WRONG_MAX; i++) {
        assert_int_equal(ask(&w, 1, "wrong", NOW + i), ROLE_NONE);
        assert_int_equal(gate_status(&w.problem), 401);
    }
    assert_int_equal(ask(&w, 1, "wrong", NOW + 100), ROLE_NONE);
    assert_int_equal(gate_status(&w.problem), 429);
    assert_int_equal(ask(&w, 1, "right", NOW + 100), ROLE_VIEWER);
    assert_string_equal(w.by, "ann");
    assert_int_equal(ask(&w, 1, "wrong", NOW + GATE_WRONG_MS - 1), ROLE_NONE);
    assert_int_equal(gate_status(&w.problem), 429);
    assert_int_equal(ask(&w, 2, "wrong", NOW + GATE_WRONG_MS - 1), ROLE_NONE);
    assert_int_equal(gate_status(&w.problem), 401);
    assert_int_equal(ask(&w, 1, "wrong", NOW + GATE_WRONG_MS), ROLE_NONE);
    assert_int_equal(gate_status(&w.problem), 401);
}

static void right_tokens_do_not_push_out_who_guesses(void **unused)
{
    (void)unused;
    struct world w;

    world_open(&w);
    for (int i = 0; i < GATE_WRONG_MAX; i++)
        ask(&w, 1, "wrong", NOW);
    for (int host = 2; host < 200; host++)
        assert_int_equal(ask(&w, (uint8_t)host, "right", NOW + 1), ROLE_VIEWER);
    assert_int_equal(ask(&w, 1, "wrong", NOW + 2), ROLE_NONE);
    assert_int_equal(gate_status(&w.problem), 429);
    for (int host = 2; host < 200; host++) /* more than there are places */
        assert_int_equal(ask(&w, (uint8_t)host, "wrong", NOW + 3), ROLE_NONE);
    assert_int_equal(ask(&w, 1, "wrong", NOW + 4), ROLE_NONE);
    assert_int_equal(gate_status(&w.problem), 401);
}

static void the_kernel_vouches_for_the_socket(void **unused)
{
    (void)unused;
    struct world w;
    struct http_request req = {.is_remote = false, .by = "root"};

    world_open(&w);
    assert_int_equal(gate_role(&w.gate, NULL, NOW, &req, &w.problem), ROLE_ADMIN);
    assert_string_equal(req.by, "root");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_token_makes_a_request_its_users),
        cmocka_unit_test(a_token_ends_in_time),
        cmocka_unit_test(who_guesses_waits_and_users_do_not),
        cmocka_unit_test(right_tokens_do_not_push_out_who_guesses),
        cmocka_unit_test(the_kernel_vouches_for_the_socket),
    };
    return cmocka_run_group_tests_name("admin gate", tests, NULL, NULL);
}
