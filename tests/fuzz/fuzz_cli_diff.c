/*
 * Differences of images may come from anywhere. Whatever is read is within the image, and what is
 * written of it reads the same.
 */

#include <string.h>

#include "base/check.h"
#include "meta/lineage.h"
#include "transfer/diff.h"
#include "tests/unit/cli/diff_input.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void head_reads_the_same(const struct diff_head *head)
{
    uint8_t bytes[DIFF_HEAD_MAX + 1];
    const size_t len = diff_put_head(bytes, head);
    struct input in = {.data = bytes, .left = len + 1};
    struct diff_reader again = {.read = read_input, .arg = &in};

    check(len <= DIFF_HEAD_MAX);
    bytes[len] = 'e';
    check(diff_read_head(&again) == NULL);
    check(strcmp(again.head.from, head->from) == 0 && strcmp(again.head.to, head->to) == 0);
    check(again.head.has_size && again.head.size == head->size);
    check(again.head.from_lineage == head->from_lineage &&
          again.head.to_lineage == head->to_lineage);
}

static void read_diff(const uint8_t *data, size_t size)
{
    struct input in = {.data = data, .left = size};
    struct diff_reader r = {.read = read_input, .arg = &in};
    struct diff_record record;

    if (diff_read_head(&r) != NULL)
        return;
    check(r.head.from_lineage <= LINEAGE_MAX && r.head.to_lineage <= LINEAGE_MAX);
    check(diff_has_magic(data, size));
    head_reads_the_same(&r.head);
    while (diff_read_record(&r, &record) == NULL && record.tag != 'e') {
        check(record.tag == 'w' || record.tag == 'z');
        check(record.len <= UINT64_MAX - record.offset);
        check(!r.head.has_size || record.offset + record.len <= r.head.size);
        if (record.tag == 'w') { /* the data follow */
            const size_t len = record.len < in.left ? (size_t)record.len : in.left;
            in.data += len;
            in.left -= len;
        }
    }
}

/* Random bytes hardly ever repeat a record 128 times, so they also serve as edits of a valid head. */
static void read_edited_head(const uint8_t *edits, size_t size)
{
    const struct diff_head head = {.from = "base",
                                   .to = "next",
                                   .size = 4096,
                                   .from_lineage = 12345,
                                   .to_lineage = LINEAGE_MAX};
    uint8_t bytes[DIFF_HEAD_MAX + 1];
    size_t len = diff_put_head(bytes, &head);

    bytes[len++] = 'e';
    for (size_t i = 0; i + 2 < size; i += 3)
        bytes[((size_t)edits[i] << 8 | edits[i + 1]) % len] = edits[i + 2];
    read_diff(bytes, len);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    read_diff(data, size);
    read_edited_head(data, size);
    return 0;
}
