/*
 * A snapshot's *lineage* is a number that identifies its contents in every cluster. A snapshot gets
 * a new one when it is taken, and passes it on to its imports and copies. A diff carries the lineage
 * of its base (transfer/diff.h), so an import can tell that base from another snapshot of the same
 * name without reading either. Pure.
 */

#ifndef META_LINEAGE_H
#define META_LINEAGE_H

#include "meta/map/map.h"

#define LINEAGE_MAX ((uint64_t)INT64_MAX) /* it is stored as an SQLite integer */

enum lineage_match {
    LINEAGE_SAME,
    LINEAGE_OTHER,
    LINEAGE_UNKNOWN, /* the diff has no lineage, or the snapshot may be an unrecorded import */
};

/* Returns 1 to LINEAGE_MAX. Renames and pool conversions do not change it. Exported diffs keep
 * these numbers, so the formula is frozen. */
uint64_t lineage_of(const struct map *m, const struct map_snapshot *t);

/* Compares a snapshot with the base of a diff, whose lineage is 0 if the diff has none. */
enum lineage_match lineage_compare(const struct map *m, const struct map_snapshot *t,
                                   uint64_t base);

#endif /* META_LINEAGE_H */
