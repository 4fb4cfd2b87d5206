/* Keys, lanes, entries and pages, byte by byte. */

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/prng.h"
#include "store/paged/entry.h"
#include "store/paged/key.h"

static const struct store_id any_id = {0x0a0b0c0d01020304, 0x1112131415161718};

static void a_pg_is_a_range_of_lanes_however_the_pool_is_split(void **state)
{
    (void)state;
    static const uint32_t first_counts[] = {1, 3, 8, 100, 8191, 8193};
    struct prng prng;

    prng_init(&prng, 1);
    for (uint32_t i = 0; i < 20000; i++) {
        const uint32_t first = first_counts[i % COUNT_OF(first_counts)];
        const uint32_t turn = first << (1 + prng_below(&prng, 8));
        const uint32_t count = turn - (uint32_t)prng_below(&prng, turn / 2 + 1);
        const uint64_t place = prng_next(&prng);
        struct lanes before, after;
        assert_true(lanes_init(&before, 5, first, first, 0));
        assert_true(lanes_init(&after, 5, turn, count, 0));

        const uint32_t lane = lanes_lane(&before, place);
        const uint64_t pg = lanes_pg(&after, place);
        const struct lane_range own = lanes_of_pg(&after, pg);
        assert_int_equal(lanes_lane(&after, place), lane);
        assert_in_range(lane, own.first, own.end - 1);
        assert_int_equal(place % own.modulus, own.remainder);

        const uint64_t other_pg = (uint64_t)5 << 32 | prng_below(&prng, count);
        const struct lane_range other = lanes_of_pg(&after, other_pg);
        assert_true(other_pg == pg || other.is_shared || lane < other.first || lane >= other.end);
    }
}

static void impossible_pools_have_no_lanes(void **state)
{
    (void)state;
    struct lanes l;

    assert_false(lanes_init(&l, 1, 0, 0, 0));
    assert_false(lanes_init(&l, 1, 8, 9, 0));
    assert_false(lanes_init(&l, 1, 8, 3, 0));
    assert_false(lanes_init(&l, 1, 7, 6, 0));
    assert_false(lanes_init(&l, 1, 8, 8, 64));
    assert_true(lanes_init(&l, 1, 8, 6, 0));
    assert_int_equal(lanes_of_pg(&l, (uint64_t)1 << 32 | 6).end, 0);
    assert_int_equal(lanes_of_pg(&l, (uint64_t)2 << 32).end, 0);
}

static void keys_have_their_documented_bytes(void **state)
{
    (void)state;
    const struct tree_key entry = key_of_entry(0x21222324, 0x313233, &any_id);
    const struct tree_key marker = key_of_marker(0x313233, &any_id);
    struct lanes l;

    assert_memory_equal(&entry,
                        "\x01\x21\x22\x23\x24\x31\x32\x33\x01\x02\x03\x04"
                        "\x11\x12\x13\x14\x15\x16\x17\x18\x0a\x0b\x0c\x0d",
                        TREE_KEY);
    assert_memory_equal(&marker,
                        "\x02\x01\x02\x03\x04\x0a\x0b\x0c\x0d\x31\x32\x33"
                        "\x11\x12\x13\x14\x15\x16\x17\x18\0\0\0\0",
                        TREE_KEY);
    assert_true(key_id(&entry).image == any_id.image && key_id(&entry).object == any_id.object);
    assert_true(key_id(&marker).image == any_id.image && key_id(&marker).object == any_id.object);
    assert_true(key_lane(&entry) == 0x313233 && key_lane(&marker) == 0x313233);
    assert_int_equal(key_pool(&entry), 0x21222324);
    assert_true(lanes_init(&l, 1, 12, 12, 0));
    assert_int_equal(lanes_lane(&l, 5), 2 << 12 | 0xa00);
}

static void any_layout(struct prng *prng, struct layout *l)
{
    const uint32_t count = (uint32_t)prng_below(prng, STORE_BLOCKS_MAX + 1);
    const uint64_t run = 1 + prng_below(prng, 8), with_crc2 = prng_below(prng, 3);
    uint64_t slot = 0;

    l->count = 0;
    for (uint32_t block = 0; block < count; block++, slot += slot_step(slot)) {
        const uint64_t r = prng_next(prng);
        if (prng_chance(prng, 1, run))
            slot = (const uint64_t[]){0, SLOT_ZEROS, r >> 20, r >> 60}[r % 4];
        layout_set(l, block, slot, (uint32_t)r, r % 2 < with_crc2 ? (uint32_t)(r >> 32) : 0);
    }
}

static void any_entry_decodes_to_itself_within_its_charge(void **state)
{
    (void)state;
    uint8_t value[ENTRY_VALUE_MAX];
    struct tree_item item = {key_of_entry(1, 2, &any_id), {value, 0}};
    struct layout in, out;
    struct prng prng;

    prng_init(&prng, 1);
    for (uint32_t i = 0; i < 2000; i++) {
        const struct entry e = {prng_next(&prng), (uint8_t)(i % 32), i % 3 == 0};
        uint64_t present[STORE_BLOCKS_MAX / 64];
        uint32_t blocks = 0;
        any_layout(&prng, &in);
        item.value.len = entry_encode(value, &e, &in);
        assert_true(entry_is_valid(&item, STORE_SLOTS_MAX));

        const struct entry got = entry_decode(item.value, &out);
        assert_true(got.version == e.version && got.shard == e.shard && got.deleted == e.deleted);
        entry_present(item.value, present);
        for (uint32_t b = 0; b < STORE_BLOCKS_MAX; b++) {
            const bool is_there = layout_slot(&in, b) != 0;
            assert_int_equal(layout_slot(&out, b), layout_slot(&in, b));
            assert_int_equal(present[b / 64] >> (b % 64) & 1, is_there);
            assert_true(!is_there || (out.crcs[b] == in.crcs[b] && out.crcs2[b] == in.crcs2[b]));
            blocks += is_there;
        }
        assert_true(tree_item_size(&item) + TREE_ITEM_HEADER <= entry_charge(blocks, in.count));
    }
    for (uint32_t block = 0; block < STORE_BLOCKS_MAX; block++)
        layout_set(&in, block, 1000 - block, 1, 1);
    assert_int_equal(entry_encode(value, &(struct entry){0}, &in), ENTRY_VALUE_MAX);
}

/* Whether its last slot begins a run or ends one. */
static void an_entry_is_valid_only_on_a_device_that_has_all_its_slots(void **state)
{
    (void)state;
    uint8_t value[ENTRY_VALUE_MAX];
    struct tree_item item = {key_of_entry(1, 2, &any_id), {value, 0}};
    struct layout l;
    struct prng prng;

    prng_init(&prng, 2);
    for (uint32_t i = 0; i < 2000; i++) {
        uint64_t last = 0;
        any_layout(&prng, &l);
        for (uint32_t b = 0; b < l.count; b++)
            last = slot_is_real(l.slots[b]) && l.slots[b] > last ? l.slots[b] : last;
        item.value.len = entry_encode(value, &(struct entry){0}, &l);
        assert_true(entry_is_valid(&item, last + 1));
        assert_true(last == 0 || !entry_is_valid(&item, last));
    }
}

enum {
    VALUE_AT = TREE_PAGE_HEADER + TREE_ITEM_HEADER,
    VALUE_LEN = 36,
    MARKER_AT = VALUE_AT + VALUE_LEN
};

static struct tree_pointer make_leaf(uint8_t bytes[TREE_PAGE], const struct tree_format *f)
{
    uint8_t value[ENTRY_VALUE_MAX];
    struct tree_item item = {key_of_entry(1, 2, &any_id), {value, 0}};
    struct layout l = {0};
    struct tree_pointer pointer;
    struct tree_page page;

    layout_set(&l, 3, 98, 0xa1, 0xb1);
    layout_set(&l, 4, 99, 0xa2, 0xb2);
    item.value.len = entry_encode(value, &(struct entry){.version = 9, .shard = 6}, &l);
    tree_page_begin(&page, bytes, 0);
    tree_page_add_item(&page, &item);
    tree_page_add_item(&page, &(struct tree_item){.key = key_of_marker(2, &any_id)});
    tree_page_seal(&page, f, 0x44, &pointer);
    return pointer;
}

static void pages_have_their_documented_bytes(void **state)
{
    (void)state;
    const struct tree_format f = entry_tree_format(0x77, &(uint64_t){100});
    uint8_t bytes[TREE_PAGE];
    struct tree_pointer leaf = make_leaf(bytes, &f);
    struct tree_page parent;

    assert_memory_equal(bytes, "SKPG\1\0\0\0\x77\0\0\0\0\0\0\0\x44\0\0\0\0\0\0\0\2\0\x58\0", 28);
    assert_memory_equal(bytes + VALUE_AT,
                        "\x09\0\0\0\0\0\0\0\2\6\3\1\3\1\x62\0\0\0\0\0"
                        "\xa1\0\0\0\xa2\0\0\0\xb1\0\0\0\xb2\0\0\0",
                        VALUE_LEN);
    leaf.address = (struct tree_address){.slot = 0x51, .crc = 0x52, .crc2 = 0x53};
    leaf.summary.has_tombstones = true;
    tree_page_begin(&parent, bytes, 1);
    tree_page_add_pointer(&parent, &leaf);
    assert_memory_equal(bytes + TREE_PAGE_HEADER + TREE_KEY,
                        "\x09\0\0\0\0\0\0\0\x58\x80\x51\0\0\0\0\0\x52\0\0\0\x53\0\0\0",
                        TREE_POINTER - TREE_KEY);
}

static void a_leaf_that_breaks_any_rule_is_refused(void **state)
{
    (void)state;
    static const uint8_t edits[][2] = {
        {0, 'X'},              /* magic */
        {4, 2},                /* version */
        {6, TREE_CATALOG},     /* tree */
        {7, 1},                /* level */
        {8, 0},                /* nonce */
        {24, 1},               /* fewer items than bytes */
        {24, 3},               /* more */
        {27, 0x10},            /* more bytes than a page has */
        {VALUE_AT - 1, 1},     /* a value past the end */
        {VALUE_AT + 8, 0},     /* checksums left over */
        {VALUE_AT + 8, 6},     /* an unknown flag */
        {VALUE_AT + 9, 32},    /* shard */
        {VALUE_AT + 10, 255},  /* blocks past the object */
        {VALUE_AT + 11, 0},    /* a block past the span */
        {VALUE_AT + 13, 2},    /* a block in no run */
        {VALUE_AT + 14, 0},    /* no slot */
        {VALUE_AT + 14, 99},   /* a run past the device */
        {MARKER_AT, KEY_POOL}, /* a key of another tree */
        {MARKER_AT + 23, 1},   /* padding */
    };
    const struct tree_format f = entry_tree_format(0x77, &(uint64_t){100});
    uint8_t bytes[TREE_PAGE];
    struct tree_page page;

    for (size_t i = 0; i < COUNT_OF(edits); i++) {
        make_leaf(bytes, &f);
        assert_int_equal(tree_page_open(&page, &f, bytes), 0);
        bytes[edits[i][0]] = edits[i][1];
        assert_int_equal(tree_page_open(&page, &f, bytes), -EBADMSG);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_pg_is_a_range_of_lanes_however_the_pool_is_split),
        cmocka_unit_test(impossible_pools_have_no_lanes),
        cmocka_unit_test(keys_have_their_documented_bytes),
        cmocka_unit_test(any_entry_decodes_to_itself_within_its_charge),
        cmocka_unit_test(an_entry_is_valid_only_on_a_device_that_has_all_its_slots),
        cmocka_unit_test(pages_have_their_documented_bytes),
        cmocka_unit_test(a_leaf_that_breaks_any_rule_is_refused),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
