/* The rules and exports that a restore installs give no client more than it had in the restore point,
 * nor more than it has now. Networks are the prefixes of a tiny address space, 10.0.0.0/29. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "backup/cluster/grants.h"
#include "base/prng.h"

enum { BITS = 3, HOSTS = 1 << BITS, ROUNDS = 3000, SEED = 1 };

static const char *const rights[] = {"no", "ro", "rw"};

static const char *network(uint32_t host, uint32_t bits)
{
    static char text[32];

    snprintf(text, sizeof(text), "10.0.0.%u/%u", host >> (BITS - bits) << (BITS - bits),
             32 - BITS + bits);
    return text;
}

/* Changes a few rules. Exports cannot deny, so they have `least` 1. */
static json_t *changed(struct prng *prng, json_t *rules, uint32_t least)
{
    json_t *copy = rules != NULL ? json_copy(rules) : json_object();

    for (uint64_t n = 1 + prng_below(prng, 4); n > 0; n--) {
        const uint32_t host = (uint32_t)prng_below(prng, HOSTS);
        const char *who = network(host, (uint32_t)prng_below(prng, BITS + 1));
        if (json_object_del(copy, who) < 0)
            json_object_set_new(copy, who,
                                json_string(rights[least + prng_below(prng, 3 - least)]));
    }
    return copy;
}

/* By the most specific network. */
static int right_of(const json_t *rules, uint32_t host)
{
    for (int bits = BITS; bits >= 0; bits--) {
        const char *right =
            json_string_value(json_object_get(rules, network(host, (uint32_t)bits)));
        if (right != NULL)
            return (strcmp(right, "no") != 0) + (strcmp(right, "rw") == 0);
    }
    return 0;
}

static void assert_no_more_open(const json_t *common, const json_t *then, const json_t *now)
{
    for (uint32_t host = 0; host < HOSTS; host++) {
        assert_true(right_of(common, host) <= right_of(then, host));
        assert_true(right_of(common, host) <= right_of(now, host));
    }
}

static json_t *as_exports(json_t *rules)
{
    json_t *exports = json_array(), *right;
    const char *who;

    json_object_foreach(rules, who, right)
    {
        json_array_append_new(exports,
                              json_pack("{s:s, s:s, s:b, s:s}", "network", who, "squash", "root",
                                        "read_only", strcmp(json_string_value(right), "ro") == 0,
                                        "holders", ""));
    }
    return exports;
}

static json_t *common_exports_as_rules(json_t *then, json_t *now)
{
    json_t *a = as_exports(then), *b = as_exports(now), *common = grants_common_exports(a, b);
    json_t *rules = json_object();

    for (size_t i = 0; i < json_array_size(common); i++) {
        const json_t *e = json_array_get(common, i);
        json_object_set_new(
            rules, json_string_value(json_object_get(e, "network")),
            json_string(json_is_true(json_object_get(e, "read_only")) ? "ro" : "rw"));
        assert_no_more_open(rules, then, now); /* also halfway through their installation */
    }
    json_decref(a);
    json_decref(b);
    json_decref(common);
    return rules;
}

static void try_pairs(json_t *(*common_of)(json_t *, json_t *), uint32_t least)
{
    struct prng prng;

    prng_init(&prng, SEED);
    for (int round = 0; round < ROUNDS; round++) {
        json_t *then = changed(&prng, NULL, least), *now = changed(&prng, then, least);
        json_t *common = common_of(then, now), *same = common_of(then, then);
        assert_no_more_open(common, then, now);
        assert_true(json_equal(same, then));
        json_decref(then);
        json_decref(now);
        json_decref(common);
        json_decref(same);
    }
}

static void common_rules_give_no_host_more_and_unchanged_ones_all_come_back(void **state)
{
    (void)state;
    try_pairs(grants_common_rules, 0);
}

static void common_exports_give_no_host_more_and_unchanged_ones_all_come_back(void **state)
{
    (void)state;
    try_pairs(common_exports_as_rules, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(common_rules_give_no_host_more_and_unchanged_ones_all_come_back),
        cmocka_unit_test(common_exports_give_no_host_more_and_unchanged_ones_all_come_back),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
