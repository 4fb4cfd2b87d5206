/* Inside the OSD: finding and repairing replicas that are unreadable, or differ. */

#ifndef OSD_SCRUB_SCRUB_H
#define OSD_SCRUB_SCRUB_H

#include "net/rpc.h"
#include "osd/wire.h"

struct osd;
struct osd_pg;
struct osd_copy;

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

bool osd_can_salvage(const struct osd_pg *pg); /* only replicas, not shards */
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
