/*
 * Activation, or peering: what a PG's new primary, the *candidate*, does before it serves (R6 in
 * docs/design/DESIGN.md). peering.c has the states, and decision.h the terms.
 *
 * pg.c starts an activation when the map names this OSD as the primary of an inactive PG, and stops it
 * when the epoch ends. Unless noted, the functions that take a PG need one to be under way.
 */

#ifndef OSD_PEERING_PEERING_H
#define OSD_PEERING_PEERING_H

#include <stdbool.h>
#include <stdint.h>

struct osd;
struct osd_peering;
struct osd_pg;

void osd_peering_start(struct osd_pg *pg);
void osd_peering_step(struct osd_pg *pg);
void osd_peering_stop(struct osd_pg *pg); /* also if there is none */
/* ACTIVATE is committed: records its participants and joiners as the members of the new reign. */
void osd_peering_admit(struct osd_peering *p);
/* The loop is dead: frees the stopped activations, whose calls will never return. */
void osd_peerings_free(struct osd *o);

/* ---- About the current round ---- */

/* These two are for a member of S: it takes part; the incarnation that was asked. */
bool osd_peering_has(const struct osd_pg *pg, uint32_t osd);
uint32_t osd_peering_incarnation(const struct osd_pg *pg, uint32_t osd);
bool osd_peering_is_alone(const struct osd_pg *pg);     /* no other member takes part */
bool osd_peering_is_overtaken(const struct osd_pg *pg); /* an absent member is up */
uint64_t osd_peering_stable(const struct osd_pg *pg);   /* the highest W of the participants */

/* The next three may be asked without an activation. */
bool osd_peering_is_in(const struct osd_pg *pg, uint64_t round);
/* The round has fewer than k participants, and relies on returners (E18). */
bool osd_peering_is_short(const struct osd_pg *pg);
/* The absent members that a PG in doubt waits for, a bit for each index of S; 0: it is not in doubt. */
uint32_t osd_peering_awaited(const struct osd_pg *pg);

/* ---- reconcile.c ---- */

/*
 * A version has been rolled forward or back (ec/settle.c), unless `result` is an error.
 * -ENOTRECOVERABLE: it is in doubt. The two sets have a bit for each position that lacked the version
 * below, or was stalled.
 */
void osd_peering_settled(struct osd_pg *pg, int result, uint32_t lapsed, uint32_t stalled);
/* A member whose call ends so is *stalled*: it lists its objects, but takes no data. */
bool osd_peering_is_stall(int result);

/* ---- expel.c ---- */

/*
 * Our replica has lapsed, and has nothing above `newest`. Reports that as a DOUBT, so that it is not
 * forgotten if we restart or the other members fail. False: the cluster state knows already. It needs
 * no activation.
 */
bool osd_peering_tell_lapse(struct osd_pg *pg, uint64_t newest);

#endif /* OSD_PEERING_PEERING_H */
