/* The key ranges that are *unknown* because our store has lost pages of its index (unknown.c). */

#ifndef OSD_SCRUB_UNKNOWN_H
#define OSD_SCRUB_UNKNOWN_H

#include "net/rpc.h"
#include "store/store.h"

struct osd_pg;

/* Their state in one PG, which restore.c shares. */
struct osd_unknown {
    uint64_t lost;      /* store_unknown() when no member could repair it */
    uint64_t offered;   /* … when a joiner kept failing after its loss was accepted */
    uint64_t awaits_ns; /* until then, a former member may still return (recovery/inherit.c) */
    uint64_t retry_ns;
    uint32_t failures; /* passes in a row */
    bool is_changing;
    struct store_resolve change;
    struct rpc_request *req; /* that has asked for the change */
};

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

#endif /* OSD_SCRUB_UNKNOWN_H */
