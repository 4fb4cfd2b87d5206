/*
 * SUB_WRITE, from a primary or a candidate to a member: apply one write. The member of an
 * erasure-coded PG only prepares the version. osd/wire.h defines the terms.
 *
 * If the write has blocks, they are the frame's data, and the body ends with their checksums. The
 * reply is empty, or a space report (report.h) if the disk is nearly full. Its status is -EUCLEAN if
 * the member's index has lost the object.
 *
 * The kind ADOPT has no data, and its body ends with a struct wire_adoption. Its
 * range spans the source's blocks. Its status is -EALREADY if the member has a newer source.
 *
 * PREFETCH, from a primary to a member: a write of this object is about to
 * come, so load its index entry (osd/prefetch.h). It has no reply.
 */

#ifndef OSD_WIRE_WRITE_H
#define OSD_WIRE_WRITE_H

#include "osd/wire/report.h"

enum { WIRE_SUB_WRITE_SIZE = 88 }; /* without the checksums or the adoption */
enum { WIRE_ADOPTION_SIZE = 48 };

enum {
    WIRE_SUB_DATA = 1,
    WIRE_SUB_ZERO,
    WIRE_SUB_DELETE,
    WIRE_SUB_COVER,  /* zeros that hide a layer below */
    WIRE_SUB_BACK,   /* a shard forgets this version, which it has prepared */
    WIRE_SUB_CHANGE, /* as DATA, but it is added to the rows that a parity shard has (E7) */
    WIRE_SUB_ADOPT,  /* a replica takes the blocks of another layer of the object (R19) */
};

struct wire_sub_write {
    struct store_id id;
    uint64_t version;
    uint64_t previous; /* the object's version before; 0: there was none, or a deletion */
    uint64_t stable;   /* W; 0 in an activation */
    union {
        uint64_t tombstone_floor; /* older tombstones may be dropped */
        uint64_t round;           /* instead, in an activation: the number of its round */
    };
    uint64_t client, seq;  /* the request that is executed; client 0: there is none */
    uint64_t client_floor; /* the client has a reply for each seq below this */
    uint32_t offset, len;  /* whole blocks; len may be 0 for a shard */
    uint32_t kind;         /* WIRE_SUB_* */
    uint8_t shard;         /* 1 + the receiver's position; 0: it has a replica */
    bool is_of_activation;
};

WIRE_INLINE void wire_sub_write_layout(struct wire_codec c, struct wire_sub_write *m)
{
    wire_u64(c, 0, &m->id.image);
    wire_u64(c, 8, &m->id.object);
    wire_u64(c, 16, &m->version);
    wire_u64(c, 24, &m->previous);
    wire_u64(c, 32, &m->stable);
    wire_u64(c, 40, &m->tombstone_floor); /* or round */
    wire_u64(c, 48, &m->client);
    wire_u64(c, 56, &m->seq);
    wire_u64(c, 64, &m->client_floor);
    wire_u32(c, 72, &m->offset);
    wire_u32(c, 76, &m->len);
    wire_u32(c, 80, &m->kind);
    wire_u8(c, 84, &m->shard);
    wire_bool(c, 85, 1, &m->is_of_activation);
    wire_zeros(c, 86, 2);
}

/* As STORE_ADOPT. */
struct wire_adoption {
    uint64_t from, version; /* the source's layer, and the version that it must have */
    uint64_t holes[STORE_BLOCKS_MAX / 64];
};

/* `c` is that of the whole body. */
static inline void wire_adoption_layout(struct wire_codec c, struct wire_adoption *a)
{
    const struct wire_codec part = wire_part(c, WIRE_SUB_WRITE_SIZE);

    wire_u64(part, 0, &a->from);
    wire_u64(part, 8, &a->version);
    for (size_t i = 0; i < COUNT_OF(a->holes); i++)
        wire_u64(part, 16 + 8 * i, &a->holes[i]);
}

/* The number of blocks in the frame's data, and of checksums in the body. */
static inline uint32_t wire_sub_write_blocks(const struct wire_sub_write *m)
{
    return m->kind == WIRE_SUB_DATA || m->kind == WIRE_SUB_CHANGE ? m->len / STORE_BLOCK : 0;
}

static inline uint32_t wire_sub_write_size(const struct wire_sub_write *m)
{
    if (m->kind == WIRE_SUB_ADOPT)
        return WIRE_SUB_WRITE_SIZE + WIRE_ADOPTION_SIZE;
    return WIRE_SUB_WRITE_SIZE + WIRE_CRC_SIZE * wire_sub_write_blocks(m);
}

/* Returns the body's length. For an ADOPT, wire_adoption_layout() has to follow, here and below. */
WIRE_INLINE uint32_t wire_sub_write_encode(struct wire_sub_write m, uint32_t *crcs, uint8_t *out)
{
    wire_sub_write_layout(wire_encoder(out), &m);
    wire_crcs(wire_encoder(out), WIRE_SUB_WRITE_SIZE, crcs, wire_sub_write_blocks(&m));
    return wire_sub_write_size(&m);
}

/* Returns false if the body is malformed. `crcs` is NULL, or has space for STORE_BLOCKS_MAX. */
WIRE_INLINE bool wire_sub_write_decode(struct slice body, struct wire_sub_write *m, uint32_t *crcs)
{
    if (body.len < WIRE_SUB_WRITE_SIZE)
        return false;
    wire_sub_write_layout(wire_decoder(body.base), m);
    if (m->kind < WIRE_SUB_DATA || m->kind > WIRE_SUB_ADOPT || m->len % STORE_BLOCK != 0 ||
        m->offset % STORE_BLOCK != 0 || m->len > STORE_OBJECT_MAX ||
        m->offset > STORE_OBJECT_MAX - m->len || body.len != wire_sub_write_size(m))
        return false;
    if (crcs != NULL)
        wire_crcs(wire_decoder(body.base), WIRE_SUB_WRITE_SIZE, crcs, wire_sub_write_blocks(m));
    return true;
}

/* ---- PREFETCH ---- */

enum { WIRE_PREFETCH_SIZE = 16 };

WIRE_INLINE void wire_prefetch_layout(struct wire_codec c, struct store_id *id)
{
    wire_u64(c, 0, &id->image);
    wire_u64(c, 8, &id->object);
}

static inline struct slice wire_prefetch_encode(struct store_id id, uint8_t out[WIRE_PREFETCH_SIZE])
{
    wire_prefetch_layout(wire_encoder(out), &id);
    return (struct slice){out, WIRE_PREFETCH_SIZE};
}

/* Returns false if the body is malformed. */
static inline bool wire_prefetch_decode(struct slice body, struct store_id *id)
{
    if (body.len != WIRE_PREFETCH_SIZE)
        return false;
    wire_prefetch_layout(wire_decoder(body.base), id);
    return true;
}

#endif /* OSD_WIRE_WRITE_H */
