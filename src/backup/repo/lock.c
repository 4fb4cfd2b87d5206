/*
 * Extends the S3 Object Lock retention of a repository's packs (data files) and of its marker file.
 *
 * A new restore point shares packs with older points, whose locks end earlier. So the locks of
 * those packs are extended before the point is written. They get a quarter more time than the point
 * needs, or every backup run would have to extend every pack.
 */

#include "backup/repo/run_internal.h"

#include <time.h>

struct locking {
    struct backup_run *run;
    int64_t needed_s, until_s;
};

int64_t run_lock_span_s(const struct backup_run *run)
{
    return run->lock_s + (run->lock_s + 3) / 4;
}

static int lock_version(void *arg, const struct backup_listed *object, struct problem *p)
{
    const struct locking *l = arg;

    if (backup_target_lock(l->run->repo->storage.target, object->name, object->version, l->until_s,
                           p) < 0)
        return -1;
    l->run->stats.locks_extended++;
    return 0;
}

static int lock_marker(void *arg, const struct backup_listed *object, struct problem *p)
{
    return strcmp(object->name, MARKER_NAME) == 0 ? lock_version(arg, object, p) : 0;
}

int run_lock_marker(struct backup_run *run, int64_t until_s, struct problem *p)
{
    struct locking l = {run, until_s, time(NULL) + run_lock_span_s(run)};
    struct backup_listing listing = {MARKER_NAME, NULL, lock_marker, &l};

    if (run->lock_s == 0 || run->head->marker_locked_until_s >= until_s)
        return 0;
    if (storage_list(&run->repo->storage, &listing, p) < 0)
        return -1;
    run->head->marker_locked_until_s = l.until_s;
    return 0;
}

static bool is_due(const struct pack_row *row, int64_t needed_s)
{
    return row->live > 0 && row->locked_until_s < needed_s;
}

static int lock_pack(void *arg, const struct backup_listed *object, struct problem *p)
{
    const struct locking *l = arg;
    struct file_id id;

    if (storage_parse_pack(object->name, &id) != NAME_WHOLE)
        return 0;
    struct pack_row *row = table_find(&l->run->head->packs, id);
    if (row == NULL || !is_due(row, l->needed_s))
        return 0;
    row->is_seen = true;
    return lock_version(arg, object, p);
}

int run_lock_packs(struct backup_run *run, int64_t until_s, struct problem *p)
{
    struct locking l = {run, until_s, time(NULL) + run_lock_span_s(run)};
    struct backup_listing listing = {PACKS_FOLDER, NULL, lock_pack, &l};
    const struct pack_table *table = &run->head->packs;
    bool any_is_due = false;

    for (size_t i = 0; i < table->count; i++) {
        table->rows[i].is_seen = false;
        any_is_due |= is_due(&table->rows[i], until_s);
    }
    if (run->lock_s == 0 || !any_is_due)
        return 0;
    if (storage_list(&run->repo->storage, &listing, p) < 0)
        return -1;
    for (size_t i = 0; i < table->count; i++) {
        if (table->rows[i].is_seen)
            table->rows[i].locked_until_s = l.until_s;
    }
    return 0;
}
