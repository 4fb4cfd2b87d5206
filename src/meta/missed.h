/*
 * Records of *missed objects* (E20 in docs/design/DESIGN.md). When an OSD returns to an
 * erasure-coded PG that had fewer than k shards, its shards of the objects that were written in its
 * absence cannot be computed. It holds *stand-ins* for them: blocks that fail every read
 * (store/lost.h). Requests for these objects wait until a disk with the real shards is back, or an
 * operator accepts the loss.
 *
 * A struct missed_record says that. The primary that is activating the PG creates the record before
 * it sends a stand-in. The OSD then counts its stand-ins into the record, and deletes the record
 * when none is left. A record quotes the pool's latest acceptance, so no acceptance covers objects
 * that are counted later.
 *
 * A record may also have a *hold*, which keeps the versions that were in flight from being
 * committed (E19, osd/recovery/held.c).
 *
 * Pure. Threading: any.
 */

#ifndef META_MISSED_H
#define META_MISSED_H

#include "meta/doubt.h"

static inline bool missed_hold_covers(const struct missed_hold *h, uint64_t version)
{
    return h->witnesses != 0 && version > h->above && version >> 32 < h->epoch;
}

/* Returns true if the image is new to the record, and fits. */
bool missed_record_add_image(struct missed_record *r, uint32_t image);
/* Equal for equal records, and 0 only for NULL. Commands in the log carry it, so it is frozen. */
uint64_t missed_digest(const struct missed_record *r);

static inline bool missed_is_accepted(const struct missed_record *r, uint64_t acceptance)
{
    return r->objects > 0 && r->acceptance != acceptance;
}

/* The PG depends on the OSD's shard, or the record holds versions, and the loss is not accepted. */
bool missed_is_open(const struct map *m, const struct missed_record *r);

/* Of an EC PG's positions, a bit for each: their holders have left S, and are up. */
uint32_t missed_returners(const struct map *m, const struct map_pg *pg);
/* … their holders are down, and have not been removed. */
uint32_t missed_awaited(const struct map *m, const struct map_pg *pg);

enum { MISSED_NAMES_MAX = 120 };

/* The counted objects of one pool's open records. */
struct missed_summary {
    const struct map_pool *pool; /* NULL: there are none */
    bool has_other_pools;
    uint32_t pgs;
    uint64_t objects;
    uint32_t awaited; /* an OSD that is down, and may have some; 0: none */
    bool is_lost;     /* some PG has too few holders or witnesses left to restore them */
    /* Of their images and volumes; it ends in "..." if there are more. */
    char names[MISSED_NAMES_MAX];
};

/* Pool 0: of the first pool that has any. */
struct missed_summary missed_summarize(const struct map *m, uint32_t pool);

#endif /* META_MISSED_H */
