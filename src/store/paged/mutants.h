/*
 * Switches for mutation tests of the paged index. Each breaks one rule, so that a test can show
 * that the defect is detected. T1 to T15 are the rules in docs/design/paged-index.md.
 */

#ifndef STORE_PAGED_MUTANTS_H
#define STORE_PAGED_MUTANTS_H

#include "store/internal.h"

enum paged_mutant {
    /* Taking, freezing and publishing */
    PAGED_MUTANT_NO_TAKE,            /* T1: the base is logged as a FULL */
    PAGED_MUTANT_NO_SHADOW,          /* T1: a purge uncovers the entry */
    PAGED_MUTANT_TAIL_PASSES_TAKE,   /* T2: a TAKE does not hold the log's tail */
    PAGED_MUTANT_TAIL_MOVES,         /* T2: the tail moves during a checkpoint */
    PAGED_MUTANT_FREEZE_WRITTEN,     /* T3: an object with a delta after the cut is frozen */
    PAGED_MUTANT_FREEZE_DEDUPS,      /* T3: an object with dedup records is frozen */
    PAGED_MUTANT_FROZEN_CHANGES,     /* T3: the tree gets what was written since */
    PAGED_MUTANT_TAKEN_ENTRY_STAYS,  /* T4: the new tree keeps a taken entry */
    PAGED_MUTANT_NO_MARKER,          /* T4: the tree's markers are not updated */
    PAGED_MUTANT_PUBLISH_UNFLUSHED,  /* T6: pages are published without a flush */
    PAGED_MUTANT_PAGES_REUSED_EARLY, /* T7: replaced pages are freed at the publication */
    PAGED_MUTANT_NO_REFREEZE,        /* T9: replay takes the TAKE of a resident object for a copy */
    PAGED_MUTANT_TORN_COPIES_STAY,   /* T9: batches of copies are like any others */
    PAGED_MUTANT_TREE_EXCEEDS_QUOTA, /* T10: freezing ignores the page quota */
    PAGED_MUTANT_NO_COPY_RESERVE,    /* T11: the ring keeps no space for a checkpoint's copies */
    PAGED_MUTANT_UNPACED,            /* writes use up their share at the start of a checkpoint */
    /* Changes of geometry (T14) */
    PAGED_MUTANT_GEOMETRY_AT_ONCE, /* no flush between the superblocks */
    PAGED_MUTANT_GEOMETRY_EARLY,   /* it is used before they have it */
    PAGED_MUTANT_WINDOW_UNHELD,    /* the head may leave the coming window */
    /* Space */
    PAGED_MUTANT_BASE_KEEPS_SLOTS,    /* T5: the rows do not lose a base */
    PAGED_MUTANT_CATALOG_PAGES_FREE,  /* T5: a start does not mark the pages that are in no row */
    PAGED_MUTANT_PAGES_BYPASS_LOGDEV, /* T6: pages go straight to the disk */
    PAGED_MUTANT_LOGDEV_PAGES_UNFLUSHED, /* T6: pages on the log device are not flushed */
    PAGED_MUTANT_DATA_TAKES_QUOTA,       /* T10: data may use the slots kept for pages */
    PAGED_MUTANT_BAD_ROW_IS_FREE,        /* T13: an unreadable row's slots count as free */
    PAGED_MUTANT_REBUILD_WITHOUT_BASES,  /* T13: rebuilt rows omit the logged bases */
    PAGED_MUTANT_SCRUB_UNOWNED,          /* scrub sums up slots that wait to be free */
    /* Look-ups and listings */
    PAGED_MUTANT_STALE_CACHE,       /* a publication leaves cached entries as they were */
    PAGED_MUTANT_LIST_HIDDEN,       /* a listing shows entries that were purged since */
    PAGED_MUTANT_STALE_SUMMARY,     /* a write leaves the newest version of its chunk as it was */
    PAGED_MUTANT_RUN_IGNORES_TREE,  /* only resident objects end an empty run */
    PAGED_MUTANT_TRIM_NEWEST,       /* the newest tombstone of the tree goes too */
    PAGED_MUTANT_SHARED_LANE,       /* T15: a listing takes all entries of its lanes */
    PAGED_MUTANT_LOST_IS_ABSENT,    /* T12: a lost page's objects count as absent */
    PAGED_MUTANT_LOSS_IS_FORGOTTEN, /* T12: the catalog does not store unknown ranges */
    PAGED_MUTANT_RESOLVE_ALL,       /* T12: one PG resolves a range for all */
    PAGED_MUTANT_COUNT
};

static_assert(PAGED_MUTANT_COUNT <= 64, "one bit each");

static inline bool paged_mutated(const struct store *s, enum paged_mutant m)
{
    return (s->config.paged_mutants >> m & 1) != 0;
}

#endif /* STORE_PAGED_MUTANTS_H */
