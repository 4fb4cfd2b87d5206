/*
 * Checks that everything is consistent. It reads everything in bounded memory: names are counted
 * for a window of file numbers at a time, with one pass over all names for each window whose tally is off.
 */

#include "volume/fs/internal.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"
#include "volume/schema.h"
#include "volume/tally.h"

enum {
    WINDOW_MAX = 1 << 20, /* files */
    FAULT_LINE = 110,     /* bytes of the text for a fault */
};

struct seen {
    uint32_t names;   /* entries that point to it */
    uint32_t folders; /* folders that say it is their parent */
    uint64_t folder;  /* of the last of its names */
};

struct checker {
    struct fs *fs;
    struct fs_faults *out;
    struct seen *seen; /* of files `first` … `first` + `count` - 1 */
    uint64_t first, count;
    bool is_counted; /* `seen` is filled in */
    struct tally tally;
    struct fs_totals found;
};

static void fault(struct checker *k, const char *what, uint64_t file)
{
    if (k->out->count < FS_FAULTS_MAX) {
        k->out->first[k->out->count].what = what;
        k->out->first[k->out->count].file = file;
    }
    k->out->count++;
}

static struct seen *seen_of(struct checker *k, uint64_t file)
{
    return file >= k->first && file - k->first < k->count ? &k->seen[file - k->first] : NULL;
}

/* Calls `row` for each row of a query that is needed once. */
static int each(struct checker *k, const char *sql, int (*row)(struct checker *, sqlite3_stmt *))
{
    sqlite3_stmt *st;
    int rc = sqlite3_prepare_v2(k->fs->db, sql, -1, &st, NULL), step = SQLITE_DONE;

    while (rc == 0 && (step = sqlite3_step(st)) == SQLITE_ROW)
        rc = row(k, st);
    sqlite3_finalize(st);
    return rc != 0 || step == SQLITE_DONE ? rc : step;
}

/* ---- names ---- */

/* What check_links() demands. The kind of a folder's name is its parent; -1 stands for "..". */
static const char references[] =
    "SELECT file, iif(type = 2, folder, 0), 1 FROM entry INDEXED BY entry_cookie"
    " LEFT JOIN node USING (file)"
    " UNION ALL SELECT file, iif(type = 2, parent, 0),"
    " CASE WHEN type = 2 THEN -(file != 1) WHEN links >= 0 THEN -links ELSE 1 END FROM node"
    " UNION ALL SELECT parent, -1, 1 FROM node WHERE type = 2 AND file != 1"
    " UNION ALL SELECT file, -1, 2 - links FROM node WHERE type = 2";

static int count_name(struct checker *k, sqlite3_stmt *st)
{
    struct seen *s = seen_of(k, query_column(st, 0));

    if (s != NULL) {
        s->names++;
        s->folder = query_column(st, 1);
    }
    return 0;
}

static int count_folder(struct checker *k, sqlite3_stmt *st)
{
    struct seen *s = seen_of(k, query_column(st, 1));

    if (s != NULL && query_column(st, 0) != FS_ROOT)
        s->folders++;
    return 0;
}

static int name_of_nothing(struct checker *k, sqlite3_stmt *st)
{
    fault(k, "the name of a file that does not exist", query_column(st, 0));
    return 0;
}

static int name_in_nothing(struct checker *k, sqlite3_stmt *st)
{
    fault(k, "names in something that is not a folder", query_column(st, 0));
    return 0;
}

/* ---- files ---- */

/* Does the way up lead to the root? The hare of Brent's algorithm finds a circle. */
static int check_way_up(struct checker *k, const struct fs_node *folder)
{
    struct fs_node up = *folder;
    uint64_t tortoise = 0, steps = 0, power = 1;

    while (up.attr.file != FS_ROOT) {
        if (up.attr.file == tortoise) {
            fault(k, "a folder that is below itself", folder->attr.file);
            return 0;
        }
        if (++steps == power) {
            tortoise = up.attr.file;
            power *= 2;
            steps = 0;
        }
        int rc = fs_node_get(k->fs, up.parent, &up);
        if (rc != 0) {
            if (rc == -ESTALE)
                fault(k, "a folder whose parent does not exist", folder->attr.file);
            return rc == -ESTALE ? 0 : rc;
        }
    }
    return 0;
}

static void check_links(struct checker *k, const struct fs_node *n)
{
    const struct seen *s = seen_of(k, n->attr.file);
    uint64_t file = n->attr.file;
    bool folder = n->attr.type == FS_FOLDER;

    if (s->names == 0 && file != FS_ROOT && n->attr.links > 0)
        fault(k, "an orphan: a file without a name", file);
    else if (folder && s->names != (file != FS_ROOT))
        fault(k, "a folder with several names", file);
    else if (folder && file != FS_ROOT && s->folder != n->parent)
        fault(k, "a folder whose recorded parent is not the folder that contains it", file);
    if (n->attr.links != (folder ? s->folders + 2 : s->names))
        fault(k, "a wrong number of links", file);
}

static int check_unlinked(struct checker *k, const struct fs_node *n)
{
    bool is_open = false;
    const int rc = n->attr.type == FS_FILE ? fs_opens_have_row(k->fs, n->attr.file, &is_open) : 0;

    if (rc == 0 && !is_open)
        fault(k, "an orphan: a file without links that nobody has open", n->attr.file);
    return rc;
}

static int check_file(struct checker *k, sqlite3_stmt *st)
{
    struct fs_node n;
    int rc = fs_node_get(k->fs, query_column(st, 0), &n);

    if (rc != 0)
        return rc == -ESTALE ? SQLITE_CORRUPT : rc;
    k->found.files++;
    k->found.bytes += n.attr.used;
    if (n.attr.type < FS_FILE || n.attr.type > FS_FIFO)
        fault(k, "a missing type", n.attr.file);
    if (n.trim_from > n.trim_end || (n.trim_end > 0 && n.attr.type != FS_FILE))
        fault(k, "an impossible trim", n.attr.file);
    if (k->is_counted)
        check_links(k, &n);
    if (n.attr.type == FS_FOLDER)
        return check_way_up(k, &n);
    return n.attr.links == 0 ? check_unlinked(k, &n) : 0;
}

static int count_window(struct checker *k)
{
    memset(k->seen, 0, k->count * sizeof(*k->seen));
    const int rc = each(k, "SELECT file, folder FROM entry", count_name);
    return rc != 0 ? rc : each(k, "SELECT file, parent FROM node WHERE type = 2", count_folder);
}

static int check_window(struct checker *k)
{
    char sql[128];

    k->is_counted = !tally_is_balanced(&k->tally, k->first, k->first + k->count - 1);
    const int rc = k->is_counted ? count_window(k) : 0;
    sqlite3_snprintf(sizeof(sql), sql, "SELECT file FROM node WHERE file BETWEEN %lld AND %lld",
                     (long long)k->first, (long long)(k->first + k->count - 1));
    return rc != 0 ? rc : each(k, sql, check_file);
}

static int window_begins(struct checker *k, sqlite3_stmt *st)
{
    k->first = query_column(st, 0);
    return 0;
}

/* At the next file that there is: most numbers of an old volume are those of removed ones. */
static int find_next_window(struct checker *k)
{
    char sql[128];

    sqlite3_snprintf(sizeof(sql), sql,
                     "SELECT file FROM node WHERE file >= %lld ORDER BY file LIMIT 1",
                     (long long)(k->first + k->count));
    k->first = UINT64_MAX;
    return each(k, sql, window_begins);
}

static int stray_inline(struct checker *k, sqlite3_stmt *st)
{
    fault(k, "inline data that does not match a file's size", query_column(st, 0));
    return 0;
}

static_assert(FS_XATTRS_MAX == 128 && FS_XATTR_VALUE_MAX == 4096 && FS_NAME_MAX == 255,
              "the query says so");
static const char xattrs[] =
    "SELECT number / 128, length(name) + length(value), length(name) BETWEEN 1 AND 255"
    " AND NOT instr(name, x'00') AND length(value) <= 4096"
    " AND EXISTS (SELECT 1 FROM node WHERE file = number / 128 AND type <= 2) FROM xattr";

static int check_xattr(struct checker *k, sqlite3_stmt *st)
{
    k->found.bytes += query_column(st, 1);
    if (query_column(st, 2) == 0)
        fault(k, "an extended attribute that is malformed, or belongs to no file",
              query_column(st, 0));
    return 0;
}

/* ---- the whole ---- */

static int number_never_given(struct checker *k, sqlite3_stmt *st)
{
    fault(k, "a number that was never assigned, or belongs to a removed file", query_column(st, 0));
    return 0;
}

static int wrong_holes_or_locks(struct checker *k, sqlite3_stmt *st)
{
    fault(k, "holes or locks that are miscounted, or belong to no file", query_column(st, 0));
    return 0;
}

static const char holes_and_locks[] =
    "SELECT file FROM hole GROUP BY file HAVING sum(hole_end - hole_from)"
    " IS NOT (SELECT holes FROM node WHERE node.file = hole.file)"
    " UNION ALL SELECT file FROM lock_holder WHERE file NOT IN (SELECT file FROM node)"
    " UNION ALL SELECT 0 FROM lock_total WHERE holders != (SELECT count(*) FROM lock_holder)"
    " OR ranges != (SELECT count(*) FROM lock_range)"
    " OR ranges != (SELECT total(ranges) FROM lock_client)";

static int check_all(struct checker *k, const struct fs_totals *t)
{
    int rc = tally_take(&k->tally, k->fs->db, references);

    if (rc == 0 && !tally_is_balanced(&k->tally, 0, UINT64_MAX))
        rc = each(k, "SELECT file FROM entry WHERE file NOT IN (SELECT file FROM node)",
                  name_of_nothing);
    if (rc == 0)
        rc = each(k,
                  "SELECT DISTINCT folder FROM entry WHERE NOT EXISTS"
                  " (SELECT 1 FROM node WHERE file = folder AND type = 2)",
                  name_in_nothing);
    if (rc == 0)
        rc = each(k,
                  "SELECT file FROM inline LEFT JOIN node USING (file)"
                  " WHERE type IS NOT 1 OR size != length(bytes)",
                  stray_inline);
    if (rc == 0)
        rc = each(k,
                  "SELECT file FROM node WHERE file < 1 OR file > (SELECT file_last FROM total)"
                  " UNION ALL SELECT file FROM garbage WHERE file IN (SELECT file FROM node)"
                  " UNION ALL SELECT file FROM entry"
                  " WHERE cookie < 3 OR cookie > (SELECT cookie_last FROM total)",
                  number_never_given);
    if (rc == 0)
        rc = each(k, holes_and_locks, wrong_holes_or_locks);
    if (rc == 0 && k->fs->level >= SCHEMA_LEVEL_OPENS)
        rc = each(k, xattrs, check_xattr);
    for (k->first = FS_ROOT; rc == 0 && k->first <= t->file_last;) {
        rc = check_window(k);
        if (rc == 0)
            rc = find_next_window(k);
    }
    if (rc == 0 && (k->found.files != t->files || k->found.bytes != t->bytes))
        fault(k, "wrong totals", 0);
    return rc;
}

int fs_check(struct fs *fs, struct fs_faults *out)
{
    struct checker k = {.fs = fs, .out = out};
    struct fs_totals t;
    int rc = fs_totals_get(fs, &t);

    memset(out, 0, sizeof(*out));
    if (rc != 0)
        return rc;
    k.count = t.file_last < WINDOW_MAX ? t.file_last : WINDOW_MAX;
    k.seen = malloc((k.count + 1) * sizeof(*k.seen));
    if (k.seen == NULL)
        return -ENOMEM;
    rc = check_all(&k, &t);
    free(k.seen);
    out->files = k.found.files;
    return rc;
}

int fs_check_call(struct fs_call *c)
{
    static_assert((FS_FAULTS_MAX + 1) * FAULT_LINE < FS_LINK_MAX,
                  "as much text as a reply may have");
    char *text = (char *)c->memory;
    struct fs_faults faults;
    size_t len = 0;
    int rc = fs_check(c->fs, &faults);

    if (rc != 0)
        return rc;
    for (uint64_t i = 0; i < faults.count && i < FS_FAULTS_MAX; i++)
        len += (size_t)snprintf(text + len, FAULT_LINE, "file %llu: %s\n",
                                (unsigned long long)faults.first[i].file, faults.first[i].what);
    if (faults.count > FS_FAULTS_MAX)
        len += (size_t)snprintf(text + len, FAULT_LINE, "and %llu more\n",
                                (unsigned long long)(faults.count - FS_FAULTS_MAX));
    c->reply->text = (struct slice){text, len};
    c->reply->files_total = faults.files;
    return 0;
}
