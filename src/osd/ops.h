/* Remembers the last client operations that were slow, for osd_ops() (ops.c). */

#ifndef OSD_OPS_H
#define OSD_OPS_H

#include "osd/osd.h"

struct osd_read;
struct osd_write;

struct osd_slow_ops {
    struct osd_op ops[OSD_OPS_KEPT];
    uint64_t ended_ns[OSD_OPS_KEPT];
    uint32_t count; /* since the start */
};

void osd_note_slow_write(const struct osd_write *w);
void osd_note_slow_read(const struct osd_read *r);

#endif /* OSD_OPS_H */
