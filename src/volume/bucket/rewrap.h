/*
 * Wraps the keys of SSE-S3 objects with the current master key (B20 in ../README.md). Their data,
 * ids, dates and tickets stay as they are. Results and threading are as in bucket.h.
 */

#ifndef VOLUME_BUCKET_REWRAP_H
#define VOLUME_BUCKET_REWRAP_H

#include "meta/master_key.h"
#include "volume/bucket/bucket.h"

struct bucket_keys {
    struct master_key current;
    struct master_keyring all;
};

/* From now on, every row is written with the current key. Borrowed; NULL: there has been only one key. */
void buckets_set_keys(struct buckets *b, const struct bucket_keys *keys);

enum { BUCKET_REWRAP_ROWS = 250, BUCKET_REWRAP_TABLES = 3 };

/* The last row that a pass has examined. Zeroed, it is before the first. */
struct bucket_cursor {
    uint32_t table, key_len;
    int64_t bucket, rank;
    uint8_t key[BUCKET_KEY_MAX];
};

static inline bool bucket_cursor_is_at_end(const struct bucket_cursor *at)
{
    return at->table == BUCKET_REWRAP_TABLES;
}

/* Examines up to BUCKET_REWRAP_ROWS rows. The new place counts only if the transaction commits. */
int buckets_rewrap(struct buckets *b, struct bucket_cursor *at);

#endif /* VOLUME_BUCKET_REWRAP_H */
