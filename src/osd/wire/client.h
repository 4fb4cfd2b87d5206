/*
 * The OSD's half of those messages with clients that have no codec in net/wire_osd.h: it decodes
 * the requests, and encodes the replies. That header specifies them. Callers check a request's length.
 */

#ifndef OSD_WIRE_CLIENT_H
#define OSD_WIRE_CLIENT_H

#include "net/wire_osd.h"

/* ---- Requests ---- */

/* Each request about an image begins with it. */
static inline uint64_t wire_request_image(const uint8_t *body)
{
    return get_u64(body);
}

static inline uint32_t wire_rows_position(const uint8_t body[WIRE_ROWS_SIZE])
{
    return get_u32(body + WIRE_OSD_IO_SIZE);
}

static inline uint64_t wire_objects_cursor(const uint8_t body[WIRE_OBJECTS_SIZE])
{
    return get_u64(body + WIRE_OBJECTS_CURSOR);
}

struct wire_pen {
    uint64_t image;
    uint32_t image_epoch;
};

static inline struct wire_pen wire_pen_decode(const uint8_t body[WIRE_PEN_SIZE])
{
    return (struct wire_pen){.image = get_u64(body), .image_epoch = get_u32(body + 8)};
}

/* An item of OSD_ROOM: a pool that has reached its quota. */
struct wire_room_over {
    uint32_t pool;
    uint64_t stored; /* bytes */
};

static inline struct wire_room_over wire_room_over_decode(const uint8_t *body, uint32_t index)
{
    const uint8_t *item = body + WIRE_ROOM_OVER_SIZE * (size_t)index;

    return (struct wire_room_over){.pool = get_u32(item), .stored = get_u64(item + 4)};
}

/* ---- Replies ---- */

struct wire_rows_reply {
    uint64_t name; /* a digest of the layers and versions that are visible in the rows */
    uint32_t sum;  /* wire_rows_sum() */
};

static inline struct slice wire_rows_reply_encode(struct wire_rows_reply m,
                                                  uint8_t out[WIRE_ROWS_ANSWER])
{
    put_u64(out, m.name);
    put_u32(out + 8, m.sum);
    return (struct slice){out, WIRE_ROWS_ANSWER};
}

struct wire_holes_reply {
    uint32_t count;        /* of the objects that were looked at */
    uint32_t pen_stays_ms; /* for how long the image's write lease does not move; 0: unknown */
    uint32_t data_crc;
    bool has_gap; /* the question has the flag WIRE_HOLES_FAR */
    uint32_t gap;
};

static inline struct slice wire_holes_reply_encode(struct wire_holes_reply m,
                                                   uint8_t out[WIRE_HOLES_FAR_ANSWER])
{
    put_u32(out, m.count);
    put_u32(out + 4, m.pen_stays_ms);
    put_u32(out + 8, m.data_crc);
    put_u32(out + 12, m.gap);
    return (struct slice){out, m.has_gap ? WIRE_HOLES_FAR_ANSWER : WIRE_HOLES_ANSWER};
}

struct wire_extents_reply {
    uint32_t count; /* of the objects that were looked at */
    uint32_t data_crc;
};

static inline struct slice wire_extents_reply_encode(struct wire_extents_reply m,
                                                     uint8_t out[WIRE_EXTENTS_ANSWER])
{
    put_u32(out, m.count);
    put_u32(out + 4, m.data_crc);
    return (struct slice){out, WIRE_EXTENTS_ANSWER};
}

struct wire_objects_reply {
    uint64_t cursor; /* for the next request; 0: the list has ended */
    uint32_t data_crc;
};

static inline struct slice wire_objects_reply_encode(struct wire_objects_reply m,
                                                     uint8_t out[WIRE_OBJECTS_ANSWER])
{
    put_u64(out, m.cursor);
    put_u32(out + 8, m.data_crc);
    return (struct slice){out, WIRE_OBJECTS_ANSWER};
}

#endif /* OSD_WIRE_CLIENT_H */
