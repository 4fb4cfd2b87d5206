#include "store/paged/row.h"

#include <errno.h>

#include "store/paged/key.h"

enum {
    ROW_MAGIC = 0x52534b53, /* "SKSR" */
    ROW_HEADER = 64,
    GROUP_BITMAP = SLOTS_GROUP / 8,
    GROUP_BYTES = GROUP_BITMAP + 12,
};

static_assert(ROW_HEADER + ROW_GROUPS * GROUP_BYTES <= STORE_BLOCK, "a row is one page");

void row_encode(const struct row *row, enum row_kind kind, uint64_t number,
                uint8_t page[STORE_BLOCK])
{
    memset(page, 0, STORE_BLOCK);
    put_u32(page, ROW_MAGIC);
    put_u32(page + 4, kind);
    put_u64(page + 8, number);
    for (size_t g = 0; g < ROW_GROUPS; g++) {
        uint8_t *at = page + ROW_HEADER + g * GROUP_BYTES;
        for (size_t i = 0; i < SLOTS_GROUP_WORDS; i++)
            put_u64(at + 8 * i, row->words[g * SLOTS_GROUP_WORDS + i]);
        at += GROUP_BITMAP;
        put_u32(at, row->sums[g].crcs);
        put_u32(at + 4, row->sums[g].crcs2);
        put_u16(at + 8, row->sums[g].slots);
        put_u16(at + 10, row->sums[g].slots_without_crc2);
    }
}

int row_decode(const uint8_t page[STORE_BLOCK], enum row_kind kind, uint64_t number,
               struct row *out)
{
    if (get_u32(page) != ROW_MAGIC || get_u32(page + 4) != kind || get_u64(page + 8) != number)
        return -EBADMSG;
    for (size_t g = 0; g < ROW_GROUPS; g++) {
        const uint8_t *at = page + ROW_HEADER + g * GROUP_BYTES;
        for (size_t i = 0; i < SLOTS_GROUP_WORDS; i++)
            out->words[g * SLOTS_GROUP_WORDS + i] = get_u64(at + 8 * i);
        at += GROUP_BITMAP;
        out->sums[g] =
            (struct group_sum){get_u32(at), get_u32(at + 4), get_u16(at + 8), get_u16(at + 10)};
    }
    return 0;
}

bool row_is_consistent(const struct row *row)
{
    for (size_t g = 0; g < ROW_GROUPS; g++) {
        const struct group_sum *sum = &row->sums[g];
        if (sum->slots != slots_count_bits(&row->words[g * SLOTS_GROUP_WORDS]) ||
            sum->slots_without_crc2 > sum->slots)
            return false;
    }
    return true;
}

bool row_is_empty(const struct row *row)
{
    static const struct row empty;

    return memcmp(row->sums, empty.sums, sizeof(empty.sums)) == 0 &&
           memcmp(row->words, empty.words, sizeof(empty.words)) == 0;
}

uint16_t row_used_slots(const struct row *row)
{
    uint32_t slots = 0;

    for (size_t g = 0; g < ROW_GROUPS; g++)
        slots += row->sums[g].slots;
    return (uint16_t)slots;
}

struct tree_key row_key(enum row_kind kind, uint64_t number)
{
    struct tree_key key = {{kind == ROW_DATA ? KEY_DATA_ROW : KEY_PAGE_ROW}};

    tree_key_put(&key, 1, 8, number);
    return key;
}

bool row_key_parse(const struct tree_key *key, enum row_kind *kind, uint64_t *number)
{
    *kind = key_kind(key) == KEY_DATA_ROW ? ROW_DATA : ROW_PAGES;
    *number = tree_key_get(key, 1, 8);
    const struct tree_key expected = row_key(*kind, *number);
    return tree_key_compare(key, &expected) == 0;
}
