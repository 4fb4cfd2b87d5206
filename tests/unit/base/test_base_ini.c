#include "base/ini.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/check.h"

/* "section.key=value" of each setting, and at the end "!LINE" for what cannot be read. */
static const char *read_all(const char *text, size_t len)
{
    static char out[8192];
    char *copy = malloc(len + 1);
    size_t used = 0;
    enum ini_step step;
    struct ini i;

    assert_non_null(copy);
    memcpy(copy, text, len);
    copy[len] = '\0';
    out[0] = '\0';
    ini_init(&i, copy, len);
    while ((step = ini_next(&i)) == INI_PAIR)
        used += (size_t)snprintf(out + used, sizeof(out) - used, "%s.%s=%s|", i.section, i.key,
                                 i.value);
    if (step == INI_BAD)
        snprintf(out + used, sizeof(out) - used, "!%u", i.line);
    free(copy);
    return out;
}

static void settings_are_read_as_people_type_them(void **state)
{
    static const struct {
        const char *text, *settings;
    } cases[] = {
        {"a = 1", ".a=1|"},
        {"[Node]\nName=x\n", "node.name=x|"},
        {"\xef\xbb\xbf[n]\r\n  a = 1  \r\n\r\n\tB: 2\r\n", "n.a=1|n.b=2|"},
        {"[n]\ra=1\rb=2", "n.a=1|n.b=2|"},
        {"[ n ] # why\na = 1 # one\nb = 2\t; two\nc = x#y;z", "n.a=1|n.b=2|n.c=x#y;z|"},
        {"a = \"b # c\" ; d\nb='\"'", ".a=b # c|.b=\"|"},
        {"a\xc2\xa0=\xc2\xa0 1\xc2\xa0", ".a=1|"},
        {"a = # nothing\nb =", ".a=|.b=|"},
        {"; c\n#d\n\n", ""},
        {"a = b = c", ".a=b = c|"},
        {"a 1", "!1"},
        {"a=1\n= 2", ".a=1|!2"},
        {"[n\na=1", "!1"},
        {"[n] a=1", "!1"},
        {"a = \"b", "!1"},
        {"a = \"b\" c", "!1"},
    };
    (void)state;

    for (size_t i = 0; i < COUNT_OF(cases); i++)
        assert_string_equal(read_all(cases[i].text, strlen(cases[i].text)), cases[i].settings);
}

/* Of 200 bytes, the end of a comment once was a setting. */
static void lines_have_any_length(void **state)
{
    char text[6000];
    (void)state;

    memset(text, 'x', sizeof(text));
    text[0] = '#';
    memcpy(text + 199, "listen = off", 12);
    memcpy(text + 5000, "\na = ", 5);
    text[sizeof(text) - 1] = '\0';
    const char *settings = read_all(text, strlen(text));
    assert_int_equal(strlen(settings), strlen(".a=|") + strlen(text) - 5005);
    assert_memory_equal(settings, ".a=x", 4);
}

static void what_is_no_text_is_named(void **state)
{
    char wide[] = "\xff\xfe[\0n\0]\0";
    struct ini i;
    (void)state;

    ini_init(&i, wide, sizeof(wide) - 1);
    assert_int_equal(ini_next(&i), INI_BAD);
    assert_int_equal(i.line, 0);
    assert_non_null(strstr(i.why, "UTF-16"));
    assert_string_equal(read_all("a = 1\0\nb = 2", 13), "!0");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(settings_are_read_as_people_type_them),
        cmocka_unit_test(lines_have_any_length),
        cmocka_unit_test(what_is_no_text_is_named),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
