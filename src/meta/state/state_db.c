#include "meta/state/state_db.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/pool.h"
#include "base/text.h"

/*
 * Runs the queries of the state's SQLite database, and converts rows between structs and columns
 * (state_db.h).
 *
 * Sets of OSDs are stored as text ("1,4,6"), and so are stale rows, as OSD and version
 * ("4:8589934607"). So a query's result reads like the replication protocol.
 */

enum { SQL_MAX = 1536 };

static const char put_cluster[] = "INSERT OR REPLACE INTO cluster"
                                  " VALUES(1, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)";
static const char new_node_by_join[] = "SELECT * FROM node WHERE join_id = ? AND incarnation = 0"
                                       " ORDER BY id LIMIT 1";
static const char events_old[] = "SELECT id FROM event WHERE (name = ?) = ? AND ended_ms != 0 "
                                 "ORDER BY id DESC LIMIT -1 OFFSET ?";
static const char clients_before[] = "SELECT id FROM client WHERE node = ? AND node_incarnation < ?"
                                     " ORDER BY id";

static const char *const queries[Q_OF_TABLES] = {
    [Q_BEGIN] = "BEGIN",
    [Q_COMMIT] = "COMMIT",
    [Q_CLUSTER_GET] = "SELECT * FROM cluster WHERE id = 1",
    [Q_CLUSTER_PUT] = put_cluster,
    [Q_NODE_BY_NAME] = "SELECT * FROM node WHERE name = ?",
    [Q_NODE_NEW_BY_JOIN] = new_node_by_join,
    [Q_OSD_BY_UUID] = "SELECT * FROM osd WHERE uuid = ?",
    [Q_POOL_BY_NAME] = "SELECT * FROM pool WHERE name = ?",
    [Q_PG_OF_PRIMARY] = "SELECT id FROM pg WHERE prim = ? ORDER BY id",
    [Q_NODE_BY_JOIN] = "SELECT * FROM node WHERE join_id = ? ORDER BY id LIMIT 1",
    [Q_IMAGE_OF_POOL] = "SELECT COUNT(*) FROM image WHERE pool = ?",
    [Q_IMAGE_IN_POOL] = "SELECT id FROM image WHERE pool = ? ORDER BY id",
    [Q_PG_IDS] = "SELECT id FROM pg ORDER BY id",
    [Q_PG_PRIMARIES] = "SELECT prim, COUNT(*) FROM pg GROUP BY prim ORDER BY prim",
    [Q_IMAGE_BY_NAME] = "SELECT * FROM image WHERE name = ?",
    [Q_IMAGE_BY_FIRST_ID] = "SELECT image.* FROM note JOIN image USING(id) WHERE first_id = ?",
    [Q_IMAGE_MOVING] = "SELECT id FROM note WHERE move_pool != 0 ORDER BY id",
    [Q_ATTACHMENT_BETWEEN] = "SELECT * FROM attachment WHERE id BETWEEN ? AND ? ORDER BY id",
    [Q_ATTACHMENT_SERVED] = "SELECT id FROM attachment WHERE path_client = ? ORDER BY id",
    [Q_SESSION_BETWEEN] =
        "SELECT * FROM session WHERE id BETWEEN ? AND ? AND mode >= ? ORDER BY id",
    [Q_SESSION_LAST] = "SELECT id FROM session WHERE id BETWEEN ? AND ? ORDER BY id DESC LIMIT 1",
    [Q_SESSION_OF_CLIENT] = "SELECT * FROM session WHERE client = ? ORDER BY serial",
    [Q_SESSION_BY_SERIAL] = "SELECT * FROM session WHERE client = ? AND serial = ?",
    [Q_RULE_BETWEEN] = "SELECT * FROM rule WHERE id BETWEEN ? AND ? ORDER BY id",
    [Q_RULE_COUNT] = "SELECT count(*) FROM rule WHERE id BETWEEN ? AND ?",
    [Q_RULE_LAST] = "SELECT id FROM rule WHERE id BETWEEN ? AND ? ORDER BY id DESC LIMIT 1",
    [Q_RULE_BY_WHO] = ("SELECT * FROM rule WHERE id BETWEEN ? AND ? AND node = ? AND uid = ? AND "
                       "name = ? AND ip = ? AND bits = ? AND kind = ?"),
    [Q_RULE_OF_NODE] = "SELECT id FROM rule WHERE node = ? ORDER BY id",
    [Q_WRITER_BETWEEN] = "SELECT * FROM writer WHERE id BETWEEN ? AND ? ORDER BY id",
    [Q_WRITER_BY_NAME] = "SELECT * FROM writer WHERE name = ? ORDER BY id",
    [Q_WRITER_OF_HOST] = "SELECT * FROM writer WHERE host_node = ? ORDER BY id",
    [Q_WRITER_ORPHANS] = ("SELECT id FROM writer WHERE id >> 32 NOT IN (SELECT id FROM image) "
                          "ORDER BY since_ms DESC, id DESC LIMIT -1 OFFSET ?"),
    [Q_NOTE_OF_HOLDER] = "SELECT id FROM note WHERE holder = ? ORDER BY id",
    [Q_VOLUME_BY_NAME] = "SELECT * FROM volume WHERE name = ?",
    [Q_VOLUME_OF_BUCKETS] = "SELECT id FROM volume WHERE kind = 2 ORDER BY id",
    [Q_EXPORT_FIND] = "SELECT * FROM export WHERE volume = ? AND ip = ? AND bits = ?",
    [Q_EXPORT_OF_VOLUME] = "SELECT id FROM export WHERE volume = ? ORDER BY id",
    [Q_S3_KEY_BY_ACCESS] = "SELECT * FROM s3_key WHERE access = ?",
    [Q_S3_KEY_OF_USER] = "SELECT id FROM s3_key WHERE user = ? ORDER BY id",
    [Q_S3_USER_BY_NAME] = "SELECT * FROM s3_user WHERE name = ?",
    [Q_CLIENT_BY_JOIN] = "SELECT * FROM client WHERE join_id = ? ORDER BY id LIMIT 1",
    [Q_CLIENT_BEFORE] = clients_before,
    [Q_CLIENT_OLDEST] = "SELECT id FROM client WHERE node = 0 ORDER BY id LIMIT 1",
    [Q_REQUEST_GET] = "SELECT * FROM request WHERE id = ?",
    [Q_REQUEST_PUT] =
        "INSERT INTO request(n, id, code, revision, result, message) VALUES(?, ?, ?, ?, ?, ?)",
    [Q_REQUEST_SET_REASON] = "UPDATE request SET reason = ? WHERE n = ?",
    [Q_REQUEST_PRUNE] = "DELETE FROM request WHERE n <= ?",
    [Q_REQUEST_ALL] = "SELECT n, id, code, revision, result, message FROM request ORDER BY n",
    [Q_CHANGE_PUT] = "INSERT INTO change VALUES(?, ?, ?, ?)",
    [Q_CHANGE_PRUNE] = "DELETE FROM change WHERE n <= ?",
    [Q_CHANGE_ALL] = "SELECT n, revision, tbl, key FROM change ORDER BY n",
    [Q_SETTING_BY_NAME] = "SELECT * FROM setting WHERE name = ?",
    [Q_SETTING_ENDED] = "SELECT id FROM setting WHERE until_ms BETWEEN 1 AND ? ORDER BY id",
    [Q_SETTING_LIKE] =
        "SELECT COUNT(*) FROM setting WHERE instr(name, ?) = 1 AND until_ms NOT BETWEEN 1 AND ?",
    [Q_SETTING_LAST] = "SELECT IFNULL(MAX(id), 0) FROM setting",
    [Q_SETTING_BETWEEN] = "SELECT id FROM setting WHERE name > ? AND name < ? ORDER BY id",
    [Q_EVENT_OPEN] = "SELECT * FROM event WHERE name = ? AND ended_ms = 0 ORDER BY id LIMIT 1",
    [Q_EVENT_LAST] = "SELECT IFNULL(MAX(id), 0) FROM event",
    [Q_EVENT_OLD] = events_old,
    [Q_LAYER_OF] = "SELECT id FROM layer WHERE root = ? ORDER BY id",
    [Q_LAYER_ON] = "SELECT id FROM layer WHERE root = ? AND parent = ? ORDER BY id",
    [Q_SNAPSHOT_BY_NAME] = "SELECT * FROM snapshot WHERE image = ? AND name = ?",
    [Q_SNAPSHOT_BY_LAYER] = "SELECT * FROM snapshot WHERE layer = ?",
    [Q_SNAPSHOT_OF_LAYER] = "SELECT COUNT(*) FROM snapshot WHERE root = ? AND layer = ?",
    [Q_SNAPSHOT_OF_IMAGE] = "SELECT COUNT(*) FROM snapshot WHERE image = ? AND name < '~'",
    [Q_SNAPSHOT_LIST] = "SELECT id FROM snapshot WHERE image = ? AND name < '~' ORDER BY id",
    [Q_SNAPSHOT_LIST_ALL] = "SELECT id FROM snapshot WHERE image = ? ORDER BY id",
    [Q_SNAPSHOT_LIKE] = "SELECT id FROM snapshot WHERE name > ?1 AND name < ?1 || '~' ORDER BY id",
    [Q_IMAGE_LIKE] = "SELECT id FROM image WHERE name > ?1 AND name < ?1 || '~' ORDER BY id",
    [Q_IMAGE_PENDING] = "SELECT id FROM image WHERE pending = ? ORDER BY id",
    [Q_TRASH_VISIBLE] = "SELECT id FROM trash WHERE NOT is_hidden ORDER BY deleted_ms, id",
    [Q_HOST_BY_KEY] = "SELECT * FROM host WHERE fingerprint = ?1 OR next_fingerprint = ?1",
    [Q_HOST_BY_NAME] = "SELECT * FROM host WHERE name = ?1",
    [Q_NODES_WITHOUT_KEY] = "SELECT count(*) FROM node WHERE id NOT IN (SELECT id FROM host)",
    [Q_CLIENT_OF_HOST] = ("SELECT id FROM client WHERE host = ?1 "
                          "ORDER BY id IN (SELECT client FROM session WHERE node = ?1), id"),
    [Q_SESSION_OF_HOST] = "SELECT id FROM session WHERE node = ?1 ORDER BY id",
    [Q_ATTACHMENT_OF_HOST] = "SELECT id FROM attachment WHERE node = ?1 ORDER BY id",
    [Q_SESSION_CLIENTS_OF_HOST] =
        "SELECT DISTINCT client FROM session WHERE node = ?1 ORDER BY client",
    [Q_TRASH_OLDEST] = "SELECT id FROM trash ORDER BY deleted_ms, id",
};

/* ---- Running queries ---- */

static void prepare(struct meta_state *s, uint32_t place, const char *sql)
{
    int rc =
        sqlite3_prepare_v3(s->db, sql, -1, SQLITE_PREPARE_PERSISTENT, &s->queries[place], NULL);
    check(rc == SQLITE_OK);
}

/* Of all tables that a state of this level has. */
static void prepare_all_keys(struct meta_state *s)
{
    char sql[SQL_MAX];
    size_t len = (size_t)snprintf(sql, sizeof(sql), "SELECT 1 AS t, 0 AS k");

    for (uint32_t table = META_TABLE_NODE; table <= META_TABLE_LAST; table++) {
        if (table_columns(&meta_tables[table], s->cluster.feature_level) > 0)
            len +=
                (size_t)snprintf(sql + len, sizeof(sql) - len, " UNION ALL SELECT %u, id FROM %s",
                                 table, meta_tables[table].name);
    }
    len += (size_t)snprintf(sql + len, sizeof(sql) - len, " ORDER BY t, k");
    check(len < sizeof(sql));
    prepare(s, Q_KEYS_ALL, sql);
}

/* All that a PG of this level has, but its primary, which is the same: so no index changes. */
static void prepare_pg_update(struct meta_state *s)
{
    const struct table *t = &meta_tables[META_TABLE_PG];
    const uint32_t columns = table_columns(t, s->cluster.feature_level);
    char sql[SQL_MAX];
    size_t len = (size_t)snprintf(sql, sizeof(sql), "UPDATE pg SET epoch = ?2");

    for (uint32_t i = 3; i < columns; i++)
        len +=
            (size_t)snprintf(sql + len, sizeof(sql) - len, ", %s = ?%u", t->columns[i].name, i + 1);
    snprintf(sql + len, sizeof(sql) - len, " WHERE id = ?1 AND prim = ?3");
    prepare(s, Q_PG_UPDATE, sql);
}

sqlite3_stmt *db_query(struct meta_state *s, enum state_query q)
{
    if (s->queries[q] == NULL && q == Q_KEYS_ALL)
        prepare_all_keys(s);
    else if (s->queries[q] == NULL && q == Q_PG_UPDATE)
        prepare_pg_update(s);
    else if (s->queries[q] == NULL)
        prepare(s, q, queries[q]);
    return s->queries[q];
}

static void prepare_put(struct meta_state *s, uint32_t place, enum meta_table table)
{
    const struct table *t = &meta_tables[table];
    const uint32_t columns = table_columns(t, s->cluster.feature_level);
    char sql[SQL_MAX];
    size_t len = (size_t)snprintf(sql, sizeof(sql), "INSERT OR REPLACE INTO %s VALUES(", t->name);

    for (uint32_t i = 0; i < columns; i++)
        len += (size_t)snprintf(sql + len, sizeof(sql) - len, i == 0 ? "?" : ", ?");
    snprintf(sql + len, sizeof(sql) - len, ")");
    prepare(s, place, sql);
}

sqlite3_stmt *db_table_query(struct meta_state *s, enum state_table_query q, enum meta_table table)
{
    static const char *const forms[Q_EACH_TABLE] = {
        [Q_GET] = "SELECT * FROM %s WHERE id = ?",
        [Q_DELETE] = "DELETE FROM %s WHERE id = ?",
        [Q_COUNT] = "SELECT COUNT(*) FROM %s",
        [Q_ALL] = "SELECT * FROM %s ORDER BY id",
        [Q_KEYS_BETWEEN] = "SELECT id FROM %s WHERE id BETWEEN ? AND ? ORDER BY id",
    };
    uint32_t place = Q_OF_TABLES + (uint32_t)table * Q_EACH_TABLE + q;
    char sql[SQL_MAX];

    if (s->queries[place] != NULL)
        return s->queries[place];
    if (q == Q_PUT) {
        prepare_put(s, place, table);
    } else {
        snprintf(sql, sizeof(sql), forms[q], meta_tables[table].name);
        prepare(s, place, sql);
    }
    return s->queries[place];
}

void db_bind_u64(sqlite3_stmt *st, int column, uint64_t value)
{
    int rc = sqlite3_bind_int64(st, column, (sqlite3_int64)value);
    check(rc == SQLITE_OK);
}

void db_bind_text(sqlite3_stmt *st, int column, const char *text)
{
    int rc = sqlite3_bind_text(st, column, text, -1, SQLITE_STATIC);
    check(rc == SQLITE_OK);
}

void db_bind_blob(sqlite3_stmt *st, int column, const void *data, size_t len)
{
    int rc = sqlite3_bind_blob64(st, column, data, len, SQLITE_STATIC);
    check(rc == SQLITE_OK);
}

void db_finish(sqlite3_stmt *st)
{
    sqlite3_reset(st);
    sqlite3_clear_bindings(st);
}

bool db_step(sqlite3_stmt *st)
{
    int rc = sqlite3_step(st);
    check(rc == SQLITE_ROW || rc == SQLITE_DONE);
    return rc == SQLITE_ROW;
}

void db_run(sqlite3_stmt *st)
{
    bool row = db_step(st);
    check(!row);
    db_finish(st);
}

uint64_t db_u64(sqlite3_stmt *st, int column)
{
    return (uint64_t)sqlite3_column_int64(st, column);
}

uint32_t db_u32(sqlite3_stmt *st, int column)
{
    uint64_t value = db_u64(st, column);
    check(value <= UINT32_MAX);
    return (uint32_t)value;
}

void db_text(sqlite3_stmt *st, int column, char *dst, size_t dst_size)
{
    bool fits = str_copy(dst, dst_size, (const char *)sqlite3_column_text(st, column));
    check(fits);
}

void db_bin(sqlite3_stmt *st, int column, void *dst, size_t len)
{
    const void *data = sqlite3_column_blob(st, column);
    check(sqlite3_column_bytes(st, column) == (int)len);
    memcpy(dst, data, len);
}

uint32_t db_count(sqlite3_stmt *st)
{
    bool row = db_step(st);
    check(row);
    uint32_t count = db_u32(st, 0);
    db_finish(st);
    return count;
}

uint64_t *db_ids(sqlite3_stmt *st, uint32_t *count)
{
    uint64_t *ids = NULL;
    uint32_t capacity = 0;

    *count = 0;
    while (db_step(st)) {
        if (*count == capacity) {
            capacity = capacity == 0 ? 16 : 2 * capacity;
            ids = mem_realloc(ids, capacity * sizeof(*ids));
        }
        ids[(*count)++] = db_u64(st, 0);
    }
    db_finish(st);
    return ids;
}

void state_queries_close(struct meta_state *s)
{
    for (uint32_t i = 0; i < STATE_QUERIES_MAX; i++) {
        sqlite3_finalize(s->queries[i]);
        s->queries[i] = NULL;
    }
}

void state_begin(struct meta_state *s)
{
    db_run(db_query(s, Q_BEGIN));
}

void state_commit(struct meta_state *s)
{
    db_run(db_query(s, Q_COMMIT));
}

/* ---- Lists as text ---- */

enum { LIST_TEXT_MAX = META_STALE_MAX * 42 + 1 }; /* pairs of numbers of up to 20 digits */
static_assert(META_MEMBERS_MAX <= META_STALE_MAX && META_CLAIMS_MAX <= META_STALE_MAX,
              "all kinds of text fit");

/* Faster than snprintf(): every change of a PG prints some. Returns what follows the digits. */
static char *number_print(char *dst, uint64_t value)
{
    char digits[20];
    int count = 0;

    do {
        digits[count++] = (char)('0' + value % 10);
        value /= 10;
    } while (value != 0);
    while (count > 0)
        *dst++ = digits[--count];
    return dst;
}

static void ids_print(const uint32_t *ids, uint8_t count, char dst[LIST_TEXT_MAX])
{
    char *at = dst;

    check(count <= META_MEMBERS_MAX);
    for (uint8_t i = 0; i < count; i++) {
        if (i > 0)
            *at++ = ',';
        at = number_print(at, ids[i]);
    }
    *at = '\0';
}

static uint64_t number_scan(const char **at)
{
    char *end;
    uint64_t value = strtoull(*at, &end, 10);

    check(end != *at);
    *at = end;
    return value;
}

static uint8_t ids_scan(const char *text, uint32_t *ids, size_t size)
{
    uint8_t count = 0;

    while (*text != '\0') {
        check(count < size / sizeof(*ids));
        ids[count++] = (uint32_t)number_scan(&text);
        if (*text == ',')
            text++;
    }
    return count;
}

static char *pair_print(char *at, uint64_t first, uint64_t second)
{
    at = number_print(at, first);
    *at++ = ':';
    at = number_print(at, second);
    *at++ = ',';
    return at;
}

/* Without the last comma. */
static void pairs_end(const char *dst, char *at)
{
    at[at == dst ? 0 : -1] = '\0';
}

static void pair_scan(const char **text, uint64_t *first, uint64_t *second)
{
    *first = number_scan(text);
    check(**text == ':');
    (*text)++;
    *second = number_scan(text);
    if (**text == ',')
        (*text)++;
}

static void stale_print(const struct map_stale *rows, uint8_t count, char dst[LIST_TEXT_MAX])
{
    char *at = dst;

    check(count <= META_STALE_MAX);
    for (uint8_t i = 0; i < count; i++)
        at = pair_print(at, rows[i].osd, rows[i].version);
    pairs_end(dst, at);
}

static uint8_t stale_scan(const char *text, struct map_stale *rows, size_t size)
{
    uint64_t osd;
    uint8_t count = 0;

    while (*text != '\0') {
        check(count < size / sizeof(*rows));
        pair_scan(&text, &osd, &rows[count].version);
        rows[count++].osd = (uint32_t)osd;
    }
    return count;
}

static void claims_print(const struct map_claim *claims, uint8_t count, char dst[LIST_TEXT_MAX])
{
    char *at = dst;

    check(count <= META_CLAIMS_MAX);
    for (uint8_t i = 0; i < count; i++)
        at = pair_print(at, claims[i].client, claims[i].number);
    pairs_end(dst, at);
}

static uint8_t claims_scan(const char *text, struct map_claim *claims)
{
    uint8_t count = 0;

    while (*text != '\0') {
        check(count < META_CLAIMS_MAX);
        pair_scan(&text, &claims[count].client, &claims[count].number);
        count++;
    }
    return count;
}

/* ---- Whole rows ---- */

static void bind_list(sqlite3_stmt *st, int at, const struct column *c, const void *row)
{
    const void *list = (const uint8_t *)row + c->offset;
    uint8_t count = *((const uint8_t *)row + c->count);
    char text[LIST_TEXT_MAX];

    if (c->type == COLUMN_IDS)
        ids_print(list, count, text);
    else if (c->type == COLUMN_CLAIMS)
        claims_print(list, count, text);
    else
        stale_print(list, count, text);
    int rc = sqlite3_bind_text(st, at, text, -1, SQLITE_TRANSIENT);
    check(rc == SQLITE_OK);
}

void db_bind_row(struct meta_state *s, sqlite3_stmt *st, enum meta_table table, const void *row)
{
    const struct table *t = &meta_tables[table];
    const uint32_t columns = table_columns(t, s->cluster.feature_level);

    for (uint32_t i = 0; i < columns; i++) {
        const struct column *c = &t->columns[i];
        const void *member = (const uint8_t *)row + c->offset;
        int at = (int)i + 1;

        switch (c->type) {
        case COLUMN_INTEGER:
            db_bind_u64(st, at, column_integer(c, row));
            break;
        case COLUMN_BOOL:
            db_bind_u64(st, at, *(const bool *)member);
            break;
        case COLUMN_TEXT:
            db_bind_text(st, at, member);
            break;
        case COLUMN_BYTES:
            db_bind_blob(st, at, member, c->size);
            break;
        case COLUMN_IDS:
        case COLUMN_STALE:
        case COLUMN_CLAIMS:
            bind_list(st, at, c, row);
            break;
        }
    }
}

static void read_column(sqlite3_stmt *st, int at, const struct column *c, void *row)
{
    void *member = (uint8_t *)row + c->offset;
    uint8_t *count = (uint8_t *)row + c->count;

    switch (c->type) {
    case COLUMN_INTEGER:
        column_set_integer(c, row, db_u64(st, at));
        break;
    case COLUMN_BOOL:
        *(bool *)member = db_u64(st, at) != 0;
        break;
    case COLUMN_TEXT:
        db_text(st, at, member, c->size);
        break;
    case COLUMN_BYTES:
        db_bin(st, at, member, c->size);
        break;
    case COLUMN_IDS:
        *count = ids_scan((const char *)sqlite3_column_text(st, at), member, c->size);
        break;
    case COLUMN_STALE:
        *count = stale_scan((const char *)sqlite3_column_text(st, at), member, c->size);
        break;
    case COLUMN_CLAIMS:
        *count = claims_scan((const char *)sqlite3_column_text(st, at), member);
        break;
    }
}

/* Columns that the database does not have yet are 0. */
void db_read_row(sqlite3_stmt *st, enum meta_table table, void *row, size_t row_size)
{
    memset(row, 0, row_size);
    for (int at = 0; at < sqlite3_column_count(st); at++)
        read_column(st, at, &meta_tables[table].columns[at], row);
}

bool db_take_row(sqlite3_stmt *st, enum meta_table table, void *row, size_t row_size)
{
    bool found = db_step(st);

    if (found)
        db_read_row(st, table, row, row_size);
    else
        memset(row, 0, row_size);
    db_finish(st);
    return found;
}
