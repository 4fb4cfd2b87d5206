/* Networks as people write them, and who is in them. */

#include "meta/map/map.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <cmocka.h>

static void networks_go_there_and_back(void **state)
{
    static const char *const texts[] = {"10.0.0.0/8",       "127.0.0.1", "0.0.0.0/0",
                                        "192.168.1.128/25", "fd00::/8",  "::1",
                                        "2001:db8::/33",    "::/0"};
    char text[MAP_NETWORK_STR];
    struct map_network n;

    (void)state;
    for (size_t i = 0; i < COUNT_OF(texts); i++) {
        assert_null(map_network_parse(texts[i], &n));
        assert_true(map_network_is_valid(&n));
        map_network_format(&n, text, sizeof(text));
        assert_string_equal(text, texts[i]);
    }
    /* The same by another name. */
    assert_null(map_network_parse("::ffff:10.0.0.0/104", &n));
    map_network_format(&n, text, sizeof(text));
    assert_string_equal(text, "10.0.0.0/8");
    assert_null(map_network_parse("10.1.2.3/32", &n));
    map_network_format(&n, text, sizeof(text));
    assert_string_equal(text, "10.1.2.3");
}

static void what_is_no_network_is_refused_with_its_reason(void **state)
{
    static const struct {
        const char *text, *why;
    } cases[] = {{"", "IP address"},
                 {"/8", "IP address"},
                 {"home", "IP address"},
                 {"10/8", "IP address"},
                 {"10.0.0/24", "IP address"},
                 {"10.0.0.0.0", "IP address"},
                 {"010.0.0.0/8", "IP address"},
                 {" 10.0.0.0/8", "IP address"},
                 {"10.0.0.0:80", "IP address"},
                 {"[fd00::]/8", "IP address"},
                 {"fe80::1%eth0", "IP address"},
                 {"10.0.0.0/", "0 to 32"},
                 {"10.0.0.0/33", "0 to 32"},
                 {"10.0.0.0/-1", "0 to 32"},
                 {"10.0.0.0/8 ", "0 to 32"},
                 {"10.0.0.0/8/8", "0 to 32"},
                 {"10.0.0.0/255.0.0.0", "0 to 32"},
                 {"10.0.0.0/18446744073709551617", "0 to 32"},
                 {"fd00::/129", "0 to 128"},
                 {"1111:2222:3333:4444:5555:6666:7777:8888:9999:aaaa", "IP address"},
                 {"10.0.0.1/8", "bits set"},
                 {"fd00::1/127", "bits set"}};
    struct map_network n;

    (void)state;
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        const char *why = map_network_parse(cases[i].text, &n);
        assert_non_null(why);
        assert_non_null(strstr(why, cases[i].why));
        assert_int_equal(n.bits != 0, strstr(why, "bits set") != NULL);
    }
}

static void an_address_with_a_length_tells_what_may_be_meant(void **state)
{
    char text[MAP_NETWORK_STR];
    struct map_network n;

    (void)state;
    assert_non_null(map_network_parse("10.250.3.4/9", &n));
    map_network_format(&n, text, sizeof(text));
    assert_string_equal(text, "10.128.0.0/9");
}

static void an_address_is_in_its_networks(void **state)
{
    static const struct {
        const char *network, *addr;
        bool has;
    } cases[] = {{"10.0.0.0/8", "10.255.0.1:1", true},    {"10.0.0.0/8", "11.0.0.1:1", false},
                 {"10.128.0.0/9", "10.127.0.1:1", false}, {"127.0.0.1", "127.0.0.1:1", true},
                 {"127.0.0.1", "127.0.0.2:1", false},     {"0.0.0.0/0", "1.2.3.4:1", true},
                 {"0.0.0.0/0", "[fd00::1]:1", false},     {"::/0", "1.2.3.4:1", true},
                 {"fd00::/8", "[fd12::1]:1", true},       {"fd00::/8", "[fe00::1]:1", false}};
    struct map_network n;
    struct loop_addr a;

    (void)state;
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        assert_null(map_network_parse(cases[i].network, &n));
        assert_true(loop_addr_parse(cases[i].addr, &a));
        assert_int_equal(map_network_has(&n, &a), cases[i].has);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(networks_go_there_and_back),
        cmocka_unit_test(what_is_no_network_is_refused_with_its_reason),
        cmocka_unit_test(an_address_with_a_length_tells_what_may_be_meant),
        cmocka_unit_test(an_address_is_in_its_networks),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
