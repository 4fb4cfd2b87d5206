/*
 * A frame is one request, answer, ping or note on a connection: a header of FRAME_HEADER bytes, body_len
 * bytes of body, and data_len bytes of data.
 *
 *    0 u32 magic "SKFR"       4 u16 version           6 u16 kind (an answer echoes it)
 *    8 u32 type              12 u32 epoch            16 u64 id (an answer echoes it)
 *   24 u64 pg                32 u64 revision         40 u32 sender's incarnation
 *   44 u32 receiver's incarnation, 0: any            48 i32 status, of answers, <= 0
 *   52 u32 body_len          56 u32 data_len         60 u32 channel
 *   64 u32 credit            68 u32 0                72 u32 crc32c of the body
 *   76 u32 crc32c of bytes 0..75
 *
 * Only links (conn.h) use `channel` and `credit`, and the types from FRAME_OPEN on. Elsewhere those two
 * fields are sent as 0 and ignored: a node of release 0.5 offers shared memory there, which it uses only
 * once a client has attached it.
 *
 * The data has no checksum here. Storage messages carry one for each block in their body, made
 * where the data was made and checked where it is used.
 *
 * This code is pure. A header is valid if frame_decode() says so; nothing in it is used before
 * that.
 */

#ifndef NET_FRAME_H
#define NET_FRAME_H

#include <stdbool.h>
#include <stdint.h>

enum { FRAME_HEADER = 80 };

#define FRAME_MAGIC 0x52464b53u /* "SKFR" */

enum frame_type {
    FRAME_REQUEST = 1, /* wants an answer with its id */
    FRAME_ONEWAY = 2,  /* wants none */
    FRAME_REPLY = 3,
    FRAME_PING = 4, /* a sign of life; no body, no data, id 0 */

    /* Notes have id 0 and no data, and only a roster has a body. These come from a channel's caller: */
    FRAME_OPEN = 5,   /* names the two endpoints, in the places of pg and revision */
    FRAME_WANT = 6,   /* `credit` is the cost of a request that waits (credit.h) */
    FRAME_RETURN = 7, /* of `credit` */
    FRAME_CLOSE = 8,
    /* … from its callee: */
    FRAME_CREDIT = 9, /* as a reply does, it grants `credit`, and tells the incarnation */
    FRAME_RESET = 10, /* the channel is refused or closed */
    /* … and from either side, with channel 0: */
    FRAME_ROSTER = 11, /* the body has a u32 for each OSD of the sender's loop */
    FRAME_BYE = 12,    /* the sender will open no more channels */
};

enum { FRAME_ROSTER_ENTRY = 4 };

/* Of the header. */
enum { FRAME_VERSION = 1 };

struct frame {
    enum frame_type type;
    uint16_t kind;
    uint32_t epoch;
    uint64_t id;
    union {
        uint64_t pg;
        uint64_t caller;
    };
    union {
        uint64_t revision;
        uint64_t callee;
    };
    uint32_t from_incarnation;
    uint32_t to_incarnation;
    int32_t status;
    uint32_t body_len;
    uint32_t data_len;
    uint32_t body_crc;
    uint32_t channel;
    uint32_t credit;
};

void frame_encode(const struct frame *f, uint8_t header[FRAME_HEADER]);

/* 0; -EBADMSG: it is damaged, or not a header of ours; -EPROTONOSUPPORT: it has another version;
 * -EMSGSIZE: it exceeds a limit; -EPROTO: a field has a value that its version does not allow. */
int frame_decode(const uint8_t header[FRAME_HEADER], struct frame *out);

/* 0, or -EBADMSG if the body does not match the crc in the header. */
int frame_check_body(const struct frame *f, const void *body);

#endif /* NET_FRAME_H */
