/*
 * A holder's ranges are disjoint and sorted by their last byte, so one seek finds those that overlap a
 * given range. Triggers keep the counts, and delete what belongs to a deleted holder.
 *
 * `lock_fence` has the files on which a lock was revoked. `lock_statd` has each NFSv3 client and
 * node to which its statd has confirmed its boot.
 */

#include "volume/fs/lock_rows.h"

#include <errno.h>

#include "base/check.h"
#include "base/crc.h"
#include "base/prng.h"

const char lock_schema[] =
    "CREATE TABLE lock_total (lineage INTEGER NOT NULL, holders INTEGER NOT NULL,"
    " ranges INTEGER NOT NULL);"
    "INSERT INTO lock_total VALUES (0, 0, 0);"
    "CREATE TABLE lock_client (client INTEGER PRIMARY KEY, leased INTEGER NOT NULL,"
    " name BLOB NOT NULL, address BLOB NOT NULL, holders INTEGER NOT NULL,"
    " ranges INTEGER NOT NULL);"
    "CREATE TABLE lock_holder (holder INTEGER PRIMARY KEY, file INTEGER NOT NULL,"
    " client INTEGER NOT NULL, owner_hash INTEGER NOT NULL, boot INTEGER NOT NULL,"
    " pid INTEGER NOT NULL, offer INTEGER NOT NULL, owner BLOB NOT NULL,"
    " sequence INTEGER NOT NULL);"
    "CREATE INDEX lock_holder_file ON lock_holder (file, client, owner_hash);"
    "CREATE INDEX lock_holder_boot ON lock_holder (client, boot);"
    "CREATE TABLE lock_range (holder INTEGER NOT NULL, last_byte INTEGER NOT NULL,"
    " first_byte INTEGER NOT NULL, mode INTEGER NOT NULL, PRIMARY KEY (holder, last_byte))"
    " WITHOUT ROWID;"
    "CREATE TABLE lock_fence (file INTEGER PRIMARY KEY);"
    "CREATE TRIGGER lock_holder_added AFTER INSERT ON lock_holder BEGIN"
    " UPDATE lock_total SET holders = holders + 1;"
    " UPDATE lock_client SET holders = holders + 1 WHERE client = new.client; END;"
    "CREATE TRIGGER lock_holder_dropped BEFORE DELETE ON lock_holder BEGIN"
    " DELETE FROM lock_range WHERE holder = old.holder;"
    " UPDATE lock_total SET holders = holders - 1;"
    " UPDATE lock_client SET holders = holders - 1 WHERE client = old.client;"
    " DELETE FROM lock_client WHERE client = old.client AND holders = 0; END;"
    "CREATE TRIGGER lock_range_added AFTER INSERT ON lock_range BEGIN"
    " UPDATE lock_total SET ranges = ranges + 1;"
    " UPDATE lock_client SET ranges = ranges + 1"
    "  WHERE client = (SELECT client FROM lock_holder WHERE holder = new.holder); END;"
    "CREATE TRIGGER lock_range_dropped AFTER DELETE ON lock_range BEGIN"
    " UPDATE lock_total SET ranges = ranges - 1;"
    " UPDATE lock_client SET ranges = ranges - 1"
    "  WHERE client = (SELECT client FROM lock_holder WHERE holder = old.holder); END;";

const char lock_statd_schema[] = "CREATE TABLE lock_statd (number INTEGER PRIMARY KEY,"
                                 " client INTEGER NOT NULL, node INTEGER NOT NULL,"
                                 " boot INTEGER NOT NULL, UNIQUE (client, node));";

enum { STATD_ROWS_KEPT = 4096 }; /* older rows are kept only for clients that have locks */

static const char *const queries[LOCK_QUERY_COUNT] = {
    [LOCK_TOTAL_GET] = "SELECT holders, ranges, lineage FROM lock_total",
    [LOCK_TOTAL_SET] = "UPDATE lock_total SET lineage = ?1",
    [LOCK_CLIENT_GET] = "SELECT holders, ranges FROM lock_client WHERE client = ?1",
    [LOCK_CLIENT_SET] = ("INSERT INTO lock_client VALUES (?1, ?2, ?3, ?4, 0, 0)"
                         " ON CONFLICT (client) DO UPDATE SET address = ?4,"
                         " name = iif(length(?3) > 0, ?3, name)"),
    [LOCK_CLIENT_NEXT_LEASED] =
        "SELECT client FROM lock_client WHERE client > ?1 AND leased ORDER BY client",
    [LOCK_CLIENT_NEXT_UNLEASED] = ("SELECT client, (SELECT holder FROM lock_holder"
                                   " WHERE client = c.client ORDER BY boot DESC) FROM lock_client c"
                                   " WHERE client > ?1 AND NOT leased ORDER BY client"),
    [LOCK_STATD_GET] = "SELECT boot FROM lock_statd WHERE client = ?1 AND node = ?2",
    [LOCK_STATD_SET] = "REPLACE INTO lock_statd (client, node, boot) VALUES (?1, ?2, ?3)",
    [LOCK_STATD_PRUNE] = ("DELETE FROM lock_statd WHERE number <= last_insert_rowid() - ?1"
                          " AND client NOT IN (SELECT client FROM lock_client)"),
    [LOCK_HOLDER_GET] = ("SELECT file, client, boot, pid, offer, sequence, leased, owner, name,"
                         " address FROM lock_holder JOIN lock_client USING (client)"
                         " WHERE holder = ?1"),
    /* Numbers follow the clock, so that of a revoked holder is not used again. */
    [LOCK_HOLDER_ADD] = ("INSERT INTO lock_holder VALUES"
                         " (max(?1, coalesce((SELECT max(holder) FROM lock_holder), 0) + 1),"
                         " ?2, ?3, ?4, ?5, ?6, ?7, ?8, 0)"),
    [LOCK_HOLDER_TOUCH] =
        "UPDATE lock_holder SET sequence = sequence % 4294967295 + 1 WHERE holder = ?1",
    [LOCK_HOLDER_SET_OPEN] =
        "UPDATE lock_holder SET boot = iif(boot >> 32 = ?2 >> 32, ?2, ?3) WHERE holder = ?1",
    [LOCK_HOLDER_DROP] = "DELETE FROM lock_holder WHERE holder = ?1",
    [LOCK_HOLDER_NEXT_OF_OWNER] = ("SELECT holder, offer FROM lock_holder WHERE file = ?1"
                                   " AND client = ?2 AND owner_hash = ?3 AND holder > ?4"
                                   " ORDER BY holder"),
    [LOCK_HOLDER_OF_BOOTS] =
        "SELECT holder, file FROM lock_holder WHERE client = ?1 AND boot BETWEEN ?2 AND ?3",
    [LOCK_HOLDER_OF_OPEN] = ("SELECT holder FROM lock_holder INDEXED BY lock_holder_boot"
                             " WHERE client = ?1 AND boot BETWEEN ?2 AND ?3 AND file = ?4"),
    [LOCK_HOLDERS_OF_OTHERS] = ("SELECT holder FROM lock_holder WHERE file = ?1 AND holder != ?4"
                                " AND (client != ?2 OR owner_hash != ?3)"),
    [LOCK_HOLDERS_CLEAR] = "DELETE FROM lock_holder",
    [LOCK_RANGES_FROM] = ("SELECT first_byte, last_byte, mode FROM lock_range"
                          " WHERE holder = ?1 AND last_byte >= ?2 ORDER BY last_byte"),
    [LOCK_RANGE_NEXT] = ("SELECT first_byte, last_byte, mode, holder FROM lock_range"
                         " WHERE (holder, last_byte) > (?1, ?2) ORDER BY holder, last_byte"),
    [LOCK_RANGE_ADD] = "INSERT INTO lock_range VALUES (?1, ?2, ?3, ?4)",
    [LOCK_RANGES_DROP] = "DELETE FROM lock_range WHERE holder = ?1 AND last_byte BETWEEN ?2 AND ?3",
    [LOCK_FENCE_GET] = "SELECT 1 FROM lock_fence WHERE file = ?1",
    [LOCK_FENCE_ADD] = "INSERT OR IGNORE INTO lock_fence VALUES (?1)",
    [LOCK_FENCE_DROP] = "DELETE FROM lock_fence WHERE file = ?1",
};

#define BIND(t, query, ...)                                                     \
    query_bind((t)->queries[query], (int)COUNT_OF(((uint64_t[]){__VA_ARGS__})), \
               (const int64_t *)(uint64_t[]){__VA_ARGS__})

/* SQLite's integers are signed. This keeps the order of unsigned ones, and is its own inverse. */
static uint64_t biased(uint64_t value)
{
    return value ^ UINT64_C(1) << 63;
}

/* The first columns of the first row, or zeros. */
static int first_row(sqlite3_stmt *st, int count, uint64_t *out)
{
    bool found = false;
    const int rc = query_row(st, &found);

    for (int i = 0; i < count; i++)
        out[i] = found ? query_column(st, i) : 0;
    sqlite3_reset(st);
    return rc;
}

int lock_rows_open(struct lock_rows *t, sqlite3 *db)
{
    return queries_prepare(db, queries, LOCK_STATD_GET, t->queries);
}

void lock_rows_close(struct lock_rows *t)
{
    queries_finalize(t->queries, LOCK_QUERY_COUNT);
}

/* ---- Totals and clients ---- */

int lock_total_get(struct lock_rows *t, struct lock_counts *out, uint64_t *lineage)
{
    uint64_t row[3];
    const int rc = first_row(t->queries[LOCK_TOTAL_GET], 3, row);

    *out = (struct lock_counts){row[0], row[1]};
    *lineage = row[2];
    return rc;
}

int lock_rows_reset(struct lock_rows *t, uint64_t lineage)
{
    const int rc = query_run(t->queries[LOCK_HOLDERS_CLEAR]);

    return rc != 0 ? rc : query_run(BIND(t, LOCK_TOTAL_SET, lineage));
}

int lock_client_get(struct lock_rows *t, uint64_t client, struct lock_counts *out)
{
    uint64_t row[2];
    const int rc = first_row(BIND(t, LOCK_CLIENT_GET, client), 2, row);

    *out = (struct lock_counts){row[0], row[1]};
    return rc;
}

int lock_client_next_leased(struct lock_rows *t, uint64_t *client)
{
    const uint64_t after = *client != 0 ? *client : biased(0);

    return first_row(BIND(t, LOCK_CLIENT_NEXT_LEASED, after), 1, client);
}

int lock_client_next_unleased(struct lock_rows *t, uint64_t *client, uint64_t *holder)
{
    const uint64_t after = *client != 0 ? *client : biased(0);
    uint64_t row[2];
    const int rc = first_row(BIND(t, LOCK_CLIENT_NEXT_UNLEASED, after), 2, row);

    *client = row[0];
    *holder = row[1];
    return rc;
}

static int statd_prepare(struct lock_rows *t)
{
    sqlite3 *db = sqlite3_db_handle(t->queries[LOCK_TOTAL_GET]);
    int rc = 0;

    for (int i = LOCK_STATD_GET; i < LOCK_QUERY_COUNT && rc == 0; i++) {
        if (t->queries[i] == NULL)
            rc = queries_prepare(db, &queries[i], 1, &t->queries[i]);
    }
    return rc;
}

int lock_statd_get(struct lock_rows *t, uint64_t client, uint64_t node, uint64_t *boot)
{
    const int rc = statd_prepare(t);

    return rc != 0 ? rc : first_row(BIND(t, LOCK_STATD_GET, client, node), 1, boot);
}

int lock_statd_set(struct lock_rows *t, uint64_t client, uint64_t node, uint64_t boot)
{
    int rc = statd_prepare(t);

    if (rc == 0)
        rc = query_run(BIND(t, LOCK_STATD_SET, client, node, boot));
    return rc != 0 ? rc : query_run(BIND(t, LOCK_STATD_PRUNE, STATD_ROWS_KEPT));
}

/* ---- Holders ---- */

static uint64_t owner_hash(const struct fs_lock *l)
{
    const uint64_t crc = l->owner.len > 0 ? crc_nvme(0, l->owner.base, l->owner.len) : 0;

    return mix64(crc) + l->pid;
}

static struct slice shortened(struct slice s, size_t max)
{
    return (struct slice){s.base, s.len < max ? s.len : max};
}

static struct slice column_copy(sqlite3_stmt *st, int i, uint8_t *out, size_t size)
{
    const struct slice s = shortened(query_column_bytes(st, i), size);

    if (s.len > 0)
        memcpy(out, s.base, s.len);
    return (struct slice){out, s.len};
}

int lock_holder_get(struct lock_rows *t, uint64_t holder, struct fs_lock *out)
{
    sqlite3_stmt *st = BIND(t, LOCK_HOLDER_GET, holder);
    bool found = false;
    const int rc = query_row(st, &found);

    if (rc != 0 || !found)
        return rc != 0 ? rc : FS_REVOKED;
    *out = (struct fs_lock){
        .holder = holder,
        .file = query_column(st, 0),
        .client = query_column(st, 1),
        .boot = biased(query_column(st, 2)),
        .pid = (uint32_t)query_column(st, 3),
        .is_offer = query_column(st, 4) != 0,
        .sequence = (uint32_t)query_column(st, 5),
        .has_lease = query_column(st, 6) != 0,
        .owner = column_copy(st, 7, t->owner, sizeof(t->owner)),
        .name = column_copy(st, 8, t->name, sizeof(t->name)),
    };
    column_copy(st, 9, out->address, sizeof(out->address));
    sqlite3_reset(st);
    return 0;
}

int lock_holder_add(struct lock_rows *t, uint64_t file, const struct fs_lock *l, int64_t stamp_ns,
                    uint64_t *holder)
{
    const struct slice texts[] = {shortened(l->name, FS_LOCK_TEXT_KEPT),
                                  {l->address, sizeof(l->address)}};
    sqlite3_stmt *st = BIND(t, LOCK_CLIENT_SET, l->client, l->has_lease);
    int rc = query_bind_slices(st, 3, COUNT_OF(texts), texts);

    if (rc == 0)
        rc = query_run(st);
    if (rc != 0)
        return rc;
    st = BIND(t, LOCK_HOLDER_ADD, (uint64_t)stamp_ns, file, l->client, owner_hash(l),
              biased(l->boot), l->pid, l->is_offer);
    rc = query_bind_bytes(st, 8, shortened(l->owner, FS_LOCK_TEXT_KEPT));
    if (rc == 0)
        rc = query_run(st);
    *holder = (uint64_t)sqlite3_last_insert_rowid(sqlite3_db_handle(st));
    return rc;
}

int lock_holder_touch(struct lock_rows *t, uint64_t holder)
{
    return query_run(BIND(t, LOCK_HOLDER_TOUCH, holder));
}

int lock_holder_set_open(struct lock_rows *t, uint64_t holder, uint64_t open)
{
    return query_run(BIND(t, LOCK_HOLDER_SET_OPEN, holder, biased(open), biased(0)));
}

int lock_holder_of_open(struct lock_rows *t, uint64_t file, const struct fs_lock *l,
                        uint64_t *holder)
{
    const uint64_t first = l->open >> 32 << 32 | 1;

    return first_row(BIND(t, LOCK_HOLDER_OF_OPEN, l->client, biased(first), biased(l->open), file),
                     1, holder);
}

int lock_holder_drop(struct lock_rows *t, uint64_t holder)
{
    return query_run(BIND(t, LOCK_HOLDER_DROP, holder));
}

int lock_holder_next(struct lock_rows *t, uint64_t file, const struct fs_lock *l, uint64_t *holder,
                     bool *is_offer)
{
    uint64_t row[2];
    const int rc = first_row(
        BIND(t, LOCK_HOLDER_NEXT_OF_OWNER, file, l->client, owner_hash(l), *holder), 2, row);

    *holder = row[0];
    *is_offer = row[1] != 0;
    return rc;
}

/* ---- Revocation ---- */

int lock_holder_revoke(struct lock_rows *t, uint64_t holder, uint64_t file)
{
    const int rc = query_run(BIND(t, LOCK_FENCE_ADD, file));

    return rc != 0 ? rc : lock_holder_drop(t, holder);
}

int lock_holders_revoke(struct lock_rows *t, uint64_t client, uint64_t first, uint64_t last)
{
    uint64_t row[2];
    int rc;

    do {
        rc = first_row(BIND(t, LOCK_HOLDER_OF_BOOTS, client, biased(first), biased(last)), 2, row);
        if (row[0] != 0)
            rc = lock_holder_revoke(t, row[0], row[1]);
    } while (rc == 0 && row[0] != 0);
    return rc;
}

int lock_fence_get(struct lock_rows *t, uint64_t file, bool *is_fenced)
{
    uint64_t found;
    const int rc = first_row(BIND(t, LOCK_FENCE_GET, file), 1, &found);

    *is_fenced = found != 0;
    return rc;
}

int lock_fence_drop(struct lock_rows *t, uint64_t file)
{
    return query_run(BIND(t, LOCK_FENCE_DROP, file));
}

int lock_file_drop(struct lock_rows *t, uint64_t file)
{
    uint64_t holder;
    int rc;

    do {
        rc = first_row(BIND(t, LOCK_HOLDERS_OF_OTHERS, file, 0, 0, 0), 1, &holder);
        if (holder != 0)
            rc = lock_holder_drop(t, holder);
    } while (rc == 0 && holder != 0);
    return rc != 0 ? rc : lock_fence_drop(t, file);
}

/* ---- Ranges ---- */

int lock_range_find(struct lock_rows *t, uint64_t holder, struct lock_range within,
                    struct lock_range *out)
{
    sqlite3_stmt *st = BIND(t, LOCK_RANGES_FROM, holder, biased(within.first));
    bool found = false;
    int rc;

    *out = (struct lock_range){.mode = LOCK_NONE};
    while ((rc = query_row(st, &found)) == 0 && found) {
        const struct lock_range r = {biased(query_column(st, 0)), biased(query_column(st, 1)),
                                     (enum lock_mode)query_column(st, 2)};
        if (r.first > within.last)
            break;
        if (r.mode >= within.mode) {
            *out = r;
            break;
        }
    }
    sqlite3_reset(st);
    return rc;
}

static int range_at(struct lock_rows *t, uint64_t holder, uint64_t byte, struct lock_range *out)
{
    return lock_range_find(t, holder, (struct lock_range){byte, byte, LOCK_SHARED}, out);
}

/* Replaces the range and its two neighbours. */
int lock_range_set(struct lock_rows *t, uint64_t holder, struct lock_range range, bool may_split)
{
    struct lock_range left = {.mode = LOCK_NONE}, right = {.mode = LOCK_NONE};
    int rc = range.first > 0 ? range_at(t, holder, range.first - 1, &left) : 0;

    if (rc == 0 && range.last < UINT64_MAX)
        rc = range_at(t, holder, range.last + 1, &right);
    if (rc != 0)
        return rc;
    if (!may_split && left.last > range.last)
        return -ENOLCK;
    const uint64_t first = left.mode != LOCK_NONE ? left.first : range.first;
    const uint64_t last = right.mode != LOCK_NONE ? right.last : range.last;
    const bool joins_left = left.mode == range.mode, joins_right = right.mode == range.mode;
    const struct lock_range parts[] = {
        {first, range.first - 1, joins_left ? LOCK_NONE : left.mode},
        {joins_left ? first : range.first, joins_right ? last : range.last, range.mode},
        {range.last + 1, last, joins_right ? LOCK_NONE : right.mode},
    };
    rc = query_run(BIND(t, LOCK_RANGES_DROP, holder, biased(first), biased(last)));
    for (const struct lock_range *p = parts; rc == 0 && p < parts + COUNT_OF(parts); p++) {
        if (p->mode != LOCK_NONE)
            rc = query_run(
                BIND(t, LOCK_RANGE_ADD, holder, biased(p->last), biased(p->first), p->mode));
    }
    return rc;
}

int lock_range_next(struct lock_rows *t, uint64_t *holder, struct lock_range *range)
{
    uint64_t row[4];
    const int rc = first_row(BIND(t, LOCK_RANGE_NEXT, *holder, biased(range->last)), 4, row);

    *range = (struct lock_range){biased(row[0]), biased(row[1]), (enum lock_mode)row[2]};
    *holder = row[3];
    return rc;
}

int lock_conflict_find(struct lock_rows *t, uint64_t file, const struct fs_lock *l,
                       uint64_t *holder, struct lock_range *out)
{
    const struct lock_range within = {l->first, l->last,
                                      l->is_exclusive ? LOCK_SHARED : LOCK_EXCLUSIVE};
    const uint64_t client = l->holder == 0 ? l->client : 0;
    sqlite3_stmt *st = BIND(t, LOCK_HOLDERS_OF_OTHERS, file, client, owner_hash(l), l->holder);
    bool found = true;
    int rc = 0;

    out->mode = LOCK_NONE;
    while (rc == 0 && found && out->mode == LOCK_NONE) {
        rc = query_row(st, &found);
        *holder = found ? query_column(st, 0) : 0;
        if (found)
            rc = lock_range_find(t, *holder, within, out);
    }
    sqlite3_reset(st);
    return rc;
}
