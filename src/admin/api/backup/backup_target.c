/*
 * Routes that add, show, change and remove backup targets (directories or S3 buckets), and list
 * their restore points. These routes never contact a target: only worker processes do.
 */

#include "admin/api/backup/backup.h"

#include <gnutls/gnutls.h>
#include <stdio.h>
#include <string.h>

#include "admin/internal.h"
#include "admin/json.h"
#include "base/text.h"
#include "meta/map/map_backup_trial.h"
#include "net/seal.h"

static_assert((int)SEAL_LONG_TEXT <= (int)MAP_BACKUP_SEALED_SIZE, "a row holds the sealed text");
static_assert(BACKUP_KEY_DIGITS + BACKUP_SECRET_MAX <= SEAL_LONG_PLAIN_MAX, "a seal holds both");

/* What a command points to, in the op's memory. */
struct target_texts {
    char location[MAP_BACKUP_JSON_SIZE];
    char sealed[MAP_BACKUP_SEALED_SIZE], was_sealed[MAP_BACKUP_SEALED_SIZE];
};

static const struct map_backup_target *find_target(struct admin_op *op)
{
    const struct map_backup_target *t = map_backup_target_by_name(op->admin->map, op->name);
    struct problem p;

    if (t != NULL) {
        str_copy(op->subject, sizeof(op->subject), t->name);
        return t;
    }
    problem_set(&p, PROBLEM_NOT_FOUND, "backup_target_not_found",
                "there is no backup target \"%.100s\"", op->name);
    problem_action(&p, "see skerry backup target list");
    admin_answer_problem(op, &p);
    return NULL;
}

const struct map_backup_target *admin_backup_target(struct admin_op *op)
{
    return admin_look_first(op) ? NULL : find_target(op);
}

/* ---- Showing ---- */

static json_t *json_standing(const struct admin_op *op, uint32_t target,
                             enum map_backup_job_kind kind)
{
    const struct map *m = op->admin->map;
    const struct map_backup_job *j = map_backup_job_of(m, target, kind, true);

    if (j == NULL && kind == MAP_BACKUP_FOLLOW)
        j = map_backup_job_of(m, target, MAP_BACKUP_PROMOTE, false);
    return j != NULL ? admin_json_backup_job(m, j, loop_wall_ms(op->admin->config.loop))
                     : json_null();
}

static json_t *json_flaws(uint32_t flaws, const char *url)
{
    json_t *list = json_array();

    for (enum backup_flaw flaw = 0; flaw < BACKUP_FLAWS; flaw++) {
        if ((flaws & 1u << flaw) != 0)
            json_array_append_new(list,
                                  json_pack("{s:s, s:s, s:s}", "code", backup_flaw_words[flaw].code,
                                            "message", backup_flaw_words[flaw].what, "needs",
                                            backup_flaw_needs(flaw, url)));
    }
    return list;
}

static json_t *json_trial(const struct admin *a, uint32_t target, const char *url,
                          const struct map_node *n)
{
    const struct map_backup_trial *trial = map_backup_trial(a->map, target, n->id);
    const uint32_t flaws = trial != NULL ? trial->flaws : 0;
    const char *state = trial == NULL ? "pending" : flaws != 0 ? "flawed" : "ok";

    return json_pack("{s:s, s:b, s:s, s:o, s:o, s:o}", "node", n->name, "up",
                     a->config.node_is_up(a->config.arg, n->id), "state", state, "time",
                     admin_json_time(trial != NULL ? trial->tried_ms / 1000 : 0), "flaws",
                     json_flaws(flaws, url), "error",
                     flaws != 0 ? problem_text(trial->message) : json_null());
}

/* One for each voter. */
static json_t *json_trials(const struct admin *a, uint32_t target, const char *url)
{
    json_t *list = json_array();
    struct raft_core_status raft;

    meta_group(a->config.meta, &raft);
    for (uint32_t i = 0; i < raft.members_count; i++) {
        const struct map_node *n = map_node(a->map, raft.members[i].id);
        if (n != NULL && raft.members[i].role == RAFT_CORE_VOTER)
            json_array_append_new(list, json_trial(a, target, url != NULL ? url : "", n));
    }
    return list;
}

static json_t *json_target(const struct admin_op *op, const struct map_backup_target *t)
{
    uint32_t count, damaged = 0;
    const struct map_backup_point *points = map_backup_points_of(op->admin->map, t->id, &count);
    json_t *location = json_loads(t->location, 0, NULL);

    for (uint32_t i = 0; i < count; i++)
        damaged += points[i].is_damaged;
    json_t *object = json_pack(
        "{s:s, s:s?, s:s?, s:s?, s:O?, s:b, s:I, s:I, s:o, s:I, s:o, s:o, s:o, s:o}", "name",
        t->name, "url", body_text(location, "url"), "endpoint", body_text(location, "endpoint"),
        "region", body_text(location, "region"), "bytes_per_second",
        json_object_get(location, "bytes_per_second"), "writable", !t->is_foreign, "points",
        (json_int_t)count, "damaged_points", (json_int_t)damaged, "newest_point",
        admin_json_time(count > 0 ? points[count - 1].time_ms / 1000 : 0), "stored_bytes",
        (json_int_t)t->stored_bytes, "listed", admin_json_time(t->listed_ms / 1000), "schedule",
        json_standing(op, t->id, MAP_BACKUP_RUN), "verification",
        json_standing(op, t->id, MAP_BACKUP_VERIFY), "standby",
        json_standing(op, t->id, MAP_BACKUP_FOLLOW));
    json_object_set_new(object, "refused_deletions",
                        json_integer((json_int_t)t->refused_deletions));
    json_object_set_new(object, "trials",
                        json_trials(op->admin, t->id, body_text(location, "url")));
    json_decref(location);
    return object;
}

static void list_targets(struct admin_op *op)
{
    const struct map *m = op->admin->map;

    json_t *list = json_array();
    for (uint32_t i = 0; i < m->backup_targets_count; i++)
        json_array_append_new(list, json_target(op, &m->backup_targets[i]));
    admin_answer(op, 200, list);
}

static void show_target(struct admin_op *op)
{
    const struct map_backup_target *t = find_target(op);

    if (t != NULL)
        admin_answer(op, 200, json_target(op, t));
}

static void list_points(struct admin_op *op)
{
    const struct map_backup_target *t = find_target(op);
    uint32_t count;

    if (t == NULL)
        return;
    const struct map_backup_point *points = map_backup_points_of(op->admin->map, t->id, &count);
    json_t *list = json_array();
    for (uint32_t i = 0; i < count; i++) {
        const struct map_backup_point *x = &points[i];
        const char *state = x->is_damaged ? "damaged" : x->is_partial ? "partial" : "ok";
        json_array_append_new(list, json_pack("{s:I, s:o, s:I, s:s}", "point",
                                              (json_int_t)(uint32_t)x->id, "time",
                                              admin_json_time(x->time_ms / 1000), "objects",
                                              (json_int_t)x->objects, "state", state));
    }
    admin_answer(op, 200, list);
}

/* ---- Adding and changing ---- */

static void refuse(struct admin_op *op, const char *message, const char *action)
{
    struct problem p;

    problem_set(&p, PROBLEM_USAGE, "invalid_value", "%s", message);
    problem_action(&p, "%s", action);
    admin_answer_problem(op, &p);
}

bool admin_backup_encode(struct admin_op *op, const json_t *object, char dst[MAP_BACKUP_JSON_SIZE])
{
    const size_t len = json_dumpb(object, dst, MAP_BACKUP_JSON_SIZE - 1, JSON_COMPACT);

    if (len < MAP_BACKUP_JSON_SIZE) {
        dst[len] = '\0';
        return true;
    }
    refuse(op, "the names and options are longer than 1,000 bytes together",
           "shorten them; to select many images or volumes, use a label");
    return false;
}

/* `location` gets the body's keys, except secrets. `plain` has the key, and gets a new S3 secret. */
static bool take_settings(struct admin_op *op, json_t *location, char *plain,
                          struct target_texts *out)
{
    const char *secret = body_text(op->body, "secret_key");
    uint8_t nonce[SEAL_NONCE];

    json_object_update(location, op->body);
    json_object_del(location, "name");
    json_object_del(location, "key");
    json_object_del(location, "secret_key");
    json_object_del(location, "create");
    if ((secret != NULL) != (body_text(op->body, "access_key") != NULL) ||
        (secret != NULL && !str_copy(plain + BACKUP_KEY_DIGITS, BACKUP_SECRET_MAX + 1, secret))) {
        refuse(op, "the credentials are incomplete or too long",
               "give an access key, and a secret of at most 128 characters");
        return false;
    }
    loop_random(op->admin->config.loop, nonce, sizeof(nonce));
    check(seal_close_long(keys_shown(op->admin->config.keys), op->subject, nonce, plain,
                          out->sealed));
    return admin_backup_encode(op, location, out->location);
}

/* `stored`: the target's location so far. It wipes `plain`. NULL: the request was refused. */
static struct target_texts *make_texts(struct admin_op *op, const char *stored,
                                       char plain[SEAL_LONG_PLAIN_MAX + 1])
{
    struct target_texts *texts = admin_memory(op, sizeof(*texts));
    json_t *location = json_loads(stored, 0, NULL);
    const bool is_valid = take_settings(op, location, plain, texts);

    json_decref(location);
    gnutls_memset(plain, 0, SEAL_LONG_PLAIN_MAX + 1);
    return is_valid ? texts : NULL;
}

static bool take_key(struct admin_op *op, char plain[SEAL_LONG_PLAIN_MAX + 1])
{
    const char *name = body_text(op->body, "name"), *key = body_text(op->body, "key");
    uint8_t bytes[BACKUP_KEY_DIGITS / 2];

    if (!name_is_valid(name) || strchr(name, '/') != NULL ||
        !str_copy(op->subject, MAP_BACKUP_NAME_SIZE, name)) {
        refuse(op, "this is not a valid name for a backup target",
               "use up to 64 letters, digits, dots, underscores and hyphens");
        return false;
    }
    if (!hex_decode(key, bytes, sizeof(bytes))) {
        refuse(op, "the key is not valid", "give it as 64 hexadecimal digits");
        return false;
    }
    gnutls_memset(bytes, 0, sizeof(bytes));
    return str_copy(plain, SEAL_LONG_PLAIN_MAX + 1, key);
}

static void add_target(struct admin_op *op)
{
    char plain[SEAL_LONG_PLAIN_MAX + 1];

    if (!take_key(op, plain))
        return;
    const struct target_texts *texts = make_texts(op, "{}", plain);
    if (texts == NULL)
        return;
    op->u.call.command = (struct meta_command){
        .kind = META_BACKUP_TARGET_ADD,
        .backup_target_add = {op->subject, texts->location, texts->sealed,
                              body_flag(op->body, "create") ? "{\"create\":true}" : "{}"}};
    admin_submit(op);
}

static void set_target(struct admin_op *op)
{
    const struct map_backup_target *t = admin_backup_target(op);
    char plain[SEAL_LONG_PLAIN_MAX + 1];

    if (t == NULL)
        return;
    if (!seal_open(op->admin->config.keys, t->name, t->sealed, plain, sizeof(plain)) ||
        strlen(plain) < BACKUP_KEY_DIGITS) {
        refuse(op, "the target's key is not sealed with this cluster's secret",
               "remove the target, and add it again with its key file");
        return;
    }
    struct target_texts *texts = make_texts(op, t->location, plain);
    if (texts == NULL)
        return;
    str_copy(texts->was_sealed, sizeof(texts->was_sealed), t->sealed);
    op->u.call.command = (struct meta_command){
        .kind = META_BACKUP_TARGET_SET,
        .backup_target_set = {op->subject, texts->location, texts->sealed, texts->was_sealed}};
    admin_submit(op);
}

static void remove_target(struct admin_op *op)
{
    if (admin_backup_target(op) == NULL)
        return;
    op->u.call.command = (struct meta_command){
        .kind = META_BACKUP_TARGET_REMOVE,
        .backup_target_remove = {op->subject, body_flag(op->query.values, "discard_standby")}};
    admin_submit(op);
}

static void target_removed(struct admin_op *op)
{
    admin_answer(op, 200, json_pack("{s:s, s:b}", "name", op->subject, "deleted", true));
}

/* ---- Routes ---- */

/* clang-format off */
#define CHANGEABLE_FIELDS \
    {"access_key", FIELD_STRING, .text = "the S3 access key"}, \
    {"secret_key", FIELD_STRING, .text = "its secret, which is sealed and never shown"}, \
    {"ca_file", FIELD_STRING, .flag = "--ca-file", .value = "PATH", .none = "none", \
     .text = "certificates to trust for the endpoint: a file that every voter has"}, \
    {"bytes_per_second", FIELD_INTEGER, .max = INT64_MAX, .flag = "--rate", .value = "RATE", \
     .form = FLAG_BANDWIDTH, .is_byte_limit = true, \
     .text = "limit each job's transfers to this rate, such as 50M"}
/* clang-format on */

static const struct field add_fields[] = {
    {"name", FIELD_STRING, .is_required = true, .text = "the target's name in this cluster"},
    {"url", FIELD_STRING, .is_required = true, .text = "/DIRECTORY or s3://BUCKET/PREFIX"},
    {"key", FIELD_STRING, .is_required = true,
     .text = "the repository's key as 64 hexadecimal digits; it is sealed and never shown"},
    {"create", FIELD_BOOLEAN, .flag = "--create",
     .text = "create a new repository instead of opening one"},
    {"endpoint", FIELD_STRING, .flag = "--endpoint", .value = "URL",
     .text = "the S3 server: https://HOST[:PORT]"},
    {"region", FIELD_STRING, .flag = "--region", .value = "REGION",
     .text = "the S3 region (default us-east-1)"},
    CHANGEABLE_FIELDS,
    {0},
};

static const struct field set_fields[] = {CHANGEABLE_FIELDS, {0}};

static const struct field remove_fields[] = {
    {"discard_standby", FIELD_BOOLEAN, .flag = "--yes",
     .text = "if this cluster is its standby, delete all that it has received"},
    {0},
};

const struct route backup_target_routes[] = {
    {ROUTE(GET, "backup-targets", ROLE_VIEWER, SCOPE_CLOSED, NO_EVENT), .id = "listBackupTargets",
     .summary = "List backup targets", .tag = "backups", .lists = "BackupTarget",
     .start = admin_catch_up, .finish = list_targets},

    {ROUTE(POST, "backup-targets", ROLE_ADMIN, SCOPE_CLOSED, "added backup target"),
     .id = "addBackupTarget", .summary = "Add a backup target, which a job then opens",
     .tag = "backups", .body = add_fields, .returns = "BackupJob", .creates = true,
     .start = add_target, .finish = admin_backup_job_added},

    {ROUTE(GET, "backup-targets/{name}", ROLE_VIEWER, SCOPE_CLOSED, NO_EVENT),
     .id = "getBackupTarget", .summary = "Get a backup target", .tag = "backups",
     .returns = "BackupTarget", .start = admin_catch_up, .finish = show_target},

    {ROUTE(PATCH, "backup-targets/{name}", ROLE_ADMIN, SCOPE_CLOSED, "changed backup target"),
     .id = "setBackupTarget", .summary = "Change a backup target", .tag = "backups",
     .body = set_fields, .returns = "BackupTarget", .start = set_target, .finish = show_target},

    {ROUTE(DELETE, "backup-targets/{name}", ROLE_ADMIN, SCOPE_CLOSED, "removed backup target"),
     .id = "removeBackupTarget", .summary = "Remove a backup target, but not its repository",
     .tag = "backups", .query = remove_fields, .returns = "Deleted", .start = remove_target,
     .finish = target_removed},

    {ROUTE(GET, "backup-targets/{name}/points", ROLE_VIEWER, SCOPE_CLOSED, NO_EVENT),
     .id = "listRestorePoints", .summary = "List restore points, as a job last saw them",
     .tag = "backups", .lists = "RestorePoint", .start = admin_catch_up, .finish = list_points},
    {0},
};
