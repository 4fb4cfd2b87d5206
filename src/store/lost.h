/*
 * The placeholder for a lost block: one that no disk could return when its object was copied
 * (osd/scrub/salvage.c, osd/ec/rebuild.c).
 *
 * The placeholder is stored with a checksum that it does not match, so reading the block still
 * fails. It contains the block's identity and that checksum. This lets a receiver tell it from
 * corruption in transit, and lets startup tell it from a torn write.
 *
 *      0  a text, padded with zeros
 *     32  u64 image, u64 object, u32 block, u32 the checksum
 *     56  u8 1 if the placeholder would otherwise match that checksum; zeros follow
 */

#ifndef STORE_LOST_H
#define STORE_LOST_H

#include "base/bytes.h"
#include "base/crc32c.h"
#include "store/store.h"

static inline void store_lost_make(uint8_t data[STORE_BLOCK], const struct store_id *id,
                                   uint32_t block, uint32_t crc)
{
    static const char text[32] = "SKERRY: this block was lost";

    memset(data, 0, STORE_BLOCK);
    memcpy(data, text, sizeof(text));
    put_u64(data + 32, id->image);
    put_u64(data + 40, id->object);
    put_u32(data + 48, block);
    put_u32(data + 52, crc);
    data[56] = crc32c_block(id->image, id->object, block, data, STORE_BLOCK) == crc;
}

/* It may have been made for another layer of the object, whose slot a merge has handed on. */
static inline bool store_is_lost(const uint8_t data[STORE_BLOCK], const struct store_id *id,
                                 uint32_t block, uint32_t crc)
{
    const struct store_id named = {get_u64(data + 32), id->object};
    uint8_t lost[STORE_BLOCK];

    if (store_layer_root(named.image) != store_layer_root(id->image))
        return false;
    store_lost_make(lost, &named, block, crc);
    return memcmp(data, lost, STORE_BLOCK) == 0;
}

#endif /* STORE_LOST_H */
