/*
 * What an OSD remembers of a client's writes to a PG, apart from the dedup records (R10). The *floor* is
 * the client's lowest unacknowledged sequence number. The functions are in osd.c.
 */

#ifndef OSD_FLOOR_H
#define OSD_FLOOR_H

#include "base/hash.h"
#include "base/list.h"
#include "net/wire_osd.h"

struct osd;

/* It lasts while this OSD leads or serves the PG. The bitmaps have bit seq % WIRE_OSD_WINDOW for each
 * write from the floor on. */
struct osd_floor {
    struct hash_link by_key;
    struct list link;
    uint64_t pg, client, floor;
    bool has_bits;                           /* false: the bitmaps are empty, as they usually are */
    uint64_t nothings[WIRE_OSD_WINDOW / 64]; /* it had nothing to do */
    uint64_t refusals[WIRE_OSD_WINDOW / 64]; /* it found no space */
    uint64_t losses[WIRE_OSD_WINDOW / 64];   /* it needed a block that is lost */
};

static_assert(WIRE_OSD_WINDOW % 64 == 0, "a bit for each seq");

/* Raises the client's floor to `floor`, and returns the highest that was heard. */
uint64_t osd_floor(struct osd *o, uint64_t pg, uint64_t client, uint64_t floor);
/* For a write that was acknowledged without a version, as it had nothing to do. That is remembered only
 * in this reign, beyond which no duplicate arrives (I7), and only within the window. */
void osd_note_nothing(struct osd *o, uint64_t pg, uint64_t client, uint64_t seq);
bool osd_was_nothing(struct osd *o, uint64_t pg, uint64_t client, uint64_t seq);
/* The same for -ENOSPC and -ENODATA. They are final, but an earlier attempt may still be on its way. */
void osd_note_refusal(struct osd *o, uint64_t pg, const struct wire_osd_io *io, int error);
/* 0: the write was not refused. */
int osd_refusal_of(struct osd *o, uint64_t pg, const struct wire_osd_io *io);

#endif /* OSD_FLOOR_H */
