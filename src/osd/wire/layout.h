/*
 * States the layout of a message once, for its encoder and its decoder. A *layout function* names
 * each field with its offset, and the codec that it is given says which way the bytes go:
 *
 *     static void hold_layout(struct wire_codec c, struct wire_hold *m)
 *     {
 *         wire_u64(c, 0, &m->id.image);
 *         wire_u64(c, 8, &m->id.object);
 *     }
 *
 *     hold_layout(wire_encoder(out), &m);
 *     hold_layout(wire_decoder(body.base), &m);
 *
 * Numbers are little-endian. Encoding does not change the struct. Nothing here checks a length: a
 * decoder does that before it calls the layout function.
 */

#ifndef OSD_WIRE_LAYOUT_H
#define OSD_WIRE_LAYOUT_H

#include <stdbool.h>

#include "base/bytes.h"
#include "store/store.h"

/* Once inlined, the direction is a constant, and only the loads or the stores remain. */
#define WIRE_INLINE static inline __attribute__((always_inline))

struct wire_codec {
    bool is_encoder;
    uint8_t *out;
    const uint8_t *in;
};

WIRE_INLINE struct wire_codec wire_encoder(uint8_t *out)
{
    return (struct wire_codec){.is_encoder = true, .out = out, .in = out};
}

WIRE_INLINE struct wire_codec wire_decoder(const void *in)
{
    return (struct wire_codec){.in = in};
}

/* The codec for a part of the message that begins at `at`. */
WIRE_INLINE struct wire_codec wire_part(struct wire_codec c, size_t at)
{
    return c.is_encoder ? wire_encoder(c.out + at) : wire_decoder(c.in + at);
}

WIRE_INLINE void wire_bytes(struct wire_codec c, size_t at, uint8_t *bytes, size_t len)
{
    if (c.is_encoder)
        memcpy(c.out + at, bytes, len);
    else
        memcpy(bytes, c.in + at, len);
}

WIRE_INLINE void wire_u8(struct wire_codec c, size_t at, uint8_t *value)
{
    wire_bytes(c, at, value, 1);
}

WIRE_INLINE void wire_u16(struct wire_codec c, size_t at, uint16_t *value)
{
    if (c.is_encoder)
        put_u16(c.out + at, *value);
    else
        *value = get_u16(c.in + at);
}

WIRE_INLINE void wire_u32(struct wire_codec c, size_t at, uint32_t *value)
{
    if (c.is_encoder)
        put_u32(c.out + at, *value);
    else
        *value = get_u32(c.in + at);
}

WIRE_INLINE void wire_u64(struct wire_codec c, size_t at, uint64_t *value)
{
    if (c.is_encoder)
        put_u64(c.out + at, *value);
    else
        *value = get_u64(c.in + at);
}

/* A number of `len` bytes, 8 at most, that is 0 or 1. Any other is decoded as true, and makes
 * this return false. */
WIRE_INLINE bool wire_bool(struct wire_codec c, size_t at, size_t len, bool *value)
{
    uint8_t number[8] = {c.is_encoder && *value};

    wire_bytes(c, at, number, len);
    if (!c.is_encoder)
        *value = get_u64(number) != 0;
    return get_u64(number) <= 1;
}

/* Bytes that are sent as zeros, and ignored by the receiver. */
WIRE_INLINE void wire_zeros(struct wire_codec c, size_t at, size_t len)
{
    if (c.is_encoder)
        memset(c.out + at, 0, len);
}

/* One bit of the byte at `at`. It follows a wire_zeros() for the whole field of flags. */
WIRE_INLINE void wire_flag(struct wire_codec c, size_t at, uint8_t bit, bool *value)
{
    if (!c.is_encoder)
        *value = (c.in[at] & bit) != 0;
    else if (*value)
        c.out[at] |= bit;
}

/* ---- Parts that several messages have ---- */

enum { WIRE_CRC_SIZE = 4, WIRE_DEDUP_SIZE = 24 };

WIRE_INLINE void wire_crcs(struct wire_codec c, size_t at, uint32_t *crcs, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++)
        wire_u32(c, at + WIRE_CRC_SIZE * (size_t)i, &crcs[i]);
}

/* A dedup record: the version that a client's request was given. */
WIRE_INLINE void wire_dedup_layout(struct wire_codec c, struct store_dedup *d)
{
    wire_u64(c, 0, &d->client);
    wire_u64(c, 8, &d->seq);
    wire_u64(c, 16, &d->version);
}

WIRE_INLINE void wire_dedups(struct wire_codec c, size_t at, struct store_dedup *dedups,
                             uint32_t count)
{
    for (uint32_t i = 0; i < count; i++)
        wire_dedup_layout(wire_part(c, at + WIRE_DEDUP_SIZE * (size_t)i), &dedups[i]);
}

#endif /* OSD_WIRE_LAYOUT_H */
