/* Repairs an object that our store cannot read, from another member (repair.c). */

#ifndef OSD_SCRUB_REPAIR_H
#define OSD_SCRUB_REPAIR_H

#include "store/store.h"

struct osd;
struct osd_copy;
struct osd_pg;

enum {
    OSD_BAD_MAX = 8,      /* of one PG */
    OSD_ROTTEN_MAX = 256, /* of the OSD */
    /* No object counts as lost so soon after a member has left, since that may have it. One that is up
     * gets the longer time to catch up. */
    OSD_RETURN_S = 20,
    OSD_CATCH_UP_S = 120,
};

/* An object that no member could read so far. */
struct osd_bad {
    struct store_id id;
    uint32_t tries;             /* since its last successful repair; 0: the entry is empty */
    bool is_said;               /* its loss was reported */
    uint64_t tried_ns, version; /* of the last try */
};

/* An object in which scrub has found a bad block, until it is repaired. */
struct osd_rotten {
    struct store_id id;
    uint64_t pg;
    uint64_t next_ns;
    uint32_t tries, waits; /* turns in which a repair began; the last ones, in which none could */
    bool is_told;          /* its loss was reported, since it was last found bad */
    bool is_overtaken;     /* a write has spoiled the last try */
};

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

#endif /* OSD_SCRUB_REPAIR_H */
