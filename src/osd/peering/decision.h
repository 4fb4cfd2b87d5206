/*
 * Decides what an activation must do, from what the members of a PG have listed (R6c and R8 in
 * docs/design/DESIGN.md). The decision is pure: it reads no clock and no disk, sends nothing, and
 * depends only on a struct decision_input.
 *
 *   S            the PG's in-sync set. Its OSDs are the *members*
 *   candidate    the member that is to become primary, and makes this decision
 *   participant  a member that has promised the epoch, and listed its objects. The others are *absent*
 *   W            the stable version: every write up to it is on all of S, or was overwritten there.
 *                The highest W of the participants counts. A write above it may or may not have been
 *                acknowledged
 *   stale row    of a member: it has reported that it may have dropped writes above this version
 *   lapse        the loss of a write that was on all of S, as when a disk is restored from an image
 *
 * A decision has two parts. Each object that differs gets an *action*, which makes it equal on all
 * participants. The *outcome* says whether those actions may be carried out, or whether a participant
 * cannot be trusted.
 *
 * Sets of members have a bit for each index of `members`. Sets of shards have one for each position.
 */

#ifndef OSD_PEERING_DECISION_H
#define OSD_PEERING_DECISION_H

#include "base/bytes.h"
#include "base/hash.h"
#include "base/list.h"
#include "meta/map/layout.h"
#include "meta/map/map.h"
#include "osd/object_id.h"
#include "store/store.h"

struct shard_object;

/* What a member has told the candidate. */
struct member_report {
    uint64_t stable; /* its own W. It lists the objects above that, or above a lower `list_above` */
    uint64_t newest; /* its highest version, of any object */
    /* Its highest version up to W, tombstones too, of an image that still exists; and that image. */
    uint64_t newest_stable, newest_stable_image;
    bool is_inexact;  /* objects of deleted images may hide a higher `newest_stable` */
    bool has_unknown; /* it has lost index pages, so it may have objects that it does not list */
    bool logs_stable; /* its W survives a restart */
};

struct decision_member {
    uint32_t osd;
    bool is_participant; /* otherwise the rest is ignored */
    /* In the input, its versions cover only the objects that `list` leaves out. */
    struct member_report report;
    struct slice list; /* items as in wire/list.h; read only during the decision */
};

struct decision_input {
    const struct map_pg *view; /* for `activated`, the stale rows and the shards' positions */
    struct code code;
    uint32_t replicas; /* that the pool asks for */
    uint32_t members_count;
    struct decision_member members[META_MEMBERS_MAX];
    uint32_t self; /* the candidate's index */

    uint64_t split_version; /* older tombstones prove nothing, because a split has divided them */
    uint64_t held_above;    /* a version above this may be held, and so in flight below W (E19) */
    bool map_is_behind;     /* a participant has listed under a newer map than the candidate's */
    bool can_wait;          /* a member is absent, and may bring what the participants lack */

    /* From earlier rounds. */
    uint64_t list_above;    /* every list has at least the objects above this version */
    uint32_t lapsed_shards; /* were found to lack a committed version */
    uint32_t full_shards;   /* have no space for a version, and cannot be spared */

    /* Their answers must not change during a decision. Each gets `arg`. */
    bool (*image_is_gone)(const void *arg, uint64_t image);
    bool (*version_is_held)(const void *arg, uint64_t version); /* if it is only prepared */
    /* The object's lane has the same live objects on all participants, who need not list them (R20). */
    bool (*lane_is_equal)(const void *arg, const struct store_id *id);
    const void *arg;
};

enum object_action {
    OBJECT_KEEP,
    OBJECT_COPY,         /* the newest replica, or a shard's tombstone, goes to whoever lacks it */
    OBJECT_ROLL_FORWARD, /* the missing shards of the newest version are computed */
    OBJECT_ROLL_BACK,    /* the shards of the newest version return to the one before it */
};

/* An object on which the lists may disagree. The arrays have an entry for each member. */
struct decision_object {
    struct osd_by_id by_id;
    struct list link; /* in decision.todo or .rest */
    enum object_action action;
    uint64_t newest;
    bool is_deleted;                          /* `newest` is a tombstone */
    uint64_t versions[META_MEMBERS_MAX];      /* 0: not listed */
    uint32_t dedups_listed[META_MEMBERS_MAX]; /* how many dedup records above W */
    uint32_t dedups_count;
    struct store_dedup *dedups;  /* the union of those */
    struct shard_object *shards; /* NULL in a replicated PG */

    /* For whoever carries out an OBJECT_COPY. */
    uint32_t unreadable;     /* the members whose disks failed to read it */
    bool copies_only_dedups; /* all have the version, but none can read it */
};

enum decision_outcome {
    DECISION_RECONCILE, /* carry out the actions */
    /* Likewise, although `lapsed` have lost writes: they cannot be spared, and nobody is absent. */
    DECISION_RECONCILE_WITH_LOSS,
    DECISION_RETRY,       /* the lists and our map disagree about which images exist: list again */
    DECISION_LIST_DEEPER, /* list again, above `list_above` */
    DECISION_EXPEL,       /* `expelled` must leave S; that may be the candidate */
    DECISION_WAIT,        /* the PG is in doubt, until an absent member takes part */
    DECISION_STEP_DOWN,   /* the only participant has lapsed: another member must lead */
};

struct decision {
    struct decision_input in; /* its reports now cover the lists too */
    uint32_t participants;
    uint64_t stable; /* W */

    struct hash objects;
    struct list todo; /* the objects whose actions have not begun */
    struct list rest;

    enum decision_outcome outcome;
    uint32_t lapsed;        /* the participants that cannot be trusted */
    uint32_t lapsed_shards; /* those of the input, and any that the lists show */
    uint32_t expelled;      /* an index */
    uint64_t list_above;
};

void decision_init(struct decision *d);
void decision_deinit(struct decision *d);
void decision_drop_objects(struct decision *d); /* before it is used again */

/* Both need a decision without objects. The candidate must be a participant. */
void decide_replicas(struct decision *d, const struct decision_input *in);
void decide_shards(struct decision *d, const struct decision_input *in);

/* Asserts the invariants of a decision that has been made. It walks all objects. */
void decision_check(const struct decision *d);

static inline bool decision_has(const struct decision *d, uint32_t member)
{
    return (d->participants >> member & 1) != 0;
}

static inline uint32_t decision_count(const struct decision *d)
{
    return (uint32_t)__builtin_popcount(d->participants);
}

static inline bool decision_reconciles(const struct decision *d)
{
    return d->outcome == DECISION_RECONCILE || d->outcome == DECISION_RECONCILE_WITH_LOSS;
}

static inline uint32_t decision_position(const struct decision *d, uint32_t member)
{
    return map_pg_position(d->in.view, d->in.members[member].osd);
}

uint32_t decision_positions(const struct decision *d, uint32_t members); /* their shards */

/* Makes an entry if there is none. */
struct decision_object *decision_object(struct decision *d, const struct store_id *id);
bool decision_lacks_version(const struct decision *d, const struct decision_object *object,
                            uint32_t member);
/* The version, or a dedup record. */
bool decision_lacks(const struct decision *d, const struct decision_object *object,
                    uint32_t member);
/* A participant that can read the newest version, the candidate if possible. members_count: none. */
uint32_t decision_source(const struct decision *d, const struct decision_object *object);

/* ---- The steps that decide_replicas() and decide_shards() share, in this order ---- */

/* Finds the participants and W, and completes the reports. */
void decision_begin(struct decision *d, const struct decision_input *in);
/* Enters the objects that may differ above W. `with_stable` adds all that are listed up to W. */
void decision_enter_objects(struct decision *d, bool with_stable);
void decision_choose_actions(struct decision *d,
                             enum object_action (*choose)(struct decision *d,
                                                          struct decision_object *object));

static inline bool decision_is_gone(const struct decision *d, uint64_t image)
{
    return d->in.image_is_gone(d->in.arg, image);
}

static inline uint64_t stale_row_of(const struct map_pg *view, uint32_t osd) /* 0: it has none */
{
    const struct map_stale *row = map_pg_stale(view, osd);

    return row != NULL ? row->version : 0;
}

#endif /* OSD_PEERING_DECISION_H */
