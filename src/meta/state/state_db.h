/*
 * The SQLite database that holds the cluster state: the queries that the state machine runs on it.
 * Its schema comes from the tables in meta/state/tables.h.
 *
 * A query fails only through a bug or a lack of memory. The process must not continue after either,
 * so an assertion ends it. A statement is prepared at its first use, and then kept.
 */

#ifndef META_STATE_STATE_DB_H
#define META_STATE_STATE_DB_H

#include "meta/state/state_internal.h"
#include "meta/state/tables.h"

/* Those of single tables that every table has come after the others, a table's at its number. */
enum state_query {
    Q_BEGIN,
    Q_COMMIT,
    Q_CLUSTER_GET,
    Q_CLUSTER_PUT,
    Q_NODE_BY_NAME,
    Q_NODE_NEW_BY_JOIN,
    Q_OSD_BY_UUID,
    Q_POOL_BY_NAME,
    Q_PG_UPDATE,
    Q_PG_OF_PRIMARY,
    Q_PG_IDS,
    Q_IMAGE_OF_POOL,
    Q_IMAGE_IN_POOL,
    Q_NODE_BY_JOIN,
    Q_PG_PRIMARIES,
    Q_IMAGE_BY_NAME,
    Q_IMAGE_BY_FIRST_ID,
    Q_IMAGE_MOVING,
    Q_ATTACHMENT_BETWEEN,
    Q_ATTACHMENT_SERVED,
    Q_SESSION_BETWEEN,
    Q_SESSION_LAST,
    Q_SESSION_OF_CLIENT,
    Q_SESSION_BY_SERIAL,
    Q_RULE_BETWEEN,
    Q_RULE_COUNT,
    Q_RULE_LAST,
    Q_RULE_BY_WHO,
    Q_RULE_OF_NODE,
    Q_WRITER_BETWEEN,
    Q_WRITER_BY_NAME,
    Q_WRITER_OF_HOST,
    Q_WRITER_ORPHANS,
    Q_NOTE_OF_HOLDER,
    Q_VOLUME_BY_NAME,
    Q_VOLUME_OF_BUCKETS,
    Q_EXPORT_FIND,
    Q_EXPORT_OF_VOLUME,
    Q_S3_KEY_BY_ACCESS,
    Q_S3_KEY_OF_USER,
    Q_S3_USER_BY_NAME,
    Q_CLIENT_BY_JOIN,
    Q_CLIENT_BEFORE,
    Q_CLIENT_OLDEST,
    Q_REQUEST_GET,
    Q_REQUEST_PUT,
    Q_REQUEST_SET_REASON,
    Q_REQUEST_PRUNE,
    Q_REQUEST_ALL,
    Q_CHANGE_PUT,
    Q_CHANGE_PRUNE,
    Q_CHANGE_ALL,
    Q_KEYS_ALL,
    Q_SETTING_BY_NAME,
    Q_SETTING_ENDED,
    Q_SETTING_LIKE,
    Q_SETTING_LAST,
    Q_SETTING_BETWEEN,
    Q_EVENT_OPEN,
    Q_EVENT_LAST,
    Q_EVENT_OLD,
    Q_LAYER_OF,
    Q_LAYER_ON,
    Q_SNAPSHOT_BY_NAME,
    Q_SNAPSHOT_BY_LAYER,
    Q_SNAPSHOT_OF_LAYER,
    Q_SNAPSHOT_OF_IMAGE,
    Q_SNAPSHOT_LIST,
    Q_SNAPSHOT_LIST_ALL,
    Q_SNAPSHOT_LIKE,
    Q_IMAGE_LIKE,
    Q_IMAGE_PENDING,
    Q_TRASH_OLDEST,
    Q_TRASH_VISIBLE,
    Q_HOST_BY_KEY,
    Q_HOST_BY_NAME,
    Q_NODES_WITHOUT_KEY,
    Q_ATTACHMENT_OF_HOST,
    Q_CLIENT_OF_HOST,
    Q_SESSION_OF_HOST,
    Q_SESSION_CLIENTS_OF_HOST,
    Q_OF_TABLES,
};

enum state_table_query { Q_GET, Q_PUT, Q_DELETE, Q_COUNT, Q_ALL, Q_KEYS_BETWEEN, Q_EACH_TABLE };

static_assert(Q_OF_TABLES + Q_EACH_TABLE * (META_TABLE_LAST + 1) <= STATE_QUERIES_MAX,
              "room for the prepared queries");

sqlite3_stmt *db_query(struct meta_state *s, enum state_query q);
sqlite3_stmt *db_table_query(struct meta_state *s, enum state_table_query q, enum meta_table table);

void db_bind_u64(sqlite3_stmt *st, int column, uint64_t value);
void db_bind_text(sqlite3_stmt *st, int column, const char *text);
void db_bind_blob(sqlite3_stmt *st, int column, const void *data, size_t len);

bool db_step(sqlite3_stmt *st);   /* is there a (further) row? */
void db_finish(sqlite3_stmt *st); /* before bound memory goes */
void db_run(sqlite3_stmt *st);    /* one that yields no row */

uint64_t db_u64(sqlite3_stmt *st, int column);
uint32_t db_u32(sqlite3_stmt *st, int column);
void db_text(sqlite3_stmt *st, int column, char *dst, size_t dst_size);
void db_bin(sqlite3_stmt *st, int column, void *dst, size_t len);

/* A query that yields one number. */
uint32_t db_count(sqlite3_stmt *st);
/* The first column of all rows; free() it. */
uint64_t *db_ids(sqlite3_stmt *st, uint32_t *count);

/*
 * Rows of the tables, whole: `row` is the struct that the table's columns name. Q_PUT and
 * Q_PG_UPDATE take all columns in their order.
 */
void db_bind_row(struct meta_state *s, sqlite3_stmt *st, enum meta_table table, const void *row);
void db_read_row(sqlite3_stmt *st, enum meta_table table, void *row, size_t row_size);
/* The first row, if there is one, and the statement's end. */
bool db_take_row(sqlite3_stmt *st, enum meta_table table, void *row, size_t row_size);

#endif /* META_STATE_STATE_DB_H */
