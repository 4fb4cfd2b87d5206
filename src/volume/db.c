#include "volume/db.h"

#include <errno.h>
#include <sqlite3.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/check.h"
#include "base/log.h"
#include "base/mark.h"
#include "base/mutant.h"
#include "base/pool.h"
#include "meta/level.h"
#include "volume/bucket/pins.h"
#include "volume/page_walk.h"
#include "volume/query.h"
#include "volume/reclaim.h"
#include "volume/rewrap.h"
#include "volume/spill.h"
#include "volume/tables.h"

enum {
    DB_FLOOR_STEP = 64,      /* a floor is written down when it has moved so far … */
    DB_CLIENT_SEEN_S = 60,   /* … or the client was last noted so long ago */
    DB_CLIENT_GONE_S = 3600, /* then it has no calls any more */
    DB_REPLY_S = 600,        /* so long a reply is kept, … */
    DB_REPLIES_ROOM = 64, /* … while all take no more than this part of the volume's room, … */
    DB_REPLY_SIZE = 512,  /* … for which one counts with its row, … */
    DB_REPLIES_MIN = 100000,   /* … but so many always, … */
    DB_REPLIES_MAX = 1 << 21,  /* … and never more: 1 GiB */
    DB_REPLIES_STEP = 1000,    /* are deleted at once */
    DB_TRIMS = 4,              /* pieces are zeroed for a request before others get their turn */
    DB_TAIL_AHEAD = 256 << 20, /* bytes that are zeroed ahead of a growing file, at most */
    DB_ROWS_MAX = 8192,        /* with more changed rows a transaction takes no further request */
    DB_FREED_S = 5,            /* until the disks have reported the space that was freed */
    DB_WAL_ROOM = 16,          /* the WAL grows to this part of what the pool has left, at most */
    DB_TOUCH_MS = 1000,        /* for so long after a miss, changes read their rows beforehand */
    DB_ROOM_ROUNDS = 16,       /* of freeing, before a request may try to commit again */
};

static const char *const db_schema =
    "CREATE TABLE IF NOT EXISTS caller (client INTEGER PRIMARY KEY, floor INTEGER NOT NULL,"
    " seen INTEGER NOT NULL);"
    "CREATE TABLE IF NOT EXISTS done (number INTEGER PRIMARY KEY, client INTEGER NOT NULL,"
    " id INTEGER NOT NULL, since INTEGER NOT NULL, reply BLOB NOT NULL, UNIQUE (client, id));";

enum db_query {
    DB_BEGIN,
    DB_COMMIT,
    DB_CALLER_GET,
    DB_CALLER_SET,
    DB_CALLER_GONE,
    DB_DONE_GET,
    DB_DONE_ADD,
    DB_DONE_FORGET,
    DB_DONE_GONE,
    DB_QUERIES
};

static const char *const db_queries[DB_QUERIES] = {
    [DB_BEGIN] = "BEGIN",
    [DB_COMMIT] = "COMMIT",
    [DB_CALLER_GET] = "SELECT floor, seen FROM caller WHERE client = ?1",
    [DB_CALLER_SET] = "REPLACE INTO caller VALUES (?1, ?2, ?3)",
    [DB_CALLER_GONE] = "DELETE FROM caller WHERE seen NOT BETWEEN ?1 AND ?2",
    [DB_DONE_GET] = "SELECT reply FROM done WHERE client = ?1 AND id = ?2",
    [DB_DONE_ADD] = "INSERT INTO done (client, id, since, reply) VALUES (?1, ?2, ?3, ?4)",
    [DB_DONE_FORGET] = "DELETE FROM done WHERE client = ?1 AND id < ?2",
    [DB_DONE_GONE] = "DELETE FROM done WHERE number IN (SELECT number FROM (SELECT number, since"
                     " FROM done ORDER BY number LIMIT ?1)"
                     " WHERE since NOT BETWEEN ?2 AND ?3"
                     " OR number < (SELECT max(number) FROM done) - ?4)",
};

struct db_tenure {
    struct db_time opened;
    struct reclaim reclaim;
    struct spills spills;
    struct pins pins;
};

struct db {
    struct volume_disk disk;
    struct vfs *vfs;
    struct tables tables;
    struct measure measure;
    struct db_tenure *tenure;
    struct db_time now;
    struct zero_need slow; /* was not met in this batch */
    uint64_t replies_max;
    uint64_t lease_ns, lease_end_ns; /* until then nobody else serves the volume (V3) */
    uint64_t proofs;                 /* of ownership, so far */
    uint64_t misses, touch_end_ns;   /* vfs_misses() at the last batch; see DB_TOUCH_MS */
    bool is_new_epoch;               /* no request was executed in it yet */
    bool has_met_damage;
    struct rewrap *rewrap; /* or NULL */
    bool cleaning_fails;   /* the last attempt to clean the tables did */
    int disk_error;        /* the first, of what does not go through vfs; 0: none */
    sqlite3_stmt *queries[DB_QUERIES];
    uint8_t memory[TABLES_REPLY_MAX], reply[TABLES_REPLY_MAX];
};

/* ---- SQLite ---- */

/* The disk, and with it the volume, is lost to us. Any other error is of what was asked for. */
static bool db_is_lost(const struct db *db)
{
    return vfs_error(db->vfs) != 0 || db->disk_error != 0;
}

static int db_disk_result(struct db *db, int result)
{
    if (result < 0 && result != -ENOSPC)
        db->disk_error = result;
    return result;
}

/* What SQLite says is the disk's error, if it has one. */
static int db_error(struct db *db, int code)
{
    if (vfs_error(db->vfs) != 0)
        return vfs_error(db->vfs);
    if (code == 0 || code == SQLITE_DONE || code == SQLITE_ROW)
        return 0;
    if (code > 0 && code != SQLITE_INTERRUPT)
        log_error("volume", "SQLite: %s code=%d", sqlite3_errmsg(vfs_db(db->vfs)), code);
    if (code == SQLITE_CORRUPT || code == SQLITE_NOTADB || code == SQLITE_IOERR)
        db->has_met_damage = true;
    if (code == SQLITE_FULL || code == SQLITE_TOOBIG)
        return -EFBIG;
    if (code == SQLITE_NOMEM)
        return -ENOMEM;
    return code < 0 ? code : -EIO;
}

static sqlite3_stmt *db_bind(struct db *db, enum db_query query, int count, const int64_t *values)
{
    return query_bind(db->queries[query], count, values);
}

static int db_run(struct db *db, enum db_query query, int count, const int64_t *values)
{
    return db_error(db, query_run(db_bind(db, query, count, values)));
}

static struct ages db_ages(const struct db *db)
{
    const struct db_time opened = db->tenure->opened;
    int64_t since_ns = MUTANT(ages_by_wall_clock) ? db->now.wall_ns - opened.wall_ns
                                                  : (int64_t)(db->now.steady_ns - opened.steady_ns);

    return (struct ages){opened.wall_ns, opened.wall_ns + since_ns};
}

static struct reclaim *db_reclaim(struct db *db)
{
    db->tenure->reclaim.ages = db_ages(db);
    return &db->tenure->reclaim;
}

static int db_reclaim_result(struct db *db, int code)
{
    return db_error(db, db_disk_result(db, code));
}

static int db_begin(struct db *db)
{
    return db_run(db, DB_BEGIN, 0, NULL);
}

/* Attempts leave one open that has only read, unless the last of them has missed a page. */
static int db_begin_or_join(struct db *db)
{
    return sqlite3_get_autocommit(vfs_db(db->vfs)) ? db_begin(db) : 0;
}

static void db_reset_statements(struct db *db)
{
    sqlite3 *sqlite = vfs_db(db->vfs);

    for (sqlite3_stmt *st = sqlite3_next_stmt(sqlite, NULL); st != NULL;
         st = sqlite3_next_stmt(sqlite, st))
        sqlite3_reset(st);
}

/* Nothing of the transaction is left. `result` says why. */
static int db_roll_back(struct db *db, int result)
{
    sqlite3 *sqlite = vfs_db(db->vfs);

    if (db_is_lost(db))
        return result;
    db_reset_statements(db);
    if (!sqlite3_get_autocommit(sqlite)) /* after some errors it is rolled back already */
        db->disk_error = db_error(db, sqlite3_exec(sqlite, "ROLLBACK", NULL, NULL, NULL));
    vfs_forget(db->vfs);
    if (result == -EFBIG) /* it may fit into an empty WAL */
        vfs_checkpoint(db->vfs);
    return result;
}

/* If all went well. Else the transaction is rolled back. */
static int db_commit(struct db *db, int result)
{
    if (result == 0)
        result = db_run(db, DB_COMMIT, 0, NULL);
    return result == 0 ? 0 : db_roll_back(db, result);
}

/* ---- Exactly once ---- */

/* What the client has done with goes. The floor may be written down late: until then there are
 * more rows than needed, and none less. */
static int caller_note(struct db *db, struct db_request *r)
{
    sqlite3_stmt *st = db_bind(db, DB_CALLER_GET, 1, (int64_t[]){(int64_t)r->client});
    int code = sqlite3_step(st);
    bool is_known = code == SQLITE_ROW;
    uint64_t floor = is_known ? (uint64_t)sqlite3_column_int64(st, 0) : 0;
    int64_t seen_ns = is_known ? sqlite3_column_int64(st, 1) : 0;
    const struct ages ages = db_ages(db);

    sqlite3_reset(st);
    int result = db_error(db, code);
    if (result < 0)
        return result;
    if (r->id < floor) {
        r->status = -ECANCELED;
        return 0;
    }
    if (is_known && r->floor < floor + DB_FLOOR_STEP && seen_ns >= ages.opened_ns &&
        !ages_is_older(ages, seen_ns, DB_CLIENT_SEEN_S))
        return 0;
    if (r->floor > floor)
        floor = r->floor;
    result =
        db_run(db, DB_CALLER_SET, 3, (int64_t[]){(int64_t)r->client, (int64_t)floor, ages.now_ns});
    return result < 0 ? result
                      : db_run(db, DB_DONE_FORGET, 2,
                               (int64_t[]){(int64_t)r->client,
                                           (int64_t)floor + MUTANT(reply_at_the_floor_goes)});
}

static void reply_set(struct db_request *r, const void *bytes, size_t len)
{
    r->reply = len <= sizeof(r->room) ? r->room : mem_zalloc(len);
    r->reply_len = (uint32_t)len;
    memcpy(r->reply, bytes, len);
}

static int done_find(struct db *db, struct db_request *r)
{
    sqlite3_stmt *st = db_bind(db, DB_DONE_GET, 2, (int64_t[]){(int64_t)r->client, (int64_t)r->id});
    int code = sqlite3_step(st);

    if (code == SQLITE_ROW)
        reply_set(r, sqlite3_column_blob(st, 0), (size_t)sqlite3_column_bytes(st, 0));
    sqlite3_reset(st);
    return db_error(db, code);
}

static int done_add(struct db *db, const struct db_request *r)
{
    sqlite3_stmt *st = db_bind(db, DB_DONE_ADD, 3,
                               (int64_t[]){(int64_t)r->client, (int64_t)r->id, db_ages(db).now_ns});

    int code = query_bind_bytes(st, 4, (struct slice){r->reply, r->reply_len});
    return db_error(db, code == 0 ? query_run(st) : code);
}

/* ---- Requests ---- */

static int request_execute(struct db *db, struct db_request *r)
{
    size_t len = 0;
    struct tables_time now = {db->now.wall_ns, db_ages(db).now_ns};

    tables_set_tickets(&db->tables, r->ticket, r->ticket_now);
    db->tables.asks_to_cut = r->asks_to_cut;
    db->tables.may_cut = r->may_cut;
    int rc = tables_execute(&db->tables, r->request, now, db->memory, db->reply, &len);
    r->wants_cut = db->tables.wants_cut;
    r->need = db->tables.need;
    r->spill_file = db->tables.spill_file;
    if (db->tables.failed_file != 0)
        reclaim_restart(db_reclaim(db), db->tables.failed_file);
    if (rc == -EPROTO || rc == -EAGAIN) {
        r->status = rc;
        return 0;
    }
    int result = db_error(db, rc);
    if (result < 0)
        return result;
    check(len > 0);
    reply_set(r, db->reply, len);
    return r->changes && RULE(kept_replies) ? done_add(db, r) : 0;
}

static void request_clear(struct db_request *r)
{
    r->status = 0;
    r->wants_cut = r->need.file = r->spill_file = 0;
    r->reply = NULL;
    r->reply_len = 0;
    r->attempt.missed.len = 0;
    r->is_settled = false;
}

static int request_do(struct db *db, struct db_request *r)
{
    int result = 0;

    if (r->is_settled)
        return 0;
    request_clear(r);
    if (r->floor != 0)
        result = caller_note(db, r);
    if (result == 0 && r->status == 0 && r->changes)
        result = done_find(db, r);
    if (result < 0 || r->status < 0 || r->reply != NULL)
        return result;
    return request_execute(db, r);
}

static void reply_drop(struct db_request *r)
{
    if (r->reply != r->room)
        free(r->reply);
    r->reply = NULL;
}

/* ---- Attempts: without waiting for the disk, and without writing (V19) ---- */

static void request_touch(struct db *db, const struct db_request *r)
{
    const int rc = r->changes ? query_run(db_bind(db, DB_DONE_GET, 2,
                                                  (int64_t[]){(int64_t)r->client, (int64_t)r->id}))
                              : 0;

    if (rc == 0)
        tables_touch(&db->tables, r->request, db->memory);
}

/* Answers a request that only reads, and touches the rows of any other. SQLite reports a miss as an I/O
 * error, so no error counts here: the transaction meets a real one again. True: it is settled. */
static bool request_attempt(struct db *db, struct db_request *r, bool only_reads)
{
    const struct tables_time now = {db->now.wall_ns, db_ages(db).now_ns};
    size_t len = 0;
    int rc = 0;

    vfs_set_attempt(db->vfs, &r->attempt);
    if (only_reads)
        rc = tables_attempt(&db->tables, r->request, now, db->memory, db->reply, &len);
    else
        request_touch(db, r);
    vfs_set_attempt(db->vfs, NULL);
    const bool has_failed = rc > 0 || db_request_is_parked(r);
    if (has_failed && sqlite3_txn_state(vfs_db(db->vfs), NULL) != SQLITE_TXN_NONE)
        db_reset_statements(db);
    if (only_reads && rc == 0 && !has_failed)
        reply_set(r, db->reply, len);
    if (!r->may_park || r->attempt.count == VFS_FETCHES_MAX)
        r->attempt.missed.len = 0;
    if (r->proof == 0)
        r->proof = db->proofs + 1;
    r->is_settled = r->reply != NULL || db_request_is_parked(r);
    return r->is_settled;
}

static void db_attempt_all(struct db *db, struct db_request *const *requests, uint32_t count)
{
    if (db->misses != vfs_misses(db->vfs))
        db->touch_end_ns = db->now.steady_ns + DB_TOUCH_MS * NS_PER_MS;
    db->misses = vfs_misses(db->vfs);
    for (uint32_t i = 0; i < count; i++) {
        struct db_request *r = requests[i];
        request_clear(r);
        if (!r->may_park)
            continue;
        const bool only_reads =
            !r->changes && r->floor == 0 && tables_only_reads(&db->tables, r->request);
        if ((only_reads || db->now.steady_ns < db->touch_end_ns) && db_begin_or_join(db) == 0)
            request_attempt(db, r, only_reads);
    }
}

/* ---- Transactions ---- */

/* Those of the requests that fit into one, at least the first: *count. */
static int db_transact(struct db *db, struct db_request *const *requests, uint32_t *count)
{
    sqlite3 *sqlite = vfs_db(db->vfs);
    const int64_t rows = sqlite3_total_changes64(sqlite) + DB_ROWS_MAX;
    uint32_t done = 0;

    int result = db_begin_or_join(db);
    while (result == 0 && done < *count && sqlite3_total_changes64(sqlite) <= rows)
        result = request_do(db, requests[done++]);
    result = db_commit(db, result);
    for (uint32_t i = 0; i < done && result < 0; i++) {
        if (!requests[i]->is_settled)
            reply_drop(requests[i]);
    }
    *count = done;
    return result;
}

/* It cannot be done, and has changed nothing. That is its answer, also when it comes again;
 * but for a lost page where that would be kept. */
static int db_refuse(struct db *db, struct db_request *r, int status)
{
    r->status = 0;
    r->need.file = r->spill_file = 0;
    reply_set(r, db->reply, tables_refuse(&db->tables, status, db->reply));
    if (!r->changes)
        return 0;
    int result = db_begin(db);
    result = db_commit(db, result == 0 ? done_add(db, r) : result);
    return db_is_lost(db) ? result : 0;
}

/* One of them cannot be done: it is found, and the others are not refused with it. */
static int db_transact_each(struct db *db, struct db_request *const *requests, uint32_t count)
{
    int result = 0;

    for (uint32_t i = 0; i < count && result == 0; i++) {
        uint32_t one = 1;
        if (requests[i]->is_settled)
            continue;
        result = db_transact(db, &requests[i], &one);
        if (result < 0 && !db_is_lost(db))
            result = db_refuse(db, requests[i], result);
    }
    return result;
}

/* ---- What comes before a file grows ---- */

static int db_record_zeros(struct db *db, bool may_write)
{
    const int result = db_begin(db);

    return db_commit(db, result == 0 ? db_error(db, reclaim_record(db_reclaim(db), may_write))
                                     : result);
}

/* What is still in the way of the request; file 0: nothing. */
static int db_find_obstacle(struct db *db, const struct zero_need *need, uint64_t ahead,
                            struct dead_extent *out)
{
    *out = (struct dead_extent){.file = need->file, .end = need->end + ahead, .is_tail = true};
    const int rc = need->is_stray ? fs_tail_next(db->tables.files, need->file, &out->from)
                                  : fs_garbage_from(db->tables.files, db_ages(db), need->file, out);

    if (out->file != need->file || !out->is_tail || out->is_held || out->from >= need->end)
        out->file = 0;
    return db_error(db, rc);
}

/* Zeroes further than needed if it can, so that a growing file seldom waits. -EAGAIN: not done yet. */
static int db_zero_pieces(struct db *db, const struct zero_need *need)
{
    uint64_t ahead = need->end < DB_TAIL_AHEAD ? need->end : DB_TAIL_AHEAD;

    for (uint32_t pieces = 0;; pieces++) {
        struct dead_extent extent;
        int outcome = 0, result = db_find_obstacle(db, need, ahead, &extent);
        if (result < 0 || extent.file == 0)
            return result;
        if (pieces == DB_TRIMS)
            return -EAGAIN;
        result = db_reclaim_result(
            db, reclaim_expedite(db_reclaim(db), &extent, need->is_stray, &outcome));
        if (result == 0)
            result = db_record_zeros(db, true);
        if (result < 0)
            return result;
        if (outcome == -EAGAIN || (outcome < 0 && ahead == 0))
            return outcome;
        if (outcome < 0)
            ahead = 0;
    }
}

/* Many requests may wait far out in one tail. Only the first one delays the batch. */
static int db_zero_for(struct db *db, const struct zero_need *need)
{
    if (need->file == db->slow.file && need->end >= db->slow.end)
        return -EAGAIN;
    const int result = db_zero_pieces(db, need);
    if (result == -EAGAIN)
        db->slow = *need;
    return result;
}

int db_prepare_snapshot(struct db *db)
{
    if (db->tables.buckets != NULL)
        return db_error(db, tables_upgrade(&db->tables, META_LEVEL_LAST));
    db->tables.has_trims = false;
    return db_error(db, fs_trims_abandon(db->tables.files));
}

/* Withholds a reply whose file has grown over old bytes, unless they can be zeroed now (V7). */
static int db_screen_reply(struct db *db, struct db_request *r)
{
    struct zero_need need;

    if (!r->changes || r->reply == NULL)
        return 0;
    int result =
        db_error(db, tables_reply_need(&db->tables, (struct slice){r->reply, r->reply_len}, &need));
    if (result == 0 && need.file != 0)
        result = db_zero_for(db, &need);
    if (result < 0 && RULE(cut_wait)) {
        reply_drop(r);
        r->status = -EAGAIN;
    }
    return db_is_lost(db) ? result : 0;
}

static int db_record_spills(struct db *db, bool may_write)
{
    struct spills *spills = &db->tenure->spills;

    if (!spills_have_written(spills))
        return 0;
    const int result = db_begin(db);
    return db_commit(db, result == 0 ? db_error(db, spills_record(spills, may_write)) : result);
}

/* Repeats a request whose file was prepared with this result. If that takes long, its gateway asks again. */
static int db_repeat(struct db *db, struct db_request *r, int result)
{
    if (result < 0 && db_is_lost(db))
        return result;
    if (result == 0 || result == -ESTALE)
        return db_transact_each(db, &r, 1);
    if (result == -EAGAIN || (r->need.file != 0 && !r->need.may_fail))
        return 0;
    return db_refuse(db, r, result == -ENOSPC ? result : -EIO);
}

/* The request needs an inline file in its first block, or waits for a spill that another one has begun (F20). */
static int db_spill_for(struct db *db, struct db_request *r)
{
    int outcome = 0;

    if (db->disk.write == NULL)
        return db_repeat(db, r, -EROFS);
    int result = db_reclaim_result(
        db, spills_advance(&db->tenure->spills, r->spill_file, db->now.steady_ns, &outcome));
    if (result == 0)
        result = db_record_spills(db, true);
    if (result < 0 || outcome == 0)
        return db_repeat(db, r, result);
    if (outcome == -EINPROGRESS)
        return 0;
    result = db_repeat(db, r, 0); /* the file is no longer held, which may be all that it needed */
    return result == 0 && r->spill_file != 0 ? db_repeat(db, r, outcome) : result;
}

/* A request can meet each of these obstacles, in this order. */
static int db_clear_way(struct db *db, struct db_request *r)
{
    int result = 0;

    if (r->need.file != 0 && !r->need.is_stray)
        result = db_repeat(db, r, db_zero_for(db, &r->need));
    if (result == 0 && r->need.file != 0 && r->need.is_stray)
        result = db_repeat(db, r, db_zero_for(db, &r->need));
    if (result == 0 && r->spill_file != 0)
        result = db_spill_for(db, r);
    return result;
}

void db_see_new_epoch(struct db *db)
{
    db->is_new_epoch = true;
}

/* ---- Requests, all together ---- */

/* A paused machine's clock may stand still, and its own gateways have not heard of a new owner (V3). */
static bool db_lease_serves(const struct db *db, const struct db_request *r)
{
    return db->lease_ns > 0 && (!r->needs_proof || !RULE(proof_for_local_request));
}

/* Whether ownership has been proved since each of those came that the lease cannot answer (V21). */
static bool db_has_proved(const struct db *db, struct db_request *const *requests, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        const struct db_request *r = requests[i];
        if (!db_request_is_parked(r) && !db_lease_serves(db, r) &&
            (r->proof == 0 || (r->proof > db->proofs && RULE(proof_after_arrival))))
            return false;
    }
    return true;
}

/* A lease is renewed in any case, because the loop answers only under it. */
static int db_prove_ownership(struct db *db, bool has_written, bool has_proved)
{
    const bool is_known = has_proved && (db->lease_ns == 0 || db->now.steady_ns < db->lease_end_ns);

    if (db->disk.write == NULL || (!has_written && is_known))
        return 0;
    const int result = has_written ? 0 : vfs_probe(db->vfs);
    if (result < 0 || db_is_lost(db))
        return result;
    db->proofs++;
    if (db->lease_ns > 0)
        db->lease_end_ns = db->now.steady_ns + db->lease_ns;
    return 0;
}

bool db_execute_cached(struct db *db, struct db_request *r, struct db_time now)
{
    if (!db_lease_serves(db, r) || now.steady_ns >= db->lease_end_ns || db->is_new_epoch ||
        r->changes || r->floor != 0 || !tables_is_lookup(&db->tables, r->request))
        return false;
    db->now = now;
    request_clear(r);
    return request_attempt(db, r, true);
}

int db_execute(struct db *db, struct db_request *const *requests, uint32_t *count,
               struct db_time now)
{
    const uint64_t writes = vfs_writes(db->vfs);

    db->now = now;
    if (db->tables.files != NULL)
        fs_tails_prepare(db->tables.files, db->is_new_epoch);
    db->is_new_epoch = false;
    db->slow.file = 0;
    if (db_ages(db).now_ns - db->tenure->reclaim.freed_ns > DB_FREED_S * (int64_t)NS_PER_S)
        db->tables.freed_lately = 0;
    const uint32_t offered = *count;
    db_attempt_all(db, requests, offered);
    int result = db_transact(db, requests, count);
    if (result < 0 && !db_is_lost(db) && RULE(lone_refusal))
        result = db_transact_each(db, requests, *count);
    for (uint32_t i = 0; i < *count && result == 0; i++)
        result = db_clear_way(db, requests[i]);
    const bool has_written = vfs_writes(db->vfs) != writes;
    if (result == 0 && has_written)
        db->tenure->reclaim.defers_commits = false;
    if (result == 0 && RULE(read_from_disk))
        result = db_prove_ownership(db, has_written, db_has_proved(db, requests, *count));
    for (uint32_t i = 0; db->tables.has_trims && i < *count && result == 0; i++)
        result = db_screen_reply(db, requests[i]);
    for (uint32_t i = result < 0 ? 0 : *count; i < offered; i++)
        reply_drop(requests[i]);
    return result;
}

void db_reply_copy(struct db_request *to, const struct db_request *from)
{
    reply_set(to, from->reply, from->reply_len);
}

bool db_request_is_long(enum map_volume_kind kind, struct slice request)
{
    return kind == MAP_VOLUME_BUCKETS && bucket_request_is_long(request);
}

bool db_request_is_check(enum map_volume_kind kind, struct slice request)
{
    const int op = kind == MAP_VOLUME_BUCKETS ? (int)BUCKET_CHECK : (int)FS_CHECK;

    return request.len > 0 && *(const uint8_t *)request.base == op; /* both codecs begin with it */
}

/* ---- Damage ---- */

bool db_take_damage(struct db *db)
{
    const bool has_met_damage = db->has_met_damage;

    db->has_met_damage = false;
    return has_met_damage;
}

int db_check_result(enum map_volume_kind kind, struct slice reply)
{
    struct bucket_reply buckets;
    struct fs_reply files;

    if (kind == MAP_VOLUME_BUCKETS && bucket_reply_decode(reply, &buckets) == 0)
        return buckets.entries.len > 0 ? -EUCLEAN : buckets.status;
    if (kind != MAP_VOLUME_BUCKETS && fs_reply_decode(reply, &files) == 0)
        return files.text.len > 0 ? -EUCLEAN : files.status;
    return -EPROTO;
}

int db_read_all(struct db *db, int (*yield)(void *arg), void *arg)
{
    const struct vfs_range pages = vfs_pages(db->vfs);
    int result = 0;

    for (uint64_t at = pages.from; at < pages.end && result == 0; at += sizeof(db->memory)) {
        const uint64_t len = MIN(pages.end - at, sizeof(db->memory));
        result = yield(arg) != 0 ? -ECANCELED
                                 : db->disk.read(db->disk.arg, db->memory, at, (uint32_t)len);
    }
    const char *left = db->tables.buckets != NULL ? BUCKET_CHECK_PARSES : NULL;
    return result < 0 ? result : db_error(db, page_walk_all(vfs_db(db->vfs), left));
}

/* ---- At leisure ---- */

/* *has_more: there may be more rows that nobody will ask for. */
static int clean_replies(struct db *db, bool *has_more)
{
    const struct ages ages = db_ages(db);
    const struct ages_range callers = ages_younger(ages, DB_CLIENT_GONE_S),
                            replies = ages_younger(ages, DB_REPLY_S);

    int result = db_begin(db);
    if (result == 0)
        result = db_run(db, DB_CALLER_GONE, 2, (int64_t[]){callers.from_ns, callers.to_ns});
    if (result == 0)
        result = db_run(
            db, DB_DONE_GONE, 4,
            (int64_t[]){DB_REPLIES_STEP, replies.from_ns, replies.to_ns, (int64_t)db->replies_max});
    *has_more = sqlite3_changes(vfs_db(db->vfs)) == DB_REPLIES_STEP;
    return db_commit(db, result);
}

static int clean_tables(struct db *db, bool *has_more)
{
    int result = db_begin(db);

    if (result == 0)
        result = db_error(db, tables_clean(&db->tables, db_ages(db), has_more));
    result = db_commit(db, result);
    db->cleaning_fails = result < 0;
    return result;
}

static int clean_keys(struct db *db, bool *has_more)
{
    *has_more = false;
    if (db->rewrap == NULL || !rewrap_has_work(db->rewrap))
        return 0;
    struct bucket_cursor at = db->rewrap->cursor;
    int result = db_begin(db);
    if (result == 0)
        result = db_error(db, buckets_rewrap(db->tables.buckets, &at));
    result = db_commit(db, result);
    if (result == 0 && bucket_cursor_is_at_end(&at)) {
        result = db_error(db, vfs_erase_old_pages(db->vfs));
        if (result < 0)
            return db_roll_back(db, result);
    }
    if (result == 0)
        db->rewrap->cursor = at;
    *has_more = true; /* rows, or the report */
    return result;
}

/* A round of reclaim.h. What the scan has found before a lost page is still freed. */
static int db_free_garbage(struct db *db, bool waits)
{
    struct reclaim *r = db_reclaim(db);
    int result = db_reclaim_result(db, reclaim_collect(r, waits));

    if (result == 0)
        result = db_record_zeros(db, !r->defers_commits);
    if (result < 0)
        return result;
    const int scanned = db_error(db, reclaim_scan(r));
    result = db_is_lost(db) ? scanned : db_reclaim_result(db, reclaim_start(r));
    return result < 0 ? result : scanned;
}

/* Spills whose requests have not come back. */
static int clean_spills(struct db *db, bool *has_more)
{
    const int result =
        db_reclaim_result(db, spills_collect(&db->tenure->spills, db->now.steady_ns));

    *has_more = false;
    return result < 0 ? result : db_record_spills(db, !db->tenure->reclaim.defers_commits);
}

static int clean_garbage(struct db *db, bool *has_more)
{
    const int result = db_free_garbage(db, false);

    *has_more = db_has_more(db);
    return result;
}

static int clean_wal(struct db *db, bool *has_more)
{
    const int result = db_error(db, vfs_age_wal(db->vfs, db->now.steady_ns));

    *has_more = false;
    return result < 0 ? db_roll_back(db, result) : 0;
}

void db_set_written(struct db *db, const uint64_t *files, uint32_t count)
{
    if (db->tables.files != NULL)
        fs_set_written(db->tables.files, files, count);
}

/* Every later owner must know that their bodies are no longer intact, so the watermark comes first (Q8). */
static void db_queue_stranded(struct db *db)
{
    struct stranded *s = &db->tenure->reclaim.stranded;

    stranded_clear(s);
    if (db_error(db, stranded_list(db->tables.buckets, db_ages(db), s)) < 0 ||
        (s->count > 0 && vfs_raise_watermark(db->vfs, s->bodies_end) < 0))
        stranded_clear(s);
    db->tenure->pins.stranded_end = vfs_watermark(db->vfs);
}

int db_make_room(struct db *db, struct db_time now)
{
    struct reclaim *r = &db->tenure->reclaim;
    int result = 0;

    db->now = now;
    if (db->tables.buckets != NULL && !r->defers_commits)
        db_queue_stranded(db);
    reclaim_defer_commits(r);
    for (uint32_t i = 0; result == 0 && r->defers_commits && i < DB_ROOM_ROUNDS; i++)
        result = db_free_garbage(db, true);
    return db_is_lost(db) ? result : 0;
}

int db_clean(struct db *db, struct db_time now, bool *has_more)
{
    int (*const steps[])(struct db *, bool *) = {clean_replies, clean_tables,  clean_keys,
                                                 clean_spills,  clean_garbage, clean_wal};

    db->now = now;
    *has_more = false;
    measure_update(&db->measure, vfs_db(db->vfs), db->tables.buckets != NULL);
    for (size_t i = 0; i < COUNT_OF(steps); i++) {
        if (db->tenure->reclaim.defers_commits && steps[i] != clean_spills &&
            steps[i] != clean_garbage)
            continue;
        bool goes_on = false;
        const int result = steps[i](db, &goes_on);
        if (result < 0 && db_is_lost(db))
            return result;
        /* One that fails, as for a lost page, stops neither the others nor requests. */
        *has_more = *has_more || (result == 0 && goes_on);
    }
    return 0;
}

bool db_has_more(const struct db *db)
{
    return reclaim_has_more(&db->tenure->reclaim);
}

void db_set_agreed_time(struct db *db, int64_t agreed_ms, int64_t day_s, int64_t compliance_max_ms)
{
    if (db->tables.buckets == NULL)
        return;
    buckets_set_time(db->tables.buckets, agreed_ms, day_s);
    buckets_set_compliance_max(db->tables.buckets, compliance_max_ms);
}

void db_pause_lifecycle(struct db *db, bool is_paused)
{
    if (db->tables.buckets != NULL)
        buckets_pause_lifecycle(db->tables.buckets, is_paused);
}

bool db_lifecycle_fails(const struct db *db)
{
    return db->tables.buckets != NULL && db->cleaning_fails;
}

void db_set_map(struct db *db, const struct map *map)
{
    if (db->tables.buckets != NULL)
        buckets_set_map(db->tables.buckets, map);
}

void db_set_rewrap(struct db *db, struct rewrap *rewrap)
{
    db->rewrap = rewrap;
    buckets_set_keys(db->tables.buckets, &rewrap->keys);
}

void db_set_room(struct db *db, const struct room_of_pool *room, bool is_full)
{
    const uint64_t replies = (is_full ? 0 : room->total) / DB_REPLIES_ROOM / DB_REPLY_SIZE;

    db->replies_max = replies > DB_REPLIES_MAX   ? DB_REPLIES_MAX
                      : replies < DB_REPLIES_MIN ? DB_REPLIES_MIN
                                                 : replies;
    tables_set_room(&db->tables, room, is_full);
    vfs_set_wal_room(db->vfs, is_full ? 0 : room->left / DB_WAL_ROOM);
}

void db_set_policy(struct db *db, const struct fs_policy *policy)
{
    if (db->tables.files != NULL)
        fs_set_policy(db->tables.files, policy);
}

struct fs_usage db_usage(const struct db *db)
{
    return db->tables.usage;
}

struct measure db_measure(const struct db *db)
{
    return db->measure;
}

/* ---- Opening ---- */

int db_create_tables(struct sqlite3 *sqlite, enum map_volume_kind kind, int64_t now_ns)
{
    const int rc = tables_format(sqlite, kind, now_ns);

    return rc != 0 ? rc : sqlite3_exec(sqlite, db_schema, NULL, NULL, NULL);
}

static int db_format(struct db *db, enum map_volume_kind kind)
{
    int result = db_error(db, sqlite3_exec(vfs_db(db->vfs), "BEGIN", NULL, NULL, NULL));

    if (result == 0)
        result = db_error(db, db_create_tables(vfs_db(db->vfs), kind, db->now.wall_ns));
    if (result == 0)
        result = db_error(db, sqlite3_exec(vfs_db(db->vfs), "COMMIT", NULL, NULL, NULL));
    return result == 0 ? db_error(db, tables_open(vfs_db(db->vfs), kind, &db->tables)) : result;
}

static struct db_tenure *db_tenure_create(struct db_time now)
{
    struct db_tenure *tenure = mem_zalloc(sizeof(*tenure));

    tenure->opened = now;
    reclaim_init(&tenure->reclaim);
    spills_init(&tenure->spills);
    pins_init(&tenure->pins);
    return tenure;
}

void db_tenure_free(struct db_tenure *tenure)
{
    if (tenure == NULL)
        return;
    reclaim_deinit(&tenure->reclaim);
    spills_deinit(&tenure->spills);
    pins_deinit(&tenure->pins);
    free(tenure);
}

int db_open(const struct volume_disk *disk, enum map_volume_kind kind, struct db_time now,
            struct db **out)
{
    struct db *db = mem_zalloc(sizeof(*db));

    db->disk = *disk;
    db->now = now;
    db->replies_max = DB_REPLIES_MIN;
    db->is_new_epoch = true;
    int result = vfs_open(disk, &db->vfs);
    if (result == 0) {
        int code = tables_open(vfs_db(db->vfs), kind, &db->tables);
        result = code == -ENOENT ? db_format(db, kind) : db_error(db, code);
    }
    if (result == 0)
        result =
            db_error(db, queries_prepare(vfs_db(db->vfs), db_queries, DB_QUERIES, db->queries));
    if (result != 0) {
        db_close(db);
        return result;
    }
    db_resume(db, db_tenure_create(now));
    *out = db;
    return 0;
}

int db_upgrade(struct db *db, uint32_t cluster_level)
{
    const int result = db_error(db, tables_upgrade(&db->tables, cluster_level));

    if (result == 0)
        vfs_pack_wal(db->vfs);
    vfs_allow_long_wal(db->vfs);
    /* Buckets can be rolled back, and a rollback waits for no lease. */
    if (db->tables.files != NULL)
        db->lease_ns = DB_LEASE_MS * NS_PER_MS;
    return result;
}

struct vfs_range db_pages(const struct db *db)
{
    return vfs_pages(db->vfs);
}

void db_set_yield(struct db *db, int (*yield)(void *arg), void *arg)
{
    enum { INSTRUCTIONS = 1 << 15 };

    sqlite3_progress_handler(vfs_db(db->vfs), INSTRUCTIONS, yield, arg);
}

void db_set_cache(struct db *db, uint64_t bytes)
{
    vfs_set_cache(db->vfs, bytes);
}

void db_resume(struct db *db, struct db_tenure *tenure)
{
    db_tenure_free(db->tenure);
    db->tenure = tenure;
    tenure->reclaim.disk = &db->disk;
    tenure->reclaim.tables = &db->tables;
    tenure->spills.disk = &db->disk;
    tenure->spills.files = db->tables.files;
    if (db->tables.files != NULL)
        fs_set_spills(db->tables.files, &tenure->spills.held);
    tenure->pins.stranded_end = vfs_watermark(db->vfs);
    if (db->tables.buckets != NULL && db->disk.write != NULL)
        buckets_set_pins(db->tables.buckets, &tenure->pins);
}

struct db_tenure *db_suspend(struct db *db)
{
    struct db_tenure *tenure = db->tenure;

    db->tenure = NULL;
    db_close(db);
    return tenure;
}

void db_close(struct db *db)
{
    queries_finalize(db->queries, DB_QUERIES);
    tables_close(&db->tables);
    if (db->vfs != NULL)
        vfs_close(db->vfs);
    db_tenure_free(db->tenure);
    free(db);
}
