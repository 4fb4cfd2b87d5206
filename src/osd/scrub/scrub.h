/* Inside the OSD: finding and repairing replicas that are unreadable, or differ. */

#ifndef OSD_SCRUB_SCRUB_H
#define OSD_SCRUB_SCRUB_H

#include "osd/pg.h"
#include "osd/pin.h"

struct osd_copy;

/* ---- repair.c ---- */

bool osd_is_unreadable(int result);
/* Begin one, or go on with it. -EAGAIN: whoever wanted the object shall come again; -ENODATA: it is
 * bad on every member. */
int osd_repair_start(struct osd_pg *pg, const struct store_id *id);
/* Scrub found a bad block in it: it is repaired in the background. */
void osd_repair_note(struct osd *o, const struct store_id *id, uint64_t pg);
/* Of a struct osd: so many repairs are due that scrub should wait for them. */
bool osd_has_repair_backlog(void *arg);
/* The object adopts the slots of its layer `from`, and with them any bad block that is known there. */
void osd_repair_inherit(struct osd *o, const struct store_id *id, uint64_t from);
void osd_repairs_step(struct osd *o);
bool osd_repair_tell_loss(const struct osd *o, const struct store_id *id); /* false: not now */
void osd_repair_retry(struct osd_pg *pg, const struct store_id *id);       /* of what was noted */
bool osd_repair_is_under_way(const struct osd_pg *pg, const struct store_id *id);
/* A repair has its lock, but must wait until our shard's last write is committed. */
bool osd_repair_awaits_commit(const struct osd_copy *c);
void osd_repairs_tick(struct osd_pg *pg);               /* wakes those */
bool osd_repair_awaits_return(const struct osd_pg *pg); /* of a member that has just left */
void osd_repair_needs_joiner(struct osd_pg *pg);        /* so recovery runs even if it is paused */

/* ---- unknown.c ---- */

struct osd_ranges {
    struct store_range *items; /* the caller frees them */
    uint64_t serial, newest;   /* the highest of each */
    uint32_t count;
};

uint64_t osd_pg_unknown(const struct osd_pg *pg); /* store_unknown() */
struct osd_ranges osd_ranges_get(const struct osd_pg *pg);
bool osd_ranges_overlap(const struct osd_ranges *r, const struct store_range *other);
/* Every image that they may hide is gone, with all its layers. */
bool osd_ranges_are_obsolete(const struct osd_ranges *r, const struct osd_pg *pg);
/* The answer to whoever needs an unknown object. -EAGAIN: it may be restored; -ENODATA: it is lost. */
int osd_pg_meets_unknown(struct osd_pg *pg, const struct store_id *id);
bool osd_unknown_is_lost(const struct osd_pg *pg);     /* no member can repair it */
bool osd_unknown_is_accepted(const struct osd_pg *pg); /* by an operator */
void osd_unknown_retry(struct osd_pg *pg);             /* there are other members to ask */
/* These two do nothing while the PG's ranges are being changed. */
void osd_unknown_resolve(struct osd_pg *pg, uint64_t serial);
void osd_unknown_discard(struct osd_pg *pg); /* nobody relies on our replica */
void osd_pg_dropped(struct osd_pg *pg);      /* it has moved away, and its objects are purged */
void osd_inherit_handle(struct osd_pg *pg, struct rpc_request *req);

/* ---- restore.c ---- */

void osd_restore_open(struct osd *o);
void osd_restore_close(struct osd *o); /* after the store */
void osd_restore_step(struct osd *o, uint64_t now);
void osd_restore_wake(struct osd *o);
bool osd_restore_is_quiet(const struct osd *o);
/* Whether a pass that began in this epoch, and with this store_unknown(), may go on. */
bool osd_restore_holds(const struct osd_pg *pg, uint32_t epoch, uint64_t serial);

/* ---- hold.c ---- */

void osd_holds_open(struct osd *o);
void osd_holds_close(struct osd *o); /* the loop is dead */
void osd_holds_step(struct osd *o);
void osd_holds_reset(struct osd_pg *pg); /* its reign is over */
bool osd_holds_are_quiet(const struct osd *o);
/* Calls osd_repair_retry() while the primary holds the object's writes back. False: not now. */
bool osd_hold_and_repair(struct osd_pg *pg, const struct store_id *id);
void osd_hold_handle(struct osd_pg *pg, struct rpc_request *req);

/* ---- salvage.c ---- */

bool osd_salvage_is_known(const struct osd_pg *pg); /* to all that it would ask */
/* Does for c->sr what the store did not. -EINPROGRESS: the copy is woken, for the next step. */
int osd_salvage_start(struct osd_copy *c);
int osd_salvage_step(struct osd_copy *c);

/* ---- compare.c ---- */

/* Some of our objects, as WIRE_COMPARE tells of them. */
struct osd_told {
    struct wire_compare request;
    uint8_t body[WIRE_COMPARE_HEAD + WIRE_COMPARE_ITEM * WIRE_COMPARE_MAX];
};

/* With the next ones that are not being changed. There may be none although the cursor has not ended.
 * If the cursor is waiting, the next call continues. */
void osd_told_fill(struct osd_told *t, struct osd_pg *pg, struct store_cursor *cursor);
struct slice osd_told_body(struct osd_told *t); /* encodes the request */

void osd_compare_open(struct osd *o);
void osd_compare_close(struct osd *o); /* the loop is dead */
void osd_compare_step(struct osd *o);
/* It is compared before its turn. False: too many wait. */
bool osd_compare_suspect(struct osd_pg *pg, const struct store_id *id);
bool osd_compare_has_suspects(const struct osd_pg *pg);
void osd_compare_forget(struct osd *o); /* what was found to differ: it may be of another PG now */
bool osd_compare_is_quiet(const struct osd *o); /* it waits for nobody */
/* For the operator, who alone can mend it. */
void osd_compare_tell_undecided(struct osd *o, const struct store_id *id);
void osd_compare_handle(struct osd *o, struct osd_pg *pg, struct rpc_request *req);

#endif /* OSD_SCRUB_SCRUB_H */
