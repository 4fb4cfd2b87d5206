/* The form of differences: byte by byte, as Ceph documents it. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "base/check.h"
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

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_is_written_has_the_documented_form),
        cmocka_unit_test(what_is_documented_can_be_read),
        cmocka_unit_test(a_stream_that_was_cut_off_is_noticed_wherever_it_was),
        cmocka_unit_test(data_beyond_the_end_of_the_image_is_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
