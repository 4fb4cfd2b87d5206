/* The state of an open backup repository. Private to this folder: others use repo.h. */

#ifndef BACKUP_REPO_INTERNAL_H
#define BACKUP_REPO_INTERNAL_H

#include "backup/repo/storage.h"

enum {
    PACK_SIZE = 16 << 20,
    PACK_MAX = PACK_SIZE + BLOB_MAX, /* the blob that fills a pack may reach beyond its size */
    WINDOWS = 64,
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
    uint32_t pack_size, page_entries;

    struct page_window windows[WINDOWS];
    uint64_t window_uses, pages_read;
};

static inline uint64_t lesser(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static inline uint64_t greater(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

#endif /* BACKUP_REPO_INTERNAL_H */
