/* The layouts and codecs of COMPARE and HOLD. scrub.h says what the fields mean. */

#include "osd/wire/scrub.h"

/* ---- COMPARE: a head, and the items ---- */

static size_t compare_size(uint32_t count)
{
    return WIRE_COMPARE_HEAD + WIRE_COMPARE_ITEM * (size_t)count;
}

WIRE_INLINE void compare_layout(struct wire_codec c, struct wire_compare *m)
{
    wire_u32(c, 0, &m->count);
    wire_zeros(c, 4, 4);
}

WIRE_INLINE void compare_items_layout(struct wire_codec c, struct wire_compare *m)
{
    for (uint32_t i = 0; i < m->count; i++) {
        const struct wire_codec item = wire_part(c, compare_size(i));
        wire_u64(item, 0, &m->items[i].id.image);
        wire_u64(item, 8, &m->items[i].id.object);
        wire_u64(item, 16, &m->items[i].version);
        wire_u64(item, 24, &m->items[i].digest);
    }
}

struct slice wire_compare_encode(struct wire_compare *m, uint8_t *out)
{
    compare_layout(wire_encoder(out), m);
    compare_items_layout(wire_encoder(out), m);
    return (struct slice){out, compare_size(m->count)};
}

bool wire_compare_decode(struct slice body, struct wire_compare *m)
{
    if (body.len < WIRE_COMPARE_HEAD)
        return false;
    compare_layout(wire_decoder(body.base), m);
    if (m->count == 0 || m->count > WIRE_COMPARE_MAX || body.len != compare_size(m->count))
        return false;
    compare_items_layout(wire_decoder(body.base), m);
    return true;
}

WIRE_INLINE void compare_reply_layout(struct wire_codec c, struct wire_compare_reply *m,
                                      bool has_digest)
{
    wire_u64(c, 0, &m->differs);
    if (!has_digest)
        return;
    wire_u64(c, 8, &m->version);
    wire_u64(c, 16, &m->digest);
}

struct slice wire_compare_reply_encode(struct wire_compare_reply m,
                                       uint8_t out[WIRE_COMPARE_REPLY_SIZE])
{
    compare_reply_layout(wire_encoder(out), &m, true);
    return (struct slice){out, WIRE_COMPARE_REPLY_SIZE};
}

bool wire_compare_reply_decode(struct slice body, bool wants_digest, struct wire_compare_reply *m)
{
    if (body.len < (wants_digest ? WIRE_COMPARE_REPLY_SIZE : sizeof(m->differs)))
        return false;
    *m = (struct wire_compare_reply){0};
    compare_reply_layout(wire_decoder(body.base), m, wants_digest);
    return true;
}

/* ---- HOLD ---- */

/* Returns false if the request is malformed. */
WIRE_INLINE bool hold_layout(struct wire_codec c, struct wire_hold *m)
{
    wire_u64(c, 0, &m->id.image);
    wire_u64(c, 8, &m->id.object);
    return wire_bool(c, 16, 8, &m->holds);
}

struct slice wire_hold_encode(struct wire_hold m, uint8_t out[WIRE_HOLD_SIZE])
{
    hold_layout(wire_encoder(out), &m);
    return (struct slice){out, WIRE_HOLD_SIZE};
}

bool wire_hold_decode(struct slice body, struct wire_hold *m)
{
    return body.len == WIRE_HOLD_SIZE && hold_layout(wire_decoder(body.base), m);
}
