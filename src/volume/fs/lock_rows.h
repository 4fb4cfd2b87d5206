/*
 * The tables and queries that store the byte-range locks of lock.h. Functions return 0, a refusal
 * (< 0), or an error of SQLite (> 0).
 */

#ifndef VOLUME_FS_LOCK_ROWS_H
#define VOLUME_FS_LOCK_ROWS_H

#include "volume/fs/lock.h"
#include "volume/query.h"

enum lock_query {
    LOCK_TOTAL_GET,
    LOCK_TOTAL_SET,
    LOCK_CLIENT_GET,
    LOCK_CLIENT_SET,
    LOCK_CLIENT_NEXT_LEASED,
    LOCK_CLIENT_NEXT_UNLEASED,
    LOCK_HOLDER_GET,
    LOCK_HOLDER_ADD,
    LOCK_HOLDER_TOUCH,
    LOCK_HOLDER_SET_OPEN,
    LOCK_HOLDER_DROP,
    LOCK_HOLDER_NEXT_OF_OWNER,
    LOCK_HOLDER_OF_BOOTS,
    LOCK_HOLDER_OF_OPEN,
    LOCK_HOLDERS_OF_OTHERS,
    LOCK_HOLDERS_CLEAR,
    LOCK_RANGES_FROM,
    LOCK_RANGE_NEXT,
    LOCK_RANGE_ADD,
    LOCK_RANGES_DROP,
    LOCK_FENCE_GET,
    LOCK_FENCE_ADD,
    LOCK_FENCE_DROP,
    LOCK_STATD_GET, /* these are prepared when first used, because lower levels lack their table */
    LOCK_STATD_SET,
    LOCK_STATD_PRUNE,
    LOCK_QUERY_COUNT
};

struct lock_rows {
    sqlite3_stmt *queries[LOCK_QUERY_COUNT];
    uint8_t owner[FS_LOCK_TEXT_KEPT], name[FS_LOCK_TEXT_KEPT]; /* of the holder last read */
};

enum lock_mode { LOCK_NONE, LOCK_SHARED, LOCK_EXCLUSIVE };

struct lock_range {
    uint64_t first, last;
    enum lock_mode mode;
};

struct lock_counts {
    uint64_t holders, ranges;
};

extern const char lock_schema[], lock_statd_schema[];

int lock_rows_open(struct lock_rows *t, sqlite3 *db);
void lock_rows_close(struct lock_rows *t);

/* `lineage`: the fs_policy.lineage under which the rows were written. */
int lock_total_get(struct lock_rows *t, struct lock_counts *out, uint64_t *lineage);
int lock_rows_reset(struct lock_rows *t, uint64_t lineage);

int lock_client_get(struct lock_rows *t, uint64_t client, struct lock_counts *out);
int lock_client_next_leased(struct lock_rows *t, uint64_t *client); /* from 0 to 0 */
/* The same for the other clients. *holder is one of the client's latest boot. */
int lock_client_next_unleased(struct lock_rows *t, uint64_t *client, uint64_t *holder);

/* The boot that the client's statd has confirmed to this node, or 0. It outlasts the client's locks, so that it
 * covers the next. */
int lock_statd_get(struct lock_rows *t, uint64_t client, uint64_t node, uint64_t *boot);
int lock_statd_set(struct lock_rows *t, uint64_t client, uint64_t node, uint64_t boot);

/* Everything but the range; its slices last until the next call. FS_REVOKED: there is none. */
int lock_holder_get(struct lock_rows *t, uint64_t holder, struct fs_lock *out);
int lock_holder_add(struct lock_rows *t, uint64_t file, const struct fs_lock *l, int64_t stamp_ns,
                    uint64_t *holder);
int lock_holder_touch(struct lock_rows *t, uint64_t holder);
/* One that is used under two opens belongs to neither: closing one must spare the other's locks. */
int lock_holder_set_open(struct lock_rows *t, uint64_t holder, uint64_t open);
/* A holder of l's client and open on the file, with no later seqid; else *holder is 0. */
int lock_holder_of_open(struct lock_rows *t, uint64_t file, const struct fs_lock *l,
                        uint64_t *holder);
int lock_holder_drop(struct lock_rows *t, uint64_t holder);
/* The next holder of l's owner on the file, from 0 to 0. */
int lock_holder_next(struct lock_rows *t, uint64_t file, const struct fs_lock *l, uint64_t *holder,
                     bool *is_offer);

/* Drops the client's holders whose boot is in first … last, and fences their files. */
int lock_holders_revoke(struct lock_rows *t, uint64_t client, uint64_t first, uint64_t last);
int lock_holder_revoke(struct lock_rows *t, uint64_t holder, uint64_t file);
int lock_fence_get(struct lock_rows *t, uint64_t file, bool *is_fenced);
int lock_fence_drop(struct lock_rows *t, uint64_t file);
int lock_file_drop(struct lock_rows *t, uint64_t file);

/* The holder's first range that overlaps `within` and has at least its mode; else LOCK_NONE. */
int lock_range_find(struct lock_rows *t, uint64_t holder, struct lock_range within,
                    struct lock_range *out);
/* Gives the bytes this mode, splitting and merging ranges. -ENOLCK: that needs a forbidden split. */
int lock_range_set(struct lock_rows *t, uint64_t holder, struct lock_range range, bool may_split);
/* The range after *holder's that ends at range->last, in the whole table; else *holder is 0. */
int lock_range_next(struct lock_rows *t, uint64_t *holder, struct lock_range *range);

/* A range of another owner that conflicts with `l`; else *holder is 0. */
int lock_conflict_find(struct lock_rows *t, uint64_t file, const struct fs_lock *l,
                       uint64_t *holder, struct lock_range *out);

#endif /* VOLUME_FS_LOCK_ROWS_H */
