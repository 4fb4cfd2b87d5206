/*
 * *Loss records*: the rows that say which data may be lost, and which of that an operator has given
 * up. Each kind has a table. The upper half of every key is the pool's ID, and a row ends with its
 * pool. A PG has at most one row in a table, or one for each of its holders, so there is no quota.
 *
 * The commands of meta/loss_command.h write them. A map of level 5 shows the same rows, but there
 * one may outlive its PG (meta/level5_records.h).
 */

#ifndef META_MAP_MAP_LOSS_H
#define META_MAP_MAP_LOSS_H

#include "meta/map/map.h"

/* A primary's report that its PG is in doubt (meta/doubt.h). */
struct map_doubt {
    uint64_t id; /* the PG's */
    uint32_t epoch;
    uint32_t awaited; /* the members that it waits for: a bit for each index of S */
};

/* A primary's report that no member knows a part of the PG's index (meta/index_loss.h). */
struct map_index_loss {
    uint64_t id; /* the PG's */
    uint32_t primary;
    uint64_t serial;     /* of the damage: store_unknown() at that primary */
    uint64_t acceptance; /* the pool's, when the damage was reported */
};

enum { MISSED_IMAGES_MAX = 8, MISSED_OSD_BITS = 15 };

/* No OSD commits a version between `above` and the beginning of `epoch`, unless it is a deletion. */
struct missed_hold {
    uint64_t above;
    uint32_t epoch;
    uint32_t witnesses; /* the positions of S at that time, a bit for each; 0: nothing is held */
};

/* The objects of a PG that a returning OSD has missed (meta/missed.h). */
struct missed_record {
    uint64_t id; /* missed_id() of the next two */
    uint64_t pg;
    uint32_t osd;
    uint32_t epoch;      /* of the last activation that sends stand-ins; 0: it is over */
    uint64_t above;      /* every stand-in has a higher version */
    uint64_t acceptance; /* the pool's, when the objects were counted */
    uint32_t objects;    /* 0: they are not counted yet */
    struct missed_hold hold;
    uint8_t images_count;
    uint32_t images[MISSED_IMAGES_MAX]; /* that read those objects (meta/map/readers.h) */
    bool has_more_images;
};

static_assert((uint64_t)META_PGS_MAX << MISSED_OSD_BITS <= UINT64_C(1) << 32, "the key fits");

static inline bool missed_id_fits(uint64_t pg, uint64_t osd)
{
    return (uint32_t)pg < META_PGS_MAX && osd >> MISSED_OSD_BITS == 0;
}

/* Sorts by pool, PG and OSD. */
static inline uint64_t missed_id(uint64_t pg, uint32_t osd)
{
    return pg >> 32 << 32 | (pg & UINT32_MAX) << MISSED_OSD_BITS | osd;
}

static inline uint64_t missed_id_pg(uint64_t id)
{
    return id >> 32 << 32 | (id & UINT32_MAX) >> MISSED_OSD_BITS;
}

static inline uint32_t missed_id_osd(uint64_t id)
{
    return (uint32_t)(id % (1U << MISSED_OSD_BITS));
}

/* These numbers are stored. */
enum loss_kind { LOSS_OF_INDEX, LOSS_OF_MISSED, LOSS_KIND_LAST = LOSS_OF_MISSED };

/*
 * An operator's latest acceptance of one kind of loss in a pool. Each acceptance has a new stamp, and
 * records quote the stamp that they were made under. A record is accepted once its quote is outdated,
 * so no acceptance covers damage that is reported later.
 */
struct map_acceptance {
    uint64_t id; /* acceptance_id() */
    uint64_t stamp;
};

static inline uint64_t acceptance_id(uint32_t pool, enum loss_kind kind)
{
    return (uint64_t)pool << 32 | kind;
}

/* NULL: there is no such row. */
const struct map_doubt *map_doubt(const struct map *m, uint64_t pg);
const struct map_index_loss *map_index_loss(const struct map *m, uint64_t pg);
const struct missed_record *map_missed(const struct map *m, uint64_t pg, uint32_t osd);
const struct missed_record *map_missed_of(const struct map *m, uint64_t pg, uint32_t *count);
/* The index in m->missed of the first record with a higher ID. */
uint32_t map_missed_after(const struct map *m, uint64_t id);
/* The stamp; 0: no such loss has been accepted. */
uint64_t map_acceptance(const struct map *m, uint32_t pool, enum loss_kind kind);

#endif /* META_MAP_MAP_LOSS_H */
