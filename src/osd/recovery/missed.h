/* Keeps the cluster's records of the objects that returning shards have missed (E18 to E20, missed.c). */

#ifndef OSD_RECOVERY_MISSED_H
#define OSD_RECOVERY_MISSED_H

#include "meta/missed.h"

struct osd;
struct osd_pg;

/* A record that a candidate has asked for, and waits for. */
struct osd_missed_wish {
    uint32_t osd, epoch;
    uint64_t above;
    struct missed_hold hold;
};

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

#endif /* OSD_RECOVERY_MISSED_H */
