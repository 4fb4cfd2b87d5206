/*
 * Finds S3 data that can be freed without a commit, for when the pool is full (../README.md, Q8).
 *
 * A *content* is the data that one upload or part wrote, and a *body* is an object's list of ranges
 * in contents. A content is *stranded* if only deleted bodies use it, and no download has pinned
 * them. Normal cleanup would queue it as garbage, but that takes a commit, for which there may be
 * no space until the content is freed.
 */

#ifndef VOLUME_BUCKET_STRANDED_H
#define VOLUME_BUCKET_STRANDED_H

#include "volume/ages.h"
#include "volume/extent.h"

struct buckets;

struct stranded {
    struct dead_extent *extents; /* sorted by file */
    uint32_t count;
    uint64_t bodies_end; /* their bodies are below this number */
};

/* Changes no row, and lists a bounded number. Returns 0, or an error of SQLite and an empty list. */
int stranded_list(struct buckets *b, struct ages ages, struct stranded *out);
void stranded_clear(struct stranded *s);

/* The first one from this file on, or NULL. */
const struct dead_extent *stranded_from(const struct stranded *s, uint64_t file);

#endif /* VOLUME_BUCKET_STRANDED_H */
