/*
 * Deletes a repository's files (../README.md), in one of three ways:
 *
 * - *Pruning* (K4) deletes what the run's last head (head.h) does not need. Only that head decides,
 *   so an incomplete listing of the target can only leave garbage behind.
 * - *Eviction* (K11, K13) is for a target that takes no head. It deletes forgotten points, what
 *   failed runs have left, and the packs that no head can use again.
 * - A run that has filled the target *cleans up* its own packs.
 *
 * Files of runs with higher numbers, and foreign files, are never touched.
 */

#include "backup/repo/run_internal.h"

#include <time.h>

#include "backup/repo/sweep.h"
#include "base/check.h"

/* Which files a sweep over the repository deletes, and its counts. */
struct deletion {
    struct backup_run *run;
    bool (*deletes_head)(const struct backup_run *run, struct rank rank);
    bool (*deletes_pack)(const struct backup_run *run, struct file_id id,
                         const struct pack_row *row); /* `row` is NULL if the table has none */
    uint64_t removed, bytes_left;
    bool leaves_forgotten_point; /* the target has refused to delete one that the parent may list */
};

bool run_upload_is_refused(const struct problem *p)
{
    return backup_error_is(p, BACKUP_FULL) || backup_error_is(p, BACKUP_REFUSED);
}

/* Asking to delete it would only cost a request. But a file may be older than the schedule's lock,
 * so pruning that a user has ordered asks anyway. */
static bool seems_locked(const struct backup_run *run, const struct backup_listed *object)
{
    if (run->makes_no_point && run->may_prune)
        return false;
    return run->lock_s != 0 && object->written_s + run->lock_s >= time(NULL);
}

bool run_spares_pack(const struct backup_run *run, struct file_id id,
                     const struct backup_listed *object)
{
    const struct backup_points *list = &run->head->retained;

    for (size_t i = retained_from(list, id.run); i < list->count; i++) {
        if (list->points[i].unread_from != 0 && list->points[i].unread_from <= id.run)
            return true;
    }
    return id.run > run->number || seems_locked(run, object);
}

static bool is_retained(const struct backup_run *run, uint64_t point)
{
    const struct backup_points *list = &run->head->retained;
    const size_t at = retained_from(list, point);

    return at < list->count && list->points[at].run == point;
}

/* ---- Sweeping ---- */

static enum sweep_choice choose(struct deletion *d, const struct backup_listed *file, bool stays)
{
    d->bytes_left += stays ? file->size : 0;
    return stays ? SWEEP_SKIP : SWEEP_REQUEST;
}

static enum sweep_choice choose_head(void *arg, const struct backup_listed *file)
{
    struct deletion *d = arg;
    struct rank rank;
    const enum name_kind kind = storage_parse_rank(file->name, &rank);
    const bool is_point = kind == NAME_WHOLE && rank.step == STEP_POINT;

    if (kind == NAME_FOREIGN)
        return SWEEP_SKIP;
    return choose(d, file,
                  !d->deletes_head(d->run, rank) ||
                      (is_point && (is_retained(d->run, rank.run) || seems_locked(d->run, file))));
}

static enum sweep_choice choose_pack(void *arg, const struct backup_listed *file)
{
    struct deletion *d = arg;
    struct file_id id;
    const enum name_kind kind = storage_parse_pack(file->name, &id);

    if (kind == NAME_FOREIGN)
        return SWEEP_SKIP;
    const struct pack_row *row = kind == NAME_WHOLE ? table_find(&d->run->head->packs, id) : NULL;
    return choose(d, file, !d->deletes_pack(d->run, id, row) || run_spares_pack(d->run, id, file));
}

static int remove_file(struct backup_target *t, void *arg, const struct backup_listed *file,
                       struct problem *p)
{
    (void)arg;
    return backup_target_remove(t, file->name, file->version, p);
}

/*
 * A lock may outlast the run's own setting, but not the marker's lock. Claims and checkpoints are
 * never locked, so a key that may not delete is noticed even with locks.
 */
static bool may_be_locked(const struct backup_run *run, const char *name)
{
    struct rank rank;

    if (storage_parse_rank(name, &rank) != NAME_FOREIGN && rank.step != STEP_POINT)
        return false;
    return run->lock_s != 0 || run->head->marker_locked_until_s >= time(NULL);
}

/* Older points were forgotten by earlier runs, and may be there only because they are locked. */
static bool may_be_newly_forgotten(const struct backup_run *run, const char *name)
{
    struct rank rank;

    return storage_parse_rank(name, &rank) != NAME_FOREIGN && run->oldest_forgotten != 0 &&
           rank.run >= run->oldest_forgotten;
}

static bool count_removal(void *arg, const struct backup_listed *file,
                          const struct problem *failure)
{
    struct deletion *d = arg;
    struct backup_run_stats *stats = &d->run->stats;
    struct file_id id;

    if (failure == NULL) {
        const bool is_pack = storage_parse_pack(file->name, &id) != NAME_FOREIGN;
        d->removed++;
        stats->packs_removed += is_pack;
        stats->bytes_removed += is_pack ? file->size : 0;
        return true;
    }
    if (!backup_error_is(failure, BACKUP_REFUSED))
        return false;
    d->leaves_forgotten_point |= may_be_newly_forgotten(d->run, file->name);
    d->bytes_left += file->size;
    stats->removals_refused++;
    stats->removals_denied += !may_be_locked(d->run, file->name);
    return true;
}

/* A confirmed head has just listed the folder. */
static int sweep_heads(struct deletion *d, struct problem *p)
{
    const struct sweep sweep = {RUNS_FOLDER, NULL, choose_head, remove_file, count_removal, d};
    struct backup_run *run = d->run;

    return run->may_prune ? sweep_files(&run->repo->storage, &sweep, &run->listed, p)
                          : sweep_run(&run->repo->storage, &sweep, p);
}

static int sweep_packs(struct deletion *d, struct problem *p)
{
    const struct sweep sweep = {PACKS_FOLDER, NULL, choose_pack, remove_file, count_removal, d};

    return sweep_run(&d->run->repo->storage, &sweep, p);
}

/* ---- Pruning ---- */

/* A run needs its claim for each confirmation (K3), so only its point replaces that. */
static bool prunes_head(const struct backup_run *run, struct rank rank)
{
    if (rank.run == run->number && rank.step == STEP_CLAIM)
        return run->step == STEP_POINT;
    return rank_compare(rank, run->head->rank) < 0;
}

static bool prunes_pack(const struct backup_run *run, struct file_id id, const struct pack_row *row)
{
    (void)run, (void)id;
    return row == NULL || !row->is_saved;
}

int run_prune_heads(struct backup_run *run, struct problem *p)
{
    check(run->may_prune);
    return sweep_heads(&(struct deletion){.run = run, .deletes_head = prunes_head}, p);
}

/* A commit has just listed the packs, so it is known whether another listing would find garbage. */
static bool may_have_garbage(const struct backup_run *run)
{
    for (size_t i = 0; i < run->head->packs.count; i++) {
        if (!run->head->packs.rows[i].is_saved)
            return true;
    }
    return run->step != STEP_POINT || run->survey.unknown > 0;
}

/* Points go first, so that none is left without its packs. */
int backup_run_prune(struct backup_run *run, struct problem *p)
{
    struct deletion d = {.run = run, .deletes_head = prunes_head, .deletes_pack = prunes_pack};

    check(!run->has_writer && run->may_prune);
    run->stats.removals_denied = 0;
    if (sweep_heads(&d, p) < 0)
        return -1;
    if (!may_have_garbage(run))
        d.bytes_left += run->survey.bytes;
    else if (sweep_packs(&d, p) < 0)
        return -1;
    run->stats.bytes_left = d.bytes_left;
    return 0;
}

/* ---- A target that takes no upload ---- */

static bool is_garbage(const struct backup_run *run, const struct pack_row *row)
{
    return !table_row_is_needed(row, &run->head->retained) && row->locked_until_s <= time(NULL);
}

static bool evicts_head(const struct backup_run *run, struct rank rank)
{
    return rank.step == STEP_POINT && rank.run < run->settled;
}

/* A pack without a row may be a running backup's, until that is stopped. One with a row but no point
 * may be used by any later run, for as long as the head with that row is stored. */
static bool evicts_pack(const struct backup_run *run, struct file_id id, const struct pack_row *row)
{
    if (row == NULL)
        return run->has_claim || id.run == run->revoked;
    return is_garbage(run, row) && row->last_run != 0 && row->last_run < run->settled;
}

/* Lists `runs/`. Returns false if that fails, or if another run has got further meanwhile. */
static bool list_unchanged(struct backup_run *run, struct stored_files *files)
{
    struct problem ignored;
    struct rank rank;

    storage_forget(files);
    if (storage_collect(&run->repo->storage, RUNS_FOLDER, NULL, files, &ignored) < 0)
        return false;
    for (size_t i = 0; i < files->count; i++) {
        if (storage_parse_rank(files->at[i].name, &rank) == NAME_WHOLE &&
            (rank.run > run->number ||
             (rank.step != STEP_CLAIM && rank_compare(rank, run->stored) > 0)))
            return false;
    }
    return true;
}

static int remove_stored(struct backup_target *t, void *arg, struct problem *p)
{
    const struct stored_file *file = arg;

    return backup_target_remove(t, file->name, file->version, p);
}

/* Deletes the claims or the checkpoints of the runs after `after`. The lowest goes first, so an
 * interruption never makes a lower one the highest. Returns how many, or -1. */
static int remove_in_order(struct backup_run *run, struct stored_files *files, bool claims,
                           uint64_t after)
{
    struct problem ignored;
    struct rank rank;
    int count = 0;

    for (struct stored_file *file = files->at; file < files->at + files->count; file++) {
        if (storage_parse_rank(file->name, &rank) != NAME_WHOLE || rank.run <= after ||
            rank.step == STEP_POINT || (rank.step == STEP_CLAIM) != claims)
            continue;
        if (storage_do(&run->repo->storage, remove_stored, file, &ignored) < 0)
            return -1;
        count++;
    }
    return count;
}

/* Returns true if no older run can be confirmed any more. `files` then has a listing of `runs/`. */
static bool stop_older_runs(struct backup_run *run, struct stored_files *files)
{
    if (run->has_claim)
        return list_unchanged(run, files);
    if (!list_unchanged(run, files) || remove_in_order(run, files, true, 0) < 0 ||
        !list_unchanged(run, files))
        return false;
    run->revoked = run->survey.failed_run;
    return true;
}

/* The checkpoints after this point may go if the next run can start from the point instead. Their
 * pruning, however late, must not touch what it would use: so they retain it, and it has no drafts. */
static bool can_return_to(struct backup_run *run, const struct stored_files *files, uint64_t point)
{
    struct repo_head *h = NULL;
    struct problem ignored;
    struct rank rank;

    for (size_t i = 0; i < files->count; i++) {
        if (storage_parse_rank(files->at[i].name, &rank) == NAME_WHOLE && rank.step == STEP_POINT &&
            rank.run > point)
            return false;
    }
    const bool can = point == 0 || (head_load(run->repo, files, (struct rank){point, STEP_POINT},
                                              &h, &ignored) == 0 &&
                                    h->drafts.objects_count == 0);
    head_free(h);
    return can;
}

static bool has_discarded_uploads(const struct backup_run *run)
{
    for (size_t i = 0; i < run->head->packs.count; i++) {
        if (run->head->packs.rows[i].last_run == 0 && is_garbage(run, &run->head->packs.rows[i]))
            return true;
    }
    return false;
}

/* K13. Without the checkpoints that refer to them, discarded uploads have no row in the next run. */
static void disown_failed_runs(struct backup_run *run)
{
    const struct backup_points *list = &run->head->retained;
    const uint64_t newest = list->count > 0 ? list->points[list->count - 1].run : 0;
    const bool discards = has_discarded_uploads(run);
    struct stored_files files = {0};

    if ((discards || run->survey.failed_run != 0) && stop_older_runs(run, &files) && discards &&
        can_return_to(run, &files, newest))
        run->stats.files_evicted += remove_in_order(run, &files, false, newest) > 0;
    storage_forget(&files);
}

int backup_run_free_space(struct backup_run *run, struct problem *p)
{
    struct deletion d = {.run = run, .deletes_head = evicts_head, .deletes_pack = evicts_pack};
    struct problem ignored;

    if (backup_run_checkpoint(run, p) == 0)
        return backup_run_prune(run, p);
    if (!run_upload_is_refused(p))
        return -1;
    disown_failed_runs(run);
    /* The stored head still lists the forgotten points, so one whose file stays keeps its packs. */
    if (sweep_heads(&d, &ignored) == 0 && !d.leaves_forgotten_point)
        sweep_packs(&d, &ignored);
    run->stats.files_evicted += d.removed;
    return -1;
}

static bool is_own_leftover(const struct backup_run *run, struct file_id id,
                            const struct pack_row *row)
{
    return id.run == run->number && (row == NULL || !row->was_saved);
}

void backup_run_clean_up(struct backup_run *run, const struct problem *failure)
{
    struct problem ignored;

    check(!run->has_writer);
    if (!run->has_claim || !run_upload_is_refused(failure))
        return;
    run->packer.promised_count = 0; /* No head follows, so no upload has to go on. */
    packer_abandon(&run->packer);
    sweep_packs(&(struct deletion){.run = run, .deletes_pack = is_own_leftover}, &ignored);
}
