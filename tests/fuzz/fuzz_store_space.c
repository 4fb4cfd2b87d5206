/*
 * A space row of any bytes is refused, or marks exactly the slots that it counts. A delta of any
 * runs does to it what flipping each bit does.
 */

#include "store/internal.h"
#include "store/paged/delta.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { HEADER = 16, RUNS_MAX = 4096, DEVICE_SLOTS = ROW_SLOTS - 100 };

static void mark(const struct row *row)
{
    struct slots sl;
    uint64_t used = 10;

    slots_init(&sl, DEVICE_SLOTS);
    slots_mark_used(&sl, 0, used);
    slots_make_zone(&sl, 1, (uint64_t)3 * SLOTS_GROUP);
    for (size_t g = 0; g < ROW_GROUPS; g++) {
        if (slots_use_group(&sl, g, &row->words[g * SLOTS_GROUP_WORDS], row->sums[g].slots))
            used += row->sums[g].slots;
    }
    check(sl.free + sl.zone_free + used == DEVICE_SLOTS);
    for (size_t g = 0; g < ROW_GROUPS; g++)
        used -= slots_count_bits(&sl.words[g * SLOTS_GROUP_WORDS]);
    check(used == 0);
    slots_deinit(&sl);
}

static void change(struct row *row, const uint8_t *runs, size_t count)
{
    static uint8_t page[STORE_BLOCK], expected_page[STORE_BLOCK];
    struct row expected = *row;
    struct delta delta = {0}, inverse = {0};

    for (const uint8_t *run = runs; run < runs + 3 * count; run += 3) {
        for (uint32_t k = 0; k <= run[2] % 16u; k++) {
            const uint32_t slot = (get_u16(run) + k) % ROW_SLOTS;
            const int sign = bitmap_has(expected.words, slot) ? -1 : 1;
            expected.words[slot / 64] ^= (uint64_t)1 << (slot % 64);
            group_sum_add(&expected.sums[slot / SLOTS_GROUP], sign, slot, slot, slot % 3);
            delta_add(&delta, sign, slot, slot, slot % 3);
        }
    }
    delta_apply(&delta, 0, row);
    row_encode(row, ROW_DATA, 0, page);
    row_encode(&expected, ROW_DATA, 0, expected_page);
    check(memcmp(page, expected_page, STORE_BLOCK) == 0);
    check(row_decode(page, ROW_DATA, 0, row) == 0);
    check(memcmp(row->words, expected.words, sizeof(row->words)) == 0);
    check(memcmp(row->sums, expected.sums, sizeof(row->sums)) == 0);

    delta_merge(&inverse, -1, &delta);
    delta_merge(&inverse, 1, &delta);
    delta_read(&inverse, 0, &expected);
    check(row_is_empty(&expected));
    delta_clear(&delta);
    delta_clear(&inverse);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static uint8_t page[STORE_BLOCK];
    const size_t len = least_of(size, STORE_BLOCK);
    struct row row = {0};
    enum row_kind kind;
    uint64_t number;

    memset(page, 0, sizeof(page));
    memcpy(page, data, len);
    if (row_key_parse((const struct tree_key *)page, &kind, &number))
        check(memcmp(row_key(kind, number).bytes, page, TREE_KEY) == 0);
    if (row_decode(page, ROW_DATA, 0, &row) < 0) { /* get past the header */
        row_encode(&row, ROW_DATA, 0, page);
        memcpy(page + HEADER, data, least_of(len, STORE_BLOCK - HEADER));
        check(row_decode(page, ROW_DATA, 0, &row) == 0);
    }
    if (!row_is_consistent(&row))
        row = (struct row){0};
    mark(&row);
    change(&row, data, least_of(size / 3, RUNS_MAX));
    if (row_is_consistent(&row))
        mark(&row);
    return 0;
}
