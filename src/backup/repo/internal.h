/* The state of an open backup repository. Private to this folder: others use repo.h. */

#ifndef BACKUP_REPO_INTERNAL_H
#define BACKUP_REPO_INTERNAL_H

#include "backup/repo/point.h"
#include "backup/repo/storage.h"

/* No run has the number 0. Every run lists this folder, and so sees whether the copy is there. */
#define MARKER_COPY_NAME RUNS_FOLDER "0000000000000000-00000000.marker"

enum {
    PACK_SIZE = 16 << 20,
    PACK_MAX = PACK_SIZE + BLOB_MAX, /* the blob that fills a pack may reach beyond its size */
    WINDOWS = 64,
    MARKER_SIZE = 128,
};

/* A stretch of a pack of index pages. */
struct page_window {
    struct file_id pack; /* run 0: none */
    uint32_t offset;
    uint64_t used_at;
    uint8_t *bytes;
    struct storage_read read;
    const void *reader; /* who has asked for it ahead of time */
};

struct backup_repo {
    struct storage storage;
    struct codec codec;
    char owner[BACKUP_OWNER_SIZE];
    uint32_t pack_size, page_entries, doubt_ms;
    struct backup_points expected; /* backup_points_expect() */

    uint8_t marker[MARKER_SIZE];
    bool lacks_marker, lacks_marker_copy; /* missing or damaged */

    struct page_window windows[WINDOWS];
    uint64_t window_uses, pages_read;
};

/* Reads the marker's copy, and sets `lacks_marker_copy`. */
int repo_check_marker_copy(struct backup_repo *r, struct problem *p);
/* Writes the marker or its copy, if the repository lacks one. */
int repo_repair_markers(struct backup_repo *r, struct problem *p);

static inline uint64_t lesser(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static inline uint64_t greater(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

#endif /* BACKUP_REPO_INTERNAL_H */
