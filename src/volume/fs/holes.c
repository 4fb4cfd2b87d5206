/*
 * Tracks the holes of sparse files: ranges of whole blocks that were never written, or were
 * punched. They decide what a file is charged for, and what SEEK says; reads ignore them.
 *
 * A hole that is tiny for its file's size is not recorded, which bounds the rows of a file. So a
 * file may be charged for more space than its acknowledged writes take, but never less, and SEEK errs
 * only towards data.
 */

#include "volume/fs/internal.h"

enum { HOLES_PER_FILE = 65536 };

struct hole {
    uint64_t from, end;
};

bool fs_hole_is_recorded(uint64_t len, uint64_t file_size)
{
    return len > file_size / HOLES_PER_FILE;
}

static int hole_put(struct fs *fs, struct fs_node *n, struct hole h)
{
    if (h.from >= h.end || !fs_hole_is_recorded(h.end - h.from, n->attr.size))
        return 0;
    n->attr.used -= h.end - h.from;
    return query_run(fs_query(fs, FS_HOLE_ADD, 3,
                              (int64_t[]){(int64_t)n->attr.file, (int64_t)h.end, (int64_t)h.from}));
}

/* The holes that overlap `range`: from where to where they reach, and their bytes within it. */
static int holes_find(struct fs *fs, const struct fs_node *n, struct hole range, struct hole *span,
                      uint64_t *bytes)
{
    bool found = false;
    int rc;

    *span = range;
    *bytes = 0;
    if (n->attr.used == fs_used(n->attr.size) || range.from >= range.end)
        return 0;
    sqlite3_stmt *st =
        fs_query(fs, FS_HOLES_FROM, 2, (int64_t[]){(int64_t)n->attr.file, (int64_t)range.from});
    while ((rc = query_row(st, &found)) == 0 && found && query_column(st, 0) < range.end) {
        const struct hole h = {query_column(st, 0), query_column(st, 1)};
        span->from = h.from < span->from ? h.from : span->from;
        span->end = h.end > span->end ? h.end : span->end;
        *bytes +=
            (h.end < range.end ? h.end : range.end) - (h.from > range.from ? h.from : range.from);
    }
    sqlite3_reset(st);
    return rc;
}

int fs_holes_count(struct fs *fs, const struct fs_node *n, uint64_t from, uint64_t end,
                   uint64_t *bytes)
{
    struct hole span;

    return holes_find(fs, n, (struct hole){fs_block_start(from), fs_used(end)}, &span, bytes);
}

int fs_hole_add(struct fs *fs, struct fs_node *n, uint64_t from, uint64_t end)
{
    const uint64_t used = n->attr.used;
    const int rc = hole_put(fs, n, (struct hole){fs_used(from), fs_block_start(end)});

    return rc != 0 ? rc : fs_totals_add(fs, n->attr.used - used);
}

int fs_holes_remove(struct fs *fs, struct fs_node *n, uint64_t from, uint64_t end)
{
    const struct hole range = {fs_block_start(from), fs_used(end)};
    const uint64_t used = n->attr.used;
    struct hole span;
    uint64_t bytes = 0;
    int rc = holes_find(fs, n, range, &span, &bytes);

    if (rc != 0 || bytes == 0)
        return rc;
    rc = query_run(
        fs_query(fs, FS_HOLES_DROP, 3,
                 (int64_t[]){(int64_t)n->attr.file, (int64_t)range.from, (int64_t)span.end}));
    n->attr.used += (range.from - span.from) + bytes + (span.end - range.end);
    if (rc == 0)
        rc = hole_put(fs, n, (struct hole){span.from, range.from});
    if (rc == 0)
        rc = hole_put(fs, n, (struct hole){range.end, span.end});
    return rc != 0 ? rc : fs_totals_add(fs, n->attr.used - used);
}

/* It joins its neighbours, so punching piece by piece leaves one row. */
int fs_hole_punch(struct fs *fs, struct fs_node *n, uint64_t from, uint64_t end)
{
    const struct hole range = {fs_used(from), fs_block_start(end)};
    struct hole span;
    uint64_t bytes = 0;

    if (range.from >= range.end)
        return 0;
    int rc = holes_find(fs, n, (struct hole){range.from - (range.from > 0), range.end + 1}, &span,
                        &bytes);
    span = (struct hole){fs_used(span.from), fs_block_start(span.end)};
    if (rc != 0 || !fs_hole_is_recorded(span.end - span.from, n->attr.size))
        return rc;
    rc = fs_holes_remove(fs, n, span.from, span.end);
    return rc != 0 ? rc : fs_hole_add(fs, n, span.from, span.end);
}

int fs_holes_seek(struct fs *fs, const struct fs_node *n, bool wants_hole, uint64_t *offset)
{
    bool found = false;
    int rc = 0;

    if (n->attr.used != fs_used(n->attr.size)) {
        sqlite3_stmt *st =
            fs_query(fs, FS_HOLES_FROM, 2, (int64_t[]){(int64_t)n->attr.file, (int64_t)*offset});
        while ((rc = query_row(st, &found)) == 0 && found && !wants_hole &&
               query_column(st, 0) <= *offset)
            *offset = query_column(st, 1);
        if (wants_hole && found && query_column(st, 0) > *offset)
            *offset = query_column(st, 0);
        sqlite3_reset(st);
    }
    if ((wants_hole && !found) || *offset > n->attr.size)
        *offset = n->attr.size;
    return rc;
}
