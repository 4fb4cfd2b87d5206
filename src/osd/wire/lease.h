/*
 * The messages about read leases (osd/lease.c). osd/wire.h defines the terms.
 *
 *   LEASE    primary -> member: grant the leases of these PGs
 *   RELEASE  deposed primary -> member: the sender no longer uses its leases of these PGs. The reply
 *            is empty
 *
 * Both are a head and an item for each PG. There may be thousands, so items are encoded and decoded
 * one by one, by their index. Decoders return false if the body is malformed.
 */

#ifndef OSD_WIRE_LEASE_H
#define OSD_WIRE_LEASE_H

#include "osd/wire/report.h"

enum {
    WIRE_LEASE_HEAD = 8, /* of RELEASE too */
    WIRE_LEASE_ITEM = 32,
    WIRE_RELEASE_ITEM = 16,
    WIRE_LEASE_ITEMS_MAX = 2048,
    WIRE_LEASE_REPLY_MAX = WIRE_LEASE_ITEMS_MAX / 4,
};

enum { WIRE_LEASE_COMPLETE = 1 };

/* ---- LEASE ---- */

struct wire_lease {
    uint32_t count;
    uint32_t lease_ms; /* for how long the sender uses a lease */
};

struct wire_lease_item {
    uint64_t pg;
    uint32_t epoch;
    bool
        is_complete; /* the receiver is in S, in the incarnation in which its replica was checked */
    uint64_t stable; /* W */
    uint64_t tombstone_floor; /* older tombstones may be dropped */
};

size_t wire_lease_size(uint32_t count);
struct slice wire_lease_encode(struct wire_lease m, uint8_t *body); /* with its items */
bool wire_lease_decode(struct slice body, struct wire_lease *m);
void wire_lease_item_encode(struct wire_lease_item item, uint8_t *body, uint32_t index);
struct wire_lease_item wire_lease_item_decode(const void *body, uint32_t index);

enum wire_grant {
    WIRE_LEASE_REFUSED = 0,
    WIRE_LEASE_GRANTED = 1,
    WIRE_LEASE_GRANTED_FULL = 2,  /* and the granter's store has no space beyond its reserve */
    WIRE_LEASE_GRANTED_TIGHT = 3, /* and the reserve is nearly full too */
};

struct wire_lease_reply {
    uint32_t count; /* not sent: the request has the number, and the caller sets it for decoding */
    bool has_reports;
    struct wire_space_report space;
    struct wire_load_report load;
    uint8_t grants[WIRE_LEASE_ITEMS_MAX]; /* enum wire_grant, for each item of the request */
};

/* The reply to a request with so many items has space for the reports. */
bool wire_lease_reports_fit(uint32_t count);
struct slice wire_lease_reply_encode(struct wire_lease_reply *m, uint8_t out[WIRE_LEASE_REPLY_MAX]);
bool wire_lease_reply_decode(struct slice body, struct wire_lease_reply *m);

/* ---- RELEASE ---- */

struct wire_release {
    uint32_t count;
};

struct wire_release_item {
    uint64_t pg;
    uint32_t epoch; /* leases of lower epochs are released */
};

struct slice wire_release_encode(struct wire_release m, uint8_t *body); /* with its items */
bool wire_release_decode(struct slice body, struct wire_release *m);
void wire_release_item_encode(struct wire_release_item item, uint8_t *body, uint32_t index);
struct wire_release_item wire_release_item_decode(const void *body, uint32_t index);

#endif /* OSD_WIRE_LEASE_H */
