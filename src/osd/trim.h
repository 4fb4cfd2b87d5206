/* Combines trims of less than a block until they free a whole one (trim.c). */

#ifndef OSD_TRIM_H
#define OSD_TRIM_H

#include "net/wire_osd.h"

struct osd_pg;

enum { OSD_TRIMS = 1024 }; /* objects whose partial trims are remembered */

/* A contiguous range of an object that was trimmed, and is still allocated. */
struct osd_trim {
    uint64_t image, object, pg;
    uint32_t epoch; /* of the PG; 0: the entry is empty */
    uint32_t image_epoch;
    uint32_t from, end;
};

/* For a trim of partial blocks. True: it is noted, and nothing else is to be done. False: whole blocks
 * have been trimmed by now, and `io` is changed to cover them. */
bool osd_trim_note(struct osd_pg *pg, struct wire_osd_io *io);
/* The object is being written, which ends its trimmed range. */
void osd_trim_end(struct osd_pg *pg, const struct wire_osd_io *io);

#endif /* OSD_TRIM_H */
