/* Gives up on a block that keeps recoveries from finishing, because nobody can read it (stuck.c). */

#ifndef OSD_RECOVERY_STUCK_H
#define OSD_RECOVERY_STUCK_H

#include "store/store.h"

struct osd;
struct osd_pg;

/* The object at which a PG's recoveries fail. */
struct osd_stuck {
    struct store_id id;
    uint64_t since_ns, last_ns;
};

/* For a block, before it is given up: an error of a device may pass. */
enum { OSD_STUCK_TRIES = 5 };

void osd_stuck_see_map(struct osd *o);
void osd_stuck_note(struct osd_pg *pg, const struct store_id *id,
                    int result);                       /* of a recovery's copy */
bool osd_stuck_is_due(const struct osd_pg *pg);        /* its copies may give blocks up … */
bool osd_stuck_awaits_return(const struct osd_pg *pg); /* … but not yet, as an OSD is down */
void osd_stuck_give_up(struct osd_pg *pg, const struct store_id *id); /* … and one has */

#endif /* OSD_RECOVERY_STUCK_H */
