/* The MessagePack bytes that released versions have stored, and what the decoder refuses. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "meta/pack.h"

#define BYTES(literal) ((struct slice){(const uint8_t *)(literal), sizeof(literal) - 1})

static struct unpack *reading(struct slice bytes)
{
    static struct unpack u;

    unpack_init(&u, bytes);
    return &u;
}

/* Checks what was packed, empties the pack, and returns a reader of its bytes. */
static struct unpack *expect(struct pack *p, struct slice head, size_t body_len)
{
    assert_int_equal(p->len, head.len + body_len);
    assert_memory_equal(p->base, head.base, head.len);
    p->len = 0;
    return reading((struct slice){p->base, head.len + body_len});
}

static void integers_take_their_shortest_form(void **state)
{
    const struct {
        uint64_t value;
        struct slice bytes;
    } cases[] = {
        {0, BYTES("\0")},
        {127, BYTES("\x7f")},
        {128, BYTES("\xcc\x80")},
        {255, BYTES("\xcc\xff")},
        {256, BYTES("\xcd\1\0")},
        {65535, BYTES("\xcd\xff\xff")},
        {65536, BYTES("\xce\0\1\0\0")},
        {UINT32_MAX, BYTES("\xce\xff\xff\xff\xff")},
        {1ULL << 32, BYTES("\xcf\0\0\0\1\0\0\0\0")},
        {UINT64_MAX, BYTES("\xcf\xff\xff\xff\xff\xff\xff\xff\xff")},
    };
    struct pack p;

    (void)state;
    pack_init_growing(&p);
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        pack_u64(&p, cases[i].value);
        assert_int_equal(unpack_u64(expect(&p, cases[i].bytes, 0), UINT64_MAX), cases[i].value);
    }
    pack_deinit(&p);
}

static void lengths_take_their_shortest_form(void **state)
{
    const struct {
        uint32_t len;
        struct slice str, bin, array;
    } cases[] = {
        {0, BYTES("\xa0"), BYTES("\xc4\0"), BYTES("\x90")},
        {15, BYTES("\xaf"), BYTES("\xc4\x0f"), BYTES("\x9f")},
        {16, BYTES("\xb0"), BYTES("\xc4\x10"), BYTES("\xdc\0\x10")},
        {31, BYTES("\xbf"), BYTES("\xc4\x1f"), BYTES("\xdc\0\x1f")},
        {32, BYTES("\xd9\x20"), BYTES("\xc4\x20"), BYTES("\xdc\0\x20")},
        {255, BYTES("\xd9\xff"), BYTES("\xc4\xff"), BYTES("\xdc\0\xff")},
        {256, BYTES("\xda\1\0"), BYTES("\xc5\1\0"), BYTES("\xdc\1\0")},
        {65535, BYTES("\xda\xff\xff"), BYTES("\xc5\xff\xff"), BYTES("\xdc\xff\xff")},
        {65536, BYTES("\xdb\0\1\0\0"), BYTES("\xc6\0\1\0\0"), BYTES("\xdd\0\1\0\0")},
    };
    static char text[65537];
    struct pack p;

    (void)state;
    pack_init_growing(&p);
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        const uint32_t len = cases[i].len;
        memset(text, 'x', len);
        pack_str(&p, text);
        struct slice str = unpack_str(expect(&p, cases[i].str, len), len);
        assert_ptr_equal(str.base, p.base + cases[i].str.len);
        assert_int_equal(str.len, len);
        pack_bin(&p, text, len);
        assert_int_equal(unpack_bin(expect(&p, cases[i].bin, len), len).len, len);
        pack_array(&p, len);
        pack_raw(&p, text, len);
        assert_int_equal(unpack_array(expect(&p, cases[i].array, len), len), len);
    }
    pack_deinit(&p);
}

static void an_array_that_is_counted_later_has_the_widest_header(void **state)
{
    uint8_t buffer[10];
    struct pack p;

    (void)state;
    pack_init(&p, buffer, sizeof(buffer));
    size_t place = pack_array_begin(&p);
    pack_nil(&p);
    pack_bool(&p, false);
    pack_map(&p, 1);
    pack_str(&p, NULL);
    pack_bool(&p, true);
    pack_array_end(&p, place, 3);
    assert_false(p.failed);
    pack_nil(&p);
    assert_true(p.failed);

    struct unpack *u = expect(&p, BYTES("\xdd\0\0\0\3\xc0\xc2\x81\xa0\xc3"), 0);
    unpack_array_exact(u, 3);
    assert_true(unpack_try_nil(u));
    assert_false(unpack_bool(u));
    unpack_map_exact(u, 1);
    unpack_key(u, "");
    assert_true(unpack_bool(u));
}

static void false_lengths_and_unused_types_are_refused(void **state)
{
    const struct slice cases[] = {
        BYTES(""),
        BYTES("\xdd\xff\xff\xff\xff"), /* an array, a map, a string and bytes that are not there */
        BYTES("\xdf\xff\xff\xff\xff"),
        BYTES("\xdb\xff\xff\xff\xff"),
        BYTES("\xc6\xff\xff\xff\xff"),
        BYTES("\x92\1"),
        BYTES("\xa2x"),
        BYTES("\xcd\1"),
        BYTES("\xd0\1"), /* signed integers, a float, an extension, no type */
        BYTES("\xd3\0\0\0\0\0\0\0\1"),
        BYTES("\xff"),
        BYTES("\xca\0\0\0\0"),
        BYTES("\xc9\xff\xff\xff\xff"),
        BYTES("\xc1"),
    };

    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct unpack number = *reading(cases[i]), str = number, bin = number, array = number;
        unpack_u64(&number, UINT64_MAX);
        unpack_str(&str, SIZE_MAX);
        unpack_bin(&bin, SIZE_MAX);
        unpack_array(&array, UINT32_MAX);
        assert_true(number.failed && str.failed && bin.failed && array.failed);
    }
    assert_null(unpack_str(reading(BYTES("\xa2xy")), 1).base);
    assert_int_equal(unpack_u64(reading(BYTES("\5")), 4), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(integers_take_their_shortest_form),
        cmocka_unit_test(lengths_take_their_shortest_form),
        cmocka_unit_test(an_array_that_is_counted_later_has_the_widest_header),
        cmocka_unit_test(false_lengths_and_unused_types_are_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
