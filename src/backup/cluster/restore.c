/*
 * The restore job: chooses a restore point, downloads its objects into hidden images (fill.c), and
 * makes those visible (publish.c). If the worker process is interrupted, the next one continues
 * with the same point. A restore of one path or bucket goes on in ../excerpt/.
 */

#include "backup/cluster/plan.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "admin/api/backup/backup.h"
#include "backup/browse/listing.h"
#include "backup/cluster/remarks.h"
#include "backup/cluster/rights.h"
#include "backup/excerpt/excerpt.h"
#include "base/pool.h"

struct restore {
    struct worker *w;
    struct backup_point *point;
    struct plan plan;
    struct fill_losses losses;
    bool is_historical; /* the point is not the newest */
    bool was_filled;    /* by an earlier worker, which alone has counted the losses */
};

/* Times are shown in whole seconds, so a time stands for the end of its second. */
static int64_t wanted_time_ms(const json_t *spec)
{
    return (int64_t)body_number(spec, "at_seconds", INT64_MAX / 2000) * 1000 + 999;
}

static int load_point(struct worker *w, uint64_t run, struct backup_point **out, struct problem *p)
{
    if (backup_point_load(w->repo, run, out, p) == 0)
        return 0;
    if (backup_error_is_loss(p))
        worker_record_damage(w, run, 0);
    return -1;
}

static int load_listed(struct restore *r, struct backup_point **out, struct problem *p)
{
    struct worker *w = r->w;
    const uint64_t wanted = w->job.aim != 0 ? w->job.aim : body_number(w->spec, "point", 0);
    struct backup_points list;

    if (backup_points_list(w->repo, &list, p) < 0)
        return -1;
    const struct backup_retained *point =
        wanted == 0 ? backup_points_at(&list, wanted_time_ms(w->spec)) : NULL;
    for (size_t i = 0; i < list.count; i++)
        point = list.points[i].run == wanted ? &list.points[i] : point;
    r->is_historical = point != NULL && point != &list.points[list.count - 1];
    const uint64_t run = point != NULL ? point->run : 0;
    const int result = worker_record_points(w, &list, false, p);
    backup_points_deinit(&list);
    if (result < 0 || run != 0)
        return result < 0 ? -1 : load_point(w, run, out, p);
    w->retries = false;
    problem_set(p, PROBLEM_NOT_FOUND, "no_restore_point",
                "the repository has no such restore point");
    problem_action(p, "see skerry backup list");
    return -1;
}

static int make_plan(struct restore *r, struct problem *p)
{
    const json_t *names = json_object_get(r->w->spec, "names");

    if (plan_make(plan_manifest_of(r->point), r->w->spec, &r->plan, p) == 0)
        return 0;
    for (size_t i = 0; place_is_absent(p) && i < json_array_size(names); i++) {
        const char *name = json_string_value(json_array_get(names, i));
        if (name != NULL && backup_right_subject(name) == NULL &&
            backup_point_find(r->point, name) == NULL) {
            listing_suggest_point(r->w->repo, name, "", p);
            break;
        }
    }
    return -1;
}

/* The state learns of the point at once, so that retention spares it. */
static int choose_point(struct restore *r, struct problem *p)
{
    struct worker *w = r->w;

    r->is_historical = body_flag(w->spec, "unlisted");
    if ((r->is_historical
             ? backup_point_load_unlisted(w->repo, wanted_time_ms(w->spec), &r->point, p)
             : load_listed(r, &r->point, p)) < 0)
        return -1;
    if (!backup_spec_is_excerpt(w->spec) && make_plan(r, p) < 0)
        return -1;
    if (w->job.aim != 0 && w->job.aim != r->point->run)
        return backup_fail(p, BACKUP_MISSING, "restore point %u is gone", w->job.aim);
    w->job.aim = (uint32_t)r->point->run;
    return worker_report(w, p);
}

static int fill_and_report(struct restore *r, struct problem *p)
{
    struct fill_order *orders = mem_zalloc((r->plan.count + 1) * sizeof(*orders));
    struct fill_losses *losses = body_flag(r->w->spec, "salvage") ? &r->losses : NULL;
    uint32_t object;

    for (uint32_t i = 0; i < r->plan.count; i++)
        orders[i].item = &r->plan.items[i];
    const int result = fill_items(r->w, orders, r->plan.count, losses, &object, p);
    free(orders);
    if (result < 0 && backup_error_is_loss(p))
        worker_record_damage(r->w, r->plan.point, object);
    return result;
}

static int check_rights(struct restore *r, struct problem *p)
{
    struct rights rights;

    rights_open(&rights, r->w, &r->plan);
    const int result = rights_check(&rights, p);
    rights_close(&rights);
    return result;
}

static int fill(struct restore *r, struct problem *p)
{
    struct worker *w = r->w;

    if (plan_check_names(worker_map(w), &r->plan, p) < 0 || check_rights(r, p) < 0 ||
        plan_place(w, &r->plan, p) < 0)
        return -1;
    w->retries = true; /* from here on, giving up would waste what was downloaded */
    return fill_and_report(r, p) < 0 ? -1 : fill_settle(w, &r->plan, p);
}

/* Old objects would expire as soon as they are back. */
static int pause_lifecycle(struct worker *w, struct problem *p)
{
    char name[META_NAME_MAX], since[24];

    setting_key(SETTING_PAUSE_LIFECYCLE, name, sizeof(name));
    snprintf(since, sizeof(since), "%" PRIu64, loop_wall_ms(w->io.loop));
    return worker_command(w,
                          (struct meta_command){.kind = META_SETTING_SET,
                                                .setting_set = {.name = name, .value = since}},
                          p);
}

static int conclude(const struct restore *r, bool has_paused, struct problem *p)
{
    const struct plan *plan = &r->plan;
    char what[META_NAME_MAX + 32];

    if (r->losses.ranges > 0 || (r->was_filled && body_flag(r->w->spec, "salvage"))) {
        r->w->retries = false;
        if (r->was_filled) {
            problem_set(p, PROBLEM_PARTIAL, "backup_salvaged",
                        "restored, possibly with zeros in place of lost ranges");
            problem_why(p, "the job was interrupted, and has no count of them");
        } else {
            problem_set(p, PROBLEM_PARTIAL, "backup_salvaged",
                        "restored with zeros in place of %" PRIu64 " lost range%s",
                        r->losses.ranges, r->losses.ranges == 1 ? "" : "s");
            problem_why(p, "the first is in %s", r->losses.first);
        }
        problem_action(
            p, "backup extract --salvage lists those of an image; check volumes with volume check");
        return -1;
    }
    if (plan->count == 1)
        snprintf(what, sizeof(what), "%s", plan->items[0].name);
    else if (plan->count == 0 && !plan->is_everything)
        snprintf(what, sizeof(what), "the named rights");
    else
        snprintf(what, sizeof(what), "%u images and volumes", plan->count);
    snprintf(r->w->result, sizeof(r->w->result), "Restored %s from point %u.%s", what, plan->point,
             has_paused ? " Lifecycle rules are paused until skerry jobs resume lifecycle." : "");
    return remark_holes_of(plan).bytes > 0 ? holes_fail(r->w, plan->point, p) : 0;
}

static int restore(struct restore *r, struct problem *p)
{
    struct worker *w = r->w;

    w->retries = w->job.aim != 0;
    if (worker_open_repo(w, false, p) < 0 || choose_point(r, p) < 0)
        return -1;
    if (backup_spec_is_excerpt(w->spec))
        return excerpt_restore(w, r->point, p);
    if (!r->was_filled && fill(r, p) < 0)
        return -1;
    const bool pauses = r->is_historical && r->plan.buckets_count > 0;
    if ((pauses && pause_lifecycle(w, p) < 0) || plan_publish(w, &r->plan, p) < 0)
        return -1;
    return conclude(r, pauses, p);
}

int job_restore(struct worker *w, struct problem *p)
{
    struct restore r = {.w = w, .was_filled = w->job.point != 0};
    const int result = restore(&r, p);

    if (result < 0 && (backup_error_is_loss(p) || p->kind == PROBLEM_USAGE))
        w->retries = false;
    plan_free(&r.plan);
    backup_point_free(r.point);
    return result;
}
