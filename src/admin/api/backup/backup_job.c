/*
 * Routes that create, show and cancel the jobs of a backup target, such as a backup, a verification
 * or a restore. The request's body is stored as the job's specification.
 */

#include "admin/api/backup/backup.h"

#include <stdio.h>
#include <string.h>

#include "admin/internal.h"
#include "admin/json.h"
#include "base/text.h"
#include "gw/s3/protocol/http.h"
#include "meta/level.h"
#include "meta/retention.h"

enum {
    DAY_S = 24 * 3600,
    EVERY_S_MAX = 366 * DAY_S,
    LATE_S_MIN = 300,
    FOLLOW_EVERY_S = 30,
    FOLLOW_LATE_S = 3600,
};

/* ---- Showing ---- */

static const char *state_of(const struct map_backup_job *j, uint64_t now_ms)
{
    if (j->due_ms == 0)
        return j->problem != PROBLEM_NONE ? "failed" : "done";
    return j->is_running ? "running" : j->due_ms > now_ms ? "waiting" : "queued";
}

static json_t *json_error(const struct map_backup_job *j)
{
    if (j->problem == PROBLEM_NONE)
        return json_null();
    const enum problem_kind kind = j->problem < PROBLEM_KIND_COUNT ? j->problem : PROBLEM_FAILED;
    return json_pack("{s:i, s:o, s:o, s:o}", "exit_code", problem_exit_code(kind), "code",
                     problem_text(j->code), "message", problem_text(j->message), "action",
                     problem_text(j->action));
}

static json_t *json_number_or_null(uint64_t number, bool is_known)
{
    return is_known ? json_integer((json_int_t)number) : json_null();
}

/* Viewers see jobs, but not the names of files and objects. */
static json_t *json_options(const struct map_backup_job *j)
{
    json_t *options = json_loads(j->spec, 0, NULL);

    if (json_object_del(options, "path") == 0)
        json_object_del(options, "as");
    return options;
}

json_t *admin_json_backup_job(const struct map *m, const struct map_backup_job *j, uint64_t now_ms)
{
    const bool has_result = j->problem == PROBLEM_NONE && j->message[0] != '\0';
    char name[META_NAME_MAX];

    map_backup_job_name(m, j, name);
    return json_pack(
        "{s:s, s:s, s:s, s:o?, s:i, s:I, s:o, s:o, s:o, s:o, s:o, s:b, s:I, s:o, s:o, s:o?}",
        "name", name, "kind", map_backup_kind_name(j->kind), "state", state_of(j, now_ms),
        "options", json_options(j), "percent", (int)j->percent, "moved_bytes", (json_int_t)j->bytes,
        "point", json_number_or_null(j->point, j->point != 0), "every_seconds",
        json_number_or_null(j->every_s, j->every_s != 0), "next",
        admin_json_time(j->due_ms > now_ms ? j->due_ms / 1000 : 0), "good_as_of",
        admin_json_time(j->good_ms / 1000), "lag_seconds",
        json_number_or_null(map_backup_job_lag_ms(j, now_ms) / 1000,
                            j->every_s != 0 && j->good_ms != 0),
        "late", map_backup_job_is_late(j, now_ms), "failures", (json_int_t)j->failures, "result",
        has_result ? problem_text(j->message) : json_null(), "error", json_error(j), "counters",
        json_loads(j->stats, 0, NULL));
}

static void answer_job(struct admin_op *op, unsigned status, const struct map_backup_job *j)
{
    struct problem p;

    if (j != NULL) {
        admin_answer(
            op, status,
            admin_json_backup_job(op->admin->map, j, loop_wall_ms(op->admin->config.loop)));
        return;
    }
    problem_set(&p, PROBLEM_NOT_FOUND, "job_not_found", "there is no such backup job");
    problem_why(&p, "it was cancelled, its target was removed, or it ended long ago");
    problem_action(&p, "see skerry jobs and skerry backup target list");
    admin_answer_problem(op, &p);
}

void admin_backup_job_added(struct admin_op *op)
{
    answer_job(op, op->route->creates ? 201 : 200,
               map_backup_job(op->admin->map, (uint32_t)op->u.call.result.id));
}

static void show_job(struct admin_op *op)
{
    answer_job(op, 200, map_backup_job_by_name(op->admin->map, op->name));
}

static void list_jobs(struct admin_op *op)
{
    const struct map *m = op->admin->map;
    const uint64_t now_ms = loop_wall_ms(op->admin->config.loop);
    json_t *list = json_array();

    for (uint32_t i = 0; i < m->backup_jobs_count; i++)
        json_array_append_new(list, admin_json_backup_job(m, &m->backup_jobs[i], now_ms));
    admin_answer(op, 200, list);
}

/* ---- Checking what a request asks for ---- */

static bool invalid(struct problem *p, const char *message, const char *action)
{
    problem_set(p, PROBLEM_USAGE, "invalid_value", "%s", message);
    problem_action(p, "%s", action);
    return false;
}

static const char *without_prefix(const char *name)
{
    const size_t len = strlen(MAP_VOLUME_PREFIX);

    return strncmp(name, MAP_VOLUME_PREFIX, len) == 0 ? name + len : name;
}

const char *backup_right_subject(const char *name)
{
    static const char *const prefixes[] = {BACKUP_USER_PREFIX, BACKUP_KEY_PREFIX,
                                           BACKUP_SETTING_PREFIX, BACKUP_ACCESS_PREFIX};

    for (size_t i = 0; name != NULL && i < COUNT_OF(prefixes); i++) {
        if (strncmp(name, prefixes[i], strlen(prefixes[i])) == 0)
            return name + strlen(prefixes[i]);
    }
    return NULL;
}

/* m: they must exist in it; or NULL, for a restore, whose worker looks for the rights that it names. */
static bool check_names(const struct map *m, const json_t *body, struct problem *p)
{
    const json_t *names = json_object_get(body, "names");

    for (size_t i = 0; i < json_array_size(names); i++) {
        const char *name = json_string_value(json_array_get(names, i));
        if (m == NULL && backup_right_subject(name) != NULL)
            continue;
        if (name == NULL || !name_is_valid(without_prefix(name)))
            return invalid(p, "a name is not valid", "name images, or volumes as volume:NAME");
        if (m == NULL || admin_image_of_subject(m, name) != NULL)
            continue;
        problem_set(p, PROBLEM_NOT_FOUND, "image_not_found",
                    "there is no image or volume \"%.140s\"", name);
        problem_action(p, "see skerry image list; name a volume as volume:NAME");
        return false;
    }
    return true;
}

static int count_selections(const json_t *body)
{
    return body_flag(body, "all") + (json_array_size(json_object_get(body, "names")) > 0) +
           (body_text(body, "label") != NULL);
}

static bool check_writable(const struct map_backup_target *t, struct problem *p)
{
    if (!t->is_foreign)
        return true;
    problem_set(p, PROBLEM_NOT_PERMITTED, "backup_refused",
                "another cluster writes the repository of %s", t->name);
    problem_action(p, "restore from it, and add a target with another URL for new backups");
    return false;
}

static bool check_plan(const struct admin_op *op, const struct map_backup_target *t,
                       int selections_min, struct problem *p)
{
    const char *keep = body_text(op->body, "keep"), *label = body_text(op->body, "label");
    const char *group = body_text(op->body, "group_by_label"), *why;
    char labels[META_LABELS_MAX];
    struct retention retention;

    if (!check_writable(t, p))
        return false;
    if (count_selections(op->body) > 1 || count_selections(op->body) < selections_min)
        return invalid(p, "it is not clear what to back up",
                       "give one of names, --label and --all");
    if ((label != NULL &&
         (label[0] == '\0' || !map_labels_parse(label, META_LEVEL_LAST, labels))) ||
        (group != NULL && !name_is_valid(group)))
        return invalid(p, "the label is not valid",
                       "--label takes words like team=web, and --group-by-label a key like vm");
    if (keep != NULL && (why = retention_parse(keep, &retention)) != NULL) {
        invalid(p, "--keep is not valid", "write it like last=3,hourly=24,daily=30");
        problem_why(p, "%s", why);
        return false;
    }
    return check_names(op->admin->map, op->body, p);
}

/* "POOL", "OLD=NEW", or several with commas between them. */
static bool check_pools(const struct map *m, const json_t *body, struct problem *p)
{
    const char *text = body_text(body, "pools");
    char copy[MAP_BACKUP_JSON_SIZE];

    if (text == NULL || !str_copy(copy, sizeof(copy), text))
        return true; /* one that is too long is refused with the rest */
    for (char *rest = copy; rest != NULL;) {
        const char *item = strsep(&rest, ","), *equals = strchr(item, '=');
        const char *to = equals != NULL ? equals + 1 : item;
        if (name_is_valid(to) && admin_find_pool(m, to) != NULL)
            continue;
        problem_set(p, PROBLEM_NOT_FOUND, "pool_not_found", "there is no pool \"%.100s\"", to);
        problem_action(p, "see skerry pool list; --pool takes POOL, or OLD=NEW, with commas");
        return false;
    }
    return true;
}

static bool names_bucket(const char *name)
{
    return name != NULL && strncmp(name, BACKUP_BUCKET_PREFIX, strlen(BACKUP_BUCKET_PREFIX)) == 0;
}

bool backup_spec_is_excerpt(const json_t *spec)
{
    const json_t *names = json_object_get(spec, "names");
    bool is_excerpt = body_text(spec, "path") != NULL;

    for (size_t i = 0; i < json_array_size(names); i++)
        is_excerpt |= names_bucket(json_string_value(json_array_get(names, i)));
    return is_excerpt;
}

static bool is_bucket_name(const char *name)
{
    name += names_bucket(name) ? strlen(BACKUP_BUCKET_PREFIX) : 0;
    return s3_bucket_name_is_valid((struct slice){name, strlen(name)});
}

/* The worker checks the paths. */
static bool check_excerpt(const struct admin_op *op, struct problem *p)
{
    const json_t *body = op->body, *names = json_object_get(body, "names");
    const char *name = json_string_value(json_array_get(names, 0)), *as = body_text(body, "as");

    if (json_array_size(names) != 1 || name == NULL ||
        (!names_bucket(name) && without_prefix(name) == name))
        return invalid(p, "a path or a bucket is restored by itself",
                       "name one volume:NAME or bucket:NAME");
    if (body_flag(body, "salvage") || body_text(body, "pools") != NULL)
        return invalid(p, "--salvage and --pool do not apply to a path or a bucket",
                       "leave them out; skerry backup extract can salvage files and objects");
    if (!names_bucket(name))
        return check_names(NULL, body, p);
    return (is_bucket_name(name) && (as == NULL || is_bucket_name(as))) ||
           invalid(p, "a bucket's name is not valid",
                   "use 3 to 63 lower-case letters, digits, hyphens and dots");
}

static size_t count_rights(const json_t *body)
{
    const json_t *names = json_object_get(body, "names");
    size_t count = 0;

    for (size_t i = 0; i < json_array_size(names); i++)
        count += backup_right_subject(json_string_value(json_array_get(names, i))) != NULL;
    return count;
}

static bool check_restore(const struct admin_op *op, struct problem *p)
{
    const json_t *body = op->body;
    const bool is_excerpt = backup_spec_is_excerpt(body);
    const char *as = is_excerpt ? NULL : body_text(body, "as");
    const size_t rights = count_rights(body);
    const size_t others = json_array_size(json_object_get(body, "names")) - rights;

    if (body_flag(body, "all") ? others > 0 : others + rights == 0)
        return invalid(p, "it is not clear what to restore", "give either names or --all");
    if (as != NULL && (body_flag(body, "all") || others > 1 || !name_is_valid(without_prefix(as))))
        return invalid(p, "--as takes a valid name for one image or volume",
                       "restore one at a time, or leave --as out");
    if (json_object_get(body, "point") != NULL && json_object_get(body, "at_seconds") != NULL)
        return invalid(p, "a point and a time are both given", "use --point or --at");
    if (body_flag(body, "unlisted") && json_object_get(body, "at_seconds") == NULL)
        return invalid(p, "--unlisted needs a time", "add --at with a time before the damage");
    return is_excerpt ? check_excerpt(op, p)
                      : check_names(NULL, body, p) && check_pools(op->admin->map, body, p);
}

static bool check_promote(const struct admin_op *op, const struct map_backup_target *t,
                          struct problem *p)
{
    const struct map *m = op->admin->map;
    const struct map_backup_job *j = map_backup_job_of(m, t->id, MAP_BACKUP_FOLLOW, true);
    const uint64_t wanted = body_number(op->body, "point", 0);
    bool is_possible = map_backup_job_of(m, t->id, MAP_BACKUP_PROMOTE, false) != NULL;

    for (uint32_t i = 0; i < m->notes_count; i++)
        is_possible |= m->notes[i].demoted != 0;
    if (j != NULL && (j->point < wanted || (j->good_ms == 0 && !is_possible))) {
        problem_set(p, PROBLEM_SAFETY, "standby_behind", "the standby does not have %s yet",
                    wanted != 0 ? "that restore point" : "a complete restore point");
        problem_action(p, "wait, and see skerry backup target show %s", t->name);
        return false;
    }
    if (j != NULL || is_possible)
        return true;
    problem_set(p, PROBLEM_NOT_FOUND, "no_standby", "this cluster is not a standby of %s", t->name);
    problem_why(p, "it was promoted already, or has never followed that target");
    problem_action(p,
                   "see what it serves with skerry image list; to become a standby, run skerry "
                   "standby follow %s",
                   t->name);
    return false;
}

/* ---- Ordering ---- */

/* The state recognises a repeated schedule by its text. So an equal one gets the text that is stored. */
static void reuse_standing_spec(const struct admin_op *op, enum map_backup_job_kind kind,
                                char spec[MAP_BACKUP_JSON_SIZE])
{
    const struct map *m = op->admin->map;
    const struct map_backup_target *t = map_backup_target_by_name(m, op->subject);
    const struct map_backup_job *j = t != NULL ? map_backup_job_of(m, t->id, kind, true) : NULL;

    if (j != NULL && backup_specs_are_equal(j->spec, spec))
        str_copy(spec, MAP_BACKUP_JSON_SIZE, j->spec);
}

static void order_with(struct admin_op *op, const json_t *options, enum map_backup_job_kind kind,
                       uint64_t every_s, uint64_t late_s)
{
    char *spec = admin_memory(op, MAP_BACKUP_JSON_SIZE);

    str_copy(spec, MAP_BACKUP_JSON_SIZE, "{}");
    if (options != NULL && !admin_backup_encode(op, options, spec))
        return;
    if (every_s != 0)
        reuse_standing_spec(op, kind, spec);
    op->u.call.command = (struct meta_command){
        .kind = META_BACKUP_JOB_ADD,
        .backup_job_add = {op->subject, kind, spec, (uint32_t)every_s, (uint32_t)late_s}};
    admin_submit(op);
}

static void order(struct admin_op *op, enum map_backup_job_kind kind, uint64_t every_s,
                  uint64_t late_s)
{
    order_with(op, op->body, kind, every_s, late_s);
}

/* Success is dated by the start of a run, so it is two periods old when a run ends just in time. */
static void order_periodic(struct admin_op *op, enum map_backup_job_kind kind)
{
    const uint64_t every_s = body_number(op->body, "every_seconds", 0);

    order(op, kind, every_s,
          every_s == 0 ? 0 : every_s + (every_s > LATE_S_MIN ? every_s : LATE_S_MIN));
}

static void order_backup(struct admin_op *op, enum map_backup_job_kind kind, int selections_min)
{
    const struct map_backup_target *t = admin_backup_target(op);
    struct problem p;

    if (t == NULL)
        return;
    if (check_plan(op, t, selections_min, &p))
        order_periodic(op, kind);
    else
        admin_answer_problem(op, &p);
}

static void order_run(struct admin_op *op)
{
    order_backup(op, MAP_BACKUP_RUN, 0);
}

static void order_schedule(struct admin_op *op)
{
    order_backup(op, MAP_BACKUP_RUN, 1);
}

static void order_demote(struct admin_op *op)
{
    order_backup(op, MAP_BACKUP_DEMOTE, 0);
}

static void order_refresh(struct admin_op *op)
{
    if (admin_backup_target(op) != NULL)
        order(op, MAP_BACKUP_OPEN, 0, 0);
}

static void order_verify(struct admin_op *op)
{
    if (admin_backup_target(op) != NULL)
        order_periodic(op, MAP_BACKUP_VERIFY);
}

static void order_deletion(struct admin_op *op, enum map_backup_job_kind kind)
{
    const struct map_backup_target *t = admin_backup_target(op);
    struct problem p;

    if (t == NULL)
        return;
    if (check_writable(t, &p))
        order(op, kind, 0, 0);
    else
        admin_answer_problem(op, &p);
}

static void order_prune(struct admin_op *op)
{
    order_deletion(op, MAP_BACKUP_PRUNE);
}

static void order_forget(struct admin_op *op)
{
    order_deletion(op, MAP_BACKUP_FORGET);
}

static void order_restore(struct admin_op *op)
{
    struct problem p;

    if (admin_backup_target(op) == NULL)
        return;
    if (check_restore(op, &p))
        order(op, MAP_BACKUP_RESTORE, 0, 0);
    else
        admin_answer_problem(op, &p);
}

static void order_follow(struct admin_op *op)
{
    const struct map_backup_target *t = admin_backup_target(op);
    struct problem p;

    if (t == NULL)
        return;
    if (t->is_foreign ? check_pools(op->admin->map, op->body, &p)
                      : invalid(&p, "this cluster writes that repository itself",
                                "run skerry standby follow on the other cluster"))
        order(op, MAP_BACKUP_FOLLOW, body_number(op->body, "every_seconds", FOLLOW_EVERY_S),
              body_number(op->body, "max_lag_seconds", FOLLOW_LATE_S));
    else
        admin_answer_problem(op, &p);
}

/* A promotion may fetch a point, so it keeps the follower's choice of pools. */
static json_t *promote_options(const struct admin_op *op, uint32_t target)
{
    const struct map *m = op->admin->map;
    const struct map_backup_job *j = map_backup_job_of(m, target, MAP_BACKUP_FOLLOW, true);
    json_t *options = op->body != NULL ? json_deep_copy(op->body) : json_object();

    j = j != NULL ? j : map_backup_job_of(m, target, MAP_BACKUP_PROMOTE, false);
    json_t *before = j != NULL ? json_loads(j->spec, 0, NULL) : NULL;
    if (body_text(before, "pools") != NULL)
        json_object_set(options, "pools", json_object_get(before, "pools"));
    if (body_flag(before, "skip_space_check"))
        json_object_set_new(options, "skip_space_check", json_true());
    json_decref(before);
    return options;
}

static void order_promote(struct admin_op *op)
{
    const struct map_backup_target *t = admin_backup_target(op);
    struct problem p;

    if (t == NULL)
        return;
    if (!check_promote(op, t, &p)) {
        admin_answer_problem(op, &p);
        return;
    }
    json_t *options = promote_options(op, t->id);
    order_with(op, options, MAP_BACKUP_PROMOTE, 0, 0);
    json_decref(options);
}

/* ---- Ending ---- */

static void remove_job(struct admin_op *op, const struct map_backup_job *j)
{
    if (j == NULL || j->due_ms == 0) {
        answer_job(op, 200, NULL);
        return;
    }
    op->u.call.command =
        (struct meta_command){.kind = META_BACKUP_JOB_REMOVE, .backup_job_remove = {j->id}};
    admin_submit(op);
}

static void cancel_job(struct admin_op *op)
{
    struct problem p;

    if (admin_look_first(op))
        return;
    const struct map_backup_job *j = map_backup_job_by_name(op->admin->map, op->name);
    if (j == NULL || j->every_s == 0) {
        remove_job(op, j);
        return;
    }
    invalid(&p, "this job runs on a schedule",
            "stop it for now with skerry jobs pause backup, or end the schedule with --every none");
    admin_answer_problem(op, &p);
}

static void unschedule(struct admin_op *op, enum map_backup_job_kind kind)
{
    const struct map_backup_target *t = admin_backup_target(op);

    if (t != NULL)
        remove_job(op, map_backup_job_of(op->admin->map, t->id, kind, true));
}

static void unschedule_runs(struct admin_op *op)
{
    unschedule(op, MAP_BACKUP_RUN);
}

static void unschedule_verification(struct admin_op *op)
{
    unschedule(op, MAP_BACKUP_VERIFY);
}

static void job_removed(struct admin_op *op)
{
    admin_answer(op, 200, json_pack("{s:s, s:b}", "name", op->name, "deleted", true));
}

/* ---- Routes ---- */

/* clang-format off */
#define SELECTION_FIELDS \
    {"names", FIELD_ARRAY, .items = "String", .text = "images, and volumes as volume:NAME"}, \
    {"all", FIELD_BOOLEAN, .flag = "--all", .text = "all images, volumes and buckets"}, \
    {"label", FIELD_STRING, .flag = "--label", .value = "LABELS", \
     .text = "the images and volumes that have these labels"}, \
    {"group_by_label", FIELD_STRING, .flag = "--group-by-label", .value = "KEY", \
     .text = "take those with the same value of this label at one moment"}, \
    {"together", FIELD_BOOLEAN, .flag = "--together", .text = "take all of them at one moment"}
#define EVERY_FIELD(help_text) \
    "every_seconds", FIELD_INTEGER, .min = 1, .max = EVERY_S_MAX, .flag = "--every", \
    .value = "TIME", .form = FLAG_TIME, .example = "15min", .text = (help_text)
#define POOLS_FIELD \
    "pools", FIELD_STRING, .flag = "--pool", .value = "POOLS", \
    .text = "where data goes: POOL for all of it, or OLD=NEW; several are separated by commas"
#define SPACE_FIELD \
    "skip_space_check", FIELD_BOOLEAN, .flag = "--skip-space-check", \
    .text = "begin even if the data may not fit"
/* clang-format on */

static const struct field run_fields[] = {SELECTION_FIELDS, {0}};

static const struct field schedule_fields[] = {
    SELECTION_FIELDS,
    {EVERY_FIELD("make a restore point this often; `none` ends the schedule"), .is_required = true},
    {"keep", FIELD_STRING, .flag = "--keep", .value = "RULES", .is_required = true,
     .text = "the points to keep, such as last=3,hourly=24,daily=30,weekly=8,monthly=12,yearly=3"},
    {"lock_seconds", FIELD_INTEGER, .max = INT64_C(10) * EVERY_S_MAX, .flag = "--lock",
     .value = "TIME", .form = FLAG_TIME, .example = "14d",
     .text = "protect each point with S3 object lock for this long"},
    {0},
};

static const struct field verify_fields[] = {
    {EVERY_FIELD("verify this often instead of once; `none` ends that")},
    {"shares", FIELD_INTEGER, .min = 1, .max = 10000, .flag = "--shares", .value = "N",
     .text = "read one of N parts each time, in rotation (default: everything)"},
    {"source", FIELD_BOOLEAN, .flag = "--source",
     .text = "also compare the newest point with the snapshots that it was read from"},
    {0},
};

static const struct field forget_fields[] = {
    {"point", FIELD_INTEGER, .min = 1, .max = UINT32_MAX, .is_required = true,
     .text = "the restore point to delete"},
    {0},
};

static const struct field restore_fields[] = {
    {"names", FIELD_ARRAY, .items = "String",
     .text = "images, and volumes as volume:NAME; or one bucket as bucket:NAME. Rights that were "
             "removed since come back only if they are named: user:NAME, key:ID, setting:NAME, "
             "access:IMAGE or access:volume:NAME"},
    {"path", FIELD_STRING, .flag = "--path", .value = "PATH",
     .text = "only this file or directory of a volume, or this key or prefix of a bucket"},
    {"all", FIELD_BOOLEAN, .flag = "--all",
     .text = "all images, volumes and buckets, and the configuration"},
    {"as", FIELD_STRING, .flag = "--as", .value = "NAME", .text = "restore it under this name"},
    {"point", FIELD_INTEGER, .min = 1, .max = UINT32_MAX, .flag = "--point", .value = "N",
     .text = "the restore point (default: the newest)"},
    {"at_seconds", FIELD_INTEGER, .max = INT64_MAX / 2000, .flag = "--at", .value = "TIME",
     .form = FLAG_CUSTOM,
     .text = "use the last point at or before this time, in seconds since 1970",
     .help = "use the last point at or before this time, such as 2027-01-31T12:00:00Z"},
    {POOLS_FIELD},
    {"unlisted", FIELD_BOOLEAN, .flag = "--unlisted",
     .text = "also consider points that were pruned, but are still locked; needs --at"},
    {"salvage", FIELD_BOOLEAN, .flag = "--salvage",
     .text = "restore zeros where the repository is damaged, instead of failing"},
    {SPACE_FIELD},
    {0},
};

static const struct field follow_fields[] = {
    {EVERY_FIELD("look for a new point this often (default 30s)")},
    {"max_lag_seconds", FIELD_INTEGER, .min = 1, .max = EVERY_S_MAX, .flag = "--max-lag",
     .value = "TIME", .form = FLAG_TIME, .example = "2h",
     .text = "raise STANDBY_LATE if the standby's data is older than this (default 1h)"},
    {POOLS_FIELD},
    {"take_over", FIELD_BOOLEAN, .flag = "--yes",
     .text = "take over images and volumes of the same names, even if they are not demoted"},
    {SPACE_FIELD},
    {0},
};

static const struct field promote_fields[] = {
    {"point", FIELD_INTEGER, .min = 1, .max = UINT32_MAX, .flag = "--point", .value = "N",
     .text = "refuse unless the standby has at least this point",
     .help = "wait until the standby has at least this point"},
    {"now", FIELD_BOOLEAN, .flag = "--now",
     .text = "publish the point that the standby has, without fetching a newer one"},
    {0},
};

#define ORDER(action, role, event, name, text)                                     \
    ROUTE(POST, "backup-targets/{name}/" action, role, SCOPE_CLOSED, event),       \
        .id = (name), .summary = (text), .tag = "backups", .returns = "BackupJob", \
        .finish = admin_backup_job_added

const struct route backup_job_routes[] = {
    {ORDER("run", ROLE_OPERATOR, "began a backup to", "runBackup", "Make a restore point"),
     .event_flags = EVENT_EVERYDAY, .body = run_fields, .body_is_optional = true,
     .start = order_run},

    {ORDER("schedule", ROLE_ADMIN, "scheduled backups to", "scheduleBackups", "Schedule backups"),
     .body = schedule_fields, .query = consent_fields, .start = order_schedule},

    {ROUTE(DELETE, "backup-targets/{name}/schedule", ROLE_ADMIN, SCOPE_CLOSED,
           "ended the schedule of backups to"),
     .id = "unscheduleBackups", .summary = "End the schedule of backups", .tag = "backups",
     .returns = "Deleted", .start = unschedule_runs, .finish = job_removed},

    {ORDER("verify", ROLE_OPERATOR, "began to verify backup target", "verifyBackups",
           "Verify a repository, once or on a schedule"),
     .event_flags = EVENT_EVERYDAY, .body = verify_fields, .body_is_optional = true,
     .start = order_verify},

    {ROUTE(DELETE, "backup-targets/{name}/verify", ROLE_OPERATOR, SCOPE_CLOSED,
           "ended the scheduled verification of"),
     .id = "unscheduleVerification", .summary = "End the scheduled verification", .tag = "backups",
     .returns = "Deleted", .start = unschedule_verification, .finish = job_removed},

    {ORDER("refresh", ROLE_OPERATOR, "refreshed the restore points of", "refreshRestorePoints",
           "Read the list of restore points again"),
     .event_flags = EVENT_EVERYDAY, .start = order_refresh},

    {ORDER("prune", ROLE_OPERATOR, "began to prune backup target", "pruneBackups",
           "Delete expired restore points, and what failed backups have left"),
     .start = order_prune},

    {ORDER("forget", ROLE_ADMIN, "began to delete a restore point of", "forgetRestorePoint",
           "Delete a restore point"),
     .body = forget_fields, .start = order_forget},

    {ORDER("restore", ROLE_ADMIN, "began a restore from", "restoreBackup",
           "Restore from a restore point"),
     .body = restore_fields, .start = order_restore},

    {ORDER("follow", ROLE_ADMIN, "became a standby of", "followBackups",
           "Become a standby that follows a repository"),
     .body = follow_fields, .body_is_optional = true, .start = order_follow},

    {ORDER("promote", ROLE_ADMIN, "promoted the standby of", "promoteStandby",
           "Promote a standby, or undo a demotion"),
     .body = promote_fields, .body_is_optional = true, .start = order_promote},

    {ORDER("demote", ROLE_ADMIN, "demoted this cluster in favour of", "demoteCluster",
           "Stop all writers, and make a final restore point"),
     .start = order_demote},

    {ROUTE(GET, "backup-jobs", ROLE_VIEWER, SCOPE_CLOSED, NO_EVENT), .id = "listBackupJobs",
     .summary = "List backup jobs, recent finished ones too", .tag = "backups",
     .lists = "BackupJob", .start = admin_catch_up, .finish = list_jobs},

    {ROUTE(GET, "backup-jobs/{name}", ROLE_VIEWER, SCOPE_CLOSED, NO_EVENT), .id = "getBackupJob",
     .summary = "Get a backup job", .tag = "backups", .returns = "BackupJob",
     .start = admin_catch_up, .finish = show_job},

    {ROUTE(DELETE, "backup-jobs/{name}", ROLE_OPERATOR, SCOPE_CLOSED, "cancelled backup job"),
     .id = "cancelBackupJob", .summary = "Cancel a backup job", .tag = "backups",
     .returns = "Deleted", .start = cancel_job, .finish = job_removed},
    {0},
};
