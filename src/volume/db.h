/*
 * What the owner of a volume does with the requests that have arrived. All of them go into one
 * transaction, each change is made once, and no answer can be undone.
 *
 * Exactly once: the reply to a request that changes something is a row of the same transaction,
 * under (client, id). A request that comes again finds it. With each request, a client says which
 * ids it has done with (the floor): rows below it are deleted, and requests still under way from
 * there are refused. A client whose ids have no order says 0; its replies are kept for 10 minutes,
 * if there is space.
 *
 * No stale answers: if a transaction has written something, it was written under this owner's image
 * epoch, after its requests had arrived. If it has written nothing, the volume's first object is
 * read. That fails once the next owner's fence is done. For files, either holds for DB_LEASE_MS
 * (README.md, V3), but not for requests from our own node, whose clock may have stood still with ours.
 *
 * Missing pages: a request that may be parked does not wait for them. It comes back unexecuted, and its
 * caller fetches them and tries again (V19).
 *
 * Ages (ages.h) are counted from db_open() on by a clock that never jumps.
 *
 * Threading: plain functions that block on the disk, one at a time. After an error, the volume is
 * given up: nothing of that call may be answered, and only db_close() is left.
 */

#ifndef VOLUME_DB_H
#define VOLUME_DB_H

#include "meta/map/map.h"
#include "volume/fs/fs.h"
#include "volume/measure.h"
#include "volume/room.h"
#include "volume/tables.h"
#include "volume/vfs.h"

enum { DB_REPLY_INLINE = 512, DB_LEASE_MS = 50 };

struct db;

struct db_request {
    uint64_t client, id, floor;
    uint64_t ticket, ticket_now; /* as in bucket.h */
    bool changes;                /* its reply is kept */
    bool asks_to_cut;            /* as in fs.h */
    uint64_t may_cut;
    struct slice request; /* fs_request_encode() or bucket_request_encode() */
    bool needs_proof;     /* its gateway may not know of a later owner */
    bool may_park;
    struct vfs_attempt attempt; /* if it has missed something, it is parked, and has no result */
    /* Valid after db_execute(). */
    int status;         /* 0; -EPROTO: it is no request; -ECANCELED: its client had done with it;
                           -EAGAIN: bytes that were cut off come first, ask again; or … */
    uint64_t wants_cut; /* … this is not 0: it would cut this file */
    uint8_t *reply;     /* in `room`, or for the caller to free() */
    uint32_t reply_len;
    uint8_t room[DB_REPLY_INLINE];
    /* Private. */
    struct zero_need need; /* these as in tables.h */
    uint64_t spill_file;
    bool is_settled; /* before the transaction: it has its reply, or is parked */
    uint64_t proof;  /* not 0: this proof of ownership, and all later ones, began after it came */
};

static inline bool db_request_is_parked(const struct db_request *r)
{
    return r->attempt.missed.len > 0;
}

struct db_time {
    int64_t wall_ns;    /* since 1970: what users see */
    uint64_t steady_ns; /* loop_now() */
};

/* Makes a file system, or tables for buckets, if there are none. */
int db_open(const struct volume_disk *disk, enum map_volume_kind kind, struct db_time now,
            struct db **out);
void db_close(struct db *db);

/* The tables that a new database begins with. Returns 0, -errno or an error of SQLite. */
int db_create_tables(struct sqlite3 *sqlite, enum map_volume_kind kind, int64_t now_ns);

/* Whether a statement has met a lost or malformed page since the last call. */
bool db_take_damage(struct db *db);

/* Reads every page, and parses those that a check does not. -ENODATA, -EIO: one is lost or malformed. */
int db_read_all(struct db *db, int (*yield)(void *arg), void *arg);

/* From now on it may store what the cluster's feature level allows (schema.h). */
int db_upgrade(struct db *db, uint32_t cluster_level);

void db_set_cache(struct db *db, uint64_t bytes);
/* Long queries call `yield` every few milliseconds of work, and fail if it returns other than 0. */
void db_set_yield(struct db *db, int (*yield)(void *arg), void *arg);
struct vfs_range db_pages(const struct db *db); /* as vfs_pages() */

/* What an owner remembers while it closes and reopens the database: ages, pins, spills, and the progress of
 * freeing. It is valid only if nobody else has had the volume in between. */
struct db_tenure;
struct db_tenure *db_suspend(struct db *db); /* closes it */
void db_resume(struct db *db,
               struct db_tenure *tenure);      /* right after db_open(); takes the tenure */
void db_tenure_free(struct db_tenure *tenure); /* may be NULL */

/* The image epoch has changed while the database was open. */
void db_see_new_epoch(struct db *db);

/* Executes the first *count of them, at least one: the others are for the next call. */
int db_execute(struct db *db, struct db_request *const *requests, uint32_t *count,
               struct db_time now);

/* Never blocks, so a loop may call it while no job runs. True: it was a look-up that needed no disk,
 * and has its reply, or it is parked. False: nothing was done. */
bool db_execute_cached(struct db *db, struct db_request *r, struct db_time now);

/* The reply that `from` got, whose status is 0. */
void db_reply_copy(struct db_request *to, const struct db_request *from);

/* It may change very many rows, and take a second. */
bool db_request_is_long(enum map_volume_kind kind, struct slice request);

/* In memory: files get fs_trims_abandon(), and buckets the level that today's requests need. */
int db_prepare_snapshot(struct db *db);

/* It reads the whole database. */
bool db_request_is_check(enum map_volume_kind kind, struct slice request);

/* Of the reply to such a request: 0, -EUCLEAN if it names a fault, or why the check failed. */
int db_check_result(enum map_volume_kind kind, struct slice reply);

/* As fs_set_written(), for db_clean() and db_make_room(). */
void db_set_written(struct db *db, const uint64_t *files, uint32_t count);

/* A piece of what is to be done at leisure: bytes that were cut off, or of removed files, clients
 * that are gone. *has_more: there is more that could be done now. Call it again when zeros have ended. */
int db_clean(struct db *db, struct db_time now, bool *has_more);
bool db_has_more(const struct db *db); /* the same, after db_execute() */

/* After a commit has found no room: from now on, cleaning frees all garbage before it commits again. */
int db_make_room(struct db *db, struct db_time now);

/* As buckets_set_time() and buckets_set_compliance_max(). */
void db_set_agreed_time(struct db *db, int64_t agreed_ms, int64_t day_s, int64_t compliance_max_ms);
void db_pause_lifecycle(struct db *db, bool is_paused);
bool db_lifecycle_fails(const struct db *db);          /* as of db_clean() */
void db_set_map(struct db *db, const struct map *map); /* as buckets_set_map() */

/* Of buckets: requests use its keys, and db_clean() advances its pass. Borrowed until the database is closed. */
struct rewrap;
void db_set_rewrap(struct db *db, struct rewrap *rewrap);

/* As the disks are now: what STATFS shows, and whether new things are refused. */
void db_set_room(struct db *db, const struct room_of_pool *room, bool is_full);

void db_set_policy(struct db *db, const struct fs_policy *policy); /* as fs_set_policy() */
struct fs_usage db_usage(const struct db *db);                     /* as of db_clean() */
struct measure db_measure(const struct db *db);                    /* likewise */

#endif /* VOLUME_DB_H */
