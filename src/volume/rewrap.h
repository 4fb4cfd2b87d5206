/*
 * After the S3 master key was replaced, the owner of a volume of buckets makes one pass through its
 * rows, and then tells the cluster (B20 in README.md). The pass is only in memory. It starts again
 * with each key and whenever the database is opened, and merely reads the rows that are done.
 *
 * Threading: on the owner's loop, while no job runs. Jobs use `keys` and `cursor`.
 */

#ifndef VOLUME_REWRAP_H
#define VOLUME_REWRAP_H

#include "meta/meta.h"
#include "volume/bucket/rewrap.h"

/* Zeroed, it has nothing to do. */
struct rewrap {
    uint64_t revision;       /* of the map that the next three are from */
    struct bucket_keys keys; /* the current one is unknown while there has been no other */
    char sealed[SEAL_TEXT];  /* the current one, as it is stored */
    bool is_wanted;
    struct bucket_cursor cursor;
};

/* One for all volumes of a loop, since it must outlive them. */
struct rewrap_reporter {
    struct meta_call call;
    char sealed[SEAL_TEXT];
    bool is_busy;
};

void rewrap_follow_map(struct rewrap *r, const struct map *m, const struct keys *keys,
                       uint32_t volume);
void rewrap_restart(struct rewrap *r);
void rewrap_free(struct rewrap *r);

static inline bool rewrap_has_work(const struct rewrap *r)
{
    return r->is_wanted && !bucket_cursor_is_at_end(&r->cursor);
}

/* Reports a finished pass of this image epoch. Call it now and then: a report may be lost. */
void rewrap_report(const struct rewrap *r, struct rewrap_reporter *reporter, struct loop *loop,
                   struct meta_access *meta, uint32_t volume, uint32_t epoch);

#endif /* VOLUME_REWRAP_H */
