/* The layouts and codecs of FETCH, PUSH and RESERVE. copy.h says what the fields mean. */

#include "osd/wire/copy.h"

#include "base/check.h"

/* ---- An object's state: a fixed part, the checksums padded to 8 bytes, and the dedup records ---- */

WIRE_INLINE void state_name_layout(struct wire_codec c, struct store_id *id, uint64_t *version)
{
    wire_u64(c, 0, &id->image);
    wire_u64(c, 8, &id->object);
    wire_u64(c, 16, version);
}

WIRE_INLINE void state_layout(struct wire_codec c, struct osd_state *st)
{
    static_assert(48 + sizeof(st->present) == WIRE_STATE_SIZE, "the bitmap ends the fixed part");

    state_name_layout(c, &st->id, &st->version);
    wire_bool(c, 24, 4, &st->deleted);
    wire_u32(c, 28, &st->blocks);
    wire_u32(c, 32, &st->dedups_count);
    wire_u8(c, 36, &st->shard);
    wire_zeros(c, 37, 3);
    wire_u64(c, 40, &st->dedup_above);
    for (size_t i = 0; i < COUNT_OF(st->present); i++)
        wire_u64(c, 48 + 8 * i, &st->present[i]);
}

WIRE_INLINE void state_lists_layout(struct wire_codec c, struct osd_state *st)
{
    const size_t crcs_end = WIRE_STATE_SIZE + WIRE_CRC_SIZE * (size_t)st->blocks;
    const size_t dedups_at = wire_state_size(st->blocks, 0);

    wire_crcs(c, WIRE_STATE_SIZE, st->crcs, st->blocks);
    wire_zeros(c, crcs_end, dedups_at - crcs_end);
    wire_dedups(c, dedups_at, st->dedups, st->dedups_count);
}

size_t wire_state_size(uint32_t blocks, uint32_t dedups)
{
    return WIRE_STATE_SIZE + WIRE_CRC_SIZE * ((size_t)blocks + blocks % 2) +
           WIRE_DEDUP_SIZE * (size_t)dedups;
}

struct slice wire_state_encode(struct osd_state *st, uint8_t *out)
{
    state_layout(wire_encoder(out), st);
    state_lists_layout(wire_encoder(out), st);
    return (struct slice){out, wire_state_size(st->blocks, st->dedups_count)};
}

bool wire_state_decode(struct slice body, struct osd_state *st)
{
    uint32_t present = 0;

    if (body.len < WIRE_STATE_SIZE)
        return false;
    state_layout(wire_decoder(body.base), st);
    for (size_t i = 0; i < COUNT_OF(st->present); i++)
        present += (uint32_t)__builtin_popcountll(st->present[i]);
    if (st->shard > CODE_SHARDS_MAX || st->blocks != present || st->dedups_count > OSD_DEDUPS_MAX ||
        (st->deleted && st->blocks != 0) ||
        body.len != wire_state_size(st->blocks, st->dedups_count))
        return false;
    state_lists_layout(wire_decoder(body.base), st);
    return true;
}

bool wire_state_peek(struct slice body, struct wire_state_name *name)
{
    if (body.len < WIRE_STATE_SIZE)
        return false;
    state_name_layout(wire_decoder(body.base), &name->id, &name->version);
    return true;
}

/* ---- FETCH ---- */

WIRE_INLINE void fetch_layout(struct wire_codec c, struct wire_fetch *m)
{
    wire_u64(c, 0, &m->id.image);
    wire_u64(c, 8, &m->id.object);
    wire_u64(c, 16, &m->dedup_above);
    if (m->has_block)
        wire_u64(c, 24, &m->block);
}

struct slice wire_fetch_encode(struct wire_fetch m, uint8_t out[WIRE_FETCH_BLOCK_SIZE])
{
    fetch_layout(wire_encoder(out), &m);
    return (struct slice){out, m.has_block ? WIRE_FETCH_BLOCK_SIZE : WIRE_FETCH_SIZE};
}

bool wire_fetch_decode(struct slice body, struct wire_fetch *m)
{
    *m = (struct wire_fetch){.has_block = body.len == WIRE_FETCH_BLOCK_SIZE};
    if (body.len != WIRE_FETCH_SIZE && !m->has_block)
        return false;
    fetch_layout(wire_decoder(body.base), m);
    return m->block < STORE_BLOCKS_MAX || m->block == WIRE_FETCH_STAND_INS;
}

/* ---- PUSH: a head, and a state ---- */

WIRE_INLINE void push_layout(struct wire_codec c, struct wire_push *m)
{
    wire_u64(c, 0, &m->number);
    wire_u32(c, 8, &m->how);
    wire_bool(c, 12, 4, &m->is_of_records);
    if (m->how == WIRE_PUSH_PREPARE) {
        wire_u32(c, 16, &m->rows.first);
        wire_u32(c, 20, &m->rows.count);
    } else {
        wire_u64(c, 16, &m->expect);
    }
}

static struct slice push_state(struct slice body)
{
    return (struct slice){(const uint8_t *)body.base + WIRE_PUSH_HEAD, body.len - WIRE_PUSH_HEAD};
}

struct slice wire_push_encode(struct wire_push m, uint8_t *out)
{
    push_layout(wire_encoder(out), &m);
    const struct slice state = wire_state_encode(m.state, out + WIRE_PUSH_HEAD);
    return (struct slice){out, WIRE_PUSH_HEAD + state.len};
}

bool wire_push_decode(struct slice body, struct wire_push *m)
{
    *m = (struct wire_push){.state = m->state};
    if (body.len < WIRE_PUSH_HEAD)
        return false;
    push_layout(wire_decoder(body.base), m);
    return m->how >= WIRE_PUSH_ACTIVATION && m->how <= WIRE_PUSH_PREPARE &&
           wire_state_decode(push_state(body), m->state);
}

bool wire_push_peek(struct slice body, struct wire_state_name *name)
{
    return body.len >= WIRE_PUSH_HEAD && wire_state_peek(push_state(body), name);
}

/* ---- RESERVE ---- */

WIRE_INLINE void reserve_layout(struct wire_codec c, struct wire_reserve *m)
{
    wire_u64(c, 0, &m->bytes);
    wire_u8(c, 8, &m->priority);
}

struct slice wire_reserve_encode(struct wire_reserve m, uint8_t out[WIRE_RESERVE_SIZE])
{
    reserve_layout(wire_encoder(out), &m);
    return (struct slice){out, WIRE_RESERVE_SIZE};
}

bool wire_reserve_decode(struct slice body, struct wire_reserve *m)
{
    if (body.len != WIRE_RESERVE_SIZE)
        return false;
    reserve_layout(wire_decoder(body.base), m);
    return m->priority <= WIRE_RESERVE_BLOCKED;
}
