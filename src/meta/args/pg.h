/* The arguments of the commands that change the rows of PGs. */

#ifndef META_ARGS_PG_H
#define META_ARGS_PG_H

#include "meta/args/common.h"

/*
 * S is a PG's in-sync set (docs/design/DESIGN.md, section 7). In a pool on two sites, an ACTIVATE or
 * a SHRINK may have the effect of a SWITCH (R18). While the cluster stops, it may be skipped (meta/stop.h).
 */
enum meta_pg_change_kind {
    /*
     * Epoch unchanged. Fits if epoch and primary (and its incarnation) match, the PG is not active,
     * primary in set, set without joiners inside S, |set| >= min_size. Then: for x in S \ set:
     * stale[x] = max(version, activated << 32), or no row if x is in doubt below that; rows of set
     * go; activated = epoch; S = set; active. From META_LEVEL_READ_ONLY, a set without joiners may
     * be below min_size if all leavers are written off.
     */
    META_PG_ACTIVATE = 1,
    /* R5. Fits if epoch, primary match, active, set inside S, primary in set, |set| >= min_size.
       Then as above for S \ set; epoch + 1; stays active. set == S is allowed: it kills a late
       GROW. */
    META_PG_SHRINK,
    /* R9. Fits if epoch, primary match, active, set[0] is up with osd_incarnation, not in S. Then S
       + set[0], its row goes, epoch + 1, stays active. */
    META_PG_GROW,
    /* The primary cannot activate. Fits if epoch and primary match and not active. epoch + 1,
       another primary from S that is up if there is one. */
    META_PG_ROTATE,
    /* Leader: hand the primary to set[0], which is in S and up. epoch + 1, not active. */
    META_PG_SWITCH,
    /* Leader, when the row of set[0] holds up tombstones too long, or the primary, when it promises
       more than is there: the row goes (then: full listing). Epoch unchanged. */
    META_PG_FORGET_STALE,
    /* The primary, of a member of S whose copy lacks what S has: set[0], not itself. Fits if epoch
       and primary match and not active. It leaves S, however few are left, without a row (then:
       full listing). epoch + 1, same primary. An EC PG keeps k members, unless from
       META_LEVEL_RETURNS this one is down (E18). */
    META_PG_EXPEL,
    /*
     * An OSD before it is registered, of itself: set[0]. Its start has dropped writes of the PG
     * that it made as osd_incarnation, the first of `version`, and cannot tell whether they were
     * answered. Fits if no later incarnation is registered: what that one lacked is known. Outside
     * S, a row that promises `version` goes; a member gets one just below it, until an ACTIVATE has
     * looked at its copy. What counts on its life before is not to come after this: epoch + 1, if
     * any such may be under way.
     */
    META_PG_DOUBT,
    /* Likewise, from META_LEVEL_STORE: its disk has discarded a damaged log, and may lack any write up to
     * osd_incarnation. It is a DOUBT about all versions of all PGs. */
    META_PG_BEHIND,
    META_PG_CHANGE_LAST = META_PG_BEHIND
};

/* NOLINTNEXTLINE(clang-analyzer-optin.performance.Padding): each count stands before its list. */
struct meta_pg_change {
    enum meta_pg_change_kind kind;
    uint64_t pg;
    uint32_t epoch;
    uint32_t primary, primary_incarnation;
    uint8_t set_count, joiners_count;
    uint32_t set[META_MEMBERS_MAX];
    uint32_t joiners[META_MEMBERS_MAX];
    /* Of a coded PG (E2): those that the joiners take, or set[0] of a GROW. A member of S that has
     * the position leaves: that may not be the primary, nor one of an ACTIVATE's set. */
    uint8_t positions_count;
    uint32_t positions[META_MEMBERS_MAX];
    uint32_t osd_incarnation; /* GROW, DOUBT, BEHIND */
    uint64_t version;         /* W: ACTIVATE, SHRINK; DOUBT */
};

/* META_PG_CHANGE. It skips the changes that do not fit. The result's id counts the others. */
struct meta_pg_changes {
    const struct meta_pg_change *changes;
    uint32_t changes_count;
};

struct meta_pg_target {
    uint64_t pg;
    uint8_t count;
    uint32_t osds[META_MEMBERS_MAX];
};

/* META_PG_TARGET: the leader's new placement of these PGs. The result's id counts the changes. */
struct meta_pg_targets {
    const struct meta_pg_target *targets;
    uint32_t targets_count;
};

#endif /* META_ARGS_PG_H */
