/*
 * Encodes, decodes and loads the pages of an index: the copy-on-write B+ tree that says where each
 * chunk of a backed-up object is stored (docs/reference/backup-format.md).
 */

#ifndef BACKUP_REPO_PAGE_H
#define BACKUP_REPO_PAGE_H

#include "backup/repo/internal.h"
#include "backup/repo/point.h"

enum {
    PAGE_ENTRIES = 512,
    PAGE_ENTRY_SIZE = 48,
    PAGE_BYTES_MAX = 1 + PAGE_ENTRIES * PAGE_ENTRY_SIZE,
    PAGE_LEVELS = 16,
};

/* At level 0 a chunk. Above, a page of the level below, with all that is under it. */
struct page_entry {
    uint64_t key, last; /* the first and the last key in it */
    uint64_t chunks;
    struct blob_place place;
    struct repo_hash hash; /* of a chunk */
};

struct index_page {
    uint32_t level, count;
    struct page_entry entries[PAGE_ENTRIES];
};

/* Returns the length. `out` has 1 + count * PAGE_ENTRY_SIZE bytes. */
size_t index_page_encode(uint32_t level, const struct page_entry *entries, uint32_t count,
                         uint8_t *out);
bool index_page_decode(struct slice bytes, struct index_page *out); /* false: it is not valid */

/* The entry that stands for these in the level above, without its place. */
struct page_entry index_page_summary(const struct page_entry *entries, uint32_t count);

/* A root is a page with one entry; that of the empty index has none. */
bool index_page_of_root(const struct backup_index *index, struct index_page *out);

/* Reads the page of `level` that `entry` stands for. Its neighbours in the pack are kept for later. */
int index_page_load(struct backup_repo *r, const struct page_entry *entry, uint32_t level,
                    struct index_page *out, struct problem *p);

/* Starts to download a page that will probably be loaded soon. `reader` only identifies the caller. */
void index_page_prefetch(struct backup_repo *r, const struct page_entry *entry, const void *reader);
/* Ends that reader's downloads which are still pending. */
void index_page_settle(struct backup_repo *r, const void *reader);

#endif /* BACKUP_REPO_PAGE_H */
