#include "osd/ec/code.h"

#include <isa-l/erasure_code.h>
#include <string.h>

#include "base/check.h"
#include "base/crc32c.h"

enum { TABLE_BYTES = 32 }; /* of ISA-L, for each factor */

/* ---- Rows ---- */

bool code_takes_changes(const struct code *c)
{
    const uint32_t parities = c->n - c->k;

    return parities == 1 || c->k >= parities + 3;
}

void code_rows_add(struct code_rows *rows, struct code_rows other)
{
    if (rows->count == 0 || other.count == 0) {
        *rows = rows->count == 0 ? other : *rows;
        return;
    }
    const uint32_t end = rows->first + rows->count, other_end = other.first + other.count;
    rows->first = other.first < rows->first ? other.first : rows->first;
    rows->count = (other_end > end ? other_end : end) - rows->first;
}

struct code_rows code_rows_of(const struct code *c, uint32_t block, uint32_t count,
                              struct code_rows of[CODE_SHARDS_MAX])
{
    struct code_rows all = {0, 0};

    memset(of, 0, CODE_SHARDS_MAX * sizeof(*of));
    for (uint32_t b = block, run; b < block + count; b += run) {
        run = CODE_CHUNK - b % CODE_CHUNK;
        run = run < block + count - b ? run : block + count - b;
        const struct code_rows rows = {code_row_of(c, b), run};
        code_rows_add(&of[code_position_of(c, b)], rows);
        code_rows_add(&all, rows);
    }
    return all;
}

void code_spread(const struct code *c, uint64_t bits[STORE_BLOCKS_MAX / 64])
{
    uint64_t rows[STORE_BLOCKS_MAX / 64];

    memcpy(rows, bits, sizeof(rows));
    memset(bits, 0, sizeof(rows));
    for (uint32_t b = 0; b < c->blocks; b += CODE_CHUNK) {
        const uint32_t row = code_row_of(c, b);
        bits[b / 64] |= (rows[row / 64] >> (row % 64) & ((1u << CODE_CHUNK) - 1)) << (b % 64);
    }
}

/* ---- Shards ---- */

/* What each data shard is multiplied by, to give the shard at this position. */
static void code_factors(const struct code *c, uint32_t position, uint8_t *factors)
{
    uint8_t base = 1, factor = 1;

    for (uint32_t j = c->k; j < position; j++)
        base = gf_mul(base, 2);
    for (uint32_t i = 0; i < c->k; i++, factor = gf_mul(factor, base))
        factors[i] = position < c->k ? i == position : factor;
}

/* The same for other sources than the data shards. `inverse` gives these from the sources. */
static void code_factors_through(const struct code *c, uint32_t position, const uint8_t *inverse,
                                 uint8_t *factors)
{
    uint8_t direct[CODE_SHARDS_MAX];

    code_factors(c, position, direct);
    for (uint32_t i = 0; i < c->k; i++) {
        factors[i] = 0;
        for (uint32_t j = 0; j < c->k; j++)
            factors[i] ^= gf_mul(direct[j], inverse[j * c->k + i]);
    }
}

void code_restore(const struct code *c, uint32_t have, uint32_t want, uint8_t *const *shards,
                  uint32_t len)
{
    enum {
        SQUARE = META_DATA_SHARDS_MAX * META_DATA_SHARDS_MAX,
        FACTORS_MAX = META_DATA_SHARDS_MAX * META_PARITIES_MAX
    };
    uint8_t known[SQUARE], inverse[SQUARE], factors[FACTORS_MAX], tables[FACTORS_MAX * TABLE_BYTES];
    uint8_t *sources[CODE_SHARDS_MAX], *results[CODE_SHARDS_MAX];
    const uint32_t data = code_data_positions(c);
    const bool has_data = (have & data) == data;
    size_t count = 0, wanted = 0;

    for (uint32_t p = 0; p < c->n && count < c->k; p++) {
        if ((have >> p & 1) == 0)
            continue;
        code_factors(c, p, known + count * c->k);
        sources[count++] = shards[p];
    }
    check(c->k <= META_DATA_SHARDS_MAX && c->n - c->k <= META_PARITIES_MAX);
    check(count == c->k && (have & want) == 0 && want != 0);
    const bool is_solved = has_data || gf_invert_matrix(known, inverse, (int)c->k) == 0;
    check(is_solved);
    for (uint32_t p = 0; p < c->n; p++) {
        if ((want >> p & 1) == 0)
            continue;
        if (has_data)
            code_factors(c, p, factors + wanted * c->k);
        else
            code_factors_through(c, p, inverse, factors + wanted * c->k);
        results[wanted++] = shards[p];
    }
    ec_init_tables((int)c->k, (int)wanted, factors, tables);
    ec_encode_data((int)len, (int)c->k, (int)wanted, tables, sources, results);
}

void code_add_to_parity(const struct code *c, uint32_t position, const uint8_t *data,
                        uint8_t *const *parities, uint32_t len)
{
    const uint32_t count = c->n - c->k;
    uint8_t factors[META_PARITIES_MAX], of_all[CODE_SHARDS_MAX],
        tables[META_PARITIES_MAX * TABLE_BYTES];
    uint8_t *results[META_PARITIES_MAX];

    for (uint32_t j = 0; j < count; j++) {
        code_factors(c, c->k + j, of_all);
        factors[j] = of_all[position];
        results[j] = parities[j];
    }
    ec_init_tables(1, (int)count, factors, tables);
    ec_encode_data_update((int)len, 1, (int)count, 0, tables, (uint8_t *)(uintptr_t)data, results);
}

/* ---- Shards that do not fit ---- */

/* The first k of `have` give the others. */
static bool code_fits(const struct code *c, uint32_t have, uint8_t *const *shards)
{
    uint8_t made[META_PARITIES_MAX][STORE_BLOCK], *places[CODE_SHARDS_MAX];
    uint32_t others = have, count = 0;

    for (uint32_t i = 0; i < c->k; i++)
        others &= others - 1;
    for (uint32_t p = 0; p < c->n; p++)
        places[p] = (others >> p & 1) != 0 ? made[count++] : shards[p];
    code_restore(c, have & ~others, others, places, STORE_BLOCK);
    for (uint32_t p = 0; p < c->n; p++) {
        if ((others >> p & 1) != 0 && memcmp(places[p], shards[p], STORE_BLOCK) != 0)
            return false;
    }
    return true;
}

int code_find_wrong(const struct code *c, uint32_t have, uint8_t *const *shards)
{
    if (code_fits(c, have, shards))
        return CODE_FITS;
    for (uint32_t p = 0; p < c->n && (uint32_t)__builtin_popcount(have) > c->k + 1; p++) {
        if ((have >> p & 1) != 0 && code_fits(c, have & ~(1u << p), shards))
            return (int)p;
    }
    return CODE_NOBODY_KNOWS;
}

void code_sum_rows(uint8_t *rows, uint32_t count)
{
    uint8_t factor = 1, table[TABLE_BYTES];

    for (uint32_t row = 1; row < count; row++) {
        factor = gf_mul(factor, 2);
        ec_init_tables(1, 1, &factor, table);
        ec_encode_data_update(STORE_BLOCK, 1, 1, 0, table, rows + (size_t)row * STORE_BLOCK, &rows);
    }
}

/* ---- The library ---- */

static uint8_t plain_times_two(uint8_t x)
{
    return (uint8_t)(x << 1 ^ ((x & 0x80) != 0 ? 0x1d : 0));
}

/* By Horner's rule. */
static uint8_t plain_parity(const struct code *c, uint8_t *const *shards, uint32_t j, uint32_t at)
{
    uint8_t sum = 0;

    for (uint32_t i = c->k; i-- > 0;) {
        for (uint32_t times = 0; times < j; times++)
            sum = plain_times_two(sum);
        sum ^= shards[i][at];
    }
    return sum;
}

bool code_is_sound(void)
{
    enum { LEN = 512 };
    uint8_t bytes[CODE_SHARDS_MAX][LEN], *shards[CODE_SHARDS_MAX];
    bool is_sound = true;

    for (uint32_t p = 0; p < CODE_SHARDS_MAX; p++) {
        shards[p] = bytes[p];
        for (uint32_t at = 0; at < LEN; at++)
            bytes[p][at] = (uint8_t)(at * (2 * p + 1) + at / 256 + p);
    }
    /* The library has other instructions for each number of results. */
    for (uint32_t parities = 1; parities <= META_PARITIES_MAX; parities++) {
        const uint32_t k = META_DATA_SHARDS_MAX;
        const struct code c = {.k = k, .n = k + parities};
        code_restore(&c, (1u << k) - 1, (1u << c.n) - (1u << k), shards, LEN);
        code_add_to_parity(&c, parities, bytes[parities], shards + k, LEN);
        bytes[parities][parities]++;
        code_add_to_parity(&c, parities, bytes[parities], shards + k, LEN);
        for (uint32_t i = 0; i < (c.n - k) * LEN; i++)
            is_sound = is_sound &&
                       bytes[k + i / LEN][i % LEN] == plain_parity(&c, shards, i / LEN, i % LEN);
    }
    return is_sound;
}

/* ---- Checksums ---- */

void code_seeds_init(struct code_seeds *s)
{
    static const uint8_t zeros[STORE_BLOCK];
    const uint32_t plain = crc32c(0, zeros, sizeof(zeros));

    for (uint32_t i = 0; i < COUNT_OF(s->through); i++) {
        for (uint32_t half = 0; half < COUNT_OF(s->through[i]); half++)
            s->through[i][half] = crc32c(half << 4 * i, zeros, sizeof(zeros)) ^ plain;
    }
}

uint32_t code_reseed(const struct code_seeds *s, const struct store_id *id, uint32_t crc,
                     uint32_t from_block, uint32_t to_block)
{
    const uint32_t change = crc32c_block(id->image, id->object, from_block, "", 0) ^
                            crc32c_block(id->image, id->object, to_block, "", 0);

    for (uint32_t i = 0; i < COUNT_OF(s->through); i++)
        crc ^= s->through[i][change >> 4 * i & 15];
    return crc;
}
