/*
 * Tracks, in memory, how far each file's *tail* (the range beyond its end) is known to hold no data
 * of earlier image epochs. A write that was never reported may have left such data, which must be
 * zeroed before the file grows over it (../README.md, F17).
 *
 * This state describes the disks, not the database, so it stays true when a transaction is rolled
 * back. Forgetting it is always safe.
 */

#include "volume/fs/internal.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/mutant.h"
#include "base/pool.h"

enum { TAILS_MAX = 1 << 16 };

struct fs_tail {
    struct hash_link by_file;
    struct fs_tail *next;
    uint64_t clean_end;
};

static struct fs_tail *tail_find(const struct fs *fs, uint64_t file)
{
    struct hash_link *link = hash_find(&fs->tails.by_file, file);

    return link != NULL ? container_of(link, struct fs_tail, by_file) : NULL;
}

void fs_tails_clear(struct fs *fs)
{
    while (fs->tails.first != NULL) {
        struct fs_tail *tail = fs->tails.first;
        fs->tails.first = tail->next;
        hash_remove(&fs->tails.by_file, &tail->by_file);
        free(tail);
    }
}

void fs_tails_prepare(struct fs *fs, bool is_new_epoch)
{
    struct fs_totals totals;

    if (!is_new_epoch && fs->tails.by_file.count < TAILS_MAX)
        return;
    fs_tails_clear(fs);
    fs->tails.file_last = fs_totals_get(fs, &totals) == 0 ? totals.file_last : UINT64_MAX;
}

bool fs_tail_is_known(const struct fs *fs, uint64_t file)
{
    return file > fs->tails.file_last || tail_find(fs, file) != NULL;
}

bool fs_tail_is_clean(const struct fs *fs, const struct fs_node *n, uint64_t end)
{
    if (end <= n->attr.size || n->attr.file > fs->tails.file_last || !RULE(clean_tails))
        return true;
    const struct fs_tail *tail = tail_find(fs, n->attr.file);
    return tail != NULL && end <= tail->clean_end;
}

int fs_tail_check(struct fs *fs, struct fs_node *n, uint64_t end)
{
    if (fs_tail_is_clean(fs, n, end))
        return 0;
    if (tail_find(fs, n->attr.file) != NULL || !RULE(tail_counts_as_cut))
        return FS_DIRTY_TAIL;
    n->cuts++; /* the zeros may wipe a WRITE whose report is still on its way (F9) */
    const int rc = fs_node_set(fs, n);
    return rc != 0 ? rc : FS_DIRTY_TAIL;
}

int fs_tail_next(struct fs *fs, uint64_t file, uint64_t *from)
{
    struct fs_tail *tail = tail_find(fs, file);
    struct fs_node n;

    if (tail == NULL) {
        const int rc = fs_node_get(fs, file, &n);
        if (rc != 0)
            return rc;
        tail = mem_zalloc(sizeof(*tail));
        tail->clean_end = n.attr.size;
        tail->next = fs->tails.first;
        fs->tails.first = tail;
        hash_insert(&fs->tails.by_file, &tail->by_file, file);
    }
    *from = tail->clean_end;
    return 0;
}

void fs_tail_done(struct fs *fs, const struct fs_trim *zeroed)
{
    struct fs_tail *tail = tail_find(fs, zeroed->file);

    if (tail != NULL && tail->clean_end == zeroed->from) /* else it was forgotten meanwhile */
        tail->clean_end = zeroed->end;
}
