#include "store/paged/entry.h"

#include "store/paged/key.h"

enum { AT_FLAGS = 8, AT_SHARD, AT_FIRST, AT_SPAN };
enum { FLAG_DELETED = 1, FLAG_CRCS2 = 2 };
enum { CRC_BYTES = 4 };

static_assert((int)ENTRY_VALUE_MAX <= (int)TREE_VALUE_MAX, "the longest entry fits into a leaf");

/* Where the parts of a value begin. */
struct parts {
    uint32_t first, span; /* blocks */
    uint32_t present, starts, slots, crcs, crcs2, end;
};

static bool bit_get(const uint8_t *bits, uint32_t i)
{
    return (bits[i / 8] >> (i % 8) & 1) != 0;
}

static void bit_set(uint8_t *bits, uint32_t i)
{
    bits[i / 8] |= (uint8_t)(1 << (i % 8));
}

static uint32_t bits_count(const uint8_t *bits, uint32_t size)
{
    uint32_t count = 0, i = 0;

    for (; i + 4 <= size; i += 4)
        count += (uint32_t)__builtin_popcount(get_u32(bits + i));
    for (; i < size; i++)
        count += (uint32_t)__builtin_popcount(bits[i]);
    return count;
}

static uint64_t slot_get(const uint8_t *at)
{
    return get_u32(at) | (uint64_t)get_u16(at + 4) << 32;
}

static void slot_put(uint8_t *at, uint64_t slot)
{
    put_u32(at, (uint32_t)slot);
    put_u16(at + 4, (uint16_t)(slot >> 32));
}

/* Up to the slots, which needs only the header. */
static struct parts parts_of_header(const uint8_t *value)
{
    const uint32_t span = value[AT_SPAN] + 1u, bitmap = (span + 7) / 8;

    return (struct parts){.first = value[AT_FIRST],
                          .span = span,
                          .present = ENTRY_HEADER,
                          .starts = ENTRY_HEADER + bitmap,
                          .slots = ENTRY_HEADER + 2 * bitmap};
}

static struct parts parts_of(const uint8_t *value)
{
    struct parts p = parts_of_header(value);
    const uint32_t bitmap = p.starts - p.present;
    const uint32_t crcs_size = CRC_BYTES * bits_count(value + p.present, bitmap);

    p.crcs = p.slots + ENTRY_SLOT * bits_count(value + p.starts, bitmap);
    p.crcs2 = p.crcs + crcs_size;
    p.end = p.crcs2 + ((value[AT_FLAGS] & FLAG_CRCS2) != 0 ? crcs_size : 0);
    return p;
}

/* ---- Encoding ---- */

static void encode_header(uint8_t *value, const struct entry *e, const struct layout *l)
{
    uint32_t first = 0, end = l->count;

    while (end > 0 && l->slots[end - 1] == 0)
        end--;
    while (first < end && l->slots[first] == 0)
        first++;
    put_u64(value, e->version);
    value[AT_FLAGS] = e->deleted ? FLAG_DELETED : 0;
    value[AT_SHARD] = e->shard;
    value[AT_FIRST] = (uint8_t)first;
    value[AT_SPAN] = (uint8_t)(end > 0 ? end - first - 1 : 0);
}

static void encode_runs(uint8_t *value, const struct layout *l)
{
    struct parts p = parts_of_header(value);
    uint64_t next = 0;

    memset(value + p.present, 0, p.slots - p.present);
    for (uint32_t i = 0; i < p.span; i++) {
        const uint64_t slot = layout_slot(l, p.first + i);
        if (slot != 0) {
            bit_set(value + p.present, i);
            value[AT_FLAGS] |= l->crcs2[p.first + i] != 0 ? FLAG_CRCS2 : 0;
        }
        if (slot != 0 && slot != next) {
            bit_set(value + p.starts, i);
            slot_put(value + p.slots, slot);
            p.slots += ENTRY_SLOT;
        }
        next = slot + slot_step(slot);
    }
}

uint32_t entry_encode(uint8_t value[ENTRY_VALUE_MAX], const struct entry *e, const struct layout *l)
{
    encode_header(value, e, l);
    encode_runs(value, l);

    const struct parts p = parts_of(value);
    for (uint32_t block = p.first, offset = 0; block < l->count; block++) {
        if (l->slots[block] == 0)
            continue;
        put_u32(value + p.crcs + offset, l->crcs[block]);
        if (p.end > p.crcs2)
            put_u32(value + p.crcs2 + offset, l->crcs2[block]);
        offset += CRC_BYTES;
    }
    return p.end;
}

/* ---- Decoding ---- */

/* Each block is in a run, each run begins at a block, and no block lies beyond the span. */
static bool bitmaps_are_valid(const uint8_t *value, struct parts p)
{
    const uint32_t size = p.starts - p.present;
    uint32_t present = 0;

    for (uint32_t i = 0; i < size; i++) {
        const uint32_t starts = value[p.starts + i], carry = present >> 7;
        present = value[p.present + i];
        const uint32_t follows_a_block = present << 1 | carry;
        if ((starts & ~present) != 0 || (present & ~follows_a_block & ~starts) != 0)
            return false;
    }
    return present >> (p.span - 8 * (size - 1)) == 0;
}

/* The number of blocks in the run with this index. */
static uint32_t run_length(const uint8_t *value, struct parts p, uint32_t run)
{
    uint32_t length = 0;

    for (uint32_t i = 0, begun = 0; i < p.span; i++) {
        begun += bit_get(value + p.starts, i);
        length += begun == run + 1 && bit_get(value + p.present, i);
    }
    return length;
}

/* No run is longer than the span, so only one near the device's end has to be measured. */
static bool runs_are_on_device(const uint8_t *value, struct parts p, uint64_t device_blocks)
{
    for (uint32_t run = 0, at = p.slots; at < p.crcs; run++, at += ENTRY_SLOT) {
        const uint64_t slot = slot_get(value + at);
        if (slot == 0 || (slot + p.span > device_blocks && slot != SLOT_ZEROS &&
                          slot + run_length(value, p, run) > device_blocks))
            return false;
    }
    return true;
}

static bool marker_is_valid(const struct tree_item *item)
{
    const uint32_t padding = 4;

    return item->value.len == 0 && tree_key_get(&item->key, TREE_KEY - padding, padding) == 0;
}

bool entry_is_valid(const struct tree_item *item, uint64_t device_blocks)
{
    const uint8_t *value = item->value.base;

    if (key_kind(&item->key) != KEY_ENTRY)
        return key_kind(&item->key) == KEY_MARKER && marker_is_valid(item);
    if (item->value.len < ENTRY_HEADER || item->value.len < parts_of_header(value).slots)
        return false;

    const struct parts p = parts_of(value);
    return p.end == item->value.len && p.first + p.span <= STORE_BLOCKS_MAX &&
           value[AT_FLAGS] <= (FLAG_DELETED | FLAG_CRCS2) && value[AT_SHARD] <= STORE_SHARD_MAX &&
           bitmaps_are_valid(value, p) && runs_are_on_device(value, p, device_blocks);
}

static void decode_layout(const uint8_t *value, struct layout *l)
{
    struct parts p = parts_of(value);
    uint64_t slot = 0;

    l->count = 0;
    for (uint32_t i = 0, offset = 0; i < p.span; i++) {
        if (!bit_get(value + p.present, i))
            continue;
        if (bit_get(value + p.starts, i)) {
            slot = slot_get(value + p.slots);
            p.slots += ENTRY_SLOT;
        }
        layout_set(l, p.first + i, slot, get_u32(value + p.crcs + offset),
                   p.end > p.crcs2 ? get_u32(value + p.crcs2 + offset) : 0);
        slot += slot_step(slot);
        offset += CRC_BYTES;
    }
}

struct entry entry_decode(struct slice value, struct layout *l)
{
    const uint8_t *bytes = value.base;

    check(value.len > ENTRY_HEADER);
    if (l != NULL)
        decode_layout(bytes, l);
    return (struct entry){.version = get_u64(bytes),
                          .shard = bytes[AT_SHARD],
                          .deleted = (bytes[AT_FLAGS] & FLAG_DELETED) != 0};
}

void entry_present(struct slice value, uint64_t present[STORE_BLOCKS_MAX / 64])
{
    const uint8_t *bytes = value.base;
    const struct parts p = parts_of_header(bytes);

    memset(present, 0, STORE_BLOCKS_MAX / 8);
    for (uint32_t i = 0, block = p.first; i < p.span; i++, block++)
        present[block / 64] |= (uint64_t)bit_get(bytes + p.present, i) << (block % 64);
}

/* ---- For the tree ---- */

static bool item_is_valid(void *device_blocks, const struct tree_item *item)
{
    return entry_is_valid(item, *(const uint64_t *)device_blocks);
}

static struct tree_summary item_summarize(const struct tree_item *item)
{
    if (key_kind(&item->key) != KEY_ENTRY)
        return (struct tree_summary){0};

    const struct entry e = entry_decode(item->value, NULL);
    return (struct tree_summary){e.version, e.deleted};
}

struct tree_format entry_tree_format(uint64_t nonce, uint64_t *device_blocks)
{
    return (struct tree_format){.nonce = nonce,
                                .id = TREE_OBJECTS,
                                .mirrored_from = OBJECTS_MIRRORED_FROM,
                                .is_valid = item_is_valid,
                                .summarize = item_summarize,
                                .arg = device_blocks};
}
