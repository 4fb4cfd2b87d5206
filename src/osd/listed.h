/*
 * Object lists, which the members of a PG exchange in activation (peering) and recovery: encodes
 * the LIST request (wire.h), decodes the chunks and items of a member's reply, and finds the
 * objects on which all members' lists agree.
 *
 * If all members have restarted and none has logged the stable version W, each lists whatever was
 * written since the last activation. That may be millions of objects, nearly all of them the same
 * everywhere. So objects are grouped by their IDs, and each member's entries in a group are summed
 * up. Only groups whose sums differ are compared in detail.
 */

#ifndef OSD_LISTED_H
#define OSD_LISTED_H

#include "base/bytes.h"
#include "osd/wire.h"
#include "store/store.h"

struct osd_list_question {
    uint64_t above;
    bool joins;
    bool goes_on; /* at `position`. Else it is the first, which has `number` and `stable` */
    bool has_range;
    uint64_t position[2];
    uint64_t number, stable;
    struct store_range range;
};

struct osd_list_chunk {
    bool has_more, has_unknown, logs_stable, there_is_inexact;
    uint64_t below, below_image;
    struct slice items; /* whole ones */
};

static inline bool osd_key_is_before(const struct store_key *a, const struct store_key *b)
{
    return memcmp(a->bytes, b->bytes, sizeof(a->bytes)) < 0;
}

void osd_range_encode(const struct store_range *range, uint8_t out[WIRE_RANGE_SIZE]);
bool osd_range_decode(const uint8_t in[WIRE_RANGE_SIZE],
                      struct store_range *out); /* false: it is empty */

struct osd_list_question osd_list_question_at(const struct store_cursor *cursor, uint64_t above);
struct slice osd_list_question_encode(const struct osd_list_question *q, uint8_t *out);
/* False: it is malformed. */
bool osd_list_question_decode(struct slice body, struct osd_list_question *out);
/* Moves the cursor behind the chunk. False: it is malformed, and the cursor stays. */
bool osd_list_chunk_decode(struct slice answer, struct store_cursor *cursor,
                           struct osd_list_chunk *out);

struct osd_listed {
    const uint8_t *item; /* as in wire.h */
    struct store_id id;
    uint64_t version;
    bool is_deleted;
    uint32_t dedups_count;
    const uint8_t *dedups;
};

/* False: there is no whole item at *at. The list is broken unless that is its end. */
bool osd_listed_next(struct slice list, size_t *at, struct osd_listed *out);
struct store_dedup osd_listed_dedup(const struct osd_listed *l, uint32_t i);

static inline void osd_listed_skip(struct slice *list, size_t size)
{
    *list = (struct slice){(const uint8_t *)list->base + size, list->len - size};
}

struct osd_agreement {
    uint32_t groups; /* a power of two */
    uint32_t lists;  /* that were added */
    uint64_t *first, *sums;
    bool *differs;
};

void osd_agreement_init(struct osd_agreement *a, size_t list_len);
void osd_agreement_deinit(struct osd_agreement *a);
void osd_agreement_add(struct osd_agreement *a, struct slice list, uint64_t stable);

/* Do all lists say the same of this object above `stable`, its dedup records too? False may be for another of its group. */
bool osd_agreement_holds(const struct osd_agreement *a, const struct store_id *id);

#endif /* OSD_LISTED_H */
