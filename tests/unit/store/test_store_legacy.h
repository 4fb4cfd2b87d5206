/*
 * Writes the disks of earlier releases, which the store only reads (src/store/legacy/legacy.h). It turns a
 * store that was just formatted into an old one, whose log has full records without second checksums.
 * The logs that those releases really wrote are in tests/fixtures.
 */

#ifndef TEST_STORE_LEGACY_H
#define TEST_STORE_LEGACY_H

#include <stdlib.h>

#include "base/crc32c.h"
#include "store/internal.h"

enum legacy_kind {
    LEGACY_NONE,
    LEGACY_0_1,            /* log blocks of version 2 */
    LEGACY_0_3,            /* version 3, which allows zeros that take no slot */
    LEGACY_0_4,            /* paged, with single parity blocks */
    LEGACY_0_5_UNMIGRATED, /* superblocks of version 6 over the log of 0.3 */
    LEGACY_KINDS
};

enum { LEGACY_GROUP = 32 }; /* log blocks for each parity block of 0.4 */

struct legacy_writer {
    struct loop_file *file;
    struct superblock sb;
    struct block_head head; /* of the open block */
    uint64_t records, next_slot;
    _Alignas(STORE_BLOCK) uint8_t block[STORE_BLOCK];
    uint8_t parity[PARITY_BYTES];
};

static inline uint32_t legacy_block_version(enum legacy_kind kind)
{
    static const uint32_t versions[LEGACY_KINDS] = {0, 2, 3, 4, 3};

    return versions[kind];
}

/* block_seal() for any version. The header of versions 2 and 3 is a prefix of today's. */
static inline void legacy_seal(uint8_t block[STORE_BLOCK], struct block_head *h)
{
    uint8_t header[STORE_BLOCK];
    struct block_head empty = *h;

    if (block_is_paged(h)) {
        block_seal(block, h);
        return;
    }
    empty.old_version = empty.used = empty.flags = 0;
    block_seal(header, &empty);
    memcpy(block, header, BLOCK_HEADER);
    memset(block + BLOCK_HEADER + h->used, 0, BLOCK_PAYLOAD - h->used);
    put_u32(block + 4, h->old_version);
    put_u32(block + 76, h->used);
    h->crc = crc32c(crc32c(0, block, 84), block + BLOCK_HEADER, BLOCK_PAYLOAD);
    put_u32(block + 84, h->crc);
}

static inline void legacy_write(struct legacy_writer *d, const void *block, uint64_t slot)
{
    check(loop_write_now(d->file, block, STORE_BLOCK, slot * STORE_BLOCK) == STORE_BLOCK);
}

/* The log will begin with block `first`. The store must not be encrypted. */
static inline struct legacy_writer *legacy_begin(struct loop *loop, const char *path,
                                                 enum legacy_kind kind, uint64_t first)
{
    struct legacy_writer *d = mem_alloc_aligned(sizeof(*d), STORE_BLOCK);

    memset(d, 0, sizeof(*d));
    check(loop_file_open(loop, path, LOOP_FILE_WRITE, &d->file) == 0);
    check(loop_read_now(d->file, d->block, STORE_BLOCK, 0) == STORE_BLOCK);
    check(superblock_decode(d->block, &d->sb) == 0 && !key_slots_are_used(&d->sb.slots));
    memset(d->block, 0, STORE_BLOCK);
    legacy_write(d, d->block, ring_slot(&d->sb, 1));
    d->sb.is_paged = kind == LEGACY_0_4;
    d->sb.is_upgraded = kind == LEGACY_0_5_UNMIGRATED;
    if (!d->sb.is_paged) {
        d->sb.ring_blocks = ring_area(&d->sb);
        d->sb.ring_spare = 0;
    }
    for (uint32_t i = 0; i < SUPER_COPIES; i++)
        legacy_write(d, d->block, super_encode_copy(&d->sb, d->sb.blocks, i, d->block));
    d->next_slot = d->sb.ring_first + ring_area(&d->sb);
    d->head = (struct block_head){.nonce = d->sb.nonce,
                                  .seq = first,
                                  .tail = first,
                                  .durable = first - 1,
                                  .old_version = legacy_block_version(kind)};
    return d;
}

static inline void legacy_append_block(struct legacy_writer *d)
{
    struct block_head *h = &d->head;

    check(h->seq - h->tail < d->sb.ring_blocks);
    legacy_seal(d->block, h);
    legacy_write(d, d->block, ring_slot(&d->sb, h->seq));
    h->prev_crc = h->crc;
    h->seq++;
    h->record = h->used = 0;
}

/* Writes the open block, also if it is empty, and the parity block that may follow. */
static inline void legacy_end_block(struct legacy_writer *d)
{
    struct block_head *h = &d->head;

    legacy_append_block(d);
    for (uint32_t i = 0; i < PARITY_BYTES && block_is_paged(h); i++)
        d->parity[i] ^= d->block[i];
    if (block_is_paged(h) && ++h->group_index == LEGACY_GROUP) {
        memcpy(d->block + PAGED_BLOCK_HEADER, d->parity, PARITY_BYTES);
        memset(d->parity, 0, PARITY_BYTES);
        h->flags = BLOCK_PARITY;
        legacy_append_block(d);
        h->flags = h->group_index = 0;
    }
    h->durable = h->seq - 1;
    h->mark = d->records;
}

/* An object with the blocks 0 .. count - 1, and without `data` with zeros that take no slot. `data` is page-aligned. */
static inline void legacy_put_object(struct legacy_writer *d, struct record_head r, uint32_t count,
                                     const uint8_t *data)
{
    static const uint8_t zeros[STORE_BLOCK];
    uint8_t record[RECORD_HEADER + STORE_BLOCKS_MAX * (RECORD_RUN + RECORD_CRC)] = {0};

    r.kind = RECORD_FULL;
    r.runs_count = data != NULL ? count : 1;
    r.crcs_count = count;
    record_head_encode(record, &r);
    record_run_put(record, 0, &(struct record_run){0, count, SLOT_ZEROS, true, false});
    for (uint32_t b = 0; b < count; b++) {
        const uint8_t *block = data != NULL ? data + (size_t)b * STORE_BLOCK : zeros;
        record_crc_put(record, &r, b, crc32c_block(r.id.image, r.id.object, b, block, STORE_BLOCK));
        if (data == NULL)
            continue;
        d->next_slot += d->next_slot == superblock_place(d->sb.blocks, 1);
        record_run_put(record, b, &(struct record_run){b, 1, d->next_slot, false, false});
        legacy_write(d, block, d->next_slot++);
    }
    const uint32_t len = record_length(&r);
    if (d->head.used + piece_space(len) > block_payload(&d->head))
        legacy_end_block(d);
    piece_put(d->block, &d->head,
              &(struct piece){.seq = ++d->records, .total = len, .len = len, .bytes = record});
}

/* As an idle store did, it ends the log with an empty block. */
static inline void legacy_end(struct legacy_writer *d)
{
    if (d->head.used > 0)
        legacy_end_block(d);
    legacy_end_block(d);
    check(loop_flush_now(d->file) == 0);
    loop_file_close(d->file);
    free(d);
}

#endif /* TEST_STORE_LEGACY_H */
