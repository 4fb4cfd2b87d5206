/*
 * SHARD_READ, between the members of an erasure-coded PG: send some rows of your shard. A *row* is
 * a stripe of one block on each shard. The reply's data is the rows, and its body their checksums.
 *
 * SHARD_SUM, from the primary to a member, has the same bodies. It names one layer and row 0, and
 * the reply has one row that stands for all (code_sum_rows()).
 */

#ifndef OSD_WIRE_SHARD_H
#define OSD_WIRE_SHARD_H

#include "osd/ec/code.h"
#include "osd/wire/layout.h"

enum { WIRE_SHARD_READ_HEAD = 24, WIRE_SHARD_READ_ITEM = 16 };

/* The layers of an object that some rows are in, from the top. A shard that has other versions of
 * them gives nothing (E8). */
struct osd_view {
    uint64_t object;
    struct code_rows rows;
    uint32_t count;
    struct {
        uint64_t image, digest; /* the digest is of the layer's version and rows */
    } layers[CODE_ROWS_MAX];
};

struct wire_shard_read {
    uint32_t position;     /* that the receiver's shard must have */
    struct osd_view *view; /* the caller's memory, also for decoding */
};

static inline size_t wire_shard_read_size(uint32_t layers)
{
    return WIRE_SHARD_READ_HEAD + WIRE_SHARD_READ_ITEM * (size_t)layers;
}

WIRE_INLINE void wire_shard_read_layout(struct wire_codec c, struct wire_shard_read *m)
{
    wire_u64(c, 0, &m->view->object);
    wire_u32(c, 8, &m->view->rows.first);
    wire_u32(c, 12, &m->view->rows.count);
    wire_u32(c, 16, &m->position);
    wire_u32(c, 20, &m->view->count);
}

WIRE_INLINE void wire_shard_layers_layout(struct wire_codec c, struct osd_view *v)
{
    for (uint32_t i = 0; i < v->count; i++) {
        const struct wire_codec layer = wire_part(c, wire_shard_read_size(i));
        wire_u64(layer, 0, &v->layers[i].image);
        wire_u64(layer, 8, &v->layers[i].digest);
    }
}

static inline struct slice wire_shard_read_encode(struct wire_shard_read m, uint8_t *out)
{
    wire_shard_read_layout(wire_encoder(out), &m);
    wire_shard_layers_layout(wire_encoder(out), m.view);
    return (struct slice){out, wire_shard_read_size(m.view->count)};
}

/* Returns false if the body is malformed. The layers must be of one image, and descend. */
static inline bool wire_shard_read_decode(struct slice body, struct wire_shard_read *m)
{
    const struct osd_view *v = m->view;

    if (body.len < WIRE_SHARD_READ_HEAD)
        return false;
    wire_shard_read_layout(wire_decoder(body.base), m);
    if (v->count == 0 || v->count > CODE_ROWS_MAX || body.len != wire_shard_read_size(v->count))
        return false;
    wire_shard_layers_layout(wire_decoder(body.base), m->view);
    for (uint32_t i = 1; i < v->count; i++) {
        if (v->layers[i].image >= v->layers[i - 1].image ||
            store_layer_root(v->layers[i].image) != store_layer_root(v->layers[0].image))
            return false;
    }
    return v->rows.count > 0 && v->rows.count <= CODE_ROWS_MAX &&
           v->rows.first <= CODE_ROWS_MAX - v->rows.count;
}

struct wire_shard_reply {
    uint32_t rows;  /* not sent: the request has the number */
    uint32_t *crcs; /* the caller's memory, also for decoding */
};

static inline struct slice wire_shard_reply_encode(struct wire_shard_reply m, uint8_t *out)
{
    wire_crcs(wire_encoder(out), 0, m.crcs, m.rows);
    return (struct slice){out, WIRE_CRC_SIZE * (size_t)m.rows};
}

/* Returns false unless the body has m->rows checksums. */
static inline bool wire_shard_reply_decode(struct slice body, struct wire_shard_reply *m)
{
    if (body.len != WIRE_CRC_SIZE * (size_t)m->rows)
        return false;
    wire_crcs(wire_decoder(body.base), 0, m->crcs, m->rows);
    return true;
}

#endif /* OSD_WIRE_SHARD_H */
