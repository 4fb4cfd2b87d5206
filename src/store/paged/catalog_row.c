#include "store/paged/catalog_row.h"

#include <errno.h>

enum { RANGE_NEWEST_AT = 2 * TREE_KEY, RANGE_LAST_ROOT_AT = RANGE_NEWEST_AT + 8 };

static size_t lanes_encode(const uint32_t entries[CATALOG_LANES], uint8_t *value)
{
    uint64_t bitmap = 0;
    size_t len = 8;

    for (uint32_t i = 0; i < CATALOG_LANES; i++) {
        if (entries[i] == 0)
            continue;
        bitmap |= (uint64_t)1 << i;
        put_u32(value + len, entries[i]);
        len += 4;
    }
    put_u64(value, bitmap);
    return len;
}

static void lanes_decode(const uint8_t *value, uint32_t entries[CATALOG_LANES])
{
    const uint64_t bitmap = get_u64(value);

    for (size_t i = 0, count = 0; i < CATALOG_LANES; i++)
        entries[i] = (bitmap >> i & 1) != 0 ? get_u32(value + 8 + 4 * count++) : 0;
}

static size_t sums_encode(const struct catalog_row *row, uint8_t *value)
{
    size_t len = 8;

    put_u64(value, row->sums.known);
    for (uint64_t left = row->sums.known; left != 0; left &= left - 1, len += 16) {
        put_u64(value + len, row->sums.lanes[__builtin_ctzll(left)].slots);
        put_u64(value + len + 8, row->sums.lanes[__builtin_ctzll(left)].digest);
    }
    return len;
}

static void sums_decode(const uint8_t *value, struct catalog_row *row)
{
    const uint8_t *at = value + 8;

    row->sums.known = get_u64(value);
    memset(row->sums.lanes, 0, sizeof(row->sums.lanes));
    for (uint64_t left = row->sums.known; left != 0; left &= left - 1, at += 16)
        row->sums.lanes[__builtin_ctzll(left)] = (struct lane_sum){get_u64(at), get_u64(at + 8)};
}

static size_t range_encode(const struct unknown_range *r, struct tree_key *key, uint8_t *value)
{
    tree_key_put(key, 1, 8, r->serial);
    tree_key_put(key, 9, 4, r->pool);
    tree_key_put(key, 13, 4, r->modulus);
    tree_key_put(key, 17, 4, r->remainder);
    if (key_kind(key) == KEY_RESOLVED)
        return 0;
    memcpy(value, &r->first, TREE_KEY);
    memcpy(value + TREE_KEY, &r->end, TREE_KEY);
    put_u64(value + RANGE_NEWEST_AT, r->newest);
    if (r->last_root == 0)
        return RANGE_LAST_ROOT_AT;
    put_u32(value + RANGE_LAST_ROOT_AT, r->last_root);
    return RANGE_LAST_ROOT_AT + 4;
}

static bool range_decode(const struct tree_key *key, const uint8_t *value, struct unknown_range *r)
{
    r->serial = tree_key_get(key, 1, 8);
    r->pool = (uint32_t)tree_key_get(key, 9, 4);
    r->modulus = (uint32_t)tree_key_get(key, 13, 4);
    r->remainder = (uint32_t)tree_key_get(key, 17, 4);
    memcpy(&r->first, value, TREE_KEY);
    memcpy(&r->end, value + TREE_KEY, TREE_KEY);
    r->newest = get_u64(value + RANGE_NEWEST_AT);
    r->last_root = get_u32(value + RANGE_LAST_ROOT_AT);
    if (r->serial == 0 || r->serial > INT64_MAX || r->modulus > LANES_TURN_MAX)
        return false;
    return r->remainder < r->modulus || (key_kind(key) == KEY_UNKNOWN && r->remainder == 0);
}

static size_t row_encode(const struct catalog_row *row, struct tree_key *key, uint8_t *value)
{
    switch (row->kind) {
    case KEY_ROOT:
        tree_key_put(key, 1, 4, row->root.id);
        put_u32(value, row->root.pool);
        value[4] = (uint8_t)row->root.kind;
        return 5;
    case KEY_IMAGE:
        tree_key_put(key, 1, 8, row->image.id);
        put_u64(value, row->image.tally.entries);
        put_u64(value + 8, row->image.tally.objects);
        put_u64(value + 16, row->image.tally.tombstones);
        put_u64(value + 24, row->image.tally.slots);
        return 32;
    case KEY_LANE:
        tree_key_put(key, 1, 4, row->lane.pool);
        tree_key_put(key, 5, 3, row->lane.group);
        return lanes_encode(row->lane.entries, value);
    case KEY_SUM:
        tree_key_put(key, 1, 4, row->sums.pool);
        tree_key_put(key, 5, 3, row->sums.group);
        return sums_encode(row, value);
    case KEY_UNKNOWN:
    case KEY_RESOLVED:
        return range_encode(&row->range, key, value);
    case KEY_POOL:
        tree_key_put(key, 1, 4, row->pool.pool);
        put_u32(value, row->pool.turn);
        put_u32(value + 4, row->pool.pg_count);
        put_u32(value + 8, row->pool.run_shift);
        return 12;
    case KEY_DROP:
        tree_key_put(key, 1, 8, row->drop.pg);
        tree_key_put(key, 9, 8, row->drop.version);
        tree_key_put(key, 17, 4, row->drop.boot);
        return 0;
    case KEY_ENTRY:
    case KEY_MARKER:
    case KEY_DATA_ROW:
    case KEY_PAGE_ROW:
        break;
    }
    never("not a kind of catalog row");
}

struct tree_item catalog_row_encode(const struct catalog_row *row, uint8_t value[CATALOG_VALUE_MAX])
{
    struct tree_key key = {{(uint8_t)row->kind}};
    const size_t len = row_encode(row, &key, value);

    return (struct tree_item){key, {value, len}};
}

static bool row_decode(const struct tree_key *key, const uint8_t *value, struct catalog_row *row)
{
    const uint32_t id = (uint32_t)tree_key_get(key, 1, 4);
    struct tally *t = &row->image.tally;

    row->kind = key_kind(key);
    switch (row->kind) {
    case KEY_ROOT:
        row->root.id = id;
        row->root.pool = get_u32(value);
        row->root.kind = (enum store_root_kind)value[4];
        return value[4] <= STORE_ROOT_VOLUME;
    case KEY_IMAGE:
        row->image.id = tree_key_get(key, 1, 8);
        *t = (struct tally){get_u64(value), get_u64(value + 8), get_u64(value + 16),
                            get_u64(value + 24)};
        return t->objects <= t->entries && t->tombstones <= t->entries - t->objects;
    case KEY_LANE:
        row->lane.pool = id;
        row->lane.group = (uint32_t)tree_key_get(key, 5, 3);
        lanes_decode(value, row->lane.entries);
        return row->lane.group < CATALOG_PGS_MAX / CATALOG_LANES;
    case KEY_SUM:
        row->sums.pool = id;
        row->sums.group = (uint32_t)tree_key_get(key, 5, 3);
        sums_decode(value, row);
        return row->sums.group < CATALOG_PGS_MAX / CATALOG_LANES;
    case KEY_UNKNOWN:
    case KEY_RESOLVED:
        return range_decode(key, value, &row->range);
    case KEY_POOL:
        return lanes_init(&row->pool, id, get_u32(value), get_u32(value + 4), get_u32(value + 8)) &&
               row->pool.pg_count <= CATALOG_PGS_MAX;
    case KEY_DROP:
        row->drop = (struct store_drop){tree_key_get(key, 1, 8), tree_key_get(key, 9, 8),
                                        (uint32_t)tree_key_get(key, 17, 4)};
        return row->drop.version != 0;
    case KEY_ENTRY:
    case KEY_MARKER:
    case KEY_DATA_ROW:
    case KEY_PAGE_ROW:
        break;
    }
    return false;
}

/* Encoding the result again checks the length, and all padding. */
int catalog_row_decode(const struct tree_item *item, struct catalog_row *out)
{
    uint8_t padded[CATALOG_VALUE_MAX] = {0}, value[CATALOG_VALUE_MAX];
    const size_t len = item->value.len;

    if (len > sizeof(padded))
        return -EBADMSG;
    memcpy(padded, item->value.base, len);
    if (!row_decode(&item->key, padded, out))
        return -EBADMSG;
    const struct tree_item again = catalog_row_encode(out, value);
    const bool is_same = tree_key_compare(&again.key, &item->key) == 0 && again.value.len == len &&
                         memcmp(value, padded, len) == 0;
    return is_same ? 0 : -EBADMSG;
}
