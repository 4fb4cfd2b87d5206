/*
 * The job of `skerry backup verify`: checks a repository for damage and, with --source, compares
 * its objects with their snapshots. The cluster that writes the repository also records the damage
 * there, so that the next backup repairs it, and clears the record of files that are intact again.
 */

#include "backup/cluster/worker.h"

#include <inttypes.h>
#include <stdio.h>

#include "backup/cluster/holes.h"
#include "backup/repo/verify.h"
#include "base/text.h"

struct verification {
    struct worker *w;
    struct backup_run *run;    /* NULL: the repository is another cluster's */
    struct backup_points list; /* only without a run, which has its own */
    struct backup_comparison *comparison;
    const struct backup_index *index; /* of the object that is compared */
    uint64_t differences;             /* chunks of the object that is compared */
    uint64_t compared, findings;
    char first[PROBLEM_TEXT_MAX];
};

static void on_damage(void *arg, const struct backup_damage *damage)
{
    struct verification *v = arg;

    if (v->findings++ == 0)
        str_copy(v->first, sizeof(v->first), damage->problem->message);
    for (size_t i = 0; i < v->list.count; i++) {
        struct backup_retained *point = &v->list.points[i];
        point->is_damaged |= point->run >= damage->first_run && point->run <= damage->last_run;
    }
}

static void on_progress(void *arg, uint64_t bytes_done, uint64_t bytes_total)
{
    struct verification *v = arg;

    v->w->steps_done = bytes_done;
    v->w->steps = bytes_total;
}

/* ---- Against the source ---- */

static int on_difference(void *arg, const struct backup_change *change, struct problem *p)
{
    (void)change;
    (void)p;
    ((struct verification *)arg)->differences++;
    return 0;
}

static int on_chunk(void *arg, uint64_t key, const void *data, size_t len, struct problem *p)
{
    return backup_comparison_put(((struct verification *)arg)->comparison, key, data, len, p);
}

/* A block that the source has lost says nothing against its backup. */
static int on_lost(void *arg, uint64_t key, uint32_t blocks, uint8_t *data, struct problem *p)
{
    const struct verification *v = arg;

    return holes_patch(v->w, v->index, key, blocks, data, p);
}

static int compare(struct verification *v, const struct backup_object *o, struct problem *p)
{
    struct worker *w = v->w;
    const struct backup_sink sink = {on_difference, v, .salvages = true, .skips_data = true};
    struct chunk_source source = {.snapshot = run_snapshot_of(w, o->description.info, "snapshot"),
                                  .put = on_chunk,
                                  .lost = on_lost,
                                  .arg = v};
    struct holes_total holes = {0};

    holes_count(&holes, o->name, o->description.info);
    if (source.snapshot == 0 || holes.bytes > 0)
        return 0;
    v->index = &o->index;
    source.image = map_snapshot(worker_map(w), source.snapshot)->image;
    v->differences = 0;
    v->comparison = backup_comparison_open(w->repo, &o->index, 0, &sink);
    const int result =
        chunks_read(w, &source, p) < 0 ? -1 : backup_comparison_finish(v->comparison, p);
    backup_comparison_close(v->comparison);
    v->compared++;
    if (result < 0 || v->differences == 0)
        return result;
    if (v->findings++ == 0)
        snprintf(v->first, sizeof(v->first), "%.200s differs from its snapshot", o->name);
    /* No later verification can see this, so the point's summary keeps it (damage_affects()). */
    const struct backup_points *list = backup_run_retained(v->run);
    if (list->count > 0)
        json_object_set_new(list->points[list->count - 1].summary, "differs", json_true());
    if (damage_save(v->run, p) < 0)
        return -1;
    /* Without its base, the next run compares all of it. */
    return worker_command(w,
                          (struct meta_command){.kind = META_SNAPSHOT_DELETE,
                                                .snapshot_delete = {.snapshot = source.snapshot}},
                          p);
}

static int compare_all(struct verification *v, struct problem *p)
{
    if (v->run == NULL)
        return problem_set(p, PROBLEM_USAGE, "invalid_value",
                           "--source works only on the cluster that writes the repository");
    for (size_t i = 0; i < backup_run_point(v->run)->objects_count; i++) {
        if (compare(v, &backup_run_point(v->run)->objects[i], p) < 0)
            return -1;
    }
    return 0;
}

/* ---- The job ---- */

static int conclude(struct verification *v, const struct backup_verified *done, struct problem *p)
{
    char size[32], compared[64] = "";

    if (v->findings > 0) {
        v->w->retries = false;
        backup_fail(p, BACKUP_DAMAGED, "the repository is damaged in %" PRIu64 " place%s",
                    v->findings, v->findings == 1 ? "" : "s");
        problem_why(p, "%s", v->first);
        problem_action(p, "see skerry backup list; the next backup uploads the damaged data again");
        return -1;
    }
    if (done->repaired > 0)
        worker_remark(v->w, "Files that are intact again: %" PRIu64 ".", done->repaired);
    size_to_str(done->bytes, size, sizeof(size));
    if (body_flag(v->w->spec, "source"))
        snprintf(compared, sizeof(compared), " Objects that match their source: %" PRIu64 ".",
                 v->compared);
    snprintf(v->w->result, sizeof(v->w->result), "Verified %s, and found no damage.%s", size,
             compared);
    return 0;
}

/* The list replaces the cluster's own flags if all was read, or if the run has reviewed them. */
static int record(struct verification *v, bool has_read_all, struct problem *p)
{
    if (has_read_all && damage_clear_suspects(v->w, p) < 0)
        return -1;
    if (v->run == NULL)
        return worker_record_points(v->w, &v->list, has_read_all, p);
    return worker_record_points(v->w, backup_run_retained(v->run),
                                has_read_all || backup_run_has_claim(v->run), p);
}

static int verify(struct verification *v, struct problem *p)
{
    struct worker *w = v->w;
    const uint64_t period_ms = (w->job.every_s != 0 ? w->job.every_s : 24 * 3600) * UINT64_C(1000);
    struct backup_verified done;

    if (worker_open_repo(w, false, p) < 0 || (strcmp(backup_repo_owner(w->repo), w->owner) == 0
                                                  ? run_begin(w, 0, false, &v->run, p)
                                                  : backup_points_list(w->repo, &v->list, p)) < 0)
        return -1;
    const struct backup_verify_config config = {.turn = w->job.begun_ms / period_ms,
                                                .shares =
                                                    (uint32_t)body_number(w->spec, "shares", 1),
                                                .run = v->run,
                                                .on_damage = on_damage,
                                                .on_progress = on_progress,
                                                .arg = v};
    if (backup_verify(w->repo, &config, &done, p) < 0 ||
        (done.damaged + done.repaired > 0 && v->run != NULL && damage_save(v->run, p) < 0) ||
        (body_flag(w->spec, "source") && compare_all(v, p) < 0) ||
        record(v, config.shares == 1, p) < 0)
        return -1;
    return conclude(v, &done, p);
}

int job_verify(struct worker *w, struct problem *p)
{
    struct verification v = {.w = w};
    const int result = verify(&v, p);

    backup_run_close(v.run);
    backup_points_deinit(&v.list);
    return result;
}
