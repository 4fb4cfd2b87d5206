/*
 * Reports about an OSD's disk, which it adds to replies: a space report to
 * those of SUB_WRITE and LEASE, and a load report to those of PUSH and LEASE.
 */

#ifndef OSD_WIRE_REPORT_H
#define OSD_WIRE_REPORT_H

#include "osd/wire/layout.h"

enum { WIRE_SPACE_SIZE = 4, WIRE_LOAD_SIZE = 1 };
enum { WIRE_LOAD_CLIENTS = 1, WIRE_LOAD_HANGS = 2, WIRE_LOAD_AGE_SHIFT = 2 };
enum { WIRE_LOAD_AGE_MS = 32, WIRE_LOAD_AGE_MAX = UINT8_MAX >> WIRE_LOAD_AGE_SHIFT };

struct wire_space_report {
    uint8_t blocks_tier; /* the first tier that has blocks left (osd/space.h) */
    uint8_t log_tier;    /* the first tier that has log space left */
    uint16_t window_mib; /* how much the receiver may have in flight to this disk */
};

WIRE_INLINE void wire_space_report_layout(struct wire_codec c, struct wire_space_report *m)
{
    wire_u8(c, 0, &m->blocks_tier);
    wire_u8(c, 1, &m->log_tier);
    wire_u16(c, 2, &m->window_mib);
}

static inline struct slice wire_space_report_encode(struct wire_space_report m,
                                                    uint8_t out[WIRE_SPACE_SIZE])
{
    wire_space_report_layout(wire_encoder(out), &m);
    return (struct slice){out, WIRE_SPACE_SIZE};
}

/* Returns false if the reply has no report. */
static inline bool wire_space_report_decode(struct slice body, struct wire_space_report *m)
{
    if (body.len != WIRE_SPACE_SIZE)
        return false;
    wire_space_report_layout(wire_decoder(body.base), m);
    return true;
}

struct wire_load_report {
    bool has_clients; /* clients have used this disk lately, so recovery yields */
    /* The disk was busy (osd/busy.h) at most so many WIRE_LOAD_AGE_MS ago. 0: it was not. */
    uint8_t busy_age;
    bool hangs; /* then `busy_age` is that of its last completion, or WIRE_LOAD_AGE_MAX */
};

WIRE_INLINE void wire_load_report_layout(struct wire_codec c, struct wire_load_report *m)
{
    wire_zeros(c, 0, 1);
    wire_flag(c, 0, WIRE_LOAD_CLIENTS, &m->has_clients);
    wire_flag(c, 0, WIRE_LOAD_HANGS, &m->hangs);
    if (c.is_encoder)
        c.out[0] |= (uint8_t)(m->busy_age << WIRE_LOAD_AGE_SHIFT);
    else
        m->busy_age = c.in[0] >> WIRE_LOAD_AGE_SHIFT;
}

static inline struct slice wire_load_report_encode(struct wire_load_report m,
                                                   uint8_t out[WIRE_LOAD_SIZE])
{
    wire_load_report_layout(wire_encoder(out), &m);
    return (struct slice){out, WIRE_LOAD_SIZE};
}

/* Returns false if the reply has no report. */
static inline bool wire_load_report_decode(struct slice body, struct wire_load_report *m)
{
    if (body.len != WIRE_LOAD_SIZE)
        return false;
    wire_load_report_layout(wire_decoder(body.base), m);
    return true;
}

#endif /* OSD_WIRE_REPORT_H */
