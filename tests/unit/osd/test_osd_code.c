/* Erasure coding without an OSD: where blocks lie, how shards follow from each other, and what an
 * activation decides of a version. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "base/crc32c.h"
#include "base/prng.h"
#include "osd/blocks.h"
#include "osd/ec/code.h"
#include "osd/peering/shards.h"

enum { LEN = 64 };

/* ---- Where blocks lie ---- */

/* It is a format: these figures never change. */
static void data_goes_to_the_shards_in_turn_four_blocks_each(void **state)
{
    static const uint32_t places[][3] = {{0, 0, 0},  {3, 0, 3},  {4, 1, 0},   {11, 2, 3},
                                         {12, 0, 4}, {17, 1, 5}, {127, 1, 43}};
    const struct code code = {.k = 3, .n = 5, .blocks = 128};
    (void)state;

    for (uint32_t i = 0; i < COUNT_OF(places); i++) {
        assert_int_equal(code_position_of(&code, places[i][0]), places[i][1]);
        assert_int_equal(code_row_of(&code, places[i][0]), places[i][2]);
        assert_int_equal(code_block_at(&code, places[i][1], places[i][2]), places[i][0]);
    }
}

static void expect_rows(const struct code *code, uint32_t first, uint32_t count)
{
    struct code_rows of[CODE_SHARDS_MAX], each[CODE_SHARDS_MAX] = {{0, 0}};
    const struct code_rows all = code_rows_of(code, first, count, of);
    uint32_t lowest = UINT32_MAX, highest = 0;

    for (uint32_t block = first; block < first + count; block++) {
        const uint32_t row = code_row_of(code, block);
        struct code_rows *rows = &each[code_position_of(code, block)];
        rows->first = rows->count++ == 0 ? row : rows->first;
        lowest = row < lowest ? row : lowest;
        highest = row > highest ? row : highest;
    }
    assert_memory_equal(of, each, sizeof(of));
    assert_int_equal(all.first, lowest);
    assert_int_equal(all.count, highest - lowest + 1);
}

static void the_rows_of_a_range_are_those_of_its_blocks(void **state)
{
    (void)state;
    for (uint32_t k = 2; k <= META_DATA_SHARDS_MAX; k++) {
        const struct code code = {.k = k, .n = k + 1, .blocks = 64};
        for (uint32_t first = 0; first < code.blocks; first++) {
            for (uint32_t count = 1; first + count <= code.blocks; count++)
                expect_rows(&code, first, count);
        }
    }
}

static void a_row_that_is_there_stands_for_all_of_its_blocks(void **state)
{
    struct prng prng;
    (void)state;

    prng_init(&prng, 1);
    for (uint32_t k = 2; k <= META_DATA_SHARDS_MAX; k++) {
        const struct code code = {.k = k, .n = k + 1, .blocks = STORE_BLOCKS_MAX >> k % 2};
        const uint64_t rows[STORE_BLOCKS_MAX / 64] = {prng_next(&prng), prng_next(&prng)};
        uint64_t blocks[STORE_BLOCKS_MAX / 64];
        memcpy(blocks, rows, sizeof(rows));
        code_spread(&code, blocks);
        for (uint32_t b = 0; b < STORE_BLOCKS_MAX; b++)
            assert_int_equal(osd_has_block(blocks, b),
                             b < code.blocks && osd_has_block(rows, code_row_of(&code, b)));
    }
}

/* ---- Shards ---- */

/* It is a format too. 0x80 + 2 * 0x80 + 4 * 3, and 0x80 + 4 * 0x80 + 16 * 3, modulo 0x11d. */
static void parity_is_what_it_always_was(void **state)
{
    uint8_t bytes[6][LEN] = {{0x80}, {0x80}, {3}}, *shards[6];
    (void)state;

    for (uint32_t p = 0; p < COUNT_OF(shards); p++)
        shards[p] = bytes[p];
    code_restore(&(struct code){.k = 3, .n = 6}, 0x07, 0x38, shards, LEN);
    assert_int_equal(bytes[3][0], 3);
    assert_int_equal(bytes[4][0], 0x80 ^ 0x1d ^ 12);
    assert_int_equal(bytes[5][0], 0x80 ^ 0x3a ^ 48);
    assert_true(code_is_sound());
}

static void restore_from_each_subset(const struct code *code, struct prng *prng)
{
    uint8_t whole[CODE_SHARDS_MAX][LEN], left[CODE_SHARDS_MAX][LEN], *shards[CODE_SHARDS_MAX];
    const uint32_t all = (1u << code->n) - 1, data = (1u << code->k) - 1;

    for (uint32_t p = 0; p < code->n; p++) {
        shards[p] = whole[p];
        for (uint32_t at = 0; at < LEN; at++)
            whole[p][at] = (uint8_t)prng_next(prng);
    }
    code_restore(code, data, all & ~data, shards, LEN);
    for (uint32_t have = 0; have < all; have++) {
        if ((uint32_t)__builtin_popcount(have) < code->k)
            continue;
        memset(left, 0, sizeof(left));
        for (uint32_t p = 0; p < code->n; p++)
            shards[p] = (have >> p & 1) != 0 ? memcpy(left[p], whole[p], LEN) : left[p];
        code_restore(code, have, all & ~have, shards, LEN);
        assert_memory_equal(left, whole, (size_t)code->n * LEN);
    }
}

/* Such a matrix does not have this for all k and m: a wider code has to pass here first. */
static void any_k_shards_of_any_code_give_back_the_others(void **state)
{
    struct prng prng;
    (void)state;

    prng_init(&prng, 2);
    for (uint32_t k = 2; k <= META_DATA_SHARDS_MAX; k++) {
        for (uint32_t m = 1; m <= META_PARITIES_MAX; m++)
            restore_from_each_subset(&(struct code){.k = k, .n = k + m}, &prng);
    }
}

enum { ROWS = 3 };
static uint8_t words[CODE_SHARDS_MAX][ROWS][STORE_BLOCK];

static void make_code_words(const struct code *code, uint8_t **shards, struct prng *prng)
{
    for (uint32_t p = 0; p < code->n; p++) {
        shards[p] = words[p][0];
        for (uint32_t at = 0; at < ROWS * STORE_BLOCK; at++)
            words[p][at / STORE_BLOCK][at % STORE_BLOCK] = (uint8_t)prng_next(prng);
    }
    code_restore(code, (1u << code->k) - 1, (1u << code->n) - (1u << code->k), shards,
                 sizeof(words[0]));
}

static void old_data_and_then_new_data_change_the_parity(void **state)
{
    const struct code code = {.k = 16, .n = 20};
    uint8_t *shards[CODE_SHARDS_MAX];
    struct prng prng;
    (void)state;

    prng_init(&prng, 4);
    make_code_words(&code, shards, &prng);
    for (uint32_t p = 0; p < code.k; p++) {
        code_add_to_parity(&code, p, shards[p], shards + code.k, STORE_BLOCK);
        memset(shards[p], (int)p, STORE_BLOCK);
        code_add_to_parity(&code, p, shards[p], shards + code.k, STORE_BLOCK);
        assert_int_equal(code_find_wrong(&code, (1u << code.n) - 1, shards), CODE_FITS);
    }
}

/* The same bit of two rows is wrong: a plain sum would not show it. */
static int judge_sums(const struct code *code, uint32_t have, uint32_t wrong)
{
    uint8_t *shards[CODE_SHARDS_MAX];
    struct prng prng;

    prng_init(&prng, 5);
    make_code_words(code, shards, &prng);
    for (uint32_t p = 0; p < code->n; p++) {
        words[p][1][77] ^= (uint8_t)(wrong >> p & 1);
        words[p][2][77] ^= (uint8_t)(wrong >> p & 1);
        code_sum_rows(shards[p], ROWS);
    }
    return code_find_wrong(code, have, shards);
}

static void sums_name_the_wrong_shard_if_there_are_two_more_than_k(void **state)
{
    const struct code code = {.k = 5, .n = 8};
    (void)state;

    assert_int_equal(judge_sums(&code, 0xff, 0), CODE_FITS);
    for (uint32_t p = 0; p < code.n; p++)
        assert_int_equal(judge_sums(&code, 0xff, 1u << p), p);
    assert_int_equal(judge_sums(&code, 0xfe, 1u << 3), 3);
    assert_int_equal(judge_sums(&code, 0xfc, 1u << 3), CODE_NOBODY_KNOWS);
    assert_int_equal(judge_sums(&code, 0xff, 0x11), CODE_NOBODY_KNOWS);
}

static void a_checksum_follows_its_block_to_another_place(void **state)
{
    const struct store_id id = {77, 1234567};
    uint8_t block[STORE_BLOCK];
    struct code_seeds seeds;
    struct prng prng;
    (void)state;

    prng_init(&prng, 3);
    code_seeds_init(&seeds);
    for (uint32_t from = 0; from < STORE_BLOCKS_MAX; from++) {
        const uint32_t to = (uint32_t)prng_below(&prng, CODE_ROWS_MAX);
        for (uint32_t at = 0; at < STORE_BLOCK; at++)
            block[at] = (uint8_t)prng_next(&prng);
        const uint32_t crc = crc32c_block(id.image, id.object, from, block, STORE_BLOCK);
        assert_int_equal(code_reseed(&seeds, &id, crc, from, to),
                         crc32c_block(id.image, id.object, to, block, STORE_BLOCK));
    }
}

/* ---- What an activation decides ---- */

enum { STABLE = 10, OLD = 11, NEW = 12 };

/* Of a 3+2 code, a letter for each position: `P` has prepared NEW on top of OLD, `C` has committed it, `D`
 * has committed it and it is a tombstone, `d` has prepared that, `o` has OLD, `0` nothing above W, `-` takes no part. */
static enum object_action judge(const char *shards, struct shard_object *c)
{
    *c = (struct shard_object){.participants = 0};
    for (uint32_t p = 0; shards[p] != '\0'; p++) {
        const char has = shards[p];
        c->participants |= (uint32_t)(has != '-') << p;
        if (has == '-' || has == '0')
            continue;
        c->states[p] = (struct shard_state){.version = has == 'o' ? OLD : NEW,
                                            .committed = has == 'C' || has == 'D' ? NEW : OLD,
                                            .is_deleted = has == 'D' || has == 'd',
                                            .was_deleted = has == 'D',
                                            .rows = {p, has == 'P'}};
    }
    return shards_judge(&(struct code){.k = 3, .n = 5}, c, STABLE);
}

static void a_version_goes_on_if_k_have_it_and_else_back(void **state)
{
    struct shard_object c;
    (void)state;

    assert_int_equal(judge("oPoPP", &c), OBJECT_ROLL_FORWARD);
    assert_int_equal(c.lacking, 0x05);
    assert_true(c.newest.rows.first == 1 && c.newest.rows.count == 4);
    assert_int_equal(judge("oPo-P", &c), OBJECT_ROLL_BACK);
    assert_int_equal(c.having, 0x12);
    assert_int_equal(judge("-PP-P", &c), OBJECT_KEEP);
    assert_int_equal(judge("00000", &c), OBJECT_KEEP);
    assert_int_equal(c.lapsed, 0);
}

static void who_lacks_what_is_committed_is_behind(void **state)
{
    struct shard_object c;
    (void)state;

    assert_int_equal(judge("CPoPP", &c), OBJECT_KEEP);
    assert_int_equal(c.lapsed, 0x04);
    assert_int_equal(judge("PP0Po", &c), OBJECT_ROLL_FORWARD);
    assert_int_equal(c.lapsed, 0x04);
    assert_int_equal(c.lacking, 0x10);
    assert_int_equal(judge("Doo--", &c), OBJECT_COPY);
}

/* It may have been answered, and the others may have forgotten its tombstone since. */
static void a_deletion_never_goes_back(void **state)
{
    struct shard_object c;
    (void)state;

    assert_int_equal(judge("dd000", &c), OBJECT_COPY);
    assert_int_equal(c.lapsed, 0);
    assert_int_equal(judge("ddd00", &c), OBJECT_COPY);
    assert_int_equal(c.lapsed, 0);
    assert_int_equal(judge("ddd--", &c), OBJECT_KEEP);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(data_goes_to_the_shards_in_turn_four_blocks_each),
        cmocka_unit_test(the_rows_of_a_range_are_those_of_its_blocks),
        cmocka_unit_test(a_row_that_is_there_stands_for_all_of_its_blocks),
        cmocka_unit_test(parity_is_what_it_always_was),
        cmocka_unit_test(any_k_shards_of_any_code_give_back_the_others),
        cmocka_unit_test(old_data_and_then_new_data_change_the_parity),
        cmocka_unit_test(sums_name_the_wrong_shard_if_there_are_two_more_than_k),
        cmocka_unit_test(a_checksum_follows_its_block_to_another_place),
        cmocka_unit_test(a_version_goes_on_if_k_have_it_and_else_back),
        cmocka_unit_test(who_lacks_what_is_committed_is_behind),
        cmocka_unit_test(a_deletion_never_goes_back),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
