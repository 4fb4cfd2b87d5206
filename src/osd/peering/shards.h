/*
 * An activation's decision for an erasure-coded PG (E9 and E10 in docs/design/DESIGN.md). It is pure,
 * and decision.h defines the terms.
 *
 * A write only *prepares* its version: each shard keeps the *committed* one beside it until W has
 * passed the write. An object has at most one version that some shards lack, since each write waits
 * for the one before it (E5). What becomes of that version:
 *
 *   it is a deletion    the others get the tombstone: it needs no shards, and they may have
 *                       trimmed it already
 *   one has committed   it was on all members, so a shard that lacks it has lapsed
 *   k shards have it    it rolls forward
 *   fewer have it       it rolls back. It was not acknowledged, or all would have it, unless they
 *                       have dropped it: see shards_rollback_risk()
 */

#ifndef OSD_PEERING_SHARDS_H
#define OSD_PEERING_SHARDS_H

#include "meta/map/map.h"
#include "osd/ec/code.h"
#include "osd/peering/decision.h"
#include "osd/wire.h"
#include "osd/wire/list.h"
#include "store/store.h"

/* What one participant has listed of an object. All zeros: it has nothing above its W. */
struct shard_state {
    uint64_t version, committed;  /* equal, unless `version` is only prepared */
    bool is_deleted, was_deleted; /* `version`, or `committed`, is a tombstone */
    bool makes_holes;             /* a prepared version turns its rows into holes */
    struct code_rows rows;        /* that a prepared version changes */
};

/* An object on all participants. The sets have a bit for each position. */
struct shard_object {
    struct store_id id;
    uint32_t participants;
    struct shard_state states[CODE_SHARDS_MAX]; /* by position */
    uint32_t lapsed; /* lack a committed version: known before, or found by shards_judge() */

    /* Set by shards_judge(). */
    struct shard_state newest; /* with the rows that it changes on any shard */
    uint32_t having, lacking;  /* that version. `lacking` leaves out `lapsed` */

    struct store_dedup request; /* that wrote the newest version; client 0: not known */
};

struct shard_state shard_state_of(const struct osd_listed *item);
/* The version is prepared, and Raft keeps it undecided although W may have passed it (E19). */
bool shard_is_held(const struct decision *d, const struct shard_state *shard);

/* Applies the table above to one object. */
enum object_action shards_judge(const struct code *code, struct shard_object *s, uint64_t stable);

/* An acknowledged version was durable on every shard. So it may be one only if each position in
 * `lacking` has a stale row below it. */
bool shards_may_be_acked(const struct map_pg *view, uint32_t lacking, uint64_t version);

enum rollback_risk {
    ROLLBACK_SAFE, /* the object does not roll back, or its version was never acknowledged */
    /* Two shards have dropped the version. A power cut tears a write on many disks, but two do not
     * corrupt it at once. So it was not acknowledged, unless both disks ignore flushes. */
    ROLLBACK_WITNESSED,
    ROLLBACK_IN_DOUBT, /* only an absent member can tell */
};

enum rollback_risk shards_rollback_risk(const struct decision *d,
                                        const struct decision_object *object);

#endif /* OSD_PEERING_SHARDS_H */
