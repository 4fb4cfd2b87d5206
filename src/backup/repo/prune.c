/*
 * Pruning deletes the repository's files that are not needed by the last head (head.h) that this
 * backup run has written. Only that head decides, so an incomplete listing of the target can only
 * leave garbage behind. Files of runs with higher numbers, and foreign files, are never touched.
 */

#include "backup/repo/run_internal.h"

#include <time.h>

#include "base/check.h"

/* Asking to delete it would only cost a request. */
static bool is_surely_locked(const struct backup_run *run, const struct backup_listed *object)
{
    return run->lock_s != 0 && object->written_s + run->lock_s >= time(NULL);
}

/* Returns 1 if it is gone. A refusal is counted, because a lock may outlast the run's own setting. */
static int remove_file(struct backup_run *run, const struct backup_listed *object,
                       struct problem *p)
{
    if (backup_target_remove(run->repo->storage.target, object->name, object->version, p) == 0)
        return 1;
    if (!backup_error_is(p, BACKUP_REFUSED))
        return -1;
    run->stats.removals_refused++;
    return 0;
}

static int prune_head(void *arg, const struct backup_listed *object, struct problem *p)
{
    struct backup_run *run = arg;
    const struct backup_points *retained = &run->head->retained;
    struct rank rank;
    const enum name_kind kind = storage_parse_rank(object->name, &rank);

    if (kind == NAME_FOREIGN || rank_compare(rank, run->head->rank) >= 0)
        return 0;
    if (kind == NAME_WHOLE && rank.step == STEP_POINT) {
        const size_t at = retained_from(retained, rank.run);
        if ((at < retained->count && retained->points[at].run == rank.run) ||
            is_surely_locked(run, object))
            return 0;
    }
    return remove_file(run, object, p) < 0 ? -1 : 0;
}

static int prune_pack(void *arg, const struct backup_listed *object, struct problem *p)
{
    struct backup_run *run = arg;
    struct file_id id;
    const enum name_kind kind = storage_parse_pack(object->name, &id);

    if (kind == NAME_FOREIGN || id.run > run->number || is_surely_locked(run, object))
        return 0;
    const struct pack_row *row = table_find(&run->head->packs, id);
    if (kind == NAME_WHOLE && row != NULL && row->is_saved)
        return 0;
    const int removed = remove_file(run, object, p);
    if (removed > 0) {
        run->stats.packs_removed++;
        run->stats.bytes_removed += object->size;
    }
    return removed < 0 ? -1 : 0;
}

int run_prune_heads(struct backup_run *run, struct problem *p)
{
    check(run->may_prune);
    return storage_list(&run->repo->storage,
                        &(struct backup_listing){RUNS_FOLDER, NULL, prune_head, run}, p);
}

/* Points go first, so that none is left without its packs. */
int backup_run_prune(struct backup_run *run, struct problem *p)
{
    check(!run->has_writer);
    if (run_prune_heads(run, p) < 0)
        return -1;
    return storage_list(&run->repo->storage,
                        &(struct backup_listing){PACKS_FOLDER, NULL, prune_pack, run}, p);
}
