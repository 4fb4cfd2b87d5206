/*
 * Object lists, which the members of a PG exchange in activation (peering) and recovery
 * (wire/list.h): helps to page through one, and finds the objects on which all members' lists agree.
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

/* The request for the chunk at the cursor. */
struct osd_list_question osd_list_question_at(const struct store_cursor *cursor, uint64_t above);

/* Leaves out the equal ones of a PG's `lanes`, which may be 0. */
static inline void osd_list_question_skip(struct osd_list_question *q, uint32_t lanes,
                                          const struct store_lanes *equal)
{
    q->lanes = (uint16_t)lanes;
    q->equal = equal;
}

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
