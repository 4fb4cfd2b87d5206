/*
 * The tables: one row for each file, one for each name, and one for the whole file system.
 *
 * `entry` is sorted by name for LOOKUP. Its index by cookie holds everything that READDIR needs, so
 * a listing reads one range of one tree.
 */

#include "volume/fs/internal.h"

#include <errno.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/mutant.h"
#include "volume/schema.h"

static const char schema[] =
    "CREATE TABLE node (file INTEGER PRIMARY KEY, type INTEGER NOT NULL, mode INTEGER NOT NULL,"
    " links INTEGER NOT NULL, uid INTEGER NOT NULL, gid INTEGER NOT NULL, size INTEGER NOT NULL,"
    " atime INTEGER NOT NULL, mtime INTEGER NOT NULL, ctime INTEGER NOT NULL,"
    " parent INTEGER NOT NULL, cuts INTEGER NOT NULL, trim_from INTEGER NOT NULL,"
    " trim_end INTEGER NOT NULL, major INTEGER NOT NULL, minor INTEGER NOT NULL,"
    " verifier INTEGER, text BLOB);"
    "CREATE INDEX node_trim ON node (file) WHERE trim_end > 0;"
    "CREATE TABLE entry (folder INTEGER NOT NULL, name BLOB NOT NULL, file INTEGER NOT NULL,"
    " cookie INTEGER NOT NULL, PRIMARY KEY (folder, name)) WITHOUT ROWID;"
    "CREATE INDEX entry_cookie ON entry (folder, cookie, file);"
    "CREATE TABLE total (id INTEGER PRIMARY KEY CHECK (id = 1), files INTEGER NOT NULL,"
    " bytes INTEGER NOT NULL, file_last INTEGER NOT NULL, cookie_last INTEGER NOT NULL);"
    "CREATE TABLE garbage (number INTEGER PRIMARY KEY, file INTEGER NOT NULL UNIQUE,"
    " size INTEGER NOT NULL, since INTEGER NOT NULL);"
    "PRAGMA user_version = 1;";

static const struct schema_step steps[] = {
    {"lock_total", "lineage", lock_schema},
    {"node", "holes",
     "ALTER TABLE node ADD COLUMN holes INTEGER DEFAULT 0;"
     "CREATE TABLE hole (file INTEGER NOT NULL, hole_end INTEGER NOT NULL,"
     " hole_from INTEGER NOT NULL, PRIMARY KEY (file, hole_end)) WITHOUT ROWID;"},
    {"inline", "file", "CREATE TABLE inline (file INTEGER PRIMARY KEY, bytes BLOB NOT NULL);"},
};

/* Applied only at feature level 5, so that a volume of level 4 opens without space for a commit. */
static const struct schema_step steps_of_level_5[] = {
    {"lock_statd", "boot", lock_statd_schema},
    {"open", "stateid",
     "CREATE TABLE open (file INTEGER NOT NULL, client INTEGER NOT NULL, owner INTEGER NOT NULL,"
     " stateid INTEGER NOT NULL, lineage INTEGER NOT NULL, PRIMARY KEY (file, client, owner))"
     " WITHOUT ROWID;"
     "CREATE INDEX open_client ON open (lineage, client);"},
    {"xattr", "value",
     "CREATE TABLE xattr (number INTEGER PRIMARY KEY, name BLOB NOT NULL, value BLOB NOT NULL);"},
};

#define ATTR_COLUMNS "type, mode, links, uid, gid, size, atime, mtime, ctime, holes, major, minor"
#define NODE_COLUMNS ATTR_COLUMNS ", parent, cuts, trim_from, trim_end, verifier"

static const char *const queries[FS_QUERY_COUNT] = {
    [FS_NODE_GET] = "SELECT " NODE_COLUMNS " FROM node WHERE file = ?1",
    [FS_NODE_ADD] = "INSERT INTO node (file, " NODE_COLUMNS ", text) VALUES"
                    " (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10, ?19, ?15, ?16, ?11, ?12, ?13, ?14,"
                    " ?17, ?18)",
    [FS_NODE_SET] = "UPDATE node SET mode = ?3, links = ?4, uid = ?5, gid = ?6, size = ?7,"
                    " atime = ?8, mtime = ?9, ctime = ?10, parent = ?11, cuts = ?12,"
                    " trim_from = ?13, trim_end = ?14, verifier = NULL, holes = ?19"
                    " WHERE file = ?1 AND type = ?2",
    [FS_NODE_DROP] = "DELETE FROM node WHERE file = ?1",
    [FS_TEXT_GET] = "SELECT text FROM node WHERE file = ?1",
    [FS_ENTRY_GET] = "SELECT file FROM entry WHERE folder = ?1 AND name = ?2",
    [FS_ENTRY_ADD] = "INSERT INTO entry (folder, file, cookie, name) VALUES (?1, ?2, ?3, ?4)",
    [FS_ENTRY_SET] = "UPDATE entry SET file = ?2 WHERE folder = ?1 AND name = ?3",
    [FS_ENTRY_RENAME] = "UPDATE entry SET name = ?3 WHERE folder = ?1 AND name = ?2",
    [FS_ENTRY_DROP] = "DELETE FROM entry WHERE folder = ?1 AND name = ?2",
    [FS_ENTRY_ANY] = "SELECT 1 FROM entry WHERE folder = ?1 LIMIT 1",
    [FS_ENTRY_LIST_PLUS] = "SELECT " ATTR_COLUMNS ", file, cookie, name FROM entry"
                           " LEFT JOIN node USING (file)"
                           " WHERE folder = ?1 AND cookie > ?2 ORDER BY cookie",
    [FS_ENTRY_LIST] = "SELECT file, cookie, name FROM entry WHERE folder = ?1 AND cookie > ?2"
                      " ORDER BY cookie",
    [FS_HOLE_ADD] = "INSERT INTO hole VALUES (?1, ?2, ?3)",
    [FS_HOLES_FROM] = "SELECT hole_from, hole_end FROM hole WHERE file = ?1 AND hole_end > ?2"
                      " ORDER BY hole_end",
    [FS_HOLES_DROP] = "DELETE FROM hole WHERE file = ?1 AND hole_end > ?2 AND hole_end <= ?3",
    [FS_TOTALS_GET] = "SELECT files, bytes, file_last, cookie_last FROM total WHERE id = 1",
    [FS_TOTALS_SET] = "UPDATE total SET files = ?1, bytes = ?2, file_last = ?3, cookie_last = ?4"
                      " WHERE id = 1",
    [FS_GARBAGE_ADD] = "INSERT INTO garbage (file, size, since) VALUES (?1, ?2, ?3)"
                       " ON CONFLICT (file) DO UPDATE SET size = max(size, ?2)",
    [FS_GARBAGE_GET] = "SELECT file, 0, size, 0, since FROM garbage WHERE file >= ?1 UNION ALL"
                       " SELECT file, trim_from, trim_end, 1, 0 FROM node INDEXED BY node_trim"
                       " WHERE trim_end > 0 AND file >= ?1 ORDER BY file LIMIT 1",
    [FS_GARBAGE_SIZE] = "SELECT coalesce(sum(size), 0) FROM (SELECT size FROM garbage UNION ALL"
                        " SELECT trim_end - trim_from FROM node INDEXED BY node_trim"
                        " WHERE trim_end > 0 LIMIT ?1)",
    [FS_GARBAGE_DROP] = "DELETE FROM garbage WHERE file = ?1",
    [FS_INLINE_GET] = "SELECT bytes FROM inline WHERE file = ?1",
    [FS_INLINE_SET] = "REPLACE INTO inline VALUES (?1, ?2)",
    [FS_INLINE_DROP] = "DELETE FROM inline WHERE file = ?1",
    [FS_TRIM_GET] = "SELECT file, trim_from, trim_end FROM node WHERE trim_end > 0"
                    " AND trim_end > trim_from LIMIT 1",
    [FS_OPEN_SET] = "REPLACE INTO open VALUES (?1, ?2, ?3, ?4, ?5)",
    [FS_OPEN_DROP] = "DELETE FROM open WHERE file = ?1 AND client = ?2"
                     " AND (stateid = ?3 OR (?4 AND owner = ?5))",
    [FS_OPEN_DROP_CLIENT] = "DELETE FROM open WHERE lineage = ?1 AND client = ?2 AND file = ?3",
    [FS_OPEN_OF_FILE] = "SELECT 1 FROM open WHERE file = ?1",
    [FS_OPEN_OF_LINEAGE] = "SELECT 1 FROM open WHERE file = ?1 AND +lineage = ?2",
    [FS_OPEN_OF_CLIENT] = "SELECT 1 FROM open WHERE file = ?1 AND client = ?2",
    [FS_OPEN_FIRST_FILE] = "SELECT file FROM open WHERE lineage = ?1 AND client = ?2",
    [FS_OPEN_NEXT_CLIENT] = "SELECT lineage, client FROM open WHERE (lineage, client) > (?1, ?2)"
                            " ORDER BY lineage, client",
    [FS_OPEN_COUNT] = "SELECT count(*) FROM open",
    [FS_XATTRS_FROM] = "SELECT number, name, length(value) FROM xattr"
                       " WHERE number >= ?1 AND number < ?2 ORDER BY number",
    [FS_XATTRS_DROP] = "DELETE FROM xattr WHERE number >= ?1 AND number < ?2",
    [FS_XATTR_VALUE] = "SELECT value FROM xattr WHERE number = ?1",
    [FS_XATTR_REPLACE] = "REPLACE INTO xattr VALUES (?1, ?2, ?3)",
};

sqlite3_stmt *fs_query(struct fs *fs, enum fs_query query, int count, const int64_t *values)
{
    return query_bind(fs->queries[query], count, values);
}

/* ---- node ---- */

struct fs_attr fs_attr_of_row(sqlite3_stmt *st, uint64_t file)
{
    const enum fs_type type = (enum fs_type)query_column(st, 0);
    const bool is_device = type == FS_BLOCK || type == FS_CHAR;
    const uint64_t size = query_column(st, 5);

    return (struct fs_attr){
        .file = file,
        .type = type,
        .mode = (uint32_t)query_column(st, 1),
        .links = (uint32_t)query_column(st, 2),
        .uid = (uint32_t)query_column(st, 3),
        .gid = (uint32_t)query_column(st, 4),
        .size = size,
        .used = fs_used(size) - query_column(st, 9),
        .atime_ns = sqlite3_column_int64(st, 6),
        .mtime_ns = sqlite3_column_int64(st, 7),
        .ctime_ns = sqlite3_column_int64(st, 8),
        .major = is_device ? (uint32_t)query_column(st, 10) : 0,
        .minor = is_device ? (uint32_t)query_column(st, 11) : 0,
    };
}

int fs_node_get(struct fs *fs, uint64_t file, struct fs_node *out)
{
    sqlite3_stmt *st = fs_query(fs, FS_NODE_GET, 1, (int64_t[]){(int64_t)file});
    bool found;
    int rc = query_row(st, &found);

    if (rc != 0 || !found)
        return rc != 0 ? rc : -ESTALE;
    out->attr = fs_attr_of_row(st, file);
    out->parent = query_column(st, 12);
    out->cuts = query_column(st, 13);
    out->trim_from = query_column(st, 14);
    out->trim_end = query_column(st, 15);
    out->exclusive = sqlite3_column_type(st, 16) != SQLITE_NULL;
    out->verifier = query_column(st, 16);
    sqlite3_reset(st);
    return 0;
}

/* ?1 to ?14 and ?19 of both queries that write a node. */
static sqlite3_stmt *node_query(struct fs *fs, enum fs_query query, const struct fs_node *n)
{
    const struct fs_attr *a = &n->attr;
    const int64_t values[] = {
        (int64_t)a->file,
        a->type,
        a->mode,
        a->links,
        a->uid,
        a->gid,
        (int64_t)a->size,
        a->atime_ns,
        a->mtime_ns,
        a->ctime_ns,
        (int64_t)n->parent,
        (int64_t)n->cuts,
        (int64_t)n->trim_from,
        (int64_t)n->trim_end,
    };
    sqlite3_stmt *st = fs_query(fs, query, COUNT_OF(values), values);

    check(sqlite3_bind_int64(st, 19, (int64_t)(fs_used(a->size) - a->used)) == SQLITE_OK);
    return st;
}

int fs_node_add(struct fs *fs, const struct fs_node *n, struct slice text)
{
    sqlite3_stmt *st = node_query(fs, FS_NODE_ADD, n);

    check(sqlite3_bind_int64(st, 15, n->attr.major) == SQLITE_OK);
    check(sqlite3_bind_int64(st, 16, n->attr.minor) == SQLITE_OK);
    check((n->exclusive ? sqlite3_bind_int64(st, 17, (int64_t)n->verifier)
                        : sqlite3_bind_null(st, 17)) == SQLITE_OK);
    int rc = query_bind_bytes(st, 18, text);
    return rc != SQLITE_OK ? rc : query_run(st);
}

int fs_node_set(struct fs *fs, const struct fs_node *n)
{
    return query_run(node_query(fs, FS_NODE_SET, n));
}

int fs_node_drop(struct fs *fs, uint64_t file)
{
    return query_run(fs_query(fs, FS_NODE_DROP, 1, (int64_t[]){(int64_t)file}));
}

/* ---- entry ---- */

int fs_entry_get(struct fs *fs, uint64_t folder, struct slice name, uint64_t *file)
{
    sqlite3_stmt *st = fs_query(fs, FS_ENTRY_GET, 1, (int64_t[]){(int64_t)folder});
    bool found;
    int rc = query_bind_bytes(st, 2, name);

    if (rc == SQLITE_OK)
        rc = query_row(st, &found);
    if (rc != 0 || !found)
        return rc != 0 ? rc : -ENOENT;
    *file = query_column(st, 0);
    sqlite3_reset(st);
    return 0;
}

int fs_entry_add(struct fs *fs, uint64_t folder, struct slice name, uint64_t file, uint64_t cookie)
{
    const int64_t values[] = {(int64_t)folder, (int64_t)file, (int64_t)cookie};
    sqlite3_stmt *st = fs_query(fs, FS_ENTRY_ADD, COUNT_OF(values), values);
    int rc = query_bind_bytes(st, 4, name);

    return rc != SQLITE_OK ? rc : query_run(st);
}

int fs_entry_set(struct fs *fs, uint64_t folder, struct slice name, uint64_t file)
{
    const int64_t values[] = {(int64_t)folder, (int64_t)file};
    sqlite3_stmt *st = fs_query(fs, FS_ENTRY_SET, COUNT_OF(values), values);
    int rc = query_bind_bytes(st, 3, name);

    return rc != SQLITE_OK ? rc : query_run(st);
}

int fs_entry_rename(struct fs *fs, uint64_t folder, struct slice name, struct slice to_name)
{
    sqlite3_stmt *st = fs_query(fs, FS_ENTRY_RENAME, 1, (int64_t[]){(int64_t)folder});
    int rc = query_bind_bytes(st, 2, name);

    if (rc == SQLITE_OK)
        rc = query_bind_bytes(st, 3, to_name);
    return rc != SQLITE_OK ? rc : query_run(st);
}

int fs_entry_drop(struct fs *fs, uint64_t folder, struct slice name)
{
    sqlite3_stmt *st = fs_query(fs, FS_ENTRY_DROP, 1, (int64_t[]){(int64_t)folder});
    int rc = query_bind_bytes(st, 2, name);

    return rc != SQLITE_OK ? rc : query_run(st);
}

int fs_entry_any(struct fs *fs, uint64_t folder, bool *any)
{
    sqlite3_stmt *st = fs_query(fs, FS_ENTRY_ANY, 1, (int64_t[]){(int64_t)folder});
    int rc = query_row(st, any);

    sqlite3_reset(st);
    return rc;
}

/* ---- total ---- */

int fs_totals_get(struct fs *fs, struct fs_totals *out)
{
    sqlite3_stmt *st = fs->queries[FS_TOTALS_GET];
    bool found;
    int rc = query_row(st, &found);

    if (rc != 0 || !found)
        return rc != 0 ? rc : SQLITE_CORRUPT;
    *out = (struct fs_totals){query_column(st, 0), query_column(st, 1), query_column(st, 2),
                              query_column(st, 3)};
    sqlite3_reset(st);
    return 0;
}

int fs_totals_set(struct fs *fs, const struct fs_totals *t)
{
    const int64_t values[] = {(int64_t)t->files, (int64_t)t->bytes, (int64_t)t->file_last,
                              (int64_t)t->cookie_last};
    return query_run(fs_query(fs, FS_TOTALS_SET, COUNT_OF(values), values));
}

int fs_totals_add(struct fs *fs, uint64_t bytes)
{
    struct fs_totals t;

    if (bytes == 0)
        return 0;
    const int rc = fs_totals_get(fs, &t);
    if (rc != 0)
        return rc;
    t.bytes += bytes;
    return fs_totals_set(fs, &t);
}

/* ---- what is left to do on the disks ---- */

int fs_garbage_add(struct fs *fs, uint64_t file, uint64_t size, int64_t stamp_ns)
{
    return query_run(
        fs_query(fs, FS_GARBAGE_ADD, 3, (int64_t[]){(int64_t)file, (int64_t)size, stamp_ns}));
}

void fs_set_written(struct fs *fs, const uint64_t *files, uint32_t count)
{
    fs->written = files;
    fs->written_count = count;
}

static bool may_be_written(const struct fs *fs, uint64_t file)
{
    for (uint32_t i = 0; i < fs->written_count; i++) {
        if (fs->written[i] == file)
            return true;
    }
    return fs->written == NULL;
}

int fs_garbage_from(struct fs *fs, struct ages ages, uint64_t file, struct dead_extent *out)
{
    int64_t since_ns;
    const int rc =
        query_garbage(fs_query(fs, FS_GARBAGE_GET, 1, (int64_t[]){(int64_t)file}), out, &since_ns);

    if (out->is_tail)
        out->is_held = out->from == out->end; /* leftovers, for the next truncation (F11) */
    else
        out->is_held = fs_is_spilling(fs, out->file) ||
                       (may_be_written(fs, out->file) && !MUTANT(freed_at_once) &&
                        !ages_is_older(ages, since_ns, FS_GARBAGE_S));
    return rc;
}

int fs_garbage_size(struct fs *fs, uint32_t files_max, uint64_t *size)
{
    sqlite3_stmt *st = fs_query(fs, FS_GARBAGE_SIZE, 1, (int64_t[]){files_max});
    bool found;
    int rc = query_row(st, &found);

    if (rc != 0 || !found)
        return rc != 0 ? rc : SQLITE_CORRUPT;
    *size = query_column(st, 0);
    sqlite3_reset(st);
    return 0;
}

int fs_garbage_done(struct fs *fs, uint64_t file)
{
    return query_run(fs_query(fs, FS_GARBAGE_DROP, 1, (int64_t[]){(int64_t)file}));
}

int fs_trim_next(struct fs *fs, struct fs_trim *out)
{
    sqlite3_stmt *st = fs_query(fs, FS_TRIM_GET, 0, NULL);
    bool found;
    int rc = query_row(st, &found);

    *out = (struct fs_trim){0};
    if (rc != 0 || !found)
        return rc;
    *out = (struct fs_trim){query_column(st, 0), query_column(st, 1), query_column(st, 2)};
    sqlite3_reset(st);
    return 0;
}

int fs_trim_done(struct fs *fs, const struct fs_trim *trim)
{
    struct fs_node n;
    int rc = fs_node_get(fs, trim->file, &n);

    if (rc != 0)
        return rc == -ESTALE ? 0 : rc; /* removed since: it is garbage as a whole */
    if (n.trim_from < trim->from)
        return 0; /* cut further since */
    n.trim_from = trim->end;
    if (n.trim_from >= n.trim_end)
        n.trim_from = n.trim_end = 0;
    return fs_node_set(fs, &n);
}

int fs_trims_abandon(struct fs *fs)
{
    return sqlite3_exec(fs->db,
                        "UPDATE node SET size = trim_from, holes = 0 WHERE trim_end > 0"
                        " AND trim_end > trim_from AND size > trim_from",
                        NULL, NULL, NULL);
}

int fs_trim_holds(struct fs *fs, const struct fs_request *req, uint64_t *end)
{
    const bool resizes = req->op == FS_SETATTR && (req->set_mask & FS_SET_SIZE);
    const bool writes = req->op == FS_WRITE_CHECK || req->op == FS_WRITTEN;
    struct fs_node n;

    *end = 0;
    if (!resizes && !writes && req->op != FS_READ_CHECK)
        return 0;
    int rc = fs_node_get(fs, req->file, &n);
    if (rc != 0)
        return rc == -ESTALE ? 0 : rc;
    const bool grows = writes && !req->zeroes;
    const uint64_t reach = resizes ? req->set.size : grows ? req->offset + req->len : n.attr.size;
    if (n.trim_end > n.trim_from && reach > n.trim_from && RULE(hold_during_cut))
        *end = reach;
    return 0;
}

/* ---- open ---- */

int fs_format(sqlite3 *db, int64_t now_ns, uint32_t root_mode)
{
    struct fs *fs;
    struct fs_node root = {
        .attr = {.file = FS_ROOT, .type = FS_FOLDER, .mode = root_mode & 07777, .links = 2},
        .parent = FS_ROOT};
    int rc = sqlite3_exec(db, schema, NULL, NULL, NULL);

    if (rc == SQLITE_OK)
        rc = sqlite3_exec(db, "INSERT INTO total VALUES (1, 1, 4096, 1, 2)", NULL, NULL, NULL);
    if (rc == SQLITE_OK)
        rc = fs_open(db, &fs);
    if (rc != 0)
        return rc;
    root.cuts = 1;
    root.attr.size = root.attr.used = FS_BLOCK_SIZE;
    root.attr.atime_ns = root.attr.mtime_ns = root.attr.ctime_ns = now_ns;
    rc = fs_node_add(fs, &root, (struct slice){0});
    fs_close(fs);
    return rc;
}

static int level_5_prepare(struct fs *fs)
{
    int rc = schema_open(fs->db, steps_of_level_5, COUNT_OF(steps_of_level_5), &fs->level);

    for (int i = FS_QUERY_OF_LEVEL_5; i < FS_QUERY_COUNT && rc == 0; i++) {
        if (fs->queries[i] == NULL)
            rc = queries_prepare(fs->db, &queries[i], 1, &fs->queries[i]);
    }
    return rc;
}

int fs_open(sqlite3 *db, struct fs **out)
{
    uint32_t level;
    int rc = schema_open(db, steps, COUNT_OF(steps), &level);

    if (rc != 0)
        return rc;
    struct fs *fs = calloc(1, sizeof(*fs));
    if (fs == NULL)
        return -ENOMEM;
    fs->db = db;
    fs->level = level;
    hash_init(&fs->tails.by_file, 0);
    leases_init(&fs->leases);
    fs_opens_init(&fs->opens);
    rc = queries_prepare(db, queries, FS_QUERY_OF_LEVEL_5, fs->queries);
    if (rc == SQLITE_OK && level >= SCHEMA_LEVEL_OPENS)
        rc = level_5_prepare(fs);
    if (rc == SQLITE_OK)
        rc = lock_rows_open(&fs->locks, db);
    if (rc != SQLITE_OK) {
        fs_close(fs);
        return rc;
    }
    *out = fs;
    return 0;
}

int fs_upgrade(struct fs *fs, uint32_t cluster_level)
{
    const bool gains_tables = fs->level < SCHEMA_LEVEL_OPENS && cluster_level >= SCHEMA_LEVEL_OPENS;
    const int rc = gains_tables ? level_5_prepare(fs) : 0;

    return rc != 0 ? rc : schema_upgrade(fs->db, cluster_level, &fs->level);
}

void fs_close(struct fs *fs)
{
    if (fs == NULL)
        return;
    queries_finalize(fs->queries, FS_QUERY_COUNT);
    lock_rows_close(&fs->locks);
    leases_deinit(&fs->leases);
    fs_opens_deinit(&fs->opens);
    fs_tails_clear(fs);
    hash_deinit(&fs->tails.by_file);
    free(fs);
}

void fs_set_room(struct fs *fs, const struct room_of_pool *room, bool is_full)
{
    fs->room = *room;
    if (is_full)
        fs->room.left = 0;
    fs->is_full = is_full;
}
