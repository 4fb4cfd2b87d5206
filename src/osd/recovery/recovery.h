/* Inside the OSD: bringing a joiner up to date, so that it can enter the in-sync set. */

#ifndef OSD_RECOVERY_RECOVERY_H
#define OSD_RECOVERY_RECOVERY_H

#include "osd/group.h"
#include "osd/recovery/copy.h"
#include "osd/wire.h"

struct osd;
struct osd_pg;

/* ---- recovery.c ---- */

void osd_recovery_step(struct osd_pg *pg);
/* R6e: bring `member` fully up to date before the activation that includes it. 1: it is; 0: under
 * way, call again; -EAGAIN: it failed; -ESTALE: it shows that we have lost something, which another
 * one of S may have; -EUCLEAN: that may be so; -ENOSPC: its disk is full; or an error of
 * osd_returns_admit_stand_in(). */
int osd_recovery_for_activation(struct osd_pg *pg, uint32_t member, uint32_t position);
void osd_recovery_stop(struct osd_pg *pg);
void osd_recoveries_free(struct osd *o); /* the loop is dead: those whose calls will not return */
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

/* ---- yield.c ---- */

struct wire_load_report osd_load_report_make(const struct osd *o);
void osd_load_report_take(struct osd *o, uint32_t from, struct wire_load_report report);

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

/* ---- doubt.c, doubt_report.c ---- */

/* Before this incarnation is registered. False: call it again, when osd.task is woken. */
bool osd_doubts_are_told(struct osd *o);
void osd_doubt_reports_step(struct osd *o, uint64_t now);

/* ---- order.c ---- */

/* A merge holds the object's lock, and is about to delete it from the upper layer. If the joiner lacks the lower
 * object, it will get the deletion only later. False: a copy that waits for the lock would bring it too soon. */
bool osd_recovery_allows_deletion(struct osd_pg *pg, const struct store_id *upper);

#endif /* OSD_RECOVERY_RECOVERY_H */
