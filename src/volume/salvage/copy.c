#include "volume/salvage/copy.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/check.h"
#include "base/pool.h"
#include "volume/query.h"
#include "volume/salvage/tree.h"

enum {
    DEPTH_MAX = 20, /* as in SQLite */
    KEY_COLUMNS = 3,
    KEY_BYTES_MAX = 1024,
    TRUNK_HEADER = 8,
    TRUNK_LEAVES_MAX = (PAGE_BYTES - TRUNK_HEADER) / 4,
};

static const char tables[] =
    "CREATE TEMP TABLE old_schema (type TEXT NOT NULL, name TEXT NOT NULL, tbl_name TEXT NOT NULL,"
    " rootpage INTEGER NOT NULL, sql TEXT);"
    "CREATE TEMP TABLE claimed (page INTEGER PRIMARY KEY);"
    "CREATE TEMP TABLE child (page INTEGER PRIMARY KEY);"
    "CREATE TEMP TABLE gap (tree, a, b, c);"
    "CREATE TEMP TABLE spare_entry (folder, cookie, file, name);"
    "CREATE TEMP TABLE spare_bucket (name, number);";

enum query { CLAIM, IS_CLAIMED, CHILD_ADD, IS_CHILD, GAP_ADD, ROOT_OF, QUERIES };

static const char *const queries[QUERIES] = {
    [CLAIM] = "INSERT OR IGNORE INTO claimed VALUES (?1)",
    [IS_CLAIMED] = "SELECT 1 FROM claimed WHERE page = ?1",
    [CHILD_ADD] = "INSERT OR IGNORE INTO child VALUES (?1)",
    [IS_CHILD] = "SELECT 1 FROM child WHERE page = ?1",
    [GAP_ADD] = "INSERT INTO gap VALUES (?1, ?2, ?3, ?4)",
    [ROOT_OF] = "SELECT rootpage FROM old_schema WHERE name = ?1",
};

/* After the first error, no page is readable, so every walk ends soon. */
struct copy {
    const struct source *source;
    sqlite3 *scratch;
    sqlite3_stmt *queries[QUERIES];
    struct trees trees;
    int error;
    bool is_damaged;

    /* Of the current walk. */
    bool is_orphan, has_rowid_last;
    int64_t rowid_last;
    struct value last[KEY_COLUMNS];
    uint8_t last_bytes[KEY_COLUMNS][KEY_BYTES_MAX];
    uint8_t payload[RECORD_BYTES_MAX];
};

static void copy_note(struct copy *c, int result)
{
    if (c->error == 0)
        c->error = result;
}

/* Whether the query yields a row. */
static bool ask(struct copy *c, enum query query, uint32_t page)
{
    sqlite3_stmt *st = query_bind(c->queries[query], 1, &(int64_t){page});
    bool found;

    copy_note(c, query_row(st, &found));
    sqlite3_reset(st);
    return found;
}

/* A page is used once, so no walk goes in circles. */
static bool read_unclaimed(struct copy *c, uint32_t number, uint8_t bytes[PAGE_BYTES])
{
    if (c->error != 0 || ask(c, IS_CLAIMED, number))
        return false;
    const int result = salvage_source_read(c->source, number, bytes);
    if (result != -ENODATA)
        copy_note(c, result);
    return result == 0;
}

/* ---- Rows ---- */

/* What an orphan lacks before its first row lies in the gap after some other row. */
static void gap_add(struct copy *c, struct tree *t)
{
    sqlite3_stmt *st = c->queries[GAP_ADD];

    c->is_damaged = t->has_gap = true;
    if (c->is_orphan && c->last[0].type == VALUE_NULL)
        return;
    copy_note(c, sqlite3_bind_text(st, 1, t->name, -1, SQLITE_STATIC));
    for (int i = 0; i < KEY_COLUMNS; i++)
        copy_note(c, salvage_tree_bind(st, i + 2, &c->last[i]));
    copy_note(c, query_run(st));
}

static void last_set(struct copy *c, const struct record *r)
{
    for (uint32_t i = 0; i < KEY_COLUMNS && i < r->count; i++) {
        const size_t len = MIN(r->values[i].bytes.len, KEY_BYTES_MAX);
        if (len > 0)
            memcpy(c->last_bytes[i], r->values[i].bytes.base, len);
        c->last[i] = r->values[i];
        c->last[i].bytes = (struct slice){c->last_bytes[i], len};
    }
}

static bool payload_read(struct copy *c, const struct cell *cell)
{
    uint8_t bytes[PAGE_BYTES];
    uint32_t next = cell->overflow;

    memcpy(c->payload, cell->local.base, cell->local.len);
    for (size_t at = cell->local.len; at < cell->payload_len; at += PAGE_OVERFLOW_BYTES) {
        if (!read_unclaimed(c, next, bytes))
            return false;
        ask(c, CLAIM, next);
        memcpy(c->payload + at, bytes + 4, MIN(cell->payload_len - at, PAGE_OVERFLOW_BYTES));
        next = page_u32(bytes);
    }
    return next == 0;
}

static void cell_copy(struct copy *c, struct tree *t, const struct cell *cell)
{
    struct record r;
    bool is_copied = false;

    if (payload_read(c, cell) &&
        salvage_record_parse((struct slice){c->payload, cell->payload_len}, &r) &&
        salvage_tree_fits(t, &r))
        copy_note(c, salvage_tree_add(t, &r, cell->rowid, &is_copied));
    if (is_copied)
        last_set(c, &r);
    else
        gap_add(c, t);
}

/* ---- Trees ---- */

static bool page_has_records(const struct page *p)
{
    return p->cells_count > 0 && (p->is_leaf || !p->has_rowids);
}

/* By the types of its first record, which lie before any overflow. */
static bool page_fits(struct copy *c, const struct tree *t, const struct page *p)
{
    struct record r;

    if (p->has_rowids != t->has_rowids || !page_has_records(p))
        return p->has_rowids == t->has_rowids;
    const struct cell cell = salvage_page_cell(p, 0);
    memcpy(c->payload, cell.local.base, cell.local.len);
    return salvage_record_parse((struct slice){c->payload, cell.payload_len}, &r) &&
           salvage_tree_fits(t, &r);
}

/* SQLite would not find a row that is out of order. An interior cell may repeat the rowid before it. */
static void rowid_check(struct copy *c, int64_t rowid, bool is_leaf)
{
    if (c->has_rowid_last && (is_leaf ? rowid <= c->rowid_last : rowid < c->rowid_last))
        c->is_damaged = true;
    c->has_rowid_last = true;
    c->rowid_last = rowid;
}

static void walk(struct copy *c, struct tree *t, uint32_t number, uint32_t depth)
{
    uint8_t bytes[PAGE_BYTES];
    struct page p;

    if (depth == DEPTH_MAX || !read_unclaimed(c, number, bytes) ||
        !salvage_page_parse(bytes, number, &p) || (depth > 0 && p.cells_count == 0) ||
        !page_fits(c, t, &p)) {
        gap_add(c, t);
        return;
    }
    ask(c, CLAIM, number);
    for (uint32_t i = 0; i < p.cells_count; i++) {
        const struct cell cell = salvage_page_cell(&p, i);
        if (!p.is_leaf)
            walk(c, t, cell.child, depth + 1);
        if (p.has_rowids)
            rowid_check(c, cell.rowid, p.is_leaf);
        if (page_has_records(&p))
            cell_copy(c, t, &cell);
    }
    if (!p.is_leaf)
        walk(c, t, p.last_child, depth + 1);
}

static void walk_from(struct copy *c, struct tree *t, uint32_t number, bool is_orphan)
{
    memset(c->last, 0, sizeof(c->last));
    c->is_orphan = is_orphan;
    c->has_rowid_last = false;
    walk(c, t, number, 0);
    if (is_orphan)
        gap_add(c, t);
}

/* A table that the old database lacks keeps the rows that a new one starts with. */
static void tree_copy(struct copy *c, struct tree *t, uint32_t root)
{
    char sql[32 + TREE_NAME_MAX];

    sqlite3_snprintf(sizeof(sql), sql, "DELETE FROM %s", t->name);
    if (!t->is_index)
        copy_note(c, sqlite3_exec(c->scratch, sql, NULL, NULL, NULL));
    walk_from(c, t, root, false);
}

/* ---- Orphans: pages below a lost one ---- */

/* The only tree that it fits, of those with a gap, or else of those whose root was guessed. */
static struct tree *orphan_tree(struct copy *c, const struct page *p)
{
    struct tree *found[2] = {NULL, NULL};
    uint32_t count[2] = {0, 0};

    for (struct tree *t = c->trees.all; t < c->trees.all + c->trees.count; t++) {
        if ((t->has_gap || t->is_guessed) && page_fits(c, t, p)) {
            found[!t->has_gap] = t;
            count[!t->has_gap]++;
        }
    }
    const int rank = count[0] == 0;
    return count[rank] == 1 ? found[rank] : NULL;
}

static void children_note(struct copy *c, const struct page *p)
{
    if (p->is_leaf)
        return;
    for (uint32_t i = 0; i < p->cells_count; i++)
        ask(c, CHILD_ADD, salvage_page_cell(p, i).child);
    ask(c, CHILD_ADD, p->last_child);
}

/* Subtrees are walked from their tops, so that no gaps are noted within them. */
static void orphans_adopt(struct copy *c)
{
    enum { NOTE_CHILDREN, TOPS, REST, PASSES };
    uint8_t bytes[PAGE_BYTES];

    copy_note(c, sqlite3_exec(c->scratch, "DELETE FROM child", NULL, NULL, NULL));
    for (int pass = NOTE_CHILDREN; pass < PASSES; pass++) {
        for (uint32_t number = 1; number <= c->source->pages && c->error == 0; number++) {
            struct page p;
            if ((pass != NOTE_CHILDREN && ask(c, IS_CHILD, number) != (pass == REST)) ||
                !read_unclaimed(c, number, bytes) || !salvage_page_parse(bytes, number, &p) ||
                !page_has_records(&p))
                continue;
            struct tree *t = orphan_tree(c, &p);
            if (t != NULL && pass == NOTE_CHILDREN)
                children_note(c, &p);
            else if (t != NULL)
                walk_from(c, t, number, true);
        }
    }
}

/* Free pages are zeroed, but would be no orphans even if they were not. */
static void free_pages_claim(struct copy *c)
{
    uint8_t bytes[PAGE_BYTES];
    uint32_t trunk = c->source->free_trunk;
    uint64_t count = 0;

    while (trunk != 0 && read_unclaimed(c, trunk, bytes) &&
           page_u32(bytes + 4) <= TRUNK_LEAVES_MAX) {
        ask(c, CLAIM, trunk);
        count++;
        for (size_t i = 0; i < page_u32(bytes + 4); i++) {
            const uint32_t leaf = page_u32(bytes + TRUNK_HEADER + 4 * i);
            count += leaf > 1 && leaf <= c->source->pages && !ask(c, IS_CLAIMED, leaf);
            ask(c, CLAIM, leaf);
        }
        trunk = page_u32(bytes);
    }
    c->is_damaged = c->is_damaged || trunk != 0 || count != c->source->free_count;
}

/* ---- The whole ---- */

static void roots_find(struct copy *c)
{
    struct tree *schema = c->trees.all;
    sqlite3_stmt *st = c->queries[ROOT_OF];

    tree_copy(c, schema, 1);
    if (schema->has_gap)
        orphans_adopt(c);
    for (struct tree *t = schema + 1; t < schema + c->trees.count; t++) {
        bool found = false;
        copy_note(c, sqlite3_bind_text(st, 1, t->name, -1, SQLITE_STATIC));
        copy_note(c, query_row(st, &found));
        t->root = found ? (uint32_t)query_column(st, 0) : 0;
        sqlite3_reset(st);
    }
}

/* An earlier release lacks some tables, but has none that we do not know. */
static bool schema_is_complete(const struct copy *c)
{
    sqlite3_stmt *st = NULL;
    bool has_stranger = true;

    if (sqlite3_prepare_v2(c->scratch,
                           "SELECT 1 FROM old_schema WHERE (name, rootpage > 0) NOT IN"
                           " (SELECT name, rootpage > 0 FROM main.sqlite_schema)",
                           -1, &st, NULL) == SQLITE_OK)
        query_row(st, &has_stranger);
    sqlite3_finalize(st);
    return !has_stranger && !c->trees.all[0].has_gap;
}

/* Records vouch for a guess by their types. An empty page does so only if no other could be the root. */
static void roots_guess(struct copy *c)
{
    c->is_damaged = true;
    for (struct tree *t = c->trees.all + 1; t < c->trees.all + c->trees.count; t++) {
        t->is_guessed = t->root == 0;
        if (t->is_guessed)
            tree_copy(c, t, t->usual_root);
        if (t->is_guessed && t->records == 0 && c->source->unreadable_blocks > 1)
            gap_add(c, t);
    }
}

static void copy_all(struct copy *c)
{
    struct tree *const first = c->trees.all + 1, *const end = c->trees.all + c->trees.count;

    roots_find(c);
    for (struct tree *t = first; t < end; t++) {
        if (t->root != 0)
            tree_copy(c, t, t->root);
    }
    if (!schema_is_complete(c))
        roots_guess(c);
    free_pages_claim(c);
    if (c->is_damaged)
        orphans_adopt(c);
    for (struct tree *t = first; t < end && !c->is_damaged; t++) {
        bool matches = true;
        if (t->is_index)
            copy_note(c, salvage_tree_matches_table(t, &matches));
        c->is_damaged = !matches;
    }
}

int salvage_copy_rows(const struct source *source, sqlite3 *scratch, bool *is_damaged)
{
    struct copy *c = mem_zalloc(sizeof(*c));

    c->source = source;
    c->scratch = scratch;
    c->error = sqlite3_exec(scratch, tables, NULL, NULL, NULL);
    if (c->error == 0)
        c->error = queries_prepare(scratch, queries, QUERIES, c->queries);
    if (c->error == 0)
        c->error = salvage_trees_open(&c->trees, scratch);
    if (c->error == 0)
        copy_all(c);

    const int result = c->error;
    *is_damaged = *is_damaged || c->is_damaged;
    salvage_trees_close(&c->trees);
    queries_finalize(c->queries, QUERIES);
    free(c);
    return result;
}
