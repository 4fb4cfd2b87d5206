/* Inside the OSD: activating a PG, and bringing its members up to date. */

#ifndef OSD_RECOVERY_RECOVERY_H
#define OSD_RECOVERY_RECOVERY_H

#include "osd/pg.h"
#include "osd/pin.h"

/* ---- An object's whole state, on its way ---- */

enum osd_copy_state {
    OSD_COPY_LOCKING,   /* its pin, and its turn at the object (recovery) */
    OSD_COPY_FETCHING,  /* the state from another OSD */
    OSD_COPY_READING,   /* the blocks from the own store */
    OSD_COPY_SALVAGING, /* … or one by one, from whoever has them */
    OSD_COPY_REPLACING, /* the own store, to hold the state */
    OSD_COPY_PUSHING,   /* every target, to hold the state */
    OSD_COPY_ANSWERING, /* the net, to be done with the answer */
    OSD_COPY_DONE,
};

struct osd_copy_leg {
    struct osd_copy *copy;
    uint32_t osd;
    int result; /* 1 while in flight */
    struct rpc_call call;
};

/* Of the block that is looked for (salvage.c). */
struct osd_salvage {
    uint32_t block, round;
    uint32_t source; /* who was asked for it last; 0: the own store */
    int silence;     /* the error of somebody who may still give it */
    bool is_spared;  /* somebody may have it, in another version */
};

/* The prepared version that follows in a second push (held.c). */
struct osd_copy_held {
    uint64_t version; /* 0: none does */
    struct code_rows
        rows; /* that it changes in our shard; a push that is received sets only these */
    bool makes_holes;
    struct store_dedup request; /* client 0: none */
};

struct osd_copy {
    struct osd *osd;
    struct osd_pg *pg;
    struct task task;
    struct osd_use use;
    struct osd_pin pin;
    struct list link; /* in pg.copies */
    enum osd_copy_state state;
    enum osd_copy_kind kind;
    bool serving;  /* for another OSD (a fetch or a push); else for our own peering or recovery */
    bool locked;   /* uses the object alone */
    bool replace;  /* the own store lacks it */
    bool repair;   /* the own store cannot read it (repair.c) */
    bool mend;     /* copies differ (compare.c) */
    bool scrubbed; /* … as scrub found out */
    bool restores; /* … or the object is unknown here (restore.c) */
    bool refused;
    bool is_of_records; /* activation: all have its version, so no blocks go with it */
    bool is_fetching;
    bool salvages; /* if no disk gives all blocks back */
    bool gives_up; /* recovery: a block that nobody has goes to the joiner as a bad one */
    bool returns;  /* … to a returner, which may get stand-ins (returns.c) */
    uint8_t shard; /* of a coded PG: 1 + the position that is made; 0: the state alone is copied */
    uint8_t row_tries; /* … and how often the row that it is at could not be */
    uint32_t from;     /* OSD to fetch from; 0: the own store has it */
    uint32_t how;      /* WIRE_PUSH_* */
    uint64_t expect;   /* … MEND: digest of what it replaces; to restore: store_unknown() */
    uint32_t epoch;    /* it was started in */
    uint32_t weight;   /* recovery: its part of osd.recovery_copies */
    uint64_t begun_ns; /* … and since when */
    uint32_t only;     /* a fetch that is answered: 1 + the block that is asked for; 0: all */
    struct osd_salvage salvage;
    struct osd_copy_held held;
    int result;
    uint32_t waits;
    uint32_t legs_count;
    struct osd_copy_leg legs[OSD_MEMBERS_MAX];
    struct rpc_request *req;
    struct rpc_call fetch;
    struct store_read sr;
    struct store_write sw;
    struct iovec iov;
    void (*done)(struct osd_copy *c); /* wakes; the copy is the owner's to osd_copy_put() */
    void *owner;
    const struct store_dedup *add; /* dedup records that the state must have too (activation) */
    uint32_t add_count;
    struct osd_state st;
    uint8_t *data;
    uint32_t data_size;
    uint8_t *body; /* room for any state of an object that fits `data` */
};

/* ---- copy.c ---- */

/* NULL: all of the kind are in use. */
struct osd_copy *osd_copy_get(struct osd_pg *pg, enum osd_copy_kind kind);
void osd_copy_put(struct osd_copy *c);
void osd_copy_start(struct osd_copy *c); /* st.id, from, replace, how, locked, legs set */
void osd_copy_target(struct osd_copy *c, uint32_t osd);
bool osd_copy_has_stand_in(const struct osd_copy *c); /* for a bad block, once it has succeeded */
/* To its place in c->data. The answer is c->fetch's, and wakes the copy. */
void osd_copy_fetch_block(struct osd_copy *c, uint32_t osd, uint32_t block);
void osd_fetch_handle(struct osd *o, struct osd_pg *pg, struct rpc_request *req);
void osd_push_handle(struct osd *o, struct osd_pg *pg, struct rpc_request *req);
/* What peering or recovery started; with the reign, repairs too. */
void osd_copies_reset(struct osd_pg *pg, bool reign_is_over);

/* ---- peering.c ---- */

void osd_peering_start(struct osd_pg *pg);
void osd_peering_step(struct osd_pg *pg);
void osd_peering_stop(struct osd_pg *pg);
bool osd_peering_tell_lapse(struct osd_pg *pg, uint64_t newest);
/* Its participants are the members of the reign that begins. */
void osd_peering_admit(struct osd_peering *p);
/* It takes part in this round; in which life. */
bool osd_peering_has(const struct osd_pg *pg, uint32_t osd);
uint32_t osd_peering_incarnation(const struct osd_pg *pg, uint32_t osd);
/* This round is under way; and one of its objects has gone on, or back (settle.c).
 * -ENOTRECOVERABLE: it is in doubt. */
bool osd_peering_is_in(const struct osd_pg *pg, uint64_t round);
void osd_peering_settled(struct osd_pg *pg, int result, uint32_t behind, uint32_t deaf);
/* Who ends a call so answers, but takes no data. */
bool osd_is_deaf_by(int result);
/* The absent members that a PG in doubt waits for, a bit for each index of S; 0: it is not in doubt. */
uint32_t osd_peering_awaited(const struct osd_pg *pg);
void osd_doubt_reports_step(struct osd *o, uint64_t now);
bool osd_peering_is_alone(const struct osd_pg *pg); /* no other member takes part */
/* This round has fewer than k participants, and relies on returners (E18). */
bool osd_peering_is_short(const struct osd_pg *pg);
bool osd_peering_is_overtaken(const struct osd_pg *pg); /* a member that takes no part is up */
uint64_t osd_peering_stable(const struct osd_pg *pg);   /* the highest W of the participants */
void osd_peerings_free(struct osd *o); /* the loop is dead: those whose calls will not come back */
void osd_recoveries_free(struct osd *o);

/* ---- recovery.c ---- */

void osd_recovery_step(struct osd_pg *pg);
/* R6e: bring `member` fully up to date before the activation that includes it. 1: it is; 0: under
 * way, call again; -EAGAIN: it failed; -ESTALE: it shows that we have lost something, which another
 * one of S may have; -EUCLEAN: that may be so; -ENOSPC: its disk is full; or an error of
 * osd_returns_admit_stand_in(). */
int osd_recovery_for_activation(struct osd_pg *pg, uint32_t member, uint32_t position);
void osd_recovery_stop(struct osd_pg *pg);
/* A write to this object gets a version: it is to be copied, or the write needs the member. */
void osd_recovery_written(struct osd_pg *pg, const struct store_id *id, bool grows);
/* Is the object already on the member being recovered, so that writes need it? */
bool osd_recovery_has(const struct osd_pg *pg, const struct store_id *id);
/* The joiner holds up a write to such an object, and no GROW is pending. It is no longer needed for it. */
void osd_recovery_write_is_late(struct osd_pg *pg, const struct store_id *id);
uint32_t osd_recovery_member(const struct osd_pg *pg);
uint32_t osd_recovery_position(const struct osd_pg *pg);
uint32_t osd_recovery_incarnation(const struct osd_pg *pg); /* of the member; 0: none */
uint64_t
osd_recovery_bound(const struct osd_pg *pg); /* for the tombstone floor; UINT64_MAX: none */
/* Objects, also for newcomers that wait for their turn. */
uint64_t osd_recovery_left(const struct osd_pg *pg);
/* How badly a PG needs a further copy: the lower, the more. */
uint32_t osd_recovery_rank(const struct osd_pg *pg);
/* Is a session waiting for a copy to be made, or making one? For a move of what is whole, too. */
bool osd_recovery_is_copying(const struct osd_pg *pg);
uint32_t osd_recovery_candidate(const struct osd_pg *pg); /* who is to join; 0: nobody */

/* ---- queue.c ---- */

bool osd_recovery_is_queued(const struct osd_pg *pg); /* its session waits for a copy slot */

/* ---- yield.c ---- */

/* Returns false below the feature level that has such reports. */
bool osd_load_report_make(const struct osd *o, struct wire_load_report *out);
void osd_load_report_take(struct osd *o, uint32_t from, struct wire_load_report report);

/* ---- stuck.c ---- */

/* For a block, before it is given up: an error of a device may pass. */
enum { OSD_STUCK_TRIES = 5 };

void osd_stuck_see_map(struct osd *o);
void osd_stuck_note(struct osd_pg *pg, const struct store_id *id,
                    int result);                       /* of a recovery's copy */
bool osd_stuck_is_due(const struct osd_pg *pg);        /* its copies may give blocks up … */
bool osd_stuck_awaits_return(const struct osd_pg *pg); /* … but not yet, as an OSD is down */
void osd_stuck_give_up(struct osd_pg *pg, const struct store_id *id); /* … and one has */

/* ---- returns.c ---- */

/* The former holders that may now make up for the members that are down. */
struct osd_group osd_returners(const struct osd_pg *pg);
/* The positions whose holders are outside S, and may be asked if the members are too few. */
uint32_t osd_returns_sources(const struct osd_pg *pg);
/* The positions that must not be asked for this copy's rows (E19). */
uint32_t osd_returns_avoided(const struct osd_copy *c);
/* A row of this copy cannot be computed. 0: the returner gets a stand-in for it, or with c->held the copy is
 * complete; -EINPROGRESS: not yet; -EAGAIN: the round is over. */
int osd_returns_admit_stand_in(struct osd_copy *c);

/* ---- held.c ---- */

/* The witnesses of this object's held version, a bit for each position; 0: it has none. */
uint32_t osd_held_witnesses(const struct osd *o, const struct store_id *id);
/* So many are in S, or before an ACTIVATE among the participants. */
bool osd_held_has_k_witnesses(const struct osd_pg *pg, uint32_t witnesses);
/* `osd` is a witness, and has the version below the held one. `listed` is from its list above `above`. */
bool osd_held_is_refuted(const struct osd_pg *pg, const struct store_id *id, uint32_t osd,
                         uint64_t listed, uint64_t above);
/* The copy's state becomes stand-ins for the committed version, and after its push for the prepared one. */
void osd_held_copy_below(struct osd_copy *c, const struct store_object *below);
void osd_held_copy_prepared(struct osd_copy *c);
bool osd_held_push_is_valid(const struct osd_copy *c);
void osd_held_push_describe(struct osd_copy *c); /* in c->sw, whose done() is set */

/* ---- missed.c ---- */

void osd_missed_open(struct osd *o);
void osd_missed_close(struct osd *o);
void osd_missed_step(struct osd *o, uint64_t now);
/* True: the state records that `osd` may have stand-ins above this version, and has this hold, if it has
 * witnesses. False: that was asked for. */
bool osd_missed_record(struct osd_pg *pg, uint32_t osd, uint64_t above, struct missed_hold hold);
bool osd_missed_has_holds(const struct osd *o); /* in any PG */
/* Of the hold that covers this version, if it is only prepared; 0: none does. */
uint32_t osd_missed_witnesses(const struct osd *o, uint64_t pg, uint64_t version);
uint64_t osd_missed_held_above(const struct osd_pg *pg); /* UINT64_MAX: nothing is held */
/* The PG has missed objects, whose loss is not accepted, … */
bool osd_missed_is_open(const struct osd_pg *pg);
bool osd_missed_awaits_return(const struct osd_pg *pg); /* … and a holder outside S may have them */

/* ---- doubt.c, rejoin.c ---- */

/* Before this incarnation is registered. False: call it again, when osd.task is woken. */
bool osd_doubts_are_told(struct osd *o);

/* The cluster took this incarnation for dead: it ends, and the OSD comes back as the next. */
void osd_rejoin_start(struct osd *o);
void osd_rejoin_step(struct osd *o);

/* ---- order.c ---- */

/* A merge holds the object's lock, and is about to delete it from the upper layer. If the joiner lacks the lower
 * object, it will get the deletion only later. False: a copy that waits for the lock would bring it too soon. */
bool osd_recovery_allows_deletion(struct osd_pg *pg, const struct store_id *upper);

#endif /* OSD_RECOVERY_RECOVERY_H */
