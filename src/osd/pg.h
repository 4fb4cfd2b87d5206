/*
 * A placement group (PG), as one OSD knows it. pg.c has its states.
 *
 *   S       the in-sync set, whose OSDs are the *members*
 *   W       the stable version: every write up to it is on all of S (R8)
 *   reign   this OSD's time as the PG's active primary, which can span several epochs
 *   joiner  an OSD that is being recovered into S
 *
 * Everything here runs on the OSD's loop.
 */

#ifndef OSD_PG_H
#define OSD_PG_H

#include "meta/map/layout.h"
#include "meta/map/map_coverage.h"
#include "osd/account.h"
#include "osd/ec/commit.h"
#include "osd/group.h"
#include "osd/layers/layer_set.h"
#include "osd/lease.h"
#include "osd/recovery/missed.h"
#include "osd/recovery/stuck.h"
#include "osd/scrub/repair.h"
#include "osd/scrub/unknown.h"

struct osd;
struct osd_peering;
struct osd_recovery;

enum {
    OSD_MEMBERS_MAX = META_MEMBERS_MAX + 1, /* S and one joiner */
    OSD_EPOCHS_CALM = 2,                    /* in OSD_CALM_NS: see osd_pg_is_calm() */
    OSD_SEQ_RENEW = 1 << 30,                /* after so many versions, a new epoch is requested */
};

static const uint64_t OSD_CALM_NS = 10 * NS_PER_S;

/* A member, and the incarnation in which its replica was found to be complete. */
struct osd_member {
    uint32_t osd, incarnation;
};

/* For the probe of a member that leaves because placement does not want it. */
struct osd_departure {
    const struct osd_pg *pg;
    uint32_t osd, successor; /* that takes its shard; 0: none */
};

/* NOLINTNEXTLINE(clang-analyzer-optin.performance.Padding): its fields are grouped by subject. */
struct osd_pg {
    struct osd *osd;
    struct hash_link by_id;
    struct list link;      /* in osd.pgs_list, by id */
    struct list ours_link; /* … and perhaps in osd.ours */
    uint64_t id;
    struct task task;

    /* From the newest map. */
    struct map_pg view;
    uint64_t view_revision;
    uint32_t replicas, min_size, object_size;
    struct code code;
    struct map_coverage coverage;

    /* As a member. */
    uint64_t epochs_ns[OSD_EPOCHS_CALM + 1]; /* when the last epochs began */
    uint32_t promised;   /* R3: nothing of a lower epoch is started or acknowledged */
    uint64_t stable;     /* W as heard; osd_pg_known() adds what the map says */
    uint32_t complete;   /* the epoch in which the primary has called our replica complete (C17) */
    uint32_t subs_heard; /* counts sub-writes, so that only some of them trim tombstones */
    uint64_t floor;      /* tombstones up to it may be trimmed, as the primary last said */
    uint64_t trim_limit; /* but none above the W that a restart would find (stable.c) */
    uint64_t push_last;  /* the number of the last push applied, in this incarnation */
    uint64_t round;      /* of an EC PG: the last round of an activation that has queried us (E9) */
    struct osd_prepareds prepareds;
    struct osd_prepareds held;      /* prepared versions that were due, but held (E19) */
    uint64_t held_revision;         /* of the map that held them */
    struct loop_timer walk;         /* for osd_pg_walk_on() */
    uint32_t stripe_pages;          /* that it has taken from osd.coder */
    uint32_t rebuild_pages;         /* of those, to rebuild shards */
    struct osd_group lapsed_shards; /* they have lost writes, but S cannot spare them (E10) */
    uint64_t lapsed_from;           /* the lowest version that one of them may lack; at least 2 */
    uint64_t takes_changes_ns;      /* parity is not updated by deltas before then (ec/change.c) */
    uint32_t store_busy;            /* the PG's writes in our store, of any origin */
    bool foreign;                   /* the PG has moved away, so its objects are purged */
    uint32_t joins;                 /* R9: the highest epoch in which we were a joiner */
    uint32_t purged;                /* the highest epoch in which objects were purged as foreign */
    bool unsorted;        /* after a split, the store may list others' objects under its number */
    uint32_t split_place; /* how far they have been sorted */
    uint64_t split_revision; /* of our map when it showed the last split */
    struct list subs;
    struct list draining; /* struct osd_sub of a QUERY or LIST that waits for store_busy == 0 */
    uint32_t grants_count;
    struct osd_grant grants[OSD_GRANTS_MAX];
    /* The end of the grants that did not fit, or may have been given before our start; 0: none. */
    uint64_t grant_unknown_ns;

    /* As the primary. */
    bool mine;             /* the view names this OSD, in this incarnation */
    bool acting;           /* activated by us and not deposed */
    uint64_t pen_stays_ns; /* the end of what the previous primary may have promised (pen.c) */
    uint64_t asking_ns;    /* since when the members that are needed now are asked for leases */
    uint32_t seq;
    uint64_t version_last;
    struct list writes; /* struct osd_write, queued ones too */
    struct list reads;
    struct list copies;
    struct osd_charge charged;
    uint32_t toll_weight; /* of its writes */
    uint32_t push_counter;
    uint32_t lease_wanted; /* 1 + osd.lease_last when fresh.c last asked for its leases */
    uint32_t leases_count;
    struct osd_lease leases[OSD_MEMBERS_MAX];
    uint32_t members_count;
    struct osd_member members[OSD_MEMBERS_MAX];
    uint32_t
        pending_add; /* a joiner that has everything, and is needed from now on; 0: none (R9) */
    struct osd_peering *peering;
    uint32_t lapsed; /* view.activated when we found that we had lost writes that are on all of S */
    struct osd_recovery *recovery;
    uint64_t recovery_retry_ns;
    uint64_t failing_ns;        /* since when recoveries fail */
    uint32_t recoveries_failed; /* since then */
    bool needs_exact_size;      /* a joiner had no space for the estimate */
    /* A bit for each index of the target: that joiner cannot advance, so others go first. */
    uint32_t passed_over;
    uint32_t courted, courted_epoch; /* the last joiner whose recovery began, and when */
    uint32_t vetted_epoch;   /* in which our replica was compared for a move (scrub/move_check.h) */
    uint32_t unqueued_epoch; /* in which a queued session outgrew its table (recovery/queue.c) */
    uint32_t repair_next;    /* whose turn it is to be asked for a good replica */
    struct osd_bad bad[OSD_BAD_MAX];
    struct osd_stuck stuck;
    struct osd_missed_wish missed_wish;
    uint32_t agreed;  /* the positions whose shards the activation has settled, so far */
    bool has_refuted; /* since the activation began, a joiner was left without a held version */
    struct osd_unknown unknown;
    uint64_t shrunk_ns; /* when we last saw a member leave S, or first saw the PG */
    /* When, in a pause of recovery, S was first found to lack a block since then. */
    uint64_t unreadable_ns;
    uint32_t folds_count;       /* objects that are being merged (layers/fold.c) */
    struct layer_set folded;    /* layers whose merges are finished here */
    struct layer_set flattened; /* layers whose flattens are finished here */

    /* The change that we propose to Raft; one at a time. */
    struct meta_pg_change change;
    bool change_wanted, change_sent;
    uint64_t change_revision; /* our view must reach it before the next */
    uint64_t change_ns;
};

struct osd_pg *osd_pg_create(struct osd *o, uint64_t id);
void osd_pg_free(struct osd_pg *pg);
void osd_pg_view(struct osd_pg *pg, const struct map_pg *view, const struct map_pool *pool,
                 uint64_t revision);

/* ---- Epochs and reigns ---- */

/* R3: promises the epoch. False: a higher one was promised. */
bool osd_pg_promise(struct osd_pg *pg, uint32_t epoch);
/* We are the activated primary, and have promised no newer epoch. */
bool osd_pg_acting(const struct osd_pg *pg);
/* Acting, without a break since the activation in epoch `activated`. */
bool osd_pg_is_in_reign(const struct osd_pg *pg, uint32_t activated);
/* The reign, or the activation, is over: none of its requests may succeed from now on. */
void osd_pg_reset(struct osd_pg *pg);
/* The epoch has a version left for each write that may be admitted. If not, a new one is requested. */
bool osd_pg_has_versions(const struct osd_pg *pg);
uint64_t osd_pg_push_number(struct osd_pg *pg);
/*
 * So few epochs have begun lately that one more does no harm. Whatever can wait, such as a GROW, a move
 * or a change of primary, waits for that. So a flapping member causes at most four epochs in 10 s.
 */
bool osd_pg_is_calm(const struct osd_pg *pg);

/* ---- W, and the floor up to which tombstones may be trimmed ---- */

uint64_t osd_pg_known(const struct osd_pg *pg);   /* W as a member knows it */
uint64_t osd_pg_stable(const struct osd_pg *pg);  /* W as the primary knows it */
uint64_t osd_pg_settled(const struct osd_pg *pg); /* whichever of the two applies */
uint64_t osd_pg_tombstone_floor(const struct osd_pg *pg);
uint64_t osd_pg_known_floor(const struct osd_pg *pg); /* the same, also if we do not lead */
void osd_pg_hear(struct osd_pg *pg, uint64_t stable, uint64_t floor);
void osd_pg_hear_with_write(struct osd_pg *pg, uint64_t stable, uint64_t floor);

/* ---- Members ---- */

/* The other OSDs that a write to this object needs, or with `id` NULL, that leases are needed from. */
uint32_t osd_pg_need(const struct osd_pg *pg, const struct store_id *id,
                     uint32_t need[OSD_MEMBERS_MAX]);
bool osd_pg_in_set(const struct osd_pg *pg, uint32_t osd);
bool osd_pg_is_target(const struct osd_pg *pg, uint32_t osd);
uint64_t osd_pg_stale_of(const struct osd_pg *pg, uint32_t osd); /* its stale row; 0: none */
/* We are a joiner in this epoch, so what we have must no longer be purged. */
void osd_pg_joins(struct osd_pg *pg, uint32_t epoch);
bool osd_pg_vouches_for(const struct osd_pg *pg, uint32_t osd); /* its replica is complete */
bool osd_pg_is_complete(const struct osd_pg *pg); /* ours is, apart from unknown ranges */
/* The member has restarted since its replica was found to be complete. */
bool osd_pg_is_restarted(const struct osd_pg *pg, uint32_t osd);
/* The member's replica is complete in this incarnation. */
void osd_pg_admit(struct osd_pg *pg, uint32_t osd, uint32_t incarnation);
/* This OSD or another member has served clients in the last second or two (recovery/yield.c). */
bool osd_pg_has_clients(const struct osd_pg *pg);

/* We have found that we lost writes, and no activation has repaired that since. */
static inline bool osd_pg_has_lapsed(const struct osd_pg *pg)
{
    return pg->lapsed != 0 && pg->lapsed == pg->view.activated;
}

/* A shard that has lapsed would refuse some writes forever. After any other, it would seem complete. */
static inline bool osd_pg_writes_await_shard(const struct osd_pg *pg)
{
    return pg->lapsed_shards.count > 0;
}

/* ---- Waking ---- */

void osd_pg_wake(struct osd_pg *pg);
void osd_pg_walk_on(struct osd_pg *pg); /* wakes it in the next turn of the loop */
/* Something has ended that an activation or a recovery may wait for. */
void osd_pg_wake_if_busy(struct osd_pg *pg);
void osd_pg_wake_proposers(struct osd *o);
void osd_pg_wake_writes(struct osd_pg *pg);
/* One of the PG's writes in our store has ended. */
void osd_pg_store_done(struct osd_pg *pg);

/* ---- Proposals to Raft, each of which is answered by a newer view ---- */

void osd_pg_change_fill(const struct osd_pg *pg, enum meta_pg_change_kind kind,
                        struct meta_pg_change *c);
void osd_pg_propose(struct osd_pg *pg, const struct meta_pg_change *change);
/* With `out` NULL, nobody leaves, but a GROW that is under way fails. */
void osd_pg_shrink(struct osd_pg *pg, const struct osd_group *out);
/* Asks for an epoch that begins with an activation; by any member, or by this one. */
void osd_pg_rotate(struct osd_pg *pg);
void osd_pg_switch(struct osd_pg *pg, uint32_t osd);

#endif /* OSD_PG_H */
