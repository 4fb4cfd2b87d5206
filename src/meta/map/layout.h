/*
 * Where a block of an erasure-coded object lies (E1): chunks go to the k data shards in turn. A *row*
 * is the blocks with one number on all shards. This is a format: it lies on disks.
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
