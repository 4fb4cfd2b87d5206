/* The form of differences: byte by byte, as Ceph documents it. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "base/check.h"
#include "base/prng.h"
#include "meta/lineage.h"
#include "transfer/diff.h"
#include "tests/unit/cli/diff_input.h"

static const uint8_t example[] = "rbd diff v1\n"
                                 "f\1\0\0\0a"
                                 "t\2\0\0\0bc"
                                 "s\0\0\1\0\0\0\0\0"
                                 "w\0\2\0\0\0\0\0\0\3\0\0\0\0\0\0\0xyz"
                                 "z\0\4\0\0\0\0\0\0\0\x10\0\0\0\0\0\0"
                                 "e";

static void what_is_written_has_the_documented_form(void **state)
{
    const struct diff_head head = {.from = "a", .to = "bc", .size = 65536};
    uint8_t bytes[DIFF_HEAD_MAX + 2 * DIFF_RECORD + 4];
    size_t len = diff_put_head(bytes, &head);

    (void)state;
    len += diff_put_record(bytes + len, 'w', 512, 3);
    memcpy(bytes + len, "xyz", 3);
    len += 3;
    len += diff_put_record(bytes + len, 'z', 1024, 4096);
    bytes[len++] = 'e';
    assert_int_equal(len, sizeof(example) - 1);
    assert_memory_equal(bytes, example, len);
}

static void what_is_documented_can_be_read(void **state)
{
    struct input in = {.data = example, .left = sizeof(example) - 1};
    struct diff_reader r = {.read = read_input, .arg = &in};
    struct diff_record record;
    char data[3];

    (void)state;
    assert_null(diff_read_head(&r));
    assert_string_equal(r.head.from, "a");
    assert_string_equal(r.head.to, "bc");
    assert_int_equal(r.head.size, 65536);
    assert_null(diff_read_record(&r, &record));
    assert_int_equal(record.tag, 'w');
    assert_int_equal(record.offset, 512);
    assert_int_equal(record.len, 3);
    assert_true(read_input(&in, data, sizeof(data)));
    assert_null(diff_read_record(&r, &record));
    assert_int_equal(record.tag, 'z');
    assert_int_equal(record.offset, 1024);
    assert_int_equal(record.len, 4096);
    assert_null(diff_read_record(&r, &record));
    assert_int_equal(record.tag, 'e');
    assert_int_equal(in.left, 0);
}

/* Up to the end, each beginning of it says that something is missing. */
static void a_stream_that_was_cut_off_is_noticed_wherever_it_was(void **state)
{
    (void)state;
    for (size_t size = 0; size < sizeof(example) - 1; size++) {
        struct input in = {.data = example, .left = size};
        struct diff_reader r = {.read = read_input, .arg = &in};
        struct diff_record record = {0};
        const char *wrong = diff_read_head(&r);
        char data[3];

        while (wrong == NULL) {
            wrong = diff_read_record(&r, &record);
            assert_true(wrong != NULL || record.tag != 'e');
            if (wrong == NULL && record.tag == 'w' && !read_input(&in, data, sizeof(data)))
                break;
        }
    }
}

static void data_beyond_the_end_of_the_image_is_refused(void **state)
{
    static const uint8_t bad[] = "rbd diff v1\n"
                                 "s\0\0\1\0\0\0\0\0"
                                 "z\1\0\0\0\0\0\0\0\377\377\377\377\377\377\377\377";
    struct input in = {.data = bad, .left = sizeof(bad) - 1};
    struct diff_reader r = {.read = read_input, .arg = &in};
    struct diff_record record;

    (void)state;
    assert_null(diff_read_head(&r));
    assert_non_null(diff_read_record(&r, &record));
}

static const char *read_head(uint8_t *bytes, size_t len, struct diff_head *out)
{
    struct input in = {.data = bytes, .left = len + 1};
    struct diff_reader r = {.read = read_input, .arg = &in};

    bytes[len] = 'e';
    const char *wrong = diff_read_head(&r);
    *out = r.head;
    return wrong;
}

/* So a reader that knows nothing of lineages sees the same diff. */
static void lineages_are_repeats_of_the_heads_own_records(void **state)
{
    static const char plain[] = "rbd diff v1\nf\1\0\0\0at\2\0\0\0bcs\0\0\1\0\0\0\0\0";
    static const char one[] = "f\1\0\0\0a", zero[] = "s\0\0\1\0\0\0\0\0";
    const struct diff_head head = {
        .from = "a", .to = "bc", .size = 65536, .from_lineage = 5, .to_lineage = 2};
    uint8_t bytes[DIFF_HEAD_MAX + 1];
    const size_t len = diff_put_head(bytes, &head);
    size_t at = sizeof(plain) - 1;
    struct diff_head got;

    (void)state;
    assert_memory_equal(bytes, plain, at);
    for (uint32_t bit = 0; bit < DIFF_LINEAGE_BITS; bit++) {
        const bool is_set = bit == 0 || bit == 2 || bit == 65;
        const size_t record = (is_set ? sizeof(one) : sizeof(zero)) - 1;
        assert_memory_equal(bytes + at, is_set ? one : zero, record);
        at += record;
    }
    assert_int_equal(at, len);
    bytes[len - 1] = 1; /* another size */
    assert_non_null(read_head(bytes, len, &got));
    assert_null(read_head(bytes, len - (sizeof(zero) - 1), &got));
    assert_int_equal(got.from_lineage | got.to_lineage, 0);
}

static void any_lineages_are_read_back_with_names_of_any_length(void **state)
{
    uint8_t bytes[DIFF_HEAD_MAX + 1];
    struct prng prng;
    struct diff_head got;

    (void)state;
    prng_init(&prng, 1);
    for (uint32_t round = 0; round < 1000; round++) {
        struct diff_head head = {.size = prng_below(&prng, UINT64_MAX)};
        if (round % 3 != 0) {
            memset(head.from, 'f', 1 + prng_below(&prng, META_NAME_MAX - 1));
            head.from_lineage = 1 + prng_below(&prng, LINEAGE_MAX);
        }
        if (round % 3 != 1) {
            memset(head.to, 't', 1 + prng_below(&prng, META_NAME_MAX - 1));
            head.to_lineage = 1 + prng_below(&prng, LINEAGE_MAX);
        }
        assert_null(read_head(bytes, diff_put_head(bytes, &head), &got));
        assert_int_equal(got.from_lineage, head.from_lineage);
        assert_int_equal(got.to_lineage, head.to_lineage);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_is_written_has_the_documented_form),
        cmocka_unit_test(what_is_documented_can_be_read),
        cmocka_unit_test(a_stream_that_was_cut_off_is_noticed_wherever_it_was),
        cmocka_unit_test(data_beyond_the_end_of_the_image_is_refused),
        cmocka_unit_test(lineages_are_repeats_of_the_heads_own_records),
        cmocka_unit_test(any_lineages_are_read_back_with_names_of_any_length),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
