#include "volume/salvage/tree.h"

#include "base/check.h"
#include "base/crc32c.h"
#include "base/prng.h"
#include "base/text.h"
#include "volume/query.h"

/* Indexes that repeat what a lost row had. */
static const struct {
    const char *index, *insert;
} spares[] = {
    {"entry_cookie", "INSERT INTO spare_entry VALUES (?1, ?2, ?3, ?4)"},
    {"sqlite_autoindex_bucket_1", "INSERT INTO spare_bucket VALUES (?1, ?2)"},
};

static const char trees_query[] =
    "SELECT 'old_schema', 'old_schema', 1, 0, '', 0 AS position UNION ALL"
    " SELECT name, tbl_name, rootpage, type = 'index',"
    "  iif(instr(sql, ' WHERE '), substr(sql, instr(sql, ' WHERE ')), ''), rowid"
    " FROM main.sqlite_schema WHERE rootpage > 0 ORDER BY position";

/* SQLite lists the columns of an index, or of a table without rowids, in the order of its records. */
static const char columns_query[] =
    "SELECT ifnull(c.name, 'rowid'), ifnull(c.type, 'INTEGER'), ifnull(c.\"notnull\", 1),"
    "  c.dflt_value, 0, 0, seqno"
    " FROM pragma_index_xinfo(?1) x LEFT JOIN pragma_table_info(?2) c USING (cid)"
    " UNION ALL SELECT name, type, \"notnull\", dflt_value, pk, 1, cid FROM pragma_table_info(?2)"
    " WHERE NOT EXISTS (SELECT 1 FROM pragma_index_xinfo(?1)) ORDER BY 7";

static const char *text_of(sqlite3_stmt *st, int i)
{
    return (const char *)sqlite3_column_text(st, i);
}

/* From a row of columns_query. It also extends the lists of names and values for an INSERT. */
static void column_add(struct tree *t, sqlite3_stmt *st, sqlite3_str *names, sqlite3_str *values)
{
    const char *comma = t->columns_count > 0 ? ", " : "", *fallback = text_of(st, 3);
    const bool is_required = query_column(st, 2) != 0;

    check(t->columns_count < RECORD_VALUES_MAX);
    t->columns[t->columns_count++] =
        (struct column){.type = strcmp(text_of(st, 1), "INTEGER") == 0 ? VALUE_INTEGER
                                : strcmp(text_of(st, 1), "TEXT") == 0  ? VALUE_TEXT
                                                                       : VALUE_BLOB,
                        .may_be_null = !is_required,
                        .is_rowid = query_column(st, 4) != 0};
    t->has_rowids = query_column(st, 5) != 0;
    if (is_required && fallback == NULL)
        t->columns_min = t->columns_count;
    sqlite3_str_appendf(names, "%s\"%w\"", comma, text_of(st, 0));
    sqlite3_str_appendf(values, "%sifnull(?%u, %s)", comma, t->columns_count,
                        fallback != NULL ? fallback : "NULL");
}

static int tree_prepare(struct tree *t, sqlite3_stmt *row, const char *names, const char *values)
{
    sqlite3 *db = sqlite3_db_handle(row);
    char *sql = t->is_index ? sqlite3_mprintf("SELECT %s FROM \"%w\"%s", names, text_of(row, 1),
                                              text_of(row, 4))
                            : sqlite3_mprintf("INSERT OR IGNORE INTO \"%w\" (%s) VALUES (%s)",
                                              t->name, names, values);
    int rc = sqlite3_prepare_v2(db, sql, -1, t->is_index ? &t->select : &t->insert, NULL);

    sqlite3_free(sql);
    for (size_t i = 0; i < COUNT_OF(spares) && rc == 0; i++) {
        if (strcmp(t->name, spares[i].index) == 0)
            rc = sqlite3_prepare_v2(db, spares[i].insert, -1, &t->insert, NULL);
    }
    return rc;
}

/* From a row of trees_query. */
static int tree_open(struct tree *t, sqlite3_stmt *row, sqlite3_stmt *columns)
{
    sqlite3_str *names = sqlite3_str_new(NULL), *values = sqlite3_str_new(NULL);
    bool found;
    int rc;

    *t = (struct tree){.usual_root = (uint32_t)query_column(row, 2),
                       .is_index = query_column(row, 3) != 0};
    str_copy(t->name, sizeof(t->name), text_of(row, 0));
    sqlite3_bind_text(columns, 1, t->name, -1, SQLITE_STATIC);
    sqlite3_bind_text(columns, 2, text_of(row, 1), -1, SQLITE_STATIC);
    while ((rc = query_row(columns, &found)) == 0 && found)
        column_add(t, columns, names, values);
    if (rc == 0)
        rc = tree_prepare(t, row, sqlite3_str_value(names), sqlite3_str_value(values));
    sqlite3_free(sqlite3_str_finish(names));
    sqlite3_free(sqlite3_str_finish(values));
    return rc;
}

int salvage_trees_open(struct trees *t, sqlite3 *scratch)
{
    sqlite3_stmt *st[2] = {NULL, NULL};
    bool found;
    int rc = queries_prepare(scratch, (const char *const[]){trees_query, columns_query}, 2, st);

    t->count = 0;
    while (rc == 0 && (rc = query_row(st[0], &found)) == 0 && found) {
        check(t->count < TREES_MAX);
        rc = tree_open(&t->all[t->count++], st[0], st[1]);
    }
    queries_finalize(st, 2);
    return rc;
}

void salvage_trees_close(struct trees *t)
{
    for (struct tree *tree = t->all; tree < t->all + t->count; tree++) {
        sqlite3_finalize(tree->insert);
        sqlite3_finalize(tree->select);
    }
}

/* ---- Records ---- */

bool salvage_tree_fits(const struct tree *t, const struct record *r)
{
    if (r->count < t->columns_min || r->count > t->columns_count)
        return false;
    for (uint32_t i = 0; i < r->count; i++) {
        const struct column *c = &t->columns[i];
        const enum value_type type = r->values[i].type;
        if (type == VALUE_NULL ? !c->may_be_null : c->is_rowid || type != c->type)
            return false;
    }
    return true;
}

int salvage_tree_bind(sqlite3_stmt *st, int index, const struct value *v)
{
    if (v->type == VALUE_NULL)
        return sqlite3_bind_null(st, index);
    if (v->type == VALUE_INTEGER)
        return sqlite3_bind_int64(st, index, v->integer);
    if (v->type == VALUE_TEXT)
        return sqlite3_bind_text(st, index, v->bytes.base, (int)v->bytes.len, SQLITE_STATIC);
    return query_bind_bytes(st, index, v->bytes);
}

/* The sum of these over an index does not depend on the order of its records. */
static uint64_t digest_of(const struct record *r)
{
    uint64_t digest = 1;

    for (const struct value *v = r->values; v < r->values + r->count; v++)
        digest = mix64(digest + (v->bytes.len > 0 ? crc32c(0, v->bytes.base, v->bytes.len)
                                                  : (uint64_t)v->integer));
    return digest;
}

int salvage_tree_add(struct tree *t, struct record *r, int64_t rowid, bool *is_new)
{
    int rc = 0;

    *is_new = true;
    t->records++;
    if (t->is_index)
        t->digest += digest_of(r);
    if (t->insert == NULL)
        return 0;
    sqlite3_clear_bindings(t->insert);
    for (uint32_t i = 0; i < r->count && rc == 0; i++) {
        if (t->columns[i].is_rowid)
            r->values[i] = (struct value){.type = VALUE_INTEGER, .integer = rowid};
        rc = salvage_tree_bind(t->insert, (int)i + 1, &r->values[i]);
    }
    if (rc == 0)
        rc = query_run(t->insert);
    *is_new = sqlite3_changes(sqlite3_db_handle(t->insert)) > 0;
    return rc;
}

int salvage_tree_matches_table(struct tree *t, bool *out)
{
    struct record r = {.count = t->columns_count};
    uint64_t digest = 0;
    bool found;
    int rc;

    while ((rc = query_row(t->select, &found)) == 0 && found) {
        for (int i = 0; i < (int)r.count; i++)
            r.values[i] = t->columns[i].type == VALUE_INTEGER
                              ? (struct value){.integer = sqlite3_column_int64(t->select, i)}
                              : (struct value){.bytes = query_column_bytes(t->select, i)};
        digest += digest_of(&r);
    }
    *out = digest == t->digest;
    return rc;
}
