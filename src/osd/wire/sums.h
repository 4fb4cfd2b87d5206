/*
 * The message by which two OSDs find the lanes of a PG in which they are equal (osd/lane_match.h).
 *
 *   SUMS  any OSD -> member or joiner: here are the sums of some of my lanes;
 *         which are equal to yours? -EAGAIN if the receiver's PG has another number of lanes
 *
 * Decoders return false if the body is malformed.
 */

#ifndef OSD_WIRE_SUMS_H
#define OSD_WIRE_SUMS_H

#include "osd/wire/layout.h"

enum {
    WIRE_SUMS_HEAD = 16,
    WIRE_SUMS_ITEM = 16,
    WIRE_SUMS_MAX = 256, /* items */
    WIRE_SUMS_SIZE_MAX = WIRE_SUMS_HEAD + WIRE_SUMS_ITEM * WIRE_SUMS_MAX,
    WIRE_SUMS_REPLY_SIZE = 16 + WIRE_SUMS_MAX / 8,
};

#define WIRE_SUMS_UNKNOWN UINT64_MAX /* in place of a lane's slots */

struct wire_sums_item {
    uint64_t digest; /* after store_digest_without_shard() */
    uint64_t slots;
};

struct wire_sums {
    uint32_t lanes;        /* of the PG */
    uint32_t first, count; /* the lanes of the items: at least one */
    uint16_t shard;        /* that the receiver should have: 1 + position; 0: a replica */
    bool is_strict;        /* a lane with a prepared version is equal to none */
    struct wire_sums_item items[WIRE_SUMS_MAX];
};

struct slice wire_sums_encode(struct wire_sums *m, uint8_t *out);
bool wire_sums_decode(struct slice body, struct wire_sums *m);

struct wire_sums_reply {
    uint32_t count;        /* of the first items that it has compared; may be 0 */
    uint32_t unknown;      /* of these, the lanes whose sums the replying OSD does not know */
    uint64_t common_slots; /* of each of the others, the smaller of the two sizes */
    uint64_t equal[WIRE_SUMS_MAX / 64]; /* a bit for each item */
};

struct slice wire_sums_reply_encode(struct wire_sums_reply m, uint8_t out[WIRE_SUMS_REPLY_SIZE]);
bool wire_sums_reply_decode(struct slice body, struct wire_sums_reply *m);

#endif /* OSD_WIRE_SUMS_H */
