/*
 * Finds the lanes of a PG in which our replica and another OSD's have the same live objects, by
 * their sums (store.h) and without reading a page. Listings then leave those objects out (R20).
 * A lane whose sum either side does not know is never equal.
 *
 * It only decides what to ask: its owner makes the calls.
 */

#ifndef OSD_LANE_MATCH_H
#define OSD_LANE_MATCH_H

#include "net/rpc.h"
#include "osd/wire.h"

struct osd_pg;

enum osd_match_kind {
    /* For comparing members. A lane is equal if it was at any two moments. Writes in flight make
     * lanes differ, so those are tried again a few times. */
    OSD_MATCH_EVER,
    /* For a peer that no write reaches. A lane is equal when the reply is taken, and has no
     * prepared version. */
    OSD_MATCH_NOW,
};

struct osd_lane_match {
    struct store_lanes equal;
    uint32_t lanes, equal_count;
    uint64_t resume_ns; /* after OSD_MATCH_WAIT */

    /* With OSD_MATCH_NOW: the sizes of the lanes whose sums we know. */
    uint32_t known_count;
    uint64_t slots, equal_slots;
    uint64_t common_slots; /* the peer has as many in the same lanes */
    bool is_inexact;       /* either side lacks some sum */

    /* Private. */
    enum osd_match_kind kind;
    uint32_t next, rounds_left;
    uint16_t shard;
    size_t body_len;
    uint8_t body[WIRE_SUMS_SIZE_MAX];
};

enum osd_match_next {
    OSD_MATCH_ASK, /* the caller sends the body as WIRE_SUMS */
    OSD_MATCH_WAIT,
    OSD_MATCH_DONE,
};

/* Listing the PG would read pages, or is long. */
bool osd_sums_pay(const struct osd_pg *pg);

/* `position`: the peer's, in an erasure-coded PG. A zeroed match is done, and has no equal lane. */
void osd_match_init(struct osd_lane_match *m, const struct osd_pg *pg, enum osd_match_kind kind,
                    uint32_t position);
/* A question that was not answered is asked again. */
enum osd_match_next osd_match_step(struct osd_lane_match *m, const struct osd_pg *pg,
                                   struct slice *body);
/* False: the reply is malformed. */
bool osd_match_take(struct osd_lane_match *m, const struct osd_pg *pg, struct slice reply);
/* In place of a reply: the lanes that are left count as different in this round. */
void osd_match_fail(struct osd_lane_match *m);

/* Removes the lanes that the match has not found equal. Returns how many are left. */
uint32_t osd_match_intersect(const struct osd_lane_match *m, struct store_lanes *lanes);

void osd_sums_handle(struct osd_pg *pg, struct rpc_request *req);

#endif /* OSD_LANE_MATCH_H */
