#include "store/paged/key.h"

#include "base/place.h"

/* Offsets of the fields. */
enum { ENTRY_POOL = 1, ENTRY_LANE = 5, ENTRY_ROOT = 8, ENTRY_OBJECT = 12, ENTRY_LAYER = 20 };
enum { MARKER_ROOT = 1, MARKER_LAYER = 5, MARKER_LANE = 9, MARKER_OBJECT = 12 };
enum { LANE_BYTES = 3 };

bool lanes_init(struct lanes *l, uint32_t pool, uint32_t turn, uint32_t pg_count,
                uint32_t run_shift)
{
    const uint32_t pgs_min = turn % 2 == 0 ? turn / 2 : turn;

    if (turn == 0 || turn > LANES_TURN_MAX || pg_count < pgs_min || pg_count > turn ||
        run_shift >= 64)
        return false;
    *l = (struct lanes){pool, turn, pg_count, run_shift, .odd = turn >> __builtin_ctz(turn)};
    while (l->odd << l->bits < LANES_MIN)
        l->bits++;
    return true;
}

uint64_t lanes_place(const struct lanes *l, bool is_volume, const struct store_id *id)
{
    return place_of(store_layer_root(id->image), is_volume, l->run_shift, id->object);
}

static uint32_t reverse_16_bits(uint32_t x)
{
    x = (x & 0x5555) << 1 | (x >> 1 & 0x5555);
    x = (x & 0x3333) << 2 | (x >> 2 & 0x3333);
    x = (x & 0x0f0f) << 4 | (x >> 4 & 0x0f0f);
    return __builtin_bswap16((uint16_t)x);
}

uint32_t lanes_lane(const struct lanes *l, uint64_t place)
{
    static_assert(LANES_MIN <= 1 << 16, "lanes.bits is 16 at most");
    return (uint32_t)(place % l->odd) << l->bits |
           reverse_16_bits((uint32_t)place) >> (16 - l->bits);
}

uint64_t lanes_pg(const struct lanes *l, uint64_t place)
{
    return place_pg(place, l->pool, l->turn, l->pg_count);
}

struct lane_range lanes_of_places(const struct lanes *l, uint32_t modulus, uint32_t remainder)
{
    check(remainder < modulus);

    const uint32_t fixed_bits = (uint32_t)__builtin_ctz(modulus);
    const uint32_t count = fixed_bits < l->bits ? 1u << (l->bits - fixed_bits) : 1;
    const uint32_t first = lanes_lane(l, remainder) & ~(count - 1);

    check(modulus >> fixed_bits == l->odd);
    return (struct lane_range){modulus, remainder, first, first + count, fixed_bits > l->bits};
}

struct lane_range lanes_of_pg(const struct lanes *l, uint64_t pg)
{
    const uint32_t number = (uint32_t)pg, half = l->turn / 2;
    const bool awaits_split = number < half && number + half >= l->pg_count;

    if (pg >> 32 != l->pool || number >= l->pg_count)
        return (struct lane_range){0};
    return lanes_of_places(l, awaits_split ? half : l->turn, number);
}

struct tree_key key_of_lane(uint32_t pool, uint32_t lane)
{
    struct tree_key key = {{KEY_ENTRY}};

    tree_key_put(&key, ENTRY_POOL, 4, pool);
    tree_key_put(&key, ENTRY_LANE, LANE_BYTES, lane);
    return key;
}

struct tree_key key_of_entry(uint32_t pool, uint32_t lane, const struct store_id *id)
{
    struct tree_key key = key_of_lane(pool, lane);

    tree_key_put(&key, ENTRY_ROOT, 4, store_layer_root(id->image));
    tree_key_put(&key, ENTRY_OBJECT, 8, id->object);
    tree_key_put(&key, ENTRY_LAYER, 4, store_layer_number(id->image));
    return key;
}

struct tree_key key_of_marker(uint32_t lane, const struct store_id *id)
{
    struct tree_key key = {{KEY_MARKER}};

    tree_key_put(&key, MARKER_ROOT, 4, store_layer_root(id->image));
    tree_key_put(&key, MARKER_LAYER, 4, store_layer_number(id->image));
    tree_key_put(&key, MARKER_LANE, LANE_BYTES, lane);
    tree_key_put(&key, MARKER_OBJECT, 8, id->object);
    return key;
}

static bool key_is_entry(const struct tree_key *key)
{
    check(key_kind(key) == KEY_ENTRY || key_kind(key) == KEY_MARKER);
    return key_kind(key) == KEY_ENTRY;
}

uint32_t key_pool(const struct tree_key *key)
{
    check(key_is_entry(key));
    return (uint32_t)tree_key_get(key, ENTRY_POOL, 4);
}

uint32_t key_lane(const struct tree_key *key)
{
    return (uint32_t)(key_is_entry(key) ? tree_key_get(key, ENTRY_LANE, LANE_BYTES)
                                        : tree_key_get(key, MARKER_LANE, LANE_BYTES));
}

static struct store_id id_at(const struct tree_key *key, uint32_t root, uint32_t layer,
                             uint32_t object)
{
    return (struct store_id){
        store_layer(tree_key_get(key, root, 4), (uint32_t)tree_key_get(key, layer, 4)),
        tree_key_get(key, object, 8)};
}

struct store_id key_id(const struct tree_key *key)
{
    return key_is_entry(key) ? id_at(key, ENTRY_ROOT, ENTRY_LAYER, ENTRY_OBJECT)
                             : id_at(key, MARKER_ROOT, MARKER_LAYER, MARKER_OBJECT);
}
