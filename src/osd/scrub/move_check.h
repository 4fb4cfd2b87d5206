/*
 * Before a PG moves, the primary compares its replica with that of another member, the *witness*.
 * The new member is filled from the primary. If the primary's replica were wrong, those two would
 * outvote the correct replica that stays (compare.c).
 *
 * 1. The two compare the sums of their lanes (lane_match.h). The rest is of the lanes that differ.
 * 2. The primary sends the witness the versions and digests of its objects, and learns which
 *    differ.
 * 3. The witness's list shows the objects that the primary lacks altogether.
 * 4. compare.c settles each difference among all members, and repairs it.
 *
 * No data is read. Objects that are being written are skipped, as in a scrub.
 */

#ifndef OSD_SCRUB_MOVE_CHECK_H
#define OSD_SCRUB_MOVE_CHECK_H

#include "osd/lane_match.h"
#include "osd/pin.h"
#include "osd/scrub/scrub.h"
#include "osd/wire.h"

struct osd_pg;

struct osd_vet {
    bool has_matched, has_told_all;
    uint32_t witness;
    struct osd_lane_match match;
    struct store_cursor cursor; /* ours, then theirs */
    bool has_question;          /* `told` is not answered yet */
    struct osd_told told;
    uint64_t differs;  /* of `told`, and not yet handed to compare.c */
    struct slice list; /* the same of their last chunk */
    uint64_t waited_ns, waits_since_ns;
    uint64_t mended;    /* by this OSD, at the last step */
    struct osd_pin pin; /* of the first object in `list`; the owner releases it */
    uint8_t body[WIRE_LIST_SIZE_MAX];
};

enum osd_vet_next {
    OSD_VET_ASK, /* the caller sends the question to the witness */
    OSD_VET_WAIT,
    OSD_VET_DONE,
    OSD_VET_FAILED,
};

struct osd_vet_question {
    uint16_t kind;
    struct slice body;
};

/* False: there is no other member. */
bool osd_vet_init(struct osd_vet *v, const struct osd_pg *pg);
/* A question that was not answered is asked again. */
enum osd_vet_next osd_vet_step(struct osd_vet *v, struct osd_pg *pg, struct osd_vet_question *out);
/* The time until the next step does not count as waiting. */
void osd_vet_pause(struct osd_vet *v);
/* The answer must stay until the next question. False: it is malformed. */
bool osd_vet_take(struct osd_vet *v, const struct osd_pg *pg, struct slice answer);

#endif /* OSD_SCRUB_MOVE_CHECK_H */
