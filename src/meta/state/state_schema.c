/*
 * Creates, upgrades and checks the schema of the state's database. The schema is made from the
 * tables in meta/state/tables.h, and depends on the feature level alone: replicas at one level have
 * the same schema, whichever release created it.
 *
 * A column or table of a later level comes after the others, as ALTER TABLE writes it. Every
 * replica adds it when it applies the entry that raises the level.
 */

#include "meta/state/state_db.h"

#include <errno.h>
#include <stdio.h>

#include "base/check.h"
#include "base/mutant.h"
#include "meta/level_replay.h"

enum { DEFINITION_MAX = 1024 };

#define REQUEST_COLUMNS                                                      \
    "n INTEGER PRIMARY KEY, id BLOB NOT NULL UNIQUE, code INTEGER NOT NULL," \
    " revision INTEGER NOT NULL, result INTEGER NOT NULL, message TEXT NOT NULL"
#define REQUEST_REASON "reason TEXT NOT NULL DEFAULT ''" /* from META_LEVEL_REASONS */

static const char request_table[] = "CREATE TABLE request(" REQUEST_COLUMNS ")";

/* In the order in which they are made: a statement as it is, or a table's. An index comes with its
 * table; those that name none are of the first level. */
static const struct definition {
    const char *sql;
    enum meta_table table;
} definitions[] = {
    {"CREATE TABLE cluster(id INTEGER PRIMARY KEY, uuid BLOB NOT NULL, replicas INTEGER NOT NULL,"
     " feature_level INTEGER NOT NULL, revision INTEGER NOT NULL, applied_index INTEGER NOT NULL,"
     " entries INTEGER NOT NULL, node_last INTEGER NOT NULL, osd_last INTEGER NOT NULL,"
     " pool_last INTEGER NOT NULL, image_last INTEGER NOT NULL, client_last INTEGER NOT NULL,"
     " volume_last INTEGER NOT NULL, export_last INTEGER NOT NULL, s3_key_last INTEGER NOT NULL,"
     " request_last INTEGER NOT NULL, change_last INTEGER NOT NULL, change_floor INTEGER NOT NULL)",
     0},
    {NULL, META_TABLE_NODE},
    {NULL, META_TABLE_OSD},
    {NULL, META_TABLE_POOL},
    {NULL, META_TABLE_PG},
    {"CREATE INDEX pg_prim ON pg(prim)", 0},
    {NULL, META_TABLE_IMAGE},
    {NULL, META_TABLE_VOLUME},
    {NULL, META_TABLE_EXPORT},
    {NULL, META_TABLE_S3_KEY},
    {NULL, META_TABLE_CLIENT},
    {"CREATE INDEX client_node ON client(node)", 0},
    {"CREATE INDEX client_join ON client(join_id)", 0},
    {request_table, 0},
    {"CREATE TABLE change(n INTEGER PRIMARY KEY, revision INTEGER NOT NULL, tbl INTEGER NOT NULL,"
     " key INTEGER NOT NULL)",
     0},
    {"CREATE INDEX change_revision ON change(revision)", 0},
    {NULL, META_TABLE_SETTING},
    {NULL, META_TABLE_EVENT},
    {NULL, META_TABLE_LAYER},
    {NULL, META_TABLE_SNAPSHOT},
    {NULL, META_TABLE_TRASH},
    {NULL, META_TABLE_NOTE},
    {"CREATE INDEX layer_parent ON layer(root, parent)", META_TABLE_LAYER},
    {"CREATE INDEX snapshot_layer ON snapshot(layer)", META_TABLE_SNAPSHOT},
    {"CREATE INDEX snapshot_image ON snapshot(image)", META_TABLE_SNAPSHOT},
    {NULL, META_TABLE_ATTACHMENT},
    {NULL, META_TABLE_SESSION},
    {"CREATE INDEX session_client ON session(client, serial)", META_TABLE_SESSION},
    {NULL, META_TABLE_BACKUP_TARGET},
    {NULL, META_TABLE_BACKUP_JOB},
    {NULL, META_TABLE_BACKUP_POINT},
    {NULL, META_TABLE_HOST},
    {NULL, META_TABLE_BACKUP_TRIAL},
    {NULL, META_TABLE_BACKUP_ORIGIN},
    {NULL, META_TABLE_WRITER},
    {"CREATE INDEX writer_name ON writer(name)", META_TABLE_WRITER},
    {NULL, META_TABLE_S3_USER},
    {NULL, META_TABLE_MASTER_KEY},
    {NULL, META_TABLE_RULE},
    {"CREATE INDEX rule_who ON rule(node, uid, name, ip, bits, kind)", META_TABLE_RULE},
    {NULL, META_TABLE_DOUBT},
    {NULL, META_TABLE_INDEX_LOSS},
    {NULL, META_TABLE_MISSED},
    {NULL, META_TABLE_ACCEPTANCE},
};

static const char *sql_type(const struct column *c)
{
    switch (c->type) {
    case COLUMN_INTEGER:
    case COLUMN_BOOL:
        return "INTEGER";
    case COLUMN_TEXT:
    case COLUMN_IDS:
    case COLUMN_STALE:
    case COLUMN_CLAIMS:
        return "TEXT";
    case COLUMN_BYTES:
        return "BLOB";
    }
    never("no type of column");
}

static const char *sql_default(const struct column *c)
{
    if (c->type == COLUMN_BYTES)
        return " DEFAULT x'00000000000000000000000000000000'";
    return strcmp(sql_type(c), "TEXT") == 0 ? " DEFAULT ''" : " DEFAULT 0";
}

/* "pen INTEGER NOT NULL DEFAULT 0" */
static void say_column(const struct column *c, char *dst, size_t size)
{
    bool is_later = column_level(c) > META_LEVEL_FIRST;

    check(!is_later || !c->is_unique);
    snprintf(dst, size, "%s %s NOT NULL%s%s", c->name, sql_type(c), c->is_unique ? " UNIQUE" : "",
             is_later ? sql_default(c) : "");
}

static void say_table(const struct table *t, uint32_t level, char dst[DEFINITION_MAX])
{
    char column[128];
    int len = snprintf(dst, DEFINITION_MAX, "CREATE TABLE %s(id INTEGER PRIMARY KEY", t->name);

    for (uint32_t i = 1; i < table_columns(t, level); i++) {
        say_column(&t->columns[i], column, sizeof(column));
        len += snprintf(dst + len, DEFINITION_MAX - (size_t)len, ", %s", column);
    }
    len += snprintf(dst + len, DEFINITION_MAX - (size_t)len, "%s)",
                    t->constraint != NULL ? t->constraint : "");
    check(len < DEFINITION_MAX);
}

static bool has_definition(const struct definition *d, uint32_t level)
{
    return d->table == 0 || table_columns(&meta_tables[d->table], level) > 0;
}

static const char *say_definition(const struct definition *d, uint32_t level,
                                  char buf[DEFINITION_MAX])
{
    if (d->sql == request_table && level >= META_LEVEL_REASONS)
        return "CREATE TABLE request(" REQUEST_COLUMNS ", " REQUEST_REASON ")";
    if (d->sql != NULL)
        return d->sql;
    say_table(&meta_tables[d->table], level, buf);
    return buf;
}

static bool schema_run(struct meta_state *s, const char *sql)
{
    return sqlite3_exec(s->db, sql, NULL, NULL, NULL) == SQLITE_OK;
}

int state_schema_create(struct meta_state *s)
{
    uint32_t level = MUTANT(columns_too_soon) ? s->env.level : s->cluster.feature_level;
    char buf[DEFINITION_MAX];

    for (size_t i = 0; i < COUNT_OF(definitions); i++) {
        if (has_definition(&definitions[i], level) &&
            !schema_run(s, say_definition(&definitions[i], level, buf)))
            return -ENOMEM;
    }
    return 0;
}

static void add_columns(struct meta_state *s, const struct table *t, uint32_t level)
{
    char column[128], sql[256];

    for (uint32_t i = table_columns(t, s->cluster.feature_level); i < table_columns(t, level);
         i++) {
        say_column(&t->columns[i], column, sizeof(column));
        snprintf(sql, sizeof(sql), "ALTER TABLE %s ADD COLUMN %s", t->name, column);
        bool is_done = schema_run(s, sql);
        check(is_done);
    }
}

void state_schema_raise(struct meta_state *s, uint32_t level)
{
    char buf[DEFINITION_MAX];

    state_queries_close(s); /* those that name all columns, or all tables */
    for (size_t i = 0; i < COUNT_OF(definitions); i++) {
        const struct definition *d = &definitions[i];
        if (has_definition(d, s->cluster.feature_level)) {
            if (d->sql == NULL)
                add_columns(s, &meta_tables[d->table], level);
        } else if (has_definition(d, level)) {
            bool is_done = schema_run(s, say_definition(d, level, buf));
            check(is_done);
        }
    }
    if (s->cluster.feature_level < META_LEVEL_REASONS && level >= META_LEVEL_REASONS) {
        bool is_done = schema_run(s, "ALTER TABLE request ADD COLUMN " REQUEST_REASON);
        check(is_done);
    }
    s->cluster.feature_level = level;
}

/* 0: it cannot be read. A database without a row is one of a cluster that has not begun. */
static uint32_t schema_level(struct meta_state *s)
{
    sqlite3_stmt *st;
    uint32_t level = 0;

    if (sqlite3_prepare_v2(s->db, "SELECT feature_level FROM cluster", -1, &st, NULL) != SQLITE_OK)
        return 0;
    int rc = sqlite3_step(st);
    if (rc == SQLITE_DONE)
        level = META_LEVEL_FIRST;
    else if (rc == SQLITE_ROW && sqlite3_column_int64(st, 0) <= UINT32_MAX)
        level = (uint32_t)sqlite3_column_int64(st, 0);
    sqlite3_finalize(st);
    return level;
}

/* The definitions in the database are those above: nothing more, nothing less. Tables of later
 * levels are the last ones. */
static bool schema_is_ours(struct meta_state *s, uint32_t level)
{
    char buf[DEFINITION_MAX];
    sqlite3_stmt *st;
    size_t count = 0, all = 0;
    int rc;

    while (all < COUNT_OF(definitions) && has_definition(&definitions[all], level))
        all++;

    if (sqlite3_prepare_v2(s->db,
                           "SELECT sql FROM sqlite_schema WHERE sql IS NOT NULL ORDER BY rowid", -1,
                           &st, NULL) != SQLITE_OK)
        return false;
    while ((rc = sqlite3_step(st)) == SQLITE_ROW && count < all) {
        const char *sql = (const char *)sqlite3_column_text(st, 0);
        if (sql == NULL || strcmp(sql, say_definition(&definitions[count], level, buf)) != 0)
            break;
        count++;
    }
    sqlite3_finalize(st);
    return rc == SQLITE_DONE && count == all;
}

int state_schema_check(struct meta_state *s, uint32_t level_max)
{
    uint32_t level = schema_level(s);

    if (level > level_max)
        return -ENOTSUP;
    return level != 0 && schema_is_ours(s, level) ? 0 : -EINVAL;
}
