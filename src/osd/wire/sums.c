/* The layouts and codecs of SUMS. sums.h says what the fields mean. */

#include "osd/wire/sums.h"

static size_t sums_size(uint32_t count)
{
    return WIRE_SUMS_HEAD + WIRE_SUMS_ITEM * (size_t)count;
}

/* Returns false if the request is malformed. */
WIRE_INLINE bool sums_layout(struct wire_codec c, struct wire_sums *m)
{
    wire_u32(c, 0, &m->lanes);
    wire_u32(c, 4, &m->first);
    wire_u32(c, 8, &m->count);
    wire_u16(c, 12, &m->shard);
    return wire_bool(c, 14, 2, &m->is_strict) && m->lanes <= STORE_PG_LANES_MAX &&
           m->first < m->lanes && m->count > 0 && m->count <= WIRE_SUMS_MAX &&
           m->count <= m->lanes - m->first && m->shard <= STORE_SHARD_MAX;
}

WIRE_INLINE void sums_items_layout(struct wire_codec c, struct wire_sums *m)
{
    for (uint32_t i = 0; i < m->count; i++) {
        wire_u64(c, sums_size(i), &m->items[i].digest);
        wire_u64(c, sums_size(i) + 8, &m->items[i].slots);
    }
}

struct slice wire_sums_encode(struct wire_sums *m, uint8_t *out)
{
    sums_layout(wire_encoder(out), m);
    sums_items_layout(wire_encoder(out), m);
    return (struct slice){out, sums_size(m->count)};
}

bool wire_sums_decode(struct slice body, struct wire_sums *m)
{
    if (body.len < WIRE_SUMS_HEAD || !sums_layout(wire_decoder(body.base), m) ||
        body.len != sums_size(m->count))
        return false;
    sums_items_layout(wire_decoder(body.base), m);
    return true;
}

WIRE_INLINE void sums_reply_layout(struct wire_codec c, struct wire_sums_reply *m)
{
    wire_u32(c, 0, &m->count);
    wire_u32(c, 4, &m->unknown);
    wire_u64(c, 8, &m->common_slots);
    for (size_t i = 0; i < WIRE_SUMS_MAX / 64; i++)
        wire_u64(c, 16 + 8 * i, &m->equal[i]);
}

struct slice wire_sums_reply_encode(struct wire_sums_reply m, uint8_t out[WIRE_SUMS_REPLY_SIZE])
{
    sums_reply_layout(wire_encoder(out), &m);
    return (struct slice){out, WIRE_SUMS_REPLY_SIZE};
}

bool wire_sums_reply_decode(struct slice body, struct wire_sums_reply *m)
{
    if (body.len != WIRE_SUMS_REPLY_SIZE)
        return false;
    sums_reply_layout(wire_decoder(body.base), m);
    return m->count <= WIRE_SUMS_MAX && m->unknown <= m->count;
}
