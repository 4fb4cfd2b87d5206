#include "bench/store/large/aged.h"

#include <stdlib.h>

#include "base/crc32c.h"
#include "base/pool.h"
#include "base/prng.h"
#include "store/paged/catalog_row.h"
#include "store/paged/entry.h"
#include "store/paged/row.h"

enum {
    USED_PERCENT = 94, /* of the data slots; the store allows 95 */
    LEAF_ENTRIES = 6,  /* of 8 that fit */
    LEAF_MARKERS = 108,
    PAGE_FILL = TREE_PAYLOAD * 7 / 10,
    CUT = 1,

    /* The parts of a fully scattered entry. */
    VALUE_SLOTS = ENTRY_HEADER + 2 * AGED_BLOCKS / 8,
    VALUE_CRCS = VALUE_SLOTS + ENTRY_SLOT * AGED_BLOCKS,
    VALUE_CRCS2 = VALUE_CRCS + 4 * AGED_BLOCKS,
    VALUE_LEN = VALUE_CRCS2 + 4 * AGED_BLOCKS,

    DIGIT_BITS = 12,
    DIGIT_VALUES = 1 << DIGIT_BITS,
    DIGITS = 3,
};

/* ---- Data. A CRC is linear, so each digit of a slot's number contributes a constant. ---- */

struct checksums {
    uint32_t crc, crc2;
};

static uint64_t digit_checksums[DIGITS][DIGIT_VALUES];

void aged_data(uint64_t slot, uint8_t block[STORE_BLOCK])
{
    memset(block, 0, STORE_BLOCK);
    put_u64(block, slot);
}

static void checksums_init(void)
{
    uint8_t block[STORE_BLOCK];

    static_assert(DIGITS % 2 == 1, "the checksum of zeros is left once");
    for (uint32_t digit = 0; digit < DIGITS; digit++) {
        for (uint64_t value = 0; value < DIGIT_VALUES; value++) {
            aged_data(value << digit * DIGIT_BITS, block);
            digit_checksums[digit][value] =
                (uint64_t)block_crc2(block) << 32 | crc32c(0, block, STORE_BLOCK);
        }
    }
}

static inline struct checksums checksums_of(uint64_t slot)
{
    const uint64_t both = digit_checksums[0][slot % DIGIT_VALUES] ^
                          digit_checksums[1][(slot >> DIGIT_BITS) % DIGIT_VALUES] ^
                          digit_checksums[2][slot >> 2 * DIGIT_BITS];

    return (struct checksums){(uint32_t)both, both >> 32 != 0 ? (uint32_t)(both >> 32) : 1};
}

static inline uint64_t data_slot(const struct aged *a, uint64_t index)
{
    const uint64_t slot = a->data_first + index;

    return slot + (slot >= a->super.blocks / 2); /* a superblock lies there */
}

static inline uint64_t add_modulo(uint64_t x, uint64_t y, uint64_t modulus)
{
    return x + y - (modulus & -(uint64_t)(x + y >= modulus));
}

/* 0: there is none. */
static uint64_t inverse_modulo(uint64_t x, uint64_t modulus)
{
    if (x <= 1)
        return x;

    const uint64_t y = inverse_modulo(modulus % x, x);
    return y == 0 ? 0 : modulus - (uint64_t)((__uint128_t)y * modulus / x);
}

/* ---- Leaves ---- */

static uint8_t entry_template[ENTRY_VALUE_MAX];

void aged_init(struct aged *a, const struct superblock *super)
{
    struct layout l = {0};

    check(super->blocks >> DIGITS * DIGIT_BITS == 0);
    a->super = *super;
    a->pages_first = super->ring_first + super->ring_blocks;
    a->data_first = super->ring_first + ring_area(super);
    a->data_slots = super->blocks - a->data_first - (SUPER_COPIES - 1);
    a->stride = (uint64_t)((double)a->data_slots * 0.6180339887498949);
    while ((a->inverse_stride = inverse_modulo(a->stride, a->data_slots)) == 0)
        a->stride++;
    a->objects = a->data_slots * USED_PERCENT / 100 / AGED_BLOCKS;
    a->lane_objects = (a->objects + LANES_MIN - 1) / LANES_MIN;
    a->entry_leaves = (a->objects + LEAF_ENTRIES - 1) / LEAF_ENTRIES;
    a->leaves = a->entry_leaves + (a->objects + LEAF_MARKERS - 1) / LEAF_MARKERS;
    check(lanes_init(&a->lanes, AGED_POOL, AGED_PGS, AGED_PGS, 0));
    for (struct store_id id = {AGED_IMAGE, 0}; id.object < LANES_MIN; id.object++)
        a->lane_first[lanes_lane(&a->lanes, lanes_place(&a->lanes, false, &id))] =
            (uint16_t)id.object;
    checksums_init();
    for (uint32_t b = 0; b < AGED_BLOCKS; b++)
        layout_set(&l, b, AGED_BLOCKS - b, 1, 1);
    check(entry_encode(entry_template, &(struct entry){0}, &l) == VALUE_LEN);
}

struct store_id aged_id(const struct aged *a, uint64_t index)
{
    return (struct store_id){AGED_IMAGE, index % a->lane_objects * LANES_MIN +
                                             a->lane_first[index / a->lane_objects]};
}

/* entry_encode() would take several times as long. */
static struct slice entry_value(const struct aged *a, uint64_t index, const struct store_id *id)
{
    const uint32_t seed = sums_object_seed(id);
    uint64_t at = (uint64_t)((__uint128_t)index * AGED_BLOCKS * a->stride % a->data_slots);

    put_u64(entry_template, 1 + (mix64(index) >> 33));
    for (size_t b = 0; b < AGED_BLOCKS; b++, at = add_modulo(at, a->stride, a->data_slots)) {
        const uint64_t slot = data_slot(a, at), little = htole64(slot);
        const struct checksums sums = checksums_of(slot);
        memcpy(entry_template + VALUE_SLOTS + ENTRY_SLOT * b, &little, ENTRY_SLOT);
        put_u32(entry_template + VALUE_CRCS + 4 * b,
                sums.crc ^ seed ^ sums_block_seed((uint32_t)b));
        put_u32(entry_template + VALUE_CRCS2 + 4 * b, sums.crc2);
    }
    return (struct slice){entry_template, VALUE_LEN};
}

static struct tree_pointer leaf_compute(const struct aged *a, uint64_t leaf, uint8_t *block)
{
    const struct tree_format format = entry_tree_format(a->super.nonce, NULL);
    const bool has_entries = leaf < a->entry_leaves;
    const uint64_t count = has_entries ? LEAF_ENTRIES : LEAF_MARKERS;
    const uint64_t first = (has_entries ? leaf : leaf - a->entry_leaves) * count;
    struct tree_pointer pointer;
    struct tree_page page;

    tree_page_begin(&page, block, 0);
    for (uint64_t i = first; i < first + count && i < a->objects; i++) {
        const struct store_id id = aged_id(a, i);
        const uint32_t lane = (uint32_t)(i / a->lane_objects);
        if (has_entries)
            tree_page_add_item(&page, &(struct tree_item){key_of_entry(AGED_POOL, lane, &id),
                                                          entry_value(a, i, &id)});
        else
            tree_page_add_item(&page, &(struct tree_item){.key = key_of_marker(lane, &id)});
    }
    tree_page_seal(&page, &format, CUT, &pointer);
    pointer.address.slot = a->pages_first + leaf;
    return pointer;
}

void aged_page(const struct aged *a, uint64_t slot, uint8_t block[STORE_BLOCK])
{
    if (slot - a->pages_first < a->leaves)
        leaf_compute(a, slot - a->pages_first, block);
}

/* ---- Trees, from the bottom up ---- */

struct writer {
    const struct aged *aged;
    void (*put)(uint64_t slot, const uint8_t *block);
    uint64_t next_slot;
    struct row *page_rows;
    struct tree_format format;
    struct tree_page pages[TREE_HEIGHT_MAX];
    uint8_t bytes[TREE_HEIGHT_MAX][TREE_PAGE];
    uint32_t height;
};

static void writer_account(struct writer *w, const struct tree_address *a)
{
    const uint64_t slots[] = {a->slot, a->mirror};

    for (uint32_t i = 0; i < 2 && slots[i] != 0 && w->format.id == TREE_OBJECTS; i++) {
        struct row *row = &w->page_rows[slots[i] / ROW_SLOTS];
        const uint32_t offset = (uint32_t)(slots[i] % ROW_SLOTS);
        bitmap_set(row->words, offset, 1);
        group_sum_add(&row->sums[offset / SLOTS_GROUP], 1, slots[i], a->crc, a->crc2);
    }
}

static struct tree_address writer_put(struct writer *w, const uint8_t *page, bool is_mirrored)
{
    struct tree_address a = {.slot = w->next_slot++};

    tree_address_seal(&a, page);
    w->put(a.slot, page);
    if (is_mirrored) {
        a.mirror = w->next_slot++;
        w->put(a.mirror, page);
    }
    writer_account(w, &a);
    return a;
}

static struct tree_pointer writer_seal(struct writer *w, uint32_t level)
{
    struct tree_pointer pointer;

    tree_page_seal(&w->pages[level], &w->format, CUT, &pointer);
    pointer.address = writer_put(w, w->bytes[level], level >= w->format.mirrored_from);
    tree_page_begin(&w->pages[level], w->bytes[level], level);
    return pointer;
}

static void writer_add_child(struct writer *w, struct tree_pointer child)
{
    const uint32_t level = child.level + 1;

    if (w->pages[level].used >= PAGE_FILL)
        writer_add_child(w, writer_seal(w, level));
    tree_page_add_pointer(&w->pages[level], &child);
    if (level == w->height)
        w->height++;
}

static void writer_add_item(struct writer *w, struct tree_item item)
{
    if (w->pages[0].used >= PAGE_FILL)
        writer_add_child(w, writer_seal(w, 0));
    tree_page_add_item(&w->pages[0], &item);
}

static void writer_begin(struct writer *w, struct tree_format format)
{
    w->format = format;
    w->height = format.mirrored_from + 1;
    for (uint32_t level = 0; level < TREE_HEIGHT_MAX; level++)
        tree_page_begin(&w->pages[level], w->bytes[level], level);
}

static struct tree_root writer_end(struct writer *w, uint64_t charge)
{
    for (uint32_t level = 0; level + 1 < w->height; level++) {
        if (w->pages[level].count > 0)
            writer_add_child(w, writer_seal(w, level));
    }
    return (struct tree_root){writer_seal(w, w->height - 1).address, charge, w->height};
}

static struct tree_root write_objects(struct writer *w)
{
    const struct aged *a = w->aged;

    writer_begin(w, entry_tree_format(a->super.nonce, NULL));
    for (uint64_t leaf = 0; leaf < a->leaves; leaf++) {
        const struct tree_pointer pointer = leaf_compute(a, leaf, w->bytes[0]);
        writer_account(w, &pointer.address);
        writer_add_child(w, pointer);
    }
    return writer_end(w, a->objects * entry_charge(AGED_BLOCKS, AGED_BLOCKS));
}

/* ---- The catalog ---- */

static void write_space_row(struct writer *w, enum row_kind kind, uint64_t number,
                            const struct row *row)
{
    uint8_t page[STORE_BLOCK], value[TREE_ADDRESS_BYTES];

    if (row_is_empty(row))
        return;
    row_encode(row, kind, number, page);
    const struct tree_address address = writer_put(w, page, false);
    tree_address_put(value, &address);
    writer_add_item(w, (struct tree_item){row_key(kind, number), {value, sizeof(value)}});
}

/* `block` is the one in the first data slot from `first` on, and moves on with it. */
static uint64_t data_word(const struct aged *a, uint64_t first, uint64_t *block,
                          struct group_sum *total)
{
    const uint64_t middle = a->super.blocks / 2, end = a->super.blocks - 1;
    struct group_sum sum = *total;
    uint64_t word = 0, next = *block;

    for (uint64_t slot = first > a->data_first ? first : a->data_first;
         slot < first + 64 && slot < end; slot++) {
        if (slot == middle)
            continue;
        if (next < a->objects * AGED_BLOCKS) {
            const struct checksums sums = checksums_of(slot);
            word |= (uint64_t)1 << slot % 64;
            group_sum_add(&sum, 1, slot, sums.crc, sums.crc2);
        }
        next = add_modulo(next, a->inverse_stride, a->data_slots);
    }
    *block = next;
    *total = sum;
    return word;
}

static void write_data_rows(struct writer *w)
{
    for (uint64_t number = 0, block = 0; number * ROW_SLOTS < w->aged->super.blocks; number++) {
        struct row row = {0};
        for (uint64_t i = 0; i < ROW_WORDS; i++)
            row.words[i] = data_word(w->aged, number * ROW_SLOTS + 64 * i, &block,
                                     &row.sums[i / SLOTS_GROUP_WORDS]);
        write_space_row(w, ROW_DATA, number, &row);
    }
}

static void write_row(struct writer *w, struct catalog_row row)
{
    uint8_t value[CATALOG_VALUE_MAX];

    writer_add_item(w, catalog_row_encode(&row, value));
}

static struct tree_root write_catalog(struct writer *w)
{
    const struct aged *a = w->aged;
    const struct tally tally = {a->objects, a->objects, .slots = a->objects * AGED_BLOCKS};

    writer_begin(w, (struct tree_format){.nonce = a->super.nonce, .id = TREE_CATALOG});
    write_data_rows(w);
    for (uint64_t number = 0; number <= a->data_first / ROW_SLOTS; number++)
        write_space_row(w, ROW_PAGES, number, &w->page_rows[number]);
    write_row(w, (struct catalog_row){KEY_ROOT, .root = {AGED_IMAGE, AGED_POOL, STORE_ROOT_IMAGE}});
    write_row(w, (struct catalog_row){KEY_IMAGE, .image = {AGED_IMAGE, tally}});
    for (uint64_t group = 0, left = a->objects; left > 0; group++) {
        struct catalog_row row = {KEY_LANE, .lane = {.pool = AGED_POOL, .group = (uint32_t)group}};
        for (uint32_t i = 0; i < CATALOG_LANES; i++) {
            row.lane.entries[i] = (uint32_t)(left < a->lane_objects ? left : a->lane_objects);
            left -= row.lane.entries[i];
        }
        write_row(w, row);
    }
    write_row(w, (struct catalog_row){KEY_POOL, .pool = a->lanes});
    return writer_end(w, 0);
}

void aged_write(const struct aged *a, void (*put)(uint64_t slot, const uint8_t *block))
{
    struct writer w = {a, put, .next_slot = a->pages_first + a->leaves};
    struct block_head head = {.nonce = a->super.nonce, .seq = CUT, .tail = CUT, .published = CUT};
    struct tree_root roots[TREE_COUNT];
    uint8_t block[STORE_BLOCK];

    w.page_rows = mem_zalloc((a->data_first / ROW_SLOTS + 1) * sizeof(struct row));
    roots[TREE_OBJECTS] = write_objects(&w);
    roots[TREE_CATALOG] = write_catalog(&w);
    tree_roots_encode(block, a->super.nonce, CUT, roots);
    head.checkpoint = writer_put(&w, block, true);
    block_seal(block, &head);
    put(ring_slot(&a->super, CUT), block);
    free(w.page_rows);
}
