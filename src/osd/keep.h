/*
 * Each disk keeps an encrypted copy of the cluster state, from which the cluster can be rebuilt
 * (rescue/README.md). The copy is a *base*, which has all rows, and a *head*, which has the rows
 * that differ from the base. Both are stored in objects that belong to no PG of the cluster, and
 * are never replicated:
 *
 *   object 0              the head, which one write replaces. Its version is stamp << 1 | side
 *   1 + side * 256 + n    MiB number n of the base that the head needs
 *
 * There are two places (*sides*) for a base. A new base goes to the other side, so a crash leaves
 * the old copy or the new one.
 */

#ifndef OSD_KEEP_H
#define OSD_KEEP_H

#include "base/bytes.h"
#include "store/store.h"

struct osd;

#define KEEP_IMAGE ((uint64_t)1 << 32) /* a layer of image 0, which does not exist */

enum {
    KEEP_POOL = INT32_MAX,
    KEEP_BASE_OBJECTS = 256,
    KEEP_REVISION_BITS = 47,
};

static inline struct store_id keep_head_id(void)
{
    return (struct store_id){KEEP_IMAGE, 0};
}

static inline struct store_id keep_base_id(uint32_t side, uint32_t number)
{
    return (struct store_id){KEEP_IMAGE, 1 + side * KEEP_BASE_OBJECTS + number};
}

/* Stamps order the states of a cluster, also across recoveries (net/history.h). 0 is none. */
static inline uint64_t keep_stamp(uint64_t history, uint64_t revision)
{
    return history >> 32 << KEEP_REVISION_BITS | revision;
}

static inline uint64_t keep_stamp_revision(uint64_t stamp)
{
    return stamp & (((uint64_t)1 << KEEP_REVISION_BITS) - 1);
}

/* A disk that was left out of a recovery may have images that the cluster would purge, and newer writes. */
static inline bool keep_is_ahead_of_origin(uint64_t stamp, uint64_t origin)
{
    return origin != 0 && stamp > origin &&
           stamp >> KEEP_REVISION_BITS == origin >> KEEP_REVISION_BITS;
}

struct osd_keep {
    struct slice head, base; /* page-aligned, in whole blocks; empty: the old copy is removed */
    uint64_t base_serial;    /* not 0; the base is written only when this changes */
    uint64_t stamp;
    uint64_t origin; /* the stamp of the copy from which the cluster was rebuilt; 0: it never was */
    bool
        is_repeat; /* of the last request: it is written only if that copy is missing or distrusted */
    void (*done)(struct osd_keep *k);
    /*
     * 0: it is durable. -ENOSPC: the disk now has no copy, since its old one would pass for current.
     * -ENODEV: the OSD does not serve. It fails if its disk knows more than `origin` did.
     */
    int result;
};

/* On the OSD's loop, one at a time. False: its store is not open, and done() is not called. */
bool osd_keep_start(struct osd *o, struct osd_keep *k);

/* ---- Inside the OSD ---- */

void osd_keep_open(struct osd *o);
void osd_keep_close(struct osd *o);
bool osd_keep_is_busy(const struct osd *o);
/* The copy may be damaged, so the next one is written whole. False: none was written in this life. */
bool osd_keep_distrust(struct osd *o);

#endif /* OSD_KEEP_H */
