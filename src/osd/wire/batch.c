/* The layouts and codecs of BATCH and RESULTS. batch.h says what the fields mean. */

#include "osd/wire/batch.h"

/* ---- BATCH: its number, and then the head and the body of each part ---- */

WIRE_INLINE void part_layout(struct wire_codec c, struct wire_batch_part *part)
{
    wire_u64(c, 0, &part->pg);
    wire_u32(c, 8, &part->epoch);
    wire_u16(c, 12, &part->body_len);
    wire_u16(c, 14, &part->blocks);
}

struct slice wire_batch_encode(struct wire_batch *m, uint8_t *out)
{
    size_t at = WIRE_BATCH_HEAD;

    wire_u64(wire_encoder(out), 0, &m->number);
    for (struct wire_batch_part *part = m->parts; part < m->parts + m->count; part++) {
        part_layout(wire_encoder(out + at), part);
        memcpy(out + at + WIRE_BATCH_PART_HEAD, part->body, part->body_len);
        at += WIRE_BATCH_PART_HEAD + (size_t)part->body_len;
    }
    return (struct slice){out, at};
}

bool wire_batch_decode(struct slice body, uint32_t data_len, struct wire_batch *m)
{
    const uint8_t *in = body.base;
    size_t at = WIRE_BATCH_HEAD;
    uint64_t blocks = 0;

    if (body.len < WIRE_BATCH_HEAD)
        return false;
    wire_u64(wire_decoder(in), 0, &m->number);
    for (m->count = 0; m->count < WIRE_BATCH_MAX && at + WIRE_BATCH_PART_HEAD <= body.len;) {
        struct wire_batch_part *part = &m->parts[m->count++];
        part_layout(wire_decoder(in + at), part);
        part->body = in + at + WIRE_BATCH_PART_HEAD;
        at += WIRE_BATCH_PART_HEAD + (size_t)part->body_len;
        blocks += part->blocks;
    }
    return m->count >= 2 && at == body.len && blocks * STORE_BLOCK == data_len;
}

/* ---- Results: a head, and two bytes for each part ---- */

static size_t results_size(uint32_t count)
{
    return WIRE_RESULTS_HEAD + 2 * (size_t)count;
}

WIRE_INLINE bool results_layout(struct wire_codec c, struct wire_results *m)
{
    wire_u64(c, 0, &m->number);
    wire_u16(c, 8, &m->count);
    wire_space_report_layout(wire_part(c, 12), &m->report);
    return wire_bool(c, 10, 2, &m->has_report);
}

struct slice wire_results_encode(struct wire_results *m, uint8_t out[WIRE_RESULTS_SIZE_MAX])
{
    results_layout(wire_encoder(out), m);
    for (uint32_t i = 0; i < m->count; i++)
        wire_u16(wire_encoder(out), results_size(i), &m->errors[i]);
    return (struct slice){out, results_size(m->count)};
}

bool wire_results_decode(struct slice body, struct wire_results *m)
{
    if (body.len < WIRE_RESULTS_HEAD || !results_layout(wire_decoder(body.base), m) ||
        m->count > WIRE_BATCH_MAX || body.len != results_size(m->count))
        return false;
    for (uint32_t i = 0; i < m->count; i++) {
        wire_u16(wire_decoder(body.base), results_size(i), &m->errors[i]);
        if (m->errors[i] > WIRE_RESULT_MAX && m->errors[i] != WIRE_RESULT_PENDING)
            return false;
    }
    return true;
}
