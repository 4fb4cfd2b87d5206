/* The layouts and codecs of LEASE and RELEASE. lease.h says what the fields mean. */

#include "osd/wire/lease.h"

#include "base/check.h"

/* ---- LEASE ---- */

WIRE_INLINE void lease_layout(struct wire_codec c, struct wire_lease *m)
{
    wire_u32(c, 0, &m->count);
    wire_u32(c, 4, &m->lease_ms);
}

WIRE_INLINE void lease_item_layout(struct wire_codec c, struct wire_lease_item *m)
{
    wire_u64(c, 0, &m->pg);
    wire_u32(c, 8, &m->epoch);
    wire_zeros(c, 12, 4);
    wire_flag(c, 12, WIRE_LEASE_COMPLETE, &m->is_complete);
    wire_u64(c, 16, &m->stable);
    wire_u64(c, 24, &m->tombstone_floor);
}

size_t wire_lease_size(uint32_t count)
{
    return WIRE_LEASE_HEAD + WIRE_LEASE_ITEM * (size_t)count;
}

struct slice wire_lease_encode(struct wire_lease m, uint8_t *body)
{
    lease_layout(wire_encoder(body), &m);
    return (struct slice){body, wire_lease_size(m.count)};
}

bool wire_lease_decode(struct slice body, struct wire_lease *m)
{
    if (body.len < WIRE_LEASE_HEAD)
        return false;
    lease_layout(wire_decoder(body.base), m);
    return m->count <= WIRE_LEASE_ITEMS_MAX && body.len == wire_lease_size(m->count);
}

void wire_lease_item_encode(struct wire_lease_item item, uint8_t *body, uint32_t index)
{
    lease_item_layout(wire_part(wire_encoder(body), wire_lease_size(index)), &item);
}

struct wire_lease_item wire_lease_item_decode(const void *body, uint32_t index)
{
    struct wire_lease_item item;

    lease_item_layout(wire_part(wire_decoder(body), wire_lease_size(index)), &item);
    return item;
}

/* ---- The reply to LEASE: two bits for each grant, lowest first, and then perhaps the reports ---- */

enum { GRANT_BITS = 2, GRANTS_PER_BYTE = 4, GRANT_MASK = 3 };

static size_t reply_size(uint32_t count, bool has_reports)
{
    const size_t grants = (count + GRANTS_PER_BYTE - 1) / GRANTS_PER_BYTE;

    return grants + (has_reports ? WIRE_SPACE_SIZE + WIRE_LOAD_SIZE : 0);
}

WIRE_INLINE void reply_layout(struct wire_codec c, struct wire_lease_reply *m)
{
    const size_t reports_at = reply_size(m->count, false);

    wire_zeros(c, 0, reports_at);
    for (uint32_t i = 0; i < m->count; i++) {
        const uint32_t at = i / GRANTS_PER_BYTE, shift = i % GRANTS_PER_BYTE * GRANT_BITS;
        if (c.is_encoder)
            c.out[at] |= (uint8_t)(m->grants[i] << shift);
        else
            m->grants[i] = (c.in[at] >> shift) & GRANT_MASK;
    }
    if (!m->has_reports)
        return;
    wire_space_report_layout(wire_part(c, reports_at), &m->space);
    wire_load_report_layout(wire_part(c, reports_at + WIRE_SPACE_SIZE), &m->load);
}

bool wire_lease_reports_fit(uint32_t count)
{
    return reply_size(count, true) <= WIRE_LEASE_REPLY_MAX;
}

struct slice wire_lease_reply_encode(struct wire_lease_reply *m, uint8_t out[WIRE_LEASE_REPLY_MAX])
{
    const size_t len = reply_size(m->count, m->has_reports);

    check(len <= WIRE_LEASE_REPLY_MAX);
    reply_layout(wire_encoder(out), m);
    return (struct slice){out, len};
}

bool wire_lease_reply_decode(struct slice body, struct wire_lease_reply *m)
{
    check(m->count <= WIRE_LEASE_ITEMS_MAX);
    m->has_reports = body.len == reply_size(m->count, true);
    if (body.len != reply_size(m->count, m->has_reports))
        return false;
    reply_layout(wire_decoder(body.base), m);
    return true;
}

/* ---- RELEASE ---- */

WIRE_INLINE void release_layout(struct wire_codec c, struct wire_release *m)
{
    wire_u32(c, 0, &m->count);
    wire_zeros(c, 4, 4);
}

WIRE_INLINE void release_item_layout(struct wire_codec c, struct wire_release_item *m)
{
    wire_u64(c, 0, &m->pg);
    wire_u32(c, 8, &m->epoch);
    wire_zeros(c, 12, 4);
}

static size_t release_size(uint32_t count)
{
    return WIRE_LEASE_HEAD + WIRE_RELEASE_ITEM * (size_t)count;
}

struct slice wire_release_encode(struct wire_release m, uint8_t *body)
{
    release_layout(wire_encoder(body), &m);
    return (struct slice){body, release_size(m.count)};
}

bool wire_release_decode(struct slice body, struct wire_release *m)
{
    if (body.len < WIRE_LEASE_HEAD)
        return false;
    release_layout(wire_decoder(body.base), m);
    return m->count <= WIRE_LEASE_ITEMS_MAX && body.len == release_size(m->count);
}

void wire_release_item_encode(struct wire_release_item item, uint8_t *body, uint32_t index)
{
    release_item_layout(wire_part(wire_encoder(body), release_size(index)), &item);
}

struct wire_release_item wire_release_item_decode(const void *body, uint32_t index)
{
    struct wire_release_item item;

    release_item_layout(wire_part(wire_decoder(body), release_size(index)), &item);
    return item;
}
