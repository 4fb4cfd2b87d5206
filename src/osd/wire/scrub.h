/*
 * The messages that find and repair divergent replicas (osd/scrub/).
 *
 *   COMPARE  primary -> member, or member -> primary: here are some of my objects; which differ?
 *   HOLD     member -> primary: hold back this object's writes while I repair
 *            it. The reply is empty, and comes once no write is in flight: -EBUSY if another member
 *            has a hold
 *
 * Decoders return false if the body is malformed.
 */

#ifndef OSD_WIRE_SCRUB_H
#define OSD_WIRE_SCRUB_H

#include "osd/wire/layout.h"

enum {
    WIRE_COMPARE_HEAD = 8,
    WIRE_COMPARE_ITEM = 32,
    WIRE_COMPARE_MAX = 64, /* items */
    WIRE_COMPARE_REPLY_SIZE = 24,
    WIRE_HOLD_SIZE = 24,
};

/* ---- COMPARE ---- */

struct wire_compare_item {
    struct store_id id;
    uint64_t version, digest; /* the sender's (store_digest()) */
};

struct wire_compare {
    uint32_t count; /* at least 1 */
    struct wire_compare_item items[WIRE_COMPARE_MAX];
};

struct slice wire_compare_encode(struct wire_compare *m, uint8_t *out);
bool wire_compare_decode(struct slice body, struct wire_compare *m);

struct wire_compare_reply {
    uint64_t differs;         /* a bit for each item that the replying OSD has otherwise */
    uint64_t version, digest; /* the replying OSD's, if the request had one item; otherwise 0 */
};

struct slice wire_compare_reply_encode(struct wire_compare_reply m,
                                       uint8_t out[WIRE_COMPARE_REPLY_SIZE]);
/* Unless `wants_digest`, only `differs` must be there, and the rest is 0. A longer body is accepted. */
bool wire_compare_reply_decode(struct slice body, bool wants_digest, struct wire_compare_reply *m);

/* ---- HOLD ---- */

struct wire_hold {
    struct store_id id;
    bool holds; /* false: release. Either ends the sender's previous hold */
};

struct slice wire_hold_encode(struct wire_hold m, uint8_t out[WIRE_HOLD_SIZE]);
bool wire_hold_decode(struct slice body, struct wire_hold *m);

#endif /* OSD_WIRE_SCRUB_H */
