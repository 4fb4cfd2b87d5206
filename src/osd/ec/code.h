/*
 * The arithmetic of erasure coding, without any I/O: which rows a range of an object lies in, and
 * how shards are computed from each other. A *row* is a stripe of one block on each shard
 * (meta/map/layout.h). Any k of a row's n blocks restore the others.
 *
 * The code is Reed-Solomon over GF(2^8). Parity j of a row is the sum of (2^j)^i times data shard
 * i, so parity 0 is the XOR. With such a matrix, not every code size can be decoded from any k
 * shards, but all sizes up to 16+4 can. The matrix is an on-disk format.
 */

#ifndef OSD_EC_CODE_H
#define OSD_EC_CODE_H

#include <stdbool.h>
#include <stdint.h>

#include "meta/map/layout.h"
#include "meta/map/map.h"
#include "store/store.h"

enum {
    CODE_SHARDS_MAX = META_MEMBERS_MAX,
    CODE_ROWS_MAX = STORE_BLOCKS_MAX / 2,
};

struct code_rows {
    uint32_t first, count;
};

/* A bit for each. */
static inline uint32_t code_data_positions(const struct code *c)
{
    return (1u << c->k) - 1;
}

static inline uint32_t code_parity_positions(const struct code *c)
{
    return (1u << c->n) - (1u << c->k);
}

/* Is parity changed (E7)? Then scrub cannot make a shard of data anew (parity.c). With one parity it cannot anyway, and
 * to a wide code it is worth that. */
bool code_takes_changes(const struct code *c);

/* Widens `rows` so that it has `other`, and all between. */
void code_rows_add(struct code_rows *rows, struct code_rows other);
/* The rows from the first to the last that these blocks lie in: of all, and of each data position. */
struct code_rows code_rows_of(const struct code *c, uint32_t block, uint32_t count,
                              struct code_rows of[CODE_SHARDS_MAX]);
/* Bits of rows become bits of the blocks that lie in them. */
void code_spread(const struct code *c, uint64_t bits[STORE_BLOCKS_MAX / 64]);

/* `have` and `want` have a bit for each position; at least k are had. Each shard has `len` bytes. */
void code_restore(const struct code *c, uint32_t have, uint32_t want, uint8_t *const *shards,
                  uint32_t len);

/* Adds to all parity what `data` of this position gives it. As that also takes it out again, old data and then new data
 * change the parity as a write does (E7). */
void code_add_to_parity(const struct code *c, uint32_t position, const uint8_t *data,
                        uint8_t *const *parities, uint32_t len);

enum { CODE_FITS = -1, CODE_NOBODY_KNOWS = -2 };
/* Which of more than k shards, of a block each, does not fit the others. */
int code_find_wrong(const struct code *c, uint32_t have, uint8_t *const *shards);
/* Row 0 becomes a sum of all rows, each with a factor of its own. The sums of all shards fit together if their
 * rows do (E14). */
void code_sum_rows(uint8_t *rows, uint32_t count);

/* Does the library, by the path that it takes on this processor, compute what plain code does? */
bool code_is_sound(void);

/*
 * A block has one checksum for its client and another on its shard, as each is seeded with its place.
 * A crc is linear: one follows from the other without a look at the data, so the data is never
 * without one.
 */
struct code_seeds {
    uint32_t through[8][16]; /* what each half byte of a seed becomes behind a block */
};
void code_seeds_init(struct code_seeds *s);
uint32_t code_reseed(const struct code_seeds *s, const struct store_id *id, uint32_t crc,
                     uint32_t from_block, uint32_t to_block);

#endif /* OSD_EC_CODE_H */
