/*
 * The layout of an erasure-coded object (E1 in docs/design/DESIGN.md): its blocks go to the k data
 * shards round-robin, in chunks. A *row* is a stripe: the blocks with the same number on all
 * shards. A *position* is a shard's index. This is an on-disk format.
 */

#ifndef META_MAP_LAYOUT_H
#define META_MAP_LAYOUT_H

#include <stdint.h>

enum { CODE_CHUNK = 4 }; /* blocks that follow each other on one shard */

struct code {
    uint32_t k, n;   /* k 0: there is none */
    uint32_t blocks; /* of an object */
};

static inline uint32_t code_position_of(const struct code *c, uint32_t block)
{
    return block / CODE_CHUNK % c->k;
}

static inline uint32_t code_row_of(const struct code *c, uint32_t block)
{
    return block / CODE_CHUNK / c->k * CODE_CHUNK + block % CODE_CHUNK;
}

/* From c->blocks on they only fill the last rows, and are zeros. */
static inline uint32_t code_block_at(const struct code *c, uint32_t position, uint32_t row)
{
    return (row / CODE_CHUNK * c->k + position) * CODE_CHUNK + row % CODE_CHUNK;
}

#endif /* META_MAP_LAYOUT_H */
