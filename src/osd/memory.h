/* The store's memory budget (memory.c). */

#ifndef OSD_MEMORY_H
#define OSD_MEMORY_H

#include "osd/osd.h"

struct osd;

struct osd_memory {
    uint64_t budget; /* 0: unlimited */
    uint64_t window_end_ns;
    uint64_t hits, misses;  /* when this window began */
    uint32_t bad_windows;   /* in a row */
    bool is_past_migration; /* or past the part of it that needs extra memory */
};

void osd_memory_see_map(struct osd *o);
void osd_migration_step(struct osd *o);
void osd_memory_tick(struct osd *o, uint64_t now);
void osd_memory_status(const struct osd *o, struct osd_status *out); /* out->store is filled in */

#endif /* OSD_MEMORY_H */
