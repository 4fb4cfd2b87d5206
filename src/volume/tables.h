/* What a volume holds: files or buckets. The rest of db.c does not need to know which. Results are
 * as in fs.h and bucket.h. */

#ifndef VOLUME_TABLES_H
#define VOLUME_TABLES_H

#include "meta/map/map.h"
#include "volume/bucket/bucket.h"
#include "volume/fs/fs.h"

enum { TABLES_REPLY_MAX = FS_REPLY_MAX }; /* of either */
static_assert((int)TABLES_REPLY_MAX == (int)BUCKET_REPLY_MAX, "of either");

/* A request waits until its file is zeroed up to `end`. */
struct zero_need {
    uint64_t file, end; /* file 0: it does not */
    bool is_stray;      /* for what earlier epochs may have left (F17), not for a truncation */
    bool may_fail;      /* if the zeros do; else the request keeps waiting */
};

struct tables {
    struct fs *files; /* one of them */
    struct buckets *buckets;
    struct fs_usage usage; /* as of tables_clean() */
    bool has_trims;        /* there may be some */
    uint64_t ticket, ticket_now;
    /* Bytes of garbage that are freed: though they still have their row; and so recently that their
     * space may not be usable yet. */
    uint64_t freed_in_part, freed_lately;
    /* Of the next request, as in fs.h; and of the last one: the file that it would cut, or 0. */
    bool asks_to_cut;
    uint64_t may_cut, wants_cut;
    struct zero_need need; /* of the last one */
    uint64_t failed_file;  /* of the last one: it has reported a failed write to this file; or 0 */
    uint64_t spill_file;   /* of the last one: this inline file has to move to its objects; or 0 */
};

struct tables_time {
    int64_t wall_ns, stamp_ns; /* for users; for ages (ages.h) */
};

int tables_format(struct sqlite3 *db, enum map_volume_kind kind, int64_t now_ns);
int tables_open(struct sqlite3 *db, enum map_volume_kind kind, struct tables *out);
void tables_close(struct tables *t);
int tables_upgrade(struct tables *t, uint32_t cluster_level);

void tables_set_room(struct tables *t, const struct room_of_pool *room, bool is_full);

/* Of the next request: as in bucket.h. */
void tables_set_tickets(struct tables *t, uint64_t ticket, uint64_t ticket_now);

/* Bytes to bytes. -EPROTO: it is no request. -EAGAIN: it must wait for zeros, or for leave to
 * cut a file. `memory` and `out` have room for a reply. */
int tables_execute(struct tables *t, struct slice request, struct tables_time now, uint8_t *memory,
                   uint8_t *out, size_t *len);

/* Whether it is for tables_attempt(). These read no page, so the loop may ask. A look-up needs only a
 * few rows of a file system. */
bool tables_only_reads(const struct tables *t, struct slice request);
bool tables_is_lookup(const struct tables *t, struct slice request);

/* As tables_execute(), but it changes no row. -EAGAIN: it would, as the CLOSE of a stored open does. */
int tables_attempt(struct tables *t, struct slice request, struct tables_time now, uint8_t *memory,
                   uint8_t *out, size_t *len);

/* Reads the rows that a change names, so that their pages are cached. It ignores errors, and changes nothing. */
void tables_touch(struct tables *t, struct slice request, uint8_t *memory);

/* The reply to a request that cannot be done, for whatever reason. */
size_t tables_refuse(const struct tables *t, int status, uint8_t *out);

/* A file may have grown over a tail that is not zeroed yet. Nobody is told so until it is (V7). */
int tables_reply_need(struct tables *t, struct slice reply, struct zero_need *out);

int tables_clean(struct tables *t, struct ages ages, bool *has_more);

/* The garbage queue is sorted by file. Returns its first extent from this file on. */
int tables_garbage_from(struct tables *t, struct ages ages, uint64_t file, struct dead_extent *out);
int tables_garbage_done(struct tables *t, uint64_t file);

#endif /* VOLUME_TABLES_H */
