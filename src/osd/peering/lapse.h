/*
 * The evidence, in the participants' lists, that one of them has lost writes that were on all of S, or
 * has regained something that was removed ("Disks that revert" in osd/README.md). replicas.c and
 * shards.c weigh it. All of this is pure, and decision.h defines the terms.
 *
 * The *front runner* is the participant with the highest version up to W. That version was on all of
 * S, so everybody must have it, or something newer. A participant whose newest version is older
 * *trails* it. Tombstones count, and each store keeps a PG's newest one for this purpose.
 */

#ifndef OSD_PEERING_LAPSE_H
#define OSD_PEERING_LAPSE_H

#include "osd/peering/decision.h"

/* True, except under the mutants that the search for lapses would hide. */
bool lapses_are_detected(void);

uint32_t lapse_front_runner(const struct decision *d); /* its index */
uint32_t lapse_trailing(const struct decision *d);
/* The participants that have dropped a write at startup which W covers, so that it was acknowledged. */
uint32_t lapse_dropped(const struct decision *d);

/*
 * The participants that trail a front runner which has nothing since the last split. They may have
 * deleted its object, and the split may have taken their tombstone away. So either side may be the
 * one that was restored from an old image.
 */
uint32_t lapse_disputed(const struct decision *d);
/* An absent member should settle that dispute. */
bool lapse_needs_witness(const struct decision *d);

/* A participant's `newest_stable` is of an image that has been deleted since it listed. Others may
 * have purged that image already. */
bool lapse_evidence_is_outdated(const struct decision *d);

/*
 * A live object that some participants list above W, and the others not at all. That is usually a
 * write in flight. But if W was forgotten, it may be *revived*: the others have deleted it and
 * trimmed the tombstone, and a restored disk has brought it back.
 */
struct revival {
    uint32_t holders; /* 0: the object is not of that kind */
    uint32_t others_count;
    /* W may be forgotten, and the others have something newer than all that the holders have. If
     * the write was in flight after all, nobody misses it. */
    bool is_outdated;
};

/* `above_stable`: the members whose version of the object is above W, and may have been on all of S. */
struct revival lapse_find_revival(const struct decision *d, const struct decision_object *object,
                                  uint32_t above_stable);

#endif /* OSD_PEERING_LAPSE_H */
