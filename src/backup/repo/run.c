/*
 * Begins, checkpoints and commits a backup run (run.h). The order of its writes and listings makes
 * pruning safe (../README.md):
 *
 * K1. No file is overwritten, and a head (head.h) is written after all that it refers to.
 * K2. A run writes its claim, an empty file, then lists `runs/`, and starts from the highest head.
 * K3. A run writes its head, then lists `runs/`, and may prune only if no file there is higher and
 *     its claim is still there.
 * K12. A point is written only after its packs were listed and sampled, and is then read back.
 */

#include "backup/repo/run_internal.h"

#include <inttypes.h>
#include <stdlib.h>
#include <time.h>

#include "base/check.h"
#include "base/pool.h"
#include "base/text.h"

enum { LOCK_YEARS_MAX = 100 };

/* ---- Who else is running ---- */

static int superseded(const struct backup_run *run, uint64_t by, struct problem *p)
{
    return backup_fail(p, BACKUP_SUPERSEDED,
                       "run %" PRIu64 " cannot continue: %.200s already has run %" PRIu64,
                       run->number, run->repo->storage.target->url, by);
}

/* A listing that lacks what was just written cannot be trusted to have anything else (K3). */
static int check_newest(const struct backup_run *run, const struct stored_files *files,
                        struct problem *p)
{
    const char *url = run->repo->storage.target->url;
    const struct rank own = {run->number, run->step};
    struct rank rank;

    for (size_t i = files->count; i-- > 0;) {
        if (storage_parse_rank(files->at[i].name, &rank) != NAME_WHOLE)
            continue;
        if (rank_compare(rank, own) == 0)
            return 0;
        if (rank_compare(rank, own) < 0)
            break;
        return superseded(run, rank.run, p);
    }
    backup_fail(p, BACKUP_UNREACHABLE, "%.200s does not list a file that was just written", url);
    problem_why(p, "backups need a target whose listings are up to date");
    return -1;
}

static bool lists_file(const struct stored_files *files, const char *name, uint64_t size)
{
    for (size_t i = 0; i < files->count; i++) {
        if (strcmp(files->at[i].name, name) == 0 && files->at[i].size == size)
            return true;
    }
    return false;
}

/* A newer run that cannot write a claim deletes the older ones instead (K13). */
static int check_claim(const struct backup_run *run, const struct stored_files *files,
                       struct problem *p)
{
    char name[BACKUP_FILE_SIZE];

    storage_name_rank((struct rank){run->number, STEP_CLAIM}, name);
    if (lists_file(files, name, 0))
        return 0;
    return backup_fail(p, BACKUP_SUPERSEDED,
                       "run %" PRIu64 " cannot continue: %.200s no longer has its claim",
                       run->number, run->repo->storage.target->url);
}

/* ---- Beginning ---- */

/*
 * The newest point that is known to be confirmed (K3): no file of another run is above it, or its
 * pruning has deleted the other files of its run. The run's own claim does not count.
 */
static uint64_t find_settled(const struct backup_run *run, const struct stored_files *files)
{
    struct rank rank, above = {0};
    bool is_highest = true;

    for (size_t i = files->count; i-- > 0;) {
        if (storage_parse_rank(files->at[i].name, &rank) != NAME_WHOLE || rank.run == run->number)
            continue;
        if (is_highest && rank.step == STEP_POINT)
            return rank.run;
        if (above.step == STEP_POINT && above.run != rank.run)
            return above.run;
        above = rank;
        is_highest = false;
    }
    return above.step == STEP_POINT ? above.run : 0;
}

static int claim(struct backup_run *run, bool may_fail, struct problem *p)
{
    char name[BACKUP_FILE_SIZE];

    storage_name_rank((struct rank){run->number, STEP_CLAIM}, name);
    run->has_claim = storage_put(&run->repo->storage, name, (struct slice){"", 0}, 0, p) == 0;
    if (run->has_claim)
        return 0;
    run->refusal = *p;
    return may_fail && run_upload_is_refused(p) ? 0 : -1;
}

static int load_parent(struct backup_run *run, struct problem *p)
{
    struct backup_repo *r = run->repo;
    struct stored_files files;

    if (storage_collect(&r->storage, RUNS_FOLDER, NULL, &files, p) < 0)
        return -1;
    int result = run->has_claim ? check_newest(run, &files, p) : 0;
    if (result == 0)
        result = head_load_newest(r, &files, &run->head, p);
    run->settled = find_settled(run, &files);
    r->lacks_marker_copy = !lists_file(&files, MARKER_COPY_NAME, MARKER_SIZE);
    storage_forget(&files);
    if (result == 0 && run->head->retained.unreadable > 0) {
        head_free(run->head);
        result = head_fetch_newest(r, &run->head, p);
    }
    if (result < 0)
        return -1;
    const struct backup_points *list = &run->head->retained;
    run->stored = run->head->rank;
    if (list->last_run > run->number || run->head->rank.run >= run->number ||
        retained_from(list, run->number) < list->count)
        return superseded(run, list->last_run, p);
    return 0;
}

static int check_config(const struct backup_repo *r, const struct backup_run_config *config,
                        struct problem *p)
{
    check(config->number > 0 && config->number <= INT64_MAX);
    if (config->lock_s > UINT64_C(86400) * 366 * LOCK_YEARS_MAX)
        return problem_set(p, PROBLEM_USAGE, "usage", "a lock lasts %d years at most",
                           LOCK_YEARS_MAX);
    if (strcmp(config->owner, r->owner) == 0)
        return 0;
    backup_fail(p, BACKUP_REFUSED, "the repository at %.200s belongs to another cluster",
                r->storage.target->url);
    problem_why(p, "any cluster can restore from it, but only the one that created it can write");
    problem_action(p, "add a target with an empty directory or prefix for this cluster's backups");
    return -1;
}

int backup_run_begin(struct backup_repo *r, const struct backup_run_config *config,
                     struct backup_run **out, struct problem *p)
{
    const struct pack_row *missing; /* its chunks count as changed (K9) */

    *out = NULL;
    if (check_config(r, config, p) < 0)
        return -1;
    struct backup_run *run = mem_zalloc(sizeof(*run));
    run->repo = r;
    run->number = config->number;
    run->lock_s = (int64_t)config->lock_s;
    run->makes_no_point = config->makes_no_point;
    /* The marker's lock comes first, so that a target without locks is refused before any work. */
    if (claim(run, config->may_lack_claim, p) < 0 || load_parent(run, p) < 0 ||
        run_survey_packs(run, &missing, p) < 0 ||
        (run->has_claim && !config->makes_no_point &&
         run_lock_marker(run, time(NULL) + run->lock_s, p) < 0)) {
        backup_run_close(run);
        return -1;
    }
    run->head->point.run = run->number;
    packer_init(&run->packer, r, &run->head->packs, run->number, run_lock_span_s(run));
    *out = run;
    return 0;
}

void backup_run_close(struct backup_run *run)
{
    if (run == NULL)
        return;
    check(!run->has_writer);
    packer_deinit(&run->packer);
    storage_forget(&run->listed);
    head_free(run->head);
    free(run);
}

/* ---- What it has ---- */

const struct backup_point *backup_run_point(const struct backup_run *run)
{
    return &run->head->point;
}

const struct backup_point *backup_run_drafts(const struct backup_run *run)
{
    return &run->head->drafts;
}

const struct backup_points *backup_run_retained(struct backup_run *run)
{
    head_summarize(run->head);
    return &run->head->retained;
}

struct backup_run_stats backup_run_stats(const struct backup_run *run)
{
    struct backup_run_stats stats = run->stats;

    stats.packs_written = run->packer.packs_written;
    for (size_t i = 0; i < run->head->packs.count; i++) {
        const struct pack_row *row = &run->head->packs.rows[i];
        stats.packs_damaged += row->is_damaged && table_row_is_needed(row, &run->head->retained);
    }
    return stats;
}

bool backup_run_has_claim(const struct backup_run *run)
{
    return run->has_claim;
}

bool backup_run_has_leftovers(const struct backup_run *run)
{
    return run->survey.failed_run != 0;
}

bool backup_run_is_whole(const struct backup_run *run)
{
    for (size_t i = 0; i < run->head->packs.count; i++) {
        if (run->head->packs.rows[i].is_damaged && run->head->packs.rows[i].live > 0)
            return false;
    }
    return true;
}

bool backup_run_is_unpublished(const struct backup_run *run, const struct backup_object *object)
{
    const struct pack_row *row = table_next_of(&run->head->packs, object->number, NULL);
    const bool has_packs = row != NULL;

    while (row != NULL && row->last_run == 0)
        row = table_next_of(&run->head->packs, object->number, row);
    return has_packs && row == NULL;
}

/* ---- Changing it ---- */

void run_change(struct backup_run *run)
{
    check(!run->has_writer && run->step != STEP_POINT);
    run->may_prune = false;
}

void run_discard_draft(struct backup_run *run, const char *name)
{
    const struct backup_object *draft = head_find(&run->head->drafts, name);
    struct pack_row *row = NULL;

    while (draft != NULL && (row = table_next_of(&run->head->packs, draft->number, row)) != NULL)
        row->draft = 0;
    head_remove(&run->head->drafts, name);
}

void backup_run_discard_draft(struct backup_run *run, const char *name)
{
    run_change(run);
    run_discard_draft(run, name);
}

void backup_run_take(struct backup_run *run, const char *name)
{
    const struct backup_object *draft = head_find(&run->head->drafts, name);
    struct pack_row *row = NULL;

    run_change(run);
    check(draft != NULL && draft->next_key == BACKUP_KEY_END);
    while ((row = table_next_of(&run->head->packs, draft->number, row)) != NULL)
        row->live = row->draft;
    run->is_proven = false;
    head_put(&run->head->point, draft);
    run_discard_draft(run, name);
}

void backup_run_drop(struct backup_run *run, const char *name)
{
    const struct backup_object *object = head_find(&run->head->point, name);
    char copy[BACKUP_NAME_SIZE]; /* `name` may be the object's own, or its draft's */
    struct pack_row *row = NULL;

    run_change(run);
    while (object != NULL && (row = table_next_of(&run->head->packs, object->number, row)) != NULL)
        row->live = 0;
    str_copy(copy, sizeof(copy), name);
    run_discard_draft(run, copy);
    head_remove(&run->head->point, copy);
}

static void rename_in(struct backup_point *list, const char *name, const char *to)
{
    const struct backup_object *object = head_find(list, name);

    if (object == NULL)
        return;
    struct backup_object renamed = *object;
    check(str_copy(renamed.name, sizeof(renamed.name), to));
    head_put(list, &renamed);
    head_remove(list, name);
}

void backup_run_rename(struct backup_run *run, const char *name, const char *to)
{
    check(strcmp(name, to) != 0);
    backup_run_drop(run, to);
    rename_in(&run->head->point, name, to);
    rename_in(&run->head->drafts, name, to);
}

void backup_run_forget(struct backup_run *run, uint64_t point)
{
    struct backup_points *list = &run->head->retained;
    const size_t at = retained_from(list, point);

    run_change(run);
    if (at == list->count || list->points[at].run != point)
        return;
    if (run->oldest_forgotten == 0 || point < run->oldest_forgotten)
        run->oldest_forgotten = point;
    json_decref(list->points[at].summary);
    list->count--;
    memmove(list->points + at, list->points + at + 1, (list->count - at) * sizeof(*list->points));
}

/* ---- Saving it ---- */

/* A write that has failed may still have stored the head, unless it was refused and is not listed. */
static int store_head(struct backup_run *run, int64_t lock_until_s, struct problem *p)
{
    struct repo_head *h = run->head, *stored = NULL;
    struct problem lookup;
    const int result = head_store(run->repo, h, lock_until_s, p);
    const bool is_absent = result < 0 && run_upload_is_refused(p) &&
                           head_fetch(run->repo, h->rank, &stored, &lookup) < 0 &&
                           backup_error_is(&lookup, BACKUP_MISSING);

    head_free(stored);
    if (result == 0)
        run->stored = h->rank;
    for (size_t i = 0; i < h->packs.count && !is_absent; i++)
        h->packs.rows[i].was_saved |= h->packs.rows[i].is_saved;
    return result;
}

/* K3, and K12 for a point. */
static int confirm(struct backup_run *run, struct problem *p)
{
    struct repo_head *stored = NULL;

    storage_forget(&run->listed);
    if (storage_collect(&run->repo->storage, RUNS_FOLDER, NULL, &run->listed, p) < 0)
        return -1;
    int result = check_newest(run, &run->listed, p) < 0 ? -1 : check_claim(run, &run->listed, p);
    if (result == 0 && run->step == STEP_POINT) {
        result = head_load(run->repo, &run->listed, run->head->rank, &stored, p);
        if (result < 0 && backup_error_is_loss(p))
            problem_action(p, "check the target, and run the backup again");
    }
    head_free(stored);
    run->may_prune = result == 0;
    return result;
}

/* A pack that nobody needs stays in the table while it is locked, so that nobody tries to delete it. */
static int save(struct backup_run *run, uint32_t step, int64_t lock_until_s, struct problem *p)
{
    struct repo_head *h = run->head;
    const int64_t now_s = time(NULL);

    if (!run->has_claim) {
        *p = run->refusal;
        return -1;
    }
    run->may_prune = false;
    if (packer_flush(&run->packer, p) < 0) /* K1: the packs are stored before the head. */
        return -1;
    run->step = step;
    h->rank = (struct rank){run->number, step};
    for (size_t i = 0; i < h->packs.count; i++) {
        struct pack_row *row = &h->packs.rows[i];
        row->is_saved = table_row_is_needed(row, &h->retained) || row->locked_until_s > now_s;
    }
    return store_head(run, lock_until_s, p) < 0 ? -1 : confirm(run, p);
}

int run_checkpoint(struct backup_run *run, struct problem *p)
{
    check(run->step < STEP_POINT - 1);
    if (save(run, run->step + 1, 0, p) < 0)
        return -1;
    /* A first run may last for days, and its checkpoints must not pile up. */
    return run->step > 1 ? run_prune_heads(run, p) : 0;
}

int backup_run_checkpoint(struct backup_run *run, struct problem *p)
{
    run_change(run);
    return run_checkpoint(run, p);
}

static json_t *copy_of(const json_t *value)
{
    return value != NULL ? json_deep_copy(value) : json_null();
}

int backup_run_commit(struct backup_run *run, const struct backup_commit *commit, struct problem *p)
{
    struct repo_head *h = run->head;
    struct backup_points *list = &h->retained;
    const int64_t until_s = run->lock_s != 0 ? time(NULL) + run->lock_s : 0;

    run_change(run);
    if ((!run->is_proven && backup_run_prove(run, p) < 0) || run_repair_markers(run, p) < 0)
        return -1;
    if (run_lock_marker(run, until_s, p) < 0 || run_lock_packs(run, until_s, p) < 0)
        return -1;
    json_decref(h->point.config);
    h->point.config = copy_of(commit->config);
    h->point.time_ms = commit->time_ms;
    list->points = mem_realloc(list->points, (list->count + 1) * sizeof(*list->points));
    list->points[list->count++] = (struct backup_retained){
        .run = run->number, .time_ms = commit->time_ms, .summary = copy_of(commit->summary)};
    for (size_t i = 0; i < h->packs.count; i++) {
        if (h->packs.rows[i].live > 0)
            table_row_use(&h->packs.rows[i], run->number);
    }
    return save(run, STEP_POINT, until_s, p);
}
