/* Reads the pages of a damaged database: its file, overlaid with the usable frames of its WAL. */

#ifndef VOLUME_SALVAGE_SOURCE_H
#define VOLUME_SALVAGE_SOURCE_H

#include "volume/layout.h"
#include "volume/salvage/page.h"
#include "volume/salvage/salvage.h"

struct source {
    struct layout_header header; /* the newest that is whole */
    uint32_t pages;              /* 0: no database was ever made */
    uint32_t free_trunk, free_count;
    uint64_t unreadable_blocks;
    bool has_bad_header;   /* of the image: `header` may be outdated */
    bool has_bad_preamble; /* SQLite's header, on page 1 */
    bool has_lost_changes; /* the WAL ends early */

    /* Private. */
    const struct salvage_disk *disk;
    uint8_t *log; /* the WAL as SQLite would see it */
    struct frame *frames;
    uint32_t frames_count;
};

/* 0 or -errno. Close it in any case. */
int salvage_source_open(struct source *s, const struct salvage_disk *disk);
void salvage_source_close(struct source *s);

/* -ENODATA: it is lost, or there is no such page. */
int salvage_source_read(const struct source *s, uint32_t number, uint8_t page[PAGE_BYTES]);

#endif /* VOLUME_SALVAGE_SOURCE_H */
