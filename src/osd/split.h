/* PG splits (R14 in docs/design/DESIGN.md, split.c). */

#ifndef OSD_SPLIT_H
#define OSD_SPLIT_H

#include "base/mutant.h"
#include "net/rpc.h"
#include "osd/internal.h"
#include "osd/pg.h"
#include "osd/version.h"
#include "store/store.h"

struct osd;

void osd_split_see_map(struct osd *o);
void osd_split_step(struct osd *o);
/* The cluster state was recovered from a node that never heard of this PG, so its objects return to
 * its parent. */
void osd_split_take_back(struct osd *o, uint64_t pg);

/* Callbacks for the store's configuration. */
enum store_root_kind osd_root_kind(void *osd, uint64_t layer);
bool osd_pool_of(void *osd, uint64_t layer, uint32_t *pool);

/* False: a split has given the object to another PG. */
bool osd_object_belongs(const struct osd_pg *pg, const struct store_id *id);
/* The store lists all of the PG's objects under its number, and no others. Until then, the PG must be
 * neither written nor listed. */
bool osd_pg_is_sorted(const struct osd_pg *pg);

/* The OSD that has answered knows of the split, so its list does not mix the two halves. */
static inline bool osd_pg_knows_split(const struct osd_pg *pg, const struct rpc_call *answered)
{
    return answered->reply_revision >= pg->split_revision || !RULE(split_revision);
}

/*
 * Only tombstones from this version on show what a replica must have seen. A store keeps each PG's
 * newest tombstone for that (store_trim()), but the newest from before a split is in only one half.
 */
static inline uint64_t osd_pg_graves(const struct osd_pg *pg)
{
    return RULE(split_graves) ? osd_version(pg->view.split, 0) : 0;
}

/* A cursor that lists the PG, and reports on what it skips. Objects of deleted images do not count in
 * that report, since each member purges them in its own time. */
static inline struct store_cursor osd_pg_cursor(const struct osd_pg *pg)
{
    return (struct store_cursor){
        .pg = pg->id,
        .graves = osd_pg_graves(pg),
        .is_gone = osd_image_is_gone,
        .arg = pg->osd,
    };
}

#endif /* OSD_SPLIT_H */
