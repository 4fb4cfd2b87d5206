/*
 * Extends the S3 Object Lock retention of a repository's packs (data files) and of its marker file.
 *
 * A new restore point shares packs with older points, whose locks end earlier. So the locks of
 * those packs are extended before the point is written. They get a quarter more time than the point
 * needs, or every backup run would have to extend every pack.
 *
 * The table of packs records each extension, and checkpoints save the table on the way. So a run that
 * fails or is killed leaves its successor only the rest.
 */

#include "backup/repo/run_internal.h"

#include <time.h>

#include "backup/repo/sweep.h"
#include "base/text.h"

/* A checkpoint holds the whole table, so there is one for each sixteenth of it at most. */
enum { STAGES_MAX = 16, STAGE_PACKS_MIN = 256 };

/* One sweep, which is a *stage* if it may stop early. A pack is locked once all its versions are. */
struct locking {
    struct backup_run *run;
    int64_t needed_s, until_s;
    uint64_t packs_left;         /* in this stage */
    char last[BACKUP_FILE_SIZE]; /* the pack that was chosen last */
    struct pack_row *open_row;   /* its row, while more of its versions may follow */
    bool has_more;               /* the stage has stopped before the listing's end */
};

int64_t run_lock_span_s(const struct backup_run *run)
{
    return run->lock_s + (run->lock_s + 3) / 4;
}

static int lock_version(struct backup_target *t, void *arg, const struct backup_listed *file,
                        struct problem *p)
{
    const struct locking *l = arg;

    return backup_target_lock(t, file->name, file->version, l->until_s, p);
}

/* NULL: it is not a pack of the table. */
static struct pack_row *row_of(const struct locking *l, const struct backup_listed *file)
{
    struct file_id id;

    return storage_parse_pack(file->name, &id) == NAME_WHOLE ? table_find(&l->run->head->packs, id)
                                                             : NULL;
}

static bool note_result(void *arg, const struct backup_listed *file, const struct problem *failure)
{
    const struct locking *l = arg;
    struct pack_row *row = row_of(l, file);

    if (failure == NULL)
        l->run->stats.locks_extended++;
    else if (row != NULL)
        row->is_seen = false;
    return failure == NULL;
}

/* ---- The marker ---- */

static enum sweep_choice choose_marker(void *arg, const struct backup_listed *file)
{
    (void)arg;
    return strcmp(file->name, MARKER_NAME) == 0 ? SWEEP_REQUEST : SWEEP_SKIP;
}

static int lock_marker(struct backup_run *run, int64_t until_s, struct problem *p)
{
    struct locking l = {.run = run, .until_s = until_s};
    const struct sweep sweep = {MARKER_NAME, NULL, choose_marker, lock_version, note_result, &l};

    if (sweep_run(&run->repo->storage, &sweep, p) < 0)
        return -1;
    run->head->marker_locked_until_s = until_s;
    return 0;
}

int run_lock_marker(struct backup_run *run, int64_t until_s, struct problem *p)
{
    if (run->lock_s == 0 || run->head->marker_locked_until_s >= until_s)
        return 0;
    return lock_marker(run, time(NULL) + run_lock_span_s(run), p);
}

/* A refusal is no failure: the key may have lost the right to lock when the schedule lost its lock. */
int run_repair_markers(struct backup_run *run, struct problem *p)
{
    const int64_t until_s = run->head->marker_locked_until_s;
    const bool lacked_marker = run->repo->lacks_marker;

    if (lacked_marker)
        run->head->marker_locked_until_s = 0;
    if (repo_repair_markers(run->repo, p) < 0)
        return -1;
    if (!lacked_marker || until_s <= time(NULL) || lock_marker(run, until_s, p) == 0)
        return 0;
    return backup_error_is(p, BACKUP_REFUSED) ? 0 : -1;
}

/* ---- Packs ---- */

static bool is_due(const struct pack_row *row, int64_t needed_s)
{
    return row->live > 0 && row->locked_until_s < needed_s;
}

static bool any_is_due(const struct backup_run *run, int64_t needed_s)
{
    for (size_t i = 0; i < run->head->packs.count && run->lock_s != 0; i++) {
        if (is_due(&run->head->packs.rows[i], needed_s))
            return true;
    }
    return false;
}

/* S3 lists names in ascending order, so a pack's versions come one after another. */
static enum sweep_choice choose_pack(void *arg, const struct backup_listed *file)
{
    struct locking *l = arg;
    struct pack_row *row = row_of(l, file);

    if (row != NULL && row == l->open_row)
        return SWEEP_REQUEST;
    l->open_row = NULL;
    if (row == NULL || !is_due(row, l->needed_s))
        return SWEEP_SKIP;
    l->has_more = l->packs_left == 0;
    if (l->has_more)
        return SWEEP_STOP;
    l->packs_left--;
    l->open_row = row;
    row->is_seen = true;
    str_copy(l->last, sizeof(l->last), file->name);
    return SWEEP_REQUEST;
}

/* Goes on after the last stage. Also after a failure, the table has the locks that were extended. */
static int lock_stage(struct locking *l, uint64_t packs, struct problem *p)
{
    const struct pack_table *table = &l->run->head->packs;
    char after[BACKUP_FILE_SIZE];

    str_copy(after, sizeof(after), l->last);
    const struct sweep sweep = {
        PACKS_FOLDER, after[0] != '\0' ? after : NULL, choose_pack, lock_version, note_result, l};
    l->until_s = time(NULL) + run_lock_span_s(l->run);
    l->packs_left = packs;
    l->has_more = false;
    for (size_t i = 0; i < table->count; i++)
        table->rows[i].is_seen = false;
    const int result = sweep_run(&l->run->repo->storage, &sweep, p);
    if (result < 0 && l->open_row != NULL)
        l->open_row->is_seen = false;
    for (size_t i = 0; i < table->count; i++) {
        if (table->rows[i].is_seen)
            table->rows[i].locked_until_s = l->until_s;
    }
    return result;
}

int run_lock_packs(struct backup_run *run, int64_t until_s, struct problem *p)
{
    struct locking l = {.run = run, .needed_s = until_s};

    if (packer_flush(&run->packer, p) < 0) /* A pack's row gets its lock when the upload ends. */
        return -1;
    if (any_is_due(run, until_s) && lock_stage(&l, UINT64_MAX, p) < 0)
        return -1;
    /* Only listed packs are locked, so a listing that lacks one must not pass for success. */
    for (size_t i = 0; i < run->head->packs.count && run->lock_s != 0; i++) {
        if (is_due(&run->head->packs.rows[i], until_s) && !run->head->packs.rows[i].is_damaged)
            return backup_fail(p, BACKUP_UNREACHABLE,
                               "%.200s does not list a pack that needs a lock",
                               run->repo->storage.target->url);
    }
    return 0;
}

int backup_run_extend_locks(struct backup_run *run, struct problem *p)
{
    struct locking l = {.run = run, .needed_s = time(NULL) + run->lock_s};
    const uint64_t packs = greater(run->head->packs.count / STAGES_MAX, STAGE_PACKS_MIN);
    struct problem ignored;

    run_change(run);
    if (packer_flush(&run->packer, p) < 0)
        return -1;
    for (l.has_more = any_is_due(run, l.needed_s); l.has_more;) {
        const uint64_t before = run->stats.locks_extended;
        if (lock_stage(&l, packs, p) < 0) {
            if (run->stats.locks_extended > before)
                run_checkpoint(run, &ignored);
            return -1;
        }
        if (l.has_more && run_checkpoint(run, p) < 0)
            return -1;
    }
    return 0;
}
